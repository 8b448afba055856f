//! Orphaned RenderBindings are found without a scan.

use std::sync::Arc;

use proptest::prelude::*;
use solar_api as api;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{ArtifactMemory, View};
use solar_core::render_binding::CachedRenderBinding;
use solar_core::store::cache::Cache;
use solar_core::store::pending::PendingWrite;
use solar_core::store::table::IndexKey;
use solar_core::targets::CachedTarget;

use crate::artifacts::{a_binding, seconds};
use crate::support::target;

const TARGETS: [&str; 2] = ["berlin", "hamburg"];
const ARTIFACTS: [&str; 2] = ["one", "two"];
const UIDS: [&str; 2] = ["first", "second"];
const BINDINGS: [&str; 4] = ["a", "b", "c", "d"];

#[derive(Clone, Debug)]
enum Change {
    Target { name: &'static str, uid: Option<&'static str> },
    Binding { name: &'static str, to: Option<Bound> },
}

#[derive(Clone, Debug)]
struct Bound {
    artifact: &'static str,
    kind: &'static str,
    owner: &'static str,
    controller: Option<&'static str>,
}

fn bounds() -> impl Strategy<Value = Bound> {
    let controller = prop::option::of(prop::sample::select(&UIDS[..]));
    let kind = prop::sample::select(vec!["Target", "Target", "Target", "Deployment"]);
    (prop::sample::select(&ARTIFACTS[..]), kind, prop::sample::select(&TARGETS[..]), controller)
        .prop_map(|(artifact, kind, owner, controller)| Bound { artifact, kind, owner, controller })
}

fn changes() -> impl Strategy<Value = Change> {
    let target = (prop::sample::select(&TARGETS[..]), prop::option::of(prop::sample::select(&UIDS[..])));
    let binding = (prop::sample::select(&BINDINGS[..]), prop::option::of(bounds()));
    prop_oneof![
        target.prop_map(|(name, uid)| Change::Target { name, uid }),
        binding.prop_map(|(name, to)| Change::Binding { name, to }),
    ]
}

fn record(name: &str, bound: &Bound) -> CachedRenderBinding {
    let mut binding: api::RenderBinding = a_binding(bound.owner, "charts");
    binding.metadata.name = Some(name.into());
    binding.spec.render_artifact_ref.name = bound.artifact.into();
    binding.spec.owner_kind = bound.kind.into();
    match bound.controller {
        Some(uid) => binding.metadata.owner_references.as_mut().unwrap()[0].uid = uid.into(),
        None => binding.metadata.owner_references = None,
    }
    CachedRenderBinding::from(&binding)
}

fn apply(cache: &mut Cache, change: &Change) {
    match change {
        Change::Target { name, uid: Some(uid) } => {
            let mut record = CachedTarget::from(&target("edge", name, "charts"));
            record.meta.uid = (*uid).into();
            cache.insert(record);
        }
        Change::Target { name, uid: None } => {
            cache.remove::<CachedTarget>(&ObjectName::new("edge", *name));
        }
        Change::Binding { name, to: Some(bound) } => {
            cache.insert(record(name, bound));
        }
        Change::Binding { name, to: None } => {
            cache.remove::<CachedRenderBinding>(&ObjectName::new("edge", *name));
        }
    }
}

/// Whether the Target that `of` names is missing or has another uid.
fn stray(cache: &Cache, of: &CachedRenderBinding) -> bool {
    let uid = cache.targets.get(&of.owner).map(|owner| &owner.meta.uid);
    let held = of.controller.as_ref().map(|controller| &controller.uid);
    of.owner_kind.is_target() && (uid.is_none() || held.is_some() && held != uid)
}

type Listed = Vec<Arc<CachedRenderBinding>>;

fn walked(cache: &Cache, artifact: &ObjectName) -> Listed {
    let all = cache.render_bindings.by(&IndexKey::Artifact(artifact.clone()));
    all.filter(|binding| stray(cache, binding)).cloned().collect()
}

proptest! {
    /// After every change the index equals a scan of all bindings, also with pending writes.
    #[test]
    fn the_index_of_orphaned_bindings_equals_a_scan(
        changes in prop::collection::vec(changes(), 1..40),
        own in (prop::sample::select(&BINDINGS[..]), bounds()),
    ) {
        let mut cache = Cache::default();
        for change in &changes {
            apply(&mut cache, change);
            for artifact in ARTIFACTS {
                let artifact = ObjectName::new("edge", artifact);
                let indexed: Listed = cache.orphaned_bindings(&artifact).cloned().collect();
                prop_assert_eq!(indexed, walked(&cache, &artifact), "after {:?}", change);
            }
        }
        let artifact = ObjectName::new("edge", own.1.artifact);
        let mut written = record(own.0, &own.1);
        written.meta.resource_version = "99".into();
        let mut memory = ArtifactMemory::default();
        let entry = PendingWrite::Present { object: Arc::new(written), since: seconds(0) };
        memory.own_bindings.insert(own.0.into(), entry);
        let view = View::of(&cache, &artifact, &mut memory);
        let laid: Listed = view.bindings.orphaned_bindings().cloned().collect();
        let all: Listed = view.bindings.values().filter(|binding| stray(&cache, binding)).cloned().collect();
        prop_assert_eq!(laid, all);
    }
}
