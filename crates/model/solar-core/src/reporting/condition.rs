//! Setting and comparing conditions, and fitting their texts to the API server's limits.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

/// The longest message of a condition, in bytes. The API server refuses longer ones.
pub const MAX_MESSAGE: usize = 32_768;
/// The longest note of an event, in bytes.
pub const MAX_NOTE: usize = 1_024;

/// Marks the end of a truncated text.
const CUT: &str = "...";

/// The status of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The condition holds.
    True,
    /// The condition does not hold.
    False,
    /// It is not known whether the condition holds.
    Unknown,
}

impl Status {
    /// Returns the status as it is written in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

/// A condition as it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Type of the condition.
    pub type_: &'static str,
    /// Status of the condition.
    pub status: Status,
    /// Reason: a word of a closed set.
    pub reason: &'static str,
    /// Message for people. It is truncated to [`MAX_MESSAGE`] when the condition is set.
    pub message: String,
}

impl Wanted {
    /// A condition with status True.
    pub fn yes(type_: &'static str, reason: &'static str, message: impl Into<String>) -> Self {
        Self { type_, status: Status::True, reason, message: message.into() }
    }

    /// A condition with status False.
    pub fn no(type_: &'static str, reason: &'static str, message: impl Into<String>) -> Self {
        Self { type_, status: Status::False, reason, message: message.into() }
    }

    /// A condition with status Unknown.
    pub fn unknown(type_: &'static str, reason: &'static str, message: impl Into<String>) -> Self {
        Self { type_, status: Status::Unknown, reason, message: message.into() }
    }

    /// Returns the API object for an object of this `generation`.
    pub fn condition(&self, generation: i64, since: Time) -> Condition {
        Condition {
            last_transition_time: since,
            message: fit_message(&self.message),
            observed_generation: Some(generation),
            reason: self.reason.to_owned(),
            status: self.status.as_str().to_owned(),
            type_: self.type_.to_owned(),
        }
    }
}

/// Replaces the condition of the same type, or appends `wanted`.
///
/// `lastTransitionTime` becomes `now` only if the status changes. Conditions of other types keep their place and
/// content.
pub fn set(conditions: &mut Vec<Condition>, wanted: &Wanted, generation: i64, now: Timestamp) {
    put(conditions, wanted.condition(generation, Time(now)));
}

/// Like [`set`], for a condition that exists already. Its `lastTransitionTime` only counts if the status changes.
pub fn put(conditions: &mut Vec<Condition>, mut condition: Condition) {
    let Some(old) = conditions.iter_mut().find(|old| old.type_ == condition.type_) else {
        return conditions.push(condition);
    };
    if old.status == condition.status {
        condition.last_transition_time = old.last_transition_time.clone();
    }
    *old = condition;
}

/// Returns `stored` with every condition of `wanted` set, or `None` if nothing but times would change.
pub fn updated(
    stored: &[Condition],
    wanted: &[Wanted],
    generation: i64,
    now: Timestamp,
) -> Option<Vec<Condition>> {
    let mut conditions = stored.to_vec();
    for wanted in wanted {
        set(&mut conditions, wanted, generation, now);
    }
    (!same(&conditions, stored)).then_some(conditions)
}

/// Returns the condition of `type_`.
pub fn find<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == type_)
}

/// Returns whether the condition of `type_` is True.
pub fn is_true(conditions: &[Condition], type_: &str) -> bool {
    find(conditions, type_).is_some_and(|condition| condition.status == Status::True.as_str())
}

/// Returns whether two lists are equal apart from their times. A new time alone is not worth a write.
pub fn same(a: &[Condition], b: &[Condition]) -> bool {
    a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_condition(a, b))
}

fn same_condition(a: &Condition, b: &Condition) -> bool {
    a.type_ == b.type_
        && a.status == b.status
        && a.reason == b.reason
        && a.message == b.message
        && a.observed_generation == b.observed_generation
}

/// Returns the conditions without their messages.
pub fn without_messages(conditions: &[Condition]) -> Vec<Condition> {
    let without = |condition: &Condition| Condition { message: String::new(), ..condition.clone() };
    conditions.iter().map(without).collect()
}

/// Returns a hash of `condition` without its time.
pub fn content_hash(condition: &Condition) -> u64 {
    let Condition { type_, status, reason, message, observed_generation, .. } = condition;
    let mut hasher = DefaultHasher::new();
    (type_, status, reason, message, observed_generation).hash(&mut hasher);
    hasher.finish()
}

/// Truncates `message` to the length that a condition may have.
pub fn fit_message(message: &str) -> String {
    fit_text(message, MAX_MESSAGE)
}

/// Truncates `text` to `limit` bytes and marks the end with `...`. No character is split.
pub fn fit_text(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(limit.saturating_sub(CUT.len()));
    let cut = &CUT[..CUT.len().min(limit)];
    format!("{}{cut}", &text[..end])
}
