//! Which charts a Target has made itself, and what its actor has read in the registry.
//!
//! A snapshot of the API server's store has the same uids and statuses as its original, so only the registry shows a restore. Each
//! process reads it before its first chart for a Target, and sometimes as a [precaution](super::precaution).

use solar_api as api;

use super::found;
use crate::charts::layout;
use crate::render_task::InstalledRelease;
use crate::targets::base::installation::{Installation, version_of};
use crate::targets::base::owned::Owned;
use crate::targets::base::view::View;

/// What the actor knows about charts whose tasks are not in the cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Remembered {
    #[default]
    Nothing,
    /// It has just created the task of this version.
    Made(i64),
    /// It has looked for earlier charts, and found this version, if any.
    Found(Option<i64>),
}

/// What the bootstrap tasks in the cache show.
#[derive(Debug, Default)]
struct TaskFacts {
    /// The version of the newest chart.
    newest: Option<i64>,
    /// The same among the tasks that this writer has created.
    newest_original: Option<i64>,
}

/// What the Target object shows.
#[derive(Debug, Default)]
struct TargetFacts {
    /// The version in `status.chartURL`, if this writer has pushed it.
    published: Option<i64>,
    /// The version in `status.bootstrapVersion`.
    stored: i64,
}

/// What the actor has done and read since it started. No backup contains it.
#[derive(Debug, Default)]
struct ActorFacts {
    remembered: Remembered,
    /// Whether it has assigned a version.
    has_assigned: bool,
    /// The highest version in the registry, which is 0 without charts. `None` until it has looked.
    in_registry: Option<i64>,
}

/// The knowledge about the charts of a Target, by its source.
#[derive(Debug, Default)]
pub(crate) struct Provenance {
    /// The version of the newest chart whose content is known, from any source.
    newest: Option<i64>,
    tasks: TaskFacts,
    target: TargetFacts,
    actor: ActorFacts,
}

/// Returns the version in `status.chartURL`, if the `status` says that `writer` has pushed it.
fn published(status: &api::TargetStatus, writer: &str) -> Option<i64> {
    let url = status.chart_url.as_ref().filter(|_| status.writer.as_deref() == Some(writer))?;
    layout::parse_bootstrap_tag(url.rsplit(':').next()?)
}

impl Provenance {
    /// `installation` is all that is known about earlier charts, and `of_tasks` the newest among the tasks.
    pub(super) fn of(
        view: &View<'_>,
        status: &api::TargetStatus,
        owned: &Owned,
        installation: Option<&Installation>,
        of_tasks: Option<i64>,
    ) -> Self {
        let originals = owned.tasks.iter().filter(|task| task.is_written_by(view.target));
        Self {
            newest: installation.map(|it| it.version),
            tasks: TaskFacts {
                newest: of_tasks,
                newest_original: originals.filter_map(|task| version_of(task)).max(),
            },
            target: TargetFacts {
                published: published(status, &view.target.writer()),
                stored: layout::assigned_version(status.bootstrap_version),
            },
            actor: ActorFacts {
                remembered: match &view.memory.known {
                    None => Remembered::Nothing,
                    Some(known) if known.is_own => Remembered::Made(known.up_to),
                    Some(known) => Remembered::Found(known.installation.as_ref().map(|it| it.version)),
                },
                has_assigned: view.memory.given.is_some(),
                in_registry: view.memory.history,
            },
        }
    }

    /// Returns whether this Target object has made the newest chart, or has decided about all its entries and then named it in the
    /// status.
    pub(crate) fn is_own(&self) -> bool {
        let made = match self.actor.remembered {
            Remembered::Made(version) => Some(version),
            Remembered::Nothing | Remembered::Found(_) => None,
        };
        let own_up_to = self.tasks.newest_original.max(made).max(self.target.published).unwrap_or_default();
        self.newest.is_some_and(|version| (1..=own_up_to).contains(&version))
    }

    /// Returns whether only tasks that may come from a backup say what the cluster runs. The registry may have later charts.
    pub(crate) fn must_read_registry(&self) -> bool {
        let has_made_a_task = self.actor.has_assigned && self.tasks.newest_original.is_some();
        self.tasks.newest.is_some()
            && !has_made_a_task
            && self.actor.remembered == Remembered::Nothing
            && self.actor.in_registry.is_none()
    }

    /// Returns the version of the chart that a look-up has found, if it is [later](found::is_later), and no task follows it yet.
    pub(crate) fn later_chart(&self) -> Option<i64> {
        let known = self.target.stored.max(self.tasks.newest.unwrap_or_default());
        Some(self.found_version()).filter(|it| found::is_later(*it, known))
    }

    /// Returns the highest version in the registry, or `None` until the actor has looked.
    pub(crate) fn in_registry(&self) -> Option<i64> {
        self.actor.in_registry
    }

    /// Returns whether the actor knows a later chart than the tasks have.
    pub(super) fn is_ahead_of_tasks(&self) -> bool {
        self.newest > self.tasks.newest
    }

    /// Returns whether the registry has a chart that is later than `pushed`, and does not come from a `pending` task. Unlike
    /// [`Self::is_ahead_of_tasks`], this stays true until the next chart is pushed.
    pub(super) fn has_lost_chart_after(&self, pushed: i64, pending: impl Iterator<Item = i64>) -> bool {
        let next = pending.filter(|version| *version > pushed).min();
        self.actor.in_registry > Some(pushed) && next > Some(pushed + 1)
    }

    /// Returns the version of the chart that a look-up has found; 0 if there is none.
    pub(crate) fn found_version(&self) -> i64 {
        match self.actor.remembered {
            Remembered::Found(version) => version.unwrap_or_default(),
            Remembered::Nothing | Remembered::Made(_) => 0,
        }
    }

    /// Returns whether a cluster may run charts of a Target whose status names none.
    pub(crate) fn had_earlier_charts(&self) -> bool {
        self.target.stored > 0 && !self.actor.has_assigned
            || self.actor.in_registry.is_some_and(|highest| highest > 0)
    }

    /// Returns whether `entry` is as the Target has found it, or may turn out to be.
    pub(crate) fn has_found(&self, entry: &InstalledRelease) -> bool {
        !self.is_own() || entry.is_found()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Reads signs such as `tasks=3`.
    fn signs(words: &str) -> Provenance {
        let find = |name: &str| {
            words.split(' ').find_map(|it| it.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
        };
        let remembered = match (find("made"), find("found")) {
            (Some(version), _) => Remembered::Made(version),
            (_, Some(version)) => Remembered::Found(Some(version)),
            _ if words.contains("found-nothing") => Remembered::Found(None),
            _ => Remembered::Nothing,
        };
        Provenance {
            newest: find("tasks").max(find("made")).max(find("found")),
            tasks: TaskFacts { newest: find("tasks"), newest_original: find("original") },
            target: TargetFacts { published: find("published"), stored: find("stored").unwrap_or_default() },
            actor: ActorFacts {
                remembered,
                has_assigned: words.contains("assigned"),
                in_registry: find("registry"),
            },
        }
    }

    #[test]
    fn the_signs_together_tell_an_ordinary_day_from_a_restore_and_a_rebuild() {
        for (event, words, expected) in [
            ("a new Target", "", ""),
            ("a new Target that has looked", "registry=0 found-nothing", ""),
            ("its first task is not in the cache yet", "registry=0 made=1", "own ahead"),
            ("an ordinary day", "tasks=3 original=3 published=3 stored=3 assigned", "own"),
            ("a restart", "tasks=3 original=3 published=3 stored=3", "own read earlier"),
            (
                "a restart, and nothing later",
                "tasks=3 original=3 stored=3 registry=3 found=3",
                "own earlier found=3",
            ),
            ("its tasks were deleted", "published=3 stored=3 assigned found=3", "own ahead found=3"),
            ("its last task was deleted", "tasks=3 original=3 stored=4 assigned found=4", "ahead found=4"),
            ("restored tasks", "tasks=3", "read"),
            ("restored tasks, and nothing later", "tasks=3 registry=3 found=3", "earlier found=3"),
            ("restored tasks, and the look-up is forgotten", "tasks=3 registry=3", "earlier"),
            ("an outdated backup", "tasks=3 registry=5 found=5", "ahead later earlier found=5"),
            ("a backup without tasks", "stored=3 registry=5 found=5", "ahead later earlier found=5"),
            (
                "a snapshot, which keeps the uids",
                "tasks=3 original=3 stored=3 found=5",
                "ahead later earlier found=5",
            ),
            ("the first chart after a restore", "tasks=3 made=6", "own ahead"),
            ("a restored task that was deleted again", "stored=3", "earlier"),
            ("a rebuild from git", "registry=5 found=5", "ahead earlier found=5"),
            ("a renamed Target, whose versions begin again", "registry=0 found=0", "ahead"),
        ] {
            let it = signs(words);
            let found = format!("found={}", it.found_version());
            let answers = [
                (it.is_own(), "own"),
                (it.must_read_registry(), "read"),
                (it.is_ahead_of_tasks(), "ahead"),
                (it.later_chart().is_some(), "later"),
                (it.had_earlier_charts(), "earlier"),
                (it.found_version() > 0, &found),
            ];
            let answers: Vec<_> =
                answers.into_iter().filter_map(|(is_so, word)| is_so.then_some(word)).collect();
            assert_eq!(answers.join(" "), expected, "{event}");
        }
    }

    #[test]
    fn a_restored_task_stays_outdated_while_the_next_chart_is_pending() {
        for (event, words, pending, expected) in [
            ("a restart with a pending chart", "registry=3", [3].as_slice(), false),
            ("a pending chart was withdrawn", "registry=1", &[4], false),
            ("the first chart after a restore", "registry=5", &[6], true),
            ("a restart before that chart is pushed", "registry=6", &[1, 6], true),
        ] {
            assert_eq!(signs(words).has_lost_chart_after(2, pending.iter().copied()), expected, "{event}");
        }
    }

    #[test]
    fn the_status_of_another_writer_has_published_nothing() {
        let status = json!({ "chartURL": "oci://r.example:5000/edge/bootstrap-a:v0.0.3", "writer": "one" });
        let status = serde_json::from_value(status).unwrap();
        assert_eq!(["one", "two"].map(|writer| published(&status, writer)), [Some(3), None]);
    }
}
