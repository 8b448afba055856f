//! The suspended Targets of a Release. They get nothing, not even an undo, so messages name those that lack a change.

use std::collections::BTreeMap;

use solar_api::SuspendedTarget;

use super::tally::{MAX_NAMED, listed};
use crate::naming::object::ObjectName;

/// The most suspended Targets in the status.
const MAX_LISTED: usize = 20;

/// Returns a sentence about suspended `targets` that lack a change, with the command that resumes the first few.
pub fn left_behind<'a>(targets: impl Iterator<Item = &'a ObjectName> + Clone) -> Option<String> {
    let named: Vec<_> = targets.clone().take(MAX_NAMED).map(ToString::to_string).collect();
    (!named.is_empty()).then(|| {
        format!(
            "A suspension keeps the change from {}: run `solar-controller resume {}`",
            listed(targets),
            named.join(" ")
        )
    })
}

/// The suspended Targets, each with the revision that it keeps.
#[derive(Debug, Default)]
pub(crate) struct Suspended {
    behind: BTreeMap<ObjectName, Option<String>>,
    current: BTreeMap<ObjectName, Option<String>>,
}

impl Suspended {
    pub(super) fn remove(&mut self, name: &ObjectName) {
        self.behind.remove(name);
        self.current.remove(name);
    }

    pub(super) fn insert(&mut self, name: &ObjectName, revision: Option<&str>, is_behind: bool) {
        let group = if is_behind { &mut self.behind } else { &mut self.current };
        group.insert(name.clone(), revision.map(str::to_owned));
    }

    /// Returns `status.suspended`. `rollout undo` also needs the revisions of the Targets that lack nothing yet.
    pub(crate) fn status(&self) -> Vec<SuspendedTarget> {
        let first =
            self.behind.iter().chain(self.current.iter().filter(|it| it.1.is_some())).take(MAX_LISTED);
        let record = |(name, revision): (&ObjectName, &Option<String>)| SuspendedTarget {
            target: name.to_string(),
            revision: revision.clone(),
            behind: self.behind.contains_key(name),
        };
        first.map(record).collect()
    }

    /// Returns what to append to a message. It is empty if no Target lacks a change.
    pub(crate) fn remark(&self) -> String {
        left_behind(self.behind.keys()).map(|it| format!(". {it}")).unwrap_or_default()
    }
}
