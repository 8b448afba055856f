{{- $api := "source.toolkit.fluxcd.io/v1" }}
{{- $use := required "Set the value `use` to the name of the pull Secret" .Values.use }}
{{- /* It is empty for `plan`, which has no cluster. */}}
{{- $bootstrap := lookup $api "OCIRepository" .Release.Namespace "bootstrap" | dig "spec" dict }}

{{- /* An agent without this probe is too old, and would report the switch as an edit on the cluster. */}}
{{- range lookup "apps/v1" "Deployment" .Release.Namespace "solar-agent" | dig "spec" "template" "spec" "containers" list }}
{{- if and (eq .name "agent") (not .readinessProbe) }}
{{- fail "Nothing was switched, because the agent of this cluster is too old. Upgrade it first" }}
{{- end }}
{{- end }}

{{- /* With a Secret that does not work, the cluster could not fetch the correction either. */}}
{{- if and $bootstrap (ne (dig "secretRef" "name" "" $bootstrap) $use) }}
{{- $check := lookup $api "OCIRepository" .Release.Namespace (printf "check-%s" $use) }}
{{- $hasPassed := false }}
{{- range dig "status" "conditions" list $check }}
{{- if and (eq .type "Ready") (eq .status "True") (eq (int64 .observedGeneration) (int64 $check.metadata.generation)) }}
{{- $hasPassed = eq $check.spec.url $bootstrap.url }}
{{- end }}
{{- end }}
{{- if not $hasPassed }}
{{- fail (printf "Nothing was switched, because no pull with the Secret %s has succeeded on this cluster. Roll it out in the value `check` first" $use) }}
{{- end }}
{{- end }}

{{- range .Values.check }}
---
apiVersion: {{ $api }}
kind: OCIRepository
metadata:
  name: {{ printf "check-%s" . | quote }}
spec:
  interval: 10m
  url: {{ $bootstrap.url | default "oci://from-the-cluster" | quote }}
  {{- range $field, $value := pick $bootstrap "insecure" "certSecretRef" "proxySecretRef" "layerSelector" }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  ref: {semver: ">=0.0.1"}
  secretRef: {name: {{ quote . }}}
{{- end }}
---
# The other fields stay as they are, such as a pinned version or the keys for signatures.
apiVersion: {{ $api }}
kind: OCIRepository
metadata:
  name: bootstrap
  annotations:
    helm.sh/resource-policy: keep
spec:
  secretRef: {name: {{ quote $use }}}
