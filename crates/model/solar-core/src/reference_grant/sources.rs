//! `spec.limits.sources` of a ReferenceGrant: the addresses from which a team may take charts.

use crate::access::host;
use crate::access::hostname::{address, host_of};
use crate::component_version::CachedComponentVersion;
use crate::delivery::Content;
use crate::store::cache::Cache;

/// Returns the address that a Release takes its chart from, without a scheme. For a Helm repository, that is not the copy which
/// the clusters pull, because a copy can come from anywhere.
pub(super) fn of(
    cache: &Cache,
    content: &Content,
    version: Option<&CachedComponentVersion>,
) -> Option<String> {
    let of_component = || {
        let component = &cache.component_versions.get(&content.component_version)?.component;
        Some(address(&cache.components.get(component)?.helm_repository.as_ref()?.url))
    };
    let of_spec = content.helm_repository.as_deref().map(str::to_owned);
    of_spec.or_else(of_component).or_else(|| Some(version?.chart_address.to_string()))
}

/// Returns whether `pattern` is `*`, or a host with an optional path. Only the path may end in `*`, because the start of a host
/// also matches hosts of other owners.
pub(super) fn is_pattern(pattern: &str) -> bool {
    let whole = address(pattern);
    let start = whole.strip_suffix('*').unwrap_or(&whole);
    pattern == "*" || !start.contains('*') && host::validate(host_of(&whole)).is_ok()
}

/// Returns whether `source` is the address in `pattern` or lies below it. A `*` at the end stands for any text.
pub(super) fn matches(pattern: &str, source: &str) -> bool {
    let whole = address(pattern);
    let start =
        whole.strip_suffix('*').map_or_else(|| format!("{}/", whole.trim_end_matches('/')), str::to_owned);
    pattern == "*" || format!("{source}/").strip_prefix(&start).is_some_and(is_plain)
}

/// Returns whether a server reads a path as it is written. `..` would lead out of an allowed path.
fn is_plain(path: &str) -> bool {
    let path = path
        .to_ascii_lowercase()
        .replace("%2e", ".")
        .replace("%2f", "/")
        .replace("%5c", "/")
        .replace('\\', "/");
    !path.split(['/', '?', '#']).any(|part| part == "..")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_must_lie_at_or_below_an_address() {
        for (pattern, source, expected) in [
            ("oci://r.example/bakery", "r.example/bakery/cake", true),
            ("R.example/bakery/", "r.example/bakery", true),
            ("r.example", "r.example/garage/car", true),
            ("oci://r.example/bakery/*", "r.example/bakery/cake", true),
            ("r.example/bakery-*", "r.example/bakery-test/cake", true),
            ("https://charts.example", "charts.example/", true),
            ("https://charts.example/stable/*", "charts.example/stable", true),
            ("https://git.example/projects/a%2Fb", "git.example/projects/a%2Fb/packages/helm", true),
            ("*", "other.example/cake", true),
            ("r.example/bakery", "r.example/bakery2/cake", false),
            ("r.example/bakery/*", "r.example/bakery2/cake", false),
            ("r.example", "r.example.org/cake", false),
            ("r.example", "r.example:5000/cake", false),
            ("r.example/bakery", "r.example/bakery/../garage", false),
            ("r.example/bakery", "r.example/bakery/%2e%2e/garage", false),
        ] {
            assert!(is_pattern(pattern), "{pattern}");
            assert_eq!(matches(pattern, source), expected, "{pattern} {source}");
        }
        for pattern in ["", "r.example*", "*.example/charts", "r.example/*/cake", "user@r.example"] {
            assert!(!is_pattern(pattern), "{pattern}");
        }
    }
}
