//! A new agent, and a new pull Secret, from a chart. Helm stands in for Flux.

use std::ffi::OsStr;

use test_bed::free_port;
use test_support::program::get;

use super::*;

/// A server with the kinds of Flux, which is both the management cluster and the cluster of the Target `lab`.
fn start(case: &str) -> Option<(TestCluster, String)> {
    test_bed::tool("helm")?;
    let cluster = TestCluster::without_crds(ServerKind::Real, case)?;
    cluster.install_crds();
    cluster.install_examples();
    install_flux_kinds(&cluster);
    let namespace = cluster.namespace("fleet");
    Some((cluster, namespace))
}

/// Returns whether the command has succeeded, and all that it has printed.
pub(super) fn run(cluster: &TestCluster, program: impl AsRef<OsStr>, arguments: &str) -> (bool, String) {
    let mut command = Command::new(program);
    command.env("KUBECONFIG", cluster.path("kubeconfig")).env("HOME", cluster.folder.path());
    let output =
        command.current_dir(cluster.folder.path()).args(arguments.split_whitespace()).output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
pub(super) fn assert_says((is_ok, said): (bool, String), expected: bool, text: &str) {
    assert!(is_ok == expected && said.contains(text), "{said}");
}

#[test]
fn the_chart_of_the_agent_keeps_what_connect_has_set_and_connect_keeps_what_the_chart_has_set() {
    let Some((cluster, namespace)) = start("agent-release") else { return };
    let solar = |arguments: &str| run(&cluster, test_support::program::path(), arguments);
    let write = |image: &str| solar(&format!("agent-release --agent-image {image} --output-dir agent"));
    let install = |flags: &str| {
        let line = format!(
            "upgrade --install solar-agent agent/chart -n {namespace} --take-ownership --set target={namespace}/lab {flags}"
        );
        run(&cluster, test_bed::tool("helm").unwrap(), &line)
    };
    let connect = |flags: &str| {
        let kubeconfig = cluster.path("kubeconfig");
        solar(&format!(
            "connect {namespace}/lab --flux-namespace {namespace} --cluster-kubeconfig {} --agent-image old --timeout 1s {flags}",
            kubeconfig.display()
        ))
    };
    let agent = format!("/apis/apps/v1/namespaces/{namespace}/deployments/solar-agent");
    let role = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/roles/solar-agent");
    let secret = format!("/api/v1/namespaces/{namespace}/secrets/solar-agent");
    let state = || {
        [(&agent, "spec"), (&role, "rules"), (&secret, "data")]
            .map(|(path, key)| cluster.get(path).unwrap()[key].take())
    };
    let pod = || cluster.get(&agent).unwrap()["spec"]["template"]["spec"].take();

    assert_says(write("new"), true, "deletionPolicy: Keep");
    assert_says(install(""), false, "The cluster has no agent");
    assert_says(connect("--agent-toleration edge --agent-node-selector pool=a"), false, "has no Pod");
    let mut expected = state();
    assert_says(install(""), true, "deployed");
    expected[0]["template"]["spec"]["containers"][0]["image"] = "new".into();
    assert!(state() == expected, "more than the image has changed: {}", pod());

    // This is how Flux marks the objects of a HelmRelease.
    let releases = format!("/apis/helm.toolkit.fluxcd.io/v2/namespaces/{namespace}/helmreleases");
    let owner = json!({ "apiVersion": "helm.toolkit.fluxcd.io/v2", "kind": "HelmRelease", "metadata": { "name": "owner" } });
    cluster.ensure(&releases, &owner);
    cluster.patch(&agent, &json!({ "metadata": { "labels": { "helm.toolkit.fluxcd.io/name": "owner" } } }));
    assert_says(connect(""), false, "A Release delivers the agent");
    assert_says(connect("--read-only"), false, "readOnly: true");
    assert!(state() == expected, "connect has changed the agent: {}", pod());
    assert_says(connect("--agent-node-selector zone=b"), false, "Updated the settings");
    assert_eq!(pod()["nodeSelector"], json!({ "zone": "b" }));

    std::fs::write(cluster.path("agent/release.yaml"), "# edited file://chart\n").unwrap();
    assert_says(write("newer"), true, "# edited");
    for flags in ["--set readOnly=true", "--reset-values"] {
        assert_says(install(flags), true, "deployed");
        let [spec, rules, _] = state().map(|it| it.to_string());
        assert!(spec.contains("--read-only") && spec.matches("newer").count() == 1, "{flags}: {spec}");
        assert_eq!(rules.matches("patch").count(), 1, "only the token may be patched: {rules}");
    }
    assert_eq!(pod()["nodeSelector"], json!({ "zone": "b" }));

    cluster.delete(&format!("{releases}/owner"), "Background");
    assert_says(connect(""), false, "Updated Deployment solar-agent");
    assert_eq!(pod()["containers"][0]["image"], "old");

    std::fs::write(cluster.path("agent/chart/Chart.yaml"), "name: solar-agent\r\n").unwrap();
    assert_says(write("new"), true, "Replaced the chart");
    std::fs::write(cluster.path("agent/chart/Chart.yaml"), "apiVersion: v2\nname: shop\n").unwrap();
    assert_says(write("new"), false, "has another chart");
}

#[test]
fn the_chart_of_the_agent_keeps_the_mirror_and_the_memory_limit_of_a_cluster() {
    let Some((cluster, namespace)) = start("agent-mirror") else { return };
    let solar = |arguments: &str| run(&cluster, test_support::program::path(), arguments);
    let connect = format!(
        "connect {namespace}/lab --flux-namespace {namespace} --cluster-kubeconfig {} --timeout 1s \
         --agent-image site.test:5000/hub/solar:1",
        cluster.path("kubeconfig").display()
    );
    assert_says(solar(&connect), false, "has no Pod");
    let agent = format!("/apis/apps/v1/namespaces/{namespace}/deployments/solar-agent");
    let containers = || cluster.get(&agent).unwrap()["spec"]["template"]["spec"]["containers"].take();
    let mut raised = containers();
    raised[0]["resources"]["limits"]["memory"] = "1Gi".into();
    cluster.patch(&agent, &json!({ "spec": { "template": { "spec": { "containers": raised } } } }));

    for (image, values, expected) in [
        ("a.test/solar:2", "", ["site.test:5000/hub/solar:2", "1Gi"]),
        ("b.test/solar:3@sha256:ab", "", ["site.test:5000/hub/solar:3@sha256:ab", "1Gi"]),
        ("b.test/solar:4", ",keepMirror=false,resources.limits.memory=2Gi", ["b.test/solar:4", "2Gi"]),
        ("b.test/solar:4", ",resources.limits.memory=3Gi", ["b.test/solar:4", "3Gi"]),
        // A cluster without a mirror follows the chart to another registry. A revert gives it its own limit back.
        ("c.test/team/solar:4", "", ["c.test/team/solar:4", "1Gi"]),
    ] {
        assert_says(
            solar(&format!("agent-release --agent-image {image} --output-dir agent")),
            true,
            "/0/resources",
        );
        let line = format!(
            "upgrade --install solar-agent agent/chart -n {namespace} --take-ownership --set target={namespace}/lab{values}"
        );
        assert_says(run(&cluster, test_bed::tool("helm").unwrap(), &line), true, "deployed");
        let found = containers()[0].take();
        assert_eq!([&found["image"], &found["resources"]["limits"]["memory"]], expected, "{image}");
    }
}

#[test]
fn a_new_agent_is_ready_after_its_first_report_and_shares_the_name_of_the_old_one_while_that_runs() {
    let Some((cluster, namespace)) = start("agent-handover") else { return };
    let (kubeconfig, path) = (write_kubeconfig(&cluster, "lab"), cluster.fleet("targetreports/lab"));
    let report = || cluster.get(&path).unwrap()["spec"].take();
    cluster.patch(&path, &json!({ "spec": { "reporter": "old" } }));
    let pods = format!("/api/v1/namespaces/{namespace}/pods");
    for name in ["old", "new"] {
        let metadata = json!({ "name": name, "labels": { "app.kubernetes.io/name": "solar-agent" } });
        cluster.ensure(
            &pods,
            &json!({ "metadata": metadata, "spec": { "containers": [{ "name": "a", "image": "a" }] } }),
        );
    }
    account(&cluster, "lab", &["--revoke"]);
    let address = format!("127.0.0.1:{}", free_port());
    let agent = Process::new(&test_support::program::path(), &cluster.path("agent.log"))
        .env("SOLAR_AGENT_HEALTH_BIND_ADDRESS", &address)
        .args([
            "agent".to_owned(),
            format!("{namespace}/lab"),
            format!("--flux-namespace={namespace}"),
            format!("--management-kubeconfig={}", kubeconfig.display()),
            format!("--kubeconfig={}", cluster.path("kubeconfig").display()),
        ]);
    agent.start();
    cluster.until("the agent is refused", None, || agent.log().contains("cannot write the report"));
    assert_eq!(get(&address, "/readyz").0, 503);

    write_kubeconfig(&cluster, "lab");
    cluster.until("the agent is ready", None, || get(&address, "/readyz").0 == 200);
    assert!(report()["observedAt"].is_string());
    assert!(report()["agentVersion"].as_str().unwrap().starts_with(env!("CARGO_PKG_VERSION")));
    assert_eq!(report()["reporter"], "old");
    cluster.delete(&format!("{pods}/old"), "Background");
    cluster.until("the agent uses its own name", None, || report()["reporter"] != "old");

    let crd = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/targetreports.solar.opendefense.cloud";
    let mut versions = cluster.get(crd).unwrap()["spec"]["versions"].take();
    let fields = &mut versions[0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
    fields.as_object_mut().unwrap().remove("agentVersion").unwrap();
    cluster.patch(crd, &json!({ "spec": { "versions": versions } }));
    cluster.until("the CRD is an older one", None, || report()["agentVersion"].is_null());
    let last = report();
    cluster.patch(&cluster.fleet("targets/lab"), &json!({ "spec": { "reportInterval": "1s" } }));
    cluster.until("the older CRD gets reports", None, || report()["observedAt"] != last["observedAt"]);
}

#[test]
fn the_recipe_only_switches_to_a_pull_secret_whose_check_has_passed() {
    let Some((cluster, namespace)) = start("pull-switch") else { return };
    let sources = format!("/apis/source.toolkit.fluxcd.io/v1/namespaces/{namespace}/ocirepositories");
    let spec = |name: &str| cluster.get(&format!("{sources}/{name}")).unwrap()["spec"].take();
    let mut wanted = json!({ "url": "oci://registry.example.com/a", "ref": { "tag": "v0.0.4" }, "secretRef": { "name": "old" } });
    let bootstrap = json!({
        "apiVersion": "source.toolkit.fluxcd.io/v1", "kind": "OCIRepository", "metadata": { "name": "bootstrap" }, "spec": wanted,
    });
    cluster.ensure(&sources, &bootstrap);
    let helm = |line: &str| run(&cluster, test_bed::tool("helm").unwrap(), &format!("{line} -n {namespace}"));
    std::os::unix::fs::symlink(
        concat!(env!("CARGO_MANIFEST_DIR"), "/examples/pull-password"),
        cluster.path("recipe"),
    )
    .unwrap();
    let switch = |to: &str| {
        helm(&format!("upgrade --install a recipe/switch --take-ownership --set check={{old,new}},use={to}"))
    };

    assert_says(switch("new"), false, "Nothing was switched");
    assert_says(switch("old"), true, "deployed");
    assert_eq!(
        [&spec("check-new")["url"], &spec("check-new")["secretRef"]["name"]],
        ["oci://registry.example.com/a", "new"]
    );
    for (status, age, passes) in [("False", 0, false), ("True", 1, false), ("True", 0, true)] {
        // Without a subresource, a write of the status counts as a generation.
        let check = format!("{sources}/check-new");
        let generation = cluster.get(&check).unwrap()["metadata"]["generation"].as_i64().unwrap() + 1;
        let ready = json!({ "type": "Ready", "status": status, "observedGeneration": generation - age });
        cluster.patch(&check, &json!({ "status": { "conditions": [ready] } }));
        assert_eq!(spec("bootstrap"), wanted);
        assert_says(switch("new"), passes, if passes { "deployed" } else { "Nothing was switched" });
    }
    assert_says(helm("uninstall a"), true, "uninstalled");
    wanted["secretRef"]["name"] = "new".into();
    assert_eq!(spec("bootstrap"), wanted);
}
