//! Helm waits for the Pods that kube-controller-manager creates and the kubelet plays.

use std::process::{Command, Stdio};

use serde_json::{Value, json};
use test_bed::{ADMIN, Behaviour, Cluster, Guarded, wait_until};

/// Returns an object of `kind` whose Pods run the image `KIND:TAG`, where the tag is the value `tag`.
fn workload(kind: &str) -> Value {
    let name = kind.to_lowercase();
    let labels = json!({ "app": name });
    let containers = json!([{ "name": "main", "image": format!("{name}:{{{{ .Values.tag }}}}") }]);
    let template = json!({ "metadata": { "labels": labels }, "spec": { "containers": containers } });
    let mut object = json!({ "kind": kind, "metadata": { "name": name }, "spec": { "template": template } });
    if kind == "Job" {
        object["apiVersion"] = "batch/v1".into();
        object["metadata"]["annotations"] = json!({ "helm.sh/hook": "pre-install,pre-upgrade" });
        object["spec"]["backoffLimit"] = 0.into();
        object["spec"]["template"]["spec"]["restartPolicy"] = "Never".into();
    } else {
        object["apiVersion"] = "apps/v1".into();
        object["spec"]["selector"] = json!({ "matchLabels": labels });
    }
    object
}

#[test]
fn helm_waits_for_slow_pods_and_fails_with_a_crashing_hook() {
    let (Some(helm), Some(kubectl)) = (test_bed::tool("helm"), test_bed::tool("kubectl")) else { return };
    let Some(cluster) = Cluster::builder().with_pods().start() else { return };
    let chart = test_bed::folder("chart");
    std::fs::create_dir(chart.join("templates")).unwrap();
    std::fs::write(chart.join("Chart.yaml"), "apiVersion: v2\nname: all\nversion: 1.0.0\n").unwrap();
    for kind in ["Deployment", "StatefulSet", "DaemonSet", "Job"] {
        std::fs::write(chart.join(format!("templates/{kind}.yaml")), workload(kind).to_string()).unwrap();
    }
    let command = |program| {
        let mut command = Command::new(program);
        command.env("KUBECONFIG", cluster.kubeconfig(ADMIN)).env("HOME", cluster.folder());
        command
    };
    let install = |tag: &str| {
        let mut helm = command(&helm);
        helm.args(["upgrade", "--install", "--wait", &format!("--set=tag={tag}"), "all"]).arg(&chart);
        Guarded::spawn(helm.stdout(Stdio::null()))
    };
    let until_pods_are = |expected: &[&str]| {
        let columns = "{.spec.containers[0].image} {.status.phase} {.status.containerStatuses[0].ready}\
                       {.status.containerStatuses[0].state.waiting.reason}";
        let format = format!("-o=jsonpath={{range .items[*]}}{columns},{{end}}");
        let mut pods = Vec::new();
        let reached = wait_until("the Pods are as expected", || {
            let listed = command(&kubectl).args(["get", "pods", &format]).output().unwrap().stdout;
            pods = String::from_utf8(listed).unwrap().split_terminator(',').map(str::to_owned).collect();
            pods.sort();
            pods == expected
        });
        reached.unwrap_or_else(|late| panic!("{late}: {pods:?} instead of {expected:?}"));
    };

    cluster.kubelet().set("deployment:one", Behaviour::Slow);
    let mut installing = install("one");
    until_pods_are(&[
        "daemonset:one Running true",
        "deployment:one Running false",
        "job:one Succeeded false",
        "statefulset:one Running true",
    ]);
    assert_eq!(installing.ended(), None);
    cluster.kubelet().set("deployment:one", Behaviour::Ready);
    assert!(installing.wait().success());

    assert!(install("two").wait().success());
    cluster.kubelet().set("job:three", Behaviour::Crashing);
    cluster.kubelet().set("statefulset:two", Behaviour::Crashing);
    assert!(!install("three").wait().success());
    until_pods_are(&[
        "daemonset:two Running true",
        "deployment:two Running true",
        "job:three Failed false",
        "statefulset:two Running falseCrashLoopBackOff",
    ]);
}
