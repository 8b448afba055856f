//! How far each workload of one Target has come.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::conditions::{accepted, ready, releases_rendered, removing};
use solar_api::{Gate, RolloutPhase, TargetStatus};
use solar_core::charts::layout;
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::delivery::{Contact, Delivery, Evidence, State};
use solar_core::naming::hash::PayloadHash;
use solar_core::naming::object::ObjectName;
use solar_core::relations::grant;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::render_task::CachedRenderTask;
use solar_core::reporting::condition;
use solar_core::store::table::{CachedObject as _, IndexKey};
use solar_core::target_report::{Silence, last_observation};
use solar_core::targets::{self, CachedTarget, TargetMemory, TargetOptions, TargetStep};
use solar_core::{profile, rollout};
use solar_explain::{Cause, Object};

use super::interest::{Rule, Way, Ways, is_affected};
use super::objects::UNPROCESSED;
use super::view::View;
use crate::record::Key;

const RENDERING: &str = "Its charts are not pushed yet";
const INSTALLING: &str = "The cluster has not installed it yet";
const SUSPENDED: &str = "The Target is suspended";

/// Where a workload stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WorkloadProgress {
    Installed,
    Removed,
    /// Its charts are pushed, and the cluster has never reported.
    Unconfirmed,
    /// The Target installs a rival instead, as intended.
    Yields,
    /// The Target does not accept it.
    Refused,
    /// It has a failure that the commit has not caused.
    Unrelated,
    /// The cluster was silent before the change.
    LongSilent,
    /// The Target is silent or suspended, or has missed its window.
    Absent,
    /// Its Pods lack nodes.
    Degraded,
    Pending,
    /// A status shows a failure, and may be about the commit before.
    Failing,
    /// The cluster has tried this very content.
    Failed,
}

type Found = (WorkloadProgress, Arc<str>);

/// One workload on one Target.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Mark {
    pub standing: WorkloadProgress,
    pub why: Arc<str>,
    /// Whether the change passes the stages, so that their budgets apply.
    pub is_content: bool,
    /// Whether an edit of its Target waits for its turn.
    pub is_edited: bool,
    /// Whether it has passed `gate: Rendered`.
    pub is_rendered: bool,
    /// Whether a suspension keeps the change away. `why` then ends with the command that resumes the Target.
    pub is_suspended: bool,
}

fn of_delivery(delivery: &Delivery) -> Found {
    let (standing, why) = match &delivery.state {
        State::Installed => (WorkloadProgress::Installed, ""),
        State::Rendered | State::Silent(Silence::NeverReported) => (WorkloadProgress::Unconfirmed, ""),
        State::Silent(silence) => {
            return (WorkloadProgress::Absent, format!("The Target is silent. {silence}").into());
        }
        State::Suspended if let Some(why) = &delivery.seen.kept_failure => {
            (WorkloadProgress::Failing, &**why)
        }
        State::Suspended => (WorkloadProgress::Absent, SUSPENDED),
        State::Refused(why) => (WorkloadProgress::Refused, &**why),
        State::Failed(_) | State::Obstructed(_) if !delivery.is_pushed => {
            (WorkloadProgress::Pending, RENDERING)
        }
        State::Failed(why) if delivery.seen.is_tried => (WorkloadProgress::Failed, &**why),
        State::Blocked(why) | State::Stopped(why) => {
            return (WorkloadProgress::Failing, format!("It is held. {why}").into());
        }
        State::Failed(why) | State::Obstructed(why) => (WorkloadProgress::Failing, &**why),
        State::Degraded(why) => (WorkloadProgress::Degraded, &**why),
        State::Waiting(why) | State::Unhealthy(why) => (WorkloadProgress::Pending, &**why),
        State::Rendering => (WorkloadProgress::Pending, RENDERING),
        State::Installing => (WorkloadProgress::Pending, INSTALLING),
    };
    (standing, why.into())
}

fn pending(why: &str) -> Found {
    (WorkloadProgress::Pending, why.into())
}

/// Returns the marks of the affected workloads of `target`, and of the failures of the others.
pub(super) fn of(view: &View<'_>, rules: &[Rule<'_>], target: &CachedTarget) -> Vec<(ObjectName, Mark)> {
    let (cache, name) = (view.cache(), &target.meta.name);
    // A commit that changes nothing has notes about all Targets, so that its success is not taken for theirs.
    let is_idle = rules.is_empty();
    let rules: Vec<_> = rules.iter().filter(|it| it.may_reach(target)).collect();
    if rules.is_empty() && !is_idle || target.meta.terminating {
        return Vec::new();
    }
    let deliveries =
        targets::deliveries(cache, target, view.now).into_iter().map(|it| (it.release.clone(), it)).collect();
    let site = Site { view, target, status: target.status.get(), deliveries, has_work: OnceCell::new() };
    let mut releases: BTreeSet<_> = rules.iter().filter_map(|it| it.release()).collect();
    releases.extend(site.deliveries.keys().chain(target.holds.iter().map(|it| &it.0)).cloned());
    releases.extend(profile::over(cache, &name.namespace).map(|it| it.release.clone()));
    let stranded = solar_core::target_report::address::stranded(cache, target);
    let mark = |release: ObjectName| {
        let ways = rules.iter().flat_map(|it| it.ways(cache, &release, Some(target))).copied().collect();
        let mut mark = site.mark(&release, &ways)?;
        if let Some(cause) = stranded.as_ref().filter(|_| mark.standing == WorkloadProgress::Pending) {
            mark.why = cause.as_str().into();
        }
        Some((release, mark))
    };
    releases.into_iter().filter_map(mark).collect()
}

struct Site<'a> {
    view: &'a View<'a>,
    target: &'a CachedTarget,
    status: TargetStatus,
    deliveries: BTreeMap<ObjectName, Delivery>,
    has_work: OnceCell<bool>,
}

impl Site<'_> {
    fn mark(&self, release: &ObjectName, ways: &Ways) -> Option<Mark> {
        let (name, delivery) = (&self.target.meta.name, self.deliveries.get(release));
        let state = self.view.cache().releases.get(release).and_then(|it| it.rollout_state());
        let is_edited = delivery.is_some_and(Delivery::is_edited) && is_affected(ways);
        let is_revised =
            is_edited || ways.contains(&Way::Edit) && state.is_some_and(|it| it.target_edits.is_some());
        let (is_content, mut is_rendered) = (ways.contains(&Way::Content) || is_revised, false);
        let may_leave = ways.contains(&Way::Binding) || ways.contains(&Way::Removal);
        let is_deleted = self.view.cache().releases.get(release).is_some_and(|it| it.meta.terminating);
        let (mut standing, mut why) = match (delivery, self.view.hides(release, name)) {
            _ if (is_affected(ways) || may_leave) && self.is_rebinding(release) => {
                pending("The controller has not changed its binding yet")
            }
            // The delivery still describes the commit before.
            (Some(_), _) if may_leave && is_deleted => pending("It is being deleted, but is still bound"),
            (Some(_), Some(namespace))
                if ways.contains(&Way::Surroundings) && !is_content && *namespace != release.namespace =>
            {
                pending(&format!("It cannot be confirmed without {}", self.view.missing_right(namespace)))
            }
            (None, _) if may_leave => self.departure(release, ways.contains(&Way::Binding))?,
            (None, _) | (_, Some(_)) => return None,
            (Some(delivery), _) if is_affected(ways) && !self.is_unchanged(release, ways) => {
                let obstacle = self.obstacle(delivery, ways);
                let has_passed =
                    delivery.content.as_ref().is_some_and(|it| delivery.before(Gate::Rendered, it).is_none());
                is_rendered = obstacle.is_none() && has_passed;
                obstacle.unwrap_or_else(|| self.arrival(delivery, ways))
            }
            (Some(delivery), _) => self.aside(delivery, ways.contains(&Way::Access))?,
        };
        if standing == WorkloadProgress::Absent && !self.target.suspended && self.was_silent(release) {
            standing = WorkloadProgress::LongSilent;
        }
        let is_suspended =
            self.target.suspended && matches!(standing, WorkloadProgress::Absent | WorkloadProgress::Failing);
        if is_suspended {
            why = format!("{why}. To resume the Target, run `solar-controller resume {name}`").into();
        }
        Some(Mark { standing, why, is_content, is_edited, is_rendered, is_suspended })
    }

    /// Returns whether new content of `release` gives this Target what it had before the commit. A cluster in contact must have reported that.
    fn is_unchanged(&self, release: &ObjectName, ways: &Ways) -> bool {
        let (cache, name) = (self.view.cache(), &self.target.meta.name);
        let compare = || {
            // A Release that is named has no commit, and is followed on all its Targets.
            let began = self.view.subject.time?;
            let cached = cache.releases.get(release)?;
            let (state, wanted) = (cached.rollout_state()?, self.view.wanted(cached)?);
            let before = match state.phase {
                RolloutPhase::Staged => &state.stable,
                RolloutPhase::Complete if state.stable == wanted => state.previous.as_ref()?,
                RolloutPhase::Complete | RolloutPhase::AtOnce => return None,
            };
            let created = |id: &str| Some(rollout::find(cache, &rollout::name(release, id))?.created);
            let entry = rollout::installed(cache, release, name)?;
            let mut ids: Vec<&str> = vec![before, &wanted, rollout::id_in(&entry.revision.as_ref()?.name)];
            // The commit may be the revert of a revision that never became stable.
            let reverted = state.withdrawn.first().map(|it| &*it.revision);
            ids.extend(reverted.filter(|it| created(it) >= created(&wanted)));
            let is_reported = self.evidence()?.report.releases.iter().any(|it| {
                it.name == entry.name && it.subject() == PayloadHash::of_digest(&entry.entry().digest)
            });
            // A later revision may be that of this very commit.
            Some(
                created(before)? < began.as_second()
                    && rollout::are_alike(cache, release, &ids, self.target)
                    && (is_reported || self.was_silent(release)),
            )
        };
        !ways.contains(&Way::Binding) && !ways.contains(&Way::Surroundings) && compare() == Some(true)
    }

    /// Returns whether the cluster was already silent when `release` was changed.
    fn was_silent(&self, release: &ObjectName) -> bool {
        self.contact_at(self.view.began(release)).has_stopped()
    }

    fn contact_at(&self, time: jiff::Timestamp) -> Contact {
        Contact::of(self.view.cache(), self.target, time)
    }

    fn bindings(&self, release: &ObjectName) -> Vec<&Arc<CachedReleaseBinding>> {
        let all = self.view.cache().release_bindings.by(&IndexKey::Target(self.target.meta.name.clone()));
        all.filter(|it| it.release == *release).collect()
    }

    /// Returns whether the bindings of `release` differ from what its Profiles select.
    fn is_rebinding(&self, release: &ObjectName) -> bool {
        let (cache, bindings) = (self.view.cache(), self.bindings(release));
        let mut profiles = cache.profiles.by(&IndexKey::Release(release.clone()));
        let is_selected = profiles.any(|it| !it.meta.terminating && profile::selects(it, Some(self.target)));
        if bindings.is_empty() {
            let namespace = &self.target.meta.name.namespace;
            is_selected
                && cache.releases.get(release).is_some()
                && grant::allowed(cache, "Profile", &release.namespace, "Target", namespace)
        } else {
            !is_selected && bindings.iter().all(|it| it.profile().is_some() || it.meta.terminating)
        }
    }

    /// Returns whether the controller has yet to make a chart. No generation shows that after a change of a label, or of another
    /// object.
    fn has_work(&self) -> bool {
        *self.has_work.get_or_init(|| {
            let (cache, name) = (self.view.cache(), &self.target.meta.name);
            // This repeats the controller's decision, so `wait` must have the same version as the controller.
            let plan = targets::decide(
                cache,
                self.target,
                &TargetMemory::default(),
                &TargetOptions::standard(),
                self.view.now,
            );
            // It asks for the userdata if the last chart lacks their values, which is also so while their Release is held or edited.
            let Ok(plan) = plan else { return self.target.holds.is_empty() && self.status.edited.is_empty() };
            let mut entries = self.bootstrap().into_iter().flat_map(|it| &it.installs);
            let sees_all =
                entries.all(|it| cache.releases.get(&it.release()).is_some()) && self.view.hidden.is_empty();
            let is_for_release = |step: &TargetStep| match step {
                TargetStep::Bind(it) => *it.coordinates.chart_path() != *layout::bootstrap_repository(name),
                step => matches!(step, TargetStep::CreateReleaseTask(_)),
            };
            sees_all && plan.is_preparing || plan.steps.iter().any(is_for_release)
        })
    }

    /// Returns the task of the last pushed bootstrap chart.
    fn bootstrap(&self) -> Option<&Arc<CachedRenderTask>> {
        self.bootstraps().find(|it| Some(it.coordinates.chart_url()) == self.status.chart_url)
    }

    fn bootstraps(&self) -> impl Iterator<Item = &Arc<CachedRenderTask>> {
        let tasks = self.view.cache().render_tasks.by(&IndexKey::Owner(self.target.meta.name.clone()));
        tasks.filter(|it| it.bootstrap.is_some())
    }

    fn evidence(&self) -> Option<Evidence<'_>> {
        let report =
            last_observation(self.view.cache().reports.get(&self.target.meta.name)?, self.target).ok()?;
        let status = self.bootstrap()?.status.get();
        let pushed = condition::find(&status.conditions, solar_api::conditions::render_task::JOB_SUCCEEDED);
        let (bootstrap, pushed_at) = (
            status.digest.as_deref().and_then(PayloadHash::of_digest),
            pushed.map(|it| it.last_transition_time.0),
        );
        Some(Evidence { report, bootstrap, pushed_at, has_chart: true, now: self.view.now })
    }

    /// Returns why the cluster lacks the last bootstrap chart, if a report shows that.
    fn lag(&self) -> Option<Found> {
        let evidence = self.evidence().filter(|it| !it.has_bootstrap())?;
        Some(
            evidence
                .obstacle()
                .map_or_else(|| pending(INSTALLING), |why| (WorkloadProgress::Failing, why.into())),
        )
    }

    /// Returns why the state of `delivery` does not describe the change.
    fn obstacle(&self, delivery: &Delivery, ways: &Ways) -> Option<Found> {
        let release =
            self.view.cache().releases.get(&delivery.release).filter(|_| ways.contains(&Way::Content));
        let wanted = release.and_then(|it| self.view.wanted(it));
        if self.status.observed_generation < self.target.meta.generation {
            Some(pending(UNPROCESSED))
        } else if delivery.content.as_deref().zip(wanted).is_some_and(|(has, wanted)| has != wanted) {
            Some((WorkloadProgress::Absent, "The Target does not have this revision".into()))
        } else if delivery.is_edited() && !self.target.suspended {
            Some(pending("The workload does not have the edit of its Target yet"))
        } else if !ways.contains(&Way::Surroundings) || !delivery.is_pushed {
            None
        } else if self.target.suspended {
            Some((WorkloadProgress::Absent, SUSPENDED.into()))
        } else if self.has_work() {
            Some(pending(RENDERING))
        } else if let Some(held) = self.hold(&delivery.release) {
            Some(held)
        } else if targets::has_current_chart(&self.status) {
            None
        } else {
            let failure = targets::failure(&self.status.conditions).filter(|_| self.status.held.is_empty());
            Some(failure.map_or_else(
                || pending(RENDERING),
                |it| (WorkloadProgress::Failing, it.message.as_str().into()),
            ))
        }
    }

    fn hold(&self, release: &ObjectName) -> Option<Found> {
        let held = self.status.held.iter().find(|it| it.release == release.to_string())?;
        let standing = if HoldReason::of(held).need()?.is_stuck() {
            WorkloadProgress::Failing
        } else {
            WorkloadProgress::Pending
        };
        Some((standing, targets::message_of(held).into()))
    }

    fn arrival(&self, delivery: &Delivery, ways: &Ways) -> Found {
        let (standing, why) = of_delivery(delivery);
        match standing {
            WorkloadProgress::Installed if ways.contains(&Way::Surroundings) => {
                self.lag().unwrap_or((standing, why))
            }
            _ if delivery.is_pushed => (standing, why),
            WorkloadProgress::Failing if self.is_hold_outdated() => pending(RENDERING),
            WorkloadProgress::Refused => {
                self.refusal(&delivery.release).unwrap_or_else(|| pending(UNPROCESSED))
            }
            _ => (standing, why),
        }
    }

    /// Returns whether the Target can make a chart that its status does not know. Only the controller sees a quota, or its own flags.
    fn is_hold_outdated(&self) -> bool {
        let reason = condition::find(&self.status.conditions, ready::TYPE).map(|it| &*it.reason);
        let cause =
            self.view.snapshot.explain(&Object::new("Target", &self.target.meta.name)).map(|it| it.cause);
        reason != Some(releases_rendered::MISSING_REGISTRY_BINDING)
            && !matches!(cause, Some(Cause::Quota(_)))
            && self.has_work()
    }

    fn refusal(&self, release: &ObjectName) -> Option<Found> {
        let binding = *self.bindings(release).first()?;
        let has_rival = binding
            .conditions()
            .iter()
            .any(|it| [accepted::UNIQUE_NAME_TAKEN, accepted::ANTI_AFFINITY].contains(&&*it.reason));
        let yields = has_rival && self.target.hold_of(release) != Some(HoldReason::NotAccepted);
        Some((
            if yields { WorkloadProgress::Yields } else { WorkloadProgress::Refused },
            targets::refusal(binding)?.into(),
        ))
    }

    /// Judges a workload that gets nothing new. The controller tries new credentials only with its next attempt, so their failure is
    /// never certain.
    fn aside(&self, delivery: &Delivery, has_new_access: bool) -> Option<Found> {
        let (standing, why) = of_delivery(delivery);
        let lacks_access = || {
            let found = self.view.snapshot.explain(&Object::new("Target", &self.target.meta.name));
            found.is_some_and(|it| {
                matches!(
                    it.cause,
                    Cause::Secret { .. }
                        | Cause::Host { .. }
                        | Cause::NoRepository(_)
                        | Cause::Registry { .. }
                )
            })
        };
        match delivery.state {
            State::Rendering | State::Installing if has_new_access => Some((standing, why)),
            State::Stopped(_) if has_new_access && lacks_access() => Some(pending(&why)),
            _ => (standing >= WorkloadProgress::Failing).then_some((WorkloadProgress::Unrelated, why)),
        }
    }

    /// Judges a Release without a binding. `was_bound`: the commit may have removed one. Returns `None` if it has left no trace.
    fn departure(&self, release: &ObjectName, was_bound: bool) -> Option<Found> {
        let cache = self.view.cache();
        if self.view.hidden.contains_key(&release.namespace) {
            return None;
        }
        let path = |it: &ObjectName| layout::release_repository(&self.target.meta.name.namespace, it);
        let (own, entries) = (path(release), self.bootstrap().map_or(&[][..], |it| &it.installs));
        let is_planned = solar_core::rollout::installed(cache, release, &self.target.meta.name).is_some();
        if is_planned || entries.iter().any(|it| *it.repository == own) {
            let removal = condition::find(&self.status.conditions, removing::TYPE);
            let why = removal.map_or("Its removal is not pushed yet", |it| &it.message);
            let suspension = self.target.suspended.then(|| (WorkloadProgress::Absent, SUSPENDED.into()));
            return suspension.or_else(|| self.hold(release)).or_else(|| Some(pending(why)));
        }
        if was_bound && self.bootstrap().is_none() && self.status.chart_url.is_some() {
            return Some(pending(RENDERING));
        }
        let record =
            self.bootstrap()?.removed().iter().rfind(|it| it.release().is_some_and(|it| path(&it) == own));
        let stored = || cache.releases.get(release)?.status.get().effective_unique_name;
        let pruned = || self.view.subject.objects.get(&Key::own("Release", release))?.effect.workload.clone();
        let workload = record.map(|it| it.name().to_owned()).or_else(stored).or_else(pruned)?;
        if let Some(heir) = entries.iter().find(|it| *it.name == workload) {
            let delivery = self.deliveries.values().find(|it| path(&it.release) == *heir.repository);
            return was_bound.then(|| match delivery.map(of_delivery).or_else(|| self.lag()) {
                None | Some((WorkloadProgress::Installed, _)) => (WorkloadProgress::Removed, "".into()),
                Some(found) => found,
            });
        }
        let report = self.evidence().map(|it| it.report);
        let shown =
            report.and_then(|it| it.releases.iter().find(|it| *it.name == workload && !it.is_handed_over));
        let is_earlier =
            report.zip(record).is_some_and(|(report, record)| report.version <= record.after_version);
        let is_open = shown.is_some() || is_earlier;
        if !(is_open || was_bound && record.is_some()) {
            return None;
        }
        Some(match (self.contact_at(self.view.now), shown) {
            (Contact::None | Contact::Lost(Silence::NeverReported), _) => {
                (WorkloadProgress::Unconfirmed, "".into())
            }
            _ if report.is_some() && !is_open => (WorkloadProgress::Removed, "".into()),
            (Contact::Lost(silence), _) => {
                (WorkloadProgress::Absent, format!("The Target is silent. {silence}").into())
            }
            // The problem may be that of its installation, so it does not prove that the removal fails.
            (_, Some(chart)) if chart.state.is_problem() => {
                pending(&chart.describe_problem("The unbound release"))
            }
            _ => self
                .lag()
                .filter(|it| it.0 == WorkloadProgress::Failing)
                .unwrap_or_else(|| pending("The cluster has not removed it yet")),
        })
    }
}
