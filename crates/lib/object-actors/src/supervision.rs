//! Catches panics in message handlers.
//!
//! actix does not restart an actor whose handler panics: its address is closed, and messages to it are lost. Panics
//! must therefore never reach actix.

use std::cell::RefCell;
use std::fmt::{Display, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, PoisonError};

use actix::{Actor, ActorContext, Context};

use crate::spawner::{HookAction, Spawner, panic_message};

thread_local! {
    static HANDLING: RefCell<Option<Handling>> = const { RefCell::new(None) };
}

/// The last message that an actor on one thread handled. It shows which actor blocks a thread that does not stop.
#[derive(Clone, Debug, Default)]
pub struct Handling(Arc<Mutex<String>>);

impl Handling {
    /// Starts recording the messages that actors on this thread handle.
    pub fn record_this_thread(self) {
        HANDLING.set(Some(self));
    }

    /// Records that `actor` handles `message` on this thread.
    pub fn note(actor: &dyn Display, message: &str) {
        HANDLING.with_borrow(|handling| {
            if let Some(Self(text)) = handling {
                let mut text = text.lock().unwrap_or_else(PoisonError::into_inner);
                text.clear();
                // Writing to a String does not fail.
                let _ = write!(text, "{actor} handles {message}");
            }
        });
    }
}

impl Display for Handling {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Handles one message of the actor `name`. After a panic, calls `failed` with its message.
///
/// Returns the default after a panic, or if the spawner's hook stopped the actor instead.
pub fn guard<S, A, T: Default>(
    spawner: &Spawner,
    name: &dyn Display,
    message: &str,
    state: &mut S,
    ctx: &mut Context<A>,
    handle: impl FnOnce(&mut S, &mut Context<A>) -> T,
    failed: impl FnOnce(&mut S, String),
) -> T
where
    A: Actor<Context = Context<A>>,
{
    Handling::note(name, message);
    let handled = catch_unwind(AssertUnwindSafe(|| match spawner.on_message(name, message) {
        HookAction::Go | HookAction::Freeze => handle(state, ctx),
        HookAction::Panic => panic!("a fault was injected"),
        HookAction::Stop => {
            ctx.stop();
            T::default()
        }
    }));
    handled.unwrap_or_else(|payload| {
        failed(state, panic_message(payload.as_ref()));
        T::default()
    })
}
