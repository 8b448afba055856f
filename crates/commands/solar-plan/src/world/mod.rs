//! The objects of the management cluster, with or without the manifests.

mod alike;
mod assumed;
mod mistakes;
mod previews;
mod untouched;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use kube::Client;
use serde_json::Value;
use solar_api::names::{PROFILE_FINALIZER, RELEASE_REF_FINALIZER};
use solar_api::{self as api, JsonObject};
use solar_build::check::EDITABLE;
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::profile::{self, BindingStep, CachedProfile, Refusals};
use solar_core::reference_grant;
use solar_core::relations::share::Share;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::rollout::{self, CachedRevision, Stages};
use solar_core::store::cache::Cache;
use solar_core::store::packed::Packed;
use solar_core::store::table::IndexKey;
use solar_core::store::triggers::Triggers as _;
use solar_core::target_report::address;
use solar_core::targets::CachedTarget;
use solar_explain::{Gap, Snapshot};
use solar_fleet::{Raw, Source};

pub(super) use self::mistakes::Mistake;
use self::previews::{Installed, Past, Previewed};
use self::untouched::Decisions;
use super::apply::{Applied, apply};
use super::manifests::Manifest;
use super::workloads::{Charts, Workload, Workloads};
use crate::danger::pulls::Pulls;

/// The kinds that say which version a range stands for. Without them, a plan has doubts.
const FOR_VERSIONS: [&str; 2] = ["Component", "ReleaseRevision"];

#[derive(Default)]
pub(super) struct World {
    snapshot: Snapshot,
    objects: Objects,
    /// The stored objects that manifests replace.
    replaced: BTreeMap<(&'static str, ObjectName), Value>,
    installed: Installed,
    /// The decisions of the first outcome.
    earlier: Option<Decisions>,
    /// The Targets that a ReleaseBinding has named before its manifest was applied.
    left_by_bindings: BTreeSet<ObjectName>,
    /// Whether the plan looks up the versions that the controller has not.
    pub looks_up: bool,
}

/// Why the objects of the fleet are not known.
pub(super) struct Unlisted {
    pub message: String,
    pub is_forbidden: bool,
}

/// What a plan needs beyond the cache.
#[derive(Default)]
struct Objects {
    releases: BTreeMap<ObjectName, Arc<api::Release>>,
    profiles: BTreeMap<ObjectName, api::Profile>,
    userdata: BTreeMap<ObjectName, Arc<JsonObject>>,
    charts: Charts,
    /// The entrypoint of each ComponentVersion.
    entrypoints: BTreeMap<ObjectName, api::ResourceAccess>,
}

/// What all Targets install.
pub(super) struct Installations {
    pub targets: BTreeMap<ObjectName, TargetOutcome>,
    pub releases: BTreeMap<ObjectName, Arc<api::Release>>,
    /// The content of each Release that has a version.
    pub revisions: BTreeMap<ObjectName, Arc<CachedRevision>>,
    /// The id of the stable content of each Release whose stable revision is stored.
    pub stable: BTreeMap<ObjectName, String>,
    pub pulls: Pulls,
    /// Whether it comes from files, and counts as installed everywhere.
    pub is_assumed: bool,
}

pub(super) struct TargetOutcome {
    pub target: Arc<CachedTarget>,
    /// Where its bootstrap charts are pushed, if it has a Registry.
    pub address: Option<String>,
    /// The Releases that its bindings name.
    pub bound: BTreeSet<ObjectName>,
    /// The revisions in its newest bootstrap chart.
    pub revisions: Vec<Arc<ObjectName>>,
    /// The workloads of the Releases that it accepts.
    pub wanted: Vec<Workload>,
    /// Why it holds a Release.
    pub held: BTreeMap<ObjectName, String>,
    /// The Releases whose workloads stay as they are because of that.
    pub staying: BTreeSet<ObjectName>,
    /// `maxUninstalls` of the Releases that it no longer accepts.
    pub limits: BTreeMap<ObjectName, Share>,
    /// Why it keeps its whole last chart.
    pub obstacle: Option<String>,
    /// Whether another Target replaces it.
    pub is_replaced: bool,
    /// The workloads in that chart, if there is an obstacle or a hold, and they are known.
    pub delivered: Option<Vec<Workload>>,
    /// Whether a pause has kept edits of its labels or `userdata` from a workload.
    pub has_waiting_edits: bool,
}

impl TargetOutcome {
    /// Returns whether its Target has the labels and the `userdata` of `other`.
    pub(super) fn has_data_of(&self, other: &CachedTarget) -> bool {
        (self.target.userdata, &self.target.labels) == (other.userdata, &other.labels)
    }

    /// Returns the workloads that the Target has, or gets without further changes.
    pub(super) fn running(&self) -> Vec<&Workload> {
        let Some(delivered) = &self.delivered else { return self.wanted.iter().collect() };
        if self.obstacle.is_some() {
            return delivered.iter().collect();
        }
        let wanted = self.wanted.iter().filter(|it| !self.held.contains_key(&it.release));
        wanted.chain(delivered.iter().filter(|it| self.staying.contains(&it.release))).collect()
    }
}

impl Objects {
    fn add(&mut self, kind: &str, raw: &Raw) {
        match kind {
            "Release" if let Ok(release) = raw.parse::<api::Release>() => {
                self.releases.insert(raw.name(), Arc::new(release.with_defaults().into_owned()));
            }
            "Profile" => self.profiles.extend(raw.parse().map(|it| (raw.name(), it))),
            "Target" if let Ok(api::Target { spec, .. }) = raw.parse() => {
                self.userdata.insert(raw.name(), spec.userdata.unwrap_or_default().into());
            }
            "ComponentVersion" if let Ok(api::ComponentVersion { mut spec, .. }) = raw.parse() => {
                self.entrypoints
                    .extend(spec.resources.remove(&spec.entrypoint.resource_name).map(|it| (raw.name(), it)));
            }
            "RenderTask" if let Ok(api::RenderTask { spec, .. }) = raw.parse() => {
                self.charts.insert(format!("{}/{}:{}", spec.base_url, spec.repository, spec.tag), spec);
            }
            _ => {}
        }
    }
}

impl World {
    pub(super) async fn list(client: &Client, manifests: &[Manifest]) -> Result<Self, Unlisted> {
        let edited: BTreeSet<_> = manifests.iter().map(|it| (it.kind, it.name.clone())).collect();
        let (objects, replaced) = (RefCell::new(Objects::default()), RefCell::new(BTreeMap::new()));
        let keep = |kind, raw: &Raw| {
            objects.borrow_mut().add(kind, raw);
            if let Some(key) = edited.get(&(kind, raw.name())) {
                replaced.borrow_mut().extend(serde_json::from_str(raw.json()).map(|it| (key.clone(), it)));
            }
        };
        // The tasks say what the clusters run.
        let (source, kinds) = (Source::new(client.clone(), None), [&EDITABLE[..], &["RenderTask"]].concat());
        source.list(&[&kinds[..], &FOR_VERSIONS].concat(), keep).await;
        let mut snapshot = source.into_snapshot();
        recall_former_targets(&mut snapshot.cache);
        if let Some((kind, gap)) =
            kinds.iter().find_map(|kind| Some((kind, snapshot.listing(kind)?.as_ref().err()?)))
        {
            let message = format!("cannot list the kind {kind} in all namespaces: {}", gap.describe(kind));
            return Err(Unlisted { message, is_forbidden: matches!(gap, Gap::Forbidden(_)) });
        }
        Ok(Self {
            snapshot,
            objects: objects.into_inner(),
            replaced: replaced.into_inner(),
            ..Self::default()
        })
    }

    /// Returns a sentence for each object that cannot be read.
    pub(super) fn unreadable(&self) -> impl Iterator<Item = String> {
        let all = &self.snapshot.cache.unreadable;
        EDITABLE.into_iter().flat_map(|kind| all.names(kind).filter_map(|name| all.sentence(kind, name)))
    }

    /// Returns the hosts for which a Registry has `plainHTTP`.
    pub(super) fn plain_hosts(&self) -> BTreeSet<String> {
        self.snapshot
            .cache
            .registries
            .iter()
            .filter(|it| it.plain_http)
            .map(|it| it.hostname.host.to_string())
            .collect()
    }

    pub(super) fn userdata(&self, target: &ObjectName) -> Option<&JsonObject> {
        self.objects.userdata.get(target).map(AsRef::as_ref)
    }

    /// Applies `manifests`, and returns the warnings of their merges.
    pub(super) fn apply_all(
        &mut self,
        manifests: &[Manifest],
        is_server_side: bool,
        now: Timestamp,
    ) -> Result<Vec<String>, String> {
        let mut warnings = Vec::new();
        for manifest @ Manifest { file, kind, name, .. } in manifests {
            let applied = self.apply(manifest, is_server_side, now);
            warnings.extend(applied.map_err(|why| format!("{file}: {kind} {name}: {why}"))?);
        }
        Ok(warnings)
    }

    /// Applies a manifest, and returns the warnings of its merge.
    fn apply(
        &mut self,
        manifest: &Manifest,
        is_server_side: bool,
        now: Timestamp,
    ) -> Result<Vec<String>, String> {
        let Manifest { kind, name, .. } = manifest;
        let stored = self.replaced.get(&(*kind, name.clone()));
        let Applied { object, warnings } = apply(manifest, stored, is_server_side, now)?;
        let raw = Raw::from_json(&object.to_string()).map_err(|error| error.to_string())?;
        let earlier =
            self.snapshot.cache.release_bindings.get(name).cloned().filter(|_| *kind == "ReleaseBinding");
        solar_fleet::store(&mut self.snapshot, kind, &raw);
        // As in the controller's cache, an edited binding remembers the Target that it has left.
        if let (Some(earlier), Some(edited)) = (earlier, self.snapshot.cache.release_bindings.get(name)) {
            let mut edited = CachedReleaseBinding::clone(edited);
            edited.before_insert(Some(&earlier), true);
            self.left_by_bindings.extend(edited.former_targets.iter().cloned());
            self.snapshot.cache.insert(edited);
        }
        if let Some(unreadable) = self.snapshot.cache.unreadable.get(kind, name) {
            return Err(unreadable.cause.clone());
        }
        self.objects.add(kind, &raw);
        let release = self.objects.releases.get(name).filter(|_| *kind == "Release");
        release.and_then(|it| it.spec.rollout.as_ref()).map(Stages::parse).transpose()?;
        release.map(|it| solar_build::check::check_shorthand(name, &it.spec)).transpose()?;
        Ok(warnings)
    }

    /// Does the work of the Releases and Profiles, and returns what each Target installs then.
    pub(super) fn outcome(&mut self, now: Timestamp) -> Installations {
        let (cache, objects) = (&mut self.snapshot.cache, &mut self.objects);
        let mut profiles = objects.profiles.clone();
        for release in objects.releases.values() {
            let mut release = api::Release::clone(release);
            release.metadata.finalizers = Some(vec![RELEASE_REF_FINALIZER.to_owned()]);
            let release = super::shorthand::expand(
                cache,
                &mut profiles,
                CachedRelease::from(&release),
                self.looks_up,
                now,
            );
            // A plan shows where a rollout ends.
            cache.insert(CachedRelease { rollout: None, is_undecided: false, ..release });
        }
        if matches!(self.installed, Installed::ToBeAssumed(_)) {
            objects.profiles.clone_from(&profiles);
        }
        for mut profile in profiles.into_values() {
            profile.metadata.finalizers = Some(vec![PROFILE_FINALIZER.to_owned()]);
            let profile = CachedProfile::from(&profile);
            cache.insert(profile.clone());
            if let Some(status) = profile::status(cache, &profile, &Refusals::default(), now) {
                cache.insert(CachedProfile { status: Packed::of(&status), ..profile });
            }
        }
        let live = cache.targets.iter().filter(|it| !it.meta.terminating);
        for name in live.map(|it| it.meta.name.clone()).collect::<Vec<_>>() {
            for step in profile::decide(cache, &name, None) {
                bind(cache, &name, step, now);
            }
        }
        let (mut targets, mut workloads) = (BTreeMap::new(), Workloads::default());
        let (cache, objects) = (&self.snapshot.cache, &self.objects);
        let previews = self.previews(now);
        self.earlier.get_or_insert_with(|| Decisions::of(cache, &previews));
        for Previewed { target, preview, model, taken } in previews {
            let name = target.meta.name.clone();
            if let Installed::ToBeAssumed(all) = &mut self.installed {
                let userdata = objects.userdata.get(&name).cloned().unwrap_or_default();
                all.insert(
                    name.clone(),
                    Past { target: target.clone(), userdata, preview: preview.clone(), model },
                );
            }
            let wanted = preview.releases.iter().zip(taken).map(|(it, taken)| {
                let spec = &objects.releases[&it.release.meta.name].spec;
                workloads.wanted(it, (spec, objects.entrypoints.get(&it.version.meta.name)), &target, taken)
            });
            let wanted: Vec<_> = wanted.collect();
            let bound: BTreeSet<_> = cache
                .release_bindings
                .by(&IndexKey::Target(name.clone()))
                .map(|it| it.release.clone())
                .collect();
            let is_behind =
                self.installed.is_recorded() && (preview.obstacle.is_some() || !preview.held.is_empty());
            let delivered =
                is_behind.then(|| workloads.delivered(&target, &bound, &objects.charts)).flatten();
            let revisions = bound
                .iter()
                .filter_map(|it| rollout::installed(cache, it, &name)?.revision.clone())
                .collect();
            let address = cache.registries.get(&target.registry).map(|it| address::of_charts(it, &name));
            targets.insert(
                name,
                TargetOutcome {
                    target,
                    address,
                    bound,
                    revisions,
                    wanted,
                    held: preview.held.clone(),
                    staying: preview.staying.clone(),
                    limits: preview.limits.clone(),
                    obstacle: preview.obstacle.clone(),
                    is_replaced: preview.is_replaced,
                    delivered,
                    has_waiting_edits: false,
                },
            );
        }
        let stable = objects.releases.iter().filter_map(|(name, it)| {
            let id = &it.status.as_ref()?.rollout.as_ref()?.stable;
            Some((name.clone(), rollout::find(cache, &rollout::name(name, id))?.content_id().to_owned()))
        });
        Installations {
            stable: stable.collect(),
            targets,
            releases: objects.releases.clone(),
            revisions: self.revisions(),
            pulls: Pulls::of(cache),
            is_assumed: false,
        }
    }

    pub(super) fn cache(&self) -> &Cache {
        &self.snapshot.cache
    }

    fn revisions(&self) -> BTreeMap<ObjectName, Arc<CachedRevision>> {
        let planned = self.objects.releases.iter().filter_map(|(name, it)| {
            let release = self.cache().releases.get(name)?;
            let version = self.cache().component_versions.get(release.version()?)?;
            Some((name.clone(), Arc::new(CachedRevision::planned(release, &it.spec, version.clone()))))
        });
        planned.collect()
    }

    /// Returns why a manifest may change more than the last outcome shows.
    pub(super) fn doubt(&self, Manifest { kind, name, .. }: &Manifest) -> Option<String> {
        let cache = &self.snapshot.cache;
        let release = cache.releases.get(name).filter(|it| *kind == "Release" && it.chart.is_some())?;
        let hidden =
            FOR_VERSIONS.into_iter().find(|kind| self.snapshot.listing(kind).is_some_and(Result::is_err));
        let hidden = hidden.map(|kind| {
            format!("Release {name}: its version is uncertain without a list of the kind {kind}")
        });
        hidden.or_else(|| super::shorthand::doubt(cache, release, self.looks_up))
    }

    /// Returns the generation that the object of a manifest has now, if it is of a kind that `doctor` checks.
    pub(super) fn generation(&self, Manifest { kind, name, .. }: &Manifest) -> Option<i64> {
        let cache = &self.snapshot.cache;
        match *kind {
            "Release" => cache.releases.get(name).map(|it| it.meta.generation),
            "ReferenceGrant" => cache.grants.get(name).map(|it| it.meta.generation),
            "Registry" => cache.registries.get(name).map(|it| it.meta.generation),
            _ => None,
        }
    }

    /// Returns what `doctor` would say about the objects of these manifests.
    pub(super) fn doctors_findings(&self, changed: &[&Manifest]) -> Vec<String> {
        let names: BTreeSet<_> = changed.iter().map(|it| (it.kind, &it.name)).collect();
        let plain =
            changed.iter().filter(|it| it.kind == "Release" && it.object["spec"]["defaults"].is_null());
        let plain: Vec<_> = plain.map(|it| it.name.clone()).collect();
        let staged =
            changed.iter().filter(|it| it.kind == "Release" && !it.object["spec"]["rollout"].is_null());
        let staged: Vec<_> = staged.map(|it| it.name.clone()).collect();
        solar_doctor::checks::sentences(&self.snapshot.cache, &plain, &staged, &|kind, name| {
            names.contains(&(kind, name))
        })
    }

    /// Returns a sentence for each grant that has no effect, or whose limits protect less than they seem to.
    pub(super) fn weak_grants(&self) -> Vec<String> {
        reference_grant::warnings(&self.snapshot.cache)
    }
}

/// The controller remembers which Targets an edited binding has left. Here, only the holds in their statuses show that.
fn recall_former_targets(cache: &mut Cache) {
    let misdirected = cache
        .release_bindings
        .iter()
        .filter(|it| it.meta.generation > 1 && cache.targets.get(&it.target).is_none());
    let recalled = misdirected.map(|binding| {
        let holding = cache.targets.by(&IndexKey::holds(HoldReason::MaybeBound, &binding.release));
        let former_targets = holding.map(|target| target.meta.name.clone()).collect();
        CachedReleaseBinding { former_targets, ..CachedReleaseBinding::clone(binding) }
    });
    for binding in recalled.collect::<Vec<_>>() {
        cache.insert(binding);
    }
}

fn bind(cache: &mut Cache, target: &ObjectName, step: BindingStep, now: Timestamp) {
    match step {
        BindingStep::Create { profile, name, release } => {
            let binding = profile::binding(&profile, name, target, &release);
            cache.insert(CachedReleaseBinding { created: now.as_second(), ..(&binding).into() });
        }
        BindingStep::Correct { binding, release, .. } => {
            if let Some(old) = cache.release_bindings.get(&binding.name).cloned() {
                cache.insert(CachedReleaseBinding { release, ..CachedReleaseBinding::clone(&old) });
            }
        }
        BindingStep::Delete { binding, .. } => {
            cache.remove::<CachedReleaseBinding>(&binding.name);
        }
        BindingStep::Adopt { .. } => {}
    }
}

impl Installations {
    /// Returns what the cluster of a later `target` has in this outcome.
    pub(super) fn earlier(&self, target: &CachedTarget) -> Option<&TargetOutcome> {
        let former = target.former_names.iter().rev();
        [&target.meta.name].into_iter().chain(former).find_map(|name| self.targets.get(name))
    }

    /// Returns a doubt for each renamed Target of `later` whose earlier Targets are all gone.
    pub(super) fn unknown_pasts(&self, later: &Self) -> Vec<String> {
        let renamed = later.targets.iter().filter(|(_, it)| !it.target.former_names.is_empty());
        let unknown = renamed.filter(|(_, it)| self.earlier(&it.target).is_none());
        unknown
            .map(|(name, _)| {
                format!("no Target has one of the formerNames of Target {name}, so it is not known what its cluster runs and may lose")
            })
            .collect()
    }

    /// Returns a warning for each Release that gains or loses `spec.defaults`, which looks harmless in a diff.
    pub(super) fn changed_defaults(&self, before: &Self) -> Vec<String> {
        let is_changed = |name: &ObjectName, new: &api::ReleaseSpec| {
            before
                .releases
                .get(name)
                .is_some_and(|old| old.spec.defaults != new.defaults && old.spec.helm.keep != new.helm.keep)
        };
        let changed = self.releases.iter().filter(|(name, new)| is_changed(name, &new.spec));
        changed
            .map(|(name, _)| {
                format!("spec.defaults changes helm.keep of Release {name}. That is a Helm upgrade, which runs the hooks of its chart")
            })
            .collect()
    }

    /// Returns a warning for each rollout or hold after a restore that keeps Targets from what `self` shows, if `manifests` or the step from `before`
    /// concern its Release.
    pub(super) fn open_rollouts(&self, before: &Self, manifests: &[Manifest]) -> Vec<String> {
        let edited = self.targets.iter().filter(|(name, new)| {
            before
                .targets
                .get(*name)
                .is_none_or(|old| (&old.target.labels, &old.bound) != (&new.target.labels, &new.bound))
        });
        let named = manifests.iter().filter(|it| it.kind == "Release").map(|it| &it.name);
        let concerned: BTreeSet<_> = edited.flat_map(|(_, it)| &it.bound).chain(named).collect();
        let warning = |name: &ObjectName| {
            if before.targets.values().any(|it| it.target.hold_of(name) == Some(HoldReason::Restored)) {
                return Some(format!(
                    "Release {name} is held after a restore or a rebuild, and this plan assumes that all Targets have it. They keep \
                     what they run until it equals that, or until `accept-restore`"
                ));
            }
            let state = before.releases.get(name)?.status.as_ref()?.rollout.as_ref()?;
            let has_stages = self.releases.get(name).is_some_and(|it| it.spec.rollout.is_some());
            let mut wanted = self.targets.values().flat_map(|it| &it.wanted).filter(|it| it.release == *name);
            if let Some(it) =
                wanted.next().and_then(|it| rollout::withdrawal(state, state.revision_of(&it.revision)))
            {
                let awaited =
                    if has_stages { "`rollout resume`" } else { "spec.rollout and `rollout resume`" };
                return Some(format!(
                    "revision {} of Release {name} is withdrawn, and waits for {awaited}",
                    it.revision
                ));
            }
            (has_stages && state.phase == api::RolloutPhase::Staged).then(|| {
                format!(
                    "Release {name} is rolling out revision {}, and this plan assumes that all Targets have it. Until \
                     their batch, they keep their revision, and new ones get {}",
                    state.revision,
                    if state.stable.is_empty() { "nothing" } else { &state.stable }
                )
            })
        };
        concerned.into_iter().filter_map(warning).collect()
    }
}
