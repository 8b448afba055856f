{{- /*
Fails before anything is changed if a release runs here with another identity, because Flux would uninstall its workload.
It checks the identities that the controller has only assumed, and all of them if a later version is installed.

An identity reads NAME/RELEASE CHART/COMPONENT/NAMESPACE/CHART, with /RELEASE NAME/STORAGE NAMESPACE if one of them is
set. The HelmReleases of templates 1 and 2 only show the first two parts, and never have the last two.
*/ -}}
{{- $isRollback := false }}
{{- $byName := dict }}
{{- $byUniqueName := dict }}
{{- range (lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" .Release.Namespace "").items }}
{{- if eq .metadata.name $.Release.Name }}
{{- with (dig "status" "history" list . | first | default dict).chartVersion }}
{{- $isRollback = gt ((semver .).Compare (semver $.Chart.Version)) 0 }}
{{- end }}
{{- end }}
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
{{- if and $running $release.identity (or $release.assumed $isRollback) }}
{{- $identity := get $running.metadata.annotations "solar.opendefense.cloud/identity" }}
{{- if not $identity }}
{{- $parts := splitList "/" $release.identity }}
{{- $last := dig "status" "history" list $running | first | default dict }}
{{- $identity = concat (list (get $running.metadata.annotations "solar.opendefense.cloud/release") ($last.chartName | default (index $parts 1))) (slice $parts 2 5) | join "/" }}
{{- end }}
{{- if ne $identity $release.identity }}
{{- $stated = append $stated (printf "identity.solar.opendefense.cloud/%s=%s" $uniqueName $identity) }}
{{- end }}
{{- end }}
{{- end }}

{{- if $stated }}
{{- $target := regexFind "[^ ]+/[^ ]+$" .Chart.Description | default "NAMESPACE/TARGET" | splitList "/" }}
{{- $command := printf "kubectl annotate target %s -n %s --overwrite %s" (last $target) (first $target) (join " " $stated) }}
{{- fail (printf "Nothing was changed, because Flux would uninstall workloads that run here under other names. For a rollback, choose a later version. Otherwise tell the Target the names: %s" $command) }}
{{- end }}
