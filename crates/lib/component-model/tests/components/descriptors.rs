//! Descriptors and charts in all their forms, and broken ones.

use std::io::Read;

use component_model::locate::{self, Next};
use component_model::{Access, Descriptor, PackagedChart, template};
use oci_names::Digest;
use proptest::prelude::*;
use serde_json::{Value, json};

const V2: &str = include_str!("../data/v2.yaml");

fn tar(path: &str, size: u64, content: impl Read) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_ustar();
    header.set_size(size);
    archive.append_data(&mut header, path, content).unwrap();
    archive.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    flate2::read::GzEncoder::new(bytes, flate2::Compression::fast()).read_to_end(&mut packed).unwrap();
    packed
}

fn read(layer: &[u8]) -> Result<Descriptor, String> {
    Descriptor::of_layer(layer, "r.example").map_err(|why| why.0)
}

#[test]
fn both_schemas_give_the_same_version_in_every_form() {
    let expected = read(V2.as_bytes()).unwrap();
    let chart = expected.chart().unwrap();
    assert_eq!(chart.address("other", "a").unwrap().to_string(), "r.example/charts/web:1.0.0");
    assert!(
        matches!(&expected.values_template(chart).unwrap().access, Access::Blobs { chunks, .. } if chunks.len() == 2)
    );
    for yaml in [V2, include_str!("../data/v3.yaml")] {
        let packed = tar("component-descriptor.yaml", yaml.len() as u64, yaml.as_bytes());
        let json = serde_saphyr::from_str::<Value>(yaml).unwrap().to_string();
        let windows = format!("\u{feff}{}", yaml.replace('\n', "\r\n"));
        for layer in [yaml.into(), json.into(), windows.into(), gzip(&packed), packed] {
            let found = read(&layer).unwrap();
            assert_eq!(
                (&found.name, &found.version, &found.resources),
                (&expected.name, &expected.version, &expected.resources)
            );
            assert_eq!(template::render(b"{{ .Component.Provider.Name }}", &found, "", "").unwrap(), "acme");
        }
    }
}

#[test]
fn a_broken_descriptor_is_refused_with_its_cause() {
    let laughs =
        (1..40).map(|at| format!("a{at}: &a{at} [*a{0}, *a{0}]\n", at - 1)).collect::<Vec<_>>().concat();
    for (layer, cause) in [
        (Vec::new(), "neither"),
        (vec![0xff, 0xfe, 0], "not UTF-8"),
        ("[".repeat(40_000).into(), "neither JSON nor YAML"),
        ("[".repeat(100_000).into(), "more than 50000 values"),
        (format!("a0: &a0 x\n{laughs}").into(), "neither JSON nor YAML"),
        (format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(60)).into(), "neither JSON nor YAML"),
        (gzip(&tar(&"a/".repeat(100_000), 0, &[][..])), "header of more than 128 KiB"),
        (V2.replace("schemaVersion: v2", "schemaVersion: v9").into(), "neither the schema"),
        (V2.replace("name: acme.example/web", "name: []").into(), "no name"),
        (
            V2.replace("images.example", "user:sesame@images.example").into(),
            "resource \"image\": the image reference is not",
        ),
        (tar("other", 0, &[][..]), "no component-descriptor.yaml"),
        (gzip(&tar("a", 5 << 20, std::io::repeat(0).take(5 << 20))), "unpacks to more than 4 MiB"),
        (gzip(V2.as_bytes())[..40].to_vec(), "damaged"),
    ] {
        let error = read(&layer).map(|_| ()).unwrap_err();
        assert!(error.contains(cause) && !error.contains("sesame"), "{cause}: {error}");
    }
    for (kind, count) in [("ociImage", "2 resources"), ("helmChart", "0 resources")] {
        let other = if kind == "helmChart" { "blob" } else { "helmChart" };
        assert!(read(V2.replace(kind, other).as_bytes()).unwrap().chart().unwrap_err().0.contains(count));
    }
}

#[test]
fn a_template_that_would_have_no_effect_is_named() {
    let second = V2[V2.find("    - name: values").unwrap()..].replace("name: values", "name: more");
    for (yaml, cause) in [
        (format!("{V2}{second}"), None),
        (format!("{V2}{}", second.replace("aaaa", "cccc")), Some("\"values\" and \"more\" are both")),
        (V2.replace("value: chart", "value: cahrt"), Some("is for \"cahrt\", but the chart is \"chart\"")),
    ] {
        let descriptor = read(yaml.as_bytes()).unwrap();
        let error = descriptor.check_templates(descriptor.chart().unwrap()).err();
        assert_eq!(
            error.as_ref().map(|it| it.0.contains(cause.unwrap_or_default())),
            cause.map(|_| true),
            "{error:?}"
        );
    }
}

#[test]
fn an_index_leads_to_its_marked_manifest_or_to_the_first() {
    let digests = [b"a", b"b"].map(|it| Digest::of(it));
    for (marks, expected) in [(["", ""], Some(0)), (["", "true"], Some(1)), (["true", "true"], None)] {
        let entry = |at: usize| json!({ "digest": digests[at].as_str(), "annotations": { "software.ocm.descriptor": marks[at] } });
        let index = json!({ "manifests": [entry(0), entry(1)] }).to_string();
        assert_eq!(
            locate::next(index.as_bytes()).ok(),
            expected.map(|at: usize| Next::Manifest(digests[at].clone()))
        );
    }
    for (kind, is_ocm) in [
        ("application/vnd.ocm.software.component.config.v1+json", true),
        ("application/vnd.gardener.cloud.cnudie.component.config.v1+json", true),
        ("application/vnd.oci.gardener.cloud.cnudie.component-descriptor-metadata.config.v2+json", true),
        ("application/vnd.oci.image.config.v1+json", false),
    ] {
        let manifest = json!({ "config": { "mediaType": kind, "digest": digests[0].as_str() } }).to_string();
        assert_eq!(locate::next(manifest.as_bytes()).is_ok(), is_ocm, "{kind}");
    }
}

#[test]
fn an_archived_artifact_with_the_old_layer_type_yields_its_chart() {
    let file = |path: &str, content: &[u8]| {
        let archive = tar(path, content.len() as u64, content);
        // Without the two blocks that end an archive.
        archive[..archive.len() - 1024].to_vec()
    };
    let package = gzip(&file("web/Chart.yaml", b"name: web\nversion: 1.0.0\n"));
    let layer = json!({ "mediaType": "application/tar+gzip", "digest": Digest::of(&package).as_str() });
    let manifest = json!({ "layers": [layer] }).to_string();
    let files = [file("index.json", b"{}"), file("blobs/a", manifest.as_bytes()), file("blobs/b", &package)];
    assert_eq!(PackagedChart::of_blob(&gzip(&files.concat())).unwrap().tgz, package);
}

#[test]
fn a_chart_that_unpacks_without_end_is_refused() {
    let zeros = gzip(&vec![0; 1 << 20]);
    let header = gzip(&tar("web/big", 1 << 32, &[][..])[..512]);
    let error = PackagedChart::of_blob(&[header, zeros.repeat(200)].concat()).unwrap_err();
    assert!(error.0.contains("unpacks to more than 100 MiB"), "{error}");
}

proptest! {
    /// `make fuzz` tries far more.
    #[test]
    fn a_damaged_descriptor_is_refused_or_has_a_name(at in 0..V2.len(), length in 0..30_usize, text in "[-:&*{}\\[\\]\n a1]{0,4}") {
        let damaged = [&V2[..at], &text, &V2[(at + length).min(V2.len())..]].concat();
        if let Ok(descriptor) = read(damaged.as_bytes()) {
            prop_assert_eq!(template::render(b"{{ .Component.Name }}", &descriptor, "", "").unwrap(), descriptor.name);
        }
    }
}

#[cfg(feature = "all-tests")]
mod system {

    use super::*;

    const VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../../shared/vectors/ocm");

    #[test]
    fn the_components_of_other_projects_are_read() {
        if !std::path::Path::new(VECTORS).exists() {
            return eprintln!("skipped: the reference data is missing");
        }
        for (folder, expected) in [
            ("helm-demo", "echoserver 0.1.0"),
            ("without-resource", "ghcr.io/jakobmoellerdev/podinfo/podinfo:6.7.1"),
            ("local-blob", "no chart"),
        ] {
            let file = |name: &str| std::fs::read(format!("{VECTORS}/{folder}/{name}")).unwrap();
            let blob = |digest: &str| file(&format!("blobs/{}", digest.replace(':', ".")));
            let index: Value = serde_json::from_slice(&file("artifact-index.json")).unwrap();
            let Ok(Next::Config(config)) =
                locate::next(&blob(index["artifacts"][0]["digest"].as_str().unwrap()))
            else {
                panic!("{folder}")
            };
            let descriptor = read(&blob(locate::layer(&blob(config.as_str())).unwrap().as_str())).unwrap();
            assert_eq!(descriptor.version, index["artifacts"][0]["tag"]);
            let found = match descriptor.chart().map(|chart| &chart.access) {
                Ok(Access::Artifact(reference)) => reference.to_string(),
                Ok(Access::Blobs { chunks, .. }) => {
                    let chart = PackagedChart::of_blob(&blob(chunks[0].as_str())).unwrap().metadata;
                    format!("{} {}", chart.name, chart.version)
                }
                _ => "no chart".to_owned(),
            };
            assert_eq!(found, expected);
        }
        let file = |name: &str| std::fs::read(format!("{VECTORS}/values-template/{name}")).unwrap();
        let mut component =
            serde_saphyr::from_slice::<Value>(&file("component-constructor.yaml")).unwrap()["components"][0]
                .take();
        component["version"] = "0.2.0".into();
        let descriptor =
            read(json!({ "meta": { "schemaVersion": "v2" }, "component": component }).to_string().as_bytes())
                .unwrap();
        let values = template::render(&file("values.yaml.tpl"), &descriptor, "", "").unwrap();
        assert!(
            values.contains("etcd:\n  image:\n    repository: quay.io/coreos/etcd\n    tag: v3.6.6"),
            "{values}"
        );
    }
}
