# For the controllers PackageRevision and Component only; a test compares it with the requests that the controller sends.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: solar-controller-packages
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
