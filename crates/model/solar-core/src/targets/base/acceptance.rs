//! Sends the condition `Accepted` to ReleaseBindings.

use std::collections::HashMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::delivery::cause::Object;
use crate::naming::object::ObjectName;
use crate::release_binding::CachedReleaseBinding;
use crate::reporting::condition::{self, Status, Wanted};
use crate::reporting::event::NewEvent;
use crate::time::moment::Moment;
use crate::time::retry;

/// The condition `Accepted` that a ReleaseBinding should have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acceptance {
    /// The binding.
    pub binding: ObjectName,
    /// The condition.
    pub accepted: Wanted,
    /// The object that the user wrote, if the release is not installed.
    pub refused: Option<Object>,
    /// [`condition::content_hash`] of the condition.
    pub hash: u64,
    /// Whether the cached ReleaseBinding has it, or is being deleted.
    pub is_current: bool,
    /// Whether the cached ReleaseBinding needs it, and has no such condition yet.
    pub is_first: bool,
    /// When the binding was created, in seconds since 1970.
    pub created: i64,
}

impl Acceptance {
    pub(crate) fn new(binding: &CachedReleaseBinding, accepted: Wanted) -> Self {
        let at = Time(Timestamp::UNIX_EPOCH);
        let hash = condition::content_hash(&accepted.condition(binding.meta.generation, at));
        let is_current = hash == binding.accepted || binding.meta.terminating;
        let is_first = binding.accepted == 0 && !is_current;
        Self {
            binding: binding.meta.name.clone(),
            refused: (accepted.status == Status::False).then(|| binding.as_written()),
            accepted,
            hash,
            is_current,
            is_first,
            created: binding.created,
        }
    }

    /// Returns the event about a release that is not installed.
    pub fn event(&self) -> Option<NewEvent> {
        let note = format!("{}: {}", self.refused.as_ref()?, self.accepted.message);
        let note = condition::fit_text(&note, condition::MAX_NOTE);
        Some(NewEvent { warning: true, reason: "ReleaseNotAccepted", note })
    }
}

/// The conditions that a Target has sent to its ReleaseBindings recently.
///
/// If a binding does not show its condition, the condition is sent again after one second, then with backoff, because
/// another client may overwrite the status.
// A small hash map needs less memory than a tree. Nothing depends on its order.
#[derive(Debug, Default)]
pub struct SentAcceptances(HashMap<ObjectName, Sent>);

#[derive(Debug, Default)]
struct Sent {
    hash: u64,
    times: u32,
    /// The earliest time to send it again.
    again: Moment,
}

impl SentAcceptances {
    /// Returns the conditions to send now, each with whether it is new, and when to check again. Marks them as sent.
    /// `jitter` is in 0..1.
    pub fn due<'v>(
        &mut self,
        acceptances: &'v [Acceptance],
        now: Moment,
        jitter: f64,
    ) -> (Vec<(&'v Acceptance, bool)>, Option<Moment>) {
        self.0.retain(|_, sent| now < sent.again + retry::ACCEPTANCE.longest);
        let (mut due, mut next) = (Vec::new(), None);
        for acceptance in acceptances {
            // The cache may not show yet that another condition was sent last.
            let was_last = |sent: &Sent| sent.hash == acceptance.hash;
            if acceptance.is_current && self.0.get(&acceptance.binding).is_none_or(was_last) {
                continue;
            }
            let sent = self.0.entry(acceptance.binding.clone()).or_default();
            if sent.hash != acceptance.hash {
                *sent = Sent { hash: acceptance.hash, ..Sent::default() };
            }
            if now >= sent.again {
                due.push((acceptance, sent.times == 0));
                sent.again = now + retry::ACCEPTANCE.delay(sent.times, jitter);
                sent.times = sent.times.saturating_add(1);
            }
            next = next.into_iter().chain([sent.again]).min();
        }
        (due, next)
    }

    /// Returns whether a condition was sent to the binding of `acceptance`.
    pub(crate) fn has(&self, acceptance: &Acceptance) -> bool {
        self.0.contains_key(&acceptance.binding)
    }

    /// Returns whether the history can be dropped: no condition had to be sent twice.
    pub fn is_dispensable(&self) -> bool {
        !self.0.values().any(|sent| sent.times > 1)
    }
}
