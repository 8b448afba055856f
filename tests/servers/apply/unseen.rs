//! A job cannot read from the commit what another set has yet to apply.

use kube_embedded::{Fault, FaultPlan, FaultRule};

use super::sets::{clusters, job, rename, selector, target};
use super::team::{TARGET, Team, manifest};

const HALF: &str = "may be half of a change";

fn overrides(key: &str) -> String {
    format!("overrides: [{{{}, values: {{db: orders}}}}]", selector(key))
}

/// Gives the Target `prod` its labels with a kustomization.
fn label(team: &Team, labels: &str) {
    target(team, "prod", "");
    let text = format!("{{resources: [prod.yaml], labels: [{{pairs: {{{labels}}}}}]}}");
    team.repository.write("clusters/kustomization.yaml", text);
}

#[test]
fn a_selector_waits_for_the_label_that_a_kustomization_adds() {
    for (case, cause, spec) in [
        (
            "unseen-override",
            "a different values.db",
            (|key| format!("targetSelector: {{}}, {}", overrides(key))) as fn(&str) -> String,
        ),
        ("unseen-selector", "would be removed from", selector),
    ] {
        let Some(team) = Team::new(case) else { return };
        let commit = |labels: &str, key: &str| {
            label(&team, labels);
            team.release("web", &spec(key));
            team.repository.commit("Edit");
        };
        commit("env: live", "env");
        clusters(&team).gives(0, &["1 created"]);
        team.apply("").gives(0, &["1 created"]);

        commit("tier: live", "tier");
        clusters(&team).is_refused(&["/fleet has yet to apply"]);
        job(&team, "fleet").is_refused(&[cause, HALF, "/clusters"]).omits("may not get");
        team.apply("").is_refused(&[cause, HALF, "may not get ConfigMap", "solar-set-clusters"]);

        commit("env: live, tier: live", "tier");
        team.apply("").is_refused(&[cause]);
        clusters(&team).gives(0, &["1 changed"]);
        team.apply("").gives(0, &["1 changed"]);
    }
}

#[test]
fn a_label_waits_for_the_selector_that_a_kustomization_patches() {
    let write = |team: &Team, key: &str| {
        team.release("web", "");
        let patch =
            format!("{{op: add, path: /spec/targetSelector, value: {{matchLabels: {{{key}: live}}}}}}");
        let text = format!(
            "{{resources: [web.yaml], patches: [{{target: {{kind: Release}}, patch: '- {patch}'}}]}}"
        );
        team.repository.write("fleet/kustomization.yaml", text);
    };
    rename("unseen-patch", "would be removed from", write);
}

#[test]
fn a_selector_waits_for_the_label_that_a_template_adds() {
    let Some(team) = Team::new("unseen-template") else { return };
    let template = manifest("Target", "{{ .name }}, labels: { {{ .key }}: live }", TARGET);
    team.repository.write("clusters.tmpl", format!("{{{{- range . }}}}\n{template}{{{{- end }}}}\n"));
    team.repository.write(".gitignore", "clusters/\n");
    target(&team, "prod", "env: live");
    team.release("web", &selector("env"));
    team.repository.commit("Start");
    job(&team, "clusters/prod.yaml").gives(0, &["1 created"]);
    team.apply("").gives(0, &["1 created"]);

    std::fs::remove_dir_all(team.repository.root.join("clusters")).unwrap();
    team.repository.write("clusters.json", r#"[{"name": "prod", "key": "tier"}]"#);
    team.release("web", &selector("tier"));
    team.merge().is_refused(&["would be removed from", HALF]);
    job(&team, "fleet").is_refused(&["would be removed from", HALF]);
}

#[test]
fn a_failed_job_is_noticed_without_the_record_of_its_set() {
    let Some(team) = Team::new("unseen-failed") else { return };
    target(&team, "prod", "env: live");
    team.release("web", &selector("env"));
    team.merge().gives(0, &[]);
    clusters(&team).gives(0, &[]);

    target(&team, "prod", "env: live, tier: live");
    team.merge().gives(0, &[]);
    team.release("web", &selector("tier"));
    team.merge().is_refused(&["would be removed from", HALF]);
    clusters(&team).gives(0, &["1 changed"]);
    team.apply("").gives(0, &["1 changed"]);

    // The plain manifest of the Target proves that its set is up to date.
    team.repository.write("README.md", "The fleet\n");
    team.release("web", &selector("zone"));
    team.merge().gives(0, &["1 changed"]);
}

#[test]
fn a_release_leaves_a_target_when_the_other_set_has_nothing_left_to_apply() {
    let Some(team) = Team::new("unseen-meant") else { return };
    label(&team, "env: live");
    for name in ["api", "web"] {
        team.release(name, &selector("env"));
    }
    team.merge().gives(0, &[]);
    clusters(&team).gives(0, &[]);

    team.release("api", &selector("zone"));
    team.repository.write("README.md", "The fleet\n");
    team.repository.commit("Change no file of the other set");
    job(&team, "fleet").gives(0, &["1 changed"]);

    label(&team, "env: live, size: small");
    team.release("web", &selector("zone"));
    team.repository.commit("Change both");
    job(&team, "fleet").is_refused(&[HALF]);
    clusters(&team).gives(0, &["1 changed"]);
    job(&team, "fleet").gives(0, &["1 changed"]);
}

#[test]
fn a_new_override_waits_for_the_label_that_it_selects() {
    let Some(team) = Team::new("unseen-new") else { return };
    label(&team, "env: live");
    team.release("web", "targetSelector: {}, values: {db: orders}");
    team.merge().gives(0, &[]);
    clusters(&team).gives(0, &[]);

    label(&team, "env: live, tier: live");
    for name in ["api", "web"] {
        team.release(name, &format!("targetSelector: {{}}, values: {{db: test}}, {}", overrides("tier")));
    }
    team.merge()
        .is_refused(&["a different values.db", "no Target has the labels of its override for values.db"]);
    clusters(&team).gives(0, &["1 changed"]);
    team.apply("").gives(0, &["1 created, 1 changed"]);
}

#[test]
fn a_file_of_both_sets_counts_for_the_other_one() {
    rename("unseen-shared", "would be removed from", |team, key| {
        team.release("web", "");
        let patch =
            format!("{{op: add, path: /spec/targetSelector, value: {{matchLabels: {{{key}: live}}}}}}");
        team.repository.write(
            "shared/kustomization.yaml",
            format!("{{kind: Component, patches: [{{target: {{kind: Release}}, patch: '- {patch}'}}]}}"),
        );
        for (set, file) in [("fleet", "web"), ("clusters", "prod")] {
            let text = format!("{{resources: [{file}.yaml], components: [../shared]}}");
            team.repository.write(&format!("{set}/kustomization.yaml"), text);
        }
    });
}

#[test]
fn an_account_that_cannot_read_the_targets_refuses_a_rename_in_a_kustomization() {
    let Some(team) = Team::new("unseen-blind") else { return };
    let commit = |labels: &str, key: &str| {
        label(&team, labels);
        team.release("web", &selector(key));
        team.merge()
    };
    commit("env: live", "env").gives(0, &["1 created"]);
    commit("tier: live", "tier").is_refused(&["renames a label", "clusters/kustomization.yaml"]);
    commit("env: live, tier: live", "tier").gives(0, &["1 changed"]);
}

#[test]
fn a_record_that_fails_to_load_is_not_taken_for_a_missing_one() {
    let Some(team) = Team::on_both("unseen-error").last() else { return };
    target(&team, "prod", "env: live");
    team.release("web", "targetSelector: {}");
    team.merge().gives(0, &[]);
    clusters(&team).gives(0, &[]);

    let (server, failure) = (team.cluster.embedded_server().unwrap(), FaultRule::new(Fault::internal()));
    server.set_faults(FaultPlan::new().rule(failure.name("solar-set-clusters")));
    team.release("web", &selector("env"));
    team.merge().is_refused(&["cannot read ConfigMap", "solar-set-clusters"]);
    server.set_faults(FaultPlan::new());
    team.apply("").gives(0, &["1 changed"]);
}
