//! Whether the Jobs of CronJobs can start. How they end is up to the application.
//!
//! A Job is named after its CronJob and the minute for which it was scheduled. So its Pods tell all that is needed.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::container::{Activity, Container, MAX_NAME, word};
use crate::objects::{HelmRelease, time};
use crate::trouble::after;
use crate::verdict::{HealthFinding, Kind, SHORT_LAPSE};

/// The reasons for the end of a container whose program never ran.
const NEVER_RAN: [&str; 2] = ["StartError", "ContainerCannotRun"];
/// How far the clock of the CronJob controller may be ahead of the API server's.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(10);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Start {
    /// It waits for a node, a volume or an image.
    Pending,
    /// An init container has begun, or the Pod was ended before that. Neither shows anything.
    Open,
    Done,
    Blocked {
        /// The container, and the predicate of a sentence about it.
        cause: (Box<str>, Box<str>),
        lacks_image: bool,
    },
}

/// A Pod of a Job of a CronJob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    /// `NAMESPACE/NAME`.
    cron_job: Box<str>,
    scheduled: Timestamp,
    created: Option<Timestamp>,
    node: Box<str>,
    start: Start,
}

impl Run {
    pub fn of(pod: &Value) -> Option<Self> {
        let (metadata, status) = (&pod["metadata"], &pod["status"]);
        let job = metadata["ownerReferences"].as_array()?.iter().find(|it| it["kind"] == "Job")?;
        let (name, minute) = job["name"].as_str()?.rsplit_once('-')?;
        let scheduled = Timestamp::from_second(minute.parse::<i64>().ok()?.checked_mul(60)?).ok()?;
        let created = time(&metadata["creationTimestamp"]);
        // No Job runs before its schedule, so a person has chosen this number. A small number lies before every revision.
        if created.is_some_and(|it| scheduled > after(it, CLOCK_SKEW)) {
            return None;
        }
        let list = |field: &str| status[field].as_array().into_iter().flatten();
        let has_begun =
            |it: &Value| it["state"]["waiting"].is_null() || it["restartCount"].as_u64() > Some(0);
        let start = match list("initContainerStatuses").chain(list("containerStatuses")).find_map(obstacle) {
            Some(blocked) => blocked,
            None if list("containerStatuses").next().is_some()
                && list("containerStatuses").all(has_begun) =>
            {
                Start::Done
            }
            None if list("initContainerStatuses").any(has_begun) => Start::Open,
            None if status["phase"] == "Failed" => Start::Open,
            None => Start::Pending,
        };
        let cron_job = format!("{}/{name}", metadata["namespace"].as_str()?).into();
        let node = word(pod["spec"]["nodeName"].as_str().unwrap_or_default(), MAX_NAME);
        Some(Self { cron_job, scheduled, created, node, start })
    }

    /// Returns the trouble of the Pod with the key `NAMESPACE/NAME`, and from when on that counts. `started` is the schedule of the last Job that has started.
    fn troubles(
        &self,
        key: &str,
        started: Option<Timestamp>,
        timeout: SignedDuration,
    ) -> Vec<(Timestamp, HealthFinding)> {
        let (pod, created) =
            (word(key.rsplit('/').next().unwrap_or(key), MAX_NAME), self.created.unwrap_or(self.scheduled));
        let finding = |kind, cause: &str| HealthFinding {
            kind,
            since: Some(created),
            message: format!("CronJob {} cannot start its Jobs: {cause}", self.cron_job),
        };
        match &self.start {
            // Another Job has shown that the image exists, or a later Job has shown that the trouble is over.
            Start::Blocked { lacks_image, .. }
                if started.is_some_and(|it| *lacks_image || it >= self.scheduled) =>
            {
                Vec::new()
            }
            Start::Blocked { cause: (container, predicate), .. } => {
                vec![(
                    Timestamp::MIN,
                    finding(Kind::Failing, &format!("container {container} of Pod {pod} {predicate}")),
                )]
            }
            Start::Pending if started.is_none() => {
                let cause = format!("Pod {pod} waits for a node, a volume or an image");
                let steps = [(SHORT_LAPSE, Kind::Struggling), (timeout, Kind::Failing)];
                steps.map(|(wait, kind)| (after(created, wait), finding(kind, &cause))).into()
            }
            Start::Pending | Start::Open | Start::Done => Vec::new(),
        }
    }
}

fn obstacle(status: &Value) -> Option<Start> {
    let Container { name, activity, lacks_image, .. } = Container::of(status, None, false);
    let ends = [&status["state"], &status["lastState"]].map(|it| it["terminated"]["reason"].as_str());
    let never_ran = ends.into_iter().flatten().next().filter(|reason| NEVER_RAN.contains(reason));
    let predicate = match activity {
        Activity::Blocked(predicate) => predicate,
        Activity::Down => format!("cannot be started ({})", never_ran?).into(),
        Activity::Ready | Activity::Unready | Activity::Preparing(_) => return None,
    };
    Some(Start::Blocked { cause: (name, predicate), lacks_image })
}

/// The Pods of CronJobs. Their keys are `NAMESPACE/NAME`.
#[derive(Debug, Default)]
pub(crate) struct Runs(BTreeMap<Box<str>, Run>);

impl Runs {
    /// Replaces or removes a Pod, and returns whether a report may change.
    pub fn set(&mut self, key: &str, run: Option<Run>) -> bool {
        let earlier = self.0.remove(key);
        let is_news = earlier != run;
        self.0.extend(run.map(|run| (key.into(), run)));
        is_news
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(AsRef::as_ref)
    }

    /// Returns the troubles of the Jobs that the CronJob `NAMESPACE/NAME` has made since Helm's last action began, each with the
    /// time from which it counts. Until that action had `ended`, they may have had the earlier template, so their start proves nothing.
    pub fn troubles(
        &self,
        cron_job: &str,
        release: &HelmRelease,
        ended: Option<Timestamp>,
        lost_nodes: &BTreeSet<String>,
    ) -> Vec<(Timestamp, HealthFinding)> {
        let prefix = format!("{cron_job}-");
        // The name of a Pod may cut that of its Job short, but never that of its CronJob.
        let named = self.0.range(Box::from(&*prefix)..).take_while(|(key, _)| key.starts_with(&prefix));
        let own: Vec<_> = named
            .filter(|(_, run)| *run.cron_job == *cron_job && Some(run.scheduled) >= release.last_action)
            .collect();
        let started =
            own.iter().filter(|(_, run)| run.start == Start::Done).map(|(_, run)| run.scheduled).max();
        let started = started.filter(|it| Some(*it) > ended);
        let reachable = own.iter().filter(|(_, run)| !lost_nodes.contains(&*run.node));
        reachable.flat_map(|(key, run)| run.troubles(key, started, release.timeout)).collect()
    }
}
