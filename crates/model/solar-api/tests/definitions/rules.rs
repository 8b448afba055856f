//! All rules for new objects, with accepted and refused values.

use serde_json::{Map, Value, json};

use crate::support::{Api, ServerKind, good_of, object, on_both_servers, refusal, with};

/// Kind, field, accepted values, refused values, and the error.
pub type Rule = (&'static str, &'static str, Value, Value, String);

fn many(count: usize, of: &Value) -> Value {
    Value::Object((0..count).map(|n| (format!("r{n}"), of.clone())).collect::<Map<_, _>>())
}

/// The error for an empty text.
fn empty(field: &str) -> String {
    format!("{field}: Invalid value: \"\": {field} in body should be at least 1 chars long")
}

/// The error for a value of another type.
fn wrong_type(field: &str, found: &str, wanted: &str) -> String {
    format!("{field}: Invalid value: \"{found}\": {field} in body must be of type {wanted}: \"{found}\"")
}

/// The error for a text that is not a DNS label.
fn no_label(text: &str) -> String {
    format!(
        "spec.uniqueName: Invalid value: \"{text}\": uniqueName must be lower-case letters, digits and inner \
         hyphens, such as web-1"
    )
}

/// The error for a text that is not a host with an optional port.
fn no_host(text: &str) -> String {
    format!(
        "spec.hostname: Invalid value: \"{text}\": spec.hostname must be a host with an optional port and path, such as \
         registry.example:5000/team/charts: remove any user, any tag, and any scheme except https, http and oci"
    )
}

/// The error for a Release that still has `what` at `field`.
fn not_built(field: &str, what: &str) -> String {
    format!(
        "{field}: Invalid value: the Release has not been built, and still has {what}: apply the output of \
         `solar-controller build` instead of this file"
    )
}

/// Charts that a Release cannot name, each with its error.
pub fn refused_charts() -> [(Value, String); 5] {
    let folder = not_built("spec.chart", "a folder as its chart");
    let no_version =
        "spec.chart: Invalid value: spec.chart.version is required: name a version, or a range such as 6.7.x";
    [
        (json!({ "url": "file://../shop" }), folder.clone()),
        (json!({ "url": "oci://h/web", "version": "1.x", "variableSyntax": "Flux" }), folder.clone()),
        (json!({ "url": "oci://h/web", "version": "1.x", "ignoreFiles": [".fleetignore"] }), folder.clone()),
        (json!({ "url": "oci://h/web", "version": "1.x", "variants": "overlays/*" }), folder),
        (json!({ "url": "oci://h/web" }), no_version.to_owned()),
    ]
}

const ONE_INPUT: &str = "spec: Invalid value: spec.release is required with type release and \
                         spec.bootstrap with type bootstrap: set exactly the one that spec.type names";
const NO_FLAVOR: &str = "spec: Invalid value: spec.flavor is required with spec.webhookPath: set flavor to \
                         the kind of registry that sends the webhook, or remove webhookPath";

const NO_NAME: &str = "spec: Invalid value: a ComponentVersion needs the name of its component: set spec.componentRef or spec.componentName";
const ONE_CHART: &str =
    "spec: Invalid value: a Release needs either spec.chart or spec.componentVersionRef: set exactly one";
const NO_NAMESPACE: &str = "spec: Invalid value: spec.defaults needs spec.targetNamespace: set it, to flux-system if the workload already runs there";
const ONE_ORIGIN: &str = "spec.valuesFromTarget: Invalid value: each entry of valuesFromTarget needs either from or format: set exactly one";
const ONE_TARGET: &str =
    "spec: Invalid value: a RegistryBinding needs exactly one of spec.targetRef and spec.targetSelector";
const ONE_SOURCE: &str =
    "spec.source: Invalid value: spec.source needs exactly one of init, cloneFrom, copyFrom and upgrade";

/// Texts that must not be empty.
const NOT_EMPTY: [(&str, &str); 27] = [
    ("Component", "/registry"),
    ("Component", "/repository"),
    ("ComponentVersion", "/componentRef/name"),
    ("ComponentVersion", "/tag"),
    ("RegistryBinding", "/targetRef/name"),
    ("RegistryBinding", "/registryRef/name"),
    ("Release", "/componentVersionRef/name"),
    ("ReleaseBinding", "/targetRef/name"),
    ("ReleaseBinding", "/releaseRef/name"),
    ("Profile", "/releaseRef/name"),
    ("ReferenceGrant", "/from/0/kind"),
    ("ReferenceGrant", "/to/0/kind"),
    ("Target", "/renderRegistryRef/name"),
    ("RenderTask", "/release/chart/name"),
    ("RenderTask", "/release/chart/version"),
    ("RenderTask", "/release/input/component/name"),
    ("RenderTask", "/repository"),
    ("RenderTask", "/tag"),
    ("RenderTask", "/baseURL"),
    ("RenderArtifact", "/baseURL"),
    ("RenderArtifact", "/repository"),
    ("RenderArtifact", "/tag"),
    ("RenderArtifact", "/renderTaskRef"),
    ("RenderBinding", "/renderArtifactRef/name"),
    ("RenderBinding", "/ownerKind"),
    ("RenderBinding", "/ownerName"),
    ("RenderBinding", "/ownerNamespace"),
];

pub fn rules() -> Vec<Rule> {
    let resource = json!({ "repository": "h/r", "tag": "1" });
    let group = "solar.opendefense.cloud";
    let grant = json!([{ "group": group, "kind": "Release", "namespace": "n" }]);
    let to = json!([{ "group": group, "kind": "ComponentVersion" }]);
    let too_many = |field: &str| format!("{field}: Too many: 5001: must have at most 5000 items");
    let no_items =
        |field: &str| format!("{field}: Invalid value: 0: {field} in body should have at least 1 items");
    let too_short = |text: &str| {
        format!(
            "spec.scanInterval: Invalid value: \"{text}\": spec.scanInterval must be longer than zero: use a duration \
             such as 30m, or remove the field"
        )
    };
    vec![
        (
            "ComponentVersion",
            "/entrypoint/type",
            json!("kro"),
            json!("yaml"),
            "spec.entrypoint.type: Unsupported value: \"yaml\": supported values: \"helm\", \"kro\"".into(),
        ),
        (
            "ComponentVersion",
            "/resources",
            many(5_000, &resource),
            many(5_001, &resource),
            too_many("spec.resources"),
        ),
        (
            "RenderTask",
            "/release/input/resources",
            many(5_000, &resource),
            many(5_001, &resource),
            too_many("spec.release.input.resources"),
        ),
        ("Component", "/repository", json!("a"), Value::Null, "spec: Invalid value: a Component needs spec.repository or spec.helmRepository, or spec.package without spec.semver".into()),
        ("ComponentVersion", "/componentRef", json!({ "name": "a" }), Value::Null, NO_NAME.into()),
        ("Release", "/componentVersionRef", json!({ "name": "a" }), Value::Null, ONE_CHART.into()),
        ("Release", "/chart", Value::Null, json!({ "url": "oci://h/web", "version": "1.x" }), ONE_CHART.into()),
        ("Release", "/defaults", Value::Null, json!("Safe"), NO_NAMESPACE.into()),
        ("Release", "/valuesFiles", Value::Null, json!(["a.yaml"]), not_built("spec", "valuesFiles")),
        ("Release", "/restartOnConfig", Value::Null, json!(true), not_built("spec", "restartOnConfig")),
        ("Release", "/overrides", json!([{ "targetSelector": {} }]), json!([{ "targetSelector": {}, "valuesFiles": [] }]), not_built("spec.overrides", "valuesFiles")),
        ("Release", "/valuesFromTarget", json!([{ "format": "{name}", "to": "a" }]), json!([{ "to": "a" }]), ONE_ORIGIN.into()),
        ("Release", "/valuesFromTarget", json!([{ "from": "name", "to": "a" }]), json!([{ "from": "name", "format": "a", "to": "a" }]), ONE_ORIGIN.into()),
        ("RegistryBinding", "/targetRef", json!({ "name": "a" }), Value::Null, ONE_TARGET.into()),
        ("RegistryBinding", "/targetSelector", Value::Null, json!({}), ONE_TARGET.into()),
        ("Registry", "/hostname", json!("a.io"), json!("*.io"), no_host("*.io")),
        ("Registry", "/scanInterval", json!("1s"), json!("0s"), too_short("0s")),
        ("Registry", "/scanInterval", json!("1h30m"), json!("0h0.0m"), too_short("0h0.0m")),
        ("Registry", "/webhookPath", json!(""), json!("/hook"), NO_FLAVOR.into()),
        ("Release", "/uniqueName", json!("web-1"), json!("Web"), no_label("Web")),
        ("Release", "/uniqueName", json!("w"), json!("-web"), no_label("-web")),
        ("Release", "/uniqueName", json!("1"), json!("web-"), no_label("web-")),
        ("Release", "/uniqueName", json!("a--b"), json!("a.b"), no_label("a.b")),
        ("ReferenceGrant", "/from", grant, json!([]), no_items("spec.from")),
        ("ReferenceGrant", "/to", to, json!([]), no_items("spec.to")),
        ("RenderTask", "/type", json!("release"), json!("bootstrap"), ONE_INPUT.into()),
        ("PackageRevision", "/source", json!({ "init": {} }), json!({}), ONE_SOURCE.into()),
        (
            "PackageRevision",
            "/source",
            json!({ "copyFrom": { "name": "a" } }),
            json!({ "copyFrom": { "name": "a" }, "init": {} }),
            ONE_SOURCE.into(),
        ),
        (
            "PackageRevision",
            "/source",
            json!({ "cloneFrom": { "upstreamRef": { "name": "a" } } }),
            json!({ "cloneFrom": { "type": "git" } }),
            "spec.source.cloneFrom: Invalid value: spec.source.cloneFrom needs exactly one of upstreamRef and git".into(),
        ),
    ]
}

fn types() -> Vec<Rule> {
    vec![
        (
            "ComponentVersion",
            "/resources",
            json!({}),
            json!([]),
            wrong_type("spec.resources", "array", "object"),
        ),
        (
            "Registry",
            "/plainHTTP",
            json!(true),
            json!("yes"),
            wrong_type("spec.plainHTTP", "string", "boolean"),
        ),
        ("Release", "/priority", json!(-3), json!("high"), wrong_type("spec.priority", "string", "integer")),
        ("Release", "/values", json!({ "a": 1 }), json!([1]), wrong_type("spec.values", "array", "object")),
        (
            "Release",
            "/failedJobTTL",
            json!(60),
            json!("1m"),
            wrong_type("spec.failedJobTTL", "string", "integer"),
        ),
        (
            "Profile",
            "/targetSelector",
            json!({ "matchLabels": { "a": "b" } }),
            json!("a=b"),
            wrong_type("spec.targetSelector", "string", "object"),
        ),
        (
            "Profile",
            "/userdata",
            json!({ "a": [] }),
            json!("text"),
            wrong_type("spec.userdata", "string", "object"),
        ),
        (
            "Target",
            "/userdata",
            json!({ "a": [] }),
            json!("text"),
            wrong_type("spec.userdata", "string", "object"),
        ),
        (
            "RenderTask",
            "/release/values",
            json!({ "a": [] }),
            json!(1),
            wrong_type("spec.release.values", "integer", "object"),
        ),
    ]
}

/// An accepted and a refused object for one rule, with the expected error.
async fn check(api: &Api, number: usize, (kind, pointer, good, bad, fault): Rule) {
    let (plural, spec) = good_of(kind);
    let name = format!("rule-{number}");
    let taken = api.create(plural, &object(kind, &name, &with(spec.clone(), pointer, &good))).await;
    assert!(taken.is_ok(), "{kind} {pointer}: {taken:?}");
    let refused = api.create(plural, &object(kind, "bad", &with(spec, pointer, &bad))).await;
    let said = refused.expect_err(&format!("{kind} {pointer} took what it must refuse"));
    assert_eq!(said, refusal(kind, "bad", &[&fault]), "{kind} {pointer}");
}

fn each_rule_accepts_valid_values_and_names_the_field_of_invalid_ones(server: ServerKind) {
    server.run(async |api| {
        for (number, rule) in rules().into_iter().enumerate() {
            check(&api, number, rule).await;
        }
    });
}

fn safe_defaults_need_a_namespace_and_no_other_value_exists(server: ServerKind) {
    server.run(async |api| {
        for (defaults, namespace, expected) in [
            ("Safe", json!(null), Some("spec.defaults needs spec.targetNamespace")),
            ("Safe", json!(""), Some("spec.defaults needs spec.targetNamespace")),
            ("safe", json!("web"), Some("spec.defaults: Unsupported value")),
            ("Safe", json!("web"), None),
        ] {
            let spec = json!({ "componentVersionRef": { "name": "a" }, "defaults": defaults, "targetNamespace": namespace });
            let said = api.create("releases", &object("Release", "safe", &spec)).await.err();
            assert_eq!(said.is_some(), expected.is_some(), "{spec}: {said:?}");
            assert!(said.iter().zip(expected).all(|(said, part)| said.contains(part)), "{said:?}");
        }
    });
}

fn a_folder_is_refused_with_the_name_of_the_command_that_builds_it(server: ServerKind) {
    server.run(async |api| {
        for (chart, fault) in refused_charts() {
            let said = api.create("releases", &object("Release", "bad", &json!({ "chart": chart }))).await;
            assert_eq!(said, Err(refusal("Release", "bad", &[&fault])));
        }
    });
}

fn a_value_of_another_type_is_refused(server: ServerKind) {
    server.run(async |api| {
        for (number, rule) in types().into_iter().enumerate() {
            check(&api, number, rule).await;
        }
    });
}

fn names_must_not_be_empty(server: ServerKind) {
    server.run(async |api| {
        for (number, (kind, pointer)) in NOT_EMPTY.into_iter().enumerate() {
            let field = format!("spec{}", pointer.replace("/0", "[0]").replace('/', "."));
            check(&api, number, (kind, pointer, json!("a"), json!(""), empty(&field))).await;
        }
    });
}

fn a_webhook_path_needs_a_flavor(server: ServerKind) {
    server.run(async |api| {
        let (plural, mut spec) = good_of("Registry");
        spec["webhookPath"] = json!("/hook");
        spec["flavor"] = json!("");
        let said = api.create(plural, &object("Registry", "hook", &spec)).await.unwrap_err();
        assert_eq!(said, refusal("Registry", "hook", &[NO_FLAVOR]));
        spec["flavor"] = json!("zot");
        assert!(api.create(plural, &object("Registry", "hook", &spec)).await.is_ok());
    });
}

fn a_hostname_is_a_host_with_an_optional_port_and_path(server: ServerKind) {
    let accepted = [
        "registry.example",
        "Registry.Example.",
        "registry_1.example:5000",
        "localhost:65535",
        "r:00080",
        "127.0.0.1:5000",
        "::1",
        "2001:DB8::1",
        "[::1]:5000",
        "bücher.example",
        "http://registry.example",
        "HTTPS://registry.example:443/",
        " oci://registry.example// ",
        "https://index.docker.io/v1/",
        "r.example/path",
        "oci://r.example:5000/My-Team/helm_charts/v1.0/",
    ];
    let refused = [
        "",
        "https://",
        "///",
        "*.io",
        "r..example",
        "r<example",
        "r example",
        "r.example//path",
        "r.example/a/../b",
        "r.example/path:tag",
        "r.example/-path",
        "ftp://r.example",
        "user:password@r.example",
        "r.example:",
        "r.example:0",
        "r.example:65536",
        "r.example:+5",
        "r.example:https",
        ":5000",
        "[::1",
    ];
    server.run(async |api| {
        let (plural, spec) = good_of("Registry");
        for (number, host) in accepted.into_iter().enumerate() {
            let registry =
                object("Registry", &format!("host-{number}"), &with(spec.clone(), "/hostname", &json!(host)));
            let taken = api.create(plural, &registry).await;
            assert!(taken.is_ok(), "{host}: {taken:?}");
        }
        for host in refused {
            let registry = object("Registry", "bad", &with(spec.clone(), "/hostname", &json!(host)));
            let said = api.create(plural, &registry).await.expect_err(host);
            assert_eq!(said, refusal("Registry", "bad", &[&no_host(host)]));
        }
    });
}

fn a_scan_interval_is_a_duration(server: ServerKind) {
    server.run(async |api| {
        let (plural, mut spec) = good_of("Registry");
        for text in ["often", "30", "-1s", "1 h", "1d", ""] {
            spec["scanInterval"] = json!(text);
            let said = api.create(plural, &object("Registry", "scan", &spec)).await.expect_err(text);
            // The rule engine adds its own error about the same text.
            assert!(said.contains("spec.scanInterval: Invalid value"), "{said}");
        }
        for (number, text) in ["1ns", "2us", "4ms", "1.5s", "6m", "7h", "1h2m3s"].into_iter().enumerate() {
            spec["scanInterval"] = json!(text);
            let taken = api.create(plural, &object("Registry", &format!("scan-{number}"), &spec)).await;
            assert!(taken.is_ok(), "{text}: {taken:?}");
        }
    });
}

fn a_render_task_has_exactly_the_input_that_its_type_names(server: ServerKind) {
    server.run(async |api| {
        let (plural, release) = good_of("RenderTask");
        let bootstrap_input = json!({
            "chart": { "name": "bootstrap-t", "version": "v0.0.1" },
            "input": { "releases": { "web": { "repository": "h/r", "tag": "1", "digest": "sha256:00" } } },
        });
        let both = with(release.clone(), "/bootstrap", &bootstrap_input);
        let neither = with(release.clone(), "/release", &Value::Null);
        let bootstrap = with(with(both.clone(), "/release", &Value::Null), "/type", &json!("bootstrap"));
        for (name, spec) in [("release", &release), ("bootstrap", &bootstrap)] {
            let taken = api.create(plural, &object("RenderTask", name, spec)).await;
            assert!(taken.is_ok(), "{name}: {taken:?}");
        }
        let other = with(bootstrap.clone(), "/type", &json!("release"));
        let both_bootstrap = with(both.clone(), "/type", &json!("bootstrap"));
        for spec in [both, neither, other, both_bootstrap] {
            let said = api.create(plural, &object("RenderTask", "bad", &spec)).await.unwrap_err();
            assert_eq!(said, refusal("RenderTask", "bad", &[ONE_INPUT]));
        }
        let unknown = with(release, "/type", &json!("other"));
        let said = api.create(plural, &object("RenderTask", "bad", &unknown)).await.unwrap_err();
        let fault = "spec.type: Unsupported value: \"other\": supported values: \"release\", \"bootstrap\"";
        assert_eq!(said, refusal("RenderTask", "bad", &[fault]));

        let resource = json!({ "repository": "h/r", "tag": "1", "digest": "sha256:00" });
        let pointer = "/bootstrap/input/releases";
        let most = with(bootstrap.clone(), pointer, &many(5_000, &resource));
        assert!(api.create(plural, &object("RenderTask", "most", &most)).await.is_ok());
        let more = with(bootstrap.clone(), pointer, &many(5_001, &resource));
        let said = api.create(plural, &object("RenderTask", "bad", &more)).await.unwrap_err();
        let fault = "spec.bootstrap.input.releases: Too many: 5001: must have at most 5000 items";
        assert_eq!(said, refusal("RenderTask", "bad", &[fault]));
        let without = with(bootstrap, "/bootstrap/input/releases/web/digest", &Value::Null);
        let stored = api.create(plural, &object("RenderTask", "opaque", &without)).await.unwrap();
        assert_eq!(
            stored["spec"].pointer(pointer),
            without.pointer(pointer),
            "only the controller checks entries"
        );
    });
}

on_both_servers! {
    each_rule_accepts_valid_values_and_names_the_field_of_invalid_ones,
    safe_defaults_need_a_namespace_and_no_other_value_exists,
    a_folder_is_refused_with_the_name_of_the_command_that_builds_it,
    a_value_of_another_type_is_refused,
    names_must_not_be_empty,
    a_webhook_path_needs_a_flavor,
    a_hostname_is_a_host_with_an_optional_port_and_path,
    a_scan_interval_is_a_duration,
    a_render_task_has_exactly_the_input_that_its_type_names,
}
