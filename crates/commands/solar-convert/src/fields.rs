//! The decision for each field of the objects that are read. A field without one sets its application aside.

use serde_json::Value;

use self::Decision::{Converted, Harmless, Noted, SetAside};
use crate::application::Application;
use crate::json::is_set;

/// What a field means for the Release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The translation reads it. It may still set the application aside for some values.
    Converted,
    /// It changes no object, and a Release has its own way.
    Harmless,
    /// The application moves, and the report says what is different.
    Noted(&'static str),
    /// The application does not move. The text says what to do.
    SetAside(&'static str),
}

/// Decisions, each with the paths of its fields below `spec`. A path covers all below it, and has no indexes.
pub type Table = &'static [(Decision, &'static str)];

const REMOTE: Decision =
    SetAside("It installs on another cluster. Connect that cluster, and select its Target");
const SUSPENDED: Decision = SetAside("What runs may be older than the spec. Resume it first");
const VERIFIED: Decision = SetAside("Nothing checks this signature here. Check it in your pipeline");
const READY: Decision = Noted("A dependency counts as ready when its Release is installed");
const REPLACES: Decision = Noted("A change of an immutable field fails, because nothing replaces the object");

/// The fields of a HelmRelease, from `v2beta1` on.
pub const HELM_RELEASE: Table = &[
    (
        Converted,
        "chart.spec.chart chart.spec.version chart.spec.sourceRef chart.spec.valuesFiles chart.spec.valuesFile \
         chart.spec.ignoreMissingValuesFiles chart.spec.reconcileStrategy chartRef releaseName targetNamespace \
         storageNamespace serviceAccountName timeout values commonMetadata.labels commonMetadata.annotations \
         dependsOn.name dependsOn.namespace driftDetection.mode driftDetection.ignore healthCheckExprs \
         install.crds install.skipCRDs install.disableWait install.timeout install.serverSideApply upgrade.crds \
         upgrade.disableWait upgrade.timeout upgrade.serverSideApply test.enable test.timeout waitStrategy.name \
         install.disableSchemaValidation upgrade.disableSchemaValidation \
         postRenderStrategy postRenderers.kustomize.patches postRenderers.kustomize.patchesStrategicMerge \
         postRenderers.kustomize.patchesJson6902",
    ),
    (
        Harmless,
        "interval maxHistory persistentClient chart.metadata chart.spec.interval install.createNamespace \
         install.replace install.remediation install.strategy install.disableTakeOwnership upgrade.cleanupOnFail \
         upgrade.disableTakeOwnership upgrade.chartNameChangeStrategy upgrade.strategy rollback \
         uninstall.timeout uninstall.disableWait uninstall.keepHistory uninstall.deletionPropagation",
    ),
    (
        Noted("A failed upgrade is retried, and not rolled back. See `rollout.undoAfter`"),
        "upgrade.remediation",
    ),
    (Noted("Helm waits for Jobs"), "install.disableWaitForJobs upgrade.disableWaitForJobs"),
    (
        Noted("Helm validates the objects"),
        "install.disableOpenAPIValidation upgrade.disableOpenAPIValidation",
    ),
    (Noted("The hooks of the chart run when it is uninstalled"), "uninstall.disableHooks"),
    (
        Noted("The tests of the chart do not run, because a failed one would count"),
        "test.ignoreFailures test.filters",
    ),
    (REPLACES, "upgrade.force"),
    (READY, "dependsOn.readyExpr"),
    (
        SetAside("The hooks of the chart would run. Turn them off in its values"),
        "install.disableHooks upgrade.disableHooks",
    ),
    (
        SetAside("Values of earlier upgrades would be lost. Copy them from `helm get values`"),
        "upgrade.preserveValues",
    ),
    (SetAside("Set the images in the values, or in `helm.patches`"), "postRenderers.kustomize.images"),
    (
        SetAside(
            "A Release reads these from the namespace of Flux, and they win over its `values`. Create them there, and \
             remove from them what `values` sets",
        ),
        "valuesFrom",
    ),
    (VERIFIED, "chart.spec.verify"),
    (REMOTE, "kubeConfig"),
    (SUSPENDED, "suspend"),
];

/// The fields of a Kustomization, from `v1beta1` on.
pub const KUSTOMIZATION: Table = &[
    (
        Converted,
        "path sourceRef targetNamespace namePrefix nameSuffix components ignoreMissingComponents images patches \
         patchesStrategicMerge patchesJson6902 buildMetadata commonMetadata.labels commonMetadata.annotations \
         postBuild.substitute postBuild.substituteStrategy decryption.provider decryption.secretRef prune ignore \
         serviceAccountName dependsOn.name dependsOn.namespace healthCheckExprs healthChecks wait timeout interval",
    ),
    (Harmless, "retryInterval deletionPolicy validation"),
    (REPLACES, "force"),
    (READY, "dependsOn.readyExpr"),
    (
        SetAside(
            "Its variables are on the cluster. Put them below `values.variables`, or name each in `valuesFrom`",
        ),
        "postBuild.substituteFrom",
    ),
    (SetAside("Give kustomize-controller itself the right to use the key"), "decryption.serviceAccountName"),
    (REMOTE, "kubeConfig"),
    (SUSPENDED, "suspend"),
];

/// The fields of an Application. Those of `sources` are listed under `source`.
pub const APPLICATION: Table = &[
    (
        Converted,
        "destination.name destination.server destination.namespace source.repoURL source.targetRevision source.path \
         source.chart source.ref source.directory.recurse source.helm.releaseName source.helm.namespace \
         source.helm.values source.helm.valuesObject source.helm.valueFiles source.helm.ignoreMissingValueFiles \
         source.helm.parameters source.helm.skipCrds source.kustomize.namePrefix source.kustomize.nameSuffix \
         source.kustomize.namespace source.kustomize.images source.kustomize.replicas source.kustomize.components \
         source.kustomize.ignoreMissingComponents source.kustomize.patches source.kustomize.commonLabels \
         source.kustomize.labelWithoutSelector source.kustomize.labelIncludeTemplates \
         source.kustomize.commonAnnotations ignoreDifferences.group ignoreDifferences.kind ignoreDifferences.name \
         ignoreDifferences.namespace ignoreDifferences.jsonPointers syncPolicy.automated.enabled \
         syncPolicy.automated.prune syncPolicy.automated.selfHeal syncPolicy.syncOptions \
         syncPolicy.managedNamespaceMetadata.labels source.helm.skipSchemaValidation",
    ),
    (
        Harmless,
        "project info revisionHistoryLimit source.name source.helm.version source.helm.skipTests \
         source.helm.passCredentials source.kustomize.forceCommonLabels source.kustomize.forceCommonAnnotations \
         source.kustomize.apiVersions source.kustomize.kubeVersion syncPolicy.retry syncPolicy.automated.allowEmpty",
    ),
    (Noted("`build` runs the kustomize on its PATH"), "source.kustomize.version"),
    (
        Noted("The namespace keeps these, but a new one does not get them"),
        "syncPolicy.managedNamespaceMetadata.annotations",
    ),
    (
        SetAside("Write these fields as JSON Pointers in `helm.driftDetection.ignore`"),
        "ignoreDifferences.jqPathExpressions ignoreDifferences.managedFieldsManagers",
    ),
    (
        SetAside("Nothing runs plugins or Jsonnet here. Commit their output, and name its folder"),
        "source.plugin source.directory.jsonnet",
    ),
    (
        SetAside("List the files in a kustomization"),
        "source.directory.include source.directory.exclude source.directory.disableExtensionFilter",
    ),
    (
        SetAside("Helm sees the real cluster here. Check what the chart makes of that"),
        "source.helm.apiVersions source.helm.kubeVersion",
    ),
    (SetAside("Put the content of these files into `values`"), "source.helm.fileParameters"),
    (SetAside("Write the annotations without variables"), "source.kustomize.commonAnnotationsEnvsubst"),
    (SetAside("Name the folder that has the manifests"), "sourceHydrator source.tagPrefix"),
];

/// The fields of the sources of Flux.
pub const SOURCES: Table = &[
    (
        Converted,
        "url ref.branch ref.tag ref.semver ref.name ref.commit ref.digest type insecure secretRef certSecretRef \
         proxySecretRef serviceAccountName provider ignore bucketName endpoint chart version sourceRef valuesFiles \
         valuesFile ignoreMissingValuesFiles reconcileStrategy",
    ),
    (
        Harmless,
        "interval timeout accessFrom passCredentials layerSelector gitImplementation recurseSubmodules sparseCheckout \
         region prefix sts",
    ),
    (SetAside("Name one version in `chart.version`"), "ref.semverFilter"),
    (SetAside("Add the other repositories to the checkout as submodules"), "include"),
    (VERIFIED, "verify"),
    (SUSPENDED, "suspend"),
];

/// Returns the decision that covers the field at `path`.
pub fn decision(table: Table, path: &str) -> Option<Decision> {
    let path = path.strip_prefix("sources.").map_or_else(|| path.to_owned(), |it| format!("source.{it}"));
    let covers =
        |field: &str| path.strip_prefix(field).is_some_and(|it| it.is_empty() || it.starts_with('.'));
    table.iter().find(|(_, fields)| fields.split(' ').any(covers)).map(|it| it.0)
}

/// Names each field of `spec` that is neither converted nor harmless. `owner` is empty for the application's own spec.
pub(crate) fn check(application: &mut Application<'_>, table: Table, spec: &Value, owner: &str) {
    check_below(application, table, spec, "", owner);
}

fn check_below(application: &mut Application<'_>, table: Table, value: &Value, above: &str, owner: &str) {
    for (key, value) in value.as_object().into_iter().flatten() {
        let path = format!("{above}{key}");
        match (decision(table, &path), value) {
            (Some(Noted(what)), _) if is_set(value) => {
                application.note(format!("{owner}spec.{path}: {what}"));
            }
            // An empty `plugin` asks Argo CD to find one.
            (Some(SetAside(why)), _) if is_set(value) || key == "plugin" && value.is_object() => {
                application.set_aside(format!("{owner}spec.{path}: {why}"));
            }
            (Some(_), _) | (None, Value::Null) => {}
            (None, Value::Object(_)) => check_below(application, table, value, &format!("{path}."), owner),
            (None, Value::Array(all)) if all.iter().all(Value::is_object) => {
                for item in all {
                    check_below(application, table, item, &format!("{path}."), owner);
                }
            }
            (None, _) => {
                application.set_aside(format!("{owner}spec.{path} is unknown. Find out whether it matters"));
            }
        }
    }
}
