//! Reads manifests, and makes charts of the folders that their Releases name.
//!
//! [`Sources`] lists the files, and [`build`] turns them into ordinary objects and packaged charts. It runs Helm,
//! kustomize and git, and contacts no registry of its own accord: the caller pushes the charts, and then writes the
//! objects with [`output`].

mod annotations;
mod built;
pub mod check;
mod commit;
mod context;
pub mod defaults;
pub mod drafts;
mod fleet;
mod folder;
mod git;
mod grouping;
mod helm;
mod ignore;
mod kustomize;
mod mirror;
mod objects;
pub mod output;
mod outputs;
pub mod parallel;
mod patches;
mod programs;
mod reads;
mod release;
mod root;
mod selection;
mod sops;
mod sources;
mod spec;
mod unbuilt;
mod values;
mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::Value;
use solar_process::git::top;
pub use solar_render::folder::{Package, is_substitution_disabled};
use tokio_util::sync::CancellationToken;

pub use self::annotations::mark_against_pruning;
pub use self::built::{Chart, Object, Prefix, flat_chart_name};
pub use self::commit::Commit;
use self::context::Context;
use self::defaults::Finder;
use self::folder::Recipe;
use self::git::WorkTree;
pub use self::grouping::grouped;
pub use self::helm::{Access, PlainHttp};
pub use self::kustomize::{FILES as KUSTOMIZATIONS, without_quotes};
pub use self::objects::{group, text};
pub use self::outputs::Outputs;
use self::parallel::lock;
use self::programs::Programs;
pub use self::reads::Reads;
use self::release::{Origin, Request};
use self::root::Root;
pub use self::root::normalize;
pub use self::sources::{Sources, is_manifest, overlooked};
pub use self::unbuilt::Unbuilt;

/// The prefix of the charts' addresses until [`Object::set_prefix`] replaces it.
pub const NO_PREFIX: &str = "oci://registry.invalid";

/// How to build.
pub struct Options<'a> {
    /// Only files in this folder are read. By default it is the top of the checkout, or else the working directory.
    pub root: Option<&'a Path>,
    /// The namespace for Releases that name none.
    pub namespace: Option<&'a str>,
    /// The folder for the output, whose files are no input.
    pub output: Option<&'a Path>,
    /// The copy of a commit in which the sources lie, unless they lie in a working tree.
    pub commit: Option<&'a Commit>,
    /// What it shares with other builds.
    pub outputs: Option<&'a Outputs>,
    /// Whether files without any object are no error.
    pub may_be_empty: bool,
    /// How long one call of a program may take.
    pub timeout: Duration,
    /// Stops all programs.
    pub cancel: &'a CancellationToken,
    /// Called with the number of finished charts and their total.
    pub progress: &'a (dyn Fn(usize, usize) + Sync),
}

/// The result of [`build`]. Its texts may contain foreign text.
#[derive(Debug)]
pub struct BuildResult {
    /// The objects in the order of their files, or all errors. Each error names its file.
    pub objects: Result<Vec<Object>, Vec<String>>,
    /// What may be a mistake.
    pub warnings: Vec<String>,
    /// A sentence for each Release that a freeze does not stop.
    pub unfrozen: Vec<String>,
    /// The root, if it could be opened.
    pub root: Option<PathBuf>,
    /// The paths on which the objects depend.
    pub read: Reads,
}

impl BuildResult {
    /// Returns the result of a build that could not begin.
    pub fn failed(why: String) -> Self {
        let (warnings, unfrozen, read) = Default::default();
        Self { objects: Err(vec![why]), warnings, unfrozen, root: None, read }
    }
}

/// Builds the folders and merges the values files that the Releases in `sources` name. Writes only temporary files.
///
/// It blocks, and must not be called from an async task.
pub fn build(sources: &Sources, options: &Options<'_>, access: Access<'_>) -> BuildResult {
    let opened = Programs::new(options.timeout, options.cancel.clone())
        .and_then(|programs| Ok((open_root(sources, options, &programs)?, programs)));
    let ((root, checkout), programs) = match opened {
        Ok(opened) => opened,
        Err(why) => return BuildResult::failed(why),
    };
    let (is_earlier, outputs) = (options.commit.is_some(), options.outputs);
    let context = Context { is_earlier, outputs, ..Context::new(root, &programs, access) };
    let top = options.commit.map(Commit::top).or(checkout.as_ref().map(|it| &*it.top));
    let mut finder = Finder::new(&context.root, top);
    let objects = build_all(&context, &mut finder, sources, options, checkout.as_ref());
    let unfrozen = finder.outcome.unfrozen;
    let warnings = lock(&context.warnings).iter().cloned().collect();
    let read = std::mem::take(&mut *lock(&context.root.reads));
    BuildResult { objects, warnings, unfrozen, root: Some(context.root.path().to_owned()), read }
}

fn open_root(
    sources: &Sources,
    options: &Options<'_>,
    programs: &Programs,
) -> Result<(Root, Option<WorkTree>), String> {
    let real =
        |path: &Path| path.canonicalize().map_err(|error| format!("cannot read {}: {error}", path.display()));
    let named = options.root.map(real).transpose().map_err(|why| format!("--root: {why}"))?;
    let start = real(sources.start())?;
    let checkout = top(&start).or_else(|| top(named.as_deref()?)).filter(|_| options.commit.is_none());
    let checkout = checkout.map(|top| WorkTree::read(top, programs)).transpose()?;
    let path = match named.or_else(|| Some(checkout.as_ref()?.top.clone())) {
        Some(path) => path,
        None => real(Path::new("."))?,
    };
    let (ignored, mut absent) =
        checkout.as_ref().map(|it| (it.ignored.clone(), it.absent.clone())).unwrap_or_default();
    absent.extend(options.commit.iter().flat_map(|it| it.absent.iter().cloned()));
    let root = Root::new(path, ignored, absent);
    for folder in sources.whole_folders() {
        root.check_whole(&real(folder)?)?;
    }
    Ok((root, checkout))
}

fn build_all(
    context: &Context<'_>,
    finder: &mut Finder<'_>,
    sources: &Sources,
    options: &Options<'_>,
    checkout: Option<&WorkTree>,
) -> Result<Vec<Object>, Vec<String>> {
    let mut errors = Vec::new();
    let mut files = selection::candidates(context, sources, options.output, &mut errors);
    selection::note_reads(context, sources, &files);
    finder.take_from(&mut files);
    let mut read = |origin: &Origin, object: Value| {
        finder.merge(origin, object).map(|it| Request::read(context, origin, it, options.namespace))
    };
    let fleets = fleet::find(context, &files);
    files.retain(|file| !fleets.iter().any(|fleet| fleet.reads(file)));
    let mut requests: Vec<Vec<Request>> = Vec::new();
    for file in &files {
        let is_unlisted = fleets.iter().any(|fleet| fleet.surrounds(file));
        let (origin, documents) = (file.origin(), file.source.content().objects.iter().flatten());
        requests
            .push(documents.filter(|_| !is_unlisted).filter_map(|it| read(&origin, it.clone())).collect());
    }
    let mut listed = Vec::new();
    for fleet in &fleets {
        match fleet.objects(context) {
            Ok(objects) => listed.extend(objects.into_iter().filter_map(|(origin, it)| read(&origin, it))),
            Err(found) => errors.extend(found),
        }
    }
    // Without their defaults, the Releases would only add misleading errors.
    if !finder.outcome.errors.is_empty() {
        return Err(finder.outcome.errors.iter().cloned().chain(errors).collect());
    }

    let recipes: BTreeSet<&Recipe> =
        requests.iter().flatten().chain(&listed).filter_map(Request::recipe).collect();
    let recipes: Vec<Recipe> = recipes.into_iter().cloned().collect();
    let done = AtomicUsize::new(0);
    (options.progress)(0, recipes.len());
    let packages = parallel::map(&recipes, |recipe| {
        let package = recipe.build(context).map(Arc::new);
        (options.progress)(done.fetch_add(1, Ordering::Relaxed) + 1, recipes.len());
        package
    });
    let packages: BTreeMap<_, _> = recipes.into_iter().zip(packages).collect();

    // Only now is it known which files belong to charts.
    errors.extend(fleets.iter().filter_map(|fleet| fleet.check_undelivered(context).err()));
    let links = sources
        .linked_folders
        .iter()
        .map(|it| (it, "is a link to a folder, and is left out: name it with -f"));
    for (path, what) in links.chain(sources.misspelt.iter().map(|it| (it, sources::MISSPELT))) {
        let is_used = path.canonicalize().is_ok_and(|it| {
            lock(&context.values_files).contains(&it)
                || fleets.iter().any(|fleet| fleet.lists(&it))
                || it.ancestors().any(|it| lock(&context.used).contains(it))
        });
        if !is_used && !path.iter().any(|it| it != "." && it != ".." && root::is_hidden(it)) {
            context.warn(format!("{} {what}", path.display()));
        }
    }
    let mut wanted = Vec::new();
    for (file, requests) in files.iter().zip(requests) {
        match selection::is_manifest(context, file, &requests, &fleets) {
            Ok(true) => wanted.extend(requests),
            Ok(false) => {}
            Err(why) => errors.push(format!("{}: {why}", file.source.name())),
        }
    }
    let mut objects = Vec::new();
    for request in wanted.into_iter().chain(listed) {
        match request.finish(context, &packages, checkout) {
            Ok(object) => objects.push(object),
            Err(found) => errors.extend(found.iter().map(ToString::to_string)),
        }
    }
    errors.extend(objects::duplicates(objects.iter().map(|it| (it.file.as_str(), &it.value)), ""));
    if errors.is_empty() && objects.is_empty() && !options.may_be_empty {
        errors.push(sources::NO_OBJECT.to_owned());
    }
    if errors.is_empty() { Ok(objects) } else { Err(errors) }
}
