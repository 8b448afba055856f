# The same rules as in deploy/base; a test compares them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "solar-controller.clusterMetadata" (list . "") | nindent 2 }}
rules:
  # The controller adds a finalizer to each Target, and removes it when the Target's charts are no longer needed.
  - apiGroups: [solar.opendefense.cloud]
    resources: [targets]
    verbs: [get, list, watch, patch]
  # The controller's own objects.
  - apiGroups: [solar.opendefense.cloud]
    resources: [rendertasks]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [solar.opendefense.cloud]
    resources: [renderartifacts]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [solar.opendefense.cloud]
    resources: [renderbindings]
    verbs: [list, watch, create, patch, delete]
  # Profiles create and delete ReleaseBindings.
  - apiGroups: [solar.opendefense.cloud]
    resources: [releasebindings]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [solar.opendefense.cloud]
    resources: [releaserevisions]
    verbs: [get, list, watch, create, patch, delete]
  # Checks are deleted with their revisions.
  - apiGroups: [solar.opendefense.cloud]
    resources: [rolloutchecks]
    verbs: [list, watch, delete]
  # For `chart` and `targetSelector` in a Release.
  - apiGroups: [solar.opendefense.cloud]
    resources: [components, componentversions, profiles]
    verbs: [create, delete]
  # Some clusters require this for owner references with blockOwnerDeletion.
  - apiGroups: [solar.opendefense.cloud]
    resources: [targets/finalizers, profiles/finalizers]
    verbs: [update]
  # Finalizers protect objects while others refer to them.
  - apiGroups: [solar.opendefense.cloud]
    resources: [registries, releases, componentversions, components]
    verbs: [get, list, watch, patch]
  - apiGroups: [solar.opendefense.cloud]
    resources: [registrybindings, profiles]
    verbs: [get, list, watch, patch]
  - apiGroups: [solar.opendefense.cloud]
    resources: [referencegrants, targetreports]
    verbs: [list, watch]
  - apiGroups: [solar.opendefense.cloud]
    resources:
      - targets/status
      - targetreports/status
      - rendertasks/status
      - renderartifacts/status
      - releases/status
      - releasebindings/status
      - registrybindings/status
      - profiles/status
      - components/status
      - componentversions/status
      - registries/status
    verbs: [patch]
  # Credentials for registries. Each Secret is read by name.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  {{- include "solar-controller.clusterMetadata" (list . "") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "solar-controller.fullname" . | quote }}
{{ include "solar-controller.subjects" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "solar-controller.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "solar-controller.metadata" (list . "") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "solar-controller.fullname" . | quote }}
{{ include "solar-controller.subjects" . }}
{{- if .Values.packages.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "solar-controller.clusterMetadata" (list . "-packages") | nindent 2 }}
rules:
  - apiGroups: [porch.kpt.dev]
    resources: [packagerevisions]
    verbs: [get, list, watch, patch]
  # The files.
  - apiGroups: [porch.kpt.dev]
    resources: [packagerevisionresources]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [porch.kpt.dev]
    resources: [packagerevisions/status, packagerevisionresources/status]
    verbs: [patch]
  # For Components that name a package.
  - apiGroups: [solar.opendefense.cloud]
    resources: [componentversions]
    verbs: [create, delete]
  - apiGroups: [solar.opendefense.cloud]
    resources: [components/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  {{- include "solar-controller.clusterMetadata" (list . "-packages") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "solar-controller.fullname" . }}-packages
{{ include "solar-controller.subjects" . }}
{{- end }}
{{- if .Values.metrics.secure.enabled }}
---
# The controller asks the API server who may read the metrics.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  {{- include "solar-controller.clusterMetadata" (list . "-auth-delegator") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:auth-delegator
{{ include "solar-controller.subjects" . }}
---
# Bind this role to the service account of Prometheus.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "solar-controller.clusterMetadata" (list . "-metrics-reader") | nindent 2 }}
rules:
  - nonResourceURLs: [/metrics]
    verbs: [get]
{{- end }}
