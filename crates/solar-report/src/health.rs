//! The workloads and Pods of a cluster, and from them the health of each release.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{Health, HealthState, ReportedChart};

use crate::objects::HelmRelease;
use crate::pod::Pod;
use crate::pods::{News, PodIndex};
use crate::report::fit;
use crate::trouble::{Trouble, after};
use crate::verdict::{Case, Finding, Kind, Verdict, judge, worst};
use crate::workload::{Id, Workload, WorkloadKind};

/// Two watches keep no order. So a change this soon after a Helm action is taken as part of it.
const WATCH_LAG: SignedDuration = SignedDuration::from_secs(10);
/// The same once Helm has waited for the Pods, and so has seen their workload change.
const AFTER_WAIT: SignedDuration = SignedDuration::from_secs(2);
/// How long the loss of a Pod waits for the status of its workload to show it.
const LOST_POD: SignedDuration = SignedDuration::from_mins(1);

/// The Deployments, StatefulSets and DaemonSets with Flux's labels, their Pods, and what has recently happened to them.
#[derive(Debug, Default)]
pub struct Workloads {
    objects: BTreeMap<Id, Workload>,
    /// The number of objects of each HelmRelease.
    counts: BTreeMap<Box<str>, usize>,
    /// `None` if Pods cannot be read.
    pods: Option<PodIndex>,
    /// The objects that a report has to look at. All others are healthy.
    suspects: BTreeMap<Id, Suspect>,
    /// The HelmRelease of each deleted object, and the time of the deletion.
    deleted: BTreeMap<Id, (Box<str>, Timestamp)>,
    /// The Helm revision that each HelmRelease was last seen to have installed, and since when.
    installed: BTreeMap<String, (i64, Timestamp)>,
    /// When each HelmRelease last had a degraded workload.
    degraded: BTreeMap<String, Timestamp>,
    /// What has kept the last attempt of a HelmRelease from succeeding. It stays failed for a while after that is repaired.
    excuses: BTreeMap<String, Excuse>,
}

#[derive(Debug)]
struct Excuse {
    /// The version and the values.
    attempt: [Option<String>; 2],
    finding: Finding,
}

fn attempt(release: &HelmRelease) -> [Option<String>; 2] {
    [release.attempted_version.clone(), release.attempted_values.clone()]
}

#[derive(Debug, Default)]
struct Suspect {
    trouble: Trouble,
    /// When it was last seen complete, before it stopped being so.
    last_complete: Option<Timestamp>,
    /// When a Pod was last deleted or evicted.
    last_loss: Option<Timestamp>,
    /// The last finding during an outage. It holds until the outage no longer counts.
    last_finding: Option<Finding>,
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
        if let Some(count) = before.as_ref().and_then(|it| self.counts.get_mut(&it.release)) {
            *count -= 1;
        }
        let Some(mut object) = object else {
            self.suspects.remove(&id);
            self.deleted.extend(before.filter(|it| !it.has_owner).map(|it| (id, (it.release, now))));
            return true;
        };
        self.deleted.remove(&id);
        *self.counts.entry(object.release.clone()).or_default() += 1;
        if let Some(before) = before.as_ref().filter(|_| object.is_stale) {
            object.pods.wanted = object.pods.wanted.min(before.pods.wanted);
        }
        let is_suspect = before.is_none() || !object.is_complete() || self.suspects.contains_key(&id);
        if is_suspect {
            let counted = |it: &Workload| it.pods.counted(self.pods.is_some());
            // What is found unhealthy, as after a restart, has been so for a while.
            let since = object.since.filter(|_| before.is_none()).map_or(now, |since| since.min(now));
            let suspect = self.suspects.entry(id.clone()).or_default();
            suspect.trouble.note(before.as_ref().map(counted), counted(&object), since);
            if before.is_some_and(|it| it.is_complete()) {
                suspect.last_complete = Some(now);
            }
        }
        self.objects.insert(id, object);
        is_suspect
    }

    /// Replaces all Pods with `listed`, whose keys are `NAMESPACE/NAME`. Until then, health only comes from their numbers.
    pub fn list_pods(&mut self, listed: BTreeMap<String, Pod>, now: Timestamp) {
        if self.pods.is_none() {
            self.pods = Some(PodIndex::default());
            self.count_again(now);
        }
        let known = self.pods.iter().flat_map(PodIndex::keys).filter(|key| !listed.contains_key(*key));
        for key in known.map(str::to_owned).collect::<Vec<_>>() {
            self.set_pod(&key, None, now);
        }
        for (key, pod) in listed {
            self.set_pod(&key, Some(pod), now);
        }
    }

    /// Notes the new state of the Pod `NAMESPACE/NAME`, or its deletion. Returns whether a report may change.
    pub fn set_pod(&mut self, key: &str, pod: Option<Pod>, now: Timestamp) -> bool {
        let Some((owner, news)) = self.pods.as_mut().and_then(|pods| pods.set(key, pod, now)) else {
            return false;
        };
        if news != News::Nothing && self.objects.contains_key(&owner) {
            let suspect = self.suspects.entry(owner.clone()).or_default();
            suspect.last_loss = suspect.last_loss.max((news == News::Gone).then_some(now));
        }
        self.suspects.contains_key(&owner)
    }

    /// Notes that Pods can no longer be read.
    pub fn forget_pods(&mut self, now: Timestamp) {
        if self.pods.take().is_some() {
            self.count_again(now);
        }
    }

    /// Applies the other rule for enough Pods.
    fn count_again(&mut self, now: Timestamp) {
        for (id, suspect) in &mut self.suspects {
            let pods = self.objects[id].pods.counted(self.pods.is_some());
            suspect.trouble.note(None, pods, now);
        }
    }

    /// Begins a report, and forgets what no longer matters.
    pub(crate) fn examine(
        &mut self,
        releases: &BTreeMap<String, HelmRelease>,
        now: Timestamp,
    ) -> Examination<'_> {
        let Self { objects, counts, pods, suspects, deleted, installed, degraded, excuses } = self;
        suspects.retain(|id, suspect| {
            let has_notable = || pods.iter().flat_map(|it| it.of(id)).any(|(_, pod)| pod.is_notable());
            let has_lost = suspect.last_loss.is_some_and(|at| now < after(at, LOST_POD));
            has_lost || !suspect.trouble.is_over(now) || !objects[id].is_complete() || has_notable()
        });
        degraded.retain(|name, _| releases.contains_key(name));
        excuses.retain(|name, excuse| releases.get(name).is_some_and(|it| attempt(it) == excuse.attempt));
        counts.retain(|_, count| *count > 0);
        installed
            .retain(|name, (revision, _)| releases.get(name).is_some_and(|it| it.revision() == *revision));
        deleted.retain(|_, (release, at)| {
            installed.get(&**release).is_some_and(|(_, since)| *at > after(*since, WATCH_LAG))
        });
        let mut by_release: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for id in suspects.keys() {
            by_release.entry(objects[id].release.clone()).or_default().insert(id.clone());
        }
        Examination { workloads: self, by_release, now, until: None }
    }
}

/// The health of the releases in one report.
pub(crate) struct Examination<'a> {
    workloads: &'a mut Workloads,
    /// The suspects of each HelmRelease.
    by_release: BTreeMap<Box<str>, BTreeSet<Id>>,
    now: Timestamp,
    /// When a health changes without an event.
    pub until: Option<Timestamp>,
}

impl Examination<'_> {
    pub fn reads_pods(&self) -> bool {
        self.workloads.pods.is_some()
    }

    /// Returns the health of a release whose workloads have the HelmReleases `inners`, and are installed.
    pub fn health(&mut self, inners: &[&HelmRelease]) -> Health {
        let (mut findings, mut restarts) = (Vec::new(), Vec::new());
        for inner in inners {
            self.workloads.installed.entry(inner.common.name.clone()).or_insert((inner.revision(), self.now));
            self.workloads.excuses.remove(&inner.common.name);
            findings.extend(self.deletions(inner));
            let mut verdicts = self.verdicts(inner, true);
            // The other workloads may need the degraded one, as a server needs its database.
            let kind = |verdict: &Verdict| verdict.finding.as_ref().map(|it| it.kind);
            // For a moment, the two watches can make a crash look like that.
            let is_certain = |verdict: &Verdict| {
                let since = verdict.finding.as_ref().and_then(|it| it.since);
                verdict.lost.is_some() || since.is_some_and(|since| after(since, WATCH_LAG) <= self.now)
            };
            if verdicts.iter().any(|it| kind(it) == Some(Kind::Degraded) && is_certain(it)) {
                self.workloads.degraded.insert(inner.common.name.clone(), self.now);
                verdicts.retain(|it| !matches!(kind(it), Some(Kind::Failing | Kind::Struggling)));
            }
            for verdict in verdicts {
                findings.extend(verdict.finding);
                restarts.extend(verdict.restarts);
            }
        }
        let restarts = restarts.into_iter().max_by_key(|it| it.times.last().copied());
        let count = findings.len();
        let Some(mut first) = worst(findings) else {
            let is_empty = inners.iter().all(|it| !self.workloads.counts.contains_key(&*it.common.name));
            let reason = is_empty.then(|| Health::NOTHING_CHECKED.to_owned());
            return Health { state: HealthState::Healthy, reason, restarts, ..Health::default() };
        };
        if count > 1 {
            first.message = format!("{}; {count} objects are unhealthy", first.message);
        }
        // The time before the installation was that of another revision.
        let installed = inners.iter().filter_map(|inner| inner.common.ready.as_ref()?.since).max();
        first.since = first.since.map(|since| since.max(installed.unwrap_or(since)));
        Health { restarts, ..unhealthy(first) }
    }

    /// Returns what keeps the Pods of `inners` from becoming ready while Helm waits for them, or has waited in vain.
    pub fn obstacle(&mut self, inners: &[&HelmRelease]) -> Option<Health> {
        let found: Vec<_> = inners.iter().filter_map(|inner| self.obstacle_of(inner)).collect();
        worst(found).map(unhealthy)
    }

    fn obstacle_of(&mut self, inner: &HelmRelease) -> Option<Finding> {
        let is_news = |it: &Finding| matches!(it.kind, Kind::Failing | Kind::Struggling | Kind::NotUpdated);
        let verdicts = self.verdicts(inner, false).into_iter();
        let found = worst(verdicts.filter_map(|it| it.finding.filter(is_news).or(it.lost)));
        let (excuses, name) = (&mut self.workloads.excuses, &inner.common.name);
        let Some(found) = found else {
            let Excuse { finding, .. } = excuses.get(name)?;
            let message = format!("Flux tries again after this: {}", finding.message);
            return Some(Finding { message, ..finding.clone() });
        };
        if matches!(found.kind, Kind::Degraded | Kind::NotUpdated) {
            excuses.insert(name.clone(), Excuse { attempt: attempt(inner), finding: found.clone() });
        } else {
            excuses.remove(name);
        }
        Some(found)
    }

    fn deletions(&self, inner: &HelmRelease) -> Vec<Finding> {
        let Workloads { objects, deleted, .. } = &*self.workloads;
        let missing: Vec<_> = match &inner.inventory {
            Some(inventory) => inventory.iter().filter(|id| !objects.contains_key(id)).collect(),
            None => {
                deleted.iter().filter(|(_, (of, _))| **of == inner.common.name).map(|(id, _)| id).collect()
            }
        };
        let finding = |id: &Id| {
            let since = deleted.get(id).map(|(_, at)| *at);
            Finding { kind: Kind::Unavailable, since, message: format!("{id} was deleted") }
        };
        missing.into_iter().map(finding).collect()
    }

    /// Judges the suspects of a HelmRelease.
    fn verdicts(&mut self, inner: &HelmRelease, is_installed: bool) -> Vec<Verdict> {
        let Workloads { objects, pods, suspects, installed, degraded, .. } = &mut *self.workloads;
        let seen = installed.get(&inner.common.name).map(|(_, at)| after(*at, WATCH_LAG));
        let awaited = inner.common.ready.as_ref().and_then(|it| it.since).filter(|_| inner.waits);
        // If a workload is complete after this time, it has completed the installed revision.
        let settles =
            seen.into_iter().chain(awaited.map(|at| after(at, AFTER_WAIT))).min().filter(|_| is_installed);
        let mut verdicts = Vec::new();
        for id in self.by_release.get(&*inner.common.name).into_iter().flatten() {
            let (object, Some(suspect)) = (&objects[id], suspects.get_mut(id)) else { continue };
            // Helm never deletes what a failed upgrade has added, or what it was told to keep.
            let is_unlisted = inner.inventory.as_ref().is_some_and(|inventory| !inventory.contains(id));
            if is_installed && is_unlisted && !object.has_owner {
                continue;
            }
            let counted = object.pods.counted(pods.is_some());
            let shortage = suspect.trouble.verdict(counted, inner.timeout, self.now);
            let last_complete = if object.is_complete() { Some(self.now) } else { suspect.last_complete };
            let mut verdict = judge(&Case {
                id,
                object,
                pods: pods.iter().flat_map(|pods| pods.of(id)).collect(),
                outage: shortage.unhealthy,
                has_lost_pods: suspect
                    .last_loss
                    .zip(shortage.unhealthy)
                    .is_some_and(|(at, it)| after(at, LOST_POD) > it.0),
                is_settled: settles.is_some() && last_complete > settles,
                excused: degraded.get(&inner.common.name).copied(),
                was_awaited: is_installed && inner.waits,
                installed: inner.last_action,
                timeout: inner.timeout,
                now: self.now,
            });
            let is_on_probation = shortage.unhealthy.is_some() && counted.are_healthy();
            if is_on_probation && suspect.last_finding.is_some() {
                verdict.finding.clone_from(&suspect.last_finding);
            }
            suspect.last_finding = verdict.finding.clone().filter(|_| shortage.unhealthy.is_some());
            self.until = self.until.into_iter().chain(shortage.until).chain(verdict.until).min();
            verdicts.push(verdict);
        }
        verdicts
    }
}

fn unhealthy(Finding { kind, since, message }: Finding) -> Health {
    Health {
        state: HealthState::Unhealthy,
        reason: Some(kind.reason().to_owned()),
        since: since.map(Time),
        message: Some(fit(&message, ReportedChart::MAX_MESSAGE)),
        restarts: None,
    }
}
