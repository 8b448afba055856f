//! The ReleaseBinding of a Profile, for its actor and for `plan`.

use kube::core::ObjectMeta;
use solar_api::{LocalReference, ObjectReference, Profile, ReleaseBinding, ReleaseBindingSpec};

use crate::naming::object::{Meta, ObjectName, controlled_by};

/// Returns the ReleaseBinding that `profile` creates for `target`.
pub fn binding(profile: &Meta, name: String, target: &ObjectName, release: &ObjectName) -> ReleaseBinding {
    let namespace = &profile.name.namespace;
    let target_ref: ObjectReference = target.reference_from(namespace);
    ReleaseBinding {
        metadata: ObjectMeta {
            name: Some(name),
            namespace: Some(namespace.to_string()),
            owner_references: Some(vec![controlled_by::<Profile>(&profile.name, &profile.uid)]),
            ..ObjectMeta::default()
        },
        spec: ReleaseBindingSpec {
            target_ref,
            release_ref: LocalReference { name: release.name.to_string() },
        },
        status: None,
    }
}
