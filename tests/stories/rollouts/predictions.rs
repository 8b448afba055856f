//! For random edits, `plan` says what the controller then does.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use serde_json::{Value, json};
use solar_api::names::SUSPEND_ANNOTATION;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use test_support::fleet::{MOMENT, fleet};
use test_support::scene::{HERE, object, pass};
use test_support::{Simulation, on_paused_time};

use super::plan::run;

const TARGETS: [&str; 3] = ["c-1", "r-1", "r-2"];
/// Releases with their unique names.
const RELEASES: [(&str, &str); 3] = [("web", "web"), ("db", "db"), ("rival", "web")];
const EDITS: usize = 25;

/// Picks one of `choices`. The earlier ones are the harmless ones, and are more likely, so that Targets are not always blocked.
fn pick(rng: &mut Rng, choices: &Value) -> Value {
    let choices = choices.as_array().unwrap();
    choices[rng.usize(..choices.len()).min(rng.usize(..choices.len()))].clone()
}

fn release_edit(rng: &mut Rng) -> Value {
    let ring = |name| json!({ "matchLabels": { "ring": name } });
    let fields = json!({
        "values": [{ "replicaCount": 2, "hosts": [{ "path": "/" }] }, { "replicaCount": 3, "hosts": [{}, {}] }, { "a": {} }, null],
        "componentVersionRef": [{ "name": "web-1" }, { "name": "web-2" }, { "name": "same-as-web-1" }, { "name": "typo" }],
        "overrides": [null, [{ "targetSelector": ring("c"), "values": { "replicaCount": 3 } }], [{ "targetSelector": ring("r"), "values": { "hosts": [] } }]],
        "valuesFromTarget": [
            null,
            [{ "from": "userdata.domain", "to": "host" }],
            [{ "from": "labels.zone", "to": "zone", "optional": true }],
            [{ "from": "name", "to": "hosts[0].name" }],
            [{ "from": "labels.zone", "to": "zone" }],
        ],
        "targetNamespace": ["web", "web", "other"],
        "priority": [0, 1, 2],
        "helm": [null, { "timeout": "20m" }, { "test": false }, { "releaseName": "shop" }],
        "valuesFrom": [null, [{ "kind": "Secret", "name": "password" }]],
        "dependsOn": [null, [{ "name": "db" }], [{ "name": "web" }]],
        "deletionPolicy": [null, "Keep"],
    });
    let (field, choices) = rng.choice(fields.as_object().unwrap()).unwrap();
    json!({ "spec": { field: pick(rng, choices) } })
}

/// Returns a manifest: a stored object with one change, or a new object.
fn manifest(sim: &Simulation, rng: &mut Rng) -> Value {
    let (target, (release, _)) = (*rng.choice(&TARGETS).unwrap(), *rng.choice(&RELEASES).unwrap());
    let (kind, name, change) = match rng.usize(..10) {
        0..5 => ("Release", release, release_edit(rng)),
        5 | 6 => {
            let changes = json!([
                { "metadata": { "labels": { "ring": rng.choice(["c", "r"]), "zone": rng.choice(["a", "b"]) } } },
                { "spec": { "userdata": { "domain": rng.choice(["a.example", "b.example"]) } } },
                { "metadata": { "annotations": { SUSPEND_ANNOTATION: rng.choice(["false", "false", "true"]) } } },
            ]);
            ("Target", target, pick(rng, &changes))
        }
        7 => {
            let selector = json!({ "matchLabels": { "ring": rng.choice(["c", "r", "none"]) } });
            (
                "Profile",
                "ring",
                json!({ "spec": { "releaseRef": { "name": release }, "targetSelector": selector } }),
            )
        }
        _ => {
            let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
            (
                "ReleaseBinding",
                *rng.choice(&["c-1-web", "r-1-web", "extra"]).unwrap(),
                json!({ "spec": spec }),
            )
        }
    };
    let mut manifest =
        sim.server.get_object(kind, "fleet", name).unwrap_or_else(|| object(kind, "fleet", name, json!({})));
    json_patch::merge(&mut manifest, &change);
    manifest
}

async fn apply(sim: &Simulation, manifest: &Value) {
    let collection = format!("{HERE}/{}s", manifest["kind"].as_str().unwrap().to_lowercase());
    let request =
        match manifest["metadata"]["name"].as_str().filter(|_| manifest["metadata"]["uid"].is_string()) {
            Some(name) => http::Request::put(format!("{collection}/{name}")),
            None => http::Request::post(collection),
        };
    let request = request.header("content-type", "application/json").body(manifest.to_string().into_bytes());
    sim.client.request::<Value>(request.unwrap()).await.unwrap();
    pass(3 * MOMENT).await;
}

/// The release chart and the values of each workload in the newest chart of a Target, by unique name.
fn workloads(sim: &Simulation, target: &str) -> BTreeMap<String, String> {
    let target = sim.server.get_object("Target", "fleet", target).unwrap();
    let mut cluster = SimulatedCluster::default();
    cluster.install(target["status"]["chartURL"].as_str().unwrap(), &StoredCharts(vec![&sim.store]));
    let describe = |it: flux_model::Release<'_>| {
        (it.unique_name.to_owned(), format!("{:?} {}", it.wanted, it.workload.unwrap().values))
    };
    cluster.model().releases().map(describe).collect()
}

/// The entries in the newest bootstrap chart of a Target.
fn entries(sim: &Simulation, target: &str) -> Value {
    let url = sim.server.get_object("Target", "fleet", target).unwrap()["status"]["chartURL"].take();
    let mut task = sim.server.objects("RenderTask").find(|it| it["status"]["chartURL"] == url).unwrap();
    task["spec"]["bootstrap"]["input"]["releases"].take()
}

/// Returns whether an entry or its Release says that the workload stays.
fn is_kept(sim: &Simulation, entry: &Value) -> bool {
    let (_, name) = entry["repository"].as_str().unwrap().rsplit_once("release-").unwrap();
    entry["keep"] == true
        || sim.server.get_object("Release", "fleet", name).unwrap()["spec"]["deletionPolicy"] == "Keep"
}

/// Returns the Releases that a Target holds, or an empty name if it is blocked as a whole.
fn blocked(sim: &Simulation, name: &str) -> BTreeSet<String> {
    let target = sim.server.get_object("Target", "fleet", name).unwrap();
    if target["metadata"]["annotations"][SUSPEND_ANNOTATION] == "true" {
        return [String::new()].into();
    }
    let held =
        target["status"]["held"].as_array().into_iter().flatten().filter(|it| it["reason"] != "NotAccepted");
    held.map(|it| it["release"].as_str().unwrap().to_owned()).collect()
}

async fn start() -> Simulation {
    let sim = fleet(&TARGETS).await;
    let mut version = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap()["spec"].take();
    sim.server.install(object("ComponentVersion", "fleet", "same-as-web-1", version.clone())).unwrap();
    version["resources"]["chart"]["tag"] = "2.0.0".into();
    sim.server.install(object("ComponentVersion", "fleet", "web-2", version)).unwrap();
    for (name, unique_name) in &RELEASES[1..] {
        let spec = json!({ "componentVersionRef": { "name": "web-1" }, "uniqueName": unique_name, "targetNamespace": "web" });
        sim.server.install(object("Release", "fleet", name, spec)).unwrap();
    }
    pass(MOMENT).await;
    sim
}

/// Checks the edits of one seed, and returns the actions that were predicted.
async fn check(seed: u64) -> BTreeSet<String> {
    let (sim, mut rng, mut seen) = (start().await, Rng::with_seed(seed), BTreeSet::new());
    for step in 0..EDITS {
        let manifest = manifest(&sim, &mut rng);
        let text = run(&sim, manifest.to_string(), &["-o", "json"]).await.unwrap().text;
        let plan: Value = serde_json::from_str(&text).unwrap();
        let before =
            TARGETS.map(|target| (workloads(&sim, target), entries(&sim, target), blocked(&sim, target)));
        apply(&sim, &manifest).await;
        for (target, (old, entries, was_blocked)) in TARGETS.into_iter().zip(before) {
            let ready = sim.condition("Target", "fleet", target, "Ready");
            let context = format!(
                "seed {seed}, edit {step}, {target} {ready:?}: {} {} {}\n{text}",
                manifest["kind"], manifest["metadata"]["name"], manifest["spec"]
            );
            let is_own =
                |it: &&Value| it["targets"].as_array().unwrap().contains(&format!("fleet/{target}").into());
            // An uninstall with a cause only follows when the Target is unblocked, and is then predicted again.
            let is_due = |it: &&Value| it["workload"].is_null() || it["cause"].is_null();
            let changes = plan["changes"].as_array().unwrap().iter().filter(is_own).filter(is_due);
            let word = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let mut said: BTreeSet<_> = changes
                .map(|it| (word(&it["action"]), word(it.get("workload").unwrap_or(&it["release"]))))
                .collect();
            seen.extend(said.iter().map(|(action, _)| action.clone()));

            let (new, is_blocked) = (workloads(&sim, target), blocked(&sim, target));
            let mut done = BTreeSet::new();
            for name in old.keys().chain(new.keys()) {
                let action = match (old.get(name), new.get(name)) {
                    (None, _) => "install",
                    (_, None) if is_kept(&sim, &entries[name]) => "keep",
                    (_, None) => "uninstall",
                    (old, new) if old != new => "upgrade",
                    _ => continue,
                };
                done.insert((action.to_owned(), name.clone()));
            }
            // A suspension hides the holds of single Releases.
            let is_hidden =
                |name: &String| !name.is_empty() && (was_blocked.contains("") || is_blocked.contains(""));
            done.extend(is_blocked.difference(&was_blocked).map(|it| ("blocked".to_owned(), it.clone())));
            done.extend(was_blocked.difference(&is_blocked).map(|it| ("unblocked".to_owned(), it.clone())));
            for changes in [&mut said, &mut done] {
                changes.retain(|(action, name)| !(action.ends_with("blocked") && is_hidden(name)));
            }
            // `plan` repeats the cause if the edit concerns this Target.
            said.retain(|(action, name)| {
                action != "blocked" || !was_blocked.contains(name) || !is_blocked.contains(name)
            });
            assert_eq!(said, done, "{context}");
        }
        let again = run(&sim, manifest.to_string(), &[]).await.unwrap();
        assert!(!again.has_changes, "seed {seed}, edit {step} is applied: {}", again.text);
    }
    seen
}

/// `SEEDS=500` checks more.
#[test]
fn for_random_edits_plan_says_what_the_controller_then_does() {
    let seeds = std::env::var("SEEDS").map_or(12, |count| count.parse().unwrap());
    let seen: BTreeSet<_> = (0..seeds).flat_map(|seed| on_paused_time(move || check(seed))).collect();
    assert_eq!(Vec::from_iter(seen), ["blocked", "install", "keep", "unblocked", "uninstall", "upgrade"]);
}
