//! Collects the bound releases, and selects the releases to install.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::conditions::{accepted, releases_resolved as reason};
use solar_api::names::COMPONENT_VERSION_REF_FINALIZER;

use super::acceptance::Acceptance;
use super::dependencies::{self, Node};
use super::installation::Record;
use super::owned::Owned;
use super::plan::Missing;
use super::version;
use super::view::View;
use crate::component_version::CachedComponentVersion;
use crate::condition::{self, Status, Wanted};
use crate::grant;
use crate::layout;
use crate::object::ObjectName;
use crate::pull_secret::{self, PullSecrets};
use crate::release::CachedRelease;
use crate::release_binding::CachedReleaseBinding;
use crate::render_task::InstalledRelease;
use crate::resolver::{self, Candidate, FilterReason, Filtered};
use crate::rollout::{self, CachedRevision, CachedRollout};
use crate::table::IndexKey;

/// A binding with its Release and ComponentVersion.
#[derive(Clone)]
pub(super) struct BoundRelease {
    pub(super) binding: Arc<CachedReleaseBinding>,
    pub(super) release: Arc<CachedRelease>,
    pub(super) version: Arc<CachedComponentVersion>,
    /// The ReleaseRevision from which both come, if the Release has a rollout.
    pub(super) revision: Option<Arc<CachedRevision>>,
}

impl BoundRelease {
    /// Returns the unique name, which no two installed releases may share.
    pub(super) fn unique_name(&self) -> &str {
        let given = self.release.unique_name.as_deref().filter(|name| !name.is_empty());
        given.unwrap_or_else(|| self.release.content.default_name(&self.version))
    }
}

/// The releases that are bound to a Target.
pub(super) struct Releases {
    /// The number of bindings that a ReferenceGrant allows.
    pub(super) bindings: usize,
    /// Installed releases whose bindings have lost their ReferenceGrant, one sentence each.
    pub(super) ungranted: Vec<String>,
    /// The releases to install, in the order of the resolver.
    pub(super) accepted: Vec<BoundRelease>,
    /// The bindings whose releases are not installed.
    pub(super) filtered: Vec<Filtered>,
    /// Installed releases that are filtered because of what may be a typo: a sentence for each binding.
    pub(super) invalid: BTreeMap<ObjectName, String>,
    /// The installed releases that are not accepted any more.
    pub(super) removed: Vec<Missing>,
    /// Missing objects that bindings refer to, one sentence each.
    pub(super) missing: Vec<String>,
    /// Pull secrets by host.
    pub(super) secrets: PullSecrets,
    /// The `Accepted` condition for each visible binding.
    pub(super) acceptances: Vec<Acceptance>,
}

impl Releases {
    pub(super) fn all_filtered(&self) -> bool {
        self.bindings > 0 && self.filtered.len() == self.bindings
    }

    /// Returns whether nothing is to be installed, and nothing ever was.
    pub(super) fn never_installed(&self, view: &View<'_>) -> bool {
        let is_empty = (self.bindings == 0 || self.all_filtered()) && self.ungranted.is_empty();
        is_empty && view.target.status.get().chart_url.is_none()
    }

    /// Returns whether the last release was unbound, so that an empty bootstrap chart must uninstall it. Releases that
    /// are filtered or have lost their grant are still bound: a typo must not uninstall anything.
    pub(super) fn was_emptied(&self, view: &View<'_>) -> bool {
        self.bindings == 0 && self.ungranted.is_empty() && view.target.status.get().chart_url.is_some()
    }

    /// Returns the message for a Target without bindings. It explains why the last bootstrap chart may stay.
    pub(super) fn none_bound(&self) -> &'static str {
        if self.ungranted.is_empty() {
            "No ReleaseBinding names this Target: bind a Release to it"
        } else {
            "No ReleaseBinding names this Target with a ReferenceGrant. One has lost its grant, so the last bootstrap chart \
             stays: grant ReleaseBinding to Target again, or delete the ReleaseBinding"
        }
    }

    /// Returns the repositories of the releases that are bound and do not give way to one with a higher priority, even
    /// if they cannot be installed now.
    pub(super) fn still_bound(&self, view: &View<'_>) -> BTreeSet<String> {
        let replaced = self.filtered.iter().map(|filtered| &filtered.binding);
        let replaced: BTreeSet<_> = replaced.filter(|binding| !self.invalid.contains_key(binding)).collect();
        let bindings = view.cache.release_bindings.by(&IndexKey::Target(view.name().clone()));
        let bindings = bindings.filter(|binding| !replaced.contains(&binding.meta.name));
        bindings.map(|binding| repository(view, &binding.release)).collect()
    }

    /// `ReleasesResolved`.
    pub(super) fn condition(&self) -> Wanted {
        if self.bindings == 0 {
            return Wanted::no(reason::TYPE, reason::NO_RELEASE_BINDINGS, self.none_bound());
        }
        if self.filtered.is_empty() && !self.missing.is_empty() {
            let message =
                "Every bound release that was found is accepted; ReleasesRendered names what is missing";
            return Wanted::yes(reason::TYPE, reason::NO_CONFLICTS, message);
        }
        if self.filtered.is_empty() {
            return Wanted::yes(reason::TYPE, reason::NO_CONFLICTS, "Every bound release is accepted");
        }
        let filtered: Vec<String> = self.filtered.iter().map(ToString::to_string).collect();
        Wanted::yes(reason::TYPE, reason::RESOLVED, format!("Filtered: {}", filtered.join("; ")))
    }
}

pub(super) fn collect(view: &View<'_>, owned: &Owned, record: &Record) -> Releases {
    let key = IndexKey::Target(view.name().clone());
    let (visible, ungranted): (Vec<_>, Vec<_>) =
        view.cache.release_bindings.by(&key).cloned().partition(|binding| is_visible(view, binding));
    let (mut bound, mut missing, mut acceptances) = (Vec::new(), Vec::new(), Vec::new());
    for binding in &visible {
        match look_up(view, record, binding) {
            Ok(release) => bound.push(release),
            Err(sentence) => {
                let accepted = Wanted::unknown(accepted::TYPE, accepted::MISSING_DEPENDENCIES, &*sentence);
                acceptances.push(Acceptance::new(binding, accepted));
                missing.push(sentence);
            }
        }
    }
    let secrets = pull_secret::resolve(view.cache, view.name());
    let installed = LastChart { releases: record.or(owned.installed()), owned };
    let (accepted, filtered) = resolve(view, installed, &bound);
    acceptances.extend(acceptances_of(view, &bound, &filtered));
    let ungranted = lost_grants(view, installed, &ungranted, &bound);
    // A Release that is missing may be the dependency.
    if missing.is_empty() {
        missing.extend(dependencies::missing(&nodes(&accepted)));
    }
    // An empty bootstrap chart needs nothing.
    if !visible.is_empty() {
        missing.extend(secrets.missing.iter().map(|missing| {
            format!("Registry {} of RegistryBinding {} does not exist", missing.registry, missing.binding)
        }));
        missing.extend_from_slice(&ungranted);
    }
    Releases {
        bindings: visible.len(),
        ungranted,
        invalid: invalid(view, installed, &bound, &accepted, &filtered),
        removed: removed(view, owned, record, &accepted, &bound),
        accepted,
        filtered,
        missing,
        secrets,
        acceptances,
    }
}

/// Returns the graph of the dependencies between `accepted`.
pub(super) fn nodes(accepted: &[BoundRelease]) -> Vec<Node<'_>> {
    let nodes = accepted.iter().map(|bound| Node {
        release: &bound.release.meta.name,
        unique_name: bound.unique_name(),
        depends_on: &bound.release.content.settings().depends_on,
    });
    nodes.collect()
}

/// Returns a sentence for each installed release that was filtered, unless it gives way to one with a higher priority. A
/// typo must not uninstall it.
fn invalid(
    view: &View<'_>,
    installed: LastChart<'_>,
    bound: &[BoundRelease],
    accepted: &[BoundRelease],
    filtered: &[Filtered],
) -> BTreeMap<ObjectName, String> {
    if filtered.is_empty() {
        return BTreeMap::new();
    }
    let repositories = installed.repositories(view);
    let accepted: BTreeSet<&ObjectName> = accepted.iter().map(|bound| &bound.release.meta.name).collect();
    let by_binding: BTreeMap<&ObjectName, &CachedRelease> =
        bound.iter().map(|bound| (&bound.binding.meta.name, &*bound.release)).collect();
    let priorities: BTreeMap<&ObjectName, i32> =
        bound.iter().map(|bound| (&bound.release.meta.name, bound.release.priority)).collect();
    let sentence = |filtered: &Filtered| {
        let release = by_binding.get(&filtered.binding)?;
        let name = &release.meta.name;
        if accepted.contains(name) || !repositories.contains(&*repository(view, name)) {
            return None;
        }
        let Some(rival) = filtered.reason.rival(name) else { return Some(filtered.reason.to_string()) };
        if rival == name {
            // It is bound twice, and its other binding decides.
            return None;
        }
        // Without a record, it is unknown which of the two it installs.
        let gives_way = installed.releases.is_none()
            || accepted.contains(rival)
                && priorities.get(rival).is_some_and(|rival| *rival > release.priority);
        (!gives_way).then(|| {
            format!(
                "{}. Release {name} is installed, so the last bootstrap chart stays: correct one of them, delete a \
                 ReleaseBinding, or give the Release that stays a higher priority",
                filtered.reason
            )
        })
    };
    filtered.iter().filter_map(|filtered| Some((filtered.binding.clone(), sentence(filtered)?))).collect()
}

/// The last bootstrap chart.
#[derive(Clone, Copy)]
struct LastChart<'a> {
    /// The releases in the last bootstrap chart, if they are known.
    releases: Option<&'a [InstalledRelease]>,
    owned: &'a Owned,
}

impl<'a> LastChart<'a> {
    /// Returns the chart paths of the installed releases. If those are unknown, every chart in use counts.
    fn repositories(self, view: &View<'a>) -> BTreeSet<Cow<'a, str>> {
        match self.releases {
            Some(releases) => releases.iter().map(|release| Cow::Borrowed(&*release.repository)).collect(),
            None => self.owned.repositories_in_use(view),
        }
    }
}

/// Returns the installed releases that `accepted` does not continue. They are unknown without the task of the last bootstrap
/// chart, which an earlier Target of this name may have pushed.
fn removed(
    view: &View<'_>,
    owned: &Owned,
    record: &Record,
    accepted: &[BoundRelease],
    bound: &[BoundRelease],
) -> Vec<Missing> {
    // A chart that waits for the registry has waited for this delay already.
    let planned = owned.planned();
    if planned.is_none() {
        let has_chart = view.target.status.get().chart_url.is_some();
        let was_emptied = accepted.is_empty() && has_chart;
        // The version comes from a restored task, which was deleted because it arrived before the bindings.
        let was_restored = !has_chart && version::stored(view) > 0 && view.memory.given.is_none();
        let was_rebuilt = !has_chart && view.memory.history.is_some_and(|highest| highest > 0);
        if was_emptied || was_restored || was_rebuilt {
            return vec![Missing::UnknownReleases];
        }
    }
    let staying: BTreeSet<String> =
        accepted.iter().map(|it| repository(view, &it.release.meta.name)).collect();
    let accepted: BTreeMap<&str, &BoundRelease> =
        accepted.iter().map(|bound| (bound.unique_name(), bound)).collect();
    // A release whose removal has begun has waited for this delay, too.
    let installed = record.or(planned).unwrap_or_default().iter().filter(|installed| !installed.is_unbound);
    let removed =
        installed.filter(|installed| !staying.contains(&*installed.repository)).filter(|installed| {
            let successor = accepted.get(&*installed.name);
            successor.is_none_or(|successor| has_waited(view, successor, installed, bound))
        });
    removed.map(|installed| Missing::Release(installed.name.clone())).collect()
}

/// Returns whether `successor` replaces the release `installed` only because that one is no longer bound. Its binding may
/// just be renamed. If the successor was bound for this purpose, its own binding is new, or has bound the installed
/// release before.
fn has_waited(
    view: &View<'_>,
    successor: &BoundRelease,
    installed: &InstalledRelease,
    bound: &[BoundRelease],
) -> bool {
    let is_installed = |it: &BoundRelease| repository(view, &it.release.meta.name) == *installed.repository;
    // A time in the future means that the clock was set back.
    let is_old = |since: i64| view.now.as_second().abs_diff(since) >= view.options.removal_delay.as_secs();
    // The binding may have bound the installed release until it was edited. One that has waited for the name was not
    // accepted until now.
    let was_accepted = || {
        // While the delay runs, the condition is as young as the delay, whatever the clock says.
        let is_delayed = view.memory.missing.contains_key(&Missing::Release(installed.name.clone()));
        if successor.binding.meta.generation == 1 || is_delayed {
            return false;
        }
        let conditions = successor.binding.shared_conditions.get();
        let accepted = condition::find(&conditions, accepted::TYPE);
        let accepted = accepted.filter(|accepted| accepted.status == Status::True.as_str());
        accepted.is_some_and(|accepted| is_old(accepted.last_transition_time.0.as_second()))
    };
    is_old(successor.binding.created) && !bound.iter().any(is_installed) && !was_accepted()
}

/// Returns the `Accepted` conditions of `bound`.
fn acceptances_of(view: &View<'_>, bound: &[BoundRelease], filtered: &[Filtered]) -> Vec<Acceptance> {
    let filtered: BTreeMap<&ObjectName, &FilterReason> =
        filtered.iter().map(|filtered| (&filtered.binding, &filtered.reason)).collect();
    let acceptance = |bound: &BoundRelease| {
        let accepted = if let Some(reason) = filtered.get(&bound.binding.meta.name) {
            Wanted::no(accepted::TYPE, reason.word(), reason.to_string())
        } else {
            let message =
                format!("Release {} is accepted by Target {}", bound.release.meta.name, view.name());
            Wanted::yes(accepted::TYPE, accepted::ACCEPTED, message)
        };
        Acceptance::new(&bound.binding, accepted)
    };
    bound.iter().map(acceptance).collect()
}

fn is_visible(view: &View<'_>, binding: &CachedReleaseBinding) -> bool {
    let target = &view.name().namespace;
    grant::allowed(view.cache, "ReleaseBinding", &binding.meta.name.namespace, "Target", target)
}

/// Returns the Release and ComponentVersion behind `binding`, or what is missing. A terminating Release counts until it
/// is gone.
fn look_up(
    view: &View<'_>,
    record: &Record,
    binding: &Arc<CachedReleaseBinding>,
) -> Result<BoundRelease, String> {
    let name = &binding.meta.name;
    let readable = |kind, name| view.cache.unreadable.sentence(kind, name).map_or(Ok(()), Err);
    readable("Release", &binding.release)?;
    let Some(release) = view.cache.releases.get(&binding.release) else {
        return Err(format!("Release {} of ReleaseBinding {name} does not exist", binding.release));
    };
    let has_no_version =
        release.chart.as_ref().is_some_and(|it| it.component == release.content.component_version);
    if has_no_version && release.rollout.as_ref().is_none_or(|it| it.state.is_none()) {
        return Err(format!("Release {} has no version of its chart: its status says why", binding.release));
    }
    let revision = release.rollout.as_ref().map(|it| pick(view, record, &binding.release, it)).transpose()?;
    let release = match &revision {
        Some(it) => Arc::new(CachedRelease { content: it.content.clone(), ..CachedRelease::clone(release) }),
        None => release.clone(),
    };
    let wanted = &release.content.component_version;
    let missing = |fault: &str| format!("ComponentVersion {wanted} of Release {} {fault}", release.meta.name);
    if !view.watches(&wanted.namespace) {
        return Err(missing("is in a namespace that is not watched"));
    }
    if !grant::allowed(view.cache, "Release", &name.namespace, "ComponentVersion", &wanted.namespace) {
        return Err(missing("is not granted by a ReferenceGrant in its namespace"));
    }
    if let Some(version) = revision.as_ref().map(|revision| revision.version.clone()) {
        return Ok(BoundRelease { binding: binding.clone(), release, version, revision });
    }
    readable("ComponentVersion", wanted)?;
    let version = view.cache.component_versions.get(wanted).ok_or_else(|| missing("does not exist"))?;
    if !version.meta.can_be_depended_on(COMPONENT_VERSION_REF_FINALIZER) {
        return Err(missing("is being deleted"));
    }
    Ok(BoundRelease { binding: binding.clone(), version: version.clone(), release, revision })
}

/// Returns the revision of `release` for this Target, or what is missing.
fn pick(
    view: &View<'_>,
    record: &Record,
    release: &ObjectName,
    of: &CachedRollout,
) -> Result<Arc<CachedRevision>, String> {
    let path = repository(view, release);
    let mut installed = record.installation.iter().flat_map(|installation| &installation.releases);
    let has = installed.find(|it| *it.repository == path).and_then(|it| it.revision.as_deref());
    let name = of.pick(view.cache, release, &view.target.meta, has);
    let name = name.ok_or_else(|| format!("Release {release} has no revision yet"))?;
    let found = rollout::find(view.cache, &name).cloned();
    found.ok_or_else(|| format!("ReleaseRevision {name} of Release {release} does not exist"))
}

fn resolve(
    view: &View<'_>,
    known: LastChart<'_>,
    bound: &[BoundRelease],
) -> (Vec<BoundRelease>, Vec<Filtered>) {
    let installed = known.releases.map(|installed| {
        installed.iter().map(|release| (&*release.repository, &*release.name)).collect::<BTreeSet<_>>()
    });
    let in_use = if installed.is_none() { known.repositories(view) } else { BTreeSet::new() };
    let candidates = bound.iter().map(|bound| {
        let repository = &*repository(view, &bound.release.meta.name);
        let is_running = match &installed {
            Some(installed) => installed.contains(&(repository, bound.unique_name())),
            None => in_use.contains(repository),
        };
        Candidate {
            binding: &bound.binding.meta.name,
            release: &bound.release,
            unique_name: bound.unique_name(),
            is_running,
            created: bound.binding.created,
        }
    });
    let resolution = resolver::resolve(candidates);
    let by_binding: BTreeMap<&ObjectName, &BoundRelease> =
        bound.iter().map(|bound| (&bound.binding.meta.name, bound)).collect();
    let find = |candidate: &Candidate<'_>| by_binding.get(candidate.binding).map(|bound| (*bound).clone());
    (resolution.accepted.iter().filter_map(find).collect(), resolution.filtered)
}

/// Returns a sentence for each of the bindings `ungranted` whose release is installed. Bindings that never had a grant are
/// ignored, and those whose release is also bound with a grant.
fn lost_grants(
    view: &View<'_>,
    installed: LastChart<'_>,
    ungranted: &[Arc<CachedReleaseBinding>],
    bound: &[BoundRelease],
) -> Vec<String> {
    if ungranted.is_empty() {
        return Vec::new();
    }
    let installed = installed.repositories(view);
    let granted: BTreeSet<&ObjectName> = bound.iter().map(|bound| &bound.release.meta.name).collect();
    let lost = ungranted
        .iter()
        .filter(|binding| !granted.contains(&binding.release))
        .filter(|binding| installed.contains(&*repository(view, &binding.release)));
    let sentence = |binding: &Arc<CachedReleaseBinding>| {
        format!(
            "ReleaseBinding {} has lost its ReferenceGrant: grant ReleaseBinding to Target again, or delete the \
             ReleaseBinding to uninstall Release {}",
            binding.meta.name, binding.release
        )
    };
    lost.map(sentence).collect()
}

/// Returns the [chart path](layout) of `release`.
pub(super) fn repository(view: &View<'_>, release: &ObjectName) -> String {
    layout::release_repository(&view.name().namespace, release)
}
