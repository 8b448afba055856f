//! Stores the revisions of a Release. Their values are not in the cache.

use std::collections::BTreeMap;

use solar_api::names::{
    RANGE_ANNOTATION, SOURCE_CHANGE_ANNOTATION, SOURCE_COMMIT_ANNOTATION, SOURCE_CONTENT_ANNOTATION,
    SOURCE_REPOSITORY_ANNOTATION, SOURCE_SUBJECT_ANNOTATION, SOURCE_VARIANTS_ANNOTATION,
};
use solar_api::{ComponentVersion, Release, ReleaseRevision, ReleaseRevisionSpec, RenderTask, Target};
use solar_core::component_version::CachedComponentVersion;
use solar_core::release::{Answers, CachedRelease, Halt, Question};
use solar_core::rollout::source::{self, Source};
use solar_core::rollout::{self, EditedTargets, Sample};

use crate::actors::shared::app::App;
use crate::actors::shared::error::ReconcileError;
use crate::actors::shared::references::owned_by;
use crate::adapters::kubernetes::{ApiError, Problem};
use crate::adapters::memory::Reservation;

/// The annotations that a revision keeps if their commit has brought it.
const OF_COMMIT: [&str; 3] =
    [SOURCE_COMMIT_ANNOTATION, SOURCE_SUBJECT_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION];

type Annotations = BTreeMap<String, String>;

/// Why a revision was not stored.
#[derive(Debug)]
enum Failure {
    Halt(Halt),
    Api(ApiError),
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

/// Adds the answer to `question`. An error of the API server also goes to `failed`.
pub(super) async fn answer(
    app: &App,
    release: &CachedRelease,
    question: Question,
    answers: &mut Answers,
    failed: &mut Result<(), ReconcileError>,
) {
    let halt = |failure| match failure {
        Failure::Halt(halt) => halt,
        Failure::Api(error) => {
            let error = ReconcileError::from(error).redacted();
            // Pipelines fail on a refusal, so an error that passes by itself must not look like one.
            let halt = if error.passes() {
                Halt::Waits(format!("The revision is stored as soon as the API server responds: {error}"))
            } else {
                Halt::Refused(error.to_string())
            };
            *failed = Err(error);
            halt
        }
    };
    match question {
        Question::Store(version) => {
            answers.stored = Some(store_live(app, release, &version).await.map_err(halt));
        }
        Question::StoreEdits(edits) => {
            answers.stored = Some(store_edits(app, release, edits).await.map_err(halt));
        }
        Question::Recover(version, samples) => {
            answers.recovered = Some(recover(app, release, &version, &samples).await.map_err(halt));
        }
    }
}

async fn store_live(
    app: &App,
    release: &CachedRelease,
    version: &CachedComponentVersion,
) -> Result<(), Failure> {
    let _reservation = reserve(app, release).await?;
    let (spec, mut annotations) = live(app, release, version).await?;
    let change_cause = release.rollout.as_ref().and_then(|rollout| rollout.change_cause.clone());
    annotations.extend(change_cause.map(|cause| (rollout::CHANGE_CAUSE.to_owned(), cause)));
    store(app, release, spec, annotations).await.map(drop)
}

/// Stores the stable content again, with the commit of the Target that was edited last.
async fn store_edits(app: &App, release: &CachedRelease, edits: EditedTargets) -> Result<(), Failure> {
    let EditedTargets { stable, hash, cause, last } = edits;
    let _reservation = reserve(app, release).await?;
    let whole =
        app.payloads.get::<ReleaseRevision>(&app.api, &stable.meta.name, &stable.meta.revision()).await?;
    let mut annotations = whole.metadata.annotations.clone().unwrap_or_default();
    annotations.retain(|key, _| [RANGE_ANNOTATION, SOURCE_VARIANTS_ANNOTATION].contains(&&**key));
    annotations.insert(rollout::CHANGE_CAUSE.to_owned(), cause);
    let last = last.and_then(|name| app.cache.read().targets.get(&name).map(|it| it.meta.clone()));
    if let Some(last) = last {
        // The generation does not show an edit of labels or annotations, so no kept copy will do.
        annotations.extend(app.api.get::<Target>(&last.name).await?.iter().flat_map(commit_of));
    }
    if !annotations.contains_key(SOURCE_COMMIT_ANNOTATION) {
        annotations
            .extend(Source::Targets.change().map(|it| (SOURCE_CHANGE_ANNOTATION.to_owned(), it.to_owned())));
    }
    let spec = ReleaseRevisionSpec { target_edits: Some(hash), ..whole.spec.clone() };
    store(app, release, spec, annotations).await.map(drop)
}

/// Returns the annotations about the commit of `target`, unless it was patched since.
fn commit_of(target: &Target) -> Annotations {
    let mut all = target.metadata.annotations.clone().unwrap_or_default();
    let proof = all.get(SOURCE_COMMIT_ANNOTATION).map(|commit| source::proof_of_target(commit, target));
    let is_proven = proof.as_ref() == all.get(SOURCE_CONTENT_ANNOTATION);
    all.retain(|key, _| is_proven && OF_COMMIT.contains(&&**key));
    all
}

/// Stores the revision that yields the charts of the `samples`, and returns its id.
async fn recover(
    app: &App,
    release: &CachedRelease,
    version: &CachedComponentVersion,
    samples: &[Sample],
) -> Result<String, Failure> {
    let _reservation = reserve(app, release).await?;
    let mut tasks = Vec::new();
    for sample in samples {
        let [own, bootstrap] = [&sample.release, &sample.bootstrap];
        let own = app.payloads.get::<RenderTask>(&app.api, &own.name, &own.revision()).await?;
        let bootstrap =
            app.payloads.get::<RenderTask>(&app.api, &bootstrap.name, &bootstrap.revision()).await?;
        tasks.push((sample.wanted, own, bootstrap));
    }
    let specs: Vec<_> =
        tasks.iter().map(|(wanted, own, bootstrap)| (*wanted, &own.spec, &bootstrap.spec)).collect();
    let (live, _) = live(app, release, version).await?;
    let recovered = rollout::recover(&app.cache.read(), release, live, &specs);
    let spec = recovered.map_err(|why| Failure::Halt(Halt::NoCommonRevision(why)))?;
    store(app, release, spec, Annotations::new()).await
}

/// Waits for the memory that the values of `release` take.
async fn reserve(app: &App, release: &CachedRelease) -> Result<Reservation, Failure> {
    let too_large = |exceeded| Failure::Halt(Halt::Invalid(format!("The Release is too large: {exceeded}")));
    app.memory.reserve_values(&release.meta.name.namespace, release.content.memory).await.map_err(too_large)
}

/// Returns the revision of the current specs, and the annotations that say where they come from.
async fn live(
    app: &App,
    release: &CachedRelease,
    version: &CachedComponentVersion,
) -> Result<(ReleaseRevisionSpec, Annotations), Failure> {
    let (name, payloads) = (&release.meta.name, &app.payloads);
    let whole = payloads.get::<Release>(&app.api, name, &release.meta.revision()).await?;
    let whole_version =
        payloads.get::<ComponentVersion>(&app.api, &version.meta.name, &version.meta.revision()).await?;
    let (mut spec, wanted) =
        (ReleaseRevisionSpec::of(&name.name, &whole.spec, &whole_version.spec), release.content.id(version));
    if spec.chart.is_some() {
        spec.component_version_ref = version.meta.name.reference_from(&name.namespace);
    }
    // Otherwise one of them has changed again, which wakes this actor.
    if rollout::id_of_spec(&name.namespace, &spec) == wanted {
        let recorded =
            |key: &&str| Some(((*key).to_owned(), whole.metadata.annotations.as_ref()?.get(*key)?.clone()));
        let range = whole.spec.chart.as_ref().filter(|it| *it.version != *version.tag);
        let range = range.map(|it| (RANGE_ANNOTATION.to_owned(), it.version.clone()));
        let source = source::of_new(&app.cache.read(), release, version);
        let change =
            source.and_then(Source::change).map(|it| (SOURCE_CHANGE_ANNOTATION.to_owned(), it.to_owned()));
        let commit = OF_COMMIT.iter().filter(|_| source == Some(Source::Commit));
        let kept = commit.chain([&SOURCE_VARIANTS_ANNOTATION]).filter_map(recorded);
        Ok((spec, kept.chain(range).chain(change).collect()))
    } else {
        Err(Failure::Halt(Halt::Storing(wanted)))
    }
}

/// Creates the revision unless it exists, and returns its id. The watch wakes this actor.
async fn store(
    app: &App,
    release: &CachedRelease,
    spec: ReleaseRevisionSpec,
    annotations: Annotations,
) -> Result<String, Failure> {
    let id = rollout::id_of_spec(&release.meta.name.namespace, &spec);
    let name = rollout::name(&release.meta.name, &id);
    if app.cache.read().revisions.get(&name).is_some() {
        let message = format!("ReleaseRevision {name} has another content than its name says: delete it");
        let is_right = rollout::find(&app.cache.read(), &name).is_some();
        return if is_right { Ok(id) } else { Err(Failure::Halt(Halt::Invalid(message))) };
    }
    let mut revision = ReleaseRevision::new(&name.name, spec);
    let owner = owned_by::<Release>(&release.meta.name, &release.meta.uid);
    revision.metadata.namespace = Some(name.namespace.to_string());
    revision.metadata.owner_references = Some(vec![owner]);
    revision.metadata.annotations = Some(annotations).filter(|all| !all.is_empty());
    match app.api.create(&revision).await {
        Ok(created) => drop(app.payloads.keep(created)),
        Err(ApiError { problem: Problem::AlreadyExists, .. }) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(id)
}
