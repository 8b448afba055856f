//! What needs attention in a fleet, the worst first. `status`, the page and the alerts for Releases all take it from here.
//!
//! | file | finds |
//! | --- | --- |
//! | `severity` | how much a hold or a state of a Release matters |
//! | `outages` | workloads that fail, and clusters that are silent |
//! | `holds` | Releases that Targets hold, or are about to remove |
//! | `stranded` | clusters that pull from another address |
//! | `logins` | agents that ignore a login, and what a deleted Target has left |
//! | `unseen` | the same on Targets that the reader does not see |
//! | `unselected` | Targets that no selector matches |
//! | `warnings` | what is valid, but probably not meant |

mod holds;
mod logins;
mod outages;
mod severity;
mod stranded;
mod suspensions;
mod unseen;
mod unselected;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Serialize, Serializer};
use solar_api::Stall;
use solar_api::conditions::{chart_available, deliverable, installed, removing};
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::counted;
use solar_core::rollout::target_name;
use solar_core::store::cache::Cache;

pub use self::severity::Severity;
pub(crate) use self::warnings::UNBOUND;
pub use self::warnings::missing_canaries;
use crate::advice::{self, Advice};
use crate::{Cause, Explanation, Notice, Object, Snapshot};

/// One thing that needs attention. A Target can have a part in several.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FleetFinding {
    /// How much it matters.
    pub severity: Severity,
    /// What has to change. It is empty if the message names it.
    pub subject: String,
    /// The cause. It may contain foreign text.
    pub message: String,
    /// The Targets that it concerns.
    #[serde(serialize_with = "as_texts")]
    pub targets: Vec<ObjectName>,
    /// The further Releases that these Targets are about to remove, besides the subject.
    #[serde(serialize_with = "as_texts", skip_serializing_if = "Vec::is_empty")]
    pub other_releases: Vec<ObjectName>,
    /// Whether it may concern further Targets, which were not examined.
    #[serde(skip)]
    pub is_sampled: bool,
    /// The object on which it shows, unless that is a Target.
    #[serde(skip)]
    pub object: Option<Object>,
    /// The time of the report that shows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reported_at: Option<Timestamp>,
    /// The remedy, unless the message has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<Advice>,
    /// Whether it fails `status --check`. A change that waits on purpose does not.
    pub needs_attention: bool,
}

fn as_texts<S: Serializer>(names: &[ObjectName], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(names.iter().map(ToString::to_string))
}

impl FleetFinding {
    fn new(severity: Severity, subject: String, message: String) -> Self {
        Self {
            severity,
            subject,
            message,
            targets: Vec::new(),
            other_releases: Vec::new(),
            is_sampled: false,
            object: None,
            reported_at: None,
            advice: None,
            needs_attention: severity != Severity::Waiting,
        }
    }

    fn of_release(severity: Severity, release: &ObjectName, message: String) -> Self {
        let object = Object::new("Release", release);
        Self { object: Some(object.clone()), ..Self::new(severity, object.to_string(), message) }
    }

    fn explained(cache: &Cache, explanation: &Explanation) -> Self {
        let first = &explanation.path[0].object;
        let severity = match &explanation.condition {
            _ if !explanation.is_broken() => Severity::Waiting,
            Some(condition) if condition.type_ == chart_available::TYPE => Severity::Loss,
            Some(condition) if condition.reason == deliverable::REMOVAL_UNCONFIRMED => Severity::Waiting,
            _ => Severity::Stuck,
        };
        let is_target = first.kind == "Target";
        Self {
            targets: is_target.then(|| first.name.clone()).into_iter().collect(),
            object: (!is_target).then(|| first.clone()),
            reported_at: explanation.reported_at(),
            advice: Some(advice::in_cache(cache, explanation)),
            needs_attention: explanation.is_broken(),
            ..Self::new(severity, explanation.subject(), explanation.message.clone())
        }
    }

    /// Returns a warning about the findings themselves, such as a kind that could not be read.
    pub fn incomplete(message: String) -> Self {
        Self::new(Severity::Warning, String::new(), message)
    }
}

impl From<&Notice> for FleetFinding {
    fn from(notice: &Notice) -> Self {
        // With an outdated CRD, the controller delivers nothing of its kind.
        let severity = if notice.advice == advice::crds() { Severity::Stuck } else { Severity::Warning };
        let finding = Self::new(severity, notice.subject.clone(), notice.message.clone());
        Self { advice: Some(notice.advice.clone()), ..finding }
    }
}

/// Returns the Targets whose explanations [`findings`] can use. Targets that hold the same Releases share one example.
pub fn to_explain(snapshot: &Snapshot, now: Timestamp) -> impl Iterator<Item = &ObjectName> {
    let mut seen = BTreeSet::new();
    let broken = snapshot.targets().filter(move |(_, it)| it.needs_explanation(now) && !it.is_outage());
    broken.map(|(name, _)| name).filter(move |name| {
        !snapshot.only_holds(name)
            || snapshot.cache.targets.get(name).is_some_and(|it| seen.insert(&it.holds))
    })
}

/// Returns the findings in `snapshot`, the worst first, and then by the number of their Targets.
///
/// `explained` are explanations of Targets. If they are only `examples`, their findings may concern further Targets.
pub fn findings(
    snapshot: &Snapshot,
    explained: &[Explanation],
    examples: bool,
    now: Timestamp,
) -> Vec<FleetFinding> {
    let (mut found, mut holds) = (outages::of(snapshot, now), holds::of(snapshot, now));
    found.extend(unseen::of(snapshot, &found).into_iter().filter(|it| it.severity == Severity::Outage));
    let obstacles = snapshot.obstacles();
    // The place of each cause in `found`. Targets that fail for the same reason may name different objects.
    let mut places: BTreeMap<String, usize> = BTreeMap::new();
    // What the cause at each place does to Releases that its finding does not name.
    let mut effects: BTreeMap<(usize, &str), Vec<ObjectName>> = BTreeMap::new();
    for explanation in explained.iter().filter(|it| it.is_broken()).chain(&obstacles) {
        if is_told_otherwise(snapshot, explanation) {
            continue;
        }
        let stall = explanation.stall(&snapshot.cache);
        if let Some(at) = stall.and_then(|(_, it)| cause_of(it, &found)) {
            let release = explanation.object().name.clone();
            effects.entry((at, "This also stalls the rollout of")).or_default().push(release);
            continue;
        }
        let written = explanation.as_written(&snapshot.cache);
        let mut finding = FleetFinding::explained(&snapshot.cache, &written);
        // The outage of the Release has the words of the cluster.
        if let Some((state, stall)) = stall.filter(|(_, it)| it.reason == Stall::FAILED)
            && found.iter().any(|it| it.severity == Severity::Outage && it.object == finding.object)
        {
            finding.message = format!(
                "Revision {} has stopped in stage {}, because it fails there. `rollout status` says what happens next",
                state.revision, stall.stage
            );
        }
        finding.is_sampled = examples && !finding.targets.is_empty();
        // This explanation knows more than the hold of its Release, which knows all the Targets.
        let is_about = |it: &FleetFinding| {
            (it.severity, it.needs_attention) == (finding.severity, finding.needs_attention)
                && written.path.iter().any(|step| it.object.as_ref() == Some(&step.object))
        };
        let hold = holds.iter().position(is_about).map(|at| holds.remove(at));
        let held = hold.as_ref().filter(|it| it.subject != finding.subject).and_then(|it| it.object.clone());
        if let Some(hold) = hold {
            (finding.targets, finding.object, finding.is_sampled) = (hold.targets, hold.object, false);
        }
        let title = finding.object.is_none().then(|| explanation.title());
        let keys: Vec<_> =
            title.into_iter().chain([format!("{:?} {}", finding.severity, finding.subject)]).collect();
        let at = keys.iter().find_map(|key| places.get(key)).copied().unwrap_or(found.len());
        match found.get_mut(at) {
            Some(known) => known.targets.extend(finding.targets),
            None => found.push(finding),
        }
        if let Some(release) = held {
            effects.entry((at, "This holds")).or_default().push(release.name);
        }
        places.extend(keys.into_iter().map(|key| (key, at)));
    }
    for ((at, effect), releases) in effects {
        let (first, others) = (&releases[0], releases.len() - 1);
        let others = (others > 0).then(|| format!(" and {}", counted(others, "other Release")));
        found[at].message.extend([format!(". {effect} Release {first}")].into_iter().chain(others));
    }
    found.extend(holds.into_iter().chain(unselected::of(snapshot)).chain(warnings::of(snapshot)));
    found.extend(stranded::of(snapshot));
    found.extend(logins::of(snapshot));
    found.extend(unseen::of(snapshot, &found));
    found.extend(suspensions::of(&snapshot.cache));
    for finding in &mut found {
        finding.targets.sort();
        finding.targets.dedup();
    }
    found.sort_by_key(|it| (it.severity, std::cmp::Reverse(it.targets.len())));
    found
}

/// Returns the place of the finding that keeps a Target of `stall` from taking any change.
fn cause_of(stall: &Stall, found: &[FleetFinding]) -> Option<usize> {
    let stopped = stall.targets.iter().filter(|_| stall.reason == Stall::STOPPED);
    let stopped: Vec<_> = stopped.map(|it| target_name(it, "")).collect();
    found.iter().position(|it| {
        it.severity == Severity::Stuck
            && it.object.is_none()
            && stopped.iter().any(|name| it.targets.contains(name))
    })
}

/// Returns whether an outage or a hold says all that `explanation` does, and names the Release as well.
fn is_told_otherwise(snapshot: &Snapshot, explanation: &Explanation) -> bool {
    let first = &explanation.path[0].object;
    if first.kind == "ReleaseBinding" && explanation.subject() == first.to_string() {
        let binding = snapshot.cache.release_bindings.get(&first.name);
        let hold = binding.and_then(|it| snapshot.cache.targets.get(&it.target)?.hold_of(&it.release));
        return hold.and_then(Severity::of_hold) == Some(Severity::Stuck);
    }
    let Some(target) = snapshot.cache.targets.get(&first.name).filter(|_| first.kind == "Target") else {
        return false;
    };
    let type_ = explanation.condition.as_ref().map_or("", |it| &*it.type_);
    let names_release = explanation.path.iter().any(|it| it.object.kind == "Release");
    matches!(explanation.cause, Cause::ClusterFails | Cause::ClusterSilent)
        || type_ == installed::TYPE
        || type_ == removing::TYPE && target.holds.iter().any(|(_, reason)| reason.awaits_confirmation())
        || snapshot.only_holds(&first.name) && !names_release && explanation.cause.shared().is_none()
}

/// Returns how many findings there are of each severity, such as `1 outage, 2 warnings`.
pub fn tally(findings: &[FleetFinding]) -> String {
    let counts = Severity::ALL
        .map(|severity| (severity, findings.iter().filter(|it| it.severity == severity).count()));
    let parts =
        counts.iter().filter(|(_, count)| *count > 0).map(|(severity, count)| severity.counted(*count));
    parts.collect::<Vec<_>>().join(", ")
}
