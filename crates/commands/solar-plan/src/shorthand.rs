//! What the controller would make of `spec.chart` and `spec.targetSelector` of a Release.

use std::collections::BTreeMap;

use jiff::Timestamp;
use solar_api as api;
use solar_core::access::host;
use solar_core::access::hostname::Hostname;
use solar_core::component_version::CachedComponentVersion;
use solar_core::naming::object::ObjectName;
use solar_core::release::shorthand::{self, Chart};
use solar_core::release::{self, CachedRelease, Lookup, versions};
use solar_core::rollout::Roster;
use solar_core::store::cache::Cache;
use solar_core::{discovery, profile, registry};

/// Brings the Profile of `release` in line with its selector, and returns the Release with its version. If the plan
/// `looks_up` versions, a range that the controller has yet to look up stays open.
pub(super) fn expand(
    cache: &mut Cache,
    profiles: &mut BTreeMap<ObjectName, api::Profile>,
    release: CachedRelease,
    looks_up: bool,
    now: Timestamp,
) -> CachedRelease {
    let name = shorthand::profile_name(&release.meta.name);
    match (shorthand::profile(&release), profiles.get_mut(&name)) {
        (Some(wanted), Some(stored)) if wanted.spec != stored.spec => {
            stored.spec = wanted.spec;
            stored.metadata.generation = stored.metadata.generation.map(|generation| generation + 1);
        }
        (Some(mut wanted), None) => {
            (wanted.metadata.uid, wanted.metadata.generation) = (Some(format!("Profile {name}")), Some(1));
            profiles.insert(name, wanted);
        }
        (None, Some(stored)) => {
            stored.metadata.deletion_timestamp.clone_from(&stored.metadata.creation_timestamp);
        }
        _ => {}
    }
    let release = release::as_requested(cache, &release, &Roster::default(), now).unwrap_or(release);
    let Some(chart) = release.chart.as_deref() else { return release };
    let chosen = versions::choose(cache, &release, chart).map_or_else(|why| why.likely, Some);
    let is_open = looks_up && Lookup::of(cache, chart) == Lookup::Pending;
    if is_open && chosen.as_ref().is_none_or(|it| *it.tag != *chart.source.version) {
        let assumed = assume(cache, &release, chart);
        return release.with_version(&assumed);
    }
    let chosen = chosen.map(|it| it.meta.name.clone()).or_else(|| release.version().cloned());
    let chosen = chosen.unwrap_or_else(|| assume(cache, &release, chart));
    release.with_version(&chosen)
}

/// Returns why the version of `release` may be another one than the plan shows.
pub(super) fn doubt(cache: &Cache, release: &CachedRelease, looks_up: bool) -> Option<String> {
    let (name, chart) = (&release.meta.name, release.chart.as_deref()?);
    let range = &chart.source.version;
    // `build` pushes the version of a folder before its Release is applied.
    let is_named = cache.component_versions.get(release.version()?).is_some_and(|it| *it.tag == **range)
        || discovery::version(range).is_some_and(|it| discovery::names_content(&it));
    let copies = cache.components.get(&chart.component).and_then(|it| it.helm_repository.as_ref());
    if copies.is_some_and(|it| it.copy_to != chart.source.copy_to) {
        return Some(format!(
            "Release {name}: its Targets may get the chart from another Registry, because of chart.copyTo"
        ));
    }
    match Lookup::of(cache, chart) {
        _ if is_named => None,
        Lookup::Pending if looks_up => None,
        Lookup::Pending => Some(format!(
            "Release {name}: {range} has not been looked up at {}, so its Targets may get a version that this plan \
             does not show. Add --render to look it up",
            chart.source.url
        )),
        Lookup::Failed(cause) => Some(format!(
            "Release {name}: a newer version may exist, because the last lookup has failed: {cause}"
        )),
        Lookup::Done | Lookup::Unusable { .. } | Lookup::NoMatch { .. } => None,
    }
}

/// Adds a version for a chart that the controller has yet to look up, and returns its name.
fn assume(cache: &mut Cache, release: &CachedRelease, chart: &Chart) -> ObjectName {
    let (source, namespace) = (&chart.source, &release.meta.name.namespace);
    let of_folder = release
        .unique_name
        .as_deref()
        .and_then(|it| solar_build::flat_chart_name(&source.url, namespace, it));
    let chart_name = of_folder.unwrap_or_else(|| chart.name());
    let mut name = chart.component.sibling(format!("{chart_name} {}", source.version));
    // Several Releases may have charts with one name and version.
    if cache.component_versions.get(&name).is_some_and(|it| it.component != chart.component) {
        name = name.sibling(format!("{} of {}", name.name, chart.component.name));
    }
    let helm = api::HelmResource {
        name: chart_name.to_owned(),
        version: source.version.clone(),
        ..Default::default()
    };
    let resource =
        api::ResourceAccess { repository: source.url.clone(), helm: Some(helm), ..Default::default() };
    let revision = api::ReleaseRevisionSpec {
        component_ref: api::LocalReference { name: chart.component.name.to_string() },
        resources: [("chart".to_owned(), resource)].into(),
        entrypoint: api::Entrypoint { resource_name: "chart".to_owned(), ..Default::default() },
        ..Default::default()
    };
    let mut version = api::ComponentVersion::new(&name.name, revision.component_version());
    version.metadata.namespace = Some(name.namespace.to_string());
    cache.insert(CachedComponentVersion::from(&version));
    name
}

/// Returns why the selector of `release` would unbind no Target.
pub(super) fn mistake(cache: &Cache, release: &CachedRelease) -> Option<String> {
    let stuck = shorthand::stored_profile(cache, &release.meta.name).filter(|it| !profile::unbinds(it))?;
    stuck.status.get().conditions.into_iter().find(|it| it.type_ == "Ready").map(|it| it.message)
}

/// Returns a sentence if no Registry serves the chart of the Release `name`. The controller looks up no version without one.
pub(super) fn unserved(cache: &Cache, name: &ObjectName, source: &api::ChartSource) -> Option<String> {
    let spec = Chart::new(name, source)
        .component_spec()
        .ok()
        .filter(|_| !source.url.starts_with(solar_build::NO_PREFIX))?;
    let (namespace, address) = (&name.namespace, Hostname::parse(&spec.registry).host);
    let repository = match spec.helm_repository {
        Some(index) => host::split_repository(&index.url).1.to_lowercase(),
        None => spec.repository,
    };
    registry::serving(cache, namespace, &address, &repository).is_none().then(|| {
        format!(
            "Release {name}: no Registry in namespace {namespace} serves spec.chart.url: create one with the hostname \
             {address}"
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_address_needs_a_registry_in_the_namespace_of_its_release() {
        let stored = json!({
            "metadata": { "namespace": "fleet", "name": "charts" },
            "spec": { "hostname": "r.example/charts" },
        });
        let mut cache = Cache::default();
        cache.insert(registry::CachedRegistry::from(
            &serde_json::from_value::<api::Registry>(stored).unwrap(),
        ));
        for (namespace, url, chart, is_served) in [
            ("fleet", "oci://r.example/charts/web", None, true),
            ("fleet", "https://r.example/charts", Some("web"), true),
            ("fleet", "oci://r.example/other/web", None, false),
            ("fleet", "https://other.example/charts", Some("web"), false),
            ("shop", "oci://r.example/charts/web", None, false),
        ] {
            let source =
                serde_json::from_value(json!({ "url": url, "name": chart, "version": "1.x" })).unwrap();
            let said = unserved(&cache, &ObjectName::new(namespace, "web"), &source);
            assert_eq!(said.is_none(), is_served, "{namespace} {url}: {said:?}");
        }
    }
}
