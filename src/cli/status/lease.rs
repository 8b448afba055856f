//! Finds out from the Lease whether a controller is working.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::ListParams;
use kube::{Api, Client};
use solar_explain::fleet::PATIENCE;
use tokio::time::timeout;

use crate::adapters::clock::Clock;
use crate::cli::connect::object_name;
use crate::cli::election::LEASE;
use crate::terminal::age;

/// How long the output waits for the Lease.
const LEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a warning if no process has renewed the Lease for a while, according to `leases` of different namespaces.
pub(super) fn expired(leases: &[Lease], now: Timestamp) -> Option<String> {
    let renewed = leases.iter().filter_map(|lease| {
        let renewed = lease.spec.as_ref()?.renew_time.as_ref()?.0;
        Some((renewed, object_name(&lease.metadata)))
    });
    let (renewed, name) = renewed.max()?;
    let is_expired = now.duration_since(renewed) > PATIENCE;
    is_expired.then(|| {
        format!("no controller is working. The Lease {name} was last renewed {} ago", age(renewed, now))
    })
}

/// Reads the Lease of the controller. There is no warning if the user may not read it, or if it has another name.
pub(in crate::cli) async fn read_lease(client: &Client, clock: &Clock) -> Option<String> {
    let api = Api::<Lease>::all(client.clone());
    let named = ListParams::default().fields(&format!("metadata.name={LEASE}"));
    let leases = timeout(LEASE_TIMEOUT, api.list(&named)).await.ok()?.ok()?;
    expired(&leases.items, clock.wall())
}
