//! The table of built-in functions and their versions. `docs/topics/functions.md` repeats it.

use std::ops::RangeInclusive;

use super::apply_replacements::Targets;
use super::create_setters::Overlaps;
use super::ensure_name_substring::Files;
use super::older::{self, Accounts, OldNamespaces};
use super::versions::Interval;
use super::{
    Context, FunctionLog, ResourceList, apply_replacements, apply_setters, create_setters,
    ensure_name_substring, search_replace, set_annotations, set_image, set_labels, set_namespace, starlark,
    upsert_resource,
};
use crate::starlark::GvkMatch;

/// The catalog's first registry. It got no releases after the move to [`CATALOG`](crate::CATALOG).
const FIRST_REGISTRY: &str = "gcr.io/kpt-fn/";

type Run = fn(&mut ResourceList, Context<'_>) -> FunctionLog;

/// Versions of a built-in function that behave alike.
pub(crate) struct BuiltIn {
    /// The last segment of the image name.
    pub name: &'static str,
    /// The versions are `v0.minor.patch`.
    minor: u32,
    patches: RangeInclusive<u32>,
    /// Whether it creates resources anew, which loses comments and the order of fields.
    pub rebuilds: bool,
    /// Whether it sorts the resources by type and name.
    pub(super) sorts: bool,
    /// Whether it writes its configuration into each resource.
    pub(super) copies: bool,
    pub(super) run: Run,
}

const fn row(name: &'static str, minor: u32, patches: RangeInclusive<u32>, run: Run) -> BuiltIn {
    BuiltIn { name, minor, patches, run, rebuilds: false, sorts: false, copies: false }
}

impl BuiltIn {
    const fn rebuilding(self) -> Self {
        Self { rebuilds: true, ..self }
    }

    const fn sorting(self) -> Self {
        Self { sorts: true, ..self }
    }

    const fn copying(self) -> Self {
        Self { copies: true, ..self }
    }
}

/// Sorted by name and version. The last row of a function is also its `latest`.
///
/// If a minor version has rows, they must include its last release, because a tag such as `v0.1` means that release.
#[rustfmt::skip]
static BUILT_IN: &[BuiltIn] = &[
    row("apply-replacements", 1, 0..=1, |list, _| apply_replacements::run(list, Targets::Exact)).sorting().rebuilding(),
    row("apply-replacements", 1, 2..=5, |list, _| apply_replacements::run(list, Targets::Patterns)).sorting(),
    row("apply-setters", 1, 1..=1, |list, _| older::apply_setters(list)),
    row("apply-setters", 2, 0..=4, |list, _| apply_setters::run(list)),
    row("create-setters", 1, 0..=0, |list, _| create_setters::run(list, Overlaps::Refused)),
    row("create-setters", 1, 1..=1, |list, _| create_setters::run(list, Overlaps::LongestWins)),
    row("ensure-name-substring", 2, 0..=0, |list, _| ensure_name_substring::run(list, Files::Kept)).copying(),
    row("ensure-name-substring", 2, 1..=4, |list, _| ensure_name_substring::run(list, Files::Lost)).copying(),
    row(NO_OP, 0, 0..=0, |_, _| Ok(String::new())),
    row("search-replace", 1, 1..=1, |list, _| older::search_replace(list)),
    row("search-replace", 2, 0..=3, |list, _| search_replace::run(list)),
    row("set-annotations", 1, 4..=4, |list, _| older::set_annotations(list)).copying(),
    row("set-annotations", 1, 5..=7, |list, _| set_annotations::run(list)).copying(),
    row("set-image", 1, 0..=1, |list, _| older::set_image(list)).sorting().rebuilding().copying(),
    row("set-image", 2, 0..=2, |list, _| set_image::run(list)).sorting().rebuilding().copying(),
    row("set-labels", 1, 5..=5, |list, _| older::set_labels(list)).rebuilding().copying(),
    row("set-labels", 2, 0..=5, |list, _| set_labels::run(list)).sorting().copying(),
    row("set-namespace", 1, 4..=4, |list, _| older::add_namespace(list, Accounts::Default)).rebuilding().copying(),
    row("set-namespace", 2, 0..=0, |list, _| older::add_namespace(list, Accounts::InPackage)).rebuilding().copying(),
    row("set-namespace", 3, 4..=4, |list, _| older::replace_namespace(list, OldNamespaces::One))
        .sorting().rebuilding().copying(),
    row("set-namespace", 4, 0..=1, |list, _| older::replace_namespace(list, OldNamespaces::All))
        .sorting().rebuilding().copying(),
    row("set-namespace", 4, 2..=5, |list, _| set_namespace::run(list)).sorting().copying(),
    row("starlark", 3, 0..=0, |list, context| starlark::run(list, context, GvkMatch::AnyGroup)).rebuilding(),
    row("starlark", 4, 0..=3, |list, context| starlark::run(list, context, GvkMatch::AnyGroup)).sorting().rebuilding(),
    row("starlark", 5, 0..=0, |list, context| starlark::run(list, context, GvkMatch::AnyGroup)).sorting().rebuilding(),
    row("starlark", 5, 1..=5, |list, context| starlark::run(list, context, GvkMatch::CoreGroup)).sorting().rebuilding(),
    row("upsert-resource", 2, 0..=3, |list, _| upsert_resource::run(list)).rebuilding(),
];

/// The function that behaves alike in all versions.
const NO_OP: &str = "no-op";

/// Tags that are not releases of the catalog, and run as `latest`.
const ALIASES: [(&str, &str); 1] = [("set-labels", "v1")];

fn rows(name: &str) -> impl DoubleEndedIterator<Item = &'static BuiltIn> {
    BUILT_IN.iter().filter(move |row| row.name == name)
}

/// Finds the `latest` version of a function.
pub(crate) fn find(name: &str) -> Option<&'static BuiltIn> {
    rows(name).next_back()
}

/// Finds the version of a function that a tag or a constraint selects. Returns `None` if its behavior is unknown.
///
/// `repository` is the image without tag.
pub(crate) fn find_version(repository: &str, tag: &str) -> Option<&'static BuiltIn> {
    let name = repository.rsplit('/').next().unwrap_or(repository);
    let latest = find(name)?;
    if name == NO_OP || ["latest", "unstable"].contains(&tag) || ALIASES.contains(&(name, tag)) {
        return Some(latest);
    }
    let wanted = Interval::parse(tag)?;
    let mut matches = rows(name).rev().filter_map(|row| {
        let patch = row.patches.clone().rev().find(|patch| wanted.contains([0, row.minor, *patch]))?;
        Some((row, patch))
    });
    let (row, patch) = matches.next()?;
    if std::ptr::eq(row, latest) {
        let older = matches.next().filter(|(older, _)| older.minor == row.minor);
        return Some(
            older.filter(|_| repository.starts_with(FIRST_REGISTRY)).map_or(row, |(older, _)| older),
        );
    }
    // With a higher end, the constraint could select a release that is missing in the table.
    [[0, row.minor, patch + 1], [0, row.minor + 1, 0]].contains(&wanted.end).then_some(row)
}

/// Returns the names of the built-in functions.
pub fn names() -> impl Iterator<Item = &'static str> {
    BUILT_IN.chunk_by(|one, other| one.name == other.name).map(|rows| rows[0].name)
}

/// Lists the built-in versions of a function for messages.
pub(crate) fn known_tags(name: &str) -> String {
    let ranges = rows(name).map(|BuiltIn { minor, patches, .. }| match (patches.start(), patches.end()) {
        (first, last) if first == last => format!("v0.{minor}.{first}"),
        (first, last) => format!("v0.{minor}.{first} to v0.{minor}.{last}"),
    });
    ranges.chain(["latest".into()]).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_and_constraints_select_only_known_versions() {
        let selected =
            |repository, tag| find_version(repository, tag).map(|row| (row.minor, *row.patches.start()));
        for (tag, expected) in [
            ("latest", Some((4, 2))),
            ("v0.4.1", Some((4, 0))),
            ("v0.4", Some((4, 2))),
            ("v0.1", Some((1, 4))),
            ("~0.2", Some((2, 0))),
            ("^0.3.1", Some((3, 4))),
            ("0.4.x", Some((4, 2))),
            ("*", Some((4, 2))),
            (">= 0.2.0, < 0.4", Some((3, 4))),
            ("<=0.4.1", Some((4, 0))),
            (">0.2", Some((4, 2))),
            ("<0.3.3", None),
            ("v0.3.0", None),
            ("v0.4.99", None),
            ("v0.4.1-rc1", None),
            ("v0.99999999999", None),
            ("v1", None),
            ("~0.1 || ~0.4", None),
            ("main", None),
            (">=", None),
        ] {
            assert_eq!(selected("example.com/set-namespace", tag), expected, "{tag}");
        }
        assert_eq!(selected("gcr.io/kpt-fn/set-namespace", "v0.4"), Some((4, 0)));
        assert_eq!(selected("gcr.io/kpt-fn/apply-setters", "v0.2"), Some((2, 0)));
    }

    #[test]
    fn the_table_is_sorted_and_has_no_overlaps() {
        for [one, next] in BUILT_IN.windows(2).map(|pair| [&pair[0], &pair[1]]) {
            assert!((one.name, one.minor, one.patches.end()) < (next.name, next.minor, next.patches.start()));
        }
    }
}
