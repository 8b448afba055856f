//! The workloads and Pods of a cluster, and what has recently happened to them.

mod examination;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use solar_api::Restarts;

pub(crate) use self::examination::Examination;
use self::examination::Excuse;
use crate::cron::Runs;
use crate::node::Node;
use crate::objects::HelmRelease;
use crate::pod::{Eviction, Pod};
use crate::pods::{News, PodIndex};
use crate::resources::{Checked, Checks, ResourceReading};
use crate::skipped_hooks::FirstInstallations;
use crate::trouble::{Trouble, after};
use crate::verdict::HealthFinding;
use crate::workload::{Id, Workload, WorkloadKind};

/// Two watches keep no order. So a change this soon after a Helm action is taken as part of it.
const WATCH_LAG: SignedDuration = SignedDuration::from_secs(10);
/// How long the loss of a Pod waits for the status of its workload to show it.
const LOST_POD: SignedDuration = SignedDuration::from_mins(1);

/// The Deployments, StatefulSets and DaemonSets with Flux's labels, their Pods, and what has recently happened to them.
#[derive(Debug, Default)]
pub struct Workloads {
    objects: BTreeMap<Id, Workload>,
    /// The numbers of objects of each HelmRelease.
    counts: BTreeMap<Box<str>, Counts>,
    /// `None` if Pods cannot be read.
    pods: Option<PodIndex>,
    runs: Runs,
    /// The image that each Pod cannot pull, by `NAMESPACE/NAME`.
    unpulled: BTreeMap<String, Box<str>>,
    lost_nodes: BTreeSet<String>,
    /// Whether the reporter may not read nodes.
    lacks_nodes: bool,
    checked: Checked,
    /// The objects that a report has to look at. All others are healthy.
    suspects: BTreeMap<Id, Suspect>,
    /// The HelmRelease of each deleted object, and the time of the deletion.
    deleted: BTreeMap<Id, (Box<str>, Timestamp)>,
    /// The Helm revision that each HelmRelease was last seen to have installed, and since when.
    installed: BTreeMap<String, (i64, Timestamp)>,
    /// Since when each HelmRelease had had enough Pods at the first report after a gap, of which no report tells.
    found_running: Option<BTreeMap<Box<str>, Timestamp>>,
    /// When each HelmRelease last had a degraded workload.
    degraded: BTreeMap<String, Timestamp>,
    /// What has kept the last attempt of a HelmRelease from succeeding. It stays failed for a while after that is repaired.
    excuses: BTreeMap<String, Excuse>,
    /// The HelmReleases that were installed without their `post-install` hooks.
    skipped_hooks: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct Counts {
    all: i32,
    scaled_to_zero: i32,
}

impl Counts {
    fn add(&mut self, object: &Workload, times: i32) {
        self.all += times;
        if object.pods.wanted == 0 && !object.has_lost_nodes {
            self.scaled_to_zero += times;
        }
    }
}

#[derive(Debug, Default)]
struct Suspect {
    trouble: Trouble,
    /// When it was last seen complete, before it stopped being so.
    last_complete: Option<Timestamp>,
    /// When a Pod was last deleted or evicted.
    last_loss: Option<Timestamp>,
    evictions: Evictions,
    /// The last finding during an outage. It holds until the outage no longer counts.
    last_finding: Option<HealthFinding>,
}

/// The last evictions that the Pods of a workload have caused themselves.
#[derive(Debug, Default)]
pub(crate) struct Evictions {
    /// The oldest first.
    pub times: Vec<Timestamp>,
    pub reason: &'static str,
    /// The node of the last one.
    node: Box<str>,
}

impl Evictions {
    /// Notes the eviction of `pod`. A node that runs short may evict all that it has, which only counts as one.
    fn add(&mut self, eviction: Eviction, pod: Pod, now: Timestamp) {
        let was_there = self.times.last().is_some_and(|last| pod.created < Some(after(*last, -WATCH_LAG)));
        let is_same_round = was_there && self.node == pod.node;
        if eviction != Eviction::OverLimit && is_same_round {
            return;
        }
        (self.reason, self.node) = (eviction.reason(), pod.node);
        self.times.push(now);
        self.times.drain(..self.times.len().saturating_sub(Restarts::TOO_MANY));
    }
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
        if let Some(before) = &before {
            self.counts.entry(before.release.clone()).or_default().add(before, -1);
        }
        let Some(mut object) = object else {
            self.suspects.remove(&id);
            self.deleted.extend(before.filter(|it| !it.has_owner).map(|it| (id, (it.release, now))));
            return true;
        };
        self.deleted.remove(&id);
        if let Some(before) = before.as_ref().filter(|_| object.is_stale) {
            object.pods.wanted = object.pods.wanted.min(before.pods.wanted);
        }
        object.has_lost_nodes = before.as_ref().is_some_and(|before| object.loses_all_nodes_of(before));
        self.counts.entry(object.release.clone()).or_default().add(&object, 1);
        let crosses_zero =
            before.as_ref().is_some_and(|it| (it.pods.wanted == 0) != (object.pods.wanted == 0));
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
        is_suspect || crosses_zero
    }

    /// Replaces all Pods with `listed`, whose keys are `NAMESPACE/NAME`. Until then, health only comes from their numbers.
    pub fn list_pods(&mut self, listed: BTreeMap<String, Pod>, now: Timestamp) {
        if self.pods.is_none() {
            self.pods = Some(PodIndex::default());
            self.count_again(now);
        }
        let known = self.pods.iter().flat_map(PodIndex::keys).chain(self.runs.keys());
        let known = known.chain(self.unpulled.keys().map(String::as_str));
        for key in known.filter(|key| !listed.contains_key(*key)).map(str::to_owned).collect::<Vec<_>>() {
            self.set_pod(&key, None, now);
        }
        for (key, pod) in listed {
            self.set_pod(&key, Some(pod), now);
        }
    }

    /// Notes the new state of the Pod `NAMESPACE/NAME`, or its deletion. Returns whether a report may change.
    pub fn set_pod(&mut self, key: &str, mut pod: Option<Pod>, now: Timestamp) -> bool {
        // All Pods count, because the images that `export` misses often belong to Pods that an operator has created.
        let is_news_of_image = match pod.as_mut().and_then(|it| it.unpulled.take()) {
            Some(image) => self.unpulled.insert(key.to_owned(), image.clone()) != Some(image),
            None => self.unpulled.remove(key).is_some(),
        };
        self.set_pod_of_workload(key, pod, now) || is_news_of_image
    }

    /// Returns the first images that Pods cannot pull.
    pub(crate) fn unpulled_images(&self) -> Vec<String> {
        let images: BTreeSet<_> = self.unpulled.values().filter(|_| self.pods.is_some()).collect();
        // The limit keeps the report small. Further images appear once the first ones have arrived.
        images.into_iter().take(solar_api::TargetReportSpec::MAX_IMAGES).map(ToString::to_string).collect()
    }

    fn set_pod_of_workload(&mut self, key: &str, mut pod: Option<Pod>, now: Timestamp) -> bool {
        let Some(pods) = &mut self.pods else { return false };
        let is_news_of_job = self.runs.set(key, pod.as_mut().and_then(|it| Some(*it.run.take()?)));
        let Some((owner, news)) = pods.set(key, pod, &self.lost_nodes, now) else { return is_news_of_job };
        if news != News::Nothing && self.objects.contains_key(&owner) {
            let suspect = self.suspects.entry(owner.clone()).or_default();
            if matches!(news, News::Gone | News::Evicted(Eviction::OverRequest | Eviction::Unexplained, _)) {
                suspect.last_loss = suspect.last_loss.max(Some(now));
            }
            if let News::Evicted(eviction, pod) = news {
                suspect.evictions.add(eviction, *pod, now);
            }
        }
        self.suspects.contains_key(&owner)
    }

    /// Notes that Pods can no longer be read.
    pub fn forget_pods(&mut self, now: Timestamp) {
        self.runs = Runs::default();
        if self.pods.take().is_some() {
            self.count_again(now);
        }
    }

    /// Replaces all nodes with `listed`, whose keys are their names.
    pub fn list_nodes(&mut self, listed: &BTreeMap<String, Node>, now: Timestamp) {
        self.lacks_nodes = false;
        for name in self.lost_nodes.clone().iter().chain(listed.keys()) {
            self.set_node(name, listed.get(name).copied(), now);
        }
    }

    /// Notes the new state of a node, or its deletion. Returns whether a report may change.
    pub fn set_node(&mut self, name: &str, node: Option<Node>, now: Timestamp) -> bool {
        let is_lost = node.is_some_and(|it| it.is_lost);
        let is_news =
            if is_lost { self.lost_nodes.insert(name.to_owned()) } else { self.lost_nodes.remove(name) };
        // The Pods of a deleted node stay lost until Kubernetes deletes them, too.
        if let Some(pods) = self.pods.as_mut().filter(|_| is_news && node.is_some()) {
            pods.set_node(name, is_lost, now);
        }
        is_news
    }

    /// Notes that nodes may not be read.
    pub fn forget_nodes(&mut self, now: Timestamp) {
        let returned = self.lost_nodes.iter().map(|name| (name.clone(), Node { is_lost: false })).collect();
        self.list_nodes(&returned, now);
        self.lacks_nodes = true;
    }

    /// Notes the `outcomes` of all `checks`, each with the name of its HelmRelease. Returns whether a report may change.
    pub fn set_checked(
        &mut self,
        checks: Checks,
        outcomes: Vec<(String, ResourceReading)>,
        now: Timestamp,
    ) -> bool {
        self.checked.set(checks, outcomes, now)
    }

    /// Notes which HelmReleases were installed without their hooks.
    pub fn set_skipped_hooks(&mut self, installations: &FirstInstallations) {
        self.skipped_hooks = installations.skipped_hooks().map(ToOwned::to_owned).collect();
    }

    /// Returns whether the last outcomes are those of `checks`.
    pub fn has_checked(&self, checks: &Checks) -> bool {
        self.checked.checks == *checks
    }

    /// Notes that an outage may have gone unreported. The next report says since when enough Pods have been running.
    pub fn doubt(&mut self) {
        self.found_running = None;
    }

    /// Applies the other rule for enough Pods.
    fn count_again(&mut self, now: Timestamp) {
        for (id, suspect) in &mut self.suspects {
            let pods = self.objects[id].pods.counted(self.pods.is_some());
            suspect.trouble.note(None, pods, now);
        }
    }

    /// Begins a report, and forgets what no longer matters.
    pub(crate) fn examine<'a>(
        &'a mut self,
        releases: &'a BTreeMap<String, HelmRelease>,
        now: Timestamp,
    ) -> Examination<'a> {
        if self.found_running.is_none() {
            self.found_running = self.first_look(now);
        }
        let Self { objects, counts, pods, suspects, deleted, installed, degraded, excuses, .. } = self;
        suspects.retain(|id, suspect| {
            let has_notable = || pods.iter().flat_map(|it| it.of(id)).any(|(_, pod)| pod.is_notable());
            let has_lost = suspect.last_loss.is_some_and(|at| now < after(at, LOST_POD));
            has_lost
                || !suspect.evictions.times.is_empty()
                || !suspect.trouble.is_over(now)
                || !objects[id].is_complete()
                || has_notable()
        });
        degraded.retain(|name, _| releases.contains_key(name));
        excuses.retain(|name, excuse| releases.get(name).is_some_and(|it| excuse.is_for(it)));
        counts.retain(|_, counts| counts.all > 0);
        installed
            .retain(|name, (revision, _)| releases.get(name).is_some_and(|it| it.revision() == *revision));
        deleted.retain(|_, (release, at)| {
            installed.get(&**release).is_some_and(|(_, since)| *at > after(*since, WATCH_LAG))
        });
        let mut by_release: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for id in suspects.keys() {
            by_release.entry(objects[id].release.clone()).or_default().insert(id.clone());
        }
        Examination { workloads: self, releases, by_release, now, until: None }
    }

    fn first_look(&self, now: Timestamp) -> Option<BTreeMap<Box<str>, Timestamp>> {
        let (pods, mut found) = (self.pods.as_ref()?, BTreeMap::new());
        for (id, object) in self.objects.iter().filter(|(id, _)| pods.of(id).next().is_some()) {
            let since = pods.half_ready_since(id, object.pods.wanted).map_or(now, |since| since.min(now));
            let latest = found.entry(object.release.clone()).or_insert(since);
            *latest = since.max(*latest);
        }
        Some(found)
    }
}
