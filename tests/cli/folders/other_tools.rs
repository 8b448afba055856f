//! Folders that were written for Flux, Argo CD or Fleet.

use serde_json::{Value, json};
use test_support::repository::config_map;

use super::{Team, version};

fn thing(name: &str, annotations: &Value, spec: &Value) -> String {
    let metadata = json!({ "name": name, "annotations": annotations });
    json!({ "apiVersion": "a.example/v1", "kind": "Thing", "metadata": metadata, "spec": spec }).to_string()
}

#[test]
fn the_syntax_of_flux_gives_defaults_escapes_types_and_variables_in_patches() {
    let Some(team) = Team::new() else { return };
    let (written, expected): (Vec<_>, Vec<_>) = [
        ("${NONE:=a}-${EMPTY:-b}-${N=c}${NONE:=}", json!("a-b-3")),
        ("${NONE:=x${EMPTY:=${N}}}", json!("x3")),
        ("$${N} $$${N} $N $$", json!("${N} $3 $N $")),
        ("$$(A)", json!("$(A)")),
        ("${N}", json!(3)),
        ("${NONE:=9007199254740993}", json!(9_007_199_254_740_993_i64)),
        ("${NONE:=true}", json!(true)),
        ("${NONE:=[a, 1]}", json!(["a", 1])),
        ("${EMPTY}", json!(null)),
        ("${NONE:=!a}", json!("!a")),
        ("${NONE:=#a}", json!("#a")),
        ("${Q}${N}${Q}", json!("3")),
        ("${N}\n", json!("3\n")),
        ("{\"a\": \"${N}\"}", json!("{\"a\": \"3\"}")),
        ("${LINES}", json!("akind: ${N} <no value>")),
        ("${H:3} ${H:0:2} ${H^^} ${H,,}", json!("b.c Eu EU.B.C eu.b.c")),
        ("${H/./-} ${H//./} ${H/#Eu/x} ${H/%c/x}", json!("Eu-b.c Eubc x.b.c Eu.b.x")),
        ("${H#*.} ${H##*.} ${H%.*} ${H%%.*} ${H#x}", json!("b.c c Eu.b Eu Eu.b.c")),
    ]
    .into_iter()
    .unzip();
    team.write("app/a.json", thing("a", &json!({}), &json!({ "all": written, "${N}": "key" })));
    let (off, script) =
        (json!({ "kustomize.toolkit.fluxcd.io/substitute": "disabled" }), json!(["${N}", "$$ ${a.b"]));
    team.write("app/b.json", thing("b", &off, &script));
    let patch =
        json!({ "target": { "name": "a" }, "patch": "- {op: add, path: /spec/replicas, value: '${N}'}" });
    team.name("app", "app", json!({ "chart": { "variableSyntax": "Flux" }, "helm": { "patches": [patch] } }));

    let (built, said) = team.build();
    assert!(built[0]["spec"]["helm"]["patches"].is_null() && !said.contains("warning"), "{said}");
    let variables =
        json!({ "N": "3", "EMPTY": "", "Q": "\"", "H": "Eu.b.c", "LINES": "a\nkind: ${N} <no value>" });
    let rendered = team.render(&built[0], &json!({ "variables": variables })).unwrap();
    assert_eq!(rendered[0]["spec"], json!({ "all": expected, "3": "key", "replicas": 3 }));
    assert_eq!(rendered[1]["spec"], script);
    let said = team.render(&built[0], &json!({})).unwrap_err();
    assert!(said.contains("The variable N has no value"), "{said}");
    assert_eq!(
        version(&built[0]),
        "1.0.0+content.08426d25c7af8910",
        "other bytes roll out every such Release again"
    );
}

#[test]
fn an_ignore_file_gets_a_warning_until_the_release_asks_for_it() {
    let Some(team) = Team::new() else { return };
    team.chart("chart", "chart", "");
    team.write(".sourceignore", "draft*\n");
    team.write("plain/.sourceignore", "!draft-2.yaml\n");
    team.write("plain/.fleetignore", "samples\n");
    for (path, name) in
        [("chart/templates", "draft"), ("plain", "draft"), ("plain", "draft-2"), ("plain/samples", "sample")]
    {
        team.write(&format!("{path}/{name}.yaml"), config_map(name, ""));
    }
    let warnings = [
        ".sourceignore lists chart/templates/draft.yaml,",
        ".sourceignore lists plain/draft.yaml,",
        "plain/.fleetignore lists",
    ];
    for (lists, names, is_said) in [
        (json!(null), json!(["chart", "draft", "draft", "draft-2", "sample"]), [true; 3]),
        (json!([".sourceignore"]), json!(["chart", "draft-2", "sample"]), [false, false, true]),
        (json!([".sourceignore", ".fleetignore"]), json!(["chart", "draft-2"]), [false; 3]),
    ] {
        for name in ["chart", "plain"] {
            team.name(name, name, json!({ "chart": { "ignoreFiles": lists } }));
        }
        let (built, said) = team.build();
        let rendered = built.iter().flat_map(|it| team.render(it, &json!({})).unwrap());
        assert_eq!(rendered.map(|mut it| it["metadata"]["name"].take()).collect::<Value>(), names);
        assert_eq!(warnings.map(|it| said.contains(it)), is_said, "{said}");
    }
}

#[test]
fn protection_in_the_values_of_a_subchart_gets_a_warning() {
    let Some(team) = Team::new() else { return };
    team.chart("chart", "chart", "");
    team.chart("chart/charts/db", "db", "");
    team.write("chart/charts/db/values.yaml", "annotations: {argocd.argoproj.io/sync-options: Prune=false}");
    team.name("chart", "chart", json!({}));
    let said = team.build().1;
    assert!(said.contains("chart/charts/db/values.yaml has argocd.argoproj.io/sync-options"), "{said}");
}

#[test]
fn a_bundle_of_fleet_has_only_its_own_ignore_files_and_its_overlays_get_a_warning() {
    let Some(team) = Team::new() else { return };
    team.write(".fleetignore", "a.yaml\n");
    team.write("app/fleet.yaml", "defaultNamespace: app\n");
    team.write("app/a.yaml", config_map("a", ""));
    team.write("app/overlays/test/b.yaml", config_map("b", ""));
    team.name("app", "app", json!({ "chart": { "ignoreFiles": [".fleetignore"] } }));
    for (lines, names, is_said) in [("", json!(["a", "b"]), true), ("overlays", json!(["a"]), false)] {
        team.write("app/.fleetignore", lines);
        let (built, said) = team.build();
        let rendered = team.render(&built[0], &json!({})).unwrap();
        assert_eq!(
            rendered.into_iter().map(|mut it| it["metadata"]["name"].take()).collect::<Value>(),
            names
        );
        assert_eq!(said.contains("app/overlays is installed on all clusters"), is_said, "{said}");
    }
}

#[test]
fn a_map_names_variants_and_what_cannot_be_translated_gets_a_warning() {
    let Some(team) = Team::new() else { return };
    let protection = json!({ "argocd.argoproj.io/sync-options": "Prune=false" });
    let protected = thing("a", &protection, &json!({}));
    team.write("sites/eu/live/a.json", &protected);
    team.write("app/token.yaml", "{apiVersion: v1, kind: Secret, metadata: {name: token}}");
    team.chart("chart", "chart", "");
    team.write("chart/.helmignore", "*.png");
    team.write("chart/logo.png", super::bad_input::POINTER);
    let files = [
        ("app/a.YAML", "", "is left out"),
        ("app/a.jsonnet", "", "is left out"),
        ("app/skip.yaml", "# +argocd:skip-file-rendering", "has +argocd"),
        ("app/.argocd-source.yaml", "", "has no effect"),
        ("fleet/b.Yml", "", "is left out"),
        ("chart/Chart.lock", "dependencies: []", "is not in git"),
        (
            "chart/templates/a.yaml",
            &protected,
            "has argocd.argoproj.io/sync-options, which does not stop Helm",
        ),
    ];
    for (path, content, _) in files {
        team.write(path, content);
    }
    team.name("chart", "chart", json!({ "values": { "annotations": protection } }));
    team.name(
        "app",
        "app",
        json!({
            "chart": { "variants": { "default": ".", "prod": "../sites/eu/live" } },
            "values": { "variant": "prod", "variables": { "A": "a" } },
            "helm": { "patches": [{ "patch": config_map("a", "a: '${A}'") }] },
        }),
    );

    let (built, said) = team.build();
    for (path, _, part) in files {
        assert!(said.contains(&format!("{path} {part}")), "{path}: {said}");
    }
    assert!(said.contains("spec.helm.patches[0] uses A") && said.contains("a value has argocd"), "{said}");
    assert_eq!(said.matches("warning").count(), files.len() + 2, "{said}");
    let [prod, other] =
        ["prod", "test"].map(|it| team.render(&built[0], &json!({ "variant": it })).unwrap().remove(0));
    assert_eq!(prod["metadata"]["annotations"]["helm.sh/resource-policy"], "keep");
    assert_eq!(other["kind"], "Secret");
}

#[test]
fn crds_may_outgrow_the_secret_of_helm_and_have_limits_of_64_bits() {
    let Some(team) = Team::new() else { return };
    let spec = json!({ "description": super::bad_input::noise(1_000_000), "maximum": 9_223_372_036_854_775_000_i64 });
    let crd = json!({ "apiVersion": "a/v1", "kind": "CustomResourceDefinition", "metadata": { "name": "a.b" }, "spec": spec });
    team.write("app/crd.json", crd.to_string());
    team.write("app/maps.yaml", config_map("a", r#"a: " ${A}\n  }""#) + "---\n" + &config_map("b", ""));
    team.name("app", "app", json!({}));
    let rendered = team.render(&team.build().0[0], &json!({ "variables": { "A": "a" } })).unwrap();
    assert_eq!(rendered[0]["data"]["a"], " a\n  }");
    let is_unchanged = rendered[2] == crd;
    assert!(is_unchanged, "{}", rendered[2]["spec"]["maximum"]);
}

#[test]
fn a_patch_in_the_syntax_of_flux_finds_a_generated_object_by_its_plain_name() {
    let Some(team) = Team::new() else { return };
    team.write("app/kustomization.yaml", "configMapGenerator: [{name: settings, literals: [a=b]}]");
    let patch = json!({ "target": { "name": "settings" }, "patch": r#"[{"op": "add", "path": "/data/c", "value": "d"}]"# });
    team.name("app", "app", json!({ "chart": { "variableSyntax": "Flux" }, "helm": { "patches": [patch] } }));
    let objects = team.render(&team.build().0[0], &json!({})).unwrap();
    assert_eq!(objects[0]["data"], json!({ "a": "b", "c": "d" }));
}
