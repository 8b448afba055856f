apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: components.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: Component
    plural: components
    shortNames:
    - comp
    singular: component
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.registry
      name: Registry
      type: string
    - jsonPath: .spec.repository
      name: Repository
      type: string
    - jsonPath: .status.conditions[?(@.type=="Discovered")].reason
      name: Discovery
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A software component in a registry. Its versions are ComponentVersions.
        properties:
          spec:
            description: A software component in a registry. Its versions are ComponentVersions.
            properties:
              helmRepository:
                description: >-
                  A chart in a Helm repository on the host `registry`. Discovery copies the
                  highest version in `semver`.
                nullable: true
                properties:
                  chart:
                    description: Name of the chart.
                    maxLength: 250
                    minLength: 1
                    type: string
                  copyTo:
                    description: The Registry that gets the copies. By default the one that Targets use.
                    nullable: true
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
                  url:
                    description: Address of the repository, without `/index.yaml`.
                    maxLength: 1024
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        url must be an http or https address without a user or a query, such as
                        https://charts.example
                      rule: self.matches(r'^https?://[^@?#\s]+$')
                required:
                - chart
                - url
                type: object
              package:
                description: >-
                  A kpt package in this namespace. Each published revision becomes a chart in
                  `registry`, and a ComponentVersion.
                nullable: true
                properties:
                  packageName:
                    description: "`spec.packageName` of its PackageRevisions."
                    maxLength: 1024
                    minLength: 1
                    type: string
                  repository:
                    description: "`spec.repository` of its PackageRevisions."
                    maxLength: 1024
                    minLength: 1
                    type: string
                required:
                - packageName
                - repository
                type: object
              registry:
                description: Host of the registry, with an optional port and path.
                maxLength: 300
                minLength: 1
                type: string
              repository:
                description: >-
                  Repository in that registry. Required, except with `package` or
                  `helmRepository`.
                maxLength: 1024
                minLength: 1
                type: string
              scheme:
                description: >-
                  Scheme of the registry, such as `oci` or `https`. This controller does not use
                  it.
                type: string
              semver:
                description: |-
                  Range of versions, such as `6.x`. With it, `repository` is a Helm chart, and discovery creates a ComponentVersion for
                  each tag in the range.
                maxLength: 256
                minLength: 1
                nullable: true
                type: string
            required:
            - registry
            type: object
            x-kubernetes-validations:
            - message: >-
                a Component needs spec.repository or spec.helmRepository, or spec.package
                without spec.semver
              rule: "has(self.__package__) ? !has(self.semver) : has(self.repository) || has(self.helmRepository)"
          status:
            description: The observed state of a Component whose versions the controller creates.
            nullable: true
            properties:
              conditions:
                default: []
                description: The condition `Discovered`.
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
              discovery:
                description: The result of discovery.
                nullable: true
                properties:
                  goneVersions:
                    description: "For the chart of a Release: the versions in the range that have a ComponentVersion, and are no longer listed."
                    items:
                      type: string
                    type: array
                  lastRequest:
                    description: "For the chart of a Release: the last value of the annotation `reconcile` that a scan has answered."
                    nullable: true
                    type: string
                  lastScanTime:
                    description: >-
                      When the last scan ended. For an unchanged result, it is only renewed after an
                      hour, or after two intervals if that is longer.
                    format: date-time
                    nullable: true
                    type: string
                  moved:
                    default: 0
                    description: Number of these tags that have moved to another digest.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  otherTags:
                    description: "If no tag is in the range: a sentence about the other tags."
                    nullable: true
                    type: string
                  repositories:
                    default: 0
                    description: Number of repositories that were read.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  skipped:
                    default: 0
                    description: Number of tags and repositories that were skipped.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  skippedVersions:
                    description: The first 20 that were skipped.
                    items:
                      description: A version that has no ComponentVersion.
                      properties:
                        message:
                          default: ""
                          description: Why it was skipped, for people.
                          type: string
                        reason:
                          default: ""
                          description: Why it was skipped, as one word.
                          type: string
                        repository:
                          default: ""
                          description: Its repository.
                          type: string
                        tag:
                          default: ""
                          description: Its tag; empty if the tags of the repository cannot be listed.
                          type: string
                      type: object
                    maxItems: 20
                    type: array
                  versions:
                    default: 0
                    description: Number of tags that have a ComponentVersion.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                type: object
            type: object
        required:
        - spec
        title: Component
        type: object
    served: true
    storage: true
    subresources:
      status: {}
