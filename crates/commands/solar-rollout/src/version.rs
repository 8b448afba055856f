//! `--chart-version`. A push changes no object, so the Release looks finished until the controller has found the new version.

use std::str::FromStr;

use solar_api::conditions::{component_version_resolved, following};
use solar_api::{ChartStatus, ReleaseStatus};
use solar_core::discovery::{Range, version};

/// One version of a chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChartVersion(String);

impl FromStr for ChartVersion {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // The tag of a version has `_` instead of `+`.
        let text = text.replace('_', "+");
        version(&text).map(|_| Self(text)).ok_or("give one version, such as 1.2.3")
    }
}

/// Whether a Release has taken a version, and otherwise why not.
#[derive(Debug, PartialEq, Eq)]
pub enum Arrival {
    /// It has that version.
    Chosen,
    /// It may still take it.
    Awaited(String),
    /// It has a higher version.
    Overtaken(String),
    /// It only takes the version after a person has changed something.
    Excluded(String),
}

impl ChartVersion {
    /// Decides for a Release whose `spec.chart.version` is `range`.
    pub fn arrival(&self, range: Option<&str>, status: &ReleaseStatus) -> Arrival {
        let wanted = &*self.0;
        let Some(range) = range else {
            return Arrival::Excluded("--chart-version needs a Release with spec.chart".to_owned());
        };
        let parsed = |text: &str| version(&text.replace('_', "+"));
        let chart = status.chart.as_ref().filter(|it| it.range == range);
        let order = chart.and_then(|it| Some(parsed(&it.version)?.cmp(&parsed(wanted)?)));
        if order.is_some_and(std::cmp::Ordering::is_eq) {
            // The job may have pushed the other content. It is awaited, because the condition outlasts `accept-content` for a moment.
            let is_of_another =
                chart.is_some_and(|it| it.moved_version.as_ref().is_some_and(|moved| *moved != it.version));
            let moved =
                status.conditions.iter().find(|it| it.reason == following::TAG_MOVED && !is_of_another);
            return moved.map_or(Arrival::Chosen, |it| Arrival::Awaited(it.message.clone()));
        }
        if Range::parse(range).is_ok_and(|it| it.candidates([wanted]).is_empty()) {
            return Arrival::Excluded(format!(
                "spec.chart.version is {range}, which excludes version {wanted}: change it, or correct --chart-version"
            ));
        }
        let mut withdrawn = chart.iter().flat_map(|it| &it.withdrawn_versions).filter(|it| !it.resumed);
        if withdrawn.any(|it| parsed(&it.version) == parsed(wanted)) {
            return Arrival::Excluded(format!("Version {wanted} is withdrawn: `rollout history` says why"));
        }
        let has = chart.map_or("no version yet".to_owned(), |it| format!("version {}", it.version));
        if order.is_some_and(std::cmp::Ordering::is_gt) {
            return Arrival::Overtaken(format!(
                "The Release already has {has}, so it does not take version {wanted}"
            ));
        }
        let types = [component_version_resolved::TYPE, following::TYPE];
        let obstacle = status.conditions.iter().find(|it| types.contains(&&*it.type_) && it.status != "True");
        let why = obstacle.map_or(
            "The controller has yet to find it: a new value of the annotation solar.opendefense.cloud/reconcile starts a lookup at once",
            |it| &it.message,
        );
        Arrival::Awaited(format!("The Release has {has}, not {wanted}. {why}"))
    }
}

/// Returns a sentence that names the version which a result is about. Unless that `was_asked` for, a range may have a later one.
pub fn judged(chart: &ChartStatus, was_asked: bool) -> String {
    let is_exact = chart.range == chart.version;
    let hint = if was_asked || is_exact {
        ""
    } else {
        ". To wait for a newer one that you have just pushed, add --chart-version"
    };
    format!("This result is for version {} of the chart{hint}", chart.version)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_version_that_was_pushed_again_is_awaited_until_its_content_is_accepted() {
        for (moved, is_chosen) in [(Some("1.1.0"), false), (Some("1.2.0"), true), (None, false)] {
            let message = "The repository has other content".to_owned();
            let conditions = json!([{
                "type": "Following", "status": "False", "reason": "TagMoved", "message": message,
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            }]);
            let status = ReleaseStatus {
                chart: Some(ChartStatus {
                    range: "1.x".into(),
                    version: "1.1.0".into(),
                    moved_version: moved.map(Into::into),
                    ..ChartStatus::default()
                }),
                conditions: serde_json::from_value(conditions).unwrap(),
                ..ReleaseStatus::default()
            };
            let expected = if is_chosen { Arrival::Chosen } else { Arrival::Awaited(message) };
            assert_eq!(ChartVersion("1.1.0".into()).arrival(Some("1.x"), &status), expected);
        }
    }

    #[test]
    fn only_the_version_itself_ends_the_wait() {
        let failing = json!([{
            "type": "Following", "status": "False", "reason": "LookupFailing", "message": "The registry is down",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }]);
        // The status is for the range `1.x`, and 1.3.0 is withdrawn.
        for (range, has, wanted, is_failing, expected) in [
            (Some("1.x"), "1.1.0", "1.1.0", false, "Chosen"),
            (Some("1.x"), "v1.1.0", "1.1.0", true, "Chosen"),
            (Some("1.x"), "1.1.0+b7", "1.1.0_b7", false, "Chosen"),
            (Some("1.x"), "1.3.0", "1.3.0", false, "Chosen"),
            (Some("1.x"), "1.1.0+b7", "1.1.0+b8", false, "Awaited"),
            (
                Some("1.x"),
                "1.9.0",
                "1.10.0",
                false,
                "Awaited(\"The Release has version 1.9.0, not 1.10.0. The controller",
            ),
            (Some("1.x"), "1.0.0", "1.1.0", true, "The registry is down"),
            (Some("1.x"), "", "1.1.0", false, "Awaited(\"The Release has no version yet"),
            (Some("1.1.0"), "1.2.0", "1.1.0", false, "Awaited"),
            (Some("1.x"), "1.2.0", "1.1.0", false, "Overtaken"),
            (Some("1.x"), "1.2.0", "1.3.0", false, "is withdrawn"),
            (Some("1.x"), "1.2.0", "2.0.0", false, "excludes version"),
            (Some("1.x"), "1.2.0", "1.4.0-rc.1", false, "excludes version"),
            (Some("2.x"), "1.2.0", "1.2.0", false, "excludes version"),
            (None, "", "1.1.0", false, "needs a Release with spec.chart"),
        ] {
            let withdrawn = json!([{ "chart": "web", "version": "1.3.0" }]);
            let chart = ChartStatus {
                range: "1.x".to_owned(),
                version: has.to_owned(),
                withdrawn_versions: serde_json::from_value(withdrawn).unwrap(),
                ..ChartStatus::default()
            };
            let status = ReleaseStatus {
                chart: (!has.is_empty()).then_some(chart),
                conditions: if is_failing {
                    serde_json::from_value(failing.clone()).unwrap()
                } else {
                    Vec::new()
                },
                ..ReleaseStatus::default()
            };
            let found = format!("{:?}", wanted.parse::<ChartVersion>().unwrap().arrival(range, &status));
            assert!(found.contains(expected), "{range:?} {has} {wanted}: {found}");
        }
        for text in ["", "1.x", "^1.2.3", "latest"] {
            assert!(text.parse::<ChartVersion>().is_err(), "{text}");
        }
    }
}
