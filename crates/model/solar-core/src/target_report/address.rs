//! Whether a cluster looks for its charts where its Target pushes them. No chart can tell it a new address.

use super::{Observation, last_observation};
use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::store::cache::Cache;
use crate::targets::CachedTarget;

/// Returns the address of the bootstrap charts of `target` in `registry`, without a tag.
pub fn of_charts(registry: &CachedRegistry, target: &ObjectName) -> String {
    format!("oci://{}/{}", registry.hostname.host, registry.repository(&layout::bootstrap_repository(target)))
}

/// Returns whether a cluster that pulls from `pulled` gets the charts at `pushed`, directly or through `import`.
fn leads_to(pulled: &str, pushed: &str) -> bool {
    let imported = pushed.trim_start_matches("oci:/").replace(':', "_");
    pulled == pushed || pulled.ends_with(&imported)
}

/// The last pushed chart of a Target, beside the report of its cluster.
#[derive(Clone, Copy)]
struct Facts<'a> {
    chart_url: &'a str,
    report: Option<&'a Observation>,
}

impl<'a> Facts<'a> {
    fn is_cut_off_by(self, new: &str) -> Option<&'a str> {
        let (old, _) = self.chart_url.rsplit_once(':')?;
        let is_there =
            self.report.and_then(|it| it.pulls_from.as_deref()).is_some_and(|it| leads_to(it, new));
        (old != new && !is_there).then_some(old)
    }

    /// Another address may be a mirror, or a second name of the registry. So it only counts while the last chart has not arrived.
    fn stranded(self) -> Option<(&'a str, &'a str)> {
        let ((pushed, tag), report) = (self.chart_url.rsplit_once(':')?, self.report?);
        let pulled = report.pulls_from.as_deref().filter(|it| !leads_to(it, pushed))?;
        let is_behind =
            report.version < layout::parse_bootstrap_tag(tag)? && report.bootstrap.attempted.is_none();
        is_behind.then_some((pulled, pushed))
    }
}

fn report<'a>(cache: &'a Cache, target: &CachedTarget) -> Option<&'a Observation> {
    last_observation(cache.reports.get(&target.meta.name)?, target).ok()
}

/// Returns the present address of the charts of `target`, if its cluster would miss those at the address `new`.
pub fn is_cut_off_by(cache: &Cache, target: &CachedTarget, new: &str) -> Option<String> {
    let chart_url = &target.status.get().chart_url?;
    Facts { chart_url, report: report(cache, target) }.is_cut_off_by(new).map(str::to_owned)
}

/// Says so if the cluster of `target` lacks the last chart, and pulls from another address.
pub fn stranded(cache: &Cache, target: &CachedTarget) -> Option<String> {
    let report = Some(report(cache, target).filter(|it| it.pulls_from.is_some())?);
    let chart_url = &target.status.get().chart_url?;
    let (pulled, pushed) = Facts { chart_url, report }.stranded()?;
    Some(format!("The cluster pulls from {pulled}, but the charts are pushed to {pushed}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const OLD: &str = "oci://old:5000/fleet/bootstrap-a";
    const NEW: &str = "oci://new/fleet/bootstrap-a";
    const SITE: &str = "oci://site/solar/old_5000/fleet/bootstrap-a";

    fn observed(url: Option<&str>, version: i64) -> Observation {
        let spec =
            json!({ "observedAt": "1970-01-01T00:00:10Z", "bootstrapURL": url, "bootstrapVersion": version });
        Observation::of(&serde_json::from_value(spec).unwrap()).unwrap()
    }

    #[test]
    fn a_new_address_cuts_a_cluster_off_unless_it_already_pulls_from_there() {
        for (pushed, pulled, new, expected) in [
            (OLD, Some(OLD), NEW, Some(OLD)),
            (OLD, None, NEW, Some(OLD)),
            (OLD, Some(SITE), NEW, Some(OLD)),
            (OLD, Some(OLD), OLD, None),
            (OLD, Some(NEW), NEW, None),
            (NEW, Some(SITE), OLD, None),
        ] {
            let (chart_url, report) = (&format!("{pushed}:v0.0.3"), &observed(pulled, 3));
            let found = Facts { chart_url, report: Some(report) }.is_cut_off_by(new);
            assert_eq!(found, expected, "{pushed} {pulled:?} {new}");
        }
    }

    #[test]
    fn another_address_only_counts_while_the_last_chart_is_missing() {
        for (pushed, pulled, version, expected) in [
            (NEW, Some(OLD), 2, true),
            (NEW, Some(SITE), 2, true),
            (NEW, Some(OLD), 3, false),
            (NEW, Some(NEW), 2, false),
            (OLD, Some(SITE), 2, false),
            (NEW, None, 2, false),
        ] {
            let (chart_url, report) = (&format!("{pushed}:v0.0.3"), &observed(pulled, version));
            let found = Facts { chart_url, report: Some(report) }.stranded();
            assert_eq!(found.is_some(), expected, "{pushed} {pulled:?} {version}");
        }
    }
}
