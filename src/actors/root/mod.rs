//! The root actor: starts everything in order, supervises the watches, the render pool and the registry actor, and
//! shuts everything down in order.

pub mod kinds;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::fut::ActorFutureExt;
use actix::{
    Actor, Addr, AsyncContext, Context, Handler, Recipient, ResponseActFuture, Supervisor, System, WrapFuture,
};
use actix_rt::ArbiterHandle;
use object_actors::{TaskHandle, guard};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use self::kinds::{chosen_actors, kinds, waits_for};
use super::availability::{self, RegistryActor};
use super::render_pool::{self, RenderPool};
use super::shared::app::{App, LeadershipTimes, Options, Parts, Ports};
use crate::adapters::kubernetes::{EventSink, deliver};
use crate::messages::availability::StopChecking;
use crate::messages::render_pool::StopRendering;
pub use crate::messages::root::State;
use crate::messages::root::{Begin, CriticalPartDied, GetState, KindSynced, Lead, ShutDown};
use crate::messages::watch::WatchMessage;

/// Each watch sends only a few messages.
const MAILBOX: usize = 1 << 10;
/// How often the parts are checked.
const CHECK_PARTS: Duration = Duration::from_secs(1);
/// Consecutive checks that must find everything idle: a message may be in flight between two mailboxes.
const QUIET_CHECKS: u32 = 2;
/// How often the running reconciles are counted during shutdown.
const SHUTDOWN_CHECK: Duration = Duration::from_millis(10);

/// Kinds of actors with the kinds of objects that they need.
type Waiting = Vec<(&'static str, &'static [&'static str])>;

/// The root actor.
pub struct Root {
    app: Arc<App>,
    watches: Vec<Recipient<WatchMessage>>,
    unsynced: BTreeSet<&'static str>,
    /// The kinds whose CRDs were missing before their first list.
    undefined: BTreeSet<&'static str>,
    /// Selected actors that cannot start yet.
    waiting: Waiting,
    pool: Addr<RenderPool>,
    registry_actor: Addr<RegistryActor>,
    state: watch::Sender<State>,
    /// The shutdown has started: parts may stop.
    ending: bool,
    // The timer and event tasks, which end with the root.
    loops: Vec<TaskHandle<()>>,
}

/// A running controller, as seen from outside the actor system.
#[derive(Clone)]
pub struct Running {
    /// What all actors share.
    pub app: Arc<App>,
    /// The state of startup or shutdown.
    pub state: watch::Receiver<State>,
    /// The runtime of the controller.
    pub runtime: Handle,
    root: Addr<Root>,
    arbiters: Vec<ArbiterHandle>,
}

impl Running {
    /// Returns the state; `None` if the root or one of the actors' threads does not answer within `patience`.
    pub async fn answers(&self, patience: Duration) -> Option<State> {
        let threads = self.arbiters.iter().map(|arbiter| {
            let (tell, told) = oneshot::channel();
            // If the thread has ended, the closure is dropped and no answer arrives.
            arbiter.spawn_fn(move || tell.send(()).unwrap_or_default());
            told
        });
        let threads: Vec<_> = threads.collect();
        let asked = async {
            for told in threads {
                told.await.ok()?;
            }
            self.state().await
        };
        tokio::time::timeout(patience, asked).await.ok()?
    }

    /// Returns the root's state; `None` if it has ended.
    pub async fn state(&self) -> Option<State> {
        self.root.send(GetState).await.ok()
    }

    /// Completes when a critical part has died. Returns which part, and why.
    pub async fn failed(&self) -> String {
        let mut state = self.state.clone();
        let failed =
            state.wait_for(|state| matches!(state, State::Failed(_))).await.map(|state| state.clone());
        match failed {
            Ok(State::Failed(reason)) => reason,
            _ => "the root has ended".to_owned(),
        }
    }

    /// Makes this process the leader. `clean` means that no request of an earlier leader can still take effect.
    pub async fn lead(&self, clean: bool) {
        if self.root.send(Lead { clean }).await.is_err() {
            tracing::debug!("the root has already ended");
        }
    }

    /// Starts an orderly shutdown. The state shows when it is complete.
    pub async fn shut_down(&self) {
        if self.root.send(ShutDown).await.is_err() {
            tracing::debug!("the root has already ended");
        }
    }
}

/// Starts a controller on the current actix system.
///
/// Everything is created inside the runtime that runs the reconciles, so that nothing outlives this controller
/// instance.
pub fn start(options: Options, ports: Ports, arbiters: Vec<ArbiterHandle>, instance: &str) -> Running {
    let (events, queue) = EventSink::new();
    let arbiters = if arbiters.is_empty() { vec![System::current().arbiter().clone()] } else { arbiters };
    let home = arbiters[0].clone();
    let chosen = chosen_actors(&options);
    let waiting = chosen.iter().map(|actors| (actors.kind.0, actors.needs)).collect();
    let chosen = chosen.into_iter().map(|actors| (actors.start)());
    let app = App::new(options, ports, events, chosen, arbiters.clone());

    let pool = RenderPool::new(app.clone());
    let pool = RenderPool::start_in_arbiter(&home, move |ctx| {
        ctx.set_mailbox_capacity(render_pool::MAILBOX);
        pool
    });
    let registry_actor = RegistryActor::new(app.clone());
    let registry_actor = Supervisor::start_in_arbiter(&home, move |ctx| {
        ctx.set_mailbox_capacity(availability::MAILBOX);
        registry_actor
    });
    let events = deliver(queue, app.api.clone(), app.clock, Arc::from(instance));
    let loops = vec![
        app.spawner.spawn("timers", app.actors.clone().run_timers()),
        app.spawner.spawn("events", events),
    ];
    let (sender, state) = watch::channel(State::Syncing(BTreeSet::new()));
    let root = Root {
        app: app.clone(),
        watches: Vec::new(),
        unsynced: BTreeSet::new(),
        undefined: BTreeSet::new(),
        waiting,
        pool: pool.clone(),
        registry_actor: registry_actor.clone(),
        state: sender,
        ending: false,
        loops,
    };
    let root = Root::start_in_arbiter(&home, move |ctx| {
        ctx.set_mailbox_capacity(MAILBOX);
        root
    });
    let parts = Parts {
        pool: pool.recipient(),
        descriptor_checker: registry_actor.recipient(),
        root: root.clone().recipient(),
    };
    // This is the only place that sets it.
    let _ = app.parts.set(parts);
    if root.try_send(Begin).is_err() {
        tracing::error!("the root did not start");
    }
    Running { app, state, runtime: Handle::current(), root, arbiters }
}

impl Root {
    /// Starts the actors that no longer [wait](waits_for) for a list.
    fn open(&mut self) {
        if !self.app.leads() {
            return;
        }
        let must_wait =
            |needs| self.unsynced.iter().any(|kind| waits_for(needs, kind, self.undefined.contains(kind)));
        let (waiting, ready): (Waiting, Waiting) =
            std::mem::take(&mut self.waiting).into_iter().partition(|(_, needs)| must_wait(needs));
        self.waiting = waiting;
        self.app.actors.open(ready.into_iter().map(|(kind, _)| kind));
    }

    /// Handles one message. A panic ends the process, as in any other part that every object depends on.
    fn guarded(
        &mut self,
        ctx: &mut Context<Self>,
        message: &str,
        handle: impl FnOnce(&mut Self, &mut Context<Self>),
    ) {
        let spawner = self.app.spawner.clone();
        guard(&spawner, &"the root", message, self, ctx, handle, |root, panic| {
            root.tell(State::Failed(format!("the root: panicked: {panic}")));
        });
    }

    /// Checks the parts regularly, because a stopped part sends no message.
    fn watch_parts(ctx: &mut Context<Self>) {
        ctx.run_interval(CHECK_PARTS, |root, ctx| {
            root.guarded(ctx, "a check of its parts", |root, _| {
                let watches = root.watches.iter().map(|watch| ("a watch", watch.connected()));
                let parts = [
                    ("the render pool", root.pool.connected()),
                    ("the registry actor", root.registry_actor.connected()),
                ];
                let dead = parts.into_iter().chain(watches).find(|(_, alive)| !alive && !root.ending);
                if let Some((part, _)) = dead {
                    root.tell(State::Failed(format!("{part}: was stopped")));
                }
            });
        });
    }

    /// Publishes the state. A failure is final, whatever happens afterwards.
    fn tell(&self, state: State) {
        self.state.send_if_modified(|now| {
            let is_news = *now != state && (!matches!(now, State::Failed(_)) || state == State::Stopped);
            if is_news {
                *now = state;
            }
            is_news
        });
    }
}

impl Actor for Root {
    type Context = Context<Self>;
}

impl Handler<Begin> for Root {
    type Result = ();

    fn handle(&mut self, _: Begin, ctx: &mut Context<Self>) {
        self.guarded(ctx, "its start", Self::begin);
    }
}

impl Root {
    fn begin(&mut self, ctx: &mut Context<Self>) {
        Self::watch_parts(ctx);
        for kind in kinds() {
            if self.waiting.iter().any(|(_, needs)| needs.contains(&kind.name)) {
                self.unsynced.insert(kind.name);
                self.watches.push((kind.start_watch)(&self.app, ctx.address().recipient()));
            }
        }
        self.tell(State::Syncing(self.unsynced.clone()));
        for watch in &self.watches {
            if watch.try_send(WatchMessage::Start).is_err() {
                self.tell(State::Failed("a watch did not start".to_owned()));
            }
        }
        self.guard_loops(ctx);
    }
}

impl Root {
    /// Ends the process if the timer or event task ends: without timers nothing is retried.
    fn guard_loops(&mut self, ctx: &mut Context<Self>) {
        for task in std::mem::take(&mut self.loops) {
            ctx.spawn(task.into_actor(self).map(|ended, root, _| {
                let reason = ended.err().map_or_else(|| "ended".to_owned(), |died| died.to_string());
                root.tell(State::Failed(format!("the timers or the events: {reason}")));
            }));
        }
    }
}

impl Handler<KindSynced> for Root {
    type Result = ();

    fn handle(&mut self, synced: KindSynced, ctx: &mut Context<Self>) {
        self.guarded(ctx, "a kind that is listed", |root, _| root.synced(&synced));
    }
}

impl Root {
    fn synced(&mut self, synced: &KindSynced) {
        let is_news = if synced.lacks_crd {
            self.undefined.insert(synced.kind)
        } else {
            self.unsynced.remove(synced.kind)
        };
        if !is_news {
            return;
        }
        // Only during startup: a list may complete after the shutdown has begun.
        if matches!(*self.state.borrow(), State::Syncing(_)) {
            self.tell_progress();
            self.open();
        }
    }

    fn tell_progress(&self) {
        let all = self.unsynced.is_empty();
        self.tell(match (all, self.app.leads()) {
            (false, _) => State::Syncing(self.unsynced.clone()),
            (true, false) => State::Standby,
            (true, true) => State::Running,
        });
    }

    fn lead(&mut self, lead: Lead) {
        let now = self.app.clock.now();
        let wait = if lead.clean { Duration::ZERO } else { self.app.options.takeover_wait };
        let is_news =
            self.app.leadership.set(LeadershipTimes { began: now, quiet_until: now + wait }).is_ok();
        if is_news && matches!(*self.state.borrow(), State::Syncing(_) | State::Standby) {
            self.tell_progress();
            self.open();
        }
    }
}

impl Handler<Lead> for Root {
    type Result = ();

    fn handle(&mut self, lead: Lead, ctx: &mut Context<Self>) {
        self.guarded(ctx, "Lead", |root, _| root.lead(lead));
    }
}

impl Handler<CriticalPartDied> for Root {
    type Result = ();

    fn handle(&mut self, died: CriticalPartDied, ctx: &mut Context<Self>) {
        self.guarded(ctx, "a stopped part", |root, _| {
            root.tell(State::Failed(format!("{}: {}", died.part, died.reason)));
        });
    }
}

impl Handler<GetState> for Root {
    type Result = State;

    fn handle(&mut self, _: GetState, _: &mut Context<Self>) -> State {
        self.state.borrow().clone()
    }
}

impl Handler<ShutDown> for Root {
    type Result = ResponseActFuture<Self, ()>;

    /// Stops the watches and starts no more jobs. Running jobs, and the reconciles that they wait for, may finish
    /// within half of the grace period. Actors that wait for a permit may get one within five eighths. After that no
    /// reconcile starts, and running ones may finish within three quarters. The rest is aborted, and the remaining time
    /// is for queued Kubernetes events.
    fn handle(&mut self, _: ShutDown, ctx: &mut Context<Self>) -> Self::Result {
        self.guarded(ctx, "its end", |root, _| {
            root.ending = true;
            root.tell(State::Stopping);
        });
        for watch in &self.watches {
            // A watch that has already ended needs no message.
            let _ = watch.try_send(WatchMessage::Stop);
        }
        // The next process repeats aborted checks.
        let _ = self.registry_actor.try_send(StopChecking);
        let (pool, app) = (self.pool.clone(), self.app.clone());
        let grace = app.options.shutdown_grace;
        let began = Instant::now();
        let ended = async move {
            let jobs_end = async {
                while pool.send(StopRendering).await.is_ok_and(|running| running > 0) {
                    tokio::time::sleep(SHUTDOWN_CHECK).await;
                }
            };
            let jobs_ended = tokio::time::timeout_at(began + grace / 2, jobs_end).await.is_ok();
            // An actor that was notified of a job's end still has to write the status.
            let queue_ends = async {
                let mut quiet = 0;
                while quiet < QUIET_CHECKS {
                    quiet = if app.actors.busy() > 0 { 0 } else { quiet + 1 };
                    tokio::time::sleep(SHUTDOWN_CHECK).await;
                }
            };
            let _ = tokio::time::timeout_at(began + grace * 5 / 8, queue_ends).await;
            let reconciles_end = async {
                while app.actors.close() > 0 {
                    tokio::time::sleep(SHUTDOWN_CHECK).await;
                }
            };
            let reconciles_ended =
                tokio::time::timeout_at(began + grace * 3 / 4, reconciles_end).await.is_ok();
            if !(jobs_ended && reconciles_ended) {
                tracing::warn!("some reconciles or jobs did not finish in time and were aborted");
            }
            app.actors.stop();
            if tokio::time::timeout_at(began + grace, app.events.flush()).await.is_err() {
                tracing::warn!("some Kubernetes events were not written in time");
            }
        };
        Box::pin(ended.into_actor(self).map(|(), root, _| root.tell(State::Stopped)))
    }
}
