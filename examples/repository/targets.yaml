# The Targets and the Registry, which `connect` and the platform team have created on the management cluster. `plan` reads
# this file with --targets, and nothing applies it. To refresh it:
# kubectl get targets,registries,referencegrants -A -o yaml
apiVersion: v1
kind: List
items:
  - apiVersion: solar.opendefense.cloud/v1alpha1
    kind: Registry
    metadata: {name: charts, namespace: fleet}
    spec: {hostname: registry.example.com, solarSecretRef: {name: push}}
  - apiVersion: solar.opendefense.cloud/v1alpha1
    kind: Target
    metadata: {name: lab, namespace: fleet}
    spec: {renderRegistryRef: {name: charts}, userdata: {site: munich}}
  - apiVersion: solar.opendefense.cloud/v1alpha1
    kind: Target
    metadata: {name: edge-1, namespace: fleet, labels: {ring: edge}}
    spec: {renderRegistryRef: {name: charts}, userdata: {site: hamburg}}
  - apiVersion: solar.opendefense.cloud/v1alpha1
    kind: Target
    metadata: {name: edge-2, namespace: fleet, labels: {ring: edge}}
    spec: {renderRegistryRef: {name: charts}, userdata: {site: kiel}}
