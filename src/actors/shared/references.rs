//! References between objects.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::{Value, json};
use solar_api::ObjectReference;
use solar_core::naming::object::ObjectName;
pub use solar_core::naming::object::controlled_by;

use super::app::App;
use super::error::ReconcileError;
use crate::adapters::kubernetes::{Expect, Namespaced};

/// Returns the merge patch that sets the Registry of an object in the namespace `own`. It always names both fields,
/// because a merge patch keeps fields that are absent.
pub fn refer_to_registry(own: &str, name: &ObjectName) -> Value {
    let ObjectReference { name, namespace } = name.reference_from(own);
    json!({ "spec": { "registryRef": { "name": name, "namespace": namespace } } })
}

/// Like [`controlled_by`], but a deletion of the owner does not wait. That needs no permission for its finalizers.
pub fn owned_by<K: Namespaced>(owner: &ObjectName, uid: &str) -> OwnerReference {
    OwnerReference { block_owner_deletion: None, ..controlled_by::<K>(owner, uid) }
}

/// Makes `owner` the controller of an object that has none. Other owner references stay.
pub async fn adopt<K: Namespaced, O: Namespaced>(
    app: &App,
    (name, uid): (&ObjectName, &str),
    (owner, owner_uid): (&ObjectName, &str),
) -> Result<K, ReconcileError> {
    let found = app.api.get::<K>(name).await?.filter(|found| found.meta().uid.as_deref() == Some(uid));
    let Some(found) = found else { return Err(ReconcileError::Outdated(name.clone())) };
    let mut owners = found.meta().owner_references.clone().unwrap_or_default();
    if owners.iter().any(|owner| owner.controller == Some(true)) {
        return Err(ReconcileError::Outdated(name.clone()));
    }
    owners.retain(|owner| owner.uid != owner_uid);
    owners.push(controlled_by::<O>(owner, owner_uid));
    let expect = Expect { uid, resource_version: found.meta().resource_version.as_deref() };
    let change = json!({ "metadata": { "ownerReferences": owners } });
    Ok(app.api.merge::<K>(name, expect, change).await?)
}
