//! An upgrade runs the new agent beside the old one, until the new one has reported.
//!
//! The controller takes two reporters that take turns and disagree for two clusters. So the new agent reports under the name of
//! the old one while both run, and under its own afterwards.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};

use super::Agent;
use super::token::NAME;

/// The pause between two looks for the other agent.
const PAUSE: Duration = Duration::from_secs(5);

/// Selects the Pods of the agent.
pub(crate) fn own_pods() -> ListParams {
    ListParams::default().labels(&format!("app.kubernetes.io/name={NAME}"))
}

/// Returns whether the cluster has several Pods of the agent that have not ended. Without proof, it has not.
pub(super) async fn has_company(agent: &Agent) -> bool {
    let Ok(client) = (agent.cluster)().await else { return false };
    let listed = Api::<Pod>::namespaced(client, &agent.flux_namespace).list(&own_pods()).await;
    let has_ended = |pod: &Pod| {
        matches!(pod.status.as_ref().and_then(|it| it.phase.as_deref()), Some("Succeeded" | "Failed"))
    };
    listed.is_ok_and(|pods| pods.iter().filter(|it| !has_ended(it)).count() > 1)
}

/// Completes when the other agent has ended.
pub(super) async fn until_alone(agent: &Agent) {
    loop {
        tokio::time::sleep(PAUSE).await;
        if !has_company(agent).await {
            return;
        }
    }
}
