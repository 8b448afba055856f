//! The repositories that were just found without any tag. The first push to such a repository need not check whether its tag
//! exists.

use std::num::NonZeroUsize;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use lru::LruCache;
use solar_core::time::moment::Moment;

/// How long a list of tags counts. Another client could push meanwhile.
const FRESH: Duration = Duration::from_secs(5);
/// The most repositories that are remembered. Far fewer new Targets start within [`FRESH`].
const REMEMBERED: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();

pub(in crate::actors) struct EmptyRepositories(Mutex<LruCache<String, Moment>>);

impl Default for EmptyRepositories {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(REMEMBERED)))
    }
}

impl EmptyRepositories {
    /// Notes that the registry has listed no tags. `asked` is the moment at which that request was sent.
    pub fn insert(&self, host: &str, repository: &str, asked: Moment) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).put(format!("{host}/{repository}"), asked);
    }

    /// Returns whether the repository is empty. That is only said once, because the caller is about to push.
    pub fn take(&self, host: &str, repository: &str, now: Moment) -> bool {
        let asked =
            self.0.lock().unwrap_or_else(PoisonError::into_inner).pop(&format!("{host}/{repository}"));
        asked.is_some_and(|asked| now.duration_since(asked) < FRESH)
    }
}
