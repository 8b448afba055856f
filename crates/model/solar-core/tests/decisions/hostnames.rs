//! A path in the hostname of a Registry, and the layouts of repositories.

use solar_api::RepositoryLayout::{self, Flat, Nested};
use solar_core::access::hostname::Hostname;
use solar_core::charts::coordinates::Coordinates;
use solar_core::charts::layout;
use solar_core::registry::CachedRegistry;

use crate::support::registry;

fn cached(hostname: &str, layout: RepositoryLayout) -> CachedRegistry {
    let mut registry = registry("platform", "charts", hostname);
    registry.spec.layout = layout;
    CachedRegistry::from(&registry)
}

#[test]
fn a_hostname_is_split_into_a_normal_host_and_a_path() {
    for (text, host, path) in [
        ("r.example", "r.example", ""),
        ("oci://R.example:443/My-Team/charts/", "r.example", "my-team/charts"),
        ("[::1]:5000/a", "[::1]:5000", "a"),
        ("https://index.docker.io/v1/", "docker.io", ""),
        ("registry-1.docker.io/acme", "docker.io", "acme"),
    ] {
        let hostname = Hostname::parse(text);
        assert_eq!((&*hostname.host, &*hostname.path, hostname.validate()), (host, path, Ok(())), "{text}");
    }
}

#[test]
fn an_invalid_hostname_is_explained_without_its_password() {
    for (text, expected) in [
        ("r.example//a", "the path"),
        ("r.example/a/../b", "the path"),
        ("r.example/a:v1", "the path"),
        ("r.example:0/a", "no valid port"),
        ("ftp://r.example/a", "contains a scheme"),
        ("user:sesame/1@r.example/a", "contains a user"),
    ] {
        let said = Hostname::parse(text).validate().unwrap_err().to_string();
        assert!(said.contains(expected) && !said.contains("sesame"), "{text}: {said}");
    }
}

#[test]
fn the_chart_path_is_found_again_below_any_path_and_in_any_layout() {
    for (hostname, layout, path, repository) in [
        ("r.example", Nested, "edge/team/release-web", "edge/team/release-web"),
        ("r.example/a/b", Nested, "edge/team/release-web", "a/b/edge/team/release-web"),
        ("r.example/release-a", Nested, "edge/bootstrap-one", "release-a/edge/bootstrap-one"),
        ("r.example", Flat, "edge/bootstrap-one", "edge_bootstrap-one_671ce761"),
        ("r.example/a_b", Flat, "edge/team/release-web.v2", "a_b/edge_team_release-web.v2_d6c2f09e"),
    ] {
        let registry = cached(hostname, layout);
        let coordinates = registry.coordinates(path, "v0.0.1");
        assert_eq!((&*coordinates.base_url, &*coordinates.repository), ("r.example", repository));
        assert_eq!(coordinates.chart_path(), path);
        assert!(registry.pushes_to(&coordinates), "{repository}");
        assert!(!cached("r.example/a", layout).pushes_to(&coordinates), "{repository}");
    }
    for other in ["web", "a/b/c/web", "a/edge_bootstrap-one_00000000"] {
        assert_eq!(layout::chart_path(other), other);
    }
}

#[test]
fn tenants_with_similar_names_get_different_flat_names() {
    assert_ne!(layout::arrange(Flat, "a-b/c/release-web"), layout::arrange(Flat, "a/b-c/release-web"));
}

#[test]
fn a_grant_for_a_registry_only_reaches_the_charts_of_its_namespace() {
    let registry = cached("r.example/charts", Nested);
    for (repository, expected) in [
        ("charts/bakery/bootstrap-one", true),
        ("charts/bakery/garage/release-tyre", true),
        ("earlier/bakery/bootstrap-one", true),
        ("charts/bakery/by-hand", true),
        ("charts/by-hand", false),
        ("charts/bakery-2/by-hand", false),
        ("charts/edge/bootstrap-one", false),
        ("charts/edge_bootstrap-one_671ce761", false),
        ("charts/edge/bakery/release-cake", false),
        ("charts/bakery/edge/bootstrap-one", false),
        ("charts/solar.components/garage/chart-tyre", false),
    ] {
        assert_eq!(registry.serves("bakery", repository), expected, "{repository}");
    }
}

#[test]
fn a_registry_serves_its_path_and_the_earlier_charts_of_the_namespace() {
    let registry = cached("r.example/team/charts", Nested);
    for (repository, expected) in [
        ("team/charts/edge/anything", true),
        ("team/charts/anything", false),
        ("team/charts-2/anything", false),
        ("edge/anything", false),
        ("earlier/edge/bootstrap-one", true),
        ("earlier/edge_bootstrap-one_671ce761", true),
        ("edge/other/bootstrap-one", false),
        ("other/edge/release-web", false),
    ] {
        assert_eq!(registry.serves("edge", repository), expected, "{repository}");
    }
}

#[test]
fn a_path_in_the_base_url_of_a_task_belongs_to_its_repository() {
    assert_eq!(Coordinates::new("r.example:443/a", "b", "v1"), Coordinates::new("r.example", "a/b", "v1"));
}

#[test]
fn a_repository_that_the_path_makes_too_long_is_refused_with_the_limit() {
    let repository =
        cached("r.example/team", Nested).repository(&format!("edge/bootstrap-{}", "x".repeat(240)));
    let said = solar_core::charts::oci_name::impossible("r.example", &repository, "v1").unwrap();
    assert!(said.ends_with("it has more than 255 characters"), "{said}");
}
