//! Waits for the evidence that a cluster is connected: it reports, and its Flux can pull.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use solar_api::{ChartState, Target, TargetReport};
use solar_cluster::get;
use solar_core::target_report::{CachedReport, standing};
use solar_core::targets::CachedTarget;
use solar_doctor::pulls::cannot_pull;
use solar_explain::escape;
use solar_report::REQUESTED_AT_ANNOTATION;

use super::{Job, POLL_INTERVAL, note, warning};
use crate::agent::flux;
use crate::agent::token::NAME;
use crate::cli::clusters::bootstrap::is_pushed;

/// What Flux says about the OCIRepository `bootstrap`.
#[derive(Debug, PartialEq)]
enum Pull<'a> {
    /// Flux does not work on it.
    Untried,
    /// Flux has not finished with its current spec, or with the last request.
    Pending,
    Succeeded,
    /// With Flux's message.
    Failed(&'a str),
}

impl<'a> Pull<'a> {
    fn of(source: &'a Value) -> Self {
        let (metadata, status) = (&source["metadata"], &source["status"]);
        let ready = status["conditions"].as_array().into_iter().flatten().find(|it| it["type"] == "Ready");
        let Some(ready) = ready.filter(|_| source["spec"]["suspend"] != true) else { return Self::Untried };
        let request = &metadata["annotations"][REQUESTED_AT_ANNOTATION];
        let is_current = ready["observedGeneration"] == metadata["generation"]
            && (request.is_null() || *request == status["lastHandledReconcileAt"]);
        match ready["status"].as_str() {
            Some("True") if is_current => Self::Succeeded,
            Some("False") if is_current => Self::Failed(ready["message"].as_str().unwrap_or_default()),
            _ => Self::Pending,
        }
    }
}

impl Job<'_> {
    /// Waits for a report that counts, other than the report observed at `outdated`. If this command `owns_pod`, the reports of
    /// an earlier Pod prove nothing.
    pub(super) async fn wait_for_report(
        &self,
        target: &Target,
        outdated: Option<jiff::Timestamp>,
        owns_pod: bool,
        deadline: Duration,
    ) -> Result<TargetReport, String> {
        let (cached, mut shown) = (CachedTarget::from(target), String::new());
        loop {
            let has_earlier_pod = owns_pod && self.cluster.is_replacing_agent().await;
            if !has_earlier_pod && let Ok(Some(report)) = self.find::<TargetReport>().await {
                let cached_report = CachedReport::from(&report);
                let counted = standing(&cached_report, &cached, self.clock.wall());
                if counted.is_ok_and(|(it, _)| Some(it.observed_at) != outdated && it.follows.is_some()) {
                    return Ok(report);
                }
            }
            let state = self.cluster.agent_state().await;
            if self.clock.elapsed() >= deadline {
                let who = if has_earlier_pod {
                    "the earlier agent still runs, because the new one"
                } else {
                    "the cluster"
                };
                return Err(format!(
                    "{who} has not reported within --timeout: {}. Everything is applied. \
                     See `kubectl logs deployment/{NAME} -n {}` on the cluster",
                    escape::line(&state),
                    self.cluster.namespace
                ));
            }
            if state != shown {
                note(&format!("Waiting for the cluster's report: {state}."));
                shown = state;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Fails if Flux cannot pull the bootstrap charts at `url`. Returns whether it has tried.
    pub(super) async fn wait_for_pull(
        &self,
        url: &str,
        has_new_login: bool,
        deadline: Duration,
    ) -> Result<bool, String> {
        let (name, cluster, kind) = (self.name, &self.cluster, flux::oci_repositories());
        let failed = |why: &str| {
            escape::line(&format!(
                "the cluster of Target {name} reports, but cannot pull its charts: {why}. Everything is applied. \
                 Correct that, and run this again. --pull-secret replaces the cluster's login"
            ))
        };
        let target: Target = get(self.management, name).await?;
        let mut source = cluster.bootstrap(&kind).await?.unwrap_or_default();
        // A mirror has no chart before the first `import`.
        let has_chart = is_pushed(&target, url) && source["spec"]["url"] == url;
        for field in ["secretRef", "certSecretRef", "proxySecretRef"] {
            if let Some(secret) = source["spec"][field]["name"].as_str()
                && cluster.get::<Secret>(secret).await?.is_none()
            {
                return Err(failed(&format!("it lacks the Secret {}/{secret}", cluster.namespace)));
            }
        }
        // Flux's last attempt may be older than the chart or the login, and it backs off after a failure.
        let is_current = match Pull::of(&source) {
            Pull::Untried => true,
            Pull::Succeeded => !has_new_login,
            Pull::Pending | Pull::Failed(_) => false,
        };
        if !is_current {
            let annotations = json!({ REQUESTED_AT_ANNOTATION: self.clock.wall_exact().to_string() });
            source = cluster
                .patch_bootstrap(&kind, &json!({ "metadata": { "annotations": annotations } }))
                .await?;
            note("Waiting for Flux to pull.");
        }
        loop {
            match Pull::of(&source) {
                Pull::Pending if self.clock.elapsed() < deadline => {
                    tokio::time::sleep(POLL_INTERVAL).await;
                    source = cluster.bootstrap(&kind).await?.unwrap_or_default();
                    continue;
                }
                Pull::Pending => {
                    return Err(failed("Flux's source-controller has not finished within --timeout"));
                }
                Pull::Failed(why) if cannot_pull(why, has_chart) => return Err(failed(why)),
                Pull::Failed(why) if why.contains("NAME_UNKNOWN") => note("There is no chart to pull yet."),
                Pull::Failed(why) => note(&format!(
                    "There is no chart to pull yet, so the cluster's login is untested. `doctor` checks it once \
                     there is one. Flux says: {why}"
                )),
                Pull::Untried => warning(
                    "Flux has not tried to pull. Check that its source-controller runs, and that the OCIRepository bootstrap is not suspended",
                ),
                Pull::Succeeded => {}
            }
            return Ok(Pull::of(&source) != Pull::Untried);
        }
    }

    /// Says whether the cluster is connected, and what else its `report` shows.
    pub(super) fn conclude(&self, target: &Target, report: TargetReport, has_tried_to_pull: bool) {
        let has_chart = target.status.as_ref().is_some_and(|it| it.chart_url.is_some());
        // The report may be older than Flux's last attempt to pull.
        let is_problem =
            |state: ChartState| has_chart && state.is_problem() && state != ChartState::FetchFailed;
        if let Some(chart) = report.spec.bootstrap.filter(|it| is_problem(it.state)) {
            let why = chart.message.unwrap_or_default();
            warning(&format!("the bootstrap chart is {}: {why}", chart.state.as_str()));
        }
        note(&if has_tried_to_pull {
            format!("Target {} is connected: its cluster reports.", self.name)
        } else {
            format!("The cluster of Target {} reports, but has not pulled.", self.name)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_result_for_the_current_spec_and_the_last_request_counts() {
        for (status, generation, handled, expected) in [
            ("True", 2, "now", Pull::Succeeded),
            ("False", 2, "now", Pull::Failed("why")),
            ("Unknown", 2, "now", Pull::Pending),
            ("True", 1, "now", Pull::Pending),
            ("False", 2, "earlier", Pull::Pending),
        ] {
            let ready = json!({ "type": "Ready", "status": status, "observedGeneration": generation, "message": "why" });
            let mut source = json!({
                "metadata": { "generation": 2, "annotations": { REQUESTED_AT_ANNOTATION: "now" } },
                "status": { "conditions": [ready], "lastHandledReconcileAt": handled },
            });
            assert_eq!(Pull::of(&source), expected, "{source}");
            source["spec"]["suspend"] = true.into();
            assert_eq!(Pull::of(&source), Pull::Untried);
        }
        assert_eq!(Pull::of(&json!({ "status": { "observedGeneration": -1 } })), Pull::Untried);
    }
}
