#!/usr/bin/env bash
# Times the commands of the handbook, each beside its unavoidable work, and prints a Markdown table.
#
#   benches/commands.sh                        on the examples, with a `dev` of its own
#   benches/commands.sh KUBECONFIG NAMESPACE   on the fleet that this command leaves running:
#                                              cargo bench --bench cluster -- real 1000 releases=50 applications reports keep
#
# In that fleet it only changes the workloads of the Target `solo`. `init` and `connect` are left out, because they need clusters
# that run Pods. SOLAR_CONTROLLER names the program. ONLY=REGEX selects rows; `wait` and `confirm-removal` need those of `apply`.
# It needs bash 5, git, helm, jq, kubectl and kustomize.
set -euo pipefail

(($# == 0 || $# == 2)) || { echo "usage: $0 [KUBECONFIG NAMESPACE]" >&2; exit 2; }
top=$(realpath "$(dirname "$0")/..")
program=$(realpath -e "${SOLAR_CONTROLLER:-$top/target/release/solar-controller}")
work=$(mktemp -d) logs=$(mktemp -d -t solar-commands-XXXXXX) dev='' note='' rows=0
trap '[[ -z $dev ]] || { kill "$dev"; wait "$dev"; } || true; rm -rf "$work"' EXIT
echo "The output of each command is in $logs" >&2

unset SOLAR_KUBECONFIG SOLAR_CONTEXT
export DOCKER_CONFIG=$work GIT_CONFIG_GLOBAL=/dev/null
declare -A measured

kube() { kubectl --request-timeout=120s -n "$ns" "$@"; }
raw() { kube get --raw "/apis/solar.opendefense.cloud/v1alpha1/namespaces/$ns/$1"; }
now() { echo $((${EPOCHREALTIME//[!0-9]/} / 1000)); }
seconds() { printf '%d.%02d' $(($1 / 1000)) $(($1 % 1000 / 10)); }
commit() { git init -q && git add -A && git -c user.name=bench -c user.email=bench@example.com commit -qm "$1"; }

# The work of other programs: for the chart that changes, and for all folders.
helm-package() { helm package "$chart" --destination "$work"; }
helm-template() { helm template "$chart" && helm template "$chart"; }
all-folders() {
    find applications -name Chart.yaml -printf '%h\n' | xargs -P "$(nproc)" -n 1 helm package --destination "$work" &&
        find applications -name kustomization.yaml ! -path '*/base/*' -printf '%h\n' | xargs -P "$(nproc)" -n 1 kustomize build
}

# Measures one of these functions, or a request for a path in the namespace, unless its time is known.
measure() {
    [[ -z ${measured[$1]:-} ]] || return 0
    local began command=(raw "$1")
    [[ $(type -t "$1") != function ]] || command=("$1")
    began=$(now)
    "${command[@]}" >/dev/null 2>>"$logs/setup" || echo "warning: cannot measure $1" >&2
    measured[$1]=$(($(now) - began))
}

# row CODE 'WORK...' ARGUMENT...: runs the program, which should exit with CODE. `note` tells rows with the same command apart.
row() {
    local expected=$1 parts part label began took code=0 least=0
    read -ra parts <<<"$2"
    shift 2
    label="\`$*\`${note:+, $note}"
    label=${label/"${push[*]}"/--push …} label=${label//"$work/"/} label=${label//"$ns"/fleet}
    rows=$((rows + 1))
    [[ $label =~ ${ONLY:-.} ]] || return 0
    echo "$label" >"$logs/$rows-$1"
    began=$(now)
    timeout 120 "$program" "$@" </dev/null >>"$logs/$rows-$1" 2>&1 || code=$?
    took=$(($(now) - began))
    for part in "${parts[@]}"; do
        measure "$part"
        least=$((least + ${measured[$part]}))
    done
    ((code != expected)) || code=''
    ((least > 0)) && least=$(seconds "$least") || least=''
    echo "| $label | $(seconds "$took") | $code | $least | ${parts[*]//fieldSelector=spec./} |"
}

# Waits for at most a minute until an object meets a condition of jq.
await() {
    local object deadline=$((SECONDS + 60))
    while object=$(raw "$1" 2>>"$logs/setup"); do
        ! jq -e "$2" <<<"$object" >/dev/null || return 0
        ((SECONDS < deadline)) || { echo "warning: $1 does not meet $2" >&2; return 0; }
        sleep 0.3
    done
}

await_rollout() {
    await "releases/$1" ".metadata.generation as \$now
        | any(.status.conditions[]?; .type == \"RolledOut\" and .reason == \"$2\" and .observedGeneration == \$now)"
}

# revise APPROVAL REASON: gives the steered Release a new revision in one stage, and waits until its rollout has this reason.
revise() {
    local rollout="{\"paused\": false, \"stages\": [{\"name\": \"production\", \"soak\": \"1s\", \"approval\": \"$1\"}]}"
    kube patch release "$steered" --type merge -p "{\"spec\": {\"values\": {\"run\": \"$(now)\"}, \"rollout\": $rollout}}" >>"$logs/setup"
    await_rollout "$steered" "$2"
    revision=$(raw "releases/$steered" | jq -r .status.rollout.revision)
}

use_examples() {
    ns=fleet target=edge-1 widest=guestbook steered=guestbook
    chart=applications/shop edit='s/^tag: "1.4"/tag: "1.5"/' applied=(-f fleet/) edited=shop removed=policies
    "$program" dev --data-dir "$work/dev" --api-address 127.0.0.1:0 --registry-address 127.0.0.1:0 >"$logs/dev" 2>&1 &
    dev=$!
    until grep -q 'Ctrl-C ends it' "$logs/dev"; do
        kill -0 "$dev"
        sleep 0.1
    done
    export KUBECONFIG=$work/dev/kubeconfig
    cp "$work/dev/registry-login.json" "$work/config.json"
    push=(--push "oci://$(raw registries/own-charts | jq -r .spec.hostname)" --plain-http)
    cp -R "$top/examples/repository" "$work/folders"
}

use_fleet() {
    ns=$2 target=solo widest=one steered=urgent
    chart=applications/app-0 edit='s/^replicaCount: 1/replicaCount: 2/' applied=(-R -f solo/) edited=solo-0 removed=solo-49
    KUBECONFIG=$(realpath -e "$1")
    export KUBECONFIG
    raw registries | jq --argjson login "$(kube get secret login -o json | jq '.data | map_values(@base64d)')" \
        '{auths: [.items[] | {(.spec.hostname): $login}] | add}' >"$work/config.json"
    push=(--push "oci://$(raw registries/charts | jq -r .spec.hostname)/folders" --plain-http)
    save registries true
    save targets '.metadata.labels.ring == "all"'
    cp -R "$work/published" "$work/folders"
    save releases '.spec.targetSelector.matchLabels.ring == "all"'
    (cd "$work/folders" && write_folders)
}

# Writes a manifest for each live object of a kind that meets a condition of jq.
save() {
    local name manifest folder=$work/published/fleet/$1
    mkdir -p "$folder"
    raw "$1" | jq -r ".items[] | select($2)"' | .metadata |= {name, namespace, labels: (.labels // {})}
        | "\(.metadata.name) \({apiVersion, kind, metadata, spec} | tojson)"' |
        while read -r name manifest; do echo "$manifest" >"$folder/$name.json"; done
}

# Writes 50 charts, kustomizations and folders of manifests. Each has a Release for all Targets, and one for `solo`.
write_folders() {
    local at folder
    mkdir -p applications/base solo
    helm create "$work/sample" >/dev/null
    helm template sample "$work/sample" --skip-tests >applications/base/objects.yaml
    echo 'resources: [objects.yaml]' >applications/base/kustomization.yaml
    for at in {0..49}; do
        folder=applications/app-$at
        mkdir "$folder"
        case $((at % 3)) in
            0) helm create "$folder" >/dev/null 2>&1 ;;
            1) printf 'resources: [../base]\nnamePrefix: app-%s-\n' "$at" >"$folder/kustomization.yaml" ;;
            2) sed "s/sample/app-$at/" applications/base/objects.yaml >"$folder/objects.yaml" ;;
        esac
        release "app-$at" "$folder" all >"fleet/app-$at.yaml"
        release "solo-$at" "$folder" solo >"solo/solo-$at.yaml"
    done
}

release() {
    cat <<END
apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata: {name: $1, namespace: $ns}
spec:
  chart: {url: "file://../$2"}
  targetSelector: {matchLabels: {ring: $3}}
  targetNamespace: $1
  rollout: {stages: [{name: production}]}
END
}

inspect() {
    local own="targets/$target targetreports/$target releases"
    own+=" releasebindings?fieldSelector=spec.targetRef.name=$target rendertasks?fieldSelector=spec.ownerName=$target"
    row 0 '' --version
    row 0 '' docs
    row 0 '' completions bash
    row 0 '' agent-release --agent-image registry.example.com/solar-controller:0.2.0 --output-dir "$work/agent"
    row 0 'releases targets targetreports' status
    row 0 "releases/$widest targets targetreports" status "$ns/$widest"
    row 0 "$own" status "$ns/$target"
    row 0 "$own" trace "$ns/$target"
    row 0 releaserevisions activity --since 2h
    row 1 'releases targets targetreports' doctor
    row 0 'targets targetreports renderartifacts' recover --dry-run
    note='with nothing to accept' row 1 "releases/$widest" accept-content "$ns/$widest" 1.0.0
    note='with nothing to accept' row 1 "releases/$widest" accept-restore "$ns/$widest"
}

steer() {
    local name=$ns/$steered own=releases/$steered
    row 0 "targets/$target" suspend "$ns/$target" --reason repair
    row 0 "targets/$target" resume "$ns/$target"
    "$program" resume "$ns/$target" >>"$logs/setup"
    # `dev` has no accounts.
    [[ -n $dev ]] || row 0 "targets/$target" agent-account "$ns/$target" --revoke
    revise Automatic Complete
    row 0 "$own" rollout status "$name"
    revise Manual AwaitingApproval
    row 3 "$own" rollout status "$name" --watch=false
    row 0 releases rollout list
    row 0 "$own releaserevisions" rollout history "$name"
    row 0 "$own releaserevisions" rollout diff "$name"
    row 0 "$own releaserevisions targets" rollout diff "$name" --render
    row 0 "$own" rollout pause "$name"
    row 0 "$own" rollout resume "$name"
    revise Manual AwaitingApproval
    row 0 "$own" rollout undo "$name"
    revise Manual AwaitingApproval
    row 0 "$own" rollout skip "$name" "$target"
    revise Manual AwaitingApproval
    row 0 "$own" rollout approve "$name" --revision "$revision"
    revise Manual AwaitingApproval
    row 0 "$own" rollout expedite "$name" --revision "$revision" --reason fix
    revise Automatic Complete
    row 0 "$own" rollout undo "$name" --now
}

# The live Releases and Targets, and one changed value that is never applied.
review_published() {
    local note='published charts' file=fleet/releases/$widest.json changed
    cd "$work/published"
    commit Begin
    changed=$(jq -c '.spec.values.a += 1' "$file")
    echo "$changed" >"$file"
    row 1 'releases targets' plan -f "$file"
    row 1 '' plan --from-git HEAD -R -f fleet/
    row 1 '' plan --from-git HEAD -R -f fleet/ --render
    commit Edit
    row 0 'releases targets' apply -R -f fleet/ -n "$ns" --name published --dry-run
}

deliver_folders() {
    local note='new folders'
    cd "$work/folders"
    commit Begin
    row 0 all-folders build -R -f fleet/ "${push[@]}" --output "$work/rendered/" --prune
    # An earlier run may have recorded a commit of its own repository.
    row 0 'all-folders releases' apply "${applied[@]}" -n "$ns" --prune "${push[@]}" --allow-other-history
    await_rollout "$edited" Complete
    sed -i "$edit" "$chart/values.yaml"
    note='one changed line in a folder'
    row 1 helm-package plan --from-git HEAD -R -f fleet/
    row 1 'helm-package helm-template' plan --from-git HEAD -R -f fleet/ --render
    [[ -z $dev ]] || row 1 'helm-package releases targets' plan "${applied[@]}" -n "$ns"
    commit Edit
    row 0 'helm-package releases' apply "${applied[@]}" -n "$ns" --prune "${push[@]}"
    await_rollout "$edited" Complete
    note='after the rollout'
    row 0 'releases targets' wait -n "$ns" --timeout 1h

    note=''
    kube delete release "$removed" --wait=false >>"$logs/setup" 2>&1 || return 0
    await "targets/$target" "any(.status.held[]?; .release == \"$ns/$removed\")"
    row 0 targets confirm-removal "$ns/$removed" --dry-run
    # Only `dev` has no removal delay, which the command would wait for.
    [[ -z $dev ]] || row 0 targets confirm-removal "$ns/$removed"
}

if (($# == 0)); then use_examples; else use_fleet "$@"; fi
echo '| command | seconds | unexpected exit code | unavoidable seconds | unavoidable work |'
echo '| --- | --- | --- | --- | --- |'
inspect
steer
[[ -n $dev ]] || review_published
deliver_folders
