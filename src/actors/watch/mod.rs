//! The actor of a watch: runs a stream for each namespace of one kind, and restarts failed streams.

pub mod barrier;
mod errors;
pub mod relisting;
mod stream;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use actix::fut::ActorFutureExt;
use actix::prelude::SendError;
use actix::{Actor, ActorContext, AsyncContext, Context, Handler, Recipient, WrapFuture};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kube::Client;
use kube::core::PartialObjectMeta;
use object_actors::guard;
use solar_api::PackageRevisionResources;
use solar_core::package_revision::CachedPackageContent;
use solar_core::store::triggers::Triggers;
use solar_core::time::retry;
use tokio::time::Instant;

use self::stream::Stream;
use super::shared::app::App;
use crate::adapters::kubernetes::{Namespaced, kind_name, metadata_only};
use crate::messages::root::KindSynced;
use crate::messages::watch::WatchMessage;

/// The process ends after more consecutive failures of a watch than this, counted over all namespaces: without a watch, the
/// controller sees no changes.
const RESTART_LIMIT: u32 = 5;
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
                tell_root(&stream.root, KindSynced { kind, lacks_crd: false }).await;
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

/// Notifies the root. Returns `false` if the root has ended.
async fn tell_root(root: &Recipient<KindSynced>, synced: KindSynced) -> bool {
    loop {
        match root.try_send(synced.clone()) {
            Ok(()) => return true,
            Err(SendError::Closed(_)) => return false,
            Err(SendError::Full(_)) => tokio::time::sleep(ROOT_IS_FULL).await,
        }
    }
}

fn of_scope(kind: &str, namespace: Option<&str>) -> String {
    namespace
        .map_or_else(|| format!("watch of {kind}"), |namespace| format!("watch of {kind} in {namespace}"))
}
