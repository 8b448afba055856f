{{/* The name of all objects. */}}
{{- define "solar-controller.fullname" -}}
{{- $name := .Release.Name -}}
{{- /* In a subchart, the name of the chart is its alias, which may contain capitals and underscores. */ -}}
{{- $chart := .Chart.Name | lower | replace "_" "-" -}}
{{- if not (contains $chart $name) }}{{ $name = printf "%s-%s" $name $chart }}{{ end -}}
{{- .Values.fullnameOverride | default $name | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{- define "solar-controller.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- .Values.serviceAccount.name | default (include "solar-controller.fullname" .) -}}
{{- else -}}
{{- required "serviceAccount.name is needed if serviceAccount.create is false" .Values.serviceAccount.name -}}
{{- end -}}
{{- end }}

{{- define "solar-controller.selectorLabels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "solar-controller.labels" -}}
{{ include "solar-controller.selectorLabels" . }}
app.kubernetes.io/part-of: solar
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 }}
{{- end }}

{{/* The metadata of an object. Call it with a list of the root context and a suffix for the name. */}}
{{- define "solar-controller.metadata" -}}
{{- $root := index . 0 -}}
name: {{ print (include "solar-controller.fullname" $root) (index . 1) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "solar-controller.labels" $root | nindent 2 }}
{{- end }}

{{/* The same without a namespace. */}}
{{- define "solar-controller.clusterMetadata" -}}
{{- $root := index . 0 -}}
name: {{ print (include "solar-controller.fullname" $root) (index . 1) | quote }}
labels:
  {{- include "solar-controller.labels" $root | nindent 2 }}
{{- end }}

{{- define "solar-controller.subjects" -}}
subjects:
  - kind: ServiceAccount
    name: {{ include "solar-controller.serviceAccount" . | quote }}
    namespace: {{ .Release.Namespace | quote }}
{{- end }}

{{/* A security context. Call it with a list of the default fields and the user's fields. A null removes a field. */}}
{{- define "solar-controller.securityContext" -}}
{{- $context := index . 0 -}}
{{- range $field, $value := index . 1 -}}
{{- if kindIs "invalid" $value }}{{ $_ := unset $context $field }}{{ else }}{{ $_ := set $context $field $value }}{{ end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end }}

{{- define "solar-controller.podSecurityContext" -}}
{{- $fields := deepCopy (.Values.podSecurityContext | default dict) -}}
{{- /* OpenShift assigns the IDs from a range for each namespace, and refuses pods that ask for others. */ -}}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- range $field := list "runAsUser" "runAsGroup" -}}
{{- if eq (get $fields $field | toString) "65532" }}{{ $_ := unset $fields $field }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $defaults := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- include "solar-controller.securityContext" (list $defaults $fields) -}}
{{- end }}

{{- define "solar-controller.containerSecurityContext" -}}
{{- $defaults := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{- include "solar-controller.securityContext" (list $defaults (.Values.securityContext | default dict)) -}}
{{- end }}

{{/* A text whose links lead to metrics.runbookBaseURL and metrics.pageURL. Call it with a list of the root context and the text. */}}
{{- define "solar-controller.withRunbooks" -}}
{{- $default := "http://127.0.0.1:8082/debug/docs" -}}
{{- $page := "http://127.0.0.1:8084" -}}
{{- $metrics := (index . 0).Values.metrics -}}
{{- index . 1 | replace $page ($metrics.pageURL | default $page | trimSuffix "/") | replace $default ($metrics.runbookBaseURL | default $default | trimSuffix "/") -}}
{{- end }}

{{/* The fields of a container that choose our image. */}}
{{- define "solar-controller.image" -}}
{{- with .Values.image -}}
image: {{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}
{{- /* A node would look for the local name in a public registry, where it is not ours. */}}
imagePullPolicy: {{ .pullPolicy | default (eq .repository "solar-controller" | ternary "Never" "IfNotPresent") }}
{{- end }}
{{- end }}

{{/* The page has another name, because the selectors of the controller would ignore an additional label. */}}
{{- define "solar-controller.ui.selectorLabels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}-ui
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The metadata of an object of the page, without a namespace. Call it with a list of the root context and a suffix. */}}
{{- define "solar-controller.ui.clusterMetadata" -}}
{{- $root := index . 0 -}}
{{- $own := include "solar-controller.ui.selectorLabels" $root | fromYaml -}}
name: {{ print (include "solar-controller.fullname" $root) "-ui" (index . 1) | quote }}
labels:
  {{- include "solar-controller.labels" $root | fromYaml | merge $own | toYaml | nindent 2 }}
{{- end }}

{{- define "solar-controller.ui.metadata" -}}
{{ include "solar-controller.ui.clusterMetadata" (list . "") }}
namespace: {{ .Release.Namespace | quote }}
{{- end }}

{{- define "solar-controller.ui.subjects" -}}
subjects:
  - kind: ServiceAccount
    name: {{ print (include "solar-controller.fullname" .) "-ui" | quote }}
    namespace: {{ .Release.Namespace | quote }}
{{- end }}

{{/* The probes of a container of the page. Call it with a list of the path and the name of the port. */}}
{{- define "solar-controller.ui.probes" -}}
livenessProbe:
  httpGet:
    path: {{ index . 0 }}
    port: {{ index . 1 }}
  initialDelaySeconds: 5
  periodSeconds: 10
  timeoutSeconds: 2
  failureThreshold: 6
readinessProbe:
  httpGet:
    path: {{ index . 0 }}
    port: {{ index . 1 }}
  periodSeconds: 5
  timeoutSeconds: 2
{{- end }}
