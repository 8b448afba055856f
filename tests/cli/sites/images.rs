//! How `export` finds images, with the real Helm.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use oci_registry::image_layout::{LayoutFile, hex};
use oci_registry::{Blob, Digest, MANIFEST_MEDIA_TYPE, Reference};
use serde_json::{Value, json};
use test_bed::Guarded;

use super::{PASSWORD, Scene, chart, fails, image, succeeds, text, warns};

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const ENDLESS: &str =
    "{{ range until 99999 }}{{ range until 99999 }}{{ range until 99999 }}{{ end }}{{ end }}{{ end }}";

fn pod(name: &str, annotations: &str, container: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: \"{name}\", annotations: {{{annotations}}}}}\nspec: {{containers: [{container}]}}\n"
    )
}

impl Scene {
    /// Publishes a Release of a chart with `files`, in which HOST stands for the registry.
    fn publish_chart(&self, version: u32, files: &[(&str, &str)], release: Value) {
        let origin = &self.origin.endpoint;
        let files: Vec<_> =
            files.iter().map(|(path, text)| (*path, text.replace("HOST", &origin.host))).collect();
        let files = files.iter().map(|(path, text)| (*path, text.as_str()));
        let files: Vec<_> =
            [("Chart.yaml", "apiVersion: v2\nname: app\nversion: 1.0.0")].into_iter().chain(files).collect();
        self.fleet.push(origin, "rendered", &version.to_string(), &chart(&files));
        let release = serde_json::from_str(&release.to_string().replace("HOST", &origin.host)).unwrap();
        let resources = json!({ "chart": self.resource("rendered", &version.to_string()) });
        self.fleet.publish_with(origin, version, &resources, release);
    }

    fn annotate(&self, annotations: &Value) {
        let release = json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": "Release",
            "metadata": { "name": "web", "namespace": "fleet", "annotations": annotations },
            "spec": { "componentVersionRef": { "name": "app" } },
        });
        self.fleet.server.install(release).unwrap();
    }

    /// Returns the tags of the repository `pods` in a file.
    fn tags_in(&self, file: &str) -> Vec<String> {
        let file = LayoutFile::read(std::io::Cursor::new(self.read(file))).unwrap();
        let entries = file.inventory.entries().iter().filter(|it| it.address.repository == "pods");
        let mut tags: Vec<_> = entries.map(oci_registry::image_layout::Entry::tag).collect();
        tags.sort();
        tags
    }

    /// Pushes a manifest to the repository `pods`, and returns its descriptor.
    fn push_manifest(&self, tag: Option<&str>, manifest: &Value, blobs: &[&Blob]) -> Value {
        let media_type = if manifest["manifests"].is_null() { MANIFEST_MEDIA_TYPE } else { INDEX };
        let manifest = Blob::new(manifest.to_string(), media_type);
        let reference = tag.map_or_else(|| manifest.digest.clone().into(), Reference::tag);
        let push =
            self.fleet.client.push_manifest(&self.origin.endpoint, "pods", &reference, &manifest, blobs);
        self.fleet.runtime.block_on(push).unwrap();
        described(&manifest)
    }

    /// Pushes a manifest without layers, and with further `fields`.
    pub(super) fn push_image(&self, tag: Option<&str>, name: &str, mut fields: Value) -> Value {
        let config =
            Blob::new(json!({ "author": name }).to_string(), "application/vnd.oci.image.config.v1+json");
        (fields["schemaVersion"], fields["config"]) = (2.into(), described(&config));
        fields["mediaType"] = MANIFEST_MEDIA_TYPE.into();
        fields.as_object_mut().unwrap().entry("layers").or_insert(json!([]));
        self.push_manifest(tag, &fields, &[&config])
    }
}

fn described(blob: &Blob) -> Value {
    json!({ "mediaType": blob.media_type, "digest": blob.digest.as_str(), "size": blob.bytes.len() })
}

fn digest_of(descriptor: &Value) -> Digest {
    descriptor["digest"].as_str().unwrap().parse().unwrap()
}

#[test]
fn the_file_has_each_image_that_the_chart_renders_for_this_target() {
    let Some(_) = test_bed::tool("helm") else { return };
    let scene = Scene::new();
    let all =
        ["added", "argument", "default", "hook", "patched", "sub", "test", "unpatched", "upgrade", "valued"];
    for tag in all {
        scene.push_image(Some(tag), tag, json!({}));
    }
    let named = |tag: &str| format!("{{name: main, image: 'HOST/pods:{tag}'}}");
    let main = "{name: main, image: 'HOST/pods:{{ .Values.tag }}', args: ['--helper=HOST/pods:argument']}";
    let upgrade =
        format!("{{{{ if .Release.IsUpgrade }}}}\n{}{{{{ end }}}}", pod("upgrade", "", &named("upgrade")));
    let files = [
        ("values.yaml", "tag: default"),
        ("templates/main.yaml", &pod("main", "", main)),
        (
            "templates/other.yaml",
            &pod("{{ .Release.Name }}-{{ .Release.Namespace }}", "", &named("unpatched")),
        ),
        ("templates/hook.yaml", &pod("hook", "helm.sh/hook: pre-install", &named("hook"))),
        ("templates/test.yaml", &pod("test", "helm.sh/hook: test", &named("test"))),
        ("templates/upgrade.yaml", &upgrade),
        ("charts/sub/Chart.yaml", "apiVersion: v2\nname: sub\nversion: 1.0.0"),
        ("charts/sub/templates/pod.yaml", &pod("sub", "", &named("sub"))),
    ];
    let patch = json!({ "patch": pod("bootstrap-app-app-shop", "", &named("patched")) });
    let release = |helm| json!({ "values": { "tag": "valued" }, "targetNamespace": "shop", "settings": { "helm": helm } });
    scene.publish_chart(2, &files, release(json!({ "patches": [patch] })));
    let ran = scene.export("may.tar", &["--strict"]);
    succeeds(&ran);
    assert_eq!(scene.tags_in("may.tar"), ["argument", "hook", "patched", "sub", "test", "upgrade", "valued"]);

    let host = &scene.origin.endpoint.host;
    scene.publish_chart(3, &files, release(json!({ "test": false })));
    scene.annotate(&json!({
        "solar.opendefense.cloud/images": format!("{host}/pods:added"),
        "solar.opendefense.cloud/skip-images": format!("{host}/pods:sub,\n{host}/pods:hook other.example/pods"),
    }));
    succeeds(&scene.export("june.tar", &["--strict", "--skip-image", &format!("{host}/pods:upgrade")]));
    assert_eq!(scene.tags_in("june.tar"), ["added", "argument", "unpatched", "valued"]);
}

#[test]
fn each_doubt_names_the_release_and_fails_a_strict_export() {
    let Some(_) = test_bed::tool("helm") else { return };
    let scene = Scene::new();
    let container = |text: &str| pod("main", "", text);
    let secret = json!({ "settings": { "valuesFrom": [{ "kind": "Secret", "name": "site" }] } });
    let table = [
        (container("{image: 'HOST/pods:absent'}"), json!({}), "pods:absent"),
        (container("{image: \"$(reboot) \\e[2J\"}"), json!({}), "in Pod main is left out"),
        (container("{args: ['--helper=other.invalid/a:1']}"), json!({}), "nothing else comes from its host"),
        ("{{ fail \"no \\x1b[2J password\" }}".to_owned(), json!({}), "password"),
        ("{{ repeat 20000000 \"#\" }}".to_owned(), json!({}), "more than 16 MiB"),
        (
            "{{ if .Release.IsUpgrade }}{{ fail \"no password\" }}{{ end }}".to_owned(),
            json!({}),
            "as an upgrade",
        ),
        (
            container(
                "{image: 'HOST/annotated:{{ if eq .Capabilities.KubeVersion.Minor \"37\" }}1{{ else }}2{{ end }}'}",
            ),
            json!({}),
            "--kube-version",
        ),
        (
            "{{ if ne .Capabilities.KubeVersion.Minor \"37\" }}{{ fail \"too old\" }}{{ end }}".to_owned(),
            json!({}),
            "cannot be rendered for Kubernetes 1.31.0",
        ),
        (String::new(), secret, "has valuesFrom"),
    ];
    for (version, (template, release, says)) in (2..).zip(table) {
        scene.publish_chart(version, &[("templates/a.yaml", &template)], release);
        scene.refuses_export(&["--strict"], &["Release fleet/web", says, "1 warning"]);
        let ran = scene.export("lenient.tar", &[]);
        warns(&ran, &[says]);
        assert!(!text(&ran.stderr).contains('\x1b'));
    }
    scene.annotate(&json!({ "solar.opendefense.cloud/images": "" }));
    succeeds(&scene.export("strict.tar", &["--strict"]));

    let mut without_helm =
        scene.command(&["export", "fleet/edge-1", "--kubeconfig", "kubeconfig", "-o", "a.tar"]);
    warns(
        &without_helm.env("PATH", scene.folder.path()).output().unwrap(),
        &["Release fleet/web", "`helm` is not on the PATH"],
    );
    scene.publish_chart(20, &[("templates/a.yaml", ENDLESS)], json!({}));
    scene.refuses_export(
        &["--strict", "--render-timeout", "1s"],
        &["Release fleet/web", "not finished within 1 s"],
    );
}

#[test]
fn helm_behind_a_version_manager_gets_its_home() {
    let Some(helm) = test_bed::tool("helm") else { return };
    let scene = Scene::new();
    let folder = scene.folder.path();
    scene.write(".tool-versions", helm.to_str().unwrap());
    scene.write("helm", "#!/bin/sh\nread -r real <\"$HOME/.tool-versions\"\nexec \"$real\" \"$@\"\n");
    fs::set_permissions(folder.join("helm"), fs::Permissions::from_mode(0o700)).unwrap();
    scene.push_image(Some("1"), "app", json!({}));
    scene.publish_chart(2, &[("templates/a.yaml", &pod("main", "", "{image: 'HOST/pods:1'}"))], json!({}));
    let mut export =
        scene.command(&["export", "fleet/edge-1", "--kubeconfig", "kubeconfig", "-o", "a.tar", "--strict"]);
    succeeds(&export.env("PATH", folder).env("HOME", folder).output().unwrap());
    assert_eq!(scene.tags_in("a.tar"), ["1"]);
}

#[test]
fn an_interrupted_export_leaves_no_file() {
    let scene = Scene::new();
    let files =
        || fs::read_dir(scene.folder.path()).unwrap().map(|it| it.unwrap().file_name()).collect::<Vec<_>>();
    let before = files().len();
    let large = Digest::of(&vec![1; 600_000]);
    scene.origin.store.set_faults(move |request| {
        if request.reference == large.as_str() {
            oci_embedded::Fault::Hang
        } else {
            oci_embedded::Fault::None
        }
    });
    let mut command =
        scene.command(&["export", "fleet/edge-1", "--kubeconfig", "kubeconfig", "-o", "may.tar"]);
    let mut export = Guarded::spawn(command.stderr(Stdio::null()));
    test_bed::wait_until("the file is begun", || {
        files().iter().any(|it| it.to_string_lossy().ends_with(".partial"))
    })
    .unwrap();
    let process = rustix::process::Pid::from_raw(export.id().try_into().unwrap()).unwrap();
    rustix::process::kill_process(process, rustix::process::Signal::INT).unwrap();
    test_bed::wait_until("it has ended", || export.ended().is_some()).unwrap();
    assert_eq!((export.ended().unwrap().code(), files().len()), (Some(130), before));
}

#[test]
fn signatures_travel_with_an_image_and_platforms_are_only_dropped_if_no_digest_matters() {
    let scene = Scene::new();
    scene.origin.store.enable_referrers();
    // The embedded registry wants even a foreign layer.
    scene.fleet.push(&scene.origin.endpoint, "pods", "base", &image(b'b', 4));
    let foreign = json!({ "mediaType": "application/vnd.docker.image.rootfs.foreign.diff.tar.gzip", "digest": Digest::of(b"bbbb").as_str(), "size": 4 });
    let index = |tag: &str, windows: Value| {
        let manifests = [("linux", json!({})), ("windows", windows)].map(|(os, fields)| {
            let mut image = scene.push_image(None, &format!("{tag} {os}"), fields);
            image["platform"] = json!({ "os": os, "architecture": "amd64" });
            image
        });
        scene.push_manifest(
            Some(tag),
            &json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": manifests }),
            &[],
        )
    };
    let (plain, signed, pinned) = (
        index("plain", json!({ "layers": [foreign] })),
        index("signed", json!({})),
        index("pinned", json!({})),
    );
    let attached = format!("sha256-{}", hex(&digest_of(&signed)));
    scene.push_image(Some(&format!("{attached}.sig")), "cosign", json!({}));
    let referrer = scene.push_image(None, "referrer", json!({ "subject": signed }));
    let host = &scene.origin.endpoint.host;
    scene.write(
        "images.txt",
        format!("{host}/pods:plain\n{host}/pods:signed\n{host}/pods:pinned@{}", digest_of(&pinned)),
    );

    warns(
        &scene.export("all.tar", &["--images-from", "images.txt"]),
        &["pods:plain has a foreign layer", "--platform"],
    );
    warns(
        &scene.export("none.tar", &["--images-from", "images.txt", "--platform", "linux/s390x"]),
        &["does not exist for linux/s390x"],
    );
    let ran = scene.export("may.tar", &["--images-from", "images.txt", "--platform", "linux/amd64"]);
    let printed = succeeds(&ran);
    assert!(
        printed.contains("pods:plain gets the digest") && !text(&ran.stderr).contains("foreign"),
        "{printed}"
    );
    assert_eq!(
        scene.tags_in("may.tar"),
        [
            "pinned",
            &format!("pinned-{}", hex(&digest_of(&pinned))),
            "plain",
            &attached,
            &format!("{attached}.sig"),
            "signed"
        ]
    );
    succeeds(&scene.import("may.tar"));
    let at_site = |reference: Reference| scene.site.store.resolve(&scene.mirrored("pods"), &reference);
    assert_eq!(at_site(Reference::tag("signed")), Some(digest_of(&signed)));
    assert_eq!(at_site(Reference::tag("pinned")), Some(digest_of(&pinned)));
    assert!(at_site(Reference::tag("plain")).is_some_and(|it| it != digest_of(&plain)));
    assert!(at_site(digest_of(&referrer).into()).is_some());
}

#[test]
fn images_come_from_a_mirror_with_the_credentials_of_its_own_helper() {
    let scene = Scene::new();
    let (origin, mirror) = (&scene.origin.endpoint.host, &scene.site.endpoint);
    scene.fleet.push(mirror, "hub/library/nginx", "1", &image(7, 10));
    let helper = scene.folder.path().join("docker-credential-test");
    let answer = json!({ "Username": "me", "Secret": PASSWORD });
    fs::write(&helper, format!("#!/bin/sh\nread -r host\necho \"$host\" >>asked\necho '{answer}'\n"))
        .unwrap();
    fs::set_permissions(&helper, fs::Permissions::from_mode(0o700)).unwrap();
    let login = json!({ "username": "me", "password": PASSWORD });
    scene.write(
        "config.json",
        json!({ "auths": { origin: login }, "credHelpers": { &mirror.host: "test" } }).to_string(),
    );

    let source = format!("images.invalid=http://{}/hub", mirror.host);
    let printed = succeeds(
        &scene.export("may.tar", &["--image", "images.invalid/library/nginx:1", "--image-source", &source]),
    );
    assert!(printed.contains("images.invalid/library/nginx:1"), "{printed}");
    assert_eq!(text(&scene.read("asked")), format!("{}\n", mirror.host));
    fails(
        &scene.export("may.tar", &["--image-source", &format!("a.example=me:{PASSWORD}@b.example")]),
        &["--image-source: write it like"],
    );
}
