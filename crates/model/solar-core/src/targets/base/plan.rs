//! The input and the result of a Target's decisions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api as api;

use super::acceptance::Acceptance;
use super::begun::Begun;
use super::confirm::KnownBindings;
use super::installation::{Installation, Known};
use crate::access::failed_check::FailedCheck;
use crate::access::pull_access::PullAccess;
use crate::charts::coordinates::Coordinates;
use crate::delivery::Delivery;
use crate::naming::hash::PayloadHash;
use crate::naming::object::{ObjectName, Revision};
use crate::relations::share::Share;
use crate::render_binding::Replaced;
use crate::reporting::event::NewEvent;

/// Options for Targets, set once at start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TargetOptions {
    /// Whether a resource without a RegistryBinding for its host fails, instead of being pulled anonymously.
    pub strict: bool,
    /// How long a chart is kept after a new bootstrap chart has replaced it.
    pub stale_grace: Duration,
    /// How many earlier bootstrap versions are kept with their charts, whatever their age.
    pub keep_bootstraps: usize,
    /// How long a release or a pull secret must be missing before the next charts do without it. A renamed binding is
    /// deleted and created again.
    pub removal_delay: Duration,
    /// The limit for Releases without `spec.maxUninstalls`.
    pub max_uninstalls: Option<Share>,
    /// The watched namespaces; `None` means all.
    pub watched: Option<Vec<Arc<str>>>,
}

impl TargetOptions {
    /// Returns the options of a controller without flags. [`Default`] has no delays instead.
    pub fn standard() -> Self {
        Self {
            strict: false,
            stale_grace: Duration::from_secs(3_600),
            keep_bootstraps: 3,
            removal_delay: Duration::from_secs(120),
            max_uninstalls: None,
            watched: None,
        }
    }
}

/// The last answer of a RenderArtifact to the request to bind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BindAnswer {
    /// Binding and artifact exist.
    Bound,
    /// The artifact is being cleaned up; nothing was created.
    Terminating {
        /// When to ask again.
        retry_after: Duration,
        /// The current state of the cleanup, in one sentence.
        cause: String,
    },
    /// The artifact with the needed name has other coordinates.
    Collision {
        /// The coordinates of that artifact.
        with: Coordinates,
    },
    /// The API server refuses the binding or the artifact. A person has to fix the cause.
    Refused {
        /// When to ask again.
        retry_after: Duration,
        /// What was refused and why, in one sentence.
        cause: String,
    },
}

/// A RenderTask that the API server refuses. A person has to fix the cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedTask {
    /// When to try again.
    pub until: Timestamp,
    /// What was refused and why, in one sentence.
    pub cause: String,
}

/// The input of a decision besides the cache.
#[derive(Clone, Debug, Default)]
pub struct TargetMemory {
    /// Whether the decision only predicts the outcome, so that a removal need not be announced first.
    pub is_preview: bool,
    /// The last answers by artifact name. `Bound` and `Collision` are dropped once the cache shows their effect.
    /// `Terminating` and `Refused` stay until there is a newer answer or the question is not repeated, so that the
    /// status keeps showing them meanwhile.
    pub answers: BTreeMap<Arc<str>, BindAnswer>,
    /// When to repeat a question that was answered by `Terminating` or `Refused`, by artifact name. Without an entry
    /// the question is repeated in every reconcile.
    pub ask_again: BTreeMap<Arc<str>, Timestamp>,
    /// Refused tasks by name. A task is dropped when it is created, or when its time has come and the plan does not
    /// include it.
    pub refused: BTreeMap<Arc<str>, RefusedTask>,
    /// The result of [`TargetStep::LookUpBootstrapHistory`]: the highest version among artifacts and registry tags of the
    /// Target's bootstrap repository; 0 if there is none.
    pub history: Option<i64>,
    /// What the cluster runs according to that look-up, or to the last [`TargetStep::CreateBootstrapTask`]. It is dropped once
    /// the cache shows a task that supersedes it.
    pub known: Option<Known>,
    /// The version of a later chart that a check has seen in the registry. The next chart follows it.
    pub later: Option<i64>,
    /// Why the last such look-up failed.
    pub history_failure: Option<FailedCheck>,
    /// The last assigned bootstrap version. It is set before [`TargetStep::CreateBootstrapTask`], whatever its result,
    /// and also kept if the reconcile fails. Otherwise a version whose task is not in the cache yet would seem unused,
    /// and the next version would be assigned.
    pub given: Option<AssignedVersion>,
    /// [`TargetPlan::begun`] of the last reconcile.
    pub begun: Begun,
    /// Since when each entry of [`TargetPlan::missing`] has been missing.
    pub missing: BTreeMap<Missing, Timestamp>,
    /// The rest of the grace periods of replaced charts, by the time of the replacement. Without an entry the wall clock
    /// decides.
    pub grace_left: BTreeMap<Timestamp, Duration>,
    /// The answers to [`Question::Userdata`]: the values as JSON, or what the Target lacks.
    pub values: BTreeMap<PayloadHash, Result<Arc<str>, String>>,
    /// A recent answer to [`Question::UnwatchedBindings`], or why the API server refuses it.
    pub unwatched: Option<Result<Vec<ObjectName>, String>>,
}

/// What a decision needs, and the cache does not have. The actor reads it, and decides again.
#[derive(Clone, Debug, PartialEq)]
pub enum Question {
    /// Whether the Target's userdata has these values.
    Userdata(Vec<api::TargetValues>),
    /// Which ReleaseBindings name the Target from namespaces that are not watched.
    UnwatchedBindings,
}

/// What a timer of the Target waits for.
///
/// Most of these may only be missing for a moment. For example, a renamed binding is deleted and created again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Missing {
    /// The release with this unique name.
    Release(Arc<str>),
    /// The binding of the release with this unique name, which another one is about to replace.
    Predecessor(Arc<str>),
    /// The chart of this Release, which usually follows within seconds.
    Chart(ObjectName),
    /// The dependents of the unbound release with this unique name.
    Dependents(Arc<str>),
    /// Whatever the cluster may run, because the content of the last bootstrap chart is unknown.
    UnknownReleases,
    /// The pull secret for this host.
    PullSecret(Box<str>),
}

/// A bootstrap version with the only input that it may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AssignedVersion {
    /// The version.
    pub version: i64,
    /// Content hash of the input.
    pub input: PayloadHash,
}

/// Steps in the order in which to take them. After a failed step the others continue, except the steps that [need
/// it](TargetStep::is_independent_of).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TargetPlan {
    /// The keys in [`TargetMemory::values`] that are still needed.
    pub checked: Vec<PayloadHash>,
    /// The steps.
    pub steps: Vec<TargetStep>,
    /// The steps that mark and delete what the current charts have replaced.
    pub cleanup: Range<usize>,
    /// Whether bookkeeping was left out for lack of [room](crate::targets::Room).
    pub has_postponed: bool,
    /// A postponed event, which is recorded when the `acceptances` are sent.
    pub with_verdicts: Option<NewEvent>,
    /// Whether the plan has a postponed event.
    pub has_late_event: bool,
    /// The `Accepted` conditions of the Target's ReleaseBindings.
    pub acceptances: Vec<Acceptance>,
    /// The state of each bound Release, if the Target has a report or one of them has stages.
    pub deliveries: Vec<Delivery>,
    /// The timers that run. The actor forgets all others.
    pub missing: Vec<Missing>,
    /// The charts that later plans finish, even if their input changes.
    pub begun: Begun,
    /// Whether charts are being prepared, and the task of the bootstrap chart is still to come.
    pub is_preparing: bool,
    /// The signing Secret, if no task will supply the certificates soon. A cluster may be connected before it has a chart.
    pub needs_certificates: Option<ObjectName>,
    /// When to reconcile again if nothing changes.
    pub wake_after: Option<Duration>,
}

/// So many new charts of one Target put about as much load on the servers as the smallest change.
const CHARTS_PER_WEIGHT: usize = 8;

impl TargetPlan {
    /// Returns how many Targets with a small change the work of this one counts for.
    pub fn weight(&self) -> u16 {
        let is_for_chart =
            |step: &&TargetStep| matches!(step, TargetStep::Bind(_) | TargetStep::CreateReleaseTask(_));
        let weight = self.steps.iter().filter(is_for_chart).count().div_ceil(CHARTS_PER_WEIGHT);
        u16::try_from(weight).unwrap_or(u16::MAX).max(1)
    }
}

/// A step of a Target's reconcile.
#[derive(Clone, Debug, PartialEq)]
pub enum TargetStep {
    /// Add `target-finalizer`.
    AddFinalizer,
    /// Add `registry-ref` to the Registry before anything depends on it.
    ProtectRegistry(ObjectName),
    /// Ask the RenderArtifact to bind.
    Bind(BindRequest),
    /// Create the task of a release chart. The Target is bound to its artifact.
    CreateReleaseTask(NewReleaseTask),
    /// Write the status. There is at most one write in a plan, and none without a difference.
    WriteStatus(api::TargetStatus),
    /// Find earlier bootstrap versions, and read the newest chart. The result is available in the next reconcile.
    LookUpBootstrapHistory {
        /// The render registry.
        registry: ObjectName,
        /// The Target's bootstrap repository.
        repository: Box<str>,
        /// The version before the next chart; 0 if it is unknown.
        up_to: i64,
    },
    /// Create the task of a bootstrap chart. The Target is bound to its artifact.
    CreateBootstrapTask(NewBootstrapTask),
    /// Ask the RenderArtifact to delete this Target's binding.
    Unbind {
        /// Name of the artifact.
        artifact: Arc<str>,
    },
    /// Copy the Target's render request to a RenderTask, which then renders again.
    RequestRender {
        /// Name of the task.
        name: Arc<str>,
        /// Its uid, as a precondition.
        uid: Box<str>,
        /// Value of the annotation.
        request: Box<str>,
    },
    /// Ask the RenderArtifact to mark the chart as replaced on this Target's binding.
    MarkReplaced {
        /// Name of the artifact.
        artifact: Arc<str>,
        /// The mark.
        replaced: Replaced,
    },
    /// Restore the owner reference of a RenderTask.
    AdoptTask {
        /// Name of the task.
        name: Arc<str>,
        /// Its uid, as a precondition.
        uid: Box<str>,
    },
    /// Delete a RenderTask in the Target's namespace.
    DeleteTask {
        /// Name of the task.
        name: Arc<str>,
        /// Its uid, as a precondition.
        uid: Box<str>,
    },
    /// Remove the annotations of `confirm-removal` with these keys.
    ForgetConfirmations(Vec<Box<str>>),
    /// Confirm by API reads that the Target has no tasks and no bindings, then remove `target-finalizer`.
    RemoveFinalizer,
    /// Record an event, if the preceding step was taken in this reconcile and for the first time.
    Emit(NewEvent),
}

impl TargetStep {
    /// Returns whether this step can be taken although the earlier step `failed` was not.
    pub fn is_independent_of(&self, failed: &Self) -> bool {
        match failed {
            // Nothing is created for a Target that may disappear at any time, or pushed to such a Registry. The status
            // can still be written.
            Self::AddFinalizer | Self::ProtectRegistry(_) => matches!(self, Self::WriteStatus(_)),
            // A version must be in the status before its task is deleted, and charts in the status must not be deleted.
            Self::WriteStatus(_) => false,
            // A task without its binding could not push.
            Self::DeleteTask { .. } => !matches!(self, Self::Unbind { .. } | Self::RemoveFinalizer),
            _ => true,
        }
    }
}

/// A request to bind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BindRequest {
    /// Name of the artifact.
    pub artifact: Arc<str>,
    /// The artifact's coordinates.
    pub coordinates: Coordinates,
    /// The Registry that the Target resolves.
    pub registry: ObjectName,
    /// Name of the RenderTask that will push.
    pub render_task: Arc<str>,
}

/// The task of a release chart. The reconcile reads the payloads, which must have the revisions given here.
#[derive(Clone, Debug, PartialEq)]
pub struct NewReleaseTask {
    /// Name of the task.
    pub name: Arc<str>,
    /// Address of the chart.
    pub coordinates: Coordinates,
    /// The render registry.
    pub registry: ObjectName,
    /// The Release with the values.
    pub release: ObjectName,
    /// The revision of the Release's spec.
    pub release_revision: Revision,
    /// The ReleaseRevision that stands for the Release and the ComponentVersion, if there is a rollout.
    pub stored: Option<Box<crate::naming::object::Meta>>,
    /// The ComponentVersion with the resources.
    pub component_version: ObjectName,
    /// The revision of the ComponentVersion's spec.
    pub component_version_revision: Revision,
    /// The positions of the overrides that apply.
    pub overrides: Vec<usize>,
    /// The component in the name of the workload's HelmRelease.
    pub component: String,
    /// The namespace of the workload; empty for that of Flux.
    pub target_namespace: String,
    /// The settings of the Release, with their defaults.
    pub settings: Box<api::WorkloadSettings>,
    /// The pull secret for the address of each resource.
    pub pull_secrets: BTreeMap<Box<str>, Option<PullAccess>>,
    /// Whether the last chart pulls from a host with a Secret that no RegistryBinding defines any more.
    pub drops_secret: bool,
    /// The content of Chart.yaml.
    pub chart: api::ChartConfig,
}

/// The task of a bootstrap chart.
#[derive(Clone, Debug, PartialEq)]
pub struct NewBootstrapTask {
    /// Name of the task.
    pub name: Arc<str>,
    /// Address of the chart.
    pub coordinates: Coordinates,
    /// The render registry.
    pub registry: ObjectName,
    /// The version, for [`TargetMemory::given`].
    pub given: AssignedVersion,
    /// Rendered release charts by unique name.
    pub releases: BTreeMap<String, api::BootstrapRelease>,
    /// The records of removals.
    pub removed: Vec<api::RemovalRecord>,
    /// The unique names of the Releases that are held without an entry.
    pub held: Vec<String>,
    /// What the chart records about its writer and its cluster.
    pub record: Arc<api::ChartRecord>,
    /// What the cluster may run once the task exists.
    pub installation: Installation,
    /// The Releases that the last chart has, and that this one drops without a confirmation.
    pub dropped: Vec<ObjectName>,
    /// The ReleaseBindings that the plan has considered.
    pub bindings: KnownBindings,
    /// The content of Chart.yaml.
    pub chart: api::ChartConfig,
}
