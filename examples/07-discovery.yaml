# Discovery finds the component example.com/greeter, which `solar-controller dev` pushes to its registry, and creates a
# Component and a ComponentVersion for it. The Release below installs that version on `lab`.
apiVersion: v1
kind: Secret
metadata:
  name: catalog-webhook
  namespace: fleet
stringData:
  token: solar-dev
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Registry
metadata:
  name: catalog
  namespace: fleet
spec:
  hostname: "127.0.0.1:5000/catalog"
  plainHTTP: true
  solarSecretRef:
    name: descriptors-pull
  scanInterval: 10s
  flavor: distribution
  webhookPath: catalog
  webhookSecretRef:
    name: catalog-webhook
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata:
  name: greeter
  namespace: fleet
spec:
  defaults: Safe
  componentVersionRef:
    name: example-com-greeter-1-0-0
  uniqueName: greeter
  targetNamespace: greeter
  helm:
    releaseName: greeter
    storageNamespace: greeter
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: ReleaseBinding
metadata:
  name: lab-greeter
  namespace: fleet
spec:
  targetRef:
    name: lab
  releaseRef:
    name: greeter
