//! The recipe in `examples/cluster-api`, with its own account. One kube-apiserver is both clusters.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use test_support::test_cluster::{ServerKind, TestCluster};

const RECIPE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster-api");
const FLEET: &str = "/apis/solar.opendefense.cloud/v1alpha1/namespaces/fleet";

/// Installs a kind without a schema.
fn install_kind(cluster: &TestCluster, [group, version, kind, plural]: [&str; 4]) {
    let schema =
        json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
    let versions = json!([{ "name": version, "served": true, "storage": true, "schema": schema }]);
    let names = json!({ "kind": kind, "plural": plural });
    let spec = json!({ "group": group, "scope": "Namespaced", "names": names, "versions": versions });
    let crd = json!({ "metadata": { "name": format!("{plural}.{group}") }, "spec": spec });
    cluster.ensure("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd);
    cluster.until("the kind is served", None, || {
        cluster.get(&format!("/apis/{group}/{version}/{plural}")).is_some()
    });
}

fn add_cluster(cluster: &TestCluster, name: &str, labels: Value, is_initialized: bool) {
    let object = json!({
        "apiVersion": "cluster.x-k8s.io/v1beta2", "kind": "Cluster", "metadata": { "name": name, "labels": labels },
        "status": { "initialization": { "controlPlaneInitialized": is_initialized } },
    });
    cluster.ensure("/apis/cluster.x-k8s.io/v1beta2/namespaces/clusters/clusters", &object);
}

#[test]
fn the_recipe_connects_each_new_cluster_with_its_own_rights() {
    let Some(kubectl) = test_bed::tool("jq").and_then(|_| test_bed::tool("kubectl")) else { return };
    let Some(cluster) = TestCluster::without_crds(ServerKind::Real, "enrolment") else { return };
    cluster.install_crds();
    install_kind(&cluster, ["cluster.x-k8s.io", "v1beta2", "Cluster", "clusters"]);
    install_kind(&cluster, ["source.toolkit.fluxcd.io", "v1", "OCIRepository", "ocirepositories"]);
    install_kind(&cluster, ["helm.toolkit.fluxcd.io", "v2", "HelmRelease", "helmreleases"]);
    let (admin, home) = (cluster.path("kubeconfig"), cluster.folder.path());
    let as_admin = |line: &str| {
        let mut command = Command::new(&kubectl);
        command.env("KUBECONFIG", &admin).env("HOME", home).current_dir(RECIPE);
        let output = command.args(shlex::split(line).unwrap()).output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    for namespace in ["fleet", "clusters", "flux-system"] {
        as_admin(&format!("create namespace {namespace}"));
    }
    as_admin("apply -k .");
    as_admin(&format!(
        "create secret generic new-kubeconfig -n clusters '--from-file=value={}'",
        admin.display()
    ));
    as_admin(
        "create secret docker-registry charts-pull -n fleet --docker-server=registry.example.com --docker-username=a --docker-password=b",
    );
    let registry = json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Registry", "metadata": { "name": "charts" },
        "spec": { "hostname": "registry.example.com", "solarSecretRef": { "name": "push" }, "targetPullSecretName": "charts-pull" },
    });
    cluster.ensure(&format!("{FLEET}/registries"), &registry);
    let ring = || json!({ "ring": "canary" });
    add_cluster(&cluster, "lacks-secret", ring(), true);
    add_cluster(&cluster, "new", ring(), true);
    add_cluster(&cluster, "starting", ring(), false);
    add_cluster(&cluster, "unlabelled", json!({}), true);

    let mut own: Value = serde_json::from_slice(&fs::read(&admin).unwrap()).unwrap();
    own["users"][0]["user"] = json!({ "token": as_admin("create token solar-enrol -n solar-enrol").trim() });
    fs::write(cluster.path("own"), own.to_string()).unwrap();
    let programs = [Path::new(env!("CARGO_BIN_EXE_solar-controller")), &kubectl];
    let [first, second] = programs.map(|it| it.parent().unwrap().display());
    let enrol = || {
        let mut command = Command::new(format!("{RECIPE}/enrol.sh"));
        command.env("PATH", format!("{first}:{second}:{}", std::env::var("PATH").unwrap()));
        command.env("KUBECONFIG", cluster.path("own")).env("HOME", home);
        let output = command
            .args(["--agent-image=image", "--pull-secret=charts-pull", "--timeout=1s"])
            .output()
            .unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };

    // No agent runs here, so `connect` gets as far as its wait for a report.
    let (code, said) = enrol();
    assert!(code == Some(1) && said.contains("Cluster clusters/lacks-secret is not connected"), "{said}");
    assert!(said.contains("Everything is applied") && !said.contains("orbidden"), "{said}");
    assert_eq!(said.matches("Connecting ").count(), 2, "{said}");
    assert_eq!(as_admin("get targets -n fleet -l ring=canary -o jsonpath={.items[*].metadata.name}"), "new");
    as_admin("get secret charts-pull solar-agent -n flux-system");

    as_admin("delete cluster lacks-secret -n clusters");
    // The first report is from a cluster that was replaced since.
    for (time, expected) in [("2020-01-01T00:00:00Z", 1), ("2999-01-01T00:00:00Z", 0)] {
        cluster.patch(&format!("{FLEET}/targetreports/new"), &json!({ "spec": { "observedAt": time } }));
        let (code, said) = enrol();
        assert_eq!(
            (code, said.contains("Connecting clusters/new")),
            (Some(expected), expected == 1),
            "{said}"
        );
    }
}
