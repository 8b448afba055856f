//! The chart that gives teams their namespaces and accounts.

use serde_json::{Value, json};

use crate::consumers::helm::{Helm, documents};

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/helm/solar-teams");

fn render(helm: &Helm, teams: &Value) -> Result<Vec<Value>, String> {
    helm.try_run(&["template", "teams", CHART, "--set-json", &format!("teams={teams}")])
        .map(|it| documents(&it))
}

#[test]
fn each_team_gets_an_account_with_rights_in_its_namespaces_which_are_never_deleted() {
    let Some(helm) = Helm::find() else { return };
    let teams = json!([{ "name": "bakery" }, { "name": "1", "namespaces": ["bakery", "no"], "clusterRole": "view", "labels": { "a": "b" } }]);
    let objects = render(&helm, &teams).unwrap();
    let line = |it: &Value| {
        let parts =
            [&it["kind"], &it["metadata"]["namespace"], &it["metadata"]["name"], &it["subjects"][0]["name"]];
        parts.iter().filter_map(|it| it.as_str()).collect::<Vec<_>>().join(" ")
    };
    let mut lines: Vec<_> = objects.iter().map(line).collect();
    lines.sort();
    let expected = [
        "Namespace bakery",
        "Namespace no",
        "RoleBinding bakery 1-view 1",
        "RoleBinding bakery bakery-admin bakery",
        "RoleBinding no 1-view 1",
        "ServiceAccount flux-system 1",
        "ServiceAccount flux-system bakery",
    ];
    assert_eq!(lines, expected);
    for namespace in objects.iter().filter(|it| it["kind"] == "Namespace") {
        assert_eq!(namespace["metadata"]["annotations"]["helm.sh/resource-policy"], "keep");
        assert_eq!(namespace["metadata"]["labels"], json!({ "a": "b" }));
    }
}

#[test]
fn a_slip_in_the_list_of_teams_is_named() {
    let Some(helm) = Helm::find() else { return };
    for (teams, said) in [
        (json!([{ "name": "a" }, { "name": "a" }]), "teams has a twice"),
        (json!([{ "name": "a", "namespaces": ["flux-system"] }]), "may not have the namespace flux-system"),
        (json!([{ "name": "a", "namespace": "b" }]), "namespace"),
        (json!([{ "name": "Bakery" }]), "pattern"),
    ] {
        let refusal = render(&helm, &teams).unwrap_err();
        assert!(refusal.contains(said), "{teams}: {refusal}");
    }
}
