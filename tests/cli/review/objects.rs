//! The objects that `--render` shows.

use serde_json::json;
use test_support::repository::{Repository, config_map};

use super::{Ran, chart, fleet, name, plan, plan_command, stages, target, with_script};

const SITE: &str = "site: '{{ .Values.site }}'";

fn site() -> serde_json::Value {
    json!([{ "from": "userdata.site", "to": "site" }])
}

#[test]
fn targets_with_the_same_difference_are_one_group_whatever_their_values() {
    let Some(repository) = fleet() else { return };
    chart(&repository, &config_map("web", &format!("count: '{{{{ .Values.count }}}}', {SITE}")));
    let canary =
        json!([{ "targetSelector": { "matchLabels": { "ring": "canary" } }, "values": { "unused": 1 } }]);
    name(
        &repository,
        "web",
        json!({ "values": { "count": 1 }, "valuesFromTarget": site(), "overrides": canary, "rollout": stages() }),
    );
    repository.commit("Begin");
    repository.replace("fleet/web.yaml", r#""count":1"#, r#""count":2"#);
    assert_eq!(plan(&repository, "--render -o json").groups(), ["a, b, canary: change ConfigMap web"]);
    plan(&repository, "--render")
        .is(1, &["1 in stage 1, first; 2 in stage 2, rest", "+ values.count: 2"])
        .lacks("warning");

    repository.replace("app/templates/map.yaml", "site: '", "site: 'at ");
    let each = ["canary", "a", "b"].map(|it| format!("{it}: change ConfigMap web"));
    assert_eq!(plan(&repository, "--render -o json").groups(), each);
    let limited = |flags: &str| plan(&repository, &format!("--render --sample 1 {flags}"));
    assert_eq!(limited("-o json").groups(), ["canary: change ConfigMap web", "a, b: "]);
    limited("--fail-on doubt").is(1, &["on 2 Targets: NOT RENDERED", "--sample leaves it out"]);
    limited("--fail-on danger,canary").is(0, &[]);
}

#[test]
fn helm_is_called_once_for_each_distinct_input_of_a_release_that_changes() {
    let Some(repository) = fleet() else { return };
    repository.write("app/map.yaml", config_map("web", "text: a, site: '${SITE}'"));
    repository.write("other/map.yaml", config_map("other", "text: a"));
    name(
        &repository,
        "web",
        json!({ "valuesFromTarget": [{ "from": "userdata.site", "to": "variables.SITE" }] }),
    );
    name(&repository, "other", json!({ "chart": { "url": "file://../other" } }));
    let many = (0..200)
        .map(|at| target(&format!("t{at}"), json!({}), json!({ "site": format!("site-{}", at % 10) })));
    repository.write("fleet/many.yaml", many.collect::<Vec<_>>().join("\n---\n"));
    repository.commit("Begin");
    repository.replace("app/map.yaml", "text: a", "text: b");

    let (log, helm) = (repository.outside.path().join("calls"), test_bed::tool("helm").unwrap());
    let path = with_script(
        &repository,
        "helm",
        &format!("echo \"$*\" >>{}\nexec {} \"$@\"", log.display(), helm.display()),
    );
    Ran::of(plan_command(&repository, "--from-git HEAD -R -f fleet --render").env("PATH", &path))
        .is(1, &["on 203 Targets: 1 changed", "Rendering: 25 of 26"]);
    let calls = std::fs::read_to_string(log).unwrap();
    assert!(calls.lines().count() == 26 && !calls.contains("other"), "{calls}");
}

#[test]
fn the_order_in_which_a_chart_prints_its_objects_has_no_meaning() {
    let Some(repository) = fleet() else { return };
    let part = config_map("{{ $name }}", "image: '{{ $name }}:{{ get $.Values.parts $name }}'");
    chart(&repository, &format!("{{{{ range $name := keys .Values.parts }}}}\n---\n{part}\n{{{{ end }}}}"));
    let parts: serde_json::Map<_, _> = (0..12).map(|at| (format!("part-{at}"), "v1".into())).collect();
    name(&repository, "web", json!({ "values": { "parts": parts } }));
    repository.commit("Begin");
    repository.replace("fleet/web.yaml", r#""part-3":"v1""#, r#""part-3":"v2""#);
    let ran = plan(&repository, "--render -o json");
    assert_eq!(ran.is(1, &["part-3:v2"]).lacks("random").groups(), ["a, b, canary: change ConfigMap part-3"]);
}

#[test]
fn a_new_object_only_has_the_neighbours_rendered_that_may_have_it() {
    let Some(repository) = fleet() else { return };
    let folder = |name: &str| json!({ "chart": { "url": format!("file://../{name}") } });
    let placed = |name: &str, place: &str| config_map(&format!("{name}\n  namespace: {place}"), "text: a");
    for it in ["web", "apart", "variable"] {
        repository.write(&format!("{it}/map.yaml"), config_map(it, "text: a"));
        name(&repository, it, folder(it));
    }
    repository.write("variable/more.yaml", placed("first", "${PLACE}"));
    let mut spec = folder("variable");
    spec["values"] = json!({ "variables": { "PLACE": "web" } });
    name(&repository, "variable", spec);
    chart(&repository, &placed("second", "{{ .Values.place }}"));
    name(&repository, "chart-near", json!({ "uniqueName": "chart-near", "values": { "place": "web" } }));
    name(&repository, "chart-far", json!({ "uniqueName": "chart-far", "values": { "place": "far" } }));
    repository.commit("Begin");

    let (log, helm) = (repository.outside.path().join("calls"), test_bed::tool("helm").unwrap());
    let script = format!("echo \"$*\" >>{}\nexec {} \"$@\"", log.display(), helm.display());
    let path = with_script(&repository, "helm", &script);
    // A chart is only rendered a second time if it has the very object.
    for (object, code, variable, near, said) in [
        ("new", 1, 0, 1, "1 created"),
        ("first", 2, 1, 1, "Release fleet/variable also has ConfigMap first"),
        ("second", 2, 0, 2, "Release fleet/chart-near also has ConfigMap second"),
    ] {
        repository.write("web/new.yaml", config_map(object, "text: a"));
        repository.write("../calls", "");
        let mut command = plan_command(&repository, "--from-git HEAD -R -f fleet --render");
        Ran::of(command.env("PATH", &path)).is(code, &[said]);
        let calls = std::fs::read_to_string(&log).unwrap();
        let count = |name: &str| calls.matches(&format!("template --namespace={name} ")).count();
        let counts = ["web", "apart", "variable", "chart-far", "chart-near"].map(count);
        assert_eq!(counts, [2, 0, variable, 1, near], "{object}");
    }
}

#[test]
fn an_overlay_changes_its_own_targets_and_a_missing_variant_is_an_error() {
    let Some(repository) = Repository::example() else { return };
    let rendered = |flags: &str| plan(&repository, &format!("--render {flags}"));
    repository.replace("applications/banner/overlays/hamburg/kustomization.yaml", "Moin", "Moin moin");
    assert_eq!(rendered("-o json").groups(), ["edge-2, lab: ", "edge-1: change ConfigMap banner"]);
    rendered("--fail-on canary").is(1, &["changes no object in its first stage"]);

    repository.replace("applications/banner/overlays/munich/kustomization.yaml", "Servus", "Habedere");
    rendered("--fail-on canary").is(0, &[]).lacks("first stage");
    repository.output("rm", &["-r", "applications/banner/overlays/default"]);
    rendered("--fail-on error")
        .is(2, &["error: Release fleet/banner on fleet/edge-2: ", "no variant \"kiel\""]);

    // The values of the Release win over those from the cluster, so these cannot excuse the error.
    repository.replace(
        "fleet/banner.yaml",
        "  valuesFromTarget:\n    - {from: userdata.site, to: variant}\n",
        "  values: {variant: bonn}\n  valuesFrom: [{kind: Secret, name: all}]\n  valuesFromTarget:\n",
    );
    rendered("--fail-on error").is(2, &["error: Release fleet/banner on ", "no variant \"bonn\""]);
}

#[test]
fn a_schema_that_refers_elsewhere_needs_the_field_that_skips_it_and_is_never_fetched() {
    let Some(repository) = fleet() else { return };
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    chart(&repository, &config_map("web", "count: '{{ .Values.count }}'"));
    name(&repository, "web", json!({ "values": { "count": 1 } }));
    repository.commit("Begin");
    let elsewhere = json!({ "$ref": format!("http://{}/count.json", server.local_addr().unwrap()) });
    for (count, is_skipped) in
        [(&elsewhere, false), (&elsewhere, true), (&json!({ "type": "integer" }), true)]
    {
        repository.write("app/values.schema.json", json!({ "properties": { "count": count } }).to_string());
        name(
            &repository,
            "web",
            json!({ "values": { "count": "two" }, "helm": { "disableSchemaValidation": is_skipped } }),
        );
        let (said, advice) = (plan(&repository, "--render"), "set spec.helm.disableSchemaValidation");
        if is_skipped {
            said.is(1, &["two"]).lacks(advice);
        } else {
            said.is(1, &["two", advice]);
        }
    }
    server.set_nonblocking(true).unwrap();
    assert!(server.accept().is_err(), "the reference was fetched");
}

#[test]
fn what_would_fail_on_a_cluster_is_an_error_and_its_correction_is_not() {
    let Some(repository) = fleet() else { return };
    chart(&repository, &config_map("web", r#"text: '{{ required "needs a text" .Values.text }}'"#));
    repository.write(
        "app/values.schema.json",
        r#"{"properties": {"count": {"type": "integer"}, "key": {"pattern": "^a"}}}"#,
    );
    name(&repository, "web", json!({ "values": { "text": "a" } }));
    repository.commit("Begin");
    let wrong_patch =
        json!([{ "patch": "- {op: remove, path: /nothing}", "target": { "kind": "ConfigMap" } }]);
    for (more, part) in [
        (json!({ "values": { "text": "a", "count": "two" } }), "schema"),
        (
            json!({ "values": { "text": "a" }, "helm": { "patches": wrong_patch } }),
            "spec.helm.patches cannot be applied",
        ),
        (json!({ "values": { "text": "a", "key": "s3cret" } }), "pattern"),
        (json!({}), "needs a text"),
    ] {
        name(&repository, "web", more);
        plan(&repository, "--render --fail-on uninstall")
            .is(2, &["error: Release fleet/web on 3 Targets", part, "NOT RENDERED"])
            .lacks("s3cret");
    }
    plan(&repository, "--render -o markdown").is(2, &["### Plan: 1 error; 3 Targets: 3 to upgrade"]);

    name(&repository, "web", json!({ "valuesFrom": [{ "kind": "Secret", "name": "all" }] }));
    plan(&repository, "--render").is(1, &["is not rendered: without the values of valuesFrom"]);
    plan(&repository, "--render --fail-on danger,canary").is(1, &["because of --fail-on danger."]);
    repository.replace(
        "fleet/web.yaml",
        r#""valuesFrom""#,
        &format!(r#""rollout":{},"valuesFrom""#, stages()),
    );
    plan(&repository, "--render --fail-on canary").is(1, &["because of --fail-on canary."]);
    name(
        &repository,
        "web",
        json!({ "valuesFrom": [{ "kind": "Secret", "name": "one", "targetPath": "text" }] }),
    );
    plan(&repository, "--render")
        .is(1, &["+  text: from-the-cluster", "not seen: the values of `valuesFrom`"]);

    name(&repository, "web", json!({}));
    repository.commit("Break it");
    name(&repository, "web", json!({ "values": { "text": "a" } }));
    plan(&repository, "--render").is(1, &["is not rendered: for the earlier state, "]).lacks("error:");
}

#[test]
fn dangers_are_marked_and_what_helm_leaves_alone_is_not() {
    let Some(repository) = fleet() else { return };
    let object = |api: &str, kind: &str, name: &str, annotations: &str, rest: &str| {
        format!(
            "---\napiVersion: {api}\nkind: {kind}\nmetadata: {{name: {name}, annotations: {{{annotations}}}}}\n{rest}\n"
        )
    };
    let crd = |name: &str| object("apiextensions.k8s.io/v1", "CustomResourceDefinition", name, "", "");
    let lasting = |word: &str| {
        object("apps/v1", "Deployment", "web", "", &format!("spec: {{selector: {word}}}"))
            + &object("batch/v1", "Job", "once", "", &format!("spec: {{template: {word}}}"))
            + &object(
                "batch/v1",
                "Job",
                "hook",
                "helm.sh/hook: pre-upgrade",
                &format!("spec: {{template: {word}}}"),
            )
    };
    let claims = object("v1", "PersistentVolumeClaim", "data", "", "")
        + &object("v1", "PersistentVolumeClaim", "kept", "helm.sh/resource-policy: keep", "");
    chart(&repository, &(lasting("a") + &claims + &crd("templated")));
    repository.write("app/crds/a.yaml", crd("plain"));
    name(&repository, "web", json!({}));
    repository.commit("Begin");
    chart(&repository, &lasting("b"));
    repository.output("rm", &["-r", "app/crds"]);

    let found = plan(&repository, "--render -o json").json()["rendered"][0]["objects"].take();
    let found = found
        .as_array()
        .unwrap()
        .iter()
        .map(|it| format!("{} {} {}", it["action"], it["name"], it["danger"].is_string()));
    assert_eq!(
        found.collect::<Vec<_>>().join(", ").replace('"', ""),
        "delete templated true, delete data true, change web true, change once true, leave plain false, leave kept false, \
         change hook false"
    );
    plan(&repository, "--render --fail-on danger")
        .is(1, &["Deployment web is changed: spec.selector is immutable"]);
}

#[test]
fn a_new_object_that_another_workload_on_the_target_has_is_an_error() {
    let Some(repository) = fleet() else { return };
    let role = "---\napiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: reader}\n";
    chart(
        &repository,
        &format!("{}\n{{{{ if .Values.role }}}}\n{role}{{{{ end }}}}", config_map("map", "text: a")),
    );
    let on = |ring: &str| json!({ "matchLabels": { "ring": ring } });
    name(&repository, "web", json!({ "targetSelector": on("prod"), "values": { "role": true } }));
    repository.commit("Begin");
    let refused =
        |object: &str| format!("error: Release fleet/copy on fleet/a: Release fleet/web also has {object},");

    repository.write("plain/map.yaml", config_map("map", "text: b"));
    repository.write("unrelated/role.yaml", role);
    let plain = json!({ "url": "file://../plain" });
    for (more, code, part) in [
        (json!({ "targetNamespace": "web" }), 2, refused("ConfigMap map")),
        (json!({ "targetNamespace": "web", "chart": plain }), 2, refused("ConfigMap map")),
        (json!({ "values": { "role": true } }), 2, refused("ClusterRole reader")),
        (json!({ "chart": { "url": "file://../unrelated" } }), 2, refused("ClusterRole reader")),
        (
            json!({ "targetNamespace": "web", "helm": { "takeOwnership": true } }),
            1,
            "overwrite each other".into(),
        ),
        (json!({ "targetNamespace": "web", "targetSelector": on("canary") }), 0, "1 created".into()),
        (json!({}), 0, "1 created".into()),
    ] {
        name(&repository, "copy", more);
        plan(&repository, "--render --fail-on danger").is(code, &[&part]);
    }

    repository.commit("Copy it");
    name(&repository, "copy", json!({ "values": { "role": true } }));
    plan(&repository, "--render --fail-on error").is(2, &[&refused("ClusterRole reader")]);
    name(&repository, "web", json!({ "targetSelector": on("prod") }));
    plan(&repository, "--render --fail-on error").is(0, &["ClusterRole reader is deleted"]);
}

#[test]
fn an_object_also_has_an_owner_in_one_variant_in_another_namespace_and_when_it_is_left_behind() {
    let Some(repository) = fleet() else { return };
    let space = "apiVersion: v1\nkind: Namespace\nmetadata: {name: shared}\n";
    let folder = |name: &str| json!({ "chart": { "url": format!("file://../{name}") } });
    for site in ["canary", "a", "b"] {
        repository.write(&format!("sites/{site}/map.yaml"), config_map(site, "text: a"));
    }
    let variant = json!([{ "from": "userdata.site", "to": "variant" }]);
    name(
        &repository,
        "sites",
        json!({ "chart": { "url": "file://../sites", "variants": "*" }, "valuesFromTarget": variant }),
    );
    repository.write("one/map.yaml", config_map("one", "text: a"));
    repository.write("one/space.yaml", space);
    name(&repository, "one", json!({ "chart": folder("one")["chart"], "deletionPolicy": "Keep" }));
    chart(&repository, &config_map("db", r#"text: '{{ required "needs a text" .Values.text }}'"#));
    name(&repository, "db", json!({ "valuesFrom": [{ "kind": "Secret", "name": "all" }] }));
    repository.commit("Begin");
    let rendered = || plan(&repository, "--render --fail-on danger,doubt");
    let map_in = |namespace: &str, name: &str| {
        format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}, namespace: {namespace}}}\n")
    };

    name(&repository, "two", folder("two"));
    repository.write("two/object.yaml", map_in("sites", "b"));
    rendered().is(2, &["Release fleet/two on fleet/b: Release fleet/sites also has ConfigMap sites/b"]);
    repository.write("two/object.yaml", map_in("db", "db"));
    rendered().is(1, &["not known whether Release fleet/db also has ConfigMap db/db", "needs a text"]);
    repository.write("two/object.yaml", map_in("two", "db"));
    rendered().is(0, &["1 created"]);

    repository.write("two/object.yaml", space);
    repository.output("rm", &["one/space.yaml"]);
    rendered().is(2, &["Release fleet/one leaves Namespace shared behind"]);
    repository.write("two/object.yaml", map_in("one", "one"));
    repository.write("one/map.yaml", config_map("other", "text: a"));
    rendered().is(1, &["ConfigMap one is deleted", "it moves here from Release fleet/one"]);
    let takes = json!({ "chart": folder("two")["chart"], "helm": { "takeOwnership": true } });
    name(&repository, "two", takes.clone());
    rendered().is(1, &["Release fleet/one deletes it if its own change arrives later"]);

    name(&repository, "two", folder("two"));
    repository.output("rm", &["fleet/one.yaml"]);
    rendered().is(2, &["Release fleet/one leaves ConfigMap one/one behind"]);
    name(&repository, "two", takes);
    rendered().is(0, &["1 created"]);
}

#[test]
fn a_name_from_a_target_is_compared_on_each_target_or_is_a_doubt() {
    let Some(repository) = fleet() else { return };
    chart(&repository, &config_map("'{{ .Values.site }}'", "text: a"));
    name(&repository, "web", json!({ "valuesFromTarget": site() }));
    repository.commit("Begin");
    name(&repository, "two", json!({ "chart": { "url": "file://../two" }, "targetNamespace": "web" }));
    let rendered = |flags: &str| plan(&repository, &format!("--render --fail-on doubt {flags}"));

    for site in ["a", "b", "canary"] {
        repository.write("two/map.yaml", config_map(site, "text: a"));
        rendered("").is(2, &[&format!("on fleet/{site}: Release fleet/web also has ConfigMap {site}")]);
    }
    repository.write("two/map.yaml", config_map("other", "text: a"));
    rendered("--sample 3").is(0, &["1 created"]);
    rendered("--sample 2")
        .is(1, &["whether Release fleet/web also has ConfigMap other: --sample leaves it out"]);
}

#[test]
fn a_namespace_that_an_earlier_change_has_left_behind_is_named() {
    let Some(repository) = fleet() else { return };
    let space = |name: &str| format!("apiVersion: v1\nkind: Namespace\nmetadata: {{name: {name}}}\n");
    repository.write("app/map.yaml", config_map("web", "text: a"));
    name(&repository, "web", json!({}));
    repository.commit("Begin");
    let rendered = || plan(&repository, "--render --fail-on doubt");
    let exists = "Namespace web exists already, because Release fleet/web runs in it";

    let spaces = json!({ "url": "file://../spaces" });
    name(&repository, "spaces", json!({ "chart": spaces }));
    repository.write("spaces/space.yaml", space("empty"));
    rendered().is(0, &["not seen: whether an earlier workload has left"]);
    repository.write("spaces/space.yaml", space("web"));
    rendered().is(1, &[exists]);
    name(&repository, "spaces", json!({ "chart": spaces, "helm": { "takeOwnership": true } }));
    rendered().is(0, &["1 created"]).lacks("not seen");

    // Flux has made it for the workload itself.
    repository.write("app/space.yaml", space("web"));
    repository.output("rm", &["fleet/spaces.yaml"]);
    rendered().is(1, &[exists]);
}

#[test]
fn an_object_that_exists_without_an_owner_is_not_simply_created() {
    let Some(repository) = fleet() else { return };
    let space = |name: &str| format!("apiVersion: v1\nkind: Namespace\nmetadata: {{name: {name}}}\n");
    let crd = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: {name: pools.example.com}\n";
    chart(&repository, &config_map("map", "text: a"));
    repository.write("app/crds/pool.yaml", crd);
    name(&repository, "web", json!({}));
    repository.commit("Begin");
    let rendered = || plan(&repository, "--render --fail-on danger,doubt");
    let own = |folder: &str, more: serde_json::Value| {
        let mut spec = json!({ "chart": { "url": format!("file://../{folder}") }, "targetNamespace": "new" });
        json_patch::merge(&mut spec, &more);
        name(&repository, folder, spec);
    };

    own("one", json!({}));
    repository.chart("one", "one", "");
    repository.write("one/templates/map.yaml", crd);
    rendered().is(2, &["Release fleet/web leaves CustomResourceDefinition pools.example.com behind"]);
    repository.write("one/templates/map.yaml", space("kube-system"));
    rendered().is(1, &["every cluster has it already"]);
    repository.write("one/templates/map.yaml", space("new"));
    rendered().is(0, &["1 created"]);
    own("one", json!({ "helm": { "namespaceLabels": { "team": "a" } } }));
    rendered().is(1, &["spec.helm.namespaceLabels makes it first"]);
    own("one", json!({}));
    repository.write("two/map.yaml", config_map("two", "text: a"));
    own("two", json!({}));
    rendered().is(1, &["if Release fleet/two arrives first"]);
    own("two", json!({ "dependsOn": [{ "name": "one" }] }));
    rendered().is(0, &["created"]);

    repository.output("mv", &["app/crds/pool.yaml", "app/templates/pool.yaml"]);
    rendered().is(1, &["it exists already, from the folder crds"]);
    name(&repository, "web", json!({ "helm": { "takeOwnership": true } }));
    rendered().is(0, &["pools.example.com"]);
}

#[test]
fn random_fields_are_no_changes_and_the_data_of_a_secret_is_never_printed() {
    let Some(repository) = fleet() else { return };
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: login}\ndata:\n  given: {{ b64enc .Values.password }}\n  \
                  made: {{ randAlphaNum 20 | b64enc }}\nstringData: {plain: {{ .Values.password }}}\n";
    let map = config_map(
        "job-{{ randAlpha 9 | lower }}",
        r#"at: '{{ now | unixEpoch }}', old: '{{ len (lookup "v1" "Secret" "a" "b") }}'"#,
    );
    chart(&repository, &format!("{secret}---\n{map}"));
    name(&repository, "web", json!({ "values": { "password": "first-s3cret", "unused": 1 } }));
    repository.commit("Begin");

    repository.replace("fleet/web.yaml", r#""unused":1"#, r#""unused":2"#);
    plan(&repository, "--render")
        .is(1, &["no object changes", "filled at random: Secret login: data.made", "data.at", "`lookup`"]);
    repository.replace("fleet/web.yaml", "first-s3cret", "other-s3cret");
    for format in ["text", "json", "markdown"] {
        let ran = plan(&repository, &format!("--render -o {format}"));
        // The second is the end of both passwords in Base64.
        ran.is(1, &["values.password", "<hidden, new>"]).lacks("s3cret").lacks("czNjcmV0");
    }
}

#[test]
fn patches_are_applied_as_by_flux() {
    let Some(repository) = fleet() else { return };
    chart(
        &repository,
        &format!(
            "{}  labels: {{pick: me}}\n---\n{}",
            "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: one\n",
            config_map("two", "a: b")
        ),
    );
    name(&repository, "web", json!({}));
    repository.commit("Begin");
    let add = json!({ "patch": "- {op: add, path: /data, value: {a: patched}}", "target": { "labelSelector": "pick=me" } });
    let delete =
        json!({ "patch": "{apiVersion: v1, kind: ConfigMap, metadata: {name: two}, $patch: delete}" });
    name(&repository, "web", json!({ "helm": { "patches": [add, delete] } }));
    assert_eq!(
        plan(&repository, "--render -o json").groups(),
        ["a, b, canary: delete ConfigMap two, change ConfigMap one"]
    );
}

#[test]
fn a_comment_fits_and_foreign_text_stays_text() {
    let Some(repository) = fleet() else { return };
    chart(&repository, &config_map("web", "text: {{ toJson .Values.text }}"));
    name(&repository, "web", json!({}));
    repository.commit("Begin");
    let text = format!("```\n@team\n</details>\u{1b}[2J\n{}", "a line of a long file\n".repeat(5_000));
    name(
        &repository,
        "web",
        json!({ "values": { "text": text.replace('\u{1b}', ""), "other": "\u{1b}[2J" } }),
    );
    let comment = plan(&repository, "--render -o markdown").printed;
    assert!(
        comment.len() <= 65_000 && comment.contains("Cut here") && !comment.contains('\u{1b}'),
        "{comment:.2000}"
    );
    let outside: String = comment.split("\n```").step_by(2).collect();
    assert!(
        comment.starts_with("### Plan: 3 Targets") && comment.contains("@team") && !outside.contains("@team"),
        "{outside}"
    );
    plan(&repository, "--render").is(1, &[r"\u001b[2J"]).lacks("\u{1b}");
}

#[test]
fn an_upgrade_is_rendered_as_one_and_a_change_beside_a_random_word_is_seen() {
    let Some(repository) = fleet() else { return };
    let file = r#"{{ printf "host=%s\nkey=%s" .Values.host (randAlpha 20) | b64enc }}"#;
    let secret = format!("apiVersion: v1\nkind: Secret\nmetadata: {{name: web}}\ndata:\n  file: {file}\n");
    chart(&repository, &secret);
    name(&repository, "web", json!({ "values": { "host": "a" } }));
    repository.commit("Begin");
    name(&repository, "web", json!({ "values": { "host": "b" } }));
    chart(
        &repository,
        &format!(
            "{secret}{{{{ if .Release.IsUpgrade }}}}\n---\n{}{{{{ end }}}}",
            config_map("migration", "")
        ),
    );
    assert_eq!(
        plan(&repository, "--render -o json").groups(),
        ["a, b, canary: change Secret web, create ConfigMap migration"]
    );
}

#[test]
fn a_new_label_of_the_chart_takes_one_line_and_does_not_hide_other_changes() {
    let Some(repository) = fleet() else { return };
    repository.output("helm", &["create", "app"]);
    name(&repository, "web", json!({}));
    repository.commit("Begin");
    repository.replace("app/values.yaml", "type: ClusterIP", "type: NodePort");
    let parts = [
        "=== Service web-app is changed",
        "+  type: NodePort",
        "=== ServiceAccount web-app only gets the label of the new chart\n",
    ];
    plan(&repository, "--render")
        .is(1, &parts)
        .is(1, &["Deployment web-app only gets the label of the new chart, and so do its Pods"]);
}

#[test]
fn a_custom_resource_without_a_namespace_has_one_owner_even_if_a_third_chart_defines_it() {
    for (scope, code, said) in
        [("Cluster", 2, "Release fleet/one also has Pool main"), ("Namespaced", 0, "1 created")]
    {
        let Some(repository) = fleet() else { return };
        let add = |folder: &str, manifest: &str| {
            repository.chart(folder, folder, "");
            repository.write(&format!("{folder}/templates/map.yaml"), manifest);
            name(&repository, folder, json!({ "chart": { "url": format!("file://../{folder}") } }));
        };
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": { "name": "pools.example.com" },
            "spec": { "group": "example.com", "names": { "kind": "Pool" }, "scope": scope },
        });
        let pool = "apiVersion: example.com/v1\nkind: Pool\nmetadata: {name: main}\n";
        add("operator", &definition.to_string());
        add("one", pool);
        repository.commit("Begin");

        add("two", pool);
        plan(&repository, "--render --fail-on error").is(code, &[said]);
    }
}
