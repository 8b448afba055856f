# For `solar-controller apply`, also with --wait. Apply this file with `-n NAMESPACE`.
# For further kinds and namespaces, see `solar-controller docs pipelines#accounts`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: solar-apply
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: solar-apply
rules:
  # The kinds that you write.
  - apiGroups: [solar.opendefense.cloud]
    resources: [components, componentversions, profiles, referencegrants, registries, registrybindings, releasebindings, releases, targets]
    verbs: [get, list, watch, create, update, patch, delete]
  # For `plan` and `status`. `apply` also reads the reports before it moves a registry.
  - apiGroups: [solar.opendefense.cloud]
    resources: [releaserevisions, renderartifacts, renderbindings, rendertasks, rolloutchecks, targetreports]
    verbs: [list, watch]
  # The record of the set. With `--name NAME`, it is solar-set-NAME.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [solar-set-fleet]
    verbs: [get, list, watch, update]
  # RBAC cannot restrict this verb to a name.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: solar-apply
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: solar-apply
subjects:
  - {kind: ServiceAccount, name: solar-apply}
---
# For `solar-controller wait`. It only reads.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: solar-follow
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: solar-follow
rules:
  # The kinds that you write.
  - apiGroups: [solar.opendefense.cloud]
    resources: [components, componentversions, profiles, referencegrants, registries, registrybindings, releasebindings, releases, targets]
    verbs: [list, watch]
  # For `plan` and `status`.
  - apiGroups: [solar.opendefense.cloud]
    resources: [releaserevisions, renderartifacts, renderbindings, rendertasks, rolloutchecks, targetreports]
    verbs: [list, watch]
  # The record of the set. With `--name NAME`, it is solar-set-NAME.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [solar-set-fleet]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: solar-follow
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: solar-follow
subjects:
  - {kind: ServiceAccount, name: solar-follow}
