//! Judges one workload by its status and its Pods. Only a fault of the current Pods is a failure.

mod containers;

use jiff::{SignedDuration, Timestamp};
use solar_api::{Health, Restarts};
use solar_core::reporting::wording::listed;

use crate::health::Evictions;
use crate::pod::{Place, Pod};
use crate::trouble::after;
use crate::workload::{Brake, Id, Pods, Progress, Workload, WorkloadKind};

/// How long one Pod of several may fail its probe before that is worth a report.
pub(crate) const SHORT_LAPSE: SignedDuration = SignedDuration::from_secs(Health::PATIENCE);
/// The most Pods that a message names.
const MAX_NAMED: usize = 5;

/// The kinds of trouble of a workload, the worst last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Pods come and go as they do in any update.
    Replacing,
    /// Too many Pods are missing, through no fault of theirs.
    Degraded,
    /// A Pod has trouble that it may get over.
    Struggling,
    /// Nothing has tested the revision, so its rollout waits for a person.
    NotUpdated,
    /// The workload or too many of its Pods are gone. No outside cause explains that, so it counts as a failure.
    Unavailable,
    /// The revision is at fault, and would fail on other clusters in the same way. Old Pods that still serve are no excuse.
    Failing,
}

impl Kind {
    pub fn reason(self) -> &'static str {
        match self {
            Self::Replacing | Self::Struggling => Health::STARTING,
            Self::Degraded => Health::DEGRADED,
            Self::NotUpdated => Health::NOT_UPDATED,
            Self::Unavailable => Health::UNAVAILABLE,
            Self::Failing => Health::FAILING,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HealthFinding {
    pub kind: Kind,
    pub since: Option<Timestamp>,
    pub message: String,
}

/// Returns the worst finding, and of those the oldest.
pub(crate) fn worst(findings: impl IntoIterator<Item = HealthFinding>) -> Option<HealthFinding> {
    findings.into_iter().min_by_key(|it| (std::cmp::Reverse(it.kind), it.since))
}

/// All that is known about a workload.
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Case<'a> {
    pub id: &'a Id,
    pub object: &'a Workload,
    /// Its Pods by name, as far as they can be read.
    pub pods: Vec<(&'a str, &'a Pod)>,
    /// Since when it has had too few Pods, and their numbers.
    pub outage: Option<(Timestamp, Pods)>,
    /// Whether one of its Pods was deleted or evicted, in this outage or just before.
    pub has_lost_pods: bool,
    /// Whether it was seen complete after Helm's last action. Later changes are not the revision's.
    pub is_settled: bool,
    /// Whether Helm has waited for its Pods, with success.
    pub was_awaited: bool,
    /// When it had finished that wait, for certain.
    pub finished: Option<Timestamp>,
    pub evictions: &'a Evictions,
    /// Whether the reporter may not read nodes.
    pub lacks_nodes: bool,
    /// Whether the words of the API server may quote a value from a Secret.
    pub has_secret_values: bool,
    /// When Helm's last action began. What happened before belongs to another revision.
    pub installed: Option<Timestamp>,
    /// When the release was last degraded. Pods that depend on the missing ones had an excuse until then.
    pub excused: Option<Timestamp>,
    /// How long a Pod may take to become ready.
    pub timeout: SignedDuration,
    pub now: Timestamp,
}

/// The result of a [`Case`].
#[derive(Debug, Default)]
pub(crate) struct CaseResult {
    pub finding: Option<HealthFinding>,
    /// Why Helm could wait for it in vain, if the cause is a node.
    pub lost: Option<HealthFinding>,
    pub restarts: Option<Restarts>,
    /// When it changes without an event.
    pub until: Option<Timestamp>,
}

pub(crate) fn judge(case: &Case<'_>) -> CaseResult {
    if case.object.has_lost_nodes {
        let message = format!(
            "{} has lost all its Pods, because its node selector or its tolerations fit no node",
            case.id
        );
        let finding =
            case.unless_edited(HealthFinding { kind: Kind::Failing, since: case.installed, message });
        return CaseResult { finding: Some(finding), ..CaseResult::default() };
    }
    // No Pod is missing. The controller keeps the trouble that a workload had before it was scaled to zero.
    if case.object.pods.wanted == 0 {
        return CaseResult::default();
    }
    let revision = case.revision();
    let (current, outdated): (Vec<_>, _) =
        case.pods.iter().copied().partition(|(_, pod)| Some(&*pod.revision) == revision);
    let mut judge =
        Judge { case, was_available: case.was_available(&current), current, outdated, until: None };
    let of_pods = judge.current.clone().into_iter().filter_map(|(name, pod)| judge.pod(name, pod));
    let of_pods = worst(of_pods);
    let of_pods = worst(of_pods.into_iter().chain(judge.refusal()));
    let findings = [judge.update(of_pods.as_ref()), of_pods, judge.evictions(), judge.outage()];
    let finding = worst(findings.into_iter().flatten()).map(|it| case.unless_edited(it));
    CaseResult { finding, lost: judge.lost(), restarts: judge.restarts(), until: judge.until }
}

impl Case<'_> {
    /// Returns the hash of the current template. The status may lack it, and that of a Deployment may name an earlier one
    /// after a revert. Then the newest Pod has it, unless none has.
    fn revision(&self) -> Option<&str> {
        let update = &self.object.update;
        let is_known =
            |hash: &&str| update.updated == 0 || self.pods.iter().any(|(_, pod)| *pod.revision == **hash);
        // With `maxSurge`, a DaemonSet only counts the oldest Pod of each node.
        let is_surge = |pod: &Pod| {
            self.id.0 == WorkloadKind::DaemonSet
                && pod.created >= self.installed
                && self.pods.iter().filter(|(_, it)| it.revision != pod.revision).count()
                    >= update.outdated.max(1) as usize
        };
        let newest = || {
            let newest = self.pods.iter().max_by_key(|(_, pod)| pod.created);
            newest.filter(|(_, pod)| update.updated > 0 || is_surge(pod))
        };
        update.revision.as_deref().filter(is_known).or_else(|| Some(&*newest()?.1.revision))
    }

    /// Returns whether all Pods of the revision have been available at one time, as far as its `current` Pods show.
    fn was_available(&self, current: &[(&str, &Pod)]) -> bool {
        let update = &self.object.update;
        // Helm 3 is content without any Pod if as many may be unavailable.
        let has_run = current.iter().any(|(_, pod)| pod.is_ready || pod.place == Place::Lost);
        let was_awaited = self.was_awaited && update.brake.is_none() && has_run;
        let finished = self.finished.filter(|_| update.brake.is_none());
        let first_ones = finished.or(self.installed.map(|installed| after(installed, self.timeout)));
        let are_replacements = first_ones.is_some()
            && update.outdated == 0
            && current.iter().any(|(_, pod)| pod.created > first_ones);
        self.is_settled || update.progress == Progress::Finished || was_awaited || are_replacements
    }

    /// Returns the time from which the trouble of a Pod is its own.
    fn start(&self) -> Option<Timestamp> {
        self.installed.max(self.excused)
    }

    fn finding(&self, kind: Kind, since: Option<Timestamp>, cause: &str) -> HealthFinding {
        let Pods { available, wanted, .. } = self.outage.map_or(self.object.pods, |(_, pods)| pods);
        let colon = if cause.is_empty() { "" } else { ": " };
        let message = format!("{} has {available} of {wanted} Pods available{colon}{cause}", self.id);
        HealthFinding { kind, since, message }
    }

    /// Returns the evictions of the revision. They have no excuse, because each would give itself one by the outage that it causes.
    fn counted_evictions(&self) -> &[Timestamp] {
        let times = &self.evictions.times;
        &times[times.partition_point(|time| Some(*time) < self.installed)..]
    }

    /// Returns the part of these restarts that counts.
    fn counted<'t>(&self, times: &'t [Timestamp]) -> &'t [Timestamp] {
        let is_past = |time: &Timestamp| Some(*time) < self.installed || Some(*time) <= self.excused;
        &times[times.partition_point(is_past)..]
    }

    /// Pods that a person has changed since the installation do not show a failure of the revision.
    fn unless_edited(&self, finding: HealthFinding) -> HealthFinding {
        let is_later =
            |(at, _): &&(Timestamp, Box<str>)| self.installed.is_some_and(|installed| *at > installed);
        match self.object.edit.as_ref().filter(is_later) {
            Some((_, editor)) if finding.kind == Kind::Failing && !self.object.has_owner => {
                let message =
                    format!("{}, after {editor} has changed its Pods: revert that", finding.message);
                HealthFinding { kind: Kind::NotUpdated, message, ..finding }
            }
            _ => finding,
        }
    }
}

struct Judge<'a> {
    case: &'a Case<'a>,
    current: Vec<(&'a str, &'a Pod)>,
    outdated: Vec<(&'a str, &'a Pod)>,
    was_available: bool,
    until: Option<Timestamp>,
}

impl Judge<'_> {
    /// Returns whether `time` has come, and otherwise plans another verdict for then.
    fn has_come(&mut self, time: Timestamp) -> bool {
        if time > self.case.now {
            self.until = Some(self.until.map_or(time, |until| until.min(time)));
        }
        time <= self.case.now
    }

    /// Judges whether the Pods have the current template. `of_pods` is the worst finding about the current ones.
    fn update(&mut self, of_pods: Option<&HealthFinding>) -> Option<HealthFinding> {
        let (case, update) = (self.case, &self.case.object.update);
        if case.object.is_stale {
            let is_unknown = !case.is_settled && !case.was_awaited;
            return is_unknown
                .then(|| case.finding(Kind::Replacing, None, "Kubernetes has not seen the change yet"));
        }
        if let Some(brake) = update.standstill() {
            let remedy = match brake {
                Brake::OnDelete => {
                    format!("its update strategy is OnDelete: delete {}", named(&self.outdated))
                }
                Brake::Partition(kept) => format!("it has the partition {kept}: lower that"),
                Brake::Paused => "it is paused: resume it".to_owned(),
            };
            return Some(case.finding(
                Kind::NotUpdated,
                None,
                &format!("no Pod runs this revision, because {remedy}"),
            ));
        }
        let is_stuck = |(_, pod): &(&str, &Pod)| {
            pod.place == Place::Unschedulable || pod.place == Place::OnNode && !pod.is_ready
        };
        let stuck: Vec<_> = self.outdated.iter().copied().filter(is_stuck).collect();
        let is_in_order = case.id.0 == WorkloadKind::StatefulSet && update.to_replace() > 0;
        if (is_in_order || update.brake == Some(Brake::OnDelete)) && !stuck.is_empty() {
            let cause = format!(
                "Kubernetes does not replace an unready Pod of another revision: delete {}",
                named(&stuck)
            );
            return Some(case.finding(Kind::NotUpdated, None, &cause));
        }
        // After a later restart of its Pods, the cluster may have no room for an additional one.
        let is_full =
            case.is_settled && self.current.iter().any(|(_, pod)| pod.place == Place::Unschedulable);
        if let (Progress::DeadlineExceeded(since), false) = (update.progress, is_full) {
            let stop = "its update has stopped (ProgressDeadlineExceeded)";
            return Some(match of_pods.filter(|it| it.kind >= Kind::Struggling) {
                Some(pod) => {
                    let since = pod.since.into_iter().chain(since).min();
                    HealthFinding {
                        kind: Kind::Failing,
                        since,
                        message: format!("{}, and {stop}", pod.message),
                    }
                }
                None => self.lost().unwrap_or_else(|| case.finding(Kind::Failing, since, stop)),
            });
        }
        // A Deployment does not wait for the Pods of a lost node.
        let is_lost = |it: &&(&str, &Pod)| it.1.place == Place::Lost && case.id.0 != WorkloadKind::Deployment;
        let lost = self.outdated.iter().filter(is_lost).count();
        let is_open = update.to_replace() > 0 && (update.updated == 0 || update.to_replace() as usize > lost);
        (is_open && !case.is_settled).then(|| {
            let cause = format!(
                "{} of its Pods run this revision, and {} an earlier one",
                update.updated, update.outdated
            );
            case.finding(Kind::Replacing, None, &cause)
        })
    }

    /// Says why Kubernetes cannot create Pods. A quota may only be full until the old Pods have gone.
    fn refusal(&mut self) -> Option<HealthFinding> {
        let (case, (since, why)) = (self.case, self.case.object.refusal.as_ref()?);
        let since = (*since).max(case.start()).unwrap_or(case.now);
        let kind = if self.was_available {
            case.outage.map(|_| Kind::Degraded)?
        } else if self.has_come(after(since, case.timeout)) {
            Kind::Failing
        } else {
            Kind::Struggling
        };
        let why = if case.has_secret_values { "its events say why" } else { why };
        Some(case.finding(kind, Some(since), &format!("the cluster refuses its Pods: {why}")))
    }

    /// Says why too few Pods are available, unless their containers or a refusal do.
    fn outage(&self) -> Option<HealthFinding> {
        let (case, (since, _)) = (self.case, self.case.outage?);
        let missing = case.pods.iter().filter(|(_, pod)| !pod.is_ready || pod.place == Place::Leaving);
        let is_telling =
            |(_, pod): &&(&str, &Pod)| (pod.place == Place::Lost, pod.place == Place::Unschedulable);
        // A Pod that has just become ready only counts as available after `minReadySeconds`.
        let fresh = case.pods.iter().find(|(_, pod)| pod.since >= Some(since));
        let (kind, cause) = match (missing.max_by_key(is_telling), fresh) {
            // A revision whose Pods have all been available has shown that it can run.
            (Some((name, pod)), _) if self.was_available || pod.place == Place::Lost => {
                (Kind::Degraded, absence(name, pod))
            }
            (Some((name, pod)), _) | (None, Some((name, pod))) => (Kind::Replacing, absence(name, pod)),
            _ if case.object.refusal.is_some() => return None,
            _ if case.has_lost_pods && self.was_available => {
                (Kind::Degraded, "its Pods were evicted or deleted".to_owned())
            }
            _ => (Kind::Unavailable, String::new()),
        };
        Some(case.finding(kind, Some(since), &cause))
    }

    /// Returns a Pod that its node keeps from running. A DaemonSet also creates Pods for nodes that are down.
    fn lost(&mut self) -> Option<HealthFinding> {
        let case = self.case;
        let (name, pod) = case.pods.iter().find(|(_, pod)| {
            let is_unreached = pod.place == Place::Arriving && case.id.0 == WorkloadKind::DaemonSet;
            pod.place == Place::Lost
                || pod.containers.iter().any(|it| self.is_pull_excused(pod, it))
                || is_unreached && pod.since.is_some_and(|it| self.has_come(after(it, SHORT_LAPSE)))
        })?;
        Some(case.finding(Kind::Degraded, pod.since, &absence(name, pod)))
    }
}

fn absence(name: &str, pod: &Pod) -> String {
    match pod.place {
        Place::Lost => format!("the node of Pod {name} has failed"),
        Place::Unschedulable => format!("Pod {name} cannot be scheduled"),
        Place::Leaving => format!("Pod {name} is being stopped"),
        Place::Arriving => format!("Pod {name} waits for a node"),
        Place::OnNode if pod.containers.iter().any(|it| it.lacks_image) => {
            format!("Pod {name} cannot pull its image")
        }
        Place::OnNode => format!("Pod {name} is starting"),
    }
}

/// Returns the first few names of `pods`.
fn named(pods: &[(&str, &Pod)]) -> String {
    match pods {
        [] => "its Pods".to_owned(),
        [(name, _)] => format!("Pod {name}"),
        _ => format!("the Pods {}", listed(pods.iter().map(|(name, _)| name), MAX_NAMED)),
    }
}
