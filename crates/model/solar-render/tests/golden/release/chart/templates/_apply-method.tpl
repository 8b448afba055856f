{{- /*
Decides whether Helm applies the workload on the server or on the client, after `solar.repetition` and `solar.namespace`.
Sets `startsOnClient`, `installsOnClient`, `createsNamespace`, and `upgradeOnServer`, which is empty for Flux's default.
*/ -}}
{{- define "solar.applyMethod" }}

{{- /*
On the server, Helm creates a namespace by applying a bare one. That needs the verb `patch`, and removes the labels and annotations
that another chart has set. On the client it leaves an existing one alone, but a chart that contains it needs a second attempt.

So the server only gets a namespace that is missing, and that no other workload may bring: the bootstrap chart passes
`arrivesWithOthers`. Otherwise the workload starts on the client, and its upgrades move to the server.
*/ -}}
{{- $startsOnClient := and (not (dig "spec" "install" "serverSideApply" true .running)) (eq (dig "spec" "upgrade" "serverSideApply" "" .running) "enabled") }}
{{- if and .hasServerSide .mustCreate (not $startsOnClient) }}
{{- $startsOnClient = or .root.Values.arrivesWithOthers (and .account (not (include "solar.hasNamespaceRight" (list .root.Release.Namespace .account "patch")))) }}
{{- end }}

{{- /*
Server-side apply is the default from Flux 2.8 and its Helm 4 on. With it, `Create` also overwrites a CRD, and an adopted
object keeps each removed field that its earlier manager has also set. Later upgrades keep the method of the last one.
*/ -}}
{{- $staysOnClient := and .hasServerSide (or (eq (.helm.crds | default "") "Create") .helm.takeOwnership (not (dig "serverSideApply" true .helm))) }}
{{- /* Flux installs a workload again if Helm's record is deleted with the namespace. */}}
{{- $mayReturn := and .canCreate .holdsRecord .attempt (not .repeats) }}
{{- $installsOnClient := and .hasServerSide (or $staysOnClient $startsOnClient $mayReturn) }}
{{- $upgradeOnServer := "" }}
{{- if $staysOnClient }}
{{- $upgradeOnServer = "disabled" }}
{{- else if and .hasServerSide (or .helm.serverSideApply $startsOnClient) }}
{{- $upgradeOnServer = "enabled" }}
{{- end }}

{{- $_ := set . "startsOnClient" $startsOnClient }}
{{- $_ = set . "installsOnClient" $installsOnClient }}
{{- $_ = set . "createsNamespace" (and .canCreate (or .mustCreate $installsOnClient (not .hasServerSide))) }}
{{- $_ = set . "upgradeOnServer" $upgradeOnServer }}
{{- end }}
