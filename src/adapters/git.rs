//! Downloads a package from git, with the subpackages that only name their upstream.

use allowance::{Allowance, Exceeded};
use git_folder::{Client, Error, ErrorKind, Limits, Login, Source};
use krm::{Package, Upstream};
use solar_core::reporting::escape;

use super::cpu::Cpu;

/// The most subpackages that are downloaded. This also ends a cycle.
const MAX_SUBPACKAGES: usize = 32;

/// A package, as `kpt pkg get` would download it.
#[derive(Debug, Default)]
pub struct Download {
    /// The commit of its root.
    pub commit: String,
    /// Its files.
    pub package: Package,
    /// The files with the executable bit.
    pub executables: Vec<String>,
    /// The links and submodules.
    pub skipped: Vec<String>,
}

/// What a download needs.
#[derive(Clone, Copy, Debug)]
pub struct Downloader<'a> {
    /// The client. Its limits apply to the package as a whole.
    pub client: &'a Client,
    /// The login for the host of the package. No other host gets it.
    pub login: Option<&'a Login>,
    /// Where files are parsed.
    pub cpu: Cpu,
    /// The memory for the download.
    pub allowance: &'a Allowance,
}

fn invalid(why: impl std::fmt::Display) -> Error {
    Error { kind: ErrorKind::Invalid, message: escape::line(&why.to_string()) }
}

fn too_large(exceeded: Exceeded) -> Error {
    Error { kind: ErrorKind::TooLarge, message: format!("The package is too large: {exceeded}") }
}

impl Downloader<'_> {
    /// Downloads the package at `source`.
    pub async fn download(self, source: &Source) -> Result<Download, Error> {
        let limits = self.client.limits();
        let root = self.folder(source, self.login, limits).await?;
        tokio::time::timeout(limits.time, self.complete(source, root)).await.map_err(|_| Error {
            kind: ErrorKind::Unavailable,
            message: format!("The download of the subpackages took longer than {} s", limits.time.as_secs()),
        })?
    }

    /// Adds the missing subpackages, and theirs.
    async fn complete(self, root: &Source, mut whole: Download) -> Result<Download, Error> {
        for _ in 0..=MAX_SUBPACKAGES {
            let find = move || (krm::missing_subpackages(&whole.package).into_iter().next(), whole);
            let missing;
            (missing, whole) = self.cpu.run(find).await.map_err(invalid)?;
            let Some((folder, upstream)) = missing else { return Ok(whole) };
            let named = |error: Error| Error {
                message: format!("Subpackage {}: {error}", escape::line(&folder)),
                ..error
            };
            whole = self.fill(root, whole, folder.clone(), upstream).await.map_err(named)?;
        }
        Err(invalid(format!(
            "More than {MAX_SUBPACKAGES} subpackages have to be downloaded: check whether they form a cycle"
        )))
    }

    async fn fill(
        self,
        root: &Source,
        mut whole: Download,
        folder: String,
        upstream: Upstream,
    ) -> Result<Download, Error> {
        let Upstream { repo: url, directory, reference, .. } = upstream.clone();
        let (source, limits) = (Source { url, reference, directory }, self.client.limits());
        let size: usize = whole.package.files().map(|(_, content)| content.len()).sum();
        let files = limits.files.saturating_sub(whole.package.files().count());
        let rest = Limits { size: limits.size.saturating_sub(size), files, ..limits };
        let part = self.folder(&source, self.login.filter(|_| source.has_origin_of(root)), rest).await?;
        whole.executables.extend(part.executables.iter().map(|path| format!("{folder}/{path}")));
        whole.skipped.extend(part.skipped.iter().map(|path| format!("{folder}/{path}")));
        let upstream = Upstream { commit: part.commit, ..upstream };
        let fill = move || {
            krm::fill_subpackage(&mut whole.package, &folder, part.package, &upstream).map(|()| whole)
        };
        self.cpu.run(fill).await.map_err(invalid)?.map_err(invalid)
    }

    async fn folder(self, source: &Source, login: Option<&Login>, limits: Limits) -> Result<Download, Error> {
        // A response, its pack, its objects and the files exist at the same time.
        let room = self.allowance.left() / 9 * 2;
        let client = self.client.with_limits(Limits {
            download: limits.download.min(room),
            size: limits.size.min(room),
            ..limits
        });
        let folder = match client.fetch(source, login).await {
            Err(error) if error.kind == ErrorKind::TooLarge && room < limits.download => {
                // A larger share may help. After the largest, the error names the limit that was reached.
                let _ = self.allowance.exceed();
                return Err(error);
            }
            folder => folder?,
        };
        let allowance = self.allowance.clone();
        let read = move || {
            let mut download =
                Download { commit: folder.commit, skipped: folder.skipped, ..Download::default() };
            for (path, file) in folder.files {
                download.package.insert(&path, file.content).map_err(invalid)?;
                download.executables.extend(file.is_executable.then_some(path));
            }
            krm::take_memory(&download.package, &allowance).map_err(too_large)?;
            Ok(download)
        };
        self.cpu.run(read).await.map_err(invalid)?
    }
}
