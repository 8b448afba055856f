//! Random clusters: no plan panics, and every sequence of plans ends.

use proptest::prelude::*;
use serde_json::json;
use solar_api::names::{IDENTITY_ANNOTATION_PREFIX, SUSPEND_ANNOTATION};

use crate::model::{Model, name, put};
use crate::support;

/// A change by a user of the cluster.
#[derive(Clone, Debug)]
enum Action {
    Bind { namespace: usize, release: usize, target: usize },
    Unbind(usize),
    Values { release: usize, value: i64 },
    Priority { release: usize, value: i32 },
    UniqueName { release: usize, unique: usize },
    DropRelease(usize),
    DropVersion(usize),
    Host(usize),
    Secret(bool),
    BindRegistry { registry: usize, secret: usize },
    UnbindRegistry(usize),
    Grant { namespace: usize, kind: usize },
    Revoke(usize),
    Userdata(i64),
    Suspend { target: usize, suspended: bool },
    DeleteTarget(usize),
    CreateTarget(usize),
    LoseTag(usize),
    LoseTask(usize),
    LoseBinding(usize),
    Restart,
    Restore,
    Time(i64),
    Freeze,
    Thaw,
    Reconcile(usize),
    Render,
}

const NAMESPACES: [&str; 2] = ["edge", "team"];
const RELEASES: [&str; 3] = ["db", "mail", "web"];
const TARGETS: [&str; 2] = ["edge/berlin", "edge/bonn"];
const KINDS: [(&str, &str, &str, &str); 3] = [
    ("edge", "ReleaseBinding", "team", "Target"),
    ("edge", "RegistryBinding", "team", "Target"),
    ("team", "Target", "edge", "Registry"),
];

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        (0..2_usize, 0..3_usize, 0..2_usize).prop_map(|(namespace, release, target)| Action::Bind {
            namespace,
            release,
            target
        }),
        any::<usize>().prop_map(Action::Unbind),
        (any::<usize>(), 0..3_i64).prop_map(|(release, value)| Action::Values { release, value }),
        (any::<usize>(), -1..2_i32).prop_map(|(release, value)| Action::Priority { release, value }),
        (any::<usize>(), 0..3_usize).prop_map(|(release, unique)| Action::UniqueName { release, unique }),
        any::<usize>().prop_map(Action::DropRelease),
        any::<usize>().prop_map(Action::DropVersion),
        (0..3_usize).prop_map(Action::Host),
        any::<bool>().prop_map(Action::Secret),
        (0..2_usize, 0..2_usize).prop_map(|(registry, secret)| Action::BindRegistry { registry, secret }),
        any::<usize>().prop_map(Action::UnbindRegistry),
        (0..2_usize, 0..3_usize).prop_map(|(namespace, kind)| Action::Grant { namespace, kind }),
        any::<usize>().prop_map(Action::Revoke),
        (0..3_i64).prop_map(Action::Userdata),
        (0..2_usize, any::<bool>()).prop_map(|(target, suspended)| Action::Suspend { target, suspended }),
        (0..2_usize).prop_map(Action::DeleteTarget),
        (0..2_usize).prop_map(Action::CreateTarget),
        any::<usize>().prop_map(Action::LoseTag),
        any::<usize>().prop_map(Action::LoseTask),
        any::<usize>().prop_map(Action::LoseBinding),
        Just(Action::Restart),
        Just(Action::Restore),
        (1..100_i64).prop_map(Action::Time),
        Just(Action::Freeze),
        Just(Action::Thaw),
        (0..2_usize).prop_map(Action::Reconcile),
        (0..2_usize).prop_map(Action::Reconcile),
        Just(Action::Render),
    ]
}

fn nth<K: Clone, V>(map: &std::collections::BTreeMap<K, V>, at: usize) -> Option<K> {
    (!map.is_empty()).then(|| map.keys().nth(at % map.len()).cloned()).flatten()
}

fn apply(model: &mut Model, action: Action, serial: usize) {
    match action {
        Action::Bind { namespace, release, target } => {
            model.bind_release(NAMESPACES[namespace], RELEASES[release], TARGETS[target]);
        }
        Action::Unbind(at) => {
            drop(nth(&model.release_bindings, at).and_then(|n| model.release_bindings.remove(&n)));
        }
        Action::Values { release, value } => {
            if let Some(release) = nth(&model.releases, release).and_then(|n| model.releases.get_mut(&n)) {
                release.spec.values = Some(support::object(&json!({"replicas": value})));
                release.metadata.generation = release.metadata.generation.map(|g| g + 1);
            }
        }
        Action::Priority { release, value } => {
            if let Some(release) = nth(&model.releases, release).and_then(|n| model.releases.get_mut(&n)) {
                release.spec.priority = value;
                release.metadata.generation = release.metadata.generation.map(|g| g + 1);
            }
        }
        Action::UniqueName { release, unique } => {
            if let Some(release) = nth(&model.releases, release).and_then(|n| model.releases.get_mut(&n)) {
                release.spec.unique_name = [None, Some("web"), Some("No.Label")][unique].map(str::to_owned);
            }
        }
        Action::DropRelease(at) => drop(nth(&model.releases, at).and_then(|n| model.releases.remove(&n))),
        Action::DropVersion(at) => drop(nth(&model.versions, at).and_then(|n| model.versions.remove(&n))),
        Action::Host(host) => {
            let registry = model.registries.get_mut(&name("edge/reg")).unwrap();
            registry.spec.hostname = ["registry.example.com", "other.example.com:5000", "[::1]"][host].into();
        }
        Action::Secret(there) => {
            let registry = model.registries.get_mut(&name("edge/reg")).unwrap();
            registry.spec.solar_secret_ref = there.then(|| solar_api::LocalReference { name: "push".into() });
        }
        Action::BindRegistry { registry, secret } => {
            let registry_name = ["one", "two"][registry];
            let mut object = support::registry("edge", registry_name, "ghcr.io");
            object.spec.target_pull_secret_name = Some(["", "pull"][secret].into());
            put(&mut model.registries, object);
            let binding = support::registry_binding("edge", registry_name, TARGETS[0], registry_name);
            put(&mut model.registry_bindings, binding);
        }
        Action::UnbindRegistry(at) => {
            drop(nth(&model.registry_bindings, at).and_then(|n| model.registry_bindings.remove(&n)));
        }
        Action::Grant { namespace, kind } => {
            let (to_namespace, from, from_namespace, to) = KINDS[kind];
            let name = format!("g{kind}-{namespace}");
            put(&mut model.grants, support::grant(to_namespace, &name, &[(from, from_namespace)], &[to]));
        }
        Action::Revoke(at) => drop(nth(&model.grants, at).and_then(|n| model.grants.remove(&n))),
        Action::Userdata(value) => {
            if let Some(target) = model.targets.get_mut(&name(TARGETS[0])) {
                target.spec.userdata = Some(support::object(&json!({"site": value})));
            }
        }
        Action::Suspend { target, suspended } => {
            if let Some(target) = model.targets.get_mut(&name(TARGETS[target])) {
                let value = (SUSPEND_ANNOTATION.to_owned(), suspended.to_string());
                target.metadata.annotations = Some([value].into());
            }
        }
        Action::DeleteTarget(target) => {
            // The API server removes an object without finalizers at once.
            let name = name(TARGETS[target]);
            let held = model
                .targets
                .get(&name)
                .map(|t| t.metadata.finalizers.as_ref().is_some_and(|f| !f.is_empty()));
            match held {
                Some(true) => model.delete_target(TARGETS[target]),
                Some(false) => drop(model.targets.remove(&name)),
                None => {}
            }
        }
        Action::CreateTarget(target) => {
            let name = name(TARGETS[target]);
            if !model.targets.contains_key(&name) {
                model.thaw();
                let mut object = support::target(&name.namespace, &name.name, "reg");
                object.metadata.uid = Some(format!("uid-{serial}"));
                put(&mut model.targets, object);
                model.memory.remove(&name);
            }
        }
        Action::LoseTag(at) => {
            if let Some(artifact) = nth(&model.artifacts, at).and_then(|n| model.artifacts.get_mut(&n)) {
                artifact.status = None;
            }
        }
        Action::LoseTask(at) => drop(nth(&model.tasks, at).and_then(|n| model.tasks.remove(&n))),
        Action::LoseBinding(at) => {
            drop(nth(&model.bindings, at).and_then(|n| model.bindings.remove(&n)));
            model.collect();
            // The watch shows the changes, and the Targets drop earlier answers.
            model.memory.values_mut().for_each(|memory| memory.answers.clear());
        }
        Action::Restart => {
            // A new process lists everything before it decides.
            model.thaw();
            model.memory.clear();
        }
        Action::Restore => model.restore(),
        Action::Time(minutes) => model.seconds += 60 * minutes,
        Action::Freeze => model.freeze(),
        Action::Thaw => model.thaw(),
        Action::Reconcile(target) => {
            if model.targets.contains_key(&name(TARGETS[target])) {
                model.pass(TARGETS[target]);
            }
        }
        Action::Render => model.render(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, ..ProptestConfig::default() })]

    #[test]
    fn every_sequence_of_changes_settles_and_leaves_nothing_behind(
        actions in prop::collection::vec(action(), 0..40),
        grace in prop::sample::select(vec![0, 60]),
        keep in 0..3_usize,
        postpones: bool,
    ) {
        let mut model = Model::scene();
        model.postpones = postpones;
        model.options.stale_grace = std::time::Duration::from_mins(grace);
        model.options.keep_bootstraps = keep;
        put(&mut model.targets, support::target("edge", "bonn", "reg"));
        for (serial, action) in actions.into_iter().enumerate() {
            apply(&mut model, action, serial);
        }
        model.settle();
        for target in model.targets.keys().cloned().collect::<Vec<_>>() {
            let target = target.to_string();
            let verdict = model.verdict(&target, "Ready");
            prop_assert!(verdict != "absent" && verdict != "False/Pending" || model.message(&target, "Ready").contains("Registry"), "{}", verdict);
        }
        // When the faults are fixed, every Target becomes ready, and deletion leaves nothing behind.
        model.registry_bindings.clear();
        model.registries.get_mut(&name("edge/reg")).unwrap().spec.solar_secret_ref =
            Some(solar_api::LocalReference { name: "push".into() });
        model.release_bindings.clear();
        model.releases.clear();
        for target in model.targets.values_mut() {
            // The unique name may belong to a workload with another chart.
            target.metadata.annotations = Some([(format!("{IDENTITY_ANNOTATION_PREFIX}web"), String::new())].into());
        }
        for target in model.targets.clone().keys() {
            model.bind_release("edge", "web", &target.to_string());
        }
        model.settle();
        for target in model.targets.clone().keys() {
            prop_assert_eq!(model.verdict(&target.to_string(), "Ready"), "True/Ready");
        }
        for target in model.targets.clone().keys() {
            model.delete_target(&target.to_string());
        }
        model.settle();
        prop_assert!(model.targets.is_empty());
    }
}
