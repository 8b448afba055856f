{{- $arrivals := include "solar.arrivals" . | fromJson }}
{{- range $uniqueName, $release := .Values.releases }}
{{- $name := include "solar.name" (list $.Release.Name ($release.name | default $uniqueName)) }}
{{- $settings := $release.settingsJSON | default "{}" | fromJson }}
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata:
  name: {{ $name | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    solar.opendefense.cloud/release: {{ $release.label | quote }}
  annotations:
    solar.opendefense.cloud/release: {{ $uniqueName | quote }}
spec:
  interval: 10m
  {{- include "solar.source" (list $release $.Values.mirror) | nindent 2 }}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: {{ $name | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    solar.opendefense.cloud/release: {{ $release.label | quote }}
  annotations:
    solar.opendefense.cloud/release: {{ $uniqueName | quote }}
    solar.opendefense.cloud/bootstrap: {{ printf "%s %s" (include "solar.targetName" $) $.Chart.Version | quote }}
    {{- with $release.identity }}
    solar.opendefense.cloud/identity: {{ . | quote }}
    {{- end }}
spec:
  interval: 10m
  chartRef:
    kind: OCIRepository
    name: {{ $name | quote }}
  releaseName: {{ $name | quote }}
  {{- with $.Values.serviceAccountName }}
  serviceAccountName: {{ . | quote }}
  {{- end }}
  {{- /* Waiting for the workload's HelmRelease would occupy one of the few workers that this HelmRelease needs, too. */}}
  install:
    disableWait: true
    {{- include "solar.onFailedInstall" $ | nindent 4 }}
    {{- if include "solar.hasFlux27" $ }}
      {{- /* A release chart may only wait for its namespace. */}}
      retryInterval: 1m
    {{- end }}
  upgrade:
    disableWait: true
    {{- include "solar.onFailedUpgrade" $ | nindent 4 }}
  rollback:
    disableWait: true
  uninstall:
    disableWait: true
  test:
    enable: true
  driftDetection:
    mode: enabled
    {{- /* Several release charts may contain this Namespace, and each marks it as its own. */}}
    ignore:
      - paths: [/metadata/annotations, /metadata/labels/helm.toolkit.fluxcd.io~1name]
        target: {kind: Namespace}
  values:
    {{- with $.Values.serviceAccountName }}
    serviceAccountName: {{ . | quote }}
    {{- end }}
    {{- with $.Values.mirror }}
    mirror: {{ toJson . }}
    {{- end }}
    {{- if hasKey $arrivals $uniqueName }}
    arrivesWithOthers: true
    {{- end }}
    {{- with $settings.namespaceLabels }}
    namespaceLabels: {{ toJson . }}
    {{- end }}
    {{- if eq (dig "removal" "step" "" $settings) "HandOver" }}
    handOver: true
    {{- end }}
    {{- $dependencies := list }}
    {{- range $settings.dependsOn }}
    {{- with get $.Values.releases . }}
    {{- $object := include "solar.name" (list (include "solar.name" (list $.Release.Name .name)) (index (splitList "/" .identity) 2)) }}
    {{- $dependencies = append $dependencies (dict "name" $object "stamp" (include "solar.stamp" (list .ref.tag .targetValuesJSON))) }}
    {{- end }}
    {{- end }}
    {{- with $dependencies }}
    dependsOn: {{ toJson . }}
    {{- end }}
    {{- with $release.targetValuesJSON }}
    targetValuesJSON: {{ . | quote | include "solar.literal" }}
    {{- end }}
    userdata:
      {{- include "solar.literal" $.Values.userdataJSON | nindent 6 }}
{{- end }}
