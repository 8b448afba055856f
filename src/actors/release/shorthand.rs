//! The part of a Release's actor that keeps the Component for `spec.chart` and the Profile for `spec.targetSelector`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::PROFILE_FINALIZER;
use solar_api::{Component, ComponentVersion, Profile, Release, RenderBinding};
use solar_core::object::{Meta, ObjectName};
use solar_core::release::{CachedRelease, shorthand, versions};
use solar_core::table::IndexKey;
use solar_core::target::TARGET;

use crate::actors::app::{App, UNTIL_LISTED};
use crate::actors::error::ReconcileError;
use crate::actors::finalizers::ensure;
use crate::actors::references::owned_by;
use crate::adapters::kubernetes::{ApiError, Expect, Namespaced, Problem};

/// How often the charts are checked that may still need the copy of an unused version.
const CHECK_COPIES: Duration = Duration::from_mins(10);

/// For the uid of each unused version, the charts that the Release had when it became unused. A restart lists them again.
pub(super) type Unused = BTreeMap<Box<str>, BTreeSet<ObjectName>>;

/// Creates, corrects or deletes the Profile. A Release without a version claims its Targets, too, so that they keep its workload.
pub(super) async fn keep_profile(app: &App, release: &CachedRelease) -> Result<(), ReconcileError> {
    let stored = shorthand::stored_profile(&app.cache.read(), &release.meta.name).cloned();
    match (shorthand::profile(release).filter(|_| !release.meta.terminating), stored) {
        (Some(wanted), None) => create(app, release, wanted).await,
        (_, Some(stored)) if stored.meta.terminating => Ok(()),
        (Some(wanted), Some(stored)) if wanted.spec.target_selector != stored.selector => {
            replace::<Profile>(app, &stored.meta, [("/spec", json!(wanted.spec))]).await
        }
        (None, Some(stored)) => {
            // A restored Profile needs its finalizer, or it would leave its bindings behind.
            ensure::<Profile>(app, &stored.meta, PROFILE_FINALIZER).await?;
            delete::<Profile>(app, &stored.meta).await
        }
        _ => Ok(()),
    }
}

/// Creates or corrects the Component.
pub(super) async fn keep_component(app: &App, release: &CachedRelease) -> Result<(), ReconcileError> {
    let Some(chart) = release.chart.as_deref().filter(|_| !release.meta.terminating) else { return Ok(()) };
    // The condition of the Release names a wrong field.
    let Ok(spec) = chart.component_spec() else { return Ok(()) };
    let stored = app.cache.read().components.get(&chart.component).cloned();
    let Some(stored) = stored else {
        return create(app, release, Component::new(&chart.component.name, spec)).await;
    };
    let is_owned = stored.release.as_ref().is_some_and(|(_, uid)| *uid == release.meta.uid);
    let is_same = stored.semver.as_deref() == spec.semver.as_deref()
        && stored.helm_repository.as_deref() == spec.helm_repository.as_ref();
    if is_owned && is_same || stored.meta.terminating {
        return Ok(());
    }
    let owners = json!([owned_by::<Release>(&release.meta.name, &release.meta.uid)]);
    replace::<Component>(app, &stored.meta, [("/spec", json!(spec)), ("/metadata/ownerReferences", owners)])
        .await
}

/// Deletes the versions, copies and Components that nothing needs. Returns when to look again.
///
/// A copy stays until the charts are gone that may name it. Those stay while a kept bootstrap chart or a report needs them.
pub(super) async fn delete_unused(
    app: &App,
    release: &CachedRelease,
    waiting: &mut Unused,
) -> Result<Option<Duration>, ReconcileError> {
    let name = &release.meta.name;
    if shorthand::components(&app.cache.read(), name).next().is_none() {
        waiting.clear();
        return Ok(None);
    }
    if !app.actors.is_open(TARGET.0) {
        return Ok(app.options.runs(TARGET).then_some(UNTIL_LISTED));
    }
    let unused = versions::unused(&app.cache.read(), release);
    waiting.retain(|uid, _| unused.iter().any(|it| it.meta.uid == *uid));
    for version in unused {
        if let Some(copy) = version.copy_artifact() {
            let bindings: Vec<_> = {
                let cache = app.cache.read();
                let charts = cache.render_artifacts.by(&IndexKey::Release(name.clone()));
                let charts = waiting
                    .entry(version.meta.uid.clone())
                    .or_insert_with(|| charts.map(|it| it.meta.name.clone()).collect());
                charts.retain(|chart| cache.render_artifacts.get(chart).is_some());
                if !charts.is_empty() {
                    continue;
                }
                cache.render_bindings.by(&IndexKey::Artifact(copy)).map(|it| it.meta.clone()).collect()
            };
            for binding in &bindings {
                delete::<RenderBinding>(app, binding).await?;
            }
        }
        delete::<ComponentVersion>(app, &version.meta).await?;
    }
    let empty: Vec<_> = {
        let cache = app.cache.read();
        let former = shorthand::components(&cache, name).map(|it| &it.meta).filter(|it| {
            release.chart.as_ref().is_none_or(|chart| chart.component != it.name)
                && !it.terminating
                && cache.component_versions.count(&IndexKey::Component(it.name.clone())) == 0
        });
        former.cloned().collect()
    };
    for component in &empty {
        delete::<Component>(app, component).await?;
    }
    Ok((!waiting.is_empty()).then_some(CHECK_COPIES))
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

async fn delete<K: Namespaced>(app: &App, meta: &Meta) -> Result<(), ReconcileError> {
    app.api.delete::<K>(&meta.name, Expect { uid: &meta.uid, resource_version: None }).await?;
    Ok(())
}
