//! Refuses a run after which Targets would be in [neither their old nor their new state](crate::interim).

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kube::Client;
use serde_json::Value;
use solar_api::{self as api, JsonObject};
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::profile::{self, CachedProfile};
use solar_core::relations::grant;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::table::IndexKey;
use solar_core::targets::CachedTarget;
use solar_explain::{Gap, Snapshot};
use solar_fleet::{Raw, Source};

use super::{Job, other_sets};
use crate::effect::Edit;
use crate::interim::{self, Facts, Findings, Revisions};

/// Returns whether an edit changes what Releases read of a Target, or may bind a Release to further Targets.
fn may_matter(Edit { key, before, after }: &Edit<'_>) -> bool {
    let differs = |path| after.is_some_and(|it| it.pointer(path) != before.and_then(|it| it.pointer(path)));
    match key.own_kind() {
        Some("Target") => differs("/metadata/labels") || differs("/spec/userdata"),
        Some("Release") => before.is_some() && differs("/spec/targetSelector"),
        Some("Profile" | "ReleaseBinding") => differs("/spec"),
        _ => false,
    }
}

/// The objects that decide which values a Target gets.
#[derive(Clone, Default)]
struct Objects {
    releases: BTreeMap<ObjectName, Arc<api::Release>>,
    targets: BTreeMap<ObjectName, Arc<(CachedTarget, JsonObject)>>,
    /// Only the Profiles and bindings that the controller has not derived from other objects.
    profiles: BTreeMap<ObjectName, Arc<CachedProfile>>,
    bindings: BTreeMap<ObjectName, Arc<CachedReleaseBinding>>,
}

impl Objects {
    /// Stores `object`, or removes it if it is `None` or cannot be read.
    fn set(&mut self, kind: &str, name: ObjectName, object: Option<&Raw>) {
        fn put<T>(all: &mut BTreeMap<ObjectName, Arc<T>>, name: ObjectName, value: Option<T>) {
            all.remove(&name);
            all.extend(value.map(|it| (name, Arc::new(it))));
        }
        match kind {
            "Release" => {
                let release = object.and_then(|it| it.parse::<api::Release>().ok());
                put(&mut self.releases, name, release.map(|it| it.with_defaults().into_owned()));
            }
            "Target" => {
                let target = object.and_then(|it| it.parse::<api::Target>().ok());
                put(
                    &mut self.targets,
                    name,
                    target.map(|it| ((&it).into(), it.spec.userdata.unwrap_or_default())),
                );
            }
            "Profile" => {
                let profile = object.and_then(|it| it.parse::<api::Profile>().ok());
                put(
                    &mut self.profiles,
                    name,
                    profile.map(|it| CachedProfile::from(&it)).filter(|it| !it.is_generated()),
                );
            }
            "ReleaseBinding" => {
                let binding = object.and_then(|it| it.parse::<api::ReleaseBinding>().ok());
                let binding = binding.map(|it| CachedReleaseBinding::from(&it));
                put(&mut self.bindings, name, binding.filter(|it| it.controller.is_none()));
            }
            _ => {}
        }
    }

    /// Returns the Targets that the Release `name` is bound to. Its selectors reach the namespaces in `scope`.
    fn bound(&self, name: &ObjectName, scope: &BTreeSet<Arc<str>>) -> BTreeMap<&ObjectName, Facts<'_>> {
        let own = self.releases.get(name).and_then(|it| it.spec.target_selector.as_ref());
        let profiles = self.profiles.values().filter(|it| it.release == *name).map(|it| &it.selector);
        let selectors: Vec<_> = profiles.chain(own).collect();
        let named: BTreeSet<_> =
            self.bindings.values().filter(|it| it.release == *name).map(|it| &it.target).collect();
        let all = self.targets.iter().map(|(name, it)| (name, Facts { target: &it.0, userdata: &it.1 }));
        all.filter(|(name, Facts { target, .. })| {
            named.contains(name)
                || scope.contains(&name.namespace)
                    && selectors.iter().any(|it| selector::matches(it, &target.labels) == Ok(true))
        })
        .collect()
    }
}

/// What the management cluster has, as far as the account may read it.
#[derive(Default)]
struct Stored {
    snapshot: Snapshot,
    objects: Objects,
    revisions: Revisions,
}

impl Stored {
    async fn read(
        &mut self,
        client: &Client,
        namespaces: &BTreeSet<Arc<str>>,
        kinds: &[&'static str],
    ) -> Result<(), String> {
        let this = RefCell::new(self);
        let keep = |kind, raw: &Raw| {
            let mut this = this.borrow_mut();
            solar_fleet::store(&mut this.snapshot, kind, raw);
            this.objects.set(kind, raw.name(), Some(raw));
            if kind == "ReleaseRevision" {
                this.revisions.extend(raw.parse().map(|it| (raw.name(), interim::content_of(&it))));
            }
        };
        for namespace in namespaces {
            let source = Source::new(client.clone(), Some(namespace));
            source.list(kinds, &keep).await;
            for (query, answer) in &source.into_snapshot().answers {
                if let Some(gap) =
                    answer.as_ref().err().filter(|it| !matches!(it, Gap::Forbidden(_) | Gap::Undefined))
                {
                    return Err(format!(
                        "cannot tell what the changed Targets would run: {}",
                        gap.describe(query.kind)
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Returns an error for each group of Targets that the `edits` leave in neither state.
pub(super) async fn refusals(job: &Job<'_>, edits: &[Edit<'_>]) -> Vec<String> {
    match Box::pin(dangers(job, edits)).await {
        Ok(all) => {
            all.iter().map(|it| format!("{it}. If they are two commits already, first run the job of the earlier one. To apply it as it is, add \
                 --allow-mixed-state")).collect()
        }
        Err(why) => vec![why],
    }
}

async fn dangers(job: &Job<'_>, edits: &[Edit<'_>]) -> Result<Vec<String>, String> {
    let client = job.client;
    if !edits.iter().any(may_matter) {
        return Ok(Vec::new());
    }
    let edits: Vec<_> = edits.iter().filter(|it| it.key.own_kind().is_some()).collect();
    let mut namespaces: BTreeSet<_> = edits.iter().map(|it| it.key.object_name().namespace.clone()).collect();
    let mut stored = Stored::default();
    stored.read(client, &namespaces, &["ReferenceGrant"]).await?;
    // The Releases of teams read these Targets, too.
    for namespace in namespaces.clone() {
        for kind in ["Profile", "ReleaseBinding"] {
            namespaces.extend(grant::selecting(&stored.snapshot.cache, kind, &namespace));
        }
    }
    stored.read(client, &namespaces, &["Release"]).await?;
    let mut later = stored.objects.clone();
    edit(&mut later, &edits);
    if !later
        .releases
        .iter()
        .any(|(name, it)| it.spec.rollout.is_some() && stored.objects.releases.contains_key(name))
    {
        return Ok(Vec::new());
    }
    stored.read(client, &namespaces, &["ReleaseBinding"]).await?;
    // The Releases of a team are bound to the Targets of other namespaces.
    let others: BTreeSet<_> = (stored.snapshot.cache.release_bindings.keys())
        .filter_map(|key| if let IndexKey::Into(namespace) = key { Some(namespace.clone()) } else { None })
        .filter(|it| !namespaces.contains(it))
        .collect();
    stored.read(client, &others, &["ReferenceGrant", "Target"]).await?;
    stored.read(client, &namespaces, &["Profile", "ReleaseRevision", "RenderTask", "Target"]).await?;

    let Stored { snapshot: Snapshot { cache, .. }, objects: earlier, revisions } = &stored;
    later = earlier.clone();
    other_sets::anticipate(job, &mut later.releases).await?;
    edit(&mut later, &edits);
    let mut findings = Findings::default();
    for (name, release) in later.releases.iter().filter(|(_, it)| it.spec.rollout.is_some()) {
        let Some(old) = earlier.releases.get(name) else { continue };
        let scope = profile::scope(cache, &name.namespace);
        let before = earlier.bound(name, &scope);
        let targets = later.bound(name, &scope).into_iter().map(|(name, after)| {
            let mut names = [name].into_iter().chain(after.target.former_names.iter().rev());
            (names.find(|it| earlier.targets.contains_key(*it)).and_then(|it| before.get(it).copied()), after)
        });
        findings.examine((cache, revisions), (name, old, release), targets);
    }
    Ok(findings.dangers)
}

fn edit(objects: &mut Objects, edits: &[&Edit<'_>]) {
    for Edit { key, after, .. } in edits {
        let raw = after.map(Value::to_string).and_then(|it| Raw::from_json(&it).ok());
        objects.set(&key.kind, key.object_name(), raw.as_ref());
    }
}
