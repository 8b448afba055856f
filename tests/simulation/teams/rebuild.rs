//! The story of a rebuild. People pause and undo changes and suspend a cluster, none of which is in git. Then the management cluster is
//! lost, and git is applied to a new one in any order, while the controller is killed. A Target may come long after the rest.
//!
//! The promises: no workload changes until a person accepts it, each difference shows as a hold, what runs everywhere needs no approval, and
//! all other content does.

use std::collections::{BTreeMap, BTreeSet};

use flux_model::Event;
use serde_json::{Value, json};
use solar_api::names::SUSPEND_ANNOTATION;

use super::app::{ALL, CACHE, CART, DATABASE, SITES, VERSIONS, WEB};
use super::judge::{DELAY, PromisesKept, commit};
use super::site::{News, Site};
use super::world::World;
use crate::person;

/// The seconds by which a Target may come after the others.
const LATE: u64 = 400;

/// What happens next.
#[derive(Clone, Copy, Default)]
enum Act {
    #[default]
    Deliver,
    Stop,
    Lose,
    Disturb,
    Look,
}

#[derive(Default)]
pub struct Rebuild {
    next: Act,
    /// The commit that each site ran of each chart, from the loss of the management cluster until a person acts.
    frozen: Option<BTreeMap<(&'static str, String), u64>>,
    /// The commits of the cart that may reach production.
    approved: BTreeSet<u64>,
}

impl Rebuild {
    /// Judges what has happened on a cluster.
    pub fn hear(&self, site: &Site, news: &News) -> PromisesKept {
        for event in &news.events {
            // A Release without an entry is new.
            if self.frozen.is_some() && !matches!(event, Event::Installed(_)) {
                return Err(format!(
                    "{} has {event} after the rebuild, although nobody has acted",
                    site.name
                ));
            }
            if let Event::Installed(new) | Event::Upgraded(new) = event
                && new.chart == CART
                && site.name != SITES[0]
                && !self.approved.contains(&commit(new))
            {
                return Err(format!("{} has {event} without an approval", site.name));
            }
        }
        Ok(())
    }
}

impl World {
    fn rebuild_mut(&mut self) -> &mut Rebuild {
        self.rebuild.as_mut().unwrap()
    }

    pub async fn step_of_rebuild(&mut self) {
        if self.is_down {
            return;
        }
        self.rebuild_mut().next = match self.rebuild_mut().next {
            Act::Deliver => {
                self.deliver_everything().await;
                Act::Stop
            }
            Act::Stop => {
                self.stop_changes().await;
                Act::Lose
            }
            Act::Lose => {
                let running = self.sites.iter().flat_map(|site| {
                    site.cluster.workloads().map(|it| ((site.name, it.chart.clone()), commit(it)))
                });
                self.rebuild_mut().frozen = Some(running.collect());
                self.lose_management_cluster();
                self.note("the management cluster is rebuilt from git");
                if let Some(site) = self.rng.choice(SITES).filter(|_| self.rng.bool()) {
                    self.note(format!("{site} is applied later"));
                    self.git.delay(site, LATE);
                }
                Act::Disturb
            }
            Act::Disturb => {
                let seconds = self.rng.choice([3, 9, DELAY, 2 * DELAY]).unwrap();
                self.weather.lock().unwrap().writes_left = self.rng.bool().then(|| self.rng.u32(1..150));
                self.pass(seconds).await;
                self.end_faults();
                Act::Look
            }
            Act::Look => {
                self.pass(LATE + 4 * DELAY).await;
                let frozen = self.rebuild_mut().frozen.take().unwrap();
                self.require(self.differences_are_held(&frozen));
                self.decide_about_holds().await;
                Act::Deliver
            }
        };
    }

    async fn deliver_everything(&mut self) {
        for _ in 0..20 {
            self.approve_cart().await;
            self.pass(30).await;
            if self.difference().is_ok() && self.cart_state()["phase"] == "Complete" {
                return;
            }
        }
        self.require(self.difference().and(Err("the cart's rollout does not end".to_owned())));
    }

    fn cart_state(&self) -> Value {
        let release = self.sim.server.get_object("Release", "shop", &self.apps[CART].release_name());
        release.unwrap_or_default()["status"]["rollout"].take()
    }

    async fn steer_cart(&mut self, verb: &str) {
        let name = format!("shop/{}", self.apps[CART].release_name());
        let (Ok(answer) | Err(answer)) = person::rollout(&self.sim, &[verb, &name]).await;
        self.note(format!("rollout {verb} {name}: {answer}"));
    }

    /// The release manager approves the last commit of the cart, if that waits.
    pub async fn approve_cart(&mut self) {
        if self.rebuild.is_some() && self.git.is_applied() && self.cart_state()["awaitsApproval"].is_string()
        {
            let commit = self.apps[CART].commit;
            self.rebuild_mut().approved.insert(commit);
            self.steer_cart("approve").await;
        }
    }

    /// A later commit may still have the chart that an undo has withdrawn. The team then follows the message, and tries it again.
    pub async fn resume_withdrawn_cart(&mut self) {
        let release = self.sim.server.get_object("Release", "shop", &self.apps[CART].release_name());
        let conditions = release.unwrap_or_default()["status"]["conditions"].take();
        let is_withdrawn = conditions.as_array().into_iter().flatten().any(|it| it["reason"] == "Withdrawn");
        if self.rebuild.is_some() && self.git.is_applied() && is_withdrawn {
            self.steer_cart("resume").await;
        }
    }

    /// Teams commit changes, and people keep some of them from some clusters.
    async fn stop_changes(&mut self) {
        if let Some(site) = self.rng.choice(SITES).filter(|_| self.rng.u32(0..3) > 0) {
            self.note(format!("{site} is suspended"));
            let suspended = json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: "true" } } });
            self.sim.patch("targets", "fleet", site, suspended).await;
            // The cache may be new to that cluster.
            self.apps.get_mut(CACHE).unwrap().sites.insert(site);
        }
        let verb = self.rng.choice([None, Some("pause"), Some("undo")]).unwrap();
        let mut charts: Vec<_> = [DATABASE, WEB].into_iter().filter(|_| self.rng.bool()).collect();
        charts.extend([CACHE].into_iter().chain(verb.map(|_| CART)));
        for chart in &charts {
            let app = self.apps.get_mut(chart).unwrap();
            app.version = if self.rng.bool() { VERSIONS[1] } else { app.version };
        }
        self.commit(&charts, "changes that will be stopped");
        self.pass(60).await;
        if let Some(verb) = verb {
            self.steer_cart(verb).await;
        }
        self.pass(60).await;
    }

    /// Checks that a site holds exactly the Releases of which it lacks the last commit, and that only a held cart has no stable revision.
    fn differences_are_held(&self, running: &BTreeMap<(&'static str, String), u64>) -> PromisesKept {
        let mut holds_cart = false;
        for (site, app) in SITES.into_iter().flat_map(|site| self.apps.values().map(move |app| (site, app))) {
            let differs = app.sites.contains(site)
                && running.get(&(site, app.chart.to_owned())).is_some_and(|it| *it != app.commit);
            let target = self.sim.server.get_object("Target", "fleet", site).unwrap_or_default();
            let release = format!("{}/{}", app.team(), app.release_name());
            let mut held = target["status"]["held"].as_array().into_iter().flatten();
            let item = held.find(|it| it["release"] == release && it["reason"] == "Restored");
            if item.is_some() != differs || item.is_some_and(|it| it["running"] == it["wanted"]) {
                return Err(format!("{release} differs on {site}: {differs}. But its hold is {item:?}"));
            }
            holds_cart |= differs && app.chart == CART;
        }
        let state = self.cart_state();
        if (state["phase"] == "Complete") == holds_cart {
            return Err(format!("a site holds the cart: {holds_cart}. But its rollout is {state}"));
        }
        Ok(())
    }

    /// People accept what is held, perhaps after a further commit. The cart then has time to pass its approval by mistake.
    async fn decide_about_holds(&mut self) {
        if self.rng.bool() {
            let held = self.held_after_restore();
            self.commit(&ALL, "the teams have looked");
            self.pass(DELAY).await;
            if self.held_after_restore() != held {
                self.require(Err(format!("a commit has changed the holds {held:?}")));
            }
        }
        let (Ok(answer) | Err(answer)) = person::accept(&self.sim.client, &["accept-restore", "--all"]).await;
        self.note(format!("accept-restore --all: {answer}"));
        self.pass(2 * DELAY).await;
    }

    /// Lets the last commits through, even if the story ends before or during a rebuild.
    pub async fn end_stops(&mut self) {
        let Some(rebuild) = &mut self.rebuild else { return };
        rebuild.frozen = None;
        if matches!(rebuild.next, Act::Lose) {
            self.steer_cart("resume").await;
            for site in SITES {
                let resumed = json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: null } } });
                self.sim.patch("targets", "fleet", site, resumed).await;
            }
        }
    }
}
