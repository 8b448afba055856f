//! `solar-controller`: a Kubernetes controller that renders the Releases bound to each cluster into Helm charts, and
//! pushes the charts to an OCI registry. It is built as an actor system: actors hold the state, and exchange
//! messages. Plain functions in `solar-core` decide, and actors carry out the decisions.
//!
//! This library is the inside of the program, public only for its tests and benchmarks. It may change in any release.
//!
//! `docs/background/design.md` lists the [`actors`] with their [`messages`]. Those of objects run on the engine [`object_actors`].
//! Actors start their async tasks with [`object_actors::Spawner`], so each task ends with the actor that started it.

pub mod actors;
pub mod adapters;
pub mod agent;
pub mod cli;
pub mod debug;
pub mod http;
pub mod manual;
pub mod messages;
pub mod runtime;
pub mod telemetry;
