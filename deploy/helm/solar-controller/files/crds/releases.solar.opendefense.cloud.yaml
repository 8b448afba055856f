apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: releases.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: Release
    plural: releases
    shortNames:
    - rel
    singular: release
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.summary.state
      name: State
      type: string
    - jsonPath: .status.summary.progress
      name: Current
      type: string
    - jsonPath: .status.summary.reason
      name: Reason
      type: string
    - jsonPath: .status.summary.commit
      name: Commit
      type: string
    - jsonPath: .status.chart.version
      name: Chart
      type: string
    - jsonPath: .spec.componentVersionRef.name
      name: ComponentVersion
      type: string
    - jsonPath: .status.conditions[?(@.type=="ComponentVersionResolved")].status
      name: Resolved
      priority: 1
      type: string
    - jsonPath: .status.summary.workloads.updating
      name: Updating
      priority: 1
      type: integer
    - jsonPath: .status.summary.workloads.behind
      name: Behind
      priority: 1
      type: integer
    - jsonPath: .status.summary.workloads.failed
      name: Failed
      priority: 1
      type: integer
    - jsonPath: .status.summary.workloads.silent
      name: Silent
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.type=="RolledOut")].reason
      name: Rollout
      priority: 1
      type: string
    - jsonPath: .status.rollout.stage
      name: Stage
      priority: 1
      type: string
    - jsonPath: .status.rollout.progress
      name: Progress
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ComponentVersion with the values for its installation.
        properties:
          spec:
            description: A ComponentVersion with the values for its installation.
            properties:
              antiAffinity:
                description: Releases with matching labels are not installed on the same Target.
                nullable: true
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
              chart:
                description: The chart to install. A Release has either this or `componentVersionRef`.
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
                  ignoreFiles:
                    description: "For `solar-controller build`: the ignore files that keep files out of the chart: `.sourceignore`, `.fleetignore`."
                    items:
                      enum:
                      - .sourceignore
                      - .fleetignore
                      type: string
                    type: array
                  name:
                    description: Name of the chart in a Helm repository.
                    maxLength: 250
                    minLength: 1
                    nullable: true
                    type: string
                  url:
                    description: "`oci://HOST/PATH/NAME`, or `https://HOST/PATH` of a Helm repository. A Registry in this namespace must match it."
                    maxLength: 1024
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        url must be an address without a user or a query, such as
                        oci://registry.example/charts/web or https://charts.example
                      rule: self.matches(r'^(oci|https?)://[^@?#\s]+$') || self.startsWith('file:')
                  variableSyntax:
                    description: "For `solar-controller build`: `Flux` adds defaults, escapes, numbers, and variables in patches. The default is `Plain`."
                    enum:
                    - Plain
                    - Flux
                    type: string
                  variants:
                    description: "For `solar-controller build`: the folders of the variants below `url`, such as `overlays/*`. It also takes a map from names to folders."
                    type: string
                  version:
                    description: A version, or a range such as `6.7.x`, which follows the highest match.
                    maxLength: 256
                    minLength: 1
                    type: string
                required:
                - url
                type: object
                x-kubernetes-validations:
                - message: "the Release has not been built, and still has a folder as its chart: apply the output of `solar-controller build` instead of this file"
                  rule: "!self.url.startsWith('file:') && !has(self.variants) && !has(self.variableSyntax) && !has(self.ignoreFiles)"
                - message: "spec.chart.version is required: name a version, or a range such as 6.7.x"
                  rule: has(self.version) || self.url.startsWith('file:')
              componentVersionRef:
                description: The ComponentVersion to install. Another namespace needs a ReferenceGrant there.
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
                description: >-
                  How Flux decrypts the Secrets in a chart from `build` that SOPS has encrypted.
                  It needs Flux 2.8 or newer.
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
                description: >-
                  The Releases on the same Target that are installed and upgraded before this
                  one, and uninstalled after it.
                items:
                  description: Another Release on the same Target.
                  properties:
                    name:
                      description: Its unique name.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: name must be lower-case letters, digits and inner hyphens, such as web-1
                        rule: self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
              failedJobTTL:
                description: Accepted for compatibility; has no effect. Seconds.
                format: int32
                maximum: 2147483647.0
                minimum: -2147483648.0
                nullable: true
                type: integer
              helm:
                description: Settings of the workload's Helm release.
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
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        releaseName must be lower-case letters, digits, and inner hyphens and dots,
                        such as web-1.eu
                      rule: >-
                        self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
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
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        storageNamespace must be lower-case letters, digits and inner hyphens, such as
                        web-1
                      rule: self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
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
                    type: string
                    x-kubernetes-validations:
                    - message: timeout must be a duration in ms, s, m or h, such as 5m or 1h30m
                      rule: self.matches(r'^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$')
                type: object
              maxUninstalls:
                description: |-
                  How many Targets may uninstall the workload within an hour, such as `2` or `10%`. If more would, they wait for
                  `solar-controller confirm-removal`. The default is 0 with `Safe`, else `--max-uninstalls`, else 0 with `targetSelector`,
                  or no limit.
                nullable: true
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: >-
                    maxUninstalls must be a number without quotes, or a whole percentage up to
                    100%, such as 5 or 10%
                  rule: "[string(self)] != [self] || self.matches(r'^(100|[1-9]?[0-9])%$')"
              overrides:
                description: Values for some Targets, merged over `values` in order.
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
                    valuesFiles:
                      description: "For `solar-controller build`: values files, relative to this file. They are merged in order, before `values`."
                      items:
                        type: string
                      type: array
                  required:
                  - targetSelector
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-validations:
                - message: "the Release has not been built, and still has valuesFiles: apply the output of `solar-controller build` instead of this file"
                  rule: self.all(entry, !has(entry.valuesFiles))
              priority:
                default: 0
                description: Among Releases with the same unique name, the highest priority wins.
                format: int32
                maximum: 2147483647.0
                minimum: -2147483648.0
                type: integer
              restartOnConfig:
                description: "For `solar-controller build`: whether the Pods of manifests and overlays restart when a ConfigMap or Secret of their folder changes. It has no effect on a Helm chart."
                type: boolean
              rollout:
                description: >-
                  The stages in which a change reaches the Targets. Without it, all get a change
                  at once.
                nullable: true
                properties:
                  approvals:
                    description: "The approvals for stages with `approval: Manual`."
                    items:
                      description: Allows one revision to enter one stage.
                      properties:
                        by:
                          description: >-
                            Who gave it, as the client claims. Anyone who may edit the Release can write
                            any name.
                          nullable: true
                          type: string
                        revision:
                          description: The revision, as in `status.rollout.revision`.
                          type: string
                        stage:
                          description: Name of the stage.
                          type: string
                        time:
                          description: When it was given, as the client states it.
                          format: date-time
                          nullable: true
                          type: string
                      required:
                      - revision
                      - stage
                      type: object
                    type: array
                  expedite:
                    description: Lets one rollout of one revision skip its waits, but no failure and no check.
                    nullable: true
                    properties:
                      by:
                        description: >-
                          Who gave it, as the client claims. Anyone who may edit the Release can write
                          any name.
                        maxLength: 512
                        nullable: true
                        type: string
                      reason:
                        description: Why it is urgent.
                        maxLength: 256
                        minLength: 1
                        type: string
                      revision:
                        description: The revision, as in `status.rollout.revision`.
                        maxLength: 63
                        type: string
                      time:
                        description: When it was given, as the client states it.
                        format: date-time
                        nullable: true
                        type: string
                    required:
                    - reason
                    - revision
                    type: object
                  firstInstall:
                    description: >-
                      How the first revision of a Release reaches its Targets; `AtOnce` by default,
                      and `Staged` with the defaults `Safe`.
                    enum:
                    - AtOnce
                    - Staged
                    nullable: true
                    type: string
                  gate:
                    default: Installed
                    description: "When a Target is done: once the change is `Installed`, or, for fleets without reports, `Rendered`."
                    enum:
                    - Installed
                    - Rendered
                    type: string
                  maxOffline:
                    description: |-
                      How many Targets of each stage may already be silent when a revision opens, such as `2` or `50%`, rounded up. They
                      get the revision once it is stable. Without it, they count for `maxSilent`.
                    nullable: true
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: >-
                        maxOffline must be a number without quotes, or a whole percentage up to 100%,
                        such as 5 or 10%
                      rule: "[string(self)] != [self] || self.matches(r'^(100|[1-9]?[0-9])%$')"
                  paused:
                    default: false
                    description: Whether to keep the change from further Targets.
                    type: boolean
                  skips:
                    description: The Targets that a revision does not wait for.
                    items:
                      description: Lets one revision go on without one Target.
                      properties:
                        by:
                          description: >-
                            Who gave it, as the client claims. Anyone who may edit the Release can write
                            any name.
                          nullable: true
                          type: string
                        revision:
                          description: The revision, as in `status.rollout.revision`.
                          type: string
                        target:
                          description: The Target as `NAMESPACE/NAME`, or as `NAME` in the namespace of the Release.
                          type: string
                        time:
                          description: When it was given, as the client states it.
                          format: date-time
                          nullable: true
                          type: string
                      required:
                      - revision
                      - target
                      type: object
                    type: array
                  stages:
                    default: []
                    description: |-
                      The stages in order; at most 20. A Target belongs to the first one that selects it, or else to a last stage
                      `(others)`.
                    items:
                      description: Targets that get a change before those of later stages.
                      properties:
                        approval:
                          default: Automatic
                          description: "`Manual` waits for an entry in `approvals` before the stage starts."
                          enum:
                          - Automatic
                          - Manual
                          type: string
                        batchInterval:
                          description: |-
                            The shortest time between the starts of two batches, such as `15m`. Without it, each batch soaks as long as the first stage,
                            but at most for 2 minutes.
                          maxLength: 32
                          nullable: true
                          type: string
                        batchSize:
                          description: How many Targets get the change together, such as `5` or `10%`; all by default.
                          nullable: true
                          x-kubernetes-int-or-string: true
                        checks:
                          description: >-
                            The names of the checks that must have a passed RolloutCheck before the stage
                            starts.
                          items:
                            maxLength: 63
                            minLength: 1
                            type: string
                          maxItems: 16
                          type: array
                        deadline:
                          description: >-
                            A Target that is not done this long after the start of its batch counts as
                            failed; no limit by default.
                          maxLength: 32
                          nullable: true
                          type: string
                        gate:
                          description: When a Target of this stage is done, if that differs from `spec.rollout.gate`.
                          enum:
                          - Installed
                          - Rendered
                          - null
                          nullable: true
                          type: string
                        maxFailed:
                          description: How many Targets may fail, such as `2` or `1%`; none by default.
                          nullable: true
                          x-kubernetes-int-or-string: true
                        maxSilent:
                          description: How many Targets may be silent, suspended or without a report; none by default.
                          nullable: true
                          x-kubernetes-int-or-string: true
                        minTargets:
                          description: |-
                            The rollout stalls while the stage has fewer Targets. By default, a stage that never had one is skipped.
                            With 0, one Target of a later stage goes first instead. `Safe` gives 1 to a stage with a selector.
                          format: int32
                          maximum: 2147483647.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        name:
                          description: Name of the stage.
                          maxLength: 63
                          type: string
                        soak:
                          description: |-
                            How long to watch the finished stage before going on, such as `30m` or `2d`.
                            `Safe` gives `5m` to a first stage that waits for reports, if another follows.
                          maxLength: 32
                          nullable: true
                          type: string
                        targetSelector:
                          description: >-
                            Selects the Targets by their labels. Without it, the stage has all remaining
                            Targets.
                          nullable: true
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
                        window:
                          description: When batches may start; at any time by default.
                          nullable: true
                          properties:
                            days:
                              description: The days on which it opens, from `Mon` to `Sun`; all by default.
                              items:
                                type: string
                              nullable: true
                              type: array
                            from:
                              description: When it opens, such as `22:00`; `00:00` by default.
                              nullable: true
                              type: string
                            timeZone:
                              description: An IANA time zone, such as `Europe/Berlin`; `UTC` by default.
                              nullable: true
                              type: string
                            to:
                              description: When it closes; `24:00` by default. A time before `from` is on the next day.
                              nullable: true
                              type: string
                          type: object
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: >-
                        batchInterval must be a duration above zero in whole s, m, h or d, such as 5m,
                        1h30m or 2d
                      rule: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19].all(i, i >= self.size() || !has(self[i].batchInterval) || self[i].batchInterval.matches(r'^[1-9][0-9]{0,4}[smhd]([0-9]{1,2}[smh])*$'))"
                    - message: >-
                        batchSize must be a number without quotes, or a whole percentage up to 100%,
                        such as 5 or 10%
                      rule: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19].all(i, i >= self.size() || !has(self[i].batchSize) || [string(self[i].batchSize)] != [self[i].batchSize] || self[i].batchSize in ['0%','1%','2%','3%','4%','5%','6%','7%','8%','9%','10%','11%','12%','13%','14%','15%','16%','17%','18%','19%','20%','21%','22%','23%','24%','25%','26%','27%','28%','29%','30%','31%','32%','33%','34%','35%','36%','37%','38%','39%','40%','41%','42%','43%','44%','45%','46%','47%','48%','49%','50%','51%','52%','53%','54%','55%','56%','57%','58%','59%','60%','61%','62%','63%','64%','65%','66%','67%','68%','69%','70%','71%','72%','73%','74%','75%','76%','77%','78%','79%','80%','81%','82%','83%','84%','85%','86%','87%','88%','89%','90%','91%','92%','93%','94%','95%','96%','97%','98%','99%','100%'])"
                    - message: >-
                        each entry of checks must be lower-case letters, digits and inner hyphens, such
                        as web-1
                      rule: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19].all(i, i >= self.size() || !has(self[i].checks) || self[i].checks.join(' ').matches(r'^([a-z0-9]([-a-z0-9]*[a-z0-9])?( |$))*$') && !self[i].checks.join('').contains(' '))"
                    - message: >-
                        deadline must be a duration above zero in whole s, m, h or d, such as 5m, 1h30m
                        or 2d
                      rule: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19].all(i, i >= self.size() || !has(self[i].deadline) || self[i].deadline.matches(r'^[1-9][0-9]{0,4}[smhd]([0-9]{1,2}[smh])*$'))"
                    - message: >-
                        maxFailed must be a number without quotes, or a whole percentage up to 100%,
                        such as 5 or 10%
                      rule: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19].all(i, i >= self.size() || !has(self[i].maxFailed) || [string(self[i].maxFailed)] != [self[i].maxFailed] || self[i].maxFailed in ['0%','1%','2%','3%','4%','5%','6%','7%','8%','9%','10%','11%','12%','13%','14%','15%','16%','17%','18%','19%','20%','21%','22%','23%','24%','25%','26%','27%','28%','29%','30%','31%','32%','33%','34%','35%','36%','37%','38%','39%','40%','41%','42%','43%','44%','45%','46%','47%','48%','49%','50%','51%','52%','53%','54%','55%','56%','57%','58%','59%','60%','61%','62%','63%','64%','65%','66%','67%','68%','69%','70%','71%','72%','73%','74%','75%','76%','77%','78%','79%','80%','81%','82%','83%','84%','85%','86%','87%','88%','89%','90%','91%','92%','93%','94%','95%','96%','97%','98%','99%','100%'])"
                    - message: >-
                        maxSilent must be a number without quotes, or a whole percentage up to 100%,
                        such as 5 or 10%
                      rule: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19].all(i, i >= self.size() || !has(self[i].maxSilent) || [string(self[i].maxSilent)] != [self[i].maxSilent] || self[i].maxSilent in ['0%','1%','2%','3%','4%','5%','6%','7%','8%','9%','10%','11%','12%','13%','14%','15%','16%','17%','18%','19%','20%','21%','22%','23%','24%','25%','26%','27%','28%','29%','30%','31%','32%','33%','34%','35%','36%','37%','38%','39%','40%','41%','42%','43%','44%','45%','46%','47%','48%','49%','50%','51%','52%','53%','54%','55%','56%','57%','58%','59%','60%','61%','62%','63%','64%','65%','66%','67%','68%','69%','70%','71%','72%','73%','74%','75%','76%','77%','78%','79%','80%','81%','82%','83%','84%','85%','86%','87%','88%','89%','90%','91%','92%','93%','94%','95%','96%','97%','98%','99%','100%'])"
                    - message: name must be lower-case letters, digits and inner hyphens, such as web-1
                      rule: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19].all(i, i >= self.size() || !has(self[i].name) || self[i].name.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'))"
                    - message: >-
                        soak must be a duration above zero in whole s, m, h or d, such as 5m, 1h30m or
                        2d
                      rule: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19].all(i, i >= self.size() || !has(self[i].soak) || self[i].soak.matches(r'^[1-9][0-9]{0,4}[smhd]([0-9]{1,2}[smh])*$'))"
                  undoAfter:
                    description: >-
                      Withdraws a revision once failures have stalled it this long, such as `5m`;
                      never by default.
                    maxLength: 32
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        undoAfter must be a duration above zero in whole s, m, h or d, such as 5m,
                        1h30m or 2d
                      rule: self.matches(r'^[1-9][0-9]{0,4}[smhd]([0-9]{1,2}[smh])*$')
                type: object
              targetNamespace:
                description: >-
                  Namespace of the workload; that of Flux by default. A change is held back while
                  the workload runs.
                maxLength: 63
                nullable: true
                type: string
              targetSelector:
                description: >-
                  Binds the Release to the Targets whose labels match, as a Profile does. An
                  empty selector selects all Targets.
                nullable: true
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
              uniqueName:
                description: >-
                  A Target installs only one Release with the same unique name. Defaults to the
                  name of the component, or of `chart`.
                maxLength: 63
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "spec.uniqueName cannot be changed once set: set it back, or create another Release"
                  rule: self == oldSelf
                - message: uniqueName must be lower-case letters, digits and inner hyphens, such as web-1
                  rule: self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              values:
                description: Helm values.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              valuesFiles:
                description: "For `solar-controller build`: values files, relative to this file. They are merged in order, before `values`."
                items:
                  type: string
                type: array
              valuesFrom:
                description: >-
                  Values from Secrets and ConfigMaps on each cluster, in the namespace of Flux.
                  They are applied last.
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
                      type: string
                      x-kubernetes-validations:
                      - message: >-
                          targetPath must be a path as for helm --set, such as auth.password or
                          hosts[0].name
                        rule: self.matches(r'^([-a-zA-Z0-9_.\\/]|\[[0-9]{1,5}\])+$')
                    valuesKey:
                      description: The key in the object's data; `values.yaml` by default.
                      maxLength: 253
                      minLength: 1
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: >-
                          valuesKey must be letters, digits, hyphens, underscores and dots, such as
                          values.yaml
                        rule: self.matches(r'^[-._a-zA-Z0-9]+$')
                  required:
                  - kind
                  - name
                  type: object
                maxItems: 64
                type: array
              valuesFromTarget:
                description: Values that are copied from each Target, over `values` and `overrides`.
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
                maxItems: 64
                type: array
                x-kubernetes-validations:
                - message: "each entry of valuesFromTarget needs either from or format: set exactly one"
                  rule: self.all(entry, has(entry.from) != has(entry.format))
            type: object
            x-kubernetes-validations:
            - message: "spec.uniqueName cannot be removed once set: set it back, or create another Release"
              rule: "!has(oldSelf.uniqueName) || has(self.uniqueName)"
            - message: "a Release needs either spec.chart or spec.componentVersionRef: set exactly one"
              rule: has(self.chart) != has(self.componentVersionRef)
            - message: "spec.defaults needs spec.targetNamespace: set it, to flux-system if the workload already runs there"
              rule: "!has(self.defaults) || has(self.targetNamespace) && self.targetNamespace != ''"
            - message: "the Release has not been built, and still has valuesFiles: apply the output of `solar-controller build` instead of this file"
              rule: "!has(self.valuesFiles)"
            - message: "the Release has not been built, and still has restartOnConfig: apply the output of `solar-controller build` instead of this file"
              rule: "!has(self.restartOnConfig)"
          status:
            default:
              observedGeneration: -1
            description: The resolved references of the Release.
            nullable: true
            properties:
              announced:
                description: >-
                  Hashes of a pause and of the approvals and the skips, and the last milestones
                  as JSON, which have all been announced.
                items:
                  type: string
                type: array
              approvals:
                description: The last 32 approvals of the revisions that are kept.
                items:
                  description: Allows one revision to enter one stage.
                  properties:
                    by:
                      description: >-
                        Who gave it, as the client claims. Anyone who may edit the Release can write
                        any name.
                      nullable: true
                      type: string
                    revision:
                      description: The revision, as in `status.rollout.revision`.
                      type: string
                    stage:
                      description: Name of the stage.
                      type: string
                    time:
                      description: When it was given, as the client states it.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - revision
                  - stage
                  type: object
                type: array
              changes:
                description: When it was last changed, and last accepted after a restore.
                nullable: true
                properties:
                  acceptance:
                    default: {}
                    description: >-
                      Of the annotation that `accept-restore` sets. One that came with the Release
                      does not count.
                    properties:
                      hash:
                        description: Identifies what the part is now.
                        type: string
                      initial:
                        description: Whether the change is the creation of the Release.
                        type: boolean
                      time:
                        description: When the controller saw the change. Absent if it has seen none.
                        format: date-time
                        nullable: true
                        type: string
                    type: object
                  content:
                    default: {}
                    description: Of the fields that a revision stores, as they are written.
                    properties:
                      hash:
                        description: Identifies what the part is now.
                        type: string
                      initial:
                        description: Whether the change is the creation of the Release.
                        type: boolean
                      time:
                        description: When the controller saw the change. Absent if it has seen none.
                        format: date-time
                        nullable: true
                        type: string
                    type: object
                  version:
                    default: {}
                    description: Of the version or the range that it asks for.
                    properties:
                      hash:
                        description: Identifies what the part is now.
                        type: string
                      initial:
                        description: Whether the change is the creation of the Release.
                        type: boolean
                      time:
                        description: When the controller saw the change. Absent if it has seen none.
                        format: date-time
                        nullable: true
                        type: string
                    type: object
                type: object
              chart:
                description: The version that `spec.chart` stands for.
                nullable: true
                properties:
                  component:
                    description: The Component that the controller keeps for the address.
                    type: string
                  componentVersion:
                    description: The ComponentVersion.
                    type: string
                  digest:
                    description: The digest by which clusters fetch it.
                    type: string
                  lastLookupTime:
                    description: >-
                      When the last lookup ended. For an unchanged result, it is only renewed after
                      an hour, or on request.
                    format: date-time
                    nullable: true
                    type: string
                  movedVersion:
                    description: >-
                      The version for which the repository has other content now, while `Following`
                      has the reason `TagMoved`.
                    nullable: true
                    type: string
                  range:
                    description: The value of `spec.chart.version` for which the version was chosen.
                    type: string
                  version:
                    description: The version of the chart.
                    type: string
                  withdrawnVersions:
                    description: >-
                      The versions that were withdrawn. They stay withdrawn if `spec.rollout` is
                      removed.
                    items:
                      description: >-
                        A version of a chart that was withdrawn together with the revision that
                        introduced it.
                      properties:
                        chart:
                          description: Name of the chart.
                          maxLength: 256
                          type: string
                        resumed:
                          description: Whether a person has allowed it again.
                          type: boolean
                        version:
                          description: The version.
                          maxLength: 256
                          type: string
                      required:
                      - chart
                      - version
                      type: object
                    type: array
                required:
                - component
                - componentVersion
                - digest
                - range
                - version
                type: object
              checks:
                description: The last 32 RolloutChecks, the oldest first.
                items:
                  description: A RolloutCheck, as the status of its Release repeats it.
                  properties:
                    attempt:
                      description: The attempt that it names.
                      format: int32
                      maximum: 2147483647.0
                      minimum: -2147483648.0
                      nullable: true
                      type: integer
                    author:
                      description: Who has created it.
                      type: string
                    check:
                      description: What it is about.
                      properties:
                        name:
                          description: Name of the check.
                          type: string
                        namespace:
                          description: "The namespace whose RolloutChecks count: that of the Release, or that of a ReferenceGrant."
                          type: string
                        revision:
                          description: The revision.
                          type: string
                        scope:
                          description: |-
                            For a check of a ReferenceGrant: a hash of the revision's whole content, and of the selectors that decide which Targets
                            the stage has.
                          type: string
                        stage:
                          description: The stage.
                          type: string
                      required:
                      - name
                      - namespace
                      - revision
                      - stage
                      type: object
                    link:
                      description: The address of a page with details.
                      nullable: true
                      type: string
                    message:
                      description: The start of its message.
                      nullable: true
                      type: string
                    result:
                      description: "`Passed` or `Failed`."
                      enum:
                      - Passed
                      - Failed
                      type: string
                    time:
                      description: When it was created.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - author
                  - check
                  - result
                  type: object
                type: array
              conditions:
                default: []
                description: |-
                  The conditions `Ready`, `ComponentVersionResolved`, `ValuesValid`, `SettingsValid`, `TargetsBound`, `RolledOut`,
                  `Deliverable`, `Installed` and `Following`.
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
              delivery:
                description: >-
                  The result on its Targets, as `wait` reads it. Absent without `spec.rollout` if
                  none of them has a report.
                nullable: true
                properties:
                  groups:
                    description: >-
                      The other Targets, grouped by their cause. They include unbound Targets that
                      still have the workload.
                    items:
                      description: Targets that have not confirmed the content of a Release, for the same cause.
                      properties:
                        count:
                          description: The number of Targets.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          type: integer
                        message:
                          description: The cause.
                          type: string
                        result:
                          description: "`NotConfirmed`, `NotAccepted`, `Excused`, `Offline`, `Waiting`, `Blocked` or `Failed`. Later versions may add results."
                          type: string
                        since:
                          description: "With `Offline`: when the last of them fell silent."
                          format: date-time
                          nullable: true
                          type: string
                        targets:
                          description: The first 20, as `NAMESPACE/NAME`.
                          items:
                            type: string
                          type: array
                      required:
                      - count
                      - message
                      - result
                      - targets
                      type: object
                    type: array
                  inputs:
                    description: >-
                      A hash of the bindings, the Profiles and the rank of the Release that this
                      describes.
                    type: string
                  installed:
                    description: The number of Targets that run the content, and are healthy.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  revision:
                    description: The id of that content.
                    type: string
                required:
                - inputs
                - installed
                - revision
                type: object
              effectiveUniqueName:
                description: "`spec.uniqueName`, or else the name of the component."
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that the conditions describe.
                format: int64
                nullable: true
                type: integer
              openChecks:
                description: The checks that have not passed, although a stage or a Target needs them.
                items:
                  description: A check of one revision, for one stage.
                  properties:
                    name:
                      description: Name of the check.
                      type: string
                    namespace:
                      description: "The namespace whose RolloutChecks count: that of the Release, or that of a ReferenceGrant."
                      type: string
                    revision:
                      description: The revision.
                      type: string
                    scope:
                      description: |-
                        For a check of a ReferenceGrant: a hash of the revision's whole content, and of the selectors that decide which Targets
                        the stage has.
                      type: string
                    stage:
                      description: The stage.
                      type: string
                  required:
                  - name
                  - namespace
                  - revision
                  - stage
                  type: object
                type: array
              passes:
                description: The last 64 stages that these revisions have passed.
                items:
                  description: A revision has passed a stage.
                  properties:
                    revision:
                      description: The revision.
                      type: string
                    stage:
                      description: Name of the stage.
                      type: string
                    time:
                      description: When the stage ended.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - revision
                  - stage
                  type: object
                type: array
              renderTaskRef:
                description: Never set; kept for compatibility.
                nullable: true
                type: string
              rollout:
                description: >-
                  How far the last change has come. Absent without `spec.rollout`, unless a
                  withdrawal still counts.
                nullable: true
                properties:
                  acceptedContent:
                    description: The last value of the annotation of `accept-content` that was handled.
                    nullable: true
                    type: string
                  attempts:
                    description: >-
                      The last revisions that were resumed after a withdrawal, the newest first. All
                      others are in their first attempt.
                    items:
                      description: >-
                        The current attempt to roll out a revision. The results of checks from earlier
                        attempts do not count.
                      properties:
                        keepsPasses:
                          description: Whether earlier passes still count, because the revision was stable before.
                          type: boolean
                        number:
                          description: 2 after the first `rollout resume`, and so on.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          type: integer
                        revision:
                          description: The revision.
                          type: string
                        startTime:
                          description: When it began.
                          format: date-time
                          nullable: true
                          type: string
                      required:
                      - number
                      - revision
                      type: object
                    type: array
                  awaitsApproval:
                    description: The stage that waits for an approval.
                    nullable: true
                    type: string
                  batchTime:
                    description: When the current batch started.
                    format: date-time
                    nullable: true
                    type: string
                  cursor:
                    description: "`NAMESPACE/NAME` of the last Target of that stage that has been in a batch. Targets are sorted by name."
                    nullable: true
                    type: string
                  earlier:
                    description: The last few stable revisions before that, the newest first.
                    items:
                      type: string
                    type: array
                  editsRest:
                    description: >-
                      Whether Targets were edited within the removal delay. No batch starts
                      meanwhile, and the edits may end a stall or a withdrawal.
                    type: boolean
                  expedited:
                    description: Whether `spec.rollout.expedite` applies to this rollout.
                    type: boolean
                  expedites:
                    description: The last values of `spec.rollout.expedite` that are used up, the newest first.
                    items:
                      description: A value of `spec.rollout.expedite` that serves no further rollout.
                      properties:
                        entry:
                          description: The value.
                          properties:
                            by:
                              description: >-
                                Who gave it, as the client claims. Anyone who may edit the Release can write
                                any name.
                              maxLength: 512
                              nullable: true
                              type: string
                            reason:
                              description: Why it is urgent.
                              maxLength: 256
                              minLength: 1
                              type: string
                            revision:
                              description: The revision, as in `status.rollout.revision`.
                              maxLength: 63
                              type: string
                            time:
                              description: When it was given, as the client states it.
                              format: date-time
                              nullable: true
                              type: string
                          required:
                          - reason
                          - revision
                          type: object
                        late:
                          description: Whether it came after the end of its rollout, and has had no effect.
                          type: boolean
                      required:
                      - entry
                      type: object
                    type: array
                  fallbacks:
                    description: >-
                      For each stage that the stable revision has not changed, the revision before
                      its last change. These stay in `earlier`.
                    items:
                      description: What a stage ran before its last change.
                      properties:
                        revision:
                          description: The revision.
                          type: string
                        stage:
                          description: Name of the stage.
                          type: string
                      required:
                      - revision
                      - stage
                      type: object
                    type: array
                  firstOpenTime:
                    description: >-
                      When the first revision after the stable one opened. Only a rollout with
                      `maxOffline` records it.
                    format: date-time
                    nullable: true
                    type: string
                  lastRequest:
                    description: >-
                      The id of the last request from `rollout undo` or `rollout resume` that was
                      handled.
                    nullable: true
                    type: string
                  next:
                    description: The next revision, while it is being stored.
                    nullable: true
                    type: string
                  openTime:
                    description: When the revision opened. Only a rollout with `maxOffline` records it.
                    format: date-time
                    nullable: true
                    type: string
                  passed:
                    description: The stages that the last unfinished revisions have passed, the newest first.
                    items:
                      description: How far a revision had come when another one replaced it.
                      properties:
                        revision:
                          description: The revision.
                          type: string
                        stages:
                          description: The names of the stages that it has passed.
                          items:
                            type: string
                          type: array
                      required:
                      - revision
                      - stages
                      type: object
                    type: array
                  phase:
                    description: "`Staged`, `AtOnce` for the first revision and a return to the stable one, or `Complete`."
                    enum:
                    - Staged
                    - AtOnce
                    - Complete
                    type: string
                  previous:
                    description: The revision that was stable before the stable one.
                    nullable: true
                    type: string
                  previousCursor:
                    description: The cursor before the current batch.
                    nullable: true
                    type: string
                  progress:
                    description: The Targets that are done, and all changed Targets, such as `12/200`.
                    nullable: true
                    type: string
                  records:
                    description: What has happened to the revision in each stage.
                    items:
                      description: What has happened to a revision in one stage. The lists are limited in size.
                      properties:
                        failed:
                          description: >-
                            The Targets that have failed in it, and have not reported the revision as
                            healthy since.
                          items:
                            type: string
                          type: array
                        first:
                          description: The Targets that try a change now, before the other Targets of the stage get it.
                          items:
                            description: A Target that goes first in its stage.
                            properties:
                              silent:
                                description: Whether it was silent before it got the revision.
                                type: boolean
                              target:
                                description: The Target as `NAMESPACE/NAME`.
                                type: string
                            required:
                            - target
                            type: object
                          type: array
                        name:
                          description: Name of the stage.
                          type: string
                        passTime:
                          description: When the stage passed.
                          format: date-time
                          nullable: true
                          type: string
                        phase:
                          description: "`Waiting`, `Started` or `Passed`."
                          enum:
                          - Waiting
                          - Started
                          - Passed
                          type: string
                        startTime:
                          description: When the stage started.
                          format: date-time
                          nullable: true
                          type: string
                        targets:
                          description: The first Targets that it has had, as `NAMESPACE/NAME`.
                          items:
                            type: string
                          type: array
                        unproven:
                          description: Whether the stage has passed although no changed Target was done.
                          type: boolean
                        withoutHealth:
                          description: >-
                            The number of Targets that were done without reporting health when the stage
                            passed.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          nullable: true
                          type: integer
                      required:
                      - name
                      - phase
                      type: object
                    type: array
                  release:
                    description: "`NAMESPACE/NAME` of the Release. Another one means that the Release is a copy."
                    nullable: true
                    type: string
                  releaseUID:
                    description: The uid of the Release. Another one means that it was restored from a backup.
                    nullable: true
                    type: string
                  replaced:
                    description: >-
                      The unfinished revisions that the open one has replaced, the newest first. It
                      may contain their changes.
                    items:
                      type: string
                    type: array
                  reportRequestTime:
                    description: When the time of the soak ran out. It ends with reports that are not older.
                    format: date-time
                    nullable: true
                    type: string
                  restoreTime:
                    description: When the Release was restored.
                    format: date-time
                    nullable: true
                    type: string
                  revision:
                    description: The revision that is rolled out.
                    type: string
                  revisions:
                    description: The most common revisions of the Targets.
                    items:
                      description: The number of Targets with one revision.
                      properties:
                        pending:
                          description: How many of these are still getting it.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          nullable: true
                          type: integer
                        revision:
                          description: The revision.
                          type: string
                        targets:
                          description: The Targets that have it, or are getting it.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          type: integer
                      required:
                      - revision
                      - targets
                      type: object
                    type: array
                  soakPauseTime:
                    description: >-
                      Since when the soak has been paused, because a Target lacks the revision or its
                      Pods.
                    format: date-time
                    nullable: true
                    type: string
                  soakRepeats:
                    description: How often the soak has begun again because a container was restarted.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    nullable: true
                    type: integer
                  soakTime:
                    description: When the stage began to soak.
                    format: date-time
                    nullable: true
                    type: string
                  stable:
                    description: |-
                      The last revision that has passed all stages. New Targets get it until their batch starts. Empty during a staged
                      first installation.
                    type: string
                  stage:
                    description: The stage that runs, or has run last.
                    nullable: true
                    type: string
                  stages:
                    description: The stages, until the rollout is complete.
                    items:
                      description: >-
                        The Targets of a stage. Those that are skipped, or wait for their batch, only
                        count in `total`.
                      properties:
                        done:
                          description: Targets that have passed the gate.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          type: integer
                        failed:
                          description: Targets that fail, or have missed the deadline.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          type: integer
                        name:
                          description: Name of the stage.
                          type: string
                        pending:
                          description: Targets that are on their way.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          type: integer
                        silent:
                          description: Targets that are silent, offline, suspended or without a report.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          type: integer
                        total:
                          description: All its Targets.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          type: integer
                        unchanged:
                          description: Targets that the revision does not change. Nothing waits for them.
                          format: int32
                          maximum: 2147483647.0
                          minimum: -2147483648.0
                          nullable: true
                          type: integer
                      required:
                      - done
                      - failed
                      - name
                      - pending
                      - silent
                      - total
                      type: object
                    type: array
                  stagesHash:
                    description: Identifies the names and selectors of the stages that the cursor refers to.
                    nullable: true
                    type: string
                  stall:
                    description: >-
                      Why the rollout has stalled, if `RolledOut` has the reason `BudgetExceeded` or
                      `TooFewTargets`.
                    nullable: true
                    properties:
                      reason:
                        description: |-
                          `Failed` if the revision fails on Targets, `Stopped` if Targets cannot take it for a cause of their own, `Silent` if
                          nothing is known about them, or `Missing` if the stage lacks Targets.
                        type: string
                      stage:
                        description: Name of the stage.
                        type: string
                      targets:
                        description: >-
                          The first few Targets that `rollout skip` can leave out, as `NAMESPACE/NAME`.
                          Empty if a skip is no remedy.
                        items:
                          type: string
                        type: array
                    required:
                    - reason
                    - stage
                    type: object
                  stallTime:
                    description: Since when failures have stalled the rollout.
                    format: date-time
                    nullable: true
                    type: string
                  stalledSeconds:
                    description: >-
                      For how many seconds failures have stalled this revision before. They count
                      towards `undoAfter`.
                    format: int64
                    nullable: true
                    type: integer
                  targetEdits:
                    description: Present if the revision only rolls out edits of Targets.
                    nullable: true
                    properties:
                      content:
                        description: The id of the revision with the same content and no edits.
                        type: string
                      hash:
                        description: >-
                          A hash of all edits in the rollout, including later ones. After a withdrawal,
                          only a different hash starts a rollout.
                        type: string
                    required:
                    - content
                    - hash
                    type: object
                  unproven:
                    description: |-
                      Whether the stable revision has passed no stages, because it is the first one or had no Targets. It replaces no
                      running workload.
                    type: boolean
                  withdrawn:
                    description: The last revisions that were undone, the newest first.
                    items:
                      description: >-
                        A revision that was undone. No Target keeps it, and it is only rolled out again
                        after `rollout resume`.
                      properties:
                        blame:
                          description: What the revision had changed.
                          nullable: true
                          properties:
                            settings:
                              default: false
                              description: >-
                                Whether it had values or settings that have passed no stage. No new version is
                                rolled out with them.
                              type: boolean
                            version:
                              default: false
                              description: Whether it introduced the version of its chart. A range then skips that version.
                              type: boolean
                          type: object
                        cause:
                          description: Why it was withdrawn. Absent once the Release has had another content.
                          nullable: true
                          type: string
                        chart:
                          description: >-
                            Identifies its chart, if `rollout undo` has withdrawn that, too. Each revision
                            with this chart waits for `rollout resume`.
                          nullable: true
                          type: string
                        origin:
                          description: >-
                            The revision that was undone, if this one is only withdrawn because it has the
                            same chart.
                          nullable: true
                          type: string
                        revision:
                          description: The revision.
                          type: string
                        to:
                          description: >-
                            The revision that its Targets get instead, if it was stable or has passed their
                            stage. By default the stable one.
                          nullable: true
                          type: string
                        wasStable:
                          description: Whether it was the stable revision before.
                          type: boolean
                      required:
                      - revision
                      type: object
                    type: array
                  withdrawnVersions:
                    description: >-
                      The versions of `spec.chart` that were withdrawn with a revision, the newest
                      first.
                    items:
                      description: >-
                        A version of a chart that was withdrawn together with the revision that
                        introduced it.
                      properties:
                        chart:
                          description: Name of the chart.
                          maxLength: 256
                          type: string
                        resumed:
                          description: Whether a person has allowed it again.
                          type: boolean
                        version:
                          description: The version.
                          maxLength: 256
                          type: string
                      required:
                      - chart
                      - version
                      type: object
                    type: array
                  withoutHealth:
                    description: The number of Targets that run the revision, and do not report its health.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    nullable: true
                    type: integer
                required:
                - phase
                - revision
                - stable
                type: object
              summary:
                description: >-
                  The state of its workloads, and what its change waits for, as kubectl and
                  `status` show them.
                nullable: true
                properties:
                  commit:
                    description: The commit that it asks for, abbreviated.
                    nullable: true
                    type: string
                  hold:
                    description: >-
                      The reason in `status.held` of the Target that the condition `Deliverable`
                      names.
                    nullable: true
                    type: string
                  notCurrent:
                    description: The first 20 workloads that are not current, the worst first.
                    items:
                      description: A Release on one Target.
                      properties:
                        runs:
                          description: The version and the commit that its cluster has reported, unless it is updating.
                          nullable: true
                          type: string
                        state:
                          description: Its state.
                          type: string
                        target:
                          description: The Target as `NAMESPACE/NAME`.
                          type: string
                      required:
                      - state
                      - target
                      type: object
                    type: array
                  progress:
                    description: How many of its workloads are current, such as `2/3`.
                    nullable: true
                    type: string
                  reason:
                    description: >-
                      The reason of `Ready`, unless the Release is ready. A ready Release whose
                      rollouts are paused has `Paused`.
                    nullable: true
                    type: string
                  state:
                    description: "The state of its worst workload: `Failed`, `Silent`, `Updating`, `Behind`, `NotConfirmed` or `Current`."
                    nullable: true
                    type: string
                  workloads:
                    description: Its workloads by their state. Absent if none of its Targets has a report.
                    nullable: true
                    properties:
                      behind:
                        description: They run something else, and nothing is under way.
                        format: int32
                        maximum: 2147483647.0
                        minimum: -2147483648.0
                        type: integer
                      current:
                        description: They run that, and are healthy.
                        format: int32
                        maximum: 2147483647.0
                        minimum: -2147483648.0
                        type: integer
                      failed:
                        description: What they run, or are installing, is broken.
                        format: int32
                        maximum: 2147483647.0
                        minimum: -2147483648.0
                        type: integer
                      notConfirmed:
                        description: Their clusters have never reported.
                        format: int32
                        maximum: 2147483647.0
                        minimum: -2147483648.0
                        type: integer
                      silent:
                        description: Their clusters have stopped reporting.
                        format: int32
                        maximum: 2147483647.0
                        minimum: -2147483648.0
                        type: integer
                      updating:
                        description: They have been given that, and are not there yet.
                        format: int32
                        maximum: 2147483647.0
                        minimum: -2147483648.0
                        type: integer
                    required:
                    - behind
                    - current
                    - failed
                    - notConfirmed
                    - silent
                    - updating
                    type: object
                type: object
              suspended:
                description: >-
                  The first 20 suspended Targets. They get no change, not even an undo. Without
                  stages, only those that lack one are listed.
                items:
                  description: A suspended Target of a Release.
                  properties:
                    behind:
                      description: Whether it lacks a change.
                      type: boolean
                    revision:
                      description: The revision that it keeps.
                      nullable: true
                      type: string
                    target:
                      description: The Target as `NAMESPACE/NAME`.
                      type: string
                  required:
                  - target
                  type: object
                type: array
              targets:
                description: >-
                  The Targets that accept the Release, by the state of its current version.
                  Absent if none of them has a report.
                nullable: true
                properties:
                  failed:
                    description: Targets on which it fails, or was suspended or edited.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  installed:
                    description: Targets on which it runs.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  installing:
                    description: >-
                      Targets that report, and do not run it yet. `summary` counts updating Targets
                      and Targets that are behind separately.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                  unknown:
                    description: Targets that are silent, or have no report.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    type: integer
                required:
                - failed
                - installed
                - installing
                - unknown
                type: object
            type: object
        required:
        - spec
        title: Release
        type: object
    selectableFields:
    - jsonPath: .spec.componentVersionRef.name
    served: true
    storage: true
    subresources:
      status: {}
