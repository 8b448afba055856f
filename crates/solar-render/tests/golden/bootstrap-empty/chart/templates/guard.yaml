{{- /*
Fails before anything is changed if a release with an assumed identity runs here with another one. Flux would uninstall
its workload. An identity is assumed if the controller had no record of the cluster, or if a user has stated it.

An identity reads NAME/RELEASE CHART/COMPONENT/NAMESPACE/CHART. The HelmReleases of earlier templates only show the
first two parts.
*/ -}}
{{- $byName := dict }}
{{- $byUniqueName := dict }}
{{- range (lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" .Release.Namespace "").items }}
{{- $annotations := .metadata.annotations | default dict }}
{{- if and (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) (not .metadata.deletionTimestamp) }}
{{- $_ := set $byName .metadata.name . }}
{{- $_ := set $byUniqueName (get $annotations "solar.opendefense.cloud/release") . }}
{{- end }}
{{- end }}

{{- $stated := list }}
{{- range $uniqueName, $release := .Values.releases }}
{{- $name := include "solar.name" (list $.Release.Name ($release.name | default $uniqueName)) }}
{{- $running := get $byName $name | default (get $byUniqueName $uniqueName) }}
{{- if and $release.assumed $running }}
{{- $identity := get $running.metadata.annotations "solar.opendefense.cloud/identity" }}
{{- if not $identity }}
{{- $parts := splitList "/" $release.identity }}
{{- $last := dig "status" "history" list $running | first | default dict }}
{{- $identity = concat (list (get $running.metadata.annotations "solar.opendefense.cloud/release") ($last.chartName | default (index $parts 1))) (slice $parts 2) | join "/" }}
{{- end }}
{{- if ne $identity $release.identity }}
{{- $stated = append $stated (printf "identity.solar.opendefense.cloud/%s=%s" $uniqueName $identity) }}
{{- end }}
{{- end }}
{{- end }}

{{- if $stated }}
{{- fail (printf "Nothing was changed, because Flux would uninstall workloads that run here under other names. Tell their Target the names: kubectl annotate target TARGET --overwrite %s" (join " " $stated)) }}
{{- end }}
