# The admission policy and the role for RolloutChecks. They need Kubernetes 1.30 or newer.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - checks.yaml
