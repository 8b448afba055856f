{{- /* Like the CRDs, these objects exist once in a cluster. */}}
{{- if and .Values.crds.install (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
{{- range .Files.Get "files/checks.yaml" | splitList "\n---\n" }}
{{- $object := fromYaml . }}
{{- $_ := set $object.metadata "labels" (include "solar-controller.labels" $ | fromYaml) }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
