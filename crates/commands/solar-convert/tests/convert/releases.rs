//! Which clusters share a Release.

use serde_json::{Value, json};

use super::flux::{cluster, helm_release, kustomization};
use super::identity::{releases, with_canary};
use super::{CONFIG_MAP, Outcome, STAGES, options};

fn web(version: &str) -> Vec<Value> {
    let mut web = helm_release("web", json!({}));
    web["spec"]["chart"]["spec"]["version"] = json!(version);
    cluster(&[web])
}

#[test]
fn clusters_only_share_a_release_that_has_stages_and_the_report_says_so() {
    let separate = ["web/web-lab: lab", "web/web-prod: prod", "web/web: edge"];
    for (options, files, version_of_lab, expected, sharing) in [
        (options(), &[][..], "1.0.0", &separate[..], None),
        (with_canary(), &[], "1.0.0", &["web/web: edge lab prod"], Some("web")),
        (with_canary(), &[], "2.0.0", &["web/web-edge: edge", "web/web-prod: prod", "web/web: lab"], None),
        (options(), &[STAGES], "1.0.0", &["web/web: edge lab prod"], Some("web")),
        (with_canary(), &[STAGES], "2.0.0", &["web/web-edge: edge prod", "web/web: lab"], Some("web-edge")),
    ] {
        let clusters = [("edge", web("1.0.0")), ("lab", web(version_of_lab)), ("prod", web("1.0.0"))];
        let outcome = Outcome::with(&options, &clusters, files);
        assert_eq!(releases(&outcome), expected);
        let named = outcome.printed.split_once("now share the chart version");
        assert_eq!(named.and_then(|it| it.1.lines().nth(1)).map(str::trim), sharing, "{expected:?}");
        assert_eq!(outcome.printed.contains("Each cluster has its own Release"), expected == separate);
    }
}

#[test]
fn clusters_only_share_an_overlay_under_stages() {
    let shop = kustomization("shop", json!({ "images": [{ "name": "shop", "newTag": "v1" }] }), &[]);
    let clusters = ["lab", "prod"].map(|it| (it, cluster(std::slice::from_ref(&shop))));
    let files = [("shop/a.yaml", CONFIG_MAP)];
    let overlays = |it: &Outcome| it.files.keys().filter(|it| it.ends_with("/kustomization.yaml")).count();
    let (separate, staged) = (Outcome::of(&clusters, &files), Outcome::staged(&clusters, &files));
    assert_eq!([&separate, &staged].map(overlays), [2, 1]);
    assert_eq!([separate, staged].map(|it| it.printed.contains("now share an overlay")), [false, true]);
}

#[test]
fn the_report_names_the_label_of_the_first_stage_if_clusters_share_a_version() {
    let defaults =
        STAGES.1.replace("name: first", "name: first, targetSelector: {matchLabels: {ring: canary}}");
    for (version_of_lab, expected) in [("1.0.0", true), ("2.0.0", false)] {
        let clusters = [("lab", web(version_of_lab)), ("prod", web("1.0.0"))];
        let printed = Outcome::of(&clusters, &[(STAGES.0, &defaults)]).printed;
        assert_eq!(
            printed.contains("to go first, its Target needs:\n      ring=canary\n"),
            expected,
            "{printed}"
        );
    }
}
