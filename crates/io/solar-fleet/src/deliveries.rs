//! The deliveries in a snapshot.

use jiff::Timestamp;
use solar_core::delivery::Delivery;
use solar_core::targets::{self, CachedTarget};
use solar_explain::Snapshot;

use crate::DELIVERIES;

/// Returns a delivery for each Release that is bound to `target`. The snapshot should have the kinds in [`DELIVERIES`], but
/// may lack some of them, or other namespaces.
pub fn deliveries(snapshot: &Snapshot, target: &CachedTarget, now: Timestamp) -> Vec<Delivery> {
    let has_all_kinds = DELIVERIES.iter().all(|kind| snapshot.listing(kind) == Some(&Ok(())));
    if has_all_kinds && snapshot.namespace.is_none() && snapshot.scope.is_none() {
        targets::deliveries(&snapshot.cache, target, now)
    } else {
        targets::partial_deliveries(&snapshot.cache, target, now)
    }
}
