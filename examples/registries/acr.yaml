# Azure Container Registry, with a token that External Secrets renews. Replace the registry, the tenant and the client.
# See `solar-controller docs registries#tokens-of-cloud-registries`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: charts-push
  namespace: fleet
  annotations:
    # The identity needs a federated credential for this ServiceAccount, and may pull, push, list and delete.
    azure.workload.identity/client-id: 00000000-0000-0000-0000-000000000001
    azure.workload.identity/tenant-id: 00000000-0000-0000-0000-000000000002
---
apiVersion: generators.external-secrets.io/v1alpha1
kind: ACRAccessToken
metadata: {name: charts-push, namespace: fleet}
spec:
  # Set no `scope`: it limits the token to one repository, and each Target has its own.
  registry: example.azurecr.io
  tenantId: 00000000-0000-0000-0000-000000000002
  auth:
    workloadIdentity:
      serviceAccountRef: {name: charts-push}
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata: {name: charts-push, namespace: fleet}
spec:
  # A token lasts 3 h, so one failed renewal does no harm.
  refreshInterval: 1h
  target: {name: charts-push}
  dataFrom:
    - sourceRef:
        generatorRef:
          apiVersion: generators.external-secrets.io/v1alpha1
          kind: ACRAccessToken
          name: charts-push
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Registry
metadata: {name: charts, namespace: fleet}
spec:
  hostname: example.azurecr.io/charts
  solarSecretRef: {name: charts-push}
  signingSecretRef: {name: signing}
  # Flux pulls with its own cloud identity. It would ignore that beside a targetPullSecretName.
  targetProvider: azure
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: RegistryBinding
metadata: {name: charts, namespace: fleet}
spec:
  registryRef: {name: charts}
  targetSelector: {}
