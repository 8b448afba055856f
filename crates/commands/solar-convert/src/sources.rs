//! Follows the references of Flux to its sources.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::application::{Application, Fetched};
use crate::checkout::{Checkouts, Revisions, identity, inside, revision_name, without_login};
use crate::input::{Cluster, Object};
use crate::json::{is_set, items, put, text, text_or};
use crate::{argo, fields};

/// Counts the revisions that the sources of both tools follow.
pub(crate) fn revisions(clusters: &[&Cluster]) -> Revisions {
    let mut found = Revisions::new();
    let mut count = |url: &str, revision: &str| {
        *found.entry(identity(url)).or_default().entry(revision_name(revision).to_owned()).or_default() += 1;
    };
    for object in clusters.iter().flat_map(|it| it.objects()) {
        match &*object.kind {
            "GitRepository" | "OCIRepository" => count(text(&object.spec["url"]), revision(object)),
            "Application" => {
                for source in argo::sources(&object.spec) {
                    count(text(&source["repoURL"]), text(&source["targetRevision"]));
                }
            }
            _ => {}
        }
    }
    found
}

/// Returns the field of `spec.ref` that has precedence.
fn revision(source: &Object) -> &str {
    let fields =
        ["commit", "digest", "name", "semver", "tag", "branch"].map(|it| text(&source.spec["ref"][it]));
    fields.into_iter().find(|it| !it.is_empty()).unwrap_or_default()
}

/// Returns the source that `reference` names, as seen from `namespace`, and checks its fields.
pub(crate) fn find<'a>(
    application: &mut Application<'a>,
    namespace: &str,
    reference: &Value,
) -> Option<&'a Object> {
    let (kind, name) = (text(&reference["kind"]), text(&reference["name"]));
    let namespace = text_or(&reference["namespace"], namespace);
    let Some(source) = application.home.get(kind, namespace, name) else {
        application.set_aside(format!("Its source, the {kind} {namespace}/{name}, is not among the objects. Add it, or write `chart` yourself"));
        return None;
    };
    fields::check(application, fields::SOURCES, &source.spec, &format!("{}: ", source.title()));
    Some(source)
}

/// Returns the folder that has the files of the source `reference`.
pub(crate) fn root(
    application: &mut Application<'_>,
    checkouts: &Checkouts<'_>,
    namespace: &str,
    reference: &Value,
) -> Option<PathBuf> {
    if reference["kind"] == "ExternalArtifact" {
        let generator =
            application.home.generator(text_or(&reference["namespace"], namespace), text(&reference["name"]));
        let copied = generator.and_then(|(generator, artifact)| {
            let (alias, prefix) = copied_folder(artifact)?;
            let source = items(&generator.spec["sources"]).iter().find(|it| it["alias"] == alias)?;
            (source["kind"] != "ExternalArtifact").then_some((generator, source, prefix))
        });
        let why = "Its source is an ExternalArtifact that is no plain copy of one folder. Commit its files, and name their folder";
        let (generator, source, prefix) = application.or_aside(copied.ok_or_else(|| why.to_owned()))?;
        let root = root(application, checkouts, &generator.namespace, source)?;
        return application.or_aside(inside(&root, &root, prefix));
    }
    let source = find(application, namespace, reference)?;
    let spec = &source.spec;
    let bucket = || format!("bucket://{}/{}", text(&spec["endpoint"]), text(&spec["bucketName"]));
    let url = spec["url"].as_str().map_or_else(bucket, str::to_owned);
    // Older versions write `main/COMMIT`, and newer ones `main@sha1:COMMIT`.
    let fetched =
        if source.kind == "GitRepository" { text(&source.status["artifact"]["revision"]) } else { "" };
    let commit = fetched.rsplit([':', '/']).next().unwrap_or_default();
    let root = checkouts.root(application, &url, revision(source), commit)?;
    if !commit.is_empty() {
        application.fetched = Some(Fetched {
            object: source,
            field: ".status.artifact.revision",
            commit: commit.to_owned(),
            root: root.clone(),
        });
    }
    Some(root)
}

/// Returns whether the source `reference` has its own rules for the files that it leaves out.
pub(crate) fn has_ignore_rules(application: &Application<'_>, reference: &Value) -> bool {
    let [kind, namespace, name] = application.object.referred(reference, "");
    application.home.get(kind, namespace, name).is_some_and(|it| is_set(&it.spec["ignore"]))
}

/// Returns the alias of a source and the folder in it, if all files of `artifact` have the same paths below that.
fn copied_folder(artifact: &Value) -> Option<(&str, &str)> {
    let mut folders = items(&artifact["copy"]).iter().map(|copy| {
        let (alias, from) = text(&copy["from"]).strip_prefix('@')?.strip_suffix("**")?.split_once('/')?;
        let prefix = from.strip_suffix(text(&copy["to"]).strip_prefix("@artifact/")?)?;
        let is_plain = copy.as_object()?.len() == 2
            && !from.contains('*')
            && (prefix.is_empty() || prefix.ends_with('/'));
        is_plain.then_some((alias, prefix))
    });
    let first = folders.next()??;
    folders.all(|it| it == Some(first)).then_some(first)
}

/// Returns the spec of the Registry for the charts at `url`.
pub(crate) fn registry(url: &str) -> Value {
    let url = without_login(url);
    let rest = url.split_once("://").map_or(&*url, |it| it.1);
    let mut spec = json!({ "hostname": rest.split('/').next().map(solar_core::access::host::normalise) });
    put(&mut spec, "plainHTTP", url.starts_with("http://"));
    spec
}

/// Gives the application the Registry that stands for `source`.
pub(crate) fn set_registry(application: &mut Application<'_>, source: &Object) {
    let (from, url) = (&source.spec, text(&source.spec["url"]));
    let mut spec = registry(url);
    put(&mut spec, "plainHTTP", from["insecure"] == true && url.starts_with("oci://"));
    let mut access = json!({});
    put(&mut access, "targetPullSecretName", from["secretRef"]["name"].clone());
    put(&mut access, "targetCertSecretName", from["certSecretRef"]["name"].clone());
    put(&mut access, "targetProxySecretName", from["proxySecretRef"]["name"].clone());
    put(&mut access, "targetServiceAccountName", from["serviceAccountName"].clone());
    // Flux only asks the provider if there is no Secret.
    let provider = from["provider"].as_str().filter(|it| *it != "generic" && !is_set(&from["secretRef"]));
    put(&mut access, "targetProvider", provider);
    let host = text(&spec["hostname"]).to_owned();
    if is_set(&access) || without_login(url) != url {
        application.note(format!(
            "The controller needs its own access to {host}, so that Registry needs `solarSecretRef`"
        ));
    }
    if url.starts_with("oci://") {
        let flux = application.home.flux_namespace();
        if is_set(&access) && source.namespace != flux {
            application.note(format!(
                "The clusters look for the credentials of {host} in the namespace {flux}. Copy them there"
            ));
        }
        // A HelmRepository also takes `username` and `password`, but the OCIRepository of a Release does not.
        if let Some(name) = from["secretRef"]["name"].as_str().filter(|_| source.kind == "HelmRepository") {
            application.note(format!(
                "The Secret {flux}/{name} must have the type kubernetes.io/dockerconfigjson, because a Release reads no `username` and \
                 `password`. If it has those, first replace it with `kubectl create secret docker-registry`"
            ));
        }
        for (key, value) in access.as_object().into_iter().flatten() {
            spec[key] = value.clone();
        }
    }
    application.registry = Some(spec);
}

/// Returns `spec.chart` for the chart `name` in the Helm repository or the OCI registry at `url`.
pub(crate) fn published(url: &str, name: &str, version: &str) -> Value {
    let url = without_login(url);
    if url.starts_with("oci://") {
        let url = format!("{}/{name}", url.trim_end_matches('/'));
        json!({ "url": url.trim_end_matches('/'), "version": version })
    } else {
        json!({ "url": url.trim_end_matches('/'), "name": name, "version": version })
    }
}
