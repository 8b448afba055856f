//! Why a chart was not built.

use std::fmt;

/// Why a chart was not built. Each variant has a sentence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unbuilt {
    /// No machine could build it.
    Faulty(String),
    /// This machine lacks a program, or cannot reach a dependency or a base.
    OutOfReach(String),
}

impl Unbuilt {
    /// Changes the sentence.
    pub(crate) fn map(self, reword: impl FnOnce(String) -> String) -> Self {
        match self {
            Self::Faulty(why) => Self::Faulty(reword(why)),
            Self::OutOfReach(why) => Self::OutOfReach(reword(why)),
        }
    }

    /// Puts `place` before the sentence.
    pub(crate) fn at(self, place: &str) -> Self {
        self.map(|why| format!("{place}: {why}"))
    }
}

impl From<String> for Unbuilt {
    fn from(why: String) -> Self {
        Self::Faulty(why)
    }
}

impl fmt::Display for Unbuilt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Faulty(why) | Self::OutOfReach(why)) = self;
        f.write_str(why)
    }
}

/// Marks each of `errors` as a fault of the files.
pub(crate) fn faults(errors: Vec<String>) -> Vec<Unbuilt> {
    errors.into_iter().map(Unbuilt::Faulty).collect()
}
