//! The request log.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use jiff::Timestamp;

use crate::request::{RequestInfo, Verb};

/// One entry of the request log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestRecord {
    /// Running number on this server, from 1.
    pub number: u64,
    /// When the request arrived.
    pub received: Timestamp,
    /// The name of the client.
    pub actor: Arc<str>,
    /// The operation.
    pub verb: Verb,
    /// API group; empty for the core group.
    pub group: Arc<str>,
    /// Plural name; empty for paths outside the resources.
    pub resource: Arc<str>,
    /// Subresource, such as `status`; empty if there is none.
    pub subresource: Arc<str>,
    /// Namespace; empty if there is none.
    pub namespace: Arc<str>,
    /// Name; empty if there is none.
    pub name: Arc<str>,
    /// HTTP code of the response; 0 if none was sent yet.
    pub code: u16,
}

/// A bounded log, with counters of all requests.
#[derive(Debug)]
pub(crate) struct RequestLog {
    capacity: usize,
    records: VecDeque<RequestRecord>,
    counts: BTreeMap<(Arc<str>, Verb), u64>,
    /// The number of the last request.
    last: u64,
}

/// The maximum size of a text in the log: the longest valid name, in bytes.
const MAX_TEXT: usize = 253;

fn truncate(text: &Arc<str>) -> Arc<str> {
    match text.len() {
        ..=MAX_TEXT => text.clone(),
        _ => text[..text.floor_char_boundary(MAX_TEXT)].into(),
    }
}

impl RequestLog {
    pub fn new(capacity: usize) -> Self {
        Self { capacity, records: VecDeque::new(), counts: BTreeMap::new(), last: 0 }
    }

    /// Numbers a request and logs it, in one step so that the entries are sorted by number.
    pub fn add(&mut self, info: &mut RequestInfo, now: Timestamp) {
        self.last += 1;
        info.number = self.last;
        // Clients can invent any number of names for resources that do not exist.
        let counted = if info.kind.is_empty() { "".into() } else { info.resource.clone() };
        *self.counts.entry((counted, info.verb)).or_default() += 1;
        if self.capacity == 0 {
            return;
        }
        if self.records.len() == self.capacity {
            self.records.pop_front();
        }
        self.records.push_back(RequestRecord {
            number: info.number,
            received: now,
            actor: truncate(&info.actor),
            verb: info.verb,
            group: truncate(&info.group),
            resource: truncate(&info.resource),
            subresource: truncate(&info.subresource),
            namespace: truncate(&info.namespace),
            name: truncate(&info.name),
            code: 0,
        });
    }

    /// Sets the response code of an entry, if it is still in the log.
    pub fn set_code(&mut self, number: u64, code: u16) {
        if let Ok(index) = self.records.binary_search_by_key(&number, |r| r.number)
            && let Some(record) = self.records.get_mut(index)
        {
            record.code = code;
        }
    }

    pub fn records(&self) -> Vec<RequestRecord> {
        self.records.iter().cloned().collect()
    }

    pub fn count(&self, verb: Verb, resource: &str) -> u64 {
        self.counts.iter().filter(|((r, v), _)| *v == verb && **r == *resource).map(|(_, n)| n).sum()
    }

    pub fn total(&self) -> u64 {
        self.counts.values().sum()
    }

    pub fn reset(&mut self) {
        self.records.clear();
        self.counts.clear();
    }
}
