//! The objects that the new files lack, but that `apply` would not prune.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_build::{Object, group, text};
use solar_pipeline::git::Tree;
use solar_pipeline::prune::{self, Member, Reason, Search};
use solar_pipeline::record::Key;

use super::checkout::Comparison;
use crate::folders::name_of;

/// The kinds whose deletion can uninstall a workload.
const BINDING_KINDS: [&str; 4] = ["Release", "Target", "Profile", "ReleaseBinding"];

fn key(object: &Object, namespace: &str) -> Key {
    let own = Key::own(text(&object.value["kind"]), &name_of(object, namespace));
    Key { group: group(&object.value).to_owned(), ..own }
}

/// Returns why `apply` would spare some of the objects that are `gone` from the `new` ones.
///
/// What only the record of a set could tell counts as no reason, so the plan rather shows one deletion too many.
fn reasons(
    comparison: Option<&Comparison<'_>>,
    gone: &BTreeMap<Key, &Object>,
    new: &[Object],
) -> Result<BTreeMap<Key, Reason>, String> {
    let members: Vec<_> =
        gone.iter().map(|(key, it)| Member { key, object: &it.value, last_written: None }).collect();
    let Some(it) = comparison.filter(|_| !gone.is_empty()) else {
        return Ok(prune::marked(&members));
    };
    let has_edits = !it.ask(&["status", "--porcelain", "--untracked-files=no"]).is_empty();
    let search = Search {
        checkout: &it.checkout,
        tree: if has_edits { Tree::Tracked } else { Tree::Commit },
        base: Some(it.revision),
        applied: new.iter().map(|it| Path::new(&it.file)).collect(),
    };
    it.runtime.block_on(prune::spared(&search, &members))
}

/// Adds the spared ones among the `old` objects to the `new` ones, and returns a warning for each.
pub(super) fn keep(
    comparison: Option<&Comparison<'_>>,
    old: &[Object],
    new: &mut Vec<Object>,
    namespace: &str,
) -> Result<Vec<String>, String> {
    let mut gone: BTreeMap<_, _> = old.iter().map(|it| (key(it, namespace), it)).collect();
    for object in &*new {
        gone.remove(&key(object, namespace));
    }
    let mut warnings = Vec::new();
    for (key, reason) in reasons(comparison, &gone, new)? {
        let other_tools = match reason {
            // What `build` has written is for another tool, which deletes an object wherever its source has gone.
            Reason::Manifest { is_built: true, .. } => continue,
            Reason::Manifest { .. } => ". Another tool would delete it",
            Reason::Mark(_) => "",
        };
        warnings.push(format!(
            "{key} is gone from the files, but `apply` does not prune it, because {reason}{other_tools}"
        ));
        new.push(gone[&key].clone());
    }
    Ok(warnings)
}

/// Returns the manifests of [`BINDING_KINDS`] that the change removes from the files in `paths`.
fn removed(comparison: &Comparison<'_>, paths: &[PathBuf]) -> Vec<Object> {
    let Comparison { checkout, revision, .. } = comparison;
    let inside: Vec<_> = paths.iter().filter_map(|it| it.canonicalize().ok()).collect();
    let changed = comparison.ask(&[
        "diff-index",
        "-z",
        "--name-only",
        "--diff-filter=DM",
        "--end-of-options",
        revision,
        "--",
    ]);
    let search = comparison.ask(&["grep", "-z", "-l", "-F", "-e", solar_api::GROUP, revision, "--"]);
    let with_own_kinds: BTreeSet<_> = search.split('\0').collect();
    let binds = |it: &Value| {
        solar_build::check::own_kind(it).is_ok_and(|kind| kind.is_some_and(|it| BINDING_KINDS.contains(&it)))
    };
    let name = |it: &Value| format!("{} {}", it["kind"], it["metadata"]["name"]);
    let mut removed = Vec::new();
    for file in changed.split('\0') {
        let (path, blob) = (checkout.top.join(file), format!("{revision}:{file}"));
        if with_own_kinds.contains(&*blob) && inside.iter().any(|it| path.starts_with(it)) {
            let [old, new] =
                [comparison.ask(&["cat-file", "blob", &blob]), solar_input::text(&path).unwrap_or_default()]
                    .map(|text| solar_input::objects(&text).unwrap_or_default());
            let left: BTreeSet<_> = new.iter().map(name).collect();
            let gone = old.into_iter().filter(|it| binds(it) && !left.contains(&name(it)));
            removed.extend(gone.map(|value| Object { file: file.to_owned(), value, chart: None }));
        }
    }
    removed
}

/// Returns a doubt for each manifest that the change removes from the `paths`, although no `old` or `new` object came from it. `apply`
/// may have spared its object when the build stopped reading the file, and then prunes it now.
pub(super) fn abandoned(
    comparison: &Comparison<'_>,
    paths: &[PathBuf],
    [old, new]: [&[Object]; 2],
    namespace: &str,
) -> Result<Vec<String>, String> {
    let removed = removed(comparison, paths);
    let mut gone: BTreeMap<_, _> = removed.iter().map(|it| (key(it, namespace), it)).collect();
    gone.retain(|key, Object { file, .. }| {
        // A kustomization may add a prefix or a suffix.
        let is_it = |it: &Object| {
            let built = it.value["metadata"]["name"].as_str().unwrap_or_default();
            it.value["kind"] == *key.kind
                && (built == key.name
                    || built.contains(&key.name) && comparison.checkout.top.join(file).ends_with(&it.file))
        };
        !old.iter().chain(new).any(is_it)
    });
    let spared = reasons(Some(comparison), &gone, new)?;
    let doubts = gone.iter().filter(|(key, _)| !spared.contains_key(key)).map(|(Key { kind, name, .. }, it)| {
        format!(
            "{} loses the manifest of {kind} {name}, which the build did not read. If the object was applied earlier, `apply` has \
             spared it for that manifest, and prunes it now",
            it.file
        )
    });
    Ok(doubts.collect())
}
