//! What a PackageRevision needs next, and what it says.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use krm::RenderError;
use package_core::files::Published;
use package_core::outcome::{self, KptfileFields};
use serde_json::{Value, json};
use solar_api::names::{
    LATEST_REVISION_LABEL, PACKAGE_RENDER_REQUEST_ANNOTATION, RENDERED_CONTENT_ANNOTATION,
};
use solar_api::{
    Lifecycle, PackageRevision, PackageRevisionResources, PackageRevisionResourcesStatus,
    PackageRevisionStatus, ReadinessGate,
};
use solar_core::package_revision::revisions::{LabelStep, Numbers, Sibling, label_step};
use solar_core::package_revision::source::{self, SourceError};
use solar_core::package_revision::status::PackageProgress;
use solar_core::package_revision::{
    CachedPackageContent, CachedPackageRevision, ContentMeta, Owners, PackageStep, RenderedContent,
    RequestedContent, Started, View, adoption, content_hash, content_patch, content_patch_beside_porch,
    fit_conflicts, is_numbered_before, next, next_beside_porch, restored_annotation, workspace,
};
use solar_core::render_task::{Fault, JobOutcome};
use solar_core::reporting::condition::MAX_MESSAGE;
use solar_core::store::cache::Cache;
use solar_core::store::triggers::{Affected, Triggers as _};

/// A PackageRevision with some fields replaced.
fn revision(patch: Value) -> PackageRevision {
    let mut object = json!({
        "apiVersion": "porch.kpt.dev/v1alpha2",
        "kind": "PackageRevision",
        "metadata": { "name": "web-v1", "namespace": "shop", "uid": "u1", "generation": 1 },
        "spec": { "packageName": "web", "repository": "fleet", "workspaceName": "v1", "lifecycle": "Draft" },
    });
    json_patch_merge(&mut object, patch);
    serde_json::from_value(object).unwrap()
}

/// A JSON merge patch, as the API server applies it.
fn json_patch_merge(target: &mut Value, patch: Value) {
    let Value::Object(patch) = patch else {
        *target = patch;
        return;
    };
    if !target.is_object() {
        *target = json!({});
    }
    let fields = target.as_object_mut().unwrap();
    for (key, value) in patch {
        if value.is_null() {
            fields.remove(&key);
        } else {
            json_patch_merge(fields.entry(key).or_insert(Value::Null), value);
        }
    }
}

fn condition(type_: &str, status: &str, message: &str) -> Value {
    json!({
        "type": type_,
        "status": status,
        "reason": "Any",
        "message": message,
        "lastTransitionTime": "2026-01-02T03:04:05Z",
    })
}

/// Content that a user has edited after version 7, which this controller wrote for request `5`.
fn edited() -> ContentMeta {
    ContentMeta { resource_version: "9".into(), generation: 4, ..rendered("5") }
}

/// Content that this controller wrote for a request.
fn rendered(request: &str) -> ContentMeta {
    ContentMeta {
        name: "web-v1".into(),
        uid: "c1".into(),
        resource_version: "7".into(),
        generation: 3,
        rendered: Some(RenderedContent {
            name: "web-v1".into(),
            uid: "c1".into(),
            request: request.into(),
            generation: 3,
            input: 2,
            hash: "h".into(),
            complete: true,
            revision: None,
            package: String::new(),
            ..RenderedContent::default()
        }),
        owners: Owners::PackageRevision("u1".into()),
        has_shared_files: false,
    }
}

fn published(number: i64) -> ContentMeta {
    let mut content = rendered("5");
    content.rendered.as_mut().unwrap().revision = Some(number);
    content
}

fn step(patch: Value, content: Option<ContentMeta>) -> PackageStep {
    let revision = revision(patch);
    next(&View { revision: &revision, content: content.as_ref(), is_rendering: false, conflict: None })
}

fn requested(request: &str, generation: i64) -> Value {
    let content = json!({ "request": request, "uid": "c1", "generation": generation }).to_string();
    json!({
        "porch.kpt.dev/render-request": request,
        "solar.opendefense.cloud/requested-content": content,
    })
}

fn failure(request: &str) -> PackageProgress {
    PackageProgress::RenderFailed { request: request.into(), cause: "no way".into() }
}

#[test]
fn a_draft_gets_content_then_requests_then_renderings() {
    let init = json!({ "init": {} });
    let created = json!({ "creationSource": "init" });
    let answered =
        json!({ "observedPrrResourceVersion": "5", "conditions": [condition("Rendered", "True", "")] });
    let failed = json!({ "observedPrrResourceVersion": "9", "conditions": [condition("Rendered", "False", "no way")] });
    let request = |request: &str, generation| {
        PackageStep::Request(RequestedContent { request: request.into(), uid: "c1".into(), generation })
    };
    let render = |request: &str| PackageStep::Render { request: request.into() };
    let never_rendered = {
        let mut content = ContentMeta { generation: 1, ..rendered("") };
        let first = content.rendered.as_mut().unwrap();
        (first.complete, first.uid, first.generation) = (false, String::new(), 1);
        content
    };
    let saved_failure = {
        let mut content = ContentMeta { generation: 2, ..rendered("7") };
        let saved = content.rendered.as_mut().unwrap();
        (saved.complete, saved.generation, saved.input) = (false, 2, 0);
        content
    };
    let first_failure = json!({
        "creationSource": "init", "observedPrrResourceVersion": "7",
        "conditions": [condition("Rendered", "False", "no way")],
    });
    for (what, patch, content, expected) in [
        ("a source and no files", json!({ "spec": { "source": init } }), None, PackageStep::MakeContent),
        ("no source and no files", json!({}), None, PackageStep::Report(PackageProgress::NoContent)),
        (
            "files that were there, or a crash before the status",
            json!({ "spec": { "source": init } }),
            Some(never_rendered.clone()),
            PackageStep::RecordSource,
        ),
        (
            "the first files",
            json!({ "spec": { "source": init }, "status": created }),
            Some(never_rendered.clone()),
            request("7", 1),
        ),
        (
            "the first files of a revision that was created as Proposed",
            json!({ "spec": { "source": init, "lifecycle": "Proposed" }, "status": created }),
            Some(never_rendered.clone()),
            request("7", 1),
        ),
        (
            "the first files of a revision that was created as Proposed, after their request",
            json!({
                "metadata": { "annotations": requested("7", 1) },
                "spec": { "source": init, "lifecycle": "Proposed" },
                "status": created,
            }),
            Some(never_rendered.clone()),
            render("7"),
        ),
        (
            "first files of a revision that was created as Proposed, replaced by those of a failure without a status",
            json!({
                "metadata": { "annotations": requested("7", 1) },
                "spec": { "source": init, "lifecycle": "Proposed" },
                "status": created,
            }),
            Some(saved_failure),
            render("7"),
        ),
        (
            "files that were deleted later",
            json!({ "spec": { "source": init }, "status": created }),
            None,
            PackageStep::Report(PackageProgress::NoContent),
        ),
        ("files of a user", json!({}), Some(ContentMeta { rendered: None, ..rendered("") }), request("7", 3)),
        ("an edit", json!({ "status": answered }), Some(edited()), request("9", 4)),
        (
            "a copy of an object that this controller wrote",
            json!({}),
            Some(ContentMeta { name: "web-v2".into(), ..rendered("5") }),
            request("7", 3),
        ),
        (
            "other files in a new object with the annotations of the old one",
            json!({ "metadata": { "annotations": requested("5", 2) }, "status": answered }),
            Some(ContentMeta { uid: "c2".into(), resource_version: "9".into(), ..rendered("5") }),
            PackageStep::Request(RequestedContent { request: "9".into(), uid: "c2".into(), generation: 3 }),
        ),
        (
            "an edit that is requested",
            json!({ "metadata": { "annotations": requested("9", 4) }, "status": answered }),
            Some(edited()),
            render("9"),
        ),
        (
            "a newer label on files that are requested",
            json!({ "metadata": { "annotations": requested("9", 4) }, "status": answered }),
            Some(ContentMeta { resource_version: "12".into(), ..edited() }),
            render("9"),
        ),
        (
            "a result without a status: the answer was lost",
            json!({ "metadata": { "annotations": requested("5", 2) } }),
            Some(rendered("5")),
            PackageStep::RecordRendering { request: "5".into() },
        ),
        (
            "a result with a status",
            json!({ "metadata": { "annotations": requested("5", 2) }, "status": answered }),
            Some(rendered("5")),
            PackageStep::Report(PackageProgress::Settled),
        ),
        (
            "a result that a client has saved without annotations",
            json!({ "metadata": { "annotations": requested("5", 3) }, "status": answered }),
            Some(ContentMeta { rendered: None, ..rendered("5") }),
            request("7", 3),
        ),
        (
            "a result that the watch does not show yet",
            json!({ "metadata": { "annotations": requested("5", 3) }, "status": answered }),
            Some(ContentMeta { rendered: None, resource_version: "5".into(), ..rendered("5") }),
            PackageStep::Wait,
        ),
        (
            "a person asks for another rendering",
            json!({ "metadata": { "annotations": { "porch.kpt.dev/render-request": "again" } }, "status": answered }),
            Some(rendered("5")),
            render("again"),
        ),
        (
            "a rendering that a crash has ended",
            json!({
                "metadata": { "annotations": requested("9", 4) },
                "status": { "observedPrrResourceVersion": "9", "conditions": [condition("Rendered", "Unknown", "rendering")] },
            }),
            Some(edited()),
            render("9"),
        ),
        (
            "files that failed",
            json!({ "metadata": { "annotations": requested("9", 4) }, "status": failed }),
            Some(edited()),
            PackageStep::Report(failure("9")),
        ),
        (
            "first files that failed",
            json!({
                "metadata": { "annotations": requested("7", 1) }, "spec": { "source": init }, "status": first_failure,
            }),
            Some(never_rendered.clone()),
            PackageStep::Report(failure("7")),
        ),
        (
            "first files that failed, corrected in a new object with the old annotations",
            json!({
                "metadata": { "annotations": requested("7", 1) }, "spec": { "source": init }, "status": first_failure,
            }),
            Some(ContentMeta { uid: "c2".into(), resource_version: "9".into(), ..never_rendered.clone() }),
            PackageStep::Request(RequestedContent { request: "9".into(), uid: "c2".into(), generation: 1 }),
        ),
        (
            "a revision that is being deleted",
            json!({ "metadata": { "deletionTimestamp": "2026-01-02T03:04:05Z" } }),
            Some(edited()),
            PackageStep::Wait,
        ),
    ] {
        assert_eq!(step(patch, content), expected, "{what}");
    }
}

#[test]
fn beside_porch_only_drafts_with_a_new_request_or_new_files_are_rendered() {
    let asked = json!({ "annotations": { PACKAGE_RENDER_REQUEST_ANNOTATION: "9" } });
    let status = |observed: &str, rendered: &str| {
        json!({
            "creationSource": "init", "observedPrrResourceVersion": observed,
            "conditions": [condition("Rendered", rendered, "")],
        })
    };
    let render = |request: &str| PackageStep::Render { request: request.into() };
    for (what, patch, expected) in [
        ("no files yet", json!({}), PackageStep::Wait),
        ("first files", json!({ "status": { "creationSource": "init" } }), render("")),
        ("an edit", json!({ "metadata": asked, "status": status("5", "True") }), render("9")),
        (
            "a rendering that a crash has ended",
            json!({ "metadata": asked, "status": status("9", "Unknown") }),
            render("9"),
        ),
        ("a result", json!({ "metadata": asked, "status": status("9", "True") }), PackageStep::Wait),
        ("a failure", json!({ "metadata": asked, "status": status("9", "False") }), PackageStep::Wait),
        (
            "an edit of a proposed revision",
            json!({ "metadata": asked, "spec": { "lifecycle": "Proposed" }, "status": status("5", "True") }),
            PackageStep::Wait,
        ),
        (
            "a revision that is being deleted",
            json!({ "metadata": { "annotations": asked["annotations"], "deletionTimestamp": "2026-01-02T03:04:05Z" } }),
            PackageStep::Wait,
        ),
    ] {
        assert_eq!(next_beside_porch(&revision(patch)), expected, "{what}");
    }

    let stored = revision(json!({ "status": status("5", "Unknown") })).status.unwrap();
    let failed = failure("9").update_beside_porch(&stored, 1, at(1)).unwrap();
    let types: Vec<_> = failed.conditions.iter().map(|it| (it.type_.as_str(), it.status.as_str())).collect();
    assert_eq!(types, [("Rendered", "False")], "Porch writes Ready");
    assert_eq!(failed.observed_prr_resource_version.as_deref(), Some("9"));
    let shown = |status: &PackageRevisionStatus| {
        let [rendered] = &status.conditions[..] else { panic!("{status:?}") };
        format!("{} {}/{} {}", rendered.type_, rendered.status, rendered.reason, rendered.message)
    };
    let retrying =
        PackageProgress::Retrying("no connection".into()).update_beside_porch(&stored, 1, at(1)).unwrap();
    assert_eq!(shown(&retrying), "Rendered Unknown/TransientRetry no connection");
    let request = || "9".to_owned();
    let again =
        PackageProgress::Rendering { request: request() }.update_beside_porch(&retrying, 1, at(2)).unwrap();
    assert_eq!(shown(&again), shown(&retrying), "the cause stays until the retry has ended");
    let rendered = PackageProgress::Rendered { request: request(), warning: String::new() };
    let rendered = rendered.update_beside_porch(&again, 1, at(3)).unwrap();
    assert_eq!(shown(&rendered), "Rendered True/Rendered ");
    let patch = content_patch_beside_porch(&edited(), &files(&[("a", "1")]));
    let test = json!({ "op": "test", "path": "/metadata/resourceVersion", "value": "9" });
    assert_eq!((&patch[0], &patch[1]["value"]), (&test, &json!({ "a": "1" })));
}

#[test]
fn files_are_deleted_together_with_their_revision_and_never_used_by_the_next_one() {
    let owned_by = |owners| Some(ContentMeta { owners, ..edited() });
    let of = |uid: &str| Owners::PackageRevision(uid.into());
    for lifecycle in ["Draft", "Published"] {
        let patch = || json!({ "spec": { "lifecycle": lifecycle } });
        assert_eq!(step(patch(), owned_by(Owners::None)), PackageStep::Adopt);
        assert_eq!(step(patch(), owned_by(Owners::Others)), PackageStep::Adopt);
        assert_eq!(step(patch(), owned_by(of("earlier"))), PackageStep::Report(PackageProgress::Replacing));
        assert_ne!(step(patch(), owned_by(of("u1"))), PackageStep::Adopt);
    }

    let other = json!({ "apiVersion": "v1", "kind": "ConfigMap", "name": "c", "uid": "c" });
    for (owners, path, expected) in [
        (json!(null), "/metadata/ownerReferences", Owners::None),
        (json!([other]), "/metadata/ownerReferences/-", Owners::Others),
    ] {
        let meta =
            json!({ "name": "web-v1", "uid": "c1", "resourceVersion": "9", "ownerReferences": owners });
        let read = ContentMeta::of(&serde_json::from_value(meta).unwrap());
        assert_eq!(read.owners, expected);
        let patch = adoption(&revision(json!({})), &read);
        let tests = json!([
            { "op": "test", "path": "/metadata/uid", "value": "c1" },
            { "op": "test", "path": "/metadata/resourceVersion", "value": "9" },
        ]);
        assert_eq!([&patch[0], &patch[1]], [&tests[0], &tests[1]]);
        assert_eq!((&patch[2]["op"], &patch[2]["path"]), (&json!("add"), &json!(path)));
        let added = &patch[2]["value"];
        let owner = if added.is_array() { &added[0] } else { added };
        assert_eq!(owner.get("controller"), None, "another owner may be the controller");
        for (name, expected) in [("web-v1", of("u1")), ("a-copy", Owners::Others)] {
            let meta = json!({ "name": name, "ownerReferences": [owner] });
            assert_eq!(ContentMeta::of(&serde_json::from_value(meta).unwrap()).owners, expected);
        }
    }
}

#[test]
fn only_rendered_files_are_proposed_and_published() {
    let too_early = |reason: &str| PackageStep::Report(PackageProgress::TooEarly(reason.into()));
    let answered =
        json!({ "observedPrrResourceVersion": "5", "conditions": [condition("Rendered", "True", "")] });
    let with = |more: Value| {
        let mut status = answered.clone();
        json_patch_merge(&mut status, more);
        status
    };
    let annotations = requested("5", 2);
    let gates = json!([{ "conditionType": "Checked" }, { "conditionType": "Safe" }]);
    let checks =
        |safe: &str| json!([{ "type": "Checked", "status": "True" }, { "type": "Safe", "status": safe }]);
    let not_rendered =
        || too_early("the files are not rendered yet: set `spec.lifecycle` to Draft until Rendered is True");
    let failed =
        "the files cannot be rendered: set `spec.lifecycle` to Draft and correct them; the error is: no way";
    for lifecycle in ["Proposed", "Published"] {
        let done = if lifecycle == "Published" {
            PackageStep::Publish
        } else {
            PackageStep::Report(PackageProgress::Settled)
        };
        for (what, status, content, expected) in [
            ("rendered", answered.clone(), rendered("5"), done.clone()),
            ("edited", answered.clone(), edited(), not_rendered()),
            (
                "failed",
                with(json!({ "conditions": [condition("Rendered", "False", "no way")] })),
                rendered("5"),
                PackageStep::Report(PackageProgress::Refused(failed.into())),
            ),
            (
                "edited after a failure",
                with(json!({ "conditions": [condition("Rendered", "False", "no way")] })),
                edited(),
                not_rendered(),
            ),
            (
                "a gate is not True",
                with(json!({ "readinessGates": gates, "packageConditions": checks("False") })),
                rendered("5"),
                too_early("these readiness gates are not True yet: Safe"),
            ),
            (
                "no gate has a condition",
                with(json!({ "readinessGates": gates })),
                rendered("5"),
                too_early("these readiness gates are not True yet: Checked, Safe"),
            ),
            (
                "all gates are True",
                with(json!({ "readinessGates": gates, "packageConditions": checks("True") })),
                rendered("5"),
                done.clone(),
            ),
        ] {
            let patch = json!({
                "metadata": { "annotations": annotations },
                "spec": { "lifecycle": lifecycle },
                "status": status,
            });
            assert_eq!(step(patch, Some(content)), expected, "{lifecycle}: {what}");
        }
    }
    let proposed = revision(json!({ "spec": { "lifecycle": "Proposed" }, "status": answered }));
    let busy = View { revision: &proposed, content: Some(&edited()), is_rendering: true, conflict: None };
    assert_eq!(next(&busy), PackageStep::Report(PackageProgress::Busy));
    let partial = {
        let mut content = rendered("5");
        content.rendered.as_mut().unwrap().complete = false;
        content
    };
    let patch = json!({
        "metadata": { "annotations": annotations },
        "spec": { "lifecycle": "Published" },
        "status": answered,
    });
    assert_eq!(step(patch, Some(partial)), not_rendered(), "the partial result of a failure");
}

#[test]
fn a_result_is_recorded_even_if_the_revision_is_proposed_or_published_before_its_status_is_written() {
    let before = json!({ "observedPrrResourceVersion": "2", "conditions": [condition("Rendered", "Unknown", "rendering")] });
    let first = json!({ "creationSource": "init" });
    for lifecycle in ["Draft", "Proposed", "Published"] {
        for status in [&before, &first] {
            let patch = json!({
                "metadata": { "annotations": requested("5", 2) },
                "spec": { "lifecycle": lifecycle },
                "status": status,
            });
            let expected = PackageStep::RecordRendering { request: "5".into() };
            assert_eq!(step(patch.clone(), Some(rendered("5"))), expected, "{lifecycle}, {status}");
            // The job has yet to write what the functions say.
            let (revision, content) = (revision(patch), rendered("5"));
            let busy =
                View { revision: &revision, content: Some(&content), is_rendering: true, conflict: None };
            assert_eq!(next(&busy), PackageStep::Wait, "{lifecycle}, {status}");
        }
    }
}

#[test]
fn a_published_revision_stays_published() {
    let lifecycle =
        |lifecycle: &str, status: Value| json!({ "spec": { "lifecycle": lifecycle }, "status": status });
    let recorded = json!({ "revision": 3 });
    // Files in a new object, with the annotation of the published ones.
    let copied = || ContentMeta { uid: "c2".into(), ..published(3) };
    for name in ["Draft", "Proposed", "Published", "DeletionProposed"] {
        let patch = lifecycle(name, json!({ "observedPrrResourceVersion": "5" }));
        assert_eq!(
            step(patch, Some(published(3))),
            PackageStep::RecordRevision(3),
            "{name}: the answer was lost"
        );
    }
    for name in ["Published", "DeletionProposed"] {
        assert_eq!(
            step(lifecycle(name, recorded.clone()), Some(published(3))),
            PackageStep::Report(PackageProgress::Settled)
        );
        assert_eq!(
            step(lifecycle(name, recorded.clone()), None),
            PackageStep::Report(PackageProgress::LostContent)
        );
        // These may be other files, or the published ones without their annotation.
        for content in [rendered("5"), copied()] {
            assert_eq!(step(lifecycle(name, recorded.clone()), Some(content)), PackageStep::FindPublished(3));
        }
        assert_eq!(
            step(lifecycle(name, json!({})), Some(copied())),
            PackageStep::FindPublished(3),
            "all restored"
        );
    }
    let draft = step(lifecycle("Draft", json!({})), Some(copied()));
    assert!(matches!(draft, PackageStep::Request(_)), "a draft with copied files is rendered: {draft:?}");
    for name in ["Draft", "Proposed"] {
        let step = step(lifecycle(name, recorded.clone()), Some(published(3)));
        let PackageStep::Report(PackageProgress::Refused(reason)) = step else { panic!("{step:?}") };
        assert!(reason.starts_with("a published revision does not change any more: set"), "{reason}");
    }
}

#[test]
fn a_new_revision_does_not_take_the_number_of_files_that_another_owner_has_kept() {
    let files = |package: &str| {
        let mut content = published(1);
        content.rendered.as_mut().unwrap().package = package.into();
        content
    };
    for (lifecycle, package, is_taken) in [
        ("Draft", "fleet/web", false),
        ("Proposed", "fleet/web", false),
        ("Published", "fleet/web", true),
        ("Draft", "fleet/shop", false),
        ("Published", "fleet/shop", false),
    ] {
        let patch = || json!({ "spec": { "lifecycle": lifecycle, "source": { "init": {} } } });
        let number = Sibling::new(&revision(patch()), Some(&files(package))).revision;
        assert_eq!(number, is_taken.then_some(1), "{lifecycle} {package}");
        match step(patch(), Some(files(package))) {
            PackageStep::RecordRevision(1) => assert!(is_taken, "{lifecycle} {package}"),
            PackageStep::Report(PackageProgress::Refused(cause)) => {
                assert!(!is_taken && cause.contains("delete the PackageRevisionResources"), "{cause}");
            }
            step => panic!("{lifecycle} {package}: {step:?}"),
        }
    }
}

#[test]
fn published_files_are_recognised_without_their_annotation_and_in_a_backup() {
    let read = |object: &Value| serde_json::from_value::<PackageRevisionResources>(object.clone()).unwrap();
    let annotated = |revision: i64| {
        let hash = content_hash(&files(&[("a", "1")]));
        let annotation = json!({
            "name": "web-v1", "uid": "earlier", "request": "5", "generation": 4, "hash": hash, "complete": true,
            "revision": revision,
        });
        json!({ "annotations": { RENDERED_CONTENT_ANNOTATION: annotation.to_string() } })
    };
    let edited = json!({ "revision": 3, "resources": { "a": "2" } });
    for (what, metadata, spec, status, is_published) in [
        ("the same object", json!({}), json!({}), json!({ "observedGeneration": 4 }), true),
        ("a new object", json!({}), json!({}), json!({}), false),
        ("a backup", annotated(3), json!({}), json!({}), true),
        ("an edited backup", annotated(3), edited, json!({}), false),
        ("a backup of another revision", annotated(2), json!({}), json!({}), false),
        ("files that can still change", annotated(3), json!({ "revision": null }), json!({}), false),
    ] {
        let mut object = json!({
            "apiVersion": "porch.kpt.dev/v1alpha1",
            "kind": "PackageRevisionResources",
            "metadata": { "name": "web-v1", "uid": "c1", "resourceVersion": "9", "generation": 4 },
            "spec": { "revision": 3, "resources": { "a": "1" } },
        });
        json_patch_merge(&mut object, json!({ "metadata": metadata, "spec": spec, "status": status }));
        assert_eq!(restored_annotation(&read(&object), "fleet/web", 2), None, "{what}");
        let patch = restored_annotation(&read(&object), "fleet/web", 3);
        assert_eq!(patch.is_some(), is_published, "{what}");
        assert_eq!(is_numbered_before(&read(&object)), what != "files that can still change", "{what}");
        let Some(patch) = patch else { continue };
        assert_eq!((&patch["metadata"]["resourceVersion"], patch.get("spec")), (&json!("9"), None));
        json_patch_merge(&mut object, patch);
        let meta = ContentMeta::of(&read(&object).metadata);
        assert_eq!((meta.published_as(), meta.own().map(|own| own.complete)), (Some(3), Some(true)));
        assert!(!is_numbered_before(&read(&object)), "{what}");
    }
}

#[test]
fn a_new_revision_is_only_published_at_once_with_a_number_and_without_a_history() {
    let (number, rendered) = ("solar.opendefense.cloud/revision-number", "porch.kpt.dev/render-request");
    for (lifecycle, workspace, annotations, expected) in [
        ("Published", "v2", json!({}), "Pin(2)"),
        ("Published", "v2", json!({ number: "2" }), "MakeContent"),
        ("Published", "fix", json!({ number: "7" }), "MakeContent"),
        ("Published", "fix", json!({}), "needs its number"),
        ("Published", "v2", json!({ number: "two" }), "needs its number"),
        ("Published", "v2", json!({ number: "2", rendered: "5" }), "was published elsewhere"),
        ("Draft", "v2", json!({}), "MakeContent"),
        ("DeletionProposed", "v2", json!({}), "can be deleted without a proposal"),
    ] {
        let spec = json!({ "lifecycle": lifecycle, "workspaceName": workspace, "source": { "init": {} } });
        let step =
            format!("{:?}", step(json!({ "metadata": { "annotations": annotations }, "spec": spec }), None));
        assert!(step.contains(expected), "{lifecycle} {workspace} {annotations}: {step}");
    }
}

#[test]
fn a_source_with_resources_is_only_published_at_once_if_the_revision_is_confirmed_as_unedited() {
    let earlier = json!({ "name": "earlier" });
    for source in [
        json!({ "copyFrom": earlier }),
        json!({ "cloneFrom": { "upstreamRef": earlier } }),
        json!({ "cloneFrom": { "git": { "repo": "https://git.example.com/web", "ref": "main", "directory": "/" } } }),
        json!({ "upgrade": { "oldUpstream": earlier, "newUpstream": earlier, "currentPackage": earlier } }),
    ] {
        for (lifecycle, unedited, expected) in [
            ("Published", None, "solar.opendefense.cloud/unedited=web-v2"),
            ("Published", Some("web-v1"), "solar.opendefense.cloud/unedited=web-v2"),
            ("Published", Some("true"), "solar.opendefense.cloud/unedited=web-v2"),
            ("Published", Some("web-v2"), "MakeContent"),
            ("Proposed", None, "MakeContent"),
            ("Draft", None, "MakeContent"),
        ] {
            let mut annotations = json!({ "solar.opendefense.cloud/revision-number": "2" });
            if let Some(unedited) = unedited {
                annotations["solar.opendefense.cloud/unedited"] = unedited.into();
            }
            let metadata = json!({ "name": "web-v2", "annotations": annotations });
            let spec = json!({ "lifecycle": lifecycle, "source": source });
            let step = format!("{:?}", step(json!({ "metadata": metadata, "spec": spec }), None));
            assert!(step.contains(expected), "{source} {lifecycle} {unedited:?}: {step}");
        }
    }
}

#[test]
fn an_init_from_a_manifest_waits_for_its_files_as_well() {
    let applier = json!([{ "operation": "Apply", "fieldsV1": { "f:spec": { "f:workspaceName": {} } } }]);
    for (mark, managers, expected) in [
        ("kubectl.kubernetes.io/last-applied-configuration", &json!([]), "Report(TooEarly("),
        ("meta.helm.sh/release-name", &json!([]), "Report(TooEarly("),
        ("note", &applier, "Report(TooEarly("),
        ("solar.opendefense.cloud/unedited", &applier, "MakeContent"),
        ("note", &json!([]), "MakeContent"),
    ] {
        let annotations = json!({ "solar.opendefense.cloud/revision-number": "1", mark: "web-v1" });
        let metadata = json!({ "annotations": annotations, "managedFields": managers });
        let spec = json!({ "lifecycle": "Published", "source": { "init": {} } });
        let step = format!("{:?}", step(json!({ "metadata": metadata, "spec": spec }), None));
        assert!(step.starts_with(expected), "{mark} {managers}: {step}");
    }
}

#[test]
fn only_a_draft_that_its_manifest_publishes_waits_for_the_files_of_that_commit() {
    let on_client = |lifecycle: &str| {
        let manifest = json!({ "spec": { "lifecycle": lifecycle } }).to_string();
        json!({ "annotations": { "kubectl.kubernetes.io/last-applied-configuration": manifest } })
    };
    let written = |operation: &str, field: &str| json!({ "managedFields": [{ "operation": operation, "fieldsV1": { "f:spec": { field: {} } } }] });
    for (mut metadata, generation, expected) in [
        (on_client("Published"), 2, true),
        (written("Apply", "f:lifecycle"), 2, true),
        (json!({ "annotations": { "meta.helm.sh/release-name": "packages" } }), 2, true),
        (on_client("Published"), 1, false),
        (on_client("Draft"), 2, false),
        (written("Apply", "f:workspaceName"), 2, false),
        (written("Update", "f:lifecycle"), 2, false),
    ] {
        metadata["generation"] = generation.into();
        let rendered = json!({
            "type": "Rendered", "status": "True", "reason": "Rendered", "message": "",
            "observedGeneration": 1, "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        let (spec, status) = (json!({ "lifecycle": "Published" }), json!({ "conditions": [rendered] }));
        let published = revision(json!({ "metadata": metadata, "spec": spec, "status": status }));
        let cached = CachedPackageRevision::from(&published).object;
        let waits = solar_core::package_revision::pinned::is_published_by_manifest(&cached);
        assert_eq!(waits, expected, "{metadata}");
    }
}

#[test]
fn only_a_new_published_revision_waits_for_its_own_files() {
    for (lifecycle, age, rest) in [
        ("Published", 0, Some(15)),
        ("Published", 14, Some(1)),
        ("Published", 15, None),
        ("Published", -2, Some(17)),
        ("Published", -3_600, None),
        ("Draft", 0, None),
    ] {
        let at = |second: i64| jiff::Timestamp::from_second(second).unwrap();
        let new = revision(
            json!({ "metadata": { "creationTimestamp": at(0).to_string() }, "spec": { "lifecycle": lifecycle } }),
        );
        let wait = solar_core::package_revision::pinned::wait_for_files(&new, at(age));
        assert_eq!(wait.map(|it| it.as_secs()), rest, "{lifecycle} {age}");
    }
}

#[test]
fn an_applied_draft_is_told_if_its_manifest_would_give_another_number() {
    let written = |operation: &str, field: &str| json!({ "managedFields": [{ "operation": operation, "fieldsV1": { "f:spec": { field: {} } } }] });
    let on_client = json!({ "annotations": { "kubectl.kubernetes.io/last-applied-configuration": "{}" } });
    let mut numbered = on_client.clone();
    numbered["annotations"]["solar.opendefense.cloud/revision-number"] = json!("2");
    for (metadata, workspace, is_told) in [
        (written("Apply", "f:workspaceName"), "v3", true),
        (on_client.clone(), "v3", true),
        (on_client.clone(), "hotfix", true),
        (on_client, "v2", false),
        (numbered, "v3", false),
        (written("Update", "f:workspaceName"), "v3", false),
        (written("Apply", "f:lifecycle"), "v3", false),
    ] {
        let spec = json!({ "lifecycle": "Published", "workspaceName": workspace });
        let published = revision(
            json!({ "metadata": metadata, "spec": spec, "status": { "observedPrrResourceVersion": "5" } }),
        );
        let cached = solar_core::package_revision::CachedPackageRevision::from(&published).object;
        let told = solar_core::package_revision::pinned::missing_in_manifest(&cached, 2);
        assert_eq!(told.is_some(), is_told, "{metadata} {workspace}");
    }
}

#[test]
fn a_revision_gets_the_number_that_it_asks_for_in_any_order() {
    let asking =
        |name, number| Sibling { pinned: number, ..sibling(name, Lifecycle::Published, None, false) };
    let mut siblings =
        vec![asking("a", Some(1)), asking("b", Some(2)), asking("draft", None), asking("twin", Some(2))];
    let mut numbers = Numbers::default();
    let given = ["draft", "b", "a", "twin", "b"].map(|name| numbers.give(&siblings, name, true));
    assert_eq!(given, [Some(3), Some(2), Some(1), None, Some(2)]);
    siblings[1] = sibling("b", Lifecycle::Published, Some(2), true);
    assert_eq!(Numbers::default().give(&siblings, "twin", true), None);
}

#[test]
fn a_draft_that_its_manifest_publishes_keeps_the_next_number_if_its_workspace_has_it() {
    let draft = |name, expected| Sibling { expected, ..sibling(name, Lifecycle::Published, None, false) };
    let asking = |name, number| Sibling { pinned: Some(number), ..draft(name, None) };
    for (other, expected_by_late, given) in [
        (draft("v3", Some(3)), 2, [3, 2]),
        (draft("hotfix", None), 2, [3, 2]),
        (asking("v3", 3), 2, [3, 2]),
        (asking("hotfix", 2), 2, [2, 3]),
        (draft("hotfix", None), 7, [2, 3]),
    ] {
        let first = sibling("v1", Lifecycle::Published, Some(1), true);
        let mut siblings = [first, other.clone(), draft("late", Some(expected_by_late))];
        let mut numbers = Numbers::default();
        let of_other = numbers.give(&siblings, &other.name, true);
        siblings[1] = sibling(&other.name, Lifecycle::Published, of_other, false);
        assert_eq!([of_other, numbers.give(&siblings, "late", true)], given.map(Some), "{other:?}");
    }
}

#[test]
fn only_unpublished_files_are_handed_over_to_their_apply() {
    let step = |revision: &PackageRevision, content: ContentMeta| {
        let content = ContentMeta { has_shared_files: true, ..content };
        next(&View { revision, content: Some(&content), is_rendering: false, conflict: None })
    };
    assert_eq!(step(&revision(json!({})), rendered("5")), PackageStep::HandOver);
    let numbered = revision(json!({ "spec": { "lifecycle": "Published" }, "status": { "revision": 1 } }));
    assert_eq!(step(&numbered, published(1)), PackageStep::Report(PackageProgress::Settled));
}

#[test]
fn a_new_published_revision_with_files_is_told_that_it_lacks_its_number() {
    let revision = &revision(json!({ "spec": { "lifecycle": "Published", "workspaceName": "hotfix" } }));
    let content = ContentMeta { rendered: None, ..rendered("") };
    let step = next(&View { revision, content: Some(&content), is_rendering: false, conflict: None });
    assert!(format!("{step:?}").contains("needs its number"), "{step:?}");
}

#[test]
fn a_result_is_stale_when_the_revision_has_changed() {
    let annotated = |request: &str| json!({ "metadata": { "annotations": requested(request, 1) } });
    let start = revision(annotated("5"));
    let started = Started::new(&start, "5");
    assert!(!started.is_stale(&start));
    for (patch, expected) in [
        (json!({ "metadata": { "uid": "u2" } }), true),
        (json!({ "metadata": { "deletionTimestamp": "2026-01-02T03:04:05Z" } }), true),
        (annotated("6"), true),
        (json!({ "spec": { "lifecycle": "Proposed" } }), true),
        (json!({ "spec": { "readinessGates": [{ "conditionType": "a" }] } }), false),
    ] {
        let mut now = annotated("5");
        json_patch_merge(&mut now, patch.clone());
        assert_eq!(started.is_stale(&revision(now)), expected, "{patch}");
    }
}

#[test]
fn every_state_has_its_status() {
    let (cause, request) = (|| "cause".to_owned(), || "9".to_owned());
    let says = |status: &str, reason: &str, message: &str| Some(format!("{status}/{reason} {message}"));
    let (old, new) = (Some("5"), Some("9"));
    let before = PackageRevisionStatus {
        observed_prr_resource_version: Some("5".into()),
        rendering_prr_resource_version: Some("8".into()),
        ..Default::default()
    };
    // The conditions Ready and Rendered, and the requests that were answered and that run.
    for (progress, ready, rendered, requests) in [
        (
            PackageProgress::Created,
            says("False", "Pending", "awaiting render"),
            says("Unknown", "Pending", "awaiting render"),
            (old, None),
        ),
        (
            PackageProgress::Rendering { request: request() },
            None,
            says("Unknown", "Pending", "rendering"),
            (old, new),
        ),
        (
            PackageProgress::Retrying(cause()),
            says("False", "TransientRetry", "cause"),
            says("Unknown", "Pending", "awaiting content"),
            (old, None),
        ),
        (PackageProgress::Blocked(cause()), says("False", "TransientRetry", "cause"), None, (old, None)),
        (
            PackageProgress::Rendered { request: request(), warning: cause() },
            says("True", "Ready", ""),
            says("True", "Rendered", "cause"),
            (new, None),
        ),
        (
            PackageProgress::AwaitingSource(cause()),
            says("False", "Pending", "cause"),
            says("Unknown", "Pending", "cause"),
            (old, None),
        ),
        (
            PackageProgress::RenderFailed { request: request(), cause: cause() },
            says("False", "RenderFailed", "cause"),
            says("False", "RenderFailed", "cause"),
            (new, None),
        ),
        (
            PackageProgress::SourceFailed { cause: cause(), is_missing: false },
            says("False", "Failed", "cause"),
            says("False", "Failed", "cause"),
            (old, None),
        ),
        (PackageProgress::Busy, says("False", "Pending", "render in progress"), None, (old, Some("8"))),
        (PackageProgress::TooEarly(cause()), says("False", "Pending", "cause"), None, (old, None)),
        (PackageProgress::Refused(cause()), says("False", "Failed", "cause"), None, (old, None)),
        (
            PackageProgress::LostContent,
            says(
                "False",
                "Pending",
                "the published files were deleted or replaced: restore the PackageRevisionResources of the same name from \
                 a backup",
            ),
            None,
            (old, None),
        ),
        (PackageProgress::Settled, says("True", "Ready", ""), None, (old, None)),
    ] {
        let status = progress.update(&before, 1, at(1)).unwrap();
        let shown = |type_: &str| {
            let found = status.conditions.iter().find(|condition| condition.type_ == type_)?;
            Some(format!("{}/{} {}", found.status, found.reason, found.message))
        };
        assert_eq!((shown("Ready"), shown("Rendered")), (ready, rendered), "{progress:?}");
        let found = (
            status.observed_prr_resource_version.as_deref(),
            status.rendering_prr_resource_version.as_deref(),
        );
        assert_eq!(found, requests, "{progress:?}");
        assert_eq!(progress.update(&status, 1, at(2)), None, "{progress:?} again says nothing new");
    }
    let rendering = PackageProgress::Rendering { request: request() }.update(&before, 1, at(1)).unwrap();
    for (progress, expected) in [
        (PackageProgress::Busy, "rendering"),
        (PackageProgress::TooEarly(cause()), "awaiting render"),
        (PackageProgress::NoContent, "awaiting render"),
    ] {
        let status = progress.update(&rendering, 1, at(1)).unwrap();
        let rendered = status.conditions.iter().find(|condition| condition.type_ == "Rendered").unwrap();
        assert_eq!((&*rendered.status, &*rendered.message), ("Unknown", expected), "{progress:?}");
    }
    let missing = || PackageProgress::SourceFailed { cause: cause(), is_missing: true };
    for (progress, expected) in [
        (PackageProgress::NoContent, "Pending awaiting render"),
        (missing(), "Pending awaiting render"),
        (PackageProgress::Retrying(cause()), "TransientRetry cause"),
        (failure("5"), "RenderFailed no way"),
        (PackageProgress::Settled, "Ready "),
    ] {
        let status = progress.update(&before, 1, at(1)).unwrap();
        let status = PackageProgress::Rendering { request: request() }.update(&status, 1, at(1)).unwrap();
        let ready = status.conditions.iter().find(|condition| condition.type_ == "Ready").unwrap();
        assert_eq!(format!("{} {}", ready.reason, ready.message), expected, "{progress:?}, then rendering");
    }
    let long = PackageProgress::RenderFailed { request: request(), cause: "ä".repeat(40_000) };
    for condition in long.update(&before, 1, at(1)).unwrap().conditions {
        assert!(condition.message.len() <= MAX_MESSAGE && condition.message.ends_with("ä..."));
    }
}

fn files(files: &[(&str, &str)]) -> BTreeMap<String, String> {
    files.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect()
}

#[test]
fn a_write_has_the_version_that_was_read_and_is_recognised() {
    let (old, new) =
        (files(&[("a", "1"), ("b", "1"), ("c", "1")]), files(&[("a", "1"), ("b", "2"), ("d", "1")]));
    let read = edited();
    let result = RenderedContent { request: "9".into(), complete: true, ..RenderedContent::default() };
    let mut object = json!({
        "metadata": {
            "name": "web-v1", "uid": "c1", "resourceVersion": "9", "generation": 4, "annotations": { "own": "x" },
        },
        "spec": { "packageName": "web", "resources": old },
    });
    let patch = content_patch(&read, &old, &new, result.clone());
    assert_eq!(
        (&patch["metadata"]["resourceVersion"], &patch["metadata"]["uid"]),
        (&json!("9"), &json!("c1"))
    );
    assert_eq!(patch["spec"], json!({ "resources": { "b": "2", "c": null, "d": "1" } }));
    json_patch_merge(&mut object, patch);
    assert_eq!(object["spec"], json!({ "packageName": "web", "resources": new }));
    object["metadata"]["generation"] = json!(5);
    let meta = |object: &Value| ContentMeta::of(&serde_json::from_value(object["metadata"].clone()).unwrap());
    let own = meta(&object).own().unwrap().clone();
    assert_eq!((own.request.as_str(), own.complete, own.hash), ("9", true, content_hash(&new)));
    object["metadata"]["generation"] = json!(6);
    assert_eq!(meta(&object).own(), None, "after an edit");

    let patch = content_patch(&read, &new, &new, result.clone());
    assert_eq!(patch.get("spec"), None, "unchanged files are not written again");
    json_patch_merge(&mut object, patch);
    object["metadata"]["generation"] = json!(4);
    assert!(meta(&object).own().is_some());

    let patch = content_patch(&read, &new, &new, RenderedContent { revision: Some(3), ..result });
    assert_eq!(patch["spec"], json!({ "revision": 3 }));
    json_patch_merge(&mut object, patch);
    assert_eq!(meta(&object).published_as(), Some(3));
}

#[test]
fn further_renderings_are_no_edits() {
    let read = |generation, annotation| ContentMeta { generation, rendered: annotation, ..rendered("5") };
    let write = |meta: &ContentMeta, old: &str, new: &str| {
        let patch = content_patch(meta, &files(&[("a", old)]), &files(&[("a", new)]), Default::default());
        let annotation = patch["metadata"]["annotations"][RENDERED_CONTENT_ANNOTATION].as_str().unwrap();
        let rendered: RenderedContent = serde_json::from_str(annotation).unwrap();
        read(rendered.generation, Some(rendered))
    };
    let first = write(&read(5, None), "edit", "result");
    let same = write(&first, "result", "result");
    let other = write(&same, "result", "other result");
    for (content, since) in [(&first, 5..=6), (&same, 5..=6), (&other, 5..=7)] {
        for generation in 4..=8 {
            let found = content.is_unedited_since(generation);
            assert_eq!(found, since.contains(&generation), "{generation} {content:?}");
        }
    }
    let edited = ContentMeta { generation: 8, ..other };
    assert!(!edited.is_unedited_since(7) && !edited.is_unedited_since(8));
}

#[test]
fn files_come_from_their_source_until_another_client_edits_them() {
    let (first, result) = (files(&[("a", "1")]), files(&[("a", "result")]));
    let annotation =
        RenderedContent { name: "web-v1".into(), hash: content_hash(&first), ..Default::default() };
    let created = ContentMeta { generation: 1, rendered: Some(annotation), ..rendered("") };
    let render = |read: &ContentMeta, old| {
        let rendered = RenderedContent { request: "7".into(), ..Default::default() };
        let patch = content_patch(read, old, &result, rendered);
        let annotation = patch["metadata"]["annotations"][RENDERED_CONTENT_ANNOTATION].as_str().unwrap();
        let rendered: RenderedContent = serde_json::from_str(annotation).unwrap();
        ContentMeta { generation: rendered.generation, rendered: Some(rendered), ..read.clone() }
    };
    let once = render(&created, &first);
    let again = render(&once, &result);
    let edited = ContentMeta { generation: 3, ..once.clone() };
    let other = files(&[("a", "2")]);
    for (what, content, files, expected) in [
        ("the first files", &created, &first, true),
        ("their rendering", &once, &result, true),
        ("another rendering", &again, &result, true),
        ("an edit", &edited, &other, false),
        ("the rendering of an edit", &render(&edited, &other), &result, false),
        (
            "the rendering of files in a new object with the old annotation",
            &render(&created, &other),
            &result,
            false,
        ),
    ] {
        assert_eq!(content.is_from_source(&content_hash(files)), expected, "{what}");
    }
}

fn sibling(name: &str, lifecycle: Lifecycle, revision: Option<i64>, is_latest: bool) -> Sibling {
    Sibling {
        name: name.into(),
        lifecycle,
        revision,
        highest: 0,
        pinned: None,
        expected: None,
        is_latest,
        is_terminating: false,
        is_waiting: false,
    }
}

#[test]
fn two_revisions_that_are_published_at_once_get_different_numbers() {
    use Lifecycle::{DeletionProposed, Draft, Published};
    let mut siblings = vec![
        sibling("a", DeletionProposed, Some(2), true),
        sibling("b", Published, None, false),
        sibling("c", Published, None, false),
        sibling("d", Draft, None, false),
    ];
    let mut numbers = Numbers::default();
    assert_eq!(numbers.give(&siblings, "b", false), None, "the process before may have numbered c");
    assert_eq!(numbers.give(&siblings, "b", true), Some(3));
    assert_eq!(numbers.give(&siblings, "c", false), Some(4), "b is known to have 3");
    assert_eq!(numbers.give(&siblings, "b", true), Some(3), "asked again");
    // c is deleted before it is published, and b becomes visible.
    siblings.remove(2);
    siblings[1].revision = Some(3);
    assert_eq!(numbers.give(&siblings, "d", false), Some(4));
    assert_eq!(Numbers::default().give(&[], "first", false), Some(1));
}

#[test]
fn a_revision_that_is_published_later_gets_a_higher_number() {
    use Lifecycle::{Draft, Published};
    let mut siblings = vec![sibling("a", Published, None, false), sibling("b", Draft, None, false)];
    let mut numbers = Numbers::default();
    assert_eq!(numbers.give(&siblings, "a", true), Some(1));
    // a becomes a draft again before its number is written, and b is published.
    siblings[0].lifecycle = Draft;
    assert_eq!(numbers.give(&siblings, "b", true), Some(2));
    siblings[1].revision = Some(2);
    assert_eq!(numbers.give(&siblings, "a", true), Some(3));
}

#[test]
fn the_number_of_a_deleted_revision_is_not_used_again() {
    use Lifecycle::Published;
    let annotated = |name: &str, number: i64, highest: &str| {
        let annotations = json!({ "solar.opendefense.cloud/highest-revision": highest });
        let patch = json!({ "metadata": { "name": name, "annotations": annotations }, "status": { "revision": number } });
        Sibling::new(&revision(patch), None)
    };
    let mut siblings = vec![
        annotated("a", 1, "fleet/web/v2"),
        annotated("b", 2, "fleet/web/v3"),
        Sibling { is_latest: true, ..annotated("c", 3, "fleet/web/v3") },
    ];
    assert_eq!(label_step(&siblings), None);
    siblings.remove(1);
    assert_eq!(label_step(&siblings), Some(LabelStep::Annotate("a".into())), "a learns about 3");
    siblings[0] = annotated("a", 1, "fleet/web/v3");
    assert_eq!(label_step(&siblings), None);
    siblings[1] = sibling("d", Published, None, false);
    assert_eq!(Numbers::default().give(&siblings, "d", true), Some(4));
    siblings[0] = annotated("a", 1, "fleet/shop/v3");
    assert_eq!(Numbers::default().give(&siblings, "d", true), Some(2), "copied from another package");
}

#[test]
fn the_highest_number_is_the_latest_and_never_two_are() {
    use Lifecycle::{DeletionProposed, Draft, Published};
    let mut siblings = vec![
        sibling("a", Published, Some(2), true),
        sibling("b", Published, Some(10), false),
        sibling("c", Draft, None, false),
    ];
    assert_eq!(label_step(&siblings), Some(LabelStep::Remove("a".into())));
    (siblings[0].is_latest, siblings[0].highest) = (false, 10);
    assert_eq!(label_step(&siblings), Some(LabelStep::Add("b".into())));
    siblings[1].is_latest = true;
    assert_eq!(label_step(&siblings), None);
    siblings[1].lifecycle = DeletionProposed;
    assert_eq!(label_step(&siblings), None);
    siblings[1].is_terminating = true;
    assert_eq!(label_step(&siblings), Some(LabelStep::Remove("b".into())));
    siblings.remove(1);
    assert_eq!(label_step(&siblings), Some(LabelStep::Add("a".into())));
    siblings.remove(0);
    siblings[0].is_latest = true;
    assert_eq!(label_step(&siblings), Some(LabelStep::Remove("c".into())), "a draft is never the latest");
}

#[test]
fn packages_with_slashes_in_their_names_are_different() {
    let package = |repository: &str, name: &str| {
        let spec = json!({ "repository": repository, "packageName": name });
        CachedPackageRevision::from(&revision(json!({ "spec": spec }))).package().name.to_string()
    };
    assert_eq!(package("a", "b/c"), "a/b/c");
    assert_eq!(package("a/b", "c"), "a%2Fb/c");
    assert_eq!(package("a%2Fb", "c"), "a%252Fb/c");
}

#[test]
fn a_new_revision_wakes_those_that_wait_for_it_in_a_cycle() {
    let cached = |name: &str, source: &str, status: Value| {
        let source = json!({ "cloneFrom": { "upstreamRef": { "name": source } } });
        let patch = json!({ "metadata": { "name": name }, "spec": { "source": source }, "status": status });
        CachedPackageRevision::from(&revision(patch))
    };
    let mut cache = Cache::default();
    cache.insert(cached("a", "b", json!({})));
    cache.insert(cached("b", "c", json!({})));
    cache.insert(cached("done", "c", json!({ "creationSource": "clone" })));
    cache.insert(cached("of-done", "done", json!({})));
    let last = cached("c", "a", json!({}));
    cache.insert(last.clone());
    let mut found = Affected::new();
    CachedPackageRevision::affected(&cache, None, Some(&last), &mut found);
    let found: Vec<_> = found.iter().map(|actor| &*actor.object.name).collect();
    assert_eq!(found, ["a", "b", "c", "done"]);
}

/// PackageRevisions of the package `web`, by name.
fn namespace(revisions: &[(&str, Value)]) -> BTreeMap<String, PackageRevision> {
    let revisions = revisions.iter().map(|(name, patch)| {
        let mut patch = patch.clone();
        json_patch_merge(&mut patch, json!({ "metadata": { "name": name } }));
        ((*name).to_owned(), revision(patch))
    });
    revisions.collect()
}

#[test]
fn a_source_that_cannot_be_used_says_why() {
    let clone =
        |name: &str| json!({ "spec": { "source": { "cloneFrom": { "upstreamRef": { "name": name } } } } });
    let copy = |name: &str| json!({ "spec": { "source": { "copyFrom": { "name": name } } } });
    let published = json!({ "spec": { "lifecycle": "Published" }, "status": { "revision": 1 } });
    let other = {
        let mut other = published.clone();
        json_patch_merge(&mut other, json!({ "spec": { "packageName": "db" } }));
        other
    };
    let upgrade = json!({ "spec": { "source": { "upgrade": {
        "oldUpstream": { "name": "done" }, "newUpstream": { "name": "other" }, "currentPackage": { "name": "draft" },
    } } } });
    let git = json!({ "repo": "r", "ref": "v1", "directory": "d" });
    let all = namespace(&[
        ("draft", json!({})),
        ("early", json!({ "spec": { "lifecycle": "Published" } })),
        ("done", published),
        ("other", other),
        ("a", clone("b")),
        ("b", clone("c")),
        ("c", clone("a")),
        ("self", copy("self")),
        ("init", json!({ "spec": { "source": { "init": {} } } })),
        ("of-draft", clone("draft")),
        ("of-early", clone("early")),
        ("of-nothing", copy("nothing")),
        ("of-done", copy("done")),
        ("of-other", copy("other")),
        ("clone-of-other", clone("other")),
        ("upgrade", upgrade),
        ("git", json!({ "spec": { "source": { "cloneFrom": { "type": "git", "git": git } } } })),
    ]);
    let not_published =
        |name: &str, lifecycle| Err(SourceError::NotPublished { name: name.into(), lifecycle });
    let cycle = |names: &[&str]| Err(SourceError::Cycle(names.iter().map(|&name| name.into()).collect()));
    for (name, expected) in [
        ("init", Ok(())),
        ("of-done", Ok(())),
        ("clone-of-other", Ok(())),
        ("of-draft", not_published("draft", Lifecycle::Draft)),
        ("of-early", not_published("early", Lifecycle::Published)),
        ("upgrade", not_published("draft", Lifecycle::Draft)),
        ("of-nothing", Err(SourceError::NotFound("nothing".into()))),
        ("a", cycle(&["a", "b", "c", "a"])),
        ("self", cycle(&["self", "self"])),
        (
            "of-other",
            Err(SourceError::OtherPackage {
                name: "other".into(),
                package: "db".into(),
                repository: "fleet".into(),
            }),
        ),
        ("git", Ok(())),
        ("draft", Err(SourceError::Empty)),
    ] {
        assert_eq!(source::check(&all[name], |name| all.get(name)), expected, "{name}");
    }
    let text = source::check(&all["a"], |name| all.get(name)).unwrap_err().to_string();
    assert_eq!(
        text,
        "the sources form a cycle: a needs b needs c needs a; delete one of them, and create it again with another source"
    );
    let progress =
        |name: &str| PackageProgress::from(source::check(&all[name], |name| all.get(name)).unwrap_err());
    assert!(
        matches!(progress("of-early"), PackageProgress::AwaitingSource(_)),
        "it may have a number at any time"
    );
    for (name, expected) in [("of-draft", true), ("of-nothing", true), ("of-other", false)] {
        let PackageProgress::SourceFailed { is_missing, .. } = progress(name) else { panic!("{name}") };
        assert_eq!(is_missing, expected, "{name}");
    }
}

const KPTFILE: &str = "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: web\n";

#[test]
fn the_earlier_of_two_revisions_keeps_their_workspace_name() {
    let named = |name: &str, minute: u32, more: Value| {
        let mut patch = json!({ "metadata": { "name": name, "creationTimestamp": format!("2026-01-02T03:{minute:02}:00Z") } });
        json_patch_merge(&mut patch, more);
        revision(patch)
    };
    let own = named("b", 5, json!({}));
    let status = |status: Value| json!({ "status": status });
    for (what, other, is_refused) in [
        ("itself", own.clone(), false),
        ("an earlier one", named("c", 4, json!({})), true),
        ("one of the same second", named("a", 5, json!({})), true),
        ("a later one", named("a", 6, json!({})), false),
        ("a later one with files", named("a", 6, status(json!({ "creationSource": "init" }))), true),
        (
            "a later one with pushed files",
            named("a", 6, status(json!({ "observedPrrResourceVersion": "5" }))),
            true,
        ),
        ("a later one that is published", named("a", 6, status(json!({ "revision": 1 }))), true),
        ("another workspace", named("a", 4, json!({ "spec": { "workspaceName": "v2" } })), false),
    ] {
        let conflict = workspace::conflict(&own, [&own, &other]);
        assert_eq!(conflict.is_some(), is_refused, "{what}");
        let Some(conflict) = conflict else { continue };
        let start = format!("PackageRevision `{}` of this package has", other.metadata.name.unwrap());
        assert!(conflict.starts_with(&start), "{conflict}");
    }
    // Whether it has a source, files or neither.
    for (patch, content) in [
        (json!({}), None),
        (json!({ "spec": { "source": { "init": {} } } }), None),
        (json!({}), Some(rendered("5"))),
        (json!({ "spec": { "lifecycle": "Published" } }), Some(rendered("5"))),
    ] {
        let revision = revision(patch);
        let content = content.as_ref();
        let view = View { revision: &revision, content, is_rendering: false, conflict: Some("taken") };
        assert_eq!(next(&view), PackageStep::Report(PackageProgress::Refused("taken".into())));
    }
    let numbered = revision(json!({ "spec": { "lifecycle": "Published" }, "status": { "revision": 3 } }));
    let content = published(3);
    let view =
        View { revision: &numbered, content: Some(&content), is_rendering: false, conflict: Some("taken") };
    assert_eq!(next(&view), PackageStep::Report(PackageProgress::Settled), "it stays published");
}

#[test]
fn each_source_makes_its_files() {
    let published = |number: i64| revision(json!({ "status": { "revision": number } }));
    let (first, second) = (published(1), published(2));
    let config =
        |value: &str| format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: c\ndata:\n{value}");
    let version = |value: &str| files(&[("Kptfile", KPTFILE), ("c.yaml", &config(value))]);
    let (old, new) = (version("  a: x\n  b: x\n"), version("  a: new\n  b: x\n"));
    let of = |source: Value| revision(json!({ "spec": { "packageName": "shop", "source": source } }));

    let init = package_core::files::make(&of(json!({ "init": { "description": "a shop" } })), &[]).unwrap();
    assert_eq!(init.files.keys().collect::<Vec<_>>(), ["Kptfile", "README.md", "package-context.yaml"]);
    assert!(init.files["Kptfile"].contains("  name: shop\n") && init.files["Kptfile"].contains("a shop"));

    let source = Published { revision: &first, files: &old };
    let copy =
        package_core::files::make(&of(json!({ "copyFrom": { "name": "web-v1" } })), &[source]).unwrap();
    assert_eq!(copy.files, old);

    let reference = json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } });
    let clone = package_core::files::make(&of(reference), &[source]).unwrap();
    let git = "  type: git\n  git:\n    repo: fleet\n    directory: web\n    ref: web/v1\n";
    let expected = format!(
        "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: shop\nupstream:\n{git}upstreamLock:\n{git}    commit: {}\n",
        content_hash(&old)
    );
    assert_eq!(clone.files["Kptfile"], expected);
    assert!(clone.files["c.yaml"].contains("metadata: # kpt-merge: /c\n"));

    let mut local = clone.files.clone();
    local
        .insert("c.yaml".into(), clone.files["c.yaml"].replace("a: x", "a: mine").replace("b: x", "b: mine"));
    let upgrade = |strategy: &str| {
        let name = |name: &str| json!({ "name": name });
        of(json!({ "upgrade": {
            "oldUpstream": name("1"), "newUpstream": name("2"), "currentPackage": name("3"), "strategy": strategy,
        } }))
    };
    let sources =
        [source, Published { revision: &second, files: &new }, Published { revision: &first, files: &local }];
    let upgraded = package_core::files::make(&upgrade("resource-merge"), &sources).unwrap();
    assert!(
        upgraded.files["c.yaml"].ends_with("data:\n  a: new\n  b: mine\n"),
        "{}",
        upgraded.files["c.yaml"]
    );
    assert!(upgraded.files["Kptfile"].contains("ref: web/v2"));
    let conflicts: Vec<String> = upgraded.conflicts.iter().map(ToString::to_string).collect();
    assert_eq!(
        conflicts,
        ["c.yaml: ConfigMap `c`: the local change of `data.a` was replaced by the upstream change"]
    );
    let error = package_core::files::make(&upgrade("fast-forward"), &sources).unwrap_err().to_string();
    assert_eq!(error, "these files were changed locally: c.yaml; use another strategy");
}

#[test]
fn an_upgrade_starts_from_what_the_lock_names_and_stays_in_that_package() {
    let locked = |repo: &str, folder: &str, reference: &str, commit: &str| {
        let git = format!("{{repo: '{repo}', directory: {folder}, ref: {reference}, commit: {commit}}}");
        format!("{KPTFILE}upstreamLock: {{type: git, git: {git}}}\n")
    };
    let (url, of_web) = ("https://git.example/a", locked("fleet", "web", "web/v1", "hash"));
    // Each name has the package, its number and perhaps its repository.
    let all: BTreeMap<_, _> = [
        ("web-1", KPTFILE.to_owned()),
        ("web-2", KPTFILE.to_owned()),
        ("web-1-other", KPTFILE.to_owned()),
        ("db-1", KPTFILE.to_owned()),
        ("shop-1", of_web.clone()),
        ("till-1", of_web),
        ("porch-1", locked(url, "/base/web", "base/web/v1", "abc")),
        ("git-1", locked(url, "web", "v1", "abc")),
        ("git-2", locked(url, "web", "v2", "def")),
        ("gitnext-1", locked(url, "web", "v2", "def")),
        ("gitdb-1", locked(url, "db", "v1", "abc")),
        ("gitshop-1", locked(url, "/web", "main", "abc")),
        ("gitshop-2", locked(url, "/web", "main", "abc")),
        ("git-3", locked(url, "db", "v3", "fed")),
        ("git-4", locked("https://git.example/mirror", "web", "v4", "fed")),
        ("gittagged-1", locked(url, "web", "git/v2", "abc")),
    ]
    .into_iter()
    .map(|(name, kptfile)| {
        let parts: Vec<_> = name.split('-').collect();
        let git = json!({ "cloneFrom": { "git": { "repo": url, "ref": "any", "directory": "any" } } });
        let source = name.starts_with("git").then_some(git);
        let spec = json!({ "packageName": parts[0], "repository": parts.get(2).unwrap_or(&"fleet"), "source": source });
        let status = json!({ "revision": parts[1].parse::<i64>().unwrap() });
        let object = revision(json!({ "metadata": { "name": name }, "spec": spec, "status": status }));
        (name, (object, files(&[("Kptfile", &kptfile)])))
    })
    .collect();
    for (names, expected) in [
        (["web-1", "web-2", "shop-1"], ""),
        (["web-1", "web-2", "porch-1"], ""),
        (["git-1", "git-2", "gitshop-1"], ""),
        (["git-1", "gitnext-1", "gitshop-1"], ""),
        (["web-2", "web-2", "shop-1"], "is from `web/v1` in `fleet`, not from oldUpstream `web-2`"),
        (["web-1-other", "web-2", "shop-1"], "not from oldUpstream"),
        (["till-1", "web-2", "shop-1"], "not from oldUpstream"),
        (["git-2", "git-2", "gitshop-1"], "not from oldUpstream"),
        (["gitdb-1", "git-2", "gitshop-1"], "not from oldUpstream"),
        (["git-1", "git-2", "gittagged-1"], ""),
        (["git-2", "git-4", "gittagged-1"], "not from oldUpstream"),
        (["gitshop-1", "git-2", "gitshop-1"], "Download commit `abc` as a package of its own"),
        (["gitshop-1", "git-2", "gitshop-2"], "Download commit `abc` as a package of its own"),
        (["git-1", "git-3", "gitshop-1"], "is of another package"),
        (["git-1", "git-4", "gitshop-1"], ""),
        (["web-1", "web-2", "db-1"], "has no upstreamLock"),
        (["web-1", "db-1", "shop-1"], "newUpstream `db-1` is of another package"),
        (["web-1", "web-1-other", "shop-1"], "is of another package"),
        (["git-1", "gitdb-1", "gitshop-1"], "is of another package"),
    ] {
        let [old, new, current] = names.map(|name| json!({ "name": name }));
        let upgrade = json!({ "oldUpstream": old, "newUpstream": new, "currentPackage": current });
        let wanted = revision(json!({ "spec": { "packageName": "shop", "source": { "upgrade": upgrade } } }));
        let sources = names.map(|name| Published { revision: &all[name].0, files: &all[name].1 });
        let error =
            package_core::files::make(&wanted, &sources).err().map(|it| it.to_string()).unwrap_or_default();
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{names:?}: {error}");
    }
}

#[test]
fn only_faults_outside_of_the_package_are_tried_again() {
    let failed = RenderError::Failed("Kptfile: the file is empty".into());
    let expected = JobOutcome::Failed { fault: Fault::Input, message: "Kptfile: the file is empty".into() };
    assert_eq!(outcome::failure(&failed), expected);
    let unavailable = RenderError::Unavailable("f is not available: no answer".into());
    let fault = Fault::External { retry_after: None };
    let expected = JobOutcome::Failed { fault, message: "f is not available: no answer".into() };
    assert_eq!(outcome::failure(&unavailable), expected);
}

#[test]
fn the_condition_of_the_files_names_their_generation() {
    let shown = |status: &PackageRevisionResourcesStatus| {
        let condition = &status.conditions[0];
        let Condition { status, reason, message, observed_generation, .. } = condition.clone();
        (status, reason, message, observed_generation.unwrap())
    };
    let says = |status: &str, reason: &str, message: &str, generation| {
        (status.to_owned(), reason.to_owned(), message.to_owned(), generation)
    };
    let first = outcome::content_status(&Default::default(), None, None, 3, at(1));
    assert_eq!(shown(&first), says("True", "Rendered", "", 3));
    let next = outcome::content_status(&first, None, None, 5, at(2));
    assert_eq!(shown(&next), says("True", "Rendered", "", 5));
    assert_eq!(next.conditions[0].last_transition_time.0, at(1));
    let failed = outcome::content_status(&next, None, Some("no way"), 6, at(3));
    assert_eq!(shown(&failed), says("False", "RenderFailed", "no way", 6));
    let types = |status: &PackageRevisionResourcesStatus| {
        let is_true = status.conditions.iter().filter(|condition| condition.status == "True");
        (status.observed_generation, is_true.map(|condition| condition.type_.clone()).collect::<Vec<_>>())
    };
    assert_eq!(types(&next), (Some(5), vec!["Rendered".to_owned(), "Ready".to_owned()]));
    assert_eq!(types(&failed), (Some(6), vec!["Stalled".to_owned()]));
    for (cause, generation, expected) in
        [(Some("no way"), 6, true), (Some("no way"), 7, false), (Some("other"), 6, false), (None, 6, false)]
    {
        assert_eq!(outcome::is_reported(&failed, cause, generation), expected, "{cause:?} {generation}");
    }
}

#[test]
fn errors_of_functions_that_succeed_are_the_message_of_the_condition() {
    let item = |severity, message: &str| krm::ResultItem {
        severity: Some(severity),
        message: message.into(),
        ..Default::default()
    };
    let results = vec![
        item(krm::Severity::Info, "replaced 0 names"),
        item(krm::Severity::Error, "`namespace` is missing"),
    ];
    let wrong = krm::FunctionResult { image: "set-namespace:v1".into(), results, ..Default::default() };
    let good = krm::FunctionResult { image: "set-labels:v1".into(), ..Default::default() };
    let results = outcome::render_status(&[], &[good, wrong], None);
    let expected = "set-namespace:v1 reports an error, but has not failed: `namespace` is missing";
    assert_eq!(outcome::warning(Some(&results)), expected);
    let status = outcome::content_status(&Default::default(), Some(results), None, 3, at(1));
    assert_eq!((&*status.conditions[0].status, &*status.conditions[0].message), ("True", expected));
    assert!(outcome::is_reported(&status, None, 3), "it is not written again");
}

#[test]
fn replaced_local_changes_are_the_first_results() {
    let conflict = "c.yaml: the local change of `data.a` was replaced".to_owned();
    let step = krm::FunctionResult { image: "set-labels:v1".into(), ..Default::default() };
    let status = outcome::render_status(std::slice::from_ref(&conflict), &[step], None);
    let result = status.result.unwrap();
    let images: Vec<_> = result.items.iter().map(|item| item.image.as_str()).collect();
    assert_eq!((images, result.exit_code), (vec!["upgrade", "set-labels:v1"], 0));
    let [message] = &result.items[0].results[..] else { panic!("{result:?}") };
    assert_eq!((&message.message, message.severity.as_str()), (&conflict, "warning"));

    assert_eq!(fit_conflicts(std::slice::from_ref(&conflict)), [conflict]);
    let many = fit_conflicts(&vec!["x".repeat(5_000); 100]);
    assert_eq!(many.len(), 17);
    assert_eq!(many[16], "84 more conflicts are left out");
    assert!(many.iter().map(String::len).sum::<usize>() < 34 * 1024);
}

#[test]
fn files_of_a_failure_are_written_only_if_asked_for() {
    let annotated = |value: &str| {
        revision(json!({ "metadata": { "annotations": { "porch.kpt.dev/push-on-render-failure": value } } }))
    };
    assert!(outcome::writes_failures(&annotated("true")));
    assert!(
        !outcome::writes_failures(&annotated("false")) && !outcome::writes_failures(&revision(json!({})))
    );
}

#[test]
fn the_results_of_all_functions_are_kept_and_fit_into_the_object() {
    let text =
        format!("{KPTFILE}pipeline:\n  mutators:\n  - image: set-labels:v1\n    configMap:\n      a: b\n");
    let service = "apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n";
    let package = package_core::files::package(&files(&[("Kptfile", &text), ("a.yaml", service)])).unwrap();
    let options = krm::Options {
        name: "web",
        image_prefix: "",
        runner: None,
        attribution: false,
        keep_kptfiles: true,
        observer: &mut |_| {},
    };
    let rendering = krm::render(package, options);
    let status = outcome::render_status(&[], &rendering.steps, None);
    let result = status.result.unwrap();
    assert_eq!((status.error.as_str(), result.exit_code, result.items.len()), ("", 0, 1));
    assert_eq!(result.items[0].image, "set-labels:v1");
    assert!(!result.items[0].results.is_empty());

    let item = krm::ResultItem { message: "m".repeat(1000), ..Default::default() };
    let step = krm::FunctionResult {
        exit_code: 1,
        stderr: "s".repeat(100_000),
        results: vec![item; 500],
        ..Default::default()
    };
    let status = outcome::render_status(&[], &[step.clone(), step], Some("there is no Kptfile"));
    assert_eq!(status.error, "there is no Kptfile");
    let failed = PackageRevisionResourcesStatus { render_status: Some(status.clone()), ..Default::default() };
    assert!(outcome::has_failed(Some(&failed)));
    assert!(!outcome::has_failed(Some(&Default::default())) && !outcome::has_failed(None));
    let size = serde_json::to_string(&status).unwrap().len();
    assert!((128 * 1024..180 * 1024).contains(&size), "{size}");
    let result = status.result.unwrap();
    let first = &result.items[0].results;
    assert_eq!(
        first.last().unwrap().message,
        format!("{} more messages are left out", 500 - (first.len() - 1))
    );
    assert_eq!(result.items[1].results.len(), 1);
}

#[test]
fn a_revision_repeats_what_its_kptfile_says() {
    let text = "apiVersion: kpt.dev/v1
kind: Kptfile
metadata:
  name: web
  labels: {a: b}
  annotations: {c: \"1\"}
upstreamLock:
  type: git
  git: {repo: fleet, directory: web, ref: web/v1, commit: \"00\"}
info:
  readinessGates:
  - conditionType: Checked
status:
  conditions:
  - type: Checked
    status: \"True\"
    reason: Fine
";
    let fields = KptfileFields::read(&files(&[("Kptfile", text)])).unwrap();
    assert_eq!(fields.readiness_gates, [ReadinessGate { condition_type: "Checked".into() }]);
    assert_eq!(json!(fields.metadata), json!({ "labels": { "a": "b" }, "annotations": { "c": "1" } }));
    assert_eq!(json!(fields.conditions), json!([{ "type": "Checked", "status": "True", "reason": "Fine" }]));
    let lock = json!({ "type": "git", "git": { "repo": "fleet", "directory": "web", "ref": "web/v1", "commit": "00" } });
    assert_eq!(json!(fields.upstream_lock), lock);
    assert_eq!(KptfileFields::read(&files(&[("Kptfile", "a: [")])), None);
}

#[test]
fn the_program_that_changed_the_lifecycle_last_is_remembered() {
    let entry = |manager: &str, time: &str, field: &str| {
        json!({
            "manager": manager, "operation": "Update", "time": time, "fieldsType": "FieldsV1",
            "fieldsV1": { "f:spec": { field: {} } },
        })
    };
    let entries = json!([
        entry("publisher", "2026-01-02T00:00:00Z", "f:lifecycle"),
        entry("creator", "2026-01-01T00:00:00Z", "f:lifecycle"),
        entry("editor", "2026-01-03T00:00:00Z", "f:readinessGates"),
    ]);
    let cached = CachedPackageRevision::from(&revision(json!({ "metadata": { "managedFields": entries } })));
    assert_eq!(cached.lifecycle_manager.as_deref(), Some("publisher"));
    assert_eq!(cached.object.metadata.managed_fields, None);
    assert_eq!(CachedPackageRevision::from(&revision(json!({}))).lifecycle_manager, None);
}

#[test]
fn a_change_wakes_the_revision_its_package_and_those_that_need_it() {
    let cached = |patch: Value| CachedPackageRevision::from(&revision(patch));
    let content = |generation: i64, annotations: Value| {
        let meta = json!({
            "name": "web-v1", "namespace": "shop", "uid": "c", "generation": generation, "annotations": annotations,
        });
        CachedPackageContent::from(&PackageRevisionResources {
            metadata: serde_json::from_value(meta).unwrap(),
            spec: Default::default(),
            status: None,
        })
    };
    let draft = cached(json!({}));
    let mut cache = Cache::default();
    cache.insert(draft.clone());
    let source = json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } });
    cache.insert(cached(json!({ "metadata": { "name": "clone" }, "spec": { "source": source } })));
    let published = cached(json!({ "spec": { "lifecycle": "Published" }, "metadata": { "generation": 2 } }));
    let numbered = cached(json!({
        "spec": { "lifecycle": "Published" }, "metadata": { "generation": 2 }, "status": { "revision": 1 },
    }));
    let asked = cached(json!({ "metadata": { "annotations": { PACKAGE_RENDER_REQUEST_ANNOTATION: "7" } } }));
    let said = cached(json!({ "status": { "observedGeneration": 1 } }));
    let labelled = cached(json!({ "metadata": { "labels": { LATEST_REVISION_LABEL: "true" } } }));
    let (own, package, clone) =
        ("PackageRevision shop/web-v1", "Package shop/fleet/web", "PackageRevision shop/clone");
    let refused = cached(json!({
        "spec": { "lifecycle": "Published" }, "metadata": { "generation": 2 },
        "status": { "conditions": [condition("Ready", "False", "a policy forbids it")] },
    }));
    let cases: [(_, _, &[&str]); 8] = [
        (Some(&published), Some(&refused), &[]),
        (Some(&draft), Some(&said), &[]),
        (Some(&draft), Some(&asked), &[own]),
        (Some(&draft), Some(&published), &[package, own]),
        (Some(&published), Some(&numbered), &[package, clone]),
        (None, Some(&draft), &[clone, own]),
        (None, Some(&labelled), &[package, clone, own]),
        (Some(&numbered), None, &[package, clone, own]),
    ];
    for (old, new, wanted) in cases {
        let mut found = Affected::new();
        CachedPackageRevision::affected(&cache, old, new, &mut found);
        assert_eq!(found.iter().map(ToString::to_string).collect::<Vec<_>>(), wanted, "{old:?} {new:?}");
    }

    let rendered =
        RenderedContent { name: "web-v1".into(), uid: "c".into(), revision: Some(1), ..Default::default() };
    let numbered = json!({ RENDERED_CONTENT_ANNOTATION: serde_json::to_string(&rendered).unwrap() });
    let cases: [(_, &[&str]); 3] = [
        (content(1, json!({})), &[]),
        (content(2, json!({})), &[own]),
        (content(2, numbered), &[package, clone, own]),
    ];
    for (new, wanted) in cases {
        let mut found = Affected::new();
        CachedPackageContent::affected(&cache, Some(&content(1, json!({}))), Some(&new), &mut found);
        assert_eq!(found.iter().map(ToString::to_string).collect::<Vec<_>>(), wanted, "{new:?}");
    }

    let other = cached(json!({ "metadata": { "name": "web-v2" } }));
    let mut found = Affected::new();
    CachedPackageRevision::affected(&cache, Some(&other), None, &mut found);
    let found: Vec<_> = found.iter().map(ToString::to_string).collect();
    let expected = [package, clone, own, "PackageRevision shop/web-v2"];
    assert_eq!(found, expected, "they wait for its workspace name");

    cache.insert(published);
    let mut found = Affected::new();
    CachedPackageContent::affected(
        &cache,
        Some(&content(1, json!({}))),
        Some(&content(2, json!({}))),
        &mut found,
    );
    let found: Vec<_> = found.iter().map(ToString::to_string).collect();
    assert_eq!(found, [package, own], "new files of a revision that waits for its number");
    let mut found = Affected::new();
    CachedPackageContent::affected(&cache, None, Some(&content(1, json!({}))), &mut found);
    let found: Vec<_> = found.iter().map(ToString::to_string).collect();
    assert_eq!(found, [package, clone, own], "restored files of a source");
}

fn at(seconds: i64) -> jiff::Timestamp {
    jiff::Timestamp::from_second(seconds).unwrap()
}
