//! Later files: what is said at home, and what the site does with them.

use std::io::Cursor;

use oci_embedded::{Fault, RegistryOperation};
use oci_registry::image_layout::{self, Inventory, LayoutFile};
use oci_registry::{Address, Reference};
use serde_json::{Value, json};
use test_support::flux_objects;

use super::{BOOTSTRAP, Scene, fails, image, succeeds, text, warns};

impl Scene {
    /// Returns a report in which the last charts are in `state`.
    fn report(&self, target: &str, version: u32, state: &str) -> Value {
        let chart = |name: &str, repository: &str| {
            let digest =
                self.origin.store.resolve(repository, &Reference::tag(format!("v0.0.{version}"))).unwrap();
            json!({ "name": name, "state": state, "digest": digest.as_str(), "message": "as the test says" })
        };
        json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": "TargetReport",
            "metadata": { "name": target, "namespace": "fleet" },
            "spec": { "observedAt": "2026-01-01T00:00:00Z", "bootstrap": chart("bootstrap", BOOTSTRAP), "releases": [chart("app", "fleet/fleet/release-web")] },
        })
    }

    /// Writes `from` again without its annotations, as earlier releases did, and for the Target `target`.
    fn rewrite(&self, from: &str, to: &str, target: &str) {
        let bytes = self.read(from);
        let old = LayoutFile::read(Cursor::new(&bytes)).unwrap();
        let mut entries = old.inventory.entries().to_vec();
        for entry in &mut entries {
            entry.address = Address::parse(&entry.address.to_string().replace("edge-1", target)).unwrap();
        }
        let inventory =
            Inventory::new(entries, |digest| Ok(old.inventory.manifest(digest).bytes.clone())).unwrap();
        let mut file = Cursor::new(Vec::new());
        for (blob, start) in image_layout::write(&mut file, &inventory, &Inventory::default()).unwrap() {
            let content = old.extents[&blob.digest].chunks(Cursor::new(&bytes)).flat_map(Result::unwrap);
            file.get_mut()[start.try_into().unwrap()..]
                .iter_mut()
                .zip(content)
                .for_each(|(to, byte)| *to = byte);
        }
        self.write(to, file.into_inner());
    }

    /// Returns what `report` prints for a cluster that runs this version.
    fn real_report(&self, version: u32) -> String {
        let server = &self.fleet.server;
        for crd in flux_objects::flux_crds() {
            server.apply_crd(crd).unwrap();
        }
        server
            .install(
                json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "flux-system" } }),
            )
            .unwrap();
        let (number, spec) =
            (format!("0.0.{version}"), self.report("edge-1", version, "Installed")["spec"].take());
        let bootstrap = flux_objects::level("bootstrap", &json!({}), &number).to_vec();
        for (objects, chart) in
            [(bootstrap, &spec["bootstrap"]), (flux_objects::release("app", &number), &spec["releases"][0])]
        {
            for object in objects {
                let text = object
                    .to_string()
                    .replace(&format!("sha256:{version:064}"), chart["digest"].as_str().unwrap());
                server.install(serde_json::from_str::<Value>(&text).unwrap()).unwrap();
            }
        }
        succeeds(&self.run(&["report", "fleet/edge-1", "--kubeconfig", "kubeconfig"]))
    }

    /// Imports the versions 1 to `last`, each from a file with its number.
    fn import_versions(&self, last: u32) {
        for version in 1..=last {
            if version > 1 {
                self.publish(version, &version.to_string());
            }
            succeeds(&self.export(&format!("{version}.tar"), &[]));
            succeeds(&self.import(&format!("{version}.tar")));
        }
    }

    fn site_tags(&self, repository: &str) -> Vec<String> {
        let tags = self.site.store.all_tags().into_keys();
        tags.filter(|(it, _)| *it == self.mirrored(repository)).map(|(_, tag)| tag).collect()
    }
}

#[test]
fn several_files_set_one_bootstrap_tag_and_a_file_without_annotations_is_a_base() {
    let scene = Scene::new();
    succeeds(&scene.export("new.tar", &[]));
    scene.rewrite("new.tar", "may.tar", "edge-1");
    scene.publish(2, "two");
    succeeds(&scene.export("june.tar", &["--since", "may.tar"]));
    scene.publish(3, "three");
    succeeds(&scene.export("july.tar", &["--since", "june.tar"]));
    scene.refuses_import("july.tar june.tar", &["Import the earlier files first"]);
    assert!(
        succeeds(&scene.import("june.tar july.tar may.tar")).contains("version 3 of Target fleet/edge-1")
    );
    assert_eq!(scene.site_tags(BOOTSTRAP), ["v0.0.3"]);

    scene.fleet.set_status(&scene.origin.endpoint, 2, "True", &json!({}));
    scene.refuses_export(&["--since", "july.tar"], &["the site would refuse this file", "version 3"]);
    scene.rewrite("new.tar", "other.tar", "edge-2");
    scene.refuses_import("july.tar other.tar", &["other.tar is for Target fleet/edge-2"]);
    warns(
        &scene.import("other.tar"),
        &["is for Target fleet/edge-2, but the registry has only served fleet/edge-1"],
    );
}

#[test]
fn an_earlier_file_with_the_same_chart_brings_nothing_back() {
    let scene = Scene::new();
    succeeds(&scene.export("may.tar", &[]));
    scene.fleet.push(&scene.origin.endpoint, "annotated", "1", &image(8, 10));
    succeeds(&scene.export("june.tar", &[]));
    succeeds(&scene.import("june.tar"));
    scene.refuses_import("may.tar", &["has imported a later file", "export again"]);
    succeeds(&scene.import("june.tar may.tar"));
}

#[test]
fn a_tag_that_two_targets_use_never_goes_back() {
    let scene = Scene::new();
    succeeds(&scene.export("may.tar", &[]));
    // Without annotations, it counts as the oldest file.
    scene.rewrite("may.tar", "other.tar", "edge-2");
    scene.fleet.push(&scene.origin.endpoint, "annotated", "1", &image(8, 10));
    succeeds(&scene.export("june.tar", &[]));
    let tag = || scene.site.store.resolve(&scene.mirrored("annotated"), &Reference::tag("1")).unwrap();
    succeeds(&scene.import("june.tar"));
    let newer = tag();
    warns(&scene.import("other.tar"), &["annotated:1 stays as it is", "Target fleet/edge-1"]);
    assert_eq!(tag(), newer);
    succeeds(&scene.import("other.tar --replace-shared-tags"));
    assert_ne!(tag(), newer);
    warns(&scene.import("june.tar"), &["moves", "annotated:1, which Target fleet/edge-2 also uses"]);
    assert_eq!(tag(), newer);
}

#[test]
fn a_revision_that_fails_at_another_site_is_named() {
    let scene = Scene::new();
    scene.fleet.server.install(scene.report("edge-2", 1, "Failed")).unwrap();
    let says = ["Release fleet/web that fails on Target fleet/edge-2: as the test says"];
    warns(&scene.export("may.tar", &[]), &says);
    scene.refuses_export(&["--strict"], &says);
    scene.publish(2, "corrected");
    assert!(!text(&scene.export("june.tar", &[]).stderr).contains("fails on"));
}

#[test]
fn pruning_keeps_the_last_files_and_what_the_cluster_and_other_targets_need() {
    let scene = Scene::new();
    scene.import_versions(6);
    scene.rewrite("1.tar", "other.tar", "edge-2");
    succeeds(&scene.import("other.tar"));
    let prune = |report: Value| {
        scene.write("report.json", report.to_string());
        scene.import("6.tar --prune --report report.json")
    };
    let versions = |repository| scene.site_tags(repository).concat().replace("v0.0.", "");
    fails(&prune(scene.report("edge-2", 6, "Installed")), &["it is about Target fleet/edge-2"]);
    assert!(succeeds(&prune(scene.report("edge-1", 3, "Installed"))).contains("Deleted 3 tags"));
    assert_eq!([BOOTSTRAP, "fleet/fleet/release-web"].map(versions), ["3456", "13456"]);

    let unknown = scene.mirrored("fleet/bootstrap-edge-3");
    scene.fleet.push(&scene.site.endpoint, &unknown, "v0.0.1", &image(9, 1));
    fails(&prune(scene.report("edge-1", 6, "Installed")), &["the import is complete", "bootstrap-edge-3"]);
    scene.site.store.remove_tag(&unknown, "v0.0.1");
    succeeds(&prune(scene.report("edge-1", 6, "Installed")));
    assert_eq!([BOOTSTRAP, "fleet/fleet/release-web"].map(versions), ["456", "1456"]);
    assert_eq!(scene.site_tags("annotated"), ["1"]);
}

#[test]
fn pruning_takes_the_output_of_report_only_as_a_whole_and_needs_no_catalog() {
    let scene = Scene::new();
    scene.import_versions(4);
    let report = scene.real_report(4);
    let lines: Vec<_> = report.lines().collect();
    for length in 0..lines.len() {
        scene.write("report.yaml", lines[..length].join("\n"));
        scene.refuses_import("4.tar --prune --report report.yaml", &["report.yaml"]);
    }
    // As Harbor answers the account of a project.
    scene.site.store.set_faults(|info| match info.operation {
        RegistryOperation::Catalog => Fault::Status { status: 401, code: "UNAUTHORIZED", retry_after: None },
        _ => Fault::None,
    });
    scene.write("report.yaml", report);
    scene.fleet.push(&scene.site.endpoint, "solar/imports", "damaged", &image(3, 1));
    scene.refuses_import("4.tar --prune --report report.yaml", &["imports:damaged cannot be read"]);
    scene.site.store.remove_tag("solar/imports", "damaged");
    warns(&scene.import("4.tar --prune --report report.yaml"), &["does not show its catalog"]);
    assert_eq!(scene.site_tags(BOOTSTRAP), ["v0.0.2", "v0.0.3", "v0.0.4"]);
}

#[test]
fn the_record_of_an_import_is_the_configuration_of_an_image_and_zot_gets_its_setting_named() {
    let scene = Scene::new();
    succeeds(&scene.export("may.tar", &[]));
    scene.site.store.set_faults(|info| match info.operation {
        RegistryOperation::PutManifest => {
            Fault::Status { status: 415, code: "MANIFEST_INVALID", retry_after: None }
        }
        _ => Fault::None,
    });
    scene.refuses_import("may.tar", &["docker2s2"]);
    scene.site.store.clear_faults();
    succeeds(&scene.import("may.tar"));
    let store = &scene.site.store;
    let ((repository, _), digest) =
        store.all_tags().into_iter().find(|((it, _), _)| it == "solar/imports").unwrap();
    let manifest: Value =
        serde_json::from_slice(&store.manifest(&repository, &digest.into()).unwrap()).unwrap();
    let config = store.blob(&repository, &manifest["config"]["digest"].as_str().unwrap().parse().unwrap());
    let config: Value = serde_json::from_slice(&config.unwrap()).unwrap();
    assert!(["architecture", "os"].iter().all(|it| config[it].is_string()), "{config}");
    assert_eq!(config["rootfs"]["diff_ids"].as_array().map(Vec::len), Some(1));
}

#[test]
fn an_update_names_a_new_host_and_an_image_that_the_site_cannot_pull() {
    // Without Helm, `--strict` refuses every export.
    let Some(_) = test_bed::tool("helm") else { return };
    let scene = Scene::new();
    succeeds(&scene.export("may.tar", &[]));
    let site = &scene.site.endpoint;
    scene.fleet.push(site, "operand", "1", &image(7, 10));
    let name = format!("{}/operand:1", site.host);
    let mut report = scene.report("edge-1", 1, "Installed");
    report["spec"]["unpulledImages"] = json!([name]);
    scene.fleet.server.install(report).unwrap();
    scene.refuses_export(&["--strict"], &["cannot pull", &format!("--image {name}")]);
    succeeds(&scene.export("june.tar", &["--strict", "--skip-image", &name]));

    let host = "images.invalid";
    scene.push_image(Some("1"), "db", json!({}));
    let source = format!("{host}=http://{}", scene.origin.endpoint.host);
    let more = [
        "--since",
        "may.tar",
        "--skip-image",
        &name,
        "--image",
        "images.invalid/pods:1",
        "--image-source",
        &source,
    ];
    warns(&scene.export("july.tar", &more), &[&format!("a new mirror file for {host}")]);
}
