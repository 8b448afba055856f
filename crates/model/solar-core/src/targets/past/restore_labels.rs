//! Decides when the objects of a restore lose its label.
//!
//! A restore that is run again under the same name may only remove fields, just as a person would. Its only trace is then
//! the label. So the label must be gone before a restore is over, and its return shows the next one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Map, Value, json};

use super::restored::{RestoredKind, RestoredObject};
use super::restores;
use crate::naming::object::{Meta, ObjectName, RESTORE_LABEL};
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::confirmation::Confirmation;
use crate::targets::base::noticed::open_in;
use crate::targets::base::plan::TargetOptions;

/// The actors of restores. Each has the name of a restore, and the namespace of its objects.
pub const RESTORE: ActorKind = ActorKind("Restore");

/// How often the Targets are examined while a restore lasts.
const LOOKS: u32 = 24;

/// Returns the time between two looks at a restore. Its labels stay for at least this long, also after a start.
pub fn interval(options: &TargetOptions) -> Duration {
    options.restore_lasts / LOOKS
}

/// What the Targets know about a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreProgress {
    /// The Targets that it concerns, and that do not list it as open yet.
    pub unaware: Vec<ObjectName>,
    /// How much longer it lasts for the first Target that has noticed it. If the last one counted, a fleet that grows every day
    /// would keep the labels.
    pub left: Duration,
}

/// The next step of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreStep {
    /// Look again after this time.
    Wait(Duration),
    /// The time is up, but this Target would miss the restore without the labels.
    AwaitTarget(ObjectName),
    /// Remove the labels.
    RemoveLabels,
}

impl RestoreProgress {
    /// Examines the Targets that `restore` concerns. `known_for`: how long its actor has known it, which counts if no Target does.
    pub fn of(
        cache: &Cache,
        restore: &ObjectName,
        known_for: Duration,
        options: &TargetOptions,
        now: Timestamp,
    ) -> Self {
        let own = &restore.namespace;
        let granting = cache.grants.by(&IndexKey::From(own.clone())).map(|it| &it.meta.name.namespace);
        let namespaces: BTreeSet<_> = granting.chain([own]).collect();
        let targets = namespaces.iter().flat_map(|&it| cache.targets.by(&IndexKey::Namespace(it.clone())));
        let mut unaware = unwatched_targets(cache, own, options);
        let unreadable = cache.unreadable.names("Target").filter(|it| namespaces.contains(&it.namespace));
        unaware.extend(unreadable.cloned());
        let mut left = options.restore_lasts.saturating_sub(known_for);
        for target in targets.filter(|it| !it.meta.terminating) {
            if let Some(noticed) = open_in(target, restore) {
                left = left.min(restores::time_left(&noticed, options.restore_lasts, now));
            } else if restores::namespaces(cache, target).contains(own) {
                unaware.push(target.meta.name.clone());
            }
        }
        Self { unaware, left }
    }

    /// Decides what follows.
    pub fn step(&self) -> RestoreStep {
        match (self.left, self.unaware.first()) {
            (Duration::ZERO, None) => RestoreStep::RemoveLabels,
            (Duration::ZERO, Some(target)) => RestoreStep::AwaitTarget(target.clone()),
            (left, _) => RestoreStep::Wait(left),
        }
    }
}

/// Returns the Targets that `namespace` binds, and whose status the cache cannot show.
fn unwatched_targets(cache: &Cache, namespace: &Arc<str>, options: &TargetOptions) -> Vec<ObjectName> {
    let Some(watched) = &options.watched else { return Vec::new() };
    let bindings = cache.release_bindings.iter().filter(|it| it.meta.name.namespace == *namespace);
    bindings.map(|it| &it.target).filter(|it| !watched.contains(&it.namespace)).cloned().collect()
}

/// Says why the labels stay while `target` does not list the restore.
pub fn awaited(target: &ObjectName) -> String {
    format!(
        "The restore cannot end until Target {target} lists it in status.restores. Check that the controller watches that \
         Target, can read it, and can write its status. If the restore has changed nothing for it, you can remove the label \
         {RESTORE_LABEL} yourself"
    )
}

/// Returns the objects that have the label of `restore`, or `None` if there are none.
pub fn labelled<'a>(cache: &'a Cache, restore: &ObjectName) -> Option<&'a BTreeSet<RestoredObject>> {
    cache.restored().of(&restore.namespace, &restore.name)
}

/// Returns the metadata of an object, and the merge patch that removes its label. Returns `None` if it no longer has the label
/// of `restore`.
pub fn without_label(
    cache: &Cache,
    restore: &ObjectName,
    (kind, name): &RestoredObject,
) -> Option<(Meta, Value)> {
    let meta = kind.meta(cache, name).filter(|it| it.restored.as_deref() == Some(&*restore.name))?;
    let mut patch = json!({ "metadata": { "labels": { RESTORE_LABEL: null } } });
    let target = cache.targets.get(name).filter(|_| *kind == RestoredKind::Target);
    let confirmations = target.map(|it| confirmations_without_label(it));
    if let Some(confirmations) = confirmations.filter(|it| !it.is_empty()) {
        patch["metadata"]["annotations"] = confirmations.into();
    }
    Some((meta.clone(), patch))
}

/// The [mark](Confirmation::mark) of a Target changes with its label. So the confirmations that count get the new one. The others
/// are removed, because those from the backup would count again.
fn confirmations_without_label(target: &CachedTarget) -> Map<String, Value> {
    let readable = target.confirmations.iter().filter_map(|(key, it)| Some((key, it.as_ref()?)));
    readable
        .map(|(key, it)| {
            let next = Confirmation { target: target.meta.uid.clone(), ..it.clone() };
            (key.to_string(), it.is_for(target).then(|| next.annotation().1).into())
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_labels_go_when_the_time_is_up_and_every_target_knows_the_restore() {
        let (edge, minute) = (ObjectName::new("fleet", "edge"), Duration::from_mins(1));
        for (left, unaware, expected) in [
            (minute, vec![], RestoreStep::Wait(minute)),
            (minute, vec![edge.clone()], RestoreStep::Wait(minute)),
            (Duration::ZERO, vec![edge.clone()], RestoreStep::AwaitTarget(edge.clone())),
            (Duration::ZERO, vec![], RestoreStep::RemoveLabels),
        ] {
            let progress = RestoreProgress { unaware, left };
            assert_eq!(progress.step(), expected, "{progress:?}");
        }
    }
}
