//! Decides which of the files below `-f` are for the management cluster.
//!
//! Both mistakes are costly. A workload must not be applied to the management cluster, and a Release that is missing
//! from the output is deleted by a pipeline that prunes. So a file that could be either is an error, unless a
//! kustomization decides it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::context::Context;
use crate::fleet::Fleet;
use crate::parallel::lock;
use crate::reads::Search;
use crate::release::{Origin, Request};
use crate::root::is_hidden;
use crate::sources::{Source, Sources};
use crate::{check, fleet, folder, kustomize, objects};

/// The kinds that are rarely meant for the management cluster.
const WORKLOADS: [&str; 6] = ["CronJob", "DaemonSet", "Deployment", "Job", "Pod", "StatefulSet"];

/// A file that may be for the management cluster.
pub(crate) struct Candidate<'a> {
    pub source: &'a Source,
    /// Its path without links; the working directory for standard input.
    pub real: PathBuf,
    /// The folder to which its paths are relative.
    pub folder: PathBuf,
    /// The folder of `-f` in which it was found, without links.
    pub top: Option<PathBuf>,
}

impl Candidate<'_> {
    pub fn is_kustomization(&self) -> bool {
        kustomize::FILES.iter().any(|name| self.source.path.ends_with(name))
    }

    pub fn origin(&self) -> Origin {
        Origin { name: self.source.name(), real: self.real.clone(), folder: self.folder.clone() }
    }
}

/// Returns the files that may count. In a folder, it skips hidden files, ignored files and the output of a build.
pub(crate) fn candidates<'a>(
    context: &Context<'_>,
    sources: &'a Sources,
    output: Option<&Path>,
    errors: &mut Vec<String>,
) -> Vec<Candidate<'a>> {
    let output = output.and_then(|it| it.canonicalize().ok());
    let mut found: Vec<Candidate<'a>> = Vec::new();
    let mut positions = BTreeMap::new();
    for source in &sources.files {
        match candidate(context, source, output.as_deref()) {
            Ok(None) => {}
            Ok(Some(file)) => match *positions.entry(file.real.clone()).or_insert(found.len()) {
                at if at == found.len() => found.push(file),
                // The path that names a file most closely decides whether it counts.
                at if found[at].top.is_some() && (file.top.is_none() || file.top > found[at].top) => {
                    found[at] = file;
                }
                _ => {}
            },
            Err(why) => errors.push(format!("{}: {why}", source.name())),
        }
    }
    found
}

/// Notes the folders of `sources`, and the `files` that were found in them, as read.
pub(crate) fn note_reads(context: &Context<'_>, sources: &Sources, files: &[Candidate<'_>]) {
    let mut reads = lock(&context.root.reads);
    for folder in &sources.folders {
        let search =
            if sources.whole_folders().is_empty() { Search::Manifests } else { Search::AllManifests };
        folder.canonicalize().iter().for_each(|it| reads.add_folder(it, search));
    }
    for file in files {
        reads.add(&std::path::absolute(&file.source.path).unwrap_or_default());
        reads.has_generated |= !file.real.is_file() || context.root.is_ignored(&file.real);
    }
}

fn candidate<'a>(
    context: &Context<'_>,
    source: &'a Source,
    output: Option<&Path>,
) -> Result<Option<Candidate<'a>>, String> {
    let real = |path: &Path| Path::new(".").join(path).canonicalize().map_err(|error| error.to_string());
    // A pipe, as in `-f <(...)`, has no folder either.
    if source.is_standard_input()
        || source.found_in.is_none() && source.path.exists() && !source.path.is_file()
    {
        let folder = real(Path::new("."))?;
        return Ok(Some(Candidate { source, real: folder.join(&source.path), folder, top: None }));
    }
    let folder = real(source.path.parent().unwrap_or(Path::new(".")))?;
    let Some(top) = &source.found_in else {
        return Ok(Some(Candidate { source, real: real(&source.path)?, folder, top: None }));
    };
    let is_hidden = source.path.strip_prefix(top).is_ok_and(|inner| inner.iter().any(is_hidden));
    let (top, path) = (real(top)?, folder.join(source.path.file_name().unwrap_or_default()));
    if output.is_some_and(|output| top == output) {
        return Err("it lies in the folder for --output: name another one".to_owned());
    }
    let is_ignored = context.root.is_ignored(&path) && !context.root.is_ignored(&top);
    if is_hidden || is_ignored || output.is_some_and(|output| folder == output) {
        return Ok(None);
    }
    let real = match real(&path) {
        Ok(real) if real.starts_with(&top) && real.is_file() => real,
        _ => context.root.within(&path)?,
    };
    Ok(Some(Candidate { source, real, folder, top: Some(top) }))
}

/// Where a file lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// A Release names it as a values file.
    Values,
    /// It has a Release that names the folder in which it lies.
    OwnFolder,
    /// A chart is made of it, or of its folder.
    Chart,
    /// Beside or below a kustomization for the management cluster, which does not list it.
    Unlisted,
    /// Beside or below a Chart.yaml or a kustomization that no Release needs.
    UnusedChart,
    Elsewhere,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Manifest,
    LeftOut,
    Unclear,
}

fn role(place: Place, has_own_kinds: bool) -> Role {
    match place {
        Place::OwnFolder | Place::Elsewhere => Role::Manifest,
        Place::Values | Place::Chart | Place::UnusedChart if has_own_kinds => Role::Unclear,
        Place::Values | Place::Chart | Place::UnusedChart | Place::Unlisted => Role::LeftOut,
    }
}

/// Returns where `file` lies, and the folder or the file that decides it.
fn place(
    context: &Context<'_>,
    file: &Candidate<'_>,
    requests: &[Request],
    fleets: &[Fleet],
) -> (Place, PathBuf) {
    let paths = || file.real.ancestors().chain(file.folder.ancestors());
    if lock(&context.values_files).contains(&file.real) {
        return (Place::Values, file.real.clone());
    }
    if !file.real.is_file() {
        return (Place::Elsewhere, file.real.clone());
    }
    if fleets.iter().any(|fleet| fleet.surrounds(file)) {
        return (Place::Unlisted, file.real.clone());
    }
    if let Some(folder) = paths().find(|path| requests.iter().any(|it| it.folder() == Some(path))) {
        return (Place::OwnFolder, folder.to_owned());
    }
    if let Some(used) = paths().find(|path| lock(&context.used).contains(*path)) {
        return (Place::Chart, used.to_owned());
    }
    let mut folders =
        file.folder.ancestors().take_while(|it| file.top.as_ref().is_some_and(|top| it.starts_with(top)));
    match folders.find(|it| folder::Kind::of(it) != folder::Kind::Manifests) {
        Some(folder) => (Place::UnusedChart, folder.to_owned()),
        None => (Place::Elsewhere, file.real.clone()),
    }
}

/// Returns whether the objects of `file`, which are the `requests`, belong in the output. All charts must be built.
pub(crate) fn is_manifest(
    context: &Context<'_>,
    file: &Candidate<'_>,
    requests: &[Request],
    fleets: &[Fleet],
) -> Result<bool, String> {
    let (content, (place, path)) = (file.source.content(), place(context, file, requests, fleets));
    let shown = context.root.show(&path);
    match (role(place, content.has_own_kinds), &content.objects, place) {
        (Role::LeftOut, _, Place::UnusedChart) => {
            if file.is_kustomization() && !path.join(crate::helm::CHART_YAML).exists() {
                fleet::check_unused(context, &file.folder)?;
            }
            context.warn(format!(
                "{shown} has a chart or a kustomization that no Release names, and is left out"
            ));
            Ok(false)
        }
        (Role::LeftOut, _, Place::Unlisted) if content.has_own_kinds || is_unused_manifest(context, file) => {
            context.warn(format!("{shown} is left out, because the kustomization above it does not list it"));
            Ok(false)
        }
        (Role::LeftOut, ..) => Ok(false),
        (_, Err(why), _) => Err(why.clone()),
        (Role::Manifest, Ok(documents), _) if file.source.found_in.is_some() && is_other_file(documents) => {
            context.warn(format!("{shown} is no manifest, and is left out"));
            Ok(false)
        }
        (Role::Manifest, Ok(objects), Place::OwnFolder) if !objects.iter().all(check::is_own_kind) => {
            Err(format!(
                "it has a Release that delivers {shown}, and other objects, which could be meant for either cluster: move them to \
             a file of their own"
            ))
        }
        (Role::Manifest, Ok(objects), _) => {
            warn_of_workloads(context, &file.source.name(), objects.iter().filter(|_| file.top.is_some()));
            Ok(true)
        }
        (Role::Unclear, _, Place::UnusedChart) => Err(format!(
            "it belongs to the chart or the kustomization in {shown}, which no Release names: name the file itself with -f, \
             or pass what Helm or kustomize prints with `-f -`"
        )),
        (Role::Unclear, ..) => Err(format!(
            "it has objects for the management cluster, but a Release delivers {shown} to its Targets: move the file, or \
             leave it out of -f"
        )),
    }
}

/// Returns whether `file` has objects, and no chart is made of it.
fn is_unused_manifest(context: &Context<'_>, file: &Candidate<'_>) -> bool {
    file.source.content().objects.iter().flatten().any(|it| it["kind"].is_string())
        && !file.real.ancestors().any(|path| lock(&context.used).contains(path))
}

/// Returns whether `documents` are the settings of another tool. A manifest that has lost a line or two is not.
fn is_other_file(documents: &[serde_json::Value]) -> bool {
    let is_other = |it: &serde_json::Value| {
        ["apiVersion", "kind", "spec"].iter().all(|key| it[key].is_null())
            && !it.to_string().contains(solar_api::GROUP)
    };
    !documents.is_empty() && documents.iter().all(is_other)
}

/// Warns of a workload among the `objects` of a file, which are printed.
pub(crate) fn warn_of_workloads<'a>(
    context: &Context<'_>,
    file: &str,
    objects: impl IntoIterator<Item = &'a serde_json::Value>,
) {
    for workload in objects.into_iter().filter(|it| WORKLOADS.iter().any(|kind| it["kind"] == *kind)) {
        context.warn(format!(
            "{file}: no Release names its folder, so {} is printed for the management cluster",
            objects::title(workload)
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::Place::{Chart, Elsewhere, OwnFolder, Unlisted, UnusedChart, Values};
    use super::Role::{LeftOut, Manifest, Unclear};

    #[test]
    fn no_workload_is_printed_and_no_release_is_dropped_in_silence() {
        for (place, foreign, own) in [
            (Elsewhere, Manifest, Manifest),
            (OwnFolder, Manifest, Manifest),
            (Values, LeftOut, Unclear),
            (Chart, LeftOut, Unclear),
            (UnusedChart, LeftOut, Unclear),
            (Unlisted, LeftOut, LeftOut),
        ] {
            assert_eq!([false, true].map(|it| super::role(place, it)), [foreign, own], "{place:?}");
        }
    }
}
