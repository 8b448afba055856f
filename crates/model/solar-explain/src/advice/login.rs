//! The remedy for a cluster whose login to a registry is missing or refused.

use solar_api::conditions::installed;
use solar_core::naming::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding;
use solar_core::store::cache::Cache;
use solar_core::target_report::Chart;

use super::Advice;
use crate::cause::{Cause, Explanation};
use crate::escape::word;

/// Returns the remedy if `explanation` ends at a report whose first problem is a login.
pub(super) fn explained(cache: &Cache, explanation: &Explanation) -> Option<Advice> {
    let fails = explanation.condition.as_ref()?.reason == installed::FAILED;
    if !fails || explanation.cause != Cause::ClusterFails {
        return None;
    }
    let target = &explanation.object().name;
    let report = cache.reports.get(target)?.observation.as_ref()?;
    let first = report.releases.iter().find(|it| it.state.is_problem());
    if report.bootstrap.state.is_problem() {
        report.bootstrap.lacks_login.then(|| bootstrap(cache, target))
    } else {
        first.filter(|it| it.lacks_login).map(|chart| release(cache, target, chart))
    }
}

/// For the bootstrap chart of `target`.
pub(crate) fn bootstrap(cache: &Cache, target: &ObjectName) -> Advice {
    let registry = cache.targets.get(target).and_then(|it| cache.registries.get(&it.registry));
    advice(target, registry.map(AsRef::as_ref), "No commit reaches the cluster until then.")
}

/// For a release of `target`. Only Flux's message says whether it is about the release chart or the chart of the workload.
pub(crate) fn release(cache: &Cache, target: &ObjectName, chart: &Chart) -> Advice {
    let message = chart.message.as_deref().unwrap_or_default();
    let own = cache.targets.get(target).map(|it| &it.registry);
    let bound = registry_binding::of_target(cache, target).into_iter().map(|it| &it.registry);
    let registries = bound.chain(own).filter_map(|name| cache.registries.get(name));
    // The address of a token has the path in its query.
    let message = message.replace("%2F", "/");
    let named =
        registries.filter(|it| message.contains(&*it.hostname.host) && message.contains(&*it.hostname.path));
    let note = "If the cluster has never pulled this chart, check its address and its RegistryBinding first.";
    advice(target, named.max_by_key(|it| it.hostname.path.len()).map(AsRef::as_ref), note)
}

fn advice(target: &ObjectName, registry: Option<&CachedRegistry>, note: &str) -> Advice {
    let secret = registry.and_then(|it| it.pull.as_ref()?.secret.as_deref()).map(word);
    let (fix, variables) = match &secret {
        Some(secret) => (
            format!(
                "Put a password that works into the pull Secret {secret} in namespace {}, and copy it to each cluster with `connect`.",
                target.namespace
            ),
            "",
        ),
        None => (
            "Correct the pull settings of the Registry of that host, and copy its pull Secret to each cluster with `connect`."
                .to_owned(),
            " For the command, set SECRET to that Secret.",
        ),
    };
    Advice::new(
        format!("{fix} {note}{variables}"),
        format!(
            "solar-controller connect {} --cluster-context {} --pull-secret {}",
            word(&target.to_string()),
            word(&target.name),
            secret.as_deref().unwrap_or("\"$SECRET\"")
        ),
        "troubleshoot#a-registry-refuses-a-cluster",
    )
}
