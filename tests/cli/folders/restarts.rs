//! `restartOnConfig`, as the real Helm renders it.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use solar_render::folder::{CHECKSUM_ANNOTATION, encrypted_secret};
use test_support::repository::{config_map, release};
use test_support::sops::Key;

use super::{Team, version};
use crate::cli::text;

/// Returns an object whose Pods have this `spec`, and at least one container.
fn owner(kind: &str, name: &str, mut spec: Value) -> Value {
    spec.as_object_mut().unwrap().entry("containers").or_insert(json!([{ "name": "main" }]));
    let template = json!({ "metadata": { "labels": { "app": name } }, "spec": spec });
    let spec = json!({ "selector": { "matchLabels": { "app": name } }, "template": template });
    json!({ "apiVersion": "apps/v1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

fn secret(name: &str, password: &str) -> String {
    format!("apiVersion: v1\nkind: Secret\nmetadata:\n  name: {name}\nstringData:\n  password: {password}\n")
}

/// Removes the checksums from `objects`, and returns them by the names of their owners.
fn take_checksums(objects: &mut [Value]) -> BTreeMap<String, Value> {
    let take = |object: &mut Value| {
        let metadata = object.pointer_mut("/spec/template/metadata")?.as_object_mut()?;
        let checksum = metadata.get_mut("annotations")?.as_object_mut()?.remove(CHECKSUM_ANNOTATION)?;
        metadata.retain(|_, it| *it != json!({}));
        Some((object["metadata"]["name"].as_str()?.to_owned(), checksum))
    };
    objects.iter_mut().filter_map(take).collect()
}

fn write_application(team: &Team, key: &Key) {
    let (map, volume) = (json!({ "name": "map-${SITE}" }), |it: Value| json!({ "volumes": [it] }));
    let odd = ["\u{7f}\u{85}<no value> {{ a }}\n---\n", "1e3", "yes"];
    let env = json!([{ "valueFrom": { "secretKeyRef": { "name": "plain", "key": "password" } } }]);
    let mut owners = [
        owner(
            "Deployment",
            "from",
            json!({ "containers": [{ "args": odd, "envFrom": [{ "configMapRef": map }] }] }),
        ),
        owner(
            "StatefulSet",
            "init",
            json!({ "initContainers": [{ "env": env }], "runAsUser": 1_000_000_000 }),
        ),
        owner("DaemonSet", "volume", volume(json!({ "secret": { "secretName": "sealed" } }))),
        owner("Rollout", "projected", volume(json!({ "projected": { "sources": [{ "configMap": map }] } }))),
        owner("Deployment", "elsewhere", volume(json!({ "configMap": map }))),
        owner("Deployment", "foreign", volume(json!({ "configMap": { "name": "plain" } }))),
        owner("Job", "job", volume(json!({ "configMap": map }))),
        owner("Thing", "thing", json!({})),
    ];
    owners[0]["metadata"]["namespace"] = "default".into();
    owners[1]["spec"]["template"]["metadata"]["annotations"] = json!({ "own": "stays" });
    owners[2]["spec"]["updateStrategy"]["type"] = "OnDelete".into();
    owners[4]["metadata"]["namespace"] = "other".into();
    owners[7]["spec"]["template"] = "text".into();
    for (number, owner) in owners.iter().enumerate() {
        let escaped = owner.to_string().replace('\u{7f}', "\\u007f").replace('\u{85}', "\\u0085");
        team.write(&format!("app/sites/one/{number}.json"), escaped);
    }
    team.write("app/sites/one/map.yaml", config_map("'map-${SITE}'", "a: '${WORD}', b: same"));
    team.write("app/sites/one/plain.yaml", secret("plain", "sesame"));
    team.write("app/sites/one/sealed.yaml", key.encrypt(&secret("sealed", "sesame")));
    team.write("app/sites/two/map.yaml", config_map("map", "a: b"));
}

#[test]
fn only_the_pods_that_use_a_changed_object_get_another_checksum() {
    let Some((team, key)) = Team::new().zip(Key::new()) else { return };
    for syntax in ["Plain", "Flux"] {
        write_application(&team, &key);
        let build = |restarts: bool| {
            let chart = json!({ "variants": "sites/*", "variableSyntax": syntax });
            team.name("app", "app", json!({ "chart": chart, "decryption": {}, "restartOnConfig": restarts }));
            team.build().0.remove(0)
        };
        let render = |built: &Value, variant: &str, word: &str| {
            let (variables, solar) =
                (json!({ "SITE": "kiel", "WORD": word }), json!({ "namespace": "flux", "source": "app" }));
            team.render(built, &json!({ "variant": variant, "variables": variables, "solar": solar }))
                .unwrap()
        };
        let (without, built) = (build(false), build(true));
        let mut objects = render(&built, "one", "a");
        let mut earlier = take_checksums(&mut objects);
        assert_eq!(earlier.keys().collect::<Vec<_>>(), ["from", "init", "projected", "volume"]);
        assert_eq!(objects, render(&without, "one", "a"));
        assert_eq!(render(&built, "two", "a"), render(&without, "two", "a"));

        let mut restarted = |built: &Value| {
            let before = std::mem::replace(&mut earlier, take_checksums(&mut render(built, "one", "b")));
            before.into_iter().filter(|(name, it)| earlier[name] != *it).map(|it| it.0).collect::<Vec<_>>()
        };
        assert_eq!(restarted(&built), ["from", "projected"]);
        team.write(
            "app/sites/one/map.yaml",
            config_map("'map-${SITE}'", "b: same, a: '${WORD}'") + "\n# why",
        );
        team.replace("app/sites/one/plain.yaml", "  name:", "  labels: {a: b}\n  name:");
        assert_eq!(restarted(&build(true)), [""; 0]);
        team.replace("app/sites/one/plain.yaml", "sesame", "other");
        team.write("app/sites/one/sealed.yaml", key.encrypt(&secret("sealed", "other")));
        assert_eq!(restarted(&build(true)), ["init", "volume"]);
    }
}

/// Builds the folder `app` with the field, and returns its objects.
fn render_with_restarts(team: &Team) -> Vec<Value> {
    team.name("app", "app", json!({ "decryption": {}, "restartOnConfig": true }));
    team.render(&team.build().0[0], &json!({ "solar": { "namespace": "flux", "source": "app" } })).unwrap()
}

#[test]
fn a_pod_only_restarts_for_the_entries_that_it_reads() {
    let Some((team, key)) = Team::new().zip(Key::new()) else { return };
    let env = |field: &str, key: &str| json!({ "containers": [{ "env": [{ "valueFrom": { field: { "name": "c", "key": key } } }] }] });
    let mounted = |source: Value, paths: &[&str]| {
        let mounts: Vec<_> =
            paths.iter().map(|it| json!({ "name": "v", "mountPath": "/a", "subPath": it })).collect();
        json!({ "containers": [{ "volumeMounts": mounts }], "volumes": [{ "name": "v", "projected": { "sources": [source] } }] })
    };
    let map = || json!({ "configMap": { "name": "c" } });
    let listed = |key: &str| json!({ "configMap": { "name": "c", "items": [{ "key": key, "path": "p" }] } });
    // The entry `level` changes, and `password` stays.
    let rows = [
        (env("configMapKeyRef", "password"), false),
        (env("configMapKeyRef", "level"), true),
        (env("secretKeyRef", "password"), false),
        (env("secretKeyRef", "level"), true),
        (mounted(listed("password"), &[""]), false),
        (mounted(listed("level"), &[""]), true),
        (mounted(map(), &["password"]), false),
        (mounted(map(), &["password", "level"]), true),
        (mounted(map(), &["password", ""]), true),
    ];
    for (number, (spec, _)) in rows.iter().enumerate() {
        team.write(
            &format!("app/{number}.json"),
            owner("Deployment", &format!("w{number}"), spec.clone()).to_string(),
        );
    }
    let encrypted =
        || key.encrypt(&format!("{}  level: info\ntype: example.com/own\n", secret("c", "sesame")));
    let line = |text: &str| text.lines().find(|it| it.contains("level: ")).unwrap().to_owned();
    let first = encrypted();
    team.write("app/secret.yaml", &first);
    team.write("app/map.yaml", config_map("c", "password: same, level: info"));
    let before = render_with_restarts(&team);
    // An edit with sops keeps the ciphertext of the other entries.
    team.replace("app/secret.yaml", &line(&first), &line(&encrypted()));
    team.replace("app/map.yaml", "info", "debug");
    let after = render_with_restarts(&team);
    let find =
        |all: &[Value], name: &str| all.iter().find(|it| it["metadata"]["name"] == name).unwrap().clone();
    for (number, (spec, restarts)) in rows.iter().enumerate() {
        let name = format!("w{number}");
        assert_eq!(find(&before, &name) != find(&after, &name), *restarts, "{spec}");
    }
    let pods = find(&after, "w2")["spec"]["template"]["spec"].take();
    let name = pods["containers"][0]["env"][0]["valueFrom"]["secretKeyRef"]["name"].as_str().unwrap();
    let copy = find(&after.iter().filter_map(encrypted_secret).collect::<Vec<_>>(), name);
    assert_eq!(copy["stringData"].as_object().unwrap().keys().collect::<Vec<_>>(), ["password"]);
    assert!(copy["type"].is_null() && copy["sops"].is_object(), "{copy}");
}

#[test]
fn pods_require_a_copy_of_an_encrypted_secret_whose_name_follows_its_content() {
    let Some((team, key)) = Team::new().zip(Key::new()) else { return };
    let spec = |name: &str, optional: bool| {
        let with = |mut reference: Value| {
            reference.as_object_mut().unwrap().extend(optional.then(|| ("optional".to_owned(), true.into())));
            reference
        };
        let env = [
            with(json!({ "name": name, "key": "password" })),
            json!({ "name": name, "key": "absent", "optional": true }),
        ];
        let env = env.map(|it| json!({ "valueFrom": { "secretKeyRef": it } }));
        let items = [json!({ "key": "password" }), json!({ "key": "absent" })];
        json!({
            "containers": [{ "env": env, "envFrom": [{ "secretRef": with(json!({ "name": name })) }, { "configMapRef": { "name": "db" } }] }],
            "volumes": [
                { "secret": with(json!({ "secretName": name, "items": items[..=usize::from(optional)] })) },
                { "projected": { "sources": [{ "secret": { "name": name } }] } },
            ],
        })
    };
    team.write("app/web.json", owner("Deployment", "web", spec("db", true)).to_string());
    team.write("app/job.json", owner("Job", "job", spec("db", true)).to_string());
    let [first, second] = ["first", "second"].map(|password| {
        team.write(
            "app/db.yaml",
            key.encrypt(&secret("db", password).replace("  name:", "  labels: {a: b}\n  name:")),
        );
        let objects = render_with_restarts(&team);
        let all = objects.iter().filter_map(|it| Some((it, encrypted_secret(it)?)));
        let [(of_original, original), (kustomization, copy)] = [true, false].map(|is_original| {
            all.clone().find(|(_, it)| (it["metadata"]["name"] == "db") == is_original).unwrap()
        });
        let name = copy["metadata"]["name"].as_str().unwrap().to_owned();
        let pods =
            |kind: &str| &objects.iter().find(|it| it["kind"] == kind).unwrap()["spec"]["template"]["spec"];
        assert_eq!([pods("Deployment"), pods("Job")], [&spec(&name, false), &spec("db", true)]);
        assert_eq!([&copy["stringData"], &copy["sops"]], [&original["stringData"], &original["sops"]]);
        assert_eq!(
            [&original["metadata"]["labels"]["a"], &copy["metadata"]["labels"]],
            [&json!("b"), &Value::Null]
        );
        assert_ne!(kustomization["metadata"]["name"], of_original["metadata"]["name"]);
        (name, kustomization["metadata"]["name"].clone())
    });
    assert_ne!(first.0, second.0);
    assert_eq!(first.1, second.1);
}

#[test]
fn earlier_copies_stay_for_workloads_that_may_keep_earlier_pods() {
    let Some((team, key)) = Team::new().zip(Key::new()) else { return };
    let partition = |it: u8| json!({ "updateStrategy": { "rollingUpdate": { "partition": it } } });
    // The last column says whether Flux deletes earlier copies, if there is a copy.
    for (kind, name, more, prunes) in [
        ("Deployment", "db", json!({}), Some(true)),
        ("StatefulSet", "db", partition(0), Some(true)),
        ("StatefulSet", "db", partition(2), Some(false)),
        ("Deployment", "db", json!({ "paused": true }), Some(false)),
        ("Rollout", "db", json!({}), Some(false)),
        ("DaemonSet", "db", json!({ "updateStrategy": { "type": "OnDelete" } }), None),
        ("Deployment", "db-g2hk5mt976", json!({}), None),
    ] {
        let mut object = owner(kind, "web", json!({ "volumes": [{ "secret": { "secretName": name } }] }));
        json_patch::merge(&mut object["spec"], &more);
        team.write("app/web.json", object.to_string());
        team.write("app/db.yaml", key.encrypt(&secret(name, "sesame")));
        let mut objects = render_with_restarts(&team);
        objects.retain(|it| encrypted_secret(it).is_some_and(|it| it["metadata"]["name"] != name));
        assert_eq!(
            objects.first().and_then(|it| it["spec"]["prune"].as_bool()),
            prunes,
            "{kind} {name} {more}"
        );
    }
}

#[test]
fn the_field_leaves_the_output_and_only_changes_a_folder_with_pods_and_configuration() {
    let Some(team) = Team::new() else { return };
    team.chart("chart", "shop", "");
    for folder in ["app", "bare", "chart/templates"] {
        team.write(&format!("{folder}/map.yaml"), config_map("map", "a: b"));
    }
    team.write("app/web.json", owner("Deployment", "web", json!({})).to_string());
    let write = |field: Option<Value>| {
        let with = |mut spec: Value| {
            spec.as_object_mut().unwrap().extend(field.clone().map(|it| ("restartOnConfig".to_owned(), it)));
            spec
        };
        for folder in ["app", "bare", "chart"] {
            team.name(folder, folder, with(json!({})));
        }
        let published = json!({ "chart": { "url": "oci://registry.example/web", "version": "1.0.0" } });
        team.write("fleet/published.yaml", release("published", with(published)));
        team.write(
            "fleet/version.yaml",
            release("version", with(json!({ "componentVersionRef": { "name": "a" } }))),
        );
    };
    let build = |field: Option<Value>| {
        write(field);
        team.build().0
    };
    let (without, with) = (build(None), build(Some(json!(true))));
    assert_ne!(version(&with[0]), version(&without[0]));
    assert_eq!((with.len(), &with[1..], with[0]["spec"].get("restartOnConfig")), (5, &without[1..], None));
    for off in [json!(false), Value::Null] {
        assert_eq!(build(Some(off)), without);
    }
    write(Some(json!("true")));
    let said = text(&team.try_build(&["-R", "-f", "fleet"]).stderr);
    assert!(said.contains("Release fleet/published: spec.restartOnConfig must be true or false"), "{said}");
}
