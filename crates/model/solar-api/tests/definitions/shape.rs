//! Columns, short names, selectable fields, defaults and pruning.

use kube::ResourceExt as _;
use serde_json::json;

use crate::support::{ServerKind, definition, good_of, object, on_both_servers};

#[test]
fn every_kind_has_its_short_name_columns_and_selectable_fields() {
    // Kind, short name, columns without Age (wide ones in parentheses), selectable fields.
    let table: [(&str, &str, &[&str], &[&str]); 15] = [
        ("Component", "comp", &["Registry", "Repository", "Discovery"], &[]),
        (
            "ComponentVersion",
            "cv",
            &["Component", "Tag", "Available", "Reason", "(Component Name)"],
            &[".spec.componentRef.name", ".spec.digest"],
        ),
        ("Registry", "reg", &["Hostname", "Ready", "Reason", "Plain HTTP"], &[]),
        (
            "RegistryBinding",
            "rb",
            &["Target", "Registry"],
            &[".spec.targetRef.name", ".spec.registryRef.name"],
        ),
        (
            "Release",
            "rel",
            &[
                "State",
                "Current",
                "Reason",
                "Commit",
                "Chart",
                "ComponentVersion",
                "(Resolved)",
                "(Updating)",
                "(Behind)",
                "(Failed)",
                "(Silent)",
                "(Rollout)",
                "(Stage)",
                "(Progress)",
                "(Ready)",
            ],
            &[".spec.componentVersionRef.name"],
        ),
        (
            "ReleaseBinding",
            "rlb",
            &["Target", "Release", "Accepted"],
            &[".spec.targetRef.name", ".spec.releaseRef.name"],
        ),
        ("ReleaseRevision", "rrev", &["Release", "ComponentVersion"], &[".spec.releaseRef.name"]),
        (
            "RolloutCheck",
            "rchk",
            &["Release", "Revision", "Stage", "Check", "Result"],
            &[".spec.releaseRef.name"],
        ),
        ("Profile", "prf", &["Release", "Matched", "Selects"], &[".spec.releaseRef.name"]),
        ("ReferenceGrant", "rg", &[], &[]),
        (
            "Target",
            "tgt",
            &["Registry", "Ready", "Reason", "Version", "Installed", "(Releases)", "(Bootstrap)"],
            &[".spec.renderRegistryRef.name"],
        ),
        ("TargetReport", "trep", &["Version", "Observed", "Problem"], &[]),
        ("RenderTask", "rt", &["Owner Kind", "Owner Name", "Status"], &[".spec.ownerName"]),
        (
            "RenderArtifact",
            "ra",
            &["Repository", "Tag", "Ready", "ChartURL", "Cleanup"],
            &[".spec.repository", ".spec.registryRef.name"],
        ),
        (
            "RenderBinding",
            "rbin",
            &["Artifact", "Owner Kind", "Owner Name"],
            &[".spec.renderArtifactRef.name", ".spec.ownerName"],
        ),
    ];
    let crds = solar_api::crds();
    assert_eq!(crds.len(), table.len());
    for (kind, short, columns, fields) in table {
        let crd = crds.iter().find(|crd| crd.spec.names.kind == kind).unwrap();
        let version = &crd.spec.versions[0];
        assert_eq!(crd.spec.names.short_names.as_deref(), Some(&[short.to_owned()][..]), "{kind}");
        let mut found: Vec<String> = version
            .additional_printer_columns
            .iter()
            .flatten()
            .map(|column| match column.priority {
                Some(1) => format!("({})", column.name),
                _ => column.name.clone(),
            })
            .collect();
        assert_eq!(found.pop().as_deref(), Some("Age"), "{kind}");
        assert_eq!(found, columns, "{kind}");
        let selectable: Vec<&str> =
            version.selectable_fields.iter().flatten().map(|field| field.json_path.as_str()).collect();
        assert_eq!(selectable, fields, "{kind}");
        assert_eq!(crd.spec.scope, "Namespaced", "{kind}");
        let has_status =
            version.subresources.as_ref().is_some_and(|subresources| subresources.status.is_some());
        let no_status =
            ["ReferenceGrant", "ReleaseRevision", "RenderBinding", "RolloutCheck"].contains(&kind);
        assert_eq!(has_status, !no_status, "{kind}");
        assert!(crd.name_any().ends_with(".solar.opendefense.cloud"));
    }
}

fn omitted_fields_have_their_defaults(server: ServerKind) {
    server.run(async |api| {
        let defaults = [
            ("Registry", "/spec/plainHTTP", json!(false)),
            ("Release", "/spec/priority", json!(0)),
            ("RenderTask", "/spec/plainHTTP", json!(false)),
            ("ComponentVersion", "/spec/resources/chart/insecure", json!(false)),
            ("RenderTask", "/spec/release/input/resources/chart/insecure", json!(false)),
            ("RenderTask", "/spec/release/chart/description", json!("")),
            ("RenderTask", "/spec/release/chart/appVersion", json!("")),
            ("RenderTask", "/spec/release/targetNamespace", json!("")),
            ("RenderTask", "/spec/release/values", json!({})),
        ];
        for (number, (kind, pointer, default)) in defaults.into_iter().enumerate() {
            let (plural, spec) = good_of(kind);
            let created =
                api.create(plural, &object(kind, &format!("defaults-{number}"), &spec)).await.unwrap();
            assert_eq!(created.pointer(pointer), Some(&default), "{kind} {pointer}");
        }
    });
}

fn unknown_fields_outside_of_values_and_userdata_are_pruned(server: ServerKind) {
    server.run(async |api| {
        for (kind, parent) in [
            ("Component", ""),
            ("ComponentVersion", "/resources/chart/helm"),
            ("Registry", ""),
            ("Release", "/componentVersionRef"),
            ("ReferenceGrant", "/from/0"),
            ("Target", "/renderRegistryRef"),
            ("RenderTask", "/release/input/resources/chart"),
            ("RenderTask", "/release"),
        ] {
            let (plural, mut spec) = good_of(kind);
            spec.pointer_mut(parent).unwrap()["unknown"] = json!(1);
            let name = format!("pruned{}", parent.replace('/', "-").to_lowercase());
            let created = api.create(plural, &object(kind, &name, &spec)).await.unwrap();
            let stored = created.pointer(&format!("/spec{parent}")).unwrap();
            assert_eq!(stored.get("unknown"), None, "{kind} {parent}");
        }
    });
}

fn package_revisions_are_shown_and_selected_as_those_of_porch_and_say_whether_they_are_ready(
    server: ServerKind,
) {
    server.run(async |api| {
        let (plural, spec) = good_of("PackageRevision");
        let mut revision = object("PackageRevision", "latest", &spec);
        revision["metadata"]["labels"] = json!({ solar_api::names::LATEST_REVISION_LABEL: "true" });
        let created = api.create(plural, &revision).await.unwrap();
        assert_eq!(created["spec"]["lifecycle"], "Draft");
        let accept = "application/json;as=Table;v=v1;g=meta.k8s.io";
        let table = api.list(plural, "fieldSelector=spec.lifecycle%3DDraft", accept).await.unwrap();
        let columns = table["columnDefinitions"].as_array().unwrap();
        let columns: Vec<&str> = columns.iter().map(|column| column["name"].as_str().unwrap()).collect();
        let expected = [
            "Name",
            "Package",
            "WorkspaceName",
            "Revision",
            "Latest",
            "Lifecycle",
            "Repository",
            "Ready",
            "Age",
        ];
        assert_eq!(columns, expected);
        assert_eq!(table["rows"][0]["cells"][4], "true");
    });
    let names = &definition("PackageRevision").spec.names;
    assert_eq!(names.short_names.as_deref(), Some(&["rpkg".to_owned()][..]));
}

on_both_servers! {
    omitted_fields_have_their_defaults,
    unknown_fields_outside_of_values_and_userdata_are_pruned,
    package_revisions_are_shown_and_selected_as_those_of_porch_and_say_whether_they_are_ready,
}
