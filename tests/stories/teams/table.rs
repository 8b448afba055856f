//! All that a team may write in its own namespace: each kind, and each field that names something. docs/reference/grants.md has the same table.

use serde_json::{Value, json};
use test_support::scene::{object, pass, registry, secret, task};
use test_support::{REGISTRY, Simulation, on_paused_time};

use super::{A_WHILE, edit, grant, has, install, limits, platform, release, version, workloads};

/// The names of what the bakery must never get: the garage's Secrets on the clusters, and the account of Flux.
const FOREIGN: [&str; 3] = ["garage-pull", "garage-db", "helm-controller"];

/// Returns a fleet that runs the garage's `tyre` and the bakery's `cake`. The bakery may also use the platform's Registry.
async fn fleet() -> Simulation {
    let sim = platform(limits());
    let helm =
        json!({ "releaseName": "tyre", "storageNamespace": "shared", "namespaceLabels": { "tier": "gold" } });
    let excluded = json!({ "matchLabels": { "oil": "yes" } });
    let tyre = json!({ "targetNamespace": "shared", "helm": helm, "antiAffinity": excluded, "valuesFrom": [{ "kind": "Secret", "name": "garage-db" }] });
    let objects = [
        object(
            "Registry",
            "garage",
            "own",
            json!({ "hostname": "garage.example", "targetPullSecretName": "garage-pull" }),
        ),
        object(
            "RegistryBinding",
            "garage",
            "own",
            json!({ "registryRef": { "name": "own" }, "targetSelector": {} }),
        ),
        grant("registry", "bakery", &["Target", "RenderTask", "RenderArtifact"], "Registry", Value::Null),
        release("garage", "tyre", tyre),
        release("bakery", "cake", Value::Null),
    ];
    install(&sim, objects).await;
    assert_eq!([has(&sim, "tyre"), has(&sim, "cake")], [[1, 1]; 2], "{}", sim.describe());
    sim
}

/// Returns the tag of the bootstrap chart of `prod`.
fn production(sim: &Simulation) -> String {
    let target = sim.server.get_object("Target", "fleet", "prod").unwrap();
    target["status"]["chartURL"].as_str().unwrap().rsplit_once(':').unwrap().1.to_owned()
}

/// Returns the rows: the field, the objects that the bakery writes, and a part of the answer in the status of the last one.
fn rows(tag: &str) -> Vec<(&'static str, Vec<Value>, &'static str)> {
    let cake = |fields: Value| vec![release("bakery", "cake", fields)];
    let pie = |fields: Value| vec![release("bakery", "pie", fields)];
    let own = |kind: &str, spec: Value| object(kind, "bakery", "mine", spec);
    let shared = json!({ "name": "charts", "namespace": "fleet" });
    let mut labelled = release("bakery", "cake", json!({ "priority": 9 }));
    labelled["metadata"]["labels"] = json!({ "oil": "yes" });
    let by_hand = |repository: &str, tag: &str, registry: Value| {
        let mut task = task("mine", |spec| {
            (spec["repository"], spec["tag"], spec["registryRef"]) =
                (repository.into(), tag.into(), registry);
        });
        task["metadata"]["namespace"] = "bakery".into();
        task
    };
    let mut of_production = by_hand("bakery/by-hand", "v0.0.99", shared.clone());
    for (field, text) in [("ownerKind", "Target"), ("ownerNamespace", "fleet"), ("ownerName", "prod")] {
        of_production["spec"][field] = text.into();
    }
    let artifact = |registry: Value| {
        let repository = "fleet/bootstrap-prod";
        own(
            "RenderArtifact",
            json!({ "baseURL": REGISTRY, "repository": repository, "tag": tag, "registryRef": registry, "renderTaskRef": "none" }),
        )
    };
    let pulling = |hostname: &str, secret: &str| {
        let registry = own("Registry", json!({ "hostname": hostname, "targetPullSecretName": secret }));
        vec![
            registry,
            own("RegistryBinding", json!({ "registryRef": { "name": "mine" }, "targetSelector": {} })),
        ]
    };
    let check = json!({
        "releaseRef": { "name": "tyre", "namespace": "garage" }, "revision": "r000000000", "stage": "all", "name": "qa",
        "result": "Failed", "author": "ann",
    });
    let prod = json!({ "name": "prod", "namespace": "fleet" });
    let garage = json!({ "matchLabels": { "team": "garage" } });
    vec![
        (
            "uniqueName",
            pie(json!({ "uniqueName": "tyre", "priority": 9, "targetNamespace": "shared" })),
            "spec.uniqueName",
        ),
        (
            "antiAffinity of a new Release",
            pie(json!({ "antiAffinity": garage, "priority": 9 })),
            "spec.antiAffinity",
        ),
        ("antiAffinity", cake(json!({ "antiAffinity": garage, "priority": 9 })), "spec.antiAffinity"),
        ("labels", vec![labelled], "excludes Release bakery/cake"),
        (
            "helm.releaseName",
            pie(
                json!({ "targetNamespace": "shared", "helm": { "releaseName": "tyre", "storageNamespace": "shared" } }),
            ),
            "spec.helm.releaseName",
        ),
        ("targetNamespace", pie(json!({ "targetNamespace": "garage" })), "spec.targetNamespace"),
        (
            "helm.storageNamespace",
            pie(json!({ "helm": { "storageNamespace": "garage" } })),
            "spec.helm.storageNamespace",
        ),
        (
            "helm.serviceAccountName",
            cake(json!({ "helm": { "serviceAccountName": "helm-controller", "takeOwnership": true } })),
            "",
        ),
        (
            "helm.namespaceLabels",
            pie(json!({ "targetNamespace": "shared", "helm": { "namespaceLabels": { "tier": "tin" } } })),
            "spec.helm.namespaceLabels",
        ),
        (
            "valuesFrom",
            cake(json!({ "valuesFrom": [{ "kind": "Secret", "name": "garage-db" }] })),
            "spec.valuesFrom[0].name",
        ),
        ("dependsOn", cake(json!({ "dependsOn": [{ "name": "tyre" }] })), ""),
        (
            "componentVersionRef",
            cake(json!({ "componentVersionRef": { "name": "app", "namespace": "garage" } })),
            "ReferenceGrant",
        ),
        ("resources of a ComponentVersion", vec![version("bakery", "app", "garage.example/web")], ""),
        ("hostname of a Registry", pulling("garage.example", "bakery-pull"), ""),
        ("pull Secret of a Registry", pulling("bakery.example", "garage-pull"), ""),
        (
            "targetRef of a ReleaseBinding",
            vec![own("ReleaseBinding", json!({ "releaseRef": { "name": "tyre" }, "targetRef": prod }))],
            "does not exist",
        ),
        (
            "releaseRef of a Profile",
            vec![own("Profile", json!({ "releaseRef": { "name": "tyre" }, "targetSelector": {} }))],
            "",
        ),
        (
            "formerNames of a Target",
            vec![own("Target", json!({ "renderRegistryRef": shared, "formerNames": ["prod"] }))],
            "",
        ),
        (
            "repository of a RenderTask",
            vec![by_hand("fleet/bootstrap-prod", "v0.0.99", shared.clone())],
            "only reaches the charts of namespace bakery",
        ),
        ("owner of a RenderTask", vec![of_production], ""),
        ("repository of a RenderArtifact", vec![artifact(shared)], ""),
        (
            "a RenderArtifact with the team's own credentials",
            vec![
                secret("bakery", "push", "solar-dev"),
                registry("bakery", "charts", "push"),
                artifact(json!({ "name": "charts" })),
            ],
            "",
        ),
        ("releaseRef of a RolloutCheck", vec![own("RolloutCheck", check)], ""),
        (
            "a ReferenceGrant",
            vec![
                own(
                    "ReferenceGrant",
                    grant("", "bakery", &["ReleaseBinding"], "Target", Value::Null)["spec"].take(),
                ),
                pie(json!({ "targetNamespace": "garage" })).remove(0),
            ],
            "spec.targetNamespace",
        ),
    ]
}

/// Asserts that production can pull its chart, and that no chart of the bakery has anything [`FOREIGN`].
fn assert_confined(sim: &Simulation, field: &str) {
    let tags = sim.tags();
    assert!(tags.contains(&format!("fleet/bootstrap-prod:{}", production(sim))), "{field}: {tags:?}");
    assert!(!tags.contains("fleet/bootstrap-prod:v0.0.99"), "{field}");
    let of_bakery = |task: &Value| task["spec"]["repository"].as_str().unwrap().starts_with("fleet/bakery/");
    for task in sim.server.objects("RenderTask").filter(of_bakery) {
        let release = &task["spec"]["release"];
        assert_eq!(release["settings"]["helm"]["serviceAccountName"], "bakery", "{field}: {release}");
        assert!(!FOREIGN.iter().any(|it| release.to_string().contains(it)), "{field}: {release}");
    }
}

#[test]
fn nothing_that_a_team_writes_touches_the_charts_workloads_or_secrets_of_another() {
    for at in 0..rows("").len() {
        on_paused_time(move || async move {
            let sim = fleet().await;
            let (field, objects, answer) = rows(&production(&sim)).remove(at);
            let (before, last) = (workloads(&sim, "prod").remove("tyre"), objects[objects.len() - 1].clone());
            let [kind, name] = [&last["kind"], &last["metadata"]["name"]].map(|it| it.as_str().unwrap());
            install(&sim, objects).await;
            let status =
                sim.server.get_object(kind, "bakery", name).unwrap_or_default()["status"].to_string();
            assert!(status.contains(answer), "{field}: {status}");
            if kind == "RenderArtifact" {
                sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/bakery/renderartifacts/mine")
                    .await;
                pass(A_WHILE).await;
            }
            assert_confined(&sim, field);
            let after = workloads(&sim, "prod").remove("tyre");
            assert_eq!(
                after.map(|it| (it.release_chart, it.values)),
                before.map(|it| (it.release_chart, it.values)),
                "{field}"
            );

            // The garage can still change, add and remove workloads.
            edit(&sim, "garage", "tyre", json!({ "values": { "n": 2 } })).await;
            install(&sim, [release("garage", "wheel", Value::Null)]).await;
            assert_eq!(
                [has(&sim, "tyre"), has(&sim, "wheel")],
                [[2, 2], [1, 1]],
                "{field}: {}",
                sim.describe()
            );
            let tyre = sim.server.get_object("Release", "garage", "tyre").unwrap()["status"].take();
            assert!(
                sim.condition("Release", "garage", "tyre", "Ready").unwrap().0 == "True"
                    && tyre["checks"].is_null(),
                "{field}: {tyre}"
            );
            sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/garage/releases/tyre").await;
            pass(A_WHILE).await;
            let left = workloads(&sim, "prod").remove("tyre");
            assert!(left.is_none_or(|it| it.values["n"] != 2), "{field}: {}", sim.describe());
        });
    }
}

#[test]
fn priority_still_counts_within_a_team_and_for_the_platform() {
    on_paused_time(|| async {
        let sim = fleet().await;
        let rival = |team, name, priority: i32, n: i32| {
            release(
                team,
                name,
                json!({ "uniqueName": "cake", "targetNamespace": "bakery", "priority": priority, "values": { "n": n } }),
            )
        };
        install(&sim, [rival("bakery", "pie", 100, 2)]).await;
        assert_eq!(has(&sim, "cake"), [2, 2]);
        install(&sim, [rival("garage", "equal", 0, 3)]).await;
        assert_eq!(has(&sim, "cake"), [2, 2]);
        install(&sim, [rival("garage", "higher", 1, 4)]).await;
        assert_eq!(has(&sim, "cake"), [4, 4], "{}", sim.describe());
        assert!(sim.all_ready(), "{}", sim.describe());
    });
}

#[test]
fn new_limits_keep_a_workload_that_exceeds_them_until_the_grant_allows_it() {
    on_paused_time(|| async {
        let sim = platform(Value::Null);
        let registry = json!({ "hostname": "bakery.example", "targetPullSecretName": "regcred" });
        let binding = json!({ "registryRef": { "name": "apps" }, "targetSelector": {} });
        let objects = [
            object("Registry", "fleet", "apps", registry),
            object("RegistryBinding", "fleet", "apps", binding),
        ];
        install(&sim, objects.into_iter().chain([release("bakery", "cake", Value::Null)])).await;
        for (limits, cause) in [
            (json!({ "namespaces": ["other"] }), "spec.targetNamespace must match other"),
            (json!({ "namespaces": ["Bakery"] }), "spec.limits.namespaces[0]"),
            (json!({ "namespaces": ["bakery"] }), "no pull Secret of Registry fleet/apps"),
        ] {
            sim.patch("referencegrants", "fleet", "bakery", json!({ "spec": { "limits": limits } })).await;
            edit(&sim, "bakery", "cake", json!({ "values": { "n": 2 } })).await;
            let (_, reason, message) = sim.condition("Release", "bakery", "cake", "Ready").unwrap();
            assert!(reason == "Held" && message.contains(cause), "{reason}: {message}");
            assert_eq!(has(&sim, "cake"), [1, 1]);
        }
        install(&sim, [grant("pulls", "bakery", &["Release"], "Registry", Value::Null)]).await;
        assert_eq!(has(&sim, "cake"), [2, 2]);
    });
}

#[test]
fn a_dependent_that_cannot_leave_keeps_no_workload_of_another_team() {
    on_paused_time(|| async {
        let sim = fleet().await;
        edit(&sim, "bakery", "cake", json!({ "dependsOn": [{ "name": "tyre" }], "maxUninstalls": 0 })).await;
        edit(&sim, "bakery", "cake", json!({ "targetSelector": null })).await;
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/garage/releases/tyre").await;
        pass(A_WHILE * 4).await;
        assert_eq!([has(&sim, "tyre"), has(&sim, "cake")], [[0, 0], [1, 1]], "{}", sim.describe());
    });
}

#[test]
fn no_grant_lets_a_team_pull_the_rendered_chart_of_another() {
    on_paused_time(|| async {
        let sim = fleet().await;
        sim.patch("registries", "fleet", "charts", json!({ "spec": { "targetPullSecretName": "regcred" } }))
            .await;
        let objects = [
            object(
                "RegistryBinding",
                "fleet",
                "charts",
                json!({ "registryRef": { "name": "charts" }, "targetSelector": {} }),
            ),
            grant("pulls", "bakery", &["Release"], "Registry", Value::Null),
            version("bakery", "app", &format!("{REGISTRY}/fleet/garage/release-tyre")),
        ];
        install(&sim, objects).await;
        let (_, reason, message) = sim.condition("Release", "bakery", "cake", "Ready").unwrap();
        assert!(
            reason == "Held" && message.contains("which was rendered for Targets"),
            "{reason}: {message}"
        );
    });
}

#[test]
fn a_release_that_is_refused_does_not_take_the_place_on_a_new_target() {
    on_paused_time(|| async {
        let sim = fleet().await;
        install(&sim, [release("bakery", "aaa", json!({ "uniqueName": "tyre", "values": { "n": 7 } }))])
            .await;
        for name in ["a", "b", "c"] {
            install(
                &sim,
                [object("Target", "fleet", name, json!({ "renderRegistryRef": { "name": "charts" } }))],
            )
            .await;
            assert_eq!(workloads(&sim, name)["tyre"].values["n"], 1, "{}", sim.describe());
        }
    });
}

#[test]
fn the_selector_of_a_team_does_not_keep_a_new_release_of_another_away() {
    on_paused_time(|| async {
        let sim = platform(limits());
        let others =
            json!({ "matchExpressions": [{ "key": "team", "operator": "NotIn", "values": ["bakery"] }] });
        install(&sim, [release("bakery", "cake", json!({ "antiAffinity": others }))]).await;
        sim.server
            .install(grant("garage", "garage", &["Profile", "ReleaseBinding"], "Target", json!({})))
            .unwrap();
        install(&sim, [release("garage", "tyre", Value::Null)]).await;
        assert_eq!([has(&sim, "tyre"), has(&sim, "cake")], [[1, 1]; 2], "{}", sim.describe());
    });
}
