//! The objects with which a cluster verifies its bootstrap charts.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::Client;
use serde_json::{Map, Value, json};
use solar_api::conditions::ready;
use solar_api::names::TRUSTED_KEYS_ANNOTATION;
use solar_api::{Registry, Target};
use solar_cluster::outdated_crd;
use solar_core::reporting::condition;
use solar_core::target_report::trust;

/// The name of the Secret with the certificates.
pub(super) const SECRET: &str = "bootstrap-trust";

/// Returns the field `verify` of the OCIRepository, as YAML.
pub(super) fn verify_field() -> String {
    format!("  verify:\n    provider: notation\n    secretRef:\n      name: {SECRET}\n")
}

/// Returns the field `annotations` of the OCIRepository, as YAML. It lets reports name the trusted keys without access to
/// Secrets.
pub(super) fn annotations_field(target: &Target) -> String {
    format!("  annotations:\n    {TRUSTED_KEYS_ANNOTATION}: \"{}\"\n", keys(target))
}

/// Returns the value of that annotation.
pub(super) fn keys(target: &Target) -> String {
    let keys: Vec<_> =
        target.status.iter().flat_map(|status| trust::fingerprints(&status.certificates)).collect();
    keys.join(" ")
}

/// Checks that a Registry without `signingSecretRef` does not merely seem so, because an outdated CRD hides the field.
///
/// # Errors
/// Fails if `target` has certificates, even if the CRD seems current: the user may not be allowed to read it. If signing
/// was really turned off, the controller removes them. Without certificates, an outdated CRD is only a warning.
pub(super) async fn check_not_hidden(client: &Client, target: &Target) -> Result<(), String> {
    let has_certificates = target.status.as_ref().is_some_and(|status| !status.certificates.is_empty());
    let consequence = "the objects for the cluster turn the verification of signatures off";
    match outdated_crd::<Registry>(client).await {
        Some(outdated) if has_certificates => return Err(format!("{outdated}. Until then, {consequence}")),
        Some(outdated) => solar_terminal::warn(&format!("warning: {outdated}. Until then, {consequence}")),
        None if has_certificates => {
            return Err(format!(
                "Target {} has status.certificates, but its Registry shows no spec.signingSecretRef, so \
                 {consequence}. If an outdated CRD hides the field, apply the CRDs of this version. If signing was \
                 turned off, try again when the controller has removed the certificates, for which the Target's \
                 condition RegistryResolved must be True",
                target.metadata.name.as_deref().unwrap_or_default()
            ));
        }
        None => {}
    }
    Ok(())
}

/// Returns the Secret with the certificates of `target` and the trust policy. It has `data` and not `stringData`, so that
/// applying it removes old certificates.
///
/// # Errors
/// Says why the Target has no certificates.
pub(super) fn secret(target: &Target, flux_namespace: &str) -> Result<Value, String> {
    let status = target.status.clone().unwrap_or_default();
    if status.certificates.is_empty() {
        let unready = condition::find(&status.conditions, ready::TYPE).filter(|ready| ready.status != "True");
        let why = unready.map(|ready| format!(" Its state: {}", ready.message)).unwrap_or_default();
        return Err(solar_explain::escape::line(&format!(
            "Target {} has no status.certificates yet, although its Registry signs charts. \
             Try again in a moment, or check the Secret in the Registry's spec.signingSecretRef.{why}",
            target.metadata.name.as_deref().unwrap_or_default()
        )));
    }
    let policy = ("trustpolicy.json".to_owned(), solar_render::TRUST_POLICY.to_owned());
    let files = status.certificates.into_iter().chain([policy]);
    let data: Map<_, _> = files.map(|(name, text)| (name, STANDARD.encode(text).into())).collect();
    Ok(json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": SECRET, "namespace": flux_namespace },
        "data": data,
    }))
}
