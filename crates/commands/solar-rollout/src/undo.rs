//! `rollout undo`: withdraws a revision, and sets the Release back unless another manager owns its content.

use kube::ResourceExt as _;
use serde_json::{Value, json};
use solar_api::names::{APPLIED_ANNOTATION, RANGE_ANNOTATION};
use solar_api::{
    ChartSource, ComponentVersion, ObjectReference, Release, ReleaseRevision, ReleaseRevisionSpec,
    ReleaseSpec, RolloutPhase, RolloutStatus,
};
use solar_cluster::get_named;
use solar_core::naming::object::ObjectName;
use solar_core::rollout::{self, Action, Request};

use super::{Edit, Subject, range, stored};
use crate::diff::{self, Difference};

/// The field manager of `apply`, and what users call it.
const APPLY_MANAGER: &str = "solar-apply";
const PIPELINE: &str = "Your pipeline (`solar-controller apply`)";

/// Returns the manager that applies the content of `release` on the server. It could not remove a value that an edit adds.
fn applier(release: &Release) -> Option<&str> {
    // A restored backup may lack `managedFields`.
    if release.annotations().contains_key(APPLIED_ANNOTATION) {
        return Some(PIPELINE);
    }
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
    owner?.manager.as_deref().map(|it| if it == APPLY_MANAGER { PIPELINE } else { it })
}

/// Says how to take back a change that no undo reaches.
pub(super) fn revert(release: &Release) -> &'static str {
    if applier(release).is_some() { "revert the edit in git" } else { "revert the edit" }
}

/// Returns why an undo to `id` that changes nothing is no success. It is one if the user has named that revision, or another undo
/// has come first, unless the revision fails.
fn futility(state: &RolloutStatus, id: &str, is_named: bool) -> Option<String> {
    if state.revision != id || state.stall.is_none() && (is_named || !state.withdrawn.is_empty()) {
        return None;
    }
    let other = match state.previous.as_ref().filter(|it| *it != id) {
        Some(previous) => format!(", or run it with --to-revision {previous}"),
        None => String::new(),
    };
    Some(format!(
        "it already has revision {id}, so this undo repairs nothing: revert the edit that caused the fault{other}"
    ))
}

/// Returns the revision to return to. `is_complete` says that the spec has the stable revision, and all Targets, too.
fn destination<'a>(
    state: &'a RolloutStatus,
    is_complete: bool,
    to: Option<&'a str>,
    now: bool,
) -> Result<&'a str, String> {
    let earlier = if is_complete { state.previous.as_deref() } else { Some(&*state.stable) };
    let id =
        to.or(earlier.filter(|it| !it.is_empty())).ok_or("it has no earlier revision: revert the edit")?;
    if now && !rollout::was_stable(state, id) {
        return Err(format!("--now needs a revision that has been stable, and {id} is not known as one"));
    }
    if now && to.is_none() && rollout::withdrawal(state, id).is_some() {
        return Err(format!(
            "its previous revision {id} was withdrawn later: to send it to all Targets anyway, add --to-revision {id}"
        ));
    }
    // A Target with an earlier stable revision, such as a suspended one, gets the stable one with or without the undo.
    let is_late = |revision: &str| id == state.stable && rollout::was_stable(state, revision);
    let is_untouched = |revision: &str| revision != id && revision != state.revision && !is_late(revision);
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

/// Returns the open revision if the `last` request has gone back to it, and a second undo is to finish that `now`. It must not take
/// the first one back, as when two people react to one incident.
fn undo_under_way<'a>(
    state: &'a RolloutStatus,
    last: Option<&Request>,
    now: bool,
) -> Result<Option<&'a str>, String> {
    let RolloutStatus { revision, stable, .. } = state;
    let is_undo = last.is_some_and(|it| {
        it.action == Action::Undo && it.revision == *stable && it.to.as_ref() == Some(revision)
    });
    match (is_undo && state.phase == RolloutPhase::Staged, now) {
        (false, _) => Ok(None),
        (true, true) => Ok(Some(revision)),
        (true, false) => Err(format!(
            "an undo to revision {revision} is under way. To finish it at once, add --now. To take it back, add --to-revision {stable}"
        )),
    }
}

/// Returns the open revision if it reverts the stable one, so that `--now` is to finish it. Fails where the command could mean two
/// revisions, because a wrong guess would reach all Targets.
fn revert_under_way<'a>(state: &'a RolloutStatus, last: Option<&Request>) -> Result<Option<&'a str>, String> {
    let RolloutStatus { revision, stable, previous, .. } = state;
    let is_repeated = last.is_some_and(|it| {
        it.action == Action::UndoNow && it.revision == *revision && it.to.as_ref() == Some(stable)
    });
    if revision == stable || is_repeated {
        return Ok(None);
    }
    if rollout::was_stable(state, revision) {
        // If the stable revision was a return itself, the open one may be the fault that it has repaired.
        let is_doubtful = state.earlier.contains(stable)
            || state.stall.is_some()
            || rollout::withdrawal(state, revision).is_some();
        if previous.as_ref() == Some(revision) && !is_doubtful {
            return Ok(Some(revision));
        }
        return Err(format!(
            "it is returning from revision {stable} to the earlier revision {revision}. To finish that at once, add \
             --to-revision {revision}. To take it back, add --to-revision {stable}"
        ));
    }
    match previous {
        Some(previous) if state.revisions.iter().all(|it| it.revision == *stable) => Err(format!(
            "no Target has revision {revision}, so --now would change none. To take the stable revision {stable} back, add \
             --to-revision {previous}. To withdraw only revision {revision}, leave out --now"
        )),
        _ => Ok(None),
    }
}

/// Returns how many Targets a rollout of `id` changes, not counting a return from the `withdrawn` revision. A Target may
/// have no revision yet, as after a succession.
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

/// Returns what a return from the revision `undone` to `earlier` changes. The version of a chart stands for its files.
fn taken_back(
    namespace: &str,
    undone: &ReleaseRevisionSpec,
    earlier: &ReleaseRevisionSpec,
) -> Vec<Difference> {
    let [before, after] = [undone, earlier].map(|it| diff::of_revision(namespace, it));
    let mut all = diff::differences(Some(&before), &after);
    if undone.chart != earlier.chart && earlier.chart.is_some() {
        all.retain(|it| !it.path.starts_with("component") && !it.path.starts_with("resources."));
    }
    all
}

/// Returns the same `revision` with the `defaults` of the `live` spec. They also limit uninstalls and guard the stages, which an undo
/// must not end. So it only opts out of the default that is content.
fn keeping_guards(mut revision: ReleaseRevisionSpec, live: &ReleaseSpec) -> ReleaseRevisionSpec {
    // The API server refuses `defaults` without a namespace.
    let has_namespace = revision.target_namespace.as_ref().is_some_and(|it| !it.is_empty());
    if live.defaults.is_some() && (revision.defaults.is_some() || has_namespace) {
        if revision.defaults.is_none() {
            revision.settings.helm.keep.get_or_insert_default();
        }
        revision.defaults = live.defaults;
    }
    revision
}

/// Returns the id that `revision` has without its edits of Targets.
fn content_id(release: &ObjectName, revision: &ReleaseRevisionSpec) -> String {
    rollout::id_of_spec(&release.namespace, &ReleaseRevisionSpec { target_edits: None, ..revision.clone() })
}

/// The stored revisions of a Release. An account that may not list them gets none.
struct Revisions(Vec<ReleaseRevision>);

impl Revisions {
    fn find(&self, id: &str) -> Option<&ReleaseRevision> {
        self.0.iter().find(|it| rollout::id_in(it.metadata.name.as_deref().unwrap_or_default()) == id)
    }

    /// Returns the versions that must be withdrawn, so that the range of `own` chooses that of `wanted`.
    fn rivals(
        &self,
        own: Option<&ChartSource>,
        wanted: Option<&ChartSource>,
        chosen: Option<&str>,
    ) -> Vec<String> {
        let Some((own, wanted)) = own.zip(wanted).filter(|(own, wanted)| range::is_same_chart(own, wanted))
        else {
            return Vec::new();
        };
        let charts = self.0.iter().filter_map(|it| it.spec.chart.as_ref());
        let tried = charts.filter(|it| range::is_same_chart(it, own)).map(|it| &*it.version);
        range::rivals(&own.version, &wanted.version, tried.chain(chosen))
    }
}

/// Returns a sentence about the `versions` that an undo withdraws.
fn withdrawn_versions(versions: &[String], chart: Option<&ChartSource>) -> Option<String> {
    let (range, all) = (&chart?.version, versions.join(", "));
    let subject = match versions.len() {
        0 => return None,
        1 => format!("Version {all} is"),
        _ => format!("Versions {all} are"),
    };
    Some(format!("{subject} withdrawn, and later versions in {range} still arrive."))
}

impl Subject<'_> {
    pub(super) async fn undo(&self, to: Option<&str>, now: bool) -> Result<Edit, String> {
        let (state, name) = (self.state()?, &self.name);
        if state.stable.is_empty() && to.is_none() && !now {
            let undone = &state.revision;
            let effect = format!(
                "Revision {undone} is withdrawn, and reaches no further Target. No revision has been stable, so the Targets \
                 that have it keep it: to repair them, revert the commit or correct the Release."
            );
            return Ok(Edit::new([self.request(Action::Undo, undone, None, Vec::new())], effect));
        }
        let is_complete = match self.condition() {
            Some(condition) => condition.status == "True",
            // The edit that the controller has yet to see may leave the revision as it is.
            None => {
                state.phase == RolloutPhase::Complete && self.wanted().await.as_ref() == Some(&state.revision)
            }
        };
        let last = rollout::CachedRollout::of(&self.release).and_then(|it| it.request);
        let reverted = if to.is_none() && now { self.reverted_edits().await } else { None };
        let to = match to.or(reverted) {
            None => undo_under_way(state, last.as_ref(), now)
                .and_then(
                    |it| if now && it.is_none() { revert_under_way(state, last.as_ref()) } else { Ok(it) },
                )
                .map_err(|why| format!("Release {name} stays as it is: {why}"))?,
            named => named,
        };
        let id = destination(state, is_complete, to, now)
            .map_err(|why| format!("Release {name} stays as it is: {why}"))?;
        let (revision, all) = (stored(self.client, name, id).await?, self.revisions().await);
        let revision = keeping_guards(revision, &self.release.spec);
        let (undone, manager) = (&state.revision, applier(&self.release));
        let withdraws = undone != id && (now || state.phase == RolloutPhase::Staged);
        let mut spec = match manager {
            Some(_) => self.release.spec.clone(),
            None => self.set_back(id, &revision, &all, withdraws).await?,
        };
        let versions =
            all.rivals(spec.chart.as_ref(), revision.chart.as_ref(), self.version_of(spec.chart.as_ref()));
        let has_other_version = !versions.is_empty() && undone != id
            || self
                .version_of(spec.chart.as_ref())
                .zip(revision.chart.as_ref())
                .is_some_and(|(chosen, wanted)| chosen != wanted.version && manager.is_none());
        let is_requested = withdraws || now || has_other_version || undone != id || !versions.is_empty();
        let replaces_stable = now && id != state.stable;
        if let Some(manager) = manager.filter(|_| !withdraws && !has_other_version && !replaces_stable) {
            let is_possible = undone != id && destination(state, is_complete, to, true).is_ok();
            let faster = if is_possible {
                ". If that is too slow, add --now to send the earlier revision to all Targets first"
            } else {
                ""
            };
            return Err(format!(
                "{manager} applies Release {name}, and there is nothing to withdraw: revert the commit{faster}"
            ));
        }
        let is_for_edits = state.target_edits.is_some() && undone != id;
        let has_effect = withdraws && (spec.chart.is_some() || manager.is_some() || is_for_edits)
            || has_other_version
            || replaces_stable;
        if spec == self.release.spec && !has_effect && is_for_edits {
            return Err(format!(
                "Release {name} stays as it is: revision {undone} has only brought edits of Targets. Take those back on the Targets, or \
                 add --now to give all of them their earlier values first"
            ));
        }
        if spec == self.release.spec && !has_effect {
            return self.without_change(id, to.is_some());
        }
        let keeps_spec = spec == self.release.spec;
        if undone != id {
            forget_orders(&mut spec, undone);
        }

        let mut said = Self::of_withdrawal(state, id, withdraws);
        let count = targets(state.revisions.iter().filter(|it| it.revision != id).map(|it| it.targets).sum());
        let others =
            targets(to_change(state, id, (withdraws && rollout::was_stable(state, id)).then_some(undone)));
        let taken_back =
            all.find(undone).map(|it| taken_back(&name.namespace, &it.spec, &revision)).unwrap_or_default();
        let is_only_version = !versions.is_empty() && taken_back.iter().all(|it| it.path == "chart.version");
        said.push(match manager.filter(|_| !is_only_version && undone != id) {
            _ if is_for_edits && keeps_spec && taken_back.is_empty() => {
                "The Targets keep their labels and userdata, so correct those. They start no rollout until another edit, or `rollout resume`."
                    .to_owned()
            }
            Some(manager) => format!("{manager} applies Release {name}, so its content stays: revert the commit."),
            None if withdraws && keeps_spec && id == state.stable && !now => {
                format!("The spec of Release {name} is as it was, so it stays.")
            }
            None if rollout::withdrawal(state, id).is_some() && !now => {
                format!("Release {name} is set to revision {id}, which was withdrawn: `rollout resume` rolls it out.")
            }
            None if now || id == state.stable => {
                format!("Release {name} is set to revision {id}. That changes {count}, without stages.")
            }
            None => format!("Release {name} is set to revision {id}. It goes through the stages, which changes {others}."),
        });
        let ranges = self
            .release
            .spec
            .chart
            .as_ref()
            .zip(spec.chart.as_ref())
            .map(|(old, new)| (&old.version, &new.version));
        if let Some((old, new)) = ranges.filter(|(old, new)| old != new) {
            said.push(format!("Its spec.chart.version changes from {old} to {new}."));
        }
        said.extend(withdrawn_versions(&versions, spec.chart.as_ref()));

        let action = if now { Action::UndoNow } else { Action::Undo };
        // Content that passes the stages again has the id that it has without edits of Targets.
        let goal = if now || withdraws || revision.target_edits.is_none() {
            id.to_owned()
        } else {
            content_id(name, &revision)
        };
        let request = is_requested.then(|| self.request(action, undone, Some(&goal), versions));
        let edits = self.edit_to(&spec).into_iter().chain(request);
        Ok(Edit::new(edits, said.join(" ")).returning_to(id, taken_back))
    }

    /// Returns the previous revision if it has brought edits of Targets, and the open one is a healthy revert to its content.
    async fn reverted_edits(&self) -> Option<&str> {
        let state = self.state().ok()?;
        let is_open = state.phase == RolloutPhase::Staged
            && state.stall.is_none()
            && rollout::withdrawal(state, &state.revision).is_none();
        let previous = state
            .previous
            .as_deref()
            .filter(|it| is_open && *it != state.revision && !state.earlier.contains(&state.stable))?;
        let spec = stored(self.client, &self.name, previous).await.ok()?;
        (content_id(&self.name, &spec) == state.revision).then_some(previous)
    }

    /// Returns the answer to an undo to the revision `id`, which the spec already has.
    fn without_change(&self, id: &str, is_named: bool) -> Result<Edit, String> {
        match futility(self.state()?, id, is_named) {
            Some(why) => Err(format!("Release {} stays as it is: {why}", self.name)),
            None => Ok(Edit::new([], format!("Release {} already has revision {id}.", self.name))),
        }
    }

    /// Withdraws the version of the open revision. The range then has the stable version with the current settings.
    pub(super) async fn undo_version(&self) -> Result<Edit, String> {
        let (state, name) = (self.state()?, &self.name);
        let refusal = |why: &str| format!("Release {name} stays as it is: {why}");
        if state.phase != RolloutPhase::Staged || state.stable.is_empty() {
            return Err(refusal("--version-only needs an open rollout, and a stable revision"));
        }
        let (stable, own) =
            (stored(self.client, name, &state.stable).await?, self.release.spec.chart.as_ref());
        let (chosen, all) = (self.version_of(own), self.revisions().await);
        let versions = all.rivals(own, stable.chart.as_ref(), chosen);
        let Some(earlier) = stable.chart.as_ref().filter(|_| versions.iter().any(|it| Some(&**it) == chosen))
        else {
            return Err(refusal(
                "--version-only needs a range that has chosen a higher version than the stable one, and admits both. Edit \
                 the version instead",
            ));
        };
        let mut said = Self::of_withdrawal(state, &state.stable, true);
        said.extend(withdrawn_versions(&versions, own));
        said.push(format!("The other edits go through the stages with version {}.", earlier.version));
        let mut spec = self.release.spec.clone();
        forget_orders(&mut spec, &state.revision);
        let request = self.request(Action::UndoVersion, &state.revision, Some(&state.stable), versions);
        Ok(Edit::new(self.edit_to(&spec).into_iter().chain([request]), said.join(" ")))
    }

    /// Returns sentences about the Targets of the open revision, if a return to `id` `withdraws` it.
    fn of_withdrawal(state: &RolloutStatus, id: &str, withdraws: bool) -> Vec<String> {
        let (undone, stable) = (&state.revision, &state.stable);
        let mut said = Vec::new();
        if withdraws && rollout::withdrawal(state, undone).is_none() {
            let count = state.revisions.iter().filter(|it| it.revision == *undone).map(|it| it.targets).sum();
            said.push(format!("Revision {undone} is withdrawn from {}.", targets(count)));
        }
        if withdraws && !rollout::was_stable(state, id) && !stable.is_empty() {
            said.push(format!(
                "They get revision {id} where it has passed their stage, and otherwise revision {stable}."
            ));
        }
        said
    }

    /// Returns the field that gives the Release this `spec`. It leaves the content to a manager that applies it.
    fn edit_to(&self, spec: &ReleaseSpec) -> Option<(&'static str, Value)> {
        (*spec != self.release.spec).then(|| match applier(&self.release) {
            Some(_) => ("/spec/rollout", json!(spec.rollout)),
            None => ("/spec", json!(spec)),
        })
    }

    /// Returns the version that the range has chosen, if the Release follows this `chart`.
    fn version_of(&self, chart: Option<&ChartSource>) -> Option<&str> {
        let is_followed = range::is_same_chart(self.release.spec.chart.as_ref()?, chart?);
        Some(&*self.release.status.as_ref()?.chart.as_ref()?.version).filter(|_| is_followed)
    }

    async fn revisions(&self) -> Revisions {
        let selector = format!("spec.releaseRef.name={}", self.name.name);
        Revisions(self.list(&self.name.namespace, &selector).await.unwrap_or_default())
    }

    /// Returns the spec with the content of the revision `id`. `withdraws` says that Targets return to it without the spec.
    async fn set_back(
        &self,
        id: &str,
        revision: &ReleaseRevisionSpec,
        all: &Revisions,
        withdraws: bool,
    ) -> Result<ReleaseSpec, String> {
        let (name, spec) = (&self.name, revision.release(self.release.spec.clone()));
        let version = ObjectName::referred(&spec.component_version_ref, &name.namespace);
        let current = get_named::<ComponentVersion>(self.client, &version, "").await?;
        let now = ReleaseRevisionSpec::of(&name.name, &spec, &current.spec);
        let Some(chart) = &revision.chart else {
            return if content_id(name, &now) == content_id(name, revision) {
                Ok(spec)
            } else {
                Err(format!(
                    "ComponentVersion {version} was edited since revision {id}: set it back to what ReleaseRevision {} contains",
                    rollout::name(name, id)
                ))
            };
        };
        // The address may differ, because the controller moves its copies.
        let digest = |it: &ReleaseRevisionSpec| {
            it.resources.get(&it.entrypoint.resource_name).map(|it| it.tag.clone())
        };
        if digest(&now) != digest(revision) && !withdraws {
            return Err(format!(
                "version {} has other content than in revision {id}, so no spec leads there: add --now to send that \
                 revision to all Targets at once",
                chart.version
            ));
        }
        let own = self.release.spec.chart.as_ref().filter(|own| range::is_same_chart(own, chart));
        let earlier = all.find(id).and_then(|it| it.annotations().get(RANGE_ANNOTATION));
        let range =
            range::for_return(&chart.version, own.map(|it| &*it.version), earlier.map(String::as_str));
        let chart = Some(ChartSource { version: range.to_owned(), ..chart.clone() });
        Ok(ReleaseSpec { component_version_ref: ObjectReference::default(), chart, ..spec })
    }
}

/// Removes what people have allowed `revision`. If it is tried again, they have to decide again.
fn forget_orders(spec: &mut ReleaseSpec, revision: &str) {
    if let Some(rollout) = &mut spec.rollout {
        rollout.approvals.retain(|approval| approval.revision != revision);
        rollout.skips.retain(|skip| skip.revision != revision);
        rollout.expedite.take_if(|entry| entry.revision == revision);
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
            (&["open", "oldest"], None, false, Ok("stable")),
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
    fn a_first_revision_has_nothing_to_return_to() {
        let state =
            serde_json::from_value(json!({ "phase": "Staged", "revision": "first", "stable": "" })).unwrap();
        assert_eq!(
            destination(&state, false, None, true),
            Err("it has no earlier revision: revert the edit".to_owned())
        );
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
    fn a_second_undo_does_not_take_the_first_one_back() {
        let state = serde_json::from_value(json!({ "phase": "Staged", "revision": "good", "stable": "bad" }))
            .unwrap();
        for (revision, to, now, expected) in [
            ("bad", "good", true, Ok(Some("good"))),
            ("bad", "good", false, Err(())),
            ("other", "good", false, Ok(None)),
            ("bad", "other", true, Ok(None)),
        ] {
            let last = Request {
                id: "1".into(),
                revision: revision.into(),
                action: Action::Undo,
                to: Some(to.into()),
                versions: Vec::new(),
            };
            assert_eq!(
                undo_under_way(&state, Some(&last), now).map_err(drop),
                expected,
                "{revision} {to} {now}"
            );
        }
    }

    #[test]
    fn now_finishes_a_revert_and_asks_where_it_could_mean_two_revisions() {
        let on = |id: &str| json!([{ "revision": id, "targets": 1 }]);
        for (open, (field, value), expected) in [
            ("v1", ("revisions", on("v2")), Ok(Some("v1"))),
            ("v1", ("revisions", on("v1")), Ok(Some("v1"))),
            ("v1", ("earlier", json!(["v2"])), Err("--to-revision v1. To take it back")),
            ("v1", ("withdrawn", json!([{ "revision": "v1" }])), Err("--to-revision v1. To take it back")),
            ("v0", ("earlier", json!(["v0"])), Err("--to-revision v0. To take it back")),
            ("v2", ("revisions", on("v2")), Ok(None)),
            ("v3", ("revisions", on("v3")), Ok(None)),
            ("v3", ("revisions", on("v2")), Err("--to-revision v1. To withdraw")),
            ("v3", ("previous", Value::Null), Ok(None)),
        ] {
            let mut state = json!({ "phase": "Staged", "revision": open, "stable": "v2", "previous": "v1" });
            state[field] = value;
            let state = serde_json::from_value(state).unwrap();
            match (revert_under_way(&state, None), expected) {
                (Err(said), Err(part)) => assert!(said.contains(part), "{said}"),
                (found, expected) => assert_eq!(found.ok(), expected.ok(), "{open} {field}"),
            }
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
    fn a_release_from_apply_is_known_by_its_manager_or_its_annotation() {
        let entry = json!({ "manager": "solar-apply", "operation": "Apply", "fieldsV1": { "f:spec": { "f:values": {} } } });
        for metadata in
            [json!({ "managedFields": [entry] }), json!({ "annotations": { APPLIED_ANNOTATION: "{}" } })]
        {
            let mut release = Release::new("web", ReleaseSpec::default());
            release.metadata = serde_json::from_value(metadata).unwrap();
            assert_eq!(applier(&release), Some(PIPELINE));
        }
    }

    #[test]
    fn an_undo_without_a_change_only_succeeds_if_its_goal_is_reached() {
        for (was_undone, is_named, fails, succeeds) in [
            (false, false, false, false),
            (true, false, false, true),
            (false, true, false, true),
            (true, true, true, false),
        ] {
            let state = RolloutStatus {
                revision: "a".into(),
                withdrawn: was_undone.then(solar_api::Withdrawal::default).into_iter().collect(),
                stall: fails.then(solar_api::Stall::default),
                ..RolloutStatus::default()
            };
            assert_eq!(
                futility(&state, "a", is_named).is_none(),
                succeeds,
                "{was_undone} {is_named} {fails}"
            );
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
