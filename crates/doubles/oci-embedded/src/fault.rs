//! Injected faults.

use std::time::Duration;

use super::request::RegistryOperation;

/// The properties of a request that a fault hook can use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestInfo {
    /// Number of the request, from 1.
    pub sequence: u64,
    /// Number of the request among those with the same operation, from 1.
    pub nth: u64,
    /// The name of the client. Requests over HTTP have the name `http`.
    pub actor: String,
    /// The `Host` header.
    pub host: String,
    /// The kind of request.
    pub operation: RegistryOperation,
    /// The repository, or an empty string.
    pub repository: String,
    /// The tag, digest or upload, or an empty string.
    pub reference: String,
}

/// The fault of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// No fault.
    None,
    /// The registry returns this status and ignores the request.
    Status {
        /// HTTP status.
        status: u16,
        /// The error code. If empty, the body is plain text.
        code: &'static str,
        /// `Retry-After` in seconds.
        retry_after: Option<u64>,
    },
    /// A proxy returns a web page with this status. The registry does not receive the request.
    WebPage(u16),
    /// The request is delayed.
    Latency(Duration),
    /// The request has no effect and no response.
    Hang,
    /// The request takes effect, but there is no response.
    HangAfterEffect,
    /// The connection ends, and the request has no effect.
    Cut,
    /// The request takes effect, but the connection ends without a response.
    CutAfterEffect,
    /// The connection ends, and the request takes effect after this delay unless its client is fenced meanwhile.
    CutAndLandLater(Duration),
}

impl Fault {
    /// Returns a fault with a status and an error code.
    pub fn status(status: u16, code: &'static str) -> Self {
        Self::Status { status, code, retry_after: None }
    }
}

/// Chooses the fault of each request.
pub type FaultHook = dyn FnMut(&RequestInfo) -> Fault + Send;
