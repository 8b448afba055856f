//! The charts of a Component that names a package.

use std::time::Duration;

use kube_embedded::Server;
use oci_embedded::RegistryStore;
use oci_registry::{Artifact, Credentials, Endpoint, Reference};
use serde_json::{Value, json};
use solar_controller::actors::root::kinds::all_actors;
use solar_controller::actors::shared::app::Options;
use test_support::components::chart;
use test_support::scene::{install_platform, install_target, object, pass};
use test_support::{REGISTRY, Simulation, on_paused_time, options, test_servers};

use crate::stories::packages::{CONTENTS, REVISIONS, SERVICE};

const REPOSITORY: &str = "solar.components/fleet/chart-shop";

fn start(tag_checks: Option<Duration>) -> Simulation {
    let (server, store) = test_servers();
    start_over(server, store, tag_checks)
}

fn start_over(server: Server, store: RegistryStore, tag_checks: Option<Duration>) -> Simulation {
    for crd in solar_api::package_crds() {
        server.apply_crd(crd).unwrap();
    }
    let mut options = Options { controllers: Some(all_actors()), ..options() };
    options.artifact.check_interval = tag_checks;
    let sim = Simulation::over(server, store, options);
    install_platform(&sim);
    sim
}

fn component(sim: &Simulation, namespace: &str) {
    let spec = json!({ "registry": REGISTRY, "package": { "repository": "git", "packageName": "shop" } });
    sim.server.install(object("Component", namespace, "shop", spec)).unwrap();
}

async fn publish(sim: &Simulation, name: &str, service: &str) {
    let spec = json!({ "repository": "git", "packageName": "shop", "workspaceName": name, "source": { "init": {} } });
    let metadata = json!({ "name": name, "namespace": "fleet" });
    sim.server.install(json!({ "apiVersion": "porch.kpt.dev/v1alpha2", "kind": "PackageRevision", "metadata": metadata, "spec": spec })).unwrap();
    for (path, spec) in [
        (CONTENTS, json!({ "resources": { "service.yaml": service } })),
        (REVISIONS, json!({ "lifecycle": "Published" })),
    ] {
        pass(Duration::from_secs(5)).await;
        let request = http::Request::patch(format!("{path}/{name}"))
            .header("content-type", "application/merge-patch+json");
        sim.client
            .request::<Value>(request.body(json!({ "spec": spec }).to_string().into()).unwrap())
            .await
            .unwrap();
    }
    pass(Duration::from_secs(5)).await;
}

/// Creates the revision `name` as a GitOps tool would. Without `service`, its files do not arrive.
async fn apply_published(sim: &Simulation, name: &str, service: Option<&str>) {
    let metadata = json!({ "name": name, "namespace": "fleet" });
    if let Some(service) = service {
        let files = json!({ "Kptfile": "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata: {name: shop}\n", "service.yaml": service });
        let content = json!({ "apiVersion": "porch.kpt.dev/v1alpha1", "kind": "PackageRevisionResources", "metadata": metadata, "spec": { "resources": files } });
        sim.server.install(content).unwrap();
    }
    let spec = json!({ "repository": "git", "packageName": "shop", "workspaceName": name, "lifecycle": "Published", "source": { "init": {} } });
    sim.server.install(json!({ "apiVersion": "porch.kpt.dev/v1alpha2", "kind": "PackageRevision", "metadata": metadata, "spec": spec })).unwrap();
    pass(Duration::from_mins(1)).await;
}

/// Asserts that revision `v2` has no version because of `cause`, and gets one with the remedy.
async fn assert_stopped_until_its_files_arrive(sim: &Simulation, cause: &str) {
    let component = sim.server.get_object("Component", "fleet", "shop").unwrap();
    assert!(component["status"].to_string().contains(cause), "{}", component["status"]);
    assert!(!has_version(sim, "shop-v2"));
    sim.delete(&format!("{REVISIONS}/v2")).await;
    sim.until("its files are gone", |sim| {
        sim.server.get_object("PackageRevisionResources", "fleet", "v2").is_none()
    })
    .await;
    apply_published(sim, "v2", Some(SERVICE)).await;
    assert_eq!(
        (has_version(sim, "shop-v2"), reason(sim, "fleet")),
        (true, "Scanned".into()),
        "{}",
        sim.describe()
    );
}

fn reason(sim: &Simulation, namespace: &str) -> String {
    sim.condition("Component", namespace, "shop", "Discovered").unwrap_or_default().1
}

fn tags(sim: &Simulation) -> Vec<String> {
    sim.tags().iter().filter_map(|it| Some(it.strip_prefix(REPOSITORY)?[1..].to_owned())).collect()
}

fn has_version(sim: &Simulation, name: &str) -> bool {
    sim.server.get_object("ComponentVersion", "fleet", name).is_some()
}

#[test]
fn each_published_revision_gets_a_chart_that_stays_while_a_release_uses_it() {
    on_paused_time(|| async {
        let sim = start(None);
        component(&sim, "fleet");
        component(&sim, "platform");
        sim.until("nothing is published", |sim| reason(sim, "fleet") == "NoVersions").await;
        publish(&sim, "a", SERVICE).await;
        publish(&sim, "b", &format!("{SERVICE}spec: {{}}\n")).await;
        assert!(has_version(&sim, "shop-v1") && has_version(&sim, "shop-v2"), "{}", sim.describe());
        assert_eq!([reason(&sim, "fleet"), reason(&sim, "platform")], ["Scanned", "RegistryNotConfigured"]);
        let both = tags(&sim);
        assert!(both.len() == 2 && both[0].starts_with("v1-"), "{both:?}");
        sim.patch(
            "releases",
            "fleet",
            "web",
            json!({ "spec": { "componentVersionRef": { "name": "shop-v1" } } }),
        )
        .await;
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", Simulation::all_ready).await;
        pass(Duration::from_mins(1)).await;
        sim.server.reset_requests();
        pass(Duration::from_mins(2)).await;
        let mut requests = sim.server.requests();
        // Watches are renewed, and each check of a version's descriptor reads the Registry's Secret.
        requests.retain(|it| it.verb != kube_embedded::Verb::Watch && *it.resource != *"secrets");
        assert!(requests.is_empty(), "an idle controller sends no other request: {requests:?}");

        sim.delete(&format!("{REVISIONS}/a")).await;
        let api = "/apis/solar.opendefense.cloud/v1alpha1/namespaces/fleet";
        for binding in sim.server.objects("RenderBinding").filter(|it| it["spec"]["ownerKind"] == "Component")
        {
            sim.delete(&format!("{api}/renderbindings/{}", binding["metadata"]["name"].as_str().unwrap()))
                .await;
        }
        pass(Duration::from_hours(3)).await;
        assert_eq!((tags(&sim), has_version(&sim, "shop-v1")), (both.clone(), true));
        sim.patch(
            "releases",
            "fleet",
            "web",
            json!({ "spec": { "componentVersionRef": { "name": "shop-v2" } } }),
        )
        .await;
        pass(Duration::from_hours(3)).await;
        assert_eq!(
            (tags(&sim), has_version(&sim, "shop-v1"), sim.all_ready()),
            (both[1..].to_vec(), false, true)
        );

        for path in ["components/shop", "targets/one", "releasebindings/one-web", "releases/web"] {
            sim.delete(&format!("{api}/{path}")).await;
        }
        pass(Duration::from_hours(3)).await;
        assert_eq!(
            (tags(&sim), sim.server.count("RenderArtifact"), reason(&sim, "fleet")),
            (Vec::new(), 0, String::new()),
            "{}",
            sim.describe()
        );
    });
}

#[test]
fn a_tag_is_never_overwritten_and_a_lost_chart_is_pushed_again() {
    on_paused_time(|| async {
        let earlier = start(None);
        component(&earlier, "fleet");
        publish(&earlier, "a", SERVICE).await;
        let tag = tags(&earlier).remove(0);

        let sim = start(Some(Duration::from_hours(1)));
        let login = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
        let (user, endpoint) =
            (sim.store.client("user"), Endpoint::anonymous(REGISTRY, true).with_credentials(login));
        let foreign = user.push(&endpoint, REPOSITORY, &tag, &chart("1.0.0", "")).await.unwrap();
        let held = async || user.head(&endpoint, REPOSITORY, &Reference::tag(&tag)).await.unwrap();
        component(&sim, "fleet");
        publish(&sim, "a", SERVICE).await;
        pass(Duration::from_hours(3)).await;
        assert_eq!(
            (reason(&sim, "fleet"), held().await, has_version(&sim, "shop-v1")),
            ("PushFailed".into(), Some(foreign.clone()), false)
        );

        user.delete(&endpoint, REPOSITORY, &foreign.into()).await.unwrap();
        sim.until("the chart is pushed", |sim| reason(sim, "fleet") == "Scanned").await;
        let own = held().await.unwrap();
        user.delete(&endpoint, REPOSITORY, &own.clone().into()).await.unwrap();
        pass(Duration::from_hours(3)).await;
        assert_eq!(held().await, Some(own));
    });
}

#[test]
fn a_revision_from_git_whose_files_are_missing_does_not_empty_the_workload() {
    on_paused_time(|| async {
        let sim = start(None);
        component(&sim, "fleet");
        apply_published(&sim, "v1", Some(SERVICE)).await;
        apply_published(&sim, "v2", None).await;
        apply_published(&sim, "v3", None).await;
        assert!(!has_version(&sim, "shop-v3"));
        sim.delete(&format!("{REVISIONS}/v3")).await;
        // The version of a deleted revision may still run, and a proposal to delete confirms nothing.
        sim.patch(
            "releases",
            "fleet",
            "web",
            json!({ "spec": { "componentVersionRef": { "name": "shop-v1" } } }),
        )
        .await;
        sim.delete(&format!("{REVISIONS}/v1")).await;
        let proposal = http::Request::patch(format!("{REVISIONS}/v2"))
            .header("content-type", "application/merge-patch+json");
        let body = json!({ "spec": { "lifecycle": "DeletionProposed" } }).to_string();
        sim.client.request::<Value>(proposal.body(body.into()).unwrap()).await.unwrap();
        pass(Duration::from_mins(10)).await;
        assert_stopped_until_its_files_arrive(&sim, "would delete those of revision 1").await;
    });
}

#[test]
fn a_new_management_cluster_gives_no_version_other_files_than_the_old_one() {
    on_paused_time(|| async {
        let old = start(None);
        component(&old, "fleet");
        apply_published(&old, "v2", Some(SERVICE)).await;
        let pushed = tags(&old);

        let new = start_over(test_servers().0, old.store.clone(), None);
        component(&new, "fleet");
        apply_published(&new, "v2", None).await;
        assert_stopped_until_its_files_arrive(&new, &format!("with other files, in the tag {}", pushed[0]))
            .await;
        assert_eq!(tags(&new), pushed);
    });
}

#[test]
fn a_chart_in_the_first_format_keeps_its_digest_even_if_it_is_lost() {
    on_paused_time(|| async {
        let sim = start(Some(Duration::from_hours(1)));
        publish(&sim, "a", SERVICE).await;
        let mut content = sim.server.get_object("PackageRevisionResources", "fleet", "a").unwrap();
        let files = serde_json::from_value(content["spec"]["resources"].take()).unwrap();
        let tag = solar_core::component::package::tag(1, &solar_core::package_revision::content_hash(&files));
        let chart = package_core::chart::render_first_format("shop", 1, &files).unwrap();
        let login = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
        let (user, endpoint) =
            (sim.store.client("user"), Endpoint::anonymous(REGISTRY, true).with_credentials(login));
        let artifact = Artifact::chart(chart.config, chart.tgz, &chart.annotations);
        let first = user.push(&endpoint, REPOSITORY, &tag, &artifact).await.unwrap();

        component(&sim, "fleet");
        sim.until("the version exists", |sim| has_version(sim, "shop-v1")).await;
        let version = sim.server.get_object("ComponentVersion", "fleet", "shop-v1").unwrap();
        assert_eq!(version["spec"]["digest"], first.as_str());

        user.delete(&endpoint, REPOSITORY, &first.clone().into()).await.unwrap();
        pass(Duration::from_hours(3)).await;
        let held = user.head(&endpoint, REPOSITORY, &Reference::tag(&tag)).await.unwrap();
        assert_eq!((held, reason(&sim, "fleet")), (Some(first), "Scanned".into()));
    });
}

#[test]
fn the_stable_revision_of_a_rollout_keeps_its_chart_and_a_users_version_keeps_its_name() {
    on_paused_time(|| async {
        let sim = start(None);
        let mut own = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap()["spec"].take();
        json_patch::merge(&mut own, &json!({ "componentRef": { "name": "shop" }, "tag": "v2" }));
        sim.server.install(object("ComponentVersion", "fleet", "shop-v2", own)).unwrap();
        component(&sim, "fleet");
        publish(&sim, "a", SERVICE).await;
        publish(&sim, "b", &format!("{SERVICE}spec: {{}}\n")).await;
        assert_eq!((reason(&sim, "fleet"), sim.server.count("ComponentVersion")), ("Scanned".into(), 4));
        sim.patch(
            "releases",
            "fleet",
            "web",
            json!({ "spec": { "componentVersionRef": { "name": "shop-v1" } } }),
        )
        .await;
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", Simulation::all_ready).await;
        let rollout = json!({ "gate": "Rendered", "stages": [{ "name": "all", "approval": "Manual" }] });
        sim.patch(
            "releases",
            "fleet",
            "web",
            json!({ "spec": { "componentVersionRef": { "name": "shop-v2" }, "rollout": rollout } }),
        )
        .await;
        sim.until("the Release has two revisions", |sim| sim.server.count("ReleaseRevision") == 2).await;
        sim.delete(&format!("{REVISIONS}/a")).await;
        pass(Duration::from_hours(3)).await;
        assert_eq!((tags(&sim).len(), has_version(&sim, "shop-v1")), (2, true), "{}", sim.describe());
    });
}

#[test]
fn a_draft_says_what_keeps_it_from_becoming_a_chart() {
    on_paused_time(|| async {
        let sim = start(None);
        let kptfile = "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata: {name: a}\n";
        let declared = format!(
            "{kptfile}upstream: {{type: git, git: {{repo: 'https://a.example', directory: /, ref: a}}}}\n"
        );
        for (name, path, text, expected) in [
            (
                "a",
                "kustomization.yaml",
                "kind: Kustomization\n",
                "cannot become a chart: kustomization.yaml: a package does not run kustomize",
            ),
            ("b", "db/Kptfile", &declared, "the subpackage db has an upstream that was never downloaded"),
        ] {
            let metadata = json!({ "name": name, "namespace": "fleet" });
            let spec = json!({ "repository": "git", "packageName": name, "workspaceName": name });
            sim.server.install(json!({ "apiVersion": "porch.kpt.dev/v1alpha2", "kind": "PackageRevision", "metadata": metadata, "spec": spec })).unwrap();
            let spec = json!({ "resources": { "Kptfile": kptfile, path: text } });
            sim.server.install(json!({ "apiVersion": "porch.kpt.dev/v1alpha1", "kind": "PackageRevisionResources", "metadata": metadata, "spec": spec })).unwrap();
            pass(Duration::from_secs(5)).await;
            let (status, _, message) = sim.condition("PackageRevision", "fleet", name, "Rendered").unwrap();
            assert!(status == "True" && message.contains(expected), "{message}");
        }
    });
}
