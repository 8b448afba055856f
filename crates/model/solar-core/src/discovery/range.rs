//! Versions in tags, and ranges of them, as Helm reads both.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use semver::{BuildMetadata, Prerelease, Version};

/// Parses a version. It may have a `v` and leading zeros, and may lack its minor and patch numbers.
pub fn version(text: &str) -> Option<Version> {
    partial(text, &[]).map(|(version, _)| version)
}

/// How the build metadata begins with which `build` names the content of a chart.
const CONTENT: &str = "content.";

/// Returns `base` with the `hash` of a chart's content as its build metadata.
pub fn content_version(base: &Version, hash: &str) -> String {
    format!("{}+{CONTENT}{hash}", Version { build: BuildMetadata::EMPTY, ..base.clone() })
}

/// Returns whether `version` is a [`content_version`].
pub fn names_content(version: &Version) -> bool {
    let hash = version.build.strip_prefix(CONTENT);
    hash.is_some_and(|hash| hash.len() >= 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Returns a version, and how many of its numbers come before the first of the `wildcards` or the end.
fn partial(text: &str, wildcards: &[&str]) -> Option<(Version, usize)> {
    let text = text.strip_prefix('v').unwrap_or(text);
    let (text, build) = text.split_once('+').map_or((text, None), |(text, build)| (text, Some(build)));
    let (text, pre) = text.split_once('-').map_or((text, None), |(text, pre)| (text, Some(pre)));
    let parts: Vec<_> = text.split('.').collect();
    let is_valid = |part: &&str| wildcards.contains(part) || part.bytes().all(|byte| byte.is_ascii_digit());
    if parts.len() > 3 || !parts.iter().all(is_valid) || [pre, build].contains(&Some("")) {
        return None;
    }
    let given = parts.iter().take_while(|part| !wildcards.contains(part));
    let numbers: Vec<u64> = given.map(|part| part.parse().ok()).collect::<Option<_>>()?;
    let [major, minor, patch] = [0, 1, 2].map(|at| numbers.get(at).copied().unwrap_or_default());
    let pre = Prerelease::new(pre.unwrap_or_default()).ok()?;
    let build = BuildMetadata::new(build.unwrap_or_default()).ok()?;
    Some((Version { major, minor, patch, pre, build }, numbers.len()))
}

/// A range of versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    alternatives: Vec<Vec<Bound>>,
    /// The range as it was written.
    text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Is,
    IsNot,
    Above,
    From,
    Below,
    UpTo,
    Tilde,
    Caret,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Bound {
    operator: Operator,
    /// The version, with zeros for the numbers that are left open.
    base: Version,
    /// How many numbers are given.
    given: usize,
}

impl Bound {
    fn parse(operator: &str, written: &str) -> Option<Self> {
        let operator = match operator {
            "" | "=" => Operator::Is,
            "!=" => Operator::IsNot,
            ">" => Operator::Above,
            ">=" | "=>" => Operator::From,
            "<" => Operator::Below,
            "<=" | "=<" => Operator::UpTo,
            "~" | "~>" => Operator::Tilde,
            "^" => Operator::Caret,
            _ => return None,
        };
        partial(written, &["x", "X", "*"]).map(|(base, given)| Self { operator, base, given })
    }

    /// Returns whether it asks for one build of a version.
    fn names_build(&self) -> bool {
        self.operator == Operator::Is && !self.base.build.is_empty()
    }

    /// Has Helm's results even where they surprise, such as `~0.0.0` for all versions, and `<=*` for 0.0.x. But build
    /// metadata only equals itself, because it may name any commit.
    fn allows(&self, version: &Version) -> bool {
        let Self { operator, base, given } = self;
        let [own, other] = [base, version].map(|it| [it.major, it.minor, it.patch]);
        let first = |count: usize| other[..count].cmp(&own[..count]);
        let whole = version.cmp_precedence(base);
        match (operator, *given) {
            (Operator::Is, _) if !base.build.is_empty() => version == base,
            (Operator::IsNot, _) if !base.build.is_empty() => version != base,
            (Operator::Is, 3) => whole.is_eq(),
            (Operator::Is | Operator::Tilde, 0 | 3) if own == [0; 3] => whole.is_ge(),
            (Operator::Is | Operator::Tilde, given) => whole.is_ge() && first(given.min(2)).is_eq(),
            (Operator::Caret, given) => {
                let is_fixed = |count: &usize| *count == given || own[count - 1] > 0;
                whole.is_ge() && first((1..3).find(is_fixed).unwrap_or(3)).is_eq()
            }
            (Operator::IsNot, 1) => first(1).is_ne(),
            (Operator::IsNot, 2) => first(2).is_ne() || version.pre != base.pre,
            (Operator::IsNot, _) => whole.is_ne(),
            (Operator::Above, given @ (1 | 2)) => first(given) == Ordering::Greater,
            (Operator::Above, _) => whole.is_gt(),
            (Operator::From, _) => whole.is_ge(),
            (Operator::Below, _) => whole.is_lt(),
            (Operator::UpTo, 3) => whole.is_le(),
            (Operator::UpTo, 1) => first(1).is_le(),
            (Operator::UpTo, _) => first(2).is_le(),
        }
    }
}

/// Parses bounds that spaces or commas separate. `A - B` stands for `>=A <=B`.
fn bounds(text: &str) -> Option<Vec<Bound>> {
    let mut words =
        text.split(|it: char| it == ',' || it.is_whitespace()).filter(|it| !it.is_empty()).peekable();
    words.peek()?;
    let mut bounds = Vec::new();
    while let Some(word) = words.next() {
        if words.next_if_eq(&"-").is_some() {
            bounds.extend([Bound::parse(">=", word)?, Bound::parse("<=", words.next()?)?]);
            continue;
        }
        let written = word.trim_start_matches(['<', '>', '=', '!', '~', '^']);
        let operator = &word[..word.len() - written.len()];
        bounds.push(Bound::parse(operator, if written.is_empty() { words.next()? } else { written })?);
    }
    Some(bounds)
}

impl Range {
    /// Parses alternatives that `||` separates.
    pub fn parse(text: &str) -> Result<Self, String> {
        let wrong =
            || format!("{text:?} is not a range of versions: write it like 6.x, ^1.2.3 or >=1.2.0 <2.0.0");
        let alternatives = text.split("||").map(bounds).collect::<Option<_>>().ok_or_else(wrong)?;
        Ok(Self { alternatives, text: text.to_owned() })
    }

    /// Returns whether `version` is in the range. A pre-release needs a bound with a pre-release, such as `>=1.0.0-0`.
    /// A [`content_version`] must be named, because the highest of several would be an arbitrary commit.
    pub fn contains(&self, version: &Version) -> bool {
        self.alternatives.iter().any(|bounds| {
            (version.pre.is_empty() || bounds.iter().any(|bound| !bound.base.pre.is_empty()))
                && (!names_content(version) || bounds.iter().any(Bound::names_build))
                && bounds.iter().all(|bound| bound.allows(version))
        })
    }

    /// Returns whether `one` is a lower version than `other`. Build metadata only counts for a range that chooses among
    /// builds. For a range that names one, it may be a hash, which is neither higher nor lower.
    pub fn is_lower(&self, one: &str, other: &str) -> bool {
        let names_build = self.alternatives.iter().flatten().any(Bound::names_build);
        match (version(one), version(other)) {
            (Some(one), Some(other)) if names_build || names_content(&one) || names_content(&other) => {
                one.cmp_precedence(&other).is_lt()
            }
            (one, other) => one < other,
        }
    }

    /// Returns whether the range names `version`, and leaves no choice.
    pub fn names(&self, version: &str) -> bool {
        self.text == version || self.is_exact()
    }

    /// Returns whether it is one version with all three numbers.
    pub fn is_exact(&self) -> bool {
        let is_exact = |bounds: &[Bound]| matches!(bounds, [Bound { operator: Operator::Is, given: 3, .. }]);
        matches!(&self.alternatives[..], [only] if is_exact(only))
    }

    /// Returns the `listed` versions that Helm would take, the best first, and each once. A version that is listed exactly as
    /// the range is written has no rivals, so `1.4.0+build.7` never moves to `1.4.0+build.8`.
    pub fn candidates<'a>(&self, listed: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
        let parsed = listed.into_iter().filter_map(|text| Some((version(text)?, text)));
        let inside: BTreeSet<_> = parsed.filter(|(version, _)| self.contains(version)).collect();
        let has_exact = inside.iter().any(|(_, text)| *text == self.text);
        inside
            .into_iter()
            .rev()
            .map(|(_, text)| text)
            .filter(|text| !has_exact || *text == self.text)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exact_version_wins_and_a_duplicate_counts_once() {
        for (range, listed, expected) in [
            ("1.x", "1.0.0 1.0.1 2.0.0 1.0.1 latest", "1.0.1 1.0.0"),
            ("1.0.1", "1.0.1 1.0.1", "1.0.1"),
            ("1.4.0+build.7", "1.4.0+build.7 1.4.0+build.8", "1.4.0+build.7"),
            ("1.4.0", "1.4.0+build.7 1.4.0 v1.4.0", "1.4.0"),
            ("1.4.0", "1.4.0+build.7 1.4.0+build.8", "1.4.0+build.8 1.4.0+build.7"),
            ("1.0.0+abc", "1.0.0 1.0.0+abd 1.0.0+abb", ""),
            ("=v1.0.0+abc", "1.0.0+abc 1.0.0+abd", "1.0.0+abc"),
            ("1.0+abc", "1.0.0+abd 1.0.1", ""),
            ("1.x !=1.0.0+b", "1.0.0+a 1.0.0+b", "1.0.0+a"),
            ("1.x", "1.0.0 1.1.0+content.0123456789abcdef", "1.0.0"),
            ("1.1.0", "1.1.0+content.0123456789abcdef", ""),
            (
                "1.1.0+content.0123456789abcdef",
                "1.1.0+content.0123456789abcdef",
                "1.1.0+content.0123456789abcdef",
            ),
            ("1.2", "1.2 1.2.5", "1.2"),
            ("1.2", "1.2.0 1.2.5", "1.2.5 1.2.0"),
            ("3.x", "1.0.0", ""),
        ] {
            let found = Range::parse(range).unwrap().candidates(listed.split(' '));
            assert_eq!(found.join(" "), expected, "{range} in {listed}");
        }
    }

    #[test]
    fn a_hash_is_neither_higher_nor_lower() {
        for (range, one, other, expected) in [
            ("1.0.0+c", "1.0.0+a", "1.0.0+b", false),
            ("1.0.0+c", "1.0.0+b", "1.0.0+a", false),
            ("1.0.0+c", "1.0.0+b", "1.0.1+a", true),
            ("1.x", "1.0.0", "1.0.0+content.0123456789abcdef", false),
            ("1.x", "1.0.0+build.7", "1.0.0+build.8", true),
            ("1.x", "1.1.0", "1.0.0", false),
        ] {
            assert_eq!(Range::parse(range).unwrap().is_lower(one, other), expected, "{range} {one} {other}");
        }
    }

    /// `tests/consumers/helm.rs` compares many more with Helm itself.
    #[test]
    fn ranges_mean_what_they_mean_to_helm() {
        let all = "0.9.0 1.0.0-rc.1 v1.0.0 1.2 1.2.3+b 1.3.0-a 2.0.0 latest 07 sha256-0.sig";
        for (range, expected) in [
            ("*", "0.9.0 v1.0.0 1.2 1.2.3+b 2.0.0 07"),
            ("1.0.0", "v1.0.0"),
            ("1.x", "v1.0.0 1.2 1.2.3+b"),
            ("1.x-0", "1.0.0-rc.1 v1.0.0 1.2 1.2.3+b 1.3.0-a"),
            ("v1.2", "1.2 1.2.3+b"),
            ("^1.2.1", "1.2.3+b"),
            ("~>1.0", "v1.0.0"),
            (">= 1.2, < 2", "1.2 1.2.3+b"),
            ("=>1 <2 !=1.2.0", "v1.0.0 1.2.3+b"),
            ("<1 || 2.*", "0.9.0 2.0.0"),
            ("1.0.0 - 1.2.0", "v1.0.0 1.2"),
            (">0.9.0-0 <1.0.0", "0.9.0 1.0.0-rc.1"),
        ] {
            let parsed = Range::parse(range).unwrap();
            let found: Vec<_> =
                all.split(' ').filter(|it| version(it).is_some_and(|it| parsed.contains(&it))).collect();
            assert_eq!(found.join(" "), expected, "{range}");
        }
        for wrong in ["", "latest", ">=", "1 ||", "==1", "1 -", "1.2.3.4", "1..2", "1.2-"] {
            assert!(Range::parse(wrong).is_err(), "{wrong}");
        }
    }
}
