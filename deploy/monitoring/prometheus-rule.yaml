# critical: no Target gets changes, so somebody should look now. warning: something needs a change during working hours.
# info: for later. Running workloads are never affected, because the clusters do not need the controller.
# runbook_url leads to the debug port, behind `kubectl port-forward`. The chart can set another address.
# alerts.test.yaml contains the unit tests.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: solar-controller
  namespace: solar-system
spec:
  groups:
    - name: solar-controller
      rules:
        # Only processes that reconcile Targets have this metric. In a crash loop Prometheus finds one now and then, so
        # it must be there at least half of the time.
        - alert: SolarControllerDown
          expr: (count_over_time(count(solar_targets)[10m:1m]) or vector(0)) < 5
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: No solar-controller is running.
            description: Prometheus finds no process that reconciles Targets, or only for moments. Targets get no changes.
            runbook: solar-controller docs troubleshoot#no-controller-is-running
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#no-controller-is-running

        # A failover needs --lease-duration, 15 s by default.
        - alert: SolarNoLeader
          expr: max by (namespace, job) (solar_leader) == 0
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: No solar-controller in {{ $labels.namespace }} is the leader.
            description: All processes are on standby, so Targets get no changes.
            runbook: solar-controller docs troubleshoot#no-process-is-the-leader
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#no-process-is-the-leader

        # All processes report all Targets, also those on standby. In a small fleet the next alert is enough. A Target that
        # only holds a Release delivers all others, so it does not count.
        - alert: SolarMostTargetsFail
          expr: |
            (
              sum by (namespace, job) (
                max by (namespace, job, reason) (
                  solar_targets{ready="False", reason!~"Pending|Rendering|Waiting|Suspended|NoReleaseBindings"}
                )
              )
              - (max by (namespace, job) (solar_targets_held) or 0 * max by (namespace, job) (solar_targets))
            )
            > clamp_min(
              0.5 * sum by (namespace, job) (max by (namespace, job, ready, reason) (solar_targets)),
              5
            )
          for: 15m
          labels:
            severity: critical
          annotations:
            summary: More than half of all Targets fail.
            description: '{{ $value }} Targets fail. A common cause is probable, such as a registry or its credentials.'
            runbook: solar-controller docs troubleshoot#targets-fail
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#targets-fail

        - alert: SolarTargetsFail
          expr: |
            max by (namespace, job, reason) (
              solar_targets{ready="False", reason!~"Pending|Rendering|Waiting|Suspended|NoReleaseBindings"}
            ) > 0
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Targets fail with the reason {{ $labels.reason }}.
            description: '{{ $value }} Targets do not get their latest releases. Their conditions say what to do.'
            runbook: solar-controller docs troubleshoot#targets-fail
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#targets-fail

        # A chart needs seconds, and a rollout to 10,000 Targets needs minutes. The wait includes the time for which the
        # Target failed before, so a Target that recovers gets another half hour.
        - alert: SolarTargetsStuck
          expr: |
            max by (namespace, job, reason) (
              solar_targets_longest_wait_seconds{reason=~"Pending|Rendering|Waiting"}
            ) > 3600
          for: 30m
          labels:
            severity: warning
          annotations:
            summary: A Target waits for its charts for more than an hour, with the reason {{ $labels.reason }}.
            description: It has not been ready for {{ $value | humanizeDuration }}.
            runbook: solar-controller docs troubleshoot#targets-are-not-ready-for-a-long-time
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#targets-are-not-ready-for-a-long-time

        # Flux retries every 5 minutes.
        - alert: SolarInstallationFails
          expr: |
            sum by (namespace, job) (
              max by (namespace, job, reason) (solar_targets_installed{reason=~"Failed|Unhealthy"})
            ) > 0
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: A Release fails on a cluster.
            description: '{{ $value }} Targets report a chart that fails, is unhealthy, or was suspended or edited.'
            runbook: solar-controller docs troubleshoot#a-release-fails-on-a-cluster
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-release-fails-on-a-cluster

        # The time for the cluster's next report does not count.
        - alert: SolarInstallationStuck
          expr: max by (namespace, job) (solar_targets_longest_installation_seconds) > 1800
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: A cluster stays behind its Target.
            description: 'It has been overdue for {{ $value | humanizeDuration }}.'
            runbook: solar-controller docs troubleshoot#a-cluster-stays-behind
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-cluster-stays-behind

        # A silent cluster has missed three reports.
        - alert: SolarClusterSilent
          expr: max by (namespace, job) (solar_targets_installed{reason="Silent"}) > 0
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: A cluster does not report.
            description: 'Nothing is known about the clusters of {{ $value }} Targets.'
            runbook: solar-controller docs troubleshoot#a-cluster-is-silent
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-cluster-is-silent

        # An agent renews its token after a tenth of its lifetime, so this one has failed for long.
        - alert: SolarAgentTokenExpires
          expr: max by (namespace, job) (solar_agent_tokens_expiring) > 0
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: An agent does not renew its token.
            description: 'The tokens of {{ $value }} Targets expire soon, or have expired.'
            runbook: solar-controller docs troubleshoot#a-token-expires
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-token-expires

        # A rollout that soaks, is paused, or waits for a window or an approval has not stalled.
        - alert: SolarRolloutStalled
          expr: |
            sum by (namespace, job) (
              max by (namespace, job, reason) (solar_rollouts{reason=~"BudgetExceeded|CheckFailed|InvalidRollout|RevisionNotStored|TooFewTargets|Withdrawn"})
            ) > 0
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: A rollout has stalled.
            description: '{{ $value }} Releases cannot bring their last change to further Targets.'
            runbook: solar-controller docs troubleshoot#a-rollout-has-stalled
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-rollout-has-stalled

        - alert: SolarRemovalUnconfirmed
          expr: max by (namespace, job) (solar_targets_awaiting_confirmation) > 0
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: A removal waits for a confirmation.
            description: '{{ $value }} Targets keep a workload that is no longer bound to them, or has to give way.'
            runbook: solar-controller docs troubleshoot#a-removal-waits-for-a-confirmation
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-removal-waits-for-a-confirmation

        - alert: SolarApprovalOverdue
          expr: max by (namespace, job) (solar_rollouts_longest_approval_seconds) > 86400
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: A rollout has waited for an approval for more than a day.
            description: 'It has waited for {{ $value | humanizeDuration }}.'
            runbook: solar-controller docs troubleshoot#an-approval-is-overdue
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#an-approval-is-overdue

        # The next eight alerts need --metrics-per-release. alertmanager.yaml routes them to the teams.
        - alert: SolarReleaseFails
          expr: max by (release_namespace, release) (solar_release_findings{severity="outage"}) > 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} fails on a cluster.
            description: solar-controller status names the Targets and the cause.
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-release-fails-on-a-cluster
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-release-fails-on-a-cluster

        # It fires at once, because the removal delay is two minutes by default.
        - alert: SolarReleaseLeaves
          expr: max by (release_namespace, release) (solar_release_findings{severity="loss"}) > 0
          for: 0m
          labels:
            severity: warning
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} is about to lose a workload or its chart.
            description: solar-controller status names the Targets, the time that is left, and the remedy.
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-removal-has-begun
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-removal-has-begun

        - alert: SolarReleaseWaitsForPerson
          expr: max by (release_namespace, release) (solar_release_state{state="WaitsForPerson"}) > 0
          for: 1m
          labels:
            severity: info
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} waits for a person.
            description: It needs an approval, a check, a confirmation, or the end of a pause.
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#an-approval-is-overdue
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#an-approval-is-overdue

        - alert: SolarReleaseStalled
          expr: max by (release_namespace, release) (solar_release_state{state="Stalled"}) > 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} has stalled.
            description: Its last change reaches no further Target.
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-rollout-has-stalled
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-rollout-has-stalled

        - alert: SolarReleaseWithdrawn
          expr: max by (release_namespace, release) (solar_release_state{state="Withdrawn"}) > 0
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} was withdrawn.
            description: Its last change was undone, and its Targets return to an earlier revision.
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-rollout-has-stalled
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-rollout-has-stalled

        - alert: SolarReleaseHeld
          expr: max by (release_namespace, release) (solar_release_state{state="Held"}) > 0
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} is held.
            description: A Target keeps what it runs until the cause is corrected.
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-release-does-not-reach-a-cluster
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-release-does-not-reach-a-cluster

        - alert: SolarReleaseMissesSuspendedTarget
          expr: max by (release_namespace, release, target) (solar_release_suspended_target) > 0
          for: 10m
          labels:
            severity: info
          annotations:
            summary: The suspended Target {{ $labels.target }} lacks a change of Release {{ $labels.release_namespace }}/{{ $labels.release }}.
            description: To deliver it, run solar-controller resume {{ $labels.target }}
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-suspended-target-lacks-a-change
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-suspended-target-lacks-a-change

        # A new Release may wait a while for its Targets.
        - alert: SolarReleaseMissesTargets
          expr: max by (release_namespace, release) (solar_release_findings{severity="warning"}) > 0
          for: 30m
          labels:
            severity: info
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} misses its Targets.
            description: Nothing binds it, or its selector or one of its stages matches no Target.
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-selector-misses-its-targets
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-selector-misses-its-targets

        # The next three alerts are messages for a chat, and need --metrics-announcements. Each fires once, for ten minutes, also while
        # the controller restarts. The label `at` is the time, so that a return to a revision is another alert.
        - alert: SolarRevisionStable
          expr: |
            count_values by (release_namespace, release, revision, version, commit, stage) (
              "at",
              max by (release_namespace, release, revision, version, commit, stage) (
                max_over_time(solar_release_milestone_timestamp_seconds{outcome="Stable"}[10m])
              ) > time() - 600
            )
          for: 0m
          labels:
            severity: info
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} has a new stable revision.
            description: 'Revision {{ $labels.revision }}, version {{ $labels.version }}{{ with $labels.commit }}, commit {{ . }}{{ end }}'
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-revision-was-announced
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-revision-was-announced

        - alert: SolarRevisionFailed
          expr: |
            count_values by (release_namespace, release, revision, version, commit, stage) (
              "at",
              max by (release_namespace, release, revision, version, commit, stage) (
                max_over_time(solar_release_milestone_timestamp_seconds{outcome="Failed"}[10m])
              ) > time() - 600
            )
          for: 0m
          labels:
            severity: info
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} has a revision that has failed or was withdrawn.
            description: 'Revision {{ $labels.revision }}, version {{ $labels.version }}{{ with $labels.commit }}, commit {{ . }}{{ end }}'
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-revision-was-announced
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-revision-was-announced

        - alert: SolarRevisionAwaitsApproval
          expr: |
            count_values by (release_namespace, release, revision, version, commit, stage) (
              "at",
              max by (release_namespace, release, revision, version, commit, stage) (
                max_over_time(solar_release_milestone_timestamp_seconds{outcome="AwaitsApproval"}[10m])
              ) > time() - 600
            )
          for: 0m
          labels:
            severity: info
          annotations:
            summary: Release {{ $labels.release_namespace }}/{{ $labels.release }} waits for the approval of stage {{ $labels.stage }}.
            description: 'Revision {{ $labels.revision }}, version {{ $labels.version }}{{ with $labels.commit }}, commit {{ . }}{{ end }}'
            page_url: http://127.0.0.1:8084/releases/{{$labels.release_namespace}}/{{$labels.release}}
            runbook: solar-controller docs troubleshoot#a-revision-was-announced
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-revision-was-announced

        # A registry may be down for a while, and a new Component may wait for its first version.
        - alert: SolarDiscoveryFails
          expr: max by (namespace, job, kind) (solar_discovery_failures) > 0
          for: 1h
          labels:
            severity: warning
          annotations:
            summary: Discovery fails for a {{ $labels.kind }}.
            description: '{{ $value }} objects get no new versions. Their condition Discovered says why.'
            runbook: solar-controller docs troubleshoot#a-pushed-version-does-not-appear
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-pushed-version-does-not-appear

        # A repository may be down for a while, and a fix may follow a withdrawn version soon.
        - alert: SolarReleaseNotFollowing
          expr: max by (namespace, job, reason) (solar_releases_not_following) > 0
          for: 1h
          labels:
            severity: warning
          annotations:
            summary: 'Releases have stopped following their ranges: {{ $labels.reason }}.'
            description: '{{ $value }} Releases do not get the highest version in their range. Their condition Following says why.'
            runbook: solar-controller docs troubleshoot#a-pushed-version-does-not-appear
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-pushed-version-does-not-appear

        # During an upgrade, the CRDs may arrive a moment after the controller.
        - alert: SolarCrdOutdated
          expr: max by (namespace, job) (solar_outdated_crds) > 0
          for: 10m
          labels:
            severity: critical
          annotations:
            summary: A CRD is older than the controller.
            description: The controller neither writes nor delivers objects of that kind. Apply the CRDs of its version.
            runbook: solar-controller docs troubleshoot#a-crd-is-outdated
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-crd-is-outdated

        # If a registry hangs, renders still end after --render-timeout (5 min), but none succeeds.
        - alert: SolarRendersStuck
          expr: |
            max by (namespace, job) (solar_render_queue{waits_for="slot"}) > 0
            unless sum by (namespace, job) (increase(solar_renders_total{result="success"}[15m])) > 0
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: Charts wait, but no render succeeds.
            description: '{{ $value }} RenderTasks wait for a render slot, and no render has succeeded for 15 minutes.'
            runbook: solar-controller docs troubleshoot#charts-wait-for-a-render-slot
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#charts-wait-for-a-render-slot

        # Single errors do no harm, for example if a proxy cuts idle connections.
        - alert: SolarWatchFails
          expr: max by (namespace, job, kind) (solar_watch_interruption_seconds) > 600
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: The watch of {{ $labels.kind }} objects fails.
            description: The controller does not notice changes of {{ $labels.kind }} objects.
            runbook: solar-controller docs troubleshoot#a-watch-fails
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-watch-fails

        - alert: SolarApiRequestsFail
          expr: |
            sum by (namespace, job) (rate(solar_api_requests_total{code=~"error|429|5.."}[10m]))
            > 0.1 * sum by (namespace, job) (rate(solar_api_requests_total[10m]))
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: More than 10 % of the requests to the Kubernetes API fail.
            description: The API server is unavailable, overloaded or throttles the controller. Changes arrive late.
            runbook: solar-controller docs troubleshoot#requests-to-the-kubernetes-api-fail
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#requests-to-the-kubernetes-api-fail

        # A namespace that is being deleted also causes 403, but only for a moment. So the refusals must go on.
        - alert: SolarPermissionMissing
          expr: |
            sum by (namespace, job, verb, kind) (increase(solar_api_requests_total{code="403"}[30m])) > 2
            and sum by (namespace, job, verb, kind) (increase(solar_api_requests_total{code="403"}[15m])) > 0
          for: 30m
          labels:
            severity: warning
          annotations:
            summary: The controller may not {{ $labels.verb }} {{ $labels.kind }} objects.
            description: The API server refuses these requests. The role of the controller may be outdated.
            runbook: solar-controller docs troubleshoot#a-permission-is-missing
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-permission-is-missing

        # A single restart does no harm, and the actor continues.
        - alert: SolarActorsRestart
          expr: |
            sum by (namespace, job, kind) (increase(solar_actor_restarts_total[1h])) > 3
            or sum by (namespace, job, kind) (increase(solar_watch_restarts_total[1h])) > 3
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: An actor or watch for {{ $labels.kind }} restarts again and again.
            description: This is a fault in the controller. The object that causes it is not reconciled.
            runbook: solar-controller docs troubleshoot#actors-restart
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#actors-restart

        # Each deletion is retried without a limit: within 5 min, or 1 h if the registry refuses it.
        - alert: SolarTagDeletionsFail
          expr: sum by (namespace, job) (increase(solar_tag_deletions_total{result="failure"}[2h])) > 0
          for: 6h
          labels:
            severity: warning
          annotations:
            summary: Unused charts cannot be deleted from a registry.
            description: The registry keeps tags that no Target needs. Targets are not affected.
            runbook: solar-controller docs troubleshoot#tags-are-not-deleted
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#tags-are-not-deleted

        - alert: SolarEventsDropped
          expr: sum by (namespace, job) (increase(solar_events_dropped_total[15m])) > 0
          for: 15m
          labels:
            severity: info
          annotations:
            summary: Kubernetes events are dropped.
            description: The API server accepts events too slowly. Conditions are complete, but events are missing.
            runbook: solar-controller docs troubleshoot#events-are-missing
            runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#events-are-missing
