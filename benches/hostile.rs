//! The worst inputs of each kind at once: the controller's peak memory, and how long a change in another namespace takes
//! meanwhile. Arguments set how many there are of each; 1 and 10 by default. Asserts no figure.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a measurement")]

use std::io::Write as _;
use std::time::{Duration, Instant};

use oci_registry::{Blob, Credentials, Endpoint};
use serde_json::{Value, json};
use test_bed::git::GitServer;
use test_support::components::{Publisher, artifact, local, resource, tgz, values};
use test_support::program;
use test_support::program::Program;
use test_support::test_cluster;
use test_support::test_cluster::{ServerKind, TestCluster};

const NAMESPACE: &str = "hostile";
/// The clones from a server that never answers. Each keeps a small share, of 2 MiB.
const HANGING: u32 = 6;

fn main() {
    let given: Vec<usize> = std::env::args().filter_map(|argument| argument.parse().ok()).collect();
    let Some(git) = GitServer::start() else { return };
    git.commit(&[
        ("noise.txt", &noise(30 << 20)),
        ("web/map.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"),
    ]);
    git.use_protocol_v0();
    for times in if given.is_empty() { vec![1, 10] } else { given } {
        measure(&git, times);
    }
}

fn measure(git: &GitServer, times: usize) {
    let cluster = TestCluster::new(ServerKind::Embedded, "other").unwrap();
    for crd in solar_api::package_crds() {
        cluster.embedded_server().unwrap().apply_crd(crd).unwrap();
    }
    cluster.install_examples_of(|kind| kind != "PackageRevision");
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = silent.local_addr().unwrap();
    let hosts = format!("--git-allowed-hosts={},{silent}", git.host());
    let ca_file = format!("--git-ca-file={}", git.ca_file().display());
    let namespaces =
        format!("{},{NAMESPACE}", test_cluster::NAMESPACES.map(|name| cluster.namespace(name)).join(","));
    let flags = [
        "--watch-namespace",
        &namespaces,
        "--leader-elect=false",
        "--controllers=All",
        "--discovery",
        "--webhook-bind-address=off",
        &hosts,
        &ca_file,
    ];
    let program = cluster.run("run", &flags);
    cluster.until("the examples are ready", Some(&program.log), || cluster.all_ready());
    let mut changes = 1..;
    let usual: Vec<_> = changes.by_ref().take(15).map(|number| change(&cluster, number)).collect();

    let mut objects = surroundings(&cluster);
    cluster.runtime.block_on(publish_components(&cluster, times));
    for number in 0..times {
        objects.extend(packages(number));
        objects.extend(releases(number));
        objects.push(clone(&format!("pack-{number}"), &git.url()));
    }
    objects.extend(
        (0..HANGING).map(|number| clone(&format!("hanging-{number}"), &format!("https://{silent}/a.git"))),
    );
    let (began, mut during) = (Instant::now(), Vec::new());
    for object in objects {
        cluster.embedded_server().unwrap().install(object).unwrap();
    }
    let mut last_busy = Instant::now();
    while last_busy.elapsed() < Duration::from_secs(5) {
        let took = change(&cluster, changes.next().unwrap());
        if metric(&program, "solar_input_memory_reserved_bytes") > f64::from(HANGING << 21) {
            last_busy = Instant::now();
            during.push(took);
        }
    }
    assert!(!during.is_empty(), "the controller has not worked on the inputs");
    let status = std::fs::read_to_string(format!("/proc/{}/status", program.id())).unwrap_or_default();
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    println!(
        "{times} of each input: done after {:.0?}, peak {} MiB",
        last_busy - began,
        peak.unwrap_or_default() >> 10
    );
    println!("  another namespace's change: {} before, {} meanwhile", summary(usual), summary(during));
    print_results(&cluster);
}

fn summary(mut times: Vec<Duration>) -> String {
    times.sort();
    let at = |percent: usize| times.get(times.len() * percent / 100).copied().unwrap_or_default();
    format!("{:.0?} (median; 90 % within {:.0?})", at(50), at(90))
}

/// Changes a Release of the examples, and returns how long it takes until its Target is ready again.
fn change(cluster: &TestCluster, number: i64) -> Duration {
    std::thread::sleep(Duration::from_millis(200));
    let version =
        cluster.get(&cluster.fleet("targets/lab")).unwrap()["status"]["bootstrapVersion"].as_i64().unwrap();
    let began = Instant::now();
    cluster
        .patch(&cluster.fleet("releases/web-next"), &json!({ "spec": { "values": { "change": number } } }));
    while !cluster.is_ready_with_version("lab", version + 1) {
        assert!(began.elapsed() < test_cluster::PATIENCE, "the controller does not work any more");
        std::thread::sleep(Duration::from_millis(2));
    }
    began.elapsed()
}

fn metric(program: &Program, name: &str) -> f64 {
    let text = program::get(&program.metrics, "/metrics").1;
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap_or_default()
}

/// Prints what has become of the first input of each kind.
fn print_results(cluster: &TestCluster) {
    let server = cluster.embedded_server().unwrap();
    let is_first =
        |it: &Value| it["metadata"]["namespace"] == NAMESPACE && test_cluster::name(it).ends_with("-0");
    for object in server.objects("PackageRevision").chain(server.objects("Target")).filter(is_first) {
        let ready =
            object["status"]["conditions"].as_array().into_iter().flatten().find(|it| it["type"] == "Ready");
        let [reason, message] =
            ["reason", "message"].map(|key| ready.and_then(|it| it[key].as_str()).unwrap_or_default());
        println!("  {}: {reason} {message:.160}", test_cluster::name(&object));
    }
    let discovery = server.get_object("Registry", NAMESPACE, "charts").unwrap()["status"]["discovery"].take();
    println!("  components: {} found, {} skipped", discovery["versions"], discovery["skipped"]);
}

/// Returns text that can hardly be compressed.
fn noise(size: usize) -> String {
    let mut rng = fastrand::Rng::with_seed(1);
    (0..size).map(|_| char::from(rng.u8(1..128))).collect()
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    let version = match kind {
        "PackageRevision" => "porch.kpt.dev/v1alpha2",
        "PackageRevisionResources" => "porch.kpt.dev/v1alpha1",
        _ => "solar.opendefense.cloud/v1alpha1",
    };
    json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name, "namespace": NAMESPACE }, "spec": spec })
}

fn surroundings(cluster: &TestCluster) -> Vec<Value> {
    let login = json!({ "username": "solar", "password": "solar-dev" });
    let registry = json!({ "hostname": cluster.registry, "plainHTTP": true, "solarSecretRef": { "name": "push" }, "scanInterval": "1h" });
    let chart = json!({ "repository": "r.example/web", "tag": "1.0.0" });
    let entrypoint = json!({ "resourceName": "chart", "type": "helm" });
    let version = json!({ "componentRef": { "name": "web" }, "tag": "1", "resources": { "chart": chart }, "entrypoint": entrypoint });
    vec![
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": NAMESPACE } }),
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "push", "namespace": NAMESPACE }, "stringData": login }),
        object("Registry", "charts", registry),
        object("Component", "web", json!({ "registry": "r.example", "repository": "web" })),
        object("ComponentVersion", "web", version),
    ]
}

async fn publish_components(cluster: &TestCluster, times: usize) {
    let login = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
    let endpoint = Endpoint::anonymous(&cluster.registry, true).with_credentials(login);
    let user = Publisher { client: cluster.store.client("user"), endpoint };
    let chart = resource("chart", "helmChart", artifact("r.example/web:1.0.0"));
    let templates = [
        r#"{{ $x := fromJson (cat "[" (repeat 600000 `{"a":0},`) "0]") }}"#,
        r#"{{ $x := repeat 8000000 "\x01" }}{{ $y := toJson $x }}"#,
    ];
    let large =
        tgz(&[("web/Chart.yaml", b"{name: web, version: 1.0.0}"), ("web/noise", noise(15 << 20).as_bytes())]);
    let charts = [large, long_name()].map(|bytes| Blob::new(bytes, "application/gzip"));
    for version in (0..times).map(|number| format!("1.0.{number}")) {
        for (at, template) in templates.map(|text| Blob::new(text, "text/plain")).into_iter().enumerate() {
            user.component(
                &format!("a.io/template-{at}"),
                &version,
                &[chart.clone(), values(&template)],
                &[template],
            )
            .await;
        }
        for (at, blob) in charts.iter().enumerate() {
            let resources = [resource("chart", "helmChart", local(blob))];
            user.component(&format!("a.io/archive-{at}"), &version, &resources, std::slice::from_ref(blob))
                .await;
        }
        let aliases = format!("text: &text {}\n  labels: [{}]", "x".repeat(1_000_000), "*text,".repeat(60));
        let maps = format!("labels: [{}]", "{a: 0},".repeat(16_000));
        for (name, rest) in [("a.io/aliases", aliases), ("a.io/maps", maps)] {
            let text = format!(
                "meta: {{schemaVersion: v2}}\ncomponent:\n  name: {name}\n  version: {version}\n  resources: [{chart}]\n  {rest}\n"
            );
            user.layer(&format!("component-descriptors/{name}"), &version, text.into(), &[]).await;
        }
    }
}

/// Returns an archive whose first file has a name of 99 MiB.
fn long_name() -> Vec<u8> {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::GNULongName);
    header.set_size(99 << 20);
    header.set_cksum();
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&[header.as_bytes(), &vec![0xff; 99 << 20][..]].concat()).unwrap();
    packed.finish().unwrap()
}

fn revision(name: &str, source: Value) -> Value {
    object(
        "PackageRevision",
        name,
        json!({ "packageName": name, "repository": "a", "workspaceName": "a", "source": source }),
    )
}

fn clone(name: &str, url: &str) -> Value {
    revision(
        name,
        json!({ "cloneFrom": { "type": "git", "git": { "repo": url, "ref": "main", "directory": "web" } } }),
    )
}

fn packages(number: usize) -> Vec<Value> {
    let map = |data: String| format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: a}}\n{data}\n");
    let cases = [
        ("strings", "kept = ['x' * 100000 for i in range(2200)]", String::new()),
        ("steps", "while True: pass", String::new()),
        ("dicts", "ctx.resource_list['items'][0]['a'] = [{'a': 0}] * 1000000", String::new()),
        ("aliases", "pass", format!("a: &a {}\nb: [{}]", "x".repeat(500_000), "*a,".repeat(5_000))),
        ("nodes", "pass", format!("a: [{}]", "{a: 0},".repeat(30_000))),
        ("too-many-nodes", "pass", format!("a: [{}]", "0,".repeat(600_000))),
    ];
    let mut objects = Vec::new();
    for (name, program, data) in cases {
        let (name, step) = (
            format!("{name}-{number}"),
            json!({ "image": "starlark:v0.5.0", "configMap": { "source": program } }),
        );
        let kptfile = format!(
            "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata: {{name: a}}\npipeline: {{mutators: [{step}]}}\n"
        );
        objects.push(revision(&name, Value::Null));
        objects.push(object(
            "PackageRevisionResources",
            &name,
            json!({ "resources": { "Kptfile": kptfile, "a.yaml": map(data) } }),
        ));
    }
    objects
}

/// Returns Releases with about the most maps that the budget allows, and that an object can have, each on its own Target.
fn releases(number: usize) -> Vec<Value> {
    let mut objects = Vec::new();
    for (name, maps) in [("values", 50_000), ("too-many-values", 150_000)] {
        let (name, values) = (format!("{name}-{number}"), json!({ "list": vec![json!({ "a": 0 }); maps] }));
        objects.push(object(
            "Release",
            &name,
            json!({ "componentVersionRef": { "name": "web" }, "values": values }),
        ));
        objects.push(object(
            "ReleaseBinding",
            &name,
            json!({ "releaseRef": { "name": name }, "targetRef": { "name": name } }),
        ));
        objects.push(object("Target", &name, json!({ "renderRegistryRef": { "name": "charts" } })));
    }
    objects
}
