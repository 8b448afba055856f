# A chart in a folder, with values files in layers and a host name for each cluster.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata: {name: shop, namespace: fleet}
spec:
  defaults: Safe
  chart: {url: "file://../applications/shop"}
  targetSelector: {}
  targetNamespace: shop
  valuesFiles: [../common.yaml]
  overrides:
    - targetSelector: {matchLabels: {ring: edge}}
      valuesFiles: [../applications/shop/values-edge.yaml]
  valuesFromTarget:
    - {to: host, format: "shop.{name}.{userdata.site}.example.org"}
  rollout:
    # Remove this once your canary reports. Until then, a staged first installation would wait for it.
    firstInstall: AtOnce
    stages:
      - {name: canary, targetSelector: {matchExpressions: [{key: ring, operator: DoesNotExist}]}, soak: 5s}
