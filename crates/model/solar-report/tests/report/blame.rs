//! Two questions for each case: has this revision shown that it runs, and is the trouble its own?

use std::collections::BTreeMap;

use serde_json::{Value, json};
use solar_api::ChartState;
use solar_report::{Checks, Node, ResourceReading};

use super::health::{at, with};
use super::pods::{Agent, finding, finished_at, pods, summary, without_wait, workload};
use super::{INNER, condition, objects_after, of_kind};

fn reason(agent: &mut Agent, second: i64) -> String {
    agent.health(at(second)).reason.unwrap_or_default()
}

fn timed_out() -> Value {
    json!({ "status": { "conditions": [condition("Ready", "False", "UpgradeFailed", "timeout waiting")] } })
}

#[test]
fn evictions_for_exceeding_a_request_fail_if_they_go_on() {
    let leak = "The node was low on resource: memory. Container main was using 7Gi, request is 64Mi, has larger consumption of memory.";
    for (message, evictions, expected) in [
        (leak, [(110, 1), (150, 111), (190, 151)], ("Failing", 3)),
        (leak, [(110, 1), (111, 1), (130, 1)], ("", 1)),
        ("The node was low on resource: memory.", [(110, 1), (150, 111), (190, 151)], ("", 0)),
    ] {
        let mut agent = finding("StatefulSet", "rrr", json!({}), json!({}));
        for (second, created) in evictions {
            let running = with(
                pods("StatefulSet", "r").remove(0),
                json!({ "metadata": { "creationTimestamp": at(created) } }),
            );
            let evicted = json!({ "status": { "phase": "Failed", "reason": "Evicted", "message": message } });
            for object in [running.clone(), with(running.clone(), evicted), running] {
                agent.see(&object, true, at(second));
            }
        }
        let health = agent.health(at(200));
        let count = health.restarts.map_or(0, |it| it.times.len());
        assert_eq!((&*health.reason.unwrap_or_default(), count), expected, "{message} {evictions:?}");
    }
}

#[test]
fn a_pod_that_exits_with_0_counts_if_it_has_caused_its_eviction() {
    let disrupted = |status, reason, message| json!({ "status": { "conditions": [condition("DisruptionTarget", status, reason, message)] } });
    let by_kubelet = |message| disrupted("True", "TerminationByKubelet", message);
    let drained = || disrupted("True", "EvictionByEvictionAPI", "Eviction API: evicting");
    let same = || json!({});
    let owner = json!({ "controller": true, "kind": "Job", "name": "app" });
    let cut_off = json!({ "status": { "conditions": [condition("Ready", "False", "", "")] } });
    // Each row has a patch of the running Pod, a patch of its end, and the number of restarts after three such Pods.
    for (before, end, expected) in [
        (same(), same(), 3),
        (same(), disrupted("False", "", ""), 3),
        (same(), by_kubelet("Container main was using 7Gi, has larger consumption of memory. "), 3),
        (same(), by_kubelet("The node was low on resource: memory. "), 0),
        (
            same(),
            by_kubelet("Container main was using 8Ki, has larger consumption of ephemeral-storage. "),
            0,
        ),
        (same(), by_kubelet("Pod was terminated in response to imminent node shutdown."), 0),
        (same(), by_kubelet("Pod was preempted by Kubelet to accommodate a critical pod."), 0),
        (same(), disrupted("True", "PreemptionByScheduler", "the queue exceeds its limit"), 0),
        (same(), drained(), 0),
        (same(), json!({ "status": { "reason": "Terminated" } }), 0),
        (same(), json!({ "status": { "phase": "Failed" } }), 0),
        (same(), json!({ "metadata": { "deletionTimestamp": at(110) } }), 0),
        (cut_off, same(), 0),
        (json!({ "spec": { "nodeName": "lost" } }), same(), 0),
        (json!({ "metadata": { "name": "app-job", "ownerReferences": [owner] } }), same(), 0),
        // One node ends all its Pods.
        (json!({ "metadata": { "creationTimestamp": at(1) } }), same(), 1),
    ] {
        let mut agent = finding("StatefulSet", "rrr", json!({}), json!({}));
        let lost =
            Node::from(&json!({ "status": { "conditions": [condition("Ready", "Unknown", "", "")] } }));
        agent.workloads.list_nodes(&BTreeMap::from([("lost".to_owned(), lost)]), at(100));
        let pod = pods("StatefulSet", "r").remove(0);
        for second in [110, 150, 190] {
            let new = with(pod.clone(), json!({ "metadata": { "creationTimestamp": at(second - 39) } }));
            let running = with(new, before.clone());
            let ended = with(running.clone(), json!({ "status": { "phase": "Succeeded" } }));
            for object in [running, with(ended, end.clone())] {
                agent.see(&object, true, at(second));
            }
        }
        agent.see(&pod, true, at(191));
        let health = agent.health(at(200));
        let count = health.restarts.map_or(0, |it| it.times.len());
        let fails = health.reason.as_deref() == Some("Failing");
        assert_eq!((count, fails), (expected, expected == 3), "{before} {end}");
    }
}

#[test]
fn evictions_of_the_pods_that_a_revision_replaces_do_not_count() {
    let mut agent = finding("Deployment", "RRRr", json!({}), without_wait());
    let evicted = json!({ "phase": "Failed", "reason": "Evicted", "message": "main has larger consumption of memory." });
    for object in pods("Deployment", "RRR") {
        agent.see(&with(object, json!({ "status": evicted })), true, at(110));
    }
    assert_eq!(agent.health(at(120)).restarts, None);
}

#[test]
fn a_cron_job_fails_if_the_jobs_of_this_revision_cannot_start() {
    let inventory =
        json!({ "status": { "inventory": { "entries": [{ "id": "web_mail_batch_CronJob", "v": "v1" }] } } });
    let run = |(name, minute, letter): (&str, i64, char)| {
        let state = match letter {
            'i' => json!({ "waiting": { "reason": "ImagePullBackOff" } }),
            's' => json!({ "waiting": { "reason": "CreateContainerConfigError" } }),
            'v' => json!({ "waiting": { "reason": "ContainerCreating" } }),
            'x' => json!({ "terminated": { "reason": "StartError", "exitCode": 128 } }),
            _ => json!({ "terminated": { "reason": "Error", "exitCode": 1 } }),
        };
        let job = format!("{name}-{minute}");
        json!({
            "kind": "Pod",
            "metadata": { "namespace": "web", "name": format!("{job}-abcde"), "ownerReferences": [{ "kind": "Job", "name": job }] },
            "status": { "containerStatuses": [{ "name": "main", "state": state }] },
        })
    };
    // Helm has worked from second -100 to 30.
    for (runs, fails) in [
        (vec![("mail", 1, 'i')], true),
        (vec![("mail", 0, 'i')], true),
        (vec![("mail", 1, 's')], true),
        (vec![("mail", 1, 'x')], true),
        (vec![("mail", 1, 'v')], false),
        (vec![("mail", 1, 'e')], false),
        (vec![("mail-other", 1, 'i')], false),
        (vec![("mail", 1, 'e'), ("mail", 2, 'i')], false),
        (vec![("mail", 0, 'e'), ("mail", 1, 'i')], true),
        (vec![("mail", 1, 'e'), ("mail", 2, 's')], true),
        (vec![("mail", 1, 's'), ("mail", 2, 'e')], false),
    ] {
        let mut agent = Agent::new(with(finished_at(30), inventory.clone()));
        for object in runs.iter().copied().map(run) {
            agent.see(&object, true, at(200));
        }
        assert_eq!(reason(&mut agent, 200) == "Failing", fails, "{runs:?}");
        for object in runs.iter().copied().map(run) {
            agent.see(&object, false, at(201));
        }
        assert_eq!(reason(&mut agent, 201), "NothingChecked");
    }

    // All these Pods are created in minute 2. A person has started the Jobs with large numbers.
    for (runs, fails) in [
        ([(1, 'i'), (1_798_900_000, 'e')], true),
        ([(1, 'e'), (1_798_900_000, 's')], false),
        ([(1, 'e'), (31_122_026, 's')], false),
        ([(1, 'e'), (20_261_231_235_959, 's')], false),
        ([(1, 'e'), (3, 's')], true),
    ] {
        let mut agent = Agent::new(with(finished_at(30), inventory.clone()));
        for (number, letter) in runs {
            let created = json!({ "metadata": { "creationTimestamp": at(120) } });
            agent.see(&with(run(("mail", number, letter)), created), true, at(200));
        }
        assert_eq!(reason(&mut agent, 200) == "Failing", fails, "{runs:?}");
    }

    let mut agent = Agent::new(with(finished_at(30), inventory.clone()));
    agent.see(&run(("mail", 1, 'v')), true, at(60));
    assert_eq!(
        [89, 90, 360].map(|second| reason(&mut agent, second)),
        ["NothingChecked", "Starting", "Failing"]
    );

    let mut agent = Agent::new(with(finished_at(500), inventory));
    agent.release["status"]["history"][0]["lastDeployed"] = json!(at(400));
    assert!(agent.see(&run(("mail", 1, 'i')), true, at(600)));
    assert_eq!(reason(&mut agent, 600), "NothingChecked", "the Job is one of an earlier revision");
}

#[test]
fn a_daemon_set_fails_if_its_change_takes_all_pods_but_not_if_its_nodes_go() {
    let empty = |generation: i64| {
        let numbers = json!({ "observedGeneration": generation, "desiredNumberScheduled": 0 });
        with(
            workload("DaemonSet", 0, 0, 0),
            json!({ "metadata": { "generation": generation }, "status": numbers }),
        )
    };
    for (steps, expected) in [
        (vec![empty(2)], "Failing"),
        (vec![empty(2), empty(3)], "Failing"),
        (vec![empty(2), workload("DaemonSet", 3, 3, 3)], ""),
        (vec![empty(1)], ""),
        (vec![empty(1), empty(2)], ""),
    ] {
        let mut agent = finding("DaemonSet", "rrr", json!({}), json!({}));
        for object in &steps {
            agent.see(object, true, at(200));
        }
        assert_eq!(reason(&mut agent, 900), expected, "{steps:?}");
    }
}

#[test]
fn a_daemon_set_with_a_surge_is_judged_by_its_new_pod() {
    let uncounted = || json!({ "status": { "currentNumberScheduled": 3, "updatedReplicas": null } });
    assert_eq!(reason(&mut finding("DaemonSet", "RRRi", uncounted(), without_wait()), 100), "Failing");
    assert_eq!(reason(&mut finding("DaemonSet", "RRC", uncounted(), without_wait()), 100), "Starting");
}

#[test]
fn a_pod_whose_node_is_lost_while_it_starts_is_not_blamed() {
    let node = |ready: &str| {
        Node::from(&json!({ "status": { "conditions": [{ "type": "Ready", "status": ready }] } }))
    };
    let starting = || {
        let mut agent = finding("Deployment", "v", json!({}), without_wait());
        agent.see(
            &with(pods("Deployment", "v").remove(0), json!({ "spec": { "nodeName": "a" } })),
            true,
            at(100),
        );
        agent
    };
    let mut agent = starting();
    agent.workloads.set_node("b", Some(node("Unknown")), at(110));
    agent.workloads.set_node("a", Some(node("False")), at(110));
    assert_eq!(reason(&mut agent, 900), "Failing");

    let mut agent = starting();
    assert!(agent.workloads.set_node("a", Some(node("Unknown")), at(110)));
    assert!(!agent.workloads.set_node("a", Some(node("Unknown")), at(120)));
    assert_eq!(summary(&agent.health(at(900))), "Degraded: the node of Pod app-0 has failed");
    agent.workloads.list_nodes(&BTreeMap::from([("a".to_owned(), node("True"))]), at(1_000));
    assert_eq!([1_299, 1_300].map(|second| reason(&mut agent, second)), ["Starting", "Failing"]);

    agent.workloads.forget_nodes(at(1_300));
    assert!(summary(&agent.health(at(1_300))).ends_with("Its node is not checked: run `connect` again"));
}

#[test]
fn a_pull_that_fails_on_one_node_excuses_helms_timeout() {
    for (letters, expected) in [("rri", "Degraded"), ("iii", "Failing")] {
        assert_eq!(reason(&mut finding("DaemonSet", letters, json!({}), timed_out()), 100), expected);
    }
    let mut agent = finding("DaemonSet", "rrv", json!({}), timed_out());
    let init = json!([{ "name": "init", "state": { "waiting": { "reason": "ImagePullBackOff" } } }]);
    agent.see(
        &with(pods("DaemonSet", "rrv").remove(2), json!({ "status": { "initContainerStatuses": init } })),
        true,
        at(100),
    );
    assert_eq!(reason(&mut agent, 100), "Degraded");
}

#[test]
fn pods_that_the_cluster_refuses_name_the_cause_before_helms_timeout() {
    let refusal = json!({
        "type": "ReplicaFailure", "reason": "FailedCreate", "message": "exceeded quota: hunter2", "lastTransitionTime": at(90),
    });
    let refused = || json!({ "status": { "conditions": [refusal] } });
    let mut agent = finding("Deployment", "", refused(), without_wait());
    assert_eq!(
        summary(&agent.health(at(100))),
        "Starting: the cluster refuses its Pods: exceeded quota: hunter2"
    );
    assert_eq!(reason(&mut agent, 390), "Failing");

    let with_secret = with(timed_out(), json!({ "spec": { "valuesFrom": [{ "kind": "Secret" }] } }));
    for (kind, patch, release, cause) in [
        ("Deployment", refused(), timed_out(), "refuses its Pods: exceeded quota: hunter2. timeout"),
        ("Deployment", refused(), with_secret, "refuses its Pods: its events say why."),
        ("StatefulSet", json!({}), timed_out(), "Kubernetes has not created them"),
    ] {
        let entry = finding(kind, "", patch, release).entry(at(100));
        assert!(
            entry.state == ChartState::Failed && entry.message.as_ref().unwrap().contains(cause),
            "{entry:?}"
        );
    }
}

#[test]
fn an_object_is_judged_by_the_rules_of_its_release_after_helm_has_finished() {
    let rule = json!({
        "apiVersion": "shop.example/v1", "kind": "Engine",
        "inProgress": "status.phase == 'Moving'", "failed": "status.phase == 'Broken'", "current": "status.phase == 'Fine'",
    });
    let entries = ["web_search_shop.example_Engine", "web_search_other.example_Engine"]
        .map(|id| json!({ "id": id, "v": "v1" }));
    let release =
        json!({ "spec": { "healthCheckExprs": [rule] }, "status": { "inventory": { "entries": entries } } });
    let checks = Checks::of(&of_kind(&objects_after(&[(INNER, release.clone())]), "HelmRelease"));
    let [(name, rule)] = checks.rules().collect::<Vec<_>>()[..] else { panic!("{checks:?}") };
    let [resource] = rule.objects() else { panic!("{rule:?}") };
    let health = |outcome: ResourceReading| {
        let mut agent = Agent::new(release.clone());
        let mut set = |second| {
            agent.workloads.set_checked(checks.clone(), vec![(name.to_owned(), outcome.clone())], at(second))
        };
        assert_eq!([set(100), set(110)], [true, false]);
        agent.health(at(110))
    };
    let in_phase =
        |phase: &str| Some(json!({ "metadata": { "generation": 2 }, "status": { "phase": phase } }));
    let unseen = in_phase("Broken").map(|it| with(it, json!({ "status": { "observedGeneration": 1 } })));
    for (object, reason, cause) in [
        (in_phase("Fine"), "", ""),
        (in_phase("Broken"), "Failing", "Engine web/search meets spec.helm.healthCheckExprs[0].failed"),
        (in_phase("Moving"), "Starting", "[0].inProgress"),
        (in_phase("Other"), "Starting", "does not meet spec.helm.healthCheckExprs[0].current"),
        (unseen, "Starting", "has not seen yet"),
        (Some(json!({ "status": {} })), "NotUpdated", "[0].inProgress needs `phase`, which does not exist"),
        (None, "Unavailable", "Engine web/search was deleted"),
    ] {
        let found = health(rule.evaluator().judge(resource, object.as_ref()));
        assert_eq!(found.reason.as_deref().unwrap_or_default(), reason, "{object:?}");
        assert!(found.message.as_deref().unwrap_or_default().ends_with(cause), "{found:?}");
        assert_eq!(found.since.map(|it| it.0), (!reason.is_empty()).then(|| at(100)));
    }
    assert_eq!(health(ResourceReading::unreadable(resource)).reason.as_deref(), Some("Starting"));
    let forbidden = health(ResourceReading::forbidden(resource, "engines"));
    assert!(forbidden.unchecked.unwrap().ends_with("--agent-may-read engines.shop.example"));
}

#[test]
fn a_rule_without_objects_is_a_remark_unless_it_is_misspelt() {
    let meant = "Engine web/search is not judged, because spec.helm.healthCheckExprs[0] matches no object: set its apiVersion to \
                 shop.example/v1 and its kind to Engine";
    for (rules, is_misspelt) in [
        (&[("shop.example/v1", "Engines")][..], true),
        (&[("shop.example/v1", "engine")], true),
        (&[("shop.example/v1", "Egnine")], true),
        (&[("shop.example", "Engine")], true),
        (&[("shops.example/v1", "Engine")], true),
        (&[("shop.example/v1", "Backup")], false),
        (&[("other.example/v1", "Engine")], false),
        (&[("shop.example/v1", "Engines"), ("shop.example/v1", "Engine")], false),
    ] {
        let rule = |(version, kind): &(&str, &str)| json!({ "apiVersion": version, "kind": kind, "current": "true" });
        let release = json!({
            "spec": { "healthCheckExprs": rules.iter().map(rule).collect::<Vec<_>>() },
            "status": { "inventory": { "entries": [{ "id": "web_search_shop.example_Engine", "v": "v1" }] } },
        });
        let checks = Checks::of(&of_kind(&objects_after(&[(INNER, release.clone())]), "HelmRelease"));
        let mut agent = Agent::new(release);
        agent.workloads.set_checked(checks, Vec::new(), at(100));
        let health = agent.health(at(100));
        assert_eq!(health.message.as_deref(), is_misspelt.then_some(meant), "{rules:?}");
        assert_eq!(health.reason.as_deref() == Some("NotUpdated"), is_misspelt, "{rules:?}");
        assert!(health.unchecked.unwrap().contains("[0], because the workload has no"), "{rules:?}");
    }
}

#[test]
fn an_external_secret_without_a_rule_is_named_as_not_checked() {
    let rule = json!({ "apiVersion": "external-secrets.io/v1", "kind": "ExternalSecret", "current": "true" });
    for (rules, is_named) in [(json!([]), true), (json!([rule]), false)] {
        let entries = json!([{ "id": "web_db_external-secrets.io_ExternalSecret", "v": "v1" }]);
        let release = json!({ "spec": { "healthCheckExprs": rules }, "status": { "inventory": { "entries": entries } } });
        let unchecked = Agent::new(release).health(at(100)).unchecked;
        assert_eq!(
            unchecked.is_some_and(|it| it.starts_with("ExternalSecret web/db. Add {apiVersion")),
            is_named
        );
    }
}

#[test]
fn a_timeout_names_the_secret_that_flux_cannot_decrypt() {
    let entries =
        json!([{ "id": "flux-system_web.db_kustomize.toolkit.fluxcd.io_Kustomization", "v": "v1" }]);
    let annotated = |text: &str| json!({ "annotations": { solar_api::names::DECRYPTS_ANNOTATION: text } });
    let first = json!({ "metadata": annotated("true"), "status": { "inventory": { "entries": entries }, "history": [] } });
    let release = with(timed_out(), first);
    let checks = Checks::of(&of_kind(&objects_after(&[(INNER, release.clone())]), "HelmRelease"));
    let [(name, rule)] = checks.rules().collect::<Vec<_>>()[..] else { panic!("{checks:?}") };
    let failed = json!({ "metadata": annotated("web/db"), "status": { "conditions": [condition("Ready", "False", "BuildFailed", "hunter2")] } });
    for (outcome, start) in [
        (
            rule.evaluator().judge(&rule.objects()[0], Some(&failed)),
            "The encrypted Secret web/db is not applied",
        ),
        (
            ResourceReading::forbidden(&rule.objects()[0], "kustomizations"),
            "Helm may have waited for Kustomization flux-system/web.db",
        ),
    ] {
        let mut agent = Agent::new(release.clone());
        agent.workloads.set_checked(checks.clone(), vec![(name.to_owned(), outcome)], at(100));
        let message = agent.entry(at(100)).message.unwrap();
        assert!(message.starts_with(start) && !message.contains("hunter2"), "{message}");
    }
}
