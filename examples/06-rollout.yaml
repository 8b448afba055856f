# A canary and a fleet of four. `dev` does not apply this file by itself. Apply it, and then edit the values of `sales`.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata:
  name: sales
  namespace: fleet
spec:
  defaults: Safe
  componentVersionRef:
    name: podinfo-6.7.0
  uniqueName: sales
  targetNamespace: sales
  helm:
    releaseName: sales
    storageNamespace: sales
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
            sales: canary
        soak: 10s
      - name: rest
        batchSize: 2
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Profile
metadata:
  name: sales
  namespace: fleet
spec:
  releaseRef:
    name: sales
  targetSelector:
    matchExpressions:
      - key: sales
        operator: Exists
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: sales-0
  namespace: fleet
  labels:
    sales: canary
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
  userdata:
    site: bremen
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: sales-1
  namespace: fleet
  labels:
    sales: fleet
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
  userdata:
    site: dresden
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: sales-2
  namespace: fleet
  labels:
    sales: fleet
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
  userdata:
    site: essen
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: sales-3
  namespace: fleet
  labels:
    sales: fleet
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
  userdata:
    site: kiel
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata:
  name: sales-4
  namespace: fleet
  labels:
    sales: fleet
    solar.opendefense.cloud/simulate: running
spec:
  renderRegistryRef:
    name: charts
    namespace: platform
  userdata:
    site: ulm
