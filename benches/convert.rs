//! The time and the memory of `convert` for saved files, without the rendering. The arguments are the numbers of clusters and of
//! applications on each, both 100 by default. It needs Linux.
//! Prints figures and asserts nothing about them.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a measurement on the machine's clock")]

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

fn main() {
    let mut numbers = std::env::args().filter_map(|argument| argument.parse::<usize>().ok());
    let (clusters, applications) = (numbers.next().unwrap_or(100), numbers.next().unwrap_or(100));
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_solar-controller"));
    command.current_dir(folder.path()).args(["convert", "--output=fleet"]);
    // Without Helm, it neither fetches nor renders a chart.
    command.env("PATH", folder.path());
    let mut bytes = 0;
    for cluster in 0..clusters {
        let items: Vec<_> = (0..applications).flat_map(|number| application(cluster, number)).collect();
        let text =
            serde_yaml_ng::to_string(&json!({ "apiVersion": "v1", "items": items, "kind": "List" })).unwrap();
        bytes += text.len();
        fs::write(folder.path().join(format!("edge-{cluster}.yaml")), text).unwrap();
        command.arg(format!("--filename=edge-{cluster}.yaml"));
    }
    let report = folder.path().join("report");
    let began = Instant::now();
    let mut child = command.stdin(Stdio::null()).stdout(fs::File::create(&report).unwrap()).spawn().unwrap();
    let mut peak = 0;
    let status = loop {
        peak = peak_kib(child.id()).unwrap_or(peak);
        match child.try_wait().unwrap() {
            Some(status) => break status,
            None => std::thread::sleep(Duration::from_millis(5)),
        }
    };
    assert!(status.success());
    let seconds = began.elapsed().as_secs_f64();
    println!("{clusters} clusters with {applications} HelmReleases each, {} MiB of YAML", bytes >> 20);
    println!("{seconds:.2} s, {} MiB at the peak", peak >> 10);
    let report = fs::read_to_string(report).unwrap();
    println!("{}", report.lines().find(|it| it.starts_with("Applications:")).unwrap());
}

fn peak_kib(process: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    status.lines().find_map(|it| it.strip_prefix("VmHWM:"))?.trim().trim_end_matches(" kB").parse().ok()
}

/// Returns a HelmRelease with a status and its source. Each cluster has values of its own.
fn application(cluster: usize, number: usize) -> [Value; 2] {
    let name = format!("app-{number}");
    let metadata =
        json!({ "name": name, "namespace": name, "generation": 1, "finalizers": ["finalizers.fluxcd.io"] });
    let ready = json!({ "type": "Ready", "status": "True", "reason": "Succeeded", "message": "The last attempt has succeeded" });
    let values = json!({
        "replicaCount": 1 + cluster % 3, "image": { "repository": format!("registry.example.com/{name}"), "tag": "1.2.3" },
        "ingress": { "enabled": true, "hosts": [format!("{name}.edge-{cluster}.example.com")] },
        "resources": { "requests": { "cpu": "100m", "memory": "128Mi" }, "limits": { "memory": "256Mi" } },
    });
    let last = json!({ "name": name, "namespace": name, "chartName": name, "chartVersion": "1.2.3", "status": "deployed" });
    [
        json!({
            "apiVersion": "helm.toolkit.fluxcd.io/v2", "kind": "HelmRelease", "metadata": metadata,
            "spec": { "interval": "10m", "chartRef": { "kind": "OCIRepository", "name": name }, "values": values },
            "status": { "conditions": [ready, ready], "history": [last, last], "storageNamespace": name },
        }),
        json!({
            "apiVersion": "source.toolkit.fluxcd.io/v1", "kind": "OCIRepository", "metadata": metadata,
            "spec": { "interval": "10m", "url": format!("oci://registry.example.com/charts/{name}"), "ref": { "tag": "1.2.3" } },
            "status": { "conditions": [ready] },
        }),
    ]
}
