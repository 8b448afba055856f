//! Flux's source-controller verifies the signatures, with the objects of `bootstrap` and `connect`.

use std::process::Output;

use oci_embedded::{RegistryOperation, RegistryStore};
use serde_json::{Value, json};
use test_support::signing::{signing_secret, signs};
use tokio::net::TcpListener;

use crate::consumers::flux::Edge;

impl Edge {
    fn patch(&self, namespace: &str, object: &str, patch: &Value) {
        self.installation.ok(&["patch", object, "-n", namespace, "--type=merge", "-p", &patch.to_string()]);
    }

    fn run(&self, verb: &str, flags: &[&str]) -> Output {
        let mut command = test_support::program::program();
        command.args([verb, "fleet/edge", "--flux-namespace=edge", "--interval=1s"]).args(flags);
        command.arg("--kubeconfig").arg(&self.installation.kubeconfig).output().unwrap()
    }

    fn apply_bootstrap(&self) {
        let (printed, file) = (self.run("bootstrap", &[]), self.installation.folder.join("bootstrap.yaml"));
        assert!(printed.status.success(), "{printed:?}");
        std::fs::write(&file, printed.stdout).unwrap();
        self.installation.ok(&["apply", "--validate=strict", "-f", file.to_str().unwrap()]);
    }

    /// Runs `connect` up to its wait for the agent, which has no node here. Returns its messages.
    fn connect(&self) -> String {
        let cluster = format!("--cluster-kubeconfig={}", self.installation.kubeconfig.display());
        String::from_utf8(self.run("connect", &[&cluster, "--agent-image=image", "--timeout=1s"]).stderr)
            .unwrap()
    }

    /// Replaces the entries of the signing Secret with one, and waits for its certificate.
    fn sign_with(&self, entry: &str) {
        self.apply(&[signing_secret("platform", &[entry])]);
        // An edit of the Registry has the Secret read at once.
        self.patch("platform", "registry/charts", &json!({ "spec": { "flavor": entry } }));
        self.until("the Target has the certificate", || {
            self.get("fleet", "target/edge")["status"]["certificates"][format!("{entry}.crt")].is_string()
        });
    }

    fn trusted(&self) -> Vec<String> {
        let secret = self.get("edge", "secret/bootstrap-trust");
        secret["data"]
            .as_object()
            .unwrap()
            .keys()
            .filter_map(|it| Some(it.strip_suffix(".crt")?.to_owned()))
            .collect()
    }

    /// Waits until the condition `SourceVerified` has this status and this text in its message.
    fn until_verified(&self, status: &str, text: &str) {
        let mut attempt = 0;
        self.until(&format!("SourceVerified is {status}: {text}"), || {
            let source = self.get("edge", "ocirepository/bootstrap");
            let mut conditions = source["status"]["conditions"].as_array().into_iter().flatten();
            let verified = conditions.find(|it| it["type"] == "SourceVerified" && it["status"] == status);
            let is_there = verified.is_some_and(|it| {
                it["observedGeneration"] == source["metadata"]["generation"]
                    && it["message"].as_str().unwrap().contains(text)
            });
            // Flux backs off after a refusal.
            attempt += 1;
            let request = json!({ "reconcile.fluxcd.io/requestedAt": format!("{status} {text} {attempt}") });
            self.patch("edge", "ocirepository/bootstrap", &json!({ "metadata": { "annotations": request } }));
            is_there
        });
    }
}

#[test]
fn source_controller_accepts_only_the_trusted_key_with_and_without_the_referrers_api() {
    let Some(edge) = Edge::start() else { return };
    edge.deploy();
    edge.until_ready(1);
    edge.patch("platform", "registry/charts", &signs());
    let early = edge.run("bootstrap", &[]);
    assert!(!early.status.success() && early.stdout.is_empty(), "{early:?}");

    // distribution has no referrers API, so Flux reads the index.
    edge.sign_with("first");
    edge.apply_bootstrap();
    edge.until_verified("True", "v0.0.1");
    edge.sign_with("second");
    edge.patch("fleet", "release/web", &json!({ "spec": { "values": { "replicaCount": 2 } } }));
    edge.until_ready(2);
    edge.until_verified("False", "signature");
    let said = edge.connect();
    assert_eq!(edge.trusted(), ["second"], "{said}");
    edge.until_verified("True", "v0.0.2");

    let (store, runtime) = (RegistryStore::default(), tokio::runtime::Runtime::new().unwrap());
    store.enable_referrers();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let host = listener.local_addr().unwrap().to_string();
    runtime.spawn(oci_embedded::serve(store.clone(), listener, std::future::pending()));
    edge.sign_with("third");
    let auths = json!({ "auths": { &host: { "username": "any", "password": "any" } } });
    edge.patch(
        "platform",
        "secret/charts-push",
        &json!({ "stringData": { ".dockerconfigjson": auths.to_string() } }),
    );
    edge.patch("platform", "registry/charts", &json!({ "spec": { "hostname": host } }));
    edge.until_ready(3);
    for (repository, tag) in store.all_tags().keys().filter(|(_, tag)| tag.starts_with("sha256-")) {
        store.remove_tag(repository, tag);
    }
    edge.apply_bootstrap();
    assert_eq!(edge.trusted(), ["third"]);
    edge.until_verified("True", "v0.0.3");
    assert!(store.log().iter().any(|it| it.operation == RegistryOperation::Tags && !it.reference.is_empty()));

    edge.patch("platform", "registry/charts", &json!({ "spec": { "signingSecretRef": null } }));
    edge.until("the Target has no certificates", || {
        let target = edge.get("fleet", "target/edge");
        target["status"]["certificates"].as_object().is_none_or(serde_json::Map::is_empty)
    });
    assert!(edge.connect().contains("remove spec.verify"));
    edge.installation.ok(&["delete", "ocirepositories", "--all", "-n", "edge", "--timeout=2m"]);
    edge.source.stop();
}
