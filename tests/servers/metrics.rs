//! `/metrics`, parsed as Prometheus does.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::json;
use solar_controller::telemetry::metrics::{FAMILIES, specimen};
use test_bed::{ADMIN, Authority};
use test_support::program::get;
use test_support::test_cluster::{ServerKind, TestCluster};

use crate::servers::availability::until_available;
use crate::servers::pipeline::until_settled;

/// Samples with their labels, and the type of each metric family.
pub struct Scraped {
    /// Type by family.
    pub types: BTreeMap<String, String>,
    samples: Vec<(String, BTreeMap<String, String>, f64)>,
}

impl Scraped {
    /// Parses the text format.
    pub fn read(text: &str) -> Self {
        let mut scraped = Self { types: BTreeMap::new(), samples: Vec::new() };
        for line in text.lines().filter(|line| !line.is_empty()) {
            if let Some(comment) = line.strip_prefix("# ") {
                if let Some((name, kind)) =
                    comment.strip_prefix("TYPE ").and_then(|rest| rest.split_once(' '))
                {
                    scraped.types.insert(name.to_owned(), kind.to_owned());
                }
                continue;
            }
            let (series, value) = line.rsplit_once(' ').unwrap();
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            let labels = labels.trim_end_matches('}').split(',').filter(|label| !label.is_empty());
            let labels = labels.map(|label| {
                let (name, value) = label.split_once('=').unwrap();
                (name.to_owned(), value.trim_matches('"').to_owned())
            });
            scraped.samples.push((name.to_owned(), labels.collect(), value.parse().unwrap()));
        }
        scraped
    }

    /// The sum of all samples of `name` with these labels.
    pub fn sum(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        let has = |of: &BTreeMap<String, String>| {
            labels.iter().all(|(name, value)| of.get(*name).is_some_and(|own| own == value))
        };
        self.samples.iter().filter(|(own, of, _)| own == name && has(of)).map(|(.., value)| value).sum()
    }

    /// The label names of a family's samples, except the `le` label of buckets.
    pub fn labels(&self, family: &str) -> BTreeSet<String> {
        let own = self.samples.iter().filter(|(name, ..)| {
            name.strip_prefix(family).is_some_and(|rest| matches!(rest, "" | "_bucket" | "_sum" | "_count"))
        });
        own.flat_map(|(_, labels, _)| labels.keys().cloned()).filter(|label| label != "le").collect()
    }

    /// The values of a label.
    pub fn values(&self, name: &str, label: &str) -> BTreeSet<String> {
        let own = self.samples.iter().filter(|(own, ..)| own == name);
        own.filter_map(|(_, labels, _)| labels.get(label).cloned()).collect()
    }
}

/// Runs `promtool check metrics`; returns its complaints as an error.
fn check(promtool: &Path, text: &str) -> Result<(), String> {
    let mut child = Command::new(promtool)
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let said = [output.stdout, output.stderr].concat();
    if output.status.success() { Ok(()) } else { Err(String::from_utf8(said).unwrap()) }
}

pub fn promtool_accepts_the_metrics_of_a_working_controller(kind: ServerKind) {
    let Some(promtool) = test_bed::tool("promtool") else { return };
    let Some(cluster) = TestCluster::new(kind, "promtool") else { return };
    cluster.install_examples();
    cluster.install_descriptor();
    let program = cluster.run("run", &[]);
    until_settled(&cluster, &program.log);
    until_available(&cluster, &program.log, "described-1.0.0");
    let (code, text) = get(&program.metrics, "/metrics");
    assert_eq!(code, 200);
    assert!(text.contains("solar_renders_total{"), "{text}");
    assert_eq!(check(&promtool, &text), Ok(()));
    // Check the check: a counter must end in _total.
    let renamed = text.replace("solar_renders_total", "solar_renders");
    let complaint = check(&promtool, &renamed).unwrap_err();
    assert!(complaint.contains("solar_renders"), "{complaint}");
}

/// A client that trusts this authority.
pub fn every_counter_of_an_alert_exists_from_the_start(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "counters") else { return };
    cluster.install_namespaces();
    let program = cluster.run("run", &[]);
    let (_, text) = get(&program.metrics, "/metrics");
    let rules = include_str!("../../deploy/monitoring/prometheus-rule.yaml");
    let selectors = rules.split('(').filter_map(|it| Some(it.split_once('[')?.0));
    let counters: Vec<_> = selectors.filter(|it| it.starts_with("solar_") && it.contains("_total")).collect();
    assert!(counters.len() >= 8, "{counters:?}");
    for counter in counters {
        let (name, matcher) = counter.trim_end_matches('}').split_once('{').unwrap_or((counter, ""));
        // A pattern has no single series.
        let label = if matcher.contains("=~") { "" } else { matcher };
        assert!(text.lines().any(|line| line.starts_with(name) && line.contains(label)), "{counter}");
    }
}

fn https_client(authority: &Authority) -> reqwest::Client {
    rustls::crypto::ring::default_provider().install_default().ok();
    let pem = std::fs::read(&authority.certificate).unwrap();
    let certificate = reqwest::Certificate::from_pem(&pem).unwrap();
    reqwest::Client::builder().tls_certs_only([certificate]).build().unwrap()
}

/// The token of a new service account without permissions.
fn powerless_token(cluster: &TestCluster) -> String {
    let accounts = format!("/api/v1/namespaces/{}/serviceaccounts", cluster.namespace("fleet"));
    cluster.ensure(&accounts, &json!({ "metadata": { "name": "powerless" } }));
    let request = http::Request::post(format!("{accounts}/powerless/token"));
    let created = cluster.send(request.header("content-type", "application/json"), &json!({ "spec": {} }));
    created.unwrap()["status"]["token"].as_str().unwrap().to_owned()
}

pub fn protected_metrics_need_tls_and_a_token_with_the_permission(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "protected") else { return };
    cluster.install_namespaces();
    let authority = Authority::new(cluster.folder.path());
    let identity = authority.server();
    let [certificate, key] = [&identity.certificate, &identity.key].map(|file| file.to_str().unwrap());
    let files = ["--metrics-cert-file", certificate, "--metrics-key-file", key];
    let program = cluster.run("run", &[&["--metrics-secure"], &files[..]].concat());
    let client = https_client(&authority);
    let scrape = |token: Option<&str>| {
        let request = client.get(format!("https://{}/metrics", program.metrics));
        let request = token.into_iter().fold(request, reqwest::RequestBuilder::bearer_auth);
        cluster.runtime.block_on(async {
            let answer = request.send().await.unwrap();
            (answer.status().as_u16(), answer.text().await.unwrap())
        })
    };
    let (code, text) = scrape(Some(&format!("token-of-{ADMIN}")));
    assert_eq!(code, 200, "{text}");
    assert!(text.contains("solar_build_info{"), "{text}");
    assert_eq!(scrape(None).0, 401);
    assert_eq!(get(&program.metrics, "/metrics"), (0, String::new()), "without TLS there is no response");
    // The embedded API server accepts every token.
    if cluster.embedded_server().is_none() {
        assert_eq!(scrape(Some("unknown")).0, 401);
        let (code, text) = scrape(Some(&powerless_token(&cluster)));
        assert_eq!(code, 403);
        assert!(text.contains("powerless needs a ClusterRole"), "{text}");
    }
    let of = |resource: &str| {
        cluster.requests("run").iter().filter(|it| it.verb == "create" && it.resource == resource).count()
    };
    let expected = if cluster.embedded_server().is_none() { (3, 2) } else { (1, 1) };
    // The server logs a request a moment after its answer.
    cluster.until("the reviews are logged", Some(&program.log), || {
        of("tokenreviews") >= expected.0 && of("subjectaccessreviews") >= expected.1
    });
    assert_eq!((of("tokenreviews"), of("subjectaccessreviews")), expected);
}

#[test]
fn promtool_accepts_every_metric_in_the_table() {
    let Some(promtool) = test_bed::tool("promtool") else { return };
    let text = specimen("some").unwrap();
    let scraped = Scraped::read(&text);
    for family in FAMILIES {
        assert_eq!(scraped.types.get(family.name).map(String::as_str), Some(family.measure.as_str()));
        let labels: BTreeSet<String> = family.labels.iter().map(ToString::to_string).collect();
        assert_eq!(scraped.labels(family.name), labels, "{}", family.name);
    }
    assert_eq!(check(&promtool, &text), Ok(()));
    let renamed = text.replace("solar_watch_restarts_total", "solar_watch_restarts");
    let complaint = check(&promtool, &renamed).unwrap_err();
    assert!(complaint.contains("solar_watch_restarts"), "{complaint}");
}
