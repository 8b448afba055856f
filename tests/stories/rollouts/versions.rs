//! No cluster gets a lower or a failed version unless a person has asked for it.

use std::collections::BTreeSet;

use clap::Parser as _;
use serde_json::{Value, json};
use solar_api::names::{
    APPLIED_ANNOTATION, RECONCILE_ANNOTATION, SIMULATE_LABEL, SOURCE_COMMIT_ANNOTATION,
    SOURCE_SUBJECT_ANNOTATION,
};
use solar_controller::cli::inspect::{status, trace};
use solar_controller::cli::steer::rollout;
use solar_controller::cli::{Cli, Command};
use test_support::fleet::{
    MOMENT, broken, command, counts, edit, fleet, join, label, reason, release, replicas, stages,
};
use test_support::scene::{HERE, object, pass};
use test_support::{REGISTRY, Simulation, on_paused_time};

use super::applications::{SCAN, TARGETS, chart, user, versions};
use super::plan;
use crate::quick::stages::{expect, staged};

/// Returns a fleet that follows `1.x`, and runs 1.0.0. The last stage has these further fields.
pub(super) async fn following(rest: Value) -> Simulation {
    let sim = fleet(&TARGETS).await;
    user(&sim).chart("1.0.0", "").await;
    edit(&sim, chart("1.x")).await;
    let mut spec = stages(json!({}), rest);
    spec["rollout"]["undoAfter"] = "1s".into();
    edit(&sim, spec).await;
    sim
}

/// Pushes a version, and asks for a lookup.
pub(super) async fn publish(sim: &Simulation, version: &str) {
    user(sim).chart(version, "").await;
    let request = json!({ "metadata": { "annotations": { RECONCILE_ANNOTATION: version } } });
    sim.patch("releases", "fleet", "web", request).await;
    pass(MOMENT).await;
}

/// Lets `version` fail on the canary until it is withdrawn.
pub(super) async fn publish_bad(sim: &Simulation, version: &str) {
    label(sim, "c-1", SIMULATE_LABEL, "failing").await;
    publish(sim, version).await;
    label(sim, "c-1", SIMULATE_LABEL, "running").await;
    pass(MOMENT).await;
    assert_eq!(reason(sim, "RolledOut"), "Withdrawn");
}

/// Replaces the Release by `shop`, whose spec has this `change`.
async fn rename(sim: &Simulation, change: Value) {
    let mut spec = release(sim)["spec"].take();
    json_patch::merge(&mut spec, &change);
    sim.server.install(object("Release", "fleet", "shop", spec)).unwrap();
    for target in TARGETS {
        let spec = json!({ "spec": { "releaseRef": { "name": "shop" } } });
        sim.patch("releasebindings", "fleet", &format!("{target}-web"), spec).await;
    }
    sim.delete(&format!("{HERE}/releases/web")).await;
    pass(SCAN).await;
}

/// Returns the version that each cluster reports.
pub(super) fn reported(sim: &Simulation) -> [Value; 2] {
    let report = |target| sim.server.get_object("TargetReport", "fleet", target).unwrap();
    TARGETS.map(|target| report(target)["spec"]["releases"][0]["chartVersion"].take())
}

pub(super) fn revision(sim: &Simulation) -> String {
    release(sim)["status"]["rollout"]["revision"].as_str().unwrap().to_owned()
}

#[test]
fn a_bad_value_neither_blames_the_version_nor_travels_with_the_next_one() {
    on_paused_time(|| async {
        let sim = following(json!({ "approval": "Manual" })).await;
        publish(&sim, "1.1.0").await;
        edit(&sim, broken(2)).await;
        assert_eq!(reason(&sim, "RolledOut"), "Withdrawn");
        edit(&sim, replicas(1)).await;
        assert_eq!(reported(&sim), ["1.1.0", "1.0.0"]);

        edit(&sim, broken(3)).await;
        let failed = revision(&sim);
        publish(&sim, "1.2.0").await;
        assert_eq!((revision(&sim), reason(&sim, "Following")), (failed, "VersionSkipped".into()));
        edit(&sim, replicas(4)).await;
        assert_eq!((reported(&sim), counts(&sim)), (["1.2.0", "1.0.0"].map(Value::from), vec![4, 1]));
    });
}

#[test]
fn an_undo_across_two_versions_withdraws_both_and_the_history_names_them() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        let first = revision(&sim);
        publish(&sim, "1.1.0").await;
        publish(&sim, "1.2.0").await;
        command(&sim, &["undo", "--now", "--to-revision", &first]).await.unwrap();
        edit(&sim, chart("1.x")).await;
        edit(&sim, replicas(2)).await;
        pass(SCAN).await;
        assert_eq!((versions(&sim), counts(&sim)), (["1.0.0", "1.0.0"].map(Value::from), vec![2, 2]));

        let line = ["solar-controller", "rollout", "history", "fleet/web"];
        let Command::Rollout(history) = Cli::parse_from(line).command else { unreachable!() };
        let mut text = String::new();
        rollout::execute_with(&history, &sim.client, &sim.running.app.clock, |it| text.push_str(it))
            .await
            .unwrap();
        let table = text.lines().take_while(|it| !it.is_empty());
        let rows = table.map(|line| line.split_whitespace().skip(1).take(2).collect::<Vec<_>>().join(" "));
        let expected =
            ["ROLE VERSION", "previous 1.0.0", "withdrawn 1.1.0", "withdrawn 1.2.0", "stable 1.0.0"];
        assert_eq!(rows.collect::<Vec<_>>(), expected, "{text}");
    });
}

#[test]
fn an_undo_to_an_unapproved_revision_leaves_the_stage_with_the_approval_on_the_stable_one() {
    on_paused_time(|| async {
        let sim = following(json!({ "approval": "Manual", "soak": "1h" })).await;
        edit(&sim, replicas(2)).await;
        let unapproved = revision(&sim);
        edit(&sim, replicas(3)).await;
        command(&sim, &["approve"]).await.unwrap();
        assert_eq!(counts(&sim), [3, 3]);
        command(&sim, &["undo", "--to-revision", &unapproved]).await.unwrap();
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![2, 1], "AwaitingApproval".into()));
    });
}

#[test]
fn a_withdrawn_version_stays_withdrawn_after_a_rename_or_without_stages() {
    for is_renamed in [true, false] {
        on_paused_time(move || async move {
            let sim = following(json!({})).await;
            publish_bad(&sim, "1.1.0").await;
            let mut change = replicas(2);
            if is_renamed {
                rename(&sim, change).await;
            } else {
                change["rollout"] = Value::Null;
                edit(&sim, change).await;
            }
            assert_eq!((reported(&sim), counts(&sim)), (["1.0.0", "1.0.0"].map(Value::from), vec![2, 2]));
        });
    }
}

#[test]
fn no_target_takes_a_withdrawn_version_from_a_renamed_release_without_stages() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        publish_bad(&sim, "1.1.0").await;
        rename(&sim, json!({ "rollout": null })).await;
        let held = sim.condition("Release", "fleet", "shop", "Deliverable").unwrap().2;
        assert!(held.contains("1.1.0, which was withdrawn from this workload"), "{held}");
        assert_eq!(reported(&sim), ["1.0.0", "1.0.0"]);

        let target = json!({ "renderRegistryRef": { "name": "charts" } });
        let binding = json!({ "targetRef": { "name": "new" }, "releaseRef": { "name": "shop" } });
        sim.server.install(object("Target", "fleet", "new", target)).unwrap();
        sim.server.install(object("ReleaseBinding", "fleet", "new-shop", binding)).unwrap();
        pass(SCAN).await;
        let status = sim.server.get_object("Target", "fleet", "new").unwrap()["status"].take();
        assert!(status["held"].to_string().contains("1.1.0, which was withdrawn"), "{status}");

        sim.patch("releases", "fleet", "shop", json!({ "spec": chart("1.1.0") })).await;
        pass(SCAN).await;
        assert_eq!(sim.condition("Target", "fleet", "new", "Ready").unwrap().0, "True");
    });
}

#[test]
fn a_succession_whose_new_version_fails_returns_to_the_version_before() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        user(&sim).chart("1.1.0", "").await;
        label(&sim, "c-1", SIMULATE_LABEL, "failing").await;
        rename(&sim, json!({})).await;
        let status = sim.server.get_object("Release", "fleet", "shop").unwrap()["status"]["chart"].take();
        assert_eq!(status["withdrawnVersions"], json!([{ "chart": "web", "version": "1.1.0" }]));
        assert_eq!(reported(&sim), ["1.0.0", "1.0.0"]);
    });
}

#[test]
fn a_target_that_joins_during_a_takeover_waits_for_its_stage() {
    on_paused_time(|| async {
        let sim = following(json!({ "approval": "Manual" })).await;
        publish(&sim, "1.1.0").await;
        join(&sim, "r-2");
        let spec = json!({ "spec": { "releaseRef": { "name": "shop" } } });
        sim.patch("releasebindings", "fleet", "r-2-web", spec).await;
        rename(&sim, replicas(2)).await;
        assert_eq!(counts(&sim), [2, 1, 0]);
    });
}

#[test]
fn stages_that_are_added_with_a_wider_range_can_return_to_the_version_that_ran() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        for version in ["1.0.0", "2.0.0"] {
            user(&sim).chart(version, "").await;
        }
        edit(&sim, chart("1.x")).await;
        let mut spec = stages(json!({}), json!({ "approval": "Manual" }));
        json_patch::merge(&mut spec, &chart(">=1.0.0"));
        edit(&sim, spec).await;
        assert_eq!(reported(&sim), ["2.0.0", "1.0.0"]);
        let revisions =
            sim.server.objects("ReleaseRevision").map(|it| it["spec"]["chart"]["version"].to_string());
        assert_eq!(revisions.collect::<BTreeSet<_>>(), [r#""1.0.0""#, r#""2.0.0""#].map(String::from).into());
        command(&sim, &["undo"]).await.unwrap();
        assert_eq!(reported(&sim), ["1.0.0", "1.0.0"]);
    });
}

#[test]
fn an_undo_after_a_second_attempt_does_not_start_the_first_one_again() {
    on_paused_time(|| async {
        let sim = following(json!({ "approval": "Manual" })).await;
        publish(&sim, "1.1.0").await;
        edit(&sim, replicas(2)).await;
        command(&sim, &["undo"]).await.unwrap();
        pass(SCAN).await;
        assert_eq!((reported(&sim), counts(&sim)), (["1.0.0", "1.0.0"].map(Value::from), vec![1, 1]));
    });
}

#[test]
fn a_deleted_version_is_kept_and_named_also_by_a_renamed_release() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        publish(&sim, "1.9.0").await;
        sim.store.remove_tag("charts/web", "1.9.0");
        publish(&sim, "1.3.0").await;
        assert_eq!(
            (reported(&sim), reason(&sim, "Following")),
            (["1.9.0", "1.9.0"].map(Value::from), "VersionGone".into())
        );

        rename(&sim, json!({ "rollout": null })).await;
        let held = sim.condition("Release", "fleet", "shop", "Deliverable").unwrap().2;
        assert!(held.contains("has chosen version 1.3.0, but the Target runs 1.9.0"), "{held}");
        assert_eq!(reported(&sim), ["1.9.0", "1.9.0"]);
        sim.patch("releases", "fleet", "shop", json!({ "spec": chart("1.3.x") })).await;
        pass(MOMENT).await;
        assert_eq!(reported(&sim), ["1.3.0", "1.3.0"]);
    });
}

#[test]
fn a_dependent_waits_on_each_target_for_the_rollout_of_its_dependency() {
    on_paused_time(|| async {
        let sim = following(json!({ "approval": "Manual" })).await;
        let spec = json!({
            "componentVersionRef": { "name": "web-1" }, "uniqueName": "zone", "targetNamespace": "zone",
            "targetSelector": {}, "dependsOn": [{ "name": "web" }],
        });
        sim.server.install(object("Release", "fleet", "zone", spec)).unwrap();
        pass(MOMENT).await;
        edit(&sim, replicas(2)).await;
        sim.patch("releases", "fleet", "zone", json!({ "spec": replicas(2) })).await;
        pass(MOMENT).await;
        let held = |target| {
            sim.server.get_object("Target", "fleet", target).unwrap()["status"]["held"][0]["release"].clone()
        };
        assert_eq!(TARGETS.map(held), [Value::Null, "fleet/zone".into()], "{}", sim.describe());
        command(&sim, &["undo"]).await.unwrap();
        assert_eq!(TARGETS.map(held), [Value::Null, Value::Null]);
    });
}

#[test]
fn plan_does_not_promise_that_a_wider_range_changes_nothing() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        for (range, text, has_changes) in [
            ("1.x", "No workload would change.", false),
            ("1.0.0", "No workload would change.", false),
            (">=1.0.0", "Workloads may change: see the warnings.", true),
        ] {
            let mut edited = release(&sim);
            edited["spec"]["chart"]["version"] = range.into();
            let plan = plan::run(&sim, edited.to_string(), &[]).await.unwrap();
            assert_eq!(
                (&*plan.text, plan.has_changes, plan.warnings.len()),
                (text, has_changes, has_changes.into())
            );
        }
    });
}

#[test]
fn trace_leads_from_a_missing_version_to_the_component_whose_discovery_fails() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        let spec = json!({ "registry": REGISTRY, "repository": "apps/helo", "semver": "1.x" });
        let mut component = object("Component", "fleet", "hello", spec);
        let no_versions = json!({
            "type": "Discovered", "status": "False", "reason": "NoVersions", "message": "check spec.repository",
            "lastTransitionTime": "2026-01-01T00:00:00Z", "observedGeneration": 1,
        });
        component["status"] = json!({ "conditions": [no_versions] });
        sim.server.install(component).unwrap();
        edit(&sim, json!({ "componentVersionRef": { "name": "hello-1-0-0" } })).await;
        for object in ["release/fleet/web", "target/fleet/c-1"] {
            let Command::Trace(args) = Cli::parse_from(["solar-controller", "trace", object]).command else {
                unreachable!()
            };
            let text = trace::show(&args, &sim.client, "", &sim.running.app.clock).await.unwrap();
            assert!(text.contains("Component fleet/hello") && !text.contains("Create it"), "{text}");
        }
    });
}

/// Returns the version that `build` gives a chart whose hash repeats `digit`.
fn built(digit: char) -> String {
    format!("1.0.0+content.{}", digit.to_string().repeat(16))
}

/// Applies what `build` prints for a commit with this chart and this number of replicas.
async fn commit(sim: &Simulation, digit: char, count: u64) {
    let mut spec = chart(&built(digit));
    spec["values"] = json!({ "replicaCount": count });
    let annotations = json!({
        SOURCE_COMMIT_ANNOTATION: digit.to_string().repeat(40),
        SOURCE_SUBJECT_ANNOTATION: format!("Run {count}"),
    });
    sim.patch(
        "releases",
        "fleet",
        "web",
        json!({ "metadata": { "annotations": annotations }, "spec": spec }),
    )
    .await;
    pass(MOMENT).await;
}

/// Returns a fleet with stages that runs the build `5`. The registry also has `1` and `9`.
async fn with_builds() -> Simulation {
    let sim = fleet(&TARGETS).await;
    for digit in ['1', '5', '9'] {
        user(&sim).chart(&built(digit), "").await;
    }
    commit(&sim, '5', 5).await;
    let mut spec = stages(json!({}), json!({}));
    spec["rollout"]["undoAfter"] = "1s".into();
    edit(&sim, spec).await;
    sim
}

fn both(digit: char, count: u64) -> ([Value; 2], Vec<u64>) {
    ([built(digit).into(), built(digit).into()], vec![count; 2])
}

/// Returns the commits in the grid: that of the column, and those of the cells, with `g` for a commit that is only given. The last text is the row of `status`.
async fn shown_commits(sim: &Simulation) -> String {
    let (source, clock) =
        (std::sync::Arc::new(solar_fleet::Source::new(sim.client.clone(), None)), &sim.running.app.clock);
    source.list(&solar_page::kinds().collect::<Vec<_>>(), |_, _| ()).await;
    let (_, page) = solar_page::document(&source, "", &"/".parse().unwrap(), clock.wall()).await;
    let mut grid: Vec<_> = page.split("1.0.0 (").skip(1).map(|it| &it[..1]).collect();
    grid[1..].sort_unstable();
    let Command::Status(args) = Cli::parse_from(["solar-controller", "status"]).command else {
        unreachable!()
    };
    let printed = status::show(&args, &sim.client, "", clock).await.unwrap();
    let row = printed.lines().find_map(|it| it.strip_prefix("fleet/web ")).expect(&printed);
    grid.into_iter().chain(row.split_whitespace().skip(1)).collect::<Vec<_>>().join(" ")
}

/// Returns what `status NAME` prints, or its error, with single spaces between the words.
async fn status_of(sim: &Simulation, name: &str) -> String {
    let Command::Status(args) = Cli::parse_from(["solar-controller", "status", name]).command else {
        unreachable!()
    };
    let printed =
        status::show(&args, &sim.client, "", &sim.running.app.clock).await.unwrap_or_else(|why| why);
    printed.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_grid_and_status_never_show_a_commit_as_installed_before_it_is() {
    on_paused_time(|| async {
        let sim = with_builds().await;
        let mut spec = stages(json!({}), json!({ "approval": "Manual" }));
        spec["rollout"]["undoAfter"] = Value::Null;
        edit(&sim, spec).await;
        commit(&sim, '9', 9).await;
        assert_eq!(shown_commits(&sim).await, "9 5 9 (9999999) 1 current, 1 behind AwaitingApproval");
        let shown = status_of(&sim, "fleet/web").await;
        let (behind, current) = (
            format!("fleet/{} Behind 1.0.0 (5555555)", TARGETS[1]),
            format!("fleet/{} Current 1.0.0 (9999999)", TARGETS[0]),
        );
        assert!(
            shown.starts_with(
                "Release fleet/web wants 1.0.0 (9999999): 1 current, 1 behind AwaitingApproval: "
            ),
            "{shown}"
        );
        assert!(shown.ends_with(&format!("TARGET STATE RUNS {behind} {current}")), "{shown}");
        let shown = status_of(&sim, TARGETS[1]).await;
        assert!(
            shown.contains("fleet/web Behind 1.0.0 (5555555) 1.0.0 (9999999) AwaitingApproval: "),
            "{shown}"
        );
        assert!(status_of(&sim, "fleet/wbe").await.contains("There are release/fleet/web, target/fleet/"));
        let summary = release(&sim)["status"]["summary"].take();
        assert_eq!(
            [&summary["state"], &summary["progress"], &summary["reason"]],
            ["Behind", "1/2", "AwaitingApproval"]
        );
        command(&sim, &["undo"]).await.unwrap();
        assert_eq!(shown_commits(&sim).await, "5 5 5 (5555555) 2 current");

        edit(&sim, json!({ "rollout": null })).await;
        commit(&sim, '1', 1).await;
        assert_eq!(shown_commits(&sim).await, "1 1 1 (1111111) 2 current");
        label(&sim, TARGETS[0], SIMULATE_LABEL, "failing").await;
        label(&sim, TARGETS[1], SIMULATE_LABEL, "silent").await;
        commit(&sim, '5', 6).await;
        assert_eq!(shown_commits(&sim).await, "5 g g (5555555) 1 updating, 1 failed");
    });
}

/// Returns what `rollout` prints for a `line`.
async fn printed(sim: &Simulation, line: &str) -> Result<String, String> {
    let words = ["solar-controller", "rollout"].into_iter().chain(line.split(' '));
    let Command::Rollout(command) = Cli::parse_from(words).command else { unreachable!() };
    let mut said = String::new();
    rollout::execute_with(&command, &sim.client, &sim.running.app.clock, |it| said.push_str(it)).await?;
    pass(MOMENT).await;
    Ok(said)
}

#[test]
fn a_patch_and_a_range_say_so_and_borrow_no_commit() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        let annotations =
            json!({ SOURCE_COMMIT_ANNOTATION: "a".repeat(40), SOURCE_SUBJECT_ANNOTATION: "Grow" });
        let change = json!({ "metadata": { "annotations": annotations }, "spec": replicas(2) });
        sim.patch("releases", "fleet", "web", change).await;
        pass(MOMENT).await;
        user(&sim).chart("1.1.0", "").await;
        pass(SCAN).await;
        edit(&sim, replicas(3)).await;
        let history = printed(&sim, "history fleet/web").await.unwrap();
        let causes = ["aaaaaaa Grow", "picked by the version range", "patched outside git"];
        let last: Vec<_> = history.lines().skip(2).take_while(|it| !it.is_empty()).collect();
        assert!(last.len() == 3 && last.iter().zip(causes).all(|(line, it)| line.ends_with(it)), "{history}");
    });
}

/// Returns a fleet in which the commit `9` has waited for an approval, until `1` has replaced it.
async fn with_two_open_commits() -> Simulation {
    let sim = with_builds().await;
    edit(&sim, stages(json!({}), json!({ "approval": "Manual" }))).await;
    commit(&sim, '9', 9).await;
    commit(&sim, '1', 1).await;
    sim
}

#[test]
fn an_approver_sees_the_commits_and_which_of_them_nobody_has_approved() {
    on_paused_time(|| async {
        let commits = [" 1111111 Run 1", " [not approved for stage rest] 9999999 Run 9"];
        for (line, expected) in [
            (
                "diff fleet/web",
                "The files of the chart change. Add --render to see how.\n- values.replicaCount: 5",
            ),
            ("approve fleet/web", "may enter stage rest"),
            (
                "expedite fleet/web --reason CVE --revision ID",
                "was not approved, unless that was reverted: 9999999.",
            ),
        ] {
            let sim = with_two_open_commits().await;
            let source = std::sync::Arc::new(solar_fleet::Source::new(sim.client.clone(), None));
            source.list(&solar_page::kinds().collect::<Vec<_>>(), |_, _| ()).await;
            let (address, now) = ("/releases/fleet/web".parse().unwrap(), sim.running.app.clock.wall());
            let (_, page) = solar_page::document(&source, "", &address, now).await;
            assert!(commits.iter().all(|it| page.contains(&format!("{it}</li>"))), "{page}");

            let id = release(&sim)["status"]["rollout"]["revision"].take();
            let said = printed(&sim, &line.replace("ID", id.as_str().unwrap())).await.unwrap();
            let listed: Vec<_> =
                said.lines().filter_map(|it| it.strip_prefix("  r")).map(|it| &it[9..]).collect();
            assert!(listed == commits && said.contains(expected) && !said.contains("content."), "{said}");
        }
    });
}

#[test]
fn a_commit_stands_for_its_revision_unless_it_is_unknown_or_ambiguous() {
    on_paused_time(|| async {
        let sim = with_two_open_commits().await;
        for (line, expected) in [
            ("approve fleet/web --revision 9999999", &["rolls out revision"][..]),
            (
                "approve fleet/web --revision 7777",
                &["no revision from commit 7777", "1111111 Run 1", "9999999 Run 9"],
            ),
            ("check fleet/web smoke --pass --revision 7777", &["no revision from commit 7777"]),
        ] {
            let said = printed(&sim, line).await.unwrap_err();
            assert!(expected.iter().all(|it| said.contains(it)), "{said}");
        }
        assert!(
            printed(&sim, "diff fleet/web 9999 1111").await.unwrap().contains("- values.replicaCount: 9")
        );
        let id = release(&sim)["status"]["rollout"]["revision"].take();
        let next = format!("rollout approve fleet/web --revision {}", id.as_str().unwrap());
        assert!(release(&sim)["status"]["conditions"].to_string().contains(&next));
        printed(&sim, "approve fleet/web --revision 1111111").await.unwrap();
        assert_eq!((versions(&sim), counts(&sim)), both('1', 1));
        printed(&sim, "undo fleet/web --to-revision 5555 --now").await.unwrap();
        assert_eq!((versions(&sim), counts(&sim)), both('5', 5));

        let similar = json!({ SOURCE_COMMIT_ANNOTATION: "5555a".repeat(8) });
        sim.patch(
            "releases",
            "fleet",
            "web",
            json!({ "metadata": { "annotations": similar }, "spec": replicas(2) }),
        )
        .await;
        pass(MOMENT).await;
        let said = printed(&sim, "pause fleet/web --revision 5555").await.unwrap_err();
        assert!(said.contains("several") && said.contains("5555555") && said.contains("5555a55"), "{said}");
    });
}

#[test]
fn an_undo_leaves_the_content_of_a_release_from_apply_to_git() {
    on_paused_time(|| async {
        let sim = with_builds().await;
        sim.patch(
            "releases",
            "fleet",
            "web",
            json!({ "metadata": { "annotations": { APPLIED_ANNOTATION: "{}" } } }),
        )
        .await;
        commit(&sim, '9', 9).await;
        let (spec, said) = (release(&sim)["spec"].take(), command(&sim, &["undo"]).await.unwrap_err());
        assert!(said.starts_with("Your pipeline") && said.contains("add --now"), "{said}");
        command(&sim, &["undo", "--now"]).await.unwrap();
        assert_eq!((versions(&sim), counts(&sim)), both('5', 5));
        assert_eq!(release(&sim)["spec"], spec);
    });
}

#[test]
fn now_finishes_a_revert_that_waits_for_a_freeze_in_git() {
    for is_named in [false, true] {
        on_paused_time(move || async move {
            let sim = staged(json!({}), json!({})).await;
            edit(&sim, replicas(2)).await;
            let good = release(&sim)["status"]["rollout"]["revision"].take();
            edit(&sim, replicas(3)).await;
            let stamp = json!({ APPLIED_ANNOTATION: r#"{"orders":{"paused":true}}"# });
            sim.patch("releases", "fleet", "web", json!({ "metadata": { "annotations": stamp } })).await;
            edit(&sim, json!({ "rollout": { "paused": true } })).await;
            edit(&sim, replicas(2)).await;
            expect(&sim, "Paused", &[3, 3, 3]);

            let all = ["undo", "--now", "--to-revision", good.as_str().unwrap()];
            command(&sim, if is_named { &all[..] } else { &all[..2] }).await.unwrap();
            assert_eq!(counts(&sim), [2, 2, 2]);
            let said = printed(&sim, "resume fleet/web").await.unwrap();
            assert!(said.contains("overrides the pause in git"), "{said}");
        });
    }
}

#[test]
fn an_undo_of_an_edit_without_stages_says_to_revert_it_even_after_stages_are_added() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        for change in [broken(2), stages(json!({}), json!({}))] {
            edit(&sim, change).await;
            for arguments in [&["undo"][..], &["undo", "--now"]] {
                let said = command(&sim, arguments).await.unwrap_err();
                assert!(said.contains("revert the edit"), "{said}");
            }
        }
    });
}

#[test]
fn a_build_that_is_missing_matches_no_other_and_holds_its_values_until_it_is_pushed() {
    on_paused_time(|| async {
        let sim = with_builds().await;
        commit(&sim, '7', 7).await;
        pass(SCAN).await;
        assert_eq!((versions(&sim), counts(&sim)), both('5', 5));
        assert_eq!(reason(&sim, "ComponentVersionResolved"), "LookupFailed");
        publish(&sim, &built('7')).await;
        assert_eq!((versions(&sim), counts(&sim)), both('7', 7));
    });
}

#[test]
fn builds_follow_commits_whether_their_hashes_rise_or_fall_and_the_history_names_the_commits() {
    on_paused_time(|| async {
        let sim = with_builds().await;
        for (digit, count) in [('1', 1), ('9', 9), ('5', 5)] {
            commit(&sim, digit, count).await;
            assert_eq!((versions(&sim), counts(&sim)), both(digit, count));
        }
        let (before, annotations) =
            (revision(&sim), json!({ SOURCE_SUBJECT_ANNOTATION: "Edit another Release" }));
        sim.patch("releases", "fleet", "web", json!({ "metadata": { "annotations": annotations } })).await;
        pass(MOMENT).await;
        assert_eq!((revision(&sim), sim.server.objects("ReleaseRevision").count()), (before, 3));

        let line = ["solar-controller", "rollout", "history", "fleet/web"];
        let Command::Rollout(history) = Cli::parse_from(line).command else { unreachable!() };
        let mut text = String::new();
        rollout::execute_with(&history, &sim.client, &sim.running.app.clock, |it| text.push_str(it))
            .await
            .unwrap();
        let has_all =
            [" 1111111 Run 1", " 5555555 Run 5", " 9999999 Run 9"].iter().all(|it| text.contains(it));
        assert!(has_all && !text.contains("another Release"), "{text}");
    });
}

#[test]
fn a_withdrawn_build_returns_to_the_stable_one_and_a_revert_or_a_fix_ends_that() {
    for (bad, next) in [('9', '5'), ('1', '5'), ('9', '1'), ('1', '9')] {
        on_paused_time(move || async move {
            let sim = with_builds().await;
            label(&sim, "c-1", SIMULATE_LABEL, "failing").await;
            commit(&sim, bad, 2).await;
            label(&sim, "c-1", SIMULATE_LABEL, "running").await;
            pass(MOMENT).await;
            assert_eq!(reason(&sim, "RolledOut"), "Withdrawn");
            assert_eq!((versions(&sim), counts(&sim)), both('5', 5));
            commit(&sim, next, 5).await;
            assert_eq!((versions(&sim), counts(&sim)), both(next, 5));
            assert_eq!(reason(&sim, "Installed"), "UpToDate");
        });
    }
}

#[test]
fn a_new_release_does_not_try_a_build_again_that_was_withdrawn_from_its_workload() {
    on_paused_time(|| async {
        let sim = with_builds().await;
        label(&sim, "c-1", SIMULATE_LABEL, "failing").await;
        commit(&sim, '9', 5).await;
        label(&sim, "c-1", SIMULATE_LABEL, "running").await;
        pass(MOMENT).await;
        rename(&sim, json!({})).await;
        assert_eq!(versions(&sim), both('5', 5).0);
        sim.patch("releases", "fleet", "shop", json!({ "spec": chart(&built('1')) })).await;
        pass(SCAN).await;
        assert_eq!(versions(&sim), both('1', 5).0);
    });
}
