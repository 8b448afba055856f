//! What edits do on a cluster. A model cluster installs every bootstrap chart that appears in the registry.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flux_model::Cluster;
use oci_embedded::{Fault, RegistryOperation};
use oci_registry::Digest;
use serde_json::{Value, json};
use solar_controller::cli::dev::cluster::StoredCharts;
use solar_core::charts::layout;
use test_support::scene::{HERE, install_platform, install_target, is_ready, kill_and_start, object, pass};
use test_support::{REGISTRY, Simulation, on_paused_time, options, test_servers};

const NOTHING: [&str; 0] = [];
const UPGRADED: [&str; 1] = ["upgraded bootstrap-web-web"];

/// The Target `one` with the running Release `web`, which has no `spec.uniqueName`.
struct Edge {
    sim: Simulation,
    cluster: Cluster,
    /// The Target whose charts the cluster installs.
    target: &'static str,
    /// What the cluster's OCIRepository has before and after the name of the bootstrap chart.
    around: (&'static str, &'static str),
    seen: BTreeSet<Digest>,
    restarts: u32,
}

fn story<F: Future<Output = ()> + 'static>(tell: impl FnOnce(Edge) -> F + Send + 'static) {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let mut options = options();
        options.target.keep_bootstraps = 3;
        let sim = Simulation::over(server, store, options);
        install_platform(&sim);
        sim.delete(&format!("{HERE}/releases/web")).await;
        let mut edge = Edge {
            sim,
            cluster: Cluster::default(),
            target: "one",
            around: ("fleet/", ""),
            seen: BTreeSet::new(),
            restarts: 0,
        };
        edge.release("web", json!({}));
        install_target(&edge.sim, "one", "charts");
        assert_eq!(edge.follow().await, ["installed bootstrap-web-web"]);
        tell(edge).await;
    });
}

impl Edge {
    /// Creates a Release whose values contain its name.
    fn release(&self, name: &str, change: Value) {
        let mut spec = json!({ "componentVersionRef": { "name": "web-1" }, "targetNamespace": "web", "values": { "of": name } });
        json_patch::merge(&mut spec, &change);
        self.create("Release", name, spec);
    }

    fn bind(&self, release: &str) {
        let spec = json!({ "targetRef": { "name": self.target }, "releaseRef": { "name": release } });
        self.create("ReleaseBinding", &format!("{}-{release}", self.target), spec);
    }

    fn create(&self, kind: &str, name: &str, spec: Value) {
        self.sim.server.install(object(kind, "fleet", name, spec)).unwrap();
    }

    async fn edit(&self, release: &str, spec: Value) {
        self.sim.patch("releases", "fleet", release, json!({ "spec": spec })).await;
    }

    async fn delete(&self, path: &str) {
        self.sim.delete(&format!("{HERE}/{path}")).await;
    }

    /// Lets the Release `next` take over by priority.
    async fn bind_successor(&mut self) {
        self.release("next", json!({ "priority": 5 }));
        self.bind("next");
        assert_eq!(self.follow().await, UPGRADED);
    }

    fn restart(&mut self) {
        let name =
            |restarts| if restarts == 0 { "controller".to_owned() } else { format!("next-{restarts}") };
        kill_and_start(&mut self.sim, &name(self.restarts), &name(self.restarts + 1), options());
        self.restarts += 1;
    }

    fn repository(&self) -> String {
        format!("{}bootstrap-{}{}", self.around.0, self.target, self.around.1)
    }

    /// Changes path and layout of the Registry, and points the cluster to the new repository.
    async fn move_to(&mut self, path: &str, layout: &str, around: (&'static str, &'static str)) {
        let spec = json!({ "hostname": format!("{REGISTRY}{path}"), "layout": layout });
        self.sim.patch("registries", "fleet", "charts", json!({ "spec": spec })).await;
        self.around = around;
    }

    /// Returns the bootstrap charts in the registry, the oldest first.
    fn versions(&self) -> Vec<(i64, Digest)> {
        let repository = self.repository();
        let tags = self.sim.store.all_tags().into_iter().filter(|((found, _), _)| *found == repository);
        let versions = tags.map(|((_, tag), digest)| (layout::parse_bootstrap_tag(&tag).unwrap(), digest));
        versions.collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn install(&mut self, digest: &Digest) -> Vec<String> {
        let charts = StoredCharts(vec![&self.sim.store]);
        let chart = charts.chart(&self.repository(), digest).unwrap();
        self.cluster.install(&chart, &charts).iter().map(ToString::to_string).collect()
    }

    /// Installs the new charts of the next half minute, and returns what they do.
    async fn follow(&mut self) -> Vec<String> {
        let mut events = Vec::new();
        for _ in 0..300 {
            pass(Duration::from_millis(100)).await;
            for (_, digest) in self.versions() {
                if self.seen.insert(digest.clone()) {
                    events.extend(self.install(&digest));
                }
            }
        }
        events
    }

    /// Checks that nothing happens on the cluster, and that the Target names `field`.
    async fn holds_back(&mut self, field: &str) {
        assert_eq!(self.follow().await, NOTHING);
        let (status, reason, message) =
            self.sim.condition("Target", "fleet", self.target, "Stalled").unwrap();
        assert_eq!((&*status, &*reason), ("True", "HeldBack"), "{message}");
        assert!(message.contains(field), "{message}");
    }

    /// Deletes the Target, and waits until its charts are gone.
    async fn delete_target(&mut self) {
        self.delete("targets/one").await;
        self.sim.until("the charts are gone", |sim| sim.tags().is_empty()).await;
        self.seen.clear();
    }

    fn create_target(&self, former_names: &[&str]) {
        let spec = json!({ "renderRegistryRef": { "name": "charts" }, "formerNames": former_names });
        self.create("Target", self.target, spec);
    }
}

#[test]
fn a_succession_by_priority_its_rollback_and_its_end_upgrade_in_place() {
    story(|mut edge| async move {
        edge.bind_successor().await;
        let [(_, first), (_, second)] = &edge.versions()[..] else { panic!("{:?}", edge.versions()) };
        assert_eq!(edge.install(first), ["refused"]);
        edge.cluster.pin(true);
        assert_eq!([edge.install(first), edge.install(second)], [UPGRADED, UPGRADED]);
        edge.restart();
        edge.edit("next", json!({ "values": { "more": 1 } })).await;
        assert_eq!(edge.follow().await, UPGRADED);
        edge.delete("releasebindings/one-next").await;
        assert_eq!(edge.follow().await, UPGRADED);
    });
}

#[test]
fn two_targets_that_share_a_release_keep_the_chart_names_of_their_own_predecessors() {
    story(|mut edge| async move {
        edge.bind_successor().await;
        let first = std::mem::take(&mut edge.cluster);
        edge.target = "two";
        edge.release("other", json!({}));
        edge.bind("other");
        edge.create_target(&[]);
        assert_eq!(edge.follow().await, ["installed bootstrap-web-web"]);
        edge.bind("next");
        assert_eq!(edge.follow().await, UPGRADED);

        edge.edit("next", json!({ "values": { "more": 1 } })).await;
        assert_eq!(edge.follow().await, UPGRADED);
        (edge.cluster, edge.target) = (first, "one");
        assert_eq!(edge.follow().await, UPGRADED);
    });
}

#[test]
fn a_new_unique_name_keeps_the_workload_and_frees_the_old_name() {
    story(|mut edge| async move {
        edge.edit("web", json!({ "uniqueName": "shop", "values": { "more": 1 } })).await;
        assert_eq!(edge.follow().await, UPGRADED);
        edge.release("other", json!({}));
        edge.bind("other");
        assert_eq!(edge.follow().await, ["installed bootstrap-web-2-web"]);
        edge.delete("releasebindings/one-web").await;
        assert_eq!(edge.follow().await, ["uninstalled bootstrap-web-web: removed"]);
    });
}

#[test]
fn a_unique_name_of_another_running_release_is_held_back_whatever_the_priorities() {
    for priority in [-1, 1] {
        story(move |mut edge| async move {
            edge.release("other", json!({ "uniqueName": "shop", "priority": priority }));
            edge.bind("other");
            assert_eq!(edge.follow().await, ["installed bootstrap-shop-web"]);
            edge.edit("web", json!({ "uniqueName": "shop" })).await;
            assert_eq!(edge.follow().await, NOTHING);
            let (.., message) = edge.sim.condition("Target", "fleet", "one", "Stalled").unwrap();
            assert!(message.contains("unique name shop"), "{message}");
            edge.delete("releasebindings/one-other").await;
            assert_eq!(edge.follow().await.len(), 1);
            let running: Vec<_> = edge.cluster.workloads().map(|it| (&*it.helm_release, it.uid)).collect();
            assert_eq!(running, [("bootstrap-web-web", 1)]);
        });
    }
}

#[test]
fn another_namespace_is_held_back_until_the_release_was_unbound() {
    story(|mut edge| async move {
        edge.edit("web", json!({ "targetNamespace": "moved" })).await;
        edge.holds_back("spec.targetNamespace to \"web\"").await;
        assert_eq!(edge.sim.server.objects("Event").filter(|it| it["reason"] == "HeldBack").count(), 1);
        edge.delete("releasebindings/one-web").await;
        assert_eq!(edge.follow().await, ["uninstalled bootstrap-web-web: removed"]);
        edge.bind("web");
        assert_eq!(edge.follow().await, ["installed bootstrap-web-web"]);
        assert_eq!(edge.cluster.workloads().next().unwrap().namespace, "moved");
        let (_, first) = edge.versions().remove(0);
        edge.cluster.pin(true);
        assert_eq!(edge.install(&first), ["refused web=web/release-web/web/moved/web"], "a rollback");
    });
}

#[test]
fn without_its_tasks_a_target_reads_the_identities_from_the_registry() {
    story(|mut edge| async move {
        edge.bind_successor().await;
        edge.sim.server.fence("controller");
        for task in edge.sim.server.objects("RenderTask").collect::<Vec<_>>() {
            edge.delete(&format!("rendertasks/{}", task["metadata"]["name"].as_str().unwrap())).await;
        }
        edge.edit("next", json!({ "targetNamespace": "moved" })).await;
        edge.restart();
        edge.holds_back("spec.targetNamespace").await;
        edge.edit("next", json!({ "targetNamespace": "web", "values": { "more": 1 } })).await;
        assert_eq!(edge.follow().await, UPGRADED);
    });
}

#[test]
fn a_target_from_an_older_backup_continues_the_workloads_of_later_charts() {
    story(|mut edge| async move {
        let kinds = ["Target", "RenderTask", "RenderArtifact", "RenderBinding"];
        let backup: Vec<Value> = kinds.iter().flat_map(|kind| edge.sim.server.objects(kind)).collect();
        for (name, priority) in [("blue", 0), ("green", 1)] {
            edge.release(name, json!({ "uniqueName": "shop", "priority": priority }));
            edge.bind(name);
            assert_eq!(edge.follow().await.len(), 1);
        }

        edge.sim.server.fence("controller");
        (edge.sim.server, _) = test_servers();
        edge.sim.client = edge.sim.server.client("default");
        install_platform(&edge.sim);
        edge.delete("releases/web").await;
        for object in backup {
            let (name, kind) = (&object["metadata"]["name"], &object["kind"]);
            let metadata = json!({ "name": name, "namespace": "fleet" });
            let saved = json!({ "apiVersion": object["apiVersion"], "kind": kind, "metadata": metadata, "spec": object["spec"] });
            edge.sim.server.install(saved).unwrap();
        }
        edge.release("web", json!({}));
        edge.bind("web");
        edge.release("green", json!({ "uniqueName": "shop", "values": { "more": 1 } }));
        edge.bind("green");
        edge.restart();
        super::restore::recover(&edge.sim).await;
        assert_eq!(edge.follow().await, [""; 0]);
        super::restore::accept(&edge.sim, "green").await;
        assert_eq!(edge.follow().await, ["upgraded bootstrap-shop-web"]);
    });
}

#[test]
fn a_target_that_is_created_again_continues_the_workloads() {
    story(|mut edge| async move {
        edge.bind_successor().await;
        edge.delete_target().await;
        edge.create_target(&[]);
        assert_eq!(edge.follow().await, NOTHING);
        assert!(is_ready(&edge.sim, "one"), "{}", edge.sim.describe());
    });
}

#[test]
fn without_any_record_the_cluster_refuses_other_names_until_they_are_stated() {
    story(|mut edge| async move {
        edge.bind_successor().await;
        edge.delete_target().await;
        edge.restart();
        edge.create_target(&[]);
        assert_eq!(edge.follow().await, ["refused"], "its version is lower");
        edge.sim
            .patch("targets", "fleet", "one/status", json!({ "status": { "bootstrapVersion": 3 } }))
            .await;
        assert_eq!(edge.follow().await, ["refused web=web/release-web/web/web/web"]);
        let stated = json!({ "identity.solar.opendefense.cloud/web": "web/release-web/web/web/web" });
        edge.sim.patch("targets", "fleet", "one", json!({ "metadata": { "annotations": stated } })).await;
        assert_eq!(edge.follow().await, NOTHING);

        edge.sim.patch("targets", "fleet", "one", json!({ "metadata": { "annotations": null } })).await;
        edge.edit("next", json!({ "values": { "more": 1 } })).await;
        assert_eq!(edge.follow().await, UPGRADED);
    });
}

#[test]
fn a_renamed_target_continues_the_workloads_whether_the_former_one_exists_or_not() {
    for is_deleted in [false, true] {
        story(move |mut edge| async move {
            edge.bind_successor().await;
            if is_deleted {
                edge.delete_target().await;
            }
            edge.target = "two";
            edge.create_target(&["one"]);
            assert_eq!(edge.follow().await, NOTHING);
            edge.delete("releasebindings/one-web").await;
            edge.delete("releasebindings/one-next").await;
            edge.bind("next");
            edge.target = "one";
            assert_eq!(edge.follow().await, NOTHING, "the former Target uninstalls nothing");
            edge.target = "two";
            edge.edit("next", json!({ "values": { "more": 1 } })).await;
            assert_eq!(edge.follow().await, UPGRADED);

            edge.sim.patch("targets", "fleet", "two", json!({ "spec": { "formerNames": null } })).await;
            edge.holds_back("spec.formerNames").await;
        });
    }
}

#[test]
fn a_renamed_target_keeps_the_workload_of_a_release_that_is_bound_to_it_later() {
    story(|mut edge| async move {
        edge.bind_successor().await;
        edge.target = "two";
        edge.release("db", json!({ "uniqueName": "db" }));
        edge.bind("db");
        edge.create_target(&["one"]);
        edge.sim.until("the Target is ready", |sim| is_ready(sim, "two")).await;
        edge.seen.extend(edge.versions().into_iter().map(|(_, digest)| digest));
        edge.bind("next");
        assert_eq!(edge.follow().await, ["installed bootstrap-db-web"]);
        assert_eq!(edge.cluster.workloads().count(), 2);
    });
}

#[test]
fn a_cluster_that_has_missed_an_uninstallation_accepts_the_next_release_with_that_unique_name() {
    story(|mut edge| async move {
        edge.delete("releasebindings/one-web").await;
        pass(Duration::from_secs(30)).await;
        edge.seen.extend(edge.versions().into_iter().map(|(_, digest)| digest));
        edge.release("next", json!({}));
        edge.bind("next");
        let events = ["uninstalled bootstrap-web-web: identity changed", "installed bootstrap-web-web"];
        assert_eq!(edge.follow().await, events);
    });
}

#[test]
fn a_target_that_is_created_again_keeps_a_release_that_has_become_invalid() {
    story(|mut edge| async move {
        edge.release("db", json!({ "uniqueName": "db" }));
        edge.bind("db");
        assert_eq!(edge.follow().await, ["installed bootstrap-db-web"]);
        edge.delete_target().await;
        let invalid = json!({ "matchExpressions": [{ "key": "a", "operator": "In" }] });
        edge.edit("db", json!({ "antiAffinity": invalid })).await;
        edge.create_target(&[]);
        assert_eq!(edge.follow().await, NOTHING);
        let (.., message) = edge.sim.condition("Target", "fleet", "one", "Stalled").unwrap();
        assert!(message.contains("spec.antiAffinity of Release fleet/db"), "{message}");
    });
}

#[test]
fn a_former_name_can_be_given_to_a_new_cluster() {
    story(|mut edge| async move {
        edge.target = "two";
        edge.bind("web");
        edge.create_target(&["one"]);
        assert_eq!(edge.follow().await, NOTHING);
        edge.delete("targets/one").await;
        edge.sim
            .until("its charts are gone", |sim| !sim.tags().iter().any(|tag| tag.contains("bootstrap-one")))
            .await;
        (edge.target, edge.cluster) = ("one", Cluster::default());
        edge.create_target(&[]);
        assert_eq!(edge.follow().await, ["installed bootstrap-web-web"]);
        edge.delete("releasebindings/one-web").await;
        assert_eq!(edge.follow().await, ["uninstalled bootstrap-web-web: removed"]);
    });
}

#[test]
fn wrong_former_names_are_corrected_by_creating_the_target_again() {
    story(|mut edge| async move {
        (edge.target, edge.cluster) = ("two", Cluster::default());
        edge.bind("web");
        edge.create_target(&["one"]);
        edge.sim.until("the Target is ready", |sim| is_ready(sim, "two")).await;
        edge.delete("targets/two").await;
        edge.sim
            .until("its charts are gone", |sim| !sim.tags().iter().any(|tag| tag.contains("bootstrap-two")))
            .await;
        edge.create_target(&[]);
        edge.holds_back("its own name in spec.formerNames").await;
        edge.sim.patch("targets", "fleet", "two", json!({ "spec": { "formerNames": ["two"] } })).await;
        assert_eq!(edge.follow().await, ["installed bootstrap-web-web"]);
    });
}

#[test]
fn the_newest_bootstrap_chart_of_a_deleted_target_is_deleted_last() {
    story(|mut edge| async move {
        edge.bind_successor().await;
        edge.edit("next", json!({ "values": { "more": 1 } })).await;
        assert_eq!(edge.follow().await, UPGRADED);
        let is_broken = Arc::new(Mutex::new(true));
        let broken = is_broken.clone();
        edge.sim.store.set_faults(move |request| {
            let is_oldest =
                request.operation == RegistryOperation::DeleteTag && request.reference == "v0.0.1";
            if is_oldest && *broken.lock().unwrap() { Fault::status(503, "") } else { Fault::None }
        });
        edge.delete("targets/one").await;
        pass(Duration::from_secs(120)).await;
        assert_eq!(edge.versions().iter().map(|(version, _)| *version).collect::<Vec<_>>(), [1, 3]);
        let newest =
            edge.sim.server.objects("RenderArtifact").find(|it| it["spec"]["tag"] == "v0.0.3").unwrap();
        let said = newest["status"]["conditions"].to_string();
        assert!(
            said.contains("An earlier version has to be deleted first") && said.contains("503"),
            "{said}"
        );
        *is_broken.lock().unwrap() = false;
        edge.sim.until("the charts are gone", |sim| sim.tags().is_empty()).await;
    });
}

#[test]
fn pull_settings_of_a_registry_reach_both_charts_and_touch_no_workload() {
    story(|mut edge| async move {
        edge.create("Registry", "ghcr", json!({ "hostname": "ghcr.io", "targetProvider": "aws" }));
        let spec = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "ghcr" } });
        edge.create("RegistryBinding", "ghcr", spec);
        edge.sim
            .patch("registries", "fleet", "charts", json!({ "spec": { "targetCertSecretName": "ca" } }))
            .await;
        assert_eq!(edge.follow().await, NOTHING);
        let options = edge.sim.server.objects("RenderTask").map(|task| {
            let paths = [
                "/spec/release/input/resources/chart/pullOptions",
                "/spec/bootstrap/input/releases/web/pullOptions",
            ];
            paths.iter().find_map(|path| task.pointer(path)).cloned().unwrap_or_default()
        });
        assert_eq!(
            options.collect::<Vec<_>>(),
            [json!({ "provider": "aws" }), json!({ "certSecretName": "ca" })]
        );
    });
}

#[test]
fn an_outdated_crd_is_reported_instead_of_dropping_fields_of_a_task() {
    story(|mut edge| async move {
        let crd = solar_api::crds().into_iter().find(|crd| crd.spec.names.kind == "RenderTask").unwrap();
        let outdated = serde_json::to_string(&crd).unwrap().replace("\"releasesHash\"", "\"other\"");
        edge.sim.server.apply_crd(serde_json::from_str::<Value>(&outdated).unwrap()).unwrap();
        edge.edit("web", json!({ "values": { "more": 1 } })).await;
        assert_eq!(edge.follow().await, NOTHING);
        let (_, reason, message) = edge.sim.condition("Target", "fleet", "one", "Ready").unwrap();
        assert!(reason == "Failed" && message.contains("unknown field"), "{reason}: {message}");
        edge.sim.server.apply_crd(crd).unwrap();
        assert_eq!([edge.follow().await, edge.follow().await].concat(), UPGRADED);
    });
}

const FLAT: (&str, &str) = ("team/fleet_", "_f8150abb");

#[test]
fn another_path_or_layout_touches_no_workload_and_leaves_no_tags_behind() {
    story(|mut edge| async move {
        // From here on, the name of the release chart does not follow from any repository.
        edge.bind_successor().await;
        edge.delete("releasebindings/one-web").await;
        let moves = [
            ("/team/charts", "nested", ("team/charts/fleet/", "")),
            ("/team", "flat", FLAT),
            ("", "nested", ("fleet/", "")),
        ];
        for (round, (path, layout, around)) in (0..).zip(moves) {
            edge.move_to(path, layout, around).await;
            assert_eq!(edge.follow().await, NOTHING, "{path} {layout}");
            assert_eq!(edge.versions().last().map(|(version, _)| *version), Some(3 + 2 * round));
            // A new unique name would begin another workload if the Release were not recognised.
            edge.edit("next", json!({ "uniqueName": "renamed", "values": { "round": round } })).await;
            assert_eq!(edge.follow().await, UPGRADED, "{path} {layout}");
            pass(Duration::from_hours(2)).await;
            let tags = edge.sim.tags();
            assert!(tags.iter().all(|tag| tag.starts_with(around.0)), "{tags:?}");
        }
        edge.delete_target().await;
    });
}

#[test]
fn without_its_tasks_a_target_reads_the_identities_from_a_flat_repository_below_a_path() {
    story(|mut edge| async move {
        edge.bind_successor().await;
        edge.delete("releasebindings/one-web").await;
        edge.move_to("/team", "flat", FLAT).await;
        assert_eq!(edge.follow().await, NOTHING);
        edge.sim.server.fence("controller");
        for task in edge.sim.server.objects("RenderTask").collect::<Vec<_>>() {
            edge.delete(&format!("rendertasks/{}", task["metadata"]["name"].as_str().unwrap())).await;
        }
        edge.edit("next", json!({ "uniqueName": "renamed", "values": { "more": 1 } })).await;
        edge.restart();
        assert_eq!(edge.follow().await, UPGRADED);
    });
}
