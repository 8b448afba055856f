//! A model test of the artifact protocol with a small API server and registry. It has lagging watches, lost responses,
//! restarts and kills.
//!
//! Three invariants hold after every step: no cleanup starts while a binding exists, and none is created during it; a
//! tag has a binding or an artifact; a chart that counts as pushed exists. Once the faults stop, the desired state is
//! reached.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;
use solar_api::names::RENDER_ARTIFACT_FINALIZER;
use solar_core::access::failed_check::FailedCheck;
use solar_core::naming::names;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{
    self, ArtifactMemory, ArtifactStep, BindDecision, BindingChange, CachedRenderArtifact, CleanupProblem,
    Delay, Owner, PushDecision, PushRequest, TagCheck, UNANSWERED_WRITE, View, Written,
};
use solar_core::render_binding::CachedRenderBinding;
use solar_core::store::cache::Cache;
use solar_core::store::packed::Packed;
use solar_core::store::pending::PendingWrite;
use solar_core::targets::CachedTarget;
use solar_core::time::moment::Moment;

use crate::artifacts::{OPTIONS, a_binding, an_artifact, coordinates, name, registry};
use crate::support::{at, edit, target};

const TARGETS: [&str; 2] = ["berlin", "hamburg"];
const DIGEST: &str = "sha256:aa";
const CALM: [Action; 8] = [
    Action::Ask(0),
    Action::Reconcile,
    Action::Ask(1),
    Action::Reconcile,
    Action::Job(Push::Answered),
    Action::Watch(0, usize::MAX),
    Action::Watch(1, usize::MAX),
    Action::Reconcile,
];

/// An event of the model.
#[derive(Clone, Debug)]
enum Action {
    /// A Target needs the chart, or does not need it any more.
    Want(usize, bool),
    /// A Target requests what it lacks.
    Ask(usize),
    /// A Target is deleted without its finalizer, or created again with the same name.
    DropTarget(usize),
    MakeTarget(usize),
    /// The garbage collector deletes bindings without an owner.
    Collect,
    /// A user deletes the artifact.
    Delete,
    /// Another client deletes all bindings.
    Prune,
    /// Another client creates a binding for a Target.
    Restore(usize),
    /// Time passes without faults or results of background tasks.
    Calm,
    Reconcile,
    /// The watch shows the next states of artifact and bindings.
    Watch(usize, usize),
    /// The next registry request continues.
    Job(Push),
    BackgroundTask(Attempt),
    /// A write without a response takes effect.
    Land(usize),
    Tick(u64),
    /// The nth next API request fails, with or without effect.
    Fault(u8, bool),
    /// The process is killed and restarted.
    Restart,
    /// The root actor stops the artifact's actor if it is idle.
    Retire,
}

/// The result of a job that finds no chart.
#[derive(Clone, Copy, Debug)]
enum Push {
    Answered,
    Unanswered,
    Refused,
    /// The job failed before any write, for instance because the registry was not found.
    NotBegun,
}

/// The result of an attempt to delete the tag.
#[derive(Clone, Copy, Debug)]
enum Attempt {
    Deleted,
    /// The tag is gone, but an earlier DELETE request got no response.
    DeletedTwice,
    Unanswered,
    Refused,
    NoCredentials,
    /// The background task dies.
    Cut,
}

#[derive(Clone, Copy, Debug)]
enum Write {
    Put,
    Delete,
}

#[derive(Clone, Debug)]
enum Request {
    Bind(Owner),
    Unbind(Owner),
    OpenPush(Owner),
    Pushed(u64),
    PushFailed(u64, Written),
}

#[derive(Clone, Debug)]
struct Job {
    ticket: u64,
    known: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum BackgroundTask {
    Look,
    CleanUp,
    /// A check with the credentials of a Target that wants to bind.
    Sight,
}

/// A failed request, which ends the reconcile.
struct Failed;

type Bindings = BTreeMap<Arc<str>, CachedRenderBinding>;

struct Model {
    now: Moment,
    counter: u64,
    wants: BTreeMap<&'static str, bool>,
    uids: BTreeMap<&'static str, String>,
    /// All states of the API server, and the position of the watch.
    artifacts: Vec<Option<CachedRenderArtifact>>,
    bindings: Vec<Bindings>,
    seen: [usize; 2],
    cache: Cache,
    fault: Option<(u8, bool)>,
    /// Whether the tag has the chart, and the pending writes with their deadlines.
    tag: bool,
    in_flight: Vec<(Write, Moment)>,
    memory: ArtifactMemory,
    started: Moment,
    requests: VecDeque<Request>,
    job: Option<Job>,
    background_task: Option<BackgroundTask>,
    attempt: Option<Attempt>,
    /// Requests that wait for a check.
    waiting: Vec<Request>,
}

impl Model {
    fn new() -> Self {
        let mut model = Self {
            now: Moment::START,
            counter: 0,
            wants: TARGETS.map(|target| (target, false)).into(),
            uids: BTreeMap::new(),
            artifacts: vec![None],
            bindings: vec![Bindings::new()],
            seen: [0, 0],
            cache: Cache::default(),
            fault: None,
            tag: false,
            in_flight: Vec::new(),
            memory: ArtifactMemory::default(),
            started: Moment::START,
            requests: VecDeque::new(),
            job: None,
            background_task: None,
            attempt: None,
            waiting: Vec::new(),
        };
        for target in TARGETS {
            model.make_target(target);
        }
        model
    }

    fn count(&mut self) -> String {
        self.counter += 1;
        self.counter.to_string()
    }

    // ---- Targets, which the watch shows at once ----

    fn make_target(&mut self, name: &'static str) {
        if self.uids.contains_key(name) {
            return;
        }
        let uid = format!("uid-{}", self.count());
        let mut record = CachedTarget::from(&target("edge", name, "charts"));
        record.meta.uid = uid.as_str().into();
        self.cache.insert(record);
        self.uids.insert(name, uid);
    }

    fn drop_target(&mut self, name: &'static str) {
        self.uids.remove(name);
        self.wants.insert(name, false);
        self.cache.remove::<CachedTarget>(&ObjectName::new("edge", name));
    }

    fn ask(&mut self, name: &'static str) {
        let Some(uid) = self.uids.get(name) else { return };
        let owner = Owner { target: ObjectName::new("edge", name), uid: uid.as_str().into() };
        let bound = self.bindings().values().any(|binding| binding.owner == owner.target);
        let request = match (self.wants[name], bound && self.artifact().is_some()) {
            (true, true)
                if self.artifact().is_some_and(|artifact| artifact.status.get().digest.is_some()) =>
            {
                return;
            }
            (true, true) if !self.holds(&owner) => Request::Bind(owner),
            (true, true) if self.job.is_some() => return,
            (true, true) => Request::OpenPush(owner),
            (true, false) => Request::Bind(owner),
            (false, _) if bound => Request::Unbind(owner),
            (false, _) => return,
        };
        self.requests.push_back(request);
    }

    fn holds(&self, owner: &Owner) -> bool {
        let mut bindings = self.bindings().values();
        bindings.any(|binding| binding.controller.as_ref().is_some_and(|c| c.uid == owner.uid))
    }

    // ---- The API server ----

    fn artifact(&self) -> Option<&CachedRenderArtifact> {
        self.artifacts.last().and_then(Option::as_ref)
    }

    fn bindings(&self) -> &Bindings {
        self.bindings.last().expect("there is always a state")
    }

    /// Executes a request, unless the injected fault hits it.
    fn request<T>(&mut self, effect: impl FnOnce(&mut Self) -> T) -> Result<T, Failed> {
        match self.fault {
            Some((0, with_effect)) => {
                self.fault = None;
                if with_effect {
                    effect(self);
                }
                return Err(Failed);
            }
            Some((left, with_effect)) => self.fault = Some((left - 1, with_effect)),
            None => {}
        }
        Ok(effect(self))
    }

    fn store_artifact(&mut self, artifact: Option<CachedRenderArtifact>) -> Option<CachedRenderArtifact> {
        let version = self.count();
        let artifact = artifact.map(|mut artifact| {
            artifact.meta.resource_version = version.into();
            artifact
        });
        let artifact = artifact.filter(|it| !it.meta.terminating || !it.meta.finalizers.is_empty());
        self.artifacts.push(artifact.clone());
        artifact
    }

    fn store_bindings(&mut self, change: impl FnOnce(&mut Bindings)) {
        let mut bindings = self.bindings().clone();
        change(&mut bindings);
        self.bindings.push(bindings);
    }

    /// Changes the artifact if the uid matches.
    fn patch(&mut self, uid: &str, change: impl FnOnce(&mut CachedRenderArtifact)) -> Result<(), Failed> {
        let patched = self.request(|api| {
            let mut artifact = api.artifact().filter(|artifact| *artifact.meta.uid == *uid)?.clone();
            change(&mut artifact);
            // As the actor does with every status.
            artifact.status = Packed::of(&artifact.summarized(artifact.status.get(), at(0)));
            let left = api.store_artifact(Some(artifact));
            Some(left)
        })?;
        match patched {
            None => {
                self.read()?;
                Err(Failed)
            }
            Some(Some(left)) => {
                self.keep_artifact(left);
                Ok(())
            }
            Some(None) => {
                self.memory.own_artifact = Some(PendingWrite::Gone { uid: uid.into(), since: self.now });
                Ok(())
            }
        }
    }

    // ---- The actor ----

    fn artifact_known(&mut self) -> Option<Arc<CachedRenderArtifact>> {
        View::of(&self.cache, &name(), &mut self.memory).artifact
    }

    fn keep_artifact(&mut self, artifact: CachedRenderArtifact) {
        self.memory.own_artifact =
            Some(PendingWrite::Present { object: Arc::new(artifact), since: self.now });
    }

    fn keep_binding(&mut self, binding: CachedRenderBinding) {
        let key = binding.meta.name.name.clone();
        let own = PendingWrite::Present { object: Arc::new(binding), since: self.now };
        self.memory.own_bindings.insert(key, own);
    }

    /// The model has no restore, so what is deleted stays gone.
    fn read_deleted(&mut self) -> Result<(), Failed> {
        fn confirm<R>(own: &mut PendingWrite<R>, now: Moment) {
            if let PendingWrite::Gone { since, .. } = own {
                *since = now;
            }
        }
        self.request(|_| ())?;
        self.memory.own_artifact.iter_mut().for_each(|own| confirm(own, self.now));
        self.memory.own_bindings.values_mut().for_each(|own| confirm(own, self.now));
        Ok(())
    }

    fn read(&mut self) -> Result<(), Failed> {
        let (known, bound) = {
            let view = View::of(&self.cache, &name(), &mut self.memory);
            (view.artifact.clone(), view.bindings.values().cloned().collect::<Vec<_>>())
        };
        let (artifact, bindings) = self.request(|api| (api.artifact().cloned(), api.bindings().clone()))?;
        match (artifact, known) {
            (Some(found), _) => self.keep_artifact(found),
            (None, Some(known)) => {
                self.memory.own_artifact =
                    Some(PendingWrite::Gone { uid: known.meta.uid.clone(), since: self.now });
            }
            (None, None) => self.memory.own_artifact = None,
        }
        for known in bound {
            let key = known.meta.name.name.clone();
            if !bindings.contains_key(&key) {
                self.memory
                    .own_bindings
                    .insert(key, PendingWrite::Gone { uid: known.meta.uid.clone(), since: self.now });
            }
        }
        for binding in bindings.into_values() {
            self.keep_binding(binding);
        }
        self.memory.read(true);
        Ok(())
    }

    fn pass(&mut self) {
        let _ = self.reconcile();
    }

    fn reconcile(&mut self) -> Result<(), Failed> {
        self.memory.bindings_may_change();
        self.take_in_attempt()?;
        if self.background_task.is_none() {
            for request in std::mem::take(&mut self.waiting) {
                self.requests.push_front(request);
            }
        }
        let served = self.serve_all();
        self.memory.requests_served();
        served?;
        self.settle_steps()
    }

    fn serve_all(&mut self) -> Result<(), Failed> {
        while let Some(request) = self.requests.pop_front() {
            self.memory.bindings_may_change();
            if let Err(failed) = self.serve(&request) {
                self.requests.push_front(request);
                return Err(failed);
            }
        }
        Ok(())
    }

    fn settle_steps(&mut self) -> Result<(), Failed> {
        for _ in 0..50 {
            let view = View::of(&self.cache, &name(), &mut self.memory);
            let uid = view.artifact.as_ref().map(|artifact| artifact.meta.uid.clone()).unwrap_or_default();
            match render_artifact::next(&self.cache, &view, &mut self.memory, &OPTIONS, self.now) {
                ArtifactStep::Wait(_) => return Ok(()),
                step => self.perform(step, uid)?,
            }
        }
        panic!("the steps have no end");
    }

    fn serve(&mut self, request: &Request) -> Result<(), Failed> {
        match request {
            Request::Bind(owner) => self.bind(owner),
            Request::Unbind(owner) => self.unbind(owner),
            Request::OpenPush(owner) => self.open_push(owner),
            Request::Pushed(ticket) => self.pushed(*ticket),
            Request::PushFailed(ticket, written) => {
                self.memory.close_ticket(*ticket, *written);
                Ok(())
            }
        }
    }

    fn bind(&mut self, owner: &Owner) -> Result<(), Failed> {
        let view = View::of(&self.cache, &name(), &mut self.memory);
        let registry = registry("charts");
        let decision =
            render_artifact::bind(&view, &mut self.memory, owner, &coordinates(), &registry, self.now);
        if decision == BindDecision::CheckTagFirst {
            self.waiting.push(Request::Bind(owner.clone()));
            if self.background_task.is_none() {
                self.send(BackgroundTask::Sight);
            }
        }
        let BindDecision::Proceed { binding, create_artifact } = decision else { return Ok(()) };
        match binding {
            BindingChange::None => {}
            BindingChange::Correct(_) => {
                unreachable!("there is one Registry, and every binding has its owner")
            }
            BindingChange::Create => self.create_binding(owner)?,
            BindingChange::Recreate(old) => {
                self.delete_binding(&old)?;
                self.create_binding(owner)?;
            }
        }
        if create_artifact { self.create_artifact() } else { Ok(()) }
    }

    fn create_binding(&mut self, owner: &Owner) -> Result<(), Failed> {
        assert!(
            self.background_task != Some(BackgroundTask::CleanUp),
            "a binding is created during a cleanup"
        );
        let owner_name = owner.target.name.clone();
        let created = self.request(|api| {
            let mut binding = CachedRenderBinding::from(&a_binding(&owner_name, "charts"));
            let key = binding.meta.name.name.clone();
            if api.bindings().contains_key(&key) {
                return None;
            }
            binding.meta.uid = format!("uid-{}", api.count()).into();
            binding.meta.resource_version = api.count().into();
            Arc::make_mut(binding.controller.as_mut()?).uid = owner.uid.clone();
            api.store_bindings(|bindings| drop(bindings.insert(key, binding.clone())));
            Some(binding)
        })?;
        let Some(created) = created else {
            self.read()?;
            return Err(Failed);
        };
        self.keep_binding(created);
        Ok(())
    }

    fn restore(&mut self, target: &'static str) {
        let Some(uid) = self.uids.get(target).cloned() else { return };
        let mut binding = CachedRenderBinding::from(&a_binding(target, "charts"));
        let key = binding.meta.name.name.clone();
        if self.bindings().contains_key(&key) {
            return;
        }
        binding.meta.uid = format!("uid-{}", self.count()).into();
        binding.meta.resource_version = self.count().into();
        if let Some(controller) = &mut binding.controller {
            Arc::make_mut(controller).uid = uid.into();
        }
        self.store_bindings(|bindings| drop(bindings.insert(key, binding)));
    }

    fn create_artifact(&mut self) -> Result<(), Failed> {
        let created = self.request(|api| {
            if api.artifact().is_some() {
                return None;
            }
            let mut artifact = CachedRenderArtifact::from(&an_artifact());
            artifact.meta.uid = format!("uid-{}", api.count()).into();
            artifact.status = Packed::default();
            api.store_artifact(Some(artifact))
        })?;
        match created {
            Some(created) => {
                let uid = created.meta.uid.clone();
                self.keep_artifact(created);
                self.memory.created(&uid, self.now);
                Ok(())
            }
            None => self.read(),
        }
    }

    fn delete_binding(&mut self, binding: &CachedRenderBinding) -> Result<(), Failed> {
        let key = binding.meta.name.name.clone();
        self.request(|api| {
            api.store_bindings(|bindings| {
                if bindings.get(&key).is_some_and(|there| there.meta.uid == binding.meta.uid) {
                    bindings.remove(&key);
                }
            });
        })?;
        self.memory
            .own_bindings
            .insert(key, PendingWrite::Gone { uid: binding.meta.uid.clone(), since: self.now });
        Ok(())
    }

    fn unbind(&mut self, owner: &Owner) -> Result<(), Failed> {
        let view = View::of(&self.cache, &name(), &mut self.memory);
        let decision = render_artifact::unbind(&view, &mut self.memory, owner, self.now);
        assert_eq!(decision.repin, None, "there is one Registry");
        decision.delete.iter().try_for_each(|binding| self.delete_binding(binding))
    }

    fn open_push(&mut self, owner: &Owner) -> Result<(), Failed> {
        let request = PushRequest { coordinates: coordinates(), owner: Some(owner.clone()), digest: None };
        let decide = |model: &mut Self| {
            let view = View::of(&model.cache, &name(), &mut model.memory);
            render_artifact::open_push(&view, &mut model.memory, &request, model.now)
        };
        let mut decision = decide(self);
        if decision == PushDecision::ReadFirst {
            self.read()?;
            decision = decide(self);
        }
        if let PushDecision::Granted { ticket, known_digest } = decision {
            self.job = Some(Job { ticket: ticket.id, known: known_digest.is_some() });
        }
        Ok(())
    }

    fn pushed(&mut self, ticket: u64) -> Result<(), Failed> {
        let Some(open) = self.memory.ticket().cloned().filter(|open| open.id == ticket) else {
            return Ok(());
        };
        let artifact =
            self.artifact_known().filter(|artifact| Some(&artifact.meta.uid) == open.artifact_uid.as_ref());
        if let Some(artifact) = artifact {
            self.patch(&artifact.meta.uid, |artifact| {
                edit(&mut artifact.status, |status| status.digest = Some(DIGEST.into()));
            })?;
            if artifact.meta.terminating {
                self.memory.tag_seen(&artifact.meta.uid);
            }
        }
        self.memory.close_ticket(ticket, Written::Answered);
        Ok(())
    }

    fn perform(&mut self, step: ArtifactStep, uid: Box<str>) -> Result<(), Failed> {
        match step {
            ArtifactStep::Wait(_) => Ok(()),
            ArtifactStep::Read => self.read(),
            ArtifactStep::ReadDeleted => self.read_deleted(),
            ArtifactStep::AddFinalizer
            | ArtifactStep::SetMark(_)
            | ArtifactStep::SetOverwritten(_)
            | ArtifactStep::ClearCleanupFailure
            | ArtifactStep::SetCleanupFailure(_)
            | ArtifactStep::Repin(_)
            | ArtifactStep::SkipTag(_)
            | ArtifactStep::LeaveTagTo(_) => {
                unreachable!("no other client has changed it")
            }
            ArtifactStep::SetChartUrl(url) => {
                self.patch(&uid, |artifact| edit(&mut artifact.status, |status| status.chart_url = Some(url)))
            }
            ArtifactStep::CheckOwner(binding) => self.check_owner(&binding),
            ArtifactStep::DeleteSelf => self.patch(&uid, |artifact| artifact.meta.terminating = true),
            ArtifactStep::AnnounceKept => {
                self.memory.announced(&uid);
                Ok(())
            }
            ArtifactStep::CheckTag => {
                self.send(BackgroundTask::Look);
                Ok(())
            }
            ArtifactStep::DeleteTag => {
                assert!(self.bindings().is_empty(), "a cleanup starts while a binding exists");
                self.send(BackgroundTask::CleanUp);
                Ok(())
            }
            ArtifactStep::RemoveFinalizer => self.patch(&uid, |artifact| {
                artifact.meta.finalizers = artifact
                    .meta
                    .finalizers
                    .iter()
                    .filter(|f| ***f != *RENDER_ARTIFACT_FINALIZER)
                    .cloned()
                    .collect::<Vec<_>>()
                    .into();
            }),
        }
    }

    fn send(&mut self, background_task: BackgroundTask) {
        assert!(self.background_task.is_none(), "two background tasks at once");
        match background_task {
            BackgroundTask::CleanUp => self.memory.cleanup_began(String::new()),
            BackgroundTask::Look | BackgroundTask::Sight => self.memory.check_began(),
        }
        self.background_task = Some(background_task);
    }

    fn check_owner(&mut self, binding: &CachedRenderBinding) -> Result<(), Failed> {
        let uid = self.uids.get(&*binding.owner.name).cloned();
        let holder = binding.controller.as_ref().map(|controller| controller.uid.clone()).unwrap_or_default();
        if uid.is_some_and(|uid| *uid == *holder) {
            return Err(Failed);
        }
        self.unbind(&Owner { target: binding.owner.clone(), uid: holder })
    }

    // ---- Registry requests ----

    fn write(&mut self, write: Write) {
        self.tag = matches!(write, Write::Put);
    }

    fn lose(&mut self, write: Write) {
        self.in_flight.push((write, self.now + UNANSWERED_WRITE));
    }

    fn go_on_with_job(&mut self, push: Push) {
        let Some(job) = self.job.take() else { return };
        let request = if job.known || self.tag {
            Request::Pushed(job.ticket)
        } else {
            match push {
                Push::Answered => {
                    self.write(Write::Put);
                    Request::Pushed(job.ticket)
                }
                Push::Unanswered => {
                    self.lose(Write::Put);
                    Request::PushFailed(job.ticket, Written::Unanswered(self.now))
                }
                Push::Refused => Request::PushFailed(job.ticket, Written::Answered),
                Push::NotBegun => Request::PushFailed(job.ticket, Written::Nothing),
            }
        };
        self.requests.push_back(request);
    }

    fn end_background_task(&mut self, attempt: Attempt) {
        if self.background_task == Some(BackgroundTask::CleanUp) && self.tag {
            match attempt {
                Attempt::Deleted => self.write(Write::Delete),
                Attempt::DeletedTwice => {
                    self.write(Write::Delete);
                    self.lose(Write::Delete);
                }
                Attempt::Unanswered | Attempt::Cut => self.lose(Write::Delete),
                Attempt::Refused | Attempt::NoCredentials => {}
            }
        }
        if self.background_task.is_some() {
            self.attempt = Some(attempt);
        }
    }

    fn take_in_attempt(&mut self) -> Result<(), Failed> {
        let Some(attempt) = self.attempt.take() else { return Ok(()) };
        let Some(background_task) = self.background_task.take() else { return Ok(()) };
        self.memory.task_ended();
        match (background_task, attempt) {
            (BackgroundTask::Look, Attempt::Deleted | Attempt::DeletedTwice) => {
                let Some(artifact) = self.artifact_known() else { return Ok(()) };
                if !self.tag {
                    self.patch(&artifact.meta.uid, |artifact| {
                        edit(&mut artifact.status, |status| status.digest = None);
                    })?;
                }
                self.memory.tag_seen(&artifact.meta.uid);
            }
            (BackgroundTask::Look, _) => {
                self.memory.check_failed(&FailedCheck::default(), self.now, 0.0);
            }
            (BackgroundTask::Sight, attempt) => {
                let Some(artifact) = self.artifact_known() else { return Ok(()) };
                let found = match attempt {
                    Attempt::Deleted | Attempt::DeletedTwice => Ok(self.tag.then(|| DIGEST.to_owned())),
                    _ => Err("no answer".to_owned().into()),
                };
                self.memory.checked_for_bind(
                    TagCheck { uid: artifact.meta.uid.clone(), registry: registry("charts"), found },
                    0.0,
                );
            }
            (BackgroundTask::CleanUp, Attempt::NoCredentials) => {
                let Some(artifact) = self.artifact_known() else { return Ok(()) };
                if self.memory.has_nothing_to_delete(&artifact) {
                    self.memory.cleanup_ended();
                } else {
                    self.cleanup_failed(CleanupProblem::NoCredentials);
                }
            }
            (BackgroundTask::CleanUp, Attempt::Refused) => self.cleanup_failed(CleanupProblem::Refused),
            (BackgroundTask::CleanUp, Attempt::Unanswered | Attempt::Cut) => {
                self.memory.write_may_land(self.now + UNANSWERED_WRITE);
                self.cleanup_failed(CleanupProblem::Other);
            }
            (BackgroundTask::CleanUp, Attempt::Deleted) => self.memory.cleanup_ended(),
            (BackgroundTask::CleanUp, Attempt::DeletedTwice) => {
                self.memory.write_may_land(self.now + UNANSWERED_WRITE);
                self.memory.cleanup_ended();
            }
        }
        Ok(())
    }

    fn cleanup_failed(&mut self, problem: CleanupProblem) {
        let delay = Delay { longest: Duration::from_secs(1), ..Delay::usual(0.0) };
        self.memory.cleanup_failed(problem, "failed".to_owned(), delay, self.now);
    }

    // ---- The rest of the cache ----

    fn watch(&mut self, kind: usize, states: usize) {
        for _ in 0..states {
            let known = [self.artifacts.len(), self.bindings.len()][kind];
            if self.seen[kind] + 1 >= known {
                return;
            }
            self.seen[kind] += 1;
            self.show(kind);
        }
    }

    fn show(&mut self, kind: usize) {
        if kind == 0 {
            match &self.artifacts[self.seen[0]] {
                Some(artifact) => drop(self.cache.insert(artifact.clone())),
                None => drop(self.cache.remove::<CachedRenderArtifact>(&name())),
            }
            return;
        }
        for target in TARGETS {
            let binding = ObjectName::new("edge", names::binding(&name().name, target));
            match self.bindings[self.seen[1]].get(&binding.name) {
                Some(record) => drop(self.cache.insert(record.clone())),
                None => drop(self.cache.remove::<CachedRenderBinding>(&binding)),
            }
        }
    }

    fn restart(&mut self) {
        if self.background_task == Some(BackgroundTask::CleanUp) && self.attempt.is_none() && self.tag {
            self.lose(Write::Delete);
        }
        if self.job.take().is_some_and(|job| !job.known) && !self.tag {
            self.lose(Write::Put);
        }
        self.started = self.now;
        self.memory = ArtifactMemory::new(self.now + UNANSWERED_WRITE);
        self.requests.clear();
        self.waiting.clear();
        self.background_task = None;
        self.attempt = None;
        self.fault = None;
        self.watch(0, usize::MAX);
        self.watch(1, usize::MAX);
    }

    fn retire(&mut self) {
        let idle = self.cache.render_artifacts.get(&name()).is_none()
            && self.memory.is_idle(self.now)
            && self.memory.own_artifact.is_none()
            && self.memory.own_bindings.is_empty()
            && self.requests.is_empty();
        if idle {
            self.memory = ArtifactMemory::new(self.started + UNANSWERED_WRITE);
        }
    }

    fn apply(&mut self, action: &Action) {
        match *action {
            Action::Want(target, wanted) => {
                let wanted = wanted && self.uids.contains_key(TARGETS[target]);
                self.wants.insert(TARGETS[target], wanted);
            }
            Action::Ask(target) => self.ask(TARGETS[target]),
            Action::DropTarget(target) => self.drop_target(TARGETS[target]),
            Action::MakeTarget(target) => self.make_target(TARGETS[target]),
            Action::Collect => {
                let live: Vec<String> = self.uids.values().cloned().collect();
                let owned = |binding: &CachedRenderBinding| {
                    let holder = binding.controller.as_ref();
                    holder.is_some_and(|holder| live.iter().any(|uid| **uid == *holder.uid))
                };
                self.store_bindings(|bindings| bindings.retain(|_, binding| owned(binding)));
            }
            Action::Delete => {
                if let Some(mut artifact) = self.artifact().cloned() {
                    artifact.meta.terminating = true;
                    self.store_artifact(Some(artifact));
                }
            }
            Action::Prune => self.store_bindings(Bindings::clear),
            Action::Restore(target) => self.restore(TARGETS[target]),
            Action::Calm => {
                for action in CALM {
                    self.apply(&action);
                }
            }
            Action::Reconcile => self.pass(),
            Action::Watch(kind, states) => self.watch(kind, states),
            Action::Job(push) => self.go_on_with_job(push),
            Action::BackgroundTask(attempt) if self.attempt.is_none() => self.end_background_task(attempt),
            Action::Land(which) if which < self.in_flight.len() => {
                let (write, _) = self.in_flight.remove(which);
                self.write(write);
            }
            Action::BackgroundTask(_) | Action::Land(_) => {}
            Action::Tick(by) => {
                self.now += Duration::from_secs(by);
                let now = self.now;
                self.in_flight.retain(|(_, until)| now < *until);
            }
            Action::Fault(after, with_effect) => self.fault = Some((after, with_effect)),
            Action::Restart => self.restart(),
            Action::Retire => self.retire(),
        }
        self.check();
    }

    fn check(&self) {
        let artifact = self.artifact();
        let held = artifact.is_some() || !self.bindings().is_empty();
        assert!(!self.tag || held, "the tag has neither a binding nor an artifact");
        let Some(artifact) = artifact.filter(|artifact| artifact.status.get().digest.is_some()) else {
            return;
        };
        let counts = !artifact.meta.terminating || self.memory.has_seen_tag(&artifact.meta.uid);
        assert!(!counts || self.tag, "a chart that counts as pushed is gone");
    }

    /// Stops the faults and completes all work.
    fn settle(&mut self) {
        self.fault = None;
        // All waits and checks are over after this time, also the hour for an artifact that may come from a backup.
        for _ in 0..150 {
            for action in
                [Action::Calm, Action::BackgroundTask(Attempt::Deleted), Action::Reconcile, Action::Tick(30)]
            {
                self.apply(&action);
            }
            if self.end() == self.wanted_end() {
                return;
            }
        }
        assert_eq!(self.end(), self.wanted_end());
    }

    /// Whether each Target is bound, the artifact exists, and the tag exists.
    fn end(&self) -> (Vec<String>, bool, bool) {
        let holders = self.bindings().values().map(|binding| binding.owner.name.to_string());
        (holders.collect(), self.artifact().is_some(), self.tag)
    }

    fn wanted_end(&self) -> (Vec<String>, bool, bool) {
        let mut wanted: Vec<_> = TARGETS.into_iter().filter(|target| self.wants[target]).collect();
        wanted.sort_by_key(|target| names::binding(&name().name, target));
        let any = !wanted.is_empty();
        (wanted.into_iter().map(Into::into).collect(), any, any)
    }
}

fn action() -> impl Strategy<Value = Action> {
    let target = || 0..TARGETS.len();
    prop_oneof![
        3 => (target(), any::<bool>()).prop_map(|(target, wanted)| Action::Want(target, wanted)),
        8 => target().prop_map(Action::Ask),
        1 => target().prop_map(Action::DropTarget),
        1 => target().prop_map(Action::MakeTarget),
        1 => Just(Action::Collect),
        1 => Just(Action::Delete),
        1 => Just(Action::Prune),
        1 => target().prop_map(Action::Restore),
        4 => Just(Action::Calm),
        12 => Just(Action::Reconcile),
        5 => (0..2_usize, 1..4_usize).prop_map(|(kind, states)| Action::Watch(kind, states)),
        6 => prop_oneof![
            3 => Just(Push::Answered),
            2 => Just(Push::Unanswered),
            1 => Just(Push::Refused),
            1 => Just(Push::NotBegun),
        ].prop_map(Action::Job),
        6 => prop_oneof![
            3 => Just(Attempt::Deleted),
            1 => Just(Attempt::DeletedTwice),
            1 => Just(Attempt::Unanswered),
            1 => Just(Attempt::Refused),
            1 => Just(Attempt::NoCredentials),
            1 => Just(Attempt::Cut),
        ].prop_map(Action::BackgroundTask),
        3 => (0..3_usize).prop_map(Action::Land),
        3 => (1..40_u64).prop_map(Action::Tick),
        2 => (0..4_u8, any::<bool>()).prop_map(|(after, effect)| Action::Fault(after, effect)),
        1 => Just(Action::Restart),
        1 => Just(Action::Retire),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn no_order_of_requests_faults_and_restarts_loses_or_orphans_a_tag(
        actions in prop::collection::vec(action(), 1..120),
    ) {
        let mut model = Model::new();
        for action in &actions {
            model.apply(action);
        }
        model.settle();
    }
}
