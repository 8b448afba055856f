//! Reads and builds the earlier and the new manifests.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use solar_build::{BuildResult, Commit, Object, Outputs, Sources};
use tokio_util::sync::CancellationToken;

use super::backlog::{self, Backlog, History};
use super::checkout::Comparison;
use super::spared;
use crate::{Place, Request};

/// If the earlier commit cannot be built, this many of its ancestors are tried.
const MAX_PARENTS: usize = 5;

/// The objects, as `build` would print them.
pub(super) struct States {
    pub old: Vec<Object>,
    /// With the earlier objects that `apply` would spare.
    pub new: Vec<Object>,
    /// The states that the Targets still run for the Releases whose pause ends.
    pub backlogs: Vec<Backlog>,
    /// The objects of `--targets`.
    pub live: Vec<Object>,
    pub warnings: Vec<String>,
    pub doubts: Vec<String>,
}

fn is_standard_input(path: &Path) -> bool {
    path == Path::new("-")
}

fn build(
    request: &Request<'_>,
    paths: &[PathBuf],
    place: Place<'_>,
    cancel: &CancellationToken,
) -> BuildResult {
    let sources = match Sources::list(paths, request.recursive) {
        Ok(sources) => sources,
        Err(why) => return BuildResult::failed(why),
    };
    let mut outcome = request.folders.build(
        &sources,
        Place { namespace: request.namespace, may_be_empty: true, ..place },
        cancel,
    );
    if let (Ok(objects), Some(prefix)) = (&mut outcome.objects, request.push) {
        solar_build::Prefix::set_all(prefix, objects);
    }
    outcome
}

impl States {
    pub fn read(
        request: &Request<'_>,
        namespace: &str,
        cancel: &CancellationToken,
    ) -> Result<Self, Vec<String>> {
        let all = || request.files.iter().chain(request.from).chain(request.targets);
        if all().filter(|it| is_standard_input(it)).count() > 1 {
            return Err(vec!["standard input can only be read once".to_owned()]);
        }
        let mut live = Vec::new();
        for path in request.targets {
            let objects = Sources::list(std::slice::from_ref(path), false).and_then(|it| it.all_objects());
            live.extend(objects.map_err(|why| vec![format!("--targets: {why}")])?);
        }
        // Most folders are the same in both states.
        let outputs = Outputs::default();
        let place = Place { outputs: Some(&outputs), ..Place::default() };
        let build_commit = |revision: &str, reading| of_commit(request, revision, reading, place, cancel);
        let Earlier { outcome: mut old, mut warnings, mut doubts } = match request.from_git {
            Some(revision) => build_commit(revision, Reading::Strict)?,
            None => of_files(request, place, cancel)?,
        };
        let paths: Vec<_> =
            request.files.iter().filter(|it| request.from_git.is_none() || it.exists()).cloned().collect();
        let outcome = build(request, &paths, place, cancel);
        // Warnings that the earlier state has, too, are not about this change.
        warnings.extend(outcome.warnings.into_iter().filter(|it| !old.warnings.contains(it)));
        warnings.extend(outcome.unfrozen);
        let mut new = outcome.objects?;

        // The change may be the correction. A state that cannot be built was never applied.
        if let (Err(errors), Some(revision)) = (&old.objects, request.from_git) {
            let parents = (1..=MAX_PARENTS).map(|count| format!("{revision}~{count}"));
            let mut tried =
                parents.map_while(|parent| Some((build_commit(&parent, Reading::Strict).ok()?, parent)));
            let sentence =
                |how: &str| format!("{revision} cannot be built, so this plan {how}: {}", errors[0]);
            if let Some((earlier, parent)) = tried.find(|(it, _)| it.outcome.objects.is_ok()) {
                doubts = earlier.doubts;
                doubts.push(sentence(&format!("starts from {parent}")));
                old = earlier.outcome;
            } else {
                // But kubectl and earlier releases apply a repeated key or a number such as 0123, so all recent commits may have one.
                let earlier = build_commit(revision, Reading::AsKubectl)?;
                if earlier.outcome.objects.is_ok() {
                    warnings.push(sentence(
                        "reads its numbers as kubectl does, and takes the last value of each repeated key",
                    ));
                    (doubts, old) = (earlier.doubts, earlier.outcome);
                }
            }
        }
        let old = old.objects.map_err(|errors| {
            let advice = "the earlier state cannot be built, so it was never applied: compare with the last state that was";
            errors.into_iter().map(|why| format!("in the earlier state, {why}")).chain([advice.to_owned()]).collect::<Vec<_>>()
        })?;

        let comparison = request.from_git.and_then(|it| Comparison::new(it, &request.files[0]));
        if let Some(comparison) = &comparison {
            let abandoned = spared::abandoned(comparison, request.files, [&old, &new], namespace);
            doubts.extend(abandoned.map_err(|why| vec![why])?);
        }
        warnings
            .extend(spared::keep(comparison.as_ref(), &old, &mut new, namespace).map_err(|why| vec![why])?);

        let resumed = backlog::resumed(&old, &new, namespace);
        let history =
            comparison.filter(|_| !resumed.is_empty()).map_or_else(History::default, |it| it.history());
        let (backlogs, unknown) = backlog::find(resumed, &history, namespace, |commit| {
            build_commit(commit, Reading::Strict).ok()?.outcome.objects.ok()
        });
        doubts.extend(backlog::doubt(&unknown));
        Ok(Self { old, new, backlogs, live, warnings, doubts })
    }
}

/// The earlier state, and what is to be said about the choice of it.
struct Earlier {
    outcome: BuildResult,
    warnings: Vec<String>,
    doubts: Vec<String>,
}

fn of_files(
    request: &Request<'_>,
    place: Place<'_>,
    cancel: &CancellationToken,
) -> Result<Earlier, Vec<String>> {
    if let Some(missing) = request.from.iter().find(|it| !it.exists() && !is_standard_input(it)) {
        return Err(vec![format!("--from: {} does not exist", missing.display())]);
    }
    // The earlier state is trusted, and may be a copy outside any checkout, so it has no root.
    let outcome = build(request, request.from, Place { root: Some(Path::new("/")), ..place }, cancel);
    Ok(Earlier { outcome, warnings: Vec::new(), doubts: Vec::new() })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    Strict,
    AsKubectl,
}

/// Builds the paths of `-f` as they were at `revision`.
fn of_commit(
    request: &Request<'_>,
    revision: &str,
    reading: Reading,
    place: Place<'_>,
    cancel: &CancellationToken,
) -> Result<Earlier, Vec<String>> {
    let (mut warnings, mut doubts) = (Vec::new(), Vec::new());
    let failed = |why: String| vec![format!("--from-git: {why}")];
    if request.files.iter().any(|it| is_standard_input(it)) {
        return Err(failed(
            "standard input has no earlier state: name files with -f, or use --from".to_owned(),
        ));
    }
    let commit =
        Commit::copy(revision, &request.files[0], request.folders.timeout, cancel).map_err(failed)?;
    if reading == Reading::AsKubectl {
        commit.read_as_kubectl().map_err(failed)?;
    }
    if commit.is_ahead {
        warnings.push(format!(
            "{revision} has commits that this checkout lacks, and the plan shows them as undone: merge it first, or compare \
             with `git merge-base HEAD {revision}`"
        ));
    }
    let mut earlier = Vec::new();
    for path in request.files {
        let copy = commit
            .place_of(path)
            .ok_or_else(|| failed(format!("{} lies in another checkout", path.display())))?;
        if !copy.exists() && !path.exists() {
            return Err(failed(format!("{} exists neither now nor at {revision}", path.display())));
        }
        earlier.extend(copy.exists().then_some(copy));
    }
    let place = Place { root: Some(commit.top()), commit: Some(&commit), ..place };
    let built = build(request, &earlier, place, cancel);
    let shorten = |texts: Vec<String>| texts.iter().map(|it| commit.shorten(it)).collect::<Vec<_>>();
    let mut objects = built.objects.map_err(shorten);
    objects.iter_mut().flatten().for_each(|it| it.file = commit.shorten(&it.file));
    let read: BTreeSet<_> = objects.iter().flatten().map(|it| &it.file).collect();
    let outside =
        commit.deleted_manifests().into_iter().filter(|file| !earlier.iter().any(|it| file.starts_with(it)));
    let outside: Vec<_> = outside
        .map(|file| commit.shorten(&file.display().to_string()))
        .filter(|it| !read.contains(it))
        .collect();
    if !outside.is_empty() {
        doubts.push(format!(
            "files with the controller's objects are deleted or moved outside the paths of -f, so the plan does not see that: \
             {}. If they were applied, also name their folder with -f",
            solar_review::text::named(&outside)
        ));
    }
    Ok(Earlier {
        outcome: BuildResult { objects, warnings: shorten(built.warnings), ..built },
        warnings,
        doubts,
    })
}
