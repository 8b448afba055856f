//! The message for a failed HelmRelease. It says what to do, and contains nothing from a Secret.

use solar_api::ReportedChart;

use crate::objects::{BOOTSTRAP, Condition, HelmRelease};
use crate::unfinished::Unfinished;

/// The words of errors that no retry fixes, and their remedies.
const REMEDIES: [(&[&str], &str); 7] = [
    (
        &["no matches for kind \"Kustomization\""],
        "The cluster lacks Flux's kustomize-controller, which decrypts Secrets: install it",
    ),
    (
        &["trategy.rollingUpdate: "],
        "The new strategy allows no rollingUpdate, and a server-side apply cannot remove the default one: roll out the earlier \
         strategy with an explicit rollingUpdate first",
    ),
    (
        &["has no deployed releases"],
        "Helm's record is stuck, as after an uninstall that has failed: delete its Secrets sh.helm.release.v1.NAME.*, and Flux \
         installs the chart over the existing objects",
    ),
    (
        &["failed to apply CustomResourceDefinitions", "status.storedVersions"],
        "A CRD in the folder crds lacks a version that the cluster has stored: set spec.helm.crds to Skip",
    ),
    (
        &["status.storedVersions"],
        "A CRD lacks a version that the cluster has stored: add that version with spec.helm.patches, or migrate its objects and \
         remove it from status.storedVersions",
    ),
    (
        &["duplicate entries for key"],
        "A list has the same name twice: set spec.helm.serverSideApply to false",
    ),
    (
        &["uninstall failed"],
        "If a hook of the chart keeps it from being uninstalled, remove its cause, or skip it with spec.uninstall.disableHooks in \
         the workload's HelmRelease on the cluster",
    ),
];
/// How the API server says that a field cannot be changed.
const IMMUTABLE: [&str; 4] =
    ["is immutable", "updates to statefulset spec", "cannot change roleRef", "may not change once set"];
/// The kinds with immutable fields whose objects a chart can make anew.
const REPLACEABLE: [&str; 12] = [
    "ClusterRoleBinding",
    "ConfigMap",
    "DaemonSet.apps",
    "Deployment.apps",
    "IngressClass",
    "Job.batch",
    "PriorityClass",
    "ReplicaSet.apps",
    "RoleBinding",
    "Secret",
    "Service",
    "StorageClass",
];

/// The API server writes for each object: KIND.GROUP "NAME" is invalid
fn is_about_replaceable_objects(message: &str) -> bool {
    let ends = message.match_indices("\" is invalid");
    let mut kinds = ends.filter_map(|(at, _)| message[..at].split_whitespace().nth_back(1)).peekable();
    kinds.peek().is_some()
        && kinds.all(|kind| {
            let without_group = kind.strip_suffix(".k8s.io").and_then(|it| it.split('.').next());
            REPLACEABLE.contains(&without_group.unwrap_or(kind))
        })
}

fn remedy(message: &str) -> Option<&'static str> {
    if IMMUTABLE.iter().any(|words| message.contains(words)) {
        return Some(if is_about_replaceable_objects(message) {
            "The change touches an immutable field: undo that part, or give the object a new name, so that Helm replaces it unless it is kept"
        } else {
            "The change touches an immutable field of an object that may hold data: undo that part, or keep the earlier value \
             with spec.helm.patches"
        });
    }
    let known = REMEDIES.iter().find(|(words, _)| words.iter().all(|it| message.contains(it)));
    known.map(|(_, remedy)| *remedy)
}

/// Returns the message for the condition `failed`. Advice comes first, because long messages are cut.
pub(crate) fn message(release: &HelmRelease, failed: &Condition) -> String {
    let cause =
        if release.has_secret_values { without_values(release, failed) } else { failed.message.clone() };
    let advice = if release.common.name == BOOTSTRAP
        && cause.contains("is forbidden: User \"system:serviceaccount:")
    {
        "Flux is locked down, or its account lacks rights: run `solar-controller connect` with --service-account".to_owned()
    } else if !release.is_workload {
        return cause;
    } else if release.has_secret_values && failed.message.contains(ReportedChart::NO_SUCH_VARIANT) {
        format!("{} The chart has no variant for this cluster", ReportedChart::NO_SUCH_VARIANT)
    } else if let Some(object) = foreign_object(&failed.message) {
        let object = if release.has_secret_values { "An object" } else { object };
        format!("{object} has another owner: rename it in the values, or set spec.helm.takeOwnership")
    } else if matches!(release.unfinished, Some(Unfinished::Hook(_))) {
        format!(
            "An install hook failed: to run the hooks again, correct the Release, or run `flux reconcile helmrelease {} \
             --force` on the cluster",
            release.owner.as_deref().unwrap_or_default()
        )
    } else if matches!(release.unfinished, Some(Unfinished::BetweenHooks(_))) {
        between_hooks(release)
    } else if let Some(owner) = release.owner_of_lost_namespace() {
        format!(
            "Its namespace was deleted: if it does not return, run `flux reconcile helmrelease {owner} --force` on the cluster"
        )
    } else if let Some(remedy) = remedy(&failed.message) {
        remedy.to_owned()
    } else if failed.reason.starts_with("Test") {
        "A test of the chart failed, and the workload stays: spec.helm.test turns tests off".to_owned()
    } else {
        return cause;
    };
    format!("{advice}. {cause}")
}

/// Returns the advice for an unfinished installation of a chart with both kinds of install hooks.
pub(crate) fn between_hooks(release: &HelmRelease) -> String {
    format!(
        "Its post-install hooks have not run. An edit of the Release, or `flux reconcile helmrelease {} --force` on the cluster, \
         installs it again, which replaces the objects of its pre-install hooks",
        release.owner.as_deref().unwrap_or_default()
    )
}

fn is_timeout(message: &str) -> bool {
    ["timeout waiting", "timed out", "deadline"].iter().any(|it| message.contains(it))
}

/// Returns the condition of a HelmRelease whose last action has failed in the wait for its objects, and not in a hook.
pub(crate) fn failed_wait(release: &HelmRelease) -> Option<&Condition> {
    let is_hook = |message: &str| {
        ["pre-install", "post-install", "pre-upgrade", "post-upgrade"].iter().any(|it| message.contains(it))
    };
    release.released.iter().chain(&release.common.ready).filter(|it| it.holds == Some(false)).find(|it| {
        (is_timeout(&it.message) || it.message.contains("stalled resources")) && !is_hook(&it.message)
    })
}

/// Returns the object that Helm refuses to take from another owner.
fn foreign_object(message: &str) -> Option<&str> {
    let (start, _) = message.split_once(" exists and cannot be imported into the current release")?;
    Some(start.rsplit(": ").next()?.trim_end_matches(" in namespace \"\""))
}

/// Returns a cause without the words of Helm, parsers or the API server, all of which may quote a value.
fn without_values(release: &HelmRelease, failed: &Condition) -> String {
    let Condition { reason, message, .. } = failed;
    // Flux writes: could not resolve KIND chart values reference 'NAMESPACE/NAME' with key 'KEY': CAUSE
    if let Some((reference, cause)) = message.split_once("': ").filter(|_| reason == "ValuesError") {
        let cause = match cause {
            "key not found" => "the key does not exist",
            _ if cause.ends_with("\" not found") => "the object does not exist",
            _ => "its content cannot be used",
        };
        return format!("{reference}': {cause}");
    }
    let is_late = is_timeout(message);
    format!(
        "{reason}{}. Flux's message may quote a Secret, so read it on the cluster, in the HelmRelease {}",
        if is_late { " after the timeout" } else { "" },
        release.common.name
    )
}
