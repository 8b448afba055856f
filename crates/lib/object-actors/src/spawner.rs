//! Starts all tasks, so that a test can stop any of them at any point.

use std::any::Any;
use std::fmt::Display;
use std::future::Future;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use thiserror::Error;
use tokio::task::{AbortHandle, JoinError, JoinHandle};

/// What happens to a task before its next poll, or to an actor before it handles a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookAction {
    /// It continues.
    Go,
    /// It panics.
    Panic,
    /// The task is never polled again, as if its process had been killed. An actor still handles its message.
    Freeze,
    /// The actor is stopped and does not handle the message. For a task this is the same as [`Self::Freeze`].
    Stop,
}

/// Called before every poll of a task and every message of an actor. The argument is the task's label, or
/// `ACTOR handles MESSAGE`.
pub type PollHook = Arc<dyn Fn(&str) -> HookAction + Send + Sync>;

/// Starts tasks.
#[derive(Clone, Default)]
pub struct Spawner {
    hook: Option<PollHook>,
}

impl std::fmt::Debug for Spawner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Spawner").field("hooked", &self.hook.is_some()).finish()
    }
}

type AnyOutput = Box<dyn Any + Send>;
type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

impl Spawner {
    /// Creates a spawner that calls `hook` before each step of its tasks and actors. For tests.
    pub fn hooked(hook: PollHook) -> Self {
        Self { hook: Some(hook) }
    }

    /// Calls the hook for a message that `actor` is about to handle.
    pub(crate) fn on_message(&self, actor: &dyn Display, message: &str) -> HookAction {
        self.hook.as_ref().map_or(HookAction::Go, |hook| hook(&format!("{actor} handles {message}")))
    }

    /// Polls `future` once on this thread, and spawns it only if it has to wait. A reconcile with nothing to do thus
    /// stays on its thread.
    pub(crate) fn begin<F>(&self, label: &(impl Display + ?Sized), future: F) -> Begun<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let mut future = self.boxed(label, future);
        // A no-op waker is enough: tokio polls the spawned future immediately and registers its own.
        let mut context = Context::from_waker(Waker::noop());
        match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(&mut context))) {
            Ok(Poll::Ready(output)) => Begun::Ended(Ok(output)),
            Ok(Poll::Pending) => Begun::Running(spawn(future)),
            Err(payload) => Begun::Ended(Err(Died::Panicked(panic_message(payload.as_ref())))),
        }
    }

    /// Runs `future` on the shared runtime. Dropping the handle aborts the task.
    pub fn spawn<F>(&self, label: &(impl Display + ?Sized), future: F) -> TaskHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        spawn(self.boxed(label, future))
    }

    fn boxed<F>(&self, label: &(impl Display + ?Sized), future: F) -> BoxFuture<F::Output>
    where
        F: Future + Send + 'static,
    {
        match &self.hook {
            None => Box::pin(future),
            Some(hook) => Box::pin(Hooked {
                label: label.to_string().into(),
                hook: hook.clone(),
                future: Box::pin(future),
            }),
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "the only place that spawns")]
fn spawn<T: Send + 'static>(future: BoxFuture<T>) -> TaskHandle<T> {
    // The compiler generates tokio's code for each type of future, so all tasks have the same one.
    let erased: BoxFuture<AnyOutput> = Box::pin(async { Box::new(future.await) as AnyOutput });
    TaskHandle { handle: tokio::spawn(erased), output: PhantomData }
}

struct Hooked<T> {
    label: Box<str>,
    hook: PollHook,
    future: BoxFuture<T>,
}

impl<T> Future for Hooked<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match (self.hook)(&self.label) {
            HookAction::Go => self.future.as_mut().poll(cx),
            HookAction::Freeze | HookAction::Stop => Poll::Pending,
            HookAction::Panic => panic!("a fault was injected into {}", self.label),
        }
    }
}

/// Why a task has no result.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Died {
    /// It panicked with this message.
    #[error("panicked: {0}")]
    Panicked(String),
    /// It was aborted.
    #[error("was aborted")]
    Aborted,
}

/// The state of a future after its first poll.
#[derive(Debug)]
pub(crate) enum Begun<T> {
    /// It is complete.
    Ended(Result<T, Died>),
    /// It waits for something and was spawned.
    Running(TaskHandle<T>),
}

/// A running task. Dropping the handle aborts it.
#[derive(Debug)]
pub struct TaskHandle<T> {
    handle: JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

impl<T> TaskHandle<T> {
    /// Returns a handle that aborts the task. This handle then resolves to [`Died::Aborted`] once everything that the
    /// task holds is dropped.
    pub fn abort_handle(&self) -> AbortHandle {
        self.handle.abort_handle()
    }
}

impl<T: 'static> Future for TaskHandle<T> {
    type Output = Result<T, Died>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.handle).poll(cx).map(|ended| match ended.map_err(JoinError::try_into_panic) {
            Ok(output) => Ok(*output.downcast().expect("the output of a task has the type of its handle")),
            Err(Ok(payload)) => Err(Died::Panicked(panic_message(payload.as_ref()))),
            Err(Err(_)) => Err(Died::Aborted),
        })
    }
}

impl<T> Drop for TaskHandle<T> {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

/// Returns the text of a panic. Payloads of other types are not shown.
pub(crate) fn panic_message(payload: &(dyn Any + Send)) -> String {
    payload
        .downcast_ref::<&str>()
        .map(ToString::to_string)
        .or_else(|| payload.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "without a message".to_owned())
}
