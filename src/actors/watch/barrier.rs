//! Proves that the cache has every change of a kind that the API server had at some moment.
//!
//! A list with a field selector proves that, too, but the API server reads the whole namespace for it. If every Target of a fleet
//! asks, the cost grows with the square of the fleet. A round of the barrier costs two requests, and serves all who wait:
//!
//! 1. A list of one name, which reads no object, returns the current resourceVersion.
//! 2. The watch of the cache passes that version, if the kind changes again. Otherwise a second watch, from the last version in the
//!    cache, shows which changes there were. It ends after a few seconds, and the API server sends a bookmark before that.
//!
//! A round that fails proves nothing, and the caller lists the objects instead. The next round then gets only one attempt, because
//! some networks never keep a watch open until its bookmark, and each step of a cleanup would wait in vain.

mod fallback;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt as _;
use kube::api::{ListParams, WatchEvent, WatchParams};
use object_actors::ReconcileReason;
use solar_core::store::actor::ActorKey;
use solar_core::store::triggers::Triggers;
use tokio::sync::Notify;
use tokio::sync::watch::Sender;

pub(crate) use self::fallback::Fallback;
use self::fallback::{Streak, Warning};
use crate::actors::shared::app::App;
use crate::actors::shared::observed::WatchName;
use crate::adapters::kubernetes::{Namespaced, Seen, kind_name};

/// The API server sends a bookmark two seconds before a watch ends, so this is the shortest watch that gets one.
const WATCH_SECONDS: u32 = 3;
/// A round fails after this time.
pub const ROUND_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a round waits for a list of the cache before it begins. Otherwise one failed watch would send a whole fleet to the lists.
const LIST_TIMEOUT: Duration = Duration::from_mins(2);
/// The pause between two attempts of a round. One error must not send a whole fleet to the lists.
const PAUSE: Duration = Duration::from_secs(1);
/// The kinds whose barriers are used.
const KINDS: [&str; 3] = ["ReleaseBinding", "RenderBinding", "RenderTask"];

/// The barriers of all watches.
#[derive(Default)]
pub struct Barriers {
    by_watch: Mutex<BTreeMap<WatchName, Arc<Barrier>>>,
    warning: Warning,
}

/// The barrier of one watch.
#[derive(Default)]
pub struct Barrier {
    shown: Sender<Shown>,
    /// The last ticket.
    asked: Sender<Ticket>,
    /// The actors to wake after the next round.
    waiting: Mutex<BTreeSet<ActorKey>>,
    last_round: Mutex<Option<Round>>,
    /// Unlike a watch channel, it wakes its waiters in a fixed order, which the simulation needs.
    round_has_ended: Notify,
    /// Tells the watch to list again, because the API server may have been restored.
    pub(super) must_list: Notify,
}

/// How far the cache has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Shown {
    /// It is being listed, which is worth waiting for.
    #[default]
    Listing,
    /// It has all changes up to this resourceVersion.
    Version(u64),
    /// No version may ever come: the CRD is gone, or the list was empty and the request for its version has failed.
    Unknown,
}

impl From<Option<u64>> for Shown {
    fn from(version: Option<u64>) -> Self {
        version.map_or(Self::Unknown, Self::Version)
    }
}

/// A request for a round that begins after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

#[derive(Clone, Copy)]
struct Round {
    /// The last ticket before its beginning.
    serves: Ticket,
    result: Result<(), Fallback>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Barriers {
    /// Returns the barrier of the watch `name`, which must [serve](Barrier::serve) it. It outlasts a restart of the watch.
    pub(super) fn open(&self, name: WatchName) -> Arc<Barrier> {
        let barrier = lock(&self.by_watch).entry(name).or_default().clone();
        barrier.shows(Shown::Listing);
        barrier
    }
}

/// Returns the barrier for the objects `K` in `namespace`, or in all. There is none if they are not watched, if their version is
/// unknown, or if the cache cannot read one of them, because that may be the one in question.
pub(crate) fn of<K: Namespaced>(app: &App, namespace: Option<&Arc<str>>) -> Result<Arc<Barrier>, Fallback> {
    let kind = kind_name::<K>();
    let is_in_scope = |it: &Arc<str>| namespace.is_none_or(|namespace| namespace == it);
    if app.cache.read().unreadable.names(kind).any(|it| is_in_scope(&it.namespace)) {
        return Err(Fallback::IncompleteCache);
    }
    let barriers = lock(&app.barriers.by_watch);
    let barrier = barriers.get(&(kind, None)).or_else(|| barriers.get(&(kind, namespace.cloned())));
    barrier.filter(|it| *it.shown.borrow() != Shown::Unknown).cloned().ok_or(Fallback::IncompleteCache)
}

/// Returns the `resourceVersion` up to which the cache has all changes of the objects `K` in `namespace`, if that is known.
pub(crate) fn shown<K: Namespaced>(app: &App, namespace: &Arc<str>) -> Option<u64> {
    let shown = *of::<K>(app, Some(namespace)).ok()?.shown.borrow();
    if let Shown::Version(version) = shown { Some(version) } else { None }
}

/// Waits until the cache has all objects `K` in `namespace`, or in all, that exist now. Returns `false` if that is not known.
pub async fn pass<K: Namespaced>(app: &App, namespace: Option<&Arc<str>>) -> bool {
    let proof = async {
        of::<K>(app, namespace)?.pass().await?;
        // The round may bring an object that cannot be read.
        of::<K>(app, namespace).map(drop)
    };
    accept::<K>(proof.await)
}

/// Returns whether `proof` lets a step trust the cache of `K`. Otherwise the step must list the objects, which is counted here.
pub(crate) fn accept<K: Namespaced>(proof: Result<(), Fallback>) -> bool {
    proof.inspect_err(|reason| reason.count(kind_name::<K>())).is_ok()
}

impl Barrier {
    fn ticket(&self) -> Ticket {
        let mut ticket = Ticket::default();
        self.asked.send_modify(|last| {
            last.0 += 1;
            ticket = *last;
        });
        ticket
    }

    /// Asks for a round, after which `actor` is woken. So it needs no slot while it waits.
    pub fn ask(&self, actor: &ActorKey) -> Ticket {
        let mut waiting = lock(&self.waiting);
        waiting.insert(actor.clone());
        self.ticket()
    }

    /// Returns the result of a round for `ticket`, or `None` until one has ended.
    pub(crate) fn answer(&self, ticket: Ticket) -> Option<Result<(), Fallback>> {
        lock(&self.last_round).filter(|it| it.serves >= ticket).map(|it| it.result)
    }

    async fn pass(&self) -> Result<(), Fallback> {
        let ticket = self.ticket();
        let answer = async {
            loop {
                let ended = self.round_has_ended.notified();
                match self.answer(ticket) {
                    Some(result) => return result,
                    None => ended.await,
                }
            }
        };
        // A round may be under way, and the watch may have ended.
        tokio::time::timeout(2 * ROUND_TIMEOUT, answer).await.unwrap_or(Err(Fallback::Timeout))
    }

    /// Notes how far the cache has come.
    pub(super) fn shows(&self, shown: Shown) {
        self.shown.send_replace(shown);
    }

    /// Runs a round whenever one is asked for. `watched` is the API of the watch.
    pub(super) async fn serve<K, R>(&self, app: &Arc<App>, watched: &kube::Api<Seen<K, R>>)
    where
        K: Namespaced,
        R: Triggers + for<'a> From<&'a K>,
    {
        let (mut asked, mut served) = (self.asked.subscribe(), Ticket::default());
        let mut streak = Streak::default();
        while asked.wait_for(|it| *it > served).await.is_ok() {
            tokio::time::timeout(LIST_TIMEOUT, self.until(|it| it != Shown::Listing)).await.ok();
            let waiting = {
                let mut waiting = lock(&self.waiting);
                served = *self.asked.borrow();
                std::mem::take(&mut *waiting)
            };
            let may_retry = lock(&self.last_round).is_none_or(|it| it.result.is_ok());
            // The timeout usually interrupts a retry, so the last complete attempt has the reason.
            let mut reason = Fallback::Timeout;
            let round = tokio::time::timeout(ROUND_TIMEOUT, async {
                while let Err(failure) = self.attempt(app, watched).await {
                    reason = failure;
                    if !may_retry || *self.shown.borrow() == Shown::Unknown {
                        return false;
                    }
                    tokio::time::sleep(PAUSE).await;
                }
                true
            });
            let has_passed = round.await.unwrap_or(false);
            let result = if has_passed { Ok(()) } else { Err(reason) };
            if !has_passed {
                tracing::debug!(
                    kind = kind_name::<K>(),
                    reason = reason.as_str(),
                    "the cache is not known to be current, so objects are listed"
                );
            }
            streak = streak.after(result);
            app.barriers.warning.consider(kind_name::<K>(), streak);
            *lock(&self.last_round) = Some(Round { serves: served, result });
            self.round_has_ended.notify_waiters();
            for actor in waiting {
                app.actors.wake_for(&actor, ReconcileReason::RelatedChange, None);
            }
        }
    }

    async fn attempt<K, R>(&self, app: &App, watched: &kube::Api<Seen<K, R>>) -> Result<(), Fallback>
    where
        K: Namespaced,
        R: Triggers + for<'a> From<&'a K>,
    {
        let Shown::Version(cached) = *self.shown.borrow() else { return Err(Fallback::IncompleteCache) };
        let current = current_version(watched).await.ok_or(Fallback::Error)?;
        if current < cached {
            super::relisting::begin(app);
            return Err(Fallback::IncompleteCache);
        }
        let needed = tokio::select! {
            biased;
            _ = self.until_shown(current) => return Ok(()),
            last = last_change(watched, cached, current) => last?,
        };
        self.until_shown(needed).await.ok_or(Fallback::IncompleteCache)
    }

    async fn until_shown(&self, needed: u64) -> Option<()> {
        self.until(|it| matches!(it, Shown::Version(version) if version >= needed)).await
    }

    async fn until(&self, is_reached: impl Fn(Shown) -> bool) -> Option<()> {
        self.shown.subscribe().wait_for(|it| is_reached(*it)).await.ok().map(drop)
    }
}

/// Returns the resourceVersion that the API server has now, for a kind whose barrier is used.
pub(super) async fn current_version<K, R>(watched: &kube::Api<Seen<K, R>>) -> Option<u64>
where
    K: Namespaced,
    R: Triggers + for<'a> From<&'a K>,
{
    if !KINDS.contains(&kind_name::<K>()) {
        return None;
    }
    let namespace = watched.namespace().unwrap_or("default");
    let api = kube::Api::<Seen<K, R>>::namespaced(watched.clone().into_client(), namespace);
    let list = api.list(&ListParams::default().fields("metadata.name=none")).await.ok()?;
    list.metadata.resource_version?.parse().ok()
}

/// Returns the version that a cache at `cached` must reach to have all changes up to `current`.
async fn last_change<K, R>(api: &kube::Api<Seen<K, R>>, cached: u64, current: u64) -> Result<u64, Fallback>
where
    K: Namespaced,
    R: Triggers + for<'a> From<&'a K>,
{
    let events = api.watch(&WatchParams::default().timeout(WATCH_SECONDS), &cached.to_string()).await;
    let (mut events, mut last) = (pin!(events.map_err(|_| Fallback::Error)?), cached);
    let parse = |version: &str| version.parse::<u64>().map_err(|_| Fallback::Error);
    loop {
        let reached = match events.next().await {
            Some(Ok(WatchEvent::Added(it) | WatchEvent::Modified(it) | WatchEvent::Deleted(it))) => {
                last = parse(it.version())?;
                last
            }
            Some(Ok(WatchEvent::Bookmark(it))) => parse(&it.metadata.resource_version)?,
            None | Some(Err(kube::Error::ReadEvents(_))) => return Err(Fallback::NoBookmark),
            Some(Ok(WatchEvent::Error(_)) | Err(_)) => return Err(Fallback::Error),
        };
        if reached >= current {
            return Ok(last);
        }
    }
}
