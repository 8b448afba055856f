//! Common troubles with registries: outages, quotas, missing permissions. No chart is lost, and everything
//! recovers without help.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use oci_embedded::{Fault, RegistryOperation as Op, RequestInfo};
use oci_registry::{Artifact, Credentials, Endpoint};
use serde_json::json;
use test_support::scene::{
    RELEASE, cleanup_failure, delete_target, install_target, is_ready, pass, ready, tag, until_all_gone,
};
use test_support::{REGISTRY, Simulation, on_paused_time};

/// How long each problem lasts.
const DURATION: Duration = Duration::from_secs(600);

/// A problem: how the registry answers, and the expected messages on the Target that is being pushed and on
/// the artifact that is being cleaned up.
struct Problem {
    name: &'static str,
    fault: fn(&RequestInfo) -> Fault,
    target_says: &'static str,
    cleanup_says: &'static str,
}

const PAGE: &str = "look for a maintenance or login page at this address";

const PROBLEMS: [Problem; 11] = [
    Problem {
        name: "a maintenance page with 200",
        fault: |_| Fault::WebPage(200),
        target_says: PAGE,
        cleanup_says: PAGE,
    },
    Problem {
        name: "a page with 404 for unknown addresses",
        fault: |_| Fault::WebPage(404),
        target_says: PAGE,
        cleanup_says: PAGE,
    },
    Problem { name: "a login page", fault: |_| Fault::WebPage(403), target_says: PAGE, cleanup_says: PAGE },
    Problem {
        name: "a gateway whose registry is down",
        fault: |_| Fault::WebPage(502),
        target_says: "the registry answered 502",
        cleanup_says: "the registry answered 502",
    },
    Problem {
        name: "an exceeded quota that is raised later",
        fault: |info| match info.operation {
            Op::StartUpload | Op::PutManifest => Fault::status(403, "QUOTA_EXCEEDED"),
            _ => Fault::None,
        },
        target_says: "quota exceeded",
        cleanup_says: "",
    },
    Problem {
        name: "a project that must be created first",
        fault: |info| match info.operation {
            Op::StartUpload => Fault::status(404, "NAME_UNKNOWN"),
            _ => Fault::None,
        },
        target_says: "name unknown",
        cleanup_says: "",
    },
    Problem {
        name: "a garbage collection that removes the blobs before the manifest is pushed",
        fault: |info| match info.operation {
            Op::PutManifest => Fault::status(400, "MANIFEST_BLOB_UNKNOWN"),
            _ => Fault::None,
        },
        target_says: "manifest blob unknown",
        cleanup_says: "",
    },
    Problem {
        name: "an expired password",
        fault: |_| Fault::status(401, "UNAUTHORIZED"),
        target_says: "check Secret fleet/push",
        cleanup_says: "check Secret fleet/push",
    },
    Problem {
        name: "an account that may not delete until its permissions are fixed",
        fault: |info| match info.operation {
            Op::DeleteTag | Op::DeleteDigest => Fault::status(403, "DENIED"),
            _ => Fault::None,
        },
        target_says: "",
        cleanup_says: "registry refuses the deletion",
    },
    Problem {
        name: "deletion that is turned off",
        fault: |info| match info.operation {
            Op::DeleteTag | Op::DeleteDigest => Fault::status(405, "TURNED_OFF"),
            _ => Fault::None,
        },
        target_says: "",
        cleanup_says: "turned off",
    },
    Problem {
        name: "a rule that makes tags immutable",
        fault: |info| match info.operation {
            Op::DeleteTag | Op::DeleteDigest => Fault::status(412, "IMMUTABLE_TAG"),
            _ => Fault::None,
        },
        target_says: "",
        cleanup_says: "immutable tag",
    },
];

fn ready_message(sim: &Simulation, target: &str) -> String {
    sim.condition("Target", "fleet", target, "ReleasesRendered")
        .map(|(.., message)| message)
        .unwrap_or_default()
}

/// The tags that the artifacts refer to.
pub fn known_tags(sim: &Simulation) -> BTreeSet<String> {
    let artifacts = sim.server.objects("RenderArtifact");
    let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
    artifacts.map(|it| format!("{}:{}", text(&it["spec"]["repository"]), text(&it["spec"]["tag"]))).collect()
}

#[test]
fn a_problem_of_the_registry_is_reported_and_loses_or_orphans_no_tag() {
    for Problem { name, fault, target_says, cleanup_says } in PROBLEMS {
        on_paused_time(move || async move {
            let sim = ready().await;
            install_target(&sim, "gone", "charts");
            sim.until("both are ready", Simulation::all_ready).await;
            let before = tag(&sim).unwrap();

            sim.store.set_faults(fault);
            delete_target(&sim, "gone").await;
            sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 2 } } }))
                .await;
            if !target_says.is_empty() {
                let says = |sim: &Simulation| ready_message(sim, "one").contains(target_says);
                sim.until(&format!("{name}: the Target reports {target_says:?}"), says).await;
                assert!(
                    sim.store.all_tags().contains_key(&(RELEASE.to_owned(), before)),
                    "{name}: the old chart is in use"
                );
            }
            if !cleanup_says.is_empty() {
                let says = |sim: &Simulation| {
                    let mut artifacts = sim.server.objects("RenderArtifact");
                    artifacts.any(|it| it["status"]["conditions"].to_string().contains(cleanup_says))
                };
                sim.until(&format!("{name}: the cleanup reports {cleanup_says:?}"), says).await;
            }
            pass(DURATION).await;

            sim.store.clear_faults();
            sim.until(&format!("{name}: the Target is ready"), |sim| is_ready(sim, "one")).await;
            sim.until(&format!("{name}: only charts in use are left"), |sim| {
                sim.server.count("RenderArtifact") == 2
            })
            .await;
            assert_eq!(sim.tags(), known_tags(&sim), "{name}");
            assert_eq!(cleanup_failure(&sim), None, "{name}");
            delete_target(&sim, "one").await;
            until_all_gone(&sim).await;
            sim.shut_down().await;
        });
    }
}

/// A new Target searches the tags of its repository for earlier bootstrap versions, of which the oldest are gone.
/// Clusters install the highest version.
#[test]
fn without_the_permission_to_list_tags_a_new_target_gets_a_higher_version_than_any_earlier_chart() {
    on_paused_time(|| async {
        let sim = ready().await;
        // Left over from an earlier Target with the same name.
        let login = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
        let endpoint = Endpoint::anonymous(REGISTRY, true).with_credentials(login);
        let chart = Artifact::chart("{}", "an earlier chart", &BTreeMap::new());
        for tag in ["v0.0.205", "v0.0.206", "v0.0.207"] {
            let client = sim.store.client("earlier");
            client.push(&endpoint, "fleet/bootstrap-two", tag, &chart).await.unwrap();
        }
        let before = sim.store.all_tags();
        sim.store.set_faults(|info| match info.operation {
            Op::Tags => Fault::status(403, "DENIED"),
            _ => Fault::None,
        });
        install_target(&sim, "two", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "two")).await;
        let version =
            sim.server.get_object("Target", "fleet", "two").unwrap()["status"]["bootstrapVersion"].as_i64();
        assert!(version > Some(207), "{version:?}");
        let now = sim.store.all_tags();
        assert!(before.iter().all(|(tag, digest)| now.get(tag) == Some(digest)), "no chart is overwritten");
        sim.shut_down().await;
    });
}
