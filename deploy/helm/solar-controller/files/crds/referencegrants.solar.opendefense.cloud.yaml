apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: referencegrants.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: ReferenceGrant
    plural: referencegrants
    shortNames:
    - rg
    singular: referencegrant
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Allows objects of other namespaces to refer to objects of this one.
        properties:
          spec:
            description: Allows objects of other namespaces to refer to objects in this namespace.
            properties:
              from:
                description: Kinds and namespaces that references may come from.
                items:
                  description: A kind in another namespace that may refer to objects here.
                  properties:
                    group:
                      description: API group of the referring object.
                      maxLength: 253
                      type: string
                    kind:
                      description: Kind of the referring object.
                      maxLength: 63
                      minLength: 1
                      type: string
                    namespace:
                      description: Namespace of the referring object.
                      maxLength: 63
                      minLength: 1
                      type: string
                  required:
                  - group
                  - kind
                  - namespace
                  type: object
                maxItems: 256
                minItems: 1
                type: array
              to:
                description: Kinds in this namespace that they may point to.
                items:
                  description: A kind in this namespace that may be referred to.
                  properties:
                    group:
                      description: API group of the referenced object.
                      maxLength: 253
                      type: string
                    kind:
                      description: Kind of the referenced object.
                      maxLength: 63
                      minLength: 1
                      type: string
                  required:
                  - group
                  - kind
                  type: object
                maxItems: 256
                minItems: 1
                type: array
            required:
            - from
            - to
            type: object
        required:
        - spec
        title: ReferenceGrant
        type: object
    served: true
    storage: true
