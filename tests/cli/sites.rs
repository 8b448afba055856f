//! `export` and `import`, between two embedded registries.

mod images;
mod updates;

use std::collections::BTreeMap;
use std::fs;
use std::io::Cursor;
use std::process::{Command, Output};

use oci_embedded::{Access, Behaviour, Fault, RegistryOperation, RegistryStore};
use oci_registry::image_layout::{self, Inventory, LayoutFile, hex};
use oci_registry::{Artifact, Blob, Credentials, Digest, Endpoint, Reference};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::published::{Published, chart};

use super::{Dev, program, text};

const PASSWORD: &str = "open-sesame";
const BOOTSTRAP: &str = "fleet/bootstrap-edge-1";

struct Registry {
    store: RegistryStore,
    endpoint: Endpoint,
}

/// A Target with version 1, the registry of all its artifacts, and the empty registry of a site.
struct Scene {
    fleet: Published,
    origin: Registry,
    site: Registry,
    folder: TempDir,
    /// The digest of the first bootstrap chart.
    bootstrap: Digest,
}

/// Returns an artifact with one layer that repeats `byte`.
fn image(byte: u8, size: usize) -> Artifact {
    Artifact::chart(&b"{}"[..], vec![byte; size], &BTreeMap::new())
}

fn large() -> Artifact {
    image(1, 600_000)
}

impl Scene {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let fleet = Published::start(folder.path());
        let [origin, site] = [Access::basic("me", PASSWORD), Access::token("me", PASSWORD)].map(|access| {
            let store = RegistryStore::new(Behaviour::default(), access);
            let listener = fleet.runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
            let login = Credentials::Basic { username: "me".into(), password: PASSWORD.into() };
            let endpoint = Endpoint::anonymous(listener.local_addr().unwrap().to_string(), true);
            fleet.runtime.spawn(oci_embedded::serve(store.clone(), listener, std::future::pending()));
            Registry { store, endpoint: endpoint.with_credentials(login) }
        });
        let (host, login) = (&origin.endpoint.host, json!({ "username": "me", "password": PASSWORD }));
        let config = json!({ "auths": { host: login, format!("https://{}", site.endpoint.host): login } });
        fs::write(folder.path().join("config.json"), format!("\u{feff}{config}\r\n")).unwrap();

        let images = format!("  artifacthub.io/images: |\n    - name: a\n      image: {host}/annotated:1\n");
        let annotated =
            chart(&[("Chart.yaml", &format!("name: app\nversion: 1.0.0\nannotations:\n{images}"))]);
        fleet.push(&origin.endpoint, "charts/app", "1.0.0", &annotated);
        fleet.push(&origin.endpoint, "annotated", "1", &image(2, 10));
        fleet.push(&origin.endpoint, "images/app", "any", &large());
        let mut scene = Self { fleet, origin, site, folder, bootstrap: Digest::impossible() };
        scene.bootstrap = scene.publish(1, "one");
        scene
    }

    fn resource(&self, repository: &str, tag: &str) -> Value {
        json!({ "repository": format!("{}/{repository}", self.origin.endpoint.host), "tag": tag, "insecure": true })
    }

    fn publish(&self, version: u32, message: &str) -> Digest {
        let image = self.resource("images/app", &format!("@{}", large().digest()));
        let resources = json!({ "chart": self.resource("charts/app", "1.0.0"), "image": image });
        self.fleet.publish(&self.origin.endpoint, version, &resources, &json!({ "message": message }))
    }

    /// Returns the program, with Helm and the scene's folder on its PATH. That folder also has Docker's default configuration.
    fn command(&self, arguments: &[&str]) -> Command {
        let (mut command, folder) = (program(), self.folder.path());
        let helm = test_bed::optional_tool("helm").and_then(|helm| Some(helm.parent()?.to_owned()));
        let path = std::env::join_paths(helm.into_iter().chain([folder.to_owned()])).unwrap();
        command
            .args(arguments)
            .current_dir(folder)
            .env("PATH", path)
            .env("DOCKER_CONFIG", folder)
            .env("TMPDIR", folder);
        command
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let ran = self.command(arguments).output().unwrap();
        assert!(!(text(&ran.stdout) + &text(&ran.stderr)).contains(PASSWORD));
        ran
    }

    fn export(&self, file: &str, more: &[&str]) -> Output {
        let flags = ["--kubeconfig", "kubeconfig", "-o", file];
        self.run(&[&["export", "fleet/edge-1"], &flags[..], more].concat())
    }

    /// Imports the files, which may be followed by flags.
    fn import(&self, files: &str) -> Output {
        let to = format!("{}/solar", self.site.endpoint.host);
        let flags = ["--to", &to, "--plain-http", "--registry-config", "config.json"];
        self.run(&["import"].into_iter().chain(files.split(' ')).chain(flags).collect::<Vec<_>>())
    }

    fn read(&self, file: &str) -> Vec<u8> {
        fs::read(self.folder.path().join(file)).unwrap()
    }

    fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::write(self.folder.path().join(file), content).unwrap();
    }

    /// Returns the repository at the site for one of the origin.
    fn mirrored(&self, repository: &str) -> String {
        format!("solar/{}/{repository}", self.origin.endpoint.host.replace(':', "_"))
    }

    fn refuses_import(&self, file: &str, says: &[&str]) {
        let before = self.site.store.all_tags();
        fails(&self.import(file), says);
        assert_eq!(self.site.store.all_tags(), before);
    }

    fn refuses_export(&self, more: &[&str], says: &[&str]) {
        let files = || fs::read_dir(self.folder.path()).unwrap().count();
        let before = files();
        fails(&self.export("refused.tar", more), says);
        assert_eq!(files(), before, "a file remains");
    }
}

#[track_caller]
fn succeeds(ran: &Output) -> String {
    assert!(ran.status.success(), "{}", text(&ran.stderr));
    text(&ran.stdout)
}

#[track_caller]
fn fails(ran: &Output, says: &[&str]) {
    let said = text(&ran.stderr);
    assert_eq!(ran.status.code(), Some(1), "{said}");
    assert!(says.iter().all(|part| said.contains(part)), "{says:?}: {said}");
}

#[track_caller]
fn warns(ran: &Output, says: &[&str]) {
    let said = text(&ran.stderr);
    assert!(ran.status.success() && says.iter().all(|part| said.contains(part)), "{says:?}: {said}");
}

#[test]
fn a_file_carries_charts_signatures_and_images_and_the_bootstrap_tag_comes_last() {
    let Some(_) = test_bed::tool("helm") else { return };
    let scene = Scene::new();
    let (origin, host) = (&scene.origin.endpoint, &scene.origin.endpoint.host);
    for (byte, repository) in [(3, "flag"), (4, "listed"), (5, BOOTSTRAP)] {
        scene.fleet.push(origin, repository, "1", &image(byte, 10));
    }
    let signature = image(5, 10);
    let listed = json!({
        "mediaType": oci_registry::MANIFEST_MEDIA_TYPE,
        "digest": signature.digest().as_str(),
        "size": signature.manifest().len(),
    });
    let index = json!({ "schemaVersion": 2, "manifests": [listed] }).to_string();
    let index = Blob::new(index, "application/vnd.oci.image.index.v1+json");
    let signatures = format!("sha256-{}", hex(&scene.bootstrap));
    let tag = Reference::tag(&signatures);
    scene
        .fleet
        .runtime
        .block_on(scene.fleet.client.push_manifest(origin, BOOTSTRAP, &tag, &index, &[]))
        .unwrap();
    scene.write("images.txt", format!("\u{feff}# for the site\r\n\r\n{host}/listed:1 # a comment\r\n"));

    let ran = scene.export("may.tar", &["--image", &format!("{host}/flag:1"), "--images-from", "images.txt"]);
    let printed = succeeds(&ran);
    assert!(printed.contains("Release fleet/web") && printed.contains("Wrote 8 artifacts"), "{printed}");
    assert_eq!(text(&ran.stderr), "", "there is no progress without a terminal");
    assert!(!text(&scene.read("may.tar")).contains(PASSWORD));
    succeeds(&scene.import("may.tar"));

    let original = |repository: &str, tag: &str| {
        let digest = scene.origin.store.resolve(repository, &Reference::tag(tag)).unwrap();
        ((scene.mirrored(repository), tag.to_owned()), digest)
    };
    let pinned = (scene.mirrored("images/app"), format!("pinned-{}", hex(large().digest())));
    let expected = BTreeMap::from([
        original("annotated", "1"),
        original("flag", "1"),
        original("listed", "1"),
        original("charts/app", "1.0.0"),
        original("fleet/fleet/release-web", "v0.0.1"),
        original(BOOTSTRAP, &signatures),
        original(BOOTSTRAP, "v0.0.1"),
        (pinned, large().digest().clone()),
        (
            (scene.mirrored(BOOTSTRAP), format!("pinned-{}", hex(signature.digest()))),
            signature.digest().clone(),
        ),
    ]);
    let mut tags = scene.site.store.all_tags();
    tags.retain(|(repository, _), _| repository != "solar/imports");
    assert_eq!(tags, expected);
    let log = scene.site.store.log();
    let last = log.iter().rfind(|it| it.operation == RegistryOperation::PutManifest).unwrap();
    assert_eq!((&last.repository, &*last.reference), (&scene.mirrored(BOOTSTRAP), "v0.0.1"));

    let writes = || {
        [RegistryOperation::StartUpload, RegistryOperation::PutManifest].map(|it| scene.site.store.count(it))
    };
    let before = writes();
    assert!(succeeds(&scene.import("may.tar")).contains("0 B were new"));
    assert_eq!(writes(), before);
}

#[test]
fn a_delta_for_new_values_is_small_and_a_damaged_early_or_old_file_changes_no_tag() {
    let scene = Scene::new();
    succeeds(&scene.export("may.tar", &[]));
    scene.publish(2, "two");
    succeeds(&scene.export("june.tar", &["--since", "may.tar"]));
    scene.publish(3, "three");
    succeeds(&scene.export("july.tar", &["--since", "june.tar"]));
    fails(&scene.export("./may.tar", &["--since", "may.tar"]), &["would replace the file in --since"]);
    let sizes = ["may.tar", "june.tar", "july.tar"].map(|file| scene.read(file).len());
    assert_eq!(sizes.map(|size| size < 200 << 10), [false, true, true], "{sizes:?}");

    let mut file = scene.read("may.tar");
    let (middle, layer) = (file.len() / 2, Digest::of(&vec![1; 600_000]).to_string());
    scene.write("cut.tar", &file[..middle]);
    file[middle] = 0;
    scene.write("damaged.tar", file);
    scene.refuses_import("cut.tar", &["cut within", &layer]);
    assert_eq!(scene.site.store.connections(), 0);
    fails(&scene.run(&["import", "may.tar", "--to", &scene.site.endpoint.host]), &["If it has no TLS"]);
    scene.refuses_import("damaged.tar", &["does not match its digest", &layer]);
    scene.refuses_import("june.tar", &["the blob sha256:", "Import the earlier files first"]);
    succeeds(&scene.import("may.tar"));
    scene.refuses_import("damaged.tar", &[&layer]);
    succeeds(&scene.import("june.tar"));
    scene.refuses_import("may.tar", &["has bootstrap version 2", "older version 1"]);

    scene.fleet.push(&scene.site.endpoint, &scene.mirrored(BOOTSTRAP), "v0.0.3", &image(9, 1));
    scene.refuses_import("july.tar", &["another chart as bootstrap version 3"]);
}

#[test]
fn an_export_that_would_be_incomplete_names_the_cause_and_leaves_no_file() {
    let scene = Scene::new();
    let (origin, host) = (&scene.origin.endpoint, &scene.origin.endpoint.host);
    scene.refuses_export(&["--image", &format!("me:{PASSWORD}@{host}/a")], &["--image: "]);
    scene.refuses_export(&["--since", "config.json"], &["config.json is not an intact file"]);
    scene.write("helper.json", json!({ "auths": { host: {} }, "credsStore": "absent" }).to_string());
    scene.refuses_export(
        &["--registry-config", "helper.json"],
        &["401", "docker-credential-absent cannot be run"],
    );

    scene.origin.store.remove_tag("annotated", "1");
    let annotated = format!("{host}/annotated:1");
    scene.refuses_export(&[], &[&format!("the image {annotated} of Release fleet/web")]);
    succeeds(&scene.export("may.tar", &["--skip-image", &annotated]));

    scene.fleet.push(origin, "plain", "1", &chart(&[("Chart.yaml", "name: app\nversion: 1.0.0")]));
    scene.fleet.publish(origin, 2, &json!({ "chart": scene.resource("plain", "1") }), &json!({}));
    scene.origin.store.set_faults(|request| match (request.operation, &*request.reference) {
        (RegistryOperation::GetBlob, digest) if digest == Digest::of(b"{}").as_str() => {
            oci_embedded::Fault::status(404, "BLOB_UNKNOWN")
        }
        _ => oci_embedded::Fault::None,
    });
    scene.refuses_export(&[], &["/plain:1 of Release fleet/web", "BLOB_UNKNOWN"]);
    scene.origin.store.clear_faults();
    scene.fleet.set_status(origin, 2, "True", &json!({ "first.crt": "PEM" }));
    scene.refuses_export(&[], &["the signatures", "wait until"]);
    scene.fleet.set_status(origin, 2, "False", &json!({}));
    let unready = "warning: Target fleet/edge-1 is not Ready: as the test says";
    scene.refuses_export(&["--strict"], &[unready, "leaving out --strict"]);
    warns(&scene.export("last.tar", &[]), &[unready, "its last chart"]);
}

#[test]
fn skipping_an_unknown_image_is_refused_with_the_images_that_can_be_skipped() {
    let scene = Scene::new();
    let (origin, host) = (&scene.origin.endpoint, &scene.origin.endpoint.host);
    let (annotated, typo) = (format!("{host}/annotated:1"), format!("{host}/annotated:2"));
    let pinned = format!("{host}/images/app@{}", large().digest());
    scene.refuses_export(
        &["--skip-image", &annotated, "--skip-image", &typo],
        &[&format!("--skip-image {typo} matches no image"), &format!("choose from {annotated}, {pinned}")],
    );
    let printed = succeeds(&scene.export("may.tar", &["--skip-image", &annotated, "--skip-image", &pinned]));
    assert!(printed.contains("Wrote 3 artifacts"), "{printed}");

    scene.fleet.push(origin, "plain", "1", &chart(&[("Chart.yaml", "name: app\nversion: 1.0.0")]));
    scene.fleet.publish(origin, 2, &json!({ "chart": scene.resource("plain", "1") }), &json!({}));
    scene.refuses_export(&["--skip-image", &annotated], &["matches no image: there are none"]);
}

#[test]
fn a_resource_neither_gets_credentials_without_tls_nor_shows_its_own() {
    let scene = Scene::new();
    let (origin, other) = (&scene.origin.endpoint, &scene.site.endpoint);
    let publish = |version, further: Value| {
        let resources = json!({ "chart": scene.resource("charts/app", "1.0.0"), "further": further });
        scene.fleet.publish(origin, version, &resources, &json!({}));
    };
    scene.fleet.push(other, "private", "1", &image(3, 10));
    publish(2, json!({ "repository": format!("{}/private", other.host), "tag": "1", "insecure": true }));
    let allowed = format!("http://{}/private:1", other.host);
    scene.refuses_export(&[], &["of Release fleet/web", &format!("without TLS, add --image {allowed}")]);
    succeeds(&scene.export("may.tar", &["--image", &allowed]));

    let repository = format!("me:{PASSWORD}@{}/charts/app", origin.host);
    let helm = json!({ "name": "app", "version": "1.0.0" });
    publish(3, json!({ "repository": repository, "tag": "1.0.0", "insecure": true, "helm": helm }));
    scene.refuses_export(&[], &["the resource further of Release fleet/web", "is not of the form"]);
}

#[test]
fn no_other_artifact_sets_a_tag_beside_the_bootstrap_chart() {
    let scene = Scene::new();
    scene.publish(2, "two");
    let earlier = format!("{}/{BOOTSTRAP}:v0.0.9@{}", scene.origin.endpoint.host, scene.bootstrap);
    scene
        .refuses_export(&["--image", &earlier], &["v0.0.9 of --image is in the repository of the bootstrap"]);

    succeeds(&scene.export("may.tar", &[]));
    succeeds(&scene.import("may.tar"));
    let base = LayoutFile::read(Cursor::new(scene.read("may.tar"))).unwrap().inventory;
    let mut entries = base.entries().to_vec();
    let mut higher = entries.last().unwrap().clone();
    higher.address.reference = Reference::tag("v0.0.9");
    entries.insert(0, higher);
    let inventory = Inventory::new(entries, |digest| Ok(base.manifest(digest).bytes.clone())).unwrap();
    let mut file = Cursor::new(Vec::new());
    image_layout::write(&mut file, &inventory, &base).unwrap();
    scene.write("higher.tar", file.into_inner());
    scene.refuses_import("higher.tar", &["v0.0.9 is in the repository of its bootstrap chart"]);
}

#[test]
fn the_mirror_of_a_host_without_a_dot_has_its_port_as_in_the_file() {
    let scene = Scene::new();
    scene.fleet.install("Registry", "charts", json!({ "hostname": "charts" }), json!({}));
    scene.fleet.install("Registry", "site", json!({ "hostname": "site.example/solar" }), json!({}));
    let ran = scene.run(&["bootstrap", "fleet/edge-1", "--kubeconfig", "kubeconfig", "--mirror", "site"]);
    let yaml = succeeds(&ran);
    assert!(yaml.contains(&format!("oci://site.example/solar/charts_443/{BOOTSTRAP}")), "{yaml}");
}

#[test]
fn an_outdated_crd_does_not_silently_turn_verification_off() {
    let scene = Scene::new();
    let crd = solar_api::crds().into_iter().find(|crd| crd.spec.names.kind == "Registry").unwrap();
    let older = json!(crd).to_string().replace("\"signingSecretRef\":", "\"other\":");
    scene.fleet.server.apply_crd(serde_json::from_str::<Value>(&older).unwrap()).unwrap();
    let bootstrap = |certificates| {
        scene.fleet.set_status(&scene.origin.endpoint, 1, "True", &certificates);
        scene.run(&["bootstrap", "fleet/edge-1", "--kubeconfig", "kubeconfig"])
    };
    fails(&bootstrap(json!({ "first.crt": "PEM" })), &["lacks spec.signingSecretRef"]);
    let ran = bootstrap(json!({}));
    assert!(ran.status.success() && text(&ran.stderr).starts_with("warning: CRD registries."), "{ran:?}");
}

#[test]
fn verification_is_only_turned_off_once_the_target_has_no_certificates() {
    let scene = Scene::new();
    let bootstrap = |certificates| {
        scene.fleet.set_status(&scene.origin.endpoint, 1, "True", &certificates);
        scene.run(&["bootstrap", "fleet/edge-1", "--kubeconfig", "kubeconfig"])
    };
    let refused = bootstrap(json!({ "first.crt": "PEM" }));
    fails(&refused, &["shows no spec.signingSecretRef", "apply the CRDs", "If signing was turned off"]);
    assert_eq!(text(&refused.stdout), "");
    let yaml = succeeds(&bootstrap(json!({})));
    assert!(yaml.contains("OCIRepository") && !yaml.contains("provider: notation"), "{yaml}");
}

#[test]
fn charts_of_earlier_templates_are_refused() {
    let scene = Scene::new();
    let origin = &scene.origin.endpoint;
    let old =
        chart(&[("templates/releases.yaml", "{{ .Values.releases }}"), ("values.yaml", "a: .Values.mirror")]);
    scene.fleet.push(origin, BOOTSTRAP, "v0.0.2", &old);
    let spec = json!({
        "type": "bootstrap",
        "bootstrap": { "chart": { "name": "a", "version": "v0.0.2" }, "input": { "releases": {} } },
        "baseURL": origin.host,
        "repository": BOOTSTRAP,
        "tag": "v0.0.2",
        "plainHTTP": true,
        "ownerKind": "Target",
        "ownerName": "edge-1",
        "ownerNamespace": "fleet",
    });
    let url = format!("oci://{}/{BOOTSTRAP}:v0.0.2", origin.host);
    scene.fleet.install(
        "RenderTask",
        "old",
        spec,
        json!({ "chartURL": url, "digest": old.digest().as_str() }),
    );
    scene.fleet.set_status(origin, 2, "True", &json!({}));
    scene.refuses_export(&[], &["cannot use a mirror", "Upgrade the controller"]);
}

#[test]
fn the_signed_charts_of_a_controller_arrive_where_bootstrap_points_flux() {
    let Some(kubectl) = test_bed::tool("kubectl") else { return };
    let scene = Scene::new();
    scene.site.store.enable_referrers();
    let _dev = Dev::start(&scene.folder.path().join("dev"), &["--no-examples"]);
    let kubectl = |arguments: &[&str]| {
        let mut command = Command::new(&kubectl);
        command
            .args(["--kubeconfig", "dev/kubeconfig", "--cache-dir", "cache", "-n", "fleet"])
            .args(arguments);
        succeeds(&command.current_dir(scene.folder.path()).output().unwrap())
    };
    let (origin, site) = (&scene.origin.endpoint.host, &scene.site.endpoint.host);
    let named = |name: &str| json!({ "name": name });
    let secret = |name: &str, data: Value| json!({ "apiVersion": "v1", "kind": "Secret", "metadata": named(name), "stringData": data });
    let object = |kind: &str, name: &str, spec: Value| json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": named(name), "spec": spec });
    let charts = json!({
        "hostname": format!("{origin}/real"),
        "plainHTTP": true,
        "solarSecretRef": named("push"),
        "signingSecretRef": named("signing"),
        "targetPullSecretName": "charts-pull",
    });
    let mirror = json!({ "hostname": format!("{site}/solar"), "plainHTTP": true, "targetPullSecretName": "site-pull" });
    let version = json!({
        "componentRef": named("app"),
        "tag": "1.0.0",
        "entrypoint": { "resourceName": "chart", "type": "helm" },
        "resources": { "chart": scene.resource("charts/app", "1.0.0") },
    });
    let objects = [
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": named("fleet") }),
        secret("push", json!({ "username": "me", "password": PASSWORD })),
        secret("signing", json!({ "first": PASSWORD.repeat(4) })),
        object("Registry", "charts", charts),
        object("Registry", "site", mirror),
        object(
            "Component",
            "app",
            json!({ "scheme": "oci", "registry": origin, "repository": "charts/app" }),
        ),
        object("ComponentVersion", "app", version),
        object("Release", "web", json!({ "componentVersionRef": named("app") })),
        object("ReleaseBinding", "web", json!({ "targetRef": named("edge-1"), "releaseRef": named("web") })),
        object(
            "Target",
            "edge-1",
            json!({ "renderRegistryRef": named("charts"), "mirrorRef": named("site") }),
        ),
    ];
    scene.write("objects.json", objects.map(|object| object.to_string()).concat());
    kubectl(&["create", "--validate=false", "-f", "objects.json"]);
    for what in ["condition=Ready", "jsonpath={.status.certificates}"] {
        kubectl(&["wait", "target/edge-1", "--timeout=60s", "--for", what]);
    }

    let printed = succeeds(&scene.export("may.tar", &["--kubeconfig", "dev/kubeconfig"]));
    assert!(printed.contains("signatures") && printed.contains("Wrote 5 artifacts"), "{printed}");
    assert!(!text(&scene.read("may.tar")).contains(PASSWORD));
    let bootstrap = |mirror| {
        scene.run(&["bootstrap", "fleet/edge-1", "--kubeconfig", "dev/kubeconfig", "--mirror", mirror])
    };
    fails(&bootstrap("other"), &["Registry fleet/other does not exist"]);
    let yaml = succeeds(&bootstrap("site"));
    assert!(!yaml.contains("charts-pull"), "{yaml}");
    assert_eq!(succeeds(&scene.run(&["bootstrap", "fleet/edge-1", "--kubeconfig", "dev/kubeconfig"])), yaml);
    assert_eq!(scene.site.store.connections(), 0);
    succeeds(&scene.import("may.tar"));

    let objects: Vec<Value> = serde_saphyr::from_multiple(&yaml).unwrap();
    let spec = |kind: &str| &objects.iter().find(|object| object["kind"] == kind).unwrap()["spec"];
    let (source, repository) = (spec("OCIRepository"), scene.mirrored(&format!("real/{BOOTSTRAP}")));
    assert_eq!(source["url"], format!("oci://{site}/{repository}"));
    assert_eq!(
        (&source["secretRef"], &source["verify"]["provider"]),
        (&named("site-pull"), &json!("notation"))
    );
    let mirror =
        json!({ "url": format!("oci://{site}/solar"), "insecure": true, "pullSecretName": "site-pull" });
    assert_eq!(spec("HelmRelease")["values"], json!({ "mirror": mirror }));
    let chart = scene.site.store.resolve(&repository, &Reference::tag("v0.0.1")).unwrap();
    assert!(
        scene.site.store.resolve(&repository, &Reference::tag(format!("sha256-{}", hex(&chart)))).is_some()
    );

    // What the cluster reports about these objects satisfies `status`, and a cluster without `verify` does not.
    let sources = |source: &Value| BTreeMap::from([("bootstrap".to_owned(), source.into())]);
    let of_kind = |kind: &str| objects.iter().find(|object| object["kind"] == kind).unwrap().clone();
    let releases = BTreeMap::from([("bootstrap".to_owned(), (&of_kind("HelmRelease")).into())]);
    let status = |source: &Value| {
        let mut spec = json!(solar_report::report(solar_report::Flux {
            releases: &releases,
            sources: &sources(source)
        }));
        spec["observedAt"] = "2020-01-01T00:00:00Z".into();
        scene.write("report.json", object("TargetReport", "edge-1", spec).to_string());
        kubectl(&["apply", "--validate=false", "-f", "report.json"]);
        succeeds(&scene.run(&["status", "--kubeconfig", "dev/kubeconfig"]))
    };
    let mut source = of_kind("OCIRepository");
    assert!(!status(&source).contains("On fleet/edge-1"));
    source["metadata"]["annotations"][solar_api::names::TRUSTED_KEYS_ANNOTATION] = "0000000000000000".into();
    assert!(status(&source).contains("On fleet/edge-1, the trusted keys are not"));
    source["spec"]["verify"].take();
    assert!(status(&source).contains("On fleet/edge-1, signatures are not verified"));
}

#[test]
fn an_import_waits_for_a_registry_that_answers_429() {
    let scene = Scene::new();
    let exported = scene.export("one.tar", &[]);
    assert!(exported.status.success(), "{}", text(&exported.stderr));
    // More refusals of one request than ordinary retries survive.
    let (mut refused, mut left) = (None, 4);
    scene.site.store.set_faults(move |info| {
        let is_refused = info.operation == RegistryOperation::PutManifest
            && *refused.get_or_insert_with(|| info.repository.clone()) == info.repository
            && left > 0;
        left -= u32::from(is_refused);
        if is_refused { Fault::Status { status: 429, code: "", retry_after: Some(1) } } else { Fault::None }
    });
    let imported = scene.import("one.tar");
    let said = text(&imported.stderr);
    assert!(imported.status.success(), "{said}");
    let waits = format!("{} has answered 429 (too many requests): waiting 1 s", scene.site.endpoint.host);
    assert!(said.contains(&waits), "{said}");
}
