//! `solar-controller debug`: prints the debug pages of a running controller.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use http::StatusCode;
use kube::client::Body;
use kube::{Client, Config};
use solar_explain::advice::CHECK_CONTROLLER;
use solar_terminal::{Output, Terminal};
use tokio::time::{Instant, timeout};
use url::Url;

use crate::adapters::kubernetes::{Cluster, Problem, certificates};
use crate::cli::args::connection::{self, ConnectArgs};
use crate::cli::args::values::more_than_zero;
use crate::http::pages::VERSION_HEADER;

/// Time limit for a page, besides the time that `--window` takes.
const TIMEOUT: Duration = Duration::from_secs(30);

/// How long a refused connection is tried again, because a `kubectl port-forward` in the background needs a moment.
const LISTENS_SOON: Duration = Duration::from_secs(2);
/// Delay between these attempts.
const RECONNECT_DELAY: Duration = Duration::from_millis(50);

/// Flags of `debug`.
#[derive(Clone, Debug, Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct DebugArgs {
    /// Print everything about this object. Without it, print what is stuck
    #[arg(value_name = "KIND/NAMESPACE/NAME")]
    pub object: Option<String>,
    /// List the controller's actors, which reconcile the objects, instead of what is stuck. FILTER is optional, such as
    /// 'kind=Target&older=5m'
    #[arg(long, value_name = "FILTER", num_args = 0..=1, default_missing_value = "", conflicts_with = "object")]
    pub actors: Option<String>,
    /// Print a bundle for a bug report: all debug pages, the controller's flags, its metrics and its recent log lines
    #[arg(long, conflicts_with_all = ["object", "actors"])]
    pub bundle: bool,
    /// Also print what the controller would do next for the object, based on its cache
    #[arg(long, requires = "object")]
    pub explain: bool,
    /// Also compare the controller's cache with the API server
    #[arg(long, conflicts_with_all = ["actors", "bundle"])]
    pub compare: bool,
    /// Measure for this long, at most 60s, and also print the rate of each counter
    #[arg(long, value_parser = more_than_zero, value_name = "DURATION", conflicts_with_all = ["object", "actors", "bundle"])]
    pub window: Option<Duration>,
    /// Keep the output up to date, until Ctrl-C
    #[arg(short, long, conflicts_with = "bundle")]
    pub watch: bool,
    /// Format of the output
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT", conflicts_with = "bundle")]
    pub output: Output,
    /// The controller's --debug-bind-address. Use `kubectl port-forward` to reach a pod. With the prefix https://, a bearer token is
    /// sent
    #[arg(long, env = "SOLAR_DEBUG_ADDRESS", default_value = "127.0.0.1:8082", value_parser = address, value_name = "HOST:PORT")]
    pub address: Url,
    /// PEM file with the certificate authorities to trust instead of those of the system
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Host name in the certificate, if --address has another one
    #[arg(long, value_name = "NAME")]
    pub tls_server_name: Option<String>,
    /// File with the token for https://; if not given, the token of the kubeconfig is sent
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Where the token comes from.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

impl DebugArgs {
    /// Checks whether a token would be sent without TLS.
    ///
    /// # Errors
    /// Says how to correct the flags.
    pub fn check(&self) -> Result<(), String> {
        match &self.token_file {
            Some(_) if !self.uses_tls() => {
                Err(format!("--token-file needs --address https://{}", self.address.authority()))
            }
            _ => Ok(()),
        }
    }

    fn uses_tls(&self) -> bool {
        self.address.scheme() == "https"
    }

    /// Returns the address of the page.
    fn url(&self, terminal: Terminal) -> Url {
        let mut url = self.address.clone();
        let path = match &self.object {
            Some(object) => format!("/debug/actors/{object}"),
            None if self.actors.is_some() => "/debug/actors".to_owned(),
            None if self.bundle => "/debug/bundle".to_owned(),
            None => "/debug".to_owned(),
        };
        url.set_path(&path);
        url.set_query(self.actors.as_deref().filter(|filter| !filter.is_empty()));
        let window = self.window.map(|window| format!("{}ms", window.as_millis()));
        let has_format = url.query_pairs().any(|(name, _)| name == "format");
        let format = match self.output {
            Output::Json => "json",
            Output::Text if terminal.has_colors => "ansi",
            Output::Text => "text",
        };
        let parameters = [
            (self.explain, "explain", "true"),
            (self.compare, "compare", "api"),
            (window.is_some(), "window", window.as_deref().unwrap_or_default()),
            (!self.bundle && !has_format, "format", format),
        ];
        let wanted = parameters.into_iter().filter(|(is_wanted, ..)| *is_wanted);
        url.query_pairs_mut().extend_pairs(wanted.map(|(_, name, value)| (name, value)));
        url
    }

    /// Creates a client for the pages. It only sends a token over TLS, because others could read it otherwise.
    async fn client(&self) -> Result<Client, String> {
        let address =
            self.address.as_str().parse().map_err(|_| format!("{} is not an address", self.address))?;
        let mut config = Config::new(address);
        if let Some(file) = &self.ca_file {
            let unusable = |why| format!("cannot use {}: {why}", file.display());
            config.root_cert = Some(certificates(read(file)?.as_bytes()).map_err(unusable)?);
        }
        config.tls_server_name.clone_from(&self.tls_server_name);
        if let Some(file) = &self.token_file {
            config.auth_info.token = Some(read(file)?.trim().into());
        } else if self.uses_tls() {
            let ConnectArgs { kubeconfig, context } = &self.connect;
            let cluster = Cluster::find(kubeconfig.as_deref(), context.as_deref()).await;
            config.auth_info = cluster.map_err(|error| error.to_string())?.credentials().await?;
        }
        let client = Client::try_from(config);
        client.map_err(|error| {
            format!("cannot connect to {}: {}", self.address.authority(), Problem::from(error))
        })
    }

    /// Reads the page.
    async fn read(&self, client: &Client, terminal: Terminal) -> Result<String, String> {
        let limit = TIMEOUT + self.window.unwrap_or_default();
        let url = self.url(terminal);
        let response = until_connected(async || {
            let request = http::Request::get(url.as_str()).body(Body::empty());
            let (head, body) = client.send(request.map_err(kube::Error::HttpError)?).await?.into_parts();
            Ok::<_, kube::Error>((head, body.collect_bytes().await?))
        });
        let problem = match timeout(limit, response).await {
            Ok(Ok((head, text))) if head.headers.contains_key(VERSION_HEADER) => {
                let text = String::from_utf8_lossy(&text);
                return match head.status {
                    StatusCode::OK => Ok(text.into_owned()),
                    StatusCode::UNAUTHORIZED => {
                        Err("the controller needs a valid token of its cluster: save one with \
                        `kubectl create token`, and name the file with --token-file"
                            .to_owned())
                    }
                    _ => Err(text.trim_end().to_owned()),
                };
            }
            Ok(Ok(_)) => "this is another HTTP server".to_owned(),
            Ok(Err(error)) => Problem::from(error).to_string(),
            Err(_) => Problem::TimedOut(limit).to_string(),
        };
        Err(format!(
            "no controller answers at {}: {problem}. Find the pod of the leader with `{CHECK_CONTROLLER}`, and start \
             `kubectl port-forward -n NAMESPACE POD 8082`; or name another address with --address, such \
             as the one that `dev` prints",
            self.address.authority()
        ))
    }
}

/// Repeats `request` for two seconds while the connection is refused.
async fn until_connected<T, E: Error + 'static>(
    mut request: impl AsyncFnMut() -> Result<T, E>,
) -> Result<T, E> {
    let start = Instant::now();
    loop {
        match request().await {
            Err(error) if is_refused(&error) && start.elapsed() < LISTENS_SOON => {
                tokio::time::sleep(RECONNECT_DELAY).await;
            }
            result => return result,
        }
    }
}

fn is_refused(error: &(dyn Error + 'static)) -> bool {
    let is_refusal = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    let mut causes = std::iter::successors(Some(error), |error| (*error).source());
    causes.any(|cause| cause.downcast_ref().is_some_and(is_refusal))
}

fn read(file: &Path) -> Result<String, String> {
    let bytes = std::fs::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    Ok(net_settings::pem::text(&bytes))
}

/// Parses `HOST:PORT`, or the URL of a debug page.
fn address(text: &str) -> Result<Url, String> {
    let (scheme, text) = text.split_once("://").unwrap_or(("http", text));
    let text = text.split('/').next().unwrap_or_default();
    let url = format!("{scheme}://{text}").parse().ok();
    let url = url.filter(|url: &Url| ["http", "https"].contains(&url.scheme()));
    url.ok_or_else(|| "write it like 127.0.0.1:8082 or https://10.0.0.7:8082".to_owned())
}

/// Prints a page.
///
/// # Errors
/// Returns one sentence if there is no such page, or no controller at the address.
pub fn run(args: &DebugArgs) -> Result<(), String> {
    connection::runtime()?.block_on(async {
        let client = args.client().await?;
        let mut terminal = Terminal::of_stdout();
        let mut began = Instant::now();
        let mut text = args.read(&client, terminal).await?;
        if !args.watch {
            Terminal::print(text.trim_end());
            return Ok(());
        }
        loop {
            let took = began.elapsed().saturating_sub(args.window.unwrap_or_default());
            // An empty last paragraph, because the first lines matter most on a small screen.
            let Ok(()) = terminal.replace(&(text + "\n")) else { return Ok(()) };
            solar_terminal::pause(took).await;
            // The window may have a new size.
            terminal = Terminal::of_stdout();
            began = Instant::now();
            text = args.read(&client, terminal).await.unwrap_or_else(|error| error + "\n");
        }
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use tokio::net::{TcpListener, TcpStream};

    use super::until_connected;
    use crate::cli::{Cli, Command};
    use solar_terminal::Terminal;

    #[tokio::test]
    async fn a_refused_connection_is_tried_again_until_somebody_listens() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        drop(listener);
        let (mut attempts, mut listener) = (0, None);
        let connected = until_connected(async || {
            attempts += 1;
            if attempts == 3 {
                listener = Some(TcpListener::bind(address).await?);
            }
            TcpStream::connect(address).await
        });
        assert!(connected.await.is_ok());
        assert_eq!(attempts, 3);
    }

    #[test]
    fn flags_select_a_page() {
        for (flags, expected) in [
            (&[][..], "http://127.0.0.1:8082/debug?format=text"),
            (
                &["Target/fleet/edge-1", "--explain", "--compare"],
                "http://127.0.0.1:8082/debug/actors/Target/fleet/edge-1?explain=true&compare=api&format=text",
            ),
            (&["--actors"], "http://127.0.0.1:8082/debug/actors?format=text"),
            (
                &["--actors", "kind=Target&older=5m", "-o", "json"],
                "http://127.0.0.1:8082/debug/actors?kind=Target&older=5m&format=json",
            ),
            (&["--actors", "format=json&top=3"], "http://127.0.0.1:8082/debug/actors?format=json&top=3"),
            (&["--window", "5s", "--address", "[::1]:9"], "http://[::1]:9/debug?window=5000ms&format=text"),
            (&["--bundle"], "http://127.0.0.1:8082/debug/bundle"),
        ] {
            let parsed = Cli::try_parse_from(["solar-controller", "debug"].iter().chain(flags)).unwrap();
            let Command::Debug(args) = parsed.command else { panic!("another command") };
            assert_eq!(args.url(Terminal::default()).as_str().trim_end_matches('?'), expected);
        }
    }
}
