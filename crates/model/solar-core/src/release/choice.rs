//! Which of the versions in its range a Release gets. The rules are the same for OCI registries and Helm repositories.

/// What is known about a version in the range.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    /// Whether the repository no longer lists it.
    pub is_gone: bool,
    pub reputation: Reputation,
    /// Whether Targets have it.
    pub runs: bool,
}

/// What rollouts have shown about a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reputation {
    Clean,
    /// It was withdrawn with the revision that introduced it.
    Withdrawn,
    /// Together with the rest of the spec, it is the current revision, which is withdrawn.
    Failed,
    /// Together with the rest of the spec, it is a withdrawn revision whose settings have passed no stage.
    FailedWithSettings,
}

/// How far the range asks for withdrawn versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Demand {
    /// It leaves the choice to the controller.
    Open,
    /// It excludes the stable version, so a person wants one of the others.
    LeavesStable,
    /// It names one version.
    Names,
}

/// Returns the position of the chosen one among the `candidates`, which are sorted with the highest first.
pub(super) fn choose(candidates: &[Candidate], demand: Demand) -> Option<usize> {
    let first = |is_it: &dyn Fn(&Candidate) -> bool| candidates.iter().position(is_it);
    // A failed version stays until a higher one appears, so that the Release shows the failure.
    let is_allowed = |it: &Candidate| it.reputation != Reputation::Withdrawn || demand == Demand::Names;
    let is_offered = |it: &Candidate| !it.is_gone || it.runs && it.reputation != Reputation::Failed;
    // Any other version would be rolled out with the settings that were undone.
    first(&|it| it.reputation == Reputation::FailedWithSettings)
        .or_else(|| first(&|it| is_allowed(it) && is_offered(it)))
        .or_else(|| first(&is_allowed))
        .or_else(|| first(&|_| demand == Demand::LeavesStable))
}

#[cfg(test)]
mod tests {
    use super::Demand::{LeavesStable, Names, Open};
    use super::*;

    fn candidate(words: &str) -> Candidate {
        let has = |word: &str| words.split(' ').any(|it| it == word);
        let records = [
            ("withdrawn", Reputation::Withdrawn),
            ("failed", Reputation::Failed),
            ("failed-with-settings", Reputation::FailedWithSettings),
        ];
        Candidate {
            is_gone: has("gone"),
            reputation: records
                .into_iter()
                .find(|(word, _)| has(word))
                .map_or(Reputation::Clean, |(_, it)| it),
            runs: has("runs"),
        }
    }

    #[test]
    fn the_highest_version_is_chosen_that_is_neither_a_step_back_nor_known_to_fail() {
        for (candidates, demand, expected) in [
            (&[][..], Open, None),
            (&["new", "runs"], Open, Some(0)),
            (&["gone", "runs"], Open, Some(1)),
            (&["gone runs", "listed"], Open, Some(0)),
            (&["new", "gone runs"], Open, Some(0)),
            (&["gone"], Open, Some(0)),
            (&["withdrawn", "runs"], Open, Some(1)),
            (&["withdrawn runs", "runs"], Open, Some(1)),
            (&["withdrawn"], Open, None),
            (&["withdrawn"], LeavesStable, Some(0)),
            (&["withdrawn", "listed"], LeavesStable, Some(1)),
            (&["withdrawn"], Names, Some(0)),
            (&["failed", "runs"], Open, Some(0)),
            (&["new", "failed", "runs"], Open, Some(0)),
            (&["failed gone runs", "new", "runs"], Open, Some(1)),
            (&["failed gone"], LeavesStable, Some(0)),
            (&["new", "failed-with-settings", "runs"], Open, Some(1)),
            (&["failed-with-settings gone", "runs"], Open, Some(0)),
        ] {
            let all: Vec<_> = candidates.iter().map(|words| candidate(words)).collect();
            assert_eq!(choose(&all, demand), expected, "{candidates:?} {demand:?}");
        }
    }
}
