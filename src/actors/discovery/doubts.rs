//! Looks for the signs that a revision [from git](from_git) lacks its files, before its first chart is pushed.

use std::sync::Arc;

use package_core::chart::is_empty;
use solar_api::PackageRevisionResources;
use solar_core::component::from_git;
use solar_core::component::package::Destination;
use solar_core::discovery::Skip;
use solar_core::naming::names;
use solar_core::naming::object::ObjectName;
use solar_core::package_revision::source::Files;

use super::objects::write;
use super::source::{Repository, unavailable};
use crate::actors::shared::app::App;

/// Fails if the registry has the number of `tag` with other files.
pub(super) async fn refuse_renumbered(
    app: &App,
    repository: &Repository<'_>,
    to: &Destination,
    (component, tag): (&ObjectName, &str),
) -> Result<(), Skip> {
    let tags = match app.patient_registry.tags(&repository.endpoint, repository.name).await {
        Ok(tags) => tags,
        Err(error) if error.is_transient() => return Err(repository.skip(&error)),
        // Some accounts may not list tags, and some registries refuse that until the first push.
        Err(_) => return Ok(()),
    };
    let cache = app.cache.read();
    let is_own = |tag: &str| {
        let artifact = component.sibling(names::artifact_at(&component.namespace, &to.coordinates(tag)));
        cache.render_artifacts.get(&artifact).is_some()
    };
    from_git::renumbered(tag, &tags, is_own).map_or(Ok(()), |why| Err(unavailable(why)))
}

/// Fails if `files` have no resources, unless all earlier revisions are known to have none either.
pub(super) async fn refuse_emptied(
    app: &App,
    component: &ObjectName,
    number: i64,
    files: Arc<Files>,
) -> Result<(), Skip> {
    if !app.cpu.run(move || is_empty(&files)).await.map_err(unavailable)? {
        return Ok(());
    }
    let predecessors = from_git::predecessors(&app.cache.read(), component, number);
    for (earlier, name) in predecessors.into_iter().rev() {
        let content = match name {
            Some(name) => write(app, app.api.get::<PackageRevisionResources>(&name)).await?,
            None => None,
        };
        let was_empty = app.cpu.run(move || content.is_some_and(|it| is_empty(&it.spec.resources)));
        if !was_empty.await.map_err(unavailable)? {
            return Err(unavailable(from_git::emptied(earlier)));
        }
    }
    Ok(())
}
