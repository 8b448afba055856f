//! When a tag stays because its namespace or a CRD is being deleted.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{APIResource, Time};
use solar_api as api;
use solar_core::render_artifact::{self, ArtifactMemory, deleted_crd, may_be_teardown};
use solar_core::targets::CachedTarget;

use crate::artifacts::{a_binding, an_artifact, cache, next, owner, seconds, terminating, view};
use crate::support::{at, target};

/// What has happened to an artifact that the Target `berlin` had bound.
struct History {
    /// The artifact when the Target asked to unbind, if it did.
    unbound: Option<api::RenderArtifact>,
    /// The bindings that another client deleted afterwards.
    others: Vec<api::RenderBinding>,
    target: Option<api::Target>,
    was_tried: bool,
}

#[test]
fn only_a_chart_that_a_living_target_has_released_is_deleted_without_a_question() {
    type Row = (&'static str, fn(&mut History), bool);
    let rows: [Row; 8] = [
        ("released", |_| {}, false),
        ("its binding was deleted", |it| it.unbound = None, true),
        ("it was deleted first", |it| it.unbound = Some(terminating()), true),
        ("another binding was the last", |it| it.others.push(a_binding("paris", "charts")), true),
        ("the Target is gone", |it| it.target = None, true),
        (
            "the Target is terminating",
            |it| it.target.as_mut().unwrap().metadata.deletion_timestamp = Some(Time(at(0))),
            true,
        ),
        ("another Target", |it| it.target.as_mut().unwrap().metadata.uid = Some("another".into()), true),
        ("a second attempt", |it| it.was_tried = true, true),
    ];
    for (row, change, wanted) in rows {
        let mut history = History {
            unbound: Some(an_artifact()),
            others: Vec::new(),
            target: Some(target("edge", "berlin", "charts")),
            was_tried: false,
        };
        change(&mut history);
        let mut memory = ArtifactMemory::default();
        if let Some(artifact) = &history.unbound {
            let bound = cache(Some(artifact), &[a_binding("berlin", "charts")]);
            let view = view(&bound, &mut memory);
            let _ = render_artifact::unbind(&view, &mut memory, &owner("berlin"), seconds(0));
        }
        let _ = next(&cache(Some(&an_artifact()), &history.others), &mut memory, seconds(1));
        if history.was_tried {
            memory.cleanup_began(String::new());
        }
        let mut today = cache(Some(&terminating()), &[]);
        if let Some(target) = &history.target {
            today.insert(CachedTarget::from(target));
        }
        assert_eq!(may_be_teardown(&today, &memory), wanted, "{row}");
    }
}

fn resource(name: &str, kind: &str, verb: &str) -> APIResource {
    APIResource { name: name.into(), kind: kind.into(), verbs: vec![verb.into()], ..APIResource::default() }
}

#[test]
fn each_terminating_crd_counts_and_so_does_each_missing_one_that_is_not_optional() {
    let all: Vec<_> = api::crds().into_iter().map(|crd| crd.spec.names).collect();
    for names in &all {
        let kind = names.kind.as_str();
        let rows = [
            (Some("create"), None),
            (Some("delete"), Some(kind)),
            (None, (kind != "RolloutCheck").then_some(kind)),
        ];
        for (verb, wanted) in rows {
            let mut served = vec![resource(&format!("{}/status", names.plural), kind, "patch")];
            let others = all.iter().filter(|it| it.kind != kind);
            served.extend(others.map(|it| resource(&it.plural, &it.kind, "create")));
            served.extend(verb.map(|verb| resource(&names.plural, kind, verb)));
            served.push(resource("strangers", "Stranger", "delete"));
            assert_eq!(deleted_crd(&served), wanted, "{kind} with {verb:?}");
        }
    }
}
