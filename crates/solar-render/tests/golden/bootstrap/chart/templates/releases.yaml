{{- range $uniqueName, $release := .Values.releases }}
{{- $name := include "solar.name" (list $.Release.Name ($release.name | default $uniqueName)) }}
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
  {{- include "solar.source" $release | nindent 2 }}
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
    {{- with $release.identity }}
    solar.opendefense.cloud/identity: {{ . | quote }}
    {{- end }}
spec:
  interval: 10m
  chartRef:
    kind: OCIRepository
    name: {{ $name | quote }}
  releaseName: {{ $name | quote }}
  {{- /* Waiting for the workload's HelmRelease would occupy one of the few workers that this HelmRelease needs, too. */}}
  install:
    disableWait: true
    {{- include "solar.onFailure" $ | nindent 4 }}
  upgrade:
    disableWait: true
    {{- include "solar.onFailure" $ | nindent 4 }}
  rollback:
    disableWait: true
  uninstall:
    disableWait: true
  test:
    enable: true
  driftDetection:
    mode: enabled
  values:
    {{- with $release.targetValuesJSON }}
    targetValuesJSON: {{ . | quote | include "solar.literal" }}
    {{- end }}
    userdata:
      {{- include "solar.literal" $.Values.userdataJSON | nindent 6 }}
{{- end }}
