//! The steps of a fetch, and the fallback between filters.

use std::fmt;
use std::sync::Arc;

use gix_hash::ObjectId;

use crate::access::Access;
use crate::blocking;
use crate::error::{Error, ErrorKind, malformed, printable};
use crate::folder::{self, Folder, Reading};
use crate::http::Endpoint;
use crate::objects::Objects;
use crate::options::{Limits, Options};
use crate::protocol::{Remote, Want};
use crate::source::{Login, Source};
use crate::trust::TrustedClient;

/// The filters to try, starting with the smallest download. A server may offer filters, but refuse some.
const FILTERS: [&str; 2] = ["tree:0", "blob:none"];

/// Downloads folders of git repositories. Clones share their connections.
#[derive(Clone)]
pub struct Client {
    access: Arc<Access>,
    http: Arc<TrustedClient>,
    limits: Limits,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("access", &self.access)
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}

impl Client {
    /// Returns a client. Proxies come from `HTTPS_PROXY` and related variables, and never apply to loopback.
    ///
    /// Fails with [`ErrorKind::Invalid`] if a host entry or the CA file is unusable.
    pub fn new(options: Options) -> Result<Self, Error> {
        let access = Arc::new(Access::new(&options)?);
        Ok(Self { access, http: Arc::new(TrustedClient::new(options.ca_file)?), limits: options.limits })
    }

    /// Returns the limits of each fetch.
    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// Returns a client with other limits, which shares the connections of this one.
    pub fn with_limits(&self, limits: Limits) -> Self {
        Self { limits, ..self.clone() }
    }

    /// Downloads a folder. The login goes only to the origin of the source's URL.
    ///
    /// Requires a tokio runtime. Dropping the future stops the work.
    pub async fn fetch(&self, source: &Source, login: Option<&Login>) -> Result<Folder, Error> {
        let time = self.limits.time;
        tokio::time::timeout(time, Box::pin(self.fetch_without_timeout(source, login))).await.map_err(
            |_| {
                ErrorKind::Unavailable.because(format!(
                    "The download from git took longer than {} s. Try again, or choose a smaller directory.",
                    time.as_secs_f32()
                ))
            },
        )?
    }

    async fn fetch_without_timeout(&self, source: &Source, login: Option<&Login>) -> Result<Folder, Error> {
        let url = self.access.repository(&source.url)?;
        let path = source.path()?;
        let candidates = source.candidates(&path)?;
        let http = self.http.clone();
        let http = blocking::run(move |_| Ok(http.current())).await?;
        let mut remote =
            Remote::connect(Endpoint::new(http, &self.access, url, login, self.limits.download)).await?;
        // A ref with the name of a commit ID must not replace that commit.
        let tip = match ObjectId::from_hex(source.reference.as_bytes()) {
            Ok(id) => Some(id),
            Err(_) => remote.resolve(candidates).await?,
        };
        let tip = tip.ok_or_else(|| missing_ref(&source.reference, &remote.name()))?;
        download(&mut remote, tip, path.into(), self.limits).await
    }
}

/// Fetches packs until the folder is complete.
///
/// With a filter, the requests descend from the commit to the folder. Without one, a single request fetches the commit.
async fn download(
    remote: &mut Remote<'_>,
    tip: ObjectId,
    path: Arc<[String]>,
    limits: Limits,
) -> Result<Folder, Error> {
    let filters = if remote.has_filters() && !path.is_empty() { &FILTERS[..] } else { &[] };
    let mut filters = filters.iter().copied();
    let mut filter = filters.next();
    let mut objects = Objects::new(limits.download.saturating_add(limits.size));
    let mut want = Want::Commit(tip);
    loop {
        let fetched = match remote.fetch(want, filter).await {
            Ok(reply) => blocking::run(move |cancellation| reply.into_pack(cancellation)).await,
            Err(error) => Err(error),
        };
        let failure = match fetched {
            Ok(pack) => {
                let path = path.clone();
                let progress;
                (objects, progress) = blocking::run(move |cancellation| {
                    objects.unpack(&pack, cancellation)?;
                    drop(pack);
                    let progress = folder::read(&objects, tip, &path, limits, cancellation)?;
                    Ok((objects, progress))
                })
                .await?;
                match progress {
                    Reading::Complete(folder) => return Ok(folder),
                    Reading::Missing(next) if filter.is_some() && next != want => {
                        want = next;
                        continue;
                    }
                    Reading::Missing(_) => malformed("an incomplete pack"),
                }
            }
            Err(error) => error,
        };
        // Servers have no common way to refuse a filter or a single tree.
        if filter.is_none() || matches!(failure.kind, ErrorKind::TooLarge | ErrorKind::HostNotAllowed) {
            return Err(failure);
        }
        (filter, want) = (filters.next(), Want::Commit(tip));
    }
}

fn missing_ref(reference: &str, repository: &str) -> Error {
    ErrorKind::NotFound.because(if reference.is_empty() {
        format!("Git repository `{repository}` has no default branch. Give a branch or a tag.")
    } else {
        format!(
            "Ref `{}` not found in git repository `{repository}`. Give a branch, a tag or a full commit ID.",
            printable(reference)
        )
    })
}
