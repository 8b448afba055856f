//! The commands of the workflows that `init` writes, on the example repository and with a real API server.

use std::fmt::Write as _;

use serde_json::{Value, json};
use test_support::fixtures::HOST;
use test_support::repository::{Repository, object};

use crate::consumers::story::Story;

/// What the platforms provide. `curl` stands for their APIs: it lists the file `comments`, and records a write.
const RUNNER: &str = r#"
export CI_MERGE_REQUEST_DIFF_BASE_SHA=main RUNNER_TEMP="$HOME" GITHUB_STEP_SUMMARY="$HOME/summary"
export GITHUB_REPOSITORY=acme/fleet NUMBER=7 CI_MERGE_REQUEST_PROJECT_ID=5 CI_MERGE_REQUEST_IID=7
export CLUSTER_LOGIN="$(cat "$KUBECONFIG")" REGISTRY_LOGIN='{}' REGISTRY_CONFIG="$HOME/login.json"
echo '{}' >"$REGISTRY_CONFIG"
curl() {
  case "$1 $2" in
    *' -X') { echo "$3 $1"; jq -r .body; } >"$HOME/comment" ;;
    '/user '*) echo '{"id": 1}' ;;
    *) cat "$HOME/comments" ;;
  esac
}
"#;
const MARKER: &str = "<!-- solar-controller plan fleet -->";

struct Runner {
    story: Story,
    repository: Repository,
    workflow: Value,
}

#[test]
fn the_manual_prints_the_workflow_for_gitlab() {
    let text = include_str!("../../examples/repository/.gitlab-ci.yml");
    assert!(
        solar_controller::manual::read("pipelines#gitlab").unwrap().contains(&format!("```yaml\n{text}```"))
    );
}

impl Runner {
    /// The example and its workflow get `namespace` in place of `fleet`.
    fn new(file: &str, namespace: &'static str) -> Option<Self> {
        test_bed::tool("jq")?;
        let (story, repository) = (Story::modelled(namespace)?, Repository::example_releases()?);
        story.edit("Target", "edge", json!({ "userdata": { "site": "munich" } }));
        story.controller.start();
        let text = std::fs::read_to_string(repository.root.join(file)).unwrap();
        // The Registry and the only Target are those of the story. That Target has no cluster to prove a first installation.
        let registry = json!({ "hostname": HOST, "plainHTTP": true, "solarSecretRef": { "name": "push" } });
        let target = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "site": "munich" } });
        repository.write("fleet/registry.yaml", object("Registry", "charts", registry));
        repository.write("fleet/edge.yaml", object("Target", "edge", target));
        repository.replace("fleet/defaults.yaml", "undoAfter: 5m", "firstInstall: AtOnce");
        let rename = format!(r#"sed -Ei 's/(namespace"?: ?"?)fleet/\1{namespace}/' fleet/*"#);
        repository.output("sh", &["-c", &rename]);
        repository.commit("Move");
        repository.git(&["remote", "add", "origin", repository.root.to_str().unwrap()]);
        let text = text
            .replace("oci://registry.example.com/apps", &format!("oci://{HOST}/built --plain-http"))
            .replace("/tmp/kubeconfig", &format!("{}/written", repository.outside.path().display()))
            .replace("-n fleet", &format!("-n {namespace}"))
            .replace("--timeout 1h", "--timeout $TIMEOUT");
        Some(Self { story, repository, workflow: serde_saphyr::from_str(&text).unwrap() })
    }

    /// Runs all scripts of a job. Returns the exit code and the output of the first that has failed, or else of the last.
    fn job(&self, name: &str) -> (Option<i32>, String) {
        self.job_after("", name)
    }

    /// Runs a job with the commands in `setup` before each script.
    fn job_after(&self, setup: &str, name: &str) -> (Option<i32>, String) {
        let job = self.workflow["jobs"].get(name).unwrap_or(&self.workflow[name]);
        let texts = |list: &Value, pointer: &str| -> Vec<String> {
            let items = list.as_array().into_iter().flatten();
            items.filter_map(|it| Some(it.pointer(pointer)?.as_str()?.to_owned())).collect()
        };
        let mut scripts = texts(&job["steps"], "/run");
        scripts.extend(["script", "after_script"].map(|it| texts(&job[it], "").join("\n")));
        let mut start = format!("{RUNNER}{setup}\n");
        let of_steps = job["steps"].as_array().into_iter().flatten().map(|it| &it["env"]);
        let variables =
            of_steps.chain([&job["env"], &job["variables"]]).filter_map(Value::as_object).flatten();
        for (variable, value) in variables.filter(|(_, value)| !value.to_string().contains("${{")) {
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

    /// Commits the edit on a branch, and plans its merge. Returns the exit code, and the request with the comment.
    fn propose(&self, edit: impl FnOnce(&Repository)) -> (Option<i32>, String) {
        let repository = &self.repository;
        repository.git(&["checkout", "--quiet", "-B", "change"]);
        repository.git(&["clean", "--quiet", "--force"]);
        edit(repository);
        repository.commit("Change");
        repository.commit("Polish");
        repository.git(&["checkout", "--quiet", "--detach", "main"]);
        repository.git(&["merge", "--quiet", "--no-ff", "--no-edit", "change"]);
        (self.job("plan").0, std::fs::read_to_string(repository.outside.path().join("comment")).unwrap())
    }

    fn expect(&self, job: &str, code: i32, part: &str) {
        let (found, said) = self.job(job);
        assert!(found == Some(code) && said.contains(part), "{job}: {said}");
    }

    /// Gives the pull request these comments, each with its author. Author 1 is the pipeline's account.
    fn set_comments(&self, comments: &[(u8, &str)]) {
        let comments = comments.iter().zip(1..).map(|(&(author, body), id)| {
            let login = if author == 1 { "github-actions[bot]" } else { "reviewer" };
            json!({ "id": id, "body": body, "author": { "id": author }, "user": { "login": login } })
        });
        std::fs::write(
            self.repository.outside.path().join("comments"),
            comments.collect::<Value>().to_string(),
        )
        .unwrap();
    }

    fn merge(&self, summary: &str) {
        self.repository.git(&["checkout", "--quiet", "-B", "main"]);
        self.expect("apply", 0, summary);
    }

    /// Expects a result of the job `follow`, in its log or in its summary.
    fn follow(&self, timeout: &str, code: i32, part: &str) {
        let (found, mut said) = self.job_after(&format!("TIMEOUT={timeout}"), "follow");
        said += &std::fs::read_to_string(self.repository.outside.path().join("summary")).unwrap_or_default();
        assert!(found == Some(code) && said.contains(part), "{found:?}: {said}");
    }

    /// Returns the results of the job `follow` if `wait` exits with 1, 2 and 3.
    fn failed_waits(&self) -> [(Option<i32>, String); 3] {
        [1, 2, 3].map(|code| self.job_after(&format!("solar-controller() {{ return {code}; }}"), "follow"))
    }
}

/// `create` and `edit` are the requests that write a new comment and the third one.
fn a_change_is_reviewed_applied_and_followed(runner: &Runner, namespace: &str, create: &str, edit: &str) {
    runner.story.create_release("by-hand", json!({}));
    runner.merge("3 created");
    runner.follow("2m", 0, "not confirmed");

    runner.set_comments(&[(1, "Coverage"), (2, MARKER)]);
    let (code, comment) = runner.propose(|it| it.replace("applications/shop/values.yaml", "1.4", "1.5"));
    let start = format!("{create}\n{MARKER}\n### Plan: 1 Target: 1 to upgrade");
    assert!(code == Some(0) && comment.starts_with(&start) && comment.contains("shop:1.5"), "{comment}");
    runner.merge("1 changed, 4 unchanged");
    // The Target has no cluster, so the job warns until a person lets the rollout go on without it.
    runner.story.until_condition("Release", "shop", "RolledOut", "BudgetExceeded");
    runner.follow("0s", if namespace == "github" { 0 } else { 3 }, "has no TargetReport");
    let (code, said) = runner
        .story
        .pipeline(&runner.repository, &format!("solar-controller rollout skip {namespace}/shop edge"));
    assert_eq!(code, Some(0), "{said}");
    runner.story.until_condition("Release", "shop", "RolledOut", "Complete");
    runner.follow("2m", 0, "shop: succeeded");

    runner.set_comments(&[
        (1, "Coverage"),
        (2, MARKER),
        (1, comment.split_once('\n').unwrap().1),
        (1, "Lint"),
    ]);
    let (code, comment) = runner.propose(|it| drop(it.git(&["rm", "fleet/policies.yaml"])));
    assert!(
        code == Some(1) && comment.starts_with(edit) && comment.contains("LimitRange defaults is deleted"),
        "{comment}"
    );
    runner.story.kubectl(&["get", "release/policies"]);
    runner.merge("4 unchanged, 1 pruned");
    runner.story.kubectl(&["wait", "--for=delete", "--timeout=2m", "release/policies"]);
    runner.story.kubectl(&["get", "release/by-hand", "release/banner"]);

    runner.repository.git(&["checkout", "--quiet", "HEAD^"]);
    runner.expect("apply", 0, "nothing is written");
}

#[test]
fn the_workflow_for_github_works() {
    let Some(runner) = Runner::new(".github/workflows/fleet.yaml", "github") else { return };
    let results = runner.failed_waits().map(|(code, said)| (code, said.starts_with("::warning::")));
    assert_eq!(results, [(Some(1), false), (Some(2), false), (Some(0), true)]);
    a_change_is_reviewed_applied_and_followed(
        &runner,
        "github",
        "POST /repos/acme/fleet/issues/7/comments",
        "PATCH /repos/acme/fleet/issues/comments/3",
    );
}

#[test]
fn the_workflow_for_gitlab_works() {
    let Some(runner) = Runner::new(".gitlab-ci.yml", "gitlab") else { return };
    assert_eq!(runner.failed_waits().map(|it| it.0), [1, 2, 3].map(Some));
    assert_eq!(runner.workflow["follow"]["allow_failure"], json!({ "exit_codes": [3] }));
    let (_, log) = runner.job_after("curl() { return 22; }; solar-controller() { echo 'The plan'; }", "plan");
    assert!(log.contains("The plan"), "a job that may not comment hides its plan: {log}");
    a_change_is_reviewed_applied_and_followed(
        &runner,
        "gitlab",
        "POST /projects/5/merge_requests/7/notes",
        "PUT /projects/5/merge_requests/7/notes/3",
    );
}
