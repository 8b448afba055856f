//! What a delivery means for a pipeline. The Release publishes that in `status.delivery`.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::DeliveryGroup;

use super::{Delivery, State};
use crate::naming::object::ObjectName;
use crate::reporting::condition::{MAX_NOTE, fit_text};
use crate::target_report::Silence;

/// The message for a Target that needs nothing but time. It does not follow the steps, because each would cost a write.
pub const UNDER_WAY: &str = "The cluster has not installed it yet";
/// The message for an unbound Target that still has the workload.
pub const LEAVING: &str = "The cluster has not removed it yet";
/// The message for a Target without an agent.
pub const NEVER_REPORTED: &str = "The cluster has never reported";
/// The most causes that a status has for one result.
const MAX_CAUSES: usize = 5;

/// How far a change has come on one Target, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeliveryResult {
    /// The cluster runs it, and is healthy.
    Installed,
    /// The cluster has never reported.
    NotConfirmed,
    /// The Target does not accept the Release.
    NotAccepted,
    /// The stages have gone on without it.
    Excused,
    /// The cluster has stopped reporting.
    Offline,
    /// It may still arrive.
    Waiting,
    /// Something keeps it from the cluster.
    Blocked,
    /// The cluster has tried it, and it fails.
    Failed,
}

impl DeliveryResult {
    const WORDS: [(Self, &str); 8] = [
        (Self::Installed, "Installed"),
        (Self::NotConfirmed, "NotConfirmed"),
        (Self::NotAccepted, "NotAccepted"),
        (Self::Excused, "Excused"),
        (Self::Offline, "Offline"),
        (Self::Waiting, "Waiting"),
        (Self::Blocked, "Blocked"),
        (Self::Failed, "Failed"),
    ];

    /// Returns the result of a group in a status. An unknown word is never a success.
    pub fn of_group(group: &DeliveryGroup) -> Self {
        Self::WORDS.into_iter().find(|(_, word)| *word == group.result).map_or(Self::Waiting, |it| it.0)
    }

    /// Returns its word in a status.
    pub fn as_str(self) -> &'static str {
        Self::WORDS[self as usize].1
    }

    /// Returns the result of `delivery` for the content with the id `wanted`, and its cause.
    pub(crate) fn of(delivery: &Delivery, wanted: &str) -> (Self, String) {
        let (result, why) = match &delivery.towards(Some(wanted)) {
            State::Refused(why) => (Self::NotAccepted, why.to_string()),
            State::Blocked(why) | State::Stopped(why) => (Self::Blocked, format!("It is held. {why}")),
            // The edit may be the correction of a failure.
            _ if delivery.is_edited() => {
                (Self::Waiting, "An edit of the Target waits for its turn".to_owned())
            }
            State::Installed => (Self::Installed, String::new()),
            State::Rendered | State::Silent(Silence::NeverReported) => {
                (Self::NotConfirmed, NEVER_REPORTED.to_owned())
            }
            State::Silent(silence) => (Self::Waiting, format!("The Target is silent. {silence}")),
            State::Suspended => match &delivery.seen.kept_failure {
                Some(why) => (Self::Blocked, why.to_string()),
                None => (Self::Waiting, "The Target is suspended".to_owned()),
            },
            State::Failed(why) if delivery.is_pushed && delivery.seen.is_tried => {
                (Self::Failed, why.to_string())
            }
            State::Failed(why) | State::Obstructed(why) if delivery.is_pushed => {
                (Self::Blocked, why.to_string())
            }
            State::Waiting(why) | State::Degraded(why) => (Self::Waiting, why.to_string()),
            State::Failed(_)
            | State::Obstructed(_)
            | State::Unhealthy(_)
            | State::Rendering
            | State::Installing => (Self::Waiting, UNDER_WAY.to_owned()),
        };
        (result, why)
    }
}

/// The results of several Targets.
#[derive(Debug, Default)]
pub struct DeliveryResults<'a> {
    /// The number of Targets that have installed the change.
    pub installed: i32,
    others: BTreeMap<DeliveryResult, BTreeMap<String, Vec<&'a ObjectName>>>,
    /// When each offline Target fell silent.
    silences: BTreeMap<&'a ObjectName, Timestamp>,
}

impl<'a> DeliveryResults<'a> {
    /// Adds the result of `target`, with its cause.
    pub fn add(&mut self, target: &'a ObjectName, (result, why): (DeliveryResult, String)) {
        if result == DeliveryResult::Installed {
            self.installed += 1;
            return;
        }
        let causes = self.others.entry(result).or_default();
        let has_room = causes.len() < MAX_CAUSES || causes.contains_key(&why);
        let why = if has_room { why } else { "Other causes: see `solar-controller status`".to_owned() };
        causes.entry(why).or_default().push(target);
    }

    /// Adds a `target` that has been silent `since` then.
    pub fn add_offline(&mut self, target: &'a ObjectName, why: String, since: Timestamp) {
        self.silences.insert(target, since);
        self.add(target, (DeliveryResult::Offline, why));
    }

    /// Returns the Targets that have not installed the change, the worst first. A group has at most `named` names.
    pub fn groups(&self, named: usize) -> Vec<DeliveryGroup> {
        let causes =
            self.others.iter().rev().flat_map(|(result, all)| all.iter().map(move |it| (result, it)));
        let groups = causes.map(|(result, (why, targets))| DeliveryGroup {
            result: result.as_str().to_owned(),
            message: fit_text(why, MAX_NOTE),
            count: i32::try_from(targets.len()).unwrap_or(i32::MAX),
            targets: targets.iter().take(named).map(ToString::to_string).collect(),
            since: targets.iter().filter_map(|it| self.silences.get(it)).max().copied().map(Time),
        });
        groups.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::DeliveryResult::{Blocked, Failed, Installed, NotAccepted, NotConfirmed, Waiting};
    use super::*;
    use crate::delivery::{Baseline, Contact, Fresh, Seen};

    #[test]
    fn only_the_wanted_content_succeeds_or_fails() {
        for (state, facts, expected) in [
            (State::Installed, "", Installed),
            (State::Installed, "other", Waiting),
            (State::Installed, "edited", Waiting),
            (State::Failed("".into()), "tried", Failed),
            (State::Failed("".into()), "tried other", Waiting),
            (State::Failed("".into()), "tried edited", Waiting),
            (State::Failed("".into()), "tried unpushed", Waiting),
            (State::Failed("".into()), "", Blocked),
            (State::Blocked("".into()), "edited", Blocked),
            (State::Unhealthy("".into()), "", Waiting),
            (State::Rendered, "", NotConfirmed),
            (State::Rendered, "other", Waiting),
            (State::Silent(Silence::UsedToReport), "", Waiting),
            (State::Suspended, "", Waiting),
            (State::Refused("".into()), "", NotAccepted),
        ] {
            let delivery = Delivery {
                release: ObjectName::new("n", "web"),
                content: Some(if facts.contains("other") { "b" } else { "a" }.into()),
                state,
                is_pushed: !facts.contains("unpushed"),
                since: None,
                contact: Contact::Live,
                has_health: true,
                seen: Seen { is_tried: facts.contains("tried"), ..Seen::default() },
                report: None,
                baseline: Baseline::default(),
                rank: 0,
                fresh: Some(Fresh { is_edited: facts.contains("edited"), ..Fresh::default() }),
            };
            assert_eq!(DeliveryResult::of(&delivery, "a").0, expected, "{:?} {facts}", delivery.state);
        }
    }

    #[test]
    fn groups_count_every_target_although_their_causes_and_names_are_limited() {
        let names: Vec<_> = (0..30).map(|it| ObjectName::new("n", it.to_string())).collect();
        let mut results = DeliveryResults::default();
        for (at, name) in names.iter().enumerate() {
            results.add(name, (if at < 10 { Failed } else { Waiting }, at.min(10).to_string()));
        }
        let groups = results.groups(3);
        let found: Vec<_> =
            groups.iter().map(|it| (DeliveryResult::of_group(it), it.count, it.targets.len())).collect();
        assert_eq!(found[4..], [(Failed, 1, 1), (Failed, 5, 3), (Waiting, 20, 3)]);
        assert_eq!(DeliveryResult::of_group(&DeliveryGroup::default()), Waiting);
    }
}
