//! The marks that keep tags once another management cluster has taken over a Target.
//!
//! Targets share release charts, so one replaced Target stops all deletions of its namespace and Registry. The marks are on the
//! artifacts, because those outlive the Target. Only `recover` removes them.
//!
//! A mark on a bootstrap chart of the Target that it names is a *finding*. It says that this Target is replaced, and all other
//! artifacts copy it. It lapses when the Target gets another id, so that the marks do not return while `recover` removes them.

use std::fmt;
use std::sync::Arc;

use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::render_artifact::CachedRenderArtifact;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::CachedTarget;

/// The value of [`solar_api::names::REPLACED_ANNOTATION`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The name of the Target that was replaced.
    pub(super) target: Arc<str>,
    /// The id that it had as a writer.
    pub(super) writer: Box<str>,
}

impl Mark {
    /// Reads an annotation. Any text keeps the tags.
    pub(super) fn parse(value: &str) -> Self {
        let (target, writer) = value.split_once('/').unwrap_or((value, ""));
        Self { target: target.into(), writer: writer.into() }
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.target, self.writer)
    }
}

/// Returns the Target that the mark of `artifact` names, if `artifact` is one of its bootstrap charts.
pub(super) fn own_target(artifact: &CachedRenderArtifact) -> Option<ObjectName> {
    let name = artifact.meta.name.sibling(artifact.mark.as_ref()?.target.clone());
    (artifact.coordinates.chart_path() == layout::bootstrap_repository(&name)).then_some(name)
}

/// Returns the mark of `artifact`, if it is a finding that has not lapsed.
fn finding<'a>(cache: &Cache, artifact: &'a CachedRenderArtifact) -> Option<&'a Mark> {
    let target = cache.targets.get(&own_target(artifact)?).filter(|it| !it.meta.terminating);
    artifact.mark.as_deref().filter(|mark| target.is_none_or(|it| *it.writer() == *mark.writer))
}

/// Returns whether another management cluster is known to have taken over from `target`.
pub fn is_replaced(cache: &Cache, target: &CachedTarget) -> bool {
    let name = &target.meta.name;
    let key = IndexKey::repository(&name.namespace, &layout::bootstrap_repository(name));
    cache.render_artifacts.by(&key).filter_map(|it| it.mark.as_ref()).any(|it| *it.writer == *target.writer())
}

/// Returns a mark among the artifacts of `namespace` and `registry`. A new artifact copies it.
pub fn mark_in<'a>(cache: &'a Cache, namespace: &Arc<str>, registry: &ObjectName) -> Option<&'a Mark> {
    cache.render_artifacts.by(&IndexKey::marked(namespace, registry)).find_map(|it| it.mark.as_deref())
}

/// Returns why the tag of `artifact` must stay, if a mark keeps it.
pub fn kept_by_mark(cache: &Cache, artifact: &CachedRenderArtifact) -> Option<String> {
    let namespace = &artifact.meta.name.namespace;
    let mark = artifact.mark.as_deref().or_else(|| mark_in(cache, namespace, artifact.registry.as_ref()?))?;
    let target = crate::reporting::escape::line(&mark.target);
    Some(format!(
        "another management cluster has taken over from Target {namespace}/{target}, and may need it"
    ))
}

/// Returns the finding that `artifact` has yet to copy.
pub(super) fn owed(cache: &Cache, artifact: &CachedRenderArtifact) -> Option<Mark> {
    let registry = artifact.registry.as_ref().filter(|_| artifact.mark.is_none())?;
    let mut marked = cache.render_artifacts.by(&IndexKey::marked(&artifact.meta.name.namespace, registry));
    marked.find_map(|it| finding(cache, it)).cloned()
}

/// Returns the artifacts that have yet to copy the finding on `artifact`. It must stay until there are none.
pub(super) fn unaware<'a>(
    cache: &'a Cache,
    artifact: &'a CachedRenderArtifact,
) -> impl Iterator<Item = &'a Arc<CachedRenderArtifact>> {
    let registry = finding(cache, artifact).and(artifact.registry.clone());
    let all = registry.into_iter().flat_map(|it| cache.render_artifacts.by(&IndexKey::Registry(it)));
    all.filter(|it| it.mark.is_none() && it.meta.name.namespace == artifact.meta.name.namespace)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use solar_api::names::{REPLACED_ANNOTATION, WRITER_ANNOTATION};
    use solar_api::{RenderArtifact, Target};

    use super::*;

    fn artifact(name: &str, repository: &str, registry: &str, mark: Option<&str>) -> CachedRenderArtifact {
        let annotations = mark.map(|it| json!({ REPLACED_ANNOTATION: it }));
        let namespace = repository.split('/').next();
        let artifact = json!({
            "metadata": { "namespace": namespace, "name": name, "annotations": annotations },
            "spec": {
                "baseURL": "r.example", "repository": repository, "tag": "v0.0.1", "renderTaskRef": "task",
                "registryRef": { "namespace": "fleet", "name": registry },
            },
        });
        CachedRenderArtifact::from(&from_value::<RenderArtifact>(artifact).unwrap())
    }

    #[test]
    fn any_mark_keeps_the_tags_beside_it_but_only_a_finding_stops_a_target_and_spreads() {
        let (own, other) = ("fleet/bootstrap-edge", "fleet/bootstrap-other");
        // The Target `edge` has the uid `u`. The effects are those on it, and on a release chart in its namespace and Registry.
        for (event, target, repository, registry, mark, expected) in [
            ("an ordinary day", "lives", own, "charts", None, ""),
            ("a finding", "lives", own, "charts", Some("edge/u"), "stops keeps spreads"),
            ("it outlives the Target", "gone", own, "charts", Some("edge/u"), "keeps spreads"),
            ("the writer is renewed", "renewed", own, "charts", Some("edge/u"), "keeps"),
            ("the Target is created again", "lives", own, "charts", Some("edge/earlier"), "keeps"),
            ("a copy", "lives", own, "charts", Some("other/o"), "keeps"),
            ("another Target's finding", "lives", other, "charts", Some("other/o"), "keeps spreads"),
            ("any text", "lives", own, "charts", Some(""), "keeps"),
            ("another Registry", "lives", other, "mirror", Some("other/o"), ""),
            ("another namespace", "lives", "team/bootstrap-edge", "charts", Some("edge/u"), ""),
        ] {
            let annotations = (target == "renewed").then(|| json!({ WRITER_ANNOTATION: "1" }));
            let edge = json!({
                "metadata": { "namespace": "fleet", "name": "edge", "uid": "u", "annotations": annotations },
                "spec": { "renderRegistryRef": { "name": "charts" } },
            });
            let edge = CachedTarget::from(&from_value::<Target>(edge).unwrap());
            let marked = artifact("marked", repository, registry, mark);
            let release = artifact("release", "fleet/shop/release-web", "charts", None);
            let mut cache = Cache::default();
            cache.insert(marked.clone());
            cache.insert(release.clone());
            if target != "gone" {
                cache.insert(edge.clone());
            }
            let spreads = owed(&cache, &release).is_some();
            let effects = [
                (target != "gone" && is_replaced(&cache, &edge), "stops"),
                (kept_by_mark(&cache, &release).is_some(), "keeps"),
                (spreads, "spreads"),
            ];
            let effects: Vec<_> = effects.into_iter().filter_map(|(is_so, it)| is_so.then_some(it)).collect();
            assert_eq!(effects.join(" "), expected, "{event}");
            assert_eq!(unaware(&cache, &marked).count(), usize::from(spreads), "{event}");
        }
    }
}
