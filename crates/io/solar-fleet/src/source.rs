//! Lists, watches and gets.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

use futures::StreamExt as _;
use futures::future::join_all;
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicResourceScope};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use solar_core::naming::object::ObjectName;
use solar_explain::{Gap, Object, Query, Snapshot};

use crate::kinds::Kind;
use crate::updates::updates;
use crate::views::Views;
use crate::{Problem, Raw, Update};

/// Objects per page of a list.
pub(crate) const PAGE: u32 = 500;
/// The most queries for one kind and namespace. Instead of more, one list is cheaper.
const MAX_QUERIES: usize = 20;

/// A cluster, and what has been read from it. Failed requests become [`Gap`]s in the snapshot.
pub struct Source {
    pub(crate) client: Client,
    snapshot: RwLock<Snapshot>,
    pub(crate) views: Mutex<Views>,
}

impl Source {
    /// Prepares to list or watch `namespace`, or all namespaces.
    pub fn new(client: Client, namespace: Option<&str>) -> Self {
        let mut snapshot = Snapshot::default();
        snapshot.namespace = namespace.map(Arc::from);
        Self { client, snapshot: RwLock::new(snapshot), views: Mutex::default() }
    }

    /// Returns what has been read so far. The guard must not be held across an await.
    pub fn snapshot(&self) -> RwLockReadGuard<'_, Snapshot> {
        self.snapshot.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the client that it reads with.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns what has been read.
    pub fn into_snapshot(self) -> Snapshot {
        self.snapshot.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut Snapshot)) {
        let mut snapshot = self.snapshot.write().unwrap_or_else(PoisonError::into_inner);
        snapshot.changes += 1;
        change(&mut snapshot);
    }

    /// Stores the object with this name, or removes it. `to` is the snapshot of this source.
    fn put(&self, to: &mut Snapshot, kind: &Kind, name: &ObjectName, raw: Option<&Raw>) {
        let object = Object::new(kind.name, name);
        if to.shows(kind.name, Some(&name.namespace)) {
            let existed = to.has(&object);
            (kind.put)(to, name, raw);
            self.views().object_changed(to, &object, existed);
        }
    }

    /// Lists all objects of `kinds`. `each` sees the whole objects, of which the cache only keeps a part.
    pub async fn list(&self, kinds: &[&'static str], each: impl Fn(&'static str, &Raw)) {
        let namespace = self.snapshot().namespace.clone();
        let queries: Vec<_> = kinds.iter().map(|kind| Query::all(kind, namespace.clone())).collect();
        join_all(queries.iter().map(|query| self.read(query, std::slice::from_ref(query), &each))).await;
    }

    /// Lists the objects of `kind` that the selector `fields` selects, for a reader who asks about no others.
    pub async fn list_part(&self, kind: &'static str, fields: String) {
        let all = Query::all(kind, self.snapshot().namespace.clone());
        self.read(&Query { fields, ..all.clone() }, &[all], &|_, _| ()).await;
    }

    /// Returns the answer to `ask` from objects that are read anew. `ask` is repeated until it wants no further objects.
    pub async fn fetch<T>(&self, ask: impl Fn(&Snapshot) -> T) -> T {
        let fresh = Self::new(self.client.clone(), None);
        fresh.change(|it| {
            let own = self.snapshot();
            (it.unwritten, it.scope) = (own.unwritten.clone(), own.scope.clone());
        });
        loop {
            let answer = ask(&fresh.snapshot());
            let wanted = fresh.snapshot().take_wanted();
            if wanted.is_empty() {
                let written = fresh.snapshot().status_written_at;
                if written > self.snapshot().status_written_at {
                    self.change(|it| it.status_written_at = written);
                }
                return answer;
            }
            fresh.read_all(wanted).await;
        }
    }

    /// Reads the objects outside the namespace of this source that the snapshot has been asked for, now or earlier.
    pub async fn refresh_others(&self) {
        let queries = {
            let snapshot = self.snapshot();
            let wanted = snapshot.take_wanted().into_iter().chain(self.views().take_wanted());
            let asked = wanted.chain(snapshot.answers.keys().cloned());
            let is_other = |it: &Query| it.namespace.is_some() && it.namespace != snapshot.namespace;
            asked.filter(|query| snapshot.namespace.is_some() && is_other(query)).collect()
        };
        self.read_all(queries).await;
    }

    async fn read_all(&self, queries: BTreeSet<Query>) {
        let mut groups: BTreeMap<Query, Vec<Query>> = BTreeMap::new();
        for query in queries {
            groups.entry(Query::all(query.kind, query.namespace.clone())).or_default().push(query);
        }
        let mut requests = Vec::new();
        for (all, group) in &groups {
            if group.len() > MAX_QUERIES {
                requests.push((all, &group[..]));
            } else {
                requests.extend(group.iter().map(|query| (query, std::slice::from_ref(query))));
            }
        }
        join_all(requests.into_iter().map(|(query, answered)| self.read(query, answered, &|_, _| ()))).await;
    }

    /// Sends `query`, and stores its result as the answer to each query in `answered`.
    async fn read(&self, query: &Query, answered: &[Query], each: &impl Fn(&'static str, &Raw)) {
        let kind = Kind::named(query.kind);
        let api = dynamic_api(self.client.clone(), query.namespace.as_deref(), &kind.resource);
        let mut unseen = self.known(query);
        let found = |object: &Raw| {
            let name = object.name();
            each(query.kind, object);
            self.change(|snapshot| self.put(snapshot, &kind, &name, Some(object)));
            unseen.remove(&name);
        };
        let result = request(&api, query, found).await;
        for query in answered {
            self.finish(query, std::mem::take(&mut unseen), result.clone());
        }
    }

    /// Keeps all objects of `kinds` up to date, forever.
    pub async fn watch(&self, kinds: &[&'static str]) {
        let namespace = self.snapshot().namespace.clone();
        join_all(kinds.iter().map(|kind| self.follow(Query::all(kind, namespace.clone())))).await;
    }

    async fn follow(&self, query: Query) {
        let (kind, mut unseen) = (Kind::named(query.kind), BTreeSet::new());
        let mut updates =
            updates(dynamic_api(self.client.clone(), query.namespace.as_deref(), &kind.resource), None);
        while let Some(update) = updates.next().await {
            match update {
                Update::Listing => unseen = self.known(&query),
                Update::Object(name, object) => {
                    self.change(|snapshot| self.put(snapshot, &kind, &name, object.as_deref()));
                    unseen.remove(&name);
                }
                Update::Listed => self.finish(&query, std::mem::take(&mut unseen), Ok(())),
                Update::Failed { gap, .. } => self.finish(&query, self.known(&query), Err(gap)),
            }
        }
    }

    fn known(&self, query: &Query) -> BTreeSet<ObjectName> {
        known(&self.snapshot(), query)
    }

    /// Stores the answer, and removes the objects that it has not shown. During an outage they stay.
    fn finish(&self, query: &Query, unseen: BTreeSet<ObjectName>, answer: Result<(), Gap>) {
        let kind = Kind::named(query.kind);
        self.change(|snapshot| {
            if matches!(answer, Ok(()) | Err(Gap::Undefined | Gap::Forbidden(_))) {
                for name in &unseen {
                    self.put(snapshot, &kind, name, None);
                }
            }
            snapshot.answers.insert(query.clone(), answer);
            self.views().facts_changed(snapshot, None);
        });
    }
}

/// Returns the stored objects that are gone unless `query` shows them.
pub(crate) fn known(snapshot: &Snapshot, query: &Query) -> BTreeSet<ObjectName> {
    let cache = &snapshot.cache;
    let names = cache.table(query.kind).into_iter().flat_map(|table| table.names());
    names.chain(cache.unreadable.names(query.kind)).filter(|name| query.covers(name)).cloned().collect()
}

/// Passes each object that `query` selects to `found`.
async fn request(api: &Api<Raw>, query: &Query, mut found: impl FnMut(&Raw)) -> Result<(), Gap> {
    // A reference may contain any text. In a path it could lead to another object.
    let any = || Arc::from("any");
    if !ObjectName::new(query.namespace.clone().unwrap_or_else(any), query.name.clone().unwrap_or_else(any))
        .is_possible()
    {
        return Ok(());
    }
    if let Some(name) = &query.name {
        return match api.get(name).await {
            // Without a CRD the path is unknown, and the response names no object.
            Err(kube::Error::Api(status))
                if status.is_not_found() && status.details.as_ref().is_some_and(|it| !it.name.is_empty()) =>
            {
                Ok(())
            }
            result => result.map(|object| found(&object)).map_err(gap),
        };
    }
    let params = ListParams::default().limit(PAGE).fields(&query.fields);
    list_pages(api, params, |object| found(&object)).await.map_err(gap)
}

/// Passes each object of a list to `found`. Only one page is in memory.
pub async fn list_pages<K: Clone + Debug + DeserializeOwned>(
    api: &Api<K>,
    mut params: ListParams,
    mut found: impl FnMut(K),
) -> kube::Result<()> {
    loop {
        let page = api.list(&params).await?;
        page.items.into_iter().for_each(&mut found);
        let Some(token) = page.metadata.continue_.filter(|token| !token.is_empty()) else { return Ok(()) };
        params = params.continue_token(&token);
    }
}

/// Returns the API for a kind in one namespace, or else in all.
pub fn dynamic_api<K>(client: Client, namespace: Option<&str>, resource: &ApiResource) -> Api<K>
where
    K: Resource<Scope = DynamicResourceScope, DynamicType = ApiResource>,
{
    match namespace {
        Some(namespace) => Api::namespaced_with(client, namespace, resource),
        None => Api::all_with(client, resource),
    }
}

pub(crate) fn gap(error: kube::Error) -> Gap {
    // Without the CRD, the response is plain text.
    if matches!(&error, kube::Error::Api(status) if status.code == 404) {
        return Gap::Undefined;
    }
    match Problem::from(error) {
        Problem::Forbidden(why) => Gap::Forbidden(why),
        problem @ (Problem::Unreachable(_) | Problem::TimedOut(_)) => Gap::Unreachable(problem.to_string()),
        problem => Gap::Other(problem.to_string()),
    }
}
