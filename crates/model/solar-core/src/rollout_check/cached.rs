//! The cached part of a RolloutCheck, and the actors that a change of it affects.

use std::sync::Arc;

use solar_api::{self as api, CheckRecord, CheckReference};

use crate::delivery::hold_reason::HoldReason;
use crate::naming::object::{Meta, ObjectName};
use crate::release::RELEASE;
use crate::reporting::condition::fit_text;
use crate::store::cache::Cache;
use crate::store::table::{CachedObject, IndexKey};
use crate::store::triggers::{Affected, Listing, Triggers, add};
use crate::targets::TARGET;

/// The most bytes of a message that a status repeats.
const MAX_MESSAGE: usize = 256;

/// A RolloutCheck.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedCheck {
    /// Metadata.
    pub meta: Meta,
    /// Its Release.
    pub release: ObjectName,
    /// Its content.
    pub record: CheckRecord,
}

impl CachedCheck {
    /// Returns when it was created, in seconds since 1970.
    pub(super) fn created(&self) -> i64 {
        self.record.time.as_ref().map_or(0, |time| time.0.as_second())
    }

    /// Returns a key that is greater for a later check. Within one second, the order of the writes decides.
    pub(super) fn order(&self) -> (i64, u64) {
        (self.created(), self.meta.resource_version.parse().unwrap_or_default())
    }
}

impl From<&api::RolloutCheck> for CachedCheck {
    fn from(check: &api::RolloutCheck) -> Self {
        let meta = Meta::of(&check.metadata);
        let api::RolloutCheckSpec {
            release_ref,
            revision,
            stage,
            name,
            scope,
            attempt,
            result,
            message,
            link,
            author,
        } = check.spec.clone();
        let record = CheckRecord {
            check: CheckReference {
                revision,
                stage,
                namespace: meta.name.namespace.to_string(),
                name,
                scope,
            },
            attempt,
            result,
            author,
            time: check.metadata.creation_timestamp.clone(),
            message: message.map(|it| fit_text(&it, MAX_MESSAGE)),
            link,
        };
        Self { release: ObjectName::referred(&release_ref, &meta.name.namespace), meta, record }
    }
}

impl CachedObject for CachedCheck {
    fn index(&self) -> Vec<IndexKey> {
        vec![IndexKey::Release(self.release.clone())]
    }
}

/// Adds `release`, and the Targets that hold it for a check.
pub(crate) fn wake(cache: &Cache, release: &ObjectName, to: &mut Affected) {
    add(to, RELEASE, release);
    for reason in HoldReason::OF_CHECKS {
        cache.targets.by(&IndexKey::holds(reason, release)).for_each(|it| add(to, TARGET, &it.meta.name));
    }
}

impl Triggers for CachedCheck {
    const IS_OPTIONAL: bool = true;

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        for check in old.into_iter().chain(new) {
            wake(cache, &check.release, to);
            // A Target may be about to say that it waits.
            if check.meta.name.namespace != check.release.namespace {
                crate::release::triggers::targets_of_release(cache, &check.release, to);
            }
        }
    }

    fn set_listing(cache: &mut Cache, namespace: Option<&Arc<str>>, listing: Listing, to: &mut Affected) {
        let has_changed = match listing {
            Listing::Done => cache.unlisted_checks.remove(&namespace.cloned()),
            Listing::Forbidden | Listing::Undefined => cache.unlisted_checks.insert(namespace.cloned()),
        };
        if has_changed {
            let waiting = cache.releases.iter().filter(|it| !it.status.get().open_checks.is_empty());
            waiting.for_each(|release| wake(cache, &release.meta.name, to));
        }
    }
}
