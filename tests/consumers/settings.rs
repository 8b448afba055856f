//! What the real Flux does with the settings of a Release, where the model knows nothing: objects, hooks and Secrets.

use http::Method;
use serde_json::{Value, json};
use test_bed::{Behaviour, Generation, Process, Registry};
use test_support::fixtures::collection;

use crate::consumers::story::{Story, crd};

/// The HelmReleases of the Release `web`.
const MIDDLE: &str = "bootstrap-app";
const INNER: &str = "bootstrap-app-app";

/// Binds the Release `web`, and returns the agent of its cluster.
fn deliver(story: &Story, spec: Value) -> Process {
    story.create_release("web", spec);
    story.bind("edge", "web");
    story.controller.start();
    story.next_chart("edge");
    story.connect_with_agent("edge")
}

/// Waits until the Target reports a failure whose message contains `part`, and returns the message.
fn until_failed(story: &Story, part: &str) -> String {
    story.until_installed_is("Release", "web", "Failed");
    let mut message = String::new();
    story.until(&format!("the Target's message contains {part:?}"), || {
        message = story.until_installed_is("Target", "edge", "Failed");
        message.contains(part)
    });
    message
}

/// Makes Flux reconcile a HelmRelease at once, as `flux reconcile` does. `token` must be new.
fn request(story: &Story, name: &str, annotations: &[&str], token: &str) {
    let pairs: Vec<_> = annotations.iter().map(|it| format!("reconcile.fluxcd.io/{it}={token}")).collect();
    let pairs = pairs.iter().map(String::as_str);
    story.kubectl(
        &["annotate", "--overwrite", "helmrelease", name].into_iter().chain(pairs).collect::<Vec<_>>(),
    );
}

/// Lets Flux make its next attempt now, and waits for its end.
fn retry(story: &Story, token: &str) {
    request(story, INNER, &["requestedAt"], token);
    story.until("Flux has tried again", || {
        story.get("HelmRelease", INNER)["status"]["lastHandledReconcileAt"] == token
    });
}

fn in_apps(story: &Story, kind: &str) -> Vec<Value> {
    story.items(&collection(kind, &story.apps()))
}

#[test]
fn an_object_of_another_owner_is_only_taken_with_take_ownership() {
    let Some(story) = Story::new("foreign") else { return };
    story.send(Method::POST, "/api/v1/namespaces", &json!({ "metadata": { "name": story.apps() } }));
    let foreign = ["first", "second"].map(|name| {
        let map = json!({ "metadata": { "name": name }, "data": { "owner": "another team" } });
        story.send(Method::POST, &collection("ConfigMap", &story.apps()), &map)
    });
    let assert_refused = |name: &str| {
        let message = until_failed(&story, &format!("ConfigMap \"{name}\""));
        assert!(message.contains("has another owner") && message.contains("takeOwnership"), "{message}");
        let maps = in_apps(&story, "ConfigMap");
        assert!(
            foreign.iter().all(|map| maps.iter().any(|it| it["metadata"] == map["metadata"])),
            "{maps:?}"
        );
    };
    let _agent = deliver(&story, json!({ "values": { "name": "first" } }));
    assert_refused("first");

    story.edit("Release", "web", json!({ "values": { "name": "own" } }));
    story.until_installed_is("Release", "web", "UpToDate");
    story.edit("Release", "web", json!({ "values": { "name": "second" } }));
    assert_refused("second");

    story.edit("Release", "web", json!({ "helm": { "takeOwnership": true } }));
    story.until_installed_is("Release", "web", "UpToDate");
    assert_eq!(story.values("second")["name"], "second");
}

#[test]
fn a_chart_whose_schema_cannot_be_loaded_is_installed_once_its_release_skips_that() {
    let Some(story) = Story::new("schema") else { return };
    let schema = json!({ "properties": { "name": { "$ref": format!("http://127.0.0.1:{}/name.json", test_bed::free_port()) } } });
    let metadata = json!({ "apiVersion": "v2", "name": "strict", "version": "1.0.0" }).to_string();
    let package = test_support::components::tgz(&[
        ("strict/Chart.yaml", metadata.as_bytes()),
        ("strict/values.schema.json", schema.to_string().as_bytes()),
        ("strict/templates/map.yaml", b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: strict}\n"),
    ]);
    let chart = oci_registry::Artifact::chart(metadata, package, &std::collections::BTreeMap::new());
    story.publish(async |it| it.client.push(&it.endpoint, "apps/strict", "1.0.0", &chart).await.unwrap());
    story.create_version("strict", "strict", "1.0.0");
    let _agent =
        deliver(&story, json!({ "componentVersionRef": { "name": "strict" }, "values": { "name": "a" } }));
    until_failed(&story, "schema");
    story.edit("Release", "web", json!({ "helm": { "disableSchemaValidation": true } }));
    story.until_installed_is("Release", "web", "UpToDate");
    assert!(in_apps(&story, "ConfigMap").iter().any(|it| it["metadata"]["name"] == "strict"));
}

#[test]
fn a_failed_test_keeps_the_workload_and_names_the_field_that_turns_tests_off() {
    let Some(mut story) = Story::new("chart-test") else { return };
    story.play("failing-test:1.0.0", Behaviour::Crashing);
    let _agent = deliver(&story, json!({ "values": { "image": "web", "test": "failing-test" } }));
    until_failed(&story, "spec.helm.test");
    let serving = || {
        let pods = story.pods().into_iter().filter(|pod| pod["metadata"]["name"] != "test");
        pods.map(|mut pod| pod["metadata"]["uid"].take()).collect::<Vec<_>>()
    };
    let before = serving();
    assert_eq!(before.len(), 1);
    retry(&story, "again");

    story.edit("Release", "web", json!({ "helm": { "test": false } }));
    story.until_installed_is("Release", "web", "UpToDate");
    assert_eq!(serving(), before);
}

#[test]
fn a_failed_install_hook_is_never_skipped_and_runs_again_after_an_edit_or_on_request() {
    let Some(mut story) = Story::new("hook") else { return };
    story.play("first-hook:1.0.0", Behaviour::Crashing);
    story.play("second-hook:1.0.0", Behaviour::Crashing);
    let hooks = |story: &Story| {
        let line = |pod: Value| json!([pod["spec"]["containers"][0]["image"], pod["status"]["phase"]]);
        story.pods().into_iter().map(line).collect::<Vec<_>>()
    };
    let _agent = deliver(&story, json!({ "values": { "hook": "first-hook" } }));
    let message = until_failed(&story, "An install hook failed");
    assert!(message.contains(&format!("flux reconcile helmrelease {MIDDLE} --force")), "{message}");
    retry(&story, "again");
    assert_eq!(in_apps(&story, "ConfigMap"), [Value::Null; 0], "the retry has skipped the hook");

    story.edit("Release", "web", json!({ "values": { "hook": "second-hook" } }));
    until_failed(&story, "An install hook failed");
    assert!(hooks(&story).contains(&json!(["second-hook:1.0.0", "Failed"])), "{:?}", hooks(&story));
    assert_eq!(in_apps(&story, "ConfigMap"), [Value::Null; 0], "the edit has skipped the hook");

    story.play("second-hook:1.0.0", Behaviour::Ready);
    request(&story, MIDDLE, &["requestedAt", "forceAt"], "now");
    story.until_installed_is("Release", "web", "UpToDate");
    assert!(hooks(&story).contains(&json!(["second-hook:1.0.0", "Succeeded"])), "{:?}", hooks(&story));
    assert_eq!(in_apps(&story, "ConfigMap")[0]["data"]["revision"], "1");
}

#[test]
fn an_installation_with_slow_pods_still_runs_its_post_install_hook() {
    for (namespace, is_edited) in [("slow", false), ("slow-edit", true)] {
        let Some(mut story) = Story::new(namespace) else { return };
        story.play("slow:1.0.0", Behaviour::Crashing);
        let values = json!({ "image": "slow", "afterInstall": true });
        let _agent = deliver(&story, json!({ "values": values, "helm": { "timeout": "20s" } }));
        if is_edited {
            story.until("Helm waits for the Pod", || !story.pods().is_empty());
            story.edit("Release", "web", json!({ "values": { "image": "web" } }));
        } else {
            story.until_installed_is("Release", "web", "Failed");
            story.until("the installation has failed", || {
                story.get("HelmRelease", INNER)["status"]["history"][0]["status"] == "failed"
            });
            story.play("slow:1.0.0", Behaviour::Ready);
            retry(&story, "again");
        }
        story.until_installed_is("Release", "web", "UpToDate");
        assert!(has_run_post_install_hook(&story), "{namespace}");
    }
}

fn has_run_post_install_hook(story: &Story) -> bool {
    in_apps(story, "Secret").iter().any(|it| it["metadata"]["name"] == "after-install")
}

#[test]
fn an_installation_runs_its_post_install_hook_although_helm_controller_crashes_twice() {
    let Some(mut story) = Story::with_own_flux("crash") else { return };
    story.play("slow:1.0.0", Behaviour::Crashing);
    let _agent = deliver(&story, json!({ "values": { "image": "slow", "afterInstall": true } }));
    story.until("Helm has created the Pod", || !story.pods().is_empty());
    let mut crashed = 0;
    for pods in [Behaviour::Crashing, Behaviour::Ready] {
        story.until("Helm waits for the Pod in a new attempt", || {
            let inner = story.get("HelmRelease", INNER);
            let conditions = inner["status"]["conditions"].to_string();
            inner["metadata"]["annotations"][solar_report::POST_INSTALL_ANNOTATION] == "true"
                && inner["status"]["lastAttemptedGeneration"].as_i64() > Some(crashed)
                && conditions.contains("Running 'install' action")
        });
        crashed = story.get("HelmRelease", INNER)["status"]["lastAttemptedGeneration"].as_i64().unwrap();
        story.crash_helm_controller(|story| story.play("slow:1.0.0", pods));
    }
    story.until_installed_is("Release", "web", "UpToDate");
    assert!(has_run_post_install_hook(&story));
}

#[test]
fn the_record_of_a_running_repetition_survives_an_upgrade_of_its_release_chart() {
    let Some(mut story) = Story::new("repetition") else { return };
    story.play("hook:1.0.0", Behaviour::Crashing);
    story.play("stuck:1.0.0", Behaviour::Crashing);
    let _agent = deliver(&story, json!({ "values": { "hook": "hook", "image": "stuck" } }));
    until_failed(&story, "An install hook failed");
    story.play("hook:1.0.0", Behaviour::Ready);
    let force = |token: &str| {
        let revision = || story.get("HelmRelease", MIDDLE)["status"]["history"][0]["version"].as_i64();
        let before = revision();
        request(&story, MIDDLE, &["requestedAt", "forceAt"], token);
        story.until("the release chart is upgraded", || revision() > before);
    };
    let is_pending = || {
        let records = story.items(&collection("Secret", "repetition"));
        let mut labels = records.iter().map(|it| &it["metadata"]["labels"]);
        labels.any(|it| it["name"] == INNER && it["status"] == "pending-install")
    };
    force("first");
    story.until("the repetition waits for its Pod", is_pending);
    force("second");
    assert!(is_pending());
}

#[test]
fn a_read_only_agent_reports_no_success_without_the_hook_and_its_remedy_runs_the_hook() {
    let Some(mut story) = Story::new("skipped-hook") else { return };
    story.play("late:1.0.0", Behaviour::Crashing);
    let values = json!({ "image": "late", "afterInstall": true });
    story.create_release("web", json!({ "values": values, "helm": { "timeout": "20s" } }));
    story.bind("edge", "web");
    story.controller.start();
    story.next_chart("edge");
    let agent = story.connect_with_flags("edge", &["--read-only"]);
    story.until("Helm has created the Pod", || !story.pods().is_empty());
    story.until("the installation has failed", || {
        story.get("HelmRelease", INNER)["status"]["history"][0]["status"] == "failed"
    });
    story.play("late:1.0.0", Behaviour::Ready);
    retry(&story, "again");
    let health = || story.get("TargetReport", "edge")["spec"]["releases"][0]["health"].take();
    let lacks_hooks = || {
        health()["reason"] == "NotUpdated" && health()["message"].to_string().contains("post-install hooks")
    };
    story.until("the report names the hooks", lacks_hooks);
    assert!(!has_run_post_install_hook(&story));

    let reporter = || story.get("TargetReport", "edge")["spec"]["reporter"].take();
    let first = reporter();
    drop(agent);
    let _agent = story.connect_with_flags("edge", &["--read-only"]);
    story.until("another process reports", || reporter() != first);
    assert!(lacks_hooks(), "{}", health());

    story.kubectl(&["delete", "secrets", "--selector", &format!("owner=helm,name={INNER}")]);
    retry(&story, "without-records");
    story.until("the workload is healthy", || health()["state"] == "Healthy");
    assert!(has_run_post_install_hook(&story));
}

#[test]
fn problems_with_a_secret_are_reported_by_name_and_its_content_stays_on_the_cluster() {
    const PRIVATE: &str = "swordfish";
    let Some(story) = Story::new("secrets") else { return };
    let references = json!([
        { "kind": "Secret", "name": "login" },
        { "kind": "Secret", "name": "login", "valuesKey": "password", "targetPath": "auth.password" },
    ]);
    // The chart has a post-install hook, so the agent repeats a failed installation, after a pause as long as the timeout.
    let (values, helm) = (json!({ "name": "web", "user": "nobody" }), json!({ "timeout": "20s" }));
    let agent = deliver(&story, json!({ "values": values, "valuesFrom": references, "helm": helm }));
    let store = |token: &str, data: Value| {
        story.apply(&json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login" }, "stringData": data }));
        request(&story, INNER, &["requestedAt"], token);
    };
    let assert_reported = |part: &str| {
        until_failed(&story, part);
        let objects = [("TargetReport", "edge"), ("Target", "edge"), ("Release", "web")];
        let objects = objects.map(|(kind, name)| story.get(kind, name).to_string());
        let has_leaked =
            objects.into_iter().chain([agent.log(), story.controller.log()]).any(|it| it.contains(PRIVATE));
        assert!(!has_leaked, "the content of the Secret has left the cluster at {part:?}");
    };
    assert_reported("'secrets/login' with key 'values.yaml': the object does not exist");
    store("key", json!({ "values.yaml": "user: admin" }));
    assert_reported("'secrets/login' with key 'password': the key does not exist");
    // Flux reads it as `--set` does, and quotes what follows the comma.
    store("comma", json!({ "values.yaml": "user: admin", "password": format!("a,{PRIVATE}") }));
    assert_reported("'secrets/login' with key 'password': its content cannot be used");
    assert!(story.get("HelmRelease", INNER)["status"].to_string().contains(PRIVATE));
    // The API server quotes the invalid name.
    store("name", json!({ "values.yaml": format!("name: {PRIVATE}_"), "password": "a" }));
    assert_reported("Flux's message may quote a Secret");

    store("right", json!({ "values.yaml": "user: admin", "password": format!("a\\,{PRIVATE}") }));
    story.until_installed_is("Release", "web", "UpToDate");
    let values = story.values("web");
    assert!(values["user"] == "admin" && values["auth"]["password"] == format!("a,{PRIVATE}"));
}

#[test]
fn crds_create_adds_missing_crds_and_never_changes_one_that_exists() {
    let Some(story) = Story::new("crds") else { return };
    let origins = || {
        ["widgets", "gadgets"].map(|plural| {
            let path =
                format!("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{plural}.charts.test");
            let mut stored = story.send(Method::GET, &path, &Value::Null);
            stored["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["description"].take()
        })
    };
    story.apply(&crd("Widget", "cluster"));
    story.create_version("operator", "operator", "1.0.0");
    let _agent = deliver(
        &story,
        json!({ "componentVersionRef": { "name": "operator" }, "helm": { "crds": "Create" } }),
    );
    story.until_installed_is("Release", "web", "UpToDate");
    assert_eq!(origins(), ["cluster", "chart"]);

    for (policy, expected) in [("Create", "cluster"), ("CreateReplace", "chart")] {
        story.edit("Release", "web", json!({ "helm": { "crds": policy }, "values": { "message": policy } }));
        story.until_installed_is("Release", "web", "UpToDate");
        assert_eq!(origins(), [expected, "chart"], "{policy}");
    }
}

#[test]
fn two_releases_label_one_namespace_and_it_outlives_them() {
    let Some(mut story) = Story::new("labels") else { return };
    for name in ["a", "b"] {
        story.create_release(
            name,
            json!({ "uniqueName": name, "helm": { "namespaceLabels": { name: "yes" } } }),
        );
        story.bind("edge", name);
    }
    let labels = |story: &Story| {
        let namespace =
            story.send(Method::GET, &format!("/api/v1/namespaces/{}", story.apps()), &Value::Null);
        assert_eq!(namespace["status"]["phase"], "Active");
        ["a", "b"].map(|key| namespace["metadata"]["labels"][key] == "yes")
    };
    story.controller.start();
    let chart = story.next_chart("edge");
    story.connect("edge", &chart);
    assert_eq!(labels(&story), [true, true]);

    story.edit("Release", "a", json!({ "values": { "message": "two" } }));
    assert_eq!(story.follow("edge"), ["upgraded bootstrap-a-app"]);
    assert_eq!(labels(&story), [true, true]);
    story.delete("ReleaseBinding", "edge-a");
    assert_eq!(story.follow("edge"), ["uninstalled bootstrap-a-app: removed"]);
    assert_eq!(labels(&story), [false, true]);
    story.edit("Release", "b", json!({ "helm": null }));
    assert_eq!(story.follow("edge"), [""; 0]);
    assert_eq!(labels(&story), [false, false]);
}

#[test]
fn the_value_mirror_switches_a_running_cluster_to_another_registry_without_an_upgrade() {
    let Some(mut story) = Story::new("mirror") else { return };
    let Some(site) = Registry::builder(Generation::Three).start() else { return };
    story.create_release("web", json!({ "values": { "image": "web" } }));
    story.bind("edge", "web");
    story.controller.start();
    let chart = story.next_chart("edge");
    story.connect("edge", &chart);
    let (objects, pods) = (story.objects(), story.pods());

    story.switch_to_mirror(&site);
    assert_eq!(story.resume("edge"), [""; 0]);
    assert_eq!(story.report("edge"), ["app is Installed"]);
    assert_eq!((story.objects(), story.pods()), (objects, pods));
}

#[test]
fn a_team_with_limits_only_has_the_rights_of_its_account_and_only_reads_its_own_secrets() {
    const TEAM: &str = "limits-team";
    let Some(mut story) = Story::new("limits") else { return };
    story.controller = story.controller.args([format!("--watch-namespace={TEAM}")]);
    let (apps, group) = (story.apps(), solar_api::GROUP);
    for namespace in [TEAM, &apps] {
        story.kubectl(&["create", "namespace", namespace]);
    }
    story.kubectl(&["create", "serviceaccount", "team"]);
    for name in ["team-login", "other-login"] {
        story.kubectl(&[
            "create",
            "secret",
            "generic",
            name,
            &format!("--from-literal=values.yaml=user: {name}"),
        ]);
    }
    let from =
        ["ReleaseBinding", "Release"].map(|kind| json!({ "group": group, "kind": kind, "namespace": TEAM }));
    let to = ["Target", "ComponentVersion", "Registry"].map(|kind| json!({ "group": group, "kind": kind }));
    let limits = json!({ "namespaces": [apps], "serviceAccountName": "team", "valuesFromPrefix": "team-" });
    story.create("ReferenceGrant", "team", json!({ "from": from, "to": to, "limits": limits }));
    let path = |plural: &str| format!("/apis/{group}/v1alpha1/namespaces/{TEAM}/{plural}");
    let reading = |name: &str| json!([{ "kind": "Secret", "name": name }]);
    let release = json!({
        "componentVersionRef": { "name": "app", "namespace": "limits" }, "targetNamespace": apps, "values": { "name": "web" },
        "valuesFrom": reading("team-login"), "helm": { "storageNamespace": apps, "serviceAccountName": "helm-controller" },
    });
    let binding =
        json!({ "releaseRef": { "name": "web" }, "targetRef": { "name": "edge", "namespace": "limits" } });
    for (kind, plural, spec) in
        [("Release", "releases", release), ("ReleaseBinding", "releasebindings", binding)]
    {
        let object = json!({ "apiVersion": format!("{group}/v1alpha1"), "kind": kind, "metadata": { "name": "web" }, "spec": spec });
        story.send(Method::POST, &path(plural), &object);
    }
    story.controller.start();
    story.next_chart("edge");
    let _agent = story.connect_with_agent("edge");
    story.until_installed_is("Target", "edge", "Failed");
    story.kubectl(&["wait", "helmrelease", INNER, "--for=jsonpath={.spec.serviceAccountName}=team"]);

    let roles = "/apis/rbac.authorization.k8s.io/v1/namespaces";
    let binding = json!({
        "metadata": { "name": "team" },
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" },
        "subjects": [{ "kind": "ServiceAccount", "name": "team", "namespace": "limits" }],
    });
    story.send(Method::POST, &format!("{roles}/{apps}/rolebindings"), &binding);
    request(&story, INNER, &["requestedAt", "resetAt"], "allowed");
    story.until_installed_is("Target", "edge", "UpToDate");
    assert_eq!(story.values("web")["user"], "team-login");

    story.send(
        Method::PATCH,
        &path("releases/web"),
        &json!({ "spec": { "valuesFrom": reading("other-login") } }),
    );
    let message = story.until_condition("Target", "edge", "Ready", "HeldBack");
    assert!(message.contains("spec.valuesFrom[0].name must begin with team-"), "{message}");
    assert_eq!(story.values("web")["user"], "team-login");
}

#[test]
fn a_repeated_variable_installs_once_the_chart_is_applied_on_the_client() {
    let Some(story) = Story::new("client-side") else { return };
    let twice = json!([{ "op": "add", "path": "/spec/template/spec/containers/0/env", "value": [{ "name": "A" }, { "name": "A" }] }]);
    let patches = json!([{ "patch": twice.to_string(), "target": { "kind": "Deployment" } }]);
    let helm = json!({ "patches": patches, "serverSideApply": false });
    let _agent = deliver(&story, json!({ "values": { "image": "web" }, "helm": helm }));
    story.until_installed_is("Release", "web", "UpToDate");
    assert_eq!(story.pods()[0]["spec"]["containers"][0]["env"][1]["name"], "A");
}

#[test]
fn a_broken_patch_stays_a_failure_when_flux_calls_its_retry_a_success() {
    let Some(story) = Story::new("broken-patch") else { return };
    let _agent = deliver(&story, json!({ "values": { "name": "web" } }));
    story.until_installed_is("Release", "web", "UpToDate");
    let patch = |path: &str| {
        let operations = json!([{ "op": "replace", "path": path, "value": "x" }]).to_string();
        json!({ "helm": { "patches": [{ "patch": operations, "target": { "kind": "ConfigMap" } }] } })
    };
    story.edit("Release", "web", patch("/missing/field"));
    until_failed(&story, "/missing/field");
    retry(&story, "again");
    // Flux can take the request for drift in the release chart, which is `Installing` while it corrects that.
    story.until("a new report has the failure", || {
        story.solar(&["report", "edge", "--flux-namespace", "broken-patch"]).contains("state: Failed")
    });

    story.edit("Release", "web", patch("/data/release"));
    story.until_installed_is("Release", "web", "UpToDate");
}

#[test]
fn a_chart_with_its_own_namespace_is_installed_with_its_hooks_on_the_server_and_on_the_client() {
    for (namespace, on_server) in [("own-server", true), ("own-client", false)] {
        let Some(story) = Story::new(namespace) else { return };
        let spec = json!({ "values": { "ownNamespace": true }, "helm": { "serverSideApply": on_server } });
        let _agent = deliver(&story, spec);
        story.until_installed_is("Release", "web", "UpToDate");
        assert!(
            in_apps(&story, "Secret").iter().any(|it| it["metadata"]["name"] == "after-install"),
            "{namespace}"
        );

        story.edit("Release", "web", json!({ "values": { "name": "web" } }));
        story.until_installed_is("Release", "web", "UpToDate");
        assert_eq!(story.get("HelmRelease", INNER)["spec"]["install"]["disableTakeOwnership"], true);
    }
}

#[test]
fn a_failing_delete_hook_keeps_the_workload_and_the_report_names_the_remedy() {
    let Some(mut story) = Story::new("farewell") else { return };
    story.play("farewell:1.0.0", Behaviour::Crashing);
    let _agent = deliver(&story, json!({ "values": { "farewell": "farewell" } }));
    story.until_installed_is("Release", "web", "UpToDate");
    story.delete("ReleaseBinding", "edge-web");
    story.until("the report has the remedy", || {
        story.get("TargetReport", "edge")["spec"]["releases"]
            .to_string()
            .contains("spec.uninstall.disableHooks")
    });
    assert_eq!(in_apps(&story, "ConfigMap").len(), 1);

    story.edit("HelmRelease", INNER, json!({ "uninstall": { "disableHooks": true } }));
    story.until("the workload is uninstalled", || in_apps(&story, "ConfigMap").is_empty());
}
