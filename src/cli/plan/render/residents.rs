//! The workloads whose objects each Target has after a change, so that a new object can be compared with theirs.

use std::collections::BTreeMap;
use std::sync::Arc;

use solar_api::names::SOURCE_FOLDER_ANNOTATION;
use solar_core::object::ObjectName;
use solar_review::{Resident, Stay};

use crate::cli::plan::changes::{Action, Groups};
use crate::cli::plan::workloads::Workload;
use crate::cli::plan::world::{Outcome, TargetOutcome};

pub(super) struct Residents<'a> {
    before: &'a Outcome,
    /// What stays of the earlier state of each workload that changes, by Target and unique name.
    changed: BTreeMap<(&'a str, &'a str), Stay>,
    /// The name and the source of each Release.
    releases: BTreeMap<&'a ObjectName, [Arc<str>; 2]>,
    /// All jobs of a Target share one list.
    by_target: BTreeMap<&'a ObjectName, Arc<[Resident]>>,
}

impl<'a> Residents<'a> {
    pub fn of(groups: &'a Groups, before: &'a Outcome, after: &'a Outcome) -> Self {
        let mut changed = BTreeMap::new();
        for (change, targets) in groups {
            let stay = match change.action {
                Action::Keep => Stay::IsKept,
                Action::Upgrade | Action::Uninstall => Stay::IsReplaced,
                Action::Install | Action::Blocked | Action::Unblocked => continue,
            };
            changed.extend(targets.iter().map(|target| ((&**target, &*change.workload), stay)));
        }
        let mut releases = BTreeMap::new();
        for (name, release) in before.releases.iter().chain(&after.releases) {
            let folder =
                release.metadata.annotations.as_ref().and_then(|it| it.get(SOURCE_FOLDER_ANNOTATION));
            let source = match (folder, &release.spec.chart) {
                (Some(folder), _) => folder.clone(),
                (None, Some(chart)) => format!("{} {}", chart.url, chart.name.as_deref().unwrap_or_default()),
                (None, None) => release.spec.component_version_ref.name.clone(),
            };
            releases.insert(name, [name.to_string().into(), source.into()]);
        }
        Self { before, changed, releases, by_target: BTreeMap::new() }
    }

    pub fn on(&mut self, outcome: &'a TargetOutcome) -> Arc<[Resident]> {
        let name = &outcome.target.meta.name;
        if let Some(known) = self.by_target.get(name) {
            return known.clone();
        }
        let resident = |workload: &Workload, stay| {
            let [release, source] = self.releases.get(&workload.release)?.clone();
            Some(Resident { release, source, side: workload.side(), stay })
        };
        let mut all: Vec<_> =
            outcome.running().into_iter().filter_map(|it| resident(it, Stay::Runs)).collect();
        let target = name.to_string();
        for earlier in self.before.earlier(&outcome.target).into_iter().flat_map(TargetOutcome::running) {
            let stay = self.changed.get(&(&*target, &*earlier.unique_name));
            all.extend(stay.and_then(|stay| resident(earlier, *stay)));
        }
        self.by_target.entry(name).or_insert(all.into()).clone()
    }
}
