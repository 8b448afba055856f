{{- if .Values.discovery.enabled }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "solar-controller.clusterMetadata" (list . "-discovery") | nindent 2 }}
rules:
  - apiGroups: [solar.opendefense.cloud]
    resources: [components, componentversions]
    verbs: [create]
  - apiGroups: [solar.opendefense.cloud]
    resources: [components/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  {{- include "solar-controller.clusterMetadata" (list . "-discovery") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "solar-controller.fullname" . }}-discovery
{{ include "solar-controller.subjects" . }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "solar-controller.metadata" (list . "-webhook") | nindent 2 }}
spec:
  selector:
    {{- include "solar-controller.selectorLabels" . | nindent 4 }}
  ports:
    - name: webhook
      port: 8083
      targetPort: webhook
{{- end }}
