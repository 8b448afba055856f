//! The faults that the server can inject.

use std::time::Duration;

use crate::status::ApiError;

/// What happens to a request.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Fault {
    /// Nothing: the request is served normally.
    #[default]
    None,
    /// The server returns this error and does nothing else.
    Status {
        /// HTTP code.
        code: u16,
        /// `reason` of the `Status` body.
        reason: String,
        /// `message` of the `Status` body.
        message: String,
        /// `Retry-After` in seconds.
        retry_after: Option<u32>,
    },
    /// The server serves the request, but the connection breaks before the response.
    LoseAnswer,
    /// The server serves the request, but returns error 504 with the reason `Timeout`.
    TimeOutAfter,
    /// The connection breaks before the server does anything.
    Refuse,
    /// The server does nothing and never responds.
    Hang,
    /// The server holds the request until [`Server::release_held`](crate::Server::release_held) serves it, even if the
    /// client has gone away.
    Hold,
    /// The server waits for this time before it serves the request.
    Delay(Duration),
    /// A list shows the state of this many revisions ago, but nothing older than its `resourceVersion`.
    ///
    /// Only affects lists that kube-apiserver may answer from its cache: those with a `resourceVersion` (`0` means any)
    /// that need not match exactly, and without a continue token.
    StaleList(u64),
    /// The server serves the watch with these faults. Other requests are served normally.
    Watch(WatchFault),
}

impl Fault {
    /// An error with this code, reason and message.
    pub fn status(code: u16, reason: &str, message: &str) -> Self {
        Self::Status { code, reason: reason.to_owned(), message: message.to_owned(), retry_after: None }
    }

    /// 409: the object has changed.
    pub fn conflict() -> Self {
        Self::status(
            409,
            "Conflict",
            "Operation cannot be fulfilled: the object has been modified; please apply your changes to the latest version and try again",
        )
    }

    /// 410: the resource version or continue token is too old.
    pub fn gone() -> Self {
        Self::status(410, "Expired", "The resourceVersion for the provided list is too old.")
    }

    /// 429 with `Retry-After`.
    pub fn too_many_requests(retry_after: u32) -> Self {
        Self::Status {
            code: 429,
            reason: "TooManyRequests".to_owned(),
            message: "the server has received too many requests and has asked us to try again later"
                .to_owned(),
            retry_after: Some(retry_after),
        }
    }

    /// 500.
    pub fn internal() -> Self {
        Self::status(500, "InternalError", "Internal error occurred: injected fault")
    }

    /// 503.
    pub fn unavailable() -> Self {
        Self::status(503, "ServiceUnavailable", "the server is currently unable to handle the request")
    }

    /// 504: the server gave up without doing anything.
    pub fn timed_out() -> Self {
        let ApiError { code, reason, message, .. } = ApiError::timeout();
        Self::Status { code, reason, message, retry_after: None }
    }

    /// The connection of a watch breaks after this many events.
    pub fn cut_watch_after(events: usize) -> Self {
        Self::Watch(WatchFault { cut_after: Some(events), ..WatchFault::default() })
    }

    /// The error response; `None` for other faults.
    pub(crate) fn as_error(&self) -> Option<ApiError> {
        let Self::Status { code, reason, message, retry_after } = self else {
            return None;
        };
        let error = ApiError::new(*code, reason, message.clone());
        Some(match retry_after {
            Some(seconds) => error.retry_after(*seconds),
            None => error,
        })
    }
}

/// The faults of a watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct WatchFault {
    /// The connection breaks after this many events, without bookmarks.
    pub cut_after: Option<usize>,
    /// The stream ends with an error event 410 instead of a broken connection.
    pub gone: bool,
    /// Each batch of events is delayed by this time.
    pub delay: Option<Duration>,
    /// The server sends no bookmarks, except the one after the initial events.
    pub withhold_bookmarks: bool,
    /// A watch that starts at a resource version begins this many changes earlier, so that the client gets some events
    /// again. Events never change their order, because that cannot happen on a real server.
    pub repeat: usize,
}
