# shellcheck shell=bash disable=SC2016,SC2154

RELEASES=releases.solar.opendefense.cloud
# Whether each object that was checked has been stopped by this script.
all_stopped=

changed() {
  fail "$1 has changed since \`convert\` read it. A Release could undo that change." \
    "If this script has stopped anything, run it with --undo. Then pull git, and run \`convert\` again."
}

# NAMESPACE RESOURCE SWITCH OFF COLUMNS [NAME CELLS]...: fails unless each object has these cells, or this script has stopped it.
# The field SWITCH of a stopped object is OFF. Empty cells match all.
unchanged() {
  local space=$1 resource=$2 switch=$3 off=$4 columns=$5 names=() expected=() rows cells at=0
  shift 5
  while [ $# != 0 ]; do
    names+=("$1") expected+=("$2")
    shift 2
  done
  rows=$(cluster get -n "$space" "$resource" "${names[@]}" --no-headers \
    -o "custom-columns=A:.metadata.annotations.${STOPPED//./\\.},A:$switch,$columns") ||
    fail "If an object is gone, run this script with --undo, and \`convert\` again."
  while read -r -a cells; do
    if [ "${cells[0]} ${cells[1]}" != "$run $off" ]; then
      all_stopped=
      [ -z "${expected[at]}" ] || [ "${cells[*]:1}" = "${expected[at]}" ] || changed "${resource%%.*}/${names[at]} in $space"
    fi
    at=$((at + 1))
  done <<<"$rows"
  [ "$at" = ${#names[@]} ] || fail "kubectl has printed $at rows for ${#names[@]} objects."
}

# NAMESPACE NAME APPLICATIONS: fails if this ApplicationSet owns other Applications.
same_children() {
  local state owned
  state=$(state_of_set "$1" "$2")
  [ "$state" = present ] || return 0
  all_stopped=
  owned=$(owned_by "$1" "$2")
  [ "${owned//$'\n'/ }" = "$3" ] || changed "applicationsets/$2 in $1"
}

# FOLDER COMMIT OWN PATH...: fails unless this checkout has the files of the commit that a cluster runs, apart from those in OWN.
# A new file only counts in these paths. Once all is stopped, an edit may be the repair of a Release.
same_files() {
  [ -z "$all_stopped" ] || return 0
  local found git=(git -C "$1") others=(":(exclude,literal)$3" ':(exclude).gitmodules') paths=("${@:4}")
  paths=(${paths[@]+"${paths[@]/#/:(literal)}"})
  "${git[@]}" cat-file -e "$2" || fail "The folder $1 lacks the commit $2, which a cluster runs. Pull git, and run \`convert\` again."
  found=$("${git[@]}" diff --name-only --no-renames --diff-filter=a "$2" -- . "${others[@]}")
  if [ -z "$found" ] && [ $# -gt 3 ]; then
    found=$("${git[@]}" diff --name-only --no-renames "$2" -- "${paths[@]}" "${others[@]}" &&
      "${git[@]}" ls-files --others --exclude-standard -- "${paths[@]}" "${others[@]}")
  fi
  [ -z "$found" ] || fail "$found" "These files in $1 differ from the commit $2, which a cluster runs. Make that change after the move."
}

# NAMESPACE: fails for a version of Flux that harms Releases.
sound_flux() {
  local version
  version=$(cluster get -n "$1" deployments.apps helm-controller --ignore-not-found \
    -o 'jsonpath={.metadata.labels.app\.kubernetes\.io/version}')
  version=${version#v}
  case ${version%%[-+]*} in
  2.[0-5].*) fail "Releases need Flux 2.6 or newer, and $context has $version. Upgrade it." ;;
  2.7.[0-4]) fail "Flux $version on $context lets the status of a failing Release grow without end. Upgrade it to 2.7.5 or newer." ;;
  2.8.[0-2]) fail "Flux $version on $context can fail to render the chart of a Release. Upgrade it to 2.9.3 or newer." ;;
  esac
}

# NAME...: fails unless the cluster has Flux 2.8, which these applications need. Not each installation has its version in a label.
flux_2_8() {
  local field
  field=$(cluster get customresourcedefinitions helmreleases.helm.toolkit.fluxcd.io \
    -o 'jsonpath={.spec.versions[*].schema.openAPIV3Schema.properties.spec.properties.healthCheckExprs.type}')
  [ -n "$field" ] || fail "These Releases need Flux 2.8, which $context lacks: $*. Upgrade it to 2.9.3 or newer."
}

# NAMESPACE NAME: fails if a new Registry names this pull secret, and Flux cannot read it as the login for an OCIRepository.
pull_secret() {
  local file=$output/registries.yaml named type
  [ -e "$file" ] || return 0
  named=$(kubectl annotate --local -f "$file" none- -o 'go-template={{with .spec.targetPullSecretName}}{{println .}}{{end}}')
  grep -qFx -e "$2" <<<"$named" || return 0
  type=$(cluster get -n "$1" "secrets/$2" --ignore-not-found -o 'jsonpath={.type}')
  [[ $type == kubernetes.io/docker* ]] ||
    fail "$context has no Secret $1/$2 of the type kubernetes.io/dockerconfigjson. Create it, or name another one in $file."
}

# Prints the template for an object. Once all is stopped, it leaves out the objects that an earlier call of this script has applied.
unless_applied() {
  local own='{{with .metadata.labels}}{{with index . "solar.opendefense.cloud/set"}}{{$set = .}}{{end}}{{end}}'
  if [ -z "$all_stopped" ]; then own=; fi
  printf %s '{{$set := ""}}' "$own" '{{if ne $set "' "$set" '"}}' "$1" '{{end}}'
}

# ARGUMENT...: prints those objects of the management cluster that `apply` must not replace.
taken() {
  local one
  one=$(unless_applied '{{.kind}}/{{println .metadata.name}}')
  management get "$@" --ignore-not-found -o "go-template={{if .items}}{{range .items}}$one{{end}}{{else if .metadata.name}}$one{{end}}"
}

names_are_free() {
  local found
  found=$(taken "$RELEASES" "${releases[@]}")
  [ -z "$found" ] || fail "$found" "These Releases exist already. Run \`convert\` again, also with the clusters that run them."
}

# Gives each line the normal form of a host.
normalise() {
  tr '[:upper:]' '[:lower:]' | sed -E 's,^[a-z]+://,,; s,/+$,,; s,:(443|80)$,,; s,^(index|registry-1)\.(docker\.io)(/v[12])?$,\2,'
}

# FILE: fails if a name or a host in it is taken. A second Registry for a host could block its Targets.
registries_are_free() {
  [ -e "$1" ] || return 0
  local host='{{with .spec.hostname}}{{println .}}{{end}}' found new old
  found=$(taken -f "$1")
  if [ -z "$found" ]; then
    new=$(kubectl annotate --local -f "$1" none- -o "go-template=$host" | normalise)
    old=$(management get registries.solar.opendefense.cloud -o "go-template={{range .items}}$(unless_applied "$host"){{end}}" | normalise)
    found=$(grep -Fx -e "$new" <<<"$old") || [ $? = 1 ]
  fi
  [ -z "$found" ] || fail "$found" "These names or hosts are taken. Remove them from $1, and let the remaining bindings name your own Registries." \
    "Delete the file if it is empty then."
}

# [FLAG]: gives each Target its name as a label, unless that label has another value.
label_targets() {
  local target
  for target in "${targets[@]}"; do
    management label targets.solar.opendefense.cloud "$target" "$label=$target" "$@" >/dev/null ||
      fail "The Target $target cannot get the label $label=$target. If it is missing, connect its cluster, or pass --target to \`convert\`."
  done
}

# FLAG...
apply() { solar-controller apply -R -f "$output" -n "$namespace" --name "$set" ${push:+--push "$push"} "${flags[@]}" "$@"; }

# ANNOTATION ARGUMENT...: keeps a parent from pruning these objects.
protect() { write annotate "${@:2}" "$MANAGER" --overwrite "$1"; }

# ANNOTATION CONTEXT NAMESPACE NAME KINDS: protects the objects of these kinds that this Application lists, on that cluster.
protect_listed() {
  local rows object space
  rows=$(cluster get -n "$3" applications.argoproj.io "$4" \
    -o "go-template={{range .status.resources}}{{if eq .kind $5}}{{.kind}}/{{.name}} {{or .namespace \"default\"}}{{println}}{{end}}{{end}}")
  while read -r -u 3 object space; do
    if [ -n "$object" ]; then on "$2" protect "$1" -n "$space" "$object"; fi
  done 3<<<"$rows"
}

# NAMESPACE NAME FILE: saves an ApplicationSet, and deletes it. Nothing suspends one.
stop_set() {
  local folder=$output/.saved-$run state
  state=$(state_of_set "$1" "$2")
  if [ "$state" = present ] && [ ${#trial[@]} = 0 ] && [ ! -e "$folder/$3" ]; then
    mkdir -p -- "$folder"
    echo '*' >"$folder/.gitignore"
    cluster get -n "$1" applicationsets.argoproj.io "$2" -o yaml >"$folder/.part"
    mv -- "$folder/.part" "$folder/$3"
  fi
  delete_set "$1" "$2"
}

# PATCH NAMESPACE NAME FILE: takes `stop_set` back.
restore_set() {
  local file=$output/.saved-$run/$4 state
  state=$(state_of_set "$2" "$3")
  if [ "$state" != present ]; then
    [ -e "$file" ] || fail "$file is missing. Apply the ApplicationSet $2/$3 yourself."
    delete_set "$2" "$3"
    cluster create -f "$file"
  elif [ -e "$file" ]; then
    merge "$1" "$2" applicationsets.argoproj.io "$3"
  fi
  rm -f -- "$file"
}

undo() {
  local all foreign
  all=$(taken "$RELEASES" "${releases[@]}")
  all_stopped=yes
  foreign=$(taken "$RELEASES" "${releases[@]}")
  [ "$all" = "$foreign" ] ||
    fail "The Releases are applied already, and the old tool would compete with them. Go on without --undo, or see \`solar-controller docs moving-out\`."
  restore_all
  say "All that this script has stopped runs again. The labels and the protection from pruning stay. For another attempt, run \`convert\` again."
}

main() {
  local flags=() timeout=1h wants_undo='' labels said
  while [ $# != 0 ]; do
    case $1 in --*=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;; esac
    case $1 in
    --undo) wants_undo=yes ;;
    --plain-http | --allow-dirty | --allow-other-history) flags+=("$1") ;;
    --registry-config | --registry-ca-file | --root | --build-timeout) flags+=("$1" "${2:?needs a value}") && shift ;;
    --push) push=${2:?needs a value} && shift ;;
    --timeout) timeout=${2:?needs a value} && shift ;;
    *) fail "Unknown argument $1. The script takes --undo, or these flags of \`apply\`: --push, --plain-http, --registry-config," \
      "--registry-ca-file, --root, --timeout, --build-timeout, --allow-dirty and --allow-other-history." ;;
    esac
    shift
  done
  begin
  if [ -n "$wants_undo" ]; then
    undo
    return
  fi

  say "Checking the clusters."
  all_stopped=yes
  check_unchanged
  check_files
  check_flux
  names_are_free
  registries_are_free "$output/registries.yaml"
  label_targets --dry-run=server
  try stop_all
  say "Checking that the Releases build."
  labels=$(management get targets.solar.opendefense.cloud "${targets[@]}" --no-headers -o "custom-columns=A:.metadata.labels.$label")
  if [[ $labels == *'<none>'* ]]; then
    # Until the Targets have their labels, the Releases select none, and the warnings mislead.
    said=$(apply --dry-run 2>&1) || fail "$said"
    say "Labelling the Targets."
    label_targets
  fi
  apply --dry-run
  # A build can take minutes.
  check_unchanged

  say "Stopping the parents and the applications. Their workloads keep running."
  stop_all
  say "Letting the Releases take over."
  apply --wait --timeout "$timeout"
  # A repeated `apply` has no change to follow.
  solar-controller wait -n "$namespace" --timeout "$timeout" "${releases[@]}" >/dev/null ||
    fail "Not all Releases run. See \`solar-controller status\`."
  all_confirm
  say "The Releases have taken over. Now make the edit in $output/.steps.txt, push it, and run $output/.after-edit.sh."
}
