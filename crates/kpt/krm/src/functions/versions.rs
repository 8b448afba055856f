//! Parses version tags and constraints.

/// Major, minor and patch number.
type Version = [u32; 3];

/// The versions from `start` up to, but not including, `end`.
pub(super) struct Interval {
    start: Version,
    pub end: Version,
}

const ALL: Interval = Interval { start: [0; 3], end: [u32::MAX; 3] };

impl Interval {
    /// Parses a tag such as `v0.4`, or a constraint such as `~0.4.1` or `>= 0.2, < 0.4`.
    ///
    /// Returns `None` for other tags, pre-releases, and constraints with `||`, `!=` or `-`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut interval = ALL;
        let mut rest = text.trim();
        loop {
            let (operator, after) = rest.split_at(rest.find(|sign| !"<>=~^ ".contains(sign))?);
            let (version, after) = after.split_once([' ', ',']).unwrap_or((after, ""));
            let Self { start, end } = Self::of_comparison(operator.trim(), &numbers(version)?)?;
            interval = Self { start: interval.start.max(start), end: interval.end.min(end) };
            rest = after.trim_start_matches([' ', ',']);
            if rest.is_empty() {
                return Some(interval);
            }
        }
    }

    fn of_comparison(operator: &str, numbers: &[u32]) -> Option<Self> {
        let Self { start, end } = Self::with_prefix(numbers);
        let up_to_next = |length: usize| Self::with_prefix(&numbers[..length.min(numbers.len())]).end;
        Some(match operator {
            "" | "=" => Self { start, end },
            "^" if start[0] > 0 => Self { start, end: up_to_next(1) },
            "~" | "^" => Self { start, end: up_to_next(2) },
            ">=" => Self { start, ..ALL },
            ">" => Self { start: end, ..ALL },
            "<=" => Self { end, ..ALL },
            "<" => Self { end: start, ..ALL },
            _ => return None,
        })
    }

    /// Returns the versions that begin with up to three numbers.
    fn with_prefix(numbers: &[u32]) -> Self {
        let Some(last) = numbers.len().checked_sub(1) else { return ALL };
        let mut start = [0; 3];
        start[..numbers.len()].copy_from_slice(numbers);
        let mut end = start;
        end[last] = end[last].saturating_add(1);
        Self { start, end }
    }

    pub fn contains(&self, version: Version) -> bool {
        (self.start..self.end).contains(&version)
    }
}

/// Returns the numbers of a version, up to the first wildcard.
fn numbers(version: &str) -> Option<Vec<u32>> {
    let parts = version.strip_prefix('v').unwrap_or(version).split('.');
    let numbers = parts.take_while(|part| !["x", "X", "*"].contains(part)).map(|part| part.parse().ok());
    numbers.collect::<Option<Vec<_>>>().filter(|numbers| numbers.len() <= 3)
}
