//! `spec.rollout`, checked and parsed.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use solar_api as api;

use crate::hash::PayloadHash;
use crate::{duration, selector};

/// The stage of the Targets that no other stage selects. No other stage can have this name.
pub(super) const OTHERS: &str = "(others)";
const MAX_STAGES: usize = 20;

/// A number of Targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Share {
    Count(usize),
    Percent(usize),
}

impl Share {
    fn parse(value: &IntOrString) -> Option<Self> {
        match value {
            IntOrString::Int(count) => usize::try_from(*count).ok().map(Self::Count),
            IntOrString::String(text) => {
                text.strip_suffix('%')?.parse().ok().filter(|percent| *percent <= 100).map(Self::Percent)
            }
        }
    }

    /// Returns the share of `total`, rounded down.
    pub(super) fn of(self, total: usize) -> usize {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => total * percent / 100,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stage {
    pub name: String,
    selector: LabelSelector,
    pub is_manual: bool,
    pub batch: Share,
    pub max_failed: Share,
    pub max_silent: Share,
    pub deadline: Option<SignedDuration>,
    pub soak: Option<SignedDuration>,
}

impl Stage {
    fn parse(stage: &api::Stage) -> Result<Self, String> {
        let share = |field: &str, value: &Option<IntOrString>, default| match value {
            None => Ok(default),
            Some(value) => Share::parse(value).ok_or(format!("{field} is neither a count nor 0% to 100%")),
        };
        let duration = |field: &str, text: &Option<String>| {
            let wrong = || format!("{field} is not a duration: write it like 90s, 1h30m or 2d");
            text.as_deref().map(|text| duration::parse(text).ok_or_else(wrong)).transpose()
        };
        if let Some(selector) = &stage.target_selector {
            selector::validate(selector).map_err(|error| format!("targetSelector.{error}"))?;
            // A label without a value is dropped by the API server. The canary would then be the whole fleet.
            if selector::is_empty(selector) {
                return Err(
                    "targetSelector is empty: give each label a value, or remove the field".to_owned()
                );
            }
        }
        let batch = share("batchSize", &stage.batch_size, Share::Percent(100))?;
        if matches!(batch, Share::Count(0) | Share::Percent(0)) {
            return Err("batchSize is zero: raise it, or set spec.rollout.paused".to_owned());
        }
        Ok(Self {
            name: stage.name.clone(),
            selector: stage.target_selector.clone().unwrap_or_default(),
            is_manual: stage.approval == api::Approval::Manual,
            batch,
            max_failed: share("maxFailed", &stage.max_failed, Share::Count(0))?,
            max_silent: share("maxSilent", &stage.max_silent, Share::Count(0))?,
            deadline: duration("deadline", &stage.deadline)?,
            soak: duration("soak", &stage.soak)?,
        })
    }
}

/// A valid `spec.rollout`.
#[derive(Clone, Debug, PartialEq)]
pub struct Stages {
    pub(crate) gate: api::Gate,
    pub(super) is_paused: bool,
    pub(super) approvals: Vec<api::StageApproval>,
    /// The last one selects all Targets.
    pub(crate) list: Vec<Stage>,
    /// Identifies the names and selectors.
    pub(crate) hash: String,
}

impl Stages {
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
            list.push(Stage::parse(stage).map_err(|why| wrong(&why))?);
        }
        let order: Vec<_> = list.iter().map(|stage| (&stage.name, &stage.selector)).collect();
        let hash = format!("s{}", &PayloadHash::of(&order).to_hex()[..9]);
        Ok(Self {
            gate: rollout.gate,
            is_paused: rollout.paused,
            approvals: rollout.approvals.clone(),
            list,
            hash,
        })
    }

    /// Returns the position of the stage of a Target with these labels.
    pub fn of(&self, labels: &BTreeMap<String, String>) -> usize {
        let selects = |stage: &Stage| selector::matches(&stage.selector, labels) == Ok(true);
        self.list.iter().position(selects).unwrap_or(self.list.len() - 1)
    }

    /// Returns the stages of the spec that select none of these Targets, and are skipped.
    pub fn empty<'a>(&self, targets: impl Iterator<Item = &'a BTreeMap<String, String>>) -> Vec<&str> {
        let used: std::collections::BTreeSet<_> = targets.map(|labels| self.of(labels)).collect();
        let empty = (0..self.list.len()).filter(|at| !used.contains(at));
        empty.map(|at| self.name(at)).filter(|name| *name != OTHERS).collect()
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
    fn a_wrong_stage_is_named() {
        let canary = json!({ "name": "a", "targetSelector": { "matchLabels": { "ring": "canary" } } });
        for (stages, said) in [
            (json!([{ "name": "a", "batchSize": 0 }]), "[0].batchSize is zero"),
            (json!([{ "name": "a", "batchSize": "0%" }]), "[0].batchSize is zero"),
            (json!([{ "name": "a", "maxFailed": -1 }]), "[0].maxFailed is neither"),
            (json!([{ "name": "a", "maxSilent": "101%" }]), "[0].maxSilent is neither"),
            (json!([{ "name": "a", "soak": "1s1h" }]), "[0].soak is not a duration"),
            (json!([{ "name": "a", "targetSelector": {} }]), "[0].targetSelector is empty"),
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
