//! `rollout history`: the revisions of a Release.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use serde::Serialize;
use serde_json::json;
use solar_api::names::{SOURCE_COMMIT_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION, SOURCE_SUBJECT_ANNOTATION};
use solar_api::{
    CheckRecord, Expedite, ReleaseRevision, ReleaseStatus, RolloutStatus, StageApproval, StagePass,
};
use solar_core::delivery::WorkloadState;
use solar_core::reporting::condition::{MAX_NOTE, fit_text};
use solar_core::rollout;
use solar_core::rollout::source::{Source, short_commit};
use solar_explain::escape;
use solar_fleet::Authors;
use solar_rollout::{Role, Subject};
use solar_terminal::{Cell, Output, Terminal, age, table};

use super::as_json;

/// The most Targets that are named.
const MAX_NAMED: usize = 5;

fn word(role: Role) -> &'static str {
    match role {
        Role::Stable => "stable",
        Role::Withdrawn => "withdrawn",
        Role::New => "rolling out",
        Role::Previous => "previous",
        Role::Earlier => "",
    }
}

/// A revision in the history.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Entry<'a> {
    revision: &'a str,
    role: Role,
    component_version: &'a str,
    /// The version that `spec.chart` stood for.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<&'a str>,
    created: Option<Timestamp>,
    change_cause: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<Origin<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    brought_by: Option<Source>,
    /// The Targets that were given it. Only their reports say whether they run it.
    targets: i32,
    /// The Targets that are still getting it.
    pending: i32,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    approvals: Vec<&'a StageApproval>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    passes: Vec<&'a StagePass>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    checks: Vec<&'a Checked<'a>>,
    /// The entry with which it was last expedited.
    #[serde(skip_serializing_if = "Option::is_none")]
    expedited: Option<&'a Expedite>,
}

/// The commit that has brought a revision.
#[derive(Serialize)]
struct Origin<'a> {
    commit: &'a str,
    subject: Option<&'a str>,
    repository: Option<&'a str>,
}

impl<'a> Origin<'a> {
    fn of(revision: &'a ReleaseRevision) -> Option<Self> {
        let annotation = |key| revision.annotations().get(key).map(String::as_str);
        Some(Self {
            commit: annotation(SOURCE_COMMIT_ANNOTATION)?,
            subject: annotation(SOURCE_SUBJECT_ANNOTATION),
            repository: annotation(SOURCE_REPOSITORY_ANNOTATION),
        })
    }

    /// Returns the start of the hash, with its suffix, and the subject.
    fn summary(&self) -> String {
        let commit = short_commit(self.commit).unwrap_or_else(|| self.commit.to_owned());
        fit_text(&format!("{commit} {}", self.subject.unwrap_or_default()), MAX_NOTE)
    }
}

/// The result of a check in the history.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Checked<'a> {
    #[serde(flatten)]
    record: &'a CheckRecord,
    author_is_verified: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_outdated: bool,
}

/// Returns a table of the results, the latest one last.
fn results(checks: &[Checked<'_>], now: Timestamp) -> String {
    let mut rows = vec![["REVISION", "STAGE", "CHECK", "RESULT", "BY", "AGE", "MESSAGE"].map(Cell::from)];
    for Checked {
        record: CheckRecord { check, result, author, time, message, link, .. },
        author_is_verified,
        is_outdated,
    } in checks
    {
        let by = if *author_is_verified { author.clone() } else { format!("{author} (claimed)") };
        let age = time.as_ref().map(|time| age(time.0, now)).unwrap_or_default();
        let details = message.iter().chain(link).map(String::as_str).collect::<Vec<_>>().join(" ");
        let remark = if *is_outdated { " (earlier attempt)" } else { "" };
        let (name, result) = (format!("{}/{}", check.namespace, check.name), format!("{result:?}{remark}"));
        rows.push([&*check.revision, &check.stage, &name, &result, &by, &age, &details].map(Cell::from));
    }
    table(&rows, Terminal { has_colors: false, ..Terminal::of_stdout() })
}

/// Returns a table of the stages that were approved or have ended, if there are any.
fn stages(entries: &[Entry<'_>], state: &RolloutStatus) -> Option<String> {
    let mut rows = vec![["REVISION", "STAGE", "APPROVED BY", "APPROVED", "ENDED"].map(Cell::from)];
    for Entry { revision, approvals, passes, .. } in entries {
        let attempt =
            state.attempts.iter().find(|it| it.revision == *revision).and_then(|it| it.start_time.as_ref());
        let remark = |time| if Some(time) < attempt { " (earlier attempt)" } else { "" };
        let text =
            |time: Option<_>| time.map(|it: &Time| format!("{:.0}{}", it.0, remark(it))).unwrap_or_default();
        let mut seen = BTreeSet::new();
        let names = passes.iter().map(|it| &it.stage).chain(approvals.iter().map(|it| &it.stage));
        for stage in names.filter(|it| seen.insert(*it)) {
            let approval = approvals.iter().rfind(|it| it.stage == *stage);
            let by = approval
                .map(|it| it.by.as_ref().map_or("unknown".to_owned(), |by| format!("{by} (claimed)")));
            let ended = text(passes.iter().rfind(|it| it.stage == *stage).and_then(|it| it.time.as_ref()));
            let approved = text(approval.and_then(|it| it.time.as_ref()));
            rows.push([*revision, stage, &by.unwrap_or_default(), &approved, &ended].map(Cell::from));
        }
    }
    (rows.len() > 1).then(|| table(&rows, Terminal { has_colors: false, ..Terminal::of_stdout() }))
}

/// Returns the states of the workloads, and what those that are not current have reported.
fn workloads(status: &ReleaseStatus) -> Option<String> {
    let summary = status.summary.as_ref()?;
    let others = summary.not_current.iter().filter_map(|it| {
        let (state, runs) = (WorkloadState::named(&it.state)?.in_words(), it.runs.as_ref()?);
        Some(escape::line(&format!("  {} is {state}, and has last reported {runs}", it.target)) + "\n")
    });
    Some(format!(
        "Targets: {}\n{}",
        WorkloadState::describe(summary.workloads?),
        others.take(MAX_NAMED).collect::<String>()
    ))
}

impl<'a> Entry<'a> {
    fn of(
        revision: &'a ReleaseRevision,
        (status, state): (&'a ReleaseStatus, &'a RolloutStatus),
        checks: &'a [Checked<'a>],
    ) -> Self {
        let id = rollout::id_in(revision.metadata.name.as_deref().unwrap_or_default());
        let count = state.revisions.iter().find(|it| it.revision == id);
        let pending = count.and_then(|it| it.pending).unwrap_or_default();
        Self {
            revision: id,
            role: Role::of(state, id),
            component_version: &revision.spec.component_version_ref.name,
            created: revision.creation_timestamp().map(|time| time.0),
            change_cause: rollout::change_cause(&revision.metadata),
            source: Origin::of(revision),
            brought_by: Source::of(&revision.metadata),
            version: revision.spec.chart.as_ref().map(|chart| &*chart.version),
            targets: count.map_or(0, |it| it.targets) - pending,
            pending,
            approvals: status.approvals.iter().filter(|it| it.revision == id).collect(),
            passes: status.passes.iter().filter(|it| it.revision == id).collect(),
            checks: checks.iter().filter(|it| it.record.check.revision == id).collect(),
            expedited: state
                .expedites
                .iter()
                .filter(|it| !it.late)
                .map(|it| &it.entry)
                .find(|it| it.revision == id),
        }
    }
}

pub(super) async fn text(subject: &Subject<'_>, now: Timestamp, output: Output) -> Result<String, String> {
    let status = &subject.release.status.clone().unwrap_or_default();
    let records = &status.checks;
    let authors = if records.is_empty() { Authors::default() } else { Authors::read(subject.client).await };
    let checks = records.iter().map(|record| Checked {
        record,
        author_is_verified: authors.is_verified(record),
        is_outdated: solar_rollout::check::results::is_outdated(status, record),
    });
    let checks: Vec<_> = checks.collect();
    let results =
        results(&checks, now) + &authors.warning().filter(|_| !checks.is_empty()).unwrap_or_default();
    if !solar_core::rollout::has_rollout(&subject.release) {
        return Ok(if output == Output::Json { as_json(&[json!({ "checks": checks })]) } else { results });
    }
    let selector = format!("spec.releaseRef.name={}", subject.name.name);
    let mut revisions = subject.list::<ReleaseRevision>(&subject.name.namespace, &selector).await?;
    revisions.sort_by_key(kube::ResourceExt::creation_timestamp);
    let state = subject.state()?;
    let entries: Vec<_> = revisions.iter().map(|it| Entry::of(it, (status, state), &checks)).collect();
    if output == Output::Json {
        return Ok(as_json(&entries));
    }
    let version = if subject.release.spec.chart.is_some() { "VERSION" } else { "COMPONENTVERSION" };
    let mut rows = vec![["REVISION", "ROLE", version, "AGE", "GIVEN", "CHANGE-CAUSE"].map(Cell::from)];
    let repositories: BTreeSet<_> = entries.iter().filter_map(|it| it.source.as_ref()?.repository).collect();
    let stages = stages(&entries, state);
    for it in entries {
        let age = it.created.map(|time| age(time, now)).unwrap_or_default();
        let targets = match it.pending {
            0 => it.targets.to_string(),
            pending => format!("{} (+{pending} pending)", it.targets),
        };
        let urgency = it.expedited.map(|Expedite { reason, by, .. }| match by {
            Some(by) => format!("expedited by {by} (claimed): {reason}"),
            None => format!("expedited: {reason}"),
        });
        let change = it.brought_by.and_then(Source::words).map(str::to_owned);
        let causes =
            change.or_else(|| Some(it.source?.summary())).into_iter().chain(it.change_cause).chain(urgency);
        let (version, cause) =
            (it.version.unwrap_or(it.component_version), causes.collect::<Vec<_>>().join("; "));
        rows.push([it.revision, word(it.role), version, &age, &targets, &cause].map(Cell::from));
    }
    let mut revisions = table(&rows, Terminal { has_colors: false, ..Terminal::of_stdout() });
    if !repositories.is_empty() {
        let all = escape::line(&Vec::from_iter(repositories).join(", "));
        revisions = format!("{}\nThe commits are from {all}\n", revisions.trim_end());
    }
    let parts = [Some(revisions), workloads(status), stages, (!checks.is_empty()).then_some(results)];
    Ok(parts.into_iter().flatten().collect::<Vec<_>>().join("\n"))
}
