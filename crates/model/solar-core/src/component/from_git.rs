//! Doubts about a revision from git. It is published without a person, and its edited files may have come too late or not at all.
//! Such a revision gets no chart, so that its workloads stay as they are.

use std::collections::BTreeMap;

use solar_api::names::REVISION_NUMBER_ANNOTATION;

use super::package::{number, published};
use crate::discovery::Origin;
use crate::naming::object::{ObjectName, annotation};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

const REMEDY: &str =
    "delete the PackageRevision, and apply it again together with its PackageRevisionResources";

/// Returns whether the PackageRevision `name` has its number from its manifest.
pub fn is_from_git(cache: &Cache, name: &ObjectName) -> bool {
    let revision = cache.package_revisions.get(name);
    revision.is_some_and(|it| annotation(&it.object.metadata, REVISION_NUMBER_ANNOTATION).is_some())
}

/// Returns the numbers below `limit` that `component` has had, each with its PackageRevision unless that is gone.
pub fn predecessors(cache: &Cache, component: &ObjectName, limit: i64) -> BTreeMap<i64, Option<ObjectName>> {
    let versions = cache.component_versions.by(&IndexKey::Component(component.clone()));
    let numbers =
        versions.filter_map(|it| if let Origin::Package(tag) = &it.origin { number(tag) } else { None });
    let package = cache.components.get(component).and_then(|it| it.package.as_ref());
    let revisions = package.into_iter().flat_map(|it| published(cache, it));
    let all = numbers.map(|it| (it, None)).chain(revisions.map(|(number, it)| (number, Some(it.name))));
    all.filter(|(number, _)| *number < limit).collect()
}

/// Returns why a revision without resources must not follow the revision `earlier`, which may have some.
pub fn emptied(earlier: i64) -> String {
    format!(
        "it has no resources, so it would delete those of revision {earlier}: {REMEDY}. To uninstall the workload, take its Release off the Target"
    )
}

/// Returns why the chart with `tag` must not be pushed, if another management cluster has given its number to other files.
/// `is_own` tells which of the registry's `tags` this management cluster has pushed.
pub fn renumbered(tag: &str, tags: &[String], is_own: impl Fn(&str) -> bool) -> Option<String> {
    let wanted = number(tag)?;
    let other = tags.iter().find(|it| number(it) == Some(wanted) && *it != tag && !is_own(it))?;
    Some(format!(
        "the registry has revision {wanted} with other files, in the tag {other}, and clusters may run those. Check the number and \
         the files in git, then {REMEDY}. If the new files are right, delete that tag instead"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_foreign_chart_with_the_same_number_stops_a_revision() {
        for (tags, is_stopped) in [
            (&[][..], false),
            (&["v1-old", "v20-old", "latest"], false),
            (&["v2-new"], false),
            (&["v2-own"], false),
            (&["v1-old", "v2-own", "v2-old"], true),
        ] {
            let tags: Vec<_> = tags.iter().map(ToString::to_string).collect();
            let why = renumbered("v2-new", &tags, |it| it.ends_with("own"));
            assert_eq!(why.is_some_and(|it| it.contains("in the tag v2-old")), is_stopped, "{tags:?}");
        }
    }
}
