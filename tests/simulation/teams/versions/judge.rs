//! The promises about versions, in the terms of users. Of the controller, the judge only reads which revisions are withdrawn
//! and which is stable, as `rollout history` shows them.

use std::collections::{BTreeMap, BTreeSet};

use flux_model::{Event, Workload};
use serde_json::Value;
use solar_controller::cli::dev::cluster::StoredCharts;
use test_support::Simulation;

use super::super::app::CART;
use super::super::judge::{Apps, PromisesKept, commit};
use super::super::site::{Link, News, Site};
use super::{FOLLOWERS, PRODUCTION};

/// A version with the commit of its values. All versions have the same length, so they sort as text.
type Content = (String, u64);

#[derive(Default)]
pub struct Judge {
    /// The versions by the digests of their charts.
    versions: BTreeMap<String, String>,
    /// By chart and version, whether it is bad.
    published: BTreeMap<(&'static str, &'static str), bool>,
    /// By site and chart.
    running: BTreeMap<(&'static str, String), Content>,
    changes: BTreeMap<String, usize>,
    /// The ranges that the controller may still act on, and all earlier ones, each with its chart.
    ranges: BTreeSet<(&'static str, String)>,
    all_ranges: BTreeSet<(&'static str, String)>,
    /// The rest is about the cart. These are the contents of its revisions so far.
    contents: BTreeSet<Content>,
    withdrawn: BTreeSet<Content>,
    /// The versions that have failed on a site, even if only because of their values.
    failed: BTreeSet<String>,
    /// The versions of withdrawn revisions that are bad, or that no other revision ran at the time.
    withdrawn_versions: BTreeSet<String>,
    /// The bad versions that were withdrawn with their first revision, and that no person has asked for since.
    banned: BTreeSet<String>,
    /// The bans that the canary may not have recorded yet.
    fresh_bans: BTreeSet<String>,
    /// What was approved or stable.
    for_production: BTreeSet<Content>,
}

fn admits(range: &str, version: &str) -> bool {
    range == ">=1.0.0" || version.starts_with(range.trim_end_matches('x'))
}

fn content(sim: &Simulation, release: &str, id: &Value) -> Option<Content> {
    let revision =
        sim.server.get_object("ReleaseRevision", "shop", &format!("{release}-{}", id.as_str()?))?;
    content_of(&revision)
}

fn content_of(revision: &Value) -> Option<Content> {
    let spec = &revision["spec"];
    Some((spec["chart"]["version"].as_str()?.to_owned(), spec["values"]["commit"].as_u64()?))
}

impl Judge {
    /// Notes a new version. Returns `false` if it has been published before.
    pub fn published(&mut self, chart: &'static str, version: &'static str, is_bad: bool) -> bool {
        !self.published.contains_key(&(chart, version))
            && self.published.insert((chart, version), is_bad).is_none()
    }

    pub fn version(&self, workload: &Workload) -> Option<&str> {
        self.versions.get(workload.reference.digest.as_ref()?).map(String::as_str)
    }

    fn is_bad(&self, chart: &str, version: &str) -> bool {
        self.published.iter().any(|(it, is_bad)| *it == (chart, version) && *is_bad)
    }

    pub fn fails(&self, workload: &Workload) -> bool {
        workload.values["broken"] == true
            || self.version(workload).is_some_and(|it| self.is_bad(&workload.chart, it))
    }

    pub fn has_failed(&self, version: &str) -> bool {
        self.failed.contains(version)
    }

    /// Returns how often the workloads of `chart` have changed.
    pub fn changes(&self, chart: &str) -> usize {
        self.changes.get(chart).copied().unwrap_or_default()
    }

    /// Notes the ranges in git. If the controller `is_current`, it acts on no earlier ones.
    pub fn watch(&mut self, apps: &Apps, is_current: bool) {
        if is_current {
            self.ranges.clear();
        }
        for chart in FOLLOWERS {
            self.has_range(chart, apps[chart].version);
        }
    }

    pub fn has_range(&mut self, chart: &'static str, range: &str) {
        self.ranges.insert((chart, range.to_owned()));
        self.all_ranges.insert((chart, range.to_owned()));
    }

    pub fn remember_all_ranges(&mut self) {
        self.ranges.clone_from(&self.all_ranges);
    }

    /// Notes that the management cluster is lost, with the bans that no cluster knows.
    pub fn doubt(&mut self) {
        self.banned.retain(|version| !self.fresh_bans.contains(version));
    }

    /// Notes that a person has resumed a revision.
    pub fn pardon(&mut self) {
        self.banned.clear();
    }

    /// Notes that a person has asked to leave some versions for that of another revision.
    pub fn undid(&mut self, sim: &Simulation, release: &str, request: &Value) {
        let versions = request["versions"].as_array().into_iter().flatten();
        self.withdrawn_versions.extend(versions.filter_map(|it| Some(it.as_str()?.to_owned())));
        if let Some((version, _)) = content(sim, release, &request["to"]) {
            self.banned.remove(&version);
        }
    }

    pub fn approved(&mut self, sim: &Simulation, release: &str, id: &str) {
        self.for_production.extend(content(sim, release, &id.into()));
    }

    /// Judges what has happened on the site `at`.
    pub fn hear(&mut self, sim: &Simulation, sites: &[Site], at: usize, news: &News) -> PromisesKept {
        if at == 0 {
            self.read_history(sim, sites);
        }
        let site = &sites[at];
        for event in &news.events {
            let (Event::Installed(workload) | Event::Upgraded(workload) | Event::Uninstalled(workload, _)) =
                event
            else {
                continue;
            };
            let Some(chart) = FOLLOWERS.into_iter().find(|it| *it == workload.chart) else { continue };
            *self.changes.entry(chart.to_owned()).or_default() += 1;
            let old = self.running.remove(&(site.name, chart.to_owned()));
            if matches!(event, Event::Uninstalled(..)) {
                // The record goes with the workload.
                self.banned.retain(|_| chart != CART);
                continue;
            }
            let new = (self.read_version(sim, workload), commit(workload));
            if chart == CART && self.fails(workload) {
                self.failed.insert(new.0.clone());
            }
            // A site that catches up or is pinned installs what was decided at another time.
            if news.is_prompt && old.as_ref() != Some(&new) {
                self.check(site.name, chart, old.as_ref(), &new)?;
            }
            // A first installation needs no approval, and is the stable revision from then on.
            if old.is_none() && chart == CART && site.name == PRODUCTION {
                self.for_production.insert(new.clone());
            }
            if let Some((version, _)) = old.filter(|(version, _)| chart == CART && *version != new.0) {
                self.fresh_bans.remove(&version);
            }
            self.running.insert((site.name, chart.to_owned()), new);
        }
        // The controller forgets a workload that it has handed over, including its version.
        self.running.retain(|(name, chart), _| *name != site.name || site.workload(chart).is_some());
        Ok(())
    }

    fn check(&self, site: &str, chart: &str, old: Option<&Content>, new: &Content) -> PromisesKept {
        let mut ranges = self.ranges.iter().filter(|(it, _)| *it == chart).map(|(_, range)| range);
        let Some(old) = old else { return Ok(()) };
        let is_asked_for = ranges.any(|range| !admits(range, &old.0));
        let is_withdrawn =
            chart == CART && (self.withdrawn.contains(old) || self.withdrawn_versions.contains(&old.0));
        if new.0 < old.0 && !is_asked_for && !is_withdrawn {
            return Err(format!("{chart} on {site} has gone from {old:?} down to {new:?}"));
        }
        if chart == CART && new.0 != old.0 && self.banned.contains(&new.0) && !is_asked_for {
            return Err(format!("{site} has got the withdrawn version {}", new.0));
        }
        if chart == CART && site == PRODUCTION && !self.for_production.contains(new) {
            return Err(format!("{site} has got {new:?}, which was neither approved nor stable"));
        }
        Ok(())
    }

    fn read_version(&mut self, sim: &Simulation, workload: &Workload) -> String {
        let digest = workload.reference.digest.clone().unwrap();
        if let Some(version) =
            StoredCharts(vec![&sim.store]).metadata(&workload.url, &workload.reference, "version")
        {
            self.versions.insert(digest.clone(), version);
        }
        // A site that goes back may ask for a copy that is gone.
        self.versions.get(&digest).cloned().unwrap_or_default()
    }

    fn read_history(&mut self, sim: &Simulation, sites: &[Site]) {
        self.contents.extend(sim.server.objects("ReleaseRevision").filter_map(|it| content_of(&it)));
        for release in sim.server.objects("Release").filter(|it| it["metadata"]["namespace"] == "shop") {
            let (name, state) =
                (release["metadata"]["name"].as_str().unwrap(), &release["status"]["rollout"]);
            let stable = content(sim, name, &state["stable"]);
            self.for_production.extend(stable.clone().filter(|_| state["unproven"] != true));
            let listed = state["withdrawn"].as_array().into_iter().flatten();
            let listed = listed.filter_map(|it| content(sim, name, &it["revision"]));
            let new: Vec<_> = listed.filter(|it| self.withdrawn.insert(it.clone())).collect();
            for (version, _) in new {
                let following = sites.iter().filter(|site| site.link == Link::Follows);
                let mut running =
                    following.filter_map(|site| self.running.get(&(site.name, CART.to_owned())));
                let is_in_use = running.any(|it| it.0 == version && !self.withdrawn.contains(it));
                if !is_in_use || self.is_bad(CART, &version) {
                    self.withdrawn_versions.insert(version.clone());
                }
                let is_first = self.contents.iter().filter(|it| it.0 == version).count() == 1;
                if is_first && stable.is_some() && self.is_bad(CART, &version) {
                    self.banned.insert(version.clone());
                    self.fresh_bans.insert(version);
                }
            }
        }
    }
}
