//! Keeps a raised bootstrap version from taking a workload back. The Target has not found the chart that its cluster runs, so it
//! holds nothing. A report only shows versions, so older values pass.

use kube::Client;
use semver::Version;
use solar_core::naming::names;
use solar_core::naming::object::ObjectName;
use solar_core::target_report::Observation;
use solar_explain::{Object, Query, Snapshot};
use solar_fleet::Source;

use crate::facts::SeenTarget;

/// Fails if the last pushed chart of `target` may have an older version of a workload than `report`.
pub async fn check(client: &Client, target: &SeenTarget, report: &Observation) -> Result<(), String> {
    let source = Source::new(client.clone(), None);
    let Some(why) = source.fetch(|it| find(it, target, report)).await else { return Ok(()) };
    let (name, version) = (&target.cached.meta.name, report.version);
    Err(format!(
        "Its cluster runs the higher bootstrap version {version}, and {why}. Apply your current manifests. To deliver it all \
         the same: kubectl patch target {} -n {} --subresource=status --type=merge \
         -p '{{\"status\":{{\"bootstrapVersion\":{version}}}}}'",
        name.name, name.namespace
    ))
}

fn find(snapshot: &Snapshot, target: &SeenTarget, report: &Observation) -> Option<String> {
    if let Some(entry) = report.invalid() {
        return Some(format!("the entry \"{}\" of its report is invalid", entry.name));
    }
    let name = &target.cached.meta.name;
    let name = name.sibling(names::bootstrap_task(&name.name, target.pushed()));
    snapshot.ask(Query::one(&Object::new("RenderTask", &name)));
    let Some(task) = snapshot.cache.render_tasks.get(&name) else {
        return Some(format!("RenderTask {name} with the Target's own chart cannot be read"));
    };
    task.installs.iter().find_map(|entry| {
        let runs = plain(report.releases.iter().find(|it| it.name == entry.name)?.version.as_deref()?);
        let (release, named) = (entry.release(), entry.entry().chart);
        let next = named.and_then(|it| Some(plain(it.split_once(':')?.1)));
        let next = next.or_else(|| version_of(snapshot, &release));
        let next = next.as_deref().unwrap_or("an unknown version");
        may_downgrade(&runs, next).then(|| format!("Release {release} would go from {runs} to {next}"))
    })
}

/// Returns the version of the chart in the ComponentVersion of `release`.
fn version_of(snapshot: &Snapshot, release: &ObjectName) -> Option<String> {
    snapshot.ask(Query::one(&Object::new("Release", release)));
    let version = snapshot.cache.releases.get(release)?.version()?;
    snapshot.ask(Query::one(&Object::new("ComponentVersion", version)));
    let version = snapshot.cache.component_versions.get(version)?;
    Some(plain(if version.chart_version.is_empty() { &version.tag } else { &version.chart_version }))
}

/// Removes the prefix `v`, and the digest that Flux appends.
fn plain(version: &str) -> String {
    version.trim_start_matches('v').split(['+', '@']).next().unwrap_or_default().to_owned()
}

/// Returns whether `next` may be older than the version that `runs`. A suffix may be a hash, so it shows no order.
fn may_downgrade(runs: &str, next: &str) -> bool {
    let numbers = |text: &str| Version::parse(text).ok().map(|it| (it.major, it.minor, it.patch));
    runs != next && numbers(runs).zip(numbers(next)).is_none_or(|(runs, next)| next <= runs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_version_or_higher_numbers_are_certainly_no_downgrade() {
        for (runs, next, expected) in [
            ("1.5.0+0123abcd", "v1.5.0", false),
            ("1.9.0", "1.10.0", false),
            ("1.5.0", "1.4.9", true),
            ("0.1.0-a1", "0.1.0-b2", true),
            ("latest", "1.0.0", true),
        ] {
            assert_eq!(may_downgrade(&plain(runs), &plain(next)), expected, "{runs} to {next}");
        }
    }
}
