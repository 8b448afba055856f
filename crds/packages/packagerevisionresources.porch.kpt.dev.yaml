apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: packagerevisionresources.porch.kpt.dev
spec:
  group: porch.kpt.dev
  names:
    kind: PackageRevisionResources
    plural: packagerevisionresources
    singular: packagerevisionresources
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.packageName
      name: Package
      type: string
    - jsonPath: .spec.workspaceName
      name: WorkspaceName
      type: string
    - jsonPath: .spec.revision
      name: Revision
      type: integer
    - jsonPath: .spec.repository
      name: Repository
      type: string
    - jsonPath: .status.conditions[?(@.type=="Rendered")].status
      name: Rendered
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: The files of the PackageRevision of the same name.
        properties:
          spec:
            description: The files of the PackageRevision of the same name and namespace.
            properties:
              packageName:
                description: Name of the package.
                type: string
              repository:
                description: The repository that the package belongs to.
                type: string
              resources:
                additionalProperties:
                  type: string
                default: {}
                description: The text of each file by its path.
                type: object
              revision:
                description: Number of the published revision. From then on the content is fixed.
                format: int64
                nullable: true
                type: integer
              workspaceName:
                description: "`spec.workspaceName` of the PackageRevision."
                type: string
            type: object
            x-kubernetes-validations:
            - message: "the package is published, and its content cannot be changed: create another PackageRevision with spec.source.copyFrom"
              rule: "!has(oldSelf.revision) || oldSelf.revision == 0 || self == oldSelf"
          status:
            default:
              observedGeneration: -1
            description: The result of the last rendering.
            nullable: true
            properties:
              conditions:
                description: "`Rendered`, and a summary of it for programs that do not know this kind."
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
                description: The `metadata.generation` of the files that the status is about.
                format: int64
                nullable: true
                type: integer
              renderStatus:
                description: What the functions did.
                nullable: true
                properties:
                  error:
                    description: Why the rendering failed.
                    type: string
                  result:
                    description: The results of all functions that ran.
                    nullable: true
                    properties:
                      exitCode:
                        default: 0
                        description: 0 if all functions succeeded.
                        format: int32
                        maximum: 2147483647.0
                        minimum: -2147483648.0
                        type: integer
                      items:
                        description: One item for each function.
                        items:
                          description: What one function did.
                          properties:
                            exec:
                              description: The command, for a function that is a program.
                              type: string
                            exitCode:
                              default: 0
                              description: 0 if it succeeded.
                              format: int32
                              maximum: 2147483647.0
                              minimum: -2147483648.0
                              type: integer
                            image:
                              description: Its image.
                              type: string
                            results:
                              description: Its messages.
                              items:
                                description: A message of a function.
                                properties:
                                  field:
                                    description: The field that it is about.
                                    nullable: true
                                    properties:
                                      currentValue:
                                        description: Its value.
                                        type: string
                                      path:
                                        default: ""
                                        description: Its path, such as `spec.replicas`.
                                        type: string
                                      proposedValue:
                                        description: The value that the function proposes.
                                        type: string
                                    type: object
                                  file:
                                    description: The file that it is about.
                                    nullable: true
                                    properties:
                                      index:
                                        default: 0
                                        description: Position of the resource in the file, from 0.
                                        format: int64
                                        type: integer
                                      path:
                                        default: ""
                                        description: Its path in the package.
                                        type: string
                                    type: object
                                  message:
                                    default: ""
                                    description: The message.
                                    type: string
                                  resourceRef:
                                    description: The resource that it is about.
                                    nullable: true
                                    properties:
                                      apiVersion:
                                        description: Its `apiVersion`.
                                        type: string
                                      kind:
                                        description: Its kind.
                                        type: string
                                      name:
                                        description: Its name.
                                        type: string
                                      namespace:
                                        description: Its namespace.
                                        type: string
                                    type: object
                                  severity:
                                    description: "`error`, `warning` or `info`."
                                    type: string
                                  tags:
                                    additionalProperties:
                                      type: string
                                    description: What the function adds.
                                    type: object
                                type: object
                              type: array
                            stderr:
                              description: What it wrote to its log.
                              type: string
                          type: object
                        type: array
                    type: object
                type: object
            type: object
        required:
        - spec
        title: PackageRevisionResources
        type: object
    served: true
    storage: true
    subresources:
      status: {}
