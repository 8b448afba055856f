# Connects the clusters of Cluster API. See `solar-controller docs target-clusters#enrol-with-cluster-api`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [role.yaml, cron-job.yaml]
configMapGenerator:
  - {name: solar-enrol, namespace: solar-enrol, files: [enrol.sh]}
