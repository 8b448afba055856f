//! Cleanup of tags on real registries: distribution 2.8, which cannot delete by tag, and distribution 3, each
//! with deletion enabled and disabled.

use std::collections::BTreeSet;
use std::fs;

use oci_registry::{Credentials, Endpoint, HttpOptions, RegistryClient, Timeouts};
use serde_json::{Value, json};
use test_bed::{EXAMPLE_USERS, Generation, Registry, RegistryBuilder};
use test_support::program::{Log, Program};
use test_support::test_cluster::{PATIENCE, ServerKind, TestCluster, name};

use crate::servers::pipeline::{bind_profiles, delete_everything};
use crate::servers::registries::listed;

/// A cluster with a real registry, and a controller that has made all Targets ready.
struct Setup {
    cluster: TestCluster,
    registry: Registry,
    program: Program,
    client: RegistryClient,
}

fn ready(
    kind: ServerKind,
    generation: Generation,
    case: &str,
    settings: impl Fn(RegistryBuilder) -> RegistryBuilder,
) -> Option<Setup> {
    let registry = settings(Registry::builder(generation).htpasswd(EXAMPLE_USERS)).start()?;
    let mut cluster = TestCluster::new(kind, case)?;
    cluster.registry = registry.host();
    cluster.install_examples();
    bind_profiles(&cluster);
    let program = cluster.run("run", &[]);
    rustls::crypto::ring::default_provider().install_default().ok();
    let timeouts = Timeouts { read: PATIENCE, write: PATIENCE };
    let client = {
        let _inside = cluster.runtime.enter();
        RegistryClient::over_http(&HttpOptions { ca_file: None, timeouts }).unwrap()
    };
    let setup = Setup { cluster, registry, program, client };
    setup.until("all Targets are ready", || setup.cluster.all_ready());
    setup.until("the registry has exactly the tags of the artifacts", || setup.registry_matches_artifacts());
    Some(setup)
}

impl Setup {
    fn log(&self) -> &Log {
        &self.program.log
    }

    fn until(&self, what: &str, level: impl FnMut() -> bool) {
        self.cluster.until(what, Some(self.log()), level);
    }

    /// `repository:tag` of every tag that the registry lists.
    fn tags(&self) -> BTreeSet<String> {
        let credentials = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
        let endpoint = Endpoint { credentials, ..Endpoint::anonymous(self.registry.host(), true) };
        listed(&self.cluster, &self.registry, &self.client, &endpoint)
    }

    fn registry_matches_artifacts(&self) -> bool {
        let artifacts: BTreeSet<String> = self.cluster.artifacts().into_keys().collect();
        self.tags() == artifacts && artifacts.len() == self.cluster.list("renderartifacts").len()
    }

    fn delete_targets(&self) {
        // Targets first, because a Target that loses a binding pushes another chart.
        for plural in ["targets", "profiles", "releasebindings"] {
            self.cluster.delete_all(plural);
        }
        self.until("the Targets are gone", || self.cluster.list("targets").is_empty());
    }

    /// The `OCICleanup` condition of each artifact.
    fn cleanups(&self) -> Vec<Option<[String; 3]>> {
        let artifacts = self.cluster.list("renderartifacts");
        let said =
            |it: &Value| self.cluster.condition(&format!("renderartifacts/{}", name(it)), "OCICleanup");
        artifacts.iter().map(said).collect()
    }
}

pub fn tags_are_deleted_with_the_last_target_that_needs_them(kind: ServerKind) {
    for (generation, case) in [(Generation::Two, "deletes-two"), (Generation::Three, "deletes-three")] {
        let Some(setup) = ready(kind, generation, case, |builder| builder) else { continue };
        let before = setup.tags();
        assert!(before.len() >= 7, "{before:?}");
        // One of two Targets that share releases.
        let target = setup.cluster.fleet("targets/edge-1");
        setup.cluster.delete(&target, "Background");
        setup.until("the Target is gone, and only its own tag is deleted", || {
            setup.cluster.is_gone(&target)
                && setup.tags().len() == before.len() - 1
                && setup.registry_matches_artifacts()
        });
        let gone: Vec<_> = before.difference(&setup.tags()).cloned().collect();
        assert!(gone[0].contains("bootstrap-edge-1"), "{generation:?}: {gone:?}");
        assert!(setup.cluster.all_ready());
        delete_everything(&setup.cluster, setup.log());
        assert_eq!(setup.tags(), BTreeSet::new(), "{generation:?}");
    }
}

pub fn artifacts_in_a_registry_without_deletion_are_reused_and_deleted_once_deletion_is_enabled(
    kind: ServerKind,
) {
    for (generation, case) in [(Generation::Two, "off-two"), (Generation::Three, "off-three")] {
        let Some(setup) = ready(kind, generation, case, RegistryBuilder::without_deletion) else { continue };
        let before = setup.tags();
        let artifacts = setup.cluster.list("renderartifacts").len();
        setup.delete_targets();
        let refused = |said: &Option<[String; 3]>| {
            said.as_ref().is_some_and(|[status, reason, message]| {
                status == "False"
                    && reason == "DeleteFailed"
                    && message.contains("registry does not support deletion")
            })
        };
        setup.until("every artifact remains and reports why", || {
            let cleanups = setup.cleanups();
            cleanups.len() == artifacts && cleanups.iter().all(refused)
        });
        assert_eq!(setup.tags(), before, "{generation:?}");

        // New Targets reuse the existing tags.
        setup.cluster.install_examples();
        setup.until("all Targets are ready again", || setup.cluster.all_ready());
        let releases = |tags: &BTreeSet<String>| {
            tags.iter().filter(|tag| tag.contains("release-")).cloned().collect::<BTreeSet<_>>()
        };
        assert_eq!(releases(&setup.tags()), releases(&before), "{generation:?}");
        setup.until("no artifact in use reports a failed cleanup", || {
            let bound = setup.cluster.list("renderbindings");
            let bound = bound.iter().filter_map(|it| it["spec"]["renderArtifactRef"]["name"].as_str());
            let bound: BTreeSet<_> = bound.collect();
            let mut said = bound
                .iter()
                .map(|it| setup.cluster.condition(&format!("renderartifacts/{it}"), "OCICleanup"));
            bound.len() >= 7 && said.all(|said| said.is_none())
        });

        // Enables deletion in the registry. A change to the Registry object retries the cleanups at once.
        setup.delete_targets();
        setup.until("all artifacts report the reason again", || setup.cleanups().iter().all(refused));
        let path = setup.registry.folder().join("config.yml");
        let mut config: Value = serde_json::from_str(&fs::read_to_string(&path).unwrap()).unwrap();
        config["storage"]["delete"]["enabled"] = json!(true);
        setup.registry.process.kill();
        fs::write(&path, config.to_string()).unwrap();
        setup.registry.start();
        let platform = setup.cluster.namespace("platform");
        let secrets = format!("/api/v1/namespaces/{platform}/secrets");
        let mut secret = setup.cluster.get(&format!("{secrets}/charts-push")).unwrap();
        secret["metadata"] = json!({ "name": "charts-push-2", "namespace": platform });
        setup.cluster.ensure(&secrets, &secret);
        let registry =
            format!("/apis/solar.opendefense.cloud/v1alpha1/namespaces/{platform}/registries/charts");
        setup.cluster.patch(&registry, &json!({ "spec": { "solarSecretRef": { "name": "charts-push-2" } } }));
        delete_everything(&setup.cluster, setup.log());
        assert_eq!(setup.tags(), BTreeSet::new(), "{generation:?}");
    }
}
