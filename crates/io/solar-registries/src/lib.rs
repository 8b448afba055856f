//! Access to registries with the user's credentials, and parallel transfers.

mod login;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use oci_registry::{Endpoint, HttpOptions, OciError, OciErrorKind, RegistryClient, Timeouts};
use tokio::runtime::{self, Runtime};
use tokio_util::sync::CancellationToken;

use self::login::{Login, Logins};

/// How many transfers run at once.
pub const TRANSFERS: usize = 4;
/// A registry may need minutes to move a large blob into its storage.
const TIMEOUTS: Timeouts = Timeouts { read: Duration::from_secs(60), write: Duration::from_secs(300) };

/// Where transfers run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Threads {
    /// For downloads. If their buffers were freed by other threads, the allocator would keep hundreds of megabytes.
    One,
    /// For uploads, which read and hash their blobs in blocking calls.
    PerTransfer,
}

/// A client, with the user's credentials and a runtime.
pub struct Registries {
    /// Sends the requests.
    pub client: RegistryClient,
    /// Runs the requests.
    pub runtime: Runtime,
    logins: Logins,
}

impl Registries {
    /// Reads Docker's configuration, by default from its usual place, and a further certificate authority. Sends no request yet.
    pub fn open(
        config: Option<&Path>,
        ca_file: Option<&Path>,
        threads: Threads,
        jitter: fastrand::Rng,
    ) -> Result<Self, String> {
        let logins = Logins::read(config)?;
        let runtime = match threads {
            Threads::One => runtime::Builder::new_current_thread().enable_all().build(),
            Threads::PerTransfer => {
                runtime::Builder::new_multi_thread().worker_threads(TRANSFERS).enable_all().build()
            }
        };
        let runtime = runtime.map_err(|error| format!("cannot start: {error}"))?;
        let options = HttpOptions { ca_file: ca_file.map(Path::to_owned), timeouts: TIMEOUTS };
        let client = runtime.block_on(async { RegistryClient::over_http(&options) });
        let client = client.map_err(|error| error.to_string())?.with_retries(jitter);
        Ok(Self { client, runtime, logins })
    }

    /// Returns the endpoint for a repository, with its credentials if there are any.
    pub fn endpoint(&self, host: &str, repository: &str, plain_http: bool) -> Result<Endpoint, String> {
        let anonymous = Endpoint::anonymous(host, plain_http);
        Ok(match self.logins.get(host, repository)? {
            Login::With(credentials) => anonymous.with_credentials(credentials),
            Login::Without(_) => anonymous,
        })
    }

    /// Describes a failed request. If it lacked credentials or failed at TLS, the text says what to do.
    pub fn explain(&self, error: &OciError) -> String {
        match self.logins.get(&error.host, &error.repository) {
            Ok(Login::Without(why)) if error.is_unauthorized() => format!("{error}. {why}"),
            _ if has_cause(error, "UnknownIssuer") => format!("{error}. Pass its CA with --registry-ca-file"),
            _ if matches!(error.kind, OciErrorKind::Rejected { status: 415, .. }) => {
                format!(
                    "{error}. If it is zot, let it accept Docker's media types: add \"compat\": [\"docker2s2\"] to `http` in its configuration"
                )
            }
            _ if lacks_tls(error) => {
                format!(
                    "{error}. If it has no TLS, write http:// before its host, or mark the resource as insecure"
                )
            }
            _ => error.to_string(),
        }
    }

    /// Does `work` for several items on several threads, and returns the results in their order. The first failure cancels the rest.
    pub fn for_each<T: Sync, R: Send>(
        &self,
        items: &[T],
        work: impl AsyncFn(&T) -> Result<R, String> + Sync,
    ) -> Result<Vec<R>, String> {
        let (waiting, failed) = (Mutex::new(items.iter().enumerate()), CancellationToken::new());
        let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).next();
        let results = Mutex::new(BTreeMap::new());
        let worker = || {
            while let Some((position, item)) = next()
                && let Some(result) = self.runtime.block_on(failed.run_until_cancelled(work(item)))
            {
                if result.is_err() {
                    failed.cancel();
                }
                results.lock().unwrap_or_else(PoisonError::into_inner).insert(position, result);
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..TRANSFERS {
                scope.spawn(worker);
            }
        });
        results.into_inner().unwrap_or_else(PoisonError::into_inner).into_values().collect()
    }
}

fn has_cause(error: &OciError, word: &str) -> bool {
    matches!(&error.kind, OciErrorKind::Unreachable { cause } if cause.contains(word))
}

/// Returns whether the registry has answered a TLS handshake with plain HTTP.
pub fn lacks_tls(error: &OciError) -> bool {
    has_cause(error, "InvalidContentType")
}
