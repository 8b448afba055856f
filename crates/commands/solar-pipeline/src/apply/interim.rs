//! Refuses a run after which Targets would be in [neither their old nor their new state](crate::interim).

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;
use solar_api::names::SOURCE_VARIANTS_ANNOTATION;
use solar_api::{self as api, JsonObject};
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::profile::{self, CachedProfile};
use solar_core::relations::grant;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::targets::CachedTarget;
use solar_explain::{Gap, Snapshot};
use solar_fleet::{Raw, Source};

use super::Job;
use super::other_sets::{ByName, OtherSets};
use crate::effect::Edit;
use crate::interim::{self, Facts, Findings, Moment, Revisions};

const IN_TWO: &str =
    "keep the old labels, userdata and variants beside the new ones, and remove them in a later commit";

/// Returns whether an edit changes what Releases read of a Target, or which Targets they are bound to.
fn may_matter(Edit { key, before, after }: &Edit<'_>) -> bool {
    let differs = |path| after.is_some_and(|it| it.pointer(path) != before.and_then(|it| it.pointer(path)));
    match key.own_kind() {
        Some("Target") => differs("/metadata/labels") || differs("/spec/userdata"),
        Some("Release") => before.is_some() && differs("/spec/targetSelector"),
        Some("Profile" | "ReleaseBinding") => after.is_none() || differs("/spec"),
        _ => false,
    }
}

/// Returns whether an edit changes how a Release reads its Targets.
fn reads_differently(Edit { key, before, after }: &Edit<'_>) -> bool {
    let rules = |release: Option<&Value>| {
        let (spec, annotations) = (release?.get("spec")?, &release?["metadata"]["annotations"]);
        let selectors = spec["overrides"].as_array().into_iter().flatten().map(|it| &it["targetSelector"]);
        let others =
            [&spec["targetSelector"], &spec["valuesFromTarget"], &annotations[SOURCE_VARIANTS_ANNOTATION]];
        Some(selectors.chain(others).cloned().collect::<Vec<_>>())
    };
    key.own_kind() == Some("Release") && after.is_some() && rules(*before) != rules(*after)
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

    /// Returns the objects with `others` in the place of their own.
    fn with(&self, others: &ByName) -> Self {
        let mut objects = self.clone();
        for ((kind, name), object) in others {
            objects.set(kind, name.clone(), Raw::from_json(&object.to_string()).ok().as_ref());
        }
        objects
    }

    /// Returns the objects after the `edits`.
    fn edited(&self, edits: &[&Edit<'_>]) -> Self {
        let mut objects = self.clone();
        for Edit { key, after, .. } in edits {
            let raw = after.map(Value::to_string).and_then(|it| Raw::from_json(&it).ok());
            objects.set(&key.kind, key.object_name(), raw.as_ref());
        }
        objects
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
struct Stored<'a> {
    job: &'a Job<'a>,
    snapshot: Snapshot,
    objects: Objects,
    revisions: Revisions,
    /// The Targets, and the Profiles and bindings that are among the `objects`.
    selection: ByName,
}

impl Stored<'_> {
    async fn read(&mut self, namespaces: &BTreeSet<Arc<str>>, kinds: &[&'static str]) -> Result<(), String> {
        let (job, this) = (self.job, RefCell::new(self));
        let keep = |kind, raw: &Raw| {
            let mut this = this.borrow_mut();
            solar_fleet::store(&mut this.snapshot, kind, raw);
            this.objects.set(kind, raw.name(), Some(raw));
            if kind == "ReleaseRevision" {
                this.revisions.extend(raw.parse().map(|it| (raw.name(), interim::content_of(&it))));
            }
            let is_written = match kind {
                "Profile" => this.objects.profiles.contains_key(&raw.name()),
                "ReleaseBinding" => this.objects.bindings.contains_key(&raw.name()),
                _ => kind == "Target",
            };
            if is_written {
                this.selection.extend(serde_json::from_str(raw.json()).map(|it| ((kind, raw.name()), it)));
            }
        };
        for namespace in namespaces {
            let source = Source::new(job.client.clone(), Some(namespace));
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

    /// Reads the Releases in the `namespaces`, and those of the teams that use their Targets. Returns the namespaces of both.
    async fn read_releases(
        &mut self,
        mut namespaces: BTreeSet<Arc<str>>,
    ) -> Result<BTreeSet<Arc<str>>, String> {
        self.read(&namespaces, &["ReferenceGrant"]).await?;
        for namespace in namespaces.clone() {
            for kind in ["Profile", "ReleaseBinding"] {
                namespaces.extend(grant::selecting(&self.snapshot.cache, kind, &namespace));
            }
        }
        self.read(&namespaces, &["Release"]).await?;
        Ok(namespaces)
    }

    /// Reads which Targets the Releases in the `namespaces` are bound to, and what those run.
    async fn read_targets(&mut self, namespaces: &BTreeSet<Arc<str>>) -> Result<(), String> {
        self.read(namespaces, &["ReleaseBinding"]).await?;
        // The Releases of a team are bound to the Targets of other namespaces.
        let others: BTreeSet<_> = (self.snapshot.cache.release_bindings.keys())
            .filter_map(
                |key| if let IndexKey::Into(namespace) = key { Some(namespace.clone()) } else { None },
            )
            .filter(|it| !namespaces.contains(it))
            .collect();
        self.read(&others, &["ReferenceGrant", "Target"]).await?;
        self.read(namespaces, &["Profile", "ReleaseRevision", "RenderTask", "Target"]).await
    }
}

/// Returns an error for each group of Targets that the `edits` leave in neither state.
pub(super) async fn refusals(
    job: &Job<'_>,
    others: Option<OtherSets<'_>>,
    edits: &[Edit<'_>],
) -> Vec<String> {
    match Box::pin(dangers(job, others, edits)).await {
        Ok(all) => {
            all.iter().map(|it| format!("{it}. To apply it as it is, add --allow-mixed-state")).collect()
        }
        Err(why) => vec![why],
    }
}

async fn dangers(
    job: &Job<'_>,
    mut others: Option<OtherSets<'_>>,
    edits: &[Edit<'_>],
) -> Result<Vec<String>, String> {
    let edits: Vec<_> = edits.iter().filter(|it| it.key.own_kind().is_some()).collect();
    let changes_targets = edits.iter().any(|it| may_matter(it));
    let is_shared = match &others {
        Some(others) if changes_targets || edits.iter().any(|it| reads_differently(it)) => {
            others.may_select().await?
        }
        _ => false,
    };
    if !changes_targets && !is_shared {
        return Ok(Vec::new());
    }
    let (snapshot, objects, revisions, selection) = Default::default();
    let mut stored = Stored { job, snapshot, objects, revisions, selection };
    let namespaces = edits.iter().map(|it| it.key.object_name().namespace.clone()).collect();
    let namespaces = stored.read_releases(namespaces).await?;
    let releases = &stored.objects.releases;
    let anticipated = match &mut others {
        Some(others) => others.releases(releases).await?,
        None => BTreeMap::new(),
    };
    let has_stages = (stored.objects.edited(&edits).releases.iter())
        .any(|(name, it)| it.spec.rollout.is_some() && releases.contains_key(name));
    if !has_stages && anticipated.is_empty() && !is_shared {
        return Ok(Vec::new());
    }
    stored.read_targets(&namespaces).await?;

    let Stored { snapshot: Snapshot { cache, .. }, objects: before, revisions, selection, .. } = &stored;
    let mut whole = before.clone();
    whole.releases.extend(anticipated);
    if let Some(others) = others.as_mut().filter(|_| is_shared) {
        if before.targets.is_empty() {
            let bound = cache.release_bindings.iter().map(|it| &it.target).collect();
            return Ok(in_any_order(before, &edits, &others.in_git(bound).await?));
        }
        whole = whole.with(&others.selection(selection).await?);
    }
    let states = [before, &before.edited(&edits), &whole.edited(&edits)];
    let found = before_stages((cache, revisions), states);
    let sets = others.map(|it| Vec::from_iter(it.awaited)).unwrap_or_default();
    if !found.is_empty() || sets.is_empty() {
        return Ok(found);
    }
    let found =
        states[1].releases.keys().flat_map(|it| detours(it, &profile::scope(cache, &it.namespace), states));
    let sets = sets.join(" and ");
    let advice = format!(
        "Run the job of that set first, and then repeat this one. If that job is refused, too, {IN_TWO}"
    );
    Ok(found
        .map(|it| {
            format!("set {sets} has yet to apply its part of the commit, and without that, {it}. {advice}")
        })
        .collect())
}

/// Returns the dangers for Targets that wait for their stage. The objects are those before the run, after it, and after the jobs of
/// all sets.
fn before_stages(
    (cache, revisions): (&Cache, &Revisions),
    [earlier, later, whole]: [&Objects; 3],
) -> Vec<String> {
    let mut findings = Findings::default();
    for (name, release) in whole.releases.iter().filter(|(_, it)| it.spec.rollout.is_some()) {
        let Some(old) = earlier.releases.get(name) else { continue };
        let scope = profile::scope(cache, &name.namespace);
        let before = earlier.bound(name, &scope);
        let targets = later.bound(name, &scope).into_iter().map(|(name, after)| {
            let mut names = [name].into_iter().chain(after.target.former_names.iter().rev());
            (names.find(|it| earlier.targets.contains_key(*it)).and_then(|it| before.get(it).copied()), after)
        });
        findings.examine((cache, revisions), (name, old, release), targets);
    }
    let advice = "If they are two commits already, first run the job of the earlier one";
    findings.dangers.iter().map(|it| format!("{it}. {advice}")).collect()
}

/// Returns what the middle one of the `states` does to the Release `name`, and neither of the others does.
fn detours(name: &ObjectName, scope: &BTreeSet<Arc<str>>, states: [&Objects; 3]) -> Vec<String> {
    let moments = states
        .map(|it| Moment { release: it.releases.get(name).map(|it| &**it), bound: it.bound(name, scope) });
    interim::detours(name, &moments)
}

/// Returns the dangers for an account that may not read the Targets, whose manifests go from `old` to `new`. It cannot tell whether
/// their job has run, so only what is wrong in either order counts.
fn in_any_order(stored: &Objects, edits: &[&Edit<'_>], [old, new]: &[ByName; 2]) -> Vec<String> {
    let scope = new.keys().map(|(_, name)| name.namespace.clone()).collect();
    let (before, theirs) = (&stored.with(old), &stored.with(new));
    let (ours, whole) = (&before.edited(edits), &theirs.edited(edits));
    let names = ours.releases.keys().filter(|it| !detours(it, &scope, [before, theirs, whole]).is_empty());
    let found = names.flat_map(|it| detours(it, &scope, [before, ours, whole]));
    found
        .map(|it| format!("another job applies the commit's Targets, and without those, {it}. So {IN_TWO}"))
        .collect()
}
