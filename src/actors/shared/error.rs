//! Why reconciles, jobs and tag deletions fail, and what follows from each error.
//!
//! [`consequence`] is the table. Errors of jobs are first reduced to a [`Fault`], from which the table takes their row,
//! because `solar-core` writes the status of RenderTasks and packages. Invalid or missing objects are not errors here:
//! the decisions in `solar-core` report them as conditions.

use std::time::Duration;

use object_actors::{Failure, Retry, Undelivered};
use oci_registry::{OciError, UntagError};
use solar_api::conditions::{available, oci_cleanup, registry_ready};
use solar_core::access::failed_check::FailedCheck;
use solar_core::delivery::cause::Cause;
use solar_core::naming::object::ObjectName;
use solar_core::registry;
use solar_core::render_artifact::CleanupProblem;
use solar_core::render_task::{self, Fault, JobOutcome};
use solar_core::store::actor::ActorKey;
use solar_core::time::retry;
use thiserror::Error;

use super::access::{self, AccessError};
use crate::adapters::kubernetes::{ApiError, Problem};

/// Why a reconcile failed.
#[derive(Debug, Error)]
pub enum ReconcileError {
    /// A request to the API server failed.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// A message to another actor was not delivered.
    #[error("{to}: {undelivered}")]
    Undelivered {
        /// The receiver.
        to: ActorKey,
        /// Why it was not delivered.
        undelivered: Undelivered,
    },
    /// The watch is behind the API server, so the decision was based on old state.
    #[error("{0} changed since it was watched")]
    Outdated(ObjectName),
    /// The reconcile did not finish within the maximum number of steps.
    #[error("the reconcile did not finish within {0} steps")]
    Endless(usize),
}

impl ReconcileError {
    /// Returns whether this is a normal conflict with other writers.
    pub fn is_quiet(&self) -> bool {
        match self {
            // If the object of a write is gone, the watch will show it soon.
            Self::Api(error) => error.problem.is_quiet() || error.problem == Problem::NotFound,
            Self::Undelivered { .. } | Self::Outdated(_) => true,
            Self::Endless(_) => false,
        }
    }

    /// Returns what the API server will refuse until a person changes something, and what to do about it.
    pub fn refusal(&self) -> Option<String> {
        match self {
            Self::Api(error) => match error.problem {
                Problem::Forbidden(_) => {
                    Some(format!("{error}: the controller's role, a quota or a policy has to allow it"))
                }
                Problem::Invalid(_) => Some(error.to_string()),
                Problem::TooLarge(_) => Some(format!("{error}: reduce its input")),
                Problem::Server { code, .. } if code < 500 && code != 401 => Some(error.to_string()),
                // An admission webhook does not respond.
                Problem::Server { ref message, .. } if message.contains("failed calling webhook") => {
                    Some(error.to_string())
                }
                _ => None,
            },
            _ => None,
        }
    }

    /// Returns whether the same request probably succeeds later, without a person.
    pub fn passes(&self) -> bool {
        let Self::Api(error) = self else { return false };
        let is_fault_of_server = matches!(error.problem, Problem::Server { .. }) && self.refusal().is_none();
        self.is_api_unavailable() || error.problem.is_quiet() || is_fault_of_server
    }

    /// Leaves out messages of the API server that may quote the object.
    pub fn redacted(mut self) -> Self {
        if let Self::Api(error) = &mut self
            && let Problem::Invalid(message) | Problem::Unreadable(message) = &mut error.problem
        {
            "the message may quote the object, and is left out".clone_into(message);
        }
        self
    }

    /// Returns the cause for a condition of the object. `None` for normal conflicts, and while the API server is
    /// unavailable.
    pub fn cause(&self) -> Option<String> {
        let is_shown = !self.is_quiet() && !self.is_api_unavailable();
        is_shown.then(|| self.refusal().unwrap_or_else(|| self.to_string()))
    }

    /// Returns whether the API server is unavailable, so that other requests would fail too.
    pub fn is_api_unavailable(&self) -> bool {
        let Self::Api(error) = self else { return false };
        match error.problem {
            Problem::Throttled(_)
            | Problem::TimedOut(_)
            | Problem::Unreachable(_)
            | Problem::NotLeading(_) => true,
            // A failing webhook causes a 500, which may affect this object only.
            Problem::Server { code, .. } => code > 500 || code == 401,
            _ => false,
        }
    }
}

impl Failure for ReconcileError {
    fn label(&self) -> &'static str {
        consequence(Failed::Reconcile(self)).label
    }

    fn is_bug(&self) -> bool {
        matches!(self, Self::Endless(_))
    }

    fn retry(&self) -> Retry {
        consequence(Failed::Reconcile(self)).retry.unwrap_or(Retry::backoff(retry::LONGEST))
    }
}

/// An error that an actor handles.
#[derive(Clone, Copy, Debug)]
pub enum Failed<'e> {
    /// A reconcile failed.
    Reconcile(&'e ReconcileError),
    /// A tag was not deleted.
    Cleanup(&'e CleanupFailure),
    /// A chart was not rendered or not pushed.
    Job(&'e Fault),
    /// A Registry cannot be used.
    Registry(&'e RegistryFailure),
    /// A registry did not say whether it has a component descriptor.
    Descriptor {
        /// The error.
        error: &'e OciError,
        /// The interval of the checks.
        interval: Duration,
    },
}

/// What follows from an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Consequence {
    /// The value of the metric label `result`.
    pub label: &'static str,
    /// The reason of the condition that reports the error.
    pub reason: Option<&'static str>,
    /// The reason of the Warning event.
    pub event: Option<&'static str>,
    /// When the work is tried again; `None` if only the next regular check, a change or a request by a person leads to
    /// another attempt.
    pub retry: Option<Retry>,
}

/// Returns what follows from an error. For a job, [`Fault`] says it, because `solar-core` decides about the next attempt.
pub fn consequence(error: Failed<'_>) -> Consequence {
    match error {
        Failed::Reconcile(error) => {
            let (label, api) = match error {
                ReconcileError::Api(api) => ("api", Some(api)),
                ReconcileError::Undelivered { .. } => ("undelivered", None),
                ReconcileError::Outdated(_) => ("outdated", None),
                ReconcileError::Endless(_) => ("endless", None),
            };
            let is_conflict = api.is_some_and(|it| it.problem == Problem::Conflict);
            let longest = if error.is_api_unavailable() || is_conflict {
                retry::LONGEST_IN_OUTAGE
            } else {
                retry::LONGEST
            };
            let retry = if error.is_quiet() { Retry::soon(longest) } else { Retry::backoff(longest) };
            let retry = retry.not_before(api.and_then(throttled));
            Consequence { label, reason: None, event: None, retry: Some(retry) }
        }
        Failed::Cleanup(error) => {
            let (reason, wait) = match error {
                CleanupFailure::Access(_) => (oci_cleanup::AUTH_FAILED, None),
                CleanupFailure::Untag(UntagError::DeletionPending { .. }) => {
                    (oci_cleanup::DELETION_PENDING, None)
                }
                CleanupFailure::Untag(error) => {
                    (oci_cleanup::DELETE_FAILED, error.oci_error().and_then(OciError::retry_after))
                }
                CleanupFailure::OtherHost { .. }
                | CleanupFailure::UnknownWriter(_)
                | CleanupFailure::TimedOut(_) => (oci_cleanup::DELETE_FAILED, None),
            };
            let is_refused = error.problem() == CleanupProblem::Refused;
            let longest = if is_refused { retry::LONGEST_AFTER_REFUSED_DELETION } else { retry::LONGEST };
            Consequence {
                label: "failure",
                reason: Some(reason),
                event: Some("OCICleanupFailed"),
                retry: Some(Retry::backoff(longest).not_before(wait)),
            }
        }
        Failed::Job(fault) => {
            let label = if fault.is_final() { "input" } else { "surroundings" };
            let retry = |shortest| Retry::backoff(retry::JOB.longest).not_before(Some(shortest));
            Consequence {
                label,
                reason: Some(fault.reason()),
                event: Some(render_task::JOB_FAILED_EVENT),
                retry: fault.retry_after().map(retry),
            }
        }
        Failed::Registry(failure) => {
            let error = failure.oci_error();
            let (reason, is_repeated) = match failure {
                RegistryFailure::Deletion(UntagError::Unsupported { .. }) => {
                    (registry_ready::DELETION_UNSUPPORTED, false)
                }
                _ if error.is_some_and(|error| !error.is_refusal()) => (registry_ready::UNREACHABLE, true),
                RegistryFailure::Access(_) | RegistryFailure::Login(_) => {
                    (registry_ready::LOGIN_FAILED, true)
                }
                RegistryFailure::Push(_) => (registry_ready::PUSH_FAILED, true),
                RegistryFailure::Deletion(_) => (registry_ready::DELETION_FAILED, true),
            };
            let retry = Retry::backoff(retry::REGISTRY_CHECK.longest)
                .not_before(error.and_then(OciError::retry_after));
            Consequence {
                label: "failure",
                reason: Some(reason),
                event: Some(registry::PROBLEM_EVENT),
                retry: is_repeated.then_some(retry),
            }
        }
        Failed::Descriptor { error, interval } => {
            let pause = Retry::backoff(interval).not_before(error.retry_after());
            Consequence {
                label: "unreachable",
                reason: Some(available::REGISTRY_UNREACHABLE),
                event: None,
                retry: error.is_throttled().then_some(pause),
            }
        }
    }
}

/// Returns the delay that the API server asked for.
fn throttled(error: &ApiError) -> Option<Duration> {
    match error.problem {
        Problem::Throttled(after) => after,
        _ => None,
    }
}

/// Returns the result. An error is stored in `failed` instead, so that independent steps can continue. While the API
/// server is unavailable, the error is returned, because the other steps would fail, too.
pub fn or_keep<T: Default>(
    result: Result<T, ReconcileError>,
    failed: &mut Result<(), ReconcileError>,
) -> Result<T, ReconcileError> {
    match result {
        Err(error) if !error.is_api_unavailable() => {
            if failed.is_ok() {
                *failed = Err(error);
            }
            Ok(T::default())
        }
        result => result,
    }
}

/// Returns why a check failed because of `error`.
pub fn failed_check(error: &OciError) -> FailedCheck {
    FailedCheck { retry_after: error.retry_after(), ..error.to_string().into() }
}

/// Why a tag was not deleted.
#[derive(Debug, Error)]
pub enum CleanupFailure {
    /// The Registry, the grant or the Secret does not allow access.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The registry refused or failed.
    #[error(transparent)]
    Untag(#[from] UntagError),
    /// Another artifact may need the tag.
    #[error(
        "RenderArtifact {other} needs the same repository and tag on another host, and it is not known whether both hosts \
         are one registry: {cause}. The tag stays until that is known"
    )]
    OtherHost {
        /// The other artifact.
        other: ObjectName,
        /// Why this could not be ruled out.
        cause: String,
    },
    /// Another management cluster may need the tag.
    #[error("it is not known whether another management cluster has taken over: {0}")]
    UnknownWriter(String),
    /// The attempt took too long.
    #[error("the attempt did not end within {} s", .0.as_secs())]
    TimedOut(Duration),
}

impl CleanupFailure {
    /// Returns the error of the registry, if a request failed.
    pub fn oci_error(&self) -> Option<&OciError> {
        match self {
            Self::Untag(error) => error.oci_error(),
            Self::Access(_) | Self::OtherHost { .. } | Self::UnknownWriter(_) | Self::TimedOut(_) => None,
        }
    }

    /// Returns what the failure says about the tag.
    pub fn problem(&self) -> CleanupProblem {
        match self {
            // The API server did not answer; the Secret may be correct.
            Self::Access(AccessError::Api(_)) => CleanupProblem::Other,
            Self::Access(_) => CleanupProblem::NoCredentials,
            Self::Untag(error) if error.is_definite_refusal() => CleanupProblem::Refused,
            Self::Untag(_) | Self::OtherHost { .. } | Self::UnknownWriter(_) | Self::TimedOut(_) => {
                CleanupProblem::Other
            }
        }
    }
}

/// Why a Registry cannot be used.
#[derive(Debug, Error)]
pub enum RegistryFailure {
    /// The Registry or the Secret does not allow access.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The login failed.
    #[error(transparent)]
    Login(OciError),
    /// An upload failed.
    #[error(transparent)]
    Push(OciError),
    /// A deletion failed.
    #[error(transparent)]
    Deletion(UntagError),
}

impl RegistryFailure {
    /// Returns the error of the registry, if a request failed.
    pub fn oci_error(&self) -> Option<&OciError> {
        match self {
            Self::Access(_) => None,
            Self::Login(error) | Self::Push(error) => Some(error),
            Self::Deletion(error) => error.oci_error(),
        }
    }
}

/// Why a job ended without a chart in the registry.
#[derive(Debug)]
pub enum JobEnd {
    /// The job ended early, but not because of a failure.
    Outcome(JobOutcome),
    /// The task's input is at fault.
    Input(String),
    /// The tag has a chart that another client has pushed.
    TagTaken(String),
    /// Something outside the task is at fault.
    External {
        /// The cause.
        message: String,
        /// The delay that the server asked for.
        retry_after: Option<Duration>,
    },
    /// The registry or a Secret is at fault.
    Registry {
        /// Which of them.
        cause: Cause,
        /// The cause, for people.
        message: String,
        /// The delay that the registry asked for.
        retry_after: Option<Duration>,
    },
    /// The registry answered 401 or 403.
    Unauthorized(String),
    /// The registry answered 429. The job turns that into a wait, unless it has lasted for minutes.
    Throttled(Box<OciError>),
}

impl From<JobEnd> for JobOutcome {
    fn from(end: JobEnd) -> Self {
        match end {
            JobEnd::Outcome(outcome) => outcome,
            JobEnd::Input(message) => Self::Failed { fault: Fault::Input, message },
            JobEnd::TagTaken(message) => Self::Failed { fault: Fault::TagTaken, message },
            JobEnd::Unauthorized(message) => {
                Self::Failed { fault: Fault::External { retry_after: None }, message }
            }
            JobEnd::Registry { cause, message, retry_after } => {
                Self::Failed { fault: Fault::Registry { cause, retry_after }, message }
            }
            JobEnd::Throttled(error) => {
                let (cause, retry_after) = (access::failing_host(&error), error.retry_after());
                Self::Failed { fault: Fault::Registry { cause, retry_after }, message: error.to_string() }
            }
            JobEnd::External { message, retry_after } => {
                Self::Failed { fault: Fault::External { retry_after }, message }
            }
        }
    }
}

impl From<AccessError> for JobEnd {
    fn from(error: AccessError) -> Self {
        let message = error.to_string();
        match (error.cause(), error) {
            (Some(cause), _) => Self::Registry { cause, message, retry_after: None },
            (None, AccessError::Api(error)) => error.into(),
            (None, _) => Self::External { message, retry_after: None },
        }
    }
}

impl From<ApiError> for JobEnd {
    fn from(error: ApiError) -> Self {
        Self::External { message: error.to_string(), retry_after: throttled(&error) }
    }
}

impl From<OciError> for JobEnd {
    fn from(error: OciError) -> Self {
        if error.is_unauthorized() {
            return Self::Unauthorized(error.to_string());
        }
        if error.is_throttled() {
            return Self::Throttled(Box::new(error));
        }
        let cause = access::failing_host(&error);
        Self::Registry { cause, message: error.to_string(), retry_after: error.retry_after() }
    }
}

/// Converts a failed request for the files of a package. If the API server would refuse it again, the package is at
/// fault.
pub fn package_job_failed(error: ApiError) -> JobOutcome {
    let fault = match error.problem {
        Problem::TooLarge(_) | Problem::Invalid(_) => Fault::Input,
        _ => Fault::External { retry_after: throttled(&error) },
    };
    let message = package_refusal(&error).unwrap_or_else(|| error.to_string());
    JobOutcome::Failed { fault, message }
}

/// Returns why the API server will always refuse the files of a package, and what to do about it.
fn package_refusal(error: &ApiError) -> Option<String> {
    match error.problem {
        Problem::TooLarge(_) => Some(
            "the files are larger than the API server stores, which is 1.5 MiB unless it is configured otherwise: split \
             the package, or remove files that it does not need"
                .into(),
        ),
        _ => ReconcileError::from(error.clone()).refusal(),
    }
}

#[cfg(test)]
#[allow(clippy::unnested_or_patterns, reason = "the patterns of a table are joined by a macro")]
mod tests {
    use oci_registry::{OciErrorKind, Operation};
    use solar_core::targets::TARGET;

    use super::*;
    use crate::adapters::leadership::NotLeading;

    /// A table of errors and what is expected of them. It does not compile if the patterns leave out a variant.
    macro_rules! table {
        ($type:ty: $($pattern:pat = $error:expr => $expected:expr,)+) => {{
            let _ = |error: &$type| {
                let ($($pattern)|+) = error;
            };
            [$(($error, $expected)),+]
        }};
    }

    fn api(problem: Problem) -> ApiError {
        ApiError { verb: "get", kind: "Target", name: "fleet/one".into(), problem }
    }

    fn throttled_registry() -> OciError {
        OciError {
            operation: Operation::Delete,
            host: "r.example".into(),
            repository: "a/b".into(),
            kind: OciErrorKind::Throttled { retry_after: Some(Duration::from_secs(90)) },
            detail: None,
        }
    }

    #[test]
    fn every_error_has_its_consequence() {
        let seconds = Duration::from_secs;
        let soon = |longest| Retry::soon(seconds(longest));
        let slow = |longest| Retry::backoff(seconds(longest));
        let text = String::new;
        let one = || ObjectName::new("fleet", "one");

        // The retry of a reconcile, and whether the package's input is the cause.
        let problems = table!(Problem:
            Problem::NotFound = Problem::NotFound => (soon(300), false),
            Problem::Conflict = Problem::Conflict => (soon(30), false),
            Problem::AlreadyExists = Problem::AlreadyExists => (slow(300), false),
            Problem::NamespaceTerminating = Problem::NamespaceTerminating => (soon(300), false),
            Problem::Forbidden(_) = Problem::Forbidden(text()) => (slow(300), false),
            Problem::Invalid(_) = Problem::Invalid(text()) => (slow(300), true),
            Problem::TooLarge(_) = Problem::TooLarge(text()) => (slow(300), true),
            Problem::Throttled(None) = Problem::Throttled(None) => (soon(30), false),
            Problem::Throttled(_) = Problem::Throttled(Some(seconds(7))) => (soon(30).not_before(Some(seconds(7))), false),
            Problem::Server { code: 500, .. } = Problem::Server { code: 500, message: text() } => (slow(300), false),
            Problem::Server { .. } = Problem::Server { code: 503, message: text() } => (slow(30), false),
            Problem::TimedOut(_) = Problem::TimedOut(seconds(1)) => (slow(30), false),
            Problem::NotLeading(_) = Problem::NotLeading(NotLeading) => (soon(30), false),
            Problem::Unreadable(_) = Problem::Unreadable(text()) => (slow(300), false),
            Problem::Unreachable(_) = Problem::Unreachable(text()) => (slow(30), false),
        );
        for (problem, (retry, is_input)) in problems {
            let error = api(problem);
            let fault = Fault::External { retry_after: retry.not_before };
            let outcome = JobOutcome::Failed { fault: fault.clone(), message: error.to_string() };
            assert_eq!(JobOutcome::from(JobEnd::from(error.clone())), outcome);
            let JobOutcome::Failed { fault: found, .. } = package_job_failed(error.clone()) else {
                panic!("{error}")
            };
            assert_eq!(found, if is_input { Fault::Input } else { fault }, "{error}");
            let expected = Consequence { label: "api", reason: None, event: None, retry: Some(retry) };
            assert_eq!(consequence(Failed::Reconcile(&error.clone().into())), expected, "{error}");
        }

        let reconciles = table!(ReconcileError:
            ReconcileError::Api(_) = api(Problem::Conflict).into() => ("api", soon(30)),
            ReconcileError::Undelivered { .. } = ReconcileError::Undelivered {
                to: ActorKey::new(TARGET, one()),
                undelivered: Undelivered::NotRunning,
            } => ("undelivered", soon(300)),
            ReconcileError::Outdated(_) = ReconcileError::Outdated(one()) => ("outdated", soon(300)),
            ReconcileError::Endless(_) = ReconcileError::Endless(9) => ("endless", slow(300)),
        );
        for (error, (label, retry)) in reconciles {
            let error: ReconcileError = error;
            assert_eq!(
                consequence(Failed::Reconcile(&error)),
                Consequence { label, reason: None, event: None, retry: Some(retry) },
                "{error}"
            );
        }

        let failed = UntagError::Failed(throttled_registry());
        let cleanups = table!(CleanupFailure:
            CleanupFailure::Access(AccessError::Api(_)) = AccessError::Api(api(Problem::Conflict)).into() => ("AuthFailed", None, CleanupProblem::Other),
            CleanupFailure::Access(_) = AccessError::RegistryNotFound(one()).into() => ("AuthFailed", None, CleanupProblem::NoCredentials),
            CleanupFailure::Untag(UntagError::Unsupported { .. }) = UntagError::Unsupported { status: 405, code: None, detail: None }.into() => ("DeleteFailed", None, CleanupProblem::Refused),
            CleanupFailure::Untag(_) = failed.into() => ("DeleteFailed", Some(seconds(90)), CleanupProblem::Other),
            CleanupFailure::OtherHost { .. } = CleanupFailure::OtherHost { other: one(), cause: text() } => ("DeleteFailed", None, CleanupProblem::Other),
            CleanupFailure::UnknownWriter(_) = CleanupFailure::UnknownWriter(text()) => ("DeleteFailed", None, CleanupProblem::Other),
            CleanupFailure::TimedOut(_) = CleanupFailure::TimedOut(seconds(30)) => ("DeleteFailed", None, CleanupProblem::Other),
        );
        for (error, (reason, wait, problem)) in cleanups {
            let error: CleanupFailure = error;
            let longest = if problem == CleanupProblem::Refused { 3_600 } else { 300 };
            let retry = slow(longest).not_before(wait);
            let expected = Consequence {
                label: "failure",
                reason: Some(reason),
                event: Some("OCICleanupFailed"),
                retry: Some(retry),
            };
            assert_eq!(
                (consequence(Failed::Cleanup(&error)), error.problem()),
                (expected, problem),
                "{error}"
            );
        }
    }

    #[test]
    fn every_failed_check_of_a_registry_has_its_reason_and_retry() {
        let forbidden = || OciError { kind: OciErrorKind::Forbidden { code: None }, ..throttled_registry() };
        let slow = |wait| Some(Retry::backoff(Duration::from_secs(300)).not_before(wait));
        let wait = Some(Duration::from_secs(90));
        let failures = table!(RegistryFailure:
            RegistryFailure::Access(_) = AccessError::SecretNotFound(ObjectName::new("fleet", "one")).into() => ("LoginFailed", slow(None)),
            RegistryFailure::Login(OciError { kind: OciErrorKind::Throttled { .. }, .. }) = RegistryFailure::Login(throttled_registry()) => ("Unreachable", slow(wait)),
            RegistryFailure::Login(_) = RegistryFailure::Login(forbidden()) => ("LoginFailed", slow(None)),
            RegistryFailure::Push(_) = RegistryFailure::Push(forbidden()) => ("PushFailed", slow(None)),
            RegistryFailure::Deletion(UntagError::Unsupported { .. }) = RegistryFailure::Deletion(UntagError::Unsupported { status: 405, code: None, detail: None }) => ("DeletionUnsupported", None),
            RegistryFailure::Deletion(_) = RegistryFailure::Deletion(UntagError::Failed(forbidden())) => ("DeletionFailed", slow(None)),
        );
        for (failure, (reason, retry)) in failures {
            let failure: RegistryFailure = failure;
            let expected = Consequence {
                label: "failure",
                reason: Some(reason),
                event: Some("RegistryNotReady"),
                retry,
            };
            assert_eq!(consequence(Failed::Registry(&failure)), expected, "{failure}");
        }

        let interval = Duration::from_secs(600);
        let pause = Some(Retry::backoff(interval).not_before(wait));
        for (error, retry) in [(throttled_registry(), pause), (forbidden(), None)] {
            let reason = Some("RegistryUnreachable");
            let expected = Consequence { label: "unreachable", reason, event: None, retry };
            assert_eq!(consequence(Failed::Descriptor { error: &error, interval }), expected, "{error}");
        }
    }

    #[test]
    fn a_job_is_retried_unless_its_input_is_at_fault() {
        let external = |retry_after| Some(Fault::External { retry_after });
        let blames = |cause, retry_after| Some(Fault::Registry { cause, retry_after });
        let host = || Cause::Host { host: "r.example".into(), is_plain: false };
        let text = String::new;
        let one = || ObjectName::new("fleet", "one");
        let slow =
            |wait| Some(Retry::backoff(Duration::from_secs(300)).not_before(Some(Duration::from_secs(wait))));
        let faults = table!(Fault:
            Fault::Input = Fault::Input => ("input", "JobFailed", None),
            Fault::TagTaken = Fault::TagTaken => ("input", "TagTaken", slow(300)),
            Fault::External { .. } = Fault::External { retry_after: Some(Duration::from_secs(7)) } => ("surroundings", "JobFailed", slow(7)),
            Fault::Registry { .. } = Fault::Registry { cause: host(), retry_after: None } => ("surroundings", "JobFailed", slow(0)),
        );
        for (fault, (label, reason, retry)) in faults {
            let expected = Consequence { label, reason: Some(reason), event: Some("JobFailed"), retry };
            assert_eq!(consequence(Failed::Job(&fault)), expected);
        }

        let ends = table!(JobEnd:
            JobEnd::Outcome(_) = JobEnd::Outcome(JobOutcome::Stale) => None,
            JobEnd::Input(_) = JobEnd::Input(text()) => Some(Fault::Input),
            JobEnd::TagTaken(_) = JobEnd::TagTaken(text()) => Some(Fault::TagTaken),
            JobEnd::Throttled(_) = throttled_registry().into() => blames(host(), Some(Duration::from_secs(90))),
            JobEnd::Registry { .. } = AccessError::SecretNotFound(one()).into() => blames(Cause::Secret { name: one(), registry: None }, None),
            JobEnd::External { .. } = AccessError::RegistryNotFound(one()).into() => external(None),
            JobEnd::Unauthorized(_) = OciError { kind: OciErrorKind::Forbidden { code: None }, ..throttled_registry() }.into() => external(None),
        );
        for (end, expected) in ends {
            let end: JobEnd = end;
            let shown = format!("{end:?}");
            let fault = match JobOutcome::from(end) {
                JobOutcome::Failed { fault, .. } => Some(fault),
                outcome => {
                    assert_eq!(outcome, JobOutcome::Stale, "{shown}");
                    None
                }
            };
            assert_eq!(fault, expected, "{shown}");
        }
    }
}
