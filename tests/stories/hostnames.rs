//! One registry with several hostnames, and several registries with the same content.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_actors::Spawner;
use oci_embedded::{Access, Behaviour, Fault, Hosts, RegistryOperation, RegistryStore};
use oci_registry::{Artifact, Credentials, Endpoint, Reference, Transport, TransportError};
use serde_json::{Value, json};
use test_support::scene::{
    HERE, RELEASE, delete_target, install_platform, install_target, is_ready, pass, secret, tag,
    until_all_gone, until_cleanup_fails, until_namespace_is_gone,
};
use test_support::{REGISTRY, Simulation, object, on_paused_time, options, start_with, test_servers};

const OUTSIDE: &str = "outside.example:5000";

fn registry_at(host: &str, name: &str, secret: &str) -> Value {
    let spec = json!({
        "hostname": host,
        "plainHTTP": true,
        "solarSecretRef": { "name": secret },
        "targetPullSecretName": "pull",
    });
    object("Registry", "fleet", name, spec)
}

/// A Secret with an entry for each host.
fn secret_for(name: &str, hosts: &[&str]) -> Value {
    let login = json!({ "username": "solar", "password": "solar-dev" });
    let auths: BTreeMap<_, _> = hosts.iter().map(|host| (*host, &login)).collect();
    let mut secret = secret("fleet", name, "");
    secret["stringData"][".dockerconfigjson"] = json!({ "auths": auths }).to_string().into();
    secret
}

/// Adds the Registry `outside`: a separate registry if `is_separate`, else another hostname of the first one.
fn scene(is_separate: bool) -> (Simulation, RegistryStore) {
    let store = || RegistryStore::new(Behaviour::default(), Access::basic("solar", "solar-dev"));
    let inside = store();
    let outside = if is_separate { store() } else { inside.clone() };
    let hosts = Hosts { stores: BTreeMap::from([(OUTSIDE.to_owned(), outside.clone())]), fallback: inside };
    let sim = Simulation::with_hosts(&hosts);
    install_platform(&sim);
    sim.server.install(secret_for("push-outside", &[OUTSIDE])).unwrap();
    sim.server.install(registry_at(OUTSIDE, "outside", "push-outside")).unwrap();
    (sim, outside)
}

fn release_tags(store: &RegistryStore) -> usize {
    store.all_tags().keys().filter(|(repository, _)| repository == RELEASE).count()
}

fn artifacts_at(sim: &Simulation, host: &str) -> usize {
    sim.server.objects("RenderArtifact").filter(|artifact| artifact["spec"]["baseURL"] == host).count()
}

/// How many artifacts at `host` report why their tag was not deleted.
fn cleanup_failures(sim: &Simulation, host: &str) -> usize {
    let failed = |artifact: &Value| {
        let conditions = artifact["status"]["conditions"].as_array().cloned().unwrap_or_default();
        conditions.iter().any(|it| it["type"] == "OCICleanup" && it["reason"] == "AuthFailed")
    };
    let artifacts = sim.server.objects("RenderArtifact").filter(|it| it["spec"]["baseURL"] == host);
    artifacts.filter(failed).count()
}

#[test]
fn deleting_a_target_keeps_the_chart_that_another_uses_under_a_second_hostname() {
    for is_separate in [false, true] {
        on_paused_time(move || async move {
            let (sim, outside) = scene(is_separate);
            install_target(&sim, "one", "charts");
            install_target(&sim, "two", "outside");
            sim.until("both are ready", |sim| is_ready(sim, "one") && is_ready(sim, "two")).await;
            delete_target(&sim, "one").await;
            sim.until("its artifacts are gone", |sim| artifacts_at(sim, REGISTRY) == 0).await;
            assert_eq!(release_tags(&outside), 1, "the chart of the other Target stays");
            assert_eq!(
                release_tags(&sim.store),
                usize::from(!is_separate),
                "only a tag in a separate registry is deleted"
            );
            pass(Duration::from_secs(60)).await;
            assert!(is_ready(&sim, "two"));
            delete_target(&sim, "two").await;
            until_all_gone(&sim).await;
            assert_eq!(outside.all_tags().len(), 0);
            sim.shut_down().await;
        });
    }
}

/// Shows the repositories of the registry below the path `team` for the host [`OUTSIDE`].
struct BelowPath(Arc<dyn Transport>);

#[async_trait::async_trait]
impl Transport for BelowPath {
    async fn send(
        &self,
        mut request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        let uri =
            request.uri().to_string().replace(&format!("{OUTSIDE}/v2/team/"), &format!("{OUTSIDE}/v2/"));
        *request.uri_mut() = uri.parse().unwrap();
        self.0.send(request, limit).await
    }
}

#[test]
fn a_chart_is_kept_if_another_host_shows_its_repository_below_a_path() {
    for is_alias in [true, false] {
        on_paused_time(move || async move {
            let (server, store) = test_servers();
            let mut registry = store.client("controller");
            if is_alias {
                registry = registry.wrap_transport(|inner| Arc::new(BelowPath(inner)));
            }
            let epoch = "2026-01-01T00:00:00Z".parse().unwrap();
            let running = start_with(&server, registry, options(), "controller", Spawner::default(), epoch);
            let sim = Simulation { client: server.client("default"), server, store, running };
            install_platform(&sim);
            sim.server.install(secret_for("push-outside", &[OUTSIDE])).unwrap();
            sim.server.install(registry_at(&format!("{OUTSIDE}/team"), "outside", "push-outside")).unwrap();
            install_target(&sim, "one", "charts");
            install_target(&sim, "two", "outside");
            sim.until("both are ready", |sim| is_ready(sim, "one") && is_ready(sim, "two")).await;
            let pushes = sim.store.count(RegistryOperation::PutManifest);
            delete_target(&sim, "one").await;
            sim.until("its artifacts are gone", |sim| artifacts_at(sim, REGISTRY) == 0).await;
            pass(Duration::from_secs(60)).await;
            assert_eq!(release_tags(&sim.store), usize::from(is_alias));
            assert_eq!(sim.store.count(RegistryOperation::PutManifest), pushes, "nothing is pushed again");
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_target_keeps_its_chart_when_it_moves_to_another_hostname() {
    for is_separate in [false, true] {
        on_paused_time(move || async move {
            let (sim, outside) = scene(is_separate);
            install_target(&sim, "one", "charts");
            sim.until("it is ready", |sim| is_ready(sim, "one")).await;
            let pushed = sim.store.count(RegistryOperation::PutManifest);
            let moved = json!({ "spec": { "renderRegistryRef": { "name": "outside" } } });
            sim.patch("targets", "fleet", "one", moved).await;
            sim.until("it has moved", |sim| artifacts_at(sim, REGISTRY) == 0 && is_ready(sim, "one")).await;
            pass(Duration::from_secs(60)).await;
            assert_eq!(release_tags(&outside), 1);
            assert_eq!(release_tags(&sim.store), usize::from(!is_separate));
            if !is_separate {
                let again = sim.store.count(RegistryOperation::PutManifest) - pushed;
                assert_eq!(again, 1, "only the new bootstrap chart was pushed");
            }
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_tag_is_kept_and_the_failure_reported_while_the_other_registry_does_not_answer() {
    on_paused_time(|| async {
        let (sim, outside) = scene(true);
        install_target(&sim, "one", "charts");
        install_target(&sim, "two", "outside");
        sim.until("both are ready", |sim| is_ready(sim, "one") && is_ready(sim, "two")).await;
        outside.set_faults(|_| Fault::WebPage(200));
        delete_target(&sim, "one").await;
        let (reason, message) = until_cleanup_fails(&sim).await;
        assert_eq!(reason, "DeleteFailed");
        for said in ["needs the same repository and tag on another host", "maintenance or login page"] {
            assert!(message.contains(said), "{message}");
        }
        assert_eq!(release_tags(&sim.store), 1);
        outside.clear_faults();
        sim.until("its artifacts are gone", |sim| artifacts_at(sim, REGISTRY) == 0).await;
        assert_eq!((release_tags(&sim.store), release_tags(&outside)), (0, 1));
        sim.shut_down().await;
    });
}

/// Some registries answer 404 instead of 403, so a missing blob proves nothing.
#[test]
fn a_tag_is_kept_while_the_account_on_the_other_hostname_cannot_read_it() {
    on_paused_time(|| async {
        let (sim, store) = scene(false);
        install_target(&sim, "one", "charts");
        install_target(&sim, "two", "outside");
        sim.until("both are ready", |sim| is_ready(sim, "one") && is_ready(sim, "two")).await;
        store.set_faults(|info| match info.operation {
            RegistryOperation::Ping => Fault::None,
            _ if info.host == OUTSIDE => Fault::status(404, "NAME_UNKNOWN"),
            _ => Fault::None,
        });
        delete_target(&sim, "one").await;
        let (_, message) = until_cleanup_fails(&sim).await;
        assert!(message.contains("does not show an existing tag"), "{message}");
        assert_eq!(release_tags(&store), 1);
        store.clear_faults();
        sim.until("its artifacts are gone", |sim| artifacts_at(sim, REGISTRY) == 0).await;
        assert_eq!(release_tags(&store), 1, "the other hostname still needs it");
        sim.shut_down().await;
    });
}

#[test]
fn changing_the_hostname_of_a_registry_needs_no_manual_cleanup() {
    on_paused_time(|| async {
        let (sim, _) = scene(false);
        install_target(&sim, "one", "charts");
        sim.until("it is ready", |sim| is_ready(sim, "one")).await;
        let chart = tag(&sim);
        sim.server.install(secret_for("push", &[REGISTRY, OUTSIDE])).unwrap();
        sim.patch("registries", "fleet", "charts", json!({ "spec": { "hostname": OUTSIDE } })).await;
        sim.until("nothing refers to the old hostname", |sim| {
            artifacts_at(sim, REGISTRY) == 0 && is_ready(sim, "one")
        })
        .await;
        assert_eq!(tag(&sim), chart, "the chart in use stays");
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

/// The deletion of the charts on the old hostname is failing at that time.
#[test]
fn a_namespace_can_be_deleted_right_after_its_registry_got_another_hostname() {
    on_paused_time(|| async {
        let (sim, store) = scene(false);
        sim.server.install(secret_for("push", &[REGISTRY, OUTSIDE])).unwrap();
        install_target(&sim, "one", "charts");
        sim.until("it is ready", |sim| is_ready(sim, "one")).await;
        store.set_faults(|info| if info.host == REGISTRY { Fault::status(503, "") } else { Fault::None });
        sim.patch("registries", "fleet", "charts", json!({ "spec": { "hostname": OUTSIDE } })).await;
        sim.until("it has moved", |sim| artifacts_at(sim, OUTSIDE) == 2 && is_ready(sim, "one")).await;
        let tags = store.all_tags();
        sim.delete("/api/v1/namespaces/fleet").await;
        until_namespace_is_gone(&sim, "fleet").await;
        assert_eq!(store.all_tags(), tags);
        sim.shut_down().await;
    });
}

/// The old port may be opened again, so the controller waits for an hour.
#[test]
fn a_registry_that_moves_to_another_port_needs_no_manual_cleanup() {
    on_paused_time(|| async {
        let (sim, _) = scene(false);
        install_target(&sim, "one", "charts");
        sim.until("it is ready", |sim| is_ready(sim, "one")).await;
        sim.store.set_faults(|info| if info.host == REGISTRY { Fault::Cut } else { Fault::None });
        sim.server.install(secret_for("push", &[REGISTRY, OUTSIDE])).unwrap();
        sim.patch("registries", "fleet", "charts", json!({ "spec": { "hostname": OUTSIDE } })).await;
        sim.until("it is ready again", |sim| {
            is_ready(sim, "one") && artifacts_at(sim, OUTSIDE) == 2 && cleanup_failures(sim, REGISTRY) == 2
        })
        .await;
        pass(Duration::from_mins(59)).await;
        assert_eq!(artifacts_at(&sim, REGISTRY), 2);
        sim.until("the old artifacts are gone", |sim| artifacts_at(sim, REGISTRY) == 0).await;
        assert_eq!((release_tags(&sim.store), sim.tags().len()), (1, 2), "the charts in use stay");
        sim.until("users are told", |sim| {
            sim.server.objects("Event").any(|it| it["reason"] == "HostnameClosed")
        })
        .await;
        assert!(is_ready(&sim, "one"));
        sim.shut_down().await;
    });
}

#[test]
fn a_hostname_can_be_changed_back_before_the_earlier_charts_are_deleted() {
    on_paused_time(|| async {
        let (sim, store) = scene(false);
        sim.server.install(secret_for("push", &[REGISTRY, OUTSIDE])).unwrap();
        install_target(&sim, "one", "charts");
        sim.until("it is ready", |sim| is_ready(sim, "one")).await;
        store.set_faults(|info| if info.host == REGISTRY { Fault::status(503, "") } else { Fault::None });
        let rename = |host: &str| json!({ "spec": { "hostname": host } });
        sim.patch("registries", "fleet", "charts", rename(OUTSIDE)).await;
        sim.until("it has moved", |sim| artifacts_at(sim, OUTSIDE) == 2 && is_ready(sim, "one")).await;
        sim.until("the earlier release chart cannot be deleted", |sim| {
            sim.server.objects("RenderArtifact").any(|it| {
                it["spec"]["baseURL"] == REGISTRY
                    && it["spec"]["repository"] == RELEASE
                    && it["status"]["conditions"].to_string().contains("was not deleted")
            })
        })
        .await;
        sim.patch("registries", "fleet", "charts", rename(REGISTRY)).await;
        store.clear_faults();
        sim.until("it has moved back", |sim| artifacts_at(sim, OUTSIDE) == 0 && is_ready(sim, "one")).await;
        assert_eq!(release_tags(&store), 1);
        sim.shut_down().await;
    });
}

#[test]
fn deleting_many_tags_compares_the_two_registries_only_once() {
    on_paused_time(|| async {
        let (sim, _) = scene(true);
        for number in 0..10 {
            for registry in ["charts", "outside"] {
                let name = format!("{registry}-{number}");
                install_target(&sim, &name, registry);
            }
            let release = format!("web-{number}");
            let mut spec = sim.server.get_object("Release", "fleet", "web").unwrap()["spec"].clone();
            spec["uniqueName"] = json!(release);
            sim.server.install(object("Release", "fleet", &release, spec)).unwrap();
            for target in ["charts-0", "outside-0"] {
                let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
                let binding = object("ReleaseBinding", "fleet", &format!("{target}-{release}"), spec);
                sim.server.install(binding).unwrap();
            }
        }
        sim.until("all are ready", Simulation::all_ready).await;
        sim.store.clear_log();
        for number in 0..10 {
            sim.delete(&format!("{HERE}/targets/charts-{number}")).await;
        }
        sim.until("the artifacts are gone", |sim| artifacts_at(sim, REGISTRY) == 0).await;
        let accepted = |operation| sim.store.counts().get(&(operation, Some(202))).copied();
        assert_eq!(accepted(RegistryOperation::DeleteTag), Some(11 + 10), "releases and bootstraps");
        assert_eq!(accepted(RegistryOperation::StartUpload), Some(1));
        sim.shut_down().await;
    });
}

/// Copies all charts, as a mirror tool does.
async fn mirror(from: &RegistryStore, to: &RegistryStore) {
    let login = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
    let endpoint = Endpoint::anonymous(REGISTRY, true).with_credentials(login);
    for (repository, tag) in from.all_tags().keys() {
        let manifest = from.manifest(repository, &Reference::tag(tag)).unwrap();
        let manifest: Value = serde_json::from_slice(&manifest).unwrap();
        let blob = async |descriptor: &Value| {
            let digest = descriptor["digest"].as_str().unwrap().parse().unwrap();
            from.client("mirror").blob(&endpoint, repository, &digest, 1 << 20).await.unwrap().unwrap()
        };
        let annotations = serde_json::from_value(manifest["annotations"].clone()).unwrap_or_default();
        let chart = Artifact::chart(
            blob(&manifest["config"]).await,
            blob(&manifest["layers"][0]).await,
            &annotations,
        );
        to.client("mirror").push(&endpoint, repository, tag, &chart).await.unwrap();
    }
    assert_eq!(from.all_tags(), to.all_tags());
}

#[test]
fn an_outage_of_the_old_registry_after_a_move_to_a_mirror_loses_and_orphans_no_tag() {
    for (first_hour, outage) in [(Fault::None, 80), (Fault::status(503, ""), 20)] {
        on_paused_time(move || async move {
            let (sim, outside) = scene(true);
            sim.server.install(secret_for("push", &[REGISTRY, OUTSIDE])).unwrap();
            install_target(&sim, "one", "charts");
            sim.until("it is ready", |sim| is_ready(sim, "one")).await;
            mirror(&sim.store, &outside).await;
            sim.store.set_faults(move |_| first_hour.clone());
            sim.patch("registries", "fleet", "charts", json!({ "spec": { "hostname": OUTSIDE } })).await;
            pass(Duration::from_hours(1)).await;
            sim.store.set_faults(|_| Fault::Cut);
            pass(Duration::from_mins(outage)).await;
            assert!(is_ready(&sim, "one"));
            assert_eq!(cleanup_failures(&sim, REGISTRY), 2, "{}", sim.describe());
            sim.store.clear_faults();
            // The condition gives this advice.
            sim.server.install(registry_at(REGISTRY, "old", "push")).unwrap();
            sim.until("the old registry is empty", |sim| sim.tags().is_empty()).await;
            assert_eq!(outside.all_tags().len(), 3, "both copies, and the new bootstrap chart");
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_read_only_proxy_cache_is_reported_and_bypassing_it_loses_and_orphans_no_tag() {
    on_paused_time(|| async {
        use RegistryOperation::{DeleteDigest, DeleteTag, PutManifest, StartUpload};
        let (sim, store) = scene(false);
        sim.server.install(secret_for("push", &[REGISTRY, OUTSIDE])).unwrap();
        install_target(&sim, "one", "charts");
        sim.until("it is ready", |sim| is_ready(sim, "one")).await;
        let (tags, chart) = (sim.tags(), tag(&sim));
        store.set_faults(|info| match info.operation {
            StartUpload | PutManifest | DeleteTag | DeleteDigest if info.host == REGISTRY => {
                Fault::status(405, "READ_ONLY")
            }
            _ => Fault::None,
        });
        sim.patch("targets", "fleet", "one", json!({ "spec": { "userdata": { "zone": "b" } } })).await;
        pass(Duration::from_mins(10)).await;
        let (.., message) = sim.condition("Target", "fleet", "one", "Ready").unwrap();
        assert!(message.contains("read only"), "{message}");
        assert_eq!(sim.tags(), tags);
        sim.patch("registries", "fleet", "charts", json!({ "spec": { "hostname": OUTSIDE } })).await;
        sim.until("it has moved", |sim| artifacts_at(sim, REGISTRY) == 0 && is_ready(sim, "one")).await;
        assert_eq!((tag(&sim), sim.tags().len()), (chart, 2));
        sim.shut_down().await;
    });
}
