//! Reads from the registry what the earlier bootstrap charts of a cluster install.

use std::sync::Arc;

use bytes::Bytes;
use oci_registry::{
    Digest, Endpoint, MANIFEST_MEDIA_TYPE, Manifest, OciError, Reference, chart_layer,
    is_placeholder_manifest,
};
use solar_core::access::failed_check::FailedCheck;
use solar_core::access::host;
use solar_core::charts::layout;
use solar_core::naming::identity::Workload;
use solar_core::naming::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::render_artifact::Claim;
use solar_core::render_task::InstalledRelease;
use solar_core::targets::{self, CachedTarget, EarlierCharts, HistoryLookUp, Installation};
use solar_render::TargetKeys;
use solar_render::limits::MAX_CHART;

use super::app::App;
use super::error::failed_check;
use super::{access, bootstrap_tags, second_writer, signing};

/// What a tag among the bootstrap charts holds.
enum Tagged {
    /// Nothing that this program has made for a cluster: the tag is gone, or has the placeholder of a cleanup or a chart of SolAr.
    Nothing,
    /// Something that may say what the cluster runs, and why it cannot be read.
    Unreadable(&'static str),
    Chart(Manifest, Installation),
}

/// Looks up the charts of `target` and of its former names in `registry`. `up_to` comes from the step that asks for this look-up.
pub async fn look_up(
    app: Arc<App>,
    target: CachedTarget,
    registry: ObjectName,
    up_to: i64,
) -> Result<HistoryLookUp, FailedCheck> {
    let found = app.cache.read().registries.get(&registry).cloned();
    let registry = found.ok_or_else(|| format!("Registry {registry} does not exist"))?;
    // After an ordinary restart, the tasks already have the newest chart.
    let of_tasks = HistoryLookUp::of_own_tasks(&app.cache.read(), &target);
    let of_tasks = of_tasks.filter(|it| it.is_complete() && *it.chart == *target.bootstrap_name());
    let own =
        charts_of(&app, &target.meta.name, &registry, of_tasks.as_ref().map_or(0, |it| it.version)).await?;
    let mut former = Vec::new();
    let has_own = of_tasks.is_some()
        || own.installation.as_ref().is_some_and(|own| *own.chart == *target.bootstrap_name());
    for name in target.former_names.iter().filter(|_| !has_own) {
        former.push(charts_of(&app, name, &registry, 0).await?.installation);
    }
    let (address, cache) = (HistoryLookUp::address(&registry, &target.meta.name), app.cache.read());
    let mut found = HistoryLookUp::new(&cache, &target, address, up_to, own, former);
    found.mark_found(&cache, &target, app.clock.wall());
    Ok(found)
}

/// Returns the charts of `target`. Only a version above `after` is read.
async fn charts_of(
    app: &App,
    target: &ObjectName,
    registry: &CachedRegistry,
    after: i64,
) -> Result<EarlierCharts, FailedCheck> {
    let chart_path = layout::bootstrap_repository(target);
    let known = targets::known_version(&app.cache.read(), &target.namespace, &chart_path);
    let repository = registry.repository(&chart_path);
    let claim = || {
        let cache = app.cache.read();
        Claim::before_push(&cache, cache.targets.get(target)?, &registry.coordinates(&chart_path, ""))
    };
    let secret = registry.signing.as_ref().map(|secret| &secret.name);
    let (host, registry) = (&registry.hostname.host, &registry.meta.name);
    let endpoint = access::endpoint(app, "Target", &target.namespace, Some(registry), host, &repository);
    let endpoint =
        endpoint.await.map_err(|error| FailedCheck { blamed: error.cause(), ..error.to_string().into() })?;
    let failed = |error: OciError| FailedCheck {
        cause: access::with_advice(app, error.to_string(), &error, Some(registry)),
        blamed: access::cause_of(app, &error, Some(registry)),
        ..failed_check(&error)
    };
    let versions = bootstrap_tags::versions(app, &endpoint, &repository, known).await.map_err(failed)?;
    // The chart of a successor is no sign of a restore. This marks the Target as replaced, before it can take itself for outdated.
    if let Some(claim) = versions.existing.last().filter(|it| **it > after).and_then(|_| claim()) {
        // The check before the next push has the last word, and reports a failure.
        let _ =
            second_writer::verify(app, &app.patient_registry, &endpoint, &claim, Some(&versions.existing))
                .await;
    }
    let mut charts = EarlierCharts { highest: versions.highest, installation: None };
    for version in versions.existing.range(after + 1..).rev() {
        let tag = layout::bootstrap_tag(*version);
        let objection = match read(app, &endpoint, target, &repository, *version).await.map_err(failed)? {
            Tagged::Nothing => continue,
            Tagged::Unreadable(why) => format!(
                "{repository}:{tag} {why}, so it is unknown what the cluster runs: repair that chart. If it is foreign or \
                 lost, delete its tag"
            ),
            Tagged::Chart(manifest, installation) => {
                // The next chart repeats parts of this one, even the key for logins, so the controller must have written it.
                let is_trusted = match secret {
                    None => true,
                    Some(secret) => {
                        let keys = signing::keys(app, secret, target).await;
                        let keys = keys.map_err(|error| FailedCheck {
                            blamed: error.cause(),
                            ..error.to_string().into()
                        })?;
                        is_signed(app, &endpoint, &repository, &manifest, &keys).await.map_err(failed)?
                    }
                };
                if is_trusted {
                    charts.installation = Some(installation);
                    break;
                }
                format!(
                    "{repository}:{tag} is not signed with a key of Target {target}: delete that tag if it is foreign. If it \
                     is genuine, remove spec.signingSecretRef from Registry {registry} until the Target is ready"
                )
            }
        };
        if *version > HistoryLookUp::known_without_registry(&app.cache.read(), target) {
            return Err(objection.into());
        }
    }
    Ok(charts)
}

/// Returns whether the bootstrap chart at `tag` has a signature of `target`, or needs none. `None` if that cannot be read.
pub(in crate::actors) async fn is_trusted(
    app: &App,
    endpoint: &Endpoint,
    target: &CachedTarget,
    (repository, tag): (&str, &str),
) -> Option<bool> {
    let registry = app.cache.read().registries.get(&target.registry).cloned()?;
    let Some(secret) = &registry.signing else { return Some(true) };
    let keys = signing::keys(app, &secret.name, &target.meta.name).await.ok()?;
    let manifest = app.patient_registry.manifest(endpoint, repository, &Reference::tag(tag)).await.ok()??;
    is_signed(app, endpoint, repository, &manifest, &keys).await.ok()
}

/// Returns whether the repository has a signature of `manifest` by one of `keys`. Signing again gives the same bytes.
async fn is_signed(
    app: &App,
    endpoint: &Endpoint,
    repository: &str,
    manifest: &Manifest,
    keys: &TargetKeys,
) -> Result<bool, OciError> {
    for envelope in keys.sign(MANIFEST_MEDIA_TYPE, manifest.digest.as_str(), manifest.bytes.len()) {
        let stored =
            app.patient_registry.blob(endpoint, repository, &Digest::of(&envelope.jws), MAX_CHART).await?;
        if stored.is_some_and(|stored| stored == envelope.jws) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads a bootstrap chart of `target`. Charts of earlier templates need their release charts for that.
async fn read(
    app: &App,
    endpoint: &Endpoint,
    target: &ObjectName,
    repository: &str,
    version: i64,
) -> Result<Tagged, OciError> {
    let (manifest, tgz) = match pull(app, endpoint, repository, &layout::bootstrap_tag(version)).await? {
        Ok(chart) => chart,
        Err(other) => return Ok(other),
    };
    let Some((chart, record)) = solar_render::read_bootstrap(&tgz).zip(solar_render::read_record(&tgz))
    else {
        let is_foreign = solar_render::is_of_another_program(&tgz);
        return Ok(if is_foreign { Tagged::Nothing } else { Tagged::Unreadable("is damaged") });
    };
    let mut releases = Vec::new();
    for (name, release) in &chart.releases {
        let (_, charts) = host::split_repository(&release.repository);
        let is_own = layout::is_for_targets_in(&target.namespace, &charts);
        let mut release = InstalledRelease::of(name, release);
        if let Some(values) = record.target_values.get(name) {
            release.note_values(values, None);
        }
        if let Some(tag) = release.incomplete.clone().filter(|_| is_own)
            && let Ok((_, tgz)) = pull(app, endpoint, &charts, &tag).await?
            && let Some(content) = solar_render::read_release(&tgz)
            && let Some(workload) =
                Workload::parse(&format!("{}/{}/", content.component, content.target_namespace))
        {
            release.complete(workload);
        }
        releases.push(release);
    }
    let removed = record.removed.iter().map(Into::into).collect();
    let record = Arc::new(record.record);
    Ok(Tagged::Chart(manifest, Installation { version, chart: chart.name.into(), releases, removed, record }))
}

/// Returns the manifest and the packaged chart at a tag, or else what the tag holds.
async fn pull(
    app: &App,
    endpoint: &Endpoint,
    repository: &str,
    tag: &str,
) -> Result<Result<(Manifest, Bytes), Tagged>, OciError> {
    let pulled = async {
        let manifest = app.patient_registry.manifest(endpoint, repository, &Reference::tag(tag)).await?;
        let Some(manifest) = manifest.filter(|it| !is_placeholder_manifest(&it.bytes)) else {
            return Ok(Err(Tagged::Nothing));
        };
        let Some((layer, _)) = chart_layer(&manifest.bytes).filter(|(_, size)| *size <= MAX_CHART as u64)
        else {
            return Ok(Err(Tagged::Unreadable("is no Helm chart, or is too large")));
        };
        let tgz = app.patient_registry.blob(endpoint, repository, &layer, MAX_CHART).await?;
        Ok(tgz.map(|tgz| (manifest, tgz)).ok_or(Tagged::Unreadable("has lost its content")))
    };
    let refused = Tagged::Unreadable("may not be pulled with the Registry's push Secret");
    pulled
        .await
        .or_else(|error: OciError| if error.is_unauthorized() { Ok(Err(refused)) } else { Err(error) })
}
