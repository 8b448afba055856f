//! Decides which of the files below `-f` are for the management cluster.
//!
//! Both mistakes are costly. A workload must not be applied to the management cluster, and a Release that is missing
//! from the output is deleted by a pipeline that prunes. So a file that could be either is an error.

use std::path::{Path, PathBuf};

use crate::release::Request;
use crate::root::is_hidden;
use crate::sources::{Source, Sources};
use crate::{Context, check, folder, lock, objects};

/// The kinds that are rarely meant for the management cluster.
const WORKLOADS: [&str; 6] = ["CronJob", "DaemonSet", "Deployment", "Job", "Pod", "StatefulSet"];

/// A file that may be for the management cluster.
pub(crate) struct Candidate<'a> {
    pub source: &'a Source,
    /// Its path without links; the working directory for standard input.
    pub real: PathBuf,
    /// The folder to which its paths are relative.
    pub folder: PathBuf,
}

/// Returns the files without those that were only found in a folder, and are hidden, ignored, or earlier output.
pub(crate) fn candidates<'a>(
    context: &Context<'_>,
    sources: &'a Sources,
    output: Option<&Path>,
    errors: &mut Vec<String>,
) -> Vec<Candidate<'a>> {
    let output = output.and_then(|it| it.canonicalize().ok());
    let mut found: Vec<Candidate<'a>> = Vec::new();
    let mut seen = std::collections::BTreeSet::new();
    for source in &sources.files {
        match candidate(context, source, output.as_deref()) {
            Ok(file) => found.extend(file.filter(|it| seen.insert(it.real.clone()))),
            Err(why) => errors.push(format!("{}: {why}", source.name())),
        }
    }
    found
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
        return Ok(Some(Candidate { source, real: folder.join(&source.path), folder }));
    }
    let folder = real(source.path.parent().unwrap_or(Path::new(".")))?;
    let Some(top) = &source.found_in else {
        return Ok(Some(Candidate { source, real: real(&source.path)?, folder }));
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
    Ok(Some(Candidate { source, real, folder }))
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
        Place::Values | Place::Chart | Place::UnusedChart => Role::LeftOut,
    }
}

/// Returns where `file` lies, and the folder or the file that decides it.
fn place(context: &Context<'_>, file: &Candidate<'_>, requests: &[Request]) -> (Place, PathBuf) {
    let paths = || file.real.ancestors().chain(file.folder.ancestors());
    if lock(&context.values_files).contains(&file.real) {
        return (Place::Values, file.real.clone());
    }
    if !file.real.is_file() {
        return (Place::Elsewhere, file.real.clone());
    }
    if let Some(folder) = paths().find(|path| requests.iter().any(|it| it.folder() == Some(path))) {
        return (Place::OwnFolder, folder.to_owned());
    }
    if let Some(used) = paths().find(|path| lock(&context.used).contains(*path)) {
        return (Place::Chart, used.to_owned());
    }
    let top = file.source.found_in.as_ref().and_then(|top| top.canonicalize().ok());
    let mut folders =
        file.folder.ancestors().take_while(|it| top.as_ref().is_some_and(|top| it.starts_with(top)));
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
) -> Result<bool, String> {
    let (content, (place, path)) = (file.source.content(), place(context, file, requests));
    let shown = context.root.show(&path);
    match (role(place, content.has_own_kinds), &content.objects, place) {
        (Role::LeftOut, _, Place::UnusedChart) => {
            context.warn(format!(
                "{shown} has a chart or a kustomization that no Release names, and is left out"
            ));
            Ok(false)
        }
        (Role::LeftOut, ..) => Ok(false),
        (_, Err(why), _) => Err(why.clone()),
        (Role::Manifest, Ok(objects), Place::OwnFolder) if !objects.iter().all(check::is_own_kind) => {
            Err(format!(
                "it has a Release that delivers {shown}, and other objects, which could be meant for either cluster: move them to \
             a file of their own"
            ))
        }
        (Role::Manifest, Ok(objects), _) => {
            let workloads = objects.iter().filter(|it| WORKLOADS.iter().any(|kind| it["kind"] == *kind));
            for workload in workloads.filter(|_| file.source.found_in.is_some()) {
                context.warn(format!(
                    "{}: no Release names its folder, so {} is printed for the management cluster",
                    file.source.name(),
                    objects::title(workload)
                ));
            }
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

#[cfg(test)]
mod tests {
    use super::Place::{Chart, Elsewhere, OwnFolder, UnusedChart, Values};
    use super::Role::{LeftOut, Manifest, Unclear};

    #[test]
    fn no_workload_is_printed_and_no_release_is_dropped_in_silence() {
        for (place, foreign, own) in [
            (Elsewhere, Manifest, Manifest),
            (OwnFolder, Manifest, Manifest),
            (Values, LeftOut, Unclear),
            (Chart, LeftOut, Unclear),
            (UnusedChart, LeftOut, Unclear),
        ] {
            assert_eq!([false, true].map(|it| super::role(place, it)), [foreign, own], "{place:?}");
        }
    }
}
