//! The steps on the API server.

use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Map, json};
use solar_api::Target;
use solar_api::names::{LOGIN_ANNOTATION, WRITER_ANNOTATION};
use solar_fleet::Problem;

use crate::facts::SeenTarget;

fn api(client: &Client, target: &SeenTarget) -> Api<Target> {
    Api::namespaced(client.clone(), &target.cached.meta.name.namespace)
}

/// Gives `target` a new `writer`, a `login`, or both.
pub async fn annotate(
    client: &Client,
    target: &SeenTarget,
    writer: Option<&str>,
    login: Option<&str>,
) -> Result<(), String> {
    let annotations = [(WRITER_ANNOTATION, writer), (LOGIN_ANNOTATION, login)].into_iter();
    let annotations: Map<_, _> =
        annotations.filter_map(|(name, value)| Some((name.to_owned(), value?.into()))).collect();
    let meta = &target.cached.meta;
    let patch = Patch::Merge(json!({ "metadata": { "uid": &*meta.uid, "annotations": annotations } }));
    let patched = api(client, target).patch(&meta.name.name, &PatchParams::default(), &patch).await;
    patched.map(drop).map_err(|error| format!("cannot annotate the Target: {}", Problem::from(error)))
}

/// Writes `version` to the status of `target`. Returns `false` if the Target has changed meanwhile.
pub async fn raise(client: &Client, target: &SeenTarget, version: i64) -> Result<bool, String> {
    let metadata = json!({ "resourceVersion": target.resource_version });
    let patch = Patch::Merge(json!({ "metadata": metadata, "status": { "bootstrapVersion": version } }));
    let name = &target.cached.meta.name.name;
    match api(client, target).patch_status(name, &PatchParams::default(), &patch).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
        Err(error) => Err(format!("cannot raise its bootstrap version: {}", Problem::from(error))),
    }
}
