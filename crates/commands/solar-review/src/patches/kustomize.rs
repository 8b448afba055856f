//! Applies the patches of a Release with kustomize, as Flux does.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use solar_api::HelmPatch;

use crate::objects::{Key, flatten};
use crate::program::{Failure, Workplace, parse};

/// Returns the objects after `patches`.
pub(crate) async fn apply(
    workplace: &Workplace,
    objects: Vec<Value>,
    patches: &[HelmPatch],
) -> Result<Vec<Value>, Failure> {
    if patches.is_empty() || objects.is_empty() {
        return Ok(objects);
    }
    // kustomize refuses two objects with one name, which hooks may have.
    let mut seen = BTreeSet::new();
    let (unique, repeated): (Vec<_>, Vec<_>) = objects.into_iter().partition(|it| seen.insert(Key::of(it)));
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": unique });
    workplace.write("objects.json", list.to_string().as_bytes())?;
    let kustomization = json!({ "resources": ["objects.json"], "patches": patches });
    workplace.write("kustomization.yaml", kustomization.to_string().as_bytes())?;
    let printed = match workplace.run("kustomize", &["build", "."]).await {
        Err(Failure::Missing(_)) => workplace.run("kubectl", &["kustomize", "."]).await,
        printed => printed,
    };
    let printed = printed.map_err(|failure| match failure {
        Failure::Missing(_) => {
            Failure::Missing("spec.helm.patches needs `kustomize` or `kubectl` on the PATH".to_owned())
        }
        Failure::Refused(why) => Failure::Unpatched(format!(
            "spec.helm.patches cannot be applied: {}",
            solar_build::without_quotes(&why)
        )),
        other @ (Failure::Unpatched(_) | Failure::Broken(_)) => other,
    })?;
    Ok([flatten(parse(&printed)?), repeated].concat())
}
