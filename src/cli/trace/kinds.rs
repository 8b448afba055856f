//! The kinds that `trace` knows, and what each of them says about itself.

use std::fmt;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResourceExt, Resource};
use serde::Serialize;
use solar_api::conditions::{
    HARMLESS, accepted, available, deletion_blocked, discovered, installed, package_revision, ready,
    registry_ready, render_task, rolled_out, summary,
};
use solar_api::{
    Component, ComponentVersion, PackageRevision, Profile, Registry, RegistryBinding, Release,
    ReleaseBinding, RenderArtifact, RenderBinding, RenderTask, Target, TargetReport,
};
use solar_core::condition;

use crate::adapters::kubernetes::Namespaced;

/// Reason of a finding: no object has this name.
pub(super) const MISSING: &str = "Missing";
/// Reason of a finding: the API server does not show the object.
pub(super) const UNREADABLE: &str = "Unreadable";
/// Reason of a finding: the controller has not processed the object, or its last change.
pub(super) const NOT_RECONCILED: &str = "NotReconciled";
/// Reason of a finding: charts cannot be pushed to the Registry with its Secret.
pub(super) const UNUSABLE: &str = "Unusable";
/// Reason of a finding: a chart is being rendered.
const RENDERING: &str = "Rendering";
/// Reason of a finding: no chart is at the tag yet.
const NOT_PUSHED: &str = "NotPushed";
/// Reason of a finding: a report says what ran at its time.
const OBSERVED: &str = "Observed";
/// Reason of a finding: the object is being deleted.
pub(super) const DELETING: &str = "Deleting";

/// How much a finding matters, in ascending order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(in crate::cli) enum State {
    /// Everything is well.
    #[default]
    Ready,
    /// Good to know, but other objects do not wait for it.
    Notice,
    /// Not ready yet.
    Waiting,
    /// It needs the action of a user, or a successful retry.
    Failed,
}

/// Something that is not as it should be: a condition that is not True, or a missing object.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(in crate::cli) struct Finding {
    /// Type of the condition; empty if this is not a condition.
    #[serde(rename = "type", skip_serializing_if = "str::is_empty")]
    pub type_: String,
    /// Status of the condition.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub status: String,
    /// Reason of the condition, or a constant of this module.
    pub reason: String,
    /// What is wrong, for people.
    pub message: String,
    /// Since when.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// How much it matters.
    pub state: State,
    /// Whether no attempt follows until a user changes something.
    #[serde(skip)]
    pub is_final: bool,
}

impl Finding {
    /// A finding that does not come from a condition.
    pub fn new(state: State, reason: &str, message: impl Into<String>) -> Self {
        Self { reason: reason.to_owned(), message: message.into(), state, ..Self::default() }
    }

    /// An object that the API server does not show.
    pub fn unreadable(why: &str) -> Self {
        Self::new(State::Notice, UNREADABLE, why)
    }

    /// A finding that repeats a condition.
    pub fn of(condition: &Condition, state: State) -> Self {
        Self {
            type_: condition.type_.clone(),
            status: condition.status.clone(),
            reason: condition.reason.clone(),
            message: condition.message.clone(),
            since: Some(condition.last_transition_time.0),
            state,
            is_final: false,
        }
    }

    /// Returns `TYPE: REASON`, or the reason if the type says the same.
    pub fn label(&self) -> String {
        if self.type_.is_empty() || self.type_ == self.reason {
            self.reason.clone()
        } else {
            format!("{}: {}", self.type_, self.reason)
        }
    }
}

/// An object that `trace` shows.
pub(super) trait Traced: Namespaced + CustomResourceExt {
    /// The conditions in its status.
    fn conditions(&self) -> &[Condition];

    /// A short text about an object without findings.
    fn detail(&self) -> String {
        String::new()
    }

    /// The generation that the status describes, if it says so.
    fn observed_generation(&self) -> Option<i64> {
        None
    }

    /// Whether the controller has processed the object and its last change.
    fn is_reconciled(&self) -> bool {
        let generation = self.meta().generation.unwrap_or_default();
        let observed = self.observed_generation();
        observed.map_or(!self.conditions().is_empty(), |observed| observed >= generation)
    }

    /// Returns each condition that is not as it should be.
    fn findings(&self) -> Vec<Finding> {
        failures(self.conditions()).collect()
    }
}

/// Types of conditions that are only present if something is wrong. Other findings say what.
const ABNORMAL: [&str; 3] = [deletion_blocked::TYPE, summary::RECONCILING, summary::STALLED];

/// Returns each condition that is not True.
fn failures(conditions: &[Condition]) -> impl Iterator<Item = Finding> {
    let conditions = conditions.iter().filter(|condition| !ABNORMAL.contains(&&*condition.type_));
    let wrong = conditions.filter(|condition| condition.status != "True");
    wrong.map(|condition| Finding::of(condition, importance(condition)))
}

/// Returns how much it matters that a condition is not True.
fn importance(condition: &Condition) -> State {
    match (&*condition.type_, &*condition.reason) {
        // A choice of the user.
        (available::TYPE, available::NO_DIGEST) => State::Ready,
        // The message names another object, which has a finding of its own, or the cluster is behind.
        (accepted::TYPE, accepted::MISSING_DEPENDENCIES | accepted::TARGET_NOT_RESOLVED)
        | (installed::TYPE, installed::INSTALLING) => State::Waiting,
        // The Target installs another Release instead. Charts can be pushed, although not deleted.
        (accepted::TYPE, _) | (summary::READY, registry_ready::DELETION_FAILED) => State::Notice,
        (installed::TYPE, installed::SILENT) => State::Failed,
        (rolled_out::TYPE | summary::READY, reason)
            if HARMLESS.contains(&reason) && rolled_out::REASONS.contains(&reason) =>
        {
            State::Waiting
        }
        (_, reason) if ready::HARMLESS.contains(&reason) => State::Waiting,
        _ if condition.status == "Unknown" => State::Waiting,
        _ => State::Failed,
    }
}

/// Returns everything that is wrong with `object`.
pub(super) fn findings<K: Traced>(object: &K) -> Vec<Finding> {
    let mut findings = object.findings();
    // `Ready` repeats another condition.
    let repeated = findings.iter().rposition(|finding| finding.type_ == ready::TYPE);
    if let Some(at) = repeated.filter(|at| findings[..*at].iter().any(|it| it.reason == findings[*at].reason))
    {
        findings.remove(at);
    }
    if object.meta().deletion_timestamp.is_none() && !object.is_reconciled() {
        let message = match K::kind(&()).as_ref() {
            // It tries to log in first.
            "Registry" => "the controller has not checked this Registry yet, or not since its last change",
            _ => "the controller has not processed this object, or its last change",
        };
        findings.insert(0, Finding::new(State::Waiting, NOT_RECONCILED, message));
    }
    if let Some(since) = &object.meta().deletion_timestamp {
        // The start of a deletion is a change, too, but the status does not report it. After another change, the conditions
        // are about values that do not matter any more.
        if object
            .observed_generation()
            .is_some_and(|it| it + 1 < object.meta().generation.unwrap_or_default())
        {
            findings.clear();
        }
        let blocked = condition::find(object.conditions(), deletion_blocked::TYPE);
        let message = blocked.map_or("it is being deleted".to_owned(), |blocked| blocked.message.clone());
        let finding = Finding::new(State::Waiting, DELETING, message);
        findings.insert(0, Finding { since: Some(since.0), ..finding });
    }
    findings
}

/// Implements the methods of [`Traced`] that read the status.
macro_rules! status {
    () => {
        fn conditions(&self) -> &[Condition] {
            self.status.as_ref().map_or(&[], |status| &status.conditions)
        }

        fn observed_generation(&self) -> Option<i64> {
            self.status.as_ref().and_then(|status| status.observed_generation.into())
        }
    };
}

/// Implements [`Traced`] for kinds whose conditions need no explanation.
macro_rules! conditions {
    ($($kind:ty),*) => {$(
        impl Traced for $kind {
            status!();
        }
    )*};
}

conditions!(Profile, ReleaseBinding, RegistryBinding, ComponentVersion);

impl Traced for Release {
    status!();

    /// `Installed` sums up all Targets, which have findings of their own unless they lack a report.
    fn findings(&self) -> Vec<Finding> {
        let mut findings: Vec<_> = failures(self.conditions()).collect();
        for finding in findings.iter_mut().filter(|finding| finding.type_ == installed::TYPE) {
            finding.state = State::Notice;
            if finding.status == "Unknown" {
                finding.message.push_str(" (silent, or without a TargetReport)");
            }
        }
        findings
    }

    fn detail(&self) -> String {
        condition::find(self.conditions(), installed::TYPE).map(|it| it.message.clone()).unwrap_or_default()
    }
}

impl Traced for TargetReport {
    fn conditions(&self) -> &[Condition] {
        self.status.as_ref().map_or(&[], |status| &status.conditions)
    }

    fn is_reconciled(&self) -> bool {
        true
    }

    fn detail(&self) -> String {
        if self.spec.observed_at.is_none() { "no report yet".to_owned() } else { String::new() }
    }

    fn findings(&self) -> Vec<Finding> {
        let observed = self.spec.observed_at.as_ref().map(|time| {
            let message = format!("bootstrap version {}", self.spec.bootstrap_version);
            Finding { since: Some(time.0), ..Finding::new(State::Notice, OBSERVED, message) }
        });
        observed
            .into_iter()
            .chain(self.conditions().iter().map(|it| Finding::of(it, State::Notice)))
            .collect()
    }
}

impl Traced for PackageRevision {
    status!();

    fn findings(&self) -> Vec<Finding> {
        // If `Ready` has another reason, `Rendered` is about files that have been edited since.
        let ready = condition::find(self.conditions(), summary::READY);
        let limit = |finding: Finding| match ready {
            Some(ready) if finding.type_ != ready.type_ && finding.reason != ready.reason => {
                Finding { state: finding.state.min(State::Notice), ..finding }
            }
            _ => finding,
        };
        let rendered = condition::find(self.conditions(), package_revision::RENDERED);
        let warning = rendered.filter(|rendered| rendered.status == "True" && !rendered.message.is_empty());
        let warning = warning.map(|rendered| Finding::of(rendered, State::Notice));
        failures(self.conditions()).map(limit).chain(warning).collect()
    }
}

impl Traced for Target {
    status!();

    fn detail(&self) -> String {
        self.status.as_ref().and_then(|status| status.chart_url.clone()).unwrap_or_default()
    }
}

impl Traced for RenderBinding {
    fn conditions(&self) -> &[Condition] {
        &[]
    }

    fn is_reconciled(&self) -> bool {
        true
    }
}

impl Traced for Component {
    fn conditions(&self) -> &[Condition] {
        self.status.as_ref().map_or(&[], |status| &status.conditions)
    }

    fn is_reconciled(&self) -> bool {
        // A Component without `spec.semver` or `spec.package` never gets a status.
        true
    }
}

impl Traced for Registry {
    status!();

    fn findings(&self) -> Vec<Finding> {
        let ready = condition::find(self.conditions(), summary::READY);
        let no_deletion = ready.filter(|ready| ready.reason == registry_ready::DELETION_UNSUPPORTED);
        let notice = no_deletion.map(|ready| Finding::of(ready, State::Notice));
        // Charts can be pushed although a scan fails.
        let limit = |it: Finding| {
            if it.type_ == discovered::TYPE { Finding { state: State::Notice, ..it } } else { it }
        };
        failures(self.conditions()).map(limit).chain(notice).collect()
    }

    fn detail(&self) -> String {
        format!("{}{}", self.spec.hostname, if self.spec.plain_http { " (plain HTTP)" } else { "" })
    }
}

impl Traced for RenderArtifact {
    status!();

    fn findings(&self) -> Vec<Finding> {
        let is_pushed = self.status.as_ref().is_some_and(|status| status.digest.is_some());
        let empty = (!is_pushed).then(|| Finding::new(State::Notice, NOT_PUSHED, self.detail()));
        // `Ready` only says whether the chart was pushed.
        let failures = failures(self.conditions()).filter(|failure| failure.type_ != summary::READY);
        failures.chain(empty).collect()
    }

    fn detail(&self) -> String {
        format!("{}/{}:{}", self.spec.base_url, self.spec.repository, self.spec.tag)
    }

    fn is_reconciled(&self) -> bool {
        // Its spec cannot change, and the first status comes late.
        true
    }
}

impl Traced for RenderTask {
    status!();

    /// The first condition that is True counts, as in the column `STATUS` of kubectl.
    fn findings(&self) -> Vec<Finding> {
        let find = |type_| condition::find(self.conditions(), type_);
        let is_true = |found: &&Condition| found.status == "True";
        if find(render_task::JOB_SUCCEEDED).is_some_and(|found| is_true(&found)) {
            return Vec::new();
        }
        // False means that another attempt has started. The message is still that of the failure.
        let is_stalled = find(summary::STALLED).is_some_and(|found| is_true(&found));
        let failed = find(render_task::JOB_FAILED).map(|failed| Finding {
            is_final: is_stalled && failed.reason != render_task::TAG_TAKEN,
            ..Finding::of(failed, State::Failed)
        });
        let scheduled = find(render_task::JOB_SCHEDULED).filter(is_true);
        let waiting = || match scheduled {
            Some(scheduled) => Finding::of(scheduled, State::Waiting),
            None => Finding::new(State::Waiting, RENDERING, "the chart is being rendered"),
        };
        vec![failed.unwrap_or_else(waiting)]
    }

    fn is_reconciled(&self) -> bool {
        // Its spec cannot change, and the first status comes late.
        true
    }
}

/// Lists the kinds that `trace` accepts as an argument.
macro_rules! kinds {
    ($($kind:ident),*) => {
        /// A kind that `trace` accepts as an argument.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Kind {
            $($kind),*
        }

        impl Kind {
            /// All kinds.
            pub const ALL: &'static [Self] = &[$(Self::$kind),*];

            /// Returns the name of the kind in manifests.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$kind => stringify!($kind),)*
                }
            }

            /// Returns the singular, the plural and the short names, as kubectl accepts them.
            pub fn names(self) -> Vec<String> {
                match self {
                    $(Self::$kind => {
                        let names = [$kind::kind(&()).to_lowercase(), $kind::plural(&()).into_owned()];
                        names.into_iter().chain($kind::shortnames().iter().map(ToString::to_string)).collect()
                    })*
                }
            }
        }
    };
}

kinds!(
    Target,
    Profile,
    Release,
    ReleaseBinding,
    Registry,
    RegistryBinding,
    Component,
    ComponentVersion,
    RenderTask,
    RenderArtifact,
    PackageRevision
);

impl Kind {
    /// Finds a kind by any of its names, in any case, with or without the API group.
    pub fn parse(text: &str) -> Result<Self, String> {
        let name = text.split('.').next().unwrap_or_default().to_lowercase();
        let found = Self::ALL.iter().find(|kind| kind.names().contains(&name));
        found.copied().ok_or_else(|| {
            let known: Vec<String> = Self::ALL.iter().map(ToString::to_string).collect();
            format!("`{}` cannot be traced: use one of {}", text, known.join(", "))
        })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names()[0])
    }
}
