//! The release charts.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use solar_api as api;

use super::chart::{self, Chart, ChartProgress, ChartState};
use crate::access::hostname::{host_of, is_within};
use crate::access::pull_access::PullAccess;
use crate::access::pull_secret::{Ineffective, PullSecrets};
use crate::charts::content::{ReleaseContent, TEMPLATE_VERSION};
use crate::charts::coordinates::Coordinates;
use crate::charts::layout;
use crate::naming::hash::{ContentHash, PayloadHash};
use crate::naming::names;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::release::CachedRelease;
use crate::render_task::CachedRenderTask;
use crate::store::memo::Memo;
use crate::store::table::{IndexKey, Lookup};
use crate::targets::base::begun::Begun;
use crate::targets::base::held::{Cause, Held};
use crate::targets::base::owned::{self, Owned};
use crate::targets::base::plan::{Missing, NewReleaseTask, TargetStep};
use crate::targets::base::view::View;
use crate::targets::wanted::identities::Assigned;
use crate::targets::wanted::releases::{BoundRelease, Releases};
use crate::targets::wanted::workloads::Workloads;

/// The chart of a release.
pub(crate) struct ReleaseChart {
    pub(crate) bound: BoundRelease,
    pub(crate) assigned: Assigned,
    pub(crate) state: ChartState,
    secrets: BTreeMap<Box<str>, Option<PullAccess>>,
    drops_secret: bool,
    pub(crate) is_superseded: bool,
    /// The hashes of its values and of its settings.
    settings: [Option<PayloadHash>; 2],
}

/// A host without a RegistryBinding, for which a chart has to wait.
pub(crate) struct Unmatched {
    pub(crate) release: ObjectName,
    /// The host; with the repository, if a RegistryBinding serves another path of it.
    pub(crate) host: Box<str>,
    pub(crate) resource: Box<str>,
    /// The RegistryBinding that would serve it.
    pub(crate) ineffective: Option<Ineffective>,
}

/// All release charts of a Target.
#[derive(Default)]
pub(crate) struct ReleaseCharts {
    /// Charts that can be rendered, in the order of the resolver.
    pub(crate) charts: Vec<ReleaseChart>,
    /// Why the other Releases have no chart.
    pub(crate) lacking: BTreeMap<ObjectName, (Cause, String)>,
    /// Those among them that wait for a RegistryBinding.
    pub(crate) unmatched: Vec<Unmatched>,
    /// The pull secrets that the current charts use, and that no RegistryBinding defines any more.
    pub(crate) lost_secrets: BTreeSet<Missing>,
    /// When charts need not wait for a lost pull secret any more.
    due_in: Option<Duration>,
}

impl ReleaseCharts {
    /// Returns the steps for all charts. Requests to bind precede the creation of tasks.
    pub(crate) fn steps(&self) -> Vec<TargetStep> {
        let prepare = self.charts.iter().flat_map(|chart| chart.state.steps());
        let unmade = self.charts.iter().filter(|chart| chart.state.create);
        prepare.chain(unmade.map(ReleaseChart::create)).collect()
    }

    /// Returns whether a chart makes progress.
    pub(crate) fn is_rendering(&self) -> bool {
        self.charts.iter().any(|chart| chart.state.progress.is_in_progress())
    }

    /// Returns whether a chart is finished although its Release has changed again.
    pub(crate) fn is_superseded(&self) -> bool {
        self.charts.iter().any(|chart| chart.is_superseded)
    }

    /// Returns the charts that were begun since the last bootstrap chart. A Release that is held begins again.
    pub(crate) fn begun(&self, view: &View<'_>, holds: &[Held]) -> Begun {
        let held: BTreeSet<_> =
            holds.iter().filter(|it| it.cause != Cause::Leaving).map(|held| &held.release).collect();
        let mut begun = Begun::default();
        for ReleaseChart { bound, assigned, state, .. } in &self.charts {
            let (release, content) = (&bound.release.meta.name, state.chart.content);
            let is_begun = match state.progress {
                _ if held.contains(release) => false,
                ChartProgress::WithoutTask | ChartProgress::Rendering => true,
                ChartProgress::Rendered { .. } => {
                    view.memory.begun.content(release, || entry(bound, assigned)) == Some(content)
                }
                _ => false,
            };
            if is_begun {
                begun.releases.insert(release.clone(), (entry(bound, assigned), content));
            }
        }
        begun
    }

    pub(crate) fn ask_again(&self) -> Option<Duration> {
        self.charts.iter().filter_map(|chart| chart.state.ask_again()).chain(self.due_in).min()
    }

    /// Returns which hosts have no RegistryBinding, and what to do.
    pub(crate) fn describe(&self, unmatched: &[Unmatched]) -> String {
        let sentence = |it: &Unmatched| {
            format!(
                "host {}, from which Release {} pulls its resource `{}`",
                it.host, it.release, it.resource
            )
        };
        let sentences: Vec<String> = unmatched.iter().map(sentence).collect();
        let advice = match unmatched.iter().find_map(|unmatched| unmatched.ineffective.as_ref()) {
            Some(Ineffective::InvalidSelector(binding)) => {
                format!(
                    "correct spec.targetSelector of RegistryBinding {binding}, or delete that RegistryBinding"
                )
            }
            Some(Ineffective::NotGranted(binding)) => format!(
                "grant RegistryBinding to Target for RegistryBinding {binding}, or delete that RegistryBinding"
            ),
            None if self.lost_secrets.is_empty() => "create one for a Registry with that host".to_owned(),
            None => "create one for a Registry with that host, or new charts will soon pull without a Secret"
                .to_owned(),
        };
        format!("No RegistryBinding of this Target serves {}: {advice}", sentences.join("; "))
    }

    /// Returns whether a chart with `host` must wait until there is a RegistryBinding for it.
    ///
    /// It must if every host needs one, or if the last chart pulls from `host` with a Secret: the binding may only be
    /// renamed or restored. If the binding is ineffective, that is a mistake until it is corrected or deleted.
    fn waits_for_binding(
        &mut self,
        view: &View<'_>,
        host: &str,
        has_secret: bool,
        is_ineffective: bool,
    ) -> bool {
        if view.options.strict {
            return true;
        }
        if !has_secret || is_ineffective {
            return has_secret;
        }
        let lost = Missing::PullSecret(host.into());
        let left = view.options.removal_delay.checked_sub(view.clock().missing_for(&lost));
        let left = left.filter(|left| !left.is_zero());
        self.lost_secrets.insert(lost);
        self.due_in = self.due_in.into_iter().chain(left).min();
        left.is_some()
    }
}

impl ReleaseChart {
    /// Returns `settingsHash` for its entry.
    pub(crate) fn settings_hash(&self) -> String {
        static HASHES: Memo<String> = Memo::new();
        HASHES.of(self.settings, || {
            crate::naming::hash::hash8(
                &self.settings.iter().flatten().map(|it| it.to_hex()).collect::<String>(),
            )
        })
    }

    /// Returns whether a chart with `hash` in its tag has the same content, even if an earlier controller has rendered it.
    pub(crate) fn has_content(&self, hash: &ContentHash) -> bool {
        let values = self.settings[0].filter(|_| !self.is_superseded);
        let content = values.map(|values| content_of(&self.bound, &self.assigned, values, &self.secrets));
        let earlier =
            content.iter().flat_map(|it| (1..TEMPLATE_VERSION).rev().map(|template| it.hash_for(template)));
        std::iter::once(self.state.chart.content).chain(earlier).any(|it| ContentHash::of(it) == *hash)
    }

    fn create(&self) -> TargetStep {
        let Chart { coordinates, registry, task, .. } = &self.state.chart;
        let (release, version) = (&self.bound.release, &self.bound.version);
        let order = NewReleaseTask {
            name: task.clone(),
            coordinates: coordinates.clone(),
            registry: registry.clone(),
            release: release.meta.name.clone(),
            release_revision: release.meta.revision(),
            stored: self.bound.revision.as_ref().map(|it| Box::new(it.meta.clone())),
            component_version: version.meta.name.clone(),
            component_version_revision: version.meta.revision(),
            overrides: self.bound.input.reading.overrides.clone(),
            pull_secrets: self.secrets.clone(),
            drops_secret: self.drops_secret,
            component: self.assigned.component.clone(),
            target_namespace: self.assigned.namespace.clone(),
            settings: Box::new(
                self.bound
                    .amended_settings(&self.assigned)
                    .unwrap_or_else(|| release.content.settings().clone()),
            ),
            chart: chart_config(
                &self.assigned.release_chart,
                coordinates,
                format!("Release {}", release.meta.name),
            ),
        };
        TargetStep::CreateReleaseTask(order)
    }
}

/// Returns what the bootstrap chart says about a release, besides its chart. A chart that was begun with other words must
/// not be delivered with these.
fn entry(bound: &BoundRelease, assigned: &Assigned) -> String {
    let taken = bound.input.wanted.as_ref();
    let rules = taken.map(|it| PayloadHash::of(&(&it.rules, &it.lists)).to_hex()).unwrap_or_default();
    let revision =
        bound.revision.as_ref().map(|it| format!("{}{:?}", it.meta.name.name, bound.input.reading.overrides));
    let revision = revision.unwrap_or_default();
    let settings = bound.release.content.settings.as_ref().map(|it| it.hash.to_hex()).unwrap_or_default();
    // A check is only about the current content, and a new account counts at once.
    let limited = bound
        .grant
        .as_ref()
        .map(|it| format!("{}{}", bound.release.content.id(&bound.version), it.meta.generation));
    format!("{}{rules}{revision}{settings}{}", assigned.identity, limited.unwrap_or_default())
}

/// Returns the content of Chart.yaml. It may only contain what determines the tag.
pub(crate) fn chart_config(name: &str, coordinates: &Coordinates, description: String) -> api::ChartConfig {
    api::ChartConfig {
        name: name.to_owned(),
        description,
        version: coordinates.tag.to_string(),
        app_version: coordinates.tag.to_string(),
    }
}

/// Determines the progress of each release chart. There are no charts without a registry.
pub(crate) fn plan(
    view: &View<'_>,
    owned: &Owned,
    registry: Option<&CachedRegistry>,
    releases: &Releases,
    workloads: &Workloads,
) -> ReleaseCharts {
    let mut planned = ReleaseCharts::default();
    let Some(registry) = registry else { return planned };
    let mut tasks = TasksByRepository::default();
    for task in &owned.tasks {
        tasks.entry(task.coordinates.chart_path()).or_default().push(task);
    }
    for (bound, assigned) in &workloads.assigned {
        let (release, secrets) = (&bound.release.meta.name, releases.secrets_for(bound));
        let repository = layout::release_repository(&view.name().namespace, release);
        let last = tasks.get(&*repository).map(Vec::as_slice).unwrap_or_default();
        if let Some(why) =
            reads_rendered_chart(view, bound, secrets).or_else(|| unknown_pull_settings(bound, secrets, last))
        {
            planned.lacking.insert(release.clone(), why);
            continue;
        }
        let repositories = bound.version.repositories.iter();
        let unmatched = repositories.filter(|(address, _)| secrets.of(address).is_none());
        let mut drops_secret = false;
        // All hosts are examined, so that their delays begin together.
        let awaited = unmatched.filter_map(|(address, resource)| {
            let host = host_of(address);
            let mut used = last.iter().flat_map(|task| task.pull_secrets.iter());
            let used = used.find(|(it, _)| is_within(address, it));
            drops_secret |= used.is_some();
            let ineffective = used.and_then(|(_, secret)| secrets.ineffective_for(address, secret));
            let waits = planned.waits_for_binding(view, host, used.is_some(), ineffective.is_some());
            let has_other_path = secrets.by_host.keys().any(|hostname| host_of(hostname) == host);
            waits.then(|| Unmatched {
                release: release.clone(),
                host: if has_other_path { address.clone() } else { host.into() },
                resource: resource.clone(),
                ineffective: ineffective.cloned(),
            })
        });
        if let Some(unmatched) = awaited.collect::<Vec<_>>().into_iter().next() {
            let message = planned.describe(std::slice::from_ref(&unmatched));
            planned.lacking.insert(release.clone(), (Cause::NoPullSettings, message));
            planned.unmatched.push(unmatched);
        } else {
            let chart = release_chart(view, owned, &tasks, registry, bound, assigned, releases);
            planned.charts.push(ReleaseChart { drops_secret, ..chart });
        }
    }
    planned
}

/// Refuses a Release with limits that would pull a chart of this controller with a Secret. Those have the values of all teams.
fn reads_rendered_chart(
    view: &View<'_>,
    bound: &BoundRelease,
    secrets: &PullSecrets,
) -> Option<(Cause, String)> {
    let is_rendered = |address: &str| {
        let namespace = layout::namespace_of(address).filter(|it| layout::is_for_targets_in(it, address));
        namespace.is_some_and(|it| view.cache.targets.iter().any(|target| *target.meta.name.namespace == it))
    };
    let mut addresses = bound.version.repositories.keys().filter(|_| bound.grant.is_some());
    let address = addresses.find(|it| secrets.of(it).is_some() && is_rendered(it))?;
    let why = format!(
        "Release {} has limits, so it may not install {address}, which was rendered for Targets",
        bound.release.meta.name
    );
    Some((Cause::OutsideLimits, why))
}

/// Returns why it is unknown how the cluster pulls the resources of `bound`. `last` are the tasks of its earlier charts.
fn unknown_pull_settings(
    bound: &BoundRelease,
    secrets: &PullSecrets,
    last: &[&CachedRenderTask],
) -> Option<(Cause, String)> {
    let addresses = || bound.version.repositories.keys();
    if let Some(conflict) = addresses().find_map(|address| secrets.conflict_for(address)) {
        return Some((Cause::NoPullSettings, conflict.to_string()));
    }
    let had_secret = |address: &str| {
        last.iter().flat_map(|task| task.pull_secrets.iter()).any(|(it, _)| is_within(address, it))
    };
    if let Some(why) = addresses().filter(|it| had_secret(it)).find_map(|it| secrets.withheld_for(it)) {
        return Some((Cause::OutsideLimits, why.to_owned()));
    }
    // The missing Registry may be the one for this host, unless the workload has always done without.
    let needs_secret = |address: &str| last.is_empty() || had_secret(address);
    let missing = secrets.missing.first()?;
    let is_unknown = addresses().any(|address| secrets.of(address).is_none() && needs_secret(address));
    is_unknown.then(|| (Cause::Missing, missing.to_string()))
}

/// The Target's tasks by their chart paths.
type TasksByRepository<'a> = Lookup<Cow<'a, str>, Vec<&'a CachedRenderTask>>;

fn content_of<'a>(
    bound: &'a BoundRelease,
    assigned: &'a Assigned,
    values: PayloadHash,
    pull_secrets: &'a BTreeMap<Box<str>, Option<PullAccess>>,
) -> ReleaseContent<'a> {
    ReleaseContent {
        chart: &assigned.release_chart,
        component: &assigned.component,
        resources: bound.version.resources,
        entrypoint: &bound.version.entrypoint,
        values,
        target_namespace: &assigned.namespace,
        settings: bound.settings_hash(assigned),
        pull_secrets,
    }
}

fn release_chart(
    view: &View<'_>,
    owned: &Owned,
    tasks: &TasksByRepository<'_>,
    registry: &CachedRegistry,
    bound: &BoundRelease,
    assigned: &Assigned,
    releases: &Releases,
) -> ReleaseChart {
    let secrets: BTreeMap<Box<str>, Option<PullAccess>> = (bound.version.repositories.keys())
        .map(|address| (address.clone(), releases.secrets_for(bound).of(address).cloned().flatten()))
        .collect();
    let (values, fault) = bound.release.content.values_at(&bound.input.reading.overrides);
    let content = content_of(bound, assigned, values, &secrets);
    let release = &bound.release.meta.name;
    let state_of =
        |content| chart_state(view, owned, tasks, registry, &bound.release, content, fault.as_deref());
    let newest = state_of(content.hash());
    let begun = view.memory.begun.content(release, || entry(bound, assigned));
    let begun = begun.filter(|begun| *begun != newest.chart.content && !newest.progress.is_begun());
    let begun = begun.map(state_of).filter(|begun| begun.progress.is_begun());
    ReleaseChart {
        bound: bound.clone(),
        assigned: assigned.clone(),
        settings: [Some(values), bound.release.content.settings.as_ref().map(|it| it.hash)],
        is_superseded: begun.is_some(),
        state: begun.unwrap_or(newest),
        secrets,
        drops_secret: false,
    }
}

/// Determines the progress of the chart of `release` with this content.
fn chart_state(
    view: &View<'_>,
    owned: &Owned,
    tasks: &TasksByRepository<'_>,
    registry: &CachedRegistry,
    release: &CachedRelease,
    content: PayloadHash,
    fault: Option<&str>,
) -> ChartState {
    let repository = layout::release_repository(&view.name().namespace, &release.meta.name);
    let generation = existing_generation(view, owned, tasks, &repository, content);
    let generation = generation.unwrap_or(release.meta.generation);
    let state_at = |generation| {
        let coordinates =
            registry.coordinates(&repository, &layout::release_tag(generation, &ContentHash::of(content)));
        let task = task_name(view, owned, &release.meta.name, &coordinates);
        let chart = Chart { coordinates, registry: registry.meta.name.clone(), task, content };
        match fault {
            Some(fault) => chart::invalid(view, chart, fault.to_owned()),
            None => chart::examine(view, owned, chart),
        }
    };
    // Another artifact may have the needed name, which contains a short hash. Another tag leads to another name. It also
    // has another digest, so a deletion that the registry carries out later cannot affect it.
    let is_leaving = |artifact: &ObjectName| {
        !owned.holds(artifact)
            && view.cache.render_artifacts.get(artifact).is_some_and(|it| it.is_deletion_pending())
    };
    let mut states = (generation..=i64::MAX).map(state_at);
    let free = states.find(|state| {
        !matches!(state.progress, ChartProgress::Collision { .. }) && !is_leaving(&state.artifact)
    });
    free.unwrap_or_else(|| state_at(generation))
}

/// Returns the name of the task for the chart at `coordinates`: that of the existing task, or the first unused one.
fn task_name(view: &View<'_>, owned: &Owned, release: &ObjectName, coordinates: &Coordinates) -> Arc<str> {
    if let Some(task) = owned.task_at(coordinates) {
        return task.meta.name.name.clone();
    }
    let is_free = |name: &String| {
        let task = view.cache.render_tasks.get(&view.name().sibling(name.as_str()));
        task.is_none_or(|task| owned::is_orphan(view, task))
    };
    let mut names = names::release_tasks(release, &view.name().name, coordinates);
    names.find(is_free).unwrap_or_default().into()
}

/// Returns the generation in an existing tag with the same content, because a Release's generation also counts changes
/// that do not affect the chart. Prefers a tag that the Target is bound to, then the highest generation.
fn existing_generation(
    view: &View<'_>,
    owned: &Owned,
    tasks: &TasksByRepository<'_>,
    repository: &str,
    content: PayloadHash,
) -> Option<i64> {
    let hash = ContentHash::of(content);
    let generation = |tag: &str| {
        let (generation, found) = layout::parse_release_tag(tag)?;
        (found == hash).then_some(generation)
    };
    let key = IndexKey::repository(&view.name().namespace, repository);
    let artifacts = view.cache.render_artifacts.by(&key).filter_map(|artifact| {
        let held = owned.holds(&artifact.meta.name);
        let is_usable = held || !artifact.meta.terminating;
        Some((held, generation(&artifact.coordinates.tag).filter(|_| is_usable)?))
    });
    let tasks = tasks.get(repository).into_iter().flatten().filter_map(|task| {
        let is_usable = !task.meta.terminating && task.content == content;
        Some((owned.holds(task.artifact()), generation(&task.coordinates.tag).filter(|_| is_usable)?))
    });
    artifacts.chain(tasks).max().map(|(_, generation)| generation)
}
