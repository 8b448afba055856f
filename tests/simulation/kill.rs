//! Kills an incarnation of the controller at any point: before a poll of a task, or before or after a request.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube_embedded::{Fault as ApiFault, RequestInfo};
use object_actors::HookAction;
use oci_embedded::{Fault as OciFault, RegistryOperation};
use tokio::sync::Notify;

/// The point at which the incarnation is killed. Numbers start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Point {
    /// Never.
    Never,
    /// Before this poll of a reconcile, job, background task or loop.
    Poll(u64),
    /// When this write arrives at the API server, before it takes effect.
    BeforeWrite(u64),
    /// After this write took effect, before the response.
    AfterWrite(u64),
    /// When this PUT or DELETE of a manifest arrives at a registry, before it takes effect.
    BeforeRegistry(u64),
    /// After this PUT or DELETE of a manifest took effect, before the response.
    AfterRegistry(u64),
}

/// What happens to requests that are in flight when the incarnation is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remains {
    /// They no longer take effect.
    Fenced,
    /// This number of them takes effect late, up to [`LATEST`] afterwards.
    Late(u32),
}

/// The longest delay of a late request.
pub const LATEST: Duration = Duration::from_secs(28);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Alive,
    /// This number of requests is still sent, and takes effect late.
    Dying(u32),
    Dead,
}

/// Kills one incarnation.
pub struct Kill {
    /// The name of the incarnation in its requests.
    pub actor: String,
    point: Point,
    remains: Remains,
    state: Mutex<State>,
    ended: Notify,
}

struct State {
    phase: Phase,
    polls: u64,
    writes: u64,
    registry: u64,
    polls_left: u32,
    rng: fastrand::Rng,
}

impl Kill {
    /// Kills the incarnation `actor` at `point`.
    pub fn new(actor: String, point: Point, remains: Remains, seed: u64) -> Arc<Self> {
        let state = State {
            phase: Phase::Alive,
            polls: 0,
            writes: 0,
            registry: 0,
            polls_left: 40,
            rng: fastrand::Rng::with_seed(seed),
        };
        Arc::new(Self { actor, point, remains, state: Mutex::new(state), ended: Notify::new() })
    }

    /// Returns whether requests may take effect late.
    pub fn leaves_late_requests(&self) -> bool {
        matches!(self.remains, Remains::Late(_))
    }

    /// Kills it now. Requests in flight no longer take effect.
    pub fn end(&self) {
        let mut state = self.lock();
        state.phase = Phase::Dead;
        self.note_death(&state);
    }

    /// Returns whether the incarnation is dead.
    pub fn is_dead(&self) -> bool {
        self.lock().phase == Phase::Dead
    }

    /// Waits until the incarnation is dead.
    pub async fn ended(&self) {
        while !self.is_dead() {
            self.ended.notified().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn die(&self, state: &mut State) {
        state.phase = match self.remains {
            Remains::Fenced => Phase::Dead,
            Remains::Late(requests) => Phase::Dying(requests),
        };
        self.note_death(state);
    }

    fn note_death(&self, state: &State) {
        if state.phase == Phase::Dead {
            self.ended.notify_one();
        }
    }

    /// Uses one of the last requests. Returns `false` if none is left.
    fn spend(&self, state: &mut State) -> bool {
        let Phase::Dying(left) = state.phase else { return false };
        state.phase = if left <= 1 { Phase::Dead } else { Phase::Dying(left - 1) };
        self.note_death(state);
        true
    }

    /// Decides what happens to a poll.
    pub fn on_poll(&self, label: &str) -> HookAction {
        let mut state = self.lock();
        if label.contains(" handles ") {
            // Handling a message sends no requests.
            return HookAction::Go;
        }
        match state.phase {
            Phase::Dead => return HookAction::Freeze,
            Phase::Dying(_) => {
                state.polls_left -= 1;
                if state.polls_left == 0 {
                    state.phase = Phase::Dead;
                    self.note_death(&state);
                }
            }
            Phase::Alive => {}
        }
        state.polls += 1;
        if state.phase == Phase::Alive && self.point == Point::Poll(state.polls) {
            self.die(&mut state);
        }
        if state.phase == Phase::Dead { HookAction::Freeze } else { HookAction::Go }
    }

    /// Returns the fault for a request to the API server, if any.
    pub fn on_api(&self, request: &RequestInfo) -> Option<ApiFault> {
        let mut state = self.lock();
        let is_write = request.verb.is_write();
        let counts = is_write && *request.resource != *"events";
        if state.phase == Phase::Alive && counts {
            state.writes += 1;
            if self.point == Point::AfterWrite(state.writes) {
                state.phase = Phase::Dead;
                self.note_death(&state);
                return Some(ApiFault::LoseAnswer);
            }
            if self.point == Point::BeforeWrite(state.writes) {
                self.die(&mut state);
            }
        }
        let before = state.phase;
        let spent = counts && self.spend(&mut state);
        match before {
            Phase::Alive => None,
            Phase::Dying(_) if spent => Some(ApiFault::Hold),
            Phase::Dying(_) | Phase::Dead => Some(ApiFault::Hang),
        }
    }

    /// Returns the fault for a request to a registry, if any.
    pub fn on_registry(&self, operation: RegistryOperation) -> Option<OciFault> {
        let mut state = self.lock();
        let is_write = matches!(
            operation,
            RegistryOperation::PutManifest | RegistryOperation::DeleteTag | RegistryOperation::DeleteDigest
        );
        if state.phase == Phase::Alive && is_write {
            state.registry += 1;
            if self.point == Point::AfterRegistry(state.registry) {
                state.phase = Phase::Dead;
                self.note_death(&state);
                return Some(OciFault::HangAfterEffect);
            }
            if self.point == Point::BeforeRegistry(state.registry) {
                self.die(&mut state);
            }
        }
        let before = state.phase;
        let spent = is_write && self.spend(&mut state);
        match before {
            Phase::Alive => None,
            Phase::Dying(_) if spent => {
                let later = LATEST.mul_f64(state.rng.f64());
                Some(OciFault::CutAndLandLater(later))
            }
            Phase::Dying(_) | Phase::Dead => Some(OciFault::Hang),
        }
    }
}
