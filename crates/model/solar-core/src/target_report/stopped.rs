//! Zero replicas are healthy, but scaling to zero repairs nothing. The trouble that a release had goes on until it is scaled
//! up, or gets another chart. No reporter can tell afterwards, so the status of the report keeps it.

use jiff::SignedDuration;
use solar_api::{self as api, ChartState, StoppedRelease};

use super::cached::{Chart, Observation};
use super::health::{Health, Trouble, TroubleKind};
use crate::naming::hash::PayloadHash;

/// How long a container must run after a crash to have got over it.
const RECOVERY: SignedDuration = SignedDuration::from_mins(10);

/// Returns the releases that had trouble in `earlier`, and have since been scaled to zero.
pub(super) fn between(earlier: &Observation, later: &Observation) -> Vec<StoppedRelease> {
    let stopped = |chart: &Chart| {
        let before = earlier.releases.iter().find(|it| it.name == chart.name)?;
        if before.subject() != chart.subject() || before.scaled_to_zero >= chart.scaled_to_zero {
            return None;
        }
        let crash = before.restarts.as_ref().filter(|it| later.time().duration_since(it.last()) < RECOVERY);
        let message = match (before.trouble(), crash) {
            (Some(_), _) => before.message.as_deref().unwrap_or("its Pods had trouble").to_owned(),
            (None, crash) => crash?.describe(),
        };
        let has_failed =
            before.trouble().is_some_and(|it| it.kind == TroubleKind::Failing && it.has_lasted(later.time()));
        Some(StoppedRelease {
            name: chart.name.to_string(),
            digest: format!("sha256:{}", chart.subject()?.to_hex()),
            scaled_to_zero: chart.scaled_to_zero,
            reason: if has_failed { api::Health::FAILING } else { api::Health::NOT_UPDATED }.to_owned(),
            message,
        })
    };
    later.releases.iter().filter(|it| it.scaled_to_zero > 0).filter_map(stopped).collect()
}

/// Gives the releases of `observation` the troubles in `known` that go on, and returns those. The first for a name counts.
pub(super) fn apply(mut known: Vec<StoppedRelease>, observation: &mut Observation) -> Vec<StoppedRelease> {
    let since = observation.time();
    known.sort_by(|one, other| one.name.cmp(&other.name));
    known.retain(|it| {
        observation
            .releases
            .iter()
            .any(|chart| goes_on(it, chart) || chart.is_invalid && chart.may_be(&it.name))
    });
    known.dedup_by(|later, first| later.name == first.name);
    for stopped in &known {
        let chart = observation.releases.iter_mut().find(|chart| goes_on(stopped, chart));
        let Some(chart) = chart.filter(|it| it.state == ChartState::Installed) else { continue };
        let has_failed = stopped.reason == api::Health::FAILING;
        let kind = if has_failed { TroubleKind::Failing } else { TroubleKind::NotUpdated };
        if has_failed || chart.trouble().is_none() {
            let message = format!(
                "It was scaled to zero, which repairs nothing: scale it up, or change the Release. Before, {}",
                stopped.message
            );
            (chart.health, chart.message) =
                (Health::Unhealthy(Trouble::lasting(kind, since)), Some(message.into()));
        }
    }
    known
}

fn goes_on(stopped: &StoppedRelease, chart: &Chart) -> bool {
    *chart.name == *stopped.name
        && chart.subject() == PayloadHash::of_digest(&stopped.digest)
        && chart.scaled_to_zero >= stopped.scaled_to_zero
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;
    use crate::store::triggers::Triggers;
    use crate::target_report::{CachedReport, plan};

    /// Returns a report of the second 100, from words such as `failing` and `zero`.
    fn report(words: &str, status: &Value) -> CachedReport {
        let at = |second| Timestamp::from_second(second).unwrap();
        let unhealthy = |reason, since| json!({ "state": "Unhealthy", "reason": reason, "since": at(since), "message": "OOMKilled" });
        let crashed = |time| json!({ "state": "Healthy", "restarts": { "container": "c", "reason": "OOMKilled", "times": [time] } });
        let health = match words.split(' ').next().unwrap() {
            "failed" => unhealthy("Failing", 0),
            "failing" => unhealthy("Failing", 90),
            "starting" => unhealthy("Starting", 0),
            "crashed" => crashed(50),
            "recovered" => crashed(-500),
            _ => json!({ "state": "Healthy" }),
        };
        let digest = format!("sha256:{}", if words.contains("other") { "b" } else { "a" }.repeat(64));
        let release = json!({
            "name": "web", "state": if words == "invalid" { "" } else { "Installed" }, "digest": digest, "health": health,
            "scaledToZero": words.matches("zero").count(),
        });
        let report = json!({ "metadata": {}, "spec": { "observedAt": at(100), "releases": [release] }, "status": status });
        CachedReport::from(&serde_json::from_value::<api::TargetReport>(report).unwrap())
    }

    fn trouble(report: &CachedReport) -> Option<TroubleKind> {
        let chart = &report.observation.as_ref().unwrap().releases[0];
        chart
            .trouble()
            .inspect(|_| assert!(chart.message.as_ref().unwrap().contains("OOMKilled")))
            .map(|it| it.kind)
    }

    #[test]
    fn scaling_to_zero_ends_no_trouble_even_if_the_controller_restarts() {
        use TroubleKind::{Failing, NotUpdated};
        for (reports, expected) in [
            (&["healthy", "healthy zero"][..], None),
            (&["recovered", "healthy zero"], None),
            (&["failed", "healthy zero"], Some(Failing)),
            (&["failed", "healthy zero", "healthy zero zero"], Some(Failing)),
            (&["failed", "healthy zero", "invalid", "healthy zero"], Some(Failing)),
            (&["failing", "healthy zero"], Some(NotUpdated)),
            (&["starting", "healthy zero"], Some(NotUpdated)),
            (&["crashed", "healthy zero"], Some(NotUpdated)),
            (&["failed zero", "healthy zero"], None),
            (&["failed zero", "healthy zero zero"], Some(Failing)),
            (&["failed", "healthy zero", "healthy"], None),
            (&["failed", "healthy zero", "healthy", "healthy zero"], None),
            (&["failed", "healthy zero", "healthy zero other"], None),
        ] {
            let mut last = report(reports[0], &Value::Null);
            for words in &reports[1..] {
                let mut next = report(words, &Value::Null);
                next.before_insert(Some(&last), false);
                last = next;
            }
            assert_eq!(trouble(&last), expected, "{reports:?}");

            let status = json!(plan(&last, None, Timestamp::UNIX_EPOCH).status);
            assert_eq!(trouble(&report(reports[reports.len() - 1], &status)), expected, "{reports:?}");
        }
    }
}
