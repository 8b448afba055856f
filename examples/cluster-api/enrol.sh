#!/usr/bin/env bash
# Connects each Cluster of Cluster API that has the label `ring`, unless it has reported since its creation. The Target gets the
# Cluster's name and that label. All arguments go to `solar-controller connect`. It never deletes a Target.
set -euo pipefail
clusters=${CLUSTERS_NAMESPACE:-clusters}
fleet=${FLEET_NAMESPACE:-fleet}
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

kubectl get clusters.v1beta2.cluster.x-k8s.io -n "$clusters" -l ring -o json >"$folder/clusters"
kubectl get targetreports.solar.opendefense.cloud -n "$fleet" -o json >"$folder/reports"
jq -r --slurpfile reports "$folder/reports" '
  ($reports[0].items | map({key: .metadata.name, value: .spec.observedAt}) | from_entries) as $reported
  | .items[]
  | select(.status.initialization.controlPlaneInitialized and .metadata.deletionTimestamp == null)
  | .metadata
  | select(($reported[.name] // "") <= .creationTimestamp)
  | "\(.name) \(.labels.ring)"' "$folder/clusters" >"$folder/new"

status=0
while read -r name ring <&3; do
  echo "Connecting $clusters/$name." >&2
  # One cluster that fails must not keep the others waiting. The next run tries it again.
  if ! kubectl get secret "$name-kubeconfig" -n "$clusters" -o 'jsonpath={.data.value}' | base64 -d >"$folder/kubeconfig" ||
    ! solar-controller connect "$fleet/$name" --cluster-kubeconfig "$folder/kubeconfig" --label "ring=$ring" "$@"; then
    echo "Cluster $clusters/$name is not connected." >&2
    status=1
  fi
done 3<"$folder/new"
exit "$status"
