//! Where the chart in a report comes from. All views and the audit log name revisions and commits through this.

use super::Delivery;
use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::rollout::{self, source};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::target_report::{Chart, Observation};

/// The entries that a Target has given its cluster, beside the last report of that cluster.
#[derive(Clone, Copy)]
pub struct Origins<'a> {
    /// Has the tasks of the Target, and the revisions.
    pub cache: &'a Cache,
    /// The Target.
    pub target: &'a ObjectName,
    /// Its last report.
    pub report: &'a Observation,
}

/// The revision of a chart, and the commit of that revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The id of the revision.
    pub revision: Option<String>,
    /// The whole commit.
    pub commit: Option<String>,
}

impl Origins<'_> {
    /// Returns the ReleaseRevision of the chart that the state of `chart` describes. Revisions can share a release chart, so the
    /// first one counts that the reported bootstrap chart can have.
    pub fn revision(self, chart: &Chart) -> Option<ObjectName> {
        let digest = chart.subject()?.to_hex();
        let tasks = self.cache.render_tasks.by(&IndexKey::Owner(self.target.clone()));
        let given = tasks.filter_map(|task| {
            let entry =
                task.installs.iter().find(|it| it.name == chart.name && it.digest.ends_with(&digest))?;
            Some((layout::parse_bootstrap_tag(&task.coordinates.tag)?, entry.revision.as_deref()?.clone()))
        });
        let replaced = &self.cache.targets.get(self.target)?.replaced;
        let replaced = replaced.iter().filter(|it| it.digest.ends_with(&digest));
        let all = given.chain(replaced.map(|it| (it.version, rollout::target_name(&it.revision, ""))));
        let reported = self.report.version;
        Some(all.min_by_key(|(version, _)| (*version < reported, version.abs_diff(reported)))?.1)
    }

    /// Returns the origin of the chart that the state of `chart` describes. `delivery` is that of its Release.
    pub fn of_subject(self, chart: &Chart, delivery: Option<&Delivery>) -> Origin {
        self.current(delivery).unwrap_or_else(|| self.stored(chart))
    }

    /// Returns the origin of the current content, if the cluster has that. Without stages, no other content is known.
    fn current(self, delivery: Option<&Delivery>) -> Option<Origin> {
        let delivery = delivery.filter(|it| it.is_pushed && it.seen.is_tried)?;
        let release = self.cache.releases.get(&delivery.release)?;
        let wanted = release.wanted_id(self.cache.component_versions.get(release.version()?)?);
        let commit = source::wanted_commit(self.cache, release).map(str::to_owned);
        (delivery.content.as_deref() == Some(&wanted)).then_some(Origin { revision: Some(wanted), commit })
    }

    fn stored(self, chart: &Chart) -> Origin {
        let revision = self.revision(chart);
        let revision = revision.as_ref();
        Origin {
            revision: revision.map(|it| rollout::id_in(&it.name).to_owned()),
            commit: revision
                .and_then(|it| Some(rollout::find(self.cache, it)?.commit.as_deref()?.to_owned())),
        }
    }

    /// Returns the abbreviated commit of the installed chart, unless Flux is replacing that. Earlier content without a commit has
    /// its revision instead, because its version may be the wanted one.
    pub fn name(self, chart: &Chart, delivery: Option<&Delivery>) -> Option<String> {
        if chart.state != solar_api::ChartState::Installed || chart.attempted.is_some() {
            return None;
        }
        let Origin { revision, commit } = match self.current(delivery) {
            Some(current) => Origin { revision: None, ..current },
            None => self.stored(chart),
        };
        commit.as_deref().and_then(source::short_commit).or(revision)
    }
}

/// Returns a version as it is shown. The commit of a folder replaces the hash of its content.
pub fn label(version: &str, commit: Option<&str>) -> String {
    let base = version.split("+content.").next().unwrap_or(version);
    commit.map_or_else(|| version.to_owned(), |commit| format!("{base} ({commit})"))
}
