//! Sends the writes for one object, as a dry run or for real.

use std::time::Duration;

use serde_json::Value;
use solar_fleet::Problem;

use super::Job;
use super::api::{Endpoint, Mode, is_unserved};
use super::manifest::Manifest;
use super::step::{self, Step};
use super::survey::Leftover;
use crate::record::Key;
use crate::stamp::Stamp;

/// How often a write is tried while others, such as the controller with its status, change the object.
const ATTEMPTS: u32 = 20;
/// The precondition for a new object. The server ignores a resource version when it creates one, and no stored object has this one.
const ABSENT: &str = "1";
/// Why a write is not tried again.
const OVERTAKEN: &str = "another run has applied it meanwhile";

/// Describes a refusal. The server may quote the data of a Secret, so that is taken out.
pub(super) fn describe(manifest: &Manifest, problem: &Problem) -> String {
    match problem {
        Problem::NotFound if manifest.resource.is_namespaced && !manifest.resource.is_new => format!(
            "metadata.namespace: namespace {} does not exist: add it to the files, or correct the name",
            manifest.key.namespace
        ),
        Problem::Invalid(message) | Problem::Server { code: 400 | 500, message } => {
            let quotes = ["got &", "Invalid value", "{"].iter().filter_map(|it| message.find(it));
            let end = quotes.min().filter(|_| manifest.key.is_core("Secret")).unwrap_or(message.len());
            format!("the API server refuses it: {}", message[..end].trim_end_matches([' ', ',', ':']))
        }
        problem => problem.to_string(),
    }
}

async fn send(endpoint: &Endpoint<'_>, step: &Step, mode: Mode) -> Result<(), Problem> {
    let Some(after) = &step.after else { return Ok(()) };
    let mut version = after["metadata"]["resourceVersion"].clone();
    if step.replaces {
        version = endpoint.replace(after, mode).await?["metadata"]["resourceVersion"].take();
    }
    let Some(mut applied) = step.applied.clone().filter(|_| mode == Mode::Real || !step.replaces) else {
        return Ok(());
    };
    if mode == Mode::Real {
        applied["metadata"]["resourceVersion"] = if version.is_null() { ABSENT.into() } else { version };
    }
    endpoint.apply(&applied, mode).await.map(drop)
}

/// Carries out the `planned` step, which is based on the object as `stored`. After a conflict it decides again, so that a pause in
/// the same second is not lost.
pub(super) async fn apply(
    job: &Job<'_>,
    manifest: &Manifest,
    stored: Option<&Value>,
    planned: &Step,
    mode: Mode,
) -> Result<(), String> {
    let endpoint = manifest.resource.at(job.client, &manifest.key);
    let failed = |problem| manifest.error(describe(manifest, &problem));
    let mut result = send(&endpoint, planned, mode).await;
    for _ in 1..ATTEMPTS {
        match &result {
            Err(Problem::Conflict) => {}
            // The server needs a moment to serve the kind of a new CRD.
            Err(problem) if manifest.resource.is_new && is_unserved(problem) => {
                tokio::time::sleep(Duration::from_millis(500)).await;
                result = send(&endpoint, planned, mode).await;
                continue;
            }
            _ => break,
        }
        let now = endpoint.get().await.map_err(failed)?;
        let [found, old, new] =
            [now.as_ref(), stored, planned.after.as_ref()].map(|it| it.and_then(Stamp::of));
        if mode == Mode::Real && now.is_some() && found != old && found != new {
            return Err(manifest.error(OVERTAKEN));
        }
        let mut step =
            step::decide(manifest, now.as_ref(), job.set, job.flags).map_err(|why| manifest.error(why))?;
        // If only the replacement has succeeded, the apply must still claim the fields.
        let is_replaced =
            now.as_ref().zip(planned.after.as_ref()).is_some_and(|(now, after)| now["spec"] == after["spec"]);
        if step.after.is_none() && is_replaced {
            (step.after, step.applied) = (now, planned.applied.clone());
        }
        result = send(&endpoint, &step, mode).await;
    }
    result.map_err(failed)
}

/// Checks an object whose namespace does not exist yet, by a dry run in the namespace `stand_in`.
pub(super) async fn check_in(job: &Job<'_>, manifest: &Manifest, stand_in: &str) -> Result<(), String> {
    let (key, mut object) =
        (Key { namespace: stand_in.to_owned(), ..manifest.key.clone() }, manifest.object.value.clone());
    object["metadata"]["namespace"] = stand_in.into();
    match manifest.resource.at(job.client, &key).create(&object, Mode::DryRun).await {
        // These answers are about the other namespace.
        Ok(_) | Err(Problem::AlreadyExists | Problem::Forbidden(_)) => Ok(()),
        Err(problem) if is_unserved(&problem) => Ok(()),
        Err(problem) => Err(manifest.error(describe(manifest, &problem))),
    }
}

/// Deletes a member, unless another run has applied it since it was read.
pub(super) async fn prune(
    job: &Job<'_>,
    Leftover { key, resource, object }: &Leftover,
    mode: Mode,
) -> Result<(), String> {
    let endpoint = resource.at(job.client, key);
    let failed = |problem| format!("cannot prune {key}: {problem}");
    let mut result = endpoint.delete(object, mode).await;
    for _ in 1..ATTEMPTS {
        if result != Err(Problem::Conflict) {
            break;
        }
        let Some(now) = endpoint.get().await.map_err(failed)? else { return Ok(()) };
        if mode == Mode::Real && Stamp::of(&now) != Stamp::of(object) {
            return Err(format!("cannot prune {key}: {OVERTAKEN}"));
        }
        result = endpoint.delete(&now, mode).await;
    }
    result.map_err(failed)
}
