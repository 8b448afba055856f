//! What the story has in addition if the shop's grant has limits: the shop oversteps them, and production needs a check.
//!
//! The other judges see to it that the platform's workloads stay, and get their changes.

use std::collections::BTreeSet;

use flux_model::Event;
use serde_json::{Value, json};
use test_support::REGISTRY;

use super::app::{CART, Mistake, SITES};
use super::judge::{PromisesKept, commit};
use super::site::News;
use super::versions::INDEX;
use super::world::World;
use crate::person;

const CHECK: &str = "release-manager";
const PRODUCTION: &str = SITES[2];

#[derive(Default)]
pub struct Limits {
    /// The versions that have passed the check, each with the commit of its values.
    passed: BTreeSet<(String, u64)>,
}

/// Returns `spec.limits` of the shop's grant.
pub fn spec() -> Value {
    let check = json!({ "name": CHECK, "targetSelector": { "matchLabels": { "site": PRODUCTION } } });
    let sources = [format!("oci://{REGISTRY}/charts"), INDEX.to_owned()];
    json!({ "namespaces": [CART, "else*"], "serviceAccountName": "shop", "valuesFromPrefix": "shop-", "sources": sources, "checks": [check] })
}

impl World {
    pub async fn step_of_limits(&mut self) {
        match self.rng.u32(0..8) {
            0 => self.record_checks("--fail").await,
            1..5 => self.record_checks("--pass").await,
            _ => {
                let mistake = self
                    .rng
                    .choice([
                        None,
                        Some(Mistake::Displaces),
                        Some(Mistake::ForeignSecret),
                        Some(Mistake::ForeignSource),
                    ])
                    .unwrap();
                self.apps.get_mut(CART).unwrap().mistake = mistake;
                self.commit(&[CART], "the shop tries its limits");
            }
        }
    }

    /// The release manager records this result for each open check.
    pub async fn record_checks(&mut self, result: &str) {
        let releases = self.sim.server.objects("Release").filter(|it| it["metadata"]["namespace"] == "shop");
        for release in releases.collect::<Vec<_>>() {
            let name = release["metadata"]["name"].as_str().unwrap();
            for check in release["status"]["openChecks"].as_array().into_iter().flatten() {
                let [id, stage] = ["revision", "stage"].map(|it| check[it].as_str().unwrap());
                let Some(revision) =
                    self.sim.server.get_object("ReleaseRevision", "shop", &format!("{name}-{id}"))
                else {
                    continue;
                };
                let spec = &revision["spec"];
                let version =
                    spec["chart"]["version"].as_str().or(spec["resources"]["chart"]["tag"].as_str()).unwrap();
                if let Some(limits) = self.limits.as_mut().filter(|_| result == "--pass") {
                    limits.passed.insert((version.to_owned(), spec["values"]["commit"].as_u64().unwrap()));
                }
                let arguments =
                    ["check", &format!("shop/{name}"), CHECK, "--revision", id, "--stage", stage, result];
                let (Ok(answer) | Err(answer)) = person::rollout(&self.sim, &arguments).await;
                self.note(format!("rollout check {name}: {answer}"));
            }
        }
    }

    /// Checks that no cluster gets what the limits forbid, and production nothing that has not passed.
    pub fn is_within_limits(&self, site: &str, news: &News) -> PromisesKept {
        let Some((limits, versions)) = self.limits.as_ref().zip(self.versions.as_ref()) else {
            return Ok(());
        };
        for event in &news.events {
            let (Event::Installed(workload) | Event::Upgraded(workload)) = event else { continue };
            if workload.values["readsForeignSecret"] == true {
                return Err(format!("{site} has {event}, which reads a Secret of the platform"));
            }
            if workload.values["hasForeignSource"] == true {
                return Err(format!(
                    "{site} has {event}, whose chart is from a source that the limits do not list"
                ));
            }
            let Some(version) = versions.judge.version(workload).filter(|_| workload.chart == CART) else {
                continue;
            };
            if site == PRODUCTION && !limits.passed.contains(&(version.to_owned(), commit(workload))) {
                return Err(format!(
                    "{site} has got version {version} with commit {}, which has not passed",
                    commit(workload)
                ));
            }
        }
        Ok(())
    }
}
