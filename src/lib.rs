//! `solar-controller`: a Kubernetes controller that renders the Releases bound to each cluster into Helm charts, and
//! pushes the charts to an OCI registry. It is built as an actor system: actors hold the state, and exchange
//! messages. Plain functions in `solar-core` decide, and actors carry out the decisions.
//!
//! This library is the inside of the program, public only for its tests and benchmarks. It may change in any release.
//!
//! # The actors
//!
//! | actor | how many | its inbox ([`messages`]) | it sends to |
//! | --- | --- | --- | --- |
//! | [`Root`](actors::root::Root) | 1 | `root`: Begin, Lead, KindSynced, CriticalPartDied, GetState, ShutDown | watches, render pool, registry actor |
//! | [Watch](actors::watch) | 1 for each kind | `watch`: Start, Stop | the cache; actors of objects; KindSynced and CriticalPartDied to the root |
//! | actor of a [Target](actors::targets::TargetKind) | 1 for each object | `target`: BindAnswered, Unbound | RenderArtifacts, ReleaseBindings and Releases |
//! | … of a [RenderTask](actors::render_task::RenderTaskKind) | 1 for each object | `render_task`: Admission, JobEnded | Submit and Withdraw to the render pool |
//! | … of a [RenderArtifact](actors::render_artifact::RenderArtifactKind) | 1 for each object, even before it exists | `render_artifact`: Bind, Unbind, MarkReplaced, OpenPush, Pushed, PushFailed, Unfetched | answers to Targets and jobs |
//! | … of the [status of a Registry](actors::registry::RegistryStatusKind) | 1 for each object | `registry`: CredentialsUsed | - |
//! | … of a [Release](actors::release::ReleaseKind) | 1 for each object | `release`: Delivery | - |
//! | … of a [TargetReport](actors::target_report::TargetReportKind) | 1 for each object | no messages | wakes its Target; Unfetched to RenderArtifacts; hints to discovery |
//! | … of a [ReleaseBinding or RegistryBinding](actors::binding::BindingKind) | 1 for each object | `release_binding`: Acceptance, only to ReleaseBindings | - |
//! | … of a [Profile](actors::profile::ProfileKind) | 1 for each object | `profile`: BindingResult | - |
//! | … of the [ReleaseBindings that Profiles make](actors::profile::ProfileBindingsKind) | 1 for each Target, while there is work | no messages | Profiles |
//! | … of a [protected object](actors::protection::ProtectionKind) | 1 for each Registry, Release, ComponentVersion and Component | no messages | - |
//! | … of a [ComponentVersion](actors::component_version::ComponentVersionKind) | 1 for each object | `component_version`: CheckStarted, CheckQueued, Checked | CheckManifest to the registry actor |
//! | … of [discovery](actors::discovery::DiscoveryKind) | 1 for each Registry and Component that asks for scans | no messages; hints from webhooks | hints to Components |
//! | … of the [charts of a package](actors::discovery::package::PackageChartsKind) | 1 for each Component that names a package | no messages | - |
//! | … of a [PackageRevision](actors::package_revision::PackageRevisionKind) | 1 for each object | `package_revision`: Admission, JobEnded, NotPublished | Submit and Withdraw to the render pool |
//! | … of a [package](actors::package::PackageKind) | 1 for all revisions of a package | no messages | NotPublished to PackageRevisions |
//! | … of a [restore](actors::restore::RestoreKind) | 1 for each restore in a namespace, while objects have its label | no messages | wakes Targets |
//! | [`RegistryActor`](actors::registry_actor::RegistryActor), which looks for component descriptors | 1 | `registry_actor`: CheckManifest, StopChecking | answers to ComponentVersions; CriticalPartDied to the root |
//! | [`RenderPool`](actors::render_pool::RenderPool) | 1 | `render_pool`: Submit, Withdraw, StopRendering | RenderTasks, RenderArtifacts, Registries and PackageRevisions, through its jobs; CriticalPartDied to the root |
//!
//! The actors of objects run on the engine [`object_actors`], which wakes them when an object changes or a timer
//! expires. [`actors::kinds`] lists these actors. ReferenceGrants, RenderBindings and PackageRevisionResources have no actors of
//! their own; RenderBindings are written by the actors of RenderArtifacts. Actors start their async tasks with
//! [`object_actors::Spawner`], so each task ends with the actor that started it.

pub mod actors;
pub mod adapters;
pub mod agent;
pub mod cli;
pub mod http;
pub mod manual;
pub mod messages;
pub mod runtime;
pub mod telemetry;
