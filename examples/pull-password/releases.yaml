# Changes the pull password of all clusters while the old one still works. docs/handbook/clusters.md has the steps.
#
# Delivers each password under a name of its own. Nothing uses a new Secret yet, so a wrong one does no harm.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata: {name: pull-secrets, namespace: fleet}
spec:
  defaults: Safe
  chart: {url: "file://secrets"}
  targetSelector: {}
  targetNamespace: flux-system
  decryption: {secretRef: {name: sops-keys}}
  helm:
    # Neither an undo nor a removal takes away a Secret with which a cluster may pull.
    keep: [Secret]
  rollout:
    stages:
      - {name: canary, targetSelector: {matchLabels: {ring: canary}}, soak: 5m}
---
# Proves that the Secrets work, and tells Flux with which one to pull the bootstrap chart.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata: {name: pull-switch, namespace: fleet}
spec:
  defaults: Safe
  chart: {url: "file://switch"}
  targetSelector: {}
  targetNamespace: flux-system
  dependsOn: [{name: pull-secrets}]
  values:
    # Each cluster pulls its bootstrap chart with each of these Secrets, as a test.
    check: [charts-pull, charts-pull-2]
    # A cluster refuses another Secret here unless its test has already passed there.
    use: charts-pull
  helm:
    # The chart sets one field of the OCIRepository from `connect`.
    takeOwnership: true
    timeout: 2m
    healthCheckExprs:
      - apiVersion: source.toolkit.fluxcd.io/v1
        kind: OCIRepository
        current: status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')
  rollout:
    undoAfter: 5m
    stages:
      - {name: canary, targetSelector: {matchLabels: {ring: canary}}, soak: 5m}
