//! The summary of all Targets: how many are ready, and why the others are not.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use serde::Serialize;
use solar_api::TargetStatus;
use solar_api::conditions::{bootstrap_ready, installed, ready, registry_resolved, releases_rendered};
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::store::unreadable::Unreadable;
use solar_core::targets;

use crate::advice::Advice;
use crate::cause::Explanation;
use crate::explain::{STATUS_NOT_WRITTEN, Unwritten};
use crate::phase::Phase;
use crate::triage::Severity;

/// How long a running controller may need to notice a change, or to renew its Lease.
pub const PATIENCE: SignedDuration = SignedDuration::from_mins(1);
/// Reason of Targets that the controller has not processed since their last change.
pub const NOT_RECONCILED: &str = "NotReconciled";
/// Reason of Targets with a chart that fails on the cluster. `Failed` alone means the bootstrap chart's task.
pub const INSTALL_FAILED: &str = "InstallFailed";
/// Reason of Targets that only fail because they hold Releases. They deliver all others.
pub const HELD: &str = "Held";
/// Reason of Targets that are being deleted.
pub const DELETING: &str = "Deleting";
/// The longest message that is kept of each Target.
const MAX_MESSAGE: usize = 300;
/// The most causes in a summary, and the most changes that wait.
const MAX_CAUSES: usize = 20;

/// What is known about a Target.
#[derive(Clone, Debug, PartialEq)]
pub struct State {
    /// What the Targets need.
    pub phase: Phase,
    /// The reason of the condition `Ready`, or one of this module.
    pub reason: String,
    /// What is wrong, for people.
    pub message: String,
    /// Since when.
    pub since: Option<Timestamp>,
}

impl From<&solar_api::Target> for State {
    fn from(target: &solar_api::Target) -> Self {
        Self::of(&target.metadata, target.status.as_ref())
    }
}

impl From<&Unreadable> for State {
    fn from(target: &Unreadable) -> Self {
        let reason = solar_api::conditions::summary::UNREADABLE.to_owned();
        let message = target.message().chars().take(MAX_MESSAGE).collect();
        Self { phase: Phase::Failed, reason, message, since: targets::since(&target.status.conditions) }
    }
}

impl State {
    /// Returns the state of a Target with this metadata and status.
    pub fn of(metadata: &ObjectMeta, status: Option<&TargetStatus>) -> Self {
        if let Some(since) = &metadata.deletion_timestamp {
            let (reason, message) = (DELETING.to_owned(), "it is being deleted".to_owned());
            return Self { phase: Phase::Updating, reason, message, since: Some(since.0) };
        }
        let generation = metadata.generation.unwrap_or_default();
        let current = status.filter(|status| status.observed_generation >= generation);
        let conditions = current.map(|status| &*status.conditions).unwrap_or_default();
        let Some(ready) = condition::find(conditions, ready::TYPE) else {
            return Self {
                phase: Phase::Updating,
                reason: NOT_RECONCILED.to_owned(),
                message: "the controller has not processed the last change yet".to_owned(),
                since: last_edit(metadata, status),
            };
        };
        let installed = condition::find(conditions, installed::TYPE).filter(|_| ready.status == "True");
        match installed {
            Some(installed) => Self::of_installation(installed),
            None => Self { since: targets::since(conditions), ..Self::of_condition(ready) },
        }
    }

    fn of_condition(condition: &Condition) -> Self {
        let phase = Phase::of("Target", condition);
        let message = condition.message.chars().take(if phase == Phase::Ready { 0 } else { MAX_MESSAGE });
        let since = Some(condition.last_transition_time.0);
        Self { phase, reason: condition.reason.clone(), message: message.collect(), since }
    }

    fn of_installation(installed: &Condition) -> Self {
        let state = Self::of_condition(installed);
        if installed.reason == installed::FAILED {
            Self { reason: INSTALL_FAILED.to_owned(), ..state }
        } else {
            state
        }
    }

    /// Returns whether something fails on the cluster, or the cluster is silent.
    pub fn is_outage(&self) -> bool {
        self.phase == Phase::Silent
            || self.phase == Phase::Failed && [INSTALL_FAILED, installed::UNHEALTHY].contains(&&*self.reason)
    }

    /// Returns whether the Target may have a cause to show: it is broken, or has been updating for longer than usual.
    pub fn needs_explanation(&self, now: Timestamp) -> bool {
        self.phase.is_broken() || is_overdue(self.phase, self.since, now)
    }

    /// Returns whether the Target is ready, but no report confirms that its charts run.
    pub fn is_unconfirmed(&self) -> bool {
        self.phase == Phase::Ready && self.reason != installed::UP_TO_DATE
    }

    /// Returns the state of a Target whose status cannot be written.
    pub fn unwritten(unwritten: &Unwritten) -> Self {
        let message = unwritten.message.chars().take(MAX_MESSAGE).collect();
        Self { phase: Phase::Failed, reason: STATUS_NOT_WRITTEN.to_owned(), message, since: None }
    }
}

/// What people are shown of a Target that is not ready, where its [`State`] would hide an outage or blame it for a Release.
#[derive(Clone, Debug, PartialEq)]
pub struct Shown {
    /// The state to show.
    pub state: State,
    /// Whether it is only not ready because it holds Releases.
    pub only_holds: bool,
}

impl Shown {
    /// Returns `None` if the `state` that follows from this `status` says it all.
    pub fn of(state: &State, status: &TargetStatus) -> Option<Self> {
        let ready = condition::find(&status.conditions, ready::TYPE)?;
        if ready.status == "True" || ready.reason != state.reason {
            return None;
        }
        let only_holds = only_holds(status);
        let outage = condition::find(&status.conditions, installed::TYPE)
            .map(State::of_installation)
            .filter(State::is_outage);
        let held = || State { phase: Phase::Idle, reason: HELD.to_owned(), ..state.clone() };
        Some(Self { state: outage.or_else(|| only_holds.then(held))?, only_holds })
    }
}

/// Returns whether a Target with this status fails, but only because of Releases that it holds.
pub fn only_holds(status: &TargetStatus) -> bool {
    let reason = |type_| condition::find(&status.conditions, type_).map_or("", |it| &*it.reason);
    // A chart that cannot be pushed fails like a faulty one, but its hold has another reason. A lacking value has no cause, and
    // that of a conflict between Releases lies in a binding.
    let may_be_push = reason(releases_rendered::TYPE) == releases_rendered::RELEASE_FAILED
        && status.cause.as_ref().is_some_and(|it| it.kind.as_deref() != Some("ReleaseBinding"))
        && status.held.iter().any(|it| HoldReason::of(it) == HoldReason::Stopped);
    let keeps_change = |it| it == HoldReason::Waiting || Severity::of_hold(it) == Some(Severity::Stuck);
    let of_releases = [
        releases_rendered::HELD_BACK,
        releases_rendered::MISSING_DEPENDENCIES,
        releases_rendered::RELEASE_FAILED,
    ];
    of_releases.contains(&reason(ready::TYPE))
        && status.held.iter().map(HoldReason::of).any(keeps_change)
        && !may_be_push
        && condition::is_true(&status.conditions, registry_resolved::TYPE)
        && reason(bootstrap_ready::TYPE) != bootstrap_ready::FAILED
}

fn is_overdue(phase: Phase, since: Option<Timestamp>, now: Timestamp) -> bool {
    phase == Phase::Updating && since.is_some_and(|since| now.duration_since(since) > PATIENCE)
}

/// Returns the time of the last change to a Target, without status writes. Without a status, that is its creation.
fn last_edit(metadata: &ObjectMeta, status: Option<&TargetStatus>) -> Option<Timestamp> {
    if status.is_none_or(|status| status.observed_generation < 0) {
        return metadata.creation_timestamp.as_ref().map(|created| created.0);
    }
    let writes = metadata.managed_fields.iter().flatten();
    let edits = writes.filter(|write| write.subresource.is_none());
    edits.filter_map(|edit| edit.time.as_ref()).map(|time| time.0).max()
}

/// The state of each Target.
pub type Fleet = BTreeMap<ObjectName, State>;

/// The state of the fleet.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Summary {
    /// The number of Targets.
    pub targets: usize,
    /// How many are ready.
    pub ready: usize,
    /// How many of those report that they run their charts. The others have no report.
    pub installed: usize,
    /// How many of the installed ones do not report the health of a workload.
    #[serde(rename = "withoutHealth")]
    pub without_health: usize,
    /// How many Targets have a reporter that may not read Pods.
    #[serde(rename = "withoutPods", skip_serializing_if = "Option::is_none")]
    pub without_pods: Option<usize>,
    /// The workloads whose objects others have changed, as `UNIQUENAME on NAMESPACE/TARGET`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drifted: Vec<String>,
    /// What the health of workloads leaves out, as `UNIQUENAME on NAMESPACE/TARGET: WHAT`.
    #[serde(rename = "partlyChecked", skip_serializing_if = "Vec::is_empty")]
    pub partly_checked: Vec<String>,
    /// How many have a cluster that has stopped reporting.
    pub silent: usize,
    /// How many are being rendered, installed or deleted.
    pub updating: usize,
    /// How many need the action of a user, or a successful retry.
    pub failed: usize,
    /// The most urgent first.
    pub namespaces: Vec<Namespace>,
    /// All that needs attention, the worst first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<crate::triage::FleetFinding>,
    /// The notices, and the causes of the most urgent groups and of other objects. Each is listed once.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<SampledCause>,
    /// The number of objects with a problem whose cause is not among them.
    #[serde(rename = "moreProblems")]
    pub more_problems: usize,
    /// The changes that wait for a person, or for a window.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<SampledCause>,
    /// The Releases that Targets hold.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<crate::releases::Held>,
    /// The Releases whose rollout has ended without some Targets.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub behind: Vec<crate::releases::Behind>,
    /// The selectors and stages that match no Target, one sentence each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmatched: Vec<String>,
    /// The entries of ReferenceGrants that have no effect, and the weaknesses in their limits, one sentence each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub grants: Vec<String>,
    /// Which clusters do not verify signatures as they should, one sentence for each cause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unverified: Vec<String>,
    /// The Releases with Targets that are not shown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub elsewhere: Vec<crate::releases::Elsewhere>,
    /// What to do, by the subjects of `causes` and `waiting`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub advice: BTreeMap<String, Advice>,
    /// The kinds whose problems are unknown, and why.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unchecked: BTreeMap<&'static str, String>,
    /// Why the numbers may be out of date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// The cause of the problem of one object, which stands for its group.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SampledCause {
    /// What has to change.
    pub subject: String,
    /// What is wrong with it.
    pub message: String,
    /// Namespace and name of the Target. Another object also has its kind.
    pub example: String,
    /// The time of the report that shows the cause.
    #[serde(rename = "reportedAt", skip_serializing_if = "Option::is_none")]
    pub reported_at: Option<Timestamp>,
}

impl Summary {
    /// Adds the cause of an object with its `advice`, unless the summary has it.
    pub fn add(&mut self, explanation: &Explanation, advice: Advice) {
        let (subject, first) = (explanation.subject(), &explanation.path[0].object);
        let example = if first.kind == "Target" { first.name.to_string() } else { first.to_string() };
        let list = if explanation.is_broken() { &mut self.causes } else { &mut self.waiting };
        if list.iter().any(|known| known.subject == subject) {
            return;
        }
        if list.len() >= MAX_CAUSES {
            self.more_problems += 1;
            return;
        }
        self.advice.entry(subject.clone()).or_insert(advice);
        list.push(SampledCause {
            subject,
            message: explanation.message.clone(),
            example,
            reported_at: explanation.reported_at(),
        });
    }

    /// Returns the oldest Target of each group that has failed or takes long, the most urgent first.
    pub fn examples(&self, now: Timestamp) -> Vec<ObjectName> {
        let mut groups: Vec<_> = self
            .namespaces
            .iter()
            .flat_map(|it| it.groups.iter().map(move |group| (&it.name, group)))
            .collect();
        groups.retain(|(_, group)| group.phase.is_broken() || group.is_overdue(now));
        groups.sort_by_key(|(_, group)| group.urgency());
        groups.into_iter().map(|(namespace, group)| ObjectName::new(&**namespace, &*group.oldest)).collect()
    }
}

/// The Targets of one namespace.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Namespace {
    /// Its name.
    pub name: String,
    /// The number of Targets.
    pub targets: usize,
    /// How many are ready.
    pub ready: usize,
    /// The most urgent first.
    #[serde(rename = "notReady")]
    pub groups: Vec<Group>,
}

/// Targets that are not ready for the same reason.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    /// What the Targets need.
    pub phase: Phase,
    /// The reason of the condition `Ready`, or one of this module.
    pub reason: String,
    /// The number of Targets.
    pub targets: usize,
    /// Since when the first of them is not ready.
    pub since: Option<Timestamp>,
    /// The Target that is not ready for the longest time.
    pub oldest: String,
    /// What is wrong, for people.
    pub message: String,
}

impl Group {
    /// Returns whether a Target of the group has been updating for longer than usual.
    pub fn is_overdue(&self, now: Timestamp) -> bool {
        is_overdue(self.phase, self.since, now)
    }

    /// Orders groups: failures first, then by age.
    fn urgency(&self) -> (Phase, Option<Timestamp>) {
        (self.phase, self.since)
    }
}

/// Groups the Targets by namespace and reason.
pub fn summary(fleet: &Fleet) -> Summary {
    let mut groups: BTreeMap<(&str, &str), Group> = BTreeMap::new();
    let mut namespaces: BTreeMap<&str, Namespace> = BTreeMap::new();
    let mut summary = Summary { targets: fleet.len(), ..Summary::default() };
    for (name, state) in fleet {
        let namespace = namespaces.entry(&name.namespace).or_default();
        namespace.targets += 1;
        match state.phase {
            Phase::Ready => {
                summary.ready += 1;
                summary.installed += usize::from(!state.is_unconfirmed());
                namespace.ready += 1;
                continue;
            }
            Phase::Updating => summary.updating += 1,
            Phase::Failed => summary.failed += 1,
            Phase::Silent => summary.silent += 1,
            Phase::Idle => {}
        }
        let new = || Group {
            phase: state.phase,
            reason: state.reason.clone(),
            targets: 0,
            since: state.since,
            oldest: name.name.to_string(),
            message: state.message.clone(),
        };
        let group = groups.entry((&name.namespace, &state.reason)).or_insert_with(new);
        if state.since < group.since {
            *group = Group { targets: group.targets, ..new() };
        }
        group.targets += 1;
    }
    for ((namespace, _), group) in groups {
        namespaces.entry(namespace).or_default().groups.push(group);
    }
    for (name, mut namespace) in namespaces {
        namespace.groups.sort_by_key(Group::urgency);
        summary.namespaces.push(Namespace { name: name.to_owned(), ..namespace });
    }
    let urgency =
        |namespace: &Namespace| namespace.groups.first().map_or((Phase::Ready, None), Group::urgency);
    summary.namespaces.sort_by_key(urgency);
    summary
}
