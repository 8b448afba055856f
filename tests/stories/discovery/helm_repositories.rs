//! Charts from a Helm repository.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use oci_registry::{Digest, Transport, TransportError};
use serde_json::json;
use test_support::components::tgz;
use test_support::scene::{install_platform, install_target, object, pass};
use test_support::{Simulation, on_paused_time, options, start_with, test_servers};

const INDEX: &str = "https://helm.example/Stable/index.yaml";
const SCAN: Duration = Duration::from_mins(11);

/// Files by address, and the address, the status and the presence of a login for each request.
#[derive(Default)]
struct Web {
    files: Mutex<BTreeMap<String, Bytes>>,
    log: Mutex<Vec<(String, u16, bool)>>,
}

struct Hosts(Arc<Web>, Arc<dyn Transport>);

#[async_trait::async_trait]
impl Transport for Hosts {
    async fn send(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        if !["helm.example", "files.example"].contains(&request.uri().host().unwrap()) {
            return self.1.send(request, limit).await;
        }
        let (url, headers) = (request.uri().to_string(), request.headers());
        let file = self.0.files.lock().unwrap().get(&url).cloned();
        let etag = format!("\"{}\"", Digest::of(file.as_deref().unwrap_or_default()));
        let (status, body) = match file {
            Some(_) if headers.get("if-none-match").is_some_and(|it| *it == etag) => (304, Bytes::new()),
            Some(file) => (200, file),
            None => (404, Bytes::new()),
        };
        self.0.log.lock().unwrap().push((url, status, headers.contains_key("authorization")));
        Ok(http::Response::builder().status(status).header("etag", etag).body(body).unwrap())
    }
}

impl Web {
    fn put(&self, url: &str, content: impl Into<Bytes>) {
        self.files.lock().unwrap().insert(url.to_owned(), content.into());
    }

    /// Makes `version` the only one in the index, and returns the address of its archive.
    fn publish(&self, version: &str, base: &str) -> String {
        let metadata = format!("apiVersion: v2\nname: web\nversion: {version}\n");
        let archive = tgz(&[("web/Chart.yaml", metadata.as_bytes())]);
        let (digest, url) =
            (Digest::of(&archive).as_str().replace("sha256:", ""), format!("{base}web-{version}.tgz"));
        self.put(
            INDEX,
            format!("entries:\n  web:\n  - digest: {digest}\n    urls: [{url}]\n    version: {version}\n"),
        );
        let url = url::Url::parse(INDEX).unwrap().join(&url).unwrap().to_string();
        self.put(&url, archive);
        url
    }
}

/// Returns a controller that can reach the files of the `Web`, with one Target.
fn scene() -> (Simulation, Arc<Web>) {
    let ((server, store), web) = (test_servers(), Arc::new(Web::default()));
    let mut sim = Simulation::over(server, store, options());
    sim.server.fence("controller");
    let registry = sim.store.client("second").wrap_transport(|inner| Arc::new(Hosts(web.clone(), inner)));
    let epoch = sim.running.app.clock.wall();
    sim.running = start_with(&sim.server, registry, options(), "second", Default::default(), epoch);
    install_platform(&sim);
    install_target(&sim, "edge", "charts");
    (sim, web)
}

#[test]
fn a_release_gets_the_version_that_helm_would_take_from_an_index_without_digests() {
    for (range, listed, expected) in [
        ("1.x", ["1.0.0", "1.0.1", "1.0.1"], "1.0.1"),
        ("1.0.1", ["1.0.1", "1.0.1", "1.0.2"], "1.0.1"),
        ("1.4.0+build.7", ["1.4.0+build.6", "1.4.0+build.7", "1.4.0+build.8"], "1.4.0+build.7"),
    ] {
        on_paused_time(move || async move {
            let (sim, web) = scene();
            sim.server
                .install(object("Registry", "fleet", "helm", json!({ "hostname": "helm.example" })))
                .unwrap();
            let entries =
                listed.map(|version| json!({ "version": version, "urls": [web.publish(version, "")] }));
            web.put(INDEX, json!({ "entries": { "web": entries } }).to_string());
            let chart = json!({ "url": "https://helm.example/Stable", "name": "web", "version": range });
            let spec = json!({ "spec": { "chart": chart, "componentVersionRef": null } });
            sim.patch("releases", "fleet", "web", spec).await;
            pass(2 * SCAN).await;
            let release = sim.server.get_object("Release", "fleet", "web").unwrap();
            assert_eq!(release["status"]["chart"]["version"], expected, "{}", sim.describe());
        });
    }
}

#[test]
fn the_highest_version_is_checked_copied_restored_and_deleted_when_nothing_needs_it() {
    on_paused_time(|| async {
        let (sim, web) = scene();
        let login = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "helm", "namespace": "fleet" },
            "type": "kubernetes.io/basic-auth", "stringData": { "username": "a", "password": "b" },
        });
        sim.server.install(login).unwrap();
        let spec = json!({ "hostname": "helm.example", "solarSecretRef": { "name": "helm" } });
        sim.server.install(object("Registry", "fleet", "helm", spec)).unwrap();
        let said = || sim.condition("Release", "fleet", "web", "ComponentVersionResolved").unwrap().2;
        let version =
            || sim.server.get_object("Release", "fleet", "web").unwrap()["status"]["chart"]["version"].take();
        let copies = || sim.store.all_tags().into_keys().filter(|(_, tag)| tag.starts_with("helm-")).count();

        web.put(INDEX, "<html>Sign in</html>");
        let chart = json!({ "url": "https://helm.example/Stable/", "name": "web", "version": "1.x" });
        sim.patch(
            "releases",
            "fleet",
            "web",
            json!({ "spec": { "chart": chart, "componentVersionRef": null } }),
        )
        .await;
        pass(Duration::from_secs(5)).await;
        assert!(said().contains("a login page"), "{}", said());
        web.publish("1.0.0", "");
        pass(SCAN).await;
        assert_eq!((version(), copies(), sim.all_ready()), (json!("1.0.0"), 1, true), "{}", said());

        let ready = sim.condition("Registry", "fleet", "helm", "Ready").unwrap().2;
        assert!(ready.contains("Helm repository"), "{ready}");

        web.log.lock().unwrap().clear();
        pass(SCAN).await;
        let log = web.log.lock().unwrap().clone();
        assert!(log.contains(&(INDEX.into(), 304, true)) && log.iter().all(|it| it.1 != 200), "{log:?}");
        sim.store.lose_blobs();
        pass(SCAN).await;
        assert!(
            web.log.lock().unwrap().iter().any(|it| it.0.ends_with("web-1.0.0.tgz")),
            "the copy is restored"
        );

        let said = || sim.condition("Release", "fleet", "web", "Following").unwrap().2;
        let archive = web.publish("1.1.0", "https://files.example/");
        web.put(&archive, "damaged");
        pass(SCAN).await;
        assert!(said().contains("its archive is on files.example: create a Registry"), "{}", said());
        sim.server
            .install(object("Registry", "fleet", "files", json!({ "hostname": "files.example" })))
            .unwrap();
        pass(SCAN).await;
        assert!(said().contains("but the index says") && version() == "1.0.0", "{}", said());
        web.publish("1.1.0", "https://files.example/");
        pass(SCAN).await;
        assert_eq!(version(), "1.1.0");
        let ready = sim.condition("Registry", "fleet", "files", "Ready").unwrap().2;
        assert!(ready.contains("Helm repository"), "{ready}");
        assert!(web.log.lock().unwrap().iter().all(|it| !(it.0.contains("files.example") && it.2)));

        for minor in 2..8 {
            web.publish(&format!("1.{minor}.0"), "");
            pass(Duration::from_hours(1)).await;
        }
        assert!((1..=2).contains(&copies()), "{} copies of 8 versions: {}", copies(), sim.describe());
        let suspend = |value: &str| {
            let change =
                json!({ "metadata": { "annotations": { solar_api::names::SUSPEND_ANNOTATION: value } } });
            sim.patch("targets", "fleet", "edge", change)
        };
        suspend("true").await;
        sim.delete(&format!("{}/releasebindings/edge-web", test_support::scene::HERE)).await;
        sim.delete(&format!("{}/releases/web", test_support::scene::HERE)).await;
        pass(Duration::from_hours(1)).await;
        assert!(sim.server.get_object("Release", "fleet", "web").is_none());
        assert!(copies() > 0, "the chart of the suspended Target names a copy: {}", sim.describe());
        suspend("false").await;
        pass(Duration::from_hours(1)).await;
        assert_eq!(copies(), 0);
    });
}

#[test]
fn the_copy_moves_to_the_registry_that_the_targets_move_to() {
    on_paused_time(|| async {
        let (sim, web) = scene();
        sim.server
            .install(object("Registry", "fleet", "helm", json!({ "hostname": "helm.example" })))
            .unwrap();
        web.publish("1.0.0", "");
        let chart = json!({ "url": "https://helm.example/Stable", "name": "web", "version": "1.x" });
        sim.patch(
            "releases",
            "fleet",
            "web",
            json!({ "spec": { "chart": chart, "componentVersionRef": null } }),
        )
        .await;
        pass(SCAN).await;

        let mut second = test_support::scene::registry("fleet", "second", "push");
        second["spec"]["hostname"] = format!("{}/second", test_support::REGISTRY).into();
        sim.server.install(second).unwrap();
        sim.patch(
            "targets",
            "fleet",
            "edge",
            json!({ "spec": { "renderRegistryRef": { "name": "second" } } }),
        )
        .await;
        pass(Duration::from_mins(1)).await;
        let mut charts = sim
            .server
            .objects("RenderTask")
            .map(|it| it["spec"]["release"]["input"]["resources"]["chart"].clone());
        let is_moved =
            |chart: serde_json::Value| chart["repository"].as_str().is_some_and(|it| it.contains("/second/"));
        assert!(charts.any(is_moved) && sim.all_ready(), "{}", sim.describe());
        let is_copy = |(repository, tag): &(String, String)| {
            repository.starts_with("second/") && tag.starts_with("helm-")
        };
        assert!(sim.store.all_tags().keys().any(is_copy));
    });
}
