//! A team's git repository, and the program with the real Helm and kustomize.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

pub struct Repository {
    /// It also has the home folder, and room for files outside the checkout.
    pub outside: TempDir,
    pub root: PathBuf,
    path: OsString,
}

/// Returns a Release in the namespace `fleet`.
pub fn release(name: &str, spec: Value) -> String {
    object("Release", name, spec)
}

/// Returns an object of the controller's API group in the namespace `fleet`.
pub fn object(kind: &str, name: &str, spec: Value) -> String {
    let metadata = json!({ "name": name, "namespace": "fleet" });
    json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec }).to_string()
}

/// Returns a ConfigMap. `data` is the inside of a YAML map.
pub fn config_map(name: &str, data: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {name}\ndata: {{ {data} }}\n")
}

impl Repository {
    /// Returns an empty repository, or `None` if a program is missing.
    pub fn new() -> Option<Self> {
        let programs = [test_bed::tool("helm")?, test_bed::tool("kustomize")?, test_bed::tool("kubectl")?];
        let own = &*crate::program::path();
        let folders =
            programs.iter().map(PathBuf::as_path).chain([own]).map(|it| it.parent().unwrap().to_owned());
        let others = std::env::var_os("PATH").unwrap_or_default();
        let path = std::env::join_paths(folders.chain(std::env::split_paths(&others))).unwrap();
        let outside = tempfile::tempdir().unwrap();
        let root = outside.path().canonicalize().unwrap().join("checkout");
        fs::create_dir(&root).unwrap();
        let repository = Self { outside, root, path };
        repository.git(&["init", "--quiet", "--initial-branch=main"]);
        Some(repository)
    }

    /// Returns a repository with the files of `examples/repository` as its first commit.
    pub fn example() -> Option<Self> {
        let repository = Self::new()?;
        repository
            .output("cp", &["-R", concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/repository/."), "."]);
        repository.commit("Begin");
        Some(repository)
    }

    /// Like [`Self::example`], for a management cluster that has its own Targets and Registry.
    pub fn example_releases() -> Option<Self> {
        let repository = Self::example()?;
        repository.output("rm", &["-r", "fleet/targets", "fleet/platform"]);
        repository.commit("Leave out the Targets");
        Some(repository)
    }

    /// Writes the file of defaults into `folder`.
    pub fn defaults(&self, folder: &str, spec: &Value) {
        let defaults = json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "ReleaseDefaults", "spec": spec });
        self.write(&format!("{folder}/defaults.yaml"), defaults.to_string());
    }

    /// Returns a command in the checkout, without the settings of the user.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", &self.path).env("HOME", self.outside.path()).current_dir(&self.root);
        command
    }

    /// Runs a command that must succeed, and returns what it prints.
    pub fn output(&self, program: &str, arguments: &[&str]) -> String {
        let ran = self.command(program).args(arguments).output().unwrap();
        assert!(ran.status.success(), "{program} {arguments:?}: {}", String::from_utf8_lossy(&ran.stderr));
        String::from_utf8(ran.stdout).unwrap()
    }

    pub fn git(&self, arguments: &[&str]) -> String {
        self.output(
            "git",
            &[&["-c", "user.name=test", "-c", "user.email=test@example.com"], arguments].concat(),
        )
    }

    /// Commits all files, and returns the commit.
    pub fn commit(&self, subject: &str) -> String {
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--allow-empty", "--message", subject]);
        self.git(&["rev-parse", "HEAD"]).trim().to_owned()
    }

    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let path = self.root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    /// Replaces a text that the file must have.
    pub fn replace(&self, path: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.root.join(path)).unwrap();
        assert!(text.contains(old), "{path} lacks {old}");
        self.write(path, text.replace(old, new));
    }

    pub fn link(&self, path: &str, to: impl AsRef<Path>) {
        let path = self.root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::os::unix::fs::symlink(to, path).unwrap();
    }

    /// Writes a chart whose ConfigMap has its values as JSON. `more` is added to Chart.yaml.
    pub fn chart(&self, folder: &str, name: &str, more: &str) {
        self.write(
            &format!("{folder}/Chart.yaml"),
            format!("apiVersion: v2\nname: {name}\nversion: 1.0.0\n{more}"),
        );
        let template = config_map("{{ .Chart.Name }}", "values: {{ toJson .Values | quote }}");
        self.write(&format!("{folder}/templates/map.yaml"), template);
    }
}
