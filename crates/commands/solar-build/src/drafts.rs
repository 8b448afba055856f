//! Builds Releases whose files are not written yet. Each succeeds or fails by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::Value;
use solar_process::git::top;

use crate::context::Context;
use crate::defaults::Finder;
use crate::git::WorkTree;
use crate::mirror::Mirror;
use crate::programs::Programs;
use crate::release::{Error, Origin, Request};
use crate::root::Root;
use crate::{Access, Object, Options, Unbuilt, kustomize, parallel};

/// What to build. All paths are absolute, and have no `..`.
pub struct Drafts<'a> {
    /// The folder into which the files will be written.
    pub folder: &'a Path,
    /// The other folders that may be read.
    pub sources: &'a [PathBuf],
    /// The files, with their texts.
    pub files: &'a [(PathBuf, &'a str)],
    /// The Releases, each with its file.
    pub releases: &'a [(PathBuf, Value)],
    /// Folders to run kustomize on, each with the kustomization that takes the place of its own.
    pub kustomizations: &'a [(PathBuf, Value)],
}

/// The results, in the order of the [`Drafts`].
pub struct Results {
    /// The Releases with their charts.
    pub releases: Vec<Result<Object, Unbuilt>>,
    /// What kustomize has printed.
    pub kustomized: Vec<Result<String, String>>,
}

/// Builds `drafts` as [`build`](crate::build) will once they are written. It only writes temporary files.
///
/// Of the `options`, it reads the timeout, the cancellation and the progress.
pub fn build(drafts: &Drafts<'_>, options: &Options<'_>, access: Access<'_>) -> Result<Results, String> {
    let programs = Programs::new(options.timeout, options.cancel.clone())?;
    let checkout = top(drafts.folder).map(|top| WorkTree::read(top, &programs)).transpose()?;
    let checkout_top = checkout.as_ref().map(|it| it.top.clone());
    let named = drafts.sources.iter().cloned().chain(checkout_top.clone()).chain([drafts.folder.to_owned()]);
    let places: Vec<_> = named.flat_map(|it| it.canonicalize().into_iter().chain([it])).collect();
    let mut above = drafts.folder.ancestors().filter(|it| it.is_dir());
    let path = above.find(|it| places.iter().all(|place| place.starts_with(it))).unwrap_or(Path::new("/"));
    let mirror = Mirror::of(path)?;
    drafts.files.iter().try_for_each(|(file, text)| mirror.put(file, text))?;
    let (ignored, absent) = checkout.map(|it| (it.ignored, it.absent)).unwrap_or_default();
    let root = Root::new(path.to_owned(), ignored, absent).with_stand_in(&mirror.top);
    let context = &Context::new(root, &programs, access);

    let (mut finder, mut requests) = (Finder::new(&context.root, checkout_top.as_deref()), Vec::new());
    for (file, release) in drafts.releases {
        let real = mirror.place(file)?;
        let origin = |beside: &Path| Origin {
            name: context.root.show(file),
            real: real.clone(),
            folder: beside.parent().unwrap_or(path).to_owned(),
        };
        let merged = finder.merge(&origin(file), release.clone()).unwrap_or_default();
        requests.push(Request::read(context, &origin(&real), merged, None));
    }
    if let Some(why) = finder.outcome.errors.pop_first() {
        return Err(why);
    }
    let recipes: BTreeSet<_> = requests.iter().filter_map(Request::recipe).cloned().collect();
    let recipes = Vec::from_iter(recipes);
    let (done, all) = (AtomicUsize::new(0), recipes.len() + drafts.kustomizations.len());
    let count = || (options.progress)(done.fetch_add(1, Ordering::Relaxed) + 1, all);
    let packages = parallel::map(&recipes, |recipe| {
        let package = recipe.build(context).map(Arc::new);
        count();
        package
    });
    let packages: BTreeMap<_, _> = recipes.into_iter().zip(packages).collect();
    let kustomized = parallel::map(drafts.kustomizations, |(folder, kustomization)| {
        let printed = kustomize_with(context, folder, kustomization);
        count();
        printed
    });
    let finish = |request: Request| {
        let built = request.finish(context, &packages, None);
        built.map_err(|errors| most_telling(errors).map(|why| mirror.translate(&why)))
    };
    Ok(Results { releases: requests.into_iter().map(finish).collect(), kustomized })
}

fn kustomize_with(context: &Context<'_>, folder: &Path, kustomization: &Value) -> Result<String, String> {
    let mirror = Mirror::of(context.root.path())?;
    let name = kustomize::file_in(folder).unwrap_or(kustomize::FILES[0]);
    mirror.put(&folder.join(name), &kustomization.to_string())?;
    let root = Root::new(context.root.path().to_owned(), BTreeSet::new(), BTreeSet::new());
    let own = Context::new(root.with_stand_in(&mirror.top), context.programs, context.access);
    let place = mirror.place(folder)?;
    let fault = kustomize::Inputs::of(&own, &place).into_first_error();
    let printed = || kustomize::printed(&own, &place).map_err(|why| why.to_string());
    fault.map_or_else(printed, Err).map_err(|why| mirror.translate(&why))
}

/// Returns the first fault among the `errors` of one Release, or else the first other cause.
fn most_telling(errors: Vec<Error>) -> Unbuilt {
    let causes = errors.into_iter().map(|it| it.cause);
    causes.min_by_key(|it| matches!(it, Unbuilt::OutOfReach(_))).unwrap_or(Unbuilt::Faulty(String::new()))
}
