//! Reads Releases and kustomizations as a build would, but makes no chart.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::context::Context;
use crate::defaults::{self, Finder};
use crate::fleet::Fleet;
use crate::folder::Recipe;
use crate::parallel::lock;
use crate::programs::Programs;
use crate::release::{Origin, Request};
use crate::root::Root;
use crate::{Access, helm, kustomize, parallel};

/// How long kustomize may take for one kustomization.
const TIMEOUT: Duration = Duration::from_mins(1);

/// A kustomization with objects for the management cluster. All paths are relative to the top of the checkout.
#[derive(Debug)]
pub struct Kustomization {
    /// Its folder.
    pub folder: PathBuf,
    /// The files that it reads.
    pub inputs: BTreeSet<PathBuf>,
    /// Its output, each object with the file that first defines it.
    pub objects: Vec<(PathBuf, Value)>,
}

/// A Release without its chart.
#[derive(Debug, Default)]
pub struct Outline {
    /// Its spec, with the defaults and the values files.
    pub spec: Value,
    /// The value of the annotation that lists its variants.
    pub variants: Option<String>,
    /// Its values files, its file of defaults, and the files and folders of its chart. They are relative to the top of the checkout.
    pub inputs: BTreeSet<PathBuf>,
}

fn with_context<T: Send>(
    top: &Path,
    cancel: &CancellationToken,
    work: impl FnOnce(&Context<'_>) -> T + Send,
) -> Result<T, String> {
    let run = || {
        let root = Root::new(top.to_owned(), BTreeSet::new(), BTreeSet::new());
        let programs = Programs::new(TIMEOUT, cancel.clone())?;
        Ok(work(&Context::new(root, &programs, Access::default())))
    };
    // The runtime of `Programs` must not end in an async task.
    std::thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|it| std::panic::resume_unwind(it))
}

/// Reads the `releases`, whose paths are relative to the `top` of a checkout. An invalid Release gives `None`.
pub fn outlines(top: &Path, releases: &[(&Path, &Value)]) -> Result<Vec<Option<Outline>>, String> {
    with_context(top, &CancellationToken::new(), |context| {
        let mut finder = Finder::new(&context.root, Some(top));
        releases.iter().map(|(file, release)| read(context, &mut finder, file, release)).collect()
    })
}

/// Builds the kustomizations in the `folders`, or says why one of them fails.
pub fn kustomizations(
    top: &Path,
    folders: &BTreeSet<PathBuf>,
    cancel: &CancellationToken,
) -> Result<Vec<Result<Kustomization, String>>, String> {
    with_context(top, cancel, |context| {
        parallel::map(&Vec::from_iter(folders), |&folder| {
            let real = top.join(folder);
            let objects = Fleet::new(context, &real).objects(context).map_err(|errors| errors.join("; "))?;
            let placed = |(Origin { real, .. }, it)| (real.strip_prefix(top).unwrap_or(&real).to_owned(), it);
            let objects = objects.into_iter().map(placed).collect();
            Ok(Kustomization { folder: folder.clone(), inputs: inputs(context, &real), objects })
        })
    })
}

/// Returns the [inputs](Kustomization::inputs) of the kustomization in each of the `folders`, without building it.
pub fn kustomization_inputs(top: &Path, folders: &[&Path]) -> Result<Vec<BTreeSet<PathBuf>>, String> {
    with_context(top, &CancellationToken::new(), |context| {
        parallel::map(folders, |folder| inputs(context, &top.join(folder)))
    })
}

fn read(context: &Context<'_>, finder: &mut Finder<'_>, file: &Path, release: &Value) -> Option<Outline> {
    let real = context.root.path().join(file);
    let origin = Origin { name: file.display().to_string(), folder: real.parent()?.to_owned(), real };
    let merged = finder.merge(&origin, release.clone())?;
    let defaults = merged["metadata"]["annotations"][defaults::ANNOTATION].as_str().map(str::to_owned);
    let request = Request::read(context, &origin, merged, None);
    let chart = request.recipe().map(|it| chart_paths(context, it)).unwrap_or_default();
    let outline = request.into_outline();
    let values_files = std::mem::take(&mut *lock(&context.values_files));
    let inputs = values_files
        .iter()
        .map(|it| context.root.show(it))
        .chain(defaults)
        .map(PathBuf::from)
        .chain(chart)
        .collect();
    outline.map(|(spec, variants)| Outline { spec, variants, inputs })
}

fn chart_paths(context: &Context<'_>, Recipe { folder, objects, .. }: &Recipe) -> BTreeSet<PathBuf> {
    let variants = objects.iter().flat_map(|it| &it.variants).flat_map(BTreeMap::values);
    let (mut waiting, mut paths): (Vec<_>, _) =
        (variants.chain([folder]).cloned().collect(), BTreeSet::new());
    while let Some(folder) = waiting.pop() {
        if objects.is_some() && kustomize::has_kustomization(&folder) {
            paths.extend(inputs(context, &folder));
        } else if inner(context, &folder).is_some_and(|it| paths.insert(it)) {
            // A link may lead out of the folder.
            let entries = context.root.files(&folder, true).unwrap_or_default();
            let linked = entries.iter().filter(|it| !it.real.starts_with(&folder));
            paths.extend(linked.filter_map(|it| inner(context, &it.real)));
            waiting.extend(helm::local_dependencies(context, &folder, &entries));
        }
    }
    paths
}

/// Returns the files that the kustomization in `folder` reads, relative to the root.
fn inputs(context: &Context<'_>, folder: &Path) -> BTreeSet<PathBuf> {
    let mut paths = kustomize::Inputs::of(context, folder).paths;
    paths.insert(folder.to_owned());
    let files =
        paths.into_iter().map(|it| kustomize::file_in(&it).map_or_else(|| it.clone(), |name| it.join(name)));
    files.filter_map(|it| inner(context, &it)).collect()
}

fn inner(context: &Context<'_>, path: &Path) -> Option<PathBuf> {
    Some(path.strip_prefix(context.root.path()).ok()?.to_owned())
}
