# Unit tests of the alerts in prometheus-rule.yaml. `cargo test` writes them to alerts.yaml and runs promtool.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: an ordinary rollout, a failover, and single errors cause no alert
    interval: 1m
    input_series:
      - series: solar_build_info{namespace="solar-system", job="solar", pod="a", version="1"}
        values: 1x600
      # The first leader ends after an hour, and the other process takes over a minute later.
      - series: solar_leader{namespace="solar-system", job="solar", pod="a"}
        values: 1x60 0x540
      - series: solar_leader{namespace="solar-system", job="solar", pod="b"}
        values: 0x61 1x539
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="True", reason="Ready"}
        values: 100x600
      # Each hour all Targets are rendered for 20 minutes.
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="False", reason="Rendering"}
        values: 80x20 0x40 80x20 0x40 80x20 0x40 80x20 0x40 80x20 0x40 80x20 0x40 80x20 0x40 80x20 0x40 80x20 0x40 80x20 0x40
      # Some Target is always being updated, but never the same one for long.
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="False", reason="Pending"}
        values: 3x600
      - series: solar_targets_longest_wait_seconds{namespace="solar-system", job="solar", pod="a", reason="Pending"}
        values: 40x600
      # Targets that failed for two hours are rendered for 20 minutes.
      - series: solar_targets_longest_wait_seconds{namespace="solar-system", job="solar", pod="a", reason="Rendering"}
        values: 0x300 7200+60x20 0x279
      # A registry is unavailable for ten minutes.
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="False", reason="ReleaseFailed"}
        values: 0x100 80x10 0x490
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="False", reason="Suspended"}
        values: 90x600
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="False", reason="NoReleaseBindings"}
        values: 90x600
      - series: solar_render_queue{namespace="solar-system", job="solar", pod="a", waits_for="slot"}
        values: 50x600
      - series: solar_renders_total{namespace="solar-system", job="solar", pod="a", kind="RenderTask", result="success"}
        values: 0+10x600
      # A proxy cuts the connections of 50 watched namespaces every minute.
      - series: solar_watch_errors_total{namespace="solar-system", job="solar", pod="a", kind="Target"}
        values: 0+50x600
      # The API server is unavailable for twelve minutes.
      - series: solar_watch_interruption_seconds{namespace="solar-system", job="solar", pod="a", kind="Target"}
        values: 0x200 0+60x12 0x387
      - series: solar_api_requests_total{namespace="solar-system", job="solar", pod="a", verb="get", kind="Lease", code="200"}
        values: 0+60x600
      - series: solar_api_requests_total{namespace="solar-system", job="solar", pod="a", verb="get", kind="Lease", code="500"}
        values: 0+3x600
      # A conflict is normal, and a namespace is deleted every two hours.
      - series: solar_api_requests_total{namespace="solar-system", job="solar", pod="a", verb="patch", kind="Target", code="409"}
        values: 0+60x600
      - series: solar_api_requests_total{namespace="solar-system", job="solar", pod="a", verb="create", kind="RenderTask", code="403"}
        values: 0x120 5x120 10x120 15x240
      - series: solar_actor_restarts_total{namespace="solar-system", job="solar", pod="a", kind="Target"}
        values: 0x60 1x540
      # Deletions fail for an hour.
      - series: solar_tag_deletions_total{namespace="solar-system", job="solar", pod="a", result="failure"}
        values: 0+1x60 60x540
      - series: solar_tag_deletions_total{namespace="solar-system", job="solar", pod="a", result="success"}
        values: 0+1x600
      - series: solar_events_dropped_total{namespace="solar-system", job="solar", pod="a"}
        values: 0x100 5x500
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[10h])
        eval_time: 10h

  - name: SolarControllerDown
    interval: 1m
    input_series:
      # The process ends, and restarts every five minutes for a moment.
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="True", reason="Ready"}
        values: 1x10 stale _x4 1 stale _x3 1 stale _x3 1 stale _x3 1 stale _x3 1 stale _x3
      # Another Deployment reconciles packages only.
      - series: solar_build_info{namespace="solar-system", job="packages", pod="b", version="1"}
        values: 1x60
    alert_rule_test:
      - alertname: SolarControllerDown
        eval_time: 18m
      - alertname: SolarControllerDown
        eval_time: 36m
        exp_alerts: &down
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: No solar-controller is running.
              description: Prometheus finds no process that reconciles Targets, or only for moments. Targets get no changes.
              runbook: solar-controller docs troubleshoot#no-controller-is-running
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#no-controller-is-running
      - alertname: SolarControllerDown
        eval_time: 50m
        exp_alerts: *down

  - name: SolarNoLeader
    interval: 1m
    input_series:
      - series: solar_leader{namespace="solar-system", job="solar", pod="a"}
        values: 1x10 0x20
      - series: solar_leader{namespace="solar-system", job="solar", pod="b"}
        values: 0x30
      # Another installation is not affected.
      - series: solar_leader{namespace="other", job="solar", pod="a"}
        values: 1x30
    alert_rule_test:
      - alertname: SolarNoLeader
        eval_time: 15m
      - alertname: SolarNoLeader
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: solar-system, job: solar }
            exp_annotations:
              summary: No solar-controller in solar-system is the leader.
              description: All processes are on standby, so Targets get no changes.
              runbook: solar-controller docs troubleshoot#no-process-is-the-leader
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#no-process-is-the-leader

  - name: SolarMostTargetsFail and SolarTargetsFail
    interval: 1m
    input_series:
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="True", reason="Ready"}
        values: 100x30 40x30
      - series: solar_targets{namespace="solar-system", job="solar", pod="b", ready="True", reason="Ready"}
        values: 100x30 40x30
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="False", reason="ReleaseFailed"}
        values: 0x30 60x30
      - series: solar_targets{namespace="solar-system", job="solar", pod="b", ready="False", reason="ReleaseFailed"}
        values: 0x30 60x30
      # In a small fleet nobody is woken.
      - series: solar_targets{namespace="small", job="solar", pod="a", ready="False", reason="NotFound"}
        values: 3x60
    alert_rule_test:
      - alertname: SolarMostTargetsFail
        eval_time: 40m
      - alertname: SolarMostTargetsFail
        eval_time: 50m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: solar-system, job: solar }
            exp_annotations:
              summary: More than half of all Targets fail.
              description: 60 Targets fail. A common cause is probable, such as a registry or its credentials.
              runbook: solar-controller docs troubleshoot#targets-fail
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#targets-fail
      - alertname: SolarTargetsFail
        eval_time: 50m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar, reason: ReleaseFailed }
            exp_annotations:
              summary: Targets fail with the reason ReleaseFailed.
              description: 60 Targets do not get their latest releases. Their conditions say what to do.
              runbook: solar-controller docs troubleshoot#targets-fail
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#targets-fail
          - exp_labels: { severity: warning, namespace: small, job: solar, reason: NotFound }
            exp_annotations:
              summary: Targets fail with the reason NotFound.
              description: 3 Targets do not get their latest releases. Their conditions say what to do.
              runbook: solar-controller docs troubleshoot#targets-fail
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#targets-fail

  - name: SolarTargetsStuck
    interval: 1m
    input_series:
      - series: solar_targets_longest_wait_seconds{namespace="solar-system", job="solar", pod="a", reason="Pending"}
        values: 0+60x120
    alert_rule_test:
      - alertname: SolarTargetsStuck
        eval_time: 90m
      - alertname: SolarTargetsStuck
        eval_time: 92m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar, reason: Pending }
            exp_annotations:
              summary: A Target waits for its charts for more than an hour, with the reason Pending.
              description: It has not been ready for 1h 32m 0s.
              runbook: solar-controller docs troubleshoot#targets-are-not-ready-for-a-long-time
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#targets-are-not-ready-for-a-long-time

  - name: SolarRendersStuck
    interval: 1m
    input_series:
      - series: solar_render_queue{namespace="solar-system", job="solar", pod="a", waits_for="slot"}
        values: 7x60
      - series: solar_renders_total{namespace="solar-system", job="solar", pod="a", kind="RenderTask", result="success"}
        values: 0+1x20 20x40
      # The registry hangs, so every render ends after its time limit.
      - series: solar_renders_total{namespace="solar-system", job="solar", pod="a", kind="RenderTask", result="surroundings"}
        values: 0+4x60
    alert_rule_test:
      - alertname: SolarRendersStuck
        eval_time: 40m
      - alertname: SolarRendersStuck
        eval_time: 50m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: Charts wait, but no render succeeds.
              description: 7 RenderTasks wait for a render slot, and no render has succeeded for 15 minutes.
              runbook: solar-controller docs troubleshoot#charts-wait-for-a-render-slot
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#charts-wait-for-a-render-slot

  - name: SolarWatchFails
    interval: 1m
    input_series:
      - series: solar_watch_interruption_seconds{namespace="solar-system", job="solar", pod="a", kind="Component"}
        values: 0+60x60
      - series: solar_watch_interruption_seconds{namespace="solar-system", job="solar", pod="a", kind="Target"}
        values: 0x60
    alert_rule_test:
      - alertname: SolarWatchFails
        eval_time: 10m
      - alertname: SolarWatchFails
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar, kind: Component }
            exp_annotations:
              summary: The watch of Component objects fails.
              description: The controller does not notice changes of Component objects.
              runbook: solar-controller docs troubleshoot#a-watch-fails
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-watch-fails

  - name: SolarApiRequestsFail
    interval: 1m
    input_series:
      - series: solar_api_requests_total{namespace="solar-system", job="solar", pod="a", verb="get", kind="Lease", code="200"}
        values: 0+10x60
      - series: solar_api_requests_total{namespace="solar-system", job="solar", pod="a", verb="get", kind="Lease", code="503"}
        values: 0+1x60
      - series: solar_api_requests_total{namespace="solar-system", job="solar", pod="a", verb="list", kind="Target", code="error"}
        values: 0+1x60
    alert_rule_test:
      - alertname: SolarApiRequestsFail
        eval_time: 14m
      - alertname: SolarApiRequestsFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: More than 10 % of the requests to the Kubernetes API fail.
              description: The API server is unavailable, overloaded or throttles the controller. Changes arrive late.
              runbook: solar-controller docs troubleshoot#requests-to-the-kubernetes-api-fail
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#requests-to-the-kubernetes-api-fail

  - name: SolarPermissionMissing
    interval: 1m
    input_series:
      # Retried every 5 minutes.
      - series: solar_api_requests_total{namespace="solar-system", job="solar", pod="a", verb="patch", kind="Registry", code="403"}
        values: 0x5 1x5 2x5 3x5 4x5 5x5 6x5 7x5 8x5 9x5 10x5 11x5 12x5 13x5 14x5 15x5 16x5 17x5 18x5
    alert_rule_test:
      - alertname: SolarPermissionMissing
        eval_time: 30m
      - alertname: SolarPermissionMissing
        eval_time: 90m
        exp_alerts:
          - exp_labels:
              { severity: warning, namespace: solar-system, job: solar, verb: patch, kind: Registry }
            exp_annotations:
              summary: The controller may not patch Registry objects.
              description: The API server refuses these requests. The role of the controller may be outdated.
              runbook: solar-controller docs troubleshoot#a-permission-is-missing
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-permission-is-missing

  - name: Two deleted namespaces are no missing permission
    interval: 1m
    input_series:
      - series: solar_api_requests_total{namespace="solar-system", job="solar", pod="a", verb="create", kind="Event", code="403"}
        values: 0x10 15x4 30x60
    alert_rule_test:
      - alertname: SolarPermissionMissing
        eval_time: 43m

  - name: SolarDiscoveryFails
    interval: 1m
    input_series:
      - series: solar_discovery_failures{namespace="solar-system", job="solar", pod="a", kind="Component"}
        values: 2x90
      # A short outage.
      - series: solar_discovery_failures{namespace="solar-system", job="solar", pod="a", kind="Registry"}
        values: 0x40 1x30 0x20
    alert_rule_test:
      - alertname: SolarDiscoveryFails
        eval_time: 59m
      - alertname: SolarDiscoveryFails
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar, kind: Component }
            exp_annotations:
              summary: Discovery fails for a Component.
              description: 2 objects get no new versions. Their condition Discovered says why.
              runbook: solar-controller docs troubleshoot#a-pushed-version-does-not-appear
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-pushed-version-does-not-appear

  - name: SolarReleaseNotFollowing
    interval: 1m
    input_series:
      - series: solar_releases_not_following{namespace="solar-system", job="solar", pod="a", reason="VersionGone"}
        values: 2x90
      # A short outage.
      - series: solar_releases_not_following{namespace="solar-system", job="solar", pod="a", reason="LookupFailing"}
        values: 0x40 1x30 0x20
    alert_rule_test:
      - alertname: SolarReleaseNotFollowing
        eval_time: 59m
      - alertname: SolarReleaseNotFollowing
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar, reason: VersionGone }
            exp_annotations:
              summary: 'Releases have stopped following their ranges: VersionGone.'
              description: 2 Releases do not get the highest version in their range. Their condition Following says why.
              runbook: solar-controller docs troubleshoot#a-pushed-version-does-not-appear
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-pushed-version-does-not-appear

  - name: SolarCrdOutdated
    interval: 1m
    input_series:
      - series: solar_outdated_crds{namespace="solar-system", job="solar", pod="a"}
        values: 1x20
    alert_rule_test:
      - alertname: SolarCrdOutdated
        eval_time: 9m
      - alertname: SolarCrdOutdated
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: solar-system, job: solar }
            exp_annotations:
              summary: A CRD is older than the controller.
              description: The controller neither writes nor delivers objects of that kind. Apply the CRDs of its version.
              runbook: solar-controller docs troubleshoot#a-crd-is-outdated
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-crd-is-outdated

  - name: SolarActorsRestart
    interval: 1m
    input_series:
      - series: solar_actor_restarts_total{namespace="solar-system", job="solar", pod="a", kind="Target"}
        values: 0x10 1x10 2x10 3x10 4x10 5x10 6x60
      - series: solar_watch_restarts_total{namespace="solar-system", job="solar", pod="a", kind="Release"}
        values: 0x10 1x10 2x10 3x10 4x10 5x10 6x60
    alert_rule_test:
      - alertname: SolarActorsRestart
        eval_time: 30m
      - alertname: SolarActorsRestart
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar, kind: Target }
            exp_annotations:
              summary: An actor or watch for Target restarts again and again.
              description: This is a fault in the controller. The object that causes it is not reconciled.
              runbook: solar-controller docs troubleshoot#actors-restart
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#actors-restart
          - exp_labels: { severity: warning, namespace: solar-system, job: solar, kind: Release }
            exp_annotations:
              summary: An actor or watch for Release restarts again and again.
              description: This is a fault in the controller. The object that causes it is not reconciled.
              runbook: solar-controller docs troubleshoot#actors-restart
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#actors-restart

  - name: SolarTagDeletionsFail
    interval: 5m
    input_series:
      - series: solar_tag_deletions_total{namespace="solar-system", job="solar", pod="a", result="failure"}
        values: 0+1x120
    alert_rule_test:
      - alertname: SolarTagDeletionsFail
        eval_time: 6h
      - alertname: SolarTagDeletionsFail
        eval_time: 7h
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: Unused charts cannot be deleted from a registry.
              description: The registry keeps tags that no Target needs. Targets are not affected.
              runbook: solar-controller docs troubleshoot#tags-are-not-deleted
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#tags-are-not-deleted

  - name: SolarEventsDropped
    interval: 1m
    input_series:
      - series: solar_events_dropped_total{namespace="solar-system", job="solar", pod="a"}
        values: 0+1x60
    alert_rule_test:
      - alertname: SolarEventsDropped
        eval_time: 14m
      - alertname: SolarEventsDropped
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: info, namespace: solar-system, job: solar }
            exp_annotations:
              summary: Kubernetes events are dropped.
              description: The API server accepts events too slowly. Conditions are complete, but events are missing.
              runbook: solar-controller docs troubleshoot#events-are-missing
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#events-are-missing

  - name: SolarInstallationFails
    interval: 1m
    input_series:
      - series: solar_targets_installed{namespace="solar-system", job="solar", pod="a", installed="False", reason="Failed"}
        values: 0x9 1x25
      - series: solar_targets_installed{namespace="solar-system", job="solar", pod="a", installed="False", reason="Unhealthy"}
        values: 0x4 1x30
    alert_rule_test:
      - alertname: SolarInstallationFails
        eval_time: 19m
      - alertname: SolarInstallationFails
        eval_time: 21m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: A Release fails on a cluster.
              description: 2 Targets report a chart that fails, is unhealthy, or was suspended or edited.
              runbook: solar-controller docs troubleshoot#a-release-fails-on-a-cluster
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-release-fails-on-a-cluster

  - name: SolarInstallationStuck
    interval: 1m
    input_series:
      - series: solar_targets_longest_installation_seconds{namespace="solar-system", job="solar", pod="a"}
        values: 0+60x60
    alert_rule_test:
      - alertname: SolarInstallationStuck
        eval_time: 35m
      - alertname: SolarInstallationStuck
        eval_time: 37m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: A cluster stays behind its Target.
              description: It has been overdue for 37m 0s.
              runbook: solar-controller docs troubleshoot#a-cluster-stays-behind
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-cluster-stays-behind

  - name: SolarClusterSilent
    interval: 1m
    input_series:
      - series: solar_targets_installed{namespace="solar-system", job="solar", pod="a", installed="Unknown", reason="Silent"}
        values: 0x4 3x30
    alert_rule_test:
      - alertname: SolarClusterSilent
        eval_time: 19m
      - alertname: SolarClusterSilent
        eval_time: 21m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: A cluster does not report.
              description: Nothing is known about the clusters of 3 Targets.
              runbook: solar-controller docs troubleshoot#a-cluster-is-silent
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-cluster-is-silent

  - name: SolarAgentTokenExpires
    interval: 1m
    input_series:
      - series: solar_agent_tokens_expiring{namespace="solar-system", job="solar", pod="a"}
        values: 0x4 2x30
    alert_rule_test:
      - alertname: SolarAgentTokenExpires
        eval_time: 19m
      - alertname: SolarAgentTokenExpires
        eval_time: 21m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: An agent does not renew its token.
              description: The tokens of 2 Targets expire soon, or have expired.
              runbook: solar-controller docs troubleshoot#a-token-expires
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-token-expires

  - name: SolarRemovalUnconfirmed
    interval: 1m
    input_series:
      - series: solar_targets_awaiting_confirmation{namespace="solar-system", job="solar", pod="a"}
        values: 0x4 11x30
    alert_rule_test:
      - alertname: SolarRemovalUnconfirmed
        eval_time: 14m
      - alertname: SolarRemovalUnconfirmed
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: A removal waits for a confirmation.
              description: 11 Targets keep a workload that is no longer bound to them, or has to give way.
              runbook: solar-controller docs troubleshoot#a-removal-waits-for-a-confirmation
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-removal-waits-for-a-confirmation

  - name: SolarReleaseWaitsForPerson
    interval: 1m
    input_series:
      - series: solar_release_state{release_namespace="bakery", release="cake", state="WaitsForPerson", pod="a"}
        values: _x4 1x30
      - series: solar_release_state{release_namespace="garage", release="tyre", state="Ready", pod="a"}
        values: 1x34
    alert_rule_test:
      - alertname: SolarReleaseWaitsForPerson
        eval_time: 4m
      - alertname: SolarReleaseWaitsForPerson
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: info, release_namespace: bakery, release: cake }
            exp_annotations:
              summary: Release bakery/cake waits for a person.
              description: It needs an approval, a check, a confirmation, or the end of a pause.
              page_url: http://127.0.0.1:8084/releases/bakery/cake
              runbook: solar-controller docs troubleshoot#an-approval-is-overdue
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#an-approval-is-overdue

  - name: SolarReleaseStalled
    interval: 1m
    input_series:
      - series: solar_release_state{release_namespace="bakery", release="cake", state="Stalled", pod="a"}
        values: _x4 1x30
      - series: solar_release_state{release_namespace="garage", release="tyre", state="Ready", pod="a"}
        values: 1x34
    alert_rule_test:
      - alertname: SolarReleaseStalled
        eval_time: 4m
      - alertname: SolarReleaseStalled
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, release_namespace: bakery, release: cake }
            exp_annotations:
              summary: Release bakery/cake has stalled.
              description: Its last change reaches no further Target.
              page_url: http://127.0.0.1:8084/releases/bakery/cake
              runbook: solar-controller docs troubleshoot#a-rollout-has-stalled
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-rollout-has-stalled

  - name: SolarReleaseWithdrawn
    interval: 1m
    input_series:
      - series: solar_release_state{release_namespace="bakery", release="cake", state="Withdrawn", pod="a"}
        values: _x4 1x30
      - series: solar_release_state{release_namespace="garage", release="tyre", state="Ready", pod="a"}
        values: 1x34
    alert_rule_test:
      - alertname: SolarReleaseWithdrawn
        eval_time: 4m
      - alertname: SolarReleaseWithdrawn
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, release_namespace: bakery, release: cake }
            exp_annotations:
              summary: Release bakery/cake was withdrawn.
              description: Its last change was undone, and its Targets return to an earlier revision.
              page_url: http://127.0.0.1:8084/releases/bakery/cake
              runbook: solar-controller docs troubleshoot#a-rollout-has-stalled
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-rollout-has-stalled

  - name: SolarReleaseFails and SolarReleaseLeaves, beside each other and a hold
    interval: 1m
    input_series:
      - series: solar_release_findings{release_namespace="bakery", release="cake", severity="outage", pod="a"}
        values: 1x30
      - series: solar_release_findings{release_namespace="bakery", release="cake", severity="loss", pod="a"}
        values: _x9 1x2
      - series: solar_release_findings{release_namespace="garage", release="tyre", severity="stuck", pod="a"}
        values: 1x30
    alert_rule_test:
      - alertname: SolarReleaseFails
        eval_time: 4m
      - alertname: SolarReleaseLeaves
        eval_time: 4m
      - alertname: SolarReleaseFails
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, release_namespace: bakery, release: cake }
            exp_annotations:
              summary: Release bakery/cake fails on a cluster.
              description: solar-controller status names the Targets and the cause.
              page_url: http://127.0.0.1:8084/releases/bakery/cake
              runbook: solar-controller docs troubleshoot#a-release-fails-on-a-cluster
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-release-fails-on-a-cluster
      - alertname: SolarReleaseLeaves
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, release_namespace: bakery, release: cake }
            exp_annotations:
              summary: Release bakery/cake is about to lose a workload or its chart.
              description: solar-controller status names the Targets, the time that is left, and the remedy.
              page_url: http://127.0.0.1:8084/releases/bakery/cake
              runbook: solar-controller docs troubleshoot#a-removal-has-begun
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-removal-has-begun

  - name: a Release that all Targets hold raises no critical alert
    interval: 1m
    input_series:
      - series: solar_targets{namespace="solar-system", job="solar", pod="a", ready="False", reason="MissingDependencies"}
        values: 100x60
      - series: solar_targets_held{namespace="solar-system", job="solar", pod="a"}
        values: 100x60
    alert_rule_test:
      - alertname: SolarMostTargetsFail
        eval_time: 50m

  - name: SolarReleaseMissesTargets
    interval: 1m
    input_series:
      - series: solar_release_findings{release_namespace="bakery", release="cake", severity="warning", pod="a"}
        values: 1x40
      - series: solar_release_findings{release_namespace="garage", release="tyre", severity="stuck", pod="a"}
        values: 1x40
    alert_rule_test:
      - alertname: SolarReleaseMissesTargets
        eval_time: 29m
      - alertname: SolarReleaseMissesTargets
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: info, release_namespace: bakery, release: cake }
            exp_annotations:
              summary: Release bakery/cake misses its Targets.
              description: Nothing binds it, or its selector or one of its stages matches no Target.
              page_url: http://127.0.0.1:8084/releases/bakery/cake
              runbook: solar-controller docs troubleshoot#a-selector-misses-its-targets
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-selector-misses-its-targets

  - name: SolarReleaseHeld
    interval: 1m
    input_series:
      - series: solar_release_state{release_namespace="bakery", release="cake", state="Held", pod="a"}
        values: _x4 1x30
      - series: solar_release_state{release_namespace="garage", release="tyre", state="Ready", pod="a"}
        values: 1x34
    alert_rule_test:
      - alertname: SolarReleaseHeld
        eval_time: 4m
      - alertname: SolarReleaseHeld
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, release_namespace: bakery, release: cake }
            exp_annotations:
              summary: Release bakery/cake is held.
              description: A Target keeps what it runs until the cause is corrected.
              page_url: http://127.0.0.1:8084/releases/bakery/cake
              runbook: solar-controller docs troubleshoot#a-release-does-not-reach-a-cluster
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-release-does-not-reach-a-cluster

  - name: SolarReleaseMissesSuspendedTarget
    interval: 1m
    input_series:
      - series: solar_release_suspended_target{release_namespace="bakery", release="cake", target="fleet/edge-1", pod="a"}
        values: 1x30
    alert_rule_test:
      - alertname: SolarReleaseMissesSuspendedTarget
        eval_time: 9m
      - alertname: SolarReleaseMissesSuspendedTarget
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: info, release_namespace: bakery, release: cake, target: fleet/edge-1 }
            exp_annotations:
              summary: The suspended Target fleet/edge-1 lacks a change of Release bakery/cake.
              description: To deliver it, run solar-controller resume fleet/edge-1
              page_url: http://127.0.0.1:8084/releases/bakery/cake
              runbook: solar-controller docs troubleshoot#a-suspended-target-lacks-a-change
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-suspended-target-lacks-a-change

  - name: SolarApprovalOverdue
    interval: 1m
    input_series:
      - series: solar_rollouts_longest_approval_seconds{namespace="solar-system", job="solar", pod="a"}
        values: 85800+60x30
    alert_rule_test:
      - alertname: SolarApprovalOverdue
        eval_time: 15m
      - alertname: SolarApprovalOverdue
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: A rollout has waited for an approval for more than a day.
              description: It has waited for 1d 0h 7m 0s.
              runbook: solar-controller docs troubleshoot#an-approval-is-overdue
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#an-approval-is-overdue

  - name: SolarRolloutStalled
    interval: 1m
    input_series:
      - series: solar_rollouts{namespace="solar-system", job="solar", pod="a", reason="BudgetExceeded"}
        values: 0x4 2x30
      - series: solar_rollouts{namespace="solar-system", job="solar", pod="a", reason="Paused"}
        values: 1x35
    alert_rule_test:
      - alertname: SolarRolloutStalled
        eval_time: 14m
      - alertname: SolarRolloutStalled
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: solar-system, job: solar }
            exp_annotations:
              summary: A rollout has stalled.
              description: 2 Releases cannot bring their last change to further Targets.
              runbook: solar-controller docs troubleshoot#a-rollout-has-stalled
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-rollout-has-stalled

  - name: a stable revision is one alert for ten minutes, also with two processes that are replaced
    interval: 1m
    input_series:
      - series: solar_release_milestone_timestamp_seconds{pod="a", release_namespace="bakery", release="web", revision="r2", version="1.2.0", commit="4f2a9c1", outcome="Stable", stage=""}
        values: _x20 1200x1 stale
      - series: solar_release_milestone_timestamp_seconds{pod="b", release_namespace="bakery", release="web", revision="r2", version="1.2.0", commit="4f2a9c1", outcome="Stable", stage=""}
        values: _x20 1200x1 stale
      - series: solar_release_milestone_timestamp_seconds{pod="c", release_namespace="bakery", release="web", revision="r2", version="1.2.0", commit="4f2a9c1", outcome="Stable", stage=""}
        values: _x26 1200x8 stale
    alert_rule_test:
      - alertname: SolarRevisionStable
        eval_time: 19m
      - alertname: SolarRevisionStable
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: info, release_namespace: bakery, release: web, revision: r2, version: 1.2.0, commit: 4f2a9c1, at: "1200" }
            exp_annotations:
              summary: Release bakery/web has a new stable revision.
              description: Revision r2, version 1.2.0, commit 4f2a9c1
              page_url: http://127.0.0.1:8084/releases/bakery/web
              runbook: solar-controller docs troubleshoot#a-revision-was-announced
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-revision-was-announced
      - alertname: SolarRevisionStable
        eval_time: 24m
        exp_alerts:
          - exp_labels: { severity: info, release_namespace: bakery, release: web, revision: r2, version: 1.2.0, commit: 4f2a9c1, at: "1200" }
            exp_annotations:
              summary: Release bakery/web has a new stable revision.
              description: Revision r2, version 1.2.0, commit 4f2a9c1
              page_url: http://127.0.0.1:8084/releases/bakery/web
              runbook: solar-controller docs troubleshoot#a-revision-was-announced
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-revision-was-announced
      - alertname: SolarRevisionStable
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: info, release_namespace: bakery, release: web, revision: r2, version: 1.2.0, commit: 4f2a9c1, at: "1200" }
            exp_annotations:
              summary: Release bakery/web has a new stable revision.
              description: Revision r2, version 1.2.0, commit 4f2a9c1
              page_url: http://127.0.0.1:8084/releases/bakery/web
              runbook: solar-controller docs troubleshoot#a-revision-was-announced
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-revision-was-announced
      - alertname: SolarRevisionStable
        eval_time: 30m
      - alertname: SolarRevisionFailed
        eval_time: 20m
      - alertname: SolarRevisionAwaitsApproval
        eval_time: 20m

  - name: a revision that was stable before Prometheus saw it is no alert, but a return to it is
    interval: 1m
    input_series:
      - series: solar_release_milestone_timestamp_seconds{pod="a", release_namespace="bakery", release="web", revision="r2", version="1.2.0", commit="4f2a9c1", outcome="Stable", stage=""}
        values: _x12 60x2 900x5
    alert_rule_test:
      - alertname: SolarRevisionStable
        eval_time: 13m
      - alertname: SolarRevisionStable
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: info, release_namespace: bakery, release: web, revision: r2, version: 1.2.0, commit: 4f2a9c1, at: "900" }
            exp_annotations:
              summary: Release bakery/web has a new stable revision.
              description: Revision r2, version 1.2.0, commit 4f2a9c1
              page_url: http://127.0.0.1:8084/releases/bakery/web
              runbook: solar-controller docs troubleshoot#a-revision-was-announced
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-revision-was-announced

  - name: a revision without a commit waits for an approval, and fails
    interval: 1m
    input_series:
      - series: solar_release_milestone_timestamp_seconds{pod="a", release_namespace="bakery", release="web", revision="r2", version="1.2.0", commit="", outcome="AwaitsApproval", stage="prod"}
        values: _x5 300x14
      - series: solar_release_milestone_timestamp_seconds{pod="a", release_namespace="bakery", release="web", revision="r2", version="1.2.0", commit="", outcome="Failed", stage=""}
        values: _x18 1080x14
    alert_rule_test:
      - alertname: SolarRevisionAwaitsApproval
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: info, release_namespace: bakery, release: web, revision: r2, version: 1.2.0, stage: prod, at: "300" }
            exp_annotations:
              summary: Release bakery/web waits for the approval of stage prod.
              description: Revision r2, version 1.2.0
              page_url: http://127.0.0.1:8084/releases/bakery/web
              runbook: solar-controller docs troubleshoot#a-revision-was-announced
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-revision-was-announced
      - alertname: SolarRevisionAwaitsApproval
        eval_time: 15m
      - alertname: SolarRevisionFailed
        eval_time: 17m
      - alertname: SolarRevisionFailed
        eval_time: 18m
        exp_alerts:
          - exp_labels: { severity: info, release_namespace: bakery, release: web, revision: r2, version: 1.2.0, at: "1080" }
            exp_annotations:
              summary: Release bakery/web has a revision that has failed or was withdrawn.
              description: Revision r2, version 1.2.0
              page_url: http://127.0.0.1:8084/releases/bakery/web
              runbook: solar-controller docs troubleshoot#a-revision-was-announced
              runbook_url: http://127.0.0.1:8082/debug/docs/troubleshoot.md#a-revision-was-announced
      - alertname: SolarRevisionStable
        eval_time: 18m
