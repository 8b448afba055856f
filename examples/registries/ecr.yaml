# Amazon ECR, with a token that External Secrets renews. Replace the account, the region and the role.
# See `solar-controller docs registries#tokens-of-cloud-registries`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: charts-push
  namespace: fleet
  annotations:
    # The role must trust this ServiceAccount, and may get tokens, pull, push, list and delete below `charts`.
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/charts-push
---
apiVersion: generators.external-secrets.io/v1alpha1
kind: ECRAuthorizationToken
metadata: {name: charts-push, namespace: fleet}
spec:
  region: eu-west-1
  auth:
    jwt:
      serviceAccountRef: {name: charts-push}
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata: {name: charts-push, namespace: fleet}
spec:
  # A token lasts 12 h, so one failed renewal does no harm.
  refreshInterval: 4h
  target: {name: charts-push}
  dataFrom:
    - sourceRef:
        generatorRef:
          apiVersion: generators.external-secrets.io/v1alpha1
          kind: ECRAuthorizationToken
          name: charts-push
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Registry
metadata: {name: charts, namespace: fleet}
spec:
  hostname: 123456789012.dkr.ecr.eu-west-1.amazonaws.com/charts
  solarSecretRef: {name: charts-push}
  signingSecretRef: {name: signing}
  # Flux pulls with its own cloud identity. It would ignore that beside a targetPullSecretName.
  targetProvider: aws
---
apiVersion: solar.opendefense.cloud/v1alpha1
kind: RegistryBinding
metadata: {name: charts, namespace: fleet}
spec:
  registryRef: {name: charts}
  targetSelector: {}
