//! Tests of `tests/tools/build.sh` in unusual environments.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};

fn script(argument: &str, set: impl FnOnce(&mut Command)) -> Output {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/tools/build.sh");
    let mut command = Command::new("bash");
    command.arg(path).arg(argument).env_remove("KUBEBUILDER_ASSETS").env_remove("CI");
    set(&mut command);
    command.output().unwrap()
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[&*output.stdout, &output.stderr].concat()).into_owned()
}

#[test]
fn folders_have_a_default_without_a_home() {
    let output = script("where", |command| {
        for variable in ["HOME", "XDG_CACHE_HOME", "SOLAR_TOOLS_DIR"] {
            command.env_remove(variable);
        }
    });
    assert!(output.status.success(), "{}", said(&output));
    let folders = said(&output);
    assert!(folders.lines().count() == 10 && folders.lines().all(|it| it.starts_with('/')), "{folders}");
}

#[test]
fn programs_that_are_missing_in_kubebuilder_assets_are_built() {
    let folder = test_bed::folder("assets");
    let program = folder.join("kube-apiserver");
    std::fs::write(&program, "").unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let asked = |ci: &str| {
        script("missing", |command| {
            command.env("KUBEBUILDER_ASSETS", &folder).env("SOLAR_TOOLS_DIR", folder.join("none"));
            command.env("CI", ci);
        })
    };
    let output = asked("");
    let text = said(&output);
    assert!(output.status.success(), "{text}");
    assert!(text.starts_with("Skipped the tests that need etcd kubectl kube-controller-manager "), "{text}");
    assert_eq!(said(&asked("true")), text);
    assert_eq!(asked("true").status.code(), Some(1));
}

#[test]
fn a_missing_helm_controller_is_listed_but_does_not_fail_in_ci() {
    let folder = test_bed::folder("optional");
    let (bin, cache) = (folder.join("bin"), folder.join("cache"));
    let install = |folder: &Path, name: &str| {
        std::fs::create_dir_all(folder).unwrap();
        std::fs::write(folder.join(name), "").unwrap();
        std::fs::set_permissions(folder.join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
    };
    for name in ["docker-registry", "promtool", "prometheus-alertmanager", "curl", "jq", "chromium", "bwrap"]
    {
        install(&bin, name);
    }
    let path = std::env::var_os("PATH").unwrap();
    for name in ["bash", "cat", "dirname", "paste", "sed", "sha256sum"] {
        let found = std::env::split_paths(&path).map(|folder| folder.join(name)).find(|file| file.exists());
        std::os::unix::fs::symlink(found.unwrap(), bin.join(name)).unwrap();
    }
    let run = |argument| {
        let output = script(argument, |command| {
            command.env("PATH", &bin).env("SOLAR_TOOLS_DIR", &cache).env("CI", "true");
        });
        assert!(output.status.success(), "{}", said(&output));
        said(&output)
    };
    let programs = test_bed::PROGRAMS.into_iter();
    let others = [
        "kustomize",
        "kustomize-controller",
        "sops",
        "age-keygen",
        "application-crd.yaml",
        "applicationset-crd.yaml",
    ];
    let crds = ["source-controller-crds", "helm-controller-crds", "kustomize-controller-crds"];
    let parts: Vec<_> = programs.chain(others).chain(crds).collect();
    for module in run("where").lines() {
        for part in &parts {
            install(Path::new(module), part);
        }
    }

    assert!(run("missing").starts_with("Skipped the tests with the real Flux"));
    install(&bin, "helm-controller");
    assert_eq!(run("missing"), "");
}
