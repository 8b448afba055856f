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
              chart:
                description: As in the Release, with the exact version.
                nullable: true
                properties:
                  copyTo:
                    description: >-
                      The Registry that gets the copies of charts from a Helm repository. By default
                      the one that Targets use.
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
                  name:
                    description: Name of the chart in a Helm repository.
                    maxLength: 250
                    minLength: 1
                    nullable: true
                    type: string
                  url:
                    description: "`oci://HOST/PATH/NAME`, or `https://HOST/PATH` of a Helm repository. A Registry in this namespace must match it."
                    maxLength: 1024
                    pattern: ^(oci|https?)://[^@?#\s]+$
                    type: string
                  version:
                    description: A version, or a range such as `6.7.x`, which follows the highest match.
                    maxLength: 256
                    minLength: 1
                    type: string
                required:
                - url
                - version
                type: object
              componentRef:
                description: The Component of the ComponentVersion.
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
              decryption:
                description: As in the Release.
                nullable: true
                properties:
                  secretRef:
                    description: >-
                      The Secret with the keys, in the namespace of Flux on each cluster. Without it,
                      kustomize-controller uses its own keys.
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
                type: object
              defaults:
                description: >-
                  With `Safe`, fields that are not set get careful values, and `targetNamespace`
                  is required. Off by default.
                enum:
                - Safe
                nullable: true
                type: string
              deletionPolicy:
                description: What happens to a workload when its Release is unbound.
                enum:
                - Uninstall
                - Keep
                nullable: true
                type: string
              dependsOn:
                description: As in the Release.
                items:
                  description: Another Release on the same Target.
                  properties:
                    name:
                      description: Its unique name.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                  required:
                  - name
                  type: object
                type: array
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
              helm:
                description: As in the Release.
                properties:
                  crds:
                    description: >-
                      What happens to the CRDs in the chart's folder `crds`. By default they are
                      created, and upgrades replace them.
                    enum:
                    - Skip
                    - Create
                    - CreateReplace
                    nullable: true
                    type: string
                  disableSchemaValidation:
                    description: >-
                      Whether Helm skips the chart's `values.schema.json`. A schema that refers to
                      other documents needs this.
                    type: boolean
                  disableWait:
                    description: >-
                      Whether Helm skips the wait for the workload's objects, for a chart whose
                      objects never all become ready.
                    type: boolean
                  driftDetection:
                    description: How Flux treats changes that others make to the workload's objects.
                    nullable: true
                    properties:
                      ignore:
                        description: Fields that others may change.
                        items:
                          description: Fields that drift detection ignores.
                          properties:
                            paths:
                              description: >-
                                JSON Pointers, such as `/spec/replicas`. An empty one stands for the whole
                                object.
                              items:
                                maxLength: 512
                                type: string
                              maxItems: 64
                              minItems: 1
                              type: array
                            target:
                              description: The objects; all by default.
                              nullable: true
                              properties:
                                annotationSelector:
                                  description: A selector of the same form for annotations.
                                  maxLength: 1024
                                  nullable: true
                                  type: string
                                group:
                                  description: A regular expression for the API group.
                                  maxLength: 512
                                  nullable: true
                                  type: string
                                kind:
                                  description: A regular expression for the kind.
                                  maxLength: 512
                                  nullable: true
                                  type: string
                                labelSelector:
                                  description: A selector for labels, as for `kubectl -l`.
                                  maxLength: 1024
                                  nullable: true
                                  type: string
                                name:
                                  description: A regular expression for the name.
                                  maxLength: 512
                                  nullable: true
                                  type: string
                                namespace:
                                  description: A regular expression for the namespace.
                                  maxLength: 512
                                  nullable: true
                                  type: string
                                version:
                                  description: A regular expression for the API version.
                                  maxLength: 512
                                  nullable: true
                                  type: string
                              type: object
                          required:
                          - paths
                          type: object
                        maxItems: 64
                        type: array
                      mode:
                        description: >-
                          Whether Flux reverts drift (`enabled`, the default), only records an event
                          (`warn`), or ignores it (`disabled`).
                        enum:
                        - enabled
                        - warn
                        - disabled
                        nullable: true
                        type: string
                    type: object
                  healthCheckExprs:
                    description: >-
                      How Helm's wait and the reports judge custom resources. It needs Flux 2.8 or
                      newer.
                    items:
                      description: CEL expressions that judge the objects of one kind.
                      properties:
                        apiVersion:
                          description: Group and version of the objects.
                          maxLength: 320
                          minLength: 1
                          type: string
                        current:
                          description: True if an object is ready. For the kind ExternalSecret, it has a default.
                          maxLength: 4096
                          minLength: 1
                          type: string
                        failed:
                          description: True if it has failed.
                          maxLength: 4096
                          nullable: true
                          type: string
                        inProgress:
                          description: True if it is on its way.
                          maxLength: 4096
                          nullable: true
                          type: string
                        kind:
                          description: Their kind.
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - apiVersion
                      - kind
                      type: object
                    maxItems: 64
                    type: array
                  keep:
                    description: >-
                      The kinds of objects that Helm never deletes, such as `Namespace`, or `*` for
                      all. The defaults `Safe` keep CRDs and Namespaces.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 16
                    nullable: true
                    type: array
                  namespaceLabels:
                    additionalProperties:
                      type: string
                    description: Labels for the namespace in `spec.targetNamespace`.
                    maxProperties: 64
                    type: object
                  patches:
                    description: Kustomize patches for the objects that the chart renders.
                    items:
                      description: A change of the objects that a chart renders.
                      properties:
                        patch:
                          description: A strategic merge patch or a JSON patch, as YAML or JSON.
                          maxLength: 65536
                          minLength: 1
                          type: string
                        target:
                          description: >-
                            The objects. Without it, a strategic merge patch applies to the object that it
                            names.
                          nullable: true
                          properties:
                            annotationSelector:
                              description: A selector of the same form for annotations.
                              maxLength: 1024
                              nullable: true
                              type: string
                            group:
                              description: A regular expression for the API group.
                              maxLength: 512
                              nullable: true
                              type: string
                            kind:
                              description: A regular expression for the kind.
                              maxLength: 512
                              nullable: true
                              type: string
                            labelSelector:
                              description: A selector for labels, as for `kubectl -l`.
                              maxLength: 1024
                              nullable: true
                              type: string
                            name:
                              description: A regular expression for the name.
                              maxLength: 512
                              nullable: true
                              type: string
                            namespace:
                              description: A regular expression for the namespace.
                              maxLength: 512
                              nullable: true
                              type: string
                            version:
                              description: A regular expression for the API version.
                              maxLength: 512
                              nullable: true
                              type: string
                          type: object
                      required:
                      - patch
                      type: object
                    maxItems: 64
                    type: array
                  releaseName:
                    description: |-
                      Name of the Helm release; by default `bootstrap-UNIQUENAME-COMPONENT`, or with `chart` the unique name. An existing Helm release with this name
                      and storage namespace is upgraded in place. A change is held back while the workload runs.
                    maxLength: 53
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  serverSideApply:
                    description: |-
                      Whether the API server merges the objects, as by default from Flux 2.8 on. It refuses a repeated environment variable.
                      With `takeOwnership` or `crds: Create`, it never does. `false` also turns drift detection off by default, which needs it.
                    nullable: true
                    type: boolean
                  serviceAccountName:
                    description: The ServiceAccount in the namespace of Flux whose rights install the workload.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  storageNamespace:
                    description: |-
                      Namespace in which Helm stores the release; by default that of Flux, or with `chart` the target namespace. A change is held back while the workload
                      runs.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  takeOwnership:
                    description: Whether the workload may take existing objects from other owners.
                    type: boolean
                  test:
                    description: >-
                      Whether the chart's tests run after each installation and upgrade; true by
                      default, and false with `chart`.
                    nullable: true
                    type: boolean
                  timeout:
                    description: >-
                      How long each hook and the wait for Pods may take, such as `20m` or `1h30m`;
                      `5m` by default, and at most `24h`.
                    maxLength: 32
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$
                    type: string
                type: object
              neverAdopts:
                description: "In a RenderTask: whether `helm.releaseName` is a default, so that an existing Helm release must not be upgraded."
                type: boolean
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
                      description: Tag, digest (`@sha256:...`), or both (`1.0@sha256:...`).
                      maxLength: 256
                      type: string
                  required:
                  - repository
                  - tag
                  type: object
                description: As in the ComponentVersion.
                maxProperties: 5000
                type: object
              targetEdits:
                description: >-
                  A hash of the edits of Targets that it rolls out. The other fields are then
                  those of the revision that was stable.
                nullable: true
                type: string
              targetNamespace:
                description: As in the Release.
                nullable: true
                type: string
              values:
                description: As in the Release.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              valuesFrom:
                description: As in the Release.
                items:
                  description: Helm values in an object on the target cluster, in the namespace of Flux.
                  properties:
                    kind:
                      description: "`Secret` or `ConfigMap`."
                      enum:
                      - Secret
                      - ConfigMap
                      type: string
                    name:
                      description: Name of the object.
                      maxLength: 253
                      minLength: 1
                      type: string
                    optional:
                      description: Whether the object may be missing. A missing key is always a failure.
                      type: boolean
                    targetPath:
                      description: >-
                        The path of a single value, such as `auth.password`. The key's text is then
                        read as by `helm --set`.
                      maxLength: 250
                      minLength: 1
                      nullable: true
                      pattern: ^([-a-zA-Z0-9_.\\/]|\[[0-9]{1,5}\])+$
                      type: string
                    valuesKey:
                      description: The key in the object's data; `values.yaml` by default.
                      maxLength: 253
                      minLength: 1
                      nullable: true
                      pattern: ^[-._a-zA-Z0-9]+$
                      type: string
                  required:
                  - kind
                  - name
                  type: object
                type: array
              valuesFromTarget:
                description: As in the Release.
                items:
                  description: A value that is copied from the Target.
                  properties:
                    format:
                      description: >-
                        A text with the same sources in braces, such as
                        `shop.{name}.{labels.site}.example.org`. Double a literal brace.
                      maxLength: 512
                      nullable: true
                      type: string
                    from:
                      description: "`name`, `namespace`, `labels.KEY`, `userdata` or `userdata.PATH`. An entry has either this or `format`."
                      maxLength: 512
                      type: string
                    optional:
                      description: Whether a Target may lack the value.
                      type: boolean
                    to:
                      description: >-
                        The path in the values, such as `ingress.host` or `ingress.hosts[0].host`.
                        Write a dot in a key as `\.`.
                      maxLength: 512
                      type: string
                  required:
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
