//! The kinds of Kubernetes itself, whose defaults and field managers only the real server has.

use serde_json::{Value, json};

use super::team::Team;

const PROBE: &str = "livenessProbe: {httpGet: {port: 80}},";
const ARGS: &str = "args: [--dry-run],";

/// Writes a manifest. `name` may go on with further metadata.
fn write(team: &Team, kind: &str, name: &str, fields: &str) {
    let version = if kind == "Deployment" { "apps/v1" } else { "v1" };
    let text = format!("apiVersion: {version}\nkind: {kind}\nmetadata: {{name: {name}}}\n{fields}\n");
    team.repository.write(&format!("fleet/{kind}-{}.yaml", name.split(',').next().unwrap()), text);
}

/// Writes the Deployment `web`, with `more` in its container.
fn write_web(team: &Team, more: &str) {
    let container = format!("{{{more} name: main, image: 'web:1', ports: [{{containerPort: 80}}]}}");
    let template = format!("{{metadata: {{labels: {{a: b}}}}, spec: {{containers: [{container}]}}}}");
    write(
        team,
        "Deployment",
        "web",
        &format!("spec: {{selector: {{matchLabels: {{a: b}}}}, template: {template}}}"),
    );
}

fn container(team: &Team) -> Value {
    let path = format!("/apis/apps/v1/namespaces/{}/deployments/web", team.namespace);
    team.cluster.get(&path).unwrap()["spec"]["template"]["spec"]["containers"][0].take()
}

#[test]
fn a_field_that_leaves_a_container_in_git_goes_whoever_has_applied_it_and_a_patched_one_stays() {
    let Some(first) = Team::new("managers") else { return };
    for (name, kubectl) in [("client", Some("apply")), ("server", Some("apply --server-side")), ("own", None)]
    {
        let team = Team::join(first.cluster.clone(), name).unwrap();
        team.also_permit("deployments");
        write_web(&team, &format!("{PROBE} {ARGS} workingDir: /a,"));
        if let Some(verb) = kubectl {
            team.kubectl(&format!("{verb} -f fleet"));
        }
        // The first field already goes with the adoption.
        write_web(&team, &format!("{PROBE} {ARGS}"));
        team.merge().gives(0, &[if kubectl.is_some() { "1 changed" } else { "1 created" }]);
        assert_eq!(container(&team).get("workingDir"), None, "{name}");

        // A changed list is replaced, so two managers own this field.
        write_web(&team, &format!("{PROBE} {ARGS} command: [run],"));
        team.merge().writes(&["web"]);
        team.kubectl("set env deployment/web HOTFIX=1");
        write_web(&team, "");
        team.merge().gives(0, &["1 changed", "differs from git in spec.template.spec.containers.0.env:"]);
        let found = container(&team);
        let left = ["args", "command", "livenessProbe", "env"].map(|it| found.get(it).is_some());
        assert_eq!(left, [false, false, false, true], "{name}: {found}");

        team.apply("--overwrite").gives(0, &["0.env was changed outside git"]).omits("imagePullPolicy");
        assert_eq!(container(&team).get("env"), None, "{name}");
        team.apply("--overwrite").gives(0, &["1 unchanged"]).omits("differs").writes_nothing();
    }
}

#[test]
fn what_the_server_has_filled_in_or_rewritten_is_no_change_of_an_adopted_object() {
    let Some(team) = Team::new("untouched") else { return };
    team.also_permit("deployments, namespaces, secrets, services");
    write(&team, "Namespace", &format!("{}-more", team.namespace), "");
    write(&team, "Service", "web", "spec: {selector: {a: b}, ports: [{port: 80}]}");
    write(&team, "Secret", "same", "stringData: {a: b}");
    write(&team, "Secret", "shorter", "stringData: {a: b, c: d}");
    write_web(&team, &format!("{PROBE} tty: false, resources: {{limits: {{cpu: '0.5'}}}},"));
    team.kubectl("apply -f fleet");
    write(&team, "Secret", "shorter", "stringData: {a: b}");
    team.merge().gives(0, &["shorter changed", "1 changed, 4 adopted"]).omits("differs");
    team.apply("--overwrite").gives(0, &["5 unchanged"]).omits("differs");
}

#[test]
fn a_finalizer_that_leaves_git_goes_and_that_of_a_controller_stays() {
    let Some(team) = Team::new("finalizers") else { return };
    team.also_permit("configmaps");
    write(&team, "ConfigMap", "map, finalizers: [a.test/one, a.test/two]", "");
    team.kubectl("apply -f fleet");
    team.merge().gives(0, &["1 adopted"]);
    team.kubectl(r#"patch configmap map --type=json -p [{"op":"add","path":"/metadata/finalizers/-","value":"b.test/own"}]"#);
    write(&team, "ConfigMap", "map", "");
    team.merge().gives(0, &["1 changed"]).omits("differs");
    assert_eq!(team.get("ConfigMap", "map")["metadata"]["finalizers"], json!(["b.test/own"]));
}

#[test]
fn an_account_is_written_before_its_token() {
    let Some(team) = Team::new("tokens") else { return };
    team.also_permit("secrets, serviceaccounts");
    write(&team, "ServiceAccount", "robot", "");
    let token = "token, annotations: {kubernetes.io/service-account.name: robot}";
    write(&team, "Secret", token, "type: kubernetes.io/service-account-token");
    let ended = team.merge();
    ended.writes(&["robot", "token"]);
    assert!(ended.said.find("robot created") < ended.said.find("token created"), "{ended:?}");
}
