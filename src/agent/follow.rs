//! Keeps the newest state of the objects of one kind.

use std::collections::BTreeMap;
use std::pin::pin;

use futures::StreamExt as _;
use kube::api::{Api, ApiResource, DynamicObject};
use kube::runtime::watcher::{self, Event};
use serde_json::Value;
use tokio::sync::watch::Sender;
use tokio::time::Instant;

use super::flux::{PAGE, entry};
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

/// The objects to follow.
pub(super) struct Source<'a> {
    pub connect: &'a Connect,
    pub namespace: &'a str,
    pub resource: ApiResource,
    pub config: watcher::Config,
}

/// Follows the objects forever. After any failure they are listed again, because only a list shows that a quiet watch
/// works again.
pub(super) async fn follow<T>(source: Source<'_>, to: &Sender<Listing<T>>, rng: fastrand::Rng)
where
    T: for<'a> From<&'a Value> + PartialEq,
{
    let what = format!("watch {} in the namespace {}", source.resource.plural, source.namespace);
    let (mut retries, mut log) = (Retries::new(rng), ProblemLog::default());
    loop {
        let began = Instant::now();
        let problem = Box::pin(until_failure(&source, to, || log.succeeded(&what))).await;
        log.failed(&what, problem.to_string());
        to.send_replace(Listing::Lost(problem));
        if began.elapsed() > solar_core::retry::FORGIVEN_AFTER {
            retries.reset();
        }
        tokio::time::sleep(retries.next_delay()).await;
    }
}

async fn until_failure<T>(source: &Source<'_>, to: &Sender<Listing<T>>, mut on_list: impl FnMut()) -> Problem
where
    T: for<'a> From<&'a Value> + PartialEq,
{
    let client = match (source.connect)().await {
        Ok(client) => client,
        Err(problem) => return Problem::Unreachable(problem),
    };
    let api = Api::<DynamicObject>::namespaced_with(client, source.namespace, &source.resource);
    let mut events = pin!(watcher::watcher(api, source.config.clone().page_size(PAGE)));
    let mut listed = BTreeMap::new();
    let change = |name: String, object: Option<T>| {
        to.send_if_modified(|listing| match listing {
            Listing::Current(objects) if objects.get(&name) != object.as_ref() => {
                objects.remove(&name);
                objects.extend(object.map(|object| (name, object)));
                true
            }
            _ => false,
        });
    };
    loop {
        match events.next().await {
            Some(Ok(Event::Init)) => listed.clear(),
            Some(Ok(Event::InitApply(object))) => listed.extend([entry(object)]),
            Some(Ok(Event::InitDone)) => {
                on_list();
                to.send_replace(Listing::Current(std::mem::take(&mut listed)));
            }
            Some(Ok(Event::Apply(object))) => {
                let (name, object) = entry(object);
                change(name, Some(object));
            }
            Some(Ok(Event::Delete(object))) => change(object.metadata.name.unwrap_or_default(), None),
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
