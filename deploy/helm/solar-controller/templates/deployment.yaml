apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "solar-controller.metadata" (list . "") | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "solar-controller.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "solar-controller.selectorLabels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "solar-controller.serviceAccount" . | quote }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "solar-controller.selectorLabels" . | nindent 14 }}
      # Longer than --shutdown-grace and --lease-duration together.
      terminationGracePeriodSeconds: 45
      securityContext:
        {{- include "solar-controller.podSecurityContext" . | nindent 8 }}
      containers:
        - name: controller
          {{- include "solar-controller.image" . | nindent 10 }}
          args:
            - run
            {{- if not (contains "SOLAR_LOG_FORMAT" (toJson .Values.controller.extraEnv)) }}
            - --log-format=json
            {{- end }}
            {{- if .Values.controller.args.registryBindingStrict }}
            - --registry-binding-strict
            {{- end }}
            {{- with .Values.controller.args.inheritLabels }}
            - {{ printf "--inherit-labels=%s" (join "," .) | quote }}
            {{- end }}
            {{- /* A repeated --controllers would add to this list instead of replacing it. */}}
            {{- $own := toJson (list .Values.controller.extraArgs .Values.controller.extraEnv) }}
            {{- if and .Values.packages.enabled (not (or (contains "--controllers" $own) (contains "SOLAR_CONTROLLERS" $own))) }}
            - --controllers=All
            {{- end }}
            {{- if .Values.discovery.enabled }}
            - --discovery
            {{- end }}
            {{- if .Values.metrics.perRelease }}
            - --metrics-per-release
            {{- end }}
            {{- if .Values.metrics.announcements }}
            - --metrics-announcements
            {{- end }}
            {{- if .Values.metrics.secure.enabled }}
            - --metrics-secure
            - --metrics-cert-file=/etc/solar-controller/metrics-tls/tls.crt
            - --metrics-key-file=/etc/solar-controller/metrics-tls/tls.key
            {{- end }}
            {{- with .Values.controller.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.controller.extraEnv }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - name: metrics
              containerPort: 8080
            - name: health
              containerPort: 8081
            {{- if .Values.discovery.enabled }}
            - name: webhook
              containerPort: 8083
            {{- end }}
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            initialDelaySeconds: 5
            periodSeconds: 10
            timeoutSeconds: 2
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 2
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "solar-controller.containerSecurityContext" . | nindent 12 }}
          {{- if or .Values.metrics.secure.enabled .Values.controller.extraVolumeMounts }}
          volumeMounts:
            {{- if .Values.metrics.secure.enabled }}
            - name: metrics-tls
              mountPath: /etc/solar-controller/metrics-tls
              readOnly: true
            {{- end }}
            {{- with .Values.controller.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
      {{- if or .Values.metrics.secure.enabled .Values.controller.extraVolumes }}
      volumes:
        {{- if .Values.metrics.secure.enabled }}
        - name: metrics-tls
          secret:
            secretName: {{ .Values.metrics.secure.secretName | quote }}
        {{- end }}
        {{- with .Values.controller.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
