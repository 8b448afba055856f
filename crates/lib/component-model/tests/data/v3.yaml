apiVersion: ocm.software/v3alpha1
kind: ComponentVersion
metadata:
  name: acme.example/web
  version: 1.0.0
  provider: {name: acme}
spec:
  resources:
    - name: chart
      type: helmChart
      version: 1.0.0
      access: {type: relativeOciReference/v1, reference: "charts/web:1.0.0"}
    - name: image
      type: ociImage
      version: v2
      access:
        type: OCIImage
        imageReference: images.example:5000/acme/web:v2
    - name: values
      type: yaml
      version: 1.0.0
      labels:
        - {name: opendefense.cloud/helm/values-for, value: chart}
      access:
        type: LocalBlob/v1
        mediaType: text/plain
        localReference: sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa,sha256:bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb
