//! What a person should know before they let a revision into a stage.

use jiff::Timestamp;
use maud::{Markup, html};
use solar_api::StagePhase;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::counted;
use solar_core::rollout::{self, id_in};
use solar_core::store::table::IndexKey;
use solar_explain::Snapshot;
use solar_terminal::age;

use super::parts::{self, text};
use super::release;

/// The most Targets that are named.
const TARGETS: usize = 30;

/// The results of the earlier stages, and the Targets that `revision` changes in `stage`.
pub(super) fn evidence(
    snapshot: &Snapshot,
    name: &ObjectName,
    revision: &str,
    stage: &str,
    now: Timestamp,
) -> Markup {
    let cache = &snapshot.cache;
    let Some(release) = cache.releases.get(name) else { return html! {} };
    let stages = release.rollout.as_ref().and_then(|it| it.stages.as_ref().ok());
    let state = release.rollout_state().filter(|state| state.revision == revision);
    let earlier: Vec<_> = state.iter().flat_map(|it| &it.stages).take_while(|it| it.name != stage).collect();

    let bound: Vec<_> =
        cache.release_bindings.by(&IndexKey::Release(name.clone())).map(|it| &it.target).collect();
    let unseen = bound.iter().filter(|it| !snapshot.shows("Target", Some(&it.namespace))).count();
    let changes = |target: &&ObjectName| {
        let has = rollout::installed(cache, name, target).and_then(|it| it.revision.as_deref());
        let is_in_stage =
            |labels| stages.is_none_or(|stages| stages.name_in_checks(stages.of(labels)) == stage);
        cache.targets.get(target).is_some_and(|target| {
            is_in_stage(&target.labels)
                && has.is_none_or(|it| !rollout::are_alike(cache, name, &[id_in(&it.name), revision], target))
        })
    };
    let changed: Vec<_> = bound.iter().copied().filter(changes).collect();
    let total = state.and_then(|it| it.stages.iter().find(|it| it.name == stage)).map(|it| it.total);
    html! {
        h2 { "Results so far" }
        div.panel {
            @if earlier.iter().all(|it| it.done == 0) { p { "No Target of an earlier stage is known to run this revision." } }
            div.stages { @for it in &earlier { (release::stage(it)) } }
            @for record in state.iter().flat_map(|it| &it.records).filter(|it| earlier.iter().any(|stage| stage.name == it.name)) {
                p {
                    "Stage " b { (text(&record.name)) }
                    @match (&record.start_time, &record.pass_time) {
                        (Some(start), Some(end)) if record.phase == StagePhase::Passed => {
                            " passed " (parts::time(end.0, now)) ", after " (age(start.0, end.0)) "."
                        }
                        _ if record.phase == StagePhase::Passed => " has passed.",
                        _ => " has not passed yet.",
                    }
                    @if let Some(count) = record.without_health { " Health was not reported by " (count) " of its Targets." }
                }
            }
        }
        h2 { "Targets that will change" }
        @if !changed.is_empty() { p { (counted(changed.len(), "Target")) ": " (parts::some_targets(changed.iter().copied(), changed.len(), TARGETS)) } }
        @if unseen > 0 {
            p.soft {
                "You may not see " (unseen) " of the Release's Targets."
                @if let Some(total) = total { " Stage " (text(stage)) " has " (total) " in all." }
            }
        } @else if changed.is_empty() {
            p.soft { "None." }
        }
    }
}
