//! Decides for each workload without a bound Release, and for each that gives way, whether its removal may go ahead.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::facts::{Facts, Unwatched};
use super::limit::{self, UninstallPermission};
use super::outcome::Bound;
use super::slot::{Binding, Slot};
use super::{doubts, kept_kinds};
use crate::delivery::hold_reason::HoldReason;
use crate::naming::object::ObjectName;
use crate::relations::share::Share;
use crate::render_task::InstalledRelease;
use crate::targets::base::held::Cause;
use crate::targets::base::plan::Missing;
use crate::targets::base::timers::Timers;
use crate::time::retry;

/// A removal waits at most this many removal delays for later ones, with which it would share a chart.
const MAX_DELAYS: u32 = 5;

/// How far a removal has come. The first that applies counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// A person has confirmed it.
    Confirmed,
    /// A chart has begun it.
    Begun,
    /// A restore may have caused it, so only a person can release it.
    MaybeRestored,
    /// The limit has stopped it, so only a person can release it.
    Stopped,
    /// It waits for the removal delay.
    Delayed,
    /// It has waited.
    Due,
}

/// What follows for a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Gate {
    /// It goes ahead.
    Open,
    /// It goes ahead if it passes the [last checks](Departure::last_checks), which are costly.
    LastChecks,
    /// The workload stays because of its obstacle.
    Obstacle,
    /// It stays because of the limit.
    TooMany,
    /// It stays because of a possible restore.
    MaybeRestored,
    /// It stays until the delay is over.
    Delay,
}

/// `obstacle` is `Needed`, or else a [doubt](doubts). A confirmation overrules a doubt, but not a dependent.
fn gate(obstacle: Option<Cause>, progress: Progress) -> Gate {
    match (obstacle, progress) {
        (Some(Cause::Needed), _) => Gate::Obstacle,
        (_, Progress::Confirmed) | (None, Progress::Begun) => Gate::Open,
        (_, Progress::Stopped) => Gate::TooMany,
        (Some(_), _) => Gate::Obstacle,
        (None, Progress::MaybeRestored) => Gate::MaybeRestored,
        (None, Progress::Delayed) => Gate::Delay,
        (None, Progress::Due) => Gate::LastChecks,
    }
}

/// A workload in the newest chart that no bound Release continues.
pub(super) struct Departure<'a> {
    pub(super) entry: &'a InstalledRelease,
    pub(super) release: &'a ObjectName,
    /// Why it stays; `None` if its removal goes ahead.
    pub(super) hold: Option<(Cause, String)>,
    /// Whether the Target has found it, and so has not seen a person unbind or displace it.
    pub(super) may_be_from_restore: bool,
    /// Whether it stays as a plain Helm release.
    pub(super) is_kept: bool,
    /// Whether the actor has to read the bindings in namespaces that are not watched first.
    pub(super) needs_unwatched: bool,
    /// When its removal delay is over, once that has begun.
    pub(super) delay_ends: Option<Timestamp>,
    /// The Release to which it gives way.
    winner: Option<&'a ObjectName>,
    obstacle: Option<(Cause, String)>,
    progress: Progress,
}

/// Decides about each workload that would leave.
pub(super) fn of_each<'a>(facts: &Facts<'a>, bound: &[Bound<'a>], timers: &mut Timers) -> Vec<Departure<'a>> {
    let mut all: Vec<_> = facts.slots.iter().filter_map(|slot| Departure::of(facts, slot)).collect();
    if all.is_empty() {
        return all;
    }
    let dependents = dependents(facts, bound);
    for it in &mut all {
        it.obstacle = it.needed(facts, bound, &dependents).or_else(|| doubts::about(facts, bound, it.entry));
    }
    // A namespace that is restored may get its Registry back shortly before its bindings. So the delay only begins with the Registry.
    if facts.has_registry {
        run_delays(facts, &mut all, timers);
    }
    for it in &mut all {
        it.hold = match gate(it.obstacle.as_ref().map(|(cause, _)| *cause), it.progress) {
            Gate::Open => None,
            Gate::LastChecks => it.last_checks(facts, timers),
            Gate::Obstacle => it.obstacle.clone(),
            Gate::TooMany => Some(it.too_many()),
            Gate::MaybeRestored => Some(it.maybe_restored()),
            Gate::Delay => Some(it.delayed(facts)),
        };
    }
    keep_dependencies(facts, &mut all);
    all
}

/// The bound Releases that depend on each unique name.
type Dependents<'a> = BTreeMap<String, Vec<&'a ObjectName>>;

/// Returns the dependents by their specs, and by the entries that they keep. A name that an accepted Release has is left out, because
/// that Release serves them.
fn dependents<'a>(facts: &Facts<'_>, bound: &[Bound<'a>]) -> Dependents<'a> {
    let mut dependents = Dependents::new();
    for it in bound {
        let wanted =
            it.accepted().iter().flat_map(|it| it.depends_on).map(|it| it.name.clone()).collect::<Vec<_>>();
        let keeps_entry = it.is_held() || it.accepted().is_none();
        let kept = it.last.filter(|_| keeps_entry).map(|last| last.entry().depends_on).unwrap_or_default();
        for name in wanted.into_iter().chain(kept) {
            dependents.entry(name).or_default().push(it.release);
        }
    }
    for name in facts.taken_names() {
        dependents.remove(name);
    }
    dependents
}

/// Times the removals that only wait for the delay. Each new one restarts it for all, so that one commit makes one chart.
fn run_delays(facts: &Facts<'_>, all: &mut [Departure<'_>], timers: &mut Timers) {
    let timer = |it: &Departure<'_>| Missing::Release(it.entry.name.clone());
    let timed: Vec<_> =
        all.iter_mut().filter(|it| it.obstacle.is_none() && it.progress == Progress::Delayed).collect();
    let shortest = timed.iter().map(|it| facts.clock.missing_for(&timer(it))).min().unwrap_or_default();
    for it in timed {
        let left = delay_left(facts.clock.missing_for(&timer(it)), shortest, facts.clock.removal_delay);
        timers.add(timer(it), left);
        it.delay_ends = facts.clock.now.checked_add(left).ok().filter(|_| !left.is_zero());
        if left.is_zero() {
            it.progress = Progress::Due;
        }
    }
}

/// Returns how much longer a removal waits that has `waited`, while the latest one has waited for `shortest`.
fn delay_left(waited: Duration, shortest: Duration, delay: Duration) -> Duration {
    delay.saturating_sub(shortest).min((delay * MAX_DELAYS).saturating_sub(waited))
}

/// Holds each workload on which an unbound one depends that stays.
fn keep_dependencies(facts: &Facts<'_>, all: &mut [Departure<'_>]) {
    if all.is_empty() {
        return;
    }
    let taken = facts.taken_names();
    let mut staying: Vec<_> =
        all.iter().filter(|it| it.hold.is_some()).map(|it| (it.release, it.entry)).collect();
    while let Some((dependent, entry)) = staying.pop() {
        for name in entry.entry().depends_on.iter().filter(|name| !taken.contains(name.as_str())) {
            let going = all.iter_mut().find(|it| *it.entry.name == **name && it.hold.is_none());
            if let Some(dependency) = going.filter(|it| facts.fleet.may_keep(dependent, it.release)) {
                dependency.hold = Some(needed_by(dependent));
                staying.push((dependency.release, dependency.entry));
            }
        }
    }
}

/// Holds each workload that gives way to a Release which a later rule has held.
pub(super) fn await_winners(facts: &Facts<'_>, bound: &[Bound<'_>], all: &mut [Departure<'_>]) {
    let is_held = |winner: &&ObjectName| bound.iter().any(|it| it.release == *winner && it.is_held());
    for it in all.iter_mut().filter(|it| it.hold.is_none()) {
        // With `GivesWay`, the status still announces the removal, as `maxUninstalls` demands. `Needed` would withdraw that, and two
        // workloads that give way to one Release would never both be ready to go.
        it.hold = it.winner.filter(is_held).map(|winner| (Cause::GivesWay, held_winner(winner)));
    }
    keep_dependencies(facts, all);
}

impl<'a> Departure<'a> {
    fn of(facts: &Facts<'a>, slot: &'a Slot<'a>) -> Option<Self> {
        let winner = match slot.binding {
            Binding::Accepted(_) | Binding::Unaccepted(_) => return None,
            Binding::GivesWay(winner) => Some(winner),
            Binding::Absent => None,
        };
        let (entry, release) = (slot.last.filter(|it| !it.presence().is_dropped())?, &slot.release);
        let may_be_from_restore = facts.past.provenance.has_found(entry);
        let progress = if facts.target.confirmation_of(&entry.identity).is_some() {
            Progress::Confirmed
        } else if entry.presence().has_begun_removal() {
            Progress::Begun
        } else if may_be_from_restore {
            Progress::MaybeRestored
        } else if facts.target.hold_of(release) == Some(HoldReason::TooManyUninstalls) {
            Progress::Stopped
        } else {
            Progress::Delayed
        };
        // In doubt a workload is kept, so the spec counts even if no chart of this Target has it yet.
        let is_kept = entry.entry().keep || facts.fleet.release(release).is_some_and(|it| it.keeps_workload);
        Some(Self {
            entry,
            release,
            hold: None,
            may_be_from_restore,
            is_kept,
            needs_unwatched: false,
            delay_ends: None,
            winner,
            obstacle: None,
            progress,
        })
    }

    /// Returns whether a person has confirmed its removal.
    pub(super) fn is_confirmed(&self) -> bool {
        self.progress == Progress::Confirmed
    }

    /// Returns the hold if a bound Release depends on it, or if the Release to which it gives way would not be delivered.
    fn needed(
        &self,
        facts: &Facts<'_>,
        bound: &[Bound<'_>],
        dependents: &Dependents<'_>,
    ) -> Option<(Cause, String)> {
        let mut dependents = dependents.get(&*self.entry.name).into_iter().flatten();
        if let Some(dependent) = dependents.rfind(|it| facts.fleet.may_keep(it, self.release)) {
            return Some(needed_by(dependent));
        }
        let winner = self.winner?;
        // If it left for a winner that is held, the cluster would run neither of them.
        let is_delivered = bound.iter().any(|it| it.release == winner && !it.is_held());
        (!is_delivered).then(|| (Cause::Needed, held_winner(winner)))
    }

    /// Looks for a binding that the cache cannot show, and then at `helm.keep` and `maxUninstalls`.
    fn last_checks(&mut self, facts: &Facts<'_>, timers: &mut Timers) -> Option<(Cause, String)> {
        let still_bound = match facts.fleet.unwatched(self.release) {
            Unwatched::No => None,
            Unwatched::Maybe(message) => Some(message),
            Unwatched::Unread => {
                self.needs_unwatched = true;
                Some(String::new())
            }
        };
        if let Some(message) = still_bound {
            // No watch shows when that binding is deleted.
            timers.wake_after(retry::AFTER_REFUSAL);
            return Some((Cause::StillBound, message));
        }
        if self.is_kept {
            return None;
        }
        if let Some(doubt) = kept_kinds::doubt(facts, self.release, self.entry) {
            return Some(doubt);
        }
        match limit::verdict(facts, self.release, self.entry) {
            UninstallPermission::Unlimited | UninstallPermission::Within => None,
            UninstallPermission::Unannounced if facts.is_preview => None,
            // `plan` shows a new removal, and says that it needs a confirmation.
            UninstallPermission::Exceeded
                if facts.is_preview && !facts.fleet.losses(self.release, self.entry).is_announced =>
            {
                None
            }
            UninstallPermission::Unannounced => Some((Cause::Leaving, leaving(self.release))),
            UninstallPermission::Exceeded => Some(self.too_many()),
            UninstallPermission::Wrong(why) => {
                let confirm = self.confirm_command();
                Some((
                    Cause::WrongLimit,
                    format!("{why}, so its workload stays: correct the field, or run `{confirm}`"),
                ))
            }
        }
    }

    fn delayed(&self, facts: &Facts<'_>) -> (Cause, String) {
        let (change, limit) = (self.change(), limit::applying(facts, self.release, self.entry));
        if !self.is_kept && matches!(limit, Some(Ok(Share::Count(0) | Share::Percent(0)))) {
            let message =
                format!("{change}. Its workload keeps running, and its removal waits for a confirmation");
            return (Cause::ConfirmationDelay, message);
        }
        let cause = if self.winner.is_some() { Cause::GivesWay } else { Cause::Delay };
        (cause, format!("{change}. It will be removed after the removal delay"))
    }

    /// Returns why the workload would leave.
    fn change(&self) -> String {
        match self.winner {
            Some(winner) => format!("Release {} has to give way to Release {winner}", self.release),
            None => format!("Release {} was deleted, or no longer applies to the Target", self.release),
        }
    }

    fn too_many(&self) -> (Cause, String) {
        let (release, remedy, confirm) = (self.release, self.remedy(), self.confirm_command());
        let message = format!(
            "More Targets would uninstall Release {release} than maxUninstalls allows, so its workload stays: {remedy}, or run \
             `{confirm}`"
        );
        (Cause::TooManyUninstalls, message)
    }

    fn maybe_restored(&self) -> (Cause, String) {
        let (change, name, remedy, confirm) =
            (self.change(), &self.entry.name, self.remedy(), self.confirm_command());
        let message = format!(
            "{change}. The workload {name} stays, because that may only be so after a restore or a rebuild. To keep it, apply git, \
             or {remedy}. To remove it, run `{confirm}`"
        );
        (Cause::UnbindingNotSeen, message)
    }

    /// Returns how to keep the workload.
    fn remedy(&self) -> String {
        match self.winner {
            Some(winner) => format!("correct or remove Release {winner}, to which it gives way"),
            None => "put the Release back on the Target".to_owned(),
        }
    }

    fn confirm_command(&self) -> String {
        format!("solar-controller confirm-removal {}", self.release)
    }
}

fn needed_by(dependent: &ObjectName) -> (Cause, String) {
    (Cause::Needed, format!("Release {dependent} still depends on it"))
}

/// Returns the message for a Release whose removal goes ahead.
pub(super) fn leaving(release: &ObjectName) -> String {
    format!("Release {release} is being removed")
}

/// Returns the message for a Release that has to give way to `winner`.
pub(super) fn held_winner(winner: &ObjectName) -> String {
    format!(
        "It gives way to Release {winner}, but that is held. Correct that Release, or take it off the Target"
    )
}
