//! Secrets never appear in the log, and signing keys appear nowhere.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use http_server::{Limits, Request, Response, StatusCode, header};
use oci_embedded::Access;
use serde_json::json;
use solar_controller::cli::dev::examples;
use test_support::program::{Program, assert_no_secrets, get, program};
use test_support::test_servers;
use tokio::net::TcpListener;
use tokio::sync::Notify;

const SECRET: &str = "hunter2";

/// A registry that requires a token and redirects to a storage server, each with a password in the URL.
fn answer(request: &Request, host: &str, redirected: &Notify) -> Response<String> {
    let response = Response::builder();
    let response = match request.uri().path() {
        "/token" => response.body(r#"{"token":"for-the-registry"}"#.to_owned()),
        "/storage" => {
            redirected.notify_one();
            response.status(StatusCode::SERVICE_UNAVAILABLE).body(String::new())
        }
        _ if request.headers().contains_key(header::AUTHORIZATION) => response
            .status(StatusCode::TEMPORARY_REDIRECT)
            .header(header::LOCATION, format!("http://robot:{SECRET}@{host}/storage?password={SECRET}"))
            .body(String::new()),
        _ => response
            .status(StatusCode::UNAUTHORIZED)
            .header(
                header::WWW_AUTHENTICATE,
                format!("Bearer realm=\"http://robot:{SECRET}@{host}/token?password={SECRET}\""),
            )
            .body(String::new()),
    };
    response.expect("a response")
}

#[tokio::test]
async fn no_log_level_shows_secrets_in_urls() {
    let (server, _) = test_servers();
    let [api, registry] = [TcpListener::bind("127.0.0.1:0").await, TcpListener::bind("127.0.0.1:0").await];
    let (api, registry) = (api.unwrap(), registry.unwrap());
    let host = registry.local_addr().unwrap().to_string();
    for example in examples(&host).unwrap() {
        server.install(serde_json::to_value(&example.object).unwrap()).unwrap();
    }
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    std::fs::write(&kubeconfig, server.kubeconfig(&format!("http://{}", api.local_addr().unwrap()))).unwrap();
    let mut command = program();
    command.args(["run", "--leader-elect=false", "--takeover-wait=0s", "--health-bind-address=off"]);
    command.args(["--metrics-bind-address=off", "--debug-bind-address=off", "--kubeconfig"]).arg(&kubeconfig);
    command.env("SOLAR_LOG", "trace");
    let program = Program::start(command, folder.path());

    let redirected = Arc::new(Notify::new());
    let handler = || {
        let (host, redirected) = (host.clone(), redirected.clone());
        move |request| ready(Ok::<_, Infallible>(answer(&request, &host, &redirected)))
    };
    tokio::select! {
        () = http_server::serve(registry, Limits::default(), handler, std::future::pending()) => {}
        ended = server.serve(api, std::future::pending()) => ended.unwrap(),
        () = redirected.notified() => {}
        () = tokio::time::sleep(test_bed::DEADLINE) => panic!("no request was redirected: {}", program.log.text()),
    }
    let log = program.log.text();
    assert!(log.contains("solar-controller starts"), "{log}");
    assert!(!log.contains(SECRET), "{log}");
    assert_no_secrets(&log);
}

#[tokio::test]
#[allow(clippy::disallowed_methods, reason = "the test blocks while it waits for the process")]
async fn no_log_object_or_dump_shows_a_signing_key() {
    const ENTRY: &str = "sesame-0123456789abcdef0123456789";
    // The beginnings of the entry and of the key of `fleet/edge-1`: as text, in base64 and as `Debug` prints bytes.
    const TRACES: [&str; 6] =
        ["sesame", "c2VzYW1l", "115, 101, 115, 97, 109", "3d1dacd453b1", "PR2s1FOxsHCA", "61, 29, 172, 212"];
    let (server, store) = test_servers();
    store.set_access(Access::Open);
    let [api, registry] = [TcpListener::bind("127.0.0.1:0").await, TcpListener::bind("127.0.0.1:0").await];
    let (api, registry) = (api.unwrap(), registry.unwrap());
    for example in examples(&registry.local_addr().unwrap().to_string()).unwrap() {
        let mut object = json!(example.object);
        if object["kind"] == "Registry" && object["metadata"]["name"] == "charts" {
            object["spec"]["signingSecretRef"] = json!({ "name": "signing" });
        }
        server.install(object).unwrap();
    }
    let metadata = json!({ "name": "signing", "namespace": "platform" });
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "first": ENTRY } });
    server.install(secret).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let (kubeconfig, debug) =
        (folder.path().join("kubeconfig"), format!("127.0.0.1:{}", test_bed::free_port()));
    std::fs::write(&kubeconfig, server.kubeconfig(&format!("http://{}", api.local_addr().unwrap()))).unwrap();
    let mut command = program();
    command.args(["run", "--leader-elect=false", "--takeover-wait=0s", "--health-bind-address=off"]);
    command
        .args(["--metrics-bind-address=off", "--debug-bind-address", &debug, "--kubeconfig"])
        .arg(&kubeconfig);
    command.env("SOLAR_LOG", "trace");
    let program = Program::start(command, folder.path());

    let observed = server.clone();
    let dump = tokio::task::spawn_blocking(move || {
        let is_signed = || {
            let target = observed.get_object("Target", "fleet", "edge-1").unwrap();
            target["status"]["certificates"].is_object() && target["status"]["chartURL"].is_string()
        };
        test_bed::wait_until("the chart is signed", is_signed).unwrap();
        get(&debug, "/debug/bundle")
    });
    let (status, dump) = tokio::select! {
        ended = oci_embedded::serve(store, registry, std::future::pending()) => panic!("{ended:?}"),
        ended = server.serve(api, std::future::pending()) => panic!("{ended:?}"),
        dump = dump => dump.unwrap(),
    };
    assert_eq!(status, 200);
    let objects = json!(server.snapshot().iter().filter(|it| it["kind"] != "Secret").collect::<Vec<_>>());
    for (place, text) in [("log", program.log.text()), ("dump", dump), ("objects", objects.to_string())] {
        assert!(text.contains("edge-1"), "{place}");
        assert!(!TRACES.iter().any(|trace| text.contains(trace)), "a key is in the {place}");
    }
}
