//! Tests of the test bed itself: processes start, stop, keep their data, and end with the tests.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::api::{Api, DeleteParams, ObjectMeta, PostParams};
use test_bed::{ADMIN, Cluster, wait_until};

fn map(name: &str) -> ConfigMap {
    ConfigMap {
        metadata: ObjectMeta { name: Some(name.to_owned()), ..Default::default() },
        data: Some(BTreeMap::from([("a".to_owned(), "b".to_owned())])),
        ..Default::default()
    }
}

#[tokio::test]
async fn a_restarted_cluster_keeps_its_data() {
    let Some(cluster) = Cluster::builder().user("nobody", &[]).start() else { return };
    let maps: Api<ConfigMap> = Api::namespaced(cluster.client(), "default");
    maps.create(&PostParams::default(), &map("kept")).await.unwrap();

    cluster.api.stop();
    assert!(!cluster.api.is_running());
    assert!(maps.get("kept").await.is_err(), "the API server is stopped");
    cluster.start_api();
    assert!(maps.get("kept").await.is_ok());

    cluster.api.kill();
    cluster.etcd.kill();
    cluster.start_etcd();
    cluster.start_api();
    assert!(maps.get("kept").await.is_ok());

    let unprivileged = kube::Client::try_from(cluster.config("nobody")).unwrap();
    let refused = Api::<ConfigMap>::namespaced(unprivileged, "default").get("kept").await;
    assert!(matches!(refused, Err(kube::Error::Api(status)) if status.code == 403));
}

#[tokio::test]
async fn the_shared_cluster_finishes_deleting_namespaces() {
    let Some(cluster) = Cluster::shared() else { return };
    let namespaces: Api<Namespace> = Api::all(cluster.client());
    let metadata = ObjectMeta { name: Some("team".to_owned()), ..Default::default() };
    namespaces.create(&PostParams::default(), &Namespace { metadata, ..Default::default() }).await.unwrap();
    let maps: Api<ConfigMap> = Api::namespaced(cluster.client(), "team");
    maps.create(&PostParams::default(), &map("m")).await.unwrap();
    namespaces.delete("team", &DeleteParams::default()).await.unwrap();
    let gone = async {
        while namespaces.get_opt("team").await.unwrap().is_some() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(test_bed::DEADLINE, gone).await.unwrap();
}

fn runs(pid: &str) -> bool {
    // Zombies count as ended.
    std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

/// Starts a cluster, prints its location, and waits for a line on standard input.
fn start_victim() -> Option<Cluster> {
    let cluster = Cluster::builder().with_controllers().start()?;
    let pids = [&cluster.etcd, &cluster.api, &cluster.controllers].map(|part| part.id().unwrap().to_string());
    println!("victim {} {}", cluster.kubeconfig(ADMIN).display(), pids.join(" "));
    std::io::stdin().lines().next();
    Some(cluster)
}

/// Not a test: a process that another test kills.
#[test]
#[ignore = "waits to be killed"]
fn victim() {
    start_victim();
}

/// Not a test: a process that fails, for another test.
#[test]
#[ignore = "fails"]
fn failing_victim() {
    let _cluster = start_victim();
    panic!("as a test does that fails");
}

/// A test process with a cluster.
struct Victim {
    process: Child,
    kubeconfig: PathBuf,
    pids: Vec<String>,
}

impl Victim {
    /// Returns `None` if a program is missing.
    fn start(test: &str, temporary: &Path) -> Option<Self> {
        test_bed::tool("kube-apiserver")?;
        let mut process = Command::new(std::env::current_exe().unwrap())
            .args(["--ignored", "--exact", &format!("system::cluster::{test}"), "--nocapture"])
            .env("TMPDIR", temporary)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let output = BufReader::new(process.stdout.take().unwrap());
        // The test runner prints the name of the test on the same line.
        let line = output.lines().map(Result::unwrap).find(|line| line.contains("victim /")).expect("a line");
        let mut words = line.split("victim ").last().unwrap().split(' ').map(str::to_owned);
        let kubeconfig = PathBuf::from(words.next().unwrap());
        let pids: Vec<String> = words.collect();
        assert!(pids.len() == 3 && pids.iter().all(|pid| runs(pid)), "{line}");
        Some(Self { process, kubeconfig, pids })
    }

    fn wait_for_servers_to_end(&self) {
        wait_until("all have ended", || !self.pids.iter().any(|pid| runs(pid))).unwrap();
    }
}

/// Returns whether a process has this folder in its arguments.
fn is_in_use(folder: &Path) -> bool {
    let processes = std::fs::read_dir("/proc").unwrap().filter_map(Result::ok);
    // Processes may end while they are listed.
    let mut commands = processes.filter_map(|it| std::fs::read_to_string(it.path().join("cmdline")).ok());
    commands.any(|command| command.contains(folder.to_str().unwrap()))
}

#[test]
fn nothing_remains_of_a_killed_test_process() {
    let temporary = test_bed::folder("killed");
    let Some(mut victim) = Victim::start("victim", &temporary) else { return };
    victim.process.kill().unwrap();
    victim.process.wait().unwrap();
    victim.wait_for_servers_to_end();
    wait_until("the folder is gone", || !victim.kubeconfig.exists()).unwrap();
}

#[test]
fn a_failed_test_leaves_only_the_logs_of_its_servers() {
    let temporary = test_bed::folder("failed");
    let Some(mut victim) = Victim::start("failing_victim", &temporary) else { return };
    assert!(is_in_use(&temporary));
    drop(victim.process.stdin.take());
    assert!(!victim.process.wait().unwrap().success());
    victim.wait_for_servers_to_end();
    // The guardian has cleaned up.
    wait_until("the folder is unused", || !is_in_use(&temporary)).unwrap();
    for log in ["etcd.log", "kube-apiserver.log", "kube-controller-manager.log"] {
        let log = victim.kubeconfig.with_file_name(log);
        assert!(std::fs::metadata(&log).is_ok_and(|log| log.len() > 0), "{}", log.display());
    }
}
