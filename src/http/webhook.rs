//! Receives the webhooks of registries at `/webhook/NAMESPACE/PATH`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use base64::Engine as _;
use http::HeaderMap;
use http_body_util::{BodyExt as _, Limited};
use http_server::{Method, Request, Response, StatusCode, header};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use solar_api::Registry;
use solar_api::names::WEBHOOK_HINTS_ANNOTATION;
use solar_core::discovery::{self, Hints};
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::store::table::IndexKey;
use tokio::net::TcpListener;

use super::pages::LIMITS;
use crate::actors::discovery::deliver;
use crate::actors::shared::access::{self, AccessError};
use crate::actors::shared::app::App;
use crate::adapters::kubernetes::{Api, ApiError, Expect, Problem};

const MAX_BODY: usize = 1 << 20;
/// The key of the token in the Secret.
const TOKEN: &str = "token";
/// How often a replica on standby writes its hints again after a conflict.
const ATTEMPTS: usize = 5;

type Refusal = (StatusCode, &'static str);

struct Webhooks {
    app: Arc<App>,
    /// The hints that a replica on standby has not written yet, by Registry.
    unsent: Mutex<BTreeMap<ObjectName, Hints>>,
    /// Held during a write. The hints that arrive meanwhile share the next one.
    sending: tokio::sync::Mutex<()>,
}

/// Serves webhooks forever.
pub async fn serve(listener: TcpListener, app: Arc<App>) {
    let webhooks =
        Arc::new(Webhooks { app, unsent: Mutex::default(), sending: tokio::sync::Mutex::default() });
    let connect = || {
        let webhooks = webhooks.clone();
        move |request: Request| {
            let webhooks = webhooks.clone();
            async move {
                let (status, text) =
                    webhooks.receive(request).await.err().unwrap_or((StatusCode::ACCEPTED, "accepted"));
                metrics::counter!("solar_discovery_webhooks_total", "code" => status.as_str().to_owned())
                    .increment(1);
                Response::builder()
                    .status(status)
                    .header(header::CONTENT_TYPE, "text/plain")
                    .body(format!("{text}\n"))
            }
        }
    };
    http_server::serve(listener, LIMITS, connect, std::future::pending()).await;
}

impl Webhooks {
    async fn receive(&self, request: Request) -> Result<(), Refusal> {
        let (head, body) = request.into_parts();
        let registries = self.at(head.uri.path());
        if registries.is_empty() {
            return Err((StatusCode::NOT_FOUND, "no Registry has this webhookPath and a webhookSecretRef"));
        }
        if head.method != Method::POST {
            return Err((StatusCode::METHOD_NOT_ALLOWED, "only POST is allowed here"));
        }
        let mut allowed = Vec::new();
        for (registry, secret) in registries {
            match access::read_secret(&self.app, &secret).await {
                Ok(secret)
                    if secret
                        .data
                        .as_ref()
                        .and_then(|data| data.get(TOKEN))
                        .is_some_and(|it| has_token(&head.headers, &it.0)) =>
                {
                    allowed.push(registry);
                }
                Err(AccessError::Api(_)) => {
                    return Err((StatusCode::SERVICE_UNAVAILABLE, "the token cannot be checked now"));
                }
                _ => {}
            }
        }
        if allowed.is_empty() {
            return Err((
                StatusCode::UNAUTHORIZED,
                "the token in the header Authorization is wrong, or the Secret in webhookSecretRef or its key `token` is missing",
            ));
        }
        let body = Limited::new(body, MAX_BODY)
            .collect()
            .await
            .map_err(|_| (StatusCode::PAYLOAD_TOO_LARGE, "the event is incomplete, or larger than 1 MiB"))?;
        let hints = discovery::parse_event(
            head.headers.get("ce-type").and_then(|it| it.to_str().ok()),
            &body.to_bytes(),
        );
        let hints =
            hints.ok_or((StatusCode::BAD_REQUEST, "this is no event of zot, Distribution or Harbor"))?;
        for registry in allowed {
            if self.app.leads() {
                deliver(&self.app, &registry, hints.0.clone());
            } else {
                self.forward(&registry, &hints)
                    .await
                    .map_err(|_| (StatusCode::SERVICE_UNAVAILABLE, "the leader cannot be told now"))?;
            }
        }
        Ok(())
    }

    /// Returns the Registries whose webhook is at `path`, each with its Secret.
    fn at(&self, path: &str) -> Vec<(ObjectName, ObjectName)> {
        let Some((namespace, path)) = path.strip_prefix("/webhook/").and_then(|rest| rest.split_once('/'))
        else {
            return Vec::new();
        };
        let cache = self.app.cache.read();
        let registries = cache.registries.by(&IndexKey::Namespace(namespace.into()));
        let registries =
            registries.filter(|it| it.discovery.webhook_path.as_deref() == Some(path.trim_matches('/')));
        registries
            .filter_map(|it| {
                Some((it.meta.name.clone(), it.meta.name.sibling(it.discovery.webhook_secret.as_deref()?)))
            })
            .collect()
    }

    /// Passes `hints` to the leader, which watches the annotation.
    async fn forward(&self, registry: &ObjectName, hints: &Hints) -> Result<(), ApiError> {
        let unsent = || self.unsent.lock().unwrap_or_else(PoisonError::into_inner);
        let keep = |hints: Vec<_>| {
            for hint in hints {
                unsent().entry(registry.clone()).or_default().add(hint);
            }
        };
        let is_wanted = |hint: &&_| !discovery::receivers(&self.app.cache.read(), registry, hint).is_empty();
        keep(hints.0.iter().filter(is_wanted).cloned().collect());
        let _sending = self.sending.lock().await;
        let Some(hints) = unsent().remove(registry) else { return Ok(()) };
        // They are put back if this request fails or its client leaves.
        let hints = scopeguard::guard(hints, |hints| keep(hints.0.into_iter().collect()));
        // The controller's own client only writes while it leads.
        let api = Api::new(self.app.api.client());
        let mut attempts = 1;
        while let Err(error) = annotate(&api, registry, &hints).await {
            if error.problem != Problem::Conflict || attempts == ATTEMPTS {
                return Err(error);
            }
            attempts += 1;
        }
        scopeguard::ScopeGuard::into_inner(hints);
        Ok(())
    }
}

async fn annotate(api: &Api, name: &ObjectName, hints: &Hints) -> Result<(), ApiError> {
    let Some(registry) = api.get::<Registry>(name).await? else { return Ok(()) };
    let (meta, state) = (Meta::of(&registry.metadata), discovery::State::of(&registry.metadata, None));
    let change = json!({ "metadata": { "annotations": { WEBHOOK_HINTS_ANNOTATION: discovery::forwarded(state.hints.as_deref(), hints) } } });
    api.merge::<Registry>(name, Expect::unchanged(&meta), change).await.map(drop)
}

/// Returns whether `Authorization` is the token: alone, after `Bearer`, or as the password of `Basic`.
fn has_token(headers: &HeaderMap, token: &[u8]) -> bool {
    let Some(sent) = headers.get(header::AUTHORIZATION).and_then(|it| it.to_str().ok()) else { return false };
    let sent = match sent.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.into(),
        Some((scheme, login)) if scheme.eq_ignore_ascii_case("basic") => {
            let login = base64::engine::general_purpose::STANDARD.decode(login.trim()).unwrap_or_default();
            login.splitn(2, |byte| *byte == b':').nth(1).unwrap_or_default().to_vec()
        }
        _ => sent.into(),
    };
    // A Secret from a file often ends in a line break. With hashes, the time of the comparison says nothing about the token.
    let token = token.trim_ascii();
    !token.is_empty() && Sha256::digest(token) == Sha256::digest(Vec::<u8>::as_slice(&sent).trim_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_is_accepted_as_each_registry_sends_it() {
        for (sent, token, expected) in [
            ("Bearer sesame", "sesame\r\n", true),
            ("sesame", "sesame", true),
            ("basic dXNlcjpzZXNhbWU=", "sesame", true),
            ("Basic c2VzYW1l", "sesame", false),
            ("Bearer sesam", "sesame", false),
            ("Bearer ", " ", false),
        ] {
            let headers = HeaderMap::from_iter([(header::AUTHORIZATION, sent.parse().unwrap())]);
            assert_eq!(has_token(&headers, token.as_bytes()), expected, "{sent}");
        }
        assert!(!has_token(&HeaderMap::new(), b"sesame"));
    }
}
