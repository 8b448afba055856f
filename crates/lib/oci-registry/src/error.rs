//! Errors of registry requests, and what callers may conclude from them.

use std::fmt;
use std::time::Duration;

use super::InvalidName;
use super::transport::is_from_gateway;

/// A kind of request, as metrics and error messages name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Operation {
    /// HEAD of a manifest.
    Head,
    /// GET of a manifest.
    GetManifest,
    /// GET of a blob.
    GetBlob,
    /// Upload of a blob. It never changes a tag.
    PushBlob,
    /// PUT of a manifest to a tag.
    PushManifest,
    /// DELETE of a manifest or tag.
    Delete,
    /// List of tags.
    Tags,
    /// Request for a bearer token.
    Token,
    /// GET of `/v2/`, to check that a registry responds.
    Ping,
    /// List of repositories.
    Catalog,
}

impl Operation {
    /// Returns the label value for metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Head => "head",
            Self::GetManifest => "get_manifest",
            Self::GetBlob => "get_blob",
            Self::PushBlob => "push_blob",
            Self::PushManifest => "push_manifest",
            Self::Delete => "delete",
            Self::Tags => "tags",
            Self::Token => "token",
            Self::Ping => "ping",
            Self::Catalog => "catalog",
        }
    }

    /// Returns whether the request writes to a registry.
    pub fn is_write(self) -> bool {
        matches!(self, Self::PushBlob | Self::PushManifest | Self::Delete)
    }

    /// Returns whether the request changes what a tag or digest resolves to.
    pub fn changes_references(self) -> bool {
        matches!(self, Self::PushManifest | Self::Delete)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Head => "HEAD manifest",
            Self::GetManifest => "GET manifest",
            Self::GetBlob => "GET blob",
            Self::PushBlob => "push of a blob",
            Self::PushManifest => "push of the manifest",
            Self::Delete => "DELETE",
            Self::Tags => "request for the list of tags",
            Self::Token => "token request",
            Self::Ping => "GET /v2/",
            Self::Catalog => "request for the list of repositories",
        })
    }
}

/// A failed registry operation. Contains no credentials, headers or query strings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{operation} at {host}/{repository}: {}", self.cause())]
pub struct OciError {
    /// The failed operation.
    pub operation: Operation,
    /// The registry, `host[:port]`.
    pub host: String,
    /// The repository, without host and tag.
    pub repository: String,
    /// The cause.
    pub kind: OciErrorKind,
    /// The error message of the registry, shortened and redacted.
    pub detail: Option<String>,
}

/// The cause of a failed registry operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OciErrorKind {
    /// 401, even with the given credentials.
    #[error("the registry answered 401: the credentials are missing, wrong or not authorised")]
    Unauthorized {
        /// The registry's error code.
        code: Option<String>,
    },
    /// 403.
    #[error("the registry answered 403{}", code_suffix(code.as_deref()))]
    Forbidden {
        /// The registry's error code.
        code: Option<String>,
    },
    /// 429.
    #[error("the registry answered 429: too many requests")]
    Throttled {
        /// The delay in `Retry-After`.
        retry_after: Option<Duration>,
    },
    /// 5xx.
    #[error("the registry answered {status}")]
    Server {
        /// HTTP status.
        status: u16,
        /// The delay in `Retry-After`.
        retry_after: Option<Duration>,
    },
    /// Any other 4xx.
    #[error("the registry refused with {status}{}", code_suffix(code.as_deref()))]
    Rejected {
        /// HTTP status.
        status: u16,
        /// The registry's error code.
        code: Option<String>,
    },
    /// DNS, connect or TLS failed. Nothing was sent.
    #[error("the registry cannot be reached: {cause}")]
    Unreachable {
        /// The cause, without URLs.
        cause: String,
    },
    /// The connection broke after the request was sent.
    #[error("the connection broke before the response: {cause}")]
    Disconnected {
        /// The cause, without URLs.
        cause: String,
    },
    /// A timeout.
    #[error("no answer within {} s", after.as_secs_f32())]
    TimedOut {
        /// The timeout.
        after: Duration,
    },
    /// The response exceeds its size limit.
    #[error("the response exceeds {limit} bytes")]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// A response that does not come from a registry, so that it says nothing about the tag.
    #[error(
        "{status} with {what} instead of a response of a registry: look for a maintenance or login page at this address"
    )]
    NotARegistry {
        /// HTTP status.
        status: u16,
        /// What came instead.
        what: &'static str,
    },
    /// A response that violates the protocol.
    #[error("unexpected response: {what}")]
    Protocol {
        /// The violation.
        what: String,
    },
    /// The registry named a token endpoint that must not receive these credentials.
    #[error(
        "credentials not sent: the registry names a token endpoint at {realm}, which is not trusted without TLS"
    )]
    RealmRefused {
        /// Scheme and host of the token endpoint.
        realm: String,
    },
    /// A name that no registry accepts. Nothing was sent.
    #[error(transparent)]
    InvalidName(#[from] InvalidName),
    /// This process is no longer the leader. Requests that it sent before may still take effect.
    #[error("this process is no longer the leader and writes nothing")]
    NotLeading,
    /// No HTTP client could be built for this registry. Nothing was sent.
    #[error("cannot create a client for this registry: {cause}")]
    Client {
        /// The cause.
        cause: String,
    },
}

fn code_suffix(code: Option<&str>) -> String {
    code.map(|code| format!(" ({code})")).unwrap_or_default()
}

impl OciErrorKind {
    /// Returns whether the request certainly has no later effect.
    fn is_conclusive(&self) -> bool {
        match self {
            Self::Server { status, .. } => !is_from_gateway(*status),
            Self::Disconnected { .. }
            | Self::TimedOut { .. }
            | Self::NotARegistry { .. }
            | Self::Protocol { .. }
            | Self::TooLarge { .. }
            | Self::NotLeading => false,
            Self::Unauthorized { .. }
            | Self::Forbidden { .. }
            | Self::Throttled { .. }
            | Self::Rejected { .. }
            | Self::Unreachable { .. }
            | Self::RealmRefused { .. }
            | Self::InvalidName(_)
            | Self::Client { .. } => true,
        }
    }
}

impl OciError {
    /// Returns the cause and the registry's own message, without the name of the registry.
    pub fn cause(&self) -> String {
        match &self.detail {
            Some(detail) => format!("{}: {detail}", self.kind),
            None => self.kind.to_string(),
        }
    }

    /// Returns whether a failed write may still take effect, because it was sent and got no conclusive response. The
    /// caller must treat it as in progress for a while.
    pub fn may_still_take_effect(&self) -> bool {
        self.operation.changes_references() && !self.kind.is_conclusive()
    }

    /// Returns whether the registry refused the credentials: 401 or 403.
    pub fn is_unauthorized(&self) -> bool {
        matches!(self.kind, OciErrorKind::Unauthorized { .. } | OciErrorKind::Forbidden { .. })
    }

    /// Returns whether the registry understood the request and refused it.
    pub fn is_refusal(&self) -> bool {
        self.is_unauthorized() || matches!(self.kind, OciErrorKind::Rejected { .. })
    }

    /// Returns whether the registry limits the rate of requests: 429.
    pub fn is_throttled(&self) -> bool {
        matches!(self.kind, OciErrorKind::Throttled { .. })
    }

    /// Returns whether no response came: there was no connection, it broke, or the time was up.
    pub fn is_unanswered(&self) -> bool {
        matches!(
            self.kind,
            OciErrorKind::Unreachable { .. }
                | OciErrorKind::Disconnected { .. }
                | OciErrorKind::TimedOut { .. }
        )
    }

    /// Returns whether a retry within seconds may succeed.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.kind,
            OciErrorKind::Throttled { .. }
                | OciErrorKind::Server { .. }
                | OciErrorKind::Unreachable { .. }
                | OciErrorKind::Disconnected { .. }
        )
    }

    /// Returns the delay that the registry asked for.
    pub fn retry_after(&self) -> Option<Duration> {
        match self.kind {
            OciErrorKind::Throttled { retry_after } | OciErrorKind::Server { retry_after, .. } => retry_after,
            _ => None,
        }
    }

    /// Returns the metric label, from a fixed set.
    pub fn label(&self) -> &'static str {
        match &self.kind {
            OciErrorKind::Unauthorized { .. } => "401",
            OciErrorKind::Forbidden { .. } => "403",
            OciErrorKind::Throttled { .. } => "429",
            OciErrorKind::Server { .. } => "5xx",
            OciErrorKind::Rejected { .. } => "4xx",
            OciErrorKind::Unreachable { .. } => "unreachable",
            OciErrorKind::Disconnected { .. } => "cut",
            OciErrorKind::TimedOut { .. } => "timeout",
            OciErrorKind::TooLarge { .. }
            | OciErrorKind::NotARegistry { .. }
            | OciErrorKind::Protocol { .. } => "protocol",
            OciErrorKind::NotLeading => "not_leading",
            OciErrorKind::RealmRefused { .. }
            | OciErrorKind::InvalidName(_)
            | OciErrorKind::Client { .. } => "not_sent",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(operation: Operation, kind: OciErrorKind) -> OciError {
        OciError { operation, host: "r.example".into(), repository: "a/b".into(), kind, detail: None }
    }

    #[test]
    fn only_a_write_without_a_response_may_still_take_effect() {
        let cut = || OciErrorKind::Disconnected { cause: "reset".into() };
        let timeout = || OciErrorKind::TimedOut { after: Duration::from_secs(20) };
        let server = |status| OciErrorKind::Server { status, retry_after: None };
        let table = [
            (Operation::Delete, cut(), true),
            (Operation::Delete, timeout(), true),
            (Operation::PushManifest, timeout(), true),
            (Operation::PushManifest, server(504), true),
            (Operation::PushManifest, server(500), false),
            (Operation::PushManifest, server(503), false),
            (Operation::Delete, OciErrorKind::Throttled { retry_after: None }, false),
            (Operation::Delete, OciErrorKind::Forbidden { code: None }, false),
            (Operation::Delete, OciErrorKind::Unreachable { cause: "refused".into() }, false),
            (Operation::PushBlob, cut(), false),
            (Operation::Head, timeout(), false),
            (Operation::Token, timeout(), false),
        ];
        for (operation, kind, expected) in table {
            let error = error(operation, kind);
            assert_eq!(error.may_still_take_effect(), expected, "{error}");
        }
    }

    #[test]
    fn messages_name_operation_host_and_repository() {
        let mut error = error(Operation::Delete, OciErrorKind::Forbidden { code: Some("DENIED".into()) });
        assert_eq!(error.to_string(), "DELETE at r.example/a/b: the registry answered 403 (DENIED)");
        error.detail = Some("no".into());
        assert_eq!(error.to_string(), "DELETE at r.example/a/b: the registry answered 403 (DENIED): no");
    }
}
