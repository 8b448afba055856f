//! The configuration of a client.

use std::path::PathBuf;
use std::time::Duration;

/// Options for [`Client::new`](crate::Client::new). The default allows no host, and only HTTPS.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The hosts that the client may contact, including the targets of redirects.
    pub hosts: Hosts,
    /// Whether `http://` URLs are accepted. A redirect from HTTPS to HTTP is always refused.
    pub allows_http: bool,
    /// A PEM bundle of CAs to trust in addition to those of the system. It can be replaced at runtime.
    pub ca_file: Option<PathBuf>,
    /// The limits of each fetch.
    pub limits: Limits,
}

/// The hosts that a client may contact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hosts {
    /// Every host.
    Any,
    /// Entries of the form `HOST`, `HOST:PORT`, `*.DOMAIN` or `*.DOMAIN:PORT`, in any case.
    ///
    /// An entry without a port matches only the default port. `*.DOMAIN` does not match the domain itself.
    Only(Vec<String>),
}

impl Default for Hosts {
    fn default() -> Self {
        Self::Only(Vec::new())
    }
}

/// The limits of one fetch. All git objects together may inflate to the sum of `download` and `size`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The bytes of all response bodies. The default is 64 MiB.
    pub download: usize,
    /// The number of files, links and submodules in the folder. The default is 10,000.
    pub files: usize,
    /// The bytes of all files in the folder. The default is 64 MiB.
    pub size: usize,
    /// The time for the whole fetch. The default is 60 s.
    pub time: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self { download: 64 << 20, files: 10_000, size: 64 << 20, time: Duration::from_secs(60) }
    }
}
