//! Finds the controller, and installs or upgrades it.

use std::path::PathBuf;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use kube::api::ListParams;
use serde_json::{Value, json};
use solar_api::GROUP;
use solar_terminal::warning;
use tokio::time::Instant;

use crate::cluster::{CRD, Cluster, OWN_API, SECRET, eventually, text};
use crate::helm::{self, Change};
use crate::logins::{ImageLogin, Logins};
use crate::pods::{self, Start};
use crate::upgrade::Release;
use crate::{Image, Job, rights, say};

const MONITORING: &str = "monitoring.coreos.com";
/// How long after its last renewal a Lease shows a controller. It allows for a wrong clock.
const LEASE_AGE: SignedDuration = SignedDuration::from_mins(2);
/// How long new Pods are watched.
const PATIENCE: Duration = Duration::from_secs(20);

/// What happens to the controller.
pub(crate) struct Controller {
    step: Step,
    /// The login for its image, if its Helm release names one.
    pub login: Option<ImageLogin>,
}

enum Step {
    /// It stays, and has this Deployment or this Lease.
    Keep(String),
    /// The list has Helm's records of an interrupted `init`, which would block the next installation.
    Change(Change, Vec<Value>),
}

/// The Pods that a change replaces, and until when to watch the others.
pub(crate) struct Started {
    replaced: Vec<Value>,
    deadline: Instant,
}

impl Controller {
    /// Looks for the controller, and checks what its installation or its upgrade needs.
    pub fn find(job: &Job<'_>, logins: &Logins) -> Result<Self, String> {
        let (cluster, runtime) = (Cluster(job.connection), &job.connection.runtime);
        let selection = ListParams::default().labels(&format!("owner=helm,name={}", helm::RELEASE));
        // A user who may not read them cannot have begun an installation.
        let records = runtime.block_on(cluster.list(SECRET, helm::NAMESPACE, &selection));
        let records = records.ok().flatten().unwrap_or_default();
        let (is_unfinished, has_release) = (is_unfinished(&records), !records.is_empty());
        let found = match runtime.block_on(running(cluster, job.now))?.filter(|_| !is_unfinished) {
            Some(found) => Self::of_running(job, logins, found, has_release)?,
            None => Self::of_missing(job, logins, if is_unfinished { records } else { Vec::new() })?,
        };
        match &found.step {
            Step::Keep(_) => runtime.block_on(check_crds(cluster))?,
            Step::Change(change, _) if job.is_dry_run || !job.values.is_empty() => change.run(job, true)?,
            Step::Change(..) => {}
        }
        Ok(found)
    }

    fn of_missing(job: &Job<'_>, logins: &Logins, unfinished: Vec<Value>) -> Result<Self, String> {
        let (cluster, runtime) = (Cluster(job.connection), &job.connection.runtime);
        let image = job.image.or(job.published_image.as_ref());
        let image = image.ok_or("no controller runs in this cluster: name its image with --image")?;
        runtime.block_on(rights::check(cluster, rights::for_installation(), "install the controller"))?;
        user_values(job)?;
        let (has_crds, monitoring) = runtime.block_on(async {
            let has_crds = missing_crds(cluster).await?.len() < solar_api::crds().len();
            Ok::<_, String>((has_crds, prometheus(cluster).await?))
        })?;
        let (mut values, login) = (values(image, monitoring.as_ref()), logins.for_image(job, image)?);
        if let Some(login) = &login {
            values["imagePullSecrets"] = json!([{ "name": login.secret() }]);
        }
        let change = Change { is_upgrade: false, values, flags: helm::flags(job, has_crds)? };
        Ok(Self { step: Step::Change(change, unfinished), login })
    }

    fn of_running(job: &Job<'_>, logins: &Logins, found: String, has_release: bool) -> Result<Self, String> {
        let (cluster, runtime) = (Cluster(job.connection), &job.connection.runtime);
        let deployment = runtime.block_on(deployment(cluster))?.unwrap_or_default();
        let is_own = has_release && deployment["metadata"]["namespace"] == helm::NAMESPACE;
        let Some(image) = job.image.filter(|_| is_own) else {
            let running = text(&deployment, "/spec/template/spec/containers/0/image");
            if is_own && !job.values.is_empty() {
                warning("--values only changes a running controller together with --image");
            } else if !job.values.is_empty() || job.image.is_some_and(|it| it.to_string() != running) {
                warning(&format!(
                    "--image and --values only change the Helm release {}/{}: upgrade this controller as you have installed it",
                    helm::NAMESPACE,
                    helm::RELEASE
                ));
            }
            return Ok(Self { step: Step::Keep(found), login: None });
        };
        let flags = helm::flags(job, true)?;
        let release = Release {
            metadata: helm::get(job, "metadata")?,
            values: helm::get(job, "values")?,
            deployment: &deployment,
        };
        let (mut values, login) = (values(image, None), logins.for_image(job, image)?);
        if let Some(login) = &login {
            values["imagePullSecrets"] = release.pull_secrets_with(json!({ "name": login.secret() }));
        }
        if !release.is_outdated(image, &user_values(job)?, &values["imagePullSecrets"]) {
            let login = login.filter(|_| values["imagePullSecrets"] == release.values["imagePullSecrets"]);
            return Ok(Self { step: Step::Keep(found), login });
        }
        release
            .check_version(job.carried.chart.iter().find(|it| it.0 == "Chart.yaml").map_or("", |it| it.1))?;
        runtime.block_on(rights::check(cluster, rights::for_installation(), "upgrade the controller"))?;
        Ok(Self { step: Step::Change(Change { is_upgrade: true, values, flags }, Vec::new()), login })
    }

    /// Makes the change, and waits until the API server serves the controller's kinds.
    pub fn install(&self, job: &Job<'_>) -> Result<Started, String> {
        let (cluster, runtime) = (Cluster(job.connection), &job.connection.runtime);
        let mut started = Started { replaced: Vec::new(), deadline: Instant::now() };
        match &self.step {
            Step::Keep(found) => say(&format!("Kept the controller, which has {found}.")),
            Step::Change(change, unfinished) => {
                if !job.is_dry_run {
                    started = apply(job, change, unfinished)?;
                }
                let (verb, rest) = match (change.is_upgrade, change.values["metrics"].is_null()) {
                    (true, _) => (["Upgraded", "upgrade"], "and its CRDs and roles"),
                    (false, true) => {
                        (INSTALL, "without alerts, because the cluster has no Prometheus operator")
                    }
                    (false, false) => (INSTALL, "with its alerts"),
                };
                job.report(verb, format!("the controller in {}, {rest}", helm::NAMESPACE));
            }
        }
        if !job.is_dry_run {
            runtime.block_on(until_served(cluster, job.namespace))?;
        }
        Ok(started)
    }
}

const INSTALL: [&str; 2] = ["Installed", "install"];

impl Started {
    /// Fails if a Pod of the controller cannot start. A controller outside the cluster has none.
    pub async fn check(&self, cluster: Cluster<'_>) -> Result<(), String> {
        let Some(deployment) = deployment(cluster).await? else { return Ok(()) };
        match pods::watch(cluster, &deployment, &self.replaced, self.deadline).await {
            Start::Failed(why) => return Err(why),
            Start::Ready => say("The controller runs."),
            Start::Pending => {
                say(
                    "No Pod of the controller has started yet. If that lasts, `solar-controller doctor` says why.",
                );
            }
        }
        Ok(())
    }
}

fn apply(job: &Job<'_>, change: &Change, unfinished: &[Value]) -> Result<Started, String> {
    let (cluster, runtime) = (Cluster(job.connection), &job.connection.runtime);
    for record in unfinished {
        runtime.block_on(cluster.delete(SECRET, record))?;
    }
    let before = runtime.block_on(deployment(cluster))?;
    let mut replaced = before.as_ref().map(|it| runtime.block_on(pods::of(cluster, it))).unwrap_or_default();
    change.run(job, false)?;
    let after = runtime.block_on(deployment(cluster))?;
    if before
        .zip(after)
        .is_some_and(|(before, after)| before["spec"]["template"] == after["spec"]["template"])
    {
        replaced.clear();
    }
    let now = Instant::now();
    Ok(Started { replaced, deadline: now.checked_add(PATIENCE).unwrap_or(now) })
}

/// Returns the content of the files of `--values`.
fn user_values(job: &Job<'_>) -> Result<Vec<Value>, String> {
    let read = |file: &PathBuf| {
        let text = solar_input::text(file).map_err(|why| format!("cannot read {}: {why}", file.display()))?;
        // The parser's message quotes the file, which may have a password.
        let documents = serde_saphyr::from_multiple::<Value>(&text);
        documents.map_err(|_| format!("{} is not valid YAML", file.display()))
    };
    Ok(job.values.iter().map(read).collect::<Result<Vec<_>, _>>()?.concat())
}

/// Returns whether Helm's `records` only show a first installation by `init` that has not succeeded.
fn is_unfinished(records: &[Value]) -> bool {
    let [record] = records else { return false };
    let labels = &record["metadata"]["labels"];
    labels[helm::MARK.0] == helm::MARK.1
        && labels["version"] == "1"
        && matches!(labels["status"].as_str(), Some("pending-install" | "failed"))
}

/// Returns the Deployment of a controller.
async fn deployment(cluster: Cluster<'_>) -> Result<Option<Value>, String> {
    let labelled = ListParams::default().labels("app.kubernetes.io/name=solar-controller");
    let all = cluster.list(("apps/v1", "Deployment"), "", &labelled).await?.unwrap_or_default();
    let controllers = all.into_iter().filter(is_controller);
    Ok(controllers.max_by_key(|it| it["metadata"]["namespace"] == helm::NAMESPACE))
}

fn is_controller(deployment: &Value) -> bool {
    let containers = deployment["spec"]["template"]["spec"]["containers"].as_array();
    containers.into_iter().flatten().any(|it| it["args"][0] == "run")
}

/// Names the Deployment of a controller, or its Lease if it runs outside the cluster.
async fn running(cluster: Cluster<'_>, now: Timestamp) -> Result<Option<String>, String> {
    let deployment = deployment(cluster).await?;
    let named = ListParams::default().fields(&format!("metadata.name={}", solar_fleet::LEASE));
    // Only an administrator may install a controller, and an administrator can list Leases.
    let leases = cluster.list(("coordination.k8s.io/v1", "Lease"), "", &named).await.ok().flatten();
    Ok(sign_of_life(deployment.as_ref(), &leases.unwrap_or_default(), now))
}

fn sign_of_life(deployment: Option<&Value>, leases: &[Value], now: Timestamp) -> Option<String> {
    let name = |it: &Value| format!("{}/{}", text(it, "/metadata/namespace"), text(it, "/metadata/name"));
    let is_held = |it: &&Value| {
        let renewed = text(it, "/spec/renewTime").parse::<Timestamp>();
        !text(it, "/spec/holderIdentity").is_empty()
            && renewed.is_ok_and(|it| now.duration_since(it) < LEASE_AGE)
    };
    let deployment = deployment.map(|it| format!("the Deployment {}", name(it)));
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
        Some(why) => Err(format!(
            "a controller runs, but {why}. Upgrade it to the version of this program: pass --image with a new tag or a digest"
        )),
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
            assert_eq!(
                sign_of_life(deployments.iter().find(|it| is_controller(it)), &leases, now).as_deref(),
                expected
            );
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
