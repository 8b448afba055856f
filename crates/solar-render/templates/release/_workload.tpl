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
Matches the message with which Helm reports a failed install hook.
*/ -}}
{{- define "solar.failedHook" -}}
failed (pre|post)-install
{{- end -}}

{{- /*
CEL: whether Flux may act on the workload. It would retry a failed installation as an upgrade, which skips the install
hooks. So after a failed hook it must wait until the release chart has been applied again, and has deleted Helm's
record of that attempt. `dep` is the HelmRelease of the release chart.
Argument: the root context.
*/ -}}
{{- define "solar.mayAct" -}}
!has(self.status.history) || self.status.history[0].status != 'failed'
|| !self.status.conditions.exists(it, it.type == 'Released' && it.reason == 'InstallFailed' && it.message.matches('{{ include "solar.failedHook" . }}'))
|| 'solar.opendefense.cloud/repeats-install' in self.metadata.annotations
&& self.metadata.annotations['solar.opendefense.cloud/repeats-install'] == self.status.history[0].digest
&& dep.status.conditions.exists(it, it.type == 'Ready' && it.status == 'True')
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
