//! The result of a Release, from its status and its marks.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::Gate;
use solar_api::conditions::{
    component_version_resolved, deliverable, rolled_out, settings_valid, targets_bound, values_valid,
};
use solar_core::delivery::reasons::RolloutReason;
use solar_core::naming::object::ObjectName;
use solar_core::relations::grant;
use solar_core::relations::share::Share;
use solar_core::release::{CachedRelease, shorthand};
use solar_core::reporting::condition;
use solar_core::store::table::{CachedObject as _, IndexKey};
use solar_core::targets::{self, CachedTarget};
use solar_core::{profile, rollout};
use solar_explain::Object;

use super::hidden;
use super::interest::{Way, Ways, is_affected};
use super::marks::{Mark, WorkloadProgress};
use super::objects::{Details, UNPROCESSED};
use super::report::{Item, Tally, WaitState};
use super::tables::{Rollout, Stages};
use super::view::View;
use crate::record::Key;
use solar_rollout::version::{self, Arrival};

pub(super) type Marks = BTreeMap<ObjectName, Mark>;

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
    let selector = shorthand::stored_profile(view.cache(), &release.meta.name).map(|it| &it.selector);
    let is_behind = selector != release.selector.as_deref();
    verdicts
        .chain(is_behind.then(|| WaitState::Waiting(UNPROCESSED.to_owned())))
        .fold(WaitState::Done, WaitState::and)
}

/// Returns whether the content in the spec of `release` has passed its stages. `has_edits`: an edit of a Target waits for its turn.
fn rolled_out(view: &View<'_>, release: &CachedRelease, has_edits: bool) -> WaitState {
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
        // The edit may be the correction, and the Release may not have seen it yet.
        WaitState::Failed(why) | WaitState::Failing(why) if has_edits && edits_rest => {
            WaitState::Waiting(why)
        }
        WaitState::Failed(why) if has_edits => WaitState::Failing(why),
        verdict => verdict,
    }
}

/// Returns the Targets that the stages of `release` do not wait for, each with the field that says so.
fn excuses<'a>(
    view: &View<'_>,
    release: &CachedRelease,
    marks: &'a Marks,
) -> Option<BTreeMap<&'a ObjectName, &'static str>> {
    let (cache, name) = (view.cache(), &release.meta.name);
    let spec = view.details.get(&Object::new("Release", name))?.rollout.as_ref()?;
    let (stages, state) = (release.rollout.as_ref()?.stages.as_ref().ok()?, release.rollout_state()?);
    let stage_of = |target: &ObjectName| cache.targets.get(target).map(|it| stages.of(&it.labels));
    let skips = spec.skips.iter().filter(|it| it.revision == state.revision);
    let skipped: Vec<_> = skips.map(|it| rollout::target_name(&it.target, &name.namespace)).collect();
    let (mut excused, mut claims) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for (target, mark) in marks.iter().filter(|(_, it)| it.standing >= WorkloadProgress::LongSilent) {
        let at = stage_of(target)?;
        let gate = spec.stages.get(at).and_then(|it| it.gate).unwrap_or(spec.gate);
        if mark.is_content && skipped.contains(target) {
            excused.insert(target, "a skip");
        } else if gate == Gate::Rendered && mark.is_rendered {
            excused.insert(target, "gate: Rendered");
        } else if mark.is_content && mark.standing != WorkloadProgress::Pending {
            claims.entry((at, mark.standing <= WorkloadProgress::Absent)).or_default().push(target);
        }
    }
    for ((at, is_silent), mut targets) in claims {
        let changed = marks.iter().filter(|(_, it)| {
            !matches!(
                it.standing,
                WorkloadProgress::Yields | WorkloadProgress::Refused | WorkloadProgress::Unrelated
            )
        });
        let total = changed.filter(|(target, _)| stage_of(target) == Some(at)).count();
        let offline = targets.extract_if(.., |it| marks[*it].standing == WorkloadProgress::LongSilent);
        excused.extend(offline.take(stages.offline_budget(total)).map(|it| (it, "maxOffline")));
        let Some(stage) = spec.stages.get(at) else { continue };
        let (field, budget) =
            if is_silent { ("maxSilent", &stage.max_silent) } else { ("maxFailed", &stage.max_failed) };
        if budget.as_ref().and_then(Share::parse).is_some_and(|it| targets.len() <= it.of(total)) {
            excused.extend(targets.into_iter().map(|it| (it, field)));
        }
    }
    Some(excused)
}

/// Returns the fault that keeps a changed Release from Targets, if its marks do not show one.
fn reached(view: &View<'_>, release: &CachedRelease, marks: &Marks) -> WaitState {
    let (cache, key) = (view.cache(), IndexKey::Release(release.meta.name.clone()));
    let refused = marks.values().find(|it| it.standing == WorkloadProgress::Refused);
    let conditions = release.conditions();
    let mistake =
        conditions.iter().find(|it| it.type_ == deliverable::TYPE && it.reason == deliverable::NOT_ACCEPTED);
    if let Some(mistake) = mistake.filter(|_| refused.is_some()) {
        return WaitState::Failing(describe(mistake));
    }
    let Some(first) = cache.release_bindings.by(&key).next() else {
        return unbound(view, &release.meta.name);
    };
    let is_lost = marks.values().all(|it| it.standing == WorkloadProgress::Refused)
        && cache.release_bindings.by(&key).all(|it| it.is_refused());
    targets::refusal(first)
        .filter(|_| is_lost)
        .map_or(WaitState::Done, |why| WaitState::Failing(format!("It reaches no Target: {why}")))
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

/// Sorts the Targets into `item`, and returns the worst result. While the rollout `is_open`, it decides what a failure means.
fn count(
    item: &mut Item,
    marks: &Marks,
    excused: &BTreeMap<&ObjectName, &str>,
    is_open: bool,
    has_stages: bool,
) -> WaitState {
    let is_confirmed = marks.values().any(|it| it.standing <= WorkloadProgress::Removed);
    let mut worst: Option<(&ObjectName, &Mark)> = None;
    for (target, mark) in marks {
        let excuse = excused.get(target).map(|field| {
            if mark.is_suspended { format!("{field}. {}", mark.why) } else { (*field).to_owned() }
        });
        let (tally, why) = match mark.standing {
            _ if let Some(excuse) = excuse.as_deref() => (Tally::Excused, excuse),
            WorkloadProgress::Installed => (Tally::Installed, ""),
            WorkloadProgress::Removed => (Tally::Removed, ""),
            WorkloadProgress::Unconfirmed => (Tally::NotConfirmed, "The cluster has never reported"),
            WorkloadProgress::LongSilent if is_confirmed && !(has_stages && mark.is_content) => {
                (Tally::NotConfirmed, "The cluster was already silent")
            }
            WorkloadProgress::Yields | WorkloadProgress::Refused => (Tally::NotAccepted, &*mark.why),
            WorkloadProgress::Unrelated => continue,
            WorkloadProgress::Failing | WorkloadProgress::Failed => (Tally::Failed, &*mark.why),
            _ => (Tally::Waiting, &*mark.why),
        };
        item.add(tally, target, why);
        if tally >= Tally::Waiting
            && !(is_open && mark.is_content)
            && worst.is_none_or(|it| it.1.standing < mark.standing)
        {
            worst = Some((target, mark));
        }
    }
    worst.map_or(WaitState::Done, |(target, mark)| {
        let why = format!("On Target {target}: {}", mark.why);
        let verdict = match mark.standing {
            WorkloadProgress::Failed => WaitState::Failed(why),
            WorkloadProgress::Failing => WaitState::Failing(why),
            _ => WaitState::Waiting(why),
        };
        item.worst = Some((verdict.clone(), mark.why.to_string()));
        verdict
    })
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

/// Returns the result of the Release `name`, unless the commit leaves it alone. `ways` are those that do not begin at a Target.
pub(super) fn judge(view: &View<'_>, name: &ObjectName, ways: &Ways, marks: &Marks) -> Option<Item> {
    let mut item = judge_stored(view, name, ways, marks)?;
    let Some(release) = view.cache().releases.get(name) else { return Some(item) };
    let status = release.status.get();
    let wanted = view
        .subject
        .chart_version
        .as_ref()
        .filter(|_| view.subject.objects.contains_key(&Key::own("Release", name)));
    let range = release.chart.as_ref().map(|it| &*it.source.version);
    // What has become of another version does not matter.
    match wanted.map_or(Arrival::Chosen, |it| it.arrival(range, &status)) {
        Arrival::Chosen => {}
        Arrival::Awaited(why) => return Some(WaitState::Waiting(why).into()),
        Arrival::Overtaken(why) | Arrival::Excluded(why) => return Some(WaitState::Failed(why).into()),
    }
    let chart = status.chart.filter(|it| Some(&*it.range) == range);
    // A commit says which exact version it means.
    let needs_name = chart.as_ref().filter(|it| view.subject.is_named || it.range != it.version);
    item.remark = needs_name.map(|it| version::judged(it, wanted.is_some()));
    item.chart_version = chart.map(|it| it.version);
    Some(item)
}

/// Judges the Release with the version that it has.
fn judge_stored(view: &View<'_>, name: &ObjectName, ways: &Ways, marks: &Marks) -> Option<Item> {
    let is_direct = ways.contains(&Way::Content) || ways.contains(&Way::Binding);
    let (object, mut item) = (Object::new("Release", name), Item::default());
    let unseen = if is_affected(ways) { hidden::judge(view, name, ways, &mut item) } else { WaitState::Done };
    if !is_direct
        && unseen == WaitState::Done
        && marks.values().all(|it| it.standing == WorkloadProgress::Unrelated)
    {
        return None;
    }
    if !view.snapshot.has(&object) {
        if let Some(key) = referrer(view, name) {
            let why = format!("It does not exist: create it, or correct spec.releaseRef of {key}");
            return Some(Item::from(WaitState::Failing(why)));
        }
        // Only a reference that is now corrected has led here.
        let is_pruned = view.subject.objects.contains_key(&Key::own("Release", name));
        if !is_pruned && marks.is_empty() && unseen == WaitState::Done {
            return None;
        }
    }
    let Some(release) = view.cache().releases.get(name).filter(|it| !it.meta.terminating) else {
        item.verdict = count(&mut item, marks, &BTreeMap::new(), false, false).and(unseen);
        return Some(item);
    };
    let ready = match prepared(view, release) {
        _ if view.is_unprocessed("Release", name) => WaitState::Waiting(UNPROCESSED.to_owned()),
        verdict if is_direct => verdict,
        _ => WaitState::Done,
    };
    if ready != WaitState::Done {
        return Some(Item::from(ready));
    }
    let is_first = release.rollout_state().is_none_or(|it| it.stable.is_empty());
    let stages =
        if ways.contains(&Way::Content) || is_direct && is_first || marks.values().any(|it| it.is_content) {
            rolled_out(view, release, marks.values().any(|it| it.is_edited))
        } else {
            WaitState::Done
        };
    let excused = excuses(view, release, marks).filter(|_| stages == WaitState::Done).unwrap_or_default();
    let on_targets = count(&mut item, marks, &excused, stages != WaitState::Done, release.rollout.is_some());
    item.is_untested = release.rollout.is_none()
        && marks.values().any(|it| it.is_content && it.standing == WorkloadProgress::Installed);
    let is_running = is_direct || marks.values().any(|it| it.standing == WorkloadProgress::Installed);
    let drift = view.details.get(&object).and_then(Details::drift).filter(|_| is_running);
    let reach = if is_direct { reached(view, release, marks) } else { WaitState::Done };
    item.verdict =
        drift.map_or(WaitState::Done, WaitState::Failed).and(stages).and(on_targets).and(reach).and(unseen);
    Some(item)
}

/// Says what is wrong with the Release `name` where the commit has not changed it.
pub(super) fn note(
    view: &View<'_>,
    name: &ObjectName,
    marks: &Marks,
    has_new_content: bool,
) -> Option<String> {
    let failure = marks.iter().find(|(_, it)| it.standing == WorkloadProgress::Unrelated);
    let on_target = failure.map(|(target, it)| format!("on Target {target}: {}", it.why));
    let own = || {
        let found = view.snapshot.explain(&Object::new("Release", name))?;
        (found.is_broken() && !has_new_content).then(|| format!("of its own: {}", found.message))
    };
    on_target.or_else(own).map(|it| format!("Release {name} has an unrelated failure {it}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_target_decides_unless_it_was_already_silent_or_the_rollout_is_open() {
        use WorkloadProgress::{
            Absent, Failed, Failing, Installed, LongSilent, Pending, Unconfirmed, Unrelated,
        };
        for (standings, rollout, expected) in [
            ([Installed, Unrelated], "", "Done"),
            ([Unconfirmed, Unconfirmed], "", "Done"),
            ([Installed, LongSilent], "", "Done"),
            ([Installed, LongSilent], "complete", "Waiting"),
            ([Unconfirmed, LongSilent], "", "Waiting"),
            ([Installed, Absent], "", "Waiting"),
            ([Pending, Failing], "", "Failing"),
            ([Pending, Failed], "complete", "Failed"),
            ([Pending, Failed], "open", "Done"),
        ] {
            let marks = standings.map(|standing| Mark {
                is_edited: false,
                standing,
                why: "".into(),
                is_content: true,
                is_rendered: false,
                is_suspended: false,
            });
            let marks = ["a", "b"].map(|it| ObjectName::new("n", it)).into_iter().zip(marks).collect();
            let found =
                count(&mut Item::default(), &marks, &BTreeMap::new(), rollout == "open", !rollout.is_empty());
            assert!(format!("{found:?}").starts_with(expected), "{standings:?} {rollout}: {found:?}");
        }
    }
}
