//! Bad input gets an error with its file and its field, and nothing is printed.

use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use test_bed::{Guarded, wait_until};
use test_support::repository::{Repository, config_map, object, release};

use crate::cli::text;

pub(super) const POINTER: &str = "version https://git-lfs.github.com/spec/v1\noid sha256:00\nsize 1\n";

/// Nothing listens at this registry, so an error about the input shows that no push was tried.
fn build(repository: &Repository) -> Command {
    let mut command = repository.command(env!("CARGO_BIN_EXE_solar-controller"));
    command.args(["build", "-R", "-f", "fleet", "--plain-http", "--push"]);
    command.arg(format!("oci://127.0.0.1:{}/a", test_bed::free_port()));
    command
}

fn errors(command: &mut Command) -> String {
    let ran = command.output().unwrap();
    assert_eq!((ran.status.code(), text(&ran.stdout)), (Some(1), String::new()), "{}", text(&ran.stderr));
    text(&ran.stderr)
}

fn folder(name: &str) -> Value {
    json!({ "chart": { "url": format!("file://../{name}") } })
}

/// Returns text that does not compress.
pub(super) fn noise(bytes: usize) -> String {
    let mut rng = fastrand::Rng::with_seed(1);
    (0..bytes).map(|_| rng.alphanumeric()).collect()
}

#[test]
fn one_run_finds_all_errors_and_each_names_its_file_and_its_cause() {
    let Some(repository) = Repository::new() else { return };
    let secret = repository.outside.path().join("secret.yaml");
    std::fs::write(&secret, config_map("sesame", "")).unwrap();
    let encrypted = "a: ENC[AES256_GCM,data:sesame]\nsops:\n  mac: ENC[AES256_GCM,data:b]\n";
    let joined = "kind: A\nmetadata: {name: a}\nkind: A\nmetadata: {name: b}\n";
    let crd = |note: u8| {
        format!("{{apiVersion: a/v1, kind: CustomResourceDefinition, metadata: {{name: a.b}}, spec: {note}}}")
    };
    for (path, content) in [
        (".gitignore", "/ignored/\n".to_owned()),
        ("good/a.yaml", config_map("a", "")),
        ("empty/README.md", String::new()),
        ("twice/a.yaml", config_map("a", "")),
        ("twice/b.yaml", config_map("a", "")),
        ("syntax/a.yaml", "a: [sesame".to_owned()),
        ("kindless/a.yaml", "a: sesame".to_owned()),
        ("nameless/a.yaml", "{apiVersion: v1, kind: Pod, metadata: {generateName: a-}}".to_owned()),
        ("nested/base/kustomization.yaml", "resources: []".to_owned()),
        ("ignored/a.yaml", config_map("a", "")),
        ("sops/a.yaml", encrypted.to_owned()),
        ("sops-env/kustomization.yaml", "secretGenerator: [{name: a, envs: [a.env]}]".to_owned()),
        ("sops-env/a.env", "a=sesame\nsops_mac=ENC[AES256_GCM,data:b]\n".to_owned()),
        ("above/kustomization.yaml", "resources: [../../secret.yaml]".to_owned()),
        (
            "absolute/kustomization.yaml",
            format!("configMapGenerator: [{{name: a, files: ['a={}']}}]", secret.display()),
        ),
        ("of-git/kustomization.yaml", "configMapGenerator: [{name: a, files: [../.git/config]}]".to_owned()),
        ("plugin/kustomization.yaml", "resources: [../good/a.yaml]\ntransformers: [patch.yaml]".to_owned()),
        (
            "plugin/patch.yaml",
            "{apiVersion: builtin, kind: PatchTransformer, metadata: {name: a}, path: ../../secret.yaml}"
                .to_owned(),
        ),
        ("inflated/kustomization.yaml", "helmCharts: [{name: a}]".to_owned()),
        ("refused/kustomization.yaml", "resourcez: []".to_owned()),
        ("crds/one/a.yaml", crd(1)),
        ("crds/two/a.yaml", crd(2)),
        ("large/a.yaml", config_map("a", &format!("a: x{}", noise(700_000)))),
        ("large-chart/data.txt", noise(1_300_000)),
        ("sops-chart/secrets.yaml", encrypted.to_owned()),
        ("unnamed/Chart.yaml", "apiVersion: v2\nversion: 1.0.0".to_owned()),
        ("bare/Chart.yaml", "apiVersion: v2\nname: bare\nversion: 1.0.0".to_owned()),
        ("bare/templates/_helpers.tpl", String::new()),
        ("literal/kustomization.yaml", "secretGenerator: [{name: a, literals: ['a:sesame']}]".to_owned()),
        ("written/a.yaml", "# Written by `solar-controller build`. Edit its sources instead.\n".to_owned()),
        ("lfs/a.yaml", POINTER.to_owned()),
        ("lfs.yaml", POINTER.to_owned()),
        ("lfs-chart/logo.png", POINTER.to_owned()),
        ("locked/kustomization.yaml", "secretGenerator: [{name: a, files: [a.key]}]".to_owned()),
        ("locked/a.key", "\0GITCRYPT\0sesame".to_owned()),
        ("joined/a.yaml", joined.to_owned()),
        ("joined-patch/kustomization.yaml", "patches: [{path: ../joined/a.yaml}]".to_owned()),
        ("joined-chart/crds/a.yaml", joined.to_owned()),
        ("form/a.yaml", config_map("a", "a: '${sesame'")),
        ("fleet/broken.yaml", "a: [".to_owned()),
    ] {
        repository.write(path, content);
    }
    for (name, more) in [
        ("lfs-chart", ""),
        ("joined-chart", ""),
        ("large-chart", ""),
        ("sops-chart", ""),
        ("linked-chart", ""),
        ("library", "type: library"),
    ] {
        repository.chart(name, name, more);
    }
    repository.chart(
        "circle",
        "circle",
        "dependencies: [{name: circle, version: 1.0.0, repository: 'file://.'}]",
    );
    let entries = ["1.0.0", "2.0.0"].map(|version| {
        repository.write(&format!("versions/charts/db-{version}.tgz"), "");
        json!({ "name": "db", "version": version })
    });
    repository.chart("versions", "versions", &format!("dependencies: {}", json!(entries)));
    repository.link("linked/a.yaml", &secret);
    repository.link("linked-chart/templates/a.yaml", &secret);
    repository.link("loop/again", "../loop");

    let of_folders = [
        ("missing", "spec.chart.url: missing does not exist"),
        ("empty", "empty has no objects"),
        ("twice", "twice/b.yaml: ConfigMap a is also in twice/a.yaml"),
        ("syntax", "syntax/a.yaml: line "),
        ("kindless", "kindless/a.yaml: a document has no apiVersion"),
        ("nameless", "nameless/a.yaml: a Pod has no metadata.name"),
        ("nested", "nested/base/kustomization.yaml lies in a folder of plain manifests"),
        ("ignored", "git ignores ignored"),
        ("sops", "sops/a.yaml: a is encrypted with SOPS"),
        ("sops-env", "secretGenerator: sops-env/a.env: it is encrypted with SOPS"),
        ("sops-chart", "sops-chart/secrets.yaml: it is encrypted with SOPS"),
        ("linked", "linked/a.yaml is a link that leads outside the root"),
        ("linked-chart", "linked-chart/templates/a.yaml is a link that leads outside the root"),
        ("loop", "loop/again is a link to a folder that contains it"),
        ("above", "lies outside the root"),
        ("absolute", "lies outside the root"),
        ("plugin", "lies outside the root"),
        ("of-git", "git ignores .git/config"),
        ("inflated", "helmCharts needs a plugin"),
        ("refused", "refused: `kustomize` has failed: "),
        ("large", "its Secret only has room for"),
        ("large-chart", "its Secret only has room for"),
        ("lfs", "lfs/a.yaml: it is a pointer of Git LFS"),
        ("lfs-chart", "lfs-chart/logo.png: it is a pointer of Git LFS"),
        ("locked", "locked/a.key: it is encrypted with git-crypt"),
        ("joined", "joined/a.yaml: line 4"),
        ("joined-patch", "joined/a.yaml: line 4"),
        ("joined-chart", "joined-chart/crds/a.yaml: line 4"),
        ("versions", "db in the versions 1.0.0 and 2.0.0"),
        ("bare", "bare has no templates"),
        ("literal", "write each as KEY=VALUE"),
        ("written", "written/a.yaml: `build` has written it"),
        ("library", "is a library chart"),
        ("circle", "depends on itself"),
        ("unnamed", "unnamed: `helm` has failed: "),
    ];
    let with = |field: &str, value: Value| {
        let mut spec = folder("good");
        spec[field] = value;
        spec
    };
    let variants = |folder: &str, pattern: &str| json!({ "chart": { "url": format!("file://../{folder}"), "variants": pattern } });
    let form = |field: &str, value: Value| json!({ "chart": { "url": "file://../form", field: value } });
    let of_fields = [
        ("form", form("variableSyntax", json!("Flux")), "form/a.yaml: ConfigMap a: `${` begins no"),
        ("bash", form("variableSyntax", json!("Bash")), "must be Plain or Flux"),
        ("lists", form("ignoreFiles", json!([".ignore"])), "ignoreFiles must be a list with"),
        ("map", form("variants", json!({ "a": "x", "b": null })), "a: form/x does not exist; b: it must be"),
        ("lfs-values", with("valuesFiles", json!(["../lfs.yaml"])), "lfs.yaml: it is a pointer"),
        ("crds", variants("crds", "*"), "the variants one and two differ in the CRD a.b"),
        ("no-variant", variants("good", "x*"), "spec.chart.variants: no folder in good matches x*"),
        ("chart-variants", variants("library", "*"), "spec.chart.variants is for manifests"),
        (
            "versioned",
            with("chart", json!({ "url": "file://../good", "version": "1" })),
            "spec.chart.version does not apply",
        ),
        ("file", folder("good/a.yaml"), "good/a.yaml is a file"),
        (
            "no-values",
            with("valuesFiles", json!(["no.yaml"])),
            "spec.valuesFiles[0]: fleet/no.yaml does not exist",
        ),
        ("one-file", with("valuesFiles", json!("a.yaml")), "spec.valuesFiles must be a list"),
        (
            "far-values",
            with(
                "overrides",
                json!([{ "targetSelector": { "matchLabels": { "a": "b" } }, "valuesFiles": [secret] }]),
            ),
            "spec.overrides[0].valuesFiles[0]: ",
        ),
        (
            "sops-values",
            with("valuesFiles", json!(["../sops-chart/secrets.yaml"])),
            "spec.valuesFiles[0]: sops-chart/secrets.yaml: it is encrypted",
        ),
        ("misspelt", with("valueFiles", json!([])), "the field spec.valueFiles is unknown"),
        (
            "format",
            with("valuesFromTarget", json!([{ "format": "{nam}", "to": "a" }])),
            "spec.valuesFromTarget[0].format",
        ),
        ("float", with("values", json!({ "variables": { "TAG": 1.1 } })), "variables.TAG must be text"),
        ("a.b", folder("good"), "set spec.uniqueName"),
    ];
    let cases: Vec<_> =
        of_folders.into_iter().map(|(name, part)| (name, folder(name), part)).chain(of_fields).collect();
    for (name, spec, _) in &cases {
        repository.write(&format!("fleet/{name}.yaml"), release(name, spec.clone()));
    }
    let said = errors(&mut build(&repository));
    for (name, _, part) in &cases {
        let start = format!("error: fleet/{name}.yaml: Release fleet/{name}: ");
        assert!(said.lines().any(|line| line.starts_with(&start) && line.contains(part)), "{name}: {said}");
    }
    assert!(said.contains("error: fleet/broken.yaml: line ") && !said.contains("sesame"), "{said}");
    assert_eq!(said.matches("error: ").count(), cases.len() + 1, "{said}");
}

#[test]
fn an_object_for_the_management_cluster_is_never_left_out_in_silence() {
    for (path, content, part) in [
        (
            "fleet/app/own.yaml",
            release("own", folder("app")) + "\n---\n" + &config_map("b", ""),
            "could be meant for either cluster",
        ),
        ("fleet/app/target.yaml", object("Target", "edge", json!({})), "a Release delivers fleet/app"),
        ("fleet/other/release.yaml", release("other", folder("other")) + "]", "is neither YAML nor JSON"),
        (
            "fleet/prod/kustomization.yaml",
            "resources: [../../bse]".to_owned(),
            "it may list Releases, but cannot be built",
        ),
        (
            "fleet/prod/kustomization.yaml",
            "resource: [a.yaml]".to_owned(),
            "it may list Releases, but cannot be built",
        ),
        ("fleet/array.yaml", format!("[{}]", release("a", json!({}))), "no apiVersion or no kind"),
        ("fleet/cut.yaml", "metadata: {name: a}\nspec: {}".to_owned(), "no apiVersion or no kind"),
        (
            "fleet/Chart.yaml",
            "name: unused".to_owned(),
            "fleet/app.yaml: it belongs to the chart or the kustomization",
        ),
        (
            "fleet/copy.yaml",
            release("app", folder("fleet/app")),
            "fleet/copy.yaml: Release app is also in fleet/app.yaml",
        ),
    ] {
        let Some(repository) = Repository::new() else { return };
        repository.write("fleet/app/a.yaml", config_map("a", ""));
        repository.write("fleet/app.yaml", release("app", folder("fleet/app")));
        repository.chart("fleet/other", "other", "");
        repository.write(path, content);
        let said = errors(&mut build(&repository));
        assert!(said.contains(part), "{path}: {said}");
    }
}

/// Returns a repository with a chart and an overlay, in which only git and the given `helm` can be run.
fn with_programs(helm: Option<&str>) -> Option<(Repository, Command)> {
    let repository = Repository::example()?;
    for program in ["git", "tail"] {
        repository.link(
            &format!("../bin/{program}"),
            repository.output("sh", &["-c", &format!("command -v {program}")]).trim(),
        );
    }
    if let Some(script) = helm {
        repository.write("../bin/helm", format!("#!/bin/sh\n{script}\n"));
        std::fs::set_permissions(repository.root.join("../bin/helm"), std::fs::Permissions::from_mode(0o755))
            .unwrap();
    }
    repository.output("mkdir", &["../temporary"]);
    let mut command = build(&repository);
    command.env("PATH", repository.root.join("../bin")).env("TMPDIR", repository.root.join("../temporary"));
    Some((repository, command))
}

/// It notes the number of its child, and never ends.
const HANGS: &str = "tail -f /dev/null & echo $! >\"$HOME/child\"; wait";

fn assert_nothing_is_left(repository: &Repository) {
    let child = std::fs::read_to_string(repository.outside.path().join("child")).unwrap();
    let is_gone = || {
        std::fs::read_to_string(format!("/proc/{}/stat", child.trim())).map_or(true, |it| it.contains(") Z"))
    };
    wait_until("the child of Helm has ended", is_gone).unwrap();
    assert_eq!(repository.output("ls", &["-A", "../temporary"]), "");
    assert!(!repository.root.join("out").exists());
}

#[test]
fn a_missing_program_is_named() {
    let Some((_repository, mut command)) = with_programs(None) else { return };
    let said = errors(&mut command);
    assert!(said.contains("fleet/shop.yaml: Release fleet/shop: spec.chart.url: applications/shop: `helm` is not on the PATH"), "{said}");
    assert!(said.contains("neither `kustomize` nor `kubectl` is on the PATH"), "{said}");
}

#[test]
fn a_program_that_hangs_is_stopped_with_its_children() {
    let Some((repository, mut command)) = with_programs(Some(HANGS)) else { return };
    let said = errors(command.args(["--timeout=5s", "--output=out"]));
    assert!(said.contains("applications/shop: `helm` has not finished within 5s"), "{said}");
    assert_nothing_is_left(&repository);
}

#[test]
fn ctrl_c_stops_the_programs_and_leaves_no_file() {
    let Some((repository, mut command)) = with_programs(Some(HANGS)) else { return };
    let mut running = Guarded::spawn(command.arg("--output=out").stderr(Stdio::null()));
    let child = repository.outside.path().join("child");
    wait_until("Helm runs", || std::fs::read_to_string(&child).is_ok_and(|it| it.ends_with('\n'))).unwrap();
    repository.output("kill", &["-INT", &running.id().to_string()]);
    assert_eq!(running.wait().code(), Some(130));
    assert_nothing_is_left(&repository);
}

#[test]
fn nothing_is_printed_or_written_unless_every_chart_is_pushed() {
    let Some(repository) = Repository::example() else { return };
    for flags in [&[][..], &["--output=out"]] {
        let said = errors(build(&repository).args(flags));
        assert!(
            said.contains(".yaml: cannot push its chart: ") && !repository.root.join("out").exists(),
            "{said}"
        );
    }
    let said = errors(repository.command("solar-controller").args(["build", "-f", "fleet"]));
    assert!(said.contains("add --push oci://HOST/PATH"), "{said}");
}

#[test]
fn a_part_of_the_commit_that_is_not_checked_out_is_not_taken_for_deleted() {
    let Some(repository) = Repository::example() else { return };
    let submodule = format!("160000,{},applications/policies/lib", repository.commit("Change nothing"));
    repository.git(&["update-index", "--add", "--cacheinfo", &submodule]);
    repository.git(&[
        "update-index",
        "--skip-worktree",
        "applications/banner/overlays/munich/kustomization.yaml",
    ]);
    repository.output("rm", &["-r", "applications/banner/overlays/munich"]);
    let said = errors(&mut build(&repository));
    for path in ["applications/policies/lib", "overlays/munich/kustomization.yaml"] {
        assert!(said.contains(&format!("{path} is not checked out")), "{said}");
    }
}

#[test]
fn a_wrong_prefix_is_not_repeated() {
    let ran = crate::cli::run(&["build", "-f", "fleet", "--push", "oci://me:sesame@registry.example/apps"]);
    let said = text(&ran.stderr);
    assert!(
        ran.status.code() == Some(2) && said.contains("--push must be") && !said.contains("sesame"),
        "{said}"
    );
}
