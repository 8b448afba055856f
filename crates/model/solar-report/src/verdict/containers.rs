//! Judges the current Pods of a workload by their containers.

use jiff::{SignedDuration, Timestamp};
use solar_api::Restarts;
use solar_core::reporting::wording::counted;

use super::{HealthFinding, Judge, Kind, SHORT_LAPSE, worst};
use crate::container::{Activity, CRASH_LOOP, Container};
use crate::pod::{Place, Pod};
use crate::trouble::after;

const WITHOUT_NODES: &str = ". Its node is not checked: run `connect` again";

impl Judge<'_> {
    /// Returns the first of `times` if they are too many in a short time, and the last one is not forgiven yet.
    fn loop_start(&mut self, times: &[Timestamp]) -> Option<Timestamp> {
        let (first, last) = (*times.first()?, *times.last()?);
        let are_too_many = times.len() >= Restarts::TOO_MANY && last < after(first, CRASH_LOOP);
        (are_too_many && !self.has_come(after(last, CRASH_LOOP))).then_some(first)
    }

    pub(super) fn evictions(&mut self) -> Option<HealthFinding> {
        let first = self.loop_start(self.case.counted_evictions())?;
        Some(self.case.finding(
            Kind::Failing,
            Some(first),
            &format!("its Pods end again and again ({})", self.case.evictions.reason),
        ))
    }

    pub(super) fn pod(&mut self, name: &str, pod: &Pod) -> Option<HealthFinding> {
        let case = self.case;
        let is_first = !self.was_available;
        let serving = self.outdated.iter().filter(|(_, it)| it.is_ready && it.place == Place::OnNode).count();
        // The number of available Pods includes the old ones, so it would look as if nothing were wrong.
        let finding = |kind, since, cause: String| {
            if serving == 0 {
                return case.finding(kind, since, &cause);
            }
            let (id, old) = (&case.id, counted(serving, "old Pod"));
            let message = format!("{id} still serves with {old}. In the new revision, {cause}");
            HealthFinding { kind, since, message }
        };
        match pod.place {
            Place::Unschedulable if is_first => {
                // An autoscaler may be adding a node.
                let since = pod.since.max(case.start()).unwrap_or(case.now);
                let kind =
                    if self.has_come(after(since, case.timeout)) { Kind::Failing } else { Kind::Struggling };
                Some(finding(kind, Some(since), format!("Pod {name} cannot be scheduled")))
            }
            Place::OnNode => {
                let of_container = |container: &Container| {
                    let (kind, since, predicate) = self.container(pod, container)?;
                    Some(finding(
                        kind,
                        since,
                        format!("container {} of Pod {name} {predicate}", container.name),
                    ))
                };
                worst(pod.containers.iter().filter_map(of_container))
            }
            _ => None,
        }
    }

    /// Returns whether `container` cannot pull an image that the revision has shown to exist. Then its node or the registry is at fault.
    pub(super) fn is_pull_excused(&self, pod: &Pod, container: &Container) -> bool {
        if !container.lacks_image {
            return false;
        }
        let mut alike = self.current.iter().filter(|(_, it)| it.revision == pod.revision).peekable();
        let is_replacement =
            alike.peek().is_some() && self.was_available && self.case.object.update.outdated == 0;
        // A Pod no longer lists an init container that has finished.
        let has_run = |other: &Pod| {
            let same = other.containers.iter().find(|it| it.name == container.name);
            same.map_or(!other.containers.is_empty(), Container::has_run)
        };
        is_replacement || alike.any(|(_, other)| has_run(other))
    }

    /// Returns the trouble of a container, its start, and the predicate of a sentence about it.
    fn container(&mut self, pod: &Pod, container: &Container) -> Option<(Kind, Option<Timestamp>, String)> {
        let (restarts, cause) = (self.case.counted(&container.restarts), container.cause());
        // A container that crashes every few minutes is ready most of the time, so its restarts come first.
        if let Some(first) = self.loop_start(restarts) {
            return Some((Kind::Failing, Some(first), format!("crashes again and again ({cause})")));
        }
        match &container.activity {
            Activity::Ready => None,
            Activity::Blocked(predicate) if self.is_pull_excused(pod, container) => {
                (!self.was_available).then(|| (Kind::Replacing, None, predicate.to_string()))
            }
            Activity::Blocked(predicate) => {
                Some((Kind::Failing, container.since.or(pod.since), predicate.to_string()))
            }
            Activity::Down
                if container.was_ready && (!restarts.is_empty() || self.case.excused.is_none()) =>
            {
                Some((
                    Kind::Failing,
                    down_since(container, restarts).or(pod.since),
                    format!("has crashed ({cause})"),
                ))
            }
            _ => self.unready(pod, container),
        }
    }

    /// Judges a container that is not ready, which is normal for a while.
    fn unready(&mut self, pod: &Pod, container: &Container) -> Option<(Kind, Option<Timestamp>, String)> {
        let case = self.case;
        let since = pod.since.max(case.start()).unwrap_or(case.now);
        let has_crashed = match container.last_end.as_deref() {
            Some(end) if end.is_by_node => false,
            _ if container.activity == Activity::Down => true,
            end => end.is_some_and(|end| end.finished.is_none_or(|it| after(it, SHORT_LAPSE) >= since)),
        };
        let detail = match &container.activity {
            _ if has_crashed => format!(" ({})", container.cause()),
            Activity::Preparing(reason) => format!(" ({reason})"),
            _ => String::new(),
        };
        // The replacement of a good Pod may wait long for a volume, or for its node.
        let may_wait = self.was_available && !has_crashed && container.activity != Activity::Unready;
        let due = after(since, case.timeout);
        if !may_wait && self.has_come(due) {
            let doubt = if case.lacks_nodes && !has_crashed { WITHOUT_NODES } else { "" };
            Some((
                Kind::Failing,
                Some(since),
                format!("is not ready after {:#}{detail}{doubt}", case.timeout),
            ))
        } else if has_crashed {
            // A crash before the first readiness is normal, for example while a database comes up.
            Some((Kind::Struggling, Some(since), format!("has crashed{detail}")))
        } else if container.was_ready && container.activity == Activity::Unready {
            let kind = if case.outage.is_some() { Kind::Failing } else { Kind::Struggling };
            (kind == Kind::Failing || self.has_come(after(since, SHORT_LAPSE)))
                .then(|| (kind, Some(since), "is not ready any more".to_owned()))
        } else {
            (!self.was_available).then(|| (Kind::Replacing, None, format!("is not ready yet{detail}")))
        }
    }

    /// Returns the restarts of the container that has crashed last. Evictions count like those of one container.
    pub(super) fn restarts(&self) -> Option<Restarts> {
        let case = self.case;
        let (namespace, workload) = case.id.1.split_once('/')?;
        let containers =
            self.current.iter().flat_map(|(name, pod)| pod.containers.iter().map(move |it| (*name, it)));
        let crashes = containers.map(|(pod, it)| (pod, &*it.name, it.cause(), case.counted(&it.restarts)));
        let all = crashes.chain([(workload, "*", case.evictions.reason, case.counted_evictions())]);
        let (pod, container, reason, times) =
            all.filter(|it| !it.3.is_empty()).max_by_key(|it| it.3.last())?;
        Some(Restarts {
            container: format!("{namespace}/{pod}/{container}"),
            reason: reason.to_owned(),
            times: times.iter().map(|time| time.as_second()).collect(),
        })
    }
}

/// Returns since when a crashed container has been down. If it has crashed a short while before, that outage is added.
fn down_since(container: &Container, restarts: &[Timestamp]) -> Option<Timestamp> {
    let (last, earlier) = restarts.split_last()?;
    // Otherwise a crash loop with short outages would never last long enough to count as a failure.
    let before = earlier.last().filter(|before| *last < after(**before, CRASH_LOOP));
    let run = container.last_end.as_ref().and_then(|end| Some(end.finished?.duration_since(end.started?)));
    let outage = before.zip(run).map(|(before, run)| last.duration_since(*before) - run);
    Some(after(*last, -outage.unwrap_or_default().max(SignedDuration::ZERO)))
}
