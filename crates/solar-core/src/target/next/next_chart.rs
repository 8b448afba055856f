//! The content of the next bootstrap chart: the list of what was decided for each workload.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::{BootstrapRelease, NoticedRestore, RemovalRecord};

use super::departure::{self, Departure};
use super::outcome::{self, Bound, Outcome, Stages};
use super::removal::{self, Removals};
use super::{exclusion, inheritance, limit, records};
use crate::fit::fit;
use crate::hash::PayloadHash;
use crate::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::render_task::InstalledRelease;
use crate::retry;
use crate::target::base::held::{Cause, Held};
use crate::target::base::plan::{Missing, Question};
use crate::target::base::view::{Timers, View};
use crate::target::charts::version;
use crate::target::wanted::identities::{self, Hold};
use crate::target::wanted::target_values::Checks;
use crate::target::wanted::{baseline, namespace_labels, workloads};

/// What keeps a whole Target from making its next chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Charts are on their way.
    Charts,
    /// Flux would uninstall workloads because of their names, or that of the bootstrap chart.
    Names(Hold),
    /// Further bindings may be about to be restored.
    Bindings,
    /// A Release is held, and its last entry is unknown.
    LastChart(ObjectName),
}

/// The next bootstrap chart.
pub(crate) struct NextChart {
    /// The entries by unique name.
    pub(crate) entries: BTreeMap<String, BootstrapRelease>,
    /// The unique names of the entries that are copied from the last chart.
    pub(crate) carried: Vec<String>,
    /// The Releases of the last entries that stay, each with the Release whose hold keeps it.
    pub(crate) kept: Vec<(ObjectName, ObjectName)>,
    /// The records of removals.
    pub(crate) removed: Vec<RemovalRecord>,
    /// The unique names of the Releases that are held without an entry.
    pub(crate) absent: Vec<String>,
    pub(crate) holds: Vec<Held>,
    /// The Releases that it drops without a confirmation.
    pub(crate) dropped: Vec<ObjectName>,
    /// The workloads that wait for the removal delay, each with whether it is kept.
    pub(crate) delayed: Vec<(Arc<str>, bool)>,
    pub(crate) removals: Removals,
    /// The restores for the status.
    pub(crate) restores: Vec<NoticedRestore>,
    pub(crate) wait: Option<Wait>,
    /// Whether the Target needs a chart at all.
    pub(crate) is_needed: bool,
    pub(crate) timers: Timers,
    /// What the actor must read before this decision counts.
    pub(crate) question: Option<Question>,
    /// The keys of the checks of values that this decision has used.
    pub(crate) checked: Vec<PayloadHash>,
    /// The keys of the annotations of `confirm-removal` that are used up.
    pub(crate) used_confirmations: Vec<Box<str>>,
}

pub(crate) fn plan(view: &View<'_>, registry: Option<&CachedRegistry>, stages: Stages<'_>) -> NextChart {
    let Stages { owned, record, .. } = stages;
    let (mut checks, mut timers) = (Checks::default(), Timers::default());
    let (mut bound, unbound) = outcome::each(view, stages, &mut checks, &mut timers);
    inheritance::forget_replaced(view, stages, &mut bound);
    departure::delay_successors(view, stages, &mut bound, &mut timers);
    outcome::spread(view, stages.releases, &mut bound, &unbound);
    // A namespace that is restored may get its Registry back before its bindings.
    let mut departures = departure::plan(view, stages, (&bound, &unbound), registry.is_some(), &mut timers);
    if !departures.all.is_empty() || !stages.releases.unaccepted.is_empty() {
        exclusion::hold_rivals(view, stages, &mut bound, &departures);
        outcome::spread(view, stages.releases, &mut bound, &unbound);
        departure::await_winners(view, stages, &bound, &mut departures);
    }
    let (staying, going): (Vec<_>, Vec<_>) = departures.all.iter().partition(|it| it.hold.is_some());
    let removals = removal::plan(view, stages, &going, &unbound, &mut timers);

    let mut entries = Entries::default();
    for it in &bound {
        entries.add_bound(view, registry, stages, it, &removals);
    }
    for it in &staying {
        let inherited = it.is_inherited || inheritance::has_inherited_removal(record, it.entry);
        let entry = BootstrapRelease { inherited, ..it.entry.held(view.target.userdata) };
        entries.carry(&it.release, &it.entry.name, entry);
    }
    let (mut new_records, mut dropped) = (Vec::new(), Vec::new());
    for it in &going {
        if let Some(entry) = removals.staying.get(&it.entry.name) {
            entries.carry(&it.release, &it.entry.name, entry.clone());
        } else {
            new_records.push(records::of_entry(view, record, it.entry, it.is_kept));
            dropped.extend((!it.is_confirmed()).then(|| it.release.clone()));
        }
    }
    let identities: BTreeSet<&str> = bound.iter().filter_map(identity_of).collect();
    let known = identities.iter().copied().chain(departures.all.iter().map(|it| &*it.entry.identity));
    new_records.extend(records::of_refusals(view, record, &known.collect()));

    let holds = holds(view, stages, &bound, &departures.all, &unbound, &mut timers);
    let is_only_early = !bound.is_empty() && bound.iter().all(|it| it.outcome == Outcome::NotReached);
    let has_news = !(entries.delivered.is_empty() && going.is_empty() && new_records.is_empty());
    let wait = wait(view, stages, (&bound, &staying), &entries, &mut timers)
        .or_else(|| without_news(record.is_own, &bound, &staying).filter(|_| !has_news));
    let is_settled = registry.is_some() && wait.is_none() && !view.target.suspended && staying.is_empty();
    let restores = stages.restores.next(view, is_settled, &mut timers);
    let (entries, carried) = entries.finish();
    let absent = bound.iter().filter(|it| it.is_held() && it.last.is_none()).filter_map(|it| it.name);
    let kept = bound
        .iter()
        .filter(|it| it.is_held())
        .filter_map(|it| Some((it.last?.release(), it.release.clone())));
    let kept = kept.chain(staying.iter().map(|it| (it.release.clone(), it.release.clone())));
    let question = if checks.open.is_empty() {
        departures.needs_unwatched.then_some(Question::UnwatchedBindings)
    } else {
        Some(Question::Userdata(checks.open))
    };
    NextChart {
        is_needed: !entries.is_empty()
            || !new_records.is_empty()
            || is_only_early
            || record.is_own && !record.removed().is_empty()
            || view.target.status.get().chart_url.is_some(),
        absent: absent.filter(|name| !entries.contains_key(*name)).map(str::to_owned).collect(),
        entries,
        carried,
        kept: kept.collect(),
        removed: records::next(view, record, new_records),
        holds,
        dropped,
        delayed: delayed(&bound, &staying),
        removals,
        restores,
        wait,
        timers,
        question,
        checked: checks.used,
        used_confirmations: records::used_confirmations(view, owned, &identities),
    }
}

/// Returns the identity under which a bound Release runs, or is about to.
fn identity_of<'a>(bound: &Bound<'a>) -> Option<&'a str> {
    let assigned = bound.chart.filter(|_| !bound.is_held()).map(|chart| &*chart.assigned.identity);
    assigned.or(bound.last.map(|last| &*last.identity))
}

/// Returns the items for the status.
fn holds(
    view: &View<'_>,
    stages: Stages<'_>,
    bound: &[Bound<'_>],
    departures: &[Departure<'_>],
    unbound: &[&InstalledRelease],
    timers: &mut Timers,
) -> Vec<Held> {
    let of_bound = bound.iter().filter_map(|it| {
        let Outcome::Hold(cause, message) = &it.outcome else { return None };
        Some(Held { release: it.release.clone(), cause: *cause, message: message.clone(), identity: None })
    });
    // A workload counts against its limit until the chart without it is pushed. From then on its record does.
    let unpushed = unbound.iter().filter(|entry| entry.is_dropped).filter_map(|entry| {
        let (release, mut records) = (entry.release(), stages.record.removed().iter());
        let counts = records.any(|it| it.is_unconfirmed() && *it.identity() == *entry.identity)
            && limit::of(view, &release, entry).is_some();
        let (message, identity) = (departure::leaving(&release), Some(entry.identity.clone()));
        counts.then_some(Held { release, cause: Cause::Leaving, message, identity })
    });
    // After a rebuild or a restore, no task shows the other Targets the records of the last chart.
    let inherited = stages.record.removed().iter().filter(|_| !stages.record.is_own).filter_map(|it| {
        let release = it.release().filter(|_| it.counts_at(view.now.as_second()))?;
        let message = format!("Release {release} was removed within the last hour");
        timers.wake_after(retry::LONGEST);
        Some(Held { release, cause: Cause::Leaving, message, identity: Some(it.identity().into()) })
    });
    // The Release of a workload that a held one is to take over gets no changes either.
    let displaced = bound.iter().filter(|it| matches!(it.outcome, Outcome::Hold(..))).filter_map(|winner| {
        let mut others = stages.releases.unaccepted.iter().filter(|it| it.release != *winner.release);
        let loser = others.find(|it| winner.last.is_some_and(|last| it.repository == *last.repository))?;
        let message = departure::held_winner(winner.release);
        Some(Held { release: loser.release.clone(), cause: Cause::Needed, message, identity: None })
    });
    let of_departures = departures.iter().filter_map(|it| it.held(view));
    let mut holds: Vec<Held> = of_bound.chain(displaced).chain(of_departures).chain(unpushed).collect();
    for held in inherited {
        // The removal also counts if the Release is bound again, and held for another reason.
        if !holds.iter().any(|it| it.release == held.release && limit::LEAVING.contains(&it.cause.reason())) {
            holds.push(held);
        }
    }
    holds
}

/// Returns the workloads that leave or are replaced as soon as time has passed, each with whether it is kept.
fn delayed(bound: &[Bound<'_>], staying: &[&Departure<'_>]) -> Vec<(Arc<str>, bool)> {
    let is_timed = |cause: Cause| cause.meaning().effect.is_leaving();
    let leaving = staying.iter().filter(|it| it.hold.as_ref().is_some_and(|(cause, _)| is_timed(*cause)));
    let replaced = bound.iter().filter(|it| matches!(it.outcome, Outcome::Hold(Cause::Succeeds, _)));
    let replaced = replaced.filter_map(|it| Some((it.last?.name.clone(), false)));
    leaving.map(|it| (it.entry.name.clone(), it.is_kept)).chain(replaced).collect()
}

/// Returns what concerns the whole Target.
fn wait(
    view: &View<'_>,
    stages: Stages<'_>,
    (bound, staying): (&[Bound<'_>], &[&Departure<'_>]),
    entries: &Entries<'_>,
    timers: &mut Timers,
) -> Option<Wait> {
    let Stages { owned, record, .. } = stages;
    let has_chart = view.target.status.get().chart_url.is_some();
    // The version comes from a restored task, which was deleted because it arrived before the bindings.
    let was_restored = version::stored(view) > 0 && view.memory.given.is_none();
    let was_rebuilt = view.memory.history.is_some_and(|highest| highest > 0);
    let expects_bindings = if has_chart {
        record.installation.is_none() && bound.is_empty()
    } else {
        owned.planned().is_none() && (was_restored || was_rebuilt)
            || !record.is_own && staying.iter().any(|it| it.is_inherited)
    };
    let is_delayed = expects_bindings && timers.delays(view, Missing::UnknownReleases);

    let staying = staying.iter().map(|it| (&it.release, &*it.entry.identity));
    let identities = bound.iter().filter_map(|it| Some((it.release, identity_of(it)?))).chain(staying);
    if let Some(hold) = workloads::renamed(view, record).or_else(|| identities::collision(identities)) {
        return Some(Wait::Names(hold));
    }
    if bound.iter().any(|it| it.outcome == Outcome::Await) {
        return Some(Wait::Charts);
    }
    if is_delayed {
        return Some(Wait::Bindings);
    }
    // The guard of an earlier template would let such a workload go.
    let may_run = |it: &&Bound<'_>| has_chart || it.name.is_none() && (was_restored || was_rebuilt);
    let unknown = bound.iter().filter(|it| it.is_held() && record.installation.is_none()).find(may_run);
    let incomplete = entries.carried.iter().find(|(_, _, entry)| entry.identity.is_none());
    unknown.map(|it| it.release).or(incomplete.map(|it| it.0)).cloned().map(Wait::LastChart)
}

/// Returns why a Target that has nothing to deliver or to remove leaves its last chart alone.
fn without_news(is_own: bool, bound: &[Bound<'_>], staying: &[&Departure<'_>]) -> Option<Wait> {
    if bound.iter().any(|it| matches!(it.outcome, Outcome::Hold(Cause::NotPushed, _))) {
        // Its Registry may have moved, and a copy of the last chart is of no use there.
        return Some(Wait::Charts);
    }
    (!is_own && bound.is_empty() && !staying.is_empty()).then_some(Wait::Bindings)
}

/// The entries of the next chart.
#[derive(Default)]
struct Entries<'a> {
    delivered: BTreeMap<String, BootstrapRelease>,
    /// The entries that are copied, with their Releases and unique names.
    carried: Vec<(&'a ObjectName, String, BootstrapRelease)>,
}

impl<'a> Entries<'a> {
    fn add_bound(
        &mut self,
        view: &View<'_>,
        registry: Option<&CachedRegistry>,
        stages: Stages<'_>,
        bound: &Bound<'a>,
        removals: &Removals,
    ) {
        let inherited = inheritance::stays_inherited(view, stages, bound);
        if let (Outcome::Deliver(digest), Some(chart), Some(registry)) =
            (&bound.outcome, bound.chart, registry)
        {
            let (coordinates, release) = (&chart.state.chart.coordinates, &chart.bound.release);
            let (settings, pull) = (release.content.settings(), registry.pull.as_ref());
            let is_affected =
                |last: &InstalledRelease| last.entry().digest != *digest || bound.is_undone(view);
            let entry = BootstrapRelease {
                chart: baseline::chart(&chart.bound),
                withdrawn_versions: baseline::next_records(release, bound.last, is_affected),
                repository: format!("{}/{}", coordinates.base_url, coordinates.repository),
                insecure: registry.plain_http,
                tag: coordinates.tag.to_string(),
                pull_secret_name: pull.and_then(|pull| pull.secret.clone()),
                pull_options: pull.and_then(|pull| pull.options.clone()),
                digest: digest.clone(),
                identity: Some(chart.assigned.identity.clone()),
                revision: chart.bound.revision.as_ref().map(|revision| revision.meta.name.to_string()),
                target_values: bound.values.clone(),
                depends_on: settings.depends_on.iter().map(|it| it.name.clone()).collect(),
                former_dependents: removals.former_dependents(chart.bound.unique_name()),
                namespace_labels: settings.helm.namespace_labels.clone(),
                keep: settings.keeps_workload(),
                max_uninstalls: release.max_uninstalls.as_deref().map(str::to_owned),
                inherited,
                ..BootstrapRelease::default()
            };
            self.delivered.insert(chart.bound.unique_name().to_owned(), entry);
        } else if let Some(last) = bound.last {
            let mut entry = last.held(view.target.userdata);
            // A new limit protects a held workload, too.
            if last.release() == *bound.release {
                let live = view.cache.releases.get(bound.release).and_then(|it| it.max_uninstalls.as_deref());
                entry.max_uninstalls = live.map(str::to_owned).or(entry.max_uninstalls);
            }
            // A removal that had begun does not count for a later unbinding.
            entry.removal.take_if(|removal| removal.step == solar_api::RemovalStep::Dependents);
            // The doubt about a binding stays until its Release is there, which may come from a backup, too.
            entry.inherited = inherited
                || inheritance::has_inherited_removal(stages.record, last)
                || entry.inherited && view.cache.releases.get(bound.release).is_none();
            self.carry(bound.release, &last.name, entry);
        }
    }

    fn carry(&mut self, release: &'a ObjectName, name: &str, entry: BootstrapRelease) {
        self.carried.push((release, name.to_owned(), entry));
    }

    /// Returns all entries by unique name, and the names of the copied ones. An unbound one makes room for a Release that has
    /// taken its name.
    fn finish(mut self) -> (BTreeMap<String, BootstrapRelease>, Vec<String>) {
        let mut held: Vec<_> =
            self.carried.iter_mut().map(|it| &mut it.2).filter(|it| it.removal.is_none()).collect();
        namespace_labels::combine(&mut self.delivered.values_mut().collect::<Vec<_>>(), &mut held);
        let (mut entries, mut carried) = (self.delivered, Vec::new());
        for (_, mut name, entry) in self.carried {
            while entries.contains_key(&name) {
                name = fit(&format!("{name}-unbound"), 63);
            }
            carried.push(name.clone());
            entries.insert(name, entry);
        }
        (entries, carried)
    }
}
