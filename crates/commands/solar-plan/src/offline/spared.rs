//! The objects that the new files lack, but that `apply` would not prune.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_build::{Object, Reads, is_manifest, mark_against_pruning, output};
use solar_explain::escape;
use solar_process::git::{self, Git};

use crate::folders::name_of;

/// Returns the manifests in tracked files that the build has not `read`. Untracked files do not count, because `apply` only searches
/// the commit. A manifest without a namespace may be a namesake, and one with a UID is an export. So these only count if their file
/// has changed since `revision`. If git fails, the plan shows a move as a deletion.
///
/// What `build` has written is for another tool, which deletes an object wherever its source has gone. So none of those counts.
pub(super) fn elsewhere(revision: &str, path: &Path, read: &Reads) -> Option<Vec<Object>> {
    let top = top_of(path)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    let diff = ["diff-index", "--cached", "-z", "--name-only", "--end-of-options", revision, "--"];
    let search = ["grep", "--cached", "-z", "-l", "-F", "-e", solar_api::GROUP];
    let [changed, with_own_kinds] = [&diff[..], &search]
        .map(|it| runtime.block_on(Git::at(&top).ask(it)).ok().flatten().unwrap_or_default());
    let changed: BTreeSet<_> = changed.split('\0').collect();
    let is_certain = |it: &Value| it["metadata"]["namespace"].is_string() && it["metadata"]["uid"].is_null();
    let (mut objects, mut built) = (Vec::new(), Vec::new());
    for file in
        (&changed | &with_own_kinds.split('\0').collect()).into_iter().filter(|it| is_manifest(Path::new(it)))
    {
        let path = top.join(file);
        if !path.is_symlink() && !read.files.contains(&path) {
            let text = solar_input::text(&path).unwrap_or_default();
            let values = solar_input::objects(&text);
            if output::is_own(&text) && !changed.contains(file) {
                built.extend(values.into_iter().flatten());
                continue;
            }
            let values = values.into_iter().flatten().filter(|it| changed.contains(file) || is_certain(it));
            objects.extend(values.map(|value| Object { file: file.to_owned(), value, ..Object::default() }));
        }
    }
    let key = |it: &Value| format!("{} {}", it["kind"], it["metadata"]["name"]);
    let built: BTreeSet<_> = built.iter().map(key).collect();
    objects.retain(|it| !built.contains(&key(&it.value)));
    Some(objects)
}

/// The kinds whose deletion can uninstall a workload.
const BINDING_KINDS: [&str; 4] = ["Release", "Target", "Profile", "ReleaseBinding"];

/// Returns a doubt for each manifest that the change removes from the `paths`, although no `known` object came from it. `apply` may have
/// spared its object when the build stopped reading the file, and then prunes it now.
pub(super) fn abandoned(revision: &str, paths: &[PathBuf], known: &[&Object]) -> Option<Vec<String>> {
    let top = top_of(paths.first()?)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    let ask = |arguments: &[&str]| runtime.block_on(Git::at(&top).ask(arguments)).ok().flatten();
    let inside: Vec<_> = paths.iter().filter_map(|it| it.canonicalize().ok()).collect();
    let changed =
        ask(&["diff-index", "-z", "--name-only", "--diff-filter=DM", "--end-of-options", revision, "--"])?;
    let search = ask(&["grep", "-z", "-l", "-F", "-e", solar_api::GROUP, revision, "--"])?;
    let with_own_kinds: BTreeSet<_> = search.split('\0').collect();
    let keys = |text: &str| -> BTreeSet<_> {
        solar_input::objects(text)
            .iter()
            .flatten()
            .filter_map(|it| {
                let kind = BINDING_KINDS
                    .into_iter()
                    .find(|kind| it["kind"] == *kind && group(it) == Some(solar_api::GROUP))?;
                Some((kind, it["metadata"]["name"].as_str()?.to_owned()))
            })
            .collect()
    };
    let mut doubts = Vec::new();
    for file in changed.split('\0') {
        let (path, blob) = (top.join(file), format!("{revision}:{file}"));
        if !with_own_kinds.contains(&*blob) || !inside.iter().any(|it| path.starts_with(it)) {
            continue;
        }
        let now = keys(&solar_input::text(&path).unwrap_or_default());
        for (kind, name) in keys(&ask(&["cat-file", "blob", &blob]).unwrap_or_default()).difference(&now) {
            // A kustomization may add a prefix or a suffix.
            let is_it = |it: &&Object| {
                let built = it.value["metadata"]["name"].as_str().unwrap_or_default();
                it.value["kind"] == *kind
                    && (built == name || built.contains(name) && path.ends_with(&it.file))
            };
            if !known.iter().any(is_it) {
                doubts.push(format!(
                    "{file} loses the manifest of {kind} {name}, which the build did not read. If the object was applied earlier, \
                     `apply` has spared it for that manifest, and prunes it now"
                ));
            }
        }
    }
    Some(doubts)
}

fn top_of(path: &Path) -> Option<PathBuf> {
    git::top(&std::path::absolute(path).ok()?.ancestors().find_map(|it| it.canonicalize().ok())?)
}

/// Adds the spared ones among the `old` objects to the `new` ones, and returns a warning for each.
pub(super) fn keep(
    old: &[Object],
    new: &mut Vec<Object>,
    elsewhere: &[Object],
    namespace: &str,
) -> Vec<String> {
    let key = |it: &Object, namespace: &str| {
        (it.value["kind"].as_str().unwrap_or_default().to_owned(), name_of(it, namespace))
    };
    let present: BTreeSet<_> = new.iter().map(|it| key(it, namespace)).collect();
    let mut warnings = Vec::new();
    for object in old.iter().filter(|it| !present.contains(&key(it, namespace))) {
        let own @ (kind, name) = &key(object, namespace);
        let moved = elsewhere
            .iter()
            .find(|it| group(&it.value) == group(&object.value) && key(it, &name.namespace) == *own);
        let why = match (moved, mark_against_pruning(&object.value)) {
            (Some(it), _) => format!("{} still has its manifest. Another tool would delete it", it.file),
            (None, Some(mark)) => format!("it has {mark}"),
            (None, None) => continue,
        };
        warnings.push(escape::line(&format!(
            "{kind} {name} is gone from the files, but `apply` does not prune it, because {why}"
        )));
        new.push(object.clone());
    }
    warnings
}

fn group(object: &Value) -> Option<&str> {
    object["apiVersion"].as_str().map(|it| it.rsplit_once('/').map_or("", |(group, _)| group))
}
