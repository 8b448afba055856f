{{- $name := include "solar.name" (list .Release.Name .Values.component.name) }}
{{- $settings := .Values.settingsJSON | default "{}" | fromJson }}
{{- $helm := $settings.helm | default dict }}
{{- $releaseName := $helm.releaseName | default $name }}
{{- $hasFlux27 := include "solar.hasFlux27" . }}
{{- $hasServerSide := include "solar.hasServerSide" . }}
{{- $running := lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" .Release.Namespace $name }}
{{- $attempt := dig "status" "history" list $running | first | default dict }}
{{- $stamp := include "solar.stamp" (list .Chart.Version .Values.targetValuesJSON) }}
{{- $account := $helm.serviceAccountName | default .Values.serviceAccountName }}

{{- /*
Three named templates decide what depends on the state of the cluster. Each reads these facts, and adds its results to them.
The bootstrap chart passes the `serviceAccountName` of the cluster.
*/ -}}
{{- $facts := dict "root" . "helm" $helm "releaseName" $releaseName "account" $account "stamp" $stamp "running" $running "attempt" $attempt "hasServerSide" $hasServerSide }}
{{- include "solar.repetition" $facts }}
{{- $repeats := $facts.repeats }}

{{- /*
Values travel as text, because Helm's patches drop the nulls of structured values. The keys contain a hash of all
values, so every change of them changes the HelmRelease, and Flux applies it at once and as a whole. The same goes for a
repeated installation. The bootstrap chart may pass `targetValuesJSON`, the values of this cluster. With
`inlineValues`, the values are too large for a ConfigMap.
*/ -}}
{{- $hash := list .Values.valuesTemplate .Values.valuesJSON .Values.targetValuesJSON | toJson | printf "%s%s" $repeats | sha256sum | trunc 16 }}
{{- $files := list }}
{{- with .Values.valuesTemplate }}
{{- $files = append $files (list "values.yaml" .) }}
{{- end }}
{{- $files = append $files (list (printf "release-%s.json" $hash) (ternary "{}" .Values.valuesJSON .Values.inlineValues)) }}
{{- with .Values.targetValuesJSON }}
{{- $files = append $files (list (printf "target-%s.json" $hash) .) }}
{{- end }}

{{- /*
The bootstrap chart passes `handOver` before it drops a Release with `deletionPolicy: Keep`, because Flux deletes a
suspended HelmRelease without uninstalling it. If this chart is uninstalled in any other way, its objects stay.
*/ -}}
{{- $context := dict "root" . "isKept" (and (eq ($settings.deletionPolicy | default "") "Keep") (not .Values.handOver)) }}
{{- define "solar.metadata" -}}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  solar.opendefense.cloud/component: {{ .root.Values.component.label | quote }}
annotations:
  solar.opendefense.cloud/component: {{ .root.Values.component.name | quote }}
  solar.opendefense.cloud/release-chart: {{ .root.Chart.Version | quote }}
  {{- if .isKept }}
  helm.sh/resource-policy: keep
  {{- end }}
{{- end }}

{{- /*
A chart with encrypted Secrets has a Kustomization for each, which learns from these values where and how to decrypt. A wrong key only
shows while Helm waits for them, and earlier versions of Flux do not wait for custom resources.
*/ -}}
{{- $decrypts := hasKey $settings "decryption" }}
{{- if $decrypts }}
{{- if not $hasServerSide }}
{{- fail "spec.decryption needs Flux 2.8 or newer, because earlier versions do not notice a wrong key: upgrade Flux" }}
{{- end }}
{{- $keeps := or (has "Secret" ($helm.keep | default list)) (has "*" ($helm.keep | default list)) }}
{{- $solar := dict "namespace" .Release.Namespace "source" $name "account" $account "keys" (dig "secretRef" "name" "" $settings.decryption) "keeps" $keeps }}
{{- $text := dict "solar" $solar | toJson }}
{{- $files = append $files (list (printf "solar-%s.json" (sha256sum $text | trunc 16)) $text) }}
{{- end }}
{{- include "solar.namespace" $facts }}
{{- include "solar.applyMethod" $facts }}
{{- $patches := include "solar.patches" (list $helm $decrypts) | trim }}
{{- $trail := include "solar.trail" (list $running (include "solar.chartNames" .Values.chart.ref)) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ printf "%s-values" $name | quote }}
  {{- include "solar.metadata" $context | nindent 2 }}
data:
  {{- range $files }}
  {{ first . }}: {{ last . | quote | include "solar.literal" }}
  {{- end }}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: {{ $name | quote }}
  {{- include "solar.metadata" $context | nindent 2 }}
    solar.opendefense.cloud/stamp: {{ $stamp | quote }}
    solar.opendefense.cloud/chart: {{ include "solar.chartNames" .Values.chart.ref | quote }}
    solar.opendefense.cloud/patches: {{ include "solar.patchState" (list $running $patches) | quote }}
    solar.opendefense.cloud/trail: {{ $trail | quote }}
    {{- with $repeats }}
    solar.opendefense.cloud/repeats-install: {{ . | quote }}
    {{- end }}
    {{- if $facts.hasNamespace }}
    solar.opendefense.cloud/has-namespace: "true"
    {{- end }}
    {{- if $decrypts }}
    solar.opendefense.cloud/decrypts: "true"
    {{- end }}
spec:
  {{- if .Values.handOver }}
  suspend: true
  {{- end }}
  interval: 10m
  chartRef:
    kind: OCIRepository
    name: {{ $name | quote }}
  releaseName: {{ $releaseName | quote }}
  {{- with .Values.targetNamespace }}
  targetNamespace: {{ . | quote }}
  {{- end }}
  {{- range $key, $text := pick $helm "storageNamespace" "timeout" }}
  {{ $key }}: {{ $text | quote }}
  {{- end }}
  {{- with $account }}
  serviceAccountName: {{ . | quote }}
  {{- end }}
  {{- if $decrypts }}
  {{- /* With the feature gate UseHelm3Defaults, the default does not wait for custom resources. */}}
  waitStrategy:
    name: poller
  {{- end }}
  {{- with $helm.healthCheckExprs }}
  {{- if not (semverCompare ">=4.0.0-0" $.Capabilities.HelmVersion.Version) }}
  {{- fail "spec.helm.healthCheckExprs needs Flux 2.8 or newer: upgrade Flux, or remove the field from the Release" }}
  {{- end }}
  healthCheckExprs:
    {{- range . }}
    - { {{- range $key, $text := . }}{{ $key }}: {{ $text | quote | include "solar.literal" }}, {{ end -}} }
    {{- end }}
  {{- end }}
  {{- $guardsHooks := and $hasFlux27 (lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" .Release.Namespace .Release.Name) }}
  {{- if or $guardsHooks .Values.dependsOn }}
  dependsOn:
    {{- if $guardsHooks }}
    - name: {{ .Release.Name | quote }}
      readyExpr: {{ include "solar.mayAct" $facts.startsOnClient | replace "\n" " " | quote }}
    {{- end }}
    {{- range .Values.dependsOn }}
    - name: {{ .name | quote }}
      {{- if $hasFlux27 }}
      readyExpr: {{ include "solar.isReady" .stamp | replace "\n" " " | quote }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- /* Kubernetes refuses an earlier CRD that lacks a stored version, and the failed chart would stay. */}}
  {{- $hasReturned := not (hasSuffix (include "solar.chartNames" .Values.chart.ref | sha256sum | trunc 8) $trail) }}
  {{- $crds := $helm.crds | default "CreateReplace" }}
  install:
    {{- if $facts.createsNamespace }}
    createNamespace: true
    {{- end }}
    {{- if or $helm.crds $facts.installsOnClient }}
    crds: {{ $crds | quote }}
    {{- end }}
    {{- if $facts.installsOnClient }}
    serverSideApply: false
    {{- end }}
    {{- if $helm.disableWait }}
    disableWait: true
    {{- end }}
    {{- if $helm.disableSchemaValidation }}
    disableSchemaValidation: true
    {{- end }}
    disableTakeOwnership: {{ not (or $helm.takeOwnership $facts.adoptsNamespace) }}
    {{- include "solar.onFailedInstall" . | nindent 4 }}
  upgrade:
    crds: {{ and $hasReturned (eq $crds "CreateReplace") | ternary "Skip" $crds | quote }}
    {{- with $facts.upgradeOnServer }}
    serverSideApply: {{ . }}
    {{- end }}
    {{- if $helm.disableWait }}
    disableWait: true
    {{- end }}
    {{- if $helm.disableSchemaValidation }}
    disableSchemaValidation: true
    {{- end }}
    disableTakeOwnership: {{ not $helm.takeOwnership }}
    {{- include "solar.onFailedUpgrade" . | nindent 4 }}
  {{- if $helm.disableWait }}
  rollback:
    disableWait: true
  {{- end }}
  test:
    enable: {{ dig "test" true $helm }}
  driftDetection:
    {{- /* Flux finds drift with a server-side apply, which would fail for the same objects. */}}
    mode: {{ dig "driftDetection" "mode" (dig "serverSideApply" true $helm | ternary "enabled" "disabled") $helm | quote }}
    ignore:
      {{- /* Flux would create a finished Job again once Kubernetes has deleted it. */}}
      - paths: [""]
        target: {group: batch, kind: Job}
      {{- range dig "driftDetection" "ignore" list $helm }}
      - paths: [{{ range .paths }}{{ . | quote | include "solar.literal" }}, {{ end }}]
        {{- include "solar.target" .target | nindent 8 }}
      {{- end }}
  {{- with $patches }}
  postRenderers:
    - kustomize:
        patches:
          {{- . | nindent 10 }}
  {{- end }}
  valuesFrom:
    {{- range $files }}
    - kind: ConfigMap
      name: {{ printf "%s-values" $name | quote }}
      valuesKey: {{ first . }}
    {{- end }}
    {{- range $settings.valuesFrom }}
    - {{ toJson . }}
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
  {{- include "solar.metadata" $context | nindent 2 }}
spec:
  interval: 4m
  {{- include "solar.source" (list .Values.chart .Values.mirror) | nindent 2 }}
