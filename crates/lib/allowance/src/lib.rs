//! The memory that one piece of work may use.
//!
//! Code that reads foreign input estimates what it is about to allocate, and asks its [`Allowance`] first. A refusal is an
//! ordinary error of that code. The owner of the allowance sees from [`Allowance::wanted`] whether more memory would help.
//!
//! ```
//! let allowance = allowance::Allowance::new(1 << 20, "make it smaller");
//! assert!(allowance.take(600_000).is_ok());
//! assert_eq!(allowance.take(600_000).unwrap_err().to_string(), "it needs more than 1 MiB of memory: make it smaller");
//! assert_eq!(allowance.wanted(), Some(1_200_000));
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// A number of bytes, which its clones share. The default has no limit.
#[derive(Clone, Debug, Default)]
pub struct Allowance(Option<Arc<Account>>);

#[derive(Debug)]
struct Account {
    limit: usize,
    advice: &'static str,
    taken: AtomicUsize,
    /// The highest total that was refused, or 0.
    wanted: AtomicUsize,
}

/// Work needs more memory than its allowance has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exceeded {
    limit: usize,
    advice: &'static str,
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "it needs more than {} MiB of memory: {}", self.limit >> 20, self.advice)
    }
}

impl std::error::Error for Exceeded {}

impl From<Exceeded> for String {
    fn from(exceeded: Exceeded) -> Self {
        exceeded.to_string()
    }
}

impl Allowance {
    /// Allows `limit` bytes. `advice` ends the message of a refusal.
    pub fn new(limit: usize, advice: &'static str) -> Self {
        Self(Some(Arc::new(Account { limit, advice, taken: 0.into(), wanted: 0.into() })))
    }

    /// Returns whether it has a limit. Without one, nothing needs to be estimated.
    pub fn is_limited(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the bytes that are not taken.
    pub fn left(&self) -> usize {
        self.0.as_ref().map_or(usize::MAX, |it| it.limit.saturating_sub(it.taken.load(Relaxed)))
    }

    /// Asks for `bytes` that are freed before the next question.
    pub fn check(&self, bytes: usize) -> Result<(), Exceeded> {
        let Some(account) = self.0.as_ref().filter(|_| bytes > self.left()) else { return Ok(()) };
        account.wanted.fetch_max(account.taken.load(Relaxed).saturating_add(bytes), Relaxed);
        Err(Exceeded { limit: account.limit, advice: account.advice })
    }

    /// Asks for `bytes` that stay until the work ends.
    pub fn take(&self, bytes: usize) -> Result<(), Exceeded> {
        self.check(bytes)?;
        if let Some(account) = &self.0 {
            account.taken.fetch_add(bytes, Relaxed);
        }
        Ok(())
    }

    /// Notes that a limit which was derived from [`Self::left`] has turned out too low. Fails unless there is no limit.
    pub fn exceed(&self) -> Result<(), Exceeded> {
        self.check(self.left().saturating_add(1))
    }

    /// Returns the least that the work needs, if something was refused.
    pub fn wanted(&self) -> Option<usize> {
        Some(self.0.as_ref()?.wanted.load(Relaxed)).filter(|wanted| *wanted > 0)
    }
}

/// Returns an upper bound for the keys and values in YAML or JSON, without parsing it. Aliases are not resolved.
pub fn most_nodes(text: &[u8]) -> usize {
    let is_item = |pair: &&[u8]| pair[0] == b'-' && pair[1].is_ascii_whitespace();
    // Each of these can bring a key and a value.
    let marks = text.iter().filter(|byte| b",:[{?".contains(byte)).count();
    2 + 2 * marks + text.windows(2).filter(is_item).count()
}

/// Returns whether YAML may have aliases, so that its text says little about its size.
pub fn may_have_aliases(text: &[u8]) -> bool {
    // An alias has the name of an anchor, so both names begin with the same byte.
    let initials = |mark| text.windows(2).filter(move |pair| pair[0] == mark).map(|pair| pair[1]);
    let anchors: BTreeSet<u8> = initials(b'&').filter(|byte| !byte.is_ascii_whitespace()).collect();
    initials(b'*').any(|initial| anchors.contains(&initial))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_taken_adds_up_and_a_refusal_takes_nothing() {
        let allowance = Allowance::new(10, "");
        let answers = [allowance.check(9), allowance.take(9), allowance.clone().take(5), allowance.check(1)];
        assert_eq!(answers.map(|it| it.is_ok()), [true, true, false, true]);
        assert_eq!((allowance.left(), allowance.wanted()), (1, Some(14)));
        assert!(allowance.exceed().is_err() && Allowance::default().exceed().is_ok());
    }

    #[test]
    fn ampersands_and_asterisks_in_ordinary_text_are_no_aliases() {
        for (text, expected) in [
            ("a: &x 1\nb: *x", true),
            (r#"{"a":&ä 1,"b":*ä}"#, true),
            ("cron: '*/5 * * * *'\nurl: http://a?b=1&c=2", false),
            ("description: Logs & metrics\nversion: 1.*\n", false),
        ] {
            assert_eq!(may_have_aliases(text.as_bytes()), expected, "{text}");
        }
    }

    #[test]
    fn no_text_has_more_nodes_than_estimated() {
        for (text, nodes) in
            [("a", 1), ("a: b", 3), ("{a,b,c}", 7), ("- - - a", 4), ("[a: b,c: d]", 7), ("? a", 3)]
        {
            assert!((nodes..=nodes + 4).contains(&most_nodes(text.as_bytes())), "{text}");
        }
    }
}
