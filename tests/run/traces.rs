//! The export of traces to a collector.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http_body_util::BodyExt as _;
use http_server::{Limits, Request, Response};
use kube_embedded::Server;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Attribute;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message as _;
use serde_json::{Value, json};
use solar_controller::cli::dev::examples;
use test_support::program::{Program, assert_no_secrets, program};
use test_support::{object, test_servers};
use tokio::net::TcpListener;
use tokio::time::Instant;

const TOKEN: &str = "hunter2";

/// A collector that keeps all requests.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<ExportTraceServiceRequest>>>);

impl Collector {
    async fn answer(self, request: Request) -> Result<Response<String>, Infallible> {
        assert_eq!(request.uri().path(), "/v1/traces");
        assert_eq!(request.headers()["x-token"], TOKEN);
        let body = request.into_body().collect().await.unwrap().to_bytes();
        self.0.lock().unwrap().push(ExportTraceServiceRequest::decode(body).unwrap());
        Ok(Response::new(String::new()))
    }

    fn spans(&self) -> Vec<Span> {
        let requests = self.0.lock().unwrap().clone();
        let resources = requests.into_iter().flat_map(|request| request.resource_spans);
        resources.flat_map(|resource| resource.scope_spans).flat_map(|scope| scope.spans).collect()
    }
}

/// The text of an attribute, or "".
fn attribute<'a>(span: &'a Span, name: &str) -> &'a str {
    let attribute = span.attributes.iter().find(|attribute| attribute.key == name);
    match attribute.and_then(|attribute| attribute.value.as_ref()?.value.as_ref()) {
        Some(Attribute::StringValue(text)) => text,
        _ => "",
    }
}

/// The spans of a trace, such as `reconcile Target lab`, sorted and without repetitions.
fn trace_of(spans: &[Span], trace_id: &[u8]) -> Vec<String> {
    let spans = spans.iter().filter(|span| span.trace_id == trace_id);
    let mut texts: Vec<_> = spans
        .map(|span| {
            let [kind, name, chart] = ["kind", "name", "chart"].map(|name| attribute(span, name));
            format!("{} {kind} {name}{chart}", span.name)
        })
        .collect();
    texts.sort();
    texts.dedup();
    texts
}

/// Waits until an object in the namespace `fleet` satisfies `is_reached`.
async fn until(server: &Server, kind: &str, name: &str, is_reached: impl Fn(&Value) -> bool) {
    let deadline = Instant::now() + test_bed::DEADLINE;
    loop {
        let object = server.get_object(kind, "fleet", name).unwrap();
        if is_reached(&object) {
            return;
        }
        assert!(Instant::now() < deadline, "{object:#}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn is_ready(object: &Value) -> bool {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// Binds a new Release to `target`, and waits for the bootstrap chart with it.
async fn bind(server: &Server, target: &str, annotations: Value) {
    let name = format!("new-{target}");
    let spec = json!({
        "componentVersionRef": { "name": "podinfo-6.7.1" },
        "uniqueName": "new",
        "targetNamespace": "new",
        "values": { "only": target },
    });
    server.install(object("Release", "fleet", &name, spec)).unwrap();
    // Otherwise the Release could be the last change before the chart.
    until(server, "Release", &name, is_ready).await;
    let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": name } });
    let mut binding = object("ReleaseBinding", "fleet", &name, spec);
    binding["metadata"]["annotations"] = annotations;
    server.install(binding).unwrap();
    until(server, "Target", target, |object| is_ready(object) && object["status"]["bootstrapVersion"] == 2)
        .await;
}

#[tokio::test]
async fn one_trace_leads_from_a_release_binding_to_the_pushed_bootstrap_chart() {
    let (server, store) = test_servers();
    let [api, registry, traces] = [(); 3].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let [api, registry, traces] = [api, registry, traces].map(|listener| {
        listener.set_nonblocking(true).unwrap();
        TcpListener::from_std(listener).unwrap()
    });
    let address = |listener: &TcpListener| listener.local_addr().unwrap().to_string();
    for example in examples(&address(&registry)).unwrap() {
        server.install(serde_json::to_value(&example.object).unwrap()).unwrap();
    }
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    std::fs::write(&kubeconfig, server.kubeconfig(&format!("http://{}", address(&api)))).unwrap();
    let mut command = program();
    command.args(["run", "--leader-elect=false", "--takeover-wait=0s", "--health-bind-address=off"]);
    command.args(["--metrics-bind-address=off", "--debug-bind-address=off", "--kubeconfig"]).arg(&kubeconfig);
    command.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{}", address(&traces)));
    command.env("OTEL_EXPORTER_OTLP_HEADERS", format!("x-token={TOKEN}"));
    // The last spans are only exported because the process ends.
    command.env("OTEL_BSP_SCHEDULE_DELAY", "3600000").env("SOLAR_LOG", "trace");
    let mut program = Program::start(command, folder.path());

    let collector = Collector::default();
    let handler = || {
        let collector = collector.clone();
        move |request| collector.clone().answer(request)
    };
    let story = async {
        for target in ["edge-1", "edge-2", "staging", "lab"] {
            until(&server, "Target", target, is_ready).await;
        }
        bind(&server, "lab", json!({})).await;
        let parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        bind(&server, "staging", json!({ "solar.opendefense.cloud/traceparent": parent })).await;
        program.signal(test_bed::Signal::TERM);
        let deadline = Instant::now() + test_bed::DEADLINE;
        while program.ended().is_none() {
            assert!(Instant::now() < deadline, "{}", program.log.text());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        () = http_server::serve(traces, Limits::default(), handler, std::future::pending()) => {}
        ended = oci_embedded::serve(store, registry, std::future::pending()) => ended.unwrap(),
        ended = server.serve(api, std::future::pending()) => ended.unwrap(),
        () = story => {}
    }

    let spans = collector.spans();
    for (target, parent) in [("lab", vec![]), ("staging", 0x00f0_67aa_0ba9_02b7_u64.to_be_bytes().to_vec())] {
        let binding = format!("new-{target}");
        let is_change = |span: &&Span| {
            let object = [attribute(span, "kind"), attribute(span, "name")];
            span.name == "change" && object == ["ReleaseBinding", &binding]
        };
        let change = spans.iter().find(is_change).unwrap();
        assert_eq!(change.parent_span_id, parent, "{target}");
        let trace = trace_of(&spans, &change.trace_id);
        let pushes: Vec<_> = trace.iter().filter(|span| span.starts_with("push ")).collect();
        assert_eq!(pushes.len(), 2, "the release chart and the bootstrap chart: {trace:#?}");
        assert!(pushes[0].ends_with(&format!("/fleet/bootstrap-{target}:v0.0.2")), "{trace:#?}");
        assert!(trace.contains(&format!("reconcile Target {target}")), "{trace:#?}");
    }
    let texts = format!("{spans:?}\n{}", program.log.text());
    assert!(!texts.contains(TOKEN));
    assert_no_secrets(&texts);
}

#[test]
fn problems_with_the_collector_are_logged_once_and_without_secrets() {
    for (endpoint, problem) in [
        (format!("http://solar:{TOKEN}@127.0.0.1:1"), "Connection refused"),
        (format!("solar:{TOKEN}@collector"), "URL"),
        (format!("http://solar:{TOKEN}@the collector"), "the endpoint is not a URL"),
    ] {
        let mut command = program();
        command.args([
            "dev",
            "--exit-when-ready",
            "--api-address=127.0.0.1:0",
            "--registry-address=127.0.0.1:0",
        ]);
        command.env("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint).env("OTEL_BSP_SCHEDULE_DELAY", "100");
        let output = command.output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{log}");
        assert!(log.lines().count() == 1 && log.contains(problem), "{endpoint}: {log}");
        assert!(!log.contains(TOKEN), "{log}");
    }
}
