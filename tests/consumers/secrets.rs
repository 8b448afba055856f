//! Secrets go from the real sops to the real kustomize-controller, and ExternalSecrets are judged.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::Method;
use serde_json::{Value, json};
use test_bed::{Process, free_port};
use test_support::fixtures::collection;
use test_support::repository::{Repository, config_map, release};
use test_support::sops::Key;

use super::flux::Edge;
use super::folders::{Team, stages};
use super::helm::documents;

fn secret(name: &str, password: &str) -> String {
    format!("apiVersion: v1\nkind: Secret\nmetadata:\n  name: {name}\nstringData:\n  password: {password}\n")
}

fn keys(namespace: &str, key: &Key) -> Value {
    let metadata = json!({ "name": "sops-keys", "namespace": namespace });
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "identity.agekey": key.identity } })
}

/// Returns `NAME=PASSWORD` for each of the `secrets` that has one.
fn passwords(secrets: &[Value]) -> String {
    let entry = |it: &Value| {
        let password = BASE64_STANDARD.decode(it["data"]["password"].as_str()?).unwrap();
        Some(format!("{}={}", it["metadata"]["name"].as_str()?, String::from_utf8(password).unwrap().trim()))
    };
    secrets.iter().filter_map(entry).collect::<Vec<_>>().join(" ")
}

/// The test stands in for helm-controller, so that it also runs in CI.
#[test]
fn kustomize_controller_decrypts_what_a_built_chart_prints() {
    let Some((repository, key)) = Repository::new().zip(Key::new()) else { return };
    let Some((edge, program)) = Edge::start().zip(test_bed::tool("kustomize-controller")) else { return };
    let installation = &edge.installation;
    let addresses = ["metrics", "health"].map(|it| format!("--{it}-addr=127.0.0.1:{}", free_port()));
    let controller = Process::new(&program, &installation.folder.join("kustomize-controller.log"))
        .env("RUNTIME_NAMESPACE", "edge")
        .env("KUBECONFIG", &installation.kubeconfig)
        .args(addresses);
    controller.start();

    repository.write("app/db.yaml", key.encrypt(&secret("db", "first")));
    repository.write("app/password", key.encrypt_as("binary", &[], "second"));
    repository.write(
        "app/kustomization.yaml",
        "resources: [db.yaml]\nnamePrefix: a-\nlabels: [{pairs: {app: a}}]\n\
         secretGenerator: [{name: file, files: [password], options: {disableNameSuffixHash: true}}]",
    );
    let decryption = json!({ "secretRef": { "name": "sops-keys" } });
    repository.write(
        "app.yaml",
        release("app", json!({ "chart": { "url": "file://app" }, "decryption": decryption })),
    );
    let auths =
        json!({ "auths": { &installation.registry: { "auth": BASE64_STANDARD.encode("solar:solar-dev") } } });
    repository.write("../login.json", auths.to_string());
    let (prefix, access) = (
        format!("--push=oci://{}/built", installation.registry),
        ["--plain-http", "--registry-config=../login.json"],
    );
    let built =
        repository.output("solar-controller", &[&["build", "-f", "app.yaml", &prefix], &access[..]].concat());
    let chart = documents(&built).remove(0)["spec"]["chart"].take();
    let [url, version] = ["url", "version"].map(|it| chart[it].as_str().unwrap());
    let values = "--set=solar.namespace=edge,solar.source=app,solar.keys=sops-keys";
    let template = ["template", "app", url, "--version", version, "--namespace=default", values];
    let mut objects = documents(&repository.output("helm", &[&template[..], &access].concat()));
    objects.retain(|it| it["kind"].is_string());

    let login = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "pull", "namespace": "edge" },
        "type": "kubernetes.io/dockerconfigjson", "stringData": { ".dockerconfigjson": auths.to_string() },
    });
    let source = json!({
        "apiVersion": "source.toolkit.fluxcd.io/v1", "kind": "OCIRepository", "metadata": { "name": "app", "namespace": "edge" },
        "spec": {
            "interval": "1m", "url": url, "insecure": true, "ref": { "tag": version.replace('+', "_") }, "secretRef": { "name": "pull" },
            "layerSelector": { "mediaType": "application/vnd.cncf.helm.chart.content.v1.tar+gzip", "operation": "copy" },
        },
    });
    edge.apply(&[vec![keys("edge", &key), login, source], objects].concat());
    let found = || passwords(edge.get("default", "secrets")["items"].as_array().unwrap());
    edge.until("the Secrets are decrypted", || found() == "a-db=first a-file=second");
    installation.ok(&["delete", "kustomizations,ocirepositories", "--all", "-n", "edge", "--timeout=2m"]);
    assert_eq!(found(), "");
    controller.stop();
    edge.source.stop();
}

#[test]
fn a_password_passes_the_stages_and_a_wrong_key_is_undone_at_the_canary() {
    let Some((team, key)) = Team::new("sops").zip(Key::new()) else { return };
    let (story, repository) = (&team.story, &team.repository);
    story.send(Method::POST, &collection("Secret", "sops"), &keys("sops", &key));
    story.create_target("prod", &[]);
    let mut spec = json!({ "rollout": stages(), "decryption": { "secretRef": { "name": "sops-keys" } }, "helm": { "timeout": "30s" } });
    repository.write("app/map.yaml", config_map("map", "text: a"));
    for name in ["db", "gone", "kept"] {
        repository.write(&format!("app/{name}.yaml"), key.encrypt(&secret(name, "first")));
    }
    team.name("app", &spec);
    team.merge("Begin");
    story.next_chart("edge");
    let _agent = story.connect_with_agent("edge");
    story.until_installed_is("Target", "edge", "UpToDate");
    let found = || passwords(&story.items(&collection("Secret", &story.apps())));
    assert_eq!(found(), "db=first gone=first kept=first");

    repository.write("app/db.yaml", key.encrypt(&secret("db", "second")));
    repository.output("rm", &["app/gone.yaml"]);
    spec["helm"]["keep"] = json!(["*"]);
    team.name("app", &spec);
    team.merge("Change the password, and keep what remains");
    team.until_rolled_out(&["app"]);
    story.until("the removed Secret is gone", || found() == "db=second kept=first");

    let on_prod = story.get("Target", "prod")["status"]["bootstrapVersion"].take();
    repository.write("app/db.yaml", Key::new().unwrap().encrypt(&secret("db", "third")));
    team.merge("Encrypt for the wrong key");
    let message = story.until_condition("Release", "app", "RolledOut", "Withdrawn");
    assert!(message.contains("The encrypted Secret sops-apps/db is not applied"), "{message}");
    story.until_installed_is("Target", "edge", "UpToDate");
    assert_eq!(story.get("Target", "prod")["status"]["bootstrapVersion"], on_prod);
    assert_eq!(found(), "db=second kept=first");

    repository.output("rm", &["app/db.yaml", "app/kept.yaml"]);
    team.merge("Remove the last Secrets");
    team.until_rolled_out(&["app"]);
    let kustomizations = "/apis/kustomize.toolkit.fluxcd.io/v1/namespaces/sops/kustomizations";
    story.until("no Kustomization is left", || story.items(kustomizations).is_empty());
    assert_eq!(found(), "db=second kept=first");
}

/// A key that does not fit holds Flux at the moment before it has decrypted a Secret.
#[test]
fn a_new_pod_never_finds_the_password_of_another_revision() {
    let Some((team, key)) = Team::new("copies").zip(Key::new()) else { return };
    let (story, repository) = (&team.story, &team.repository);
    story.send(Method::POST, &collection("Secret", "copies"), &keys("copies", &key));
    let container = json!({ "name": "main", "image": "images.example/web:1", "envFrom": [{ "secretRef": { "name": "db" } }] });
    let template =
        json!({ "metadata": { "labels": { "app": "web" } }, "spec": { "containers": [container] } });
    let spec = json!({ "selector": { "matchLabels": { "app": "web" } }, "template": template });
    let deployment =
        json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" }, "spec": spec });
    repository.write("app/web.json", deployment.to_string());
    let first = key.encrypt(&secret("db", "first"));
    repository.write("app/db.yaml", &first);
    let decryption = json!({ "secretRef": { "name": "sops-keys" } });
    team.name("app", &json!({ "rollout": stages(), "restartOnConfig": true, "decryption": decryption, "helm": { "timeout": "30s" } }));
    team.merge("Begin");
    story.next_chart("edge");
    let _agent = story.connect_with_agent("edge");
    story.until_installed_is("Target", "edge", "UpToDate");
    let secrets = || story.items(&collection("Secret", &story.apps()));
    let used = || {
        let mut deployment =
            story.items(&format!("/apis/apps/v1/namespaces/{}/deployments", story.apps())).remove(0);
        deployment["spec"]["template"]["spec"]["containers"][0]["envFrom"][0]["secretRef"]["name"]
            .take()
            .as_str()
            .unwrap()
            .to_owned()
    };
    let of_first = used();
    assert_eq!(passwords(&secrets()), format!("db=first {of_first}=first"));

    repository.write("app/db.yaml", key.encrypt(&secret("db", "second")));
    team.merge("Change the password");
    team.until_rolled_out(&["app"]);
    let of_second = used();
    let second = format!("db=second {of_second}=second");
    assert_eq!(passwords(&secrets()), second);

    repository.write("app/db.yaml", Key::new().unwrap().encrypt(&secret("db", "third")));
    team.merge("Encrypt for the wrong key");
    story.until("new Pods name a Secret that does not exist yet", || {
        ![&of_first, &of_second].contains(&&used())
    });
    story.until_condition("Release", "app", "RolledOut", "Withdrawn");
    assert_eq!(passwords(&secrets()), second, "the running Pods could not start again");
    story.until("the undo has arrived", || used() == of_second);
    story.until_installed_is("Target", "edge", "UpToDate");

    repository.write("app/db.yaml", &first);
    team.merge("Return to the first password");
    team.until_rolled_out(&["app"]);
    assert_eq!((used(), passwords(&secrets())), (of_first.clone(), format!("db=first {of_first}=first")));
}

#[test]
fn flux_decrypts_a_copy_with_only_the_entries_that_a_pod_reads() {
    let Some((team, key)) = Team::new("entries").zip(Key::new()) else { return };
    let (story, repository) = (&team.story, &team.repository);
    story.send(Method::POST, &collection("Secret", "entries"), &keys("entries", &key));
    repository.write(
        "app/web.yaml",
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}}, \
         template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: 'images.example/web:1', \
         env: [{name: A, valueFrom: {secretKeyRef: {name: db, key: password}}}]}]}}}}",
    );
    repository.write("app/db.yaml", key.encrypt(&format!("{}  user: shop\n", secret("db", "first"))));
    team.name(
        "app",
        &json!({ "restartOnConfig": true, "decryption": { "secretRef": { "name": "sops-keys" } } }),
    );
    team.merge("Begin");
    story.next_chart("edge");
    let _agent = story.connect_with_agent("edge");
    story.until_installed_is("Target", "edge", "UpToDate");
    let deployment = story.items(&format!("/apis/apps/v1/namespaces/{}/deployments", story.apps())).remove(0);
    let name = &deployment["spec"]["template"]["spec"]["containers"][0]["env"][0]["valueFrom"]["secretKeyRef"]
        ["name"];
    let secrets = story.items(&collection("Secret", &story.apps()));
    let copy = secrets.iter().find(|it| it["metadata"]["name"] == *name).unwrap();
    assert_eq!(copy["data"], json!({ "password": BASE64_STANDARD.encode("first") }));
}

#[test]
fn an_external_secret_that_is_not_synced_fails_the_canary_by_its_name() {
    let Some(team) = Team::new("external") else { return };
    let (story, repository) = (&team.story, &team.repository);
    let schema =
        json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "externalsecrets.external-secrets.io" },
        "spec": {
            "group": "external-secrets.io", "scope": "Namespaced", "names": { "kind": "ExternalSecret", "plural": "externalsecrets" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "subresources": { "status": {} }, "schema": schema }],
        },
    });
    repository.write("app/crd.yaml", crd.to_string());
    repository.write("app/db.yaml", "{apiVersion: external-secrets.io/v1, kind: ExternalSecret, metadata: {name: db}, spec: {key: right}}");
    let rule = json!({ "apiVersion": "external-secrets.io/v1", "kind": "ExternalSecret" });
    team.name(
        "app",
        &json!({ "rollout": stages(), "helm": { "timeout": "30s", "healthCheckExprs": [rule] } }),
    );
    team.merge("Begin");
    story.next_chart("edge");
    let _agent = story.connect_with_agent("edge");
    let status = json!({ "status": { "syncedResourceVersion": "1-a", "conditions": [{ "type": "Ready", "status": "True" }] } });
    let sync = format!(
        "kubectl patch externalsecret db -n external-apps --subresource=status --type=merge -p '{status}'"
    );
    story.until("the ExternalSecret is synced", || story.pipeline(repository, &sync).0 == Some(0));
    story.until_installed_is("Target", "edge", "UpToDate");

    repository.replace("app/db.yaml", "right", "wrong");
    team.merge("Mistype the key");
    let message = story.until_condition("Release", "app", "RolledOut", "Withdrawn");
    assert!(message.contains("ExternalSecret external-apps/db does not meet"), "{message}");
}
