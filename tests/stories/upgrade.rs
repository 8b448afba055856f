//! This controller takes over from earlier releases. A model cluster for each Target runs their charts, and installs
//! every later bootstrap chart in order.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use bytes::Bytes;
use flux_model::{Charts, Cluster, Reference};
use kube_embedded::Server;
use oci_embedded::{Access, RegistryStore};
use oci_registry::Endpoint;
use serde_json::{Value, json};
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use test_support::fixtures::{self, FLEETS, HOST, Objects};
use test_support::scene::{object, pass};
use test_support::{Simulation, on_paused_time, options, test_servers};

const TARGETS: [&str; 2] = ["edge-1", "edge-2"];
const NOTHING: [&str; 0] = [];

/// All charts of the registry by repository and tag, each with the digest of its manifest.
struct Pulled(BTreeMap<(String, String), (String, Bytes)>);

impl Pulled {
    async fn from(store: &RegistryStore) -> Self {
        let (client, endpoint) = (store.client("cluster"), Endpoint::anonymous(HOST, true));
        let mut charts = BTreeMap::new();
        for (repository, tag) in store.all_tags().into_keys() {
            let chart = fixtures::pull_chart(&client, &endpoint, &repository, &tag).await;
            charts.extend(chart.map(|chart| ((repository, tag), chart)));
        }
        Self(charts)
    }
}

impl Charts for Pulled {
    fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes> {
        let repository = url.strip_prefix(&format!("oci://{HOST}/"))?;
        let (digest, tgz) = self.0.get(&(repository.to_owned(), reference.tag.clone()?))?;
        (reference.digest.as_ref() == Some(digest)).then(|| tgz.clone())
    }
}

/// The model clusters of [`TARGETS`], each with the version of its bootstrap chart.
struct Clusters {
    namespace: &'static str,
    all: [(Cluster, u32); 2],
}

impl Clusters {
    /// Installs the new bootstrap charts. Returns the events as `TARGET: EVENT`.
    async fn follow(&mut self, store: &RegistryStore) -> Vec<String> {
        let pulled = Pulled::from(store).await;
        let mut events = Vec::new();
        for (target, (cluster, version)) in TARGETS.into_iter().zip(&mut self.all) {
            let repository = format!("{}/bootstrap-{target}", self.namespace);
            while let Some((_, tgz)) = pulled.0.get(&(repository.clone(), format!("v0.0.{}", *version + 1))) {
                *version += 1;
                events.extend(cluster.install(tgz, &pulled).iter().map(|event| format!("{target}: {event}")));
            }
        }
        events
    }

    fn versions(&self) -> [u32; 2] {
        self.all.each_ref().map(|(_, version)| *version)
    }

    /// Returns the value `message` of a workload on each cluster.
    fn messages(&self, unique_name: &str) -> [Value; 2] {
        self.all.each_ref().map(|(cluster, _)| {
            let workload = cluster.workloads().find(|workload| workload.unique_name == unique_name);
            workload.unwrap().values["message"].clone()
        })
    }
}

/// Returns an API server and a registry with the content of a folder in `tests/fixtures`.
async fn servers_with(namespace: &str, objects: Objects) -> (Server, RegistryStore) {
    let (server, store) = test_servers();
    store.set_access(Access::Open);
    fixtures::push_charts(namespace, &store.client("old"), &Endpoint::anonymous(HOST, true)).await;
    server
        .install(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace } }))
        .unwrap();
    fixtures::create_objects(namespace, &server.client("default"), objects).await;
    (server, store)
}

/// A fleet of an earlier release, with this controller.
struct Fleet {
    sim: Simulation,
    clusters: Clusters,
    objects: Objects,
}

impl Fleet {
    /// Installs the old charts on the clusters, and then starts the controller. `edit` is a change of the Release `web`
    /// while no controller runs.
    async fn start(namespace: &'static str, objects: Objects, edit: Option<Value>) -> Self {
        let (server, store) = servers_with(namespace, objects).await;
        let client = server.client("default");
        if let Some(spec) = edit {
            let path = format!("{}/web", fixtures::collection("Release", namespace));
            fixtures::send(&client, http::Method::PATCH, &path, &json!({ "spec": spec })).await;
        }

        let mut clusters = Clusters { namespace, all: Default::default() };
        let installed = [
            "edge-1: installed bootstrap-app-app",
            "edge-1: installed bootstrap-bare-app",
            "edge-1: installed bootstrap-shop-app",
            "edge-2: installed bootstrap-app-app",
            "edge-2: installed bootstrap-shop-app",
        ];
        assert_eq!(clusters.follow(&store).await, installed);
        let mut options = options();
        options.target.keep_bootstraps = 10;
        Self { sim: Simulation::over(server, store, options), clusters, objects }
    }

    /// Lets the controller finish its work, and returns what happens on the clusters.
    async fn settle(&mut self) -> Vec<String> {
        pass(Duration::from_secs(120)).await;
        self.clusters.follow(&self.sim.store).await
    }

    fn assert_ready(&self, versions: [u32; 2]) {
        assert!(self.sim.all_ready(), "{}", self.sim.describe());
        assert_eq!(self.clusters.versions(), versions, "{}", self.sim.describe());
    }

    fn assert_held_back(&self, field: &str) {
        for target in TARGETS {
            let condition = self.sim.condition("Target", self.clusters.namespace, target, "ReleasesRendered");
            let (status, reason, message) = condition.unwrap();
            assert_eq!((&*status, &*reason), ("False", "HeldBack"), "{message}");
            assert!(message.contains(field), "{message}");
        }
    }

    async fn edit(&self, release: &str, spec: Value) {
        self.sim.patch("releases", self.clusters.namespace, release, json!({ "spec": spec })).await;
    }

    /// Binds the Release `shop-green` to `targets`. It takes over the unique name `shop`.
    fn bind_successor(&self, targets: &[&str]) {
        let namespace = self.clusters.namespace;
        let spec = json!({
            "componentVersionRef": { "name": "app" },
            "uniqueName": "shop",
            "priority": 5,
            "targetNamespace": format!("{namespace}-apps"),
            "values": { "name": "shop", "message": "shop-green" },
        });
        self.sim.server.install(object("Release", namespace, "shop-green", spec)).unwrap();
        for target in targets {
            let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": "shop-green" } });
            self.sim
                .server
                .install(object("ReleaseBinding", namespace, &format!("{target}-green"), spec))
                .unwrap();
        }
    }
}

/// Runs `story` for each earlier template, with and without the objects of the old controller.
fn for_each_fleet<F: Future<Output = ()> + 'static>(edit: Option<Value>, story: fn(Fleet) -> F) {
    for namespace in FLEETS {
        for objects in [Objects::Stored, Objects::Manifests] {
            println!("{namespace}, {objects:?}");
            let edit = edit.clone();
            on_paused_time(move || async move { story(Fleet::start(namespace, objects, edit).await).await });
        }
    }
}

const WEB_UPGRADED: [&str; 2] = ["edge-1: upgraded bootstrap-app-app", "edge-2: upgraded bootstrap-app-app"];
const SHOP_UPGRADED: [&str; 2] =
    ["edge-1: upgraded bootstrap-shop-app", "edge-2: upgraded bootstrap-shop-app"];

#[test]
fn the_new_charts_touch_no_workload_and_the_first_change_and_succession_upgrade_in_place() {
    for_each_fleet(None, |mut fleet| async move {
        assert_eq!(fleet.settle().await, NOTHING);
        fleet.assert_ready([2, 2]);

        fleet.edit("web", json!({ "values": { "message": "two" } })).await;
        assert_eq!(fleet.settle().await, WEB_UPGRADED);
        assert_eq!(fleet.clusters.messages("app"), ["two", "two"]);

        fleet.bind_successor(&["edge-1"]);
        assert_eq!(fleet.settle().await, SHOP_UPGRADED[..1]);
        assert_eq!(fleet.clusters.messages("shop"), ["shop-green", "shop-red"]);
        fleet.assert_ready([4, 3]);
    });
}

#[test]
fn two_targets_that_share_a_release_but_had_different_predecessors_both_keep_their_workloads() {
    for_each_fleet(None, |mut fleet| async move {
        assert_eq!(fleet.settle().await, NOTHING);
        fleet.bind_successor(&TARGETS);
        assert_eq!(fleet.settle().await, SHOP_UPGRADED);

        let namespace = fleet.clusters.namespace;
        for binding in ["edge-1-shop-blue", "edge-2-shop-red"] {
            fleet
                .sim
                .delete(&format!("{}/{binding}", fixtures::collection("ReleaseBinding", namespace)))
                .await;
        }
        fleet.edit("shop-green", json!({ "values": { "message": "two" } })).await;
        assert_eq!(fleet.settle().await, SHOP_UPGRADED);
        assert_eq!(fleet.clusters.messages("shop"), ["two", "two"]);
        fleet.assert_ready([4, 4]);
    });
}

#[test]
fn a_succession_in_the_first_chart_of_the_new_controller_upgrades_in_place() {
    for_each_fleet(None, |mut fleet| async move {
        fleet.bind_successor(&TARGETS);
        let is_rebuilt = fleet.objects == Objects::Manifests;
        if is_rebuilt {
            assert_eq!(fleet.settle().await, NOTHING);
            let accepted = json!({ "metadata": { "annotations": { solar_api::names::ACCEPT_RESTORE_ANNOTATION: "1" } } });
            fleet.sim.patch("releases", fleet.clusters.namespace, "shop-green", accepted).await;
        }
        assert_eq!(fleet.settle().await, SHOP_UPGRADED);
        fleet.assert_ready([2 + u32::from(is_rebuilt); 2]);
    });
}

#[test]
fn a_unique_name_that_was_set_while_no_controller_ran_keeps_the_workload() {
    for_each_fleet(Some(json!({ "uniqueName": "web" })), |mut fleet| async move {
        assert_eq!(fleet.settle().await, NOTHING);
        assert_eq!(fleet.clusters.messages("web"), ["web", "web"]);
        fleet.assert_ready([2, 2]);
    });
}

#[test]
fn a_target_namespace_that_changes_after_the_upgrade_is_held_back() {
    for_each_fleet(None, |mut fleet| async move {
        assert_eq!(fleet.settle().await, NOTHING);
        fleet.edit("web", json!({ "targetNamespace": "moved" })).await;
        assert_eq!(fleet.settle().await, NOTHING);
        fleet.assert_held_back("spec.targetNamespace");
        assert_eq!(fleet.clusters.versions(), [2, 2]);
    });
}

#[test]
fn a_target_namespace_that_changed_while_no_controller_ran_is_held_back_until_it_is_corrected() {
    for_each_fleet(Some(json!({ "targetNamespace": "moved" })), |mut fleet| async move {
        assert_eq!(fleet.settle().await, NOTHING);
        fleet.assert_held_back("spec.targetNamespace");
        assert_eq!(fleet.clusters.versions(), [2, 2]);

        let running = format!("{}-apps", fleet.clusters.namespace);
        fleet.edit("web", json!({ "targetNamespace": running })).await;
        assert_eq!(fleet.settle().await, NOTHING);
        fleet.assert_ready([3, 3]);
    });
}

#[test]
fn an_open_rollout_keeps_its_revisions_its_approval_and_its_place() {
    const NAMESPACE: &str = "open-rollout";
    const STABLE: &str = "r724a2bc18";
    const NEW: &str = "r2c0bba45d";
    on_paused_time(|| async {
        let (server, store) = servers_with(NAMESPACE, Objects::Stored).await;
        let mut clusters = ["early", "late"].map(|target| (target, SimulatedCluster::default()));
        // Returns the bootstrap version of each cluster, and the UID, Helm revision and values of its workload.
        let mut follow = |server: &Server, store: &RegistryStore| {
            clusters.each_mut().map(|(target, cluster)| {
                let target = server.get_object("Target", NAMESPACE, target).unwrap();
                cluster.install(target["status"]["chartURL"].as_str().unwrap(), &StoredCharts(vec![store]));
                let (version, it) = (cluster.model().version(), cluster.model().workloads().next().unwrap());
                json!([version, it.uid, it.revision, it.values["message"], it.values["size"]])
            })
        };
        let rollout = |server: &Server| {
            let release = server.get_object("Release", NAMESPACE, "web").unwrap();
            let revisions =
                server.objects("ReleaseRevision").map(|it| json!([it["metadata"]["uid"], it["spec"]]));
            json!([release["spec"], release["status"]["rollout"], revisions.collect::<Vec<_>>()])
        };
        assert_eq!(
            follow(&server, &store),
            [json!([2, 1, 1, "two", null]), json!([1, 1, 1, "one", "large"])]
        );
        let before = rollout(&server);

        let sim = Simulation::over(server, store, options());
        pass(Duration::from_mins(10)).await;
        let rendered_again = [json!([3, 1, 1, "two", null]), json!([2, 1, 1, "one", "large"])];
        assert_eq!(follow(&sim.server, &sim.store), rendered_again, "{}", sim.describe());
        let mut after = rollout(&sim.server);
        let [records, ..] = ["records", "release", "revisions"]
            .map(|added| after[1].as_object_mut().unwrap().remove(added).unwrap());
        assert_eq!(after, before);
        assert_eq!([&records[0]["phase"], &records[1]["phase"]], ["Passed", "Waiting"]);
        let reason = || sim.condition("Release", NAMESPACE, "web", "RolledOut").unwrap().1;
        assert_eq!(reason(), "AwaitingApproval");

        let approvals = ["early", "late"].map(|stage| json!({ "revision": NEW, "stage": stage }));
        sim.patch("releases", NAMESPACE, "web", json!({ "spec": { "rollout": { "approvals": approvals } } }))
            .await;
        pass(Duration::from_mins(1)).await;
        let approved = [json!([3, 1, 1, "two", null]), json!([3, 1, 2, "two", "large"])];
        assert_eq!(follow(&sim.server, &sim.store), approved);
        let state = &rollout(&sim.server)[1];
        assert_eq!([&state["stable"], &state["previous"]], [NEW, STABLE], "{}", reason());
    });
}
