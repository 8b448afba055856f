//! Finds the programs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// The programs that [`tool`] can find, besides `jq`, `kustomize`, `prometheus`, `prometheus-alertmanager`, those for SOPS, and the
/// optional `helm-controller`.
pub const PROGRAMS: [&str; 15] = [
    "actionlint",
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kubectl",
    "helm",
    "registry",
    "source-controller",
    "crane",
    "oauth2-proxy",
    "docker-registry",
    "promtool",
    "curl",
    "chromium",
    "bwrap",
];

/// Programs that are also taken from the `PATH`.
const INSTALLED: [&str; 10] = [
    OPTIONAL,
    "kustomize",
    "docker-registry",
    "promtool",
    "prometheus",
    "prometheus-alertmanager",
    "curl",
    "jq",
    "chromium",
    "bwrap",
];

/// The programs that encrypt and decrypt Secrets.
const FOR_SOPS: [&str; 3] = ["age-keygen", "kustomize-controller", "sops"];

/// The program that may also be missing in CI: it is neither a Go module nor a Debian package.
const OPTIONAL: &str = "helm-controller";

fn folders() -> &'static [PathBuf] {
    static FOLDERS: OnceLock<Vec<PathBuf>> = OnceLock::new();
    FOLDERS.get_or_init(|| {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/tools/build.sh");
        let output = Command::new("bash").arg(&script).arg("where").output().expect("bash runs");
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        assert!(output.status.success(), "{}: {}", script.display(), String::from_utf8_lossy(&output.stderr));
        let assets = std::env::var_os("KUBEBUILDER_ASSETS").map(PathBuf::from);
        assets.into_iter().chain(text.lines().map(PathBuf::from)).collect()
    })
}

fn find(part: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").filter(|_| INSTALLED.contains(&part)).unwrap_or_default();
    let installed: Vec<PathBuf> = std::env::split_paths(&path).collect();
    folders().iter().chain(&installed).map(|folder| folder.join(part)).find(|file| file.exists())
}

/// Returns the path of one of [`PROGRAMS`]. If it is missing, or with `TEST_BED=off`, returns `None`, and prints the
/// line by which `make test-all` counts the test as skipped.
///
/// # Panics
/// With `CI=true`, if a program other than helm-controller is missing.
pub fn tool(name: &str) -> Option<PathBuf> {
    assert!([&PROGRAMS[..], &INSTALLED, &FOR_SOPS].concat().contains(&name), "{name} is not in PROGRAMS");
    find_or_skip(name)
}

/// As [`tool`], for a test that also runs without the program.
pub fn optional_tool(name: &str) -> Option<PathBuf> {
    find(name)
}

/// Returns the servers that the tests of a program share. The first test starts them. If they lack a program, every test
/// counts as skipped.
pub fn shared<T>(servers: &OnceLock<Option<T>>, start: impl FnOnce() -> Option<T>) -> Option<&T> {
    let servers = servers.get_or_init(start).as_ref();
    if servers.is_none() {
        eprintln!("skipped: a program for the shared servers is missing");
    }
    servers
}

/// Returns the files with the CustomResourceDefinitions of Flux's source-controller, helm-controller and kustomize-controller.
///
/// # Panics
/// With `CI=true`, if they are missing.
pub fn crds_of_flux() -> Option<Vec<PathBuf>> {
    let mut files = Vec::new();
    for part in ["source-controller-crds", "helm-controller-crds", "kustomize-controller-crds"] {
        let entries = std::fs::read_dir(find_or_skip(part)?).expect("a readable folder");
        files.extend(entries.map(|entry| entry.expect("an entry").path()));
    }
    files.sort();
    Some(files)
}

fn find_or_skip(part: &str) -> Option<PathBuf> {
    if std::env::var_os("TEST_BED").is_some_and(|value| value == "off") {
        eprintln!("skipped: TEST_BED=off disables {part}");
        return None;
    }
    let found = find(part);
    if found.is_none() {
        let how = if INSTALLED.contains(&part) { "install it" } else { "`make tools` builds it" };
        let is_required = part != OPTIONAL && std::env::var_os("CI").is_some_and(|ci| ci == "true");
        assert!(!is_required, "{part} is missing: {how}");
        eprintln!("skipped: {part} is missing ({how})");
    }
    found
}
