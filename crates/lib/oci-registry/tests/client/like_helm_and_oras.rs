//! Registries are tested with `helm push` and `oras push`, so a push must look like theirs. The expected values were
//! recorded from Helm 3.21 and ORAS 1.2.3.
//!
//! These differences remain:
//! - Both look for the digest of the manifest first. This client looks for the tag, which it must not overwrite.
//! - Both look for each blob before its upload. Charts are small, and nearly always new.
//! - Helm requests `pull` first, and `pull,push` after a second 401. ORAS requests both at once, as this client does.
//! - Helm puts the manifest by digest before it puts the tag. ORAS only puts the tag, as this client does.
//! - Both accept gzip, and the withdrawn media type of artifact manifests.

use oci_registry::{Digest, Endpoint, Reference};

use crate::support::{basic, chart, http_client, patient};
use crate::wire::{Received, Wire, response};

/// Returns the requests of a push to a registry whose challenges end in `scope`.
async fn push(scope: &'static str) -> Vec<Received> {
    let wire = Wire::start(move |request| match &*request.method {
        _ if request.target.starts_with("/token") => response(200, "", r#"{"token":"t"}"#),
        _ if request.header("authorization") != "Bearer t" => {
            let realm = format!("http://{}/token", request.header("host"));
            response(401, &format!(r#"WWW-Authenticate: Bearer realm="{realm}",service="svc"{scope}"#), "")
        }
        "POST" => response(202, "Location: /v2/team/web/blobs/uploads/1?_state=a%3D", ""),
        "PUT" => response(201, &format!("Docker-Content-Digest: {}", Digest::of(&request.body)), ""),
        _ => response(404, "", ""),
    })
    .await;
    let client = http_client(patient()).for_push();
    let endpoint = Endpoint::anonymous(&wire.host, true).with_credentials(basic("open-sesame"));
    assert_eq!(client.head(&endpoint, "team/web", &Reference::tag("v1")).await, Ok(None));
    client.push(&endpoint, "team/web", "v1", &chart("tgz")).await.expect("a push");
    wire.received()
}

#[tokio::test]
async fn a_push_has_the_requests_and_headers_of_oras() {
    let requests = push(r#",scope="repository:team/web:pull""#).await;
    let line = |request: &Received| {
        let target = request.target.split("sha256").next().unwrap();
        let scheme = request.header("authorization").split(' ').next().unwrap();
        let length = request.headers.get("content-length");
        assert!(length.is_none_or(|length| *length == request.body.len().to_string()));
        let length = if length.is_some() { "length" } else { "" };
        let parts = [&request.method, target, scheme, length, request.header("content-type")];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
    };
    let begin = "POST /v2/team/web/blobs/uploads/ Bearer length";
    let upload =
        "PUT /v2/team/web/blobs/uploads/1?_state=a%3D&digest= Bearer length application/octet-stream";
    assert_eq!(
        requests.iter().map(line).collect::<Vec<_>>(),
        [
            "HEAD /v2/team/web/manifests/v1",
            "GET /token?service=svc&scope=repository%3Ateam%2Fweb%3Apull%2Cpush Basic",
            "HEAD /v2/team/web/manifests/v1 Bearer",
            begin,
            upload,
            begin,
            upload,
            "PUT /v2/team/web/manifests/v1 Bearer length application/vnd.oci.image.manifest.v1+json",
        ]
    );
    assert!(requests.iter().all(|request| request.header("user-agent").starts_with("solar-controller/")));
    for media_type in [
        "application/vnd.docker.distribution.manifest.v2+json",
        "application/vnd.docker.distribution.manifest.list.v2+json",
        "application/vnd.oci.image.manifest.v1+json",
        "application/vnd.oci.image.index.v1+json",
    ] {
        assert!(requests[0].header("accept").contains(media_type), "{media_type}");
    }
}

#[tokio::test]
async fn the_token_of_a_push_has_the_scopes_of_oras() {
    let own = "repository:team/web:pull,push";
    for (challenge, expected) in [
        ("", &[own][..]),
        (r#",scope="repository:team/web:push""#, &[own]),
        (r#",scope="repository:team/web:pull repository:base:pull""#, &[own, "repository:base:pull"]),
    ] {
        let requests = push(challenge).await;
        let queries = requests.iter().filter_map(|request| request.target.strip_prefix("/token?"));
        let pairs = queries.flat_map(|query| url::form_urlencoded::parse(query.as_bytes()));
        let scopes: Vec<_> = pairs.filter(|(name, _)| name == "scope").map(|(_, scope)| scope).collect();
        assert_eq!(scopes, expected, "{challenge}");
    }
}
