//! An in-memory Kubernetes API server for tests and demos of kube-rs programs.
//!
//! ```
//! # use k8s_openapi::api::core::v1::ConfigMap;
//! # use kube::{Api, api::PostParams};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let server = kube_embedded::Server::builder().seed(7).build();
//! let api: Api<ConfigMap> = Api::default_namespaced(server.client("default"));
//!
//! let map = serde_json::from_value(serde_json::json!({ "metadata": { "generateName": "map-" } }))?;
//! let created = api.create(&PostParams::default(), &map).await?;
//! assert!(created.metadata.name.unwrap().starts_with("map-"));
//! assert_eq!(server.count("ConfigMap"), 1);
//! # Ok(())
//! # }
//! ```
//!
//! Over HTTP, for kubectl and other processes:
//!
//! ```no_run
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let server = kube_embedded::Server::builder().build();
//! let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
//! std::fs::write("kubeconfig", server.kubeconfig(&format!("http://{}", listener.local_addr()?)))?;
//! server.serve(listener, std::future::pending()).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Faults
//!
//! ```
//! # use k8s_openapi::api::core::v1::ConfigMap;
//! # use kube::{Api, api::ListParams};
//! use kube_embedded::{Fault, FaultPlan, FaultRates, FaultRule, Server, Verb};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! let server = Server::builder().build();
//! let api: Api<ConfigMap> = Api::default_namespaced(server.client("default"));
//! server.add_fault(FaultRule::new(Fault::unavailable()).verb(Verb::List).resource("configmaps").times(1));
//! assert!(api.list(&ListParams::default()).await.is_err());
//! assert!(api.list(&ListParams::default()).await.is_ok());
//!
//! // Or random faults: equal seeds and equal requests give equal faults.
//! server.set_faults(FaultPlan::random(7, FaultRates::all(20)));
//! # }
//! ```
//!
//! # Persistence
//!
//! ```
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! let path = folder.path().join("api.log");
//! let first = kube_embedded::Server::builder().open(&path)?;
//! assert!(first.fresh);
//! first.server.install(serde_json::json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" } }))?;
//! drop(first);
//! let second = kube_embedded::Server::builder().open(&path)?;
//! assert_eq!(second.server.count("ConfigMap"), 1);
//! # Ok(())
//! # }
//! ```
//!
//! # Design
//!
//! The core is synchronous: one lock protects the tables, their indexes and the revision counter. The server routes a
//! request ([`Verb`], [`RequestInfo`]), asks the [`FaultPlan`] for a fault, runs the operation, and renders the
//! response. It has no tasks and no timers of its own: a watch reads the table when it is polled, and its timeouts are
//! part of its stream. Wall-clock time comes from a [`Clock`] and uids from a seed. Therefore, under
//! `tokio::time::pause` on one thread, equal requests give equal responses, events and order.
//!
//! The work of a cluster's controllers is part of the operation that causes it: garbage collection, and the deletion of
//! the content of namespaces and CRDs.

/// Tests the examples in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod builtins;
mod canonical;
mod clock;
mod convert;
mod crd;
mod discovery;
mod disk;
mod faults;
mod field;
mod http;
mod inner;
mod install;
mod jsonpath;
mod log;
mod managed;
mod meta;
mod names;
mod openapi;
mod openapi_v2;
mod ops;
mod patch;
mod request;
mod resource;
mod reviews;
mod schema;
mod selector;
mod server;
mod status;
mod store;
mod strategic;
mod table;
mod watch;

pub use self::{
    clock::{Clock, SystemClock, TokioClock},
    disk::{StorageError, Torn},
    faults::{Fault, FaultPlan, FaultRates, FaultRule, WatchFault},
    http::{EmbeddedService, ResponseBody, TransportError},
    log::RequestRecord,
    request::{RequestInfo, Verb},
    server::{Builder, InstallError, Opened, Server},
};
