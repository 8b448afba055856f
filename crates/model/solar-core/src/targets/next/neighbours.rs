//! Holds the Releases that cannot go on because of another one: its dependents, and a Release that needs its unique name.

use std::collections::BTreeMap;

use super::facts::Facts;
use super::outcome::{Bound, NextEntry};
use crate::naming::object::ObjectName;
use crate::render_task::{InstalledRelease, Presence};
use crate::rollout;
use crate::targets::base::held::Cause;
use crate::targets::wanted::identities::Hold;

/// Adds holds until no further one follows from them.
pub(super) fn spread_holds(facts: &Facts<'_>, all: &mut [Bound<'_>]) {
    let has_dependencies = |it: &Bound<'_>| it.accepted().is_some_and(|it| !it.depends_on.is_empty());
    if !all.iter().any(|it| it.is_held() || has_dependencies(it)) {
        return;
    }
    loop {
        let neighbours = Neighbours::of(facts, all);
        let free = all.iter().enumerate().filter(|(_, it)| !it.is_held());
        let holds: Vec<_> =
            free.filter_map(|(position, it)| Some((position, neighbours.obstacle(it)?))).collect();
        if holds.is_empty() {
            return;
        }
        for (position, (cause, message)) in holds {
            all[position].outcome = NextEntry::Hold(cause, message);
        }
    }
}

/// The bound Releases of a Target.
struct Neighbours<'a> {
    facts: &'a Facts<'a>,
    /// The entries that none of them continues.
    unbound: Vec<&'a InstalledRelease>,
    /// Whether the unique name of one of them is unknown.
    has_unknown: bool,
    /// By unique name. An accepted Release wins a name.
    by_name: BTreeMap<&'a str, &'a Bound<'a>>,
    /// The held Releases, by the unique names of the entries that they keep.
    holders: BTreeMap<&'a str, &'a ObjectName>,
}

impl<'a> Neighbours<'a> {
    fn of(facts: &'a Facts<'a>, all: &'a [Bound<'a>]) -> Self {
        let held = all.iter().filter(|it| it.is_held());
        Self {
            facts,
            unbound: facts.unbound().collect(),
            has_unknown: all.iter().any(|it| it.may_mean_any().is_some()),
            by_name: all.iter().rev().filter_map(|it| Some((it.name?, it))).collect(),
            holders: held.filter_map(|it| Some((&*it.last?.name, it.release))).collect(),
        }
    }

    fn obstacle(&self, bound: &Bound<'_>) -> Option<(Cause, String)> {
        let accepted = bound.accepted()?;
        if let Some(&holder) = self.holders.get(accepted.unique_name) {
            let (release, unique_name) = (bound.release.clone(), accepted.unique_name.to_owned());
            let hold = Hold::NameInUse { release, unique_name, holder: holder.clone() };
            return Some((Cause::Contradicts, hold.to_string()));
        }
        accepted.depends_on.iter().find_map(|it| match self.by_name.get(&*it.name) {
            Some(dependency) => self.with_dependency(bound, &it.name, dependency),
            None => self.without_dependency(bound, &it.name),
        })
    }

    /// Returns why `bound` waits for its `dependency`, which is bound under the unique name `name`.
    fn with_dependency(
        &self,
        bound: &Bound<'_>,
        name: &str,
        dependency: &Bound<'_>,
    ) -> Option<(Cause, String)> {
        let (release, other) = (bound.release, dependency.release);
        if self.overtakes(bound, dependency) {
            let message = format!(
                "Release {release} waits until the rollout of its dependency, Release {other}, reaches this Target"
            );
            return Some((Cause::Waits, message));
        }
        let runs = dependency.last.is_some();
        match dependency.outcome {
            NextEntry::Deliver(_) | NextEntry::Await => None,
            NextEntry::Hold(Cause::NotAccepted, _) => Some((Cause::NoDependency, missing(release, name))),
            // Nothing is wrong with the dependency.
            NextEntry::NotReached if runs => None,
            // The dependent returns to what has run with it before.
            _ if runs && bound.is_undone(self.facts) => None,
            _ if bound.is_unchanged() => None,
            _ => Some((Cause::Waits, format!("Release {release} waits for its dependency, Release {other}"))),
        }
    }

    /// Returns whether `bound` would change a running workload ahead of the open rollout of `dependency`. No canary has run that
    /// pair. An undo never waits, nor does an expedited revision.
    fn overtakes(&self, bound: &Bound<'_>, dependency: &Bound<'_>) -> bool {
        let (Some(_), NextEntry::Deliver(_)) = (bound.last, &bound.outcome) else { return false };
        if !self.facts.fleet.is_on_its_way(dependency.release, dependency.next_revision()) {
            return false;
        }
        let keeps_revision =
            bound.last_revision().is_some() && bound.last_revision() == bound.next_revision();
        let state = self.facts.fleet.release(bound.release).and_then(|it| it.rollout);
        let goes_back = state
            .zip(bound.next_revision())
            .is_some_and(|(state, id)| id != state.stable && rollout::was_stable(state, id));
        let is_expedited =
            state.is_some_and(|it| it.expedited && Some(&*it.revision) == bound.next_revision());
        !(keeps_revision || goes_back || is_expedited || bound.is_undone(self.facts) || bound.is_unchanged())
    }

    /// Returns the hold for `bound` if no bound Release has the unique name of its dependency.
    fn without_dependency(&self, bound: &Bound<'_>, name: &str) -> Option<(Cause, String)> {
        let with_name = || self.unbound.iter().filter(|it| *it.name == *name);
        let running = with_name().find(|it| it.presence() == Presence::Running);
        // That workload is bound, and only has to give way. It stays while a Release depends on it.
        if running.is_some_and(|it| self.facts.unaccepted_of(it).is_some()) {
            return None;
        }
        // The dependent is only blamed if it has just got the name, and no renamed or unbound Release can be meant.
        let is_new = bound.last.is_some_and(|last| !last.entry().depends_on.iter().any(|it| it == name));
        let may_exist = with_name().next().is_some() || self.has_unknown;
        let cause = if is_new && !may_exist { Cause::UnknownDependency } else { Cause::NoDependency };
        Some((cause, missing(bound.release, name)))
    }
}

fn missing(release: &ObjectName, name: &str) -> String {
    format!(
        "Release {release} depends on {name}, but the Target has no Release with this unique name: add one, or correct \
         spec.dependsOn"
    )
}
