//! Problems in clusters: the controller reports them, recovers, and loses nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use http::Request;
use serde_json::{Value, json};
use test_bed::Cluster;
use test_support::program::{self, Log, Program};
use test_support::status_edits::{edits, without_volatile_fields};
use test_support::test_cluster::{AuditedApiServer, ServerKind, TestCluster, name};

use crate::servers::gate::Gate;
use crate::servers::metrics::Scraped;
use crate::servers::pipeline::{bind_profiles, delete_everything, touch, until_settled};
use crate::servers::proxy::Proxy;
use crate::servers::webhook::{self, Webhook};

/// A single process that must survive outages which would cost it the Lease.
pub const ALONE: [&str; 1] = ["--leader-elect=false"];

/// The sum of all samples of `name` with these labels at `/metrics`.
fn sum(program: &Program, name: &str, labels: &[(&str, &str)]) -> f64 {
    Scraped::read(&program::get(&program.metrics, "/metrics").1).sum(name, labels)
}

pub fn until_logged(cluster: &TestCluster, log: &Log, says: &str) {
    cluster.until(&format!("{says:?} is logged"), Some(log), || log.text().contains(says));
}

pub fn no_change_is_lost_when_connections_are_cut_repeatedly(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "cut") else { return };
    cluster.install_namespaces();
    let proxy = Proxy::start(&cluster, "run");
    proxy.cut_every(30);
    let program = cluster.run_with(&proxy.kubeconfig, &ALONE);
    let until_watched = |times: f64| {
        cluster.until(
            &format!("the watch of Releases has been opened {times} times"),
            Some(&program.log),
            || {
                proxy.connections() >= 12
                    && sum(&program, "solar_api_requests_total", &[("verb", "watch"), ("kind", "Release")])
                        >= times
            },
        );
    };
    // There is one watch for each namespace.
    until_watched(2.0);
    program.signal(test_bed::Signal::STOP);
    proxy.cut_all(&cluster);
    program.signal(test_bed::Signal::CONT);
    cluster.install_examples();
    until_settled(&cluster, &program.log);
    touch(&cluster, "web-next", 5);
    cluster.until("the change has arrived", Some(&program.log), || {
        cluster.is_ready_with_version("staging", 2) && cluster.is_ready_with_version("lab", 2)
    });
    until_watched(4.0);
    // A late binding of the Profile may already have given these Targets a second chart.
    let versions = ["edge-1", "edge-2"].map(|name| {
        let target = cluster.get(&cluster.fleet(&format!("targets/{name}"))).unwrap();
        (name, target["status"]["bootstrapVersion"].as_i64().unwrap())
    });
    // A change while no watch was connected is not lost.
    program.signal(test_bed::Signal::STOP);
    proxy.cut_all(&cluster);
    touch(&cluster, "web-stable", 6);
    program.signal(test_bed::Signal::CONT);
    cluster.until("the change has arrived", Some(&program.log), || {
        versions.iter().all(|(name, version)| cluster.is_ready_with_version(name, version + 1))
    });
    until_settled(&cluster, &program.log);
    // Closed connections are normal: watches reconnect without a log line, and are counted.
    until_watched(5.0);
    delete_everything(&cluster, &program.log);
    assert!(proxy.lost_responses() > 0, "no connection was cut during a request");
}

#[test]
fn rendering_continues_after_an_outage_of_the_api_server() {
    let Some(bed) = AuditedApiServer::start(Cluster::builder()) else { return };
    let mut cluster = TestCluster::over(bed, "restart");
    let gate = Gate::install(&mut cluster);
    cluster.install_crds();
    let program = cluster.run("run", &ALONE);
    gate.hold_pushes();
    cluster.install_examples();
    gate.until_held(&cluster, &program.log, 1);
    let servers = &cluster.api_server().processes;
    servers.api.kill();
    until_logged(&cluster, &program.log, "all actors wait until every kind is listed again");
    // The pushes end during the outage of the API server.
    gate.open(&cluster);
    until_logged(&cluster, &program.log, "Connection refused");
    assert_eq!(program.probe("/healthz").0, 200);
    servers.start_api();
    until_settled(&cluster, &program.log);
    // The API server also fails without etcd.
    servers.etcd.kill();
    servers.start_etcd();
    servers.start_api();
    touch(&cluster, "web-next", 5);
    cluster.until("the change has arrived", Some(&program.log), || {
        cluster.is_ready_with_version("staging", 2) && cluster.is_ready_with_version("lab", 2)
    });
    until_settled(&cluster, &program.log);
    delete_everything(&cluster, &program.log);
}

/// Compacts the whole history of the API server.
fn compact(cluster: &TestCluster) {
    if let Some(server) = cluster.embedded_server() {
        server.compact();
        return;
    }
    let etcd = cluster.api_server().processes.etcd_url();
    let client = kube::Config::new(etcd.parse().unwrap());
    let client = cluster.runtime.block_on(async { kube::Client::try_from(client).unwrap() });
    let ask = |path: &str, body: Value| -> Value {
        let request = Request::post(path).body(body.to_string().into_bytes()).unwrap();
        let answer = cluster.runtime.block_on(client.request_text(request)).unwrap();
        serde_json::from_str(&answer).unwrap()
    };
    let status = ask("/v3/kv/range", json!({ "key": "AA==" }));
    let revision = status["header"]["revision"].as_str().unwrap();
    let compacted = ask("/v3/kv/compaction", json!({ "revision": revision, "physical": true }));
    assert!(compacted["header"].is_object(), "{compacted}");
}

pub fn compacted_changes_and_deletions_are_found_by_a_new_list(kind: ServerKind) {
    // The watch cache of the real API server would keep the compacted history.
    let builder = Cluster::builder().flag("--watch-cache=false");
    let Some(cluster) = TestCluster::without_crds_on(kind, "compacted", builder) else { return };
    cluster.install_crds();
    cluster.install_examples();
    bind_profiles(&cluster);
    let proxy = Proxy::start(&cluster, "run");
    let program =
        cluster.run_with_log_filter("info,solar_controller::actors::watch=debug", &proxy.kubeconfig, &ALONE);
    until_settled(&cluster, &program.log);
    // A watch that is cut before it is open is not resumed, but replaced by a list.
    cluster.until("Releases are watched in both namespaces", Some(&program.log), || {
        sum(&program, "solar_api_requests_total", &[("verb", "watch"), ("kind", "Release"), ("code", "200")])
            >= 2.0
    });
    let lists =
        || cluster.requests("run").iter().filter(|it| it.verb == "list" && it.resource == "releases").count();
    let errors = || sum(&program, "solar_watch_errors_total", &[("kind", "Release")]);
    let (before, errors_before) = (lists(), errors());
    assert!(before > 0);
    // The watches are cut, and the versions from which they would resume are compacted while the program sleeps.
    program.signal(test_bed::Signal::STOP);
    proxy.cut_all(&cluster);
    touch(&cluster, "web-next", 5);
    cluster.delete(&cluster.fleet("releasebindings/edge-1-web-stable"), "Background");
    compact(&cluster);
    program.signal(test_bed::Signal::CONT);
    let watch = format!("watch of Release in {}", cluster.namespace("fleet"));
    cluster.until("the watch fails because its version is too old", Some(&program.log), || {
        let log = program.log.text();
        log.lines()
            .any(|line| line.contains(&watch) && line.contains("too old") && line.contains(": Expired"))
    });
    cluster.until("Releases are listed again", Some(&program.log), || lists() > before);
    cluster.until("all changes have arrived", Some(&program.log), || {
        cluster.is_ready_with_version("staging", 2)
            && cluster.is_ready_with_version("lab", 2)
            && cluster.is_ready_with_version("edge-1", 2)
    });
    assert!(errors() > errors_before);
    until_settled(&cluster, &program.log);
    let binding = cluster.fleet("releasebindings/edge-1-web-stable");
    cluster.until("the binding is gone", Some(&program.log), || cluster.is_gone(&binding));
}

#[test]
fn requests_rejected_by_priority_and_fairness_are_retried() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "fairness") else { return };
    let program = cluster.run("run", &ALONE);
    cluster.install_namespaces();
    cluster.until("the process is ready", Some(&program.log), || program.health("/readyz").0 == 200);
    let api = "/apis/flowcontrol.apiserver.k8s.io/v1";
    let object = |kind: &str, spec: Value| {
        json!({
            "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
            "kind": kind,
            "metadata": { "name": "reject-all" },
            "spec": spec,
        })
    };
    let level = object(
        "PriorityLevelConfiguration",
        json!({
            "type": "Limited",
            "limited": {
                "nominalConcurrencyShares": 0,
                "borrowingLimitPercent": 0,
                "limitResponse": { "type": "Reject" },
            },
        }),
    );
    let schema = object(
        "FlowSchema",
        json!({
            "matchingPrecedence": 10,
            "priorityLevelConfiguration": { "name": "reject-all" },
            "rules": [{
                "subjects": [{ "kind": "User", "user": { "name": cluster.user("run") } }],
                "resourceRules": [{
                    "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": true,
                }],
            }],
        }),
    );
    cluster.ensure(&format!("{api}/prioritylevelconfigurations"), &level);
    cluster.ensure(&format!("{api}/flowschemas"), &schema);
    // Throttling is not an error, so it is not logged.
    let rejected = || sum(&program, "solar_api_requests_total", &[("code", "429")]) > 0.0;
    // Each change triggers an actor that sends requests.
    cluster.install_examples();
    let mut number = 0;
    cluster.until("requests are rejected", Some(&program.log), || {
        number += 1;
        let label = json!({ "metadata": { "labels": { "touched": number.to_string() } } });
        cluster.patch(&cluster.fleet("targets/lab"), &label);
        rejected()
    });
    cluster.delete(&format!("{api}/flowschemas/reject-all"), "Background");
    cluster.delete(&format!("{api}/prioritylevelconfigurations/reject-all"), "Background");
    until_settled(&cluster, &program.log);
    delete_everything(&cluster, &program.log);
}

#[test]
fn writes_rejected_by_an_admission_policy_are_reported_and_retried() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "refused") else { return };
    cluster.install_namespaces();
    let api = "/apis/admissionregistration.k8s.io/v1";
    let policy = json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingAdmissionPolicy",
        "metadata": { "name": "refused" },
        "spec": {
            "failurePolicy": "Fail",
            "matchConstraints": {
                "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": cluster.namespace("fleet") } },
                "resourceRules": [{
                    "apiGroups": ["solar.opendefense.cloud"], "apiVersions": ["*"],
                    "operations": ["CREATE"], "resources": ["rendertasks"],
                }],
            },
            "validations": [{ "expression": "false", "message": "the auditors are on holiday" }],
        },
    });
    let binding = json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": { "name": "refused" },
        "spec": { "policyName": "refused", "validationActions": ["Deny"] },
    });
    cluster.ensure(&format!("{api}/validatingadmissionpolicies"), &policy);
    cluster.ensure(&format!("{api}/validatingadmissionpolicybindings"), &binding);
    let probe = json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1",
        "kind": "RenderTask",
        "metadata": { "name": "probe" },
        "spec": {
            "type": "release",
            "release": {
                "chart": { "name": "by-hand", "version": "v1.0.0" },
                "input": {
                    "component": { "name": "web" },
                    "resources": { "chart": { "repository": "ghcr.io/charts/web", "tag": "1.0.0" } },
                    "entrypoint": { "resourceName": "chart", "type": "helm" },
                },
            },
            "repository": "fleet/probe/by-hand",
            "tag": "v1.0.0",
            "baseURL": cluster.registry,
            "registryRef": { "name": "charts" },
            "ownerKind": "",
            "ownerName": "",
            "ownerNamespace": "",
        },
    });
    cluster.until("the policy is in force", None, || {
        let request =
            Request::post(cluster.fleet("rendertasks?dryRun=All")).header("content-type", "application/json");
        cluster.send(request, &probe).is_err_and(|(_, message)| message.contains("on holiday"))
    });
    let program = cluster.run("run", &ALONE);
    cluster.install_examples();
    until_logged(&cluster, &program.log, "the auditors are on holiday");
    assert!(cluster.list("rendertasks").is_empty() && cluster.tags().is_empty());
    let told: Vec<_> =
        cluster.list("targets").iter().map(|it| it["status"]["conditions"].to_string()).collect();
    assert!(
        told.iter().all(|conditions| !conditions.contains("\"type\":\"Ready\",\"status\":\"True\"")),
        "{told:?}"
    );
    cluster.delete(&format!("{api}/validatingadmissionpolicybindings/refused"), "Background");
    cluster.delete(&format!("{api}/validatingadmissionpolicies/refused"), "Background");
    until_settled(&cluster, &program.log);
    delete_everything(&cluster, &program.log);
}

#[test]
fn writes_rejected_by_an_admission_webhook_or_its_outage_are_reported_and_retried() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "webhook") else { return };
    cluster.install_namespaces();
    let webhook = Webhook::start(&cluster);
    webhook.install(&cluster, &["CREATE", "UPDATE"], &["rendertasks", "targets/status"], 5);
    let program = cluster.run("run", &ALONE);
    cluster.install_examples();
    until_logged(&cluster, &program.log, webhook::REFUSAL);
    webhook.go_away();
    until_logged(&cluster, &program.log, "failed calling webhook");
    assert!(cluster.tags().is_empty() && !cluster.all_ready());
    assert_eq!(program.probe("/healthz").0, 200);
    webhook.allow();
    until_settled(&cluster, &program.log);
    Webhook::uninstall(&cluster);
    delete_everything(&cluster, &program.log);
}

pub fn the_controller_waits_for_missing_crds_and_names_them(kind: ServerKind) {
    let Some(cluster) = TestCluster::without_crds(kind, "late") else { return };
    cluster.install_namespaces();
    let program = cluster.run("run", &[]);
    cluster.until("/readyz names missing kinds", Some(&program.log), || {
        let (code, text) = program.health("/readyz");
        code == 503
            && text.contains("Target is not listed yet\n")
            && text.contains("Registry is not listed yet\n")
    });
    until_logged(&cluster, &program.log, "install the definitions of crds/");
    assert_eq!(program.probe("/healthz").0, 200);
    cluster.install_crds();
    cluster.install_examples();
    until_settled(&cluster, &program.log);
    cluster.until("the process is ready", Some(&program.log), || program.health("/readyz").0 == 200);
}

/// For each row of the table of status changes: the path of an existing object of that kind, in turn. Only
/// tasks and artifacts of releases, because those of bootstrap charts are replaced with each version.
fn edited(cluster: &TestCluster) -> Vec<(String, Value)> {
    let mut rounds: BTreeMap<&str, usize> = BTreeMap::new();
    let edits = edits().into_iter().map(|(kind, status)| {
        let plural = format!("{}s", kind.to_lowercase());
        let mut objects = cluster.list(&plural);
        if ["RenderTask", "RenderArtifact"].contains(&kind) {
            objects.retain(|it| it["spec"]["repository"].to_string().contains("/release-"));
        }
        let round = rounds.entry(kind).or_default();
        let object = &objects[*round % objects.len()];
        *round += 1;
        (format!("{plural}/{}", name(object)), status)
    });
    edits.collect()
}

/// Spec and owners of bindings and artifacts, by name.
fn specs_and_owners(cluster: &TestCluster) -> BTreeMap<String, (Value, Value)> {
    let both = ["renderbindings", "renderartifacts"].into_iter().flat_map(|plural| cluster.list(plural));
    both.map(|it| (name(&it).to_owned(), (it["spec"].clone(), it["metadata"]["ownerReferences"].clone())))
        .collect()
}

pub fn manual_changes_with_kubectl_are_reverted(kind: ServerKind) {
    let Some(kubectl) = test_bed::tool("kubectl") else { return };
    let Some(cluster) = TestCluster::new(kind, "by-hand") else { return };
    cluster.install_examples();
    // The examples have no object of this kind.
    let pulls = |kind: &str, spec: Value| {
        let version = "solar.opendefense.cloud/v1alpha1";
        json!({ "apiVersion": version, "kind": kind, "metadata": { "name": "pulls" }, "spec": spec })
    };
    let registry = json!({ "hostname": "pulls.example" });
    cluster.ensure(&cluster.fleet("registries"), &pulls("Registry", registry));
    let binding = json!({ "targetRef": { "name": "edge-1" }, "registryRef": { "name": "pulls" } });
    cluster.ensure(&cluster.fleet("registrybindings"), &pulls("RegistryBinding", binding));
    let program = cluster.run("run", &[]);
    until_settled(&cluster, &program.log);
    let tags = cluster.tags();
    let kubectl = |arguments: &[&str]| {
        let mut command = Command::new(&kubectl);
        command.args(arguments).args(["-n", &cluster.namespace("fleet")]);
        command.env("KUBECONFIG", cluster.path("kubeconfig")).env("HOME", cluster.folder.path());
        let output = command.output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    };
    let all = |plural: &str| -> Vec<String> {
        cluster.list(plural).iter().map(|it| format!("{plural}/{}", name(it))).collect()
    };
    let right = |what: &str| {
        cluster.until(what, Some(&program.log), || {
            cluster.all_ready() && cluster.registry_matches_artifacts() && cluster.tags() == tags
        });
    };

    let finalizers = || -> Vec<BTreeSet<String>> {
        let kinds = ["targets", "releases", "renderartifacts"].into_iter();
        let all = kinds.flat_map(|plural| cluster.list(plural));
        // Their order does not matter.
        all.map(|it| it["metadata"]["finalizers"].as_array().cloned().unwrap_or_default())
            .map(|list| list.iter().map(Value::to_string).collect())
            .collect()
    };
    let before = finalizers();
    for what in all("targets").into_iter().chain(all("releases")).chain(all("renderartifacts")) {
        kubectl(&["patch", &what, "--type=merge", "-p", r#"{"metadata":{"finalizers":null}}"#]);
    }
    cluster.until("the finalizers are restored", Some(&program.log), || finalizers() == before);
    right("everything is as before");

    let before = specs_and_owners(&cluster);
    for what in all("renderbindings").into_iter().chain(all("renderartifacts")) {
        let patch = r#"{"spec":{"registryRef":{"name":"elsewhere"}}}"#;
        kubectl(&["patch", &what, "--type=merge", "-p", patch]);
    }
    cluster.until("the references to the Registry are restored", Some(&program.log), || {
        specs_and_owners(&cluster) == before
    });
    for what in all("renderbindings") {
        kubectl(&["patch", &what, "--type=merge", "-p", r#"{"metadata":{"ownerReferences":null}}"#]);
    }
    cluster.until("the owner references are restored", Some(&program.log), || {
        specs_and_owners(&cluster) == before
    });
    right("the charts are the same");

    for (plural, what) in [("rendertasks", "tasks"), ("renderbindings", "bindings")] {
        let uids = || -> BTreeMap<String, String> {
            let all = cluster.list(plural);
            all.iter().map(|it| (name(it).to_owned(), it["metadata"]["uid"].to_string())).collect()
        };
        let before = uids();
        kubectl(&["delete", plural, "--all", "--wait=false"]);
        cluster.until(&format!("there are new {what} with the same names"), Some(&program.log), || {
            let now = uids();
            now.keys().eq(before.keys()) && now.iter().all(|(name, uid)| before[name] != *uid)
        });
        right("the charts are the same");
    }

    let edited = edited(&cluster);
    let status =
        |path: &str| cluster.get(&cluster.fleet(path)).map(|object| without_volatile_fields(&object));
    let before: BTreeMap<&String, _> = edited.iter().map(|(path, _)| (path, status(path))).collect();
    for (path, written) in &edited {
        let patch = json!({ "status": written }).to_string();
        kubectl(&["patch", path, "--subresource=status", "--type=merge", "-p", &patch]);
    }
    for (path, wanted) in before {
        cluster.until(&format!("the status of {path} is restored"), Some(&program.log), || {
            status(path) == wanted
        });
    }
    until_settled(&cluster, &program.log);
    for target in cluster.list("targets") {
        let url = target["status"]["chartURL"].as_str().unwrap();
        let chart = url.strip_prefix(&format!("oci://{}/", cluster.registry));
        assert!(cluster.tags().contains(chart.unwrap()), "{url}");
    }
    delete_everything(&cluster, &program.log);
}
