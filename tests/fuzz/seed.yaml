apiVersion: config.kubernetes.io/v1
kind: ResourceList
items:
  - apiVersion: apps/v1
    kind: Deployment
    metadata: # kpt-merge: shop/web
      name: web # kpt-set: ${app}
      namespace: shop
      annotations:
        internal.config.kubernetes.io/path: web.yaml
        internal.config.kubernetes.io/index: "0"
    spec:
      template:
        spec:
          containers:
            - name: web
              image: example.com/web:1.2 # kpt-set: ${image}:1.2
              env: [{name: A, value: b}]
  - apiVersion: v1
    kind: ConfigMap
    metadata: {name: settings}
    data: {key: &a "text", other: *a}
functionConfig:
  apiVersion: v1
  kind: ConfigMap
  metadata:
    name: config
  data:
    namespace: new
    app: web
    image: example.com/web
    name: example.com/web
    newName: example.com/new
    newTag: v2
    prepend: x-
    by-path: spec.**.image
    by-value-regex: (.*)web(.*)
    put-comment: "kpt-set: ${1}"
    source: |
      for r in ctx.resource_list["items"]:
        r["metadata"]["name"] += "-%s" % len(r)
  replacements:
    - source: {kind: ConfigMap, name: settings, fieldPath: data.key}
      targets:
        - select: {kind: Deployment}
          fieldPaths: ["spec.template.spec.containers.[name=web].image"]
          options: {delimiter: ":", index: 1, create: true}
