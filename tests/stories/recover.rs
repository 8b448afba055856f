//! `recover` on a new, a restored and a replaced management cluster. The clusters are played, and follow the logins in their charts.

use std::cell::RefCell;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube_embedded::{Server, TokioClock};
use oci_embedded::{Fault, RegistryOperation, RegistryStore};
use oci_registry::{Credentials, Endpoint, Reference};
use serde_json::{Value, json};
use solar_api::TargetReportSpec;
use solar_api::names::{LOGIN_ANNOTATION, REPLACED_ANNOTATION, SUSPEND_ANNOTATION};
use solar_controller::agent;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use solar_core::charts::layout;
use solar_core::naming::object::ObjectName;
use solar_recover::Options;
use test_support::recover::{self, defaults};
use test_support::scene::{install_platform, install_target, object, pass};
use test_support::{REGISTRY, Simulation, on_paused_time, options, start, test_servers};

use crate::stories::restore::accept;

const TARGETS: [&str; 2] = ["one", "two"];
const MOMENT: Duration = Duration::from_secs(30);

struct Edge {
    name: &'static str,
    cluster: SimulatedCluster,
    key: Option<&'static str>,
    is_on: bool,
    /// The number of the management cluster to which it reports.
    reports_to: usize,
    /// The last report, with where and in which minute it was sent.
    sent: Option<(TargetReportSpec, usize, i64)>,
}

struct World {
    folder: tempfile::TempDir,
    store: RegistryStore,
    /// The management clusters. The address of each is its number.
    hubs: Vec<Simulation>,
    edges: RefCell<Vec<Edge>>,
}

impl World {
    /// Both clusters run `web` with one replica, and report to management cluster 0.
    async fn new(keys: [Option<&'static str>; 2]) -> Self {
        let edge = |(name, key)| Edge {
            name,
            cluster: SimulatedCluster::default(),
            key,
            is_on: true,
            reports_to: 0,
            sent: None,
        };
        let edges = RefCell::new(TARGETS.into_iter().zip(keys).map(edge).collect());
        let (folder, store) = (tempfile::tempdir().unwrap(), test_servers().1);
        let mut world = Self { folder, store, hubs: Vec::new(), edges };
        world.build();
        world.during(pass(MOMENT)).await;
        world
    }

    fn file(&self, hub: usize) -> PathBuf {
        self.folder.path().join(hub.to_string())
    }

    /// Copies the store of the newest management cluster for the next one.
    fn take_snapshot(&self) {
        std::fs::copy(self.file(self.hubs.len() - 1), self.file(self.hubs.len())).unwrap();
    }

    /// Starts the next management cluster, which is empty unless there is a snapshot.
    fn start(&mut self) {
        let number = self.hubs.len();
        let now = self.hubs.first().map_or("2026-01-01T00:00:00Z".parse().unwrap(), |it| it.server.now());
        let builder = Server::builder().clock(Arc::new(TokioClock::starting_at(now))).seed(number as u64 + 1);
        let server = builder.open(self.file(number)).unwrap().server;
        for crd in solar_api::crds() {
            server.apply_crd(crd).unwrap();
        }
        let mut options = options();
        (options.target.stale_grace, options.target.keep_bootstraps) = (Duration::from_hours(1), 3);
        let running = start(&server, &self.store, options, &format!("controller-{number}"));
        let client = server.client("default");
        self.hubs.push(Simulation { server, store: self.store.clone(), client, running });
    }

    /// Starts a management cluster from git.
    fn build(&mut self) {
        self.start();
        install_platform(self.hub());
        for name in TARGETS {
            install_target(self.hub(), name, "charts");
        }
    }

    /// Stops the controller of the newest management cluster.
    fn lose(&self) {
        let name = format!("controller-{}", self.hubs.len() - 1);
        self.hub().server.fence(&name);
        self.store.fence(&name);
    }

    fn hub(&self) -> &Simulation {
        self.hubs.last().unwrap()
    }

    async fn change(&self, hub: usize, replicas: u32) {
        let values = json!({ "spec": { "values": { "replicaCount": replicas } } });
        self.hubs[hub].patch("releases", "fleet", "web", values).await;
        self.during(pass(MOMENT)).await;
    }

    fn versions(&self, target: &str) -> Vec<i64> {
        let (prefix, tags) = (format!("fleet/bootstrap-{target}:"), self.hub().tags());
        let mut all: Vec<_> =
            tags.iter().filter_map(|it| layout::parse_bootstrap_tag(it.strip_prefix(&prefix)?)).collect();
        all.sort_unstable();
        all
    }

    fn replicas(&self) -> Vec<Value> {
        let count = |edge: &Edge| {
            edge.cluster.model().releases().find_map(|it| it.workload).unwrap().values["replicaCount"].clone()
        };
        self.edges.borrow().iter().map(count).collect()
    }

    fn endpoint() -> Endpoint {
        let login = Credentials::Basic { username: "solar".to_owned(), password: "solar-dev".to_owned() };
        Endpoint::anonymous(REGISTRY, true).with_credentials(login)
    }

    /// Lets a cluster install its highest chart, take the login in it, and report.
    async fn play(&self, at: usize) {
        let name = TARGETS[at];
        let Some(version) = self.versions(name).pop().filter(|_| self.edges.borrow()[at].is_on) else {
            return;
        };
        let (repository, tag) = (format!("fleet/bootstrap-{name}"), layout::bootstrap_tag(version));
        let (flux, reference) = (self.store.client("flux"), Reference::tag(&tag));
        let manifest = flux.manifest(&Self::endpoint(), &repository, &reference).await.unwrap().unwrap();
        let manifest: Value = serde_json::from_slice(&manifest.bytes).unwrap();
        let now = self.hub().server.now();
        let (hub, report) = {
            let edge = &mut self.edges.borrow_mut()[at];
            if let Some(login) = manifest["annotations"][LOGIN_ANNOTATION].as_str() {
                let parts: Vec<_> = login.split('/').collect();
                assert_eq!(Some(parts[1]), edge.key, "the login of {}", edge.name);
                edge.reports_to = parts[0].parse().unwrap();
            }
            edge.cluster
                .install(&format!("oci://{REGISTRY}/{repository}:{tag}"), &StoredCharts(vec![&self.store]));
            let report = TargetReportSpec {
                agent_key: edge.key.map(str::to_owned),
                reporter: Some(name.to_owned()),
                ..edge.cluster.report(false)
            };
            let next = Some((report.clone(), edge.reports_to, now.as_second() / 60));
            if std::mem::replace(&mut edge.sent, next.clone()) == next {
                return;
            }
            (edge.reports_to, TargetReportSpec { observed_at: Some(Time(now)), ..report })
        };
        agent::store(&self.hubs[hub].client, &ObjectName::new("fleet", name), report).await.unwrap();
    }

    async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            if let Ok(result) = tokio::time::timeout(Duration::from_secs(2), &mut work).await {
                return result;
            }
            for at in 0..TARGETS.len() {
                self.play(at).await;
            }
        }
    }

    async fn recover(&self, hub: usize, options: &Options) -> (bool, String) {
        self.during(recover::run(&self.hubs[hub], &hub.to_string(), options)).await
    }

    /// Runs `recover`, which must succeed, and returns its output.
    async fn recovers(&self, hub: usize, options: &Options) -> String {
        let (is_success, said) = self.recover(hub, options).await;
        assert!(is_success, "{said}\n{}", self.hubs[hub].describe());
        said
    }

    /// The same for a run that must write nothing.
    async fn changes_nothing(&self, hub: usize, options: &Options) -> String {
        let state = || {
            let objects =
                ["Target", "RenderArtifact"].into_iter().flat_map(|it| self.hubs[hub].server.objects(it));
            (
                objects.map(|it| it["metadata"]["resourceVersion"].clone()).collect::<Vec<_>>(),
                self.hub().tags(),
            )
        };
        self.during(pass(MOMENT)).await;
        let before = state();
        let said = self.recovers(hub, options).await;
        self.during(pass(MOMENT)).await;
        assert_eq!(state(), before, "{said}");
        said
    }
}

#[track_caller]
fn assert_has(said: &str, parts: &[&str]) {
    for part in parts {
        assert!(said.contains(part), "no `{part}` in:\n{said}");
    }
}

const KEYS: [Option<&str>; 2] = [Some("a"), Some("b")];

#[test]
fn a_healthy_fleet_stays_as_it_is_and_an_empty_one_is_an_error() {
    on_paused_time(|| async {
        let world = World::new([Some("a"), None]).await;
        world.change(0, 2).await;
        let said = world.changes_nothing(0, &Options { keep_bootstraps: Some(0), ..defaults() }).await;
        assert_eq!(said, "Found 2 Targets, 2 with a current report.\nNothing was changed.");
        let (is_success, said) =
            world.recover(0, &Options { namespace: Some("typo".into()), ..defaults() }).await;
        assert!(!is_success && said.starts_with("there is no Target to recover"), "{said}");
    });
}

#[test]
fn after_a_rebuild_the_agents_report_again_and_what_differs_from_git_is_listed() {
    on_paused_time(|| async {
        let mut world = World::new(KEYS).await;
        for replicas in 2..=5 {
            world.change(0, replicas).await;
        }
        let before = world.versions("one");
        world.lose();
        world.build();
        let said = world.changes_nothing(1, &Options { is_dry_run: true, ..defaults() }).await;
        assert_has(&said, &["Would send a new login to 2 Targets: fleet/one, fleet/two"]);

        let said = world.recovers(1, &defaults()).await;
        let expected = [
            "Sent a new login to 2 Targets",
            "Targets with a current report: 2 of 2.",
            "Release fleet/web is held:",
            "runs on fleet/one, fleet/two",
            "    solar-controller accept-restore fleet/web",
            "lost the pauses, undos and suspensions",
        ];
        assert_has(&said, &expected);
        assert_eq!(world.replicas(), [5, 5]);
        // The announcement, the login, and two earlier charts: three versions stay below the current one.
        let last = before[before.len() - 1];
        assert_eq!(world.versions("one"), [last - 1, last, last + 1, last + 2], "{said}");
        assert_has(&world.changes_nothing(1, &defaults()).await, &["Nothing was changed.", "accept-restore"]);
    });
}

#[test]
fn targets_without_their_releases_are_recovered_and_keep_their_workloads() {
    on_paused_time(|| async {
        let mut world = World::new(KEYS).await;
        world.change(0, 2).await;
        world.lose();
        world.start();
        install_platform(world.hub());
        for name in TARGETS {
            let spec = json!({ "renderRegistryRef": { "name": "charts" } });
            world.hub().server.install(object("Target", "fleet", name, spec)).unwrap();
        }
        assert_has(&world.recovers(1, &defaults()).await, &["Targets with a current report: 2 of 2."]);
        assert_eq!(world.replicas(), [2, 2]);
    });
}

#[test]
fn a_controller_that_may_not_list_tags_and_has_missed_the_earlier_charts_is_named() {
    on_paused_time(|| async {
        let mut world = World::new(KEYS).await;
        world.lose();
        for name in TARGETS {
            world.store.remove_tag(&format!("fleet/bootstrap-{name}"), "v0.0.1");
        }
        world.store.set_faults(|it| {
            let is_refused = it.actor == "controller-1" && it.operation == RegistryOperation::Tags;
            if is_refused { Fault::status(403, "DENIED") } else { Fault::None }
        });
        world.build();
        let (is_success, said) = world.recover(1, &defaults()).await;
        assert!(!is_success, "{said}");
        assert_has(&said, &["not continued (2 Targets)", "may not list tags", "connect fleet/one"]);
    });
}

#[test]
fn a_run_that_is_killed_at_any_time_is_completed_by_the_next_one() {
    for millis in [0, 1, 50, 1_000, 3_000, 6_000] {
        on_paused_time(move || async move {
            let mut world = World::new(KEYS).await;
            world.take_snapshot();
            world.change(0, 2).await;
            world.change(0, 3).await;
            world.lose();
            world.start();
            let options = Options { keep_bootstraps: Some(0), ..defaults() };
            let killed = tokio::time::timeout(Duration::from_millis(millis), world.recover(1, &options));
            killed.await.ok();
            let said = world.recovers(1, &options).await;
            assert_has(&said, &["accept-restore fleet/web"]);
            assert_eq!(world.replicas(), [3, 3], "{said}");
            assert!(world.edges.borrow().iter().all(|it| it.reports_to == 1), "{said}");
            let artifacts: Vec<_> =
                world.hub().server.objects("RenderArtifact").map(|it| it["spec"].clone()).collect();
            for version in world.versions("one") {
                let is_its = |it: &Value| {
                    it["repository"] == "fleet/bootstrap-one" && it["tag"] == layout::bootstrap_tag(version)
                };
                assert!(artifacts.iter().any(is_its), "version {version} is an orphan: {said}");
            }
            world.changes_nothing(1, &options).await;
        });
    }
}

#[test]
fn clusters_that_need_a_person_are_listed_with_their_commands_and_keep_their_tags() {
    for (keys, is_suspended, expected) in [
        ([Some("a"), None], false, "No key for a login (1 Target)"),
        (KEYS, true, "Suspended, so no login is delivered (1 Target)"),
        (KEYS, false, "No report of the new chart (1 Target)"),
    ] {
        on_paused_time(move || async move {
            let mut world = World::new(keys).await;
            // Only the next chart records that an older agent has reported.
            for replicas in [2, 1] {
                world.change(0, replicas).await;
            }
            let before = world.versions("two");
            world.lose();
            world.edges.borrow_mut()[1].is_on = false;
            world.build();
            let annotations = json!({ SUSPEND_ANNOTATION: is_suspended.to_string() });
            world
                .hub()
                .patch("targets", "fleet", "two", json!({ "metadata": { "annotations": annotations } }))
                .await;
            let options = Options { keep_bootstraps: Some(0), timeout: Duration::from_mins(1), ..defaults() };
            let (is_success, said) = world.recover(1, &options).await;
            assert!(!is_success, "{said}");
            let command = "    solar-controller connect fleet/two --cluster-context CONTEXT --reset server";
            assert_has(&said, &[expected, command, "current report: 1 of 2."]);
            assert!(world.versions("two").starts_with(&before), "{said}");
        });
    }
}

#[test]
fn the_original_of_a_snapshot_stops_and_can_take_the_fleet_back() {
    on_paused_time(|| async {
        let mut world = World::new(KEYS).await;
        world.take_snapshot();
        world.start();
        // Nothing but the missing reports shows that this is a copy.
        world.during(pass(Duration::from_mins(16))).await;
        assert_has(
            &world.recovers(1, &defaults()).await,
            &["in charge of 2 Targets", "a new login to 2 Targets"],
        );
        world.change(1, 2).await;
        world.change(0, 3).await;
        assert_eq!(world.replicas(), [2, 2]);
        let reason = |hub: usize| world.hubs[hub].condition("Target", "fleet", "one", "Ready").unwrap().1;
        assert_eq!(reason(0), "Replaced");

        let said = world.recovers(0, &defaults()).await;
        assert_has(&said, &["Another management cluster is in charge of 2.", "accept-restore fleet/web"]);
        assert_eq!(world.replicas(), [2, 2], "{said}");
        let is_marked = |it: Value| it["metadata"]["annotations"][REPLACED_ANNOTATION].is_string();
        assert!(!world.hubs[0].server.objects("RenderArtifact").any(is_marked), "{said}");
        accept(&world.hubs[0], "web").await;
        world.change(0, 4).await;
        world.change(1, 5).await;
        assert_eq!((world.replicas(), reason(1)), (vec![json!(4); 2], "Replaced".to_owned()));
    });
}

#[test]
fn a_version_below_that_of_the_cluster_is_raised_unless_that_downgrades_a_workload() {
    for (running, is_raised) in [(None, true), (Some("99.0.0"), false)] {
        on_paused_time(move || async move {
            let world = World::new(KEYS).await;
            world.edges.borrow_mut()[0].is_on = false;
            // The registry was lost with the management cluster, so no chart shows how far the cluster has come.
            let mut report = world.edges.borrow()[0].cluster.report(false);
            (report.bootstrap_version, report.observed_at) = (40, Some(Time(world.hub().server.now())));
            if let Some(version) = running {
                report.releases[0].chart_version = Some(version.to_owned());
            }
            agent::store(&world.hub().client, &ObjectName::new("fleet", "one"), report).await.unwrap();
            let (_, said) = world.recover(0, &Options { timeout: MOMENT, ..defaults() }).await;
            assert_eq!(world.versions("one").pop() == Some(41), is_raised, "{said}");
            let expected = if is_raised { "Raised the bootstrap version" } else { "would go from 99.0.0 to" };
            assert_has(&said, &[expected]);
        });
    }
}
