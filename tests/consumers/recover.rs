//! A fleet moves to a management cluster with another address and CA, with the real Flux and agents. Then the old one returns.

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

    /// Commits both Releases with these tags. `web` has stages, and `db` has none.
    fn commit(&self, [web, db]: [&str; 2], soak: &str, flags: &str) {
        let canary = json!({ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } }, "soak": soak });
        for (name, tag, rollout) in
            [("web", web, json!({ "stages": [canary, { "name": "rest" }] })), ("db", db, json!(null))]
        {
            let spec = json!({
                "chart": { "url": "file://../app" }, "targetSelector": {}, "targetNamespace": name,
                "values": { "image": { "tag": tag } }, "rollout": rollout,
            });
            let release = json!({
                "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Release",
                "metadata": { "name": name, "namespace": "fleet" }, "spec": spec,
            });
            self.stage.save(&format!("repository/fleet/{name}.yaml"), &release.to_string());
        }
        self.run(&format!("git add . && git commit -m Change && {APPLY} {flags}"));
    }

    /// Returns `fields` of the Deployments on both clusters, `db` before `web`.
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
    old.run("solar-controller connect fleet/edge-1 --cluster-context edge-1 --label ring=canary --output fleet/targets");
    old.run("solar-controller connect fleet/edge-2 --cluster-context edge-2 --output fleet/targets");
    old.run("helm create app");
    old.commit(["one", "one"], "1s", "--wait");
    old.commit(["two", "one"], "1h", "");
    old.until_images(["one two", "one one"]);
    old.run("solar-controller rollout pause fleet/web && solar-controller suspend fleet/edge-1");
    old.commit(["two", "two"], "1h", "");
    old.until_images(["one two", "two one"]);
}

#[test]
fn a_fleet_moves_without_a_visit_or_a_changed_workload_and_the_old_management_cluster_does_no_harm() {
    let Some(_) = test_bed::tool("helm-controller") else { return };
    let Some(stage) = Stage::start() else { return };
    let Some(second) = Cluster::builder().with_tokens().start() else { return };
    fs::create_dir(stage.folder.join("repository")).unwrap();
    fs::create_dir(stage.folder.join(".docker")).unwrap();
    stage.save(".gitconfig", "[user]\nname = test\nemail = test@example.com\n");
    for (file, username) in [(".docker/config.json", "USER"), ("pull.json", "READER")] {
        let login = json!({ "username": username, "password": "PASSWORD" });
        stage.save(file, &json!({ "auths": { "registry.example.com": login } }).to_string());
    }
    let old = Shell { stage: &stage, context: "true".to_owned() };
    // This kubeconfig has no target cluster, so nothing on the new side can visit one.
    let new =
        Shell { stage: &stage, context: format!("export KUBECONFIG={}", second.kubeconfig(ADMIN).display()) };
    old.run(&format!("git init && {INIT}"));
    let controller = stage.spawn(&old.line(RUN), "old.log");
    thread::scope(|scope| {
        let stage = &stage;
        // A cluster stops when its sender is dropped.
        let _power = stage.edges.each_ref().map(|edge| {
            let (power, stopped) = mpsc::channel::<()>();
            scope.spawn(move || stage.play(edge, &stopped));
            power
        });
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

        new.commit(["three", "three"], "1s", "--wait");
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
