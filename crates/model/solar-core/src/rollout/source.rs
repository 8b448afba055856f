//! Where the content of a revision comes from. The annotations of a Release outlast a patch, so they alone prove nothing.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Serialize;
use solar_api::names::{SOURCE_CHANGE_ANNOTATION, SOURCE_COMMIT_ANNOTATION, SOURCE_CONTENT_ANNOTATION};
use solar_api::{Release, ReleaseSpec, Target};

use super::{CachedRevision, find, name};
use crate::component_version::CachedComponentVersion;
use crate::delivery::Content;
use crate::discovery;
use crate::naming::hash::PayloadHash;
use crate::release::CachedRelease;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// The most characters of a commit's subject that are recorded, and the most bytes that are shown.
pub const MAX_SUBJECT: usize = 200;
/// The number of digits of a commit that people are shown.
pub const SHORT_COMMIT: usize = 7;
/// Follows the hash of a commit if the files had further changes.
pub const DIRTY: &str = "-dirty";

/// What has brought a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Source {
    /// The commit in its annotations.
    Commit,
    /// An edit of a Release that otherwise comes from git.
    Patch,
    /// A new version within the range of an unchanged Release.
    Range,
    /// An edit of Targets that names no commit.
    Targets,
}

impl Source {
    /// Returns what the annotations of a revision record.
    pub fn of(metadata: &ObjectMeta) -> Option<Self> {
        let all = metadata.annotations.as_ref()?;
        let change = all.get(SOURCE_CHANGE_ANNOTATION).and_then(|text| {
            [Self::Patch, Self::Range, Self::Targets].into_iter().find(|it| it.change() == Some(text))
        });
        change.or_else(|| all.contains_key(SOURCE_COMMIT_ANNOTATION).then_some(Self::Commit))
    }

    /// Returns the value of [`SOURCE_CHANGE_ANNOTATION`].
    pub fn change(self) -> Option<&'static str> {
        match self {
            Self::Commit => None,
            Self::Patch => Some("patch"),
            Self::Range => Some("range"),
            Self::Targets => Some("targets"),
        }
    }

    /// Returns what people read instead of a commit.
    pub fn words(self) -> Option<&'static str> {
        match self {
            Self::Commit => None,
            Self::Patch => Some("patched outside git"),
            Self::Range => Some("picked by the version range"),
            Self::Targets => Some("Targets were edited"),
        }
    }
}

/// Returns the value of [`SOURCE_CONTENT_ANNOTATION`] for a `commit` that has this `spec`.
pub fn proof(commit: &str, spec: &ReleaseSpec) -> String {
    let Content { component_version, target_namespace, values, per_cluster, settings, .. } =
        Content::of(spec, &"".into());
    let hashes = [Some(values), per_cluster.map(|it| it.hash), settings.map(|it| it.hash)];
    let chart = spec.chart.as_ref().map(|it| (&it.url, &it.version));
    let parts = (
        component_version.to_string(),
        chart,
        target_namespace,
        hashes.map(|it| it.map(PayloadHash::to_hex)),
    );
    format!("{commit} {:.16}", PayloadHash::of(&parts).to_hex())
}

/// Returns whether `release` has the content of its commit, or `None` if `apply` has not recorded that commit.
pub(crate) fn is_as_committed(release: &Release) -> Option<bool> {
    let all = release.metadata.annotations.as_ref()?;
    let (commit, recorded) = all.get(SOURCE_COMMIT_ANNOTATION).zip(all.get(SOURCE_CONTENT_ANNOTATION))?;
    (recorded.split_once(' ')?.0 == commit).then(|| *recorded == proof(commit, &release.spec))
}

/// Returns whether `spec` leaves the choice of the version to the controller.
pub(crate) fn has_range(spec: &ReleaseSpec) -> bool {
    let is_exact = |it: &str| discovery::version(it).is_some() && it.matches('.').count() >= 2;
    spec.chart.as_ref().is_some_and(|it| !is_exact(&it.version))
}

/// What is known when a revision is stored.
#[derive(Clone, Copy, Debug, Default)]
struct Facts<'a> {
    commit: Option<&'a str>,
    is_as_committed: Option<bool>,
    /// Another revision already names the commit.
    is_taken: bool,
    /// The Release asks for the same as at its last revision. The value says whether its range has moved on.
    unedited: Option<bool>,
}

fn decide(facts: Facts<'_>) -> Option<Source> {
    match (facts.unedited, facts.is_as_committed, facts.commit) {
        (Some(has_moved), ..) => has_moved.then_some(Source::Range),
        (None, Some(false), _) => Some(Source::Patch),
        (None, _, None) => None,
        // Without a proof: one commit has one content.
        (None, None, Some(commit)) if facts.is_taken && !commit.ends_with(DIRTY) => Some(Source::Patch),
        (None, _, Some(_)) => Some(Source::Commit),
    }
}

/// Returns what has brought the new revision of `release` with `version`, if that is known.
pub fn of_new(cache: &Cache, release: &CachedRelease, version: &CachedComponentVersion) -> Option<Source> {
    let own = &release.meta.name;
    let is_unedited = |last: &CachedRevision| {
        last.content.has_settings_of(&release.content)
            && match &release.chart {
                Some(chart) => {
                    last.range.as_deref().or(last.chosen.as_deref()) == Some(&*chart.source.version)
                        && last.version.component.name == version.component.name
                }
                None => last.content.component_version == release.content.component_version,
            }
    };
    let last = release.rollout_state().and_then(|state| find(cache, &name(own, &state.revision)));
    decide(Facts {
        commit: release.commit.as_deref(),
        is_as_committed: release.is_as_committed,
        is_taken: cache.revisions.by(&IndexKey::Release(own.clone())).any(|it| it.commit == release.commit),
        unedited: last
            .filter(|it| is_unedited(it))
            .map(|it| it.chosen.as_ref().is_some_and(|it| *it != version.tag)),
    })
}

/// Returns the commit of the current content of `release`, once its version was found.
pub fn wanted_commit<'a>(cache: &'a Cache, release: &'a CachedRelease) -> Option<&'a str> {
    let version = cache.component_versions.get(release.version()?)?;
    if release.rollout.is_some() {
        // After an undo, the Release itself still names the undone commit.
        let revision = find(cache, &name(&release.meta.name, &release.wanted_id(version)))?;
        // A hotfix keeps its revision when a commit brings the same content.
        let is_committed = revision.source == Some(Source::Patch) && release.is_as_committed == Some(true);
        if is_committed { &release.commit } else { &revision.commit }.as_deref()
    } else {
        // A commit can edit a ComponentVersion without writing its Release.
        release.chart.as_ref().and(release.commit.as_deref())
    }
}

/// Returns the abbreviated `commit`, if it is a hash.
pub fn short_commit(commit: &str) -> Option<String> {
    let (hash, suffix) = commit.strip_suffix(DIRTY).map_or((commit, ""), |hash| (hash, DIRTY));
    let is_valid = hash.bytes().all(|it| it.is_ascii_hexdigit());
    hash.get(..SHORT_COMMIT).filter(|_| is_valid).map(|start| format!("{start}{suffix}"))
}

/// Returns the value of [`SOURCE_CONTENT_ANNOTATION`] for a `commit` that gives `target` its labels and its userdata.
pub fn proof_of_target(commit: &str, target: &Target) -> String {
    let labels = target.metadata.labels.clone().unwrap_or_default();
    let userdata = target.spec.userdata.clone().unwrap_or_default();
    format!("{commit} {:.16}", PayloadHash::of(&(labels, userdata)).to_hex())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Source::{Commit, Patch, Range};
    use super::*;

    #[test]
    fn a_revision_only_names_the_commit_that_has_brought_it() {
        for (commit, is_as_committed, is_taken, unedited, expected) in [
            (Some("a"), Some(true), false, None, Some(Commit)),
            (Some("a"), Some(true), true, None, Some(Commit)),
            (Some("a"), None, false, None, Some(Commit)),
            (Some("a-dirty"), None, true, None, Some(Commit)),
            (Some("a"), None, true, None, Some(Patch)),
            (None, Some(false), false, None, Some(Patch)),
            (Some("a"), Some(true), false, Some(true), Some(Range)),
            (None, None, false, Some(true), Some(Range)),
            (Some("a"), Some(true), false, Some(false), None),
            (None, None, true, None, None),
        ] {
            let facts = Facts { commit, is_as_committed, is_taken, unedited };
            assert_eq!(decide(facts), expected, "{facts:?}");
        }
    }

    #[test]
    fn the_proof_of_a_target_covers_its_labels_and_its_userdata() {
        let proof = |(labels, userdata): (&str, &str)| {
            let spec = format!(r#"{{"renderRegistryRef": {{"name": "charts"}}, "userdata": {userdata}}}"#);
            let text = format!(r#"{{"metadata": {{"labels": {labels}}}, "spec": {spec}}}"#);
            proof_of_target("a", &serde_json::from_str(&text).unwrap())
        };
        for (one, other, is_same) in [
            (("null", "null"), ("{}", "{}"), true),
            (("{}", r#"{"a": {"b": 1, "c": 2}}"#), ("{}", r#"{"a": {"c": 2, "b": 1}}"#), true),
            (("{}", r#"{"a": 1}"#), ("{}", r#"{"a": 2}"#), false),
            ((r#"{"a": "b"}"#, "{}"), ("{}", "{}"), false),
            ((r#"{"a": "b"}"#, "{}"), ("{}", r#"{"a": "b"}"#), false),
        ] {
            assert_eq!(proof(one) == proof(other), is_same, "{one:?} {other:?}");
        }
    }

    #[test]
    fn a_release_only_keeps_its_commit_while_it_has_that_content() {
        let spec = |version: &str, value: u8, priority: u8| json!({ "chart": { "url": "oci://a/b", "version": version }, "values": { "a": value }, "priority": priority });
        for (commit, applied, stored, expected) in [
            ("a", "1.0.0", spec("1.0.0", 1, 0), (Some(true), true)),
            ("a", "1.0.0", spec("1.0.0", 1, 5), (Some(true), true)),
            ("a", "1.0.0", spec("1.0.0", 2, 0), (Some(false), false)),
            ("a", "1.0.0", spec("1.0.1", 1, 0), (Some(false), false)),
            ("later", "1.0.0", spec("1.0.1", 1, 0), (None, true)),
            ("a", "1.x", spec("1.x", 1, 0), (Some(true), false)),
        ] {
            let proof = proof("a", &serde_json::from_value(spec(applied, 1, 0)).unwrap());
            let annotations = json!({ SOURCE_COMMIT_ANNOTATION: commit, SOURCE_CONTENT_ANNOTATION: proof });
            let release =
                json!({ "metadata": { "name": "web", "annotations": annotations }, "spec": stored });
            let release = CachedRelease::from(&serde_json::from_value::<Release>(release).unwrap());
            assert_eq!((release.is_as_committed, release.commit.is_some()), expected, "{commit} {stored}");
        }
    }
}
