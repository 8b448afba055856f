{{- /*
Prints the objects of one variant. They are read as a file, so Helm never evaluates them.
*/ -}}
{{- $folder := .Files.Get "folder.json" | fromJson }}
{{- $wanted := "default" }}
{{- if and $folder.hasVariants (not (kindIs "invalid" .Values.variant)) }}
{{- $wanted = kindIs "string" .Values.variant | ternary .Values.variant (toJson .Values.variant) }}
{{- end }}
{{- $file := get $folder.variants $wanted | default (get $folder.variants "default") }}
{{- if not $file }}
{{- fail (printf "NoSuchVariant: The chart has no variant %q. Add its folder, or set the value `variant` to one of: %s" $wanted (keys $folder.variants | sortAlpha | join ", ")) }}
{{- end }}

{{- /*
The objects are JSON, so `${` only occurs within strings. Each part of the text is looked at once, so a value that
contains `${NAME}` stays as it is. Values are escaped for JSON, and for the characters that YAML would not keep.
*/ -}}
{{- $variables := .Values.variables | default dict }}
{{- if not (kindIs "map" $variables) }}
{{- fail "The value `variables` must be a map of names to text" }}
{{- end }}
{{- range $at, $part := .Files.Get $file | splitList "${" }}
{{- $pieces := splitn "}" 2 $part }}
{{- $name := $pieces._0 }}
{{- if eq $at 0 }}
{{ $part }}
{{- else if and (contains "}" $part) (or (hasKey $variables $name) (has $name $folder.variables)) }}
{{- $value := index $variables $name }}
{{- if kindIs "invalid" $value }}
{{- fail (printf "The variable %s has no value: set variables.%s for this cluster" $name $name) }}
{{- else if or (kindIs "map" $value) (kindIs "slice" $value) }}
{{- fail (printf "The variable %s is a list or a map, but must be text or a number" $name) }}
{{- end }}
{{- $text := kindIs "string" $value | ternary $value (toJson $value) | toJson | trimPrefix "\"" | trimSuffix "\"" }}
{{- range regexFindAll "[\\x{7f}-\\x{9f}\\x{feff}\\x{fffe}\\x{ffff}]" $text -1 }}
{{- $text = replace . (printf "%+q" . | trimAll "\"") $text }}
{{- end }}
{{- $text }}{{ $pieces._1 }}
{{- else }}
{{- "${" }}{{ $part }}
{{- end }}
{{- end }}
