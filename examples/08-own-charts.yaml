# The place for charts of your own: `helm push` them to oci://127.0.0.1:5000/charts. A Release with `spec.chart` then
# needs no other object.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Registry
metadata:
  name: own-charts
  namespace: fleet
spec:
  hostname: "127.0.0.1:5000/charts"
  plainHTTP: true
  solarSecretRef:
    name: descriptors-pull
  targetPullSecretName: charts-pull
---
# All clusters pull these charts with their Secret `charts-pull`.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: RegistryBinding
metadata:
  name: own-charts
  namespace: fleet
spec:
  targetSelector: {}
  registryRef:
    name: own-charts
