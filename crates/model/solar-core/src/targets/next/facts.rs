//! All that the rules know.

use std::collections::BTreeSet;

use solar_api::{BootstrapRelease, RolloutStatus};

use super::slot::{Binding, Slot};
use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::relations::share::Share;
use crate::render_task::InstalledRelease;
use crate::target_report::Observation;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::confirm::StillBound;
use crate::targets::base::timers::Clock;
use crate::targets::past::Past;
use crate::targets::wanted::unaccepted::Unaccepted;

/// The input of the rules.
pub(crate) struct Facts<'a> {
    pub(crate) target: &'a CachedTarget,
    pub(crate) past: &'a Past,
    /// The workloads that are bound, or that the cluster may run.
    pub(crate) slots: &'a [Slot<'a>],
    /// All bound Releases that the Target does not accept. A Release that gives way is here even if it has no slot.
    pub(crate) unaccepted: &'a [Unaccepted],
    /// Whether the Target has a Registry to push to.
    pub(crate) has_registry: bool,
    /// Whether the decision only predicts where the Target ends up, for `plan`.
    pub(crate) is_preview: bool,
    /// `maxUninstalls` for a workload that has none.
    pub(crate) default_limit: Option<Share>,
    pub(crate) clock: Clock<'a>,
    pub(crate) fleet: &'a dyn Fleet,
}

/// What a Release says now, whatever revision of it the Target has.
#[derive(Clone, Copy, Default)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct LiveRelease<'a> {
    pub(crate) is_terminating: bool,
    pub(crate) has_anti_affinity: bool,
    /// Whether its `deletionPolicy` is `Keep`.
    pub(crate) keeps_workload: bool,
    /// Its `helm.keep`.
    pub(crate) kept_kinds: &'a [String],
    pub(crate) max_uninstalls: Option<&'a str>,
    pub(crate) has_selector: bool,
    pub(crate) rollout: Option<&'a RolloutStatus>,
}

/// A check of a ReferenceGrant that a revision has not passed.
#[derive(Clone)]
pub(crate) struct OpenCheck {
    pub(crate) has_failed: bool,
    pub(crate) message: String,
}

/// Whether a binding in a namespace that is not watched may be meant for a Release.
#[derive(Clone, Default)]
pub(crate) enum Unwatched {
    #[default]
    No,
    /// The actor has to read these bindings first.
    Unread,
    /// It may, as this message says.
    Maybe(String),
}

/// How many Targets lose the workload of one Release.
#[derive(Clone, Copy, Default)]
pub(crate) struct Losses {
    /// The Targets that are about to lose it, including this Target, or that have lost it within the last hour.
    pub(crate) losing: usize,
    /// The Targets that bind the Release.
    pub(crate) bound: usize,
    /// Whether the status of this Target already tells the others that it is losing the workload.
    pub(crate) is_announced: bool,
}

/// The facts about other objects. Most are costly or rarely needed, so a rule asks for them when it gets there.
pub(crate) trait Fleet {
    /// Returns the Release, or `None` if it does not exist.
    fn release(&self, release: &ObjectName) -> Option<LiveRelease<'_>>;
    /// Returns the mark for an entry of the Release that the Target finds now.
    fn new_mark(&self, release: &ObjectName) -> String;
    /// Returns whether a person has accepted the Release since the Target has set this `mark`.
    fn is_accepted(&self, release: &ObjectName, mark: &str) -> bool;
    /// Returns whether another Target holds the Release with the reason `Restored`, or is outdated.
    fn is_held_elsewhere_after_restore(&self, release: &ObjectName) -> bool;
    /// Returns whether a selector keeps the two from running together on this Target.
    fn exclude_each_other(&self, one: &ObjectName, other: &ObjectName) -> bool;
    /// Returns whether they exclude each other, and `other` has to give way.
    fn displaces(&self, one: &ObjectName, other: &ObjectName) -> bool;
    /// Returns whether `dependent` may keep the workload of `dependency`. A team may not keep that of another.
    fn may_keep(&self, dependent: &ObjectName, dependency: &ObjectName) -> bool;
    /// Returns whether an open rollout of `release` has yet to reach this Target, which has `revision`.
    fn is_on_its_way(&self, release: &ObjectName, revision: Option<&str>) -> bool;

    /// Returns the first check that the content of an accepted Release lacks.
    fn open_check(&self, release: &ObjectName) -> Option<OpenCheck>;
    /// Returns the second since which the binding of an accepted Release says `Accepted`, if it does.
    fn accepted_since(&self, release: &ObjectName) -> Option<i64>;
    /// Returns the entry for the chart of an accepted Release. The rules fill in its other fields. `is_affected` says whether the new
    /// entry changes the workload of the `last` one.
    fn new_entry(
        &self,
        release: &ObjectName,
        last: Option<&InstalledRelease>,
        is_affected: &dyn Fn(&InstalledRelease) -> bool,
    ) -> Option<BootstrapRelease>;

    /// Returns the Target that replaces this one.
    fn successor(&self) -> Option<StillBound>;
    /// Returns a binding for the Release of `entry` that has moved from this Target to a Target that does not exist.
    fn moved_binding(&self, entry: &InstalledRelease) -> Option<StillBound>;
    /// Returns a Profile that selects this Target, and its Release in `namespace`, which does not exist.
    fn dangling_profile(&self, namespace: &str) -> Option<(&ObjectName, &ObjectName)>;
    fn unwatched(&self, release: &ObjectName) -> Unwatched;
    fn losses(&self, release: &ObjectName, entry: &InstalledRelease) -> Losses;
    /// Returns how many of the [losing](Losses::losing) Targets do not bind the Release.
    fn unbound_losers(&self, release: &ObjectName, entry: &InstalledRelease) -> usize;

    /// Returns whether the cluster has a TargetReport, even if that cannot be read or trusted.
    fn has_report(&self) -> bool;
    /// Returns its last report, if that counts as evidence.
    fn evidence(&self) -> Option<&Observation>;
    /// Returns whether its last report has the workload `name`, even if that report is no evidence.
    fn reports(&self, name: &str) -> bool;
}

impl<'a> Facts<'a> {
    /// Returns the entries that no bound Release continues, even if the newest chart has dropped them.
    pub(super) fn unbound(&self) -> impl Iterator<Item = &'a InstalledRelease> + use<'a> {
        let slots =
            self.slots.iter().filter(|it| matches!(it.binding, Binding::GivesWay(_) | Binding::Absent));
        slots.filter_map(|it| it.last)
    }

    /// Returns the unique names of the accepted Releases.
    pub(super) fn taken_names(&self) -> BTreeSet<&'a str> {
        self.slots
            .iter()
            .filter(|it| matches!(it.binding, Binding::Accepted(_)))
            .filter_map(|it| it.name)
            .collect()
    }

    /// Returns the Release of `entry` if it is still bound, and only not accepted.
    pub(super) fn unaccepted_of(&self, entry: &InstalledRelease) -> Option<&'a Unaccepted> {
        super::slot::unaccepted_of(self.unaccepted, entry)
    }

    /// Returns the chart path of `release`, which its entries have as their `repository`.
    pub(super) fn path(&self, release: &ObjectName) -> String {
        layout::release_repository(&self.target.meta.name.namespace, release)
    }
}
