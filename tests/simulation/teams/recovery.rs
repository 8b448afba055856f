//! What the story has in addition if it is about recovery: the store of the API server is restored from a snapshot, which
//! keeps all uids, and pipelines push a version again with other content.
//!
//! The promise is that no cluster goes back to older content, unless a person has asked for that.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flux_model::{Event, Workload};
use serde_json::json;
use solar_recover::Options;
use tempfile::TempDir;
use test_support::recover;

use super::app::{ALL, App, SITES, Source};
use super::judge::{DELAY, PromisesKept, commit};
use super::platform;
use super::site::{News, Site};
use super::world::World;
use crate::person;

/// A version of a chart.
type Tag = (&'static str, &'static str);

pub struct Recovery {
    folder: TempDir,
    /// The number of files in the folder.
    files: usize,
    /// The file to which the API server writes.
    store: PathBuf,
    /// The digests that each moved tag has had, the first one first.
    builds: BTreeMap<Tag, Vec<String>>,
    /// What each site has run last, by chart.
    running: BTreeMap<(&'static str, String), Workload>,
    /// The charts whose restored Releases a person has accepted.
    accepted: BTreeSet<String>,
}

impl Recovery {
    pub fn new() -> Self {
        Self {
            folder: tempfile::tempdir().unwrap(),
            files: 0,
            store: PathBuf::new(),
            builds: BTreeMap::new(),
            running: BTreeMap::new(),
            accepted: BTreeSet::new(),
        }
    }

    fn next_file(&mut self) -> PathBuf {
        self.files += 1;
        self.folder.path().join(self.files.to_string())
    }

    /// Returns the file for the next API server, which is the `snapshot` or a new one.
    pub fn next_store(&mut self, snapshot: Option<PathBuf>) -> PathBuf {
        self.store = snapshot.unwrap_or_else(|| self.next_file());
        self.store.clone()
    }

    fn take_snapshot(&mut self) -> PathBuf {
        let file = self.next_file();
        std::fs::copy(&self.store, &file).unwrap();
        file
    }

    /// Returns the tag of `workload` and the number of its build, if that tag has moved.
    fn build_of(&self, workload: &Workload) -> Option<(Tag, usize)> {
        let digest = workload.reference.digest.as_ref()?;
        self.builds.iter().find_map(|(tag, all)| Some((*tag, all.iter().position(|it| it == digest)?)))
    }

    /// Judges what has happened on a cluster.
    pub fn hear(&mut self, site: &Site, news: &News) -> PromisesKept {
        for event in &news.events {
            let (Event::Installed(new) | Event::Upgraded(new)) = event else { continue };
            let old = self.running.insert((site.name, new.chart.clone()), new.clone());
            // A site that catches up or is pinned installs what was decided at another time.
            let is_judged =
                news.is_prompt && !self.accepted.contains(&new.chart) && matches!(event, Event::Upgraded(_));
            let Some(old) = old.filter(|_| is_judged) else { continue };
            let (from, to) = (commit(&old), commit(new));
            if to < from {
                return Err(format!(
                    "{} on {} has gone back from commit {from} to {to}",
                    new.chart, site.name
                ));
            }
            let builds = self.build_of(&old).zip(self.build_of(new));
            if to == from && builds.is_some_and(|(old, new)| old.0 == new.0 && new.1 < old.1) {
                return Err(format!(
                    "{} on {} has gone back to an earlier build: {builds:?}",
                    new.chart, site.name
                ));
            }
        }
        Ok(())
    }
}

fn chart_of(release: &str) -> &str {
    release.split(['/', '-']).nth(1).unwrap()
}

impl World {
    fn recovery(&mut self) -> &mut Recovery {
        self.recovery.as_mut().unwrap()
    }

    pub async fn step_of_recovery(&mut self) {
        match self.rng.u32(0..12) {
            0..7 => self.restore_snapshot().await,
            7..10 => self.move_tag().await,
            _ => self.accept_contents().await,
        }
    }

    /// A snapshot is taken, and restored after some more changes. The GitOps tool comes back later.
    async fn restore_snapshot(&mut self) {
        let snapshot = self.recovery().take_snapshot();
        self.note("a snapshot is taken");
        for _ in 0..self.rng.u32(1..4) {
            if self.rng.u32(0..4) == 0 {
                self.move_tag().await;
                self.accept_contents().await;
            } else {
                self.edit();
            }
            let seconds = self.rng.choice([6, 30, 150]).unwrap();
            self.pass(seconds).await;
        }
        self.replace_management_cluster(Some(snapshot));
        self.note("the snapshot is restored");
        let pause = self.rng.choice([6, 60, 400]).unwrap();
        self.git.pause(pause);
        self.expect_delay(pause);
        self.pass(3).await;
        if self.log.len().is_multiple_of(2) {
            self.recover().await;
        }
    }

    /// A person runs `recover` twice, and does not let it wait. The second run can delete the charts from after the snapshot.
    async fn recover(&mut self) {
        if self.is_down {
            self.restart();
        }
        let options = Options { timeout: Duration::ZERO, keep_bootstraps: Some(0), ..recover::defaults() };
        for _ in 0..2 {
            let said = recover::run(&self.sim, "here", &options).await.1;
            self.note(format!("recover: {}", said.replace('\n', " ")));
            self.pass(15).await;
        }
    }

    /// A person runs `recover` if a Target says so.
    pub async fn recover_if_asked(&mut self) {
        let is_outdated =
            |site| self.sim.condition("Target", "fleet", site, "Ready").is_some_and(|it| it.1 == "Outdated");
        if SITES.into_iter().any(is_outdated) {
            let options = Options { timeout: Duration::ZERO, ..recover::defaults() };
            let said = recover::run(&self.sim, "here", &options).await.1;
            self.note(format!("recover: {}", said.replace('\n', " ")));
            self.expect_delay(DELAY);
        }
    }

    /// Returns each Release that a site holds after a restore.
    pub fn held_after_restore(&self) -> Vec<String> {
        let mut all = Vec::new();
        for target in self.sim.server.objects("Target") {
            let held = target["status"]["held"].as_array().into_iter().flatten();
            let restored = held.filter(|it| it["reason"] == "Restored");
            all.extend(restored.map(|it| it["release"].as_str().unwrap().to_owned()));
        }
        all
    }

    /// A person decides that a Release from a backup is to replace what runs.
    pub async fn accept_a_restore(&mut self) {
        if let Some(release) = self.held_after_restore().into_iter().next() {
            self.accept_restore(&release).await;
        }
    }

    /// Git has the last word, so a person accepts all that is still held.
    pub async fn accept_restores(&mut self) {
        for release in self.held_after_restore().into_iter().collect::<BTreeSet<_>>() {
            self.accept_restore(&release).await;
        }
    }

    async fn accept_restore(&mut self, release: &str) {
        if let Some(recovery) = &mut self.recovery {
            recovery.accepted.insert(chart_of(release).to_owned());
        }
        self.accept(&["accept-restore", release]).await;
    }

    async fn move_tag(&mut self) {
        let App { chart, version, .. } = self.apps[self.rng.choice(ALL).unwrap()];
        if self.lookups_fail.load(Ordering::Relaxed) {
            return;
        }
        self.note(format!("{chart} {version} is pushed again"));
        let first = || vec![platform::chart(chart, version).digest().to_string()];
        let builds = self.recovery().builds.entry((chart, version)).or_insert_with(first);
        let build = platform::build(chart, version, builds.len());
        builds.push(build.digest().to_string());
        platform::push_as(&self.sim.store, chart, version, &build).await;
        let app = &self.apps[chart];
        if self.sim.server.get_object("Release", app.team(), &app.release_name()).is_some() {
            let request = json!({ "solar.opendefense.cloud/reconcile": self.log.len().to_string() });
            self.sim
                .patch(
                    "releases",
                    app.team(),
                    &app.release_name(),
                    json!({ "metadata": { "annotations": request } }),
                )
                .await;
        }
        self.pass(6).await;
    }

    /// Returns the command with which the Release of `app` asks for the new content of a tag.
    fn asked_command(&self, app: &App) -> Option<String> {
        let (_, reason, message) =
            self.sim.condition("Release", app.team(), &app.release_name(), "Following")?;
        let command = message.split('`').nth(1).filter(|_| reason == "TagMoved")?;
        Some(command.strip_prefix("solar-controller ")?.to_owned())
    }

    /// The teams run the commands that their Releases name.
    pub async fn accept_contents(&mut self) {
        for command in self.apps.values().filter_map(|app| self.asked_command(app)).collect::<Vec<_>>() {
            self.accept(&command.split(' ').collect::<Vec<_>>()).await;
        }
    }

    async fn accept(&mut self, arguments: &[&str]) {
        let (Ok(answer) | Err(answer)) = person::accept(&self.sim.client, arguments).await;
        self.note(format!("{}: {answer}", arguments.join(" ")));
    }

    /// Checks that a Release which has accepted the last build of its version has it, too.
    pub fn accepted_contents_are_taken(&self) -> PromisesKept {
        let Some(recovery) = &self.recovery else { return Ok(()) };
        for app in self.apps.values().filter(|it| it.source == Source::Chart && it.mistake.is_none()) {
            let Some(last) = recovery.builds.get(&(app.chart, app.version)).and_then(|all| all.last()) else {
                continue;
            };
            let Some(release) = self.sim.server.get_object("Release", app.team(), &app.release_name()) else {
                continue;
            };
            let is_accepted = release["metadata"]["annotations"]["solar.opendefense.cloud/accept-content"]
                == format!("{} {last}", app.version);
            if is_accepted
                && release["status"]["chart"]["digest"] != *last
                && release["metadata"]["deletionTimestamp"].is_null()
            {
                return Err(format!("{} has accepted {last}, but has not taken it", app.release_name()));
            }
        }
        Ok(())
    }
}
