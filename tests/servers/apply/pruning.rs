//! What `--prune` deletes, and when it must not.

use super::team::{APPLY, ERROR, TARGET, Team, manifest};

#[test]
fn only_members_are_pruned_and_a_revert_creates_them_again() {
    for team in Team::on_both("prune") {
        team.create("Release", "by-hand", "componentVersionRef: {name: app}");
        team.write("Target", "edge", TARGET);
        team.release("web", "");
        team.merge().writes(&["edge", "web"]);
        team.patch("web", "metadata: {finalizers: [charts.test/slow]}");
        team.remove("web");
        team.repository.commit("Remove the last Release");
        team.run("apply -R -f fleet").writes(&[]);
        team.apply("").writes(&["web"]).gives(0, &["web pruned"]);
        assert!(team.get("Release", "web")["metadata"]["deletionTimestamp"].is_string());

        team.repository.git(&["revert", "--no-edit", "HEAD"]);
        let mut job = team.start(APPLY);
        team.during(&mut job, "it waits for the deletion", |job| job.said().contains("Waiting"));
        team.patch("web", "metadata: {finalizers: null}");
        job.end().gives(0, &["web created"]);
        assert_eq!(team.releases(), ["by-hand", "web"]);
    }
}

#[test]
fn other_paths_and_empty_files_each_need_a_flag_but_a_renamed_repository_does_not() {
    let Some(team) = Team::new("source") else { return };
    team.release("db", "");
    team.release("web", "");
    team.merge().gives(0, &[]);
    for paths in ["-f fleet/web.yaml", "-f fleet"] {
        team.run(&format!("apply --prune {paths}")).is_refused(&["paths", "--allow-other-source"]);
    }
    team.run("apply --prune -R -f ./fleet/").writes(&[]);

    team.repository.git(&["remote", "set-url", "origin", "https://git.test/other/fleet.git"]);
    team.remove("db");
    team.merge().writes(&["db"]);

    team.repository.write("fleet/web.yaml", "# Nothing is left.\n");
    team.merge().is_refused(&["--allow-empty"]);
    team.remove("web");
    team.merge().is_refused(&["--allow-empty"]);
    team.apply("--allow-empty").writes(&["web"]);
    assert!(team.releases().is_empty());
}

#[test]
fn a_namespace_and_a_crd_stay_with_a_warning() {
    let Some(team) = Team::new("stay") else { return };
    team.also_permit("namespaces, customresourcedefinitions, pins");
    team.release("web", "");
    team.repository.write(
        "fleet/more.yaml",
        "apiVersion: apply.test/v1\nkind: Pin\nmetadata: {name: pin}\n---\n\
         apiVersion: v1\nkind: Namespace\nmetadata: {name: apply-stays}\n---\n\
         apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: {name: pins.apply.test}\n\
         spec: {group: apply.test, scope: Namespaced, names: {kind: Pin, plural: pins}, \
         versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}\n",
    );
    team.merge().gives(0, &["4 created"]);
    team.merge().writes(&[]).omits("warning");
    team.remove("more");
    team.merge()
        .writes(&["pin"])
        .gives(0, &["warning: Namespace apply-stays", "warning: CustomResourceDefinition pins.apply.test"]);
}

#[test]
fn nothing_is_pruned_if_a_write_fails_after_its_dry_run() {
    let Some(team) = Team::new("late") else { return };
    team.release("db", "");
    team.merge().writes(&["db"]);
    team.remove("db");
    team.release("web", "");
    team.repository.commit("Replace");
    team.relays[0].hold_after(0);
    let mut job = team.start(APPLY);
    team.during(&mut job, "it has checked everything", |_| team.relays[0].is_holding());
    let admin = team.cluster.path("kubeconfig");
    team.apply(&format!("--name other --kubeconfig {}", admin.display())).gives(0, &["web created"]);
    team.relays[0].open();
    job.end().gives(ERROR, &["fleet/web.yaml"]);
    assert_eq!(team.releases(), ["db", "web"]);
    assert_eq!(team.get("Release", "web")["metadata"]["labels"]["solar.opendefense.cloud/set"], "other");
}

#[test]
fn an_overlooked_object_and_a_renamed_paused_release_are_not_pruned() {
    let Some(team) = Team::new("overlooked") else { return };
    let (line, fleet) = ("apply -f fleet --prune --allow-dirty", team.repository.root.join("fleet"));
    team.release("api", "");
    team.release("web", "rollout: {paused: true}");
    team.run(line).gives(0, &["2 created"]);
    let web = std::fs::read_to_string(fleet.join("web.yaml")).unwrap();
    team.remove("web");
    for (file, text, said) in [
        ("web.YAML", web.clone(), "is not read"),
        ("inner/web.yaml", web.clone(), "needs -R"),
        ("both.yaml", format!("{web}{}", web.replace("web", "db")), "`---`"),
        ("shop.yaml", web.replace("{name: web}", "{name: shop}").replace("true", "false"), "is paused"),
    ] {
        team.repository.write(&format!("fleet/{file}"), text);
        team.run(line).is_refused(&[file, said]);
        std::fs::remove_file(fleet.join(file)).unwrap();
    }
    team.run(line).writes(&["web"]);
}

#[test]
fn a_moved_manifest_goes_to_its_new_set_in_either_order_and_a_namesake_does_not_keep_it() {
    for team in Team::on_both("moved") {
        let admin = team.cluster.path("kubeconfig");
        let green = format!("apply -f green --prune --name green --kubeconfig {}", admin.display());
        for name in ["api", "db", "old", "web"] {
            team.release(name, "");
        }
        team.repository.write("namesake/db.yaml", manifest("Release", "db", ""));
        team.repository.write("green/.keep", "");
        team.merge().gives(0, &["4 created"]);
        let uid = team.get("Release", "web")["metadata"]["uid"].take();

        team.repository.git(&["mv", "fleet/web.yaml", "green/"]);
        team.repository.git(&["mv", "fleet/old.yaml", "old.yaml.off"]);
        team.remove("db");
        team.repository.commit("Hand over");
        team.run(&green).gives(ERROR, &["belongs to set"]);
        // The old team may only check out its own folder.
        team.repository.git(&["sparse-checkout", "set", "fleet"]);
        team.apply("--dry-run").gives(0, &["green/web.yaml still has"]).writes_nothing();
        team.apply("").gives(0, &["green/web.yaml still has", "db pruned", "1 pruned"]);
        team.repository.git(&["sparse-checkout", "disable"]);
        team.merge().writes(&[]).gives(0, &["web has left", "old has left"]);
        team.run(&green).gives(0, &["web adopted"]);
        assert_eq!(team.get("Release", "web")["metadata"]["uid"], uid);

        team.repository.git(&["rm", "old.yaml.off"]);
        team.merge().writes(&["old"]).omits("warning");
        assert_eq!(team.releases(), ["api", "web"]);
    }
}

#[test]
fn a_copy_from_an_earlier_commit_keeps_an_object_and_an_export_does_not() {
    let Some(team) = Team::new("copied") else { return };
    for name in ["api", "db", "web"] {
        team.release(name, "");
    }
    team.merge().gives(0, &["3 created"]);
    team.repository.write("green/web.yaml", manifest("Release", "web", "values: {team: green}"));
    team.repository.write("export.json", team.get("Release", "db").to_string());
    team.merge().writes(&[]);
    team.remove("db");
    team.remove("web");
    team.merge().gives(0, &["green/web.yaml still has", "db pruned", "1 pruned"]);
    assert_eq!(team.releases(), ["api", "web"]);
}

#[test]
fn a_mark_of_another_tool_keeps_an_object_until_it_is_removed() {
    let Some(team) = Team::new("marked") else { return };
    team.write("Target", "edge", TARGET);
    team.release("web", "");
    team.merge().gives(0, &[]);
    let mark = |value: &str| {
        team.patch("web", &format!("metadata: {{labels: {{kustomize.toolkit.fluxcd.io/prune: {value}}}}}"));
    };
    mark("disabled");
    team.remove("web");
    team.merge().gives(0, &["not pruned", "fluxcd.io/prune"]);
    assert_eq!(team.releases(), ["web"]);

    team.release("web", "");
    team.merge().gives(0, &["2 unchanged"]);
    let other = format!("--name other --kubeconfig {}", team.cluster.path("kubeconfig").display());
    team.apply(&other).gives(ERROR, &["web: it belongs to set"]);
    team.remove("web");
    team.merge().gives(0, &["not pruned"]);
    mark("null");
    team.apply("").gives(0, &["web pruned"]);
}
