//! `apply`, and then `wait`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use solar_controller::cli::dev::clusters;
use solar_pipeline::apply::{self, ApplySuccess, Flags, Job, Origin};
use solar_pipeline::record::Set;
use solar_pipeline::wait::{self, Format, Report, Which};
use test_support::fleet::{broken, counts, replicas};
use test_support::scene::{HERE, install_platform};
use test_support::{Simulation, object, on_paused_time};
use tokio_util::sync::CancellationToken;

/// The files of a set, and the cluster to which they are applied.
pub struct Pipeline {
    pub sim: Simulation,
    pub set: Set,
    pub files: BTreeMap<String, Value>,
}

impl Pipeline {
    /// Has rolled out `web` with these further fields to the Targets.
    pub async fn new(targets: &[&str], web: Value) -> Self {
        let sim = Simulation::new();
        install_platform(&sim);
        sim.delete(&format!("{HERE}/releases/web")).await;
        sim.until("web is gone", |sim| sim.server.count("Release") == 0).await;
        let client = sim.server.client_for("clusters", "fleet");
        #[allow(clippy::disallowed_methods, reason = "the runtime of the test ends them")]
        tokio::spawn(clusters::simulate(client, sim.store.clone(), sim.running.app.clock));
        let mut this = Self {
            sim,
            set: Set { namespace: "fleet".into(), name: "fleet".into() },
            files: BTreeMap::new(),
        };
        for name in targets {
            this.target(name, "running");
        }
        this.release("web")
            .spec("web", web)
            .merge(0, &format!("web: succeeded ({} current)", targets.len()))
            .await;
        this
    }

    pub fn add(&mut self, kind: &str, name: &str, spec: Value) -> &mut Self {
        self.files.insert(name.into(), object(kind, &self.set.namespace, name, spec));
        self
    }

    /// The first letter of its name is its label `ring`.
    pub fn target(&mut self, name: &str, mode: &str) -> &mut Self {
        self.add(
            "Target",
            name,
            json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "site": name } }),
        );
        self.edit(name, &json!({ "metadata": { "labels": { "ring": &name[..1], SIMULATE_LABEL: mode } } }))
    }

    pub fn release(&mut self, name: &str) -> &mut Self {
        let spec = json!({
            "componentVersionRef": { "name": "web-1" }, "uniqueName": name, "targetNamespace": name, "targetSelector": {},
            "maxUninstalls": "100%",
        });
        self.add("Release", name, spec).spec(name, replicas(1))
    }

    pub fn edit(&mut self, name: &str, patch: &Value) -> &mut Self {
        json_patch::merge(self.files.get_mut(name).unwrap(), patch);
        self
    }

    pub fn spec(&mut self, name: &str, spec: Value) -> &mut Self {
        self.edit(name, &Value::from_iter([("spec", spec)]))
    }

    pub async fn apply(&self) -> Which {
        self.apply_with(Flags::default()).await.unwrap()
    }

    /// Applies with `--prune` and further `flags`.
    pub async fn apply_with(&self, flags: Flags) -> Result<Which, apply::Failure> {
        let job = Job {
            client: &solar_cluster::throttling::patient(self.sim.client.clone(), || ()),
            set: &self.set,
            flags: &Flags { prune: true, ..flags },
            origin: &Origin::default(),
            push: &|_| Ok(()),
            say: &drop,
            cancel: &CancellationToken::new(),
            now: self.sim.server.now(),
        };
        let objects = self.files.clone().into_iter().map(|(file, value)| solar_build::Object {
            file,
            value,
            ..Default::default()
        });
        match apply::store(&job, Ok(objects.collect())).await? {
            ApplySuccess::Applied(number) => Ok(Which::Run(number)),
            other => panic!("{other:?}"),
        }
    }

    pub async fn follow(&self, run: &Which, timeout: Duration) -> Result<Report, String> {
        let (client, clock) = (self.sim.server.client_for("wait", "fleet"), || self.sim.server.now());
        Box::pin(wait::follow(&client, &self.set, run.clone(), timeout, &clock, &mut |_| ())).await
    }

    /// Waits for two minutes at most, and checks the exit code and a part of the output.
    pub async fn expect(&self, run: &Which, code: u8, said: &str) {
        let done = self.follow(run, Duration::from_mins(2)).await;
        let (found, text) = done.map_or_else(|why| (2, why), |it| (it.exit_code(), it.render(Format::Text)));
        assert!(
            found == code && text.contains(said),
            "expected {code} with {said:?}, but got {found}:\n{text}"
        );
    }

    pub async fn merge(&self, code: u8, said: &str) -> Which {
        let run = self.apply().await;
        self.expect(&run, code, said).await;
        run
    }
}

#[test]
fn a_good_change_is_green_and_a_bad_one_stays_red_after_its_green_revert() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(&["c-1", "r-1"], json!({})).await;
        let good = git.spec("web", replicas(2)).merge(0, "2 current").await;
        assert_eq!(counts(&git.sim), [2, 2]);
        let bad = git.spec("web", broken(3)).merge(1, "out of memory").await;
        git.release("api").merge(0, "note: Release fleet/web has an unrelated failure").await;
        git.spec("web", replicas(2)).merge(0, "Release fleet/web: succeeded (2 current)").await;
        git.expect(&bad, 1, "reverted by run 5").await;
        git.expect(&good, 0, "later change from run 5").await;
    });
}
