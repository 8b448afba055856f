//! The deliveries of a Target for a reader who does not see all that the controller sees.
//!
//! Such a reader cannot repeat the controller's decision, because a hidden object would count as missing. The statuses say
//! what the controller has decided, and the bootstrap task what it has pushed. Whether that is installed is decided as always.

use std::collections::BTreeMap;

use jiff::Timestamp;
use solar_api::conditions::{accepted, bootstrap_ready, ready, target_resolved};

use super::vanished;
use crate::charts::layout;
use crate::delivery::hold_reason::HoldReason;
use crate::delivery::{Baseline, Contact, Delivery, Evidence, Facts, Fresh, Pushed, Seen, State};
use crate::naming::hash::PayloadHash;
use crate::release::CachedRelease;
use crate::release_binding::CachedReleaseBinding;
use crate::render_task::CachedRenderTask;
use crate::reporting::condition::{self, Status};
use crate::rollout::{counted_as, id_in};
use crate::store::cache::Cache;
use crate::store::table::{CachedObject as _, IndexKey};
use crate::target_report::last_observation;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::held;

/// Returns a delivery for each visible binding of `target`. If the reader may not see which content the Target has, the
/// delivery has none, and is `Rendered`.
pub fn partial_deliveries(cache: &Cache, target: &CachedTarget, now: Timestamp) -> Vec<Delivery> {
    let (name, status) = (&target.meta.name, target.status.get());
    let report = cache.reports.get(name);
    let contact = Contact::of(cache, target, now);
    let is_ready = status.observed_generation >= target.meta.generation
        && condition::is_true(&status.conditions, bootstrap_ready::TYPE);
    let mut tasks = cache.render_tasks.by(&IndexKey::Owner(name.clone()));
    let bootstrap = tasks.find(|it| Some(it.coordinates.chart_url()) == status.chart_url);
    let problem = condition::find(&status.conditions, ready::TYPE).filter(|it| {
        it.status == Status::False.as_str()
            && !ready::HARMLESS.contains(&&*it.reason)
            && status.held.is_empty()
    });

    let mut found = BTreeMap::new();
    for binding in cache.release_bindings.by(&IndexKey::Target(name.clone())) {
        let release = &binding.release;
        let held = status.held.iter().find(|it| it.release == release.to_string());
        let held = held.filter(|it| HoldReason::of(it).need().is_some());
        let delivery = Delivery {
            release: release.clone(),
            content: None,
            state: State::Rendering,
            is_pushed: false,
            since: None,
            contact,
            has_health: false,
            seen: Seen::default(),
            report: report.map(|it| it.version),
            baseline: Baseline::default(),
            rank: 0,
            fresh: status
                .edited
                .contains(&release.to_string())
                .then(|| Fresh { is_edited: true, ..Fresh::default() }),
        };
        let delivery = if let Some(state) =
            held.map(held::state_of).or_else(|| Some(State::Refused(refusal(binding)?.into())))
        {
            Delivery { state, ..delivery }
        } else if let Some(pushed) = bootstrap.and_then(|it| as_pushed(cache, target, it, &delivery, now)) {
            pushed
        } else {
            let state = match problem {
                _ if target.suspended => State::Suspended,
                Some(problem) if !is_ready => State::Stopped(problem.message.as_str().into()),
                _ if is_ready && bootstrap.is_none() => State::Rendered,
                _ => State::Rendering,
            };
            Delivery { state, ..delivery }
        };
        // Of two bindings for one Release, the Target refuses one.
        if found.get(release).is_none_or(|it: &Delivery| matches!(it.state, State::Refused(_))) {
            found.insert(release, delivery);
        }
    }
    found.into_values().collect()
}

/// Returns why the Target does not accept `binding`, as its status says.
pub fn refusal(binding: &CachedReleaseBinding) -> Option<String> {
    let conditions = binding.conditions();
    let mut verdicts =
        [target_resolved::TYPE, accepted::TYPE].into_iter().filter_map(|it| condition::find(&conditions, it));
    verdicts.find(|it| it.status == Status::False.as_str()).map(|it| it.message.clone())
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
    let installed =
        bootstrap.installs.iter().find(|it| *it.repository == *path && !it.presence().has_begun_removal())?;
    let (entry, status) = (installed.entry(), bootstrap.status.get());
    let content: Option<Box<str>> = if let Some(revision) = &installed.revision {
        let id = id_in(&revision.name);
        Some(cache.releases.get(&delivery.release).map_or(id, |it| counted_as(cache, it, id)).into())
    } else {
        let release =
            cache.releases.get(&delivery.release).filter(|it| has_current_content(it, &entry.tag))?;
        let version = cache.component_versions.get(&release.content.component_version);
        version.map(|version| release.content.id(version).into())
    };
    let pushed = Pushed {
        digest: PayloadHash::of_digest(&entry.digest)?,
        since: bootstrap.pushed_at,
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
    let failure = Seen::of(facts).contents.and_then(|has| {
        let release = cache.releases.get(&delivery.release)?;
        vanished::failure(&target.status.get(), release, &installed.name, content.as_deref()?, has)
    });
    let state = failure.map_or_else(|| State::of(facts), |why| State::Failed(why.into()));
    Some(Delivery { content, state, is_pushed: true, ..delivery.clone() }.with_seen(facts))
}

/// Returns whether the chart with `tag` has the content of a Release without stages. A Target stays ready until it takes up
/// an edit, and an edit of other fields keeps the tag. So a tag of an earlier generation only counts if no Target is behind.
fn has_current_content(release: &CachedRelease, tag: &str) -> bool {
    let (generation, status) = (release.meta.generation, release.status.get());
    // A range moves on without a new generation.
    let has_range = status.chart.as_ref().is_some_and(|it| it.range != it.version);
    !has_range && layout::parse_release_tag(tag).is_some_and(|(of_tag, _)| of_tag == generation)
        || status.observed_generation == Some(generation)
            && status.targets.is_none_or(|it| it.installing == 0)
}
