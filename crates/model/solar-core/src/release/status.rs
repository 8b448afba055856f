//! The status of a Release.

use jiff::Timestamp;
use solar_api::conditions::{
    self, deliverable, installed, rolled_out, settings_valid, targets_bound, values_valid,
};
use solar_api::{ChartStatus, ReleaseStatus};

use super::resolve::{self, Resolved};
use super::{Milestone, changes, counts, following, held, history, lookup, milestones, shorthand, summary};
use crate::relations::share::Share;
use crate::release::CachedRelease;
use crate::reporting::condition::{self, Wanted};
use crate::reporting::summary::Summary;
use crate::rollout::{Decision, Roster, source};
use crate::rollout_check;
use crate::store::cache::Cache;

/// Returns the new status, or `None` if it has not changed. Without a `roster`, what it says about Targets stays,
/// and likewise without a decision about its `rollout`.
pub fn status(
    cache: &Cache,
    release: &CachedRelease,
    resolved: &Resolved,
    roster: Option<&Roster>,
    rollout: Option<&Decision>,
    now: Timestamp,
) -> Option<ReleaseStatus> {
    let stored = release.status.get();
    let generation = release.meta.generation;
    let mut status = stored.clone();
    condition::set(&mut status.conditions, &resolve::condition(release, resolved), generation, now);
    let chosen = cache.component_versions.get(&release.content.component_version);
    let moved_version =
        match release.chart.as_ref().zip(chosen).filter(|_| matches!(resolved, Resolved::Found { .. })) {
            None => {
                status.conditions.retain(|condition| condition.type_ != conditions::following::TYPE);
                None
            }
            Some((chart, chosen)) => match following::condition(cache, release, chart, chosen) {
                Some((wanted, moved_version)) => {
                    condition::set(&mut status.conditions, &wanted, generation, now);
                    moved_version
                }
                None => stored.chart.as_ref().and_then(|it| it.moved_version.clone()),
            },
        };
    match shorthand::targets_bound(cache, release) {
        None => status.conditions.retain(|condition| condition.type_ != targets_bound::TYPE),
        Some(wanted) => condition::set(&mut status.conditions, &wanted, generation, now),
    }
    match release.content.per_cluster.as_ref().map(|it| it.fault.as_deref()) {
        None => status.conditions.retain(|condition| condition.type_ != values_valid::TYPE),
        Some(fault) => condition::set(&mut status.conditions, &validity(fault), generation, now),
    }
    let wrong_limit = release.max_uninstalls.as_deref().and_then(|limit| limit.parse::<Share>().err());
    let wrong_limit =
        wrong_limit.map(|why| format!("spec.maxUninstalls {why}, so no workload is uninstalled: correct it"));
    let settings = release.content.settings.as_ref().map(|it| it.fault.as_deref());
    match settings.flatten().or(wrong_limit.as_deref()).map(Some).or(settings) {
        None => status.conditions.retain(|condition| condition.type_ != settings_valid::TYPE),
        Some(fault) => condition::set(&mut status.conditions, &validity_of_settings(fault), generation, now),
    }
    if release.rollout.is_none() {
        status.rollout = None;
        status.conditions.retain(|condition| condition.type_ != rolled_out::TYPE);
    } else if let Some(decision) = rollout {
        status.rollout.clone_from(&decision.state);
        condition::set(&mut status.conditions, &decision.condition, generation, now);
        // The alert for an overdue approval measures from this time.
        if awaited(&status).is_some_and(|approval| Some(approval) != awaited(&stored)) {
            let own = status.conditions.iter_mut().filter(|condition| condition.type_ == rolled_out::TYPE);
            own.for_each(|condition| condition.last_transition_time.0 = now);
        }
    }
    status.checks = rollout_check::records(cache, &release.meta.name, &stored.checks);
    if release.rollout.is_none() || rollout.is_some() {
        let mut open = rollout_check::open_on_targets(cache, release, now);
        open.extend(rollout.iter().flat_map(|decision| decision.open_checks.iter().cloned()));
        status.open_checks = open.into_iter().collect();
    }
    status.announced = crate::rollout::announced(release.rollout.as_deref(), &status);
    status.chart =
        chart_status(cache, release, resolved, &status).map(|it| ChartStatus { moved_version, ..it });
    let (held, hold) = held::condition(cache, &release.meta.name).unzip();
    match held {
        None => status.conditions.retain(|condition| condition.type_ != deliverable::TYPE),
        Some(wanted) => condition::set(&mut status.conditions, &wanted, generation, now),
    }
    Summary::default().apply(&mut status.conditions, generation, now);
    // After an edit, the stored numbers describe other content.
    let is_counted = condition::find(&stored.conditions, installed::TYPE)
        .is_some_and(|it| it.observed_generation == Some(generation));
    let workloads =
        roster.map_or_else(|| stored.summary.as_ref().filter(|_| is_counted)?.workloads, Roster::workloads);
    if let Some(roster) = roster {
        status.targets = roster.counts();
        status.suspended = roster.suspended.status();
        match status.targets {
            Some(counts) => {
                condition::set(
                    &mut status.conditions,
                    &counts::condition(
                        counts,
                        workloads.unwrap_or_default(),
                        &roster.suspended.remark(),
                        roster.first_failure(),
                    ),
                    generation,
                    now,
                );
            }
            None => status.conditions.retain(|condition| condition.type_ != installed::TYPE),
        }
    }
    qualify_ready(&mut status);
    status.summary = summary::of(&status.conditions, workloads, release.is_paused(), hold.flatten());
    status.effective_unique_name =
        effective_unique_name(cache, release, resolved).or(status.effective_unique_name);
    if let Some(commit) = source::wanted_commit(cache, release).and_then(source::short_commit) {
        status.summary.get_or_insert_default().commit = Some(commit);
    }
    if let Some(summary) = status.summary.as_mut().filter(|it| it.workloads.is_some()) {
        summary.not_current = match roster {
            Some(roster) => roster.not_current(cache, status.effective_unique_name.as_deref()),
            None => stored.summary.iter().flat_map(|it| it.not_current.clone()).collect(),
        };
    }
    history::record(cache, release, &stored, &mut status, now);
    // Targets must not see an acceptance before the stages that it starts.
    let awaits_stages = release.rollout.is_some() && rollout.is_none() && !release.meta.terminating;
    if !(awaits_stages && changes::has_new_acceptance(release)) {
        status.changes = Some(changes::of(cache, release, now));
    }
    if let Some(roster) = roster {
        status.delivery = roster.results(cache, release, status.rollout.as_ref());
    }
    let milestones = milestones::of(cache, release, resolved, [&stored, &status], roster.is_some(), now);
    status.announced.extend(milestones.iter().map(Milestone::entry));
    (!is_same(stored, &status)).then_some(ReleaseStatus { observed_generation: Some(generation), ..status })
}

/// Returns whether `status` is not worth a write.
fn is_same(mut stored: ReleaseStatus, status: &ReleaseStatus) -> bool {
    // An outdated CRD drops the changes, so their absence is no difference.
    let changes = stored.changes.clone().or_else(|| status.changes.clone());
    // Milestones from before an upgrade follow from the stored status, so they can wait for the next write.
    if Milestone::all(&stored).is_empty() {
        let inherited = Milestone::all(status).into_iter().filter(|it| it.time.is_none());
        stored.announced.extend(inherited.map(|it| it.entry()));
    }
    condition::same(&stored.conditions, &status.conditions)
        && ReleaseStatus { conditions: status.conditions.clone(), changes, ..stored } == *status
}

/// Keeps `Ready` from saying that nothing is left to do while the Release fails. `Ready` itself does not depend on clusters.
fn qualify_ready(status: &mut ReleaseStatus) {
    let fails = status.targets.is_some_and(|it| it.failed > 0);
    if let Some(ready) = status
        .conditions
        .iter_mut()
        .find(|it| fails && it.type_ == conditions::summary::READY && it.status == "True")
    {
        "The Release fails on clusters: see its condition Installed".clone_into(&mut ready.message);
    }
}

/// Returns the revision and the stage for whose approval the rollout waits.
fn awaited(status: &ReleaseStatus) -> Option<(&str, Option<&str>)> {
    let reason = &condition::find(&status.conditions, rolled_out::TYPE)?.reason;
    let rollout = status.rollout.as_ref().filter(|_| reason == rolled_out::AWAITING_APPROVAL)?;
    Some((&rollout.revision, rollout.awaits_approval.as_deref()))
}

fn validity(fault: Option<&str>) -> Wanted {
    match fault {
        None => Wanted::yes(values_valid::TYPE, values_valid::VALID, "The values per cluster can be used"),
        Some(fault) => Wanted::no(values_valid::TYPE, values_valid::INVALID, fault),
    }
}

fn validity_of_settings(fault: Option<&str>) -> Wanted {
    match fault {
        None => Wanted::yes(settings_valid::TYPE, settings_valid::VALID, "The settings can be used"),
        Some(fault) => Wanted::no(settings_valid::TYPE, settings_valid::INVALID, fault),
    }
}

/// Returns the Release's own unique name, or that of its component if the ComponentVersion can be used.
fn effective_unique_name(cache: &Cache, release: &CachedRelease, resolved: &Resolved) -> Option<String> {
    if let Some(name) = release.unique_name.as_deref().filter(|name| !name.is_empty()) {
        return Some(name.to_owned());
    }
    if !matches!(resolved, Resolved::Found { .. }) {
        return None;
    }
    let version = cache.component_versions.get(&release.content.component_version)?;
    Some(release.content.default_name(version).to_owned())
}

/// Returns `status.chart`. The rest of `status` is up to date.
fn chart_status(
    cache: &Cache,
    release: &CachedRelease,
    resolved: &Resolved,
    status: &ReleaseStatus,
) -> Option<ChartStatus> {
    let chart = release.chart.as_ref()?;
    let mut result = match cache.component_versions.get(&release.content.component_version) {
        Some(version) => ChartStatus {
            component: chart.component.name.to_string(),
            range: chart.source.version.clone(),
            component_version: version.meta.name.name.to_string(),
            version: version.tag.to_string(),
            digest: version.descriptor.digest.as_deref().unwrap_or_default().to_owned(),
            ..ChartStatus::default()
        },
        // While an edit has no match, the earlier choice stays visible. Its range shows that it is outdated.
        None => status.chart.clone()?,
    };
    result.last_lookup_time = lookup::last_scan(cache, chart).and_then(|scan| scan.last_scan_time.clone());
    let of_rollout = status.rollout.as_ref().map(|state| &*state.withdrawn_versions);
    result.withdrawn_versions = of_rollout.unwrap_or(release.withdrawn_versions()).to_vec();
    // Without stages, a withdrawn version is only chosen if a person names it, and then it goes to all Targets.
    if release.rollout.is_none() && matches!(resolved, Resolved::Found { .. }) {
        let named = result.withdrawn_versions.iter_mut().filter(|it| it.version == result.version);
        named.for_each(|it| it.resumed = true);
    }
    Some(result)
}
