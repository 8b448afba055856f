//! One stream of a watch: stores its objects in the cache, and wakes the affected actors.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::Recipient;
use futures::StreamExt as _;
use kube::Client;
use kube::api::ObjectMeta;
use kube::runtime::watcher::{self, Event};
use object_actors::ReconcileReason;
use solar_api::names::TRACE_PARENT_ANNOTATION;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::ActorKey;
use solar_core::store::triggers::{Affected, Listing, Triggers, cause_of_work};
use solar_core::store::unreadable::Unreadable;
use tokio::time::Instant;
use tracing::Span;

use super::barrier::{Barrier, Shown, current_version};
use super::errors::{describe, is_ahead, is_list_forbidden, is_not_found, may_be_restored};
use super::{Scopes, of_scope, relisting, tell_root};
use crate::actors::shared::app::App;
use crate::actors::shared::observed::WatchState;
use crate::adapters::kubernetes::{Namespaced, Regarding, Seen, WatchBackoff, has_porch, kind_name};
use crate::adapters::traces::{self, TRACES_ONLY};
use crate::messages::root::KindSynced;

/// Objects in one page of a list.
const PAGE: u32 = 500;
/// How often a list that waits for an outdated CRD checks it.
const UNTIL_CURRENT: Duration = Duration::from_secs(2);
/// A watch that fails within this time after its list has never worked. It must not keep stopping the actors.
const AT_ONCE: Duration = Duration::from_secs(1);

/// The actors that the objects of a list affect. They are woken even if the list fails: the next list does not report
/// objects that are already in the cache as changed.
struct Unwoken<'a> {
    app: &'a Arc<App>,
    keys: Affected,
}

impl Unwoken<'_> {
    fn wake(&mut self) {
        let cause: Arc<str> = "list".into();
        for key in std::mem::take(&mut self.keys) {
            self.app.actors.wake_for(&key, ReconcileReason::RelatedChange, Some(cause.clone()));
        }
    }
}

impl Drop for Unwoken<'_> {
    fn drop(&mut self) {
        self.wake();
    }
}

/// One watch stream: a kind in one namespace, or in all.
pub(super) struct Stream {
    pub(super) app: Arc<App>,
    pub(super) client: Client,
    pub(super) root: Recipient<KindSynced>,
    pub(super) scopes: Arc<Scopes>,
    pub(super) scope: Option<Arc<str>>,
}

impl Stream {
    /// Finds out whether Porch has the files of packages, as soon as the API server answers.
    pub(super) async fn finds_porch(&self) -> bool {
        let mut backoff = WatchBackoff::new(self.app.seeded_rng("Porch"));
        loop {
            match has_porch(&self.app.api.client()).await {
                Ok(found) => {
                    if found {
                        tracing::info!("Porch has the files of packages: this controller only renders them");
                    }
                    self.app.has_porch.store(found, Ordering::Relaxed);
                    return found;
                }
                Err(error) => {
                    tracing::debug!(%error, "the API server does not say who serves the files of packages");
                    tokio::time::sleep(backoff.wait()).await;
                }
            }
        }
    }

    /// Follows the stream forever, and serves its barrier.
    pub(super) async fn follow<K, R>(self)
    where
        K: Namespaced,
        R: Triggers + for<'a> From<&'a K>,
    {
        let api = match self.scope.as_deref() {
            None => kube::Api::<Seen<K, R>>::all(self.client.clone()),
            Some(namespace) => kube::Api::namespaced(self.client.clone(), namespace),
        };
        let barrier = self.app.barriers.open((kind_name::<K>(), self.scope.clone()));
        tokio::select! {
            biased;
            () = Box::pin(self.fill_cache(&api, &barrier)) => {}
            () = Box::pin(barrier.serve(&self.app, &api)) => {}
        }
    }

    /// Stores each change. It never waits for an actor, because a slow consumer would let the list's continue token expire.
    async fn fill_cache<K, R>(&self, api: &kube::Api<Seen<K, R>>, barrier: &Barrier)
    where
        K: Namespaced,
        R: Triggers + for<'a> From<&'a K>,
    {
        let kind = kind_name::<K>();
        let app = &self.app;
        let name = (kind, self.scope.clone());
        app.observed.watch(&name, |_| {});
        // The watcher emits an event at the start of every list, even if the list fails. Only a complete list, a change
        // of an object, or a watch that was open resets the backoff.
        let mut backoff = WatchBackoff::new(app.seeded_rng(&self.rng_name(kind)));
        let watch = || watcher::watcher(api.clone(), watcher::Config::default().page_size(PAGE));
        let mut events = pin!(watch());
        // Whether the last error was that of a watch. A list that succeeds then does not show that the trouble is over.
        let mut doubts_watch = false;
        let mut listed: Option<BTreeSet<ObjectName>> = None;
        // The watcher does not say which version a list has. It has at least that of its newest object, and that from before it.
        let mut newest: Option<u64> = None;
        let mut refused = false;
        let mut listed_at = Instant::now();
        // Affected actors are woken at the end of a list, not during it. Cached objects and the short-lived memory of
        // actors would otherwise be interleaved, and that memory could not be freed when the actors are passivated.
        let mut affected = Unwoken { app, keys: Affected::new() };
        loop {
            let next = tokio::select! {
                biased;
                () = barrier.must_list.notified() => None,
                event = events.next() => event,
            };
            let Some(event) = next else {
                events.set(watch());
                continue;
            };
            // A list under an outdated CRD lacks fields that the objects still have, and no event would bring them back.
            // So the CRD is checked before the list, and after each of its pages has arrived.
            let is_due = match event {
                Ok(Event::Init | Event::InitDone) => true,
                Ok(Event::InitApply(_)) => listed.as_ref().is_some_and(|it| it.len() % PAGE as usize == 0),
                _ => false,
            };
            let version = match &event {
                Ok(Event::InitApply(it) | Event::Apply(it) | Event::Delete(it)) => it.version().parse().ok(),
                _ => None,
            };
            if matches!(event, Ok(Event::Init)) {
                barrier.shows(Shown::Listing);
                relisting::list_begins(app, &name);
            }
            if is_due && let Some(objection) = app.api.objection::<K>("watch").await {
                affected.wake();
                self.until_crd_is_current::<K>(objection).await;
                events.set(watch());
                continue;
            }
            match event {
                Ok(Event::Init) => (listed, newest) = (Some(BTreeSet::new()), current_version(api).await),
                Ok(Event::InitApply(object)) => {
                    app.observed.watch(&name, |state| state.shows(object.version()));
                    newest = newest.max(version);
                    let name = object.name();
                    // After a restore of etcd, a generation is used again for another spec.
                    app.payloads.forget::<K>(&name);
                    affected.keys.extend(self.store::<K, R>(&object.meta, object.cached, false));
                    if let Some(listed) = &mut listed {
                        // Reuse the cached object's name, because a long list would otherwise store every name twice.
                        let cached = R::table(&app.cache.read()).get(&name).cloned();
                        listed.insert(cached.map_or(name, |cached| cached.meta().name.clone()));
                    }
                }
                Ok(Event::InitDone) => {
                    (refused, listed_at) = (false, Instant::now());
                    if std::mem::take(&mut doubts_watch) {
                        app.observed.watch(&name, WatchState::listed_instead_of_watch);
                    } else {
                        backoff.reset();
                        app.observed.watch(&name, WatchState::listed);
                    }
                    if let Some(listed) = listed.take() {
                        affected.keys.extend(app.cache.sweep::<R>(self.scope.as_deref(), &listed));
                    }
                    affected.keys.extend(app.cache.set_listing::<R>(self.scope.as_ref(), Listing::Done));
                    barrier.shows(newest.into());
                    affected.wake();
                    if !self.tell_listed(kind).await {
                        return;
                    }
                }
                Ok(Event::Apply(object)) => {
                    backoff.reset();
                    app.observed.watch(&name, |state| state.changed(object.version()));
                    let affected = self.store::<K, R>(&object.meta, object.cached, true);
                    let parent =
                        object.meta.annotations.as_ref().and_then(|all| all.get(TRACE_PARENT_ANNOTATION));
                    self.wake::<R>(kind, &object.meta, parent, &affected);
                    barrier.shows(version.into());
                }
                Ok(Event::Delete(object)) => {
                    backoff.reset();
                    app.observed.watch(&name, |state| state.changed(object.version()));
                    // The annotation belongs to an earlier change.
                    self.wake::<R>(kind, &object.meta, None, &app.cache.remove::<R>(&object.name()));
                    barrier.shows(version.into());
                }
                Err(error)
                    if R::IS_OPTIONAL && (is_list_forbidden(&error) || self.lacks_crd::<K>(&error).await) =>
                {
                    let listing =
                        if is_list_forbidden(&error) { Listing::Forbidden } else { Listing::Undefined };
                    affected.keys.extend(app.cache.set_listing::<R>(self.scope.as_ref(), listing));
                    if !std::mem::replace(&mut refused, true) {
                        let (watch, error) = (of_scope(kind, self.scope.as_deref()), describe(&error));
                        tracing::info!(
                            watch,
                            error,
                            "an optional kind cannot be listed; continuing without it"
                        );
                    }
                    // This is no problem of the process.
                    app.observed.watches().remove(&name);
                    affected.keys.extend(app.cache.sweep::<R>(self.scope.as_deref(), &BTreeSet::new()));
                    affected.wake();
                    if !self.tell_listed(kind).await {
                        return;
                    }
                    events.set(watch());
                    // All actors may be waiting for the next list.
                    tokio::time::timeout(backoff.wait(), barrier.must_list.notified()).await.ok();
                }
                Err(error) => {
                    affected.wake();
                    let has_worked = matches!(error, watcher::Error::WatchFailed(_));
                    if has_worked {
                        backoff.reset();
                    }
                    app.observed.watch(&name, |state| state.interrupted(describe(&error), has_worked));
                    self.interrupted::<K>(&error, &mut refused);
                    if self.lacks_crd::<K>(&error).await {
                        barrier.shows(Shown::Unknown);
                        // The watch may have ended before it showed the deletion of the last objects.
                        if R::table(&app.cache.read()).iter().next().is_some() {
                            affected
                                .keys
                                .extend(app.cache.sweep::<R>(self.scope.as_deref(), &BTreeSet::new()));
                            affected.wake();
                            events.set(watch());
                        }
                        relisting::list_ends(app, &name);
                        if !tell_root(&self.root, KindSynced { kind, lacks_crd: true }).await {
                            return;
                        }
                    }
                    doubts_watch = may_be_restored(&error);
                    if doubts_watch {
                        barrier.shows(Shown::Listing);
                        events.set(watch());
                        if listed_at.elapsed() >= AT_ONCE {
                            relisting::begin(app);
                        }
                    }
                    tokio::time::sleep(backoff.wait()).await;
                }
            }
        }
    }

    /// Waits until the CRD is no longer outdated. Meanwhile, the watch counts as interrupted.
    async fn until_crd_is_current<K: Namespaced>(&self, objection: String) {
        let name = (kind_name::<K>(), self.scope.clone());
        let mut next = Some(objection);
        while let Some(objection) = next {
            self.app.observed.watch(&name, |state| state.interrupted(objection, false));
            tokio::time::sleep(UNTIL_CURRENT).await;
            next = self.app.api.objection::<K>("watch").await;
        }
    }

    /// Returns whether `error` means that the kind lacks its CRD. A single 404 may come from a proxy.
    async fn lacks_crd<K: Namespaced>(&self, error: &watcher::Error) -> bool {
        is_not_found(error) && self.app.api.lacks_kind(&K::api_version(&()), kind_name::<K>()).await
    }

    /// Notes that the scope is listed, and tells the root once all are. Returns `false` if the root has ended.
    async fn tell_listed(&self, kind: &'static str) -> bool {
        relisting::list_ends(&self.app, &(kind, self.scope.clone()));
        !self.scopes.listed(self.scope.as_ref())
            || tell_root(&self.root, KindSynced { kind, lacks_crd: false }).await
    }

    /// Stores the object in the cache, and returns the affected actors. An object that cannot be parsed is reported, and
    /// the cache keeps its earlier state.
    fn store<K, R>(&self, meta: &ObjectMeta, cached: Result<R, Box<Unreadable>>, live: bool) -> Affected
    where
        K: Namespaced,
        R: Triggers + for<'a> From<&'a K>,
    {
        let kind = kind_name::<K>();
        match cached {
            Ok(mut cached) => {
                cached.arrives(self.app.clock.wall());
                // Changes that arrive while another process is the leader are handled by that process.
                let leads = self.app.leads();
                let (affected, keeper) = self.app.cache.apply(cached, live && leads);
                if let Some(keeper) = keeper.filter(|keeper| leads && !affected.contains(keeper)) {
                    let version = meta.resource_version.as_deref().unwrap_or_default();
                    self.app.actors.show_status(&keeper, version);
                }
                affected
            }
            Err(unreadable) => {
                metrics::counter!("solar_unreadable_objects_total", "kind" => kind).increment(1);
                let (name, error) = (&unreadable.meta.name, &unreadable.cause);
                let known = self.app.cache.read().unreadable.get(kind, name).cloned();
                if known.is_none_or(|known| known.meta.revision() != unreadable.meta.revision()) {
                    tracing::warn!(kind, %name, %error, "an object cannot be read and is left out: correct or delete it");
                    let event = NewEvent { warning: true, reason: "Unreadable", note: unreadable.message() };
                    self.app.events.emit(Regarding::new(kind, &unreadable.meta), event);
                }
                self.app.cache.apply_unreadable::<R>(*unreadable)
            }
        }
    }

    /// Wakes the actors that a change affects. The change continues the trace of `parent`, or else begins one.
    fn wake<R: Triggers>(&self, kind: &str, meta: &ObjectMeta, parent: Option<&String>, affected: &Affected) {
        if affected.is_empty() {
            return;
        }
        let name = Meta::of(meta).name;
        let stands_out = {
            let cache = self.app.cache.read();
            R::table(&cache).get(&name).is_some_and(|object| object.stands_out(&cache))
        };
        let cause = cause_of_work(kind, &name, affected.len(), stands_out);
        // A consequence of another change begins no trace.
        let span = if parent.is_none() && cause.is_none() {
            Span::none()
        } else {
            tracing::info_span!(target: TRACES_ONLY, "change", kind, namespace = meta.namespace, name = meta.name)
        };
        traces::set_parent(&span, parent.map(String::as_str));
        let is_own = |key: &ActorKey| {
            R::STATUS_OWNER == Some(key.kind)
                && Some(&*key.object.name) == meta.name.as_deref()
                && Some(&*key.object.namespace) == meta.namespace.as_deref()
        };
        let woken = affected.iter().map(|key| {
            (key, if is_own(key) { ReconcileReason::Change } else { ReconcileReason::RelatedChange })
        });
        span.in_scope(|| self.app.actors.wake_all(woken, cause.as_ref()));
    }

    /// Returns the name that seeds this stream's random number generator.
    fn rng_name(&self, kind: &str) -> String {
        self.scope.as_ref().map_or_else(|| format!("watch {kind}"), |scope| format!("watch {kind} {scope}"))
    }

    /// Counts an interruption. A failed list is logged as a warning once, until the next list succeeds. Interrupted
    /// watches are normal.
    fn interrupted<K: Namespaced>(&self, error: &watcher::Error, refused: &mut bool) {
        let kind = kind_name::<K>();
        metrics::counter!("solar_watch_errors_total", "kind" => kind).increment(1);
        let text = describe(error);
        let watch = of_scope(kind, self.scope.as_deref());
        match error {
            watcher::Error::InitialListFailed(error) if !std::mem::replace(refused, true) => {
                // For an API group without any CRD, the API server answers 404 in plain text, without a reason.
                let missing = matches!(error, kube::Error::Api(status) if status.code == 404);
                let advice = match (missing, K::group(&()) == solar_api::GROUP) {
                    (true, true) => "install the definitions of crds/; ",
                    (true, false) => "install the definitions of crds/packages/; ",
                    (false, _) => "",
                };
                tracing::warn!(watch, error = text, "objects cannot be listed; {advice}retrying");
            }
            _ if is_ahead(error) => tracing::warn!(
                watch,
                "the API server is behind the version that was watched, for example after a restore from a backup: listing \
                 everything again"
            ),
            _ => tracing::debug!(watch, error = text, "a watch was interrupted and continues"),
        }
    }
}
