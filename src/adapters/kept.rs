//! Keeps the values that were used last, up to a number and a size.

use std::any::Any;
use std::borrow::Borrow;
use std::hash::Hash;
use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;

/// A value of any type.
pub type Shared = Arc<dyn Any + Send + Sync>;

/// The values that were used last, by their keys `K`.
pub struct Kept<K> {
    /// The values, with their memory in bytes.
    values: LruCache<K, (Shared, usize)>,
    /// The memory of all values.
    bytes: usize,
    max_bytes: usize,
}

impl<K: Hash + Eq> Kept<K> {
    /// Makes room for `most` values with `max_bytes` in all.
    pub fn new(most: NonZeroUsize, max_bytes: usize) -> Self {
        Self { values: LruCache::new(most), bytes: 0, max_bytes }
    }

    /// Keeps a value that takes `size` bytes, and drops the oldest ones beyond the limits. A value above the size limit is not kept.
    pub fn put(&mut self, key: K, value: Shared, size: usize) {
        if size > self.max_bytes {
            return self.remove(&key);
        }
        self.bytes += size;
        self.bytes -= self.values.push(key, (value, size)).map_or(0, |(_, (_, old))| old);
        while self.bytes > self.max_bytes {
            let Some((_, (_, old))) = self.values.pop_lru() else { break };
            self.bytes -= old;
        }
    }

    /// Returns the value of `key`, which now counts as used last.
    pub fn get<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<Shared>
    where
        K: Borrow<Q>,
    {
        self.values.get(key).map(|(value, _)| value.clone())
    }

    /// Drops the value of `key`.
    pub fn remove(&mut self, key: &K) {
        self.bytes -= self.values.pop(key).map_or(0, |(_, size)| size);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_values_that_were_used_first_go_when_there_are_too_many_or_they_are_too_large() {
        for (sizes, expected) in [
            (&[1, 1, 1][..], &[0, 1, 2][..]),
            (&[1, 1, 1, 1], &[0, 2, 3]),
            (&[4, 4, 4], &[0, 2]),
            (&[1, 11, 1], &[0, 2]),
        ] {
            let mut kept = Kept::new(NonZeroUsize::new(3).unwrap(), 10);
            for (key, size) in sizes.iter().enumerate() {
                kept.get(&0);
                kept.put(key, Arc::new(()), *size);
            }
            assert_eq!(
                (0..4).filter(|key| kept.get(key).is_some()).collect::<Vec<_>>(),
                expected,
                "{sizes:?}"
            );
            for key in expected {
                kept.remove(key);
            }
            assert_eq!(kept.bytes, 0);
        }
    }
}
