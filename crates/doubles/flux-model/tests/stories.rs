//! What the model does with sequences of bootstrap charts. The charts only have Chart.yaml and values.yaml.

use std::cell::Cell;
use std::collections::BTreeMap;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use flux_model::{Charts, Cluster, Event, HelmName, Mirror, Reference, Workload};
use serde_json::{Value, json};

/// A release in a bootstrap chart, with the content of its release chart.
#[derive(Clone)]
struct Release {
    unique_name: String,
    chart: String,
    entry: Value,
    values: Value,
}

/// A release of template 1 or 2 whose workload is the chart `app` in the namespace `web`.
fn release(unique_name: &str, chart: &str) -> Release {
    let values = json!({
        "component": { "name": "app" },
        "chart": { "url": "oci://apps/app", "ref": { "tag": "1.0.0" } },
        "targetNamespace": "web",
        "valuesJSON": "{}",
    });
    Release { unique_name: unique_name.to_owned(), chart: chart.to_owned(), entry: json!({}), values }
}

fn web() -> Release {
    release("web", "release-web")
}

impl Release {
    fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.values[field] = value.into();
        self
    }

    fn with_chart(self, url: &str, tag: &str) -> Self {
        self.with("chart", json!({ "url": url, "ref": { "tag": tag } }))
    }

    /// Turns it into a release of template 3.
    fn identity(mut self, identity: &str) -> Self {
        self.entry["name"] = identity.split('/').next().into();
        self.entry["identity"] = identity.into();
        self
    }

    /// Adds the settings of template 4 for its release chart.
    fn settings(self, settings: Value) -> Self {
        self.with("settingsJSON", settings.to_string())
    }

    fn named(self, release_name: &str, storage: &str) -> Self {
        self.settings(json!({ "helm": { "releaseName": release_name, "storageNamespace": storage } }))
    }

    fn depends_on(mut self, unique_name: &str) -> Self {
        self.entry["settingsJSON"] = json!({ "dependsOn": [unique_name] }).to_string().into();
        self
    }

    fn handed_over(mut self) -> Self {
        self.entry["settingsJSON"] = json!({ "removal": { "step": "HandOver" } }).to_string().into();
        self
    }

    fn assumed(mut self, identity: &str) -> Self {
        self.entry["assumed"] = true.into();
        self.identity(identity)
    }
}

fn package(name: &str, values: &Value) -> Bytes {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (file, text) in [("Chart.yaml", format!("name: {name}\n")), ("values.yaml", values.to_string())] {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, format!("{name}/{file}"), text.as_bytes()).unwrap();
    }
    archive.into_inner().unwrap().finish().unwrap().into()
}

#[derive(Default)]
struct Registry {
    by_digest: BTreeMap<String, Bytes>,
    pulls: Cell<usize>,
    /// The tag of the workloads that are not ready.
    slow: Option<String>,
}

impl Registry {
    /// Stores the release charts, and returns the bootstrap chart.
    fn push(&mut self, name: &str, releases: &[Release]) -> Bytes {
        let mut entries = serde_json::Map::new();
        for Release { unique_name, chart, entry, values } in releases {
            let digest = format!("{chart} {values}");
            self.by_digest.insert(digest.clone(), package(chart, values));
            let mut entry = entry.clone();
            entry["url"] = format!("oci://charts/{chart}").into();
            entry["ref"] = json!({ "digest": digest });
            entries.insert(unique_name.clone(), entry);
        }
        package(name, &json!({ "releases": entries }))
    }
}

impl Charts for Registry {
    fn pull(&self, _: &str, reference: &Reference) -> Option<Bytes> {
        self.pulls.set(self.pulls.get() + 1);
        self.by_digest.get(reference.digest.as_ref()?).cloned()
    }

    fn workload_chart(&self, url: &str, _: &Reference) -> Option<String> {
        url.rsplit('/').next().filter(|name| *name != "missing").map(str::to_owned)
    }

    fn is_ready(&self, workload: &Workload) -> bool {
        workload.reference.tag != self.slow
    }
}

#[derive(Default)]
struct Scene {
    registry: Registry,
    cluster: Cluster,
}

impl Scene {
    fn install(&mut self, releases: &[Release]) -> Vec<String> {
        let chart = self.registry.push("bootstrap-edge", releases);
        self.install_chart(&chart)
    }

    fn install_chart(&mut self, chart: &[u8]) -> Vec<String> {
        self.cluster.install(chart, &self.registry).iter().map(Event::to_string).collect()
    }
}

/// The releases of a first chart, those of a second one, and the events that the second one causes.
type Case<'a> = (&'a [Release], &'a [Release], &'a [&'a str]);

fn check(cases: &[Case<'_>]) {
    for (at, (before, after, expected)) in cases.iter().enumerate() {
        let mut scene = Scene::default();
        assert_eq!(scene.install(before).len(), before.len(), "case {at}");
        assert_eq!(scene.install(after), *expected, "case {at}");
    }
}

const INSTALLED: &str = "installed bootstrap-web-app";
const UPGRADED: &str = "upgraded bootstrap-web-app";
const CHANGED: &str = "uninstalled bootstrap-web-app: identity changed";
const REMOVED: &str = "uninstalled bootstrap-web-app: removed";
const IDENTITY: &str = "web/release-web/app/web/app";

#[test]
fn a_workload_is_only_upgraded_if_its_chart_or_its_values_change() {
    let one = || web().with("valuesJSON", r#"{"a": 1}"#);
    check(&[
        (&[], &[web()], &[INSTALLED]),
        (&[web()], &[], &[REMOVED]),
        (&[web()], &[web()], &[]),
        (&[web()], &[one()], &[UPGRADED]),
        (&[web()], &[web().with("valuesTemplate", "a: 1")], &[UPGRADED]),
        (&[web()], &[web().with("valuesTemplate", "# empty")], &[]),
        (&[web()], &[web().settings(json!({ "helm": { "patches": [{ "patch": "a" }] } }))], &[UPGRADED]),
        (&[web()], &[web().settings(json!({ "helm": { "timeout": "1h" }, "deletionPolicy": "Keep" }))], &[]),
        (&[web()], &[web().named("bootstrap-web-app", "flux-system")], &[]),
        (&[one()], &[one().with("valuesTemplate", "a: 2")], &[]),
        (&[web()], &[web().with_chart("oci://apps/app", "2.0.0")], &[UPGRADED]),
        (&[web()], &[web().with_chart("oci://mirror/app", "1.0.0")], &[UPGRADED]),
        (&[web()], &[web().with("inlineValues", false).identity(IDENTITY)], &[]),
        (&[web()], &[release("shop", "release-web").identity(IDENTITY)], &[]),
        (&[web().with("targetNamespace", Value::Null)], &[web().with("targetNamespace", "flux-system")], &[]),
    ]);
}

#[test]
fn a_change_of_identity_uninstalls_the_workload() {
    let moved = || web().with("targetNamespace", "shop");
    check(&[
        (&[web()], &[release("web", "release-green")], &[CHANGED, INSTALLED]),
        (&[web()], &[web().with_chart("oci://apps/other", "1.0.0")], &[CHANGED, INSTALLED]),
        (
            &[web()],
            &[web().with("component", json!({ "name": "db" }))],
            &["installed bootstrap-web-db", CHANGED],
        ),
        (&[web()], &[moved()], &[CHANGED, "left behind bootstrap-web-app in web", INSTALLED]),
        (&[web().named("web", "web")], &[web().named("shop", "web")], &[CHANGED, INSTALLED]),
        (&[web().named("web", "web")], &[web().named("web", "shop")], &[CHANGED, INSTALLED]),
        // The inner HelmRelease is deleted before it gets the new namespace.
        (&[web()], &[Release { chart: "release-green".into(), ..moved() }], &[CHANGED, INSTALLED]),
        (&[web()], &[release("shop", "release-web")], &["installed bootstrap-shop-app", REMOVED]),
        (&[web()], &[web().identity("web-2/release-web")], &["installed bootstrap-web-2-app", CHANGED]),
    ]);
}

#[test]
fn a_renamed_bootstrap_chart_uninstalls_all_workloads_before_its_guard_runs() {
    let mut scene = Scene::default();
    scene.install(&[web(), release("db", "release-db")]);
    let renamed = scene.registry.push("bootstrap-other", &[web().assumed("web/release-green/app/web/app")]);
    assert_eq!(
        scene.install_chart(&renamed),
        ["uninstalled bootstrap-db-app: identity changed", CHANGED, INSTALLED]
    );
}

#[test]
fn releases_with_a_helm_release_in_common_uninstall_each_other() {
    let other = || release("web-app", "release-other");
    let lost = "uninstalled bootstrap-web-app: name collision";
    let (other_installed, other_lost) =
        ("installed bootstrap-web-app-app", "uninstalled bootstrap-web-app-app: name collision");
    // The middle HelmRelease that overwrites the inner one has no target namespace.
    let left = "left behind bootstrap-web-app in web";
    let long = || web().with("component", json!({ "name": "app-app" }));
    check(&[
        (&[web()], &[web(), other()], &[lost, left, other_installed]),
        (
            &[web().with("targetNamespace", Value::Null)],
            &[web().with("targetNamespace", Value::Null), other()],
            &[lost, other_installed],
        ),
        (&[other()], &[web(), other()], &[other_lost, INSTALLED]),
        (
            &[web().named("a", "web")],
            &[web().named("a", "web"), release("www", "release-www").named("a", "web")],
            &[lost, "installed bootstrap-www-app"],
        ),
        (&[web()], &[other()], &[lost, left, other_installed, other_lost]),
        (&[long()], &[long(), other()], &[other_lost, other_installed]),
        (
            &[web()],
            &[web(), other().identity("web-app-2/release-other")],
            &["installed bootstrap-web-app-2-app"],
        ),
    ]);
}

#[test]
fn the_guard_refuses_an_assumed_identity_that_differs_from_the_running_one() {
    let green = || release("web", "release-green").assumed("web/release-green/app/web/app");
    let refused = "refused web=web/release-web/app/web/app";
    let moved = || web().with("targetNamespace", "shop").assumed("web/release-web/app/shop/app");
    let numbered = web().identity("web-2/release-web/app/web/app");
    check(&[
        (&[], &[green()], &[INSTALLED]),
        (&[web()], &[web().assumed(IDENTITY)], &[]),
        (&[web().identity(IDENTITY)], &[web().assumed(IDENTITY)], &[]),
        (&[web()], &[green(), release("db", "release-db")], &[refused]),
        (&[web().identity(IDENTITY)], &[green()], &[refused]),
        (&[web().identity(IDENTITY)], &[moved()], &[refused]),
        (&[numbered], &[web().assumed(IDENTITY)], &["refused web=web-2/release-web/app/web/app"]),
        // Earlier templates had no names for the Helm release.
        (&[web()], &[web().named("shop", "web").assumed("web/release-web/app/web/app/shop/web")], &[refused]),
        (
            &[web().named("shop", "web").identity("web/release-web/app/web/app/shop/web")],
            &[web().assumed(IDENTITY)],
            &["refused web=web/release-web/app/web/app/shop/web"],
        ),
        // The HelmReleases of earlier templates do not show the namespace.
        (&[web()], &[moved()], &[CHANGED, "left behind bootstrap-web-app in web", INSTALLED]),
    ]);
}

#[test]
fn long_names_are_shortened_on_both_levels() {
    let mut scene = Scene::default();
    scene.install(&[
        release(&"a".repeat(39), "one"),
        release(&format!("{}-{}", "b".repeat(31), "c".repeat(12)), "two"),
    ]);
    let names: Vec<_> = scene.cluster.workloads().map(|it| [&*it.owner, &it.helm_release]).collect();
    let expected = [
        [
            "bootstrap-aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
            "bootstrap-aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa-app",
        ],
        [
            "bootstrap-bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb-0ffbdd4597",
            "bootstrap-bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb-1f12b5acc0",
        ],
    ];
    assert_eq!(names, expected);
}

#[test]
fn a_chart_that_cannot_be_pulled_changes_nothing_and_is_tried_again() {
    let mut scene = Scene::default();
    scene.install(&[web()]);
    assert_eq!(scene.install_chart(b"no chart"), ["failed bootstrap"]);
    assert_eq!(
        scene.install(&[web().with_chart("oci://apps/missing", "1.0.0")]),
        ["failed bootstrap-web-app"]
    );

    let chart = scene.registry.push("bootstrap-edge", &[web().with("valuesJSON", r#"{"a": 1}"#)]);
    let stored = std::mem::take(&mut scene.registry.by_digest);
    assert_eq!(scene.install_chart(&chart), ["failed bootstrap-web"]);
    scene.registry.by_digest = stored;
    assert_eq!(scene.install_chart(&chart), [UPGRADED]);
}

#[test]
fn an_unchanged_release_chart_is_not_pulled_again() {
    let mut scene = Scene::default();
    scene.install(&[web()]);
    scene.install(&[web(), release("db", "release-db")]);
    assert_eq!(scene.registry.pulls.get(), 2);
}

#[test]
fn a_workload_shows_its_merged_values_and_its_last_origin() {
    let mut scene = Scene::default();
    scene.install(&[web()]);
    let mut changed = web()
        .with("valuesTemplate", "map: {a: 1, b: 1, c: 1}\nlist: [1, 2]\ngone: 1")
        .with("valuesJSON", r#"{"map": {"b": 2, "c": 2}, "list": [3], "gone": null}"#);
    changed.entry["targetValuesJSON"] = r#"{"map": {"c": 3}}"#.into();
    scene.install(std::slice::from_ref(&changed));
    scene.install(&[Release { unique_name: "shop".into(), ..changed.identity(IDENTITY) }]);

    let workload = scene.cluster.workloads().next().unwrap();
    assert_eq!(*workload.values, json!({ "map": { "a": 1, "b": 2, "c": 3 }, "list": [3], "gone": null }));
    assert_eq!((&*workload.unique_name, &*workload.release_chart), ("shop", "oci://charts/release-web"));
    assert_eq!((workload.uid, workload.revision), (1, 2));
}

impl Scene {
    /// Returns the name, the UID and the revision of each Helm release.
    fn helm_releases(&self) -> Vec<(&str, u64, u64)> {
        self.cluster.helm_releases().map(|(name, it)| (&*name.release_name, it.uid, it.revision)).collect()
    }

    /// Returns each release that waits, with its dependency.
    fn waiting(&self) -> Vec<(&str, &str)> {
        self.cluster.releases().filter_map(|it| Some((it.unique_name, it.waits_for?))).collect()
    }
}

const NOTHING: [&str; 0] = [];

#[test]
fn only_a_helm_release_with_the_same_name_and_storage_is_adopted() {
    for (release_name, storage, event, expected) in [
        ("shop", "web", UPGRADED, &[("shop", 1, 2)][..]),
        ("shop", "other", INSTALLED, &[("shop", 2, 1), ("shop", 1, 1)]),
        ("other", "web", INSTALLED, &[("other", 2, 1), ("shop", 1, 1)]),
    ] {
        let mut scene = Scene::default();
        let name = HelmName { storage_namespace: "web".into(), release_name: "shop".into() };
        scene.cluster.install_plain(name, Workload::default());
        assert_eq!(scene.install(&[web().named(release_name, storage)]), [event]);
        assert_eq!(scene.helm_releases(), expected);
    }
}

#[test]
fn a_workload_that_was_handed_over_stays_as_a_plain_release_until_it_is_adopted() {
    let mut scene = Scene::default();
    scene.install(&[web()]);
    assert_eq!(scene.install(&[web().with("valuesJSON", r#"{"a": 1}"#).handed_over()]), NOTHING);
    assert!(scene.cluster.releases().all(|release| release.is_handed_over));
    assert_eq!(scene.install(&[]), NOTHING);
    assert_eq!(scene.cluster.workloads().count(), 0);
    assert_eq!(scene.install(&[web()]), [UPGRADED]);
    assert_eq!(scene.helm_releases(), [("bootstrap-web-app", 1, 2)]);
}

#[test]
fn a_kept_workload_that_misses_the_hand_over_keeps_its_helm_release_object() {
    let kept = || web().settings(json!({ "deletionPolicy": "Keep" }));
    let mut scene = Scene::default();
    scene.install(&[kept()]);
    assert_eq!(scene.install(&[]), NOTHING);
    assert_eq!((scene.cluster.releases().count(), scene.cluster.workloads().count()), (0, 1));
    assert_eq!(scene.install(&[web()]), NOTHING);
    assert_eq!(scene.install(&[]), [REMOVED]);
}

#[test]
fn dependents_are_installed_and_upgraded_after_their_dependencies_are_ready() {
    let stack = |db_tag: &str, tag: &str| {
        [
            release("app", "release-app").with_chart("oci://apps/app", tag).depends_on("cache"),
            release("cache", "release-cache").depends_on("db"),
            release("db", "release-db").with_chart("oci://apps/app", db_tag),
        ]
    };
    let mut scene = Scene::default();
    let installed = ["db", "cache", "app"].map(|name| format!("installed bootstrap-{name}-app"));
    assert_eq!(scene.install(&stack("1", "1")), installed);

    scene.registry.slow = Some("slow".into());
    assert_eq!(scene.install(&stack("slow", "2")), ["upgraded bootstrap-db-app"]);
    assert_eq!(scene.waiting(), [("app", "cache"), ("cache", "db")]);
    scene.registry.slow = None;
    assert_eq!(scene.install(&stack("slow", "2")), ["upgraded bootstrap-app-app"]);
    assert_eq!(scene.waiting(), []);
}

#[test]
fn a_dependent_waits_in_a_cycle_and_for_a_chart_that_cannot_be_pulled() {
    let db = || release("db", "release-db");
    let changed = web().with("valuesJSON", r#"{"a": 1}"#).depends_on("db");
    check(&[
        (&[], &[web().depends_on("db"), db().depends_on("web")], &[]),
        (
            &[web(), db()],
            &[changed, db().with_chart("oci://apps/missing", "2")],
            &["failed bootstrap-db-app"],
        ),
        // The template leaves out a dependency that the bootstrap chart does not contain.
        (&[], &[web().depends_on("db")], &[INSTALLED]),
    ]);
}

#[test]
fn a_cluster_with_a_mirror_only_pulls_from_there_and_keeps_its_workloads() {
    struct Site<'a>(&'a Registry);
    impl Charts for Site<'_> {
        fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes> {
            self.0.pull(url, reference).filter(|_| url == "oci://site:80/solar/charts/release-web")
        }

        fn workload_chart(&self, url: &str, _: &Reference) -> Option<String> {
            (url == "oci://site:80/solar/apps_5000/app").then(|| "app".to_owned())
        }
    }
    let version = |tag| [web().with_chart("oci://apps:5000/app", tag)];
    let mut scene = Scene::default();
    scene.install(&version("1"));
    for (tag, url, expected) in [
        ("1", "site:80/solar", &[][..]),
        ("2", "site:80/elsewhere", &["failed bootstrap-web"]),
        ("2", "oci://site:80/solar/", &[UPGRADED]),
    ] {
        let chart = scene.registry.push("bootstrap-edge", &version(tag));
        let events = scene.cluster.install(&chart, &Mirror { url, charts: &Site(&scene.registry) });
        assert_eq!(events.iter().map(Event::to_string).collect::<Vec<_>>(), expected, "{url}");
    }
}
