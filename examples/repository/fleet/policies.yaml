# Plain manifests.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata: {name: policies, namespace: fleet}
spec:
  chart: {url: "file://../applications/policies"}
  targetSelector: {}
  targetNamespace: shop
