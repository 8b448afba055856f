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
              registry:
                description: Host of the registry, with an optional port and path.
                maxLength: 300
                minLength: 1
                type: string
              repository:
                description: Repository in that registry.
                maxLength: 1024
                minLength: 1
                type: string
              scheme:
                description: >-
                  Scheme of the registry, such as `oci` or `https`. This controller does not use
                  it.
                type: string
            required:
            - registry
            - repository
            - scheme
            type: object
        required:
        - spec
        title: Component
        type: object
    served: true
    storage: true
