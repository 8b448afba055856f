//! Finds the files of defaults for each Release: those in its folder and above.

mod file;
mod layers;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use serde_json::Value;
use solar_api::ReleaseSpec;
use solar_process::git;

use self::file::Defaults;
pub use self::file::OWN_FIELDS;
pub(crate) use self::file::has_kind;
pub use self::layers::combine;
use crate::check::is_release;
use crate::objects;
use crate::release::Origin;
use crate::root::Root;
use crate::selection::Candidate;
use crate::sources::{self, Source};

/// The name of a file of defaults.
pub const FILE: &str = "defaults.yaml";
/// The kind in that file. No cluster knows it.
pub const KIND: &str = "ReleaseDefaults";
/// Names the files that were merged into a Release, the outermost first. Such a Release is not merged again, which would undo each `null`.
pub const ANNOTATION: &str = "solar.opendefense.cloud/source-defaults";
/// Stands between the files in [`ANNOTATION`].
pub const SEPARATOR: &str = ", ";

/// Returns the protections that `old` has and `new` lacks.
pub fn lost(old: &ReleaseSpec, new: &ReleaseSpec) -> Option<String> {
    let safe = (old.defaults.is_some() && new.defaults.is_none()).then_some("`Safe`");
    let all: Vec<_> = lost_stages(old, new).into_iter().chain(safe).collect();
    (!all.is_empty()).then(|| all.join(" and "))
}

/// Returns what `new` lacks of the stages of `old`: all of them, or the canary, which is a first stage for only some Targets.
pub fn lost_stages(old: &ReleaseSpec, new: &ReleaseSpec) -> Option<&'static str> {
    let has_canary =
        |spec: &ReleaseSpec| Some(spec.rollout.as_ref()?.stages.first()?.target_selector.is_some());
    match (has_canary(old), has_canary(new)) {
        (Some(_), None) => Some("its stages"),
        (Some(true), Some(false)) => Some("its canary"),
        _ => None,
    }
}

fn misnamed() -> String {
    format!("a {KIND} only counts in a file named {FILE}: rename the file")
}

/// Returns whether `source` has defaults, or is meant to.
pub(crate) fn is_in(source: &Source) -> bool {
    let is_meant = if source.path.ends_with(FILE) { file::is_meant } else { has_kind };
    source.content().objects.iter().flatten().any(is_meant)
}

/// Returns whether a build would find defaults for a Release in `sources`, or a fault in them.
pub(crate) fn may_apply(sources: &[Source]) -> bool {
    let files = sources.iter().filter(|it| it.content().objects.iter().flatten().any(is_release));
    let parents: BTreeSet<_> =
        files.filter(|it| it.path.is_file()).filter_map(|it| it.path.parent()).collect();
    let mut seen = BTreeSet::new();
    let mut folders = parents.into_iter().filter_map(|it| Path::new(".").join(it).canonicalize().ok());
    sources.iter().any(is_in)
        || folders.any(|folder| {
            let top = git::top(&folder);
            let within =
                folder.ancestors().take_while(|it| top.as_ref().is_none_or(|top| it.starts_with(top)));
            within.filter(|it| seen.insert(it.to_path_buf())).any(|it| {
                !matches!(read(&it.join(FILE)), Ok(None)) || !misnamed_in(it, top.is_some()).is_empty()
            })
        })
}

/// Reads the [`FILE`] at `path`. Returns `None` if there is none, or if it belongs to another tool.
fn read(path: &Path) -> Result<Option<Defaults>, String> {
    if !path.is_file() {
        let is_broken = path.is_symlink() && !path.exists();
        return if is_broken { Err("it is a link that leads nowhere".to_owned()) } else { Ok(None) };
    }
    solar_input::text(path).map_or_else(
        |why| {
            let bytes = solar_input::bytes(path)?;
            solar_input::filters::check(&bytes)?;
            // Another tool may use another encoding.
            matches!(Defaults::parse(&String::from_utf8_lossy(&bytes)), Ok(None)).then_some(None).ok_or(why)
        },
        |text| Defaults::parse(&text),
    )
}

/// Returns the files in `folder` that have defaults under another name. Outside a checkout, a folder may hold anything, so
/// only similar names are read.
fn misnamed_in(folder: &Path, is_in_checkout: bool) -> Vec<PathBuf> {
    let is_suspect = |name: &Path| {
        let is_similar = name.to_string_lossy().to_lowercase().contains("default");
        name != Path::new(FILE)
            && (is_in_checkout || is_similar)
            && (sources::is_manifest(name) || sources::is_misspelt(name))
    };
    let has_defaults = |path: &PathBuf| {
        let text = path.is_file().then(|| solar_input::text(path).ok()).flatten();
        text.filter(|it| it.contains(KIND))
            .is_some_and(|it| solar_input::objects(&it).is_ok_and(|all| all.iter().any(has_kind)))
    };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .filter(|it| is_suspect(Path::new(&it.file_name())))
        .map(|it| it.path())
        .filter(has_defaults)
        .collect()
}

/// A valid file of defaults.
struct Found {
    /// Its path from the root.
    name: String,
    defaults: Defaults,
}

/// What the files of defaults have contributed to a build.
#[derive(Default)]
pub(crate) struct Outcome {
    /// Their faults, each with its file.
    pub errors: BTreeSet<String>,
    /// A sentence for each Release that a freeze above it does not stop.
    pub unfrozen: Vec<String>,
}

/// Merges defaults into Releases. It examines each folder once.
pub(crate) struct Finder<'a> {
    root: &'a Root,
    /// The top of the checkout, or of the copy of a commit.
    top: Option<&'a Path>,
    folders: BTreeMap<PathBuf, Option<Rc<Found>>>,
    pub outcome: Outcome,
}

impl<'a> Finder<'a> {
    pub fn new(root: &'a Root, top: Option<&'a Path>) -> Self {
        Self { root, top, folders: BTreeMap::new(), outcome: Outcome::default() }
    }

    /// Removes the files of defaults from the `files` of `-f`, and checks them even if no Release needs them.
    pub fn take_from(&mut self, files: &mut Vec<Candidate<'_>>) {
        let taken: Vec<_> = files.extract_if(.., |it| is_in(it.source)).collect();
        for file in taken {
            if !file.source.path.ends_with(FILE) {
                let name = if file.real.is_file() { self.root.show(&file.real) } else { file.source.name() };
                self.outcome.errors.insert(format!("{name}: {}", misnamed()));
            } else if self.in_folder(&file.folder, false).is_some() && file.top.is_none() && files.is_empty()
            {
                let name = file.source.name();
                self.outcome
                    .errors
                    .insert(format!("{name}: it has no effect without its Releases: name its folder"));
            }
        }
    }

    /// Returns `object` from the file `origin` with its defaults, or `None` if it is a kustomization's copy of those.
    pub fn merge(&mut self, origin: &Origin, mut object: Value) -> Option<Value> {
        if has_kind(&object) {
            let is_misnamed = !origin.real.ends_with(FILE);
            self.outcome.errors.extend(is_misnamed.then(|| format!("{}: {}", origin.name, misnamed())));
            return None;
        }
        // Standard input and pipes have no place.
        if !is_release(&object) || !origin.real.is_file() {
            return Some(object);
        }
        let above = self.above(&origin.folder);
        if above.is_empty() {
            return Some(object);
        }
        let metadata = &object["metadata"];
        // The output of `kubectl get` has the annotation, too, but is a source again once it is committed.
        let is_merged = metadata["annotations"][ANNOTATION].is_string() && metadata["uid"].is_null();
        let can_be_marked = metadata.is_object()
            && (metadata["annotations"].is_object() || metadata["annotations"].is_null());
        if let Some(spec) = object.get_mut("spec").filter(|it| it.is_object() && !is_merged) {
            layers::fill(spec, &combine(above.iter().rev().map(|it| &it.defaults.spec)));
            if can_be_marked {
                let names: Vec<_> = above.iter().rev().map(|it| it.name.as_str()).collect();
                object["metadata"]["annotations"][ANNOTATION] = names.join(SEPARATOR).into();
            }
        }
        let freeze = above.iter().find(|it| it.defaults.pauses() == Some(true));
        if let Some(freeze) = freeze.filter(|_| object["spec"]["rollout"]["paused"] != true) {
            let deciding = above.iter().find(|it| it.defaults.pauses().is_some()).unwrap_or(freeze);
            let why = match &object["spec"]["rollout"] {
                _ if is_merged => "it was built before".to_owned(),
                _ if deciding.name != freeze.name => format!("{} opts out", deciding.name),
                Value::Null => "it has no stages".to_owned(),
                _ => "it sets rollout.paused itself".to_owned(),
            };
            let (file, title) = (&origin.name, objects::title(&object));
            self.outcome
                .unfrozen
                .push(format!("{file}: the freeze in {} does not stop {title}, because {why}", freeze.name));
        }
        Some(object)
    }

    /// Returns the files in `folder` and above it, the nearest first.
    fn above(&mut self, folder: &Path) -> Vec<Rc<Found>> {
        let checkout =
            self.top.filter(|it| folder.starts_with(it)).map(Path::to_owned).or_else(|| git::top(folder));
        let root = Some(self.root.path()).filter(|it| folder.starts_with(it));
        let last = checkout.as_deref().or(root).unwrap_or(folder);
        let folders = folder.ancestors().take_while(|it| it.starts_with(last));
        folders.filter_map(|it| self.in_folder(it, checkout.is_some())).collect()
    }

    fn in_folder(&mut self, folder: &Path, is_in_checkout: bool) -> Option<Rc<Found>> {
        if let Some(known) = self.folders.get(folder) {
            return known.clone();
        }
        let (root, errors) = (self.root, &mut self.outcome.errors);
        // A misnamed file is an error, because its Releases would silently lose their defaults.
        let others = misnamed_in(folder, is_in_checkout).into_iter().filter(|it| !root.is_ignored(it));
        errors.extend(others.map(|it| format!("{}: {}", root.show(&it), misnamed())));
        let found = load(root, folder).map_err(|why| errors.insert(why)).ok().flatten().map(Rc::new);
        self.folders.insert(folder.to_owned(), found.clone());
        found
    }
}

fn load(root: &Root, folder: &Path) -> Result<Option<Found>, String> {
    let path = folder.join(FILE);
    // The file must be checked out, and git must not ignore it. Otherwise another checkout would give other Releases.
    root.check_whole(&path)?;
    let name = root.show(&path);
    let Some(defaults) = read(&path).map_err(|why| format!("{name}: {why}"))? else { return Ok(None) };
    root.resolve(folder, FILE)?;
    Ok(Some(Found { name, defaults }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_loses_its_canary_if_its_first_stage_selects_all_targets() {
        let canary = "rollout: {stages: [{name: a, targetSelector: {matchLabels: {ring: a}}}, {name: b}]}";
        let single = "rollout: {stages: [{name: all, batchSize: 1}]}";
        for (old, new, expected) in [
            (canary, single, Some("its canary")),
            (&format!("defaults: Safe, {canary}"), single, Some("its canary and `Safe`")),
            (canary, "rollout: {stages: []}", Some("its stages")),
            (single, "", Some("its stages")),
            // The other Targets follow in a stage of their own.
            (canary, "rollout: {stages: [{name: own, targetSelector: {matchLabels: {site: a}}}]}", None),
            (single, single, None),
            (single, canary, None),
            ("", single, None),
        ] {
            let [before, after] = [old, new].map(|it| -> ReleaseSpec {
                serde_json::from_value(solar_input::documents(&format!("{{{it}}}")).unwrap().remove(0))
                    .unwrap()
            });
            assert_eq!(lost(&before, &after).as_deref(), expected, "{old} to {new}");
        }
    }
}
