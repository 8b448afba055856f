//! What `wait` asks the checkout and its remote about the record.

use crate::git::{Checkout, Edit};
use crate::record::{Guard, Record, Run};

/// Fetches the set's commit if the clone is older than that. Without the remote, the clone decides alone.
pub(super) async fn fetch_later(checkout: &Checkout, record: &Record) -> Result<(), String> {
    if let Some(Guard { commit: Some(commit), branches, .. }) = &record.guard
        && checkout.resolve(commit).await?.is_none()
        && let Some(remote) = checkout.remote().await?
    {
        drop(checkout.fetch(&remote, branches, false).await);
    }
    Ok(())
}

/// Returns whether the uncommitted file of `run` is uncommitted here, too. Any tracked file counts for a run that names none.
pub(super) async fn has_edits_of(checkout: &Checkout, run: &Run) -> Result<bool, String> {
    let file = run.uncommitted.as_ref().map(|it| checkout.top.join(it));
    let counts = |edit: &Edit| file.as_ref().map_or(edit.committed.is_some(), |it| *it == edit.path);
    Ok(checkout.find_edit(&counts).await?.is_some())
}

/// Returns whether the set has moved on from `commit`, although its branch ends there. Says no if the remote cannot be asked.
pub(super) async fn is_reset_to(checkout: &Checkout, record: &Record, commit: &str) -> Result<bool, String> {
    let Some(Guard { commit: Some(recorded), branches, .. }) = &record.guard else { return Ok(false) };
    let last_run = |commit: &str| record.runs.iter().rposition(|it| it.commit.as_deref() == Some(commit));
    if branches.is_empty() || last_run(recorded) <= last_run(commit) {
        return Ok(false);
    }
    let now = match checkout.remote().await? {
        Some(remote) => checkout.present_branches(&remote).await.unwrap_or_default(),
        None => checkout.seen_branches(None).await?,
    };
    Ok(branches.iter().any(|it| now.tips.get(it).is_some_and(|tip| tip == commit)))
}

/// Returns the last commit of the set if it comes after `commit`, and has all files of that as they were before.
pub(super) async fn reverter(
    checkout: &Checkout,
    record: &Record,
    commit: &str,
) -> Result<Option<String>, String> {
    let Some(last) = record.last_commit().filter(|it| *it != commit) else { return Ok(None) };
    let Some(parent) = checkout.resolve(&format!("{commit}^")).await? else { return Ok(None) };
    if checkout.contains(last, commit).await? != Some(true) {
        return Ok(None);
    }
    let (own, since) =
        (checkout.changed_files(&parent, commit).await?, checkout.changed_files(&parent, last).await?);
    Ok((!own.is_empty() && own.is_disjoint(&since)).then(|| last.to_owned()))
}
