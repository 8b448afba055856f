//! PackageRevisions: from their source to a published revision, with edits, failures and restarts at any time.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use http::HeaderMap;
use krm::{FunctionError, FunctionOutput, FunctionRequest, FunctionRunner};
use kube_embedded::{Fault, FaultPlan, FaultRule, Verb, WatchFault};
use object_actors::Spawner;
use serde_json::{Value, json};
use solar_api::names::LAST_APPLIED_ANNOTATION;
use solar_controller::actors::root::{self, Running, State};
use solar_controller::actors::shared::app::{Options, Ports};
use solar_controller::adapters::kubernetes::Api;
use solar_controller::adapters::memory::Need;
use solar_controller::debug::Debug;
use solar_core::package_revision::{PACKAGE, PACKAGE_REVISION};
use test_support::{PATIENCE, Simulation, on_paused_time, options, ports, test_servers};

pub const REVISIONS: &str = "/apis/porch.kpt.dev/v1alpha2/namespaces/fleet/packagerevisions";
pub const CONTENTS: &str = "/apis/porch.kpt.dev/v1alpha1/namespaces/fleet/packagerevisionresources";

/// Functions that are not built in.
#[derive(Default)]
pub struct Functions {
    pub runs: AtomicUsize,
    pub is_away: AtomicBool,
    /// Every function fails.
    pub is_broken: AtomicBool,
}

impl FunctionRunner for Functions {
    fn run(&self, request: FunctionRequest<'_>) -> Result<FunctionOutput, FunctionError> {
        if self.is_away.load(Ordering::Relaxed) {
            return Err(FunctionError::Unavailable("function runner localhost: no connection".into()));
        }
        self.runs.fetch_add(1, Ordering::Relaxed);
        if self.is_broken.load(Ordering::Relaxed) {
            return Err(FunctionError::Unknown);
        }
        let mut resource_list = request.resource_list.to_owned();
        if request.image.contains("grow") {
            resource_list = resource_list.replace("small", &"x".repeat(2 << 20));
        }
        Ok(FunctionOutput { resource_list, log: String::new() })
    }
}

/// A controller for packages. After a request that never ends, the next one starts.
pub struct Scene {
    pub sim: Simulation,
    pub functions: Arc<Functions>,
    incarnation: usize,
    must_die: Arc<AtomicBool>,
}

fn start(
    sim: &kube_embedded::Server,
    store: &oci_embedded::RegistryStore,
    functions: &Arc<Functions>,
    name: &str,
    api: Option<Api>,
) -> Running {
    let options = Options { controllers: Some([PACKAGE_REVISION, PACKAGE].into()), ..options() };
    let ports = ports(sim, store.client(name), name, Spawner::default(), sim.now());
    let api = api.unwrap_or(ports.api);
    let ports = Ports { functions: Some(functions.clone()), api, ..ports };
    root::start(options, ports, Vec::new(), name)
}

impl Scene {
    fn new() -> Self {
        Self::with(|_| None)
    }

    /// A controller that sees the API server through another one.
    pub fn with(api: impl FnOnce(&kube_embedded::Server) -> Option<Api>) -> Self {
        let (server, store) = test_servers();
        for crd in solar_api::package_crds() {
            server.apply_crd(crd).unwrap();
        }
        server
            .install(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "fleet" } }))
            .unwrap();
        let functions = Arc::<Functions>::default();
        let running = start(&server, &store, &functions, "controller", api(&server));
        let client = server.client("default");
        let sim = Simulation { server, store, client, running };
        Self { sim, functions, incarnation: 0, must_die: Arc::default() }
    }

    /// A controller whose watches of these resources deliver every event 5 s late.
    fn with_late_watches(resources: &[&str]) -> Self {
        Self::with(|server| {
            for resource in resources {
                let late = WatchFault { delay: Some(Duration::from_secs(5)), ..WatchFault::default() };
                let rule = FaultRule::new(Fault::Watch(late)).actor("controller").verb(Verb::Watch);
                server.add_fault(rule.resource(resource));
            }
            None
        })
    }

    /// Creates a draft.
    fn create(&self, name: &str, package: &str, source: Value) {
        self.create_as("Draft", &json!({}), name, package, source);
    }

    fn create_as(&self, lifecycle: &str, annotations: &Value, name: &str, package: &str, source: Value) {
        let revision = json!({
            "apiVersion": "porch.kpt.dev/v1alpha2",
            "kind": "PackageRevision",
            "metadata": { "name": name, "namespace": "fleet", "annotations": annotations },
            "spec": {
                "packageName": package,
                "repository": "shop",
                "workspaceName": name,
                "lifecycle": lifecycle,
                "source": source,
            },
        });
        self.sim.server.install(revision).unwrap();
    }

    /// Creates files as a user does.
    fn install_files(&self, name: &str) {
        let content = json!({
            "apiVersion": "porch.kpt.dev/v1alpha1",
            "kind": "PackageRevisionResources",
            "metadata": { "name": name, "namespace": "fleet" },
            "spec": { "resources": { "Kptfile": kptfile("web", "set-labels:latest"), "service.yaml": SERVICE } },
        });
        self.sim.server.install(content).unwrap();
    }

    pub async fn patch(&self, path: &str, name: &str, patch: Value) {
        let request = http::Request::patch(format!("{path}/{name}"))
            .header("content-type", "application/merge-patch+json")
            .body(serde_json::to_vec(&patch).unwrap())
            .unwrap();
        self.sim.client.request::<Value>(request).await.unwrap();
    }

    pub async fn set_lifecycle(&self, name: &str, lifecycle: &str) {
        self.patch(REVISIONS, name, json!({ "spec": { "lifecycle": lifecycle } })).await;
    }

    /// Saves a file.
    async fn edit(&self, name: &str, path: &str, text: &str) {
        self.patch(CONTENTS, name, json!({ "spec": { "resources": { path: text } } })).await;
    }

    pub fn object(&self, kind: &str, name: &str) -> Value {
        self.sim.server.get_object(kind, "fleet", name).unwrap_or_default()
    }

    pub fn file(&self, name: &str, path: &str) -> String {
        let content = self.object("PackageRevisionResources", name);
        content["spec"]["resources"][path].as_str().unwrap_or_default().to_owned()
    }

    fn is_latest(&self, name: &str) -> bool {
        self.object("PackageRevision", name)["metadata"]["labels"]["porch.kpt.dev/latest-revision"] == "true"
    }

    fn revision(&self, name: &str) -> Option<i64> {
        self.object("PackageRevision", name)["status"]["revision"].as_i64()
    }

    /// Reason and message of a condition, with its status in front.
    pub fn condition(&self, name: &str, type_: &str) -> String {
        let found = self.sim.condition("PackageRevision", "fleet", name, type_);
        found.map(|(status, reason, message)| format!("{status} {reason} {message}")).unwrap_or_default()
    }

    /// Whether the newest files are rendered.
    fn is_rendered(&self, name: &str) -> bool {
        self.condition(name, "Rendered").starts_with("True")
            && self.condition(name, "Ready").starts_with("True")
    }

    pub async fn until(&mut self, what: &str, level: impl Fn(&Self) -> bool) {
        let deadline = tokio::time::Instant::now() + PATIENCE;
        while !level(self) {
            if self.must_die.swap(false, Ordering::Relaxed) {
                self.restart();
            }
            if let State::Failed(reason) = &*self.sim.running.state.borrow() {
                panic!("the controller failed: {reason}");
            }
            let objects = || {
                let objects = ["PackageRevision", "PackageRevisionResources"];
                let objects = objects.iter().flat_map(|kind| self.sim.server.objects(kind));
                objects.map(|object| format!("{object:#}")).collect::<Vec<_>>().join("\n")
            };
            assert!(tokio::time::Instant::now() < deadline, "timed out: {what}\n{}", objects());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Kills the controller and starts the next one.
    fn restart(&mut self) {
        let name =
            |incarnation| if incarnation == 0 { "controller".to_owned() } else { format!("{incarnation}") };
        self.sim.server.fence(&name(self.incarnation));
        self.incarnation += 1;
        self.sim.server.set_faults(FaultPlan::new());
        self.sim.running =
            start(&self.sim.server, &self.sim.store, &self.functions, &name(self.incarnation), None);
    }

    /// Creates a revision from `init` whose functions are these, and waits until it is rendered.
    async fn rendered(&mut self, name: &str, package: &str, image: &str) {
        self.create(name, package, json!({ "init": { "description": "a shop" } }));
        self.until("the first files are rendered", |scene| scene.is_rendered(name)).await;
        self.edit(name, "Kptfile", &kptfile(package, image)).await;
        self.edit(name, "service.yaml", SERVICE).await;
        self.until("the edits are rendered", |scene| {
            scene.is_rendered(name) && scene.file(name, "Kptfile").contains("status:")
        })
        .await;
    }
}

pub const SERVICE: &str = "apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n";

pub fn kptfile(name: &str, image: &str) -> String {
    format!(
        "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: {name}\npipeline:\n  mutators:\n  - image: {image}\n    \
         configMap:\n      tier: web\n"
    )
}

#[test]
fn a_package_is_created_edited_rendered_published_cloned_and_upgraded() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        scene
            .until("the label is set", |scene| scene.file("web-v1", "service.yaml").contains("tier: web"))
            .await;
        let results = &scene.object("PackageRevisionResources", "web-v1")["status"]["renderStatus"]["result"];
        assert_eq!((&results["exitCode"], results["items"].as_array().unwrap().len()), (&json!(0), 1));

        scene.set_lifecycle("web-v1", "Proposed").await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("it has a number", |scene| scene.revision("web-v1") == Some(1)).await;
        assert_eq!(scene.object("PackageRevisionResources", "web-v1")["spec"]["revision"], 1);
        scene.until("it is the latest", |scene| scene.is_latest("web-v1")).await;

        scene.create("shop-v1", "shop", json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } }));
        scene.until("the clone is rendered", |scene| scene.is_rendered("shop-v1")).await;
        assert!(scene.file("shop-v1", "Kptfile").contains("upstreamLock:"));
        assert_eq!(
            scene.object("PackageRevision", "shop-v1")["status"]["upstreamLock"]["git"]["ref"],
            "web/v1"
        );
        scene.set_lifecycle("shop-v1", "Published").await;

        scene.create("web-v2", "web", json!({ "copyFrom": { "name": "web-v1" } }));
        scene.until("the copy is rendered", |scene| scene.is_rendered("web-v2")).await;
        scene.edit("web-v2", "service.yaml", &format!("{SERVICE}spec:\n  type: NodePort\n")).await;
        scene
            .until("the edit is rendered", |scene| {
                let text = scene.file("web-v2", "service.yaml");
                scene.is_rendered("web-v2") && text.contains("NodePort") && text.contains("tier: web")
            })
            .await;
        scene.set_lifecycle("web-v2", "Published").await;
        scene
            .until("only the second is the latest", |scene| {
                scene.revision("web-v2") == Some(2) && scene.is_latest("web-v2") && !scene.is_latest("web-v1")
            })
            .await;

        let name = |name: &str| json!({ "name": name });
        let upgrade = json!({ "upgrade": {
            "oldUpstream": name("web-v1"), "newUpstream": name("web-v2"), "currentPackage": name("shop-v1"),
        } });
        scene.create("shop-v2", "shop", upgrade);
        scene
            .until("the upgrade is rendered", |scene| {
                scene.is_rendered("shop-v2") && scene.file("shop-v2", "service.yaml").contains("NodePort")
            })
            .await;

        tokio::time::sleep(Duration::from_secs(60)).await;
        let requests = scene.sim.server.request_count();
        tokio::time::sleep(Duration::from_secs(120)).await;
        assert_eq!(scene.sim.server.request_count(), requests, "an idle controller sends no request");
        assert_role_is_minimal(&scene);
        scene.sim.shut_down().await;
    });
}

/// Compares deploy/base/packages-role.yaml with the requests of the controller.
fn assert_role_is_minimal(scene: &Scene) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/base/packages-role.yaml");
    let role: Value = serde_saphyr::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    let texts = |value: &Value| -> Vec<String> {
        value.as_array().unwrap().iter().map(|text| text.as_str().unwrap().to_owned()).collect()
    };
    let mut allowed = BTreeSet::new();
    for rule in role["rules"].as_array().unwrap().iter().filter(|it| it["apiGroups"][0] == "porch.kpt.dev") {
        for resource in texts(&rule["resources"]) {
            allowed.extend(texts(&rule["verbs"]).into_iter().map(|verb| format!("{verb} {resource}")));
        }
    }
    let requests = scene.sim.server.requests().into_iter();
    let sent = requests.filter(|info| *info.actor == *"controller" && *info.group == *"porch.kpt.dev");
    let sent: BTreeSet<String> = sent
        .map(|info| {
            let slash = if info.subresource.is_empty() { "" } else { "/" };
            format!("{} {}{slash}{}", info.verb, info.resource, info.subresource)
        })
        .collect();
    assert_eq!(sent, allowed);
}

/// Status and message of the condition of exactly the current files. `None` while they are not rendered.
fn condition_of_files(scene: &Scene, name: &str) -> Option<(String, String)> {
    let content = scene.object("PackageRevisionResources", name);
    let rendered = &content["status"]["conditions"][0];
    let text = |field: &str| rendered[field].as_str().unwrap_or_default().to_owned();
    (rendered["observedGeneration"] == content["metadata"]["generation"])
        .then(|| (text("status"), text("message")))
}

#[test]
fn the_condition_of_the_files_is_never_about_older_files() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        let is_rendered =
            |scene: &Scene| condition_of_files(scene, "web-v1").is_some_and(|it| it.0 == "True");
        scene.until("the files say so", is_rendered).await;
        scene.edit("web-v1", "service.yaml", SERVICE).await;
        assert_eq!(condition_of_files(&scene, "web-v1"), None, "right after an edit");
        scene.until("the edit is rendered", is_rendered).await;
        assert!(scene.file("web-v1", "service.yaml").contains("tier: web"));

        scene.edit("web-v1", "Kptfile", &kptfile("web", "set-image:latest")).await;
        scene
            .until("the files name the failure", |scene| {
                let found = condition_of_files(scene, "web-v1");
                found.is_some_and(|(status, message)| status == "False" && message.contains("set-image"))
            })
            .await;
        scene.edit("web-v1", "Kptfile", &kptfile("web", "set-labels:latest")).await;
        scene.until("the correction is rendered", |scene| scene.is_rendered("web-v1")).await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene
            .until("published files stay rendered", |scene| {
                scene.revision("web-v1") == Some(1) && is_rendered(scene)
            })
            .await;
        let status = &scene.object("PackageRevisionResources", "web-v1")["status"];
        assert_eq!(status["renderStatus"]["result"]["items"].as_array().unwrap().len(), 1);
        scene.sim.shut_down().await;
    });
}

#[test]
fn files_of_a_user_are_deleted_together_with_their_revision() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.create("web-v1", "web", Value::Null);
        scene.install_files("web-v1");
        scene.until("the files are rendered", |scene| scene.is_rendered("web-v1")).await;
        assert!(scene.file("web-v1", "service.yaml").contains("tier: web"));
        scene.sim.delete(&format!("{REVISIONS}/web-v1")).await;
        scene.until("nothing is left", |scene| scene.sim.server.count("PackageRevisionResources") == 0).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn local_changes_that_an_upgrade_replaces_stay_in_the_render_status_until_the_next_edit() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        let typed = |type_: &str| format!("{SERVICE}spec:\n  type: {type_}\n");
        let publish = async |scene: &mut Scene, name: &str, type_: &str| {
            scene.edit(name, "service.yaml", &typed(type_)).await;
            scene.until("the edit is rendered", |scene| condition_of_files(scene, name).is_some()).await;
            scene.until("its status says so", |scene| scene.is_rendered(name)).await;
            scene.set_lifecycle(name, "Published").await;
            scene.until("it is published", |scene| scene.revision(name).is_some()).await;
        };
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        publish(&mut scene, "web-v1", "ClusterIP").await;
        for (name, package, source, type_) in [
            (
                "shop-v1",
                "shop",
                json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } }),
                "LoadBalancer",
            ),
            ("web-v2", "web", json!({ "copyFrom": { "name": "web-v1" } }), "NodePort"),
        ] {
            scene.create(name, package, source);
            scene.until("the first files are rendered", |scene| scene.is_rendered(name)).await;
            publish(&mut scene, name, type_).await;
        }
        let name = |name: &str| json!({ "name": name });
        let upgrade = json!({ "upgrade": {
            "oldUpstream": name("web-v1"), "newUpstream": name("web-v2"), "currentPackage": name("shop-v1"),
        } });
        // The answer to the creation of the files is lost.
        let lost = FaultRule::new(Fault::LoseAnswer).verb(Verb::Create).resource("packagerevisionresources");
        scene.sim.server.add_fault(lost.times(1));
        scene.create("shop-v2", "shop", upgrade);
        let items = |scene: &Scene| {
            let status = scene.object("PackageRevisionResources", "shop-v2")["status"].take();
            status["renderStatus"]["result"]["items"].as_array().cloned().unwrap_or_default()
        };
        scene.until("the upgrade is rendered", |scene| scene.is_rendered("shop-v2")).await;
        let found = items(&scene);
        assert_eq!((found.len(), &found[0]["image"]), (2, &json!("upgrade")), "{found:#?}");
        let expected = "service.yaml: Service `web`: the local change of `spec.type` was replaced by the upstream change";
        assert_eq!(found[0]["results"], json!([{ "message": expected, "severity": "warning" }]));
        let is_event = |event: &Value| {
            event["reason"] == "UpgradeConflict" && event["involvedObject"]["name"] == "shop-v2"
        };
        scene
            .until("an event says so", |scene| {
                let event = scene.sim.server.objects("Event").find(is_event);
                event.is_some_and(|event| event["type"] == "Warning" && event["message"] == expected)
            })
            .await;

        let again = json!({ "metadata": { "annotations": { "porch.kpt.dev/render-request": "again" } } });
        scene.patch(REVISIONS, "shop-v2", again).await;
        scene
            .until("it is rendered again", |scene| {
                scene.object("PackageRevision", "shop-v2")["status"]["observedPrrResourceVersion"] == "again"
            })
            .await;
        assert_eq!(items(&scene).len(), 2, "after another rendering");
        scene.edit("shop-v2", "service.yaml", &typed("LoadBalancer")).await;
        scene.until("the edit is rendered", |scene| items(scene).len() == 1).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_failure_of_a_revision_that_is_created_as_proposed_is_reported_although_its_files_are_saved() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        // The second function fails, so the result of the first is saved.
        let function = "  - image: example.com/count:v1\n";
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        let kptfile = kptfile("web", "set-labels:latest").replace("tier: web", "tier: other") + function;
        scene.edit("web-v1", "Kptfile", &kptfile).await;
        scene.until("the edit is rendered", |scene| condition_of_files(scene, "web-v1").is_some()).await;
        scene.until("its status says so", |scene| scene.is_rendered("web-v1")).await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
        scene.functions.is_broken.store(true, Ordering::Relaxed);
        let annotations = json!({ "porch.kpt.dev/push-on-render-failure": "true" });
        let source = json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } });
        scene.create_as("Proposed", &annotations, "shop-v1", "shop", source);
        scene
            .until("the failure is reported", |scene| {
                scene.condition("shop-v1", "Rendered").starts_with("False RenderFailed")
            })
            .await;
        assert_eq!(scene.object("PackageRevisionResources", "shop-v1")["metadata"]["generation"], 2);
        scene.sim.shut_down().await;
    });
}

/// Returns an object as a user can create it again.
fn without_server_fields(mut object: Value) -> Value {
    for field in ["uid", "resourceVersion", "creationTimestamp", "managedFields", "generation"] {
        object["metadata"].as_object_mut().unwrap().remove(field);
    }
    object.as_object_mut().unwrap().remove("status");
    object
}

#[test]
fn edits_during_a_rendering_cost_one_more_and_the_newest_wins() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "example.com/count:v1").await;
        for edits in [1, 20] {
            let before = scene.functions.runs.load(Ordering::Relaxed);
            // The functions have run, and the job looks whether the request is still the same.
            let slow = FaultRule::new(Fault::Delay(Duration::from_secs(5)));
            scene.sim.server.add_fault(slow.verb(Verb::Get).resource("packagerevisions").times(1));
            scene.edit("web-v1", "service.yaml", &SERVICE.replace("web", "first")).await;
            scene
                .until("the functions have run", |scene| {
                    scene.functions.runs.load(Ordering::Relaxed) > before
                })
                .await;
            for edit in 1..=edits {
                let text = SERVICE.replace("web", &format!("edit-{edits}-{edit}"));
                scene.edit("web-v1", "service.yaml", &text).await;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            let newest = format!("edit-{edits}-{edits}");
            scene
                .until("the newest edit is rendered", |scene| {
                    let request =
                        &scene.object("PackageRevision", "web-v1")["status"]["observedPrrResourceVersion"];
                    let annotations = &scene.object("PackageRevision", "web-v1")["metadata"]["annotations"];
                    scene.is_rendered("web-v1") && *request == annotations["porch.kpt.dev/render-request"]
                })
                .await;
            tokio::time::sleep(Duration::from_secs(60)).await;
            assert!(scene.file("web-v1", "service.yaml").contains(&newest));
            assert_eq!(scene.functions.runs.load(Ordering::Relaxed), before + 2, "{edits} edits");
        }
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_package_is_published_whichever_request_is_the_last_of_its_controller() {
    let mut number = 0;
    loop {
        number += 1;
        let was_killed = on_paused_time(move || async move {
            let mut scene = Scene::new();
            let (sent, must_die) = (AtomicU64::new(0), scene.must_die.clone());
            scene.sim.server.set_faults(FaultPlan::new().decide(move |request| {
                let counts = *request.actor == *"controller" && request.verb != Verb::Watch;
                if !counts || sent.fetch_add(1, Ordering::Relaxed) + 1 < number {
                    return Fault::None;
                }
                must_die.store(true, Ordering::Relaxed);
                Fault::Hang
            }));
            scene.rendered("web-v1", "web", "set-labels:latest").await;
            scene.set_lifecycle("web-v1", "Published").await;
            scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
            assert!(scene.file("web-v1", "service.yaml").contains("tier: web"), "request {number}");
            let was_killed = scene.incarnation > 0;
            scene.sim.shut_down().await;
            was_killed
        });
        if !was_killed {
            break;
        }
    }
    assert!(number > 15, "only {number} requests");
}

#[test]
fn a_revision_that_cannot_be_published_does_not_hold_up_the_others() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        scene.rendered("web-v2", "web", "set-labels:latest").await;
        let refused = FaultRule::new(Fault::internal()).verb(Verb::Patch).name("web-v1");
        scene.sim.server.add_fault(refused.resource("packagerevisionresources"));
        scene.set_lifecycle("web-v1", "Published").await;
        scene.set_lifecycle("web-v2", "Published").await;
        scene
            .until("the other revision is published and the latest", |scene| {
                let labels = &scene.object("PackageRevision", "web-v2")["metadata"]["labels"];
                scene.revision("web-v2").is_some() && labels["porch.kpt.dev/latest-revision"] == "true"
            })
            .await;
        assert_eq!(scene.revision("web-v1"), None);
        scene.sim.server.set_faults(FaultPlan::new());
        scene.until("both are published", |scene| scene.revision("web-v1").is_some()).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_publication_that_the_api_server_refuses_is_reported_and_tried_again() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        let refused = Fault::status(403, "Forbidden", "a policy forbids it");
        let refused = FaultRule::new(refused).actor("controller").verb(Verb::Patch);
        scene.sim.server.add_fault(refused.resource("packagerevisionresources"));
        scene.set_lifecycle("web-v1", "Published").await;
        scene
            .until("the condition has the cause", |scene| {
                let ready = scene.condition("web-v1", "Ready");
                ready.starts_with("False TransientRetry") && ready.contains("a policy forbids it")
            })
            .await;
        scene
            .until("an event has the cause", |scene| {
                scene.sim.server.objects("Event").any(|event| {
                    event["type"] == "Warning"
                        && event["message"].as_str().unwrap().contains("a policy forbids it")
                })
            })
            .await;
        scene.sim.server.set_faults(FaultPlan::new());
        scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
        assert_eq!(scene.condition("web-v1", "Ready"), "True Ready ");
        scene.sim.shut_down().await;
    });
}

#[test]
fn published_files_stay_published_if_a_client_removes_their_annotations() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
        scene.patch(CONTENTS, "web-v1", json!({ "metadata": { "annotations": null } })).await;
        scene
            .until("the annotation is back", |scene| {
                !scene.object("PackageRevisionResources", "web-v1")["metadata"]["annotations"].is_null()
            })
            .await;
        assert_eq!(scene.condition("web-v1", "Ready"), "True Ready ");
        scene.create("shop-v1", "shop", json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } }));
        scene.until("a clone is rendered", |scene| scene.is_rendered("shop-v1")).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn files_that_are_deleted_during_a_rendering_stay_deleted() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "example.com/count:v1").await;
        let before = scene.functions.runs.load(Ordering::Relaxed);
        let slow = FaultRule::new(Fault::Delay(Duration::from_secs(5)));
        scene.sim.server.add_fault(slow.verb(Verb::Get).resource("packagerevisions").times(1));
        scene.edit("web-v1", "service.yaml", &SERVICE.replace("web", "other")).await;
        scene
            .until("the functions have run", |scene| scene.functions.runs.load(Ordering::Relaxed) > before)
            .await;
        scene.sim.delete(&format!("{CONTENTS}/web-v1")).await;
        scene
            .until("the condition says so", |scene| {
                scene.condition("web-v1", "Ready").contains("there are no files")
            })
            .await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(scene.sim.server.count("PackageRevisionResources"), 0);
        scene.sim.shut_down().await;
    });
}

#[test]
fn functions_do_not_run_again_for_a_deleted_revision_that_the_watch_still_shows() {
    on_paused_time(|| async {
        let mut scene = Scene::with_late_watches(&["packagerevisions", "packagerevisionresources"]);
        scene.rendered("web-v1", "web", "example.com/count:v1").await;
        let before = scene.functions.runs.load(Ordering::Relaxed);
        let slow = FaultRule::new(Fault::Delay(Duration::from_secs(1)));
        scene.sim.server.add_fault(slow.verb(Verb::Get).resource("packagerevisions").times(1));
        scene.edit("web-v1", "service.yaml", &SERVICE.replace("web", "other")).await;
        scene
            .until("the functions have run", |scene| scene.functions.runs.load(Ordering::Relaxed) > before)
            .await;
        // The files still exist, as in a cluster whose garbage collector is slow.
        scene.sim.delete(&format!("{REVISIONS}/web-v1?propagationPolicy=Orphan")).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(scene.functions.runs.load(Ordering::Relaxed), before + 1);
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_source_that_is_missing_a_draft_or_a_cycle_is_named_and_used_as_soon_as_it_can_be() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        let clone = |name: &str| json!({ "cloneFrom": { "upstreamRef": { "name": name } } });
        let until = async |scene: &mut Scene, name: &str, text: &str| {
            scene
                .until(text, |scene| {
                    let ready = scene.condition(name, "Ready");
                    ready.starts_with("False Failed") && ready.contains(text)
                })
                .await;
        };
        scene.create("shop-v1", "shop", clone("web-v1"));
        until(&mut scene, "shop-v1", "PackageRevision `web-v1` not found").await;
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        until(&mut scene, "shop-v1", "`web-v1` has no revision number yet (lifecycle Draft)").await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("the clone is made", |scene| scene.is_rendered("shop-v1")).await;

        scene.create("a", "a", clone("b"));
        scene.create("b", "b", clone("a"));
        until(&mut scene, "a", "a needs b needs a").await;
        until(&mut scene, "b", "b needs a needs b").await;
        scene.create("c", "c", clone("d"));
        scene.create("d", "d", clone("e"));
        until(&mut scene, "c", "`d` has no revision number yet").await;
        scene.create("e", "e", clone("c"));
        until(&mut scene, "c", "c needs d needs e needs c").await;
        scene.create(
            "g",
            "g",
            json!({ "cloneFrom": { "type": "git", "git": { "repo": "r", "ref": "m", "directory": "/" } } }),
        );
        until(&mut scene, "g", "--git-allowed-hosts").await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_revision_is_neither_rendered_nor_published_until_its_workspace_name_is_free() {
    on_paused_time(|| async {
        for has_source in [true, false] {
            let mut scene = Scene::new();
            scene.rendered("web-v1", "web", "set-labels:latest").await;
            let mut second = without_server_fields(scene.object("PackageRevision", "web-v1"));
            second["metadata"] = json!({ "name": "web-v2", "namespace": "fleet" });
            if !has_source {
                second["spec"].as_object_mut().unwrap().remove("source");
            }
            scene.sim.server.install(second).unwrap();
            let names_the_first = |scene: &Scene| {
                let ready = scene.condition("web-v2", "Ready");
                ready.starts_with("False Failed PackageRevision `web-v1` of this package")
            };
            scene.until("the second names the first", names_the_first).await;
            scene.install_files("web-v2");
            scene.set_lifecycle("web-v2", "Published").await;
            tokio::time::sleep(Duration::from_secs(60)).await;
            assert!(names_the_first(&scene) && condition_of_files(&scene, "web-v2").is_none());
            assert_eq!(scene.revision("web-v2"), None);
            scene.set_lifecycle("web-v2", "Draft").await;
            scene.sim.delete(&format!("{REVISIONS}/web-v1")).await;
            scene.until("the second is rendered", |scene| scene.is_rendered("web-v2")).await;
            scene.sim.shut_down().await;
        }
    });
}

#[test]
fn a_rendered_revision_is_not_published_if_another_one_with_its_workspace_name_is() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v2", "web", "set-labels:latest").await;
        let mut published = without_server_fields(scene.object("PackageRevision", "web-v2"));
        published["metadata"] = json!({ "name": "web-v1", "namespace": "fleet" });
        published["spec"]["lifecycle"] = "Published".into();
        published["status"] = json!({ "revision": 1 });
        scene.sim.server.install(published).unwrap();
        scene.set_lifecycle("web-v2", "Published").await;
        scene
            .until("it names the other one", |scene| {
                scene
                    .condition("web-v2", "Ready")
                    .starts_with("False Failed PackageRevision `web-v1` of this")
            })
            .await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(scene.revision("web-v2"), None);
        scene.sim.delete(&format!("{REVISIONS}/web-v1")).await;
        scene.until("it is published", |scene| scene.revision("web-v2").is_some()).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_clone_waits_quietly_while_its_source_is_being_published() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        let slow = FaultRule::new(Fault::Delay(Duration::from_secs(5))).actor("controller").verb(Verb::Patch);
        scene.sim.server.add_fault(slow.resource("packagerevisions").subresource("status").name("web-v1"));
        scene.set_lifecycle("web-v1", "Published").await;
        scene.create("shop-v1", "shop", json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } }));
        scene
            .until("the clone waits", |scene| {
                scene.condition("shop-v1", "Ready").starts_with("False Pending PackageRevision `web-v1`")
            })
            .await;
        scene.until("the clone is rendered", |scene| scene.is_rendered("shop-v1")).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        let warnings: Vec<_> =
            scene.sim.server.objects("Event").filter(|event| event["type"] == "Warning").collect();
        assert!(warnings.is_empty(), "{warnings:#?}");
        scene.sim.shut_down().await;
    });
}

#[test]
fn errors_of_functions_that_succeed_are_shown_by_both_objects() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        // Its configuration has another name.
        scene.edit("web-v1", "Kptfile", &kptfile("web", "set-namespace:latest")).await;
        let expected = "set-namespace:latest reports an error, but has not failed: ";
        scene
            .until("the files have the error", |scene| {
                condition_of_files(scene, "web-v1")
                    .is_some_and(|(status, message)| status == "True" && message.contains(expected))
            })
            .await;
        scene
            .until("the revision has the error", |scene| {
                let rendered = scene.condition("web-v1", "Rendered");
                rendered.starts_with("True Rendered") && rendered.contains(expected)
            })
            .await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn first_files_that_the_api_server_refuses_are_created_once_it_allows_them() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        for (code, reason, name) in [(403, "Forbidden", "web-v1"), (400, "BadRequest", "web-v2")] {
            let refused = Fault::status(code, reason, "exceeded quota: packages");
            let refused = FaultRule::new(refused).actor("controller").verb(Verb::Create);
            scene.sim.server.add_fault(refused.resource("packagerevisionresources"));
            scene.create(name, "web", json!({ "init": {} }));
            scene
                .until("the condition has the cause", |scene| {
                    let ready = scene.condition(name, "Ready");
                    ready.starts_with("False TransientRetry") && ready.contains("exceeded quota: packages")
                })
                .await;
            scene.sim.server.set_faults(FaultPlan::new());
            scene.until("the first files are rendered", |scene| scene.is_rendered(name)).await;
        }
        scene.sim.shut_down().await;
    });
}

#[test]
fn files_that_were_not_rendered_are_not_published() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "example.com/count:v1").await;
        scene.functions.is_away.store(true, Ordering::Relaxed);
        scene.edit("web-v1", "service.yaml", &SERVICE.replace("web", "other")).await;
        scene
            .until("the function runner is named", |scene| {
                let ready = scene.condition("web-v1", "Ready");
                ready.starts_with("False TransientRetry") && ready.contains("no connection")
            })
            .await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene
            .until("it says why not", |scene| {
                scene.condition("web-v1", "Ready").contains("are not rendered yet")
            })
            .await;
        tokio::time::sleep(Duration::from_secs(600)).await;
        assert_eq!(scene.revision("web-v1"), None);
        scene.functions.is_away.store(false, Ordering::Relaxed);
        scene.set_lifecycle("web-v1", "Draft").await;
        scene.until("it is rendered", |scene| scene.is_rendered("web-v1")).await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn published_revisions_from_git_get_the_same_numbers_in_any_order() {
    for order in [["v1", "v2", "hotfix"], ["hotfix", "v2", "v1"]] {
        on_paused_time(move || async move {
            let mut scene = Scene::new();
            let numbered = json!({ "solar.opendefense.cloud/revision-number": "5" });
            let source = || json!({ "init": { "description": "a shop" } });
            for name in order {
                let annotations = if name == "hotfix" { &numbered } else { &json!({}) };
                scene.create_as("Published", annotations, name, "web", source());
                scene.until("it has a number", |scene| scene.revision(name).is_some()).await;
            }
            assert_eq!(["v1", "v2", "hotfix"].map(|name| scene.revision(name)), [1, 2, 5].map(Some));
            scene
                .until("the highest has the label", |it| it.is_latest("hotfix") && !it.is_latest("v2"))
                .await;
            assert!(scene.file("v2", "Kptfile").contains("a shop"));

            scene.create_as("Published", &numbered, "twin", "web", source());
            scene
                .until("it is refused", |it| it.condition("twin", "Ready").contains("has the number 5"))
                .await;
            assert_eq!(scene.revision("twin"), None);
            scene.sim.shut_down().await;
        });
    }
}

#[test]
fn an_applied_draft_gets_the_next_number_and_an_event_if_its_manifest_differs() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        let applied = json!({ "kubectl.kubernetes.io/last-applied-configuration": "{}" });
        for (name, number) in [("v1", 1), ("v3", 2), ("v2", 3)] {
            scene.create_as("Draft", &applied, name, "web", json!({ "init": {} }));
            scene.until("it is rendered", |scene| scene.is_rendered(name)).await;
            scene.set_lifecycle(name, "Published").await;
            scene.until("it has a number", |scene| scene.revision(name).is_some()).await;
            assert_eq!(scene.revision(name), Some(number));
        }
        let told = |scene: &Scene| {
            let events = scene.sim.server.objects("Event").filter(|it| it["reason"] == "NumberNotInManifest");
            events
                .map(|it| it["involvedObject"]["name"].as_str().unwrap().to_owned())
                .collect::<BTreeSet<_>>()
        };
        scene.until("two have the event", |scene| told(scene).iter().eq(["v2", "v3"])).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn edited_files_from_git_are_published_although_they_arrive_after_their_revision() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.create_as("Published", &json!({}), "v1", "web", json!({ "init": {} }));
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert!(scene.condition("v1", "Ready").contains("for a PackageRevisionResources"));
        scene.install_files("v1");
        scene.until("it is published", |scene| scene.revision("v1") == Some(1)).await;
        assert!(scene.file("v1", "service.yaml").contains("kind: Service"));
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_clone_from_git_waits_for_its_files_or_for_the_confirmation_that_it_has_no_edits() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("blueprint", "blueprint", "set-labels:latest").await;
        scene.set_lifecycle("blueprint", "Published").await;
        let unedited = |name: &str| json!({ "solar.opendefense.cloud/unedited": name });
        let clone = || json!({ "cloneFrom": { "upstreamRef": { "name": "blueprint" } } });
        // The manifest of v3 is a copy of the one of v1.
        for (name, annotations) in [("v1", unedited("v1")), ("v2", json!({})), ("v3", unedited("v1"))] {
            scene.create_as("Published", &annotations, name, "web", clone());
        }
        tokio::time::sleep(Duration::from_hours(1)).await;
        assert_eq!(["v1", "v2", "v3"].map(|name| scene.revision(name)), [Some(1), None, None]);
        let ready = scene.condition("v2", "Ready");
        assert!(ready.contains("solar.opendefense.cloud/unedited=v2"), "{ready}");

        scene.install_files("v2");
        scene.patch(REVISIONS, "v3", json!({ "metadata": { "annotations": unedited("v3") } })).await;
        scene.until("both are published", |it| it.revision("v2").and(it.revision("v3")).is_some()).await;
        let is_cloned = ["v1", "v2", "v3"].map(|name| scene.file(name, "Kptfile").contains("upstream"));
        assert_eq!(is_cloned, [true, false, true]);
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_commit_that_publishes_and_edits_a_draft_does_not_publish_the_earlier_files() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        let manifest = json!({ "spec": { "lifecycle": "Published" } }).to_string();
        let applied = json!({
            "metadata": { "annotations": { "kubectl.kubernetes.io/last-applied-configuration": manifest } },
            "spec": { "lifecycle": "Published" },
        });
        let names = ["edited", "kept", "later"];
        for name in names {
            scene.rendered(name, "web", "set-labels:latest").await;
        }
        tokio::time::sleep(Duration::from_mins(1)).await;
        scene.patch(REVISIONS, "kept", applied.clone()).await;
        scene.until("it names the delay", |it| it.condition("kept", "Ready").contains("after 15 s")).await;
        scene.patch(REVISIONS, "edited", applied).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        let edit =
            json!({ "spec": { "resources": { "service.yaml": SERVICE.replace("Service", "Endpoints") } } });
        scene.patch(CONTENTS, "edited", edit).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        // It has no delay of its own, but must not overtake the earlier one.
        scene.set_lifecycle("later", "Published").await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(names.map(|name| scene.revision(name)), [None, Some(1), Some(2)]);
        let ready = scene.condition("edited", "Ready");
        assert!(ready.contains("the files are not rendered yet"), "{ready}");
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_manifest_does_not_publish_a_file_of_the_source_that_git_lacks() {
    on_paused_time(|| async {
        let applied = |spec: Value| {
            let manifest = json!({ "spec": spec }).to_string();
            json!({ "metadata": { "annotations": { LAST_APPLIED_ANNOTATION: manifest } }, "spec": spec })
        };
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        scene.set_lifecycle("web-v1", "Published").await;
        let names = ["added", "removed"];
        for name in names {
            scene.create(name, "shop", json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } }));
            scene.until("the clone is rendered", |it| it.is_rendered(name)).await;
        }
        // Git has one Kptfile as it is rendered, so that this apply changes no file.
        let kptfiles = [scene.file("added", "Kptfile"), kptfile("shop", "set-labels:latest")];
        for (name, kptfile) in names.into_iter().zip(kptfiles) {
            scene.patch(CONTENTS, name, applied(json!({ "resources": { "Kptfile": kptfile } }))).await;
            let is_rendered =
                |it: &Scene| it.is_rendered(name) && it.file(name, "Kptfile").contains("status:");
            scene.until("the applied files are rendered", is_rendered).await;
            scene.patch(REVISIONS, name, applied(json!({ "lifecycle": "Published" }))).await;
            let is_refused = |it: &Scene| {
                let ready = it.condition(name, "Ready");
                ready.starts_with("False Failed") && ready.contains(": service.yaml.")
            };
            scene.until("it names the file", is_refused).await;
        }
        assert_eq!(names.map(|name| scene.revision(name)), [None, None]);

        let files = scene.object("PackageRevisionResources", "added")["spec"]["resources"].clone();
        scene.patch(CONTENTS, "added", applied(json!({ "resources": files }))).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(scene.revision("added"), Some(1));

        scene.set_lifecycle("removed", "Draft").await;
        scene.until("it is a draft", |it| it.is_rendered("removed")).await;
        scene.patch(CONTENTS, "removed", json!({ "spec": { "resources": { "service.yaml": null } } })).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        scene.set_lifecycle("removed", "Published").await;
        scene.until("it is published", |it| it.revision("removed") == Some(2)).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn rendered_files_from_git_stay_as_they_are_so_that_they_can_be_applied_again() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("draft", "web", "set-labels:latest").await;
        let files = scene.object("PackageRevisionResources", "draft")["spec"]["resources"].clone();
        let mut content = scene.object("PackageRevisionResources", "draft");
        (content["metadata"], content["spec"]) =
            (json!({ "name": "v1", "namespace": "fleet" }), json!({ "resources": files }));
        content.as_object_mut().unwrap().remove("status");
        scene.sim.server.install(content).unwrap();
        scene.create_as("Published", &json!({}), "v1", "web", Value::Null);
        scene.until("it is published", |scene| scene.revision("v1") == Some(1)).await;
        assert_eq!(scene.object("PackageRevisionResources", "v1")["spec"]["resources"], files);
        scene.sim.shut_down().await;
    });
}

#[test]
fn revisions_that_are_published_at_once_get_different_numbers() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        let names = ["one", "two", "three"];
        for name in names {
            scene.rendered(name, "web", "set-labels:latest").await;
        }
        for name in names {
            scene.set_lifecycle(name, "Published").await;
        }
        scene
            .until("all have numbers", |scene| names.iter().all(|name| scene.revision(name).is_some()))
            .await;
        let numbers: BTreeSet<_> = names.iter().filter_map(|name| scene.revision(name)).collect();
        assert_eq!(numbers, [1, 2, 3].into());
        scene
            .until("the highest has the label", |scene| {
                names.iter().all(|name| scene.is_latest(name) == (scene.revision(name) == Some(3)))
            })
            .await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn readiness_gates_count_even_if_a_client_removes_them_from_the_spec() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        let gates = "info:\n  readinessGates:\n  - conditionType: approved\n";
        scene.edit("web-v1", "Kptfile", &(kptfile("web", "set-labels:latest") + gates)).await;
        scene
            .until("the gate is copied", |scene| {
                let revision = scene.object("PackageRevision", "web-v1");
                revision["spec"]["readinessGates"][0]["conditionType"] == "approved"
                    && scene.is_rendered("web-v1")
            })
            .await;
        let spec = json!({ "lifecycle": "Published", "readinessGates": null });
        scene.patch(REVISIONS, "web-v1", json!({ "spec": spec })).await;
        scene
            .until("it names the gate", |scene| scene.condition("web-v1", "Ready").ends_with("approved"))
            .await;
        assert_eq!(scene.revision("web-v1"), None);
        scene.sim.shut_down().await;
    });
}

#[test]
fn the_number_of_a_deleted_revision_is_not_used_again() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        for (name, number) in [("web-v1", 1), ("web-v2", 2), ("web-v3", 3)] {
            scene.rendered(name, "web", "set-labels:latest").await;
            scene.set_lifecycle(name, "Published").await;
            scene.until("it is the latest", |scene| scene.is_latest(name)).await;
            assert_eq!(scene.revision(name), Some(number));
            if name == "web-v2" {
                scene.sim.delete(&format!("{REVISIONS}/{name}")).await;
            }
        }
        scene.sim.shut_down().await;
    });
}

#[test]
fn files_that_are_created_from_published_ones_say_what_to_do() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
        let mut copy = without_server_fields(scene.object("PackageRevisionResources", "web-v1"));
        copy["metadata"]["name"] = "web-v2".into();
        scene.create("web-v2", "web", Value::Null);
        scene.sim.server.install(copy.clone()).unwrap();
        scene
            .until("it says what to do", |scene| {
                let ready = scene.condition("web-v2", "Ready");
                ready.starts_with("False RenderFailed") && ready.contains("again without `spec.revision`")
            })
            .await;
        scene.sim.delete(&format!("{CONTENTS}/web-v2")).await;
        copy["spec"].as_object_mut().unwrap().remove("revision");
        scene.sim.server.install(copy).unwrap();
        scene.until("the new files are rendered", |scene| scene.is_rendered("web-v2")).await;
        scene.set_lifecycle("web-v2", "Published").await;
        scene.until("it is published", |scene| scene.revision("web-v2") == Some(2)).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn two_revisions_are_never_the_latest_at_once() {
    on_paused_time(|| async {
        let mut scene = Scene::with_late_watches(&["packagerevisions"]);
        let names = ["web-v1", "web-v2"];
        for name in names {
            scene.rendered(name, "web", "set-labels:latest").await;
        }
        for name in names {
            scene.set_lifecycle(name, "Published").await;
        }
        scene
            .until("the second is the latest", |scene| {
                let latest: Vec<_> = names.iter().filter(|name| scene.is_latest(name)).collect();
                assert!(latest.len() < 2, "{latest:?}");
                latest.iter().any(|name| scene.revision(name) == Some(2))
            })
            .await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_revision_can_be_published_right_after_its_files_are_rendered() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        // The controller has not written the status of the revision yet when the user publishes it.
        let slow = FaultRule::new(Fault::Delay(Duration::from_secs(5))).actor("controller").verb(Verb::Patch);
        scene.sim.server.add_fault(slow.resource("packagerevisions").subresource("status"));
        scene.edit("web-v1", "service.yaml", SERVICE).await;
        scene.until("the files are rendered", |scene| condition_of_files(scene, "web-v1").is_some()).await;
        let revision = scene.object("PackageRevision", "web-v1");
        let request = &revision["metadata"]["annotations"]["porch.kpt.dev/render-request"];
        assert_ne!(revision["status"]["observedPrrResourceVersion"], *request, "the status is late");
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_revision_is_published_even_if_the_watch_of_its_files_is_late() {
    on_paused_time(|| async {
        let mut scene = Scene::with_late_watches(&["packagerevisionresources"]);
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn the_results_of_a_failure_are_replaced_when_its_edit_is_undone() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        let good = scene.file("web-v1", "Kptfile");
        let is = |status: &'static str| {
            move |scene: &Scene| condition_of_files(scene, "web-v1").is_some_and(|it| it.0 == status)
        };
        scene.edit("web-v1", "Kptfile", &kptfile("web", "set-image:latest")).await;
        scene.until("the edit fails", is("False")).await;
        scene.edit("web-v1", "Kptfile", &good).await;
        scene.until("the edit is undone", is("True")).await;
        let status = &scene.object("PackageRevisionResources", "web-v1")["status"]["renderStatus"];
        assert_eq!(status["error"].as_str().unwrap_or_default(), "");
        let image = status["result"]["items"][0]["image"].as_str().unwrap();
        assert!(image.ends_with("set-labels:latest"), "{status:#}");
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_function_that_moves_files_leaves_the_kptfile() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        let kptfile = kptfile("web", "ensure-name-substring:latest").replace("tier: web", "prepend: prod-");
        scene.edit("web-v1", "Kptfile", &kptfile).await;
        let is_renamed = |scene: &Scene| scene.file("web-v1", "service.yaml").contains("name: prod-web");
        scene.until("the service is renamed", is_renamed).await;
        let drops = "  - image: starlark:latest\n    configMap:\n      source: |\n        items = ctx.resource_list['items']\n        \
                     ctx.resource_list['items'] = [r for r in items if r['kind'] != 'Kptfile']\n";
        scene.edit("web-v1", "Kptfile", &(kptfile + drops)).await;
        scene
            .until("the function is named", |scene| {
                let ready = scene.condition("web-v1", "Ready");
                ready.starts_with("False RenderFailed starlark:latest failed")
                    && ready.contains("lacks `Kptfile`")
            })
            .await;
        assert!(scene.file("web-v1", "Kptfile").contains("starlark"));
        scene.sim.shut_down().await;
    });
}

#[test]
fn functions_run_once_if_another_client_changes_a_label_meanwhile() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "example.com/count:v1").await;
        let before = scene.functions.runs.load(Ordering::Relaxed);
        for subresource in ["", "status"] {
            let conflict = FaultRule::new(Fault::conflict()).actor("controller").verb(Verb::Patch).times(1);
            let conflict = conflict.resource("packagerevisionresources").subresource(subresource);
            scene.sim.server.add_fault(conflict);
        }
        scene.edit("web-v1", "service.yaml", &SERVICE.replace("web", "other")).await;
        scene.until("the edit is rendered", |scene| condition_of_files(scene, "web-v1").is_some()).await;
        let status = &scene.object("PackageRevisionResources", "web-v1")["status"];
        assert_eq!(status["renderStatus"]["result"]["items"].as_array().map(Vec::len), Some(1), "{status:#}");
        assert_eq!(scene.functions.runs.load(Ordering::Relaxed), before + 1);
        scene.sim.shut_down().await;
    });
}

#[test]
fn the_results_of_functions_are_written_after_a_temporary_error() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        for (number, fault) in [Fault::unavailable(), Fault::Hang].into_iter().enumerate() {
            let fault = FaultRule::new(fault).actor("controller").verb(Verb::Patch).times(1);
            scene.sim.server.add_fault(fault.resource("packagerevisionresources").subresource("status"));
            scene.edit("web-v1", "service.yaml", &SERVICE.replace("web", &format!("edit-{number}"))).await;
            scene.until("the edit is rendered", |scene| condition_of_files(scene, "web-v1").is_some()).await;
            scene
                .until("the files have the results", |scene| {
                    let status = &scene.object("PackageRevisionResources", "web-v1")["status"];
                    status["renderStatus"]["result"]["items"].as_array().map(Vec::len) == Some(1)
                })
                .await;
        }
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_failure_is_reported_even_if_the_files_leave_no_room_for_their_condition() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        let full = Fault::status(413, "RequestEntityTooLarge", "the object is too large");
        let full = FaultRule::new(full).actor("controller").verb(Verb::Patch);
        scene.sim.server.add_fault(full.resource("packagerevisionresources").subresource("status"));
        scene.edit("web-v1", "Kptfile", &kptfile("web", "set-image:latest")).await;
        scene
            .until("the revision names the failure", |scene| {
                scene.condition("web-v1", "Rendered").starts_with("False RenderFailed")
            })
            .await;
        scene.sim.shut_down().await;
    });
}

/// Functions quote what they cannot process.
#[test]
fn errors_that_quote_files_stay_out_of_logs_and_debug_pages() {
    const PASSWORD: &str = "correct-horse";
    on_paused_time(|| async {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = tracing_subscriber::fmt().with_max_level(tracing::Level::TRACE);
        let log = log.with_writer(Arc::new(file.reopen().unwrap())).finish();
        // With only one subscriber, tracing lets another thread disable a log line for all threads.
        let _second = tracing::Dispatch::new(tracing_subscriber::registry());
        let _logging = tracing::subscriber::set_default(log);
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        let function =
            "  - image: starlark:latest\n    configMap:\n      source: fail(ctx.resource_list[\"items\"])\n";
        scene
            .edit("web-v1", "service.yaml", &SERVICE.replace("name: web", &format!("name: {PASSWORD}")))
            .await;
        scene.edit("web-v1", "Kptfile", &(kptfile("web", "set-labels:latest") + function)).await;
        let fails = |scene: &Scene| scene.condition("web-v1", "Rendered").contains(PASSWORD);
        scene.until("the condition quotes the file", fails).await;
        // The API server quotes what it refuses, too.
        scene.rendered("api-v1", "api", "set-labels:latest").await;
        let refused = FaultRule::new(Fault::status(422, "Invalid", PASSWORD)).actor("controller");
        scene.sim.server.add_fault(refused.verb(Verb::Patch).resource("packagerevisionresources"));
        scene.set_lifecycle("api-v1", "Published").await;
        scene
            .until("the condition quotes the API server", |scene| {
                scene.condition("api-v1", "Ready").contains(PASSWORD)
            })
            .await;

        let running = scene.sim.running.clone();
        let debug = Debug { running, metrics: None, flags: "".into() };
        for path in ["", "/actors", "/actors/PackageRevision/fleet/web-v1?explain", "/bundle", "?format=json"]
        {
            let page =
                debug.page(&format!("/debug{path}").parse().unwrap(), &HeaderMap::new()).await.unwrap();
            assert!(
                page.text.contains("RenderFailed") && !page.text.contains(PASSWORD),
                "{path}: {}",
                page.text
            );
        }
        let log = std::fs::read_to_string(file.path()).unwrap();
        assert!(log.contains("an object is failing") && log.contains("RenderFailed"), "{log}");
        // The program never logs the answers that kube-client would log.
        let lines =
            log.lines().filter(|line| line.contains(PASSWORD) && !line.contains("kube_client::client"));
        assert_eq!(lines.collect::<Vec<_>>(), [""; 0]);
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_clone_names_a_published_source_without_files_and_continues_when_they_are_restored() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
        let backup = without_server_fields(scene.object("PackageRevisionResources", "web-v1"));
        scene.sim.delete(&format!("{CONTENTS}/web-v1")).await;
        scene
            .until("the source says so", |scene| {
                scene.condition("web-v1", "Ready").contains("published files were deleted")
            })
            .await;
        let clone = json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } });
        let names_its_source = |name: &'static str| {
            move |scene: &Scene| {
                let ready = scene.condition(name, "Ready");
                ready.starts_with("False Failed PackageRevision `web-v1` has lost its files")
            }
        };
        scene.create("shop-v1", "shop", clone.clone());
        scene.until("the clone names its source", names_its_source("shop-v1")).await;
        scene.install_files("web-v1");
        scene.create("shop-v2", "shop", clone);
        scene.until("other files are not used", names_its_source("shop-v2")).await;
        assert!(scene.condition("web-v1", "Ready").contains("published files were deleted"));
        scene.sim.delete(&format!("{CONTENTS}/web-v1")).await;
        // As `kubectl replace --force` does.
        let mut edited = backup.clone();
        edited["spec"]["resources"]["service.yaml"] = "edited".into();
        scene.sim.server.install(edited).unwrap();
        scene.create("shop-v3", "shop", json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } }));
        scene.until("edited files are not used", names_its_source("shop-v3")).await;
        assert!(scene.condition("web-v1", "Ready").contains("published files were deleted or replaced"));
        scene.sim.delete(&format!("{CONTENTS}/web-v1")).await;
        scene.sim.server.install(backup).unwrap();
        scene.until("the clone is rendered", |scene| scene.is_rendered("shop-v1")).await;
        assert_eq!(scene.condition("web-v1", "Ready"), "True Ready ");
        scene.sim.shut_down().await;
    });
}

/// As after a restore from a backup.
#[test]
fn a_published_revision_without_a_status_gets_a_complete_one() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "set-labels:latest").await;
        scene.set_lifecycle("web-v1", "Published").await;
        scene.until("it is published", |scene| scene.revision("web-v1") == Some(1)).await;
        scene.patch(REVISIONS, "web-v1/status", json!({ "status": null })).await;
        scene
            .until("the status is complete", |scene| {
                scene.revision("web-v1") == Some(1) && scene.is_rendered("web-v1")
            })
            .await;
        assert!(scene.object("PackageRevision", "web-v1")["status"]["resourcesSizeBytes"].is_number());
        scene.sim.shut_down().await;
    });
}

#[test]
fn only_a_large_package_waits_while_its_namespace_has_no_share_of_the_memory() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web", "web", "other:v1").await;
        let (app, flow) = (scene.sim.running.app.clone(), ["fleet".into(), "functions".into()]);
        let held: Vec<_> =
            (0..99).filter_map(|_| app.memory.reserve(&flow, Need::Unknown).now_or_never()).collect();
        let runs = |scene: &Scene| scene.functions.runs.load(Ordering::Relaxed);
        let before = runs(&scene);
        scene.edit("web", "README.md", "small").await;
        scene.until("the small package is rendered", |it| runs(it) > before && it.is_rendered("web")).await;
        scene.edit("web", "README.md", &"large ".repeat(40_000)).await;
        test_support::scene::pass(Duration::from_secs(20)).await;
        assert_eq!(runs(&scene), before + 1);
        drop(held);
        scene
            .until("the large package is rendered", |it| runs(it) > before + 1 && it.is_rendered("web"))
            .await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_package_that_is_too_large_after_its_functions_fails_once() {
    on_paused_time(|| async {
        let mut scene = Scene::new();
        scene.rendered("web-v1", "web", "example.com/grow:v1").await;
        let before = scene.functions.runs.load(Ordering::Relaxed);
        scene.edit("web-v1", "service.yaml", &SERVICE.replace("web", "small")).await;
        scene
            .until("it fails", |scene| {
                let rendered = scene.condition("web-v1", "Rendered");
                rendered.starts_with("False RenderFailed")
                    && rendered.contains("larger than the API server stores")
            })
            .await;
        tokio::time::sleep(Duration::from_secs(3_600)).await;
        // The first run outgrows its share of the memory.
        assert_eq!(scene.functions.runs.load(Ordering::Relaxed), before + 2);
        assert!(scene.file("web-v1", "service.yaml").contains("small"));
        scene.edit("web-v1", "service.yaml", SERVICE).await;
        scene.until("the next edit is rendered", |scene| scene.is_rendered("web-v1")).await;
        scene.sim.shut_down().await;
    });
}

#[test]
fn without_its_controller_nothing_asks_for_packages() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.until("it runs", |sim| *sim.running.state.borrow() == State::Running).await;
        tokio::time::sleep(Duration::from_secs(120)).await;
        let asked = sim.server.requests().into_iter().any(|record| *record.group == *"porch.kpt.dev");
        assert!(!asked, "{:?}", sim.server.requests());
        sim.shut_down().await;
    });
}
