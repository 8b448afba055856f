//! One commit changes the Targets in one set, and their Releases in another.

use solar_api::names::{SOURCE_COMMIT_ANNOTATION, SOURCE_CONTENT_ANNOTATION, SOURCE_SUBJECT_ANNOTATION};
use solar_core::rollout::source::proof_of_target;

use super::team::{Ended, TARGET, Team, manifest};

/// Writes the Target `name`, with `more` in its spec.
fn target(team: &Team, name: &str, labels: &str, more: &str) {
    let text = manifest("Target", &format!("{name}, labels: {{{labels}}}"), &format!("{TARGET}, {more}"));
    team.repository.write(&format!("clusters/{name}.yaml"), text);
}

/// Writes the Release `web`, with stages and an override for the label `key`.
fn release(team: &Team, key: &str) {
    let overrides = format!("[{{targetSelector: {{matchLabels: {{{key}: live}}}}, values: {{db: orders}}}}]");
    team.release("web", &format!("targetSelector: {{}}, overrides: {overrides}, rollout: {{}}"));
}

/// Runs the job for the Targets.
fn clusters(team: &Team) -> Ended {
    let admin = team.cluster.path("kubeconfig");
    team.run(&format!("apply -R -f clusters --name clusters --prune --kubeconfig {}", admin.display()))
}

#[test]
fn each_job_applies_its_half_of_a_renamed_label_in_either_order() {
    let Some(team) = Team::new("sets-rename") else { return };
    let commit = |key: &str| {
        target(&team, "prod", &format!("{key}: live"), "");
        release(&team, key);
        team.repository.commit("Edit");
    };
    commit("env");
    clusters(&team).gives(0, &["1 created"]);
    team.apply("").gives(0, &["1 created"]);

    commit("tier");
    clusters(&team).gives(0, &["1 changed"]);
    team.apply("").gives(0, &["1 changed"]);

    commit("zone");
    team.apply("").gives(0, &["1 changed"]);
    clusters(&team).gives(0, &["1 changed"]);
}

#[test]
fn a_new_target_does_not_wait_for_its_override() {
    let Some(team) = Team::new("sets-region") else { return };
    release(&team, "env");
    team.merge().gives(0, &["1 created"]);

    target(&team, "asia", "asia: live", "");
    release(&team, "asia");
    team.repository.commit("Add a region");
    clusters(&team).gives(0, &["1 created"]);
    team.apply("").gives(0, &["1 changed"]);
}

#[test]
fn a_target_names_the_commit_of_its_labels_and_its_userdata() {
    for team in Team::on_both("sets-commit") {
        let merge = |subject: &str, labels: &str, more: &str, said: &str| {
            target(&team, "prod", labels, more);
            team.repository.write("README.md", subject);
            let commit = team.repository.commit(subject);
            clusters(&team).gives(0, &[said]);
            commit
        };
        let names = |commit: &str, subject: &str| {
            let stored = team.get("Target", "prod");
            let proof = proof_of_target(commit, &serde_json::from_value(stored.clone()).unwrap());
            let found = [SOURCE_COMMIT_ANNOTATION, SOURCE_SUBJECT_ANNOTATION, SOURCE_CONTENT_ANNOTATION]
                .map(|key| stored["metadata"]["annotations"][key].as_str());
            assert_eq!(found, [commit, subject, &proof].map(Some));
        };
        let first = merge("Add", "env: live", "", "1 created");
        merge("Document", "env: live", "", "1 unchanged");
        merge("Report less", "env: live", "reportInterval: 1h", "1 changed");
        names(&first, "Add");

        team.kubectl("label target prod gpu=yes");
        names(&merge("Grow", "env: live", "userdata: {size: 2, disk: {b: 1, a: 2}}", "1 changed"), "Grow");
        names(&merge("Rename", "tier: live", "userdata: {size: 2}", "1 changed"), "Rename");
    }
}

#[test]
fn a_label_from_git_is_not_reported_as_a_change_outside_git() {
    for team in Team::on_both("sets-label") {
        for labels in ["env: live", "tier: live"] {
            target(&team, "prod", labels, "");
            team.repository.commit("Edit");
            clusters(&team).gives(0, &[]).omits("outside git");
        }
    }
}
