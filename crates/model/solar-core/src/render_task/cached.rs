//! The cached part of a RenderTask.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;
use solar_api::conditions::render_task::{JOB_FAILED, JOB_SUCCEEDED};

use super::entry::{self, InstalledRelease, RemovedRelease};
use crate::access::pull_access::PullAccess;
use crate::charts::coordinates::Coordinates;
use crate::charts::{content, layout};
use crate::naming::hash::PayloadHash;
use crate::naming::identity::{self, Workload};
use crate::naming::names;
use crate::naming::object::{ControllerRef, Meta, ObjectName, OwnerKind, SharedList, annotation};
use crate::reporting::condition;
use crate::store::actor::ActorKind;
use crate::store::footprint;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};
use crate::targets::CachedTarget;
use crate::time::interruption;

/// The actors of RenderTasks.
pub const RENDER_TASK: ActorKind = ActorKind("RenderTask");

/// What the task of a bootstrap chart has besides its entries.
#[derive(Clone, Debug, PartialEq)]
pub struct BootstrapFacts {
    /// The records of removals, the oldest first.
    pub removed: Arc<[RemovedRelease]>,
    /// What the chart records about its writer and its cluster.
    pub record: Arc<api::ChartRecord>,
    /// Whether its owner has created it. This only counts for tasks from before template version 8, which name no writer.
    is_original: bool,
    /// Whether its userdata has the values that its entries take. Otherwise the chart cannot be rendered.
    pub has_values: bool,
}

/// A RenderTask.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRenderTask {
    /// Metadata.
    pub meta: Meta,
    /// The controller among the owner references.
    pub controller: Option<Arc<ControllerRef>>,
    /// `spec.ownerKind`.
    pub owner_kind: OwnerKind,
    /// The owner in `spec.ownerNamespace` and `spec.ownerName`.
    pub owner: ObjectName,
    /// Whether it renders a release chart or a bootstrap chart.
    pub type_: api::RenderTaskType,
    /// Address of the chart.
    pub coordinates: Arc<Coordinates>,
    artifact: ObjectName,
    /// Content hash of the chart, without its version.
    pub content: PayloadHash,
    /// The name of a bootstrap chart, if it is not the last segment of the repository.
    former_name: Option<Box<str>>,
    /// The [`Workload`] of a release chart, as text.
    pub workload: Option<Arc<str>>,
    /// The releases in a bootstrap chart, by unique name.
    pub installs: Box<[InstalledRelease]>,
    /// More about a bootstrap chart.
    pub bootstrap: Option<Box<BootstrapFacts>>,
    /// The hosts or repositories from which a release chart pulls with a Secret of the target cluster, and these Secrets.
    pub pull_secrets: SharedList<(Box<str>, PullAccess)>,
    /// The Registry whose credentials are used to push.
    pub registry: Option<ObjectName>,
    /// The Secret that is used to push if the task names no Registry.
    pub push_secret: Option<ObjectName>,
    /// Whether to use plain HTTP if the task names no Registry.
    pub plain_http: bool,
    /// Value of the render request annotation.
    pub render_request: Option<Box<str>>,
    /// Whether this process saw the task being created. The watch sets it.
    pub seen_created: bool,
    /// Whether it has a note about an attempt without a result.
    was_interrupted: bool,
    /// The memory that it takes to render it.
    pub memory: usize,
    /// `status.digest`, if the task has succeeded. Each decision of its Target reads this and the next field.
    pub pushed_digest: Option<Arc<str>>,
    /// When the condition `JobSucceeded` has last changed.
    pub pushed_at: Option<Timestamp>,
    /// Status as stored.
    pub status: Packed<api::RenderTaskStatus>,
}

impl CachedRenderTask {
    /// Returns the name of the RenderArtifact for the chart.
    pub fn artifact(&self) -> &ObjectName {
        &self.artifact
    }

    /// Returns whether its render may have ended an earlier process.
    pub fn is_suspect(&self) -> bool {
        let has_result =
            || self.conditions().iter().any(|it| [JOB_SUCCEEDED, JOB_FAILED].contains(&&*it.type_));
        self.was_interrupted || !self.seen_created && !has_result()
    }

    /// Returns the name of a bootstrap chart.
    pub fn bootstrap_name(&self) -> &str {
        self.former_name.as_deref().unwrap_or_else(|| layout::chart_name(&self.coordinates.repository))
    }

    /// Returns whether `target` has made this bootstrap chart under its present id. It has not made a restored one.
    pub fn is_written_by(&self, target: &CachedTarget) -> bool {
        let Some(facts) = &self.bootstrap else { return false };
        let is_owner = || self.controller.as_ref().is_some_and(|owner| owner.uid == target.meta.uid);
        match &facts.record.writer {
            Some(writer) => *writer == target.writer(),
            None => facts.is_original && is_owner() && target.renewal.is_none(),
        }
    }

    /// Returns whether `target` has made this bootstrap chart, and has got another id since.
    pub fn precedes_renewal(&self, target: &CachedTarget) -> bool {
        self.bootstrap.as_ref().and_then(|it| it.record.writer.as_ref()).is_some_and(|it| target.had_id(it))
    }

    /// Returns the records of removals in a bootstrap chart.
    pub fn removed(&self) -> &[RemovedRelease] {
        self.bootstrap.as_ref().map_or(&[], |bootstrap| &bootstrap.removed)
    }

    /// Returns the Secret that is used to push, if the task names no Registry.
    pub fn pushes_by_secret(&self) -> Option<&ObjectName> {
        self.push_secret.as_ref().filter(|_| self.registry.is_none())
    }
}

impl From<&api::RenderTask> for CachedRenderTask {
    fn from(task: &api::RenderTask) -> Self {
        let meta = Meta::of(&task.metadata);
        let spec = &task.spec;
        let namespace = &meta.name.namespace;
        let coordinates = Coordinates::new(&spec.base_url, &spec.repository, &spec.tag);
        let controller = ControllerRef::of(&task.metadata).map(Arc::new);
        let mut installs = Vec::new();
        let bootstrap = spec.bootstrap.as_ref().map(|api::BootstrapConfig { input, .. }| {
            installs.extend(input.releases.iter().map(|(name, release)| InstalledRelease::of(name, release)));
            let creator = annotation(&task.metadata, api::names::CREATED_BY_ANNOTATION);
            Box::new(BootstrapFacts {
                removed: input.removed.iter().map(RemovedRelease::from).collect(),
                record: Arc::new(input.record.clone()),
                is_original: controller.as_ref().is_some_and(|owner| creator.as_ref() == Some(&owner.uid)),
                has_values: entry::take_values(&mut installs, &input.userdata),
            })
        });
        let name = spec.bootstrap.as_ref().map(|bootstrap| bootstrap.chart.name.as_str());
        let resources = spec.release.iter().map(|release| &release.input.resources);
        let secrets = resources.flat_map(content::secrets_of);
        let render_request = annotation(&task.metadata, api::names::RENDER_REQUEST_ANNOTATION);
        let conditions = task.status.as_ref().map_or(&[][..], |it| &it.conditions);
        let digest = task.status.as_ref().and_then(|it| it.digest.as_deref());
        let digest = digest.filter(|it| !it.is_empty() && condition::is_true(conditions, JOB_SUCCEEDED));
        Self {
            pushed_digest: digest.map(Into::into),
            pushed_at: condition::find(conditions, JOB_SUCCEEDED).map(|it| it.last_transition_time.0),
            controller,
            owner_kind: spec.owner_kind.as_str().into(),
            owner: ObjectName::new(spec.owner_namespace.as_str(), spec.owner_name.as_str()),
            type_: spec.type_,
            artifact: meta.name.sibling(names::artifact_at(namespace, &coordinates)),
            coordinates: Arc::new(coordinates),
            content: content::of_task(spec),
            former_name: name.filter(|name| *name != layout::chart_name(&spec.repository)).map(Into::into),
            workload: spec.release.as_ref().and_then(workload),
            installs: installs.into(),
            bootstrap,
            pull_secrets: Arc::new(
                secrets.filter_map(|(host, secret)| Some((host.into(), secret?))).collect(),
            ),
            registry: spec.registry_ref.as_ref().map(|reference| ObjectName::referred(reference, namespace)),
            push_secret: spec.push_secret_ref.as_ref().map(|secret| meta.name.sibling(secret.name.as_str())),
            plain_http: spec.plain_http,
            was_interrupted: interruption::count(
                &task.metadata,
                render_request.as_deref().unwrap_or_default(),
            ) > 0,
            render_request,
            memory: footprint::to_process(spec),
            seen_created: false,
            status: task.status.as_ref().map(Packed::of).unwrap_or_default(),
            meta,
        }
    }
}

fn workload(config: &api::ReleaseConfig) -> Option<Arc<str>> {
    let resource = config.input.resources.get(&config.input.entrypoint.resource_name)?;
    let chart = identity::chart_name(&resource.repository, resource.helm.as_ref());
    let workload =
        Workload::new(&config.input.component.name, &config.target_namespace, &chart, &config.settings.helm);
    Some(workload.to_string().into())
}

impl CachedObject for CachedRenderTask {
    fn conditions(&self) -> Vec<Condition> {
        self.status.get().conditions
    }
    fn cause(&self) -> Option<api::StatusCause> {
        self.status.get().cause
    }
    fn payload(&self) -> Option<PayloadHash> {
        Some(self.content)
    }
    fn share(&mut self, with: &mut Interner) {
        self.controller.iter_mut().for_each(|controller| with.controller(controller));
        with.name(&mut self.owner);
        with.coordinates(&mut self.coordinates);
        self.installs.iter_mut().for_each(|release| release.share(with));
        let records = self.bootstrap.as_mut().and_then(|bootstrap| Arc::get_mut(&mut bootstrap.removed));
        records.into_iter().flatten().for_each(|record| record.share(with));
        self.workload.iter_mut().chain(&mut self.pushed_digest).for_each(|text| with.text(text));
        with.pull_secrets(&mut self.pull_secrets);
        if self.type_ == api::RenderTaskType::Release {
            // The tasks for a shared chart have equal statuses if they finish in the same second.
            with.bytes(&mut self.status.bytes);
        }
        with.name(&mut self.artifact);
        self.registry.iter_mut().for_each(|name| with.name(name));
        self.push_secret.iter_mut().for_each(|name| with.name(name));
    }
    fn index(&self) -> Vec<IndexKey> {
        let mut keys = vec![IndexKey::Artifact(self.artifact.clone())];
        // Any team can write a task that names a Target of another namespace.
        keys.extend(
            (self.owner.namespace == self.meta.name.namespace).then(|| IndexKey::Owner(self.owner.clone())),
        );
        keys.extend(self.registry.clone().map(IndexKey::Registry));
        keys.extend(
            self.installs.iter().filter_map(|it| Some(IndexKey::Revision(it.revision.as_deref()?.clone()))),
        );
        keys.extend(entry::recently_uninstalled(self.removed()).map(IndexKey::Uninstalled));
        for entry in &*self.installs {
            let key = |it: api::WithdrawnVersion| {
                IndexKey::withdrawn(&entry.release().namespace, &entry.name, &it.chart, &it.version)
            };
            keys.extend(entry.withdrawn_versions().into_iter().map(key));
        }
        if self.pushes_by_secret().is_some() {
            keys.push(IndexKey::host(&self.meta.name.namespace, &self.coordinates.base_url));
        }
        keys.extend(IndexKey::into_another(&self.meta.name, self.registry.as_ref()));
        keys
    }
}
