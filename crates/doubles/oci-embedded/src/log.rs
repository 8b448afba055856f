//! The log of requests.

use std::collections::{BTreeMap, VecDeque};

use super::request::RegistryOperation;

const MAX_ENTRIES: usize = 100_000;

/// The credentials of a request, without secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Presented {
    /// No `Authorization` header.
    Nothing,
    /// Basic authentication with this user name.
    Basic(String),
    /// A bearer token.
    Bearer,
    /// Another `Authorization` header.
    Other,
}

/// A logged request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// Number of the request, from 1.
    pub sequence: u64,
    /// The name of the client.
    pub actor: String,
    /// The kind of request.
    pub operation: RegistryOperation,
    /// The repository, or an empty string.
    pub repository: String,
    /// The tag, digest or upload, or an empty string.
    pub reference: String,
    /// The `Host` header.
    pub host: String,
    /// The credentials.
    pub presented: Presented,
    /// The status of the response. `None` if there was none.
    pub status: Option<u16>,
}

/// The latest requests, and the counts of all requests.
#[derive(Default)]
pub(super) struct RequestLog {
    entries: VecDeque<LogEntry>,
    counts: BTreeMap<(RegistryOperation, Option<u16>), u64>,
}

impl RequestLog {
    pub(super) fn push(&mut self, entry: LogEntry) {
        if self.entries.len() == MAX_ENTRIES {
            self.entries.pop_front();
        }
        *self.counts.entry((entry.operation, entry.status)).or_default() += 1;
        self.entries.push_back(entry);
    }

    pub(super) fn entries(&self) -> Vec<LogEntry> {
        self.entries.iter().cloned().collect()
    }

    pub(super) fn counts(&self) -> BTreeMap<(RegistryOperation, Option<u16>), u64> {
        self.counts.clone()
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
        self.counts.clear();
    }
}
