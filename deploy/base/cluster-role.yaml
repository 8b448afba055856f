# The permissions that the controller needs. tests/servers compares them with its requests.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: solar-controller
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
