//! Suspensions that keep a change from a cluster, and annotations that suspend nothing.

use solar_api::names::SUSPEND_ANNOTATION;
use solar_core::release::CachedRelease;
use solar_core::rollout::target_name;
use solar_core::store::cache::Cache;

use super::{FleetFinding, Severity};
use crate::advice;

pub(super) fn of(cache: &Cache) -> impl Iterator<Item = FleetFinding> {
    cache.releases.iter().filter_map(|it| left_behind(it)).chain(ignored(cache))
}

fn left_behind(release: &CachedRelease) -> Option<FleetFinding> {
    let behind = release.status.get().suspended.into_iter().filter(|it| it.behind);
    let targets: Vec<_> = behind.map(|it| target_name(&it.target, "")).collect();
    let message = "Suspended Targets lack its last change".to_owned();
    (!targets.is_empty()).then(|| FleetFinding {
        advice: Some(advice::suspension("Resume them.", "resume", &targets)),
        targets,
        ..FleetFinding::of_release(Severity::Waiting, &release.meta.name, message)
    })
}

fn ignored(cache: &Cache) -> Option<FleetFinding> {
    let wrong = cache.targets.iter().filter(|it| it.has_wrong_suspension);
    let targets: Vec<_> = wrong.map(|it| it.meta.name.clone()).collect();
    let subject = format!("Target {}", targets.first()?);
    let message =
        format!("It is not suspended, because its annotation {SUSPEND_ANNOTATION} is not exactly \"true\"");
    Some(FleetFinding {
        advice: Some(advice::suspension("Suspend it, or remove the annotation.", "suspend", &targets)),
        targets,
        ..FleetFinding::new(Severity::Warning, subject, message)
    })
}
