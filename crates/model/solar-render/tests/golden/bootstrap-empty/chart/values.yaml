# What the templates of this chart read. The templates are the same in every bootstrap chart.
releases: {}
# Userdata of the Target as JSON text, handed on as it stands.
userdataJSON: "{}"
# The workloads that were removed on purpose, and the Releases that are held without an entry.
recordJSON: |-
  {
    "held": [],
    "removed": []
  }
