//! Whether the ComponentVersion of a Release can be used.

use std::sync::Arc;

use solar_api::conditions::component_version_resolved as reason;
use solar_api::names::COMPONENT_VERSION_REF_FINALIZER;

use super::CachedRelease;
use crate::naming::object::ObjectName;
use crate::relations::grant;
use crate::reporting::condition::Wanted;
use crate::store::cache::Cache;

/// The result of resolving a ComponentVersion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolved {
    /// The ComponentVersion can be used.
    Found {
        /// Whether it needs the finalizer `componentversion-ref` first.
        unprotected: bool,
    },
    /// It does not exist, or is being deleted without protection.
    NotFound,
    /// It cannot be parsed; with the message.
    Unreadable(String),
    /// No ReferenceGrant allows the reference.
    NotGranted,
    /// Its namespace is not watched.
    NotWatched,
    /// `spec.chart` has no version; with the condition that says why.
    NoVersion(Wanted),
}

/// Resolves the ComponentVersion of `release`. `watched` are the watched namespaces; `None` means all.
pub fn resolve(cache: &Cache, release: &CachedRelease, watched: Option<&[Arc<str>]>) -> Resolved {
    let wanted = &release.content.component_version;
    // ReferenceGrants in an unwatched namespace are not seen either, so this check comes first.
    if watched.is_some_and(|watched| !watched.contains(&wanted.namespace)) {
        return Resolved::NotWatched;
    }
    let own = &release.meta.name.namespace;
    if !grant::allowed(cache, "Release", own, "ComponentVersion", &wanted.namespace) {
        return Resolved::NotGranted;
    }
    if let Some(message) = cache.unreadable.sentence("ComponentVersion", wanted) {
        return Resolved::Unreadable(message);
    }
    match cache.component_versions.get(wanted) {
        None => Resolved::NotFound,
        Some(version) => {
            let held = version.meta.has_finalizer(COMPONENT_VERSION_REF_FINALIZER);
            if version.meta.terminating && !held {
                return Resolved::NotFound;
            }
            Resolved::Found { unprotected: !held }
        }
    }
}

/// Returns `ComponentVersionResolved`.
pub(super) fn condition(release: &CachedRelease, resolved: &Resolved) -> Wanted {
    let version: &ObjectName = &release.content.component_version;
    match resolved {
        Resolved::NoVersion(why) => why.clone(),
        Resolved::Found { .. } => {
            Wanted::yes(reason::TYPE, reason::RESOLVED, format!("ComponentVersion {version} was found"))
        }
        Resolved::NotFound => Wanted::no(
            reason::TYPE,
            reason::NOT_FOUND,
            format!(
                "ComponentVersion {version} does not exist: create it, or correct spec.componentVersionRef"
            ),
        ),
        Resolved::Unreadable(message) => Wanted::no(reason::TYPE, reason::NOT_FOUND, message),
        Resolved::NotWatched => Wanted::no(
            reason::TYPE,
            reason::NOT_WATCHED,
            format!(
                "The namespace of ComponentVersion {version} is not watched: add it to --watch-namespace, or name a \
                 ComponentVersion of another one"
            ),
        ),
        Resolved::NotGranted => Wanted::no(
            reason::TYPE,
            reason::NOT_GRANTED,
            format!(
                "no ReferenceGrant in namespace {} lets Releases of namespace {} refer to ComponentVersions: create one",
                version.namespace, release.meta.name.namespace
            ),
        ),
    }
}
