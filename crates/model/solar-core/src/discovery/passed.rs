//! The tags that a scan passes over without reading them.

use crate::reporting::condition::fit_text;
use crate::reporting::escape;
use crate::reporting::wording::and_more;

/// The tags of each sort that a message names.
const MAX_NAMED: usize = 5;
/// No valid repository and tag are longer.
const MAX_NAME: usize = 384;

/// A number of tags, and the first of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Sample {
    count: usize,
    names: Vec<String>,
}

impl Sample {
    pub(super) fn of(tags: impl ExactSizeIterator<Item = String>) -> Self {
        let count = tags.len();
        Self {
            count,
            names: tags.take(MAX_NAMED).map(|tag| escape::line(&fit_text(&tag, MAX_NAME))).collect(),
        }
    }

    /// Returns a sentence about the tags in all `samples`, after a full stop. It is empty if there are none.
    pub(super) fn sentence<'a>(what: &str, samples: impl Iterator<Item = &'a Self> + Clone) -> String {
        let count: usize = samples.clone().map(|sample| sample.count).sum();
        let names: Vec<_> =
            samples.flat_map(|sample| &sample.names).take(MAX_NAMED).map(String::as_str).collect();
        if count == 0 { String::new() } else { format!(". {what}: {}", and_more(&names, count)) }
    }
}

/// The tags of one repository that are not read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Passed {
    /// The versions outside the range, the highest first.
    pub outside: Sample,
    /// The tags that are not versions.
    pub others: Sample,
}
