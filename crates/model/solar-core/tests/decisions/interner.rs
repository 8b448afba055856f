//! Cached objects share values, which are dropped with the last of them.

use std::sync::Arc;

use solar_core::naming::object::{Meta, NameParts};
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::cache::Cache;
use solar_core::targets::CachedTarget;

use crate::support::{release_binding, target};

fn binding(name: &str, to: &str) -> CachedReleaseBinding {
    CachedReleaseBinding::from(&release_binding("edge", name, to, "web"))
}

fn is_one(a: &NameParts, b: &NameParts) -> bool {
    std::ptr::eq(a, b)
}

fn meta<'a>(cache: &'a Cache, name: &str) -> &'a Meta {
    &cache.release_bindings.get(&binding(name, "").meta.name).unwrap().meta
}

#[test]
fn an_object_shares_its_name_with_the_objects_that_refer_to_it() {
    for targets_first in [true, false] {
        let mut cache = Cache::default();
        let target = || CachedTarget::from(&target("edge", "berlin", "charts"));
        if targets_first {
            cache.insert(target());
        }
        cache.insert(binding("one", "berlin"));
        cache.insert(binding("two", "berlin"));
        cache.insert(target());
        let name = &cache.targets.get(&target().meta.name).unwrap().meta.name;
        for binding in cache.release_bindings.iter() {
            assert!(is_one(&binding.target, name));
            assert!(Arc::ptr_eq(&binding.meta.name.namespace, &name.namespace));
        }
    }
}

#[test]
fn a_changed_object_keeps_its_shared_name() {
    let mut cache = Cache::default();
    cache.insert(binding("one", "berlin"));
    let before = meta(&cache, "one").name.clone();
    cache.insert(binding("one", "hamburg"));
    assert!(is_one(&meta(&cache, "one").name, &before));
}

#[test]
fn equal_finalizers_are_stored_once() {
    let mut cache = Cache::default();
    for name in ["one", "two"] {
        let mut object = release_binding("edge", name, "berlin", "web");
        object.metadata.finalizers = Some(vec!["a".into(), "b".into()]);
        cache.insert(CachedReleaseBinding::from(&object));
    }
    let finalizers = |name| &meta(&cache, name).finalizers;
    assert_eq!(finalizers("one").len(), 2);
    assert!(Arc::ptr_eq(finalizers("one"), finalizers("two")));
}

#[test]
fn unused_values_are_dropped() {
    let mut cache = Cache::default();
    let name = |number: usize| format!("object-{number}");
    for number in 0..1_000 {
        cache.insert(binding(&name(number), &name(number)));
    }
    assert!(cache.shared_values() > 1_000);
    for number in 0..1_000 {
        cache.remove::<CachedReleaseBinding>(&binding(&name(number), "").meta.name);
    }
    assert!(cache.shared_values() < 20, "{} are left", cache.shared_values());
}

#[test]
fn repeated_changes_of_a_reference_leave_nothing_behind() {
    let mut cache = Cache::default();
    for number in 0..1_000 {
        cache.insert(binding("one", &format!("target-{number}")));
        assert!(cache.shared_values() < 20);
    }
}

#[test]
fn values_in_use_are_kept() {
    let mut cache = Cache::default();
    cache.insert(binding("one", "berlin"));
    let held = cache.release_bindings.iter().next().unwrap().target.clone();
    cache.remove::<CachedReleaseBinding>(&meta(&cache, "one").name.clone());
    for number in 0..100 {
        cache.insert(binding("two", &format!("target-{number}")));
    }
    cache.insert(binding("two", "berlin"));
    assert!(is_one(&cache.release_bindings.iter().next().unwrap().target, &held));
}
