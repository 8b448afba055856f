apiVersion: solar.opendefense.cloud/v1alpha1
kind: Target
metadata: {name: lab, namespace: fleet, labels: {ring: canary}}
spec: {renderRegistryRef: {name: charts}, userdata: {site: munich}}
