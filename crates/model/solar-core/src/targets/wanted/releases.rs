//! Collects the bound releases, and selects the releases to install.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::WorkloadSettings;
use solar_api::conditions::{accepted, releases_resolved as reason};
use solar_api::names::COMPONENT_VERSION_REF_FINALIZER;

use super::identities::Assigned;
use super::resolver::{self, Candidate, FilterReason, Filtered};
use super::target_values::Checks;
use super::turn::{self, Input};
use super::unaccepted::{self, Lack, Treatment, Unaccepted};
use super::{baseline, finding, rivals};
use crate::access::pull_secret::{self, PullSecrets};
use crate::charts::layout;
use crate::component_version::CachedComponentVersion;
use crate::delivery::{Baseline, Finding};
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::reference_grant::{CachedGrant, limits};
use crate::relations::grant;
use crate::release::CachedRelease;
use crate::release_binding::CachedReleaseBinding;
use crate::render_task::InstalledRelease;
use crate::reporting::condition::Wanted;
use crate::rollout::{self, CachedRevision, CachedRollout};
use crate::store::cache::Cache;
use crate::store::memo::Memo;
use crate::store::table::IndexKey;
use crate::targets::base::acceptance::Acceptance;
use crate::targets::base::owned::Owned;
use crate::targets::base::view::View;
use crate::targets::past::Past;

/// A binding with its Release and ComponentVersion.
#[derive(Clone)]
pub(crate) struct BoundRelease {
    pub(crate) binding: Arc<CachedReleaseBinding>,
    pub(crate) release: Arc<CachedRelease>,
    pub(crate) version: Arc<CachedComponentVersion>,
    /// The ReleaseRevision from which both come, if the Release has a rollout.
    pub(crate) revision: Option<Arc<CachedRevision>>,
    /// The ReferenceGrant whose limits it keeps, if it has any.
    pub(crate) grant: Option<Arc<CachedGrant>>,
    /// What it gets from the Target.
    pub(crate) input: Arc<Input>,
}

impl BoundRelease {
    /// Returns the id under which the Release counts this Target.
    pub(crate) fn id(&self, cache: &Cache) -> String {
        match &self.revision {
            Some(revision) => rollout::counted_as(cache, &self.release, revision.id()).to_owned(),
            None => self.release.content.id(&self.version),
        }
    }

    /// Returns whether an edit of the Target waits for its turn. After a restore or a rebuild, it waits for a person instead.
    pub(crate) fn awaits_turn(&self, view: &View<'_>, past: &Past) -> bool {
        self.input.is_edited() && continued(view, past, &self.release).is_none_or(|it| !it.is_found())
    }

    /// Returns `hasSelector` for its entry. The binding outlives a removed selector for a moment.
    pub(crate) fn has_selector(&self) -> bool {
        let release = &self.release;
        let is_selected = || self.binding.as_written().kind == "Release";
        release.max_uninstalls.is_none() && (release.selector.is_some() || is_selected())
    }

    /// Returns the settings for its chart, or `None` if they are those of the Release.
    pub(crate) fn amended_settings(&self, assigned: &Assigned) -> Option<WorkloadSettings> {
        let stated = self.release.content.settings();
        let named = assigned.complete(stated);
        let Some(account) = self.grant.as_ref().and_then(|grant| grant.account()) else { return named };
        let mut settings = named.unwrap_or_else(|| stated.clone());
        settings.helm.service_account_name = Some(account.to_owned());
        Some(settings)
    }

    /// Returns the hash of the settings for its chart, if there are any.
    pub(crate) fn settings_hash(&self, assigned: &Assigned) -> Option<PayloadHash> {
        static HASHES: Memo<Option<PayloadHash>> = Memo::new();
        let stated = self.release.content.settings.as_ref().map(|it| it.hash);
        let account = self.grant.as_ref().and_then(|grant| grant.account());
        let compute = || self.amended_settings(assigned).map(|it| PayloadHash::of(&it)).or(stated);
        HASHES.of((stated, &assigned.identity, assigned.was_kept, account), compute)
    }

    /// Returns the unique name, which no two installed releases may share.
    pub(crate) fn unique_name(&self) -> &str {
        let given = self.release.unique_name.as_deref().filter(|name| !name.is_empty());
        given.unwrap_or_else(|| self.release.content.default_name(&self.version))
    }
}

type Baselines = BTreeMap<ObjectName, Baseline>;

/// The releases that are bound to a Target.
pub(crate) struct Releases {
    /// The number of bindings that a ReferenceGrant allows.
    pub(crate) bindings: usize,
    /// The releases to install, in the order of the resolver.
    pub(crate) accepted: Vec<BoundRelease>,
    /// The bindings whose releases are not installed.
    pub(crate) filtered: Vec<Filtered>,
    /// The other bound Releases. One without a ReferenceGrant only counts if it is installed.
    pub(crate) unaccepted: Vec<Unaccepted>,
    /// Pull secrets by host.
    pub(crate) secrets: PullSecrets,
    /// The same for each namespace with limits.
    secrets_of_teams: BTreeMap<Arc<str>, PullSecrets>,
    /// The `Accepted` condition for each visible binding.
    pub(crate) acceptances: Vec<Acceptance>,
    /// What Releases with stages have to learn from the workloads that they continue.
    pub(crate) baselines: Baselines,
    /// The values that were looked up in the userdata.
    pub(crate) checks: Checks,
}

impl Releases {
    /// Returns the pull secrets for the chart of `bound`.
    pub(crate) fn secrets_for(&self, bound: &BoundRelease) -> &PullSecrets {
        self.secrets_of_teams.get(&bound.release.meta.name.namespace).unwrap_or(&self.secrets)
    }

    pub(crate) fn all_filtered(&self) -> bool {
        self.bindings > 0 && self.filtered.len() == self.bindings
    }

    /// Returns whether no Release is bound, or all are filtered.
    pub(crate) fn wants_nothing(&self) -> bool {
        self.bindings == 0 && self.unaccepted.is_empty() || self.all_filtered()
    }

    /// Returns the message for a Target without bindings. It explains why a workload may stay.
    pub(crate) fn none_bound(&self) -> &'static str {
        if self.unaccepted.is_empty() {
            "No Release applies to this Target: select it in spec.targetSelector of a Release"
        } else {
            "No ReleaseBinding names this Target with a ReferenceGrant. One has lost its grant, so its workload \
             stays: grant ReleaseBinding to Target again, or delete the ReleaseBinding"
        }
    }

    /// Returns the repositories of the releases that are bound and do not give way to one with a higher priority, even
    /// if they cannot be installed now.
    pub(crate) fn still_bound(&self, view: &View<'_>) -> BTreeSet<String> {
        let others = self.unaccepted.iter().filter(|it| !matches!(it.standing, Treatment::GivesWay(_)));
        let accepted = self.accepted.iter().map(|bound| repository(view, &bound.release.meta.name));
        accepted.chain(others.map(|it| it.repository.clone())).collect()
    }

    /// `ReleasesResolved`.
    pub(crate) fn condition(&self, view: &View<'_>) -> Wanted {
        if self.bindings == 0 {
            return Wanted::no(reason::TYPE, reason::NO_RELEASE_BINDINGS, self.none_bound());
        }
        if self.filtered.is_empty() && self.unaccepted.iter().any(|it| it.standing.is_missing()) {
            let message =
                "Every bound release that was found is accepted; ReleasesRendered names what is missing";
            return Wanted::yes(reason::TYPE, reason::NO_CONFLICTS, message);
        }
        if self.filtered.is_empty() {
            return Wanted::yes(reason::TYPE, reason::NO_CONFLICTS, "Every bound release is accepted");
        }
        Wanted::yes(reason::TYPE, reason::RESOLVED, format!("Filtered: {}", self.refusals(view)))
    }

    /// Returns why each filtered binding is not accepted.
    pub(crate) fn refusals(&self, view: &View<'_>) -> String {
        let sentence = |it: &Filtered| {
            Some(format!("{}: {}", view.cache.release_bindings.get(&it.binding)?.as_written(), it.reason))
        };
        self.filtered.iter().filter_map(sentence).collect::<Vec<_>>().join("; ")
    }
}

pub(crate) fn collect(view: &View<'_>, owned: &Owned, past: &Past) -> Releases {
    let key = IndexKey::Target(view.name().clone());
    let (visible, ungranted): (Vec<_>, Vec<_>) =
        view.cache.release_bindings.by(&key).cloned().partition(|binding| is_visible(view, binding));
    let (mut bound, mut lacking, mut baselines) = (Vec::new(), Vec::new(), Baselines::new());
    let mut checks = Checks::default();
    for binding in &visible {
        match look_up(view, past, binding, &mut baselines, &mut checks) {
            Ok(release) => bound.push(release),
            Err(lack) => lacking.push((&**binding, lack)),
        }
    }
    let (accepted, mut filtered) = resolve(view, owned, past, &bound, &lacking);
    let rest = unaccepted::Rest { lacking: &lacking, filtered: &filtered, ungranted: &ungranted };
    let unaccepted = unaccepted::collect(view, owned, past, &accepted, rest);
    filtered.retain(|filtered| !lacking.iter().any(|(binding, _)| binding.meta.name == filtered.binding));
    let unknown = lacking.iter().filter(|(binding, lack)| !lack.is_awaited(view, &binding.release));
    let unknown = unknown.map(|(binding, lack)| Acceptance::new(binding, lack.acceptance()));
    let limited = accepted.iter().filter(|it| it.grant.is_some());
    let teams: BTreeSet<_> = limited.map(|it| it.release.meta.name.namespace.clone()).collect();
    let secrets_of =
        |team: Arc<str>| (team.clone(), pull_secret::resolve_for(view.cache, view.name(), Some(&team)));
    Releases {
        bindings: visible.len(),
        acceptances: unknown.chain(acceptances_of(view, &bound, &filtered)).collect(),
        accepted,
        filtered,
        unaccepted,
        baselines,
        checks,
        secrets: pull_secret::resolve(view.cache, view.name()),
        secrets_of_teams: teams.into_iter().map(secrets_of).collect(),
    }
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
    past: &Past,
    binding: &Arc<CachedReleaseBinding>,
    baselines: &mut Baselines,
    checks: &mut Checks,
) -> Result<BoundRelease, Lack> {
    let name = &binding.meta.name;
    let readable =
        |kind, name| view.cache.unreadable.sentence(kind, name).map(Lack::Object).map_or(Ok(()), Err);
    readable("Release", &binding.release)?;
    let Some(release) = view.cache.releases.get(&binding.release) else {
        return Err(Lack::Object(format!(
            "Release {} of ReleaseBinding {name} does not exist",
            binding.release
        )));
    };
    if release.version().is_none() && release.rollout.as_ref().is_none_or(|it| it.state.is_none()) {
        let sentence = format!(
            "Release {} has found no usable version of its chart: see the conditions of that Release",
            binding.release
        );
        return Err(Lack::Decision(sentence));
    }
    let last = (release.rollout.is_some() || release.content.takes_values())
        .then(|| continued(view, past, release))
        .flatten();
    let (revision, input) = if let Some(of) = release.rollout.as_deref() {
        let picked = pick(view, past, binding, release, of, baselines)?;
        let (revision, input) = turn::take(view, checks, (of, picked), last);
        (Some(revision), input)
    } else {
        (None, Input::now(view, checks, (&binding.release, &release.content), last))
    };
    let release = match &revision {
        Some(it) => Arc::new(CachedRelease { content: it.content.clone(), ..CachedRelease::clone(release) }),
        None => release.clone(),
    };
    let wanted = &release.content.component_version;
    let missing = |fault: &str| {
        Lack::Object(format!("ComponentVersion {wanted} of Release {} {fault}", release.meta.name))
    };
    if !view.watches(&wanted.namespace) {
        return Err(missing("is in a namespace that is not watched"));
    }
    if !grant::allowed(view.cache, "Release", &name.namespace, "ComponentVersion", &wanted.namespace) {
        return Err(missing("is not granted by a ReferenceGrant in its namespace"));
    }
    let version = if let Some(revision) = &revision {
        revision.version.clone()
    } else {
        readable("ComponentVersion", wanted)?;
        let version = view.cache.component_versions.get(wanted).ok_or_else(|| missing("does not exist"))?;
        if !version.meta.can_be_depended_on(COMPONENT_VERSION_REF_FINALIZER) {
            return Err(missing("is being deleted"));
        }
        version.clone()
    };
    let permit = limits::permit(
        view.cache,
        &binding.release,
        (&release.content, Some(&version)),
        &view.name().namespace,
    );
    let grant = permit.clone().unwrap_or_default().cloned();
    let bound =
        BoundRelease { binding: binding.clone(), version, release, revision, grant, input: Arc::new(input) };
    // `Place` takes this Target out of the stages of the Release, and the rollout then picks another revision for it. So a conflict
    // over a field of the revision must not give `Place`: the next revision could end the conflict, and the Target would go back and
    // forth between the two.
    let is_limited = !matches!(permit, Ok(None));
    match is_limited.then(|| rivals::trespass(view, past, &bound)).flatten() {
        Some((rivals::HELM_RELEASE, why)) => Err(Lack::Permission(why)),
        Some((_, why)) => Err(Lack::Place(why)),
        None => permit.map(|_| bound).map_err(Lack::Permission),
    }
}

/// Returns the entry of the workload of `release`, even if its removal has begun, or if an earlier Release has installed it.
fn continued<'a>(view: &View<'_>, past: &'a Past, release: &CachedRelease) -> Option<&'a InstalledRelease> {
    let own = past.entry_at(&repository(view, &release.meta.name));
    own.filter(|it| !it.presence().is_dropped()).or_else(|| baseline::entry(view, past, release))
}

/// Returns the revision of `release` for this Target, or what is missing.
fn pick(
    view: &View<'_>,
    past: &Past,
    binding: &CachedReleaseBinding,
    bound: &CachedRelease,
    of: &CachedRollout,
    baselines: &mut Baselines,
) -> Result<Arc<CachedRevision>, Lack> {
    let release = &bound.meta.name;
    let path = repository(view, release);
    let (own, entry) = (past.entry_at(&path), baseline::entry(view, past, bound));
    let has = own.and_then(|it| it.revision.as_deref());
    let name = of.pick(view.cache, release, view.target, has, view.now);
    let (finding, settled_at) = finding::of(view, past, (bound, binding), entry);
    let baseline = Baseline { finding, settled_at, ..baseline::of(view, bound, entry, name.as_ref()) };
    let awaits_stages = baseline.awaits_stages;
    // The backup, or git, lacks the revision that the Target keeps until its batch.
    let keeps_lost_revision =
        own.is_some_and(|it| it.is_found() || it.is_taken_over()) && name.as_ref() == has;
    if baseline != Baseline::default() {
        baselines.insert(release.clone(), baseline);
    }
    // People must see all differences, also in later stages. The rules hold this revision unless it runs already.
    let compared = of.state.as_ref().filter(|_| finding == Finding::Undecided).and_then(|state| {
        let id = rollout::withdrawal(state, &state.revision).map_or(&state.revision, |_| &state.stable);
        rollout::find(view.cache, &rollout::name(release, id))
    });
    if let Some(compared) = compared {
        return Ok(compared.clone());
    }
    // In a first installation, the revision of an earlier Release of this name may be all that the Target has.
    let is_first = of.state.as_ref().is_some_and(|state| state.stable.is_empty());
    match name.as_ref().map(|name| (name, rollout::find(view.cache, name))) {
        Some((_, Some(found))) if !awaits_stages => Ok(found.clone()),
        _ if is_first || awaits_stages || keeps_lost_revision => {
            Err(Lack::Stage(format!("The rollout of Release {release} has not reached this Target yet")))
        }
        _ if of.state.is_none() => Err(Lack::Decision(format!(
            "The first rollout of Release {release} has not begun yet: if this lasts, see the conditions of that Release"
        ))),
        Some((name, _)) => {
            Err(Lack::Object(format!("ReleaseRevision {name} of Release {release} does not exist")))
        }
        None => Err(Lack::Object(format!("Release {release} has no revision for this Target"))),
    }
}

/// Returns the accepted releases and the filtered bindings. A running Release takes part even if it is `lacking` something,
/// so that no rival profits from that.
fn resolve(
    view: &View<'_>,
    owned: &Owned,
    past: &Past,
    bound: &[BoundRelease],
    lacking: &[(&CachedReleaseBinding, Lack)],
) -> (Vec<BoundRelease>, Vec<Filtered>) {
    let installed = past.pushed_entries().map(|installed| {
        installed.iter().map(|release| (&*release.repository, &*release.name)).collect::<BTreeSet<_>>()
    });
    let in_use = if installed.is_none() { owned.repositories_in_use(view) } else { BTreeSet::new() };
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
            is_limited: bound.grant.is_some(),
        }
    });
    let running = lacking.iter().filter_map(|(binding, _)| {
        let path = repository(view, &binding.release);
        Some(Candidate {
            binding: &binding.meta.name,
            release: view.cache.releases.get(&binding.release)?,
            unique_name: &past.undropped().find(|it| *it.repository == path)?.name,
            is_running: true,
            created: binding.created,
            is_limited: limits::is_limited(view.cache, &binding.release.namespace, &view.name().namespace),
        })
    });
    let resolution = resolver::resolve(candidates.chain(running));
    let by_binding: BTreeMap<&ObjectName, &BoundRelease> =
        bound.iter().map(|bound| (&bound.binding.meta.name, bound)).collect();
    let find = |candidate: &Candidate<'_>| by_binding.get(candidate.binding).map(|bound| (*bound).clone());
    (resolution.accepted.iter().filter_map(find).collect(), resolution.filtered)
}

/// Returns the [chart path](layout) of `release`.
pub(crate) fn repository(view: &View<'_>, release: &ObjectName) -> String {
    layout::release_repository(&view.name().namespace, release)
}
