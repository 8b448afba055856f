apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rolloutchecks.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: RolloutCheck
    plural: rolloutchecks
    shortNames:
    - rchk
    singular: rolloutcheck
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.releaseRef.name
      name: Release
      type: string
    - jsonPath: .spec.revision
      name: Revision
      type: string
    - jsonPath: .spec.stage
      name: Stage
      type: string
    - jsonPath: .spec.name
      name: Check
      type: string
    - jsonPath: .spec.result
      name: Result
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          The result of a test or a review of one revision, for one stage. `rollout
          check` creates it.
        properties:
          spec:
            description: The result of a test or a review of one revision, for one stage.
            properties:
              attempt:
                description: >-
                  The attempt that was tested, as in `status.rollout.attempts` of the Release. By
                  default the one in which it was created.
                format: int32
                maximum: 2147483647.0
                minimum: 1.0
                nullable: true
                type: integer
              author:
                description: >-
                  The user who has created it. Only the admission policy makes that more than a
                  claim.
                maxLength: 512
                minLength: 1
                type: string
              link:
                description: The address of a page with details.
                maxLength: 512
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: >-
                    link must be an http or https address in ASCII without spaces, such as
                    https://ci.example/runs/7
                  rule: self.matches(r'^https?://[!-~]+$')
              message:
                description: What was found.
                maxLength: 1024
                nullable: true
                type: string
              name:
                description: Name of the check.
                maxLength: 63
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: name must be lower-case letters, digits and inner hyphens, such as web-1
                  rule: self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              releaseRef:
                description: >-
                  The Release. It may be in another namespace if a ReferenceGrant in this one
                  requires the check.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                  namespace:
                    description: Namespace of the object. Defaults to that of the referring object.
                    maxLength: 63
                    nullable: true
                    type: string
                required:
                - name
                type: object
                x-kubernetes-map-type: atomic
              result:
                description: "`Passed` or `Failed`. The latest result counts."
                enum:
                - Passed
                - Failed
                type: string
              revision:
                description: The revision.
                maxLength: 10
                type: string
                x-kubernetes-validations:
                - message: revision must be a revision as rollout history lists it, such as r3f9a01c2e
                  rule: self.matches(r'^r[0-9a-f]{9}$')
              scope:
                description: "For a check of a ReferenceGrant: its `scope` in `status.openChecks` of the Release. `Passed` only counts with it."
                maxLength: 64
                type: string
              stage:
                description: The stage that needs the check; `all` for a Release without stages.
                maxLength: 63
                minLength: 1
                type: string
            required:
            - author
            - name
            - releaseRef
            - result
            - revision
            - stage
            type: object
        required:
        - spec
        title: RolloutCheck
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec
          message: "spec is immutable: record another result instead"
          rule: self.spec == oldSelf.spec
    selectableFields:
    - jsonPath: .spec.releaseRef.name
    served: true
    storage: true
