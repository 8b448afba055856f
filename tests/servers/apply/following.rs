//! Pipelines with a controller: the `rollout` commands between two commits, and `wait`.

use std::rc::Rc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};
use solar_api::TargetReportSpec;
use solar_controller::adapters::clock::Clock;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use test_support::fixtures::collection;
use test_support::program::Program;
use test_support::test_cluster::{ServerKind, TestCluster};

use super::team::{COMPONENT, ERROR, Ended, Job, TARGET, Team, VERSION};

impl Team {
    /// Starts a controller, with the Target `edge` and all that its Releases need.
    pub fn controller(&self) -> Program {
        let secret = json!({
            "metadata": { "name": "push" },
            "type": "kubernetes.io/dockerconfigjson",
            "stringData": { ".dockerconfigjson": self.registry_login() },
        });
        self.cluster.ensure(&collection("Secret", &self.namespace), &secret);
        let registry =
            format!("hostname: '{}', plainHTTP: true, solarSecretRef: {{name: push}}", self.cluster.registry);
        self.create("Registry", "charts", &registry);
        self.create("Component", "app", COMPONENT);
        self.create("ComponentVersion", "app", VERSION);
        self.create("Target", "edge", &format!("{TARGET}, reportInterval: 1h"));
        self.cluster.run("run", &["--leader-elect=false", "--watch-namespace", &self.namespace])
    }

    /// Lets the cluster of `edge` install and report each chart, until `is_done`.
    pub fn report_until(&self, what: &str, mut is_done: impl FnMut() -> bool) {
        let mut reported = Value::Null;
        self.cluster.until(what, None, || {
            let status = self.get("Target", "edge")["status"].take();
            let news = json!([status["chartURL"], status["reportRequestTime"]]);
            if let Some(url) = status["chartURL"].as_str().filter(|_| news != reported) {
                let mut edge = SimulatedCluster::default();
                edge.install(url, &StoredCharts(vec![&self.cluster.store]));
                let mut spec = json!(TargetReportSpec {
                    observed_at: Some(Time(Clock::machine().wall())),
                    ..edge.report(false)
                });
                spec["requestedAt"] = status["reportRequestTime"].clone();
                self.create("TargetReport", "edge", "");
                self.cluster.patch(&self.path("TargetReport", "edge"), &json!({ "spec": spec }));
                reported = news;
            }
            is_done()
        });
    }

    fn report_during(&self, mut job: Job) -> Ended {
        self.report_until("the job has ended", || job.process.ended().is_some());
        job.end()
    }

    /// Merges the Release `web`, and lets the cluster install it.
    fn install(&self, more: &str) {
        self.release("web", &format!("targetSelector: {{}}, {more}"));
        self.merge().gives(0, &[]);
        self.report_until("it is installed", || self.is_installed());
    }

    pub fn is_installed(&self) -> bool {
        self.cluster.condition("releases/web", "Installed").is_some_and(|[_, reason, _]| reason == "UpToDate")
    }

    /// Returns the status of the rollout of `web`, once the controller has seen its spec.
    pub fn rollout(&self) -> Value {
        let mut web = Value::Null;
        self.cluster.until("the status is current", None, || {
            web = self.get("Release", "web");
            let mut conditions = web["status"]["conditions"].as_array().into_iter().flatten();
            conditions.any(|it| {
                it["type"] == "RolledOut" && it["observedGeneration"] == web["metadata"]["generation"]
            })
        });
        web["status"]["rollout"].take()
    }
}

#[test]
fn rollout_commands_never_conflict_and_a_pause_and_a_withdrawal_survive() {
    let Some(team) = Team::new("orders") else { return };
    let _controller = team.controller();
    let spec = |value: u8, more: &str| {
        format!("values: {{a: {value}}}, rollout: {{stages: [{{name: all, approval: Manual}}], {more}}}")
    };
    let merge = |value, more| {
        team.release("web", &format!("targetSelector: {{}}, {}", spec(value, more)));
        team.merge().writes(&["web"]).omits("warning").omits("overwritten");
    };
    let revise = |value| {
        let old = team.rollout()["revision"].take();
        merge(value, "");
        team.cluster.until("it has a new revision", None, || team.rollout()["revision"] != old);
        team.rollout()["revision"].as_str().unwrap().to_owned()
    };
    let order = |line: &str| {
        team.rollout();
        team.run(&format!("rollout {line}")).gives(0, &[]);
        team.apply("--overwrite").writes(&[]).omits("warning");
    };
    let is_paused = || team.spec("web")["rollout"]["paused"] == true;
    team.install(&spec(1, ""));

    let withdrawn = revise(2);
    order("approve web --stage all");
    order("undo web");
    assert_eq!(team.spec("web")["values"]["a"], 2);
    merge(2, "firstInstall: AtOnce");
    assert_eq!(team.rollout()["withdrawn"][0]["revision"], withdrawn);
    assert_eq!(team.cluster.condition("releases/web", "RolledOut").unwrap()[1], "Withdrawn");

    revise(3);
    order("pause web");
    let revision = revise(4);
    assert!(is_paused());
    order("approve web --stage all");
    order("skip web edge");
    order(&format!("expedite web --revision {revision} --reason urgent"));
    let before = team.spec("web");
    merge(4, "firstInstall: AtOnce");
    for field in ["approvals", "skips", "expedite"] {
        assert_eq!(team.spec("web")["rollout"].get(field), Some(&before["rollout"][field]), "{field}");
    }
    order("resume web");
    revise(5);
    assert!(!is_paused());
    order("pause web");
    merge(5, "paused: false");
    assert!(!is_paused());
}

#[test]
fn a_new_address_of_the_charts_needs_a_flag_and_each_view_names_the_cluster_that_misses_it() {
    for team in Team::on_both("move") {
        let _controller = team.controller();
        let registry = |path: &str| {
            let host = &team.cluster.registry;
            let spec = format!("hostname: '{host}{path}', plainHTTP: true, solarSecretRef: {{name: push}}");
            team.write("Registry", "charts", &spec);
        };
        registry("");
        team.install("");
        let old = format!("oci://{}/{}/bootstrap-edge", team.cluster.registry, team.namespace);
        team.cluster.patch(&team.path("TargetReport", "edge"), &json!({ "spec": { "bootstrapURL": old } }));

        registry("/moved");
        team.run("plan -R -f fleet").gives(1, &["DANGER", &old, "--allow-move"]);
        team.merge().is_refused(&[&old, "--allow-move"]);
        team.apply("--allow-move").writes(&["charts"]);
        team.cluster.until("the charts have moved", None, || {
            team.get("Target", "edge")["status"]["chartURL"].as_str().is_some_and(|it| it.contains("/moved/"))
        });
        let cause = &format!("pulls from {old}");
        team.run("wait --timeout 5s").gives(3, &[cause]);
        team.run("status --check").gives(1, &[cause, "connect"]);
        team.run("doctor").gives(1, &[cause]);

        registry("");
        team.merge().writes(&["charts"]);
    }
}

#[test]
fn wait_follows_commits_with_an_account_that_only_reads() {
    let Some(team) = Team::new("wait") else { return };
    let _controller = team.controller();
    let wait = |flags: &str| team.report_during(team.start(&format!("wait --timeout 100s {flags}")));
    team.install("");
    team.release("web", "targetSelector: {}, values: {a: 2}");
    team.repository.commit("Change");
    team.run("wait --timeout 5s").gives(ERROR, &[]);
    team.apply("").writes(&["web"]);
    team.run("wait --timeout 5s").gives(3, &["web"]);
    wait("").gives(0, &["web"]).omits("not confirmed");

    team.release("web", "targetSelector: {}, values: {simulatedFailure: no database}");
    team.merge().writes(&["web"]);
    wait("").gives(1, &["web", "no database"]);
    team.apply("").writes_nothing();
    wait("").gives(1, &["no database"]);
    team.repository.git(&["commit", "--amend", "--message=Reworded"]);
    team.apply("--allow-other-history").writes(&[]);
    wait("").gives(1, &["no database"]);
    team.merge().writes(&[]);
    wait("").gives(1, &["no database"]);
    team.repository.write("README.md", "No Release changes.");
    team.merge().writes(&[]);
    wait("").gives(0, &["No workload is affected", "unrelated failure", "no database"]);
    team.release("db", "targetSelector: {}, maxUninstalls: 100%");
    team.merge().writes(&["db"]);
    wait("").gives(0, &["db"]);

    team.repository.git(&["revert", "--no-edit", "HEAD~3"]);
    team.apply("").writes(&["web"]);
    wait("").gives(0, &["web"]);
    wait("--commit HEAD~4").gives(1, &["revert"]);
    team.patch("web", "spec: {values: {hotfix: 1}}");
    wait("").gives(1, &["spec.values"]);

    team.remove("db");
    team.merge().writes(&["db"]);
    wait("").gives(0, &["db"]);
    assert_eq!(team.get("TargetReport", "edge")["spec"]["releases"].as_array().unwrap().len(), 1);
}

#[test]
fn wait_outlasts_a_restart_of_the_api_server_and_of_the_controller() {
    let Some(cluster) = TestCluster::without_crds(ServerKind::Real, "apply-restart") else { return };
    cluster.install_crds();
    let Some(team) = Team::join(Rc::new(cluster), "fleet") else { return };
    let controller = team.controller();
    team.install("");
    drop(controller);
    team.release("web", "targetSelector: {}, values: {a: 2}");
    team.merge().writes(&["web"]);
    let mut job = team.start("wait --timeout 5m");
    team.during(&mut job, "it watches", |_| {
        team.relays[1].calls().iter().any(|it| it.verbs == ["watch"] && it.resource == "targets")
    });

    let servers = &team.cluster.api_server().processes;
    servers.api.kill();
    servers.start_api();
    team.cluster.until("the kinds are served", None, || team.get("Target", "edge").is_object());
    let _controller = team.controller();
    assert!(job.process.ended().is_none(), "{}", job.said());
    team.report_during(job).gives(0, &["web"]).omits("not confirmed");
}

#[test]
fn a_freeze_is_green_holds_changes_and_its_thaw_keeps_the_pause_of_a_command() {
    let Some(team) = Team::new("freeze") else { return };
    let _controller = team.controller();
    let set_freeze = |paused: bool| {
        let spec = json!({ "rollout": { "paused": paused, "stages": [{ "name": "all" }] } });
        team.repository.defaults("fleet", &spec);
    };
    let edit = |name: &str, more: &str| team.release(name, &format!("targetSelector: {{}}, {more}"));
    let wait = || team.report_during(team.start("wait --timeout 100s"));
    let is_paused = |name: &str| team.spec(name)["rollout"]["paused"] == true;
    set_freeze(false);
    edit("web", "");
    team.merge().writes(&["web"]);
    wait().gives(0, &["web"]);
    for name in ["before", "during"] {
        team.release(name, "");
    }
    team.merge().gives(0, &["2 created"]);
    team.run("rollout pause before").gives(0, &[]);

    set_freeze(true);
    team.apply("").is_refused(&["uncommitted"]);
    team.repository.commit("Freeze");
    team.apply("--wait --timeout 100s").gives(0, &["3 changed"]);
    edit("web", "values: {a: 1}");
    team.merge().writes(&["web"]);
    team.rollout();
    team.run("wait --timeout 5s").gives(3, &["Paused"]).omits("skip");
    edit("web", "values: {a: 1}, rollout: null");
    team.merge().is_refused(&["its rollout is paused, and without spec.rollout"]);
    edit("web", "values: {a: 1}");
    team.run("rollout pause during").gives(0, &[]);

    team.remove("defaults");
    team.merge().is_refused(&["would lose its stages, because fleet/defaults.yaml no longer applies"]);
    set_freeze(false);
    team.merge().gives(0, &["3 changed"]).omits("overwritten").omits("warning");
    assert_eq!(["before", "during", "web"].map(is_paused), [true, true, false]);
    wait().gives(0, &["web", "1 current"]);

    // A new freeze stops a change, but not the fix that opts out of it.
    set_freeze(true);
    edit("web", "values: {a: 2}, rollout: {paused: false}");
    team.merge().gives(0, &["does not stop Release web"]);
    wait().gives(0, &["web", "1 current"]);
}
