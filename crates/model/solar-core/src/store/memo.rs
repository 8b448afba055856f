//! Remembers the results of small, pure functions, such as hashes.
//!
//! Each decision of a Target examines all its workloads, although most of them are unchanged and the same on other Targets.
//! A result is found by its whole input, so nothing has to be invalidated, and no decision depends on what is remembered.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use lru::LruCache;

/// The number of results of each function. That suffices for the Targets that are decided at a time.
const KEPT: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();
/// The result for an input with more bytes should not be kept.
pub(crate) const LARGEST_INPUT: usize = 2_048;

static IS_AUDITED: AtomicBool = AtomicBool::new(cfg!(test));

/// From now on, this process compares each remembered result with a fresh one, and panics at a difference. For tests.
pub fn audit() {
    IS_AUDITED.store(true, Ordering::Relaxed);
}

/// The last results `V` of one function, with their inputs `K`.
pub(crate) struct Memo<K, V>(LazyLock<Mutex<LruCache<u64, (K, V)>>>);

impl<K, V: Clone + PartialEq> Memo<K, V> {
    pub(crate) const fn new() -> Self {
        Self(LazyLock::new(|| Mutex::new(LruCache::new(KEPT))))
    }

    /// Returns what `compute` makes of `input`.
    pub(crate) fn of(&self, input: K, compute: impl Fn(&K) -> V) -> V
    where
        K: Hash + Eq,
    {
        let place = place(&input);
        self.find(place, |known| *known == input, || compute(&input)).unwrap_or_else(|| {
            let result = compute(&input);
            self.lock().put(place, (input, result.clone()));
            result
        })
    }

    /// Like [`Self::of`], for an input that is costly to copy. `hint` tells most inputs apart, and `is_input` all of them.
    /// `copy` returns the input for a new result, unless it is too large.
    pub(crate) fn of_borrowed(
        &self,
        hint: impl Hash,
        is_input: impl FnOnce(&K) -> bool,
        compute: impl Fn() -> V,
        copy: impl FnOnce(&V) -> Option<K>,
    ) -> V {
        let place = place(&hint);
        self.find(place, is_input, &compute).unwrap_or_else(|| {
            let result = compute();
            if let Some(input) = copy(&result) {
                self.lock().put(place, (input, result.clone()));
            }
            result
        })
    }

    fn find(&self, place: u64, is_input: impl FnOnce(&K) -> bool, fresh: impl FnOnce() -> V) -> Option<V> {
        let known = self.lock().get(&place).filter(|(input, _)| is_input(input))?.1.clone();
        assert!(!IS_AUDITED.load(Ordering::Relaxed) || known == fresh(), "a remembered result is outdated");
        Some(known)
    }

    fn lock(&self) -> MutexGuard<'_, LruCache<u64, (K, V)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn place(hint: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    hint.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inputs_with_one_hint_get_their_own_results() {
        let memo = Memo::new();
        let double =
            |input: u32| memo.of_borrowed((), |known| *known == input, || 2 * input, |_| Some(input));
        assert_eq!([1, 1, 2, 1].map(double), [2, 2, 4, 2]);
    }

    #[test]
    fn only_so_many_results_are_kept() {
        let memo = Memo::new();
        memo.of_borrowed("large", |_| true, || 0, |_| None);
        assert!(memo.lock().is_empty());
        assert_eq!((0..5_000).map(|input| memo.of(input, |input| input % 2)).sum::<u32>(), 2_500);
        assert_eq!(memo.lock().len(), KEPT.get());
    }

    #[test]
    #[should_panic(expected = "a remembered result is outdated")]
    fn an_audit_finds_an_input_that_is_not_part_of_the_key() {
        let memo = Memo::new();
        for hidden in [1, 2] {
            memo.of("key", |_| hidden);
        }
    }
}
