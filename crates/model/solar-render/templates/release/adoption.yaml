{{- /*
Only in charts whose Release does not name its Helm release. Flux would upgrade a release that happens to have the default
name, and uninstall it later.
*/ -}}
{{- $name := include "solar.name" (list .Release.Name .Values.component.name) }}
{{- $helm := (.Values.settingsJSON | fromJson).helm }}
{{- $storage := $helm.storageNamespace | default .Release.Namespace }}
{{- if not (lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" .Release.Namespace $name) }}
{{- range (lookup "v1" "Secret" $storage "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- if and (eq (get $labels "owner") "helm") (eq (get $labels "name") $helm.releaseName) }}
{{- fail (printf "Nothing was installed, because the Helm release %s exists in namespace %s. Set spec.helm.releaseName of the Release to %s to adopt it, or set another spec.uniqueName in a new Release" $helm.releaseName $storage $helm.releaseName) }}
{{- end }}
{{- end }}
{{- end }}
