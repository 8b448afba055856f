# Turns discovery on. List this folder under `components` of a kustomization that has deploy/base.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
namespace: solar-system
resources:
  - service.yaml
patches:
  - target:
      kind: Deployment
      name: solar-controller
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --discovery}
      - {op: add, path: /spec/template/spec/containers/0/ports/-, value: {name: webhook, containerPort: 8083}}
