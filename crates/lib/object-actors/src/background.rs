//! Limits how many background tasks use the same resource, so that a host that hangs delays only its own tasks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Permits by resource. Unused resources take no memory.
#[derive(Debug)]
pub(crate) struct BackgroundLimits {
    per_resource: usize,
    resources: Mutex<BTreeMap<Box<str>, Weak<Semaphore>>>,
}

/// How much of a resource is in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceUse {
    /// Background tasks that use it now.
    pub running: usize,
    /// The maximum number of such tasks.
    pub limit: usize,
}

/// The permission to use a resource. Dropping it returns it.
#[derive(Debug)]
pub(crate) struct ResourcePermit {
    // Field order matters: the permit must be returned before the resource may be removed.
    _permit: Option<OwnedSemaphorePermit>,
    _resource: Arc<Semaphore>,
}

impl BackgroundLimits {
    /// Allows `per_resource` concurrent tasks for each resource, but at least one.
    pub fn new(per_resource: usize) -> Self {
        Self { per_resource: per_resource.max(1), resources: Mutex::default() }
    }

    /// Waits for a permit of `resource`.
    pub async fn acquire(&self, resource: &str) -> ResourcePermit {
        let semaphore = self.semaphore(resource);
        // The semaphore is never closed.
        let permit = semaphore.clone().acquire_owned().await.ok();
        ResourcePermit { _permit: permit, _resource: semaphore }
    }

    /// Returns how many tasks use `resource`.
    pub fn resource_use(&self, resource: &str) -> ResourceUse {
        let resources = self.resources.lock().unwrap_or_else(PoisonError::into_inner);
        let free =
            resources.get(resource).and_then(Weak::upgrade).map(|semaphore| semaphore.available_permits());
        let limit = self.per_resource;
        ResourceUse { running: limit - free.unwrap_or(limit).min(limit), limit }
    }

    fn semaphore(&self, resource: &str) -> Arc<Semaphore> {
        let mut resources = self.resources.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(semaphore) = resources.get(resource).and_then(Weak::upgrade) {
            return semaphore;
        }
        resources.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(self.per_resource));
        resources.insert(resource.into(), Arc::downgrade(&semaphore));
        semaphore
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_full_resource_delays_no_other_and_is_forgotten_when_unused() {
        let limits = BackgroundLimits::new(1);
        let acquire = |resource| timeout(Duration::from_secs(1), limits.acquire(resource));
        let held = acquire("hangs").await.unwrap();
        acquire("hangs").await.unwrap_err();
        let used = |resource| limits.resource_use(resource).running;
        assert_eq!((used("hangs"), used("answers")), (1, 0));
        let other = acquire("answers").await.unwrap();
        drop((held, other));
        drop(acquire("hangs").await.unwrap());
        drop(acquire("third").await.unwrap());
        assert!(limits.resources.lock().unwrap().len() <= 2, "{limits:?}");
    }
}
