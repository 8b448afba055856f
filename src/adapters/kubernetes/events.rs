//! Kubernetes events. One task writes them from a bounded queue, so that an actor never waits for an event.

use std::borrow::Cow;
use std::num::NonZeroUsize;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::{Event, EventSeries};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::Resource;
use lru::LruCache;
use serde_json::json;
use solar_api::{PackageRevision, Target};
use solar_core::naming::hash::hash8;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::reporting::condition::fit_text;
use solar_core::reporting::event::NewEvent;
use tokio::sync::{mpsc, oneshot};

use super::api::{Api, Expect, FIELD_MANAGER};
use super::{ApiError, Problem};
use crate::adapters::clock::Clock;

/// Maximum number of queued events. The rest is dropped, because the first ones describe the problem well enough.
const QUEUE: usize = 1_024;
/// Maximum number of distinct events whose repetitions are only counted.
const REMEMBERED: usize = 1_024;
/// The API server's limit for a note, in bytes.
const NOTE_LIMIT: usize = 1_024;

/// The object that an event is about.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Regarding {
    /// Kind of the object.
    pub kind: &'static str,
    /// Its name.
    pub name: ObjectName,
    /// Its uid.
    pub uid: Box<str>,
    /// Its version, if the event only holds for this one.
    pub resource_version: Option<Box<str>>,
}

impl Regarding {
    /// Creates a reference to the object of `kind` with this metadata.
    pub fn new(kind: &'static str, meta: &Meta) -> Self {
        Self { kind, name: meta.name.clone(), uid: meta.uid.clone(), resource_version: None }
    }
}

#[derive(Debug)]
struct Note {
    regarding: Regarding,
    event: NewEvent,
}

#[derive(Debug)]
enum Mail {
    Note(Note),
    /// Answered when all earlier events were written or dropped.
    Flush(oneshot::Sender<()>),
}

/// Accepts events without blocking.
#[derive(Clone, Debug)]
pub struct EventSink {
    queue: mpsc::Sender<Mail>,
}

/// The receiving end of an [`EventSink`].
#[derive(Debug)]
pub struct EventQueue {
    queue: mpsc::Receiver<Mail>,
}

impl EventSink {
    /// Creates a sink, and the queue that [`deliver`] empties.
    pub fn new() -> (Self, EventQueue) {
        let (sender, receiver) = mpsc::channel(QUEUE);
        (Self { queue: sender }, EventQueue { queue: receiver })
    }

    /// Queues an event. If the queue is full, the event is dropped and counted.
    pub fn emit(&self, regarding: Regarding, event: NewEvent) {
        if self.queue.try_send(Mail::Note(Note { regarding, event })).is_err() {
            metrics::counter!("solar_events_dropped_total").increment(1);
        }
    }

    /// Returns the number of queued events, and the capacity of the queue.
    pub fn queued(&self) -> (usize, usize) {
        let capacity = self.queue.max_capacity();
        (capacity - self.queue.capacity(), capacity)
    }

    /// Waits until every event in the queue was written or refused.
    pub async fn flush(&self) {
        let (done, written) = oneshot::channel();
        if self.queue.send(Mail::Flush(done)).await.is_ok() {
            // If the task has ended, there is nothing to wait for.
            let _ = written.await;
        }
    }
}

struct Known {
    name: ObjectName,
    uid: String,
    count: i32,
}

/// Writes events until all sinks are dropped.
pub async fn deliver(mut queue: EventQueue, api: Api, clock: Clock, instance: Arc<str>) {
    let mut known = LruCache::<(Regarding, String), Known>::new(
        NonZeroUsize::new(REMEMBERED).unwrap_or(NonZeroUsize::MIN),
    );
    while let Some(mail) = queue.queue.recv().await {
        let note = match mail {
            Mail::Note(note) => note,
            Mail::Flush(done) => {
                // The caller may have given up.
                let _ = done.send(());
                continue;
            }
        };
        let key = (note.regarding.clone(), format!("{} {}", note.event.reason, note.event.note));
        let repeated = match known.get_mut(&key) {
            Some(known) => repeat(&api, &clock, known).await,
            None => Ok(false),
        };
        let result = match repeated {
            Ok(false) => api.create(&event(&note, &clock, &instance)).await.map(|event| {
                let name = note.regarding.name.sibling(event.metadata.name.unwrap_or_default());
                let uid = event.metadata.uid.unwrap_or_default();
                known.put(key, Known { name, uid, count: 1 });
            }),
            repeated => repeated.map(drop),
        };
        if let Err(error) = result
            && !error.problem.is_quiet()
        {
            tracing::debug!(%error, reason = note.event.reason, "an event was not written");
        }
    }
}

/// Counts the repetition of an event. Returns `false` if the event has expired in the cluster.
async fn repeat(api: &Api, clock: &Clock, known: &mut Known) -> Result<bool, ApiError> {
    known.count += 1;
    let series = EventSeries { count: known.count, last_observed_time: MicroTime(clock.wall()) };
    match api.merge::<Event>(&known.name, Expect::same(&known.uid), json!({ "series": series })).await {
        Ok(_) => Ok(true),
        Err(ApiError { problem: Problem::NotFound, .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Returns the API version of `kind`.
fn api_version(kind: &str) -> Cow<'static, str> {
    if kind.starts_with("Package") { PackageRevision::api_version(&()) } else { Target::api_version(&()) }
}

fn event(note: &Note, clock: &Clock, instance: &str) -> Event {
    let regarding = &note.regarding;
    let now = clock.wall();
    let identity = format!(
        "{} {} {} {} {}",
        regarding.uid,
        note.event.reason,
        note.event.note,
        now,
        clock.elapsed().as_nanos()
    );
    let stem: String = regarding.name.name.chars().take(200).collect();
    Event {
        metadata: ObjectMeta {
            name: Some(format!("{stem}.{}{}", hash8(&identity), hash8(&format!("{identity}.")))),
            namespace: Some(regarding.name.namespace.to_string()),
            ..ObjectMeta::default()
        },
        event_time: Some(MicroTime(now)),
        reporting_controller: Some(format!("{}/{FIELD_MANAGER}", solar_api::GROUP)),
        reporting_instance: Some(instance.to_owned()),
        action: Some("Reconcile".to_owned()),
        reason: Some(note.event.reason.to_owned()),
        regarding: Some(ObjectReference {
            api_version: Some(api_version(regarding.kind).into_owned()),
            kind: Some(regarding.kind.to_owned()),
            name: Some(regarding.name.name.to_string()),
            namespace: Some(regarding.name.namespace.to_string()),
            uid: Some(regarding.uid.to_string()),
            resource_version: regarding.resource_version.as_deref().map(ToOwned::to_owned),
            ..ObjectReference::default()
        }),
        note: Some(fit_text(&note.event.note, NOTE_LIMIT)),
        type_: Some(if note.event.warning { "Warning" } else { "Normal" }.to_owned()),
        ..Event::default()
    }
}
