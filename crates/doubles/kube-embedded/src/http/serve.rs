//! The server over HTTP/1.1.

use std::sync::Arc;

use http_server::{Limits, Request};
use tokio::net::TcpListener;

use super::{handle::Thread, service::respond};
use crate::inner::Inner;

/// The headers that contain the actor name of a request: our own header, and the header of `kubectl --as`.
const ACTOR: [&str; 2] = ["x-actor", "impersonate-user"];

/// Serves until `shutdown` completes, and then closes all connections.
pub(crate) async fn serve(
    inner: Arc<Inner>,
    listener: TcpListener,
    shutdown: impl Future<Output = ()> + Send,
) {
    let connect = || {
        let inner = inner.clone();
        move |request: Request| respond(inner.clone(), actor_of(&request), request, Thread::Blocking)
    };
    // A graceful shutdown would wait for open watches.
    let serve = http_server::serve(listener, Limits::default(), connect, std::future::pending());
    tokio::select! {
        biased;
        () = shutdown => {}
        () = serve => {}
    }
}

fn actor_of(request: &Request) -> Arc<str> {
    let named = ACTOR.iter().find_map(|header| request.headers().get(*header));
    named.and_then(|v| v.to_str().ok()).unwrap_or("http").into()
}
