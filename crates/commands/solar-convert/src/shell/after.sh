# shellcheck shell=bash disable=SC2016,SC2154

# MINUTES COMPLAINT COMMAND...: repeats the command until it succeeds. If it never does, fails with its last output.
await() {
  local tries=$(($1 * 12)) try said
  for ((try = 1; ; try++)); do
    if said=$("${@:3}" 2>&1); then return; fi
    [ "$try" -lt "$tries" ] || fail ${said:+"$said"} "$2"
    [ "$try" != 1 ] || say ${said:+"$said"} "$2" "Waiting up to $1 minutes for that to change on $context."
    sleep 5
  done
}

# FOLDER COMMIT: fails if the checkout is still at that commit.
has_new_commit() {
  local head
  head=$(git -C "$1" rev-parse HEAD)
  [ "$head" != "$2" ] || fail "Commit and push the edit first. If it is not in the repository in $1, push an empty commit."
}

# FOLDER FIELD NAMESPACE RESOURCE NAME. The revision begins with a branch or a tag, which the edit may have changed.
has_fetched() {
  local head revision
  head=$(git -C "$1" rev-parse HEAD) && revision=$(cluster get -n "$3" "$4" "$5" -o "jsonpath={$2}") && [[ $revision == *"$head"* ]]
}

# FOLDER FIELD NAMESPACE RESOURCE NAME: waits until this source has the commit of the checkout.
until_fetched() {
  await 15 "${4%%.*}/$5 in $3 lacks the commit of your checkout, or cannot read it. Push or pull. If it is pinned, move that pin on the cluster." \
    has_fetched "$@"
}

# Each of these lists prints the objects that a parent creates. A parent that is new, or that cannot read its source, lacks its
# children, too. So a list only counts if the same read shows that the parent has computed it. Then it has the line `complete`.

# TEST: prints the template for that line.
complete_if() { printf %s '{{range .status.conditions}}{{if ' "$1" '}}{{println "complete"}}{{end}}{{end}}'; }

# A Kustomization checks the health after it has applied all objects.
APPLIED=$(complete_if 'and (eq .type "Ready") (or (eq .status "True") (eq .reason "HealthCheckFailed"))')

# NAMESPACE RESOURCE NAME
list_inventory() {
  cluster get -n "$@" -o "go-template={{if .status.inventory}}$APPLIED{{range .status.inventory.entries}}{{println .id}}{{end}}{{end}}"
}

# NAMESPACE RESOURCE NAME RELEASE STORAGE
list_manifest() {
  local manifest
  cluster get -n "$1" "$2" "$3" -o "go-template=$APPLIED" &&
    manifest=$(helm get manifest -n "$5" --kube-context "$context" ${kubeconfig:+--kubeconfig "$kubeconfig"} -- "$4") &&
    kubectl annotate --local -f - none- -o name <<<"$manifest"
}

# NAMESPACE RESOURCE NAME. If Argo CD cannot render the source, the state is `Unknown`, and all objects seem to require pruning.
list_resources() {
  cluster get -n "$@" -o go-template='{{if eq .status.sync.status "Synced" "OutOfSync"}}{{println "complete"}}{{end}}
{{- range .status.resources}}{{if not .requiresPruning}}{{.namespace}}_{{.name}}_{{.group}}_{{.kind}}{{println}}{{end}}{{end}}'
}

# NAMESPACE RESOURCE NAME. A set adopts its Applications before it sets the condition.
list_owners() {
  cluster get -n "$@" -o "go-template=$(complete_if 'and (eq .type "ResourcesUpToDate") (eq .status "True")')" && owned_by "$1" "$3"
}

# TEXT LINE...: fails if the text has any of the lines, and prints these.
lacks() {
  local line status=0
  for line in "${@:2}"; do
    if [[ $'\n'$1$'\n' == *$'\n'"$line"$'\n'* ]]; then
      printf '%s\n' "$line"
      status=1
    fi
  done
  return "$status"
}

# LIST ARGUMENT... -- LINE...
has_dropped() {
  local list=() lines
  while [ "$1" != -- ]; do
    list+=("$1")
    shift
  done
  lines=$("${list[@]}") && lacks "$lines" "${@:2}" && ! lacks "$lines" complete >/dev/null
}

# COMPLAINT LIST ARGUMENT... -- LINE...: waits until a parent no longer creates the children with these lines.
until_dropped() { await 5 "$1" has_dropped "${@:2}"; }

# TEMPLATE NAMESPACE RESOURCE NAME LINE...
is_unnamed() {
  local lines
  lines=$(cluster get -n "$2" "$3" "$4" --ignore-not-found -o "go-template=$1") && lacks "$lines" "${@:5}"
}

# COMPLAINT TEMPLATE NAMESPACE RESOURCE NAME LINE...: waits until an object no longer waits for others.
until_unnamed() { await 5 "$1" is_unnamed "${@:2}"; }

# PATCH NAMESPACE RESOURCE NAME...: deletes these objects, and nothing else. It stops them again, in case a parent has resumed them.
# Some may be gone, because an ApplicationSet deletes what leaves it.
delete() {
  local found name left=()
  found=$(cluster get -n "${@:2}" --ignore-not-found -o name)
  [ -n "$found" ] || return 0
  while read -r name; do left+=("${name#*/}"); done <<<"$found"
  merge "$1" "$2" "$3" "${left[@]}"
  write delete -n "$2" "$3" "${left[@]}" --ignore-not-found --timeout=5m
}

# NAMESPACE NAME: deletes the HelmChart of a deleted HelmRelease. Flux leaves it behind if that was suspended.
delete_chart() { write delete -n "$1" helmcharts.source.toolkit.fluxcd.io "$2" --ignore-not-found --timeout=5m; }

main() {
  [ $# = 0 ] || fail "The script takes no arguments."
  begin
  local said
  say "Checking that the Releases run, and that the clusters have the edit."
  said=$(management get releases.solar.opendefense.cloud "${releases[@]}" -o name 2>&1 >/dev/null &&
    solar-controller wait -n "$namespace" --timeout 5m "${releases[@]}" 2>&1) ||
    fail "$said" "Not all Releases run. Let $output/.before-edit.sh finish first."
  all_confirm
  try delete_all
  check_edit

  say "Resuming the parents."
  resume_all
  say "Checking that nothing creates the old objects, or waits for them."
  check_dropped
  say "Deleting the old objects. Their workloads keep running."
  delete_all
  say "The move is complete. Now remove \`helm.takeOwnership\` from the Releases, and give your pipeline \`--name $set\`."
}
