# Overlays of kustomize. A Target gets the one for its site, or else `default`.
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata: {name: banner, namespace: fleet}
spec:
  chart: {url: "file://../applications/banner", variants: overlays/*}
  targetSelector: {}
  targetNamespace: banner
  valuesFromTarget:
    - {from: userdata.site, to: variant}
    - {from: name, to: variables.CLUSTER}
