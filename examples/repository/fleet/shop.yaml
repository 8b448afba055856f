# A chart in a folder, with values files in layers and a host name for each cluster.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata: {name: shop, namespace: fleet}
spec:
  chart: {url: "file://../applications/shop"}
  targetSelector: {}
  targetNamespace: shop
  valuesFiles: [../common.yaml]
  overrides:
    - targetSelector: {matchLabels: {ring: edge}}
      valuesFiles: [../applications/shop/values-edge.yaml]
  valuesFromTarget:
    - {to: host, format: "shop.{name}.{userdata.site}.example.org"}
