//! The items of `status.held`: why workloads stay, and which removals the other Targets have to count.

use std::sync::Arc;

use super::departure::{self, Departure};
use super::facts::Facts;
use super::limit;
use super::outcome::{Bound, NextEntry};
use crate::naming::object::ObjectName;
use crate::targets::base::held::{Cause, Effect, Held};
use crate::targets::base::timers::Timers;
use crate::time::retry;

pub(super) fn list(
    facts: &Facts<'_>,
    bound: &[Bound<'_>],
    departures: &[Departure<'_>],
    timers: &mut Timers,
) -> Vec<Held> {
    let mut holds = Vec::new();
    for it in bound {
        if let NextEntry::Hold(cause, message) = &it.outcome {
            holds.push(Held {
                release: it.release.clone(),
                cause: *cause,
                message: message.clone(),
                identity: None,
                until: None,
            });
        }
    }
    holds.extend(bound.iter().filter_map(|it| of_loser(facts, it)));
    holds.extend(departures.iter().filter_map(|it| of_departure(facts, it)));
    add_unpushed_removals(facts, &mut holds);
    if !facts.past.provenance.is_own() {
        add_found_removals(facts, &mut holds, timers);
    }
    holds
}

/// Returns the item for a Release whose workload a held `winner` is to take over. It gets no changes either.
fn of_loser(facts: &Facts<'_>, winner: &Bound<'_>) -> Option<Held> {
    let (NextEntry::Hold(..), Some(last)) = (&winner.outcome, winner.last) else { return None };
    let mut others = facts.unaccepted.iter().filter(|it| it.release != *winner.release);
    let release = others.find(|it| it.repository == *last.repository)?.release.clone();
    Some(Held {
        release,
        cause: Cause::Needed,
        message: departure::held_winner(winner.release),
        identity: None,
        until: None,
    })
}

/// A removal that goes ahead only has an item if the other Targets have to count it.
fn of_departure(facts: &Facts<'_>, it: &Departure<'_>) -> Option<Held> {
    let (release, identity) = (it.release.clone(), it.entry.identity.clone());
    if let Some((cause, message)) = it.hold.clone() {
        let until = it.delay_ends.filter(|_| cause.meaning().effect == Effect::Delays);
        return Some(Held { release, cause, message, identity: Some(identity), until });
    }
    let counts = !it.is_kept && !it.is_confirmed() && limit::applying(facts, it.release, it.entry).is_some();
    counts.then(|| leaving(release, identity))
}

/// A removal counts by the status until the chart without the workload is pushed. From then on, the record in that chart counts.
fn add_unpushed_removals(facts: &Facts<'_>, holds: &mut Vec<Held>) {
    for entry in facts.unbound().filter(|it| it.presence().is_dropped()) {
        let release = entry.release();
        let is_unconfirmed =
            facts.past.removed().iter().any(|it| it.is_unconfirmed() && *it.identity() == *entry.identity);
        if is_unconfirmed && limit::applying(facts, &release, entry).is_some() {
            holds.push(leaving(release, entry.identity.clone()));
        }
    }
}

/// After a rebuild or a restore, no task shows the other Targets the records of the last chart. So the status repeats them.
fn add_found_removals(facts: &Facts<'_>, holds: &mut Vec<Held>, timers: &mut Timers) {
    for record in facts.past.removed().iter().filter(|it| it.counts_at(facts.clock.now.as_second())) {
        let Some(release) = record.release() else { continue };
        timers.wake_after(retry::LONGEST);
        // The removal also counts if the Release is bound again, and held for another reason.
        let is_counted =
            holds.iter().any(|it| it.release == release && limit::LEAVING.contains(&it.cause.reason()));
        if !is_counted {
            let message = format!("Release {release} was removed within the last hour");
            holds.push(Held { message, ..leaving(release, record.identity().into()) });
        }
    }
}

fn leaving(release: ObjectName, identity: Arc<str>) -> Held {
    Held {
        message: departure::leaving(&release),
        release,
        cause: Cause::Leaving,
        identity: Some(identity),
        until: None,
    }
}

/// Returns the workloads that leave or are replaced as soon as time has passed, each with whether it is kept.
pub(super) fn delayed(bound: &[Bound<'_>], staying: &[&Departure<'_>]) -> Vec<(Arc<str>, bool)> {
    let is_timed =
        |it: &Departure<'_>| it.hold.as_ref().is_some_and(|(cause, _)| cause.meaning().effect.is_leaving());
    let leaving = staying.iter().filter(|it| is_timed(it)).map(|it| (it.entry.name.clone(), it.is_kept));
    let successors = bound.iter().filter(|it| matches!(it.outcome, NextEntry::Hold(Cause::Succeeds, _)));
    leaving.chain(successors.filter_map(|it| Some((it.last?.name.clone(), false)))).collect()
}
