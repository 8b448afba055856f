{{- /*
Prints the objects of one variant, with variables in the syntax of Flux. Each string with variables has been replaced by
"${KEY}", and strings.json has its parts. A value only ever changes its own field.
*/ -}}
{{- define "folder.join" }}
{{- range .parts }}
{{- if kindIs "string" . }}
{{- . }}
{{- else }}
{{- $value := index $.variables .name }}
{{- $text := "" }}
{{- if or (kindIs "map" $value) (kindIs "slice" $value) }}
{{- fail (printf "The variable %s is a list or a map, but must be text or a number" .name) }}
{{- else if not (kindIs "invalid" $value) }}
{{- $text = kindIs "string" $value | ternary $value (toJson $value) | replace "\n" "" }}
{{- else if not (hasKey . "default") }}
{{- fail (printf "The variable %s has no value: set variables.%s for this cluster" .name .name) }}
{{- end }}
{{- if and .default (not $text) }}
{{- include "folder.join" (dict "parts" .default "variables" $.variables) }}
{{- else if .pattern }}
{{- regexReplaceAll .pattern $text .with }}
{{- else if .upper }}
{{- upper $text }}
{{- else if .lower }}
{{- lower $text }}
{{- else }}
{{- $text }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- $folder := .Files.Get "folder.json" | fromJson }}
{{- $wanted := "default" }}
{{- if and $folder.hasVariants (not (kindIs "invalid" .Values.variant)) }}
{{- $wanted = kindIs "string" .Values.variant | ternary .Values.variant (toJson .Values.variant) }}
{{- end }}
{{- $file := get $folder.variants $wanted | default (get $folder.variants "default") }}
{{- if not $file }}
{{- fail (printf "NoSuchVariant: The chart has no variant %q. Add its folder, or set the value `variant` to one of: %s" $wanted (keys $folder.variants | sortAlpha | join ", ")) }}
{{- end }}

{{- $variables := .Values.variables | default dict }}
{{- if not (kindIs "map" $variables) }}
{{- fail "The value `variables` must be a map of names to text" }}
{{- end }}
{{- $strings := .Files.Get "strings.json" | fromJson }}
{{- range $at, $part := .Files.Get $file | splitList "\"${" }}
{{- if eq $at 0 }}
{{ $part }}
{{- else }}
{{- $pieces := splitn "}\"" 2 $part }}
{{- $string := get $strings $pieces._0 }}
{{- $text := include "folder.join" (dict "parts" $string.parts "variables" $variables) }}
{{- $json := toJson $text }}
{{- /* fromYaml would round a large integer. */}}
{{- if and $string.isYaml (regexMatch "^-?[1-9][0-9]*$" $text) }}
{{- $json = $text }}
{{- else if and $string.isYaml (not (regexMatch "^([!&][^ ]*|#.*)$" $text)) }}
{{- $read := printf "field: %s" $text | fromYaml }}
{{- if hasKey $read "field" }}
{{- $json = toJson $read.field }}
{{- end }}
{{- end }}
{{- range regexFindAll "[\\x{7f}-\\x{9f}\\x{feff}\\x{fffe}\\x{ffff}]" $json -1 }}
{{- $json = replace . (printf "%+q" . | trimAll "\"") $json }}
{{- end }}
{{- $json }}{{ $pieces._1 }}
{{- end }}
{{- end }}
