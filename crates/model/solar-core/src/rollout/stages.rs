//! `spec.rollout`, checked and parsed.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use solar_api as api;

use super::window::Window;
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::naming::selector;
use crate::relations::share::Share;
use crate::time::duration;

/// The stage of the Targets that no other stage selects. No other stage can have this name.
pub(super) const OTHERS: &str = "(others)";
const MAX_STAGES: usize = 20;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stage {
    pub name: String,
    selector: LabelSelector,
    pub gate: api::Gate,
    pub is_manual: bool,
    pub checks: Vec<String>,
    pub min_targets: usize,
    /// Whether it is no mistake if it has no Target: it states `minTargets: 0`, or has neither that field nor a selector.
    pub may_be_empty: bool,
    pub batch: Share,
    pub batch_interval: Option<SignedDuration>,
    pub window: Option<Window>,
    pub max_failed: Share,
    pub max_silent: Share,
    pub deadline: Option<SignedDuration>,
    pub soak: Option<SignedDuration>,
}

fn duration(field: &str, text: Option<&str>) -> Result<Option<SignedDuration>, String> {
    let wrong = || format!("{field} is not a duration: write it like 90s, 1h30m or 2d");
    text.map(|text| duration::parse(text).ok_or_else(wrong)).transpose()
}

fn share(field: &str, value: Option<&IntOrString>) -> Result<Option<Share>, String> {
    let wrong = || format!("{field} is neither a count nor 0% to 100%");
    value.map(|value| Share::parse(value).ok_or_else(wrong)).transpose()
}

/// Parses `NAMESPACE/NAME`, or a `NAME` in `namespace`.
pub fn target_name(text: &str, namespace: &str) -> ObjectName {
    let (namespace, name) = text.split_once('/').unwrap_or((namespace, text));
    ObjectName::new(namespace, name)
}

impl Stage {
    /// Returns the window in which its clusters change. With `gate: Rendered`, it only says when their charts do.
    pub fn window_of_clusters(&self) -> Option<&Window> {
        self.window.as_ref().filter(|_| self.gate == api::Gate::Installed)
    }

    fn parse(stage: &api::Stage, gate: api::Gate) -> Result<Self, String> {
        if let Some(selector) = &stage.target_selector {
            selector::validate(selector).map_err(|error| format!("targetSelector.{error}"))?;
            // A label without a value is dropped by the API server. The canary would then be the whole fleet.
            if selector::is_empty(selector) {
                return Err(
                    "targetSelector is empty: give each label a value, or remove the field".to_owned()
                );
            }
        }
        let batch = share("batchSize", stage.batch_size.as_ref())?.unwrap_or(Share::Percent(100));
        if matches!(batch, Share::Count(0) | Share::Percent(0)) {
            return Err("batchSize is zero: raise it, or set spec.rollout.paused".to_owned());
        }
        Ok(Self {
            name: stage.name.clone(),
            selector: stage.target_selector.clone().unwrap_or_default(),
            is_manual: stage.approval == api::Approval::Manual,
            checks: stage.checks.clone(),
            gate: stage.gate.unwrap_or(gate),
            min_targets: usize::try_from(stage.min_targets.unwrap_or_default()).unwrap_or_default(),
            may_be_empty: stage.min_targets.map_or(stage.target_selector.is_none(), |it| it == 0),
            batch,
            batch_interval: duration("batchInterval", stage.batch_interval.as_deref())?,
            window: stage
                .window
                .as_ref()
                .map(Window::parse)
                .transpose()
                .map_err(|why| format!("window.{why}"))?,
            max_failed: share("maxFailed", stage.max_failed.as_ref())?.unwrap_or(Share::Count(0)),
            max_silent: share("maxSilent", stage.max_silent.as_ref())?.unwrap_or(Share::Count(0)),
            deadline: duration("deadline", stage.deadline.as_deref())?,
            soak: duration("soak", stage.soak.as_deref())?,
        })
    }
}

/// A valid `spec.rollout`.
#[derive(Clone, Debug, PartialEq)]
pub struct Stages {
    /// `spec.rollout.paused`.
    pub is_paused: bool,
    /// Whether `spec.rollout` is gone, and only a withdrawal is left of it.
    pub are_removed: bool,
    /// Whether the first revision passes the stages.
    pub stages_first_install: bool,
    /// The approvals of all revisions.
    pub approvals: Vec<api::StageApproval>,
    /// The skips of all revisions.
    pub skips: Vec<api::TargetSkip>,
    /// The entry for an urgent revision.
    pub(super) expedite: Option<api::Expedite>,
    pub(super) undo_after: Option<SignedDuration>,
    pub(super) max_offline: Option<Share>,
    /// The last one selects all Targets.
    pub(crate) list: Vec<Stage>,
    /// Identifies the names and selectors.
    pub(crate) hash: String,
}

impl Stages {
    /// Returns the first stage with a manual approval that `revision` has neither got nor passed.
    pub fn unapproved(&self, state: &api::RolloutStatus, revision: &str) -> Option<&str> {
        let manual = self.list.iter().filter(|it| it.is_manual);
        manual.map(|it| &*it.name).find(|stage| {
            !super::begin::may_skip_batches(state, revision, Some(stage))
                && !self.approvals.iter().any(|it| it.revision == revision && it.stage == *stage)
        })
    }

    /// Returns the stages of `rollout`. Without one, a single stage has all Targets.
    pub(super) fn of_spec(rollout: Option<&api::Rollout>) -> Result<Self, String> {
        let stages = Self::parse(rollout.unwrap_or(&api::Rollout::default()))?;
        Ok(Self { are_removed: rollout.is_none(), ..stages })
    }

    /// Checks `rollout`.
    ///
    /// # Errors
    /// Names the field that is wrong.
    pub fn parse(rollout: &api::Rollout) -> Result<Self, String> {
        if rollout.stages.len() > MAX_STAGES {
            return Err(format!(
                "spec.rollout has more than {MAX_STAGES} stages: use batchSize for smaller steps"
            ));
        }
        let others = api::Stage { name: OTHERS.to_owned(), ..api::Stage::default() };
        let has_others = rollout.stages.last().is_none_or(|last| last.target_selector.is_some());
        let mut list: Vec<Stage> = Vec::new();
        for (at, stage) in rollout.stages.iter().chain(has_others.then_some(&others)).enumerate() {
            let wrong = |why: &str| format!("spec.rollout.stages[{at}].{why}");
            if list.iter().any(|earlier| earlier.name == stage.name) {
                return Err(wrong("name is taken by an earlier stage: rename it"));
            }
            if stage.target_selector.is_none() && at + 1 < rollout.stages.len() {
                return Err(wrong(
                    "targetSelector is missing, so no Target is left for later stages: add it",
                ));
            }
            list.push(Stage::parse(stage, rollout.gate).map_err(|why| wrong(&why))?);
        }
        let order: Vec<_> = list.iter().map(|stage| (&stage.name, &stage.selector)).collect();
        let hash = format!("s{}", &PayloadHash::of(&order).to_hex()[..9]);
        Ok(Self {
            is_paused: rollout.paused,
            are_removed: false,
            stages_first_install: rollout.first_install == Some(api::FirstInstall::Staged),
            approvals: rollout.approvals.clone(),
            skips: rollout.skips.clone(),
            expedite: rollout.expedite.clone(),
            undo_after: duration("spec.rollout.undoAfter", rollout.undo_after.as_deref())?,
            max_offline: share("spec.rollout.maxOffline", rollout.max_offline.as_ref())?,
            list,
            hash,
        })
    }

    /// Returns the position of the stage of a Target with these labels.
    pub fn of(&self, labels: &BTreeMap<String, String>) -> usize {
        let selects = |stage: &Stage| selector::matches(&stage.selector, labels) == Ok(true);
        self.list.iter().position(selects).unwrap_or(self.list.len() - 1)
    }

    /// Returns the stages of the spec that select none of these Targets, which may be a typo. Stages that may be empty are left out.
    pub fn empty<'a>(&self, targets: impl Iterator<Item = &'a BTreeMap<String, String>>) -> Vec<&str> {
        let used: BTreeSet<_> = targets.map(|labels| self.of(labels)).collect();
        let empty = (0..self.list.len()).filter(|at| !used.contains(at) && !self.list[*at].may_be_empty);
        empty.map(|at| self.name(at)).collect()
    }

    /// Returns whether the first stage selects a Target of the `fleet`, which includes the Targets without this Release.
    ///
    /// Returns `None` if that stage has no selector, or the fleet has no Target.
    pub fn has_canary<'a>(&self, fleet: impl Iterator<Item = &'a BTreeMap<String, String>>) -> Option<bool> {
        let mut fleet = fleet.peekable();
        (self.list.len() > 1 && fleet.peek().is_some()).then(|| fleet.any(|labels| self.of(labels) == 0))
    }

    /// Returns whether it is no mistake if the first stage has no Target of this Release.
    pub fn is_canary_optional(&self) -> bool {
        self.list[0].may_be_empty
    }

    /// Returns whether one Target of the stage at `position` goes first if the earlier stages have no Target.
    pub fn replaces_canary(&self, position: usize) -> bool {
        self.list[position].gate == api::Gate::Installed
            && self.list[..position].iter().any(|it| it.may_be_empty)
    }

    /// Returns how many offline Targets a stage of `total` goes on without. It rounds up, so that a stage's only Target may be off.
    pub fn offline_budget(&self, total: usize) -> usize {
        match self.max_offline {
            None => 0,
            Some(Share::Count(count)) => count,
            Some(Share::Percent(percent)) => (total * percent).div_ceil(100),
        }
    }

    /// Returns whether `maxOffline` is not set, and one silent Target would stall a stage that has several of these `targets`.
    pub fn lack_offline_budget<'a>(
        &self,
        targets: impl Iterator<Item = &'a BTreeMap<String, String>>,
    ) -> bool {
        let mut sizes = vec![0; self.list.len()];
        targets.for_each(|labels| sizes[self.of(labels)] += 1);
        let stalls = |(stage, size): (&Stage, usize)| {
            size > 1 && stage.gate == api::Gate::Installed && stage.max_silent.of(size) == 0
        };
        self.max_offline.is_none() && self.list.iter().zip(sizes).any(stalls)
    }

    /// Returns the Targets that the revision of `state` does not wait for.
    pub(super) fn skipped(&self, state: &api::RolloutStatus) -> BTreeSet<ObjectName> {
        let release = target_name(state.release.as_deref().unwrap_or_default(), "");
        let skips = self.skips.iter().filter(|skip| skip.revision == state.revision);
        skips.map(|skip| target_name(&skip.target, &release.namespace)).collect()
    }

    /// Returns the position of the stage with this name. The first stage inherits the failures of a removed stage.
    pub(super) fn named(&self, name: &str) -> usize {
        self.list.iter().position(|stage| stage.name == name).unwrap_or_default()
    }

    /// Returns the names of the stages, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.list.iter().map(|stage| &*stage.name)
    }

    /// Returns the selectors that decide which Targets the stage at `position` has.
    pub fn selectors_up_to(&self, position: usize) -> Vec<&LabelSelector> {
        self.list[..=position].iter().map(|stage| &stage.selector).collect()
    }

    /// Returns the name that RolloutChecks use for the stage at `position`.
    pub fn name_in_checks(&self, position: usize) -> &str {
        if self.name(0) == OTHERS { api::RolloutCheckSpec::ALL } else { self.name(position) }
    }

    /// Returns the name of the stage at `position`.
    pub fn name(&self, position: usize) -> &str {
        &self.list[position].name
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_stage_of_several_reporting_targets_needs_a_budget_for_an_offline_one() {
        for (stage, max_offline, targets, expected) in [
            (json!({ "name": "a" }), None, 2, true),
            (json!({ "name": "a" }), None, 1, false),
            (json!({ "name": "a" }), Some(0), 2, false),
            (json!({ "name": "a", "gate": "Rendered" }), None, 2, false),
            (json!({ "name": "a", "maxSilent": "10%" }), None, 9, true),
            (json!({ "name": "a", "maxSilent": "10%" }), None, 10, false),
        ] {
            let rollout = json!({ "stages": [stage], "maxOffline": max_offline });
            let stages = Stages::parse(&serde_json::from_value(rollout.clone()).unwrap()).unwrap();
            let labels = vec![BTreeMap::new(); targets];
            assert_eq!(stages.lack_offline_budget(labels.iter()), expected, "{rollout} {targets}");
        }
    }

    #[test]
    fn an_empty_stage_is_only_named_if_it_has_a_selector_or_needs_targets() {
        let prod = json!({ "matchLabels": { "ring": "prod" } });
        for (last, is_named) in [
            (json!({ "name": "b" }), false),
            (json!({ "name": "b", "minTargets": 1 }), true),
            (json!({ "name": "b", "targetSelector": prod }), true),
            (json!({ "name": "b", "targetSelector": prod, "minTargets": 0 }), false),
        ] {
            let canary = json!({ "name": "a", "targetSelector": { "matchLabels": { "ring": "canary" } } });
            let rollout = serde_json::from_value(json!({ "stages": [canary, last] })).unwrap();
            let labels = [BTreeMap::from([("ring".to_owned(), "canary".to_owned())])];
            let expected = Vec::from_iter(is_named.then_some("b"));
            assert_eq!(Stages::parse(&rollout).unwrap().empty(labels.iter()), expected, "{last}");
        }
    }

    #[test]
    fn a_first_stage_with_a_selector_needs_a_target_in_the_fleet() {
        let ring = |name| json!({ "name": name, "targetSelector": { "matchLabels": { "ring": name } }, "minTargets": 0 });
        for (stages, rings, expected) in [
            (json!([ring("canary")]), &["prod", "canary"][..], Some(true)),
            (json!([ring("canary")]), &["prod", "canry"], Some(false)),
            (json!([ring("test"), ring("canary")]), &["prod", "canary"], Some(false)),
            (json!([ring("canary")]), &[], None),
            (json!([{ "name": "all" }]), &["prod"], None),
            (json!([]), &["prod"], None),
        ] {
            let parsed =
                Stages::parse(&serde_json::from_value(json!({ "stages": stages })).unwrap()).unwrap();
            let fleet: Vec<_> =
                rings.iter().map(|it| BTreeMap::from([("ring".to_owned(), (*it).to_owned())])).collect();
            assert_eq!(parsed.has_canary(fleet.iter()), expected, "{stages} {rings:?}");
        }
    }

    #[test]
    fn a_negative_budget_for_offline_targets_is_named() {
        let fault = Stages::parse(&serde_json::from_value(json!({ "maxOffline": -1 })).unwrap()).unwrap_err();
        assert!(fault.starts_with("spec.rollout.maxOffline is neither"), "{fault}");
    }

    #[test]
    fn a_wrong_stage_is_named() {
        let canary = json!({ "name": "a", "targetSelector": { "matchLabels": { "ring": "canary" } } });
        for (stages, said) in [
            (json!([{ "name": "a", "batchSize": 0 }]), "[0].batchSize is zero"),
            (json!([{ "name": "a", "batchSize": "0%" }]), "[0].batchSize is zero"),
            (json!([{ "name": "a", "maxFailed": -1 }]), "[0].maxFailed is neither"),
            (json!([{ "name": "a", "maxSilent": "101%" }]), "[0].maxSilent is neither"),
            (json!([{ "name": "a", "soak": "1s1h" }]), "[0].soak is not a duration"),
            (json!([{ "name": "a", "targetSelector": {} }]), "[0].targetSelector is empty"),
            (json!([{ "name": "a", "window": {} }]), "[0].window.days, from and to are missing"),
            (json!([{ "name": "a", "window": { "days": [] } }]), "[0].window.days is empty"),
            (json!([{ "name": "a", "window": { "days": ["Mo"] } }]), "[0].window.days has \"Mo\""),
            (
                json!([{ "name": "a", "window": { "from": "4:00", "to": "04:00" } }]),
                "[0].window.from and to leave",
            ),
            (json!([{ "name": "a", "window": { "from": "25:00" } }]), "[0].window.from is not a time"),
            (
                json!([{ "name": "a", "window": { "to": "4:00", "timeZone": "Berlin" } }]),
                "\"Berlin\" is unknown",
            ),
            (json!([{ "name": "b" }, canary]), "[0].targetSelector is missing"),
            (json!([canary, { "name": "a" }]), "[1].name is taken by an earlier stage"),
            (json!(vec![canary.clone(); 21]), "more than 20 stages"),
        ] {
            let fault =
                Stages::parse(&serde_json::from_value(json!({ "stages": stages })).unwrap()).unwrap_err();
            assert!(fault.contains(said), "{fault}");
        }
    }
}
