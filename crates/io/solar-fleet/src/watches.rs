//! Watches of single namespaces, for a reader who acts on each change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::{BoxStream, SelectAll};
use kube::{Api, Client};
use solar_core::naming::object::ObjectName;
use solar_explain::{Gap, Object, Query, Snapshot};

use crate::kinds::Kind;
use crate::source::known;
use crate::{Raw, Update, patient_updates};

/// Keeps a snapshot up to date with kinds in several namespaces. It needs no right for the whole cluster.
pub struct Watches {
    client: Client,
    snapshot: Snapshot,
    updates: SelectAll<BoxStream<'static, (Query, Update)>>,
    /// For each watch, the stored objects that its running list has not shown yet.
    unseen: BTreeMap<Query, BTreeSet<ObjectName>>,
}

impl Watches {
    /// Watches nothing yet.
    pub fn new(client: Client) -> Self {
        Self { client, snapshot: Snapshot::default(), updates: SelectAll::new(), unseen: BTreeMap::new() }
    }

    /// Returns what has been read so far.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// Watches `kind` in `namespace`, unless it does already, or no namespace can have that name.
    pub fn add(&mut self, kind: &'static str, namespace: &Arc<str>) {
        let query = Query::all(kind, Some(namespace.clone()));
        if !self.unseen.contains_key(&query) && ObjectName::new(namespace.clone(), "any").is_possible() {
            self.unseen.insert(query.clone(), BTreeSet::new());
            let api = Api::namespaced_with(self.client.clone(), namespace, &Kind::named(kind).resource);
            self.updates.push(patient_updates(api, None).map(move |it| (query.clone(), it)).boxed());
        }
    }

    /// Returns each watch with its state, which is `None` until its list has ended. Only `Ok` means that its objects are current.
    pub fn answers(&self) -> impl Iterator<Item = (&Query, Option<&Result<(), Gap>>)> {
        self.unseen.keys().map(|query| (query, self.snapshot.answers.get(query)))
    }

    /// Waits for one event, and stores it. `before` sees each object before it is stored or removed. A cancelled call loses nothing.
    pub async fn step(&mut self, mut before: impl FnMut(&Snapshot, &Object, Option<&Raw>)) {
        let Some((query, update)) = self.updates.next().await else { return std::future::pending().await };
        let (snapshot, unseen) = (&mut self.snapshot, self.unseen.entry(query.clone()).or_default());
        let kind = Kind::named(query.kind);
        let mut put = |to: &mut Snapshot, name: &ObjectName, raw: Option<&Raw>| {
            before(to, &Object::new(kind.name, name), raw);
            (kind.put)(to, name, raw);
        };
        snapshot.changes += 1;
        match update {
            Update::Listing => {
                *unseen = known(snapshot, &query);
                snapshot.answers.retain(|other, answer| *other != query || answer.is_err());
            }
            Update::Object(name, raw) => {
                put(snapshot, &name, raw.as_deref());
                unseen.remove(&name);
            }
            Update::Listed => {
                for name in std::mem::take(unseen) {
                    put(snapshot, &name, None);
                }
                snapshot.answers.insert(query, Ok(()));
            }
            Update::Failed { gap: Gap::Other(why), is_refused: true } => {
                snapshot.answers.insert(query, Err(Gap::Forbidden(why)));
            }
            Update::Failed { gap, .. } => drop(snapshot.answers.insert(query, Err(gap))),
        }
    }
}
