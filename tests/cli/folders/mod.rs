//! `build`, with the real Helm and kustomize, and with `dev` as its registry.

mod bad_input;
pub(super) mod charts;
mod manifests;
mod other_tools;
mod output;
mod plan;
mod restarts;
mod secrets;

use std::process::{Command, Output};

use serde_json::{Value, json};
use solar_input::documents;
use test_support::repository::{Repository, release};

use crate::cli::{Dev, text};

/// A repository, and a `dev` with its examples.
pub struct Team {
    repository: Repository,
    _dev: Dev,
    /// The host of the registry.
    pub registry: String,
}

impl std::ops::Deref for Team {
    type Target = Repository;

    fn deref(&self) -> &Repository {
        &self.repository
    }
}

impl Team {
    fn new() -> Option<Self> {
        Repository::new().map(Self::with)
    }

    pub fn with(repository: Repository) -> Self {
        let registry = format!("127.0.0.1:{}", test_bed::free_port());
        let dev = Dev::start_at(&repository.outside.path().join("dev"), &registry, &[]);
        Self { repository, _dev: dev, registry }
    }

    /// Returns a command that reaches the API of `dev`.
    pub fn connected(&self, program: &str) -> Command {
        let mut command = self.command(program);
        command.env("KUBECONFIG", self.outside.path().join("dev/kubeconfig"));
        command
    }

    fn build_command(&self, flags: &[&str]) -> Command {
        let mut command = self.command("solar-controller");
        command.args(["build", "--plain-http", "--push", &format!("oci://{}/charts", self.registry)]);
        command.arg("--registry-config").arg(self.outside.path().join("dev/registry-login.json")).args(flags);
        command
    }

    fn try_build(&self, flags: &[&str]) -> Output {
        self.build_command(flags).output().unwrap()
    }

    /// Builds the folder `fleet`, and returns the objects and the messages.
    fn build(&self) -> (Vec<Value>, String) {
        self.build_with(&["-R", "-f", "fleet"])
    }

    fn build_with(&self, flags: &[&str]) -> (Vec<Value>, String) {
        let ran = self.try_build(flags);
        assert!(ran.status.success(), "{}", text(&ran.stderr));
        (documents(&text(&ran.stdout)).unwrap(), text(&ran.stderr))
    }

    /// Builds the folder `fleet`, and applies the output.
    pub fn deliver(&self) {
        self.write(
            "../built.yaml",
            json!({ "apiVersion": "v1", "kind": "List", "items": self.build().0 }).to_string(),
        );
        self.kubectl(&["apply", "-f", "../built.yaml"]);
    }

    pub fn kubectl(&self, arguments: &[&str]) -> String {
        let ran = self.connected("kubectl").args(["-n", "fleet"]).args(arguments).output().unwrap();
        assert!(ran.status.success(), "{arguments:?}: {}", text(&ran.stderr));
        text(&ran.stdout)
    }

    /// Writes the Release `name`, whose chart is `folder`. `more` has its other fields.
    fn name(&self, name: &str, folder: &str, mut more: Value) {
        more["chart"]["url"] = format!("file://../{folder}").into();
        self.write(&format!("fleet/{name}.yaml"), release(name, more));
    }

    /// Runs a command of Helm for the chart of a built Release. Returns its output, or its message.
    fn helm(&self, arguments: &[&str], built: &Value) -> Result<String, String> {
        let chart = |key: &str| built["spec"]["chart"][key].as_str().unwrap();
        let mut command = self.command("helm");
        command.args(arguments).args([chart("url"), "--version", chart("version")]);
        let ran =
            command.args(["--plain-http", "--username=solar", "--password=solar-dev"]).output().unwrap();
        if ran.status.success() { Ok(text(&ran.stdout)) } else { Err(text(&ran.stderr)) }
    }

    /// Returns the objects that Helm makes of the chart of a built Release with `values`.
    fn render(&self, built: &Value, values: &Value) -> Result<Vec<Value>, String> {
        self.write("../values.json", values.to_string());
        self.helm(&["template", "--include-crds", "--values=../values.json", "a"], built)
            .map(|it| objects(&it))
    }
}

/// Returns the objects in a text, by their kinds and names.
fn objects(text: &str) -> Vec<Value> {
    let mut objects = documents(text).unwrap();
    objects.retain(|it| it["kind"].is_string());
    objects.sort_by_key(|it| (it["kind"].to_string(), it["metadata"]["name"].to_string()));
    objects
}

fn version(built: &Value) -> &str {
    built["spec"]["chart"]["version"].as_str().unwrap()
}

#[test]
fn the_command_on_the_page_of_dev_delivers_the_example_repository() {
    let Some(team) = Team::new() else { return };
    team.kubectl(&["label", "targets", "--all", "--overwrite", "solar.opendefense.cloud/simulate=pulling"]);
    let section = solar_controller::manual::read("dev#deliver-folders-from-git").unwrap();
    let line = section.split_once("\n$ ").unwrap().1.split_once("```").unwrap().0;
    let line = &line.replace("127.0.0.1:5000", &team.registry);
    let ran =
        team.connected("sh").args(["-c", line]).current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
    assert!(ran.status.success() && text(&ran.stderr).contains("Built 3 charts, and pushed 3"), "{ran:?}");
    let releases = ["release/shop", "release/policies", "release/banner"];
    team.kubectl(
        &[&["wait", "--for=jsonpath={.status.targets.installed}=4", "--timeout=2m"], &releases[..]].concat(),
    );

    let unbuilt = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/repository/fleet/shop.yaml");
    let refused = team.connected("kubectl").args(["apply", "-f", unbuilt]).output().unwrap();
    assert!(
        !refused.status.success() && text(&refused.stderr).contains("`solar-controller build`"),
        "{refused:?}"
    );
}
