# A draft of a kpt package. The controller makes its first files.
apiVersion: porch.kpt.dev/v1alpha2
kind: PackageRevision
metadata:
  name: web-v1
  namespace: fleet
spec:
  packageName: web
  repository: blueprints
  workspaceName: v1
  lifecycle: Draft
  source:
    init:
      description: A web server
---
# A draft that brings its own files, and so needs no source. The controller runs the pipeline in the Kptfile, which
# labels every resource.
apiVersion: porch.kpt.dev/v1alpha1
kind: PackageRevisionResources
metadata:
  name: blog-v1
  namespace: fleet
spec:
  resources:
    Kptfile: |
      apiVersion: kpt.dev/v1
      kind: Kptfile
      metadata:
        name: blog
        annotations:
          config.kubernetes.io/local-config: "true"
      pipeline:
        mutators:
          - image: set-labels:latest
            configMap:
              team: editors
    settings.yaml: |
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: settings
      data:
        title: News
---
apiVersion: porch.kpt.dev/v1alpha2
kind: PackageRevision
metadata:
  name: blog-v1
  namespace: fleet
spec:
  packageName: blog
  repository: blueprints
  workspaceName: v1
  lifecycle: Draft
