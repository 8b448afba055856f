//! Watches whether the controller's Pods start.

use std::time::Duration;

use kube::api::ListParams;
use serde_json::Value;
use tokio::time::Instant;

use crate::cluster::{Cluster, text};

const PAUSE: Duration = Duration::from_millis(500);

/// How far the Pods have come.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Pending,
    Ready,
    /// One of them cannot start, for this reason.
    Failed(String),
}

/// Returns the Pods of `deployment`. A user who may not list them gets none.
pub(crate) async fn of(cluster: Cluster<'_>, deployment: &Value) -> Vec<Value> {
    let labels = deployment["spec"]["selector"]["matchLabels"].as_object().into_iter().flatten();
    let labels: Vec<_> = labels.map(|(key, value)| format!("{key}={}", text(value, ""))).collect();
    let selection = ListParams::default().labels(&labels.join(","));
    let listed = cluster.list(("v1", "Pod"), text(deployment, "/metadata/namespace"), &selection).await;
    listed.ok().flatten().unwrap_or_default()
}

/// Looks at the Pods of `deployment` but the `replaced` ones, until one is ready or has failed, or until the `deadline`.
pub(crate) async fn watch(
    cluster: Cluster<'_>,
    deployment: &Value,
    replaced: &[Value],
    deadline: Instant,
) -> Start {
    loop {
        let mut pods = of(cluster, deployment).await;
        pods.retain(|pod| replaced.iter().all(|it| it["metadata"]["uid"] != pod["metadata"]["uid"]));
        match judge(&pods) {
            Start::Pending if deadline.saturating_duration_since(Instant::now()) > PAUSE => {
                tokio::time::sleep(PAUSE).await;
            }
            start => return start,
        }
    }
}

fn judge(pods: &[Value]) -> Start {
    let mut start = Start::Pending;
    for pod in pods
        .iter()
        .filter(|it| it["metadata"]["deletionTimestamp"].is_null() && it["status"]["phase"] != "Failed")
    {
        let [first, main] =
            ["initContainerStatuses", "containerStatuses"].map(|it| pod["status"][it].as_array());
        if let Some(why) = first.into_iter().chain(main).flatten().find_map(fault) {
            let (namespace, name) = (text(pod, "/metadata/namespace"), text(pod, "/metadata/name"));
            return Start::Failed(format!("the controller's Pod {namespace}/{name} {why}"));
        }
        if main.is_some_and(|all| all.iter().all(|it| it["ready"] == true)) {
            start = Start::Ready;
        }
    }
    start
}

/// Returns why the container with this `status` does not run, unless it may yet start by itself.
fn fault(status: &Value) -> Option<String> {
    let (reason, message) = (text(status, "/state/waiting/reason"), text(status, "/state/waiting/message"));
    let end = match reason {
        "ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull" => {
            return Some(format!(
                "cannot pull its image {} ({reason}: {message}). Correct --image, or its login in the file of --pull-config. \
                 To replace a login, first delete its Secret in that namespace, and this Pod",
                text(status, "/image")
            ));
        }
        "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
            return Some(format!("cannot start ({reason}: {message})"));
        }
        "CrashLoopBackOff" => &status["lastState"]["terminated"],
        _ => Some(&status["state"]["terminated"]).filter(|it| it.is_object() && it["exitCode"] != 0)?,
    };
    let parts = [reason, text(end, "/reason"), text(end, "/message")].map(str::to_owned);
    let parts = parts.into_iter().chain(end["exitCode"].as_i64().map(|it| format!("exit code {it}")));
    Some(format!(
        "crashes ({}). Read its log, and check that the image is built for the node's architecture",
        parts.filter(|it| !it.is_empty()).collect::<Vec<_>>().join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_that_cannot_start_outweighs_a_ready_one() {
        let pod = |status: Value| json!({ "metadata": { "namespace": "a", "name": "b" }, "status": { "containerStatuses": [status] } });
        let waiting = |reason: &str| {
            let end = json!({ "terminated": { "reason": "Error", "exitCode": 255 } });
            pod(
                json!({ "image": "c:1", "state": { "waiting": { "reason": reason, "message": "401" } }, "lastState": end }),
            )
        };
        let (ready, mut leaving) = (pod(json!({ "ready": true })), waiting("ErrImagePull"));
        leaving["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        for (pods, expected) in [
            (vec![], "Pending"),
            (
                vec![json!({}), waiting("ContainerCreating"), pod(json!({ "state": { "running": {} } }))],
                "Pending",
            ),
            (vec![leaving, ready.clone()], "Ready"),
            (
                vec![ready, waiting("ImagePullBackOff")],
                "Pod a/b cannot pull its image c:1 (ImagePullBackOff: 401)",
            ),
            (vec![waiting("CrashLoopBackOff")], "crashes (CrashLoopBackOff, Error, exit code 255)"),
            (vec![pod(json!({ "state": { "terminated": { "exitCode": 1 } } }))], "crashes (exit code 1)"),
            (vec![waiting("CreateContainerConfigError")], "cannot start"),
        ] {
            let found = format!("{:?}", judge(&pods));
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }
}
