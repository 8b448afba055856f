//! The things that happen in a story.

use std::sync::atomic::Ordering;

use kube_embedded::FaultPlan;
use serde_json::Value;

use super::app::{ALL, App, Binding, CART, Mistake, PROXY, SITES, Source, VERSIONS};
use super::judge::gives_way;
use super::site::Link;
use super::versions::Versions;
use super::world::World;
use crate::backup::Backup;
use crate::fleet::{OWN_KINDS, USER_KINDS};
use crate::person;
use crate::story::api_rates;

/// The seconds for which restored objects wait for the rest of the backup.
const AFTER_RESTORE: u64 = 330;
/// The seconds after which a slow restore ends.
const LATE: u64 = 180;
/// The seconds until a failed lookup is repeated.
pub const NEXT_LOOKUP: u64 = 300;

impl World {
    /// Lets one thing happen, and some time pass.
    pub async fn step(&mut self) {
        let kinds = 20 + self.versions.as_ref().map_or(0, |_| 30) + self.limits.as_ref().map_or(0, |_| 20);
        let kinds = kinds + self.former.as_ref().map_or(0, |_| 8);
        match self.rng.u32(0..kinds + self.recovery.as_ref().map_or(0, |_| 12)) {
            20.. if self.recovery.is_some() => self.step_of_recovery().await,
            20.. if self.former.is_some() => self.step_of_takeover().await,
            50.. => self.step_of_limits().await,
            20..50 => self.step_of_versions().await,
            0..11 => self.edit(),
            11..14 => self.disturb(),
            14..16 => self.change_link(),
            16 => self.restore().await,
            17 => self.rebuild(),
            _ => self.confirm_removals().await,
        }
        let seconds = self.rng.choice([0, 3, 10, 60, 100, 150, 300]).unwrap();
        self.pass(seconds).await;
        if seconds >= 60 {
            self.end_api_faults();
        }
        self.require(self.ready_is_true());
        if self.git.is_applied() && self.rng.bool() {
            self.recover_if_asked().await;
        }
        if self.rng.u32(0..4) == 0 {
            self.accept_a_restore().await;
        }
    }

    /// A team commits a change.
    pub fn edit(&mut self) {
        let chart = self.rng.choice(ALL).unwrap();
        let app = self.apps.get_mut(chart).unwrap();
        let sites = app.sites.len();
        let what = change(app, &mut self.rng);
        // People think of their data when they remove a workload, or at some other time.
        if self.recovery.is_some() && (app.sites.len() < sites || self.commits.is_multiple_of(5)) {
            app.keeps_claims_since.get_or_insert(self.second);
        }
        // The change may come at a bad time.
        if self.rng.u32(0..4) == 0 {
            self.disturb();
        }
        self.commit(&[chart], what);
    }

    fn disturb(&mut self) {
        match self.rng.u32(0..5) {
            0 | 1 => {
                let had_failed = self.lookups_fail.fetch_not(Ordering::Relaxed);
                self.note(if had_failed { "lookups work" } else { "lookups fail" });
                if had_failed {
                    self.expect_delay(NEXT_LOOKUP);
                }
            }
            2 => {
                self.note("the API server fails");
                self.weather.lock().unwrap().faults = Some(FaultPlan::random(self.rng.u64(..), api_rates()));
            }
            3 => drop(self.weather.lock().unwrap().writes_left.get_or_insert(self.rng.u32(1..40))),
            _ => self.kill(),
        }
    }

    /// A cluster goes offline, goes back, or follows again.
    fn change_link(&mut self) {
        let site = &mut self.sites[self.rng.usize(..SITES.len())];
        let earlier = site.versions().checked_sub(self.rng.usize(1..4));
        let link = match (site.link, earlier, self.rng.u32(0..3)) {
            (Link::Follows, Some(at), 0) => Link::Pinned(at),
            (Link::Follows, Some(at), 1) => Link::Outdated(at),
            (Link::Follows, ..) => Link::Offline,
            _ => Link::Follows,
        };
        site.set_link(link);
        let name = site.name;
        self.note(format!("{name}: {link:?}"));
        self.run_clusters();
    }

    /// A backup is taken, and restored after some more commits. The GitOps tool comes back later.
    async fn restore(&mut self) {
        let kinds = USER_KINDS.iter().chain(&OWN_KINDS).map(|(kind, _)| *kind).chain(["ReleaseRevision"]);
        let mut backup = Backup::of_kinds(&self.sim.server, &mut self.rng, kinds.collect(), |_| true);
        self.note("a backup is taken");
        for _ in 0..self.rng.u32(0..3) {
            self.edit();
            self.pass(30).await;
        }
        let is_plain = self.versions.is_none() && self.limits.is_none() && self.recovery.is_none();
        if is_plain && backup.len().is_multiple_of(3) {
            return self.overwrite(backup).await;
        }
        self.lose_management_cluster();
        self.note("the backup is restored");
        self.versions.iter_mut().for_each(Versions::restored);
        let pause = self.rng.choice([0, 30, 400]).unwrap();
        // What binds the proxy may only come back when the Targets are ready. It displaces the cache.
        let is_slow = pause > LATE && is_plain;
        let binds_proxy =
            |it: &Value| it["spec"]["releaseRef"]["name"].as_str().is_some_and(|it| it.starts_with(PROXY));
        let mut late = backup.split_off(|it| is_slow && binds_proxy(it) && it["kind"] != "ReleaseRevision");
        backup.restore(&self.sim.server, usize::MAX);
        self.git.pause(pause);
        self.expect_delay(pause + AFTER_RESTORE);
        if late.len() > 0 {
            self.pass(LATE).await;
            self.note("the rest of the backup is restored");
            late.restore(&self.sim.server, usize::MAX);
        }
    }

    /// A backup overwrites the objects. Nothing shows that, so the controller is stopped until git is applied again.
    async fn overwrite(&mut self, backup: Backup) {
        self.kill();
        self.note("the backup overwrites the objects");
        backup.overwrite(&self.sim).await;
        self.git.doubt();
        while !self.git.is_applied() {
            self.pass(3).await;
        }
        self.expect_delay(AFTER_RESTORE);
    }

    /// The management cluster is lost, and built again from git.
    pub fn rebuild(&mut self) {
        self.lose_management_cluster();
        self.note("the management cluster is rebuilt from git");
    }

    /// A person confirms the removals that wait for it, as far as git agrees with them.
    pub async fn confirm_removals(&mut self) {
        for site in SITES {
            let target = self.sim.server.get_object("Target", "fleet", site).unwrap_or_default();
            for held in target["status"]["held"].as_array().into_iter().flatten() {
                let (release, identity) = (held["release"].as_str().unwrap(), held["identity"].as_str());
                let name = release.split(['/', '-']).nth(1).unwrap();
                let Some(app) = self.apps.get(name).cloned().filter(|_| identity.is_some()) else { continue };
                let is_meant = !app.sites.contains(site) || gives_way(&self.apps, &app, site);
                // During the delay, the command would wait, and the story with it.
                if is_meant
                    && held["until"].is_null()
                    && self.confirm(&[release, "--target", &format!("fleet/{site}")]).await
                {
                    self.judge.confirmed(site, &app);
                }
            }
        }
    }

    /// Runs `confirm-removal`. Returns whether it has succeeded.
    pub async fn confirm(&mut self, arguments: &[&str]) -> bool {
        let is_done = person::confirm_removal(&self.sim.client, arguments).await;
        if is_done {
            self.note(format!("confirm-removal {}", arguments.join(" ")));
        }
        is_done
    }
}

/// Changes an application as its team might. Returns what has changed.
fn change(app: &mut App, rng: &mut fastrand::Rng) -> &'static str {
    if app.sites.is_empty() {
        app.sites = SITES.into_iter().take(rng.usize(1..=SITES.len())).collect();
        return "a Release is added";
    }
    if app.mistake.is_some() && rng.bool() {
        app.mistake = None;
        return "a mistake is corrected";
    }
    match rng.u32(0..12) {
        0..3 => {
            // Only a binding or a Profile has a reference.
            let is_possible =
                |it: &Mistake| *it != Mistake::MisspeltReference || app.binding != Binding::Selector;
            app.mistake = rng.choice(Mistake::ALL).filter(is_possible);
            "a mistake"
        }
        3..6 => {
            // The canary stays, because a rollout waits for it.
            let first = if app.chart == CART { SITES[0] } else { rng.choice(SITES).unwrap() };
            app.sites = SITES.into_iter().filter(|site| *site == first || rng.bool()).collect();
            "other sites"
        }
        6 | 7 => {
            app.renames += 1;
            "a Release is renamed"
        }
        8 => {
            app.source = match (app.source, &app.following) {
                (Source::Chart, None) => Source::ComponentVersion,
                (Source::Chart, Some(_)) => Source::Index,
                _ => Source::Chart,
            };
            app.binding = Binding::random(rng);
            app.mistake = app.mistake.filter(|it| *it != Mistake::MisspeltReference);
            "a migration"
        }
        9 => {
            app.sites.clear();
            "a Release is deleted"
        }
        10 => {
            app.is_copied = !app.is_copied;
            "a copy comes or goes"
        }
        _ => {
            app.version = rng.choice(VERSIONS).unwrap();
            "another version"
        }
    }
}
