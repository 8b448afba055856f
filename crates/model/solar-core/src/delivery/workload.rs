//! The state of a workload in one word, measured against what its Release asks for now. All texts for people use these words.

use solar_api::WorkloadCounts;

use super::{Contact, Delivery, State};
use crate::reporting::wording::grouped;
use crate::target_report::Silence;

/// The state of a workload, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkloadState {
    /// What it runs, or is installing, is broken now.
    Failed,
    /// Its cluster has stopped reporting.
    Silent,
    /// It has been given a change, and is not there yet.
    Updating,
    /// It runs something else, and nothing is under way.
    Behind,
    /// Its charts are pushed, and its cluster has never reported.
    NotConfirmed,
    /// It runs what the Release asks for, and is healthy.
    Current,
}

impl WorkloadState {
    /// All states, the worst first.
    pub const ALL: [Self; 6] =
        [Self::Failed, Self::Silent, Self::Updating, Self::Behind, Self::NotConfirmed, Self::Current];

    /// Returns the state of the workload of `delivery`, or `None` if its Target does not accept the Release.
    ///
    /// `wanted` is the id of the content that the Release asks for. Unless the Release `has_stages`, that content is on its way to all
    /// Targets.
    pub fn of(delivery: &Delivery, wanted: Option<&str>, has_stages: bool) -> Option<Self> {
        let has_wanted = wanted.is_some() && delivery.content.as_deref() == wanted && !delivery.is_edited();
        let is_silent =
            matches!(delivery.contact, Contact::Lost(silence) if silence != Silence::NeverReported);
        Some(match &delivery.state {
            State::Refused(_) => return None,
            State::Failed(_) | State::Obstructed(_) => Self::Failed,
            _ if delivery.seen.kept_failure.is_some() => Self::Failed,
            _ if is_silent => Self::Silent,
            State::Blocked(_) | State::Stopped(_) | State::Suspended => Self::Behind,
            State::Waiting(_) if !delivery.is_pushed => Self::Behind,
            // An undo is under way, too, although it brings other content.
            State::Rendering | State::Installing => Self::Updating,
            _ if !has_wanted && (has_stages || wanted.is_none()) => Self::Behind,
            _ if !has_wanted => Self::Updating,
            State::Waiting(_) | State::Unhealthy(_) | State::Degraded(_) => Self::Updating,
            State::Rendered | State::Silent(_) => Self::NotConfirmed,
            State::Installed => Self::Current,
        })
    }

    /// Returns the state with this `word` in a status.
    pub fn named(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.as_str() == word)
    }

    /// Returns its word in a status.
    pub fn as_str(self) -> &'static str {
        self.words().0
    }

    /// Returns its words in a sentence.
    pub fn in_words(self) -> &'static str {
        self.words().1
    }

    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Failed => ("Failed", "failed"),
            Self::Silent => ("Silent", "silent"),
            Self::Updating => ("Updating", "updating"),
            Self::Behind => ("Behind", "behind"),
            Self::NotConfirmed => ("NotConfirmed", "not confirmed"),
            Self::Current => ("Current", "current"),
        }
    }

    /// Returns its number in `counts`.
    pub fn in_counts(self, counts: &mut WorkloadCounts) -> &mut i32 {
        match self {
            Self::Failed => &mut counts.failed,
            Self::Silent => &mut counts.silent,
            Self::Updating => &mut counts.updating,
            Self::Behind => &mut counts.behind,
            Self::NotConfirmed => &mut counts.not_confirmed,
            Self::Current => &mut counts.current,
        }
    }

    /// Returns the states that occur in `counts` with their numbers, the worst first.
    pub fn present(mut counts: WorkloadCounts) -> impl DoubleEndedIterator<Item = (Self, usize)> {
        let number = move |state: Self| Some((state, usize::try_from(*state.in_counts(&mut counts)).ok()?));
        Self::ALL.into_iter().filter_map(number).filter(|(_, count)| *count > 0)
    }

    /// Returns `counts` as in `2 current, 1 behind`.
    pub fn describe(counts: WorkloadCounts) -> String {
        let parts = Self::present(counts)
            .rev()
            .map(|(state, count)| format!("{} {}", grouped(count), state.in_words()));
        let text = parts.collect::<Vec<_>>().join(", ");
        if text.is_empty() { "none".to_owned() } else { text }
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::WorkloadState::{Behind, Current, Failed, NotConfirmed, Silent, Updating};
    use super::*;
    use crate::naming::object::ObjectName;

    #[test]
    fn a_workload_is_measured_against_what_its_release_asks_for() {
        let (why, since) = (|| "why".into(), Silence::Since(Timestamp::UNIX_EPOCH));
        for (state, facts, expected) in [
            (State::Installed, "", Some(Current)),
            (State::Installed, "earlier", Some(Behind)),
            (State::Installed, "earlier unstaged", Some(Updating)),
            (State::Installed, "unresolved unstaged", Some(Behind)),
            (State::Installing, "", Some(Updating)),
            (State::Installing, "earlier", Some(Updating)),
            (State::Unhealthy(why()), "", Some(Updating)),
            (State::Failed(why()), "earlier", Some(Failed)),
            (State::Failed(why()), "silent", Some(Failed)),
            (State::Silent(since), "silent", Some(Silent)),
            (State::Suspended, "silent unpushed", Some(Silent)),
            (State::Suspended, "unpushed", Some(Behind)),
            (State::Suspended, "unpushed broken", Some(Failed)),
            (State::Blocked(why()), "unpushed unstaged", Some(Behind)),
            (State::Waiting(why()), "unpushed", Some(Behind)),
            (State::Waiting(why()), "", Some(Updating)),
            (State::Rendered, "agentless", Some(NotConfirmed)),
            (State::Rendered, "agentless earlier", Some(Behind)),
            (State::Refused(why()), "", None),
        ] {
            let has = |fact| facts.split(' ').any(|it| it == fact);
            let contact = match () {
                () if has("silent") => Contact::Lost(since),
                () if has("agentless") => Contact::None,
                () => Contact::Live,
            };
            let mut delivery = Delivery {
                release: ObjectName::new("fleet", "web"),
                content: Some(if has("earlier") { "old" } else { "new" }.into()),
                state,
                is_pushed: !has("unpushed"),
                since: None,
                contact,
                has_health: true,
                seen: Default::default(),
                report: None,
                baseline: Default::default(),
                fresh: None,
                rank: 0,
            };
            delivery.seen.kept_failure = has("broken").then(why);
            let found = WorkloadState::of(&delivery, (!has("unresolved")).then_some("new"), !has("unstaged"));
            assert_eq!(found, expected, "{:?} {facts}", delivery.state);
        }
    }

    #[test]
    fn counts_name_only_the_states_that_occur() {
        let counts = WorkloadCounts { current: 1_200, behind: 2, failed: 1, ..WorkloadCounts::default() };
        assert_eq!(WorkloadState::describe(counts), "1,200 current, 2 behind, 1 failed");
        assert_eq!(WorkloadState::describe(WorkloadCounts::default()), "none");
    }
}
