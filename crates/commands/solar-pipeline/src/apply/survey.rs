//! Reads the stored objects of a set.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;
use solar_api::names::SET_LABEL;
use solar_fleet::Problem;
use tokio::time::{Instant, sleep};

use super::api::{Discovery, Resource, WIDTH};
use super::manifest::{Manifest, is_crd, rank};
use super::{Job, Line, history};
use crate::record::{Key, Place, Record};
use crate::stamp::Stamp;

/// How long a run waits for the deletion of a pruned object that the files have again.
const DELETION: Duration = Duration::from_mins(1);

/// A member that the files lack.
pub(super) struct Leftover {
    pub key: Key,
    pub resource: Resource,
    pub object: Value,
}

/// What the management cluster has.
#[derive(Default)]
pub(super) struct Survey {
    /// The objects of the manifests.
    pub stored: BTreeMap<Key, Value>,
    /// What `--prune` deletes, in that order.
    pub leftovers: Vec<Leftover>,
    /// The members that the files lack, but that must stay.
    pub spared: Vec<Leftover>,
    /// Where the set has members after a run with `--prune`.
    pub places: BTreeSet<Place>,
}

pub(super) fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// Returns whether a run has pruned `object`, and its finalizers still keep it.
pub(super) fn is_being_pruned(record: &Record, key: &Key, object: &Value) -> bool {
    is_terminating(object) && history::last_change(record, key).is_some_and(|(_, it)| it.after.is_none())
}

async fn get(job: &Job<'_>, manifest: &Manifest) -> Result<Option<(Key, Value)>, String> {
    let found = manifest.resource.at(job.client, &manifest.key).get().await;
    let found = found.map_err(|problem| manifest.error(format!("it cannot be read: {problem}")))?;
    Ok(found.map(|it| (manifest.key.clone(), it)))
}

impl Survey {
    pub async fn read(
        job: &Job<'_>,
        discovery: &mut Discovery,
        manifests: &[Manifest],
        record: &Record,
    ) -> Result<Self, String> {
        let mut places: BTreeMap<_, _> =
            manifests.iter().map(|it| (Place::of(&it.key), it.resource.clone())).collect();
        let mut survey = Self { places: places.keys().cloned().collect(), ..Self::default() };
        for place in record.places.difference(&survey.places).filter(|_| job.flags.prune) {
            places.extend(discovery.of_place(job.client, place).await?.map(|it| (place.clone(), it)));
        }
        let wanted: BTreeSet<_> = manifests.iter().map(|it| &it.key).collect();
        let must_list = |place: &Place| {
            job.flags.prune && wanted.iter().any(|it| Place::of(it) == *place && rank(it) > 0)
        };
        let selector = &format!("{SET_LABEL}={}", job.set.name);
        let lists = places.iter().filter(|(_, it)| !it.is_new).map(|(place, resource)| async move {
            (place, resource, resource.list(job.client, place, selector).await)
        });
        let mut lists = stream::iter(lists).buffered(WIDTH);
        while let Some((place, resource, listed)) = lists.next().await {
            let objects = match listed {
                Ok(objects) => objects,
                // A run by hand may have had more rights, which must not stop the pipeline.
                Err(problem @ Problem::Forbidden(_)) if !must_list(place) => {
                    if job.flags.prune {
                        (job.say)(Line::Warning(format!(
                            "objects of the kind {} are not pruned: {problem}",
                            place.kind
                        )));
                    }
                    survey.places.insert(place.clone());
                    continue;
                }
                Err(problem) => {
                    let why = format!("cannot list the kind {}: {problem}", place.kind);
                    let first = manifests.iter().find(|it| Place::of(&it.key) == *place);
                    return Err(first.map(|it| it.error(&why)).unwrap_or(why));
                }
            };
            for object in objects {
                let Some(Stamp { key, .. }) = Stamp::of(&object).filter(|it| it.set == job.set.to_string())
                else {
                    continue;
                };
                if wanted.contains(&key) {
                    survey.stored.insert(key, object);
                } else if job.flags.prune && !is_terminating(&object) {
                    survey.add_leftover(job, Leftover { key, resource: resource.clone(), object });
                }
            }
        }
        survey.leftovers.sort_by_key(|it| std::cmp::Reverse(rank(&it.key)));

        let others =
            manifests.iter().filter(|it| !it.resource.is_new && !survey.stored.contains_key(&it.key));
        let others: Vec<_> =
            stream::iter(others).map(|it| get(job, it)).buffered(WIDTH).try_collect().await?;
        survey.stored.extend(others.into_iter().flatten());
        survey.await_deletions(job, manifests, record).await?;
        Ok(survey)
    }

    fn add_leftover(&mut self, job: &Job<'_>, leftover: Leftover) {
        let key = &leftover.key;
        if key.is_core("Namespace") || is_crd(key) {
            (job.say)(Line::Warning(format!(
                "{key} is no longer in the files. It stays, because its deletion would delete all its objects: delete it yourself, or \
                 remove its label {SET_LABEL}"
            )));
            self.places.insert(Place::of(key));
        } else {
            self.leftovers.push(leftover);
        }
    }

    /// A deletion cannot be taken back, so the revert of a prune must create the object anew.
    async fn await_deletions(
        &mut self,
        job: &Job<'_>,
        manifests: &[Manifest],
        record: &Record,
    ) -> Result<(), String> {
        let began = Instant::now();
        for manifest @ Manifest { key, .. } in manifests {
            let is_awaited = |it: &Value| is_being_pruned(record, key, it) && began.elapsed() < DELETION;
            if self.stored.get(key).is_some_and(is_awaited) {
                (job.say)(Line::Note(format!("Waiting until the pruned {key} is gone, to create it again.")));
            }
            while self.stored.get(key).is_some_and(is_awaited) {
                self.stored.remove(key);
                self.stored.extend(get(job, manifest).await?);
                if self.stored.contains_key(key) {
                    sleep(Duration::from_millis(500)).await;
                }
            }
        }
        Ok(())
    }
}
