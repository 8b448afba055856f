{{- /*
Fails before anything is changed if this chart would uninstall a workload without a record of its removal, or if it is
older than the installed chart and nobody has asked for that.

An identity reads NAME/RELEASE CHART/COMPONENT/NAMESPACE/CHART, with /RELEASE NAME/STORAGE NAMESPACE if one of them is
set. From template 5 on, each HelmRelease also names the Target and the version of the chart that has written it.
*/ -}}

{{- /*
NAMESPACE/NAME of the Target, with which the description ends.
Argument: the root context.
*/ -}}
{{- define "solar.targetName" -}}
{{- regexFind "[^ ]+/[^ ]+$" .Chart.Description | default "NAMESPACE/TARGET" -}}
{{- end -}}

{{- /*
The identity with which a workload runs. The HelmReleases of templates 1 and 2 only show the first two parts, and never
have the last two. An entry that was copied from them lacks the chart. Such parts are taken from another identity.
Argument: list of the HelmRelease and the other identity.
*/ -}}
{{- define "solar.runningIdentity" -}}
{{- $annotations := (index . 0).metadata.annotations -}}
{{- $other := concat (splitList "/" (index . 1)) (list "" "" "" "") -}}
{{- with get $annotations "solar.opendefense.cloud/identity" -}}
{{- . }}{{ if and (hasSuffix "/" .) (eq (len (splitList "/" .)) 5) }}{{ index $other 4 }}{{ end -}}
{{- else -}}
{{- $last := dig "status" "history" list (index . 0) | first | default dict -}}
{{- $known := list (get $annotations "solar.opendefense.cloud/release") ($last.chartName | default (index $other 1)) -}}
{{- concat $known (slice $other 2 5) | join "/" | trimSuffix "///" -}}
{{- end -}}
{{- end -}}

{{- $target := include "solar.targetName" . }}
{{- $record := .Values.recordJSON | fromJson }}
{{- $own := dict }}
{{- $running := list }}
{{- $installed := "" }}
{{- range (lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" .Release.Namespace "").items }}
{{- $annotations := .metadata.annotations | default dict }}
{{- if eq .metadata.name $.Release.Name }}
{{- $own = . }}
{{- else if and (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) (not .metadata.deletionTimestamp) }}
{{- $origin := get $annotations "solar.opendefense.cloud/bootstrap" | splitList " " }}
{{- $version := ternary (last $origin) "" (eq (first $origin) $target) }}
{{- $running = append $running (dict "object" . "version" $version "hasRecords" (gt (len $origin) 1)) }}
{{- if and $version (or (not $installed) (gt ((semver $version).Compare (semver $installed)) 0)) }}
{{- $installed = $version }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A person asks for a lower version with plain Helm, or with an OCIRepository that excludes the installed one. */}}
{{- $goesBack := and $installed (gt ((semver $installed).Compare (semver .Chart.Version)) 0) }}
{{- if and $goesBack (eq (dig "spec" "chartRef" "kind" "" $own) "OCIRepository") }}
{{- $source := $own.spec.chartRef }}
{{- $ref := lookup "source.toolkit.fluxcd.io/v1" "OCIRepository" ($source.namespace | default .Release.Namespace) $source.name | dig "spec" "ref" dict }}
{{- if and $ref.semver (not $ref.digest) (semverCompare $ref.semver $installed) }}
{{- $number := (semver $installed).Patch }}
{{- $command := printf `kubectl patch target %s -n %s --subresource status --type merge -p '{"status":{"bootstrapVersion":%d}}'` (base $target) (dir $target) (add1 $number) }}
{{- fail (printf "Nothing was changed, because this chart has version %d, and the cluster runs version %d. To go back, pin the OCIRepository to a tag. If the later chart is lost, raise the version: %s" (semver .Chart.Version).Patch $number $command) }}
{{- end }}
{{- end }}

{{- $byName := dict }}
{{- range $uniqueName, $release := .Values.releases }}
{{- $_ := set $byName (include "solar.name" (list $.Release.Name ($release.name | default $uniqueName))) $uniqueName }}
{{- end }}

{{- $renamed := list }}
{{- $missing := list }}
{{- $unrecorded := list }}
{{- range $it := $running }}
{{- $name := get $it.object.metadata.annotations "solar.opendefense.cloud/release" }}
{{- $uniqueName := get $byName $it.object.metadata.name | default $name }}
{{- $entry := get $.Values.releases $uniqueName | default dict }}
{{- $identity := include "solar.runningIdentity" (list $it.object ($entry.identity | default "")) }}
{{- $stays := and $entry (or (not $entry.identity) (eq $identity $entry.identity)) }}
{{- $mayBeAbsent := and (not $entry) (or $goesBack (not (or $it.hasRecords (has $name $record.held)))) }}
{{- if not (or $stays $mayBeAbsent) }}
{{- $hasRecord := false }}
{{- range $record.removed }}
{{- $isCurrent := or (not $it.version) (le (int64 (semver $it.version).Patch) (int64 .afterVersion)) }}
{{- if and $isCurrent (eq (include "solar.runningIdentity" (list $it.object .identity)) .identity) }}
{{- $hasRecord = true }}
{{- end }}
{{- end }}
{{- if not $hasRecord }}
{{- $unrecorded = append $unrecorded $identity }}
{{- if $entry }}
{{- $renamed = append $renamed (printf "identity.solar.opendefense.cloud/%s=%s" $uniqueName $identity) }}
{{- else }}
{{- $missing = append $missing $name }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Reports cut long messages, so the command only names the first workloads. */}}
{{- if $unrecorded }}
{{- $confirm := printf "solar-controller confirm-removal --target %s --identity %s" $target (slice $unrecorded 0 (min 2 (len $unrecorded)) | join " --identity ") }}
{{- if $renamed }}
{{- $command := printf "kubectl annotate target %s -n %s --overwrite %s" (base $target) (dir $target) (join " " $renamed) }}
{{- fail (printf "Nothing was changed, because Flux would uninstall workloads that run here under other names. For a rollback, choose a later version. To uninstall them, run `%s`. Otherwise tell the Target the names: %s" $confirm $command) }}
{{- end }}
{{- fail (printf "Nothing was changed, because this chart lacks workloads that run here, and has no record of their removal: %s. Bind or correct their Releases. To uninstall them, run: %s" (join ", " $missing | abbrev 200) $confirm) }}
{{- end }}
