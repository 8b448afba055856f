//! The accounts of agents, and reports on a server that tracks the time of writes. Both need kube-apiserver.

mod connect;
mod logins;
mod upgrades;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use test_bed::{Cluster, Process};
use test_support::program::program;
use test_support::test_cluster::{AuditedApiServer, ServerKind, TestCluster};

/// Runs `agent-account`, and returns what it prints.
fn account(cluster: &TestCluster, target: &str, flags: &[&str]) -> String {
    let mut command = program();
    command.args(["agent-account", &format!("{}/{target}", cluster.namespace("fleet"))]).args(flags);
    let output = command.arg("--kubeconfig").arg(cluster.path("kubeconfig")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn write_kubeconfig(cluster: &TestCluster, target: &str) -> PathBuf {
    let path = cluster.path(&format!("agent-{target}"));
    std::fs::write(&path, account(cluster, target, &[])).unwrap();
    path
}

/// Returns the error of a kubectl command.
fn refusal(kubeconfig: &Path, arguments: &str) -> Option<String> {
    let mut kubectl = Command::new(test_bed::tool("kubectl").unwrap());
    kubectl.env("KUBECONFIG", kubeconfig).env("HOME", kubeconfig.parent().unwrap());
    let output = kubectl.args(arguments.split(' ')).output().unwrap();
    (!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap())
}

#[test]
fn an_agent_can_only_use_its_own_report_target_and_account() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "agent-roles") else { return };
    cluster.install_examples();
    let [own, _] = ["edge-1", "edge-2"].map(|target| write_kubeconfig(&cluster, target));
    let patch = r#"--type=merge -p {"spec":{"bootstrapVersion":1}}"#;
    cluster.until("the role takes effect", None, || refusal(&own, "get target edge-1").is_none());
    for allowed in [
        "create token solar-agent-edge-1",
        &format!("patch targetreport edge-1 {patch}"),
        "get targets --field-selector=metadata.name=edge-1",
    ] {
        assert_eq!(refusal(&own, allowed), None, "{allowed}");
    }
    for forbidden in [
        &format!("patch targetreport edge-2 {patch}"),
        &format!("patch targetreport edge-1 --subresource=status {patch}"),
        &format!("patch target edge-1 {patch}"),
        "delete targetreport edge-1",
        "get targetreport edge-2",
        "get target edge-2",
        "get targets",
        "get releases",
        "get secrets",
        "create token solar-agent-edge-2",
    ] {
        let refusal = refusal(&own, forbidden).unwrap_or_default();
        assert!(refusal.contains("orbidden"), "{forbidden}: {refusal}");
    }
    assert!(refusal(&own, "auth can-i create targetreports").is_some());
}

#[test]
fn an_agent_outlives_a_revoked_token_and_continues_with_a_renewed_one() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "agent-token") else { return };
    cluster.install_examples();
    cluster.patch(&cluster.fleet("targets/lab"), &json!({ "spec": { "reportInterval": "1s" } }));
    let kubeconfig = write_kubeconfig(&cluster, "lab");
    let token = std::fs::read_to_string(&kubeconfig).unwrap();
    let token = serde_saphyr::from_str::<Value>(&token).unwrap()["users"][0]["user"]["token"].take();
    let agent = Process::new(Path::new(env!("CARGO_BIN_EXE_solar-controller")), &cluster.path("agent.log"))
        .args([
            "agent".to_owned(),
            format!("{}/lab", cluster.namespace("fleet")),
            format!("--management-kubeconfig={}", kubeconfig.display()),
            format!("--kubeconfig={}", cluster.path("kubeconfig").display()),
        ]);
    agent.start();
    let report = || cluster.get(&cluster.fleet("targetreports/lab")).unwrap()["spec"].take();
    cluster.until("the agent reports", None, || report()["bootstrap"]["state"] == "Failed");

    assert!(account(&cluster, "lab", &["--revoke"]).contains("is deleted"));
    cluster.until("the agent is refused", None, || agent.log().contains("cannot write the report"));
    let last = report();
    write_kubeconfig(&cluster, "lab");
    cluster.until("the agent reports again", None, || report() != last);
    assert!(!agent.log().contains(token.as_str().unwrap()), "the log has the token");
}

#[test]
fn an_account_that_may_not_patch_the_target_still_revokes_and_gets_a_warning() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "agent-revoke") else { return };
    cluster.install_examples();
    let (fleet, admin) = (cluster.namespace("fleet"), cluster.path("kubeconfig"));
    let limited = write_kubeconfig(&cluster, "edge-1");
    account(&cluster, "lab", &[]);
    for command in [
        "create role revoker --verb=delete --resource=serviceaccounts,roles,rolebindings".to_owned(),
        format!("create rolebinding revoker --role=revoker --serviceaccount={fleet}:solar-agent-edge-1"),
    ] {
        assert_eq!(refusal(&admin, &format!("{command} -n {fleet}")), None);
    }
    cluster.until("the role takes effect", None, || refusal(&limited, "auth can-i delete roles").is_none());
    let mut command = program();
    let ran =
        command.args(["agent-account", "lab", "--revoke", "--kubeconfig"]).arg(&limited).output().unwrap();
    let said = String::from_utf8_lossy(&ran.stderr);
    assert!(ran.status.success() && said.contains("key is not forgotten"), "{said}");
    assert!(cluster.is_gone(&format!("/api/v1/namespaces/{fleet}/serviceaccounts/solar-agent-lab")));
}

#[test]
fn a_shortened_token_gets_a_warning_and_a_permanent_one_comes_from_a_secret() {
    let builder = Cluster::builder().with_tokens().flag("--service-account-max-token-expiration=24h");
    let Some(bed) = AuditedApiServer::start(builder) else { return };
    let cluster = TestCluster::over(bed, "short-token");
    cluster.install_crds();
    cluster.install_examples();
    let fleet = cluster.namespace("fleet");
    let start = |flag: &str| {
        let mut command = program();
        command
            .args(["agent-account", &format!("{fleet}/lab"), flag, "--kubeconfig"])
            .arg(cluster.path("kubeconfig"));
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    };
    for (flag, is_shortened) in [("--duration=365d", true), ("--duration=1h", false)] {
        let said = String::from_utf8(start(flag).wait_with_output().unwrap().stderr).unwrap();
        assert_eq!(said.contains("to 86400 seconds") && said.contains("--permanent"), is_shortened, "{said}");
    }

    let kubeconfig = String::from_utf8(start("--permanent").wait_with_output().unwrap().stdout).unwrap();
    let secret = cluster.get(&format!("/api/v1/namespaces/{fleet}/secrets/solar-agent-lab")).unwrap();
    assert_eq!(secret["metadata"]["annotations"]["kubernetes.io/service-account.name"], "solar-agent-lab");
    let kubeconfig = serde_saphyr::from_str::<Value>(&kubeconfig).unwrap();
    let token = STANDARD.encode(kubeconfig["users"][0]["user"]["token"].as_str().unwrap());
    assert!(secret["data"]["token"] == token, "the kubeconfig lacks the token of the Secret");
    let report = cluster.get(&cluster.fleet("targetreports/lab")).unwrap();
    assert_eq!(report["metadata"]["annotations"], Value::Null, "no expiry is announced");
}

#[test]
fn a_report_from_the_future_counts_from_its_arrival_even_after_a_restart() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "agent-clock") else { return };
    cluster.install_examples();
    cluster.patch(&cluster.fleet("targets/lab"), &json!({ "spec": { "reportInterval": "1s" } }));
    account(&cluster, "lab", &[]);
    cluster.patch(
        &cluster.fleet("targetreports/lab"),
        &json!({ "spec": { "observedAt": "2999-01-01T00:00:00Z" } }),
    );
    let report = cluster.get(&cluster.fleet("targetreports/lab")).unwrap();
    let mut writes = report["metadata"]["managedFields"].as_array().unwrap().iter();
    let arrival = writes.find(|it| it["fieldsV1"]["f:spec"]["f:observedAt"].is_object()).unwrap()["time"]
        .as_str()
        .unwrap();
    let program = cluster.run("run", &[]);
    let condition = |path: &str, type_| cluster.condition(path, type_).unwrap_or_default();
    cluster.until("the cluster is silent", Some(&program.log), || {
        condition("targets/lab", "Installed")[1] == "Silent"
    });
    assert!(condition("targets/lab", "Installed")[2].contains(&format!("since {arrival}")));
    cluster.until("the report has a problem", None, || {
        condition("targetreports/lab", "Problem")[1] == "ClockAhead"
    });
}

/// Installs the two kinds of Flux that `connect` applies, without a schema.
fn install_flux_kinds(cluster: &TestCluster) {
    for (group, version, kind, plural) in [
        ("source.toolkit.fluxcd.io", "v1", "OCIRepository", "ocirepositories"),
        ("helm.toolkit.fluxcd.io", "v2", "HelmRelease", "helmreleases"),
    ] {
        let schema =
            json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
        let crd = json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": { "name": format!("{plural}.{group}") },
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": { "kind": kind, "plural": plural },
                "versions": [{ "name": version, "served": true, "storage": true, "schema": schema }],
            },
        });
        cluster.ensure("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd);
        let path = format!("/apis/{group}/{version}/{plural}");
        cluster.until("the kind is served", None, || cluster.get(&path).is_some());
    }
}

/// Returns `token` with a start so early that its renewal is due. The API server would refuse it.
fn aged(token: &str) -> String {
    let claims = token.split('.').nth(1).unwrap();
    let mut changed: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).unwrap()).unwrap();
    changed["iat"] = json!(changed["iat"].as_i64().unwrap() - 2 * 365 * 86_400);
    token.replace(claims, &URL_SAFE_NO_PAD.encode(changed.to_string()))
}

#[test]
fn connect_installs_an_agent_that_reports_and_renews_its_token_until_it_is_revoked() {
    // Other tests need a server without the kinds of Flux.
    let Some(cluster) = TestCluster::without_crds(ServerKind::Real, "connect") else {
        return;
    };
    cluster.install_crds();
    cluster.install_examples();
    let (namespace, admin) = (cluster.namespace("fleet"), cluster.path("kubeconfig"));
    let registry = json!({ "hostname": "registry.example.com", "solarSecretRef": { "name": "push" } });
    let registry = json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Registry", "metadata": { "name": "own" }, "spec": registry,
    });
    cluster.ensure(&cluster.fleet("registries"), &registry);
    let connect = |target: &str, flags: &[&str]| {
        let mut command = program();
        command.args(["connect", target, "-n", &namespace, "--flux-namespace", &namespace, "--registry=own"]);
        command.args(["--agent-image=image", "--label=ring=canary"]).args(flags);
        let output =
            command.arg("--kubeconfig").arg(&admin).arg("--cluster-kubeconfig").arg(&admin).output().unwrap();
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    };
    let assert_fails = |target: &str, why: &str| {
        let (is_ok, said) = connect(target, &["--timeout=1s"]);
        assert!(!is_ok && said.contains(why), "{said}");
    };
    assert_fails("new", "has no Flux");
    install_flux_kinds(&cluster);
    assert!(connect("new", &["--dry-run"]).0);
    assert!(cluster.is_gone(&cluster.fleet("targets/new")));
    assert_fails("new", "has no Pod");
    assert_eq!(cluster.get(&cluster.fleet("targets/new")).unwrap()["metadata"]["labels"]["ring"], "canary");
    let agent = format!("/apis/apps/v1/namespaces/{namespace}/deployments/solar-agent");
    let is_read_only = || cluster.get(&agent).unwrap().to_string().contains("--read-only");
    assert!(!is_read_only());
    let (is_ok, said) = connect("new", &["--service-account=installer"]);
    assert!(!is_ok && said.contains("installer may not create HelmReleases"), "{said}");
    let admin_role =
        json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" });
    let installer = json!([{ "kind": "ServiceAccount", "name": "installer", "namespace": namespace }]);
    let binding =
        json!({ "metadata": { "name": "installer" }, "roleRef": admin_role, "subjects": installer });
    cluster.ensure("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding);
    let flags = "--timeout=1s --read-only --service-account=installer --agent-toleration=edge --agent-node-selector=pool=a \
                 --agent-may-read=engines.shop.example,services";
    cluster.until("the account has its rights", None, || {
        connect("new", &flags.split(' ').collect::<Vec<_>>()).1.contains("has no Pod")
    });
    assert_fails("new", "has no Pod");
    let pod = cluster.get(&agent).unwrap()["spec"]["template"]["spec"].take();
    let bootstrap = format!("/apis/helm.toolkit.fluxcd.io/v2/namespaces/{namespace}/helmreleases/bootstrap");
    let spec = cluster.get(&bootstrap).unwrap()["spec"].take();
    let role = format!(
        "/apis/rbac.authorization.k8s.io/v1/clusterroles/solar-agent-{namespace}:engines.shop.example"
    );
    let rules = cluster.get(&role).unwrap()["rules"].take();
    assert_eq!(
        [
            &pod["tolerations"][0]["key"],
            &pod["nodeSelector"]["pool"],
            &spec["serviceAccountName"],
            &spec["values"]["serviceAccountName"]
        ],
        ["edge", "a", "installer", "installer"],
        "a repair keeps these flags"
    );
    assert_eq!(
        rules[0],
        json!({ "apiGroups": ["shop.example"], "resources": ["engines"], "verbs": ["get"] })
    );
    assert!(is_read_only(), "a repair gives the agent no further permissions");
    cluster.delete(&agent, "Background");
    assert_fails("new", "has no Pod");
    assert!(is_read_only(), "the Target has the settings of a lost Deployment");
    assert_fails("other", "follows another Target");
    assert!(cluster.is_gone(&cluster.fleet("targets/other")));

    let core = |rest: &str| format!("/api/v1/namespaces/{namespace}/{rest}");
    let stored = || {
        let secret = cluster.get(&core("secrets/solar-agent")).unwrap();
        String::from_utf8(STANDARD.decode(secret["data"]["kubeconfig"].as_str().unwrap()).unwrap()).unwrap()
    };
    let save = |name: &str, text: &str| {
        std::fs::write(cluster.path(name), text).unwrap();
        cluster.path(name)
    };
    let mut kubeconfig: Value = serde_saphyr::from_str(&stored()).unwrap();
    let mut of_pod = kubeconfig.clone();
    let request = http::Request::post(core("serviceaccounts/solar-agent/token"));
    of_pod["users"][0]["user"]["token"] =
        cluster.send(request, &json!({ "spec": {} })).unwrap()["status"]["token"].take();
    let of_pod = save("pod", &of_pod.to_string());
    // The agent reads the age from the first user, and authenticates as the user of its context.
    let user = kubeconfig["users"][0].clone();
    let old = aged(user["user"]["token"].as_str().unwrap());
    kubeconfig["users"] = json!([{ "name": "aged", "user": { "token": old } }, user]);
    let due = stored().replace(user["user"]["token"].as_str().unwrap(), &old);
    cluster.patch(&core("secrets/solar-agent"), &json!({ "data": { "kubeconfig": STANDARD.encode(&due) } }));
    let agent = Process::new(Path::new(env!("CARGO_BIN_EXE_solar-controller")), &cluster.path("agent.log"))
        .args([
            "agent".to_owned(),
            format!("{namespace}/new"),
            format!("--flux-namespace={namespace}"),
            format!("--management-kubeconfig={}", save("management", &kubeconfig.to_string()).display()),
            format!("--kubeconfig={}", of_pod.display()),
        ]);
    agent.start();
    cluster.until("the token is renewed", None, || stored() != due);
    let (renewed, file) = (stored(), save("renewed", &stored()));
    assert_eq!(refusal(&file, "get target new"), None);
    let has_key = || cluster.get(&core("secrets/solar-agent")).unwrap()["data"]["identity"].is_string();
    assert!(has_key(), "the renewal has removed the key");
    assert!(refusal(&of_pod, "get secret other").unwrap().contains("orbidden"));

    let (is_ok, said) = connect("new", &[]);
    assert!(is_ok && said.contains("reports, but has not pulled") && !said.contains("Updated"), "{said}");
    assert!(stored() == renewed, "a valid token was replaced");

    let (controller, report) = (cluster.run("run", &[]), cluster.fleet("targetreports/new"));
    for (validity, is_expiring) in [("2020-01-01T00:00:00Z/2021-01-01T00:00:00Z", true), ("", false)] {
        let annotations = json!({ "solar.opendefense.cloud/token-validity": validity });
        cluster.patch(&report, &json!({ "metadata": { "annotations": annotations } }));
        cluster.until("the Target follows the token", Some(&controller.log), || {
            cluster.condition("targets/new", "TokenExpiring").is_some() == is_expiring
        });
    }

    account(&cluster, "new", &["--revoke"]);
    account(&cluster, "new", &[]);
    cluster.until("the renewed token is revoked", None, || {
        refusal(&file, "create token solar-agent-new").is_some_and(|it| !it.contains("orbidden"))
    });
}
