//! `/debug/actors`: a table of all object actors.
//!
//! It needs no messages: each actor keeps a [`Snapshot`] beside its mailbox. Actors that hang are therefore listed,
//! too.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::{ReconcileReason, Snapshot};
use serde::Serialize;
use solar_core::reporting::condition::fit_text;
use solar_core::store::actor::{ActorKey, ActorKind};
use solar_core::store::table::CachedObject;
use solar_terminal::exact_age;
use tokio::time::Instant;

use super::filter::{Filter, Sort, with};
use super::page::{Block, Document, Mark, Value};
use super::parts::Parts;
use super::times::{Times, between};
use super::waits::ITS_ACTOR;
use super::{Content, VERSION, View, overview};
use crate::actors::root::kinds::{self, ObjectKind};
use crate::actors::root::{Running, State};
use crate::actors::shared::app::App;

/// Maximum length of an error in a row, in bytes.
const ERROR_BYTES: usize = 1_024;
/// The state of an object whose actor has ended because it had nothing to do.
pub const PASSIVATED: &str = "passivated";
/// An actor that handles one message for longer than this hangs.
const HANGS_AFTER: Duration = Duration::from_secs(1);
/// A reconcile that takes longer than this does not end by itself, because all requests have time limits.
const ENDLESS_AFTER: Duration = Duration::from_secs(600);

/// Returns what an actor does not finish, and since when.
pub fn hang(times: &Times, snapshot: &Snapshot) -> Option<(String, Instant)> {
    let handling = snapshot.handling.filter(|(_, since)| times.age(*since) > HANGS_AFTER);
    let is_endless = snapshot.state == "running" && times.age(snapshot.since) > ENDLESS_AFTER;
    let handling = handling.map(|(message, since)| (format!("handling {message}"), since));
    handling.or_else(|| is_endless.then(|| ("its reconcile".to_owned(), snapshot.since)))
}

/// The number of actors by kind and state.
pub type Totals = BTreeMap<&'static str, BTreeMap<&'static str, usize>>;

/// The order of the rows: a number that depends on the wanted order, then a time, then the key.
type Order = (Reverse<u64>, Work, ActorKey);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Since(Instant),
    Idle,
    Passivated,
}

fn order(sort: Sort, key: &ActorKey, snapshot: Option<&Snapshot>) -> Order {
    let busy_since = |snapshot: &Snapshot| {
        let handling = snapshot.handling.map(|(_, since)| since);
        let busy_since = handling.or_else(|| (snapshot.state != "idle").then_some(snapshot.since));
        busy_since.map_or(Work::Idle, Work::Since)
    };
    let (number, work) = match (sort, snapshot) {
        (Sort::Name, _) => (0, Work::Idle),
        (_, None) => (0, Work::Passivated),
        (Sort::Worst, Some(snapshot)) => (snapshot.failures.into(), busy_since(snapshot)),
        (Sort::Since, Some(snapshot)) => (0, Work::Since(snapshot.since)),
        (Sort::Reconciles, Some(snapshot)) => (snapshot.reconciles, Work::Idle),
    };
    (Reverse(number), work, key.clone())
}

/// Counts the actors that match, and keeps the first rows.
struct Selection<'a> {
    filter: &'a Filter,
    now: Instant,
    matching: usize,
    rows: BTreeMap<Order, Option<Snapshot>>,
}

impl<'a> Selection<'a> {
    fn new(filter: &'a Filter, now: Instant) -> Self {
        Self { filter, now, matching: 0, rows: BTreeMap::new() }
    }

    fn has_room(&self) -> bool {
        self.rows.len() < self.filter.rows().saturating_add(self.filter.skip)
    }

    /// Adds an actor. An actor without a snapshot is passivated.
    fn add(&mut self, key: &ActorKey, snapshot: Option<Snapshot>) {
        let state = snapshot.as_ref().map_or(PASSIVATED, |snapshot| snapshot.state);
        let age = snapshot.as_ref().map(|snapshot| self.now.saturating_duration_since(snapshot.since));
        if !self.filter.accepts_state(state, age) || !self.filter.accepts_key(key) {
            return;
        }
        self.matching += 1;
        let order = order(self.filter.sort, key, snapshot.as_ref());
        if self.has_room() {
            self.rows.insert(order, snapshot);
        } else if self.rows.last_key_value().is_some_and(|(last, _)| order < *last) {
            self.rows.pop_last();
            self.rows.insert(order, snapshot);
        }
    }

    /// Adds the passivated actors. Their names are only read if one of them can become a row, or if the filter needs
    /// them.
    fn add_passivated(&mut self, view: &View<'_>, totals: &Totals) {
        let filter = self.filter;
        if !filter.accepts_state(PASSIVATED, None) {
            return;
        }
        let is_wanted = |kind: &str| filter.kind.is_none_or(|wanted| wanted.0 == kind);
        // Passivated actors come last in every order except that by name.
        let may_be_rows = self.has_room() || filter.sort == Sort::Name;
        if !may_be_rows && filter.namespace.is_none() && filter.name.is_none() {
            let wanted = totals.iter().filter(|(kind, _)| is_wanted(kind));
            self.matching += wanted.filter_map(|(_, states)| states.get(PASSIVATED)).sum::<usize>();
            return;
        }
        for (kind, object_kind) in actors_of_every_object(view.app).filter(|(kind, _)| is_wanted(kind.0)) {
            // The names are copied, because the lock of the cache must be short.
            let names: Vec<_> = (object_kind.table)(&view.cache.read()).names().cloned().collect();
            for key in names.into_iter().map(|name| ActorKey::new(kind, name)) {
                if view.app.actors.snapshot(&key).is_none() {
                    self.add(&key, None);
                }
            }
        }
    }
}

/// Calls `add` for each actor that is not passivated. Returns the number of all actors: an object without a running actor
/// has a passivated one.
pub fn visit(view: &View<'_>, mut add: impl FnMut(&ActorKey, Snapshot)) -> Totals {
    let mut totals = Totals::new();
    view.app.actors.for_each(|key, snapshot| {
        *totals.entry(key.kind.0).or_default().entry(snapshot.state).or_default() += 1;
        add(key, snapshot);
    });
    for (kind, object_kind) in actors_of_every_object(view.app) {
        let running: usize = totals.get(kind.0).map_or(0, |states| states.values().sum());
        let passivated = (object_kind.table)(&view.cache.read()).names().len().saturating_sub(running);
        if passivated > 0 {
            totals.entry(kind.0).or_default().insert(PASSIVATED, passivated);
        }
    }
    totals
}

/// Returns the kinds of actors that each object of a kind has.
fn actors_of_every_object(app: &App) -> impl Iterator<Item = (ActorKind, &'static ObjectKind)> {
    let kinds = kinds::kinds().iter();
    let actors = kinds.flat_map(|object| object.actors.iter().map(move |actors| (actors.kind, object)));
    actors.filter(|(kind, _)| kinds::is_of_every_object(*kind) && app.options.runs(*kind))
}

/// The page.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ActorsPage {
    version: u32,
    time: Timestamp,
    /// Whether this process is the leader. Otherwise it is on standby.
    leader: bool,
    /// Whether the cache is locked. Then the passivated actors are not known.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_locked: bool,
    /// The number of all actors by kind and state, regardless of the filter.
    totals: Totals,
    /// How many actors the filter accepts.
    matching: usize,
    actors: Vec<Row>,
    /// The address of the next rows, if there are any.
    #[serde(skip)]
    next: Option<String>,
}

/// An actor.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    pub kind: &'static str,
    namespace: Arc<str>,
    name: Arc<str>,
    state: &'static str,
    /// The most important condition of the object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<String>,
    /// What the actor or its object waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    waits_for: Option<String>,
    /// Whether the actor does not finish something.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    hangs: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_wake: Option<Timestamp>,
    #[serde(flatten)]
    alive: Option<Alive>,
}

/// The details of an actor that is not passivated.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Alive {
    since: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    handling: Option<Handling>,
    last_reason: Option<&'static str>,
    reconciles: u64,
    failures: u32,
    restarts: u32,
    requests: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_error: Option<String>,
}

/// A message that an actor is working on. This takes microseconds, unless the actor hangs.
#[derive(Serialize)]
struct Handling {
    message: &'static str,
    since: Timestamp,
}

impl Row {
    /// Creates the row of an actor. An actor without a snapshot is passivated.
    pub fn new(view: &View<'_>, key: &ActorKey, snapshot: Option<Snapshot>) -> Self {
        let times = &view.times;
        let hangs = snapshot.as_ref().and_then(|snapshot| hang(times, snapshot));
        Self {
            kind: key.kind.0,
            namespace: key.object.namespace.clone(),
            name: key.object.name.clone(),
            state: snapshot.as_ref().map_or(PASSIVATED, |snapshot| snapshot.state),
            stage: None,
            waits_for: match (&hangs, &snapshot) {
                (Some((what, since)), _) => {
                    Some(format!("hangs: has not finished {what} for {}", exact_age(times.age(*since))))
                }
                (None, Some(snapshot)) => waits_for(view.running, key.kind, snapshot),
                (None, None) => None,
            },
            hangs: hangs.is_some(),
            next_wake: view.app.actors.next_timer(key).map(|at| times.of(at)),
            alive: snapshot.map(|snapshot| Alive {
                since: times.of(snapshot.since),
                handling: snapshot
                    .handling
                    .map(|(message, since)| Handling { message, since: times.of(since) }),
                last_reason: snapshot.last_reason.map(ReconcileReason::as_str),
                reconciles: snapshot.reconciles,
                failures: snapshot.failures,
                restarts: snapshot.restarts,
                requests: snapshot.messages,
                last_error: snapshot.last_error.map(|error| fit_text(&error, ERROR_BYTES)),
            }),
        }
    }

    /// Returns the values below [`COLUMNS`].
    pub fn values(&self, now: Timestamp) -> Vec<Value> {
        let alive = self.alive.as_ref();
        let name = format!("{}/{}", self.namespace, self.name);
        let failures = alive.map_or(0, |alive| alive.failures);
        let error = alive.and_then(|alive| alive.last_error.clone());
        vec![
            self.kind.into(),
            Value::link(name.clone(), format!("/debug/actors/{}/{name}", self.kind)),
            Value::from(self.state).marked(if self.hangs { Mark::Bad } else { Mark::Plain }),
            alive.map(|alive| exact_age(between(alive.since, now))).into(),
            self.stage.clone().into(),
            self.waits_for.clone().into(),
            alive.and_then(|alive| alive.last_reason).unwrap_or_default().into(),
            alive.map(|alive| alive.failures.to_string()).into(),
            self.next_wake.map(|wake| format!("in {}", exact_age(between(now, wake)))).into(),
            Value::from(error).marked(if failures > 0 { Mark::Bad } else { Mark::Plain }),
        ]
    }
}

/// The columns of a table of actors.
pub const COLUMNS: &[&str] = &[
    "kind",
    "object",
    "state",
    "since",
    "stage",
    "waits for",
    "last reason",
    "failures",
    "next wake",
    "last error",
];

impl ActorsPage {
    /// Selects the actors that match `filter`, which is the query of `path`.
    pub fn new(view: &View<'_>, filter: &Filter, path: &str) -> Self {
        let times = view.times;
        let mut selection = Selection::new(filter, times.now);
        let totals = visit(view, |key, snapshot| selection.add(key, Some(snapshot)));
        selection.add_passivated(view, &totals);
        let end = selection.rows.len();
        let rows = selection.rows.into_iter().skip(filter.skip);
        let mut rows: Vec<_> =
            rows.map(|((.., key), snapshot)| (Row::new(view, &key, snapshot), key)).collect();
        add_details(view, &mut rows);
        Self {
            version: VERSION,
            time: times.of(times.now),
            leader: view.app.leads(),
            is_locked: view.is_locked,
            totals,
            matching: selection.matching,
            next: (!rows.is_empty() && end < selection.matching)
                .then(|| with(path, "skip", &end.to_string())),
            actors: rows.into_iter().map(|(row, _)| row).collect(),
        }
    }
}

/// Adds the most important condition of each object, and what the object waits for.
fn add_details(view: &View<'_>, rows: &mut [(Row, ActorKey)]) {
    let parts = Parts::read(view);
    for (row, key) in rows {
        let Some(object_kind) = kinds::of_actor(key.kind) else { continue };
        let conditions =
            (object_kind.table)(&view.cache.read()).get(&key.object).map(CachedObject::conditions);
        row.stage = conditions.and_then(|conditions| stage(&conditions));
        if row.waits_for.is_none() {
            let next = overview::chain(view, &parts, key).links.into_iter().nth(1);
            row.waits_for = next.map(|link| link.what).filter(|what| what != ITS_ACTOR);
        }
    }
}

/// Returns the most important condition as text: `Ready`, else the first that is not True, else the first.
pub fn stage(conditions: &[Condition]) -> Option<String> {
    let is_ready = |condition: &&Condition| condition.type_ == "Ready";
    let is_not_true = |condition: &&Condition| condition.status != "True";
    let mut all = conditions.iter();
    let found =
        all.clone().find(is_ready).or_else(|| all.clone().find(is_not_true)).or_else(|| all.next())?;
    Some(match (found.status.as_str(), found.reason == found.type_) {
        ("True", _) => found.type_.clone(),
        (status, true) => format!("{}={status}", found.type_),
        (status, false) => format!("{}={status}: {}", found.type_, found.reason),
    })
}

impl Content for ActorsPage {
    fn document(&self) -> Document {
        let all: usize = self.totals.values().flat_map(BTreeMap::values).sum();
        let shown = self.actors.len();
        let mut page = Document {
            headline: match self.matching {
                matching if matching == all => format!("{all} actors"),
                matching => format!("{matching} of {all} actors match"),
            }
            .into(),
            subtitle: format!(
                "{}, at {}. {shown} are listed.{}",
                if self.leader { "leader" } else { "standby" },
                self.time,
                if self.is_locked {
                    " Passivated actors are missing, because the cache is locked."
                } else {
                    ""
                }
            ),
            blocks: Vec::new(),
        };
        page.table("Actors", COLUMNS, self.actors.iter().map(|row| row.values(self.time)));
        page.blocks.extend(self.next.iter().map(|it| Block::Text(Value::link(format!("More: {it}"), it))));
        push_totals(&mut page, &self.totals);
        page.blocks.push(Block::Text(
            "Parameters: kind, namespace, name, state, older=5m, sort=worst|since|name|reconciles, top=50, skip=50, format=json"
                .into(),
        ));
        page
    }
}

/// Adds the table of actors by kind and state.
pub fn push_totals(page: &mut Document, totals: &Totals) {
    const STATES: &[&str] = &["kind", "running", "queued", "background", "idle", PASSIVATED];
    let rows = totals.iter().map(|(kind, states)| {
        let count = |state: &&str| Value::from(states.get(state).copied().unwrap_or_default().to_string());
        [Value::link(*kind, format!("/debug/actors?kind={kind}"))]
            .into_iter()
            .chain(STATES[1..].iter().map(count))
            .collect()
    });
    page.table("Actors by kind and state", STATES, rows);
}

/// Returns what an actor waits for according to the engine.
fn waits_for(running: &Running, kind: ActorKind, snapshot: &Snapshot) -> Option<String> {
    match snapshot.state {
        "background" => snapshot.resource.as_ref().map(|host| format!("registry {host}")),
        "queued" => Some(match &*running.state.borrow() {
            State::Syncing(unlisted) if running.app.leads() && !running.app.actors.is_open(kind.0) => {
                let awaited = unlisted.iter().filter(|it| kinds::waits_for(kinds::needs(kind), it, false));
                format!("the first list of {}", awaited.copied().collect::<Vec<_>>().join(", "))
            }
            _ if !running.app.leads() => "this process to lead".to_owned(),
            _ => "a free reconcile (--max-concurrent-reconciles)".to_owned(),
        }),
        "idle" if snapshot.failures > 0 => Some("the next attempt".to_owned()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use solar_core::naming::object::ObjectName;
    use solar_core::release::RELEASE;
    use solar_core::targets::TARGET;

    use super::*;

    fn key(kind: ActorKind, name: &str) -> ActorKey {
        ActorKey::new(kind, ObjectName::new("fleet", name))
    }

    fn busy(now: Instant, state: &'static str, seconds: u64) -> Snapshot {
        Snapshot { state, since: now - Duration::from_secs(seconds), ..Snapshot::default() }
    }

    #[test]
    fn rows_are_bounded_and_start_with_what_fails_and_what_takes_long() {
        let filter = Filter::parse("kind=Target&top=4").unwrap();
        let now = Instant::now();
        let mut selection = Selection::new(&filter, now);
        for number in 0..100_000 {
            selection.add(&key(TARGET, &format!("healthy-{number:05}")), Some(Snapshot::default()));
        }
        selection.add(&key(TARGET, "quick"), Some(busy(now, "running", 1)));
        selection.add(&key(TARGET, "slow"), Some(busy(now, "background", 50)));
        selection.add(&key(TARGET, "failing"), Some(Snapshot { failures: 7, ..Snapshot::default() }));
        selection.add(&key(TARGET, "asleep"), None);
        selection.add(&key(RELEASE, "other"), Some(busy(now, "running", 100)));
        let rows: Vec<_> = selection.rows.keys().map(|(.., key)| &*key.object.name).collect();
        assert_eq!(rows, ["failing", "slow", "quick", "healthy-00000"]);
        assert_eq!(selection.matching, 100_004);
    }

    #[test]
    fn an_actor_hangs_if_a_message_or_a_reconcile_takes_too_long() {
        let now = Instant::now();
        let times = Times { wall: Timestamp::UNIX_EPOCH, now };
        let handles = |seconds| Snapshot {
            handling: Some(("a notification", now - Duration::from_secs(seconds))),
            ..busy(now, "running", 1)
        };
        for (snapshot, expected) in [
            (handles(1), None),
            (handles(2), Some("handling a notification")),
            (busy(now, "running", 600), None),
            (busy(now, "running", 7_200), Some("its reconcile")),
            (busy(now, "background", 7_200), None),
        ] {
            assert_eq!(hang(&times, &snapshot).map(|(what, _)| what).as_deref(), expected, "{snapshot:?}");
        }
    }

    #[test]
    fn rows_can_be_sorted_and_limited_by_age() {
        let now = Instant::now();
        for (query, expected) in [
            ("sort=since", &["b", "a", "c", "z"][..]),
            ("sort=name", &["a", "b", "c", "z"]),
            ("sort=reconciles", &["c", "a", "b", "z"]),
            ("older=20s&sort=name", &["a", "b"]),
            ("state=passivated", &["z"]),
            ("top=0", &[]),
        ] {
            let filter = Filter::parse(query).unwrap();
            let mut selection = Selection::new(&filter, now);
            selection.add(&key(TARGET, "z"), None);
            selection.add(&key(TARGET, "a"), Some(busy(now, "idle", 30)));
            selection.add(&key(TARGET, "b"), Some(busy(now, "running", 40)));
            let often = Snapshot { since: now, reconciles: 9, ..Snapshot::default() };
            selection.add(&key(TARGET, "c"), Some(often));
            let rows: Vec<_> = selection.rows.keys().map(|(.., key)| &*key.object.name).collect();
            assert_eq!(rows, expected, "{query}");
        }
    }
}
