//! The result of a Target, from its status.

use std::collections::BTreeSet;

use solar_api::conditions::{installed, ready, releases_rendered, removing};
use solar_api::{HeldRelease, TargetStatus};
use solar_core::charts::layout;
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::delivery::reasons::Need;
use solar_core::delivery::result::DeliveryResult::{
    self, Blocked, Installed, NotConfirmed, Offline, Waiting,
};
use solar_core::delivery::result::{DeliveryResults, LEAVING, NEVER_REPORTED};
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::rollout::target_name;
use solar_core::store::table::IndexKey;
use solar_core::targets::{self, CachedTarget};

use super::item::Item;
use super::objects::UNPROCESSED;
use super::report::{OLDER, WaitState};
use super::view::View;
use crate::record::Key;

type Found = (DeliveryResult, String);

/// What is known about a Target besides its status.
#[derive(Clone, Copy, Debug, Default)]
struct Facts {
    is_suspended: bool,
    /// Whether the status describes its spec and its inputs.
    is_current: bool,
    /// Whether `Installed` has been as it is since before the commit.
    is_old: bool,
}

/// Returns whether the status of `target` describes its spec, and its inputs in the namespaces that can be read.
fn is_current(view: &View<'_>, target: &CachedTarget, status: &TargetStatus) -> bool {
    let inputs = targets::inputs(view.cache(), target, status.had_reported);
    let is_resumed = !target.suspended
        && condition::find(&status.conditions, ready::TYPE).is_some_and(|it| it.reason == ready::SUSPENDED);
    status.observed_generation >= target.meta.generation
        && !is_resumed
        && view.readable.iter().all(|it| inputs.get(&**it) == status.observed_inputs.get(&**it))
}

fn facts(view: &View<'_>, target: &CachedTarget, status: &TargetStatus) -> Facts {
    Facts {
        is_suspended: target.suspended,
        is_current: is_current(view, target, status),
        is_old: condition::find(&status.conditions, installed::TYPE).is_some_and(|it| view.is_older(it)),
    }
}

/// Returns what keeps the workloads in `status` from being final, before their charts or reports count.
fn unsettled(status: &TargetStatus) -> Option<Found> {
    let holding = |is_meant: fn(Need) -> bool| {
        let is_it = |held: &&HeldRelease| HoldReason::of(held).need().is_some_and(is_meant);
        status.held.iter().find(is_it).map(targets::message_of)
    };
    if let Some(why) = holding(Need::is_stuck) {
        return Some((Blocked, format!("It is held. {why}")));
    }
    let leaving = || {
        let removal = condition::find(&status.conditions, removing::TYPE).map_or(LEAVING, |it| &it.message);
        status.leaving.first().map(|it| format!("Release {it} is leaving. {removal}"))
    };
    let edited = || {
        status.edited.first().map(|it| format!("An edit waits for its turn in the stages of Release {it}"))
    };
    holding(|_| true).or_else(leaving).or_else(edited).map(|why| (Waiting, why))
}

fn decide(name: &ObjectName, status: &TargetStatus, facts: Facts) -> Found {
    let report = condition::find(&status.conditions, installed::TYPE);
    let is_offline =
        status.had_reported && facts.is_old && report.is_some_and(|it| it.reason == installed::SILENT);
    let has_no_release = condition::find(&status.conditions, ready::TYPE)
        .is_some_and(|it| it.reason == releases_rendered::NO_RELEASE_BINDINGS);
    let older = if facts.is_old { OLDER } else { "" };
    match (unsettled(status), report) {
        (None, _) if facts.is_suspended && facts.is_current => {
            (NotConfirmed, "The Target is suspended".to_owned())
        }
        _ if facts.is_suspended => {
            (Waiting, format!("The Target is suspended. To resume it, run `solar-controller resume {name}`"))
        }
        _ if !facts.is_current => (Waiting, UNPROCESSED.to_owned()),
        (Some((Waiting, why)), _) if is_offline => (Offline, why),
        (Some(found), _) => found,
        _ if has_no_release => (NotConfirmed, "It has no Release".to_owned()),
        _ if !targets::has_current_chart(status) => match targets::failure(&status.conditions) {
            Some(failure) => (Blocked, failure.message.clone()),
            None => (Waiting, "Its charts are not pushed yet".to_owned()),
        },
        (_, Some(it)) if it.status == "True" => (Installed, String::new()),
        (_, Some(it)) if [installed::FAILED, installed::UNHEALTHY].contains(&&*it.reason) => {
            (Blocked, format!("{}{older}", it.message))
        }
        (_, Some(it)) if is_offline => (Offline, it.message.clone()),
        (_, Some(it)) if status.had_reported || it.reason != installed::SILENT => {
            (Waiting, it.message.clone())
        }
        _ if status.had_reported => (Waiting, UNPROCESSED.to_owned()),
        _ => (NotConfirmed, NEVER_REPORTED.to_owned()),
    }
}

/// Returns the result of these Targets together.
pub(super) fn judge(view: &View<'_>, names: &BTreeSet<ObjectName>) -> Option<Item> {
    let (mut results, mut is_any) = (DeliveryResults::default(), false);
    for target in names.iter().filter_map(|it| view.cache().targets.get(it)).filter(|it| !it.meta.terminating)
    {
        let (name, status) = (&target.meta.name, target.status.get());
        let (result, why) = decide(name, &status, facts(view, target, &status));
        // No other cluster can confirm the edit of this one.
        let is_written = view.subject.objects.contains_key(&Key::own("Target", name));
        results.add(name, (if result == Offline && is_written { Waiting } else { result }, why));
        is_any = true;
    }
    is_any.then(|| Item::of(results.installed, results.groups(usize::MAX), view.subject.has_new_access()))
}

/// Returns the result of `target` for one `release`, and whether it may still have to remove that.
fn of_workload(view: &View<'_>, target: &CachedTarget, release: &ObjectName) -> (Found, bool) {
    let (name, mut status) = (&target.meta.name, target.status.get());
    // A chart path may have a shortened name.
    let path = |it: &ObjectName| layout::release_repository(&name.namespace, it);
    let is_own = |it: &str| path(&target_name(it, "")) == path(release);
    status.held.retain(|it| is_own(&it.release));
    status.leaving.retain(|it| is_own(it));
    status.edited.clear();
    let facts = facts(view, target, &status);
    let may_remove = !status.leaving.is_empty() || !facts.is_current && !target.suspended;
    (decide(name, &status, facts), may_remove)
}

/// Returns the results of a `release` whose own status has none: it is pruned, or has neither stages nor reports.
pub(super) fn of_release<'a>(
    view: &View<'a>,
    release: &ObjectName,
    namespaces: &BTreeSet<&str>,
) -> DeliveryResults<'a> {
    let (cache, mut results) = (view.cache(), DeliveryResults::default());
    let bindings = cache.release_bindings.by(&IndexKey::Release(release.clone()));
    let (refused, accepted): (Vec<_>, Vec<_>) = bindings.partition(|it| it.is_refused());
    let bound: BTreeSet<_> = accepted.iter().map(|it| &it.target).collect();
    for binding in refused.into_iter().filter(|it| !bound.contains(&it.target)) {
        results.add(
            &binding.target,
            (DeliveryResult::NotAccepted, targets::refusal(binding).unwrap_or_default()),
        );
    }
    let is_meant = |it: &&CachedTarget| namespaces.contains(&*it.meta.name.namespace) && !it.meta.terminating;
    for target in cache.targets.iter().map(AsRef::as_ref).filter(is_meant) {
        let (name, (found, may_remove)) = (&target.meta.name, of_workload(view, target, release));
        if bound.contains(name) && target.had_reported {
            // The Release has yet to count this report.
            results.add(name, (Waiting, UNPROCESSED.to_owned()));
        } else if bound.contains(name) || may_remove {
            results.add(name, found);
        }
    }
    results
}

/// Judges the Targets of `release` that have never reported. Without stages, the Release does not hear when their charts are pushed.
pub(super) fn without_reports(view: &View<'_>, release: &ObjectName) -> WaitState {
    let (cache, mut results) = (view.cache(), DeliveryResults::default());
    let bindings =
        || cache.release_bindings.by(&IndexKey::Release(release.clone())).filter(|it| !it.is_refused());
    if let Some(why) =
        view.unconfirmed("A Target without a report", bindings().map(|it| &*it.target.namespace))
    {
        return WaitState::Waiting(why);
    }
    for target in bindings().filter_map(|it| cache.targets.get(&it.target)).filter(|it| !it.had_reported) {
        results.add(&target.meta.name, of_workload(view, target, release).0);
    }
    Item::of(results.installed, results.groups(1), view.subject.has_new_access()).verdict
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_target_is_only_final_once_its_status_is_current_and_nothing_is_edited_or_leaving() {
        // The reasons of `Ready` and `Installed`, and further facts.
        for (ready, installed, words, expected) in [
            ("Ready", "UpToDate", "", Installed),
            ("Ready", "UpToDate", "stale", Waiting),
            ("Ready", "UpToDate", "edited", Waiting),
            ("Ready", "UpToDate", "leaving", Waiting),
            ("Ready", "UpToDate", "held", Blocked),
            ("Ready", "Failed", "", Blocked),
            ("Ready", "Failed", "stale", Waiting),
            ("Ready", "Failed", "edited", Waiting),
            ("Ready", "Installing", "", Waiting),
            ("Pending", "UpToDate", "", Waiting),
            ("NotFound", "UpToDate", "", Blocked),
            ("Ready", "Silent", "", Waiting),
            ("Ready", "Silent", "old", Offline),
            ("Ready", "Silent", "old leaving", Offline),
            ("Ready", "Silent", "unconnected", NotConfirmed),
            ("Ready", "", "unconnected", NotConfirmed),
            ("Ready", "", "", Waiting),
            ("Pending", "", "unconnected", Waiting),
            ("Suspended", "UpToDate", "suspended", NotConfirmed),
            ("Suspended", "UpToDate", "suspended stale", Waiting),
            ("Suspended", "UpToDate", "suspended leaving", Waiting),
        ] {
            let has = |word| words.contains(word);
            let conditions =
                [("Ready", ready), ("Installed", installed)].into_iter().filter(|it| !it.1.is_empty());
            let conditions = conditions.map(|(type_, reason)| {
                let status = if ["Ready", "UpToDate"].contains(&reason) { "True" } else { "False" };
                json!({ "type": type_, "status": status, "reason": reason, "message": "", "lastTransitionTime": "1970-01-01T00:00:00Z" })
            });
            let list = |word| Vec::from_iter(has(word).then_some("n/web"));
            let status = json!({
                "conditions": conditions.collect::<Vec<_>>(), "edited": list("edited"), "leaving": list("leaving"),
                "held": Vec::from_iter(has("held").then(|| json!({ "release": "n/web", "reason": "Faulty" }))),
                "hadReported": !has("unconnected"),
            });
            let facts =
                Facts { is_suspended: has("suspended"), is_current: !has("stale"), is_old: has("old") };
            let found = decide(&ObjectName::new("n", "a"), &serde_json::from_value(status).unwrap(), facts);
            assert_eq!(found.0, expected, "{ready} {installed} {words}");
        }
    }
}
