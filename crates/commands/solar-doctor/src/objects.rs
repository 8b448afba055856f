//! Examines Releases, ReferenceGrants and Registries for the checks that need nothing else.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::json;
use solar_core::naming::identity::FLUX_NAMESPACE;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::{counted, listed};
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_explain::advice::{Advice, DOCS};
use solar_explain::escape::word;
use solar_explain::triage::missing_canaries;

/// The most objects that a text names for one check.
const NAMED: usize = 5;

/// What a check has found.
#[derive(Debug, Serialize)]
pub struct DoctorFinding {
    /// What is wrong.
    pub message: String,
    /// The objects that it concerns. The command of the advice is for the first.
    pub objects: Vec<String>,
    /// How to correct it.
    pub advice: Advice,
}

impl DoctorFinding {
    /// Returns a finding that concerns no single object.
    pub(crate) fn general(message: &str, advice: Advice) -> Self {
        Self { message: message.to_owned(), objects: Vec::new(), advice }
    }

    /// Returns the first of its objects, and how many more there are.
    pub fn named(&self) -> String {
        listed(&self.objects, NAMED)
    }
}

/// A remedy that needs a decision, so that its command shows the manual.
pub fn manual(fix: &str, page: &str) -> Advice {
    Advice::new(fix, format!("{DOCS}{page}"), page)
}

/// Returns a finding if there are `objects`. `message` follows their number, and `advice` gets the first one.
pub fn about<'a>(
    objects: impl IntoIterator<Item = &'a ObjectName>,
    noun: &str,
    message: &str,
    advice: impl FnOnce(&ObjectName) -> Advice,
) -> Option<DoctorFinding> {
    let objects: Vec<_> = objects.into_iter().collect();
    Some(DoctorFinding {
        advice: advice(objects.first()?),
        message: format!("{} {message}", counted(objects.len(), noun)),
        objects: objects.iter().map(ToString::to_string).collect(),
    })
}

/// Selects the objects to check, by kind and name.
pub type Scope<'a> = &'a dyn Fn(&str, &ObjectName) -> bool;

/// Reports the Releases in `without`, which lack `spec.defaults`.
pub fn defaults(cache: &Cache, without: &[ObjectName], scope: Scope<'_>) -> Option<DoctorFinding> {
    let releases = without.iter().filter(|it| scope("Release", it));
    let message = "without `defaults: Safe`, so a wrong label can uninstall the workload everywhere";
    about(releases, "Release", message, |first| {
        let namespace = cache.releases.get(first).map(|it| &*it.content.target_namespace);
        // `defaults` needs this field. Without it, the workload runs in the namespace of Flux.
        let namespace = namespace.filter(|it| !it.is_empty()).unwrap_or(FLUX_NAMESPACE);
        let patch =
            word(&json!({ "spec": { "defaults": "Safe", "targetNamespace": namespace } }).to_string());
        let command = format!(
            "kubectl patch release {} -n {} --type merge -p {patch}",
            word(&first.name),
            word(&first.namespace)
        );
        Advice::new(
            "Set spec.defaults to Safe in each, which is a Helm upgrade. For the first one:",
            command,
            "keep-mistakes-small#safe-defaults",
        )
    })
}

/// Finds Releases with several Targets and no stages.
pub fn stages(cache: &Cache, scope: Scope<'_>) -> Option<DoctorFinding> {
    let releases = cache.releases.iter().filter(|release| {
        let (name, has_stages) =
            (&release.meta.name, release.rollout.as_ref().is_some_and(|it| !it.lacks_stages()));
        // A single Target cannot be its own canary.
        !has_stages
            && cache.release_bindings.count(&IndexKey::Release(name.clone())) > 1
            && scope("Release", name)
    });
    let message = "without stages, so a bad change reaches all Targets at once";
    about(releases.map(|it| &it.meta.name), "Release", message, |_| {
        manual(
            "Set spec.rollout.stages, for example to [{name: canary, targetSelector: {matchLabels: {ring: canary}}}].",
            "rollouts",
        )
    })
}

/// Finds Releases with several Targets that are all in one stage. Earlier stages without a Target protect nothing,
/// unless they have `minTargets: 0`.
pub fn canaries(cache: &Cache) -> Option<DoctorFinding> {
    let releases = cache.releases.iter().filter(|release| {
        let Some(Ok(stages)) = release.rollout.as_ref().map(|it| &it.stages) else { return false };
        let bindings = cache.release_bindings.by(&IndexKey::Release(release.meta.name.clone()));
        let names: BTreeSet<_> = bindings.map(|it| &it.target).collect();
        let targets = names.iter().filter_map(|name| cache.targets.get(name));
        let positions: Vec<_> = targets.map(|it| stages.of(&it.labels)).collect();
        positions.len() > 1
            && positions.iter().all(|it| *it == positions[0])
            && !stages.replaces_canary(positions[0])
    });
    let message = "with all Targets in one stage, so no canary tries a change first";
    about(releases.map(|it| &it.meta.name), "Release", message, |_| {
        manual(
            "Give the first stage a targetSelector that selects some of the Release's Targets, but not all.",
            "rollouts",
        )
    })
}

/// Finds Releases whose first stage selects no Target of the fleet.
pub fn missing_canary(cache: &Cache) -> Option<DoctorFinding> {
    let (stage, releases) = missing_canaries(cache).pop_first()?;
    let message =
        format!("whose stage {stage} selects no Target of the fleet, so no canary tries a change first");
    about(releases, "Release", &message, |_| {
        manual("Give a Target the labels that the stage selects, or remove the stage.", "rollouts")
    })
}

/// Finds ReferenceGrants that let a team bind to Targets without limits.
pub fn limits(cache: &Cache, scope: Scope<'_>) -> Option<DoctorFinding> {
    let grants = cache.grants.iter().filter(|grant| {
        grant.limits.is_none()
            && grant.from.iter().any(|from| grant.allows("ReleaseBinding", &from.namespace, "Target"))
            && scope("ReferenceGrant", &grant.meta.name)
    });
    let message = "without limits, so a team can change anything on the clusters";
    about(grants.map(|it| &it.meta.name), "ReferenceGrant", message, |_| {
        manual(
            "Set spec.limits, for example to {namespaces: [bakery], serviceAccountName: bakery, valuesFromPrefix: bakery-}.",
            "teams",
        )
    })
}

/// Finds render registries without a signing key.
pub fn signing(cache: &Cache, scope: Scope<'_>) -> Option<DoctorFinding> {
    let unsigned = cache.registries.iter().filter(|registry| {
        let name = &registry.meta.name;
        registry.signing.is_none()
            && scope("Registry", name)
            && cache.targets.iter().any(|it| it.registry == *name)
    });
    let message = "without a signing key, so any account with push access can install anything";
    about(unsigned.map(|it| &it.meta.name), "Registry object", message, |_| {
        manual(
            "Create a signing key, and name its Secret in spec.signingSecretRef of the Registry.",
            "signing",
        )
    })
}

/// Finds Registries with both a cloud provider and a pull Secret.
pub fn providers(cache: &Cache, scope: Scope<'_>) -> Option<DoctorFinding> {
    let both = cache.registries.iter().filter(|registry| {
        let pull = registry.pull.as_ref().filter(|it| it.secret.is_some());
        pull.and_then(|it| it.options.as_ref()?.provider.as_ref()).is_some()
            && scope("Registry", &registry.meta.name)
    });
    let message = "with both targetProvider and targetPullSecretName, so Flux ignores the provider";
    about(both.map(|it| &it.meta.name), "Registry object", message, |_| {
        manual(
            "Remove spec.targetProvider to keep pulling with the Secret. To use the identity of the clusters instead, remove spec.targetPullSecretName, and connect them again.",
            "registries#pull-settings",
        )
    })
}
