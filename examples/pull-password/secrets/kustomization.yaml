# Create each file with `kubectl create secret docker-registry ... | sops encrypt ...`, so that no plain text is ever stored.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - charts-pull-2.yaml
patches:
  # An edit of a Secret in use would skip the test. So every password needs a new name, also the correction of a wrong one.
  - target: {kind: Secret}
    patch: '[{"op": "add", "path": "/immutable", "value": true}]'
