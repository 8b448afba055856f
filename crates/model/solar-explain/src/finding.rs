//! What an object says about itself.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::Serialize;
use solar_api::conditions::{
    available, installed, package_revision, registry_ready, render_task, report_problem, summary,
    token_expiring,
};
use solar_core::reporting::condition;
use solar_core::store::cache::Cache;

use crate::explain::is_unprocessed;
use crate::fleet::{DELETING, NOT_RECONCILED};
use crate::phase::Phase;
use crate::{Object, Query, Snapshot};

/// Something that is not as it should be, or is good to know.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ObjectFinding {
    /// Type of the condition; empty if this is not a condition.
    #[serde(rename = "type", skip_serializing_if = "str::is_empty")]
    pub type_: String,
    /// Status of the condition.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub status: String,
    /// Reason of the condition, or another word.
    pub reason: String,
    /// The problem, as text for people.
    pub message: String,
    /// Since when.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// The phase for scripts: `ready`, `notice`, `waiting` or `failed`.
    pub state: &'static str,
    /// How much it matters.
    #[serde(skip)]
    pub phase: Phase,
}

impl ObjectFinding {
    /// The reason for an object that does not exist.
    pub const MISSING: &str = "Missing";

    pub(crate) fn new(phase: Phase, reason: &str, message: impl Into<String>) -> Self {
        Self { reason: reason.to_owned(), message: message.into(), ..Self::default() }.with_phase(phase)
    }

    pub(crate) fn of(kind: &str, condition: &Condition) -> Self {
        Self {
            type_: condition.type_.clone(),
            status: condition.status.clone(),
            since: Some(condition.last_transition_time.0),
            ..Self::new(Phase::of(kind, condition), &condition.reason, &condition.message)
        }
    }

    pub(crate) fn with_phase(self, phase: Phase) -> Self {
        let state = match phase {
            Phase::Failed | Phase::Silent => "failed",
            Phase::Updating | Phase::Idle => "waiting",
            // A choice of the user is not worth a notice.
            Phase::Ready if self.reason == available::NO_DIGEST => "ready",
            Phase::Ready => "notice",
        };
        Self { state, phase, ..self }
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

/// Returns the findings of `object`. There are none until it has been read.
pub(crate) fn findings(snapshot: &Snapshot, object: &Object) -> Vec<ObjectFinding> {
    let (cache, Object { kind, name }) = (&snapshot.cache, object);
    if let Some(unreadable) = cache.unreadable.get(kind, name) {
        return vec![ObjectFinding::new(Phase::Failed, summary::UNREADABLE, unreadable.message())];
    }
    let Some(cached) = cache.table(kind).and_then(|table| table.get(name)) else {
        let finding = snapshot.ask(Query::one(object)).map(|answer| match answer {
            Ok(()) => ObjectFinding::new(
                Phase::Failed,
                ObjectFinding::MISSING,
                format!("this {kind} does not exist"),
            ),
            Err(gap) => ObjectFinding::new(Phase::Ready, summary::UNREADABLE, gap.describe(kind)),
        });
        return finding.into_iter().collect();
    };
    let mut findings = Vec::new();
    if let Some(since) = snapshot.deleted.get(object) {
        findings.push(ObjectFinding {
            since: Some(*since),
            ..ObjectFinding::new(Phase::Updating, DELETING, "it is being deleted")
        });
    } else if is_unprocessed(cache, object) {
        let message = "the controller has not processed this object, or its last change";
        findings.push(ObjectFinding::new(Phase::Updating, NOT_RECONCILED, message));
    }
    let conditions = cached.conditions();
    findings.extend(match *kind {
        "PackageRevision" => of_package(cache, object),
        "RenderTask" => Vec::from_iter(of_task(&conditions)),
        "RenderArtifact" if conditions.is_empty() => {
            vec![ObjectFinding::new(Phase::Ready, summary::NOT_PUSHED, detail(cache, object))]
        }
        "TargetReport" => {
            observed(cache, object).into_iter().chain(of_conditions(kind, &conditions)).collect()
        }
        _ => of_conditions(kind, &conditions),
    });
    findings
}

/// Returns each condition that is not as it should be, unless it repeats another one.
fn of_conditions(kind: &str, conditions: &[Condition]) -> Vec<ObjectFinding> {
    let is_summary =
        |it: &Condition| [summary::READY, summary::RECONCILING, summary::STALLED].contains(&&*it.type_);
    let is_repeated =
        |reason| conditions.iter().any(|it| !is_summary(it) && it.status != "True" && it.reason == reason);
    let is_finding = |it: &Condition| match (&*it.type_, &*it.reason) {
        (summary::RECONCILING | summary::STALLED, _) => false,
        (report_problem::TYPE | token_expiring::TYPE, _) | (_, registry_ready::DELETION_UNSUPPORTED) => true,
        // Functions can report errors without failing.
        (package_revision::RENDERED, _) if !it.message.is_empty() => true,
        _ => it.status != "True" || Phase::of(kind, it) < Phase::Ready,
    };
    let found =
        conditions.iter().filter(|it| is_finding(it) && !(is_summary(it) && is_repeated(&*it.reason)));
    found.map(|it| ObjectFinding::of(kind, it)).collect()
}

/// Reads the whole object, because the cached conditions have no messages.
fn of_package(cache: &Cache, object: &Object) -> Vec<ObjectFinding> {
    let status = cache.package_revisions.get(&object.name).and_then(|it| it.object.status.as_ref());
    let conditions = status.map_or(&[][..], |status| &status.conditions);
    // If `Ready` has another reason, `Rendered` is about files that have been edited since.
    let is_stale = |it: &ObjectFinding| {
        condition::find(conditions, summary::READY).is_some_and(|ready| ready.reason != it.reason)
    };
    let findings = of_conditions(object.kind, conditions).into_iter();
    findings.map(|it| if is_stale(&it) { it.with_phase(Phase::Ready) } else { it }).collect()
}

/// The first condition that is True counts, as in the column `STATUS` of kubectl.
fn of_task(conditions: &[Condition]) -> Option<ObjectFinding> {
    let scheduled = condition::find(conditions, render_task::JOB_SCHEDULED).filter(|it| it.status == "True");
    let finding = match solar_core::render_task::failure(conditions).or(scheduled) {
        Some(condition) => ObjectFinding::of("RenderTask", condition),
        None => ObjectFinding::new(Phase::Updating, "Rendering", "the chart is being rendered"),
    };
    (!condition::is_true(conditions, render_task::JOB_SUCCEEDED)).then_some(finding)
}

fn observed(cache: &Cache, report: &Object) -> Option<ObjectFinding> {
    let observation = cache.reports.get(&report.name)?.observation.as_ref()?;
    let message = format!("bootstrap version {}", observation.version);
    Some(ObjectFinding {
        since: Some(observation.observed_at),
        ..ObjectFinding::new(Phase::Ready, "Observed", message)
    })
}

/// Returns a short text about an object, such as its address.
pub(crate) fn detail(cache: &Cache, Object { kind, name }: &Object) -> String {
    let detail = || match *kind {
        "Target" => cache.targets.get(name)?.status.get().chart_url,
        "Release" => Some(
            condition::find(&cache.releases.get(name)?.status.get().conditions, installed::TYPE)?
                .message
                .clone(),
        ),
        "RenderArtifact" => Some(cache.render_artifacts.get(name)?.coordinates.to_string()),
        "TargetReport" => cache.reports.get(name)?.observation.is_none().then(|| "no report yet".to_owned()),
        "Registry" => {
            let registry = cache.registries.get(name)?;
            Some(format!("{}{}", registry.hostname, if registry.plain_http { " (plain HTTP)" } else { "" }))
        }
        _ => None,
    };
    detail().unwrap_or_default()
}
