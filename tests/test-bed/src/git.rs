//! A real git server on loopback: `git http-backend` behind HTTPS.
//!
//! The server runs on its own thread, so its methods block and need no runtime.

use std::convert::Infallible;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};

use base64::Engine;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio::sync::oneshot;
use tokio_rustls::TlsAcceptor;

const REPOSITORY: &str = "repo.git";

/// A server with one repository. Its default branch is `main`, and it offers filters. Dropping it stops it.
pub struct GitServer {
    root: tempfile::TempDir,
    port: u16,
    state: Arc<Mutex<State>>,
    _stop: oneshot::Sender<()>,
}

#[derive(Default)]
struct State {
    required_authorization: Option<String>,
    redirect: Option<String>,
    is_v0: bool,
    authorizations: Vec<Option<String>>,
    bytes_sent: usize,
}

impl GitServer {
    /// Starts a server. Returns `None` if git is not installed, or panics if `CI` is also set.
    pub fn start() -> Option<Self> {
        if Command::new("git").arg("--version").output().is_err() {
            assert!(std::env::var_os("CI").is_none(), "git is not installed");
            eprintln!("skipped: git is not installed");
            return None;
        }
        let root = tempfile::tempdir().unwrap();
        let acceptor = tls(&root.path().join("ca.pem"));
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let (stop, stopped) = oneshot::channel();
        let port = listener.local_addr().unwrap().port();
        let server = Self { root, port, state: Arc::default(), _stop: stop };
        std::fs::create_dir(server.work_tree()).unwrap();
        server.git(&["init", "--template=", "--initial-branch=main"]);
        server.git(&["config", "uploadpack.allowFilter", "true"]);

        let (root, state) = (server.root.path().to_owned(), server.state.clone());
        std::thread::spawn(move || {
            tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
                tokio::spawn(serve(listener, acceptor, root, state));
                let _ = stopped.await;
            });
        });
        Some(server)
    }

    /// Returns the URL of the repository.
    pub fn url(&self) -> String {
        format!("https://{}/{REPOSITORY}", self.host())
    }

    /// Returns `127.0.0.1:PORT`.
    pub fn host(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the PEM file that clients must trust.
    pub fn ca_file(&self) -> PathBuf {
        self.root.path().join("ca.pem")
    }

    /// Adds or replaces files, commits them with all staged changes, and returns the commit ID.
    pub fn commit(&self, files: &[(&str, &str)]) -> String {
        for (path, content) in files {
            let file = self.work_tree().join(path);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, content).unwrap();
        }
        let paths = files.iter().map(|(path, _)| *path);
        self.git(&["add", "--force", "--"].into_iter().chain(paths).collect::<Vec<_>>());
        self.git(&["commit", "--allow-empty", "--message=Change"]);
        self.git(&["rev-parse", "HEAD"])
    }

    /// Stages a symbolic link for the next commit.
    pub fn link(&self, path: &str, target: &str) {
        let blob = self.git_with_input(&["hash-object", "-w", "--stdin"], target.as_bytes());
        self.git(&["update-index", "--add", "--cacheinfo", "120000", &blob, path]);
    }

    /// Creates a lightweight tag at the last commit, or moves it there.
    pub fn tag(&self, name: &str) {
        self.git(&["tag", "--force", name]);
    }

    /// Runs git in the repository, and returns its trimmed output.
    pub fn git(&self, arguments: &[&str]) -> String {
        self.git_with_input(arguments, b"")
    }

    /// Runs git with the given standard input.
    pub fn git_with_input(&self, arguments: &[&str], input: &[u8]) -> String {
        let output = run(git(&self.work_tree()).args(arguments), input);
        assert!(output.status.success(), "git {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Requires basic authentication, or a bearer token if `username` is empty.
    pub fn require_login(&self, username: &str, password: &str) {
        let basic = base64::engine::general_purpose::STANDARD.encode(format!("{username}:{password}"));
        let value = if username.is_empty() { format!("Bearer {password}") } else { format!("Basic {basic}") };
        self.state().required_authorization = Some(value);
    }

    /// Redirects every request to the repository at `url`.
    pub fn redirect_to(&self, url: &str) {
        self.state().redirect = Some(url.to_owned());
    }

    /// Makes the server ignore requests for protocol version 2.
    pub fn use_protocol_v0(&self) {
        self.state().is_v0 = true;
    }

    /// Returns the `Authorization` header of each request so far.
    pub fn requests(&self) -> Vec<Option<String>> {
        self.state().authorizations.clone()
    }

    /// Returns the bytes of all response bodies so far.
    pub fn bytes_sent(&self) -> usize {
        self.state().bytes_sent
    }

    fn work_tree(&self) -> PathBuf {
        self.root.path().join(REPOSITORY)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

/// Creates a CA and a server certificate, and writes the CA to `ca_file`.
fn tls(ca_file: &Path) -> TlsAcceptor {
    let mut parameters = rcgen::CertificateParams::default();
    parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    parameters.distinguished_name.push(rcgen::DnType::CommonName, ca_file.display().to_string());
    let ca = rcgen::CertifiedIssuer::self_signed(parameters, rcgen::KeyPair::generate().unwrap()).unwrap();
    std::fs::write(ca_file, ca.pem()).unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate =
        rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().signed_by(&key, &ca).unwrap();
    let config =
        rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![certificate.der().clone()],
                PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
            )
            .unwrap();
    Arc::new(config).into()
}

async fn serve(
    listener: std::net::TcpListener,
    acceptor: TlsAcceptor,
    root: PathBuf,
    state: Arc<Mutex<State>>,
) {
    let listener = tokio::net::TcpListener::from_std(listener).unwrap();
    while let Ok((stream, _)) = listener.accept().await {
        let (acceptor, root, state) = (acceptor.clone(), root.clone(), state.clone());
        let service = hyper::service::service_fn(move |request: Request<Incoming>| {
            let (root, state) = (root.clone(), state.clone());
            async move {
                let (head, body) = request.into_parts();
                let body = body.collect().await.map(http_body_util::Collected::to_bytes).unwrap_or_default();
                Ok::<_, Infallible>(respond(&root, &mut state.lock().unwrap(), &head, &body))
            }
        });
        tokio::spawn(async move {
            let _ = stream.set_nodelay(true);
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let _ = hyper::server::conn::http1::Builder::new()
                .serve_connection(TokioIo::new(stream), service)
                .await;
        });
    }
}

fn respond(root: &Path, state: &mut State, head: &Parts, body: &[u8]) -> Response<Full<Bytes>> {
    let header = |name: &str| head.headers.get(name).map(|value| value.to_str().unwrap().to_owned());
    state.authorizations.push(header("authorization"));
    let mut response = Response::builder();
    if let Some(target) = &state.redirect {
        let location = head.uri.to_string().replacen(&format!("/{REPOSITORY}"), target, 1);
        return response.status(302).header("location", location).body(Full::default()).unwrap();
    }
    if state.required_authorization.is_some() && state.required_authorization != header("authorization") {
        return response.status(401).header("www-authenticate", "Basic").body(Full::default()).unwrap();
    }
    // As Azure DevOps does.
    if state.is_v0 && head.method == "POST" && !String::from_utf8_lossy(body).contains("multi_ack") {
        return response.status(400).body(Full::default()).unwrap();
    }
    let mut backend = git(root);
    backend
        .arg("http-backend")
        .env("GIT_PROJECT_ROOT", root)
        .env("GIT_HTTP_EXPORT_ALL", "1")
        .env("GIT_PROTOCOL", header("git-protocol").filter(|_| !state.is_v0).unwrap_or_default())
        .env("REQUEST_METHOD", head.method.as_str())
        .env("PATH_INFO", head.uri.path())
        .env("QUERY_STRING", head.uri.query().unwrap_or_default())
        .env("CONTENT_TYPE", header("content-type").unwrap_or_default())
        .env("CONTENT_LENGTH", body.len().to_string());
    let output = Bytes::from(run(&mut backend, body).stdout);
    let end = output.windows(4).position(|it| it == b"\r\n\r\n").expect("CGI headers");
    for (name, value) in String::from_utf8_lossy(&output[..end]).lines().filter_map(|it| it.split_once(": "))
    {
        response = if name == "Status" { response.status(&value[..3]) } else { response.header(name, value) };
    }
    let body = output.slice(end + 4..);
    state.bytes_sent += body.len();
    response.body(Full::new(body)).unwrap()
}

/// Returns a git command that ignores the user's environment and configuration.
fn git(directory: &Path) -> Command {
    let mut command = Command::new("git");
    command.current_dir(directory).env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.env("GIT_CONFIG_NOSYSTEM", "1").args([
        "-c",
        "user.name=Test",
        "-c",
        "user.email=test@example.com",
    ]);
    command
}

fn run(command: &mut Command, input: &[u8]) -> Output {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Git may exit without reading its input.
    let _ = child.stdin.take().unwrap().write_all(input);
    child.wait_with_output().unwrap()
}
