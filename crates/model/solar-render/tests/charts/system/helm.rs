//! Checks the charts with Helm itself.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde::Deserialize as _;
use serde_json::{Map, Value, json};
use solar_render::{RenderedChart, render_bootstrap, render_release};
use test_bed::charts;

struct Helm {
    program: PathBuf,
    folder: tempfile::TempDir,
}

impl Helm {
    fn find() -> Option<Self> {
        Some(Self {
            program: test_bed::tool("helm")?,
            folder: tempfile::tempdir().expect("a temporary folder"),
        })
    }

    fn package(&self, chart: &RenderedChart) -> PathBuf {
        let path = self.folder.path().join("chart.tgz");
        fs::write(&path, &chart.tgz).expect("a writable folder");
        path
    }

    fn run(&self, arguments: &[&str]) -> String {
        let mut command = Command::new(&self.program);
        for variable in ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"] {
            command.env(variable, self.folder.path().join(variable));
        }
        let output = command.args(arguments).output().expect("helm runs");
        let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "helm {arguments:?}: {out}{err}");
        out.into_owned()
    }

    fn lint(&self, chart: &RenderedChart) {
        self.run(&["lint", "--strict", self.package(chart).to_str().expect("UTF-8")]);
    }

    /// Returns the objects that `helm template` prints for the release `name`.
    fn template(&self, name: &str, chart: &RenderedChart) -> Vec<Value> {
        self.template_with(&[], name, chart)
    }

    /// Like [`Self::template`], with these values on Flux 2.7.
    fn template_with_values(&self, values: &Value, name: &str, chart: &RenderedChart) -> Vec<Value> {
        let file = self.folder.path().join("values.json");
        fs::write(&file, values.to_string()).expect("a writable folder");
        let kind = "source.toolkit.fluxcd.io/v1/ExternalArtifact";
        self.template_with(&["--values", file.to_str().expect("UTF-8"), "--api-versions", kind], name, chart)
    }

    /// Like [`Self::template`], with further flags.
    fn template_with(&self, flags: &[&str], name: &str, chart: &RenderedChart) -> Vec<Value> {
        let path = self.package(chart);
        let mut arguments =
            vec!["template", name, path.to_str().expect("UTF-8"), "--namespace", "flux-system"];
        arguments.extend(flags);
        let text = self.run(&arguments);
        serde_yaml_ng::Deserializer::from_str(&text)
            .map(|document| Value::deserialize(document).unwrap_or_else(|error| panic!("{error}\n{text}")))
            .filter(|object| !object.is_null())
            .collect()
    }
}

fn labelled(name: &str, key: &str, value: &str) -> Value {
    json!({"name": name, "namespace": "flux-system", "labels": {key: value}, "annotations": {key: value}})
}

/// Returns the keys and texts from which the workload's HelmRelease takes its values, in their order.
fn values_files(objects: &[Value]) -> Vec<(String, String)> {
    let sources = objects[1]["spec"]["valuesFrom"].as_array().expect("a list");
    let keys = sources.iter().map(|source| source["valuesKey"].as_str().expect("a key"));
    keys.map(|key| (key.to_owned(), objects[0]["data"][key].as_str().expect("a text").to_owned())).collect()
}

fn remediation(retries: u8) -> Value {
    json!({"retries": retries, "ignoreTestFailures": true})
}

fn ignored_jobs() -> Value {
    json!({"paths": [""], "target": {"group": "batch", "kind": "Job"}})
}

fn layer_selector() -> Value {
    json!({"mediaType": "application/vnd.cncf.helm.chart.content.v1.tar+gzip", "operation": "copy"})
}

#[test]
fn helm_lints_every_kind_of_chart() {
    let Some(helm) = Helm::find() else { return };
    helm.lint(&render_release(&charts::release()).expect("a chart"));
    helm.lint(&render_bootstrap(&charts::bootstrap()).expect("a chart"));
    let mut empty = charts::bootstrap();
    empty.input.releases.clear();
    helm.lint(&render_bootstrap(&empty).expect("a chart"));
}

#[test]
fn a_release_chart_creates_these_objects() {
    let Some(helm) = Helm::find() else { return };
    let config = charts::release();
    let objects = helm.template("edge", &render_release(&config).expect("a chart"));
    let mut metadata = labelled("edge-podinfo", "solar.opendefense.cloud/component", "podinfo");
    metadata["annotations"]["solar.opendefense.cloud/release-chart"] = json!("v0.0.1-a1b2c3d4");
    let mut config_map_metadata = metadata.clone();
    config_map_metadata["name"] = json!("edge-podinfo-values");
    let mut release_metadata = metadata.clone();
    // The stamp is from `printf '0.0.1-a1b2c3d4 ' | sha256sum`.
    release_metadata["annotations"]["solar.opendefense.cloud/stamp"] = json!("e47f3bc56f5ab9fe");
    release_metadata["annotations"]["solar.opendefense.cloud/chart"] =
        json!("6.7.1 v6.7.1 6.7.1.0 6.7.1.0.0");
    // The hashes of no patches, and of these names.
    release_metadata["annotations"]["solar.opendefense.cloud/patches"] = json!("e3b0c442");
    release_metadata["annotations"]["solar.opendefense.cloud/trail"] = json!("bcd6584b");
    let (key, text) = values_files(&objects).remove(1);
    assert_eq!(serde_json::from_str::<Value>(&text).expect("JSON"), Value::Object(config.values));
    let values_from =
        |key: &str| json!({"kind": "ConfigMap", "name": "edge-podinfo-values", "valuesKey": key});
    let expected = [
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": config_map_metadata,
            "data": {
                "values.yaml": "image:\n  repository: \"ghcr.io/podinfo\"\nui:\n  message: '{{ .Values.x }}'\n",
                &key: text,
            },
        }),
        json!({
            "apiVersion": "helm.toolkit.fluxcd.io/v2",
            "kind": "HelmRelease",
            "metadata": release_metadata,
            "spec": {
                "interval": "10m",
                "chartRef": {"kind": "OCIRepository", "name": "edge-podinfo"},
                "releaseName": "edge-podinfo",
                "targetNamespace": "podinfo",
                "install": {"createNamespace": true, "disableTakeOwnership": true, "remediation": remediation(0)},
                "upgrade": {"crds": "CreateReplace", "disableTakeOwnership": true, "remediation": remediation(3)},
                "test": {"enable": true},
                "driftDetection": {"mode": "enabled", "ignore": [ignored_jobs()]},
                "valuesFrom": [values_from("values.yaml"), values_from(&key)],
            },
        }),
        json!({
            "apiVersion": "source.toolkit.fluxcd.io/v1",
            "kind": "OCIRepository",
            "metadata": metadata,
            "spec": {
                "interval": "4m",
                "url": "oci://ghcr.io/stefanprodan/charts/podinfo",
                "insecure": false,
                "secretRef": {"name": "regcred"},
                "layerSelector": layer_selector(),
                "ref": {"tag": "6.7.1"},
            },
        }),
    ];
    assert_eq!(objects, expected);
}

#[test]
fn optional_fields_of_a_release_are_left_out() {
    let Some(helm) = Helm::find() else { return };
    let mut config = charts::release();
    config.target_namespace = String::new();
    config.values.clear();
    let digest = format!("sha256:{}", "00ff".repeat(16));
    let resource = charts::entrypoint(&mut config);
    resource.helm = None;
    resource.pull_secret_name = None;
    resource.tag = format!("@{digest}");
    resource.insecure = true;
    let objects = helm.template("edge", &render_release(&config).expect("a chart"));
    let release = &objects[1]["spec"];
    assert_eq!(release["install"], json!({"disableTakeOwnership": true, "remediation": remediation(0)}));
    assert_eq!(values_files(&objects).into_iter().map(|(_, text)| text).collect::<Vec<_>>(), ["{}"]);
    assert!(release.get("targetNamespace").is_none() && release.get("values").is_none(), "{release}");
    let repository = &objects[2]["spec"];
    assert_eq!(repository["ref"], json!({"digest": digest}));
    assert_eq!(repository["insecure"], json!(true));
    assert!(repository.get("secretRef").is_none(), "{repository}");
}

#[test]
fn a_bootstrap_chart_creates_two_objects_for_each_release() {
    let Some(helm) = Helm::find() else { return };
    let config = charts::bootstrap();
    let objects = helm.template("edge", &render_bootstrap(&config).expect("a chart"));
    let key = "solar.opendefense.cloud/release";
    let release = |name: &str, unique: &str| {
        json!({
            "apiVersion": "helm.toolkit.fluxcd.io/v2",
            "kind": "HelmRelease",
            "metadata": labelled(name, key, unique),
            "spec": {
                "interval": "10m",
                "chartRef": {"kind": "OCIRepository", "name": name},
                "releaseName": name,
                "install": {"disableWait": true, "remediation": remediation(0)},
                "upgrade": {"disableWait": true, "remediation": remediation(3)},
                "rollback": {"disableWait": true},
                "uninstall": {"disableWait": true},
                "test": {"enable": true},
                "driftDetection": {"mode": "enabled", "ignore": [{
                    "paths": ["/metadata/annotations", "/metadata/labels/helm.toolkit.fluxcd.io~1name"],
                    "target": {"kind": "Namespace"},
                }]},
                "values": {"userdata": {"site": "edge-1", "no": ["yes", null, 3]}},
            },
        })
    };
    let repository = |name: &str, unique: &str, spec: Value| {
        let mut object = json!({
            "apiVersion": "source.toolkit.fluxcd.io/v1",
            "kind": "OCIRepository",
            "metadata": labelled(name, key, unique),
            "spec": {"interval": "10m", "layerSelector": layer_selector()},
        });
        object["spec"].as_object_mut().expect("an object").extend(charts::object(spec));
        object
    };
    let digest = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
    let mut on = release("edge-on", "on");
    on["metadata"]["annotations"]["solar.opendefense.cloud/identity"] =
        json!("on/release-off/switch/apps/switch");
    let [on, podinfo] = [on, release("edge-podinfo", "podinfo")].map(|mut release| {
        release["metadata"]["annotations"]["solar.opendefense.cloud/bootstrap"] =
            json!("NAMESPACE/TARGET v0.0.3");
        release
    });
    let expected = [
        on,
        podinfo,
        repository(
            "edge-on",
            "on",
            json!({
                "url": "oci://registry:5000/edge/apps/release-on",
                "insecure": true,
                "secretRef": {"name": "render-pull"},
                "ref": {"tag": "v0.0.7-deadbeef", "digest": digest},
            }),
        ),
        repository(
            "edge-podinfo",
            "podinfo",
            json!({
                "url": "oci://registry.example/edge/apps/release-podinfo",
                "insecure": false,
                "ref": {"tag": "v0.0.1-a1b2c3d4", "digest": digest},
            }),
        ),
    ];
    assert_eq!(objects, expected);
}

#[test]
fn failed_releases_are_retried_with_the_fields_that_the_flux_version_supports() {
    let Some(helm) = Helm::find() else { return };
    let charts = [
        render_release(&charts::release()).expect("a chart"),
        render_bootstrap(&charts::bootstrap()).expect("a chart"),
    ];
    // Flux 2.6 would uninstall before it repeats an installation.
    let old = [0, 3].map(|retries| json!({"remediation": remediation(retries)}));
    let new = [(); 2].map(|()| json!({"strategy": {"name": "RetryOnFailure"}}));
    for (kinds, expected) in [
        (vec![], &old),
        (vec!["source.toolkit.fluxcd.io/v1/OCIRepository", "helm.toolkit.fluxcd.io/v2/HelmRelease"], &old),
        (vec!["source.toolkit.fluxcd.io/v1/ExternalArtifact"], &new),
    ] {
        let flags: Vec<&str> = kinds.iter().flat_map(|kind| ["--api-versions", kind]).collect();
        let objects = charts.iter().flat_map(|chart| helm.template_with(&flags, "edge", chart));
        let releases: Vec<Value> = objects.filter(|object| object["kind"] == "HelmRelease").collect();
        assert_eq!(releases.len(), 3);
        for release in releases {
            for (action, expected) in ["install", "upgrade"].into_iter().zip(expected) {
                let mut fields = charts::object(release["spec"][action].clone());
                fields.retain(|key, _| ["remediation", "strategy"].contains(&key.as_str()));
                if let Some(Value::Object(strategy)) = fields.get_mut("strategy") {
                    strategy.remove("retryInterval");
                }
                assert_eq!(&Value::Object(fields), expected, "{kinds:?}");
            }
        }
    }
}

#[test]
fn helm_preserves_strings_and_numbers() {
    let Some(helm) = Helm::find() else { return };
    let mut values: Map<String, Value> =
        charts::NASTY.iter().map(|text| ((*text).to_owned(), Value::from(*text))).collect();
    values.insert(
        "numbers".to_owned(),
        json!([0, -1, 9_007_199_254_740_992_i64, 1e300, -1.5e-7, 0.1, 5e-324, 1_000_000]),
    );
    values.insert("null".to_owned(), Value::Null);
    values.insert("k".repeat(1022), json!([[], {}, [null]]));
    values.insert("<no value>".to_owned(), json!("a <no value> \\<no value>"));
    // YAML does not allow a raw DEL.
    let readable: Vec<&str> = charts::NASTY.into_iter().filter(|text| !text.contains('\u{7f}')).collect();
    let template = format!(
        "text: {}\n# {{{{ end }}}} <no value>\n\n",
        serde_json::to_string(&readable.join("|")).expect("JSON")
    );
    let mut config = charts::release();
    config.values = values.clone();
    charts::entrypoint(&mut config).helm.as_mut().expect("a Helm chart").values_template =
        Some(template.clone());
    let files = values_files(&helm.template("edge", &render_release(&config).expect("a chart")));
    assert_eq!(files[0].1, template);
    assert_eq!(serde_yaml_ng::from_str::<Value>(&files[1].1).expect("YAML"), Value::Object(values.clone()));

    // Too much for a ConfigMap.
    values.insert("megabyte".to_owned(), Value::from("{{ x }} \u{2028}é".repeat(70_000)));
    config.values = values.clone();
    let objects = helm.template("edge", &render_release(&config).expect("a chart"));
    assert_eq!(values_files(&objects)[1].1, "{}");
    assert_eq!(objects[1]["spec"]["values"], Value::Object(values.clone()));

    let mut config = charts::bootstrap();
    config.input.userdata = values.clone();
    let objects = helm.template("edge", &render_bootstrap(&config).expect("a chart"));
    assert_eq!(objects[0]["spec"]["values"]["userdata"], Value::Object(values));
}

#[test]
fn every_change_of_values_changes_the_helm_release_of_the_workload() {
    let Some(helm) = Helm::find() else { return };
    let spec = |change: fn(&mut solar_api::ReleaseConfig)| {
        let mut config = charts::release();
        change(&mut config);
        helm.template("edge", &render_release(&config).expect("a chart"))[1]["spec"].clone()
    };
    let first = spec(|_| {});
    assert_ne!(first, spec(|config| drop(config.values.insert("cpu".into(), Value::Null))));
    let template = spec(|config| {
        charts::entrypoint(config).helm.as_mut().expect("a Helm chart").values_template = Some("a: 1".into());
    });
    assert_ne!(first, template);
    assert_eq!(first, spec(|config| config.chart.version = "v0.0.2-a1b2c3d4".into()));
}

#[test]
fn values_for_one_cluster_pass_through_the_bootstrap_chart_and_come_last() {
    let Some(helm) = Helm::find() else { return };
    let text = r#"{"a": null, "b": "<no value>"}"#;
    let with_values =
        |chart: &RenderedChart, values: &Value| helm.template_with_values(values, "edge", chart);
    let bootstrap = render_bootstrap(&charts::bootstrap()).expect("a chart");
    let objects = with_values(&bootstrap, &json!({"releases": {"on": {"targetValuesJSON": text}}}));
    let release = render_release(&charts::release()).expect("a chart");
    let files = values_files(&with_values(&release, &objects[0]["spec"]["values"]));
    assert_eq!((files.len(), files[2].1.as_str()), (3, text));
}

fn of_kind<'a>(objects: &'a [Value], kind: &str) -> Vec<&'a Value> {
    objects.iter().filter(|object| object["kind"] == kind).collect()
}

#[test]
fn settings_reach_the_helm_release_and_their_text_stays_text() {
    let Some(helm) = Helm::find() else { return };
    let patches = json!([
        {"patch": "- {op: add, path: /a, value: \"{{ fail }} <no value> \\\\ ü\"}\n# ---\n", "target": {"name": "a\\.b|no"}},
        {"patch": "kind: Service\nmetadata: {name: web}"},
        {"patch": "[]", "target": {}},
    ]);
    let drift = json!({"mode": "warn", "ignore": [{"paths": ["", "/a,b"], "target": {"kind": "Job"}}, {"paths": ["/c"]}]});
    let secret = json!({"kind": "Secret", "name": "login", "valuesKey": "1", "targetPath": "a\\.b[0]", "optional": true});
    let mut config = charts::release();
    config.settings = serde_json::from_value(json!({
        "valuesFrom": [secret],
        "deletionPolicy": "Keep",
        "helm": {
            "releaseName": "007", "storageNamespace": "no", "timeout": "20m", "test": false, "crds": "Skip",
            "takeOwnership": true, "disableSchemaValidation": true, "serviceAccountName": "null", "namespaceLabels": {"on": "1e3"},
            "driftDetection": drift, "patches": patches,
        },
    }))
    .expect("settings");
    let chart = render_release(&config).expect("a chart");
    let objects = helm.template_with_values(&json!({"targetValuesJSON": "{}"}), "edge", &chart);
    let mut spec = of_kind(&objects, "HelmRelease")[0]["spec"].clone();
    assert_eq!(spec["valuesFrom"].take()[3], secret, "it comes last");
    assert_eq!(spec["driftDetection"]["ignore"].as_array_mut().expect("a list").remove(0), ignored_jobs());
    let action = json!({"crds": "Skip", "disableSchemaValidation": true, "disableTakeOwnership": false, "strategy": {"name": "RetryOnFailure"}});
    let expected = json!({
        "interval": "10m", "chartRef": {"kind": "OCIRepository", "name": "edge-podinfo"}, "valuesFrom": null,
        "releaseName": "007", "storageNamespace": "no", "targetNamespace": "podinfo", "timeout": "20m",
        "serviceAccountName": "null", "install": action, "upgrade": action, "test": {"enable": false},
        "driftDetection": drift, "postRenderers": [{"kustomize": {"patches": patches}}],
    });
    assert_eq!(spec, expected);
    assert_eq!(of_kind(&objects, "Namespace")[0]["metadata"]["labels"], json!({"on": "1e3"}));
    let is_kept = |object: &&Value| object["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep";
    assert_eq!(objects.iter().filter(is_kept).count(), 4);

    let objects = helm.template_with_values(&json!({"handOver": true}), "edge", &chart);
    assert_eq!(of_kind(&objects, "HelmRelease")[0]["spec"]["suspend"], true);
    assert_eq!(objects.iter().filter(is_kept).collect::<Vec<_>>(), of_kind(&objects, "Namespace"));
}

#[test]
fn kept_kinds_are_patched_before_the_patches_of_the_user() {
    let Some(helm) = Helm::find() else { return };
    let mut config = charts::release();
    let own = json!({"patch": "- {op: remove, path: /a}", "target": {"kind": "Job"}});
    config.settings = serde_json::from_value(json!({"helm": {"keep": ["Namespace", "*"], "patches": [own]}}))
        .expect("settings");
    let mut spec = helm.template("edge", &render_release(&config).expect("a chart"))[1]["spec"].take();
    let patches = spec["postRenderers"][0]["kustomize"]["patches"].take();
    assert_eq!((&patches[0]["target"], &patches[2]), (&json!({"kind": "Namespace"}), &own));
    assert_eq!(patches[1]["target"], json!({"kind": ".*"}));
    assert!(patches[0]["patch"].as_str().expect("a text").contains(r#""helm.sh/resource-policy":"keep""#));
}

#[test]
fn keeping_all_kinds_only_adds_an_annotation() {
    let (Some(helm), Some(kustomize)) = (Helm::find(), test_bed::tool("kustomize")) else { return };
    let mut config = charts::release();
    config.settings = serde_json::from_value(json!({"helm": {"keep": ["*"]}})).expect("settings");
    let mut spec = helm.template("edge", &render_release(&config).expect("a chart"))[1]["spec"].take();
    let mut kustomization = spec["postRenderers"][0]["kustomize"].take();
    kustomization["resources"] = json!(["service.json"]);
    let ports = json!([{"name": "udp", "port": 53, "protocol": "UDP"}, {"name": "tcp", "port": 53}]);
    let mut service =
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "dns"}, "spec": {"ports": ports}});
    for (name, content) in [("kustomization.yaml", &kustomization), ("service.json", &service)] {
        fs::write(helm.folder.path().join(name), content.to_string()).expect("a writable folder");
    }
    let built = Command::new(kustomize).arg("build").arg(helm.folder.path()).output().expect("kustomize");
    service["metadata"]["annotations"] = json!({"helm.sh/resource-policy": "keep"});
    assert_eq!(serde_yaml_ng::from_slice::<Value>(&built.stdout).expect("YAML"), service);
}

#[test]
fn a_list_of_operations_in_flow_style_does_not_look_like_json() {
    let Some(helm) = Helm::find() else { return };
    let mut config = charts::release();
    let patch = json!({"patch": "[{op: remove, path: /a}]", "target": {"kind": "Job"}});
    config.settings = serde_json::from_value(json!({"helm": {"patches": [patch]}})).expect("settings");
    let spec = helm.template("edge", &render_release(&config).expect("a chart"))[1]["spec"].take();
    assert_eq!(spec["postRenderers"][0]["kustomize"]["patches"][0]["patch"], "---\n[{op: remove, path: /a}]");
}

#[test]
fn a_dependent_waits_for_the_helm_release_and_the_stamp_of_its_dependency() {
    let Some(helm) = Helm::find() else { return };
    let mut config = charts::bootstrap();
    let identity = format!("{}/release-on/podinfo/apps/podinfo", "n".repeat(40));
    let dependency = config.input.releases.get_mut("on").expect("a release");
    (dependency.identity, dependency.tag) = (Some(identity.clone()), "v0.0.1-a1b2c3d4".to_owned());
    config.input.releases.get_mut("podinfo").expect("a release").depends_on =
        vec!["on".into(), "gone".into()];
    let objects = helm.template("bootstrap", &render_bootstrap(&config).expect("a chart"));
    let release = render_release(&charts::release()).expect("a chart");
    let workloads = of_kind(&objects, "HelmRelease").into_iter().map(|middle| {
        let name = middle["metadata"]["name"].as_str().expect("a name");
        helm.template_with_values(&middle["spec"]["values"], name, &release).remove(1)
    });
    let [dependency, dependent] = workloads.collect::<Vec<_>>().try_into().expect("two workloads");
    let [awaited] = &dependent["spec"]["dependsOn"].as_array().expect("a list")[..] else {
        panic!("{dependent}")
    };
    assert_eq!(awaited["name"], dependency["metadata"]["name"]);
    let identity = solar_core::naming::identity::Identity::parse(&identity).expect("an identity");
    assert_eq!(awaited["name"], identity.workload_object(), "the controller computes the same name");
    let stamp =
        dependency["metadata"]["annotations"]["solar.opendefense.cloud/stamp"].as_str().expect("a stamp");
    assert!(awaited["readyExpr"].as_str().expect("CEL").contains(&format!("== '{stamp}'")));
}

#[test]
fn a_mirror_replaces_the_address_and_the_pull_settings_of_both_charts() {
    let Some(helm) = Helm::find() else { return };
    let mirror = json!({"mirror": {"url": "oci://site.example/solar", "certSecretName": "ca"}});
    let objects =
        helm.template_with_values(&mirror, "edge", &render_bootstrap(&charts::bootstrap()).expect("a chart"));
    let release = render_release(&charts::release()).expect("a chart");
    let inner = helm.template_with_values(&objects[0]["spec"]["values"], "edge", &release);
    for (objects, path) in
        [(objects, "registry_5000/edge/apps/release-on"), (inner, "ghcr.io/stefanprodan/charts/podinfo")]
    {
        let spec = &of_kind(&objects, "OCIRepository")[0]["spec"];
        assert_eq!(
            json!([spec["url"], spec["insecure"], spec["secretRef"], spec["certSecretRef"]]),
            json!([format!("oci://site.example/solar/{path}"), false, null, {"name": "ca"}])
        );
    }
}

#[test]
fn pull_options_reach_the_repositories_of_both_charts() {
    let Some(helm) = Helm::find() else { return };
    let options = solar_api::PullOptions {
        cert_secret_name: Some("ca".into()),
        proxy_secret_name: Some("proxy".into()),
        provider: Some("aws".into()),
        service_account_name: Some("puller".into()),
    };
    let (mut release, mut bootstrap) = (charts::release(), charts::bootstrap());
    charts::entrypoint(&mut release).pull_options = Some(options.clone());
    bootstrap.input.releases.get_mut("on").expect("a release").pull_options = Some(options);
    for chart in [render_release(&release), render_bootstrap(&bootstrap)] {
        let spec = helm.template("edge", &chart.expect("a chart"))[2]["spec"].clone();
        assert_eq!(
            json!([
                spec["certSecretRef"],
                spec["proxySecretRef"],
                spec["provider"],
                spec["serviceAccountName"]
            ]),
            json!([{"name": "ca"}, {"name": "proxy"}, "aws", "puller"])
        );
    }
}

#[test]
fn the_objects_of_a_release_are_named_after_its_identity() {
    let Some(helm) = Helm::find() else { return };
    let mut config = charts::bootstrap();
    config.input.releases.get_mut("on").expect("a release").identity =
        Some("earlier/release-on/app//app".into());
    let release = &helm.template("edge", &render_bootstrap(&config).expect("a chart"))[0];
    assert_eq!(release["metadata"]["name"], "edge-earlier");
    assert_eq!(release["spec"]["releaseName"], "edge-earlier");
    assert_eq!(release["metadata"]["labels"]["solar.opendefense.cloud/release"], "on");
}

#[test]
fn object_names_are_dns_names_of_at_most_53_characters() {
    let Some(helm) = Helm::find() else { return };
    // The last ten characters are from `printf %s NAME | sha256sum`.
    let cases = [
        ("edge", "a.b-c".to_owned(), "edge-a.b-c".to_owned()),
        ("edge", "c".repeat(48), format!("edge-{}", "c".repeat(48))),
        ("edge", "c".repeat(49), format!("edge-{}-b91864b03b", "c".repeat(37))),
        (
            "edge",
            format!("{}.{}", "c".repeat(36), "d".repeat(20)),
            format!("edge-{}-4308364112", "c".repeat(36)),
        ),
        (
            "edge",
            format!("{}--{}", "c".repeat(35), "d".repeat(20)),
            format!("edge-{}-8bd2ea09fd", "c".repeat(35)),
        ),
    ];
    for (release, component, expected) in cases {
        let mut config = charts::release();
        config.input.component.name = component;
        let objects = helm.template(release, &render_release(&config).expect("a chart"));
        assert_eq!(objects[1]["metadata"]["name"], json!(expected));
    }
}

#[test]
fn helm_accepts_a_chart_name_of_the_maximum_length() {
    let Some(helm) = Helm::find() else { return };
    let mut config = charts::release();
    config.chart.name = "c".repeat(250);
    let chart = render_release(&config).expect("a chart");
    assert_eq!(helm.template("edge", &chart).len(), 3);
}

/// The check must accept exactly the values templates that Helm accepts.
#[test]
fn a_values_template_is_accepted_exactly_when_helm_accepts_it() {
    let Some(helm) = Helm::find() else { return };
    let chart = helm.package(&render_release(&charts::release()).expect("a chart"));
    let values = helm.folder.path().join("template.yaml");
    let texts = [
        "a: 1",
        "# nothing",
        "",
        "---\n",
        "null",
        "~",
        "{}",
        "- 1",
        "[]",
        "just text",
        "12",
        "true",
        "\ta: 1",
        "\t# x\na: 1",
        "\n\ta: 1",
        "a: b\n\t\nc: d",
        "a: b\n\t",
        "a: b\n\t# x\nc: d",
        "a: \"b\n\t\n c\"",
        "a: 'b'\n\t\nc: d",
        "a: [b,\n\t\n c]",
        "a: {b: [1],\n\t\n c: 2}\nd: 1",
        "a: |\n  x\n\t\n  y",
        "a: |\n  x\n  \t\n  y",
        "%YAML 1.2\n---\na: 1",
        "%YAML 1.1\n---\na: 1",
        "# x\n%YAML 1.2\n---\na: 1",
        "a: |\n  %YAML 1.2\n",
        "{a: b}: x",
        "a:\n  {b: c}: x",
        "a: [{b: 1}, {[c]: 2}]",
        "? [a]\n: 1",
        "null: 1",
        "~: 1",
        ": 1",
        "1: 1",
        "1.5: 1",
        "true: 1",
        "yes: 1",
        "2001-01-01: 1",
        "{{ x }}",
        "a: {{ x }}",
        "a: '{{ x }}'",
        "a: 1\na: 2",
        "&x a: *x",
        "a: &x 1\nb: *x",
        "a: *x",
        "a: !!str 1",
        "a: !own 1",
        "a: !!binary aGk=",
        "a: 010",
        "x: &x {a: 1}\ny:\n  <<: *x",
        "<<: {a: 1}",
        "<<: 1",
        "a: \"\\x41\"",
        "a: \"\\q\"",
        "a: b: c",
        "a:\tb",
        "a:\n\t- b",
        "a: @b",
        "a: `b",
        "a: %b",
        "a: [1, 2",
        "\u{feff}a: 1",
        "a: 1\n...\n",
        "a:\r\n  b: 1\r\n",
        "a: .inf",
        "a: 99999999999999999999",
    ];
    let mut wrong = Vec::new();
    for text in texts {
        fs::write(&values, text).expect("a writable folder");
        let mut command = Command::new(&helm.program);
        let output = command.args(["template", "edge"]).arg(&chart).arg("--values").arg(&values).output();
        let output = output.expect("helm runs");
        let mut config = charts::release();
        charts::entrypoint(&mut config).helm.as_mut().expect("a Helm chart").values_template =
            Some(text.to_owned());
        let taken = render_release(&config);
        if taken.is_ok() != output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            wrong.push(format!(
                "{text:?}: {:?}, but Helm: {said:?}",
                taken.err().map(|error| error.to_string())
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Returns the compressed size of the parts of Helm's record that grow with the input.
fn stored_size(helm: &Helm, chart: &RenderedChart) -> usize {
    use base64::Engine as _;
    use std::io::Write as _;

    let manifest = helm.run(&["template", "bootstrap", helm.package(chart).to_str().expect("UTF-8")]);
    let values: Value = serde_yaml_ng::from_str(charts::file(chart, "values.yaml")).expect("YAML");
    let templates = chart.files.iter().filter(|(path, _)| path.starts_with("templates/"));
    let templates: Vec<_> =
        templates.map(|(_, text)| base64::prelude::BASE64_STANDARD.encode(text)).collect();
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    packed.write_all(json!([templates, values, manifest]).to_string().as_bytes()).expect("memory");
    packed.finish().expect("memory").len()
}

#[test]
fn a_bootstrap_chart_is_refused_before_its_userdata_fills_helms_secret() {
    let Some(helm) = Helm::find() else { return };
    // Around the size from which gzip no longer sees the previous copy.
    for keys in [330, 370, 420, 900] {
        let render = |releases: usize| {
            let mut config = charts::bootstrap();
            let release = config.input.releases.values().next().expect("a release").clone();
            config.input.releases =
                (0..releases).map(|number| (format!("r{number}"), release.clone())).collect();
            let field =
                |n: usize| (format!("k{n}"), solar_core::naming::hash::sha256_hex(&n.to_be_bytes()).into());
            config.input.userdata = (0..keys).map(field).collect();
            render_bootstrap(&config).ok()
        };
        let largest = (1..=12).rev().find_map(|tens| render(tens * 10)).expect("ten releases fit");
        let size = stored_size(&helm, &largest);
        assert!(size <= solar_render::limits::MAX_RELEASE, "{keys} keys: {size}");
    }
}

#[test]
fn drift_detection_is_off_by_default_for_a_chart_that_the_server_cannot_apply() {
    let Some(helm) = Helm::find() else { return };
    for (settings, expected) in [
        (json!({"serverSideApply": false}), "disabled"),
        (json!({"serverSideApply": false, "driftDetection": {"mode": "warn"}}), "warn"),
        (json!({"serverSideApply": true}), "enabled"),
    ] {
        let mut config = charts::release();
        config.settings.helm = serde_json::from_value(settings).expect("settings");
        let objects = helm.template("edge", &render_release(&config).expect("a chart"));
        assert_eq!(objects[1]["spec"]["driftDetection"]["mode"], expected);
    }
}

#[test]
fn the_account_of_the_cluster_reaches_all_levels_unless_a_release_has_its_own() {
    let Some(helm) = Helm::find() else { return };
    let bootstrap = render_bootstrap(&charts::bootstrap()).expect("a chart");
    let middle =
        helm.template_with_values(&json!({"serviceAccountName": "installer"}), "edge", &bootstrap).remove(0);
    assert_eq!(middle["spec"]["serviceAccountName"], "installer");
    for (own, expected) in [(None, "installer"), (Some("team"), "team")] {
        let mut config = charts::release();
        config.settings.helm.service_account_name = own.map(str::to_owned);
        let objects = helm.template_with_values(
            &middle["spec"]["values"],
            "edge",
            &render_release(&config).expect("a chart"),
        );
        assert_eq!(objects[1]["spec"]["serviceAccountName"], expected);
    }
}
