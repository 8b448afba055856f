//! The specs of the RenderTasks that a Target creates.

use solar_api as api;

use crate::access::hostname;
use crate::charts::coordinates::Coordinates;
use crate::charts::{content, values};
use crate::naming::object::ObjectName;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::plan::{NewBootstrapTask, NewReleaseTask};

/// An object has changed since the decision, so the task cannot be created. The change wakes the Target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutdatedInput(pub ObjectName);

/// Builds the spec of the task for a release chart.
///
/// `release` and `version` are the objects of the revisions that `order` names; `plain_http` is that of the render registry.
pub fn release_task(
    target: &CachedTarget,
    order: &NewReleaseTask,
    release: &api::Release,
    version: &api::ComponentVersion,
    plain_http: bool,
) -> Result<api::RenderTaskSpec, OutdatedInput> {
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
        target_namespace: order.target_namespace.clone(),
        values: values::merged_at(&release.spec, &order.overrides),
        settings: (*order.settings).clone(),
    };
    let spec = api::RenderTaskSpec {
        type_: api::RenderTaskType::Release,
        release: Some(config),
        ..common(target, &order.coordinates, &order.registry, plain_http)
    };
    if !content::tag_matches_content(&spec) {
        return Err(OutdatedInput(order.release.clone()));
    }
    Ok(spec)
}

/// Builds the spec of the task for a bootstrap chart. `userdata` is that of the Target; `plain_http` is that of the render
/// registry.
pub fn bootstrap_task(
    target: &CachedTarget,
    order: &NewBootstrapTask,
    userdata: api::JsonObject,
    plain_http: bool,
) -> Result<api::RenderTaskSpec, OutdatedInput> {
    if crate::naming::hash::PayloadHash::of_object(Some(&userdata)) != target.userdata {
        return Err(OutdatedInput(target.meta.name.clone()));
    }
    let mut input = api::BootstrapInput {
        releases: order.releases.clone(),
        releases_hash: None,
        userdata,
        removed: order.removed.clone(),
        held: order.held.clone(),
        record: (*order.record).clone(),
    };
    input.releases_hash = Some(input.hash_of_releases());
    Ok(api::RenderTaskSpec {
        bootstrap: Some(api::BootstrapConfig { chart: order.chart.clone(), input }),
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
