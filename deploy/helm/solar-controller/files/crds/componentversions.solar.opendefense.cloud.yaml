apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: componentversions.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: ComponentVersion
    plural: componentversions
    shortNames:
    - cv
    singular: componentversion
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.componentRef.name
      name: Component
      type: string
    - jsonPath: .spec.tag
      name: Tag
      type: string
    - jsonPath: .status.conditions[?(@.type=="Available")].status
      name: Available
      type: string
    - jsonPath: .status.conditions[?(@.type=="Available")].reason
      name: Reason
      type: string
    - jsonPath: .spec.componentName
      name: Component Name
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A version of a Component: its resources, and which of them is installed."
        properties:
          spec:
            description: "A version of a Component: its resources, and which of them is installed."
            properties:
              componentName:
                description: >-
                  Component name in the descriptor's repository. Defaults to the name in the
                  Component's repository.
                maxLength: 1024
                nullable: true
                type: string
              componentRef:
                description: >-
                  The Component, in this namespace. Without it, the version needs
                  `componentName`, and no Component has to exist.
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
              digest:
                description: >-
                  Digest of the component descriptor's manifest. For a plain chart, the digest in
                  the entrypoint's `tag`.
                maxLength: 256
                nullable: true
                type: string
              entrypoint:
                description: The resource that is installed on a target cluster.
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
              namespace:
                description: Repository prefix of the component descriptor.
                maxLength: 1024
                nullable: true
                type: string
              registry:
                description: >-
                  Host of the registry with the component descriptor, with an optional path.
                  Defaults to the Component's registry.
                maxLength: 300
                nullable: true
                type: string
              repository:
                description: >-
                  The repository prefix, followed by the component name. It only counts if
                  `namespace` is not set.
                maxLength: 1024
                nullable: true
                type: string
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
                      description: Tag, digest (`@sha256:...`), or both (`1.0@sha256:...`).
                      maxLength: 256
                      type: string
                  required:
                  - repository
                  - tag
                  type: object
                description: The resources of this version by name.
                maxProperties: 5000
                type: object
              scheme:
                description: "Scheme of that registry, such as `https`. This controller does not use it: the Registry decides on the protocol."
                maxLength: 32
                nullable: true
                type: string
              tag:
                description: Version tag of the component.
                maxLength: 128
                minLength: 1
                type: string
            required:
            - entrypoint
            - resources
            - tag
            type: object
            x-kubernetes-validations:
            - message: "a ComponentVersion needs the name of its component: set spec.componentRef or spec.componentName"
              rule: >-
                has(self.componentRef) || has(self.componentName) &&
                self.componentName.matches('[A-Za-z0-9]')
          status:
            default:
              observedGeneration: -1
            description: The observed state of the component descriptor.
            nullable: true
            properties:
              conditions:
                default: []
                description: The conditions `Ready`, `Available`, `ChartAvailable` and `TagMoved`.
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
              descriptorMissingSince:
                description: >-
                  Since when the descriptor has been missing without interruption. Present only
                  during the grace period.
                format: date-time
                nullable: true
                type: string
              missingDescriptor:
                description: >-
                  The descriptor that is missing, as host, repository and digest. The grace
                  period starts again for another one.
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that the conditions describe.
                format: int64
                nullable: true
                type: integer
              observedRecheck:
                description: The last value of the recheck annotation that caused a check.
                nullable: true
                type: string
              tagDigest:
                description: The digest that its tag has now, while it has the condition `TagMoved`.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: ComponentVersion
        type: object
    selectableFields:
    - jsonPath: .spec.componentRef.name
    - jsonPath: .spec.digest
    served: true
    storage: true
    subresources:
      status: {}
