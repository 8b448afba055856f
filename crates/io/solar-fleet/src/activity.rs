//! The recent changes of a fleet, from its revisions and events. Nothing else stores them.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use serde::Serialize;
use solar_api::ReleaseRevision;
use solar_api::names::{SOURCE_COMMIT_ANNOTATION, SOURCE_SUBJECT_ANNOTATION};
use solar_core::rollout::{change_cause, id_in, source};

use crate::source::PAGE;
use crate::{Namespaced, Problem, list_pages};

/// Something that has happened to one or more objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// When it has last happened.
    pub time: Timestamp,
    /// `Release` or `Target`.
    pub kind: String,
    /// The objects as `NAMESPACE/NAME`.
    pub objects: BTreeSet<String>,
    /// The reason of the event, or `NewRevision`.
    pub reason: String,
    /// It may contain foreign text.
    pub message: String,
    /// Whether the event is a warning.
    pub is_warning: bool,
}

/// What has happened recently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Activity {
    /// The newest first.
    pub entries: Vec<Entry>,
    /// The time of the oldest event that the API server still has.
    pub events_since: Option<Timestamp>,
    /// What could not be read, and why.
    pub not_checked: Vec<String>,
}

impl Activity {
    /// Reads what has happened in `namespace`, or in all, from `since` on.
    ///
    /// # Errors
    /// If neither revisions nor events can be read.
    pub async fn read(client: &Client, namespace: Option<&str>, since: Timestamp) -> Result<Self, Problem> {
        let (revisions, of_releases, of_targets) = tokio::join!(
            biased;
            list(client, namespace, "", of_revision),
            list(client, namespace, "regarding.kind=Release", of_event),
            // Each change gives every Target a normal event, which says nothing new.
            list(client, namespace, "regarding.kind=Target,type=Warning", of_event),
        );
        let revisions = match revisions {
            Err(problem) if of_releases.is_err() => return Err(problem),
            revisions => revisions,
        };
        let events = [&of_releases, &of_targets].into_iter().flatten().flatten();
        let mut activity = Self { events_since: events.map(|it| it.time).min(), ..Self::default() };
        let parts = [
            ("revisions", revisions),
            ("events of Releases", of_releases),
            ("events of Targets", of_targets),
        ];
        for (what, read) in parts {
            match read {
                Ok(read) => activity.entries.extend(read),
                Err(why) => activity.not_checked.push(format!("{what} ({why})")),
            }
        }
        Ok(Self { entries: combine(activity.entries, since), ..activity })
    }
}

/// Returns the entries for the objects with these `fields`. Only one page of whole objects is in memory.
async fn list<K: Namespaced>(
    client: &Client,
    namespace: Option<&str>,
    fields: &str,
    entry: fn(&K) -> Option<Entry>,
) -> Result<Vec<Entry>, Problem> {
    let api: Api<K> =
        namespace.map_or_else(|| Api::all(client.clone()), |it| Api::namespaced(client.clone(), it));
    let (params, mut entries) = (ListParams::default().limit(PAGE).fields(fields), Vec::new());
    list_pages(&api, params, |object| entries.extend(entry(&object))).await?;
    Ok(entries)
}

fn of_revision(revision: &ReleaseRevision) -> Option<Entry> {
    let (spec, annotations) = (&revision.spec, revision.annotations());
    let version = spec.chart.as_ref().map_or(&spec.component_version_ref.name, |it| &it.version);
    let commit =
        annotations.get(SOURCE_COMMIT_ANNOTATION).and_then(|it| source::short_commit(it)).map(|commit| {
            let subject = annotations.get(SOURCE_SUBJECT_ANNOTATION).map_or("", String::as_str);
            format!("commit {commit} {subject}")
        });
    let change = source::Source::of(&revision.metadata).and_then(source::Source::words).map(str::to_owned);
    let own = format!("Revision {} has version {version}", id_in(revision.metadata.name.as_deref()?));
    let parts: Vec<_> =
        [own].into_iter().chain(commit).chain(change).chain(change_cause(&revision.metadata)).collect();
    Some(Entry {
        time: revision.creation_timestamp()?.0,
        kind: "Release".to_owned(),
        objects: [format!("{}/{}", revision.namespace()?, spec.release_ref.name)].into(),
        reason: "NewRevision".to_owned(),
        message: parts.join("; "),
        is_warning: false,
    })
}

fn of_event(event: &Event) -> Option<Entry> {
    // Other API groups have a kind Release, too.
    let is_ours = |version: &str| version.split_once('/').is_some_and(|(group, _)| group == solar_api::GROUP);
    let object = event.regarding.as_ref().filter(|it| it.api_version.as_deref().is_some_and(is_ours))?;
    let last = event.series.as_ref().map(|it| &it.last_observed_time).or(event.event_time.as_ref());
    Some(Entry {
        time: last.map(|it| it.0).or(event.creation_timestamp().map(|it| it.0))?,
        kind: object.kind.clone()?,
        objects: [format!("{}/{}", object.namespace.as_ref()?, object.name.as_ref()?)].into(),
        reason: event.reason.clone()?,
        message: event.note.clone().unwrap_or_default(),
        is_warning: event.type_.as_deref() == Some("Warning"),
    })
}

/// Returns the entries from `since` on, the newest first. Targets with the same event share the entry of the last one.
fn combine(mut entries: Vec<Entry>, since: Timestamp) -> Vec<Entry> {
    entries.retain(|it| it.time >= since);
    entries.sort_by_key(|it| std::cmp::Reverse(it.time));
    let (mut combined, mut places): (Vec<Entry>, _) = (Vec::new(), BTreeMap::new());
    for entry in entries {
        let at = match &*entry.kind {
            "Target" => {
                *places.entry((entry.reason.clone(), entry.message.clone())).or_insert(combined.len())
            }
            _ => combined.len(),
        };
        match combined.get_mut(at) {
            Some(later) => later.objects.extend(entry.objects),
            None => combined.push(entry),
        }
    }
    combined
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_names_its_commit_as_all_other_views_do() {
        for (commit, expected) in [
            ("abcdef012345", "; commit abcdef0 Fix it"),
            ("abcdef012345-dirty", "; commit abcdef0-dirty Fix it"),
            ("<b>bold</b>", "Revision r1 has version web-1"),
        ] {
            let mut revision = ReleaseRevision::new("web-r1", solar_api::ReleaseRevisionSpec::default());
            revision.spec.component_version_ref.name = "web-1".to_owned();
            revision.metadata.namespace = Some("fleet".to_owned());
            revision.metadata.creation_timestamp = Some(Timestamp::UNIX_EPOCH.into());
            let annotations = [(SOURCE_COMMIT_ANNOTATION, commit), (SOURCE_SUBJECT_ANNOTATION, "Fix it")];
            revision.annotations_mut().extend(annotations.map(|(key, it)| (key.to_owned(), it.to_owned())));
            let message = of_revision(&revision).unwrap().message;
            assert!(message.contains(expected) && !message.contains("<b>"), "{message}");
        }
    }

    #[test]
    fn the_newest_entry_comes_first_and_only_targets_share_one() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let entries = [
            (5, "Release", "old"),
            (10, "Target", "a"),
            (20, "Release", "web"),
            (30, "Target", "b"),
            (40, "Release", "db"),
        ];
        let entries = entries.map(|(second, kind, name)| Entry {
            time: at(second),
            kind: kind.to_owned(),
            objects: [name.to_owned()].into(),
            reason: "Same".to_owned(),
            message: "same".to_owned(),
            is_warning: true,
        });
        let combined = combine(entries.into(), at(10));
        let names: Vec<_> = combined.into_iter().map(|it| Vec::from_iter(it.objects).join(" ")).collect();
        assert_eq!(names, ["db", "a b", "web"]);
    }
}
