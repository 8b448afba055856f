//! The commands of the workflows in the manual, on the example repository and with a real API server.

use std::fmt::Write as _;

use serde_json::{Value, json};
use test_support::fixtures::HOST;
use test_support::repository::Repository;

use crate::consumers::story::Story;

/// What the platforms provide. `gh` and `glab` only record the comment, because there is no server for them.
const RUNNER: &str = r#"
export GITHUB_BASE_REF=main CI_DEFAULT_BRANCH=main CI_MERGE_REQUEST_DIFF_BASE_SHA=main RUNNER_TEMP="$HOME"
export CLUSTER_LOGIN="$(cat "$KUBECONFIG")" REGISTRY_LOGIN='{}' REGISTRY_CONFIG="$HOME/login.json"
echo '{}' >"$REGISTRY_CONFIG"
gh() { cp "$5" "$HOME/comment"; }
glab() { printf %s "$6" >"$HOME/comment"; }
"#;

struct Runner {
    story: Story,
    repository: Repository,
    workflow: Value,
}

impl Runner {
    /// The example and its workflow get `namespace` in place of `fleet`.
    fn new(file: &str, namespace: &'static str) -> Option<Self> {
        let (story, repository) = (Story::modelled(namespace)?, Repository::example()?);
        story.edit("Target", "edge", json!({ "userdata": { "site": "munich" } }));
        story.controller.start();
        let text = std::fs::read_to_string(repository.root.join(file)).unwrap();
        assert!(
            include_str!("../../docs/guides/pipelines.md").contains(&format!("```yaml\n{text}```")),
            "{file} is not in the manual"
        );

        repository.output(
            "sh",
            &["-c", &format!("sed -i 's/namespace: fleet/namespace: {namespace}/' fleet/* targets.yaml")],
        );
        repository.commit("Move");
        repository.git(&["remote", "add", "origin", repository.root.to_str().unwrap()]);
        let text = text
            .replace("oci://registry.example.com/apps", &format!("oci://{HOST}/built --plain-http"))
            .replace("/tmp/kubeconfig", &format!("{}/written", repository.outside.path().display()))
            .replace("-n fleet", &format!("-n {namespace}"))
            .replace("fleet/$name", &format!("{namespace}/$name"));
        Some(Self { story, repository, workflow: serde_saphyr::from_str(&text).unwrap() })
    }

    /// Runs all scripts of a job. Returns the exit code and the output of the first that has failed, or else of the last.
    fn job(&self, name: &str) -> (Option<i32>, String) {
        let job = self.workflow["jobs"].get(name).unwrap_or(&self.workflow[name]);
        let texts = |list: &Value, pointer: &str| -> Vec<String> {
            let items = list.as_array().into_iter().flatten();
            items.filter_map(|it| Some(it.pointer(pointer)?.as_str()?.to_owned())).collect()
        };
        let mut scripts = texts(&job["steps"], "/run");
        scripts.extend(["script", "after_script"].map(|it| texts(&job[it], "").join("\n")));
        let mut start = RUNNER.to_owned();
        for (variable, value) in
            ["env", "variables"].into_iter().filter_map(|it| job[it].as_object()).flatten()
        {
            writeln!(start, "export {variable}={value}").unwrap();
        }
        if name == "plan" {
            start += "unset KUBECONFIG CLUSTER_LOGIN REGISTRY_LOGIN REGISTRY_CONFIG\n";
        }
        let run =
            |script: &String| self.story.pipeline(&self.repository, &format!("set -e\n{start}{script}"));
        let all: Vec<_> = scripts.iter().filter(|it| !it.is_empty()).map(run).collect();
        all.into_iter().reduce(|first, next| if first.0 == Some(0) { next } else { first }).unwrap()
    }

    /// Commits the edit on a branch, and returns the exit code of `plan` and the comment.
    fn propose(&self, edit: impl FnOnce(&Repository)) -> (Option<i32>, String) {
        let repository = &self.repository;
        repository.git(&["fetch", "--quiet", "origin"]);
        repository.git(&["checkout", "--quiet", "-B", "change"]);
        repository.git(&["clean", "--quiet", "--force"]);
        edit(repository);
        repository.commit("Change");
        (self.job("plan").0, std::fs::read_to_string(repository.outside.path().join("comment")).unwrap())
    }

    fn expect(&self, job: &str, code: i32, part: &str) {
        let (found, said) = self.job(job);
        assert!(found == Some(code) && said.contains(part), "{job}: {said}");
    }

    fn merge(&self) {
        self.repository.git(&["checkout", "--quiet", "-B", "main"]);
        self.expect("apply", 0, "shop serverside-applied");
    }

    /// The Target has no cluster, so the job fails until a person lets the rollout go on without it.
    fn follow(&self, namespace: &str) {
        self.expect("follow", 1, "has no TargetReport");
        let skipped = self
            .story
            .pipeline(&self.repository, &format!("solar-controller rollout skip {namespace}/shop edge"));
        assert_eq!(skipped.0, Some(0), "{}", skipped.1);
        self.story.until_condition("Release", "shop", "RolledOut", "Complete");
        self.expect("follow", 0, "Complete");
    }
}

fn a_change_is_reviewed_applied_and_followed(file: &str, namespace: &'static str) {
    let Some(runner) = Runner::new(file, namespace) else { return };
    runner.story.create_release("by-hand", json!({}));
    runner.merge();
    runner.expect("follow", 0, "Complete");

    let (code, comment) = runner.propose(|it| it.replace("applications/shop/values.yaml", "1.4", "1.5"));
    assert!(
        code == Some(0)
            && comment.starts_with("### Plan: 3 Targets: 3 to upgrade")
            && comment.contains("shop:1.5"),
        "{comment}"
    );
    runner.merge();
    runner.follow(namespace);

    let (code, comment) = runner.propose(|it| drop(it.git(&["rm", "fleet/policies.yaml"])));
    assert!(code == Some(1) && comment.contains("LimitRange defaults is deleted"), "{comment}");
    runner.story.kubectl(&["get", "release/policies"]);
    runner.merge();
    runner.story.kubectl(&["wait", "--for=delete", "--timeout=2m", "release/policies"]);
    runner.story.kubectl(&["get", "release/by-hand", "release/banner"]);
}

#[test]
fn the_workflow_for_github_works() {
    a_change_is_reviewed_applied_and_followed(".github/workflows/fleet.yaml", "github");
}

#[test]
fn the_workflow_for_gitlab_works() {
    a_change_is_reviewed_applied_and_followed(".gitlab-ci.yml", "gitlab");
}
