//! Watches: order, resumption, bookmarks, selectors, ends.

use serde_json::{Value, json};

use crate::behaviour::case::{cases, version};

/// A version that the server never reaches.
const FUTURE: &str = "9000000000000000000";

cases! {
    async fn a_watch_without_a_version_starts_with_the_existing_objects(case) {
        case.maps().make("a", json!({})).await;
        case.maps().make("b", json!({})).await;
        let mut watch = case.maps().watch("").await;
        assert_eq!(watch.line().await, "ADDED a");
        assert_eq!(watch.line().await, "ADDED b");
        case.maps().make("c", json!({})).await;
        assert_eq!(watch.line().await, "ADDED c");
    }

    async fn a_watch_from_version_0_starts_with_the_existing_objects(case) {
        case.maps().make("a", json!({})).await;
        let mut watch = case.maps().watch("resourceVersion=0").await;
        assert_eq!(watch.line().await, "ADDED a");
    }

    async fn a_watch_from_the_version_of_a_list_shows_later_changes(case) {
        case.maps().make("a", json!({})).await;
        let list = case.maps().list("").await.is(200);
        let mut watch = case.maps().watch(&format!("resourceVersion={}", version(&list))).await;
        case.maps().merge("a", json!({ "data": { "k": "v" } })).await.is(200);
        case.maps().delete("a").await.is(200);
        assert_eq!(watch.line().await, "MODIFIED a");
        assert_eq!(watch.line().await, "DELETED a");
    }

    async fn events_have_the_order_of_their_versions(case) {
        let widgets = case.widgets().await;
        let list = widgets.list("").await.is(200);
        for n in 0..10 {
            widgets.make(&format!("w{n}"), json!({})).await;
        }
        for n in (0..10).rev() {
            widgets.merge(&format!("w{n}"), json!({ "spec": { "size": n } })).await.is(200);
        }
        let mut watch = widgets.watch(&format!("resourceVersion={}", version(&list))).await;
        let mut lines = Vec::new();
        for _ in 0..20 {
            lines.push(watch.line().await);
        }
        let expected: Vec<String> =
            (0..10).map(|n| format!("ADDED w{n}")).chain((0..10).rev().map(|n| format!("MODIFIED w{n}"))).collect();
        assert_eq!(lines, expected);
    }

    async fn a_watch_can_resume_after_the_last_event_of_another(case) {
        case.maps().make("a", json!({})).await;
        let list = case.maps().list("").await.is(200);
        let mut first = case.maps().watch(&format!("resourceVersion={}", version(&list))).await;
        case.maps().make("b", json!({})).await;
        let seen = first.next().await.unwrap();
        drop(first);
        case.maps().make("c", json!({})).await;
        case.maps().delete("b").await.is(200);
        let mut second = case.maps().watch(&format!("resourceVersion={}", version(&seen["object"]))).await;
        assert_eq!(second.line().await, "ADDED c");
        assert_eq!(second.line().await, "DELETED b");
    }

    async fn a_deletion_event_has_a_new_version(case) {
        let created = case.maps().make("a", json!({ "data": { "k": "v" } })).await;
        let mut watch = case.maps().watch(&format!("resourceVersion={}", version(&created))).await;
        case.maps().delete("a").await.is(200);
        let event = watch.next().await.unwrap();
        assert_eq!((&event["type"], &event["object"]["data"]["k"]), (&json!("DELETED"), &json!("v")));
        assert_ne!(version(&event["object"]), version(&created));
    }

    async fn a_deletion_with_finalizers_starts_with_a_modification(case) {
        let widgets = case.widgets().await;
        let created = widgets.make("a", json!({ "metadata": { "finalizers": ["x.y/1"] } })).await;
        let mut watch = widgets.watch(&format!("resourceVersion={}", version(&created))).await;
        widgets.delete("a").await.is(200);
        widgets.merge("a", json!({ "metadata": { "finalizers": null } })).await.is(200);
        let marked = watch.next().await.unwrap();
        assert_eq!(marked["type"], "MODIFIED");
        assert!(marked["object"]["metadata"]["deletionTimestamp"].is_string());
        let gone = watch.next().await.unwrap();
        assert_eq!(gone["type"], "DELETED");
        assert_eq!(gone["object"]["metadata"]["finalizers"], json!(["x.y/1"]), "the last stored state");
    }

    async fn a_watch_can_select_one_name(case) {
        let mut watch = case.maps().watch("fieldSelector=metadata.name%3Db").await;
        case.maps().make("a", json!({})).await;
        case.maps().make("b", json!({})).await;
        assert_eq!(watch.line().await, "ADDED b");
    }

    async fn objects_are_added_and_deleted_when_they_start_and_stop_matching(case) {
        let created = case.maps().make("a", json!({})).await;
        let query = format!("labelSelector=team%3Dx&resourceVersion={}", version(&created));
        let mut watch = case.maps().watch(&query).await;
        let label = |team: Value| json!({ "metadata": { "labels": { "team": team } } });
        case.maps().merge("a", label("x".into())).await.is(200);
        case.maps().merge("a", json!({ "data": { "k": "v" } })).await.is(200);
        let left = case.maps().merge("a", label("y".into())).await.is(200);
        assert_eq!(watch.line().await, "ADDED a");
        assert_eq!(watch.line().await, "MODIFIED a");
        let event = watch.next().await.unwrap();
        assert_eq!(event["type"], "DELETED");
        assert_eq!(event["object"]["metadata"]["labels"]["team"], "x", "the last matching state");
        assert_eq!(version(&event["object"]), version(&left), "at the version of the change");
    }

    async fn objects_that_never_match_are_not_shown(case) {
        let created = case.maps().make("a", json!({})).await;
        let query = format!("labelSelector=team%3Dx&resourceVersion={}", version(&created));
        let mut watch = case.maps().watch(&query).await;
        case.maps().merge("a", json!({ "data": { "k": "v" } })).await.is(200);
        case.maps().delete("a").await.is(200);
        case.maps().make("b", json!({ "metadata": { "labels": { "team": "x" } } })).await;
        assert_eq!(watch.line().await, "ADDED b");
    }

    async fn a_watch_can_select_by_a_selectable_field(case) {
        let widgets = case.widgets().await;
        let list = widgets.list("").await.is(200);
        let query = format!("fieldSelector=spec.color%3Dred&resourceVersion={}", version(&list));
        let mut watch = widgets.watch(&query).await;
        widgets.make("a", json!({ "spec": { "color": "blue" } })).await;
        widgets.merge("a", json!({ "spec": { "color": "red" } })).await.is(200);
        widgets.merge("a", json!({ "spec": { "color": "green" } })).await.is(200);
        assert_eq!(watch.line().await, "ADDED a");
        assert_eq!(watch.line().await, "DELETED a");
    }

    async fn a_watch_ends_after_its_timeout(case) {
        let mut watch = case.maps().watch("timeoutSeconds=1").await;
        while watch.next().await.is_some() {}
    }

    async fn initial_events_end_with_an_annotated_bookmark(case) {
        // The feature WatchList is off by default in some earlier versions.
        if case.minor().await < 34 {
            return;
        }
        case.maps().make("a", json!({})).await;
        let query = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true";
        let mut watch = case.maps().watch(query).await;
        let first = watch.next().await.unwrap();
        assert_eq!((&first["type"], &first["object"]["metadata"]["name"]), (&json!("ADDED"), &json!("a")));
        let bookmark = watch.next().await.unwrap();
        assert_eq!(bookmark["type"], "BOOKMARK");
        assert_eq!(bookmark["object"]["metadata"]["annotations"]["k8s.io/initial-events-end"], "true");
        assert_eq!(bookmark["object"]["kind"], "ConfigMap");
        case.maps().make("b", json!({})).await;
        assert_eq!(watch.line().await, "ADDED b");
    }

    async fn a_watch_ends_with_a_bookmark(case) {
        let from = version(&case.maps().make("a", json!({})).await);
        let query = format!("resourceVersion={from}&allowWatchBookmarks=true&timeoutSeconds=12");
        let mut watch = case.maps().watch(&query).await;
        case.maps().make("between", json!({})).await;
        let mut bookmark = None;
        while let Some(event) = watch.next().await {
            bookmark = Some(event["object"].clone()).filter(|_| event["type"] == "BOOKMARK").or(bookmark);
        }
        let bookmark = bookmark.expect("a bookmark");
        assert_eq!(bookmark["kind"], "ConfigMap");
        assert!(version(&bookmark).parse::<u64>().unwrap() > from.parse().unwrap());
        assert_eq!(bookmark["metadata"].get("annotations"), None);
        // A watch can start at the bookmark.
        case.maps().make("b", json!({})).await;
        let query = format!("resourceVersion={}&timeoutSeconds=4", version(&bookmark));
        let mut watch = case.maps().watch(&query).await;
        assert_eq!(watch.line().await, "ADDED b");
        // This watch did not ask for bookmarks.
        assert_eq!(watch.next().await, None);
    }

    async fn a_watch_from_before_its_crd_gets_error_410(case) {
        let widgets = case.widgets().await;
        widgets.make("a", json!({})).await;
        let mut watch = widgets.watch("resourceVersion=1&timeoutSeconds=30").await;
        let event = watch.next().await.expect("an event");
        assert_eq!(event["type"], "ERROR");
        let status = &event["object"];
        assert_eq!((&status["kind"], &status["code"], &status["reason"]), (&json!("Status"), &json!(410), &json!("Expired")));
        assert!(status["message"].as_str().unwrap().starts_with("too old resource version: 1 ("), "{status}");
        assert_eq!(watch.next().await, None);
    }

    async fn initial_events_need_a_version_match(case) {
        let query = "watch=true&sendInitialEvents=true&allowWatchBookmarks=true";
        case.maps().list(query).await.refused(422, "Invalid").cause("FieldValueForbidden", "resourceVersionMatch");
    }

    async fn a_list_cannot_have_initial_events(case) {
        let query = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan";
        case.maps().list(query).await.refused(422, "Invalid").cause("FieldValueForbidden", "sendInitialEvents");
    }

    async fn a_version_match_needs_initial_events_in_a_watch(case) {
        let query = "watch=true&resourceVersion=1&resourceVersionMatch=NotOlderThan";
        case.maps().list(query).await.refused(422, "Invalid").cause("FieldValueForbidden", "resourceVersionMatch");
    }

    async fn a_watch_with_an_invalid_version_is_rejected(case) {
        case.maps().list("watch=true&resourceVersion=abc").await.refused(500, "")
            .says("resourceVersion: Invalid value: \"abc\"");
    }

    async fn a_watch_of_a_future_version_shows_nothing(case) {
        case.maps().make("a", json!({})).await;
        let answer = case.maps().list(&format!("watch=true&timeoutSeconds=2&resourceVersion={FUTURE}")).await;
        // kube-apiserver keeps the stream open and empty.
        if case.is_embedded() {
            answer.refused(504, "Timeout").cause("ResourceVersionTooLarge", "");
        } else {
            assert_eq!((answer.code, answer.text.as_str()), (200, ""));
        }
    }

    async fn a_watch_can_span_namespaces(case) {
        let maps = case.maps();
        let created = maps.make("a", json!({})).await;
        let everywhere = maps.at(&format!("/namespaces/{}", case.namespace), "");
        let mut watch = everywhere.watch(&format!("resourceVersion={}", version(&created))).await;
        maps.make("mine", json!({})).await;
        loop {
            let event = watch.next().await.unwrap();
            if event["object"]["metadata"]["namespace"] == case.namespace.as_str() {
                assert_eq!(event["object"]["metadata"]["name"], "mine");
                break;
            }
        }
    }

    async fn namespaces_and_crds_can_be_watched(case) {
        let list = case.namespaces().list("").await.is(200);
        let query = format!("resourceVersion={}&fieldSelector=metadata.name%3D{}", version(&list), case.namespace);
        let mut watch = case.namespaces().watch(&query).await;
        let label = json!({ "metadata": { "labels": { "a": "b" } } });
        case.namespaces().merge(&case.namespace, label).await.is(200);
        assert_eq!(watch.line().await, format!("MODIFIED {}", case.namespace));
        let mut crds = case.crds().watch(&format!("fieldSelector=metadata.name%3Dwidgets.{}", case.group)).await;
        case.widgets().await;
        assert_eq!(crds.line().await, format!("ADDED widgets.{}", case.group));
    }

    async fn a_dry_run_causes_no_events(case) {
        let created = case.maps().make("a", json!({})).await;
        let mut watch = case.maps().watch(&format!("resourceVersion={}", version(&created))).await;
        case.maps().create_with("dryRun=All", json!({ "metadata": { "name": "b" } })).await.is(201);
        case.maps().merge("a?dryRun=All", json!({ "data": { "k": "v" } })).await.is(200);
        case.maps().make("c", json!({})).await;
        assert_eq!(watch.line().await, "ADDED c");
    }
}
