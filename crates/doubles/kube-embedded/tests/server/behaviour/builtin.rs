//! Namespaces, config maps, secrets, leases, events, reviews.

use serde_json::{Value, json};

use crate::behaviour::case::{cases, until};

fn event(case: &crate::behaviour::case::Case, name: &str) -> Value {
    json!({
        "metadata": { "name": name, "namespace": case.namespace },
        "involvedObject": { "kind": "ConfigMap", "namespace": case.namespace, "name": "a", "apiVersion": "v1" },
        "reason": "Done", "message": "It is done", "type": "Normal", "source": { "component": "tests" }, "count": 1,
    })
}

cases! {
    async fn a_namespace_is_active(case) {
        let found = case.namespaces().get(&case.namespace).await.is(200);
        assert_eq!(found["status"]["phase"], "Active");
        assert_eq!(found["spec"]["finalizers"], json!(["kubernetes"]));
        assert_eq!(found["metadata"]["labels"]["kubernetes.io/metadata.name"], case.namespace.as_str());
    }

    async fn the_name_of_a_namespace_is_a_dns_label(case) {
        case.namespaces().create(json!({ "metadata": { "name": "a.b" } })).await.refused(422, "Invalid")
            .cause("FieldValueInvalid", "metadata.name");
    }

    async fn objects_cannot_be_created_in_a_missing_namespace(case) {
        let nowhere = case.maps().at(&case.namespace, "nowhere-at-all");
        let refused = nowhere.create(json!({ "metadata": { "name": "a" } })).await.refused(404, "NotFound");
        assert_eq!(refused.0["message"], "namespaces \"nowhere-at-all\" not found");
        assert_eq!(nowhere.names("").await.len(), 0, "the list is empty");
        nowhere.get("a").await.refused(404, "NotFound").says("configmaps \"a\" not found");
    }

    async fn the_namespaces_in_body_and_path_must_match(case) {
        let object = json!({ "metadata": { "name": "a", "namespace": "default" } });
        case.maps().create(object).await.refused(400, "BadRequest")
            .says("the namespace of the provided object does not match the namespace sent on the request");
    }

    async fn deleting_a_namespace_deletes_its_content(case) {
        let name = format!("{}-x", case.namespace);
        case.namespaces().create(json!({ "metadata": { "name": name } })).await.is(201);
        let there = case.maps().at(&format!("/{}/", case.namespace), &format!("/{name}/"));
        there.make("a", json!({})).await;
        let answer = case.namespaces().delete(&name).await.is(200);
        if answer["kind"] == "Namespace" {
            assert_eq!(answer["status"]["phase"], "Terminating");
        }
        case.namespaces().gone(&name).await;
        there.get("a").await.refused(404, "NotFound");
    }

    async fn objects_cannot_be_created_in_a_terminating_namespace(case) {
        let name = format!("{}-x", case.namespace);
        case.namespaces().create(json!({ "metadata": { "name": name } })).await.is(201);
        let there = case.maps().at(&format!("/{}/", case.namespace), &format!("/{name}/"));
        there.make("held", json!({ "metadata": { "finalizers": ["x.y/1"] } })).await;
        case.namespaces().delete(&name).await.is(200);
        let refused = there.create(json!({ "metadata": { "name": "new" } })).await.refused(403, "Forbidden");
        refused.cause("NamespaceTerminating", "metadata.namespace")
            .says(&format!("unable to create new content in namespace {name} because it is being terminated"));
        until("the content is being deleted", async || {
            there.get("held").await.body["metadata"]["deletionTimestamp"].is_string()
        }).await;
        there.merge("held", json!({ "metadata": { "finalizers": null } })).await.is(200);
        case.namespaces().gone(&name).await;
    }

    async fn system_namespaces_cannot_be_deleted(case) {
        for name in ["default", "kube-system"] {
            case.namespaces().delete(name).await.refused(403, "Forbidden").says("this namespace may not be deleted");
        }
    }

    async fn an_immutable_config_map_cannot_be_changed(case) {
        case.maps().make("a", json!({ "data": { "k": "v" }, "immutable": true })).await;
        case.maps().merge("a", json!({ "data": { "k": "w" } })).await.refused(422, "Invalid")
            .cause("FieldValueForbidden", "data");
        case.maps().merge("a", json!({ "immutable": false })).await.refused(422, "Invalid")
            .cause("FieldValueForbidden", "immutable");
        case.maps().merge("a", json!({ "metadata": { "labels": { "x": "y" } } })).await.is(200);
        case.maps().delete("a").await.is(200);
    }

    async fn the_keys_of_a_config_map_are_valid_file_names(case) {
        for key in ["a b", "a/b", ""] {
            let object = json!({ "metadata": { "name": "a" }, "data": { key: "v" } });
            case.maps().create(object).await.refused(422, "Invalid").cause("FieldValueInvalid", &format!("data[{key}]"));
        }
    }

    async fn the_values_of_a_config_map_are_strings(case) {
        case.maps().create(json!({ "metadata": { "name": "a" }, "data": { "k": 1 } })).await.refused(400, "BadRequest");
        case.maps().create(json!({ "metadata": { "name": "a" }, "data": "text" })).await.refused(400, "BadRequest");
    }

    async fn a_config_map_has_at_most_one_mebibyte_of_data(case) {
        let object = json!({ "metadata": { "name": "a" }, "data": { "k": "x".repeat(1024 * 1024 + 1) } });
        case.maps().create(object).await.refused(422, "Invalid").cause("FieldValueTooLong", "[]");
    }

    async fn a_secret_accepts_string_data(case) {
        let created = case.secrets().make("a", json!({ "stringData": { "k": "value" }, "data": { "l": "YQ==" } })).await;
        assert_eq!(created["data"], json!({ "k": "dmFsdWU=", "l": "YQ==" }));
        assert_eq!((created.get("stringData"), &created["type"]), (None, &json!("Opaque")));
    }

    async fn the_values_of_a_secret_are_base64(case) {
        case.secrets().create(json!({ "metadata": { "name": "a" }, "data": { "k": "*" } })).await.refused(400, "BadRequest");
    }

    async fn the_type_of_a_secret_is_immutable(case) {
        case.secrets().make("a", json!({ "type": "example.com/x" })).await;
        case.secrets().merge("a", json!({ "type": "example.com/y" })).await.refused(422, "Invalid")
            .cause("FieldValueInvalid", "type");
    }

    async fn an_immutable_secret_cannot_be_changed(case) {
        case.secrets().make("a", json!({ "data": { "k": "YQ==" }, "immutable": true })).await;
        case.secrets().merge("a", json!({ "data": { "k": "Yg==" } })).await.refused(422, "Invalid")
            .cause("FieldValueForbidden", "data");
    }

    async fn a_registry_secret_needs_its_file(case) {
        let object = json!({ "metadata": { "name": "a" }, "type": "kubernetes.io/dockerconfigjson" });
        case.secrets().create(object).await.refused(422, "Invalid")
            .cause("FieldValueRequired", "data[.dockerconfigjson]");
        let object = json!({ "metadata": { "name": "a" }, "type": "kubernetes.io/dockerconfigjson",
            "stringData": { ".dockerconfigjson": "no json" } });
        case.secrets().create(object).await.refused(422, "Invalid").cause("FieldValueInvalid", "data[.dockerconfigjson]");
        case.secrets().make("a", json!({ "type": "kubernetes.io/dockerconfigjson",
            "stringData": { ".dockerconfigjson": "{\"auths\":{}}" } })).await;
    }

    async fn a_tls_secret_needs_a_key_and_a_certificate(case) {
        let object = json!({ "metadata": { "name": "a" }, "type": "kubernetes.io/tls", "data": { "tls.crt": "" } });
        case.secrets().create(object).await.refused(422, "Invalid").cause("FieldValueRequired", "data[tls.key]");
        case.secrets().make("a", json!({ "type": "kubernetes.io/tls", "data": { "tls.crt": "", "tls.key": "" } })).await;
    }

    async fn a_basic_auth_secret_needs_a_name_or_a_password(case) {
        let object = json!({ "metadata": { "name": "a" }, "type": "kubernetes.io/basic-auth" });
        case.secrets().create(object).await.refused(422, "Invalid").cause("FieldValueRequired", "data[username]");
        case.secrets().make("a", json!({ "type": "kubernetes.io/basic-auth", "stringData": { "username": "x" } })).await;
    }

    async fn a_lease_can_be_taken_over_only_with_its_current_version(case) {
        let spec = json!({ "holderIdentity": "a", "leaseDurationSeconds": 15, "acquireTime": "2030-01-01T00:00:00.000000Z",
            "renewTime": "2030-01-01T00:00:00.123456Z", "leaseTransitions": 0 });
        let mut created = case.leases().make("l", json!({ "spec": spec })).await;
        assert_eq!(created["spec"]["renewTime"], "2030-01-01T00:00:00.123456Z");
        let stale = created.clone();
        created["spec"]["holderIdentity"] = "b".into();
        case.leases().put("l", created).await.is(200);
        case.leases().put("l", stale).await.refused(409, "Conflict");
    }

    async fn the_numbers_of_a_lease_are_validated(case) {
        let object = json!({ "metadata": { "name": "l" }, "spec": { "leaseDurationSeconds": 0 } });
        case.leases().create(object).await.refused(422, "Invalid")
            .cause("FieldValueInvalid", "spec.leaseDurationSeconds");
        let object = json!({ "metadata": { "name": "l" }, "spec": { "leaseTransitions": -1 } });
        case.leases().create(object).await.refused(422, "Invalid").cause("FieldValueInvalid", "spec.leaseTransitions");
    }

    async fn a_put_creates_a_missing_lease(case) {
        let object = json!({ "metadata": { "name": "l" }, "spec": { "holderIdentity": "a" } });
        case.leases().put("l", object).await.is(201);
        assert_eq!(case.leases().get("l").await.is(200)["spec"]["holderIdentity"], "a");
    }

    async fn a_put_with_a_uid_does_not_create_a_missing_lease(case) {
        let mut created = case.leases().make("l", json!({ "spec": { "holderIdentity": "a" } })).await;
        case.leases().delete("l").await.is(200);
        case.leases().put("l", created.clone()).await.refused(409, "Conflict")
            .says("Precondition failed: UID in precondition");
        created["metadata"].as_object_mut().unwrap().remove("uid");
        case.leases().put("l", created).await.is(201);
    }

    async fn a_put_does_not_create_a_missing_config_map(case) {
        case.maps().put("a", json!({ "metadata": { "name": "a" } })).await.refused(404, "NotFound");
        let widgets = case.widgets().await;
        widgets.put("a", json!({ "metadata": { "name": "a" } })).await.refused(404, "NotFound");
    }

    async fn an_event_is_visible_in_both_groups(case) {
        case.events().create(event(&case, "e")).await.is(201);
        let modern = case.new_events().get("e").await.is(200);
        assert_eq!((&modern["apiVersion"], &modern["note"]), (&json!("events.k8s.io/v1"), &json!("It is done")));
        assert_eq!((&modern["regarding"]["name"], &modern["deprecatedCount"]), (&json!("a"), &json!(1)));
        assert_eq!(modern["deprecatedSource"]["component"], "tests");
    }

    async fn a_modern_event_is_visible_in_both_groups(case) {
        case.new_events().create(json!({
            "metadata": { "name": "e" }, "eventTime": "2030-01-01T00:00:00.000000Z", "reportingController": "example.com/c",
            "reportingInstance": "c-1", "action": "Doing", "reason": "Done", "type": "Normal", "note": "It is done",
            "regarding": { "kind": "ConfigMap", "namespace": case.namespace, "name": "a", "apiVersion": "v1" },
        })).await.is(201);
        let core = case.events().get("e").await.is(200);
        assert_eq!((&core["message"], &core["reportingComponent"]), (&json!("It is done"), &json!("example.com/c")));
        assert_eq!(core["involvedObject"]["name"], "a");
    }

    async fn a_modern_event_needs_a_reporter_an_action_and_a_reason(case) {
        let answer = case.new_events().create(json!({
            "metadata": { "name": "e" }, "eventTime": "2030-01-01T00:00:00.000000Z", "type": "Normal",
            "regarding": { "kind": "ConfigMap", "namespace": case.namespace, "name": "a", "apiVersion": "v1" },
        })).await;
        let refused = answer.refused(422, "Invalid");
        for field in ["reportingController", "reportingInstance", "action", "reason"] {
            let causes = refused.0["details"]["causes"].as_array().unwrap();
            assert!(causes.iter().any(|c| c["field"] == field), "{field}: {}", refused.0);
        }
    }

    async fn an_event_must_be_in_the_namespace_of_its_object(case) {
        let mut wrong = event(&case, "e");
        wrong["involvedObject"]["namespace"] = "default".into();
        case.events().create(wrong).await.refused(422, "Invalid").cause("FieldValueInvalid", "involvedObject.namespace");
    }

    async fn events_can_be_selected_by_their_object(case) {
        case.events().create(event(&case, "e1")).await.is(201);
        let mut other = event(&case, "e2");
        other["involvedObject"]["name"] = "b".into();
        other["reason"] = "Undone".into();
        case.events().create(other).await.is(201);
        assert_eq!(case.events().names("fieldSelector=involvedObject.name%3Db").await, ["e2"]);
        assert_eq!(case.events().names("fieldSelector=involvedObject.kind%3DConfigMap,reason%3DDone").await, ["e1"]);
        assert_eq!(case.events().names("fieldSelector=source%3Dtests,type%3DNormal").await, ["e1", "e2"]);
        assert_eq!(case.new_events().names("fieldSelector=regarding.name%3Da").await, ["e1"]);
    }

    async fn the_count_of_an_event_can_be_patched(case) {
        case.events().create(event(&case, "e")).await.is(201);
        let patched = case.events().merge("e", json!({ "count": 2, "lastTimestamp": "2030-01-01T00:00:00Z" })).await;
        assert_eq!(patched.is(200)["count"], 2);
    }

    async fn clients_can_check_their_permissions(case) {
        let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
        let review = |spec: Value| json!({
            "apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "spec": spec,
        }).to_string();
        let attributes = json!({ "resourceAttributes": { "verb": "get", "resource": "configmaps", "namespace": case.namespace } });
        let answer = case.send("POST", path, "application/json", review(attributes)).await.is(201);
        assert_eq!(answer["status"]["allowed"], true);
        case.send("POST", path, "application/json", review(json!({}))).await.refused(422, "Invalid");
        case.send("GET", path, "", "").await.refused(405, "MethodNotAllowed");
    }

    async fn servers_can_check_the_token_and_the_permissions_of_a_client(case) {
        let path = "/apis/authentication.k8s.io/v1/tokenreviews";
        let review = json!({
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": { "token": "token-of-admin" },
        });
        let answer = case.send("POST", path, "application/json", review.to_string()).await.is(201);
        assert_eq!(answer["status"]["authenticated"], true, "{answer}");
        let user = &answer["status"]["user"];
        let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
        let review = |attributes: Value| json!({
            "apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview",
            "spec": { "user": user["username"], "groups": user["groups"], "nonResourceAttributes": attributes },
        }).to_string();
        let attributes = json!({ "verb": "get", "path": "/metrics" });
        let answer = case.send("POST", path, "application/json", review(attributes)).await.is(201);
        assert_eq!(answer["status"]["allowed"], true, "{answer}");
        case.send("POST", path, "application/json", review(Value::Null)).await.refused(422, "Invalid");
    }

    async fn clients_can_ask_for_their_user_name(case) {
        let body = json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview" }).to_string();
        let path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
        let answer = case.send("POST", path, "application/json", body).await.is(201);
        assert!(answer["status"]["userInfo"]["username"].is_string(), "{answer}");
    }
}
