//! One slot for each workload: what is bound, beside what the cluster may run.

use std::time::Duration;

use solar_api::{Dependency, TargetValues};

use crate::naming::object::ObjectName;
use crate::render_task::{InstalledRelease, Presence};
use crate::targets::base::held::Cause;
use crate::targets::charts::chart::ChartProgress;
use crate::targets::wanted::target_values::Checked;
use crate::targets::wanted::unaccepted::{Treatment, Unaccepted};

/// A workload that is bound to the Target, or that its cluster may run.
pub(crate) struct Slot<'a> {
    pub(super) release: ObjectName,
    /// Its unique name, as far as it is known.
    pub(super) name: Option<&'a str>,
    pub(super) binding: Binding<'a>,
    /// Its entry in the earlier charts. After a succession or a rename, that is the entry of another Release.
    pub(super) last: Option<&'a InstalledRelease>,
}

/// How the Release of a slot is bound.
pub(super) enum Binding<'a> {
    /// The Target wants to install it.
    Accepted(&'a AcceptedRelease<'a>),
    /// It lacks something, or is filtered. Its workload stays.
    Unaccepted(&'a Unaccepted),
    /// The Target installs this rival instead. Its workload leaves.
    GivesWay(&'a ObjectName),
    /// No binding names it. Its workload leaves.
    Absent,
}

/// What is known about an accepted Release, apart from other Releases.
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct AcceptedRelease<'a> {
    pub(crate) release: &'a ObjectName,
    pub(crate) unique_name: &'a str,
    /// The position of the entry that it continues.
    pub(crate) continues: Option<usize>,
    /// The id of the revision that its rollout has picked for this Target.
    pub(crate) revision: Option<&'a str>,
    pub(crate) depends_on: &'a [Dependency],
    /// Why it can have no chart.
    pub(crate) obstacle: Option<(Cause, String)>,
    /// The progress of its chart; `None` without a Registry, and with most obstacles.
    pub(crate) chart: Option<&'a ChartProgress>,
    /// The identity that this chart gives its workload.
    pub(crate) identity: Option<&'a str>,
    /// What it takes from the Target.
    pub(crate) values: Option<&'a TargetValues>,
    /// Whether its entry has these very values.
    pub(crate) has_its_values: bool,
    /// Whether the Target has that.
    pub(crate) checked: Checked,
    /// How its chart compares with its entry, if the Target has found that.
    pub(crate) likeness: Option<Likeness>,
    /// How long other Targets still have to say that its first revision takes a workload over.
    pub(crate) probation: Option<Duration>,
    /// Whether a ReferenceGrant limits it.
    pub(crate) has_limits: bool,
    /// When its binding was created, in seconds since 1970.
    pub(crate) bound_since: i64,
    /// Whether its binding was edited since.
    pub(crate) is_binding_edited: bool,
}

/// How the content that a Release has for this Target compares with its workload.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Likeness {
    /// It has the version, the values and the settings of the workload.
    Equal,
    /// The same, but its last edit has yet to become content.
    EqualForNow,
    Differs,
}

pub(super) fn unaccepted_of<'a>(
    unaccepted: &'a [Unaccepted],
    entry: &InstalledRelease,
) -> Option<&'a Unaccepted> {
    unaccepted.iter().find(|it| it.repository == *entry.repository)
}

/// Returns the slots: first the `accepted` Releases, then the `unaccepted` ones, and then the `entries` that none of them continues.
pub(crate) fn gather<'a>(
    accepted: &'a [AcceptedRelease<'a>],
    unaccepted: &'a [Unaccepted],
    entries: &'a [InstalledRelease],
) -> Vec<Slot<'a>> {
    let mut left: Vec<Option<&InstalledRelease>> = entries.iter().map(Some).collect();
    let mut slots = Vec::new();
    for it in accepted {
        let last = it.continues.and_then(|position| left[position].take());
        slots.push(Slot {
            release: it.release.clone(),
            name: Some(it.unique_name),
            binding: Binding::Accepted(it),
            last,
        });
    }
    let mut take = |is_meant: &dyn Fn(&InstalledRelease) -> bool| {
        left.iter_mut().find_map(|it| it.take_if(|it| is_meant(it)))
    };
    for it in unaccepted.iter().filter(|it| !matches!(it.standing, Treatment::GivesWay(_))) {
        let own = take(&|entry| *entry.repository == it.repository);
        let name = it.names.unique_name.as_deref().or(own.map(|entry| &*entry.name));
        // A renamed Release keeps the workload that it will continue once it is accepted.
        let is_free = |entry: &InstalledRelease| {
            entry.presence() == Presence::Running && unaccepted_of(unaccepted, entry).is_none()
        };
        let last = own.or_else(|| take(&|entry| is_free(entry) && it.names.claim(entry)));
        slots.push(Slot { release: it.release.clone(), name, binding: Binding::Unaccepted(it), last });
    }
    for entry in left.into_iter().flatten() {
        let loser = unaccepted_of(unaccepted, entry);
        let binding = match loser.map(|it| &it.standing) {
            Some(Treatment::GivesWay(winner)) => Binding::GivesWay(winner),
            _ => Binding::Absent,
        };
        // The entry may only have a shortened name of its Release.
        let release = loser.map_or_else(|| entry.release(), |it| it.release.clone());
        slots.push(Slot { release, name: Some(&entry.name), binding, last: Some(entry) });
    }
    slots
}
