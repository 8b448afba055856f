//! The length of the report.

use serde_json::{Value, json};
use solar_convert::Options;

use super::argo::CHART;
use super::flux::{cluster, helm_release, kustomization};
use super::identity::{TEMPLATE, deployed, generated, set};
use super::{CONFIG_MAP, Outcome, object, options};

/// Returns what one team has on the cluster `site`. It has findings of each kind, whose texts no other team shares.
fn team(team: &str, site: &str, is_aside: bool) -> Vec<Value> {
    let name = |what: &str| format!("{what}-{team}");
    let variables = json!({ "postBuild": { "substituteFrom": [{ "kind": "ConfigMap", "name": name("site") }] }, "path": "root" });
    let mut parent = kustomization(
        &name("parent"),
        variables,
        &[&format!("web-{team}_helm.toolkit.fluxcd.io_HelmRelease")],
    );
    parent["spec"][name("unknown")] = json!(true);
    let web = helm_release(&name("web"), json!({ "timeout": format!("{}m", site.len()) }));
    let helm = json!({ "ignoreMissingValueFiles": true, "valueFiles": [format!("/{site}/{team}.yaml")] });
    let mut shop = deployed(&format!("shop-{team}-{site}"), site, json!({ "helm": helm }));
    shop["status"]["sync"]["revision"] =
        json!(format!("{:020x}{:020x}", u64::from_str_radix(team, 36).unwrap(), site.len()));
    let mut objects = vec![
        parent,
        web,
        set(&name("shop"), json!([{ "git": { "files": [{ "path": name("file") }] } }])),
        generated(&name("shop"), shop),
        object("Alert", &name("alert"), json!({})),
    ];
    let unknown = json!({ name("first"): 1, name(&"long".repeat(60)): 2 });
    objects.extend(is_aside.then(|| helm_release(&name("odd"), unknown)));
    objects
}

#[test]
fn the_report_has_a_hundred_readable_lines_and_one_for_each_application_that_is_set_aside() {
    let defaults = ("fleet/defaults.yaml", "kind: ReleaseDefaults\nspec: {restartOnConfig: true}");
    let files = [CHART, TEMPLATE, ("root/a.yaml", CONFIG_MAP), defaults];
    let options = Options { canary: Some("x".to_owned()), ..options() };
    for (sites, teams, aside) in [(1, 1, 0), (2, 4, 4), (3, 120, 0), (2, 120, 120), (40, 3, 1)] {
        let names: Vec<_> = (1..=sites).map(|it| "x".repeat(it)).collect();
        let objects = |site: &str| {
            (0..teams).flat_map(|it| team(&format!("t{it}e"), site, it < aside)).collect::<Vec<_>>()
        };
        let clusters: Vec<_> = names.iter().map(|it| (&**it, cluster(&objects(it)))).collect();
        let outcome = Outcome::with(&options, &clusters, &files);
        let (printed, whole) = (&outcome.printed, &outcome.files[".report.txt"]);
        outcome.assert_says(&[&format!("{} converted, {aside} set aside", 2 * teams), ".before-edit.sh"]);
        assert!(printed.lines().count() <= 100 + aside, "{printed}");
        assert_eq!(printed.lines().find(|it| it.chars().count() > 140), None, "{printed}");
        assert!((0..aside).all(|it| printed.contains(&format!("odd-t{it}e"))), "{printed}");
        assert_eq!(outcome.report.contains("All 360 are below x/, xx/, xxx/:"), sites * teams == 360);
        // No kind of finding is lost, and the file has all that is cut.
        let is_title = |it: &&str| !it.starts_with([' ', '#']) && it.ends_with(':');
        assert!(whole.lines().filter(is_title).all(|it| printed.contains(it)), "{printed}");
        for (site, team) in names.iter().flat_map(|site| (0..teams).map(move |it| (site, it))) {
            assert!(whole.contains(&format!(" {site}/t{team}e.yaml")), "{whole}");
        }
        let is_whole = printed.starts_with(whole.split_once('\n').unwrap().1);
        assert_eq!(
            (is_whole, printed.contains("fleet/.report.txt has all")),
            (teams == 1, teams != 1),
            "{printed}"
        );
    }
}
