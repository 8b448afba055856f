//! The condition `Rendered` of PackageRevisionResources.

use package_core::outcome;
use solar_api::{PackageRevisionResources, RenderStatus};
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::package_revision::CachedPackageContent;

use crate::actors::shared::app::App;
use crate::actors::shared::error::ReconcileError;
use crate::adapters::kubernetes::{ApiError, Expect, Problem};

/// Reports that exactly the files `content` are rendered, or failed because of `cause`. Returns `None` if the status
/// says so already.
pub async fn write_content_status(
    app: &App,
    name: &ObjectName,
    content: &PackageRevisionResources,
    results: Option<RenderStatus>,
    cause: Option<&str>,
) -> Result<Option<PackageRevisionResources>, ApiError> {
    let generation = content.metadata.generation.unwrap_or_default();
    let stored = content.status.clone().unwrap_or_default();
    let status = outcome::content_status(&stored, results, cause, generation, app.clock.wall());
    let uid = content.metadata.uid.as_deref().unwrap_or_default();
    let expect = Expect { uid, resource_version: content.metadata.resource_version.as_deref() };
    app.api.write_status(name, expect, &stored, &status).await
}

/// Writes the condition if the job could not do it, because it was killed or the API server did not answer.
///
/// If the files leave no room for the condition, only the PackageRevision reports the result.
pub async fn ensure_content_status(
    app: &App,
    name: &ObjectName,
    content: &CachedPackageContent,
    cause: Option<&str>,
) -> Result<(), ReconcileError> {
    let generation = content.meta.generation;
    let is_reported = |object: &PackageRevisionResources| {
        object.status.as_ref().is_some_and(|status| outcome::is_reported(status, cause, generation))
    };
    let known =
        app.payloads.get::<PackageRevisionResources>(&app.api, name, &content.meta.revision()).await?;
    if is_reported(&known) {
        return Ok(());
    }
    // The known status may be older than the one in the API server.
    let Some(now) = app.api.get::<PackageRevisionResources>(name).await? else { return Ok(()) };
    if Meta::of(&now.metadata).revision() != content.meta.revision() || is_reported(&now) {
        return Ok(());
    }
    // The results in the status are about older files, unless only the revision number was added.
    let results = now.status.as_ref().and_then(|status| status.render_status.clone());
    let results = content.content.published_as().and(results);
    match write_content_status(app, name, &now, results, cause).await {
        Ok(Some(written)) => drop(app.payloads.keep(written)),
        Ok(None) | Err(ApiError { problem: Problem::TooLarge(_), .. }) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}
