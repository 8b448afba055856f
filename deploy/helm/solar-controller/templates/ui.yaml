{{- if (.Values.ui).enabled }}
{{- /* `helm upgrade --reuse-values` does not read values.yaml, so its defaults are repeated here; a test compares them. */}}
{{- $ui := .Values.ui }}
{{- $proxy := $ui.proxy | default dict }}
{{- $hasProxy := dig "enabled" true $proxy }}
{{- $proxyImage := $proxy.image | default "quay.io/oauth2-proxy/oauth2-proxy:v7.15.6" }}
{{- $resources := dict "requests" (dict "cpu" "50m" "memory" "64Mi") "limits" (dict "memory" "256Mi") }}
{{- $proxyResources := dict "requests" (dict "cpu" "10m" "memory" "32Mi") "limits" (dict "memory" "128Mi") }}
{{- $name := print (include "solar-controller.fullname" .) "-ui" }}
{{- $port := $hasProxy | ternary "proxy" "ui" }}
{{- $kinds := list "components" "componentversions" "profiles" "referencegrants" "registries" "registrybindings" "releasebindings" "releaserevisions" "releases" "renderartifacts" "renderbindings" "rendertasks" "targetreports" "targets" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "solar-controller.ui.metadata" . | nindent 2 }}
---
# Only for reading. An action is sent with the token of the reader.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "solar-controller.ui.clusterMetadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [solar.opendefense.cloud]
    resources:
      {{- toYaml $kinds | nindent 6 }}
    verbs: [get, list, watch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [list]
  # Shows whether a controller runs.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [solar-controller]
    verbs: [list]
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames:
      {{- range $kinds }}
      - {{ . }}.solar.opendefense.cloud
      {{- end }}
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  {{- include "solar-controller.ui.clusterMetadata" (list . "") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name | quote }}
{{ include "solar-controller.ui.subjects" . }}
---
# The page asks the API server who the reader is, and what they may see.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  {{- include "solar-controller.ui.clusterMetadata" (list . "-auth-delegator") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:auth-delegator
{{ include "solar-controller.ui.subjects" . }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "solar-controller.ui.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "solar-controller.ui.selectorLabels" . | nindent 4 }}
  ports:
    - name: http
      port: 80
      targetPort: {{ $port }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "solar-controller.ui.metadata" . | nindent 2 }}
spec:
  replicas: {{ dig "replicas" 1 $ui }}
  selector:
    matchLabels:
      {{- include "solar-controller.ui.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "solar-controller.ui.selectorLabels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name | quote }}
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
              {{- include "solar-controller.ui.selectorLabels" . | nindent 14 }}
      securityContext:
        {{- include "solar-controller.podSecurityContext" . | nindent 8 }}
      containers:
        - name: ui
          {{- include "solar-controller.image" . | nindent 10 }}
          args:
            - ui
            - --authenticate
            # Not only loopback, because the probes come from the node.
            - --address=:8084
          ports:
            - name: ui
              containerPort: 8084
          {{- include "solar-controller.ui.probes" (list "/healthz" "ui") | nindent 10 }}
          resources:
            {{- dig "resources" $resources $ui | toYaml | nindent 12 }}
          securityContext:
            {{- include "solar-controller.containerSecurityContext" . | nindent 12 }}
        {{- if $hasProxy }}
        {{- $url := required "ui.url is needed for the proxy: the address that readers open" $ui.url | trimSuffix "/" }}
        {{- $issuer := required "ui.proxy.issuerURL is needed for the proxy: the OIDC issuer that the API server trusts" $proxy.issuerURL }}
        {{- $client := required "ui.proxy.clientID is needed for the proxy: its client at the issuer" $proxy.clientID }}
        {{- $secret := required "ui.proxy.secretName is needed for the proxy: a Secret with the keys client-secret and cookie-secret" $proxy.secretName }}
        - name: oauth2-proxy
          image: {{ $proxyImage | quote }}
          args:
            - --http-address=:4180
            - --upstream=http://127.0.0.1:8084/
            - --provider=oidc
            - {{ print "--oidc-issuer-url=" $issuer | quote }}
            - {{ print "--client-id=" $client | quote }}
            - {{ print "--redirect-url=" $url "/oauth2/callback" | quote }}
            - --scope=openid email profile groups offline_access
            - --code-challenge-method=S256
            # Everybody may log in. RBAC decides what they see.
            - --email-domain=*
            - --pass-authorization-header=true
            - --cookie-secure={{ hasPrefix "https://" $url }}
            - --cookie-samesite=lax
            # Shorter than the life of an ID token, which the API server would refuse afterwards.
            - --cookie-refresh=2m
            - --skip-provider-button=true
            # Each open page sends a request per second.
            - --request-logging=false
            {{- if $proxy.caConfigMapName }}
            - --provider-ca-file=/etc/issuer/ca.crt
            {{- end }}
            {{- with $proxy.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - name: OAUTH2_PROXY_CLIENT_SECRET
              valueFrom:
                secretKeyRef:
                  name: {{ $secret | quote }}
                  key: client-secret
            - name: OAUTH2_PROXY_COOKIE_SECRET
              valueFrom:
                secretKeyRef:
                  name: {{ $secret | quote }}
                  key: cookie-secret
          ports:
            - name: proxy
              containerPort: 4180
          {{- include "solar-controller.ui.probes" (list "/ping" "proxy") | nindent 10 }}
          resources:
            {{- dig "resources" $proxyResources $proxy | toYaml | nindent 12 }}
          securityContext:
            {{- include "solar-controller.containerSecurityContext" . | nindent 12 }}
          {{- with $proxy.caConfigMapName }}
          volumeMounts:
            - name: issuer
              mountPath: /etc/issuer
              readOnly: true
      volumes:
        - name: issuer
          configMap:
            name: {{ . | quote }}
          {{- end }}
        {{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "solar-controller.ui.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "solar-controller.ui.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  # The node, which sends the probes, can always connect.
  ingress:
    - ports:
        - port: {{ $port }}
{{- end }}
{{- end }}
