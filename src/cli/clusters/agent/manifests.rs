//! The objects that run the agent on its cluster.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use solar_core::naming::object::ObjectName;

use super::HEALTH_VARIABLE;
use super::options::AgentOptions;
use crate::agent::token::{KUBECONFIG_KEY, NAME};
use crate::cli::clusters::yaml::quoted;

/// The rules that `--read-only` leaves out.
const PATCH_RULES: &str = "  # Asks Flux to fetch a new version at once. This also allows changing the address; --read-only leaves it out.
  - apiGroups: [source.toolkit.fluxcd.io]
    resources: [ocirepositories]
    resourceNames: [bootstrap]
    verbs: [patch]
  # Asks Flux to create a deleted namespace again, or to repeat an installation. This also allows changing a workload; --read-only leaves it out.
  - apiGroups: [helm.toolkit.fluxcd.io]
    resources: [helmreleases]
    verbs: [patch]
";
const READ_ONLY_FLAG: &str = "            - \"--read-only\"\n";

/// The start of the chart's template.
const LOOKUPS: &str = r#"{{- /*
The chart does not mention what `connect` has set for one cluster, so Helm leaves that alone: the Secret with the token, the
tolerations, the node selector and the roles of --agent-may-read. It must mention --read-only, the image and the resources, so it
reads these from the cluster.
*/ -}}
{{- $running := lookup "apps/v1" "Deployment" .Release.Namespace "solar-agent" }}
{{- if and (not $running) (lookup "v1" "Namespace" "" .Release.Namespace) }}
{{- fail (printf "The cluster has no agent in the namespace %s. Run `solar-controller connect`, or leave this Target out of the Release" .Release.Namespace) }}
{{- end }}
{{- $readOnly := .Values.readOnly }}
{{- $image := .Values.image }}
{{- $resources := dict }}
{{- $lastImage := dig "metadata" "annotations" "solar.opendefense.cloud/chart-image" "" $running }}
{{- $replaced := dig "metadata" "annotations" "solar.opendefense.cloud/own-resources" "" $running }}
{{- range dig "spec" "template" "spec" "containers" list $running }}
{{- $readOnly = or $readOnly (has "--read-only" (.args | default list)) }}
{{- if eq .name "agent" }}
{{- $resources = ternary .resources (fromJson $replaced) (empty $replaced) }}
{{- /* An image from a place that this chart has not named is from a mirror, so only its tag and its digest change. */}}
{{- if and $.Values.keepMirror (not (has (dir .image) (list "." (dir $image) (dir $lastImage)))) }}
{{- $image = print (regexReplaceAll "[:@][^/]*$" .image "") (regexFind "[:@][^/]*$" $image) }}
{{- end }}
{{- end }}
{{- end }}
"#;
/// These annotations let the next upgrade recognize a cluster's mirror, and restore the cluster's own resources.
const ANNOTATIONS: &str = "
  annotations:
    solar.opendefense.cloud/chart-image: {{ .Values.image | quote }}
    {{- if .Values.resources }}
    solar.opendefense.cloud/own-resources: {{ $resources | default dict | toJson | quote }}
    {{- end }}";
/// The resources of a new agent.
const RESOURCES: &str = "{requests: {cpu: 10m, memory: 24Mi}, limits: {memory: 128Mi}}";
/// The field `imagePullSecrets` of the chart's template, which is printed even if the list is empty. If the field left the chart,
/// Helm would delete the whole list, including the entry that `connect` has added.
const PULL_SECRETS: &str = "      imagePullSecrets: {{ .Values.imagePullSecrets | default list | toJson }}\n";

/// What differs between the objects for one cluster and the chart for all.
struct Parts<'a> {
    target: &'a str,
    namespace: &'a str,
    /// This and the following fields are YAML.
    image: &'a str,
    resources: &'a str,
    more_metadata: &'a str,
    pull_policy: &'a str,
    patch_rules: &'a str,
    more_flags: &'a str,
    pod_fields: &'a str,
    readers: &'a str,
}

/// The agent of one cluster.
pub(in crate::cli) struct Agent<'a> {
    pub namespace: &'a str,
    /// By default a local image, which is never pulled.
    pub image: Option<&'a str>,
    pub read_only: bool,
    pub options: &'a AgentOptions,
}

/// Returns the account, the roles and the Deployment of the agent as YAML.
pub(in crate::cli) fn agent_manifests(target: &ObjectName, agent: &Agent<'_>) -> String {
    let local = concat!("solar-controller:", env!("CARGO_PKG_VERSION"));
    let (image, pull_policy) = agent.image.map_or((local, "Never"), |image| (image, "IfNotPresent"));
    let (patch_rules, more_flags) = if agent.read_only { ("", READ_ONLY_FLAG) } else { (PATCH_RULES, "") };
    objects(&Parts {
        target: &target.to_string(),
        namespace: agent.namespace,
        image: &quoted(image),
        resources: RESOURCES,
        more_metadata: "",
        pull_policy,
        patch_rules,
        more_flags,
        pod_fields: &placement(agent.options),
        readers: &readers(agent),
    })
}

/// Returns the same objects as a template for Helm.
pub(super) fn chart_template() -> String {
    let when = |condition: &str, lines: &str| ["{{- if ", condition, " }}\n", lines, "{{- end }}\n"].concat();
    let objects = objects(&Parts {
        target: "{{ .Values.target }}",
        namespace: "{{ .Release.Namespace }}",
        image: "{{ $image | quote }}",
        resources: &[
            "{{ with .Values.resources | default $resources }}{{ toJson . }}{{ else }}",
            RESOURCES,
            "{{ end }}",
        ]
        .concat(),
        more_metadata: ANNOTATIONS,
        pull_policy: "IfNotPresent",
        patch_rules: &when("not $readOnly", PATCH_RULES),
        more_flags: &when("$readOnly", READ_ONLY_FLAG),
        pod_fields: PULL_SECRETS,
        readers: "",
    });
    [LOOKUPS, &objects].concat()
}

/// Returns whether the chart has `object`, which is one of the objects for a cluster with Flux in `namespace`.
pub(in crate::cli) fn is_in_chart(object: &Value, namespace: &str) -> bool {
    let name = &object["metadata"]["name"];
    name == NAME || *name == format!("{NAME}-{namespace}")
}

fn objects(parts: &Parts<'_>) -> String {
    let Parts { target, patch_rules, readers, .. } = parts;
    let namespace = quoted(parts.namespace);
    let cluster_role = quoted(&format!("{NAME}-{}", parts.namespace));
    let metadata = format!("metadata:\n  name: {NAME}\n  namespace: {namespace}");
    let (binding, deployment) =
        (cluster_role_binding(&cluster_role, &namespace), deployment(parts, &metadata));
    format!(
        "---
# The agent needs the Secret {NAME}, which `solar-controller agent-account {target} --secret` prints.
apiVersion: v1
kind: ServiceAccount
{metadata}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{metadata}
rules:
  - apiGroups: [helm.toolkit.fluxcd.io]
    resources: [helmreleases]
    verbs: [list, watch]
  - apiGroups: [source.toolkit.fluxcd.io]
    resources: [ocirepositories]
    verbs: [get, list, watch]
  # Shows whether Flux can decrypt the Secrets of workloads.
  - apiGroups: [kustomize.toolkit.fluxcd.io]
    resources: [kustomizations]
    verbs: [get]
  # Stores the renewed token.
  - apiGroups: [\"\"]
    resources: [secrets]
    resourceNames: [{NAME}]
    verbs: [get, patch]
{patch_rules}---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{metadata}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {NAME}
subjects:
  - kind: ServiceAccount
    name: {NAME}
    namespace: {namespace}
---
# Shows the health of workloads. Without it, the agent reports none.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {cluster_role}
rules:
  - apiGroups: [apps]
    resources: [deployments, statefulsets, daemonsets]
    verbs: [list, watch]
  # Shows why a workload is unhealthy, and how often its containers restart.
  - apiGroups: [\"\"]
    resources: [pods]
    verbs: [list, watch]
  # Shows that a Pod has lost its node, which is not the fault of its revision.
  - apiGroups: [\"\"]
    resources: [nodes]
    verbs: [list, watch]
  # Shows whether an ExternalSecret is in sync. It holds no value of a Secret.
  - apiGroups: [external-secrets.io]
    resources: [externalsecrets]
    verbs: [get]
{binding}{readers}{deployment}"
    )
}

fn deployment(parts: &Parts<'_>, metadata: &str) -> String {
    let Parts { image, resources, more_metadata, pull_policy, more_flags, pod_fields, .. } = parts;
    let flags = [
        "agent".to_owned(),
        parts.target.to_owned(),
        format!("--management-kubeconfig=/etc/{NAME}/{KUBECONFIG_KEY}"),
        format!("--flux-namespace={}", parts.namespace),
        "--log-format=json".to_owned(),
    ];
    let flags = flags.map(|flag| quoted(&flag)).join("\n            - ");
    format!(
        "---
apiVersion: apps/v1
kind: Deployment
{metadata}{more_metadata}
spec:
  replicas: 1
  # The old agent goes on reporting until the new one has reported, and has kept running.
  minReadySeconds: 10
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: {NAME}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {NAME}
    spec:
      serviceAccountName: {NAME}
{pod_fields}      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: agent
          image: {image}
          imagePullPolicy: {pull_policy}
          args:
            - {flags}
{more_flags}          env:
            - name: {HEALTH_VARIABLE}
              value: \":8081\"
          readinessProbe:
            httpGet:
              path: /readyz
              port: 8081
            periodSeconds: 5
          resources: {resources}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: management
              mountPath: /etc/{NAME}
              readOnly: true
      volumes:
        - name: management
          secret:
            secretName: {NAME}
"
    )
}

/// Returns the fields of the agent's Pod that choose its node.
fn placement(AgentOptions { tolerations, node_selector, .. }: &AgentOptions) -> String {
    let labels: BTreeMap<_, _> = node_selector.iter().cloned().collect();
    let fields = [
        (!tolerations.is_empty()).then(|| format!("      tolerations: {}\n", json!(tolerations))),
        (!labels.is_empty()).then(|| format!("      nodeSelector: {}\n", json!(labels))),
    ];
    fields.into_iter().flatten().collect()
}

/// Binds the ClusterRole `name` to the agent. Both arguments are already quoted.
fn cluster_role_binding(name: &str, namespace: &str) -> String {
    format!(
        "---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {name}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {name}
subjects:
  - kind: ServiceAccount
    name: {NAME}
    namespace: {namespace}
"
    )
}

/// Returns a role for each resource in `--agent-may-read`, so that a later run only adds to them.
fn readers(agent: &Agent<'_>) -> String {
    agent.options.may_read.iter().map(|(plural, group)| reader(plural, group, agent.namespace)).collect()
}

/// Returns the name of the ClusterRole and its binding for one resource of `--agent-may-read`.
pub(in crate::cli) fn reader_name(plural: &str, group: &str, namespace: &str) -> String {
    format!("{NAME}-{namespace}:{plural}.{group}").trim_end_matches('.').to_owned()
}

fn reader(plural: &str, group: &str, namespace: &str) -> String {
    let name = quoted(&reader_name(plural, group, namespace));
    let rule = json!({ "apiGroups": [group], "resources": [plural], "verbs": ["get"] });
    let binding = cluster_role_binding(&name, &quoted(namespace));
    format!(
        "---
# Shows the health of the objects that helm.healthCheckExprs judges.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {name}
rules:
  - {rule}
{binding}"
    )
}
