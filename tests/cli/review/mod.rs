//! `plan` without a cluster, and `--render`, with the real git, Helm and kustomize.

mod bad_input;
mod configuration;
mod defaults;
mod faults;
mod gate;
mod objects;
mod registries;
mod secrets;
mod states;
mod upgrades;

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use serde_json::{Value, json};
use test_support::repository::{Repository, object, release};

use crate::cli::text;

/// A run of `plan`.
#[derive(Debug)]
struct Ran {
    code: Option<i32>,
    printed: String,
    said: String,
}

impl Ran {
    fn of(command: &mut Command) -> Self {
        let ran = command.output().unwrap();
        Self { code: ran.status.code(), printed: text(&ran.stdout), said: text(&ran.stderr) }
    }

    /// Checks the exit code, and that the output or the messages have all `parts`.
    #[track_caller]
    fn is(&self, code: i32, parts: &[&str]) -> &Self {
        let all = format!("{}\n{}", self.printed, self.said);
        let missing: Vec<_> = parts.iter().filter(|part| !all.contains(**part)).collect();
        assert!(
            self.code == Some(code) && missing.is_empty(),
            "{:?}, without {missing:?}:\n{all}",
            self.code
        );
        self
    }

    #[track_caller]
    fn lacks(&self, part: &str) -> &Self {
        assert!(
            !self.printed.contains(part) && !self.said.contains(part),
            "{part}:\n{}{}",
            self.printed,
            self.said
        );
        self
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.printed).unwrap_or_else(|_| panic!("{self:?}"))
    }

    /// Returns each rendered group as its Targets, and what happens to its objects.
    fn groups(&self) -> Vec<String> {
        let words = |list: &Value, of: fn(&Value) -> String| {
            list.as_array().into_iter().flatten().map(of).collect::<Vec<_>>().join(", ").replace('"', "")
        };
        let group = |group: &Value| {
            let objects =
                words(&group["objects"], |it| format!("{} {} {}", it["action"], it["kind"], it["name"]));
            format!("{}: {objects}", words(&group["targets"], Value::to_string).replace("fleet/", ""))
        };
        self.json()["rendered"].as_array().unwrap().iter().map(group).collect()
    }
}

fn plan_command(repository: &Repository, flags: &str) -> Command {
    let mut command = repository.command("solar-controller");
    command.arg("plan").args(flags.split_whitespace());
    command
}

/// Compares the folder `fleet` with the last commit.
fn plan(repository: &Repository, flags: &str) -> Ran {
    Ran::of(&mut plan_command(repository, &format!("--from-git HEAD -R -f fleet --server-side {flags}")))
}

fn target(name: &str, labels: Value, userdata: Value) -> String {
    let spec = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": userdata });
    let mut target: Value = serde_json::from_str(&object("Target", name, spec)).unwrap();
    target["metadata"]["labels"] = labels;
    target.to_string()
}

/// Returns a repository with a Registry, the Target `canary`, and the Targets `a` and `b` in the ring `prod`.
fn fleet() -> Option<Repository> {
    let repository = Repository::new()?;
    let registry = json!({ "hostname": "registry.example", "solarSecretRef": { "name": "push" } });
    repository.write("fleet/registry.yaml", object("Registry", "charts", registry));
    for (name, ring) in [("canary", "canary"), ("a", "prod"), ("b", "prod")] {
        repository.write(
            &format!("fleet/targets/{name}.yaml"),
            target(name, json!({ "ring": ring }), json!({ "site": name })),
        );
    }
    Some(repository)
}

/// Writes the Release `name` of the folder `app` for all Targets. `more` is merged into its spec.
fn name(repository: &Repository, name: &str, more: Value) {
    let mut spec =
        json!({ "chart": { "url": "file://../app" }, "targetSelector": {}, "targetNamespace": name });
    json_patch::merge(&mut spec, &more);
    repository.write(&format!("fleet/{name}.yaml"), release(name, spec));
}

/// Writes a chart with one template into the folder `app`.
fn chart(repository: &Repository, template: &str) {
    repository.chart("app", "app", "");
    repository.write("app/templates/map.yaml", template);
}

fn stages() -> Value {
    json!({ "stages": [{ "name": "first", "targetSelector": { "matchLabels": { "ring": "canary" } } }, { "name": "rest" }] })
}

/// Writes a script with this `name`, and returns a PATH that begins with it.
fn with_script(repository: &Repository, name: &str, script: &str) -> String {
    let folder = repository.outside.path().join("bin");
    repository.write(&format!("../bin/{name}"), format!("#!/bin/sh\n{script}\n"));
    std::fs::set_permissions(folder.join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
    format!("{}:{}", folder.display(), repository.output("printenv", &["PATH"]).trim())
}
