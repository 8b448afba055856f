//! `plan`, and whether the controller then does what it has said.

use clap::Parser as _;
use serde_json::{Value, json};
use solar_controller::cli::deliver::plan;
use solar_controller::cli::{Cli, Command};
use test_support::fleet::{MOMENT, counts, edit, fleet, label, release, stages};
use test_support::scene::{HERE, kill_and_start, object, pass};
use test_support::{Simulation, on_paused_time};

async fn show(sim: &Simulation, file: impl AsRef<[u8]>, format: &str) -> Result<(String, bool), String> {
    run(sim, file, &["-o", format]).await.map(|plan| (plan.text, plan.has_changes))
}

pub async fn run(sim: &Simulation, file: impl AsRef<[u8]>, flags: &[&str]) -> Result<plan::Plan, String> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("a.yaml"), file).unwrap();
    std::fs::write(folder.path().join("notes.txt"), "not a manifest").unwrap();
    let arguments =
        [&["solar-controller", "plan", "-n", "fleet", "-f", folder.path().to_str().unwrap()], flags].concat();
    let Command::Plan(args) = Cli::parse_from(arguments).command else { unreachable!() };
    plan::show(&args, &sim.server.client_for("planner", "default"), &sim.running.app.clock).await
}

/// Each change as action, stage and Targets.
async fn changes(sim: &Simulation, objects: &[Value]) -> Vec<String> {
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
    let plan: Value = serde_json::from_str(&show(sim, list.to_string(), "json").await.unwrap().0).unwrap();
    let line = |it: &Value| {
        format!("{} {} {}", it["action"], it["stage"], it["targets"])
            .replace(['"', '[', ']'], "")
            .replace("fleet/", "")
    };
    plan["changes"].as_array().unwrap().iter().map(line).collect()
}

pub fn web(sim: &Simulation, change: &Value) -> Value {
    let mut spec = release(sim)["spec"].take();
    json_patch::merge(&mut spec, change);
    object("Release", "fleet", "web", spec)
}

#[test]
fn an_edit_is_grouped_by_stage_and_outcome_and_nothing_is_written() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "r-1", "r-2", "x-1"]).await;
        edit(&sim, stages(json!({}), json!({}))).await;
        assert_eq!(
            show(&sim, release(&sim).to_string(), "text").await,
            Ok(("No workload would change.".into(), false))
        );
        let change = json!({
            "values": { "replicaCount": 2 },
            "overrides": [{ "targetSelector": { "matchLabels": { "ring": "x" } }, "values": { "replicaCount": 1 } }],
            "valuesFromTarget": [{ "from": "userdata.domain", "to": "host" }],
        });
        let edited = web(&sim, &change);
        let expected = ["upgrade canary c-1", "upgrade rest x-1", "upgrade rest r-1,r-2"];
        let mut found = changes(&sim, std::slice::from_ref(&edited)).await;
        found[1..].sort_by_key(String::len);
        assert_eq!(found, expected);
        let (text, has_changes) = show(&sim, edited.to_string(), "text").await.unwrap();
        let canary = "Upgrade web (Release fleet/web) on 1 Target, in stage 1, canary\n  fleet/c-1\n  \
                      - values.replicaCount: 1\n  + values.replicaCount: 2\n  + values.host: <userdata.domain>\n";
        assert!(
            has_changes && text.starts_with(canary) && text.ends_with("4 Targets: 4 to upgrade"),
            "{text}"
        );
        assert!(!sim.server.requests().iter().any(|it| &*it.actor == "planner" && it.verb.is_write()));
        edit(&sim, change).await;
        assert_eq!(counts(&sim), [2, 2, 2, 1]);

        for change in [
            json!({ "targetNamespace": "other" }),
            json!({ "valuesFromTarget": [{ "from": "labels.none", "to": "a" }] }),
        ] {
            assert_eq!(changes(&sim, &[web(&sim, &change)]).await, ["blocked null c-1,r-1,r-2,x-1"]);
        }
        let mut rival = web(&sim, &json!({ "priority": 1, "values": { "a": 1 } }));
        rival["metadata"]["name"] = "rival".into();
        let binding = json!({ "targetRef": { "name": "r-1" }, "releaseRef": { "name": "rival" } });
        let file = format!("{rival}\n{}", object("ReleaseBinding", "fleet", "rival", binding));
        let text = show(&sim, file, "text").await.unwrap().0;
        assert!(
            text.starts_with(
                "Upgrade web (Release fleet/rival) on 1 Target, at once: this bypasses the stages"
            ),
            "{text}"
        );
    });
}

#[test]
fn a_workload_that_a_misdirected_binding_keeps_across_a_restart_goes_as_planned() {
    on_paused_time(|| async {
        let mut sim = fleet(&["c-1", "r-1"]).await;
        let bound_to = |target| json!({ "targetRef": { "name": target }, "releaseRef": { "name": "web" } });
        sim.patch("releasebindings", "fleet", "r-1-web", json!({ "spec": bound_to("r-l") })).await;
        kill_and_start(&mut sim, "controller", "controller-2", test_support::options());
        pass(std::time::Duration::from_mins(10)).await;
        assert_eq!(counts(&sim), [1, 1]);

        let binding = |target| [object("ReleaseBinding", "fleet", "r-1-web", bound_to(target))];
        assert_eq!(changes(&sim, &binding("r-1")).await, ["unblocked null r-1"]);
        assert_eq!(changes(&sim, &binding("c-1")).await, ["uninstall null r-1", "unblocked null r-1"]);
        sim.delete(&format!("{HERE}/releasebindings/r-1-web")).await;
        pass(std::time::Duration::from_mins(3)).await;
        assert_eq!(counts(&sim), [1, 0]);
    });
}

#[test]
fn removing_the_stages_of_a_withdrawn_spec_changes_nothing() {
    on_paused_time(|| async {
        let sim = crate::quick::stages::staged(json!({}), json!({})).await;
        edit(&sim, json!({ "rollout": { "undoAfter": "1m" } })).await;
        edit(&sim, test_support::fleet::broken(2)).await;
        pass(std::time::Duration::from_mins(2)).await;
        crate::quick::stages::expect(&sim, "Withdrawn", &[1, 1, 1]);
        assert_eq!(changes(&sim, &[web(&sim, &json!({ "rollout": null }))]).await, [""; 0]);
    });
}

#[test]
fn what_was_held_back_shows_when_the_manifests_let_it_go() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "r-1"]).await;
        edit(&sim, stages(json!({}), json!({ "approval": "Manual" }))).await;
        edit(&sim, test_support::fleet::replicas(2)).await;
        assert_eq!(changes(&sim, &[web(&sim, &json!({ "rollout": null }))]).await, ["upgrade null r-1"]);
        assert_eq!(changes(&sim, &[web(&sim, &stages(json!({}), json!({})))]).await, ["upgrade rest r-1"]);
        let suspend =
            |value| json!({ "metadata": { "annotations": { solar_api::names::SUSPEND_ANNOTATION: value } } });
        sim.patch("targets", "fleet", "r-1", suspend("true")).await;
        let mut resumed = sim.server.get_object("Target", "fleet", "r-1").unwrap();
        json_patch::merge(&mut resumed, &suspend("false"));
        assert_eq!(changes(&sim, &[resumed]).await, ["unblocked null r-1", "upgrade rest r-1"]);
    });
}

#[test]
fn a_typo_uninstalls_nothing_and_its_correction_is_compared_with_what_runs() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1"]).await;
        let version = |name| json!({ "componentVersionRef": { "name": name } });
        assert_eq!(changes(&sim, &[web(&sim, &version("typo"))]).await, ["blocked null c-1"]);
        edit(&sim, version("typo")).await;
        assert_eq!(changes(&sim, &[web(&sim, &version("web-1"))]).await, ["unblocked null c-1"]);
        edit(&sim, test_support::fleet::replicas(2)).await;
        let text = show(&sim, web(&sim, &version("web-1")).to_string(), "text").await.unwrap().0;
        assert!(text.contains("  - values.replicaCount: 1\n  + values.replicaCount: 2\n"), "{text}");

        let spec = json!({ "targetRef": { "name": "c-1" }, "releaseRef": { "name": "none" } });
        let text = show(&sim, object("ReleaseBinding", "fleet", "c-1-web", spec).to_string(), "text")
            .await
            .unwrap()
            .0;
        assert!(text.contains("Hold Release fleet/web on 1 Target") && !text.contains("UNINSTALL"), "{text}");
    });
}

#[test]
fn a_renamed_target_uninstalls_nothing_when_its_bindings_move() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1"]).await;
        let spec = json!({ "targetRef": { "name": "berlin" }, "releaseRef": { "name": "web" } });
        let moved = object("ReleaseBinding", "fleet", "c-1-web", spec);
        let berlin = |former: &[&str]| {
            let spec = json!({ "renderRegistryRef": { "name": "charts" }, "formerNames": former });
            object("Target", "fleet", "berlin", spec)
        };
        let renamed = [berlin(&["c-1"]), moved.clone()];
        assert_eq!(changes(&sim, &renamed).await, ["blocked null c-1"]);
        assert_eq!(
            changes(&sim, &[berlin(&[]), moved.clone()]).await,
            ["uninstall null c-1", "install null berlin"]
        );
        let text = show(&sim, moved.to_string(), "text").await.unwrap().0;
        assert!(
            text.starts_with("Hold Release fleet/web") && text.contains("berlin, which does not exist"),
            "{text}"
        );

        let chart = || sim.server.get_object("Target", "fleet", "c-1").unwrap()["status"]["chartURL"].take();
        let before = chart();
        sim.server.install(berlin(&["c-1"])).unwrap();
        sim.patch("releasebindings", "fleet", "c-1-web", json!({ "spec": moved["spec"] })).await;
        pass(10 * MOMENT).await;
        assert_eq!(chart(), before);
        assert_eq!(changes(&sim, &renamed).await, [""; 0]);
    });
}

#[test]
fn an_outdated_crd_is_named() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1"]).await;
        let warnings =
            async || run(&sim, web(&sim, &json!({})).to_string(), &[]).await.unwrap().warnings.concat();
        assert_eq!(warnings().await, "");
        let crd = solar_api::crds().into_iter().find(|crd| crd.spec.names.kind == "Release");
        let outdated = json!(crd).to_string().replace("\"rollout\":", "\"other\":");
        sim.server.apply_crd(serde_json::from_str::<Value>(&outdated).unwrap()).unwrap();
        let said = warnings().await;
        assert!(said.starts_with("CRD releases.") && said.contains("lacks spec.rollout"), "{said}");
    });
}

#[test]
fn labels_and_selectors_that_uninstall_are_marked() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "c-2", "r-1"]).await;
        let profile = |selector| {
            object(
                "Profile",
                "fleet",
                "all",
                json!({ "releaseRef": { "name": "web" }, "targetSelector": { "matchLabels": selector } }),
            )
        };
        sim.server.install(profile(json!({ "ring": "c" }))).unwrap();
        pass(MOMENT).await;
        for name in ["c-1", "c-2", "r-1"] {
            sim.delete(&format!("{HERE}/releasebindings/{name}-web")).await;
        }
        pass(MOMENT).await;
        assert_eq!(
            changes(&sim, &[profile(json!({ "ring": "r" }))]).await,
            ["uninstall null c-1,c-2", "install null r-1"]
        );
        assert_eq!(changes(&sim, &[profile(json!({ "ring": "typo" }))]).await, [""; 0]);

        let applied = json!({ "metadata": { "labels": { "ring": "c" } } }).to_string();
        let annotation = json!({ "metadata": { "annotations": { "kubectl.kubernetes.io/last-applied-configuration": applied } } });
        sim.patch("targets", "fleet", "c-1", annotation).await;
        let unlabelled = |name| {
            object(
                "Target",
                "fleet",
                name,
                sim.server.get_object("Target", "fleet", name).unwrap()["spec"].take(),
            )
        };
        assert_eq!(changes(&sim, &[unlabelled("c-1"), unlabelled("c-2")]).await, ["uninstall null c-1"]);
        let text = show(&sim, unlabelled("c-1").to_string(), "text").await.unwrap().0;
        assert!(text.starts_with("!!! UNINSTALL web (Release fleet/web) from 1 Target"), "{text}");
        label(&sim, "c-1", "ring", "none").await;
        pass(MOMENT).await;
        assert_eq!(counts(&sim), [0, 1, 0]);
    });
}

#[test]
fn a_null_that_client_side_apply_drops_is_named_and_is_no_change() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1"]).await;
        let mut file = web(&sim, &json!({}));
        file["spec"]["values"]["digest"] = Value::Null;
        let result = async |flags| {
            let plan = run(&sim, file.to_string(), flags).await.unwrap();
            (plan.has_changes, plan.warnings.concat().contains("drops the null at spec.values.digest"))
        };
        assert_eq!(result(&[]).await, (true, true));
        let annotations = json!({ "kubectl.kubernetes.io/last-applied-configuration": file.to_string() });
        sim.patch("releases", "fleet", "web", json!({ "metadata": { "annotations": annotations } })).await;
        assert_eq!(result(&[]).await, (false, true));
        assert_eq!(result(&["--server-side"]).await, (true, false));
    });
}

#[test]
fn files_as_people_save_them_give_one_plan_or_name_their_fault() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1"]).await;
        let clean = "apiVersion: solar.opendefense.cloud/v1alpha1\nkind: Release\nmetadata: {name: web}\nspec:\n  \
                     componentVersionRef: {name: web-1}\n  uniqueName: web\n  targetNamespace: web\n  values:\n    text: \"\\e[2J\"\n";
        let expected = show(&sim, clean, "text").await.unwrap();
        assert!(expected.0.contains(r#"+ values.text: "\u001b[2J""#), "{expected:?}");
        let utf16 = format!("\u{feff}{clean}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let among = format!("---\n# empty\n--- # a Secret\napiVersion: v1\nkind: Secret\n---\n{clean}---");
        for file in
            [clean.replace('\n', "\r\n").into_bytes(), format!("\u{feff}{clean}").into(), utf16, among.into()]
        {
            assert_eq!(show(&sim, file, "text").await.as_ref(), Ok(&expected));
        }
        for (file, said) in [
            (
                clean.replace("  values:", "  valeus:"),
                "a.yaml: Release fleet/web: the field spec.valeus is unknown",
            ),
            (
                format!("{clean}  rollout: {{stages: [{{name: a, paused: false}}]}}"),
                "spec.rollout.stages[0].paused is unknown",
            ),
            (
                format!("{clean}  rollout: {{stages: [{{name: a, soak: 5min}}]}}"),
                "Release fleet/web: spec.rollout.stages[0].soak must be a duration",
            ),
            (format!("{clean}  priority: high"), "Release fleet/web: spec.priority: "),
            (clean.replace("kind: Release", "kind: Relase"), "the kind Relase is unknown"),
            (format!("{clean}  rollout: {{stages: [{{name: a, batchSize: 0}}]}}"), "batchSize is zero"),
            (format!("{clean}---\na: b\npassword: secret: x"), "a.yaml: line 12 is neither YAML nor JSON"),
            ("- a".to_owned(), "no apiVersion"),
            (String::new(), "no object"),
        ] {
            let fault = show(&sim, file, "text").await.unwrap_err();
            assert!(fault.contains(said) && !fault.contains("secret"), "{fault}");
        }
    });
}
