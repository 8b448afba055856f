//! The way back from a disaster, with real API servers. A fleet moves to a management cluster with another address and CA, and the old
//! one returns. And etcd is restored under the running controller.

use std::collections::BTreeSet;
use std::fs;
use std::sync::mpsc;
use std::thread;

use oci_registry::{Credentials, Endpoint, HttpOptions, RegistryClient};
use serde_json::json;
use test_bed::{ADMIN, Cluster};

use super::tutorial::stage::Stage;

const INIT: &str = "solar-controller init --registry registry.example.com/fleet --pull-config ../pull.json \
                    --image example.com/solar-controller:1";
const APPLY: &str =
    "solar-controller apply -R -f fleet -n fleet --prune --push oci://registry.example.com/fleet/apps";
/// The management clusters have no node, so the controller runs as a process.
const RUN: &str = "exec solar-controller run --leader-elect=false --removal-delay 3s --takeover-wait 0s";
const EDGES: [&str; 2] = ["edge-1", "edge-2"];

/// A shell in the fleet's checkout, with the context of one management cluster.
struct Shell<'a> {
    stage: &'a Stage,
    /// The line that selects the cluster.
    context: String,
}

impl Shell<'_> {
    fn line(&self, line: &str) -> String {
        format!("cd repository; {}; {line}", self.context)
    }

    fn attempt(&self, line: &str) -> (bool, String) {
        eprintln!("$ {line}");
        let mut running = self.stage.spawn(&self.line(line), "last.log");
        // A rollout can take longer than one deadline of the tests.
        let ended = (0..4).find_map(|_| {
            test_bed::wait_until(line, || running.child.ended().is_some()).ok();
            running.child.ended()
        });
        (ended.is_some_and(|it| it.success()), running.printed())
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        let (is_success, said) = self.attempt(line);
        assert!(is_success, "{line}: {said}\n{}", self.attempt("solar-controller status").1);
        said
    }

    /// Writes the Release `name` with this image `tag`. It has stages if its canary has a `soak`.
    fn write(&self, name: &str, tag: &str, soak: Option<&str>) {
        let canary = json!({ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } }, "soak": soak });
        let spec = json!({
            "chart": { "url": "file://../app" }, "targetSelector": {}, "targetNamespace": name,
            "values": { "image": { "tag": tag } }, "rollout": soak.map(|_| json!({ "stages": [canary, { "name": "rest" }] })),
        });
        let release = json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Release",
            "metadata": { "name": name, "namespace": "fleet" }, "spec": spec,
        });
        self.stage.save(&format!("repository/fleet/{name}.yaml"), &release.to_string());
    }

    fn apply(&self, flags: &str) {
        self.run(&format!("git add . && git commit -m Change && {APPLY} {flags}"));
    }

    /// Commits both Releases with these tags. `web` has stages, and `db` has none.
    fn commit(&self, [web, db]: [&str; 2], soak: &str, flags: &str) {
        self.write("web", web, Some(soak));
        self.write("db", db, None);
        self.apply(flags);
    }

    /// Connects both clusters, of which the first is the canary, and creates the chart of all Releases.
    fn connect(&self) {
        self.run("solar-controller connect fleet/edge-1 --cluster-context edge-1 --label ring=canary --output fleet/targets");
        self.run("solar-controller connect fleet/edge-2 --cluster-context edge-2 --output fleet/targets");
        self.run("helm create app");
    }

    /// Returns `fields` of the Deployments on both clusters, in the order of their names.
    fn deployments(&self, fields: &str) -> [String; 2] {
        let selector = "metadata.namespace!=flux-system";
        let path = format!("{{range .items[*]}}{fields} {{end}}");
        EDGES.map(|it| {
            self.run(&format!(
                "kubectl get deployments -A --field-selector {selector} --context {it} -o jsonpath='{path}'"
            ))
        })
    }

    fn until_images(&self, expected: [&str; 2]) {
        let tags = || self.deployments("{..image}").map(|it| it.replace("nginx:", "").trim().to_owned());
        test_bed::wait_until("the clusters run the images", || tags() == expected)
            .unwrap_or_else(|_| panic!("{:?}\n{}", tags(), self.attempt("solar-controller status").1));
    }

    fn workloads(&self) -> [String; 2] {
        self.deployments("{.metadata.uid} {.metadata.generation} {..image}")
    }
}

fn tags(stage: &Stage) -> BTreeSet<String> {
    let login = Credentials::Basic { username: "USER".to_owned(), password: "PASSWORD".to_owned() };
    let endpoint = Endpoint::anonymous(stage.registry.host(), false).with_credentials(login);
    stage.runtime.block_on(async {
        let options = HttpOptions { ca_file: Some(stage.authority.clone()), ..HttpOptions::default() };
        let (client, mut all) = (RegistryClient::over_http(&options).unwrap(), BTreeSet::new());
        for repository in client.catalog(&endpoint).await.unwrap().repositories {
            let tags = client.tags(&endpoint, &repository).await.unwrap();
            all.extend(tags.iter().map(|tag| format!("{repository}:{tag}")));
        }
        all
    })
}

/// `web` is paused after its canary, and `edge-1` is suspended, and lacks a change of `db`.
fn stop_two_changes(old: &Shell<'_>) {
    old.connect();
    old.commit(["one", "one"], "1s", "--wait");
    old.commit(["two", "one"], "1h", "");
    old.until_images(["one two", "one one"]);
    old.run("solar-controller rollout pause fleet/web && solar-controller suspend fleet/edge-1");
    old.commit(["two", "two"], "1h", "");
    old.until_images(["one two", "two one"]);
}

/// Creates the empty checkout, and the logins for the registry.
fn prepare(stage: &Stage) {
    fs::create_dir(stage.folder.join("repository")).unwrap();
    fs::create_dir(stage.folder.join(".docker")).unwrap();
    stage.save(".gitconfig", "[user]\nname = test\nemail = test@example.com\n");
    for (file, username) in [(".docker/config.json", "USER"), ("pull.json", "READER")] {
        let login = json!({ "username": username, "password": "PASSWORD" });
        stage.save(file, &json!({ "auths": { "registry.example.com": login } }).to_string());
    }
}

/// Runs `story` while Flux and the agents work on both clusters.
fn with_clusters(stage: &Stage, story: impl FnOnce()) {
    thread::scope(|scope| {
        // A cluster stops when its sender is dropped.
        let _power = stage.edges.each_ref().map(|edge| {
            let (power, stopped) = mpsc::channel::<()>();
            scope.spawn(move || stage.play(edge, &stopped));
            power
        });
        story();
    });
}

#[test]
fn a_fleet_moves_without_a_visit_or_a_changed_workload_and_the_old_management_cluster_does_no_harm() {
    let Some(_) = test_bed::tool("helm-controller") else { return };
    let Some(stage) = Stage::start() else { return };
    let Some(second) = Cluster::builder().with_tokens().start() else { return };
    prepare(&stage);
    let old = Shell { stage: &stage, context: "true".to_owned() };
    // This kubeconfig has no target cluster, so nothing on the new side can visit one.
    let new =
        Shell { stage: &stage, context: format!("export KUBECONFIG={}", second.kubeconfig(ADMIN).display()) };
    old.run(&format!("git init && {INIT}"));
    let controller = stage.spawn(&old.line(RUN), "old.log");
    with_clusters(&stage, || {
        let stage = &stage;
        stop_two_changes(&old);
        let before = old.workloads();
        drop(controller);

        new.run(&format!("{INIT} --signing-key ~/.config/solar-controller/*/fleet/signing.key"));
        let _controller = stage.spawn(&new.line(RUN), "new.log");
        new.run(APPLY);
        let said = new.run("solar-controller recover");
        eprintln!("{said}");
        for part in
            ["current report: 2 of 2", "accept-restore fleet/web", "accept-restore fleet/db", "suspensions"]
        {
            assert!(said.contains(part), "{part}: {said}");
        }
        assert!(!said.contains("not checked"), "{said}");
        let charts = tags(stage);
        for edge in EDGES {
            let versions = charts.iter().filter(|it| it.contains(&format!("bootstrap-{edge}:v")));
            assert!(versions.count() > 3, "three versions stay for rollbacks: {charts:?}");
        }
        assert!(new.run("solar-controller recover").contains("Nothing was changed"));
        assert_eq!(old.workloads(), before);

        new.commit(["three", "three"], "1s", "");
        new.run("solar-controller accept-restore --all && solar-controller wait -n fleet");
        old.until_images(["three three"; 2]);
        let (before, charts) = (old.workloads(), tags(stage));

        let _returned = stage.spawn(&old.line(RUN), "returned.log");
        old.run("solar-controller resume fleet/edge-1");
        old.run("kubectl wait target/edge-1 -n fleet --for 'jsonpath={.status.conditions[?(@.type==\"Ready\")].reason}=Replaced' --timeout 2m");
        old.run("kubectl delete targets --all -n fleet --timeout 2m");
        old.run("kubectl wait renderartifacts --all -n fleet --for delete --timeout 2m");
        assert_eq!(tags(stage), charts);
        assert_eq!(old.workloads(), before);
        new.run("solar-controller status --check");
    });
}

#[test]
fn a_restore_of_etcd_under_the_running_controller_changes_no_workload_and_holds_what_was_undone() {
    let Some(_) = test_bed::tool("helm-controller") else { return };
    let Some(stage) = Stage::start() else { return };
    prepare(&stage);
    let (shell, hub) = (Shell { stage: &stage, context: "true".to_owned() }, &stage.management);
    shell.run(&format!("git init && {INIT}"));
    let mut controller = stage.spawn(&shell.line(RUN), "controller.log");
    with_clusters(&stage, || {
        shell.connect();
        for name in ["removed", "undone", "upgraded"] {
            shell.write(name, "one", Some("1s"));
        }
        shell.apply("--wait");
        let data = hub.folder().join("etcd").display().to_string();
        hub.etcd.pause();
        shell.run(&format!("cp -R {data} ../snapshot"));
        hub.etcd.resume();

        shell.write("upgraded", "two", Some("1s"));
        shell.write("added", "one", Some("1s"));
        shell.apply("--wait");
        shell.write("undone", "two", Some("1h"));
        shell.run("rm fleet/removed.yaml");
        shell.apply("");
        test_bed::wait_until("the removal is confirmed", || {
            shell.attempt("solar-controller confirm-removal fleet/removed").0
        })
        .unwrap();
        shell.until_images(["one two two", "one one two"]);
        shell.run("solar-controller rollout undo fleet/undone");
        shell.until_images(["one one two"; 2]);
        let (before, charts) = (shell.workloads(), tags(&stage));

        hub.api.kill();
        hub.etcd.kill();
        shell.run(&format!("rm -r {data} && mv ../snapshot {data}"));
        hub.start_etcd();
        hub.start_api();
        let (is_success, said) = shell.attempt("solar-controller recover");
        assert!(
            !is_success && said.contains("`solar-controller apply -R -f fleet/ -n fleet --prune`"),
            "{said}"
        );
        shell.run(APPLY);
        shell.run("kubectl wait targets --all -n fleet --for 'jsonpath={.status.conditions[?(@.type==\"Ready\")].reason}=Outdated' --timeout 2m");
        let is_bootstrap = |it: &&String| it.contains("/bootstrap-") && it.contains(":v");
        assert_eq!(tags(&stage).difference(&charts).find(is_bootstrap), None);

        let said = shell.run("solar-controller recover");
        let commands = said.lines().filter(|it| it.starts_with("    solar-controller "));
        assert_eq!(
            commands.collect::<Vec<_>>(),
            ["    solar-controller accept-restore fleet/undone"],
            "{said}"
        );
        assert_eq!(shell.workloads(), before);

        shell.write("upgraded", "three", Some("1h"));
        shell.apply("");
        shell.until_images(["one one three", "one one two"]);
        shell.write("upgraded", "three", Some("1s"));
        shell.apply("");
        shell.until_images(["one one three"; 2]);
    });
    assert!(controller.child.ended().is_none(), "{}", controller.printed());
}
