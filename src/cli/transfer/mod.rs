//! What `export`, `import` and `build` share: access to registries, parallel transfers, and their progress.

mod label;
mod login;
mod progress;

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use oci_registry::image_layout::{Entry, LayoutFile};
use oci_registry::{Endpoint, HttpOptions, OciError, OciErrorKind, RegistryClient, Timeouts};
use tokio::runtime::{self, Runtime};
use tokio_util::sync::CancellationToken;

pub(super) use self::label::{Label, Reason};
use self::login::{Login, Logins};
pub(super) use self::progress::{Progress, size};
use crate::adapters::rng;

/// How many transfers run at once.
pub(super) const TRANSFERS: usize = 4;
/// A registry may need minutes to move a large blob into its storage.
const TIMEOUTS: Timeouts = Timeouts { read: Duration::from_secs(60), write: Duration::from_secs(300) };

/// How to reach registries.
#[derive(Clone, Debug, Args)]
pub struct RegistryArgs {
    /// Credentials for registries in the format of Docker, with credential helpers; by default config.json in $DOCKER_CONFIG or ~/.docker
    #[arg(long, value_name = "FILE")]
    pub registry_config: Option<PathBuf>,
    /// PEM file with a certificate authority to trust for registries, in addition to those of the system
    #[arg(long, value_name = "FILE")]
    pub registry_ca_file: Option<PathBuf>,
}

/// Where transfers run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Threads {
    /// For downloads. If their buffers were freed by other threads, the allocator would keep hundreds of megabytes.
    One,
    /// For uploads, which read and hash their blobs in blocking calls.
    PerTransfer,
}

/// A client, with the user's credentials and a runtime.
pub(super) struct Registries {
    pub client: RegistryClient,
    pub runtime: Runtime,
    logins: Logins,
}

impl RegistryArgs {
    /// Reads the files. Sends no request yet.
    pub(super) fn open(&self, threads: Threads) -> Result<Registries, String> {
        let logins = Logins::read(self.registry_config.as_deref())?;
        let runtime = match threads {
            Threads::One => runtime::Builder::new_current_thread().enable_all().build(),
            Threads::PerTransfer => {
                runtime::Builder::new_multi_thread().worker_threads(TRANSFERS).enable_all().build()
            }
        };
        let runtime = runtime.map_err(|error| format!("cannot start: {error}"))?;
        let options = HttpOptions { ca_file: self.registry_ca_file.clone(), timeouts: TIMEOUTS };
        let client = runtime.block_on(async { RegistryClient::over_http(&options) });
        let jitter = rng::seeded(std::process::id().into(), "transfers");
        let client = client.map_err(|error| error.to_string())?.with_retries(jitter);
        Ok(Registries { client, runtime, logins })
    }
}

impl Registries {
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
pub(super) fn lacks_tls(error: &OciError) -> bool {
    has_cause(error, "InvalidContentType")
}

/// Reads the structure of a file of `export`.
pub(super) fn read_file(path: &Path) -> Result<LayoutFile, String> {
    let unreadable = |error| format!("cannot read {}: {error}", path.display());
    if !path.metadata().map_err(unreadable)?.is_file() {
        return Err(format!(
            "{} is not a regular file. Join the parts of a split file first",
            path.display()
        ));
    }
    LayoutFile::read(File::open(path).map_err(unreadable)?).map_err(|error| damaged(path, &error))
}

/// Prints a warning, which may contain foreign text.
pub(super) fn warning(text: &str) {
    super::warn(&solar_explain::escape::line(&format!("warning: {text}")));
}

/// Returns the position of an entry in the repository of the last one, the bootstrap chart, other than its signatures.
///
/// Flux installs the highest tag of that repository, so such an entry could roll a site back, and block all updates.
pub(super) fn beside_bootstrap(entries: &[Entry]) -> Option<usize> {
    let (bootstrap, others) = entries.split_last()?;
    let (path, signatures) = (bootstrap.path(), oci_registry::signatures_tag(&bootstrap.manifest));
    others.iter().position(|entry| entry.path() == path && entry.tag() != signatures)
}

/// Says that the file at `path` is refused.
pub(super) fn damaged(path: &Path, why: &dyn std::fmt::Display) -> String {
    format!("{} is not an intact file of `export`: {why}. Copy or export it again", path.display())
}
