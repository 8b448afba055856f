//! The specs of a Target's tasks, and what API reads must show before a step that cannot be undone.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::{Value, json};
use solar_api as api;
use solar_core::naming::object::ObjectName;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::triggers::Triggers as _;
use solar_core::targets::{
    CachedTarget, NewReleaseTask, OutdatedInput, StillBound, TargetStep, has_dependents, release_task,
    still_bound, to_missing_target, unwatched_registry_binding,
};

use crate::model::{Model, name};
use crate::support;

const BERLIN: &str = "edge/berlin";

/// The first release task that the Target creates, when the Release has these values.
fn planned(values: Value) -> (Model, NewReleaseTask) {
    let mut model = Model::scene();
    for release in model.releases.values_mut() {
        release.spec.values = Some(support::object(&values));
    }
    loop {
        let plan = model.plan(BERLIN);
        let created = plan.steps.iter().find_map(|step| match step {
            TargetStep::CreateReleaseTask(task) => Some(task.clone()),
            _ => None,
        });
        if let Some(task) = created {
            return (model, task);
        }
        model.carry_out(BERLIN, &plan);
    }
}

#[test]
fn a_release_task_ships_what_was_decided_upon() {
    let (model, order) = planned(json!({"replicas": 2}));
    let target = CachedTarget::from(&model.targets[&name(BERLIN)]);
    let (release, version) = (&model.releases[&order.release], &model.versions[&order.component_version]);
    let spec = release_task(&target, &order, release, version, true).unwrap();
    assert_eq!((&*spec.owner_namespace, &*spec.owner_name, &*spec.owner_kind), ("edge", "berlin", "Target"));
    assert_eq!(spec.registry_ref, Some(api::ObjectReference { name: "reg".into(), namespace: None }));
    assert!(spec.plain_http && spec.bootstrap.is_none());
    assert_eq!(spec.release.unwrap().values, support::object(&json!({"replicas": 2})));

    let mut changed = release.clone();
    changed.spec.values = Some(support::object(&json!({"replicas": 3})));
    let outdated = OutdatedInput(order.release.clone());
    assert_eq!(release_task(&target, &order, &changed, version, true), Err(outdated));
}

#[test]
fn an_empty_bootstrap_chart_needs_that_no_binding_is_left_anywhere() {
    let target = name(BERLIN);
    let binding = |namespace: &str, target: &str| support::release_binding(namespace, "b", target, "web");
    let watched: &[Arc<str>] = &["edge".into(), "apps".into()];
    let found = |text: &str| name(text);
    let cases = [
        ("none", vec![], None, None),
        ("of another Target", vec![binding("apps", "apps/berlin")], None, None),
        ("new", vec![binding("edge", BERLIN)], None, Some(StillBound::Unknown(found("edge/b")))),
        (
            "not watched",
            vec![binding("far", BERLIN)],
            Some(watched),
            Some(StillBound::NotWatched(found("far/b"))),
        ),
        ("known without a grant", vec![binding("apps", BERLIN)], Some(watched), None),
    ];
    for (case, bindings, watched, expected) in cases {
        let mut model = Model::scene();
        model.release_bindings.clear();
        crate::model::put(&mut model.release_bindings, binding("apps", BERLIN));
        assert_eq!(still_bound(&model.cache(), &target, &bindings, watched, (&[], true)), expected, "{case}");
    }
    let mut model = Model::scene();
    model.bind_release("apps", "web", BERLIN);
    let known: Vec<_> = model
        .release_bindings
        .values()
        .filter(|it| it.metadata.namespace.as_deref() == Some("apps"))
        .cloned()
        .collect();
    assert_eq!(still_bound(&model.cache(), &target, &known, None, (&[], true)), None);
    crate::model::put(
        &mut model.grants,
        support::grant("edge", "g", &[("ReleaseBinding", "apps")], &["Target"]),
    );
    assert_eq!(
        still_bound(&model.cache(), &target, &known, None, (&[], false)),
        None,
        "the plan considers it"
    );
}

#[test]
fn a_release_is_not_uninstalled_while_its_edited_binding_names_a_missing_target() {
    let mut model = Model::scene();
    crate::model::put(&mut model.targets, support::target("edge", "bonn", "reg"));
    model.settle();
    let misdirected = |target: &str| {
        let (binding, missing) = (name("edge/berlin-web"), name(target));
        Some(StillBound::ToMissingTarget { binding, missing })
    };
    let cases = [
        ("a typo", BERLIN, &["edge/belrin"][..], misdirected("edge/belrin")),
        ("two typos", BERLIN, &["edge/belrin", "edge/brelin"], misdirected("edge/brelin")),
        ("another Target", BERLIN, &["edge/bonn"], None),
        ("the binding of another Target", "edge/bonn", &["edge/paris"], None),
        ("a Target that is not watched", BERLIN, &["far/berlin"], None),
    ];
    for (case, before, edits, expected) in cases {
        let mut model = model.clone();
        let binding = model.release_bindings.get_mut(&name("edge/berlin-web")).unwrap();
        binding.spec.target_ref = name(before).reference();
        let mut shown = CachedReleaseBinding::from(&*binding);
        for target in edits {
            binding.spec.target_ref = name(target).reference();
            let mut edited = CachedReleaseBinding::from(&*binding);
            edited.before_insert(Some(&shown), true);
            shown = edited;
        }
        let mut found = binding.clone();
        let conditions = vec![crate::model::condition("TargetResolved", "")];
        found.status = Some(api::ReleaseBindingStatus { conditions, ..Default::default() });
        let mut found = CachedReleaseBinding::from(&found);
        found.before_insert(Some(&shown), true);
        let check = |model: &Model, binding: &CachedReleaseBinding| {
            let mut cache = model.cache();
            cache.insert(binding.clone());
            let is_watched = |target: &ObjectName| &*target.namespace == "edge";
            to_missing_target(&cache, &name(BERLIN), ["edge/edge/release-web"].into_iter(), is_watched)
        };
        assert_eq!(check(&model, &shown), expected, "{case}");
        assert_eq!(check(&model, &found), None, "{case}, but that Target existed and was deleted later");
        let second = support::release_binding("edge", "second", BERLIN, "web");
        crate::model::put(&mut model.release_bindings, second);
        assert_eq!(check(&model, &shown), None, "{case}, but it is bound twice");
    }
}

#[test]
fn after_a_restart_any_edited_binding_with_a_missing_target_keeps_the_workload() {
    let mut model = Model::scene();
    crate::model::put(&mut model.targets, support::target("edge", "bonn", "reg"));
    model.settle();
    for (case, generation, target, keeps) in [
        ("an edit with a typo", 2, "edge/belrin", true),
        ("an edit that names another Target", 2, "edge/bonn", false),
        ("a binding that waits for its Target", 1, "edge/paris", false),
    ] {
        let mut binding = model.release_bindings[&name("edge/berlin-web")].clone();
        (binding.metadata.generation, binding.spec.target_ref) = (Some(generation), name(target).reference());
        binding.status = None;
        let mut listed = CachedReleaseBinding::from(&binding);
        listed.before_insert(None, false);
        let mut updated = CachedReleaseBinding::from(&binding);
        updated.before_insert(Some(&listed), true);
        let mut cache = model.cache();
        cache.insert(updated);
        let found = to_missing_target(&cache, &name(BERLIN), ["edge/edge/release-web"].into_iter(), |_| true);
        assert_eq!(found.is_some(), keeps, "{case}");
    }
}

#[test]
fn only_a_registry_binding_that_is_not_watched_may_still_define_a_secret() {
    let binding = |namespace: &str, target: &str| support::registry_binding(namespace, "b", target, "ghcr");
    let cases = [
        (binding("edge", BERLIN), None),
        (binding("far", "far/berlin"), None),
        (binding("far", BERLIN), Some(name("far/b"))),
        (binding("without-grant", BERLIN), None),
        (support::selecting_binding("far", "b", serde_json::json!({})), Some(name("far/b"))),
        (
            support::selecting_binding("far", "b", serde_json::json!({ "matchLabels": { "no": "such" } })),
            None,
        ),
        (support::selecting_binding("without-grant", "b", serde_json::json!({})), None),
    ];
    let mut model = Model::scene();
    let grant = support::grant("edge", "g", &[("RegistryBinding", "far")], &["Target"]);
    crate::model::put(&mut model.grants, grant);
    for (binding, expected) in cases {
        let found = unwatched_registry_binding(&model.cache(), &name(BERLIN), &[binding], &["edge".into()]);
        assert_eq!(found, expected);
    }
}

#[test]
fn the_finalizer_stays_while_tasks_or_bindings_are_left() {
    let mut model = Model::scene();
    model.settle();
    let target = CachedTarget::from(&model.targets[&name(BERLIN)]);
    let task = model.tasks.values().next().unwrap().clone();
    let binding = model.bindings.values().next().unwrap().clone();
    let edit = |change: fn(&mut api::RenderTask)| {
        let mut task = task.clone();
        change(&mut task);
        task
    };
    let of_another = |task: &mut api::RenderTask| {
        let owners: &mut Vec<OwnerReference> = task.metadata.owner_references.as_mut().unwrap();
        owners[0].uid = "another".into();
    };
    let mut far = binding.clone();
    far.spec.owner_namespace = "far".into();
    let cases = [
        ("nothing", vec![], vec![], false),
        ("a task", vec![task.clone()], vec![], true),
        ("a task without owner", vec![edit(|task| task.metadata.owner_references = None)], vec![], true),
        ("a task of an earlier Target", vec![edit(of_another)], vec![], false),
        ("a binding", vec![], vec![binding], true),
        ("a binding of another namespace", vec![], vec![far], false),
    ];
    for (case, tasks, bindings, expected) in cases {
        assert_eq!(has_dependents(&target, &tasks, &bindings), expected, "{case}");
    }
}
