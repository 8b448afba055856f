{{- /*
Prints the objects of `_manifests.tpl`, whose variables are filled in. Each Pod template gets a checksum of the ConfigMaps and Secrets
among them that it uses, so that its Pods restart when one of these changes. An encrypted Secret only has its ciphertext here.

Flux decrypts a Secret after Helm has applied the Pod templates, so a new Pod could read its old content. Pods therefore use a copy,
whose name follows the ciphertext: they cannot start before it exists. All other readers keep the original.
*/ -}}
{{- $mark := "x-solar-encrypted" }}

{{- /* Makes a `reference` name the Secret `copy`. A Pod would not wait for an optional one, so it requires the entries that exist. */ -}}
{{- define "folder.redirect" }}
{{- $reference := .reference }}
{{- $_ := set $reference (hasKey $reference "secretName" | ternary "secretName" "name") .copy.metadata.name }}
{{- if $reference.optional }}
{{- $entries := keys (.copy.data | default dict) (.copy.stringData | default dict) }}
{{- $items := list }}
{{- range $reference.items }}
{{- if has .key $entries }}
{{- $items = append $items . }}
{{- end }}
{{- end }}
{{- if $items }}
{{- $_ := set $reference "items" $items }}
{{- end }}
{{- if or $items (has $reference.key $entries) (not (or $reference.items $reference.key)) }}
{{- $_ := unset $reference "optional" }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
Prints NAMESPACE/KIND/NAME and a space for each reference in a `part` of a Pod's spec, and redirects it if it is one of the `copies`.
It accepts any shape, as a custom resource may have.
*/ -}}
{{- define "folder.uses" }}
{{- if or (kindIs "slice" .part) (kindIs "map" .part) }}
{{- range $field, $value := .part }}
{{- if and (kindIs "map" $value) (regexMatch "^(configMap|secret)(Ref|KeyRef)?$" (toString $field)) }}
{{- $id := print $.namespace "/" (hasPrefix "secret" $field | ternary "Secret" "ConfigMap") "/" ($value.secretName | default $value.name) }}
{{- print $id " " }}
{{- with get $.copies $id }}
{{- include "folder.redirect" (dict "reference" $value "copy" .) }}
{{- end }}
{{- else }}
{{- include "folder.uses" (dict "part" $value "namespace" $.namespace "copies" $.copies) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Prints an object as JSON, and escapes the characters that YAML would not keep. */ -}}
{{- define "folder.json" }}
{{- $text := toJson . }}
{{- range regexFindAll "[\\x{7f}-\\x{9f}\\x{feff}\\x{fffe}\\x{ffff}]" $text -1 }}
{{- $text = replace . (printf "%+q" . | trimAll "\"") $text }}
{{- end }}
{{- $text }}
{{- end }}

{{- $documents := list }}
{{- $copies := dict }}
{{- $contents := dict }}
{{- range include (print .Template.BasePath "/_manifests.tpl") . | splitList "\n---\n" }}
{{- $object := fromYaml . }}
{{- $kind := toString $object.kind }}
{{- $namespace := "" }}
{{- if kindIs "map" $object.metadata }}
{{- $namespace = $object.metadata.namespace | default $.Release.Namespace }}
{{- if and (eq (toString $object.apiVersion) "v1") (has $kind (list "ConfigMap" "Secret")) }}
{{- $content := pick $object "binaryData" "data" "stringData" | toJson | sha256sum }}
{{- $name := toString $object.metadata.name }}
{{- $id := print $namespace "/" $kind "/" $name }}
{{- $_ := set $contents $id $content }}
{{- if hasKey $object $mark }}
{{- $copy := $object }}
{{- /* The name from a secretGenerator already follows the content. */}}
{{- if not (regexMatch "-[2456789bcdfghkmt]{10}$" $name) }}
{{- /* With other labels and annotations, operators would find the Secret twice. */}}
{{- $annotations := pick ($object.metadata.annotations | default dict) "helm.sh/resource-policy" "kustomize.toolkit.fluxcd.io/prune" }}
{{- $own := printf "%s-%s" (trunc 240 $name | trimAll "-.") (print $name $content | sha256sum | trunc 12) }}
{{- $copy = omit $object "metadata" }}
{{- $_ := set $copy "metadata" (dict "name" $own "namespace" $namespace "annotations" $annotations) }}
{{- $_ := set $copy $mark $name }}
{{- end }}
{{- $_ := set $copies $id $copy }}
{{- end }}
{{- end }}
{{- end }}
{{- if trim . }}
{{- $documents = append $documents (dict "text" . "object" $object "kind" $kind "namespace" $namespace) }}
{{- end }}
{{- end }}

{{- $usedCopies := dict }}
{{- range $document := $documents }}
{{- $text := .text }}
{{- /* The template of a Job is immutable, and a ReplicaSet keeps its Pods. */}}
{{- $template := dict }}
{{- if and (kindIs "map" .object.spec) (not (regexMatch "Job$|^ReplicaSet$|^ReplicationController$" .kind)) }}
{{- if and .object.spec.selector (kindIs "map" .object.spec.template) }}
{{- $template = .object.spec.template }}
{{- end }}
{{- end }}
{{- $used := dict }}
{{- if and (kindIs "map" $template.metadata) (kindIs "map" $template.spec) }}
{{- if $template.spec.containers }}
{{- $strategy := toJson .object.spec.updateStrategy }}
{{- /* With OnDelete, the Pods stay, and their volumes follow the original. */}}
{{- $redirects := contains (quote "OnDelete") $strategy | ternary (dict) $copies }}
{{- /* These may run earlier Pods for a long time, which need the earlier copy to start again. */}}
{{- $lingers := or (not (regexMatch "^(Deployment|StatefulSet|DaemonSet)$" .kind)) .object.spec.paused (regexMatch "\"partition\":[1-9]" $strategy) }}
{{- range $id := include "folder.uses" (dict "part" $template.spec "namespace" .namespace "copies" $redirects) | splitList " " }}
{{- with get $contents $id }}
{{- $_ := set $used (trimPrefix (print $document.namespace "/") $id) . }}
{{- end }}
{{- $copy := get $redirects $id | default dict }}
{{- if and $copy (kindIs "string" (get $copy $mark)) }}
{{- $_ := set $usedCopies $id $copy }}
{{- if $lingers }}
{{- $_ := set $copy.metadata.annotations "helm.sh/resource-policy" "keep" }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if $used }}
{{- $annotations := $template.metadata.annotations | default dict }}
{{- $_ := set $annotations "solar.opendefense.cloud/config-checksum" (toJson $used | sha256sum) }}
{{- $_ := set $template.metadata "annotations" $annotations }}
{{- $text = include "folder.json" .object }}
{{- end }}
---
{{ trim $text }}
{{- end }}
{{- range $usedCopies }}
---
{{ include "folder.json" . }}
{{- end }}
