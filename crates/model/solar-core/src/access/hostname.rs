//! The hostname of a Registry: a host, and optionally a path below which all its repositories are.

use std::fmt;

use oci_names::check_repository;

use crate::access::host::{self, HostError};

/// A host with a path, both normalised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hostname {
    /// The host.
    pub host: Box<str>,
    /// The path in lower case, without slashes at the ends. It may be empty.
    pub path: Box<str>,
}

impl Hostname {
    /// Splits and normalises `text`. The function is total: [`Self::validate`] refuses what is not a hostname.
    pub fn parse(text: &str) -> Self {
        let normal = host::normalise(text);
        // The slashes of an unknown scheme and of a password do not begin a path.
        match normal.split_once('/').filter(|_| !normal.contains("://") && !normal.contains('@')) {
            Some((host, path)) => Self { host: host::normalise(host).into(), path: path.into() },
            None => Self { host: normal.into(), path: "".into() },
        }
    }

    /// Checks the host and the path.
    pub fn validate(&self) -> Result<(), HostError> {
        host::validate(&self.host)?;
        if self.path.is_empty() || check_repository(&self.path).is_ok() {
            return Ok(());
        }
        Err(HostError::InvalidPath { path: self.path.to_string() })
    }

    /// Returns the repository on the host that has the name `name` below the path.
    pub fn repository(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}/{name}", self.path) }
    }
}

impl fmt::Display for Hostname {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.path.is_empty() { "" } else { "/" };
        write!(f, "{}{slash}{}", self.host, self.path)
    }
}

/// Returns whether `name` begins with all segments of `prefix`. Every name begins with an empty prefix.
pub fn is_within(name: &str, prefix: &str) -> bool {
    prefix.is_empty()
        || name.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Returns the repository of a resource as `host/path`, with a normalised host.
pub fn address(repository: &str) -> String {
    let (host, path) = host::split_repository(repository);
    format!("{host}/{path}")
}

/// Returns the host of a hostname or an [`address`].
pub fn host_of(address: &str) -> &str {
    address.split_once('/').map_or(address, |(host, _)| host)
}
