//! One rollout of one revision, and what its gates must demand.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::{Revision, WorkloadState};
use super::plan::{BATCH_INTERVAL, Plan};
use super::recent::{Moment, REACTION, is_known};
use super::site::{Site, Sites};

/// An unhealthy Target counts as failed after so many seconds.
pub const UNHEALTHY_FOR: u64 = 30;

/// `Err` says which promise is broken.
pub type PromisesKept = Result<(), String>;

/// What an attempt is judged by.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    pub plan: &'a Plan,
    pub sites: &'a Sites,
    pub now: Moment,
    /// The seconds since the story began.
    pub second: u64,
    /// The second in which the controller last started.
    pub started: u64,
    /// Whether the controller works without delay.
    pub is_calm: bool,
}

struct HandOut {
    /// `None` if the Target has changed its stage at about that time.
    stage: Option<usize>,
    /// When its batch began, if that is known.
    second: Option<u64>,
}

#[derive(Default)]
pub struct Attempt {
    revision: Revision,
    began: Moment,
    /// Whether a user has asked for it without stages.
    pub is_at_once: bool,
    /// Whether a user has let it skip its waits.
    pub is_expedited: bool,
    pub approved: BTreeSet<usize>,
    pub skipped: BTreeSet<String>,
    /// For each Target, how long it had run the revision at its last healthy report.
    healthy_for: BTreeMap<String, u64>,
    /// The Targets that have been in their stages from the start.
    founders: BTreeMap<String, usize>,
    /// The stages that had Targets before a later one got the revision.
    manned: BTreeSet<usize>,
    /// The stages in which a Target may have been offline.
    with_offline: BTreeSet<usize>,
    /// The stages in which a Target has had the revision.
    visited: BTreeSet<usize>,
    furthest: usize,
    handed: BTreeMap<String, HandOut>,
    /// Since when Targets have failed. The controller may still miss that.
    failing: BTreeMap<String, Moment>,
    /// The failures that the controller must remember.
    failed: BTreeSet<String>,
    /// When the first of them became known.
    first_failure: Option<Moment>,
}

impl Attempt {
    /// Starts a rollout. Orders and reports name the revision, so those of an `earlier` one stay valid.
    pub fn new(revision: Revision, earlier: Option<Self>, Facts { sites, now, .. }: Facts<'_>) -> Self {
        let Self { is_expedited, approved, skipped, healthy_for, .. } = earlier.unwrap_or_default();
        let founders =
            sites.iter().filter_map(|(name, it)| Some((name.clone(), it.counts_in(now)?))).collect();
        Self {
            revision,
            began: now,
            is_expedited,
            approved,
            skipped,
            healthy_for,
            founders,
            ..Self::default()
        }
    }

    pub fn has_reached_a_target(&self) -> bool {
        !self.handed.is_empty()
    }

    /// The Target `name` has reported the revision as healthy, `age` seconds after it first ran it.
    pub fn note_healthy(&mut self, name: &str, age: u64) {
        self.healthy_for.insert(name.to_owned(), age);
        self.failed.remove(name);
    }

    /// Returns when it began, if it has reached a Target, and so may have cut a cluster off.
    pub fn risky_since(&self) -> Option<Moment> {
        self.has_reached_a_target().then_some(self.began)
    }

    /// Takes note of the Targets that `maxOffline` may excuse. They have not reported since this rollout or an `unfinished` one
    /// began, and have no later revision than the `proven` one. All others must still show that the revision works.
    pub fn note_offline(&mut self, proven: Revision, unfinished: Option<Moment>, facts: Facts<'_>) {
        let Facts { plan, sites, now, .. } = facts;
        let began = unfinished.unwrap_or(self.began);
        for (name, site) in sites.iter().filter(|_| plan.max_offline.is_some()) {
            let is_quiet = site.is_responsive.may_be(false, now) || site.heard.is_none();
            if is_quiet && !is_known(began, site.heard_at) && site.given.get() <= Some(proven) {
                self.founders.remove(name);
                self.with_offline.extend(site.stage.possible(now));
            }
        }
    }

    /// Takes note of the stages and the failures of the Targets.
    pub fn watch(&mut self, facts: Facts<'_>, is_current: bool) {
        let Facts { plan, sites, now, .. } = facts;
        self.founders.retain(|name, stage| sites.get(name).is_some_and(|it| it.stage.get() == *stage));
        if is_current && (is_known(self.began, now) || self.has_reached_a_target()) {
            self.note_manned(facts);
        }
        for (name, site) in sites {
            if site.given.get() == Some(self.revision) {
                self.visited.insert(site.stage.get());
            }
            if is_current && self.handed.contains_key(name) && self.fails_on(site, facts) {
                if is_known(*self.failing.entry(name.clone()).or_insert(now), now) {
                    self.failed.insert(name.clone());
                    self.first_failure.get_or_insert(now);
                }
            } else {
                self.failing.remove(name);
            }
            if !plan.stages[site.stage.get()].needs_reports {
                self.failed.remove(name);
            }
        }
    }

    fn note_manned(&mut self, Facts { sites, now, .. }: Facts<'_>) {
        let stages = sites.values().filter_map(|site| site.counts_in(now));
        self.manned.extend(stages.filter(|stage| *stage >= self.furthest));
    }

    fn fails_on(&self, site: &Site, Facts { plan, second, started, .. }: Facts<'_>) -> bool {
        let has_failed = match site.heard.filter(|it| it.revision == self.revision).map(|it| it.outcome) {
            Some(WorkloadState::Failed) => true,
            Some(WorkloadState::Unhealthy(since)) => {
                since.max(started) + UNHEALTHY_FOR <= second && site.cluster.is_responsive()
            }
            Some(WorkloadState::Healthy | WorkloadState::Degraded) | None => false,
        };
        has_failed
            && site.given.get() == Some(self.revision)
            && site.is_bound.get()
            && plan.stages[site.stage.get()].needs_reports
    }

    /// Fails if more Targets have failed than all stages together allow.
    pub fn is_within_budget(&self, plan: &Plan) -> PromisesKept {
        let failed: Vec<_> = self.failed.difference(&self.skipped).collect();
        if failed.len() > plan.stages.iter().map(|stage| stage.max_failed).sum() {
            return Err(format!("it has failed on {failed:?}, which never reported it as healthy again"));
        }
        Ok(())
    }

    /// Checks that the revision may leave all stages before `next`.
    pub fn may_enter(&mut self, next: usize, facts: Facts<'_>) -> PromisesKept {
        self.is_within_budget(facts.plan)?;
        if next <= self.furthest {
            return Ok(());
        }
        self.note_manned(facts);
        for (at, stage) in facts.plan.stages.iter().enumerate().take(next) {
            let (name, is_proof) = (stage.name, |age: &u64| *age >= stage.soak || self.is_expedited);
            if stage.needs_reports && !stage.has_budget() && !self.is_expedited {
                let founders = self.founders.iter().filter(|(_, own)| **own == at).map(|(name, _)| name);
                let mut founders =
                    founders.filter(|it| !self.skipped.contains(*it) && facts.sites.contains_key(*it));
                if let Some(founder) = founders.find(|it| !self.healthy_for.get(*it).is_some_and(is_proof)) {
                    return Err(format!(
                        "{founder} has not reported it as healthy at the end of stage {name}"
                    ));
                }
            }
            if !self.skipped.is_empty() {
                continue;
            }
            // A chart may pass the gate `Rendered` before the status of its Target shows it.
            let may_be_rendered =
                !stage.needs_reports && facts.sites.values().any(|it| it.stage.may_be(at, facts.now));
            let is_untouched = !(self.visited.contains(&at)
                || may_be_rendered
                || stage.has_budget()
                || self.with_offline.contains(&at)
                || self.is_expedited && at > 0);
            if stage.min_targets > 0 && is_untouched {
                return Err(format!("stage {name} has minTargets, and no Target has had it there"));
            }
            if !self.manned.contains(&at) {
                continue;
            }
            if stage.is_manual && !self.approved.contains(&at) && !self.is_expedited {
                return Err(format!("stage {name} was never approved"));
            }
            if is_untouched {
                return Err(format!("stage {name} had Targets, and none has had it there"));
            }
            let needs_proof = facts.plan.stages[..=at].iter().all(|it| it.needs_reports);
            // Within a budget, one cluster may begin a soak and a later one end it.
            let is_shared = stage.has_budget() && self.healthy_for.len() > 1;
            if needs_proof && !is_shared && !self.healthy_for.values().any(is_proof) {
                return Err(format!("no cluster has reported it as healthy at the end of stage {name}"));
            }
        }
        Ok(())
    }

    /// Checks that a batch of the stage `at` may contain the Target `name` now.
    fn may_hand_out(&mut self, name: &str, at: usize, facts: Facts<'_>) -> PromisesKept {
        let Facts { plan, sites, now, second, .. } = facts;
        let stage = &plan.stages[at];
        self.may_enter(at, facts)?;
        if stage.is_manual && !self.approved.contains(&at) && !self.is_expedited {
            return Err(format!("stage {} is not approved", stage.name));
        }
        if !is_prompt(&sites[name], facts) || self.is_expedited {
            return Ok(());
        }
        let is_open = |open: &std::ops::Range<u64>| (open.start..open.end + REACTION).contains(&second);
        if stage.window.as_ref().is_some_and(|window| !is_open(&window.open)) {
            return Err(format!("the window of stage {} is closed", stage.name));
        }
        let Some(size) = stage.batch_size else { return Ok(()) };
        let is_on_its_way = |site: &Site| {
            stage.needs_reports
                && site.stage.sure(now) == Some(at)
                && site.is_free(now)
                && site.is_responsive.sure(now) == Some(true)
                && site.heard.is_some_and(|it| it.revision != self.revision)
        };
        let in_batch = self.handed.iter().filter(|(other, handed)| {
            let Some(began) = handed.second.filter(|_| handed.stage == Some(at)) else { return false };
            let is_new = second < began + REACTION;
            stage.has_interval && second + REACTION < began + BATCH_INTERVAL
                || is_new && !self.skipped.contains(*other) && sites.get(*other).is_some_and(is_on_its_way)
        });
        let in_batch: Vec<_> = in_batch.map(|(other, _)| other).collect();
        if in_batch.len() >= size {
            return Err(format!("the batch of stage {} is full with {in_batch:?}", stage.name));
        }
        Ok(())
    }

    /// Checks that the Target `name` may get the revision in a stage that it has been in lately, and notes that it has.
    pub fn hand_out(&mut self, name: &str, facts: Facts<'_>) -> PromisesKept {
        let site = &facts.sites[name];
        // A chart that was begun before a suspension only shows after it, so later failures cannot have stopped it.
        let begun = site.is_suspended.may_be_since(true, facts.now);
        let is_earlier =
            self.began <= begun + REACTION && self.first_failure.is_some_and(|first| first > begun);
        let later_failures = if is_earlier { std::mem::take(&mut self.failed) } else { BTreeSet::new() };
        let stages: Vec<_> = site.stage.possible(begun).collect();
        let verdicts: Vec<_> = stages.iter().map(|at| self.may_hand_out(name, *at, facts)).collect();
        self.failed.extend(later_failures);
        let allowed = stages.iter().zip(&verdicts).filter(|(_, verdict)| verdict.is_ok());
        let Some(furthest) = allowed.map(|(at, _)| *at).max() else { return verdicts[0].clone() };
        self.note_manned(facts);
        self.furthest = self.furthest.max(furthest);
        self.visited.extend(&stages);
        let stage = (stages.len() == 1).then_some(furthest);
        let second = is_prompt(site, facts).then_some(facts.second);
        self.handed.insert(name.to_owned(), HandOut { stage, second });
        Ok(())
    }
}

/// Returns whether a Target that has just got a revision was put into its batch just now.
fn is_prompt(site: &Site, facts: Facts<'_>) -> bool {
    let is_new = site.given.may_be(None, facts.now);
    // A first chart is late if a restart has interrupted it.
    facts.is_calm && site.is_bound.sure(facts.now) == (!is_new).then_some(true)
}
