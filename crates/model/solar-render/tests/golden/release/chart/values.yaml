# What the templates of this chart read. The templates are the same in every release chart.
component:
  name: "podinfo"
  label: "podinfo"
chart:
  url: "oci://ghcr.io/stefanprodan/charts/podinfo"
  insecure: false
  ref:
    tag: "6.7.1"
  pullSecretName: "regcred"
targetNamespace: "podinfo"
# Values of the release as JSON text, handed on as it stands.
valuesJSON: |-
  {
    "answer": "yes",
    "cpu": 0.5,
    "empty": [],
    "enabled": true,
    "hosts": [
      {
        "name": "a.example",
        "port": 8080
      },
      {}
    ],
    "ratio": 1.0e+300,
    "removed": null,
    "replicaCount": 2,
    "text": "line one\nline two {{ .Values.x }}\n",
    "version": "1e3"
  }
inlineValues: false
# Values of the component as YAML text, handed on as it stands.
valuesTemplate: |
  image:
    repository: "ghcr.io/podinfo"
  ui:
    message: '{{ .Values.x }}'
