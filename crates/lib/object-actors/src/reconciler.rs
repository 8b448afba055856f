//! The trait that an application implements for each kind of object, and the context of a reconcile.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::actors::{Actors, Application, Undelivered};
use crate::inbox::{Cell, Received};
use crate::retry::Failure;

/// The key type of a reconciler's application.
pub(crate) type KeyOf<R> = <<R as Reconciler>::App as Application>::Key;
pub(crate) type CellOf<R> = Cell<KeyOf<R>, <R as Reconciler>::Message, <R as Reconciler>::Memory>;

/// Rebuilds the memory of a passivated actor.
pub type Restore<M> = Box<dyn FnOnce() -> M + Send + Sync>;

/// Reconciles the objects of one kind. Each object has an actor of its own.
pub trait Reconciler: Sized + Send + Sync + 'static {
    /// The kind, as [`Application::kind`] returns it for the keys of these actors.
    const KIND: &'static str;
    /// The application.
    type App: Application;
    /// The messages that other actors send to actors of this kind, usually an enum. [`std::convert::Infallible`] if
    /// there are none.
    type Message: Send + 'static;
    /// The state that survives failed reconciles, panics and passivation.
    type Memory: Default + Send + Sync + 'static;
    /// The result of a background task. `()` if there are none.
    type BackgroundResult: Send + Sync + 'static;
    /// Why a reconcile fails.
    type Error: Failure;

    /// Compares the desired with the actual state, and changes the latter.
    ///
    /// Reconciles of the same object never run concurrently. A reconcile must not wait for another actor. Instead it
    /// sends a message and ends, and the answer starts the next reconcile. If a successful reconcile leaves messages in
    /// the inbox, another one starts immediately.
    fn reconcile(ctx: &mut Context<Self>) -> impl Future<Output = Result<Action, Self::Error>> + Send;

    /// Returns whether a new actor without this memory would behave in the same way. Called before an idle actor is
    /// passivated.
    ///
    /// It may also drop parts of the memory that are no longer needed.
    fn may_forget(app: &Self::App, key: &KeyOf<Self>, memory: &mut Self::Memory) -> bool {
        let _ = (app, key, memory);
        false
    }

    /// Stores a memory that must survive passivation. Override it if most of the memory is usually empty: the function
    /// only needs room for the values that it captures. It runs under a lock of the directory, so it must not send messages.
    fn compact(memory: Self::Memory) -> Restore<Self::Memory> {
        Box::new(|| memory)
    }

    /// Returns the topic of `message`. A message replaces an unhandled one with the same sender and topic.
    fn topic(message: &Self::Message) -> &'static str {
        let _ = message;
        ""
    }

    /// Returns whether `message` is handled before all others.
    fn is_urgent(message: &Self::Message) -> bool {
        let _ = message;
        false
    }

    /// Stores `message` in the memory if it needs no reconcile, and returns it otherwise.
    ///
    /// Only an idle actor with an empty inbox is asked, so messages keep their order. It runs on the sender's thread, under a
    /// lock of the directory. So it must be quick, send no messages, and leave the result of [`Self::may_forget`] as it is.
    fn absorb(
        memory: &mut Self::Memory,
        from: &KeyOf<Self>,
        message: Self::Message,
    ) -> Option<Self::Message> {
        let _ = (memory, from);
        Some(message)
    }

    /// Returns how long changes are collected after a reconcile before the next one starts.
    fn debounce(app: &Self::App, key: &KeyOf<Self>) -> Duration {
        let _ = (app, key);
        Duration::ZERO
    }

    /// Returns whether a reconcile would only find that the work of the last one is still under way. Then changes are collected
    /// for up to four times the [`debounce`](Self::debounce). It is asked at each change, so it must be quick.
    fn awaits_results(app: &Self::App, key: &KeyOf<Self>, memory: &Self::Memory) -> bool {
        let _ = (app, key, memory);
        false
    }
}

/// What happens after a successful reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Action {
    pub(crate) requeue_after: Option<Duration>,
    pub(crate) is_unfinished: bool,
    pub(crate) weight: u16,
    pub(crate) has_postponed: bool,
}

impl Action {
    /// Reconciles again after this delay, even if nothing changes.
    pub fn requeue(after: Duration) -> Self {
        Some(after).into()
    }

    /// Reconciles again only after a change or a message.
    pub fn await_change() -> Self {
        None.into()
    }

    /// Says whether the work continues soon, with an answer or a change. Then the actor keeps its place among the actors
    /// that have begun work, until it has been stuck for a second. So a change for thousands of actors is finished for a
    /// few at a time.
    pub fn unfinished(self, is_unfinished: bool) -> Self {
        Self { is_unfinished, ..self }
    }

    /// Says that the [unfinished](Self::unfinished) work costs as much as that of `weight` ordinary actors. Fewer actors
    /// with the same cause then begin at a time, so that other work does not queue behind their steps.
    pub fn weighing(self, weight: u16) -> Self {
        Self { weight, ..self }
    }

    /// Says whether bookkeeping was left out for lack of [room](Context::has_room). Then a reconcile with room follows when no
    /// actor waits to begin work, or after [`LONGEST_POSTPONEMENT`](crate::LONGEST_POSTPONEMENT).
    pub fn postponed(self, has_postponed: bool) -> Self {
        Self { has_postponed, ..self }
    }
}

impl From<Option<Duration>> for Action {
    /// Returns [`Self::requeue`] if there is a delay, else [`Self::await_change`].
    fn from(requeue_after: Option<Duration>) -> Self {
        Self { requeue_after, is_unfinished: false, weight: 1, has_postponed: false }
    }
}

/// The context of a reconcile.
pub struct Context<R: Reconciler> {
    /// The object's key.
    pub key: KeyOf<R>,
    /// The application.
    pub app: Arc<R::App>,
    /// The result of the last background task.
    pub found: Option<R::BackgroundResult>,
    /// Whether a background task is still running.
    pub is_background_running: bool,
    /// A random number generator that only this reconcile uses.
    pub rng: fastrand::Rng,
    pub(crate) has_room: bool,
    pub(crate) actors: Actors<R::App>,
    pub(crate) cell: Arc<CellOf<R>>,
    // The mutex only makes it possible to hold references to the context across an await.
    pub(crate) background: Mutex<Option<BackgroundTask<R::BackgroundResult>>>,
}

/// Work that uses a resource, such as a host.
pub(crate) struct BackgroundTask<F> {
    pub resource: Arc<str>,
    pub work: Pin<Box<dyn Future<Output = F> + Send>>,
}

impl<R: Reconciler> Context<R> {
    /// Returns the actor's memory. Do not hold it across an await.
    pub fn memory(&self) -> MutexGuard<'_, R::Memory> {
        self.cell.memory()
    }

    /// Returns whether there is room for writes that no other work depends on. There is none while the actor is one of many
    /// that wait because of the same change. See [`Action::postponed`].
    pub fn has_room(&self) -> bool {
        self.has_room
    }

    /// Removes the next message from the inbox.
    pub fn next_message(&self) -> Option<Received<KeyOf<R>, R::Message>> {
        self.cell.inbox().pop()
    }

    /// Puts back a message that cannot be handled yet. It is dropped if its sender has sent a later one.
    pub fn put_back(&self, received: Received<KeyOf<R>, R::Message>) {
        let (topic, is_urgent) = (R::topic(&received.message), R::is_urgent(&received.message));
        self.cell.inbox().put_back(received, topic, is_urgent);
    }

    /// Sends a message to the actor of `to`.
    ///
    /// # Errors
    /// Fails if no controller of that kind runs here.
    pub fn send<M: Send + 'static>(&self, to: &KeyOf<R>, message: M) -> Result<(), Undelivered> {
        self.actors.send(to, self.key.clone(), message)
    }

    /// Runs `task` in the background after this reconcile. Its result starts the next reconcile, which finds it in
    /// [`Self::found`]. An actor has one background task at a time, and their number is limited for each `resource`.
    pub fn run_in_background(
        &mut self,
        resource: &str,
        task: impl Future<Output = R::BackgroundResult> + Send + 'static,
    ) {
        let task = BackgroundTask { resource: resource.into(), work: Box::pin(task) };
        *self.background.lock().unwrap_or_else(PoisonError::into_inner) = Some(task);
    }

    /// Records that this actor has written the status of its object in `version`, so that its own write does not wake
    /// it.
    pub fn wrote_status(&self, version: &str) {
        self.cell.status().wrote(version);
    }
}
