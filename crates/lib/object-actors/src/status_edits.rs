//! Distinguishes an actor's own status writes from those of other clients, and limits how often it reacts to the
//! latter.
//!
//! The watch also reports an actor's own status writes. They need no reconcile.

use std::time::Duration;

use backoff::Backoff;
use tokio::time::Instant;

/// Delay after the first edit by another client, before the next one causes a reconcile.
const BASE: Duration = Duration::from_secs(1);
/// Longest such delay. After an equally long pause without edits, the delays start over.
const LONGEST: Duration = Duration::from_secs(300);
/// Maximum number of writes that are remembered until the watch shows them. A forgotten write costs one reconcile.
const REMEMBERED: usize = 16;

/// The versions of the object that the actor has written, and the version that the watch showed last.
///
/// Versions are compared only for equality, because they can decrease when etcd is restored from a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShownStatus {
    /// The versions of the actor's last writes, oldest first. The watch has shown at most the first one.
    own: Vec<Box<str>>,
    /// Whether the watch has not shown the actor's last write yet.
    is_behind: bool,
    /// The last version that the watch showed, unless the actor wrote it or a reconcile has started since.
    unknown: Option<Box<str>>,
}

impl ShownStatus {
    /// Records a write by this actor. The watch may already have shown it.
    pub fn wrote(&mut self, version: &str) {
        self.is_behind = self.unknown.as_deref() != Some(version);
        if !self.is_behind {
            self.unknown = None;
        }
        if self.own.len() == REMEMBERED {
            self.own.remove(0);
        }
        self.own.push(version.into());
    }

    /// Records that the watch shows a changed status.
    pub fn show(&mut self, version: &str) {
        match self.own.iter().position(|own| **own == *version) {
            Some(at) => {
                self.own.drain(..at);
                self.is_behind = self.own.len() > 1;
                self.unknown = None;
            }
            None => self.unknown = Some(version.into()),
        }
    }

    /// Returns whether the watch may still show a write by this actor.
    pub fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Returns whether another client may have written the status since the last reconcile.
    pub fn is_edited(&self) -> bool {
        self.unknown.is_some()
    }

    /// Records the start of a reconcile, which reads the current status. Returns whether that contains an edit.
    pub fn reconcile_starts(&mut self) -> bool {
        self.unknown.take().is_some()
    }
}

/// When an edit causes a reconcile: immediately at first, then with growing delays while edits continue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EditPace {
    /// Consecutive edits.
    in_a_row: u32,
    /// No edit causes a reconcile before this time.
    earliest: Option<Instant>,
}

impl EditPace {
    /// Returns until when the next edit has to wait.
    pub fn wait_until(&self, now: Instant) -> Option<Instant> {
        self.earliest.filter(|earliest| now < *earliest)
    }

    /// Returns whether earlier edits no longer matter.
    pub fn is_forgotten(&self, now: Instant) -> bool {
        self.earliest.is_none_or(|earliest| now >= earliest + LONGEST)
    }

    /// Returns the number of consecutive edits.
    pub fn in_a_row(&self, now: Instant) -> u32 {
        if self.is_forgotten(now) { 0 } else { self.in_a_row }
    }

    /// Records that a reconcile has read an edit, whatever caused the reconcile.
    pub fn saw_edit(&mut self, now: Instant, jitter: f64) {
        if self.is_forgotten(now) {
            self.in_a_row = 0;
        }
        self.earliest = Some(now + Backoff { first: BASE, longest: LONGEST }.delay(self.in_a_row, jitter));
        self.in_a_row = self.in_a_row.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_writes_are_no_edits_whichever_comes_first() {
        let mut status = ShownStatus::default();
        status.show("7");
        assert!(status.is_edited(), "nothing is known of 7");
        status.wrote("7");
        assert!(!status.is_edited());
        status.wrote("8");
        status.wrote("9");
        for version in ["8", "9", "9"] {
            status.show(version);
            assert!(!status.is_edited(), "{version}");
        }
        status.show("10");
        assert!(status.is_edited());
        assert!(status.reconcile_starts());
        assert!(!status.is_edited(), "the reconcile has seen it");
        assert!(!status.reconcile_starts(), "there is nothing new");
    }

    #[test]
    fn an_own_write_after_an_edit_has_seen_it() {
        let mut status = ShownStatus::default();
        status.wrote("9");
        status.show("8");
        status.show("9");
        assert!(!status.is_edited());
    }

    #[test]
    fn an_edit_is_noticed_whatever_its_version_is() {
        let mut status = ShownStatus::default();
        for version in ["700", "800"] {
            status.wrote(version);
            status.show(version);
        }
        status.show("900");
        assert!(status.reconcile_starts());
        // etcd was restored from a backup: to an earlier own write, and with lower versions from then on.
        for version in ["700", "701", "702", "not a number"] {
            status.show(version);
            assert!(status.reconcile_starts(), "{version}");
        }
        status.wrote("703");
        status.show("703");
        assert!(!status.is_edited());
    }

    #[test]
    fn a_bounded_number_of_own_writes_is_remembered() {
        let mut status = ShownStatus::default();
        for version in 0..1_000 {
            status.wrote(&version.to_string());
        }
        status.show("999");
        assert!(!status.is_edited());
        status.show("100");
        assert!(status.is_edited(), "one reconcile too many is better than one too few");
    }

    #[test]
    fn reactions_to_a_persistent_writer_slow_down_until_it_pauses() {
        let seconds = Duration::from_secs;
        let mut pace = EditPace::default();
        let mut now = Instant::now();
        for wait in [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300] {
            assert_eq!(pace.wait_until(now), None, "{wait}");
            pace.saw_edit(now, 0.0);
            assert_eq!(pace.wait_until(now), Some(now + seconds(wait)), "{wait}");
            now += seconds(wait);
        }
        // The last delay is over. A pause takes five more minutes.
        now += seconds(299);
        assert!(!pace.is_forgotten(now));
        pace.saw_edit(now, 0.0);
        assert_eq!(pace.wait_until(now), Some(now + seconds(300)));
        now += seconds(600);
        assert!(pace.is_forgotten(now));
        pace.saw_edit(now, 0.0);
        assert_eq!(pace.wait_until(now), Some(now + seconds(1)));
    }
}
