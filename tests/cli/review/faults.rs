//! `--render` refuses the objects that Flux or the API server would refuse, and no others.

use serde_json::json;
use test_bed::{ADMIN, Cluster};
use test_support::repository::config_map;

use super::{Ran, chart, fleet, name, plan, target};

/// A line of `mistakes.txt`.
struct Case {
    verdict: &'static str,
    manifest: String,
    /// What identifies its object in a message.
    mark: String,
    said: &'static str,
}

fn case((number, line): (usize, &'static str)) -> Case {
    let [verdict, place, yaml, said] = line.split('|').map(str::trim).collect::<Vec<_>>()[..] else {
        panic!("{line}")
    };
    let [spec, pod, container] = ["spec", "pod", "container"].map(|it| if it == place { yaml } else { "" });
    let (kind, body) = match place {
        "metadata" | "twice" => ("v1 ConfigMap", format!("metadata: {{{yaml}}}")),
        "spec" | "pod" | "container" => (
            "apps/v1 Deployment",
            format!("spec: {{selector: {{matchLabels: {{app: a}}}}, template: TEMPLATE, {spec}}}"),
        ),
        kind if yaml.starts_with("metadata") => (kind, yaml.replacen("}, ", "}\n", 1)),
        kind => (kind, yaml.to_owned()),
    };
    let metadata = if body.starts_with("metadata") { "" } else { "metadata: {name: NAME}\n" };
    let manifest = format!("---\napiVersion: {}\n{metadata}{body}\n", kind.replace(' ', "\nkind: "));
    let template = format!(
        "{{metadata: {{labels: {{app: a}}}}, spec: {{containers: [{{name: a, image: a, {container}}}], {pod}}}}}"
    );
    let mark =
        if manifest.contains("NAME") { format!("line-{:03}", number + 1) } else { "ConfigMap:".to_owned() };
    let manifest =
        manifest.replace("TEMPLATE", &template).replace("NAME", &mark).replace("LONG", &"a".repeat(64));
    Case { verdict, manifest: manifest.repeat(if place == "twice" { 2 } else { 1 }), mark, said }
}

#[test]
fn the_verdicts_on_ordinary_mistakes_are_those_of_a_dry_run() {
    let (Some(repository), Some(cluster)) = (fleet(), Cluster::shared()) else { return };
    let lines = include_str!("mistakes.txt").lines().enumerate();
    let cases: Vec<_> = lines.filter(|(_, line)| !line.starts_with('#')).map(case).collect();
    repository.commit("Begin");
    chart(&repository, "");
    for (number, case) in cases.iter().enumerate() {
        repository.write(&format!("app/templates/{number}.yaml"), &case.manifest);
    }
    let mut wrong = Vec::new();
    for (is_server_side, verb) in [(true, &["apply", "--server-side"][..]), (false, &["create"])] {
        let mut kubectl = repository.command("kubectl");
        kubectl
            .args(verb)
            .args("--dry-run=server --validate=false -o name -n default -f app/templates".split(' '));
        let accepted = Ran::of(kubectl.env("KUBECONFIG", cluster.kubeconfig(ADMIN))).printed;
        name(&repository, "web", json!({ "helm": { "serverSideApply": is_server_side } }));
        let planned = plan(&repository, "--render -o json").is(2, &[]).lacks("s3cret").json();
        for Case { verdict, manifest, mark, said } in &cases {
            let [errors, warnings] = ["errors", "warnings"].map(|list| {
                let all = planned[list].as_array().unwrap().iter().map(|it| it.as_str().unwrap());
                all.filter(|it| it.contains(mark)).collect::<String>()
            });
            let found = (!accepted.contains(mark), !errors.is_empty(), !warnings.is_empty());
            let expected = match *verdict {
                "api" => (true, true, false),
                "apply" => (is_server_side, is_server_side, false),
                "flux" => (false, true, false),
                "newer" => (is_server_side, false, true),
                "mended" => (true, false, false),
                _ => (false, false, false),
            };
            let messages = errors + &warnings;
            if found != expected || !messages.is_empty() && !messages.contains(said) {
                wrong.push(format!(
                    "{manifest}{verb:?}: refusal, error and warning are {found:?}: {messages}"
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_fault_is_no_error_if_a_patch_corrects_it_or_the_change_has_not_made_it() {
    let Some(repository) = fleet() else { return };
    repository.commit("Begin");
    let run = || plan(&repository, "--render --fail-on danger,doubt");
    chart(
        &repository,
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: web, labels: {chart: '{{ .Chart.Version }}'}}\n",
    );
    let patch = json!({ "patch": "- {op: replace, path: /metadata/labels/chart, value: a}", "target": { "name": "web" } });
    name(&repository, "web", json!({ "helm": { "patches": [patch] } }));
    run().is(0, &["1 created"]).lacks("warning");
    name(&repository, "web", json!({}));
    run().is(2, &["1 created, INVALID", "error: Release fleet/web on 3 Targets", ".Chart.Version has a `+`"]);

    repository.commit("Merge it anyway");
    repository.write("fleet/targets/c.yaml", target("c", json!({}), json!({})));
    run().is(0, &["warning: Release fleet/web on fleet/c: ConfigMap web: metadata.labels.chart"]);
    repository.commit("Add a Target");
    repository.write("app/templates/more.yaml", config_map("more", "a: b"));
    run().is(0, &["The earlier state has this fault, too"]);
}

#[test]
fn a_value_from_the_cluster_only_excuses_its_own_field() {
    let Some(repository) = fleet() else { return };
    repository.commit("Begin");
    name(&repository, "web", json!({ "valuesFrom": [{ "kind": "Secret", "name": "a", "targetPath": "a" }] }));
    for (data, code) in [("", 1), ("data: {port: 80}\n", 2)] {
        let start = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: web}\nimmutable: {{ .Values.a }}\n";
        chart(&repository, &format!("{start}{data}"));
        plan(&repository, "--render").is(code, &["immutable must be true or false"]);
    }
}

#[test]
fn an_object_is_rendered_twice_even_if_only_one_names_the_namespace() {
    let Some(repository) = fleet() else { return };
    repository.commit("Begin");
    name(&repository, "web", json!({}));
    chart(&repository, &[config_map("a", "a: b"), config_map("a\n  namespace: web", "a: c")].join("---\n"));
    plan(&repository, "--render").is(2, &["is rendered twice"]);
}
