//! `?compare=api`: where the cache is behind the API server.

use std::time::Duration;

use futures::future::join_all;
use serde::Serialize;
use solar_core::naming::object::ObjectName;
use solar_core::store::cache::Cache;
use tokio::time::timeout;

use super::page::{Mark, Value};
use super::waits::Link;
use crate::actors::root::{Running, kinds};
use crate::runtime::threads::in_runtime;

/// Time limit for a page. The API server may hang, which is when the pages are needed most.
pub const TIMEOUT: Duration = Duration::from_secs(5);

/// The columns of a comparison.
pub const COLUMNS: &[&str] = &["object", "result", "cached version", "current version"];

/// The versions of one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Comparison {
    /// Kind, namespace and name.
    pub object: String,
    /// The `resourceVersion` in the cache; absent if the object is not there.
    pub cached: Option<String>,
    /// The `resourceVersion` in the API server; absent if the object does not exist.
    pub current: Option<String>,
    /// Why the API server could not be asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl Comparison {
    fn result(&self) -> Value {
        match &self.error {
            Some(error) => Value::from(error.as_str()).marked(Mark::Bad),
            None if self.is_behind() => Value::from("the cache is behind").marked(Mark::Bad),
            None => "up to date".into(),
        }
    }

    /// Returns whether the watch has not shown the current version yet. The cache is read last, so it may be newer.
    fn is_behind(&self) -> bool {
        let number = |version: &Option<String>| version.as_ref()?.parse::<u64>().ok();
        match (number(&self.cached), number(&self.current)) {
            (Some(cached), Some(current)) => cached < current,
            _ => self.cached != self.current,
        }
    }

    /// Returns the values below [`COLUMNS`].
    pub fn values(&self) -> Vec<Value> {
        vec![
            self.object.as_str().into(),
            self.result(),
            self.cached.clone().into(),
            self.current.clone().into(),
        ]
    }
}

/// Compares all objects in `links` at the same time. It takes at most 5 s.
pub async fn links(running: &Running, links: impl IntoIterator<Item = &Link>) -> Vec<Comparison> {
    let objects = links.into_iter().filter_map(|link| link.object.clone());
    let compared = objects.map(|it| object(running, it.kind, it.name));
    join_all(compared).await.into_iter().flatten().collect()
}

async fn object(running: &Running, kind: &str, name: ObjectName) -> Option<Comparison> {
    let kind = kinds::kinds().iter().find(|known| known.name == kind)?;
    let reading = in_runtime(&running.runtime, (kind.read_version)(running.app.api.clone(), name.clone()));
    let current = timeout(TIMEOUT, reading).await;
    // The cache is read last, so that it is not behind only because of the request.
    let is_readable = running.app.cache.is_readable().await;
    let version = |cache: &Cache| Some((kind.table)(cache).get(&name)?.meta().resource_version.to_string());
    let cached = is_readable.then(|| version(&running.app.cache.read())).flatten();
    let (current, error) = match current {
        _ if !is_readable => (None, Some("the cache is locked".to_owned())),
        Ok(Ok(current)) => (current, None),
        Ok(Err(error)) => (None, Some(error.to_string())),
        Err(_) => (None, Some(format!("the API server did not answer within {} s", TIMEOUT.as_secs()))),
    };
    Some(Comparison { object: format!("{} {name}", kind.name), cached, current, error })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_older_version_in_the_cache_is_behind() {
        for (cached, current, expected) in [
            (Some("9"), Some("10"), true),
            (Some("10"), Some("10"), false),
            // The object changed after the API server had answered.
            (Some("11"), Some("10"), false),
            (None, Some("10"), true),
            (Some("9"), None, true),
            (None, None, false),
            (Some("a"), Some("b"), true),
        ] {
            let [cached, current] = [cached, current].map(|version| version.map(ToOwned::to_owned));
            let comparison = Comparison { object: String::new(), cached, current, error: None };
            assert_eq!(comparison.is_behind(), expected, "{comparison:?}");
        }
    }
}
