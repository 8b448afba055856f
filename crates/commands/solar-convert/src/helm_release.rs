//! Translates a HelmRelease of Flux.

use serde_json::{Value, json};
use solar_core::naming::hash::sha256_hex;

use crate::application::{Application, Content, Fate, Origin};
use crate::checkout::{Checkouts, inside};
use crate::input::{Object, is_bootstrap};
use crate::json::{is_set, items, put, text, text_or};
use crate::scan::{Entry, Reader, Sign};
use crate::{fields, metadata, overlay, sources, waiting};

/// The charts that install Flux itself.
const FLUX: [&str; 4] = ["flux2", "flux2-sync", "flux-operator", "flux-instance"];

pub(crate) fn translate(application: &mut Application<'_>, checkouts: &Checkouts<'_>) {
    let object = application.object;
    if is_bootstrap(object) || object.has_key("solar.opendefense.cloud/") {
        application.fate = Fate::IsOurs;
        return;
    }
    let spec = &object.spec;
    fields::check(application, fields::HELM_RELEASE, spec, "");
    application.translate_flux_settings();
    names(application);
    settings(application);
    if spec["values"].is_object() {
        application.values = spec["values"].clone();
    }
    put(&mut application.spec, "valuesFrom", spec["valuesFrom"].clone());
    if spec["chartRef"].is_null() {
        from_template(application, checkouts, &object.namespace, &spec["chart"]["spec"]);
    } else if let Some(source) = sources::find(application, &object.namespace, &spec["chartRef"]) {
        if source.kind == "HelmChart" {
            from_template(application, checkouts, &source.namespace, &source.spec);
        } else {
            from_artifact(application, source);
        }
    }
    if let Some(Content::Published(chart)) = &application.content
        && FLUX.contains(&text_or(&chart["name"], text(&chart["url"]).rsplit('/').next().unwrap_or_default()))
    {
        application.fate = Fate::IsFlux;
    }
}

/// Returns the objects that Flux has recorded for a HelmRelease or a Kustomization.
pub(crate) fn inventory(object: &Object) -> Vec<Entry> {
    let entry = |it: &Value| {
        let (namespace, rest) = text(&it["id"]).split_once('_')?;
        let (rest, kind) = rest.rsplit_once('_')?;
        let (name, group) = rest.rsplit_once('_')?;
        Some(Entry::new([group, kind, namespace, name]))
    };
    items(&object.status["inventory"]["entries"]).iter().filter_map(entry).collect()
}

fn names(application: &mut Application<'_>) {
    let Object { spec, status, namespace, name, .. } = application.object;
    let composed =
        spec["targetNamespace"].as_str().filter(|it| !it.is_empty()).map(|it| format!("{it}-{name}"));
    let mut release = text_or(&spec["releaseName"], composed.as_deref().unwrap_or(name)).to_owned();
    if release.len() > 53 {
        // As Flux shortens it.
        release = format!("{release:.40}-{}", &sha256_hex(release.as_bytes())[..12]);
    }
    let (target, storage) =
        (text_or(&spec["targetNamespace"], namespace), text_or(&spec["storageNamespace"], namespace));
    let last = &status["history"][0];
    let running =
        [(&last["name"], &*release), (&last["namespace"], target), (&status["storageNamespace"], storage)];
    if running.iter().any(|(running, wanted)| text_or(running, wanted) != *wanted) {
        application.set_aside(
            "The Helm release that runs has other names than its spec. Let Flux finish that change first",
        );
    }
    application.spec["targetNamespace"] = json!(target);
    application.helm("storageNamespace", storage);
    application.helm("releaseName", release);
}

fn settings(application: &mut Application<'_>) {
    let spec = &application.object.spec;
    let (install, upgrade, test) = (&spec["install"], &spec["upgrade"], &spec["test"]);
    let skips = install["crds"] == "Skip" || install["skipCRDs"] == true;
    application.helm(
        "crds",
        match text_or(&upgrade["crds"], "Skip") {
            "Skip" if !skips => "Create",
            policy => policy,
        },
    );
    application
        .helm("test", test["enable"] == true && test["ignoreFailures"] != true && !is_set(&test["filters"]));
    waiting::helm_release(application);
    if install["serverSideApply"] == false || upgrade["serverSideApply"] == "disabled" {
        application.spec["helm"]["serverSideApply"] = json!(false);
    }
    if install["disableSchemaValidation"] == true || upgrade["disableSchemaValidation"] == true {
        application.helm("disableSchemaValidation", true);
    }
    let mut drift = json!({ "mode": text_or(&spec["driftDetection"]["mode"], "disabled") });
    put(&mut drift, "ignore", spec["driftDetection"]["ignore"].clone());
    application.helm("driftDetection", drift);
    let renderers =
        items(&spec["postRenderers"]).iter().flat_map(|it| overlay::flux_patches(&it["kustomize"]));
    let patches: Vec<_> = renderers.chain(metadata::patches(&spec["commonMetadata"])).collect();
    if !patches.is_empty() && text_or(&spec["postRenderStrategy"], "combined") != "combined" {
        application
            .note("spec.postRenderStrategy: The default of Flux decides whether patches reach the hooks");
    }
    application.helm("patches", patches);
}

/// Translates an OCIRepository that is a chart. Flux has given its version a digest already.
fn from_artifact(application: &mut Application<'_>, source: &Object) {
    let reference = &source.spec["ref"];
    let tag = text(&reference["tag"]).replace('_', "+");
    let is_version = tag
        .trim_start_matches('v')
        .splitn(3, '.')
        .filter(|it| it.starts_with(|it: char| it.is_ascii_digit()))
        .count()
        == 3;
    if !is_set(&reference["semver"]) && !is_version {
        application.set_aside(format!("{} names no version. Name one in `chart.version`", source.title()));
    } else if is_set(&reference["digest"]) {
        application.set_aside(format!(
            "{} pins a digest, and a Release names a version. Check that both mean the same chart",
            source.title()
        ));
    }
    let chart = sources::published(text(&source.spec["url"]), "", text_or(&reference["semver"], &tag));
    application.content = Some(Content::Published(chart));
    sources::set_registry(application, source);
}

/// Translates the spec of a HelmChart in `namespace`.
fn from_template(
    application: &mut Application<'_>,
    checkouts: &Checkouts<'_>,
    namespace: &str,
    chart: &Value,
) {
    let (name, reference) = (text(&chart["chart"]), &chart["sourceRef"]);
    let files = [&chart["valuesFile"]].into_iter().chain(items(&chart["valuesFiles"]));
    let files: Vec<_> = files.filter_map(Value::as_str).filter(|it| !it.is_empty()).collect();
    if reference["kind"] == "HelmRepository" {
        if files.iter().any(|it| it.trim_start_matches("./") != "values.yaml") {
            application.set_aside(
                "Its values files lie inside the chart. Copy them, and list them in `valuesFiles`",
            );
        }
        let Some(source) = sources::find(application, namespace, reference) else { return };
        let published = sources::published(text(&source.spec["url"]), name, text_or(&chart["version"], "*"));
        application.content = Some(Content::Published(published));
        return sources::set_registry(application, source);
    }
    let Some(root) = sources::root(application, checkouts, namespace, reference) else { return };
    let Some(folder) = application.or_aside(checkouts.folder(&root, name)) else { return };
    let is_optional = chart["ignoreMissingValuesFiles"] == true;
    for file in &files {
        match application.or_aside(inside(&root, &root, file)) {
            Some(path) if checkouts.disk.text(&path).is_some() => application.values_files.push(path),
            Some(it) => checkouts.lacks(application, &it, &format!("values file {file}"), is_optional),
            None => {}
        }
    }
    if application.values_files.first() == Some(&folder.join("values.yaml")) {
        application.values_files.remove(0);
    } else if !files.is_empty()
        && checkouts.has(&folder, "values.yaml")
        && !application.values_files.contains(&folder.join("values.yaml"))
    {
        application.set_aside("Its values files replace the chart's values.yaml, which a Release always reads. Set what must not apply to `null`");
    }
    if chart["reconcileStrategy"] != "Revision" {
        application.note("Flux has only taken the chart's folder when its version changed. The Release delivers every edit, also earlier ones");
        if checkouts.has_edits_since_version(&folder) {
            application.has_other_commit = true;
            application.set_aside(
                "Its chart was edited without a new version, so the cluster may run it without these edits. Raise the version first",
            );
        }
    }
    let scan = checkouts.scan(&root, &folder, Reader::Chart, &[]);
    if scan.has(Sign::SourceIgnore) {
        application.spec["chart"]["ignoreFiles"] = json!([".sourceignore"]);
    }
    if sources::has_ignore_rules(application, reference) {
        application.note("spec.ignore of its source no longer applies. List files that must stay out of the chart in .helmignore");
    }
    application.origin = Some(Origin { root, folder: folder.clone() });
    application.content = Some(Content::Chart(folder));
}
