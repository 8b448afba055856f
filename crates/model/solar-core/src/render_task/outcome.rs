//! How a job ends.

use std::collections::BTreeMap;
use std::time::Duration;

use solar_api::conditions::render_task as reason;

use crate::delivery::cause::Cause;
use crate::time::interruption::Halted;
use crate::time::retry;

/// The cause of a failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The task's input. It would fail again, so there is no retry.
    Input,
    /// The tag already has a chart that another client has pushed. It is not overwritten. Later attempts check whether it
    /// was deleted.
    TagTaken,
    /// Something outside the task. It is retried with backoff, and at once if the cause changes.
    External {
        /// The delay that the registry asked for.
        retry_after: Option<Duration>,
    },
    /// Like `External`, with a known cause: a registry host or a Secret.
    Registry {
        /// The cause.
        cause: Cause,
        /// The delay that the registry asked for.
        retry_after: Option<Duration>,
    },
}

impl Fault {
    /// Returns the reason of the condition `JobFailed`.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Input | Self::External { .. } | Self::Registry { .. } => reason::JOB_FAILED,
            Self::TagTaken => reason::TAG_TAKEN,
        }
    }

    /// Returns the shortest delay before the next attempt, or `None` if only a change or a request by a person leads to
    /// one.
    pub fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Input => None,
            Self::TagTaken => Some(retry::JOB.longest),
            Self::External { retry_after } | Self::Registry { retry_after, .. } => {
                Some(retry_after.unwrap_or_default())
            }
        }
    }

    /// Returns whether a person has to change something before an attempt can succeed.
    pub fn is_final(&self) -> bool {
        matches!(self, Self::Input | Self::TagTaken)
    }
}

/// How a chart is signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    /// The [version](crate::registry::SigningSecret::version) that the Registry stated before the Secret was read.
    pub with: String,
    /// The certificates, as in the status.
    pub certificates: BTreeMap<String, String>,
}

/// The result of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobOutcome {
    /// The chart was pushed.
    Succeeded {
        /// Digest of its manifest.
        digest: String,
        /// Its `oci://` address.
        chart_url: String,
        /// How it is signed.
        signed: Option<Box<Signed>>,
    },
    /// The attempt failed.
    Failed {
        /// The cause.
        fault: Fault,
        /// The cause in one sentence, for people.
        message: String,
    },
    /// The task changed while its chart was rendered. Nothing was pushed.
    Stale,
    /// The artifact did not allow a push. Nothing was pushed.
    PushDenied {
        /// When to try again; `None` means when binding or artifact change.
        retry_after: Option<Duration>,
    },
}

impl From<Halted> for JobOutcome {
    fn from(Halted { message, retry_after }: Halted) -> Self {
        // A person may remove the note, which wakes no actor.
        Self::Failed {
            fault: Fault::External { retry_after: retry_after.map(|it| it.min(retry::JOB.longest)) },
            message,
        }
    }
}
