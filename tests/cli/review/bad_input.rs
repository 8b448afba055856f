//! What `plan` refuses.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use serde_json::json;
use test_bed::Guarded;
use test_support::repository::{Repository, config_map};

use super::{Ran, chart, fleet, name, plan, plan_command, with_script};

/// Returns a repository with plain manifests, which have changed since the last commit.
fn edited() -> Option<Repository> {
    let repository = fleet()?;
    repository.write("app/map.yaml", config_map("web", "text: a"));
    name(&repository, "web", json!({}));
    repository.commit("Begin");
    repository.replace("app/map.yaml", "text: a", "text: b");
    Some(repository)
}

#[test]
fn a_commit_or_a_path_that_cannot_be_read_has_its_own_message() {
    let Some(repository) = edited() else { return };
    for (flags, part) in [
        ("--from-git origin/mian -f fleet", "git knows no commit origin/mian"),
        ("--from-git=--help -f fleet", "git knows no commit --help"),
        ("--from-git HEAD -f felet", "felet exists neither now nor at HEAD"),
        ("--from-git HEAD -f ..", "is not in a git checkout"),
        ("--from-git HEAD -f -", "standard input has no earlier state"),
        ("--from old -f fleet", "--from: old does not exist"),
        ("--from-git HEAD -f fleet --targets none.yaml", "--targets: none.yaml"),
        ("--from-git HEAD -f fleet --fail-on danger", "need --render"),
        ("--from-git HEAD -f fleet --fail-on unistall", "uninstall"),
    ] {
        assert_eq!(Ran::of(&mut plan_command(&repository, flags)).is(2, &[part]).printed, "");
    }
    let mut command = plan_command(&repository, "--from-git mian -f fleet -o markdown");
    assert!(Ran::of(&mut command).is(2, &[]).printed.starts_with("### Plan: failed"));

    repository.commit("Second");
    repository.git(&[
        "clone",
        "--quiet",
        "--depth=1",
        &format!("file://{}", repository.root.display()),
        "../shallow",
    ]);
    let mut command = plan_command(&repository, "--from-git HEAD~1 -R -f fleet");
    Ran::of(command.current_dir(repository.root.join("../shallow")))
        .is(2, &["this clone is shallow", "--unshallow"]);

    repository.write("fleet/broken.yaml", "apiVersion: solar.opendefense.cloud/v1alpha1\nkind: [");
    repository.commit("Break it");
    repository.output("rm", &["fleet/broken.yaml"]);
    plan(&repository, "--fail-on uninstall,hold")
        .is(0, &["HEAD cannot be built, so this plan starts from HEAD~1: fleet/broken.yaml: line"]);
    let alone = repository.git(&["commit-tree", "-m", "Alone", "HEAD^{tree}"]);
    Ran::of(&mut plan_command(&repository, &format!("--from-git {alone} -R -f fleet")))
        .is(2, &["in the earlier state, fleet/broken.yaml: line", "never applied"]);
}

#[test]
fn the_correction_of_a_repeated_key_is_compared_with_the_value_that_was_applied() {
    let Some(repository) = edited() else { return };
    let release = |values: &str| {
        let start = "apiVersion: solar.opendefense.cloud/v1alpha1\nkind: Release\nmetadata: {name: web, namespace: fleet}\nspec:\n";
        repository.write(
            "fleet/web.yaml",
            format!("{start}  chart: {{url: 'file://../app'}}\n  targetSelector: {{}}\n{values}"),
        );
    };
    release("  values: {lost: one}\n  values: {kept: two}\n");
    repository.commit("Repeat a key");
    let alone = repository.git(&["commit-tree", "-m", "Alone", "HEAD^{tree}"]);
    let flags = format!("--from-git {alone} -R -f fleet --fail-on doubt");
    Ran::of(&mut plan_command(&repository, &flags)).is(2, &["`values` is set twice"]);

    release("  values: {lost: one, kept: two}\n");
    Ran::of(&mut plan_command(&repository, &flags))
        .is(0, &["takes the last value of each repeated key: fleet/web.yaml: line 8", "lost"])
        .lacks("kept");
}

#[test]
fn what_the_api_server_would_refuse_is_an_error_with_the_file_and_the_field() {
    let Some(repository) = edited() else { return };
    for (more, field) in [
        (json!({ "uniqueName": "other" }), "uniqueName"),
        (json!({ "deletionPolicy": "keep" }), "deletionPolicy"),
        (json!({ "helm": { "releaseName": "a".repeat(60) } }), "releaseName"),
        (json!({ "valuesFromTarget": vec![json!({ "from": "name", "to": "a" }); 65] }), "valuesFromTarget"),
        (json!({ "targetNamespce": "a" }), "targetNamespce"),
    ] {
        name(&repository, "web", more);
        plan(&repository, "").is(2, &["fleet/web.yaml: ", field]);
    }
    name(&repository, "web", json!({}));
    repository.replace("fleet/targets/b.yaml", "labels", "lables");
    plan(&repository, "").is(2, &["fleet/targets/b.yaml: ", "the field metadata.lables is unknown"]);
    repository.replace("fleet/targets/a.yaml", "prod", "no label");
    plan(&repository, "").is(2, &["fleet/targets/a.yaml: the API server would refuse it", "metadata.labels"]);
}

#[test]
fn a_missing_helm_and_one_that_hangs_are_errors() {
    let Some(repository) = edited() else { return };
    let git = repository.output("sh", &["-c", "command -v git"]);
    repository.link("../bare/git", git.trim());
    let mut command = repository.command(env!("CARGO_BIN_EXE_solar-controller"));
    command.args(["plan", "--from-git", "HEAD", "-R", "-f", "fleet", "--render"]);
    Ran::of(command.env("PATH", repository.root.join("../bare")))
        .is(2, &["`helm` is not on the PATH"])
        .lacks("no object");

    let path = with_script(&repository, "helm", "exec tail -f /dev/null");
    Ran::of(command.env("PATH", path).arg("--timeout=3s"))
        .is(2, &["Helm has not finished within 3 s (--timeout)"]);
}

#[test]
fn an_interruption_leaves_no_files() {
    let Some(repository) = edited() else { return };
    chart(&repository, &config_map("web", ""));
    let (temporary, pipe) = (tempfile::tempdir().unwrap(), repository.outside.path().join("started"));
    repository.output("mkfifo", &[pipe.to_str().unwrap()]);
    let helm = test_bed::tool("helm").unwrap();
    let script = format!(
        "[ $1 = template ] || exec {} \"$@\"\necho >{}\nexec tail -f /dev/null",
        helm.display(),
        pipe.display()
    );
    repository.commit("Become a chart");
    name(&repository, "web", json!({ "values": { "a": 1 } }));
    let mut command = plan_command(&repository, "--from-git HEAD -R -f fleet --render");
    command
        .env("PATH", with_script(&repository, "helm", &script))
        .env("TMPDIR", temporary.path())
        .stderr(Stdio::null());
    let mut child = Guarded::spawn(&mut command);
    BufReader::new(std::fs::File::open(&pipe).unwrap()).lines().next().unwrap().unwrap();
    assert_ne!(temporary.path().read_dir().unwrap().count(), 0);
    repository.output("kill", &["-INT", &child.id().to_string()]);
    assert_eq!((child.wait().code(), temporary.path().read_dir().unwrap().count()), (Some(130), 0));
}
