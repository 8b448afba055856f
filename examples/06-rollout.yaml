# A canary and a fleet of four. `dev` does not apply this file by itself: docs/rollouts.md shows what to do with it.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata:
  name: shop
  namespace: fleet
spec:
  defaults: Safe
  componentVersionRef:
    name: podinfo-6.7.0
  uniqueName: shop
  targetNamespace: shop
  helm:
    releaseName: shop
    storageNamespace: shop
  values:
    replicaCount: 2
  valuesFromTarget:
    - from: name
      to: ui.message
  maxUninstalls: 1
  rollout:
    stages:
      - name: canary
        targetSelector:
          matchLabels:
            shop: canary
        soak: 10s
      - name: rest
        batchSize: 2
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Profile
metadata:
  name: shop
  namespace: fleet
spec:
  releaseRef:
    name: shop
  targetSelector:
    matchExpressions:
      - key: shop
        operator: Exists
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: shop-0
  namespace: fleet
  labels:
    shop: canary
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: shop-1
  namespace: fleet
  labels:
    shop: fleet
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: shop-2
  namespace: fleet
  labels:
    shop: fleet
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: shop-3
  namespace: fleet
  labels:
    shop: fleet
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: shop-4
  namespace: fleet
  labels:
    shop: fleet
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
