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
fn folders_follow_a_flat_registry_in_the_manifests_or_on_the_cluster() {
    let Some(team) = Team::new() else { return };
    let mut spec =
        json!({ "hostname": format!("{}/flat", team.registry), "plainHTTP": true, "layout": "flat" });
    spec["solarSecretRef"]["name"] =
        team.kubectl(&["get", "registries", "-o=jsonpath={.items[0].spec.solarSecretRef.name}"]).into();
    team.write("fleet/registry.yaml", test_support::repository::object("Registry", "flat", spec));
    team.chart("store", "store", "");
    for name in ["one", "two"] {
        team.name(name, "store", json!({ "targetNamespace": name, "targetSelector": {} }));
    }
    let push = format!("--push=oci://{}/flat/apps", team.registry);
    let address = |name: &str| format!("oci://{}/flat/apps_fleet_{name}_store", team.registry);
    let built =
        team.build_with(&["-f", "fleet/one.yaml", "-f", "fleet/registry.yaml", "-n", "fleet", &push]).0;
    let built = built.iter().find(|it| it["kind"] == "Release").unwrap();
    assert_eq!(built["spec"]["chart"]["url"], address("one"));
    team.render(built, &json!({})).unwrap();

    team.commit("Begin");
    let solar = |words: &str| {
        let ran =
            team.connected("solar-controller").args(words.split(' ')).args(["-n", "fleet"]).output().unwrap();
        (ran.status.code(), text(&ran.stdout) + &text(&ran.stderr))
    };
    let flags = format!("{push} --plain-http --registry-config=../dev/registry-login.json");
    for files in ["-f fleet/registry.yaml -f fleet/one.yaml", "-f fleet/two.yaml"] {
        let (code, said) = solar(&format!("apply {files} {flags}"));
        assert_eq!(code, Some(0), "{said}");
    }
    for name in ["one", "two"] {
        assert_eq!(team.kubectl(&["get", "release", name, "-o=jsonpath={.spec.chart.url}"]), address(name));
        team.kubectl(&["wait", "release", name, "--for=condition=ComponentVersionResolved", "--timeout=2m"]);
    }
    team.kubectl(&["wait", "release/one", "--for=jsonpath={.status.targets.installed}=4", "--timeout=2m"]);
    team.write("store/templates/more.yaml", test_support::repository::config_map("more", "a: b"));
    for flags in [format!("--push=oci://{}/flat/other", team.registry), "--render".to_owned()] {
        let (_, said) = solar(&format!("plan -f fleet/one.yaml {flags}"));
        assert!(said.contains("4 to upgrade") && !said.contains("Hold"), "{flags}: {said}");
    }
    let (_, said) = solar("plan -f fleet/one.yaml");
    assert!(!said.contains("chart.url") && !said.contains("not known"), "{said}");
}

#[test]
fn a_login_for_an_agent_is_refused_in_a_manifest() {
    let Some(team) = Team::new() else { return };
    let target = json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Target", "spec": { "renderRegistryRef": { "name": "charts" } },
        "metadata": { "name": "edge", "annotations": { "solar.opendefense.cloud/login": "v1:any" } },
    });
    team.write("fleet/edge.json", target.to_string());
    let refused = team.try_build(&["-f", "fleet/edge.json"]);
    assert!(
        !refused.status.success() && text(&refused.stderr).contains("only `recover` sets"),
        "{refused:?}"
    );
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
