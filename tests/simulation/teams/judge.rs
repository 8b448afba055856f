//! The promises about removals, in the terms of users.

use std::collections::{BTreeMap, BTreeSet};

use flux_model::{Event, Workload};

use super::app::{App, CACHE, PROXY, SITES};
use super::site::{Link, News, Site};

/// The removal delay in seconds.
pub const DELAY: u64 = 120;
/// The seconds that may pass between a commit and its effect on a controller that works without delay.
const SLACK: u64 = 10;
/// The seconds for which a removal counts against `maxUninstalls`, less the time that a push may take.
const HOUR: u64 = 3_000;

pub type PromisesKept = Result<(), String>;
pub type Apps = BTreeMap<&'static str, App>;

/// What people have done about one workload on one cluster.
#[derive(Debug, Default)]
struct Intent {
    /// Since when its Release is unbound.
    unbound_since: Option<u64>,
    /// The last commit of its application at a time when it could be removed. A cluster that runs a later one has got the
    /// workload anew.
    removable_until: Option<u64>,
    is_confirmed: bool,
}

#[derive(Default)]
pub struct Judge {
    /// Whether each Release keeps its volume claims.
    keeps_claims: BTreeMap<String, bool>,
    /// The value of `keeps_claims` when the controller last ran.
    last_seen_keeps_claims: BTreeMap<String, bool>,
    /// By site and chart.
    intents: BTreeMap<(&'static str, &'static str), Intent>,
    /// When clusters have lost a workload without a confirmation, by its Release.
    losses: BTreeMap<String, Vec<(u64, &'static str)>>,
}

/// Returns whether the workload of `app` has to give way on `site`.
pub fn gives_way(apps: &Apps, app: &App, site: &str) -> bool {
    app.chart == CACHE && apps[PROXY].sites.contains(site)
}

impl Judge {
    /// Notes what is in git in this `second`. Unless `is_known`, the controller may still see an earlier commit.
    pub fn watch(&mut self, apps: &Apps, second: u64, is_known: bool) {
        for app in apps.values() {
            for site in SITES {
                let intent = self.intents.entry((site, app.chart)).or_default();
                if !app.sites.contains(site) || gives_way(apps, app, site) {
                    intent.unbound_since.get_or_insert(second);
                } else if is_known {
                    intent.unbound_since = None;
                }
                if intent.unbound_since.is_some_and(|since| second + SLACK >= since + DELAY) {
                    intent.removable_until = Some(app.commit);
                }
            }
        }
    }

    /// Notes that a person has confirmed a removal.
    pub fn confirmed(&mut self, site: &'static str, app: &App) {
        let intent = self.intents.entry((site, app.chart)).or_default();
        (intent.is_confirmed, intent.removable_until) = (true, Some(app.commit));
    }

    /// Notes which Releases on the management cluster have volume claims in `helm.keep`. A deleted one counts as it was last seen.
    pub fn see(&mut self, releases: impl Iterator<Item = serde_json::Value>, controller_runs: bool) {
        for release in releases {
            let name = release["metadata"]["name"].as_str().unwrap().to_owned();
            self.keeps_claims.insert(name, release["spec"]["helm"]["keep"].is_array());
        }
        if controller_runs {
            self.last_seen_keeps_claims.clone_from(&self.keeps_claims);
        }
    }

    /// Notes that the management cluster is lost. The controller cannot know about a `helm.keep` that only existed while it was down.
    pub fn forget_unseen_edits(&mut self) {
        self.keeps_claims.clone_from(&self.last_seen_keeps_claims);
    }

    /// Judges what has happened on a cluster.
    pub fn hear(&mut self, apps: &Apps, site: &Site, news: &News, second: u64) -> PromisesKept {
        for event in &news.events {
            if let Event::Installed(workload) | Event::Upgraded(workload) = event {
                is_of_one_commit(site, workload)?;
            }
            let (Event::Uninstalled(workload, _) | Event::LeftBehind(workload)) = event else { continue };
            let app = &apps[&*workload.chart];
            let intent = self.intents.entry((site.name, app.chart)).or_default();
            if matches!(site.link, Link::Pinned(_)) {
                continue;
            }
            if app.keeps && matches!(event, Event::Uninstalled(..)) {
                return Err(format!("{} has {event}, although its deletionPolicy is Keep", site.name));
            }
            if intent.removable_until < Some(commit(workload)) {
                return Err(format!(
                    "{} has {event}, although it was not unbound for the whole delay: {intent:?}",
                    site.name
                ));
            }
            if !std::mem::take(&mut intent.is_confirmed) && news.is_prompt {
                let was_asked =
                    app.keeps_claims_since.is_some_and(|asked| intent.unbound_since >= Some(asked));
                let release = workload.release_chart.rsplit_once("/release-").unwrap().1;
                let is_kept = workload.keeps("PersistentVolumeClaim");
                if was_asked && self.keeps_claims.get(release) == Some(&true) && !is_kept {
                    return Err(format!("{} has {event}, before helm.keep has reached it", site.name));
                }
                self.count(app, workload, site.name, second)?;
            }
        }
        Ok(())
    }

    fn count(&mut self, app: &App, workload: &Workload, site: &'static str, second: u64) -> PromisesKept {
        // The limit does not belong to the copy.
        if workload.release_chart.ends_with("-copy") {
            return Ok(());
        }
        let losses = self.losses.entry(workload.release_chart.clone()).or_default();
        losses.push((second, site));
        let recent: BTreeSet<_> =
            losses.iter().filter(|(at, _)| at + HOUR > second).map(|(_, site)| site).collect();
        match app.max_uninstalls.or(app.is_safe.then_some(0)) {
            Some(limit) if recent.len() > limit => Err(format!(
                "{recent:?} have lost {} without a confirmation, but maxUninstalls is {limit}",
                app.chart
            )),
            _ => Ok(()),
        }
    }
}

/// Checks that a workload from a folder has the chart that was built with its values, and the strings of its own Target.
fn is_of_one_commit(site: &Site, workload: &Workload) -> PromisesKept {
    let (name, chart) = (site.name, &workload.chart);
    if let Some(wanted) = workload.values["builtWith"].as_str()
        && workload.reference.digest != Some(super::platform::chart(chart, wanted).digest().to_string())
    {
        return Err(format!("{name} runs another chart of {chart} with the values for {wanted}"));
    }
    match workload.values["formatted"].as_str() {
        Some(text) if text != format!("{name}|{name}|{name}.example") => {
            Err(format!("{name} has the string {text}"))
        }
        _ => Ok(()),
    }
}

/// Returns the commit that a workload runs.
pub fn commit(workload: &Workload) -> u64 {
    workload.values["commit"].as_u64().unwrap()
}
