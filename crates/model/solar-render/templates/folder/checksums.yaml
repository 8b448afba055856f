{{- /*
Prints the objects of `_manifests.tpl`, whose variables are filled in. Each Pod template gets a checksum of the ConfigMaps and Secrets
among them that it uses, so that its Pods restart when one of these changes. An encrypted Secret only has its ciphertext here.
*/ -}}

{{- /* Prints KIND/NAME and a space for each reference in a part of a Pod's spec. It accepts any shape, as a custom resource may have. */ -}}
{{- define "folder.uses" }}
{{- if kindIs "slice" . }}
{{- range . }}{{ include "folder.uses" . }}{{ end }}
{{- else if kindIs "map" . }}
{{- range $field, $value := . }}
{{- if and (kindIs "map" $value) (regexMatch "^(configMap|secret)(Ref|KeyRef)?$" $field) }}
{{- print (hasPrefix "secret" $field | ternary "Secret" "ConfigMap") "/" ($value.secretName | default $value.name) " " }}
{{- else }}
{{- include "folder.uses" $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- $documents := list }}
{{- $contents := dict }}
{{- range include (print .Template.BasePath "/_manifests.tpl") . | splitList "\n---\n" }}
{{- $object := fromYaml . }}
{{- $kind := toString $object.kind }}
{{- $namespace := "" }}
{{- if kindIs "map" $object.metadata }}
{{- $namespace = $object.metadata.namespace | default $.Release.Namespace }}
{{- if and (eq (toString $object.apiVersion) "v1") (has $kind (list "ConfigMap" "Secret")) }}
{{- $content := pick $object "binaryData" "data" "stringData" | toJson | sha256sum }}
{{- $_ := set $contents (print $namespace "/" $kind "/" $object.metadata.name) $content }}
{{- end }}
{{- end }}
{{- if trim . }}
{{- $documents = append $documents (dict "text" . "object" $object "kind" $kind "namespace" $namespace) }}
{{- end }}
{{- end }}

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
{{- range $name := include "folder.uses" $template.spec | splitList " " }}
{{- with get $contents (print $document.namespace "/" $name) }}
{{- $_ := set $used $name . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if $used }}
{{- $annotations := $template.metadata.annotations | default dict }}
{{- $_ := set $annotations "solar.opendefense.cloud/config-checksum" (toJson $used | sha256sum) }}
{{- $_ := set $template.metadata "annotations" $annotations }}
{{- $text = toJson .object }}
{{- /* YAML would not keep these characters. */}}
{{- range regexFindAll "[\\x{7f}-\\x{9f}\\x{feff}\\x{fffe}\\x{ffff}]" $text -1 }}
{{- $text = replace . (printf "%+q" . | trimAll "\"") $text }}
{{- end }}
{{- end }}
---
{{ trim $text }}
{{- end }}
