//! `/debug`: what is stuck, on what, since when, and what to do.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use jiff::Timestamp;
use object_actors::{ReconcileReason, Snapshot};
use serde::Serialize;
use solar_api::conditions::installed::UP_TO_DATE;
use solar_api::conditions::{deliverable, ready};
use solar_core::store::actor::{ActorKey, ActorKind};
use solar_core::store::table::IndexKey;
use solar_core::targets::TARGET;
use solar_explain::Object;
use solar_terminal::exact_age;
use tokio::time::Instant;

use super::actors::{Totals, hang, push_totals, visit};
use super::blockers::{Blocker, Blockers};
use super::compare::{self, Comparison};
use super::page::{Block, Document, Mark, Value};
use super::parts::Parts;
use super::problems::{self, EDITS, MAX_REMARKS, Problem, Remark, Survey};
use super::rates::Rate;
use super::times::{Times, between};
use super::waits::{Chain, Link, Sources};
use super::{Content, VERSION, View};
use crate::actors::root::{Running, State, kinds};
use crate::adapters::kubernetes::SharedCache;

/// Time limit for following what Targets wait for. The page should be complete after 100 ms.
const FOLLOWING: Duration = Duration::from_millis(20);
/// The maximum number of problems and of blockers on the page.
const MAX_LISTED: usize = 50;
/// The maximum number of objects with a problem that are examined for each kind.
const MAX_PROBLEMS: usize = 200;
/// Targets, and the objects that they own. What these wait for is counted with their Target.
const OF_TARGETS: [&str; 4] = ["RenderArtifact", "RenderBinding", "RenderTask", "Target"];
/// The number of busiest actors whose history is examined.
const BUSIEST: usize = 50;
/// The number of problems whose objects are compared with the API server.
const MAX_COMPARED: usize = 10;
/// An actor reconciles without effect if its last reconciles took place within this time, and wrote nothing.
const OFTEN: Duration = Duration::from_secs(60);
/// The number of reconciles that are kept for each actor.
const KEPT: usize = 16;

/// The page.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    version: u32,
    time: Timestamp,
    /// The first line.
    verdict: String,
    leader: bool,
    state: String,
    /// Whether the cache is locked. Then nothing is known about objects.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_locked: bool,
    /// The first problems, the worst first.
    pub problems: Vec<Problem>,
    /// The number of all problems.
    problem_count: usize,
    /// What most actors wait for.
    blockers: Vec<Blocker>,
    /// The number of all things that actors wait for.
    blocker_count: usize,
    /// Targets that are not ready and are missing in `problems` and `blockers`, because there are too many.
    skipped_targets: usize,
    targets: Vec<Readiness>,
    /// The number of Targets with a report, by the reason of their condition `Installed`.
    installed: BTreeMap<&'static str, usize>,
    /// The number of actors by kind and state.
    totals: Totals,
    /// The shared parts, with the background tasks of all actors.
    #[serde(flatten)]
    pub parts: Parts,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rates: Option<Vec<Rate>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    comparison: Option<Vec<Comparison>>,
}

/// The number of Targets with the same `Ready` condition.
#[derive(Serialize)]
struct Readiness {
    ready: &'static str,
    reason: &'static str,
    count: usize,
}

/// Describes an actor.
fn remark(times: &Times, key: &ActorKey, text: &str, since: Instant, count: u32) -> Remark {
    let (kind, name) = (key.kind.0, key.object.clone());
    let object_kind = kinds::of_actor(key.kind).map_or(kind, |object| object.name);
    Remark { kind, object_kind, name, text: text.to_owned(), since: times.of(since), count }
}

impl Survey {
    fn add(&mut self, times: &Times, key: &ActorKey, snapshot: &Snapshot) {
        let remark = |text: &str, since, count| remark(times, key, text, since, count);
        let since = snapshot.since;
        if snapshot.state == "running"
            && self.slowest.as_ref().is_none_or(|slowest| times.of(since) < slowest.since)
        {
            self.slowest = Some(remark("", since, 0));
        }
        self.parts.add_actor(times, key.kind, snapshot);
        if snapshot.reconciles >= KEPT as u64 {
            self.busiest.insert((snapshot.reconciles, key.clone()));
            if self.busiest.len() > BUSIEST {
                self.busiest.pop_first();
            }
        }
        let (list, remark) = if let Some((what, since)) = hang(times, snapshot) {
            (&mut self.hanging, remark(&what, since, 0))
        } else if snapshot.failures > 0 {
            let error = snapshot.last_error.as_deref().unwrap_or_default();
            (&mut self.failing, remark(error, since, snapshot.failures))
        } else if snapshot.status_edits >= EDITS {
            (&mut self.fights, remark("", since, snapshot.status_edits))
        } else {
            return;
        };
        if list.len() < MAX_REMARKS {
            list.push(remark);
        }
    }

    /// Adds what follows from the actors and the cache.
    fn complete(&mut self, view: &View<'_>) {
        let (app, times) = (view.app, &view.times);
        // A refused status is a cause of its own.
        self.failing.retain(|it| !view.unwritten.contains_key(&Object::new(it.object_kind, &it.name)));
        for failing in &mut self.failing {
            let past = app.actors.history(&ActorKey::new(ActorKind(failing.kind), failing.name.clone()));
            // The first of the consecutive failures that are known.
            if let Some(first) = past.iter().take_while(|past| !past.is_success()).last() {
                failing.since = times.of(first.started);
            }
        }
        (self.chains, self.skipped_targets) = self.chains(view);
        let (others, has_more) = self.others(view);
        (self.others, self.is_partial) = (others, has_more || self.skipped_targets > 0);
        self.idle_wakes = self.busiest.iter().filter_map(|(_, key)| idle_wakes(view, key)).collect();
    }

    /// Follows what each Target waits for that is not ready or not installed. Also returns how many Targets were skipped. The
    /// cache is locked for one Target at a time.
    fn chains(&self, view: &View<'_>) -> (Vec<Chain>, usize) {
        let unready: VecDeque<_> = {
            let cache = view.cache.read();
            let unready: BTreeSet<_> = cache.readiness().unready().collect();
            let behind = cache.installations().behind().filter(|target| !unready.contains(target));
            cache.readiness().unready().chain(behind).cloned().collect()
        };
        let chain = |target| chain(view, &self.parts, &ActorKey::new(TARGET, target));
        let start = Instant::now();
        from_both_ends(unready, chain, || start.elapsed() > FOLLOWING)
    }

    /// Follows what other objects with a problem wait for, except Targets that have a chain. Also returns
    /// whether there may be more.
    fn others(&self, view: &View<'_>) -> (Vec<Chain>, bool) {
        let mut objects: BTreeSet<Object> = view.unwritten.keys().cloned().collect();
        let mut has_more = false;
        for kind in kinds::kinds() {
            // A failed RenderTask is followed with its Target.
            let problem = (!["RenderTask", "Target"].contains(&kind.name)).then_some(IndexKey::Problem);
            for key in problem.into_iter().chain([IndexKey::Held]) {
                let (cache, before) = (view.cache.read(), objects.len());
                let found = (kind.table)(&cache).by(&key).take(MAX_PROBLEMS);
                objects.extend(found.map(|object| Object::new(kind.name, &object.meta().name)));
                has_more |= objects.len() == before + MAX_PROBLEMS;
            }
        }
        let known: BTreeSet<_> =
            self.chains.iter().filter_map(|chain| chain.links.first()?.object.as_ref()).collect();
        // The Targets that hold a Release know more about the cause.
        let is_held = |object: &Object| {
            let status = view.cache.read().releases.get(&object.name).map(|release| release.status.get());
            let mut conditions = status.iter().flat_map(|status| &status.conditions);
            object.kind == "Release"
                && conditions.any(|it| it.type_ == ready::TYPE && it.reason == deliverable::HELD)
        };
        let objects = objects.into_iter().filter(|object| !known.contains(object) && !is_held(object));
        let chain = |Object { kind, name }| chain(view, &self.parts, &ActorKey::new(ActorKind(kind), name));
        (objects.map(chain).collect(), has_more)
    }
}

/// Returns a remark if the last reconciles of an actor followed each other quickly and wrote nothing.
fn idle_wakes(view: &View<'_>, key: &ActorKey) -> Option<Remark> {
    let past = view.app.actors.history(key);
    let first = past.get(KEPT - 1)?;
    // Messages and changes of other objects often need no write: each new chart wakes the actor of its Registry.
    let is_idle = past.iter().all(|past| {
        past.is_success()
            && past.writes == 0
            && matches!(past.reason, ReconcileReason::Change | ReconcileReason::Timer)
    });
    let is_recent = view.times.age(first.started) < OFTEN;
    let reason = if past[0].reason == ReconcileReason::Timer { "timers" } else { "changes of the object" };
    let count = u32::try_from(past.len()).unwrap_or(u32::MAX);
    (is_idle && is_recent).then(|| remark(&view.times, key, reason, first.started, count))
}

/// Maps items from both ends to the middle until time `is_over`, so that both the oldest and the newest are included.
/// Returns the results in the order of the items, and the number of skipped items.
fn from_both_ends<T, R>(
    mut items: VecDeque<T>,
    map: impl Fn(T) -> R,
    is_over: impl Fn() -> bool,
) -> (Vec<R>, usize) {
    let (mut first, mut last) = (Vec::new(), Vec::new());
    while !is_over() {
        let Some(item) = items.pop_front() else { break };
        first.push(map(item));
        last.extend(items.pop_back().map(&map));
    }
    first.extend(last.into_iter().rev());
    (first, items.len())
}

/// Returns what actors wait for, with the largest number of actors first.
fn blockers(cache: &SharedCache, survey: &Survey) -> Vec<Blocker> {
    let mut blockers = Blockers::default();
    for chain in &survey.chains {
        blockers.add_target(chain);
    }
    blockers.add_parts(&survey.parts);
    // The cache is locked for one kind at a time.
    for kind in kinds::kinds().iter().filter(|kind| !OF_TARGETS.contains(&kind.name)) {
        blockers.add_references(&cache.read(), kind);
    }
    blockers.sorted()
}

/// Returns a sentence about what the page leaves out.
fn more(count: usize, what: &str) -> Option<Block> {
    (count > 0).then(|| Block::Text(format!("{count} more {what} are not shown.").into()))
}

/// Returns the title of a problem, with a link to an affected object.
fn title(problem: &Problem) -> Value {
    let href = problem.chain.first().and_then(object_page);
    Value { href, ..problem.title.as_str().into() }
}

/// Returns the page of an object. Shared parts have none.
pub fn object_page(link: &Link) -> Option<String> {
    link.object.as_ref().map(|Object { kind, name }| format!("/debug/actors/{kind}/{name}"))
}

/// Returns what the object of `key` waits for.
pub fn chain(view: &View<'_>, parts: &Parts, key: &ActorKey) -> Chain {
    let (app, cache) = (view.app, view.cache.read());
    let sources = Sources {
        facts: solar_explain::Facts { cache: &cache, is_missing: &|_| true, unwritten: &view.unwritten },
        parts,
        times: view.times,
        actor: &|key| app.actors.snapshot(key),
        job: &|key| app.jobs().state(key),
    };
    sources.chain(key)
}

/// Returns why the process does not work at all, and since when. A process that has failed ends at once.
fn fault(view: &View<'_>) -> Option<(String, Timestamp)> {
    let (reason, since) = match &*view.running.state.borrow() {
        State::Failed(reason) => (reason.clone(), view.times.now),
        _ => view.app.shut_out.borrow().clone()?,
    };
    Some((reason, view.times.of(since)))
}

fn describe(state: &State) -> String {
    match state {
        State::Syncing(kinds) => {
            format!("waiting for the first list of {}", kinds.iter().copied().collect::<Vec<_>>().join(", "))
        }
        State::Standby => "on standby".to_owned(),
        State::Running => "running".to_owned(),
        State::Stopping => "stopping".to_owned(),
        State::Stopped => "stopped".to_owned(),
        State::Failed(_) => "failed".to_owned(),
    }
}

impl Overview {
    /// Examines the whole controller.
    pub fn new(view: &View<'_>) -> Self {
        let mut survey = Survey {
            now: view.times.of(view.times.now),
            is_leader: view.app.leads(),
            fault: fault(view),
            is_locked: view.is_locked,
            parts: Parts::read(view),
            ..Survey::default()
        };
        let totals = visit(view, |key, snapshot| survey.add(&view.times, key, &snapshot));
        survey.complete(view);
        let mut problems = problems::find(&survey);
        let mut blockers = blockers(view.cache, &survey);
        let (problem_count, blocker_count) = (problems.len(), blockers.len());
        problems.truncate(MAX_LISTED);
        blockers.truncate(MAX_LISTED);
        let targets = view
            .cache
            .read()
            .readiness()
            .iter()
            .filter(|(_, count)| *count > 0)
            .map(|(readiness, count)| Readiness { ready: readiness.status, reason: readiness.reason, count })
            .collect();
        let installed =
            view.cache.read().installations().iter().map(|(_, reason, count)| (reason, count)).collect();
        Self {
            version: VERSION,
            time: survey.now,
            verdict: problems::verdict(problem_count, survey.is_leader).text,
            leader: survey.is_leader,
            state: describe(&view.running.state.borrow()),
            is_locked: view.is_locked,
            problems,
            problem_count,
            blockers,
            blocker_count,
            skipped_targets: survey.skipped_targets,
            targets,
            installed,
            totals,
            parts: survey.parts,
            rates: None,
            comparison: None,
        }
    }

    /// Compares the objects of the first problems with the API server.
    pub async fn compare(&mut self, running: &Running) {
        let links = self.problems.iter().take(MAX_COMPARED).flat_map(|problem| &problem.chain);
        self.comparison = Some(compare::links(running, links).await);
    }

    /// Returns a sentence about the leader if this process is on standby.
    fn leader(&self) -> Option<String> {
        let lease = self.parts.lease.as_ref().filter(|_| !self.leader);
        Some(match lease {
            _ if self.leader => return None,
            Some(lease) if lease.holder.is_empty() => {
                format!("This process is on standby. The Lease {} is free.", lease.name)
            }
            Some(lease) => format!(
                "This process is on standby and reconciles nothing. The leader is {}: ask that pod.",
                lease.pod()
            ),
            None => "This process is on standby. It has not read the Lease yet.".to_owned(),
        })
    }

    fn readiness(&self) -> String {
        let count: usize = self.targets.iter().filter(|it| it.ready == "True").map(|it| it.count).sum();
        let all: usize = self.targets.iter().map(|target| target.count).sum();
        if self.is_locked {
            return "The Targets cannot be counted".to_owned();
        }
        let ready = format!("{count} of {all} Targets are ready");
        match self.installed.values().sum::<usize>() {
            0 => ready,
            reporting => {
                format!("{ready}. {} of {reporting} with a report are installed", self.installed[UP_TO_DATE])
            }
        }
    }
}

impl Content for Overview {
    fn document(&self) -> Document {
        let now = self.time;
        let mut page = Document {
            headline: problems::verdict(self.problem_count, self.leader),
            subtitle: format!(
                "{}. solar-controller {} is {}, at {now:.0}.",
                self.readiness(),
                self.parts.process.version,
                self.state
            ),
            blocks: self.leader().map(|leader| Block::Text(leader.into())).into_iter().collect(),
        };
        let cards = self.problems.iter().map(|problem| Block::Card(title(problem), problem.lines(now)));
        page.blocks.extend(cards);
        page.blocks.extend(more(self.problem_count - self.problems.len(), "problems"));
        let at_least = if self.skipped_targets > 0 { "at least " } else { "" };
        let blockers = self.blockers.iter().map(|blocker| {
            let since = blocker.since.map(|since| exact_age(between(since, now)));
            vec![
                format!("{at_least}{}", blocker.waiting).into(),
                blocker.what.as_str().into(),
                since.into(),
                blocker.state.as_str().into(),
            ]
        });
        page.table("What actors wait for", &["actors", "what", "since", "state"], blockers);
        page.blocks
            .extend(more(self.blocker_count - self.blockers.len(), "things that fewer actors wait for"));
        let targets = self.targets.iter().map(|target| {
            let mark = if target.ready == "True" { Mark::Good } else { Mark::Plain };
            vec![
                target.count.to_string().into(),
                Value::from(target.ready).marked(mark),
                target.reason.into(),
            ]
        });
        page.table("Targets by readiness", &["targets", "ready", "reason"], targets);
        let comparison = self.comparison.iter().flatten().map(Comparison::values);
        page.table("Cache and API server", compare::COLUMNS, comparison);
        let rates = self.rates.iter().flatten().map(Rate::values);
        page.table("Rates", &["per second", "metric", "labels"], rates);
        push_totals(&mut page, &self.totals);
        self.parts.show(&mut page, now);
        page.facts(
            "More",
            [
                ("/debug/actors", "all actors"),
                (
                    "/debug/actors/Target/NAMESPACE/NAME",
                    "the story of one object; ?explain shows its next steps",
                ),
                ("/debug?window=10s", "with the rates of all counters"),
                ("/debug/bundle", "one file for a bug report"),
            ],
        );
        page
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn the_oldest_and_the_newest_targets_are_followed_if_time_is_short() {
        for (count, rounds, expected) in [
            (0, 9_u32, (vec![], 0)),
            (5, 9, (vec![0, 1, 2, 3, 4], 0)),
            (6, 3, (vec![0, 1, 2, 3, 4, 5], 0)),
            (9, 2, (vec![0, 1, 7, 8], 5)),
            (9, 0, (vec![], 9)),
        ] {
            let left = Cell::new(rounds);
            let is_over = || left.replace(left.get().saturating_sub(1)) == 0;
            let found = from_both_ends((0..count).collect(), |item: usize| item, is_over);
            assert_eq!(found, expected, "{count} items, {rounds} rounds");
        }
    }
}
