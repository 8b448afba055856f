//! Reads the [`Facts`] about a Target from its objects.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{bootstrap_ready, ready, registry_resolved, releases_rendered, report_problem};
use solar_api::names::WRITER_ANNOTATION;
use solar_api::{ConnectSettings, Target, TargetStatus};
use solar_core::charts::layout;
use solar_core::naming::hash::sha256_hex;
use solar_core::reporting::condition;
use solar_core::target_report::{CachedReport, standing};
use solar_core::targets::{CachedTarget, Renewal, writer_id};

use crate::decide::{Chart, Done, Facts, Report, Route};

/// A Target, without its userdata.
#[derive(Clone, Debug)]
pub struct SeenTarget {
    pub cached: CachedTarget,
    pub status: TargetStatus,
    pub resource_version: Option<String>,
    pub connect: ConnectSettings,
    writer: Option<String>,
    has_mirror: bool,
}

impl From<Target> for SeenTarget {
    fn from(target: Target) -> Self {
        Self {
            cached: CachedTarget::from(&target),
            status: target.status.unwrap_or_default(),
            resource_version: target.metadata.resource_version,
            writer: target.metadata.annotations.and_then(|mut it| it.remove(WRITER_ANNOTATION)),
            connect: target.spec.connect.unwrap_or_default(),
            has_mirror: target.spec.mirror_ref.is_some(),
        }
    }
}

/// The bootstrap versions of a Target.
#[derive(Clone, Copy)]
pub struct Versions<'a> {
    /// Those with a RenderArtifact, and whether each is pushed.
    pub artifacts: Option<&'a BTreeMap<i64, bool>>,
    /// Those in the registry, if it could be listed.
    pub tags: Option<&'a BTreeSet<i64>>,
}

impl SeenTarget {
    /// Returns the condition that says why it has not pushed its next chart.
    pub fn obstacle(&self) -> Option<&Condition> {
        let found = [registry_resolved::TYPE, bootstrap_ready::TYPE].into_iter();
        found.filter_map(|it| condition::find(&self.status.conditions, it)).find(|it| it.status != "True")
    }

    /// Returns the version of its last pushed chart; 0 if there is none.
    pub fn pushed(&self) -> i64 {
        let tag = self.status.chart_url.as_deref().and_then(|it| it.rsplit(':').next());
        tag.and_then(layout::parse_bootstrap_tag).unwrap_or_default()
    }

    /// Returns a new value for the writer's annotation. Two copies of one snapshot get different values, because no two runs have the same time.
    pub fn new_writer(&self, renewal: Renewal, now: Timestamp) -> String {
        let unique = sha256_hex(format!("{:?} {:?} {now}", self.writer, self.resource_version).as_bytes());
        renewal.to_text(&unique[..16])
    }

    pub fn facts(
        &self,
        report: Option<&CachedReport>,
        versions: Versions<'_>,
        done: &Done,
        now: Timestamp,
    ) -> Facts<'_> {
        let writer = done.writer.as_deref().or(self.writer.as_deref());
        let artifacts = || versions.artifacts.into_iter().flatten();
        let is_orphan = |version: &i64| versions.artifacts.is_none_or(|it| !it.contains_key(version));
        let report = report.map_or(Report::Missing, |it| self.report(it, now));
        Facts {
            chart: self.chart(writer, report, versions.tags),
            route: match (self.cached.suspended, self.has_mirror) {
                (true, _) => Route::Suspended,
                (false, true) => Route::Carried,
                (false, false) => Route::Pulled,
            },
            report,
            key: self.status.agent_key.as_deref(),
            had_reported: self.status.had_reported || report != Report::Missing,
            // A cluster can report a chart before the status names it, but not before it has an artifact.
            assigned: artifacts().map(|(version, _)| *version).fold(self.status.bootstrap_version, i64::max),
            pushed: self.pushed(),
            renewed_after: Renewal::parse(writer).after,
            known: artifacts().filter(|(_, is_pushed)| **is_pushed).map(|(version, _)| *version).collect(),
            orphans: versions.tags.into_iter().flatten().copied().filter(is_orphan).collect(),
            is_restored: false,
        }
    }

    fn report(&self, report: &CachedReport, now: Timestamp) -> Report {
        match (standing(report, &self.cached, now), report.of_target(&self.cached)) {
            _ if doubt(report).is_some() => Report::Doubtful,
            (Ok((current, _)), _) => Report::Current(current.version),
            (_, Ok(old)) => Report::Old(old.version),
            (Err(_), Err(_)) => Report::Missing,
        }
    }

    fn chart(&self, writer: Option<&str>, report: Report, tags: Option<&BTreeSet<i64>>) -> Chart {
        let has_reason = |type_: &str, reason: &str| {
            condition::find(&self.status.conditions, type_).is_some_and(|it| it.reason == reason)
        };
        let had_charts = match (report, tags) {
            // A suspended Target only repeats a chart that it finds.
            (_, Some(tags)) if self.cached.suspended => !tags.is_empty(),
            _ if self.status.chart_url.is_some() => true,
            (Report::Current(version), _) => version > 0,
            (_, Some(tags)) => !tags.is_empty(),
            (_, None) => {
                self.status.had_reported || !has_reason(ready::TYPE, releases_rendered::NO_RELEASE_BINDINGS)
            }
        };
        let has_failed =
            |it: &Condition| it.type_ == registry_resolved::TYPE || it.reason == bootstrap_ready::FAILED;
        if has_reason(ready::TYPE, bootstrap_ready::REPLACED) {
            Chart::Replaced
        } else if self.cached.is_outdated {
            Chart::Outdated
        } else if self.status.writer.as_deref() == Some(&*writer_id(&self.cached.meta.uid, writer)) {
            Chart::Pushed
        } else if self.obstacle().is_some_and(has_failed) {
            Chart::Stopped
        } else if had_charts {
            Chart::Pending
        } else {
            Chart::Unneeded
        }
    }
}

/// Returns why the reports do not count, if they come from the wrong cluster or from several.
pub fn doubt(report: &CachedReport) -> Option<&str> {
    let problem = condition::find(&report.status.conditions, report_problem::TYPE)?;
    let reasons = [report_problem::SEVERAL_CLUSTERS, report_problem::OTHER_TARGET];
    reasons.contains(&&*problem.reason).then_some(&*problem.message)
}
