//! `status.replaced`. A report only has digests, and the task that says which revision these are goes before a slow cluster follows.

use std::cmp::Reverse;

use solar_api::ReplacedRevision;

use crate::charts::layout;
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::targets::base::owned::Owned;
use crate::targets::base::view::View;
use crate::targets::past::Past;

const MOST: usize = 64;

/// Returns the revisions of earlier bootstrap charts that the last pushed one lacks, while the cluster may still report them.
pub(crate) fn of(view: &View<'_>, owned: &Owned, past: &Past) -> Vec<ReplacedRevision> {
    let report = view.cache.reports.get(view.name()).and_then(|it| it.of_target(view.target).ok());
    let Some((report, last)) = report.zip(past.pushed_task()) else { return Vec::new() };
    let (mut all, newest) =
        (view.target.replaced.to_vec(), layout::parse_bootstrap_tag(&last.coordinates.tag));
    for task in owned.bootstraps() {
        let Some(version) =
            layout::parse_bootstrap_tag(&task.coordinates.tag).filter(|it| Some(*it) < newest)
        else {
            continue;
        };
        for entry in
            task.installs.iter().filter(|it| last.installs.iter().all(|own| own.revision != it.revision))
        {
            let replaced = |name: &ObjectName| ReplacedRevision {
                revision: name.to_string(),
                digest: entry.digest.to_string(),
                version,
            };
            all.extend(entry.revision.as_deref().map(replaced));
        }
    }
    kept(all, report.version, |digest| report.digests().any(|it| Some(it) == PayloadHash::of_digest(digest)))
}

/// Returns those of `all` that a cluster with the bootstrap version `reported` runs, or may still install. The former come first.
fn kept(
    mut all: Vec<ReplacedRevision>,
    reported: i64,
    is_reported: impl Fn(&str) -> bool,
) -> Vec<ReplacedRevision> {
    all.retain(|it| it.version >= reported || is_reported(&it.digest));
    all.sort_by_cached_key(|it| (!is_reported(&it.digest), Reverse(it.version), it.revision.clone()));
    all.dedup();
    all.truncate(MOST);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_is_kept_while_the_cluster_may_report_it() {
        let replaced =
            |version: i64| ReplacedRevision { revision: String::new(), digest: version.to_string(), version };
        let versions = |all: Vec<ReplacedRevision>| all.iter().map(|it| it.version).collect::<Vec<_>>();
        for (reported, runs, expected) in
            [(1, "1", vec![1, 3, 2]), (3, "1", vec![1, 3]), (3, "3", vec![3]), (4, "4", vec![])]
        {
            let all = [1, 2, 2, 3].map(replaced).to_vec();
            assert_eq!(versions(kept(all, reported, |it| it == runs)), expected, "{reported} {runs}");
        }
        let many = versions(kept((1..100).map(replaced).collect(), 1, |it| it == "1"));
        assert_eq!((many.len(), &many[..2]), (MOST, &[1, 99][..]));
    }
}
