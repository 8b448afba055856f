apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: renderartifacts.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: RenderArtifact
    plural: renderartifacts
    shortNames:
    - ra
    singular: renderartifact
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.repository
      name: Repository
      type: string
    - jsonPath: .spec.tag
      name: Tag
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.chartURL
      name: ChartURL
      type: string
    - jsonPath: .status.conditions[?(@.type=="OCICleanup")].reason
      name: Cleanup
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A pushed OCI tag. It exists as long as a RenderBinding refers to it.
        properties:
          spec:
            description: A pushed OCI tag. It exists as long as a RenderBinding refers to it.
            properties:
              baseURL:
                description: Host of the registry.
                maxLength: 300
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "spec.baseURL is immutable: delete the RenderArtifact and let another one be created"
                  rule: self == oldSelf
              registryRef:
                description: The Registry whose credentials are used to delete the tag.
                nullable: true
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
              renderTaskRef:
                description: >-
                  Name of the RenderTask that pushed the tag first, or of the PackageRevision
                  that the chart is made of.
                maxLength: 253
                minLength: 1
                type: string
              repository:
                description: Repository on that host.
                maxLength: 1024
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "spec.repository is immutable: delete the RenderArtifact and let another one be created"
                  rule: self == oldSelf
              tag:
                description: The tag.
                maxLength: 128
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "spec.tag is immutable: delete the RenderArtifact and let another one be created"
                  rule: self == oldSelf
            required:
            - baseURL
            - renderTaskRef
            - repository
            - tag
            type: object
            x-kubernetes-map-type: atomic
          status:
            default:
              observedGeneration: -1
            description: The observed state of the tag.
            nullable: true
            properties:
              cause:
                description: Why the tag is not deleted, if the reason of the condition does not say it.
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
              chartURL:
                description: "`oci://` address of the chart."
                nullable: true
                type: string
              conditions:
                default: []
                description: The conditions `Ready` and `OCICleanup`.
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
              digest:
                description: >-
                  Digest of the chart. Absent before the first push, and after the tag was lost
                  or overwritten.
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that the conditions describe.
                format: int64
                nullable: true
                type: integer
              signatures:
                description: The signatures that may be in the registry. They are deleted with the tag.
                items:
                  description: The signatures of one chart.
                  properties:
                    chart:
                      description: Digest of the signed chart.
                      type: string
                    manifests:
                      description: Digests of the index, and then of the signatures that it lists.
                      items:
                        type: string
                      type: array
                  required:
                  - chart
                  - manifests
                  type: object
                type: array
            type: object
        required:
        - spec
        title: RenderArtifact
        type: object
    selectableFields:
    - jsonPath: .spec.repository
    - jsonPath: .spec.registryRef.name
    served: true
    storage: true
    subresources:
      status: {}
