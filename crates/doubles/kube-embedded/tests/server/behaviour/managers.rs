//! How writes change `metadata.managedFields`.

use serde_json::{Value, json};

use crate::behaviour::case::cases;

/// The fields of each entry, by manager, operation and subresource.
pub fn owners(object: &Value) -> Value {
    let name = |entry: &Value| {
        let words = ["manager", "operation", "subresource"].iter().filter_map(|field| entry[field].as_str());
        words.collect::<Vec<_>>().join(" ")
    };
    let entries = object["metadata"]["managedFields"].as_array().into_iter().flatten();
    entries.map(|entry| (name(entry), entry["fieldsV1"].clone())).collect()
}

cases! {
    async fn updates_take_over_the_fields_that_they_change(case) {
        let maps = case.maps();
        let mut map = maps.apply("a", "git", json!({ "data": { "w": "1", "x": "1", "y": "1", "z": "1" } })).await.is(201);
        map["data"]["x"] = "2".into();
        let put = http::Request::put(format!("{}/a", maps.base))
            .header("content-type", "application/json")
            .header("user-agent", "tool/1.0 (linux)");
        case.send_request(put.body(map.to_string().into_bytes().into()).unwrap()).await.is(200);
        let patch = json!({ "metadata": { "labels": { "l": "1" } }, "data": { "w": "1", "y": null } });
        maps.merge("a?fieldManager=hand", patch).await.is(200);
        let patch = json!([{ "op": "replace", "path": "/data/z", "value": "2" }]);
        assert_eq!(owners(&maps.json_patch("a?fieldManager=hand", patch).await.is(200)), json!({
            "git Apply": { "f:data": { "f:w": {} } },
            "tool Update": { "f:data": { "f:x": {} } },
            "hand Update": { "f:data": { "f:z": {} }, "f:metadata": { "f:labels": { ".": {}, "f:l": {} } } },
        }));
    }

    async fn the_status_has_managers_of_its_own(case) {
        let widgets = case.widgets().await;
        let object = |size: u32| json!({ "metadata": { "name": "a" }, "spec": { "size": size }, "status": { "note": "a" } });
        widgets.apply("a/status", "git", object(1)).await.refused(404, "NotFound");
        assert_eq!(widgets.apply("a", "git", object(1)).await.is(201).get("status"), None);
        assert_eq!(widgets.apply("a/status", "git", object(2)).await.is(200)["spec"]["size"], 1);
        let patch = json!({ "metadata": { "managedFields": [{}] }, "status": { "observedGeneration": 1 } });
        assert_eq!(owners(&widgets.merge("a/status?fieldManager=ctl", patch).await.is(200)), json!({
            "git Apply": { "f:spec": { "f:size": {} } },
            "git Apply status": { "f:status": { "f:note": {} } },
            "ctl Update status": { "f:status": { "f:observedGeneration": {} } },
        }));
    }

    async fn the_fields_of_an_untracked_object_belong_to_before_first_apply(case) {
        let maps = case.maps();
        let created = maps.make("a", json!({ "data": { "x": "1", "y": "1" } })).await;
        assert_eq!(created["metadata"].get("managedFields").is_none(), case.is_embedded());
        maps.merge("a", json!({ "metadata": { "managedFields": [{}] } })).await.is(200);
        let change = json!({ "data": { "x": "2" } });
        maps.apply("a", "git", change.clone()).await.refused(409, "Conflict").says("\"before-first-apply\" using v1");
        assert_eq!(owners(&maps.apply("a", "git&force=true", change).await.is(200)), json!({
            "git Apply": { "f:data": { "f:x": {} } },
            "before-first-apply Update": { "f:data": { ".": {}, "f:y": {} } },
        }));
    }

    async fn a_put_keeps_or_clears_the_entries(case) {
        for (kind, is_custom) in [(case.widgets().await, true), (case.maps(), false)] {
            let stored = kind.apply("a", "git", json!({ "metadata": { "labels": { "l": "1" } } })).await.is(201);
            for (sent, keeps) in [
                (Value::Null, true), (json!([{ "manager": "invalid" }]), true), (json!([{}]), false), (json!([]), is_custom),
            ] {
                let mut object = stored.clone();
                object["metadata"]["managedFields"] = sent.clone();
                let expected = if keeps { owners(&stored) } else { json!({}) };
                assert_eq!(owners(&kind.put("a?dryRun=All", object).await.is(200)), expected, "{sent} {is_custom}");
            }
        }
    }

    async fn a_put_can_hand_fields_to_another_manager(case) {
        let widgets = case.widgets().await;
        widgets.apply("a", "old", json!({ "spec": { "size": 1, "color": "red" } })).await.is(201);
        let mut widget = widgets.merge("a?fieldManager=hand", json!({ "spec": { "mode": "x" } })).await.is(200);
        widget["metadata"]["managedFields"].as_array_mut().unwrap().truncate(1);
        widget["metadata"]["managedFields"][0]["manager"] = "new".into();
        for name in ["a?dryRun=All", "a"] {
            let put = widgets.put(name, widget.clone()).await.is(200);
            assert_eq!(owners(&put), json!({ "new Apply": { "f:spec": { "f:size": {}, "f:color": {} } } }));
            assert_eq!(put["metadata"]["generation"], 2);
        }
        let applied = widgets.apply("a", "new", json!({ "spec": { "size": 2 } })).await.is(200);
        assert_eq!(applied["spec"], json!({ "size": 2, "mode": "x" }));
    }

    async fn a_create_with_entries_takes_over_their_fields(case) {
        let maps = case.maps();
        let backup = maps.apply("a", "git&dryRun=All", json!({ "data": { "x": "1" } })).await.is(201);
        let restored = maps.create_with("fieldManager=restore", backup).await.is(201);
        assert_eq!(owners(&restored), json!({ "restore Update": { "f:data": { ".": {}, "f:x": {} } } }));
    }

    async fn the_oldest_of_more_than_ten_updates_are_merged(case) {
        let maps = case.maps();
        maps.apply("a", "git", json!({ "data": { "x": "1" } })).await.is(201);
        for name in 'b'..='m' {
            maps.merge(&format!("a?fieldManager={name}"), json!({ "data": { name: "1" } })).await.is(200);
        }
        let owners = owners(&maps.get("a").await.is(200));
        assert_eq!(owners["ancient-changes Update"], json!({ "f:data": { "f:b": {}, "f:c": {}, "f:d": {} } }));
    }

    async fn kubectl_can_change_what_it_has_applied_on_the_client(case) {
        let (maps, key) = (case.maps(), "kubectl.kubernetes.io/last-applied-configuration");
        let last = json!({ "apiVersion": "v1", "kind": "ConfigMap", "data": { "x": "1", "y": "1" } }).to_string();
        maps.make("a", json!({ "metadata": { "annotations": { key: last } }, "data": { "x": "1", "y": "hand" } })).await;
        maps.apply("a", "kubectl", json!({ "data": { "y": "2" } })).await.refused(409, "Conflict");
        maps.apply("a", "other", json!({ "data": { "x": "2" } })).await.refused(409, "Conflict");
        let map = maps.apply("a", "kubectl", json!({ "data": { "x": "2" } })).await.is(200);
        let last: Value = serde_json::from_str(map["metadata"]["annotations"][key].as_str().unwrap()).unwrap();
        assert_eq!(last["data"], json!({ "x": "2" }));
    }
}
