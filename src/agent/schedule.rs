//! When the agent writes.

use std::time::Duration;

use solar_api::{ChartState, HealthState, ReportedChart, TargetReportSpec};
use solar_core::moment::Moment;
use solar_core::retry;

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
        let mut due = sent.at + interval.mul_f64(sent.share);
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
                is_answer || unhealthy(report).any(|it| unhealthy(&sent.report).all(|name| name != it));
            let wait = if begun.next().is_some() && !is_urgent { IN_PROGRESS } else { SETTLED };
            due = due.min(*self.differs_since.get_or_insert(now) + wait);
        }
        due.max(self.not_before)
    }

    pub fn sent(&mut self, report: TargetReportSpec, now: Moment) {
        // Agents that started together drift apart.
        self.sent = Some(Sent { report, at: now, share: 1.0 - self.retries.rng.f64() / 5.0 });
        (self.differs_since, self.not_before) = (None, now + GAP);
        self.retries.reset();
    }

    /// Notes a write that may or may not have been stored.
    pub fn failed(&mut self, now: Moment) {
        self.sent = None;
        self.not_before = now + self.retries.next_delay();
    }
}

/// Returns the names of the unhealthy releases.
fn unhealthy(report: &TargetReportSpec) -> impl Iterator<Item = &str> {
    let is_unhealthy =
        |it: &&ReportedChart| it.health.as_ref().is_some_and(|it| it.state != HealthState::Healthy);
    report.releases.iter().filter(is_unhealthy).map(|release| &*release.name)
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
            schedule.sent(report(ChartState::Installed), at(0));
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
