//! What a Target would install, according to the same stages as [`decide`](super::decide).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use solar_api::JsonObject;

use super::cached::CachedTarget;
use super::decide::Examined;
use super::held::Cause;
use super::next_chart::Wait;
use super::owned::Owned;
use super::plan::{Question, TargetMemory, TargetOptions};
use super::view::View;
use super::{confirm, limit, target_values};
use crate::cache::Cache;
use crate::component_version::CachedComponentVersion;
use crate::object::ObjectName;
use crate::release::CachedRelease;
use crate::share::Share;

/// What a Target would install.
#[derive(Clone, Debug, Default)]
pub struct Preview {
    /// The accepted Releases, including the held ones.
    pub releases: Vec<Accepted>,
    /// Why it would hold a Release, bound or not.
    pub held: BTreeMap<ObjectName, String>,
    /// The Releases whose workloads would keep their last entries, because they are held or wait for a successor.
    pub staying: BTreeSet<ObjectName>,
    /// `maxUninstalls` of the Releases that it would remove.
    pub limits: BTreeMap<ObjectName, Share>,
    /// Why the whole Target would keep its last bootstrap chart.
    pub obstacle: Option<String>,
    /// Whether another Target replaces it, so that it never uninstalls anything.
    pub is_replaced: bool,
}

/// A Release that a Target accepts.
#[derive(Clone, Debug)]
pub struct Accepted {
    /// The name of the workload.
    pub unique_name: String,
    /// The Release.
    pub release: Arc<CachedRelease>,
    /// Its ComponentVersion.
    pub version: Arc<CachedComponentVersion>,
}

/// Returns what `target` with this `userdata` installs once all delays are over.
pub fn preview(
    cache: &Cache,
    (target, userdata): (&CachedTarget, &JsonObject),
    options: &TargetOptions,
    now: Timestamp,
) -> Preview {
    let examine = |memory: &TargetMemory| {
        let view = &View { cache, target, memory, options, now };
        Examined::of(view, &Owned::of(view))
    };
    let mut memory = TargetMemory { is_preview: true, ..TargetMemory::default() };
    let mut examined = examine(&memory);
    if let Some(Question::Userdata(wanted)) = &examined.next.question {
        memory.values.extend(target_values::check_values(wanted, userdata));
        examined = examine(&memory);
    }
    let Examined { registry, record, releases, next, .. } = examined;
    let obstacle = match &next.wait {
        _ if target.suspended => Some("The Target is suspended".to_owned()),
        _ if registry.usable.is_none() => Some(registry.condition.message),
        Some(Wait::Names(hold)) => Some(hold.to_string()),
        _ => target.excess.map(crate::payload::Excess::message),
    };
    let is_passing =
        |cause| matches!(cause, Cause::Delay | Cause::GivesWay | Cause::Leaving | Cause::NotAccepted);
    let held = next.holds.iter().filter(|it| !is_passing(it.cause));
    let held: BTreeMap<_, _> = held.map(|it| (it.release.clone(), it.message.clone())).collect();
    let stays =
        |release: &ObjectName| next.kept.iter().any(|(of, by)| of == release && held.contains_key(by));
    let view = &View { cache, target, memory: &memory, options, now };
    let entries = record.entries().iter().map(|entry| (entry.release(), entry));
    let limits = entries
        .clone()
        .filter(|(release, _)| !releases.accepted.iter().any(|it| it.release.meta.name == *release));
    let limits = limits
        .filter_map(|(release, entry)| Some((release.clone(), limit::of(view, &release, entry)?.ok()?)));
    let accepted = releases.accepted.iter().map(|bound| Accepted {
        unique_name: bound.unique_name().to_owned(),
        release: bound.release.clone(),
        version: bound.version.clone(),
    });
    Preview {
        releases: accepted.collect(),
        staying: entries.map(|(release, _)| release).filter(stays).collect(),
        limits: limits.collect(),
        held,
        obstacle,
        is_replaced: confirm::replaced(cache, &target.meta.name).is_some(),
    }
}
