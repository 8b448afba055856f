//! A plan shows encrypted Secrets without their key.

use serde_json::json;
use test_support::repository::config_map;
use test_support::sops::Key;

use super::{fleet, name, plan};

const SECRET: &str =
    "apiVersion: v1\nkind: Secret\nmetadata:\n  name: db\nstringData:\n  password: sesame\n  user: shop\n";

#[test]
fn a_plan_names_the_entries_that_change_and_the_danger_of_a_new_owner() {
    let Some((repository, key)) = fleet().zip(Key::new()) else { return };
    repository.write("app/map.yaml", config_map("settings", "a: b"));
    repository.write("app/db.yaml", SECRET);
    name(&repository, "web", json!({ "decryption": { "secretRef": { "name": "sops-keys" } } }));
    repository.commit("Begin");
    let encrypted = key.encrypt(SECRET);
    repository.write("app/db.yaml", &encrypted);
    plan(&repository, "--render --fail-on danger")
        .is(1, &["Secret db", "it becomes encrypted"])
        .lacks("sesame");
    repository.commit("Encrypt");

    // An edit with sops keeps the ciphertext of the other entries.
    let line = |text: &str| text.lines().find(|it| it.contains("password: ")).unwrap().to_owned();
    repository.replace("app/db.yaml", &line(&encrypted), &line(&key.encrypt(SECRET)));
    plan(&repository, "--render --fail-on danger,doubt")
        .is(0, &["password: <hidden, new>", "user: <hidden>"])
        .lacks("ENC[")
        .lacks("Kustomization");
    assert_eq!(plan(&repository, "--render -o json").groups(), ["a, b, canary: change Secret db"]);

    repository.write("app/db.yaml", SECRET);
    plan(&repository, "--render --fail-on danger").is(1, &["it is no longer encrypted"]).lacks("sesame");

    repository.write("app/db.yaml", &encrypted);
    repository.write("other/db.yaml", &encrypted);
    name(
        &repository,
        "other",
        json!({ "chart": { "url": "file://../other" }, "targetNamespace": "web", "decryption": {} }),
    );
    plan(&repository, "--render").is(2, &["Secret", "db", "fleet/other"]);
}

#[test]
fn an_encrypted_secret_only_moves_safely_if_both_releases_keep_it() {
    let Some((repository, key)) = fleet().zip(Key::new()) else { return };
    repository.write("app/map.yaml", config_map("settings", "a: b"));
    repository.write("app/db.yaml", key.encrypt(SECRET));
    name(&repository, "web", json!({ "decryption": {}, "helm": { "keep": ["Secret"] } }));
    repository.commit("Begin");
    repository.write("app/db.yaml", config_map("more", "a: b"));
    repository.write("other/db.yaml", key.encrypt(SECRET));
    for (kept, code, text) in [("Namespace", 1, "spec.helm.keep here"), ("Secret", 0, "Secret db")] {
        let helm = json!({ "takeOwnership": true, "keep": [kept] });
        let chart = json!({ "url": "file://../other" });
        let spec = json!({ "chart": chart, "targetNamespace": "web", "decryption": {}, "helm": helm });
        name(&repository, "other", spec);
        plan(&repository, "--render --fail-on danger").is(code, &[text]);
    }
}
