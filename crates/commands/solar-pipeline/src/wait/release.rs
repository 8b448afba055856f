//! The result of a Release, from its status.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::ReleaseStatus;
use solar_api::conditions::{
    component_version_resolved, deliverable, installed, rolled_out, settings_valid, targets_bound,
    values_valid,
};
use solar_core::delivery::reasons::{Need, RolloutReason};
use solar_core::delivery::result::DeliveryResult;
use solar_core::naming::object::ObjectName;
use solar_core::relations::grant;
use solar_core::release::{CachedRelease, shorthand};
use solar_core::reporting::condition;
use solar_core::store::table::{CachedObject as _, IndexKey};
use solar_core::targets::CachedTarget;
use solar_core::{profile, rollout};
use solar_explain::Object;
use solar_rollout::version::{self, Arrival};

use super::item::Item;
use super::objects::{Details, UNPROCESSED};
use super::report::{OLDER, WaitState};
use super::tables::{Rollout, Stages};
use super::target;
use super::view::View;
use crate::effect::Effect;
use crate::record::Key;

fn describe(condition: &Condition) -> String {
    format!("{}: {}", condition.reason, condition.message)
}

/// Returns whether the controller has a version, valid fields and a Profile for the spec of `release`.
fn prepared(view: &View<'_>, release: &CachedRelease) -> WaitState {
    let conditions = release.conditions();
    let types =
        [component_version_resolved::TYPE, values_valid::TYPE, settings_valid::TYPE, targets_bound::TYPE];
    let wrong = conditions.iter().filter(|it| types.contains(&&*it.type_) && it.status != "True");
    let verdicts = wrong.map(|it| match &*it.reason {
        component_version_resolved::LOOKING_UP | targets_bound::PENDING => WaitState::Waiting(describe(it)),
        component_version_resolved::NOT_FOUND if view.wanted(release).is_some() => {
            WaitState::Waiting(describe(it))
        }
        _ if [values_valid::TYPE, settings_valid::TYPE].contains(&&*it.type_) => {
            WaitState::Failed(describe(it))
        }
        _ => WaitState::Failing(describe(it)),
    });
    // No condition shows that the Profile of a removed selector is still there.
    let is_behind =
        release.selector.is_none() && shorthand::stored_profile(view.cache(), &release.meta.name).is_some();
    verdicts
        .chain(is_behind.then(|| WaitState::Waiting(UNPROCESSED.to_owned())))
        .fold(WaitState::Done, WaitState::and)
}

/// Returns whether the content in the spec of `release` has passed its stages.
fn rolled_out(view: &View<'_>, release: &CachedRelease) -> WaitState {
    let Some(own) = &release.rollout else { return WaitState::Done };
    let (conditions, unseen) = (release.conditions(), WaitState::Waiting(UNPROCESSED.to_owned()));
    let Some(found) = condition::find(&conditions, rolled_out::TYPE).filter(|_| !release.is_undecided) else {
        return unseen;
    };
    let rollout = match &own.state {
        None => Rollout::Missing,
        // Neither an edit of the ComponentVersion nor an undo changes the generation.
        Some(state)
            if view.wanted(release).is_some_and(|it| it != state.revision)
                || own.request.as_ref().is_some_and(|it| state.last_request.as_ref() != Some(&it.id)) =>
        {
            Rollout::Outdated
        }
        Some(_) if found.status == "True" => Rollout::Complete,
        Some(state) if rollout::withdrawal(state, &state.revision).is_some() => Rollout::Withdrawn,
        Some(state) => Rollout::Open(state.stall.as_ref().map(|it| &*it.reason)),
    };
    let edits_rest = own.state.as_ref().is_some_and(|it| it.edits_rest);
    match (Stages { reason: RolloutReason::named(&found.reason), why: describe(found), rollout }).decide() {
        // An edit of a Target may be the correction, and the Release may not have seen it yet.
        WaitState::Failed(why) | WaitState::Failing(why) if edits_rest => WaitState::Waiting(why),
        WaitState::Failed(why) if view.subject.objects.keys().any(|it| it.kind == "Target") => {
            WaitState::Failing(why)
        }
        verdict => verdict,
    }
}

/// Judges a Release without a binding. A selector may be meant for Targets that come later, so matching none is no fault.
fn unbound(view: &View<'_>, release: &ObjectName) -> WaitState {
    let (cache, key) = (view.cache(), IndexKey::Release(release.clone()));
    let is_granted = |target: &CachedTarget| {
        grant::allowed(cache, "Profile", &release.namespace, "Target", &target.meta.name.namespace)
    };
    let is_selected =
        |target: &CachedTarget| cache.profiles.by(&key).any(|it| profile::selects(it, Some(target)));
    if let Some(target) = cache.targets.iter().find(|it| is_selected(it) && !is_granted(it)) {
        let name = &target.meta.name;
        return WaitState::Failing(format!(
            "It reaches no Target: it selects Target {name}, but namespace {} has no ReferenceGrant for it",
            name.namespace
        ));
    }
    // Only a binding would lead to the namespace of its Targets.
    let may_be_elsewhere = cache.profiles.count(&key) > 0 && !cache.targets.iter().any(|it| is_granted(it));
    let why =
        "No Target is bound to it yet: compare its selector with the Targets, and check their ReferenceGrant";
    if may_be_elsewhere { WaitState::Waiting(why.to_owned()) } else { WaitState::Done }
}

/// Returns a Profile or a ReleaseBinding of the commit that names `release`.
fn referrer<'a>(view: &'a View<'_>, release: &ObjectName) -> Option<&'a Key> {
    let cache = view.cache();
    view.subject.objects.keys().find(|key| {
        let named = match key.own_kind() {
            Some("Profile") => cache.profiles.get(&key.object_name()).map(|it| (&it.meta, &it.release)),
            Some("ReleaseBinding") => {
                cache.release_bindings.get(&key.object_name()).map(|it| (&it.meta, &it.release))
            }
            _ => None,
        };
        named.is_some_and(|(meta, named)| !meta.terminating && named == release)
    })
}

/// Judges `release` by the statuses of its Targets. If it is pruned, `effect` says which it had.
fn by_targets(view: &View<'_>, release: &ObjectName, effect: Option<&Effect>) -> Item {
    let bindings = view.cache().release_bindings.by(&IndexKey::Release(release.clone()));
    let earlier = effect.iter().flat_map(|it| &it.namespaces).map(String::as_str);
    let namespaces: BTreeSet<_> =
        bindings.map(|it| &*it.target.namespace).chain([&*release.namespace]).chain(earlier).collect();
    if let Some(why) = view.unconfirmed("The change", namespaces.iter().copied()) {
        return WaitState::Waiting(why).into();
    }
    let (results, new_access) =
        (target::of_release(view, release, &namespaces), view.subject.has_new_access());
    match effect.and_then(|it| it.targets) {
        Some(had) => Item::of_removal(had, results.groups(usize::MAX), new_access),
        None => Item::of(results.installed, results.groups(usize::MAX), new_access),
    }
}

/// Returns when the controller last saw new content or a new version.
fn last_edit(status: &ReleaseStatus) -> Option<Timestamp> {
    status.changes.as_ref().and_then(|it| it.content.time.clone().max(it.version.time.clone())).map(|it| it.0)
}

/// Returns the result on the Targets of `release`.
fn delivered(view: &View<'_>, release: &CachedRelease, status: &ReleaseStatus) -> Item {
    let name = &release.meta.name;
    match &status.delivery {
        None if release.rollout.is_none() && status.targets.is_none() => by_targets(view, name, None),
        Some(it)
            if view.wanted(release).is_none_or(|wanted| wanted == it.revision)
                && it.inputs == rollout::delivery_inputs(view.cache(), release) =>
        {
            let (began, mut groups) = (view.subject.time.or(last_edit(status)), it.groups.clone());
            // A cluster that has fallen silent since may have been cut off by the change.
            for group in
                groups.iter_mut().filter(|it| it.since.as_ref().is_some_and(|it| Some(it.0) >= began))
            {
                DeliveryResult::Waiting.as_str().clone_into(&mut group.result);
            }
            let lacks_reports =
                groups.iter().any(|it| DeliveryResult::of_group(it) == DeliveryResult::NotConfirmed);
            let mut item = Item::of(it.installed, groups, view.subject.has_new_access());
            item.states = status.summary.as_ref().and_then(|it| it.workloads);
            if lacks_reports && release.rollout.is_none() {
                item.verdict = item.verdict.and(target::without_reports(view, name));
            }
            item
        }
        _ => WaitState::Waiting(UNPROCESSED.to_owned()).into(),
    }
}

/// Returns what `Deliverable` adds to the Targets in `item`. A Target without a report only says through that what it holds.
fn held(view: &View<'_>, status: &ReleaseStatus, item: &Item) -> WaitState {
    let Some(hold) = condition::find(&status.conditions, deliverable::TYPE) else { return WaitState::Done };
    match Need::of(&hold.reason) {
        _ if hold.reason == deliverable::NOT_ACCEPTED => WaitState::Failing(describe(hold)),
        Some(Need::Confirmation) => WaitState::Waiting(describe(hold)),
        _ if item.has_exceptions() => WaitState::Done,
        Some(need) if need.is_stuck() && !view.subject.has_new_access() => WaitState::Failing(describe(hold)),
        _ => WaitState::Waiting(describe(hold)),
    }
}

/// Judges a Release with the version that it has.
fn judge_stored(view: &View<'_>, release: &CachedRelease, status: &ReleaseStatus) -> Item {
    let name = &release.meta.name;
    if status.observed_generation != Some(release.meta.generation) {
        return WaitState::Waiting(UNPROCESSED.to_owned()).into();
    }
    let ready = prepared(view, release);
    if ready != WaitState::Done {
        return ready.into();
    }
    let (mut item, stages) = (delivered(view, release, status), rolled_out(view, release));
    let is_written = view.subject.objects.contains_key(&Key::own("Release", name));
    let on_targets = match std::mem::take(&mut item.verdict) {
        // An open rollout decides what a failure means.
        _ if stages != WaitState::Done => stages,
        // Another object may be the correction, and the status may not show that yet.
        WaitState::Failed(why) if !is_written => WaitState::Failing(why),
        // A hold says more about a wait than the Targets do.
        verdict @ WaitState::Waiting(_) => held(view, status, &item).and(verdict),
        verdict => verdict.and(held(view, status, &item)),
    };
    let is_bound = view.cache().release_bindings.count(&IndexKey::Release(name.clone())) > 0;
    let reach = if is_written && !is_bound { unbound(view, name) } else { WaitState::Done };
    let drift =
        view.details.get(&Object::new("Release", name)).and_then(Details::drift).filter(|_| is_written);
    item.is_untested = release.rollout.is_none() && is_written && item.has_installed();
    let summary = condition::find(&status.conditions, installed::TYPE);
    if on_targets.is_failure()
        && summary.is_some_and(|it| it.reason == installed::FAILED && view.is_older(it))
    {
        item.remarks.push(format!("It fails on clusters{OLDER}"));
    }
    let is_undone = status
        .rollout
        .as_ref()
        .is_some_and(|it| it.target_edits.is_none() && rollout::withdrawal(it, &it.revision).is_some());
    if is_undone
        && last_edit(status)
            .zip(view.subject.time)
            .is_some_and(|(edit, run)| edit.as_second() < run.as_second())
    {
        item.remarks.push(format!("Its last change was undone{OLDER}"));
    }
    item.verdict = drift.map_or(WaitState::Done, WaitState::Failed).and(on_targets).and(reach);
    item
}

/// Returns the result of a Release that is gone, or is being deleted.
fn judge_missing(view: &View<'_>, name: &ObjectName) -> Item {
    if let Some(key) = referrer(view, name) {
        return WaitState::Failing(format!(
            "It does not exist: create it, or correct spec.releaseRef of {key}"
        ))
        .into();
    }
    by_targets(view, name, view.subject.objects.get(&Key::own("Release", name)).map(|it| &it.effect))
}

/// Returns the result of the Release `name`.
pub(super) fn judge(view: &View<'_>, name: &ObjectName) -> Item {
    let Some(release) = view.cache().releases.get(name).filter(|it| !it.meta.terminating) else {
        return judge_missing(view, name);
    };
    let status = release.status.get();
    let (wanted, range) =
        (view.subject.chart_version.as_ref(), release.chart.as_ref().map(|it| &*it.source.version));
    // What has become of another version does not matter.
    let mut item = match wanted.map_or(Arrival::Chosen, |it| it.arrival(range, &status)) {
        Arrival::Chosen => judge_stored(view, release, &status),
        Arrival::Awaited(why) => return WaitState::Waiting(why).into(),
        Arrival::Overtaken(why) | Arrival::Excluded(why) => return WaitState::Failed(why).into(),
    };
    let chart = status.chart.filter(|it| Some(&*it.range) == range);
    // A commit says which exact version it means.
    let needs_name = chart.as_ref().filter(|it| view.subject.is_named || it.range != it.version);
    item.remarks.extend(needs_name.map(|it| version::judged(it, wanted.is_some())));
    item.chart_version = chart.map(|it| it.version);
    item
}

/// Returns a note about the failure of a Release that `wait` does not follow.
pub(super) fn note(view: &View<'_>, release: &CachedRelease) -> Option<String> {
    let (name, status) = (&release.meta.name, release.status.get());
    // Only the Targets could add to the status of a Release without a result, and they are many.
    let verdict = if status.delivery.is_some() {
        judge_stored(view, release, &status).verdict
    } else {
        prepared(view, release)
    };
    Some(format!(
        "Release {name} has an unrelated failure. {}",
        verdict.message().filter(|_| verdict.is_failure())?
    ))
}
