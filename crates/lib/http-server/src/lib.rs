//! An HTTP/1 server that slow clients cannot block: not with unfinished requests, not with responses that they do not
//! read, and not with many connections.
//!
//! ```no_run
//! use std::convert::Infallible;
//!
//! use http_server::{Limits, Request, Response, serve};
//!
//! # async fn run() -> std::io::Result<()> {
//! let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
//! let hello = async |_: Request| Ok::<_, Infallible>(Response::new("hello\n".to_owned()));
//! serve(listener, Limits::default(), || hello, std::future::pending()).await;
//! # Ok(())
//! # }
//! ```

mod body;
mod connections;
mod stall;

use std::io::{self, ErrorKind};
use std::pin::pin;
use std::time::Duration;

use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::watch;

pub use body::RequestBody;
pub use hyper::{Method, Response, StatusCode, header};
pub use stall::Stream;

use connections::{Busy, Connections};

/// A request whose body is read as it arrives.
pub type Request = hyper::Request<RequestBody>;

/// Pause after an `accept` error that may affect all connections.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Limits for clients.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of connections. A new connection replaces the oldest idle one. If all are busy, it waits.
    pub connections: usize,
    /// Maximum time for the head of a request to arrive, from the start of the connection or the end of the previous
    /// response. It also limits how long idle connections stay open.
    pub head_timeout: Duration,
    /// Maximum time without progress while sending or receiving a body. The time that the handler takes does not count.
    pub stall_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 512,
            head_timeout: Duration::from_secs(30),
            stall_timeout: Duration::from_secs(30),
        }
    }
}

/// Serves connections until `shutdown` is ready, then waits for requests in progress. Dropping the future closes all
/// connections at once.
///
/// `connect` is called for each connection and returns the handler for its requests. If the handler returns an error,
/// the connection is closed without a response.
pub async fn serve<H, F, B, E>(
    listener: TcpListener,
    limits: Limits,
    connect: impl FnMut() -> H,
    shutdown: impl Future<Output = ()>,
) where
    H: Fn(Request) -> F + Send + Sync + 'static,
    F: Future<Output = Result<Response<B>, E>> + Send + 'static,
    B: Body + Send + Unpin + 'static,
    B::Data: Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    E: Into<Box<dyn std::error::Error + Send + Sync>> + 'static,
{
    let plain = |stream| std::future::ready(Ok(stream));
    serve_wrapped(listener, limits, plain, connect, shutdown).await;
}

/// Like [`serve`], but `wrap` first wraps each connection, for example in TLS. If that fails or takes longer than
/// `head_timeout`, the connection is closed.
pub async fn serve_wrapped<W, S, H, F, B, E>(
    listener: TcpListener,
    limits: Limits,
    wrap: impl Fn(Stream) -> W,
    mut connect: impl FnMut() -> H,
    shutdown: impl Future<Output = ()>,
) where
    W: Future<Output = io::Result<S>> + Send + 'static,
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    H: Fn(Request) -> F + Send + Sync + 'static,
    F: Future<Output = Result<Response<B>, E>> + Send + 'static,
    B: Body + Send + Unpin + 'static,
    B::Data: Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    E: Into<Box<dyn std::error::Error + Send + Sync>> + 'static,
{
    let mut shutdown = pin!(shutdown);
    // No value is ever sent: connections notice when the sender is dropped.
    let (stop, stopping) = watch::channel(());
    let mut connections = Connections::new(limits.connections);
    // An accepted connection that waits for room.
    let mut next = None;
    loop {
        if connections.has_room()
            && let Some(stream) = next.take()
        {
            let (handler, stopping) = (connect(), stopping.clone());
            let wrapped = wrap(Stream::new(stream, limits.stall_timeout));
            connections.add(|busy| serve_one(wrapped, limits, handler, busy, stopping));
        }
        let accepted = tokio::select! {
            biased;
            () = &mut shutdown => break,
            () = connections.changed() => continue,
            accepted = listener.accept(), if next.is_none() => accepted,
        };
        match accepted {
            Ok((stream, _)) => next = Some(stream),
            Err(error) if concerns_one_connection(error.kind()) => {}
            // The process may have reached its limit of open files, which resolves when connections end.
            Err(_) => {
                tokio::select! {
                    biased;
                    () = &mut shutdown => break,
                    () = tokio::time::sleep(ACCEPT_PAUSE) => {}
                }
            }
        }
    }
    drop((listener, next));
    drop(stop);
    connections.all_ended().await;
}

async fn serve_one<S, H, F, B, E>(
    wrapped: impl Future<Output = io::Result<S>>,
    limits: Limits,
    handler: H,
    busy: Busy,
    mut stopping: watch::Receiver<()>,
) where
    S: AsyncRead + AsyncWrite + Unpin,
    H: Fn(Request) -> F,
    F: Future<Output = Result<Response<B>, E>>,
    B: Body + Unpin + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    E: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let wrapped = tokio::select! {
        biased;
        wrapped = tokio::time::timeout(limits.head_timeout, wrapped) => wrapped,
        _ = stopping.changed() => return,
    };
    let Ok(Ok(stream)) = wrapped else { return };
    let service = service_fn(|request: hyper::Request<Incoming>| {
        let busy = busy.begin();
        let answer = handler(request.map(|body| RequestBody::new(body, limits.stall_timeout)));
        async move { answer.await.map(|response| response.map(|body| busy.until_sent(body))) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head_timeout)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    // Errors come from the client or were requested by the handler, so there is nothing to report.
    tokio::select! {
        biased;
        _ = connection.as_mut() => {}
        _ = stopping.changed() => {
            connection.as_mut().graceful_shutdown();
            let _ = connection.await;
        }
    }
}

/// Returns whether an error of `accept` affects only the connection that was to be accepted.
fn concerns_one_connection(error: ErrorKind) -> bool {
    matches!(
        error,
        ErrorKind::ConnectionAborted
            | ErrorKind::ConnectionReset
            | ErrorKind::ConnectionRefused
            | ErrorKind::Interrupted
    )
}
