//! The requests and answers that the modules of `http` pass to each other.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response};

use super::{body::ResponseBody, path::Route};
use crate::{faults::WatchFault, request::RequestInfo};

/// A response, or a broken connection.
pub(super) type Answer = Result<Response<ResponseBody>, TransportError>;

/// The connection broke before the response arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    /// A fault dropped the response.
    #[error("connection reset by peer before the response arrived")]
    AnswerLost,
    /// A fault refused the connection.
    #[error("connection refused")]
    Refused,
    /// The actor is fenced.
    #[error("connection refused: the actor of this client is fenced")]
    Fenced,
    /// The server was dropped while it held the request.
    #[error("connection closed: the server is gone")]
    Closed,
}

/// A routed request, with the faults that its operation has to imitate.
pub(super) struct Incoming {
    pub request: Request<Bytes>,
    pub route: Route,
    pub info: Arc<RequestInfo>,
    /// The name in the path; the one in `info` may come from elsewhere.
    pub name: Arc<str>,
    /// Whether the body is missing because it was too large.
    pub too_large: bool,
    pub watch_fault: WatchFault,
    /// How many revisions old a list is.
    pub stale: u64,
}
