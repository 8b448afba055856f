//! Finds out whether HEAD or the recorded commit is the later one.
//!
//! The history alone cannot tell: a clone may be older than the record, or keep a commit that its branch has lost. So the
//! remote's branch decides. If that cannot be asked, the branch counts as the clone has last seen it.

use std::collections::BTreeSet;

use super::guard::Relation;
use super::{Job, Line};
use crate::git::{Branches, Checkout};
use crate::record::{Guard, Record};

/// A branch that the pipeline may follow.
#[derive(Clone, Copy, Debug)]
struct Branch {
    /// Whether it had HEAD when the clone was last fetched, or when the pipeline applied that.
    had_head: bool,
    has_head: bool,
    has_recorded: bool,
}

/// Corrects the relation in the `history` by what the `branches` have.
fn decide(history: Relation, branches: &[Branch]) -> Relation {
    let own = || branches.iter().filter(|it| it.has_head);
    let former = || branches.iter().filter(|it| it.had_head);
    match history {
        Relation::Contains if former().next().is_some() && former().all(|it| !it.has_head) => {
            Relation::Dropped
        }
        Relation::Ancestor if own().next().is_none() || own().any(|it| !it.has_recorded) => Relation::Reset,
        _ => history,
    }
}

async fn in_history(checkout: &Checkout, head: &str, recorded: &str) -> Result<Relation, String> {
    Ok(match checkout.contains(head, recorded).await? {
        Some(true) => Relation::Contains,
        Some(false) if checkout.contains(recorded, head).await? == Some(true) => Relation::Ancestor,
        _ if checkout.is_shallow().await? => Relation::Shallow,
        Some(false) => Relation::Diverged,
        None => Relation::Unknown,
    })
}

/// Returns the branches as the clone knows them. Its own ones stand in if it knows none of the remote.
async fn last_seen(checkout: &Checkout, remote: Option<&str>) -> Result<Branches, String> {
    let seen = checkout.seen_branches(remote).await?;
    if seen.tips.is_empty() { checkout.seen_branches(None).await } else { Ok(seen) }
}

/// Returns the value of [`Guard::branches`] for HEAD.
pub(super) async fn branches(checkout: &Checkout) -> Result<BTreeSet<String>, String> {
    let found = checkout.branches_with_head(checkout.remote().await?.as_deref()).await?;
    Ok(match checkout.branch().await? {
        Some(own) if found.is_empty() || found.contains(&own) => [own].into(),
        _ => found,
    })
}

/// Compares HEAD with the commit of the `record`, if both exist and the result matters.
pub(super) async fn relation(job: &Job<'_>, record: &Record) -> Result<Option<Relation>, String> {
    let guard = record.guard.as_ref();
    let (Some(checkout), Some(head), Some(Guard { commit: Some(recorded), branches: earlier, .. })) =
        (&job.origin.checkout, &job.origin.commit, guard.filter(|_| !job.flags.allow_other_history))
    else {
        return Ok(None);
    };
    let (history, remote) = (in_history(checkout, head, recorded).await?, checkout.remote().await?);
    let may_be_dropped = job.flags.prune && head != recorded && remote.is_some();
    // A repeated job may fetch its commit by the hash, so that no branch of the clone has ever had it.
    let was_applied = may_be_dropped
        && record.runs.iter().any(|it| it.commit.as_ref() == Some(head) && !record.is_by_hand(it));
    let deepens = history == Relation::Shallow || was_applied && history == Relation::Contains;
    // A commit that was never pushed cannot have been dropped. A shallow clone may miss it in the branch's history.
    let former = match &remote {
        Some(remote) if may_be_dropped && (deepens || !checkout.is_shallow().await?) => {
            checkout.branches_with_head(Some(remote)).await?
        }
        _ => BTreeSet::new(),
    };
    if history == Relation::Diverged || history == Relation::Contains && former.is_empty() && !was_applied {
        return Ok(Some(history));
    }
    let answer = match &remote {
        Some(remote) => Some(checkout.fetch(remote, earlier, deepens).await),
        None => None,
    };
    let now = match answer {
        Some(Ok(now)) => now,
        Some(Err(why)) if history != Relation::Contains => {
            (job.say)(Line::Warning(format!(
                "this clone alone must tell which commit is later, because {why}"
            )));
            last_seen(checkout, remote.as_deref()).await?
        }
        _ => last_seen(checkout, remote.as_deref()).await?,
    };
    let mut branches = Vec::new();
    for name in now.followed(checkout.branch().await?.as_ref(), earlier) {
        let has =
            async |commit: &str| checkout.contains(&now.tips[name], commit).await.map(|it| it == Some(true));
        let (has_head, has_recorded) = (has(head).await?, has(recorded).await?);
        branches.push(Branch { had_head: was_applied || former.contains(name), has_head, has_recorded });
    }
    Ok(Some(decide(in_history(checkout, head, recorded).await?, &branches)))
}

#[cfg(test)]
mod tests {
    use Relation::{Ancestor, Contains, Diverged, Dropped, Reset, Unknown};

    use super::*;

    #[test]
    fn a_commit_only_counts_as_later_while_the_branch_has_it() {
        // Each word is a branch. It has HEAD (h), has the recorded commit (r), or had HEAD (f).
        for (history, branches, expected) in [
            (Ancestor, "hr", Ancestor),
            (Ancestor, "hr -", Ancestor),
            (Ancestor, "h", Reset),
            (Ancestor, "h hr", Reset),
            (Ancestor, "f", Reset),
            (Ancestor, "", Reset),
            (Contains, "fhr", Contains),
            (Contains, "r", Contains),
            (Contains, "", Contains),
            (Contains, "fr", Dropped),
            (Contains, "fr hr", Dropped),
            (Contains, "fr fhr", Contains),
            (Diverged, "hr", Diverged),
            (Unknown, "h", Unknown),
        ] {
            let branch = |it: &str| Branch {
                had_head: it.contains('f'),
                has_head: it.contains('h'),
                has_recorded: it.contains('r'),
            };
            let all: Vec<_> = branches.split_whitespace().map(branch).collect();
            assert_eq!(decide(history, &all), expected, "{history:?} {branches}");
        }
    }
}
