//! The health of the release `web`, as the Pods of its workload change.

use std::collections::BTreeMap;

use flux_model::kubelet::{Pod, Program};
use jiff::Timestamp;
use serde_json::{Value, json};
use solar_api::{ChartState, Health, ReportedChart};
use solar_report::{Flux, WorkloadKind, Workloads, report_with_health};

use super::health::{at, with};
use super::{INNER, INNER_SOURCE, after, condition, digest, objects_after, of_kind};

/// An agent. All workloads outside the namespace `db` belong to the release `web`.
pub struct Agent {
    pub workloads: Workloads,
    /// A patch of the workload's HelmRelease.
    pub release: Value,
}

impl Agent {
    pub fn new(release: Value) -> Self {
        let mut workloads = Workloads::default();
        workloads.list_pods(BTreeMap::new(), at(0));
        Self { workloads, release }
    }

    /// Returns whether the report may change.
    pub fn see(&mut self, object: &Value, exists: bool, now: Timestamp) -> bool {
        let [namespace, name] = ["namespace", "name"].map(|it| object["metadata"][it].as_str().unwrap());
        let key = format!("{namespace}/{name}");
        let Some(kind) = WorkloadKind::ALL.iter().find(|it| object["kind"] == it.as_str()) else {
            return self.workloads.set_pod(&key, exists.then(|| object.into()), now);
        };
        let labelled =
            json!({ "metadata": { "labels": { "helm.toolkit.fluxcd.io/name": "bootstrap-web-app" } } });
        let labelled = if namespace == "db" { object.clone() } else { with(object.clone(), labelled) };
        self.workloads.set(*kind, &key, exists.then(|| (&labelled).into()), now)
    }

    pub fn entry(&mut self, now: Timestamp) -> ReportedChart {
        let objects = objects_after(&[(INNER, self.release.clone())]);
        let flux = Flux {
            releases: &of_kind(&objects, "HelmRelease"),
            sources: &of_kind(&objects, "OCIRepository"),
        };
        report_with_health(flux, &mut self.workloads, now).0.releases.remove(0)
    }

    pub fn health(&mut self, now: Timestamp) -> Health {
        self.entry(now).health.unwrap_or_default()
    }
}

/// Returns the reason and the cause; empty if it is healthy.
pub fn summary(health: &Health) -> String {
    let message = health.message.as_deref().unwrap_or_default();
    let cause = message.split_once("available: ").or(message.split_once("new revision, ")).map(|it| it.1);
    health.reason.as_deref().into_iter().chain(cause).collect::<Vec<_>>().join(": ")
}

pub fn without_wait() -> Value {
    json!({ "spec": { "upgrade": { "disableWait": true } } })
}

/// A workload with three replicas, whose template has the hash `new`.
pub fn workload(kind: &str, available: u32, updated: u32, total: u32) -> Value {
    let progressing = json!({ "type": "Progressing", "message": "ReplicaSet \"app-new\" is progressing." });
    let mut status = match kind {
        "Deployment" => json!({ "conditions": [progressing] }),
        "StatefulSet" => json!({ "updateRevision": "new" }),
        _ => json!({ "desiredNumberScheduled": 3, "currentNumberScheduled": total }),
    };
    let number = |count: u32| Some(count).filter(|count| *count > 0);
    let numbers = json!({
        "observedGeneration": 1, "replicas": total, "availableReplicas": number(available), "updatedReplicas": number(updated),
    });
    status = with(status, numbers);
    json!({ "kind": kind, "metadata": { "namespace": "web", "name": "app", "generation": 1 }, "spec": { "replicas": 3 }, "status": status })
}

pub fn pod(kind: &str, number: usize, hash: &str, status: &Value) -> Value {
    let owner = match kind {
        "Deployment" => json!({ "kind": "ReplicaSet", "name": format!("app-{hash}"), "controller": true }),
        _ => json!({ "kind": kind, "name": "app", "controller": true }),
    };
    let metadata = json!({
        "namespace": "web", "name": format!("app-{number}"), "ownerReferences": [owner],
        "creationTimestamp": at((hash == "new").into()), "labels": { "pod-template-hash": hash, "controller-revision-hash": hash },
    });
    json!({ "kind": "Pod", "metadata": metadata, "status": status })
}

fn status(pod: &Pod) -> Value {
    pod.status(&[("main", "image")])
}

/// Returns a Pod for each letter: ready, crashed, failing its probe, without its image, without a Secret, unschedulable, on a
/// lost node, being deleted, or preparing (v). A capital letter is a Pod of an earlier template.
pub fn pods(kind: &str, letters: &str) -> Vec<Value> {
    let waiting = |reason: &str, message: &str| {
        let mut status = status(&Pod::new(Program::FailsProbe, at(90)));
        status["containerStatuses"][0]["state"] =
            json!({ "waiting": { "reason": reason, "message": message } });
        status
    };
    let changed = |change: Change| {
        let mut pod = Pod::new(Program::Serves, at(1));
        change(&mut pod, at(90));
        status(&pod)
    };
    let one = |(number, letter): (usize, char)| {
        let status = match letter.to_ascii_lowercase() {
            'c' => changed(|pod, now| pod.set(Program::Crashes, now)),
            'p' => changed(|pod, now| pod.set(Program::FailsProbe, now)),
            'i' => waiting("ImagePullBackOff", "hunter2"),
            's' => waiting("CreateContainerConfigError", "secret \"db\" not found"),
            'v' => waiting("ContainerCreating", ""),
            'u' => {
                json!({ "conditions": [{ "type": "PodScheduled", "status": "False", "reason": "Unschedulable" }] })
            }
            'l' => changed(Pod::lose_node),
            _ => changed(|_, _| {}),
        };
        let mut pod = pod(kind, number, if letter.is_lowercase() { "new" } else { "old" }, &status);
        pod["metadata"]["deletionTimestamp"] = json!((letter == 'd').then(|| at(90)));
        pod
    };
    letters.chars().enumerate().map(one).collect()
}

/// Returns an agent that finds these Pods at second 100, and their workload with a `patch`.
pub fn finding(kind: &str, letters: &str, patch: Value, release: Value) -> Agent {
    let count =
        |counts: fn(char) -> bool| u32::try_from(letters.chars().filter(|it| counts(*it)).count()).unwrap();
    let object = workload(kind, count(|it| "rR".contains(it)), count(char::is_lowercase), count(|_| true));
    let mut agent = Agent::new(release);
    for object in pods(kind, letters).into_iter().chain([with(object, patch)]) {
        agent.see(&object, true, at(100));
    }
    agent
}

#[test]
fn only_a_fault_of_the_current_pods_is_a_failure_for_every_kind() {
    for kind in ["Deployment", "StatefulSet", "DaemonSet"] {
        for (letters, is_awaited, second, expected) in [
            ("rrr", true, 100, ""),
            ("rrc", true, 100, "Failing: container main of Pod app-2 has crashed (Error, exit code 1)"),
            ("RRRc", true, 100, "Failing: container main of Pod app-3 has crashed (Error, exit code 1)"),
            (
                "RRRi",
                true,
                100,
                "Failing: container main of Pod app-3 cannot pull its image (ImagePullBackOff)",
            ),
            ("rri", true, 9_000, ""),
            ("rii", true, 9_000, "Degraded: Pod app-2 cannot pull its image"),
            (
                "rri",
                false,
                9_000,
                "Starting: container main of Pod app-2 cannot pull its image (ImagePullBackOff)",
            ),
            (
                "rrs",
                true,
                100,
                "Failing: container main of Pod app-2 lacks Secret db (CreateContainerConfigError)",
            ),
            ("rru", false, 300, "Starting: Pod app-2 cannot be scheduled"),
            ("rru", false, 301, "Failing: Pod app-2 cannot be scheduled"),
            ("rru", true, 100, ""),
            ("ruu", true, 100, "Degraded: Pod app-2 cannot be scheduled"),
            ("rrl", true, 9_000, ""),
            ("rll", false, 9_000, "Degraded: the node of Pod app-2 has failed"),
            ("rdd", true, 100, "Degraded: Pod app-2 is being stopped"),
            ("rvv", true, 9_000, "Degraded: Pod app-2 is starting"),
            ("rrv", false, 100, "Starting: container main of Pod app-2 is not ready yet (ContainerCreating)"),
            (
                "rrv",
                false,
                390,
                "Failing: container main of Pod app-2 is not ready after 5m (ContainerCreating)",
            ),
            ("rrp", true, 100, ""),
            ("rrp", true, 120, "Starting: container main of Pod app-2 is not ready any more"),
            ("rrp", true, 390, "Failing: container main of Pod app-2 is not ready after 5m"),
            ("ppr", true, 100, "Failing: container main of Pod app-0 is not ready any more"),
            ("RRr", true, 100, "Starting: 1 of its Pods run this revision, and 2 an earlier one"),
        ] {
            let release = if is_awaited { json!({}) } else { without_wait() };
            let found = summary(&finding(kind, letters, json!({}), release).health(at(second)));
            assert_eq!(found, expected, "{kind} {letters} {is_awaited} {second}");
        }
    }
}

#[test]
fn the_message_says_that_old_pods_serve_while_a_new_one_fails() {
    for (letters, start) in [
        (
            "RRRi",
            "Deployment web/app still serves with 3 old Pods. In the new revision, container main of Pod app-3",
        ),
        ("rrs", "Deployment web/app has 2 of 3 Pods available: container main of Pod app-2"),
    ] {
        let message = finding("Deployment", letters, json!({}), json!({})).health(at(100)).message.unwrap();
        assert!(message.starts_with(start), "{message}");
    }
}

#[test]
fn a_revision_that_no_pod_runs_is_not_done_and_the_message_says_what_to_do() {
    let on_delete = || json!({ "spec": { "updateStrategy": { "type": "OnDelete" } } });
    let partition =
        |kept| json!({ "spec": { "updateStrategy": { "rollingUpdate": { "partition": kept } } } });
    let given_up = || {
        let message = "ReplicaSet \"app-new\" has timed out progressing.";
        json!({ "status": { "conditions": [{ "type": "Progressing", "reason": "ProgressDeadlineExceeded", "message": message }] } })
    };
    for (kind, letters, patch, reason, cause) in [
        ("StatefulSet", "RRR", on_delete(), "NotUpdated", "delete the Pods app-0, app-1, app-2"),
        ("DaemonSet", "RRR", on_delete(), "NotUpdated", "delete the Pods app-0, app-1, app-2"),
        ("StatefulSet", "RRr", on_delete(), "", ""),
        ("StatefulSet", "RRi", on_delete(), "Failing", "(ImagePullBackOff)"),
        ("StatefulSet", "RRR", with(on_delete(), json!({ "spec": { "replicas": 0 } })), "", ""),
        ("StatefulSet", "RRR", partition(3), "NotUpdated", "the partition 3: lower that"),
        ("StatefulSet", "RRr", partition(1), "Starting", "an earlier one"),
        ("StatefulSet", "Rrr", partition(1), "", ""),
        ("StatefulSet", "RRC", json!({}), "NotUpdated", "delete Pod app-2"),
        ("StatefulSet", "rrC", on_delete(), "NotUpdated", "delete Pod app-2"),
        ("DaemonSet", "Lrr", json!({}), "", ""),
        ("Deployment", "RRR", json!({ "spec": { "paused": true } }), "NotUpdated", "resume it"),
        ("Deployment", "RRR", given_up(), "Failing", "(ProgressDeadlineExceeded)"),
        (
            "Deployment",
            "RRRi",
            given_up(),
            "Failing",
            "(ImagePullBackOff), and its update has stopped (ProgressDeadlineExceeded)",
        ),
        ("Deployment", "RRRl", given_up(), "Degraded", "has failed"),
    ] {
        let found = summary(&finding(kind, letters, patch.clone(), json!({})).health(at(100)));
        let is_right = found.split(':').next() == Some(reason) && found.ends_with(cause);
        assert!(is_right, "{kind} {letters} {patch}: {found}");
    }
    assert_eq!(summary(&Agent::new(json!({})).health(at(100))), "NothingChecked");
}

#[test]
fn the_inventory_says_what_a_release_consists_of_or_else_its_workloads_do() {
    for (entries, has_deployment, expected) in [
        (json!([{ "id": "web_app_apps_Deployment" }]), false, "Workloads"),
        (json!([{ "id": "web_app__ConfigMap" }]), true, "OtherObjects"),
        (json!([]), true, "Nothing"),
        (json!(null), true, "Workloads"),
        (json!(null), false, "NoWorkloads"),
    ] {
        let release = json!({ "status": { "inventory": { "entries": entries } } });
        let mut agent = if has_deployment {
            finding("Deployment", "rrr", json!({}), release)
        } else {
            Agent::new(release)
        };
        assert_eq!(agent.health(at(100)).contents.as_deref(), Some(expected), "{entries}");
    }
}

#[test]
fn while_helm_waits_or_when_it_gives_up_the_pods_name_the_cause() {
    let ready = |status, reason, message| json!({ "status": { "conditions": [condition("Ready", status, reason, message)] } });
    let (waits, late) =
        (ready("Unknown", "Progressing", ""), ready("False", "UpgradeFailed", "timeout waiting for: app"));
    let hook = ready("False", "UpgradeFailed", "pre-upgrade hooks failed: timed out");
    for (letters, release, state, reason) in [
        ("RRRv", &waits, ChartState::Installing, None),
        ("RRRi", &waits, ChartState::Installing, Some("Failing")),
        ("RRRi", &late, ChartState::Failed, Some("Failing")),
        ("rrl", &late, ChartState::Failed, Some("Degraded")),
        ("rsl", &late, ChartState::Failed, Some("Failing")),
        ("rrl", &hook, ChartState::Failed, None),
    ] {
        let entry = finding("DaemonSet", letters, json!({}), release.clone()).entry(at(100));
        let health = entry.health.clone().unwrap_or_default();
        assert_eq!((entry.state, health.reason.as_deref()), (state, reason), "{letters} {release}");
        if let Some(cause) = health.message.filter(|_| state == ChartState::Failed) {
            assert!(entry.message.as_ref().unwrap().starts_with(&cause), "{entry:?}");
        }
        assert!(!json!(entry).to_string().contains("hunter2"));
    }
}

type Change = fn(&mut Pod, Timestamp);

/// Plays one Pod of three, with a change at some seconds. Returns the health at the last one.
fn play(program: Program, changes: &[(i64, Change)], end: i64) -> Health {
    let (mut agent, mut played) =
        (finding("StatefulSet", "rr", json!({}), json!({})), Pod::new(program, at(100)));
    for second in 100..=end {
        while played.step(at(second)).is_some() {
            agent.see(&pod("StatefulSet", 2, "new", &status(&played)), true, at(second));
        }
        changes.iter().filter(|it| it.0 == second).for_each(|(_, change)| change(&mut played, at(second)));
        agent.see(&pod("StatefulSet", 2, "new", &status(&played)), true, at(second));
    }
    agent.health(at(end))
}

#[test]
fn restarts_count_once_a_container_has_been_ready_unless_its_node_is_the_cause() {
    let serve: Change = |pod, now| pod.set(Program::Serves, now);
    let crash: Change = |pod, now| pod.set(Program::Crashes, now);
    let reboot_and_crash: Change = |pod, now| {
        pod.set(Program::FailsProbe, now);
        pod.reboot(now);
    };
    let leaks = Program::RunsOutOfMemoryAfter(40);
    for (program, changes, end, times, expected) in [
        (leaks, vec![], 139, vec![], ""),
        (leaks, vec![], 141, vec![140], ""),
        (
            leaks,
            vec![],
            181,
            vec![140, 180],
            "Failing: container main of Pod app-2 has crashed (OOMKilled, exit code 137)",
        ),
        (
            leaks,
            vec![],
            255,
            vec![140, 180, 230],
            "Failing: container main of Pod app-2 crashes again and again (OOMKilled, exit code 137)",
        ),
        (leaks, vec![(255, serve)], 830, vec![140, 180, 230], ""),
        (
            Program::Crashes,
            vec![],
            200,
            vec![],
            "Starting: container main of Pod app-2 has crashed (Error, exit code 1)",
        ),
        (
            Program::Crashes,
            vec![],
            400,
            vec![],
            "Failing: container main of Pod app-2 is not ready after 5m (Error, exit code 1)",
        ),
        (Program::Crashes, vec![(200, serve)], 201, vec![], ""),
        (Program::Serves, vec![(150, Pod::reboot), (160, Pod::reboot), (170, Pod::reboot)], 171, vec![], ""),
        (Program::Serves, vec![(150, Pod::lose_node), (900, reboot_and_crash)], 901, vec![], ""),
        (
            Program::Serves,
            vec![(150, Pod::lose_node), (900, reboot_and_crash), (901, crash), (950, serve)],
            951,
            vec![],
            "",
        ),
    ] {
        let health = play(program, &changes, end);
        let found = (summary(&health), health.restarts.map(|it| it.times).unwrap_or_default());
        assert_eq!(found, (expected.to_owned(), times), "{program:?} {end}");
    }
}

#[test]
fn the_outages_of_one_container_add_up() {
    let health = play(Program::CrashesAfter(40), &[], 231);
    assert_eq!(health.since, Some(at(140).into()), "a crash loop has lasted since its first crash");
    let slow = [(140, (|pod, now| pod.set(Program::Crashes, now)) as Change)];
    assert_eq!(play(Program::Serves, &slow, 142).since, Some(at(141).into()));
}

#[test]
fn a_crash_loop_that_is_found_between_two_crashes_fails_unless_it_may_be_a_start() {
    for (program, end, expected) in
        [(Program::CrashesAfter(100), 1_000, "Failing"), (Program::CrashesAfter(5), 47, "")]
    {
        let mut played = Pod::new(program, at(0));
        while played.step(at(end)).is_some() {}
        assert!(played.is_ready());
        let mut agent = finding("StatefulSet", "rr", json!({}), json!({}));
        agent.see(&pod("StatefulSet", 2, "new", &status(&played)), true, at(end));
        assert_eq!(agent.health(at(end)).reason.unwrap_or_default(), expected);
    }
}

#[test]
fn a_revision_only_counts_as_once_available_with_evidence_from_its_pods() {
    let installed = |second| json!({ "status": { "history": [with(objects_after(&[])[INNER]["status"]["history"][0].clone(), json!({ "lastDeployed": at(second) }))] } });
    for (release, expected) in
        [(json!({}), "Failing"), (installed(0), "Failing"), (installed(-9_000), "Degraded")]
    {
        assert_eq!(finding("DaemonSet", "uuu", json!({}), release).health(at(400)).reason.unwrap(), expected);
    }
    let message = "ReplicaSet \"app-other\" has successfully progressed.";
    let reverted = json!({ "status": { "conditions": [{ "type": "Progressing", "reason": "NewReplicaSetAvailable", "message": message }] } });
    assert_eq!(finding("Deployment", "rrc", reverted, json!({})).health(at(100)).reason.unwrap(), "Failing");
}

#[test]
fn evicted_pods_without_replacements_only_degrade() {
    let mut agent = finding("DaemonSet", "rrr", json!({}), json!({}));
    agent.health(at(100));
    for object in pods("DaemonSet", "rrr") {
        agent.see(
            &with(object, json!({ "status": { "phase": "Failed", "reason": "Evicted" } })),
            true,
            at(200),
        );
        agent.health(at(200));
    }
    agent.see(&workload("DaemonSet", 0, 0, 0), true, at(201));
    assert_eq!(summary(&agent.health(at(9_000))), "Degraded: its Pods were evicted or deleted");
}

#[test]
fn a_wait_that_a_node_has_spoilt_stays_excused_until_flux_tries_something_else() {
    let late = json!({ "status": { "conditions": [condition("Ready", "False", "UpgradeFailed", "timeout waiting")] } });
    let mut agent = finding("DaemonSet", "rrl", json!({}), late.clone());
    agent.health(at(100));
    for object in pods("DaemonSet", "rrr").into_iter().chain([workload("DaemonSet", 3, 3, 3)]) {
        agent.see(&object, true, at(200));
    }
    assert_eq!(agent.health(at(200)).reason.as_deref(), Some("Degraded"));
    agent.release = with(late, json!({ "status": { "lastAttemptedConfigDigest": "other" } }));
    assert_eq!(agent.entry(at(201)).health, None);
}

#[test]
fn crashes_are_excused_while_another_workload_of_the_release_is_degraded() {
    let mut agent = finding("Deployment", "rr", json!({}), json!({}));
    let mut played = Pod::new(Program::Serves, at(100));
    let mut run = |database: &str, available, program, seconds: std::ops::Range<i64>| {
        for mut object in
            pods("StatefulSet", database).into_iter().chain([workload("StatefulSet", available, 3, 3)])
        {
            if object["kind"] == "Pod" {
                object["metadata"]["name"] =
                    format!("db-{}", object["metadata"]["name"].as_str().unwrap()).into();
            }
            agent.see(&object, true, at(seconds.start));
        }
        played.set(program, at(seconds.start));
        let reasons = seconds.map(|second| {
            played.step(at(second));
            agent.see(&pod("Deployment", 2, "new", &status(&played)), true, at(second));
            agent.health(at(second)).reason.unwrap_or_default()
        });
        reasons.collect::<std::collections::BTreeSet<_>>().into_iter().collect::<String>()
    };
    assert_eq!(run("rrr", 3, Program::Serves, 100..110), "");
    assert_eq!(run("lll", 0, Program::Crashes, 110..300), "Degraded");
    assert_eq!(run("rrr", 3, Program::Serves, 300..310), "");
    assert!(run("rrr", 3, Program::Crashes, 310..340).contains("Failing"));
}

/// Returns a HelmRelease whose installation was finished at `second`.
pub fn finished_at(second: i64) -> Value {
    let history =
        with(objects_after(&[])[INNER]["status"]["history"][0].clone(), json!({ "lastDeployed": at(-100) }));
    let ready = with(condition("Ready", "True", "", ""), json!({ "lastTransitionTime": at(second) }));
    json!({ "status": { "history": [history], "conditions": [ready] } })
}

#[test]
fn a_new_agent_tells_replacements_from_first_pods_and_says_since_when_enough_of_them_run() {
    for (letters, finished, reason, since) in [
        ("uuu", 0, "Failing", None),
        ("uuu", -50, "Degraded", None),
        ("rrr", 0, "", None),
        ("rrr", -50, "", Some(1)),
    ] {
        let health = finding("StatefulSet", letters, json!({}), finished_at(finished)).health(at(400));
        let recovery = health.since.filter(|_| reason.is_empty()).map(|it| it.0.as_second());
        assert_eq!((&*health.reason.unwrap_or_default(), recovery), (reason, since), "{letters} {finished}");
    }
}

#[test]
fn what_happens_to_a_workload_after_its_installation_is_not_the_fault_of_the_revision() {
    let edit = |manager: &str, second| {
        let fields = json!({ "f:spec": { "f:template": { "f:spec": {} } } });
        json!({ "metadata": { "managedFields": [{ "manager": manager, "time": at(second), "fieldsV1": fields }] } })
    };
    for (patch, expected) in [
        (edit("kubectl-set", 50), "NotUpdated"),
        (edit("kubectl-set", -200), "Failing"),
        (edit("helm-controller", 50), "Failing"),
        (edit("Reloader", 50), "Failing"),
    ] {
        assert_eq!(
            finding("Deployment", "RRRi", patch, finished_at(0)).health(at(100)).reason.unwrap(),
            expected
        );
    }

    let mut agent =
        finding("Deployment", "RRR", json!({ "status": { "updatedReplicas": 3 } }), finished_at(0));
    let message = "ReplicaSet \"app-new\" has timed out progressing.";
    let stopped = json!({ "type": "Progressing", "reason": "ProgressDeadlineExceeded", "message": message });
    let restarted = with(workload("Deployment", 3, 1, 4), json!({ "status": { "conditions": [stopped] } }));
    for object in [pods("Deployment", "RRRu").remove(3), restarted] {
        agent.see(&object, true, at(100));
    }
    assert_eq!(summary(&agent.health(at(200))), "");
}

#[test]
fn a_sidecar_that_ends_and_a_pod_that_exceeds_its_storage_count_as_crashes_by_the_clock_of_the_agent() {
    let with_sidecar = |ready: bool, state: Value| {
        let sidecar = json!({ "name": "proxy", "ready": ready, "state": state });
        with(pods("StatefulSet", "r").remove(0), json!({ "status": { "initContainerStatuses": [sidecar] } }))
    };
    let ended = || json!({ "terminated": { "exitCode": 0, "reason": "Completed", "finishedAt": at(5) } });
    for (is_sidecar, expected) in [(true, Some(vec![200])), (false, None)] {
        let mut agent = finding("StatefulSet", "rrr", json!({}), json!({}));
        agent.see(&with_sidecar(is_sidecar, json!({ "running": {} })), true, at(100));
        agent.see(&with_sidecar(!is_sidecar, ended()), true, at(200));
        assert_eq!(agent.health(at(200)).restarts.map(|it| it.times), expected);
    }

    for (message, expected) in [
        ("Usage of EmptyDir volume \"tmp\" exceeds the limit \"1Mi\".", Some("Failing")),
        ("The node was low on memory.", None),
    ] {
        let mut agent = finding("StatefulSet", "rrr", json!({}), json!({}));
        let (running, status) = (
            pods("StatefulSet", "r").remove(0),
            json!({ "phase": "Failed", "reason": "Evicted", "message": message }),
        );
        for second in [110, 130, 150] {
            agent.see(&with(running.clone(), json!({ "status": status })), true, at(second));
            agent.see(&running, true, at(second));
        }
        let health = agent.health(at(150));
        assert_eq!((health.reason.as_deref(), health.restarts.is_some()), (expected, expected.is_some()));
    }
}

#[test]
fn a_crash_is_excused_while_a_dependency_is_degraded() {
    for (dependency, expected) in [("foreign", "Degraded"), ("bootstrap-web", "Failing")] {
        let mut agent = finding(
            "Deployment",
            "rrc",
            json!({}),
            json!({ "spec": { "dependsOn": [{ "name": dependency }] } }),
        );
        for object in pods("StatefulSet", "lll").into_iter().chain([workload("StatefulSet", 0, 3, 3)]) {
            let metadata =
                json!({ "namespace": "db", "labels": { "helm.toolkit.fluxcd.io/name": "foreign" } });
            agent.see(&with(object, json!({ "metadata": metadata })), true, at(100));
        }
        assert_eq!(agent.health(at(100)).reason.unwrap(), expected);
    }
}

#[test]
fn pods_that_come_and_go_change_no_report() {
    let mut agent = finding("Deployment", "rrr", json!({}), without_wait());
    let healthy = agent.health(at(100));
    let steps = [("RRRv", 3, 1), ("DRrv", 2, 2), ("Rrrv", 3, 3), ("rrr", 3, 3), ("rrv", 2, 3), ("rrr", 3, 3)];
    for (second, (letters, available, updated)) in (200..).zip(steps) {
        agent.see(&pod("Deployment", 3, "new", &Value::Null), false, at(second));
        let object = workload("Deployment", available, updated, u32::try_from(letters.len()).unwrap());
        for object in pods("Deployment", letters).into_iter().chain([object]) {
            agent.see(&object, true, at(second));
        }
        assert_eq!(agent.health(at(second)), healthy, "{letters}");
    }
    let of_other = pod("DaemonSet", 9, "new", &status(&Pod::new(Program::Crashes, at(300))));
    assert!(!agent.see(&of_other, true, at(300)), "the Pod of another workload wakes nothing");
}

#[test]
fn text_from_a_pod_is_bounded_and_stays_text() {
    let foul = format!("\u{1b}[2J<b>\n{}", "x".repeat(100_000));
    let ended = json!({ "terminated": { "reason": foul, "message": "hunter2", "exitCode": 1, "finishedAt": at(95) } });
    let mut object = pods("StatefulSet", "c").remove(0);
    object["status"]["containerStatuses"][0] = json!({ "name": foul, "state": ended });
    let mut agent = finding("StatefulSet", "", json!({}), json!({}));
    agent.see(&object, true, at(100));
    let health = agent.health(at(100));
    let text = json!(health).to_string();
    assert!(health.restarts.is_some() && text.len() < 1_200, "{text}");
    assert!(!["hunter2", "<b>", "\\u001b", "\\n"].iter().any(|it| text.contains(it)), "{text}");
}

#[test]
fn drift_is_reported_and_a_new_digest_does_not_count_if_flux_ignores_it() {
    let conditions =
        [condition("Ready", "True", "", ""), condition("Drifted", "True", "", "Deployment/web/app changed")];
    let entry = after(&[(INNER, json!({ "status": { "conditions": conditions } }))]).releases.remove(0);
    assert_eq!((entry.has_drifted, entry.message.as_deref()), (true, Some("Deployment/web/app changed")));

    for (deployed, fetched, expected) in [
        ("6.7.1", "6.7.1", ChartState::Installed),
        ("6.7.1", "6.7.2", ChartState::Installing),
        ("6.7.1+3333", "6.7.1", ChartState::Installing),
    ] {
        let history = with(
            objects_after(&[])[INNER]["status"]["history"][0].clone(),
            json!({ "chartVersion": deployed }),
        );
        let artifact =
            json!({ "revision": digest('9'), "metadata": { "org.opencontainers.image.version": fetched } });
        let changes = [
            (INNER, json!({ "status": { "history": [history] } })),
            (INNER_SOURCE, json!({ "status": { "artifact": artifact } })),
        ];
        assert_eq!(after(&changes).releases[0].state, expected, "{deployed} {fetched}");
    }
}

#[test]
fn the_report_names_the_images_that_any_pod_cannot_pull_until_the_pod_is_gone() {
    let mut agent = Agent::new(json!({}));
    let images = |agent: &mut Agent| {
        let flux = Flux { releases: &BTreeMap::new(), sources: &BTreeMap::new() };
        report_with_health(flux, &mut agent.workloads, at(100)).0.unpulled_images
    };
    let of_operator = |image: &str, reason: &str| {
        let status = json!({ "containerStatuses": [{ "name": "main", "image": image, "state": { "waiting": { "reason": reason } } }] });
        json!({ "kind": "Pod", "metadata": { "namespace": "db", "name": "a" }, "status": status })
    };
    for (image, reason, exists, is_news, expected) in [
        ("r.test/db:1", "ContainerCreating", true, false, &[][..]),
        ("r.test/db:1", "ErrImagePull", true, true, &["r.test/db:1"]),
        ("r.test/db:1", "ImagePullBackOff", true, false, &["r.test/db:1"]),
        ("r.test/db:1", "ImagePullBackOff", false, true, &[]),
        ("not an image", "ErrImagePull", true, false, &[]),
    ] {
        assert_eq!(agent.see(&of_operator(image, reason), exists, at(100)), is_news, "{image} {reason}");
        assert_eq!(images(&mut agent), expected, "{image} {reason}");
    }
}
