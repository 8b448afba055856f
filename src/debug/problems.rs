//! Finds the problems in a snapshot of the controller, the worst first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::and_more;
use solar_core::store::actor::ActorKey;
use solar_explain::advice::{self, Advice};
use solar_terminal::exact_age;

use super::page::{Mark, Value, advice_lines};
use super::parts::{Parts, Watch};
use super::times::between;
use super::waits::{Chain, ITS_ACTOR, Link};

/// Work in progress is a problem after this time.
const SLOW_AFTER: Duration = Duration::from_secs(300);
/// An interrupted watch is a problem after this time.
const WATCH_PATIENCE: Duration = Duration::from_secs(60);
/// A watch that shows changes later than this is a problem. Normally it takes milliseconds.
const WATCH_DELAY: Duration = Duration::from_secs(10);
/// This many consecutive failures of an actor are a problem. A few are normal, for example after conflicts.
const FAILURES: u32 = 3;
/// Maximum number of remarkable actors of each sort.
pub const MAX_REMARKS: usize = 1_000;
/// This many consecutive edits of a status are a fight.
pub const EDITS: u32 = 4;

/// An actor with something remarkable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// Kind of the actor.
    pub kind: &'static str,
    /// Kind of the object.
    pub object_kind: &'static str,
    /// The object.
    pub name: ObjectName,
    /// The details: a message, an error, or empty.
    pub text: String,
    /// Since when.
    pub since: Timestamp,
    /// A number: failures or edits.
    pub count: u32,
}

impl Remark {
    /// Returns the object as a chain, so that the page links to it and the bundle has its story.
    fn chain(&self, state: &str) -> Vec<Link> {
        vec![Link::object(self.object_kind, &self.name, state, Some(self.since))]
    }

    /// Returns the problem that the object is in this `state`.
    fn problem(
        &self,
        severity: Severity,
        title: String,
        cause: String,
        state: &str,
        advice: Advice,
    ) -> Problem {
        let (since, chain) = (Some(self.since), self.chain(state));
        Problem { severity, title, cause, since, affected: 1, chain, advice }
    }
}

/// What one pass over the controller finds.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Survey {
    pub now: Timestamp,
    pub is_leader: bool,
    /// Why the process does not work at all, and since when.
    pub fault: Option<(String, Timestamp)>,
    /// Whether a reader of the cache hangs, so that no other actor can read it.
    pub is_locked: bool,
    /// The actor that has been reconciling for the longest time.
    pub slowest: Option<Remark>,
    pub parts: Parts,
    /// What the Targets that are not ready wait for, the longest waiting first.
    pub chains: Vec<Chain>,
    /// The number of Targets that are not ready, but not in `chains`, because there was no time to follow them.
    pub skipped_targets: usize,
    /// What other objects with a problem in their conditions wait for.
    pub others: Vec<Chain>,
    /// Whether there may be more objects that are not ready than in `chains` and `others`.
    pub is_partial: bool,
    /// Actors that hang.
    pub hanging: Vec<Remark>,
    /// Actors that fail.
    pub failing: Vec<Remark>,
    /// Actors whose status another client keeps changing.
    pub fights: Vec<Remark>,
    /// The actors with the most reconciles.
    pub busiest: BTreeSet<(u64, ActorKey)>,
    /// Actors that reconcile often without any write.
    pub idle_wakes: Vec<Remark>,
}

/// How bad a problem is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Severity {
    /// Nothing works.
    Process,
    /// An actor hangs.
    Hangs,
    /// Targets cannot become ready.
    Blocked,
    /// Other objects cannot become ready, cannot be deleted, or fail.
    Fails,
    /// Something takes long.
    Slow,
    /// Something wastes time.
    Warning,
}

/// A problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    pub severity: Severity,
    /// What is stuck, on what.
    pub title: String,
    /// The cause in one sentence.
    pub cause: String,
    /// Since when.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// The number of affected objects.
    pub affected: usize,
    /// From an affected object to the cause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub chain: Vec<Link>,
    /// What to do.
    #[serde(flatten)]
    pub advice: Advice,
}

/// Returns the problems, the worst first.
pub fn find(survey: &Survey) -> Vec<Problem> {
    let mut problems = interrupted_watches(&survey.parts.watches);
    problems.extend(late_watches(&survey.parts.watches));
    if survey.is_leader {
        problems.extend(survey.hanging.iter().map(hanging));
        problems.extend(blocked(survey));
        problems.extend(failing(survey));
        problems.extend(survey.fights.iter().map(fight));
        problems.extend(survey.idle_wakes.iter().map(idle_wake));
    }
    problems.sort_by_key(|problem| {
        (problem.severity, Reverse(problem.affected), problem.since.unwrap_or(Timestamp::MAX))
    });
    process(survey).into_iter().chain(locked(survey)).chain(problems).collect()
}

/// Returns the problem of a cache reader that hangs. The next watch with a change then blocks all other readers.
fn locked(survey: &Survey) -> Option<Problem> {
    let slowest = survey.slowest.as_ref().filter(|_| survey.is_locked);
    let cause = match slowest {
        Some(slowest) => format!(
            "An actor does not finish reading it, probably that of {} {}, which has been reconciling for the longest time. \
             This page cannot show any objects",
            slowest.kind, slowest.name
        ),
        None => "A reader of the cache hangs. This page cannot show any objects".to_owned(),
    };
    survey.is_locked.then(|| Problem {
        severity: Severity::Process,
        title: "The cache is locked, so nothing is reconciled".to_owned(),
        cause,
        since: slowest.map(|slowest| slowest.since),
        affected: 0,
        chain: slowest.map(|slowest| slowest.chain("reconciles")).unwrap_or_default(),
        advice: advice::hang(),
    })
}

fn process(survey: &Survey) -> Option<Problem> {
    let (cause, since) = survey.fault.clone()?;
    Some(Problem {
        severity: Severity::Process,
        title: "The controller does not work".to_owned(),
        cause,
        since: Some(since),
        affected: 0,
        chain: Vec::new(),
        advice: advice::process(),
    })
}

/// Groups the interrupted watches by cause.
fn interrupted_watches(watches: &[Watch]) -> Vec<Problem> {
    // An interruption only counts until its last failed attempt, not until now, because the watch may have worked since then.
    let is_late = |watch: &&Watch| {
        let times = watch.problem_since.zip(watch.last_attempt);
        times.is_some_and(|(since, last)| between(since, last) >= WATCH_PATIENCE)
    };
    let mut groups: BTreeMap<(bool, &str), Vec<&Watch>> = BTreeMap::new();
    for watch in watches.iter().filter(is_late) {
        let cause = watch.problem.as_deref().unwrap_or_default();
        groups.entry((watch.listed, cause)).or_default().push(watch);
    }
    let problem = |((listed, cause), group): ((bool, &str), Vec<&Watch>)| Problem {
        severity: if listed { Severity::Blocked } else { Severity::Process },
        title: match (listed, group.len()) {
            (false, _) => format!("{} cannot list any objects", subject(&group)),
            (true, 1) => format!("{} shows no changes", subject(&group)),
            (true, _) => format!("{} show no changes", subject(&group)),
        },
        cause: cause.to_owned(),
        since: group.iter().filter_map(|watch| watch.problem_since).min(),
        affected: 0,
        chain: Vec::new(),
        advice: advice::watch(group[0].kind, group[0].namespace.as_deref(), cause),
    };
    groups.into_iter().map(problem).collect()
}

/// Returns a problem with all watches that work, but show changes late.
fn late_watches(watches: &[Watch]) -> Option<Problem> {
    let is_late = |watch: &&Watch| watch.problem.is_none() && watch.delay() >= WATCH_DELAY;
    let late: Vec<_> = watches.iter().filter(is_late).collect();
    let longest = late.iter().map(|watch| watch.delay()).max()?;
    let verb = if late.len() == 1 { "shows" } else { "show" };
    Some(Problem {
        severity: Severity::Slow,
        title: format!("{} {verb} changes late", subject(&late)),
        cause: format!("A write of the controller was visible only after {}", exact_age(longest)),
        since: late.iter().filter_map(|watch| watch.delayed_since).min(),
        affected: 0,
        chain: Vec::new(),
        advice: advice::late_watch(),
    })
}

/// Names the first two watches.
fn subject(watches: &[&Watch]) -> String {
    let names = watches.iter().map(|watch| match &watch.namespace {
        Some(namespace) => format!("{} in namespace {namespace}", watch.kind),
        None => watch.kind.to_owned(),
    });
    let names: Vec<_> = names.take(2).collect();
    match watches.len() {
        1 => format!("The watch of {}", names[0]),
        2 => format!("The watches of {}", names.join(" and ")),
        many => format!("The watches of {}", and_more(&names, many)),
    }
}

fn hanging(remark: &Remark) -> Problem {
    let title = format!("The actor of {} {} hangs", remark.kind, remark.name);
    let cause = format!("It has not finished {}", remark.text);
    remark.problem(Severity::Hangs, title, cause, "hangs", advice::hang())
}

/// Groups the Targets and other objects that are not ready by cause.
fn blocked(survey: &Survey) -> Vec<Problem> {
    // The flag beside each problem says whether that problem affects only Targets.
    let mut groups: BTreeMap<String, (Problem, bool)> = BTreeMap::new();
    let is_late = |chain: &&Chain| {
        let since = chain.links.first().and_then(|first| first.since);
        !chain.is_broken && since.is_some_and(|since| between(since, survey.now) >= SLOW_AFTER)
    };
    // Actors that hang or fail are problems of their own.
    let ends_at_actor = |chain: &Chain| chain.links.last().is_some_and(|last| last.what == ITS_ACTOR);
    // Failures come first, because they explain why others are late.
    let broken =
        survey.chains.iter().chain(&survey.others).filter(|chain| chain.is_broken && !ends_at_actor(chain));
    for chain in broken.chain(survey.chains.iter().filter(is_late)) {
        let (Some(first), Some(last)) = (chain.links.first(), chain.links.last()) else { continue };
        let cause = if chain.cause.is_empty() {
            format!("The {} {}", last.what, last.state)
        } else {
            chain.cause.clone()
        };
        // An object that others wait for is part of their problem.
        let is_shared = last.is_shared || groups.contains_key(&last.what);
        let group = if is_shared { last.what.clone() } else { chain.title.clone() };
        let is_target = first.is("Target");
        let new = || Problem {
            severity: match chain.is_broken {
                true if is_target => Severity::Blocked,
                true => Severity::Fails,
                false => Severity::Slow,
            },
            title: String::new(),
            cause,
            since: first.since,
            affected: 0,
            chain: chain.links.clone(),
            advice: chain.advice.clone().unwrap_or_else(advice::render_pool),
        };
        let (problem, are_targets) = groups.entry(group).or_insert_with(|| (new(), true));
        *are_targets &= is_target;
        problem.affected += 1;
        problem.since = [problem.since, first.since].into_iter().flatten().min();
    }
    let at_least = if survey.is_partial { "At least " } else { "" };
    let title = |(mut problem, are_targets): (Problem, bool)| {
        let objects = if are_targets { "Targets" } else { "objects" };
        let (first, last) = (&problem.chain[0], &problem.chain[problem.chain.len() - 1]);
        let subject = match problem.affected {
            1 => format!("{} waits", first.what),
            affected => format!("{at_least}{affected} {objects} wait"),
        };
        problem.title = match (last.is_shared, problem.affected) {
            (true, _) => format!("{subject} for {}", last.what),
            (false, 1) => format!("{} {}", first.what, first.state),
            (false, affected) => {
                let state = if last.is("TargetReport") { "installed" } else { "ready" };
                format!("{at_least}{affected} {objects} are not {state} for the same reason")
            }
        };
        problem
    };
    groups.into_values().map(title).collect()
}

/// Groups actors with the same error.
fn failing(survey: &Survey) -> Vec<Problem> {
    let mut groups: BTreeMap<(&str, String), (usize, &Remark)> = BTreeMap::new();
    for remark in survey.failing.iter().filter(|remark| remark.count >= FAILURES) {
        let error = without_name(&remark.text, &remark.name.name);
        let (affected, oldest) = groups.entry((remark.kind, error)).or_insert((0, remark));
        *affected += 1;
        if remark.since < oldest.since {
            *oldest = remark;
        }
    }
    let at_least = if survey.failing.len() >= MAX_REMARKS { "At least " } else { "" };
    let problem = |(affected, remark): (usize, &Remark)| {
        let title = match affected {
            1 => format!("{} {} fails", remark.kind, remark.name),
            affected => format!("{at_least}{affected} {} objects fail with the same error", remark.kind),
        };
        let advice = advice::object(remark.kind, &remark.name);
        Problem { affected, ..remark.problem(Severity::Fails, title, remark.text.clone(), "fails", advice) }
    };
    groups.into_values().map(problem).collect()
}

fn fight(remark: &Remark) -> Problem {
    let Remark { object_kind, name, count, .. } = remark;
    let title = format!("Another client keeps changing the status of {object_kind} {name}");
    let cause = format!("It has overwritten the status {count} times in a row");
    let advice = advice::fight(object_kind, name);
    remark.problem(Severity::Warning, title, cause, "is changed by another client", advice)
}

fn idle_wake(remark: &Remark) -> Problem {
    let Remark { kind, object_kind, name, text, count, .. } = remark;
    let title = format!("{kind} {name} reconciles again and again without effect");
    let cause = format!("The last {count} reconciles were caused by {text}, and wrote nothing");
    let advice = advice::idle_wakes(object_kind, name);
    remark.problem(Severity::Warning, title, cause, "reconciles without effect", advice)
}

/// Replaces a name where it is a whole word, so that equal errors of different actors are equal texts.
fn without_name(text: &str, name: &str) -> String {
    let is_part = |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '.');
    let (mut found, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once(name).filter(|_| !name.is_empty()) {
        let is_word = !before.ends_with(is_part) && !after.starts_with(is_part);
        found.extend([before, if is_word { "…" } else { name }]);
        rest = after;
    }
    found + rest
}

/// Returns the first line of the overview for this number of problems.
pub fn verdict(problems: usize, is_leader: bool) -> Value {
    match problems {
        0 if !is_leader => "On standby".into(),
        0 => Value::from("Nothing is stuck").marked(Mark::Good),
        1 => Value::from("1 problem").marked(Mark::Bad),
        many => Value::from(format!("{many} problems")).marked(Mark::Bad),
    }
}

impl Problem {
    /// Returns the lines below the title.
    pub fn lines(&self, now: Timestamp) -> Vec<(&'static str, Value)> {
        let mut lines = vec![("why", Value::from(self.cause.as_str()))];
        if let Some(since) = self.since {
            lines.push(("since", format!("{} ({since:.0})", exact_age(between(since, now))).into()));
        }
        let report = self.chain.iter().find(|link| link.is("TargetReport"));
        if let Some(observed) = report.and_then(|report| report.since) {
            lines.push(("reported", format!("{} ago", exact_age(between(observed, now))).into()));
        }
        if self.chain.len() > 1 {
            let links: Vec<_> = self.chain.iter().map(|link| link.what.as_str()).collect();
            lines.push((if self.affected > 1 { "example" } else { "path" }, links.join(" → ").into()));
        }
        lines.extend(advice_lines(&self.advice));
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn now() -> Timestamp {
        "2026-01-01T12:00:00Z".parse().unwrap()
    }

    fn ago(seconds: i64) -> Timestamp {
        now() - jiff::SignedDuration::from_secs(seconds)
    }

    fn survey() -> Survey {
        Survey { now: now(), is_leader: true, ..Survey::default() }
    }

    fn link(what: &str, since: Option<Timestamp>, is_shared: bool) -> Link {
        let object = what.split_once(" fleet/").and_then(|(kind, name)| {
            Some(solar_explain::Object::new(
                solar_core::store::cache::Cache::kind(kind)?,
                &ObjectName::new("fleet", name),
            ))
        });
        Link { what: what.to_owned(), state: "is in some state".to_owned(), since, is_shared, object }
    }

    /// A Target that has been waiting for `host` through its RenderTask.
    fn chain(target: &str, seconds: i64, host: &str, is_broken: bool) -> Chain {
        let links = vec![
            link(&format!("Target fleet/{target}"), Some(ago(seconds)), false),
            link(&format!("RenderTask fleet/task-{target}"), None, false),
            link(&format!("registry host {host}"), None, true),
        ];
        let cause =
            if is_broken { format!("push at {host}/{target}: connection refused") } else { String::new() };
        Chain { links, is_broken, cause, ..Chain::default() }
    }

    fn remark(kind: &'static str, name: &str, text: &str, seconds: i64, count: u32) -> Remark {
        let name = ObjectName::new("fleet", name);
        Remark { kind, object_kind: kind, name, text: text.to_owned(), since: ago(seconds), count }
    }

    /// A watch that has failed for `seconds`, last a second ago.
    fn interrupted(kind: &'static str, listed: bool, problem: &str, seconds: i64) -> Watch {
        Watch {
            kind,
            listed,
            problem: Some(problem.to_owned()),
            problem_since: Some(ago(seconds + 1)),
            last_attempt: Some(ago(1)),
            ..Watch::default()
        }
    }

    fn titles(survey: &Survey) -> Vec<String> {
        find(survey).into_iter().map(|problem| problem.title).collect()
    }

    #[test]
    fn a_healthy_controller_has_no_problems() {
        let mut survey = survey();
        // Work in progress, a conflict, and a watch that has just been interrupted are normal.
        survey.chains = vec![chain("edge-1", 60, "r.example.com", false)];
        survey.failing = vec![remark("Target", "edge-2", "conflict", 1, 2)];
        survey.parts.watches = vec![
            interrupted("Target", true, "connection reset", 5),
            // The API server was away for 20 s. No attempt has failed since then.
            Watch { last_attempt: Some(ago(50)), ..interrupted("Release", true, "connection refused", 70) },
        ];
        assert_eq!(titles(&survey), [""; 0]);
        assert_eq!(verdict(0, true).text, "Nothing is stuck");
        assert_eq!(verdict(0, false).text, "On standby");
    }

    #[test]
    fn targets_are_grouped_by_what_they_wait_for_and_the_worst_comes_first() {
        let mut survey = survey();
        survey.chains = vec![
            chain("slow", 900, "slow.example.com", false),
            chain("edge-1", 700, "down.example.com", true),
            chain("edge-2", 20, "down.example.com", true),
            chain("edge-3", 10, "other.example.com", true),
        ];
        survey.failing = vec![
            remark("Release", "a", "create Release a: 503", 30, 3),
            remark("Release", "b", "create Release b: 503", 40, 9),
        ];
        survey.hanging = vec![remark("Target", "edge-9", "handling a notification", 8, 0)];
        survey.fights = vec![remark("Target", "edge-8", "", 8, 5)];
        survey.idle_wakes = vec![remark("Profile", "all", "timers", 8, 16)];
        assert_eq!(
            titles(&survey),
            [
                "The actor of Target fleet/edge-9 hangs",
                "2 Targets wait for registry host down.example.com",
                "Target fleet/edge-3 waits for registry host other.example.com",
                "2 Release objects fail with the same error",
                "Target fleet/slow waits for registry host slow.example.com",
                "Another client keeps changing the status of Target fleet/edge-8",
                "Profile fleet/all reconciles again and again without effect",
            ]
        );
        let problems = find(&survey);
        let objects: Vec<_> = problems.iter().map(|problem| &*problem.chain[0].what).collect();
        let expected = [
            "Target fleet/edge-9",
            "Target fleet/edge-1",
            "Target fleet/edge-3",
            "Release fleet/b",
            "Target fleet/slow",
            "Target fleet/edge-8",
            "Profile fleet/all",
        ];
        assert_eq!(objects, expected);
        assert_eq!(problems[1].since, Some(ago(700)));
        assert_eq!(problems[1].cause, "push at down.example.com/edge-1: connection refused");
        assert_eq!(problems[3].since, Some(ago(40)));
        survey.failing.resize(MAX_REMARKS, remark("Target", "edge-2", "conflict", 1, 1));
        assert_eq!(titles(&survey)[3], "At least 2 Release objects fail with the same error");
        let lines: Vec<_> =
            problems[1].lines(now()).into_iter().map(|(label, value)| (label, value.text)).collect();
        assert_eq!(lines[1], ("since", "11m (2026-01-01T11:48:20Z)".to_owned()));
        let path = "Target fleet/edge-1 → RenderTask fleet/task-edge-1 → registry host down.example.com";
        assert_eq!(lines[2], ("example", path.to_owned()));
    }

    #[test]
    fn other_objects_are_grouped_with_the_targets_that_wait_for_the_same() {
        let broken = |links: &[(&str, bool)], cause: &str| Chain {
            links: links.iter().map(|(what, is_shared)| link(what, Some(ago(9)), *is_shared)).collect(),
            is_broken: true,
            cause: cause.to_owned(),
            title: cause.to_owned(),
            advice: None,
        };
        let missing = ("Release fleet/web", true);
        let mut survey = survey();
        survey.chains = vec![broken(&[("Target fleet/edge-1", false), missing], "missing")];
        survey.others = vec![
            broken(&[("ReleaseBinding fleet/edge-1-web", false), missing], "not found"),
            broken(&[("Profile fleet/all", false), missing], "not found"),
            broken(&[("Registry fleet/a", false)], "401"),
            broken(&[("Registry fleet/b", false)], "401"),
            broken(&[("Release fleet/old", false)], "in use"),
        ];
        assert_eq!(
            titles(&survey),
            [
                "3 objects wait for Release fleet/web",
                "2 objects are not ready for the same reason",
                "Release fleet/old is in some state",
            ]
        );
    }

    #[test]
    fn numbers_are_lower_limits_if_some_targets_were_skipped() {
        let mut survey = survey();
        survey.is_partial = true;
        survey.chains = vec![
            chain("edge-1", 700, "down.example.com", true),
            chain("edge-2", 20, "down.example.com", true),
            chain("edge-3", 10, "other.example.com", true),
        ];
        assert_eq!(
            titles(&survey),
            [
                "At least 2 Targets wait for registry host down.example.com",
                "Target fleet/edge-3 waits for registry host other.example.com",
            ]
        );
    }

    #[test]
    fn a_locked_cache_comes_first_with_the_actor_that_reconciles_the_longest() {
        let mut survey = survey();
        survey.hanging = vec![remark("Target", "edge-1", "handling a notification", 8, 0)];
        survey.slowest = Some(remark("Target", "edge-1", "", 9, 0));
        assert_eq!(titles(&survey), ["The actor of Target fleet/edge-1 hangs"]);
        survey.is_locked = true;
        let problem = &find(&survey)[0];
        assert_eq!(problem.title, "The cache is locked, so nothing is reconciled");
        assert!(problem.cause.contains("probably that of Target fleet/edge-1"), "{}", problem.cause);
        assert_eq!(problem.since, Some(ago(9)));
    }

    #[test]
    fn names_are_replaced_only_as_whole_words() {
        for (text, expected) in [
            ("create Release a: 503", "create Release …: 503"),
            ("fleet/a and a-1, a", "fleet/… and a-1, …"),
            ("", ""),
        ] {
            assert_eq!(without_name(text, "a"), expected);
        }
        assert_eq!(without_name("text", ""), "text");
    }

    #[test]
    fn a_process_on_standby_reports_only_its_own_problems() {
        let mut survey = survey();
        survey.is_leader = false;
        survey.chains = vec![chain("edge-1", 700, "down.example.com", true)];
        assert_eq!(titles(&survey), [""; 0]);
        survey.fault = Some(("the lease a/b cannot be taken: 403".to_owned(), ago(90)));
        survey.parts.watches = vec![interrupted("Target", false, "404 page not found", 90)];
        assert_eq!(
            titles(&survey),
            ["The controller does not work", "The watch of Target cannot list any objects"]
        );
        assert!(find(&survey).iter().all(|problem| problem.since.is_some()));
    }

    #[test]
    fn watches_with_the_same_cause_are_one_problem() {
        let (refused, missing) = ("connection refused", "404 page not found");
        let mut survey = survey();
        survey.parts.watches = vec![
            interrupted("Component", true, refused, 70),
            interrupted("PackageRevision", false, missing, 90),
            interrupted("PackageRevisionResources", false, missing, 90),
            interrupted("Profile", true, refused, 80),
            interrupted("Registry", true, "403 forbidden", 70),
            Watch { namespace: Some("fleet".to_owned()), ..interrupted("Release", true, refused, 75) },
            interrupted("Target", true, refused, 75),
        ];
        assert_eq!(
            titles(&survey),
            [
                "The watches of PackageRevision and PackageRevisionResources cannot list any objects",
                "The watches of Component, Profile and 2 more show no changes",
                "The watch of Registry shows no changes",
            ]
        );
        assert_eq!(find(&survey)[1].since, Some(ago(81)));
    }

    #[test]
    fn watches_that_show_changes_late_are_one_problem() {
        let late = |kind, seconds: i64| Watch {
            kind,
            delay_milliseconds: seconds.unsigned_abs() * 1_000,
            delayed_since: Some(ago(seconds)),
            ..Watch::default()
        };
        let mut survey = survey();
        for (watches, expected) in [
            (vec![late("Release", 9)], None),
            (vec![late("Release", 9), late("Target", 12)], Some("The watch of Target shows changes late")),
            (
                vec![late("Release", 30), late("Target", 12)],
                Some("The watches of Release and Target show changes late"),
            ),
        ] {
            survey.parts.watches = watches;
            assert_eq!(titles(&survey), Vec::from_iter(expected));
        }
        assert_eq!(find(&survey)[0].cause, "A write of the controller was visible only after 30s");
        assert_eq!(find(&survey)[0].since, Some(ago(30)));
    }
}
