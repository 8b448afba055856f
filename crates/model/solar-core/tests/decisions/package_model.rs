//! One PackageRevision against a small API server, with edits at any time, lag, lost answers, late writes and kills.
//!
//! After every step the files are those of the newest edit, or what the functions made of them. Published files never
//! change. When faults stop, the newest files are rendered.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use proptest::prelude::*;
use serde_json::Value;
use solar_api::names::{PACKAGE_RENDER_REQUEST_ANNOTATION, REQUESTED_CONTENT_ANNOTATION};
use solar_api::{Lifecycle, PackageRevision, PackageRevisionSpec, PackageRevisionStatus, PackageSource};
use solar_core::package_revision::status::PackageProgress;
use solar_core::package_revision::{
    ContentMeta, Owners, PackageStep, RenderedContent, RequestedContent, Started, View, content_hash,
    content_patch, is_rendered_already, next,
};

use crate::support::at;

type Files = BTreeMap<String, String>;

/// One thing that happens.
#[derive(Clone, Copy, Debug)]
enum Action {
    /// A user saves other files. Each seventh edit has a function that fails.
    Edit,
    /// A user asks for another rendering.
    Ask,
    SetLifecycle(Lifecycle),
    DeleteFiles,
    /// The watches show the next change of the revision, or of its files.
    Watch(bool),
    /// The actor decides and acts.
    Reconcile,
    /// The rendering goes on by one step.
    Job,
    /// The next write fails in this way.
    Fault(Fault),
    /// A write without an answer takes effect.
    Land(usize),
    /// The process is killed and started again.
    Kill,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    /// It has no effect.
    Refused,
    /// Its answer is lost.
    Unanswered,
    /// It takes effect later.
    Late,
}

#[derive(Clone, Debug)]
enum Write {
    Request {
        version: String,
        requested: RequestedContent,
    },
    Status {
        version: String,
        status: Box<PackageRevisionStatus>,
    },
    Create(Files),
    Content(Value),
    /// The `uid` and the `resourceVersion` of the files.
    Adopt(String, String),
}

/// The write had no effect, or it is not known whether it had.
struct Failed;

#[derive(Clone, Debug)]
struct Content {
    meta: ContentMeta,
    files: Files,
}

#[derive(Clone, Debug)]
enum Phase {
    Begin,
    Read,
    Run(Content),
    Write(Content, Option<Files>),
    Finish { version: String, succeeded: bool },
}

#[derive(Debug)]
struct Job {
    started: Started,
    phase: Phase,
}

struct Model {
    counter: u64,
    /// Every state of the API server, and how far the watches are.
    revisions: Vec<PackageRevision>,
    contents: Vec<Option<Content>>,
    seen: [usize; 2],
    fault: Option<Fault>,
    in_flight: Vec<Write>,
    job: Option<Job>,
    /// The number of the newest edit, and the files that were published.
    newest: String,
    published: Option<Files>,
    runs: usize,
}

fn run_functions(files: &Files) -> Option<Files> {
    let edit = &files["edit"];
    let succeeds = edit.parse::<u64>().map_or(true, |number| number % 7 != 0);
    succeeds.then(|| files.clone().into_iter().chain([("result".into(), format!("of {edit}"))]).collect())
}

impl Model {
    fn new() -> Self {
        let spec = PackageRevisionSpec {
            package_name: "web".into(),
            repository: "shop".into(),
            workspace_name: "v1".into(),
            source: Some(PackageSource { init: Some(Default::default()), ..Default::default() }),
            ..Default::default()
        };
        let mut revision = PackageRevision::new("web-v1", spec);
        revision.metadata.uid = Some("uid".into());
        revision.metadata.resource_version = Some("0".into());
        Self {
            counter: 0,
            revisions: vec![revision],
            contents: vec![None],
            seen: [0, 0],
            fault: None,
            in_flight: Vec::new(),
            job: None,
            newest: "first".into(),
            published: None,
            runs: 0,
        }
    }

    fn count(&mut self) -> String {
        self.counter += 1;
        self.counter.to_string()
    }

    fn revision(&self) -> &PackageRevision {
        self.revisions.last().unwrap()
    }

    fn content(&self) -> Option<&Content> {
        self.contents.last().unwrap().as_ref()
    }

    // ---- The API server ----

    fn change_revision(&mut self, change: impl FnOnce(&mut PackageRevision)) {
        let mut revision = self.revision().clone();
        change(&mut revision);
        revision.metadata.resource_version = Some(self.count());
        self.revisions.push(revision);
    }

    /// Stores files. As in the definition, published files cannot be changed.
    fn store_files(&mut self, meta: Option<ContentMeta>, files: Files) -> Result<(), Failed> {
        if self.content().is_some_and(|old| old.meta.published_as().is_some() && old.files != files) {
            return Err(Failed);
        }
        let version = self.count();
        let mut meta = meta.unwrap_or_else(|| ContentMeta {
            name: "web-v1".into(),
            uid: format!("uid-{version}"),
            ..Default::default()
        });
        meta.resource_version = version;
        self.contents.push(Some(Content { meta, files }));
        Ok(())
    }

    fn apply(&mut self, write: Write) -> Result<(), Failed> {
        let is_current = |model: &Self, version: &str| {
            model.revision().metadata.resource_version.as_deref() == Some(version)
        };
        match write {
            Write::Request { version, requested } if is_current(self, &version) => {
                self.change_revision(|revision| annotate(&mut revision.metadata, &requested));
                Ok(())
            }
            Write::Status { version, status } if is_current(self, &version) => {
                self.change_revision(|revision| revision.status = Some(*status));
                Ok(())
            }
            Write::Create(files) if self.content().is_none() => {
                let rendered = RenderedContent {
                    name: "web-v1".into(),
                    hash: content_hash(&files),
                    ..Default::default()
                };
                let uid = format!("uid-{}", self.count());
                let meta = ContentMeta {
                    name: "web-v1".into(),
                    uid,
                    generation: 1,
                    rendered: Some(rendered),
                    owners: owner(),
                    ..Default::default()
                };
                self.store_files(Some(meta), files)
            }
            Write::Content(patch) => self.patch_content(&patch),
            Write::Adopt(uid, version) => {
                let Content { mut meta, files } = self.content().cloned().ok_or(Failed)?;
                if meta.uid != uid || meta.resource_version != version {
                    return Err(Failed);
                }
                meta.owners = owner();
                self.store_files(Some(meta), files)
            }
            Write::Request { .. } | Write::Status { .. } | Write::Create(_) => Err(Failed),
        }
    }

    fn patch_content(&mut self, patch: &Value) -> Result<(), Failed> {
        let meta = &patch["metadata"];
        let current = self.content().cloned().ok_or(Failed)?;
        if meta["uid"] != *current.meta.uid || meta["resourceVersion"] != *current.meta.resource_version {
            return Err(Failed);
        }
        let mut files = current.files;
        for (path, text) in patch["spec"]["resources"].as_object().into_iter().flatten() {
            match text.as_str() {
                Some(text) => files.insert(path.clone(), text.into()),
                None => files.remove(path),
            };
        }
        let generation = current.meta.generation + i64::from(patch.get("spec").is_some());
        let annotations: BTreeMap<String, String> =
            serde_json::from_value(meta["annotations"].clone()).unwrap();
        let annotated = ObjectMeta { annotations: Some(annotations), ..Default::default() };
        let rendered = ContentMeta::of(&annotated).rendered;
        if rendered.as_ref().is_some_and(|rendered| rendered.revision.is_some()) {
            self.published = Some(files.clone());
        }
        self.store_files(Some(ContentMeta { generation, rendered, ..current.meta }), files)
    }

    fn send(&mut self, write: Write) -> Result<(), Failed> {
        match self.fault.take() {
            None => self.apply(write),
            Some(fault) => {
                match fault {
                    Fault::Refused => {}
                    Fault::Unanswered => drop(self.apply(write)),
                    Fault::Late => self.in_flight.push(write),
                }
                Err(Failed)
            }
        }
    }

    // ---- The actor ----

    fn reconcile(&mut self) -> Result<PackageStep, Failed> {
        let (revision, content) = (self.revisions[self.seen[0]].clone(), self.contents[self.seen[1]].clone());
        let content = content.as_ref().map(|content| &content.meta);
        let is_rendering = self.job.is_some();
        let step = next(&View { revision: &revision, content, is_rendering, conflict: None });
        let version = revision.metadata.resource_version.clone().unwrap();
        let status = revision.status.clone().unwrap_or_default();
        match &step {
            // The watch is behind: the model keeps the annotation of published files.
            PackageStep::Wait
            | PackageStep::FindPublished(_)
            | PackageStep::Pin(_)
            | PackageStep::HandOver => {}
            PackageStep::Adopt => {
                let seen = content.cloned().ok_or(Failed)?;
                self.send(Write::Adopt(seen.uid, seen.resource_version))?;
            }
            PackageStep::Report(progress) => {
                if let Some(status) = progress.update(&status, 1, at(1)) {
                    self.send(Write::Status { version, status: status.into() })?;
                }
            }
            PackageStep::MakeContent => self.send(Write::Create([("edit".into(), "first".into())].into()))?,
            PackageStep::RecordSource => {
                let status = PackageProgress::Created.update(&status, 1, at(1)).unwrap_or(status);
                let status = PackageRevisionStatus { creation_source: Some("init".into()), ..status };
                self.send(Write::Status { version, status: status.into() })?;
            }
            PackageStep::Request(requested) => {
                self.send(Write::Request { version, requested: requested.clone() })?;
            }
            PackageStep::Render { request } => {
                // A running job finds out by itself that it is stale.
                self.job.get_or_insert_with(|| Job {
                    started: Started::new(&revision, request),
                    phase: Phase::Begin,
                });
            }
            PackageStep::RecordRendering { request } => {
                let progress = rendered(request.clone());
                let status = progress.update(&status, 1, at(1)).unwrap_or(status);
                self.send(Write::Status { version, status: status.into() })?;
            }
            PackageStep::Publish => self.publish()?,
            PackageStep::RecordRevision(number) => {
                let status = PackageRevisionStatus { revision: Some(*number), ..status };
                self.send(Write::Status { version, status: status.into() })?;
            }
        }
        Ok(step)
    }

    /// Publishes what the API server has, if it still can be.
    fn publish(&mut self) -> Result<(), Failed> {
        let content = self.content().cloned().ok_or(Failed)?;
        let (revision, content) = (self.revision(), &content);
        let view = View { revision, content: Some(&content.meta), is_rendering: false, conflict: None };
        if next(&view) == PackageStep::Publish {
            let own = content.meta.own().cloned().unwrap();
            let rendered = RenderedContent { revision: Some(1), ..own };
            self.send(Write::Content(content_patch(
                &content.meta,
                &content.files,
                &content.files,
                rendered,
            )))?;
        }
        Ok(())
    }

    /// Writes what is true of the rendering, if the revision still has this version.
    fn say(&mut self, version: String, progress: &PackageProgress) -> Result<(), Failed> {
        let status = self.revision().status.clone().unwrap_or_default();
        match progress.update(&status, 1, at(1)) {
            Some(status) => self.send(Write::Status { version, status: status.into() }),
            None => Ok(()),
        }
    }

    /// Takes one step of the rendering. `None` when it has ended.
    fn work(&mut self, Job { started, phase }: Job) -> Result<Option<Job>, Failed> {
        let phase = match phase {
            Phase::Begin => {
                let version = self.revision().metadata.resource_version.clone().unwrap();
                self.say(version, &PackageProgress::Rendering { request: started.request.clone() })?;
                Phase::Read
            }
            Phase::Read => Phase::Run(self.content().cloned().ok_or(Failed)?),
            Phase::Run(content) => {
                let hash = content_hash(&content.files);
                let result = if is_rendered_already(self.revision(), &content.meta, &hash) {
                    Some(content.files.clone())
                } else {
                    self.runs += 1;
                    run_functions(&content.files)
                };
                Phase::Write(content, result)
            }
            Phase::Write(read, result) => {
                if started.is_stale(self.revision()) {
                    return Ok(None);
                }
                let version = self.revision().metadata.resource_version.clone().unwrap();
                let succeeded = result.is_some();
                if let Some(new) = result {
                    let request = started.request.clone();
                    let rendered = RenderedContent { request, complete: true, ..Default::default() };
                    self.send(Write::Content(content_patch(&read.meta, &read.files, &new, rendered)))?;
                }
                Phase::Finish { version, succeeded }
            }
            Phase::Finish { version, succeeded } => {
                let request = started.request;
                let progress = if succeeded { rendered(request) } else { failure(request) };
                self.say(version, &progress)?;
                return Ok(None);
            }
        };
        Ok(Some(Job { started, phase }))
    }

    // ---- What happens ----

    fn edit(&mut self) {
        let edit = self.count();
        let files = Files::from([("edit".to_owned(), edit.clone())]);
        let meta = self.content().map(|content| content.meta.clone());
        let meta = meta.map(|meta| ContentMeta { generation: meta.generation + 1, ..meta });
        let meta = meta.or_else(|| {
            let uid = format!("uid-{edit}");
            Some(ContentMeta { name: "web-v1".into(), uid, generation: 1, ..Default::default() })
        });
        if self.store_files(meta, files).is_ok() {
            self.newest = edit;
        }
    }

    fn happen(&mut self, action: Action) {
        match action {
            Action::Edit => self.edit(),
            Action::Ask => {
                let request = format!("again-{}", self.count());
                self.change_revision(|revision| {
                    let annotations = revision.metadata.annotations.get_or_insert_default();
                    annotations.insert(PACKAGE_RENDER_REQUEST_ANNOTATION.into(), request);
                });
            }
            Action::SetLifecycle(lifecycle) => {
                self.change_revision(|revision| revision.spec.lifecycle = lifecycle);
            }
            Action::DeleteFiles => {
                if self.content().is_some_and(|content| content.meta.published_as().is_none()) {
                    self.contents.push(None);
                }
            }
            Action::Watch(of_files) => {
                let last = [self.revisions.len(), self.contents.len()][usize::from(of_files)] - 1;
                let seen = &mut self.seen[usize::from(of_files)];
                *seen = last.min(*seen + 1);
            }
            Action::Reconcile => drop(self.reconcile()),
            Action::Job => {
                if let Some(job) = self.job.take() {
                    self.job = self.work(job).unwrap_or(None);
                }
            }
            Action::Fault(fault) => self.fault = Some(fault),
            Action::Land(at) => {
                if !self.in_flight.is_empty() {
                    let write = self.in_flight.remove(at % self.in_flight.len());
                    let _ = self.apply(write);
                }
            }
            Action::Kill => {
                self.job = None;
                self.seen = [self.revisions.len() - 1, self.contents.len() - 1];
            }
        }
        self.check(action);
    }

    fn check(&self, action: Action) {
        let Some(content) = self.content() else { return };
        let files = &content.files;
        // A source may write its files again after a user has deleted them.
        assert!(
            files["edit"] == self.newest || files["edit"] == "first",
            "{action:?}: {files:?} is not the newest edit"
        );
        if files.contains_key("result") {
            assert_eq!(files["result"], format!("of {}", files["edit"]), "{action:?}");
        }
        if let Some(published) = &self.published {
            assert_eq!(published, files, "{action:?} changed published files");
            assert!(files.contains_key("result"), "{action:?} published files that were not rendered");
        }
    }

    /// Goes on without faults until nothing changes. Returns the last step.
    fn settle(&mut self) -> PackageStep {
        self.fault = None;
        for _ in 0..200 {
            self.seen = [self.revisions.len() - 1, self.contents.len() - 1];
            let before = (self.revisions.len(), self.contents.len());
            let step = self.reconcile();
            self.check(Action::Reconcile);
            let was_working = self.job.is_some();
            while self.job.is_some() {
                self.happen(Action::Job);
            }
            if let Ok(step) = step
                && !was_working
                && before == (self.revisions.len(), self.contents.len())
            {
                return step;
            }
        }
        panic!("it never comes to rest: {:?}", self.revision());
    }
}

fn owner() -> Owners {
    Owners::PackageRevision("uid".into())
}

fn rendered(request: String) -> PackageProgress {
    PackageProgress::Rendered { request, warning: String::new() }
}

fn failure(request: String) -> PackageProgress {
    PackageProgress::RenderFailed { request, cause: "no way".into() }
}

fn annotate(meta: &mut ObjectMeta, requested: &RequestedContent) {
    let annotations = meta.annotations.get_or_insert_default();
    annotations.insert(PACKAGE_RENDER_REQUEST_ANNOTATION.into(), requested.request.clone());
    annotations.insert(REQUESTED_CONTENT_ANNOTATION.into(), serde_json::to_string(requested).unwrap());
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    use Lifecycle::{DeletionProposed, Draft, Proposed, Published};
    let lifecycles = prop::sample::select(vec![Draft, Draft, Draft, Proposed, Published, DeletionProposed]);
    let faults = prop::sample::select(vec![Fault::Refused, Fault::Unanswered, Fault::Late]);
    let action = prop_oneof![
        4 => Just(Action::Edit),
        1 => Just(Action::Ask),
        1 => lifecycles.prop_map(Action::SetLifecycle),
        1 => Just(Action::DeleteFiles),
        8 => any::<bool>().prop_map(Action::Watch),
        12 => Just(Action::Reconcile),
        16 => Just(Action::Job),
        3 => faults.prop_map(Action::Fault),
        3 => any::<usize>().prop_map(Action::Land),
        1 => Just(Action::Kill),
    ];
    prop::collection::vec(action, 1..200)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn the_newest_files_win_whatever_is_killed_or_delayed(actions in actions()) {
        let mut model = Model::new();
        for action in actions {
            model.happen(action);
        }
        // Nothing is late forever.
        while !model.in_flight.is_empty() {
            model.happen(Action::Land(0));
        }
        if model.published.is_none() {
            model.happen(Action::SetLifecycle(Lifecycle::Draft));
        }
        let step = model.settle();
        match (&model.published, model.content()) {
            (Some(_), _) => prop_assert_eq!(model.revision().status.as_ref().unwrap().revision, Some(1)),
            (None, None) => prop_assert_eq!(step, PackageStep::Report(PackageProgress::NoContent)),
            (None, Some(content)) if run_functions(&content.files).is_none() => {
                let failed = matches!(step, PackageStep::Report(PackageProgress::RenderFailed { .. }));
                prop_assert!(failed, "{:?}", step);
            }
            (None, Some(content)) => {
                prop_assert_eq!(step, PackageStep::Report(PackageProgress::Settled));
                prop_assert!(content.files.contains_key("result"), "{:?}", content);
                // And it can be published.
                model.happen(Action::SetLifecycle(Lifecycle::Published));
                model.settle();
                prop_assert!(model.published.is_some());
            }
        }
    }
}

#[test]
fn saving_rendered_files_again_runs_no_function() {
    let mut model = Model::new();
    model.edit();
    model.settle();
    let (runs, content) = (model.runs, model.content().cloned().unwrap());
    let saved = ContentMeta { generation: content.meta.generation + 2, ..content.meta };
    assert!(model.store_files(Some(saved), content.files).is_ok());
    assert_eq!(model.settle(), PackageStep::Report(PackageProgress::Settled));
    assert_eq!(model.runs, runs);
    model.happen(Action::Ask);
    assert_eq!(model.settle(), PackageStep::Report(PackageProgress::Settled));
    assert_eq!(model.runs, runs + 1, "a person asked");
}

#[test]
fn files_that_are_saved_without_annotations_are_rendered_again() {
    let mut model = Model::new();
    model.edit();
    model.settle();
    // The second time, the generation is that of the last request.
    for _ in 0..2 {
        let Content { meta, files } = model.content().cloned().unwrap();
        assert!(model.store_files(Some(ContentMeta { rendered: None, ..meta }), files).is_ok());
        assert_eq!(model.settle(), PackageStep::Report(PackageProgress::Settled));
    }
}

#[test]
fn all_edits_during_a_rendering_cost_one_more() {
    let mut model = Model::new();
    model.settle();
    assert_eq!(model.runs, 1, "the first files");
    for edits in [1, 5, 50] {
        model.edit();
        let before = model.runs;
        while !matches!(model.job, Some(Job { phase: Phase::Write(..), .. })) {
            for action in [Action::Watch(false), Action::Watch(true), Action::Reconcile, Action::Job] {
                model.happen(action);
            }
        }
        for _ in 0..edits {
            model.edit();
            for action in [Action::Watch(false), Action::Watch(true), Action::Reconcile] {
                model.happen(action);
            }
        }
        // Each seventh edit fails, which is not what this test is about.
        while model.newest.parse::<u64>().unwrap() % 7 == 0 {
            model.edit();
        }
        assert_eq!(model.settle(), PackageStep::Report(PackageProgress::Settled));
        assert_eq!(model.runs - before, 2, "{edits} edits");
    }
}
