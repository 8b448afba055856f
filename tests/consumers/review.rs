//! The real Flux changes exactly the objects that `plan --render` has shown.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use test_support::fixtures::HOST;
use test_support::repository::{Repository, config_map, object};

use crate::consumers::story::Story;

const NAMESPACE: &str = "review";

struct Team {
    story: Story,
    repository: Repository,
    /// The resource version of each object of the workloads, after the last merge.
    seen: BTreeMap<String, Value>,
}

impl Team {
    fn write(&self, kind: &str, name: &str, spec: Value) {
        let text = object(kind, name, spec).replace(r#""fleet""#, &format!("{NAMESPACE:?}"));
        self.repository.write(&format!("fleet/{name}.yaml"), text);
    }

    fn release(&self, name: &str, mut spec: Value) {
        spec.as_object_mut().unwrap().entry("targetSelector").or_insert(json!({}));
        spec.as_object_mut().unwrap().entry("maxUninstalls").or_insert(json!("100%"));
        spec["targetNamespace"] = self.story.apps().into();
        self.write("Release", name, spec);
    }

    fn objects(&self) -> BTreeMap<String, Value> {
        let kinds = [("ConfigMap", "configmaps"), ("Secret", "secrets"), ("Service", "services")];
        let of_kind = |(kind, plural)| {
            let all =
                self.story.items(&format!("/api/v1/namespaces/{}/{plural}", self.story.apps())).into_iter();
            let own = all.filter(|it| it["metadata"]["labels"]["app.kubernetes.io/managed-by"] == "Helm");
            own.map(move |mut it| {
                (format!("{kind} {}", it["metadata"]["name"]), it["metadata"]["resourceVersion"].take())
            })
        };
        kinds.into_iter().flat_map(of_kind).collect()
    }

    /// Returns what has happened to the objects since the last merge.
    fn changes(&self) -> BTreeSet<String> {
        let now = self.objects();
        let change = |name: &String| match (self.seen.get(name), now.get(name)) {
            (None, _) => Some(format!("create {name}")),
            (_, None) => Some(format!("delete {name}")),
            (before, after) => (before != after).then(|| format!("change {name}")),
        };
        self.seen.keys().chain(now.keys()).filter_map(change).map(|it| it.replace('"', "")).collect()
    }

    /// Returns what the plan shows for the Target with the cluster.
    fn plan(&self) -> BTreeSet<String> {
        let (code, printed) = self.story.pipeline(&self.repository, &format!(
            "kubectl get registries -n {NAMESPACE} -o yaml >../live.yaml && KUBECONFIG=/dev/null solar-controller plan \
             --from-git HEAD -R -f fleet --targets ../live.yaml --server-side --render -o json --fail-on hold,doubt 2>../said \
             || cat ../said"
        ));
        let plan: Value = serde_json::from_str(&printed).unwrap_or_else(|_| panic!("{code:?} {printed}"));
        let is_own = |group: &&Value| group["targets"].as_array().unwrap().contains(&json!("review/edge"));
        let objects = plan["rendered"]
            .as_array()
            .unwrap()
            .iter()
            .filter(is_own)
            .flat_map(|it| it["objects"].as_array().unwrap());
        let changed = objects.filter(|it| it["action"] != "leave");
        changed.map(|it| format!("{} {} {}", it["action"], it["kind"], it["name"]).replace('"', "")).collect()
    }

    fn apply(&self, subject: &str) {
        self.repository.commit(subject);
        let (code, said) = self.story.pipeline(&self.repository, &format!(
            "solar-controller build -R -f fleet --push oci://{HOST}/built --plain-http | KUBECTL_APPLYSET=true \
             kubectl apply --server-side --prune --applyset=fleet -n {NAMESPACE} -f -"
        ));
        assert_eq!(code, Some(0), "{said}");
    }

    /// Waits until the cluster has the next chart, and checks that exactly the `shown` objects have changed.
    fn settle(&mut self, subject: &str, shown: &BTreeSet<String>, after: &Value) {
        let status = || self.story.get("Target", "edge")["status"].take();
        self.story
            .until(subject, || status()["bootstrapVersion"] != *after && self.changes().is_superset(shown));
        self.story.until_installed_is("Target", "edge", "UpToDate");
        assert_eq!(self.changes(), *shown, "{subject}");
        self.seen = self.objects();
    }

    fn merge(&mut self, subject: &str, expected: &[&str]) {
        let (shown, version) =
            (self.plan(), self.story.get("Target", "edge")["status"]["bootstrapVersion"].take());
        assert_eq!(Vec::from_iter(&shown), expected, "{subject}");
        self.apply(subject);
        self.settle(subject, &shown, &version);
    }
}

fn service(port: &str) -> String {
    format!(
        "---\napiVersion: v1\nkind: Service\nmetadata: {{name: web}}\nspec: {{clusterIP: None, ports: [{{name: {port}, port: 80}}]}}\n"
    )
}

#[test]
fn flux_changes_exactly_the_objects_that_the_plan_has_shown() {
    let (Some(story), Some(repository)) = (Story::new(NAMESPACE), Repository::new()) else { return };
    let mut team = Team { story, repository, seen: BTreeMap::new() };
    let common = config_map("web", "text: '{{ .Values.text }}'") + "---\n" + &config_map("steady", "a: b");
    let first = format!("{common}{}---\n{}", service("http"), config_map("dropped", "a: b"));
    let second = format!("{common}{}---\n{}", service("web"), config_map("added", "a: b"));
    team.story.publish(async |it| (it.chart("7.0.0", &first).await, it.chart("7.1.0", &second).await));
    team.story.controller.start();
    for (name, site) in [("edge", "one"), ("prod", "two")] {
        team.write(
            "Target",
            name,
            json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "site": site } }),
        );
        team.repository.replace(
            &format!("fleet/{name}.yaml"),
            r#""metadata":{"#,
            &format!(r#""metadata":{{"labels":{{"site":"{site}"}},"#),
        );
    }
    let web = |version: &str, text: &str| json!({ "chart": { "url": format!("oci://{HOST}/charts/web"), "version": version }, "values": { "text": text } });
    team.repository.commit("Begin");
    team.release("web", web("7.0.0", "a"));
    let shown = team.plan();
    assert_eq!(shown.len(), 4, "{shown:?}");
    team.apply("Add a chart");
    team.story.next_chart("edge");
    let _agent = team.story.connect_with_agent("edge");
    team.settle("Add a chart", &shown, &Value::Null);

    team.release("web", web("7.x", "a"));
    team.merge(
        "A new version",
        &["change Service web", "create ConfigMap added", "delete ConfigMap dropped"],
    );
    team.release("web", web("7.x", "b"));
    team.merge("A value", &["change ConfigMap web"]);
    let mut patched = web("7.x", "b");
    patched["helm"] = json!({ "patches": [{ "patch": "- {op: add, path: /data/c, value: d}", "target": { "name": "a.*" } }] });
    team.release("web", patched.clone());
    team.merge("A patch", &["change ConfigMap added"]);
    patched["helm"]["keep"] = json!(["Service"]);
    team.release("web", patched);
    team.merge("A kept kind", &["change Service web"]);

    team.repository.write(
        "banner/base/all.yaml",
        config_map("banner", "site: '${SITE}'") + "---\n" + &config_map("motto", "a: b"),
    );
    team.repository.write("banner/base/kustomization.yaml", "resources: [all.yaml]");
    for site in ["one", "two"] {
        team.repository
            .write(&format!("banner/sites/{site}/kustomization.yaml"), "resources: [../../base]\n");
    }
    let picks = json!([{ "from": "labels.site", "to": "variant" }, { "from": "userdata.site", "to": "variables.SITE" }]);
    let banner =
        json!({ "chart": { "url": "file://../banner", "variants": "sites/*" }, "valuesFromTarget": picks });
    team.release("banner", banner.clone());
    team.repository.chart("login", "login", "");
    let secret = "---\napiVersion: v1\nkind: Secret\nmetadata: {name: '{{ .Release.Name }}'}\nstringData: {key: '{{ .Values.key }}'}";
    team.repository.write("login/templates/map.yaml", config_map("{{ .Release.Name }}", "a: b") + secret);
    team.repository.write("login.yaml", "key: one");
    let login = json!({ "chart": { "url": "file://../login" }, "valuesFiles": ["../login.yaml"] });
    team.release("login", login.clone());
    team.merge(
        "Two folders",
        &[
            "create ConfigMap banner",
            "create ConfigMap login",
            "create ConfigMap motto",
            "create Secret login",
        ],
    );

    team.repository.replace("banner/sites/two/kustomization.yaml", "\n", "\nnamePrefix: two-");
    team.merge("The overlay of another site", &[]);
    let patch =
        "\npatches: [{patch: '{apiVersion: v1, kind: ConfigMap, metadata: {name: motto}, data: {a: c}}'}]";
    team.repository.replace("banner/sites/one/kustomization.yaml", "\n", patch);
    team.merge("An overlay", &["change ConfigMap motto"]);
    team.repository.replace(
        "fleet/edge.yaml",
        r#""userdata":{"site":"one"}"#,
        r#""userdata":{"site":"moved"}"#,
    );
    team.merge("The data of a Target", &["change ConfigMap banner"]);
    team.repository.write("login.yaml", "key: two");
    team.merge("A values file", &["change Secret login"]);

    team.repository.git(&["rm", "--quiet", "fleet/banner.yaml"]);
    let mut renamed = banner;
    renamed["uniqueName"] = "banner".into();
    team.release("sign", renamed.clone());
    team.merge("A rename that keeps the workload", &[]);
    team.repository.git(&["rm", "--quiet", "fleet/login.yaml"]);
    team.release("access", login);
    team.merge(
        "A rename",
        &["create ConfigMap access", "create Secret access", "delete ConfigMap login", "delete Secret login"],
    );

    renamed["targetSelector"] = json!({ "matchLabels": { "site": "two" } });
    team.release("sign", renamed);
    team.merge("A selector", &["delete ConfigMap banner", "delete ConfigMap motto"]);
    team.repository.git(&["rm", "--quiet", "fleet/web.yaml"]);
    team.merge(
        "A deleted file",
        &["delete ConfigMap added", "delete ConfigMap steady", "delete ConfigMap web"],
    );
}
