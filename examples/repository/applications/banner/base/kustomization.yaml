resources: [banner.yaml]
