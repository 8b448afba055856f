apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: releases.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: Release
    plural: releases
    shortNames:
    - rel
    singular: release
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.componentVersionRef.name
      name: ComponentVersion
      type: string
    - jsonPath: .status.conditions[?(@.type=="ComponentVersionResolved")].status
      name: Resolved
      type: string
    - jsonPath: .status.targets.installed
      name: Installed
      type: integer
    - jsonPath: .status.targets.installing
      name: Installing
      type: integer
    - jsonPath: .status.targets.failed
      name: Failed
      type: integer
    - jsonPath: .status.targets.unknown
      name: Unknown
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ComponentVersion with the values for its installation.
        properties:
          spec:
            description: A ComponentVersion with the values for its installation.
            properties:
              antiAffinity:
                description: Releases with matching labels are not installed on the same Target.
                nullable: true
                properties:
                  matchExpressions:
                    description: Requirements that must all be met.
                    items:
                      properties:
                        key:
                          description: The label key.
                          type: string
                        operator:
                          description: In, NotIn, Exists or DoesNotExist.
                          type: string
                        values:
                          description: The values for In and NotIn; empty for Exists and DoesNotExist.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: Labels that an object must have, with their values.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              componentVersionRef:
                description: The ComponentVersion to install. Another namespace needs a ReferenceGrant there.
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
              failedJobTTL:
                description: Accepted for compatibility; has no effect. Seconds.
                format: int32
                maximum: 2147483647.0
                minimum: -2147483648.0
                nullable: true
                type: integer
              priority:
                default: 0
                description: Among Releases with the same unique name, the highest priority wins.
                format: int32
                maximum: 2147483647.0
                minimum: -2147483648.0
                type: integer
              targetNamespace:
                description: >-
                  Namespace of the workload; that of Flux by default. A change is held back while
                  the workload runs.
                maxLength: 63
                nullable: true
                type: string
              uniqueName:
                description: >-
                  A Target installs only one Release with the same unique name. Defaults to the
                  name of the component.
                maxLength: 63
                minLength: 1
                nullable: true
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
                x-kubernetes-validations:
                - message: "spec.uniqueName cannot be changed once set: set it back, or create another Release"
                  rule: self == oldSelf
              values:
                description: Helm values.
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - componentVersionRef
            type: object
            x-kubernetes-validations:
            - message: "spec.uniqueName cannot be removed once set: set it back, or create another Release"
              rule: "!has(oldSelf.uniqueName) || has(self.uniqueName)"
          status:
            default:
              observedGeneration: -1
            description: The resolved references of the Release.
            nullable: true
            properties:
              conditions:
                default: []
                description: The conditions `Ready`, `ComponentVersionResolved` and `Installed`.
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: A human-readable message.
                      type: string
                    observedGeneration:
                      description: The metadata.generation that the condition was set for.
                      format: int64
                      type: integer
                    reason:
                      description: Reason for the status, as one CamelCase word.
                      type: string
                    status:
                      description: True, False or Unknown.
                      type: string
                    type:
                      description: Type of the condition, in CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                  x-kubernetes-map-type: atomic
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              effectiveUniqueName:
                description: "`spec.uniqueName`, or else the name of the component."
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that the conditions describe.
                format: int64
                nullable: true
                type: integer
              renderTaskRef:
                description: Never set; kept for compatibility.
                nullable: true
                type: string
              targets:
                description: >-
                  The Targets that accept the Release, by the state of its current version.
                  Absent if none of them has a report.
                nullable: true
                properties:
                  failed:
                    description: Targets on which it fails, or was suspended or edited.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  installed:
                    description: Targets on which it runs.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  installing:
                    description: Targets that are behind.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  unknown:
                    description: Targets that are silent, or have no report.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                required:
                - failed
                - installed
                - installing
                - unknown
                type: object
            type: object
        required:
        - spec
        title: Release
        type: object
    selectableFields:
    - jsonPath: .spec.componentVersionRef.name
    served: true
    storage: true
    subresources:
      status: {}
