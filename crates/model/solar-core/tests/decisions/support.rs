//! Small builders of API objects.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Map, Value, json};
use solar_api as api;
use solar_core::store::packed::{Pack, Packed};
use solar_core::time::moment::Moment;

pub fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds).unwrap()
}

/// Returns the moment this many seconds after the start.
pub fn moment(seconds: u64) -> Moment {
    Moment::START + Duration::from_secs(seconds)
}

/// Changes a packed value.
pub fn edit<T: Pack>(packed: &mut Packed<T>, change: impl FnOnce(&mut T)) {
    let mut value = packed.get();
    change(&mut value);
    *packed = Packed::of(&value);
}

pub fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

pub fn object(value: &Value) -> Map<String, Value> {
    value.as_object().unwrap().clone()
}

pub fn meta(namespace: &str, name: &str) -> ObjectMeta {
    ObjectMeta {
        namespace: Some(namespace.into()),
        name: Some(name.into()),
        uid: Some(format!("uid-{namespace}-{name}")),
        resource_version: Some("1".into()),
        generation: Some(1),
        ..Default::default()
    }
}

fn local(name: &str) -> api::LocalReference {
    api::LocalReference { name: name.into() }
}

/// A reference from `own` namespace to `namespace/name`.
fn reference(text: &str) -> api::ObjectReference {
    match text.split_once('/') {
        Some((namespace, name)) => {
            api::ObjectReference { name: name.into(), namespace: Some(namespace.into()) }
        }
        None => api::ObjectReference { name: text.into(), namespace: None },
    }
}

pub fn target(namespace: &str, name: &str, registry: &str) -> api::Target {
    let spec = api::TargetSpec { render_registry_ref: reference(registry), ..Default::default() };
    api::Target { metadata: meta(namespace, name), spec, status: None }
}

pub fn registry(namespace: &str, name: &str, hostname: &str) -> api::Registry {
    let spec = api::RegistrySpec {
        hostname: hostname.into(),
        solar_secret_ref: Some(local("push")),
        ..Default::default()
    };
    api::Registry { metadata: meta(namespace, name), spec, status: None }
}

pub fn registry_binding(namespace: &str, name: &str, target: &str, registry: &str) -> api::RegistryBinding {
    let spec = api::RegistryBindingSpec {
        target_ref: reference(target),
        registry_ref: local(registry),
        target_selector: None,
    };
    api::RegistryBinding { metadata: meta(namespace, name), spec, status: None }
}

/// A RegistryBinding with `selector` for the Registry `ghcr`.
pub fn selecting_binding(namespace: &str, name: &str, selector: Value) -> api::RegistryBinding {
    let mut binding = registry_binding(namespace, name, "", "ghcr");
    binding.spec.target_selector = serde_json::from_value(selector).unwrap();
    binding
}

pub fn release(namespace: &str, name: &str, version: &str) -> api::Release {
    let spec = api::ReleaseSpec { component_version_ref: reference(version), ..Default::default() };
    api::Release { metadata: meta(namespace, name), spec, status: None }
}

pub fn release_binding(namespace: &str, name: &str, target: &str, release: &str) -> api::ReleaseBinding {
    let spec = api::ReleaseBindingSpec { target_ref: reference(target), release_ref: local(release) };
    api::ReleaseBinding { metadata: meta(namespace, name), spec, status: None }
}

/// A version of `component` with one Helm chart at `ghcr.io/acme/<component>`.
pub fn component_version(namespace: &str, name: &str, component: &str) -> api::ComponentVersion {
    let spec = json!({
        "componentRef": {"name": component},
        "tag": "1.2.3",
        "resources": {
            "chart": {
                "repository": format!("ghcr.io/acme/{component}"),
                "tag": "1.2.3",
                "helm": {"name": component, "version": "1.2.3"},
            },
        },
        "entrypoint": {"resourceName": "chart", "type": "helm"},
    });
    let spec = serde_json::from_value(spec).unwrap();
    api::ComponentVersion { metadata: meta(namespace, name), spec, status: None }
}

/// A grant in `namespace` for the given kinds and namespaces.
pub fn grant(namespace: &str, name: &str, from: &[(&str, &str)], to: &[&str]) -> api::ReferenceGrant {
    let group = || "solar.opendefense.cloud".to_owned();
    let from = from.iter().map(|(kind, namespace)| api::GrantFrom {
        group: group(),
        kind: (*kind).into(),
        namespace: (*namespace).into(),
    });
    let to = to.iter().map(|kind| api::GrantTo { group: group(), kind: (*kind).into() });
    let spec = api::ReferenceGrantSpec { from: from.collect(), to: to.collect(), limits: None };
    api::ReferenceGrant { metadata: meta(namespace, name), spec }
}

/// A field that refers to another object.
#[derive(Debug)]
pub struct ReferenceField {
    /// The kind that has the field in its spec.
    pub from: String,
    pub field: String,
    /// The kind of the other object.
    pub to: String,
    pub cross_namespace: bool,
}

/// Finds the references in the definitions of all kinds by the names of their fields.
pub fn references() -> Vec<ReferenceField> {
    let crds = api::crds();
    let refers_to = |field: &str| {
        let field = field.strip_suffix("Ref")?.to_lowercase();
        let kinds = crds.iter().map(|crd| &crd.spec.names.kind);
        kinds.filter(|kind| field.ends_with(&kind.to_lowercase())).max_by_key(|kind| kind.len()).cloned()
    };
    let mut references = Vec::new();
    // A RenderBinding repeats the reference of its owner.
    for crd in crds.iter().filter(|crd| crd.spec.names.kind != "RenderBinding") {
        let schema = json!(crd.spec.versions[0].schema);
        let fields = schema.pointer("/openAPIV3Schema/properties/spec/properties").unwrap();
        for (field, schema) in fields.as_object().unwrap() {
            let Some(to) = refers_to(field) else { continue };
            let cross_namespace = schema.pointer("/properties/namespace").is_some();
            let from = crd.spec.names.kind.clone();
            references.push(ReferenceField { from, field: field.clone(), to, cross_namespace });
        }
    }
    references
}

pub fn bootstrap_task_spec() -> api::RenderTaskSpec {
    let spec = json!({
        "type": "bootstrap",
        "bootstrap": {
            "chart": {"name": "bootstrap-berlin", "version": "v0.0.1"},
            "input": {"releases": {}, "userdata": {}},
        },
        "repository": "edge/bootstrap-berlin",
        "tag": "v0.0.1",
        "baseURL": "registry.example.com",
        "ownerKind": "Target",
        "ownerName": "berlin",
        "ownerNamespace": "edge",
    });
    serde_json::from_value(spec).unwrap()
}
