//! A job cannot read from the commit what another set has yet to apply.

use kube_embedded::{Fault, FaultPlan, FaultRule};

use super::kustomized::overrides;
use super::sets::{SIZED, clusters, grow, job, selector, target};
use super::team::{Ended, TARGET, Team, manifest};

const HALF: &str = "may be half of a change";

/// Writes a template for objects of `kind`, and its `input`.
fn template(team: &Team, kind: &str, input: &str) {
    team.repository.write(
        "objects.tmpl",
        format!("{{{{- range . }}}}\n{}{{{{- end }}}}\n", manifest(kind, "{{ .name }}", "")),
    );
    team.repository.write("input.txt", input);
}

/// Runs the job of `set` for the `text` that a template has made. No other job sees that file.
fn generated(team: &Team, set: &str, text: &str) -> Ended {
    let file = format!("{set}/out.yaml");
    team.repository.write(".git/info/exclude", "out.yaml\n");
    team.repository.write(&file, text);
    let ended = job(team, &file);
    std::fs::remove_file(team.repository.root.join(file)).unwrap();
    ended
}

fn targets(team: &Team, labels: &str) -> Ended {
    generated(team, "clusters", &manifest("Target", &format!("prod, labels: {{{labels}}}"), TARGET))
}

/// Returns a team whose template gives the Target `prod` the label `env`. The Release `web` has `spec`.
fn with_template(case: &str, spec: &str) -> Option<Team> {
    let team = Team::new(case)?;
    template(&team, "Target", "env");
    team.release("web", spec);
    team.merge().gives(0, &["1 created"]);
    targets(&team, "env: live").gives(0, &["1 created"]);
    Some(team)
}

#[test]
fn a_selector_waits_for_the_label_that_a_template_adds() {
    let Some(team) = with_template("unseen-selector", &selector("env")) else { return };
    template(&team, "Target", "env tier");
    team.release("web", &selector("tier"));
    team.merge().is_refused(&["would be removed from", HALF, "may not get ConfigMap", "solar-set-clusters"]);
    job(&team, "fleet").is_refused(&["would be removed from", HALF, "/clusters"]).omits("may not get");
    targets(&team, "env: live, tier: live").gives(0, &["1 changed"]);
    team.apply("").gives(0, &["1 changed"]);
}

#[test]
fn the_record_shows_that_a_script_without_a_template_has_yet_to_run() {
    let Some(team) = Team::new("unseen-script") else { return };
    let commit = |key: &str| {
        team.repository.write("inventory.csv", format!("prod,{key}\n"));
        team.release("web", &format!("targetSelector: {{}}, {}", overrides(key)));
        team.repository.commit("Edit");
        job(&team, "fleet")
    };
    commit("env").gives(0, &["1 created"]);
    targets(&team, "env: live").gives(0, &["1 created"]);
    commit("tier").is_refused(&["a different values.db", HALF]);
    // Without the record, the stamp names the repository.
    team.apply("").is_refused(&["a different values.db", HALF, "may not get ConfigMap"]);
}

#[test]
fn a_target_waits_for_the_job_of_a_generated_release() {
    let Some(team) = Team::new("unseen-site") else { return };
    let releases = |more: &str| {
        let spec = format!("componentVersionRef: {{name: app}}, {SIZED}, {more}");
        generated(&team, "fleet", &manifest("Release", "web", &spec))
    };
    grow(&team, "small");
    clusters(&team).gives(0, &["1 created"]);
    releases("").gives(0, &["1 created"]);
    target(&team, "test", "");
    grow(&team, "medium");
    // The script may read the Targets' files.
    clusters(&team).is_refused(&["/test", HALF]);
    releases("").gives(0, &[]);
    clusters(&team).gives(0, &["1 created, 1 changed"]);

    team.repository.write("input.txt", "An override for production");
    target(&team, "test", "zone: a");
    team.repository.commit("Add a label that changes nothing");
    clusters(&team).gives(0, &["1 changed"]);
    target(&team, "prod", "env: live");
    grow(&team, "large");
    clusters(&team).is_refused(&["would be installed on", "/edge a different values.size", HALF]);
    releases(&overrides("env")).gives(0, &["1 changed"]);
    clusters(&team).gives(0, &["1 created, 1 changed"]);
}

#[test]
fn new_userdata_waits_for_a_job_that_edits_its_chart_in_place() {
    let Some(team) = Team::new("unseen-dirty") else { return };
    let chart = |tag: &str| {
        let text =
            format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: shop}}\ndata: {{tag: {tag}}}\n");
        team.repository.write("shop/tag.yaml", text);
    };
    team.write("Release", "shop", &format!("chart: {{url: 'file://../shop'}}, {SIZED}"));
    chart("none");
    grow(&team, "small");
    clusters(&team).gives(0, &[]);
    chart("a");
    team.apply(&format!("--allow-dirty {}", team.push_flags())).gives(0, &["1 created"]);

    chart("none");
    team.repository.write("tag.txt", "b");
    grow(&team, "large");
    clusters(&team).is_refused(&["a different values.size", HALF]);
}

#[test]
fn a_selector_stays_until_a_script_has_made_the_profile_that_replaces_it() {
    let Some(team) = Team::new("unseen-profile") else { return };
    let profile =
        |name| manifest("Profile", name, &format!("releaseRef: {{name: {name}}}, {}", selector("env")));
    team.write("Target", "prod", TARGET);
    team.release("api", "");
    team.release("web", "targetSelector: {}");
    team.merge().gives(0, &["3 created"]);
    generated(&team, "clusters", &profile("api")).gives(0, &["1 created"]);

    team.repository.write("input.txt", "api web");
    team.release("web", "");
    team.merge().is_refused(&["/web would be removed from", HALF]);
}

#[test]
fn another_repository_without_a_remote_holds_back_no_target() {
    let Some(team) = Team::new("unseen-remote") else { return };
    team.repository.git(&["remote", "remove", "origin"]);
    team.release("web", "targetSelector: {}");
    team.merge().gives(0, &["1 created"]);

    std::fs::remove_dir_all(team.repository.root.join(".git")).unwrap();
    team.remove("web");
    team.repository.git(&["init", "--quiet"]);
    target(&team, "prod", "");
    team.repository.commit("Start another repository");
    clusters(&team).gives(0, &["1 created"]);
}

#[test]
fn a_generated_selector_is_not_renamed_with_targets_that_the_account_cannot_read() {
    let Some(team) = Team::new("unseen-blind") else { return };
    let commit = |key: &str| {
        template(&team, "Target", key);
        team.repository.write(".gitignore", "/fleet/\n");
        team.release("web", &selector(key));
        team.merge()
    };
    commit("env").gives(0, &["1 created"]);
    commit("tier").is_refused(&["and input.txt"]);
}

#[test]
fn a_new_override_waits_for_the_label_that_a_template_adds() {
    let Some(team) = with_template("unseen-override", "targetSelector: {}, values: {db: orders}") else {
        return;
    };
    template(&team, "Target", "env tier");
    for name in ["api", "web"] {
        team.release(name, &format!("targetSelector: {{}}, values: {{db: test}}, {}", overrides("tier")));
    }
    team.merge().is_refused(&["a different values.db", "/api would be installed on"]);
    targets(&team, "env: live, tier: live").gives(0, &["1 changed"]);
    job(&team, "fleet").gives(0, &["1 created, 1 changed"]);

    team.release(
        "web",
        &format!("targetSelector: {{}}, values: {{db: test, image: b}}, {}", overrides("tier")),
    );
    team.merge().gives(0, &["1 changed"]);
}

#[test]
fn a_label_waits_for_the_selector_that_a_template_changes() {
    let Some(team) = Team::new("unseen-label") else { return };
    let releases = |key: &str| {
        let spec = format!("componentVersionRef: {{name: app}}, {}", selector(key));
        generated(&team, "fleet", &manifest("Release", "web", &spec))
    };
    let commit = |labels: &str, key: &str| {
        target(&team, "prod", labels);
        template(&team, "Release", key);
        team.repository.commit("Edit");
        clusters(&team)
    };
    commit("env: live, tier: live", "env").gives(0, &["1 created"]);
    releases("env").gives(0, &["1 created"]);

    commit("tier: live", "tier").is_refused(&["would be removed from", HALF]);
    releases("tier").gives(0, &["1 changed"]);
    clusters(&team).gives(0, &["1 changed"]);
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
