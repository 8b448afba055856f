{{- /*
Prints the objects of `_objects.tpl`, with a Kustomization of Flux in place of each encrypted Secret. Its patch replaces the stub in
this chart with the ciphertext, so a new password changes the Kustomization, and Helm waits until Flux has decrypted it.

The release chart passes the value `solar`.
*/ -}}
{{- $mark := "x-solar-encrypted" }}
{{- range include (print .Template.BasePath "/_objects.tpl") . | splitList "\n---\n" }}
{{- $secret := dict }}
{{- if contains (quote $mark) . }}
{{- $secret = fromYaml . }}
{{- end }}
---
{{- if hasKey $secret $mark }}
{{- $solar := required "The chart has encrypted Secrets: set spec.decryption in its Release" $.Values.solar }}
{{- $_ := unset $secret $mark }}
{{- $_ := set $secret.metadata "namespace" ($secret.metadata.namespace | default $.Release.Namespace) }}
{{- $id := print $secret.metadata.namespace "." $secret.metadata.name }}
{{- $isKept := eq (get ($secret.metadata.annotations | default dict) "helm.sh/resource-policy") "keep" }}
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: {{ printf "%s-%s" (trunc 52 $id | trimAll "-.") (sha256sum $id | trunc 10) | toJson }}
  namespace: {{ toJson $solar.namespace }}
  annotations:
    solar.opendefense.cloud/decrypts: {{ print $secret.metadata.namespace "/" $secret.metadata.name | toJson }}
spec:
  interval: 10m
  retryInterval: 20s
  prune: {{ not (or $solar.keeps $isKept) }}
  {{- with $solar.account }}
  serviceAccountName: {{ toJson . }}
  {{- end }}
  sourceRef:
    kind: OCIRepository
    name: {{ toJson $solar.source }}
  path: {{ printf "./%s/sops" $.Chart.Name | toJson }}
  decryption:
    provider: sops
    {{- with $solar.keys }}
    secretRef:
      name: {{ toJson . }}
    {{- end }}
  patches:
    - target:
        kind: Secret
      patch: {{ dict "op" "replace" "path" "" "value" $secret | list | toJson | toJson }}
{{- else }}
{{ . }}
{{- end }}
{{- end }}
