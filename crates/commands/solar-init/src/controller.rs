//! Finds the controller, or installs it.

use jiff::{SignedDuration, Timestamp};
use kube::api::ListParams;
use serde_json::{Value, json};
use solar_api::GROUP;
use solar_terminal::warning;

use crate::cluster::{CRD, Cluster, OWN_API, SECRET, eventually, text};
use crate::{Image, Job, helm, rights, say};

const MONITORING: &str = "monitoring.coreos.com";
/// How long after its last renewal a Lease shows a controller. It allows for a wrong clock.
const LEASE_AGE: SignedDuration = SignedDuration::from_mins(2);

/// Whether the controller runs, or must be installed.
pub(crate) enum Controller {
    /// It runs, as this Deployment or with this Lease.
    Runs(String),
    /// Helm installs it.
    Missing {
        values: Value,
        flags: &'static [&'static str],
        /// Helm's records of an interrupted `init`, which would block the next installation.
        unfinished: Vec<Value>,
    },
}

impl Controller {
    /// Looks for the controller, and checks what its installation needs.
    pub fn find(job: &Job<'_>) -> Result<Self, String> {
        let (cluster, runtime) = (Cluster(job.connection), &job.connection.runtime);
        let selection = ListParams::default().labels(&format!("owner=helm,name={}", helm::RELEASE));
        // A user who may not read them cannot have begun an installation.
        let records = runtime.block_on(cluster.list(SECRET, helm::NAMESPACE, &selection));
        let unfinished = Some(records.ok().flatten().unwrap_or_default()).filter(|it| is_unfinished(it));
        if unfinished.is_none()
            && let Some(found) = runtime.block_on(running(cluster, job.now))?
        {
            runtime.block_on(check_crds(cluster))?;
            return Ok(Self::Runs(found));
        }
        let image = job.image.ok_or("no controller runs in this cluster: name its image with --image")?;
        runtime.block_on(rights::check(cluster, rights::for_installation(), "install the controller"))?;
        for file in job.values {
            solar_input::bytes(file).map_err(|why| format!("cannot read {}: {why}", file.display()))?;
        }
        let (has_crds, monitoring) = runtime.block_on(async {
            let has_crds = missing_crds(cluster).await?.len() < solar_api::crds().len();
            Ok::<_, String>((has_crds, prometheus(cluster).await?))
        })?;
        let (values, flags) = (values(image, monitoring.as_ref()), helm::flags(job, has_crds)?);
        Ok(Self::Missing { values, flags, unfinished: unfinished.unwrap_or_default() })
    }

    /// Installs it unless it runs, and waits until the API server serves its kinds.
    pub fn install(&self, job: &Job<'_>) -> Result<(), String> {
        let (cluster, runtime) = (Cluster(job.connection), &job.connection.runtime);
        match self {
            Self::Runs(found) => {
                say(&format!("Kept the controller, which has {found}."));
                if !job.values.is_empty() {
                    warning(
                        "--values only counts for a new installation: use `helm upgrade` to change this one",
                    );
                }
            }
            Self::Missing { values, flags, unfinished } => {
                for record in unfinished.iter().filter(|_| !job.is_dry_run) {
                    runtime.block_on(cluster.delete(SECRET, record))?;
                }
                helm::install(job, values, flags)?;
                let alerts = if values["metrics"].is_null() {
                    "without alerts, because the cluster has no Prometheus operator"
                } else {
                    "with its alerts"
                };
                job.report(
                    ["Installed", "install"],
                    format!("the controller in {}, {alerts}", helm::NAMESPACE),
                );
            }
        }
        if job.is_dry_run { Ok(()) } else { runtime.block_on(until_served(cluster, job.namespace)) }
    }
}

/// Returns whether Helm's `records` only show a first installation by `init` that has not succeeded.
fn is_unfinished(records: &[Value]) -> bool {
    let [record] = records else { return false };
    let labels = &record["metadata"]["labels"];
    labels[helm::MARK.0] == helm::MARK.1
        && labels["version"] == "1"
        && matches!(labels["status"].as_str(), Some("pending-install" | "failed"))
}

/// Names the Deployment of a controller, or its Lease if it runs outside the cluster.
async fn running(cluster: Cluster<'_>, now: Timestamp) -> Result<Option<String>, String> {
    let labelled = ListParams::default().labels("app.kubernetes.io/name=solar-controller");
    let deployments = cluster.list(("apps/v1", "Deployment"), "", &labelled).await?;
    let named = ListParams::default().fields(&format!("metadata.name={}", solar_fleet::LEASE));
    // Only an administrator may install a controller, and an administrator can list Leases.
    let leases = cluster.list(("coordination.k8s.io/v1", "Lease"), "", &named).await.ok().flatten();
    Ok(sign_of_life(&deployments.unwrap_or_default(), &leases.unwrap_or_default(), now))
}

fn sign_of_life(deployments: &[Value], leases: &[Value], now: Timestamp) -> Option<String> {
    let name = |it: &Value| format!("{}/{}", text(it, "/metadata/namespace"), text(it, "/metadata/name"));
    let runs = |it: &&Value| {
        let containers = it["spec"]["template"]["spec"]["containers"].as_array();
        containers.into_iter().flatten().any(|it| it["args"][0] == "run")
    };
    let is_held = |it: &&Value| {
        let renewed = text(it, "/spec/renewTime").parse::<Timestamp>();
        !text(it, "/spec/holderIdentity").is_empty()
            && renewed.is_ok_and(|it| now.duration_since(it) < LEASE_AGE)
    };
    let deployment = deployments.iter().find(runs).map(|it| format!("the Deployment {}", name(it)));
    deployment.or_else(|| leases.iter().find(is_held).map(|it| format!("the Lease {}", name(it))))
}

async fn missing_crds(cluster: Cluster<'_>) -> Result<Vec<String>, String> {
    let mut missing = Vec::new();
    for name in solar_api::crds().into_iter().filter_map(|it| it.metadata.name) {
        if cluster.get(CRD, "", &name).await?.is_none() {
            missing.push(name);
        }
    }
    Ok(missing)
}

/// Fails if the API server would refuse the fleet's objects, or drop their fields.
async fn check_crds(cluster: Cluster<'_>) -> Result<(), String> {
    let missing = missing_crds(cluster).await?.into_iter().map(|name| format!("CRD {name} is missing"));
    let outdated = solar_fleet::outdated_crds(&cluster.0.client).await;
    let outdated = outdated.iter().filter(|it| it.subject.ends_with(GROUP));
    match missing.chain(outdated.map(|it| format!("{}: {}", it.subject, it.message))).next() {
        Some(why) => {
            Err(format!("a controller runs, but {why}. Upgrade it to the version of this program first"))
        }
        None => Ok(()),
    }
}

async fn until_served(cluster: Cluster<'_>, namespace: &str) -> Result<(), String> {
    let kinds: Vec<_> = solar_api::crds().into_iter().map(|it| it.spec.names.kind).collect();
    let served = eventually(async || {
        let listed = cluster.send(cluster.0.client.list_api_group_resources(OWN_API)).await;
        let has = |kind: &String| listed.iter().flat_map(|it| &it.resources).any(|it| it.kind == *kind);
        Ok(kinds.iter().all(has).then_some(()))
    });
    served
        .await?
        .ok_or("the API server does not serve the controller's kinds: check the status of its CRDs")?;
    // The first list of a kind is refused until the API server has filled its cache.
    let any = ListParams::default().labels("any");
    for kind in ["Registry", "RegistryBinding"] {
        cluster.list((OWN_API, kind), namespace, &any).await?;
    }
    Ok(())
}

/// Returns the spec of the first Prometheus, or null. Returns `None` if the cluster lacks the CRDs for the alerts.
async fn prometheus(cluster: Cluster<'_>) -> Result<Option<Value>, String> {
    for plural in ["prometheusrules", "servicemonitors"] {
        if cluster.get(CRD, "", &format!("{plural}.{MONITORING}")).await?.is_none() {
            return Ok(None);
        }
    }
    let servers =
        cluster.list((&format!("{MONITORING}/v1"), "Prometheus"), "", &ListParams::default()).await?;
    Ok(Some(servers.into_iter().flatten().next().map(|it| it["spec"].clone()).unwrap_or_default()))
}

/// Returns the Helm values. The alerts get the labels that `prometheus` selects.
fn values(image: &Image, prometheus: Option<&Value>) -> Value {
    let [tag, digest] = [&image.tag, &image.digest].map(|it| it.as_deref().unwrap_or_default());
    let mut values = json!({ "image": { "repository": image.repository, "tag": tag, "digest": digest } });
    if let Some(spec) = prometheus {
        let part = |selector: &str| {
            let mut labels = spec[selector]["matchLabels"].as_object().cloned().unwrap_or_default();
            // The chart sets these itself.
            labels.retain(|key, _| !key.starts_with("app.kubernetes.io/"));
            json!({ "enabled": true, "labels": labels })
        };
        values["metrics"] = json!({
            "perRelease": true,
            "prometheusRule": part("ruleSelector"),
            "serviceMonitor": part("serviceMonitorSelector"),
        });
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_unfinished_first_installation_of_init_is_begun_again() {
        let record = |by: &str, version: &str, status: &str| json!({ "metadata": { "labels": { helm::MARK.0: by, "version": version, "status": status } } });
        let ours = helm::MARK.1;
        for (records, expected) in [
            (vec![], false),
            (vec![record(ours, "1", "pending-install")], true),
            (vec![record(ours, "1", "failed")], true),
            (vec![record(ours, "1", "deployed")], false),
            (vec![record("", "1", "failed")], false),
            (vec![record(ours, "12", "failed")], false),
            (vec![record(ours, "1", "failed"), record(ours, "2", "deployed")], false),
        ] {
            assert_eq!(is_unfinished(&records), expected, "{records:?}");
        }
    }

    #[test]
    fn a_controller_has_a_deployment_or_a_fresh_lease() {
        let metadata = json!({ "namespace": "a", "name": "b" });
        let deployment = |command: &str| json!({ "metadata": metadata, "spec": { "template": { "spec": { "containers": [{ "args": [command] }] } } } });
        let lease = |holder: &str, time: &str| json!({ "metadata": metadata, "spec": { "holderIdentity": holder, "renewTime": format!("2026-01-01T{time}Z") } });
        for (deployments, leases, expected) in [
            (vec![deployment("ui"), deployment("run")], vec![], Some("the Deployment a/b")),
            (vec![deployment("ui")], vec![lease("x", "11:59:50")], Some("the Lease a/b")),
            (vec![], vec![lease("", "11:59:50"), lease("x", "11:00:00")], None),
        ] {
            let now = "2026-01-01T12:00:00Z".parse().unwrap();
            assert_eq!(sign_of_life(&deployments, &leases, now).as_deref(), expected);
        }
    }

    #[test]
    fn the_alerts_get_the_labels_that_prometheus_selects() {
        let image = Image::parse("r.example/c:1").unwrap();
        assert_eq!(
            values(&image, None),
            json!({ "image": { "repository": "r.example/c", "tag": "1", "digest": "" } })
        );
        let spec = json!({ "ruleSelector": { "matchLabels": { "release": "stack", "app.kubernetes.io/name": "a" } } });
        let metrics = &values(&image, Some(&spec))["metrics"];
        assert_eq!(metrics["prometheusRule"], json!({ "enabled": true, "labels": { "release": "stack" } }));
        assert_eq!(metrics["serviceMonitor"], json!({ "enabled": true, "labels": {} }));
    }
}
