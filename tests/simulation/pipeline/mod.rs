//! The story of a pipeline. Each commit of a team goes through `apply` and `wait`, while jobs and the controller are killed, and users
//! patch and pause. The promise is that a green pipeline means that the commit runs.

mod commit;

use std::cell::RefCell;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube_embedded::{Fault, FaultPlan, FaultRule};
use serde_json::{Value, json};
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use solar_core::naming::object::ObjectName;
use solar_pipeline::apply::{self, Flags, Job, Origin};
use solar_pipeline::record::{ENTRY, Progress, Record, Set};
use solar_pipeline::wait::{self, Format, Which};
use test_support::scene::{HERE, install_platform, pass};
use test_support::{Simulation, options, start};
use tokio_util::sync::CancellationToken;

use self::commit::{Commit, FAILURE, RELEASES, TARGETS};
use crate::story::{in_system, on_own_thread, paused_runtime};

const COMMITS: usize = 8;
/// The value `image` of a hotfix.
const HOTFIX: &str = "hotfix";

/// Runs the story of `seed`. Returns what has happened and the writes, or the message of the failed check.
pub fn run(seed: u64) -> Result<(String, Vec<String>), String> {
    on_own_thread(seed, move || {
        in_system(&paused_runtime(), async {
            let (sim, mut rng) = (Simulation::new(), fastrand::Rng::with_seed(seed));
            install_platform(&sim);
            sim.delete(&format!("{HERE}/releases/web")).await;
            let set = Set { namespace: "fleet".into(), name: "fleet".into() };
            let world = World { sim, set, clusters: RefCell::default(), log: RefCell::default() };
            futures::future::select(Box::pin(world.pull(rng.fork())), Box::pin(world.tell(rng))).await;
            world.log.take().join("\n")
        })
    })
}

struct World {
    sim: Simulation,
    set: Set,
    clusters: RefCell<[SimulatedCluster; 3]>,
    log: RefCell<Vec<String>>,
}

impl World {
    fn note(&self, what: impl std::fmt::Display) {
        self.log.borrow_mut().push(format!("{} {what}", self.sim.server.now().strftime("%T")));
    }

    fn check(&self, holds: bool, fault: &str) {
        assert!(holds, "{fault}\n{}\n{}", self.log.borrow().join("\n"), self.sim.describe());
    }

    fn stored(&self, kind: &str, name: &str) -> Value {
        self.sim.server.get_object(kind, "fleet", name).unwrap_or_default()
    }

    /// Returns the values of the workload on a cluster.
    fn running(&self, release: &str, target: usize) -> Option<Value> {
        let clusters = self.clusters.borrow();
        let mut workloads = clusters[target].model().releases().filter_map(|it| it.workload);
        workloads.find(|it| it.namespace == release).map(|it| Value::clone(&it.values))
    }

    /// Lets the clusters install and report in turn, forever. They lag behind the registry, so an early success is noticed.
    async fn pull(&self, mut rng: fastrand::Rng) {
        let mut seen = TARGETS.map(|_| None);
        for (turn, (at, name)) in TARGETS.into_iter().enumerate().cycle().enumerate() {
            pass(Duration::from_millis(rng.u64(500..5000))).await;
            let target = self.stored("Target", name);
            let Some(url) = target["status"]["chartURL"].as_str() else { continue };
            let request = serde_json::from_value(target["status"]["reportRequestTime"].clone()).unwrap();
            let news = (url.to_owned(), Option::clone(&request), turn / 30);
            if seen[at].replace(news.clone()) == Some(news) {
                continue;
            }
            self.clusters.borrow_mut()[at].install(url, &StoredCharts(vec![&self.sim.store]));
            let mut report = self.clusters.borrow()[at].report(false);
            report.target_uid = target["metadata"]["uid"].as_str().map(Into::into);
            (report.requested_at, report.observed_at) = (request, Some(Time(self.sim.server.now())));
            let name = ObjectName::new("fleet", name);
            solar_controller::agent::store(&self.sim.client, &name, report).await.unwrap();
        }
    }

    async fn tell(&self, mut rng: fastrand::Rng) {
        let (mut history, mut controllers) = (vec![Commit::first()], Vec::new());
        self.check(self.apply("job", &history[0]).await, "the first apply has failed");
        self.sim.until("all clusters report", |sim| sim.server.count("TargetReport") == 3).await;
        self.check(self.is_green(&history[0]).await, "the first commit is not green");
        while history.len() <= COMMITS {
            self.meddle(&mut rng).await;
            let base = history.len() - 1;
            for _ in 0..rng.choice([1, 1, 2]).unwrap() {
                let next = Commit::after(&history, &mut rng);
                self.note(format!("commit {}: {:?} {}", next.number, next.rings, json!(next.releases)));
                history.push(next);
            }
            let outage = (rng.u8(..3) == 0).then(|| (rng.u64(..15), rng.u64(1..30)));
            let restart = async {
                let Some((after, length)) = outage else { return };
                let Simulation { server, store, .. } = &self.sim;
                let name = format!("controller{}", "+".repeat(controllers.len()));
                pass(Duration::from_secs(after.saturating_sub(5))).await;
                self.note(format!("the controller is down for {length} s"));
                server.fence(&name);
                store.fence(&name);
                pass(Duration::from_secs(length)).await;
                controllers.push(start(server, store, options(), &format!("{name}+")));
            };
            tokio::join!(biased; restart, Box::pin(self.merge(&history, base, &mut rng)));
        }
    }

    /// A user may patch a hotfix, pause or resume.
    async fn meddle(&self, rng: &mut fastrand::Rng) {
        let (name, spec) = match (rng.u8(..8), is_paused(&self.stored("Release", "web"))) {
            (0 | 1, _) => (rng.choice(RELEASES).unwrap(), json!({ "values": { "image": HOTFIX } })),
            (2, false) => ("web", json!({ "rollout": { "paused": true } })),
            (2..6, true) => ("web", json!({ "rollout": { "paused": null } })),
            _ => return,
        };
        if uid(&self.stored("Release", name)).is_some() {
            self.note(format!("{name} is patched: {spec}"));
            self.sim.patch("releases", "fleet", name, json!({ "spec": spec })).await;
            pass(Duration::from_secs(rng.u64(..30))).await;
        }
    }

    /// Returns whether `apply` has succeeded.
    async fn apply(&self, actor: &str, commit: &Commit) -> bool {
        let job = Job {
            client: &self.sim.server.client_for(actor, "fleet"),
            set: &self.set,
            flags: &Flags { prune: true, ..Flags::default() },
            origin: &Origin { commit: Some(commit.hash()), ..Origin::default() },
            push: &|_| Ok(()),
            say: &|line| self.note(format!("  {actor}: {line:?}")),
            cancel: &CancellationToken::new(),
            now: self.sim.server.now(),
        };
        let done = apply::store(&job, Ok(commit.files())).await;
        done.map_err(|why| self.note(format!("  {actor}: {why:?}"))).is_ok()
    }

    /// Runs an `apply` that loses one answer, is cut off, or is killed.
    async fn stumble(&self, commit: &Commit, rng: &mut fastrand::Rng) {
        let fault = rng.choice([Fault::LoseAnswer, Fault::Refuse, Fault::Hang]).unwrap();
        let (counts_reads, at) =
            if rng.u8(..4) == 0 { (true, rng.i32(1..18)) } else { (false, rng.i32(2..7)) };
        self.note(format!("{fault:?} at {} {at}", if counts_reads { "request" } else { "write" }));
        let left = AtomicI32::new(at);
        self.sim.server.set_faults(FaultPlan::new().decide(move |request| {
            let is_own = &*request.actor == "unlucky";
            let step = i32::from(is_own && (counts_reads || request.verb.is_write()));
            let left = left.fetch_sub(step, Ordering::Relaxed);
            let is_hit = left <= step && (left > 0 || fault != Fault::LoseAnswer);
            if is_own && is_hit { fault.clone() } else { Fault::None }
        }));
        // The job is killed before its hanging request times out.
        tokio::time::timeout(Duration::from_secs(3), self.apply("unlucky", commit)).await.ok();
    }

    async fn is_green(&self, commit: &Commit) -> bool {
        let which = Which::Commit { revision: commit.hash(), checkout: None };
        let (limit, clock) = (Duration::from_mins(3), || self.sim.server.now());
        let done =
            Box::pin(wait::follow(&self.sim.client, &self.set, which, limit, &clock, &mut |_| ())).await;
        self.note(done.as_ref().map_or_else(Clone::clone, |it| it.render(Format::Text)));
        done.is_ok_and(|it| it.exit_code() == 0)
    }

    /// Applies the last commit, and checks the promises. The one at `applied` is stored already, and the job of one between them stumbles.
    async fn merge(&self, history: &[Commit], applied: usize, rng: &mut fastrand::Rng) {
        let commits = &history[applied..];
        let (mut base, head, server) = (&commits[0], commits.last().unwrap(), &self.sim.server);
        let targets = || TARGETS.map(|it| uid(&self.stored("Target", it)));
        let hotfixes =
            |name| (0..3).filter_map(|at| self.running(name, at)).filter(|it| it["image"] == HOTFIX).count();
        let (uids, before) = (targets(), RELEASES.map(|it| (it, self.stored("Release", it), hotfixes(it))));
        if commits.len() > 2 || rng.bool() {
            self.stumble(&commits[1], rng).await;
            pass(Duration::from_secs(rng.choice([0, 20]).unwrap())).await;
            // A run that has only lost its last answer leaves nothing to the next commit.
            let record = self.stored("ConfigMap", &self.set.config_map());
            let record: Record = serde_json::from_str(record["data"][ENTRY].as_str().unwrap()).unwrap();
            let last = record.runs.iter().rfind(|it| it.progress == Progress::Finished).unwrap();
            if commits.len() > 2 && last.commit == Some(commits[1].hash()) {
                base = &commits[1];
            }
        }
        let slow = |it| FaultRule::new(Fault::Delay(Duration::from_millis(rng.u64(..100)))).actor(it);
        server.set_faults(["job", "twin"].map(slow).into_iter().fold(FaultPlan::new(), FaultPlan::rule));
        let jobs = ["job", "twin"].into_iter().take(rng.usize(1..=2)).map(|it| self.apply(it, head));
        self.check(futures::future::join_all(jobs).await.contains(&true), "apply has failed without a fault");
        server.reset_requests();
        self.check(self.apply("again", head).await, "a repeated apply has failed");
        let writes = server.requests().iter().any(|it| &*it.actor == "again" && it.verb.is_write());
        self.check(!writes, "a repeated apply writes");

        let (is_green, mut is_sound) = (self.is_green(head).await, true);
        let is_relabelled = commits.iter().any(|it| it.rings != head.rings);
        // After a prune, and on an edited Target, every workload counts.
        let has_pruned =
            commits.windows(2).any(|it| it[0].releases.keys().any(|name| !it[1].releases.contains_key(name)));
        self.check(targets() == uids, "a Target in the files is pruned");
        for (name, old, old_hotfixes) in before {
            let (now, file) = (self.stored("Release", name), head.releases.get(name));
            let check = |holds, fault: &str| self.check(holds, &format!("{fault}: Release {name}"));
            check(uid(&now).is_some() == file.is_some(), "the stored objects differ from the files");
            if commits.iter().all(|it| it.releases.contains_key(name)) {
                check(uid(&now) == uid(&old), "an object in the files is pruned");
                check(is_paused(&now) == is_paused(&old), "a pause is lost");
            }
            let is_edited = commits.iter().any(|it| it.releases.get(name) != file);
            if is_edited || is_relabelled || has_pruned {
                let keeps_hotfix =
                    now["spec"]["values"]["image"] == HOTFIX && base.releases.get(name) == file;
                is_sound &= !(head.is_bad(name) || is_paused(&now) || keeps_hotfix);
            }
            if !is_edited && file.is_some() {
                check(now["spec"] == old["spec"], "an unrelated commit takes a patch back");
                let is_patched = old["spec"]["values"]["image"] == HOTFIX;
                check(!is_patched || hotfixes(name) >= old_hotfixes, "a cluster has lost its hotfix");
            }
            for (at, target) in TARGETS.iter().enumerate() {
                let (wanted, running) = (head.wanted(name, at), self.running(name, at));
                if is_green && wanted != base.wanted(name, at) {
                    // A new label does not take a Target past the stages of an earlier commit. It may change none of its present values.
                    let is_open =
                        base.releases.get(name) == file && now["status"]["rollout"]["phase"] == "Staged";
                    let earlier = history
                        .iter()
                        .filter(|_| is_open)
                        .filter_map(|it| Commit { rings: head.rings, ..it.clone() }.wanted(name, at));
                    // A Release that the commit does not touch keeps its hotfix.
                    let patched = wanted.clone().filter(|_| base.releases.get(name) == file).map(with_hotfix);
                    let mut earlier = earlier.flat_map(|it| [with_hotfix(it.clone()), it]).chain(patched);
                    let wanted = earlier.find(|it| Some(it) == running.as_ref()).or(wanted);
                    check(wanted.as_ref().is_none_or(|it| it[FAILURE].is_null()), "a bad commit is green");
                    check(
                        running == wanted,
                        &format!("the commit is green, but {target} runs {}", json!(running)),
                    );
                }
            }
        }
        self.check(is_green || !is_sound, "a good commit is not green");
    }
}

/// Returns the uid of an object that exists and is not being deleted.
fn uid(object: &Value) -> Option<Value> {
    object["metadata"].get("uid").filter(|_| object["metadata"]["deletionTimestamp"].is_null()).cloned()
}

fn is_paused(release: &Value) -> bool {
    release["spec"]["rollout"]["paused"] == true
}

fn with_hotfix(mut values: Value) -> Value {
    values["image"] = HOTFIX.into();
    values
}
