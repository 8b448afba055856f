//! The files of the team, and what each cluster should run according to them.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use test_support::fleet::stages;
use test_support::object;

pub const TARGETS: [&str; 3] = ["one", "two", "three"];
/// Only `web` has stages.
pub const RELEASES: [&str; 2] = ["web", "api"];
pub const FAILURE: &str = "simulatedFailure";

#[derive(Clone)]
pub struct Commit {
    pub number: usize,
    /// The environment of each Target.
    pub rings: [&'static str; 3],
    /// The values of each Release, for `all` or for one environment.
    pub releases: BTreeMap<&'static str, Value>,
}

impl Commit {
    pub fn first() -> Self {
        let releases = RELEASES.map(|it| (it, json!({ "all": { "image": 0, "size": 0 } }))).into();
        Self { number: 0, rings: ["c", "r", "r"], releases }
    }

    /// Returns a random commit that follows `history`.
    pub fn after(history: &[Self], rng: &mut fastrand::Rng) -> Self {
        let number = history.len();
        let mut next = Self { number, ..history[number - 1].clone() };
        if number > 1 && rng.u8(..10) < if RELEASES.iter().any(|it| next.is_bad(it)) { 4 } else { 1 } {
            return Self { number, ..history[number - 2].clone() };
        }
        for _ in 0..rng.u8(1..=2) {
            let (name, scope) = (rng.choice(RELEASES).unwrap(), rng.choice(["all", "c", "r"]).unwrap());
            let Some(values) = next.releases.get_mut(name) else {
                let last = history.iter().rev().find_map(|it| it.releases.get(name));
                next.releases.insert(name, last.unwrap().clone());
                continue;
            };
            match rng.u8(..10) {
                0 | 6 => values[scope][FAILURE] = format!("fault {number}").into(),
                1 => json_patch::merge(values, &json!({ "all": { "size": null, FAILURE: null } })),
                2 => json_patch::merge(values, &json!({ "c": null, "r": null })),
                3 => drop(next.releases.remove(name)),
                4 => next.rings[2] = if next.rings[2] == "c" { "r" } else { "c" },
                5 => values["all"]["image"] = number.into(),
                _ => values[scope]["size"] = number.into(),
            }
        }
        next
    }

    pub fn hash(&self) -> String {
        format!("{:02}", self.number).repeat(20)
    }

    /// Returns the values that a Target should run, or `None` if the Release is pruned.
    pub fn wanted(&self, release: &str, target: usize) -> Option<Value> {
        let values = self.releases.get(release)?;
        let layers = ["all", self.rings[target]].into_iter().filter_map(|it| values[it].as_object());
        Some(layers.flat_map(Clone::clone).collect())
    }

    pub fn is_bad(&self, release: &str) -> bool {
        (0..TARGETS.len()).filter_map(|it| self.wanted(release, it)).any(|it| it[FAILURE].is_string())
    }

    pub fn files(&self) -> Vec<solar_build::Object> {
        let targets = TARGETS.iter().zip(self.rings).map(|(name, ring)| {
            let mut target =
                object("Target", "fleet", name, json!({ "renderRegistryRef": { "name": "charts" } }));
            target["metadata"]["labels"] = json!({ "ring": ring });
            target
        });
        let releases = self.releases.iter().map(|(&name, values)| {
            let entry = |it| Some(json!({ "targetSelector": { "matchLabels": { "ring": it } }, "values": values.get(it)? }));
            let overrides: Vec<_> = ["c", "r"].into_iter().filter_map(entry).collect();
            let mut spec = if name == "web" { stages(json!({}), json!({})) } else { json!({}) };
            let common = json!({
                "componentVersionRef": { "name": "web-1" }, "uniqueName": name, "targetNamespace": name, "targetSelector": {},
                "maxUninstalls": "100%", "values": values["all"], "overrides": (!overrides.is_empty()).then_some(overrides),
            });
            json_patch::merge(&mut spec, &common);
            object("Release", "fleet", name, spec)
        });
        let file = |value| solar_build::Object { file: "fleet.yaml".into(), value, ..Default::default() };
        targets.chain(releases).map(file).collect()
    }
}
