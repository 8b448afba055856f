//! The deliveries of a Target, and its condition `Installed`.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::conditions::installed::{FAILED, INSTALLING, SILENT, TYPE, UNHEALTHY, UP_TO_DATE};
use solar_api::conditions::{bootstrap_ready, ready, registry_resolved, token_expiring};
use solar_api::{self as api, ChartState};

use super::vanished::{self, Role};
use crate::delivery::hold_reason::HoldReason;
use crate::delivery::{Contact, Delivery, Evidence, Facts, Fresh, Pushed, Seen, State};
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::reporting::condition::{self, Status, Wanted};
use crate::rollout;
use crate::store::table::{IndexKey, Lookup};
use crate::target_report::{Chart, Contents, Silence, Trouble, TroubleKind, last_observation};
use crate::targets::base::held::{self, Effect};
use crate::targets::base::owned::Owned;
use crate::targets::base::view::View;
use crate::targets::bootstrap::chart::{BootstrapState, Parts};
use crate::targets::charts::chart::ChartProgress;
use crate::targets::next::next_chart::NextChart;
use crate::targets::next::wait::Wait;
use crate::targets::past::Past;
use crate::targets::wanted::releases::{BoundRelease, Releases};
use crate::targets::wanted::unaccepted::Treatment;
use crate::time::retry;

/// The report of a Target, beside its charts.
pub(crate) struct Comparison<'a> {
    view: View<'a>,
    past: &'a Past,
    releases: &'a Releases,
    next: &'a NextChart,
    contact: Contact,
    evidence: Option<Evidence<'a>>,
    /// The entries of the report, by unique name.
    reported: Lookup<&'a str, &'a Chart>,
    /// The accepted releases whose current content is in the last pushed bootstrap chart.
    pushed: Lookup<&'a ObjectName, Pushed>,
    /// The chart paths in the newest bootstrap chart.
    planned: BTreeSet<&'a str>,
    /// The version of the last pushed bootstrap chart, if it has the current input.
    current: Option<i64>,
    /// The failures of the releases whose current content has removed all their workloads.
    vanished: BTreeMap<&'a ObjectName, String>,
}

impl<'a> Comparison<'a> {
    pub(crate) fn of(
        view: &View<'a>,
        owned: &Owned,
        past: &'a Past,
        parts: Parts<'a>,
        bootstrap: &BootstrapState,
    ) -> Self {
        let report = view.cache.reports.get(view.name());
        let contact = match report {
            None if view.has_hidden_report() => Contact::Lost(Silence::Forbidden),
            _ => Contact::of(view.cache, view.target, view.now),
        };
        let pushed_at = past.pushed_task().and_then(|task| task.pushed_at);
        let digest = past.pushed_task().and_then(|task| task.status.get().digest);
        let evidence = report.and_then(|it| last_observation(it, view.target).ok()).map(|report| Evidence {
            report,
            bootstrap: digest.as_deref().and_then(PayloadHash::of_digest),
            pushed_at,
            has_chart: digest.is_some() || view.target.status.get().chart_url.is_some(),
            now: view.now,
        });
        let current = bootstrap.wanted().filter(
            |it| matches!(&it.state.progress, ChartProgress::Rendered { digest: own } if Some(own) == digest.as_ref()),
        );
        let comparison = Self {
            vanished: BTreeMap::new(),
            view: *view,
            past,
            releases: parts.releases,
            next: parts.next,
            contact,
            evidence,
            reported: evidence.iter().flat_map(|it| &it.report.releases).map(|it| (&*it.name, it)).collect(),
            pushed: pushed(owned, past, parts),
            planned: past.planned_entries().unwrap_or_default().iter().map(|it| &*it.repository).collect(),
            current: current.filter(|it| !it.is_superseded).map(|it| it.version),
        };
        Self { vanished: comparison.find_vanished(), ..comparison }
    }

    fn find_vanished(&self) -> BTreeMap<&'a ObjectName, String> {
        let status = LazyCell::new(|| self.view.target.status.get());
        let failure = |bound: &'a BoundRelease| {
            let has = Seen::of(self.facts(bound, None)).contents.filter(|it| *it != Contents::Workloads)?;
            let id = bound.id(self.view.cache);
            Some((
                &bound.release.meta.name,
                vanished::failure(&status, &bound.release, bound.unique_name(), &id, has)?,
            ))
        };
        self.releases.accepted.iter().filter_map(failure).collect()
    }

    /// Notes in `status` what the workloads of the last pushed bootstrap chart consist of.
    pub(crate) fn record_contents(&self, status: &mut api::TargetStatus) {
        let Some((task, evidence)) = self.past.pushed_task().zip(self.evidence) else { return };
        let cache = self.view.cache;
        let seen = |installed: &InstalledRelease| {
            let chart = self.reported.get(&*installed.name)?;
            let (has, release) = (chart.contents?, cache.releases.get(&installed.release())?);
            let current = self.pushed.get(&release.meta.name).copied();
            let pushed = current.or_else(|| {
                let entry = installed.entry();
                let takes_values = entry.target_values.is_some();
                Some(Pushed { digest: PayloadHash::of_digest(&entry.digest)?, since: None, takes_values })
            });
            // Without stages, only the current content has a known id, and only an annotation asks for it.
            let id = installed
                .revision
                .as_ref()
                .map(|it| rollout::counted_as(cache, release, rollout::id_in(&it.name)).to_owned())
                .or_else(|| {
                    current.and(release.allowed_empty.as_ref())?;
                    Some(release.content.id(cache.component_versions.get(release.version()?)?))
                });
            (evidence.of_chart(chart, pushed) == ChartState::Installed)
                .then(|| (Role::of(release, id.as_deref()), has))
        };
        vanished::record(status, task.installs.iter().map(|it| (&*it.name, seen(it))));
    }

    fn facts<'f>(&'f self, bound: &BoundRelease, standstill: Option<&'f State>) -> Facts<'f> {
        Facts {
            pushed: self.pushed.get(&bound.release.meta.name).copied(),
            standstill,
            contact: self.contact,
            evidence: self.evidence,
            chart: self.reported.get(bound.unique_name()).copied(),
        }
    }

    /// Returns why the whole Target makes no chart. `status` is that of the Target.
    fn standstill(&self, status: &api::TargetStatus, has_pushed: bool) -> Option<State> {
        if self.view.target.suspended {
            return Some(State::Suspended);
        }
        if let Some(Wait::Names(hold)) = &self.next.wait {
            return Some(State::Stopped(hold.to_string().into()));
        }
        let failed = status.conditions.iter().find(|it| match &*it.type_ {
            registry_resolved::TYPE => it.status != Status::True.as_str(),
            bootstrap_ready::TYPE => {
                bootstrap_ready::AWAIT_RECOVERY.contains(&&*it.reason)
                    || it.reason == bootstrap_ready::FAILED && !has_pushed
            }
            _ => false,
        });
        failed.map(|it| State::Stopped(it.message.as_str().into()))
    }

    /// Returns a delivery for each bound Release. `status` is that of the Target. It also knows the causes that only the
    /// actor can find. `has_pushed`: the bootstrap chart can be pulled, so a failed `BootstrapReady` only concerns one workload.
    pub(crate) fn deliveries(&self, status: &api::TargetStatus, has_pushed: bool) -> Vec<Delivery> {
        let (view, conditions) = (&self.view, &status.conditions);
        let standstill = self.standstill(status, has_pushed);
        // The most urgent item counts. A past removal does not hold a Release that is accepted again.
        let is_past = |held: &&api::HeldRelease| {
            HoldReason::of(held) == HoldReason::Leaving
                && self.releases.accepted.iter().any(|it| it.release.meta.name.to_string() == held.release)
        };
        let held: BTreeMap<&str, _> =
            status.held.iter().rev().filter(|it| !is_past(it)).map(|it| (&*it.release, it)).collect();
        let standstill_of = |release: &ObjectName| {
            let own = (!held.is_empty() && !view.target.suspended).then(|| held.get(&*release.to_string()));
            own.flatten().map(|it| held::state_of(it)).or_else(|| standstill.clone())
        };
        let mut open = [TYPE, ready::TYPE].into_iter().filter_map(|it| condition::find(conditions, it));
        let since = open.find(|it| it.status != Status::True.as_str()).map(|it| it.last_transition_time.0);
        let delivery = |release: &ObjectName, content, state| Delivery {
            release: release.clone(),
            content,
            state,
            is_pushed: self.pushed.contains_key(release),
            since,
            contact: self.contact,
            has_health: false,
            seen: Seen::default(),
            report: view.cache.reports.get(view.name()).map(|report| report.version),
            baseline: self.releases.baselines.get(release).cloned().unwrap_or_default(),
            fresh: None,
            rank: view.cache.releases.get(release).map_or(0, |it| it.rank),
        };
        let mut deliveries = BTreeMap::new();
        for bound in &self.releases.accepted {
            let (name, content) = (&bound.release.meta.name, bound.id(view.cache));
            let standstill = standstill_of(name);
            let facts = self.facts(bound, standstill.as_ref());
            let state = match (State::of(facts), facts.chart.and_then(|it| self.withheld(bound, it))) {
                _ if let Some(why) = self.vanished.get(name) => State::Failed(why.as_str().into()),
                (State::Failed(why), Some(withheld)) => State::Failed(format!("{withheld}{why}").into()),
                (State::Obstructed(why), Some(withheld)) => {
                    State::Obstructed(format!("{withheld}{why}").into())
                }
                (state, _) => state,
            };
            let mut delivery = delivery(name, Some(content.into()), state).with_seen(facts);
            delivery.seen.earlier_contents = vanished::recorded(status, bound.unique_name());
            let is_edited = bound.awaits_turn(view, self.past);
            delivery.fresh = bound.input.fresh.clone().map(|it| Fresh { is_edited, ..it });
            deliveries.insert(name, delivery);
        }
        let answers: BTreeMap<_, _> =
            self.releases.acceptances.iter().map(|it| (&it.binding, &it.accepted.message)).collect();
        for it in &self.releases.unaccepted {
            let state = match &it.standing {
                Treatment::Awaited => State::Rendering,
                Treatment::NotReached(why) => State::Waiting(why.as_str().into()),
                Treatment::Held(cause, why) if cause.meaning().effect == Effect::Lacks => {
                    State::Stopped(why.as_str().into())
                }
                // The newest chart still has it. `Refused` would take this Target out of its stage, so a typo could empty that.
                _ if self.planned.contains(&*it.repository) => {
                    standstill_of(&it.release).unwrap_or(State::Rendering)
                }
                _ => State::Refused(answers.get(&it.binding).map_or("", |it| it.as_str()).into()),
            };
            deliveries.insert(&it.release, delivery(&it.release, None, state));
        }
        for binding in view.cache.release_bindings.by(&IndexKey::Target(view.name().clone())) {
            let refused = || State::Refused("No ReferenceGrant allows the ReleaseBinding".into());
            deliveries.entry(&binding.release).or_insert_with(|| delivery(&binding.release, None, refused()));
        }
        deliveries.into_values().collect()
    }

    /// Returns a sentence to precede the problem of `chart`, if the cause may be a pull Secret that `bound` does not get.
    fn withheld(&self, bound: &BoundRelease, chart: &Chart) -> Option<String> {
        let mut addresses =
            bound.version.repositories.keys().filter(|_| chart.state == ChartState::FetchFailed);
        addresses
            .find_map(|it| self.releases.secrets_for(bound).withheld_for(it))
            .map(|why| format!("{why}. "))
    }

    /// Returns when to look again without an event: whether reports can be read, or an unhealthy release has failed.
    pub(crate) fn ask_again(&self) -> Option<Duration> {
        let Some(evidence) = self.evidence else {
            return (self.contact == Contact::Lost(Silence::Forbidden)).then_some(retry::LONGEST);
        };
        let unhealthy = evidence.report.releases.iter().filter(|chart| chart.is_unhealthy());
        unhealthy.filter_map(|chart| chart.trouble().filter(counts_in_time)?.patience(evidence.now)).min()
    }

    /// Returns which of the Target's old charts the cluster may still need.
    pub(crate) fn needed(&self) -> Needed {
        if let Contact::Lost(Silence::Forbidden | Silence::Outdated | Silence::SeveralClusters) = self.contact
        {
            return Needed::All;
        }
        let Some(evidence) = self.evidence else { return Needed::default() };
        if evidence.report.invalid().is_some() {
            return Needed::All;
        }
        let mut digests: BTreeSet<_> = evidence.report.digests().collect();
        // The cluster pulls the current charts from the current registry, so their copies in an earlier one can go.
        if self.current.is_some() && evidence.has_bootstrap() {
            for pushed in self.pushed.values() {
                digests.remove(&pushed.digest);
            }
        }
        Needed::Digests(digests)
    }

    /// Returns the problems in the report: those of the current charts, and those of earlier ones.
    fn problems(&self, evidence: Evidence<'_>) -> (Vec<String>, Vec<String>) {
        let accepted: BTreeMap<_, _> =
            self.releases.accepted.iter().map(|it| (it.unique_name(), it)).collect();
        let (mut current, mut earlier) = (Vec::from_iter(evidence.obstacle()), Vec::new());
        if evidence.has_missed_push() && evidence.report.version > 0 {
            earlier.push(evidence.report.bootstrap.describe_problem("An earlier bootstrap chart"));
        }
        for chart in evidence.report.releases.iter().filter(|chart| chart.state.is_problem()) {
            match accepted.get(&*chart.name).map(|bound| &bound.release.meta.name) {
                Some(name) if evidence.of_chart(chart, self.pushed.get(name).copied()).is_problem() => {
                    let withheld = accepted.get(&*chart.name).and_then(|bound| self.withheld(bound, chart));
                    current.push(format!(
                        "{}{}",
                        withheld.unwrap_or_default(),
                        chart.describe_problem(&format!("Release {name}"))
                    ));
                }
                Some(name) => {
                    // No correction is on its way to a suspended Target, and a new chart rarely brings another login.
                    let lasts = self.view.target.suspended || chart.lacks_login;
                    let list = if lasts { &mut current } else { &mut earlier };
                    list.push(chart.describe_problem(&format!("An earlier chart of Release {name}")));
                }
                None if self.current.is_some() && evidence.runs_bootstrap() => {
                    current.push(chart.describe_problem(&format!("The removed workload {}", chart.name)));
                }
                None => {}
            }
        }
        current.extend(self.vanished.values().cloned());
        (current, earlier)
    }

    /// Returns a sentence for each release whose current chart has been unhealthy or degraded for too long.
    fn unhealthy(&self, evidence: Evidence<'_>) -> Vec<String> {
        let describe = |bound: &BoundRelease| {
            let Facts { chart, pushed, .. } = self.facts(bound, None);
            let has_lasted = |it: Trouble| counts_in_time(&it) && it.has_lasted(evidence.now);
            let chart = chart.filter(|chart| chart.trouble().is_some_and(has_lasted))?;
            let is_kept = self.view.target.suspended && pushed.is_none() && chart.is_unhealthy();
            (is_kept || evidence.of_chart(chart, pushed) == ChartState::Installed)
                .then(|| chart.describe_problem(&format!("Release {}", bound.release.meta.name)))
        };
        self.releases.accepted.iter().filter_map(describe).collect()
    }

    /// Returns the condition `Installed` for a report that counts. The cluster has been behind `since` then, if it is.
    ///
    /// The message does not follow the progress of single Releases, because each step would cost a write.
    fn condition(&self, evidence: Evidence<'_>, since: Timestamp) -> Wanted {
        let (accepted, report) = (&self.releases.accepted, evidence.report);
        let (mut problems, earlier) = self.problems(evidence);
        let reason = if problems.is_empty() { UNHEALTHY } else { FAILED };
        problems.extend(self.unhealthy(evidence));
        match &problems[..] {
            [] => {}
            [only] => return Wanted::no(TYPE, reason, only),
            [first, ..] => {
                return Wanted::no(
                    TYPE,
                    reason,
                    format!("{} charts have a problem. {first}", problems.len()),
                );
            }
        }
        let held = self.next.holds.iter().find(|it| it.cause.meaning().effect.keeps_behind());
        let is_complete = evidence.runs_bootstrap()
            && held.is_none()
            && report.releases.len() == accepted.len()
            && accepted.iter().all(|bound| State::of(self.facts(bound, None)) == State::Installed);
        let runs = match report.version {
            ..=0 => "no bootstrap chart".to_owned(),
            version => format!("bootstrap version {version}"),
        };
        let message = match self.current {
            Some(version) if is_complete => {
                return Wanted::yes(
                    TYPE,
                    UP_TO_DATE,
                    format!("The cluster runs bootstrap version {version}"),
                );
            }
            _ if let Some(held) = held => {
                format!("The cluster has {runs}, and the Target holds Release {}", held.release)
            }
            Some(version) if evidence.has_bootstrap() => {
                format!("The cluster has bootstrap version {version}, and {}", self.activity())
            }
            Some(version) => format!("The cluster has {runs}, but version {version} is the current one"),
            None if !evidence.has_chart && accepted.is_empty() => {
                "The Target has no Release to install".to_owned()
            }
            None => format!("The cluster has {runs}, and the next bootstrap chart is not ready yet"),
        };
        let earlier = earlier.first().map(|problem| format!(". {problem}")).unwrap_or_default();
        Wanted::no(TYPE, INSTALLING, format!("{message}; behind since {since}{earlier}"))
    }

    fn activity(&self) -> String {
        let waiting = self.releases.accepted.iter().find_map(|bound| {
            let chart =
                self.reported.get(bound.unique_name()).filter(|it| it.state == ChartState::Installing)?;
            Some(format!(
                "Release {} waits for its dependency {}",
                bound.release.meta.name,
                chart.waits_for.as_ref()?
            ))
        });
        let unhealthy = || {
            self.releases.accepted.iter().find_map(|bound| {
                let facts = self.facts(bound, None);
                let chart =
                    facts.chart.filter(|chart| chart.trouble().is_some() && Seen::of(facts).is_tried)?;
                let why = chart.message.as_ref().map(|message| format!(" ({message})")).unwrap_or_default();
                Some(format!("Release {} waits for its Pods{why}", bound.release.meta.name))
            })
        };
        waiting.or_else(unhealthy).unwrap_or_else(|| "installs or removes Releases".to_owned())
    }
}

/// Returns whether a trouble makes its Target unhealthy once it has lasted.
fn counts_in_time(trouble: &Trouble) -> bool {
    matches!(trouble.kind, TroubleKind::Failing | TroubleKind::Degraded)
}

/// Returns the accepted releases whose current content is in the last pushed bootstrap chart.
fn pushed<'a>(owned: &Owned, past: &Past, parts: Parts<'a>) -> Lookup<&'a ObjectName, Pushed> {
    let Some(task) = past.pushed_task() else { return Lookup::default() };
    let entries: Lookup<&str, _> = task.installs.iter().map(|it| (&*it.name, it)).collect();
    let rendered =
        parts.release_charts.charts.iter().filter(|chart| !chart.is_superseded).filter_map(|chart| {
            let ChartProgress::Rendered { digest } = &chart.state.progress else { return None };
            Some(((chart.bound.unique_name(), &**digest), owned.task_at(&chart.state.chart.coordinates)?))
        });
    let rendered: Lookup<_, _> = rendered.collect();
    let find = |bound: &'a BoundRelease| {
        let (name, installed) = (&bound.release.meta.name, entries.get(bound.unique_name())?);
        let revision = bound.revision.as_ref().map(|it| &it.meta.name);
        let is_current = installed.revision.as_deref() == revision
            && !installed.presence().has_begun_removal()
            && installed.overrides().is_none_or(|it| it == bound.input.reading.positions())
            && bound.input.is_in(installed);
        // A revision names its content, even if the Target cannot render it again, as with a newer template.
        let own_task = rendered.get(&(bound.unique_name(), &*installed.digest)).copied();
        let since = own_task.or(revision.map(|_| task)).filter(|_| is_current)?.pushed_at;
        let digest = PayloadHash::of_digest(&installed.digest)?;
        Some((name, Pushed { digest, since, takes_values: bound.input.wanted.is_some() }))
    };
    parts.releases.accepted.iter().filter_map(find).collect()
}

/// Returns whether a Release has a use for the Target's deliveries: for its counts, or for its gates.
pub(crate) fn is_followed(view: &View<'_>) -> bool {
    let mut bindings = view.cache.release_bindings.by(&IndexKey::Target(view.name().clone()));
    view.has_report()
        || bindings.any(|it| view.cache.releases.get(&it.release).is_some_and(|it| it.rollout.is_some()))
}

/// Sets the condition `TokenExpiring` while the renewal of the agent's token is overdue, and removes it otherwise.
pub(crate) fn warn_of_token(status: &mut api::TargetStatus, view: &View<'_>) {
    match view.cache.reports.get(view.name()).and_then(|report| report.expiring_token(view.now)) {
        Some(token) => {
            let wanted = Wanted::yes(token_expiring::TYPE, token_expiring::NOT_RENEWED, token.warning());
            condition::set(&mut status.conditions, &wanted, view.target.meta.generation, view.now);
        }
        None => status.conditions.retain(|condition| condition.type_ != token_expiring::TYPE),
    }
}

/// Sets the condition `Installed`, or removes it if there is no report.
pub(crate) fn set(status: &mut api::TargetStatus, installed: Option<&Comparison<'_>>) {
    let stored = condition::find(&status.conditions, TYPE).cloned();
    let (view, wanted) = match installed.map(|it| (it, it.contact, it.evidence)) {
        Some((installed, Contact::Live, Some(evidence))) => {
            let behind = stored.as_ref().filter(|stored| stored.reason == INSTALLING);
            let wanted = installed
                .condition(evidence, behind.map_or(installed.view.now, |it| it.last_transition_time.0));
            if stored.as_ref().is_none_or(|stored| stored.message != wanted.message) {
                status.report_time = Some(Time(evidence.report.time()));
            }
            (installed.view, wanted)
        }
        Some((installed, Contact::Lost(silence), evidence)) => {
            let problem = evidence
                .and_then(|it| installed.problems(it).0.into_iter().chain(installed.unhealthy(it)).next());
            let problem =
                problem.map(|problem| format!(". By its last report: {problem}")).unwrap_or_default();
            (installed.view, Wanted::unknown(TYPE, SILENT, format!("{silence}{problem}")))
        }
        _ => {
            status.conditions.retain(|condition| condition.type_ != TYPE);
            status.report_time = None;
            return;
        }
    };
    condition::set(&mut status.conditions, &wanted, view.target.meta.generation, view.now);
    // The time of a failure must not count as time for installing its correction.
    if stored.is_some_and(|stored| stored.reason != wanted.reason) {
        let own = status.conditions.iter_mut().filter(|condition| condition.type_ == TYPE);
        own.for_each(|condition| condition.last_transition_time = Time(view.now));
    }
}

/// The old charts of a Target that its cluster may still need.
pub(crate) enum Needed {
    /// The newest report cannot be read, or was lost.
    All,
    /// The charts that the report names.
    Digests(BTreeSet<PayloadHash>),
}

impl Default for Needed {
    fn default() -> Self {
        Self::Digests(BTreeSet::new())
    }
}

impl Needed {
    /// Returns whether the chart with the digest that `digest` returns is needed.
    pub(crate) fn contains(&self, digest: impl FnOnce() -> Option<String>) -> bool {
        match self {
            Self::All => true,
            Self::Digests(digests) if digests.is_empty() => false,
            Self::Digests(digests) => digest()
                .and_then(|digest| PayloadHash::of_digest(&digest))
                .is_some_and(|it| digests.contains(&it)),
        }
    }
}
