//! Lets the RenderArtifacts of a namespace delete their tags again, once this management cluster has taken it back.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use solar_api::RenderArtifact;
use solar_api::names::REPLACED_ANNOTATION;
use solar_fleet::Problem;

use crate::AT_ONCE;

/// A new artifact copies the mark from the others, so one round may not be enough.
const ROUNDS: usize = 10;
const PAGE: u32 = 500;

/// Removes the mark from all RenderArtifacts in `namespace`.
pub async fn remove(client: &Client, namespace: &str) -> Result<(), String> {
    let api = Api::<RenderArtifact>::namespaced(client.clone(), namespace);
    let patch = Patch::Merge(json!({ "metadata": { "annotations": { REPLACED_ANNOTATION: null } } }));
    let unmark = async |name: String| match api
        .patch_metadata(&name, &PatchParams::default(), &patch)
        .await
        .map_err(Problem::from)
    {
        Ok(_) | Err(Problem::NotFound) => Ok(()),
        Err(problem) => Err(format!("cannot change RenderArtifact {name}: {problem}")),
    };
    for _ in 0..ROUNDS {
        let names = marked(&api).await.map_err(|it| format!("cannot list RenderArtifacts: {it}"))?;
        if names.is_empty() {
            return Ok(());
        }
        stream::iter(names).map(&unmark).buffer_unordered(AT_ONCE).try_collect::<()>().await?;
    }
    Err("the controller marks its RenderArtifacts again: stop the other management cluster".to_owned())
}

async fn marked(api: &Api<RenderArtifact>) -> Result<Vec<String>, Problem> {
    let (mut names, mut params) = (Vec::new(), ListParams::default().limit(PAGE));
    loop {
        let page = api.list_metadata(&params).await?;
        let found = page.iter().filter(|it| it.annotations().contains_key(REPLACED_ANNOTATION));
        names.extend(found.map(kube::ResourceExt::name_any));
        let Some(token) = page.metadata.continue_.filter(|it| !it.is_empty()) else { return Ok(names) };
        params = params.continue_token(&token);
    }
}
