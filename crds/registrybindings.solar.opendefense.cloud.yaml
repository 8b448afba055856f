apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registrybindings.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: RegistryBinding
    plural: registrybindings
    shortNames:
    - rb
    singular: registrybinding
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.name
      name: Target
      type: string
    - jsonPath: .spec.registryRef.name
      name: Registry
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Provides Targets with the pull secret for a registry's host.
        properties:
          spec:
            description: Provides Targets with the pull secret for a registry's host.
            properties:
              registryRef:
                description: The Registry, in this namespace.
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
              targetRef:
                description: >-
                  The Target. Another namespace needs a ReferenceGrant there. Required, except
                  with `targetSelector`.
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
              targetSelector:
                description: >-
                  Selects the Targets, instead of `targetRef`. An empty selector selects all
                  Targets.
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
            required:
            - registryRef
            type: object
            x-kubernetes-validations:
            - message: a RegistryBinding needs exactly one of spec.targetRef and spec.targetSelector
              rule: has(self.targetRef) != has(self.targetSelector)
          status:
            default:
              observedGeneration: -1
            description: Whether the binding has an effect.
            nullable: true
            properties:
              conditions:
                default: []
                description: Conditions of the binding.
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
              observedGeneration:
                description: Generation of the spec that the conditions describe.
                format: int64
                nullable: true
                type: integer
              targetNamespaces:
                description: >-
                  The other namespaces with selected Targets. A namespace stays listed after it
                  has revoked its ReferenceGrant.
                items:
                  type: string
                type: array
            type: object
        required:
        - spec
        title: RegistryBinding
        type: object
    selectableFields:
    - jsonPath: .spec.targetRef.name
    - jsonPath: .spec.registryRef.name
    served: true
    storage: true
    subresources:
      status: {}
