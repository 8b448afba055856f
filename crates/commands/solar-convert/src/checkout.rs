//! Finds the folder that stands for a source.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

pub use solar_build::normalize;
use solar_core::reporting::escape::word;

use crate::application::Application;
use crate::drift::{Changes, Running};
use crate::scan::{self, Reader, Scan};
use crate::snapshot::{self, Input};
use crate::{Options, slug};

/// Reads the user's checkouts. All paths are absolute.
pub trait Disk {
    /// Returns the sorted names in `folder`, each with whether it is a folder and no link. Returns `None` if it is no folder.
    fn list(&self, folder: &Path) -> Option<Vec<(String, bool)>>;
    /// Returns the text of `file`.
    fn text(&self, file: &Path) -> Option<String>;
    /// Returns the commit that `folder` has checked out, with `-dirty` appended if tracked files differ from it.
    fn commit(&self, folder: &Path) -> Option<String>;
    /// Returns how the files below `folder` differ from `commit`, or `None` if git cannot tell.
    fn changes(&self, folder: &Path, commit: &str) -> Option<Changes>;
    /// Returns whether the last commit that changed `folder` has left its `Chart.yaml` alone.
    fn has_edits_since_version(&self, folder: &Path) -> bool;
}

/// The checkout of a source.
#[derive(Clone, Debug)]
pub struct Repository {
    /// The address of the source, which may end with `#` and a branch or a tag.
    pub address: String,
    /// An absolute path without `..`.
    pub folder: PathBuf,
}

/// How many sources follow each revision, by the [`identity`] of their address.
pub(crate) type Revisions = BTreeMap<String, BTreeMap<String, usize>>;

/// By folder, reader and components. Many clusters share a folder.
type Scans = BTreeMap<(PathBuf, Reader, Vec<PathBuf>), Rc<Scan>>;

pub(crate) struct Checkouts<'a> {
    pub disk: &'a dyn Disk,
    options: &'a Options,
    revisions: Revisions,
    scans: RefCell<Scans>,
    edited: RefCell<BTreeMap<PathBuf, bool>>,
}

impl<'a> Checkouts<'a> {
    pub fn new(disk: &'a dyn Disk, options: &'a Options, revisions: Revisions) -> Self {
        Self { disk, options, revisions, scans: RefCell::default(), edited: RefCell::default() }
    }

    /// Returns the checkout of `url` at `revision`. `running` is the commit that the cluster has, or empty.
    ///
    /// A mapping without a revision only stands for the most common revision, because one folder cannot be two branches.
    pub fn root(
        &self,
        application: &mut Application<'_>,
        url: &str,
        revision: &str,
        running: &str,
    ) -> Option<PathBuf> {
        let (wanted, name) = (identity(url), revision_name(revision));
        let counts = self.revisions.get(&wanted).into_iter().flatten();
        let is_usual = counts.rev().max_by_key(|it| it.1).is_none_or(|it| it.0 == name);
        let find = |revision: Option<&str>| {
            self.options.repositories.iter().position(|it| {
                let (address, own) =
                    it.address.split_once('#').map_or((&*it.address, None), |it| (it.0, Some(it.1)));
                identity(address) == wanted && own.map(revision_name) == revision
            })
        };
        let url = without_login(url);
        let written = if revision.is_empty() { "HEAD" } else { revision };
        let Some(at) = find(Some(name)).or_else(|| find(None).filter(|_| is_usual)) else {
            let suffix = if is_usual { String::new() } else { format!("#{written}") };
            let folder = format!(
                "sources/{}",
                slug(&format!("{}{suffix}", wanted.rsplit('/').next().unwrap_or_default()), 63)
            );
            let flag = word(&format!("{url}{suffix}={folder}"));
            let get = if url.starts_with("oci://") || url.starts_with("bucket://") {
                format!("Put its files into {folder}")
            } else if name.is_empty() {
                format!("Run `git submodule add -- {} {folder}`", word(&url))
            } else {
                format!("Run `git submodule add -- {} {folder}`, check out {} there", word(&url), word(name))
            };
            application
                .set_aside(format!("No folder stands for its source. {get}, and pass `--repository {flag}`"));
            return None;
        };
        let folder = &self.options.repositories[at].folder;
        let shown = self.options.show(folder);
        let followed = format!("{url}#{written}");
        application.inputs.extend(
            match (snapshot::is_fixed(revision), self.options.output.starts_with(folder)) {
                (false, false) => Some((Input::Branch, format!("{followed} in {shown}"))),
                (false, true) => (!name.is_empty()).then_some((Input::OwnBranch, followed)),
                (true, true) => Some((Input::Pin, followed)),
                (true, false) => None,
            },
        );
        application.running.push(Running { root: folder.clone(), commit: running.to_owned() });
        Some(folder.clone())
    }

    /// Returns the folder `path` below `root`, which must exist.
    pub fn folder(&self, root: &Path, path: &str) -> Result<PathBuf, String> {
        let folder = inside(root, root, path)?;
        match self.disk.list(&folder) {
            Some(_) => Ok(folder),
            None => Err(format!(
                "The folder {} is missing. Check out what the cluster runs",
                self.options.show(&folder)
            )),
        }
    }

    /// Records that `path` is missing, which `what` names. If it is optional, the old tool would read it once it exists.
    pub fn lacks(&self, application: &mut Application<'_>, path: &Path, what: &str, is_optional: bool) {
        if is_optional {
            application.inputs.insert((Input::OptionalFile, self.options.show(path)));
        } else {
            application.set_aside(format!("The {what} is missing. Add it to the checkout"));
        }
    }

    pub fn has(&self, folder: &Path, name: &str) -> bool {
        self.disk.text(&folder.join(name)).is_some()
    }

    /// Returns what `reader` finds in `folder` and in `components`.
    pub fn scan(&self, root: &Path, folder: &Path, reader: Reader, components: &[PathBuf]) -> Rc<Scan> {
        let mut scans = self.scans.borrow_mut();
        let scan = scans.entry((folder.to_owned(), reader, components.to_vec()));
        Rc::clone(scan.or_insert_with(|| Rc::new(scan::read(self.disk, root, folder, reader, components))))
    }

    /// Like [`Disk::has_edits_since_version`], but asks once for all clusters.
    pub fn has_edits_since_version(&self, folder: &Path) -> bool {
        *self
            .edited
            .borrow_mut()
            .entry(folder.to_owned())
            .or_insert_with(|| self.disk.has_edits_since_version(folder))
    }
}

/// Returns what all addresses of one repository have in common, whatever their protocol.
pub(crate) fn identity(url: &str) -> String {
    let rest = url.split_once("://").map_or_else(|| url.replacen(':', "/", 1), |it| it.1.to_owned());
    let (host, path) = rest.split_once('/').unwrap_or((&rest, ""));
    let host = host.rsplit('@').next().unwrap_or_default().trim_end_matches(":22");
    format!("{host}/{}", path.trim_matches('/').trim_end_matches(".git")).to_lowercase()
}

/// Returns the short name of a revision. All usual names of the default branch are empty.
pub(crate) fn revision_name(revision: &str) -> &str {
    match revision.trim_start_matches("refs/heads/").trim_start_matches("refs/tags/") {
        "HEAD" | "main" | "master" => "",
        name => name,
    }
}

/// Removes a password or a token from `url`. The user of SSH stays.
pub(crate) fn without_login(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let login = rest.split('/').next().and_then(|it| it.rsplit_once('@')).map(|it| it.0);
    match login.filter(|it| scheme != "ssh" || it.contains(':')) {
        Some(login) => format!("{scheme}://{}", &rest[login.len() + 1..]),
        None => url.to_owned(),
    }
}

/// Returns `path` as seen from `folder`, or from `root` if it starts with a slash. It must stay below `root`.
pub(crate) fn inside(root: &Path, folder: &Path, path: &str) -> Result<PathBuf, String> {
    let start = if path.starts_with('/') { root } else { folder };
    let found = normalize(&start.join(path.trim_start_matches('/')));
    if found.starts_with(root) {
        Ok(found)
    } else {
        Err(format!("The path {path} leaves its repository. Correct it"))
    }
}

/// Returns the way from the folder `from` to `to`.
pub(crate) fn relative(from: &Path, to: &Path) -> String {
    let shared = from.components().zip(to.components()).take_while(|(a, b)| a == b).count();
    let up = from.components().skip(shared).map(|_| Component::ParentDir);
    let path: PathBuf = up.chain(to.components().skip(shared)).collect();
    if path.as_os_str().is_empty() { ".".to_owned() } else { path.to_string_lossy().into_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_addresses_of_a_repository_have_one_identity_and_lose_their_password() {
        for (url, printed) in [
            ("https://git.example.com/team/apps", "https://git.example.com/team/apps"),
            ("https://token@git.example.com/Team/apps.git/", "https://git.example.com/Team/apps.git/"),
            ("ssh://git@git.example.com:22/team/apps.git", "ssh://git@git.example.com:22/team/apps.git"),
            ("git@git.example.com:team/apps.git", "git@git.example.com:team/apps.git"),
        ] {
            assert_eq!(identity(url), "git.example.com/team/apps");
            assert_eq!(without_login(url), printed);
        }
    }
}
