{{- $name := include "solar.name" (list .Release.Name .Values.component.name) }}

{{- /*
Values travel as text, because Helm's patches drop the nulls of structured values. The keys contain a hash of all
values, so every change of them changes the HelmRelease, and Flux applies it at once and as a whole. The bootstrap
chart may pass `targetValuesJSON`, the values of this cluster. With `inlineValues`, the values are too large for a
ConfigMap.
*/ -}}
{{- $hash := list .Values.valuesTemplate .Values.valuesJSON .Values.targetValuesJSON | toJson | sha256sum | trunc 16 }}
{{- $files := list }}
{{- with .Values.valuesTemplate }}
{{- $files = append $files (list "values.yaml" .) }}
{{- end }}
{{- $files = append $files (list (printf "release-%s.json" $hash) (ternary "{}" .Values.valuesJSON .Values.inlineValues)) }}
{{- with .Values.targetValuesJSON }}
{{- $files = append $files (list (printf "target-%s.json" $hash) .) }}
{{- end }}

{{- define "solar.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  solar.opendefense.cloud/component: {{ .Values.component.label | quote }}
annotations:
  solar.opendefense.cloud/component: {{ .Values.component.name | quote }}
  solar.opendefense.cloud/release-chart: {{ .Chart.Version | quote }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ printf "%s-values" $name | quote }}
  {{- include "solar.metadata" . | nindent 2 }}
data:
  {{- range $files }}
  {{ first . }}: {{ last . | quote | include "solar.literal" }}
  {{- end }}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: {{ $name | quote }}
  {{- include "solar.metadata" . | nindent 2 }}
spec:
  interval: 10m
  chartRef:
    kind: OCIRepository
    name: {{ $name | quote }}
  releaseName: {{ $name | quote }}
  {{- with .Values.targetNamespace }}
  targetNamespace: {{ . | quote }}
  {{- end }}
  install:
    {{- if .Values.targetNamespace }}
    createNamespace: true
    {{- end }}
    {{- include "solar.onFailure" . | nindent 4 }}
  upgrade:
    crds: CreateReplace
    {{- include "solar.onFailure" . | nindent 4 }}
  test:
    enable: true
  driftDetection:
    mode: enabled
  valuesFrom:
    {{- range $files }}
    - kind: ConfigMap
      name: {{ printf "%s-values" $name | quote }}
      valuesKey: {{ first . }}
    {{- end }}
  {{- if .Values.inlineValues }}
  values:
    {{- include "solar.literal" .Values.valuesJSON | nindent 4 }}
  {{- end }}
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata:
  name: {{ $name | quote }}
  {{- include "solar.metadata" . | nindent 2 }}
spec:
  interval: 4m
  {{- include "solar.source" .Values.chart | nindent 2 }}
