//! Reads the objects of the Prometheus operator.

use k8s_openapi::api::core::v1::Namespace;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::Value;
use solar_core::naming::object::ObjectName;
use solar_fleet::Problem;

use super::alerts::{Loadable, Monitoring, Part, Server};

/// The alert by which the rules of this project are recognized.
const ALERT: &str = "SolarControllerDown";

type Listed = Result<Vec<DynamicObject>, String>;

/// Fails if the PrometheusRules cannot be listed.
pub(super) async fn read(client: &Client) -> Result<Monitoring, String> {
    let (rules, monitors, servers, rulers, agents) = tokio::join!(
        biased;
        list(client, "v1", "PrometheusRule"),
        list(client, "v1", "ServiceMonitor"),
        list(client, "v1", "Prometheus"),
        list(client, "v1", "ThanosRuler"),
        list(client, "v1alpha1", "PrometheusAgent"),
    );
    let rules = rules?;
    let own_rules = loadable(client, rules.iter().filter(|it| has_alert(it)).collect()).await;
    let own_monitors = loadable(client, monitors.iter().flatten().filter(|it| is_own(it)).collect()).await;
    let gap = |lists: &[&Listed]| lists.iter().find_map(|it| it.as_ref().err().cloned());
    Ok(Monitoring {
        rules: Part {
            kind: "PrometheusRule",
            value: "metrics.prometheusRule.labels",
            objects: own_rules,
            servers: selecting("rule", [&servers, &rulers]),
            gap: gap(&[&servers, &rulers]),
        },
        monitors: Part {
            kind: "ServiceMonitor",
            value: "metrics.serviceMonitor.labels",
            objects: own_monitors,
            servers: selecting("serviceMonitor", [&servers, &agents]),
            gap: gap(&[&monitors, &servers, &agents]),
        },
    })
}

/// A kind without a CRD has no objects.
async fn list(client: &Client, version: &str, kind: &str) -> Listed {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("monitoring.coreos.com", version, kind));
    match Api::<DynamicObject>::all_with(client.clone(), &resource).list(&ListParams::default()).await {
        Ok(found) => Ok(found.items),
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(Vec::new()),
        Err(error) => Err(format!("cannot list the kind {kind}: {}", Problem::from(error))),
    }
}

fn has_alert(rule: &DynamicObject) -> bool {
    fn items(list: &Value) -> impl Iterator<Item = &Value> {
        list.as_array().into_iter().flatten()
    }
    items(&rule.data["spec"]["groups"]).flat_map(|it| items(&it["rules"])).any(|it| it["alert"] == ALERT)
}

/// Returns whether a ServiceMonitor selects the Service of the controller.
fn is_own(monitor: &DynamicObject) -> bool {
    monitor.data["spec"]["selector"]["matchLabels"]["app.kubernetes.io/name"] == "solar-controller"
}

async fn loadable(client: &Client, objects: Vec<&DynamicObject>) -> Vec<Loadable> {
    let mut found = Vec::new();
    for object in objects {
        let namespace = object.namespace().unwrap_or_default();
        let namespace_labels = match Api::<Namespace>::all(client.clone()).get(&namespace).await {
            Ok(read) => Ok(read.labels().clone()),
            Err(error) => Err(format!("cannot read the namespace {namespace}: {}", Problem::from(error))),
        };
        let name = ObjectName::new(namespace, object.name_any());
        found.push(Loadable { name, labels: object.labels().clone(), namespace_labels });
    }
    found
}

/// Returns what each server selects with the two fields whose names begin with `prefix`.
fn selecting(prefix: &str, lists: [&Listed; 2]) -> Vec<Server> {
    let server = |object: &DynamicObject| {
        let field = |name: &str| {
            let value = object.data["spec"][format!("{prefix}{name}")].clone();
            serde_json::from_value(value).unwrap_or_default()
        };
        Server {
            namespace: object.namespace().unwrap_or_default(),
            objects: field("Selector"),
            namespaces: field("NamespaceSelector"),
        }
    };
    lists.into_iter().flatten().flatten().map(server).collect()
}
