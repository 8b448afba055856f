//! The Kubernetes adapter: requests, the cache that the watches fill, payloads on demand, and events.

mod api;
mod backoff;
mod cache;
mod client;
mod connect;
mod events;
mod kubeconfig;
mod lease;
mod login;
mod oidc;
mod patch;
mod payloads;
mod porch;
mod requests;
mod saved_tokens;
mod schemas;
mod secrets;

pub use api::{Api, Expect, Listed, persistently};
pub use backoff::WatchBackoff;
pub use cache::SharedCache;
pub use client::{bounded, metadata_only};
pub use connect::{Cluster, ConnectError};
pub use events::{EventSink, Regarding, deliver};
pub(crate) use kubeconfig::certificates;
pub use lease::{Elector, Holder, Taken, forget_renewal};
pub use patch::{add_finalizer, merge_difference, remove_finalizer};
pub use payloads::Payloads;
pub use porch::has_porch;
pub use requests::kind_of_plural;
pub use schemas::Schemas;
pub use secrets::SecretReads;
pub use solar_cluster::json_patch;
pub use solar_fleet::{ApiError, Namespaced, Problem, Seen, Whole, cause, chain, kind_name};
