//! Decides for each workload without a bound Release whether its removal may go ahead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use solar_api::NoticedRestore;
use solar_api::conditions::accepted;

use super::limit::{self, Verdict};
use super::outcome::{Bound, Outcome, Stages};
use super::{inheritance, removal};
use crate::condition::{self, Status};
use crate::object::ObjectName;
use crate::profile::{self, CachedProfile};
use crate::reference_grant::limits;
use crate::render_task::InstalledRelease;
use crate::retry;
use crate::target::base::confirm::{self, StillBound};
use crate::target::base::held::{Cause, Held, HoldReason};
use crate::target::base::plan::Missing;
use crate::target::base::view::{Timers, View};
use crate::target::wanted::releases::{BoundRelease, repository};
use crate::target::wanted::unaccepted::Standing;

/// A removal waits at most this many removal delays for later ones, with which it would share a chart.
const MAX_DELAYS: u32 = 5;

/// How far a removal has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// A person has confirmed it.
    Confirmed,
    /// A chart has begun it.
    Begun,
    /// A restore may have caused it.
    Inherited,
    /// The limit has stopped it, so only a person can release it.
    Stopped,
    /// It waits for the removal delay.
    Delayed,
    /// It has waited.
    Due,
}

/// What keeps a workload, whatever its progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    /// A Release depends on it, or it gives way to a held Release.
    Needed,
    /// A binding may be meant for it.
    Doubt(Cause),
}

/// Returns why a workload stays, or `None` if its removal goes ahead. `limit` is only called if it matters.
fn gate(
    obstacle: Option<Obstacle>,
    progress: Progress,
    limit: impl FnOnce() -> Option<Cause>,
) -> Option<Cause> {
    match (obstacle, progress) {
        (Some(Obstacle::Needed), _) => Some(Cause::Needed),
        (_, Progress::Confirmed) | (None, Progress::Begun) => None,
        (_, Progress::Stopped) => Some(Cause::TooManyUninstalls),
        (Some(Obstacle::Doubt(cause)), _) => Some(cause),
        (None, Progress::Inherited) => Some(Cause::UnbindingNotSeen),
        (None, Progress::Delayed) => Some(Cause::Delay),
        (None, Progress::Due) => limit(),
    }
}

/// Returns how much longer a removal waits that has `waited`, while the latest one has waited for `shortest`.
fn delay_left(waited: Duration, shortest: Duration, delay: Duration) -> Duration {
    delay.saturating_sub(shortest).min((delay * MAX_DELAYS).saturating_sub(waited))
}

/// A workload without a bound Release.
pub(crate) struct Departure<'a> {
    pub(crate) entry: &'a InstalledRelease,
    pub(crate) release: ObjectName,
    /// Why it stays; `None` if its removal goes ahead.
    pub(crate) hold: Option<(Cause, String)>,
    /// Whether a restore may have unbound or displaced it.
    pub(crate) is_inherited: bool,
    /// Whether it stays as a plain Helm release.
    pub(crate) is_kept: bool,
    winner: Option<&'a ObjectName>,
    restore: Option<&'a NoticedRestore>,
    obstacle: Option<(Obstacle, String)>,
    progress: Progress,
}

/// The workloads of a Target without a bound Release.
#[derive(Default)]
pub(crate) struct Departures<'a> {
    pub(crate) all: Vec<Departure<'a>>,
    /// Whether the bindings in namespaces that are not watched have to be read first.
    pub(crate) needs_unwatched: bool,
}

/// What may make a removal a mistake.
struct Doubts<'a> {
    view: &'a View<'a>,
    successor: Option<StillBound>,
    /// For each namespace, a binding that may be meant for any of its workloads.
    unknown: BTreeMap<&'a str, &'a ObjectName>,
    /// The same for a Profile that selects the Target, and creates no binding because its Release does not exist.
    dangling: BTreeMap<&'a str, &'a CachedProfile>,
}

impl<'a> Doubts<'a> {
    fn of(view: &'a View<'a>, bound: &[Bound<'a>]) -> Self {
        let unknown = bound.iter().rev().filter(|it| it.may_mean_any()).filter_map(|it| it.unaccepted);
        let unknown = unknown.map(|it| (&*it.release.namespace, &it.binding)).collect();
        let dangling = profile::over(view.cache, &view.name().namespace).filter(|it| {
            view.cache.releases.get(&it.release).is_none()
                && !it.meta.terminating
                && profile::selects(it, Some(view.target))
        });
        let dangling = dangling.map(|it| (&*it.release.namespace, &**it)).collect();
        Self { view, successor: confirm::replaced(view.cache, view.name()), unknown, dangling }
    }

    fn about(&self, entry: &InstalledRelease) -> Option<(Cause, String)> {
        let (view, path) = (self.view, std::iter::once(&*entry.repository));
        let moved =
            || confirm::to_missing_target(view.cache, view.name(), path, |it| view.watches(&it.namespace));
        if let Some(why) = &self.successor {
            return Some((Cause::Replaced, why.to_string()));
        }
        if let Some(why) = moved() {
            return Some((Cause::StillBound, why.to_string()));
        }
        if let Some(profile) = self.dangling.get(&*entry.release().namespace) {
            let message = format!(
                "Profile {} names Release {}, which does not exist, and may be meant for the workload {}, so that stays: \
                 correct the Profile, or delete it",
                profile.meta.name, profile.release, entry.name
            );
            return Some((Cause::MaybeBound, message));
        }
        let binding = self.unknown.get(&*entry.release().namespace)?;
        let message = format!(
            "ReleaseBinding {binding} has no known unique name, and may be meant for the workload {}, so that stays: \
             correct the binding or its Release, or delete it",
            entry.name
        );
        Some((Cause::MaybeBound, message))
    }
}

/// Returns why a binding in a namespace that is not watched may be meant for `release`. `Err` if none have been read.
fn unwatched(view: &View<'_>, release: &ObjectName) -> Result<Option<String>, ()> {
    if view.watches(&release.namespace) {
        return Ok(None);
    }
    Ok(match view.memory.unwatched.as_ref().ok_or(())? {
        Ok(bindings) => {
            let binding = bindings.iter().find(|binding| binding.namespace == release.namespace);
            binding.map(|binding| StillBound::NotWatched(binding.clone()).to_string())
        }
        Err(why) => {
            Some(format!("Release {release} may be bound from a namespace that is not watched: {why}"))
        }
    })
}

/// Holds each Release that takes over the workload of an unbound one only because that is gone. Its binding may just be
/// renamed or misspelt.
pub(crate) fn delay_successors(
    view: &View<'_>,
    stages: Stages<'_>,
    bound: &mut [Bound<'_>],
    timers: &mut Timers,
) {
    let is_waiting = |it: &Bound<'_>| {
        let (Some(successor), Some(last)) = (it.accepted, it.last) else { return false };
        let is_bound = || stages.releases.unaccepted.iter().any(|other| other.repository == *last.repository);
        *last.repository != repository(view, it.release)
            && !(last.is_unbound || last.is_dropped || is_bound())
            && has_waited(view, successor, last)
    };
    let waiting: Vec<usize> = (0..bound.len()).filter(|at| is_waiting(&bound[*at])).collect();
    if waiting.is_empty() {
        return;
    }
    let doubts = Doubts::of(view, bound);
    let holds = waiting.into_iter().filter_map(|at| {
        let last = bound[at].last?;
        let delay = || {
            let message =
                format!("It replaces Release {}, unless a ReleaseBinding follows soon", last.release());
            timers.delays(view, Missing::Predecessor(last.name.clone())).then_some((Cause::Succeeds, message))
        };
        // No binding can be meant for a Release that is gone, as after a rename.
        let exists = view.cache.releases.get(&last.release()).is_some_and(|it| !it.meta.terminating);
        Some((
            at,
            doubts
                .about(last)
                .filter(|(cause, _)| exists || *cause != Cause::MaybeBound)
                .map(|(_, why)| (Cause::Waits, why))
                .or_else(delay)?,
        ))
    });
    for (at, (cause, message)) in holds.collect::<Vec<_>>() {
        if !bound[at].is_held() {
            bound[at].outcome = Outcome::Hold(cause, message);
        }
    }
}

/// Returns whether `successor` has been waiting for the name of the release `installed`. If it was bound in order to
/// replace that one, its own binding is new, or has bound the installed release before.
fn has_waited(view: &View<'_>, successor: &BoundRelease, installed: &InstalledRelease) -> bool {
    // The binding may have bound the installed release until it was edited. A binding that has waited for the name was not
    // accepted until now.
    let was_accepted = || {
        // While the delay runs, the condition is as young as the delay, whatever the clock says.
        let is_delayed = view.memory.missing.contains_key(&Missing::Predecessor(installed.name.clone()));
        if successor.binding.meta.generation == 1 || is_delayed {
            return false;
        }
        let conditions = successor.binding.shared_conditions.get();
        let accepted = condition::find(&conditions, accepted::TYPE);
        let accepted = accepted.filter(|accepted| accepted.status == Status::True.as_str());
        accepted.is_some_and(|accepted| is_old(view, accepted.last_transition_time.0.as_second()))
    };
    is_old(view, successor.binding.created) && !was_accepted()
}

/// Returns whether the removal delay has passed `since` that second. A time in the future means that the clock was set back.
pub(crate) fn is_old(view: &View<'_>, since: i64) -> bool {
    view.now.as_second().abs_diff(since) >= view.options.removal_delay.as_secs()
}

/// Decides about the `unbound` entries. Unless `may_count`, their removal delay does not begin.
pub(crate) fn plan<'a>(
    view: &View<'_>,
    stages: Stages<'a>,
    (bound, unbound): (&[Bound<'a>], &[&'a InstalledRelease]),
    may_count: bool,
    timers: &mut Timers,
) -> Departures<'a> {
    if unbound.iter().all(|entry| entry.is_dropped) {
        return Departures::default();
    }
    let (doubts, dependents) = (Doubts::of(view, bound), dependents(bound));
    let taken = taken(stages);
    let present = unbound.iter().filter(|entry| !entry.is_dropped);
    let mut all: Vec<_> = present.map(|entry| Departure::of(view, stages, entry)).collect();
    for it in &mut all {
        // A bound Release with this unique name serves the dependents.
        let dependents = dependents.get(&*it.entry.name).filter(|_| !taken.contains(&*it.entry.name));
        let may_keep = |dependent: &&&ObjectName| {
            limits::may_keep(view.cache, dependent, &it.release, &view.name().namespace)
        };
        let dependent = dependents.into_iter().flatten().rfind(may_keep);
        let is_delivered =
            |winner: &&ObjectName| bound.iter().any(|it| it.release == *winner && !it.is_held());
        it.obstacle = if let Some(dependent) = dependent {
            Some((Obstacle::Needed, format!("Release {dependent} still depends on it")))
        } else if let Some(winner) = it.winner.filter(|winner| !is_delivered(winner)) {
            Some((Obstacle::Needed, held_winner(winner)))
        } else {
            doubts.about(it.entry).map(|(cause, why)| (Obstacle::Doubt(cause), why))
        };
    }

    let is_timed =
        |it: &Departure<'_>| may_count && it.obstacle.is_none() && it.progress == Progress::Delayed;
    let timer = |it: &Departure<'_>| Missing::Release(it.entry.name.clone());
    let shortest = all.iter().filter(|it| is_timed(it)).map(|it| view.missing_for(&timer(it))).min();
    for it in all.iter_mut().filter(|it| is_timed(it)) {
        let waited = view.missing_for(&timer(it));
        let left = delay_left(waited, shortest.unwrap_or(waited), view.options.removal_delay);
        timers.add(timer(it), left);
        if left.is_zero() {
            it.progress = Progress::Due;
        }
    }
    let mut needs_unwatched = false;
    for it in &mut all {
        it.decide(view, &mut needs_unwatched, timers);
    }
    keep_dependencies(view, &mut all, &taken);
    Departures { all, needs_unwatched }
}

/// Returns the dependents of each unique name on which the `bound` Releases depend, by their specs or by the entries they keep.
fn dependents<'a>(bound: &[Bound<'a>]) -> BTreeMap<String, Vec<&'a ObjectName>> {
    let mut dependents: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for it in bound {
        let wanted = it.accepted.iter().flat_map(|it| &it.release.content.settings().depends_on);
        let kept =
            it.last.filter(|_| it.is_held() || it.accepted.is_none()).map(|last| last.entry().depends_on);
        let names = wanted.map(|dependency| dependency.name.clone()).chain(kept.into_iter().flatten());
        names.for_each(|name| dependents.entry(name).or_default().push(it.release));
    }
    dependents
}

/// Holds each workload on which an unbound one depends that stays.
fn keep_dependencies(view: &View<'_>, all: &mut [Departure<'_>], taken: &BTreeSet<&str>) {
    let mut staying: Vec<usize> = (0..all.len()).filter(|at| all[*at].hold.is_some()).collect();
    while let Some(dependent) = staying.pop() {
        for name in all[dependent].entry.entry().depends_on.iter().filter(|name| !taken.contains(&***name)) {
            let Some(at) = all.iter().position(|it| *it.entry.name == **name && it.hold.is_none()) else {
                continue;
            };
            if !limits::may_keep(
                view.cache,
                &all[dependent].release,
                &all[at].release,
                &view.name().namespace,
            ) {
                continue;
            }
            all[at].hold =
                Some((Cause::Needed, format!("Release {} still depends on it", all[dependent].release)));
            staying.push(at);
        }
    }
}

impl<'a> Departure<'a> {
    fn of(view: &View<'_>, stages: Stages<'a>, entry: &'a InstalledRelease) -> Self {
        let loser = stages.releases.unaccepted.iter().find(|it| it.repository == *entry.repository);
        let winner =
            loser.and_then(|it| if let Standing::GivesWay(to) = &it.standing { Some(to) } else { None });
        let release = loser.map_or_else(|| entry.release(), |it| it.release.clone());
        // A backup may bind a rival that was unbound since, just as it may lack a binding.
        let is_inherited = inheritance::is_inherited(view, stages, entry, winner);
        let progress = if view.target.confirmed().any(|it| *it.identity == *entry.identity) {
            Progress::Confirmed
        } else if entry.is_unbound {
            Progress::Begun
        } else if is_inherited {
            Progress::Inherited
        } else if view.target.hold_of(&release) == Some(HoldReason::TooManyUninstalls) {
            Progress::Stopped
        } else {
            Progress::Delayed
        };
        let is_kept = entry.entry().keep || removal::says_keep(view, &release);
        let restore = inheritance::open_restore(view, stages, entry, winner);
        Self { entry, release, hold: None, is_inherited, is_kept, winner, restore, obstacle: None, progress }
    }

    fn decide(&mut self, view: &View<'_>, needs_unwatched: &mut bool, timers: &mut Timers) {
        let mut message = self.obstacle.as_ref().map(|(_, why)| why.clone());
        let last_checks = || {
            let still_bound = unwatched(view, &self.release).unwrap_or_else(|()| {
                *needs_unwatched = true;
                Some(String::new())
            });
            if still_bound.is_some() {
                timers.wake_after(retry::AFTER_REFUSAL);
                message = still_bound;
                return Some(Cause::StillBound);
            }
            match (!self.is_kept).then(|| limit::verdict(view, &self.release, self.entry))? {
                Verdict::Unlimited | Verdict::Within => None,
                Verdict::Unannounced => (!view.memory.is_preview).then_some(Cause::Leaving),
                Verdict::Exceeded => Some(Cause::TooManyUninstalls),
                Verdict::Wrong(why) => {
                    let confirm = format!("solar-controller confirm-removal {}", self.release);
                    message =
                        Some(format!("{why}, so its workload stays: correct the field, or run `{confirm}`"));
                    Some(Cause::WrongLimit)
                }
            }
        };
        let cause = gate(self.obstacle.as_ref().map(|(obstacle, _)| *obstacle), self.progress, last_checks);
        let (release, name) = (&self.release, &self.entry.name);
        let confirm = format!("solar-controller confirm-removal {release}");
        let remedy = self.winner.map_or_else(
            || "bind it again".to_owned(),
            |it| format!("correct or unbind Release {it}, to which it gives way"),
        );
        self.hold = cause.map(|cause| match cause {
            Cause::TooManyUninstalls => (
                cause,
                format!(
                    "More Targets would uninstall Release {release} than maxUninstalls allows, so its workload stays: \
                     {remedy}, or run `{confirm}`"
                ),
            ),
            Cause::UnbindingNotSeen => {
                let (change, doubt) = match self.winner {
                    Some(_) => (
                        format!("Release {release} has to give way"),
                        "the conflict may come from a backup",
                    ),
                    None => (
                        format!("No ReleaseBinding names Release {release}"),
                        "its binding may only be missing after a restore or a rebuild",
                    ),
                };
                let restore = self.restore.map(|it| format!(" (a restore in {} is not over)", it.namespace));
                let restore = restore.unwrap_or_default();
                let message = format!(
                    "{change}, but the workload {name} stays, because {doubt}{restore}. To keep it, {remedy}. To remove \
                     it, run `{confirm}`"
                );
                (cause, message)
            }
            Cause::Delay if self.winner.is_some() => (Cause::GivesWay, format!("Release {release} gives way soon")),
            Cause::Delay => (cause, format!("Release {release} is removed, unless a ReleaseBinding follows soon")),
            Cause::Leaving => (cause, leaving(release)),
            _ => (cause, message.unwrap_or_default()),
        });
    }

    /// Returns whether a person has confirmed its removal.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.progress == Progress::Confirmed
    }

    /// Returns its item in the status. A removal that goes ahead only has one while other Targets must count it.
    pub(crate) fn held(&self, view: &View<'_>) -> Option<Held> {
        let counts =
            || !self.is_kept && !self.is_confirmed() && limit::of(view, &self.release, self.entry).is_some();
        let (cause, message) =
            self.hold.clone().or_else(|| counts().then(|| (Cause::Leaving, leaving(&self.release))))?;
        Some(Held {
            release: self.release.clone(),
            cause,
            message,
            identity: Some(self.entry.identity.clone()),
        })
    }
}

/// Returns the message for a Release whose removal goes ahead.
pub(crate) fn leaving(release: &ObjectName) -> String {
    format!("Release {release} is being removed")
}

/// Holds each workload that gives way to a Release which has turned out to be held.
pub(crate) fn await_winners(
    view: &View<'_>,
    stages: Stages<'_>,
    bound: &[Bound<'_>],
    departures: &mut Departures<'_>,
) {
    for it in departures.all.iter_mut().filter(|it| it.hold.is_none()) {
        let is_held = |winner: &&ObjectName| bound.iter().any(|it| it.release == *winner && it.is_held());
        // Its removal stays announced, or two workloads that give way to one Release would wait for each other.
        it.hold = it.winner.filter(is_held).map(|winner| (Cause::GivesWay, held_winner(winner)));
    }
    keep_dependencies(view, &mut departures.all, &taken(stages));
}

/// Returns the message for a Release that has to give way to `winner`.
pub(crate) fn held_winner(winner: &ObjectName) -> String {
    format!("It gives way to Release {winner}, but that is held")
}

/// Returns the unique names of the accepted Releases.
fn taken(stages: Stages<'_>) -> BTreeSet<&str> {
    stages.releases.accepted.iter().map(BoundRelease::unique_name).collect()
}

#[cfg(test)]
mod tests {
    use Progress::{Begun, Confirmed, Delayed, Due, Inherited, Stopped};

    use super::*;

    #[test]
    fn a_workload_only_leaves_after_the_delay_and_within_the_limit_or_with_a_confirmation() {
        let (needed, doubt) = (Some(Obstacle::Needed), Some(Obstacle::Doubt(Cause::MaybeBound)));
        let too_many = Some(Cause::TooManyUninstalls);
        for (obstacle, progress, limit, expected) in [
            (None, Delayed, None, Some(Cause::Delay)),
            (None, Due, None, None),
            (None, Due, too_many, too_many),
            (None, Stopped, None, too_many),
            (None, Inherited, None, Some(Cause::UnbindingNotSeen)),
            (None, Begun, too_many, None),
            (None, Confirmed, too_many, None),
            (doubt, Due, None, Some(Cause::MaybeBound)),
            (doubt, Begun, None, Some(Cause::MaybeBound)),
            (doubt, Stopped, None, too_many),
            (doubt, Confirmed, None, None),
            (needed, Due, None, Some(Cause::Needed)),
            (needed, Confirmed, None, Some(Cause::Needed)),
        ] {
            assert_eq!(gate(obstacle, progress, || limit), expected, "{obstacle:?} {progress:?} {limit:?}");
        }
    }

    #[test]
    fn removals_share_a_chart_but_each_waits_for_its_whole_delay_and_none_for_ever() {
        for (waited, shortest, left) in
            [(0, 0, 10), (10, 10, 0), (12, 4, 6), (4, 4, 6), (48, 1, 2), (50, 1, 0), (1, 1, 9)]
        {
            let [waited, shortest, delay] = [waited, shortest, 10].map(Duration::from_secs);
            assert_eq!(delay_left(waited, shortest, delay).as_secs(), left, "{waited:?} {shortest:?}");
        }
    }
}
