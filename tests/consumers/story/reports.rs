//! Compares the report of the real cluster with the one that a simulated cluster would send.

use flux_model::Charts as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};
use solar_api::{ChartState, ReportedChart, TargetReport, TargetReportSpec};
use solar_controller::cli::dev::cluster::entry;
use solar_report::{BOOTSTRAP, Flux};

use super::{Story, text};

/// Returns a line for each release, such as `shop waits for db`, with the digest of its release chart.
fn summary(report: &TargetReportSpec) -> Vec<(String, Option<String>)> {
    let line = |it: &ReportedChart| match &it.waits_for {
        Some(dependency) => format!("{} waits for {dependency}", it.name),
        None if it.is_handed_over => format!("{} is handed over", it.name),
        None => format!("{} is {:?}", it.name, it.state),
    };
    let mut lines: Vec<_> = report.releases.iter().map(|it| (line(it), it.digest.clone())).collect();
    lines.sort();
    lines
}

impl Story {
    /// Stores a report for `target`, and returns a line for each release. With Flux, it is the real report, once that
    /// agrees with the model's.
    #[allow(clippy::disallowed_methods, reason = "the controller runs in real time")]
    pub fn report(&self, target: &str) -> Vec<String> {
        let report = if self.has_flux() { self.until_reports_agree() } else { self.predicted_report() };
        let lines = summary(&report).into_iter().map(|(line, _)| line).collect();
        let spec = TargetReportSpec { observed_at: Some(Time(jiff::Timestamp::now())), ..report };
        self.apply(&json!(TargetReport::new(target, spec)));
        lines
    }

    /// Waits until the real report says what the model predicts, and returns it.
    pub(super) fn until_reports_agree(&self) -> TargetReportSpec {
        let (predicted, mut real) = (self.predicted_report(), TargetReportSpec::default());
        self.until(&format!("the cluster reports {:?}", summary(&predicted)), || {
            let name = |object: &Value| text(&object["metadata"]["name"]);
            let releases = self.list("HelmRelease").iter().map(|it| (name(it), it.into())).collect();
            let sources = self.list("OCIRepository").iter().map(|it| (name(it), it.into())).collect();
            real = solar_report::report(Flux { releases: &releases, sources: &sources });
            real.bootstrap_version == predicted.bootstrap_version && summary(&real) == summary(&predicted)
        });
        real
    }

    fn predicted_report(&self) -> TargetReportSpec {
        // The Pods of a simulated cluster are never slow.
        let releases = self.model.releases().map(|release| match release.workload {
            Some(workload) if !self.remote.is_ready(workload) => {
                ReportedChart { state: ChartState::Installing, ..entry(release, false) }
            }
            _ => entry(release, false),
        });
        let bootstrap = ReportedChart {
            name: BOOTSTRAP.to_owned(),
            state: ChartState::Installed,
            digest: Some(self.followed.clone()),
            ..ReportedChart::default()
        };
        TargetReportSpec {
            bootstrap_version: self.model.version().unwrap().try_into().unwrap(),
            bootstrap: Some(bootstrap),
            template_version: Some(solar_core::charts::content::TEMPLATE_VERSION.into()),
            releases: releases.collect(),
            ..TargetReportSpec::default()
        }
    }
}
