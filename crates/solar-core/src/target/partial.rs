//! The deliveries of a Target for a reader who does not see all that the controller sees.
//!
//! Without the Registry, a grant or a RegistryBinding, the decision cannot find the Target's charts. The statuses then say
//! what is pushed. Whether that is installed is decided as always.

use jiff::Timestamp;
use solar_api::conditions::bootstrap_ready;

use super::cached::CachedTarget;
use super::decide::deliveries;
use super::installed::push_time;
use crate::cache::Cache;
use crate::condition;
use crate::delivery::{Delivery, Evidence, Facts, Pushed, Seen, State};
use crate::hash::PayloadHash;
use crate::layout;
use crate::release::CachedRelease;
use crate::render_task::CachedRenderTask;
use crate::rollout::id_in;
use crate::table::IndexKey;
use crate::target_report::last_observation;

/// Like [`deliveries`], for a cache that may lack objects. The last bootstrap chart counts as current if the status says
/// so, except for the Releases that it holds.
pub fn partial_deliveries(cache: &Cache, target: &CachedTarget, now: Timestamp) -> Vec<Delivery> {
    let (mut found, status) = (deliveries(cache, target, now), target.status.get());
    let is_ready = status.observed_generation >= target.meta.generation
        && condition::is_true(&status.conditions, bootstrap_ready::TYPE);
    let mut tasks = cache.render_tasks.by(&IndexKey::Owner(target.meta.name.clone()));
    let Some(bootstrap) = tasks.find(|it| is_ready && Some(it.coordinates.chart_url()) == status.chart_url)
    else {
        return found;
    };
    for delivery in found.iter_mut().filter(|it| !it.is_pushed && target.hold_of(&it.release).is_none()) {
        if let Some(pushed) = as_pushed(cache, target, bootstrap, delivery, now) {
            *delivery = pushed;
        }
    }
    found
}

/// Returns the delivery of the content that `bootstrap` has, if that content is known.
fn as_pushed(
    cache: &Cache,
    target: &CachedTarget,
    bootstrap: &CachedRenderTask,
    delivery: &Delivery,
    now: Timestamp,
) -> Option<Delivery> {
    let name = &target.meta.name;
    let path = layout::release_repository(&name.namespace, &delivery.release);
    let installed = bootstrap.installs.iter().find(|it| *it.repository == *path && !it.is_unbound)?;
    let (entry, status) = (installed.entry(), bootstrap.status.get());
    let content = if let Some(revision) = &installed.revision {
        Some(id_in(&revision.name).into())
    } else {
        let release =
            cache.releases.get(&delivery.release).filter(|it| has_current_content(it, &entry.tag))?;
        let version = cache.component_versions.get(&release.content.component_version);
        version.map(|version| release.content.id(version).into())
    };
    let pushed = Pushed {
        digest: PayloadHash::of_digest(&entry.digest)?,
        since: push_time(&status),
        takes_values: entry.target_values.is_some(),
    };
    let report = cache.reports.get(name).and_then(|report| last_observation(report, target).ok());
    let digest = status.digest.as_deref().and_then(PayloadHash::of_digest);
    let evidence = report.map(|report| Evidence {
        report,
        bootstrap: digest,
        pushed_at: pushed.since,
        has_chart: true,
        now,
    });
    let chart = report.and_then(|report| report.releases.iter().find(|chart| chart.name == installed.name));
    let facts = Facts { pushed: Some(pushed), standstill: None, contact: delivery.contact, evidence, chart };
    Some(Delivery {
        content,
        state: State::of(facts),
        is_pushed: true,
        seen: Seen::of(facts),
        ..delivery.clone()
    })
}

/// Returns whether the chart with `tag` has the content of a Release without stages. A Target stays ready until it takes up
/// an edit, and an edit of other fields keeps the tag. So a tag of an earlier generation only counts if no Target is behind.
fn has_current_content(release: &CachedRelease, tag: &str) -> bool {
    let (generation, status) = (release.meta.generation, release.status.get());
    layout::parse_release_tag(tag).is_some_and(|(of_tag, _)| of_tag == generation)
        || status.observed_generation == Some(generation)
            && status.targets.is_none_or(|it| it.installing == 0)
}
