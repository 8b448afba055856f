# Google Artifact Registry, with a token that External Secrets renews. Replace the project, the cluster and the account.
# See `solar-controller docs registries#tokens-of-cloud-registries`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: charts-push
  namespace: fleet
  annotations:
    # This ServiceAccount must be a workload identity user of the Google account, which may pull, push, list and delete.
    iam.gke.io/gcp-service-account: charts-push@example-project.iam.gserviceaccount.com
---
apiVersion: generators.external-secrets.io/v1alpha1
kind: GCRAccessToken
metadata: {name: charts-push, namespace: fleet}
spec:
  projectID: example-project
  auth:
    workloadIdentity:
      # The management cluster.
      clusterLocation: europe-west1
      clusterName: management
      serviceAccountRef: {name: charts-push}
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata: {name: charts-push, namespace: fleet}
spec:
  # A token lasts 1 h, so one failed renewal does no harm.
  refreshInterval: 20m
  target: {name: charts-push}
  dataFrom:
    - sourceRef:
        generatorRef:
          apiVersion: generators.external-secrets.io/v1alpha1
          kind: GCRAccessToken
          name: charts-push
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Registry
metadata: {name: charts, namespace: fleet}
spec:
  hostname: europe-docker.pkg.dev/example-project/charts
  solarSecretRef: {name: charts-push}
  signingSecretRef: {name: signing}
  # Flux pulls with its own cloud identity. It would ignore that beside a targetPullSecretName.
  targetProvider: gcp
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: RegistryBinding
metadata: {name: charts, namespace: fleet}
spec:
  registryRef: {name: charts}
  targetSelector: {}
