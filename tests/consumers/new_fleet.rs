//! From nothing to a fleet that is safe without further settings, with the real Flux. The jobs are those of the workflow that `init`
//! writes, with the secrets that it saves.

use std::cell::Cell;
use std::fs;
use std::sync::mpsc::{self, Sender};
use std::thread;

use serde_json::{Value, json};
use test_bed::Behaviour;

use super::init::prometheus;
use super::tutorial::stage::{Edge, Stage};

/// The only YAML that the user writes.
const RELEASE: &str = "apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata: {name: web, namespace: fleet}
spec:
  chart: {url: \"file://../web\"}
  targetSelector: {}
  targetNamespace: web
  values: {image: {tag: one}}
";
const MAX_COMMANDS: usize = 10;

struct Team<'a> {
    stage: &'a Stage,
    /// How many commands the user has typed.
    typed: Cell<usize>,
}

impl Team<'_> {
    fn attempt(&self, line: &str) -> (Option<i32>, String) {
        eprintln!("$ {line}");
        let mut running = self.stage.spawn(&format!("cd repository && {line}"), "last.log");
        // A rollout can take longer than one deadline of the tests.
        let ended = (0..4).find_map(|_| {
            test_bed::wait_until(line, || running.child.ended().is_some()).ok();
            running.child.ended()
        });
        (ended.and_then(|it| it.code()), running.printed())
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        let (code, said) = self.attempt(line);
        assert!(code == Some(0), "{line}: {said}\n{}", self.attempt("solar-controller status").1);
        said
    }

    #[track_caller]
    fn types(&self, line: &str) {
        self.typed.set(self.typed.get() + line.split("&&").count());
        self.run(line);
    }

    /// Runs a job of the workflow with the `account` of its environment. Returns its exit code, its log and its summary.
    fn job(&self, name: &str, account: &str) -> (Option<i32>, String) {
        let text =
            fs::read_to_string(self.stage.folder.join("repository/.github/workflows/fleet.yaml")).unwrap();
        let workflow: Value = serde_saphyr::from_str(&text).unwrap();
        let script = workflow["jobs"][name]["steps"][1]["run"].as_str().unwrap();
        let runner = format!(
            "set -e; secrets=$(echo ~/.config/solar-controller/*/fleet)
             export KUBECONFIG=~/job.kubeconfig RUNNER_TEMP=~ GITHUB_STEP_SUMMARY=~/summary
             export CLUSTER_LOGIN=$(cat $secrets/{account}.kubeconfig) REGISTRY_LOGIN=$(cat $secrets/registry-config.json)
             : > ~/summary; trap 'cat ~/summary' EXIT"
        );
        self.stage.save("job.sh", &format!("{runner}\n{script}"));
        self.attempt("bash -o pipefail ../job.sh")
    }

    /// Runs the jobs for a push, and returns the result of `follow`.
    fn pipeline(&self) -> (Option<i32>, String) {
        let (code, said) = self.job("apply", "solar-apply");
        assert!(code == Some(0) && !said.contains("warning"), "{said}");
        self.job("follow", "solar-follow")
    }

    #[track_caller]
    fn is_green(&self) {
        let (code, said) = self.pipeline();
        assert!(code == Some(0) && !said.contains("::warning::"), "{said}");
    }

    fn image(&self, cluster: &str) -> String {
        self.run(&format!("kubectl get deployments -n web --context {cluster} -o jsonpath='{{..image}}'"))
    }

    fn set_up(&self) {
        self.types("git init");
        self.types(
            "solar-controller init --registry registry.example.com/fleet --pull-config ../pull.json \
             --image example.com/solar-controller:1 --pipeline-image example.com/fleet-tools:1 --ci github",
        );
    }

    fn deliver_a_signed_application(&self) {
        self.types("solar-controller connect fleet/edge-1 --cluster-context edge-1 --label ring=canary --output fleet/targets");
        self.types("solar-controller connect fleet/edge-2 --cluster-context edge-2 --output fleet/targets");
        // The test does not wait five minutes for each soak and undo.
        self.run("sed -i 's/minTargets: 0/&, soak: 1s/; s/undoAfter: 5m/undoAfter: 1s/' fleet/defaults.yaml");
        self.types("helm create web");
        self.stage.save("repository/fleet/web.yaml", RELEASE);
        self.types("git add . && git commit -m 'Set up the fleet'");
        // The jobs stand for `git push`, and `doctor` follows.
        assert!(self.typed.get() + 2 <= MAX_COMMANDS && RELEASE.lines().count() == 8);
        self.is_green();
        for cluster in ["edge-1", "edge-2"] {
            assert_eq!(self.image(cluster), "nginx:one");
            self.run(&format!("kubectl wait ocirepository/bootstrap -n flux-system --context {cluster} --for condition=SourceVerified"));
        }
        let said = self.attempt("solar-controller doctor").1;
        let is_only_pod = said.contains("no Pod of the controller")
            && said.lines().last().unwrap().starts_with("1 finding");
        assert!(is_only_pod && !said.contains("Not checked"), "{said}");
    }

    /// Connects `edge`, and stops it by dropping its `power`.
    fn switch_off(&self, edge: &Edge, power: Sender<()>) {
        let kubeconfig = edge.cluster.kubeconfig(test_bed::ADMIN);
        self.run(&format!(
            "solar-controller connect fleet/edge-3 --cluster-kubeconfig {} --output fleet/targets",
            kubeconfig.display()
        ));
        // The test does not wait a quarter of an hour for the silence.
        self.run("echo '  reportInterval: 5s' >> fleet/targets/edge-3.yaml");
        self.run("git add . && git commit -m 'Add a cluster'");
        self.is_green();
        self.run("kubectl wait target/edge-3 -n fleet --for condition=Installed --timeout 2m");
        drop(power);
        self.run("kubectl wait target/edge-3 -n fleet --for condition=Installed=Unknown --timeout 2m");
    }

    fn change_the_application(&self) {
        self.run("sed -i s/one/two/ fleet/web.yaml && git commit -am Good");
        self.is_green();
        assert_eq!(["edge-1", "edge-2"].map(|it| self.image(it)), ["nginx:two"; 2]);

        self.stage.edges[0].cluster.kubelet().set("nginx:bad", Behaviour::Crashing);
        self.run("sed -i s/two/bad/ fleet/web.yaml && echo '  helm: {timeout: 15s}' >> fleet/web.yaml && git commit -am Bad");
        let (code, said) = self.pipeline();
        assert_eq!(code, Some(1), "{said}");
        test_bed::wait_until("the canary is repaired", || self.image("edge-1") == "nginx:two").unwrap();
        assert_eq!(self.image("edge-2"), "nginx:two");
    }

    fn delete_its_file(&self) {
        self.run("git rm fleet/web.yaml && git commit -m Delete");
        let (code, said) = self.job("plan", "solar-follow");
        assert!(code == Some(1) && said.contains("UNINSTALL web"), "{said}");
        let (code, said) = self.job("apply", "solar-apply");
        assert!(code == Some(0) && said.contains("1 pruned"), "{said}");
        let waits = || self.attempt("solar-controller status").1.contains("confirm-removal");
        test_bed::wait_until("the uninstall waits for a confirmation", waits).unwrap();
        assert_eq!(["edge-1", "edge-2"].map(|it| self.image(it)), ["nginx:two"; 2]);
    }
}

#[test]
fn ten_commands_give_a_signed_fleet_that_survives_an_offline_cluster_and_mistakes() {
    let Some(_) = test_bed::tool("helm-controller") else { return };
    let Some(stage) = Stage::start() else { return };
    fs::create_dir(stage.folder.join("repository")).unwrap();
    fs::create_dir(stage.folder.join(".docker")).unwrap();
    stage.save(".gitconfig", "[user]\nname = test\nemail = test@example.com\n");
    for (file, username) in [(".docker/config.json", "USER"), ("pull.json", "READER")] {
        let login = json!({ "username": username, "password": "PASSWORD" });
        stage.save(file, &json!({ "auths": { "registry.example.com": login } }).to_string());
    }
    let team = Team { stage: &stage, typed: Cell::new(0) };
    for line in prometheus() {
        team.run(&line);
    }
    team.set_up();
    // The management cluster has no node, so the controller runs as a process.
    let _controller =
        stage.spawn("solar-controller run --leader-elect=false --removal-delay 1s", "controller.log");
    let third = Edge::start("edge-3", &test_bed::crds_of_flux().unwrap(), &stage.runtime).unwrap();
    thread::scope(|scope| {
        let stage = &stage;
        // A cluster stops when its sender is dropped.
        let [_first, _second, power] = [&stage.edges[0], &stage.edges[1], &third].map(|edge| {
            let (power, stopped) = mpsc::channel();
            scope.spawn(move || stage.play(edge, &stopped));
            power
        });
        team.deliver_a_signed_application();
        team.switch_off(&third, power);
        team.change_the_application();
        team.delete_its_file();
    });
}
