//! The health of one chart in a report. A report is only evidence for the time that its reporter has observed.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use solar_api as api;

use crate::reporting::escape;

const PATIENCE: SignedDuration = SignedDuration::from_secs(api::Health::PATIENCE);
/// Two reports may give the same restart times that differ by this much.
const SAME_RESTART: SignedDuration = SignedDuration::from_secs(5);

/// The health of the workloads of a chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The reporter cannot read them, or has nothing to say about a chart that is not installed.
    Unreported,
    /// Their Pods run.
    Healthy,
    /// The chart has no workload.
    NothingChecked,
    /// The Pods of one of them do not run.
    Unhealthy(Trouble),
}

/// What an installed chart consists of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// A Deployment, StatefulSet or DaemonSet.
    Workloads,
    /// Only objects of other kinds.
    OtherObjects,
    /// Objects of other kinds, or none.
    NoWorkloads,
    /// No object.
    Nothing,
}

impl Contents {
    /// Returns `None` for a word that this version does not know.
    pub(crate) fn parse(word: &str) -> Option<Self> {
        match word {
            api::Health::WORKLOADS => Some(Self::Workloads),
            api::Health::OTHER_OBJECTS => Some(Self::OtherObjects),
            api::Health::NO_WORKLOADS => Some(Self::NoWorkloads),
            api::Health::NOTHING => Some(Self::Nothing),
            _ => None,
        }
    }
}

/// Why Pods do not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TroubleKind {
    /// They have a fault of their own, or nothing excuses them.
    Failing,
    /// They are on their way.
    Starting,
    /// Kubernetes waits for a person.
    NotUpdated,
    /// Their nodes are the cause.
    Degraded,
}

/// A trouble of Pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trouble {
    /// What it is.
    pub kind: TroubleKind,
    /// From the arrival of the report on, this is a time of the controller.
    since: Timestamp,
    age: Age,
}

/// Whether a trouble has outlasted the patience.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Age {
    /// Not as far as it was observed.
    Young,
    /// The clock decides, because no further report will: an older agent only reports the end.
    Running,
    Lasting,
}

impl Health {
    /// Reads the health in a report of the time `observed_at`.
    pub(super) fn of(health: &api::Health, observed_at: Timestamp, is_from_agent: bool) -> Self {
        let kind = match (health.state, health.reason.as_deref()) {
            (api::HealthState::Healthy, Some(api::Health::NOTHING_CHECKED)) => return Self::NothingChecked,
            (api::HealthState::Healthy, _) => return Self::Healthy,
            (_, Some(api::Health::STARTING)) => TroubleKind::Starting,
            (_, Some(api::Health::NOT_UPDATED)) => TroubleKind::NotUpdated,
            (_, Some(api::Health::DEGRADED)) => TroubleKind::Degraded,
            _ => TroubleKind::Failing,
        };
        let since = health.since.as_ref().map_or(observed_at, |since| since.0.min(observed_at));
        let age = if observed_at.duration_since(since) >= PATIENCE {
            Age::Lasting
        } else if health.since.is_none() || is_from_agent && health.reason.is_none() {
            Age::Running
        } else {
            Age::Young
        };
        Self::Unhealthy(Trouble { kind, since, age })
    }
}

impl Trouble {
    /// Returns a trouble that needs no patience.
    pub(super) fn lasting(kind: TroubleKind, since: Timestamp) -> Self {
        Self { kind, since, age: Age::Lasting }
    }

    /// Returns the word that tables show for it.
    pub fn word(self) -> &'static str {
        match self.kind {
            TroubleKind::Failing => api::conditions::installed::UNHEALTHY,
            TroubleKind::Starting => api::Health::STARTING,
            TroubleKind::NotUpdated => api::Health::NOT_UPDATED,
            TroubleKind::Degraded => api::Health::DEGRADED,
        }
    }

    /// Returns how much longer it takes until the clock alone makes it last.
    pub fn patience(self, now: Timestamp) -> Option<Duration> {
        let left =
            Duration::try_from(PATIENCE - now.duration_since(self.since).max(SignedDuration::ZERO)).ok()?;
        (self.age == Age::Running && !left.is_zero()).then_some(left)
    }

    /// Returns whether it is more than the restart of a Pod.
    pub fn has_lasted(self, now: Timestamp) -> bool {
        self.age != Age::Young && self.patience(now).is_none()
    }

    /// Moves it to the controller's clock. Only its length is taken from the reporter, whose clock may be wrong.
    pub(super) fn arrives(&mut self, observed_at: Timestamp, at: Timestamp) {
        self.since = at.saturating_sub(observed_at.duration_since(self.since)).unwrap_or(at);
    }

    /// Lets `earlier` go on, so that neither a heartbeat nor a new agent starts it again. Between carried reports, which are
    /// not `is_watched`, the cluster may have been healthy.
    pub(super) fn continues(&mut self, earlier: Self, is_watched: bool, now: Timestamp) {
        if earlier.kind != self.kind || !is_watched && self.age != Age::Running {
            return;
        }
        self.since = earlier.since;
        let has_lasted = self.age == Age::Young && now.duration_since(self.since) >= PATIENCE;
        if has_lasted || earlier.age == Age::Lasting {
            self.age = Age::Lasting;
        }
    }
}

/// The last restarts of the container that has crashed last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restarts {
    container: Box<str>,
    reason: Box<str>,
    /// The oldest first.
    times: Vec<Timestamp>,
}

impl Restarts {
    /// Returns `None` if there are no times.
    pub fn of(restarts: &api::Restarts) -> Option<Self> {
        let times = restarts.times.iter().filter_map(|it| Timestamp::from_second(*it).ok());
        let mut times: Vec<_> = times.take(api::Restarts::TOO_MANY).collect();
        times.sort();
        let [container, reason] = [&restarts.container, &restarts.reason].map(|it| escape::line(it).into());
        (!times.is_empty()).then_some(Self { container, reason, times })
    }

    /// Returns the time of the last one.
    pub fn last(&self) -> Timestamp {
        self.times.last().copied().unwrap_or_default()
    }

    /// Returns whether there are too many for one soak, which each of them would begin again.
    pub fn are_too_many(&self, soak: SignedDuration) -> bool {
        self.times.len() >= api::Restarts::TOO_MANY
            && self.times.windows(2).all(|pair| pair[1].duration_since(pair[0]) <= soak)
    }

    /// Returns a sentence about them, without its capital letter.
    pub fn describe(&self) -> String {
        let how_often = ["once", "twice"].get(self.times.len() - 1).unwrap_or(&"again and again");
        format!("the container {} has crashed {how_often} ({})", self.container, self.reason)
    }

    /// Corrects a clock that is `ahead`.
    pub(super) fn set_back(&mut self, ahead: SignedDuration) {
        self.times.iter_mut().for_each(|time| *time = time.saturating_sub(ahead).unwrap_or(*time));
    }

    /// Adds the restarts that only `earlier` has. A reporter that has just started only knows the last one.
    pub(super) fn continues(&mut self, earlier: &Self) {
        if earlier.container != self.container {
            return;
        }
        let first = self.times[0];
        let older = earlier.times.iter().filter(|time| first.duration_since(**time) > SAME_RESTART);
        self.times.splice(0..0, older.copied());
        self.times.drain(..self.times.len().saturating_sub(api::Restarts::TOO_MANY));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn trouble(reason: Option<&str>, since: i64, observed: i64, is_from_agent: bool) -> Trouble {
        let health = api::Health {
            reason: reason.map(Into::into),
            since: Some(at(since).into()),
            ..Default::default()
        };
        let Health::Unhealthy(trouble) = Health::of(&health, at(observed), is_from_agent) else { panic!() };
        trouble
    }

    #[test]
    fn patience_only_runs_on_at_home_for_an_older_agent() {
        for (reason, is_from_agent, observed, now, expected) in [
            (Some("Failing"), true, 29, 9_000, false),
            (Some("Failing"), true, 30, 30, true),
            (Some("Failing"), false, 5, 9_000, false),
            (None, false, 5, 9_000, false),
            (None, false, 30, 9_000, true),
            (None, true, 5, 29, false),
            (None, true, 5, 30, true),
        ] {
            let found = trouble(reason, 0, observed, is_from_agent).has_lasted(at(now));
            assert_eq!(found, expected, "{reason:?} {is_from_agent} {observed} {now}");
        }
    }

    #[test]
    fn a_trouble_goes_on_under_a_new_agent_but_not_between_carried_reports_or_other_kinds() {
        for (earlier, is_watched, expected) in
            [("Failing", true, true), ("Failing", false, false), ("Degraded", true, false)]
        {
            let mut later = trouble(Some("Failing"), 35, 40, is_watched);
            later.continues(trouble(Some(earlier), 0, 1, is_watched), is_watched, at(40));
            assert_eq!(later.has_lasted(at(40)), expected, "{earlier} {is_watched}");
        }
    }

    #[test]
    fn the_restarts_of_one_container_add_up_across_reports_and_each_counts_once() {
        let restarts = |container: &str, times: &[i64]| {
            Restarts::of(&api::Restarts {
                container: container.into(),
                times: times.into(),
                ..Default::default()
            })
            .unwrap()
        };
        for (container, earlier, later, expected) in [
            ("a", &[0, 50][..], &[100][..], true),
            ("b", &[0, 50], &[100], false),
            ("a", &[0, 50], &[51], false),
            ("a", &[0, 50], &[111], false),
            ("a", &[0], &[0, 50], false),
            ("a", &[0, 500, 550], &[600], true),
        ] {
            let mut found = restarts("a", later);
            found.continues(&restarts(container, earlier));
            assert_eq!(found.are_too_many(SignedDuration::from_mins(1)), expected, "{earlier:?} {later:?}");
        }
    }
}
