apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: solar-controller-discovery
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: solar-controller-discovery
subjects:
  - kind: ServiceAccount
    name: solar-controller
    namespace: solar-system
