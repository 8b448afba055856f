//! Folders go from commits to a cluster with the real Flux.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use test_support::fixtures::HOST;
use test_support::repository::{Repository, config_map};

use crate::consumers::story::Story;

pub struct Team {
    pub story: Story,
    pub repository: Repository,
    namespace: &'static str,
}

impl Team {
    /// The Target `edge` is the canary, and has the cluster.
    pub fn new(namespace: &'static str) -> Option<Self> {
        let (story, repository) = (Story::new(namespace)?, Repository::new()?);
        story.kubectl(&["label", "target", "edge", "ring=canary", "site=one"]);
        story.controller.start();
        Some(Self { story, repository, namespace })
    }

    /// Writes the Release `name` for the folder with that name. `more` is merged into its spec.
    pub fn name(&self, name: &str, more: &Value) {
        let mut spec = json!({ "chart": { "url": format!("file://../{name}") }, "targetSelector": {}, "targetNamespace": self.story.apps() });
        json_patch::merge(&mut spec, more);
        let release = test_support::repository::release(name, spec)
            .replace(r#""fleet""#, &format!("{:?}", self.namespace));
        self.repository.write(&format!("fleet/{name}.yaml"), release);
    }

    pub fn run(&self, line: &str) -> String {
        let (code, said) = self.story.pipeline(&self.repository, line);
        assert_eq!(code, Some(0), "{line}: {said}");
        said
    }

    /// Commits all files, and runs the pipeline.
    pub fn merge(&self, subject: &str) {
        self.repository.commit(subject);
        self.run(&format!("solar-controller build -R -f fleet --push oci://{HOST}/built --plain-http | kubectl apply --server-side -f -"));
    }

    pub fn until_rolled_out(&self, names: &[&str]) {
        for name in names {
            self.run(&format!("solar-controller rollout status {}/{name} --timeout=3m", self.namespace));
        }
    }

    /// Returns a field of each ConfigMap of the workloads, by their names.
    fn maps(&self, pointer: &str) -> Value {
        let maps = self.story.items(&format!("/api/v1/namespaces/{}/configmaps", self.story.apps()));
        let own = maps.iter().filter(|it| it["data"]["text"].is_string());
        json!(
            own.map(|it| (it["metadata"]["name"].as_str().unwrap(), it.pointer(pointer)))
                .collect::<BTreeMap<_, _>>()
        )
    }

    fn until_texts_are(&self, expected: &Value) {
        self.story.until(&format!("the texts are {expected}"), || self.maps("/data/text") == *expected);
    }
}

pub fn stages() -> Value {
    let canary = json!({ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } } });
    json!({ "undoAfter": "1s", "stages": [canary, { "name": "rest", "maxSilent": "100%" }] })
}

#[test]
fn a_chart_manifests_and_overlays_pass_a_canary_and_return_with_a_revert() {
    let Some(team) = Team::new("folders") else { return };
    let (story, repository, names) = (&team.story, &team.repository, ["chart", "plain", "overlays"]);
    // It has no cluster.
    story.create_target("prod", &[]);
    story.kubectl(&["label", "target", "prod", "site=two"]);
    repository.chart("chart", "shop", "");
    repository.write(
        "chart/templates/map.yaml",
        config_map("chart", "text: 'first {{ .Values.word }} {{ .Values.host }}'"),
    );
    repository.write("values.yaml", "word: old");
    repository.write("plain/map.yaml", config_map("plain", "text: 'first {{ a }}'"));
    repository.write("overlays/base/map.yaml", config_map("overlay", "text: 'first ${CLUSTER}'"));
    repository.write("overlays/base/kustomization.yaml", "resources: [map.yaml]");
    for site in ["one", "two", "three"] {
        repository.write(
            &format!("overlays/sites/{site}/kustomization.yaml"),
            format!("resources: [../../base]\nnameSuffix: -{site}"),
        );
    }
    let host = json!([{ "format": "{name}.{labels.site}", "to": "host" }]);
    team.name(
        "chart",
        &json!({ "rollout": stages(), "valuesFiles": ["../values.yaml"], "valuesFromTarget": host }),
    );
    team.name("plain", &json!({ "rollout": stages() }));
    let picks =
        json!([{ "from": "labels.site", "to": "variant" }, { "from": "name", "to": "variables.CLUSTER" }]);
    team.name(
        "overlays",
        &json!({ "rollout": stages(), "chart": { "variants": "sites/*" }, "valuesFromTarget": picks }),
    );
    team.merge("Begin");
    story.next_chart("edge");
    let _agent = story.connect_with_agent("edge");
    let first =
        json!({ "chart": "first old edge.one", "plain": "first {{ a }}", "overlay-one": "first edge" });
    team.until_texts_are(&first);
    story.until_installed_is("Target", "edge", "UpToDate");
    let uids = team.maps("/metadata/uid");

    for file in ["chart/templates/map.yaml", "plain/map.yaml", "overlays/base/map.yaml"] {
        repository.replace(file, "first", "second");
    }
    repository.write("values.yaml", "word: new");
    team.merge("Say second");
    team.until_rolled_out(&names);
    let second =
        json!({ "chart": "second new edge.one", "plain": "second {{ a }}", "overlay-one": "second edge" });
    assert_eq!(team.maps("/data/text"), second);
    let history = team.run("solar-controller rollout history folders/chart");
    assert!(
        history.lines().take_while(|it| !it.is_empty()).count() == 3 && history.contains("Say second"),
        "not one revision for each commit: {history}"
    );

    repository.git(&["revert", "--no-commit", "HEAD"]);
    team.merge("Revert");
    team.until_rolled_out(&names);
    assert_eq!((team.maps("/data/text"), team.maps("/metadata/uid")), (first.clone(), uids));

    // A chart that fails is withdrawn from the canary. A variant that is missing stops the rollout, and nothing else.
    let on_prod = story.get("Target", "prod")["status"]["bootstrapVersion"].take();
    repository.output("rm", &["-r", "overlays/sites/one"]);
    team.merge("Lose a variant");
    let (code, said) =
        story.pipeline(repository, "solar-controller rollout status folders/overlays --timeout=3m");
    assert!(code == Some(1) && said.contains("one of: three, two"), "{said}");
    repository.write("chart/templates/broken.yaml", r#"{{ fail "broken on purpose" }}"#);
    team.merge("Break the chart");
    story.until_condition("Release", "chart", "RolledOut", "Withdrawn");
    assert_eq!(story.get("Release", "overlays")["status"]["rollout"]["withdrawn"], Value::Null);
    assert_eq!(story.get("Target", "prod")["status"]["bootstrapVersion"], on_prod);
    assert_eq!(team.maps("/data/text"), first);
}

#[test]
fn a_changed_config_map_replaces_only_the_pods_that_use_it() {
    let Some(team) = Team::new("restarts") else { return };
    let (story, repository) = (&team.story, &team.repository);
    for name in ["web", "worker"] {
        let container = json!({ "name": "main", "image": "images.example/web:1", "envFrom": [{ "configMapRef": { "name": name } }] });
        let template =
            json!({ "metadata": { "labels": { "app": name } }, "spec": { "containers": [container] } });
        let spec = json!({ "selector": { "matchLabels": { "app": name } }, "template": template });
        let deployment = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": name }, "spec": spec });
        repository.write(&format!("plain/{name}.json"), deployment.to_string());
        repository.write(&format!("plain/{name}.yaml"), config_map(name, "text: first"));
    }
    team.name("plain", &json!({ "rollout": stages(), "restartOnConfig": true }));
    team.merge("Begin");
    story.next_chart("edge");
    let _agent = story.connect_with_agent("edge");
    story.until_installed_is("Target", "edge", "UpToDate");
    let templates = || {
        let all = story.items(&format!("/apis/apps/v1/namespaces/{}/deployments", story.apps()));
        all.iter().map(|it| it["spec"]["template"].clone()).collect::<Vec<_>>()
    };
    let before = templates();

    repository.replace("plain/web.yaml", "first", "second");
    team.merge("Change a setting");
    team.until_rolled_out(&["plain"]);
    team.until_texts_are(&json!({ "web": "second", "worker": "first" }));
    story.until_installed_is("Release", "plain", "UpToDate");
    let is_replaced: Vec<_> =
        templates().iter().zip(&before).map(|(after, before)| after != before).collect();
    assert_eq!(is_replaced, [true, false]);
}

#[test]
fn objects_without_a_helm_release_move_in_as_the_manual_says() {
    let Some(team) = Team::new("argo") else { return };
    let (story, repository, apps) = (&team.story, &team.repository, team.story.apps());
    repository.write("plain/map.yaml", config_map("plain", "text: a, old: x"));
    repository.chart("chart", "shop", "");
    repository.write("chart/templates/map.yaml", config_map("{{ .Release.Name }}", "text: a, old: x"));
    team.run(&format!("kubectl create namespace {apps} && kubectl apply -n {apps} --server-side --field-manager=kustomize-controller -f plain"));
    team.run(&format!(
        "helm template of-argo chart | kubectl apply -n {apps} --field-manager=argocd-controller -f -"
    ));
    team.run(&format!("kubectl label -n {apps} configmap plain of-argo foreign=stays"));
    let uids = team.maps("/metadata/uid");
    let name = |takes: bool| {
        team.name("plain", &json!({ "helm": { "takeOwnership": takes }, "deletionPolicy": "Keep" }));
        team.name("chart", &json!({ "helm": { "takeOwnership": takes, "releaseName": "of-argo" }, "deletionPolicy": "Keep" }));
    };

    name(false);
    team.merge("Forget takeOwnership");
    story.next_chart("edge");
    let _agent = story.connect_with_agent("edge");
    let said = story.until_installed_is("Target", "edge", "Failed");
    assert!(said.contains("has another owner"), "{said}");
    name(true);
    team.merge("Take the objects");
    for release in ["plain", "chart"] {
        story.until_installed_is("Release", release, "UpToDate");
    }
    name(false);
    for file in ["plain/map.yaml", "chart/templates/map.yaml"] {
        repository.replace(file, "text: a, old: x", "text: b");
    }
    team.merge("Change them");
    team.until_texts_are(&json!({ "of-argo": "b", "plain": "b" }));
    // The earlier field managers have also set it.
    assert_eq!(team.maps("/data/old"), json!({ "of-argo": null, "plain": null }));
    assert_eq!(team.maps("/metadata/labels/foreign"), json!({ "of-argo": "stays", "plain": "stays" }));
    assert_eq!(team.maps("/metadata/uid"), uids);
}
