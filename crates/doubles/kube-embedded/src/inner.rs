//! What all clones of a server share.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use jiff::Timestamp;
use tokio::sync::SetOnce;

use crate::{
    clock::Clock,
    faults::FaultPlan,
    log::RequestLog,
    store::{State, table::Cut},
};

/// Serves a request that [`Fault::Hold`](crate::Fault::Hold) stopped.
pub(crate) type HeldRequest = Box<dyn FnOnce(&Arc<Inner>) + Send>;

/// What all clones of a server share.
pub(crate) struct Inner {
    state: Mutex<State>,
    clock: Arc<dyn Clock>,
    pub faults: Mutex<FaultPlan>,
    pub log: Mutex<RequestLog>,
    pub held: Mutex<VecDeque<HeldRequest>>,
    pub storage_failure: SetOnce<String>,
}

impl fmt::Debug for Inner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("revision", &self.with(|s| s.revision)).finish_non_exhaustive()
    }
}

/// Locks a mutex even if another thread panicked: no statement that can panic leaves the values here half-changed.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Inner {
    pub fn new(state: State, clock: Arc<dyn Clock>, faults: FaultPlan, log: RequestLog) -> Self {
        Self {
            state: Mutex::new(state),
            clock,
            faults: Mutex::new(faults),
            log: Mutex::new(log),
            held: Mutex::new(VecDeque::new()),
            storage_failure: SetOnce::new(),
        }
    }

    /// Runs `f` on the state, writes its changes to disk, and then wakes the affected watches.
    pub fn with<R>(&self, f: impl FnOnce(&mut State) -> R) -> R {
        let mut state = lock(&self.state);
        let result = f(&mut state);
        if let Err(error) = state.flush_journal() {
            // It fails at most once, because nothing is written after an error.
            let _ = self.storage_failure.set(format!("cannot write changes to disk: {error}"));
            state.cut(Cut::Broken, &|_| true);
        }
        let wakers = state.take_wakers();
        drop(state);
        for waker in wakers {
            waker.wake();
        }
        result
    }

    pub fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Whether requests of an actor are refused.
    pub fn is_fenced(&self, actor: &str) -> bool {
        self.with(|state| state.fenced.contains(actor))
    }
}
