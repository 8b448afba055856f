//! `recover` on a management cluster that was built again from git, compared with a change for all Targets on the old one. Both
//! end when every cluster has reported its new chart. The charts go to the embedded registry, from which the played clusters read.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use futures::StreamExt as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, ResourceExt as _};
use oci_embedded::RegistryStore;
use oci_registry::{Address, Credentials, Endpoint, Reference};
use serde_json::{Value, json};
use solar_api::names::LOGIN_ANNOTATION;
use solar_api::{Target, TargetReportSpec};
use solar_cluster::login::PrivateKey;
use solar_controller::agent;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use solar_core::naming::object::ObjectName;
use test_support::test_cluster::{ServerKind, TestCluster};

use crate::simple_client::SimpleClient;
use crate::{POLL, install, ready, say, until_idle};

const FLAGS: [&str; 3] = ["--leader-elect=false", "--stale-grace=1h", "--keep-bootstraps=3"];

/// The clusters, which share one key.
#[derive(Clone)]
struct Clusters {
    store: RegistryStore,
    key: String,
    reports: Arc<AtomicUsize>,
}

impl Clusters {
    /// Reports each new chart of each Target. With `needs_login`, only a chart that has one.
    async fn play(self, client: Client, needs_login: bool) {
        let mut seen = BTreeMap::new();
        let targets = watcher(Api::<Target>::all(client.clone()), watcher::Config::default());
        let charts = targets.default_backoff().applied_objects().filter_map(move |target| {
            let chart = target.ok().and_then(|it| Some((it.status.as_ref()?.chart_url.clone()?, it)));
            let is_new =
                |(url, it): &(String, Target)| seen.insert(it.name_any(), url.clone()).as_ref() != Some(url);
            std::future::ready(chart.filter(is_new))
        });
        let (clusters, client) = (&self, &client);
        let report = |(url, target): (String, Target)| async move {
            if !needs_login || clusters.has_login(&url).await {
                clusters.report(client, &url, &target).await;
            }
        };
        charts.for_each_concurrent(8, report).await;
    }

    async fn has_login(&self, url: &str) -> bool {
        let (address, tag) = url.rsplit_once(':').expect("a tag");
        let Address { host, repository, .. } = Address::parse(address).expect("an address");
        let login = Credentials::Basic { username: "solar".to_owned(), password: "solar-dev".to_owned() };
        let (flux, endpoint) =
            (self.store.client("flux"), Endpoint::anonymous(&*host, true).with_credentials(login));
        let manifest = flux.manifest(&endpoint, &repository, &Reference::tag(tag)).await;
        let manifest = manifest.expect("a response").expect("a chart");
        serde_json::from_slice::<Value>(&manifest.bytes).expect("JSON")["annotations"][LOGIN_ANNOTATION]
            .is_string()
    }

    async fn report(&self, client: &Client, url: &str, target: &Target) {
        let report = {
            let mut cluster = SimulatedCluster::default();
            cluster.install(url, &StoredCharts(vec![&self.store]));
            TargetReportSpec {
                observed_at: Some(Time(jiff::Timestamp::now())),
                target_uid: target.uid(),
                agent_key: Some(self.key.clone()),
                ..cluster.report(false)
            }
        };
        let name = ObjectName::new(target.namespace().unwrap_or_default(), target.name_any());
        agent::store(client, &name, report).await.expect("a report");
        self.reports.fetch_add(1, Ordering::Relaxed);
    }

    fn until_reported(&self, cluster: &TestCluster, reports: usize) {
        while self.reports.load(Ordering::Relaxed) < reports {
            cluster.pause(POLL / 5);
        }
    }
}

/// Measures one fleet.
pub fn run(targets: usize, build: impl Fn() -> Command) -> Option<()> {
    let start = |cluster: &TestCluster, clusters: &Clusters, needs_login: bool| {
        cluster.install_crds();
        install(cluster, &SimpleClient::new(cluster), targets);
        cluster.runtime.spawn(clusters.clone().play(cluster.client.clone(), needs_login));
        cluster.run_command(build(), &cluster.kubeconfig("run"), &FLAGS)
    };
    let old = TestCluster::without_crds(ServerKind::Real, "bench")?;
    println!("{targets} Targets that move to a new management cluster");
    let clusters =
        Clusters { store: old.store.clone(), key: PrivateKey::generate().public(), reports: Arc::default() };
    let program = start(&old, &clusters, false);
    // The second chart records the key.
    clusters.until_reported(&old, 2 * targets);
    until_idle(&old, &program);
    let began = Instant::now();
    old.patch(&old.fleet("releases/one"), &json!({ "spec": { "values": { "a": 2 } } }));
    clusters.until_reported(&old, 3 * targets);
    let change = began.elapsed();
    say("one changed Release, until all have reported it, s", format!("{:.2}", change.as_secs_f64()));
    until_idle(&old, &program);
    drop(program);

    let mut new = TestCluster::without_crds(ServerKind::Real, "bench")?;
    new.registry.clone_from(&old.registry);
    let program = start(&new, &clusters, true);
    new.patch(&new.fleet("releases/one"), &json!({ "spec": { "values": { "a": 2 } } }));
    while ready(&new, 4) < targets {
        new.pause(POLL * 4);
    }
    until_idle(&new, &program);
    let logins = json!({ "auths": { &old.registry: { "username": "solar", "password": "solar-dev" } } });
    std::fs::write(new.path("logins.json"), logins.to_string()).expect("a writable folder");
    let mut command = build();
    command.arg("recover").arg("--kubeconfig").arg(new.path("kubeconfig"));
    command.arg("--registry-config").arg(new.path("logins.json"));
    let began = Instant::now();
    let status = command.status().expect("the program");
    let took = began.elapsed();
    assert!(status.success(), "{status}");
    say(
        "recover, s, and as a multiple of the change",
        format!("{:.2} {:.2}", took.as_secs_f64(), took.div_duration_f64(change)),
    );
    Some(())
}
