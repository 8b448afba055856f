//! Views of a source for readers who may see only a part. All share the objects and the watches of their source.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard, PoisonError, Weak};

use jiff::Timestamp;
use solar_explain::{Object, Query, Scope, Snapshot};

use crate::health::{expiring_tokens, is_about_token};
use crate::source::known;
use crate::{Source, set_entry};

/// The views of a source, and what is needed to find the scope of a reader.
#[derive(Default)]
pub(crate) struct Views {
    by_scope: BTreeMap<Arc<Scope>, Weak<Source>>,
    /// The number of objects in each namespace that has any.
    namespaces: BTreeMap<Arc<str>, usize>,
}

impl Views {
    /// Passes on a change of an object in `from`, which has `existed` before or is new.
    pub fn object_changed(&mut self, from: &Snapshot, object: &Object, existed: bool) {
        let namespace = &object.name.namespace;
        let exists = from.has(object);
        if exists != existed {
            let count = self.namespaces.entry(namespace.clone()).or_default();
            *count = if exists { *count + 1 } else { count.saturating_sub(1) };
            if *count == 0 {
                self.namespaces.remove(namespace);
            }
        }
        let views = self.by_scope.iter().filter(|(scope, _)| scope.allows(object.kind, Some(namespace)));
        for view in views.filter_map(|(_, view)| view.upgrade()) {
            view.change(|to| mirror(from, to, object));
        }
    }

    /// Returns the queries that the views want, and forgets them.
    pub fn take_wanted(&self) -> BTreeSet<Query> {
        self.by_scope
            .values()
            .filter_map(Weak::upgrade)
            .flat_map(|view| view.snapshot().take_wanted())
            .collect()
    }

    /// Passes on all of `from` besides the objects. With a time, that includes the notices.
    pub fn facts_changed(&mut self, from: &Snapshot, now: Option<Timestamp>) {
        self.by_scope.retain(|_, view| view.strong_count() > 0);
        for view in self.by_scope.values().filter_map(Weak::upgrade) {
            view.change(|to| copy_facts(from, to, now));
        }
    }
}

impl Source {
    /// Returns the namespaces that have objects.
    pub fn namespaces(&self) -> Vec<Arc<str>> {
        self.views().namespaces.keys().cloned().collect()
    }

    /// Returns a source that has only the objects of `kinds` in `scope`, and follows this one for as long as it is kept.
    pub fn view(&self, scope: Scope, kinds: &[&'static str], now: Timestamp) -> Arc<Self> {
        let (from, mut views) = (self.snapshot(), self.views());
        if let Some(view) = views.by_scope.get(&scope).and_then(Weak::upgrade) {
            return view;
        }
        let (scope, view) =
            (Arc::new(scope), Arc::new(Self::new(self.client.clone(), from.namespace.as_deref())));
        view.change(|to| {
            to.scope = Some(scope.clone());
            for kind in kinds {
                let names = known(&from, &Query::all(kind, None));
                for name in names.iter().filter(|name| scope.allows(kind, Some(&name.namespace))) {
                    mirror(&from, to, &Object::new(kind, name));
                }
            }
            copy_facts(&from, to, Some(now));
        });
        views.by_scope.insert(scope, Arc::downgrade(&view));
        view
    }

    /// The snapshot must be locked first, if at all.
    pub(crate) fn views(&self) -> MutexGuard<'_, Views> {
        self.views.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn mirror(from: &Snapshot, to: &mut Snapshot, object: &Object) {
    let Object { kind, name } = object;
    to.cache.mirror(&from.cache, kind, name);
    to.cache.unreadable.remove(kind, name);
    if let Some(unreadable) = from.cache.unreadable.get(kind, name) {
        to.cache.unreadable.insert(kind, (**unreadable).clone());
    }
    mirror_entry(&from.deleted, &mut to.deleted, object);
    mirror_entry(&from.links, &mut to.links, object);
    if *kind == "Target" {
        mirror_entry(&from.shown, &mut to.shown, name);
        mirror_entry(&from.states, &mut to.states, name);
    }
}

fn mirror_entry<K: Ord + Clone, V: Clone>(from: &BTreeMap<K, V>, to: &mut BTreeMap<K, V>, key: &K) {
    set_entry(to, key.clone(), from.get(key).cloned());
}

fn copy_facts(from: &Snapshot, to: &mut Snapshot, now: Option<Timestamp>) {
    to.answers.clone_from(&from.answers);
    let Some(now) = now else { return };
    to.warning.clone_from(&from.warning);
    let general = from.notices.iter().filter(|it| !is_about_token(it)).cloned();
    to.notices = general.chain(expiring_tokens(&to.cache, now)).collect();
    let unwritten = from.unwritten.iter().filter(|(it, _)| to.shows(it.kind, Some(&it.name.namespace)));
    to.unwritten = unwritten.map(|(object, why)| (object.clone(), why.clone())).collect();
}
