//! Versions in tags, and ranges in the syntax of Helm and Flux.

use semver::{Comparator, Op, Prerelease, Version};

/// Parses a version with an optional `v` and an optional patch number.
pub(super) fn version(text: &str) -> Option<Version> {
    let text = text.strip_prefix('v').unwrap_or(text);
    let (numbers, rest) = text.split_at(text.find(['-', '+']).unwrap_or(text.len()));
    let patch = if numbers.matches('.').count() == 1 { ".0" } else { "" };
    format!("{numbers}{patch}{rest}").parse().ok()
}

/// A range of versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range(Vec<Vec<Bound>>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Bound {
    comparator: Comparator,
    is_negated: bool,
}

impl Bound {
    /// Returns `None` for `*`.
    fn parse(operator: &str, written: &str) -> Result<Option<Self>, semver::Error> {
        let written = written.strip_prefix('v').unwrap_or(written);
        let parts = written.split('.').take_while(|part| !["x", "X", "*"].contains(part));
        let number = parts.collect::<Vec<_>>().join(".");
        if number.is_empty() && !written.is_empty() && ["", "=", ">="].contains(&operator) {
            return Ok(None);
        }
        // Without an operator, Cargo's syntax would mean `^`.
        let plain = if ["", "!="].contains(&operator) { "=" } else { operator };
        Ok(Some(Self { comparator: format!("{plain}{number}").parse()?, is_negated: operator == "!=" }))
    }

    fn allows(&self, version: &Version) -> bool {
        let Comparator { op, major, minor, patch, pre } = &self.comparator;
        let is_same_release =
            (*major, *minor, *patch) == (version.major, Some(version.minor), Some(version.patch));
        let allows = if is_same_release && pre.is_empty() && !version.pre.is_empty() {
            matches!(op, Op::Less | Op::LessEq)
        } else {
            // Cargo's rules would refuse the pre-releases of all other versions.
            let pre = if is_same_release { version.pre.clone() } else { Prerelease::EMPTY };
            self.comparator.matches(&Version { pre, ..version.clone() })
        };
        allows != self.is_negated
    }
}

impl Range {
    /// Parses alternatives that `||` separates. Each has bounds that spaces or commas separate.
    pub fn parse(text: &str) -> Result<Self, String> {
        let alternatives = text.split("||").map(|alternative| {
            let alternative = alternative
                .split_once(" - ")
                .map_or_else(|| alternative.to_owned(), |(low, high)| format!(">={low} <={high}"));
            let mut words =
                alternative.split([' ', ',', '\t', '\n']).filter(|word| !word.is_empty()).peekable();
            words.peek()?;
            let mut bounds = Vec::new();
            while let Some(word) = words.next() {
                let written = word.trim_start_matches(['<', '>', '=', '!', '~', '^']);
                let operator = &word[..word.len() - written.len()];
                bounds.extend(
                    Bound::parse(operator, if written.is_empty() { words.next()? } else { written }).ok()?,
                );
            }
            Some(bounds)
        });
        let wrong =
            || format!("{text:?} is not a range of versions: write it like 6.x, ^1.2.3 or >=1.2.0 <2.0.0");
        alternatives.collect::<Option<_>>().map(Self).ok_or_else(wrong)
    }

    /// Returns whether `version` is in the range. A pre-release needs a bound with a pre-release, such as `>=1.0.0-0`.
    pub fn contains(&self, version: &Version) -> bool {
        self.0.iter().any(|bounds| {
            (version.pre.is_empty() || bounds.iter().any(|bound| !bound.comparator.pre.is_empty()))
                && bounds.iter().all(|bound| bound.allows(version))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_mean_what_they_mean_to_helm() {
        let all = "0.9.0 1.0.0-rc.1 v1.0.0 1.2 1.2.3+b 1.3.0-a 2.0.0 latest 7 sha256-0.sig";
        for (range, expected) in [
            ("*", "0.9.0 v1.0.0 1.2 1.2.3+b 2.0.0"),
            ("1.0.0", "v1.0.0"),
            ("1.x", "v1.0.0 1.2 1.2.3+b"),
            ("v1.2", "1.2 1.2.3+b"),
            ("^1.2.1", "1.2.3+b"),
            ("~1.0", "v1.0.0"),
            (">= 1.2, < 2", "1.2 1.2.3+b"),
            (">=1 <2 !=1.2.0", "v1.0.0 1.2.3+b"),
            ("<1 || 2.*", "0.9.0 2.0.0"),
            ("1.0.0 - 1.2.0", "v1.0.0 1.2"),
            (">=1.0.0-0 <2.0.0", "1.0.0-rc.1 v1.0.0 1.2 1.2.3+b 1.3.0-a"),
            (">0.9.0-0 <1.0.0", "0.9.0 1.0.0-rc.1"),
        ] {
            let parsed = Range::parse(range).unwrap();
            let found: Vec<_> =
                all.split(' ').filter(|it| version(it).is_some_and(|it| parsed.contains(&it))).collect();
            assert_eq!(found.join(" "), expected, "{range}");
        }
        for wrong in ["", "latest", ">=", "1 ||", "=>1", "<*", "1.2.3.4"] {
            assert!(Range::parse(wrong).is_err(), "{wrong}");
        }
    }
}
