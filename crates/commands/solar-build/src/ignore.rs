//! Reads the ignore files of Flux and Fleet.
//!
//! They only count if the Release asks for them. Otherwise an upgrade of `build` would delete objects that run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use regex::Regex;
use serde_json::Value;
use solar_core::reporting::wording::and_more;

use crate::context::Context;
use crate::root::Entry;

/// The file that makes its folder a bundle of Fleet.
pub(crate) const FLEET_YAML: &str = "fleet.yaml";

/// A kind of ignore file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum List {
    Flux,
    Fleet,
}

pub(crate) type Lists = BTreeSet<List>;

impl List {
    const ALL: [Self; 2] = [Self::Flux, Self::Fleet];

    fn name(self) -> &'static str {
        match self {
            Self::Flux => ".sourceignore",
            Self::Fleet => ".fleetignore",
        }
    }
}

/// Returns whether `path` has the name of an ignore file.
pub(crate) fn is_list(path: &Path) -> bool {
    List::ALL.iter().any(|it| path.ends_with(it.name()))
}

/// Reads `spec.chart.ignoreFiles`.
pub(crate) fn lists(field: &Value) -> Result<Lists, String> {
    let named = |name: &Value| List::ALL.into_iter().find(|it| name == it.name());
    let lists = match field {
        Value::Null => Some(Lists::new()),
        _ => field.as_array().and_then(|names| names.iter().map(named).collect()),
    };
    lists.ok_or_else(|| {
        "spec.chart.ignoreFiles must be a list with .sourceignore, .fleetignore or both".to_owned()
    })
}

struct Rule {
    pattern: Regex,
    ignores: bool,
}

impl Rule {
    /// Returns `None` for a comment, and for a malformed pattern, which matches nothing in git either.
    fn parse(list: List, line: &str) -> Option<Self> {
        let line = if line.ends_with("\\ ") { line } else { line.trim_end() };
        if line.is_empty() || line.starts_with('#') {
            return None;
        }
        let exception = line.strip_prefix('!').filter(|_| list == List::Flux);
        let glob = exception.unwrap_or(line);
        let (glob, end) = glob.strip_suffix('/').map_or((glob, "(/|$)"), |folder| (folder, "/"));
        let is_anchored = glob.starts_with('/') || list == List::Flux && glob.contains('/');
        let mut pattern = if is_anchored { "^" } else { "(^|/)" }.to_owned();
        let mut rest = glob.trim_start_matches('/').chars();
        while let Some(next) = rest.next() {
            match next {
                '*' if list == List::Flux
                    && rest.as_str().starts_with("*/")
                    && pattern.ends_with(['^', '/']) =>
                {
                    rest.nth(1);
                    pattern.push_str("(.*/)?");
                }
                '*' => pattern.push_str("[^/]*"),
                '?' => pattern.push_str("[^/]"),
                '[' => {
                    let (class, after) = rest.as_str().split_once(']')?;
                    let (start, class) =
                        class.strip_prefix(['^', '!']).map_or(("[", class), |it| ("[^/", it));
                    pattern.extend([start, &regex::escape(class).replace("\\-", "-"), "]"]);
                    rest = after.chars();
                }
                '\\' => pattern.push_str(&regex::escape(&rest.next()?.to_string())),
                _ => pattern.push_str(&regex::escape(&next.to_string())),
            }
        }
        Some(Self { pattern: Regex::new(&(pattern + end)).ok()?, ignores: exception.is_none() })
    }
}

fn rules(list: List, text: &str) -> Vec<Rule> {
    text.lines().filter_map(|line| Rule::parse(list, line)).collect()
}

/// Returns whether the last rule that matches the file `path`, or a folder above it, ignores the file.
fn verdict(rules: &[Rule], path: &Path) -> Option<bool> {
    rules.iter().rfind(|it| it.pattern.is_match(&path.to_string_lossy())).map(|it| it.ignores)
}

/// Removes the `entries` of `folder` that the `honoured` lists ignore. Warns if another list ignores a file that `matters`.
pub(crate) fn apply(
    context: &Context<'_>,
    folder: &Path,
    honoured: &Lists,
    entries: &mut Vec<Entry>,
    matters: impl Fn(&Path) -> bool,
) -> Result<(), Vec<String>> {
    let root = &context.root;
    let inner = entries.iter().flat_map(|it| it.name.ancestors().skip(1)).map(|it| folder.join(it));
    let outer = folder.ancestors().take_while(|it| it.starts_with(root.path())).map(Path::to_owned);
    let places: BTreeSet<_> = inner.chain(outer).collect();
    // Fleet reads nothing above the folder of a bundle.
    let bundle = folder.ancestors().find(|it| places.contains(*it) && it.join(FLEET_YAML).is_file());
    for list in honoured.iter().copied().chain(List::ALL.into_iter().filter(|it| !honoured.contains(it))) {
        let (name, is_honoured) = (list.name(), honoured.contains(&list));
        let mut by_place = BTreeMap::new();
        let top = bundle.filter(|_| list == List::Fleet).unwrap_or(root.path());
        for place in
            places.iter().filter(|it| it.starts_with(top) && it.join(name).symlink_metadata().is_ok())
        {
            match root.resolve(place, name).and_then(|it| solar_input::text(&it)) {
                Ok(text) => drop(by_place.insert(place.as_path(), rules(list, &text))),
                Err(why) if is_honoured => {
                    return Err(vec![format!("{}: {why}", root.show(&place.join(name)))]);
                }
                Err(_) => {}
            }
        }
        // The closest ignore file decides.
        let ignored_by = |entry: &Entry| {
            let path = folder.join(&entry.name);
            let ask = |place| Some((place, verdict(by_place.get(place)?, path.strip_prefix(place).ok()?)?));
            let (place, is_ignored): (&Path, bool) = path.ancestors().find_map(ask)?;
            is_ignored.then(|| (root.show(&place.join(name)), root.show(&path)))
        };
        if is_honoured {
            entries.retain(|it| ignored_by(it).is_none());
            continue;
        }
        let mut listed = entries.iter().filter(|it| matters(&it.name)).filter_map(ignored_by);
        if let Some((file, first)) = listed.next() {
            let names = and_more(&[first], 1 + listed.count());
            context.warn(format!(
                "{file} lists {names}, but has no effect: add {name} to spec.chart.ignoreFiles, which also deletes \
                 such objects from the clusters"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_ignores_files_and_whole_folders() {
        for (list, text, ignored, kept) in [
            (List::Flux, "# a\n\ntest  \r\n", "test test/a b/test/a", "a tests b/attest"),
            (List::Flux, "test/", "test/a b/test/a", "test"),
            (List::Flux, "a/*.yaml", "a/b.yaml", "c/a/b.yaml a/b/c.yaml a/b-yaml"),
            (List::Flux, "/*\n!/apps/shop\n/apps/**/*.md", "a apps/b apps/shop/c/d.md", "apps/shop/a"),
            (List::Flux, "**/a\nb/**", "a c/d/a b/c/d", "b ca"),
            (List::Flux, "[a-c]?\n[^x]z\n\\#d\n[", "b1 yz #d", "d1 b xz ["),
            (List::Fleet, "a/*", "a/b c/a/b", "a"),
            (List::Fleet, "*.json\n!a.json", "a.json b/c.json", "a.yaml"),
        ] {
            for (paths, expected) in [(ignored, true), (kept, false)] {
                for path in paths.split(' ') {
                    assert_eq!(
                        verdict(&rules(list, text), Path::new(path)) == Some(true),
                        expected,
                        "{text}: {path}"
                    );
                }
            }
        }
    }
}
