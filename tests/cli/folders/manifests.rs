//! Folders with manifests and kustomizations, their variants and their variables.

use serde_json::{Value, json};
use test_support::repository::{Repository, config_map, release};

use super::{Team, objects, version};

const CRD: &str = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: {name: things.a.example}\n";

#[test]
fn manifests_arrive_as_they_are_written_and_helm_keeps_their_namespaces() {
    let Some(team) = Team::new() else { return };
    let texts = r#"a: "{{ .Values.a }} <no value> ${UNLISTED} ${", b: "$${X}}""#;
    team.write("app/map.yaml", config_map("map", texts));
    team.write("app/deep/crd.yml", format!("{CRD}spec: {{note: '${{X}}'}}"));
    team.write(
        "app/namespace.json",
        r#"{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}"#,
    );
    for other in ["app/fleet.yaml", "app/.hidden/a.yaml", "app/README.md", "app/values.yaml"] {
        team.write(other, "variables: {X: x}");
    }
    team.write(
        "app/release.yaml",
        release("app", json!({ "chart": { "url": "file://." }, "valuesFiles": ["values.yaml"] })),
    );

    let (built, _) = team.build_with(&["-R", "-f", "."]);
    let [built] = &built[..] else { panic!("a workload was printed: {built:?}") };
    let [map, crd, namespace] = &team.render(built, &built["spec"]["values"]).unwrap()[..] else { panic!() };
    assert_eq!(map["data"], json!({ "a": "{{ .Values.a }} <no value> ${UNLISTED} ${", "b": "$x}" }));
    assert_eq!(crd["spec"]["note"], "${X}");
    assert_eq!(namespace["metadata"]["annotations"]["helm.sh/resource-policy"], "keep");
    assert_eq!(
        version(built),
        "1.0.0+content.432f3ef6d706f2d2",
        "other bytes roll out every such Release again"
    );
}

#[test]
fn each_variant_gives_the_objects_of_kustomize_and_an_unknown_one_the_default_or_the_list() {
    let Some(team) = Repository::example_releases().map(Team::with) else { return };
    // This file lies outside the Release's folder, but inside the folder of -f.
    team.write("shared/extra.yaml", config_map("extra", ""));
    team.write(
        "applications/banner/base/kustomization.yaml",
        "resources: [banner.yaml, ../../../shared/extra.yaml]",
    );
    let (built, said) = team.build_with(&["-R", "-f", "."]);
    assert_eq!(
        built.iter().map(|it| &it["metadata"]["name"]).collect::<Vec<_>>(),
        ["banner", "policies", "shop"]
    );
    assert!(!said.contains("warning"), "{said}");
    let values = |variant: Value| json!({ "variant": variant, "variables": { "CLUSTER": "edge" } });
    for (variant, folder) in [
        (json!("hamburg"), "hamburg"),
        (json!("munich"), "munich"),
        (json!("bonn"), "default"),
        (json!(null), "default"),
    ] {
        let folder = format!("applications/banner/overlays/{folder}");
        let theirs = team.output("kustomize", &["build", "--load-restrictor=LoadRestrictionsNone", &folder]);
        assert_eq!(
            team.render(&built[0], &values(variant)),
            Ok(objects(&theirs.replace("${CLUSTER}", "edge")))
        );
    }

    team.output("mv", &["applications/banner/overlays/default", "applications/banner/overlays/1"]);
    let built = team.build().0.remove(0);
    assert_eq!(team.render(&built, &values(json!(1))).unwrap()[0]["data"]["greeting"], "Hello");
    let said = team.render(&built, &values(json!("bonn"))).unwrap_err();
    assert!(
        said.contains(solar_api::ReportedChart::NO_SUCH_VARIANT)
            && said.contains("one of: 1, hamburg, munich"),
        "{said}"
    );
}

#[test]
fn a_variable_stays_text_and_a_listed_one_needs_a_value() {
    let Some(team) = Team::new() else { return };
    team.write("app/map.yaml", config_map("map", r#"whole: "${A}", both: "<${A}${B}>""#));
    team.name(
        "app",
        "app",
        json!({ "valuesFromTarget": [{ "from": "labels.a", "to": "variables.A", "optional": true }] }),
    );
    let built = team.build().0.remove(0);
    for (value, expected) in [
        (json!("\", \"x\": \"\\"), "\", \"x\": \"\\"),
        (json!("a\n---\nkind: Pod\n"), "a\n---\nkind: Pod\n"),
        (json!("${B} $1 {{ 1 }} <no value> ü😀\""), "${B} $1 {{ 1 }} <no value> ü😀\""),
        (json!("\u{7f}\u{85}\u{2028}\u{feff}"), "\u{7f}\u{85}\u{2028}\u{feff}"),
        (json!(""), ""),
        (json!(10_000_000), "10000000"),
        (json!(false), "false"),
    ] {
        let values = json!({ "variables": { "A": value, "B": "b" } }).to_string();
        let escaped = |it: char| {
            if it.is_control() || "\u{2028}\u{feff}".contains(it) {
                format!("\\u{:04x}", u32::from(it))
            } else {
                it.into()
            }
        };
        team.write("../text.json", values.chars().map(escaped).collect::<String>());
        let rendered = objects(&team.helm(&["template", "--values=../text.json", "a"], &built).unwrap());
        assert_eq!(
            rendered.iter().map(|it| &it["data"]).collect::<Vec<_>>(),
            [&json!({ "whole": expected, "both": format!("<{expected}b>") })]
        );
    }
    for (variables, part) in [
        (json!({}), "A has no value"),
        (json!({ "A": null }), "A has no value"),
        (json!({ "A": [1] }), "is a list"),
    ] {
        let said = team.render(&built, &json!({ "variables": variables })).unwrap_err();
        assert!(said.contains(part), "{said}");
    }
}

#[test]
fn kubectl_stands_in_for_a_missing_kustomize() {
    let Some(team) = Repository::example_releases().map(Team::with) else { return };
    let expected = team.build().0.remove(0);
    for program in ["kubectl", "git", "solar-controller"] {
        team.link(
            &format!("../bin/{program}"),
            team.output("sh", &["-c", &format!("command -v {program}")]).trim(),
        );
    }
    let ran = team
        .build_command(&["-f", "fleet/banner.yaml"])
        .env("PATH", team.outside.path().join("bin"))
        .output()
        .unwrap();
    assert_eq!(objects(&crate::cli::text(&ran.stdout)), [expected], "{ran:?}");
}

#[test]
fn hooks_and_waves_of_argo_secrets_and_unused_folders_get_warnings() {
    let Some(team) = Team::new() else { return };
    let annotations = "{argocd.argoproj.io/hook: PreSync, argocd.argoproj.io/sync-wave: '1'}";
    team.write("app/a.yaml", format!("{{apiVersion: v1, kind: Secret, metadata: {{name: a, annotations: {annotations}}}, stringData: {{a: sesame}}}}"));
    team.write("app/b.yaml", config_map("b", "a: '${A:=1}'"));
    team.name("app", "app", json!({ "values": { "variables": { "A": 1 } } }));
    team.chart("fleet/old", "old", "");
    team.write("fleet/lost/pod.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: a}}");
    let (built, said) = team.build();
    for part in [
        "app/a.yaml: Secret a has a hook of Argo CD",
        "app/a.yaml: Secret a has a sync wave",
        "app/a.yaml: Secret a is in the chart",
        "app/b.yaml: ConfigMap b uses A with a default",
        "fleet/lost/pod.yaml: no Release names its folder, so Pod a is printed",
        "fleet/old has a chart or a kustomization that no Release names",
    ] {
        assert!(said.contains(part) && !said.contains("sesame") && built.len() == 2, "{part}: {said}");
    }
}

#[test]
fn export_looks_for_the_images_of_the_targets_variant() {
    let Some(team) = Team::new() else { return };
    for site in ["hamburg", "munich"] {
        let pod = json!({ "containers": [{ "name": "a", "image": format!("{}/images/{site}:${{TAG}}", team.registry) }] });
        let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "a" }, "spec": pod });
        team.write(&format!("app/{site}/pod.json"), pod.to_string());
    }
    team.name("app", "app", json!({
        "chart": { "variants": "*" },
        "targetSelector": { "matchLabels": { "is": "new" } },
        "valuesFromTarget": [{ "from": "userdata.site", "to": "variant" }, { "format": "{name}-1", "to": "variables.TAG" }],
    }));
    let spec = json!({ "renderRegistryRef": { "name": "charts", "namespace": "platform" }, "userdata": { "site": "munich" } });
    team.write("fleet/target.yaml", test_support::repository::object("Target", "site", spec));
    team.deliver();
    team.kubectl(&["label", "target", "site", "is=new"]);
    team.kubectl(&["wait", "target/site", "--for=condition=Ready", "--timeout=2m"]);
    let mut export = team.connected("solar-controller");
    let ran = export
        .args([
            "export",
            "fleet/site",
            "-o",
            "../site.tar",
            "--registry-config",
            "../dev/registry-login.json",
        ])
        .output()
        .unwrap();
    // The registry has neither image, so the message shows which one is needed.
    let said = crate::cli::text(&ran.stderr);
    assert!(said.contains("images/munich:site-1") && !said.contains("hamburg"), "{said}");
}
