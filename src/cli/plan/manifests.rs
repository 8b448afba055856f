//! Reads manifests as kubectl does.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{fs, io};

use serde_json::{Value, json};
use solar_core::object::ObjectName;

use crate::cli::input::{documents, drop_nulls, text};

/// The kinds that users write, and that decide what a Target installs.
pub(super) const EDITABLE: [&str; 8] = [
    "ComponentVersion",
    "Profile",
    "ReferenceGrant",
    "Registry",
    "RegistryBinding",
    "Release",
    "ReleaseBinding",
    "Target",
];

/// The schema of each kind.
static SCHEMAS: LazyLock<BTreeMap<String, Value>> = LazyLock::new(|| {
    let crds = solar_api::crds().into_iter();
    crds.map(|crd| (crd.spec.names.kind, json!(crd.spec.versions)[0]["schema"]["openAPIV3Schema"].take()))
        .collect()
});

/// An object of a kind that matters for charts.
pub(super) struct Manifest {
    pub file: String,
    pub kind: &'static str,
    pub name: ObjectName,
    pub object: Value,
}

/// Returns the objects in `paths`. Those of other API groups are skipped.
pub(super) fn read(paths: &[PathBuf], is_recursive: bool, namespace: &str) -> Result<Vec<Manifest>, String> {
    let mut files = Vec::new();
    for path in paths {
        collect(path, is_recursive, &mut files)
            .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    }
    let (mut manifests, mut objects) = (Vec::new(), 0);
    for path in files {
        let file =
            if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() };
        let found = documents(&text(&path).map_err(|why| format!("{file}: {why}"))?).map_err(|error| {
            format!("{file}: line {} is neither YAML nor JSON: {}", error.line, error.message)
        })?;
        for object in found.into_iter().flat_map(items) {
            objects += 1;
            manifests.extend(manifest(&file, object, namespace).map_err(|why| format!("{file}: {why}"))?);
        }
    }
    if objects == 0 {
        return Err("the files contain no object; -R also reads the folders within a folder".to_owned());
    }
    if objects > manifests.len() {
        crate::cli::warn(&format!(
            "note: {} of {objects} objects are of other kinds, and are skipped",
            objects - manifests.len()
        ));
    }
    Ok(manifests)
}

fn collect(path: &Path, is_recursive: bool, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if !path.is_dir() {
        files.push(path.to_owned());
        return Ok(());
    }
    let mut entries = fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let path = entry.path();
        let is_manifest =
            path.extension().is_some_and(|it| ["yaml", "yml", "json"].iter().any(|known| it == *known));
        // Links to folders are not followed, because they may form a loop.
        let is_wanted =
            if entry.file_type()?.is_dir() { is_recursive } else { is_manifest && !path.is_dir() };
        if is_wanted {
            collect(&path, is_recursive, files)?;
        }
    }
    Ok(())
}

fn items(mut document: Value) -> Vec<Value> {
    let is_list = document["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
    match document.get_mut("items").filter(|_| is_list) {
        Some(Value::Array(found)) => std::mem::take(found).into_iter().flat_map(items).collect(),
        _ => vec![document],
    }
}

fn manifest(file: &str, mut object: Value, namespace: &str) -> Result<Option<Manifest>, String> {
    drop_nulls(&mut object);
    let (Some(api_version), Some(kind)) = (object["apiVersion"].as_str(), object["kind"].as_str()) else {
        return Err("a document has no apiVersion or no kind".to_owned());
    };
    let Some(version) = api_version.strip_prefix(solar_api::GROUP) else { return Ok(None) };
    if version.strip_prefix('/') != Some(solar_api::VERSION) {
        return Err(format!("the apiVersion {api_version} is unknown"));
    }
    let schema = SCHEMAS.get(kind).ok_or_else(|| format!("the kind {kind} is unknown"))?;
    let Some(kind) = EDITABLE.iter().find(|known| **known == kind) else { return Ok(None) };
    let metadata = &object["metadata"];
    let namespace = metadata["namespace"].as_str().filter(|it| !it.is_empty()).unwrap_or(namespace);
    let name = ObjectName::new(namespace, metadata["name"].as_str().unwrap_or_default());
    if !name.is_possible() {
        return Err(format!("no {kind} can be named `{name}`"));
    }
    if let Some(field) = unknown(&object["spec"], &schema["properties"]["spec"]) {
        return Err(format!("{kind} {name}: the field spec{field} is unknown"));
    }
    if let Some(sentence) = solar_api::malformed_text(kind, &object["spec"]) {
        return Err(format!("{kind} {name}: {sentence}"));
    }
    Ok(Some(Manifest { file: file.to_owned(), kind, name, object }))
}

/// Returns the path of a field that `schema` lacks. kubectl refuses such a manifest.
fn unknown(value: &Value, schema: &Value) -> Option<String> {
    let in_field = |(key, value): (&String, &Value)| match schema["properties"]
        .get(key)
        .or(schema.get("additionalProperties"))
    {
        Some(inner) => unknown(value, inner).map(|path| format!(".{key}{path}")),
        None => schema.get("properties").map(|_| format!(".{key}")),
    };
    let in_item = |(at, item)| unknown(item, &schema["items"]).map(|path| format!("[{at}]{path}"));
    match value {
        Value::Object(fields) => fields.iter().find_map(in_field),
        Value::Array(items) => items.iter().enumerate().find_map(in_item),
        _ => None,
    }
}
