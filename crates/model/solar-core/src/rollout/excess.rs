//! The words for failures beyond a budget: the cause first, and each Target once.

use crate::target_report::message::without_subject;

/// The failures that stop a stage.
pub(super) struct Excess {
    /// The failed Targets, as a list for people.
    pub targets: String,
    /// Why the stage allows no more.
    pub limit: String,
    /// The Target that `why` describes, if several have failed.
    pub example: Option<String>,
    /// The sentence about its failure.
    pub why: String,
}

impl Excess {
    fn cause(&self) -> String {
        let why = without_subject(&self.why).trim_end_matches('.');
        self.example.as_ref().map_or_else(|| why.to_owned(), |target| format!("on {target}: {why}"))
    }

    /// Returns a clause for the time of the stall.
    pub(super) fn present(&self) -> String {
        format!("it fails on {} ({}): {}", self.targets, self.limit, self.cause())
    }

    /// Returns the sentence that a withdrawal records.
    pub(super) fn past(&self) -> String {
        format!("It failed on {}: {}", self.targets, self.cause())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_target_is_named_once_and_a_withdrawal_records_the_past() {
        let excess = |targets: &str, example: Option<&str>| Excess {
            targets: targets.to_owned(),
            limit: "maxFailed: 0".to_owned(),
            example: example.map(str::to_owned),
            why: "It fails on the cluster: out of memory.".to_owned(),
        };
        assert_eq!(excess("f/a", None).present(), "it fails on f/a (maxFailed: 0): out of memory");
        assert_eq!(excess("f/a", None).past(), "It failed on f/a: out of memory");
        assert_eq!(excess("f/a, f/b", Some("f/a")).past(), "It failed on f/a, f/b: on f/a: out of memory");
    }
}
