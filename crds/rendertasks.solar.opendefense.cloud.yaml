apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rendertasks.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: RenderTask
    plural: rendertasks
    shortNames:
    - rt
    singular: rendertask
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.ownerKind
      name: Owner Kind
      type: string
    - jsonPath: .spec.ownerName
      name: Owner Name
      type: string
    - jsonPath: .status.conditions[?(@.status=="True")].type
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One chart to render and push.
        properties:
          spec:
            description: Renders and pushes one chart.
            properties:
              baseURL:
                description: Host of the registry.
                maxLength: 300
                minLength: 1
                type: string
              bootstrap:
                description: Input of a bootstrap chart.
                nullable: true
                properties:
                  chart:
                    description: The content of Chart.yaml.
                    properties:
                      appVersion:
                        default: ""
                        description: Version of the application that the chart installs.
                        maxLength: 256
                        type: string
                      description:
                        default: ""
                        description: Description of the chart.
                        maxLength: 4096
                        type: string
                      name:
                        description: >-
                          Name of the chart. It is the last segment of its repository, unless the chart
                          replaces one with another name.
                        maxLength: 250
                        minLength: 1
                        type: string
                      version:
                        description: Version of the chart, which is its tag.
                        maxLength: 128
                        minLength: 1
                        type: string
                    required:
                    - name
                    - version
                    type: object
                  input:
                    description: The rendered releases.
                    properties:
                      held:
                        description: >-
                          The unique names of the Releases that are bound, but are held without an entry
                          in `releases`.
                        items:
                          type: string
                        type: array
                      record:
                        description: What the chart records about its writer and its cluster.
                        properties:
                          agentKey:
                            description: The public key of the cluster's agent.
                            maxLength: 256
                            nullable: true
                            type: string
                          hadReported:
                            description: Whether the cluster had reported. Its Target is then silent without a report.
                            type: boolean
                          login:
                            description: A new login for the agent, encrypted to that key.
                            maxLength: 32768
                            nullable: true
                            type: string
                          registryUid:
                            description: Has no effect. A stored task keeps it, so that it yields the same chart again.
                            maxLength: 128
                            nullable: true
                            type: string
                          replaced:
                            description: The ids of the last writers before it, the oldest first.
                            items:
                              maxLength: 128
                              type: string
                            maxItems: 16
                            type: array
                          revokedAt:
                            description: >-
                              When the agent's account was last revoked. Nothing here comes from an earlier
                              report.
                            format: date-time
                            nullable: true
                            type: string
                          writer:
                            description: The id of the Target object that has made the chart.
                            maxLength: 128
                            nullable: true
                            type: string
                        type: object
                      releases:
                        description: >-
                          Rendered release charts by unique name. The controller checks them, and the API
                          server does not.
                        maxProperties: 5000
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      releasesHash:
                        description: >-
                          The hash of `releases`. If it is present, a task whose entries were edited has
                          no effect.
                        maxLength: 64
                        nullable: true
                        type: string
                      removed:
                        description: >-
                          The workloads that were removed on purpose, the oldest first. The cluster
                          refuses to lose any other workload.
                        items:
                          description: A workload that was removed on purpose.
                          properties:
                            afterVersion:
                              description: >-
                                The last bootstrap version before the removal. The record does not cover a
                                workload that a later version contains.
                              format: int64
                              type: integer
                            aheadSince:
                              description: Counts as `found`. It is only read.
                              format: date-time
                              nullable: true
                              type: string
                            confirmed:
                              description: Whether a person confirmed the removal.
                              type: boolean
                            found:
                              description: >-
                                Present if the Target has found this record, and has not made it. The value is
                                as in an entry.
                              maxLength: 63
                              nullable: true
                              type: string
                            identity:
                              description: Its identity, as in its last entry.
                              maxLength: 1024
                              type: string
                            inherited:
                              description: Has no effect. A stored task keeps it, so that it yields the same chart again.
                              type: boolean
                            keep:
                              description: Whether the workload stayed as a plain Helm release.
                              type: boolean
                            name:
                              description: Its unique name.
                              maxLength: 63
                              type: string
                            release:
                              description: "`NAMESPACE/NAME` of its Release, if that is known."
                              maxLength: 320
                              nullable: true
                              type: string
                            time:
                              description: >-
                                When it was removed. Unless it was confirmed or kept, it counts against
                                `maxUninstalls` for an hour from then.
                              format: date-time
                              nullable: true
                              type: string
                          required:
                          - afterVersion
                          - identity
                          - name
                          type: object
                        type: array
                      userdata:
                        default: {}
                        description: The Target's userdata.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    required:
                    - releases
                    type: object
                required:
                - chart
                - input
                type: object
              failedJobTTL:
                description: Accepted for compatibility; has no effect. Seconds.
                format: int32
                maximum: 2147483647.0
                minimum: -2147483648.0
                nullable: true
                type: integer
              ownerKind:
                description: Kind of the object that needs the chart.
                maxLength: 63
                type: string
              ownerName:
                description: Name of the object that needs the chart.
                maxLength: 253
                type: string
              ownerNamespace:
                description: Namespace of the object that needs the chart.
                maxLength: 63
                type: string
              plainHTTP:
                default: false
                description: Whether to use plain HTTP, if no Registry is named.
                type: boolean
              pushSecretRef:
                description: Secret in this namespace with credentials for pushing, if no Registry is named.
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
              registryRef:
                description: The Registry whose credentials are used to push the chart.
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
              release:
                description: Input of a release chart.
                nullable: true
                properties:
                  chart:
                    description: The content of Chart.yaml.
                    properties:
                      appVersion:
                        default: ""
                        description: Version of the application that the chart installs.
                        maxLength: 256
                        type: string
                      description:
                        default: ""
                        description: Description of the chart.
                        maxLength: 4096
                        type: string
                      name:
                        description: >-
                          Name of the chart. It is the last segment of its repository, unless the chart
                          replaces one with another name.
                        maxLength: 250
                        minLength: 1
                        type: string
                      version:
                        description: Version of the chart, which is its tag.
                        maxLength: 128
                        minLength: 1
                        type: string
                    required:
                    - name
                    - version
                    type: object
                  input:
                    description: The component and its resources.
                    properties:
                      component:
                        description: >-
                          The component that names the workload's HelmRelease. It does not change while
                          the workload runs.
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
                      entrypoint:
                        description: The resource that is installed.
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
                      resources:
                        additionalProperties:
                          description: A resource with the pull secret that a target cluster needs for it.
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
                            pullOptions:
                              description: What else the target cluster needs to pull the resource.
                              nullable: true
                              properties:
                                certSecretName:
                                  description: The Secret with certificates.
                                  maxLength: 253
                                  nullable: true
                                  type: string
                                provider:
                                  description: The cloud whose identity is used.
                                  maxLength: 63
                                  nullable: true
                                  type: string
                                proxySecretName:
                                  description: The Secret with the address of a proxy.
                                  maxLength: 253
                                  nullable: true
                                  type: string
                                serviceAccountName:
                                  description: The ServiceAccount whose image pull secrets or cloud identity are used.
                                  maxLength: 253
                                  nullable: true
                                  type: string
                              type: object
                            pullSecretName:
                              description: >-
                                Pull secret on the target cluster. If it is absent, the resource is pulled
                                anonymously.
                              maxLength: 253
                              nullable: true
                              type: string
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
                        description: Its resources with their pull secrets, by name.
                        maxProperties: 5000
                        type: object
                    required:
                    - component
                    - entrypoint
                    - resources
                    type: object
                  settings:
                    description: How the workload is installed and removed.
                    properties:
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
                    type: object
                  targetNamespace:
                    default: ""
                    description: Namespace on the target cluster. Empty means the namespace of Flux.
                    maxLength: 63
                    type: string
                  values:
                    default: {}
                    description: Helm values of the release.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - chart
                - input
                type: object
              repository:
                description: Repository in the registry.
                maxLength: 1024
                minLength: 1
                type: string
              tag:
                description: Tag to push to.
                maxLength: 128
                minLength: 1
                type: string
              type:
                description: Determines whether `release` or `bootstrap` is set.
                enum:
                - release
                - bootstrap
                type: string
            required:
            - baseURL
            - ownerKind
            - ownerName
            - ownerNamespace
            - repository
            - tag
            - type
            type: object
            x-kubernetes-map-type: atomic
            x-kubernetes-validations:
            - message: "spec.release is required with type release and spec.bootstrap with type bootstrap: set exactly the one that spec.type names"
              rule: "self.type == 'release' ? has(self.release) && !has(self.bootstrap) : has(self.bootstrap) && !has(self.release)"
          status:
            default:
              observedGeneration: -1
            description: The progress of the chart.
            nullable: true
            properties:
              attempts:
                description: 3 after a failure that is final.
                format: int32
                maximum: 2147483647.0
                minimum: -2147483648.0
                nullable: true
                type: integer
              cause:
                description: Why the last attempt failed, if the reason of the condition does not say it.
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
              certificates:
                additionalProperties:
                  type: string
                description: The certificates of the chart's signatures, in PEM.
                type: object
              chartURL:
                description: "`oci://` address of the pushed chart."
                nullable: true
                type: string
              conditions:
                default: []
                description: The conditions `JobSucceeded`, `JobFailed` and `JobScheduled`, in this order.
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
                description: Digest of the pushed chart's manifest.
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that the conditions describe.
                format: int64
                nullable: true
                type: integer
              observedRenderRequest:
                description: The last value of the render request annotation that was processed.
                nullable: true
                type: string
              signedWith:
                description: Name and version of the Registry's signing Secret when the chart was signed.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: RenderTask
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec
          message: "spec is immutable: delete the RenderTask and create another one"
          rule: >-
            has(self.status) && has(self.status.digest) && !(has(oldSelf.status) &&
            has(oldSelf.status.digest)) || self.spec == oldSelf.spec
    selectableFields:
    - jsonPath: .spec.ownerName
    served: true
    storage: true
    subresources:
      status: {}
