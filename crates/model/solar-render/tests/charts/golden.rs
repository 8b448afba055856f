//! Checks the bytes of charts.
//!
//! If a test fails because of an intended change, increase `TEMPLATE_VERSION` in `content.rs` of solar-core, note in
//! the changelog that all charts are rendered again, and update the files with `UPDATE_GOLDEN=1 cargo test golden`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use solar_api::ChartRecord;
use solar_core::charts::content::TEMPLATE_VERSION;
use solar_core::naming::hash::sha256_hex;
use solar_render::{
    ReleaseContent, RenderedChart, TargetKeys, read_bootstrap, read_record, read_release, record_of_manifest,
    render_bootstrap, render_release,
};
use test_bed::charts;

/// Returns all outputs of a chart by file name.
fn outputs(chart: &RenderedChart) -> BTreeMap<String, Vec<u8>> {
    let mut outputs: BTreeMap<String, Vec<u8>> =
        chart.files.iter().map(|(path, bytes)| (format!("chart/{path}"), bytes.to_vec())).collect();
    let digest = format!("template version {TEMPLATE_VERSION}\nsha256:{}\n", sha256_hex(&chart.tgz));
    outputs.insert("tgz.digest".to_owned(), digest.into_bytes());
    outputs.insert("config.json".to_owned(), chart.config.clone());
    let annotations = serde_json::to_vec_pretty(&chart.annotations).expect("a map of strings");
    outputs.insert("annotations.json".to_owned(), annotations);
    outputs
}

fn files_under(root: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut folders = vec![root.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display())) {
            let path = entry.expect("a readable folder").path();
            if path.is_dir() {
                folders.push(path);
            } else {
                let name = path.strip_prefix(root).expect("below the root").to_string_lossy().into_owned();
                found.insert(name, fs::read(&path).expect("a readable file"));
            }
        }
    }
    found
}

fn assert_golden(name: &str, chart: &RenderedChart) {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    let actual = outputs(chart);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        let _ = fs::remove_dir_all(&root);
        for (path, bytes) in &actual {
            let path = root.join(path);
            fs::create_dir_all(path.parent().expect("a folder")).expect("a writable folder");
            fs::write(path, bytes).expect("a writable file");
        }
    }
    let expected = files_under(&root);
    assert_eq!(
        actual.keys().collect::<Vec<_>>(),
        expected.keys().collect::<Vec<_>>(),
        "the files of a chart"
    );
    for (path, bytes) in &expected {
        let (actual, expected) = (String::from_utf8_lossy(&actual[path]), String::from_utf8_lossy(bytes));
        assert_eq!(actual, expected, "{name}/{path} changed: see the comment at the start of this file");
    }
}

#[test]
fn a_release_chart_keeps_its_bytes() {
    assert_golden("release", &render_release(&charts::release()).expect("a chart"));
}

#[test]
fn a_release_chart_with_the_least_input_keeps_its_bytes() {
    let mut config = charts::release();
    config.target_namespace = String::new();
    config.values.clear();
    config.chart.description = String::new();
    config.chart.app_version = String::new();
    let resource = charts::entrypoint(&mut config);
    resource.helm = None;
    resource.pull_secret_name = None;
    resource.tag = format!("@sha256:{}", "00ff".repeat(16));
    resource.insecure = true;
    assert_golden("release-least", &render_release(&config).expect("a chart"));
}

#[test]
fn a_bootstrap_chart_keeps_its_bytes() {
    let mut config = charts::bootstrap();
    config.input.record = record();
    assert_golden("bootstrap", &render_bootstrap(&config).expect("a chart"));
}

fn record() -> ChartRecord {
    let record = serde_json::json!({
        "writer": "b", "replaced": ["a"], "hadReported": true, "agentKey": "x25519:a+/=", "login": "v1:\"#{{\\",
        "revokedAt": "2026-01-02T03:04:05Z",
    });
    serde_json::from_value(record).expect("a record")
}

#[test]
fn the_package_and_the_manifest_have_the_same_record() {
    for record in [record(), ChartRecord::default()] {
        let mut config = charts::bootstrap();
        config.input.record = record.clone();
        let chart = render_bootstrap(&config).expect("a chart");
        let manifest = serde_json::json!({ "annotations": chart.annotations }).to_string();
        assert_eq!(read_record(&chart.tgz).expect("a record").record, record);
        assert_eq!(record_of_manifest(manifest.as_bytes()), Some(record));
    }
    for damaged in ["{", r#"{"hadReported":"yes"}"#, r#"{"agentKey":"two words"}"#, r#"{"writer":""}"#] {
        let manifest = serde_json::json!({ "annotations": { "solar.opendefense.cloud/record": damaged } });
        assert_eq!(record_of_manifest(manifest.to_string().as_bytes()), None, "{damaged}");
    }
}

#[test]
fn a_bootstrap_chart_without_releases_keeps_its_bytes() {
    let mut config = charts::bootstrap();
    config.input.releases.clear();
    config.input.userdata.clear();
    assert_golden("bootstrap-empty", &render_bootstrap(&config).expect("a chart"));
}

#[test]
fn what_a_chart_installs_can_be_read_from_its_package() {
    let mut config = charts::bootstrap();
    // As many releases as a RenderTask can have.
    let release = config.input.releases["on"].clone();
    config.input.releases.extend((0..4_998).map(|number| (format!("r{number}"), release.clone())));
    let bootstrap = render_bootstrap(&config).expect("a chart").tgz;
    let content = read_bootstrap(&bootstrap).expect("a bootstrap chart");
    assert_eq!((content.name.as_str(), content.releases.len()), ("bootstrap-edge-1", 5_000));
    assert_eq!(content.releases["podinfo"], config.input.releases["podinfo"]);
    assert_eq!(content.releases["on"].identity, release.identity);

    // The entry of an unbound Release is copied from the last chart, so nothing of it may be lost.
    let whole = serde_json::json!({
        "repository": "registry.example/edge/apps/release-db", "tag": "v0.0.1-a1b2c3d4", "digest": release.digest,
        "insecure": true, "pullSecretName": "pull", "pullOptions": { "certSecretName": "ca", "provider": "aws" },
        "identity": "db/release-db/db/apps/db/db/apps", "revision": "apps/db-r123456789",
        "targetValues": { "release": "apps/db", "rules": [{ "from": "name", "to": "a" }], "metadata": { "name": "x" } },
        "dependsOn": ["on"], "namespaceLabels": { "a": "b" }, "keep": true,
        "borrowedLabels": ["a"], "maxUninstalls": "10%", "inherited": true,
        "removal": { "step": "Dependents", "afterVersion": 3 }, "formerDependents": { "shop": "bootstrap-shop-app" },
    });
    let mut config = charts::bootstrap();
    config.input.releases.insert("db".to_owned(), serde_json::from_value(whole).expect("an entry"));
    let content =
        read_bootstrap(&render_bootstrap(&config).expect("a chart").tgz).expect("a bootstrap chart");
    assert_eq!(content.releases["db"], config.input.releases["db"]);

    let release = render_release(&charts::release()).expect("a chart").tgz;
    let expected = ReleaseContent { component: "podinfo".into(), target_namespace: "podinfo".into() };
    assert_eq!(read_release(&release), Some(expected));
    assert_eq!(
        (read_release(&bootstrap), read_bootstrap(&release), read_bootstrap(b"text")),
        (None, None, None)
    );
}

/// The same derivation and certificate as Python's `cryptography` makes them. **Never update this:** clusters would refuse
/// all new charts.
const CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----
MIIBTDCB9KADAgECAgEBMAoGCCqGSM49BAMCMBsxGTAXBgNVBAMMEHNvbGFyLWNv
bnRyb2xsZXIwIBcNNzAwMTAxMDAwMDAwWhgPOTk5OTEyMzEyMzU5NTlaMBsxGTAX
BgNVBAMMEHNvbGFyLWNvbnRyb2xsZXIwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC
AATJEm/bIGp0x+Tkc8FOhzWwzrkwMiApu7yUXzuG3VxCXrlZjjsVcBCMOVxTCwOy
Zh+RcJRtbVQp9cds6bOBzzRxoycwJTAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAww
CgYIKwYBBQUHAwMwCgYIKoZIzj0EAwIDRwAwRAIgTWv7jeECkbOKg94+k1kfqMze
4xhxT+XTekeVB8dOjrMCIElOhTJkifAgnJ5UyKxHzbVTILuDMwY4lO7CVMG8N9fT
-----END CERTIFICATE-----
";

#[test]
fn the_certificate_of_a_target_never_changes() {
    let keys = |name| {
        TargetKeys::derive([("first", &b"sesame-0123456789abcdef0123456789"[..])], "fleet", name).unwrap()
    };
    assert_eq!(keys("edge-1").certificates(), [("first.crt".to_owned(), CERTIFICATE.to_owned())].into());
    assert_ne!(keys("edge-2").certificates()["first.crt"], CERTIFICATE);
    assert_eq!(keys("edge-1").sign("type", "sha256:00", 1), keys("edge-1").sign("type", "sha256:00", 1));
    assert_eq!(format!("{:?}", keys("edge-1")), r#"["first"]"#);
}
