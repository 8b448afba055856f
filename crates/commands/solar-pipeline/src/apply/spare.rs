//! Sets aside the members that a prune [spares](crate::prune).
//!
//! They stay in the set, so a later run prunes them when the reason is gone.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::json;
use solar_api::names::APPLIED_ANNOTATION;
use solar_fleet::Problem;

use super::api::Mode;
use super::manifest::Manifest;
use super::survey::{Leftover, Survey};
use super::{Job, Line, history};
use crate::git::Tree;
use crate::prune::{self, Member, Reason, Search};
use crate::record::{Key, Place, Record};
use crate::stamp::Stamp;

/// How often a mark is tried while others change the object.
const ATTEMPTS: usize = 20;

/// Returns the commit that has last changed an object, or else the oldest recorded one.
fn last_written<'a>(record: &'a Record, key: &Key) -> Option<&'a str> {
    let run = history::last_change(record, key).map(|(run, _)| run).or(record.runs.first());
    run?.commit.as_deref()
}

/// Returns why some of the `leftovers` must stay.
async fn reasons(
    job: &Job<'_>,
    manifests: &[Manifest],
    record: &Record,
    leftovers: &[Leftover],
) -> Result<BTreeMap<Key, Reason>, String> {
    let members: Vec<_> = leftovers
        .iter()
        .map(|Leftover { key, object, .. }| Member { key, object, last_written: last_written(record, key) })
        .collect();
    let Some(checkout) = &job.origin.checkout else { return Ok(prune::marked(&members)) };
    let (tree, base) = if job.origin.clean_commit().is_some() {
        (Tree::Commit, record.commit())
    } else {
        (Tree::Disk, None)
    };
    let applied = manifests.iter().map(|it| Path::new(&it.object.file)).collect();
    prune::spared(&Search { checkout, tree, base, applied }, &members).await
}

/// Moves the leftovers that must stay to [`Survey::spared`], each with a warning.
pub(super) async fn set_aside(
    job: &Job<'_>,
    manifests: &[Manifest],
    record: &Record,
    survey: &mut Survey,
) -> Result<(), String> {
    let reasons = reasons(job, manifests, record, &survey.leftovers).await?;
    for leftover in std::mem::take(&mut survey.leftovers) {
        let key = &leftover.key;
        let Some(reason) = reasons.get(key) else {
            survey.leftovers.push(leftover);
            continue;
        };
        let advice = match reason {
            Reason::Manifest { .. } => {
                "If the object has moved there, apply that file with its new set. If nothing uses the file, delete it"
            }
            Reason::Mark(_) => "To have it pruned, remove that from the stored object",
        };
        (job.say)(Line::Warning(format!(
            "{key} has left the files of set {}, but is not pruned, because {reason}. {advice}. Otherwise, delete the object \
             yourself",
            job.set
        )));
        survey.places.insert(Place::of(key));
        survey.spared.push(leftover);
    }
    Ok(())
}

/// Sets [`Stamp::is_spared`] on each object, unless another run has applied it since it was read.
pub(super) async fn mark(job: &Job<'_>, spared: &[Leftover]) -> Result<(), String> {
    for Leftover { key, resource, object } in spared {
        let Some(stamp) = Stamp::of(object).filter(|it| !it.is_spared) else { continue };
        let endpoint = resource.at(job.client, key);
        let failed = |problem| format!("cannot offer {key} to other sets: {problem}");
        let mut result = Err(Problem::Conflict);
        for _ in 0..ATTEMPTS {
            let now = endpoint.get().await.map_err(failed)?;
            result = match now.filter(|it| Stamp::of(it).as_ref() == Some(&stamp)) {
                Some(mut now) => {
                    let text = json!(Stamp { is_spared: true, ..stamp.clone() }).to_string();
                    now["metadata"]["annotations"][APPLIED_ANNOTATION] = text.into();
                    endpoint.replace(&now, Mode::Real).await.map(drop)
                }
                None => Ok(()),
            };
            if result != Err(Problem::Conflict) {
                break;
            }
        }
        result.map_err(failed)?;
    }
    Ok(())
}
