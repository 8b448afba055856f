{{- /*
The first charts of packages did not mark their Namespaces, so Helm deletes one that the next revision lacks. An upgrade
therefore repeats such a Namespace once, with the mark, if a resource is still in it. An empty name is the release's.
*/ -}}
{{- $namespaces := .Files.Get "namespaces.json" | fromJson }}
{{- $seen := $namespaces.contained }}
{{- range $namespaces.used }}
{{- $name := . | default $.Release.Namespace }}
{{- if and $.Release.IsUpgrade (not (has $name $seen)) }}
{{- $seen = append $seen $name }}
{{- $live := (lookup "v1" "Namespace" "" $name).metadata | default dict }}
{{- $marks := $live.annotations | default dict }}
{{- $owner := list (get $marks "meta.helm.sh/release-namespace") (get $marks "meta.helm.sh/release-name") }}
{{- if and (deepEqual $owner (list $.Release.Namespace $.Release.Name)) (ne (get $marks "helm.sh/resource-policy") "keep") }}
{{- $_ := set $marks "helm.sh/resource-policy" "keep" }}
{{- $_ := set $marks "helm.toolkit.fluxcd.io/driftDetection" "disabled" }}
---
{{ dict "apiVersion" "v1" "kind" "Namespace" "metadata" (pick $live "name" "labels" "annotations") | toJson }}
{{- end }}
{{- end }}
{{- end }}
