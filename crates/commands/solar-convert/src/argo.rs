//! Translates an Application of Argo CD.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use serde_json::{Value, json};
use solar_input::documents;

use crate::application::{Application, Content, Fetched, Origin};
use crate::checkout::{Checkouts, inside};
use crate::json::{is_set, items, put, text, text_or};
use crate::scan::{Entry, KUSTOMIZATIONS, Reader, Scan, Sign};
use crate::source_type::{Markers, SourceType};
use crate::{Options, fields, overlay, parameters, sources, waiting};

/// Returns the sources of an Application. `sources` has precedence.
pub(crate) fn sources(spec: &Value) -> &[Value] {
    if is_set(&spec["sources"]) { items(&spec["sources"]) } else { std::slice::from_ref(&spec["source"]) }
}

pub(crate) fn translate(application: &mut Application<'_>, checkouts: &Checkouts<'_>, options: &Options) {
    let object = application.object;
    let (spec, status) = (&object.spec, &object.status);
    fields::check(application, fields::APPLICATION, spec, "");
    let destination = text_or(&spec["destination"]["name"], text(&spec["destination"]["server"]));
    if !["", "in-cluster"].contains(&destination)
        && !destination.starts_with("https://kubernetes.default.svc")
    {
        destination.clone_into(&mut application.destination);
        application.target = options.target(destination);
    }
    let entry = |it: &Value| Entry::new(["group", "kind", "namespace", "name"].map(|key| text(&it[key])));
    application.entries = items(&status["resources"]).iter().map(entry).collect();
    settings(application);
    waiting::argo(application);
    let mut own = sources(spec)
        .iter()
        .enumerate()
        .filter(|(_, it)| it["ref"].is_null() || is_set(&it["path"]) || is_set(&it["chart"]));
    let (Some((at, source)), None) = (own.next(), own.next()) else {
        return application
            .set_aside("It does not have exactly one source of objects. Write one Release for each");
    };
    if is_set(&source["helm"]) {
        // Also for a draft whose folder is not found.
        application.helm("releaseName", text_or(&source["helm"]["releaseName"], &object.name));
    }
    if is_set(&source["chart"]) || text(&source["repoURL"]).starts_with("oci://") && is_set(&source["helm"]) {
        let url = text(&source["repoURL"]);
        let url = if url.contains("://") { url.to_owned() } else { format!("oci://{url}") };
        // An address with the scheme names the chart itself.
        let name = if text(&source["repoURL"]).starts_with("oci://") { "" } else { text(&source["chart"]) };
        application.content =
            Some(Content::Published(sources::published(&url, name, text_or(&source["targetRevision"], "*"))));
        application.registry = Some(sources::registry(&url));
        return chart(application, checkouts, source, None);
    }
    let Some(root) = root(application, checkouts, at) else { return };
    let Some(folder) = application.or_aside(checkouts.folder(&root, text(&source["path"]))) else { return };
    application.origin = Some(Origin { root: root.clone(), folder: folder.clone() });
    let markers = Markers {
        has_chart: checkouts.has(&folder, "Chart.yaml"),
        has_kustomization: KUSTOMIZATIONS.iter().any(|it| checkouts.has(&folder, it)),
    };
    let source_type = SourceType::of(object, at, source, markers);
    if let Some(why) = source_type.obstacle(markers) {
        application.set_aside(why);
    }
    let is_chart = source_type == SourceType::Helm;
    let scan = if is_chart {
        let scan = checkouts.scan(&root, &folder, Reader::Chart, &[]);
        chart(application, checkouts, source, Some((&root, &folder)));
        application.content = Some(Content::Chart(folder));
        scan
    } else {
        manifests(application, checkouts, source, (&root, &folder))
    };
    judge(application, &scan);
    if application.entries.is_empty() {
        application.entries = Rc::clone(&scan.entries);
    }
    application.scan = Some(scan);
}

/// Returns the checkout of the source with the index `at`.
fn root(application: &mut Application<'_>, checkouts: &Checkouts<'_>, at: usize) -> Option<PathBuf> {
    let object = application.object;
    let (source, sync) = (&sources(&object.spec)[at], &object.status["sync"]);
    let running = text_or(&sync["revisions"][at], text(&sync["revision"]));
    let root =
        checkouts.root(application, text(&source["repoURL"]), text(&source["targetRevision"]), running)?;
    if !is_set(&object.spec["sources"]) {
        application.fetched = Some(Fetched {
            object,
            field: ".status.sync.revision",
            commit: running.to_owned(),
            root: root.clone(),
        });
    }
    Some(root)
}

fn judge(application: &mut Application<'_>, scan: &Scan) {
    if scan.has(Sign::ArgoProgram) {
        application.set_aside(
            "Its folder has Jsonnet or an .argocd-source file, which nothing reads here. Commit the result",
        );
    }
    if scan.has(Sign::Nameless) {
        application.set_aside("An object has generateName, so Helm could not track it. Give it a name");
    }
    if scan.has(Sign::ArgoWave) {
        application.note("Sync waves have no effect: Helm applies all objects at once");
    }
}

/// Returns the settings of automatic syncs, if they are on.
pub(crate) fn automated(spec: &Value) -> Option<&Value> {
    Some(&spec["syncPolicy"]["automated"]).filter(|it| it.is_object() && it["enabled"] != false)
}

fn settings(application: &mut Application<'_>) {
    let object = application.object;
    let (spec, policy) = (&object.spec, &object.spec["syncPolicy"]);
    let namespace = text_or(&spec["destination"]["namespace"], "default");
    application.spec["targetNamespace"] = json!(namespace);
    application.helm("storageNamespace", namespace);
    application.helm("takeOwnership", true);
    let automated = automated(spec);
    let mut prunes = automated.is_some_and(|it| it["prune"] == true);
    match (automated, text(&object.status["sync"]["status"])) {
        (None, "OutOfSync") => application
            .set_aside("It is out of sync, and the Release would apply the pending changes. Sync it first"),
        (None, "Unknown") => application.set_aside(
            "Argo CD cannot compare it, so the Release may apply pending changes. Repair and sync it first",
        ),
        (None, _) => application
            .release_notes
            .push("It was synced by hand. The Release delivers each change that you apply"),
        (Some(_), "OutOfSync") => {
            let what =
                "It is out of sync. The Release undoes the changes on the cluster, which may restart Pods";
            application.doubts.insert(what.to_owned());
        }
        (Some(_), "Unknown") => {
            let what = "Argo CD cannot compare it, so the cluster may run something older than the Release";
            application.doubts.insert(what.to_owned());
        }
        (Some(_), _) => {}
    }
    for option in items(&policy["syncOptions"]).iter().map(text) {
        match option.split_once('=').unwrap_or((option, "")) {
            ("CreateNamespace", "true") => {
                application.helm("namespaceLabels", policy["managedNamespaceMetadata"]["labels"].clone());
            }
            ("Prune", "false" | "confirm") => prunes = false,
            ("Replace" | "Force", "true") => {
                application.note(format!("{option}: A change of an immutable field fails"));
            }
            ("RespectIgnoreDifferences", "true") => {
                application.note(format!("{option}: An upgrade may set the ignored fields again"));
            }
            (
                "CreateNamespace"
                | "Prune"
                | "Delete"
                | "Replace"
                | "Force"
                | "RespectIgnoreDifferences"
                | "Validate"
                | "ServerSideApply"
                | "ClientSideApplyMigration"
                | "ApplyOutOfSyncOnly"
                | "PruneLast"
                | "PrunePropagationPolicy"
                | "SkipDryRunOnMissingResource"
                | "FailOnSharedResource",
                _,
            ) => {}
            _ => application
                .set_aside(format!("The sync option {option} is unknown. Find out whether it matters")),
        }
    }
    if !prunes {
        application.helm("keep", ["*"]);
    }
    let rule = |it: &Value| {
        let mut target = json!({});
        for key in ["group", "kind", "name", "namespace"] {
            put(&mut target, key, text(&it[key]).replace('*', ".*"));
        }
        json!({ "paths": it["jsonPointers"], "target": target })
    };
    let rules = items(&spec["ignoreDifferences"]).iter().filter(|it| is_set(&it["jsonPointers"])).map(rule);
    let heals = automated.is_some_and(|it| it["selfHeal"] == true);
    let mut drift = json!({ "mode": if heals { "enabled" } else { "disabled" } });
    put(&mut drift, "ignore", rules.collect::<Vec<_>>());
    application.helm("driftDetection", drift);
}

/// Translates `source.helm`. `place` is the root and the folder of a chart in git.
fn chart(
    application: &mut Application<'_>,
    checkouts: &Checkouts<'_>,
    source: &Value,
    place: Option<(&Path, &Path)>,
) {
    let (helm, object) = (&source["helm"], application.object);
    let name = text_or(&helm["releaseName"], &object.name);
    if name.len() > 53 {
        application.set_aside("Its name is too long for a Helm release. Set a shorter one, and keep the names of the objects in the values");
    }
    application.helm("releaseName", name);
    application.helm("crds", if helm["skipCrds"] == true { "Skip" } else { "CreateReplace" });
    if helm["skipSchemaValidation"] == true {
        application.helm("disableSchemaValidation", true);
    }
    if is_set(&helm["namespace"]) && helm["namespace"] != application.spec["targetNamespace"] {
        application.set_aside(
            "spec.source.helm.namespace differs from its destination. A Release has one namespace for both",
        );
    }
    let is_optional = helm["ignoreMissingValueFiles"] == true;
    for file in items(&helm["valueFiles"]).iter().map(text) {
        match values_file(application, checkouts, file, place) {
            Some(path) if checkouts.disk.text(&path).is_some() => application.values_files.push(path),
            Some(it) => checkouts.lacks(application, &it, &format!("values file {file}"), is_optional),
            None => {}
        }
    }
    if helm["valuesObject"].is_object() {
        application.values = helm["valuesObject"].clone();
    } else {
        match documents(text(&helm["values"])).as_deref() {
            Ok([] | [Value::Null]) => {}
            Ok([values @ Value::Object(_)]) => application.values = values.clone(),
            _ => {
                application.set_aside("spec.source.helm.values is not one map in YAML. Write it as `values`");
            }
        }
    }
    // Helm reads all of `--set` before `--set-string`.
    let mut all: Vec<_> = items(&helm["parameters"]).iter().collect();
    all.sort_by_key(|it| it["forceString"] == true);
    for parameter in all {
        let (name, value) = (text(&parameter["name"]), text(&parameter["value"]));
        // Helm would edit the list of a file in place, and Argo CD replaces variables.
        let is_exact = !(name.contains('[') && !application.values_files.is_empty() || value.contains('$'));
        if parameters::set(&mut application.values, name, value, parameter["forceString"] == true).is_none()
            || !is_exact
        {
            application.set_aside(format!("The parameter {name} has an index, a variable or an unusual name. Write its result in `values`"));
        }
    }
}

fn values_file(
    application: &mut Application<'_>,
    checkouts: &Checkouts<'_>,
    file: &str,
    place: Option<(&Path, &Path)>,
) -> Option<PathBuf> {
    let (first, rest) = file.split_once('/').unwrap_or_default();
    let is_named = |it: &Value| first.strip_prefix('$').is_some_and(|name| it["ref"] == name);
    let is_plain = |path: &str| !path.contains(['$', '*', '?', '[', ':']);
    match (sources(&application.object.spec).iter().position(is_named), place) {
        (Some(at), _) if is_plain(rest) => {
            let root = root(application, checkouts, at)?;
            application.or_aside(inside(&root, &root, rest))
        }
        (None, Some((root, folder))) if is_plain(file) => application.or_aside(inside(root, folder, file)),
        // After another file, the chart's own values would win over that one.
        (None, None) if file == "values.yaml" && application.values_files.is_empty() => None,
        _ => {
            let file = crate::checkout::without_login(file);
            application.set_aside(format!(
                "The values file {file} is no single file in git. Commit it, and list it in `valuesFiles`"
            ));
            None
        }
    }
}

fn manifests(
    application: &mut Application<'_>,
    checkouts: &Checkouts<'_>,
    source: &Value,
    (root, folder): (&Path, &Path),
) -> Rc<Scan> {
    let settings = &source["kustomize"];
    let components = overlay::components(application, checkouts, (root, folder), settings);
    let reader = Reader::Argo { recurses: source["directory"]["recurse"] == true };
    let scan = checkouts.scan(root, folder, reader, &components);
    let mut added = json!({});
    for key in ["namePrefix", "nameSuffix", "namespace", "patches", "commonAnnotations"] {
        put(&mut added, key, settings[key].clone());
    }
    if items(&settings["patches"]).iter().any(|it| is_set(&it["path"])) {
        application.set_aside("A patch names a file. Move that patch into the kustomization");
    }
    if is_set(&settings["commonLabels"]) {
        let mut labels = json!({ "pairs": settings["commonLabels"] });
        put(&mut labels, "includeSelectors", settings["labelWithoutSelector"] != true);
        put(&mut labels, "includeTemplates", settings["labelIncludeTemplates"] == true);
        added["labels"] = json!([labels]);
        if settings["commonLabels"].to_string().contains('$') {
            application.set_aside("A label in commonLabels has a variable. Write its result in the overlay");
        }
    }
    let count = |it: &Value| json!({ "name": it["name"], "count": it["count"].as_i64().or(text(&it["count"]).parse().ok()) });
    put(&mut added, "replicas", items(&settings["replicas"]).iter().map(count).collect::<Vec<_>>());
    put(
        &mut added,
        "images",
        items(&settings["images"]).iter().map(|it| image(text(it))).collect::<Vec<_>>(),
    );
    if added["images"].to_string().contains(['$', '*']) {
        application.set_aside("An image has a variable or a `*`. Write its result in the overlay");
    }
    application.spec["chart"]["variableSyntax"] = json!("Plain");
    overlay::set_content(application, folder, &scan, added, components, |_| false);
    scan
}

/// Translates `[OLD=]NAME[:TAG][@DIGEST]`.
pub(crate) fn image(text: &str) -> Value {
    let (old, new) = text.split_once('=').unwrap_or(("", text));
    let (rest, digest) = new.split_once('@').unwrap_or((new, ""));
    let (name, tag) = rest.rsplit_once(':').filter(|it| !it.1.contains('/')).unwrap_or((rest, ""));
    let mut image = json!({ "name": if old.is_empty() { name } else { old } });
    put(&mut image, "newName", (!old.is_empty() && old != name).then_some(name));
    put(&mut image, "newTag", tag);
    put(&mut image, "digest", digest);
    image
}
