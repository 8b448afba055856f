//! Lists and deletes the tags of bootstrap charts, with the user's login.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Container;
use kube::api::ListParams;
use kube::{Api, Client};
use oci_registry::{Endpoint, Reference, UntagProgress, UntagRequest, delete_signatures, untag};
use solar_core::charts::layout;
use solar_core::naming::hash::PayloadHash;
use solar_core::naming::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::targets::TargetOptions;
use solar_fleet::Problem;

use crate::{AT_ONCE, Ports};

/// The bootstrap charts of one Target in its registry.
pub struct Repository {
    endpoint: Endpoint,
    name: String,
    /// The versions that had a tag when the run began.
    pub versions: BTreeSet<i64>,
}

/// The repositories that could be listed.
#[derive(Default)]
pub struct Listing {
    pub repositories: BTreeMap<ObjectName, Repository>,
    /// The first failure of each Registry.
    pub failures: BTreeMap<ObjectName, String>,
}

/// Lists the tags of `targets`, each of which has the name of its Registry. A Registry that has failed is not asked again.
pub async fn list(client: &Client, ports: &impl Ports, targets: &[(ObjectName, ObjectName)]) -> Listing {
    let (mut registries, mut listing) = (BTreeMap::new(), Listing::default());
    for name in targets.iter().map(|it| &it.1).filter(|it| it.is_possible()).collect::<BTreeSet<_>>() {
        let api = Api::<solar_api::Registry>::namespaced(client.clone(), &name.namespace);
        match api.get_opt(&name.name).await {
            // The Target says that its Registry is missing.
            Ok(found) => registries.extend(found.map(|it| (name, CachedRegistry::from(&it)))),
            Err(error) => drop(listing.failures.insert(name.clone(), Problem::from(error).to_string())),
        }
    }
    let listing = RefCell::new(listing);
    let list = async |(target, name): &(ObjectName, ObjectName)| {
        let is_open = !listing.borrow().failures.contains_key(name);
        let Some(registry) = registries.get(name).filter(|_| is_open) else { return };
        let listed = Repository::list(ports, registry, target).await;
        let mut listing = listing.borrow_mut();
        match listed {
            Ok(repository) => drop(listing.repositories.insert(target.clone(), repository)),
            Err(why) => drop(listing.failures.entry(name.clone()).or_insert(why)),
        }
    };
    let mut listed = stream::iter(targets).map(&list).buffer_unordered(AT_ONCE).enumerate();
    while let Some((before, ())) = listed.next().await {
        ports.progress("Listing charts", before + 1, targets.len());
    }
    listing.take()
}

impl Repository {
    async fn list(
        ports: &impl Ports,
        registry: &CachedRegistry,
        target: &ObjectName,
    ) -> Result<Self, String> {
        let name = registry.repository(&layout::bootstrap_repository(target));
        let endpoint = ports.endpoint(&registry.hostname.host, &name, registry.plain_http)?;
        let tags =
            ports.registries().certain_tags(&endpoint, &name).await.map_err(|it| ports.explain(&it))?;
        let tags = tags.ok_or("the registry does not list tags")?;
        let versions = tags.iter().filter_map(|it| layout::parse_bootstrap_tag(it)).collect();
        Ok(Self { endpoint, name, versions })
    }

    /// Deletes the tags of `versions` with their signatures, if the registry has the higher version `pushed`. It stops at the chart
    /// that the cluster is `attempting` to install.
    pub async fn delete(
        &self,
        ports: &impl Ports,
        versions: &[i64],
        pushed: i64,
        attempting: Option<PayloadHash>,
    ) -> Result<(), String> {
        let (client, endpoint, repository) = (ports.registries(), &self.endpoint, &*self.name);
        let digest = async |tag: &str| {
            client.head(endpoint, repository, &Reference::tag(tag)).await.map_err(|it| ports.explain(&it))
        };
        let newest = layout::bootstrap_tag(pushed);
        if digest(&newest).await?.is_none() {
            return Err(format!("the registry lacks {repository}:{newest}, so the earlier tags stay"));
        }
        for version in versions {
            let tag = layout::bootstrap_tag(*version);
            let Some(digest) = digest(&tag).await? else { continue };
            if attempting.is_some() && attempting == PayloadHash::of_digest(digest.as_str()) {
                return Err(format!("the cluster is going back to {repository}:{tag}, so that tag stays"));
            }
            let failed = |why: &dyn std::fmt::Display| format!("cannot delete {repository}:{tag}: {why}");
            // The signatures go first, because only the tag leads to them.
            let signatures = client.listed_signatures(endpoint, repository, &digest).await;
            if let Some(signatures) = signatures.map_err(|it| failed(&ports.explain(&it)))? {
                let mut progress = UntagProgress::default();
                let deleted = delete_signatures(client, endpoint, repository, &signatures, &mut progress);
                deleted.await.map_err(|it| failed(&it))?;
            }
            let request = UntagRequest { endpoint, repository, tag: &tag, expected: Some(&digest) };
            untag(client, &request, &mut UntagProgress::default()).await.map_err(|it| failed(&it))?;
        }
        Ok(())
    }
}

/// Returns `--keep-bootstraps` of the controller's Deployment, or else its default.
pub async fn kept_by_controller(client: &Client) -> usize {
    let labelled = ListParams::default().labels("app.kubernetes.io/name=solar-controller");
    let deployments = Api::<Deployment>::all(client.clone()).list(&labelled).await.map(|it| it.items);
    let pods = deployments.into_iter().flatten().filter_map(|it| it.spec.template.spec);
    let kept = pods.flat_map(|it| it.containers).filter_map(|it| kept_by(&it)).max();
    kept.unwrap_or(TargetOptions::standard().keep_bootstraps)
}

fn kept_by(container: &Container) -> Option<usize> {
    let words: Vec<_> = container.args.iter().flatten().flat_map(|it| it.splitn(2, '=')).collect();
    let flag = words.windows(2).rfind(|it| it[0] == "--keep-bootstraps").map(|it| it[1]);
    let variable = container.env.iter().flatten().find(|it| it.name == "SOLAR_KEEP_BOOTSTRAPS");
    flag.or_else(|| variable?.value.as_deref())?.parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn the_controller_keeps_the_versions_that_its_last_flag_or_its_variable_says() {
        let variable = json!([{ "name": "SOLAR_KEEP_BOOTSTRAPS", "value": "9" }]);
        for (args, env, expected) in [
            (json!(["run"]), &json!([]), None),
            (json!(["run"]), &variable, Some(9)),
            (json!(["run", "--keep-bootstraps=5"]), &variable, Some(5)),
            (json!(["run", "--keep-bootstraps=5", "--keep-bootstraps", "6"]), &json!([]), Some(6)),
        ] {
            let container = serde_json::from_value(json!({ "name": "a", "args": args, "env": env })).unwrap();
            assert_eq!(super::kept_by(&container), expected, "{args}");
        }
    }
}
