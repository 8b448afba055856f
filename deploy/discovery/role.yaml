# For `--discovery` only; a test compares it with the requests that the controller sends.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: solar-controller-discovery
rules:
  - apiGroups: [solar.opendefense.cloud]
    resources: [components, componentversions]
    verbs: [create]
  - apiGroups: [solar.opendefense.cloud]
    resources: [components/status]
    verbs: [patch]
