# kubectl does not merge the defaults, so its Releases would reach all clusters at once. `build` and `apply` set the annotations.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: solar-new-releases-NAMESPACE}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: "NAMESPACE"}}
    resourceRules:
      - {apiGroups: [solar.opendefense.cloud], apiVersions: ["*"], resources: [releases], operations: [CREATE]}
  validations:
    - expression: >-
        has(object.spec.rollout) || has(object.metadata.annotations) &&
        ['source-commit', 'applied'].exists(name, 'solar.opendefense.cloud/' + name in object.metadata.annotations)
      message: >-
        this new Release has no spec.rollout, so its changes would reach all clusters at once.
        Use `solar-controller apply`, which merges your defaults, or add spec.rollout. To restore a backup, first run
        `kubectl delete validatingadmissionpolicybinding solar-new-releases-NAMESPACE`
      # `apply` checks the Releases of a missing namespace by a dry run in this one, and ignores this reason there.
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: solar-new-releases-NAMESPACE}
spec: {policyName: solar-new-releases-NAMESPACE, validationActions: [Deny]}
