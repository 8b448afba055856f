//! The actors that are affected when an object is created or deleted, for kinds that refer to others.

use solar_core::component_version::CachedComponentVersion;
use solar_core::registry_binding::CachedRegistryBinding;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::cache::Cache;
use solar_core::store::triggers::{Affected, Triggers};

use crate::support::{component_version, registry_binding, release, release_binding};

/// The Release edge/web of version edge/web-1, bound to berlin by edge/berlin-web.
fn cache() -> Cache {
    let mut cache = Cache::default();
    cache.insert(version());
    cache.insert(web());
    cache.insert(bound());
    cache
}

fn version() -> CachedComponentVersion {
    CachedComponentVersion::from(&component_version("edge", "web-1", "web"))
}

fn web() -> CachedRelease {
    CachedRelease::from(&release("edge", "web", "web-1"))
}

fn bound() -> CachedReleaseBinding {
    CachedReleaseBinding::from(&release_binding("edge", "berlin-web", "berlin", "web"))
}

fn affected<R: Triggers>(old: Option<&R>, new: Option<&R>) -> Vec<String> {
    let mut to = Affected::new();
    R::affected(&cache(), old, new, &mut to);
    to.iter().map(ToString::to_string).collect()
}

/// Checks that creating and deleting `record` affects `wanted`, and that requesting its deletion affects `going`. The
/// objects that it refers to are needed until it is gone.
fn check<R: Triggers>(record: &R, terminating: &R, wanted: &[&str], going: &[&str]) {
    assert_eq!(affected(None, Some(record)), wanted, "it comes");
    assert_eq!(affected(Some(record), None), wanted, "it goes");
    assert_eq!(affected(Some(record), Some(terminating)), going, "its deletion was requested");
}

#[test]
fn a_created_or_deleted_release_binding_affects_its_target_itself_and_the_protection_of_its_release() {
    let mut terminating = bound();
    terminating.meta.terminating = true;
    let wanted = ["ReleaseBinding edge/berlin-web", "ReleaseProtection edge/web", "Target edge/berlin"];
    check(&bound(), &terminating, &wanted, &[wanted[0], wanted[2]]);
}

#[test]
fn a_created_or_deleted_registry_binding_affects_its_target_itself_and_the_protection_of_its_registry() {
    let binding =
        || CachedRegistryBinding::from(&registry_binding("platform", "rb", "edge/berlin", "charts"));
    let mut terminating = binding();
    terminating.meta.terminating = true;
    let wanted = ["RegistryBinding platform/rb", "RegistryProtection platform/charts", "Target edge/berlin"];
    check(&binding(), &terminating, &wanted, &[wanted[0], wanted[2]]);
}

#[test]
fn a_created_or_deleted_release_affects_its_targets_and_the_protection_of_its_version() {
    let mut terminating = web();
    terminating.meta.terminating = true;
    let wanted = [
        "ComponentVersionProtection edge/web-1",
        "Release edge/web",
        "ReleaseBinding edge/berlin-web",
        "ReleaseProtection edge/web",
        "Target edge/berlin",
    ];
    check(&web(), &terminating, &wanted, &wanted[1..]);
}

#[test]
fn a_created_or_deleted_version_affects_its_releases_and_the_protection_of_its_component() {
    let mut terminating = version();
    terminating.meta.terminating = true;
    let wanted = [
        "ComponentProtection edge/web",
        "ComponentVersion edge/web-1",
        "ComponentVersionProtection edge/web-1",
        "Release edge/web",
        "Target edge/berlin",
    ];
    check(&version(), &terminating, &wanted, &wanted[1..]);
}

#[test]
fn the_status_of_a_release_binding_affects_no_actor() {
    let mut judged = bound();
    judged.meta.resource_version = "2".into();
    assert_eq!(affected(Some(&bound()), Some(&judged)), Vec::<String>::new());
}
