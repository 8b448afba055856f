# For all Releases in this folder and below. A Release's own field wins, helm.keep adds, and null opts out.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: ReleaseDefaults
spec:
  # Each uninstall waits for your confirmation.
  defaults: Safe
  # Pods restart when a ConfigMap or Secret of their folder changes, so the canary tries the change.
  restartOnConfig: true
  helm: {keep: [CustomResourceDefinition, Namespace, PersistentVolumeClaim]}
  rollout:
    # To freeze the fleet, add `paused: true` here.
    undoAfter: 5m
    maxOffline: 50%
    stages:
      # The soak is short so that you can try this example. Without the field, it is 5m.
      - {name: canary, targetSelector: {matchLabels: {ring: canary}}, minTargets: 0, soak: 5s}
      - {name: production, batchSize: 25%}
