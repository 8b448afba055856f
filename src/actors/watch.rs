//! A watch: lists and watches one kind into the cache, and wakes the affected actors.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use actix::fut::ActorFutureExt;
use actix::prelude::SendError;
use actix::{Actor, ActorContext, AsyncContext, Context, Handler, Recipient, WrapFuture};
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use kube::Client;
use kube::api::ObjectMeta;
use kube::core::PartialObjectMeta;
use kube::runtime::watcher::{self, Event};
use object_actors::{ReconcileReason, guard};
use solar_api::PackageRevisionResources;
use solar_api::names::TRACE_PARENT_ANNOTATION;
use solar_core::actor::ActorKey;
use solar_core::event::NewEvent;
use solar_core::object::ObjectName;
use solar_core::package_revision::CachedPackageContent;
use solar_core::retry;
use solar_core::triggers::{Affected, Triggers, cause_of_work};
use solar_core::unreadable::Unreadable;
use tokio::time::Instant;
use tracing::Span;

use super::app::App;
use super::observed::WatchState;
use crate::adapters::kubernetes::{
    Namespaced, Regarding, Seen, WatchBackoff, cause, chain, has_porch, kind_name, metadata_only,
};
use crate::adapters::traces::{self, TRACES_ONLY};
use crate::messages::root::KindSynced;
use crate::messages::watch::WatchMessage;

/// The process ends after more consecutive failures of a watch than this, counted over all namespaces: without a watch, the
/// controller sees no changes.
const RESTART_LIMIT: u32 = 5;
/// Everything is listed again after this many consecutive "resource version too large" errors. A few are normal,
/// because one of several API servers may be briefly behind the others.
const AHEAD_LIMIT: u32 = 3;
/// Delay before a message is sent again to the root if its mailbox was full.
const ROOT_IS_FULL: Duration = Duration::from_millis(50);

/// The namespaces that a watch follows, each with its own stream; a single `None` means all namespaces.
struct Scopes {
    all: Vec<Option<Arc<str>>>,
    unlisted: Mutex<BTreeSet<Option<Arc<str>>>>,
}

impl Scopes {
    fn new(watched: Option<&[Arc<str>]>) -> Self {
        let all: Vec<_> = watched.map_or(vec![None], |some| some.iter().cloned().map(Some).collect());
        Self { unlisted: Mutex::new(all.iter().cloned().collect()), all }
    }

    /// Marks `scope` as listed. Returns whether all scopes are.
    fn listed(&self, scope: Option<&Arc<str>>) -> bool {
        let mut unlisted = self.unlisted.lock().unwrap_or_else(PoisonError::into_inner);
        unlisted.retain(|other| other.as_ref() != scope);
        unlisted.is_empty()
    }
}

/// Creates the watch of objects `K`, of which the cache keeps `R`. It notifies `root` when the objects are listed.
pub fn start<K, R>(app: &Arc<App>, root: Recipient<KindSynced>) -> Recipient<WatchMessage>
where
    K: Namespaced,
    R: Triggers + for<'a> From<&'a K>,
{
    Watch::new::<K, R>(app.clone(), root, app.api.client()).start().recipient()
}

/// Creates the watch of PackageRevisionResources. It only fetches their metadata, because the files can have megabytes.
/// The files in Porch's API server cannot be watched.
pub fn start_package_content(app: &Arc<App>, root: Recipient<KindSynced>) -> Recipient<WatchMessage> {
    let client = metadata_only(app.api.client());
    let watch = Watch::new::<PartialObjectMeta<PackageRevisionResources>, CachedPackageContent>(
        app.clone(),
        root,
        client,
    );
    Watch { looks_for_porch: true, ..watch }.start().recipient()
}

/// The watch actor: keeps the objects of one kind in the cache.
struct Watch {
    app: Arc<App>,
    kind: &'static str,
    follow: fn(Stream) -> BoxFuture<'static, ()>,
    client: Client,
    root: Recipient<KindSynced>,
    restarts: u32,
    scopes: Arc<Scopes>,
    /// Whether Porch may have the objects.
    looks_for_porch: bool,
}

impl Watch {
    /// Creates a watch of objects `K`, which are cached as `R`. It notifies `root` when they are listed.
    fn new<K, R>(app: Arc<App>, root: Recipient<KindSynced>, client: Client) -> Self
    where
        K: Namespaced,
        R: Triggers + for<'a> From<&'a K>,
    {
        let scopes = Arc::new(Scopes::new(app.options.target.watched.as_deref()));
        let follow = |stream: Stream| stream.follow::<K, R>().boxed();
        Self {
            app,
            kind: kind_name::<K>(),
            follow,
            client,
            root,
            restarts: 0,
            scopes,
            looks_for_porch: false,
        }
    }

    fn run(&mut self, ctx: &mut Context<Self>, scope: Option<Arc<str>>) {
        let label = of_scope(self.kind, scope.as_deref());
        let began = Instant::now();
        let stream = Stream {
            app: self.app.clone(),
            client: self.client.clone(),
            root: self.root.clone(),
            scopes: self.scopes.clone(),
            scope: scope.clone(),
        };
        let (kind, follow, looks_for_porch) = (self.kind, self.follow, self.looks_for_porch);
        let follow = async move {
            if looks_for_porch && stream.finds_porch().await {
                // Nothing is listed, and the actors can start.
                tell_root(&stream.root, kind).await;
                std::future::pending::<()>().await;
            }
            follow(stream).await;
        };
        let task = self.app.spawner.spawn(&label, follow);
        ctx.spawn(task.into_actor(self).map(move |ended, watch, ctx| {
            let reason = ended.err().map_or_else(|| "ended".to_owned(), |died| died.to_string());
            if began.elapsed() > retry::FORGIVEN_AFTER {
                watch.restarts = 0;
            }
            watch.guarded(ctx, "the end of its loop", |watch, ctx| watch.ended(ctx, scope, reason));
        }));
    }

    fn ended(&mut self, ctx: &mut Context<Self>, scope: Option<Arc<str>>, reason: String) {
        let part = format!("the {}", of_scope(self.kind, scope.as_deref()));
        tracing::error!(part, reason, "a watch loop failed and is restarted");
        metrics::counter!("solar_watch_restarts_total", "kind" => self.kind).increment(1);
        self.app.observed.watch(&(self.kind, scope.clone()), |state| state.restarts += 1);
        self.restarts += 1;
        if self.restarts > RESTART_LIMIT {
            self.app.report_death(&part, reason);
            return;
        }
        let wait = retry::WATCH_RESTART.delay(self.restarts - 1, 0.5);
        ctx.run_later(wait, |watch, ctx| {
            watch.guarded(ctx, "a new loop", |watch, ctx| watch.run(ctx, scope));
        });
    }

    fn guarded(
        &mut self,
        ctx: &mut Context<Self>,
        message: &str,
        handle: impl FnOnce(&mut Self, &mut Context<Self>),
    ) {
        let app = self.app.clone();
        guard(&app.spawner, &"a watch", message, self, ctx, handle, |_, panic| {
            app.report_death("a watch", format!("panicked: {panic}"));
        });
    }
}

impl Actor for Watch {
    type Context = Context<Self>;
}

impl Handler<WatchMessage> for Watch {
    type Result = ();

    fn handle(&mut self, message: WatchMessage, ctx: &mut Context<Self>) {
        match message {
            WatchMessage::Start => self.guarded(ctx, "its start", |watch, ctx| {
                for scope in watch.scopes.all.clone() {
                    watch.run(ctx, scope);
                }
            }),
            WatchMessage::Stop => ctx.stop(),
        }
    }
}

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
struct Stream {
    app: Arc<App>,
    client: Client,
    root: Recipient<KindSynced>,
    scopes: Arc<Scopes>,
    scope: Option<Arc<str>>,
}

impl Stream {
    /// Finds out whether Porch has the files of packages, as soon as the API server answers.
    async fn finds_porch(&self) -> bool {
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

    /// Follows the stream forever. It never waits for an actor, because a slow consumer would let the list's continue
    /// token expire.
    async fn follow<K, R>(self)
    where
        K: Namespaced,
        R: Triggers + for<'a> From<&'a K>,
    {
        let kind = kind_name::<K>();
        let app = &self.app;
        let name = (kind, self.scope.clone());
        app.observed.watch(&name, |_| {});
        let api = match self.scope.as_deref() {
            None => kube::Api::<Seen<K, R>>::all(self.client.clone()),
            Some(namespace) => kube::Api::namespaced(self.client.clone(), namespace),
        };
        // The watcher emits an event at the start of every list, even one that fails. Only a complete list or a change
        // of an object resets the backoff.
        let mut backoff = WatchBackoff::new(app.seeded_rng(&self.rng_name(kind)));
        let watch = || watcher::watcher(api.clone(), watcher::Config::default().page_size(500));
        let mut events = pin!(watch());
        let mut ahead = 0;
        let mut listed: Option<BTreeSet<ObjectName>> = None;
        let mut refused = false;
        // Affected actors are woken at the end of a list, not during it. Cached objects and the short-lived memory of
        // actors would otherwise be interleaved, and that memory could not be freed when the actors are passivated.
        let mut affected = Unwoken { app, keys: Affected::new() };
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => listed = Some(BTreeSet::new()),
                Ok(Event::InitApply(object)) => {
                    app.observed.watch(&name, |state| state.shows(object.version()));
                    let name = object.name();
                    affected.keys.extend(self.store::<K, R>(&object.meta, object.cached, false));
                    if let Some(listed) = &mut listed {
                        // Reuse the cached object's name, because a long list would otherwise store every name twice.
                        let cached = R::table(&app.cache.read()).get(&name).cloned();
                        listed.insert(cached.map_or(name, |cached| cached.meta().name.clone()));
                    }
                }
                Ok(Event::InitDone) => {
                    refused = false;
                    backoff.reset();
                    app.observed.watch(&name, WatchState::listed);
                    if let Some(listed) = listed.take() {
                        affected.keys.extend(app.cache.sweep::<R>(self.scope.as_deref(), &listed));
                    }
                    affected.wake();
                    if self.scopes.listed(self.scope.as_ref()) && !tell_root(&self.root, kind).await {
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
                }
                Ok(Event::Delete(object)) => {
                    backoff.reset();
                    app.observed.watch(&name, |state| state.changed(object.version()));
                    // The annotation belongs to an earlier change.
                    self.wake::<R>(kind, &object.meta, None, &app.cache.remove::<R>(&object.name()));
                }
                Err(error) => {
                    affected.wake();
                    let has_worked = matches!(error, watcher::Error::WatchFailed(_));
                    app.observed.watch(&name, |state| state.interrupted(describe(&error), has_worked));
                    self.interrupted::<K>(&error, &mut refused);
                    if is_not_found(&error) && self.has_lost_its_crd::<K, R>().await {
                        // The watch may have ended before it showed the deletion of the last objects.
                        affected.keys.extend(app.cache.sweep::<R>(self.scope.as_deref(), &BTreeSet::new()));
                        affected.wake();
                        events.set(watch());
                    }
                    ahead = if is_ahead(&error) { ahead + 1 } else { 0 };
                    if ahead == AHEAD_LIMIT {
                        // kube would request the same version forever, and events would be missing from whatever it
                        // showed later.
                        let watch_of = of_scope(kind, self.scope.as_deref());
                        tracing::warn!(
                            watch = watch_of,
                            "the API server is behind the version that was watched, for example after a restore from a \
                             backup: listing everything again"
                        );
                        events.set(watch());
                        ahead = 0;
                    }
                    tokio::time::sleep(backoff.wait()).await;
                }
            }
        }
    }

    /// Returns whether the cache has objects whose CRD was deleted.
    async fn has_lost_its_crd<K: Namespaced, R: Triggers>(&self) -> bool {
        let has_objects = R::table(&self.app.cache.read()).iter().next().is_some();
        has_objects && self.app.api.lacks_kind(&K::api_version(&()), kind_name::<K>()).await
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
            Ok(cached) => {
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
        let cause = cause_of_work(kind, &Meta::of(meta).name);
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
        span.in_scope(|| {
            for key in affected {
                let reason =
                    if is_own(key) { ReconcileReason::Change } else { ReconcileReason::RelatedChange };
                self.app.actors.wake_for(key, reason, cause.clone());
            }
        });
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
            _ => tracing::debug!(watch, error = text, "a watch was interrupted and continues"),
        }
    }
}

/// Notifies the root that a kind is listed. Returns `false` if the root has ended.
async fn tell_root(root: &Recipient<KindSynced>, kind: &'static str) -> bool {
    loop {
        match root.try_send(KindSynced { kind }) {
            Ok(()) => return true,
            Err(SendError::Closed(_)) => return false,
            Err(SendError::Full(_)) => tokio::time::sleep(ROOT_IS_FULL).await,
        }
    }
}

fn is_not_found(error: &watcher::Error) -> bool {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    let (InitialListFailed(kube::Error::Api(status))
    | WatchStartFailed(kube::Error::Api(status))
    | WatchFailed(kube::Error::Api(status))
    | WatchError(status)) = error
    else {
        return false;
    };
    status.code == 404
}

/// Returns whether the API server does not know the requested resource version yet.
fn is_ahead(error: &watcher::Error) -> bool {
    let (watcher::Error::WatchStartFailed(kube::Error::Api(status)) | watcher::Error::WatchError(status)) =
        error
    else {
        return false;
    };
    let mut causes = status.details.iter().flat_map(|details| &details.causes);
    causes.any(|cause| cause.reason == "ResourceVersionTooLarge")
        || status.message.contains("Too large resource version")
}

/// Returns the cause. The texts of kube's own errors only repeat what was tried.
fn describe(error: &watcher::Error) -> String {
    match error {
        watcher::Error::InitialListFailed(error)
        | watcher::Error::WatchStartFailed(error)
        | watcher::Error::WatchFailed(error) => cause(error),
        error => chain(error),
    }
}

fn of_scope(kind: &str, namespace: Option<&str>) -> String {
    namespace
        .map_or_else(|| format!("watch of {kind}"), |namespace| format!("watch of {kind} in {namespace}"))
}
