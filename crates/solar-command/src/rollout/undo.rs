//! `rollout undo`: withdraws a revision, and sets the Release back unless another manager owns its content.

use serde_json::json;
use solar_api::{
    ChartSource, ComponentVersion, Release, ReleaseRevision, ReleaseRevisionSpec, ReleaseSpec, RolloutPhase,
    RolloutStatus,
};
use solar_core::discovery::{self, Range};
use solar_core::object::ObjectName;
use solar_core::rollout::{self, Action};

use super::{Edit, Subject, get, stored};

/// Returns the manager that applies the content of `release` on the server. It could not remove a value that an edit adds.
fn applier(release: &Release) -> Option<&str> {
    let mut applied = release
        .metadata
        .managed_fields
        .iter()
        .flatten()
        .filter(|it| it.operation.as_deref() == Some("Apply"));
    let owner = applied.find(|it| {
        let fields = it.fields_v1.as_ref().and_then(|fields| fields.0["f:spec"].as_object());
        fields.is_some_and(|fields| fields.keys().any(|field| field != "f:rollout"))
    });
    owner?.manager.as_deref()
}

/// Returns the revision to return to. `is_complete` says that the spec has the stable revision, and all Targets, too.
fn destination<'a>(
    state: &'a RolloutStatus,
    is_complete: bool,
    to: Option<&'a str>,
    now: bool,
) -> Result<&'a str, String> {
    let earlier = if is_complete { state.previous.as_deref() } else { Some(&*state.stable) };
    let id = to.or(earlier).ok_or("it has no earlier revision")?;
    if now && !rollout::was_stable(state, id) {
        return Err(format!("--now needs a revision that has been stable, and {id} is not known as one"));
    }
    if now && to.is_none() && rollout::withdrawal(state, id).is_some() {
        return Err(format!(
            "its previous revision {id} was withdrawn later: to send it to all Targets anyway, add --to-revision {id}"
        ));
    }
    let is_untouched = |revision: &str| revision != id && revision != state.revision;
    if to.is_none() && state.revisions.iter().any(|it| is_untouched(&it.revision)) {
        let counts: Vec<_> =
            state.revisions.iter().map(|it| format!("{} on {}", it.revision, targets(it.targets))).collect();
        return Err(format!(
            "a return to revision {id} would change Targets that revision {} never reached. It has {}: choose one with \
             --to-revision",
            state.revision,
            counts.join(", ")
        ));
    }
    Ok(id)
}

/// Returns how many Targets a rollout of `id` changes, not counting a return from the `withdrawn` revision. A Target may
/// have no revision yet, as after a takeover.
fn to_change(state: &RolloutStatus, id: &str, withdrawn: Option<&str>) -> i32 {
    let with_revision: i32 = state.revisions.iter().map(|it| it.targets).sum();
    let all = with_revision.max(state.stages.iter().map(|it| it.total).sum());
    let unchanged = state.revisions.iter().map(|it| match &*it.revision {
        revision if revision == id => it.targets - it.pending.unwrap_or_default(),
        revision if Some(revision) == withdrawn => it.targets,
        _ => 0,
    });
    all - unchanged.sum::<i32>()
}

fn targets(count: i32) -> String {
    match count {
        0 => "no Target".to_owned(),
        1 => "1 Target".to_owned(),
        _ => format!("{count} Targets"),
    }
}

impl Subject<'_> {
    pub(super) async fn undo(&self, to: Option<&str>, now: bool) -> Result<Edit, String> {
        let (state, name) = (self.state()?, &self.name);
        if state.stable.is_empty() && to.is_none() && !now {
            let undone = &state.revision;
            let effect = format!(
                "Revision {undone} is withdrawn, and reaches no further Target. No revision has been stable, so the Targets \
                 that have it keep it: unbind them to uninstall it."
            );
            return Ok(Edit::new([self.request(Action::Undo, undone, None)], effect));
        }
        let is_complete = self.condition().is_some_and(|it| it.status == "True");
        let id = destination(state, is_complete, to, now)
            .map_err(|why| format!("Release {name} stays as it is: {why}"))?;
        let revision = stored(self.client, name, id).await?;
        let (undone, manager) = (&state.revision, applier(&self.release));
        let withdraws = undone != id && (now || state.phase == RolloutPhase::Staged);
        let mut spec = match manager {
            Some(manager) if !withdraws => {
                return Err(format!(
                    "{manager} applies Release {name}, and there is nothing to withdraw: revert the commit"
                ));
            }
            Some(_) => self.release.spec.clone(),
            None => self.set_back(id, &revision).await?,
        };
        // A range skips a withdrawn version by itself, so it can go on following newer ones.
        let range = self.release.spec.chart.as_ref().filter(|own| {
            let is_same = spec.chart.as_ref().is_some_and(|it| (&it.url, &it.name) == (&own.url, &own.name));
            let admits = |it: &ChartSource| {
                Range::parse(&own.version)
                    .ok()
                    .zip(discovery::version(&it.version))
                    .is_some_and(|(range, it)| range.contains(&it))
            };
            is_same && spec.chart.as_ref().is_some_and(admits)
        });
        let current =
            self.release.status.as_ref().and_then(|it| it.chart.as_ref()).map(|it| &it.component_version);
        let has_other_version = current.is_some_and(|it| *it != revision.component_version_ref.name);
        if range.is_some()
            && (!has_other_version
                || withdraws && id == state.stable && self.has_introduced_version(state).await)
        {
            spec.chart = range.cloned();
        }
        if spec == self.release.spec
            && manager.is_none()
            && !(withdraws && spec.chart.is_some())
            && (!now || id == state.stable)
        {
            return Ok(Edit::new([], format!("Release {name} already has revision {id}.")));
        }
        if let Some(rollout) = spec.rollout.as_mut().filter(|_| undone != id) {
            rollout.approvals.retain(|approval| approval.revision != *undone);
            rollout.skips.retain(|skip| skip.revision != *undone);
        }
        let edit =
            if manager.is_some() { ("/spec/rollout", json!(spec.rollout)) } else { ("/spec", json!(spec)) };
        let request = self.request(if now { Action::UndoNow } else { Action::Undo }, undone, Some(id));
        let edits = (spec != self.release.spec)
            .then_some(edit)
            .into_iter()
            .chain((withdraws || now).then_some(request));

        let count = |counts: &dyn Fn(&str) -> bool| {
            targets(state.revisions.iter().filter(|it| counts(&it.revision)).map(|it| it.targets).sum())
        };
        let mut said = Vec::new();
        if withdraws && rollout::withdrawal(state, undone).is_none() {
            said.push(format!("Revision {undone} is withdrawn from {}.", count(&|it| it == undone)));
        }
        let is_proven = rollout::was_stable(state, id);
        if withdraws && !is_proven && !state.stable.is_empty() {
            let stable = &state.stable;
            said.push(format!(
                "They get revision {id} where it has passed their stage, and otherwise revision {stable}."
            ));
        }
        let others = targets(to_change(state, id, (withdraws && is_proven).then_some(undone)));
        said.push(match manager {
            Some(manager) => format!("{manager} applies Release {name}, so its content stays: revert the commit."),
            None if has_other_version && spec.chart == self.release.spec.chart && !now => {
                format!("Release {name} skips that version of its chart, and follows the next one.")
            }
            None if withdraws && spec.chart.is_some() && spec == self.release.spec && !now => {
                format!("The spec of Release {name} is as it was, so it stays.")
            }
            None if rollout::withdrawal(state, id).is_some() && !now => {
                format!("Release {name} is set to revision {id}, which was withdrawn: `rollout resume` rolls it out.")
            }
            None if now || id == state.stable => {
                format!("Release {name} is set to revision {id}. That changes {}, without stages.", count(&|it| it != id))
            }
            None => format!("Release {name} is set to revision {id}. It goes through the stages, which changes {others}."),
        });
        Ok(Edit::new(edits, said.join(" ")).returning_to(id))
    }

    /// Returns whether the open revision is known to be the first with its version. Only then is that withdrawn with it.
    async fn has_introduced_version(&self, state: &RolloutStatus) -> bool {
        let selector = format!("spec.releaseRef.name={}", self.name.name);
        let Ok(all) = self.list::<ReleaseRevision>(&self.name.namespace, &selector).await else {
            return false;
        };
        let id =
            |it: &ReleaseRevision| rollout::id_in(it.metadata.name.as_deref().unwrap_or_default()).to_owned();
        let version = |it: &ReleaseRevision| it.spec.chart.as_ref().map(|chart| chart.version.clone());
        let (open, others): (Vec<_>, Vec<_>) = all.iter().partition(|it| id(it) == state.revision);
        let mut valid = others.into_iter().filter(|it| rollout::withdrawal(state, &id(it)).is_none());
        open.first().is_some_and(|open| !valid.any(|it| version(it) == version(open)))
    }

    /// Returns the spec with the content of the revision `id`.
    async fn set_back(&self, id: &str, revision: &ReleaseRevisionSpec) -> Result<ReleaseSpec, String> {
        let (name, spec) = (&self.name, revision.release(self.release.spec.clone()));
        let version = ObjectName::referred(&spec.component_version_ref, &name.namespace);
        let current = get::<ComponentVersion>(self.client, &version).await?;
        // The versions of `spec.chart` belong to the controller, which edits one when it moves its copy.
        if spec.chart.is_none()
            && rollout::id_of_spec(
                &name.namespace,
                &ReleaseRevisionSpec::of(&name.name, &spec, &current.spec),
            ) != id
        {
            return Err(format!(
                "ComponentVersion {version} was edited since revision {id}: set it back to what ReleaseRevision {} contains",
                rollout::name(name, id)
            ));
        }
        Ok(if spec.chart.is_some() {
            ReleaseSpec { component_version_ref: Default::default(), ..spec }
        } else {
            spec
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undo_only_guesses_a_revision_that_changes_no_untouched_target() {
        for (revisions, to, now, expected) in [
            (&["open", "stable"][..], None, false, Ok("stable")),
            (&["open", "other"], None, false, Err("open on 1 Target, other on 1 Target")),
            (&["open", "other"], Some("other"), false, Ok("other")),
            (&["open", "other"], Some("other"), true, Err("--now needs")),
            (&["open", "stable"], Some("oldest"), true, Ok("oldest")),
        ] {
            let revisions: Vec<_> =
                revisions.iter().map(|id| json!({ "revision": id, "targets": 1 })).collect();
            let state = json!({
                "phase": "Staged", "revision": "open", "stable": "stable", "earlier": ["oldest"], "revisions": revisions,
            });
            let state = serde_json::from_value(state).unwrap();
            match (destination(&state, false, to, now), expected) {
                (Err(said), Err(part)) => assert!(said.contains(part), "{said}"),
                (found, expected) => assert_eq!(found.ok(), expected.ok()),
            }
        }
    }

    #[test]
    fn a_withdrawn_revision_only_skips_the_stages_if_it_is_named() {
        let state = json!({
            "phase": "Complete", "revision": "new", "stable": "new", "previous": "old", "withdrawn": [{ "revision": "old" }],
        });
        let state = serde_json::from_value(state).unwrap();
        for (to, now, is_allowed) in [(None, true, false), (Some("old"), true, true), (None, false, true)] {
            assert_eq!(destination(&state, true, to, now).is_ok(), is_allowed, "{to:?} {now}");
        }
    }

    #[test]
    fn only_a_manager_that_applies_the_content_keeps_it_from_an_undo() {
        for (operation, field, expected) in
            [("Apply", "f:values", Some("git")), ("Apply", "f:rollout", None), ("Update", "f:values", None)]
        {
            let mut release = Release::new("web", ReleaseSpec::default());
            let entry =
                json!({ "manager": "git", "operation": operation, "fieldsV1": { "f:spec": { field: {} } } });
            release.metadata.managed_fields = serde_json::from_value(json!([entry])).unwrap();
            assert_eq!(applier(&release), expected, "{operation} {field}");
        }
    }

    #[test]
    fn targets_without_a_revision_count_as_changed() {
        for (revisions, withdrawn, expected) in [
            (json!([]), None, 5),
            (json!([{ "revision": "a", "targets": 1, "pending": 1 }]), None, 5),
            (json!([{ "revision": "a", "targets": 2 }, { "revision": "b", "targets": 3 }]), None, 3),
            (json!([{ "revision": "a", "targets": 2 }, { "revision": "b", "targets": 3 }]), Some("b"), 0),
        ] {
            let state = RolloutStatus {
                revisions: serde_json::from_value(revisions).unwrap(),
                stages: vec![solar_api::StageStatus { total: 5, ..Default::default() }],
                ..RolloutStatus::default()
            };
            assert_eq!(to_change(&state, "a", withdrawn), expected, "{:?}", state.revisions);
        }
    }
}
