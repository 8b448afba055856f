//! Answers the questions of the rules from the cache. It decides nothing.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use solar_api::BootstrapRelease;
use solar_api::conditions::accepted;

use crate::naming::object::ObjectName;
use crate::profile::{self, CachedProfile};
use crate::reference_grant::limits;
use crate::registry::CachedRegistry;
use crate::render_task::InstalledRelease;
use crate::reporting::condition::{self, Status};
use crate::store::table::{IndexKey, Lookup};
use crate::target_report::{Observation, last_observation};
use crate::targets::base::confirm::{self, StillBound};
use crate::targets::base::view::View;
use crate::targets::charts::release_charts::{ReleaseChart, ReleaseCharts};
use crate::targets::next::facts::{Fleet, LiveRelease, Losses, OpenCheck, Unwatched};
use crate::targets::next::limit::LEAVING;
use crate::targets::past::found;
use crate::targets::wanted::releases::{BoundRelease, Releases};
use crate::targets::wanted::{baseline, rivals};
use crate::{rollout, rollout_check};

pub(super) struct Lookups<'a> {
    view: View<'a>,
    registry: Option<&'a CachedRegistry>,
    accepted: Lookup<&'a ObjectName, &'a BoundRelease>,
    charts: Lookup<&'a ObjectName, &'a ReleaseChart>,
    /// The Profiles that select the Target, each with its Release, which does not exist.
    dangling: OnceCell<Vec<(ObjectName, ObjectName)>>,
}

impl<'a> Lookups<'a> {
    pub(super) fn new(
        view: &View<'a>,
        registry: Option<&'a CachedRegistry>,
        releases: &'a Releases,
        charts: &'a ReleaseCharts,
    ) -> Self {
        Self {
            view: *view,
            registry,
            accepted: releases.accepted.iter().map(|it| (&it.release.meta.name, it)).collect(),
            charts: charts.charts.iter().map(|it| (&it.bound.release.meta.name, it)).collect(),
            dangling: OnceCell::new(),
        }
    }

    pub(super) fn chart(&self, release: &ObjectName) -> Option<&'a ReleaseChart> {
        self.charts.get(release).copied()
    }

    /// Returns whether the stored status of `target` says that it is about to lose the workload of `release`.
    fn announces(&self, target: &ObjectName, release: &ObjectName) -> bool {
        let mut holds = self.view.cache.targets.get(target).into_iter().flat_map(|it| &it.holds);
        holds.any(|(name, reason)| name == release && LEAVING.contains(reason))
    }

    /// Returns the losing Targets whose status does not say so: this Target, and each Target whose chart has a recent record.
    fn unannounced_losers(&self, release: &ObjectName, entry: &InstalledRelease) -> BTreeSet<&ObjectName> {
        let (recorded, now) = (entry.release(), self.view.now.as_second());
        let tasks =
            self.view.cache.render_tasks.by(&IndexKey::Uninstalled(recorded.clone())).filter(|task| {
                task.removed()
                    .iter()
                    .rev()
                    .any(|it| it.counts_at(now) && it.release().as_ref() == Some(&recorded))
            });
        let targets = tasks.map(|task| &task.owner).chain([self.view.name()]);
        targets.filter(|target| !self.announces(target, release)).collect()
    }
}

impl Fleet for Lookups<'_> {
    fn release(&self, release: &ObjectName) -> Option<LiveRelease<'_>> {
        let release = self.view.cache.releases.get(release)?;
        Some(LiveRelease {
            is_terminating: release.meta.terminating,
            has_anti_affinity: release.anti_affinity.is_some(),
            keeps_workload: release.content.settings().keeps_workload(),
            kept_kinds: release.kept_kinds(),
            max_uninstalls: release.max_uninstalls.as_deref(),
            has_selector: release.selector.is_some(),
            rollout: release.rollout_state(),
        })
    }

    fn new_mark(&self, release: &ObjectName) -> String {
        found::new_mark(self.view.cache, Some(release))
    }

    fn is_accepted(&self, release: &ObjectName, mark: &str) -> bool {
        self.view.cache.releases.get(release).is_some_and(|it| found::is_accepted(it, mark))
    }

    fn is_held_elsewhere_after_restore(&self, release: &ObjectName) -> bool {
        found::is_held_elsewhere(self.view.cache, self.view.name(), release)
    }

    fn exclude_each_other(&self, one: &ObjectName, other: &ObjectName) -> bool {
        let both = self.view.cache.releases.get(one).zip(self.view.cache.releases.get(other));
        both.is_some_and(|(one, other)| rivals::exclude_each_other(&self.view, one, other))
    }

    fn displaces(&self, one: &ObjectName, other: &ObjectName) -> bool {
        rivals::displaces(&self.view, one, other)
    }

    fn may_keep(&self, dependent: &ObjectName, dependency: &ObjectName) -> bool {
        limits::may_keep(self.view.cache, dependent, dependency, &self.view.name().namespace)
    }

    fn is_on_its_way(&self, release: &ObjectName, revision: Option<&str>) -> bool {
        self.view
            .cache
            .releases
            .get(release)
            .is_some_and(|it| rollout::is_on_its_way(self.view.cache, it, self.view.target, revision))
    }

    fn open_check(&self, release: &ObjectName) -> Option<OpenCheck> {
        let bound = self.accepted.get(release)?;
        let content = (&bound.release.content, &*bound.version);
        let (revision, grant) = (bound.revision.as_deref(), bound.grant.as_ref()?);
        let needed = rollout_check::of_target(&bound.release, content, revision, grant, self.view.target);
        let open = rollout_check::first_open(self.view.cache, release, needed)?;
        let message = format!("Revision {} of Release {release} {open}", open.check.revision);
        Some(OpenCheck { has_failed: open.has_failed(), message })
    }

    fn accepted_since(&self, release: &ObjectName) -> Option<i64> {
        let conditions = self.accepted.get(release)?.binding.shared_conditions.get();
        let accepted =
            condition::find(&conditions, accepted::TYPE).filter(|it| it.status == Status::True.as_str())?;
        Some(accepted.last_transition_time.0.as_second())
    }

    fn new_entry(
        &self,
        release: &ObjectName,
        last: Option<&InstalledRelease>,
        is_affected: &dyn Fn(&InstalledRelease) -> bool,
    ) -> Option<BootstrapRelease> {
        let (chart @ ReleaseChart { bound, assigned, state, .. }, registry) =
            (self.chart(release)?, self.registry?);
        let (coordinates, settings, pull) =
            (&state.chart.coordinates, bound.release.content.settings(), registry.pull.as_ref());
        // The settings are already those of the next chart.
        let kept_kinds = if chart.is_superseded {
            last.map(|it| it.entry().kept_kinds)
        } else {
            settings.helm.keep.clone()
        };
        let input = &bound.input;
        Some(BootstrapRelease {
            kept_kinds: kept_kinds.unwrap_or_default(),
            chart: baseline::chart(bound),
            settings_hash: Some(chart.settings_hash()),
            version_hash: Some(bound.version.version_hash.to_string()),
            withdrawn_versions: baseline::next_records(&bound.release, last, is_affected),
            repository: format!("{}/{}", coordinates.base_url, coordinates.repository),
            insecure: registry.plain_http,
            tag: coordinates.tag.to_string(),
            pull_secret_name: pull.and_then(|pull| pull.secret.clone()),
            pull_options: pull.and_then(|pull| pull.options.clone()),
            identity: Some(assigned.identity.clone()),
            revision: bound.revision.as_ref().map(|revision| revision.meta.name.to_string()),
            held_values: input.held.clone(),
            overrides: bound
                .revision
                .as_ref()
                .filter(|it| it.content.override_count() > 0)
                .map(|_| input.reading.positions()),
            readings: input.earlier.clone(),
            has_selector: bound.has_selector(),
            depends_on: settings.depends_on.iter().map(|it| it.name.clone()).collect(),
            namespace_labels: settings.helm.namespace_labels.clone(),
            keep: settings.keeps_workload(),
            max_uninstalls: bound.release.max_uninstalls.as_deref().map(str::to_owned),
            ..BootstrapRelease::default()
        })
    }

    fn successor(&self) -> Option<StillBound> {
        confirm::replaced(self.view.cache, self.view.name())
    }

    fn moved_binding(&self, entry: &InstalledRelease) -> Option<StillBound> {
        let (view, path) = (&self.view, std::iter::once(&*entry.repository));
        confirm::to_missing_target(view.cache, view.name(), path, |it| view.watches(&it.namespace))
    }

    fn dangling_profile(&self, namespace: &str) -> Option<(&ObjectName, &ObjectName)> {
        let View { cache, target, .. } = self.view;
        let is_dangling = |it: &CachedProfile| {
            cache.releases.get(&it.release).is_none()
                && !it.meta.terminating
                && profile::selects(it, Some(target))
        };
        let dangling = self.dangling.get_or_init(|| {
            let profiles = profile::over(cache, &target.meta.name.namespace).filter(|it| is_dangling(it));
            profiles.map(|it| (it.meta.name.clone(), it.release.clone())).collect()
        });
        let (profile, release) = dangling.iter().rfind(|(_, release)| *release.namespace == *namespace)?;
        Some((profile, release))
    }

    fn unwatched(&self, release: &ObjectName) -> Unwatched {
        if self.view.watches(&release.namespace) {
            return Unwatched::No;
        }
        match &self.view.memory.unwatched {
            None => Unwatched::Unread,
            Some(Ok(bindings)) => match bindings.iter().find(|it| it.namespace == release.namespace) {
                Some(binding) => Unwatched::Maybe(StillBound::NotWatched(binding.clone()).to_string()),
                None => Unwatched::No,
            },
            Some(Err(why)) => Unwatched::Maybe(format!(
                "Release {release} may be bound from a namespace that is not watched: {why}"
            )),
        }
    }

    fn losses(&self, release: &ObjectName, entry: &InstalledRelease) -> Losses {
        let cache = self.view.cache;
        let announced: usize =
            LEAVING.iter().map(|reason| cache.targets.count(&IndexKey::holds(*reason, release))).sum();
        Losses {
            losing: announced + self.unannounced_losers(release, entry).len(),
            bound: cache.release_bindings.count(&IndexKey::Release(release.clone())),
            is_announced: self.announces(self.view.name(), release),
        }
    }

    fn unbound_losers(&self, release: &ObjectName, entry: &InstalledRelease) -> usize {
        let (cache, keys) = (self.view.cache, LEAVING.map(|reason| IndexKey::holds(reason, release)));
        let announced = keys.iter().flat_map(|key| cache.targets.by(key)).map(|target| &target.meta.name);
        let is_bound = |target: &ObjectName| {
            cache
                .release_bindings
                .by(&IndexKey::Target(target.clone()))
                .any(|binding| binding.release == *release)
        };
        announced.chain(self.unannounced_losers(release, entry)).filter(|target| !is_bound(target)).count()
    }

    fn has_report(&self) -> bool {
        self.view.has_report()
    }

    fn evidence(&self) -> Option<&Observation> {
        last_observation(self.view.cache.reports.get(self.view.name())?, self.view.target).ok()
    }

    fn reports(&self, name: &str) -> bool {
        let report = self.view.cache.reports.get(self.view.name()).and_then(|it| it.observation.as_ref());
        report.is_some_and(|report| report.releases.iter().any(|chart| chart.may_be(name)))
    }
}
