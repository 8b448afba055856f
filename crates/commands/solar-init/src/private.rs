//! The folder outside the checkout that has the CI's secrets and the copy of the signing key.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Component, Path, PathBuf};

use solar_input::write::{self, Existing};

use crate::{Job, checkout};

/// The file with the push login.
pub(crate) const REGISTRY_CONFIG: &str = "registry-config.json";
/// The files with the login for the pipeline's image: two for GitHub, and one for GitLab.
pub(crate) const IMAGE_USER: &str = "image-user";
pub(crate) const IMAGE_PASSWORD: &str = "image-password";
pub(crate) const IMAGE_CONFIG: &str = "image-config.json";

/// A folder whose files only the user can read.
pub(crate) struct Private {
    pub folder: PathBuf,
}

impl Private {
    /// Chooses the folder. Fails if it cannot be written, or if git could commit it.
    pub fn choose(job: &Job<'_>, checkout: &Path) -> Result<Self, String> {
        let usual = || {
            let named = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|it| it.is_absolute());
            let base = named.or_else(|| Some(std::env::home_dir()?.join(".config")))?;
            Some(base.join("solar-controller").join(folder_name(&job.connection.url)).join(job.namespace))
        };
        let folder = job.secrets_dir.map(Path::to_owned).or_else(usual);
        let folder = folder
            .ok_or("there is no home directory for the CI's secrets: name a folder with --secrets-dir")?;
        let folder =
            resolved(&folder).map_err(|error| format!("cannot use {}: {error}", folder.display()))?;
        if folder.starts_with(checkout) {
            return Err(format!(
                "{} is inside the checkout, so its secrets could be committed: name another folder with --secrets-dir",
                folder.display()
            ));
        }
        checkout::check_writable(&folder.join(REGISTRY_CONFIG))
            .map_err(|why| format!("{why}: name another folder with --secrets-dir"))?;
        Ok(Self { folder })
    }

    pub fn read(&self, name: &str) -> Result<Option<Vec<u8>>, String> {
        let file = self.folder.join(name);
        match fs::read(&file) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!("cannot read {}: {error}", file.display())),
        }
    }

    fn write(&self, name: &str, content: &[u8], existing: Existing) -> Result<(), String> {
        let file = self.folder.join(name);
        let folder = DirBuilder::new().recursive(true).mode(0o700).create(&self.folder);
        let written = folder.and_then(|()| write::whole(&file, content, 0o600, existing));
        written.map_err(|error| format!("cannot write {}: {error}", file.display()))
    }

    /// Saves a login, unless the file has it. The management cluster has the original.
    pub fn save(&self, name: &str, content: &str) -> Result<(), String> {
        if self.read(name)?.is_some_and(|it| it == content.as_bytes()) {
            return Ok(());
        }
        self.write(name, content.as_bytes(), Existing::Replace)
    }

    /// Saves a key, and returns the name of its file. An earlier key keeps its file, because that may be its last copy.
    pub fn save_key(&self, key: &[u8]) -> Result<String, String> {
        let (mut name, mut number) = ("signing.key".to_owned(), 1_u32);
        while let Some(saved) = self.read(&name)? {
            if saved == key {
                return Ok(name);
            }
            number += 1;
            name = format!("signing-{number}.key");
        }
        self.write(&name, key, Existing::Keep).map(|()| name)
    }
}

/// Returns the name of the folder for the API server at `url`.
fn folder_name(url: &str) -> String {
    let url = solar_process::without_credentials(url);
    let place = url.split_once("://").map_or(url.as_str(), |(_, it)| it).trim_end_matches('/');
    place.replace(|it: char| !it.is_ascii_alphanumeric() && it != '.' && it != '-', "_")
}

/// Returns `path` without links and dots, although its end may not exist.
fn resolved(path: &Path) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    for part in std::path::absolute(path)?.components() {
        match part {
            Component::ParentDir => drop(resolved.pop()),
            part => resolved.push(part),
        }
        match resolved.canonicalize() {
            Ok(real) => resolved = real,
            Err(error) if error.kind() == ErrorKind::NotFound && !resolved.is_symlink() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(resolved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_link_or_detour_hides_where_a_folder_is() {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().canonicalize().unwrap();
        fs::create_dir(top.join("git")).unwrap();
        std::os::unix::fs::symlink(top.join("git"), top.join("link")).unwrap();
        for (path, expected) in [("link/a/b", "git/a/b"), ("new/../link/a", "git/a"), ("git/../a", "a")] {
            assert_eq!(resolved(&top.join(path)).unwrap(), top.join(expected));
        }
        assert_eq!(folder_name("https://me:sesame@k.example:6443/a/"), "k.example_6443_a");
    }

    #[test]
    fn a_saved_key_is_never_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let private = Private { folder: folder.path().join("a/b") };
        let names = [b"a", b"b", b"a", b"b"].map(|key| private.save_key(key).unwrap());
        assert_eq!(names, ["signing.key", "signing-2.key", "signing.key", "signing-2.key"]);
        assert_eq!(fs::read(private.folder.join("signing.key")).unwrap(), b"a");
    }
}
