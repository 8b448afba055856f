//! Kustomizations make the Targets of one set, and their Releases in another.

use super::sets::{MIXED, SIZED, clusters, grow, job, rename, selector, target};
use super::team::Team;

pub fn overrides(key: &str) -> String {
    format!("overrides: [{{{}, values: {{db: orders}}}}]", selector(key))
}

/// Gives the Target `prod` its labels with a kustomization.
pub fn label(team: &Team, labels: &str) {
    target(team, "prod", "");
    let text = format!("{{resources: [prod.yaml], labels: [{{pairs: {{{labels}}}}}]}}");
    team.repository.write("clusters/kustomization.yaml", text);
}

/// Returns the field of a kustomization that sets a path in the spec of each Release.
fn patches(path: &str, value: &str) -> String {
    format!(
        "patches: [{{target: {{kind: Release}}, patch: '- {{op: add, path: /spec/{path}, value: {value}}}'}}]"
    )
}

fn patch(team: &Team, path: &str, value: &str) {
    team.repository
        .write("fleet/kustomization.yaml", format!("{{resources: [web.yaml], {}}}", patches(path, value)));
}

#[test]
fn a_selector_waits_for_the_label_that_a_kustomization_adds() {
    let with_override: fn(&str) -> String = |key| format!("targetSelector: {{}}, {}", overrides(key));
    for (case, cause, spec) in [
        ("kustomized-override", "neither the old nor the new values.db", with_override),
        ("kustomized-selector", "would be removed from", selector),
    ] {
        let Some(team) = Team::new(case) else { return };
        let commit = |labels: &str, key: &str| {
            label(&team, labels);
            team.release("web", &spec(key));
            team.merge()
        };
        commit("env: live", "env").gives(0, &["1 created"]);
        clusters(&team).gives(0, &["1 created"]);

        commit("tier: live", "tier").is_refused(&[cause, "/clusters has yet to apply"]);
        clusters(&team).is_refused(&[cause, "/fleet has yet to apply"]);

        commit("env: live, tier: live", "tier").is_refused(&[cause]);
        clusters(&team).gives(0, &["1 changed"]);
        team.apply("").gives(0, &["1 changed"]);

        // Both halves are known, so a Target may lose something in either order.
        commit("env: live, tier: live, size: small", "zone").gives(0, &["1 changed"]);
        clusters(&team).gives(0, &["1 changed"]);
    }
}

#[test]
fn a_label_waits_for_the_selector_that_a_shared_component_patches() {
    rename("kustomized-shared", "would be removed from", |team, key| {
        team.release("web", "");
        let patches = patches("targetSelector", &format!("{{matchLabels: {{{key}: live}}}}"));
        team.repository.write("shared/kustomization.yaml", format!("{{kind: Component, {patches}}}"));
        for (set, file) in [("fleet", "web"), ("clusters", "prod")] {
            let text = format!("{{resources: [{file}.yaml], components: [../shared]}}");
            team.repository.write(&format!("{set}/kustomization.yaml"), text);
        }
    });
}

#[test]
fn a_new_target_waits_for_the_override_in_a_patch() {
    let Some(team) = Team::new("kustomized-new") else { return };
    target(&team, "test", "");
    team.release("web", "targetSelector: {}");
    patch(&team, "overrides", "[]");
    team.merge().gives(0, &[]);
    clusters(&team).gives(0, &[]);

    target(&team, "prod", "env: live");
    patch(&team, "overrides", overrides("env").trim_start_matches("overrides: "));
    team.repository.commit("Add a site");
    clusters(&team).is_refused(&["/prod neither the old nor the new values.db"]);
    team.apply("").gives(0, &["1 changed"]);
    clusters(&team).gives(0, &["1 created"]);
}

#[test]
fn only_the_overlay_that_the_other_set_applies_counts() {
    let Some(team) = Team::new("kustomized-overlays") else { return };
    let overlay = |name: &str, key: &str| {
        let patches = patches("overrides", overrides(key).trim_start_matches("overrides: "));
        team.repository
            .write(&format!("{name}/kustomization.yaml"), format!("{{resources: [../fleet], {patches}}}"));
    };
    // This account may not read the record that names the overlay.
    let targets = || {
        team.repository.commit("Edit");
        team.run("apply -f clusters --prune")
    };
    team.release("web", "targetSelector: {}");
    team.repository.write("fleet/kustomization.yaml", "resources: [web.yaml]\n");
    overlay("staging", "test");
    overlay("production", "env");
    target(&team, "a", "env: live");
    targets().gives(0, &["1 created"]);
    job(&team, "production").gives(0, &["1 created"]);

    overlay("staging", "lab");
    target(&team, "a", "lab: live");
    targets().gives(0, &["1 changed"]);
    overlay("production", "tier");
    target(&team, "b", "tier: live");
    targets().is_refused(&["/b neither the old nor the new values.db"]);
}

#[test]
fn a_label_from_kubectl_stays_in_the_next_state_of_a_target() {
    let Some(team) = Team::new("kustomized-patched") else { return };
    let commit = |labels: &str, db: &str| {
        label(&team, labels);
        team.release("web", &format!("targetSelector: {{}}, {}", overrides("gpu").replace("orders", db)));
        team.merge()
    };
    commit("env: live", "orders").gives(0, &[]);
    clusters(&team).gives(0, &[]);
    team.kubectl("label target prod gpu=live");
    commit("env: live, size: small", "archive").gives(0, &["1 changed"]);
}

#[test]
fn new_userdata_does_not_come_with_the_version_in_a_patch() {
    let Some(team) = Team::new("kustomized-version") else { return };
    team.write(
        "Release",
        "web",
        &format!("chart: {{url: 'oci://charts.test/web', version: 0.1.0}}, {SIZED}, rollout: {{}}"),
    );
    patch(&team, "chart/version", "1.0.0");
    grow(&team, "small");
    clusters(&team).gives(0, &[]);
    team.apply("").gives(0, &[]);

    let file = team.repository.root.join("fleet/kustomization.yaml");
    team.repository.write(
        "fleet/kustomization.yaml",
        format!("# The fleet\n{}", std::fs::read_to_string(file).unwrap()),
    );
    grow(&team, "medium");
    clusters(&team).gives(0, &["1 changed"]);
    patch(&team, "chart/version", "2.0.0");
    grow(&team, "large");
    clusters(&team).is_refused(&[MIXED]);
}

#[test]
fn an_account_that_cannot_read_the_targets_refuses_a_rename_in_a_kustomization() {
    let Some(team) = Team::new("kustomized-blind") else { return };
    let commit = |labels: &str, key: &str| {
        label(&team, labels);
        team.release("web", &selector(key));
        team.merge()
    };
    commit("env: live", "env").gives(0, &["1 created"]);
    commit("tier: live", "tier").is_refused(&["and clusters/kustomization.yaml"]);
    commit("env: live, tier: live", "tier").is_refused(&["a push of its own"]);
    commit("env: live, tier: live", "env").gives(0, &[]);
    team.repository.write("ci.yaml", "labels: tier\n");
    commit("env: live, tier: live", "tier").gives(0, &["1 changed"]);
}

#[test]
fn new_userdata_does_not_come_with_the_patches_that_go_into_a_chart() {
    let Some(team) = Team::new("kustomized-patches") else { return };
    let patches = |db: &str| {
        let patch = format!("\"[{{op: add, path: /data/db, value: {db}}}]\"");
        let helm = format!("{{patches: [{{target: {{kind: ConfigMap}}, patch: {patch}}}]}}");
        self::patch(&team, "helm", &helm);
    };
    team.repository
        .write("shop/db.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: shop}\ndata: {db: test}\n");
    team.write("Release", "web", &format!("chart: {{url: 'file://../shop'}}, {SIZED}, rollout: {{}}"));
    patches("orders");
    grow(&team, "small");
    clusters(&team).gives(0, &[]);
    team.apply(&team.push_flags()).gives(0, &[]);

    grow(&team, "medium");
    clusters(&team).gives(0, &["1 changed"]);
    patches("archive");
    grow(&team, "large");
    clusters(&team).is_refused(&[MIXED]);
}

#[test]
fn a_new_target_waits_while_the_kustomization_of_its_release_fails() {
    let Some(team) = Team::new("kustomized-broken") else { return };
    target(&team, "test", "");
    team.release("web", "targetSelector: {}");
    patch(&team, "overrides", "[]");
    team.merge().gives(0, &[]);
    clusters(&team).gives(0, &[]);

    target(&team, "prod", "env: live");
    team.repository
        .write("fleet/kustomization.yaml", "{resources: [web.yaml], patches: [{path: forgotten.yaml}]}");
    team.repository.commit("Add a site");
    clusters(&team).is_refused(&[
        "would be installed on",
        "cannot build its kustomization",
        "forgotten.yaml",
    ]);
}

#[test]
fn a_selector_waits_for_a_job_that_edits_its_kustomization_in_place() {
    let Some(team) = Team::new("kustomized-dirty") else { return };
    let commit = |committed: &str, key: &str| {
        label(&team, committed);
        team.repository.write("labels.txt", key);
        team.release("web", &selector(key));
        team.repository.commit("Edit");
    };
    let edited = |labels: &str| {
        label(&team, labels);
        job(&team, "clusters --allow-dirty").gives(0, &[]);
        team.repository.git(&["checkout", "--", "clusters"]);
    };
    commit("zone: a", "env");
    edited("zone: a, env: live");
    job(&team, "fleet").gives(0, &["1 created"]);

    commit("zone: b", "tier");
    job(&team, "fleet").is_refused(&["would be removed from", "may be half of a change"]);
    edited("zone: b, env: live, tier: live");
    job(&team, "fleet").gives(0, &["1 changed"]);
}

#[test]
fn a_reset_branch_takes_both_halves_back() {
    let Some(team) = Team::new("kustomized-reset") else { return };
    let merge = |labels: &str, key: &str| {
        label(&team, labels);
        team.release("web", &selector(key));
        let commit = team.repository.commit("Edit");
        clusters(&team).gives(0, &[]);
        job(&team, "fleet").gives(0, &[]);
        commit
    };
    let first = merge("env: live", "env");
    merge("env: live, tier: live", "tier");
    merge("tier: live", "tier");

    team.repository.git(&["reset", "--quiet", "--hard", &first]);
    job(&team, "fleet --allow-other-history").is_refused(&["would be removed from"]);
    job(&team, "clusters --allow-other-history").is_refused(&["would be removed from"]);

    // A fresh clone lacks the abandoned commits.
    team.repository.git(&["update-ref", "-d", "ORIG_HEAD"]);
    team.repository.git(&["reflog", "expire", "--expire=now", "--all"]);
    team.repository.git(&["gc", "--quiet", "--prune=now"]);
    for set in ["fleet", "clusters"] {
        job(&team, &format!("{set} --allow-other-history"))
            .is_refused(&["would be removed from", "lacks its last commit"]);
    }
}
