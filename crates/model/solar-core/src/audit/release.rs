//! The lines about one Release. They follow from the step between two statuses, and are logged before the new one is written.
//! So a restart may repeat a line, but loses none.

use serde::{Deserialize, Serialize};
use solar_api::ReleaseStatus;

use super::{Line, Subject};
use crate::release::{CachedRelease, Milestone};
use crate::rollout;
use crate::store::cache::Cache;

/// The value of the annotation in which a command names its user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderedBy {
    /// `Pause`, `Resume` or `Undo`.
    pub order: Subject,
    /// The generation of the Release before the command.
    pub generation: i64,
    /// The user.
    pub by: String,
}

impl OrderedBy {
    /// Returns the user, if the command has given `order` since the status `old`. The annotation outlasts later edits by others.
    pub(crate) fn author(&self, order: Subject, old: &ReleaseStatus) -> Option<&str> {
        (self.order == order && Some(self.generation) >= old.observed_generation).then_some(&self.by)
    }
}

/// Returns the lines for the step from `old` to `new`.
pub(crate) fn of_release(
    cache: &Cache,
    release: &CachedRelease,
    old: &ReleaseStatus,
    new: &ReleaseStatus,
) -> Vec<Line> {
    let (name, current) = (&release.meta.name, Milestone::all(new).pop());
    let earlier = Milestone::all(old).pop().map(|it| it.revision);
    let begun = current.iter().filter(|it| Some(&it.revision) != earlier.as_ref());
    let begun =
        begun.map(|it| Line { subject: Subject::Revision, revision: it.revision.clone(), ..Line::default() });
    let passes = new.passes.iter().filter(|it| !old.passes.contains(it)).map(|it| Line {
        subject: Subject::Pass,
        revision: it.revision.clone(),
        stage: it.stage.clone(),
        ..Line::default()
    });
    let complete = |line: Line| {
        let stored = rollout::find(cache, &rollout::name(name, &line.revision));
        let stored = stored.map(|it| (it.commit.as_deref().unwrap_or_default(), it.plain_version()));
        // Without stages, no revision is stored.
        let own =
            current.as_ref().filter(|it| it.revision == line.revision).map(|it| (&*it.commit, &*it.version));
        let (commit, version) = stored.or(own).unwrap_or_default();
        Line { release: name.to_string(), commit: commit.to_owned(), version: version.to_owned(), ..line }
    };
    rollout::steered(release.rollout.as_deref(), old, new)
        .into_iter()
        .chain(begun)
        .chain(passes)
        .map(complete)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_annotation_names_the_author_of_its_own_order_only() {
        let paused = OrderedBy { order: Subject::Pause, generation: 5, by: "ops".to_owned() };
        for (order, observed, expected) in [
            (Subject::Pause, 4, Some("ops")),
            (Subject::Pause, 5, Some("ops")),
            (Subject::Pause, 6, None),
            (Subject::Resume, 5, None),
        ] {
            let old = ReleaseStatus { observed_generation: Some(observed), ..Default::default() };
            assert_eq!(paused.author(order, &old), expected, "{order:?} {observed}");
        }
    }
}
