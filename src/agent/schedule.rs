//! When the agent writes.

use std::time::Duration;

use jiff::Timestamp;
use solar_api::{ChartState, Health, HealthState, TargetReportSpec};
use solar_core::time::moment::Moment;
use solar_core::time::retry;

/// How long a finished change waits for the rest of its events.
const SETTLED: Duration = Duration::from_millis(100);
/// How long a change in progress waits. Most are finished by then, and need only one write.
const IN_PROGRESS: Duration = Duration::from_secs(10);
/// The time between two writes that only differ in the numbers of unhealthy workloads.
const NUMBERS: Duration = Duration::from_secs(30);
/// The shortest time between two writes.
const GAP: Duration = Duration::from_secs(1);

/// Delays after failures. Each is random between zero and a doubling limit, so that agents which have lost their
/// connection at the same time do not return at the same time.
#[derive(Debug)]
pub(super) struct Retries {
    rng: fastrand::Rng,
    failures: u32,
}

impl Retries {
    pub fn new(rng: fastrand::Rng) -> Self {
        Self { rng, failures: 0 }
    }

    pub fn next_delay(&mut self) -> Duration {
        let limit = retry::AGENT.first.saturating_mul(2_u32.saturating_pow(self.failures));
        self.failures = self.failures.saturating_add(1);
        limit.min(retry::AGENT.longest).mul_f64(self.rng.f64())
    }

    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

/// The last report that was stored.
#[derive(Debug)]
struct Sent {
    report: TargetReportSpec,
    at: Moment,
    /// The part of the interval after which it is repeated.
    share: f64,
    /// When a trouble in it has lasted so long that it counts. Only another report can show that.
    confirm_at: Option<Moment>,
}

/// Decides when the next report is due.
#[derive(Debug)]
pub(super) struct Schedule {
    sent: Option<Sent>,
    differs_since: Option<Moment>,
    not_before: Moment,
    retries: Retries,
}

impl Schedule {
    pub fn new(rng: fastrand::Rng) -> Self {
        Self { sent: None, differs_since: None, not_before: Moment::START, retries: Retries::new(rng) }
    }

    /// Returns when to write `report`, which has no time, unless it changes before.
    pub fn due<'a>(&'a mut self, report: &'a TargetReportSpec, interval: Duration, now: Moment) -> Moment {
        let Some(sent) = &self.sent else { return now.max(self.not_before) };
        let heartbeat = sent.at + interval.mul_f64(sent.share);
        let mut due = sent.confirm_at.map_or(heartbeat, |at| at.min(heartbeat));
        if sent.report == *report {
            self.differs_since = None;
        } else if without_numbers(&sent.report) == without_numbers(report) {
            (due, self.differs_since) = (due.min(sent.at + NUMBERS), None);
        } else {
            let charts = |report: &'a TargetReportSpec| report.bootstrap.iter().chain(&report.releases);
            let installing = charts(report).filter(|chart| chart.state == ChartState::Installing);
            // A chart that is stuck does not delay the results of others.
            let mut begun = installing.filter(|chart| !charts(&sent.report).any(|before| before == *chart));
            let is_answer = report.requested_at != sent.report.requested_at;
            let is_urgent =
                is_answer || troubles(report).any(|it| troubles(&sent.report).all(|known| known != it));
            let wait = if begun.next().is_some() && !is_urgent { IN_PROGRESS } else { SETTLED };
            due = due.min(*self.differs_since.get_or_insert(now) + wait);
        }
        due.max(self.not_before)
    }

    /// Notes a stored report, which shows the cluster at the time `observed`.
    pub fn sent(&mut self, report: TargetReportSpec, now: Moment, observed: Timestamp) {
        let confirm_at = patience(&report, observed).map(|left| now + left);
        // Agents that started together drift apart.
        self.sent = Some(Sent { report, at: now, share: 1.0 - self.retries.rng.f64() / 5.0, confirm_at });
        (self.differs_since, self.not_before) = (None, now + GAP);
        self.retries.reset();
    }

    /// Notes a write that may or may not have been stored.
    pub fn failed(&mut self, now: Moment) {
        self.sent = None;
        self.not_before = now + self.retries.next_delay();
    }
}

/// Returns the releases that are unhealthy or have had restarts, each with the reason and the time of the last restart.
fn troubles(report: &TargetReportSpec) -> impl Iterator<Item = (&str, Option<&str>, Option<i64>)> {
    report.releases.iter().filter_map(|release| {
        let health =
            release.health.as_ref().filter(|it| it.state != HealthState::Healthy || it.restarts.is_some())?;
        let restart = health.restarts.as_ref().and_then(|it| it.times.last().copied());
        Some((&*release.name, health.reason.as_deref(), restart))
    })
}

/// Returns how much longer the first trouble in `report` has to last until it counts.
pub(crate) fn patience(report: &TargetReportSpec, observed: Timestamp) -> Option<Duration> {
    let installed = report.releases.iter().filter(|it| it.state == ChartState::Installed);
    let unhealthy =
        installed.filter_map(|it| it.health.as_ref()).filter(|it| it.state != HealthState::Healthy);
    let began = unhealthy.filter_map(|it| Some(it.since.as_ref()?.0));
    let left = began
        .map(|since| since.as_second().min(observed.as_second()) + Health::PATIENCE - observed.as_second());
    Some(Duration::from_secs(left.filter(|left| *left > 0).min()?.unsigned_abs()))
}

fn without_numbers(report: &TargetReportSpec) -> TargetReportSpec {
    let mut report = report.clone();
    for health in report.releases.iter_mut().filter_map(|release| release.health.as_mut()) {
        (health.since, health.message) = (None, None);
    }
    report
}

#[cfg(test)]
mod tests {
    use solar_api::ReportedChart;

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(300);

    fn report(state: ChartState) -> TargetReportSpec {
        TargetReportSpec {
            releases: vec![ReportedChart { state, ..ReportedChart::default() }],
            ..TargetReportSpec::default()
        }
    }

    fn at(millis: u64) -> Moment {
        Moment::START + Duration::from_millis(millis)
    }

    #[test]
    fn a_result_is_written_at_once_progress_later_and_no_change_as_a_heartbeat() {
        for (state, now, earliest, latest) in [
            (ChartState::Failed, 5_000, 5_100, 5_100),
            (ChartState::Failed, 200, 1_000, 1_000),
            (ChartState::Installing, 5_000, 15_000, 15_000),
            (ChartState::Installed, 5_000, 240_000, 300_000),
        ] {
            let mut schedule = Schedule::new(fastrand::Rng::with_seed(1));
            assert_eq!(schedule.due(&report(ChartState::Installed), INTERVAL, at(0)), at(0));
            schedule.sent(report(ChartState::Installed), at(0), Timestamp::UNIX_EPOCH);
            let due = schedule.due(&report(state), INTERVAL, at(now));
            assert!((at(earliest)..=at(latest)).contains(&due), "{state:?} {due:?}");
            assert_eq!(
                schedule.due(&report(state), INTERVAL, at(now + 50)),
                due,
                "later events do not postpone it"
            );
        }
    }

    #[test]
    fn a_trouble_is_reported_again_when_it_has_lasted_long_enough_to_count() {
        for (observed, earliest, latest) in [(0, 30_000, 30_000), (25, 5_000, 5_000), (30, 240_000, 300_000)]
        {
            let mut unhealthy = report(ChartState::Installed);
            unhealthy.releases[0].health =
                Some(Health { since: Some(Timestamp::UNIX_EPOCH.into()), ..Health::default() });
            let mut schedule = Schedule::new(fastrand::Rng::with_seed(1));
            schedule.sent(unhealthy.clone(), at(0), Timestamp::from_second(observed).unwrap());
            let due = schedule.due(&unhealthy, INTERVAL, at(1));
            assert!((at(earliest)..=at(latest)).contains(&due), "{observed} {due:?}");
        }
    }

    #[test]
    fn agents_that_fail_together_return_over_a_whole_minute() {
        let mut per_second = [0; 60];
        for seed in 0..6_000 {
            let mut schedule = Schedule::new(fastrand::Rng::with_seed(seed));
            (0..40).for_each(|_| schedule.failed(at(0)));
            let due = schedule.due(&report(ChartState::Installed), INTERVAL, at(0));
            per_second[usize::try_from(due.duration_since(at(0)).as_secs()).unwrap()] += 1;
        }
        assert!(per_second.iter().all(|agents| (50..150).contains(agents)), "{per_second:?}");
    }
}
