apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registries.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: Registry
    plural: registries
    shortNames:
    - reg
    singular: registry
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.hostname
      name: Hostname
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .spec.plainHTTP
      name: Plain HTTP
      type: boolean
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "An OCI registry: its host, the credentials to push with, and the pull secret that target clusters use."
        properties:
          spec:
            description: "An OCI registry: its host, the credentials for pushing, and the pull secret of target clusters."
            properties:
              discovery:
                description: Selects the OCM components that discovery reads. By default it reads all.
                nullable: true
                properties:
                  components:
                    description: Names of components, which are read instead of the registry's catalog.
                    items:
                      maxLength: 255
                      minLength: 1
                      type: string
                    maxItems: 1000
                    type: array
                  exclude:
                    description: Patterns for the names of components that are left out.
                    items:
                      maxLength: 255
                      minLength: 1
                      type: string
                    maxItems: 100
                    type: array
                  include:
                    description: Patterns, of which a component's name must match one. `*` stands for any text.
                    items:
                      maxLength: 255
                      minLength: 1
                      type: string
                    maxItems: 100
                    type: array
                  semver:
                    description: Range of the versions, such as `>=1.2.0 <2.0.0`.
                    maxLength: 256
                    minLength: 1
                    nullable: true
                    type: string
                type: object
              flavor:
                description: "The type of registry, if it sends webhooks: `zot`, `distribution` or `harbor`. Events are recognized by their content."
                maxLength: 63
                nullable: true
                type: string
              hostname:
                description: >-
                  Host, with a port unless it is the default one, and optionally a path below
                  which all repositories are.
                maxLength: 300
                type: string
                x-kubernetes-validations:
                - message: "spec.hostname must be a host with an optional port and path, such as registry.example:5000/team/charts: remove any user, any tag, and any scheme except https, http and oci"
                  rule: >-
                    self.matches(r'(?i)^\s*((oci|https?)://\s*)*(index[.]docker[.]io/v[12]|[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*|(\[[0-9a-f:.]+\]|([-_0-9a-z]|[^\x00-\x7F])+([.]([-_0-9a-z]|[^\x00-\x7F])+)*[.]?)(:0*([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]))?)(/[0-9a-z]+(([.]|__?|-+)[0-9a-z]+)*)*[/\s]*$')
              layout:
                description: |-
                  How the repositories of charts are named: `nested`, which is the default, or `flat`, for registries that limit the
                  depth of names.
                enum:
                - nested
                - flat
                type: string
              plainHTTP:
                default: false
                description: Whether the registry uses plain HTTP.
                type: boolean
              scanInterval:
                description: |-
                  Interval between look-ups of versions, as a Go duration such as `30m`. With the flag `--discovery`, it also turns on scans for OCM
                  components.
                maxLength: 64
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "spec.scanInterval must be longer than zero: use a duration such as 30m, or remove the field"
                  rule: duration(self) > duration('0s')
                - message: scanInterval must be a duration in s, m or h, such as 30m or 24h
                  rule: self.matches(r'^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$')
              signingSecretRef:
                description: |-
                  Secret in this namespace with one or two entries of at least 32 random bytes. If it is set, the bootstrap charts of
                  each Target are signed with keys that are derived from them.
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
              solarSecretRef:
                description: >-
                  Secret in this namespace with the credentials to push and delete charts, and to
                  read components.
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
              targetCertSecretName:
                description: |-
                  Name of a Secret on the target clusters with the registry's CA in `ca.crt`, and optionally a client certificate in
                  `tls.crt` and `tls.key`.
                maxLength: 253
                nullable: true
                type: string
              targetProvider:
                description: "Cloud provider for workload identity on the target clusters: `aws`, `azure` or `gcp`. `generic` means none."
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: targetProvider must be generic, or a cloud provider such as aws, azure or gcp
                  rule: self.matches(r'^(generic|aws|azure|gcp)?$')
              targetProxySecretName:
                description: >-
                  Name of a Secret on the target clusters with the `address` of a proxy, and
                  optionally `username` and `password`.
                maxLength: 253
                nullable: true
                type: string
              targetPullSecretName:
                description: >-
                  Name of the pull secret on the target clusters. If it is absent or empty,
                  charts are pulled anonymously.
                maxLength: 253
                nullable: true
                type: string
              targetServiceAccountName:
                description: >-
                  Name of a ServiceAccount on the target clusters, whose image pull secrets or
                  cloud identity are used.
                maxLength: 253
                nullable: true
                type: string
              webhookPath:
                description: >-
                  Path below `/webhook/NAMESPACE/` that receives the webhooks of this registry.
                  Needs `webhookSecretRef`.
                maxLength: 1024
                nullable: true
                type: string
              webhookSecretRef:
                description: >-
                  Secret in this namespace with the `token` that webhooks must send. Without it,
                  the webhook is off.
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
            required:
            - hostname
            type: object
            x-kubernetes-validations:
            - message: "spec.flavor is required with spec.webhookPath: set flavor to the kind of registry that sends the webhook, or remove webhookPath"
              rule: "!has(self.webhookPath) || self.webhookPath == '' || (has(self.flavor) && self.flavor != '')"
          status:
            default:
              observedGeneration: -1
            description: The observed state of the registry.
            nullable: true
            properties:
              cause:
                description: Why the Registry is not ready, if the reason of the condition does not say it.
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
              conditions:
                default: []
                description: The conditions `Ready` and `Discovered`.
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
              observedGeneration:
                description: Generation of the spec that the conditions describe.
                format: int64
                nullable: true
                type: integer
              signingSecretVersion:
                description: |-
                  The resource version of the signing Secret when it was last read, or `absent`. When it changes, charts are signed
                  again.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: Registry
        type: object
    served: true
    storage: true
    subresources:
      status: {}
