//! Controller processes end with the test process.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use test_bed::{Guarded, wait_until};
use test_support::test_cluster::{ServerKind, TestCluster};

fn runs(pid: &str) -> bool {
    // A zombie process has ended, too.
    std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

/// Not a test, but the process that the next test kills.
#[test]
#[ignore = "waits to be killed"]
fn victim() {
    let Some(cluster) = TestCluster::new(ServerKind::Embedded, "victim") else { return };
    cluster.install_namespaces();
    let (first, second) = (cluster.run("first", &[]), cluster.run("second", &[]));
    second.signal(test_bed::Signal::STOP);
    println!("victim {} {}", first.id(), second.id());
    std::io::stdin().lines().next();
}

#[test]
fn killing_the_test_process_also_ends_its_controllers() {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--ignored", "--exact", "system::servers::process_cleanup::victim", "--nocapture"]);
    let mut victim = Guarded::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()));
    let output = BufReader::new(victim.stdout().unwrap());
    // The test runner prints the name of the test on the same line.
    let line = output.lines().map(Result::unwrap).find(|line| line.contains("victim ")).expect("a line");
    let pids: Vec<&str> = line.split("victim ").last().unwrap().split(' ').collect();
    assert!(pids.len() == 2 && pids.iter().all(|pid| runs(pid)), "{line}");
    drop(victim);
    wait_until("all processes have ended", || !pids.iter().any(|pid| runs(pid))).unwrap();
}
