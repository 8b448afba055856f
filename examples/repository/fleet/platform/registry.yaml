apiVersion: solar.opendefense.cloud/v1alpha1
kind: Registry
metadata: {name: charts, namespace: fleet}
spec: {hostname: registry.example.com, solarSecretRef: {name: push}}
