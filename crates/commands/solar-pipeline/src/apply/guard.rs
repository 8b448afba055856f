//! Decides whether a run may follow the recorded one.

use super::{Flags, Origin};
use crate::git::short;
use crate::record::{Guard, Set};

/// How HEAD relates to the recorded commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// It is that commit, or a later one.
    Contains,
    /// It is an earlier one.
    Ancestor,
    /// It is an earlier one, but its branch lacks the recorded commit.
    Reset,
    /// It is a later one, but its branch has lost it.
    Dropped,
    /// Neither contains the other.
    Diverged,
    /// The clone has its whole history, but not that commit.
    Unknown,
    /// The clone has too little history to tell.
    Shallow,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum GuardDecision {
    Apply,
    /// The set has a later commit.
    Superseded,
    Refused(Vec<String>),
}

pub(super) fn decide(
    set: &Set,
    guard: Option<&Guard>,
    origin: &Origin,
    relation: Option<Relation>,
    flags: &Flags,
) -> GuardDecision {
    let Some(guard) = guard else { return GuardDecision::Apply };
    let mut refusals = Vec::new();
    if let Some(recorded) = guard.commit.as_deref().map(short) {
        let is_clean = origin.clean_commit().is_some();
        // No commit would describe what runs.
        if !is_clean && !flags.allow_dirty {
            let why = origin.uncommitted.as_ref().map(|file| format!("{file} has uncommitted changes"));
            let why = why.as_deref().unwrap_or("these files are in no git checkout");
            refusals.push(format!(
                "set {set} comes from commit {recorded}, but {why}: commit the files, or add --allow-dirty"
            ));
        }
        // A stale branch would take changes back. After a reset, the job would succeed without effect, or apply a discarded
        // commit. If the clone cannot tell, the recorded commit may be the later one.
        let why = match relation.filter(|_| !flags.allow_other_history) {
            None | Some(Relation::Contains) => None,
            Some(Relation::Ancestor) if is_clean => return GuardDecision::Superseded,
            Some(Relation::Ancestor) => {
                Some("which is later than this checkout: run `git pull`, or add --allow-other-history")
            }
            Some(Relation::Reset) => Some(
                "which the branch of this checkout lacks: if the branch was reset, add --allow-other-history once to take that commit \
                 back. A `git revert` needs no flag",
            ),
            Some(Relation::Dropped) => Some(
                "and HEAD is no longer on its branch, which was reset or rewritten: apply the branch's last commit, or add \
                 --allow-other-history",
            ),
            Some(Relation::Diverged) => Some(
                "and neither that nor HEAD contains the other: merge it, or add --allow-other-history if the history was rewritten",
            ),
            Some(Relation::Unknown) => Some(
                "which this clone lacks: run `git fetch`, or add --allow-other-history if the history was rewritten",
            ),
            Some(Relation::Shallow) => {
                Some("and this shallow clone cannot tell whether HEAD is later: run `git fetch --unshallow`")
            }
        };
        refusals.extend(why.map(|why| format!("set {set} has commit {recorded}, {why}")));
    }
    if flags.prune && !flags.allow_other_source {
        let repositories = [&guard.repository, &origin.repository].map(|it| {
            it.as_ref().map_or_else(
                || "a repository without a remote address".to_owned(),
                |it| format!("the repository {it}"),
            )
        });
        let paths = [&guard.paths, &origin.paths]
            .map(|it| format!("the paths {}", Vec::from_iter(it.clone()).join(", ")));
        // A repository can be renamed, or cloned by another address. Its history shows that it is the same.
        let repositories = (relation != Some(Relation::Contains)).then_some(repositories);
        for [recorded, now] in
            repositories.into_iter().chain([paths]).filter(|[recorded, now]| recorded != now)
        {
            refusals.push(format!(
                "set {set} comes from {recorded}, so --prune with {now} could delete its other objects: leave out --prune, choose \
                 another --name, or add --allow-other-source if the files have moved"
            ));
        }
    }
    if refusals.is_empty() { GuardDecision::Apply } else { GuardDecision::Refused(refusals) }
}

#[cfg(test)]
mod tests {
    use Relation::{Ancestor, Contains, Diverged, Shallow, Unknown};

    use super::*;

    #[test]
    fn only_a_later_clean_commit_from_the_same_source_needs_no_flag() {
        for (relation, words, expected) in [
            (Some(Contains), "prune", "Apply"),
            (Some(Ancestor), "prune moved", "Superseded"),
            (Some(Ancestor), "+history", "Apply"),
            (Some(Ancestor), "dirty +dirty", "git pull"),
            (Some(Relation::Reset), "prune", "if the branch was reset"),
            (Some(Relation::Dropped), "prune", "no longer on its branch"),
            (Some(Diverged), "", "--allow-other-history"),
            (Some(Diverged), "+history", "Apply"),
            (Some(Unknown), "+dirty +source", "--allow-other-history"),
            (Some(Shallow), "", "git fetch --unshallow"),
            (Some(Contains), "dirty", "--allow-dirty"),
            (Some(Contains), "dirty +dirty", "Apply"),
            (None, "", "no git checkout"),
            (None, "unrecorded", "Apply"),
            (None, "unrecorded moved prune", "--allow-other-source"),
            (Some(Contains), "moved forked", "Apply"),
            (Some(Contains), "forked prune", "Apply"),
            (Some(Contains), "moved forked prune", "the paths a"),
            (Some(Unknown), "forked prune +history", "--allow-other-source"),
            (Some(Contains), "moved forked prune +source", "Apply"),
        ] {
            let has = |word| words.split(' ').any(|it| it == word);
            let text = |is_set: bool| is_set.then(|| "a".to_owned());
            let guard = Guard { commit: text(!has("unrecorded")), ..Guard::default() };
            let origin = Origin {
                commit: text(relation.is_some()),
                uncommitted: text(has("dirty")),
                repository: text(has("forked")),
                paths: text(has("moved")).into_iter().collect(),
                ..Origin::default()
            };
            let flags = Flags {
                prune: has("prune"),
                allow_dirty: has("+dirty"),
                allow_other_history: has("+history"),
                allow_other_source: has("+source"),
                ..Flags::default()
            };
            let set = Set { namespace: "fleet".into(), name: "fleet".into() };
            let verdict = format!("{:?}", decide(&set, Some(&guard), &origin, relation, &flags));
            assert!(verdict.contains(expected), "{relation:?} {words}: {verdict}");
        }
    }
}
