//! The address of a chart in a registry.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use crate::access::host;
use crate::access::hostname::Hostname;
use crate::charts::layout;

/// Host, repository and tag of a chart. They are stored separately, so that no joined address has to be parsed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Coordinates {
    /// Normalised host.
    pub base_url: Arc<str>,
    /// Repository below the host.
    pub repository: Arc<str>,
    /// Tag.
    pub tag: Arc<str>,
}

impl Coordinates {
    /// Normalises the host in `base_url`. A path in it becomes the beginning of the repository.
    pub fn new(base_url: &str, repository: &str, tag: &str) -> Self {
        let hostname = Hostname::parse(base_url);
        if hostname.validate().is_err() {
            return Self {
                base_url: host::normalise(base_url).into(),
                repository: repository.into(),
                tag: tag.into(),
            };
        }
        Self {
            repository: hostname.repository(repository).into(),
            base_url: hostname.host.into(),
            tag: tag.into(),
        }
    }

    /// Returns the [chart path](layout) of the repository.
    pub fn chart_path(&self) -> Cow<'_, str> {
        layout::chart_path(&self.repository)
    }

    /// Returns the `oci://` address of the chart.
    pub fn chart_url(&self) -> String {
        layout::chart_url(&self.base_url, &self.repository, &self.tag)
    }
}

impl fmt::Display for Coordinates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}:{}", self.base_url, self.repository, self.tag)
    }
}
