apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: targetreports.solar.opendefense.cloud
spec:
  group: solar.opendefense.cloud
  names:
    categories:
    - solar
    kind: TargetReport
    plural: targetreports
    shortNames:
    - trep
    singular: targetreport
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.bootstrapVersion
      name: Version
      type: integer
    - jsonPath: .spec.observedAt
      name: Observed
      type: date
    - jsonPath: .status.conditions[?(@.type=="Problem")].reason
      name: Problem
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: What runs on the cluster of the Target with the same name.
        properties:
          spec:
            description: What runs on the cluster of the Target with the same name.
            properties:
              agentKey:
                description: >-
                  The public key of the agent, which the Target records in a bootstrap chart.
                  Absent from older agents, and from `report`.
                maxLength: 256
                nullable: true
                type: string
              agentVersion:
                description: >-
                  The version of the agent that wrote the report. Absent from older agents, and
                  from the command `report`.
                maxLength: 64
                nullable: true
                type: string
              bootstrap:
                description: The bootstrap chart.
                nullable: true
                properties:
                  appVersion:
                    description: Version of the application in that chart.
                    maxLength: 253
                    nullable: true
                    type: string
                  attemptedDigest:
                    description: Digest of the chart that Flux tries to install, if it is another one.
                    nullable: true
                    pattern: ^sha256:[0-9a-f]{64}$
                    type: string
                  chartVersion:
                    description: Version of the workload's installed chart.
                    maxLength: 253
                    nullable: true
                    type: string
                  digest:
                    description: Digest of the installed chart.
                    nullable: true
                    pattern: ^sha256:[0-9a-f]{64}$
                    type: string
                  hasDrifted:
                    description: Whether Flux has found that others have changed the workload's objects.
                    type: boolean
                  hasTargetValues:
                    description: >-
                      Whether it has values from its Target, which only the current bootstrap chart
                      can bring up to date.
                    type: boolean
                  health:
                    description: |-
                      The health of its Deployments, StatefulSets and DaemonSets. Absent if the reporter cannot read them. Until it is
                      installed, this only shows trouble.
                    nullable: true
                    properties:
                      contents:
                        description: |-
                          What the release consists of: `Workloads`, `OtherObjects`, `Nothing`, or `NoWorkloads` if Flux does not list its objects.
                          Absent from older agents.
                        maxLength: 64
                        nullable: true
                        type: string
                      message:
                        description: The unhealthy object, with its numbers and the cause. At most 1024 bytes.
                        maxLength: 1024
                        nullable: true
                        type: string
                      reason:
                        description: "`Failing`, `Unavailable`, `Starting`, `NotUpdated`, `Degraded` or `NothingChecked`. Absent from older agents."
                        maxLength: 64
                        nullable: true
                        type: string
                      restarts:
                        description: The container that has crashed last since the installation.
                        nullable: true
                        properties:
                          container:
                            description: The container, as `NAMESPACE/POD/CONTAINER`.
                            maxLength: 400
                            type: string
                          reason:
                            description: How it ended the last time, such as `OOMKilled`.
                            maxLength: 128
                            type: string
                          times:
                            description: When it ended, in seconds since 1970, the oldest first.
                            items:
                              format: int64
                              type: integer
                            maxItems: 3
                            type: array
                        required:
                        - container
                        - reason
                        - times
                        type: object
                      since:
                        description: >-
                          Since when it has been unhealthy, or healthy after an outage that the reporter
                          has missed. By the clock of `observedAt`.
                        format: date-time
                        nullable: true
                        type: string
                      state:
                        description: "`Healthy` or `Unhealthy`."
                        enum:
                        - Healthy
                        - Unhealthy
                        type: string
                      unchecked:
                        description: "What the state does not cover, with the remedy: objects of `helm.healthCheckExprs` that the reporter cannot read."
                        maxLength: 400
                        nullable: true
                        type: string
                    required:
                    - state
                    type: object
                  isHandedOver:
                    description: Whether the workload stays if the next bootstrap chart drops the Release.
                    type: boolean
                  message:
                    description: >-
                      Why it is not installed or what has drifted, usually in Flux's words. At most
                      1024 bytes.
                    maxLength: 1024
                    nullable: true
                    type: string
                  name:
                    description: The unique name of the Release, or `bootstrap`.
                    maxLength: 253
                    type: string
                  scaledToZero:
                    description: How many of its Deployments, StatefulSets and DaemonSets want no Pod.
                    format: int32
                    maximum: 2147483647.0
                    minimum: -2147483648.0
                    nullable: true
                    type: integer
                  since:
                    description: Since when it has been in this state.
                    format: date-time
                    nullable: true
                    type: string
                  state:
                    description: The state of the attempted chart, or else of the installed one.
                    enum:
                    - Installed
                    - Installing
                    - Failed
                    - FetchFailed
                    - Suspended
                    - Edited
                    type: string
                  waitsFor:
                    description: The unique name of the dependency that it waits for.
                    maxLength: 253
                    nullable: true
                    type: string
                required:
                - name
                - state
                type: object
              bootstrapURL:
                description: >-
                  The address from which the cluster pulls its bootstrap charts. A report does
                  not count for another Target.
                maxLength: 1024
                nullable: true
                type: string
              bootstrapVersion:
                default: 0
                description: >-
                  Version of the installed bootstrap chart; 0 if there is none. Digests decide
                  what is current.
                format: int64
                type: integer
              ignoredLogin:
                description: Why the agent has ignored the login in its bootstrap chart.
                maxLength: 1024
                nullable: true
                type: string
              observedAt:
                description: When the cluster was observed. Absent before its first report.
                format: date-time
                nullable: true
                type: string
              releases:
                default: []
                description: >-
                  The release charts with their workloads, each like `bootstrap`. The controller
                  checks them, and the API server does not.
                items:
                  description: A chart on a cluster.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 2000
                type: array
              reporter:
                description: >-
                  A random name of the agent's process. It shows when two clusters report for one
                  Target.
                maxLength: 64
                nullable: true
                type: string
              requestedAt:
                description: >-
                  The `status.reportRequestTime` of the Target that the reporter had seen before
                  it observed the cluster.
                format: date-time
                nullable: true
                type: string
              skippedHooks:
                description: >-
                  The HelmReleases whose `post-install` hooks Flux has skipped. An agent reads
                  them back after a restart.
                items:
                  maxLength: 253
                  type: string
                maxItems: 2000
                type: array
              targetUID:
                description: UID of the Target, if the reporter knows it.
                maxLength: 64
                nullable: true
                type: string
              templateVersion:
                description: The newest template version that the reporter knows. Absent before version 6.
                format: int64
                nullable: true
                type: integer
              trustedKeys:
                description: >-
                  The fingerprints of the certificates that it trusts, as `bootstrap` has noted
                  them on its OCIRepository.
                items:
                  maxLength: 64
                  type: string
                maxItems: 8
                type: array
              unpulledImages:
                description: >-
                  Some of the images that Pods of the cluster cannot pull, also Pods of
                  operators. `export` warns of those that its file lacks.
                items:
                  maxLength: 1024
                  type: string
                maxItems: 20
                type: array
              verifies:
                description: >-
                  Whether the cluster verifies the signatures of its bootstrap charts. Older
                  agents do not say.
                nullable: true
                type: boolean
              withoutPods:
                description: >-
                  Whether the reporter may not read Pods, so that health only comes from their
                  numbers.
                type: boolean
            type: object
          status:
            description: The problems of the report itself, and the troubles that it no longer shows.
            nullable: true
            properties:
              conditions:
                default: []
                description: The condition `Problem`. Absent while the report counts as it is.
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
              stopped:
                description: >-
                  The releases that were scaled to zero while they had trouble. They stay
                  unhealthy.
                items:
                  description: >-
                    A trouble of Pods that lasts until the release is scaled up, or gets another
                    chart.
                  properties:
                    digest:
                      description: The digest of its chart.
                      type: string
                    message:
                      description: The trouble that it had.
                      type: string
                    name:
                      description: The unique name.
                      type: string
                    reason:
                      description: "`Failing` if it had failed, and otherwise `NotUpdated`."
                      type: string
                    scaledToZero:
                      description: How many of its workloads wanted no Pod afterwards.
                      format: int32
                      maximum: 2147483647.0
                      minimum: -2147483648.0
                      type: integer
                  required:
                  - digest
                  - message
                  - name
                  - reason
                  - scaledToZero
                  type: object
                type: array
            type: object
        required:
        - spec
        title: TargetReport
        type: object
    served: true
    storage: true
    subresources:
      status: {}
