{{- /*
JSON or a double-quoted string as a manifest can contain it. Helm deletes the text below from everything that it renders,
so its first character is written as an escape.
Argument: the text.
*/ -}}
{{- define "solar.literal" -}}
{{- . | replace "<no value>" "\\u003cno value>" -}}
{{- end -}}

{{- /*
The fields of an OCIRepository that say how to reach a registry. An OCIRepository inherits none of them.
Argument: the section of the chart in values.yaml.
*/ -}}
{{- define "solar.source" -}}
url: {{ .url | quote }}
insecure: {{ .insecure }}
{{- with .pullSecretName }}
secretRef:
  name: {{ . | quote }}
{{- end }}
{{- with .certSecretName }}
certSecretRef:
  name: {{ . | quote }}
{{- end }}
{{- with .proxySecretName }}
proxySecretRef:
  name: {{ . | quote }}
{{- end }}
{{- with .provider }}
provider: {{ . | quote }}
{{- end }}
{{- with .serviceAccountName }}
serviceAccountName: {{ . | quote }}
{{- end }}
layerSelector:
  mediaType: application/vnd.cncf.helm.chart.content.v1.tar+gzip
  operation: copy
ref:
  {{- range $kind, $value := .ref }}
  {{ $kind }}: {{ $value | quote }}
  {{- end }}
{{- end -}}
