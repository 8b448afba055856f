//! A Release without Pods is healthy, but a change that takes all its workloads away is no success: a misspelt value can make a chart
//! render nothing.
//!
//! The status of the Target remembers what each Release had. That costs no write, because one precedes each new bootstrap chart.

use solar_api::names::ALLOW_EMPTY_ANNOTATION;
use solar_api::{RolloutStatus, TargetStatus};

use crate::release::CachedRelease;
use crate::rollout::{Action, was_stable};
use crate::target_report::Contents;

/// What the content in a report is to its Release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Content that may lack workloads, and that later content is compared with. Either the Release has returned to this content, or a
    /// person has allowed it to be empty.
    Baseline,
    /// A revision that was stable earlier, or an open one that a person has allowed.
    Allowed,
    /// Any other open revision.
    Open,
    /// Any other stable revision, or content without stages. A budget or `gate: Rendered` may have let it pass.
    Current,
}

impl Role {
    /// `id` is that of the content, if it is known.
    pub fn of(release: &CachedRelease, id: Option<&str>) -> Self {
        let is_allowed = id.is_some() && release.allowed_empty.as_deref() == id;
        match release.rollout_state().zip(id) {
            Some((state, id)) if id != state.stable => {
                if is_allowed || was_stable(state, id) {
                    Self::Allowed
                } else {
                    Self::Open
                }
            }
            Some((state, _)) if is_return(release, state) => Self::Baseline,
            _ if is_allowed => Self::Baseline,
            _ => Self::Current,
        }
    }

    /// Returns what the content must not have removed.
    fn loss(self, had: Option<Contents>, has: Contents) -> Option<&'static str> {
        match (self, had?, has) {
            (Self::Baseline | Self::Allowed, ..) | (.., Contents::Workloads) => None,
            (_, Contents::Workloads, _) => Some("Deployments, StatefulSets and DaemonSets"),
            (_, Contents::OtherObjects, Contents::Nothing) => Some("objects"),
            _ => None,
        }
    }

    /// Returns what to compare later content with.
    fn next(self, had: Option<Contents>, has: Contents) -> Option<Contents> {
        let is_settled = matches!(self, Self::Baseline | Self::Current) && self.loss(had, has).is_none();
        if is_settled { Some(has) } else { had }
    }
}

/// Returns whether the stable revision had been stable before. An undo with `--now` takes that out of the history.
fn is_return(release: &CachedRelease, state: &RolloutStatus) -> bool {
    let request = release.rollout.as_ref().and_then(|it| it.request.as_ref());
    state.earlier.contains(&state.stable)
        || request.is_some_and(|it| it.action == Action::UndoNow && it.to.as_ref() == Some(&state.stable))
}

pub(super) fn recorded(status: &TargetStatus, unique_name: &str) -> Option<Contents> {
    let lists =
        [(&status.with_workloads, Contents::Workloads), (&status.with_objects, Contents::OtherObjects)];
    lists
        .into_iter()
        .find(|(names, _)| names.binary_search_by(|it| (**it).cmp(unique_name)).is_ok())
        .map(|it| it.1)
}

/// Returns why the content `id` of `release` has failed, if it `has` too little on the Target with this `status`.
pub(super) fn failure(
    status: &TargetStatus,
    release: &CachedRelease,
    unique_name: &str,
    id: &str,
    has: Contents,
) -> Option<String> {
    let (lost, name) =
        (Role::of(release, Some(id)).loss(recorded(status, unique_name), has)?, &release.meta.name);
    Some(format!(
        "Revision {id} has removed all {lost} of Release {name}: check its values. If that is intended, run `kubectl annotate \
         release {} -n {} --overwrite {ALLOW_EMPTY_ANNOTATION}={id}`",
        name.name, name.namespace
    ))
}

/// Updates what `status` remembers. `workloads` are the unique names in the last bootstrap chart, each with what a report shows.
pub(super) fn record<'a>(
    status: &mut TargetStatus,
    workloads: impl Iterator<Item = (&'a str, Option<(Role, Contents)>)>,
) {
    let (mut with_workloads, mut with_objects) = (Vec::new(), Vec::new());
    for (name, seen) in workloads {
        let had = recorded(status, name);
        match seen.map_or(had, |(role, has)| role.next(had, has)) {
            Some(Contents::Workloads) => with_workloads.push(name.to_owned()),
            Some(Contents::OtherObjects) => with_objects.push(name.to_owned()),
            Some(Contents::NoWorkloads | Contents::Nothing) | None => {}
        }
    }
    with_workloads.sort();
    with_objects.sort();
    (status.with_workloads, status.with_objects) = (with_workloads, with_objects);
}

/// Returns `stored` with the records of `new`, if those only add names. They can wait for the next write.
pub(super) fn with_additions(mut stored: TargetStatus, new: &TargetStatus) -> TargetStatus {
    for (old, new) in
        [(&mut stored.with_workloads, &new.with_workloads), (&mut stored.with_objects, &new.with_objects)]
    {
        if old.len() < new.len() && old.iter().all(|name| new.binary_search(name).is_ok()) {
            old.clone_from(new);
        }
    }
    stored
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Follows reports such as `old:Workloads`. Returns `x` for each failure, `w` for each write, and `.` otherwise.
    fn story(has_stages: bool, reports: &str) -> String {
        let state = json!({ "phase": "Staged", "revision": "new", "stable": "old", "previous": "older" });
        let release = json!({
            "metadata": { "namespace": "n", "name": "web", "annotations": { ALLOW_EMPTY_ANNOTATION: "meant" } },
            "spec": { "componentVersionRef": { "name": "web" }, "rollout": has_stages.then(|| json!({})) },
            "status": { "rollout": state },
        });
        let release = CachedRelease::from(&serde_json::from_value::<solar_api::Release>(release).unwrap());
        let mut status = TargetStatus::default();
        let follow = |report: &str| {
            let ((id, word), stored) = (report.split_once(':').unwrap(), status.clone());
            let has = Contents::parse(word);
            record(&mut status, [("web", has.map(|it| (Role::of(&release, Some(id)), it)))].into_iter());
            match has.and_then(|has| failure(&stored, &release, "web", id, has)) {
                Some(_) => 'x',
                None if with_additions(stored, &status) == status => '.',
                None => 'w',
            }
        };
        reports.split(' ').map(follow).collect()
    }

    #[test]
    fn a_change_that_removes_all_workloads_fails_unless_it_is_meant_or_was_stable() {
        for (reports, staged, unstaged) in [
            ("old:Workloads new:Workloads", "..", ".."),
            ("old:Workloads new: new:OtherObjects new:NoWorkloads next:Nothing", "..xxx", "..xxx"),
            ("old:OtherObjects new:Nothing", ".x", ".x"),
            ("old:OtherObjects new:NoWorkloads", "..", ".w"),
            ("old:NoWorkloads new:Nothing", "..", ".."),
            ("old: new:Nothing", "..", ".."),
            ("old:Workloads new:OfALaterAgent", "..", ".."),
            ("old:Nothing new:Workloads next:Nothing", "...", "..x"),
            ("old:Workloads meant:Nothing next:Nothing", "..x", ".w."),
            ("old:Workloads older:Nothing", "..", ".x"),
            ("old:Workloads old:Nothing", ".x", ".x"),
        ] {
            assert_eq!([true, false].map(|it| story(it, reports)), [staged, unstaged], "{reports}");
        }
    }
}
