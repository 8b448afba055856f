//! Later files: what is said at home, and what the site does with them.

use std::io::Cursor;

use oci_registry::image_layout::{self, Inventory, LayoutFile};
use oci_registry::{Address, Reference};
use serde_json::{Value, json};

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
    for version in 1..=6 {
        if version > 1 {
            scene.publish(version, &version.to_string());
        }
        succeeds(&scene.export(&format!("{version}.tar"), &[]));
        succeeds(&scene.import(&format!("{version}.tar")));
    }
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
