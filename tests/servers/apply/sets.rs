//! One commit changes the Targets in one set, and their Releases in another.

use super::team::{Ended, TARGET, Team, manifest};

fn target(team: &Team, name: &str, labels: &str) {
    let text = manifest("Target", &format!("{name}, labels: {{{labels}}}"), TARGET);
    team.repository.write(&format!("clusters/{name}.yaml"), text);
}

/// Runs the job of the Targets.
fn clusters(team: &Team) -> Ended {
    let admin = team.cluster.path("kubeconfig");
    team.run(&format!("apply -f clusters --name clusters --prune --kubeconfig {}", admin.display()))
}

/// Renames a label on the Target and in the files that `write` makes for its key.
fn rename(case: &str, cause: &str, write: impl Fn(&Team, &str)) {
    let Some(team) = Team::new(case) else { return };
    let commit = |labels: &str, key: &str| {
        target(&team, "prod", labels);
        write(&team, key);
        team.repository.commit("Edit");
    };
    commit("env: live", "env");
    clusters(&team).gives(0, &["1 created"]);
    team.apply("").gives(0, &["created"]);

    commit("tier: live", "tier");
    clusters(&team).is_refused(&[cause]);
    team.apply("").is_refused(&[cause, "/clusters", "--allow-mixed-state"]);

    commit("env: live, tier: live", "tier");
    team.apply("").is_refused(&[cause, "Run the job of that set first"]);
    clusters(&team).gives(0, &["1 changed"]);
    team.apply("").gives(0, &["1 changed"]);
}

fn selector(key: &str) -> String {
    format!("targetSelector: {{matchLabels: {{{key}: live}}}}")
}

#[test]
fn neither_job_applies_its_half_of_a_renamed_label() {
    for (case, rollout) in [("sets-staged", "rollout: {}"), ("sets-plain", "")] {
        rename(case, "neither the old nor the new values.db", |team, key| {
            team.repository.write("values/prod.yaml", "db: orders\n");
            let overrides = format!("[{{{}, valuesFiles: [../values/prod.yaml]}}]", selector(key));
            team.release("web", &format!("targetSelector: {{}}, overrides: {overrides}, {rollout}"));
        });
    }
}

#[test]
fn neither_job_unbinds_a_release_that_the_commit_keeps() {
    rename("sets-selector", "would be removed from", |team, key| team.release("web", &selector(key)));
    rename("sets-profile", "would be removed from", |team, key| {
        team.release("web", "");
        team.write("Profile", "live", &format!("releaseRef: {{name: web}}, {}", selector(key)));
    });
}

#[test]
fn a_new_target_waits_for_the_variant_that_another_set_adds() {
    let Some(team) = Team::new("sets-variant") else { return };
    let add = |name: &str| {
        let text =
            format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: shop}}\ndata: {{db: {name}}}\n");
        team.repository.write(&format!("shop/overlays/{name}/db.yaml"), text);
    };
    let spec = "chart: {url: 'file://../shop', variants: overlays/*}, targetSelector: {}, targetNamespace: shop, \
                valuesFromTarget: [{from: name, to: variant}], rollout: {}";
    team.write("Release", "shop", spec);
    add("default");
    target(&team, "test", "");
    team.repository.commit("Start");
    clusters(&team).gives(0, &["1 created"]);
    team.apply(&team.push_flags()).gives(0, &["1 created"]);

    add("prod");
    target(&team, "lab", "");
    team.repository.commit("Add a variant, and a Target that needs none");
    clusters(&team).gives(0, &["1 created"]);

    target(&team, "prod", "");
    team.repository.commit("Add its Target");
    clusters(&team).is_refused(&["lacks the variant that the Target asks for"]);
    team.apply(&team.push_flags()).gives(0, &["1 changed"]);
}
