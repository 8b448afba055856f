{{- /*
Prints the objects of `_manifests.tpl`, whose variables are filled in. Each Pod template gets a checksum of the entries that it reads
from the ConfigMaps and Secrets among them, so that its Pods restart when one of these changes.
An encrypted Secret only has its ciphertext here.

Flux decrypts a Secret after Helm has applied the Pod templates, so a new Pod could read its old content. Pods therefore use a copy,
whose name follows the ciphertext: they cannot start before it exists. All other readers keep the original. A workload that
only reads some entries has a copy of its own with these, so that the other entries do not change the name.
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
Adds the references in a `part` of a Pod's spec to `uses`, by KIND/NAME, and the mounted paths to `mounts`, by the name of the volume.
The path `*` stands for all entries. It accepts any shape, as a custom resource may have.
*/ -}}
{{- define "folder.uses" }}
{{- $volume := .volume }}
{{- if kindIs "map" .part }}
{{- $volume = $volume | default .part.name }}
{{- if .part.mountPath }}
{{- $name := toString .part.name }}
{{- $path := .part.subPath | default "" | toString | regexFind "^[.]?[-\\w][-.\\w]*$" | default "*" }}
{{- $_ := set .mounts $name (append (get .mounts $name | default list) $path) }}
{{- end }}
{{- end }}
{{- if or (kindIs "slice" .part) (kindIs "map" .part) }}
{{- range $field, $value := .part }}
{{- if and (kindIs "map" $value) (regexMatch "^(configMap|secret)(Ref|KeyRef)?$" (toString $field)) }}
{{- $id := print (hasPrefix "secret" $field | ternary "Secret" "ConfigMap") "/" ($value.secretName | default $value.name) }}
{{- $use := dict "reference" $value "volume" (hasSuffix "Ref" $field | ternary "" (toString $volume)) }}
{{- $_ := set $.uses $id (append (get $.uses $id | default list) $use) }}
{{- else if or (kindIs "slice" $value) (kindIs "map" $value) }}
{{- include "folder.uses" (dict "part" $value "volume" $volume "uses" $.uses "mounts" $.mounts) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Prints the keys that the `uses` of one object read, each with a space. `*` stands for all. */ -}}
{{- define "folder.keys" }}
{{- range .uses }}
{{- if .reference.key }}
{{- print .reference.key " " }}
{{- else if and .reference.items (kindIs "slice" .reference.items) }}
{{- range .reference.items }}
{{- if kindIs "map" . }}
{{- print .key " " }}
{{- end }}
{{- end }}
{{- else }}
{{- print (get $.mounts .volume | default (list "*") | join " ") " " }}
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
{{- $hashes := dict }}
{{- range include (print .Template.BasePath "/_manifests.tpl") . | splitList "\n---\n" }}
{{- $object := fromYaml . }}
{{- $kind := toString $object.kind }}
{{- $namespace := "" }}
{{- if kindIs "map" $object.metadata }}
{{- $namespace = $object.metadata.namespace | default $.Release.Namespace }}
{{- if and (eq (toString $object.apiVersion) "v1") (has $kind (list "ConfigMap" "Secret")) }}
{{- $content := pick $object "binaryData" "data" "stringData" }}
{{- $hash := toJson $content | sha256sum }}
{{- $name := toString $object.metadata.name }}
{{- $id := print $namespace "/" $kind "/" $name }}
{{- $_ := set $contents $id $content }}
{{- $_ := set $hashes $id $hash }}
{{- if hasKey $object $mark }}
{{- $copy := $object }}
{{- /* The name from a secretGenerator already follows the content. */}}
{{- if not (regexMatch "-[2456789bcdfghkmt]{10}$" $name) }}
{{- /* With other labels and annotations, operators would find the Secret twice. */}}
{{- $annotations := pick ($object.metadata.annotations | default dict) "helm.sh/resource-policy" "kustomize.toolkit.fluxcd.io/prune" }}
{{- $own := printf "%s-%s" (trunc 240 $name | trimAll "-.") (print $name $hash | sha256sum | trunc 12) }}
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
{{- $kept := list }}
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
{{- $uses := dict }}
{{- $mounts := dict }}
{{- include "folder.uses" (dict "part" $template.spec "volume" "" "uses" $uses "mounts" $mounts) }}
{{- range $config, $ofConfig := $uses }}
{{- $id := print $document.namespace "/" $config }}
{{- $hash := get $hashes $id }}
{{- $copy := get $redirects $id | default dict }}
{{- $keys := include "folder.keys" (dict "uses" $ofConfig "mounts" $mounts) | splitList " " }}
{{- if and $hash (not (has "*" $keys)) }}
{{- $read := dict }}
{{- range $field, $entries := get $contents $id }}
{{- range $keys }}
{{- if and (kindIs "map" $entries) (hasKey $entries .) }}
{{- $_ := set $read $field (set (get $read $field | default dict) . (get $entries .)) }}
{{- end }}
{{- end }}
{{- end }}
{{- $hash = toJson $read | sha256sum }}
{{- if not $read }}
{{- $copy = dict }}
{{- else if and $copy (kindIs "string" (get $copy $mark)) }}
{{- $original := get $copy $mark }}
{{- $stem := printf "%s-%s" (trunc 230 $original | trimAll "-.") (print $original "/" $document.kind "/" $document.object.metadata.name | sha256sum | trunc 8) }}
{{- /* A type such as kubernetes.io/tls requires certain entries. */}}
{{- $copy = merge (omit $copy "binaryData" "data" "stringData" "type" | deepCopy) $read }}
{{- $_ := set $copy.metadata "name" (printf "%s-%s" $stem (trunc 12 $hash)) }}
{{- $_ := set $copy $mark $stem }}
{{- end }}
{{- end }}
{{- if $hash }}
{{- $_ := set $used $config $hash }}
{{- end }}
{{- if $copy }}
{{- range $ofConfig }}
{{- include "folder.redirect" (dict "reference" .reference "copy" $copy) }}
{{- end }}
{{- if kindIs "string" (get $copy $mark) }}
{{- $_ := set $usedCopies (print $document.namespace "/" $copy.metadata.name) $copy }}
{{- if $lingers }}
{{- $kept = append $kept $copy.metadata.annotations }}
{{- end }}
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
{{- range $kept }}
{{- $_ := set . "helm.sh/resource-policy" "keep" }}
{{- end }}
{{- range $usedCopies }}
---
{{ include "folder.json" . }}
{{- end }}
