# What the templates of this chart read. The templates are the same in every bootstrap chart.
releases:
  "on":
    label: "on"
    url: "oci://registry:5000/edge/apps/release-on"
    insecure: true
    ref:
      tag: "v0.0.7-deadbeef"
      digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
    pullSecretName: "render-pull"
    name: "on"
    identity: "on/release-off/switch/apps/switch"
  "podinfo":
    label: "podinfo"
    url: "oci://registry.example/edge/apps/release-podinfo"
    insecure: false
    ref:
      tag: "v0.0.1-a1b2c3d4"
      digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
# Userdata of the Target as JSON text, handed on as it stands.
userdataJSON: |-
  {
    "no": [
      "yes",
      null,
      3
    ],
    "site": "edge-1"
  }
# The workloads that were removed on purpose, and the Releases that are held without an entry.
recordJSON: |-
  {
    "held": [],
    "removed": []
  }
