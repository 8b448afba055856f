//! The Targets that have changed lately. With it, a Release updates its counts without visiting all of its Targets.

use std::collections::{BTreeSet, VecDeque};

use crate::naming::object::ObjectName;

/// The most changes that are kept.
const CAPACITY: usize = 16_384;

/// Names the Target for each recent change of a Target, or of its report, bindings or tasks.
#[derive(Debug, Default)]
pub struct Journal {
    recent: VecDeque<ObjectName>,
    /// The number of all changes so far.
    end: usize,
}

/// How far a reader has read the journal.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bookmark(Option<usize>);

impl Journal {
    /// Notes a change. Without readers it keeps no names.
    pub(crate) fn note(&mut self, target: &ObjectName, has_readers: bool) {
        self.end += 1;
        if !has_readers {
            self.recent = VecDeque::new();
            return;
        }
        if self.recent.len() == CAPACITY {
            self.recent.pop_front();
        }
        self.recent.push_back(target.clone());
    }

    /// Returns the Targets that have changed since `bookmark`, and moves it to the end. Returns `None` if the reader must
    /// visit all of its Targets: the changes are no longer known, or there are more than `most`.
    pub(crate) fn read(&self, bookmark: &mut Bookmark, most: usize) -> Option<BTreeSet<ObjectName>> {
        let count = self.end - bookmark.0.replace(self.end)?;
        let first = self.recent.len().checked_sub(count).filter(|_| count <= most)?;
        Some(self.recent.range(first..).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_the_changes_since_its_bookmark_unless_some_are_lost() {
        // The changes since the last read, whether they were kept, the reader's limit, and the result.
        let table = [
            (0, true, 0, Some(0)),
            (3, true, 3, Some(3)),
            (4, true, 3, None),
            (1, false, 3, None),
            (CAPACITY, true, usize::MAX, Some(CAPACITY)),
            (CAPACITY + 1, true, usize::MAX, None),
        ];
        let (mut journal, mut bookmark) = (Journal::default(), Bookmark::default());
        assert_eq!(journal.read(&mut bookmark, 9), None);
        for (changes, has_readers, most, expected) in table {
            for at in 0..changes {
                journal.note(&ObjectName::new("n", at.to_string()), has_readers);
            }
            assert_eq!(journal.read(&mut bookmark, most).map(|names| names.len()), expected, "{changes}");
        }
    }
}
