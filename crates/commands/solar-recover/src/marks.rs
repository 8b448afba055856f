//! Lets the RenderArtifacts of a namespace delete their tags again, once this management cluster has taken it back.

use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;
use solar_api::RenderArtifact;
use solar_api::names::REPLACED_ANNOTATION;
use solar_fleet::{Problem, Source};

use crate::AT_ONCE;

/// A new artifact copies the mark from the others, so one round may not be enough.
const ROUNDS: usize = 10;
const KIND: &str = "RenderArtifact";

/// Removes the mark from all RenderArtifacts in `namespace`.
pub async fn remove(client: &Client, namespace: &str) -> Result<(), String> {
    let api = Api::<RenderArtifact>::namespaced(client.clone(), namespace);
    let patch = Patch::Merge(json!({ "metadata": { "annotations": { REPLACED_ANNOTATION: null } } }));
    let unmark = async |name: Arc<str>| match api
        .patch_metadata(&name, &PatchParams::default(), &patch)
        .await
        .map_err(Problem::from)
    {
        Ok(_) | Err(Problem::NotFound) => Ok(()),
        Err(problem) => Err(format!("cannot change RenderArtifact {name}: {problem}")),
    };
    for _ in 0..ROUNDS {
        let names = marked(client, namespace).await?;
        if names.is_empty() {
            return Ok(());
        }
        stream::iter(names).map(&unmark).buffer_unordered(AT_ONCE).try_collect::<()>().await?;
    }
    Err("the controller marks its RenderArtifacts again: stop the other management cluster".to_owned())
}

async fn marked(client: &Client, namespace: &str) -> Result<Vec<Arc<str>>, String> {
    let source = Source::new(client.clone(), Some(namespace));
    source.list(&[KIND], |_, _| ()).await;
    let snapshot = source.into_snapshot();
    if let Some(Err(gap)) = snapshot.listing(KIND) {
        return Err(format!("cannot list RenderArtifacts: {}", gap.describe(KIND)));
    }
    let found = snapshot.cache.render_artifacts.iter().filter(|it| it.mark.is_some());
    let mut names: Vec<_> = found.map(|it| it.meta.name.name.clone()).collect();
    names.sort();
    Ok(names)
}
