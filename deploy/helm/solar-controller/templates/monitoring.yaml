apiVersion: v1
kind: Service
metadata:
  {{- include "solar-controller.metadata" (list . "-metrics") | nindent 2 }}
spec:
  selector:
    {{- include "solar-controller.selectorLabels" . | nindent 4 }}
  ports:
    - name: metrics
      port: 8080
      targetPort: metrics
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "solar-controller.metadata" (list $ "") | nindent 2 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "solar-controller.selectorLabels" $ | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ .interval }}
      {{- if $.Values.metrics.secure.enabled }}
      scheme: https
      bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
      {{- with .tlsConfig }}
      tlsConfig:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
{{- end }}
{{- end }}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "solar-controller.metadata" (list $ "") | nindent 2 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- /* The templates in the alerts are for Prometheus, so the file is not rendered. */}}
spec:
  {{- get ($.Files.Get "files/prometheus-rule.yaml" | fromYaml) "spec" | toYaml | list $ | include "solar-controller.withRunbooks" | nindent 2 }}
{{- end }}
{{- end }}
{{- with .Values.metrics.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "solar-controller.metadata" (list $ "-dashboard") | nindent 2 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  solar-controller.json: |
    {{- $.Files.Get "files/dashboard.json" | list $ | include "solar-controller.withRunbooks" | nindent 4 }}
{{- end }}
{{- end }}
