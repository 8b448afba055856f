//! Pushes the charts that the registry lacks. No tag ever moves.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use oci_registry::{Artifact, Endpoint, OciError, Reference, RegistryClient};
use solar_build::{Chart, Object, Package};
use solar_core::access::host;
use solar_core::access::hostname::Hostname;
use solar_registries::Registries;
use solar_render::limits::MAX_CHART;
use solar_terminal::progress::Progress;
use tokio_util::sync::CancellationToken;

/// What has become of a chart.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pushed {
    Now,
    Earlier,
    /// Its tag names something else.
    Taken,
}

/// Returns how many charts the `objects` have, and how many of them were new.
pub(super) fn all(
    registries: &Registries,
    (prefix, plain_http): (&Hostname, bool),
    objects: &[Object],
    cancel: &CancellationToken,
) -> Result<(usize, usize), String> {
    let charts = objects.iter().filter_map(|object| Some((object.addressed_chart()?, &object.file)));
    let charts: BTreeMap<_, _> =
        charts.map(|((chart, url), file)| ((url, &chart.package.version), (chart, url, file))).collect();
    let charts: Vec<_> = charts.into_values().collect();
    let (client, progress, done) =
        (registries.client.for_push(), Progress::counting("Pushing", charts.len()), AtomicUsize::new(0));
    let results = registries.for_each(&charts, async |(Chart { package, .. }, url, file)| {
        let (_, repository) = host::split_repository(url);
        let endpoint = registries.endpoint(&prefix.host, &repository, plain_http)?;
        let pushed = cancel.run_until_cancelled(push(&client, &endpoint, &repository, package)).await.ok_or("interrupted")?;
        progress.count(done.fetch_add(1, Ordering::Relaxed) + 1);
        match pushed.map_err(|error| format!("{file}: cannot push its chart: {}", explain(registries, &error)))? {
            Pushed::Taken => Err(format!(
                "{file}: version {} in {}/{repository} has another content than its name says: find out who has replaced it, \
                 delete that tag, and build again",
                package.version, prefix.host
            )),
            pushed => Ok(pushed),
        }
    });
    progress.finish();
    Ok((charts.len(), results?.into_iter().filter(|it| *it == Pushed::Now).count()))
}

fn explain(registries: &Registries, error: &OciError) -> String {
    if solar_registries::lacks_tls(error) {
        return format!("{error}. If the registry has no TLS, add --plain-http");
    }
    registries.explain(error)
}

async fn push(
    client: &RegistryClient,
    endpoint: &Endpoint,
    repository: &str,
    package: &Package,
) -> Result<Pushed, OciError> {
    let annotations = [("title", &package.name), ("version", &package.version)];
    let annotations =
        annotations.map(|(key, text)| (format!("org.opencontainers.image.{key}"), text.clone()));
    let artifact = Artifact::chart(package.config.clone(), package.tgz.clone(), &annotations.into());
    let tag = package.version.replace('+', "_");
    let digest = match client.head(endpoint, repository, &Reference::tag(&tag)).await? {
        None => return client.push(endpoint, repository, &tag, &artifact).await.map(|_| Pushed::Now),
        Some(digest) if digest == *artifact.digest() => return Ok(Pushed::Earlier),
        Some(digest) => digest,
    };
    // Another version of this program may have compressed the same files differently.
    let manifest = client.manifest(endpoint, repository, &Reference::Digest(digest)).await?;
    let Some((layer, _)) = manifest.and_then(|it| oci_registry::chart_layer(&it.bytes)) else {
        return Ok(Pushed::Taken);
    };
    let theirs = client
        .blob(endpoint, repository, &layer, MAX_CHART)
        .await?
        .and_then(|it| solar_render::unpack(&it).ok());
    let is_same = theirs.is_some() && theirs == solar_render::unpack(&package.tgz).ok();
    Ok(if is_same { Pushed::Earlier } else { Pushed::Taken })
}
