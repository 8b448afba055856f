//! Which identity a release gets, and which changes are held back.

use solar_api::{BootstrapRelease, HelmResource, RemovalRecord};
use solar_core::naming::identity::{self, Identity, Workload};
use solar_core::naming::object::ObjectName;
use solar_core::render_task::{InstalledRelease, RemovedRelease};
use solar_core::targets::identities::{Claim, Hold, Running, assign, collision, held_elsewhere};

/// A release as `RELEASE UNIQUE-NAME` and its identity or workload.
type Row = (&'static str, &'static str);
type Rows = &'static [Row];

pub fn installed((names, identity): Row) -> InstalledRelease {
    let (release, unique_name) = names.split_once(' ').unwrap();
    let entry = BootstrapRelease {
        repository: format!("host/edge/edge/release-{release}"),
        identity: Some(identity.into()),
        ..BootstrapRelease::default()
    };
    InstalledRelease::of(unique_name, &entry)
}

/// Returns the identity or the hold for each claim, and then the unique names of the abandoned workloads.
fn outcome(running: Option<&[Row]>, stated: &[Row], claims: &[Row]) -> Vec<String> {
    outcome_after(&[], running, stated, claims)
}

/// As [`outcome`], with the records of the workloads in `removed`.
fn outcome_after(removed: &[Row], running: Option<&[Row]>, stated: &[Row], claims: &[Row]) -> Vec<String> {
    let running: Vec<_> = running.unwrap_or_default().iter().copied().map(installed).collect();
    let record = |(names, identity): &Row| {
        let (release, name) = names.split_once(' ').unwrap();
        let (name, release, identity) = (name.into(), Some(format!("edge/{release}")), (*identity).into());
        RemovedRelease::from(&RemovalRecord { name, release, identity, ..RemovalRecord::default() })
    };
    let removed: Vec<_> = removed.iter().map(record).collect();
    let stated: Vec<_> = stated.iter().map(|(name, text)| ((*name).into(), (*text).into())).collect();
    let names: Vec<_> = claims.iter().map(|(names, _)| names.split_once(' ').unwrap()).collect();
    let objects: Vec<_> = names.iter().map(|(release, _)| ObjectName::new("edge", *release)).collect();
    let repositories: Vec<_> =
        names.iter().map(|(release, _)| format!("edge/edge/release-{release}")).collect();
    let claims: Vec<_> = (0..claims.len())
        .map(|at| Claim {
            has_chart: false,
            release: &objects[at],
            unique_name: names[at].1,
            repository: &repositories[at],
            workload: Workload::parse(claims[at].1).unwrap(),
        })
        .collect();
    let result =
        assign(Running { releases: &running, reserved: &[], removed: &removed, stated: &stated }, &claims);
    let assigned = result.assigned.iter().map(|result| match result {
        Ok(assigned) => assigned.identity.clone(),
        Err(Hold::Namespace { running, .. }) => format!("held in namespace {running:?}"),
        Err(Hold::Chart { running, .. }) => format!("held with chart {running}"),
        Err(Hold::HelmRelease { field, running, .. }) => format!("held with {field} {running:?}"),
        Err(Hold::SameHelmRelease { namespace, name, .. }) => format!("held for {namespace}/{name}"),
        Err(Hold::Annotation { .. }) => "held for its annotation".to_owned(),
        Err(hold) => panic!("{hold}"),
    });
    let abandoned = running.iter().zip(0..).filter(|(_, at)| !result.continued.contains(&Some(*at)));
    assigned.chain(abandoned.map(|(release, _)| format!("without {}", release.name))).collect()
}

const BLUE: Row = ("blue web", "web/release-blue/app/shop/app");
const KEPT: &str = "web/release-blue/app/shop/app";

#[test]
fn a_workload_keeps_its_identity_or_the_change_is_held_back() {
    for (what, claim, expected) in [
        ("nothing changes", ("blue web", "app/shop/app"), KEPT),
        ("a successor", ("green web", "app/shop/app"), KEPT),
        ("another unique name", ("blue store", "app/shop/app"), KEPT),
        ("another component with the same chart", ("blue web", "fork/shop/app"), KEPT),
        ("a successor with another component", ("green web", "fork/shop/app"), KEPT),
        ("another namespace", ("blue web", "app/moved/app"), "held in namespace \"shop\""),
        ("no namespace", ("blue web", "app//app"), "held in namespace \"shop\""),
        ("a successor in another namespace", ("green web", "app/moved/app"), "held in namespace \"shop\""),
        ("another chart", ("blue web", "app/shop/nginx"), "held with chart app"),
        ("a successor with another chart", ("green web", "nginx/shop/nginx"), "held with chart app"),
    ] {
        assert_eq!(outcome(Some(&[BLUE]), &[], &[claim]), [expected], "{what}");
    }
}

#[test]
fn naming_the_namespace_of_flux_is_no_move() {
    for (running, claim) in [
        ("web/release-blue/app//app", "app/flux-system/app"),
        ("web/release-blue/app/flux-system/app", "app//app"),
    ] {
        assert_eq!(outcome(Some(&[("blue web", running)]), &[], &[("blue web", claim)]), [running]);
    }
}

#[test]
fn a_new_target_does_not_install_an_edit_that_all_others_hold_back() {
    const MOVED: &str = "web/release-blue/app/moved/app";
    let release = ObjectName::new("edge", "blue");
    for (workload, elsewhere, is_held) in [
        ("app/shop/app", &[KEPT][..], false),
        ("app/moved/app", &[], false),
        ("app/moved/app", &[KEPT], true),
        ("app/moved/app", &[KEPT, MOVED], false),
        ("app/shop/nginx", &[KEPT, MOVED], true),
    ] {
        let claim = Claim {
            has_chart: false,
            release: &release,
            unique_name: "web",
            repository: "edge/edge/release-blue",
            workload: Workload::parse(workload).unwrap(),
        };
        assert_eq!(
            held_elsewhere(&claim, elsewhere.iter().copied()).is_some(),
            is_held,
            "{workload} {elsewhere:?}"
        );
    }
}

#[test]
fn the_names_of_a_helm_release_are_identity() {
    const NAMED: Row = ("red store", "store/release-red/app/shop/app/store/shop");
    let cases: [(&str, Rows, Rows, &[&str]); 11] = [
        ("they are recorded", &[], &[("red store", "app/shop/app/store/shop")], &[NAMED.1]),
        ("a name is added", &[BLUE], &[("blue web", "app/shop/app/web/")], &["held with releaseName \"\""]),
        ("the default is spelled out", &[BLUE], &[("blue web", "app/shop/app/bootstrap-web-app/")], &[KEPT]),
        ("they are removed", &[NAMED], &[("red store", "app/shop/app")], &[NAMED.1]),
        (
            "the storage moves",
            &[NAMED],
            &[("red store", "app/shop/app/store/other")],
            &["held with storageNamespace \"shop\""],
        ),
        (
            "the chart has recorded no workload",
            &[("blue web", "web/release-blue")],
            &[("blue web", "app/shop/app/web/")],
            &["held with releaseName \"\""],
        ),
        (
            "another Release takes them over",
            &[NAMED],
            &[("new other", "app/shop/app/store/shop")],
            &[NAMED.1],
        ),
        (
            "two Releases share both",
            &[NAMED],
            &[("red store", "app/shop/app/store/shop"), ("new other", "app/x/app/store/shop")],
            &[NAMED.1, "held for shop/store"],
        ),
        (
            "two Releases share only the name",
            &[NAMED],
            &[("red store", "app/shop/app/store/shop"), ("new other", "app/x/app/store/x")],
            &[NAMED.1, "other/release-new/app/x/app/store/x"],
        ),
        (
            "they are the defaults of another workload",
            &[BLUE],
            &[("blue web", "app/shop/app"), ("new other", "app/x/app/bootstrap-web-app/flux-system")],
            &[KEPT, "held for flux-system/bootstrap-web-app"],
        ),
        (
            "they are those of its own release chart",
            &[],
            &[("new other", "app/x/app/bootstrap-other/")],
            &["held for flux-system/bootstrap-other"],
        ),
    ];
    for (what, running, claims, expected) in cases {
        assert_eq!(outcome(Some(running), &[], claims), expected, "{what}");
    }
}

#[test]
fn a_release_continues_its_own_workload_before_that_of_its_unique_name() {
    let claims = [("green web", "app/shop/app"), ("blue store", "app/shop/app")];
    assert_eq!(outcome(Some(&[BLUE]), &[], &claims), ["web-2/release-green/app/shop/app", KEPT]);

    let other = ("red store", "store/release-red/app/shop/app");
    assert_eq!(outcome(Some(&[BLUE, other]), &[], &claims[1..]), [KEPT, "without store"]);
}

#[test]
fn a_new_workload_avoids_the_helm_releases_of_all_others() {
    let long = "a123456789b123456789c123456789d123456789e123456789f123456789xyz";
    let cases: [(&str, Rows, Rows, &[&str]); 4] = [
        (
            "its name is that of a running workload",
            &[BLUE],
            &[("new web-app", "db//db"), ("blue web", "app/shop/app")],
            &["web-app-2/release-new/db//db", KEPT],
        ),
        (
            "its workload's name is that of a running release chart",
            &[("old a-b", "a-b/release-old/c//c")],
            &[("new a", "b//b"), ("old a-b", "c//c")],
            &["a-2/release-new/b//b", "a-b/release-old/c//c"],
        ),
        (
            "two new workloads have the same name",
            &[],
            &[("one a", "b-c//x"), ("two a-b", "c//x")],
            &["a/release-one/b-c//x", "a-b-2/release-two/c//x"],
        ),
        (
            "the workload is still being uninstalled",
            &[BLUE],
            &[("new web-app", "db//db")],
            &["web-app-2/release-new/db//db", "without web"],
        ),
    ];
    for (what, running, claims, expected) in cases {
        assert_eq!(outcome(Some(running), &[], claims), expected, "{what}");
    }
    let running =
        [("old other", "a123456789b123456789c123456789d123456789e123456789f123456789xyz/release-old/c//c")];
    let claim = ("new a123456789b123456789c123456789d123456789e123456789f123456789xyz", "d//d");
    let name = outcome(Some(&running), &[], &[claim])[0].split('/').next().unwrap().to_owned();
    assert!(name.len() <= 63 && name != long, "{name}");
}

#[test]
fn two_running_workloads_with_one_helm_release_get_no_chart() {
    let (blue, old) = (ObjectName::new("edge", "blue"), ObjectName::new("edge", "old"));
    let found = collision([(&blue, KEPT), (&old, "web-app/release-old/db//db")].into_iter());
    assert!(matches!(&found, Some(Hold::SameName { name, .. }) if name == "web-app"), "{found:?}");
    assert_eq!(collision([(&blue, KEPT), (&old, "web-app-2/release-old/db//db")].into_iter()), None);
}

#[test]
fn a_release_that_is_bound_again_takes_the_names_in_its_record_unless_it_asks_for_others() {
    let record = ("blue web", "shop/release-first/app/shop/app");
    for (claim, expected) in [
        (("blue web", "app/shop/app"), record.1),
        (("blue web", "app/moved/app"), "web/release-blue/app/moved/app"),
        (("green web", "app/shop/app"), "web/release-green/app/shop/app"),
    ] {
        assert_eq!(outcome_after(&[record], None, &[], &[claim]), [expected], "{claim:?}");
    }
    assert_eq!(outcome(None, &[], &[("blue web", "app/shop/app")]), [KEPT]);
}

#[test]
fn unknown_parts_of_an_identity_come_from_the_release() {
    for running in ["web/release-blue", "web/release-blue/app/shop/"] {
        assert_eq!(outcome(Some(&[("blue web", running)]), &[], &[("green web", "app/shop/app")]), [KEPT]);
    }
}

#[test]
fn a_stated_identity_replaces_the_recorded_one() {
    for (stated, claim, expected) in [
        ("old/release-red/app/shop/app", "app/shop/app", "old/release-red/app/shop/app"),
        ("web/release-blue/app/first/app", "app/shop/app", "held in namespace \"first\""),
        ("", "app/moved/app", "web/release-blue/app/moved/app"),
        ("web", "app/shop/app", "held for its annotation"),
        ("web/release blue", "app/shop/app", "held for its annotation"),
    ] {
        assert_eq!(
            outcome(Some(&[BLUE]), &[("web", stated)], &[("blue web", claim)]),
            [expected],
            "{stated}"
        );
    }
}

#[test]
fn an_identity_has_two_or_five_plain_parts() {
    for text in ["a/b", "a/b/c//", "a.1/B_2/c/d/e"] {
        assert_eq!(Identity::parse(text).map(|identity| identity.to_string()).as_deref(), Some(text));
    }
    for text in ["", "a", "/b", "a/", "a/b/c", "a/b/c/d", "a/b//d/e", "a/b/c/d/e/f", "a/b/c/d/$(e)"] {
        assert_eq!(Identity::parse(text), None, "{text}");
    }
}

#[test]
fn the_name_of_a_chart_is_the_stated_one_or_that_of_its_repository() {
    for (repository, stated, expected) in [
        ("ghcr.io/charts/web", None, "web"),
        ("oci://ghcr.io/charts/web/", Some(""), "web"),
        ("mirror.example/blobs/0a1b", Some("web"), "web"),
        ("", None, ""),
        // From `printf 'a/b' | sha256sum`.
        ("ghcr.io/web", Some("a/b"), "c14cddc0"),
    ] {
        let helm = stated.map(|name| HelmResource { name: name.into(), ..HelmResource::default() });
        assert_eq!(identity::chart_name(repository, helm.as_ref()), expected, "{repository}");
    }
}
