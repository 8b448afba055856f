//! The bootstrap chart. This folder turns the cache into facts for the rules in `next/`, and makes a chart of their result.
//!
//! | file | contains |
//! | --- | --- |
//! | this one | the facts about each accepted Release |
//! | `lookups` | the answers to what the rules ask about other objects |
//! | `record` | what the chart records about its writer and its cluster |
//! | `chart` | the version and the progress of the chart |
//! | `announcement` | the chart of a suspended Target that is a new writer, or has a revocation |

pub(super) mod announcement;
pub(super) mod chart;
mod lookups;
pub(super) mod record;

use std::time::Duration;

use self::lookups::Lookups;
use crate::naming::hash::PayloadHash;
use crate::registry::CachedRegistry;
use crate::render_task::InstalledRelease;
use crate::rollout;
use crate::targets::base::held::Cause;
use crate::targets::base::plan::Question;
use crate::targets::base::timers::{ASK_OTHERS_AFTER, Timers};
use crate::targets::base::view::View;
use crate::targets::charts::release_charts::{ReleaseChart, ReleaseCharts};
use crate::targets::next::facts::Facts;
use crate::targets::next::next_chart::{self, NextChart};
use crate::targets::next::slot::{self, AcceptedRelease, Likeness};
use crate::targets::past::Past;
use crate::targets::wanted::baseline;
use crate::targets::wanted::identities::Hold;
use crate::targets::wanted::releases::{BoundRelease, Releases};
use crate::targets::wanted::target_values::Checks;
use crate::targets::wanted::workloads::Workloads;

/// The result of the rules, and what the actor has to do for it.
pub(crate) struct Decided {
    pub(crate) next: NextChart,
    pub(crate) timers: Timers,
    /// What the actor must read before this decision counts.
    pub(crate) question: Option<Question>,
    /// The keys of the checks of values that this decision has used.
    pub(crate) checked: Vec<PayloadHash>,
}

/// Gathers the facts, and applies the rules.
pub(crate) fn decide(
    view: &View<'_>,
    registry: Option<&CachedRegistry>,
    past: &Past,
    releases: &Releases,
    workloads: &Workloads,
    charts: &ReleaseCharts,
) -> Decided {
    let (Checks { used, open }, mut timers) = (releases.checks.clone(), Timers::default());
    let lookups = Lookups::new(view, registry, releases, charts);
    let mut accepted = Vec::new();
    for (bound, &continues) in releases.accepted.iter().zip(&workloads.continued) {
        let (release, content) = (&bound.release.meta.name, &bound.release.content);
        let (last, chart) = (continues.map(|position| &past.entries()[position]), lookups.chart(release));
        if let Some(left) = until_window(view, bound, last) {
            timers.wake_after(left);
        }
        if matches!(workloads.held_back.get(release), Some(Hold::Elsewhere(_))) {
            timers.wake_after(ASK_OTHERS_AFTER);
        }
        accepted.push(AcceptedRelease {
            release,
            unique_name: bound.unique_name(),
            continues,
            revision: bound.revision.as_ref().map(|it| rollout::id_in(&it.meta.name.name)),
            depends_on: &content.settings().depends_on,
            obstacle: obstacle(view, workloads, charts, bound, last),
            chart: chart.map(|it| &it.state.progress),
            identity: chart.map(|it| &*it.assigned.identity),
            checked: bound.input.checked.clone(),
            likeness: chart.zip(last).and_then(|(chart, last)| likeness(view, chart, last)),
            has_its_values: last.is_some_and(|last| bound.input.is_in(last)),
            values: bound.input.wanted.as_ref(),
            probation: baseline::probation(view, past, bound),
            has_limits: bound.grant.is_some(),
            bound_since: bound.binding.created,
            is_binding_edited: bound.binding.meta.generation != 1,
        });
    }
    let facts = Facts {
        target: view.target,
        past,
        slots: &slot::gather(&accepted, &releases.unaccepted, past.entries()),
        unaccepted: &releases.unaccepted,
        has_registry: registry.is_some(),
        is_preview: view.memory.is_preview,
        default_limit: view.options.max_uninstalls,
        clock: view.clock(),
        fleet: &lookups,
    };
    let next = next_chart::plan(&facts, &mut timers);
    let question = if open.is_empty() {
        next.needs_unwatched.then_some(Question::UnwatchedBindings)
    } else {
        Some(Question::Userdata(open))
    };
    Decided { next, timers, question, checked: used }
}

/// Returns why an accepted Release can have no chart: because of its names, its pull secrets or its version.
fn obstacle(
    view: &View<'_>,
    workloads: &Workloads,
    charts: &ReleaseCharts,
    bound: &BoundRelease,
    last: Option<&InstalledRelease>,
) -> Option<(Cause, String)> {
    let release = &bound.release.meta.name;
    if let Some(hold) = workloads.held_back.get(release) {
        // A conflict with another Release may be the fault of that one.
        let is_own = matches!(
            hold,
            Hold::Namespace { .. } | Hold::Chart { .. } | Hold::HelmRelease { .. } | Hold::Elsewhere(_)
        );
        return Some((if is_own { Cause::HeldBack } else { Cause::Contradicts }, hold.to_string()));
    }
    if bound.input.is_unreadable {
        let why = format!(
            "The last bootstrap chart has an unreadable record of the labels and userdata for Release {release}, so its workload \
             stays as it is: roll out a change of its values, which reads the Target again"
        );
        return Some((Cause::Contradicts, why));
    }
    if let Some(lack) = charts.lacking.get(release) {
        return Some(lack.clone());
    }
    let objection = baseline::objection(view, bound, last.filter(|it| !it.presence().is_dropped()))?;
    Some((Cause::Contradicts, objection))
}

/// Compares a `chart` and the values from the Target with the entry `last`, if the Target has found that.
fn likeness(view: &View<'_>, chart: &ReleaseChart, last: &InstalledRelease) -> Option<Likeness> {
    let bound = Some(&chart.bound).filter(|_| last.is_found())?;
    let live = view.cache.releases.get(&bound.release.meta.name)?;
    let has_its_values = bound.input.is_in(last) && !bound.input.is_edited();
    if !has_its_values || !last.content().is_some_and(|it| chart.has_content(&it)) {
        return Some(Likeness::Differs);
    }
    let of_spec =
        live.version().and_then(|it| view.cache.component_versions.get(it)).map(|it| live.content.id(it));
    let is_withdrawn = live.rollout_state().is_some_and(|it| rollout::withdrawal(it, &it.revision).is_some());
    let is_of_spec = is_withdrawn || of_spec == Some(bound.release.content.id(&bound.version));
    let is_final = is_of_spec && !live.is_undecided && !chart.is_superseded;
    Some(if is_final { Likeness::Equal } else { Likeness::EqualForNow })
}

/// Returns when the window opens for which a revision of `bound` waits on this Target.
fn until_window(view: &View<'_>, bound: &BoundRelease, last: Option<&InstalledRelease>) -> Option<Duration> {
    let rollout = view.cache.releases.get(&bound.release.meta.name)?.rollout.as_ref()?;
    let window =
        rollout.missed_window(view.cache, view.target, last.and_then(|it| it.revision.as_deref()))?;
    Some(window.opens(view.now)?.duration_since(view.now).unsigned_abs())
}
