//! `/debug/actors/KIND/NAMESPACE/NAME`: everything about one object.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::PastReconcile;
use serde::Serialize;
use solar_core::naming::hash::PayloadHash;
use solar_core::naming::object::ObjectName;
use solar_core::profile::PROFILE_BINDINGS;
use solar_core::store::actor::{ActorKey, ActorKind};
use solar_core::store::table::CachedObject;
use solar_terminal::exact_age;

use super::actors::{COLUMNS, Row, stage};
use super::compare::Comparison;
use super::page::{Document, Mark, Value, advice_lines};
use super::parts::Parts;
use super::times::{Times, between};
use super::waits::Chain;
use super::{Content, VERSION, View, compare, overview};
use crate::actors::root::Running;
use crate::actors::root::kinds::{self, ObjectKind};
use crate::actors::shared::app::App;

/// The page.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Story {
    version: u32,
    time: Timestamp,
    /// Kind, namespace and name.
    object: String,
    /// The metadata of the object in the cache; absent if it is not there.
    #[serde(skip_serializing_if = "Option::is_none")]
    cached: Option<Cached>,
    /// From the object to the end of what it waits for.
    waits: Chain,
    conditions: Vec<Condition>,
    actors: Vec<ActorStory>,
    /// What a reconcile would do now.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_steps: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    comparison: Option<Vec<Comparison>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Cached {
    resource_version: String,
    generation: i64,
    terminating: bool,
    finalizers: Vec<String>,
    /// The hash of its values, userdata or resources, or of everything that determines a chart.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_hash: Option<String>,
}

impl Cached {
    fn new(object: &dyn CachedObject) -> Self {
        let meta = object.meta();
        Self {
            resource_version: meta.resource_version.to_string(),
            generation: meta.generation,
            terminating: meta.terminating,
            finalizers: meta.finalizers.iter().map(ToString::to_string).collect(),
            payload_hash: object.payload().map(PayloadHash::to_hex),
        }
    }
}

#[derive(Serialize)]
struct ActorStory {
    #[serde(flatten)]
    row: Row,
    history: Vec<Past>,
}

/// An earlier reconcile.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Past {
    started: Timestamp,
    milliseconds: f64,
    reason: &'static str,
    result: &'static str,
    writes: u16,
}

impl Past {
    fn new(times: &Times, past: &PastReconcile) -> Self {
        Self {
            started: times.of(past.started),
            milliseconds: (past.took.as_secs_f64() * 1e5).round() / 100.0,
            reason: past.reason.as_str(),
            result: past.result,
            writes: past.writes,
        }
    }
}

/// An object, and the kinds of its actors.
pub struct Subject {
    kind: &'static ObjectKind,
    name: ObjectName,
    actors: Vec<ActorKind>,
}

impl Subject {
    /// Parses `KIND/NAMESPACE/NAME`. The kind is that of an object or of an actor.
    ///
    /// # Errors
    /// Returns one sentence that describes the problem.
    pub fn parse(path: &str) -> Result<Self, String> {
        let mut parts = path.splitn(3, '/').filter(|part| !part.is_empty());
        let (Some(wanted), Some(namespace), Some(name)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(format!("{path:?} is not an object: write it like Target/NAMESPACE/NAME"));
        };
        let name = ObjectName::new(namespace, name);
        if let Some(kind) = kinds::named(wanted) {
            let own = kind.actors.iter().map(|actors| actors.kind);
            let own = own.filter(|kind| kinds::is_of_every_object(*kind));
            let more = (kind.name == "Target").then_some(PROFILE_BINDINGS);
            return Ok(Self { actors: own.chain(more).collect(), name, kind });
        }
        for kind in kinds::kinds() {
            if let Some(actors) = kind.actors.iter().find(|it| it.kind.0.eq_ignore_ascii_case(wanted)) {
                return Ok(Self { actors: vec![actors.kind], name, kind });
            }
        }
        let names = kinds::kinds().iter().map(|kind| kind.name).collect::<Vec<_>>().join(", ");
        Err(format!("there is no kind {wanted:?}: use one of {names}"))
    }
}

impl Story {
    /// Collects everything about an object.
    ///
    /// # Errors
    /// If nothing is known about it.
    pub fn new(view: &View<'_>, subject: &Subject, explain: bool, parts: &Parts) -> Result<Self, String> {
        let (app, times) = (view.app, view.times);
        let Subject { kind, name, actors } = subject;
        let (cached, conditions) = {
            let cache = view.cache.read();
            let object = (kind.table)(&cache).get(name);
            (object.map(Cached::new), object.map(CachedObject::conditions).unwrap_or_default())
        };
        let keys: Vec<_> = actors.iter().map(|actor| ActorKey::new(*actor, name.clone())).collect();
        let next_steps = (explain && !view.is_locked).then(|| next_steps(app, &keys));
        let stories: Vec<_> =
            keys.into_iter().map(|key| (app.actors.snapshot(&key), app.actors.history(&key), key)).collect();
        let is_known =
            |(snapshot, history, _): &(Option<_>, Vec<_>, _)| snapshot.is_some() || !history.is_empty();
        if cached.is_none() && !stories.iter().any(is_known) {
            if view.is_locked {
                return Err("the cache is locked, so no object can be read: look at /debug".to_owned());
            }
            return Err(format!(
                "the controller knows no {} {name}: check the name, and whether --watch-namespace includes {}",
                kind.name, name.namespace
            ));
        }
        let first = ActorKey::new(actors.first().copied().unwrap_or(ActorKind(kind.name)), name.clone());
        let waits = overview::chain(view, parts, &first);
        let stage = stage(&conditions);
        let story = |(snapshot, history, key): (_, Vec<_>, ActorKey)| {
            let mut row = Row::new(view, &key, snapshot);
            row.stage.clone_from(&stage);
            ActorStory { row, history: history.iter().map(|past| Past::new(&times, past)).collect() }
        };
        let is_shown = |story: &(Option<_>, Vec<_>, ActorKey)| is_known(story) || story.2 == first;
        Ok(Self {
            version: VERSION,
            time: times.of(times.now),
            object: format!("{} {name}", kind.name),
            cached,
            waits,
            conditions,
            next_steps,
            comparison: None,
            actors: stories.into_iter().filter(is_shown).map(story).collect(),
        })
    }

    /// Compares the object, and everything that it waits for, with the API server.
    pub async fn compare(&mut self, running: &Running) {
        self.comparison = Some(compare::links(running, &self.waits.links).await);
    }

    fn metadata(&self) -> String {
        match &self.cached {
            None => "It is not in the cache".to_owned(),
            Some(cached) => format!(
                "{}Generation {}, resourceVersion {}{}",
                if cached.terminating { "It is being deleted. " } else { "" },
                cached.generation,
                cached.resource_version,
                cached.payload_hash.as_ref().map(|hash| format!(", payload {hash}")).unwrap_or_default()
            ),
        }
    }
}

/// Returns what the actors of an object would do next, as sentences.
fn next_steps(app: &App, actors: &[ActorKey]) -> Vec<String> {
    if actors.is_empty() {
        return vec!["None: objects of this kind have no actor. Others only read them.".to_owned()];
    }
    let cache = app.cache.read();
    let steps =
        |actor: &ActorKey| (kinds::actors_of_kind(actor.kind)?.next_steps)(app, &cache, &actor.object);
    let known: Vec<_> = actors.iter().filter_map(steps).collect();
    let steps: Vec<_> = known.iter().flatten().cloned().collect();
    match (known.is_empty(), steps.is_empty()) {
        (true, _) => vec!["The object does not exist.".to_owned()],
        (_, true) => vec!["None: the object waits for a change.".to_owned()],
        _ => steps,
    }
}

impl Content for Story {
    fn document(&self) -> Document {
        let now = self.time;
        let age = |since: Timestamp| exact_age(between(since, now));
        let state = self.waits.links.first().map_or("", |link| &link.state);
        let mark = if self.waits.is_broken { Mark::Bad } else { Mark::Plain };
        let mut page = Document {
            headline: Value::from(format!("{} {state}", self.object)).marked(mark),
            subtitle: format!("{}, at {now:.0}.", self.metadata()),
            blocks: Vec::new(),
        };
        let links = self.waits.links.iter().map(|link| {
            let what = Value { href: overview::object_page(link), ..link.what.as_str().into() };
            vec![what, link.since.map(age).into(), link.state.as_str().into()]
        });
        page.table("What it waits for", &["what", "since", "state"], links);
        if let Some(advice) =
            self.waits.advice.as_ref().filter(|_| self.waits.links.len() > 1 || self.waits.is_broken)
        {
            let cause = (!self.waits.cause.is_empty()).then(|| ("why", self.waits.cause.as_str().into()));
            page.facts("What to do", cause.into_iter().chain(advice_lines(advice)));
        }
        let conditions = self.conditions.iter().map(|condition| {
            let mark = if condition.status == "True" { Mark::Good } else { Mark::Plain };
            vec![
                condition.type_.as_str().into(),
                Value::from(condition.status.as_str()).marked(mark),
                age(condition.last_transition_time.0).into(),
                condition.reason.as_str().into(),
                condition.message.as_str().into(),
            ]
        });
        page.table("Conditions", &["type", "status", "since", "reason", "message"], conditions);
        if let Some(steps) = &self.next_steps {
            let steps = steps.iter().enumerate().map(|(at, step)| (format!("{}.", at + 1), step.as_str()));
            page.facts("Next steps, according to the cache", steps);
        }
        let comparison = self.comparison.iter().flatten().map(Comparison::values);
        page.table("Cache and API server", compare::COLUMNS, comparison);
        page.table("Actors", COLUMNS, self.actors.iter().map(|story| story.row.values(now)));
        let history = self.actors.iter().flat_map(|story| {
            story.history.iter().map(|past| {
                let mark = if past.result == "success" { Mark::Plain } else { Mark::Bad };
                vec![
                    story.row.kind.into(),
                    format!("{} ago", age(past.started)).into(),
                    past.reason.into(),
                    format!("{} ms", past.milliseconds).into(),
                    Value::from(past.result).marked(mark),
                    past.writes.to_string().into(),
                ]
            })
        });
        page.table(
            "Last reconciles",
            &["actor", "started", "reason", "duration", "result", "writes"],
            history,
        );
        page
    }
}
