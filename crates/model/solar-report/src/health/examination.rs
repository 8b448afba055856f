//! From the verdicts on workloads to the health of each release.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{Health, HealthState, ReportedChart};

use super::{LOST_POD, WATCH_LAG, Workloads};
use crate::objects::HelmRelease;
use crate::report::fit;
use crate::skipped_hooks;
use crate::trouble::after;
use crate::verdict::{Case, CaseResult, HealthFinding, Kind, judge, worst};
use crate::workload::Id;

/// The lag between the watches once Helm has waited for the Pods, and so has seen their workload change.
const AFTER_WAIT: SignedDuration = SignedDuration::from_secs(2);

/// Why an attempt of Helm could not succeed, whatever the revision is like.
#[derive(Debug)]
pub(super) struct Excuse {
    /// The version and the values.
    attempt: [Option<String>; 2],
    finding: HealthFinding,
}

impl Excuse {
    pub fn is_for(&self, release: &HelmRelease) -> bool {
        self.attempt == attempt(release)
    }
}

fn attempt(release: &HelmRelease) -> [Option<String>; 2] {
    [release.attempted_version.clone(), release.attempted_values.clone()]
}

/// The health of the releases in one report.
pub(crate) struct Examination<'a> {
    pub(super) workloads: &'a mut Workloads,
    pub(super) releases: &'a BTreeMap<String, HelmRelease>,
    /// The suspects of each HelmRelease.
    pub(super) by_release: BTreeMap<Box<str>, BTreeSet<Id>>,
    pub(super) now: Timestamp,
    /// When a health changes without an event.
    pub until: Option<Timestamp>,
}

impl Examination<'_> {
    pub fn reads_pods(&self) -> bool {
        self.workloads.pods.is_some()
    }

    /// Returns how many workloads of the HelmReleases `inners` want no Pod.
    pub fn scaled_to_zero(&self, inners: &[&HelmRelease]) -> i32 {
        let counts = inners.iter().filter_map(|it| self.workloads.counts.get(&*it.common.name));
        counts.map(|it| it.scaled_to_zero).sum()
    }

    /// Returns the health of a release whose workloads have the HelmReleases `inners`, and are installed.
    pub fn health(&mut self, inners: &[&HelmRelease]) -> Health {
        let (mut findings, mut restarts) = (Vec::new(), Vec::new());
        for inner in inners {
            self.workloads.installed.entry(inner.common.name.clone()).or_insert((inner.revision(), self.now));
            self.workloads.excuses.remove(&inner.common.name);
            findings.extend(self.deletions(inner));
            if self.workloads.skipped_hooks.contains(&inner.common.name) {
                findings.push(skipped_hooks::finding(inner));
            }
            let mut verdicts = self.verdicts(inner, true);
            verdicts.extend(
                self.of_other_kinds(inner)
                    .into_iter()
                    .map(|it| CaseResult { finding: Some(it), ..CaseResult::default() }),
            );
            // A workload may need the degraded one, as a server needs its database.
            let is_needy = |it: &CaseResult| {
                it.finding.as_ref().is_some_and(|it| matches!(it.kind, Kind::Failing | Kind::Struggling))
            };
            let own = self.degradation(&verdicts);
            let of_dependency =
                verdicts.iter().any(is_needy).then(|| self.degraded_dependency(inner)).flatten();
            if own.is_some() || of_dependency.is_some() {
                self.workloads.degraded.insert(inner.common.name.clone(), self.now);
                verdicts.retain(|it| !is_needy(it));
                findings.extend(of_dependency);
            }
            for verdict in verdicts {
                findings.extend(verdict.finding);
                restarts.extend(verdict.restarts);
            }
        }
        let restarts = restarts.into_iter().max_by_key(|it| it.times.last().copied());
        let contents = self.contents(inners).map(str::to_owned);
        let count = findings.len();
        let unjudged = inners.iter().find_map(|it| {
            self.workloads.checked.unchecked(&it.common.name).or_else(|| it.lacking_rule.clone())
        });
        let unchecked = unjudged.as_deref().map(|it| fit(it, Health::MAX_UNCHECKED));
        // The time before the installation was that of another revision.
        let installed = inners.iter().filter_map(|inner| inner.common.ready.as_ref()?.since).max();
        let Some(mut first) = worst(findings) else {
            let Workloads { counts, checked, .. } = &*self.workloads;
            let has_judged =
                |name: &str| counts.contains_key(name) || checked.has_rules(name) && unjudged.is_none();
            let is_empty = !inners.iter().any(|it| has_judged(&it.common.name));
            let reason = is_empty.then(|| Health::NOTHING_CHECKED.to_owned());
            // The length of an unreported outage is unknown, so `since` makes a running soak begin again.
            let running =
                inners.iter().filter_map(|it| self.workloads.found_running.as_ref()?.get(&*it.common.name));
            let since =
                running.max().filter(|since| installed.is_some_and(|at| **since > after(at, WATCH_LAG)));
            return Health {
                state: HealthState::Healthy,
                reason,
                since: since.copied().map(Time),
                restarts,
                message: None,
                unchecked,
                contents,
            };
        };
        if count > 1 {
            first.message = format!("{}; {count} objects are unhealthy", first.message);
        }
        first.since = first.since.map(|since| since.max(installed.unwrap_or(since)));
        Health { restarts, unchecked, contents, ..unhealthy(first) }
    }

    /// Returns what the HelmReleases `inners` consist of. Flux's own list comes first, because a watch may lag behind it.
    fn contents(&self, inners: &[&HelmRelease]) -> Option<&'static str> {
        let of_inner = |inner: &&HelmRelease| match (inner.inventory.as_deref(), inner.has_objects) {
            (Some([_, ..]), _) => Health::WORKLOADS,
            (_, Some(true)) => Health::OTHER_OBJECTS,
            (_, Some(false)) => Health::NOTHING,
            _ if self.workloads.counts.contains_key(&*inner.common.name) => Health::WORKLOADS,
            _ => Health::NO_WORKLOADS,
        };
        let most_first = [Health::WORKLOADS, Health::OTHER_OBJECTS, Health::NO_WORKLOADS, Health::NOTHING];
        most_first.into_iter().find(|word| inners.iter().map(of_inner).any(|it| it == *word))
    }

    /// Returns the trouble of CronJobs, and of the objects that `healthCheckExprs` judges.
    fn of_other_kinds(&mut self, inner: &HelmRelease) -> Vec<HealthFinding> {
        let Workloads { runs, checked, installed, lost_nodes, .. } = &*self.workloads;
        let seen = installed.get(&inner.common.name).map(|(_, at)| *at);
        let ended = inner.common.ready.iter().filter_map(|it| it.since).chain(seen).min();
        let mut findings: Vec<_> = checked.findings(&inner.common.name).collect();
        for name in &inner.cron_jobs {
            let (due, later): (Vec<_>, Vec<_>) = runs
                .troubles(name, inner, ended, lost_nodes)
                .into_iter()
                .partition(|(at, _)| *at <= self.now);
            self.until = self.until.into_iter().chain(later.into_iter().map(|(at, _)| at)).min();
            findings.extend(worst(due.into_iter().map(|(_, finding)| finding)));
        }
        findings
    }

    /// Returns the finding of a degraded workload. For a moment, the two watches can make a crash look like one.
    fn degradation(&self, verdicts: &[CaseResult]) -> Option<HealthFinding> {
        verdicts.iter().find_map(|verdict| {
            let finding = verdict.finding.as_ref().filter(|it| it.kind == Kind::Degraded)?;
            let has_lasted = finding.since.is_some_and(|since| after(since, WATCH_LAG) <= self.now);
            (has_lasted || verdict.lost.is_some()).then(|| finding.clone())
        })
    }

    fn degraded_dependency(&mut self, inner: &HelmRelease) -> Option<HealthFinding> {
        let releases = self.releases;
        let found =
            inner.dependencies.iter().filter_map(|name| releases.get(name)).find_map(|dependency| {
                let verdicts = self.verdicts(dependency, true);
                self.degradation(&verdicts)
            })?;
        Some(HealthFinding { message: format!("Its dependency is degraded: {}", found.message), ..found })
    }

    /// Returns what keeps the Pods of `inners` from becoming ready while Helm waits for them, or has waited in vain.
    pub fn obstacle(&mut self, inners: &[&HelmRelease]) -> Option<Health> {
        let found: Vec<_> = inners.iter().filter_map(|inner| self.obstacle_of(inner)).collect();
        worst(found).map(unhealthy)
    }

    /// Returns what the rules of `inners` have found in one of their objects.
    pub fn broken_rule(&self, inners: &[&HelmRelease]) -> Option<String> {
        worst(inners.iter().flat_map(|it| self.workloads.checked.findings(&it.common.name)))
            .map(|it| it.message)
    }

    /// Returns a workload for whose Pods Helm has waited in vain, because they do not exist. Only its events say why.
    pub fn lack_of_pods(&mut self, inners: &[&HelmRelease]) -> Option<Health> {
        let verdicts: Vec<_> = inners.iter().flat_map(|inner| self.verdicts(inner, false)).collect();
        let found =
            verdicts.into_iter().filter_map(|it| it.finding).find(|it| it.kind == Kind::Unavailable)?;
        let message = format!("{}: Kubernetes has not created them, and its events say why", found.message);
        self.reads_pods().then(|| unhealthy(HealthFinding { message, ..found }))
    }

    fn obstacle_of(&mut self, inner: &HelmRelease) -> Option<HealthFinding> {
        let is_news =
            |it: &HealthFinding| matches!(it.kind, Kind::Failing | Kind::Struggling | Kind::NotUpdated);
        let verdicts = self.verdicts(inner, false).into_iter();
        let found = worst(verdicts.filter_map(|it| it.finding.filter(is_news).or(it.lost)));
        let (excuses, name) = (&mut self.workloads.excuses, &inner.common.name);
        let Some(found) = found else {
            let Excuse { finding, .. } = excuses.get(name)?;
            let message = format!("Flux tries again after this: {}", finding.message);
            return Some(HealthFinding { message, ..finding.clone() });
        };
        if matches!(found.kind, Kind::Degraded | Kind::NotUpdated) {
            excuses.insert(name.clone(), Excuse { attempt: attempt(inner), finding: found.clone() });
        } else {
            excuses.remove(name);
        }
        Some(found)
    }

    fn deletions(&self, inner: &HelmRelease) -> Vec<HealthFinding> {
        let Workloads { objects, deleted, .. } = &*self.workloads;
        let missing: Vec<_> = match &inner.inventory {
            Some(inventory) => inventory.iter().filter(|id| !objects.contains_key(id)).collect(),
            None => {
                // Nothing says which objects should exist, so only a deletion that the reporter has seen counts.
                deleted.iter().filter(|(_, (of, _))| **of == inner.common.name).map(|(id, _)| id).collect()
            }
        };
        let finding = |id: &Id| {
            let since = deleted.get(id).map(|(_, at)| *at);
            HealthFinding { kind: Kind::Unavailable, since, message: format!("{id} was deleted") }
        };
        missing.into_iter().map(finding).collect()
    }

    /// Judges the suspects of a HelmRelease.
    fn verdicts(&mut self, inner: &HelmRelease, is_installed: bool) -> Vec<CaseResult> {
        let Workloads { objects, pods, suspects, installed, degraded, lacks_nodes, .. } =
            &mut *self.workloads;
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
                finished: awaited.filter(|_| is_installed).map(|at| after(at, WATCH_LAG)),
                evictions: &suspect.evictions,
                lacks_nodes: *lacks_nodes,
                has_secret_values: inner.has_secret_values,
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

fn unhealthy(HealthFinding { kind, since, message }: HealthFinding) -> Health {
    Health {
        state: HealthState::Unhealthy,
        reason: Some(kind.reason().to_owned()),
        since: since.map(Time),
        message: Some(fit(&message, ReportedChart::MAX_MESSAGE)),
        restarts: None,
        unchecked: None,
        contents: None,
    }
}
