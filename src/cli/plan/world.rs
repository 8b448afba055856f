//! The objects of the management cluster, with or without the manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use kube::Client;
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use serde_json::{Value, json};
use solar_api::names::{PROFILE_FINALIZER, RELEASE_REF_FINALIZER};
use solar_api::{self as api, JsonObject};
use solar_core::cache::Cache;
use solar_core::object::ObjectName;
use solar_core::packed::Packed;
use solar_core::profile::{self, BindingStep, CachedProfile, Refusals};
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::rollout::Stages;
use solar_core::target::{self, CachedTarget, Preview, TargetOptions};
use solar_core::{component_version, reference_grant, registry, registry_binding, render_task};

use super::manifests::Manifest;
use super::nulls;
use crate::actors::references::controlled_by;
use crate::adapters::kubernetes::{Namespaced, Problem};
use crate::cli::connect::object_name;

/// The kinds that users write, and that decide what a Target installs.
pub(super) const EDITABLE: [&str; 8] = [
    "ComponentVersion",
    "Profile",
    "ReferenceGrant",
    "Registry",
    "RegistryBinding",
    "Release",
    "ReleaseBinding",
    "Target",
];
const PAGE: u32 = 500;
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

#[derive(Default)]
pub(super) struct World {
    /// Releases have no `spec.rollout` here, because a plan shows where their rollouts end.
    cache: Cache,
    releases: BTreeMap<ObjectName, Arc<api::Release>>,
    userdata: BTreeMap<ObjectName, Arc<JsonObject>>,
    /// The stored objects that manifests replace.
    replaced: BTreeMap<(&'static str, ObjectName), Value>,
    pub warnings: Vec<String>,
}

/// What all Targets install.
pub(super) struct Outcome {
    pub targets: BTreeMap<ObjectName, TargetOutcome>,
    pub releases: BTreeMap<ObjectName, Arc<api::Release>>,
}

pub(super) struct TargetOutcome {
    pub target: Arc<CachedTarget>,
    pub userdata: Arc<JsonObject>,
    pub preview: Preview,
}

impl World {
    pub(super) async fn list(client: &Client, manifests: &[Manifest]) -> Result<Self, String> {
        let edited: BTreeSet<_> = manifests.iter().map(|it| (it.kind, it.name.clone())).collect();
        let mut world = Self::default();
        // The tasks say what the clusters run.
        for kind in EDITABLE.into_iter().chain(["RenderTask"]) {
            let crd = api::crds().into_iter().find(|crd| crd.spec.names.kind == kind);
            let plural = crd.map(|crd| crd.spec.names.plural).unwrap_or_default();
            let gvk = kube::api::GroupVersionKind::gvk(api::GROUP, api::VERSION, kind);
            let api = Api::<DynamicObject>::all_with(
                client.clone(),
                &ApiResource::from_gvk_with_plural(&gvk, &plural),
            );
            let mut params = ListParams::default().limit(PAGE);
            loop {
                let page = api.list(&params).await;
                let page = page.map_err(|error| {
                    format!("cannot list {plural} in all namespaces: {}", Problem::from(error))
                })?;
                for object in page.items {
                    let key = (kind, object_name(&object.metadata));
                    let DynamicObject { metadata, mut data, .. } = object;
                    data["metadata"] = json!(metadata);
                    if edited.contains(&key) {
                        world.replaced.insert(key.clone(), data.clone());
                    }
                    if let Err(why) = world.store(kind, data, false) {
                        crate::cli::warn(&format!(
                            "warning: {kind} {} cannot be read, and is left out: {why}",
                            key.1
                        ));
                    }
                }
                let Some(token) = page.metadata.continue_.filter(|token| !token.is_empty()) else { break };
                params = params.continue_token(&token);
            }
        }
        Ok(world)
    }

    /// Replaces the spec of an object as a whole. Labels and annotations stay, unless an earlier `apply` has set them.
    pub(super) fn apply(
        &mut self,
        manifest: &Manifest,
        is_server_side: bool,
        now: Timestamp,
    ) -> Result<(), String> {
        let Manifest { kind, name, object: wanted, .. } = manifest;
        let mut object = self.replaced.get(&(*kind, name.clone())).cloned().unwrap_or_else(|| {
            let uid = format!("{kind} {name}");
            json!({ "metadata": { "namespace": *name.namespace, "name": *name.name, "uid": uid, "creationTimestamp": now } })
        });
        let mut metadata = object["metadata"].take();
        let last: Value =
            serde_json::from_str(metadata["annotations"][LAST_APPLIED].as_str().unwrap_or_default())
                .unwrap_or_default();
        let managers = metadata["managedFields"].as_array().into_iter().flatten();
        let appliers: Vec<_> = managers.filter(|it| it["operation"] == "Apply").cloned().collect();
        for field in ["labels", "annotations"] {
            let applied: Vec<_> =
                appliers.iter().map(|it| &it["fieldsV1"]["f:metadata"][format!("f:{field}")]).collect();
            let was_applied = |key: &String| {
                last["metadata"][field].get(key).is_some()
                    || applied.iter().any(|it| it.get(format!("f:{key}")).is_some())
            };
            let mut entries = metadata[field].as_object().cloned().unwrap_or_default();
            entries.retain(|key, _| !was_applied(key));
            entries.extend(wanted["metadata"][field].as_object().cloned().unwrap_or_default());
            entries.retain(|_, value| !value.is_null());
            metadata[field] = entries.into();
        }
        let mut spec = wanted["spec"].clone();
        if !is_server_side && !appliers.iter().any(|it| it["fieldsV1"].get("f:spec").is_some()) {
            let (mut sent, mut dropped) = (spec.clone(), Vec::new());
            nulls::drop(&mut sent, &object["spec"], "spec", &mut dropped);
            self.warnings.extend(dropped.iter().map(|path| {
                format!(
                    "{kind} {name}: client-side `kubectl apply` drops the null at {path}: apply and plan with --server-side"
                )
            }));
            // Without the annotation, it is unknown how the object is applied.
            if !last.is_null() {
                spec = sent;
            }
        }
        if object["spec"] != spec {
            metadata["generation"] = (metadata["generation"].as_i64().unwrap_or_default() + 1).into();
        }
        (object["metadata"], object["spec"]) = (metadata, spec);
        self.store(kind, object, true)
    }

    fn store(&mut self, kind: &str, object: Value, is_strict: bool) -> Result<(), String> {
        macro_rules! insert {
            ($kind:ident as $cached:ty) => {
                drop(self.cache.insert(<$cached>::from(&parse::<api::$kind>(object, is_strict)?)))
            };
        }
        match kind {
            "Release" => {
                let mut release = parse::<api::Release>(object, is_strict)?;
                let rollout = release.spec.rollout.take();
                rollout.as_ref().filter(|_| is_strict).map(Stages::parse).transpose()?;
                release.metadata.finalizers = Some(vec![RELEASE_REF_FINALIZER.to_owned()]);
                self.cache.insert(CachedRelease::from(&release));
                release.spec.rollout = rollout;
                self.releases.insert(object_name(&release.metadata), Arc::new(release));
            }
            "Profile" => {
                let mut profile = parse::<api::Profile>(object, is_strict)?;
                profile.metadata.finalizers = Some(vec![PROFILE_FINALIZER.to_owned()]);
                self.cache.insert(CachedProfile::from(&profile));
            }
            "Target" => {
                let target = parse::<api::Target>(object, is_strict)?;
                self.cache.insert(CachedTarget::from(&target));
                self.userdata.insert(
                    object_name(&target.metadata),
                    Arc::new(target.spec.userdata.unwrap_or_default()),
                );
            }
            "ComponentVersion" => insert!(ComponentVersion as component_version::CachedComponentVersion),
            "ReferenceGrant" => insert!(ReferenceGrant as reference_grant::CachedGrant),
            "Registry" => insert!(Registry as registry::CachedRegistry),
            "RegistryBinding" => insert!(RegistryBinding as registry_binding::CachedRegistryBinding),
            "ReleaseBinding" => insert!(ReleaseBinding as CachedReleaseBinding),
            _ => insert!(RenderTask as render_task::CachedRenderTask),
        }
        Ok(())
    }

    /// Lets the Profiles bind their Targets, and returns what each Target installs then.
    pub(super) fn outcome(&mut self, now: Timestamp) -> Outcome {
        for profile in self.cache.profiles.iter().cloned().collect::<Vec<_>>() {
            if let Some(status) = profile::status(&self.cache, &profile, &Refusals::default(), now) {
                self.cache
                    .insert(CachedProfile { status: Packed::of(&status), ..CachedProfile::clone(&profile) });
            }
        }
        let targets: Vec<_> = self.cache.targets.iter().filter(|it| !it.meta.terminating).cloned().collect();
        let options =
            TargetOptions { removal_delay: Duration::ZERO, ..crate::actors::app::Options::default().target };
        let targets = targets.into_iter().map(|target| {
            let name = target.meta.name.clone();
            for step in profile::decide(&self.cache, &name, None) {
                self.bind(&name, step, now);
            }
            let userdata = self.userdata.get(&name).cloned().unwrap_or_default();
            (
                name,
                TargetOutcome {
                    preview: target::preview(&self.cache, &target, &options, now),
                    target,
                    userdata,
                },
            )
        });
        Outcome { targets: targets.collect(), releases: self.releases.clone() }
    }

    /// Returns what may be a mistake in a manifest, although it changes no workload.
    pub(super) fn mistakes(&self, manifest: &Manifest, outcome: &Outcome) -> Vec<String> {
        let Manifest { kind, name, .. } = manifest;
        if *kind == "Profile" {
            let stuck = self.cache.profiles.get(name).filter(|profile| !profile::unbinds(profile));
            let ready =
                stuck.and_then(|it| it.status.get().conditions.into_iter().find(|it| it.type_ == "Ready"));
            return ready.iter().map(|ready| format!("Profile {name}: {}", ready.message)).collect();
        }
        let Some(release) = self.releases.get(name).filter(|_| *kind == "Release") else { return Vec::new() };
        let accepts =
            |it: &&TargetOutcome| it.preview.releases.iter().any(|it| it.release.meta.name == *name);
        let labels: Vec<_> = outcome.targets.values().filter(accepts).map(|it| &it.target.labels).collect();
        if labels.is_empty() {
            return vec![format!("no Target would install Release {name}")];
        }
        let Some(Ok(stages)) = release.spec.rollout.as_ref().map(Stages::parse) else { return Vec::new() };
        let empty = stages.empty(labels.into_iter()).into_iter();
        empty.map(|stage| format!("stage {stage} of Release {name} has no Target, and is skipped")).collect()
    }

    fn bind(&mut self, target: &ObjectName, step: BindingStep, now: Timestamp) {
        match step {
            BindingStep::Create { profile, name, release } => {
                let spec = api::ReleaseBindingSpec {
                    target_ref: target.reference(),
                    release_ref: api::LocalReference { name: release.name.to_string() },
                };
                let mut binding = api::ReleaseBinding::new(&name, spec);
                binding.metadata.namespace = Some(profile.name.namespace.to_string());
                binding.metadata.owner_references =
                    Some(vec![controlled_by::<api::Profile>(&profile.name, &profile.uid)]);
                self.cache.insert(CachedReleaseBinding { created: now.as_second(), ..(&binding).into() });
            }
            BindingStep::Correct { binding, release, .. } => {
                if let Some(old) = self.cache.release_bindings.get(&binding.name).cloned() {
                    self.cache.insert(CachedReleaseBinding { release, ..CachedReleaseBinding::clone(&old) });
                }
            }
            BindingStep::Delete { binding, .. } => {
                self.cache.remove::<CachedReleaseBinding>(&binding.name);
            }
            BindingStep::Adopt { .. } => {}
        }
    }
}

/// Parses an object. If it `is_strict`, an unknown field in the spec is an error, as for kubectl.
fn parse<K: Namespaced>(mut object: Value, is_strict: bool) -> Result<K, String> {
    object["apiVersion"] = K::api_version(&()).into();
    object["kind"] = K::kind(&()).into();
    let written = is_strict.then(|| object["spec"].clone());
    let parsed: K = serde_path_to_error::deserialize(object).map_err(|error| error.to_string())?;
    match written.and_then(|written| unknown(&written, &json!(parsed)["spec"], "spec")) {
        Some(field) => Err(format!("the field {field} is unknown")),
        None => Ok(parsed),
    }
}

/// Returns a field of `written` that has content, and that `known` lacks.
fn unknown(written: &Value, known: &Value, path: &str) -> Option<String> {
    match written {
        Value::Object(fields) if known.is_object() || fields.is_empty() => {
            fields.iter().find_map(|(key, value)| unknown(value, &known[key], &format!("{path}.{key}")))
        }
        Value::Array(items) if known.is_array() || items.is_empty() => items
            .iter()
            .enumerate()
            .find_map(|(at, item)| unknown(item, &known[at], &format!("{path}[{at}]"))),
        Value::Null | Value::Bool(false) => None,
        _ => known.is_null().then(|| path.to_owned()),
    }
}
