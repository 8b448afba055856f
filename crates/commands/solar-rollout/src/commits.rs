//! The commits between two revisions, and the revision of a commit, as far as these revisions are stored.

use serde::Serialize;
use solar_api::{ReleaseRevision, RolloutStatus};
use solar_core::release::CachedRelease;
use solar_core::rollout::source::{DIRTY, Source};
use solar_core::rollout::{self, CachedRevision, CachedRollout};
use solar_explain::commits::describe;
use solar_explain::escape;

use super::Subject;

/// A revision whose change lies between two others.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    revision: String,
    commit: Option<Box<str>>,
    subject: Option<Box<str>>,
    brought_by: Option<Source>,
    /// The stage whose approval it lacks, if a later revision has replaced it.
    unapproved_stage: Option<String>,
    withdrawn: bool,
    #[serde(skip)]
    text: String,
}

/// What a revision brings.
#[derive(Debug, Default)]
pub struct Commits {
    /// The newest first.
    pub entries: Vec<Entry>,
    /// Why there may be more.
    pub gap: Option<String>,
    /// The range for `git log`. One push can have several commits, and only the last one is recorded.
    range: Option<String>,
}

/// Returns the revisions after `from` and up to `to`, the newest first. Each has its id and the second in which it was made.
fn between<'a>(
    all: &[(&'a str, i64)],
    [from, to]: [&str; 2],
    was_stable: impl Fn(&str) -> bool,
) -> Vec<&'a str> {
    let made = |id: &str| all.iter().find(|it| it.0 == id).map(|it| it.1);
    let Some(end) = made(to).filter(|_| from != to) else { return Vec::new() };
    let start = made(from).unwrap_or(i64::MIN);
    // Within one second the order is unknown, and an unapproved revision must not be hidden.
    let is_inside =
        |id: &str, time: i64| id != from && time <= end && (start < time || start == time && !was_stable(id));
    let mut found: Vec<_> = all.iter().filter(|(id, time)| *id == to || is_inside(id, *time)).collect();
    found.sort_by_key(|(id, time)| (*id != to, std::cmp::Reverse(*time), *id));
    found.into_iter().map(|it| it.0).collect()
}

/// Corrects `ids`, the revisions [`between`] the stable and the open one. Content that returns keeps its first revision, so the
/// times alone would hide a feature that is turned on again, and list a revert that is long over.
fn of_open<'a>(ids: Vec<&'a str>, state: &'a RolloutStatus) -> Vec<&'a str> {
    let mut found: Vec<&str> = [&state.revision].into_iter().chain(&state.replaced).map(|it| &**it).collect();
    // A controller of an earlier release has not recorded the replaced revisions.
    let others: Vec<_> =
        ids.into_iter().filter(|id| !found.contains(id) && !rollout::was_stable(state, id)).collect();
    found.extend(others);
    found
}

impl Commits {
    /// Returns what the second of two revisions brings after the first. `all` are the stored revisions of the Release.
    pub fn of(all: &[&CachedRevision], own: &CachedRollout, [from, to]: [&str; 2]) -> Self {
        let Some(state) = &own.state else { return Self::default() };
        let times: Vec<_> = all.iter().map(|it| (it.id(), it.created)).collect();
        let ids = between(&times, [from, to], |id| rollout::was_stable(state, id));
        let is_open = from != to && from == state.stable && to == state.revision;
        let ids = if is_open { of_open(ids, state) } else { ids };
        let stages = own.stages.as_ref().ok().filter(|_| from == state.stable);
        let entry = |it: &&CachedRevision| Entry {
            revision: it.id().to_owned(),
            commit: it.commit.clone(),
            subject: it.subject.clone(),
            brought_by: it.source,
            unapproved_stage: stages
                .filter(|_| it.id() != to)
                .and_then(|all| all.unapproved(state, it.id()))
                .map(str::to_owned),
            withdrawn: rollout::withdrawal(state, it.id()).is_some(),
            text: describe(it),
        };
        let entries: Vec<_> =
            ids.iter().filter_map(|id| all.iter().find(|it| it.id() == *id)).map(entry).collect();
        let gap = (entries.len() >= rollout::KEPT)
            .then(|| "There may be more, whose revisions are no longer stored.".to_owned());
        let commit = |id: &str| {
            let hash = all.iter().find(|it| it.id() == id)?.commit.as_deref()?;
            solar_explain::commits::short(hash).filter(|it| !it.ends_with(DIRTY))
        };
        // A revision that has returned names an earlier commit, which would cut the range short.
        let is_newest = times.iter().max_by_key(|it| (it.1, it.0 == to)).is_some_and(|it| it.0 == to);
        let range = commit(from)
            .zip(commit(to))
            .filter(|_| is_open && is_newest)
            .map(|(from, to)| format!("{from}..{to}"));
        Self { entries, gap, range }
    }

    /// Returns an escaped line for each revision, or nothing if the lines would only repeat the requested revision.
    pub fn lines(&self) -> Vec<String> {
        let is_news = self.entries.len() > 1 || self.entries.iter().any(|it| it.brought_by.is_some());
        // The marks come before the subject, which could imitate them.
        let line = |it: &Entry| {
            let stage =
                it.unapproved_stage.as_ref().map(|stage| format!("[not approved for stage {stage}] "));
            let withdrawn = if it.withdrawn { "[withdrawn] " } else { "" };
            format!("{} {withdrawn}{}{}", it.revision, stage.unwrap_or_default(), it.text)
        };
        self.entries
            .iter()
            .filter(|_| is_news)
            .map(line)
            .chain(self.gap.clone())
            .chain(
                self.range
                    .iter()
                    .map(|it| format!("Each push is listed by its last commit. See all with: git log {it}")),
            )
            .map(|it| escape::line(&it))
            .collect()
    }

    /// Returns the heading for these lines. The revisions of a Release without git have no commits.
    pub fn heading(&self) -> String {
        let has_commits = self.entries.iter().any(|it| it.commit.is_some());
        format!("{}, the newest first:", if has_commits { "Commits" } else { "Revisions" })
    }

    /// Returns these lines below their heading.
    pub fn text(&self) -> Vec<String> {
        let lines = self.lines();
        let heading = (!lines.is_empty()).then(|| self.heading());
        heading.into_iter().chain(lines.iter().map(|it| format!("  {it}"))).collect()
    }

    /// Returns a sentence about the unapproved revisions that an expedited one takes along.
    pub(super) fn taken_along(&self) -> Option<String> {
        let unapproved = self.entries.iter().filter(|it| it.unapproved_stage.is_some());
        let name = |it: &Entry| {
            it.commit
                .as_deref()
                .and_then(solar_explain::commits::short)
                .unwrap_or_else(|| it.revision.clone())
        };
        let names: Vec<_> = unapproved.map(name).collect();
        (!names.is_empty()).then(|| {
            format!(" It takes along what was not approved, unless that was reverted: {}.", names.join(", "))
        })
    }
}

/// The fewest digits that name a commit, as in git.
const MIN_DIGITS: usize = 4;

/// Returns whether `text` can be the start of a commit. No revision id can, because each begins with `r`.
pub fn is_commit(text: &str) -> bool {
    let hash = text.strip_suffix(DIRTY).unwrap_or(text);
    hash.len() >= MIN_DIGITS && hash.bytes().all(|it| it.is_ascii_hexdigit())
}

/// Returns whether `given` names `commit`. A commit does not stand for files with uncommitted changes.
fn names(given: &str, commit: &str) -> bool {
    given.ends_with(DIRTY) == commit.ends_with(DIRTY)
        && commit.starts_with(&given.trim_end_matches(DIRTY).to_ascii_lowercase())
}

impl Subject<'_> {
    /// Returns the id of the revision that `given` names: by its id, or by its commit.
    pub async fn revision(&self, given: &str) -> Result<String, String> {
        if !is_commit(given) {
            return Ok(given.to_owned());
        }
        let (name, mut all) = (&self.name, self.cached_revisions().await?);
        all.sort_by_key(|it| std::cmp::Reverse(it.created));
        let listed = |all: &[&CachedRevision]| {
            let all: Vec<_> =
                all.iter().map(|it| format!("\n  {} {}", it.id(), escape::line(&describe(it)))).collect();
            if all.is_empty() { " none".to_owned() } else { all.concat() }
        };
        let found: Vec<_> =
            all.iter().filter(|it| it.commit.as_deref().is_some_and(|it| names(given, it))).collect();
        match found[..] {
            [only] => Ok(only.id().to_owned()),
            [] => self.restored_by(given, &all).await.ok_or_else(|| {
                format!(
                    "Release {name} has no revision from commit {given}, or not yet. A commit that has left it alone, or was overtaken, \
                     has none. Its revisions:{}",
                    listed(&Vec::from_iter(&all))
                )
            }),
            _ => Err(format!(
                "commit {given} fits several revisions of Release {name}. Name one by its id:{}",
                listed(&found)
            )),
        }
    }

    /// Returns the current revision if the commit `given` has its content, although an earlier commit has brought it, as after a revert.
    async fn restored_by(&self, given: &str, all: &[CachedRevision]) -> Option<String> {
        let release = CachedRelease::from(&self.release);
        release.commit.filter(|it| release.is_as_committed == Some(true) && names(given, it))?;
        let id = self.wanted().await.filter(|_| !release.is_undecided)?;
        all.iter().any(|it| it.id() == id && it.source == Some(Source::Commit)).then_some(id)
    }

    /// Returns whether `commit` has written the Release last, and the controller has yet to make a revision of that.
    pub fn awaits_revision_of(&self, commit: &str) -> bool {
        let release = CachedRelease::from(&self.release);
        release.commit.is_some_and(|it| names(commit, &it))
            && (release.is_undecided || self.condition().is_none())
    }

    /// As [`Self::revision`], for an optional flag.
    pub async fn revision_in(&self, given: Option<&str>) -> Result<Option<String>, String> {
        match given {
            Some(given) => self.revision(given).await.map(Some),
            None => Ok(None),
        }
    }

    /// Lists the stored revisions.
    async fn cached_revisions(&self) -> Result<Vec<CachedRevision>, String> {
        let selector = format!("spec.releaseRef.name={}", self.name.name);
        let all = self.list::<ReleaseRevision>(&self.name.namespace, &selector).await?;
        Ok(all.iter().map(CachedRevision::from).collect())
    }

    /// Returns what the second of two revisions brings after the first. If they cannot be listed, the result says so.
    pub async fn commits(&self, ids: [&str; 2]) -> Commits {
        let Some(own) = CachedRollout::of(&self.release).filter(|_| ids[0] != ids[1]) else {
            return Commits::default();
        };
        match self.cached_revisions().await {
            Ok(all) => Commits::of(&Vec::from_iter(&all), &own, ids),
            Err(why) => Commits { gap: Some(format!("They are unknown: {why}")), ..Commits::default() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revisions_without_commits_are_not_called_commits() {
        for (commit, expected) in [(None, "Revisions, "), (Some("8edd166"), "Commits, ")] {
            let entry = Entry {
                revision: "r1".to_owned(),
                commit: commit.map(Into::into),
                subject: None,
                brought_by: Some(Source::Range),
                unapproved_stage: None,
                withdrawn: false,
                text: String::new(),
            };
            let text = Commits { entries: vec![entry], ..Commits::default() }.text();
            assert!(text[0].starts_with(expected), "{text:?}");
        }
    }

    #[test]
    fn a_commit_is_named_by_its_first_digits_and_its_suffix() {
        for (given, commit, expected) in [
            ("abcd", "abcdef01", true),
            ("ABCDEF01", "abcdef01", true),
            ("abcd-dirty", "abcdef01-dirty", true),
            ("abcd", "abcdef01-dirty", false),
            ("abcd-dirty", "abcdef01", false),
            ("bcde", "abcdef01", false),
            ("abc", "abcdef01", false),
            ("rabcd", "rabcd", false),
        ] {
            assert_eq!(is_commit(given) && names(given, commit), expected, "{given} {commit}");
        }
    }

    #[test]
    fn the_revisions_between_two_others_are_those_that_were_made_in_between() {
        let all = [
            ("old", 1),
            ("previous", 2),
            ("stable", 2),
            ("quick", 2),
            ("feature", 3),
            ("fix", 3),
            ("later", 4),
        ];
        for (ids, expected) in [
            (["stable", "fix"], "fix feature quick"),
            (["stable", "later"], "later feature fix quick"),
            (["stable", "old"], "old"),
            (["", "stable"], "stable previous quick old"),
            (["stable", "stable"], ""),
            (["stable", "gone"], ""),
        ] {
            assert_eq!(between(&all, ids, |id| id == "previous").join(" "), expected, "{ids:?}");
        }
    }

    #[test]
    fn the_open_revision_brings_what_it_has_replaced_whenever_that_was_first_stored() {
        let state = serde_json::json!({
            "phase": "Staged", "revision": "fix", "stable": "off", "previous": "on", "earlier": ["old"], "replaced": ["on"],
        });
        let state = serde_json::from_value(state).unwrap();
        assert_eq!(of_open(vec!["fix", "unrecorded", "old"], &state), ["fix", "on", "unrecorded"]);
    }
}
