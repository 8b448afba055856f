//! Keeps the newest state of the objects of one kind.

use std::collections::BTreeMap;
use std::pin::pin;

use futures::StreamExt as _;
use kube::api::ApiResource;
use kube::runtime::watcher::{self, Event};
use serde_json::Value;
use tokio::sync::watch::Sender;
use tokio::time::Instant;

use super::flux::{PAGE, entry, key};
use super::schedule::Retries;
use super::{Connect, ProblemLog};
use crate::adapters::kubernetes::Problem;

/// What is known about the objects of a kind.
#[derive(Debug)]
pub(super) enum Listing<T> {
    /// The first list is not complete.
    Pending,
    /// The objects by name, while the watch works.
    Current(BTreeMap<String, T>),
    /// The watch has failed, so nothing is known.
    Lost(Problem),
}

impl<T> Listing<T> {
    pub fn get(&self, name: &str) -> Option<&T> {
        match self {
            Self::Current(objects) => objects.get(name),
            Self::Pending | Self::Lost(_) => None,
        }
    }
}

/// Where a watch keeps its objects, by their [keys](key).
pub(super) trait Store {
    /// The part of an object that is kept.
    type Object: for<'a> From<&'a Value>;

    /// Replaces all objects.
    fn list(&self, objects: BTreeMap<String, Self::Object>);
    /// Replaces or removes one.
    fn change(&self, key: String, object: Option<Self::Object>);
    /// Notes that the watch has failed.
    fn lose(&self, problem: Problem);
    /// Returns the consequence of a problem that is no error.
    fn excuse(_: &Problem) -> Option<&'static str> {
        None
    }
}

impl<T: for<'a> From<&'a Value> + PartialEq> Store for Sender<Listing<T>> {
    type Object = T;

    fn list(&self, objects: BTreeMap<String, T>) {
        self.send_replace(Listing::Current(objects));
    }

    fn change(&self, key: String, object: Option<T>) {
        self.send_if_modified(|listing| match listing {
            Listing::Current(objects) if objects.get(&key) != object.as_ref() => {
                objects.remove(&key);
                objects.extend(object.map(|object| (key, object)));
                true
            }
            _ => false,
        });
    }

    fn lose(&self, problem: Problem) {
        self.send_replace(Listing::Lost(problem));
    }
}

/// The objects to follow.
pub(super) struct Source<'a> {
    pub connect: &'a Connect,
    /// `None` stands for all namespaces.
    pub namespace: Option<&'a str>,
    pub resource: ApiResource,
    pub config: watcher::Config,
}

/// Follows the objects forever. After any failure they are listed again, because only a list shows that a quiet watch
/// works again.
pub(super) async fn follow<S: Store>(source: Source<'_>, to: &S, rng: fastrand::Rng) {
    let place = source.namespace.map_or("all namespaces".to_owned(), |it| format!("the namespace {it}"));
    let what = format!("watch {} in {place}", source.resource.plural);
    let (mut retries, mut log) = (Retries::new(rng), ProblemLog::default());
    loop {
        let began = Instant::now();
        let problem = Box::pin(until_failure(&source, to, || log.succeeded(&what))).await;
        match S::excuse(&problem) {
            Some(consequence) => log.does_without(&what, consequence),
            None => log.failed(&what, problem.to_string()),
        }
        to.lose(problem);
        if began.elapsed() > solar_core::time::retry::FORGIVEN_AFTER {
            retries.reset();
        }
        tokio::time::sleep(retries.next_delay()).await;
    }
}

async fn until_failure(source: &Source<'_>, to: &impl Store, mut on_list: impl FnMut()) -> Problem {
    let client = match (source.connect)().await {
        Ok(client) => client,
        Err(problem) => return Problem::Unreachable(problem),
    };
    let api = solar_fleet::dynamic_api(client, source.namespace, &source.resource);
    let mut events = pin!(watcher::watcher(api, source.config.clone().page_size(PAGE)));
    let mut listed = BTreeMap::new();
    loop {
        match events.next().await {
            Some(Ok(Event::Init)) => listed.clear(),
            Some(Ok(Event::InitApply(object))) => listed.extend([entry(object, source.namespace)]),
            Some(Ok(Event::InitDone)) => {
                on_list();
                to.list(std::mem::take(&mut listed));
            }
            Some(Ok(Event::Apply(object))) => {
                let (key, object) = entry(object, source.namespace);
                to.change(key, Some(object));
            }
            Some(Ok(Event::Delete(object))) => to.change(key(&object, source.namespace), None),
            // The watcher lists again by itself after its version has expired.
            Some(Err(watcher::Error::WatchError(status))) if status.code == 410 => {}
            Some(Err(
                watcher::Error::InitialListFailed(error)
                | watcher::Error::WatchStartFailed(error)
                | watcher::Error::WatchFailed(error),
            )) => return super::problem(error),
            Some(Err(error)) => return Problem::Unreachable(error.to_string()),
            None => return Problem::Unreachable("the watch has ended".to_owned()),
        }
    }
}
