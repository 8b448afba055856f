//! Writes changes to disk before the responses to their requests.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{
    Batch, Change, StorageError,
    log::{self, Log},
};
use crate::{resource::Resource, store::object::Object};

/// How much a log may at least grow before it is rewritten.
const SLACK: usize = 8 * 1024 * 1024;

/// A change that is not written yet.
#[derive(Debug)]
struct Unsaved {
    group: Arc<str>,
    plural: Arc<str>,
    object: Arc<Object>,
    removed: bool,
}

impl Unsaved {
    fn new(resource: &Resource, object: Arc<Object>, removed: bool) -> Self {
        Self { group: resource.group.clone(), plural: resource.plural.clone(), object, removed }
    }

    fn change(&self) -> Result<Change<'_>, serde_json::Error> {
        let object = if self.removed {
            None
        } else {
            Some(serde_json::from_slice::<&serde_json::value::RawValue>(&self.object.json)?)
        };
        Ok(Change {
            group: (&*self.group).into(),
            plural: (&*self.plural).into(),
            namespace: (&*self.object.key.namespace).into(),
            name: (&*self.object.key.name).into(),
            object,
        })
    }
}

/// The log file of a server.
#[derive(Debug)]
pub(crate) struct Journal {
    log: Log,
    path: PathBuf,
    /// The latest revision in the log.
    revision: u64,
    unsaved: Vec<Unsaved>,
    /// The bytes added since the log was last rewritten, and their limit.
    appended: usize,
    limit: usize,
}

impl Journal {
    /// Writes objects to a new log that replaces the old one.
    pub fn start<'a>(
        path: &Path,
        revision: u64,
        objects: impl Iterator<Item = (&'a Resource, &'a Arc<Object>)>,
    ) -> Result<Self, StorageError> {
        let mut records = batch(path, revision, &[])?;
        for (resource, object) in objects {
            records.extend(batch(path, revision, &[Unsaved::new(resource, object.clone(), false)])?);
        }
        Ok(Self {
            log: Log::replace(path, &records)?,
            path: path.to_owned(),
            revision,
            unsaved: Vec::new(),
            appended: 0,
            limit: SLACK.max(2 * records.len()),
        })
    }

    /// Records a change for the next [`Self::flush`].
    pub fn record(&mut self, resource: &Resource, object: Arc<Object>, removed: bool) {
        self.unsaved.push(Unsaved::new(resource, object, removed));
    }

    /// Writes all recorded changes as one record.
    pub fn flush(&mut self, revision: u64) -> Result<(), StorageError> {
        if self.unsaved.is_empty() && self.revision == revision {
            return Ok(());
        }
        let record = batch(&self.path, revision, &std::mem::take(&mut self.unsaved))?;
        self.log.append(&record)?;
        self.revision = revision;
        self.appended += record.len();
        Ok(())
    }

    /// Whether most of the log is outdated, so that it should be rewritten.
    pub fn is_oversized(&self) -> bool {
        self.appended > self.limit
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

fn batch(path: &Path, revision: u64, changes: &[Unsaved]) -> Result<Vec<u8>, StorageError> {
    let io = |error: std::io::Error| StorageError::Io { path: path.to_owned(), error };
    let changes = changes.iter().map(Unsaved::change).collect::<Result<_, _>>().map_err(|e| io(e.into()))?;
    let content = serde_json::to_vec(&Batch { revision, changes }).map_err(|e| io(e.into()))?;
    log::record(&content).map_err(|kind| io(kind.into()))
}
