{{- /*
Decides who creates the workload's namespace, and prints it if this chart does. That sets `hasNamespace`. Otherwise
`canCreate` says whether Helm may create it, and `mustCreate` whether it also has to. With `holdsRecord`, Helm's record lies in it.
*/ -}}
{{- define "solar.namespace" }}
{{- $values := .root.Values }}
{{- $home := .root.Release.Namespace }}
{{- $namespace := $values.targetNamespace }}

{{- /*
Helm refuses to create a namespace for an account that may not, even if it exists. So such a workload waits here, because
Flux renders a failed chart again. Without a cluster, nothing is known.
*/ -}}
{{- $mayCreate := true }}
{{- if and $namespace .account (lookup "v1" "Namespace" "" $home) }}
{{- $mayCreate = include "solar.hasNamespaceRight" (list $home .account "create") }}
{{- end }}
{{- $live := and $namespace (lookup "v1" "Namespace" "" $namespace) | default dict }}
{{- $isMissing := and $namespace (not $live) }}

{{- /*
Flux only creates a namespace in an installation. So this chart brings back one that was deleted, unless Helm's record has gone with it.
*/ -}}
{{- $holdsRecord := and $namespace (eq (.helm.storageNamespace | default "") $namespace) }}
{{- $isLost := and $isMissing $mayCreate .attempt (not $holdsRecord) }}

{{- /*
The bootstrap chart passes `namespaceLabels`, those of all Releases in the namespace. A Namespace never leaves this
chart again: an upgrade would delete it if another program had removed its annotation.
*/ -}}
{{- $labels := $values.namespaceLabels | default .helm.namespaceLabels }}
{{- $hadNamespace := dig "metadata" "annotations" "solar.opendefense.cloud/has-namespace" "" .running }}
{{- $hasNamespace := and $namespace (or $labels $isLost $hadNamespace) }}
{{- /* All charts share one field manager, so this Namespace would replace the labels and annotations that a workload has given it. */}}
{{- $owner := dig "metadata" "labels" "helm.toolkit.fluxcd.io/name" "" $live }}
{{- if and .hasServerSide $hasNamespace $owner (not (or $hadNamespace $values.handOver)) }}
{{- $other := lookup "helm.toolkit.fluxcd.io/v2" "HelmRelease" $home $owner }}
{{- $containsIt := has (dict "id" (printf "_%s__Namespace" $namespace) "v" "v1") (dig "status" "inventory" "entries" list $other) }}
{{- if and $containsIt (dig "metadata" "labels" "solar.opendefense.cloud/component" "" $other) }}
{{- if .helm.namespaceLabels }}
{{- fail (printf "spec.helm.namespaceLabels would replace the labels of the namespace %s, which is in the chart of the HelmRelease %s. Remove the field, and set the labels in that chart" $namespace $owner) }}
{{- end }}
{{- $hasNamespace = false }}
{{- end }}
{{- end }}
{{- if and $isMissing (not (or $hasNamespace $mayCreate $values.handOver)) }}
{{- fail (printf "NoSuchNamespace: The namespace %s does not exist, and the ServiceAccount %s is forbidden to create it. Create it, and Flux goes on by itself" $namespace .account) }}
{{- end }}

{{- $canCreate := and $namespace $mayCreate (not $hasNamespace) }}
{{- $_ := set . "hasNamespace" $hasNamespace }}
{{- $_ = set . "holdsRecord" $holdsRecord }}
{{- $_ = set . "canCreate" $canCreate }}
{{- $_ = set . "mustCreate" (and $canCreate (ne (dig "status" "phase" "" $live) "Active")) }}
{{- if $hasNamespace }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: {{ $namespace | quote }}
  labels: {{ $labels | default dict | toJson }}
  annotations:
    helm.sh/resource-policy: keep
{{- end }}
{{- end }}
