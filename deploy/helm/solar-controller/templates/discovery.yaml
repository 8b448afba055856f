{{- if .Values.discovery.enabled }}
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
