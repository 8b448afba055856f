//! Decides what becomes of the annotations with which Flux and Argo CD steer single objects.

use std::collections::BTreeSet;

use serde_json::Value;

const FLUX: &str = "kustomize.toolkit.fluxcd.io/";
const ARGO: &str = "argocd.argoproj.io/";
const POLICY: &str = "helm.sh/resource-policy";
/// The annotations with which Helm, kpt and kapp keep an object.
const KEEPING: [(&str, &str); 4] = [
    (POLICY, "keep"),
    ("cli-utils.sigs.k8s.io/on-remove", "keep"),
    ("client.lifecycle.config.k8s.io/deletion", "detach"),
    ("kapp.k14s.io/delete-strategy", "orphan"),
];

const DRIFT: &str =
    "Helm applies the object, and reverts what others change: list such fields in helm.driftDetection.ignore";
const APPLIED: &str = "Helm applies the object: move it out of the folder";
const IMMUTABLE: &str = "a change of an immutable field fails";
const UNKNOWN: &str = "Helm does not read it";

/// The names after [`ARGO`] that only serve the pages and the bookkeeping of Argo CD, or configure an Argo CD that is delivered.
const HARMLESS_OF_ARGO: [&str; 12] = [
    "application-set-refresh",
    "auto-label-cluster-info",
    "compare-options",
    "ignore-default-links",
    "ignore-resource-updates",
    "instance",
    "managed-by-url",
    "manifest-generate-paths",
    "refresh",
    "secret-type",
    "skip-reconcile",
    "tracking-id",
];

#[derive(Debug, PartialEq, Eq)]
enum Effect {
    /// The other tool never deletes the object.
    Keep,
    /// Its meaning is lost, as this predicate says.
    Lost(String),
}

/// Returns nothing for a harmless annotation or label.
fn effects(key: &str, value: &str) -> Vec<Effect> {
    let lost =
        |what: &str, result: &str| Effect::Lost(format!("has {what}, which has no effect, so {result}"));
    let unknown = || Effect::Lost(format!("has {key}, which has no effect: {UNKNOWN}"));
    let value = value.to_ascii_lowercase();
    if let Some(name) = key.strip_prefix(FLUX) {
        return match (name, value.as_str()) {
            ("prune", "disabled") => vec![Effect::Keep],
            ("reconcile", "disabled") | ("ssa", "ignore") => vec![Effect::Keep, lost(key, APPLIED)],
            ("ssa", "ifnotpresent") => vec![lost(&format!("{key}: IfNotPresent"), DRIFT)],
            ("force", "enabled") => vec![lost(key, IMMUTABLE)],
            ("prune" | "reconcile", "enabled")
            | ("force", "disabled")
            | ("ssa", "merge" | "override")
            | ("substitute" | "decrypt" | "name" | "namespace", _) => Vec::new(),
            _ => vec![unknown()],
        };
    }
    let of_option = |option: &str| match option.trim().split_once('=').unwrap_or((option.trim(), "")) {
        ("prune" | "delete", "false" | "confirm") => Some(Effect::Keep),
        ("replace" | "force", "true") => Some(lost(&format!("Replace or Force in {key}"), IMMUTABLE)),
        ("prunelast", "true") => {
            Some(lost(&format!("PruneLast in {key}"), "Helm deletes it before the others are ready"))
        }
        ("validate", "false") => {
            Some(lost(&format!("Validate=false in {key}"), "the object must be complete and valid"))
        }
        ("skipdryrunonmissingresource", "true") => Some(lost(
            &format!("SkipDryRunOnMissingResource in {key}"),
            "its CRD must be in this folder, or in a Release in dependsOn",
        )),
        ("prune" | "delete" | "validate", "true")
        | ("replace" | "force" | "prunelast" | "skipdryrunonmissingresource", "false")
        | ("serversideapply", _) => None,
        _ => Some(unknown()),
    };
    let sentence = |text: &str| vec![Effect::Lost(text.to_owned())];
    match key.strip_prefix(ARGO) {
        Some("sync-options") if !value.is_empty() => {
            value.split_terminator(',').filter_map(of_option).collect()
        }
        Some("hook") if value == "skip" => vec![lost(&format!("{key}: Skip"), APPLIED)],
        Some("hook" | "hook-delete-policy") => sentence(
            "has a hook of Argo CD, and is installed as an ordinary object: use helm.sh/hook instead",
        ),
        Some("sync-wave") => {
            sentence("has a sync wave of Argo CD, which has no effect: order Releases with dependsOn")
        }
        Some("ignore-healthcheck") => vec![lost(key, "Helm waits for the object: see helm.disableWait")],
        Some(name) if !HARMLESS_OF_ARGO.contains(&name) => vec![unknown()],
        None if key == "config.kubernetes.io/local-config" && value != "false" => vec![lost(key, APPLIED)],
        _ => Vec::new(),
    }
}

/// Returns the key of the annotation or label by which `object` tells Flux, Argo CD, Helm, kpt or kapp not to delete it.
pub fn mark_against_pruning(object: &Value) -> Option<&str> {
    let entries = |field: &str| object["metadata"][field].as_object().into_iter().flatten();
    let mut marks = entries("annotations").chain(entries("labels").filter(|(key, _)| key.starts_with(FLUX)));
    let found = marks.find(|(key, value)| {
        let value = value.as_str().unwrap_or_default().trim();
        KEEPING.iter().any(|(name, word)| name == key && value.eq_ignore_ascii_case(word))
            || effects(key, value).contains(&Effect::Keep)
    });
    found.map(|(key, _)| key.as_str())
}

/// Turns protection from pruning into Helm's own, and returns what is lost, as predicates.
///
/// kustomize-controller applies an object that `is_encrypted`, so Flux's own marks keep their effect there.
pub(crate) fn translate(object: &mut Value, is_encrypted: bool) -> BTreeSet<String> {
    let entries = |field: &str| object["metadata"][field].as_object().into_iter().flatten();
    let marks = entries("annotations").chain(entries("labels").filter(|(key, _)| key.starts_with(FLUX)));
    let of_mark = |(key, value): (&String, &Value)| {
        let is_followed = is_encrypted && key.starts_with(FLUX);
        effects(key, value.as_str().unwrap_or_default()).into_iter().map(move |it| (it, is_followed))
    };
    let found: Vec<_> = marks.flat_map(of_mark).collect();
    let mut lost = BTreeSet::new();
    for (effect, is_followed) in found {
        match effect {
            Effect::Lost(_) if is_followed => {}
            Effect::Lost(what) => drop(lost.insert(what)),
            // Helm never deletes them, and the annotation would only change the version.
            Effect::Keep if object["kind"] == "CustomResourceDefinition" => {}
            Effect::Keep => match &mut object["metadata"]["annotations"] {
                annotations @ (Value::Object(_) | Value::Null) => annotations[POLICY] = "keep".into(),
                _ => drop(lost.insert("cannot be kept, because metadata.annotations is no map".to_owned())),
            },
        }
    }
    lost
}

/// Returns what is lost in a template, in values or in a patch. These are no objects yet, so nothing can be translated.
pub(crate) fn lost_in_text(text: &str) -> BTreeSet<String> {
    let mut lost = BTreeSet::new();
    for document in text.split("\n---") {
        let lines = || document.lines().filter(|line| !line.trim_start().starts_with('#'));
        let marks: Vec<_> = lines().flat_map(marks_in_line).collect();
        let kept = lines().filter(|line| line.contains(POLICY)).count();
        // One document of values may protect several objects, and each needs Helm's annotation.
        let protected_by = |wanted: &str| {
            marks
                .iter()
                .filter(|(key, value)| *key == wanted && effects(key, value).contains(&Effect::Keep))
                .count()
        };
        for &(key, value) in &marks {
            lost.extend(effects(key, value).into_iter().filter_map(|effect| match effect {
                Effect::Lost(what) => Some(what),
                Effect::Keep if protected_by(key) <= kept => None,
                Effect::Keep => Some(format!(
                    "has {key}, which does not stop Helm from deleting the object: add `{POLICY}: keep`"
                )),
            }));
        }
    }
    lost
}

fn marks_in_line(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let starts = [FLUX, ARGO].into_iter().flat_map(move |prefix| line.match_indices(prefix));
    starts.filter(move |(at, _)| !line[..*at].ends_with('.')).filter_map(move |(at, _)| {
        let is_in_key = |it: char| it.is_ascii_alphanumeric() || "./-".contains(it);
        let rest = line[at..].trim_start_matches(is_in_key);
        let key = &line[at..line.len() - rest.len()];
        let value = rest.trim_start_matches(['"', '\'', ':', ' ']).split(['"', '\'', '}', '#']).next()?;
        let value = if key.starts_with(FLUX) { value.split(',').next()? } else { value };
        // The prefix of Flux is also an API group.
        (!key.contains("/v1")).then_some((key, value.trim()))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_mark_against_pruning_needs_its_value() {
        for (field, key, value, is_mark) in [
            ("labels", "kustomize.toolkit.fluxcd.io/prune", "disabled", true),
            ("annotations", "kustomize.toolkit.fluxcd.io/prune", "enabled", false),
            ("annotations", "argocd.argoproj.io/sync-options", "Replace=true, Prune=false", true),
            ("annotations", "argocd.argoproj.io/sync-options", "PruneLast=true", false),
            ("annotations", POLICY, "Keep", true),
            ("annotations", POLICY, "", false),
            ("annotations", "cli-utils.sigs.k8s.io/on-remove", "keep", true),
            ("annotations", "kapp.k14s.io/delete-strategy", "orphan", true),
        ] {
            let object = json!({ "metadata": { field: { key: value } } });
            assert_eq!(mark_against_pruning(&object), is_mark.then_some(key), "{object}");
        }
    }

    #[test]
    fn each_annotation_is_translated_harmless_or_named() {
        for (prefix, name, value, is_kept, warning) in [
            (FLUX, "prune", "Disabled", true, ""),
            (FLUX, "prune", "enabled", false, ""),
            (FLUX, "prune", "${PRUNE}", false, UNKNOWN),
            (FLUX, "reconcile", "disabled", true, APPLIED),
            (FLUX, "ssa", "Ignore", true, APPLIED),
            (FLUX, "ssa", "IfNotPresent", false, DRIFT),
            (FLUX, "ssa", "Merge", false, ""),
            (FLUX, "force", "enabled", false, IMMUTABLE),
            (ARGO, "sync-options", "ServerSideApply=true, Prune=false", true, ""),
            (ARGO, "sync-options", "Delete=confirm,Replace=true", true, IMMUTABLE),
            (ARGO, "sync-options", "Prune=true", false, ""),
            (ARGO, "sync-options", "Newer=true", false, UNKNOWN),
            (ARGO, "hook", "Skip", false, APPLIED),
            (ARGO, "tracking-id", "a", false, ""),
            (ARGO, "newer", "a", false, UNKNOWN),
            ("config.kubernetes.io/", "local-config", "true", false, APPLIED),
            ("fleet.cattle.io/", "commit", "a", false, ""),
        ] {
            let mut object = json!({ "metadata": { "annotations": { format!("{prefix}{name}"): value } } });
            let said = String::from_iter(translate(&mut object, false));
            assert_eq!(object["metadata"]["annotations"][POLICY] == "keep", is_kept, "{name}: {value}");
            assert!(
                said.contains(warning) && said.is_empty() == warning.is_empty(),
                "{name}: {value}: {said}"
            );
        }
    }

    #[test]
    fn a_label_protects_too_but_a_crd_stays_as_it_is() {
        for (kind, expected) in
            [("Service", json!({ POLICY: "keep" })), ("CustomResourceDefinition", json!(null))]
        {
            let mut object =
                json!({ "kind": kind, "metadata": { "labels": { format!("{FLUX}prune"): "disabled" } } });
            translate(&mut object, false);
            assert_eq!(object["metadata"]["annotations"], expected);
        }
    }

    #[test]
    fn protection_in_a_template_is_named_unless_helm_keeps_the_object() {
        for (text, expected) in [
            (format!("  {FLUX}prune: disabled # why"), "does not stop Helm"),
            (
                format!("{{\"{ARGO}sync-options\": \"Prune=false\"}}\n---\n{POLICY}: keep"),
                "does not stop Helm",
            ),
            (format!("{{{FLUX}prune: disabled, {POLICY}: keep}}"), ""),
            (
                format!(
                    "{FLUX}prune: disabled\n{ARGO}sync-options: Prune=false,Delete=false\n{POLICY}: keep"
                ),
                "",
            ),
            (
                format!("a: {{{FLUX}prune: disabled, {POLICY}: keep}}\nb: {{{FLUX}prune: disabled}}"),
                "does not stop Helm",
            ),
            (format!("{ARGO}sync-options: {{{{ .Values.a }}}}"), UNKNOWN),
            (format!("# {ARGO}hook: PreSync\nlink.{ARGO}a: b\napiVersion: {FLUX}v1"), ""),
        ] {
            let said = String::from_iter(lost_in_text(&text));
            assert!(said.contains(expected) && said.is_empty() == expected.is_empty(), "{text}: {said}");
        }
    }
}
