# What the templates of this chart read. The templates are the same in every release chart.
component:
  name: "podinfo"
  label: "podinfo"
chart:
  url: "oci://ghcr.io/stefanprodan/charts/podinfo"
  insecure: true
  ref:
    digest: "sha256:00ff00ff00ff00ff00ff00ff00ff00ff00ff00ff00ff00ff00ff00ff00ff00ff"
# Values of the release as JSON text, handed on as it stands.
valuesJSON: "{}"
inlineValues: false
