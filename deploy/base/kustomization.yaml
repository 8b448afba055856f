# The controller of one cluster. Install the CRDs first: kubectl apply --server-side -f crds/
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: solar-system
resources:
  - namespace.yaml
  - service-account.yaml
  - cluster-role.yaml
  - cluster-role-binding.yaml
  - packages-role.yaml
  - packages-role-binding.yaml
  - role.yaml
  - role-binding.yaml
  - deployment.yaml
  - pod-disruption-budget.yaml
  - metrics-service.yaml
labels:
  - pairs:
      app.kubernetes.io/name: solar-controller
      app.kubernetes.io/part-of: solar
    includeSelectors: false
images:
  - name: solar-controller
    newTag: dev
