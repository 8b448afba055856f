//! Webhooks. An event only says where to look: nothing in it reaches an object or selects a host.

use std::collections::BTreeSet;

use oci_names::{check_repository, check_tag};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::existing::location_key;
use super::scope::Scope;
use super::{COMPONENT_DISCOVERY, REGISTRY_DISCOVERY};
use crate::component_version::CachedComponentVersion;
use crate::component_version::availability::subject;
use crate::naming::object::ObjectName;
use crate::registry::serving;
use crate::store::actor::ActorKey;
use crate::store::cache::Cache;

/// The most hints that wait for one actor.
pub(super) const MAX_WAITING: usize = 1_000;
/// The most hints in the annotation.
const MAX_FORWARDED: usize = 50;

/// A place where something may have changed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Hint {
    /// This tag of this repository was pushed.
    Pushed(String, String),
    /// Something in this repository was deleted.
    Deleted(String),
    /// Anything may have changed.
    Everything,
}

impl Hint {
    pub(super) fn repository(&self) -> Option<&str> {
        match self {
            Self::Pushed(repository, _) | Self::Deleted(repository) => Some(repository),
            Self::Everything => None,
        }
    }
}

/// The hints that wait for an actor. Equal ones count once, and too many become [`Hint::Everything`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hints(pub BTreeSet<Hint>);

impl Hints {
    /// Adds a hint.
    pub fn add(&mut self, hint: Hint) {
        self.0.insert(if self.0.len() < MAX_WAITING { hint } else { Hint::Everything });
    }

    /// Returns the hints in the annotation.
    pub fn listed(annotation: Option<&str>) -> Vec<Hint> {
        entries(annotation).into_iter().map(|(_, hint)| hint).collect()
    }

    /// Returns the hints that the annotation has gained from `old` to `new`.
    pub fn between(old: Option<&str>, new: Option<&str>) -> Vec<Hint> {
        let (old, new) = (entries(old), entries(new));
        let gained: Vec<_> =
            new.into_iter().filter(|entry| !old.contains(entry)).map(|(_, hint)| hint).collect();
        // Earlier ones may have been pushed out.
        if gained.len() >= MAX_FORWARDED { vec![Hint::Everything] } else { gained }
    }
}

/// The annotation is a list of hints, each with a number that increases.
fn entries(annotation: Option<&str>) -> Vec<(u64, Hint)> {
    annotation.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Returns the annotation with `hints` added.
pub fn forwarded(annotation: Option<&str>, hints: &Hints) -> String {
    let mut entries = entries(annotation);
    let last = entries.last().map_or(0, |(number, _)| *number);
    entries.extend(hints.0.iter().map(|hint| (last.wrapping_add(1), hint.clone())));
    serde_json::to_string(&entries[entries.len().saturating_sub(MAX_FORWARDED)..]).unwrap_or_default()
}

/// Returns the actors that scan the place of `hint` in the Registry `name`.
pub fn receivers(cache: &Cache, name: &ObjectName, hint: &Hint) -> Vec<ActorKey> {
    let Some(registry) = cache.registries.get(name) else { return Vec::new() };
    let host = &registry.hostname.host;
    let cares = |scope: Option<Result<Scope, _>>| {
        scope.and_then(Result::ok).is_some_and(|scope| hint.repository().is_none_or(|it| scope.has(it)))
    };
    let key = hint.repository().map_or_else(
        || crate::store::table::IndexKey::host(&name.namespace, host),
        |it| location_key(&name.namespace, host, it),
    );
    let charts = cache.components.by(&key).filter(|component| cares(Scope::of_component(cache, component)));
    let own = cares(Scope::of_registry(registry)).then(|| ActorKey::new(REGISTRY_DISCOVERY, name.clone()));
    charts
        .map(|component| ActorKey::new(COMPONENT_DISCOVERY, component.meta.name.clone()))
        .chain(own)
        .collect()
}

/// Returns the actor that looks after the copy of `version`, if that comes from a Helm repository.
pub fn copier_of(version: &CachedComponentVersion) -> Option<ActorKey> {
    version.copy_artifact().map(|_| ActorKey::new(COMPONENT_DISCOVERY, version.component.clone()))
}

/// Returns the Registry and the hint that make a scan read the tag of the OCM component `version` again.
pub fn hint_for(cache: &Cache, version: &CachedComponentVersion) -> Option<(ObjectName, Hint)> {
    let at = subject(cache, version).ok()?;
    let registry = serving(cache, &version.meta.name.namespace, &at.host, &at.repository)?;
    Some((
        registry.meta.name.clone(),
        Hint::Pushed(at.repository.to_string(), version.tag.replace('+', ".build-")),
    ))
}

/// Returns the hints in an event of zot, Distribution or Harbor, or `None` if it is none of them. `header` is `ce-type`,
/// with which a CloudEvent has only its data in the body.
pub fn parse_event(header: Option<&str>, body: &[u8]) -> Option<Hints> {
    let event: Value = serde_json::from_slice(body).ok()?;
    let mut hints = Hints::default();
    let mut add = |action: &str, repository: &Value, tag: &Value| {
        let Some(repository) = repository.as_str().filter(|it| check_repository(it).is_ok()) else { return };
        let action = action.to_ascii_lowercase();
        if action.contains("delete") {
            hints.add(Hint::Deleted(repository.to_owned()));
        } else if let Some(tag) = tag.as_str().filter(|it| check_tag(it).is_ok())
            // Registries also report pulls, including those of a scan.
            && (action.contains("push") || action.ends_with("image.updated"))
        {
            hints.add(Hint::Pushed(repository.to_owned(), tag.to_owned()));
        }
    };
    if let Some(events) = event["events"].as_array() {
        for event in events {
            add(
                event["action"].as_str().unwrap_or_default(),
                &event["target"]["repository"],
                &event["target"]["tag"],
            );
        }
        return Some(hints);
    }
    let action = header.or(event["type"].as_str())?;
    let data = event.get("data").or(event.get("event_data")).unwrap_or(&event);
    add(action, &data["name"], &data["reference"]);
    for resource in data["resources"].as_array().into_iter().flatten() {
        add(action, &data["repository"]["repo_full_name"], &resource["tag"]);
    }
    Some(hints)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_pushes_of_tags_and_deletions_are_hints() {
        let (pushed, deleted) =
            (Some(vec![Hint::Pushed("a/b".into(), "1".into())]), Some(vec![Hint::Deleted("a/b".into())]));
        let zot = |reference: &str| json!({ "name": "a/b", "reference": reference });
        let distribution = |action: &str, repository: &str, tag: Value| json!({ "events": [{ "action": action, "target": { "repository": repository, "tag": tag } }] });
        let harbor =
            json!({ "resources": [{ "tag": "1" }], "repository": { "name": "b", "repo_full_name": "a/b" } });
        for (header, body, expected) in [
            (Some("zotregistry.image.updated"), zot("1"), pushed.clone()),
            (Some("zotregistry.image.updated"), zot("sha256:0"), Some(vec![])),
            (None, json!({ "type": "zotregistry.image.deleted", "data": zot("sha256:0") }), deleted.clone()),
            (
                None,
                json!({ "type": "zotregistry.repository.created", "data": { "name": "a/b" } }),
                Some(vec![]),
            ),
            (None, distribution("push", "a/b", json!("1")), pushed.clone()),
            (None, distribution("push", "a/b", Value::Null), Some(vec![])),
            (None, distribution("push", "../b", json!("1")), Some(vec![])),
            (None, distribution("pull", "a/b", json!("1")), Some(vec![])),
            (None, distribution("delete", "a/b", Value::Null), deleted.clone()),
            (None, json!({ "type": "PUSH_ARTIFACT", "event_data": harbor }), pushed),
            (None, json!({ "type": "PULL_ARTIFACT", "event_data": harbor }), Some(vec![])),
            (None, json!({ "type": "harbor.artifact.deleted", "data": harbor }), deleted),
            (None, json!([]), None),
        ] {
            let hints = parse_event(header, body.to_string().as_bytes());
            assert_eq!(hints.map(|hints| hints.0.into_iter().collect()), expected, "{body}");
        }
    }

    #[test]
    fn the_leader_gets_each_forwarded_hint_once_or_scans_everything() {
        let hints = |count: usize| Hints((0..count).map(|it| Hint::Deleted(it.to_string())).collect());
        let one = forwarded(Some("broken"), &hints(1));
        let again = forwarded(Some(&one), &hints(1));
        let flood = forwarded(Some(&again), &hints(MAX_FORWARDED + 1));
        assert_eq!(Hints::between(Some(&one), Some(&one)), []);
        assert_eq!(Hints::between(Some(&one), Some(&again)), [Hint::Deleted("0".into())]);
        assert_eq!(Hints::between(Some(&again), Some(&flood)), [Hint::Everything]);
        let mut waiting = Hints::default();
        hints(2 * MAX_WAITING).0.into_iter().for_each(|hint| waiting.add(hint));
        assert_eq!((waiting.0.len(), waiting.0.last()), (MAX_WAITING + 1, Some(&Hint::Everything)));
    }
}
