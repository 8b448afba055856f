//! The address of the management cluster, behind which the API server can be replaced while the controller runs.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{Either, Full};
use kube::client::Body;
use kube_embedded::Server;
use serde_json::json;
use solar_controller::adapters::kubernetes::{Api, bounded};
use test_support::writes;
use tower::{BoxError, ServiceExt as _};

/// It has no server while that is down.
#[derive(Clone, Default)]
pub struct Address(Arc<Mutex<Option<Server>>>);

impl Address {
    /// Connects it to `server`, and breaks the watches of the previous one.
    pub fn set(&self, server: Option<&Server>) {
        let previous = std::mem::replace(&mut *self.0.lock().unwrap(), server.cloned());
        previous.map(|it| it.cut_watches(|_| true));
    }

    /// Returns the controller's access. With `fools_barrier`, the second watch of each round claims that nothing has changed.
    pub fn api(&self, fools_barrier: bool) -> Api {
        let address = self.clone();
        let answer = move |request: Request<Body>| {
            let service = address.0.lock().unwrap().as_ref().map(|it| it.service_for("controller"));
            async move {
                let service = service.ok_or("connection refused")?;
                let mut query = request.uri().query().unwrap_or_default().split('&');
                if fools_barrier && query.any(|it| it == "timeoutSeconds=3") {
                    return Ok(Response::new(Either::Left(last_bookmark())));
                }
                Ok::<_, BoxError>(service.oneshot(writes::record(request)).await?.map(Either::Right))
            }
        };
        Api::new(bounded(tower::service_fn(answer), "default"))
    }
}

fn last_bookmark() -> Full<Bytes> {
    let object =
        json!({ "apiVersion": "v1", "kind": "Any", "metadata": { "resourceVersion": u64::MAX.to_string() } });
    Full::from(format!("{}\n", json!({ "type": "BOOKMARK", "object": object })))
}
