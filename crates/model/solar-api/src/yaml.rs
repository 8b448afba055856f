//! Writes the CustomResourceDefinitions as files.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::ResourceExt as _;
use serde_saphyr::SerializeError;

/// Returns the file name and YAML text of each definition, sorted by name. The folder `crds/` contains these files.
///
/// # Errors
/// If a definition cannot be written as YAML.
pub fn crd_files() -> Result<Vec<(String, String)>, SerializeError> {
    files(crate::crds())
}

/// File name and YAML text of each definition for packages, sorted by name: what `crds/packages/` holds.
///
/// # Errors
/// If a definition cannot be written as YAML.
pub fn package_crd_files() -> Result<Vec<(String, String)>, SerializeError> {
    files(crate::package_crds())
}

fn files(crds: Vec<CustomResourceDefinition>) -> Result<Vec<(String, String)>, SerializeError> {
    let files = crds.into_iter().map(|crd| {
        let name = format!("{}.yaml", crd.name_any());
        Ok((name, serde_saphyr::to_string(&crd)?))
    });
    files.collect()
}
