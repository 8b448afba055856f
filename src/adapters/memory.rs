//! The one budget for the memory that foreign input takes.
//!
//! It is divided into shares of three sizes. Work holds one share, and never waits for another while it does, so nothing
//! deadlocks: work that outgrows its share gives it back, and starts again with a larger one. Namespaces take turns at the
//! shares of each size, and none can hold all small or all medium ones. There is only one large share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use allowance::{Allowance, Exceeded};
use fair_queue::FairQueue;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The number of shares of each size, and that size in [`PARTS`] of the budget.
const SIZES: [(usize, usize); 3] = [(24, 1), (4, 8), (1, 72)];
const PARTS: usize = 128;
/// Work that is known to need no more than this takes no share. The limits on reconciles and renders bound it.
const NEGLIGIBLE: usize = 512 << 10;
/// What [`Need::Little`] may hold outside its allowance: the object, and a reply of the function runner with its copies.
const UNCOUNTED: usize = 12 << 20;
const ADVICE: &str = "make it smaller, or raise --input-memory of the controller";

/// A namespace, and a sort of work in it.
pub type Flow = [Arc<str>; 2];

/// How much memory work needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// At least these bytes.
    Bytes(usize),
    /// It finds out while it runs.
    Unknown,
    /// It finds out while it runs, and probably needs little. So it begins without a share, unless so much other work has
    /// done so that it could fill the budget. Then it is like [`Self::Unknown`].
    Little,
    /// The large share, so that it runs alone.
    Alone,
}

/// The budget.
#[derive(Debug)]
pub struct Budget {
    shares: [Arc<Shares>; 3],
    /// The allowance of [`Need::Little`].
    little: usize,
    /// Limits how much of that work runs without a share.
    places: Arc<Semaphore>,
}

/// The shares of one size.
#[derive(Debug)]
struct Shares {
    count: usize,
    bytes: usize,
    queue: Mutex<Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: FairQueue<Arc<str>, oneshot::Sender<Share>>,
    last_number: u64,
}

/// A share in use. Dropping it lets the next work start.
#[derive(Debug)]
struct Share {
    of: Arc<Shares>,
    flow: Vec<Arc<str>>,
}

/// The memory for one attempt. CPU work that cannot be aborted keeps a clone until it ends.
#[derive(Clone, Debug)]
pub struct Reservation {
    /// What the work asks before it allocates.
    pub allowance: Allowance,
    /// Whether it is the large share.
    pub is_alone: bool,
    _share: Option<Arc<Share>>,
    _place: Option<Arc<OwnedSemaphorePermit>>,
}

impl Reservation {
    fn without_share(bytes: usize, place: Option<OwnedSemaphorePermit>) -> Self {
        Self {
            allowance: Allowance::new(bytes, ADVICE),
            is_alone: false,
            _share: None,
            _place: place.map(Arc::new),
        }
    }

    /// Returns what the next attempt needs, if this one has outgrown its share. Its result must not be used then.
    pub fn outgrown(&self) -> Option<Need> {
        self.allowance.wanted().filter(|_| !self.is_alone).map(Need::Bytes)
    }
}

impl Budget {
    /// Creates a budget of `bytes`.
    pub fn new(bytes: usize) -> Self {
        let shares = SIZES.map(|(count, parts)| {
            Arc::new(Shares { count, bytes: bytes / PARTS * parts, queue: Mutex::default() })
        });
        let little = NEGLIGIBLE.max(shares[0].bytes / 4);
        Self { shares, little, places: Arc::new(Semaphore::new(bytes / (little + UNCOUNTED))) }
    }

    /// Refuses work that no share is large enough for.
    pub fn admit(&self, bytes: usize) -> Result<(), Exceeded> {
        Allowance::new(self.shares[2].bytes, ADVICE).check(bytes)
    }

    /// Waits for the `bytes` that values of an object in `namespace` take. Refuses them if no share is large enough.
    pub async fn reserve_values(&self, namespace: &Arc<str>, bytes: usize) -> Result<Reservation, Exceeded> {
        self.admit(bytes)?;
        Ok(self.reserve(&[namespace.clone(), "values".into()], Need::Bytes(bytes)).await)
    }

    /// Waits for the smallest share that meets `need`, or else for the large one.
    pub async fn reserve(&self, flow: &Flow, need: Need) -> Reservation {
        let [smaller @ .., large] = &self.shares;
        let shares = match need {
            Need::Bytes(..=NEGLIGIBLE) => return Reservation::without_share(NEGLIGIBLE, None),
            Need::Little => match self.places.clone().try_acquire_owned() {
                Ok(place) => return Reservation::without_share(self.little, Some(place)),
                Err(_) => &smaller[0],
            },
            Need::Bytes(bytes) => smaller.iter().find(|shares| bytes <= shares.bytes).unwrap_or(large),
            Need::Unknown => &smaller[0],
            Need::Alone => large,
        };
        let share = shares.take(flow).await.map(Arc::new);
        Reservation {
            allowance: Allowance::new(shares.bytes, ADVICE),
            is_alone: Arc::ptr_eq(shares, large),
            _share: share,
            _place: None,
        }
    }
}

impl Shares {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn take(self: &Arc<Self>, flow: &Flow) -> Option<Share> {
        let (sender, receiver) = oneshot::channel();
        let number = {
            let mut queue = self.lock();
            if queue.waiting.try_take(flow, self.count) {
                return Some(self.share(flow.to_vec()));
            }
            queue.last_number += 1;
            let number = queue.last_number;
            queue.waiting.insert(flow, number, sender);
            number
        };
        metrics::gauge!("solar_input_memory_waiting").increment(1.0);
        let _leaves = scopeguard::guard((), |()| {
            metrics::gauge!("solar_input_memory_waiting").decrement(1.0);
            self.lock().waiting.remove(flow, number);
        });
        // The sender stays in the queue until it has sent.
        receiver.await.ok()
    }

    fn share(self: &Arc<Self>, flow: Vec<Arc<str>>) -> Share {
        metrics::gauge!("solar_input_memory_reserved_bytes").increment(self.as_metric());
        Share { of: self.clone(), flow }
    }

    #[allow(clippy::cast_precision_loss, reason = "no machine has that much memory")]
    fn as_metric(&self) -> f64 {
        self.bytes as f64
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        metrics::gauge!("solar_input_memory_reserved_bytes").decrement(self.of.as_metric());
        let next: Vec<_> = {
            let mut queue = self.of.lock();
            queue.waiting.release(&self.flow);
            std::iter::from_fn(|| queue.waiting.take_next(self.of.count)).collect()
        };
        for entry in next {
            // If the work has ended meanwhile, its share is dropped here, after the lock.
            let _ = entry.value.send(self.of.share(entry.flow));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    const MIB: usize = 1 << 20;

    fn flow(namespace: &str) -> Flow {
        [namespace.into(), "render".into()]
    }

    #[test]
    fn the_shares_add_up_to_the_budget_and_work_gets_the_smallest_that_fits() {
        assert_eq!(SIZES.iter().map(|(count, parts)| count * parts).sum::<usize>(), PARTS);
        let budget = Budget::new(256 * MIB);
        for (need, size) in [
            (Need::Unknown, 2),
            (Need::Bytes(2 * MIB + 1), 16),
            (Need::Bytes(999 * MIB), 144),
            (Need::Alone, 144),
        ] {
            let reservation = budget.reserve(&flow("a"), need).now_or_never().unwrap();
            assert_eq!(
                (reservation.allowance.left(), reservation.is_alone),
                (size * MIB, size == 144),
                "{need:?}"
            );
        }
        assert_eq!([144, 145].map(|size| budget.admit(size * MIB).is_ok()), [true, false]);
    }

    #[test]
    fn the_budget_limits_how_much_work_begins_without_a_share() {
        for (size, places, kib) in [(64, 5, 512), (256, 20, 512), (1024, 73, 2048)] {
            let (budget, [a, b]) = (Budget::new(size * MIB), ["a", "b"].map(flow));
            let now = |flow| budget.reserve(flow, Need::Little).now_or_never();
            let mut held: Vec<_> = (0..99).filter_map(|_| now(&a)).collect();
            // The others have taken the eight small shares that one namespace gets.
            assert_eq!((held.len(), held[0].allowance.left()), (places + 8, kib << 10), "{size} MiB");
            assert!(now(&b).is_some(), "{size} MiB: another namespace does not wait");
            assert!(held[0].allowance.exceed().is_err());
            assert_eq!(held[0].outgrown(), Some(Need::Bytes((kib << 10) + 1)), "{size} MiB");
            held.remove(0);
            assert!(now(&a).is_some(), "{size} MiB: the place is free again");
        }
    }

    #[test]
    fn one_namespace_leaves_shares_to_others_and_all_take_turns_at_the_large_one() {
        let (budget, [a, b]) = (Budget::new(256 * MIB), ["a", "b"].map(flow));
        let now = |flow, need| budget.reserve(flow, need).now_or_never();
        let held: Vec<_> = (0..99).filter_map(|_| now(&a, Need::Unknown)).collect();
        assert_eq!((held.len(), now(&b, Need::Unknown).is_some()), (8, true));

        let mut running = now(&a, Need::Alone);
        let mut waiting: Vec<_> =
            [&a, &a, &a, &b].map(|flow| (&*flow[0], budget.reserve(flow, Need::Alone).boxed())).into();
        assert!(waiting.iter_mut().all(|(_, work)| work.now_or_never().is_none()));
        let mut order = String::new();
        while !waiting.is_empty() {
            drop(running.take());
            let at = waiting.iter_mut().position(|(_, work)| {
                running = work.now_or_never();
                running.is_some()
            });
            order += waiting.remove(at.unwrap()).0;
        }
        assert_eq!(order, "abaa");
    }
}
