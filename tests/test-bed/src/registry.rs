//! The registry of the distribution project.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::thread;

use serde_json::{Value, json};

use crate::pki::Identity;
use crate::process::{Process, free_port};
use crate::{guardian, tools};

/// A value for [`RegistryBuilder::htpasswd`]: the user `solar` with the password `solar-dev`, as in the examples.
pub const EXAMPLE_USERS: &str = "solar:$2y$05$abcdefghijklmnopqrstuu7np.w7oY8TATtucaSYXLv4FQhNJ7EHu\n";

/// The major version of distribution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Generation {
    /// 2.8, as packaged by Debian (`docker-registry`). It rejects deletion by tag.
    Two,
    /// 3, built by `make tools`.
    Three,
}

impl Generation {
    /// All versions.
    pub const ALL: [Self; 2] = [Self::Two, Self::Three];
}

/// Options for a [`Registry`].
#[derive(Debug)]
pub struct RegistryBuilder {
    generation: Generation,
    folder: PathBuf,
    config: Value,
}

impl RegistryBuilder {
    /// Disables deletion.
    pub fn without_deletion(mut self) -> Self {
        self.config["storage"]["delete"]["enabled"] = json!(false);
        self
    }

    /// Sends notifications to `url`, with this header `Authorization`.
    pub fn notify(mut self, url: &str, authorization: &str) -> Self {
        let endpoint = json!({ "name": "test", "url": url, "headers": { "Authorization": [authorization] }, "backoff": "200ms" });
        self.config["notifications"] = json!({ "endpoints": [endpoint] });
        self
    }

    /// Requires a password. `users` are lines of an htpasswd file with bcrypt hashes.
    pub fn htpasswd(mut self, users: &str) -> Self {
        let path = self.folder.join("users");
        fs::write(&path, users).expect("a writable folder");
        self.config["auth"] = json!({ "htpasswd": { "realm": "test", "path": path } });
        self
    }

    /// Requires tokens of the server at `realm`. They must be signed with ES256 and have a certificate of `authority`
    /// in their `x5c` header.
    pub fn tokens(mut self, realm: &str, service: &str, issuer: &str, authority: &Path) -> Self {
        let mut token =
            json!({ "realm": realm, "service": service, "issuer": issuer, "rootcertbundle": authority });
        if self.generation == Generation::Three {
            token["signingalgorithms"] = json!(["ES256"]);
        }
        self.config["auth"] = json!({ "token": token });
        self
    }

    /// Enables TLS. If `clients` is given, clients need a certificate of that authority.
    pub fn tls(mut self, server: &Identity, clients: Option<&Path>) -> Self {
        let mut tls = json!({ "certificate": server.certificate, "key": server.key });
        if let Some(authority) = clients {
            tls["clientcas"] = json!([authority]);
        }
        self.config["http"]["tls"] = tls;
        self
    }

    /// Starts the registry and waits until it listens. Returns `None` if the program is missing.
    ///
    /// # Panics
    /// If the registry does not start. With `CI=true`, also if the program is missing.
    pub fn start(self) -> Option<Registry> {
        let program = tools::tool(match self.generation {
            Generation::Two => "docker-registry",
            Generation::Three => "registry",
        })?;
        let port = free_port();
        let mut config = self.config;
        config["http"]["addr"] = json!(format!("127.0.0.1:{port}"));
        let file = self.folder.join("config.yml");
        fs::write(&file, config.to_string()).expect("a writable folder");
        let process = Process::new(&program, &self.folder.join("registry.log"))
            .args([Path::new("serve"), &file])
            // Disables tracing.
            .env("OTEL_TRACES_EXPORTER", "none");
        let registry = Registry { folder: self.folder, port, process };
        registry.start();
        Some(registry)
    }
}

/// A registry for one test. Dropping it stops the process.
#[derive(Debug)]
pub struct Registry {
    folder: PathBuf,
    port: u16,
    /// The process. Use [`Self::start`] to start it and wait until it listens.
    pub process: Process,
}

impl Registry {
    /// Returns options for an open registry with plain HTTP and deletion.
    pub fn builder(generation: Generation) -> RegistryBuilder {
        let folder = guardian::folder("registry");
        let config = json!({
            "version": "0.1",
            "log": { "level": "warn" },
            "storage": {
                "filesystem": { "rootdirectory": folder.join("data") },
                "delete": { "enabled": true },
            },
            "http": {},
        });
        RegistryBuilder { generation, folder, config }
    }

    /// Starts the registry if it is not running, and waits until it listens.
    pub fn start(&self) {
        self.process.start_until(|| TcpStream::connect(("127.0.0.1", self.port)).is_ok());
    }

    /// Returns `127.0.0.1:<port>`.
    pub fn host(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns `localhost:<port>`.
    pub fn named_host(&self) -> String {
        format!("localhost:{}", self.port)
    }

    /// Returns all repositories that have or had a manifest, from the same files as `_catalog`.
    pub fn repositories(&self) -> Vec<String> {
        let root = self.folder.join("data/docker/registry/v2/repositories");
        let (mut folders, mut found) = (vec![root.clone()], Vec::new());
        while let Some(folder) = folders.pop() {
            // Folders may disappear while they are listed.
            for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
                let name = entry.file_name();
                if name == "_manifests" {
                    let repository = folder.strip_prefix(&root).expect("a folder below");
                    found.push(repository.display().to_string());
                } else if !name.as_encoded_bytes().starts_with(b"_") {
                    folders.push(entry.path());
                }
            }
        }
        found.sort();
        found
    }

    /// Returns the folder with the log and the data.
    pub fn folder(&self) -> &Path {
        &self.folder
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.process.kill();
        if !thread::panicking() {
            fs::remove_dir_all(&self.folder).ok();
        }
    }
}
