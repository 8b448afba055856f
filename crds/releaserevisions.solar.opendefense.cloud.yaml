apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: releaserevisions.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: ReleaseRevision
    plural: releaserevisions
    shortNames:
    - rrev
    singular: releaserevision
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.releaseRef.name
      name: Release
      type: string
    - jsonPath: .spec.componentVersionRef.name
      name: ComponentVersion
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Everything that determines the charts of a Release at one time. The controller
          creates it.
        properties:
          spec:
            description: Everything that determines the charts of a Release at one time.
            properties:
              componentRef:
                description: As in the ComponentVersion.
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
              componentVersionRef:
                description: As in the Release. Another namespace needs the same ReferenceGrant.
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
              entrypoint:
                description: As in the ComponentVersion.
                properties:
                  resourceName:
                    description: Key in `resources`.
                    maxLength: 253
                    type: string
                  type:
                    description: How it is installed. Only `helm` can be rendered.
                    enum:
                    - helm
                    - kro
                    type: string
                required:
                - resourceName
                - type
                type: object
              overrides:
                description: As in the Release.
                items:
                  description: Values for some Targets.
                  properties:
                    targetSelector:
                      description: Selects the Targets by their labels. It must not be empty.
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
                    values:
                      default: {}
                      description: Helm values.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetSelector
                  type: object
                type: array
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
              resources:
                additionalProperties:
                  description: Address of a resource, and how to install it.
                  properties:
                    helm:
                      description: Present for Helm charts.
                      nullable: true
                      properties:
                        appVersion:
                          description: Version of the application that the chart installs.
                          maxLength: 256
                          nullable: true
                          type: string
                        description:
                          description: Description of the chart.
                          maxLength: 4096
                          nullable: true
                          type: string
                        name:
                          description: Name of the chart.
                          maxLength: 250
                          type: string
                        valuesTemplate:
                          description: Values that were rendered at discovery, as YAML text. They are used unchanged.
                          maxLength: 1048576
                          nullable: true
                          type: string
                        version:
                          description: Version of the chart.
                          maxLength: 256
                          type: string
                      required:
                      - name
                      - version
                      type: object
                    insecure:
                      default: false
                      description: Whether the registry uses plain HTTP.
                      type: boolean
                    repository:
                      description: Host and repository, without a tag.
                      maxLength: 1024
                      type: string
                    tag:
                      description: Tag, or a digest that begins with `@` (`@sha256:...`).
                      maxLength: 256
                      type: string
                  required:
                  - repository
                  - tag
                  type: object
                description: As in the ComponentVersion.
                maxProperties: 5000
                type: object
              targetNamespace:
                description: As in the Release.
                nullable: true
                type: string
              values:
                description: As in the Release.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              valuesFromTarget:
                description: As in the Release.
                items:
                  description: A value that is copied from the Target.
                  properties:
                    from:
                      description: "`name`, `namespace`, `labels.KEY`, `userdata` or `userdata.PATH`."
                      maxLength: 512
                      type: string
                    optional:
                      description: Whether a Target may lack the value.
                      type: boolean
                    to:
                      description: The path in the values, such as `ingress.host`. Write a dot in a key as `\.`.
                      maxLength: 512
                      type: string
                  required:
                  - from
                  - to
                  type: object
                type: array
            required:
            - componentRef
            - componentVersionRef
            - entrypoint
            - releaseRef
            - resources
            type: object
        required:
        - spec
        title: ReleaseRevision
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec
          message: "spec is immutable: edit the Release instead"
          rule: self.spec == oldSelf.spec
    selectableFields:
    - jsonPath: .spec.releaseRef.name
    served: true
    storage: true
