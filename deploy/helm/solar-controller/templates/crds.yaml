{{- /* Helm does not upgrade the folder crds/, so the definitions are templates. Their text is not rendered. */}}
{{- if .Values.crds.install }}
{{- $files := .Files }}
{{- $patterns := list "files/crds/*.yaml" }}
{{- if .Values.packages.enabled }}
{{- /* Porch serves these kinds itself. The APIService of a custom resource names no service. */}}
{{- $api := lookup "apiregistration.k8s.io/v1" "APIService" "" "v1alpha1.porch.kpt.dev" }}
{{- if not ($api.spec).service }}{{ $patterns = append $patterns "files/crds/packages/*.yaml" }}{{ end }}
{{- end }}
{{- range $pattern := $patterns }}
{{- range $path, $_ := $files.Glob $pattern }}
{{- $definition := $files.Get $path | fromYaml }}
{{- /* The deletion of a definition deletes all its objects. */}}
{{- $annotations := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
{{- $_ := set $definition.metadata "annotations" (merge $annotations ($definition.metadata.annotations | default dict)) }}
{{- $_ := set $definition.metadata "labels" (include "solar-controller.labels" $ | fromYaml) }}
---
{{ toYaml $definition }}
{{- end }}
{{- end }}
{{- end }}
