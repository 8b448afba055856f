//! The references between objects.

use solar_core::table::IndexKey;

use crate::cause::Object;

/// Returns the object that a key of the cache refers to, if a user has written that reference.
pub fn referred(key: &IndexKey) -> Option<Object> {
    match key {
        IndexKey::Target(name) => Some(Object::new("Target", name)),
        IndexKey::Registry(name) => Some(Object::new("Registry", name)),
        IndexKey::Release(name) => Some(Object::new("Release", name)),
        IndexKey::ComponentVersion(name) => Some(Object::new("ComponentVersion", name)),
        _ => None,
    }
}
