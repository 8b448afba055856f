apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: profiles.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: Profile
    plural: profiles
    shortNames:
    - prf
    singular: profile
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.releaseRef.name
      name: Release
      type: string
    - jsonPath: .status.matchedTargets
      name: Matched
      type: integer
    - jsonPath: .status.conditions[?(@.type=="EmptySelector")].reason
      name: Selects
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Binds a Release to every Target whose labels match.
        properties:
          spec:
            description: Binds a Release to every Target whose labels match.
            properties:
              releaseRef:
                description: The Release, in this namespace.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
                x-kubernetes-map-type: atomic
              targetSelector:
                description: Selects the Targets to bind. An empty selector selects all Targets.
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
              userdata:
                description: Free-form data for your own use. This controller does not use it.
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - releaseRef
            - targetSelector
            type: object
          status:
            default:
              observedGeneration: -1
            description: The bindings of the Profile.
            nullable: true
            properties:
              cause:
                description: Why bindings are refused, if the reason of the condition does not say it.
                nullable: true
                properties:
                  host:
                    description: The registry host that the cause is about, or the address of a repository.
                    nullable: true
                    type: string
                  kind:
                    description: Kind of the object that the cause is about.
                    nullable: true
                    type: string
                  name:
                    description: Name of that object.
                    nullable: true
                    type: string
                  namespace:
                    description: Namespace of that object.
                    nullable: true
                    type: string
                  type:
                    description: "`Object`, `Secret`, `Host`, `Quota`, `NoRegistryBinding` or `NoRepository`. Later versions may add types."
                    type: string
                required:
                - type
                type: object
                x-kubernetes-map-type: atomic
              conditions:
                default: []
                description: Conditions of the Profile.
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
              matchedTargets:
                default: 0
                description: Number of bound Targets.
                format: int64
                type: integer
              observedGeneration:
                description: Generation of the spec that the conditions describe.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Profile
        type: object
    selectableFields:
    - jsonPath: .spec.releaseRef.name
    served: true
    storage: true
    subresources:
      status: {}
