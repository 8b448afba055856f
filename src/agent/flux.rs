//! Reads the objects of Flux, and asks it to reconcile them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};
use solar_api::TargetReportSpec;
use solar_explain::NO_FLUX;
use solar_fleet::{dynamic_api, list_pages};
use solar_report::{Checks, Flux, WorkloadKind, Workloads, report, report_with_health, without_flux};

use super::resources::Reader;
use super::{Agent, workloads};
use crate::adapters::kubernetes::Problem;

/// Objects per page. HelmReleases are large, and only a small part of each is kept.
pub(super) const PAGE: u32 = 20;

pub(crate) fn helm_releases() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("helm.toolkit.fluxcd.io", "v2", "HelmRelease"))
}

pub(crate) fn oci_repositories() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("source.toolkit.fluxcd.io", "v1", "OCIRepository"))
}

/// Sets these `annotations` of an object to the current time, as `flux reconcile` does.
pub(super) async fn request(
    agent: &Agent,
    resource: &ApiResource,
    name: &str,
    annotations: &[&str],
) -> Result<(), String> {
    annotate(agent, resource, name, annotations, &agent.clock.wall_exact().to_string()).await
}

/// Sets these `annotations` of an object to `value`.
pub(super) async fn annotate(
    agent: &Agent,
    resource: &ApiResource,
    name: &str,
    annotations: &[&str],
    value: &str,
) -> Result<(), String> {
    let api: Api<DynamicObject> =
        dynamic_api((agent.cluster)().await?, Some(&agent.flux_namespace), resource);
    let annotations: BTreeMap<_, _> = annotations.iter().map(|key| (key, value)).collect();
    let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
    let patched = api.patch(name, &PatchParams::default(), &patch).await;
    patched.map(drop).map_err(|error| Problem::from(error).to_string())
}

/// Returns the name of an object in a list of `namespace`, or its `NAMESPACE/NAME` in a list of all namespaces. A node has no
/// namespace.
pub(super) fn key(object: &DynamicObject, namespace: Option<&str>) -> String {
    match object.namespace().filter(|_| namespace.is_none()) {
        Some(own) => format!("{own}/{}", object.name_any()),
        None => object.name_any(),
    }
}

/// Returns the key of an object, and the part of it that is kept.
pub(super) fn entry<T: for<'a> From<&'a Value>>(
    object: DynamicObject,
    namespace: Option<&str>,
) -> (String, T) {
    let key = key(&object, namespace);
    let DynamicObject { metadata, mut data, .. } = object;
    data["metadata"] = serde_json::to_value(metadata).unwrap_or_default();
    (key, T::from(&data))
}

/// Returns the report of a cluster that lacks the kinds of Flux.
pub(super) fn missing() -> TargetReportSpec {
    without_flux(NO_FLUX)
}

/// Reads the report of a cluster, without its time. It continues what earlier calls have `found`, such as restarts.
///
/// # Errors
/// If the objects cannot be listed.
pub async fn read(
    client: &Client,
    namespace: &str,
    found: &mut Workloads,
    now: Timestamp,
) -> Result<TargetReportSpec, Problem> {
    let listed = async {
        // In this order, a source or a workload is at least as new as the chart that contains it.
        let releases = list(client, Some(namespace), helm_releases(), ListParams::default()).await?;
        Ok((releases, list(client, Some(namespace), oci_repositories(), ListParams::default()).await?))
    };
    let (releases, sources) = match listed.await {
        Err(Problem::NotFound) => return Ok(missing()),
        listed => listed?,
    };
    let flux = Flux { releases: &releases, sources: &sources };
    for &kind in WorkloadKind::ALL {
        let params = ListParams::default().labels(&workloads::selector(namespace));
        match list(client, None, workloads::resource(kind), params).await {
            Err(problem) if workloads::is_refusal(&problem) => return Ok(report(flux)),
            listed => found.list(kind, listed?, now),
        }
    }
    match list(client, None, workloads::nodes(), ListParams::default()).await {
        Err(problem) if workloads::is_refusal(&problem) => found.forget_nodes(now),
        listed => found.list_nodes(&listed?, now),
    }
    let checks = Checks::of(&releases);
    let outcomes = Reader::default().read(Some(client), &checks).await;
    found.set_checked(checks, outcomes, now);
    match list(client, None, workloads::pods(), ListParams::default()).await {
        Err(problem) if workloads::is_refusal(&problem) => found.forget_pods(now),
        listed => found.list_pods(listed?, now),
    }
    Ok(report_with_health(flux, found, now).0)
}

async fn list<T>(
    client: &Client,
    namespace: Option<&str>,
    resource: ApiResource,
    params: ListParams,
) -> Result<BTreeMap<String, T>, Problem>
where
    T: for<'a> From<&'a Value>,
{
    let api: Api<DynamicObject> = dynamic_api(client.clone(), namespace, &resource);
    let mut objects = BTreeMap::new();
    let found = |object| objects.extend([entry(object, namespace)]);
    list_pages(&api, params.limit(PAGE), found).await.map_err(super::problem)?;
    Ok(objects)
}
