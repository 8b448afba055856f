# Only a user with the verb `pass` for the name of a check can record its result, and only in their own name.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: solar-rollout-checks
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [solar.opendefense.cloud]
        apiVersions: ["*"]
        resources: [rolloutchecks]
        operations: [CREATE]
  validations:
    - expression: object.spec.author == request.userInfo.username
      messageExpression: "'spec.author must be your own name, ' + request.userInfo.username"
      reason: Forbidden
    - expression: >-
        authorizer.group('solar.opendefense.cloud').resource('rolloutchecks').namespace(request.namespace)
        .name(object.spec.name).check('pass').allowed()
      messageExpression: "'you lack the verb pass for rolloutchecks with the name ' + object.spec.name"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: solar-rollout-checks
spec:
  policyName: solar-rollout-checks
  validationActions: [Deny]
---
# For `rollout check`. It allows every name of a check; a copy with resourceNames in its last rule only allows those.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: solar-checker
rules:
  - apiGroups: [solar.opendefense.cloud]
    resources: [releases]
    verbs: [get]
  - apiGroups: [solar.opendefense.cloud]
    resources: [rolloutchecks]
    verbs: [create]
  - apiGroups: [solar.opendefense.cloud]
    resources: [rolloutchecks]
    verbs: [pass]
---
# Commands and the page only believe the author of a check if they can see the policy.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: solar-rollout-checks-policy-reader
rules:
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
    resourceNames: [solar-rollout-checks]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: solar-rollout-checks-policy-reader
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: solar-rollout-checks-policy-reader
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: system:authenticated
