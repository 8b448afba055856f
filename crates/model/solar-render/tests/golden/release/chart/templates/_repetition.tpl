{{- /*
Decides whether an installation is repeated, and prints the hook that makes Flux repeat it. Sets `repeats` to the digest
of the failed attempt, and `adoptsNamespace`.

After a failed install hook, or a failure or interruption before the `post-install` hooks that the agent has found, Helm's
record of that attempt is deleted. Flux then installs again, with all hooks, and no
object of the workload is deleted. Helm deletes a hook's object before it creates it, so a hook does this without a Pod.

The same goes for a chart that contains its namespace, which the next attempt has to adopt. The failed attempt has shown
that none of its other objects has another owner, so this only holds for the same content, and is decided once.
*/ -}}
{{- define "solar.repetition" }}
{{- $repeats := "" }}
{{- $adoptsNamespace := false }}
{{- $hasLaterHooks := dig "metadata" "annotations" "solar.opendefense.cloud/has-post-install-hooks" "" .running }}
{{- range dig "status" "conditions" list .running }}
{{- if and (eq .type "Released") (eq .reason "InstallFailed") (or $hasLaterHooks (regexMatch (include "solar.mustRepeat" $.root) .message)) }}
{{- $repeats = $.attempt.digest | default "" }}
{{- $notes := $.running.metadata.annotations | default dict }}
{{- $wasRefused := and (eq (get $notes "solar.opendefense.cloud/repeats-install") $repeats) (dig "spec" "install" "disableTakeOwnership" true $.running) }}
{{- $adoptsNamespace = and (regexMatch (include "solar.ownNamespace" $.root) .message) (eq (get $notes "solar.opendefense.cloud/stamp") $.stamp) (not $wasRefused) }}
{{- end }}
{{- end }}
{{- $interrupted := and $hasLaterHooks (include "solar.interrupted" .running) }}
{{- $repeats = $interrupted | default $repeats }}
{{- $_ := set . "repeats" $repeats }}
{{- $_ = set . "adoptsNamespace" $adoptsNamespace }}
{{- if $repeats }}
{{- $record := printf "sh.helm.release.v1.%s.v%v" .releaseName (.attempt.version | default 1) }}
{{- $storage := .helm.storageNamespace | default .root.Release.Namespace }}
{{- /* The status still shows the failure while its repetition runs, whose record is pending, too. */}}
{{- $state := lookup "v1" "Secret" $storage $record | dig "metadata" "labels" "status" "" }}
{{- if or (eq $state "failed") (and $interrupted (eq $state "pending-install")) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $record | quote }}
  namespace: {{ $storage | quote }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- end }}
{{- end }}
