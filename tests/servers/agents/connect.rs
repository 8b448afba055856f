//! What `connect` finds out by itself, and what it keeps. One kube-apiserver is both clusters, and the test stands in for Flux.

use std::{fs, thread};

use super::upgrades::{assert_says, run};
use super::*;

const AGENT: &str = "/apis/apps/v1/namespaces/flux-system/deployments/solar-agent";
pub(super) const SOURCE: &str =
    "/apis/source.toolkit.fluxcd.io/v1/namespaces/flux-system/ocirepositories/bootstrap";
pub(super) const FLEET: &str = "/apis/solar.opendefense.cloud/v1alpha1/namespaces/fleet";
const PULL_SECRET: &str = "/api/v1/namespaces/flux-system/secrets/charts-pull";

pub(super) struct Site(pub TestCluster);

impl Site {
    /// Starts a server with a Deployment of the controller, and a Registry whose pull Secret is for `pull_user`.
    pub fn start(case: &str, pull_user: &str) -> Option<Self> {
        test_bed::tool("kubectl")?;
        let site = Self(TestCluster::without_crds(ServerKind::Real, case)?);
        site.0.install_crds();
        install_flux_kinds(&site.0);
        site.kubectl("create namespace fleet");
        site.kubectl("create namespace flux-system");
        site.login("charts-push", "writer");
        site.login("charts-pull", pull_user);
        let registry = json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Registry", "metadata": { "name": "charts" },
            "spec": { "hostname": "registry.example.com", "solarSecretRef": { "name": "charts-push" }, "targetPullSecretName": "charts-pull" },
        });
        site.0.ensure(&format!("{FLEET}/registries"), &registry);
        let labels = json!({ "app.kubernetes.io/name": "solar-controller" });
        let pod =
            json!({ "containers": [{ "name": "controller", "image": "controller:1", "args": ["run"] }] });
        let controller = json!({
            "metadata": { "name": "controller", "labels": labels },
            "spec": { "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels }, "spec": pod } },
        });
        site.0.ensure("/apis/apps/v1/namespaces/fleet/deployments", &controller);
        Some(site)
    }

    pub fn kubectl(&self, arguments: &str) -> String {
        let (is_ok, said) = run(&self.0, test_bed::tool("kubectl").unwrap(), arguments);
        assert!(is_ok, "{arguments}: {said}");
        said
    }

    fn login(&self, name: &str, user: &str) {
        self.kubectl(&format!(
            "create secret docker-registry {name} -n fleet --docker-server=registry.example.com --docker-username={user} \
             --docker-password=hunter2"
        ));
    }

    pub fn solar(&self, arguments: &str) -> (bool, String) {
        let (is_ok, said) = run(&self.0, test_support::program::path(), arguments);
        assert!(!said.contains("hunter2"), "{arguments} has printed a password");
        (is_ok, said)
    }

    pub fn connect(&self, flags: &str) -> (bool, String) {
        self.solar(&format!(
            "connect fleet/edge --cluster-kubeconfig {} {flags}",
            self.0.path("kubeconfig").display()
        ))
    }

    /// Runs `connect` up to its wait for the agent, which has no node here. Returns its messages.
    pub fn apply(&self, flags: &str) -> String {
        let (_, said) = self.connect(&format!("--timeout=1s {flags}"));
        assert!(said.contains("Everything is applied"), "{said}");
        said
    }

    fn set_status(&self, status: &Value) {
        self.0.patch(&format!("{FLEET}/targets/edge/status"), &json!({ "status": status }));
    }

    fn findings(&self) -> Vec<Value> {
        let report: Value = serde_json::from_str(&self.solar("doctor -o json").1).unwrap();
        report["findings"].as_array().unwrap().iter().map(|it| it["check"].clone()).collect()
    }
}

#[test]
fn a_first_connect_needs_no_image_no_secret_and_no_flag_for_signing_and_apply_adopts_its_file() {
    let Some(site) = Site::start("connect-first", "reader") else { return };
    let (cluster, target) = (&site.0, format!("{FLEET}/targets/edge"));
    cluster.patch(
        &format!("{FLEET}/registries/charts"),
        &json!({ "spec": { "signingSecretRef": { "name": "key" } } }),
    );
    let flags = "--label ring=canary --output git/targets";
    thread::scope(|scope| {
        let connecting = scope.spawn(|| site.connect(&format!("--timeout=10s {flags}")));
        cluster
            .until("the Target exists", None, || cluster.get(&target).is_some() || connecting.is_finished());
        site.set_status(&json!({ "certificates": { "first.crt": "certificate" } }));
        assert_says(connecting.join().unwrap(), false, "Everything is applied");
    });
    assert_eq!(
        cluster.get(AGENT).unwrap()["spec"]["template"]["spec"]["containers"][0]["image"],
        "controller:1"
    );
    let original = cluster.get("/api/v1/namespaces/fleet/secrets/charts-pull").unwrap();
    assert!(cluster.get(PULL_SECRET).unwrap()["data"] == original["data"]);
    let source = cluster.get(SOURCE).unwrap();
    assert_eq!(source["spec"]["verify"]["secretRef"]["name"], "bootstrap-trust");
    assert_eq!(
        source["metadata"]["annotations"]["solar.opendefense.cloud/trusted-keys"].as_str().unwrap().len(),
        16
    );

    let release = "apiVersion: solar.opendefense.cloud/v1alpha1\nkind: Release\nmetadata: {name: web}\n\
                   spec: {componentVersionRef: {name: web}}\n";
    fs::write(cluster.path("git/web.yaml"), release).unwrap();
    assert!(site.solar("apply -f git/web.yaml -n fleet").0);
    assert!(site.findings().contains(&json!("targets")));
    let (is_ok, said) = site.solar("apply -R -f git -n fleet");
    assert!(is_ok && said.contains("adopted") && !said.contains("warning"), "{said}");
    assert!(!site.findings().contains(&json!("targets")));

    let file = cluster.path("git/targets/edge.yaml");
    let edited = format!("# In Kiel.\n{}", fs::read_to_string(&file).unwrap());
    fs::write(&file, &edited).unwrap();
    let said = site.apply(flags);
    assert!(!said.contains("Updated") && !said.contains("Wrote") && !said.contains("`apply`"), "{said}");
    assert_says(site.connect("--label ring=stores --output git/targets"), false, "has your edits");
    assert_eq!(fs::read_to_string(&file).unwrap(), edited);
    assert_eq!(cluster.get(&target).unwrap()["metadata"]["labels"]["ring"], "canary");
    fs::write(&file, edited.replace("ring: canary", "site: kiel")).unwrap();
    assert!(site.solar("apply -R -f git -n fleet").0);
    let labels = cluster.get(&target).unwrap()["metadata"]["labels"].take();
    assert_eq!(labels, json!({ "site": "kiel", "solar.opendefense.cloud/set": "fleet" }));
}

#[test]
fn a_cluster_that_was_set_up_by_hand_keeps_its_settings_until_they_are_reset() {
    let Some(site) = Site::start("connect-again", "reader") else { return };
    let target = json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Target", "metadata": { "name": "edge" },
        "spec": { "renderRegistryRef": { "name": "charts" } },
    });
    site.0.ensure(&format!("{FLEET}/targets"), &target);
    site.kubectl("create namespace gitops");
    site.kubectl(
        "create clusterrolebinding installer --clusterrole cluster-admin --serviceaccount gitops:installer",
    );
    for command in [
        "bootstrap fleet/edge --flux-namespace gitops --interval 10s --service-account installer --agent --agent-image old \
         --read-only --agent-toleration edge --agent-node-selector pool=a --agent-may-read services",
        "agent-account fleet/edge --secret --flux-namespace gitops --server https://outer.example.com --duration 2h \
         --proxy http://me:hunter2@proxy.example.com",
    ] {
        let mut program = program();
        let printed =
            program.args(command.split_whitespace()).env("KUBECONFIG", site.0.path("kubeconfig")).output();
        fs::write(site.0.path("objects.yaml"), printed.unwrap().stdout).unwrap();
        site.kubectl("apply -f objects.yaml");
    }
    // The agents of earlier releases have no probe.
    site.kubectl(
        r#"patch deployment solar-agent -n gitops --type json -p [{"op":"remove","path":"/spec/template/spec/containers/0/readinessProbe"}]"#,
    );
    let state = || {
        let objects = site
            .kubectl("get ocirepositories,helmreleases,deployments -n gitops -o jsonpath={.items[*].spec}");
        let kubeconfig = site.kubectl("get secret solar-agent -n gitops -o jsonpath={.data.kubeconfig}");
        let roles = site.kubectl("get clusterroles,clusterrolebindings -o name");
        [objects, String::from_utf8(STANDARD.decode(kubeconfig).unwrap()).unwrap(), roles].concat()
    };
    let marks = [
        "\"10s\"",
        "installer\"",
        "\"old\"",
        "--read-only",
        "tolerations",
        "pool",
        "gitops:services",
        "outer.example.com",
        "proxy.example.com",
    ];
    let present = || marks.map(|it| state().contains(it));

    let said = site.apply("");
    assert!(said.contains("--duration 2h") && !said.contains("changes from"), "{said}");
    assert_eq!((present(), state().contains("readinessProbe")), ([true; 9], false));
    let all = "server,server-ca,proxy,duration,interval,service-account,agent-image,read-only,agent-toleration,\
               agent-node-selector,agent-may-read";
    let said = site.apply(&format!("--reset {all}"));
    assert_eq!(said.matches("changes from").count(), 10, "{said}");
    assert_eq!((present(), state().contains("readinessProbe")), ([false; 9], true));
    let said = site.apply("");
    assert!(!said.contains("keeps") && !said.contains("Updated"), "{said}");
}

#[test]
fn a_rebuilt_cluster_and_a_new_login_get_the_settings_in_git() {
    let Some(site) = Site::start("connect-settings", "reader") else { return };
    let settings = || site.0.get(&format!("{FLEET}/targets/edge")).unwrap()["spec"]["connect"].take();
    let server = || {
        let kubeconfig = site.kubectl("get secret solar-agent -n flux-system -o jsonpath={.data.kubeconfig}");
        let kubeconfig: Value = serde_saphyr::from_slice(&STANDARD.decode(kubeconfig).unwrap()).unwrap();
        kubeconfig["clusters"][0]["cluster"]["server"].clone()
    };
    site.apply("--server https://outer.example.com --read-only --agent-node-selector pool=a --output git");
    let expected = json!({ "server": "https://outer.example.com", "readOnly": true, "agentNodeSelector": { "pool": "a" } });
    assert_eq!(settings(), expected);
    assert!(site.solar("apply -R -f git -n fleet").0);

    // Both clusters are lost, and git is what remains.
    site.kubectl("delete deployment/solar-agent secret/solar-agent ocirepository/bootstrap helmrelease/bootstrap -n flux-system");
    site.kubectl("delete target/edge targetreport/edge serviceaccount/solar-agent-edge -n fleet");
    assert!(site.solar("apply -R -f git -n fleet").0);
    let said = site.apply("");
    assert!(said.contains("The cluster gets --server https://outer.example.com, --read-only on,"), "{said}");
    assert!(server() == expected["server"] && site.0.get(AGENT).unwrap().to_string().contains("--read-only"));

    let file = site.0.path("git/edge.yaml");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("outer.", "next.")).unwrap();
    assert!(site.solar("apply -R -f git -n fleet").0);
    let change =
        "--server changes from https://outer.example.com to https://next.example.com, as the Target says.";
    assert_says(site.connect("--dry-run"), true, change);
    assert_eq!(server(), expected["server"]);
    let said = site.apply("--reset read-only --agent-node-selector zone=b --output git");
    assert!(
        said.find(change).unwrap() < said.find("Recorded").unwrap() && server() == "https://next.example.com",
        "{said}"
    );
    assert_eq!(
        settings(),
        json!({ "server": "https://next.example.com", "agentNodeSelector": { "zone": "b" } })
    );
    let (is_ok, said) = site.solar("apply -R -f git -n fleet");
    assert!(is_ok && !said.contains("warning") && settings()["readOnly"].is_null(), "{said}");

    let key = solar_cluster::login::PrivateKey::generate();
    site.kubectl(r#"patch target edge -n fleet --type=merge -p {"spec":{"connect":{"permanent":true}}}"#);
    site.set_status(&json!({ "agentKey": key.public(), "hadReported": true }));
    let hostname = json!({ "spec": { "hostname": site.0.registry, "plainHTTP": true } });
    site.0.patch(&format!("{FLEET}/registries/charts"), &hostname);
    let (_, said) = site.solar("recover --timeout 1s");
    for part in [
        "lead to https://next.example.com",
        "The new logins expire at 20",
        "connect fleet/edge --cluster-context CONTEXT --permanent",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let target = site.0.get(&format!("{FLEET}/targets/edge")).unwrap();
    site.kubectl(&format!("annotate target edge -n fleet {}-", solar_api::names::LOGIN_ANNOTATION));
    let (_, said) = site.solar("recover --dry-run --server https://third.example.com");
    assert!(
        said.contains("--permanent --server https://third.example.com")
            && said.contains("Change that in git"),
        "{said}"
    );
    let sealed = target["metadata"]["annotations"][solar_api::names::LOGIN_ANNOTATION].as_str().unwrap();
    let login = key.open(sealed, &solar_core::naming::object::ObjectName::new("fleet", "edge")).unwrap();
    assert_eq!(login.address.server.unwrap(), "https://next.example.com");
}

#[test]
fn a_token_of_a_cloud_is_only_copied_on_request() {
    let Some(site) = Site::start("connect-token", "AWS") else { return };
    assert!(site.apply("").contains("a token that expires within hours"));
    assert!(site.0.get(PULL_SECRET).is_none());
    assert!(site.apply("--pull-secret charts-pull").contains("Have its copy renewed"));
    assert!(site.0.get(PULL_SECRET).is_some());
}

#[test]
fn the_address_and_the_ca_of_a_lost_management_cluster_get_no_new_token() {
    let Some(site) = Site::start("connect-rebuilt", "reader") else { return };
    let secret = "/api/v1/namespaces/flux-system/secrets/solar-agent";
    let stored = || -> Value {
        let data = STANDARD.decode(site.0.get(secret).unwrap()["data"]["kubeconfig"].as_str().unwrap());
        serde_saphyr::from_str(&String::from_utf8(data.unwrap()).unwrap()).unwrap()
    };
    site.apply("");
    let address = stored()["clusters"].take();
    let lose = |server: &Value| {
        let mut old = stored();
        old["clusters"][0]["cluster"] =
            json!({ "server": server, "certificate-authority-data": "b2xk", "tls-server-name": "old" });
        site.0.patch(secret, &json!({ "data": { "kubeconfig": STANDARD.encode(old.to_string()) } }));
        site.kubectl("delete serviceaccount solar-agent-edge -n fleet");
    };
    lose(&address[0]["cluster"]["server"]);
    assert!(site.apply("").contains("--server-ca changes"));
    assert_eq!(stored()["clusters"], address);
    lose(&json!("https://old.example.com"));
    let before = stored();
    assert_says(site.connect("--timeout=1s"), false, "--reset server");
    assert!(stored() == before, "the agent's kubeconfig was changed");
    site.apply("--reset server");
    assert_eq!(stored()["clusters"], address);
}

#[test]
fn a_refused_value_or_a_missing_right_stops_connect_before_it_writes() {
    let Some(site) = Site::start("connect-refused", "reader") else { return };
    let mut viewer: Value = serde_json::from_slice(&fs::read(site.0.path("kubeconfig")).unwrap()).unwrap();
    site.kubectl("create serviceaccount viewer -n fleet");
    site.kubectl("create clusterrole viewer --verb=get,list --resource=*.*");
    site.kubectl("create clusterrolebinding viewer --clusterrole viewer --serviceaccount fleet:viewer");
    viewer["users"][0]["user"] = json!({ "token": site.kubectl("create token viewer -n fleet").trim() });
    fs::write(site.0.path("viewer"), viewer.to_string()).unwrap();
    fs::write(site.0.path("file"), "").unwrap();
    let admin = "--cluster-kubeconfig kubeconfig";
    for (flags, cause) in [
        (
            format!("{admin} --output git --agent-node-selector pool=a/b"),
            "cannot apply Deployment solar-agent",
        ),
        (format!("{admin} --output file"), "file/edge.yaml"),
        (format!("{admin} --output git --kubeconfig viewer"), "cannot write Target fleet/edge: forbidden"),
        ("--cluster-kubeconfig viewer --output git".to_owned(), "cannot apply Secret solar-agent"),
    ] {
        assert_says(site.solar(&format!("connect fleet/edge {flags}")), false, cause);
    }
    site.kubectl("delete deployment controller -n fleet");
    assert_says(site.connect(""), false, "Pass it with --agent-image");
    assert!(site.0.is_gone(&format!("{FLEET}/targets/edge")) && site.0.is_gone(PULL_SECRET));
    assert!(!site.0.path("git").exists());
}

#[test]
fn a_cluster_gets_no_push_login_and_is_not_called_connected_until_it_can_pull() {
    let Some(site) = Site::start("connect-pull", "writer") else { return };
    let cluster = &site.0;
    assert!(site.apply("").contains("has the login that pushes"));
    assert!(cluster.is_gone(PULL_SECRET));
    let kubeconfig = cluster.path("kubeconfig");
    let agent = Process::new(Path::new(env!("CARGO_BIN_EXE_solar-controller")), &cluster.path("agent.log"))
        .args([
            "agent".to_owned(),
            "fleet/edge".to_owned(),
            "--read-only".to_owned(),
            format!("--management-kubeconfig={}", kubeconfig.display()),
            format!("--kubeconfig={}", kubeconfig.display()),
        ]);
    agent.start();
    assert_says(
        site.connect(""),
        false,
        "cannot pull its charts: it lacks the Secret flux-system/charts-pull",
    );

    assert!(
        site.connect("--dry-run --pull-secret charts-pull")
            .1
            .contains("pushes, with which one cluster could change all others. Give")
    );

    site.kubectl("delete secret charts-pull -n fleet");
    site.login("charts-pull", "reader");
    let answer = |ready: &str, message: &str| {
        let source = cluster.get(SOURCE).unwrap();
        // This CRD has no subresource, so a new status is a new generation.
        let generation = source["metadata"]["generation"].as_i64().unwrap() + 1;
        let ready =
            json!({ "type": "Ready", "status": ready, "message": message, "observedGeneration": generation });
        let request = &source["metadata"]["annotations"]["reconcile.fluxcd.io/requestedAt"];
        cluster.patch(
            SOURCE,
            &json!({ "status": { "conditions": [ready], "lastHandledReconcileAt": request } }),
        );
    };
    let connect_while_flux_says = |ready: &str, message: &str| {
        let request = || cluster.get(SOURCE).unwrap()["metadata"]["annotations"].take();
        let earlier = request();
        thread::scope(|scope| {
            let connecting = scope.spawn(|| site.connect(""));
            cluster.until("Flux is asked to pull", None, || request() != earlier || connecting.is_finished());
            answer(ready, message);
            connecting.join().unwrap()
        })
    };
    answer("False", "failed to get credential");
    assert_says(connect_while_flux_says("False", "GET: DENIED: no"), true, "no chart to pull yet");
    let url = cluster.get(SOURCE).unwrap()["spec"]["url"].take();
    site.set_status(&json!({ "chartURL": format!("{}:v0.0.1", url.as_str().unwrap()) }));
    assert_says(
        connect_while_flux_says("False", "GET: DENIED: no"),
        false,
        "cannot pull its charts: GET: DENIED",
    );
    cluster.until("doctor has a finding", None, || site.findings().contains(&json!("pulls")));
    assert_says(connect_while_flux_says("True", ""), true, "is connected");
    cluster.until("doctor has no finding", None, || !site.findings().contains(&json!("pulls")));
}
