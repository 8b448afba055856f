//! Describes what Flux or Argo CD applies. It reads the live object, and not its translation, which is to be proved.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};
use solar_core::charts::values::merge;
use solar_input::documents;
use solar_review::Side;
use solar_review::moving_in::{Call, Former, Replacement, Version};

use super::substitution::{Variables, substitute};
use crate::application::{Application, Content, Kind, Origin};
use crate::checkout::{inside, relative};
use crate::json::{is_set, items, put, text, text_or};
use crate::scan::{Scan, Sign};
use crate::{Disk, argo, overlay};

/// It stands for the commit or the generation that Flux adds to the version of a chart from git.
const SUFFIX: &str = "ba9876543210";

/// The folders to run kustomize on, each with the kustomization as the old tool has edited it.
#[derive(Default)]
pub(super) struct Kustomizations {
    pub all: Vec<(PathBuf, Value)>,
    positions: BTreeMap<(PathBuf, String), usize>,
}

impl Kustomizations {
    fn position(&mut self, folder: &Path, kustomization: Value) -> usize {
        *self.positions.entry((folder.to_owned(), kustomization.to_string())).or_insert_with(|| {
            self.all.push((folder.to_owned(), kustomization));
            self.all.len() - 1
        })
    }
}

#[derive(Debug)]
enum Source {
    Chart(Call),
    /// The texts of plain manifests.
    Files(Vec<String>),
    /// The position among the [`Kustomizations`], and the variables if Flux replaces any.
    Kustomized(usize, Option<Variables>),
}

/// The old side of an application.
#[derive(Debug)]
pub(super) struct Old {
    source: Source,
    namespace: String,
    metadata: Value,
    dispensable: BTreeSet<[String; 2]>,
    apis: BTreeSet<String>,
}

impl Old {
    /// Pairs it with its `new` side. `kustomized` has the output for each of the [`Kustomizations`].
    pub fn against(&self, new: Side, kustomized: &[Result<String, String>]) -> Result<Replacement, String> {
        // The message of the parser could quote a Secret.
        let parse = |text: &str| documents(text).map_err(|_| "its objects cannot be parsed".to_owned());
        let old = match &self.source {
            Source::Chart(call) => Former::Chart(call.clone()),
            Source::Files(texts) => {
                Former::Documents(texts.iter().map(|it| parse(it)).collect::<Result<Vec<_>, _>>()?.concat())
            }
            Source::Kustomized(at, variables) => {
                let printed = kustomized[*at].as_ref().map_err(String::clone)?;
                let replaced = variables.as_ref().map(|it| substitute(printed, it)).transpose()?;
                Former::Documents(parse(replaced.as_ref().unwrap_or(printed))?)
            }
        };
        Ok(Replacement {
            old,
            namespace: self.namespace.clone(),
            metadata: self.metadata.clone(),
            dispensable: self.dispensable.clone(),
            apis: self.apis.iter().cloned().collect(),
            new,
        })
    }
}

/// Returns the old side of `application`, or why it is not known.
pub(super) fn of(
    application: &Application<'_>,
    disk: &dyn Disk,
    kustomizations: &mut Kustomizations,
) -> Result<Old, String> {
    let (object, spec) = (application.object, &application.object.spec);
    let is_chart = matches!(application.content, Some(Content::Published(_) | Content::Chart(_)));
    let folder =
        application.origin.as_ref().zip(application.scan.as_deref()).ok_or("its folder was not read");
    let (source, namespace) = match application.kind {
        Kind::HelmRelease => (Source::Chart(helm_release(application, disk)), &spec["targetNamespace"]),
        Kind::Kustomization => {
            (kustomization(spec, folder?, disk, kustomizations)?, &spec["targetNamespace"])
        }
        _ if is_chart => (Source::Chart(argo_chart(application, disk)), &spec["destination"]["namespace"]),
        _ => (argo_folder(spec, folder?, disk, kustomizations), &spec["destination"]["namespace"]),
    };
    let fallback = if application.kind == Kind::Application { "default" } else { &object.namespace };
    let plumbing =
        application.entries.iter().filter(|it| it.is_plumbing() && application.kind == Kind::Kustomization);
    Ok(Old {
        source,
        namespace: text_or(namespace, fallback).to_owned(),
        metadata: spec["commonMetadata"].clone(),
        dispensable: plumbing.map(|it| [it.group.clone(), it.kind.clone()]).collect(),
        apis: if is_chart { apis(&object.status) } else { BTreeSet::new() },
    })
}

/// Returns the APIs of the objects that run. Many charts only render an object if the cluster has its kind.
fn apis(status: &Value) -> BTreeSet<String> {
    let of_argo =
        items(&status["resources"]).iter().map(|it| ["group", "version", "kind"].map(|key| text(&it[key])));
    let of_flux = items(&status["inventory"]["entries"]).iter().filter_map(|it| {
        let mut parts = text(&it["id"]).rsplit('_');
        let (kind, group) = (parts.next()?, parts.next()?);
        Some([group, text(&it["v"]), kind])
    });
    let is_word =
        |it: &&str| !it.is_empty() && it.chars().all(|it| it.is_ascii_alphanumeric() || ".-".contains(it));
    let added = of_argo.chain(of_flux).filter(|it| it[0].contains('.') && it.iter().all(is_word));
    added.flat_map(|it| [it[..2].join("/"), it.join("/")]).collect()
}

/// Returns the version in the Chart.yaml of `folder`.
fn written_version(folder: &Path, disk: &dyn Disk) -> String {
    let chart = disk
        .text(&folder.join("Chart.yaml"))
        .and_then(|it| documents(&it).ok()?.into_iter().find(Value::is_object));
    let version = chart.unwrap_or_default()["version"].clone();
    version.as_str().map_or_else(|| version.to_string(), str::to_owned)
}

fn helm_release(application: &Application<'_>, disk: &dyn Disk) -> Call {
    let (object, spec) = (application.object, &application.object.spec);
    let [kind, namespace, name] = object.referred(&spec["chartRef"], "");
    let chart = application.home.get(kind, namespace, name).map_or(&spec["chart"]["spec"], |it| &it.spec);
    let (version, defaults) = match &application.origin {
        None if kind == "OCIRepository" => (Version::WithDigest, None),
        None => (Version::AsPackaged, None),
        Some(Origin { root, folder }) => {
            let (version, defaults) = (written_version(folder, disk), merged_files(root, chart, disk));
            let has_suffix = defaults.is_some() || chart["reconcileStrategy"] == "Revision";
            let plain = version.split('+').next().unwrap_or_default();
            (Version::Given(if has_suffix { format!("{plain}+{SUFFIX}") } else { version }), defaults)
        }
    };
    let patches = items(&spec["postRenderers"]).iter().flat_map(|it| overlay::flux_patches(&it["kustomize"]));
    Call {
        release_name: text_or(
            &object.status["history"][0]["name"],
            text(&application.spec["helm"]["releaseName"]),
        )
        .to_owned(),
        version,
        defaults,
        values: spec["values"].is_object().then(|| spec["values"].to_string()).into_iter().collect(),
        parameters: Vec::new(),
        patches: patches.filter_map(|it| serde_json::from_value(it).ok()).collect(),
        is_upgraded: true,
    }
}

/// Returns what Flux writes into the values.yaml of a chart from git, if its HelmChart has values files.
fn merged_files(root: &Path, chart: &Value, disk: &dyn Disk) -> Option<String> {
    let names =
        [&chart["valuesFile"]].into_iter().chain(items(&chart["valuesFiles"])).filter(|it| is_set(it));
    let mut merged = None;
    for content in names.filter_map(|it| disk.text(&inside(root, root, text(it)).ok()?)) {
        let values = merged.get_or_insert_with(Map::new);
        documents(&content).iter().flatten().filter_map(Value::as_object).for_each(|it| merge(values, it));
    }
    merged.map(|it| Value::from(it).to_string())
}

/// Returns the source of an Application that has its objects.
pub(super) fn own_source(spec: &Value) -> &Value {
    let is_own = |it: &&Value| it["ref"].is_null() || is_set(&it["path"]) || is_set(&it["chart"]);
    argo::sources(spec).iter().find(is_own).unwrap_or(&Value::Null)
}

fn argo_chart(application: &Application<'_>, disk: &dyn Disk) -> Call {
    let helm = &own_source(&application.object.spec)["helm"];
    let object = &helm["valuesObject"];
    let inline = if object.is_object() { object.to_string() } else { text(&helm["values"]).to_owned() };
    let parameter = |it: &Value| {
        let (flag, value) =
            (if it["forceString"] == true { "--set-string" } else { "--set" }, text(&it["value"]));
        // Argo CD escapes each comma, except in a list.
        let is_list = value.starts_with('{') && value.ends_with('}');
        let value = if is_list { value.to_owned() } else { value.replace(r"\,", ",").replace(',', r"\,") };
        [flag.to_owned(), text(&it["name"]).to_owned(), value]
    };
    let version = application.origin.as_ref().map(|it| Version::Given(written_version(&it.folder, disk)));
    Call {
        release_name: text_or(&helm["releaseName"], &application.object.name).to_owned(),
        version: version.unwrap_or(Version::AsPackaged),
        defaults: None,
        values: application.values_files.iter().filter_map(|it| disk.text(it)).chain([inline]).collect(),
        parameters: items(&helm["parameters"]).iter().map(parameter).collect(),
        patches: Vec::new(),
        is_upgraded: false,
    }
}

/// Returns the kustomization of a folder with the `settings` that both tools write into it in the same way.
fn edited((Origin { root, folder }, scan): (&Origin, &Scan), settings: &Value, disk: &dyn Disk) -> Value {
    let mut own = scan.kustomization.clone();
    if own.is_null() {
        own = json!({ "resources": scan.resources.iter().map(|it| relative(folder, &it.0)).collect::<Vec<_>>() });
    }
    for key in ["namePrefix", "nameSuffix", "buildMetadata"] {
        put(&mut own, key, settings[key].clone());
    }
    let components =
        items(&settings["components"]).iter().filter_map(|it| inside(root, folder, text(it)).ok());
    append(
        &mut own,
        "components",
        components.filter(|it| disk.list(it).is_some()).map(|it| json!(relative(folder, &it))),
    );
    append(&mut own, "patches", overlay::flux_patches(settings));
    own
}

fn append(kustomization: &mut Value, key: &str, more: impl IntoIterator<Item = Value>) {
    let all: Vec<_> = items(&kustomization[key]).iter().cloned().chain(more).collect();
    put(kustomization, key, all);
}

/// Adds `entries` to the list `key`. Each replaces the entry with its name.
fn set_by_name(kustomization: &mut Value, key: &str, entries: impl IntoIterator<Item = Value>) {
    let mut all = items(&kustomization[key]).to_vec();
    for entry in entries {
        match all.iter_mut().find(|it| it["name"] == entry["name"]) {
            Some(known) => *known = entry,
            None => all.push(entry),
        }
    }
    put(kustomization, key, all);
}

fn kustomization(
    spec: &Value,
    (origin, scan): (&Origin, &Scan),
    disk: &dyn Disk,
    kustomizations: &mut Kustomizations,
) -> Result<Source, String> {
    let post_build = &spec["postBuild"];
    if is_set(&post_build["substituteFrom"]) {
        return Err("the variables of `substituteFrom` are on the cluster".to_owned());
    }
    if scan.kustomization.is_null() && scan.has(Sign::SourceIgnore) {
        return Err("a .sourceignore decides which files Flux applies".to_owned());
    }
    let mut own = edited((origin, scan), spec, disk);
    put(&mut own, "namespace", spec["targetNamespace"].clone());
    set_by_name(&mut own, "images", items(&spec["images"]).iter().cloned());
    let variables = post_build["substitute"].as_object().into_iter().flatten();
    let variables: Variables =
        variables.map(|(name, it)| (name.clone(), text(it).replace('\n', ""))).collect();
    let substitutes = !variables.is_empty() || post_build["substituteStrategy"] == "Always";
    Ok(Source::Kustomized(kustomizations.position(&origin.folder, own), substitutes.then_some(variables)))
}

fn argo_folder(
    spec: &Value,
    (origin, scan): (&Origin, &Scan),
    disk: &dyn Disk,
    kustomizations: &mut Kustomizations,
) -> Source {
    let settings = &own_source(spec)["kustomize"];
    if scan.kustomization.is_null() && !is_set(settings) {
        return Source::Files(scan.resources.iter().filter_map(|it| disk.text(&it.0)).collect());
    }
    let mut own = edited((origin, scan), settings, disk);
    put(&mut own, "namespace", settings["namespace"].clone());
    set_by_name(&mut own, "images", items(&settings["images"]).iter().map(|it| argo::image(text(it))));
    let count = |it: &Value| json!({ "name": it["name"], "count": it["count"].as_i64().or(text(&it["count"]).parse().ok()) });
    set_by_name(&mut own, "replicas", items(&settings["replicas"]).iter().map(count));
    for key in ["commonLabels", "commonAnnotations"].into_iter().filter(|it| is_set(&settings[it])) {
        if key == "commonLabels" && settings["labelWithoutSelector"] == true {
            let templates = settings["labelIncludeTemplates"] == true;
            append(&mut own, "labels", [json!({ "pairs": settings[key], "includeTemplates": templates })]);
        } else {
            let known = own[key].as_object().into_iter().chain(settings[key].as_object()).flatten();
            own[key] = known.map(|(name, it)| (name.clone(), it.clone())).collect::<Map<_, _>>().into();
        }
    }
    Source::Kustomized(kustomizations.position(&origin.folder, own), None)
}
