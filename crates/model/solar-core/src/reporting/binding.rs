//! Conditions that ReleaseBindings and RegistryBindings share.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::target_resolved;

use crate::naming::object::{Meta, ObjectName};
use crate::relations::grant;
use crate::reporting::condition::{self, Status, Wanted};
use crate::store::cache::Cache;

pub(crate) fn absent(kind: &str, name: &ObjectName, meta: Option<&Meta>, field: &str) -> String {
    match meta {
        Some(_) => format!("{kind} {name} is being deleted: create it again, or name another one in {field}"),
        None => format!("{kind} {name} does not exist: create it, or correct {field}"),
    }
}

pub(crate) fn target(
    cache: &Cache,
    kind: &str,
    binding: &ObjectName,
    target: &ObjectName,
    watched: Option<&[Arc<str>]>,
) -> Wanted {
    use target_resolved::{NOT_FOUND, NOT_GRANTED, NOT_WATCHED, RESOLVED, TYPE};
    let (own, theirs) = (&binding.namespace, &target.namespace);
    // ReferenceGrants in an unwatched namespace are not seen either, so this check comes first.
    if watched.is_some_and(|watched| !watched.contains(theirs)) {
        let message = format!(
            "The namespace of Target {target} is not watched: add it to --watch-namespace, or bind a Target of another one"
        );
        return Wanted::no(TYPE, NOT_WATCHED, message);
    }
    if !grant::allowed(cache, kind, own, "Target", theirs) {
        let message = format!(
            "Namespace {theirs} does not let {kind}s of namespace {own} refer to its Targets: create a ReferenceGrant there from {kind} to Target"
        );
        return Wanted::no(TYPE, NOT_GRANTED, message);
    }
    if let Some(message) = cache.unreadable.sentence("Target", target) {
        return Wanted::no(TYPE, NOT_FOUND, message);
    }
    if cache.targets.get(target).is_none() {
        let message = format!("Target {target} does not exist: create it, or correct spec.targetRef");
        return Wanted::no(TYPE, NOT_FOUND, message);
    }
    Wanted::yes(TYPE, RESOLVED, format!("Target {target} was found"))
}

/// Returns whether the status write of a binding may wait until its Target leaves the queue. The start and the end of a
/// problem do not wait, and a suspended or terminating Target sends no verdict.
pub fn may_wait_for_target(
    cache: &Cache,
    target: &ObjectName,
    stored: &[Condition],
    wanted: &[Wanted],
) -> bool {
    let stays_true = |wanted: &Wanted| {
        wanted.status == Status::True
            && condition::find(stored, wanted.type_)
                .is_none_or(|stored| stored.status == Status::True.as_str())
    };
    let target = cache.targets.get(target);
    target.is_some_and(|target| !target.suspended && !target.meta.terminating)
        && wanted.iter().all(stays_true)
}
