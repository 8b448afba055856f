//! Reads what the checks need. What the user may not read stays unknown.

use std::cell::RefCell;
use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use solar_api::names::SET_LABEL;
use solar_cluster::unreachable;
use solar_core::naming::object::ObjectName;
use solar_explain::{Gap, Snapshot};
use solar_fleet::{Problem, Raw, Source};

use super::checks::{Controller, Facts};
use super::{monitoring, suspensions};

const KINDS: [&str; 6] =
    ["Target", "TargetReport", "Release", "ReleaseBinding", "ReferenceGrant", "Registry"];

/// Reads the facts about `namespace`, or about all namespaces.
///
/// # Errors
/// If the API server at `url` cannot be reached, or there is nothing to check.
pub async fn facts(
    client: &Client,
    url: &str,
    namespace: Option<&str>,
    now: Timestamp,
) -> Result<Facts, String> {
    let (source, without_defaults) = (Source::new(client.clone(), namespace), RefCell::new(Vec::new()));
    let (applied_namespaces, suspended_outside_git) =
        (RefCell::new(BTreeSet::new()), RefCell::new(Vec::new()));
    // The cache only has the effects of `spec.defaults` and not all metadata, so these facts are noted while the objects are listed.
    let note = |kind, raw: &Raw| {
        if kind == "Target" && raw.parse().is_ok_and(|it| suspensions::is_outside_git(&it)) {
            suspended_outside_git.borrow_mut().push(raw.name());
        }
        let Some(Ok(release)) = (kind == "Release").then(|| raw.parse::<solar_api::Release>()) else {
            return;
        };
        if release.spec.defaults.is_none() {
            without_defaults.borrow_mut().push(raw.name());
        }
        if release.labels().contains_key(SET_LABEL) {
            applied_namespaces.borrow_mut().extend(release.namespace());
        }
    };
    let ((), controllers, reads_crds, monitoring) = tokio::join!(biased; source.list(&KINDS, note), controllers(client), reads_crds(client), monitoring::read(client));
    if let Some(Err(Gap::Unreachable(why))) = source.snapshot().listing("Target") {
        return Err(unreachable(url, why));
    }
    // Fails if there is nothing to check, because `doctor` would otherwise exit with 0.
    let gap = |kind| match source.snapshot().listing(kind)? {
        Ok(()) | Err(Gap::Undefined) => None,
        Err(gap) => Some(gap.describe(kind)),
    };
    if let (Some(why), Some(_)) = (gap("Target"), gap("Release")) {
        return Err(format!("{why}: name a namespace that you may read with --namespace"));
    }
    let is_empty = |it: &Snapshot| {
        KINDS.iter().all(|kind| it.listing(kind) == Some(&Ok(())))
            && it.states.is_empty()
            && it.cache.releases.is_empty()
    };
    // All checks would pass for a misspelt name.
    if let Some(namespace) = namespace.filter(|_| is_empty(&source.snapshot())) {
        return Err(format!("the namespace {namespace} has no Targets and no Releases: correct --namespace"));
    }
    source.check(now).await;
    Ok(Facts {
        snapshot: source.into_snapshot(),
        without_defaults: without_defaults.into_inner(),
        applied_namespaces: applied_namespaces.into_inner(),
        suspended_outside_git: suspended_outside_git.into_inner(),
        controllers,
        reads_crds,
        monitoring,
        now,
    })
}

/// Returns the images of the controller's Deployments in all namespaces.
///
/// # Errors
/// If Deployments cannot be listed.
pub async fn controller_images(client: &Client) -> Result<BTreeSet<String>, String> {
    Ok(controllers(client).await?.into_iter().filter_map(|it| it.image).collect())
}

async fn controllers(client: &Client) -> Result<Vec<Controller>, String> {
    let labelled = ListParams::default().labels("app.kubernetes.io/name=solar-controller");
    match Api::<Deployment>::all(client.clone()).list(&labelled).await.map_err(Problem::from) {
        Ok(found) => Ok(found.iter().filter_map(controller).collect()),
        Err(Problem::NotFound) => Ok(Vec::new()),
        Err(problem) => Err(format!("cannot list Deployments: {problem}")),
    }
}

/// Returns `None` for the Deployment of the page, which has the same label.
fn controller(deployment: &Deployment) -> Option<Controller> {
    let containers = &deployment.spec.template.spec.as_ref()?.containers;
    let container =
        containers.iter().find(|it| it.args.iter().flatten().next().is_some_and(|it| it == "run"))?;
    let limit = container.resources.as_ref().and_then(|it| it.limits.as_ref()?.get("memory"));
    Some(Controller {
        name: ObjectName::new(deployment.namespace()?, deployment.name_any()),
        container: container.name.clone(),
        image: container.image.clone(),
        is_available: deployment.status.as_ref().and_then(|it| it.available_replicas) > Some(0),
        memory_limit: limit.and_then(|it| bytes(&it.0)),
    })
}

/// Reads a quantity as the API server writes it: a whole number with a suffix.
fn bytes(quantity: &str) -> Option<u64> {
    let (number, suffix) =
        quantity.split_at(quantity.find(|it: char| !it.is_ascii_digit()).unwrap_or(quantity.len()));
    let (letter, base) = suffix.strip_suffix('i').map_or((suffix, 1_000_u64), |it| (it, 1_024));
    let power = ["", "k", "m", "g", "t"]
        .iter()
        .position(|it| it.eq_ignore_ascii_case(letter))
        .filter(|_| suffix != "m")?;
    number.parse::<u64>().ok()?.checked_mul(base.pow(u32::try_from(power).ok()?))
}

async fn reads_crds(client: &Client) -> Result<(), String> {
    let name = format!("targets.{}", solar_api::GROUP);
    let read = Api::<CustomResourceDefinition>::all(client.clone()).get_opt(&name).await;
    read.map(drop).map_err(|error| format!("cannot read CRDs: {}", Problem::from(error)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_quantity_has_a_binary_or_a_decimal_suffix() {
        for (text, expected) in [
            ("512Mi", Some(512 << 20)),
            ("1Gi", Some(1 << 30)),
            ("500M", Some(500_000_000)),
            ("100", Some(100)),
            ("500m", None),
        ] {
            assert_eq!(super::bytes(text), expected, "{text}");
        }
    }
}
