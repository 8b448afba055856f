{{- /*
Whether a workload runs what this chart has for it: "true" or nothing. It is the rule of `solar.isReady` in release charts.
Argument: list of its HelmRelease, and the stamp.
*/ -}}
{{- define "solar.isSettled" -}}
{{- $running := index . 0 }}
{{- $notes := dig "metadata" "annotations" dict $running }}
{{- $names := get $notes "solar.opendefense.cloud/chart" | splitList " " }}
{{- $record := dig "status" "history" list $running | first | default dict }}
{{- $hasChart := or (has (get $record "chartVersion" | splitList "+" | first) $names) (has (get $record "ociDigest" | splitList "@" | first) $names) }}
{{- if and $hasChart (eq (get $notes "solar.opendefense.cloud/stamp") (index . 1)) }}
{{- range dig "status" "conditions" list $running }}
{{- if and (eq .type "Ready") (eq .status "True") (eq (int64 $running.status.observedGeneration) (int64 $running.metadata.generation)) -}}
true
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{- /*
The new workloads whose namespace is missing while another workload changes, as a JSON object with their unique names as keys. The
chart of that other workload may bring the namespace at any moment.

A workload stays among them. A change of its values would apply its release chart again, which repeats a failed installation.
Argument: the root context.
*/ -}}
{{- define "solar.arrivals" -}}
{{- $arrivals := dict }}
{{- if include "solar.hasServerSide" . }}
{{- $objects := dict }}
{{- range (lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" .Release.Namespace "").items }}
{{- $_ := set $objects .metadata.name . }}
{{- end }}
{{- $changing := 0 }}
{{- $new := dict }}
{{- range $uniqueName, $release := .Values.releases }}
{{- $name := include "solar.name" (list $.Release.Name ($release.name | default $uniqueName)) }}
{{- /* An identity may lack the parts of the workload. */}}
{{- $identity := printf "%s///" ($release.identity | default "") | splitList "/" }}
{{- $running := get $objects (include "solar.name" (list $name (index $identity 2))) | default dict }}
{{- if not (include "solar.isSettled" (list $running (include "solar.stamp" (list $release.ref.tag $release.targetValuesJSON)))) }}
{{- $changing = add1 $changing }}
{{- end }}
{{- if get $objects $name | default dict | dig "spec" "values" "arrivesWithOthers" false }}
{{- $_ := set $arrivals $uniqueName true }}
{{- else if and (index $identity 3) (not (dig "status" "history" list $running)) }}
{{- $_ := set $new $uniqueName (index $identity 3) }}
{{- end }}
{{- end }}
{{- range $uniqueName, $namespace := $new }}
{{- if and (gt $changing 1) (ne (lookup "v1" "Namespace" "" $namespace | dig "status" "phase" "") "Active") }}
{{- $_ := set $arrivals $uniqueName true }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $arrivals }}
{{- end -}}
