//! `run` with registries as users have them: distribution 2.8 and 3 with passwords or tokens, with TLS and a
//! private certificate authority, or with deletion disabled. The kind of API server makes no difference here.

use std::collections::{BTreeMap, BTreeSet};

use oci_registry::{Credentials, Endpoint, HttpOptions, Reference, RegistryClient, Timeouts};
use serde_json::{Value, json};
use test_bed::faulty_proxy::{Fault, Plan, Proxy};
use test_bed::token_server::{ISSUER, SERVICE, Tokens};
use test_bed::{Authority, EXAMPLE_USERS, Generation, Registry, RegistryBuilder};
use test_support::program::{Log, Program};
use test_support::test_cluster::{PATIENCE, ServerKind, TestCluster};
use tokio::task::JoinSet;

use crate::servers::pipeline::{bind_profiles, delete_everything, touch};

/// The digest of a tag in a registry.
fn digest(
    cluster: &TestCluster,
    client: &RegistryClient,
    endpoint: &Endpoint,
    repository: &str,
    tag: &str,
) -> Option<String> {
    let tag = Reference::tag(tag);
    let mut found = None;
    // A registry may answer with an error while it deletes something.
    cluster.until("the registry answers", None, || {
        let head = client.head(endpoint, repository, &tag);
        cluster.runtime.block_on(head).map(|digest| found = digest).is_ok()
    });
    found.map(|digest| digest.to_string())
}

/// `repository:tag` of every tag that a registry lists and can resolve. When two tags of a repository are
/// deleted at the same time, distribution 2.8 may continue to list one of them.
fn listed(
    cluster: &TestCluster,
    registry: &Registry,
    client: &RegistryClient,
    endpoint: &Endpoint,
) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for repository in registry.repositories() {
        let mut tags = Vec::new();
        cluster.until("the registry lists its tags", None, || {
            let listed = client.tags(endpoint, &repository);
            cluster.runtime.block_on(listed).map(|listed| tags = listed).is_ok()
        });
        tags.retain(|tag| digest(cluster, client, endpoint, &repository, tag).is_some());
        found.extend(tags.iter().map(|tag| format!("{repository}:{tag}")));
    }
    found
}

/// A cluster whose Registry objects refer to a real registry.
struct Setup {
    cluster: TestCluster,
    registry: Registry,
    /// Issued the registry's certificate, if it uses TLS.
    authority: Option<Authority>,
    client: RegistryClient,
    /// The host for `client`.
    host: String,
}

impl Setup {
    /// Returns `None` if a binary is missing.
    fn new(
        case: &str,
        generation: Generation,
        authority: Option<Authority>,
        builder: RegistryBuilder,
    ) -> Option<Self> {
        let builder = match &authority {
            Some(authority) => builder.tls(&authority.server(), None),
            None => builder,
        };
        let registry = builder.start()?;
        let mut cluster =
            TestCluster::new(ServerKind::Embedded, &format!("{case}-{generation:?}").to_lowercase())?;
        let host = if authority.is_some() { registry.named_host() } else { registry.host() };
        cluster.registry.clone_from(&host);
        rustls::crypto::ring::default_provider().install_default().ok();
        let ca_file = authority.as_ref().map(|authority| authority.certificate.clone());
        let timeouts = Timeouts { read: PATIENCE, write: PATIENCE };
        let client = RegistryClient::over_http(&HttpOptions { ca_file, timeouts }).unwrap();
        Some(Self { cluster, registry, authority, client, host })
    }

    /// Creates the examples unless they exist.
    fn install(&self) {
        for (collection, mut object) in self.cluster.examples() {
            if object["kind"] == "Registry" {
                object["spec"]["plainHTTP"] = json!(self.authority.is_none());
            }
            self.cluster.ensure(&collection, &object);
        }
        bind_profiles(&self.cluster);
    }

    fn run(&self) -> Program {
        self.install();
        let file = self.authority.as_ref().map(|authority| authority.certificate.to_str().unwrap());
        let flags: Vec<&str> = file.into_iter().flat_map(|file| ["--registry-ca-file", file]).collect();
        self.cluster.run("run", &flags)
    }

    /// The registry, with the test's credentials.
    fn endpoint(&self) -> Endpoint {
        let login = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
        Endpoint::anonymous(&self.host, self.authority.is_none()).with_credentials(login)
    }

    /// `repository:tag` of every tag in the registry.
    fn tags(&self) -> BTreeSet<String> {
        listed(&self.cluster, &self.registry, &self.client, &self.endpoint())
    }

    /// The digest of a tag (`repository:tag`) in the registry.
    fn digest(&self, tag: &str) -> Option<String> {
        let (repository, tag) = tag.rsplit_once(':').unwrap();
        digest(&self.cluster, &self.client, &self.endpoint(), repository, tag)
    }

    /// Waits until all Targets are ready, and the registry has exactly the tags and digests of the artifacts.
    fn until_settled(&self, log: &Log) -> BTreeMap<String, String> {
        let mut artifacts = BTreeMap::new();
        self.cluster.until(
            "all Targets are ready, and the registry has exactly the charts of the artifacts",
            Some(log),
            || {
                artifacts = self.cluster.artifacts();
                let registry_matches_artifacts =
                    |(tag, digest): (&String, &String)| self.digest(tag).as_ref() == Some(digest);
                self.cluster.all_ready()
                    && artifacts.len() == self.cluster.count("renderartifacts")
                    && artifacts.iter().all(registry_matches_artifacts)
                    && self.tags() == artifacts.keys().cloned().collect()
            },
        );
        artifacts
    }

    /// Renders, changes a Release, deletes one Target, then everything. The registry must have exactly the
    /// needed charts at each step.
    fn run_lifecycle(&self) {
        let (cluster, program) = (&self.cluster, self.run());
        let log = &program.log;
        let first = self.until_settled(log);
        assert!(first.len() > 5, "{first:?}");
        touch(cluster, "web-next", 5);
        cluster.until("the change has arrived", Some(log), || {
            cluster.is_ready_with_version("lab", 2) && cluster.is_ready_with_version("staging", 2)
        });
        let replaced = |tag: &str| {
            ["bootstrap-lab:v0.0.1", "bootstrap-staging:v0.0.1"].iter().any(|end| tag.ends_with(end))
        };
        assert_eq!(first.keys().filter(|tag| replaced(tag)).count(), 2, "{first:?}");
        cluster.until("the replaced charts are gone", Some(log), || {
            !self.tags().iter().any(|tag| replaced(tag))
        });
        let second = self.until_settled(log);

        cluster.delete(&cluster.fleet("targets/lab"), "Background");
        cluster.until("the Target is gone with its own charts only", Some(log), || {
            let third: BTreeSet<String> = cluster.artifacts().into_keys().collect();
            cluster.is_gone(&cluster.fleet("targets/lab"))
                && cluster.all_ready()
                && !third.iter().any(|tag| tag.contains("bootstrap-lab"))
                && self.tags() == third
        });
        assert!(second.keys().any(|tag| tag.contains("bootstrap-lab")), "{second:?}");

        self.delete_everything_and_check(log);
    }

    /// Deletes everything that users created, and asserts that the registry is empty.
    fn delete_everything_and_check(&self, log: &Log) {
        delete_everything(&self.cluster, log);
        assert_eq!(self.tags(), BTreeSet::new());
        assert!(self.registry.process.is_running());
    }
}

#[test]
fn a_registry_with_passwords_has_exactly_the_needed_charts() {
    for generation in Generation::ALL {
        let builder = Registry::builder(generation).htpasswd(EXAMPLE_USERS);
        let Some(setup) = Setup::new("passwords", generation, None, builder) else { continue };
        setup.run_lifecycle();
    }
}

#[test]
fn a_registry_with_a_token_server_has_exactly_the_needed_charts() {
    let authority = Authority::new(&test_bed::folder("tokens"));
    for generation in Generation::ALL {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let mut servers = JoinSet::new();
        let (tokens, realm) = runtime.block_on(Tokens::serve(&authority, "solar:solar-dev", &mut servers));
        let builder = Registry::builder(generation).tokens(&realm, SERVICE, ISSUER, &authority.certificate);
        let Some(setup) = Setup::new("tokens", generation, None, builder) else { continue };
        setup.run_lifecycle();
        let asked = tokens.asked();
        assert!(asked.iter().any(|scope| scope.contains("delete")), "{asked:?}");
        // Tokens start with this text; logs are searched for it.
        assert!(tokens.issued().iter().all(|token| token.starts_with("eyJ")));
    }
}

#[test]
fn a_registry_with_a_private_certificate_authority_needs_registry_ca_file() {
    for generation in Generation::ALL {
        let authority = Authority::new(&test_bed::folder("authority"));
        let builder = Registry::builder(generation).htpasswd(EXAMPLE_USERS);
        let Some(setup) = Setup::new("authority", generation, Some(authority), builder) else {
            continue;
        };
        setup.install();
        let mut without_ca = setup.cluster.run("without_ca", &[]);
        setup.cluster.until("it reports the certificate error", Some(&without_ca.log), || {
            let tasks = setup.cluster.list("rendertasks");
            tasks.iter().any(|task| {
                let conditions = task["status"]["conditions"].as_array().cloned().unwrap_or_default();
                conditions
                    .iter()
                    .any(|it| it["type"] == "JobFailed" && it["message"].to_string().contains("certificate"))
            })
        });
        assert!(!setup.cluster.all_ready() && setup.cluster.artifacts().is_empty());
        without_ca.signal(test_bed::Signal::TERM);
        setup.cluster.exit_code(&mut without_ca);
        setup.run_lifecycle();
    }
}

/// Every 19th request fails, which is rare enough for short backoffs.
fn behind_a_proxy(generation: Generation) {
    let builder = Registry::builder(generation).htpasswd(EXAMPLE_USERS);
    let Some(mut setup) = Setup::new("proxied", generation, None, builder) else {
        return;
    };
    let proxy = setup.cluster.runtime.block_on(Proxy::start(&setup.registry));
    setup.cluster.registry.clone_from(&proxy.host);
    let faults = vec![Fault::CutBefore, Fault::Status(500), Fault::CutAfter, Fault::Status(429)];
    proxy.plan(Plan { repeated: Some((19, faults)), ..Plan::default() });
    setup.run_lifecycle();
    assert!(proxy.injected() >= 4, "only {} of {} requests failed", proxy.injected(), proxy.seen());
}

#[test]
fn distribution_2_behind_a_faulty_proxy_has_exactly_the_needed_charts() {
    behind_a_proxy(Generation::Two);
}

#[test]
fn distribution_3_behind_a_faulty_proxy_has_exactly_the_needed_charts() {
    behind_a_proxy(Generation::Three);
}

#[test]
fn a_cleanup_in_a_registry_without_deletion_is_reported_and_succeeds_once_deletion_is_enabled() {
    for generation in Generation::ALL {
        let builder = Registry::builder(generation).htpasswd(EXAMPLE_USERS).without_deletion();
        let Some(setup) = Setup::new("keeps", generation, None, builder) else {
            continue;
        };
        let (cluster, program) = (&setup.cluster, setup.run());
        let before = setup.until_settled(&program.log);
        cluster.delete(&cluster.fleet("targets/lab"), "Background");
        let own = |artifact: &Value| artifact["spec"]["repository"].to_string().contains("bootstrap-lab");
        let said = || -> Option<String> {
            let artifact = cluster.list("renderartifacts").into_iter().find(own)?;
            let conditions = artifact["status"]["conditions"].as_array()?.clone();
            let condition =
                conditions.into_iter().find(|it| it["type"] == "OCICleanup" && it["status"] == "False")?;
            Some(condition["message"].as_str()?.to_owned())
        };
        cluster.until("the artifact reports why it remains", Some(&program.log), || said().is_some());
        let message = said().unwrap();
        assert!(message.contains("registry does not support deletion"), "{message}");
        assert_eq!(setup.tags(), before.keys().cloned().collect());

        let file = setup.registry.folder().join("config.yml");
        let config = std::fs::read_to_string(&file).unwrap();
        std::fs::write(&file, config.replace(r#""enabled":false"#, r#""enabled":true"#)).unwrap();
        setup.registry.process.stop();
        setup.registry.start();
        cluster.until("the artifacts of the Target are gone", Some(&program.log), || {
            cluster.is_gone(&cluster.fleet("targets/lab")) && !cluster.list("renderartifacts").iter().any(own)
        });
        cluster.until("the registry has the charts of the other Targets", Some(&program.log), || {
            let after: BTreeSet<String> = cluster.artifacts().into_keys().collect();
            after.len() < before.len() && cluster.all_ready() && setup.tags() == after
        });
        setup.delete_everything_and_check(&program.log);
    }
}
