//! Reads the events about statuses that the controller cannot write.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use kube::{Api, Client};
use solar_core::object::ObjectName;
use solar_explain::{Object, STATUS_NOT_WRITTEN, UNWRITTEN_FOR, Unwritten};
use tokio::time::timeout;

use crate::actors::kinds::kinds;
use crate::adapters::clock::Clock;

/// The most events that are read.
const MAX_EVENTS: u32 = 1_000;
/// How long the output waits for them.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the statuses that were refused recently in `namespace`, or everywhere. There are none if the user may not list
/// events.
pub async fn read(client: &Client, namespace: Option<&str>, clock: &Clock) -> BTreeMap<Object, Unwritten> {
    let api: Api<Event> = match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    let wanted = ListParams::default().fields(&format!("reason={STATUS_NOT_WRITTEN}")).limit(MAX_EVENTS);
    let Ok(Ok(mut events)) = timeout(TIMEOUT, api.list(&wanted)).await else { return BTreeMap::new() };
    let last_seen = |event: &Event| {
        event
            .series
            .as_ref()
            .map(|series| &series.last_observed_time)
            .or(event.event_time.as_ref())
            .map(|at| at.0)
    };
    let oldest = clock.wall().checked_sub(UNWRITTEN_FOR).ok();
    events.items.retain(|event| last_seen(event) >= oldest);
    // A later event about an object replaces an earlier one.
    events.items.sort_by_key(last_seen);
    let refused = events.into_iter().filter_map(|event| {
        let regarding = event.regarding?;
        let kind = kinds().iter().find(|kind| Some(kind.name) == regarding.kind.as_deref())?.name;
        let object = Object { kind, name: ObjectName::new(regarding.namespace?, regarding.name?) };
        Some((
            object,
            Unwritten { resource_version: regarding.resource_version?.into(), message: event.note? },
        ))
    });
    refused.collect()
}
