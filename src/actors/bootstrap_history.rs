//! Reads from the registry what the earlier bootstrap charts of a cluster install.

use std::sync::Arc;

use bytes::Bytes;
use oci_registry::{Endpoint, OciError, Reference, chart_layer};
use solar_core::backoff::FailedCheck;
use solar_core::identity::Workload;
use solar_core::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::render_task::InstalledRelease;
use solar_core::target::{self, CachedTarget, EarlierCharts, HistoryLookUp, Installation};
use solar_core::{host, layout};
use solar_render::limits::MAX_CHART;

use super::app::App;
use super::error::failed_check;
use super::{access, bootstrap_tags};

/// How many of the newest tags are tried. A tag may be gone by now, or hold the placeholder of a cleanup.
const ATTEMPTS: usize = 3;

/// Looks up the charts of `target` and of its former names in `registry`. `up_to` is that of the step.
pub async fn look_up(
    app: Arc<App>,
    target: CachedTarget,
    registry: ObjectName,
    up_to: i64,
) -> Result<HistoryLookUp, FailedCheck> {
    let found = app.cache.read().registries.get(&registry).cloned();
    let registry = found.ok_or_else(|| format!("Registry {registry} does not exist"))?;
    let own = charts_of(&app, &target.meta.name, &registry).await?;
    let mut former = Vec::new();
    let has_own = own.installation.as_ref().is_some_and(|own| *own.chart == *target.bootstrap_name());
    for name in target.former_names.iter().filter(|_| !has_own) {
        former.push(charts_of(&app, name, &registry).await?.installation);
    }
    let address = HistoryLookUp::address(&registry, &target.meta.name);
    Ok(HistoryLookUp::new(&app.cache.read(), &target, address, up_to, own, former))
}

async fn charts_of(
    app: &App,
    target: &ObjectName,
    registry: &CachedRegistry,
) -> Result<EarlierCharts, FailedCheck> {
    let chart_path = layout::bootstrap_repository(target);
    let known = target::known_version(&app.cache.read(), &target.namespace, &chart_path);
    let repository = registry.repository(&chart_path);
    let (host, registry) = (&registry.hostname.host, &registry.meta.name);
    let endpoint = access::endpoint(app, "Target", &target.namespace, Some(registry), host, &repository);
    let endpoint =
        endpoint.await.map_err(|error| FailedCheck { blamed: error.cause(), ..error.to_string().into() })?;
    let charts = async {
        let versions = bootstrap_tags::versions(app, &endpoint, &repository, known).await?;
        let mut installation = None;
        for version in versions.existing.iter().rev().take(ATTEMPTS) {
            installation = read(app, &endpoint, target, &repository, *version).await?;
            if installation.is_some() {
                break;
            }
        }
        Ok(EarlierCharts { highest: versions.highest, installation })
    };
    charts.await.map_err(|error: OciError| FailedCheck {
        cause: access::with_advice(app, error.to_string(), &error, Some(registry)),
        blamed: access::cause_of(app, &error, Some(registry)),
        ..failed_check(&error)
    })
}

/// Returns the record in a bootstrap chart of `target`. Charts of earlier templates need their release charts for it.
async fn read(
    app: &App,
    endpoint: &Endpoint,
    target: &ObjectName,
    repository: &str,
    version: i64,
) -> Result<Option<Installation>, OciError> {
    let chart = pull(app, endpoint, repository, &layout::bootstrap_tag(version)).await?;
    let Some(chart) = chart.and_then(|tgz| solar_render::read_bootstrap(&tgz)) else { return Ok(None) };
    let mut releases = Vec::new();
    for (name, release) in &chart.releases {
        let (_, charts) = host::split_repository(&release.repository);
        let is_own = layout::is_for_targets_in(&target.namespace, &charts);
        let mut release = InstalledRelease::of(name, release);
        if let Some(tag) = release.incomplete.clone().filter(|_| is_own)
            && let Some(tgz) = pull(app, endpoint, &charts, &tag).await?
            && let Some(content) = solar_render::read_release(&tgz)
            && let Some(workload) =
                Workload::parse(&format!("{}/{}/", content.component, content.target_namespace))
        {
            release.complete(workload);
        }
        releases.push(release);
    }
    Ok(Some(Installation { version, chart: chart.name.into(), releases }))
}

/// Returns the packaged chart at a tag, or `None` if there is none that this account may read.
async fn pull(
    app: &App,
    endpoint: &Endpoint,
    repository: &str,
    tag: &str,
) -> Result<Option<Bytes>, OciError> {
    let pulled = async {
        let manifest = app.registry.manifest(endpoint, repository, &Reference::tag(tag)).await?;
        let layer = manifest.and_then(|manifest| chart_layer(&manifest.bytes));
        match layer.filter(|(_, size)| *size <= MAX_CHART as u64) {
            Some((layer, _)) => app.registry.blob(endpoint, repository, &layer, MAX_CHART).await,
            None => Ok(None),
        }
    };
    pulled.await.or_else(|error: OciError| if error.is_unauthorized() { Ok(None) } else { Err(error) })
}
