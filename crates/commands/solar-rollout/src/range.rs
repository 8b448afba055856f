//! What an undo does with `spec.chart.version`. It never narrows a range, because later versions would no longer arrive.

use solar_api::ChartSource;
use solar_core::discovery::Range;

pub(super) fn is_same_chart(one: &ChartSource, other: &ChartSource) -> bool {
    (&one.url, &one.name) == (&other.url, &other.name)
}

/// Returns whether `range` may choose `version`.
pub(super) fn admits(range: &str, version: &str) -> bool {
    Range::parse(range).is_ok_and(|range| !range.candidates([version]).is_empty())
}

/// Returns the range with which a Release returns to `version`. It has the range `own`, and had the `earlier` one back then.
pub(super) fn for_return<'a>(version: &'a str, own: Option<&'a str>, earlier: Option<&'a str>) -> &'a str {
    own.into_iter().chain(earlier).find(|range| admits(range, version)).unwrap_or(version)
}

/// Returns those of the `tried` versions that `range` would choose instead of `version`, the lowest first.
pub(super) fn rivals<'a>(
    range: &str,
    version: &'a str,
    tried: impl IntoIterator<Item = &'a str>,
) -> Vec<String> {
    let Some(range) = Range::parse(range).ok().filter(|_| admits(range, version)) else { return Vec::new() };
    let candidates = range.candidates(tried.into_iter().chain([version]));
    let higher: Vec<_> = candidates.into_iter().take_while(|it| *it != version).collect();
    higher.into_iter().rev().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undo_to_1_0_0_keeps_a_range_and_withdraws_what_that_would_prefer() {
        for (own, earlier, expected, withdrawn) in [
            (Some("1.x"), None, "1.x", "1.1.0 1.2.0"),
            (Some("1.x"), Some("1.0.x"), "1.x", "1.1.0 1.2.0"),
            (Some("*"), None, "*", "1.1.0 1.2.0 2.0.0"),
            (Some("2.x"), Some("<1.2.0"), "<1.2.0", "1.1.0"),
            (Some("1.2.0"), Some("1.x"), "1.x", "1.1.0 1.2.0"),
            (Some("1.0.0"), Some("1.x"), "1.0.0", ""),
            (Some("1.2.0"), None, "1.0.0", ""),
            (Some("2.x"), Some("nonsense"), "1.0.0", ""),
            (None, Some("1.x"), "1.x", "1.1.0 1.2.0"),
        ] {
            let range = for_return("1.0.0", own, earlier);
            let found = rivals(range, "1.0.0", ["1.2.0", "0.9.0", "2.0.0", "1.1.0", "1.2.0", "1.0.0"]);
            assert_eq!((range, &*found.join(" ")), (expected, withdrawn), "{own:?} {earlier:?}");
        }
        assert!(rivals("2.x", "1.0.0", ["2.0.0"]).is_empty());
    }
}
