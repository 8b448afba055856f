//! Reads and writes the record, which is also the lock that lets one run write at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use kube::Client;
use serde_json::{Value, json};
use solar_fleet::Problem;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::api::{Endpoint, Mode, Resource, TIMEOUT, within};
use super::manifest::Manifest;
use super::{Job, Line};
use crate::record::{ENTRY, Key, Record, Set};

/// How often a run that writes renews its lock.
const RENEWAL: Duration = Duration::from_secs(5);
/// A lock that is not renewed for this long has no holder, because a holder stops when one renewal fails. The waiting run measures
/// the time itself, so the clocks of two machines need not agree.
const EXPIRY: Duration = Duration::from_secs(2 * RENEWAL.as_secs() + TIMEOUT.as_secs());
/// How long a run waits for others.
const PATIENCE: Duration = Duration::from_mins(10);

/// The record as it was last read or written. A write fails if another run has written since.
pub(super) struct Ledger<'a> {
    endpoint: Endpoint<'a>,
    key: Key,
    stored: Option<Value>,
    pub record: Record,
}

impl<'a> Ledger<'a> {
    fn empty(client: &'a Client, set: &Set) -> Self {
        let key = Key {
            group: String::new(),
            kind: "ConfigMap".into(),
            namespace: set.namespace.clone(),
            name: set.config_map(),
        };
        let resource = Resource {
            api_version: "v1".into(),
            plural: "configmaps".into(),
            is_namespaced: true,
            is_new: false,
        };
        Self { endpoint: resource.at(client, &key), key, stored: None, record: Record::default() }
    }

    pub async fn read(client: &'a Client, set: &Set) -> Result<Self, String> {
        let empty = Self::empty(client, set);
        let stored = empty.endpoint.get().await;
        let stored =
            stored.map_err(|problem| format!("cannot read the set's record, {}: {problem}", empty.key))?;
        Ok(Self { record: parse(set, stored.as_ref())?, stored, ..empty })
    }

    /// Fails if the set is new, and one of the same name has its record in a namespace of the `manifests`. With a forgotten
    /// `--namespace`, their objects would join another set, and the pipeline would refuse them.
    pub async fn check_namesakes(&self, job: &Job<'a>, manifests: &[Manifest]) -> Result<(), String> {
        if self.stored.is_some() || !job.flags.is_namespace_implied {
            return Ok(());
        }
        let namespaces: BTreeSet<_> = manifests.iter().map(|it| &it.key.namespace).collect();
        for namespace in namespaces.into_iter().filter(|it| !it.is_empty() && **it != job.set.namespace) {
            let other = Set { namespace: namespace.clone(), name: job.set.name.clone() };
            if Self::read(job.client, &other).await.is_ok_and(|it| it.stored.is_some()) {
                return Err(format!(
                    "set {other} exists: add `-n {namespace}` to apply that, or `-n {}` to begin another set",
                    job.set.namespace
                ));
            }
        }
        Ok(())
    }

    /// Reads the record as soon as no other run writes.
    pub async fn when_free(job: &Job<'a>) -> Result<Self, String> {
        let (mut ledger, began) = (Self::read(job.client, job.set).await?, Instant::now());
        let mut renewed = began;
        if ledger.record.lock.is_some() {
            (job.say)(Line::Note(format!(
                "Waiting for another run that applies set {}. If it was killed, this takes {} s.",
                job.set,
                EXPIRY.as_secs()
            )));
        }
        while ledger.record.lock.is_some() && renewed.elapsed() < EXPIRY {
            if began.elapsed() > PATIENCE {
                return Err(format!(
                    "another run still applies set {}: repeat this one when that has ended",
                    job.set
                ));
            }
            sleep(Duration::from_secs(1)).await;
            let next = Self::read(job.client, job.set).await?;
            if next.record != ledger.record {
                renewed = Instant::now();
            }
            ledger = next;
        }
        Ok(ledger)
    }

    /// Stores `record`, unless it is stored already.
    pub async fn save(&mut self, record: &Record) -> Result<(), Problem> {
        if *record == self.record {
            return Ok(());
        }
        let metadata = json!({ "namespace": self.key.namespace, "name": self.key.name });
        let mut object = self
            .stored
            .clone()
            .unwrap_or_else(|| json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata }));
        object["data"][ENTRY] = json!(record).to_string().into();
        // The limit includes the wait after a 429, because the lock expires meanwhile.
        let stored = match self.stored {
            Some(_) => within(TIMEOUT, self.endpoint.replace(&object, Mode::Real)).await?,
            None => within(TIMEOUT, self.endpoint.create(&object, Mode::Real)).await?,
        };
        (self.stored, self.record) = (Some(stored), record.clone());
        Ok(())
    }

    /// Says why the record was not saved.
    pub fn failure(&self, problem: &Problem) -> String {
        match problem {
            Problem::NotFound if self.stored.is_none() => {
                format!(
                    "namespace {} for the set's record does not exist: create it, or correct --namespace",
                    self.key.namespace
                )
            }
            problem => format!("cannot write the set's record, {}: {problem}", self.key),
        }
    }

    /// Runs `work` while it renews the lock, and stops it if that fails.
    pub async fn hold<T>(&mut self, work: impl Future<Output = T>) -> Result<T, String> {
        let done = CancellationToken::new();
        // A renewal is never cut off, because the next write needs its result.
        let renewals = async {
            while done.run_until_cancelled(sleep(RENEWAL)).await.is_some() {
                let renewed = locked(self.record.clone());
                self.save(&renewed).await.map_err(|problem| self.failure(&problem))?;
            }
            Ok(())
        };
        let work = async {
            let result = work.await;
            done.cancel();
            Ok(result)
        };
        futures::future::try_join(renewals, work).await.map(|((), result)| result)
    }
}

/// Returns the record in a ConfigMap, or an empty record without one.
fn parse(set: &Set, stored: Option<&Value>) -> Result<Record, String> {
    let Some(stored) = stored else { return Ok(Record::default()) };
    Record::parse(set, &serde_json::from_value(stored.clone()).unwrap_or_default())
}

/// Returns `record` with a new or renewed lock.
pub(super) fn locked(record: Record) -> Record {
    Record { lock: Some(record.lock.map_or(1, |it| it.wrapping_add(1))), ..record }
}
