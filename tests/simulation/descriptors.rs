//! Component descriptors that appear and disappear, and the conditions that ComponentVersions may have meanwhile.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use oci_embedded::RegistryStore;
use oci_registry::{Artifact, Digest, Endpoint, Reference};
use serde_json::Value;

use crate::fleet::DESCRIPTOR_HOST;

/// The check interval and the grace period. They are short, so that a run contains many checks.
pub const INTERVAL: Duration = Duration::from_secs(20);
pub const GRACE: Duration = Duration::from_secs(40);

/// The components that have descriptors.
pub const COMPONENTS: [&str; 2] = ["web", "store"];

/// Returns the repository of a component's descriptors.
pub fn repository(component: &str) -> String {
    format!("component-descriptors/acme.org/{component}")
}

fn artifact(component: &str) -> Artifact {
    Artifact::chart(b"{}".to_vec(), component.as_bytes().to_vec(), &BTreeMap::new())
}

/// Returns the digest of a component's only descriptor.
pub fn digest(component: &str) -> String {
    artifact(component).digest().to_string()
}

/// The start and the end of a time in which a descriptor was missing.
type Absence = (Timestamp, Option<Timestamp>);

/// Returns whether the descriptor was missing at some time from `first` to `last`.
fn was_absent(absences: &[Absence], first: Timestamp, last: Timestamp) -> bool {
    absences.iter().any(|(from, until)| *from <= last && until.is_none_or(|until| first <= until))
}

/// A response of the registry to a check.
struct Response {
    /// Namespace and name of the ComponentVersion, with a slash between them.
    version: String,
    digest: String,
    at: Timestamp,
}

/// When each descriptor was missing, and the last known ComponentVersions.
pub struct Descriptors {
    absent: BTreeMap<&'static str, Vec<Absence>>,
    /// The ComponentVersions at the last call of [`Self::check`].
    seen: Arc<Vec<Value>>,
    /// The ComponentVersion whose check was polled last.
    checking: String,
    /// The incarnation that has received the last response.
    actor: String,
    /// The responses to that incarnation. An earlier one may have been killed before it wrote its results.
    responses: Vec<Response>,
}

impl Descriptors {
    pub fn new(now: Timestamp) -> Self {
        let absent = COMPONENTS.into_iter().map(|component| (component, vec![(now, None)])).collect();
        Self {
            absent,
            seen: Arc::default(),
            checking: String::new(),
            actor: String::new(),
            responses: Vec::new(),
        }
    }

    /// Records that the task with this label is polled. Requests do not say for which ComponentVersion they are sent.
    pub fn polls(&mut self, label: &str) {
        if let Some(version) = label.strip_prefix("check of ") {
            version.clone_into(&mut self.checking);
        }
    }

    /// Records that the check that is being polled learns the state of `digest` at the time `at`.
    pub fn responds(&mut self, actor: &str, digest: &str, at: Timestamp) {
        if self.actor != actor {
            actor.clone_into(&mut self.actor);
            self.responses.clear();
        }
        self.responses.push(Response { version: self.checking.clone(), digest: digest.to_owned(), at });
    }

    /// Records that the descriptor exists from now on.
    pub fn appears(&mut self, component: &'static str, now: Timestamp) {
        let last = self.absent.entry(component).or_default().last_mut();
        if let Some((_, until)) = last {
            until.get_or_insert(now);
        }
    }

    /// Records that the descriptor is missing from now on.
    pub fn disappears(&mut self, component: &'static str, now: Timestamp) {
        let absences = self.absent.entry(component).or_default();
        if absences.last().is_none_or(|(_, until)| until.is_some()) {
            absences.push((now, None));
        }
    }

    /// Returns when the descriptor of `version` was missing. The field at `path` contains its digest.
    fn absences(&self, version: &Value, path: &str) -> Vec<Absence> {
        let name = text(version, "/spec/componentName").trim_start_matches("acme.org/").to_owned();
        if !text(version, path).contains(&digest(&name)) {
            return vec![(Timestamp::MIN, None)];
        }
        self.absent.get(&*name).cloned().unwrap_or_default()
    }

    /// Returns an error for each ComponentVersion that became False too early. The descriptor must have been missing at
    /// the start and at the end of the grace period, and at each check in between. Restarts and a slow API server delay
    /// checks, so the descriptor may have existed unnoticed for any time.
    pub fn check(&mut self, versions: &Arc<Vec<Value>>) -> Vec<String> {
        let mut broken = Vec::new();
        let seen = std::mem::replace(&mut self.seen, versions.clone());
        if Arc::ptr_eq(&seen, versions) {
            return broken;
        }
        for version in versions.iter() {
            if let Some(before) = seen.iter().find(|it| it["metadata"]["uid"] == version["metadata"]["uid"]) {
                broken.extend(self.compare(before, version));
            }
            let pends = text(version, "/status/conditions/0/reason") == "DescriptorMissingPending";
            if pends == version["status"]["descriptorMissingSince"].is_null() {
                broken
                    .push(format!("a grace period runs without a start, or the other way round: {version}"));
            }
        }
        broken
    }

    fn compare(&self, before: &Value, after: &Value) -> Option<String> {
        let status = |version: &Value| text(version, "/status/conditions/0/status").to_owned();
        if status(after) != "False" || status(before) == "False" {
            return None;
        }
        let turned = time(after, "/status/conditions/0/lastTransitionTime")?;
        // Absences are recorded in nanoseconds, but `lastTransitionTime` has whole seconds.
        let second = Duration::from_secs(1);
        let enough = |since: Timestamp| {
            since.checked_add(GRACE).is_ok_and(|due| due <= turned.saturating_add(second).unwrap_or(turned))
        };
        let pended = text(before, "/status/conditions/0/reason") == "DescriptorMissingPending";
        let since = time(before, "/status/descriptorMissingSince").filter(|since| pended && enough(*since));
        let Some(since) = since else {
            return Some(format!(
                "Available became False before the grace period was over: {before} {after}"
            ));
        };
        // The spec may have another digest by now.
        let message = "/status/conditions/0/message";
        let absences = self.absences(after, message);
        let name = format!("{}/{}", text(after, "/metadata/namespace"), text(after, "/metadata/name"));
        let mut between = self.responses.iter().filter(|response| {
            response.version == name
                && text(after, message).contains(&response.digest)
                && (since..turned).contains(&response.at)
        });
        // The start is rounded up, and the end is rounded down.
        let is_justified = was_absent(&absences, since - second, since)
            && was_absent(&absences, turned, turned + second)
            && between.all(|response| was_absent(&absences, response.at, response.at));
        (!is_justified)
            .then(|| format!("Available became False although the descriptor existed: {absences:?} {after}"))
    }

    /// Checks that `version` reports the true state of its descriptor. `registry` says whether there is a Registry for
    /// its host.
    pub fn is_true(&self, version: &Value, registry: bool) -> Result<(), String> {
        let reason = text(version, "/status/conditions/0/reason");
        let wanted: &[&str] = if version["spec"]["digest"].is_null() {
            &["NoDigest"]
        } else if version["spec"]["componentName"].is_null() {
            // A user has set only the digest.
            &["RegistryNotConfigured", "RegistryUnreachable"]
        } else if !registry {
            &["RegistryNotConfigured"]
        } else if self.absences(version, "/spec/digest").last().is_some_and(|(_, until)| until.is_none()) {
            &["DescriptorMissingPending", "DescriptorMissing"]
        } else {
            &["DescriptorAvailable"]
        };
        let annotation = "/metadata/annotations/solar.opendefense.cloud~1availability-recheck";
        if text(version, annotation) != text(version, "/status/observedRecheck")
            && !text(version, annotation).is_empty()
        {
            return Err(format!("a requested check is missing: {version}"));
        }
        if wanted.contains(&reason) {
            Ok(())
        } else {
            Err(format!("expected one of {wanted:?}, found {reason}: {version}"))
        }
    }
}

/// Pushes the descriptor of `component` to the registry, or deletes it.
pub async fn set(store: &RegistryStore, component: &str, there: bool) {
    let endpoint = Endpoint::anonymous(DESCRIPTOR_HOST, true);
    let (user, repository) = (store.client("user"), repository(component));
    if there {
        user.push(&endpoint, &repository, "latest", &artifact(component)).await.unwrap();
    } else {
        let digest: Digest = digest(component).parse().unwrap();
        user.delete(&endpoint, &repository, &Reference::from(digest)).await.unwrap();
    }
}

fn text<'a>(value: &'a Value, path: &str) -> &'a str {
    value.pointer(path).and_then(Value::as_str).unwrap_or_default()
}

fn time(value: &Value, path: &str) -> Option<Timestamp> {
    text(value, path).parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// Returns a ComponentVersion whose grace period lasts from second 100 to second 140.
    fn version(is_over: bool) -> Value {
        let (status, reason) =
            if is_over { ("False", "DescriptorMissing") } else { ("Unknown", "DescriptorMissingPending") };
        json!({
            "metadata": { "namespace": "team-a", "name": "web-0", "uid": "uid" },
            "spec": { "componentName": "acme.org/web", "digest": digest("web") },
            "status": {
                "descriptorMissingSince": (!is_over).then(|| at(100).to_string()),
                "conditions": [{
                    "status": status,
                    "reason": reason,
                    "message": format!("{} is missing", digest("web")),
                    "lastTransitionTime": at(if is_over { 140 } else { 100 }).to_string(),
                }],
            },
        })
    }

    #[test]
    fn false_is_wrong_if_the_descriptor_existed_at_a_check_of_the_grace_period() {
        let own = "check of team-a/web-0";
        for (what, (from, until), (label, actor), errors) in [
            ("between two checks", (101, 129), (own, "second"), 0),
            ("at a check", (125, 135), (own, "second"), 1),
            ("at a check of another version", (125, 135), ("check of team-a/web-1", "second"), 0),
            ("at a check of a killed process", (125, 135), (own, "first"), 0),
            ("at the start", (95, 105), (own, "second"), 1),
            ("at the end", (135, 145), (own, "second"), 1),
        ] {
            let mut descriptors = Descriptors::new(at(0));
            descriptors.appears("web", at(from));
            descriptors.disappears("web", at(until));
            assert!(descriptors.check(&vec![version(false)].into()).is_empty());
            descriptors.polls(label);
            descriptors.responds(actor, &digest("web"), at(130));
            descriptors.polls(own);
            descriptors.responds("second", &digest("web"), at(140));
            assert_eq!(
                descriptors.check(&vec![version(true)].into()).len(),
                errors,
                "the descriptor existed {what}"
            );
        }
    }
}
