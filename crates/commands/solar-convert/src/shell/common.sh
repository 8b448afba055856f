# shellcheck shell=bash disable=SC2016,SC2154

# kustomize-controller undoes the edits of kubectl, except those of this manager.
MANAGER=--field-manager=flux-client-side-apply
STOPPED=convert.solar.opendefense.cloud/stopped
# While this holds a flag, the API server checks each write and stores nothing.
trial=()
context=

say() { printf '%s\n' "$@" >&2; }

fail() {
  say "$@"
  exit 1
}

# Enters the folder in which `convert` ran, from which all paths start.
begin() {
  trap '[ $? = 0 ] || say "The script has stopped${context:+ on $context}. You can run it again."' EXIT
  CDPATH='' cd -- "$(dirname -- "$0")/$directory" || exit
  local program
  for program in "${programs[@]}"; do
    command -v "$program" >/dev/null || fail "$program is not on the PATH. Install it."
  done
}

# CONTEXT COMMAND...: runs the command for that cluster.
on() {
  context=$1
  "${@:2}"
  context=
}

# kubectl for the cluster of `on`.
cluster() { kubectl --context "$context" ${kubeconfig:+--kubeconfig "$kubeconfig"} "$@"; }

# kubectl for the management cluster, which is the one that `solar-controller` uses.
management() {
  kubectl ${SOLAR_CONTEXT:+--context "$SOLAR_CONTEXT"} ${SOLAR_KUBECONFIG:+--kubeconfig "$SOLAR_KUBECONFIG"} -n "$namespace" "$@"
}

# Fails unless each cluster has reported that it runs its Releases. `wait` alone excuses a cluster that is off or has no agent.
all_confirm() {
  local result
  if ! result=$(solar-controller wait -n "$namespace" --timeout 0s -o json "${releases[@]}" 2>/dev/null) ||
    [[ $result == *'"notConfirmed"'* || $result == *'"excused"'* ]]; then
    fail "Not all clusters have reported that the Releases have taken over. \`solar-controller status\` names them. Check their agents."
  fi
}

# ARGUMENT...: a call of kubectl that writes.
write() {
  if [ ${#trial[@]} = 0 ]; then cluster "$@"; else cluster "$@" "${trial[@]}" >/dev/null; fi
}

# FUNCTION: checks that the clusters accept all its writes.
try() {
  trial=(--dry-run=server)
  "$1"
  trial=()
}

# PATCH NAMESPACE RESOURCE NAME...
merge() { write patch -n "$2" "${@:3}" "$MANAGER" --type merge -p "$1"; }

# PATCH NAMESPACE RESOURCE NAME...: patches those objects that the first script has stopped, and that nothing has started since.
restore() {
  local name mark
  for name in "${@:4}"; do
    mark=$(cluster get -n "$2" "$3" "$name" --ignore-not-found -o "jsonpath={.metadata.annotations.${STOPPED//./\\.}}")
    if [ "$mark" = "$run" ]; then merge "$1" "$2" "$3" "$name"; fi
  done
}

# NAMESPACE NAME: prints `application/NAME` for each Application that this ApplicationSet owns.
owned_by() {
  local rows owner name
  rows=$(cluster get -n "$1" applications.argoproj.io -o go-template='{{range .items}}{{$name := .metadata.name}}
{{- range .metadata.ownerReferences}}{{.name}}/{{println $name}}{{end}}{{end}}') || return
  while IFS=/ read -r owner name; do
    if [ "$owner" = "$2" ]; then printf '%s\n' "application/$name"; fi
  done <<<"$rows"
}

# NAMESPACE NAME: prints whether this ApplicationSet is `present` or `leaving`, or nothing.
state_of_set() {
  cluster get -n "$1" applicationsets.argoproj.io "$2" --ignore-not-found \
    -o go-template='{{if .metadata.deletionTimestamp}}leaving{{else}}present{{end}}'
}

# NAMESPACE NAME: deletes an ApplicationSet without its Applications.
delete_set() {
  local state
  state=$(state_of_set "$1" "$2")
  # A set that is leaving must keep its finalizer `orphan`, or Kubernetes deletes its Applications.
  if [ "$state" = present ]; then merge '{"metadata":{"finalizers":null}}' "$1" applicationsets.argoproj.io "$2"; fi
  write delete -n "$1" applicationsets.argoproj.io "$2" --ignore-not-found --cascade=orphan --timeout=5m
}
