//! Credentials that change while the process runs: those of a token file, an exec plugin or an OIDC issuer.
//!
//! kube only renews tokens whose expiry it knows. It keeps certificates and other tokens forever.

use std::io::IsTerminal as _;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared, ready};
use http::{HeaderValue, Request, Response, StatusCode, header};
use jiff::{SignedDuration, Timestamp};
use kube::client::{AuthError, Body};
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use kube::{Client, Config};
use serde::Deserialize;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tower::service_fn;

use super::Problem;
use super::client::bounded;
use super::oidc::Oidc;
use super::saved_tokens::{SavedTokens, UserEntry};
use crate::adapters::clock::Clock;
use crate::adapters::cpu::Cpu;

/// Credentials are renewed this long before they expire.
const MARGIN: SignedDuration = SignedDuration::from_secs(10);
/// A token file is read again within this time.
const FILE_LIFETIME: SignedDuration = SignedDuration::from_secs(60);
/// The shortest time between two renewals, so that a plugin with invalid credentials does not run for each request.
const PAUSE: Duration = Duration::from_secs(2);

const NOT_RENEWED: &str = "the credentials of the kubeconfig cannot be renewed";

/// Where credentials come from.
pub(super) enum Source {
    File(String),
    Plugin(Box<ExecConfig>),
    Oidc(Box<Oidc>),
}

/// What a source returns. The field names are those in the status of an ExecCredential.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Credentials {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<Timestamp>,
}

impl Source {
    /// Removes the source from `user`, which was read from `entry`. Returns `None` if the user has none, or has credentials
    /// that take precedence.
    pub(super) fn take(user: &mut AuthInfo, entry: UserEntry) -> Option<Self> {
        if let Some(provider) = &user.auth_provider {
            let oidc = Oidc::new(provider, SavedTokens::new(entry, provider))?;
            user.auth_provider = None;
            return Some(Self::Oidc(Box::new(oidc)));
        }
        let has_password = user.username.is_some() && user.password.is_some();
        if has_password || user.token.is_some() {
            return None;
        }
        let plugin = user.exec.take().map(Box::new).map(Self::Plugin);
        user.token_file.take().map(Self::File).or(plugin)
    }

    /// Blocks until the source has answered.
    fn read(&self, now: Timestamp) -> Result<Credentials, AuthError> {
        match self {
            Self::File(path) => {
                let token = std::fs::read(path).map(|bytes| net_settings::pem::text(&bytes));
                Ok(Credentials {
                    token: Some(token.map_err(|error| AuthError::ReadTokenFile(error, path.into()))?),
                    expiration_timestamp: now.checked_add(FILE_LIFETIME).ok(),
                    ..Credentials::default()
                })
            }
            Self::Plugin(plugin) => run(plugin),
            Self::Oidc(oidc) => {
                let (token, expiration_timestamp) = oidc.id_token();
                Ok(Credentials { token, expiration_timestamp, ..Credentials::default() })
            }
        }
    }
}

/// Replaces the auth provider `oidc` of `user` with its ID token, which is renewed first if it is about to expire.
pub(super) async fn resolve_oidc(user: &mut AuthInfo, entry: UserEntry, clock: Clock) -> Result<(), String> {
    if user.auth_provider.is_some()
        && let Some(Source::Oidc(mut oidc)) = Source::take(user, entry)
    {
        let soon = clock.wall_exact() + MARGIN;
        if oidc.id_token().1.is_some_and(|expires| expires < soon) {
            oidc.renew(soon).await.map_err(|error| format!("{NOT_RENEWED}: {error}"))?;
        }
        user.token = oidc.id_token().0.map(Into::into);
    }
    Ok(())
}

fn run(plugin: &ExecConfig) -> Result<Credentials, AuthError> {
    #[derive(Deserialize)]
    struct Output {
        status: Option<Credentials>,
    }
    let program = plugin.command.as_ref().ok_or(AuthError::MissingCommand)?;
    let mut command = Command::new(program);
    command.args(plugin.args.iter().flatten());
    command.envs(plugin.env.iter().flatten().filter_map(|it| it.get("name").zip(it.get("value"))));
    let may_ask = plugin.interactive_mode != Some(ExecInteractiveMode::Never);
    if may_ask {
        command.stdin(Stdio::inherit()).stderr(Stdio::inherit());
    }
    let mut spec = json!({ "interactive": may_ask && std::io::stdin().is_terminal() });
    if let Some(cluster) = &plugin.cluster {
        spec["cluster"] = json!(cluster);
    }
    let request = json!({ "apiVersion": plugin.api_version, "kind": "ExecCredential", "spec": spec });
    command.env("KUBERNETES_EXEC_INFO", request.to_string());
    for name in plugin.drop_env.iter().flatten() {
        command.env_remove(name);
    }
    let out = command.output().map_err(AuthError::AuthExecStart)?;
    if !out.status.success() {
        return Err(AuthError::AuthExecRun { cmd: program.clone(), out: Box::new(out) });
    }
    let output: Output =
        serde_saphyr::from_slice(&out.stdout).map_err(|error| AuthError::AuthExecParse(Box::new(error)))?;
    output.status.ok_or(AuthError::ExecPluginFailed)
}

/// One set of credentials in use.
struct Session {
    /// Has the client certificate, but not the token. A new token thus needs no new connections.
    client: Client,
    certificate: Option<String>,
    authorization: Option<HeaderValue>,
    expires: Option<Timestamp>,
    /// The earliest time for a renewal, by [`Clock::elapsed`].
    not_before: Duration,
    /// Why the last renewal failed.
    failure: Option<String>,
    /// Whether the API server has answered 401.
    is_refused: AtomicBool,
}

impl Session {
    fn is_due(&self, clock: Clock) -> bool {
        let expires_soon = self.expires.is_some_and(|at| at.duration_since(clock.wall_exact()) < MARGIN);
        (expires_soon || self.is_refused.load(Ordering::Relaxed)) && clock.elapsed() >= self.not_before
    }
}

struct Login {
    config: Config,
    clock: Clock,
    /// The runtime for the tasks of clients. That of an actor may end before the last request.
    runtime: Handle,
}

impl Login {
    /// Reads the source, which may block.
    fn open(&self, source: &Source, previous: Option<&Session>) -> Result<Session, kube::Error> {
        let read = source.read(self.clock.wall_exact()).map_err(kube::Error::Auth)?;
        let token = read.token.as_deref().map(str::trim).filter(|token| !token.is_empty());
        let authorization = token.map(bearer).transpose().map_err(kube::Error::Auth)?;
        let certificate = read.client_certificate_data.filter(|certificate| !certificate.is_empty());
        let client = if let Some(same) = previous.filter(|previous| previous.certificate == certificate) {
            same.client.clone()
        } else {
            let mut config = self.config.clone();
            if let Some((certificate, key)) = certificate.as_ref().zip(read.client_key_data) {
                config.auth_info.client_certificate_data = Some(STANDARD.encode(certificate));
                config.auth_info.client_key_data = Some(STANDARD.encode(key).into());
            }
            let _runtime = self.runtime.enter();
            Client::try_from(config)?
        };
        // The ID token in a kubeconfig may have expired long ago.
        let is_stored = previous.is_none() && matches!(source, Source::Oidc(_));
        let not_before = if is_stored { Duration::ZERO } else { self.clock.elapsed() + PAUSE };
        let expires = read.expiration_timestamp;
        Ok(Session {
            client,
            certificate,
            authorization,
            expires,
            not_before,
            failure: None,
            is_refused: false.into(),
        })
    }

    async fn reopen(
        self: Arc<Self>,
        source: Arc<Mutex<Source>>,
        old: Arc<Session>,
    ) -> Result<Session, String> {
        let mut source = source.lock_owned().await;
        if let Source::Oidc(oidc) = &mut *source {
            oidc.renew(self.clock.wall_exact() + MARGIN).await.map_err(|error| error.to_string())?;
        }
        let open = move || self.open(&source, Some(&old)).map_err(|error| Problem::from(error).to_string());
        Cpu::Threads.run(open).await.map_err(|panicked| panicked.to_string())?
    }

    /// Returns the next session. If the source fails, the old credentials stay in use until the next attempt.
    async fn renew(self: Arc<Self>, source: Arc<Mutex<Source>>, old: Arc<Session>) -> Arc<Session> {
        let problem = match self.clone().reopen(source, old.clone()).await {
            Ok(session) => return Arc::new(session),
            Err(problem) => problem,
        };
        tracing::warn!(problem, "{NOT_RENEWED}");
        Arc::new(Session {
            client: old.client.clone(),
            certificate: old.certificate.clone(),
            authorization: old.authorization.clone(),
            expires: old.expires,
            not_before: self.clock.elapsed() + PAUSE,
            failure: Some(problem),
            is_refused: old.is_refused.load(Ordering::Relaxed).into(),
        })
    }
}

fn bearer(token: &str) -> Result<HeaderValue, AuthError> {
    let mut value =
        HeaderValue::try_from(format!("Bearer {token}")).map_err(AuthError::InvalidBearerToken)?;
    value.set_sensitive(true);
    Ok(value)
}

/// The newest session. Requests share a renewal, and it outlives their timeouts: a login in a browser may take minutes.
type Newest = Shared<BoxFuture<'static, Arc<Session>>>;

/// Creates a client that reads `source` now, before its credentials expire, and after a 401. The request that got the
/// 401 is not repeated: its sender decides about that.
pub(super) fn client(config: Config, source: Source, clock: Clock) -> Result<Client, kube::Error> {
    let namespace = config.default_namespace.clone();
    let login = Arc::new(Login { config, clock, runtime: Handle::current() });
    let mut newest: Newest = ready(Arc::new(login.open(&source, None)?)).boxed().shared();
    // `peek` only sees a future that was polled.
    newest.clone().now_or_never();
    let source = Arc::new(Mutex::new(source));
    let service = service_fn(move |request| {
        if let Some(old) = newest.peek().filter(|session| session.is_due(clock)).cloned() {
            newest = login.clone().renew(source.clone(), old).boxed().shared();
        }
        send(newest.clone(), request)
    });
    Ok(bounded(service, &namespace))
}

async fn send(session: Newest, mut request: Request<Body>) -> Result<Response<Body>, kube::Error> {
    let session = session.await;
    if let Some(authorization) = &session.authorization {
        request.headers_mut().insert(header::AUTHORIZATION, authorization.clone());
    }
    let response = session.client.send(request).await?;
    if response.status() == StatusCode::UNAUTHORIZED {
        session.is_refused.store(true, Ordering::Relaxed);
    }
    // Without a token the user is anonymous, and gets 403.
    let is_anonymous = session.authorization.is_none() && session.certificate.is_none();
    let lacks_login = response.status() == StatusCode::UNAUTHORIZED
        || is_anonymous && response.status() == StatusCode::FORBIDDEN;
    if let Some(failure) = session.failure.as_ref().filter(|_| lacks_login) {
        return Err(kube::Error::Service(format!("{NOT_RENEWED}: {failure}").into()));
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::path::Path;

    use http_body_util::Full;
    use tokio::net::TcpListener;

    use super::*;

    /// Runs `test` with a server that accepts the tokens `first` and `second`, and tells them apart by 200 and 202.
    async fn with_server(test: impl AsyncFnOnce(Config, &Path)) {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = Config::new(format!("http://{}", listener.local_addr().unwrap()).parse().unwrap());
        let answer = |request: http_server::Request| {
            let status = match request.headers().get(header::AUTHORIZATION).map(HeaderValue::as_bytes) {
                Some(b"Bearer first") => 200,
                Some(b"Bearer second") => 202,
                _ => 401,
            };
            ready(Ok::<_, Infallible>(
                Response::builder().status(status).body(Full::<bytes::Bytes>::default()).unwrap(),
            ))
        };
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("credentials");
        tokio::select! {
            () = http_server::serve(listener, Default::default(), || answer, std::future::pending()) => unreachable!(),
            () = test(config, &file) => {}
        }
    }

    fn start(config: Config, source: Source) -> Client {
        client(config, source, Clock::simulated("2026-01-01T00:00:00Z".parse().unwrap())).unwrap()
    }

    /// Advances the clock, and returns the status of a request.
    async fn status_after(seconds: u64, client: &Client) -> u16 {
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(seconds)).await;
        tokio::time::resume();
        // The server would close an idle connection when the clock advances.
        let request = Request::get("/api").header(header::CONNECTION, "close").body(Body::empty()).unwrap();
        client.send(request).await.unwrap().status().as_u16()
    }

    #[tokio::test]
    async fn a_token_file_may_have_a_byte_order_mark_and_a_newline_and_is_read_again() {
        with_server(async |config, file| {
            std::fs::write(file, "\u{feff}first\r\n").unwrap();
            let client = start(config, Source::File(file.display().to_string()));
            assert_eq!(status_after(0, &client).await, 200);
            std::fs::write(file, "second\n").unwrap();
            assert_eq!(status_after(60, &client).await, 202);
        })
        .await;
    }

    #[cfg(feature = "all-tests")]
    mod system {
        use super::*;

        fn printing(file: &Path) -> Source {
            let plugin = json!({ "command": "cat", "args": [file], "interactiveMode": "Never" });
            Source::Plugin(serde_json::from_value(plugin).unwrap())
        }

        fn issue(file: &Path, token: &str, expires: Option<&str>) {
            let output = json!({ "status": { "token": token, "expirationTimestamp": expires } });
            std::fs::write(file, output.to_string()).unwrap();
        }

        #[tokio::test]
        async fn a_token_without_an_expiry_is_renewed_only_after_a_401() {
            with_server(async |config, file| {
                issue(file, "revoked", None);
                let client = start(config, printing(file));
                issue(file, "first", None);
                assert_eq!(status_after(60, &client).await, 401);
                assert_eq!(status_after(0, &client).await, 200);
                issue(file, "second", None);
                assert_eq!(status_after(60, &client).await, 200);
            })
            .await;
        }

        #[tokio::test]
        async fn credentials_are_renewed_before_they_expire_and_kept_while_the_plugin_fails() {
            with_server(async |config, file| {
                issue(file, "first", Some("2026-01-01T01:00:00Z"));
                let client = start(config, printing(file));
                issue(file, "second", None);
                assert_eq!(status_after(0, &client).await, 200);
                std::fs::remove_file(file).unwrap();
                assert_eq!(status_after(3595, &client).await, 200);
                issue(file, "second", None);
                assert_eq!(status_after(3, &client).await, 202);
            })
            .await;
        }
    }
}
