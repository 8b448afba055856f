//! A number of Targets, as a count or as a percentage.

use std::fmt;
use std::str::FromStr;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// A number of Targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Share {
    /// So many.
    Count(usize),
    /// So many of a hundred.
    Percent(usize),
}

impl Share {
    /// Parses a field. Returns `None` for a negative count, and for text that is not a percentage up to 100.
    pub fn parse(value: &IntOrString) -> Option<Self> {
        match value {
            IntOrString::Int(count) => usize::try_from(*count).ok().map(Self::Count),
            IntOrString::String(text) => {
                text.strip_suffix('%')?.parse().ok().filter(|percent| *percent <= 100).map(Self::Percent)
            }
        }
    }

    /// Returns the share of `total`, rounded down.
    pub fn of(self, total: usize) -> usize {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => total * percent / 100,
        }
    }
}

impl FromStr for Share {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let value = text.parse().map_or_else(|_| IntOrString::String(text.to_owned()), IntOrString::Int);
        Self::parse(&value).ok_or("is neither a count nor 0% to 100%")
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_a_count_or_a_percentage_that_is_rounded_down() {
        for (text, of_15) in [
            ("0", Some(0)),
            ("20", Some(20)),
            ("10%", Some(1)),
            ("100%", Some(15)),
            ("101%", None),
            ("-1", None),
            ("1.5", None),
            ("two", None),
            ("", None),
        ] {
            let share = text.parse::<Share>().ok();
            assert_eq!(share.map(|it| it.of(15)), of_15, "{text}");
            assert!(share.is_none_or(|it| it.to_string() == text));
        }
    }
}
