apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: renderbindings.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: RenderBinding
    plural: renderbindings
    shortNames:
    - rbin
    singular: renderbinding
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.renderArtifactRef.name
      name: Artifact
      type: string
    - jsonPath: .spec.ownerKind
      name: Owner Kind
      type: string
    - jsonPath: .spec.ownerName
      name: Owner Name
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Keeps a RenderArtifact for one owner that uses it.
        properties:
          spec:
            description: Keeps a RenderArtifact for one owner that uses it.
            properties:
              ownerKind:
                description: Kind of the owner.
                maxLength: 63
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "spec.ownerKind is immutable: delete the RenderBinding and create another one"
                  rule: self == oldSelf
              ownerName:
                description: Name of the owner.
                maxLength: 253
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "spec.ownerName is immutable: delete the RenderBinding and create another one"
                  rule: self == oldSelf
              ownerNamespace:
                description: Namespace of the owner.
                maxLength: 63
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "spec.ownerNamespace is immutable: delete the RenderBinding and create another one"
                  rule: self == oldSelf
              registryRef:
                description: The owner's Registry. The artifact uses the Registry of one of its bindings.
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
              renderArtifactRef:
                description: The artifact, in this namespace.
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
                x-kubernetes-validations:
                - message: "spec.renderArtifactRef is immutable: delete the RenderBinding and create another one"
                  rule: self == oldSelf
            required:
            - ownerKind
            - ownerName
            - ownerNamespace
            - renderArtifactRef
            type: object
            x-kubernetes-map-type: atomic
        required:
        - spec
        title: RenderBinding
        type: object
    selectableFields:
    - jsonPath: .spec.renderArtifactRef.name
    - jsonPath: .spec.ownerName
    served: true
    storage: true
