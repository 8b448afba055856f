apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: targets.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: Target
    plural: targets
    shortNames:
    - tgt
    singular: target
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.renderRegistryRef.name
      name: Registry
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.bootstrapVersion
      name: Version
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Installed")].status
      name: Installed
      type: string
    - jsonPath: .status.conditions[?(@.type=="ReleasesRendered")].reason
      name: Releases
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="BootstrapReady")].reason
      name: Bootstrap
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A cluster to deploy to: its bound releases become charts in its render registry."
        properties:
          spec:
            description: A cluster on which releases are installed.
            properties:
              connect:
                description: >-
                  The settings that `connect` gives the cluster when it runs. It writes them
                  here, too.
                nullable: true
                properties:
                  agentImage:
                    description: "`--agent-image`."
                    nullable: true
                    type: string
                  agentMayRead:
                    description: "`--agent-may-read`."
                    items:
                      type: string
                    nullable: true
                    type: array
                  agentNodeSelector:
                    additionalProperties:
                      type: string
                    description: "`--agent-node-selector`."
                    nullable: true
                    type: object
                  agentTolerations:
                    description: "`--agent-toleration`."
                    items:
                      type: string
                    nullable: true
                    type: array
                  duration:
                    description: "`--duration`."
                    nullable: true
                    type: string
                  fluxNamespace:
                    description: "`--flux-namespace`."
                    nullable: true
                    type: string
                  interval:
                    description: "`--interval`."
                    nullable: true
                    type: string
                  permanent:
                    description: "`--permanent`."
                    nullable: true
                    type: boolean
                  proxy:
                    description: "`--proxy`, with `(hidden)` for its login."
                    nullable: true
                    type: string
                  readOnly:
                    description: "`--read-only`."
                    nullable: true
                    type: boolean
                  server:
                    description: "`--server`, which `recover` uses, too."
                    nullable: true
                    type: string
                  serverCA:
                    description: "`--server-ca`, in PEM."
                    nullable: true
                    type: string
                  serviceAccount:
                    description: "`--service-account`."
                    nullable: true
                    type: string
                type: object
              formerNames:
                description: |-
                  The earlier Targets of this cluster in this namespace, the oldest first. Set it when you create a Target that
                  replaces another one, and keep it: otherwise Flux would uninstall all workloads.
                items:
                  maxLength: 253
                  type: string
                  x-kubernetes-validations:
                  - message: >-
                      each entry of formerNames must be lower-case letters, digits, and inner hyphens
                      and dots, such as web-1.eu
                    rule: >-
                      self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                maxItems: 20
                type: array
              mirrorRef:
                description: |-
                  The Registry at the cluster's site, into which `import` pushes. `bootstrap` and `connect` point Flux there. The
                  controller never contacts it.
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
              renderRegistryRef:
                description: >-
                  The Registry to which charts are pushed. Another namespace needs a
                  ReferenceGrant there.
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
              reportInterval:
                description: |-
                  How often the cluster reports, such as `30s`, `12h` or `7d`; `5m` by default. After three intervals without a
                  report it counts as silent.
                maxLength: 32
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: >-
                    reportInterval must be a duration above zero in whole s, m, h or d, such as 5m,
                    1h30m or 2d
                  rule: self.matches(r'^[1-9][0-9]{0,4}[smhd]([0-9]{1,2}[smh])*$')
              userdata:
                description: >-
                  Free-form data about the cluster. A workload gets the parts that its Release
                  names in `spec.valuesFromTarget`.
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - renderRegistryRef
            type: object
          status:
            default:
              observedGeneration: -1
            description: The state of the Target's charts.
            nullable: true
            properties:
              agentKey:
                description: >-
                  The public key of the cluster's agent, as the newest bootstrap chart records
                  it. `recover` encrypts a login to it.
                nullable: true
                type: string
              bootstrapVersion:
                default: 0
                description: Version of the latest bootstrap chart; 0 if there is none.
                format: int64
                type: integer
              cause:
                description: >-
                  What the Target waits for, or why it fails, if the reason of the condition does
                  not say it.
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
                description: |-
                  The certificates with which the cluster verifies its bootstrap charts, in PEM. There is one for each entry of the
                  Registry's signing Secret.
                type: object
              chartURL:
                description: "`oci://` address of the bootstrap chart. Absent until the first one is ready."
                nullable: true
                type: string
              conditions:
                default: []
                description: |-
                  The conditions `RegistryResolved`, `ReleasesResolved`, `ReleasesRendered`, `BootstrapReady`, `Ready`,
                  `Removing` and `Installed`.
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
              edited:
                description: >-
                  The Releases with stages whose values an edit of the Target changes on its
                  turn, as `NAMESPACE/NAME`.
                items:
                  type: string
                type: array
              hadReported:
                description: >-
                  Whether the cluster has reported, also to an earlier management cluster. The
                  Target is then silent without a report.
                type: boolean
              held:
                description: >-
                  The Releases whose workloads stay as they are, while the others get their
                  changes.
                items:
                  description: A Release that a Target holds.
                  properties:
                    identity:
                      description: The identity of the workload, if it waits to be removed.
                      nullable: true
                      type: string
                    message:
                      description: The cause, and what to do. Only the first 20 Releases have one.
                      nullable: true
                      type: string
                    reason:
                      description: Why it is held, in one word. Later versions may add reasons.
                      type: string
                    release:
                      description: "`NAMESPACE/NAME` of the Release."
                      type: string
                    running:
                      description: "With the reason `Restored`: what the cluster runs, in a few words."
                      nullable: true
                      type: string
                    until:
                      description: >-
                        When its removal delay is over, during that delay. A further removal or a
                        restart of the controller moves it.
                      format: date-time
                      nullable: true
                      type: string
                    wanted:
                      description: "With the reason `Restored`: what the Release would install instead."
                      nullable: true
                      type: string
                  required:
                  - reason
                  - release
                  type: object
                type: array
              leaving:
                description: >-
                  The unbound Releases whose workloads are still in its charts, or in its last
                  report, as `NAMESPACE/NAME`.
                items:
                  type: string
                type: array
              observedGeneration:
                default: 0
                description: Generation of the spec that the conditions describe.
                format: int64
                type: integer
              observedInputs:
                additionalProperties:
                  type: string
                description: >-
                  For each namespace, a hash of the labels, bindings, Registries and grants that
                  the conditions describe.
                type: object
              replaced:
                description: The replaced revisions that the cluster may still report; at most 64.
                items:
                  description: A revision that a later bootstrap chart has replaced.
                  properties:
                    digest:
                      description: The digest of its release chart.
                      type: string
                    revision:
                      description: The ReleaseRevision as `NAMESPACE/NAME`.
                      type: string
                    version:
                      description: The last bootstrap version that had it.
                      format: int64
                      type: integer
                  required:
                  - digest
                  - revision
                  - version
                  type: object
                type: array
              reportRequestTime:
                description: When a rollout last asked for a new report. An agent answers at once.
                format: date-time
                nullable: true
                type: string
              reportTime:
                description: >-
                  Time of the report on which the last change of `Installed` is based. Earlier
                  reports no longer count.
                format: date-time
                nullable: true
                type: string
              withObjects:
                description: The unique names of the Releases that only had other objects.
                items:
                  type: string
                type: array
              withWorkloads:
                description: >-
                  The unique names of the Releases that had Deployments, StatefulSets or
                  DaemonSets before their last change.
                items:
                  type: string
                type: array
              writer:
                description: The id under which this Target has pushed its last bootstrap chart.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: Target
        type: object
    selectableFields:
    - jsonPath: .spec.renderRegistryRef.name
    served: true
    storage: true
    subresources:
      status: {}
