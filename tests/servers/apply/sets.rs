//! One commit changes the Targets in one set, and their Releases in another.

use super::kustomized::overrides;
use super::team::{Ended, TARGET, Team, VERSION, manifest};

pub fn target(team: &Team, name: &str, labels: &str) {
    let text = manifest("Target", &format!("{name}, labels: {{{labels}}}"), TARGET);
    team.repository.write(&format!("clusters/{name}.yaml"), text);
}

/// Runs the job for `path`, whose folder names the set. Flags may follow. Its account may read the record of the other set.
pub fn job(team: &Team, path: &str) -> Ended {
    let (admin, set) = (team.cluster.path("kubeconfig"), path.split(['/', ' ']).next().unwrap());
    team.run(&format!("apply -R -f {path} --name {set} --prune --kubeconfig {}", admin.display()))
}

pub fn clusters(team: &Team) -> Ended {
    job(team, "clusters")
}

/// Renames a label on the Target and in the files that `write` makes for its key.
pub fn rename(case: &str, cause: &str, write: impl Fn(&Team, &str)) {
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
    team.apply("").is_refused(&[cause, "Run the job of that set"]);
    clusters(&team).gives(0, &["1 changed"]);
    team.apply("").gives(0, &["1 changed"]);
}

pub fn selector(key: &str) -> String {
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
fn a_stage_waits_for_its_renamed_label() {
    rename("sets-stage", "/prod in a different stage", |team, key| {
        let stages = format!("stages: [{{name: canary, {}}}]", selector(key));
        team.release("web", &format!("targetSelector: {{}}, rollout: {{{stages}}}"));
    });
}

#[test]
fn a_release_in_the_folder_of_its_workload_holds_back_no_target() {
    let Some(team) = Team::new("sets-beside") else { return };
    let spec = "chart: {url: 'file://.'}, targetSelector: {}, targetNamespace: shop";
    team.repository.write("apps/web/release.yaml", manifest("Release", "web", spec));
    team.repository.write("apps/web/kustomization.yaml", "resources: [db.yaml]\n");
    team.repository.write("apps/web/db.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: shop}\n");
    team.repository.commit("Start");
    job(&team, &format!("apps/ {}", team.push_flags())).gives(0, &["1 created"]);

    team.repository.write("README.md", "The fleet\n");
    target(&team, "prod", "");
    team.repository.commit("Add a site");
    clusters(&team).gives(0, &["1 created"]);
}

#[test]
fn new_userdata_waits_for_the_job_of_a_new_chart_without_stages() {
    let Some(team) = Team::new("sets-unstaged") else { return };
    let commit = |version: &str, size: &str| {
        team.write(
            "Release",
            "web",
            &format!("chart: {{url: 'oci://charts.test/web', version: {version}}}, {SIZED}"),
        );
        grow(&team, size);
        clusters(&team)
    };
    commit("1.0.0", "small").gives(0, &[]);
    team.apply("").gives(0, &[]);
    commit("2.0.0", "large").is_refused(&["the new values.size without the rest of the change"]);
    team.apply("").gives(0, &["1 changed"]);
    clusters(&team).gives(0, &["1 changed"]);
}

#[test]
fn a_shared_value_waits_for_the_label_that_overrides_it() {
    let Some(team) = Team::new("sets-shared") else { return };
    let commit = |db: &str, labels: &str| {
        target(&team, "prod", labels);
        team.release("web", &format!("targetSelector: {{}}, values: {{db: {db}}}, {}", overrides("env")));
        team.merge()
    };
    commit("orders", "").gives(0, &[]);
    clusters(&team).gives(0, &[]);
    commit("test", "env: live").is_refused(&["neither the old nor the new values.db"]);
    clusters(&team).gives(0, &["1 changed"]);
    team.apply("").gives(0, &["1 changed"]);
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

/// Gives the Target `edge` new userdata, and commits all files.
pub fn grow(team: &Team, size: &str) {
    let spec = format!("{TARGET}, reportInterval: 1h, userdata: {{size: {size}}}");
    team.repository.write("clusters/edge.yaml", manifest("Target", "edge", &spec));
    team.repository.commit("Edit");
}

pub const SIZED: &str =
    "targetSelector: {}, valuesFromTarget: [{from: userdata.size, to: size}], targetNamespace: shop";
pub const MIXED: &str = "gets the new values.size without the rest of the change";

#[test]
fn new_userdata_waits_for_the_rollout_of_the_version_in_its_commit() {
    let Some(team) = Team::new("sets-version") else { return };
    let _controller = team.controller();
    let release = |version: &str| {
        team.create(
            "ComponentVersion",
            version,
            &VERSION.replace("1.0.0", &format!("{}.0.0", &version[1..])),
        );
        let stages = "rollout: {firstInstall: AtOnce, stages: [{name: all, approval: Manual}]}";
        team.write("Release", "web", &format!("componentVersionRef: {{name: {version}}}, {SIZED}, {stages}"));
    };
    let reaches = |reason: &str| {
        team.rollout();
        team.report_until(reason, || {
            team.cluster.condition("releases/web", "RolledOut").is_some_and(|it| it[1] == reason)
        });
    };
    release("v1");
    grow(&team, "small");
    clusters(&team).gives(0, &[]);
    team.apply("").gives(0, &[]);
    team.report_until("it is installed", || team.is_installed());

    release("v2");
    grow(&team, "large");
    clusters(&team).is_refused(&[MIXED]);
    team.apply("").gives(0, &["1 changed"]);
    reaches("AwaitingApproval");
    clusters(&team).is_refused(&[MIXED, "repeat this job when that rollout is complete"]);
    team.repository.write("README.md", "The fleet\n");
    team.repository.commit("Change neither set");
    clusters(&team).is_refused(&[MIXED]);
    team.run("rollout approve web --stage all").gives(0, &[]);
    reaches("Complete");
    clusters(&team).gives(0, &["1 changed"]);

    // A commit of its own may change a Target during a rollout, even if its job has skipped the commit before.
    release("v3");
    team.merge().gives(0, &["1 changed"]);
    reaches("AwaitingApproval");
    grow(&team, "small");
    clusters(&team).gives(0, &["1 changed"]);
}

#[test]
fn new_userdata_does_not_come_with_new_files_of_a_chart() {
    let Some(team) = Team::new("sets-files") else { return };
    let base = |db: &str| {
        let text = format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: shop}}\ndata: {{db: {db}}}\n");
        team.repository.write("base/db.yaml", text);
    };
    team.repository.write("shop/kustomization.yaml", "resources: [../base/db.yaml]\n");
    team.write("Release", "shop", &format!("chart: {{url: 'file://../shop'}}, {SIZED}, rollout: {{}}"));
    base("orders");
    grow(&team, "small");
    clusters(&team).gives(0, &[]);
    team.apply(&team.push_flags()).gives(0, &[]);

    team.repository.write("shop/README.md", "The shop\n");
    grow(&team, "medium");
    clusters(&team).gives(0, &["1 changed"]);
    base("archive");
    grow(&team, "large");
    clusters(&team).is_refused(&[MIXED]);
}

#[test]
fn new_userdata_does_not_come_with_a_new_dependency_of_a_chart() {
    let Some(team) = Team::new("sets-dependency") else { return };
    let library = |db: &str| {
        let text = format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: shop}}\ndata: {{db: {db}}}\n");
        team.repository.write("common/templates/db.yaml", text);
    };
    let dependencies = "dependencies: [{name: common, version: 1.0.0, repository: 'file://../common'}]";
    team.repository.write("common/Chart.yaml", "{apiVersion: v2, name: common, version: 1.0.0}");
    team.repository
        .write("shop/Chart.yaml", format!("{{apiVersion: v2, name: shop, version: 1.0.0, {dependencies}}}"));
    team.write("Release", "shop", &format!("chart: {{url: 'file://../shop'}}, {SIZED}, rollout: {{}}"));
    library("orders");
    grow(&team, "small");
    clusters(&team).gives(0, &[]);
    team.apply(&team.push_flags()).gives(0, &[]);

    library("archive");
    grow(&team, "large");
    clusters(&team).is_refused(&[MIXED]);
}

#[test]
fn a_selector_waits_for_the_label_of_an_earlier_commit() {
    let Some(team) = Team::new("sets-late") else { return };
    target(&team, "prod", "env: live");
    team.release("web", &selector("env"));
    team.repository.commit("Start");
    clusters(&team).gives(0, &[]);
    job(&team, "fleet").gives(0, &[]);

    target(&team, "prod", "env: live, tier: live");
    team.repository.commit("Add a label, whose job does not run");
    job(&team, "fleet").gives(0, &[]);
    team.release("web", &selector("tier"));
    team.repository.commit("Use it");
    job(&team, "fleet").is_refused(&["would be removed from"]);
    clusters(&team).gives(0, &["1 changed"]);
    job(&team, "fleet").gives(0, &["1 changed"]);
}

#[test]
fn a_selection_only_leaves_one_set_when_the_other_has_it() {
    let Some(team) = Team::new("sets-move") else { return };
    let profile = manifest("Profile", "live", &format!("releaseRef: {{name: web}}, {}", selector("env")));
    target(&team, "prod", "env: live");
    team.release("web", &selector("env"));
    team.repository.commit("Start");
    clusters(&team).gives(0, &[]);
    team.apply("").gives(0, &[]);

    team.release("web", "");
    team.repository.write("clusters/live.yaml", profile);
    team.repository.commit("Select with a Profile");
    team.apply("").is_refused(&["would be removed from"]);
    clusters(&team).gives(0, &["1 created"]);
    team.apply("").gives(0, &["1 changed"]);

    team.repository.git(&["revert", "--no-edit", "HEAD"]);
    clusters(&team).is_refused(&["would be removed from"]);
    team.apply("").gives(0, &["1 changed"]);
    clusters(&team).gives(0, &["1 pruned"]);
}

#[test]
fn a_hotfix_is_no_change_of_the_other_set() {
    let Some(team) = Team::new("sets-hotfix") else { return };
    let spec = "componentVersionRef: {name: app}, targetSelector: {}, rollout: {}, values: {image: a}, \
                valuesFromTarget: [{from: labels.size, to: size}]";
    team.write("Release", "web", spec);
    target(&team, "prod", "size: small");
    team.repository.commit("Start");
    clusters(&team).gives(0, &[]);
    team.apply("").gives(0, &[]);

    team.patch("web", "spec: {values: {image: b}}");
    team.repository.write("fleet/web.yaml", format!("# The shop\n{}", manifest("Release", "web", spec)));
    target(&team, "prod", "size: large");
    team.repository.commit("Add a comment, and grow");
    clusters(&team).gives(0, &["1 changed"]);
}

#[test]
fn an_account_that_cannot_read_the_targets_refuses_a_rename_from_git_alone() {
    let Some(team) = Team::new("sets-blind") else { return };
    // The Target is in a namespace in which the account has no rights.
    let commit = |labels: &str, key: &str| {
        target(&team, "prod, namespace: platform", labels);
        let overrides = format!("overrides: [{{{}, values: {{db: orders}}}}]", selector(key));
        team.release("web", &overrides);
        team.repository.commit("Edit");
    };
    team.write(
        "ReleaseBinding",
        "prod",
        "releaseRef: {name: web}, targetRef: {name: prod, namespace: platform}",
    );
    commit("env: live", "env");
    team.apply("").gives(0, &["2 created"]);
    commit("tier: live", "tier");
    team.apply("").is_refused(&["and Target prod."]);
    commit("env: live, tier: live", "tier");
    team.apply("").is_refused(&["a push of its own"]);
    team.apply("--allow-mixed-state").gives(0, &["1 changed"]);

    commit("tier: live, zone: live", "tier");
    team.apply("").writes(&[]);
    commit("tier: live, zone: live", "zone");
    team.apply("").gives(0, &["1 changed"]);

    team.release("api", &format!("targetSelector: {{}}, {}", overrides("gpu")));
    commit("tier: live, zone: live, gpu: live", "zone");
    team.apply("").is_refused(&["/api and Target prod."]);
}

#[test]
fn a_later_commit_does_not_hide_the_one_that_was_refused() {
    let Some(team) = Team::new("sets-later") else { return };
    let commit = |labels: &str, db: &str| {
        target(&team, "prod, namespace: platform", labels);
        team.repository.write("values/live.yaml", format!("db: {db}\n"));
        team.merge()
    };
    let overrides = format!("overrides: [{{{}, valuesFiles: [../values/live.yaml]}}]", selector("env"));
    team.release("web", &overrides);
    commit("env: live", "orders").gives(0, &["1 created"]);
    commit("env: test", "archive").is_refused(&["and Target prod."]);
    team.release("web", &format!("{overrides}, values: {{image: b}}"));
    team.merge().is_refused(&["and Target prod."]);
}

#[test]
fn an_account_that_cannot_read_a_teams_releases_refuses_a_commit_that_changes_them_too() {
    let Some(team) = Team::new("sets-platform") else { return };
    let from = "from: [{group: solar.opendefense.cloud, kind: Profile, namespace: bakery}]";
    team.create(
        "ReferenceGrant",
        "bakery",
        &format!("{from}, to: [{{group: solar.opendefense.cloud, kind: Target}}]"),
    );
    let commit = |labels: &str, key: &str, db: &str| {
        let layer = format!("{{{}, valuesFiles: [live.yaml]}}", selector(key));
        let spec = format!("componentVersionRef: {{name: app}}, targetSelector: {{}}, overrides: [{layer}]");
        team.repository.write("bakery/cake.yaml", manifest("Release", "cake", &spec));
        team.repository.write("bakery/live.yaml", format!("db: {db}\n"));
        target(&team, "prod", labels);
        team.repository.commit("Edit");
        team.run("apply -f clusters --prune")
    };
    commit("env: live", "env", "orders").gives(0, &["1 created"]);
    commit("tier: live", "tier", "orders")
        .is_refused(&["/prod and bakery/cake.yaml", "let the account read them"]);
    commit("env: live, tier: live", "env", "archive").is_refused(&["bakery/live.yaml"]);
    team.repository.write("ci.yaml", "jobs: []\n");
    commit("env: live, tier: live", "env", "orders").gives(0, &["1 changed"]);
}

#[test]
fn a_label_from_git_is_not_reported_as_a_change_outside_git() {
    for team in Team::on_both("sets-label") {
        for labels in ["env: live", "tier: live"] {
            target(&team, "prod", labels);
            team.repository.commit("Edit");
            clusters(&team).gives(0, &[]).omits("outside git");
        }
    }
}

#[test]
fn a_retired_target_keeps_its_release_until_it_is_deleted() {
    let Some(team) = Team::new("sets-retired") else { return };
    let sites = |sites: &str| {
        team.release(
            "web",
            &format!(
                "targetSelector: {{matchExpressions: [{{key: site, operator: In, values: [{sites}]}}]}}"
            ),
        );
        team.repository.commit("Edit");
    };
    target(&team, "a", "site: a");
    target(&team, "b", "site: b");
    sites("a, b");
    clusters(&team).gives(0, &[]);
    team.apply("").gives(0, &[]);

    team.repository.git(&["rm", "-q", "clusters/b.yaml"]);
    sites("a");
    team.apply("").is_refused(&["would be removed from"]);
    clusters(&team).gives(0, &["1 pruned"]);
    team.apply("").gives(0, &["1 changed"]);
}

#[test]
fn a_label_stays_until_the_other_set_has_deleted_its_release() {
    let Some(team) = Team::new("sets-deleted") else { return };
    target(&team, "prod", "env: live");
    team.release("api", "");
    team.release(
        "web",
        &format!("targetSelector: {{}}, overrides: [{{{}, values: {{db: orders}}}}]", selector("env")),
    );
    team.repository.commit("Start");
    clusters(&team).gives(0, &[]);
    team.apply("").gives(0, &[]);

    target(&team, "prod", "");
    team.remove("web");
    team.repository.commit("Clean up");
    clusters(&team).is_refused(&["values.db"]);
    team.apply("").gives(0, &["1 pruned"]);
    clusters(&team).gives(0, &["1 changed"]);
}

#[test]
fn a_sparse_checkout_sees_the_targets_that_it_lacks() {
    let Some(team) = Team::new("sets-sparse") else { return };
    for key in ["env", "tier"] {
        target(&team, "prod", &format!("{key}: live"));
        team.release("web", &selector(key));
        team.repository.commit("Edit");
        if key == "env" {
            clusters(&team).gives(0, &[]);
            team.apply("").gives(0, &[]);
        }
    }
    team.repository.git(&["sparse-checkout", "set", "fleet"]);
    team.apply("").is_refused(&["would be removed from"]);
}

#[test]
fn a_checkout_without_a_commit_has_no_other_sets() {
    let Some(team) = Team::new("sets-unborn") else { return };
    team.repository.git(&["checkout", "--quiet", "--orphan", "first"]);
    target(&team, "prod", "env: live");
    clusters(&team).gives(0, &["1 created"]);
}
