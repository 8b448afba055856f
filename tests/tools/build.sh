#!/usr/bin/env bash
# Builds the real servers and tools for the tests, once, into a cache folder.
#
#   build.sh          build what is missing
#   build.sh build M  the same, only for the module M, such as crane
#   build.sh where    print the folders of the programs, one per line, whether they are built or not
#   build.sh missing  print what is missing; exit 1 if CI=true and something other than helm-controller is missing
#
# SOLAR_TOOLS_DIR   the cache folder (default: solar-controller/tools in the user's cache folder)
# KUBE_VERSION      another Kubernetes version than the one in kubernetes/go.mod, such as 1.35.4
# KUBEBUILDER_ASSETS  a folder with kube-apiserver, etcd or kubectl, which are then not built
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

# Each module has one folder, named after the hash of its go.mod. Programs in it are always complete.
MODULES=(etcd kubernetes registry flux crds argo-cd crane oauth2-proxy kustomize actionlint)
# Without HOME, the shell looks up the home directory; Go needs the variable, too.
[ -n "${HOME:-}" ] || { unset HOME && export HOME=~; }
cache=${SOLAR_TOOLS_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/solar-controller/tools}
# Part of every folder's name: increment it when other build commands change the programs.
RECIPE=1

pinned=$(sed -n 's/^require k8s.io\/kubernetes v//p' kubernetes/go.mod)
kube_version=${KUBE_VERSION:-$pinned}
kube_version=${kube_version#v}

folder_of() { # module
    local version=
    [ "$1" != kubernetes ] || version=$kube_version
    local hash
    hash=$({ cat "$1/go.mod"; echo "$RECIPE $version"; } | sha256sum)
    echo "$cache/$1-${hash:0:16}"
}

# The programs that are not in the folder KUBEBUILDER_ASSETS.
unless_given() { # program...
    local program
    for program in "$@"; do
        [ -n "${KUBEBUILDER_ASSETS:-}" ] && [ -x "$KUBEBUILDER_ASSETS/$program" ] || echo "$program"
    done
}

# The programs and files in a module's folder.
parts_of() { # module
    case $1 in
    etcd) unless_given etcd ;;
    kubernetes) unless_given kube-apiserver kubectl kube-controller-manager ;;
    registry) echo helm registry ;;
    flux) echo source-controller source-controller-crds kustomize-controller kustomize-controller-crds sops age-keygen ;;
    crds) echo helm-controller-crds ;;
    argo-cd) echo application-crd.yaml applicationset-crd.yaml ;;
    crane | oauth2-proxy | kustomize | actionlint) echo "$1" ;;
    esac
}

missing_of() { # module
    local folder part
    folder=$(folder_of "$1")
    for part in $(parts_of "$1"); do
        [ -e "$folder/$part" ] || echo "$part"
    done
}

go_build() { # target package [linker flags]
    go build -mod=readonly -trimpath -ldflags="-s -w ${3:-}" -o "$1" "$2"
}

# The source folder of a Go module, downloaded if needed.
source_of() { # module path
    go mod download "$1"
    go list -mod=readonly -m -f '{{.Dir}}' "$1"
}

# Creates a go.mod for a Kubernetes version: its own one refers to staging folders in its repository.
kubernetes_module() { # folder
    local kubernetes=k8s.io/kubernetes source module program
    (
        cd "$1"
        export GOFLAGS=-mod=mod
        go mod init solar-tools/kubernetes
        go mod edit -require "$kubernetes@v$kube_version"
        source=$(go mod download -json "$kubernetes@v$kube_version" | sed -n 's/^\t"Dir": "\(.*\)",$/\1/p')
        for module in $(sed -n 's/^\t*\(k8s.io\/[a-z0-9-]*\) => .\/staging.*/\1/p' "$source/go.mod"); do
            go mod edit -replace "$module=$module@v0.${kube_version#*.}"
        done
        for program in kube-apiserver kube-controller-manager kubectl; do
            go get -tool "$kubernetes/cmd/$program@v$kube_version"
        done
    )
}

make_part() { # part target
    case $1 in
    etcd) go_build "$2" go.etcd.io/etcd/server/v3 ;;
    kube-apiserver | kubectl | kube-controller-manager)
        local version=k8s.io/component-base/version minor=${kube_version#*.}
        go_build "$2" "k8s.io/kubernetes/cmd/$1" "-X $version.gitVersion=v$kube_version \
            -X $version.gitMajor=${kube_version%%.*} -X $version.gitMinor=${minor%%.*}"
        ;;
    helm) go_build "$2" helm.sh/helm/v3/cmd/helm ;;
    registry) go_build "$2" github.com/distribution/distribution/v3/cmd/registry ;;
    crane) go_build "$2" github.com/google/go-containerregistry/cmd/crane ;;
    actionlint) go_build "$2" github.com/rhysd/actionlint/cmd/actionlint ;;
    kustomize) go_build "$2" sigs.k8s.io/kustomize/kustomize/v5 ;;
    oauth2-proxy) go_build "$2" github.com/oauth2-proxy/oauth2-proxy/v7 ;;
    sops) go_build "$2" github.com/getsops/sops/v3/cmd/sops ;;
    age-keygen) go_build "$2" filippo.io/age/cmd/age-keygen ;;
    source-controller | kustomize-controller) go_build "$2" "github.com/fluxcd/$1" ;;
    source-controller-crds | kustomize-controller-crds)
        local source
        source=$(source_of "github.com/fluxcd/${1%-crds}")
        mkdir "$2" && cp "$source"/config/crd/bases/*.yaml "$2" && chmod -R u+w "$2"
        ;;
    application-crd.yaml | applicationset-crd.yaml)
        local source
        source=$(source_of github.com/argoproj/argo-cd/v3)
        install -m 644 "$source/manifests/crds/$1" "$2"
        ;;
    helm-controller-crds)
        # Only the types are a module of their own; the CRD is generated from them.
        mkdir "$2" && go tool controller-gen crd:maxDescLen=0 \
            paths=github.com/fluxcd/helm-controller/api/v2 "output:crd:dir=$2"
        ;;
    esac
}

build() { # module
    local missing folder started part
    missing=$(missing_of "$1")
    [ -n "$missing" ] || return 0
    folder=$(folder_of "$1")
    mkdir -p "$folder"
    work=$(mktemp -d "$cache/tmp.XXXXXX")
    if [ "$1" = kubernetes ] && [ "$kube_version" != "$pinned" ]; then
        mkdir "$work/module"
        kubernetes_module "$work/module"
        pushd "$work/module" >/dev/null
    else
        pushd "$1" >/dev/null
    fi
    for part in $missing; do
        started=$SECONDS
        echo "building $part"
        make_part "$part" "$work/$part"
        mv -T "$work/$part" "$folder/$part"
        echo "built $part in $((SECONDS - started)) s"
    done
    popd >/dev/null
    rm -rf "$work"
    work=
}

find_go() {
    # The official installation does not always put Go on the PATH.
    command -v go >/dev/null || PATH=$PATH:/usr/local/go/bin
    if ! command -v go >/dev/null; then
        echo "Go is missing: install it (https://go.dev/doc/install)" >&2
        exit 1
    fi
    # No cgo and the same flags for all programs, so that they share compiled packages. No other Go version is
    # downloaded.
    export CGO_ENABLED=0 GOTOOLCHAIN=local GOWORK=off
    # Saves time: no debug information, which the linker would drop, no inlining, and fewer garbage collections.
    export GOFLAGS="'-gcflags=all=-dwarf=false -l'" GOGC=${GOGC:-400}
}

all_missing() {
    local module
    for module in "${MODULES[@]}"; do missing_of "$module"; done
}

case ${1:-build} in
where)
    for module in "${MODULES[@]}"; do folder_of "$module"; done
    ;;
missing)
    missing_parts=$(all_missing | paste -sd ' ')
    for program in docker-registry promtool prometheus-alertmanager curl jq chromium bwrap; do
        command -v $program >/dev/null || debian="${debian:+$debian }$program"
    done
    message=
    [ -z "$missing_parts" ] || message="$missing_parts ('make tools' builds them, with Go)"
    [ -z "${debian:-}" ] || message="${message:+$message and }$debian (from the Debian packages docker-registry, prometheus, prometheus-alertmanager, curl, jq, chromium and bubblewrap)"
    [ -z "$message" ] || echo "Skipped the tests that need $message"
    command -v helm-controller >/dev/null ||
        echo "Skipped the tests with the real Flux in tests/consumers: they need helm-controller on the PATH"
    [ -z "$message" ] || [ "${CI:-}" != true ]
    ;;
build)
    [ $# -lt 2 ] || MODULES=("$2")
    [ -n "$(all_missing)" ] || exit 0
    find_go
    mkdir -p "$cache"
    # One build at a time; the lock ends with the process. Removes the leftovers of interrupted builds.
    exec 9>"$cache/lock"
    if command -v flock >/dev/null; then
        flock -n 9 || { echo "waiting for another build" && flock 9; }
        rm -rf "$cache"/tmp.*
    fi
    work=
    trap 'rm -rf "${work:-}"' EXIT
    trap 'exit 130' INT TERM
    for module in "${MODULES[@]}"; do build "$module"; done
    ;;
*)
    sed -n '2,/^set/s/^# \{0,1\}//p' "$(basename "$0")" >&2
    exit 2
    ;;
esac
