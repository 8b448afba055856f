//! The specs of the RenderTasks that a Target creates.

use serde_json::Value;
use solar_api as api;

use super::cached::CachedTarget;
use super::plan::{NewBootstrapTask, NewReleaseTask};
use crate::coordinates::Coordinates;
use crate::object::ObjectName;
use crate::{content, hostname};

/// The deepest nesting of maps and lists in a task's spec. JSON parsers refuse deeper ones, so the API server's
/// response could not be read.
pub const MAX_NESTING: usize = 120;

/// Why a task cannot be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SpecError {
    /// An object has changed since the decision. Its change wakes the Target.
    Outdated(ObjectName),
    /// The spec would nest deeper than [`MAX_NESTING`].
    TooDeep,
}

/// Builds the spec of the task for a release chart.
///
/// `release` and `version` are the objects of the revisions that `order` names; `plain_http` is that of the render registry.
pub fn release_task(
    target: &CachedTarget,
    order: &NewReleaseTask,
    release: &api::Release,
    version: &api::ComponentVersion,
    plain_http: bool,
) -> Result<api::RenderTaskSpec, SpecError> {
    let resources = version.spec.resources.iter().map(|(name, access)| {
        let pull = order.pull_secrets.get(&*hostname::address(&access.repository)).and_then(Option::as_ref);
        let resource = api::ResolvedResourceAccess {
            pull_options: pull.and_then(|pull| pull.options.clone()),
            ..api::ResolvedResourceAccess::new(access.clone(), pull.and_then(|pull| pull.secret.clone()))
        };
        (name.clone(), resource)
    });
    let config = api::ReleaseConfig {
        chart: order.chart.clone(),
        input: api::ReleaseInput {
            component: api::LocalReference { name: order.component.clone() },
            resources: resources.collect(),
            entrypoint: version.spec.entrypoint.clone(),
        },
        target_namespace: release.spec.target_namespace.clone().unwrap_or_default(),
        values: release.spec.values.clone().unwrap_or_default(),
    };
    let spec = api::RenderTaskSpec {
        type_: api::RenderTaskType::Release,
        release: Some(config),
        ..common(target, &order.coordinates, &order.registry, plain_http)
    };
    if !content::tag_matches_content(&spec) {
        return Err(SpecError::Outdated(order.release.clone()));
    }
    not_too_deep(spec)
}

/// Builds the spec of the task for a bootstrap chart. `userdata` is that of the Target; `plain_http` is that of the render
/// registry.
pub fn bootstrap_task(
    target: &CachedTarget,
    order: &NewBootstrapTask,
    userdata: api::JsonObject,
    plain_http: bool,
) -> Result<api::RenderTaskSpec, SpecError> {
    if crate::hash::PayloadHash::of_object(Some(&userdata)) != target.userdata {
        return Err(SpecError::Outdated(target.meta.name.clone()));
    }
    let config = api::BootstrapConfig {
        chart: order.chart.clone(),
        input: api::BootstrapInput { releases: order.releases.clone(), userdata },
    };
    not_too_deep(api::RenderTaskSpec {
        bootstrap: Some(config),
        ..common(target, &order.coordinates, &order.registry, plain_http)
    })
}

/// The spec of a bootstrap task without its configuration.
fn common(
    target: &CachedTarget,
    coordinates: &Coordinates,
    registry: &ObjectName,
    plain_http: bool,
) -> api::RenderTaskSpec {
    let name = &target.meta.name;
    api::RenderTaskSpec {
        type_: api::RenderTaskType::Bootstrap,
        release: None,
        bootstrap: None,
        repository: coordinates.repository.to_string(),
        tag: coordinates.tag.to_string(),
        base_url: coordinates.base_url.to_string(),
        registry_ref: Some(registry.reference_from(&name.namespace)),
        push_secret_ref: None,
        plain_http,
        failed_job_ttl: None,
        owner_kind: "Target".to_owned(),
        owner_name: name.name.to_string(),
        owner_namespace: name.namespace.to_string(),
    }
}

fn not_too_deep(spec: api::RenderTaskSpec) -> Result<api::RenderTaskSpec, SpecError> {
    // The rest of the spec is flat. The numbers count the payload and the maps around it.
    let values = spec.release.iter().map(|release| (&release.values, 3));
    let userdata = spec.bootstrap.iter().map(|bootstrap| (&bootstrap.input.userdata, 4));
    let mut payloads = values.chain(userdata);
    let is_too_deep = payloads
        .any(|(payload, around)| payload.values().any(|value| nests_deeper(value, MAX_NESTING - around)));
    if is_too_deep { Err(SpecError::TooDeep) } else { Ok(spec) }
}

/// Returns whether `value` has more than `levels` maps and lists inside each other.
fn nests_deeper(value: &Value, levels: usize) -> bool {
    match value {
        Value::Array(items) => levels == 0 || items.iter().any(|value| nests_deeper(value, levels - 1)),
        Value::Object(fields) => levels == 0 || fields.values().any(|value| nests_deeper(value, levels - 1)),
        _ => false,
    }
}
