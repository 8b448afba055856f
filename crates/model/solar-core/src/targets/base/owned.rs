//! The RenderTasks and RenderBindings of a Target.
//!
//! The uid in the owner reference counts. Objects of an earlier Target of the same name do not belong to this one.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use solar_api::RenderTaskType;

use super::events;
use super::plan::TargetStep;
use super::view::View;
use crate::charts::coordinates::Coordinates;
use crate::charts::layout;
use crate::naming::object::{ControllerRef, ObjectName, OwnerKind};
use crate::render_binding::CachedRenderBinding;
use crate::render_task::CachedRenderTask;
use crate::store::cache::Cache;
use crate::store::table::{IndexKey, Lookup};

const KIND: &str = "Target";

/// The tasks and bindings of a Target.
///
/// Objects without an owner reference, as in a restored backup, are included if their spec names the Target.
pub(crate) struct Owned {
    /// Tasks, by name.
    pub(crate) tasks: Vec<Arc<CachedRenderTask>>,
    /// Tasks of an earlier Target of this name, by name.
    pub(crate) orphans: Vec<Arc<CachedRenderTask>>,
    /// Bindings, by name.
    pub(crate) bindings: Vec<Arc<CachedRenderBinding>>,
    /// Living bindings with an owner reference, by artifact.
    held: Lookup<ObjectName, Arc<CachedRenderBinding>>,
    /// Tasks by the coordinates of their charts.
    made: Lookup<Arc<Coordinates>, Arc<CachedRenderTask>>,
}

impl Owned {
    pub(crate) fn of(view: &View<'_>) -> Self {
        let key = IndexKey::Owner(view.name().clone());
        let (mut tasks, mut orphans) = (Vec::new(), Vec::new());
        for task in view.cache.render_tasks.by(&key) {
            match relation(view, task.controller.as_deref(), task.owner_kind, &task.meta.name) {
                Relation::Owned | Relation::NoOwner => tasks.push(task.clone()),
                Relation::Predecessor => orphans.push(task.clone()),
                Relation::OtherOwner => {}
            }
        }
        let related = view.cache.render_bindings.by(&key).map(|binding| {
            (binding, relation(view, binding.controller.as_deref(), binding.owner_kind, &binding.meta.name))
        });
        let related = related.filter(|(_, relation)| matches!(relation, Relation::Owned | Relation::NoOwner));
        let (mut bindings, mut held) = (Vec::new(), Lookup::default());
        for (binding, relation) in related {
            bindings.push(binding.clone());
            if matches!(relation, Relation::Owned) && !binding.meta.terminating {
                held.insert(binding.artifact.clone(), binding.clone());
            }
        }
        let made = tasks.iter().map(|task| (task.coordinates.clone(), task.clone())).collect();
        Self { tasks, orphans, bindings, held, made }
    }

    /// Returns the steps that restore missing owner references of tasks.
    pub(crate) fn adopt(&self) -> impl Iterator<Item = TargetStep> {
        let lost = self.tasks.iter().filter(|task| task.controller.is_none() && !task.meta.terminating);
        lost.map(|task| TargetStep::AdoptTask {
            name: task.meta.name.name.clone(),
            uid: task.meta.uid.clone(),
        })
    }

    /// Returns whether the Target is bound to `artifact`.
    pub(crate) fn holds(&self, artifact: &ObjectName) -> bool {
        self.held.contains_key(artifact)
    }

    /// Returns the binding to `artifact`, whatever its name.
    pub(crate) fn binding_to(&self, artifact: &ObjectName) -> Option<&Arc<CachedRenderBinding>> {
        self.held.get(artifact)
    }

    /// Returns the chart paths that the Target uses.
    pub(crate) fn repositories_in_use<'w>(&self, view: &View<'w>) -> BTreeSet<Cow<'w, str>> {
        let current = self.bindings.iter().filter(|binding| binding.replaced.is_none());
        let artifacts = current.filter_map(|binding| view.cache.render_artifacts.get(&binding.artifact));
        artifacts.map(|artifact| artifact.coordinates.chart_path()).collect()
    }

    /// Returns the tasks of bootstrap charts.
    pub(crate) fn bootstraps(&self) -> impl Iterator<Item = &Arc<CachedRenderTask>> {
        self.tasks.iter().filter(|task| task.type_ == RenderTaskType::Bootstrap)
    }

    /// Returns the task for the chart at `coordinates`, whatever its name.
    pub(crate) fn task_at(&self, coordinates: &Coordinates) -> Option<&Arc<CachedRenderTask>> {
        self.made.get(coordinates)
    }

    /// Returns the steps that copy the Target's render request to its tasks.
    pub(crate) fn copy_render_request(&self, view: &View<'_>) -> Vec<TargetStep> {
        let Some(request) = &view.target.render_request else { return Vec::new() };
        let unasked = self.tasks.iter().filter(|task| {
            !task.meta.terminating && task.render_request.as_deref() != Some(request.as_ref())
        });
        let steps = unasked.flat_map(|task| {
            let name = task.meta.name.name.clone();
            let event = events::updated(&name);
            let uid = task.meta.uid.clone();
            [TargetStep::RequestRender { name, uid, request: request.clone() }, event]
        });
        steps.collect()
    }

    /// Returns the steps that delete the tasks of an earlier Target of the same name. They are never adopted.
    pub(crate) fn sweep(&self) -> Vec<TargetStep> {
        self.orphans.iter().filter_map(delete_task).collect()
    }
}

/// Returns the task of the newest bootstrap chart of `target`.
pub(crate) fn newest_bootstrap<'a>(
    cache: &'a Cache,
    target: &ObjectName,
) -> Option<&'a Arc<CachedRenderTask>> {
    let tasks = cache.render_tasks.by(&IndexKey::Owner(target.clone()));
    newest(tasks.filter(|task| task.type_ == RenderTaskType::Bootstrap))
}

/// Returns the task with the highest bootstrap version.
pub(crate) fn newest<'a>(
    bootstraps: impl IntoIterator<Item = &'a Arc<CachedRenderTask>>,
) -> Option<&'a Arc<CachedRenderTask>> {
    bootstraps.into_iter().max_by_key(|task| layout::parse_bootstrap_tag(&task.coordinates.tag))
}

/// Returns the step that deletes `task`, unless it is already being deleted.
pub(crate) fn delete_task(task: &Arc<CachedRenderTask>) -> Option<TargetStep> {
    let step = || TargetStep::DeleteTask { name: task.meta.name.name.clone(), uid: task.meta.uid.clone() };
    (!task.meta.terminating).then(step)
}

pub(crate) fn is_own_task(view: &View<'_>, task: &CachedRenderTask) -> bool {
    matches!(task_relation(view, task), Relation::Owned | Relation::NoOwner)
}

/// Returns whether an earlier Target of this name has created `task`.
pub(crate) fn is_orphan(view: &View<'_>, task: &CachedRenderTask) -> bool {
    matches!(task_relation(view, task), Relation::Predecessor)
}

fn task_relation(view: &View<'_>, task: &CachedRenderTask) -> Relation {
    match relation(view, task.controller.as_deref(), task.owner_kind, &task.meta.name) {
        Relation::NoOwner if task.owner != *view.name() => Relation::OtherOwner,
        relation => relation,
    }
}

enum Relation {
    /// Its owner reference has this Target's uid.
    Owned,
    /// It has no owner reference, but its spec names the Target.
    NoOwner,
    /// Its owner reference names an earlier Target of the same name.
    Predecessor,
    OtherOwner,
}

/// Returns how an object relates to the Target that its spec names.
fn relation(
    view: &View<'_>,
    controller: Option<&ControllerRef>,
    owner_kind: OwnerKind,
    object: &ObjectName,
) -> Relation {
    let target = &view.target.meta;
    // Owner references are limited to their namespace.
    let is_near = object.namespace == target.name.namespace;
    match controller {
        _ if !is_near => Relation::OtherOwner,
        None if owner_kind.is_target() => Relation::NoOwner,
        Some(controller) if controller.kind.as_ref() != KIND => Relation::OtherOwner,
        Some(controller) if controller.uid == target.uid => Relation::Owned,
        Some(controller) if *controller.name == *target.name.name => Relation::Predecessor,
        _ => Relation::OtherOwner,
    }
}
