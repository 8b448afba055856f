//! What a Target would install, according to the same rules as [`decide`](super::decide).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use solar_api::{BootstrapRelease, JsonObject};

use super::base::cached::CachedTarget;
use super::base::confirm;
use super::base::held::Effect;
use super::base::installation::{Installation, Known};
use super::base::owned::Owned;
use super::base::plan::{Question, TargetMemory, TargetOptions};
use super::base::view::View;
use super::bootstrap::Decided;
use super::charts::release_charts::ReleaseChart;
use super::decide::Examined;
use super::next::limit;
use super::next::wait::Wait;
use super::wanted::target_values;
use crate::component_version::CachedComponentVersion;
use crate::naming::object::ObjectName;
use crate::relations::share::Share;
use crate::release::CachedRelease;
use crate::render_task::InstalledRelease;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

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
    /// Whether it accepts and delivers all that it has or is bound to, without a rename. Only holds and removals ask
    /// about other Targets, and about Releases that are not bound.
    pub is_self_contained: bool,
    /// What its cluster runs if it has all of these, even the held ones. Only for [`Start::Nothing`].
    pub installation: Option<Installation>,
}

/// What the cluster of a Target runs before a preview.
#[derive(Clone, Debug)]
pub enum Start {
    /// What the RenderTasks in the cache say.
    Recorded,
    /// Nothing. The preview is that of an earlier state, and becomes the past of another one.
    Nothing,
    /// The result of such a preview.
    Assumed(Installation),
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
    /// Its [names](crate::naming::identity::Identity), unless it can have no chart.
    pub identity: Option<String>,
}

/// Returns what `target` with this `userdata` installs once all delays are over.
pub fn preview(
    cache: &Cache,
    (target, userdata): (&CachedTarget, &JsonObject),
    start: Start,
    options: &TargetOptions,
    now: Timestamp,
) -> Preview {
    let examine = |memory: &TargetMemory| {
        let view = &View { cache, target, memory, options, now };
        Examined::of(view, &Owned::of(view))
    };
    let is_first = matches!(start, Start::Nothing);
    let known = match start {
        Start::Assumed(it) => {
            Some(Known { up_to: it.version, installation: Some(Arc::new(it)), is_own: true })
        }
        Start::Recorded | Start::Nothing => None,
    };
    let mut memory = TargetMemory { is_preview: true, known, ..TargetMemory::default() };
    if is_first {
        // Without a past, no value is known to be usable. Checking them first saves a second examination.
        let bindings = cache.release_bindings.by(&IndexKey::Target(target.meta.name.clone()));
        let releases = bindings.filter_map(|it| cache.releases.get(&it.release));
        let wanted =
            releases.filter_map(|it| it.content.per_cluster.as_ref()?.wanted_from(&it.meta.name, target));
        memory.values.extend(target_values::check_values(&wanted.collect::<Vec<_>>(), userdata));
    }
    let mut examined = examine(&memory);
    if let Some(Question::Userdata(wanted)) = &examined.decided.question {
        memory.values.extend(target_values::check_values(wanted, userdata));
        examined = examine(&memory);
    }
    let Examined { registry, past, releases, release_charts, decided: Decided { next, .. } } = examined;
    let obstacle = match &next.wait {
        _ if past.is_outdated => Some(super::report::status::OUTDATED.to_owned()),
        _ if target.suspended => Some("The Target is suspended".to_owned()),
        _ if registry.usable.is_none() => Some(registry.condition.message),
        Some(Wait::Names(hold)) => Some(hold.to_string()),
        _ => target.excess.map(crate::charts::payload::Excess::message),
    };
    let lasts = |effect: Effect| effect.keeps_behind() && !effect.is_leaving();
    let held = next.holds.iter().filter(|it| lasts(it.cause.meaning().effect));
    let held: BTreeMap<_, _> = held.map(|it| (it.release.clone(), it.message.clone())).collect();
    let stays =
        |release: &ObjectName| next.kept.iter().any(|(of, by)| of == release && held.contains_key(by));
    let entries = past.entries().iter().map(|entry| (entry.release(), entry));
    let leaving = entries
        .clone()
        .filter(|(release, _)| !releases.accepted.iter().any(|it| it.release.meta.name == *release));
    let leaving: Vec<_> = leaving.collect();
    let is_self_contained = leaving.is_empty()
        && releases.unaccepted.is_empty()
        && next.holds.is_empty()
        && obstacle.is_none()
        && target.former_names.is_empty();
    let limits = leaving.into_iter().filter_map(|(release, entry)| {
        let live =
            cache.releases.get(&release).map(|it| (it.max_uninstalls.as_deref(), it.selector.is_some()));
        let limit = limit::of(&release, live.unwrap_or_default(), entry, options.max_uninstalls)?.ok()?;
        Some((release, limit))
    });
    let charts: BTreeMap<_, _> =
        release_charts.charts.iter().map(|it| (&it.bound.release.meta.name, it)).collect();
    let installation = is_first.then(|| installation(target, &release_charts.charts).with_userdata(userdata));
    let accepted = releases.accepted.iter().map(|bound| Accepted {
        identity: charts.get(&bound.release.meta.name).map(|chart| chart.assigned.identity.clone()),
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
        is_self_contained,
        installation,
    }
}

/// Returns the installation of a first bootstrap chart with these release charts. It has what later decisions read of its entries.
fn installation(target: &CachedTarget, charts: &[ReleaseChart]) -> Installation {
    let entry = |chart: &ReleaseChart| {
        let (coordinates, release) = (&chart.state.chart.coordinates, &chart.bound.release);
        let settings = release.content.settings();
        let entry = BootstrapRelease {
            repository: format!("{}/{}", coordinates.base_url, coordinates.repository),
            identity: Some(chart.assigned.identity.clone()),
            target_values: chart.bound.input.wanted.clone(),
            has_selector: chart.bound.has_selector(),
            depends_on: settings.depends_on.iter().map(|it| it.name.clone()).collect(),
            namespace_labels: settings.helm.namespace_labels.clone(),
            keep: settings.keeps_workload(),
            kept_kinds: settings.helm.keep.clone().unwrap_or_default(),
            max_uninstalls: release.max_uninstalls.as_deref().map(str::to_owned),
            ..BootstrapRelease::default()
        };
        InstalledRelease::of(chart.bound.unique_name(), &entry)
    };
    Installation {
        version: 1,
        chart: target.bootstrap_name().into(),
        releases: charts.iter().map(entry).collect(),
        removed: Arc::default(),
        record: Arc::default(),
    }
}
