//! The cached part of a Profile.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use solar_api as api;

use crate::naming::object::{Meta, ObjectName};
use crate::store::actor::ActorKind;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};

/// The actors of Profiles.
pub const PROFILE: ActorKind = ActorKind("Profile");
/// The actors that create the ReleaseBindings of Profiles. There is one for each Target.
pub const PROFILE_BINDINGS: ActorKind = ActorKind("ProfileBindings");

/// A Profile.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedProfile {
    /// Metadata.
    pub meta: Meta,
    /// Labels, which its ReleaseBindings may inherit.
    pub labels: BTreeMap<String, String>,
    /// The Release, in the Profile's namespace.
    pub release: ObjectName,
    /// Selects the Targets.
    pub selector: LabelSelector,
    /// Status as stored.
    pub status: Packed<api::ProfileStatus>,
}

impl CachedProfile {
    /// Returns whether it stands for `spec.targetSelector` of its Release.
    pub fn is_generated(&self) -> bool {
        self.meta.name == crate::release::shorthand::profile_name(&self.release)
    }
}

impl From<&api::Profile> for CachedProfile {
    fn from(profile: &api::Profile) -> Self {
        let meta = Meta::of(&profile.metadata);
        Self {
            labels: profile.metadata.labels.clone().unwrap_or_default(),
            release: meta.name.sibling(profile.spec.release_ref.name.as_str()),
            selector: profile.spec.target_selector.clone(),
            status: profile.status.as_ref().map(Packed::of).unwrap_or_default(),
            meta,
        }
    }
}

impl CachedObject for CachedProfile {
    fn conditions(&self) -> Vec<Condition> {
        self.status.get().conditions
    }
    fn cause(&self) -> Option<api::StatusCause> {
        self.status.get().cause
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
        with.name(&mut self.release);
    }
    fn index(&self) -> Vec<IndexKey> {
        let here = self.meta.name.namespace.clone();
        vec![IndexKey::Release(self.release.clone()), IndexKey::Namespace(here)]
    }
}
