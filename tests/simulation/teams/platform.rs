//! What the platform team provides: Targets, Registries, a grant, and the charts with a catalog of their versions.

use oci_embedded::RegistryStore;
use oci_registry::{Artifact, Endpoint};
use serde_json::{Value, json};
use test_support::components::tgz;
use test_support::scene::{registry, secret};
use test_support::signing::signing_secret;
use test_support::{REGISTRY, object};

use super::app::{ALL, CART, SITES, VERSIONS, built_version};

/// Returns the objects that are not in git.
pub fn foundations() -> Vec<Value> {
    let namespace = |name| json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
    let of_team = |team| [namespace(team), secret(team, "push", "solar-dev")];
    ["fleet", "shop"].into_iter().flat_map(of_team).chain([signing_secret("fleet", &["key"])]).collect()
}

/// Returns its files in git.
pub fn objects(signs: bool, limits: Option<Value>) -> Vec<Value> {
    let mut charts = registry("fleet", "charts", "push");
    if signs {
        charts["spec"]["signingSecretRef"] = json!({ "name": "signing" });
    }
    let group = "solar.opendefense.cloud";
    let from = ["Profile", "ReleaseBinding"]
        .map(|kind| json!({ "group": group, "kind": kind, "namespace": "shop" }));
    let mut grant = json!({ "from": from, "to": [{ "group": group, "kind": "Target" }] });
    if let Some(limits) = limits {
        grant["limits"] = limits;
    }
    let mut objects =
        vec![charts, registry("shop", "charts", "push"), object("ReferenceGrant", "fleet", "shop", grant)];
    objects.extend(SITES.map(|site| {
        let spec = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "domain": format!("{site}.example") } });
        let mut target = object("Target", "fleet", site, spec);
        target["metadata"]["labels"] = json!({ "site": site });
        target
    }));
    objects.extend(ALL.into_iter().flat_map(catalog));
    objects
}

fn catalog(chart: &str) -> Vec<Value> {
    let team = if chart == CART { "shop" } else { "fleet" };
    let component = json!({ "scheme": "oci", "registry": REGISTRY, "repository": format!("charts/{chart}") });
    let version = |version| {
        let resource = json!({
            "repository": format!("{REGISTRY}/charts/{chart}"),
            "tag": version,
            "helm": { "name": chart, "version": version },
        });
        let spec = json!({
            "componentRef": { "name": chart },
            "tag": version,
            "resources": { "chart": resource },
            "entrypoint": { "resourceName": "chart", "type": "helm" },
        });
        object("ComponentVersion", team, &format!("{chart}-{version}"), spec)
    };
    VERSIONS.map(version).into_iter().chain([object("Component", team, chart, component)]).collect()
}

/// Pushes the charts of the applications, and if they are `built`, those of their folders.
pub async fn publish(store: &RegistryStore, built: bool) {
    for name in ALL {
        for version in VERSIONS {
            push(store, name, version).await;
            if built {
                push(store, name, &built_version(version)).await;
            }
        }
    }
}

/// Pushes one version of a chart.
pub async fn push(store: &RegistryStore, name: &str, version: &str) {
    push_as(store, name, version, &chart(name, version)).await;
}

/// Pushes `chart` under the tag of this version.
pub async fn push_as(store: &RegistryStore, name: &str, version: &str, chart: &Artifact) {
    let (client, endpoint) = (store.client("publisher"), Endpoint::anonymous(REGISTRY, true));
    let mirror = (name == super::app::CART).then_some("mirror");
    for path in ["charts"].into_iter().chain(mirror) {
        client.push(&endpoint, &format!("{path}/{name}"), &version.replace('+', "_"), chart).await.unwrap();
    }
}

/// Returns one version of a chart.
pub fn chart(name: &str, version: &str) -> Artifact {
    build(name, version, 0)
}

/// Returns a version of a chart as its pipeline builds it for the `repetition`th time.
pub fn build(name: &str, version: &str, repetition: usize) -> Artifact {
    let config =
        json!({ "apiVersion": "v2", "name": name, "version": version }).to_string() + &" ".repeat(repetition);
    let package = tgz(&[(&format!("{name}/Chart.yaml"), config.as_bytes())]);
    Artifact::chart(config, package, &Default::default())
}
