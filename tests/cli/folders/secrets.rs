//! Folders with files that the real sops has encrypted.

use serde_json::{Value, json};
use solar_render::folder::encrypted_secret;
use test_support::repository::config_map;
use test_support::sops::Key;

use super::{Team, version};
use crate::cli::text;

fn secret(name: &str, entries: &str) -> String {
    format!("apiVersion: v1\nkind: Secret\nmetadata:\n  name: {name}\nstringData: {{ {entries} }}\n")
}

fn with_key() -> Value {
    json!({ "decryption": { "secretRef": { "name": "sops-keys" } } })
}

#[test]
fn each_encrypted_secret_of_a_variant_becomes_a_kustomization() {
    let Some((team, key)) = Team::new().zip(Key::new()) else { return };
    let protected = secret("kept", "a: sesame")
        .replace("  name:", "  annotations: {kustomize.toolkit.fluxcd.io/prune: disabled}\n  name:");
    // As Windows saves it, and with two documents.
    team.write(
        "app/base/db.yaml",
        key.encrypt(&format!("{}---\n{protected}", secret("db", "a: sesame"))).replace('\n', "\r\n"),
    );
    team.write("app/base/login.json", key.encrypt_as("json", &[], r#"{"a": "sesame"}"#));
    team.write("app/base/map.yaml", config_map("map", r#"a: "${SITE}", b: "x\n---\ny""#));
    team.write(
        "app/base/kustomization.yaml",
        "resources: [db.yaml, map.yaml]\nsecretGenerator: [{name: login, files: [login.json], options: {disableNameSuffixHash: true}}]",
    );
    team.write("app/sites/one/kustomization.yaml", "resources: [../../base]\nnamespace: ns-${SITE}");
    team.write("app/sites/none/map.yaml", config_map("map", "a: b"));
    for syntax in ["Plain", "Flux"] {
        let mut spec = with_key();
        spec["chart"] = json!({ "variants": "sites/*", "variableSyntax": syntax });
        spec["values"] = json!({ "variant": "one", "variables": { "SITE": "kiel" } });
        team.name("app", "app", spec.clone());
        let (built, said) = team.build();
        assert!(
            built[0]["spec"]["decryption"] == with_key()["decryption"] && !said.contains("warning"),
            "{said}"
        );

        let mut values = spec["values"].take();
        assert!(team.render(&built[0], &values).unwrap_err().contains("set spec.decryption"));
        values["solar"] = json!({ "namespace": "flux", "source": "app", "keys": "sops-keys" });
        let objects = team.render(&built[0], &values).unwrap();
        assert_eq!(objects[0]["data"], json!({ "a": "kiel", "b": "x\n---\ny" }));
        let summary = |it: &Value| {
            let metadata = encrypted_secret(it).unwrap()["metadata"].take();
            json!([metadata["namespace"], metadata["name"], it["metadata"]["namespace"], it["spec"]["prune"]])
        };
        assert_eq!(
            objects[1..].iter().map(summary).collect::<Value>(),
            json!([
                ["ns-kiel", "db", "flux", true],
                ["ns-kiel", "kept", "flux", false],
                ["ns-kiel", "login", "flux", true]
            ])
        );
        assert!(!json!(objects).to_string().contains("sesame"));
        values["variant"] = "none".into();
        assert_eq!(team.render(&built[0], &values).unwrap().len(), 1);
    }
}

#[test]
fn a_folder_without_encrypted_secrets_keeps_its_version_and_its_values() {
    let Some((team, key)) = Team::new().zip(Key::new()) else { return };
    let of_operator = "apiVersion: isindir.github.com/v1alpha3\nkind: SopsSecret\nmetadata: {name: db}\nspec: {secretTemplates: [{name: a}]}";
    team.write("app/db.yaml", key.encrypt_as("yaml", &["--encrypted-suffix=Templates"], of_operator));
    team.write(
        "app/store.yaml",
        "{apiVersion: external-secrets.io/v1, kind: ExternalSecret, metadata: {name: db}}",
    );
    team.name("app", "app", json!({}));
    let (before, said) = team.build();
    assert!(said.contains("ExternalSecret db would pass a rollout even if it is broken"), "{said}");
    let mut spec = with_key();
    spec["helm"] =
        json!({ "healthCheckExprs": [{ "apiVersion": "external-secrets.io/v1", "kind": "ExternalSecret" }] });
    team.name("app", "app", spec);
    let (after, said) = team.build();
    assert!(version(&after[0]) == version(&before[0]) && !said.contains("warning"), "{said}");
    assert_eq!(after[0]["spec"].get("decryption"), None);
    assert!(team.render(&after[0], &json!({})).unwrap()[1]["sops"]["mac"].is_string());
}

#[test]
fn a_secret_may_share_its_file_with_plain_objects() {
    let Some((team, key)) = Team::new().zip(Key::new()) else { return };
    let documents = [secret("db", "a: sesame"), config_map("map", "a: same")].join("\n---\n");
    team.write("app/db.yaml", key.encrypt_as("yaml", &["--encrypted-regex=^stringData$"], &documents));
    team.write("app/other.yaml", config_map("other", "b: same"));
    team.name("app", "app", with_key());
    for has_kustomization in [false, true] {
        if has_kustomization {
            team.write("app/kustomization.yaml", "resources: [db.yaml, other.yaml]");
        }
        let values = json!({ "solar": { "namespace": "flux", "source": "app" } });
        let objects = team.render(&team.build().0[0], &values).unwrap();
        let map = objects.iter().find(|it| it["metadata"]["name"] == "map").unwrap();
        assert_eq!((&map["data"], map.get("sops")), (&json!({ "a": "same" }), None));
        let secrets: Vec<_> = objects.iter().filter_map(encrypted_secret).collect();
        assert!(secrets.len() == 1 && secrets[0]["sops"]["mac"].is_string(), "{secrets:?}");
    }
}

#[test]
fn what_flux_would_not_decrypt_or_would_print_is_refused_with_its_file_and_field() {
    let Some((team, key)) = Team::new().zip(Key::new()) else { return };
    let plain = secret("db", "password: sesame, user: sesame");
    let (good, only) = (key.encrypt(&plain), |flag: &str| key.encrypt_as("yaml", &[flag], &plain));
    let patched = |patch: &str| {
        format!("resources: [db.yaml]\npatches: [{{target: {{kind: Secret}}, patch: '{patch}'}}]")
    };
    let replaced = "resources: [db.yaml]\nreplacements: [{source: {name: db, fieldPath: stringData.user}, targets: [{select: {name: db}, \
                    fieldPaths: [metadata.labels.a], options: {create: true}}]}]";
    let commented =
        "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData:\n  # hide\n  a: sesame\n";
    let cases = [
        (
            "keyless",
            good.clone(),
            String::new(),
            "db.yaml: Secret db: it is encrypted with SOPS: name the Secret",
        ),
        ("impatient", good.clone(), String::new(), "spec.helm.disableWait would let a Secret pass"),
        ("whole", key.encrypt_as("yaml", &[], &plain), String::new(), "db.yaml: apiVersion is encrypted"),
        (
            "partial",
            only("--encrypted-regex=^password$"),
            String::new(),
            "db.yaml: Secret db: stringData.user is not encrypted",
        ),
        (
            "number",
            key.encrypt(&secret("db", "pin: 1234")),
            String::new(),
            "db.yaml: Secret db: stringData.pin is no text",
        ),
        (
            "map",
            key.encrypt(&config_map("db", "a: sesame")),
            String::new(),
            "db.yaml: ConfigMap db: data.a is encrypted with SOPS, which solar-controller only supports",
        ),
        (
            "cut",
            good.split("sops:").next().unwrap().to_owned(),
            String::new(),
            "db.yaml: Secret db: stringData.password is encrypted, but",
        ),
        (
            "comment",
            key.encrypt_as("yaml", &["--encrypted-comment-regex=hide"], commented),
            String::new(),
            "sops.encrypted_comment_regex",
        ),
        (
            "envs",
            key.encrypt_as("dotenv", &[], "A=sesame\n"),
            "secretGenerator: [{name: a, envs: [db.yaml]}]".to_owned(),
            "secretGenerator: envs/db.yaml: it is encrypted with SOPS, which solar-controller does not support",
        ),
        (
            "generated",
            good.clone(),
            "configMapGenerator: [{name: a, files: [db.yaml]}]".to_owned(),
            "configMapGenerator: generated/db.yaml: it is",
        ),
        (
            "as-patch",
            good.clone(),
            "patches: [{path: db.yaml}]".to_owned(),
            "patches: as-patch/db.yaml: it is encrypted",
        ),
        (
            "added",
            good.clone(),
            patched(r#"[{"op": "add", "path": "/stringData/a", "value": "sesame"}]"#),
            "stringData.a is not encrypted",
        ),
        (
            "renamed",
            good.clone(),
            patched(r#"[{"op": "move", "from": "/stringData/user", "path": "/stringData/a"}]"#),
            "stringData.a has another name or another Secret in renamed/db.yaml",
        ),
        ("replaced", good.clone(), replaced.to_owned(), "Secret db: metadata.labels.a is encrypted"),
    ];
    for (name, file, kustomization, _) in &cases {
        team.write(&format!("{name}/db.yaml"), file);
        if !kustomization.is_empty() {
            team.write(&format!("{name}/kustomization.yaml"), kustomization);
        }
        let mut spec = if *name == "keyless" { json!({}) } else { with_key() };
        spec["helm"] = json!({ "disableWait": *name == "impatient" });
        team.name(name, name, spec);
    }
    let ran = team.try_build(&["-R", "-f", "fleet"]);
    let said = text(&ran.stderr);
    assert!(!ran.status.success() && !said.contains("sesame") && !said.contains("ENC["), "{said}");
    for (name, .., part) in cases {
        assert!(
            said.lines().any(|it| it.contains(&format!("fleet/{name}: ")) && it.contains(part)),
            "{name}: {said}"
        );
    }
}
