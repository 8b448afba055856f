//! Finds the first stable revision of a Release. If `spec.rollout` was added together with an edit, only the tasks of its
//! Targets still know what runs.

use std::collections::BTreeMap;

use solar_api::{self as api, ReleaseRevisionSpec, RenderTaskSpec};

use super::roster::members;
use super::{installed, revision};
use crate::charts::layout;
use crate::discovery;
use crate::naming::hash::PayloadHash;
use crate::naming::identity;
use crate::naming::object::{Meta, ObjectName};
use crate::release::CachedRelease;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::newest_bootstrap;

/// The most Targets whose tasks are read. They stand for different charts.
const MAX_SAMPLES: usize = 32;

/// What the Targets of a Release have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Running {
    /// The most common revision of the Targets that lack the wanted one. The Release has lost its status.
    Revision(String),
    /// Charts without a revision, if any.
    Charts(Vec<Sample>),
}

/// The tasks of a Target that stands for all with the same release chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The task of its release chart.
    pub release: Meta,
    /// The task of its bootstrap chart.
    pub bootstrap: Meta,
    /// The hash of the values that the Release has for it now.
    pub wanted: PayloadHash,
    /// Whether its chart came from a revision, which is gone. So the Release had stages before, and was created again.
    pub had_stages: bool,
}

/// Returns what the Targets of `release` have. `wanted` is the revision of its spec.
pub fn running(cache: &Cache, release: &CachedRelease, wanted: &str) -> Running {
    let (mut revisions, mut samples) = (BTreeMap::<&str, usize>::new(), BTreeMap::new());
    for target in members(cache, &release.meta.name).into_iter().filter(|target| !target.suspended) {
        let name = &target.meta.name;
        let repository = layout::release_repository(&name.namespace, &release.meta.name);
        let Some(bootstrap) = newest_bootstrap(cache, name) else { continue };
        let Some(entry) = installed(cache, &release.meta.name, name) else { continue };
        if let Some(installed) = entry.revision.as_ref().filter(|it| revision::find(cache, it).is_some()) {
            *revisions.entry(revision::id_in(&installed.name)).or_default() += 1;
            continue;
        }
        let tasks = cache.render_tasks.by(&IndexKey::Owner(name.clone()));
        let tasks = tasks.filter(|task| task.coordinates.chart_path() == repository);
        // After a revert, the task of the highest generation is about to be deleted.
        let tag = entry.entry().tag;
        let newest = tasks.max_by_key(|task| {
            let own = &task.coordinates.tag;
            (**own == *tag, layout::parse_release_tag(own).map(|it| it.0))
        });
        if let Some(task) = newest {
            let wanted = release.content.values_for(&target.labels).0;
            let had_stages = entry.revision.is_some();
            let sample = || Sample {
                release: task.meta.clone(),
                bootstrap: bootstrap.meta.clone(),
                wanted,
                had_stages,
            };
            samples.entry((task.content, wanted)).or_insert_with(sample);
        }
    }
    revisions.remove(wanted);
    match revisions.into_iter().max_by_key(|(_, count)| *count) {
        Some((id, _)) => Running::Revision(id.to_owned()),
        None => Running::Charts(samples.into_values().take(MAX_SAMPLES).collect()),
    }
}

/// Returns the revision that yields the charts of the samples. `live` is the current spec of `release`. Each sample is
/// [`Sample::wanted`] with the specs of both tasks.
///
/// # Errors
/// If the charts differ in a way that the spec does not explain.
pub fn recover(
    cache: &Cache,
    release: &CachedRelease,
    mut live: ReleaseRevisionSpec,
    samples: &[(PayloadHash, &RenderTaskSpec, &RenderTaskSpec)],
) -> Result<ReleaseRevisionSpec, String> {
    let name = &release.meta.name;
    let charts: Vec<_> = samples
        .iter()
        .filter_map(|(wanted, task, bootstrap)| {
            let config = task.release.as_ref()?;
            let resources: BTreeMap<String, api::ResourceAccess> =
                config.input.resources.iter().map(|(name, it)| (name.clone(), it.access())).collect();
            let taken = bootstrap
                .bootstrap
                .as_ref()?
                .input
                .releases
                .values()
                .filter_map(|it| it.target_values.as_ref());
            let rules = taken.filter(|it| it.release == name.to_string()).flat_map(|it| it.rules.clone());
            let api::ReleaseConfig { input, target_namespace, settings, values: _, chart: _ } = config;
            let rest = (resources, &input.entrypoint, target_namespace, settings, rules.collect::<Vec<_>>());
            Some((PayloadHash::of_object(Some(&config.values)) == *wanted, &config.values, rest))
        })
        .collect();
    let Some((_, values, rest)) = charts.first() else { return Ok(live) };
    let has_live_values = charts.iter().all(|(is_wanted, ..)| *is_wanted);
    if charts.iter().any(|other| other.2 != *rest || !has_live_values && other.1 != *values) {
        return Err("The Targets run different charts, and this spec yields other ones, so no stable revision is known: \
                    go back to the spec without spec.rollout, wait until the Targets are ready, and then add only \
                    spec.rollout"
            .to_owned());
    }
    if !has_live_values {
        (live.values, live.overrides) = (Some((*values).clone()), Vec::new());
    }
    let (resources, entrypoint, namespace, settings, rules) = rest.clone();
    if (&resources, entrypoint) != (&live.resources, &live.entrypoint) {
        let running = samples.first().and_then(|(_, task, bootstrap)| chosen_version(task, bootstrap));
        let component = release.content.component_version.sibling(&*live.component_ref.name);
        let found = known_version(cache, &component, PayloadHash::of(&resources), entrypoint)
            .or_else(|| lost_version(cache, &component, running.filter(|_| live.chart.is_some())?));
        if let Some((version, _)) = &found {
            live.component_version_ref = version.reference_from(&name.namespace);
        }
        live.chart = live.chart.zip(found).map(|(chart, (_, version))| api::ChartSource { version, ..chart });
    }
    // The chart also has the defaults, which belong to the Target.
    let (mut settings, own) = (settings.clone(), &live.settings.helm);
    settings.never_adopts = false;
    settings.helm.release_name.take_if(|_| own.release_name.is_none());
    settings.helm.storage_namespace.take_if(|_| own.storage_namespace.is_none());
    let mut accounts = cache.grants.by(&IndexKey::From(name.namespace.clone())).filter_map(|it| it.account());
    if accounts.any(|it| Some(it) == settings.helm.service_account_name.as_deref()) {
        settings.helm.service_account_name.clone_from(&own.service_account_name);
    }
    let defaults = live.defaults.filter(|_| settings.helm.keep == release.content.settings().helm.keep);
    if defaults.is_some() {
        settings.helm.keep.clone_from(&own.keep);
    }
    Ok(ReleaseRevisionSpec {
        defaults,
        target_namespace: match &live.target_namespace {
            Some(named) if identity::is_same_namespace(named, namespace) => Some(named.clone()),
            _ => Some(namespace.clone()).filter(|it| !it.is_empty()),
        },
        values_from_target: rules,
        settings,
        resources,
        entrypoint: entrypoint.clone(),
        ..live
    })
}

/// Returns the name and the tag of the ComponentVersion of `component` with these resources.
fn known_version(
    cache: &Cache,
    component: &ObjectName,
    resources: PayloadHash,
    entrypoint: &api::Entrypoint,
) -> Option<(ObjectName, String)> {
    let mut versions = cache.component_versions.by(&IndexKey::Component(component.clone()));
    let found = versions.find(|it| it.resources == resources && it.entrypoint == *entrypoint)?;
    Some((found.meta.name.clone(), found.tag.to_string()))
}

/// The same for a `version` whose ComponentVersion was deleted with an earlier Release, and which the repository no longer
/// lists. The revision must still name it, or the Targets would forget which version they run.
fn lost_version(cache: &Cache, component: &ObjectName, version: &str) -> Option<(ObjectName, String)> {
    let names = discovery::names::version(&component.name, version, &component.name);
    let mut names = names.into_iter().map(|name| component.sibling(name));
    Some((names.find(|name| cache.component_versions.get(name).is_none())?, version.to_owned()))
}

/// Returns the version that `spec.chart` had chosen for the chart of `task`, as `bootstrap` records it.
fn chosen_version<'a>(task: &RenderTaskSpec, bootstrap: &'a RenderTaskSpec) -> Option<&'a str> {
    let mut entries = bootstrap.bootstrap.as_ref()?.input.releases.values();
    let entry = entries.find(|it| it.repository.ends_with(&format!("/{}", task.repository)))?;
    Some(entry.chart.as_deref()?.split_once(':')?.1)
}
