//! The objects that the management cluster has, and the files lack.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use solar_build::Object;
use solar_core::naming::object::ObjectName;

use super::edits::{Key, key};
use crate::manifests::{self, Manifest};
use crate::workloads::UNKNOWN_HOST;
use crate::world::Mistake;

/// The objects of `--targets` for each state.
pub(super) struct Live {
    pub earlier: Vec<Manifest>,
    pub later: Vec<Manifest>,
}

/// Picks the `objects` that a person or a program has created on the cluster, and that the files leave alone.
pub(super) fn from_cluster(
    mut objects: Vec<Object>,
    namespace: &str,
    old: &[Manifest],
    new: &[Manifest],
) -> Result<Live, String> {
    objects.retain(|Object { value, .. }| {
        let metadata = &value["metadata"];
        // The plan makes these again from their owners.
        let is_derived = (value["kind"] == "Profile" || value["kind"] == "ReleaseBinding")
            && metadata["ownerReferences"].as_array().is_some_and(|owners| {
                owners.iter().any(|it| it["kind"] == "Profile" || it["kind"] == "Release")
            });
        !is_derived && metadata["deletionTimestamp"].is_null()
    });
    let [in_old, in_new] = [old, new].map(|all| all.iter().map(key).collect::<BTreeSet<_>>());
    let mut earlier = manifests::pick(objects, namespace).map_err(|why| format!("--targets: {why}"))?;
    earlier.retain(|it| !in_old.contains(&key(it)));
    let later = earlier.iter().filter(|it| !in_new.contains(&key(it))).cloned().collect();
    Ok(Live { earlier, later })
}

/// Objects that must exist, because the earlier state could not be installed without them.
#[derive(Default)]
pub(super) struct Assumed {
    pub manifests: Vec<Manifest>,
}

fn of_kind<'a>(manifests: &'a [Manifest], kind: &'a str) -> impl Iterator<Item = &'a Manifest> {
    manifests.iter().filter(move |it| it.kind == kind)
}

/// Returns the Registries, their grants and the ComponentVersions that neither the `old` nor the `new` files have.
///
/// A new reference to a missing object may be a typo, so it only counts if the files leave such objects to others.
pub(super) fn assumed(old: &[Manifest], new: &[Manifest]) -> Assumed {
    let present: BTreeSet<Key> = old.iter().chain(new).map(key).collect();
    let is_left_to_others = |kind: &str, name: &ObjectName| {
        !present.iter().any(|(other, known)| *other == kind && known.namespace == name.namespace)
    };
    let mut specs: BTreeMap<Key, Value> = BTreeMap::new();

    let users = if of_kind(old, "Target").next().is_some() { old } else { new };
    for user in of_kind(users, "Target").chain(of_kind(users, "RegistryBinding")) {
        for registry in
            ["renderRegistryRef", "mirrorRef", "registryRef"].into_iter().filter_map(|it| user.referred(it))
        {
            let namespace = &*user.name.namespace;
            if *registry.namespace != *namespace && is_left_to_others("ReferenceGrant", &registry) {
                let from = json!({ "group": solar_api::GROUP, "kind": "Target", "namespace": namespace });
                let to = json!({ "group": solar_api::GROUP, "kind": "Registry" });
                specs.insert(
                    ("ReferenceGrant", registry.sibling(format!("for-targets-of-{namespace}"))),
                    json!({ "from": [from], "to": [to] }),
                );
            }
            let hostname = format!("{}.{}.invalid", registry.name, registry.namespace);
            specs.insert(
                ("Registry", registry),
                json!({ "hostname": hostname, "solarSecretRef": { "name": "assumed" } }),
            );
        }
    }

    // The versions of one Release are taken for versions of one component.
    let mut components: BTreeMap<&ObjectName, String> = BTreeMap::new();
    let releases =
        of_kind(old, "Release").map(|it| (true, it)).chain(of_kind(new, "Release").map(|it| (false, it)));
    for (is_earlier, release) in releases {
        let Some(version) = release.referred("componentVersionRef") else { continue };
        let is_expected = is_earlier
            || components.contains_key(&release.name)
            || is_left_to_others("ComponentVersion", &version);
        let key = ("ComponentVersion", version);
        if !is_expected || present.contains(&key) {
            continue;
        }
        let component = components.get(&release.name).map_or(&*release.name.name, String::as_str);
        let chart = json!({ "repository": format!("{UNKNOWN_HOST}/{component}"), "tag": *key.1.name });
        let spec = json!({
            "componentRef": { "name": component },
            "tag": *key.1.name,
            "resources": { "chart": chart },
            "entrypoint": { "resourceName": "chart", "type": "helm" },
        });
        let component =
            specs.entry(key).or_insert(spec)["componentRef"]["name"].as_str().unwrap_or_default().to_owned();
        components.insert(&release.name, component);
    }

    specs.retain(|key, _| !present.contains(key));
    let manifest = |((kind, name), spec): (Key, Value)| {
        let object =
            json!({ "apiVersion": format!("{}/{}", solar_api::GROUP, solar_api::VERSION), "spec": spec });
        Manifest { file: "an assumed object".to_owned(), kind, name, object, chart: None }
    };
    Assumed { manifests: specs.into_iter().map(manifest).collect() }
}

impl Assumed {
    pub fn warning(&self) -> Option<String> {
        let names: Vec<_> = self.manifests.iter().map(|it| format!("{} {}", it.kind, it.name)).collect();
        (!names.is_empty()).then(|| {
            format!(
                "the files lack objects that are assumed to exist: {}. Pass them with --targets to be sure",
                solar_review::text::named(&names)
            )
        })
    }

    /// Returns whether a `mistake` may only be due to Registries that the files lack.
    pub fn may_explain(&self, mistake: &Mistake) -> bool {
        matches!(mistake, Mistake::Unserved(_)) && self.manifests.iter().any(|it| it.kind == "Registry")
    }
}
