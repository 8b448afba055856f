//! Spares the members that the files lack, but that nobody has deleted: their manifest has only moved, or a mark protects them.
//!
//! They stay in the set, so a later run prunes them when the reason is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use solar_api::names::APPLIED_ANNOTATION;
use solar_fleet::Problem;

use super::api::Mode;
use super::manifest::Manifest;
use super::survey::{Leftover, Survey};
use super::{Job, Line, history};
use crate::git::Tree;
use crate::record::{Key, Place, Record};
use crate::stamp::Stamp;

/// How often a mark is tried while others change the object.
const ATTEMPTS: usize = 20;

/// Whether a file has the manifest of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    No,
    /// It has a UID, so the server has printed it. That may be for a backup, or for `plan --targets`.
    Export,
    /// It names no namespace, or cannot be parsed. So it may be a namesake of another team, or a template.
    Maybe,
    Yes,
}

/// The content of a file.
enum Content<'a> {
    Objects(Vec<Value>),
    /// The words of a text that cannot be parsed.
    Words(Vec<&'a str>),
}

/// Returns the words of a text that cannot be parsed, such as a template.
fn words(text: &str) -> Vec<&str> {
    text.split(|it: char| it.is_whitespace() || "\"',:{}".contains(it)).filter(|it| !it.is_empty()).collect()
}

/// Returns whether the [`words`] have a `field`, which is a key and its value.
fn has_field(words: &[&str], field: [&str; 2]) -> bool {
    words.windows(2).any(|it| it == field)
}

impl<'a> Content<'a> {
    fn of(text: &'a str) -> Self {
        solar_input::written_objects(text).map_or_else(|_| Self::Words(words(text)), Self::Objects)
    }

    fn has(&self, key: &Key) -> Match {
        let of_object = |it: &Value| {
            let group =
                it["apiVersion"].as_str().map(|it| it.rsplit_once('/').map_or("", |(group, _)| group));
            if group != Some(&key.group) || it["kind"] != *key.kind || it["metadata"]["name"] != *key.name {
                return Match::No;
            }
            match it["metadata"]["namespace"].as_str().unwrap_or_default() {
                namespace if key.namespace.is_empty() || key.namespace == namespace => {
                    if it["metadata"]["uid"].is_string() {
                        Match::Export
                    } else {
                        Match::Yes
                    }
                }
                "" => Match::Maybe,
                _ => Match::No,
            }
        };
        match self {
            Self::Objects(all) => all.iter().map(of_object).max().unwrap_or(Match::No),
            Self::Words(words) => {
                let has = |field| has_field(words, field);
                if has(["kind", &key.kind]) && has(["name", &key.name]) { Match::Maybe } else { Match::No }
            }
        }
    }
}

/// Returns the commit that has last changed an object, or else the oldest recorded one. A move may take several commits, so a
/// file that is younger than that may be its first half.
fn last_written<'a>(record: &'a Record, key: &Key) -> Option<&'a str> {
    let run = history::last_change(record, key).map(|(run, _)| run).or(record.runs.first());
    run?.commit.as_deref()
}

/// Returns a file of the commit for each of the `leftovers` that still has a manifest there.
async fn moved(
    job: &Job<'_>,
    manifests: &[Manifest],
    record: &Record,
    leftovers: &[Leftover],
) -> Result<BTreeMap<Key, PathBuf>, String> {
    let mut found = BTreeMap::new();
    let Some(checkout) = job.origin.checkout.as_ref().filter(|_| !leftovers.is_empty()) else {
        return Ok(found);
    };
    let tree = if job.origin.clean_commit().is_some() { Tree::Commit } else { Tree::Disk };
    let kinds: BTreeSet<_> = leftovers.iter().map(|it| &*it.key.kind).collect();
    let names: Vec<_> = leftovers.iter().map(|it| &*it.key.name).collect();
    let with_kind = checkout.files_with(&Vec::from_iter(kinds), tree).await?;
    let with_name = checkout.files_with(&names, tree).await?;
    // A kustomization may turn such a file into an object of another name or namespace.
    let applied: BTreeSet<_> = manifests.iter().map(|it| Path::new(&it.object.file)).collect();
    let base = record.commit().filter(|_| tree == Tree::Commit);
    for file in with_kind.intersection(&with_name).filter(|it| !applied.contains(it.as_path())) {
        let Some(text) = checkout.text(file).await? else { continue };
        let content = Content::of(&text);
        // Prose may quote a manifest.
        let is_prose = matches!(content, Content::Words(_)) && !solar_build::is_manifest(file);
        for Leftover { key, object, .. } in leftovers.iter().filter(|_| !is_prose) {
            let is_it = match (content.has(key), base) {
                (Match::No, _) => false,
                // Only a move makes a doubtful file the manifest. The stamp remembers that for later commits.
                (doubt @ (Match::Export | Match::Maybe), Some(base)) => {
                    Stamp::of(object).is_some_and(|it| it.is_spared)
                        || checkout.has_touched(base, file).await?
                        || doubt == Match::Maybe
                            && checkout.has_added(last_written(record, key).unwrap_or(base), file).await?
                }
                (_, None) | (Match::Yes, _) => true,
            };
            if is_it {
                found.entry(key.clone()).or_insert_with(|| file.clone());
            }
        }
    }
    Ok(found)
}

/// Moves the leftovers that must stay to [`Survey::spared`], each with a warning.
pub(super) async fn set_aside(
    job: &Job<'_>,
    manifests: &[Manifest],
    record: &Record,
    survey: &mut Survey,
) -> Result<(), String> {
    let moved = moved(job, manifests, record, &survey.leftovers).await?;
    for leftover in std::mem::take(&mut survey.leftovers) {
        let Leftover { key, object, .. } = &leftover;
        let why = match (moved.get(key), solar_build::mark_against_pruning(object)) {
            (Some(file), _) => {
                format!(
                    "{} still has its manifest. If the object has moved there, apply that file with its new set. If nothing uses the \
                     file, delete it",
                    file.display()
                )
            }
            (None, Some(mark)) => {
                format!("it has {mark}. To have it pruned, remove that from the stored object")
            }
            (None, None) => {
                survey.leftovers.push(leftover);
                continue;
            }
        };
        (job.say)(Line::Warning(format!(
            "{key} has left the files of set {}, but is not pruned, because {why}. Otherwise, delete the object yourself",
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_is_known_by_its_group_kind_namespace_and_name() {
        let key = Key::try_from("Secret./fleet/web".to_owned()).unwrap();
        let secret = |metadata: &str| format!("apiVersion: v1\nkind: Secret\nmetadata: {{{metadata}}}\n");
        let own = secret("name: web, namespace: fleet");
        for (text, expected) in [
            (own.clone(), Match::Yes),
            (format!("{}---\n{own}", secret("name: web")), Match::Yes),
            (secret("name: web, namespace: fleet, uid: a"), Match::Export),
            (secret("name: web"), Match::Maybe),
            (format!("{own}data: [\n"), Match::Maybe),
            (format!("{own}{}", secret("name: db")), Match::Maybe),
            (secret("name: web, namespace: other"), Match::No),
            (secret("name: web-2, namespace: fleet"), Match::No),
            (own.replace("v1", "vault.example/v1"), Match::No),
            (own.replace("Secret", "ConfigMap"), Match::No),
            ("secretRef: {kind: Secret, name: web}".to_owned(), Match::No),
            ("kind: Service\nname: web\n{{ .Secret }} [".to_owned(), Match::No),
        ] {
            assert_eq!(Content::of(&text).has(&key), expected, "{text}");
        }
    }
}
