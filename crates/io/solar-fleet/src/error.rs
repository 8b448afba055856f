//! The errors of requests to the API server.

use std::time::Duration;

use kube::client::AuthError;
use thiserror::Error;

/// Writes are not allowed, because the Lease is not held or has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("this process is no longer the leader and must not write")]
pub struct NotLeading;

/// A failed request.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{verb} {kind} {name}: {problem}")]
pub struct ApiError {
    /// Verb as in RBAC.
    pub verb: &'static str,
    /// Kind of the object.
    pub kind: &'static str,
    /// Namespace and name, or a description of the list.
    pub name: String,
    /// What went wrong.
    pub problem: Problem,
}

/// Why a request failed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Problem {
    /// The object does not exist, or the kind is not served.
    #[error("not found")]
    NotFound,
    /// A precondition does not hold: another client has changed the object.
    #[error("conflict: another client changed the object")]
    Conflict,
    /// An object of that name exists.
    #[error("already exists")]
    AlreadyExists,
    /// The namespace is being deleted.
    #[error("the namespace is being deleted")]
    NamespaceTerminating,
    /// RBAC does not allow it.
    #[error("forbidden: {0}")]
    Forbidden(String),
    /// The API server rejects the object.
    #[error("refused: {0}")]
    Invalid(String),
    /// The object is too large for etcd.
    #[error("refused: {0}")]
    TooLarge(String),
    /// Too many requests.
    #[error("throttled by the API server")]
    Throttled(Option<Duration>),
    /// The server failed.
    #[error("the API server failed with {code}: {message}")]
    Server {
        /// HTTP status.
        code: u16,
        /// The server's message.
        message: String,
    },
    /// No response arrived in time.
    #[error("no answer within {} s", .0.as_secs())]
    TimedOut(Duration),
    /// This process is no longer the leader. Its earlier requests may still take effect.
    #[error(transparent)]
    NotLeading(#[from] NotLeading),
    /// The object does not match its schema.
    #[error("an object that cannot be read: {0}: correct or delete it")]
    Unreadable(String),
    /// The connection failed, or the response was broken.
    #[error("{0}")]
    Unreachable(String),
}

impl Problem {
    /// Returns whether this is normal in operation, such as a conflict with another client. It is retried without a
    /// warning.
    pub fn is_quiet(&self) -> bool {
        matches!(self, Self::Conflict | Self::NamespaceTerminating | Self::Throttled(_) | Self::NotLeading(_))
    }
}

impl From<kube::Error> for Problem {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => of_status(&status),
            // A response that is not JSON does not come from an API server.
            kube::Error::SerdeError(error) if error.is_data() || nests_too_deeply(&error) => {
                Self::Unreadable(error.to_string())
            }
            kube::Error::SerdeError(error) => {
                Self::Unreachable(format!("an answer that cannot be read: {error}"))
            }
            kube::Error::Auth(error) => Self::Unreachable(login_failure(&error)),
            kube::Error::Service(error) => {
                let login = error.downcast_ref().map(login_failure);
                Self::Unreachable(login.unwrap_or_else(|| chain(&*error)))
            }
            error => Self::Unreachable(chain(&error)),
        }
    }
}

/// Describes why the kubeconfig gives no token. The login command and its standard output are left out, because they
/// may contain secrets.
fn login_failure(error: &AuthError) -> String {
    match error {
        AuthError::AuthExecRun { out, .. } => {
            let said = String::from_utf8_lossy(&out.stderr);
            format!("the login command of the kubeconfig failed with {}: {}", out.status, said.trim())
        }
        AuthError::AuthExecParse(_) => "the login command of the kubeconfig printed no credential".to_owned(),
        error => chain(error),
    }
}

/// Returns whether the text is JSON that exceeds the nesting limit of the parser.
pub(crate) fn nests_too_deeply(error: &serde_json::Error) -> bool {
    // The error type does not distinguish this case.
    error.to_string().starts_with("recursion limit exceeded")
}

/// The API server's message for a JSON patch that does not apply to the object.
const UNNAMED_REFUSAL: &str = "the server rejected our request due to an error in our request";

/// etcd's message for an object that is too large. The API server returns it with status 500 and without a reason.
const TOO_LARGE: &str = "etcdserver: request is too large";

fn of_status(status: &kube::core::Status) -> Problem {
    let terminating = status
        .details
        .iter()
        .flat_map(|details| &details.causes)
        .any(|cause| cause.reason == "NamespaceTerminating");
    if terminating {
        Problem::NamespaceTerminating
    } else if status.is_already_exists() {
        Problem::AlreadyExists
    } else if status.is_not_found() {
        Problem::NotFound
    } else if status.is_conflict() {
        Problem::Conflict
    } else if status.is_forbidden() {
        Problem::Forbidden(status.message.clone())
    } else if status.is_invalid() && status.message.starts_with(UNNAMED_REFUSAL) {
        // If the test of a JSON patch fails, the API server answers 422 without naming a field: another client has
        // changed the object.
        Problem::Conflict
    } else if status.is_invalid() {
        Problem::Invalid(status.message.clone())
    } else if status.code == 413 || status.message.ends_with(TOO_LARGE) {
        Problem::TooLarge(status.message.clone())
    } else if status.code == 429 {
        let seconds = status.details.as_ref().map(|details| u64::from(details.retry_after_seconds));
        Problem::Throttled(seconds.filter(|seconds| *seconds > 0).map(Duration::from_secs))
    } else {
        Problem::Server { code: status.code, message: status.message.clone() }
    }
}

/// Returns why a request of kube failed.
pub fn cause(error: &kube::Error) -> String {
    match error {
        kube::Error::Service(error) => chain(&**error),
        error => chain(error),
    }
}

/// Returns the innermost error, such as "Connection refused".
pub fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

/// Returns the error with its sources, without repetitions.
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |&it| it.source()).map(ToString::to_string) {
        if !text.contains(&cause) {
            text.extend([": ", cause.as_str()]);
        }
    }
    text
}
