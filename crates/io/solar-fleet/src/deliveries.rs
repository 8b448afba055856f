//! The deliveries in a snapshot.

use jiff::Timestamp;
use solar_core::delivery::Delivery;
use solar_core::targets::CachedTarget;
use solar_explain::Snapshot;

/// Returns a delivery for each Release that is bound to `target`. The snapshot should have the kinds in [`DELIVERIES`](crate::DELIVERIES), but
/// may lack some of them, or other namespaces.
pub fn deliveries(snapshot: &Snapshot, target: &CachedTarget, now: Timestamp) -> Vec<Delivery> {
    snapshot.deliveries(target, now)
}
