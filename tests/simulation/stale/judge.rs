//! The promise of the story. It only reads the API server and the registry.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use test_support::Simulation;

pub const LOST_WORKLOAD: &str = "a bound workload is uninstalled";
pub const LOST_TAG: &str = "a bound tag is deleted";
/// The seconds after which the controller must respect a binding. A step that it has already begun may miss a newer one.
const KNOWN_AFTER: u64 = 60;

#[derive(Default)]
pub struct Judge {
    /// The second since which each Target or tag has had a binding of a user.
    bound_since: BTreeMap<String, u64>,
    tags: BTreeSet<String>,
    /// The uids of the RenderTasks that were judged.
    tasks: BTreeSet<String>,
}

pub fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns the Targets and the tags that users have bound.
fn bound(sim: &Simulation) -> Vec<String> {
    let is_alive = |it: &Value| it["metadata"]["deletionTimestamp"].is_null();
    let targets = sim
        .server
        .objects("ReleaseBinding")
        .filter(is_alive)
        .map(|it| text(&it["spec"]["targetRef"]["name"]));
    let keepers = sim.server.objects("RenderBinding").filter(|it| it["spec"]["ownerKind"] == "Backup");
    let tags = keepers.map(|it| text(&it["metadata"]["annotations"]["tag"]));
    targets.chain(tags).collect()
}

impl Judge {
    pub fn look(&mut self, sim: &Simulation, second: u64) -> Result<(), String> {
        let since = |name: String| (name.clone(), self.bound_since.get(&name).copied().unwrap_or(second));
        self.bound_since = bound(sim).into_iter().map(since).collect();
        let is_known =
            |name: &str| self.bound_since.get(name).is_some_and(|since| since + KNOWN_AFTER < second);

        let before = std::mem::replace(&mut self.tags, sim.tags());
        if let Some(tag) = before.difference(&self.tags).find(|it| is_known(it)) {
            return Err(format!("{LOST_TAG}: {tag}"));
        }
        for task in sim.server.objects("RenderTask") {
            let (chart, target) = (&task["spec"]["bootstrap"], text(&task["spec"]["ownerName"]));
            // A Release that was removed after the snapshot is held without an entry.
            let is_empty = chart.is_object()
                && chart["input"]["releases"].as_object().is_none_or(Map::is_empty)
                && chart["input"]["held"].is_null();
            if self.tasks.insert(text(&task["metadata"]["uid"])) && is_empty && is_known(&target) {
                return Err(format!("{LOST_WORKLOAD}: {target}"));
            }
        }
        Ok(())
    }
}
