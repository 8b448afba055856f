//! What users do to the Release: edits, `rollout` commands, copies and restores.

use serde_json::json;
use test_support::scene::{HERE, object};

use super::cluster::{Quality, Revision};
use super::judge::Judge;
use super::recent::is_known;
use super::targets::{binding, target};
use super::world::World;
use crate::backup::Backup;
use crate::fleet::{OWN_KINDS, USER_KINDS};

/// The name of the copy of the Release, of its Target and of their binding.
pub const COPY: &str = "copy";
/// The seconds for which a restored rollout waits for the rest of the backup.
const AFTER_RESTORE: u64 = 310;

/// How `rollout undo` is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undo {
    Plain,
    Now,
    To(Revision),
}

impl World {
    /// Runs `rollout VERB fleet/web ARGUMENTS`. Returns whether it has succeeded.
    async fn command(&mut self, verb: &str, arguments: &[&str]) -> bool {
        let done = crate::person::rollout(&self.sim, &[&[verb, "fleet/web"], arguments].concat()).await;
        let (Ok(answer) | Err(answer)) = &done;
        self.note(format!("rollout {verb} {arguments:?}: {answer}"));
        done.is_ok()
    }

    /// Returns whether the controller has seen the last edit and the last request.
    pub fn is_settled(&self) -> bool {
        self.judge.content.sure(self.now).is_some() && is_known(self.last_request, self.now)
    }

    /// Returns the revision that the status names, with its id.
    fn shown(&mut self) -> Option<(Revision, String)> {
        let id = self.release["status"]["rollout"]["revision"].clone();
        Some((self.revision(&id)?, id.as_str()?.to_owned()))
    }

    pub async fn edit(&mut self, quality: Quality) {
        let revision = self.qualities.len() as Revision + 1;
        self.qualities.insert(revision, quality);
        self.apply(revision).await;
    }

    /// Sets the spec, as a commit does.
    pub async fn apply(&mut self, revision: Revision) {
        if revision != self.judge.content.get() {
            self.note(format!("apply {revision}: {:?}", self.qualities[&revision]));
            self.patch_release(json!({ "values": { "replicaCount": revision } })).await;
            self.tell_judge(|judge, facts| judge.applied(revision, facts));
        }
    }

    /// Returns whether the command has succeeded.
    pub async fn undo(&mut self, how: Undo) -> bool {
        let arguments = match how {
            Undo::Plain => Vec::new(),
            Undo::Now => vec!["--now".to_owned()],
            Undo::To(revision) => vec![format!("--to-revision={}", self.ids[&revision])],
        };
        if !self.command("undo", &arguments.iter().map(String::as_str).collect::<Vec<_>>()).await {
            return false;
        }
        self.last_request = self.now;
        let release = self.sim.server.get_object("Release", "fleet", "web").unwrap();
        let revision = release["spec"]["values"]["replicaCount"].as_u64().unwrap();
        if revision != self.judge.content.get() {
            self.note(format!("the spec has {revision}"));
            let verdict = self.tell_judge(|judge, facts| judge.undid(revision, how, facts));
            self.require(verdict);
        }
        true
    }

    pub async fn pause(&mut self) {
        if self.command("pause", &[]).await {
            self.judge.is_paused.set(true, self.now);
        }
    }

    pub async fn resume(&mut self) {
        if self.command("resume", &[]).await {
            self.last_request = self.now;
            self.tell_judge(Judge::resumed);
        }
    }

    /// Approves the stage that waits, or else any stage in advance.
    pub async fn approve(&mut self) {
        let Some((revision, id)) = self.shown() else { return };
        let waiting = &self.release["status"]["rollout"]["awaitsApproval"];
        let at = self.plan.stages.iter().position(|stage| *waiting == stage.name);
        let at = at.unwrap_or_else(|| self.rng.usize(0..self.plan.stages.len()));
        if self.command("approve", &["--revision", &id, "--stage", self.plan.stages[at].name]).await {
            self.judge.approved(revision, at);
        }
    }

    pub async fn expedite(&mut self) {
        let Some((revision, id)) = self.shown() else { return };
        if self.command("expedite", &["--revision", &id, "--reason", "it is urgent"]).await {
            self.judge.attempt(revision).is_expedited = true;
        }
    }

    pub async fn skip(&mut self, name: &str) {
        let Some((revision, _)) = self.shown() else { return };
        if self.command("skip", &[name]).await {
            self.judge.attempt(revision).skipped.insert(name.to_owned());
        }
    }

    /// Copies the Release with its annotations, and binds the copy to a Target of its own.
    pub fn copy_release(&mut self) {
        self.note("copy the Release");
        self.copied = Some(self.judge.content.get());
        let mut copy = object("Release", "fleet", COPY, self.release["spec"].clone());
        copy["metadata"]["annotations"] = self.release["metadata"]["annotations"].clone();
        for object in [copy, target(COPY), binding(COPY, COPY, COPY)] {
            self.sim.server.install(object).unwrap();
        }
    }

    /// Restores etcd from a snapshot of this moment, some time later.
    pub async fn restore_etcd(&mut self) {
        self.kill();
        self.note("a snapshot of etcd is taken");
        self.loses_reports = true;
        let seconds = self.rng.u64(5..60);
        self.pass(seconds).await;
        self.loses_reports = false;
        self.note("etcd is restored");
    }

    /// Loses all objects, and restores them without their status.
    pub async fn restore_backup(&mut self) {
        self.kill();
        self.note("restore a backup");
        let more = [("ReleaseRevision", "releaserevisions"), ("TargetReport", "targetreports")];
        let kinds: Vec<_> = USER_KINDS.into_iter().chain(OWN_KINDS).chain(more).collect();
        let names = kinds.iter().map(|(kind, _)| *kind).collect();
        let mut backup = Backup::of_kinds(&self.sim.server, &mut self.rng, names, |_| true);
        for (kind, plural) in kinds {
            for mut lost in self.sim.server.objects(kind) {
                let name = lost["metadata"]["name"].take();
                let name = name.as_str().unwrap();
                if !lost["metadata"]["finalizers"].is_null() {
                    self.sim
                        .patch(plural, "fleet", name, json!({ "metadata": { "finalizers": null } }))
                        .await;
                }
                self.sim.delete(&format!("{HERE}/{plural}/{name}")).await;
            }
        }
        backup.restore(&self.sim.server, usize::MAX);
        // The backup may bring back a Target that was being deleted. Its user deletes it again.
        for target in self.sim.server.objects("Target") {
            let name = target["metadata"]["name"].as_str().unwrap();
            if name != COPY && !self.sites.contains_key(name) {
                self.sim.delete(&format!("{HERE}/targets/{name}")).await;
            }
        }
        self.judge.is_stalled.set(false, self.now);
        self.delay_after_restart = AFTER_RESTORE;
    }
}
