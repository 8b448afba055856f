//! The workloads whose objects each Target has after a change, so that a new object can be compared with theirs.

use std::collections::BTreeMap;
use std::sync::Arc;

use solar_core::naming::object::ObjectName;
use solar_review::{Resident, Stay};

use crate::changes::{Action, Groups};
use crate::workloads::Workload;
use crate::world::{Installations, TargetOutcome};

pub(super) struct Residents<'a> {
    before: &'a Installations,
    /// What happens to each workload that changes, by Target and unique name.
    changed: BTreeMap<(&'a str, &'a str), Action>,
    /// The names of the Releases.
    names: BTreeMap<&'a ObjectName, Arc<str>>,
    /// All jobs of a Target share one list.
    by_target: BTreeMap<&'a ObjectName, Arc<[Resident]>>,
}

impl<'a> Residents<'a> {
    pub fn of(groups: &'a Groups, before: &'a Installations) -> Self {
        let mut changed = BTreeMap::new();
        for (change, targets) in groups {
            if !matches!(change.action, Action::Blocked | Action::Unblocked) {
                changed.extend(targets.iter().map(|target| ((&**target, &*change.workload), change.action)));
            }
        }
        Self { before, changed, names: BTreeMap::new(), by_target: BTreeMap::new() }
    }

    pub fn on(&mut self, outcome: &'a TargetOutcome) -> Arc<[Resident]> {
        let name = &outcome.target.meta.name;
        if let Some(known) = self.by_target.get(name) {
            return known.clone();
        }
        let target = name.to_string();
        let action = |workload: &Workload| self.changed.get(&(&*target, &*workload.unique_name)).copied();
        let mut stays = Vec::new();
        for workload in outcome.running() {
            stays.push((workload, if action(workload).is_some() { Stay::Arrives } else { Stay::Runs }));
        }
        for earlier in self.before.earlier(&outcome.target).into_iter().flat_map(TargetOutcome::running) {
            match action(earlier) {
                Some(Action::Keep) => stays.push((earlier, Stay::IsKept)),
                Some(Action::Upgrade | Action::Uninstall) => stays.push((earlier, Stay::IsReplaced)),
                _ => {}
            }
        }
        let mut all = Vec::new();
        for (workload, stay) in stays {
            let release =
                self.names.entry(&workload.release).or_insert_with(|| workload.release.to_string().into());
            all.push(Resident { release: release.clone(), side: workload.side(), stay });
        }
        self.by_target.entry(name).or_insert(all.into()).clone()
    }
}
