//! `convert`: what the real Helm and kustomize make of `commonMetadata`.

use serde_json::{Value, json};
use test_support::repository::Repository;

/// A strategic merge loses one of the two ports in each list. Only the Deployment has labels.
const OBJECTS: &str = "
apiVersion: v1
kind: Service
metadata: {name: dns}
spec: {selector: {app: dns}, ports: [{name: service-udp, port: 53, protocol: UDP}, {name: service-tcp, port: 53}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: dns, labels: {own: kept, team: earlier}}
spec:
  selector: {matchLabels: {app: dns}}
  template:
    metadata: {labels: {app: dns}}
    spec:
      containers:
        - name: dns
          image: images.example/dns:1
          ports: [{name: pod-udp, containerPort: 53, protocol: UDP}, {name: pod-tcp, containerPort: 53}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: dns}
";

fn flux(group: &str, kind: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": format!("{group}.toolkit.fluxcd.io/v1"), "kind": kind,
        "metadata": { "name": "dns", "namespace": "flux-system" }, "spec": spec,
    })
}

#[test]
fn common_metadata_reaches_each_object_and_changes_nothing_else() {
    let common = json!({ "labels": { "team": "network" }, "annotations": { "example.com/owner": "a: b" } });
    let source = json!({ "kind": "GitRepository", "name": "dns" });
    let manifests = json!({ "path": "dns/templates", "sourceRef": source, "commonMetadata": common });
    let chart =
        json!({ "chart": { "spec": { "chart": "dns", "sourceRef": source } }, "commonMetadata": common });
    for application in [flux("kustomize", "Kustomization", &manifests), flux("helm", "HelmRelease", &chart)] {
        let Some(repository) = Repository::new() else { return };
        repository.write("dns/Chart.yaml", "apiVersion: v2\nname: dns\nversion: 1.0.0\n");
        repository.write("dns/templates/all.yaml", OBJECTS);
        repository.write("nothing/.gitkeep", "");
        let git = flux("source", "GitRepository", &json!({ "url": "https://git.example/apps" }));
        repository.write("prod.json", json!({ "kind": "List", "items": [git, application] }).to_string());
        let run = |line: &str| {
            let mut command = repository.command(env!("CARGO_BIN_EXE_solar-controller"));
            let output = command.args(line.split(' ')).output().unwrap();
            super::text(&[output.stdout, output.stderr].concat())
        };
        let report = run("convert -f prod.json --repository https://git.example/apps=. -o fleet");
        assert!(report.contains("1 converted"), "{report}");
        let plan = run("plan --from nothing -f fleet/releases --targets fleet/.targets.yaml --render");
        let objects = plan.split_once("=== ConfigMap").unwrap_or_else(|| panic!("{plan}")).1;
        for (part, count) in [
            ("-udp", 2),
            ("-tcp", 2),
            ("team: network", 3),
            ("example.com/owner: ", 3),
            ("own: kept", 1),
            ("specKeptFromMerge", 0),
        ] {
            assert_eq!(objects.matches(part).count(), count, "{part}: {plan}");
        }
    }
}
