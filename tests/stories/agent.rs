//! The agent between two embedded API servers.

use std::sync::Arc;
use std::time::Duration;

use flux_model::kubelet::{Pod, Program};
use futures::FutureExt as _;
use kube_embedded::{Fault, FaultPlan, FaultRule, Server, Verb};
use object_actors::{Spawner, TaskHandle};
use serde_json::{Value, json};
use solar_controller::adapters::clock::Clock;
use solar_controller::adapters::kubernetes::bounded;
use solar_controller::agent::{Agent, Connect};
use solar_core::naming::object::ObjectName;
use test_support::flux_objects::{crds, deployment, flux_crds, level, pod, release};
use test_support::scene::pass;
use test_support::{object, on_paused_time, test_servers};

/// The embedded API server lacks Pods and the group `apps`, so CRDs in this group stand in for them.
const APPS: &str = "apps.test";

fn to_stand_in<B>(mut request: http::Request<B>) -> http::Request<B> {
    let uri = request.uri().to_string().replace("/api/v1/pods", "/apis/apps/v1/pods");
    *request.uri_mut() = uri.replace("/apis/apps/", &format!("/apis/{APPS}/")).parse().unwrap();
    request
}

struct Scene {
    cluster: Server,
    management: Server,
    agent: Option<TaskHandle<()>>,
}

impl Scene {
    /// A cluster without Flux, and its Target.
    fn new() -> Self {
        let (cluster, management) = (test_servers().0, test_servers().0);
        for (server, name) in [(&cluster, "flux-system"), (&management, "fleet")] {
            server
                .install(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } }))
                .unwrap();
        }
        let scene = Self { cluster, management, agent: None };
        scene.set_chart(1);
        scene
    }

    async fn running(requests_fetches: bool) -> Self {
        let mut scene = Self::new();
        scene.install_flux();
        scene.start(requests_fetches);
        pass(Duration::from_secs(2)).await;
        assert_eq!(scene.report()["bootstrapVersion"], 1);
        scene
    }

    /// An agent on a cluster that runs the release `web` with a healthy Deployment.
    async fn with_workload() -> Self {
        let mut scene = Self::new();
        scene.install_flux();
        let kinds =
            [("Deployment", "deployments"), ("StatefulSet", "statefulsets"), ("DaemonSet", "daemonsets")];
        for crd in crds(kinds.map(|(kind, plural)| (APPS, "v1", kind, plural))) {
            scene.cluster.apply_crd(crd).unwrap();
        }
        for object in release("web", "0.0.1") {
            scene.cluster.install(object).unwrap();
        }
        scene.set_available(3);
        scene.start(true);
        pass(Duration::from_secs(2)).await;
        assert_eq!(scene.health(), json!({ "state": "Healthy", "contents": "Workloads" }));
        scene
    }

    fn set_available(&self, pods: u32) {
        let mut object = deployment("app", "web-app", pods);
        object["apiVersion"] = format!("{APPS}/v1").into();
        self.cluster.install(object).unwrap();
    }

    /// Lets the agent read Pods, as a new role does.
    async fn allow_pods(&self) {
        assert_eq!(self.report()["withoutPods"], true);
        let [crd] = crds([(APPS, "v1", "Pod", "pods")]);
        self.cluster.apply_crd(crd).unwrap();
        pass(Duration::from_secs(70)).await;
        assert_eq!(self.report()["withoutPods"], Value::Null);
    }

    fn set_pod(&self, number: u32, played: &Pod) {
        let mut object = pod("app", number, &played.status(&[("main", "app")]));
        object["apiVersion"] = format!("{APPS}/v1").into();
        self.cluster.install(object).unwrap();
    }

    /// Merges `patch` into the HelmRelease of the workload.
    fn change_workload(&self, patch: &Value) {
        let mut inner = self.cluster.get_object("HelmRelease", "flux-system", "web-app").unwrap();
        inner["metadata"]["resourceVersion"].take();
        json_patch::merge(&mut inner, patch);
        self.cluster.install(inner).unwrap();
    }

    fn health(&self) -> Value {
        self.report()["releases"][0]["health"].take()
    }

    fn request_report(&self, at: &str) {
        let mut target = self.management.get_object("Target", "fleet", "one").unwrap();
        target["metadata"]["resourceVersion"].take();
        target["status"]["reportRequestTime"] = at.into();
        self.management.install(target).unwrap();
    }

    fn start(&mut self, requests_fetches: bool) {
        let connect = |server: &Server| -> Connect {
            let server = server.clone();
            Arc::new(move || {
                let service = tower::util::MapRequest::new(server.service_for("agent"), to_stand_in);
                std::future::ready(Ok(bounded(service, "default"))).boxed()
            })
        };
        let agent = Agent {
            target: ObjectName::new("fleet", "one"),
            cluster: connect(&self.cluster),
            flux_namespace: "flux-system".to_owned(),
            management: connect(&self.management),
            requests_fetches,
            clock: Clock::simulated(self.management.now()),
            seed: 1,
        };
        self.agent = Some(Spawner::default().spawn("agent", async move { Box::pin(agent.run()).await }));
    }

    fn install_flux(&self) {
        for crd in flux_crds() {
            self.cluster.apply_crd(crd).unwrap();
        }
        self.install_version(1);
    }

    fn install_version(&self, version: u32) {
        for object in level("bootstrap", &json!({}), &format!("0.0.{version}")) {
            self.cluster.install(object).unwrap();
        }
    }

    fn set_chart(&self, version: u32) {
        let mut target =
            object("Target", "fleet", "one", json!({ "renderRegistryRef": { "name": "charts" } }));
        target["status"] =
            json!({ "chartURL": format!("oci://registry:5000/fleet/bootstrap-one:v0.0.{version}") });
        self.management.install(target).unwrap();
    }

    fn report(&self) -> Value {
        self.management.get_object("TargetReport", "fleet", "one").unwrap_or_default()["spec"].take()
    }

    fn reports(&self) -> u64 {
        self.management.count_requests(Verb::Patch, "targetreports")
    }
}

fn cut_off(server: &Server, fault: Fault) {
    server.add_fault(FaultRule::new(fault).actor("agent"));
    server.cut_watches(|_| true);
}

#[test]
fn an_idle_agent_only_sends_heartbeats() {
    on_paused_time(|| async {
        let scene = Scene::running(true).await;
        let uid = scene.management.get_object("Target", "fleet", "one").unwrap()["metadata"]["uid"].take();
        assert_eq!(scene.report()["targetUID"], uid);
        scene.management.reset_requests();
        for _ in 0..60 {
            // Flux rewrites its statuses all the time.
            scene.install_version(1);
            pass(Duration::from_mins(1)).await;
        }
        assert!((12..=15).contains(&scene.reports()), "{}", scene.reports());
        assert_eq!(scene.cluster.count_requests(Verb::Patch, "ocirepositories"), 0);
    });
}

#[test]
fn after_an_outage_or_an_expired_token_only_the_newest_report_is_sent() {
    for fault in [Fault::Refuse, Fault::Hang, Fault::status(401, "Unauthorized", "expired")] {
        on_paused_time(|| async {
            let scene = Scene::running(true).await;
            cut_off(&scene.management, fault);
            for version in 2..=20 {
                scene.install_version(version);
                pass(Duration::from_mins(1)).await;
            }
            scene.management.set_faults(FaultPlan::default());
            let generation = || {
                scene.management.get_object("TargetReport", "fleet", "one").unwrap()["metadata"]["generation"]
                    .take()
            };
            assert_eq!(generation(), 1);
            pass(Duration::from_secs(85)).await;
            assert_eq!([&scene.report()["bootstrapVersion"], &generation()], [20, 2]);
        });
    }
}

#[test]
fn an_agent_that_cannot_see_its_cluster_is_silent() {
    on_paused_time(|| async {
        let scene = Scene::running(true).await;
        let last = scene.report();
        cut_off(&scene.cluster, Fault::Refuse);
        pass(Duration::from_hours(1)).await;
        assert_eq!(scene.report(), last);
        scene.cluster.set_faults(FaultPlan::default());
        pass(Duration::from_secs(65)).await;
        assert_ne!(scene.report()["observedAt"], last["observedAt"]);
    });
}

#[test]
fn a_missing_flux_is_reported_and_its_installation_and_upgrade_are_noticed() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.start(true);
        pass(Duration::from_mins(10)).await;
        assert_eq!(scene.report()["bootstrap"]["message"], "Flux is not installed, or is older than 2.6");
        scene.install_flux();
        pass(Duration::from_secs(65)).await;
        assert_eq!(scene.report()["bootstrap"]["state"], "Installed");
        // An upgrade of the CRDs ends the watches.
        scene.cluster.expire_watches(|_| true);
        scene.install_version(2);
        pass(Duration::from_secs(5)).await;
        assert_eq!(scene.report()["bootstrapVersion"], 2);

        scene.agent = None;
        scene.install_version(3);
        scene.start(true);
        pass(Duration::from_secs(1)).await;
        assert_eq!(scene.report()["bootstrapVersion"], 3, "after a restart");
    });
}

#[test]
fn flux_is_asked_once_to_fetch_a_new_chart_unless_the_agent_is_read_only() {
    for (requests_fetches, expected) in [(true, 1), (false, 0)] {
        on_paused_time(move || async move {
            let scene = Scene::running(requests_fetches).await;
            let stored = || scene.cluster.get_object("OCIRepository", "flux-system", "bootstrap").unwrap();
            let mut verified = stored();
            verified["metadata"]["resourceVersion"].take();
            verified["spec"]["verify"] = json!({ "provider": "notation" });
            scene.cluster.install(verified.clone()).unwrap();
            scene.set_chart(2);
            pass(Duration::from_millis(100)).await;
            let source = stored();
            assert_eq!(source["spec"], verified["spec"], "the agent keeps the verification");
            assert_eq!(
                source["metadata"]["annotations"]["reconcile.fluxcd.io/requestedAt"].is_string(),
                requests_fetches
            );
            pass(Duration::from_hours(1)).await;
            assert_eq!(scene.cluster.count_requests(Verb::Patch, "ocirepositories"), expected);
        });
    }
}

#[test]
fn an_unavailable_deployment_is_reported_at_once_and_a_flapping_one_rarely() {
    on_paused_time(|| async {
        let scene = Scene::with_workload().await;
        scene.management.reset_requests();
        scene.set_available(0);
        pass(Duration::from_secs(1)).await;
        assert_eq!(scene.health()["message"], "Deployment flux-system/app has 0 of 3 Pods available");
        for pods in [3, 2, 3, 1].into_iter().cycle().take(60) {
            scene.set_available(pods);
            pass(Duration::from_secs(1)).await;
        }
        assert!(scene.reports() <= 6, "{}", scene.reports());
        scene.set_available(3);
        pass(Duration::from_secs(8)).await;
        assert_eq!(scene.health()["state"], "Unhealthy");
        pass(Duration::from_secs(4)).await;
        assert_eq!(scene.health()["state"], "Healthy");
    });
}

#[test]
fn pods_that_come_and_go_cause_no_report_and_a_crash_is_confirmed_when_it_has_lasted() {
    on_paused_time(|| async {
        let scene = Scene::with_workload().await;
        scene.allow_pods().await;
        scene.management.reset_requests();
        let now = || scene.cluster.now();
        for number in 0..20 {
            for (program, available) in [(Program::FailsProbe, 2), (Program::Serves, 3)] {
                scene.set_pod(number, &Pod::new(program, now()));
                scene.set_available(available);
                pass(Duration::from_secs(1)).await;
            }
        }
        assert_eq!(scene.reports(), 0);

        let mut played = Pod::new(Program::Serves, now());
        scene.set_pod(0, &played);
        pass(Duration::from_secs(5)).await;
        played.set(Program::Crashes, now());
        scene.set_pod(0, &played);
        pass(Duration::from_secs(1)).await;
        let health = scene.health();
        assert_eq!(
            [&health["reason"], &health["restarts"]["container"]],
            ["Failing", "flux-system/app-1-0/main"]
        );
        pass(Duration::from_secs(31)).await;
        let time = |value: &Value| value.as_str().unwrap().parse::<jiff::Timestamp>().unwrap().as_second();
        assert!(time(&scene.report()["observedAt"]) >= time(&health["since"]) + 30, "{}", scene.report());
        assert_eq!(scene.reports(), 2);
    });
}

#[test]
fn a_report_after_a_gap_says_since_when_the_pods_have_been_back() {
    for is_cluster_lost in [false, true] {
        on_paused_time(move || async move {
            let scene = Scene::with_workload().await;
            scene.allow_pods().await;
            let set_pods = |program, available| {
                (0..3).for_each(|number| scene.set_pod(number, &Pod::new(program, scene.cluster.now())));
                scene.set_available(available);
            };
            set_pods(Program::Serves, 3);
            let mut inner = scene.cluster.get_object("HelmRelease", "flux-system", "web-app").unwrap();
            inner["metadata"]["resourceVersion"].take();
            inner["status"]["conditions"][0]["lastTransitionTime"] = json!(scene.cluster.now());
            scene.cluster.install(inner).unwrap();
            pass(Duration::from_secs(5)).await;
            assert_eq!(scene.health(), json!({ "state": "Healthy", "contents": "Workloads" }));

            let lost = if is_cluster_lost { &scene.cluster } else { &scene.management };
            cut_off(lost, Fault::Refuse);
            pass(Duration::from_secs(5)).await;
            set_pods(Program::FailsProbe, 0);
            pass(Duration::from_mins(10)).await;
            let recovery = scene.cluster.now().as_second();
            set_pods(Program::Serves, 3);
            pass(Duration::from_mins(3)).await;
            lost.set_faults(FaultPlan::default());
            pass(Duration::from_mins(2)).await;

            let health = scene.health();
            let since = health["since"].as_str().map(|it| it.parse::<jiff::Timestamp>().unwrap().as_second());
            assert!(health["state"] == "Healthy" && since >= Some(recovery), "{is_cluster_lost}: {health}");
        });
    }
}

#[test]
fn a_workload_that_is_scaled_to_zero_is_healthy_and_is_reported_as_such() {
    on_paused_time(|| async {
        let scene = Scene::with_workload().await;
        let mut object = deployment("app", "web-app", 0);
        (object["apiVersion"], object["spec"]["replicas"]) = (format!("{APPS}/v1").into(), 0.into());
        scene.cluster.install(object).unwrap();
        pass(Duration::from_secs(2)).await;
        assert_eq!(scene.report()["releases"][0]["scaledToZero"], 1);
        assert_eq!(scene.health(), json!({ "state": "Healthy", "contents": "Workloads" }));
    });
}

#[test]
fn a_request_is_answered_once_the_workloads_are_known_or_refused() {
    on_paused_time(|| async {
        let scene = Scene::with_workload().await;
        let [first, second] = ["2026-01-01T00:00:01Z", "2026-01-01T00:00:02Z"];
        scene.request_report(first);
        pass(Duration::from_secs(1)).await;
        assert_eq!(scene.report()["requestedAt"], first);
        let fail = |fault| {
            scene.cluster.set_faults(FaultPlan::default());
            scene.cluster.add_fault(FaultRule::new(fault).actor("agent").resource("deployments"));
            scene.cluster.cut_watches(|_| true);
            pass(Duration::from_secs(70))
        };
        fail(Fault::Refuse).await;
        scene.request_report(second);
        pass(Duration::from_mins(10)).await;
        assert_eq!(scene.report()["requestedAt"], first);
        fail(Fault::status(403, "Forbidden", "no role")).await;
        assert_eq!(scene.report()["requestedAt"], first, "a short refusal is no proof of health");
        pass(Duration::from_mins(4)).await;
        assert_eq!([&scene.report()["requestedAt"], &scene.health()], [&json!(second), &Value::Null]);
    });
}

#[test]
fn a_custom_resource_is_read_again_and_again_but_only_reported_if_it_changes() {
    on_paused_time(|| async {
        let scene = Scene::with_workload().await;
        let [crd] = crds([("shop.test", "v1", "Engine", "engines")]);
        scene.cluster.apply_crd(crd).unwrap();
        let set_phase = |phase: &str| {
            let metadata = json!({ "namespace": "flux-system", "name": "search" });
            let engine = json!({ "apiVersion": "shop.test/v1", "kind": "Engine", "metadata": metadata, "status": { "phase": phase } });
            scene.cluster.install(engine).unwrap();
        };
        set_phase("Fine");
        let rule = json!({ "apiVersion": "shop.test/v1", "kind": "Engine", "current": "true", "failed": "status.phase != 'Fine'" });
        let entries = ["flux-system_search_shop.test_Engine", "flux-system_app_apps_Deployment"]
            .map(|id| json!({ "id": id, "v": "v1" }));
        let conditions = json!([{ "type": "Ready", "status": "True", "observedGeneration": 2 }]);
        let status = json!({
            "inventory": { "entries": entries }, "conditions": conditions, "observedGeneration": 2, "lastAttemptedGeneration": 2,
        });
        scene.management.reset_requests();
        scene.change_workload(&json!({ "spec": { "healthCheckExprs": [rule] }, "status": status }));
        pass(Duration::from_mins(2)).await;
        assert_eq!(
            (scene.health(), scene.reports()),
            (json!({ "state": "Healthy", "contents": "Workloads" }), 0)
        );

        set_phase("Broken");
        pass(Duration::from_secs(12)).await;
        assert_eq!(scene.health()["reason"], "Failing");

        let refusal = FaultRule::new(Fault::status(403, "Forbidden", "no role"));
        scene.cluster.add_fault(refusal.actor("agent").resource("engines"));
        pass(Duration::from_secs(12)).await;
        let unchecked = scene.health()["unchecked"].take();
        assert!(unchecked.as_str().unwrap().ends_with("--agent-may-read engines.shop.test"), "{unchecked}");
    });
}

#[test]
fn the_agent_asks_once_for_each_loss_of_a_namespace() {
    on_paused_time(|| async {
        let scene = Scene::with_workload().await;
        let lost = "Could not determine release state: namespaces \"web\" not found";
        for (status, message, expected) in [
            ("False", "other", 0),
            ("False", lost, 1),
            ("Unknown", "", 1),
            ("False", lost, 1),
            ("True", "", 1),
            ("False", lost, 2),
        ] {
            let ready =
                json!({ "type": "Ready", "status": status, "message": message, "observedGeneration": 2 });
            scene.change_workload(
                &json!({ "spec": { "targetNamespace": "web" }, "status": { "conditions": [ready] } }),
            );
            pass(Duration::from_secs(2)).await;
            assert_eq!(
                scene.cluster.count_requests(Verb::Patch, "helmreleases"),
                expected,
                "{status} {message}"
            );
        }
    });
}
