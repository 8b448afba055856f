//! Decides from the newest bootstrap chart in a repository whether another management cluster has taken over.
//!
//! The question is asked before each push and each deletion. The artifacts of a Target's bootstrap charts know their writer, so it
//! can also be answered when the Target is gone.

use std::sync::Arc;

use solar_api::ChartRecord;
use solar_api::conditions::{oci_cleanup, render_task::JOB_SUCCEEDED};

use super::earlier_versions::{is_leaving, versions};
use super::marks::Mark;
use crate::charts::coordinates::Coordinates;
use crate::charts::layout;
use crate::render_artifact::CachedRenderArtifact;
use crate::render_task::CachedRenderTask;
use crate::reporting::condition;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::CachedTarget;

/// The most repositories of deleted Targets that are asked before one tag is deleted.
const MAX_WITNESSES: usize = 4;

/// What this management cluster knows about one repository of bootstrap charts.
#[derive(Debug)]
pub struct Claim {
    /// The artifact with the highest version. It gets the mark if the claim is lost.
    pub newest: Arc<CachedRenderArtifact>,
    /// That mark.
    pub mark: Mark,
    /// The highest version that it has pushed.
    pub pushed: Option<i64>,
    /// The ids under which it has made charts there.
    ids: Vec<Box<str>>,
    role: Role,
}

/// How far the Target has come as the writer of a repository.
#[derive(Debug, PartialEq)]
enum Role {
    /// It has pushed nothing under its present id, so it is taking over.
    New,
    /// It has pushed a chart, and has replaced these writers with it.
    Announced(Vec<String>),
    /// It is deleted. Its artifacts go up to this version.
    Gone(i64),
}

/// What a chart says about a [`Claim`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It comes from this management cluster, or from an earlier one.
    InCharge,
    /// It comes from a successor.
    Replaced,
}

impl Claim {
    /// Returns the claim to the repository of `artifact`, or `None` if that has no artifacts of bootstrap charts.
    pub fn of(cache: &Cache, artifact: &CachedRenderArtifact) -> Option<Self> {
        let all = versions_beside(cache, artifact);
        let (highest, newest) = all.iter().max_by_key(|(version, _)| *version)?;
        let path = artifact.coordinates.chart_path();
        // The path may have a shortened name, and the bindings may be gone.
        let mut bindings = all
            .iter()
            .flat_map(|(_, it)| cache.render_bindings.by(&IndexKey::Artifact(it.meta.name.clone())));
        let name = match bindings.find(|it| layout::bootstrap_repository(&it.owner) == path) {
            Some(binding) => binding.owner.clone(),
            None => artifact.meta.name.sibling(layout::chart_name(&path).strip_prefix("bootstrap-")?),
        };
        let pushed: Vec<_> = all.iter().filter(|(_, it)| it.status.get().digest.is_some()).collect();
        let (writer, role): (Box<str>, _) = match cache.targets.get(&name).filter(|it| !it.meta.terminating) {
            Some(target) => {
                let writer = target.writer().into_boxed_str();
                let has_artifact = pushed.iter().any(|(_, it)| it.writer.as_deref() == Some(&writer));
                (writer, role(cache, target, &artifact.coordinates, has_artifact))
            }
            None => (newest.writer.as_deref().unwrap_or_default().into(), Role::Gone(*highest)),
        };
        // The writers on other hosts count, too, because a registry can have several names.
        let everywhere = versions(cache, artifact).into_iter();
        let ids = everywhere.filter_map(|(_, it)| it.writer.as_deref().map(Box::from));
        Some(Self {
            newest: Arc::clone(newest),
            pushed: pushed.iter().map(|(version, _)| *version).max(),
            ids: ids.chain([writer.clone()]).collect(),
            mark: Mark { target: name.name.clone(), writer },
            role,
        })
    }

    /// Returns the claim that must hold before `target` pushes a chart to the host of `coordinates`. A new writer needs none.
    pub fn before_push(cache: &Cache, target: &CachedTarget, coordinates: &Coordinates) -> Option<Self> {
        let name = &target.meta.name;
        let repository = layout::bootstrap_repository(name);
        let registry = cache.registries.get(&target.registry).filter(|it| it.pushes_to(coordinates))?;
        let mut own = cache.render_artifacts.by(&IndexKey::repository(&name.namespace, &repository));
        Self::of(cache, own.find(|it| registry.pushes_to(&it.coordinates))?).filter(|it| it.role != Role::New)
    }

    /// Judges the newest chart in the repository. Returns `None` if it names no writer, so that the chart before it counts.
    pub fn judge(&self, version: i64, chart: &ChartRecord) -> Option<Verdict> {
        judge(&self.role, &self.ids, &self.mark.writer, version, chart)
    }
}

fn judge(role: &Role, ids: &[Box<str>], own: &str, version: i64, chart: &ChartRecord) -> Option<Verdict> {
    let writer = chart.writer.as_ref()?;
    // The list in a chart is bounded, and begins again when all charts of a Target are deleted. So it cannot be the only sign.
    let is_successor = chart.replaced.iter().any(|it| it == own)
        || match role {
            Role::New => false,
            Role::Announced(replaced) => !replaced.contains(writer),
            Role::Gone(highest) => version >= *highest,
        };
    let is_ours = ids.iter().any(|it| **it == **writer);
    Some(if is_successor && !is_ours { Verdict::Replaced } else { Verdict::InCharge })
}

/// Returns the role of a living Target in the repository of `at`. With `has_artifact`, an artifact shows that it has pushed there.
fn role(cache: &Cache, target: &CachedTarget, at: &Coordinates, has_artifact: bool) -> Role {
    let is_pushed = |task: &&Arc<CachedRenderTask>| {
        task.is_written_by(target) && condition::is_true(&task.status.get().conditions, JOB_SUCCEEDED)
    };
    // A pending task may list the successor, if a look-up has found its chart.
    let tasks: Vec<_> =
        cache.render_tasks.by(&IndexKey::Owner(target.meta.name.clone())).filter(is_pushed).collect();
    if !has_artifact && !tasks.iter().any(|it| is_same_place(&it.coordinates, at)) {
        return Role::New;
    }
    let records = tasks.iter().filter_map(|it| it.bootstrap.as_ref());
    Role::Announced(records.flat_map(|it| it.record.replaced.iter().cloned()).collect())
}

fn is_same_place(one: &Coordinates, other: &Coordinates) -> bool {
    (&one.base_url, &one.repository) == (&other.base_url, &other.repository)
}

/// Returns the artifacts of all bootstrap charts in the repository of `artifact`, each with its version.
fn versions_beside<'a>(
    cache: &'a Cache,
    artifact: &CachedRenderArtifact,
) -> Vec<(i64, &'a Arc<CachedRenderArtifact>)> {
    let mut all = versions(cache, artifact);
    all.retain(|(_, it)| is_same_place(&it.coordinates, &artifact.coordinates));
    all
}

/// Returns the bootstrap charts whose repositories are asked before the tag of `artifact` is deleted.
///
/// A bootstrap chart asks its own. Any other chart may be shared, and nothing records by whom. It asks those of the Targets that
/// are being deleted, because these have given it up without a push. Otherwise any Target will do.
pub fn witnesses(cache: &Cache, artifact: &CachedRenderArtifact) -> Vec<CachedRenderArtifact> {
    if artifact.is_bootstrap() {
        return vec![artifact.clone()];
    }
    let mut found: Vec<_> = last_charts(cache, artifact).take(MAX_WITNESSES).cloned().collect();
    if found.is_empty() {
        found.extend(bootstraps_beside(cache, artifact).find(|it| it.status.get().digest.is_some()).cloned());
    }
    found
}

/// Returns whether too many Targets are being deleted to ask them all. Each asks for itself, and is gone soon unless that fails.
pub(super) fn awaits_witnesses(cache: &Cache, artifact: &CachedRenderArtifact) -> bool {
    let has_failed =
        |it: &CachedRenderArtifact| condition::find(&it.status.get().conditions, oci_cleanup::TYPE).is_some();
    !artifact.is_bootstrap()
        && last_charts(cache, artifact).filter(|it| !has_failed(it)).nth(MAX_WITNESSES).is_some()
}

/// Returns the bootstrap charts with the namespace, the Registry and the host of `artifact`.
fn bootstraps_beside<'a>(
    cache: &'a Cache,
    artifact: &'a CachedRenderArtifact,
) -> impl Iterator<Item = &'a CachedRenderArtifact> {
    let key = artifact.registry.as_ref().map(|it| IndexKey::bootstraps(&artifact.meta.name.namespace, it));
    let all = key.into_iter().flat_map(|key| cache.render_artifacts.by(&key)).map(AsRef::as_ref);
    all.filter(|it| it.coordinates.base_url == artifact.coordinates.base_url)
}

/// Returns the newest bootstrap chart of each deleted Target beside `artifact`.
fn last_charts<'a>(
    cache: &'a Cache,
    artifact: &'a CachedRenderArtifact,
) -> impl Iterator<Item = &'a CachedRenderArtifact> {
    let is_newest = |it: &CachedRenderArtifact| {
        let newest = versions_beside(cache, it).into_iter().max_by_key(|(version, _)| *version);
        newest.is_some_and(|(_, newest)| newest.meta.name == it.meta.name)
    };
    bootstraps_beside(cache, artifact).filter(move |it| is_leaving(cache, it) && is_newest(it))
}

#[cfg(test)]
mod tests {
    use super::Verdict::{InCharge, Replaced};
    use super::*;

    #[test]
    fn a_chart_replaces_the_writers_that_it_names_and_those_that_do_not_know_its_writer() {
        let announced = || Role::Announced(vec!["before".to_owned()]);
        // We are `we`, were `were` on this management cluster, and know version 7. A chart is its writer and those it has replaced.
        for (event, role, version, chart, expected) in [
            ("our own push is not recorded yet", announced(), 8, "we before", Some(InCharge)),
            ("a snapshot has our id", announced(), 20, "we before", Some(InCharge)),
            ("a successor", announced(), 8, "next we", Some(Replaced)),
            ("a successor's list has lost us", announced(), 90, "next other", Some(Replaced)),
            ("a successor has begun again", announced(), 1, "next", Some(Replaced)),
            ("our predecessor has pushed meanwhile", announced(), 9, "before", Some(InCharge)),
            ("our predecessor has taken it back", announced(), 9, "again before we", Some(Replaced)),
            ("an earlier template", announced(), 9, "", None),
            ("a rebuild from git", Role::New, 20, "before", Some(InCharge)),
            ("we take it back", Role::New, 20, "next were", Some(InCharge)),
            ("our first push was not recorded", Role::New, 20, "next we", Some(Replaced)),
            ("the renewal was removed again", Role::New, 8, "were we", Some(InCharge)),
            ("deleted during a push", Role::Gone(7), 7, "we", Some(InCharge)),
            ("deleted, and a predecessor's tag is left", Role::Gone(7), 3, "before", Some(InCharge)),
            ("deleted, and a successor has our next version", Role::Gone(7), 7, "next", Some(Replaced)),
            ("deleted, long after a takeover", Role::Gone(7), 90, "next other", Some(Replaced)),
            ("deleted, with versions that were never pushed", Role::Gone(7), 6, "next we", Some(Replaced)),
        ] {
            let mut ids = chart.split_whitespace().map(str::to_owned);
            let chart = ChartRecord { writer: ids.next(), replaced: ids.collect(), ..ChartRecord::default() };
            assert_eq!(
                judge(&role, &["were".into(), "we".into()], "we", version, &chart),
                expected,
                "{event}"
            );
        }
    }
}
