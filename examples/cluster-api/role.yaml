# The account for enrol.sh. It can administer every cluster in `clusters`, and get a token of any account in `fleet`. So it has a
# namespace of its own, in which only the platform team may run Pods.
apiVersion: v1
kind: Namespace
metadata: {name: solar-enrol}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: solar-enrol, namespace: solar-enrol}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: solar-connect, namespace: fleet}
rules:
  # `connect` can only give an agent the rights that it has itself: list and watch here, and the tokens below.
  - apiGroups: [solar.opendefense.cloud]
    resources: [targets]
    verbs: [get, list, watch, create, patch]
  # Only the script lists them.
  - apiGroups: [solar.opendefense.cloud]
    resources: [targetreports]
    verbs: [get, list, create, patch]
  - apiGroups: [solar.opendefense.cloud]
    resources: [registries]
    verbs: [get, list]
  # For RegistryBindings with a selector in other namespaces.
  - apiGroups: [solar.opendefense.cloud]
    resources: [referencegrants]
    verbs: [list]
  # The account of each agent.
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [create, patch]
  - apiGroups: [""]
    resources: [serviceaccounts/token]
    verbs: [create]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: [create, patch]
  # The Secrets in --pull-secret.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [charts-pull]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: solar-connect, namespace: fleet}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: solar-connect}
subjects: [{kind: ServiceAccount, name: solar-enrol, namespace: solar-enrol}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: solar-connect}
rules:
  # A binding in any namespace can give a Target another pull Secret. Also allow `get` for Registries outside of `fleet`, if you have any.
  - apiGroups: [solar.opendefense.cloud]
    resources: [registrybindings]
    verbs: [list]
  # An outdated CRD could hide that charts are signed.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [registries.solar.opendefense.cloud]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: solar-connect}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: solar-connect}
subjects: [{kind: ServiceAccount, name: solar-enrol, namespace: solar-enrol}]
---
# For the script: the Clusters, and their kubeconfigs. A kubeconfig can name a command to run, so trust all who may write these Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: solar-enrol, namespace: clusters}
rules:
  - apiGroups: [cluster.x-k8s.io]
    resources: [clusters]
    verbs: [list]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: solar-enrol, namespace: clusters}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: solar-enrol}
subjects: [{kind: ServiceAccount, name: solar-enrol, namespace: solar-enrol}]
