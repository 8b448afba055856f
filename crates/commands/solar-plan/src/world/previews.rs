//! Makes the controller's decision for all Targets. Targets that are [alike](super::alike) share one, and an
//! [untouched](super::untouched) Target keeps its earlier one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::{BootstrapRelease, JsonObject, TargetValues};
use solar_build::parallel;
use solar_core::naming::object::ObjectName;
use solar_core::render_task::InstalledRelease;
use solar_core::targets::{self, Accepted, CachedTarget, Installation, Preview, Start, TargetOptions};

use super::World;
use crate::workloads::Taken;

/// What says which workloads the clusters run.
#[derive(Default)]
pub(super) enum Installed {
    /// The RenderTasks.
    #[default]
    Recorded,
    /// Nothing yet. The next outcome fills it in.
    ToBeAssumed(BTreeMap<ObjectName, Past>),
    /// An earlier outcome.
    Assumed(BTreeMap<ObjectName, Past>),
}

/// A Target in an earlier outcome.
pub(super) struct Past {
    pub target: Arc<CachedTarget>,
    pub userdata: Arc<JsonObject>,
    pub preview: Arc<Preview>,
    /// The Target for which that preview was made.
    pub model: ObjectName,
}

/// What a Target would install.
pub(super) struct Previewed {
    pub target: Arc<CachedTarget>,
    pub preview: Arc<Preview>,
    /// The Target for which that preview was made.
    pub model: ObjectName,
    /// What each accepted Release takes from this Target.
    pub taken: Vec<Option<Taken>>,
}

fn wanted_from(Accepted { release, .. }: &Accepted, target: &CachedTarget) -> Option<TargetValues> {
    release.content.per_cluster.as_ref()?.wanted_from(&release.meta.name, target)
}

impl Installed {
    pub fn is_recorded(&self) -> bool {
        matches!(self, Self::Recorded)
    }

    pub fn past(&self, target: &ObjectName) -> Option<&Past> {
        if let Self::Assumed(all) = self { all.get(target) } else { None }
    }

    fn of(&self, target: &CachedTarget) -> Start {
        if matches!(self, Self::ToBeAssumed(_)) {
            return Start::Nothing;
        }
        let mut names = [&target.meta.name].into_iter().chain(target.former_names.iter().rev());
        names.find_map(|name| self.past(name)?.installation()).map_or(Start::Recorded, Start::Assumed)
    }
}

impl Past {
    /// Returns the installation of the model, with the name and the values of this Target.
    fn installation(&self) -> Option<Installation> {
        let mut installation = self.preview.installation.clone()?;
        if self.model == self.target.meta.name {
            return Some(installation);
        }
        let accepted: BTreeMap<_, _> =
            self.preview.releases.iter().map(|it| (&*it.unique_name, it)).collect();
        for entry in &mut installation.releases {
            if let Some(wanted) = accepted.get(&*entry.name).and_then(|it| wanted_from(it, &self.target)) {
                let own = BootstrapRelease { target_values: Some(wanted), ..entry.entry() };
                *entry = InstalledRelease::of(&entry.name, &own);
            }
        }
        installation.chart = self.target.bootstrap_name().into();
        Some(installation.with_userdata(&self.userdata))
    }
}

impl Previewed {
    /// Returns whether nothing in it depends on the name or the values of its Target: it has no message, and lacks no value.
    fn is_general(&self) -> bool {
        self.preview.held.is_empty()
            && self.preview.obstacle.is_none()
            && self.taken.iter().flatten().all(|it| it.is_complete)
    }
}

impl World {
    /// Returns what each Target would install, by their names.
    pub(super) fn previews(&self, now: Timestamp) -> Vec<Previewed> {
        let all: Vec<_> = self.cache().targets.iter().filter(|it| !it.meta.terminating).cloned().collect();
        let (models, others): (Vec<_>, Vec<_>) =
            self.models(&all).into_iter().enumerate().partition(|(position, model)| position == model);
        let untouched = self.earlier.as_ref().map(|it| it.untouched(self.cache())).unwrap_or_default();
        let decide = |target: &Arc<CachedTarget>| {
            let kept = untouched.get(&target.meta.name).copied().cloned();
            let preview =
                kept.unwrap_or_else(|| Arc::new(self.preview(target, self.installed.of(target), now)));
            self.previewed(target, preview, &target.meta.name)
        };
        let decided = parallel::map(&models, |&(position, _)| (position, decide(&all[position])));
        let mut decided: BTreeMap<_, _> = decided.into_iter().collect();
        let rest = parallel::map(&others, |&(position, model)| {
            let (target, model) = (&all[position], &decided[&model]);
            let shared =
                model.is_general().then(|| self.previewed(target, model.preview.clone(), &model.model));
            (position, shared.filter(Previewed::is_general).unwrap_or_else(|| decide(target)))
        });
        decided.extend(rest);
        decided.into_values().collect()
    }

    fn preview(&self, target: &CachedTarget, start: Start, now: Timestamp) -> Preview {
        let options = TargetOptions { removal_delay: Duration::ZERO, ..TargetOptions::standard() };
        let none = JsonObject::new();
        let userdata = self.userdata(&target.meta.name).unwrap_or(&none);
        targets::preview(self.cache(), (target, userdata), start, &options, now)
    }

    fn previewed(&self, target: &Arc<CachedTarget>, preview: Arc<Preview>, model: &ObjectName) -> Previewed {
        let none = JsonObject::new();
        let userdata = self.userdata(&target.meta.name).unwrap_or(&none);
        let taken = preview.releases.iter().map(|it| Some(Taken::of(&wanted_from(it, target)?, userdata)));
        Previewed { target: target.clone(), taken: taken.collect(), preview, model: model.clone() }
    }
}

#[cfg(test)]
mod tests;
