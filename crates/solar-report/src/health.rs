//! The workloads of a cluster, and from them the health of each release.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{Health, HealthState};

use crate::objects::HelmRelease;
use crate::trouble::{Trouble, after};
use crate::workload::{Id, Pods, Workload, WorkloadKind};

/// A deletion this soon after a Helm action is taken as part of it, because two watches keep no order.
const HELM_DELETES: SignedDuration = SignedDuration::from_secs(10);

/// The Deployments, StatefulSets and DaemonSets with Flux's labels, and what has recently happened to them.
#[derive(Debug, Default)]
pub struct Workloads {
    objects: BTreeMap<Id, Workload>,
    /// Only for the objects that are not healthy, or recently were not.
    troubles: BTreeMap<Id, Trouble>,
    /// The HelmRelease of each deleted object, and the time of the deletion.
    deleted: BTreeMap<Id, (Box<str>, Timestamp)>,
    /// The Helm revision that each HelmRelease was last seen to have installed, and since when.
    installed: BTreeMap<String, (i64, Timestamp)>,
}

impl Workloads {
    /// Replaces the objects of a kind with `listed`, whose keys are `NAMESPACE/NAME`.
    pub fn list(&mut self, kind: WorkloadKind, listed: BTreeMap<String, Workload>, now: Timestamp) {
        let gone = self.objects.keys().filter(|id| id.0 == kind && !listed.contains_key(&*id.1));
        for Id(_, name) in gone.cloned().collect::<Vec<_>>() {
            self.set(kind, &name, None, now);
        }
        for (name, object) in listed {
            self.set(kind, &name, Some(object), now);
        }
    }

    /// Notes the new state of the object `NAMESPACE/NAME`, or its deletion. Returns whether a report may change.
    pub fn set(&mut self, kind: WorkloadKind, name: &str, object: Option<Workload>, now: Timestamp) -> bool {
        let id = Id(kind, name.into());
        let before = self.objects.remove(&id);
        let Some(mut object) = object else {
            self.troubles.remove(&id);
            self.deleted.extend(before.filter(|it| !it.has_owner).map(|it| (id, (it.release, now))));
            return true;
        };
        self.deleted.remove(&id);
        let before = before.map(|it| it.pods);
        if let Some(before) = before.filter(|_| object.is_stale) {
            object.pods.wanted = object.pods.wanted.min(before.wanted);
        }
        let is_troubled = !object.pods.are_healthy() || self.troubles.contains_key(&id);
        if is_troubled {
            // What is found unhealthy, as after a restart, has been so for a while.
            let since = object.since.filter(|_| before.is_none()).map_or(now, |since| since.min(now));
            self.troubles.entry(id.clone()).or_default().note(before, object.pods, since);
        }
        self.objects.insert(id, object);
        is_troubled || before.is_none()
    }

    /// Begins a report, and forgets what no longer matters.
    pub(crate) fn examine<'a>(
        &'a mut self,
        releases: &BTreeMap<String, HelmRelease>,
        now: Timestamp,
    ) -> Examination<'a> {
        let Self { objects, troubles, deleted, installed } = self;
        troubles.retain(|_, trouble| !trouble.is_over(now));
        installed
            .retain(|name, (revision, _)| releases.get(name).is_some_and(|it| it.revision() == *revision));
        deleted.retain(|_, (release, at)| {
            installed.get(&**release).is_some_and(|(_, since)| *at > after(*since, HELM_DELETES))
        });
        let mut suspects: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, trouble) in &*troubles {
            let Some(object) = objects.get(id) else { continue };
            suspects.entry(&*object.release).or_default().push((id, object.pods, trouble));
        }
        Examination { objects, suspects, deleted, installed, now, until: None }
    }
}

/// The health of the releases in one report.
pub(crate) struct Examination<'a> {
    objects: &'a BTreeMap<Id, Workload>,
    /// The objects with a trouble, by HelmRelease.
    suspects: BTreeMap<&'a str, Vec<(&'a Id, Pods, &'a Trouble)>>,
    deleted: &'a BTreeMap<Id, (Box<str>, Timestamp)>,
    installed: &'a mut BTreeMap<String, (i64, Timestamp)>,
    now: Timestamp,
    /// When a health changes without an event.
    pub until: Option<Timestamp>,
}

impl Examination<'_> {
    /// Returns the health of a release whose workloads have the HelmReleases `inners`, and are installed.
    pub fn health(&mut self, inners: &[&HelmRelease]) -> Health {
        let problems: Vec<_> = inners.iter().flat_map(|inner| self.problems(inner)).collect();
        let Some((since, first)) = problems.iter().min() else {
            return Health { state: HealthState::Healthy, ..Health::default() };
        };
        let message = match problems.len() {
            1 => first.clone(),
            count => format!("{first}; {count} objects are unhealthy"),
        };
        // The time before the installation was that of another revision.
        let installed = inners.iter().filter_map(|inner| inner.common.ready.as_ref()?.since).max();
        let since = since.map(|since| Time(since.max(installed.unwrap_or(since))));
        Health { state: HealthState::Unhealthy, since, message: Some(message) }
    }

    /// Returns a sentence for each unhealthy object of a HelmRelease, after the time since when it has been so.
    fn problems(&mut self, inner: &HelmRelease) -> Vec<(Option<Timestamp>, String)> {
        let name = &inner.common.name;
        self.installed.entry(name.clone()).or_insert((inner.revision(), self.now));
        let missing: Vec<_> = match &inner.inventory {
            Some(inventory) => inventory.iter().filter(|id| !self.objects.contains_key(id)).collect(),
            None => self.deleted.iter().filter(|(_, (of, _))| **of == **name).map(|(id, _)| id).collect(),
        };
        let deletion = |id: &Id| (self.deleted.get(id).map(|(_, at)| *at), format!("{id} was deleted"));
        let mut problems: Vec<_> = missing.into_iter().map(deletion).collect();
        // Helm never deletes what a failed upgrade has added, or what it was told to keep.
        let is_leftover = |id: &Id| {
            let is_unlisted = inner.inventory.as_ref().is_some_and(|inventory| !inventory.contains(id));
            is_unlisted && self.objects.get(id).is_some_and(|object| !object.has_owner)
        };
        for (id, pods, trouble) in
            self.suspects.get(&**name).into_iter().flatten().filter(|it| !is_leftover(it.0))
        {
            let verdict = trouble.verdict(*pods, inner.timeout, self.now);
            self.until = self.until.into_iter().chain(verdict.until).min();
            if let Some((since, Pods { available, wanted, .. })) = verdict.unhealthy {
                problems.push((Some(since), format!("{id} has {available} of {wanted} Pods available")));
            }
        }
        problems
    }
}
