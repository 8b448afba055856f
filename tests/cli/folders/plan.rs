//! `plan` against a cluster, for Releases with the fields of `build`.

use test_support::repository::Repository;

use super::Team;
use crate::cli::text;

fn plan(team: &Team, path: &str) -> (Option<i32>, String) {
    let ran =
        team.connected("solar-controller").args(["plan", "--server-side", "-f", path]).output().unwrap();
    (ran.status.code(), text(&[ran.stdout, ran.stderr].concat()))
}

#[test]
fn a_plan_builds_the_folders_and_refuses_a_rename_that_would_uninstall() {
    let Some(team) = Repository::example_releases().map(Team::with) else { return };
    let (code, said) = plan(&team, "fleet");
    assert!(code == Some(1) && said.contains("Install banner (Release fleet/banner) on 4 Targets"), "{said}");
    team.deliver();
    team.kubectl(&[
        "wait",
        "--for=jsonpath={.status.targets.installed}=4",
        "--timeout=2m",
        "release/shop",
        "release/policies",
        "release/banner",
    ]);
    team.commit("Change nothing");
    let (code, said) = plan(&team, "fleet");
    assert!(
        code == Some(0) && said.starts_with("No workload would change.") && !said.contains("warning"),
        "{said}"
    );

    team.replace("applications/policies/limits.yaml", "64Mi", "32Mi");
    let (code, said) = plan(&team, "fleet");
    assert!(
        code == Some(1) && said.contains("4 Targets: 4 to upgrade") && !said.contains("warning"),
        "{said}"
    );

    team.write("../other.yaml", test_support::repository::release("probe", serde_json::json!({ "chart": { "url": "file://checkout/applications/policies" }, "uniqueName": "other" })));
    let ran = team
        .connected("solar-controller")
        .args(["plan", "--root", "..", "-f", "../other.yaml"])
        .output()
        .unwrap();
    assert!(text(&ran.stderr).contains("would get another unique name: add `uniqueName: probe`"), "{ran:?}");

    // A second Release of the same folder is no rename, even in a plan for its file alone.
    team.output("cp", &["fleet/policies.yaml", "fleet/rules.yaml"]);
    team.replace("fleet/rules.yaml", "name: policies", "name: rules");
    assert_eq!(plan(&team, "fleet/rules.yaml").0, Some(1));
    team.output("rm", &["fleet/policies.yaml"]);
    let (code, said) = plan(&team, "fleet");
    assert!(
        code == Some(2) && said.contains("fleet/rules.yaml: ") && said.contains("add `uniqueName: policies`"),
        "{said}"
    );
    team.replace("fleet/rules.yaml", "spec:\n", "spec:\n  uniqueName: policies\n");
    let (code, said) = plan(&team, "fleet");
    assert!(code == Some(1) && said.contains("takes over the workload of Release fleet/policies"), "{said}");
}

#[test]
fn a_plan_says_that_the_data_that_picks_a_variant_passes_the_stages() {
    let Some(team) = Repository::example_releases().map(Team::with) else { return };
    team.replace("fleet/banner.yaml", "spec:\n", "spec:\n  rollout: {stages: [{name: all}]}\n");
    team.deliver();
    team.kubectl(&["wait", "--for=jsonpath={.status.targets.installed}=4", "--timeout=2m", "release/banner"]);
    team.write(
        "../lab.yaml",
        team.kubectl(&["get", "target", "lab", "-o", "yaml"]).replace("munich", "hamburg"),
    );
    let (_, said) = plan(&team, "../lab.yaml");
    let expected = "Upgrade banner (Release fleet/banner) on 1 Target, in stage 1, all";
    assert!(said.contains(expected) && said.contains(r#"+ values.variant: "hamburg""#), "{said}");
}
