//! The data folder, which `dev` uses again in the next run.
//!
//! | file | what it holds |
//! | --- | --- |
//! | `kubeconfig` | how to reach the API of the current run |
//! | `registry-login.json` | the credentials for its registry, in the format of Docker |
//! | `api.log` | the objects |
//! | `registry/` | blobs, manifests and tags; created before `api.log` |
//! | `lock` | locked while a `dev` uses the folder |
//! | `examples.unfinished` | exists until all examples are applied |

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use kube_embedded::{Builder, Server};
use oci_embedded::{Access, Behaviour, RegistryStore};

use super::private;

/// The data folder.
pub(super) enum Folder {
    /// The folder of `--data-dir`. The lock is held as long as the file is open, so it ends with the process.
    Given { path: PathBuf, _lock: File },
    /// A temporary folder for the kubeconfig. Everything else is in memory.
    Temporary(tempfile::TempDir),
}

impl Folder {
    /// Opens the given folder, or a temporary one. With `examples`, an empty folder is marked for them.
    pub(super) fn open(given: Option<&Path>, examples: bool) -> Result<Self, String> {
        let Some(path) = given else {
            let folder = tempfile::Builder::new().prefix("solar-controller-").tempdir();
            return folder.map(Self::Temporary).map_err(unusable(&std::env::temp_dir()));
        };
        private::create_folders(path).map_err(unusable(path))?;
        let lock = private::create(&path.join("lock")).map_err(unusable(path))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                format!(
                    "{} (--data-dir) is used by another `dev`: stop it, or choose another folder",
                    path.display()
                )
            }
            TryLockError::Error(error) => unusable(path)(error),
        })?;
        let folder = Self::Given { path: path.to_owned(), _lock: lock };
        folder.check_whole()?;
        if examples && !folder.log().exists() {
            private::create(&folder.unfinished()).map_err(unusable(path))?;
        }
        Ok(folder)
    }

    /// Checks that the folder is complete or empty. Without this check a missing part would go unnoticed: the status of the
    /// objects says that their charts are in the registry.
    fn check_whole(&self) -> Result<(), String> {
        let log = self.log();
        let part = |name: &str| self.path().join(name);
        let incomplete = |missing: PathBuf, there: PathBuf| {
            let (missing, there) = (missing.display(), there.display());
            Err(format!(
                "{missing} (--data-dir) is missing, but {there} exists: restore it, or empty the folder to \
                 start again"
            ))
        };
        if log.exists() {
            // The registry is created before the log, so it must be complete if there is a log.
            let parts = ["registry/repositories", "registry/blobs/sha256", "registry/repositories.json"];
            return match parts.map(part).into_iter().find(|part| !part.exists()) {
                Some(missing) => incomplete(missing, log),
                None => Ok(()),
            };
        }
        if part("kubeconfig").exists() {
            return incomplete(log, part("kubeconfig"));
        }
        for kept in ["registry/repositories", "registry/blobs/sha256"].map(part) {
            match std::fs::read_dir(&kept).map(|mut files| files.next()) {
                Ok(None) => {}
                Ok(Some(_)) => return incomplete(log, kept),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(unusable(&kept)(error)),
            }
        }
        Ok(())
    }

    pub(super) fn path(&self) -> &Path {
        match self {
            Self::Given { path, .. } => path,
            Self::Temporary(folder) => folder.path(),
        }
    }

    /// Returns the API server with the objects of the folder.
    pub(super) fn api(&self, builder: Builder) -> Result<Server, String> {
        match self {
            Self::Temporary(_) => Ok(builder.build()),
            Self::Given { .. } => {
                let opened = builder
                    .open(self.log())
                    .map_err(|error| format!("cannot load the objects of --data-dir: {error}"))?;
                if let Some(unfinished) = opened.unfinished {
                    eprintln!("warning: {} was not finished and is removed", unfinished.display());
                }
                if let Some(torn) = opened.torn {
                    eprintln!("warning: {torn}; the client got no response for it");
                }
                Ok(opened.server)
            }
        }
    }

    /// Returns the registry with the content of the folder.
    pub(super) fn registry(&self, behaviour: Behaviour, access: Access) -> Result<RegistryStore, String> {
        match self {
            Self::Temporary(_) => Ok(RegistryStore::new(behaviour, access)),
            Self::Given { path, .. } => {
                let opened = RegistryStore::open(behaviour, access, &path.join("registry"));
                let (store, torn) =
                    opened.map_err(|error| format!("cannot load the registry of --data-dir: {error}"))?;
                for file in torn {
                    eprintln!(
                        "warning: {} was not finished and is removed; the client got no response for it",
                        file.display()
                    );
                }
                Ok(store)
            }
        }
    }

    /// Writes a file that only holds for this run, such as the kubeconfig, and returns its path.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<PathBuf, String> {
        let path = self.path().join(name);
        private::write(&path, text.as_bytes()).map_err(unusable(&path))?;
        Ok(path)
    }

    /// Whether the folder was empty, or an earlier run did not apply all examples.
    pub(super) fn wants_examples(&self) -> bool {
        matches!(self, Self::Temporary(_)) || self.unfinished().exists()
    }

    /// Records that all examples are applied.
    pub(super) fn has_examples(&self) -> Result<(), String> {
        match self {
            Self::Temporary(_) => Ok(()),
            Self::Given { .. } => {
                std::fs::remove_file(self.unfinished()).map_err(unusable(&self.unfinished()))
            }
        }
    }

    fn log(&self) -> PathBuf {
        self.path().join("api.log")
    }

    fn unfinished(&self) -> PathBuf {
        self.path().join("examples.unfinished")
    }
}

fn unusable(path: &Path) -> impl Fn(std::io::Error) -> String {
    let path = path.display();
    move |error| format!("cannot use {path} (--data-dir): {error}")
}
