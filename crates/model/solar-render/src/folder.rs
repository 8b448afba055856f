//! The charts of `solar-controller build`: those of manifests with their variants, and the version of any chart.
//!
//! The content of a chart decides its version. So other bytes for the same folder start a rollout of every such Release.

mod checksums;
mod flux_syntax;
mod secrets;

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use solar_api::JsonObject;
use solar_core::discovery;
use solar_core::naming::hash::sha256_hex;

pub use self::checksums::{CHECKSUM_ANNOTATION, add_checksums, remove_checksums};
pub use self::flux_syntax::is_substitution_disabled;
pub use self::secrets::{DECRYPTION_FLAG, encrypted_secret, mark_encrypted};
use crate::error::RenderError;
use crate::limits::MAX_RELEASE;
use crate::package::{self, CHART_YAML};
use crate::resources::{document, is_crd, protect};
use crate::values_json::to_json;
use crate::{chart, check, helm_storage};

const TEMPLATE: &str = include_str!("../templates/folder/resources.yaml");
const FLUX_TEMPLATE: &str = include_str!("../templates/folder/flux-syntax.yaml");
const TEMPLATE_PATH: &str = "templates/resources.yaml";
/// The file in a chart with the strings that have variables in the syntax of Flux.
const STRINGS: &str = "strings.json";
/// The subchart with the CRDs of a compacted chart.
const SUBCHART: &str = "folder-crds";
/// The folder in a chart with the objects of its variants.
const OBJECTS: &str = "objects/";
/// How many hexadecimal digits of the hash a version has.
const HASH_DIGITS: usize = 16;
const SMALLER: &str = "split it into several Releases, or leave files out";

/// The files of a chart, by their path.
pub type Files = BTreeMap<String, Vec<u8>>;

/// Objects, each with a name for errors.
pub type Resources = Vec<(String, JsonObject)>;

/// The objects of a folder.
#[derive(Clone, Debug)]
pub enum Content {
    /// All clusters get the same objects.
    Same(Resources),
    /// The value `variant` picks one of these by its name.
    Variants(BTreeMap<String, Resources>),
}

/// A packaged chart whose version names its content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Package {
    /// The name in Chart.yaml.
    pub name: String,
    /// The version in Chart.yaml.
    pub version: String,
    /// The archive.
    pub tgz: Vec<u8>,
    /// Chart.yaml as JSON.
    pub config: Vec<u8>,
    /// A warning, if only the manifest that Helm renders decides whether it can store the release.
    pub size_warning: Option<String>,
    /// Whether it has Secrets that Flux must decrypt.
    pub has_encrypted_secrets: bool,
}

/// One variant, as the chart has it.
struct Variant {
    crds: Files,
    objects: String,
}

impl Variant {
    /// Sorts the objects, so that their files and their order do not matter.
    /// With `strings`, they have variables in the syntax of Flux.
    fn of(resources: Resources, mut strings: Option<&mut JsonObject>) -> Result<Self, RenderError> {
        let (mut crds, mut objects) = (Files::new(), BTreeMap::new());
        for (name, mut resource) in resources {
            protect(&name, &mut resource)?;
            if is_crd(&resource) {
                resource.values_mut().for_each(limits_as_floats);
            } else if let Some(strings) = &mut strings {
                flux_syntax::extract(&mut resource, strings)
                    .map_err(|why| RenderError(format!("{name}: {why}")))?;
            }
            let text = document(&name, &resource)?;
            let metadata = |key: &str| {
                resource.get("metadata").and_then(|it| it[key].as_str()).unwrap_or_default().to_owned()
            };
            if is_crd(&resource) {
                check::subdomain(&format!("{name}: metadata.name"), &metadata("name"))?;
                crds.insert(format!("crds/{}.yaml", metadata("name")), text.into_bytes());
            } else {
                let [kind, version] =
                    ["kind", "apiVersion"].map(|key| resource.get(key).map(Value::to_string));
                objects.insert((kind, metadata("namespace"), metadata("name"), version), text);
            }
        }
        Ok(Self { crds, objects: objects.into_values().collect() })
    }
}

/// Turns the limits in a schema into floats where an integer would be refused. The API server stores them as floats anyway.
fn limits_as_floats(schema: &mut Value) {
    match schema {
        Value::Array(items) => items.iter_mut().for_each(limits_as_floats),
        Value::Object(fields) => {
            for (key, value) in fields {
                let size = value.as_i64().map(i64::unsigned_abs).or(value.as_u64()).unwrap_or_default();
                if size > 1 << f64::MANTISSA_DIGITS
                    && ["maximum", "minimum", "multipleOf"].contains(&key.as_str())
                {
                    *value = value.as_f64().into();
                }
                limits_as_floats(value);
            }
        }
        _ => {}
    }
}

/// Returns the files of the chart `name`. Its template replaces `${NAME}` for the keys of the value `variables`, and
/// fails if the objects use one of the `listed` variables that has no value.
///
/// Each object of a variant must have another kind, namespace or name than the others.
pub fn of_manifests(name: &str, content: Content, listed: &BTreeSet<String>) -> Result<Files, RenderError> {
    assemble(name, content, listed, None)
}

/// Like [`of_manifests`], with the variables of Flux's `postBuild`. Each needs a value or a default.
pub fn of_manifests_with_flux_syntax(name: &str, content: Content) -> Result<Files, RenderError> {
    assemble(name, content, &BTreeSet::new(), Some(JsonObject::new()))
}

fn assemble(
    name: &str,
    content: Content,
    listed: &BTreeSet<String>,
    mut strings: Option<JsonObject>,
) -> Result<Files, RenderError> {
    let (has_variants, variants) = match content {
        Content::Same(resources) => (false, BTreeMap::from([("default".to_owned(), resources)])),
        Content::Variants(variants) => (true, variants),
    };
    let (mut files, mut index, mut required) = (Files::new(), JsonObject::new(), BTreeSet::new());
    let mut first: Option<(String, Files)> = None;
    let has_secrets = variants.values().flatten().any(|(_, it)| secrets::is_marked(it));
    for (variant, resources) in variants {
        let Variant { crds, objects } = Variant::of(resources, strings.as_mut())?;
        let (first_name, first_crds) = first.get_or_insert_with(|| (variant.clone(), crds.clone()));
        let mut paths = crds.keys().chain(first_crds.keys());
        if let Some(path) = paths.find(|path| crds.get(*path) != first_crds.get(*path)) {
            let crd = path.trim_start_matches("crds/").trim_end_matches(".yaml");
            return Err(RenderError(format!(
                "the variants {first_name} and {variant} differ in the CRD {crd}, but Helm installs the same CRDs for all: \
                 move the CRDs to a Release of their own"
            )));
        }
        required.extend(listed.iter().filter(|name| objects.contains(&format!("${{{name}}}"))));
        // Equal variants share a file.
        let path = format!("{OBJECTS}{}.yaml", &sha256_hex(objects.as_bytes())[..HASH_DIGITS]);
        index.insert(variant, path.as_str().into());
        files.insert(path, objects.into_bytes());
    }
    files.extend(first.into_iter().flat_map(|(_, crds)| crds));
    let index = json!({ "hasVariants": has_variants, "variants": index, "variables": required });
    let metadata = json!({ "apiVersion": "v2", "name": name, "type": "application", "version": "1.0.0" });
    files.insert("folder.json".to_owned(), index.to_string().into_bytes());
    let template = if strings.is_some() { FLUX_TEMPLATE } else { TEMPLATE };
    files.insert(TEMPLATE_PATH.to_owned(), template.as_bytes().to_vec());
    if let Some(mut strings) = strings {
        strings.sort_keys();
        files.insert(STRINGS.to_owned(), Value::from(strings).to_string().into_bytes());
    }
    if has_secrets {
        secrets::wrap(&mut files);
    }
    files.insert(CHART_YAML.to_owned(), metadata.to_string().into_bytes());
    Ok(files)
}

/// Packages `files`, whose Chart.yaml has the fields `metadata`. The version gets the hash of both as its build metadata.
///
/// Equal input gives equal bytes on every machine.
pub fn package(metadata: JsonObject, mut files: Files) -> Result<Package, RenderError> {
    match package_unchanged(metadata.clone(), &mut files) {
        // Compacting a chart that fits would change its version.
        Err(_) if is_of_manifests(&files) => package_unchanged(metadata, &mut compacted(files)),
        result => result,
    }
}

fn is_of_manifests(files: &Files) -> bool {
    secrets::is_wrapped(files)
        || [TEMPLATE, FLUX_TEMPLATE, checksums::TEMPLATE].iter().any(|it| has_template(files, it))
}

fn has_template(files: &Files, template: &str) -> bool {
    files.get(TEMPLATE_PATH).is_some_and(|it| it == template.as_bytes())
}

/// Removes the indentation, and moves the CRDs to a subchart, whose files Helm does not store.
fn compacted(files: Files) -> Files {
    let mut compacted = Files::new();
    for (mut path, mut bytes) in files {
        if path.starts_with("crds/") || path.starts_with(OBJECTS) {
            let text = String::from_utf8_lossy(&bytes);
            let lines = text
                .lines()
                .flat_map(|it| [it.trim_start(), if ["---", "}"].contains(&it) { "\n" } else { "" }]);
            bytes = lines.collect::<String>().into_bytes();
        }
        if path.starts_with("crds/") {
            let metadata = format!("apiVersion: v2\nname: {SUBCHART}\nversion: 1.0.0\n");
            compacted.insert(format!("charts/{SUBCHART}/{CHART_YAML}"), metadata.into_bytes());
            path = format!("charts/{SUBCHART}/{path}");
        }
        compacted.insert(path, bytes);
    }
    compacted
}

fn package_unchanged(mut metadata: JsonObject, files: &mut Files) -> Result<Package, RenderError> {
    let text = |key: &str| metadata.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
    let (name, base) = (text("name"), text("version"));
    check::chart_name("the name in Chart.yaml", &name)?;
    let base = discovery::version(&base).ok_or_else(|| {
        RenderError(format!(
            "the version in Chart.yaml {base:?} is not a semantic version: use one like 1.2.3"
        ))
    })?;
    files.insert(CHART_YAML.to_owned(), to_json(&metadata, CHART_YAML)?.into_bytes());
    let version = discovery::content_version(&base, &hash(files));
    check::tag("the version", &version.replace('+', "_"))?;
    metadata.insert("version".to_owned(), version.as_str().into());
    files.insert(CHART_YAML.to_owned(), (to_json(&metadata, CHART_YAML)? + "\n").into_bytes());

    chart::check_sizes(files, SMALLER)?;
    let size_warning = check_storage(files)?;
    let tgz =
        package::pack(&name, files).map_err(|error| RenderError(format!("it cannot be packed: {error}")))?;
    let config = Value::from(metadata).to_string().into_bytes();
    let has_encrypted_secrets = secrets::is_wrapped(files);
    Ok(Package { name, version, tgz, config, size_warning, has_encrypted_secrets })
}

fn hash(files: &Files) -> String {
    let mut hasher = Sha256::new();
    for part in files.iter().flat_map(|(path, bytes)| [path.as_bytes(), bytes]) {
        hasher.update((part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    sha256_hex(&hasher.finalize())[..HASH_DIGITS].to_owned()
}

/// Refuses a chart that Helm cannot store, and returns a warning if that depends on what its templates print.
///
/// A release has the manifest, and the chart's own files in base64, which compresses worse than the archive. It lacks
/// the files of dependencies.
fn check_storage(files: &Files) -> Result<Option<String>, RenderError> {
    if files.values().map(Vec::len).sum::<usize>() < MAX_RELEASE / 3 {
        return Ok(None);
    }
    let own = files.iter().filter(|(path, _)| !path.starts_with("charts/"));
    let encoded: String = own.map(|(_, bytes)| BASE64_STANDARD.encode(bytes)).collect();
    let stored = helm_storage::compressed_size(encoded.as_bytes());
    if is_of_manifests(files) {
        let manifests = files.iter().filter(|(path, _)| path.starts_with(OBJECTS));
        let largest = manifests.map(|(_, text)| helm_storage::printed_size(text)).max().unwrap_or_default();
        let strings = files.get(STRINGS).map_or(0, |text| helm_storage::printed_size(text));
        return helm_storage::check_size(stored + largest + strings, SMALLER).map(|()| None);
    }
    helm_storage::check_size(stored, SMALLER)?;
    Ok((stored > MAX_RELEASE / 2).then(|| {
        format!(
            "its files take about {stored} of the {MAX_RELEASE} bytes in Helm's Secret, which must also hold the \
             compressed manifest"
        )
    }))
}
