//! Carries out the steps of a Release on other objects.

use serde_json::{Value, json};
use solar_api::names::{COMPONENT_VERSION_REF_FINALIZER, PROFILE_FINALIZER, RECONCILE_ANNOTATION};
use solar_api::{
    Component, ComponentVersion, Profile, Release, ReleaseRevision, RenderBinding, RolloutCheck,
};
use solar_core::naming::object::Meta;
use solar_core::release::{CachedRelease, ReleaseStep};

use crate::actors::shared::app::App;
use crate::actors::shared::error::ReconcileError;
use crate::actors::shared::finalizers::{ensure, protect};
use crate::actors::shared::references::owned_by;
use crate::adapters::kubernetes::{ApiError, Expect, Namespaced, Problem};

pub(super) async fn carry_out(
    app: &App,
    release: &CachedRelease,
    step: ReleaseStep,
) -> Result<(), ReconcileError> {
    match step {
        ReleaseStep::CreateComponent(component) => create(app, release, *component).await,
        ReleaseStep::CorrectComponent(component, spec) => {
            let owners = json!([owned_by::<Release>(&release.meta.name, &release.meta.uid)]);
            replace::<Component>(
                app,
                &component,
                [("/spec", json!(spec)), ("/metadata/ownerReferences", owners)],
            )
            .await
        }
        ReleaseStep::RequestLookup(component, request) => {
            let change = json!({ "metadata": { "annotations": { RECONCILE_ANNOTATION: request } } });
            app.api.merge::<Component>(&component.name, Expect::unchanged(&component), change).await?;
            Ok(())
        }
        ReleaseStep::AdoptVersion(version) => adopt::<ComponentVersion>(app, release, &version).await,
        ReleaseStep::AdoptRevision(revision) => adopt::<ReleaseRevision>(app, release, &revision).await,
        ReleaseStep::ProtectVersion(version) => {
            protect::<ComponentVersion>(app, &version, COMPONENT_VERSION_REF_FINALIZER).await.map(drop)
        }
        ReleaseStep::CreateProfile(profile) => create(app, release, *profile).await,
        ReleaseStep::CorrectProfile(profile, spec) => {
            replace::<Profile>(app, &profile, [("/spec", json!(spec))]).await
        }
        ReleaseStep::DeleteProfile(profile) => {
            // A restored Profile needs its finalizer, or it would leave its bindings behind.
            ensure::<Profile>(app, &profile, PROFILE_FINALIZER).await?;
            delete::<Profile>(app, &profile).await
        }
        ReleaseStep::DeleteRevision(revision) => delete::<ReleaseRevision>(app, &revision).await,
        ReleaseStep::DeleteCheck(check) => delete::<RolloutCheck>(app, &check).await,
        ReleaseStep::ReleaseCopy(binding) => delete::<RenderBinding>(app, &binding).await,
        ReleaseStep::DeleteVersion(version) => delete::<ComponentVersion>(app, &version).await,
        ReleaseStep::DeleteComponent(component) => delete::<Component>(app, &component).await,
    }
}

/// Returns a line for the debug dump.
pub(super) fn describe(step: &ReleaseStep) -> String {
    match step {
        ReleaseStep::CreateComponent(_) => "Create its Component.".to_owned(),
        ReleaseStep::CorrectComponent(it, _) => format!("Correct Component {}.", it.name),
        ReleaseStep::RequestLookup(it, _) => format!("Request a scan of Component {}.", it.name),
        ReleaseStep::AdoptVersion(it) => format!("Adopt ComponentVersion {}.", it.name),
        ReleaseStep::AdoptRevision(it) => format!("Adopt ReleaseRevision {}.", it.name),
        ReleaseStep::ProtectVersion(it) => format!("Protect ComponentVersion {}.", it.name),
        ReleaseStep::CreateProfile(_) => "Create its Profile.".to_owned(),
        ReleaseStep::CorrectProfile(it, _) => format!("Correct Profile {}.", it.name),
        ReleaseStep::DeleteProfile(it) => format!("Delete Profile {}.", it.name),
        ReleaseStep::DeleteRevision(it) => format!("Delete ReleaseRevision {}.", it.name),
        ReleaseStep::DeleteCheck(it) => format!("Delete RolloutCheck {}.", it.name),
        ReleaseStep::ReleaseCopy(it) => format!("Delete RenderBinding {}.", it.name),
        ReleaseStep::DeleteVersion(it) => format!("Delete ComponentVersion {}.", it.name),
        ReleaseStep::DeleteComponent(it) => format!("Delete Component {}.", it.name),
    }
}

async fn create<K: Namespaced>(
    app: &App,
    release: &CachedRelease,
    mut object: K,
) -> Result<(), ReconcileError> {
    let meta = object.meta_mut();
    meta.namespace = Some(release.meta.name.namespace.to_string());
    meta.owner_references = Some(vec![owned_by::<Release>(&release.meta.name, &release.meta.uid)]);
    match app.api.create(&object).await {
        // The watch wakes this actor.
        Ok(_) | Err(ApiError { problem: Problem::AlreadyExists, .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

async fn adopt<K: Namespaced>(app: &App, release: &CachedRelease, meta: &Meta) -> Result<(), ReconcileError> {
    let owner = owned_by::<Release>(&release.meta.name, &release.meta.uid);
    let expect = Expect::same(&meta.uid);
    app.api.merge::<K>(&meta.name, expect, json!({ "metadata": { "ownerReferences": [owner] } })).await?;
    Ok(())
}

/// Sets whole fields. A merge would keep the labels of an earlier selector.
async fn replace<K: Namespaced>(
    app: &App,
    meta: &Meta,
    fields: impl IntoIterator<Item = (&str, Value)>,
) -> Result<(), ReconcileError> {
    let fields = fields.into_iter().chain([("/metadata/resourceVersion", json!(meta.resource_version))]);
    let edits = fields.map(|(path, value)| json!({ "op": "add", "path": path, "value": value }));
    app.api.patch::<K>(&meta.name, &crate::adapters::kubernetes::json_patch(edits.collect())).await?;
    Ok(())
}

pub(super) async fn delete<K: Namespaced>(app: &App, meta: &Meta) -> Result<(), ReconcileError> {
    app.api.delete::<K>(&meta.name, Expect::same(&meta.uid)).await?;
    Ok(())
}
