//! What the controller must know by now, and what it may still believe.

/// Seconds on a clock that stands still while the controller is down or recovers from faults.
pub type Moment = u64;

/// The controller has noticed a change after this time, and has finished what it began before.
pub const REACTION: Moment = 8;

/// Returns whether the controller must have reacted to something that happened at `since`.
pub fn is_known(since: Moment, now: Moment) -> bool {
    since + REACTION <= now
}

/// A value with its earlier ones.
#[derive(Debug)]
pub struct Recent<T> {
    value: T,
    since: Moment,
    /// Each with the moment at which it was replaced.
    earlier: Vec<(T, Moment)>,
}

impl<T: Copy + PartialEq> Recent<T> {
    pub fn new(value: T, since: Moment) -> Self {
        Self { value, since, earlier: Vec::new() }
    }

    pub fn set(&mut self, value: T, now: Moment) {
        if value != self.value {
            self.earlier.push((self.value, now));
            (self.value, self.since) = (value, now);
        }
    }

    pub fn get(&self) -> T {
        self.value
    }

    pub fn since(&self) -> Moment {
        self.since
    }

    /// Returns the value, if the controller cannot act on another one.
    pub fn sure(&self, now: Moment) -> Option<T> {
        is_known(self.since, now).then_some(self.value)
    }

    /// Returns the values that the controller may act on.
    pub fn possible(&self, now: Moment) -> impl Iterator<Item = T> {
        let earlier = self.earlier.iter().rev().take_while(move |(_, until)| !is_known(*until, now));
        std::iter::once(self.value).chain(earlier.map(|(value, _)| *value))
    }

    /// Returns when the last `value` began, if it was replaced just now, or else `now`.
    pub fn may_be_since(&self, value: T, now: Moment) -> Moment {
        match &self.earlier[..] {
            [.., (_, began), (last, until)] if *last == value && !is_known(*until, now) => *began,
            _ => now,
        }
    }

    pub fn may_be(&self, value: T, now: Moment) -> bool {
        self.possible(now).any(|it| it == value)
    }
}
