//! The client against real registries: distribution 2.8, which rejects deletion by tag, and distribution 3.

use std::collections::BTreeSet;

use oci_registry::{
    Artifact, DeleteOutcome, Endpoint, HttpOptions, OciErrorKind, Reference, RegistryClient, UntagError,
    UntagOutcome, UntagProgress, UntagRequest, check_deletion, untag,
};
use test_bed::token_server::{ISSUER, SERVICE, Tokens};
use test_bed::{Authority, Generation, Identity, Registry, RegistryBuilder};
use tokio::task::JoinSet;

use crate::support::{REPOSITORY, basic, chart, http_client, patient};

/// The password of `robot` is `right`.
const USERS: &str = "robot:$2y$05$abcdefghijklmnopqrstuu8xaCxxL82bnl.UY74PMksDxIJShppPC\n";

/// Starts the available registries with the options that `settings` adds.
fn registries(
    settings: impl Fn(RegistryBuilder) -> RegistryBuilder,
) -> impl Iterator<Item = (Generation, Registry)> {
    Generation::ALL.into_iter().filter_map(move |generation| {
        let registry = settings(Registry::builder(generation)).start()?;
        Some((generation, registry))
    })
}

fn plain(registry: &Registry) -> Endpoint {
    Endpoint::anonymous(registry.host(), true)
}

pub async fn untag_v1(
    registry: &RegistryClient,
    endpoint: &Endpoint,
    repository: &str,
    chart: &Artifact,
) -> Result<UntagOutcome, UntagError> {
    let request = UntagRequest { endpoint, repository, tag: "v1", expected: Some(chart.digest()) };
    untag(registry, &request, &mut UntagProgress::default()).await
}

/// Checks that the tag exists with its manifest and blobs.
pub async fn holds(
    registry: &RegistryClient,
    endpoint: &Endpoint,
    repository: &str,
    tag: &str,
    artifact: &Artifact,
) {
    let tag = Reference::tag(tag);
    let head = registry.head(endpoint, repository, &tag).await;
    assert_eq!(head.as_ref().map(Option::as_ref), Ok(Some(artifact.digest())));
    let manifest = registry.manifest(endpoint, repository, &tag).await;
    assert_eq!(manifest.expect("a response").expect("a manifest").bytes, artifact.manifest());
    for blob in artifact.blobs() {
        let read = registry.blob(endpoint, repository, &blob.digest, 1024).await;
        assert_eq!(read.as_ref().map(Option::as_ref), Ok(Some(&blob.bytes)));
    }
}

/// Does what the controller does: pushes tags repeatedly, changes one, and deletes it while a sibling has the same content.
async fn exercise_tags(registry: &RegistryClient, endpoint: &Endpoint) {
    let (artifact, other) = (chart("content"), chart("other"));
    let push = async |tag: &str, artifact: &Artifact| {
        let pushed = registry.push(endpoint, REPOSITORY, tag, artifact).await;
        assert_eq!(pushed.as_ref(), Ok(artifact.digest()));
        holds(registry, endpoint, REPOSITORY, tag, artifact).await;
    };
    let absent = registry.head(endpoint, REPOSITORY, &Reference::tag("v1")).await;
    assert_eq!(absent, Ok(None));
    for tag in ["v1", "v1", "sibling"] {
        push(tag, &artifact).await;
    }
    push("v1", &other).await;
    push("v1", &artifact).await;

    let foreign = untag_v1(registry, endpoint, REPOSITORY, &other).await;
    assert!(matches!(foreign, Ok(UntagOutcome::Overwritten { .. })), "{foreign:?}");
    let gone = untag_v1(registry, endpoint, REPOSITORY, &artifact).await;
    assert_eq!(gone, Ok(UntagOutcome::Deleted));
    let again = untag_v1(registry, endpoint, REPOSITORY, &artifact).await;
    assert_eq!(again, Ok(UntagOutcome::AlreadyGone));
    assert_eq!(registry.tags(endpoint, REPOSITORY).await, Ok(vec!["sibling".to_owned()]));
    holds(registry, endpoint, REPOSITORY, "sibling", &artifact).await;

    push("v1", &artifact).await;
    let gone = untag_v1(registry, endpoint, REPOSITORY, &artifact).await;
    assert_eq!(gone, Ok(UntagOutcome::Deleted));
    holds(registry, endpoint, REPOSITORY, "sibling", &artifact).await;
}

#[tokio::test]
async fn deleting_a_tag_keeps_a_tag_with_the_same_content() {
    for (generation, server) in registries(|builder| builder) {
        let (registry, endpoint) = (http_client(patient()), plain(&server));
        exercise_tags(&registry, &endpoint).await;
        let by_tag = registry.delete(&endpoint, REPOSITORY, &Reference::tag("sibling")).await;
        let wanted = match generation {
            Generation::Two => DeleteOutcome {
                status: 400,
                code: Some("DIGEST_INVALID".into()),
                detail: Some("provided digest did not match uploaded content".into()),
            },
            Generation::Three => DeleteOutcome { status: 202, code: None, detail: None },
        };
        assert_eq!(by_tag, Ok(wanted));
    }
}

#[tokio::test]
async fn without_support_for_deletion_tags_are_kept() {
    for (_, server) in registries(RegistryBuilder::without_deletion) {
        let (registry, endpoint) = (http_client(patient()), plain(&server));
        let artifact = chart("content");
        let unsupported = UntagError::Unsupported {
            status: 405,
            code: Some("UNSUPPORTED".into()),
            detail: Some("The operation is unsupported.".into()),
        };
        // The second time, the tag was pushed again.
        for _ in 0..2 {
            for tag in ["v1", "sibling"] {
                let pushed = registry.push(&endpoint, REPOSITORY, tag, &artifact).await;
                assert_eq!(pushed.as_ref(), Ok(artifact.digest()));
            }
            let refused = untag_v1(&registry, &endpoint, REPOSITORY, &artifact).await;
            assert_eq!(refused.as_ref(), Err(&unsupported));
            for tag in ["v1", "sibling"] {
                holds(&registry, &endpoint, REPOSITORY, tag, &artifact).await;
            }
            let tags: BTreeSet<String> =
                registry.tags(&endpoint, REPOSITORY).await.expect("tags").into_iter().collect();
            assert_eq!(tags, BTreeSet::from(["sibling".to_owned(), "v1".to_owned()]));
        }
    }
}

/// Checks that every operation fails without a password and with a wrong one.
async fn requires_credentials(registry: &RegistryClient, endpoint: &Endpoint) {
    for endpoint in [endpoint.clone(), endpoint.clone().with_credentials(basic("wrong"))] {
        let tag = Reference::tag("v1");
        let refusals = [
            registry.head(&endpoint, REPOSITORY, &tag).await.err(),
            registry.push(&endpoint, REPOSITORY, "v1", &chart("content")).await.err(),
            registry.delete(&endpoint, REPOSITORY, &tag).await.err(),
            registry.tags(&endpoint, REPOSITORY).await.err(),
        ];
        for refusal in refusals.map(|refusal| refusal.expect("a refusal")) {
            assert!(matches!(refusal.kind, OciErrorKind::Unauthorized { .. }), "{refusal:?}");
        }
    }
}

#[tokio::test]
async fn a_registry_with_basic_authentication_needs_the_right_password() {
    for (_, server) in registries(|builder| builder.htpasswd(USERS)) {
        let registry = http_client(patient());
        requires_credentials(&registry, &plain(&server)).await;
        exercise_tags(&registry, &plain(&server).with_credentials(basic("right"))).await;
        // Cached credentials are not used for other endpoints.
        requires_credentials(&registry, &plain(&server)).await;
    }
}

#[tokio::test]
async fn the_checks_of_login_push_and_deletion_leave_no_content_behind() {
    for deletes in [true, false] {
        let settings = |builder: RegistryBuilder| {
            let builder = if deletes { builder } else { builder.without_deletion() };
            builder.htpasswd(USERS)
        };
        for (_, server) in registries(settings) {
            let registry = http_client(patient());
            let wrong = plain(&server).with_credentials(basic("wrong"));
            let refused = registry.check_login(&wrong).await.unwrap_err();
            assert!(matches!(refused.kind, OciErrorKind::Unauthorized { .. }), "{refused}");

            let endpoint = plain(&server).with_credentials(basic("right"));
            assert_eq!(registry.check_login(&endpoint).await, Ok(()));
            assert_eq!(registry.check_push(&endpoint, REPOSITORY).await, Ok(()));
            let deletion = check_deletion(&registry, &endpoint, REPOSITORY).await;
            match deletion {
                Ok(()) => assert!(deletes),
                Err(error) => {
                    assert!(matches!(error, UntagError::Unsupported { .. }) && !deletes, "{error}");
                }
            }
            assert_eq!(server.repositories(), Vec::<String>::new());
            let uploads = server.folder().join("data/docker/registry/v2/repositories").join(REPOSITORY);
            let uploads = std::fs::read_dir(uploads.join("_uploads")).into_iter().flatten().flatten();
            // A cancelled upload has no `startedat` any more.
            let is_open = |upload: &std::fs::DirEntry| upload.path().join("startedat").exists();
            assert_eq!(uploads.filter(is_open).count(), 0, "the upload was cancelled");
        }
    }
}

/// Splits a scope into repository and actions.
fn parse_scope(scope: &str) -> (String, BTreeSet<String>) {
    let (repository, actions) = scope.rsplit_once(':').expect("a scope");
    (repository.to_owned(), actions.split(',').map(str::to_owned).collect())
}

#[tokio::test]
async fn a_registry_with_tokens_needs_the_right_actions() {
    let folder = test_bed::folder("tokens");
    let authority = Authority::new(&folder);
    let mut servers = JoinSet::new();
    let (tokens, realm) = Tokens::serve(&authority, "robot:right", &mut servers).await;
    let with_tokens =
        |builder: RegistryBuilder| builder.tokens(&realm, SERVICE, ISSUER, &authority.certificate);
    for (generation, server) in registries(with_tokens) {
        let registry = http_client(patient());
        requires_credentials(&registry, &plain(&server)).await;
        let endpoint = plain(&server).with_credentials(basic("right"));
        exercise_tags(&registry, &endpoint).await;
        // Exactly the scopes in the challenges, whose order varies.
        let asked: BTreeSet<(String, BTreeSet<String>)> =
            tokens.asked().iter().map(|scope| parse_scope(scope)).collect();
        let scope = |actions: &str| parse_scope(&format!("repository:{REPOSITORY}:{actions}"));
        assert_eq!(asked, BTreeSet::from([scope("delete"), scope("pull"), scope("pull,push")]));
        requires_credentials(&registry, &plain(&server)).await;

        // Without the delete action, untagging fails and changes nothing.
        let artifact = chart("content");
        assert!(registry.push(&endpoint, REPOSITORY, "v1", &artifact).await.is_ok());
        tokens.grant_only(&["pull", "push"]);
        let newcomer = http_client(patient());
        let refused = untag_v1(&newcomer, &endpoint, REPOSITORY, &artifact).await;
        tokens.grant_only(&["pull", "push", "delete"]);
        assert!(
            matches!(&refused, Err(UntagError::Refused { source }) if matches!(source.kind, OciErrorKind::Unauthorized { .. })),
            "{generation:?}: {refused:?}"
        );
        holds(&registry, &endpoint, REPOSITORY, "v1", &artifact).await;
    }
}

#[tokio::test]
async fn a_private_ca_is_trusted_only_if_it_is_configured() {
    let folder = test_bed::folder("tls");
    let authority = Authority::new(&folder);
    let identity = authority.server();
    for (_, server) in registries(|builder| builder.tls(&identity, None)) {
        let endpoint = Endpoint::anonymous(server.named_host(), false);
        let client = http_client(patient());
        let tag = Reference::tag("v1");
        let head = client.head(&endpoint, REPOSITORY, &tag).await.expect_err("an unknown CA");
        assert!(matches!(head.kind, OciErrorKind::Unreachable { .. }), "{head}");
        let push = client.push(&endpoint, REPOSITORY, "v1", &chart("content")).await;
        let push = push.expect_err("an unknown CA");
        assert!(matches!(push.kind, OciErrorKind::Unreachable { .. }), "{push}");
        exercise_tags(&client_trusting(&authority), &endpoint).await;
    }
}

#[tokio::test]
async fn a_replaced_ca_file_is_used_by_the_next_request() {
    let [former, authority] = ["former-ca", "new-ca"].map(|name| Authority::new(&test_bed::folder(name)));
    let identity = authority.server();
    for (_, server) in registries(|builder| builder.tls(&identity, None)) {
        let file = test_bed::folder("ca-file").join("ca.pem");
        std::fs::copy(&former.certificate, &file).expect("a copy");
        let client =
            RegistryClient::over_http(&HttpOptions { ca_file: Some(file.clone()), timeouts: patient() });
        let client = client.expect("a client");
        let endpoint = Endpoint::anonymous(server.named_host(), false);
        let tag = Reference::tag("v1");
        assert!(client.head(&endpoint, REPOSITORY, &tag).await.is_err(), "an unknown CA");
        std::fs::write(&file, "incomplete").expect("a file");
        assert!(client.head(&endpoint, REPOSITORY, &tag).await.is_err(), "an invalid file is ignored");
        std::fs::copy(&authority.certificate, &file).expect("a copy");
        assert_eq!(client.head(&endpoint, REPOSITORY, &tag).await, Ok(None));
    }
}

fn client_trusting(authority: &Authority) -> RegistryClient {
    rustls::crypto::ring::default_provider().install_default().ok();
    let ca_file = Some(authority.certificate.clone());
    RegistryClient::over_http(&HttpOptions { ca_file, timeouts: patient() }).expect("a client")
}

/// Returns an HTTP client with a client certificate.
fn with_certificate(authority: &Authority, identity: &Identity) -> reqwest::Client {
    rustls::crypto::ring::default_provider().install_default().ok();
    let read = |path| std::fs::read(path).expect("a file");
    let trusted = reqwest::Certificate::from_pem(&read(&authority.certificate)).expect("a certificate");
    let own = [read(&identity.certificate), read(&identity.key)].concat();
    let own = reqwest::Identity::from_pem(&own).expect("a certificate with its key");
    let client = reqwest::Client::builder().tls_certs_only([trusted]).identity(own);
    client.build().expect("a client")
}

/// Client certificates are not supported, but the error must come without delay.
#[tokio::test]
async fn a_registry_that_requires_a_client_certificate_is_unreachable() {
    let folder = test_bed::folder("mutual-tls");
    let authority = Authority::new(&folder);
    let identity = authority.server();
    let client = authority.client("robot");
    for (_, server) in registries(|builder| builder.tls(&identity, Some(&authority.certificate))) {
        // With a certificate the registry responds, so the errors below are caused by its absence.
        let url = format!("https://{}/v2/", server.named_host());
        assert_eq!(
            with_certificate(&authority, &client).get(&url).send().await.expect("a response").status(),
            200
        );
        let endpoint = Endpoint::anonymous(server.named_host(), false);
        let registry = client_trusting(&authority);
        let head = registry.head(&endpoint, REPOSITORY, &Reference::tag("v1")).await;
        let push = registry.push(&endpoint, REPOSITORY, "v1", &chart("content")).await;
        for error in [head.expect_err("no certificate"), push.expect_err("no certificate")] {
            let told =
                matches!(error.kind, OciErrorKind::Unreachable { .. } | OciErrorKind::Disconnected { .. });
            assert!(told, "{error:?}");
        }
    }
}
