{{- /*
A selector for objects of the workload.
Argument: the selector, or nothing.
*/ -}}
{{- define "solar.target" -}}
{{- if kindIs "map" . -}}
target: { {{- range $key, $text := . }}{{ $key }}: {{ $text | quote | include "solar.literal" }}, {{ end -}} }
{{- end -}}
{{- end -}}

{{- /*
Matches Helm's message for a chart that contains the namespace which Flux has just created. Only an apply on the client fails so.
*/ -}}
{{- define "solar.ownNamespace" -}}
namespaces "[a-z0-9-]+" already exists
{{- end -}}

{{- /*
Matches Helm's message for a failed install hook.
*/ -}}
{{- define "solar.failedHook" -}}
failed (pre|post)-install
{{- end -}}

{{- /*
Matches the messages of an installation that must be repeated as a whole, because its install hooks have not all run.
*/ -}}
{{- define "solar.mustRepeat" -}}
{{ include "solar.failedHook" . }}|{{ include "solar.ownNamespace" . }}
{{- end -}}

{{- /*
CEL: whether Flux may act on the workload. It would retry a failed installation as an upgrade, which skips the install
hooks. So after such a failure it must wait until the release chart has been applied again, and has deleted Helm's
record of that attempt. If the agent has found `post-install` hooks in the chart, that goes for every failure. `dep` is the
HelmRelease of the release chart.

Flux does not evaluate this during an attempt. So an attempt without a result means that helm-controller has stopped. It has
left no record in the status, and is named after its generation.

A workload that only starts on the client must not need an agent because of its neighbours. So its own Namespace is an ordinary failure.
Argument: whether the workload only starts on the client.
*/ -}}
{{- define "solar.mayAct" -}}
'solar.opendefense.cloud/has-post-install-hooks' in self.metadata.annotations && has(self.status.lastAttemptedGeneration)
&& !(has(self.status.lastAttemptedReleaseAction) && self.status.lastAttemptedReleaseAction == 'upgrade')
&& !(has(self.status.history) && self.status.history.exists(it, it.status == 'deployed'))
&& !self.status.conditions.exists(it, it.type == 'Released' && it.observedGeneration >= self.status.lastAttemptedGeneration)
&& self.status.conditions.exists(it, it.type == 'Ready' && (it.status == 'Unknown' || it.reason == 'DependencyNotReady'))
? {{ include "solar.isRepeated" "'generation-' + string(self.status.lastAttemptedGeneration)" }}
: !has(self.status.history) || self.status.history[0].status != 'failed'
|| !self.status.conditions.exists(it, it.type == 'Released' && it.reason == 'InstallFailed'
&& (it.message.matches('{{ include (empty . | ternary "solar.mustRepeat" "solar.failedHook") dict }}') || 'solar.opendefense.cloud/has-post-install-hooks' in self.metadata.annotations))
|| {{ include "solar.isRepeated" "self.status.history[0].digest" }}
{{- end -}}

{{- /*
CEL: whether the release chart has deleted Helm's record of an attempt.
Argument: CEL for the name of the attempt.
*/ -}}
{{- define "solar.isRepeated" -}}
'solar.opendefense.cloud/repeats-install' in self.metadata.annotations
&& self.metadata.annotations['solar.opendefense.cloud/repeats-install'] == {{ . }}
&& dep.status.conditions.exists(it, it.type == 'Ready' && it.status == 'True')
{{- end -}}

{{- /*
The name of the attempt during which helm-controller has stopped, or nothing. `solar.mayAct` holds such a workload back, which
tells it from one whose attempt is still running.
Argument: the running HelmRelease.
*/ -}}
{{- define "solar.interrupted" -}}
{{- $generation := dig "status" "lastAttemptedGeneration" 0 . | int64 }}
{{- $isHeld := false }}
{{- $hasResult := false }}
{{- range dig "status" "conditions" list . }}
{{- $isHeld = or $isHeld (and (eq .type "Ready") (eq .reason "DependencyNotReady")) }}
{{- $hasResult = or $hasResult (and (eq .type "Released") (ge (int64 .observedGeneration) $generation)) }}
{{- end }}
{{- range dig "status" "history" list . }}
{{- $hasResult = or $hasResult (eq .status "deployed") }}
{{- end }}
{{- $isUpgrade := eq (dig "status" "lastAttemptedReleaseAction" "" .) "upgrade" }}
{{- if and $generation $isHeld (not (or $hasResult $isUpgrade)) -}}
generation-{{ $generation }}
{{- end }}
{{- end -}}

{{- /*
CEL: whether a dependency runs what the same bootstrap chart has for it. Ready is not enough: it stays True until Flux
has seen the dependency's new release chart, and fetched the new chart of its workload.
Argument: the stamp.
*/ -}}
{{- define "solar.isReady" -}}
'solar.opendefense.cloud/stamp' in dep.metadata.annotations
&& dep.metadata.annotations['solar.opendefense.cloud/stamp'] == '{{ . }}'
&& has(dep.status.history) && dep.status.observedGeneration == dep.metadata.generation
&& dep.status.conditions.exists(it, it.type == 'Ready' && it.status == 'True')
{{- $names := "dep.metadata.annotations['solar.opendefense.cloud/chart'].split(' ')" }}
&& (dep.status.history[0].chartVersion.split('+')[0] in {{ $names }}
|| dep.status.history[0].ociDigest.split('@')[0] in {{ $names }})
{{- end -}}

{{- /*
How the history of a HelmRelease may name a chart: by its digest, its tag, or the version in its tag.
Argument: the `ref` of its OCIRepository.
*/ -}}
{{- define "solar.chartNames" -}}
{{- $version := .tag | default "" | trimPrefix "v" | splitList "_" | first -}}
{{- .digest | default (list .tag $version (printf "v%s" $version) (printf "%s.0" $version) (printf "%s.0.0" $version) | uniq | join " ") -}}
{{- end -}}

{{- /*
The charts through which the workload has come, the oldest first, as short hashes. Unless the last one is the current chart,
the workload has returned to an earlier one. A new chart replaces those from which it has returned, and one that Flux never tried.
Argument: list of the running HelmRelease, and the names of the current chart.
*/ -}}
{{- define "solar.trail" -}}
{{- $running := index . 0 }}
{{- $annotations := dig "metadata" "annotations" dict $running }}
{{- $names := get $annotations "solar.opendefense.cloud/chart" }}
{{- $previous := sha256sum $names | trunc 8 }}
{{- $current := index . 1 | sha256sum | trunc 8 }}
{{- $trail := get $annotations "solar.opendefense.cloud/trail" | default (and $names $previous) | splitList " " | compact }}
{{- if not (has $current $trail) }}
{{- $digest := dig "status" "lastAttemptedRevisionDigest" "" $running }}
{{- $version := dig "status" "lastAttemptedRevision" "" $running | splitList "+" | first }}
{{- $wasTried := or (has $digest (splitList " " $names)) (has $version (splitList " " $names)) }}
{{- $earlier := list }}
{{- range $trail }}
{{- if not (has $previous $earlier) }}
{{- $earlier = append $earlier . }}
{{- end }}
{{- end }}
{{- if and (not $wasTried) (eq (len $earlier) (len $trail)) }}
{{- $earlier = without $earlier $previous }}
{{- end }}
{{- $trail = append $earlier $current }}
{{- end }}
{{- slice $trail (sub (len $trail) 20 | max 0) | join " " }}
{{- end -}}

{{- /*
Whether RBAC lets a ServiceAccount use a verb on all namespaces: some text, or nothing. A template cannot ask the API server for that.
Argument: list of its namespace, its name and the verb.
*/ -}}
{{- define "solar.hasNamespaceRight" -}}
{{- $namespace := index . 0 }}
{{- $name := index . 1 }}
{{- $verb := index . 2 }}
{{- $subjects := list (printf "ServiceAccount %s %s" $namespace $name) (printf "User  system:serviceaccount:%s:%s" $namespace $name) }}
{{- $subjects = concat $subjects (list "Group  system:serviceaccounts" (printf "Group  system:serviceaccounts:%s" $namespace)) }}
{{- range $binding := (lookup "rbac.authorization.k8s.io/v1" "ClusterRoleBinding" "" "").items }}
{{- range $binding.subjects }}
{{- if has (printf "%s %s %s" .kind (.namespace | default "") .name) $subjects }}
{{- range (lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" $binding.roleRef.name).rules }}
{{- $hasGroup := or (has "" .apiGroups) (has "*" .apiGroups) }}
{{- $hasResource := or (has "namespaces" .resources) (has "*" .resources) }}
{{- if and $hasGroup $hasResource (not .resourceNames) (or (has $verb .verbs) (has "*" .verbs)) -}}
true
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{- /*
The patches for the objects of the workload, as the items of a list. The Kustomization of an encrypted Secret is never kept, because
it would fail without its chart. It leaves its Secret behind instead.

A strategic merge also merges the entries of lists that it does not name, and so loses one of two ports with one number. Named
kinds keep it, because another patch would upgrade their workloads. kustomize gives each object annotations before a JSON patch.
Argument: list of the field `helm` of the Release, and whether the Release has `decryption`.
*/ -}}
{{- define "solar.patches" -}}
{{- $helm := first . }}
{{- $decrypts := last . }}
{{- range $helm.keep }}
{{- if eq . "*" }}
- patch: '[{"op":"add","path":"/metadata/annotations/helm.sh~1resource-policy","value":"keep"}]'
{{- else }}
- patch: '{"apiVersion":"v1","kind":"Any","metadata":{"name":"any","annotations":{"helm.sh/resource-policy":"keep"}}}'
{{- end }}
  target:
    kind: {{ eq . "*" | ternary ".*" . | quote }}
    {{- if $decrypts }}
    annotationSelector: "!solar.opendefense.cloud/decrypts"
    {{- end }}
{{- end }}
{{- range $helm.patches }}
- patch: {{ .patch | quote | include "solar.literal" }}
  {{- include "solar.target" .target | nindent 2 }}
{{- end }}
{{- end -}}

{{- /*
Lets a report tell whether Helm has applied the patches, because Flux forgets an upgrade for them that has failed early. It is
their hash. Once they have changed, the digest of Helm's last record before that follows, and the hash of the patches in that record.
Argument: list of the running HelmRelease, and the patches.
*/ -}}
{{- define "solar.patchState" -}}
{{- $running := index . 0 }}
{{- $current := index . 1 | sha256sum | trunc 8 }}
{{- $state := dig "metadata" "annotations" "solar.opendefense.cloud/patches" $current $running | splitList " " }}
{{- $record := dig "status" "history" list $running | first | default dict | dig "digest" "" }}
{{- if and (eq (len $state) 3) (eq (index $state 1) $record) }}
{{- $current }} {{ $record }} {{ last $state }}
{{- else if and $record (ne (first $state) $current) }}
{{- $current }} {{ $record }} {{ first $state }}
{{- else }}
{{- $current }}
{{- end }}
{{- end -}}
