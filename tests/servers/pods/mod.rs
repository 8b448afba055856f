//! The product as it is shipped: the image, the Helm chart and the agent's manifests, in containers.

mod container;

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use solar_api::TargetReportSpec;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use test_bed::{Cluster, Generation, Registry};
use test_support::flux_objects;
use test_support::program::{assert_no_secrets, program};
use test_support::test_cluster::{ServerKind, TestCluster};

use self::container::{Container, Image};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

/// Runs a command that must succeed, and returns what it prints.
fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn as_admin(cluster: &TestCluster, mut command: Command, arguments: &str) -> String {
    command
        .current_dir(ROOT)
        .env("KUBECONFIG", cluster.path("kubeconfig"))
        .env("HOME", cluster.folder.path());
    output(command.args(arguments.split_whitespace()))
}

fn kubectl(cluster: &TestCluster, arguments: &str) -> String {
    as_admin(cluster, Command::new(test_bed::tool("kubectl").unwrap()), arguments)
}

fn apply(cluster: &TestCluster, manifests: &str) {
    let file = cluster.path("manifests.yaml");
    std::fs::write(&file, manifests).unwrap();
    kubectl(cluster, &format!("apply --server-side -f {}", file.display()));
}

/// Starts the containers of `count` Pods in `namespace`. The Pods only exist if Pod Security has admitted them.
fn run_pods(
    cluster: &TestCluster,
    bwrap: &Path,
    image: &Image,
    namespace: &str,
    count: usize,
) -> Vec<Container> {
    let pods = || {
        let list = cluster.get(&format!("/api/v1/namespaces/{namespace}/pods")).unwrap();
        list["items"].as_array().unwrap().clone()
    };
    cluster.until("the Pods are admitted", None, || pods().len() == count);
    pods().iter().map(|pod| Container::start(cluster, bwrap, image, pod)).collect()
}

/// Returns what a cluster would report after it has installed the current chart of `target`.
fn expected_report(cluster: &TestCluster, target: &str) -> TargetReportSpec {
    let target = cluster.get(&cluster.fleet(&format!("targets/{target}"))).unwrap();
    let mut model = SimulatedCluster::default();
    model.install(
        target["status"]["chartURL"].as_str().unwrap_or_default(),
        &StoredCharts(vec![&cluster.store]),
    );
    model.report(false)
}

/// Writes the objects that Flux leaves after it has installed the chart of `target`, which has one release.
fn play_flux(cluster: &TestCluster, target: &str) {
    let report = expected_report(cluster, target);
    let (bootstrap, release) = (report.bootstrap.unwrap(), &report.releases[0]);
    let version = format!("0.0.{}", report.bootstrap_version);
    let levels = [
        (flux_objects::level("bootstrap", &json!({}), &version).to_vec(), &bootstrap.digest),
        (flux_objects::release(&release.name, &version), &release.digest),
    ];
    for (objects, digest) in levels {
        let made_up = text(&objects[0]["status"]["lastAttemptedRevisionDigest"]);
        for object in &objects {
            let object = object.to_string().replace(made_up, digest.as_deref().unwrap());
            let object: Value = serde_json::from_str(&object).unwrap();
            let plural = if object["kind"] == "HelmRelease" { "helmreleases" } else { "ocirepositories" };
            let collection = format!("/apis/{}/namespaces/flux-system/{plural}", text(&object["apiVersion"]));
            cluster.ensure(&collection, &object);
            let status = format!("{collection}/{}/status", text(&object["metadata"]["name"]));
            cluster.patch(&status, &json!({ "status": object["status"] }));
        }
    }
}

#[test]
fn two_replicas_and_the_agent_carry_a_rollout_through_a_change_of_the_leader() {
    let [Some(bwrap), Some(crane), Some(helm)] = ["bwrap", "crane", "helm"].map(test_bed::tool) else {
        return;
    };
    let Some(registry) = Registry::builder(Generation::Three).start() else { return };
    let builder = Cluster::builder().with_pods();
    let Some(cluster) = TestCluster::without_crds_on(ServerKind::Real, "pods", builder) else { return };

    let repository = format!("{}/solar-controller", registry.host());
    let name = format!("{repository}:test");
    output(
        Command::new(format!("{ROOT}/deploy/image.sh")).args([env!("CARGO_BIN_EXE_solar-controller"), &name]),
    );
    let image = Image::pull(&crane, &name, cluster.path("image"));
    for file in ["etc/ssl/certs/ca-certificates.crt", "usr/share/zoneinfo/Europe/Berlin"] {
        assert!(image.root.join(file).is_file(), "the image lacks {file}");
    }

    for namespace in ["solar-system", "flux-system"] {
        let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
        cluster.ensure("/api/v1/namespaces", &json!({ "metadata": { "name": namespace, "labels": labels } }));
    }
    for crd in flux_objects::flux_crds() {
        cluster.ensure("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd);
    }
    let install = format!(
        "install solar-controller deploy/helm/solar-controller -n solar-system --set image.repository={repository},image.tag=test"
    );
    as_admin(&cluster, Command::new(helm), &install);
    let mut replicas = run_pods(&cluster, &bwrap, &image, "solar-system", 2);
    for probe in ["livenessProbe", "readinessProbe"] {
        cluster.until(probe, None, || replicas.iter_mut().all(|replica| replica.passes(probe)));
    }

    let fleet = cluster.namespace("fleet");
    cluster.install_examples_of(|kind| !["Target", "Release", "ReleaseBinding", "Profile"].contains(&kind));
    let rollout = include_str!("../../../examples/06-rollout.yaml")
        .replace("namespace: fleet", &format!("namespace: {fleet}"))
        .replace("namespace: platform", &format!("namespace: {}", cluster.namespace("platform")))
        .replace("soak: 10s", "soak: 1s");
    apply(&cluster, &rollout);
    let chart = |target: &str| expected_report(&cluster, target).releases.pop().and_then(|it| it.digest);
    cluster.until("the canary has the Release", None, || chart("sales-0").is_some());
    for command in [
        format!("agent-account {fleet}/sales-0 --secret"),
        format!("bootstrap {fleet}/sales-0 --agent --agent-image {name}"),
    ] {
        apply(&cluster, &as_admin(&cluster, program(), &command));
    }
    let mut agent = run_pods(&cluster, &bwrap, &image, "flux-system", 1).remove(0);
    cluster.until("the agent reports", None, || {
        agent.assert_running();
        let report = cluster.get(&cluster.fleet("targetreports/sales-0")).unwrap_or_default();
        report["spec"]["observedAt"].is_string()
    });

    let first = chart("sales-0");
    cluster.patch(&cluster.fleet("releases/sales"), &json!({ "spec": { "values": { "replicaCount": 3 } } }));
    cluster.until("the canary has the change", None, || chart("sales-0") != first);
    let changed = chart("sales-0");
    let others = || (1..=4).filter(|number| chart(&format!("sales-{number}")) == changed).count();

    let leads = |replica: &Container| {
        let lease =
            cluster.get("/apis/coordination.k8s.io/v1/namespaces/solar-system/leases/solar-controller");
        lease.is_some_and(|it| {
            it["spec"]["holderIdentity"].as_str().is_some_and(|it| it.starts_with(&replica.pod))
        })
    };
    let mut leader = replicas.remove(replicas.iter().position(leads).unwrap());
    assert_eq!(leader.terminate(), Some(0), "{}", leader.log());
    cluster.until("the standby leads", None, || leads(&replicas[0]));
    assert_eq!(others(), 0, "the canary has not installed the change yet");

    play_flux(&cluster, "sales-0");
    cluster.until("the next batch has the change", None, || others() >= 2);
    assert!(replicas[0].passes("readinessProbe"));
    assert_eq!(agent.terminate(), Some(0), "{}", agent.log());
    for log in [leader.log(), replicas[0].log(), agent.log()] {
        assert_no_secrets(&log);
        assert!(!log.to_lowercase().contains("forbidden"), "a permission is missing: {log}");
        assert!(log.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()), "not JSON: {log}");
        assert!(
            log.lines().all(|line| line.matches(r#""target":"#).count() == 1),
            "a key is repeated: {log}"
        );
    }
}
