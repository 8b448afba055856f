//! What `plan` makes of two states in files.

use serde_json::json;
use test_support::repository::{Repository, config_map, object, release};

use super::{Ran, chart, fleet, name, plan, plan_command, stages, target, with_script};

fn with_web(more: serde_json::Value) -> Option<Repository> {
    let repository = fleet()?;
    chart(&repository, &config_map("web", "text: a"));
    name(&repository, "web", more);
    repository.commit("Begin");
    Some(repository)
}

#[test]
fn only_a_release_without_stages_gets_a_note_about_them() {
    for (more, has_note) in [(json!({}), true), (json!({ "rollout": stages() }), false)] {
        let Some(repository) = fleet() else { return };
        chart(&repository, &config_map("web", "text: a"));
        repository.commit("Begin");
        name(&repository, "web", more);
        let said = plan_command(&repository, "--from-git HEAD -R -f fleet").output().unwrap().stderr;
        assert_eq!(
            crate::cli::text(&said).contains("Release without stages"),
            has_note,
            "{}",
            crate::cli::text(&said)
        );
    }
}

#[test]
fn a_folder_is_only_built_for_both_states_if_something_that_it_reads_has_changed() {
    let Some(repository) = fleet() else { return };
    repository.chart("library", "library", "");
    let dependency = "dependencies: [{ name: library, version: 1.0.0, repository: 'file://../library' }]";
    repository.chart("parent", "parent", dependency);
    repository.chart("alone", "alone", "");
    repository.write("base/kustomization.yaml", "resources: [map.yaml]\n");
    repository.write("base/map.yaml", config_map("base", "text: a"));
    repository.write("overlay/kustomization.yaml", "resources: [../base]");
    repository.write(
        "linked/kustomization.yaml",
        "configMapGenerator: [{ name: linked, files: [one.txt, two.txt, chosen.txt] }]",
    );
    repository.write("linked/one.txt", "one");
    repository.write("linked/two.txt", "two");
    repository.link("linked/chosen.txt", "one.txt");
    let folders = ["parent", "alone", "overlay", "linked"];
    for folder in folders {
        name(&repository, folder, json!({ "chart": { "url": format!("file://../{folder}") } }));
    }
    repository.commit("Begin");

    let log = repository.outside.path().join("calls");
    let [path, _] = ["helm", "kustomize"].map(|program| {
        let real = test_bed::tool(program).unwrap();
        let script = format!("echo {program} >>{}\nexec {} \"$@\"", log.display(), real.display());
        with_script(&repository, program, &script)
    });
    for (edit, upgraded, calls) in [
        ("true", "", [3, 2]),
        ("echo 'a: b' >alone/values.yaml", "alone", [4, 2]),
        ("echo '# more' >>library/templates/map.yaml", "parent", [5, 2]),
        ("echo 'immutable: true' >>base/map.yaml", "overlay", [3, 3]),
        ("echo 'namePrefix: new-' >>base/kustomization.yaml", "overlay", [3, 3]),
        ("ln -sf two.txt linked/chosen.txt", "linked", [3, 3]),
    ] {
        repository.output("sh", &["-c", edit]);
        repository.write("../calls", "");
        let ran = Ran::of(plan_command(&repository, "--from-git HEAD -R -f fleet").env("PATH", &path));
        ran.is(i32::from(!upgraded.is_empty()), &[]);
        for folder in folders {
            assert_eq!(ran.printed.contains(&format!("Upgrade {folder} ")), folder == upgraded, "{ran:?}");
        }
        let called = std::fs::read_to_string(&log).unwrap();
        assert_eq!(["helm", "kustomize"].map(|it| called.matches(it).count()), calls, "{edit}");
        repository.commit("Edit");
    }
}

#[test]
fn a_deleted_file_uninstalls_and_the_checkout_stays_as_it_is() {
    let Some(repository) = with_web(json!({ "maxUninstalls": 2 })) else { return };
    plan(&repository, "").is(0, &["No workload would change."]).lacks("warning");
    repository.output("rm", &["-r", "fleet/web.yaml", "app"]);
    let state = || repository.output("sh", &["-c", "find . -type f | sort | xargs sha256sum"]);
    let (before, temporary) = (state(), tempfile::tempdir().unwrap());
    let mut command = plan_command(&repository, "--from-git main -R -f fleet --render");
    Ran::of(command.env("TMPDIR", temporary.path())).is(
        1,
        &[
            "!!! UNINSTALL web (Release fleet/web) from 3 Targets, beyond maxUninstalls",
            "=== ConfigMap web is deleted",
        ],
    );
    assert_eq!((state(), temporary.path().read_dir().unwrap().count()), (before, 0));

    // Also if -f names the file itself, or from another folder.
    let mut command = plan_command(&repository, "--from-git HEAD -f web.yaml -f targets -f registry.yaml");
    Ran::of(command.current_dir(repository.root.join("fleet"))).is(1, &["3 to UNINSTALL"]);
}

#[test]
fn fail_on_only_fails_for_the_named_findings() {
    let Some(repository) = with_web(
        json!({ "rollout": stages(), "valuesFromTarget": [{ "from": "userdata.site", "to": "site" }] }),
    ) else {
        return;
    };
    let codes = || {
        let findings = ["change", "uninstall", "hold", "bypass", "doubt", "error"];
        let failing =
            findings.into_iter().filter(|it| plan(&repository, &format!("--fail-on {it}")).code == Some(1));
        let failing = failing.collect::<Vec<_>>().join(" ");
        repository.git(&["checkout", "--quiet", "."]);
        failing
    };
    assert_eq!(codes(), "");
    repository.replace("app/templates/map.yaml", "text: a", "text: b");
    assert_eq!(codes(), "change");
    repository.output("rm", &["fleet/web.yaml"]);
    plan(&repository, "--fail-on hold,uninstall").is(1, &["because of --fail-on uninstall."]);
    assert_eq!(codes(), "change uninstall");
    repository.write("fleet/targets/a.yaml", target("a", json!({ "ring": "prod" }), json!({})));
    assert_eq!(codes(), "change hold");
    repository.replace("fleet/targets/a.yaml", r#""site":"a""#, r#""site":"moved""#);
    plan(&repository, "").is(1, &["on 1 Target, in stage 2, rest"]);
    assert_eq!(codes(), "change");
    repository.replace("fleet/targets/canary.yaml", r#""ring":"canary""#, r#""ring":"canry""#);
    assert_eq!(codes(), "bypass");
}

#[test]
fn the_earlier_state_counts_as_installed_for_the_rules_of_the_controller() {
    let prod = json!({ "matchLabels": { "ring": "prod" } });
    let Some(repository) = with_web(json!({ "targetSelector": prod, "rollout": stages() })) else { return };
    let tried = |path: &str, old: &str, new: &str| {
        repository.replace(path, old, new);
        let ran = plan(&repository, "");
        repository.git(&["checkout", "--quiet", "."]);
        ran
    };
    tried("app/templates/map.yaml", "text: a", "text: b").is(1, &["on 2 Targets, in stage 2, rest"]);
    tried("fleet/web.yaml", r#""prod""#, r#""canary""#).is(1, &["3 Targets: 2 to UNINSTALL, 1 to install"]);
    tried("fleet/web.yaml", r#""prod""#, r#""prdo""#).is(0, &["selects no Target any more"]);
    tried("fleet/web.yaml", &format!(r#""targetSelector":{prod}"#), r#""priority":1"#)
        .is(1, &["2 to UNINSTALL"]);
    tried("fleet/web.yaml", r#""targetNamespace":"web""#, r#""targetNamespace":"other""#)
        .is(1, &["Hold Release fleet/web on 2 Targets"]);
    tried("fleet/targets/a.yaml", "prod", "other").is(1, &["1 Target: 1 to UNINSTALL"]);
    tried("fleet/web.yaml", r#""name":"web""#, r#""name":"shop""#)
        .is(1, &["2 to UNINSTALL, 2 to install", "add `uniqueName: web`"]);
    tried("fleet/targets/a.yaml", r#""name":"a""#, r#""name":"c""#)
        .is(1, &["The Target is deleted", "1 to install"]);

    repository.replace("fleet/targets/a.yaml", r#""spec":{"#, r#""spec":{"formerNames":["a"],"#);
    tried("fleet/targets/a.yaml", r#""name":"a""#, r#""name":"c""#).is(0, &["No workload would change"]);
    repository.replace("fleet/web.yaml", r#""spec":{"#, r#""spec":{"uniqueName":"web","#);
    tried("fleet/web.yaml", r#""name":"web""#, r#""name":"shop""#)
        .is(1, &["2 to upgrade"])
        .lacks("UNINSTALL");
}

#[test]
fn profiles_and_bindings_in_files_bind_and_unbind() {
    let Some(repository) = with_web(json!({ "targetSelector": null })) else { return };
    let web = json!({ "name": "web" });
    let profile = json!({ "releaseRef": web, "targetSelector": { "matchLabels": { "ring": "prod" } } });
    repository.write("fleet/profile.yaml", object("Profile", "prod", profile));
    repository.write(
        "fleet/binding.yaml",
        object("ReleaseBinding", "one", json!({ "releaseRef": web, "targetRef": { "name": "canary" } })),
    );
    plan(&repository, "").is(1, &["3 to install"]);
    repository.commit("Bind");
    for (file, expected) in [
        ("profile", "2 to UNINSTALL"),
        ("binding", "1 to UNINSTALL"),
        ("web", "Hold Release fleet/web on 3 Targets"),
    ] {
        repository.output("rm", &[&format!("fleet/{file}.yaml")]);
        plan(&repository, "").is(1, &[expected]);
        repository.git(&["checkout", "--quiet", "."]);
    }
    repository.replace("fleet/profile.yaml", r#""ring":"prod""#, r#""ring":"canary""#);
    plan(&repository, "").is(1, &["2 to UNINSTALL"]);
}

#[test]
fn targets_come_from_a_file_and_without_any_nothing_is_called_unchanged() {
    let Some(repository) = Repository::example() else { return };
    repository.output("mv", &["fleet/targets", "fleet/platform", ".."]);
    repository.commit("Leave out the Targets");
    repository.output("rm", &["fleet/policies.yaml"]);
    plan(&repository, "--fail-on uninstall").is(2, &["no Target", "--targets"]).lacks("No workload");
    plan(&repository, "--targets ../targets --targets ../platform")
        .is(1, &["UNINSTALL policies (Release fleet/policies) from 3 Targets"]);

    // Without its Registry, and with what the server adds.
    let mut live: serde_json::Value =
        serde_json::from_str(&target("lab", json!({}), json!({ "site": "x" }))).unwrap();
    live["metadata"]["resourceVersion"] = "7".into();
    live["status"] = json!({ "chartURL": "oci://registry.example/a:1" });
    repository
        .write("../live.yaml", json!({ "apiVersion": "v1", "kind": "List", "items": [live] }).to_string());
    plan(&repository, "--targets ../live.yaml")
        .is(1, &["1 to UNINSTALL", "assumed to exist: Registry fleet/charts"]);

    repository.replace("../live.yaml", r#""namespace":"fleet""#, r#""namespace":"elsewhere""#);
    plan(&repository, "--targets ../live.yaml --fail-on uninstall")
        .is(1, &["Release fleet/policies is deleted, but it is bound to no Target"]);
}

#[test]
fn a_version_that_the_files_lack_is_never_shown_as_unchanged() {
    let Some(repository) = fleet() else { return };
    let web = |version: &str| {
        release("web", json!({ "componentVersionRef": { "name": version }, "targetSelector": {} }))
    };
    repository.write("fleet/web.yaml", web("web-1"));
    repository.commit("Begin");
    repository.write("fleet/web.yaml", web("web-2"));
    plan(&repository, "--render")
        .is(1, &["3 to upgrade", "NOT RENDERED", "ComponentVersion web-2 is not known"]);
    plan(&repository, "--render --fail-on doubt").is(1, &[]);
}

#[test]
fn an_earlier_copy_may_lie_anywhere_and_a_first_commit_installs_everything() {
    let Some(repository) = fleet() else { return };
    repository.git(&["commit", "--quiet", "--allow-empty", "--message", "Empty"]);
    chart(&repository, &config_map("web", "text: a"));
    name(&repository, "web", json!({}));
    plan(&repository, "").is(1, &["3 to install"]);

    let old = repository.outside.path().join("old");
    repository.output("sh", &["-c", "mkdir ../old && cp -R fleet app ../old"]);
    repository.replace("app/templates/map.yaml", "text: a", "text: b");
    let flags = format!("--from {}/fleet -R -f fleet --render -o json", old.display());
    assert_eq!(
        Ran::of(&mut plan_command(&repository, &flags)).groups(),
        ["a, b, canary: change ConfigMap web"]
    );
}

#[test]
fn a_kustomization_that_lists_releases_is_built_and_other_files_are_left_out() {
    let Some(repository) = fleet() else { return };
    chart(&repository, &config_map("web", "text: '{{ .Values.text }}'"));
    repository.write(
        "fleet/apps/base/web.yaml",
        release("web", json!({ "chart": { "url": "file://../../../app" }, "targetSelector": {} })),
    );
    repository.write("fleet/apps/base/kustomization.yaml", "resources: [web.yaml]");
    repository.write("fleet/apps/patch.yaml", release("web", json!({ "values": { "text": "patched" } })));
    repository.write("fleet/apps/kustomization.yaml", "resources: [base]\npatches: [{path: patch.yaml}]");
    repository.write("fleet/renovate.json", r#"{"extends": []}"#);
    repository.write("fleet/README.md", "# Fleet");
    repository.commit("Begin");

    repository.replace("fleet/apps/patch.yaml", "patched", "again");
    plan(&repository, "--render").is(1, &["-  text: patched", "+  text: again"]).lacks("warning");
    repository.write("fleet/apps/base/kustomization.yaml", "resources: []");
    repository.write("fleet/apps/kustomization.yaml", "resources: [base, ../registry.yaml]");
    plan(&repository, "").is(
        0,
        &["fleet/apps/base/web.yaml is left out", "because fleet/apps/base/web.yaml still has its manifest"],
    );
    repository.output("rm", &["fleet/apps/base/web.yaml", "fleet/apps/patch.yaml"]);
    plan(&repository, "").is(1, &["3 to UNINSTALL"]);
}

#[test]
fn the_earlier_commit_of_a_submodule_is_read_and_a_branch_that_is_behind_gets_a_warning() {
    let (Some(repository), Some(inner)) = (fleet(), Repository::new()) else { return };
    inner.write("map.yaml", config_map("web", "text: a"));
    inner.commit("Begin");
    repository.git(&[
        "-c",
        "protocol.file.allow=always",
        "submodule",
        "add",
        "--quiet",
        inner.root.to_str().unwrap(),
        "app",
    ]);
    name(&repository, "web", json!({}));
    repository.commit("Begin");
    repository.replace("app/map.yaml", "text: a", "text: b");
    plan(&repository, "--render").is(1, &["-  text: a", "+  text: b"]).lacks("has commits");

    let later = repository.commit("Later");
    repository.git(&["reset", "--quiet", "HEAD~"]);
    Ran::of(&mut plan_command(&repository, &format!("--from-git {later} -R -f fleet")))
        .is(1, &["has commits that this checkout lacks"]);

    repository.git(&["mv", "app", "moved"]);
    repository.replace("fleet/web.yaml", "../app", "../moved");
    plan(&repository, "--render").is(1, &["-  text: a", "+  text: b"]);
    repository.git(&["rm", "--quiet", "--force", "moved", "fleet/web.yaml"]);
    plan(&repository, "--render").is(1, &["ConfigMap web is deleted"]);
}

#[test]
fn a_displaced_release_and_a_label_without_a_value_get_a_warning_when_they_are_new() {
    let Some(repository) = fleet() else { return };
    let add = |release: &str, mut more: serde_json::Value| {
        more["chart"] = json!({ "url": "oci://registry.example/charts/proxy", "version": "1.0.0" });
        name(&repository, release, more);
    };
    add("blog", json!({ "targetSelector": { "matchLabels": { "ring": "prod" } } }));
    repository.commit("Begin");
    let run = || plan(&repository, "--fail-on error");
    for more in [
        json!({ "uniqueName": "wiki" }),
        json!({ "uniqueName": "proxy" }),
        json!({ "priority": 1, "targetNamespace": "blog" }),
    ] {
        add("wiki", more);
        run().is(0, &[]).lacks("displaces").lacks("matchLabels");
    }
    add("wiki", json!({ "targetSelector": { "matchLabels": {} } }));
    run().is(
        0,
        &[
            "Release fleet/blog displaces Release fleet/wiki on fleet/a, fleet/b",
            "fleet/wiki has an empty matchLabels",
        ],
    );
    repository.commit("Add the wiki");
    run().is(0, &[]).lacks("warning");
}

#[test]
fn an_edit_whose_effect_lies_outside_the_files_is_a_doubt() {
    let Some(repository) = with_web(json!({})) else { return };
    let other = json!({ "name": "other" });
    repository.write(
        "fleet/profile.yaml",
        object("Profile", "p", json!({ "releaseRef": other, "targetSelector": {} })),
    );
    repository.write(
        "fleet/binding.yaml",
        object("ReleaseBinding", "b", json!({ "releaseRef": { "name": "web" }, "targetRef": other })),
    );
    let group = "solar.opendefense.cloud";
    let grant = json!({ "from": [{ "group": group, "kind": "Profile", "namespace": "bakery" }], "to": [{ "group": group, "kind": "Target" }] });
    repository.write("fleet/grant.yaml", object("ReferenceGrant", "bakery", grant));
    repository.write("more/web.yaml", release("more", json!({ "componentVersionRef": other })));
    repository.commit("Add more");
    for (edit, part) in [
        ("rm fleet/profile.yaml", "the files lack its Release fleet/other"),
        ("rm fleet/binding.yaml", "the files lack its Target fleet/other"),
        ("sed -i s/prod/test/ fleet/targets/a.yaml", "no Release of namespace bakery"),
        ("rm more/web.yaml", "outside the paths of -f, so the plan does not see that: more/web.yaml"),
    ] {
        repository.output("sh", &["-c", edit]);
        plan(&repository, "--fail-on doubt").is(1, &[part]);
        repository.git(&["checkout", "--quiet", "."]);
    }
}

#[test]
fn a_kustomization_decides_about_its_folders_unless_they_are_named() {
    let Some(repository) = fleet() else { return };
    chart(&repository, &config_map("web", ""));
    repository.write("fleet/kustomization.yaml", "resources: [registry.yaml, targets/a.yaml]");
    repository.commit("Begin");
    repository.write(
        "fleet/team/web.yaml",
        release("web", json!({ "chart": { "url": "file://../../app" }, "targetSelector": {} })),
    );
    plan(&repository, "").is(0, &["fleet/team/web.yaml is left out"]);
    plan(&repository, "-f fleet/team/web.yaml").is(1, &["1 to install"]);
    repository.write("fleet/team/kustomization.yaml", "resources: [web.yaml]");
    plan(&repository, "").is(0, &["fleet/team/web.yaml is left out"]);
    plan(&repository, "-f fleet/team").is(1, &["1 to install"]);
}

#[test]
fn a_pipeline_stops_for_a_deleted_namespace_and_an_unserved_chart_but_not_for_a_suspended_target() {
    let Some(repository) = with_web(json!({})) else { return };
    repository.write("fleet/namespace.yaml", "apiVersion: v1\nkind: Namespace\nmetadata: {name: fleet}");
    repository
        .write("fleet/secret.yaml", "apiVersion: v1\nkind: Secret\nmetadata: {name: push, namespace: fleet}");
    let suspended = r#""metadata":{"annotations":{"solar.opendefense.cloud/suspend":"true"},"#;
    repository.replace("fleet/targets/a.yaml", r#""metadata":{"#, suspended);
    repository.commit("Add more");
    let unserved = release(
        "new",
        json!({ "chart": { "url": "oci://other.example/new", "version": "1.0.0" }, "targetSelector": {} }),
    );
    for (edit, code, part) in [
        ("rm fleet/namespace.yaml", 1, "Namespace fleet is deleted from the management cluster"),
        ("rm fleet/secret.yaml", 0, "Secret fleet/push is deleted"),
        (
            "sed -i s/text/word/ app/templates/map.yaml",
            0,
            "No new chart for 1 Target: The Target is suspended",
        ),
        (&format!("echo '{unserved}' >fleet/new.yaml"), 1, "create one with the hostname other.example"),
    ] {
        repository.output("sh", &["-c", edit]);
        plan(&repository, "--fail-on uninstall,hold").is(code, &[part]);
        repository.git(&["checkout", "--quiet", "."]);
    }
}

#[test]
fn another_address_of_the_charts_is_a_danger_but_another_name_of_their_registry_is_not() {
    let Some(repository) = fleet() else { return };
    repository.write("app/map.yaml", config_map("settings", "a: b"));
    name(&repository, "web", json!({}));
    repository.commit("Begin");
    repository.replace("fleet/registry.yaml", "registry.example", "new.example");
    plan(&repository, "--render --fail-on danger")
        .is(1, &["DANGER", "oci://registry.example/", "--allow-move"]);
    assert_eq!(plan(&repository, "-o json").json()["dangers"].as_array().map(Vec::len), Some(1));

    repository.replace("fleet/registry.yaml", "new.example", "registry.example");
    for file in ["registry", "targets/canary", "targets/a", "targets/b"] {
        repository.replace(&format!("fleet/{file}.yaml"), "\"charts\"", "\"renamed\"");
    }
    plan(&repository, "--render --fail-on danger").is(0, &[]).lacks("DANGER");
}

#[test]
fn a_label_that_is_renamed_together_with_its_override_passes_the_gate() {
    let overrides =
        json!([{ "targetSelector": { "matchLabels": { "ring": "prod" } }, "values": { "db": "orders" } }]);
    let Some(repository) = with_web(json!({ "rollout": stages(), "overrides": overrides })) else { return };
    repository.replace("fleet/web.yaml", r#""ring":"prod""#, r#""tier":"prod""#);
    for name in ["a", "b"] {
        let labels = json!({ "tier": "prod" });
        repository.write(&format!("fleet/targets/{name}.yaml"), target(name, labels, json!({})));
    }
    plan(&repository, "--render --fail-on uninstall,hold,bypass,danger,doubt")
        .is(0, &["No workload would change."])
        .lacks("no earlier stage tries");
}

#[test]
fn a_deleted_release_with_a_mark_against_pruning_stays() {
    let Some(repository) = with_web(json!({})) else { return };
    let marked = r#""metadata":{"annotations":{"kustomize.toolkit.fluxcd.io/prune":"disabled"},"#;
    repository.replace("fleet/web.yaml", r#""metadata":{"#, marked);
    repository.commit("Mark");
    repository.output("rm", &["fleet/web.yaml"]);
    plan(&repository, "").is(0, &["`apply` does not prune it"]);
}

#[test]
fn the_committed_output_of_build_hides_no_uninstall() {
    let Some(repository) = with_web(json!({})) else { return };
    let built = "# Written by `solar-controller build`. Edit its sources instead.\n\
                 apiVersion: solar.opendefense.cloud/v1alpha1\nkind: Release\nmetadata: {name: web, namespace: fleet}\n";
    repository.write("rendered/fleet_release_web.yaml", built);
    repository.commit("Build");
    for edit in ["mkdir archive && git mv fleet/web.yaml archive", "git rm -f archive/web.yaml"] {
        repository.output("sh", &["-c", edit]);
        plan(&repository, "--fail-on uninstall").is(1, &["3 to UNINSTALL"]);
    }
}

#[test]
fn a_release_whose_manifest_moves_out_of_the_paths_stays() {
    let Some(repository) = with_web(json!({})) else { return };
    let run = || plan(&repository, "--fail-on uninstall");
    // A job may have left such a file in the checkout.
    repository.output("sh", &["-c", "mkdir team && mv fleet/web.yaml team"]);
    run().is(1, &["3 to UNINSTALL"]);
    repository.git(&["add", "."]);
    run().is(0, &["`apply` does not prune it, because team/web.yaml still has its manifest"]);
    repository.replace("team/web.yaml", r#""name":"web""#, r#""name":"shop""#);
    run().is(1, &["3 to UNINSTALL"]);
}

#[test]
fn a_manifest_that_becomes_a_template_spares_its_release_as_in_apply() {
    let Some(repository) = with_web(json!({})) else { return };
    repository.write("team/web.yaml", "kind: Release\nmetadata:\n  name: web\n{{ toYaml .Values.spec }} [\n");
    repository.output("rm", &["fleet/web.yaml"]);
    repository.commit("Move it");
    Ran::of(&mut plan_command(&repository, "--from-git HEAD^1 -R -f fleet --fail-on uninstall,doubt"))
        .is(0, &["because team/web.yaml still has its manifest"]);
}

#[test]
fn a_deleted_release_stays_while_another_file_of_the_commit_has_its_manifest() {
    for (namespace, code, expected) in [
        (json!("fleet"), 0, "because old/web.yaml still has its manifest"),
        (json!("team"), 1, "3 to UNINSTALL"),
        (json!(null), 1, "3 to UNINSTALL"),
    ] {
        let Some(repository) = with_web(json!({})) else { return };
        let metadata = json!({ "name": "web", "namespace": namespace });
        let copy = json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Release", "metadata": metadata });
        repository.write("old/web.yaml", copy.to_string());
        repository.commit("Keep a copy");
        repository.git(&["rm", "--quiet", "fleet/web.yaml"]);
        plan(&repository, "--fail-on uninstall").is(code, &[expected]);
    }
}

#[test]
fn the_deletion_of_a_manifest_for_which_apply_has_spared_its_object_is_a_doubt() {
    for (leave, file) in [
        ("mv web.yaml web.yaml.off", "web.yaml.off"),
        ("echo 'resources: [registry.yaml, targets/a.yaml]' > kustomization.yaml", "web.yaml"),
    ] {
        let Some(repository) = with_web(json!({})) else { return };
        repository.output("sh", &["-c", &format!("cd fleet && {leave}")]);
        repository.commit("Stop reading it");
        plan(&repository, "--fail-on doubt").is(0, &[]);
        repository.git(&["rm", "--quiet", &format!("fleet/{file}")]);
        plan(&repository, "--fail-on doubt").is(1, &["loses the manifest of Release web"]);
    }
}

#[test]
fn a_number_in_a_patch_for_userdata_must_print_as_it_is_written() {
    let Some(repository) = fleet() else { return };
    repository.write("fleet/sites/bonn.yaml", super::target("bonn", json!({}), json!({ "store": 1 })));
    let merge = "{apiVersion: solar.opendefense.cloud/v1alpha1, kind: Target, metadata: {name: bonn}, \
                 spec: {userdata: {store: 0123}}}";
    let operation = "- {op: add, path: /spec/userdata/store, value: 0123}";
    for (field, source, text) in [
        ("patches", "patch", merge),
        ("patches", "patch", operation),
        ("patches", "path", operation),
        ("patchesJson6902", "path", operation),
    ] {
        let write = |text: &str| {
            let target = json!({ "group": "solar.opendefense.cloud", "version": "v1alpha1", "kind": "Target", "name": "bonn" });
            let patch =
                json!({ "target": target, source: if source == "path" { "patch.yaml" } else { text } });
            let kustomization = json!({ "resources": ["bonn.yaml"], field: [patch] });
            repository.write("fleet/sites/kustomization.yaml", kustomization.to_string());
            if source == "path" {
                repository.write("fleet/sites/patch.yaml", text);
            }
        };
        write(text);
        repository.commit("Add the store");
        plan(&repository, "").is(2, &["fleet/sites/kustomization.yaml", "put it in quotes"]);
        write(&text.replace("0123", "'0123'"));
        plan(&repository, "--fail-on error").is(0, &[]);
    }
}
