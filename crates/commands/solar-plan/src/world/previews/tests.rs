//! Compares the shared decisions with one decision for each Target, over generated fleets and edits.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::*;
use crate::manifests::Manifest;

const TARGETS: [&str; 10] = ["a", "b", "c", "d", "e", "v", "w", "x", "y", "z"];
const RELEASES: [&str; 4] = ["app", "cache", "db", "web"];

/// The kind, the namespace and the name of an object.
type Key = (&'static str, &'static str, &'static str);
type Files = BTreeMap<Key, Value>;

/// A seed, and the number of throws so far.
struct Dice(u64, u64);

impl Dice {
    fn below(&mut self, count: usize) -> usize {
        let mut hasher = DefaultHasher::new();
        self.1 += 1;
        (self.0, self.1).hash(&mut hasher);
        usize::try_from(hasher.finish() % count as u64).unwrap()
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }

    /// Sets each of `fields` in one of `odds` cases.
    fn vary(&mut self, object: &mut Value, odds: usize, fields: Value) {
        for (key, value) in fields.as_object().unwrap() {
            if self.below(odds) == 0 {
                object[key] = value.clone();
            }
        }
    }

    fn selector(&mut self) -> Value {
        self.pick(&[
            json!({ "matchLabels": { "ring": "prod" } }),
            json!({ "matchLabels": { "ring": "canary" } }),
            json!({ "matchLabels": { "zone": "north" } }),
            json!({ "matchExpressions": [{ "key": "site", "operator": "NotIn", "values": ["c", "x"] }] }),
        ])
    }

    fn target(&mut self, name: &str) -> Value {
        let mut labels = json!({ "ring": "prod", "site": name, "rack": name });
        self.vary(&mut labels, 6, json!({ "ring": "canary", "zone": "north" }));
        if self.below(12) == 0 {
            labels.as_object_mut().unwrap().remove("rack");
        }
        let mut spec = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "site": name } });
        let former = self.pick(&TARGETS);
        self.vary(&mut spec, 12, json!({ "userdata": {} }));
        self.vary(
            &mut spec,
            40,
            json!({ "renderRegistryRef": { "name": "other" }, "formerNames": [former] }),
        );
        let mut annotations = json!({});
        let identity = format!("{}app", solar_api::names::IDENTITY_ANNOTATION_PREFIX);
        self.vary(
            &mut annotations,
            40,
            json!({ solar_api::names::SUSPEND_ANNOTATION: "true", identity: "old" }),
        );
        json!({ "metadata": { "labels": labels, "annotations": annotations }, "spec": spec })
    }

    fn release(&mut self, name: &str) -> Value {
        let chart = |name: &str, version: &str| json!({ "url": format!("oci://r.example/{name}"), "version": version });
        let mut spec =
            json!({ "chart": chart(name, "1.0.0"), "targetSelector": {}, "targetNamespace": name });
        let from = self.pick(&["userdata.site", "labels.rack", "name"]);
        let common = json!({
            "chart": chart(name, "2.0.0"),
            "targetSelector": self.selector(),
            "valuesFromTarget": [{ "from": from, "to": "site", "optional": self.below(3) == 0 }],
            "overrides": [{ "targetSelector": self.selector(), "values": { "size": self.below(2) } }],
            "rollout": { "stages": [{ "name": "first", "targetSelector": self.selector() }] },
        });
        self.vary(&mut spec, 3, common);
        let rare = json!({
            "chart": chart("app", "1.0.0"),
            "uniqueName": self.pick(&RELEASES),
            "priority": 1,
            "dependsOn": [{ "name": self.pick(&RELEASES) }],
            "antiAffinity": { "matchLabels": { "name": self.pick(&RELEASES) } },
            "targetNamespace": "shared",
            "deletionPolicy": "Keep",
            "maxUninstalls": 1,
            "helm": { "namespaceLabels": { "owner": name } },
        });
        self.vary(&mut spec, 10, rare);
        json!({ "metadata": { "labels": { "name": name } }, "spec": spec })
    }

    fn object(&mut self, (kind, _, name): Key) -> Value {
        let target = json!({ "name": if self.below(4) == 0 { "missing" } else { self.pick(&TARGETS) } });
        let release = json!({ "name": self.pick(&RELEASES) });
        let spec = match kind {
            "Target" => return self.target(name),
            "Release" => return self.release(name),
            "Profile" => json!({ "releaseRef": release, "targetSelector": self.selector() }),
            "ReleaseBinding" => json!({ "releaseRef": { "name": "by-hand" }, "targetRef": target }),
            "Registry" => json!({ "hostname": "r.example", "solarSecretRef": { "name": "push" } }),
            "RegistryBinding" => {
                let registry = json!({ "name": self.pick(&["charts", "missing"]) });
                let by_labels =
                    json!({ "registryRef": registry, "targetSelector": { "matchLabels": { "rack": "d" } } });
                self.pick(&[by_labels, json!({ "registryRef": registry, "targetRef": target })])
            }
            _ => {
                let from =
                    |kind: &str| json!({ "group": solar_api::GROUP, "kind": kind, "namespace": "team" });
                let to = json!([{ "group": solar_api::GROUP, "kind": "Target" }]);
                let mut spec = json!({ "from": [from("Profile"), from("ReleaseBinding")], "to": to });
                self.vary(&mut spec, 2, json!({ "limits": { "namespaces": ["app", "shop"] } }));
                spec
            }
        };
        json!({ "spec": spec })
    }

    /// Writes or deletes the file of an object.
    fn edit(&mut self, files: &mut Files, key: Key, deletions_of_ten: usize) {
        let mut object = self.object(key);
        if key.2 == "by-hand" {
            object["spec"].as_object_mut().unwrap().remove("targetSelector");
        }
        files.insert(key, object);
        if self.below(10) < deletions_of_ten {
            files.remove(&key);
        }
    }
}

/// Returns all objects, each with how many of ten fleets lack it.
fn keys() -> Vec<(Key, usize)> {
    let mut keys = vec![
        (("Registry", "fleet", "charts"), 0),
        (("Registry", "fleet", "other"), 5),
        (("RegistryBinding", "fleet", "pull"), 6),
        (("RegistryBinding", "fleet", "second"), 6),
        (("ReferenceGrant", "fleet", "team"), 2),
        (("Profile", "fleet", "more"), 7),
        (("Release", "fleet", "by-hand"), 1),
        (("ReleaseBinding", "fleet", "one"), 3),
        (("ReleaseBinding", "fleet", "two"), 3),
        (("Release", "team", "app"), 8),
        (("Release", "team", "shop"), 5),
    ];
    keys.extend(TARGETS.map(|name| (("Target", "fleet", name), 1)));
    keys.extend(RELEASES.map(|name| (("Release", "fleet", name), 1)));
    keys
}

fn manifest((&(kind, namespace, name), object): (&Key, &Value)) -> Manifest {
    let mut object = object.clone();
    object["apiVersion"] = format!("{}/{}", solar_api::GROUP, solar_api::VERSION).into();
    Manifest { file: name.to_owned(), kind, name: ObjectName::new(namespace, name), object, chart: None }
}

fn then() -> Timestamp {
    "2026-01-01T00:00:00Z".parse().unwrap()
}

fn now() -> Timestamp {
    then() + SignedDuration::from_hours(1)
}

fn assume(files: &Files) -> World {
    let (world, _, faults) = World::assume(&files.iter().map(manifest).collect::<Vec<_>>(), false, then());
    assert_eq!(faults, Vec::<String>::new());
    world
}

/// Returns the world that has gone from the `old` to the `new` files.
fn edited(old: &Files, new: &Files) -> World {
    edit(assume(old), old, new)
}

fn edit(mut world: World, old: &Files, new: &Files) -> World {
    for (kind, namespace, name) in old.keys().filter(|key| !new.contains_key(*key)) {
        world.delete(kind, &ObjectName::new(*namespace, *name));
    }
    let changed = new.iter().filter(|(key, object)| old.get(*key) != Some(*object));
    world.apply_all(&changed.map(manifest).collect::<Vec<_>>(), true, now()).unwrap();
    world.outcome(now());
    world
}

/// Returns all that a plan reads of a preview.
fn facts(
    Preview { releases, held, staying, limits, obstacle, is_replaced, is_self_contained: _, installation: _ }: &Preview,
) -> String {
    let releases: BTreeSet<_> = releases
        .iter()
        .map(|it| {
            (
                &it.unique_name,
                &it.release.meta.name,
                &it.version.meta.name,
                it.release.content.id(&it.version),
                &it.identity,
            )
        })
        .collect();
    format!("{releases:?} {held:?} {staying:?} {limits:?} {obstacle:?} {is_replaced}")
}

/// Checks both states, and returns the later one.
#[track_caller]
fn compare(old: &Files, new: &Files, case: &str) -> Vec<Previewed> {
    let (earlier, later) = (assume(old), edited(old, new));
    let mut installations = BTreeMap::new();
    for target in earlier.cache().targets.iter() {
        let (name, own) = (&target.meta.name, earlier.preview(target, Start::Nothing, then()));
        let past = later.installed.past(name).unwrap();
        assert_eq!(facts(&past.preview), facts(&own), "{case}: {name} like {}, before", past.model);
        assert_eq!(past.installation(), own.installation, "{case}: {name} like {}", past.model);
        installations.insert(name, own.installation.unwrap());
    }
    let previews = later.previews(now());
    assert!(previews.iter().map(|it| &it.target).eq(later.cache().targets.iter()), "{case}");
    for Previewed { target, preview, model, .. } in &previews {
        let name = &target.meta.name;
        let past =
            [name].into_iter().chain(target.former_names.iter().rev()).find_map(|it| installations.get(it));
        let own = later.preview(target, past.cloned().map_or(Start::Recorded, Start::Assumed), now());
        assert_eq!(facts(preview), facts(&own), "{case}: {name} like {model}, afterwards");
    }
    previews
}

#[test]
fn a_shared_decision_is_the_one_that_each_target_would_get() {
    let (keys, mut all, mut shared, mut held) = (keys(), 0, 0, 0);
    for seed in 0..150 {
        let (mut dice, mut old) = (Dice(seed, 0), Files::new());
        for (key, lacking) in &keys {
            dice.edit(&mut old, *key, *lacking);
        }
        let mut new = old.clone();
        for _ in 0..=dice.below(4) {
            let (key, _) = dice.pick(&keys);
            dice.edit(&mut new, key, 3);
        }
        for it in compare(&old, &new, &format!("seed {seed}")) {
            all += 1;
            shared += usize::from(it.model != it.target.meta.name);
            held += usize::from(!it.preview.held.is_empty());
        }
    }
    assert!(
        shared > all / 10 && held > all / 10,
        "of {all} decisions, {shared} are shared and {held} have a hold"
    );
}

#[test]
fn only_targets_that_differ_in_more_than_their_values_get_a_decision_of_their_own() {
    let target = |site: &str, ring: &str| {
        let spec = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "site": site } });
        json!({ "metadata": { "labels": { "ring": ring, "site": site } }, "spec": spec })
    };
    let release = json!({
        "chart": { "url": "oci://r.example/app", "version": "1.0.0" },
        "targetSelector": {},
        "valuesFromTarget": [{ "from": "userdata.site", "to": "site" }],
        "overrides": [{ "targetSelector": { "matchLabels": { "ring": "canary" } }, "values": { "size": 1 } }],
    });
    let (registry, app) = (("Registry", "fleet", "charts"), ("Release", "fleet", "app"));
    let mut old = Files::from([(registry, Dice(0, 0).object(registry)), (app, json!({ "spec": release }))]);
    for (name, ring) in [("a", "prod"), ("b", "prod"), ("c", "canary"), ("d", "canary"), ("e", "prod")] {
        old.insert(("Target", "fleet", name), target(name, ring));
        let binding = json!({ "registryRef": { "name": "charts" }, "targetRef": { "name": name } });
        old.insert(("RegistryBinding", "fleet", name), json!({ "spec": binding }));
    }
    let mut new = old.clone();
    new.get_mut(&app).unwrap()["spec"]["chart"]["version"] = "2.0.0".into();
    new.get_mut(&("Target", "fleet", "e")).unwrap()["spec"]["userdata"] = json!({});
    let models: Vec<_> =
        compare(&old, &new, "an upgrade").iter().map(|it| it.model.name.to_string()).collect();
    assert_eq!(models, ["a", "a", "c", "c", "e"]);
}

#[test]
fn a_small_difference_between_two_targets_can_change_their_decisions() {
    let release = |more: Value| {
        let mut spec = json!({ "chart": { "url": "oci://r.example/app", "version": "1.0.0" } });
        Dice(0, 0).vary(&mut spec, 1, more);
        json!({ "spec": spec })
    };
    let binding =
        |to: &str| json!({ "spec": { "releaseRef": { "name": "app" }, "targetRef": { "name": to } } });
    let profile = |of: &str, selector: Value| json!({ "spec": { "releaseRef": { "name": of }, "targetSelector": selector } });
    let key = |kind, name| -> Key { (kind, "fleet", name) };
    let app = || (key("Release", "app"), release(json!({})));
    let dangling = || (key("Profile", "lost"), profile("missing", json!({ "matchLabels": { "site": "z" } })));
    let rivals = vec![
        app(),
        (key("Release", "rival"), release(json!({}))),
        (key("Profile", "of"), profile("app", json!({}))),
        (key("Profile", "of-m"), profile("rival", json!({}))),
    ];
    for (case, old, new) in [
        ("the order of the bindings", Vec::new(), rivals),
        (
            "a label that a Profile without a Release selects",
            vec![dangling(), (key("Release", "app"), release(json!({ "targetSelector": {} })))],
            vec![dangling()],
        ),
        (
            "a binding that names a missing Target now",
            vec![
                app(),
                (key("ReleaseBinding", "one"), binding("a")),
                (key("ReleaseBinding", "two"), binding("z")),
            ],
            vec![app(), (key("ReleaseBinding", "two"), binding("missing"))],
        ),
    ] {
        let [old, new] = [old, new].map(|objects| {
            let (mut files, registry) = (Files::from_iter(objects), key("Registry", "charts"));
            files.insert(registry, Dice(0, 0).object(registry));
            for name in ["a", "z"] {
                let spec = json!({ "renderRegistryRef": { "name": "charts" } });
                files.insert(
                    key("Target", name),
                    json!({ "metadata": { "labels": { "site": name } }, "spec": spec }),
                );
            }
            files
        });
        let previews = compare(&old, &new, case);
        assert_ne!(facts(&previews[0].preview), facts(&previews[1].preview), "{case}");
    }
}

/// Returns the Targets that keep their earlier decisions.
fn untouched(world: &World) -> Vec<String> {
    world.earlier.as_ref().unwrap().untouched(world.cache()).keys().map(|it| it.name.to_string()).collect()
}

/// As on a cluster, the earlier state differs from what runs.
#[test]
fn a_kept_decision_is_the_one_that_the_target_would_get_in_the_middle_of_another_change() {
    let (keys, mut kept) = (keys(), 0);
    for seed in 0..300 {
        let (mut dice, mut running) = (Dice(seed, 0), Files::new());
        for (key, lacking) in &keys {
            dice.edit(&mut running, *key, *lacking);
        }
        let mut next = |mut files: Files| {
            let (key, _) = dice.pick(&keys);
            dice.edit(&mut files, key, 3);
            files
        };
        let old = next(running.clone());
        let new = next(old.clone());
        let world = edit(edit(World { earlier: None, ..assume(&running) }, &running, &old), &old, &new);
        kept += untouched(&world).len();
        for Previewed { target, preview, .. } in world.previews(now()) {
            let own = world.preview(&target, world.installed.of(&target), now());
            assert_eq!(facts(&preview), facts(&own), "seed {seed}: {}", target.meta.name);
        }
    }
    assert!(kept > 200, "only {kept} decisions were kept");
}

#[test]
fn only_the_targets_that_an_edit_reaches_are_decided_again() {
    let key = |kind, name| -> Key { (kind, "fleet", name) };
    let registry = key("Registry", "charts");
    let mut old = Files::from([(registry, Dice(0, 0).object(registry))]);
    for name in ["a", "b"] {
        let (labels, chart) =
            (json!({ "site": name }), json!({ "url": "oci://r.example/app", "version": "1.0.0" }));
        let spec = json!({ "renderRegistryRef": { "name": "charts" } });
        old.insert(key("Target", name), json!({ "metadata": { "labels": labels }, "spec": spec }));
        old.insert(
            key("Release", name),
            json!({ "spec": { "chart": chart, "targetSelector": { "matchLabels": labels } } }),
        );
    }
    let (version, resources) = (
        key("ComponentVersion", "app"),
        |tag| json!({ "chart": { "repository": "r.example/app", "tag": tag } }),
    );
    let entrypoint = json!({ "resourceName": "chart", "type": "helm" });
    let spec = json!({ "componentRef": { "name": "app" }, "tag": "1.0.0", "resources": resources("1.0.0"), "entrypoint": entrypoint });
    old.insert(version, json!({ "spec": spec }));
    old.get_mut(&key("Release", "b")).unwrap()["spec"] = json!({ "componentVersionRef": { "name": "app" }, "targetSelector": { "matchLabels": { "site": "b" } } });
    // A cluster has the objects with the defaults of their CRDs, and the files lack these.
    let mut stored = old.clone();
    for ((kind, ..), object) in &mut stored {
        solar_build::check::add_defaults(kind, object);
    }
    assert_ne!(stored, old);
    let commit = json!({ solar_api::names::SOURCE_COMMIT_ANNOTATION: "c0ffee" });
    for (edited_key, [part, field], value, expected) in [
        (key("Release", "a"), ["metadata", "annotations"], commit, &["a", "b"][..]),
        (key("Release", "a"), ["spec", "values"], json!({ "size": 1 }), &["b"]),
        (key("Release", "a"), ["spec", "targetSelector"], json!({}), &[]),
        (version, ["spec", "resources"], resources("1.0.1"), &["a"]),
        (key("Target", "a"), ["spec", "userdata"], json!({ "size": 1 }), &["b"]),
        (key("Target", "a"), ["spec", "formerNames"], json!(["b"]), &[]),
        (registry, ["spec", "hostname"], json!("other.example"), &[]),
    ] {
        let mut new = old.clone();
        new.get_mut(&edited_key).unwrap()[part][field] = value;
        assert_eq!(untouched(&edited(&stored, &new)), expected, "{field}");
    }
}
