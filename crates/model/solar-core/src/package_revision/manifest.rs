//! What the manifests in git say about a revision, as far as its objects show that.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use serde_json::Value;
use solar_api::conditions::package_revision::RENDERED;
use solar_api::names::LAST_APPLIED_ANNOTATION;
use solar_api::{PackageRevision, PackageRevisionResources};

use super::content::ContentMeta;
use super::helm;
use crate::naming::object::annotation;
use crate::reporting::{condition, escape};

/// The annotation that Helm puts on each object of a release.
pub(super) const HELM_RELEASE_ANNOTATION: &str = "meta.helm.sh/release-name";
const HELM_RELEASE_FIELD: &str = "/f:metadata/f:annotations/f:meta.helm.sh~1release-name";
const WORKSPACE_FIELD: &str = "/f:spec/f:workspaceName";
const LIFECYCLE_FIELD: &str = "/f:spec/f:lifecycle";
const FILES_FIELD: &str = "/f:spec/f:resources";
/// The field managers of Flux and Argo CD. They skip an apply that changes nothing, so what they have applied earlier may no longer
/// be in git.
const GITOPS_MANAGERS: [&str; 2] = ["kustomize-controller", "argocd-controller"];
const KPTFILE: &str = "Kptfile";
/// The file with the package's name that `init` and `cloneFrom` add, and the name of its ConfigMap.
const CONTEXT_FILE: &str = "package-context.yaml";
const CONTEXT_NAME: &str = "kptfile.kpt.dev";
/// The number of paths that the annotation of the files records. Annotations are limited in size.
const MOST_RECORDED: usize = 200;

/// Returns what a client has written below `field` with a server-side apply.
fn applied<'a>(entry: &'a ManagedFieldsEntry, field: &str) -> Option<&'a Value> {
    entry.fields_v1.as_ref()?.0.pointer(field).filter(|_| entry.operation.as_deref() == Some("Apply"))
}

/// Returns whether the cache must keep `entry` of a PackageRevision for the functions here.
pub(super) fn is_needed(entry: &ManagedFieldsEntry) -> bool {
    applied(entry, WORKSPACE_FIELD).or(applied(entry, LIFECYCLE_FIELD)).is_some()
}

/// Returns the manifest of the last client-side apply.
fn last_applied(metadata: &ObjectMeta) -> Option<Value> {
    serde_json::from_str(&annotation(metadata, LAST_APPLIED_ANNOTATION)?).ok()
}

/// Returns whether the object belongs to a release of Helm.
pub(super) fn is_from_helm(metadata: &ObjectMeta) -> bool {
    annotation(metadata, HELM_RELEASE_ANNOTATION).is_some()
}

/// Returns whether Helm has written the object with a server-side apply.
pub(super) fn is_applied_by_helm(metadata: &ObjectMeta) -> bool {
    metadata.managed_fields.iter().flatten().any(|it| applied(it, HELM_RELEASE_FIELD).is_some())
}

/// Returns whether `field` comes from a server-side apply or from Helm.
fn is_managed(metadata: &ObjectMeta, field: &str) -> bool {
    is_from_helm(metadata) || metadata.managed_fields.iter().flatten().any(|it| applied(it, field).is_some())
}

/// Returns whether the revision comes from a manifest.
pub(super) fn is_applied(revision: &PackageRevision) -> bool {
    annotation(&revision.metadata, LAST_APPLIED_ANNOTATION).is_some()
        || is_managed(&revision.metadata, WORKSPACE_FIELD)
}

/// Returns whether a revision that is Published has that lifecycle from its manifest.
pub(super) fn publishes(revision: &PackageRevision) -> bool {
    last_applied(&revision.metadata).is_some_and(|it| it["spec"]["lifecycle"] == "Published")
        || is_managed(&revision.metadata, LIFECYCLE_FIELD)
}

/// Returns whether a revision that is Published was rendered with another lifecycle.
pub(super) fn was_draft(revision: &PackageRevision) -> bool {
    let rendered = revision.status.as_ref().and_then(|it| condition::find(&it.conditions, RENDERED));
    rendered.is_some_and(|it| it.observed_generation < revision.metadata.generation)
}

/// Returns whether Flux or Argo CD has written the object in a way that `is_meant`.
fn is_from_gitops(metadata: &ObjectMeta, is_meant: impl Fn(&ManagedFieldsEntry) -> bool) -> bool {
    let mut entries = metadata.managed_fields.iter().flatten();
    entries.any(|it| is_meant(it) && it.manager.as_deref().is_some_and(|it| GITOPS_MANAGERS.contains(&it)))
}

/// Returns the paths that any server-side apply owns.
fn applied_paths(metadata: &ObjectMeta) -> BTreeSet<String> {
    let entries = metadata.managed_fields.iter().flatten();
    let fields = entries.filter_map(|it| applied(it, FILES_FIELD)?.as_object()).flat_map(|it| it.keys());
    fields.filter_map(|it| it.strip_prefix("f:")).map(str::to_owned).collect()
}

/// Returns the paths that a server-side apply owns, unless its manifest only edits single files.
fn owned_by_apply(metadata: &ObjectMeta) -> Option<BTreeSet<String>> {
    let paths = applied_paths(metadata);
    (paths.contains(KPTFILE) || is_from_gitops(metadata, |it| applied(it, "").is_some())).then_some(paths)
}

/// Returns `managedFields` in which only the apply owns the files of its manifest, or `None` if that is so already.
///
/// A file with a second owner stays when git removes it. A GitOps tool then sees no difference, and does not apply its manifest.
pub fn handed_over(metadata: &ObjectMeta) -> Option<Vec<ManagedFieldsEntry>> {
    let paths = owned_by_apply(metadata)?;
    let mut entries = metadata.managed_fields.clone()?;
    for entry in entries.iter_mut().filter(|it| applied(it, "").is_none()) {
        let files = entry.fields_v1.as_mut().and_then(|it| it.0.pointer_mut(FILES_FIELD)?.as_object_mut());
        if let Some(files) = files {
            files.retain(|key, _| key.strip_prefix("f:").is_none_or(|path| !paths.contains(path)));
        }
    }
    (metadata.managed_fields.as_ref() != Some(&entries)).then_some(entries)
}

/// Returns the paths in the manifest of the files. Returns `None` if it only edits single files, or if a rendering has changed its
/// Kptfile since. Functions may then have added files, and a server-side apply no longer owns the files that they have changed.
fn listed(content: &PackageRevisionResources, meta: &ContentMeta) -> Option<BTreeSet<String>> {
    if let Some(paths) = owned_by_apply(&content.metadata) {
        return Some(paths);
    }
    let is_edited = meta.own().is_none();
    let Some(manifest) = last_applied(&content.metadata) else {
        return (is_edited && meta.was_compared()).then(|| applied_paths(&content.metadata));
    };
    let on_client = manifest["spec"]["resources"].as_object()?;
    let is_usable = match on_client.get(KPTFILE) {
        Some(text) => is_edited || text.as_str() == content.spec.resources.get(KPTFILE).map(String::as_str),
        None => is_from_gitops(&content.metadata, |_| true),
    };
    is_usable.then(|| on_client.keys().cloned().collect())
}

/// Returns whether the files have a manifest that is meant to hold all of them, or had one at an earlier rendering.
pub fn is_compared(content: &PackageRevisionResources, meta: &ContentMeta) -> bool {
    listed(content, meta).is_some() || meta.was_compared()
}

/// Returns whether the file at `path` can decide what a cluster gets from `files`.
fn matters(path: &str, files: &BTreeMap<String, String>) -> bool {
    if path == CONTEXT_FILE {
        let mut others = files.iter().filter(|(other, _)| *other != path);
        return others.any(|(_, text)| text.contains(CONTEXT_FILE) || text.contains(CONTEXT_NAME));
    }
    let name = path.rsplit('/').next().unwrap_or(path);
    let extension = name.rsplit('.').next().unwrap_or_default();
    [KPTFILE, ".krmignore"].contains(&name) || ["yaml", "yml", "json"].contains(&extension)
}

/// Returns the first files that their manifest lacks. An apply does not remove files that the source or another client has created.
///
/// Each rendering records the answer for its input, because its result hides the manifest.
pub fn unlisted(content: &PackageRevisionResources, meta: &ContentMeta) -> Vec<String> {
    let files = &content.spec.resources;
    // Most renderings change the status in the Kptfile, so only their input shows whether the manifest has that file.
    let may_lack_kptfile = meta.own().is_none() || meta.unlisted().iter().any(|it| it == KPTFILE);
    let paths = files.keys().filter(|it| (may_lack_kptfile || *it != KPTFILE) && matters(it, files));
    if let Some(listed) = listed(content, meta) {
        return paths.filter(|it| !listed.contains(*it)).take(MOST_RECORDED).cloned().collect();
    }
    paths.filter(|it| meta.unlisted().contains(it)).cloned().collect()
}

/// Returns why the manifest of `revision` must not publish `content`: a new management cluster would get other files from git.
pub fn objection(revision: &PackageRevision, content: &PackageRevisionResources) -> Option<String> {
    if !publishes(revision) || helm::is_confirmed(revision, content) {
        return None;
    }
    let meta = ContentMeta::of(&content.metadata);
    if let Some(objection) = helm::objection(revision, content, &meta) {
        return Some(objection);
    }
    let mut unlisted = unlisted(content, &meta);
    if !was_draft(revision) {
        // Its only rendering began with the files in git, and a new cluster repeats what that has changed.
        unlisted.retain(|it| meta.unlisted().contains(it));
    }
    (!unlisted.is_empty()).then(|| {
        format!(
            "the revision is not published, because the last applied manifest of its PackageRevisionResources lacks these files, or \
             their rendered text: {}. Put them into that manifest unchanged, and change one of its annotations so that it is \
             applied. To remove a file that no function generates, set `spec.lifecycle` to Draft and use `package push`",
            condition::fit_text(&escape::line(&unlisted.join(", ")), condition::MAX_NOTE / 2)
        )
    })
}

/// Returns a warning for a revision that is published without an [`objection`], although git may not have its files.
pub fn warning(revision: &PackageRevision, content: &PackageRevisionResources) -> Option<&'static str> {
    let meta = ContentMeta::of(&content.metadata);
    let is_edited = meta.own().is_some_and(|it| it.input > 0);
    let is_missing = if publishes(revision) {
        is_edited && !is_compared(content, &meta) && !helm::manages(revision, content)
    } else {
        is_applied(revision) && !unlisted(content, &meta).is_empty()
    };
    is_missing.then_some(
        "no applied manifest has all files of this revision, so a new management cluster would not get them: commit its \
         PackageRevisionResources as it is now",
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use solar_api::names::RENDERED_CONTENT_ANNOTATION;

    use super::*;

    /// Returns files with these `paths`. Each of the `marks` is a name with a list of paths, such as `client=Kptfile,a.yaml`.
    fn content(paths: &str, marks: &str) -> PackageRevisionResources {
        let map = |list: &str, prefix: &str, value: Value| -> Value {
            list.split(',').map(|it| (format!("{prefix}{it}"), value.clone())).collect()
        };
        let (mut annotations, mut managers) = (json!({}), Vec::new());
        let mut generation = 1;
        for (mark, list) in marks.split(' ').filter_map(|it| it.split_once('=')) {
            match mark {
                "client" | "unrendered" => {
                    let text = if mark == "client" { "now" } else { "earlier" };
                    let manifest = json!({ "spec": { "resources": map(list, "", text.into()) } });
                    annotations[LAST_APPLIED_ANNOTATION] = manifest.to_string().into();
                }
                "recorded" | "compared" => {
                    let record = json!({
                        "name": "web", "request": "", "generation": 1, "input": 1, "hash": "", "complete": true,
                        "unlisted": list.split(',').collect::<Vec<_>>(), "compared": mark == "compared",
                    });
                    annotations[RENDERED_CONTENT_ANNOTATION] = record.to_string().into();
                }
                "generation" => generation = list.parse().unwrap(),
                writer => {
                    let (manager, operation) = match writer {
                        "Flux" => ("kustomize-controller", "Apply"),
                        "Argo" => ("argocd-controller", "Update"),
                        operation => ("kubectl", operation),
                    };
                    let fields = json!({ "f:spec": { "f:resources": map(list, "f:", json!({})) } });
                    managers.push(json!({ "manager": manager, "operation": operation, "fieldsV1": fields }));
                }
            }
        }
        let metadata = json!({ "name": "web", "generation": generation, "annotations": annotations, "managedFields": managers });
        let spec = json!({ "resources": map(paths, "", "now".into()) });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
    }

    #[test]
    fn a_manifest_with_a_kptfile_must_have_each_file_that_matters() {
        const FILES: &str = "Kptfile,a.yaml,b.yaml";
        for (paths, marks, expected) in [
            (FILES, "", ""),
            (FILES, "client=Kptfile,a.yaml", "b.yaml"),
            (FILES, "client=Kptfile,a.yaml,b.yaml", ""),
            (FILES, "Apply=Kptfile,a.yaml Update=b.yaml", "b.yaml"),
            (FILES, "Apply=Kptfile,a.yaml Apply=b.yaml", ""),
            (FILES, "Update=Kptfile,a.yaml", ""),
            // The team has changed to server-side apply.
            (FILES, "Apply=Kptfile,a.yaml client=Kptfile,a.yaml,b.yaml", "b.yaml"),
            // An edit of one file.
            (FILES, "client=a.yaml", ""),
            (FILES, "Apply=a.yaml", ""),
            // A function has generated or changed a file.
            (FILES, "unrendered=Kptfile,a.yaml recorded=", ""),
            (FILES, "Apply=a.yaml Update=Kptfile,b.yaml compared=", ""),
            (FILES, "unrendered=Kptfile,a.yaml recorded=b.yaml", "b.yaml"),
            (FILES, "Update=Kptfile,a.yaml,b.yaml recorded=b.yaml", "b.yaml"),
            // Flux would not have applied a commit that removes the changed file.
            (FILES, "Flux=a.yaml Update=Kptfile,b.yaml recorded=", "b.yaml"),
            // Git leaves the Kptfile to the source, before and after the rendering, and then gets it.
            (FILES, "Flux=a.yaml,b.yaml Update=Kptfile", "Kptfile"),
            (FILES, "Flux=a.yaml,b.yaml Update=Kptfile recorded=Kptfile", "Kptfile"),
            (FILES, "Flux=Kptfile,a.yaml,b.yaml recorded=Kptfile", ""),
            (FILES, "client=a.yaml,b.yaml Argo=a.yaml,b.yaml", "Kptfile"),
            // A push has added a file.
            (FILES, "Apply=a.yaml Update=Kptfile,b.yaml compared= generation=2", "Kptfile,b.yaml"),
            (FILES, "unrendered=Kptfile,a.yaml recorded= generation=2", "b.yaml"),
            // The two remedies.
            (FILES, "client=Kptfile,a.yaml,b.yaml recorded=b.yaml", ""),
            ("Kptfile,a.yaml", "unrendered=Kptfile,a.yaml recorded=b.yaml", ""),
            ("Kptfile,README.md,package-context.yaml", "client=Kptfile", ""),
            ("Kptfile,.krmignore,c.json,db/Kptfile", "client=Kptfile", ".krmignore,c.json,db/Kptfile"),
        ] {
            let content = content(paths, marks);
            let unlisted = unlisted(&content, &ContentMeta::of(&content.metadata));
            assert_eq!(unlisted.join(","), expected, "{paths} {marks}");
        }
    }

    #[test]
    fn only_the_apply_stays_the_owner_of_the_files_in_a_whole_manifest() {
        for (before, after) in [
            ("Apply=Kptfile,a Update=Kptfile,a,b", Some("Apply=Kptfile,a Update=b")),
            ("Flux=a Update=Kptfile,a", Some("Flux=a Update=Kptfile")),
            ("Apply=Kptfile,a Update=b", None),
            ("Apply=Kptfile,a Apply=a", None),
            ("Apply=a Update=Kptfile,a", None),
            ("Update=Kptfile Update=Kptfile", None),
        ] {
            let expected = after.and_then(|it| content("", it).metadata.managed_fields);
            assert_eq!(handed_over(&content("", before).metadata), expected, "{before}");
        }
    }

    #[test]
    fn a_publication_that_is_not_refused_gets_a_warning_if_git_may_lack_files() {
        for (in_manifest, marks, is_warned) in [
            (Some("Published"), "recorded=", true),
            (Some("Published"), "", false),
            (Some("Published"), "client=a.yaml recorded=", true),
            (Some("Published"), "unrendered=Kptfile,a.yaml compared=", false),
            (Some("Published"), "client=Kptfile,a.yaml recorded=", false),
            (Some("Draft"), "client=Kptfile", true),
            (Some("Draft"), "recorded=", false),
            (None, "client=Kptfile", false),
        ] {
            let manifest = in_manifest.map(|it| json!({ "spec": { "lifecycle": it } }).to_string());
            let revision = json!({
                "metadata": { "annotations": manifest.map(|it| json!({ LAST_APPLIED_ANNOTATION: it })) },
                "spec": { "packageName": "web", "repository": "r", "workspaceName": "v1", "lifecycle": "Published" },
            });
            let warning =
                warning(&serde_json::from_value(revision).unwrap(), &content("Kptfile,a.yaml", marks));
            assert_eq!(warning.is_some(), is_warned, "{in_manifest:?} {marks}");
        }
    }

    #[test]
    fn the_file_with_the_name_of_the_package_only_matters_if_another_file_names_it() {
        for (text, expected) in [
            ("kind: Kptfile", false),
            ("configPath: package-context.yaml", true),
            ("name: kptfile.kpt.dev", true),
        ] {
            let files = [(KPTFILE, text), (CONTEXT_FILE, CONTEXT_NAME)]
                .map(|(path, text)| (path.into(), text.into()));
            assert_eq!(matters(CONTEXT_FILE, &files.into()), expected, "{text}");
        }
    }

    #[test]
    fn only_a_publication_from_a_manifest_is_refused() {
        for (in_manifest, generation, marks, is_refused) in [
            ("Published", 2, "client=Kptfile", true),
            ("Draft", 2, "client=Kptfile", false),
            // It was created as Published, and a function has generated the file.
            ("Published", 1, "client=Kptfile", false),
            ("Published", 1, "client=Kptfile recorded=a.yaml", true),
        ] {
            let manifest = json!({ "spec": { "lifecycle": in_manifest } }).to_string();
            let rendered = json!({
                "type": "Rendered", "status": "True", "reason": "Rendered", "message": "",
                "observedGeneration": 1, "lastTransitionTime": "2026-01-01T00:00:00Z",
            });
            let revision = json!({
                "metadata": { "generation": generation, "annotations": { LAST_APPLIED_ANNOTATION: manifest } },
                "spec": { "packageName": "web", "repository": "r", "workspaceName": "v1", "lifecycle": "Published" },
                "status": { "conditions": [rendered] },
            });
            let objection =
                objection(&serde_json::from_value(revision).unwrap(), &content("Kptfile,a.yaml", marks));
            assert_eq!(
                objection.is_some_and(|it| it.contains(": a.yaml.")),
                is_refused,
                "{in_manifest} {generation} {marks}"
            );
        }
    }
}
