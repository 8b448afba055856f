//! What the story has in addition if it is about takeovers: a management cluster that was given up returns with its controller.
//! People edit its Releases, and delete its Targets.
//!
//! The promise is that it changes nothing in the registry, says why, and can be torn down.

use std::sync::{Arc, Mutex};

use kube_embedded::{FaultPlan, Server};
use oci_embedded::{RegistryOperation, RequestInfo};
use serde_json::{Value, json};
use test_support::Simulation;

use super::app::SITES;
use super::git::path;
use super::judge::PromisesKept;
use super::world::{World, options, start};

/// How the names of their controllers begin.
const FORMER: &str = "former";

/// The management clusters that were given up.
#[derive(Default)]
pub struct Former {
    servers: Vec<Server>,
    pub writes: Writes,
}

/// What their controllers have written to the registry since.
#[derive(Clone, Default)]
pub struct Writes(Arc<Mutex<Vec<String>>>);

impl Writes {
    pub fn see(&self, request: &RequestInfo) {
        use RegistryOperation::{DeleteDigest, DeleteTag, PutManifest};
        let RequestInfo { actor, operation, repository, reference, .. } = request;
        if actor.starts_with(FORMER) && matches!(operation, PutManifest | DeleteTag | DeleteDigest) {
            self.0.lock().unwrap().push(format!("{operation:?} {repository}:{reference}"));
        }
    }

    fn are_none(&self) -> PromisesKept {
        let all = self.0.lock().unwrap();
        if all.is_empty() { Ok(()) } else { Err(format!("a replaced controller has written {all:?}")) }
    }
}

impl Former {
    /// Keeps a management cluster that is given up. One whose Targets have no charts yet would rightly take over.
    pub fn keep(&mut self, server: Server) {
        if has_announced(&server) {
            server.set_faults(FaultPlan::new());
            self.servers.push(server);
        }
    }
}

/// Returns whether each Target has pushed a chart.
fn has_announced(server: &Server) -> bool {
    let is_writer = |it: Value| it["status"]["writer"] == it["metadata"]["uid"];
    SITES.iter().all(|site| server.get_object("Target", "fleet", site).is_some_and(is_writer))
}

impl World {
    fn former(&mut self) -> &mut Former {
        self.former.as_mut().unwrap()
    }

    /// The fleet moves on without a management cluster, which then returns.
    pub async fn step_of_takeover(&mut self) {
        if self.former().servers.is_empty() {
            self.rebuild();
            self.restart();
            self.pass(180).await;
        }
        for _ in 0..self.rng.choice([0, 1, 5]).unwrap() {
            self.edit();
            self.pass(30).await;
        }
        let count = self.former().servers.len();
        if count > 0 && has_announced(&self.sim.server) {
            let at = self.rng.usize(..count);
            let server = self.former().servers.remove(at);
            self.let_return(server).await;
        }
    }

    async fn let_return(&mut self, server: Server) {
        let (name, checks_tags) = (format!("{FORMER}-{}", self.log.len()), self.rng.bool());
        self.note(format!("an old management cluster returns; it checks its tags: {checks_tags}"));
        let store = self.sim.store.clone();
        let running = start(&server, &store, options(self.seed, checks_tags), &name);
        let old = Simulation { client: server.client("default"), server, store, running };
        let mut is_torn_down = false;
        for round in 0..self.rng.u32(1..4) {
            let seconds = self.rng.choice([0, 3, 150]).unwrap();
            self.pass(seconds).await;
            match self.rng.u32(0..5) {
                0 | 1 => self.edit_former(&old, round).await,
                2 => self.delete_former(&old, &SITES[..1]).await,
                3 => {
                    self.delete_former(&old, &SITES).await;
                    is_torn_down = true;
                }
                _ => {
                    self.note("  its namespace is deleted");
                    old.delete("/api/v1/namespaces/fleet").await;
                    is_torn_down = true;
                    break;
                }
            }
        }
        // An artifact that a new process has never seen bound waits five minutes, or an hour if it has no chart.
        let is_left =
            |it: &Value| it["metadata"]["namespace"] == "fleet" && it["status"]["digest"].is_string();
        self.pass(420).await;
        let written = self.former().writes.are_none();
        self.require(written);
        let left = old.server.objects("RenderArtifact").filter(is_left).count();
        if is_torn_down && left > 0 {
            self.require(Err(format!("the old management cluster cannot be torn down\n{}", old.describe())));
        }
        for site in SITES.into_iter().filter(|_| checks_tags) {
            if old.condition("Target", "fleet", site, "Ready").is_some_and(|it| it.1 != "Replaced") {
                self.require(Err(format!(
                    "the old {site} does not say that it is replaced\n{}",
                    old.describe()
                )));
            }
        }
        old.server.fence(&name);
        old.store.fence(&name);
    }

    async fn edit_former(&mut self, old: &Simulation, round: u32) {
        self.note("  its Releases are edited");
        for release in old.server.objects("Release").collect::<Vec<_>>() {
            let [namespace, name] = ["namespace", "name"].map(|it| release["metadata"][it].as_str().unwrap());
            if release["metadata"]["deletionTimestamp"].is_null() {
                old.patch("releases", namespace, name, json!({ "spec": { "values": { FORMER: round } } }))
                    .await;
            }
        }
    }

    async fn delete_former(&mut self, old: &Simulation, sites: &[&str]) {
        self.note(format!("  its Targets {sites:?} are deleted"));
        for site in sites {
            old.delete(&path(&["Target", "fleet", site].map(str::to_owned))).await;
        }
    }
}
