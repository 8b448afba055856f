{{- $name := include "solar.name" (list .Release.Name .Values.component.name) }}
{{- $settings := .Values.settingsJSON | default "{}" | fromJson }}
{{- $helm := $settings.helm | default dict }}
{{- $releaseName := $helm.releaseName | default $name }}
{{- $hasFlux27 := include "solar.hasFlux27" . }}
{{- $hasServerSide := include "solar.hasServerSide" . }}
{{- $running := lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" .Release.Namespace $name }}

{{- /*
After a failed install hook, or a failure or interruption before the `post-install` hooks that the agent has found, Helm's
record of that attempt is deleted. Flux then installs again, with all hooks, and no
object of the workload is deleted. Helm deletes a hook's object before it creates it, so a hook does this without a Pod.

The same goes for a chart that contains its namespace, which the next attempt has to adopt. The failed attempt has shown
that none of its other objects has another owner, so this only holds for the same content, and is decided once.
*/ -}}
{{- $repeats := "" }}
{{- $adoptsNamespace := false }}
{{- $stamp := include "solar.stamp" (list .Chart.Version .Values.targetValuesJSON) }}
{{- $attempt := dig "status" "history" list $running | first | default dict }}
{{- $hasLaterHooks := dig "metadata" "annotations" "solar.opendefense.cloud/has-post-install-hooks" "" $running }}
{{- range dig "status" "conditions" list $running }}
{{- if and (eq .type "Released") (eq .reason "InstallFailed") (or $hasLaterHooks (regexMatch (include "solar.mustRepeat" $) .message)) }}
{{- $repeats = $attempt.digest | default "" }}
{{- $notes := $running.metadata.annotations | default dict }}
{{- $wasRefused := and (eq (get $notes "solar.opendefense.cloud/repeats-install") $repeats) (dig "spec" "install" "disableTakeOwnership" true $running) }}
{{- $adoptsNamespace = and (regexMatch (include "solar.ownNamespace" $) .message) (eq (get $notes "solar.opendefense.cloud/stamp") $stamp) (not $wasRefused) }}
{{- end }}
{{- end }}
{{- $interrupted := and $hasLaterHooks (include "solar.interrupted" $running) }}
{{- $repeats = $interrupted | default $repeats }}
{{- if $repeats }}
{{- $record := printf "sh.helm.release.v1.%s.v%v" $releaseName ($attempt.version | default 1) }}
{{- $storage := $helm.storageNamespace | default .Release.Namespace }}
{{- /* The status still shows the failure while its repetition runs, whose record is pending, too. */}}
{{- $state := lookup "v1" "Secret" $storage $record | dig "metadata" "labels" "status" "" }}
{{- if or (eq $state "failed") (and $interrupted (eq $state "pending-install")) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $record | quote }}
  namespace: {{ $storage | quote }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- end }}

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
The bootstrap chart passes the `serviceAccountName` of the cluster. Helm refuses to create a namespace for an account that may
not, even if it exists. So such a workload waits here, because Flux renders a failed chart again. Without a cluster, nothing is known.
*/ -}}
{{- $namespace := .Values.targetNamespace }}
{{- $account := $helm.serviceAccountName | default .Values.serviceAccountName }}
{{- $mayCreate := true }}
{{- if and $namespace $account (lookup "v1" "Namespace" "" .Release.Namespace) }}
{{- $mayCreate = include "solar.hasNamespaceRight" (list .Release.Namespace $account "create") }}
{{- end }}
{{- $live := and $namespace (lookup "v1" "Namespace" "" $namespace) | default dict }}
{{- $isMissing := and $namespace (not $live) }}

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

{{- /*
Flux only creates a namespace in an installation. So this chart brings back one that was deleted, unless Helm's record has gone with it.
*/ -}}
{{- $holdsRecord := and $namespace (eq ($helm.storageNamespace | default "") $namespace) }}
{{- $isLost := and $isMissing $mayCreate $attempt (not $holdsRecord) }}

{{- /*
The bootstrap chart passes `namespaceLabels`, those of all Releases in the namespace. A Namespace never leaves this
chart again: an upgrade would delete it if another program had removed its annotation.
*/ -}}
{{- $labels := .Values.namespaceLabels | default $helm.namespaceLabels }}
{{- $hadNamespace := dig "metadata" "annotations" "solar.opendefense.cloud/has-namespace" "" $running }}
{{- $hasNamespace := and $namespace (or $labels $isLost $hadNamespace) }}
{{- /* All charts share one field manager, so this Namespace would replace the labels and annotations that a workload has given it. */}}
{{- $owner := dig "metadata" "labels" "helm.toolkit.fluxcd.io/name" "" $live }}
{{- if and $hasServerSide $hasNamespace $owner (not (or $hadNamespace .Values.handOver)) }}
{{- $other := lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" .Release.Namespace $owner }}
{{- $containsIt := has (dict "id" (printf "_%s__Namespace" $namespace) "v" "v1") (dig "status" "inventory" "entries" list $other) }}
{{- if and $containsIt (dig "metadata" "labels" "solar.opendefense.cloud/component" "" $other) }}
{{- if $helm.namespaceLabels }}
{{- fail (printf "spec.helm.namespaceLabels would replace the labels of the namespace %s, which is in the chart of the HelmRelease %s. Remove the field, and set the labels in that chart" $namespace $owner) }}
{{- end }}
{{- $hasNamespace = false }}
{{- end }}
{{- end }}
{{- if and $isMissing (not (or $hasNamespace $mayCreate .Values.handOver)) }}
{{- fail (printf "NoSuchNamespace: The namespace %s does not exist, and the ServiceAccount %s is forbidden to create it. Create it, and Flux goes on by itself" $namespace $account) }}
{{- end }}

{{- /*
On the server, Helm creates a namespace by applying a bare one. That needs the verb `patch`, and removes the labels and annotations
that another chart has set. On the client it leaves an existing one alone, but a chart that contains it needs a second attempt.

So the server only gets a namespace that is missing, and that no other workload may bring: the bootstrap chart passes
`arrivesWithOthers`. Otherwise the workload starts on the client, and its upgrades move to the server.
*/ -}}
{{- $canCreate := and $namespace $mayCreate (not $hasNamespace) }}
{{- $mustCreate := and $canCreate (ne (dig "status" "phase" "" $live) "Active") }}
{{- $startsOnClient := and (not (dig "spec" "install" "serverSideApply" true $running)) (eq (dig "spec" "upgrade" "serverSideApply" "" $running) "enabled") }}
{{- if and $hasServerSide $mustCreate (not $startsOnClient) }}
{{- $startsOnClient = or .Values.arrivesWithOthers (and $account (not (include "solar.hasNamespaceRight" (list .Release.Namespace $account "patch")))) }}
{{- end }}
{{- /* Flux installs a workload again if Helm's record is deleted with the namespace. */}}
{{- $mayReturn := and $canCreate $holdsRecord $attempt (not $repeats) }}
{{- $patches := include "solar.patches" (list $helm $decrypts) | trim }}
{{- $trail := include "solar.trail" (list $running (include "solar.chartNames" .Values.chart.ref)) }}
{{- if $hasNamespace }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .Values.targetNamespace | quote }}
  labels: {{ $labels | default dict | toJson }}
  annotations:
    helm.sh/resource-policy: keep
{{- end }}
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
    {{- if $hasNamespace }}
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
      readyExpr: {{ include "solar.mayAct" $startsOnClient | replace "\n" " " | quote }}
    {{- end }}
    {{- range .Values.dependsOn }}
    - name: {{ .name | quote }}
      {{- if $hasFlux27 }}
      readyExpr: {{ include "solar.isReady" .stamp | replace "\n" " " | quote }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- /*
  Server-side apply is the default from Flux 2.8 and its Helm 4 on. With it, `Create` also overwrites a CRD, and an adopted
  object keeps each removed field that its earlier manager has also set. Later upgrades keep the method of the last one.
  */}}
  {{- $crds := $helm.crds | default "CreateReplace" }}
  {{- $appliesOnClient := and $hasServerSide (or (eq $crds "Create") $helm.takeOwnership (not (dig "serverSideApply" true $helm))) }}
  {{- /* Kubernetes refuses an earlier CRD that lacks a stored version, and the failed chart would stay. */}}
  {{- $hasReturned := not (hasSuffix (include "solar.chartNames" .Values.chart.ref | sha256sum | trunc 8) $trail) }}
  {{- $installsOnClient := and $hasServerSide (or $appliesOnClient $startsOnClient $mayReturn) }}
  install:
    {{- if and $canCreate (or $mustCreate $installsOnClient (not $hasServerSide)) }}
    createNamespace: true
    {{- end }}
    {{- if or $helm.crds $installsOnClient }}
    crds: {{ $crds | quote }}
    {{- end }}
    {{- if $installsOnClient }}
    serverSideApply: false
    {{- end }}
    {{- if $helm.disableWait }}
    disableWait: true
    {{- end }}
    disableTakeOwnership: {{ not (or $helm.takeOwnership $adoptsNamespace) }}
    {{- include "solar.onFailedInstall" . | nindent 4 }}
  upgrade:
    crds: {{ and $hasReturned (eq $crds "CreateReplace") | ternary "Skip" $crds | quote }}
    {{- if $appliesOnClient }}
    serverSideApply: disabled
    {{- else if and $hasServerSide (or $helm.serverSideApply $startsOnClient) }}
    serverSideApply: enabled
    {{- end }}
    {{- if $helm.disableWait }}
    disableWait: true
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
