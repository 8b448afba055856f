apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata: {name: edge-2, namespace: fleet, labels: {ring: edge}}
spec: {renderRegistryRef: {name: charts}, userdata: {site: kiel}}
