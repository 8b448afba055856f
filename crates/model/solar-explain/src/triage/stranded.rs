//! Finds the clusters that look for their charts at another address.

use solar_core::target_report::address;

use super::{FleetFinding, Severity};
use crate::{Snapshot, advice};

/// Returns one finding for all of them, with the addresses of the first.
pub(super) fn of(snapshot: &Snapshot) -> Option<FleetFinding> {
    let cache = &snapshot.cache;
    let names = snapshot.targets().map(|(name, _)| name);
    let mut all = names.filter_map(|name| Some((name, address::stranded(cache, cache.targets.get(name)?)?)));
    let (first, message) = all.next()?;
    Some(FleetFinding {
        targets: [first].into_iter().chain(all.map(|(name, _)| name)).cloned().collect(),
        advice: Some(advice::other_address(first)),
        ..FleetFinding::new(Severity::Stuck, "The address of the charts".to_owned(), message)
    })
}
