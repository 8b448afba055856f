//! Finds the first installations that Flux has finished as an upgrade, which skips `post-install` hooks.
//!
//! The agent usually prevents that. It cannot if it may not patch HelmReleases, or if only a later version of the chart has the
//! hook. Afterwards, Flux's status looks like that of any upgrade, so only a reporter that has seen the installation can tell.
//! It keeps that knowledge in its report.

use std::collections::BTreeMap;

use crate::hooks::InstallHooks;
use crate::objects::{HelmRelease, NO_HOOKS_ANNOTATION, OciRepository};
use crate::verdict::{HealthFinding, Kind};

/// Returns the finding for a workload whose hooks were skipped. Its revision is not at fault, and has not been tested.
pub(crate) fn finding(release: &HelmRelease) -> HealthFinding {
    let name = &release.common.name;
    let in_helm = release.release_name.as_ref().unwrap_or(name);
    let message = format!(
        "Flux finished the first installation as an upgrade, which skips post-install hooks. To run all install hooks, which replaces \
         the objects of pre-install hooks, run `kubectl delete secrets --selector owner=helm,name={in_helm}` and `flux reconcile \
         helmrelease {name}`. If the workload needs none, run `kubectl annotate helmrelease {name} {NO_HOOKS_ANNOTATION}=true`. Use \
         the namespace of Flux, but helm.storageNamespace for the Secrets if that is set"
    );
    HealthFinding { kind: Kind::NotUpdated, since: None, message }
}

/// The progress of a first installation. An installation that has succeeded with its hooks is forgotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Unfinished,
    /// It was unfinished before a gap in the watch, during which it may have succeeded and been upgraded.
    OutOfSight,
    /// An upgrade has finished it. Its chart is not read yet.
    Upgraded,
    /// The same, but the chart could not be read. Until it can, it is taken to have hooks.
    Unreadable,
    SkippedHooks,
}

fn next(known: Option<Stage>, release: &HelmRelease) -> Option<Stage> {
    match (known, release.revision()) {
        _ if release.needs_no_hooks => None,
        _ if release.is_first_installation => Some(Stage::Unfinished),
        (Some(Stage::OutOfSight), 0) => Some(Stage::Unfinished),
        (_, 0) => known,
        (_, 1) | (Some(Stage::OutOfSight), _) => None,
        (Some(Stage::Unfinished), _) => Some(Stage::Upgraded),
        _ => known,
    }
}

/// The first installations that a reporter has seen, by the name of their HelmRelease.
#[derive(Debug, Default)]
pub struct FirstInstallations(BTreeMap<String, Stage>);

impl FirstInstallations {
    /// Notes the current state of all HelmReleases.
    pub fn observe(&mut self, releases: &BTreeMap<String, HelmRelease>) {
        let workloads = releases.iter().filter(|(_, it)| it.is_workload);
        self.0 = workloads
            .filter_map(|(name, it)| next(self.0.get(name).copied(), it).map(|stage| (name.clone(), stage)))
            .collect();
    }

    /// Notes the HelmReleases whose hooks were skipped according to the last report of an earlier process.
    pub fn recall(&mut self, names: Vec<String>) {
        for name in names {
            self.0.entry(name).or_insert(Stage::SkippedHooks);
        }
    }

    /// Notes a gap in the watch.
    pub fn lose_sight(&mut self) {
        self.0.values_mut().filter(|it| **it == Stage::Unfinished).for_each(|it| *it = Stage::OutOfSight);
    }

    /// Returns a HelmRelease whose chart must be read, and the address of that chart. `sources` finds an OCIRepository by its name.
    pub fn unread<'a>(
        &self,
        releases: &BTreeMap<String, HelmRelease>,
        sources: impl Fn(&str) -> Option<&'a OciRepository>,
    ) -> Option<(String, String)> {
        self.charts_at(Stage::Upgraded, releases, sources).into_iter().next()
    }

    /// Like [`Self::unread`], for all charts that could not be read so far.
    pub fn unreadable<'a>(
        &self,
        releases: &BTreeMap<String, HelmRelease>,
        sources: impl Fn(&str) -> Option<&'a OciRepository>,
    ) -> Vec<(String, String)> {
        self.charts_at(Stage::Unreadable, releases, sources)
    }

    /// Notes the hooks in the chart of the HelmRelease `name`, or `None` if it cannot be read.
    pub fn has_read(&mut self, name: &str, hooks: Option<InstallHooks>) {
        // It may have been installed again meanwhile.
        let Some(stage @ (Stage::Upgraded | Stage::Unreadable)) = self.0.get_mut(name) else { return };
        match hooks {
            None => *stage = Stage::Unreadable,
            Some(hooks) if hooks.annotation().is_some() => *stage = Stage::SkippedHooks,
            Some(_) => drop(self.0.remove(name)),
        }
    }

    /// Returns the HelmReleases whose hooks were skipped, or may have been.
    pub fn skipped_hooks(&self) -> impl Iterator<Item = &str> {
        self.at(Stage::SkippedHooks).chain(self.at(Stage::Unreadable))
    }

    fn charts_at<'a>(
        &self,
        stage: Stage,
        releases: &BTreeMap<String, HelmRelease>,
        sources: impl Fn(&str) -> Option<&'a OciRepository>,
    ) -> Vec<(String, String)> {
        let url = |name: &str| sources(releases.get(name)?.source.as_ref()?)?.artifact_url.clone();
        self.at(stage).filter_map(|name| Some((name.to_owned(), url(name)?))).collect()
    }

    fn at(&self, stage: Stage) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(_, it)| **it == stage).map(|(name, _)| &**name)
    }
}
