//! Reads the checkout, and adds files to it.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_process::git::{self, Git};

use crate::cluster::OWN_API;
use crate::files::{FOLDER, REGISTRY};

/// The checkout around the working directory.
pub(crate) struct Checkout {
    /// Its top folder, without links.
    pub top: PathBuf,
}

/// A file that has a Registry.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Manifest {
    /// Its path within the checkout.
    pub path: PathBuf,
    pub objects: Vec<Value>,
}

impl Checkout {
    pub fn find() -> Result<Self, String> {
        let here = Path::new(".").canonicalize();
        let here = here.map_err(|error| format!("cannot read the working directory: {error}"))?;
        let top = git::top(&here).ok_or_else(|| {
            format!(
                "{} is in no git checkout: go to the fleet's repository, or run `git init` first",
                here.display()
            )
        })?;
        Ok(Self { top })
    }

    /// Returns the text of a file, if it exists.
    pub fn read(&self, path: &Path) -> Result<Option<String>, String> {
        let (file, failed) = (self.top.join(path), |why| format!("cannot read {}: {why}", path.display()));
        match fs::symlink_metadata(&file) {
            Ok(_) => solar_input::text(&file).map(Some).map_err(failed),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(error.to_string())),
        }
    }

    /// Returns the files of the fleet that have a Registry. A user may have moved or renamed the one of `init`.
    pub fn registries(&self) -> Result<Vec<Manifest>, String> {
        let (mut folders, mut found) = (vec![PathBuf::from(FOLDER)], Vec::new());
        while let Some(folder) = folders.pop() {
            let failed = |error: io::Error| format!("cannot read {}: {error}", folder.display());
            let entries = match fs::read_dir(self.top.join(&folder)) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                entries => entries.map_err(failed)?,
            };
            for entry in entries {
                let entry = entry.map_err(failed)?;
                let path = folder.join(entry.file_name());
                if entry.file_type().map_err(failed)?.is_dir() {
                    folders.push(path);
                } else if path.extension().is_some_and(|it| it == "yaml" || it == "yml" || it == "json") {
                    found.extend(self.manifest(path)?);
                }
            }
        }
        found.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(found)
    }

    fn manifest(&self, path: PathBuf) -> Result<Option<Manifest>, String> {
        let text = self.read(&path)?.unwrap_or_default();
        let is_own = path == Path::new(REGISTRY);
        // Other files, such as the templates of a chart, need not be YAML.
        let may_have_one = is_own || (text.contains(OWN_API) && text.contains("hostname"));
        if !may_have_one {
            return Ok(None);
        }
        let objects =
            solar_input::written_objects(&text).map_err(|why| format!("{}: {why}", path.display()))?;
        Ok((is_own || objects.iter().any(|it| it["kind"] == "Registry"))
            .then_some(Manifest { path, objects }))
    }

    /// Fails if `git add` would take `file`, which has a secret.
    pub async fn check_private(&self, file: &Path) -> Result<(), String> {
        let Some(real) = file.canonicalize().ok().filter(|it| it.starts_with(&self.top)) else {
            return Ok(());
        };
        let ignored =
            Git::at(&self.top).ask(&["check-ignore", "--quiet", "--", &real.to_string_lossy()]).await;
        if matches!(ignored, Ok(Some(_))) {
            return Ok(());
        }
        Err(format!(
            "{} is inside the checkout, so its secret could be committed: move it elsewhere",
            file.display()
        ))
    }

    /// Returns the branch whose commits the workflow applies.
    pub async fn branch(&self) -> Result<String, String> {
        let git = Git::at(&self.top);
        let ask = async |arguments: &[&str]| {
            git.ask(arguments)
                .await
                .map_err(|_| "git cannot read this checkout: check that `git status` works")
        };
        let remote = ask(&["symbolic-ref", "--quiet", "refs/remotes/origin/HEAD"]).await?;
        let current = ask(&["symbolic-ref", "--quiet", "HEAD"]).await?;
        let usual =
            ask(&["for-each-ref", "--format=%(refname)", "refs/heads/main", "refs/heads/master"]).await?;
        Ok(default_branch(remote.as_deref(), &usual.unwrap_or_default(), current.as_deref()).to_owned())
    }
}

/// Prefers the default branch of the remote, then the first of the `usual` ones that exist, and then the `current` one.
fn default_branch<'a>(remote: Option<&'a str>, usual: &'a str, current: Option<&'a str>) -> &'a str {
    let local = || usual.lines().next().or(current)?.strip_prefix("refs/heads/");
    remote.and_then(|it| it.strip_prefix("refs/remotes/origin/")).or_else(local).unwrap_or("main")
}

/// Fails unless a file can be created at `path`. Leaves nothing behind.
pub(crate) fn check_writable(path: &Path) -> Result<(), String> {
    let folder = path.ancestors().skip(1).find(|it| it.exists()).unwrap_or(path);
    tempfile::tempfile_in(folder)
        .map(drop)
        .map_err(|error| format!("cannot write {}: {}", path.display(), error.kind()))
}

/// Whether [`write`] may replace a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Existing {
    Keep,
    Replace,
}

/// Writes a whole file or nothing, so that a kill leaves no half of one. Its folder must exist.
pub(crate) fn write(path: &Path, content: &[u8], mode: u32, existing: Existing) -> io::Result<()> {
    let mut builder = tempfile::Builder::new();
    let mut file =
        builder.permissions(Permissions::from_mode(mode)).tempfile_in(path.parent().unwrap_or(path))?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    let stored = if existing == Existing::Keep { file.persist_noclobber(path) } else { file.persist(path) };
    stored.map(drop).map_err(|it| it.error)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_workflow_follows_the_default_branch() {
        for (remote, usual, current, expected) in [
            (Some("refs/remotes/origin/trunk"), "refs/heads/main", Some("refs/heads/topic"), "trunk"),
            (None, "refs/heads/main\nrefs/heads/master", Some("refs/heads/topic"), "main"),
            (None, "", Some("refs/heads/master"), "master"),
            (None, "", None, "main"),
        ] {
            assert_eq!(super::default_branch(remote, usual, current), expected);
        }
    }
}
