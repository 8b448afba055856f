//! A token server for registries.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, StatusCode};
use http_server::{Limits, Request, Response};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::{Authority, Signer};

/// The issuer of the tokens.
pub const ISSUER: &str = "token-server";
/// The audience of the tokens.
pub const SERVICE: &str = "registry";

/// Issues tokens to one user.
pub struct Tokens {
    signer: Signer,
    login: String,
    granted: Mutex<Vec<&'static str>>,
    asked: Mutex<Vec<String>>,
    issued: Mutex<Vec<String>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Tokens {
    /// Starts a server that issues tokens of `authority` to `login` (`user:password`). Also returns its realm.
    pub async fn serve(authority: &Authority, login: &str, server: &mut JoinSet<()>) -> (Arc<Self>, String) {
        let tokens = Arc::new(Self {
            signer: authority.signer(),
            login: format!("Basic {}", STANDARD.encode(login)),
            granted: Mutex::new(vec!["pull", "push", "delete"]),
            asked: Mutex::default(),
            issued: Mutex::default(),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let realm = format!("http://{}/token", listener.local_addr().expect("its address"));
        let served = Arc::clone(&tokens);
        let connect = move || {
            let tokens = Arc::clone(&served);
            move |request: Request| {
                let answer = tokens.answer(request.uri().query().unwrap_or_default(), request.headers());
                let (status, text) =
                    answer.map_or_else(|status| (status, String::new()), |text| (StatusCode::OK, text));
                std::future::ready(Response::builder().status(status).body(text))
            }
        };
        server.spawn(http_server::serve(listener, Limits::default(), connect, std::future::pending()));
        (tokens, realm)
    }

    /// Limits new tokens to these actions.
    pub fn grant_only(&self, actions: &[&'static str]) {
        *lock(&self.granted) = actions.to_vec();
    }

    /// Returns the requested scopes since the last call.
    pub fn asked(&self) -> Vec<String> {
        std::mem::take(&mut *lock(&self.asked))
    }

    /// Returns all issued tokens.
    pub fn issued(&self) -> Vec<String> {
        lock(&self.issued).clone()
    }

    fn answer(&self, query: &str, headers: &HeaderMap) -> Result<String, StatusCode> {
        if headers.get("authorization").is_none_or(|found| *found != self.login) {
            return Err(StatusCode::UNAUTHORIZED);
        }
        let pairs: Vec<(String, String)> =
            url::form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        let scopes = pairs.iter().filter(|(name, _)| name == "scope");
        let access: Vec<Value> = scopes
            .flat_map(|(_, scope)| scope.split(' ').map(str::to_owned).collect::<Vec<_>>())
            .map(|scope| self.grant(scope))
            .collect();
        let now = seconds_now();
        let claims = json!({
            "iss": ISSUER, "sub": "robot", "aud": SERVICE, "jti": "1",
            "iat": now, "nbf": now - 60, "exp": now + 300, "access": access,
        });
        let token = self.signer.sign(&claims);
        lock(&self.issued).push(token.clone());
        Ok(json!({ "token": token }).to_string())
    }

    fn grant(&self, scope: String) -> Value {
        let mut parts = scope.splitn(2, ':');
        let (kind, rest) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        let (name, actions) = rest.rsplit_once(':').unwrap_or_default();
        let granted = lock(&self.granted);
        let actions: Vec<&str> = actions.split(',').filter(|action| granted.contains(action)).collect();
        let access = json!({ "type": kind, "name": name, "actions": actions });
        lock(&self.asked).push(scope);
        access
    }
}

fn seconds_now() -> i64 {
    jiff::Timestamp::now().as_second()
}
