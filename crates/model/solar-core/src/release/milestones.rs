//! What has happened to the last revisions of a Release, for messages in a chat.
//!
//! Each milestone is stored once, with its time, as JSON in `status.announced`. So a restart or another leader repeats none.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use solar_api::conditions::{component_version_resolved, installed, rolled_out, summary};
use solar_api::{ReleaseStatus, RolloutPhase, RolloutStatus, Stall};

use super::{CachedRelease, Resolved};
use crate::reporting::condition;
use crate::rollout;
use crate::store::cache::Cache;

/// For how many seconds a milestone is news. The alerts use 10 minutes of them, which leaves room for different clocks.
const NEWS_FOR: i64 = 900;
/// The most milestones of earlier revisions that are kept while they are news.
const MAX_EARLIER: usize = 8;
/// The most characters of a version or a commit.
const MAX_WORD: usize = 128;

/// What has happened to a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RevisionFate {
    /// It has become the Release's current revision. This is never news.
    Begun,
    /// A stage waits for its approval.
    AwaitsApproval,
    /// It has failed on Targets or in a check, or was withdrawn.
    Failed,
    /// It has passed all stages. Without stages, all Targets have reported that it runs.
    Stable,
}

impl RevisionFate {
    /// Returns the value of the label `outcome`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Begun => "Begun",
            Self::AwaitsApproval => "AwaitsApproval",
            Self::Failed => "Failed",
            Self::Stable => "Stable",
        }
    }
}

/// One step in the life of a revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Milestone {
    /// The id of the revision.
    pub revision: String,
    /// What has happened.
    pub outcome: RevisionFate,
    /// The stage that waits for an approval; otherwise empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub stage: String,
    /// The version of the chart or of the component.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// The commit that has introduced the revision; empty if it is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub commit: String,
    /// When it happened, in seconds since 1970. `None` if that was before an upgrade or a restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<i64>,
}

impl Milestone {
    /// Returns the milestones in `status`, the oldest first.
    pub fn all(status: &ReleaseStatus) -> Vec<Self> {
        status.announced.iter().filter_map(|entry| serde_json::from_str(entry).ok()).collect()
    }

    /// Returns whether it is worth a message at the time `now`.
    pub fn is_news(&self, now: Timestamp) -> bool {
        self.outcome != RevisionFate::Begun
            && self.time.is_some_and(|time| now.as_second().saturating_sub(time) < NEWS_FOR)
    }

    pub(super) fn entry(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// Where a revision stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing<'a> {
    Underway,
    AwaitsApproval(&'a str),
    Fails,
    Withdrawn,
    Stable,
}

/// Returns the milestones for the `new` status. `is_counted` says whether its numbers of Targets are for the current content.
pub(super) fn of(
    cache: &Cache,
    release: &CachedRelease,
    resolved: &Resolved,
    [old, new]: [&ReleaseStatus; 2],
    is_counted: bool,
    now: Timestamp,
) -> Vec<Milestone> {
    let version = cache.component_versions.get(&release.content.component_version);
    let version = version.filter(|_| matches!(resolved, Resolved::Found { .. }));
    let wanted = version.map(|it| release.wanted_id(it));
    let id = match &release.rollout {
        Some(_) => new.rollout.as_ref().map(|state| &state.revision),
        None => wanted.as_ref(),
    };
    let known = Milestone::all(old);
    let Some(id) = id else { return known };
    let (tag, commit) = match rollout::find(cache, &rollout::name(&release.meta.name, id)) {
        Some(revision) => {
            let live = cache.component_versions.get(&revision.version.meta.name).map(|it| &it.tag);
            (
                Some(revision.chosen.as_ref().or(live).unwrap_or(&revision.version.chart_version)),
                &revision.commit,
            )
        }
        None if wanted.as_ref() == Some(id) => (version.map(|it| &it.tag), &release.commit),
        None => return known,
    };
    let begun = Milestone {
        revision: id.clone(),
        outcome: RevisionFate::Begun,
        stage: String::new(),
        version: tag.map(|it| word(it)).unwrap_or_default(),
        commit: commit.as_deref().map(word).unwrap_or_default(),
        time: None,
    };
    let before = if known.is_empty() { inherited(release, id, old, new) } else { None };
    next(known, begun, before, standing(new, is_counted && wanted.as_ref() == Some(id)), now)
}

/// Returns `text` without the characters that could be markup or a mention in a chat.
fn word(text: &str) -> String {
    let plain = |it: char| if it.is_ascii_alphanumeric() || ".+-".contains(it) { it } else { '_' };
    text.chars().take(MAX_WORD).map(plain).collect()
}

/// Returns where the revision `id` stood, if it is older than the milestones: after an upgrade or a restore.
fn inherited<'a>(
    release: &'a CachedRelease,
    id: &str,
    old: &'a ReleaseStatus,
    new: &ReleaseStatus,
) -> Option<Standing<'a>> {
    if release.rollout.is_some() {
        // A backup without status has the state in an annotation.
        let state = old.rollout.as_ref().or(release.rollout_state()).filter(|it| it.revision == id)?;
        return Some(if state.phase == RolloutPhase::Complete {
            Standing::Stable
        } else {
            standing(old, false)
        });
    }
    let last_change = |status: &ReleaseStatus| {
        let times = status.changes.clone().map(|it| [it.content.time, it.version.time]);
        (times.unwrap_or_default(), status.chart.as_ref().map(|it| it.version.clone()))
    };
    let is_old = condition::is_true(&old.conditions, component_version_resolved::TYPE)
        && last_change(old) == last_change(new);
    is_old.then_some(Standing::Stable)
}

fn standing(status: &ReleaseStatus, is_counted: bool) -> Standing<'_> {
    let reason = |type_| condition::find(&status.conditions, type_).map_or("", |it| &*it.reason);
    let has_failed =
        |state: &RolloutStatus| state.stall.as_ref().is_some_and(|it| it.reason == Stall::FAILED);
    if let Some(state) = &status.rollout {
        match reason(rolled_out::TYPE) {
            // A first revision is stable before it has a Target, so only reports prove that it works.
            rolled_out::COMPLETE if state.unproven => {}
            rolled_out::COMPLETE => return Standing::Stable,
            rolled_out::WITHDRAWN => return Standing::Withdrawn,
            rolled_out::CHECK_FAILED => return Standing::Fails,
            rolled_out::BUDGET_EXCEEDED if has_failed(state) => return Standing::Fails,
            rolled_out::AWAITING_APPROVAL => {
                return Standing::AwaitsApproval(state.awaits_approval.as_deref().unwrap_or_default());
            }
            _ => return Standing::Underway,
        }
    }
    let Some(counts) = status.targets.filter(|_| is_counted) else { return Standing::Underway };
    // A suspended Target may count as failed because of an earlier revision.
    let behind = status.suspended.iter().filter(|it| it.behind).count();
    let runs = counts.installed > 0 && reason(installed::TYPE) == installed::UP_TO_DATE;
    if usize::try_from(counts.failed).is_ok_and(|failed| failed > behind) {
        Standing::Fails
    } else if runs && condition::is_true(&status.conditions, summary::READY) {
        Standing::Stable
    } else {
        Standing::Underway
    }
}

/// Adds to the `known` milestones what is new about the revision of `begun`.
fn next(
    mut known: Vec<Milestone>,
    begun: Milestone,
    inherited: Option<Standing<'_>>,
    standing: Standing<'_>,
    now: Timestamp,
) -> Vec<Milestone> {
    let time = Some(now.as_second());
    let start = known.iter().rposition(|it| it.outcome == RevisionFate::Begun);
    let mut own = if let Some(start) = start.filter(|at| known[*at].revision == begun.revision) {
        known.split_off(start)
    } else {
        // The next commit may arrive before Prometheus has read the last one's result.
        known.retain(|it| it.is_news(now));
        known.drain(..known.len().saturating_sub(MAX_EARLIER));
        vec![Milestone { time: time.filter(|_| inherited.is_none()), ..begun }]
    };
    if let Some(before) = inherited {
        add(&mut own, before, None);
    }
    add(&mut own, standing, time);
    known.extend(own);
    known
}

/// Adds the milestone for `standing` to those of one revision, unless it would repeat a message.
fn add(own: &mut Vec<Milestone>, standing: Standing<'_>, time: Option<i64>) {
    let (outcome, stage) = match standing {
        Standing::Underway => return,
        Standing::AwaitsApproval(stage) => (RevisionFate::AwaitsApproval, stage),
        Standing::Fails | Standing::Withdrawn => (RevisionFate::Failed, ""),
        Standing::Stable => (RevisionFate::Stable, ""),
    };
    let Some(last) = own.last().cloned() else { return };
    let is_same = |it: &Milestone| it.outcome == outcome && it.stage == stage;
    // Later trouble of a stable revision is a matter for the other alerts.
    let is_new = if last.outcome == RevisionFate::Stable {
        standing == Standing::Withdrawn
    } else {
        outcome == RevisionFate::Stable || !own.iter().any(is_same)
    };
    if is_new {
        own.retain(|it| !is_same(it));
        own.push(Milestone { outcome, stage: stage.to_owned(), time, ..last });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::Standing::{AwaitsApproval, Fails, Stable, Underway, Withdrawn};
    use super::*;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    fn begun(revision: &str, commit: i64) -> Milestone {
        let milestone = json!({ "revision": revision, "outcome": "Begun", "commit": commit.to_string() });
        serde_json::from_value(milestone).unwrap()
    }

    /// Takes one step a minute, each with another commit. Returns the news as `REVISION OUTCOME STAGE@MINUTE`.
    fn news(inherited: Option<Standing<'_>>, steps: &[(&str, Standing<'_>)]) -> String {
        let (mut known, mut news) = (Vec::new(), Vec::new());
        for ((revision, standing), minute) in steps.iter().zip(0..) {
            known = next(
                known,
                begun(revision, minute),
                inherited.filter(|_| minute == 0),
                *standing,
                at(minute),
            );
            let new = known.iter().filter(|it| it.is_news(at(minute)) && it.time == Some(minute * 60));
            news.extend(new.map(|it| format!("{} {:?}{}@{minute}", it.revision, it.outcome, it.stage)));
        }
        news.join(", ")
    }

    #[test]
    fn each_milestone_is_news_once() {
        let [first, second] = [AwaitsApproval("1"), AwaitsApproval("2")];
        for (inherited, steps, expected) in [
            (None, &[("a", Underway), ("a", Stable), ("a", Stable)][..], "a Stable@1"),
            (None, &[("a", Stable), ("a", Underway), ("a", Fails), ("a", Stable)], "a Stable@0"),
            (None, &[("a", Fails), ("a", Underway), ("a", Fails), ("a", Withdrawn)], "a Failed@0"),
            (None, &[("a", Fails), ("a", Stable)], "a Failed@0, a Stable@1"),
            (None, &[("a", Stable), ("a", Withdrawn), ("a", Stable)], "a Stable@0, a Failed@1, a Stable@2"),
            (None, &[("a", Stable), ("b", Fails), ("a", Stable)], "a Stable@0, b Failed@1, a Stable@2"),
            (
                None,
                &[("a", first), ("a", Underway), ("a", first), ("a", second)],
                "a AwaitsApproval1@0, a AwaitsApproval2@3",
            ),
            (Some(Stable), &[("a", Underway), ("a", Stable), ("b", Stable)], "b Stable@2"),
            (Some(Stable), &[("a", Withdrawn)], "a Failed@0"),
            (Some(first), &[("a", Underway), ("a", first), ("a", Stable)], "a Stable@2"),
            (Some(Underway), &[("a", Stable)], "a Stable@0"),
        ] {
            assert_eq!(news(inherited, steps), expected, "{inherited:?} {steps:?}");
        }
    }

    #[test]
    fn a_revision_keeps_its_first_commit_and_few_others_stay_while_they_are_news() {
        let mut known = next(Vec::new(), begun("a", 1), None, Underway, at(0));
        known = next(known, begun("a", 2), None, Stable, at(0));
        assert_eq!(known[1].commit, "1");
        for number in 0..100 {
            known = next(known, begun(&number.to_string(), 3), None, Stable, at(1));
        }
        assert_eq!((known.len(), &*known[0].revision), (10, "91"));
        assert!(known[0].is_news(at(15)) && !known[0].is_news(at(16)));
        assert_eq!(next(known, begun("z", 4), None, Underway, at(16)).len(), 1);
    }

    fn status(reasons: &[(&str, &str)], mut rest: Value) -> ReleaseStatus {
        let condition = |(type_, reason): &(&str, &str)| {
            let status = if *reason == "Not" { "False" } else { "True" };
            json!({ "type": type_, "status": status, "reason": reason, "message": "", "lastTransitionTime": at(0).to_string() })
        };
        rest["conditions"] = reasons.iter().map(condition).collect();
        serde_json::from_value(rest).unwrap()
    }

    #[test]
    fn the_stages_or_else_the_reports_say_where_a_revision_stands() {
        let counts = |installed: i32, failed: i32| json!({ "targets": { "installed": installed, "installing": 0, "failed": failed, "unknown": 0 } });
        let staged = |mut status: Value, key: &str, value: Value| {
            status["rollout"] = json!({ "phase": "Staged", "revision": "a", "stable": "a", key: value });
            status
        };
        let stall = |reason: &str| staged(json!({}), "stall", json!({ "stage": "s", "reason": reason }));
        let runs = [("Installed", installed::UP_TO_DATE), ("Ready", "Ready"), ("RolledOut", "Complete")];
        let mut suspended = counts(1, 1);
        suspended["suspended"] = json!([{ "target": "n/t", "behind": true }]);
        for (reasons, rest, is_counted, expected) in [
            (&runs[..], counts(2, 0), true, Stable),
            (&runs, counts(2, 0), false, Underway),
            (&runs, counts(0, 0), true, Underway),
            (&[runs[0], ("Ready", "Not")], counts(2, 0), true, Underway),
            (&[("Installed", "Silent"), runs[1]], counts(2, 0), true, Underway),
            (&[], counts(1, 1), true, Fails),
            (&[], suspended, true, Underway),
            (&runs, staged(json!({}), "unproven", json!(false)), false, Stable),
            (&runs, staged(json!({}), "unproven", json!(true)), true, Underway),
            (&runs, staged(counts(1, 0), "unproven", json!(true)), true, Stable),
            (&[("RolledOut", "BudgetExceeded")], stall("Failed"), true, Fails),
            (&[("RolledOut", "BudgetExceeded")], stall("Silent"), true, Underway),
            (&[("RolledOut", "CheckFailed")], stall(""), true, Fails),
            (&[("RolledOut", "Withdrawn")], stall(""), true, Withdrawn),
            (&[("RolledOut", "Soaking")], staged(counts(1, 1), "unproven", json!(false)), true, Underway),
            (
                &[("RolledOut", "AwaitingApproval")],
                staged(json!({}), "awaitsApproval", json!("prod")),
                true,
                AwaitsApproval("prod"),
            ),
        ] {
            let status = status(reasons, rest);
            assert_eq!(standing(&status, is_counted), expected, "{status:?}");
        }
    }

    #[test]
    fn a_revision_is_inherited_unless_it_has_changed_since_the_stored_status() {
        let release = |rollout: Value| {
            let spec = json!({ "componentVersionRef": { "name": "web-1" }, "rollout": rollout });
            let release = json!({ "metadata": { "namespace": "n", "name": "web" }, "spec": spec });
            CachedRelease::from(&serde_json::from_value::<solar_api::Release>(release).unwrap())
        };
        let (plain, staged) = (release(Value::Null), release(json!({ "stages": [] })));
        let resolved = |rest| status(&[(component_version_resolved::TYPE, "Resolved")], rest);
        let edited = json!({ "changes": { "content": { "time": at(1).to_string() } } });
        let state = |phase: &str, revision: &str| {
            resolved(json!({ "rollout": { "phase": phase, "revision": revision, "stable": "s" } }))
        };
        for (release, old, new, expected) in [
            (&plain, ReleaseStatus::default(), json!({}), None),
            (&plain, resolved(json!({})), json!({ "changes": {} }), Some(Stable)),
            (&plain, resolved(edited.clone()), edited.clone(), Some(Stable)),
            (&plain, resolved(json!({})), edited, None),
            (&staged, resolved(json!({})), json!({}), None),
            (&staged, state("Complete", "a"), json!({}), Some(Stable)),
            (&staged, state("Complete", "b"), json!({}), None),
            (&staged, state("Staged", "a"), json!({}), Some(Underway)),
        ] {
            assert_eq!(inherited(release, "a", &old, &resolved(new)), expected, "{old:?}");
        }
    }

    #[test]
    fn a_commit_cannot_mention_anybody() {
        assert_eq!(word("<!channel> @all 1.2.0+b-dirty"), "__channel___all_1.2.0+b-dirty");
        assert_eq!(word(&"a".repeat(999)).len(), MAX_WORD);
    }
}
