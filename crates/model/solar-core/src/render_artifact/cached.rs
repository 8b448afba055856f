//! The cached part of a RenderArtifact.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;
use solar_api::conditions::{render_task, summary};

use super::marks::Mark;
use crate::charts::coordinates::Coordinates;
use crate::charts::layout;
use crate::discovery::{COPY_TAG_PREFIX, Location};
use crate::naming::object::{Meta, ObjectName, annotation, creation_time};
use crate::reporting::condition::{self, Wanted};
use crate::reporting::summary::Summary;
use crate::store::actor::ActorKind;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};

/// The message of `Ready` for a chart that was pushed.
pub(crate) const PULLABLE: &str = "The chart can be pulled";

/// The actors of RenderArtifacts.
pub const RENDER_ARTIFACT: ActorKind = ActorKind("RenderArtifact");

/// A RenderArtifact.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRenderArtifact {
    /// Metadata.
    pub meta: Meta,
    /// When it was created, in seconds since 1970.
    pub created: i64,
    /// Address of the chart.
    pub coordinates: Arc<Coordinates>,
    /// Name of the RenderTask that pushed first.
    pub render_task: Box<str>,
    /// The Registry whose credentials are used to delete the tag.
    pub registry: Option<ObjectName>,
    /// For a bootstrap chart, the id that its Target had as a writer.
    pub writer: Option<Arc<str>>,
    /// The mark that keeps its tag.
    pub mark: Option<Box<Mark>>,
    /// Status as stored.
    pub status: Packed<api::RenderArtifactStatus>,
    /// `status.digest`, which each decision of a Target reads.
    pub digest: Option<Box<str>>,
}

impl CachedRenderArtifact {
    /// Returns whether it represents a bootstrap chart.
    pub fn is_bootstrap(&self) -> bool {
        layout::parse_bootstrap_tag(&self.coordinates.tag).is_some()
            && layout::chart_name(&self.coordinates.chart_path()).starts_with("bootstrap-")
    }

    /// Returns whether the registry has accepted the deletion of the tag, and may carry it out at any time.
    pub fn is_deletion_pending(&self) -> bool {
        let cleanup = api::conditions::oci_cleanup::TYPE;
        self.meta.terminating
            && condition::find(&self.status.get().conditions, cleanup)
                .is_some_and(|it| it.reason == api::conditions::oci_cleanup::DELETION_PENDING)
    }

    /// Returns what its tag holds, if that is something that no RenderArtifact in its namespace may delete.
    pub fn foreign_content(&self) -> Option<&'static str> {
        let (Coordinates { repository, tag, .. }, namespace) =
            (&*self.coordinates, &*self.meta.name.namespace);
        match layout::component_namespace(repository) {
            Some(owner) if owner != namespace => Some("a chart of a Component in another namespace"),
            Some(_) => tag.starts_with(COPY_TAG_PREFIX).then_some("a chart that discovery has copied"),
            None => {
                // A Registry's path or a namespace may look like the prefix of descriptors, but not like their domain.
                let name = Location::of(repository)?.name;
                let has_domain = name.split_once('/').is_some_and(|(first, _)| first.contains('.'));
                (has_domain || !layout::is_for_targets_in(namespace, repository))
                    .then_some("a component descriptor")
            }
        }
    }

    /// Returns the chart's address for the status.
    pub fn address(&self) -> String {
        self.coordinates.chart_url()
    }

    /// Returns whether the status contains the address, and conditions that match the rest. `observedGeneration` does
    /// not count, because older definitions do not have it.
    pub fn is_reported(&self) -> bool {
        let status = self.status.get();
        let summarized = self.summarized(status.clone(), Timestamp::UNIX_EPOCH);
        status.chart_url.as_deref() == Some(self.address().as_str())
            && condition::same(&status.conditions, &summarized.conditions)
    }

    /// Returns `status` with the conditions that follow from the rest of it.
    pub fn summarized(
        &self,
        mut status: api::RenderArtifactStatus,
        now: Timestamp,
    ) -> api::RenderArtifactStatus {
        let generation = self.meta.generation;
        let ready = match &status.digest {
            Some(_) => Wanted::yes(summary::READY, summary::PUSHED, PULLABLE),
            None if is_overwritten(&status) => overwritten(),
            None => not_pushed(),
        };
        condition::set(&mut status.conditions, &ready, generation, now);
        Summary { has_own_ready: true, is_final: false }.apply(&mut status.conditions, generation, now);
        status.observed_generation = Some(generation);
        if condition::find(&status.conditions, api::conditions::oci_cleanup::TYPE).is_none() {
            status.cause = None;
        }
        status
    }

    /// Returns whether the tag is known to hold a chart that another client pushed. It must not be deleted.
    pub fn is_overwritten(&self) -> bool {
        is_overwritten(&self.status.get())
    }

    /// Returns the status after a check that `found` this digest in the tag. `missed` is the digest that the last check
    /// did not find.
    pub fn after_check(
        &self,
        found: Option<&str>,
        missed: Option<&str>,
        now: Timestamp,
    ) -> api::RenderArtifactStatus {
        let stored = self.status.get();
        match (stored.digest.as_deref(), found) {
            (Some(pushed), Some(found)) if pushed != found => self.without_chart(true, now),
            (None, Some(found)) if missed == Some(found) => {
                api::RenderArtifactStatus { digest: missed.map(str::to_owned), ..stored }
            }
            (Some(_), None) => api::RenderArtifactStatus { digest: None, ..stored },
            _ => stored,
        }
    }

    /// Returns the status without a digest. `is_overwritten` is whether the tag holds a chart that another client pushed.
    pub fn without_chart(&self, is_overwritten: bool, now: Timestamp) -> api::RenderArtifactStatus {
        let mut status = api::RenderArtifactStatus { digest: None, ..self.status.get() };
        let ready = if is_overwritten { overwritten() } else { not_pushed() };
        condition::set(&mut status.conditions, &ready, self.meta.generation, now);
        status
    }
}

/// The condition is the only record of this: the digest of the other chart must not count as pushed.
fn is_overwritten(status: &api::RenderArtifactStatus) -> bool {
    let ready = condition::find(&status.conditions, summary::READY);
    status.digest.is_none() && ready.is_some_and(|ready| ready.reason == render_task::TAG_TAKEN)
}

fn not_pushed() -> Wanted {
    Wanted::no(
        summary::READY,
        summary::NOT_PUSHED,
        "The tag has no chart: it was not pushed yet, or was deleted",
    )
}

fn overwritten() -> Wanted {
    let message = "Another client has pushed a chart to the tag: delete it there, or change what is rendered";
    Wanted::no(summary::READY, render_task::TAG_TAKEN, message)
}

impl From<&api::RenderArtifact> for CachedRenderArtifact {
    fn from(artifact: &api::RenderArtifact) -> Self {
        let meta = Meta::of(&artifact.metadata);
        let spec = &artifact.spec;
        let namespace: &Arc<str> = &meta.name.namespace;
        let coordinates = Coordinates::new(&spec.base_url, &spec.repository, &spec.tag);
        Self {
            created: creation_time(&artifact.metadata),
            coordinates: Arc::new(coordinates),
            render_task: spec.render_task_ref.as_str().into(),
            registry: spec.registry_ref.as_ref().map(|reference| ObjectName::referred(reference, namespace)),
            writer: annotation(&artifact.metadata, api::names::WRITER_ANNOTATION).map(Into::into),
            mark: annotation(&artifact.metadata, api::names::REPLACED_ANNOTATION)
                .map(|it| Box::new(Mark::parse(&it))),
            digest: artifact.status.as_ref().and_then(|it| it.digest.as_deref()).map(Into::into),
            status: artifact.status.as_ref().map(Packed::of).unwrap_or_default(),
            meta,
        }
    }
}

impl CachedObject for CachedRenderArtifact {
    fn conditions(&self) -> Vec<Condition> {
        self.status.get().conditions
    }
    fn cause(&self) -> Option<api::StatusCause> {
        self.status.get().cause
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
        with.coordinates(&mut self.coordinates);
        self.writer.iter_mut().for_each(|writer| with.text(writer));
        self.registry.iter_mut().for_each(|name| with.name(name));
    }
    fn index(&self) -> Vec<IndexKey> {
        let namespace = &self.meta.name.namespace;
        let Coordinates { repository, tag, .. } = &*self.coordinates;
        let path = self.coordinates.chart_path();
        let shared = if *path == **repository { repository.clone() } else { (&*path).into() };
        let mut keys =
            vec![IndexKey::Repository(Box::new((namespace.clone(), shared))), IndexKey::tag(&path, tag)];
        keys.extend(layout::parse_release_repository(&path).map(IndexKey::Release));
        keys.extend(super::copies::index(self));
        keys.extend(self.registry.clone().map(IndexKey::Registry));
        keys.extend(IndexKey::into_another(&self.meta.name, self.registry.as_ref()));
        if let Some(registry) = &self.registry {
            keys.extend(self.is_bootstrap().then(|| IndexKey::bootstraps(namespace, registry)));
            keys.extend(self.mark.is_some().then(|| IndexKey::marked(namespace, registry)));
        }
        if self.meta.terminating {
            // A new Registry for this host may have the credentials that the cleanup needs.
            let near = [Some(namespace), self.registry.as_ref().map(|name| &name.namespace)];
            keys.extend(
                near.into_iter().flatten().map(|near| IndexKey::host(near, &self.coordinates.base_url)),
            );
        }
        keys
    }
}
