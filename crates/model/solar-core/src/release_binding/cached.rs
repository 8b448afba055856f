//! The cached part of a ReleaseBinding.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;
use solar_api::conditions::{accepted, target_resolved};

use crate::delivery::cause::Object;
use crate::naming::object::{ControllerRef, Meta, ObjectName, creation_time};
use crate::release::shorthand;
use crate::reporting::condition::{self, Status};
use crate::store::actor::ActorKind;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};

/// The actors of ReleaseBindings.
pub const RELEASE_BINDING: ActorKind = ActorKind("ReleaseBinding");

/// A ReleaseBinding.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedReleaseBinding {
    /// Metadata.
    pub meta: Meta,
    /// The Target.
    pub target: ObjectName,
    /// The Targets that the binding named before it was edited, as far as the watch has shown them. Empty once the current
    /// Target was found.
    pub former_targets: Box<[ObjectName]>,
    /// Whether it was edited before the watch showed it, and has not found its Target since. It may have named any other one.
    pub has_unseen_edit: bool,
    /// The Release, in the binding's namespace.
    pub release: ObjectName,
    /// The controller among the owner references. It is a Profile if one created the binding.
    pub controller: Option<Arc<ControllerRef>>,
    /// When it was created, in seconds since 1970.
    pub created: i64,
    /// Conditions without the name of the Target, so that the bindings of a Release can share them. Read them with
    /// [`CachedObject::conditions`].
    pub shared_conditions: Packed<Vec<Condition>>,
    /// [`condition::content_hash`] of the Target's verdict in the condition `Accepted`; 0 if there is none.
    pub accepted: u64,
}

impl From<&api::ReleaseBinding> for CachedReleaseBinding {
    fn from(binding: &api::ReleaseBinding) -> Self {
        let meta = Meta::of(&binding.metadata);
        let conditions = binding.status.iter().flat_map(|status| &status.conditions);
        let is_verdict =
            |it: &&Condition| it.type_ == accepted::TYPE && it.reason != accepted::TARGET_NOT_RESOLVED;
        let accepted = conditions.clone().find(is_verdict);
        let target = ObjectName::referred(&binding.spec.target_ref, &meta.name.namespace);
        let name = target.to_string();
        let without_target = |condition: &Condition| Condition {
            message: swap(&condition.message, &name),
            ..condition.clone()
        };
        Self {
            created: creation_time(&binding.metadata),
            accepted: accepted.map_or(0, condition::content_hash),
            former_targets: Box::default(),
            has_unseen_edit: false,
            release: meta.name.sibling(binding.spec.release_ref.name.as_str()),
            controller: ControllerRef::of(&binding.metadata).map(Arc::new),
            shared_conditions: Packed::of(&conditions.map(without_target).collect()),
            target,
            meta,
        }
    }
}

/// Exchanges the words `name` and `{}` in `message`. A second call restores the message, whatever it contains.
fn swap(message: &str, name: &str) -> String {
    if name.contains(' ') {
        return message.to_owned();
    }
    let words = message.split(' ').map(|word| match word {
        "{}" => name,
        word if word == name => "{}",
        word => word,
    });
    words.collect::<Vec<_>>().join(" ")
}

impl CachedReleaseBinding {
    /// Returns name and uid of the Profile that owns the binding.
    pub fn profile(&self) -> Option<(ObjectName, &str)> {
        let owner = self.controller.as_ref().filter(|owner| *owner.kind == *"Profile")?;
        Some((self.meta.name.sibling(&*owner.name), &owner.uid))
    }

    /// Returns the Release if the binding comes from its `spec.targetSelector`, and otherwise the binding itself.
    pub fn as_written(&self) -> Object {
        if self.profile().is_some_and(|(name, _)| name == shorthand::profile_name(&self.release)) {
            return Object::new("Release", &self.release);
        }
        Object::new("ReleaseBinding", &self.meta.name)
    }

    /// Returns whether an edit may have given it a wrong Target.
    pub(super) fn may_be_misdirected(&self) -> bool {
        self.has_unseen_edit || !self.former_targets.is_empty()
    }

    /// Returns whether an edit may have taken the binding away from `target`.
    pub(crate) fn may_have_left(&self, target: &ObjectName) -> bool {
        self.has_unseen_edit || self.former_targets.contains(target)
    }

    /// Returns whether the Target has been found since the last edit, according to the stored conditions.
    pub(super) fn has_found_target(&self) -> bool {
        let conditions = self.shared_conditions.get();
        condition::find(&conditions, target_resolved::TYPE).is_some_and(|resolved| {
            resolved.status == Status::True.as_str()
                && resolved.observed_generation == Some(self.meta.generation)
        })
    }

    /// Returns whether the stored status says that the Target does not accept the Release, or cannot be used.
    pub fn is_refused(&self) -> bool {
        let conditions = self.shared_conditions.get();
        let mut found = [accepted::TYPE, target_resolved::TYPE]
            .into_iter()
            .filter_map(|it| condition::find(&conditions, it));
        found.any(|it| it.status == Status::False.as_str())
    }
}

impl CachedObject for CachedReleaseBinding {
    fn conditions(&self) -> Vec<Condition> {
        let (mut conditions, name) = (self.shared_conditions.get(), self.target.to_string());
        for condition in &mut conditions {
            condition.message = swap(&condition.message, &name);
        }
        conditions
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.target);
        with.name(&mut self.release);
        with.bytes(&mut self.shared_conditions.bytes);
        self.controller.iter_mut().for_each(|controller| with.controller(controller));
    }
    fn index(&self) -> Vec<IndexKey> {
        let mut keys = vec![IndexKey::Target(self.target.clone()), IndexKey::Release(self.release.clone())];
        keys.extend(IndexKey::into_another(&self.meta.name, Some(&self.target)));
        keys.extend(self.profile().map(|(profile, _)| IndexKey::Profile(profile)));
        keys
    }
}
