//! Reads the objects of Flux.

use std::collections::BTreeMap;

use kube::Client;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, ListParams};
use serde_json::Value;
use solar_api::TargetReportSpec;
use solar_report::{Flux, report, without_flux};

use crate::adapters::kubernetes::Problem;

/// Objects per page. HelmReleases are large, and only a small part of each is kept.
pub(super) const PAGE: u32 = 20;

pub(super) fn helm_releases() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("helm.toolkit.fluxcd.io", "v2", "HelmRelease"))
}

pub(super) fn oci_repositories() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("source.toolkit.fluxcd.io", "v1", "OCIRepository"))
}

/// Returns the name of an object, and the part of it that is kept.
pub(super) fn entry<T: for<'a> From<&'a Value>>(object: DynamicObject) -> (String, T) {
    let DynamicObject { metadata, mut data, .. } = object;
    let name = metadata.name.clone().unwrap_or_default();
    data["metadata"] = serde_json::to_value(metadata).unwrap_or_default();
    (name, T::from(&data))
}

/// Returns the report of a cluster that lacks the kinds of Flux.
pub(super) fn missing() -> TargetReportSpec {
    without_flux("Flux is not installed, or is older than 2.6")
}

/// Reads the report of a cluster once, without its time.
///
/// # Errors
/// If the objects cannot be listed.
pub async fn read(client: &Client, namespace: &str) -> Result<TargetReportSpec, Problem> {
    let listed = async {
        // In this order, a source is at least as new as the chart that contains it.
        let releases = list(client, namespace, helm_releases()).await?;
        Ok((releases, list(client, namespace, oci_repositories()).await?))
    };
    match listed.await {
        Ok((releases, sources)) => Ok(report(Flux { releases: &releases, sources: &sources })),
        Err(Problem::NotFound) => Ok(missing()),
        Err(problem) => Err(problem),
    }
}

async fn list<T>(
    client: &Client,
    namespace: &str,
    resource: ApiResource,
) -> Result<BTreeMap<String, T>, Problem>
where
    T: for<'a> From<&'a Value>,
{
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &resource);
    let (mut objects, mut params) = (BTreeMap::new(), ListParams::default().limit(PAGE));
    loop {
        let page = api.list(&params).await.map_err(super::problem)?;
        objects.extend(page.items.into_iter().map(entry));
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params = params.continue_token(&token),
            None => return Ok(objects),
        }
    }
}
