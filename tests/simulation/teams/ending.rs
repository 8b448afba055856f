//! The promises about delivery, and the end of a story: the faults are over, but the mistakes are still in git.

use std::time::Duration;

use test_support::scene::pass;

use super::app::{ALL, App, CART, DATABASE, Mistake, WEB};
use super::events::NEXT_LOOKUP;
use super::git::{is_orphan, path};
use super::judge::{DELAY, PromisesKept, commit, gives_way};
use super::site::{Link, Site};
use super::world::World;

/// The seconds in which a calm controller delivers a commit, even if a removal has to go first.
const REACTION: u64 = 2 * DELAY;
/// The seconds after which a failed lookup has been repeated, and a rollout is over.
const PATIENCE: u64 = 2_400;
/// Far more bootstrap charts than the commits of a story need.
const MOST_VERSIONS: usize = 40;

impl World {
    /// Checks that no Release is `Ready` while a cluster lacks its last commit.
    pub fn ready_is_true(&self) -> PromisesKept {
        if self.second < self.calm_from + REACTION {
            return Ok(());
        }
        // Stages deliver later on purpose.
        for app in self.apps.values().filter(|app| app.chart != CART && self.is_ready(app)) {
            let current =
                self.sites.iter().filter(|it| it.link == Link::Follows && it.cluster.refusal().is_none());
            if let Some(site) = current
                .into_iter()
                .find(|site| self.lacks(site, app) && !self.is_shown_as_outdated(site, app))
            {
                return Err(format!(
                    "Release {} is Ready, but {} lacks its last commit",
                    app.release_name(),
                    site.name
                ));
            }
        }
        Ok(())
    }

    /// Returns whether the Target of `site` waits for `recover`, and the Release says that it is blocked. Its `Ready` only follows holds.
    fn is_shown_as_outdated(&self, site: &Site, app: &App) -> bool {
        let release =
            self.sim.server.get_object("Release", app.team(), &app.release_name()).unwrap_or_default();
        let mut groups = release["status"]["delivery"]["groups"].as_array().into_iter().flatten();
        self.sim.condition("Target", "fleet", site.name, "Ready").is_some_and(|it| it.1 == "Outdated")
            && groups.any(|it| it["result"] == "Blocked")
    }

    fn is_ready(&self, app: &App) -> bool {
        let ready = self.sim.condition("Release", app.team(), &app.release_name(), "Ready");
        // Nothing binds a Release whose name is misspelt.
        ready.is_some_and(|(status, ..)| status == "True") && app.mistake != Some(Mistake::MisspeltReference)
    }

    /// Returns whether `site` should run the last commit of `app`, and does not.
    fn lacks(&self, site: &Site, app: &App) -> bool {
        let is_wanted = app.sites.contains(site.name) && !gives_way(&self.apps, app, site.name);
        let is_current = |workload| commit(workload) == app.commit && self.has_last_version(app, workload);
        is_wanted && !site.workload(app.chart).is_some_and(is_current)
    }

    /// Returns whether nothing is wrong with `app` or with what it needs on `site`.
    fn is_valid(&self, app: &App, site: &Site) -> bool {
        // An application that was installed with a wrong namespace cannot be moved to the right one.
        let is_misplaced =
            |site: &Site| site.workload(app.chart).is_some_and(|it| it.namespace != app.target_namespace());
        let database = &self.apps[DATABASE];
        app.mistake.is_none()
            && !self.sites.iter().any(is_misplaced)
            && (app.chart != WEB || database.sites.contains(site.name) && self.is_valid(database, site))
    }

    /// Returns what keeps the fleet from being what git says.
    pub fn difference(&self) -> PromisesKept {
        for site in &self.sites {
            if site.versions() > MOST_VERSIONS * if self.versions.is_some() { 2 } else { 1 } {
                return Err(format!("{} gets charts without end", site.name));
            }
            if let Some(refusal) = site.cluster.refusal() {
                return Err(format!("{} refuses its chart: {refusal:?}", site.name));
            }
            if let Some(app) =
                self.apps.values().find(|app| self.is_valid(app, site) && self.lacks(site, app))
            {
                return Err(format!(
                    "nothing is wrong with {}, but it does not reach {}",
                    app.chart, site.name
                ));
            }
        }
        Ok(())
    }

    /// A restore leaves what the controller has made without its owners. If git has pruned these since, a person deletes it.
    async fn delete_orphans(&self) {
        for kind in ["Profile", "ReleaseBinding"] {
            for object in self.sim.server.objects(kind).filter(is_orphan).collect::<Vec<_>>() {
                let [namespace, name, release] =
                    ["/metadata/namespace", "/metadata/name", "/spec/releaseRef/name"]
                        .map(|at| object.pointer(at).unwrap().as_str().unwrap().to_owned());
                let release = self.sim.server.get_object("Release", &namespace, &release);
                if release.is_none_or(|it| !it["metadata"]["deletionTimestamp"].is_null()) {
                    self.sim.delete(&path(&[kind.to_owned(), namespace, name])).await;
                }
            }
        }
    }

    /// A Release that was deleted and added again is kept by its new bindings. It has no rollouts any more, and after a restore
    /// no lookups. A person deletes the bindings, as its condition says, and git creates everything again.
    async fn finish_deletion(&mut self, chart: &str) {
        let (team, name) = (self.apps[chart].team(), self.apps[chart].release_name());
        let release = self.sim.server.get_object("Release", team, &name).unwrap_or_default();
        let resolved = self.sim.condition("Release", team, &name, "ComponentVersionResolved");
        let is_stuck =
            chart == CART || resolved.is_some_and(|(.., message)| message.contains("being deleted"));
        if release["metadata"]["deletionTimestamp"].is_null() || !is_stuck {
            return;
        }
        for kind in ["Profile", "ReleaseBinding"] {
            let users = self.sim.server.objects(kind).filter(|it| it["spec"]["releaseRef"]["name"] == name);
            for user in users.collect::<Vec<_>>() {
                let name = user["metadata"]["name"].as_str().unwrap();
                self.sim.delete(&path(&[kind, team, name].map(str::to_owned))).await;
            }
        }
        self.git.pause(15);
        self.git.doubt();
    }

    /// Returns whether the cart's condition `Following` contains `text`. The workload may belong to a copy of the Release.
    pub fn cart_says(&self, text: &str) -> bool {
        [self.apps[CART].release_name(), format!("{CART}-copy")].iter().any(|name| {
            let following = self.sim.condition("Release", "shop", name, "Following");
            following.is_some_and(|(.., message)| message.contains(text))
        })
    }

    /// If the last values have failed together with a bad version, no later version gets them. The team commits again, as
    /// the condition says.
    fn commit_again_if_asked(&mut self) {
        if self.cart_says("settings that were undone") {
            self.commit(&[CART], "the Release asks for a change");
        }
    }

    /// Every team commits once more, and each valid Release must reach its Targets.
    pub async fn end(&mut self) {
        for site in &mut self.sites {
            site.set_link(Link::Follows);
        }
        self.run_clusters();
        self.end_stops().await;
        self.publish_last_versions().await;
        self.commit(&ALL, "the faults are over");
        let limit = self.second + PATIENCE;
        while self.second < limit && (self.second < self.calm_from + REACTION || self.difference().is_err()) {
            self.pass(60).await;
            self.confirm_removals().await;
            self.approve().await;
            self.resume_withdrawn_cart().await;
            self.approve_cart().await;
            self.record_checks("--pass").await;
            self.commit_again_if_asked();
            self.accept_contents().await;
            if self.second >= self.calm_from + REACTION {
                self.recover_if_asked().await;
                self.accept_restores().await;
                self.replace_withdrawn_version().await;
            } else if self.second + PATIENCE / 2 >= limit {
                // An outdated Target ignores confirmations, so repeating them never leads to calm.
                self.recover_if_asked().await;
            }
            self.delete_orphans().await;
            for chart in ALL {
                self.finish_deletion(chart).await;
            }
        }
        self.require(self.difference());
        self.require(self.ready_is_true());
        let rests = self.comes_to_rest().await;
        self.require(rests);
        if self.sim.server.objects("Component").any(|it| it["status"].to_string().contains("ScanFailed")) {
            // New content is only taken with the next lookup.
            pass(Duration::from_secs(NEXT_LOOKUP)).await;
        }
        self.require(self.accepted_contents_are_taken());
    }

    /// Checks that held Releases cause no writes while nothing changes.
    async fn comes_to_rest(&self) -> PromisesKept {
        for _ in 0..10 {
            let before = self.sim.server.resource_version();
            pass(Duration::from_mins(1)).await;
            if self.sim.server.resource_version() == before {
                return crate::sleepers::check(&self.sim).await;
            }
        }
        let requests = self.sim.server.requests();
        let last = requests
            .iter()
            .rev()
            .take(12)
            .map(|it| format!("{} {:?} {} {}", it.received, it.verb, it.resource, it.name));
        Err(format!("the controller writes without end: {}", last.collect::<Vec<_>>().join("; ")))
    }
}
