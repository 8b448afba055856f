//! Resolves the ComponentVersion of a Release, and decides its status.

use std::sync::Arc;

use jiff::Timestamp;
use solar_api::conditions::{
    component_version_resolved as reason, deliverable, installed, rolled_out, settings_valid, targets_bound,
    values_valid,
};
use solar_api::names::COMPONENT_VERSION_REF_FINALIZER;
use solar_api::{ChartStatus, ReleaseStatus};

use super::{counts, held, shorthand, versions};
use crate::cache::Cache;
use crate::condition::{self, Wanted};
use crate::delivery::Roster;
use crate::grant;
use crate::object::ObjectName;
use crate::release::CachedRelease;
use crate::rollout::Decision;
use crate::share::Share;
use crate::summary::Summary;

/// The result of resolving a ComponentVersion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolved {
    /// The ComponentVersion can be used.
    Found {
        /// Whether it needs the finalizer `componentversion-ref` first.
        unprotected: bool,
    },
    /// It does not exist, or is being deleted without protection.
    NotFound,
    /// It cannot be parsed; with the message.
    Unreadable(String),
    /// No ReferenceGrant allows the reference.
    NotGranted,
    /// Its namespace is not watched.
    NotWatched,
    /// `spec.chart` has no version; with the condition that says why.
    NoVersion(Wanted),
}

/// Resolves the ComponentVersion of `release`. `watched` are the watched namespaces; `None` means all.
pub fn resolve(cache: &Cache, release: &CachedRelease, watched: Option<&[Arc<str>]>) -> Resolved {
    if let Some(Err(why)) = release.chart.as_ref().map(|chart| versions::choose(cache, release, chart)) {
        return Resolved::NoVersion(why);
    }
    let wanted = &release.content.component_version;
    // ReferenceGrants in an unwatched namespace are not seen either, so this check comes first.
    if watched.is_some_and(|watched| !watched.contains(&wanted.namespace)) {
        return Resolved::NotWatched;
    }
    let own = &release.meta.name.namespace;
    if !grant::allowed(cache, "Release", own, "ComponentVersion", &wanted.namespace) {
        return Resolved::NotGranted;
    }
    if let Some(message) = cache.unreadable.sentence("ComponentVersion", wanted) {
        return Resolved::Unreadable(message);
    }
    match cache.component_versions.get(wanted) {
        None => Resolved::NotFound,
        Some(version) => {
            let held = version.meta.has_finalizer(COMPONENT_VERSION_REF_FINALIZER);
            if version.meta.terminating && !held {
                return Resolved::NotFound;
            }
            Resolved::Found { unprotected: !held }
        }
    }
}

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
    condition::set(&mut status.conditions, &wanted(cache, release, resolved), generation, now);
    // While an edit has no match, the earlier choice stays visible. Its range shows that it is outdated.
    status.chart = chart_status(cache, release).or(status.chart.filter(|_| release.chart.is_some()));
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
    match held::condition(cache, &release.meta.name) {
        None => status.conditions.retain(|condition| condition.type_ != deliverable::TYPE),
        Some(wanted) => condition::set(&mut status.conditions, &wanted, generation, now),
    }
    Summary::default().apply(&mut status.conditions, generation, now);
    if let Some(roster) = roster {
        status.targets = roster.counts();
        match status.targets {
            Some(counts) => {
                condition::set(&mut status.conditions, &counts::condition(counts), generation, now);
            }
            None => status.conditions.retain(|condition| condition.type_ != installed::TYPE),
        }
    }
    status.effective_unique_name =
        effective_unique_name(cache, release, resolved).or(status.effective_unique_name);
    let is_same = condition::same(&stored.conditions, &status.conditions)
        && ReleaseStatus { conditions: status.conditions.clone(), ..stored } == status;
    (!is_same).then_some(ReleaseStatus { observed_generation: Some(generation), ..status })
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

fn chart_status(cache: &Cache, release: &CachedRelease) -> Option<ChartStatus> {
    let chart = release.chart.as_ref()?;
    let version = cache.component_versions.get(&release.content.component_version)?;
    Some(ChartStatus {
        component: chart.component.name.to_string(),
        range: chart.source.version.clone(),
        component_version: version.meta.name.name.to_string(),
        version: version.tag.to_string(),
        digest: version.descriptor.digest.as_deref().unwrap_or_default().to_owned(),
    })
}

fn wanted(cache: &Cache, release: &CachedRelease, resolved: &Resolved) -> Wanted {
    let version: &ObjectName = &release.content.component_version;
    match resolved {
        Resolved::NoVersion(why) => why.clone(),
        Resolved::Found { .. } if let Some(chart) = &release.chart => {
            let mut message = format!("ComponentVersion {version} was found");
            let highest =
                versions::matching(cache, chart).into_iter().next().filter(|it| it.meta.name != *version);
            message.extend(highest.map(|it| format!(". Version {} is withdrawn", it.tag)));
            message.extend(
                versions::problem(cache, chart).map(|why| format!(". The last lookup has failed: {why}")),
            );
            Wanted::yes(reason::TYPE, reason::RESOLVED, message)
        }
        Resolved::Found { .. } => {
            Wanted::yes(reason::TYPE, reason::RESOLVED, format!("ComponentVersion {version} was found"))
        }
        Resolved::NotFound => Wanted::no(
            reason::TYPE,
            reason::NOT_FOUND,
            format!(
                "ComponentVersion {version} does not exist: create it, or correct spec.componentVersionRef"
            ),
        ),
        Resolved::Unreadable(message) => Wanted::no(reason::TYPE, reason::NOT_FOUND, message),
        Resolved::NotWatched => Wanted::no(
            reason::TYPE,
            reason::NOT_WATCHED,
            format!(
                "The namespace of ComponentVersion {version} is not watched: add it to --watch-namespace, or name a \
                 ComponentVersion of another one"
            ),
        ),
        Resolved::NotGranted => Wanted::no(
            reason::TYPE,
            reason::NOT_GRANTED,
            format!(
                "no ReferenceGrant in namespace {} lets Releases of namespace {} refer to ComponentVersions: create one",
                version.namespace, release.meta.name.namespace
            ),
        ),
    }
}
