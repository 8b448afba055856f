//! The result of a Release on Targets that cannot be read. Its status counts them, but says nothing about a removal.

use std::collections::BTreeSet;

use solar_api::conditions::{deliverable, installed};
use solar_api::{Gate, RolloutPhase, TargetCounts};
use solar_core::delivery::reasons::Need;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::store::table::IndexKey;
use solar_explain::Object;

use super::interest::{Way, Ways};
use super::report::{Item, WaitState};
use super::tables::{Counts, Hidden};
use super::view::View;
use crate::record::Key;

/// Returns a hidden namespace in which `release` has lost a binding.
fn left<'a>(view: &View<'a>, release: &ObjectName) -> Option<&'a str> {
    let changes = view.subject.objects.iter().filter(|(key, _)| *key.namespace == *release.namespace);
    let earlier = changes.flat_map(|(_, it)| &it.effect.bound).filter(|it| *it.release == *release.name);
    let found = earlier.filter(|it| view.hidden.contains_key(&*it.namespace)).find(|bound| {
        let bindings = view.cache().release_bindings.by(&IndexKey::Release(release.clone()));
        bindings.filter(|it| *it.target.namespace == *bound.namespace && it.created <= bound.newest).count()
            < bound.count
    });
    found.map(|it| &*it.namespace)
}

pub(super) fn judge(view: &View<'_>, name: &ObjectName, ways: &Ways, item: &mut Item) -> WaitState {
    if view.hidden.is_empty() {
        return WaitState::Done;
    }
    let unknown = |what: &str, namespace| {
        WaitState::Waiting(format!("{what} cannot be confirmed without {}", view.missing_right(namespace)))
    };
    let removal = left(view, name).map_or(WaitState::Done, |it| unknown("Its removal", it));
    let bindings = || view.cache().release_bindings.by(&IndexKey::Release(name.clone()));
    let namespace = bindings().find_map(|it| view.hides(name, &it.target));
    let Some((namespace, release)) = namespace.zip(view.cache().releases.get(name)) else { return removal };
    let has_stages = release.rollout.is_some() && ways.contains(&Way::Content);
    // Otherwise nothing shows whether the status is from before the change.
    if !(has_stages
        || ways.contains(&Way::Binding)
        || view.subject.objects.contains_key(&Key::own("Release", name)))
    {
        return unknown("The change", namespace);
    }
    let status = release.status.get();
    let summary = condition::find(&status.conditions, installed::TYPE);
    let message = summary.map_or("No cluster has reported, so it is not confirmed", |it| &it.message);
    item.status = Some(message.to_owned());
    let accepting: BTreeSet<_> = bindings().filter(|it| !it.is_refused()).map(|it| &it.target).collect();
    let counts_all = |it: TargetCounts| {
        usize::try_from(it.installed + it.installing + it.failed + it.unknown) == Ok(accepting.len())
    };
    let spec = view
        .details
        .get(&Object::new("Release", name))
        .and_then(|it| it.rollout.as_ref())
        .filter(|_| has_stages);
    let stages = || spec.into_iter().flat_map(|spec| spec.stages.iter().map(move |it| (spec, it)));
    let may_fail = stages().any(|(spec, it)| it.max_failed.is_some() || !spec.skips.is_empty());
    let only_renders = stages().next().is_some()
        && stages().all(|(spec, it)| it.gate.unwrap_or(spec.gate) == Gate::Rendered);
    let is_outdated = summary.is_some_and(|it| it.observed_generation != Some(release.meta.generation))
        || status.targets.is_some_and(|it| !counts_all(it));
    let hold = condition::find(&status.conditions, deliverable::TYPE);
    let facts = Hidden {
        is_open: has_stages && release.rollout_state().is_none_or(|it| it.phase != RolloutPhase::Complete),
        hold: hold.map(|it| (Need::of(&it.reason), &*it.message)),
        counts: if is_outdated {
            Counts::Outdated
        } else {
            status.targets.map_or(Counts::Missing, Counts::Current)
        },
        message,
        may_fail,
        only_renders,
    };
    facts.decide(|what| unknown(what, namespace)).and(removal)
}
