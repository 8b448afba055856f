# Defaults for the Releases in this folder and below. A Release's own field wins, `helm.keep` adds, and `null` opts out.
# `build`, `plan` and `apply` merge this file into each Release.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: ReleaseDefaults
spec:
  # An uninstall waits for `solar-controller confirm-removal`, so a deleted file removes nothing by itself.
  defaults: Safe
  # A changed ConfigMap or Secret of a folder restarts the Pods that use it, so the canary tries the change.
  restartOnConfig: true
  # Helm never deletes these kinds, because their data would go with them.
  helm: {keep: [CustomResourceDefinition, Namespace, PersistentVolumeClaim]}
  rollout:
    # To freeze the fleet, add `paused: true` here.
    # A change that keeps failing for this long is undone.
    undoAfter: 5m
    # This share of a stage may be offline when a change begins. Those clusters get it later.
    maxOffline: 50%
    # Clusters with the label ring=canary go first. If a Release selects none, one of its Targets does.
    # The change must run there for 5 minutes, unless that stage has another `soak`.
    stages:
      - {name: canary, targetSelector: {matchLabels: {ring: canary}}, minTargets: 0}
      - {name: production, batchSize: 25%}
