//! Checks how a Release wants its workload installed, so that no cluster gets a HelmRelease that Flux cannot use.

use jiff::SignedDuration;
use serde_json::Value;
use solar_api::{HelmPatch, HelmSettings, ObjectSelector, ReleaseSpec, WorkloadSettings};

use crate::naming::hash::PayloadHash;
use crate::naming::identity::{BOOTSTRAP, Workload};
use crate::naming::object::is_domain_name;
use crate::naming::{labels, selector};
use crate::time::duration;

/// The longest timeout. A worker of helm-controller is busy meanwhile.
const MAX_TIMEOUT: SignedDuration = SignedDuration::from_hours(24);
/// The most bytes of all settings as JSON. The cache keeps them whole.
const MAX_BYTES: usize = 256 * 1024;

/// The settings of a Release.
#[derive(Debug, PartialEq)]
pub struct Settings {
    /// The fields.
    pub fields: WorkloadSettings,
    /// Their hash.
    pub hash: PayloadHash,
    /// Why they cannot be used.
    pub fault: Option<String>,
}

impl Settings {
    /// Returns `None` if the Release has no settings.
    pub fn of(spec: &ReleaseSpec) -> Option<Self> {
        let mut fields = spec.settings();
        if spec.chart.is_some() {
            fields.helm.test.get_or_insert(false);
        }
        if fields.is_empty() {
            return None;
        }
        let fault = check(&fields, spec.target_namespace.as_deref().unwrap_or_default()).err();
        Some(Self { hash: PayloadHash::of(&fields), fault, fields })
    }
}

/// Checks what the schema of the CRD cannot.
///
/// # Errors
/// Names the first wrong field of the Release.
pub fn check(settings: &WorkloadSettings, target_namespace: &str) -> Result<(), String> {
    if serde_json::to_vec(settings).map_or(0, |text| text.len()) > MAX_BYTES {
        return Err(format!(
            "spec.helm and spec.valuesFrom have more than {MAX_BYTES} bytes: make them smaller"
        ));
    }
    for (at, reference) in settings.values_from.iter().enumerate() {
        object_name(&format!("spec.valuesFrom[{at}].name"), &reference.name)?;
    }
    if let Some(decryption) = &settings.decryption {
        if settings.helm.disable_wait {
            return Err("spec.helm.disableWait would let a Secret pass that Flux cannot decrypt: remove it, or move the \
                        encrypted Secrets to a Release of their own"
                .to_owned());
        }
        decryption
            .secret_ref
            .iter()
            .try_for_each(|it| object_name("spec.decryption.secretRef.name", &it.name))?;
    }
    check_helm(&settings.helm, target_namespace).map_err(|fault| format!("spec.helm.{fault}"))
}

fn check_helm(helm: &HelmSettings, target_namespace: &str) -> Result<(), String> {
    let names = Workload::new("", "", "", helm);
    if names.release_name == BOOTSTRAP && names.storage() == Workload::default().storage() {
        return Err(format!("releaseName {BOOTSTRAP:?} is that of the bootstrap chart: choose another one"));
    }
    if let Some(timeout) = &helm.timeout
        && duration::parse(timeout).is_none_or(|it| !it.is_positive() || it > MAX_TIMEOUT)
    {
        return Err(format!(
            "timeout {timeout:?} is not a duration above 0 and up to 24h, such as 20m or 1h30m"
        ));
    }
    if helm.disable_wait && !helm.health_check_exprs.is_empty() {
        return Err(
            "healthCheckExprs has no effect with spec.helm.disableWait: remove one of them".to_owned()
        );
    }
    if let Some(at) = helm.health_check_exprs.iter().position(|it| it.current_or_default().is_none()) {
        return Err(format!(
            "healthCheckExprs[{at}].current is missing: only an ExternalSecret of external-secrets.io has a default"
        ));
    }
    helm.service_account_name.iter().try_for_each(|name| object_name("serviceAccountName", name))?;
    let is_kind =
        |it: &str| it.starts_with(char::is_uppercase) && it.chars().all(|it| it.is_ascii_alphanumeric());
    if let Some(wrong) = helm.keep.iter().flatten().find(|it| *it != HelmSettings::ALL_KINDS && !is_kind(it))
    {
        return Err(format!("keep has {wrong:?}, which is not a kind such as Namespace, or \"*\" for all"));
    }
    for (key, value) in &helm.namespace_labels {
        if target_namespace.is_empty() {
            return Err("namespaceLabels needs spec.targetNamespace: set it".to_owned());
        }
        if !labels::is_key(key) || !labels::is_value(value) {
            return Err(format!("namespaceLabels has {key:?}: {value:?}, which is not a valid label"));
        }
    }
    for (at, rule) in helm.drift_detection.iter().flat_map(|it| &it.ignore).enumerate() {
        let field = format!("driftDetection.ignore[{at}]");
        if let Some(path) = rule.paths.iter().find(|path| !is_pointer(path)) {
            return Err(format!(
                "{field}.paths has {path:?}, which is not a JSON Pointer such as /spec/replicas"
            ));
        }
        check_target(&field, rule.target.as_ref())?;
    }
    for (at, patch) in helm.patches.iter().enumerate() {
        check_patch(patch).map_err(|why| format!("patches[{at}].patch {why}"))?;
        check_target(&format!("patches[{at}]"), patch.target.as_ref())?;
    }
    Ok(())
}

fn object_name(field: &str, name: &str) -> Result<(), String> {
    if is_domain_name(name) {
        Ok(())
    } else {
        Err(format!("{field} {name:?} is not a valid Kubernetes name"))
    }
}

fn is_pointer(path: &str) -> bool {
    path.is_empty() || path.starts_with('/')
}

fn check_target(field: &str, target: Option<&ObjectSelector>) -> Result<(), String> {
    let Some(ObjectSelector { group, version, kind, name, namespace, label_selector, annotation_selector }) =
        target
    else {
        return Ok(());
    };
    let patterns =
        [("group", group), ("version", version), ("kind", kind), ("name", name), ("namespace", namespace)];
    for (key, pattern) in patterns {
        if let Some(pattern) = pattern.as_ref().filter(|pattern| regex::Regex::new(pattern).is_err()) {
            return Err(format!("{field}.target.{key} {pattern:?} is not a regular expression"));
        }
    }
    for (key, text) in [("labelSelector", label_selector), ("annotationSelector", annotation_selector)] {
        selector::parse(text.as_deref().unwrap_or_default())
            .map_err(|why| format!("{field}.target.{key}: {why}"))?;
    }
    Ok(())
}

/// Checks a patch as kustomize reads it. The error does not quote the patch.
fn check_patch(HelmPatch { patch, target }: &HelmPatch) -> Result<(), String> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(patch).map_err(|error| {
        let line = error.location().map(|at| format!(" in line {}", at.line())).unwrap_or_default();
        format!("is not valid YAML{line}")
    })?;
    let is_object = |it: &Value| it["kind"].is_string() && it["metadata"]["name"].is_string();
    match (&documents[..], target) {
        ([Value::Array(_)], None) => Err("is a JSON patch, which needs a target".to_owned()),
        ([Value::Array(operations)], Some(_)) => match operations.iter().position(|it| !is_operation(it)) {
            Some(at) => Err(format!("has a wrong operation at [{at}]: check its op, path, from and value")),
            None => Ok(()),
        },
        ([_, _, ..], Some(_)) => Err("has several documents, so it cannot have a target".to_owned()),
        ([_, ..], _) if documents.iter().all(is_object) => Ok(()),
        _ => Err("is neither a list of operations nor an object with kind and metadata.name".to_owned()),
    }
}

fn is_operation(operation: &Value) -> bool {
    let has_pointer = |key| operation[key].as_str().is_some_and(is_pointer);
    has_pointer("path")
        && match operation["op"].as_str().unwrap_or_default() {
            "add" | "replace" | "test" => operation.get("value").is_some(),
            "move" | "copy" => has_pointer("from"),
            other => other == "remove",
        }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn decryption_needs_a_valid_name_and_the_wait_of_helm() {
        for (decryption, helm, expected) in [
            (json!({ "secretRef": { "name": "sops-keys" } }), json!({}), ""),
            (json!({}), json!({}), ""),
            (json!({ "secretRef": { "name": "A b" } }), json!({}), "spec.decryption.secretRef.name"),
            (json!({}), json!({ "disableWait": true }), "spec.helm.disableWait"),
        ] {
            let settings = serde_json::from_value(json!({ "decryption": decryption, "helm": helm })).unwrap();
            let fault = check(&settings, "web").err().unwrap_or_default();
            assert_eq!(fault.split(' ').next(), Some(expected));
        }
    }

    #[test]
    fn a_wrong_setting_is_named() {
        let patch =
            |text: &str| json!({ "patches": [{ "patch": text, "target": { "kind": "Deployment" } }] });
        let bare = |text: &str| json!({ "patches": [{ "patch": text }] });
        let ignore = |rule| json!({ "driftDetection": { "ignore": [rule] } });
        let rule =
            |group: &str, kind: &str| json!({ "healthCheckExprs": [{ "apiVersion": group, "kind": kind }] });
        let object = "kind: Deployment\nmetadata: {name: web}\n";
        for (helm, said) in [
            (json!({ "timeout": "1h30m", "namespaceLabels": { "a.io/b": "" } }), None),
            (json!({ "timeout": "1.5h" }), None),
            (json!({ "keep": ["*", "Namespace"] }), None),
            (json!({ "keep": ["Config*"] }), Some("keep has \"Config*\"")),
            (json!({ "keep": ["all"] }), Some("keep has \"all\"")),
            (rule("external-secrets.io/v1beta1", "ExternalSecret"), None),
            (rule("external-secrets.io", "ExternalSecret"), Some("healthCheckExprs[0].current is missing")),
            (rule("cert-manager.io/v1", "Certificate"), Some("healthCheckExprs[0].current is missing")),
            (json!({ "timeout": "0s" }), Some("timeout \"0s\" is not")),
            (json!({ "timeout": "99999999999h" }), Some("timeout")),
            (json!({ "releaseName": "bootstrap" }), Some("releaseName")),
            (json!({ "releaseName": "bootstrap", "storageNamespace": "web" }), None),
            (json!({ "serviceAccountName": "A b" }), Some("serviceAccountName")),
            (json!({ "namespaceLabels": { "a": "b c" } }), Some("namespaceLabels has \"a\"")),
            (ignore(json!({ "paths": ["", "/spec"], "target": { "name": "web-.*" } })), None),
            (ignore(json!({ "paths": ["spec.replicas"] })), Some("driftDetection.ignore[0].paths")),
            (
                ignore(json!({ "paths": [""], "target": { "name": "*-web" } })),
                Some("driftDetection.ignore[0].target.name"),
            ),
            (
                ignore(json!({ "paths": [""], "target": { "labelSelector": "a: b" } })),
                Some("driftDetection.ignore[0].target.labelSelector"),
            ),
            (patch("- {op: add, path: /a, value: null}\r\n- {op: remove, path: /b}"), None),
            (patch(&format!("---\n{object}")), None),
            (bare(&format!("{object}---\n{object}")), None),
            (patch(&format!("{object}---\n{object}")), Some("patches[0].patch has several")),
            (patch("a: [b"), Some("patches[0].patch is not valid YAML in line 1")),
            (patch("[{op: put, path: /a}]"), Some("patches[0].patch has a wrong operation at [0]")),
            (patch("[{op: add, path: a, value: 1}]"), Some("patches[0].patch has a wrong")),
            (patch("spec: {replicas: 1}"), Some("patches[0].patch is neither")),
            (patch("# nothing"), Some("patches[0].patch is neither")),
            (bare("[{op: remove, path: /a}]"), Some("patches[0].patch is a JSON patch")),
            (bare(&"#".repeat(MAX_BYTES)), Some("and spec.valuesFrom have more than")),
        ] {
            let settings = serde_json::from_value(json!({ "helm": helm })).unwrap();
            match (check(&settings, "web"), said) {
                (Err(fault), Some(said)) => assert!(fault["spec.helm.".len()..].starts_with(said), "{fault}"),
                (found, said) => assert_eq!(found.err().as_deref(), said),
            }
        }
        let labelled =
            serde_json::from_value(json!({ "helm": { "namespaceLabels": { "a": "b" } } })).unwrap();
        assert!(check(&labelled, "").unwrap_err().contains("needs spec.targetNamespace"));
    }
}
