//! Remembers the results of pure functions, such as hashes.
//!
//! Each decision of a Target examines all its workloads, although most of them are unchanged and the same on other Targets.
//! A result is found by a hash of its whole input, so nothing has to be invalidated, and no decision depends on what is
//! remembered. The hash has a random key, so nobody can choose two inputs that have the same one.

use std::hash::{BuildHasher as _, Hash, RandomState};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use lru::LruCache;

static IS_AUDITED: AtomicBool = AtomicBool::new(cfg!(test));
static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// From now on, this process compares each remembered result with a fresh one, and panics at a difference. For tests.
pub fn audit() {
    IS_AUDITED.store(true, Ordering::Relaxed);
}

/// The last `KEPT` results `V` of one function. The default suffices for the workloads of the Targets that are decided at a time.
pub(crate) struct Memo<V, const KEPT: usize = 1_024>(LazyLock<Mutex<LruCache<u64, V>>>);

impl<V: Clone + PartialEq, const KEPT: usize> Memo<V, KEPT> {
    pub(crate) const fn new() -> Self {
        Self(LazyLock::new(|| {
            Mutex::new(LruCache::new(NonZeroUsize::new(KEPT).unwrap_or(NonZeroUsize::MIN)))
        }))
    }

    /// Returns the result of `compute`, which must read nothing but `input`.
    pub(crate) fn of(&self, input: impl Hash, compute: impl Fn() -> V) -> V {
        let place = KEY.hash_one(input);
        let known = self.lock().get(&place).cloned();
        if let Some(known) = known {
            assert!(
                !IS_AUDITED.load(Ordering::Relaxed) || known == compute(),
                "a remembered result is outdated"
            );
            return known;
        }
        let result = compute();
        self.lock().put(place, result.clone());
        result
    }

    fn lock(&self) -> MutexGuard<'_, LruCache<u64, V>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_input_gets_its_own_result_and_only_so_many_are_kept() {
        let memo = Memo::<u32, 2>::new();
        assert_eq!([1, 1, 2, 1, 3, 2].map(|input| memo.of(input, || 2 * input)), [2, 2, 4, 2, 6, 4]);
        assert_eq!(memo.lock().len(), 2);
    }

    #[test]
    #[should_panic(expected = "a remembered result is outdated")]
    fn an_audit_finds_an_input_that_is_not_part_of_the_key() {
        let memo = Memo::<u32>::new();
        for hidden in [1, 2] {
            memo.of("key", || hidden);
        }
    }
}
