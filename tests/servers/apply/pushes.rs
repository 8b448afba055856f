//! A team's account cannot read the Targets, so git must show what changes together with its Release.

use super::kustomized::label;
use super::sets::{selector, target};
use super::team::{APPLY, Ended, Team};

const APART: &str = "a push of its own";

/// Commits the `labels` of the Target, and the `key` that the Release selects.
fn commit(team: &Team, labels: &str, key: &str) -> String {
    target(team, "prod", labels);
    team.release("web", &selector(key));
    team.repository.commit("Edit")
}

fn on_gitlab(team: &Team, before: &str) -> Ended {
    team.start_with(APPLY, &[("CI_COMMIT_BEFORE_SHA", before)]).end()
}

fn on_github(team: &Team, before: &str) -> Ended {
    team.repository.write("../event.json", format!(r#"{{"before": "{before}"}}"#));
    team.start_with(APPLY, &[("GITHUB_EVENT_PATH", "../event.json")]).end()
}

#[test]
fn two_commits_of_one_push_are_one_change() {
    for (case, job) in [("push-gitlab", on_gitlab as fn(&Team, &str) -> Ended), ("push-github", on_github)] {
        let Some(team) = Team::new(case) else { return };
        let first = commit(&team, "env: live", "env");
        team.apply("").gives(0, &["1 created"]);
        let labelled = commit(&team, "env: live, tier: live", "env");
        let head = commit(&team, "env: live, tier: live", "tier");

        team.apply("").is_refused(&[
            &format!("the commits since {}", &first[..8]),
            "and Target prod.",
            APART,
        ]);
        for before in [&first, &head, &"0".repeat(40), "--all"] {
            job(&team, before).is_refused(&[APART]);
        }
        // A path filter has skipped this job for the push of the label.
        job(&team, &labelled).gives(0, &["1 changed"]);
    }
}

#[test]
fn a_later_push_does_not_hide_the_one_that_was_refused() {
    let Some(team) = Team::new("push-later") else { return };
    commit(&team, "env: live", "env");
    team.apply("").gives(0, &["1 created"]);
    let renamed = commit(&team, "tier: live", "tier");
    team.release("api", "");
    team.repository.commit("Add a Release");
    on_gitlab(&team, &renamed).is_refused(&["and Target prod."]);
}

#[test]
fn the_steps_that_a_refusal_names_complete_a_rename() {
    let Some(team) = Team::new("push-steps") else { return };
    commit(&team, "env: live", "env");
    team.apply("").gives(0, &["1 created"]);
    commit(&team, "tier: live", "tier");
    team.apply("").is_refused(&["revert the change of each job that was refused"]);
    for (labels, key, writes) in [
        ("env: live", "env", &[][..]),
        ("env: live, tier: live", "env", &[]),
        ("env: live, tier: live", "tier", &["web"]),
        ("tier: live", "tier", &[]),
    ] {
        commit(&team, labels, key);
        team.apply("").writes(writes);
    }
}

#[test]
fn a_pipeline_with_uncommitted_files_starts_at_its_last_run() {
    let Some(team) = Team::new("push-dirty") else { return };
    commit(&team, "env: live", "env");
    team.apply("").gives(0, &["1 created"]);
    for key in ["env", "tier"] {
        commit(&team, "env: live, tier: live", key);
        team.release("web", &format!("{}, values: {{image: b}}", selector(key)));
        team.apply("--allow-dirty").gives(0, &["1 changed"]);
    }
}

#[test]
fn the_first_run_of_a_set_waits_for_a_label_of_its_push() {
    let Some(team) = Team::new("push-first") else { return };
    target(&team, "prod", "env: live");
    let before = team.repository.commit("Add the cluster");
    let refused = commit(&team, "env: live, tier: live", "tier");
    team.apply("").is_refused(&["and Target prod."]);

    team.repository.commit("Try again");
    on_gitlab(&team, &refused)
        .is_refused(&[&format!("commit {} changes", &refused[..8]), "clusters/prod.yaml"]);

    team.repository.git(&["reset", "--quiet", "--hard", &before]);
    target(&team, "prod", "env: live, tier: live");
    let labelled = team.repository.commit("Add the label");
    commit(&team, "env: live, tier: live", "tier");
    on_gitlab(&team, &before).is_refused(&["and Target prod."]);
    on_gitlab(&team, &labelled).gives(0, &["1 created"]);
}

#[test]
fn a_set_that_has_lost_its_record_ignores_later_labels() {
    let Some(team) = Team::new("push-rebuilt") else { return };
    target(&team, "prod", "env: live");
    team.repository.commit("Add the cluster");
    team.repository.write("src/main.go", "package main\n");
    let before = commit(&team, "env: live", "env");
    commit(&team, "env: live, owner: a", "env");
    on_gitlab(&team, &before).gives(0, &["1 created"]);
}

#[test]
fn the_first_releases_need_not_wait_for_the_first_targets() {
    let Some(team) = Team::new("push-bootstrap") else { return };
    team.repository.commit("Begin");
    label(&team, "env: live");
    team.release("web", &selector("env"));
    team.merge().gives(0, &["1 created"]);
}

#[test]
fn a_missing_commit_may_have_had_other_targets() {
    let Some(team) = Team::new("push-missing") else { return };
    commit(&team, "env: live", "env");
    team.apply("").gives(0, &["1 created"]);

    std::fs::remove_dir_all(team.repository.root.join(".git")).unwrap();
    team.repository.git(&["init", "--quiet"]);
    team.repository.git(&["remote", "add", "origin", "https://git.test/team/fleet.git"]);
    commit(&team, "tier: live", "tier");
    team.apply("--allow-other-history")
        .is_refused(&["this checkout lacks earlier commits", "clusters/prod.yaml"]);
}

#[test]
fn a_manifest_that_a_script_names_may_be_a_template() {
    let Some(team) = Team::new("push-script") else { return };
    let merge = |sites: &str, key: &str| {
        team.repository.write("sites.csv", sites);
        commit(&team, "key: value", key);
        team.apply("")
    };
    team.repository.write("apply.sh", "solar-controller apply -f clusters/prod.yaml\n");
    merge("shop,env", "env").gives(0, &["1 created"]);
    merge("shop,zone", "zone").gives(0, &["1 changed"]);

    team.repository.write("apply.sh", "sed s/key/$1/ clusters/prod.yaml | solar-controller apply -f -\n");
    merge("shop,zone", "zone").writes(&[]);
    merge("shop,tier", "tier").is_refused(&["sites.csv, which may go into Targets through apply.sh"]);
}
