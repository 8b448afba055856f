//! The description of a folder to fetch, and the login for it.

use std::fmt;

use crate::error::{Error, ErrorKind, printable};
use crate::names::{MAX_DEPTH, MAX_PATH, is_safe};

/// The longest ref, in bytes.
const MAX_REFERENCE: usize = 1024;

/// A folder in a git repository.
#[derive(Clone, PartialEq, Eq)]
pub struct Source {
    /// The URL of the repository, without user info or query.
    pub url: String,
    /// A branch, a tag, a full ref or a full commit ID. Empty means the default branch.
    ///
    /// As in kpt, the tag `DIRECTORY/REF` takes precedence, followed by such tags for the parent directories.
    /// Then come branches, tags and full refs. A commit ID always means that commit.
    pub reference: String,
    /// The path of the folder. `""`, `"/"` and `"."` mean the root. Slashes at the ends are ignored.
    pub directory: String,
}

/// Credentials for HTTP basic authentication. An empty username sends the password as a bearer token.
#[derive(Clone)]
pub struct Login {
    /// The name of the user.
    pub username: String,
    /// The password or token.
    pub password: String,
}

impl Source {
    /// Returns whether both repositories have the same scheme, host and port, so that one login may be for both.
    pub fn has_origin_of(&self, other: &Self) -> bool {
        let origin = |source: &Self| url::Url::parse(&source.url).ok().map(|url| url.origin());
        origin(self).is_some() && origin(self) == origin(other)
    }

    /// Returns the components of the directory.
    pub(crate) fn path(&self) -> Result<Vec<String>, Error> {
        let names = self.directory.split('/').filter(|name| !matches!(*name, "" | "."));
        let path: Vec<String> = names.map(String::from).collect();
        if self.directory.len() > MAX_PATH || path.len() > MAX_DEPTH || !path.iter().all(|name| is_safe(name))
        {
            return Err(ErrorKind::Invalid.because(format!(
                "Directory `{}` is not a valid path. Give a path from the root of the repository, without `..` or `.git`.",
                printable(&self.directory)
            )));
        }
        Ok(path)
    }

    /// Returns the full refs that the reference may mean, in order of precedence.
    pub(crate) fn candidates(&self, path: &[String]) -> Result<Vec<String>, Error> {
        let reference = &self.reference;
        if reference.len() > MAX_REFERENCE || reference.contains(|it: char| it.is_control() || it == ' ') {
            return Err(ErrorKind::Invalid.because(format!(
                "Ref `{}` is not a valid name. Give a branch, a tag or a full commit ID.",
                printable(reference)
            )));
        }
        if reference.is_empty() || reference == "HEAD" {
            return Ok(vec!["HEAD".into()]);
        }
        let prefixes = (1..=path.len()).rev().map(|length| path[..length].join("/"));
        let mut names: Vec<_> = prefixes.map(|prefix| format!("refs/tags/{prefix}/{reference}")).collect();
        names.extend([format!("refs/heads/{reference}"), format!("refs/tags/{reference}")]);
        names.extend(reference.starts_with("refs/").then(|| reference.clone()));
        Ok(names)
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source")
            .field("url", &without_secrets(&self.url))
            .field("reference", &self.reference)
            .field("directory", &self.directory)
            .finish()
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").finish_non_exhaustive()
    }
}

/// Removes user info and the query, also from a URL that cannot be parsed.
fn without_secrets(url: &str) -> String {
    let scheme = ["https://", "http://"].into_iter().find(|it| url.starts_with(it)).unwrap_or_default();
    let start = url.rfind('@').map_or(scheme.len(), |at| at + 1);
    let end = url.find(['?', '#']).unwrap_or(url.len());
    format!("{scheme}{}", url.get(start..end).unwrap_or_default())
}
