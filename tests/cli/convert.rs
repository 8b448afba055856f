//! `convert`: its files, its errors, and what `build` makes of its output.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use test_bed::{ADMIN, Cluster};
use test_support::program::program;

fn saved(name: &str, replicas: u32) -> String {
    let metadata = json!({ "name": name, "namespace": "web" });
    let chart = json!({ "spec": { "chart": "web", "version": "1.0.0", "sourceRef": { "kind": "HelmRepository", "name": name } } });
    let items = json!([
        { "apiVersion": "helm.toolkit.fluxcd.io/v2beta1", "kind": "HelmRelease", "metadata": metadata, "spec": { "chart": chart, "values": { "replicas": replicas } } },
        { "apiVersion": "source.toolkit.fluxcd.io/v1beta2", "kind": "HelmRepository", "metadata": metadata, "spec": { "url": "https://charts.example.com" } },
    ]);
    serde_yaml_ng::to_string(&json!({ "apiVersion": "v1", "items": items, "kind": "List" })).unwrap()
}

/// Returns the exit code, and all that the program has printed. It finds no Helm, so it fetches none of the made-up charts.
pub fn run(folder: &Path, line: &str) -> (Option<i32>, String) {
    let output = program().current_dir(folder).env("PATH", "").args(line.split(' ')).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn folder_with(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        fs::write(folder.path().join(name), content).unwrap();
    }
    folder
}

#[test]
fn build_accepts_the_output_and_a_second_run_keeps_every_edit() {
    let folder = folder_with(&[("test.yaml", &saved("web", 1)), ("saved.yaml", &saved("web", 3))]);
    let (folder, convert) = (folder.path(), "convert -f test.yaml -f prod=saved.yaml -o fleet --canary test");
    let first = run(folder, convert);
    assert!(
        first.1.contains("Applications: 1 converted, 0 set aside, 0 left out. Releases: 1. Targets: 2."),
        "{first:?}"
    );
    let (code, built) = run(folder, "build -R -f fleet");
    let kinds: Vec<_> = built.lines().filter_map(|it| it.strip_prefix("kind: ")).collect();
    assert_eq!((code, kinds), (Some(0), vec!["Registry", "Release"]), "{built}");

    let file = folder.join("fleet/releases/web.yaml");
    let written = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{written}# mine\n")).unwrap();
    assert_eq!(run(folder, convert), first);
    fs::write(folder.join("test.yaml"), saved("web", 2)).unwrap();
    let (code, said) = run(folder, convert);
    assert!(code == Some(1) && said.contains("fleet/releases/web.yaml was edited"), "{said}");
    assert!(fs::read_to_string(&file).unwrap().ends_with("# mine\n"));

    fs::write(&file, &written).unwrap();
    assert_eq!(run(folder, convert).0, Some(0));
    assert!(fs::read_to_string(&file).unwrap().contains("replicas: 2"));
    fs::write(folder.join("test.yaml"), saved("other", 2)).unwrap();
    let (code, said) = run(folder, "convert -f test.yaml -f prod=test.yaml -o fleet");
    assert!(code == Some(1) && said.contains("apply fleet/releases/web.yaml from an earlier run"), "{said}");
    assert!(!folder.join("fleet/releases/other.yaml").exists());
}

#[test]
fn nothing_is_written_if_one_cluster_cannot_be_read() {
    let whole = saved("web", 1);
    let closed = json!({
        "clusters": [{ "name": "a", "cluster": { "server": format!("http://127.0.0.1:{}", test_bed::free_port()) } }],
        "users": [{ "name": "a", "user": {} }], "contexts": [{ "name": "closed", "context": { "cluster": "a", "user": "a" } }],
    });
    let cut = whole.strip_suffix("kind: List\n").unwrap();
    let folder = folder_with(&[("good.yaml", &whole), ("cut.yaml", cut), ("config", &closed.to_string())]);
    for (flags, expected) in [
        ("-f cut.yaml", "cut.yaml: a list lacks its kind"),
        ("-f good=good.yaml", "good.yaml: HelmRelease web/web is there twice"),
        ("-f missing.yaml", "missing.yaml: "),
        ("--kubeconfig config --context closed", "context closed: "),
        ("--kubeconfig config --context unknown", "context unknown: "),
        ("--repository https://git.example.com/a=missing", "which is no folder"),
        ("--canary prod", "no application runs on a Target with that name"),
    ] {
        let (code, said) = run(folder.path(), &format!("convert -f good.yaml -o fleet {flags}"));
        assert!(code == Some(1) && said.contains(expected), "{flags}: {said}");
        assert!(!folder.path().join("fleet").exists());
    }
}

#[test]
fn a_link_in_the_output_is_not_followed() {
    let folder = folder_with(&[("test.yaml", &saved("web", 1))]);
    let [fleet, outside] = ["fleet", "outside"].map(|it| folder.path().join(it));
    fs::create_dir(&fleet).and_then(|()| fs::create_dir(&outside)).unwrap();
    std::os::unix::fs::symlink(&outside, fleet.join("releases")).unwrap();
    assert_eq!(run(folder.path(), "convert -f test.yaml -o fleet").0, Some(1));
    assert_eq!([fleet, outside].map(|it| fs::read_dir(it).unwrap().count()), [1, 0]);
}

#[test]
fn applications_are_read_from_a_context_unless_the_permission_is_missing() {
    let Some(kubectl) = test_bed::tool("kubectl") else { return };
    let Some(cluster) = Cluster::builder().user("guest", &[]).start() else { return };
    let crd = test_bed::optional_tool("application-crd.yaml").expect("`make tools` provides it");
    let crd = fs::read_to_string(crd).unwrap();
    let application = |number: u32| {
        let source =
            json!({ "repoURL": "registry.example.com/charts", "chart": "web", "targetRevision": "1.0.0" });
        let metadata = json!({ "name": format!("web-{number}"), "namespace": "default" });
        json!({ "apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "metadata": metadata, "spec": { "source": source, "project": "default", "destination": { "server": "https://kubernetes.default.svc" } } })
    };
    // More than one page.
    let list =
        json!({ "apiVersion": "v1", "kind": "List", "items": (0..201).map(application).collect::<Value>() });
    let folder = folder_with(&[("crd.yaml", &crd), ("list.json", &list.to_string())]);
    for line in [
        "create -f crd.yaml",
        "wait --for=jsonpath={.status.acceptedNames.kind}=Application -f crd.yaml",
        "wait --for=condition=Established -f crd.yaml",
        "create -f list.json",
    ] {
        let mut command = std::process::Command::new(&kubectl);
        command.current_dir(&folder).env("HOME", folder.path()).env("KUBECONFIG", cluster.kubeconfig(ADMIN));
        let output = command.args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    let convert = |user: &str| {
        let file = cluster.kubeconfig(user);
        let config: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        let context = config["current-context"].as_str().unwrap();
        run(folder.path(), &format!("convert -o fleet --kubeconfig {} --context {context}", file.display()))
    };
    let (code, said) = convert("guest");
    assert!(code == Some(1) && said.contains("cannot read applications.argoproj.io: forbidden"), "{said}");
    assert!(!folder.path().join("fleet").exists());
    let (code, said) = convert(ADMIN);
    assert!(code == Some(0) && said.contains("Applications: 201 converted"), "{said}");
}
