//! Drafts that come from Helm, which Fleet also uses.
//!
//! Helm 3 leaves no record of the manifest on the object. It also patches only the files that differ between two manifests, so the others
//! keep what `spec.source`, another client or an earlier rendering has written. Only a person can compare the files with git.

use solar_api::names::CONFIRM_FILES_ANNOTATION;
use solar_api::{PackageRevision, PackageRevisionResources};

use super::content::{ContentMeta, content_hash};
use super::manifest::{self, is_from_helm};
use super::pinned;
use crate::naming::hash::hash8;
use crate::naming::object::annotation;

/// Returns whether Helm has installed the revision or its files. It may take over existing files without writing anything to them.
pub(super) fn manages(revision: &PackageRevision, content: &PackageRevisionResources) -> bool {
    is_from_helm(&revision.metadata) || is_from_helm(&content.metadata)
}

/// Returns whether Helm has created the files, and only renderings have changed them since. A new cluster repeats that.
///
/// Each rendering records the answer, because a restored object looks like a new one.
pub fn is_as_installed(content: &PackageRevisionResources, meta: &ContentMeta) -> bool {
    if meta.annotated().is_none() {
        return meta.generation == 1 && is_from_helm(&content.metadata);
    }
    meta.annotation_for(&content_hash(&content.spec.resources)).is_some_and(|it| it.as_installed)
}

/// Returns the value with which a person has confirmed the files of `revision`.
pub fn confirmation(revision: &PackageRevision) -> Option<Box<str>> {
    annotation(&revision.metadata, CONFIRM_FILES_ANNOTATION).map(|it| it.trim().into())
}

/// Returns the value that confirms `content`. It includes the name, so that a copy of the manifest confirms nothing.
fn fingerprint(content: &PackageRevisionResources) -> String {
    let name = content.metadata.name.as_deref().unwrap_or_default();
    hash8(&format!("{name} {}", content_hash(&content.spec.resources)))
}

/// Returns whether a person has confirmed that git has `content`.
pub(super) fn is_confirmed(revision: &PackageRevision, content: &PackageRevisionResources) -> bool {
    manages(revision, content) && confirmation(revision).is_some_and(|it| *it == fingerprint(content))
}

/// Returns why the manifest of `revision` must not publish `content` unless that [is confirmed](is_confirmed).
pub(super) fn objection(
    revision: &PackageRevision,
    content: &PackageRevisionResources,
    meta: &ContentMeta,
) -> Option<String> {
    if !manages(revision, content) {
        return None;
    }
    let helm_owns_files = is_from_helm(&content.metadata);
    // Helm does not update the record that an earlier apply of another client has left.
    let has_manifest = manifest::is_compared(content, meta)
        && (!helm_owns_files || manifest::is_applied_by_helm(&content.metadata));
    // The annotation proves nothing for a former draft: a commit may have added files, and left the annotation in place.
    let is_unedited = || {
        pinned::is_declared_unedited(revision)
            && !manifest::was_draft(revision)
            && meta.is_from_source(&content_hash(&content.spec.resources))
    };
    if has_manifest || is_as_installed(content, meta) || is_unedited() {
        return None;
    }
    let mut message = format!(
        "the revision is not published, because it may have other files than git: Helm keeps what `spec.source`, `package push` or an \
         earlier rendering has written. Commit all files of its PackageRevisionResources as they are now, and add the annotation \
         `{CONFIRM_FILES_ANNOTATION}: \"{}\"` to the revision's manifest. To correct the files first, set `spec.lifecycle` to Draft and \
         use `package push`",
        fingerprint(content)
    );
    if !helm_owns_files {
        message += ". Helm has not created these files, so it needs `--take-ownership`";
    }
    Some(message)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};
    use solar_api::names::{LAST_APPLIED_ANNOTATION, RENDERED_CONTENT_ANNOTATION, UNEDITED_ANNOTATION};

    use super::*;
    use crate::package_revision::manifest::HELM_RELEASE_ANNOTATION;

    /// Returns the rendered files `web`, which a client has edited. Each of the `words` changes one thing about them.
    fn content(words: &str) -> PackageRevisionResources {
        let has = |word: &str| words.split(' ').any(|it| it == word);
        let files = |text: &str| -> BTreeMap<String, String> {
            ["Kptfile", "a.yaml"].map(|path| (path.to_owned(), text.to_owned())).into()
        };
        let mut annotations = json!({});
        if !has("new") {
            let record = json!({
                "name": "web", "uid": if has("restored") { "earlier" } else { "" }, "request": "", "generation": 1,
                "input": if has("source") { 0 } else { 2 }, "hash": content_hash(&files("now")), "complete": true,
                "asInstalled": has("installed"),
            });
            annotations[RENDERED_CONTENT_ANNOTATION] = record.to_string().into();
        }
        if has("helm") {
            annotations[HELM_RELEASE_ANNOTATION] = "shop".into();
        }
        if has("client-side") || has("partial") {
            let mut resources = json!(files("now"));
            resources.as_object_mut().unwrap().retain(|path, _| path == "Kptfile" || !has("partial"));
            let manifest = json!({ "spec": { "resources": resources } });
            annotations[LAST_APPLIED_ANNOTATION] = manifest.to_string().into();
        }
        let mut fields = json!({ "f:spec": { "f:resources": { "f:Kptfile": {}, "f:a.yaml": {} } } });
        if !has("other-client") {
            fields["f:metadata"] = json!({ "f:annotations": { format!("f:{HELM_RELEASE_ANNOTATION}"): {} } });
        }
        let manager =
            json!({ "operation": if has("server-side") { "Apply" } else { "Update" }, "fieldsV1": fields });
        let metadata = json!({
            "name": if has("copy") { "copy" } else { "web" }, "generation": if has("changed") { 2 } else { 1 },
            "annotations": annotations, "managedFields": [manager],
        });
        let spec = json!({ "resources": files(if has("changed") { "later" } else { "now" }) });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
    }

    #[test]
    fn files_are_as_installed_until_a_client_changes_them() {
        for (words, expected) in [
            ("helm new", true),
            ("new", false),
            ("helm new changed", false),
            ("helm installed", true),
            ("helm installed changed", false),
            ("helm installed restored", true),
            ("helm restored", false),
            ("helm source", false),
        ] {
            let content = content(words);
            assert_eq!(is_as_installed(&content, &ContentMeta::of(&content.metadata)), expected, "{words}");
        }
    }

    #[test]
    fn a_manifest_from_helm_only_publishes_other_files_with_their_own_confirmation() {
        let confirm = |words: &str| json!({ CONFIRM_FILES_ANNOTATION: fingerprint(&content(words)) });
        let unedited = |name: &str| json!({ UNEDITED_ANNOTATION: name });
        let nothing = || json!({});
        let rows: [(&str, Value, Option<&str>); 16] = [
            ("helm", nothing(), Some("use `package push`")),
            ("helm", confirm(""), None),
            ("helm changed", confirm(""), Some("use `package push`")),
            ("helm copy changed", confirm("changed"), Some("use `package push`")),
            ("helm", unedited("web"), Some("use `package push`")),
            ("helm installed", nothing(), None),
            ("", nothing(), Some("`--take-ownership`")),
            ("source", unedited("web"), Some("`--take-ownership`")),
            ("source never-draft", unedited("other"), Some("`--take-ownership`")),
            ("source never-draft", unedited("web"), None),
            ("source", confirm(""), None),
            ("helm server-side", nothing(), None),
            ("helm server-side other-client", nothing(), Some("use `package push`")),
            ("client-side", nothing(), None),
            ("helm client-side", nothing(), Some("use `package push`")),
            ("helm partial", confirm(""), None),
        ];
        for (words, mut annotations, ending) in rows {
            annotations[HELM_RELEASE_ANNOTATION] = "shop".into();
            let rendered = json!({
                "type": "Rendered", "status": "True", "reason": "Rendered", "message": "",
                "observedGeneration": 1, "lastTransitionTime": "2026-01-01T00:00:00Z",
            });
            let generation = if words.contains("never-draft") { 1 } else { 2 };
            let revision = json!({
                "metadata": { "name": "web", "generation": generation, "annotations": annotations },
                "spec": { "packageName": "web", "repository": "r", "workspaceName": "v1", "lifecycle": "Published" },
                "status": { "conditions": [rendered] },
            });
            let content = content(words);
            match (manifest::objection(&serde_json::from_value(revision).unwrap(), &content), ending) {
                (Some(said), Some(ending)) => {
                    assert!(
                        said.ends_with(ending) && said.contains(&fingerprint(&content)),
                        "{words}: {said}"
                    );
                }
                (said, ending) => assert_eq!(said.as_deref(), ending, "{words} {annotations}"),
            }
        }
    }
}
