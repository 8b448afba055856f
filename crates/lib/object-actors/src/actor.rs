//! The actor of one object.
//!
//! A notification makes it read its inbox. When it has a reason to reconcile and a permit, it starts the reconcile as a
//! task. A reconcile that fails or panics is retried with backoff, and the inbox and the memory are kept.

use std::any::Any;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use actix::fut::{ActorFutureExt as _, wrap_future};
use actix::{Actor, Addr, AsyncContext as _, Handler, Message, Recipient, Supervised, Supervisor};
use backoff::Backoff;
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::actors::{Actors, Address, Application, Kind, Queued, Remains};
use crate::bookkeeping::ActorStatus;
use crate::gauge::StateGauge;
use crate::history::{PastReconcile, SUCCESS};
use crate::inbox::{Received, ReconcileReason, Snapshot};
use crate::limiter::{Cause, Flow, Granted, Held, Permit, Position, Progress, Waiter};
use crate::place::{Lull, PLACE_KEPT, Place};
use crate::reconciler::{Action, BackgroundTask, CellOf, Context, KeyOf, Reconciler, Restore};
use crate::retry::{Failure, Retry};
use crate::spawner::{Begun, Died, TaskHandle};
use crate::status_edits::{EditPace, ShownStatus};
use crate::supervision::guard;
use crate::timers::FARTHEST;
use crate::writes::Writes;

/// First delay after a failed reconcile.
const RETRY_BASE: Duration = Duration::from_millis(200);
/// Longest delay after a panic.
const RETRY_LONGEST: Duration = Duration::from_secs(300);
/// First delay after an error that should be retried soon.
const RETRY_SOON: Duration = Duration::from_millis(50);
/// Number of such quick retries before the normal backoff applies.
const SOON_RETRIES: u32 = 5;
/// The result of a reconcile that panicked or was aborted.
const DIED: &str = "died";
/// Delay after an aborted reconcile, until it has dropped everything that it holds.
const STILL_RUNNING: Duration = Duration::from_millis(10);

/// The longest that an actor collects changes because it awaits results. After that, it would lose its place.
const LONGEST_AWAITING: Duration = Duration::from_millis(800);

/// While more actors than this wait or reconcile, an actor whose first reconcile needs no I/O is passivated at once.
/// Otherwise all objects would have a running actor for some seconds after the start of a program.
const CROWDED: usize = 1_000;

/// Makes the actor read its inbox. There is never more than one in flight.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
struct Notified;

impl<A: Application> Kind<A> {
    /// The kind of objects that `R` reconciles.
    pub fn of<R: Reconciler<App = A>>() -> Self {
        Self { name: R::KIND, start: start::<R> }
    }
}

struct Handle<R: Reconciler> {
    addr: Addr<AnyActor>,
    cell: Arc<CellOf<R>>,
}

impl<R: Reconciler> Address<KeyOf<R>> for Handle<R> {
    fn notify(&self) {
        if !std::mem::replace(&mut self.cell.inbox().is_notified, true) {
            // The mailbox always has room for it. It is closed only during shutdown.
            let _ = self.addr.try_send(Notified);
        }
    }

    fn wake(&self, reason: ReconcileReason, cause: Cause, others: usize) {
        {
            let mut inbox = self.cell.inbox();
            inbox.add_reason(reason, cause);
            inbox.others = others;
            reason.continue_trace(&mut inbox.trace_parent, R::App::trace_parent);
        }
        self.notify();
    }

    fn last_change(&self) -> Cause {
        self.cell.inbox().last_change.clone()
    }

    fn receive(&self, from: KeyOf<R>, message: &mut dyn Any) -> bool {
        let Some(message) = message.downcast_mut::<Option<R::Message>>().and_then(Option::take) else {
            return false;
        };
        let message = match self.cell.idle_memory() {
            Some(mut memory) => R::absorb(&mut memory, &from, message),
            None => Some(message),
        };
        let Some(message) = message else { return true };
        let (topic, is_urgent) = (R::topic(&message), R::is_urgent(&message));
        self.cell.inbox().push(Received { from, at: Instant::now(), message }, topic, is_urgent);
        self.wake(ReconcileReason::Message, None, 0);
        true
    }

    fn show_status(&self, version: &str) {
        let is_edited = {
            let mut status = self.cell.status();
            status.show(version);
            status.is_edited()
        };
        // The response to the actor's own write may still be in flight. The actor checks again after its reconcile.
        if is_edited {
            self.notify();
        }
    }

    fn recipient(&self) -> Recipient<Granted> {
        self.addr.clone().recipient()
    }

    fn snapshot(&self) -> Snapshot {
        let messages = self.cell.inbox().len();
        Snapshot { messages, ..self.cell.snapshot().clone() }
    }
}

/// The state that the next actor of the same key continues with.
struct Passivated<S> {
    memory: Restore<S>,
    // Reseeding it would repeat the same jitter in each actor.
    rng: fastrand::Rng,
    /// Kept while the watch may still show the actor's own writes, which must not be mistaken for edits.
    status: Option<Box<ShownStatus>>,
}

fn start<R: Reconciler>(
    actors: &Actors<R::App>,
    app: Arc<R::App>,
    key: &KeyOf<R>,
    remains: Option<Remains>,
    queued: Option<Queued>,
) -> Box<dyn Address<KeyOf<R>>> {
    let remains = remains.and_then(|remains| remains.downcast::<Passivated<R::Memory>>().ok());
    let (memory, rng, status) = remains.map_or_else(
        || (R::Memory::default(), app.rng(key), None),
        |remains| ((remains.memory)(), remains.rng, remains.status),
    );
    let status = status.map_or_else(ShownStatus::default, |status| *status);
    let cell = Arc::new(CellOf::<R>::new(memory, status));
    let now = Instant::now();
    let mut actor = ObjectActor::<R> {
        key: key.clone(),
        app,
        actors: actors.clone(),
        cell: cell.clone(),
        found: None,
        is_background_running: false,
        phase: Phase::Idle,
        has_reconciled: false,
        position: None,
        place: None,
        writes: Writes::default(),
        company: Company::Alone,
        exclusive: Arc::default(),
        is_task_running: false,
        failures: 0,
        rng,
        next_timer: None,
        collects_until: now,
        awaits_until: now,
        stays_until: now + actors.passivate_after(),
        edits: EditPace::default(),
        gauge: StateGauge::new(R::App::METRICS.actors, R::KIND, "idle"),
    };
    if let Some(queued) = queued {
        *cell.snapshot() = queued.snapshot();
        let mut inbox = cell.inbox();
        (inbox.reason, inbox.trace_parent) = (Some(queued.reason), queued.trace_parent);
        inbox.cause = queued.position.as_ref().map(Position::cause);
        (actor.phase, actor.position, actor.gauge) = (Phase::Queued, queued.position, queued.gauge);
    }
    actors.postpone_passivation(key);
    let addr = Supervisor::start_in_arbiter(actors.arbiter(key), move |_| AnyActor(Box::new(actor)));
    Box::new(Handle::<R> { addr, cell })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle,
    /// Waits for a permit.
    Queued,
    Reconciling,
}

/// Whether other actors with the same cause were waiting when an actor's last work began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Company {
    Alone,
    /// The actor has no room for bookkeeping until its turn.
    Crowd,
}

/// The result of a reconcile, or its panic.
type Ended<R> = Result<(Context<R>, Result<Action, <R as Reconciler>::Error>), Died>;

/// The start of a reconcile.
#[derive(Clone, Copy, Debug)]
struct Start {
    reason: ReconcileReason,
    at: Instant,
    bookkeeping: ActorStatus,
}

struct ObjectActor<R: Reconciler> {
    key: KeyOf<R>,
    app: Arc<R::App>,
    actors: Actors<R::App>,
    cell: Arc<CellOf<R>>,
    found: Option<R::BackgroundResult>,
    is_background_running: bool,
    phase: Phase,
    /// Whether the actor has reconciled since it was started.
    has_reconciled: bool,
    /// Its position while it waits for a place.
    position: Option<Position>,
    place: Option<Place>,
    writes: Writes,
    company: Company,
    /// Locked by a reconcile until it has ended, or was aborted and dropped.
    exclusive: Arc<tokio::sync::Mutex<()>>,
    /// Whether the actor awaits the task of a reconcile.
    is_task_running: bool,
    /// Consecutive failed reconciles.
    failures: u32,
    rng: fastrand::Rng,
    next_timer: Option<Instant>,
    /// Changes are collected until this time.
    collects_until: Instant,
    /// Or until this time, while the actor awaits results.
    awaits_until: Instant,
    /// The actor is not passivated before this time.
    stays_until: Instant,
    edits: EditPace,
    gauge: StateGauge,
}

/// The actor of an object of any kind. As a single type, it makes the compiler generate actix's code only once.
struct AnyActor(Box<dyn Behaviour>);

type ActorContext = actix::Context<AnyActor>;

/// How an actor reacts to actix.
trait Behaviour: Any + Send {
    fn restarting(&mut self);
    fn notified(&mut self, ctx: &mut ActorContext);
    fn granted(&mut self, permit: Permit, ctx: &mut ActorContext);
}

impl Actor for AnyActor {
    type Context = ActorContext;
}

impl Supervised for AnyActor {
    fn restarting(&mut self, _: &mut ActorContext) {
        self.0.restarting();
    }
}

impl Handler<Notified> for AnyActor {
    type Result = ();

    fn handle(&mut self, _: Notified, ctx: &mut ActorContext) {
        self.0.notified(ctx);
    }
}

impl Handler<Granted> for AnyActor {
    type Result = ();

    fn handle(&mut self, Granted(permit): Granted, ctx: &mut ActorContext) {
        self.0.granted(permit, ctx);
    }
}

impl<R: Reconciler> Behaviour for ObjectActor<R> {
    fn restarting(&mut self) {
        // The new context has aborted the tasks that the old one awaited.
        self.is_task_running = false;
        self.is_background_running = false;
        self.cell.snapshot().resource = None;
        self.recover("was stopped");
    }

    fn notified(&mut self, ctx: &mut ActorContext) {
        self.cell.inbox().is_notified = false;
        self.guarded(ctx, "a notification", |actor, _| {
            actor.leave_place_if_stuck();
            actor.passivate_if_idle();
        });
    }

    fn granted(&mut self, permit: Permit, ctx: &mut ActorContext) {
        self.guarded(ctx, "its permit", |actor, ctx| actor.reconcile(ctx, permit));
    }
}

impl<R: Reconciler> ObjectActor<R> {
    /// Runs `handle`, then reconciles if there is a reason. A panic restarts the actor.
    fn guarded(
        &mut self,
        ctx: &mut ActorContext,
        message: &'static str,
        handle: impl FnOnce(&mut Self, &mut ActorContext),
    ) {
        self.cell.snapshot().handling = Some((message, Instant::now()));
        let (spawner, key) = (self.actors.spawner().clone(), self.key.clone());
        let handle = |actor: &mut Self, ctx: &mut ActorContext| {
            handle(actor, ctx);
            actor.reconcile_if_needed(ctx);
        };
        guard(&spawner, &key, message, self, ctx, handle, |actor, panic| {
            tracing::error!(actor = %actor.key, panic, "an actor panicked and is restarted");
            let fault = format!("panicked: {panic}");
            actor.recover(&fault);
            actor.cell.snapshot().last_error = Some(fault.into());
        });
        self.show_state();
        self.cell.snapshot().handling = None;
    }

    /// Continues after a panic or a stop, with a delay. The inbox is kept, and a running reconcile ends by itself.
    fn recover(&mut self, fault: &str) {
        self.actors.note_fault(&self.key, &fault);
        metrics::counter!(R::App::METRICS.restarts, "kind" => R::KIND).increment(1);
        self.cell.snapshot().restarts += 1;
        if !self.is_task_running {
            // The permit may have been lost with the message. If it arrives anyway, the actor returns it.
            self.phase = Phase::Idle;
        }
        let wait = self.next_backoff(RETRY_LONGEST);
        self.requeue(Some(wait));
    }

    /// Calls `handle` with the result of `task`.
    fn await_task<T: Send + 'static>(
        ctx: &mut ActorContext,
        task: TaskHandle<T>,
        handle: impl FnOnce(&mut Self, &mut ActorContext, Result<T, Died>) + 'static,
    ) {
        ctx.spawn(wrap_future::<_, AnyActor>(task).map(|ended, actor, ctx| {
            let actor: &mut dyn Any = &mut *actor.0;
            if let Some(actor) = actor.downcast_mut() {
                handle(actor, ctx, ended);
            }
        }));
    }

    fn reconcile_if_needed(&mut self, ctx: &mut ActorContext) {
        if let Some(position) = self.position.take() {
            let others = self.cell.inbox().others;
            self.position = self.actors.limiter().transfer(position, &self.flow(), others);
            self.actors.limiter().hand_out();
        }
        if self.phase != Phase::Idle {
            return;
        }
        self.check_status_edits();
        if self.cell.inbox().reason.is_none() || self.is_collecting() {
            return;
        }
        self.phase = Phase::Queued;
        let (limiter, flow) = (self.actors.limiter().clone(), self.flow());
        if let Some(permit) = limiter.try_enter(&flow) {
            return self.reconcile(ctx, permit);
        }
        self.position = limiter.enqueue(&flow, Waiter::Running(ctx.address().recipient()));
        limiter.hand_out();
    }

    /// Returns the flow of the next reconcile. With a place or a message, the actor continues work that has begun.
    fn flow(&self) -> Flow {
        let inbox = self.cell.inbox();
        let cause = inbox.cause.clone().filter(|_| self.place.is_none() && inbox.len() == 0);
        Actors::<R::App>::flow(&self.key, cause)
    }

    /// Returns whether the next reconcile should wait for more changes. A timer then starts it.
    fn is_collecting(&mut self) -> bool {
        let now = Instant::now();
        let awaits = now < self.awaits_until && R::awaits_results(&self.app, &self.key, &self.cell.memory());
        let until = if awaits { self.awaits_until } else { self.collects_until };
        if until <= now {
            return false;
        }
        // An earlier timer would call this function again.
        if !self.next_timer.is_some_and(|next| now < next && next <= until) {
            self.requeue(Some(until - now));
        }
        true
    }

    /// Reconciles if another client has edited the status. The delay grows with repeated edits.
    fn check_status_edits(&mut self) {
        if self.cell.inbox().reason.is_some() || !self.cell.status().is_edited() {
            return;
        }
        let now = Instant::now();
        match self.edits.wait_until(now) {
            None => {
                Actors::<R::App>::count_wake(&self.key, ReconcileReason::StatusEdit);
                self.cell.inbox().add_reason(ReconcileReason::StatusEdit, None);
            }
            Some(until) if self.next_timer.is_none_or(|next| until < next) => {
                self.requeue(Some(until - now));
            }
            Some(_) => {}
        }
    }

    fn reconcile(&mut self, ctx: &mut ActorContext, permit: Permit) {
        if self.phase != Phase::Queued {
            return;
        }
        let Ok(exclusive) = self.exclusive.clone().try_lock_owned() else {
            // An aborted reconcile has not been dropped yet. A second one must not run beside it.
            self.phase = Phase::Idle;
            self.requeue(Some(STILL_RUNNING));
            return;
        };
        (self.phase, self.position) = (Phase::Reconciling, None);
        let Permit { slot, place } = permit;
        if let Some(place) = place {
            if place.flow.cause != ReconcileReason::Timer.cause() {
                self.cell.inbox().last_change.clone_from(&place.flow.cause);
            }
            let is_crowded = self.actors.limiter().is_crowded(&place.flow);
            self.company = if is_crowded { Company::Crowd } else { Company::Alone };
            self.place = Some(Place { held: place, until: Instant::now(), writes: 0, lulls: 0 });
        }
        let bookkeeping = self.actors.bookkeeping().standing(&self.key);
        if bookkeeping == ActorStatus::HasTurn {
            self.company = Company::Alone;
        }
        let is_first = !std::mem::replace(&mut self.has_reconciled, true);
        let (reason, trace_parent) = {
            let mut inbox = self.cell.inbox();
            (inbox.reason.take().unwrap_or(ReconcileReason::Message), inbox.trace_parent.clone())
        };
        {
            let mut snapshot = self.cell.snapshot();
            snapshot.last_reason = Some(reason);
            // The actor may already be in the state `running`, from the reconcile before.
            snapshot.since = Instant::now();
        }
        // The first part of the reconcile runs within this message.
        self.show_state();
        if self.cell.status().reconcile_starts() {
            self.edits.saw_edit(Instant::now(), self.rng.f64());
        }
        let mut context = Context::<R> {
            key: self.key.clone(),
            app: self.app.clone(),
            found: self.found.take(),
            is_background_running: self.is_background_running,
            rng: self.rng.fork(),
            has_room: self.company == Company::Alone && bookkeeping != ActorStatus::Waits,
            actors: self.actors.clone(),
            cell: self.cell.clone(),
            background: Mutex::new(None),
        };
        let start = Start { reason, at: Instant::now(), bookkeeping };
        let span = R::App::span(&self.key, reason, trace_parent.as_deref());
        let task = self.writes.of(async move {
            let _exclusive = exclusive;
            let result = R::reconcile(&mut context).await;
            if let Err(error) = &result {
                R::App::reconcile_failed(error);
            }
            (context, result)
        });
        match self.actors.spawner().begin(&self.key, task.instrument(span)) {
            Begun::Ended(ended) => {
                self.ended(ctx, start, ended, slot);
                let is_needed_soon =
                    self.next_timer.is_some_and(|at| at <= Instant::now() + self.actors.passivate_after());
                if is_first && !is_needed_soon && self.actors.busy() > CROWDED {
                    self.stays_until = start.at;
                    self.passivate_if_idle();
                }
            }
            Begun::Running(task) => {
                self.is_task_running = true;
                self.renew_place(0);
                Self::await_task(ctx, task, move |actor, ctx, ended| {
                    actor.is_task_running = false;
                    actor.guarded(ctx, "the end of a reconcile", |actor, ctx| {
                        actor.ended(ctx, start, ended, slot);
                    });
                });
            }
        }
    }

    fn ended(&mut self, ctx: &mut ActorContext, start: Start, ended: Ended<R>, slot: Held) {
        let took = start.at.elapsed();
        metrics::histogram!(R::App::METRICS.reconcile_seconds, "kind" => R::KIND).record(took.as_secs_f64());
        let (result, writes) = match &ended {
            Err(_) => (DIED, 0),
            Ok((_, result)) => {
                (result.as_ref().map_or_else(Failure::label, |_| SUCCESS), self.writes.count())
            }
        };
        self.actors.record(
            &self.key,
            PastReconcile { reason: start.reason, started: start.at, took, result, writes },
        );
        let action = ended.as_ref().ok().and_then(|(_, result)| result.as_ref().ok());
        let is_unfinished = action.is_some_and(|action| action.is_unfinished);
        self.note_progress(action);
        self.note_bookkeeping(start.bookkeeping, action);
        self.phase = Phase::Idle;
        let now = Instant::now();
        self.stays_until = now + self.actors.passivate_after();
        let debounce = R::debounce(&self.app, &self.key);
        self.collects_until = now + debounce;
        self.awaits_until = now + debounce.saturating_mul(4).min(LONGEST_AWAITING).max(debounce);
        match ended {
            Err(died) => {
                let is_bug = matches!(died, Died::Panicked(_));
                self.failed(DIED, &format!("the reconcile {died}"), is_bug, Retry::backoff(RETRY_LONGEST));
            }
            Ok((context, result)) => {
                let task = context.background.into_inner().unwrap_or_else(PoisonError::into_inner);
                if let Some(task) = task {
                    self.run_in_background(ctx, task);
                }
                match result {
                    Ok(action) => self.succeeded(action),
                    Err(error) => {
                        self.failed(error.label(), &error.to_string(), error.is_bug(), error.retry());
                    }
                }
            }
        }
        self.place.take_if(|_| !is_unfinished);
        self.actors.postpone_passivation(&self.key);
        self.renew_place(0);
        // Lets the next actor start.
        drop(slot);
    }

    /// Records in the actor's place how its work has advanced. A failed reconcile has no `action`.
    fn note_progress(&mut self, action: Option<&Action>) {
        let Some(Place { held, .. }) = &mut self.place else { return };
        match action {
            None => held.progress = Progress::Failed,
            Some(action) if action.is_unfinished => {
                if matches!(held.progress, Progress::Begun) && self.company == Company::Alone {
                    self.actors.limiter().give_way();
                }
                held.progress = Progress::Continued;
                held.weigh(action.weight);
            }
            Some(_) => {}
        }
    }

    /// Updates the actor's position in the queue for bookkeeping. A failed reconcile has no `action`, and is repeated.
    fn note_bookkeeping(&self, before: ActorStatus, action: Option<&Action>) {
        let bookkeeping = self.actors.bookkeeping();
        if before == ActorStatus::HasTurn {
            bookkeeping.end_turn(&self.key);
        }
        match action {
            Some(action) if action.has_postponed => bookkeeping.postpone(&self.key),
            Some(_) if before == ActorStatus::Waits => bookkeeping.cancel(&self.key),
            _ => {}
        }
    }

    fn succeeded(&mut self, action: Action) {
        count_result::<R>(SUCCESS);
        self.failures = 0;
        {
            let mut snapshot = self.cell.snapshot();
            snapshot.reconciles += 1;
            snapshot.last_error = None;
        }
        let is_served = self.cell.inbox().len() == 0;
        self.requeue(if is_served { action.requeue_after } else { Some(Duration::ZERO) });
    }

    fn failed(&mut self, label: &'static str, error: &str, is_bug: bool, retry: Retry) {
        count_result::<R>(label);
        let last = self.cell.snapshot().last_error.replace(error.into());
        if is_bug {
            self.actors.note_fault(&self.key, &error);
        }
        let wait = if retry.is_soon && self.failures < SOON_RETRIES {
            self.failures += 1;
            RETRY_SOON * self.failures
        } else {
            self.next_backoff(retry.longest)
        };
        // The same error on each retry is logged once.
        if retry.is_soon || last.as_deref() == Some(error) {
            tracing::debug!(actor = %self.key, error, "a reconcile failed again and is retried");
        } else {
            tracing::warn!(actor = %self.key, error, "a reconcile failed and is retried");
        }
        self.requeue(Some(retry.not_before.map_or(wait, |after| after.max(wait))));
    }

    fn next_backoff(&mut self, longest: Duration) -> Duration {
        let wait = Backoff { first: RETRY_BASE, longest }.delay(self.failures, self.rng.f64());
        self.failures = self.failures.saturating_add(1);
        wait
    }

    fn run_in_background(&mut self, ctx: &mut ActorContext, task: BackgroundTask<R::BackgroundResult>) {
        self.is_background_running = true;
        self.cell.snapshot().resource = Some(task.resource.clone());
        let actors = self.actors.clone();
        let label = format!("background task of {}", self.key);
        let task = self.actors.spawner().spawn(&label, async move {
            let _permit = actors.background().acquire(&task.resource).await;
            task.work.await
        });
        Self::await_task(ctx, task, |actor, ctx, ended| {
            actor.is_background_running = false;
            actor.cell.snapshot().resource = None;
            actor.guarded(ctx, "the end of a background task", |actor, _| {
                match ended {
                    Ok(found) => actor.found = Some(found),
                    Err(died) => {
                        actor.cell.snapshot().last_error = Some(format!("a background task {died}").into());
                        tracing::warn!(actor = %actor.key, %died, "a background task has no result");
                    }
                }
                actor.cell.inbox().add_reason(ReconcileReason::BackgroundTask, None);
            });
        });
    }

    /// Reconciles again after this time.
    fn requeue(&mut self, after: Option<Duration>) {
        // A longer time could overflow, and its timer would be shortened anyway.
        self.next_timer = after.map(|after| Instant::now() + after.min(FARTHEST));
        self.actors.set_timer(&self.key, self.next_timer);
    }

    /// Keeps the place for another second, after so many `lulls`.
    fn renew_place(&mut self, lulls: u8) {
        if let Some(place) = &mut self.place {
            place.until = Instant::now() + PLACE_KEPT.min(self.actors.passivate_after());
            (place.writes, place.lulls) = (self.writes.count(), lulls);
            self.actors.check_idle_at(&self.key, place.until);
        }
    }

    /// Gives up the place if the work has not continued in time, because a write or a host is slow.
    fn leave_place_if_stuck(&mut self) {
        let Some(place) = &self.place else { return };
        if Instant::now() < place.until {
            // The check that is due may have replaced the one for the place.
            return self.actors.check_idle_at(&self.key, place.until);
        }
        let lull = Lull {
            writes: self.writes.count().saturating_sub(place.writes),
            is_queued: self.phase == Phase::Queued,
            has_backlog: self.actors.limiter().has_backlog(&place.held.flow),
            earlier: place.lulls,
        };
        if let Some(lulls) = lull.count() {
            self.renew_place(lulls);
        } else {
            self.place = None;
            self.actors.check_idle_at(&self.key, self.stays_until);
        }
    }

    /// Passivates the actor if it has been idle for a while and expects nothing. Its timer remains set and starts the
    /// next actor.
    fn passivate_if_idle(&mut self) {
        let now = Instant::now();
        let is_idle = self.phase == Phase::Idle
            && now >= self.stays_until
            && self.place.is_none()
            && self.failures == 0
            && self.found.is_none()
            && !self.is_background_running
            && self.cell.inbox().is_quiet()
            && self.edits.is_forgotten(now)
            && !self.cell.status().is_edited()
            // An aborted reconcile may still hold the memory.
            && self.exclusive.try_lock().is_ok();
        if !is_idle {
            return;
        }
        let may_forget = R::may_forget(&self.app, &self.key, &mut self.cell.memory());
        self.actors.passivate(&self.key, || {
            if !self.cell.inbox().is_quiet() {
                return None;
            }
            if may_forget {
                return Some(None);
            }
            let status = std::mem::take(&mut *self.cell.status());
            Some(Some(Box::new(Passivated {
                memory: R::compact(std::mem::take(&mut *self.cell.memory())),
                rng: self.rng.clone(),
                status: status.is_behind().then(|| Box::new(status)),
            })))
        });
    }

    /// Updates the snapshot that others can read.
    fn show_state(&mut self) {
        let state = match self.phase {
            Phase::Idle if self.is_background_running => "background",
            Phase::Idle => "idle",
            Phase::Queued => "queued",
            Phase::Reconciling => "running",
        };
        self.gauge.set(state);
        let mut snapshot = self.cell.snapshot();
        snapshot.failures = self.failures;
        snapshot.status_edits = self.edits.in_a_row(Instant::now());
        if snapshot.state != state {
            snapshot.state = state;
            snapshot.since = Instant::now();
        }
    }
}

fn count_result<R: Reconciler>(result: &'static str) {
    metrics::counter!(R::App::METRICS.reconciles, "kind" => R::KIND, "result" => result).increment(1);
}
