//! Component descriptors of the schemas v2 and v3alpha1.

use std::collections::BTreeMap;

use allowance::Allowance;
use oci_names::{Digest, check_tag};
use serde_json::{Value, json};

use crate::{ImageReference, Invalid, archive, document_within, invalid, items, text};

/// The largest descriptor, packed and unpacked, in bytes.
pub const MAX_DESCRIPTOR: usize = 4 << 20;
/// Each marks a values template. Its value is the name of the chart's resource.
const VALUES_LABELS: [&str; 2] = ["ext.ocm.software/helm.values-for", "opendefense.cloud/helm/values-for"];

/// A version of a component.
#[derive(Clone, Debug, PartialEq)]
pub struct Descriptor {
    /// The name of the component.
    pub name: String,
    /// Its version.
    pub version: String,
    /// Its resources, in order.
    pub resources: Vec<Resource>,
    /// All fields, arranged as `component` in the schema v2. The provider is always an object.
    pub(crate) fields: Value,
    /// The pull Secrets for `pullSecretFor`, by the address of a registry with an optional path.
    pub(crate) pull_secrets: BTreeMap<String, String>,
}

/// A resource of a component.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// Its name, which several resources may share.
    pub name: String,
    /// Its version.
    pub version: String,
    /// Where its content is.
    pub access: Access,
    /// The digest of its manifest, if the descriptor states one.
    pub manifest_digest: Option<Digest>,
    is_chart: bool,
    /// The chart whose values template this is.
    values_for: Option<String>,
    /// The tag that a local artifact had before it was copied.
    former_tag: String,
}

/// Where the content of a resource is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// An artifact in some registry.
    Artifact(ImageReference),
    /// A manifest in the repository of the descriptor.
    Manifest(Digest),
    /// Blobs in the repository of the descriptor, which are joined.
    Blobs {
        /// Their digests.
        chunks: Vec<Digest>,
        /// Another address of the same content.
        global: Option<ImageReference>,
    },
    /// An access of this type, which is not read.
    Other(String),
}

impl Access {
    /// `host` is the registry of the descriptor.
    fn parse(access: &Value, host: &str) -> Result<Self, Invalid> {
        let kind = text(&access["type"]);
        match kind.split('/').next().unwrap_or_default().to_ascii_lowercase().as_str() {
            "ociartifact" | "ociregistry" | "ociimage" => {
                ImageReference::parse(&text(&access["imageReference"])).map(Self::Artifact)
            }
            "relativeocireference" => {
                ImageReference::parse(&format!("oci://{host}/{}", text(&access["reference"])))
                    .map(Self::Artifact)
            }
            "localblob" | "localociblob" => {
                let stated = [&access["localReference"], &access["digest"]].map(text).concat();
                let chunks = stated.split(',').map(|chunk| chunk.trim().replacen('.', ":", 1).parse());
                let Ok(chunks) = chunks.collect::<Result<Vec<Digest>, _>>() else {
                    return invalid("localReference is not a digest");
                };
                let global = ImageReference::parse(&text(&access["globalAccess"]["imageReference"])).ok();
                let kind = text(&access["mediaType"]);
                let is_manifest =
                    kind.ends_with("+json") && (kind.contains(".manifest.") || kind.contains(".index."));
                Ok(match (&*chunks, is_manifest) {
                    ([only], true) => Self::Manifest(only.clone()),
                    _ => Self::Blobs { chunks, global },
                })
            }
            _ => Ok(Self::Other(kind)),
        }
    }
}

impl Resource {
    fn parse(resource: &Value, host: &str) -> Result<Self, Invalid> {
        let name = text(&resource["name"]);
        if name.is_empty() {
            return invalid("a resource has no name");
        }
        let digest = &resource["digest"];
        let is_of_manifest = digest["normalisationAlgorithm"] == "ociArtifactDigest/v1";
        let label =
            items(&resource["labels"]).iter().find(|label| VALUES_LABELS.contains(&&*text(&label["name"])));
        let former = ImageReference::parse(&text(&resource["access"]["referenceName"]));
        Ok(Self {
            access: Access::parse(&resource["access"], host)
                .or_else(|why| invalid(format!("resource {name:?}: {why}")))?,
            version: text(&resource["version"]),
            manifest_digest: format!("sha256:{}", text(&digest["value"]))
                .parse()
                .ok()
                .filter(|_| is_of_manifest),
            is_chart: text(&resource["type"]).split('/').next() == Some("helmChart"),
            former_tag: former.unwrap_or_default().tag,
            values_for: label.map(|label| text(&label["value"])),
            name,
        })
    }

    /// Returns the address of the resource, if it is an OCI artifact. The descriptor is in `repository` on `host`.
    pub fn address(&self, host: &str, repository: &str) -> Option<ImageReference> {
        match &self.access {
            Access::Artifact(reference) => Some(reference.clone()),
            Access::Manifest(digest) => Some(ImageReference {
                host: host.to_owned(),
                repository: repository.to_owned(),
                digest: digest.to_string(),
                ..ImageReference::default()
            }),
            Access::Blobs { global, .. } => global.clone(),
            Access::Other(_) => None,
        }
    }

    /// Returns a tag for an artifact whose [address](Self::address) only has a digest. No registry knows that tag, so it
    /// only works in front of the digest.
    pub fn nominal_tag(&self) -> String {
        let mut tags = [self.former_tag.clone(), self.version.replace('+', "_")].into_iter();
        tags.find(|tag| check_tag(tag).is_ok()).unwrap_or_else(|| "latest".to_owned())
    }
}

impl Descriptor {
    /// Parses a layer: JSON, YAML, or a tar archive with one of them. The content decides, not the media type. `host` is
    /// the registry that has the layer.
    pub fn of_layer(layer: &[u8], host: &str) -> Result<Self, Invalid> {
        Self::of_layer_within(layer, host, &Allowance::default())
    }

    /// Like [`Self::of_layer`], within `allowance`.
    pub fn of_layer_within(layer: &[u8], host: &str, allowance: &Allowance) -> Result<Self, Invalid> {
        if !layer.starts_with(&[0x1f, 0x8b]) && layer.get(257..262) != Some(b"ustar") {
            return Self::parse(layer, host, allowance);
        }
        let files = archive::files(layer, MAX_DESCRIPTOR, allowance, |path| {
            path.trim_start_matches('/') == "component-descriptor.yaml"
        })?;
        files.first().map_or_else(
            || invalid("the layer has no component-descriptor.yaml"),
            |(_, it)| Self::parse(it, host, allowance),
        )
    }

    fn parse(bytes: &[u8], host: &str, allowance: &Allowance) -> Result<Self, Invalid> {
        let whole = document_within("the descriptor", bytes, allowance)?;
        let part = |fields: &Value| fields.as_object().cloned().unwrap_or_default();
        let mut fields = if whole["meta"]["schemaVersion"] == "v2" {
            part(&whole["component"])
        } else if text(&whole["apiVersion"]).ends_with("/v3alpha1") {
            let contexts = ("repositoryContexts".to_owned(), whole["repositoryContexts"].clone());
            part(&whole["metadata"]).into_iter().chain(part(&whole["spec"])).chain([contexts]).collect()
        } else {
            return invalid("the descriptor has neither the schema v2 nor v3alpha1");
        };
        if let Some(references) = fields.remove("componentReferences") {
            fields.insert("references".to_owned(), references);
        }
        let mut fields = Value::Object(fields);
        if let Some(provider) = fields["provider"].as_str() {
            // The schema v2 keeps a provider with labels as JSON in the string.
            let whole = Some(provider).filter(|it| it.starts_with('{'));
            allowance.take(whole.map_or(0, |it| crate::memory_for(it.as_bytes())))?;
            let whole = whole.and_then(|it| crate::document("the provider", it.as_bytes()).ok());
            fields["provider"] = whole.unwrap_or_else(|| json!({ "name": provider }));
        }
        let (name, version) = (text(&fields["name"]), text(&fields["version"]));
        if name.is_empty() || version.is_empty() {
            return invalid("the descriptor has no name or no version");
        }
        let resources = items(&fields["resources"]).iter().map(|resource| Resource::parse(resource, host));
        Ok(Self {
            name,
            version,
            resources: resources.collect::<Result<_, _>>()?,
            fields,
            pull_secrets: BTreeMap::new(),
        })
    }

    /// Sets what `pullSecretFor` returns in its values template: the names of Secrets, by `HOST` or `HOST/PATH`.
    pub fn with_pull_secrets(self, pull_secrets: BTreeMap<String, String>) -> Self {
        Self { pull_secrets, ..self }
    }

    /// Returns the only resource of the type `helmChart`.
    pub fn chart(&self) -> Result<&Resource, Invalid> {
        match *self.resources.iter().filter(|resource| resource.is_chart).collect::<Vec<_>>() {
            [only] => Ok(only),
            ref all => invalid(format!(
                "the component has {} resources of the type helmChart, and needs one",
                all.len()
            )),
        }
    }

    /// Returns the values template of `chart`.
    pub fn values_template(&self, chart: &Resource) -> Option<&Resource> {
        self.resources.iter().find(|resource| resource.values_for.as_ref() == Some(&chart.name))
    }

    /// Fails if the component has another values template than that of `chart`. It would have no effect.
    pub fn check_templates(&self, chart: &Resource) -> Result<(), Invalid> {
        let used = self.values_template(chart);
        for resource in &self.resources {
            let Some(wanted) = &resource.values_for else { continue };
            let name = &resource.name;
            match used {
                _ if *wanted != chart.name => {
                    return invalid(format!(
                        "the values template {name:?} is for {wanted:?}, but the chart is {:?}: correct its label",
                        chart.name
                    ));
                }
                Some(used) if used.access != resource.access => {
                    return invalid(format!(
                        "{:?} and {name:?} are both values templates of the chart: keep one",
                        used.name
                    ));
                }
                _ => {}
            }
        }
        Ok(())
    }
}
