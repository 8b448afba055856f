//! Server-side apply: merging, removal, conflicts, options and invalid bodies.

use serde_json::{Value, json};

use crate::behaviour::{
    case::{APPLY, Case, Kind, cases, until, version},
    managers::owners,
};

/// Widgets with each type of list and map.
async fn shapes(case: &Case) -> Kind {
    let text = json!({ "type": "string" });
    let port = json!({ "type": "object", "required": ["port"], "properties": {
        "port": { "type": "integer" }, "kind": { "type": "string", "default": "TCP" }, "note": text,
    } });
    let properties = json!({
        "text": text,
        "list": { "type": "array", "items": text },
        "set": { "type": "array", "items": text, "x-kubernetes-list-type": "set" },
        "ports": {
            "type": "array", "items": port, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["port", "kind"],
        },
        "selector": { "type": "object", "additionalProperties": text, "x-kubernetes-map-type": "atomic" },
        "nested": port,
        "values": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
    });
    case.widgets_with(json!({ "type": "object", "properties": properties })).await
}

cases! {
    async fn an_apply_creates_updates_and_removes_what_it_has_dropped(case) {
        let maps = case.maps();
        let first = json!({ "metadata": { "labels": { "l": "1" } }, "data": { "x": "1", "y": "1" } });
        maps.apply("a", "git", first).await.is(201);
        maps.merge("a?fieldManager=hand", json!({ "data": { "z": "1" } })).await.is(200);
        let map = maps.apply("a", "git", json!({ "data": { "x": "2" } })).await.is(200);
        assert_eq!(map["data"], json!({ "x": "2", "z": "1" }));
        assert_eq!(map["metadata"].get("labels"), None);
    }

    async fn a_shared_field_stays_until_its_last_manager_drops_it(case) {
        let (maps, data) = (case.maps(), json!({ "data": { "x": "1" } }));
        maps.apply("a", "one", data.clone()).await.is(201);
        maps.apply("a", "two", data).await.is(200);
        assert_eq!(maps.apply("a", "one", json!({})).await.is(200)["data"], json!({ "x": "1" }));
        assert_eq!(maps.apply("a", "two", json!({})).await.is(200).get("data"), None);
    }

    async fn the_schema_decides_what_is_owned_and_merged(case) {
        let widgets = shapes(&case).await;
        let created = widgets.apply("a", "one", json!({ "spec": {
            "list": ["a"], "set": ["a"], "ports": [{ "port": 1 }], "selector": { "a": "1" }, "nested": { "port": 1 },
            "values": { "map": { "a": 1 }, "list": [1], "empty": {} },
        } })).await.is(201);
        assert_eq!(owners(&created), json!({ "one Apply": { "f:spec": {
            "f:list": {}, "f:set": { r#"v:"a""#: {} }, "f:selector": {}, "f:nested": { "f:port": {} },
            "f:ports": { r#"k:{"kind":"TCP","port":1}"#: { ".": {}, "f:port": {} } },
            "f:values": { "f:map": { ".": {}, "f:a": {} }, "f:list": {}, "f:empty": {} },
        } } }));
        let second = json!({
            "list": ["b"], "set": ["b"], "ports": [{ "port": 2, "kind": "UDP" }], "selector": { "b": "1" },
            "values": { "map": { "b": 1 }, "list": [2] },
        });
        let both = widgets.apply("a", "two&force=true", json!({ "spec": second })).await.is(200);
        assert_eq!(both["spec"], json!({
            "list": ["b"], "set": ["a", "b"], "ports": [{ "port": 1, "kind": "TCP" }, { "port": 2, "kind": "UDP" }],
            "selector": { "b": "1" }, "nested": { "port": 1, "kind": "TCP" },
            "values": { "map": { "a": 1, "b": 1 }, "list": [2], "empty": {} },
        }));
        assert_eq!(widgets.apply("a", "one", json!({})).await.is(200)["spec"], second);
    }

    async fn applied_items_get_their_new_order_and_others_keep_their_place(case) {
        let widgets = shapes(&case).await;
        widgets.make("a", json!({ "spec": { "set": ["a", "x", "b", "y"] } })).await;
        let widget = widgets.apply("a", "git", json!({ "spec": { "set": ["n", "b", "a"] } })).await.is(200);
        assert_eq!(widget["spec"]["set"], json!(["x", "n", "b", "y", "a"]));
    }

    async fn a_dropped_entry_takes_the_fields_of_others_along(case) {
        let widgets = shapes(&case).await;
        widgets.apply("a", "git", json!({ "spec": { "values": { "a": { "x": 1 }, "b": 1 } } })).await.is(201);
        widgets.merge("a?fieldManager=hand", json!({ "spec": { "values": { "a": { "y": 1 } } } })).await.is(200);
        let widget = widgets.apply("a", "git", json!({ "spec": { "values": { "b": 1 } } })).await.is(200);
        assert_eq!(widget["spec"]["values"], json!({ "b": 1 }));
        assert_eq!(owners(&widget).get("hand Update"), None);
    }

    async fn free_form_values_keep_nulls_and_can_change_their_type(case) {
        let widgets = shapes(&case).await;
        let one = json!({ "a": null, "b": { "x": 1 }, "c": 1, "d": { "x": null }, "e": [null], "f": 1 });
        let two = json!({ "a": { "x": 1 }, "b": null, "c": null, "d": [1], "e": null, "f": { "x": 1 } });
        for (values, code) in [(&one, 201), (&two, 200), (&one, 200)] {
            let widget = widgets.apply("a", "git", json!({ "spec": { "values": values } })).await.is(code);
            assert_eq!(widget["spec"]["values"], *values);
        }
    }

    async fn a_map_that_loses_its_last_entry_but_has_an_owner_becomes_null(case) {
        let widgets = shapes(&case).await;
        let values = |values: Value| json!({ "spec": { "values": values } });
        widgets.apply("a", "git", values(json!({ "a": { "x": 1 } }))).await.is(201);
        for expected in [json!({ "a": null }), json!({ "a": {} })] {
            assert_eq!(widgets.apply("a", "git", values(json!({ "a": {} }))).await.is(200)["spec"]["values"], expected);
        }
        widgets.apply("a", "git", values(json!({}))).await.refused(422, "Invalid");
        widgets.make("b", values(json!({}))).await;
        widgets.apply("b", "git", values(json!({ "a": 1 }))).await.is(200);
        let dropped = widgets.apply("b", "git", json!({ "spec": { "text": "a" } })).await;
        dropped.refused(422, "Invalid").cause("FieldValueTypeInvalid", "spec.values");
    }

    async fn a_null_in_a_typed_field_is_invalid(case) {
        let answer = shapes(&case).await.apply("a", "git", json!({ "spec": { "text": null } })).await;
        answer.refused(422, "Invalid").cause("FieldValueTypeInvalid", "spec.text");
    }

    async fn finalizers_of_several_managers_are_merged(case) {
        let maps = case.maps();
        let with = |name: &str| json!({ "metadata": { "finalizers": [name] } });
        maps.apply("a", "one", with("a.b/one")).await.is(201);
        let map = maps.apply("a", "two", with("a.b/two")).await.is(200);
        assert_eq!(map["metadata"]["finalizers"], json!(["a.b/one", "a.b/two"]));
        maps.delete("a").await.is(200);
        maps.apply("a", "one", json!({})).await.is(200);
        maps.apply("a", "two", json!({})).await.is(200);
        maps.gone("a").await;
    }

    async fn conflicts_name_managers_and_fields_and_force_takes_them_over(case) {
        let widgets = shapes(&case).await;
        let ports = |note: &str| json!([{ "port": 1, "note": note }]);
        widgets.apply("a", "one", json!({ "spec": { "ports": ports("a") } })).await.is(201);
        widgets.merge("a?fieldManager=hand", json!({ "spec": { "text": "a" } })).await.is(200);
        let hand = format!("conflict with \"hand\" using {}", widgets.api_version);
        let single = widgets.apply("a", "two", json!({ "spec": { "text": "b" } })).await.refused(409, "Conflict").0;
        assert_eq!(single["message"], format!("Apply failed with 1 conflict: {hand}: .spec.text"));
        let cause = json!({ "reason": "FieldManagerConflict", "message": hand, "field": ".spec.text" });
        assert_eq!(single["details"], json!({ "causes": [cause] }));
        let both = json!({ "spec": { "text": "b", "ports": ports("b") } });
        widgets.apply("a", "two", both.clone()).await.refused(409, "Conflict")
            .says("Apply failed with 2 conflicts: conflicts with \"hand\"")
            .says(":\n- .spec.text\nconflicts with \"one\":\n- .spec.ports")
            .cause("FieldManagerConflict", r#".spec.ports[kind="TCP",port=1].note"#);
        let forced = widgets.apply("a", "two&force=true", both).await.is(200);
        assert_eq!(forced["spec"]["text"], "b");
        assert_eq!(owners(&forced).get("hand Update"), None);
    }

    async fn the_same_apply_writes_nothing(case) {
        for (kind, object) in [
            (case.widgets().await, json!({ "spec": { "size": 1 } })),
            (case.secrets(), json!({ "stringData": { "x": "1" } })),
            (case.leases(), json!({ "metadata": { "creationTimestamp": null }, "spec": { "holderIdentity": "a" } })),
        ] {
            let mut stored = kind.apply("a", "git", object.clone()).await.is(201);
            assert_eq!(kind.apply("a", "git", object.clone()).await.is(200), stored);
            // The label makes kube-apiserver store the older time.
            stored["metadata"]["managedFields"][0]["time"] = "2020-01-01T00:00:00Z".into();
            stored["metadata"]["labels"] = json!({ "l": "1" });
            let stored = kind.put("a", stored).await.is(200);
            assert_eq!(kind.apply("a", "git", object).await.is(200), stored);
        }
    }

    async fn a_namespace_keeps_what_the_server_has_set(case) {
        let (namespaces, name) = (case.namespaces(), format!("{}-b", case.namespace));
        let labelled = json!({ "metadata": { "labels": { "l": "1" } } });
        let created = namespaces.apply(&name, "git", labelled).await.is(201);
        let updated = namespaces.apply(&name, "git", json!({ "metadata": { "namespace": "x" } })).await;
        namespaces.delete(&name).await.is(200);
        assert_eq!(owners(&created), json!({ "git Apply": { "f:metadata": { "f:labels": { "f:l": {} } } } }));
        let updated = updated.is(200);
        assert_eq!(updated["metadata"]["labels"], json!({ "kubernetes.io/metadata.name": name }));
        assert_eq!((updated["metadata"].get("namespace"), &updated["status"]["phase"]), (None, &json!("Active")));
    }

    async fn an_applied_crd_is_served(case) {
        let name = format!("widgets.{}", case.group);
        case.crds().apply(&name, "git", case.widget_crd()).await.is(201);
        assert_eq!(case.crds().apply(&name, "git", case.widget_crd()).await.is(200)["metadata"]["generation"], 1);
        let path = format!("/apis/{}/v1/widgets", case.group);
        until("served", async || case.send("GET", &path, "", "").await.code == 200).await;
    }

    async fn dry_runs_return_the_result_and_store_nothing(case) {
        let (widgets, dry) = (case.widgets().await, "git&force=true&fieldValidation=Strict&dryRun=All");
        let size = |size: u32| json!({ "spec": { "size": size } });
        assert_eq!(widgets.apply("a", dry, size(1)).await.is(201)["spec"], json!({ "size": 1, "mode": "auto" }));
        widgets.create_with("dryRun=All", json!({ "metadata": { "name": "a" } })).await.is(201);
        let stored = widgets.apply("a", "git", size(1)).await.is(201);
        let tried = widgets.apply("a", dry, size(2)).await.is(200);
        assert_eq!((&tried["metadata"]["generation"], version(&tried)), (&json!(2), version(&stored)));
        widgets.apply("a", dry, size(101)).await.refused(422, "Invalid");
        let preconditions = json!({ "uid": stored["metadata"]["uid"], "resourceVersion": version(&stored) });
        widgets.delete_with("a", json!({ "preconditions": preconditions, "dryRun": ["All"] })).await.is(200);
        let stale = json!({ "preconditions": { "resourceVersion": "1" }, "dryRun": ["All"] });
        widgets.delete_with("a", stale).await.refused(409, "Conflict");
        assert_eq!(widgets.get("a").await.is(200), stored);
        widgets.delete_with("a", json!({ "preconditions": preconditions })).await.is(200);
        widgets.gone("a").await;
    }

    async fn uid_and_resource_version_are_preconditions(case) {
        let widgets = case.widgets().await;
        let apply = async |metadata: Value, size: u32| {
            widgets.apply("a", "git&force=true", json!({ "metadata": metadata, "spec": { "size": size } })).await
        };
        apply(json!({ "uid": "other" }), 1).await.refused(409, "Conflict");
        // A resource version alone does not prevent a create.
        let first = apply(json!({ "resourceVersion": "1" }), 1).await.is(201);
        let seen = json!({ "uid": first["metadata"]["uid"], "resourceVersion": version(&first) });
        apply(seen.clone(), 2).await.is(200);
        apply(seen, 3).await.refused(409, "Conflict");
        apply(json!({ "uid": "other" }), 3).await.refused(422, "Invalid").cause("FieldValueInvalid", "metadata.uid");
    }

    async fn a_body_that_does_not_fit_the_schema_is_refused(case) {
        let widgets = shapes(&case).await;
        for (spec, why) in [
            (json!({ "colour": 1 }), ".spec.colour: field not declared in schema"),
            (json!({ "text": 1 }), ".spec.text: expected string"),
            (json!({ "set": ["a", "a"] }), r#".spec.set: duplicate entries for key [="a"]"#),
        ] {
            for manager in ["git&fieldValidation=Strict", "git&fieldValidation=Ignore"] {
                widgets.apply("a", manager, json!({ "spec": spec })).await.refused(500, "").says(why);
            }
        }
    }

    async fn invalid_requests_are_refused(case) {
        let maps = case.maps();
        maps.apply("a", "", json!({})).await.refused(422, "Invalid").cause("FieldValueRequired", "fieldManager");
        maps.apply("a", &"m".repeat(129), json!({})).await.refused(422, "Invalid");
        maps.merge("a?force=true", json!({})).await.refused(422, "Invalid").cause("FieldValueForbidden", "force");
        maps.at(&case.namespace, "missing").apply("a", "git", json!({})).await.refused(404, "NotFound");
        for object in [
            json!({ "kind": "Secret" }),
            json!({ "metadata": { "name": "b" } }),
            json!({ "metadata": { "managedFields": [{ "manager": "x" }] } }),
        ] {
            maps.apply("a", "git", object).await.refused(400, "BadRequest");
        }
    }

    async fn yaml_is_applied_and_strict_refuses_duplicate_fields(case) {
        let path = format!("{}/a?fieldManager=git&fieldValidation=Strict", case.maps().base);
        let yaml = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\ndata:\n  k: v\n";
        assert_eq!(case.send("PATCH", &path, APPLY, yaml).await.is(201)["data"], json!({ "k": "v" }));
        for body in [&format!("{yaml}  k: w\n"), "{", "[]"] {
            case.send("PATCH", &path, APPLY, body).await.refused(400, "BadRequest");
        }
    }

    async fn managed_fields_count_towards_the_depth_of_an_embedded_object(case) {
        let values = (0..123).fold(json!(1), |inner, _| json!({ "a": inner }));
        let answer = shapes(&case).await.apply("a", "git", json!({ "spec": { "values": values } })).await;
        answer.is(if case.is_embedded() { 400 } else { 201 });
    }
}
