resources: [../../base]
patches:
  - patch: |
      {apiVersion: v1, kind: ConfigMap, metadata: {name: banner}, data: {greeting: Moin}}
