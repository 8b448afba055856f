//! Determines which actors are affected by a change of a PackageRevision or its content.

use solar_api::Lifecycle;
use solar_api::names::LATEST_REVISION_LABEL;

use super::cached::{CachedPackageContent, CachedPackageRevision, PACKAGE, PACKAGE_REVISION};
use super::revisions::Sibling;
use super::{pinned, source};
use crate::component::package::PACKAGE_CHARTS;
use crate::naming::object::ObjectName;
use crate::store::actor::{ActorKey, ActorKind};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, existence_changed, has_changed};

impl Triggers for CachedPackageRevision {
    const STATUS_OWNER: Option<ActorKind> = Some(PACKAGE_REVISION);

    fn has_same_status(&self, other: &Self) -> bool {
        self.object.status == other.object.status
    }

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|revision| &revision.meta.name) else { return };
        let metas = (old.map(|revision| &revision.meta), new.map(|revision| &revision.meta));
        let annotations = |revision: &Self| revision.object.metadata.annotations.clone();
        let is_edited = has_changed(metas.0, metas.1) || old.map(annotations) != new.map(annotations);
        if is_edited {
            add(to, PACKAGE_REVISION, name);
        }
        let number = |revision: &Self| revision.object.status.as_ref().and_then(|status| status.revision);
        // A draft that was created from the YAML of a published revision may have its label.
        let has_label = |revision: &Self| {
            let labels = revision.object.metadata.labels.as_ref();
            labels.is_some_and(|labels| labels.contains_key(LATEST_REVISION_LABEL))
        };
        let content = cache.package_contents.get(name).map(|cached| &cached.content);
        let sibling = |revision: &Self| Sibling::new(&revision.object, content);
        // Otherwise, the report of a failed publication would cause the next attempt at once.
        let is_report = !is_edited
            && old
                .zip(new)
                .is_some_and(|(old, new)| !old.has_same_status(new) && sibling(old) == sibling(new));
        for revision in old.iter().chain(&new).filter(|_| !is_report) {
            if revision.object.spec.lifecycle != Lifecycle::Draft
                || number(revision).is_some()
                || has_label(revision)
            {
                add(to, PACKAGE, &revision.package());
            }
        }
        if existence_changed(metas.0, metas.1) {
            add_all_dependents(cache, name, to);
        }
        if let (Some(old), None) = (old, new) {
            // Others may wait for its workspace name.
            for other in cache.package_revisions.by(&IndexKey::Workspace(old.workspace())) {
                add(to, PACKAGE_REVISION, &other.meta.name);
                add(to, PACKAGE, &other.package());
            }
        }
        // A source is usable once it has a revision number.
        if old.and_then(number) != new.and_then(number) {
            add_dependents(cache, name, to);
            old.into_iter().chain(new).for_each(|revision| add_rivals(cache, revision, to));
        }
        if old.and_then(number) != new.and_then(number) || existence_changed(metas.0, metas.1) {
            old.into_iter().chain(new).for_each(|revision| add_components(cache, revision, to));
        }
    }
}

/// Adds the Components that name the package of `revision`.
fn add_components(cache: &Cache, revision: &CachedPackageRevision, to: &mut Affected) {
    for component in cache.components.by(&IndexKey::Package(revision.package())) {
        add(to, PACKAGE_CHARTS, &component.meta.name);
    }
}

/// Adds the other revisions of the package that ask for a number, which `revision` may have taken or freed.
fn add_rivals(cache: &Cache, revision: &CachedPackageRevision, to: &mut Affected) {
    for other in cache.package_revisions.by(&IndexKey::Package(revision.package())) {
        let is_unnumbered = other.object.status.as_ref().is_none_or(|status| status.revision.is_none());
        if is_unnumbered && pinned::number(&other.object).is_some() {
            add(to, PACKAGE_REVISION, &other.meta.name);
        }
    }
}

/// Adds the revisions that have `name` as a source.
fn add_dependents(cache: &Cache, name: &ObjectName, to: &mut Affected) {
    for dependent in cache.package_revisions.by(&IndexKey::PackageSource(name.clone())) {
        add(to, PACKAGE_REVISION, &dependent.meta.name);
    }
}

/// Like [`add_dependents`], but also adds the revisions that wait for those: `name` may complete or break a cycle.
fn add_all_dependents(cache: &Cache, name: &ObjectName, to: &mut Affected) {
    let mut names = vec![name.clone()];
    while let Some(name) = names.pop() {
        for dependent in cache.package_revisions.by(&IndexKey::PackageSource(name)) {
            let dependent_name = &dependent.meta.name;
            let is_new = to.insert(ActorKey::new(PACKAGE_REVISION, dependent_name.clone()));
            if is_new && source::is_waiting(&dependent.object) {
                names.push(dependent_name.clone());
            }
        }
    }
}

impl Triggers for CachedPackageContent {
    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|content| &content.meta.name) else { return };
        let files = |content: &Self| {
            let meta = &content.content;
            (
                meta.uid.clone(),
                meta.generation,
                meta.rendered.clone(),
                meta.owners.clone(),
                meta.has_shared_files,
            )
        };
        // An apply can add files to their manifest without changing them.
        if let Some(revision) = cache.package_revisions.get(name)
            && Sibling::new(&revision.object, new.map(|it| &it.content)).is_waiting
        {
            add(to, PACKAGE, &revision.package());
        }
        // The messages of functions are not part of the files.
        if old.map(files) == new.map(files) {
            return;
        }
        add(to, PACKAGE_REVISION, name);
        let number = |content: &Self| content.content.published_as();
        let number_changed = old.and_then(number) != new.and_then(number);
        // The package waits for the files of a revision before it publishes them.
        if let Some(revision) = cache.package_revisions.get(name)
            && (revision.object.spec.lifecycle != Lifecycle::Draft || number_changed)
        {
            add(to, PACKAGE, &revision.package());
        }
        // A published source can lose its files, and get them back from a backup.
        if old.is_none() || number_changed {
            cache
                .package_revisions
                .get(name)
                .into_iter()
                .for_each(|revision| add_components(cache, revision, to));
            add_dependents(cache, name, to);
        }
    }
}
