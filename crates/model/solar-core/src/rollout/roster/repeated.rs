//! Recognizes a delivery that tells a Release nothing new.

use super::Roster;
use crate::delivery::{Baseline, Delivery};
use crate::naming::object::ObjectName;

impl Roster {
    /// Stores `delivery` if it changes no count, and returns it otherwise. The next update brings its stage up to date.
    pub(crate) fn insert_repeated(&mut self, target: &ObjectName, delivery: Delivery) -> Option<Delivery> {
        let counted = self.entries.get_mut(target).filter(|_| !self.received.contains_key(target));
        let counted = counted.and_then(|it| it.delivery.as_mut());
        let Some(counted) = counted.filter(|it| repeats(&delivery, it, self.basis.content.as_deref())) else {
            return Some(delivery);
        };
        if *counted != delivery && !self.stages.is_empty() {
            self.moved.insert(target.clone());
        }
        *counted = delivery;
        None
    }
}

/// Returns whether `new` has the `wanted` content in the same state as `old`. The two ignored fields change with every other
/// Release of the Target, and only the gates of an open rollout read them.
fn repeats(new: &Delivery, old: &Delivery, wanted: Option<&str>) -> bool {
    new.is_pushed
        && new.content.as_deref() == wanted
        && new.baseline == Baseline::default()
        && *old == Delivery { since: old.since, report: old.report, ..new.clone() }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::delivery::{Contact, Seen, State};

    #[test]
    fn only_the_time_and_the_report_may_differ_in_a_repeated_delivery() {
        let done = || Delivery {
            release: ObjectName::new("fleet", "web"),
            content: Some("a".into()),
            state: State::Installed,
            is_pushed: true,
            since: None,
            contact: Contact::Live,
            has_health: true,
            seen: Seen::default(),
            report: Some(1),
            baseline: Baseline::default(),
            fresh: None,
            rank: 0,
        };
        let time = Some(Timestamp::UNIX_EPOCH);
        for (new, expected) in [
            (done(), true),
            (Delivery { since: time, report: Some(2), ..done() }, true),
            (Delivery { state: State::Installing, ..done() }, false),
            (Delivery { contact: Contact::None, ..done() }, false),
            (Delivery { seen: Seen { recovered_at: time, ..Seen::default() }, ..done() }, false),
        ] {
            assert_eq!(repeats(&new, &done(), Some("a")), expected, "{new:?}");
        }
        for unfinished in [
            Delivery { is_pushed: false, ..done() },
            Delivery { content: Some("b".into()), ..done() },
            Delivery { baseline: Baseline { awaits_stages: true, ..Baseline::default() }, ..done() },
        ] {
            assert!(!repeats(&unfinished, &unfinished, Some("a")), "{unfinished:?}");
        }
    }
}
