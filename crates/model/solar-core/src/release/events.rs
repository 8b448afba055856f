//! Events about the troubles of a Release, with or without stages. `activity` lists them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{component_version_resolved as resolved, deliverable, installed};

use crate::reporting::condition;
use crate::reporting::event::NewEvent;

const INSTALL_FAILED_EVENT: &str = "InstallFailed";
const HELD_EVENT: &str = "Held";
const LOOKUP_FAILED_EVENT: &str = "LookupFailed";

/// Each condition with the reasons that are a trouble, and the event for its beginning.
const TROUBLES: [(&str, &[&str], &str); 3] = [
    (resolved::TYPE, &[resolved::LOOKUP_FAILED, resolved::INVALID_CHART], LOOKUP_FAILED_EVENT),
    (deliverable::TYPE, &[deliverable::HELD], HELD_EVENT),
    (installed::TYPE, &[installed::FAILED], INSTALL_FAILED_EVENT),
];

/// Returns a warning for each trouble that the `new` conditions have, and the `old` ones lack.
pub(super) fn of_troubles(old: &[Condition], new: &[Condition]) -> Vec<NewEvent> {
    let begins = |(type_, reasons, reason): (&str, &[&str], &'static str)| {
        let is_trouble = |it: &&Condition| reasons.contains(&&*it.reason);
        let trouble = condition::find(new, type_).filter(is_trouble)?;
        let note = condition::fit_text(&trouble.message, condition::MAX_NOTE);
        condition::find(old, type_).is_none_or(|it| !is_trouble(&it)).then_some(NewEvent {
            warning: true,
            reason,
            note,
        })
    };
    TROUBLES.into_iter().filter_map(begins).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reporting::condition::Wanted;

    #[test]
    fn only_the_beginning_of_a_trouble_is_an_event() {
        for (type_, old, new, expected) in [
            (installed::TYPE, installed::INSTALLING, installed::FAILED, &[INSTALL_FAILED_EVENT][..]),
            (installed::TYPE, installed::FAILED, installed::FAILED, &[]),
            (installed::TYPE, installed::FAILED, installed::INSTALLING, &[]),
            (resolved::TYPE, resolved::LOOKING_UP, resolved::LOOKUP_FAILED, &[LOOKUP_FAILED_EVENT]),
            (deliverable::TYPE, deliverable::WAITING, deliverable::HELD, &[HELD_EVENT]),
            (deliverable::TYPE, deliverable::HELD, deliverable::WAITING, &[]),
        ] {
            let [old, new] = [old, new].map(|reason| {
                let mut conditions = Vec::new();
                condition::set(
                    &mut conditions,
                    &Wanted::no(type_, reason, "why"),
                    1,
                    jiff::Timestamp::UNIX_EPOCH,
                );
                conditions
            });
            let reasons: Vec<_> = of_troubles(&old, &new).iter().map(|it| it.reason).collect();
            assert_eq!(reasons, expected, "{old:?} {new:?}");
        }
    }
}
