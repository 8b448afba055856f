//! Invalid input.

use serde_json::json;

use crate::behaviour::case::cases;

cases! {
    async fn invalid_json_is_rejected(case) {
        for body in ["{", "{\"metadata\":}", "nonsense", "{} trailing"] {
            case.send("POST", &case.maps().base, "application/json", body).await.refused(400, "BadRequest");
        }
    }

    async fn invalid_yaml_is_rejected(case) {
        for body in ["a: b: c", "{", "\t- x"] {
            case.send("POST", &case.maps().base, "application/yaml", body).await.refused(400, "BadRequest");
        }
    }

    async fn an_empty_body_is_rejected(case) {
        case.send("POST", &case.maps().base, "application/json", "").await.refused(400, "BadRequest");
    }

    async fn a_body_that_is_not_an_object_is_rejected(case) {
        for body in ["[]", "5", "\"text\""] {
            case.send("POST", &case.maps().base, "application/json", body).await.refused(400, "BadRequest");
        }
    }

    async fn invalid_bodies_for_a_custom_kind_are_rejected(case) {
        let widgets = case.widgets().await;
        for body in ["{", "[]", "", "{\"metadata\":{\"name\":\"a\"}}"] {
            case.send("POST", &widgets.base, "application/json", body).await.refused(400, "BadRequest");
        }
    }

    async fn yaml_is_accepted(case) {
        let body = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\ndata:\n  k: |\n    v\n";
        let created = case.send("POST", &case.maps().base, "application/yaml", body).await.is(201);
        assert_eq!(created["data"]["k"], "v\n");
    }

    async fn an_unknown_content_type_is_rejected(case) {
        for media in ["text/plain", "application/xml", "application/x-www-form-urlencoded"] {
            case.send("POST", &case.maps().base, media, "{}").await.refused(415, "UnsupportedMediaType");
        }
    }

    async fn a_body_without_a_content_type_is_json(case) {
        let body = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" } }).to_string();
        case.send("POST", &case.maps().base, "", body).await.is(201);
    }

    async fn a_content_type_can_have_parameters(case) {
        let body = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" } }).to_string();
        case.send("POST", &case.maps().base, "application/json; charset=utf-8", body).await.is(201);
    }

    async fn a_body_larger_than_three_mebibytes_is_rejected(case) {
        let data = "x".repeat(3 * 1024 * 1024);
        let body = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" }, "data": { "k": data } });
        case.send("POST", &case.maps().base, "application/json", body.to_string()).await
            .refused(413, "RequestEntityTooLarge");
    }

    async fn a_patch_larger_than_three_mebibytes_is_rejected(case) {
        case.maps().make("a", json!({})).await;
        let patch = json!({ "data": { "k": "x".repeat(3 * 1024 * 1024) } });
        case.maps().merge("a", patch).await.refused(413, "RequestEntityTooLarge");
    }

    async fn names_must_be_dns_names(case) {
        for name in ["A", "a_b", "-a", "a-", ".a", "a..b", "ä", "a b"] {
            case.maps().create(json!({ "metadata": { "name": name } })).await.refused(422, "Invalid")
                .cause("FieldValueInvalid", "metadata.name");
        }
        let long = "x".repeat(254);
        case.maps().create(json!({ "metadata": { "name": long } })).await.refused(422, "Invalid")
            .cause("FieldValueInvalid", "metadata.name");
        case.maps().make(&"x".repeat(253), json!({})).await;
        case.maps().make("a.b-c.1", json!({})).await;
    }

    async fn names_of_custom_objects_must_be_dns_names(case) {
        let widgets = case.widgets().await;
        widgets.create(json!({ "metadata": { "name": "A_b" } })).await.refused(422, "Invalid")
            .cause("FieldValueInvalid", "metadata.name");
    }

    async fn an_invalid_name_prefix_is_rejected(case) {
        case.maps().create(json!({ "metadata": { "generateName": "A_" } })).await.refused(422, "Invalid");
    }

    async fn an_object_of_another_kind_is_rejected(case) {
        case.maps().create(json!({ "kind": "Secret", "metadata": { "name": "a" } })).await.refused(400, "BadRequest");
        let widgets = case.widgets().await;
        widgets.create(json!({ "kind": "Gadget", "metadata": { "name": "a" } })).await.refused(422, "Invalid")
            .cause("FieldValueInvalid", "kind").says("must be Widget");
    }

    async fn an_object_of_another_version_is_rejected(case) {
        case.maps().create(json!({ "apiVersion": "v2", "metadata": { "name": "a" } })).await.refused(400, "BadRequest");
        let widgets = case.widgets().await;
        widgets.create(json!({ "apiVersion": "other.example.com/v1", "metadata": { "name": "a" } })).await
            .refused(400, "BadRequest");
    }

    async fn a_put_with_another_name_is_rejected(case) {
        let mut created = case.maps().make("a", json!({})).await;
        created["metadata"]["name"] = "b".into();
        case.maps().put("a", created).await.refused(400, "BadRequest")
            .says("the name of the object (b) does not match the name on the URL (a)");
    }

    async fn metadata_of_the_wrong_type_is_rejected(case) {
        for metadata in [json!("text"), json!({ "name": 5 }), json!({ "name": "a", "labels": { "k": 1 } }),
            json!({ "name": "a", "finalizers": "x" })] {
            case.maps().create(json!({ "metadata": metadata })).await.refused(400, "BadRequest");
        }
    }

    async fn metadata_of_custom_objects_must_have_the_right_types(case) {
        let widgets = case.widgets().await;
        for metadata in [json!({ "name": 5 }), json!({ "name": "a", "labels": { "k": 1 } })] {
            widgets.create(json!({ "metadata": metadata })).await.refused(400, "BadRequest");
        }
    }

    async fn unknown_paths_are_not_found(case) {
        for path in ["/apis/none.example.com/v1/things", "/api/v1/things", "/api/v9", "/apis/none.example.com", "/nonsense"] {
            let answer = case.send("GET", path, "", "").await;
            assert_eq!(answer.code, 404, "{path}: {}", answer.text);
        }
        let path = format!("/api/v1/namespaces/{}/things/a", case.namespace);
        case.send("GET", &path, "", "").await.refused(404, "NotFound")
            .says("the server could not find the requested resource");
    }

    async fn unknown_subresources_are_not_found(case) {
        case.maps().make("a", json!({})).await;
        for sub in ["status", "scale", "nonsense"] {
            case.maps().get(&format!("a/{sub}")).await.refused(404, "NotFound");
        }
        let widgets = case.widgets().await;
        widgets.make("a", json!({})).await;
        widgets.get("a/nonsense").await.refused(404, "NotFound");
    }

    async fn unsupported_methods_are_rejected(case) {
        case.maps().make("a", json!({})).await;
        let (base, one) = (case.maps().base, format!("{}/a", case.maps().base));
        case.send("POST", &one, "application/json", "{}").await.refused(405, "MethodNotAllowed");
        case.send("PUT", &base, "application/json", "{}").await.refused(405, "MethodNotAllowed");
        case.send("PATCH", &base, "application/merge-patch+json", "{}").await.refused(405, "MethodNotAllowed");
    }

    async fn invalid_patches_are_rejected(case) {
        case.maps().make("a", json!({})).await;
        let path = format!("{}/a", case.maps().base);
        case.send("PATCH", &path, "application/merge-patch+json", "{").await.refused(400, "BadRequest");
        case.send("PATCH", &path, "application/json-patch+json", "[{").await.refused(400, "BadRequest");
        case.send("PATCH", &path, "application/strategic-merge-patch+json", "{").await.refused(400, "BadRequest");
    }

    async fn invalid_delete_options_are_rejected(case) {
        case.maps().make("a", json!({})).await;
        let path = format!("{}/a", case.maps().base);
        let answer = case.send("DELETE", &path, "application/json", "{").await;
        assert!(answer.code >= 400, "{}", answer.text);
        if case.has_the_copied_errors().await {
            answer.refused(400, "BadRequest");
        }
        case.maps().get("a").await.is(200);
    }

    async fn a_list_with_an_invalid_version_is_rejected(case) {
        let answer = case.maps().list("resourceVersion=abc").await;
        assert!(answer.code >= 400, "{}", answer.text);
        if case.has_the_copied_errors().await {
            answer.refused(400, "BadRequest").says("invalid resource version");
        }
    }

    async fn a_token_reveals_nothing_of_its_list_to_other_lists(case) {
        for name in ["a", "b", "c"] {
            case.maps().make(name, json!({})).await;
            case.secrets().make(name, json!({})).await;
        }
        let first = case.maps().list("limit=1").await.is(200);
        let token = first["metadata"]["continue"].as_str().unwrap();
        let answer = case.secrets().list(&format!("limit=1&continue={token}")).await;
        // A token contains a key but no kind, so the other list continues after the same name.
        assert_eq!(answer.is(200)["kind"], "SecretList");
    }

    async fn clients_cannot_change_the_fields_of_the_server(case) {
        for kind in [case.widgets().await, case.maps()] {
            let created = kind.make("a", json!({})).await;
            let metadata = json!({
                "selfLink": "/x", "creationTimestamp": "2001-01-01T00:00:00Z", "generation": 77,
            });
            let patched = kind.merge("a", json!({ "metadata": metadata })).await.is(200);
            for field in ["selfLink", "creationTimestamp", "generation", "uid", "resourceVersion"] {
                assert_eq!(patched["metadata"].get(field), created["metadata"].get(field), "{field}");
            }
            let removed = json!({ "metadata": { "creationTimestamp": null, "uid": null, "generation": null } });
            let patched = kind.merge("a", removed).await.is(200);
            assert_eq!(patched["metadata"], created["metadata"]);
        }
    }

    async fn the_prefix_of_a_name_can_be_changed(case) {
        for kind in [case.widgets().await, case.maps()] {
            kind.make("a", json!({})).await;
            let patched = kind.merge("a", json!({ "metadata": { "generateName": "x-" } })).await.is(200);
            assert_eq!((&patched["metadata"]["name"], &patched["metadata"]["generateName"]), (&json!("a"), &json!("x-")));
        }
    }

    async fn clients_cannot_set_the_grace_period(case) {
        case.maps().make("a", json!({})).await;
        let patch = json!({ "metadata": { "deletionGracePeriodSeconds": 9 } });
        let refused = case.maps().merge("a", patch).await.refused(422, "Invalid");
        refused.cause("FieldValueInvalid", "metadata.deletionGracePeriodSeconds");
    }

    async fn an_object_that_is_too_large_for_the_store_is_rejected(case) {
        let widgets = case.widgets_with(json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })).await;
        let with = |bytes: usize| json!({ "metadata": { "name": "a" }, "spec": { "text": "x".repeat(bytes) } });
        widgets.create(with(1_700_000)).await.refused(500, "").says("request is too large");
        widgets.create(with(1_500_000)).await.is(201);
        widgets.merge("a", json!({ "spec": { "more": "x".repeat(200_000) } })).await.refused(500, "").says("request is too large");
        assert_eq!(widgets.get("a").await.is(200)["spec"].get("more"), None);
    }

    async fn a_get_of_a_future_version_is_rejected(case) {
        let widgets = case.widgets().await;
        for kind in [widgets, case.maps()] {
            let version = kind.make("a", json!({})).await["metadata"]["resourceVersion"].as_str().unwrap().to_owned();
            // The first request waits until the watch cache has the object.
            for past in [&version, "1", "0"] {
                kind.get(&format!("a?resourceVersion={past}")).await.is(200);
            }
            for name in ["a", "absent"] {
                let future = kind.get(&format!("{name}?resourceVersion=900000000")).await;
                future.refused(504, "Timeout").says("Too large resource version: 900000000").cause("ResourceVersionTooLarge", "");
                kind.get(&format!("{name}?resourceVersion=x")).await.refused(500, "").says("strconv.ParseUint");
            }
        }
    }

    async fn numeric_parameters_are_validated(case) {
        case.maps().make("a", json!({})).await;
        for query in ["limit=x", "timeoutSeconds=x", "limit=1.5", "watch=true&timeoutSeconds=x"] {
            case.maps().list(query).await.refused(400, "BadRequest").says("strconv.ParseInt");
        }
        assert_eq!(case.maps().names("limit=-1").await, case.maps().names("").await);
    }

    async fn boolean_parameters_are_true_unless_they_are_false_or_0(case) {
        case.maps().make("a", json!({})).await;
        for no in ["", "watch=false", "watch=0", "watch=False"] {
            assert_eq!(case.maps().list(no).await.is(200)["kind"], "ConfigMapList", "{no}");
        }
        for yes in ["watch=", "watch=maybe", "watch=1"] {
            let answer = case.maps().list(&format!("{yes}&timeoutSeconds=1")).await;
            assert!(answer.text.starts_with("{\"type\":\"ADDED\""), "{yes}: {}", answer.text);
        }
    }

    async fn a_finalizer_of_a_built_in_kind_needs_a_domain(case) {
        for (finalizer, code) in [("abc", 422), ("example.com/abc", 201), ("orphan", 201)] {
            let name = format!("a-{code}-{}", finalizer.len());
            let created = case.maps().create(json!({ "metadata": { "name": name, "finalizers": [finalizer] } })).await;
            if code == 201 {
                created.is(201);
                case.maps().merge(&name, json!({ "metadata": { "finalizers": null } })).await.is(200);
            } else {
                created.refused(422, "Invalid").cause("FieldValueInvalid", "metadata.finalizers[0]");
            }
        }
        let widgets = case.widgets().await;
        widgets.make("a", json!({ "metadata": { "finalizers": ["abc"] } })).await;
        widgets.merge("a", json!({ "metadata": { "finalizers": null } })).await.is(200);
    }

    async fn contradictory_propagation_options_are_rejected(case) {
        case.maps().make("a", json!({})).await;
        let both = json!({ "propagationPolicy": "Orphan", "orphanDependents": true });
        case.maps().delete_with("a", both).await.refused(422, "Invalid").cause("FieldValueInvalid", "propagationPolicy");
        case.maps().get("a").await.is(200);
    }

    async fn a_namespaced_object_is_not_found_without_its_namespace(case) {
        for method in ["GET", "DELETE"] {
            case.send(method, "/api/v1/configmaps/a", "", "").await.refused(404, "NotFound");
        }
    }

    async fn version_and_health_are_served(case) {
        let version = case.send("GET", "/version", "", "").await.is(200);
        assert_eq!(version["major"], "1");
        assert!(version["gitVersion"].as_str().unwrap().starts_with("v1."));
        for path in ["/readyz", "/livez", "/healthz"] {
            let answer = case.send("GET", path, "", "").await;
            assert_eq!((answer.code, answer.text.as_str()), (200, "ok"), "{path}");
        }
    }

    async fn openapi_describes_the_built_in_kinds(case) {
        let index = case.send("GET", "/openapi/v3", "", "").await.is(200);
        let url = index["paths"]["api/v1"]["serverRelativeURL"].as_str().unwrap().to_owned();
        let document = case.send("GET", &url, "", "").await.is(200);
        let map = document["components"]["schemas"]["io.k8s.api.core.v1.ConfigMap"].clone();
        assert_eq!(map["x-kubernetes-group-version-kind"][0]["kind"], "ConfigMap");
        assert_eq!(map["properties"]["data"]["type"], "object");
    }
}
