//! Decides for each bound Release by itself whether the next chart delivers it, waits for it, or holds it.

use std::collections::BTreeMap;

use solar_api::TargetValues;

use crate::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::target::base::held::Cause;
use crate::target::base::owned::Owned;
use crate::target::base::plan::Missing;
use crate::target::base::view::{Timers, View};
use crate::target::charts::chart::ChartProgress;
use crate::target::charts::release_charts::{ReleaseChart, ReleaseCharts};
use crate::target::past::record::Record;
use crate::target::past::restores::Restores;
use crate::target::wanted::baseline;
use crate::target::wanted::identities::Hold;
use crate::target::wanted::releases::{BoundRelease, Releases};
use crate::target::wanted::target_values::{Checked, Checks};
use crate::target::wanted::unaccepted::{Standing, Unaccepted};
use crate::target::wanted::workloads::Workloads;
use crate::{rollout, rollout_check};

/// What the next chart does with a bound Release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It gets a new entry, for the chart with this digest.
    Deliver(String),
    /// Its chart is on its way, and is worth waiting for.
    Await,
    /// It keeps its last entry, or stays without one. The text has the cause and the remedy.
    Hold(Cause, String),
    /// As `Hold`, because its first installation has not reached the Target.
    NotReached,
}

/// A Release that is bound to the Target, and does not give way.
pub(crate) struct Bound<'a> {
    pub(crate) release: &'a ObjectName,
    /// Its unique name, as far as it is known.
    pub(crate) name: Option<&'a str>,
    /// The entry that it continues.
    pub(crate) last: Option<&'a InstalledRelease>,
    pub(crate) accepted: Option<&'a BoundRelease>,
    pub(crate) unaccepted: Option<&'a Unaccepted>,
    pub(crate) chart: Option<&'a ReleaseChart>,
    /// What it takes from the Target.
    pub(crate) values: Option<TargetValues>,
    pub(crate) outcome: Outcome,
}

impl Bound<'_> {
    /// Returns whether it keeps its last entry, or stays without one.
    pub(crate) fn is_held(&self) -> bool {
        matches!(self.outcome, Outcome::Hold(..) | Outcome::NotReached)
    }

    /// Returns whether nothing is known about the workload that it may be meant to continue.
    pub(crate) fn may_mean_any(&self) -> bool {
        self.last.is_none() && self.unaccepted.is_some_and(|it| !it.names.is_certain)
    }

    /// Returns whether the revision of its last entry is withdrawn.
    pub(crate) fn is_undone(&self, view: &View<'_>) -> bool {
        let state = view.cache.releases.get(self.release).and_then(|it| it.rollout.as_ref()?.state.as_ref());
        let running = self.last.and_then(|last| last.revision.as_ref()).map(|it| rollout::id_in(&it.name));
        state.is_some_and(|state| state.withdrawn.iter().any(|it| Some(&*it.revision) == running))
    }

    /// Returns the id of the revision in its next entry.
    fn revision(&self) -> Option<&str> {
        let picked = self.accepted.filter(|_| !self.is_held()).and_then(|it| it.revision.as_ref());
        let name = picked.map(|it| &it.meta.name).or_else(|| self.last?.revision.as_deref())?;
        Some(rollout::id_in(&name.name))
    }

    /// Returns whether its new entry would change a running workload ahead of the open rollout of `dependency`. No canary
    /// has run that pair. An undo never waits.
    fn overtakes(&self, view: &View<'_>, dependency: &Self) -> bool {
        let (Some(last), Outcome::Deliver(_)) = (self.last, &self.outcome) else { return false };
        let other = view.cache.releases.get(dependency.release);
        let has_revision =
            last.revision.as_ref().is_some_and(|it| Some(rollout::id_in(&it.name)) == self.revision());
        let state = view.cache.releases.get(self.release).and_then(|it| it.rollout_state());
        let goes_back = state
            .zip(self.revision())
            .is_some_and(|(state, id)| id != state.stable && rollout::was_stable(state, id));
        other.is_some_and(|other| rollout::is_on_its_way(other, dependency.revision()))
            && !(has_revision || goes_back || self.is_undone(view) || self.is_unchanged(view))
    }

    /// Returns the hold for a new entry that lacks a check of its ReferenceGrant. The Target decides that by itself, because
    /// a team may write the status and the annotations of its Release.
    fn unchecked(&self, view: &View<'_>) -> Option<Outcome> {
        let bound = self
            .accepted
            .filter(|_| matches!(self.outcome, Outcome::Deliver(_)) && !view.memory.is_preview)?;
        let grant = bound.grant.as_ref()?;
        if self.last.is_some_and(|last| last.release() == *self.release) && self.is_unchanged(view) {
            return None;
        }
        let content = (&bound.release.content, &*bound.version);
        let needed = rollout_check::of_target(&bound.release, content, grant, view.target);
        let open = rollout_check::first_open(view.cache, self.release, needed)?;
        let cause = if open.has_failed() { Cause::CheckFailed } else { Cause::Unchecked };
        Some(Outcome::Hold(
            cause,
            format!("Revision {} of Release {} {open}", open.check.revision, self.release),
        ))
    }

    /// Returns whether its new entry would give the workload nothing new.
    fn is_unchanged(&self, view: &View<'_>) -> bool {
        let (Some(last), Outcome::Deliver(digest)) = (self.last, &self.outcome) else { return false };
        !last.is_unbound
            && !last.is_dropped
            && last.entry().digest == *digest
            && last.has_values(self.values.as_ref(), view.target.userdata)
    }
}

/// What is known about an accepted Release, apart from other Releases.
struct Facts<'a> {
    /// Why it can have no chart.
    obstacle: Option<(Cause, String)>,
    /// The progress of its chart; `None` while the Target has no Registry.
    chart: Option<&'a ChartProgress>,
    values: Checked,
    /// Whether it runs, and now takes other values from the Target. Only then is a missing value its own fault.
    has_new_rules: bool,
    /// Whether the next chart still waits for a cleanup that may take long.
    is_patient: bool,
}

/// Returns the outcome for an accepted Release.
fn of(Facts { obstacle, chart, values, has_new_rules, is_patient }: Facts<'_>) -> Outcome {
    use ChartProgress::{Collision, Failed, Refused, Rendered, TagBeingDeleted};
    if let Some((cause, message)) = obstacle {
        return Outcome::Hold(cause, message);
    }
    match (chart, values) {
        (Some(Failed { message, is_final: true }), _) => Outcome::Hold(Cause::Faulty, message.clone()),
        (_, Checked::Unusable(message)) if has_new_rules => Outcome::Hold(Cause::Faulty, message),
        (_, Checked::Unusable(message)) => Outcome::Hold(Cause::NoValue, message),
        (Some(Failed { message, .. } | Refused { message, .. } | Collision { message }), _) => {
            Outcome::Hold(Cause::NotPushed, message.clone())
        }
        (Some(TagBeingDeleted { cause, .. }), _) if !is_patient => {
            Outcome::Hold(Cause::Waits, format!("Its tag is still being deleted: {cause}"))
        }
        (Some(Rendered { digest }), Checked::Usable) => Outcome::Deliver(digest.clone()),
        _ => Outcome::Await,
    }
}

fn held_back(hold: &Hold) -> (Cause, String) {
    // A conflict with another Release may be the fault of that one.
    let is_own = matches!(hold, Hold::Namespace { .. } | Hold::Chart { .. } | Hold::HelmRelease { .. });
    (if is_own { Cause::HeldBack } else { Cause::Contradicts }, hold.to_string())
}

/// The results of the earlier stages of a decision.
#[derive(Clone, Copy)]
pub(crate) struct Stages<'a> {
    pub(crate) owned: &'a Owned,
    pub(crate) record: &'a Record,
    pub(crate) restores: &'a Restores,
    pub(crate) releases: &'a Releases,
    pub(crate) workloads: &'a Workloads,
    pub(crate) charts: &'a ReleaseCharts,
}

/// Returns the bound Releases, each with the outcome that it has by itself. Also returns the entries that none continues.
pub(crate) fn each<'a>(
    view: &View<'_>,
    Stages { record, releases, workloads, charts, .. }: Stages<'a>,
    checks: &mut Checks,
    timers: &mut Timers,
) -> (Vec<Bound<'a>>, Vec<&'a InstalledRelease>) {
    let mut left: Vec<Option<&InstalledRelease>> = record.entries().iter().map(Some).collect();
    let by_release: BTreeMap<_, _> =
        charts.charts.iter().map(|it| (&it.bound.release.meta.name, it)).collect();
    let mut all = Vec::new();
    for (bound, continued) in releases.accepted.iter().zip(&workloads.continued) {
        let release = &bound.release.meta.name;
        let (last, chart) = (continued.and_then(|at| left[at].take()), by_release.get(release).copied());
        let values =
            bound.release.content.per_cluster.as_ref().and_then(|it| it.wanted_from(release, view.target));
        let progress = chart.map(|chart| &chart.state.progress);
        let is_cleaned = matches!(progress, Some(ChartProgress::TagBeingDeleted { .. }));
        let patience = view.patience(release).filter(|_| is_cleaned);
        if let Some(left) = patience {
            timers.add(Missing::Chart(release.clone()), left);
        }
        let (stages, has) = (
            view.cache.releases.get(release).and_then(|it| it.rollout.as_ref()),
            last.and_then(|it| it.revision.as_deref()),
        );
        if let Some(opens) =
            stages.and_then(|it| it.missed_window(view.cache, view.target, has)?.opens(view.now))
        {
            timers.wake_after(opens.duration_since(view.now).unsigned_abs());
        }
        let outcome = of(Facts {
            obstacle: (workloads.held_back.get(release).map(held_back))
                .or_else(|| charts.lacking.get(release).cloned())
                .or_else(|| {
                    Some((
                        Cause::Contradicts,
                        baseline::objection(view, bound, last.filter(|it| !it.is_dropped))?,
                    ))
                }),
            chart: progress,
            values: values.as_ref().map_or(Checked::Usable, |wanted| checks.check(view, wanted, last)),
            has_new_rules: last.is_some_and(|last| {
                let rules = |values: &TargetValues| values.rules.clone();
                values.is_some()
                    && last.entry().target_values.as_ref().map(rules) != values.as_ref().map(rules)
            }),
            is_patient: patience.is_some(),
        });
        let is_new = last.is_none() && matches!(outcome, Outcome::Deliver(_));
        let probation = baseline::probation(view, record, bound).filter(|_| is_new);
        let outcome = probation.inspect(|left| timers.wake_after(*left)).map_or(outcome, |_| Outcome::Await);
        let (name, accepted) = (Some(bound.unique_name()), Some(bound));
        let bound = Bound { release, name, last, accepted, unaccepted: None, chart, values, outcome };
        all.push(Bound { outcome: bound.unchecked(view).unwrap_or_else(|| bound.outcome.clone()), ..bound });
    }
    let first = all.len();
    for it in &releases.unaccepted {
        let outcome = match &it.standing {
            Standing::GivesWay(_) => continue,
            Standing::Held(cause, message) => Outcome::Hold(*cause, message.clone()),
            Standing::NotReached(_) => Outcome::NotReached,
            Standing::Awaited => {
                timers
                    .add(Missing::Chart(it.release.clone()), view.patience(&it.release).unwrap_or_default());
                Outcome::Await
            }
        };
        let last =
            left.iter_mut().find_map(|entry| entry.take_if(|entry| *entry.repository == it.repository));
        let name = it.names.unique_name.as_deref().or(last.map(|entry| &*entry.name));
        let (release, unaccepted) = (&it.release, Some(it));
        all.push(Bound {
            release,
            name,
            last,
            accepted: None,
            unaccepted,
            chart: None,
            values: None,
            outcome,
        });
    }
    // A renamed Release keeps the workload that it will continue, unless the Release of that workload gives way.
    let is_bound =
        |entry: &InstalledRelease| releases.unaccepted.iter().any(|it| it.repository == *entry.repository);
    for bound in all[first..].iter_mut().filter(|bound| bound.last.is_none()) {
        let is_claimed = |entry: &mut &InstalledRelease| {
            !(entry.is_dropped || entry.is_unbound || is_bound(entry))
                && bound.unaccepted.is_some_and(|it| it.names.claim(entry))
        };
        let claimed = left.iter_mut().find_map(|entry| entry.take_if(is_claimed));
        bound.last = claimed;
    }
    (all, left.into_iter().flatten().collect())
}

/// Holds the Releases that cannot go on without a held one: its dependents, and a Release that needs its unique name. `unbound`
/// are the entries without a Release.
pub(crate) fn spread(
    view: &View<'_>,
    releases: &Releases,
    all: &mut [Bound<'_>],
    unbound: &[&InstalledRelease],
) {
    let has_dependencies =
        |it: &Bound<'_>| it.accepted.is_some_and(|it| !it.release.content.settings().depends_on.is_empty());
    if !all.iter().any(|it| it.is_held() || has_dependencies(it)) {
        return;
    }
    loop {
        // Accepted Releases come first, and win a name.
        let by_name: BTreeMap<&str, &Bound<'_>> =
            all.iter().rev().filter_map(|it| Some((it.name?, it))).collect();
        let kept = all.iter().filter(|it| it.is_held());
        let kept: BTreeMap<&str, &ObjectName> =
            kept.filter_map(|it| Some((&*it.last?.name, it.release))).collect();
        let others =
            Others { by_name, kept, releases, unbound, has_unknown: all.iter().any(Bound::may_mean_any) };
        let changes = all.iter().enumerate().filter(|(_, it)| !it.is_held());
        let changes: Vec<_> = changes.filter_map(|(at, it)| Some((at, others.obstacle(view, it)?))).collect();
        if changes.is_empty() {
            return;
        }
        for (at, (cause, message)) in changes {
            all[at].outcome = Outcome::Hold(cause, message);
        }
    }
}

/// The other workloads of a Target.
struct Others<'a> {
    by_name: BTreeMap<&'a str, &'a Bound<'a>>,
    /// The Releases that keep their entries, by the unique names of these.
    kept: BTreeMap<&'a str, &'a ObjectName>,
    releases: &'a Releases,
    unbound: &'a [&'a InstalledRelease],
    /// Whether the unique name of a bound Release is unknown.
    has_unknown: bool,
}

impl Others<'_> {
    /// Returns whether the workload `name` is bound, and only has to give way. It stays while a Release depends on it.
    fn gives_way(&self, name: &str) -> bool {
        let entry = self.unbound.iter().find(|it| *it.name == *name && !it.is_dropped && !it.is_unbound);
        entry
            .is_some_and(|entry| self.releases.unaccepted.iter().any(|it| it.repository == *entry.repository))
    }

    fn obstacle(&self, view: &View<'_>, bound: &Bound<'_>) -> Option<(Cause, String)> {
        let (accepted, release) = (bound.accepted?, bound.release);
        let unique_name = accepted.unique_name();
        if let Some(holder) = self.kept.get(unique_name) {
            let (release, holder) = (release.clone(), ObjectName::clone(holder));
            let hold = Hold::NameInUse { release, unique_name: unique_name.to_owned(), holder };
            return Some((Cause::Contradicts, hold.to_string()));
        }
        accepted.release.content.settings().depends_on.iter().find_map(|dependency| {
            let name = &*dependency.name;
            let missing = format!(
                "Release {release} depends on {name}, but the Target has no Release with this unique name: bind one, or \
                 correct spec.dependsOn"
            );
            match self.by_name.get(name) {
                Some(other) if bound.overtakes(view, other) => {
                    let waits = format!(
                        "Release {release} waits until the rollout of its dependency, Release {}, reaches this Target",
                        other.release
                    );
                    Some((Cause::Waits, waits))
                }
                Some(other) if !other.is_held() => None,
                Some(Bound { outcome: Outcome::Hold(Cause::NotAccepted, _), .. }) => Some((Cause::NoDependency, missing)),
                // Nothing is wrong with that dependency, or the dependent returns to what has run with it.
                Some(other) if other.last.is_some() && (other.outcome == Outcome::NotReached || bound.is_undone(view)) => None,
                Some(_) if bound.is_unchanged(view) => None,
                Some(other) => {
                    let waits = format!("Release {release} waits for its dependency, Release {}", other.release);
                    Some((Cause::Waits, waits))
                }
                None if self.gives_way(name) => None,
                None => {
                    // Otherwise the other Release may have been renamed, or may not be bound yet.
                    let is_new = bound.last.is_some_and(|last| !last.entry().depends_on.iter().any(|it| it == name));
                    let may_exist = self.has_unknown || self.unbound.iter().any(|it| *it.name == *name);
                    Some((if is_new && !may_exist { Cause::UnknownDependency } else { Cause::NoDependency }, missing))
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use Checked::{Unknown, Unusable, Usable};

    use super::*;

    #[test]
    fn only_a_pushed_chart_is_delivered_and_only_one_on_its_way_is_awaited() {
        let (why, retry_after) = (|| "why".to_owned(), Duration::ZERO);
        let pushed = || Some(ChartProgress::Rendered { digest: "digest".to_owned() });
        let failed = |is_final| Some(ChartProgress::Failed { message: why(), is_final });
        let cleaned = || Some(ChartProgress::TagBeingDeleted { retry_after, cause: why() });
        for (obstacle, chart, values, is_patient, expected) in [
            (None, pushed(), Usable, false, "Deliver"),
            (None, pushed(), Unknown, false, "Await"),
            (None, pushed(), Unusable(why()), false, "Hold(Faulty"),
            (Some(Cause::HeldBack), pushed(), Usable, false, "Hold(HeldBack"),
            (Some(Cause::NoPullSettings), None, Usable, false, "Hold(NoPullSettings"),
            (None, None, Usable, false, "Await"),
            (None, Some(ChartProgress::Preparing), Usable, false, "Await"),
            (None, Some(ChartProgress::Rendering), Usable, false, "Await"),
            (None, Some(ChartProgress::Rendering), Unusable(why()), false, "Hold(Faulty"),
            (None, failed(true), Usable, true, "Hold(Faulty"),
            (None, failed(false), Usable, true, "Hold(NotPushed"),
            (
                None,
                Some(ChartProgress::Refused { retry_after, message: why() }),
                Usable,
                true,
                "Hold(NotPushed",
            ),
            (None, cleaned(), Usable, true, "Await"),
            (None, cleaned(), Usable, false, "Hold(Waits"),
        ] {
            let obstacle = obstacle.map(|cause| (cause, why()));
            let found =
                of(Facts { obstacle, chart: chart.as_ref(), values, has_new_rules: true, is_patient });
            assert!(format!("{found:?}").starts_with(expected), "{chart:?}: {found:?} is not {expected}");
        }
        let facts = Facts {
            obstacle: None,
            chart: None,
            values: Unusable(why()),
            has_new_rules: false,
            is_patient: false,
        };
        assert_eq!(of(facts), Outcome::Hold(Cause::NoValue, why()));
    }
}
