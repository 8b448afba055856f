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
Argument: list of the section of the chart in values.yaml, and the mirror, if there is one. A mirror has the same
fields except `ref`, and holds each chart at MIRROR/HOST/REPOSITORY, with `_` for the colon of a port.
*/ -}}
{{- define "solar.source" -}}
{{- $source := index . 0 -}}
{{- $url := $source.url -}}
{{- with index . 1 -}}
{{- $mirror := required "mirror.url is missing" .url | trimPrefix "oci://" | trimSuffix "/" -}}
{{- $url = printf "oci://%s/%s" $mirror ($url | trimPrefix "oci://" | replace ":" "_") -}}
{{- end -}}
{{- with index . 1 | default $source -}}
url: {{ $url | quote }}
insecure: {{ .insecure | default false }}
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
{{- end }}
layerSelector:
  mediaType: application/vnd.cncf.helm.chart.content.v1.tar+gzip
  operation: copy
ref:
  {{- range $kind, $value := $source.ref }}
  {{ $kind }}: {{ $value | quote }}
  {{- end }}
{{- end -}}
