//! Serves text pages over HTTP.

use std::sync::Arc;
use std::time::Duration;

use http::request::Parts;
use http_server::{Limits, Method, Request, Response, StatusCode, header};
use tokio::net::TcpListener;

use super::authorization::AccessReviewer;
use super::tls::Certificate;

/// Each port has its own limits, so that the clients of one cannot use up the file descriptors of another.
pub(super) const LIMITS: Limits =
    Limits { connections: 64, head_timeout: Duration::from_secs(10), stall_timeout: Duration::from_secs(10) };

/// Pages contain their style, and nothing else is loaded or run.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'";

/// A header of all pages, with the version of this program. Other HTTP servers do not send it.
pub const VERSION_HEADER: &str = "solar-controller-version";

/// The response to a request.
#[derive(Debug, PartialEq, Eq)]
pub struct Page {
    /// The status code.
    pub status: StatusCode,
    /// The content type.
    pub content_type: &'static str,
    /// The body.
    pub text: String,
}

impl Page {
    /// Creates a page with plain text.
    pub fn text(status: StatusCode, text: impl Into<String>) -> Self {
        Self { status, content_type: "text/plain; charset=utf-8", text: text.into() }
    }
}

/// What protects a port. By default nothing does.
#[derive(Clone, Default)]
pub struct Protection {
    /// The certificate, if the port uses TLS.
    pub certificate: Option<Arc<Certificate>>,
    /// Checks the tokens of clients, if they need one.
    pub access: Option<Arc<AccessReviewer>>,
}

/// Serves GET requests of clients that `protection` allows with the page for the head of the request, forever. If `page`
/// returns `None`, the page does not exist.
pub async fn serve<F>(
    listener: TcpListener,
    protection: Protection,
    page: impl Fn(Parts) -> F + Clone + Send + Sync + 'static,
) where
    F: Future<Output = Option<Page>> + Send + 'static,
{
    let Protection { certificate, access } = protection;
    let connect = || {
        let (page, access) = (page.clone(), access.clone());
        move |request: Request| {
            let (page, access) = (page.clone(), access.clone());
            let (head, _) = request.into_parts();
            async move {
                let refusal = match access {
                    Some(access) => access.refusal(&head.method, head.uri.path(), &head.headers).await,
                    None => None,
                };
                let page = match refusal {
                    Some(refusal) => refusal,
                    None if !matches!(head.method, Method::GET | Method::HEAD) => {
                        Page::text(StatusCode::METHOD_NOT_ALLOWED, "only GET is allowed here\n")
                    }
                    None => page(head)
                        .await
                        .unwrap_or_else(|| Page::text(StatusCode::NOT_FOUND, "there is no such page\n")),
                };
                Response::builder()
                    .status(page.status)
                    .header(header::CONTENT_TYPE, page.content_type)
                    .header(VERSION_HEADER, env!("CARGO_PKG_VERSION"))
                    .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
                    .header(header::CACHE_CONTROL, "no-store")
                    .header(header::CONTENT_SECURITY_POLICY, POLICY)
                    .body(page.text)
            }
        }
    };
    let forever = std::future::pending();
    match certificate {
        None => http_server::serve(listener, LIMITS, connect, forever).await,
        Some(certificate) => {
            let wrap = |stream| certificate.acceptor().accept(stream);
            http_server::serve_wrapped(listener, LIMITS, wrap, connect, forever).await;
        }
    }
}
