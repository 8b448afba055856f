//! Whether a changed object is stored as the record says, and what the controller makes of it.

use serde_json::Value;
use solar_api::Rollout;
use solar_api::names::APPLIED_ANNOTATION;
use solar_core::store::cache::Cache;
use solar_explain::phase::Phase;
use solar_explain::{Cause, Explanation, Object};
use solar_fleet::Raw;

use super::history::{Expected, Followed};
use super::report::WaitState;
use super::view::View;
use crate::effect::Leaves;
use crate::record::Key;
use crate::stamp::Stamp;

pub(super) const UNPROCESSED: &str = "The controller has not processed the last change yet";

/// What the cache lacks of an object.
#[derive(Debug, Default)]
pub(super) struct Details {
    manifest: Option<String>,
    leaves: Leaves,
    /// The fields that differ from git.
    drift: Vec<String>,
    /// Of a Release, with its defaults.
    pub rollout: Option<Box<Rollout>>,
}

impl Details {
    /// Returns `None` for most objects that the controller has made.
    pub fn of(kind: &str, raw: &Raw) -> Option<Self> {
        let release = (kind == "Release").then(|| raw.parse::<solar_api::Release>().ok()).flatten();
        if release.is_none() && !raw.json().contains(APPLIED_ANNOTATION) {
            return None;
        }
        let object: Value = serde_json::from_str(raw.json()).ok()?;
        let rollout = release.and_then(|it| it.spec.with_defaults().rollout.clone()).map(Box::new);
        let Some(stamp) = Stamp::of(&object) else {
            return rollout.is_some().then(|| Self { rollout, ..Self::default() });
        };
        Some(Self {
            drift: stamp.drift(&object),
            leaves: Leaves::of(&object),
            manifest: Some(stamp.manifest),
            rollout,
        })
    }

    /// Says which content git lacks, if any.
    pub fn drift(&self) -> Option<String> {
        let fields = Some(self.drift.join(", ")).filter(|it| !it.is_empty())?;
        Some(format!("It has content that git lacks, in {fields}: commit that, or run `apply --overwrite`"))
    }
}

/// Returns the object, if its kind is watched. For other kinds, the record is the only evidence.
pub(super) fn watched(key: &Key) -> Option<Object> {
    let kind = Cache::kind(key.own_kind()?).filter(|it| *it != "PackageRevisionResources")?;
    Some(Object::new(kind, &key.object_name()))
}

/// Returns whether the cluster stores the change. Until then, its workloads say nothing about the commit.
pub(super) fn stored(view: &View<'_>, key: &Key, followed: &Followed) -> WaitState {
    let Some(object) = watched(key).filter(|_| followed.verdict == WaitState::Done) else {
        return followed.verdict.clone();
    };
    let (exists, details) = (view.snapshot.has(&object), view.details.get(&object));
    let is_deleted = view.snapshot.deleted.contains_key(&object);
    let differs = |why: &str| WaitState::Failing(format!("{why}: run `apply` again"));
    match &followed.expected {
        Expected::Gone if exists && !is_deleted => differs("It was pruned, but exists"),
        Expected::Gone => WaitState::Done,
        _ if !exists => differs("It does not exist"),
        _ if is_deleted => differs("It is being deleted"),
        Expected::Manifest(hash) if details.and_then(|it| it.manifest.as_ref()) != Some(hash) => {
            differs("It is not the object that was applied, as after a restore")
        }
        _ => match followed.later.as_ref().zip(details) {
            Some((by, now)) if followed.earlier.are_back_in(&now.leaves) => {
                WaitState::Failed(format!("Its change is reverted by {by}, or a commit before that"))
            }
            None if details.is_some_and(|now| followed.earlier.are_back_in(&now.leaves))
                && object.kind == "Target" =>
            {
                WaitState::Failing(
                    "Its change was taken back on the cluster: run `apply --overwrite`".to_owned(),
                )
            }
            _ => WaitState::Done,
        },
    }
}

/// Returns what a changed object says about itself. Its workloads have results of their own.
pub(super) fn processed(view: &View<'_>, object: &Object) -> WaitState {
    // A hotfix goes with its object, and nothing in git could take it over.
    let is_deleted = view.snapshot.deleted.contains_key(object);
    if let Some(drift) = view.details.get(object).and_then(Details::drift).filter(|_| !is_deleted) {
        return WaitState::Failed(drift);
    }
    let Some(found) = view.snapshot.explain(object) else { return WaitState::Done };
    if is_deleted || found.cause == Cause::Unprocessed {
        return WaitState::Waiting(found.message);
    }
    let is_own = match object.kind {
        _ if view.cache().unreadable.get(object.kind, &object.name).is_some() => true,
        "Target" => found
            .condition
            .as_ref()
            .is_some_and(|it| it.type_ == solar_api::conditions::registry_resolved::TYPE),
        "Release" => false,
        _ => true,
    };
    if is_own { of_explanation(found) } else { WaitState::Done }
}

fn of_explanation(found: Explanation) -> WaitState {
    let phase = found.condition.as_ref().map(|it| Phase::of(found.object().kind, it));
    match phase {
        Some(Phase::Ready) => WaitState::Done,
        _ if found.is_broken() => WaitState::Failing(found.message),
        _ => WaitState::Waiting(found.message),
    }
}
