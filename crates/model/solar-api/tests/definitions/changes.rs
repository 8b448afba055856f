//! Which changes of stored objects are accepted, and the errors for others.

use serde_json::{Value, json};

use crate::support::{ServerKind, good_of, object, on_both_servers, on_embedded, refusal, with};

/// Kind, the fields to set first, the refused patch, and the error.
pub type OnChange = (&'static str, Value, Value, &'static str);

const SOURCE: &str = "spec: Invalid value: spec.source is immutable: create another PackageRevision";
const PUBLISHED: &str = "spec: Invalid value: the package is published, and its content cannot be changed: create another \
                         PackageRevision with spec.source.copyFrom";

pub fn on_change() -> Vec<OnChange> {
    let package = |patch: Value, says: &'static str| {
        ("PackageRevision", json!({ "source": { "init": {} } }), json!({ "spec": patch }), says)
    };
    let immutable = |field: &'static str, value: Value, says: &'static str| {
        ("RenderArtifact", json!({}), json!({ "spec": { field: value } }), says)
    };
    let binding =
        |patch: Value, says: &'static str| ("RenderBinding", json!({}), json!({ "spec": patch }), says);
    vec![
        (
            "Release",
            json!({ "uniqueName": "web" }),
            json!({ "spec": { "uniqueName": "other" } }),
            "spec.uniqueName: Invalid value: \"other\": spec.uniqueName cannot be changed once set: set it back, or create another Release",
        ),
        (
            "Release",
            json!({ "uniqueName": "web" }),
            json!({ "spec": { "uniqueName": null } }),
            "spec: Invalid value: spec.uniqueName cannot be removed once set: set it back, or create another Release",
        ),
        (
            "RenderTask",
            json!({}),
            json!({ "spec": { "tag": "v2" } }),
            "spec: Invalid value: spec is immutable: delete the RenderTask and create another one",
        ),
        (
            "RenderTask",
            json!({}),
            json!({ "spec": { "registryRef": { "name": "r" } } }),
            "spec: Invalid value: spec is immutable: delete the RenderTask and create another one",
        ),
        (
            "RenderTask",
            json!({}),
            json!({ "spec": { "tag": "v2" }, "status": { "digest": "sha256:0" } }),
            "spec: Invalid value: spec is immutable: delete the RenderTask and create another one",
        ),
        (
            "ReleaseRevision",
            json!({}),
            json!({ "spec": { "targetNamespace": "other" } }),
            "spec: Invalid value: spec is immutable: edit the Release instead",
        ),
        (
            "RolloutCheck",
            json!({}),
            json!({ "spec": { "result": "Failed" } }),
            "spec: Invalid value: spec is immutable: record another result instead",
        ),
        immutable(
            "baseURL",
            json!("other"),
            "spec.baseURL: Invalid value: \"other\": spec.baseURL is immutable: delete the RenderArtifact and let another one be created",
        ),
        immutable(
            "repository",
            json!("other"),
            "spec.repository: Invalid value: \"other\": spec.repository is immutable: delete the RenderArtifact and let another one be created",
        ),
        immutable(
            "tag",
            json!("other"),
            "spec.tag: Invalid value: \"other\": spec.tag is immutable: delete the RenderArtifact and let another one be created",
        ),
        binding(
            json!({ "renderArtifactRef": { "name": "other" } }),
            "spec.renderArtifactRef: Invalid value: spec.renderArtifactRef is immutable: delete the RenderBinding and create another one",
        ),
        binding(
            json!({ "ownerKind": "Other" }),
            "spec.ownerKind: Invalid value: \"Other\": spec.ownerKind is immutable: delete the RenderBinding and create another one",
        ),
        binding(
            json!({ "ownerName": "other" }),
            "spec.ownerName: Invalid value: \"other\": spec.ownerName is immutable: delete the RenderBinding and create another one",
        ),
        binding(
            json!({ "ownerNamespace": "other" }),
            "spec.ownerNamespace: Invalid value: \"other\": spec.ownerNamespace is immutable: delete the RenderBinding and create another one",
        ),
        package(
            json!({ "packageName": "other" }),
            "spec.packageName: Invalid value: \"other\": spec.packageName is immutable: create another PackageRevision",
        ),
        package(
            json!({ "repository": "other" }),
            "spec.repository: Invalid value: \"other\": spec.repository is immutable: create another PackageRevision",
        ),
        package(
            json!({ "workspaceName": "other" }),
            "spec.workspaceName: Invalid value: \"other\": spec.workspaceName is immutable: create another PackageRevision",
        ),
        package(json!({ "source": { "init": { "site": "s" } } }), SOURCE),
        package(json!({ "source": null }), SOURCE),
        ("PackageRevision", json!({}), json!({ "spec": { "source": { "init": {} } } }), SOURCE),
        (
            "PackageRevisionResources",
            json!({ "revision": 1 }),
            json!({ "spec": { "resources": { "Kptfile": "other" } } }),
            PUBLISHED,
        ),
        (
            "PackageRevisionResources",
            json!({ "revision": 1 }),
            json!({ "spec": { "revision": 2 } }),
            PUBLISHED,
        ),
    ]
}

fn immutable_fields_are_refused_with_a_way_to_continue(server: ServerKind) {
    server.run(async |api| {
        for (number, (kind, set, patch, says)) in on_change().into_iter().enumerate() {
            let (plural, mut spec) = good_of(kind);
            for (field, value) in set.as_object().unwrap() {
                spec[field] = value.clone();
            }
            let name = format!("change-{number}");
            api.create(plural, &object(kind, &name, &spec)).await.unwrap();
            let said = api.patch(plural, &name, &patch).await.expect_err(&format!("{kind} took {patch}"));
            assert_eq!(said, refusal(kind, &name, &[says]));
            let labelled = json!({ "metadata": { "labels": { "a": "b" } } });
            let taken = api.patch(plural, &name, &labelled).await;
            assert!(taken.is_ok(), "{kind} still takes other changes: {taken:?}");
        }
    });
}

fn a_unique_name_a_lifecycle_and_a_revision_may_be_set_later_and_a_registry_reference_may_move(
    server: ServerKind,
) {
    server.run(async |api| {
        for (kind, patch) in [
            ("Release", json!({ "spec": { "uniqueName": "web" } })),
            ("RenderArtifact", json!({ "spec": { "registryRef": { "name": "r" } } })),
            ("RenderBinding", json!({ "spec": { "registryRef": { "name": "r", "namespace": "n" } } })),
            ("PackageRevision", json!({ "spec": { "lifecycle": "DeletionProposed" } })),
            ("PackageRevisionResources", json!({ "spec": { "revision": 3, "resources": { "a": "b" } } })),
        ] {
            let (plural, spec) = good_of(kind);
            api.create(plural, &object(kind, "later", &spec)).await.unwrap();
            let taken = api.patch(plural, "later", &patch).await;
            assert!(taken.is_ok(), "{kind}: {taken:?}");
        }
    });
}

fn a_unique_name_can_be_removed_by_null_or_by_omission(server: ServerKind) {
    server.run(async |api| {
        let (plural, mut spec) = good_of("Release");
        spec["uniqueName"] = json!("web");
        let mut named = api.create(plural, &object("Release", "named", &spec)).await.unwrap();
        let said = "spec: Invalid value: spec.uniqueName cannot be removed once set: set it back, or create \
                    another Release";
        named["spec"]["uniqueName"] = Value::Null;
        let refused = api.replace(plural, "named", &named).await;
        assert_eq!(refused.unwrap_err(), refusal("Release", "named", &[said]));
        named["spec"].as_object_mut().unwrap().remove("uniqueName");
        let refused = api.replace(plural, "named", &named).await;
        assert_eq!(refused.unwrap_err(), refusal("Release", "named", &[said]));
    });
}

fn a_grant_may_list_groups_and_kinds_that_the_controller_does_not_know(server: ServerKind) {
    server.run(async |api| {
        let (plural, mut spec) = good_of("ReferenceGrant");
        api.create(plural, &object("ReferenceGrant", "wider", &spec)).await.unwrap();
        let route = json!({ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": "web" });
        spec["from"].as_array_mut().unwrap().push(route);
        spec["to"] = json!([
            { "group": "solar.opendefense.cloud", "kind": "ComponentVersion" },
            { "group": "solar.opendefense.cloud", "kind": "Component" },
            { "group": "", "kind": "Secret" },
        ]);
        let taken = api.patch(plural, "wider", &json!({ "spec": spec })).await;
        assert!(taken.is_ok(), "{taken:?}");
    });
}

#[test]
fn a_registry_from_before_its_hostname_was_checked_can_be_labelled_and_corrected() {
    on_embedded(async |server, api| {
        let current = solar_api::crds().into_iter().find(|crd| crd.spec.names.kind == "Registry").unwrap();
        let mut earlier = serde_json::to_value(&current).unwrap();
        let hostname = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/hostname";
        let hostname = earlier.pointer_mut(hostname).unwrap().as_object_mut().unwrap();
        hostname.remove("x-kubernetes-validations").expect("it is checked");
        server.apply_crd(earlier).unwrap();
        let (plural, good) = good_of("Registry");
        let wrong = with(good.clone(), "/hostname", &json!("*.io"));
        api.create(plural, &object("Registry", "earlier", &wrong)).await.unwrap();
        server.apply_crd(current).unwrap();

        let patch = async |change: Value| api.patch(plural, "earlier", &change).await;
        let other_field = json!({ "metadata": { "labels": { "a": "b" } }, "spec": { "plainHTTP": true } });
        let taken = patch(other_field).await;
        assert!(taken.is_ok(), "{taken:?}");
        let said = patch(json!({ "spec": { "hostname": "*.example" } })).await.unwrap_err();
        assert!(said.contains("spec.hostname: Invalid value"), "{said}");
        let taken = patch(json!({ "spec": good })).await;
        assert!(taken.is_ok(), "{taken:?}");
    });
}

on_both_servers! {
    immutable_fields_are_refused_with_a_way_to_continue,
    a_unique_name_a_lifecycle_and_a_revision_may_be_set_later_and_a_registry_reference_may_move,
    a_unique_name_can_be_removed_by_null_or_by_omission,
    a_grant_may_list_groups_and_kinds_that_the_controller_does_not_know,
}
