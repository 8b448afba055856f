//! Serves a store over HTTP.

use std::io;

use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use http_server::{Limits, Request};
use tokio::net::TcpListener;

use super::RegistryStore;
use super::exchange::Cut;

/// The client name of all requests over HTTP.
const ACTOR: &str = "http";
/// Maximum size of a request body in bytes.
const BODY_LIMIT: usize = 128 * 1024 * 1024;

/// Serves the registry until `shutdown` resolves. Open connections then end after their current request.
pub async fn serve(
    store: RegistryStore,
    listener: TcpListener,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let connect = || {
        store.lock().connections += 1;
        let store = store.clone();
        move |request| handle(store.clone(), request)
    };
    http_server::serve(listener, Limits::default(), connect, shutdown).await;
    Ok(())
}

/// An error closes the connection without a response.
async fn handle(
    store: RegistryStore,
    request: Request,
) -> Result<Response<Full<Bytes>>, Box<dyn std::error::Error + Send + Sync>> {
    let (parts, body) = request.into_parts();
    let body = match Limited::new(body, BODY_LIMIT).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) if error.is::<LengthLimitError>() => {
            let mut response = Response::new(Full::from("body too large"));
            *response.status_mut() = StatusCode::PAYLOAD_TOO_LARGE;
            return Ok(response);
        }
        Err(error) => return Err(error),
    };
    let response = store.exchange(ACTOR, http::Request::from_parts(parts, body)).await;
    response.map(|response| response.map(Full::new)).map_err(|Cut| "a fault cut the connection".into())
}
