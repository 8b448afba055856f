//! The example objects from `examples/`.

use std::collections::BTreeMap;
use std::fmt::Display;

use flate2::Compression;
use flate2::write::GzEncoder;
use kube::api::{DynamicObject, PostParams};
use kube::core::GroupVersionKind;
use kube::discovery::ApiResource;
use kube::{Client, Resource as _, ResourceExt as _};
use oci_registry::{Artifact, Credentials, Endpoint, OciError, RegistryClient};
use serde_json::json;
use solar_api::PackageRevisionResources;

/// The Release with `chart` and `targetSelector` that a new user sees first. [`push_chart`] pushes its chart.
const APPLICATION: (&str, &str) =
    ("examples/02-application.yaml", include_str!("../../../examples/02-application.yaml"));
/// The name of that Release, and of its chart.
const APPLICATION_NAME: &str = "guestbook";
/// The only version of that chart.
const CHART_VERSION: &str = "1.0.0";
/// The only template of that chart.
const TEMPLATE: &str = "\
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  message: {{ .Values.message | quote }}
";
/// The ReleaseBinding that loses against another one, which causes a warning.
const LOSING_BINDING: &str = "staging-web-stable";
/// A fleet with a catalog, in the order in which it is applied.
const FILES: [(&str, &str); 3] = [
    ("examples/01-platform.yaml", include_str!("../../../examples/01-platform.yaml")),
    ("examples/02-releases.yaml", include_str!("../../../examples/02-releases.yaml")),
    ("examples/03-targets.yaml", include_str!("../../../examples/03-targets.yaml")),
];
/// A ComponentVersion whose descriptor [`push_descriptor`] pushes.
const DESCRIPTORS: (&str, &str) =
    ("examples/04-descriptors.yaml", include_str!("../../../examples/04-descriptors.yaml"));
/// Two kpt packages: a new draft, and one with a pipeline.
const PACKAGES: (&str, &str) =
    ("examples/05-packages.yaml", include_str!("../../../examples/05-packages.yaml"));
/// A Registry with the component that [`super::component::push_example`] pushes, and a Release of it.
const DISCOVERY: (&str, &str) =
    ("examples/07-discovery.yaml", include_str!("../../../examples/07-discovery.yaml"));
/// A Registry and a RegistryBinding for the user's own charts.
const OWN_CHARTS: (&str, &str) =
    ("examples/08-own-charts.yaml", include_str!("../../../examples/08-own-charts.yaml"));
/// The repository of the descriptor in [`DESCRIPTORS`].
const DESCRIPTOR_REPOSITORY: &str = "demo/component-descriptors/example.com/described";
/// The registry's address in the files.
const WRITTEN_ADDRESS: &str = "127.0.0.1:5000";
/// User of the embedded registry.
pub(super) const REGISTRY_USER: &str = "solar";
/// Password of the embedded registry. It is not secret: the examples contain it.
pub(super) const REGISTRY_PASSWORD: &str = "solar-dev";

/// An object of the examples.
#[derive(Clone, Debug)]
pub struct Example {
    /// The object.
    pub object: DynamicObject,
    /// Its API resource.
    pub resource: ApiResource,
}

/// Returns the example objects for a registry at `registry_address`.
pub fn examples(registry_address: &str) -> Result<Vec<Example>, String> {
    read(&FILES, registry_address)
}

/// Returns the ComponentVersion whose descriptor [`push_descriptor`] pushes to `registry_address`, with its Component.
pub fn descriptor_examples(registry_address: &str) -> Result<Vec<Example>, String> {
    read(&[DESCRIPTORS], registry_address)
}

/// Returns the objects that `dev` applies, in order. [`LOSING_BINDING`] is left out.
pub(super) fn of_dev(registry_address: &str) -> Result<Vec<Example>, String> {
    let mut objects = examples(registry_address)?;
    objects.retain(|example| example.object.name_any() != LOSING_BINDING);
    objects.extend(read(&[DESCRIPTORS, DISCOVERY, OWN_CHARTS, APPLICATION], registry_address)?);
    objects.sort_by_key(|example| match &*example.resource.kind {
        "Namespace" | "Secret" | "Registry" => 0,
        // It takes longest, because its version is looked up and stored as a revision.
        "Release" if example.object.name_any() == APPLICATION_NAME => 1,
        // Targets come after their Releases, so that their first bootstrap chart is complete.
        "Target" => 3,
        _ => 2,
    });
    objects.extend(read(&[PACKAGES], registry_address)?);
    Ok(objects)
}

/// Returns the artifact that serves as component descriptor. The example contains its digest.
fn descriptor() -> Artifact {
    let title = ("org.opencontainers.image.title".to_owned(), "described".to_owned());
    Artifact::chart(&b"{}"[..], &b"component descriptor of example.com/described 1.0.0"[..], &[title].into())
}

/// Pushes the descriptor of [`descriptor_examples`] to the registry, with the credentials of the examples.
///
/// # Errors
/// If the registry refuses it.
pub async fn push_descriptor(registry: &RegistryClient, registry_address: &str) -> Result<(), OciError> {
    registry.push(&endpoint(registry_address), DESCRIPTOR_REPOSITORY, "1.0.0", &descriptor()).await.map(drop)
}

/// Pushes the chart of [`APPLICATION`] to the registry.
pub(super) async fn push_chart(registry: &RegistryClient, registry_address: &str) -> Result<(), String> {
    let metadata =
        json!({ "apiVersion": "v2", "name": APPLICATION_NAME, "version": CHART_VERSION }).to_string();
    let archive = pack(&metadata).map_err(|error| error.to_string())?;
    let artifact = Artifact::chart(metadata, archive, &BTreeMap::new());
    let repository = format!("charts/{APPLICATION_NAME}");
    let pushed = registry.push(&endpoint(registry_address), &repository, CHART_VERSION, &artifact).await;
    pushed.map(drop).map_err(|error| error.to_string())
}

/// Returns the archive of the chart whose Chart.yaml is `metadata`.
fn pack(metadata: &str) -> std::io::Result<Vec<u8>> {
    let files =
        [("Chart.yaml", metadata), ("values.yaml", "message: Hello\n"), ("templates/message.yaml", TEMPLATE)];
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (path, text) in files {
        let mut header = tar::Header::new_ustar();
        header.set_size(text.len() as u64);
        header.set_mode(0o644);
        archive.append_data(&mut header, format!("{APPLICATION_NAME}/{path}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()
}

pub(super) fn endpoint(registry_address: &str) -> Endpoint {
    let login =
        Credentials::Basic { username: REGISTRY_USER.to_owned(), password: REGISTRY_PASSWORD.to_owned() };
    Endpoint::anonymous(registry_address, true).with_credentials(login)
}

fn read(files: &[(&'static str, &str)], registry_address: &str) -> Result<Vec<Example>, String> {
    let mut found = Vec::new();
    for (file, text) in files {
        let invalid = |error: &dyn Display| format!("cannot apply the examples: {file}: {error}");
        let text = text.replace(WRITTEN_ADDRESS, registry_address);
        let objects: Vec<serde_json::Value> =
            serde_saphyr::from_multiple(&text).map_err(|error| invalid(&error))?;
        for object in objects {
            let object: DynamicObject = serde_json::from_value(object).map_err(|error| invalid(&error))?;
            let types = object.types.clone().unwrap_or_default();
            let gvk = GroupVersionKind::try_from(&types).map_err(|error| invalid(&error))?;
            let resource = if gvk.kind == PackageRevisionResources::kind(&()) {
                // Its plural cannot be guessed from the kind.
                ApiResource::erase::<PackageRevisionResources>(&())
            } else {
                ApiResource::from_gvk(&gvk)
            };
            found.push(Example { object, resource });
        }
    }
    Ok(found)
}

/// Creates the missing objects. Returns their number.
pub(super) async fn apply(client: &Client, examples: &[Example]) -> Result<usize, String> {
    let mut created = 0;
    for Example { object, resource } in examples {
        let api = solar_fleet::dynamic_api(client.clone(), object.metadata.namespace.as_deref(), resource);
        match api.create(&PostParams::default(), object).await {
            Ok(_) => created += 1,
            // An earlier run was killed before it had applied all of them.
            Err(kube::Error::Api(status)) if status.is_already_exists() => {}
            Err(error) => {
                let (kind, name) = (&resource.kind, object.name_any());
                return Err(format!("cannot apply the examples: {kind} {name}: {error}"));
            }
        }
    }
    Ok(created)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_descriptor_has_the_digest_that_its_version_names() {
        let examples = descriptor_examples("127.0.0.1:5000").unwrap();
        let version = examples.iter().find(|example| example.resource.kind == "ComponentVersion").unwrap();
        assert_eq!(version.object.data["spec"]["digest"], descriptor().digest().as_str());
    }
}
