//! The objects of one cluster.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::application::Kind;
use crate::json::{group, items, text, text_or};

pub(crate) const HELM: &str = "helm.toolkit.fluxcd.io";
pub(crate) const KUSTOMIZE: &str = "kustomize.toolkit.fluxcd.io";
pub(crate) const SOURCE: &str = "source.toolkit.fluxcd.io";
pub(crate) const GENERATORS: &str = "source.extensions.fluxcd.io";
pub(crate) const ARGO: &str = "argoproj.io";

/// The API group, the kind and the resource of all that is read, in any version. Secrets are not among them.
pub const KINDS: [(&str, &str, &str); 12] = [
    (HELM, "HelmRelease", "helmreleases"),
    (KUSTOMIZE, "Kustomization", "kustomizations"),
    (SOURCE, "GitRepository", "gitrepositories"),
    (SOURCE, "OCIRepository", "ocirepositories"),
    (SOURCE, "HelmRepository", "helmrepositories"),
    (SOURCE, "HelmChart", "helmcharts"),
    (SOURCE, "Bucket", "buckets"),
    (GENERATORS, "ArtifactGenerator", "artifactgenerators"),
    ("image.toolkit.fluxcd.io", "ImageUpdateAutomation", "imageupdateautomations"),
    ("notification.toolkit.fluxcd.io", "Alert", "alerts"),
    (ARGO, "Application", "applications"),
    (ARGO, "ApplicationSet", "applicationsets"),
];

#[derive(Debug)]
pub(crate) struct Object {
    pub group: String,
    pub kind: String,
    pub namespace: String,
    pub name: String,
    pub metadata: Value,
    pub spec: Value,
    pub status: Value,
}

impl Object {
    pub fn title(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }

    /// Returns its kind, its namespace and its name.
    pub fn key(&self) -> [&str; 3] {
        [&self.kind, &self.namespace, &self.name]
    }

    /// Returns the [key](Self::key) that a reference in its spec names. `kind` stands for a missing one.
    pub fn referred<'a>(&'a self, it: &'a Value, kind: &'a str) -> [&'a str; 3] {
        [text_or(&it["kind"], kind), text_or(&it["namespace"], &self.namespace), text(&it["name"])]
    }

    /// Returns the name of its resource for kubectl.
    pub fn resource(&self) -> String {
        let resource = KINDS.iter().find(|it| it.1 == self.kind).map_or("", |it| it.2);
        format!("{resource}.{}", self.group)
    }

    pub fn label(&self, key: &str) -> &str {
        text(&self.metadata["labels"][key])
    }

    /// Returns the unique name of the Release that has delivered it.
    pub fn release(&self) -> Option<&str> {
        self.metadata["annotations"]["solar.opendefense.cloud/release"].as_str()
    }

    /// Returns whether the key of a label or an annotation starts with `prefix`.
    pub fn has_key(&self, prefix: &str) -> bool {
        let maps = ["labels", "annotations"].into_iter().filter_map(|it| self.metadata[it].as_object());
        maps.flatten().any(|(key, _)| key.starts_with(prefix))
    }
}

/// The objects of Flux and Argo CD on one cluster.
#[derive(Debug)]
pub struct Cluster {
    /// The context of kubectl that reaches it.
    pub(crate) name: String,
    /// The file with that context, unless kubectl finds it by itself.
    pub kubeconfig: Option<std::path::PathBuf>,
    /// By kind, namespace and name.
    objects: BTreeMap<[String; 3], Object>,
}

impl Cluster {
    /// Returns a cluster without objects. `name` is its context of kubectl.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), kubeconfig: None, objects: BTreeMap::new() }
    }

    /// Adds the saved output of `kubectl get -o yaml` or `-o json`, or a stream of manifests.
    ///
    /// # Errors
    /// If the text may be incomplete. The message quotes nothing of it.
    pub fn add_file(&mut self, content: &str) -> Result<(), String> {
        let cut_off = |sign: &str| format!("{sign}, so it may be cut off: save it again");
        let documents = solar_input::documents(content)
            .map_err(|error| cut_off(&format!("line {} is neither YAML nor JSON", error.line)))?;
        if documents.iter().all(Value::is_null) {
            return Err(cut_off("it is empty"));
        }
        if documents.iter().all(|it| it.is_null() || it["items"].as_array().is_some_and(Vec::is_empty)) {
            return Err(
                "its list is empty. kubectl also writes that if it lacks a permission: save it again. Only leave the file \
                 out if that cluster really has no applications, because the steps would not protect them"
                    .to_owned(),
            );
        }
        if !content.ends_with(['\n', '}']) && !is_closed(content, &documents) {
            return Err(cut_off("its last line has no end") + ", or add a newline if it is complete");
        }
        if let Some(sign) = documents.iter().rfind(|it| !it.is_null()).and_then(|it| open_end(content, it)) {
            return Err(cut_off(sign));
        }
        for mut document in documents.into_iter().filter(|it| !it.is_null()) {
            // kubectl prints the kind of a list after its items.
            let is_list = text(&document["kind"]).ends_with("List");
            match document.get_mut("items").map(Value::take) {
                Some(Value::Array(items)) if is_list => items.into_iter().try_for_each(|it| self.add(it))?,
                Some(_) => return Err(cut_off("a list lacks its kind")),
                None => self.add(document)?,
            }
        }
        Ok(())
    }

    /// Adds one object. One of another kind than [`KINDS`] is dropped.
    ///
    /// # Errors
    /// If it is incomplete, if it is there already, or if its name could not be passed to kubectl.
    pub fn add(&mut self, mut object: Value) -> Result<(), String> {
        let (group, kind) = (group(&object).to_owned(), text(&object["kind"]).to_owned());
        let name = text(&object["metadata"]["name"]).to_owned();
        if kind.is_empty() || name.is_empty() || text(&object["apiVersion"]).is_empty() {
            return Err("an object lacks its apiVersion, its kind or its name".to_owned());
        }
        if !KINDS.iter().any(|it| (it.0, it.1) == (&*group, &*kind)) {
            return Ok(());
        }
        let namespace = text_or(&object["metadata"]["namespace"], "default").to_owned();
        if [&name, &namespace].iter().any(|it| it.starts_with('-') || it.contains(char::is_control)) {
            return Err(format!("no {kind} can be named {namespace:?}/{name:?}"));
        }
        let [mut metadata, spec, mut status] = ["metadata", "spec", "status"].map(|it| object[it].take());
        if !spec.is_object() {
            return Err(format!("{kind} {namespace}/{name} has no spec"));
        }
        trim(&mut metadata, &mut status);
        self.insert(Object { group, kind, namespace, name, metadata, spec, status })
    }

    /// Adds the objects of `other`.
    ///
    /// # Errors
    /// If one is there already.
    pub fn append(&mut self, other: Self) -> Result<(), String> {
        other.objects.into_values().try_for_each(|it| self.insert(it))
    }

    fn insert(&mut self, object: Object) -> Result<(), String> {
        match self.objects.insert(object.key().map(str::to_owned), object) {
            Some(twin) => {
                Err(format!("{} is there twice: give each cluster a file of its own", twin.title()))
            }
            None => Ok(()),
        }
    }

    pub(crate) fn objects(&self) -> impl Iterator<Item = &Object> {
        self.objects.values()
    }

    pub(crate) fn get(&self, kind: &str, namespace: &str, name: &str) -> Option<&Object> {
        self.objects.get(&[kind, namespace, name].map(str::to_owned))
    }

    /// Returns the generator of the ExternalArtifact `name`, and its entry for it.
    pub(crate) fn generator(&self, namespace: &str, name: &str) -> Option<(&Object, &Value)> {
        let mut generators = self.objects().filter(|it| it.group == GENERATORS && it.namespace == namespace);
        generators
            .find_map(|it| Some((it, items(&it.spec["artifacts"]).iter().find(|it| it["name"] == name)?)))
    }

    /// Returns the namespace in which `connect` has put its objects, or will by default.
    pub(crate) fn flux_namespace(&self) -> &str {
        self.objects().find(|it| is_bootstrap(it)).map_or("flux-system", |it| &it.namespace)
    }
}

/// Returns whether `content` ends after the items of a list, so that no object can have lost its end.
fn is_closed(content: &str, documents: &[Value]) -> bool {
    let is_list = documents.last().is_some_and(|it| it["items"].is_array());
    let last_key = content.lines().rfind(|it| it.starts_with(|it: char| !it.is_whitespace() && it != '#'));
    let last_key = last_key.unwrap_or_default().trim_start_matches(['"', '\'']);
    let is_json = content.trim_start().starts_with('{');
    is_list && (is_json || ["apiVersion", "kind", "metadata"].iter().any(|it| last_key.starts_with(it)))
}

/// Returns the sign that a stream of manifests has lost the end of its `last` document. A list shows that by its kind.
fn open_end(content: &str, last: &Value) -> Option<&'static str> {
    let line = content.lines().map(str::trim).rfind(|it| !it.is_empty() && !it.starts_with('#'))?;
    let installs = Kind::of(group(last), text(&last["kind"])).is_some();
    if last.get("items").is_some() {
        None
    } else if [":", ": |", ": |-", ": >", ": >-"].iter().any(|it| line.ends_with(it)) {
        Some("its last key has no value")
    } else {
        // kubectl prints the status last.
        let lacks_status = installs && last["metadata"]["uid"].is_string() && last["status"].is_null();
        lacks_status.then_some("its last object has no status")
    }
}

/// Drops what no decision reads, which is most of an object.
fn trim(metadata: &mut Value, status: &mut Value) {
    const LAST_APPLIED: &str = "/annotations/kubectl.kubernetes.io~1last-applied-configuration";
    for path in ["/managedFields", LAST_APPLIED] {
        metadata.pointer_mut(path).map(Value::take);
    }
    for path in ["/sync/comparedTo", "/operationState/operation", "/operationState/syncResult/source"] {
        status.pointer_mut(path).map(Value::take);
    }
    if let Some(Value::Array(history)) = status.get_mut("history") {
        history.truncate(1);
    }
    if let Some(Value::Array(conditions)) = status.get_mut("conditions") {
        conditions.retain(|it| it["status"] != "True");
    }
}

/// Returns whether `object` is the HelmRelease that `connect` creates.
pub(crate) fn is_bootstrap(object: &Object) -> bool {
    object.name == "bootstrap"
        && object.spec["releaseName"] == "bootstrap"
        && object.spec["chartRef"]["name"] == "bootstrap"
}
