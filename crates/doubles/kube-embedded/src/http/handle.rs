//! Serves requests, and injects the planned faults.

use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use http::{Request, Response};

use super::{
    accept::Format,
    body::ResponseBody,
    dispatch::dispatch,
    exchange::{Answer, Incoming, TransportError},
    path::{Route, route},
    render,
};
use crate::{
    faults::{Fault, WatchFault},
    inner::{Inner, lock},
    status::ApiError,
};

/// The thread that runs an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Thread {
    /// The thread that polls the request, so that equal requests are served in the same order.
    Current,
    /// One of tokio's blocking threads, so that a slow operation does not delay other connections.
    Blocking,
}

/// Serves a request. The body is `None` if it was too large.
pub(super) async fn handle(
    inner: Arc<Inner>,
    actor: Arc<str>,
    request: Request<Option<Bytes>>,
    thread: Thread,
) -> Answer {
    if inner.is_fenced(&actor) {
        return Err(TransportError::Fenced);
    }
    let too_large = request.body().is_none();
    let request = request.map(Option::unwrap_or_default);
    let (route, mut info, name) = route(&inner, actor, &request);
    let now = inner.now();
    lock(&inner.log).add(&mut info, now);
    let fault = lock(&inner.faults).next_fault(&info);
    let mut incoming = Incoming {
        request,
        route,
        info: Arc::new(info),
        name,
        too_large,
        watch_fault: WatchFault::default(),
        stale: 0,
    };
    match fault {
        Fault::None => {}
        Fault::Refuse => return Err(TransportError::Refused),
        Fault::Hang => std::future::pending().await,
        Fault::Delay(time) => tokio::time::sleep(time).await,
        Fault::Watch(watch) => incoming.watch_fault = watch,
        Fault::StaleList(by) => incoming.stale = by,
        Fault::TimeOutAfter => {
            let (format, number) = (Format::of(&incoming.request), incoming.info.number);
            drop(serve(&inner, incoming)?);
            return Ok(refuse(&inner, number, &ApiError::timeout(), format));
        }
        Fault::LoseAnswer => {
            let _ = serve(&inner, incoming);
            return Err(TransportError::AnswerLost);
        }
        Fault::Hold => {
            let (sender, answer) = oneshot::channel();
            lock(&inner.held).push_back(Box::new(move |inner| {
                // The client may have gone away.
                let _ = sender.send(serve(inner, incoming));
            }));
            // A held request must not keep the server alive.
            drop(inner);
            return answer.await.unwrap_or(Err(TransportError::Closed));
        }
        status @ Fault::Status { .. } => {
            if let Some(error) = status.as_error() {
                return Ok(refuse(&inner, incoming.info.number, &error, Format::of(&incoming.request)));
            }
        }
    }
    if thread == Thread::Current || matches!(incoming.route, Route::Other(_)) {
        return serve(&inner, incoming);
    }
    #[allow(clippy::disallowed_methods, reason = "simulations run on the current thread and never get here")]
    let served = tokio::task::spawn_blocking(move || serve(&inner, incoming));
    // The task fails only if the operation panics, which breaks no other request.
    served.await.unwrap_or(Err(TransportError::Closed))
}

fn refuse(inner: &Inner, number: u64, error: &ApiError, format: Format) -> Response<ResponseBody> {
    lock(&inner.log).set_code(number, error.code);
    render::error(error, format)
}

/// Runs the operation of a request and logs the code of the response.
fn serve(inner: &Arc<Inner>, incoming: Incoming) -> Answer {
    let info = incoming.info.clone();
    if inner.is_fenced(&info.actor) {
        return Err(TransportError::Fenced);
    }
    let answer = dispatch(inner, incoming);
    if inner.is_fenced(&info.actor) {
        return Err(TransportError::Fenced);
    }
    if let Ok(response) = &answer {
        lock(&inner.log).set_code(info.number, response.status().as_u16());
    }
    answer
}
