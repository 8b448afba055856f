#!/usr/bin/env bash
# Tries rollouts with a real kubelet and containerd, which run inside an emulated guest. Needs Debian on amd64.
#
# SOLAR_CONTROLLER  the program to test
# SCENARIO=NAME     runs only this scenario of scenarios.sh
# RECORD=1          also writes the fixtures in crates/model/solar-report/tests/fixtures/real-node
#
# Exits with 1 if a scenario fails, and with 2 if the run cannot go on. target/real-node keeps the guest's image, and
# in run/ the logs of the last run.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=${HERE%/tests/real-node}
CACHE=$(realpath -m "${CARGO_TARGET_DIR:-$ROOT/target}/real-node")
WORK=$CACHE/run
mapfile -t TOOLS < <("$ROOT/tests/tools/build.sh" where)
PATH=${KUBEBUILDER_ASSETS:+$KUBEBUILDER_ASSETS:}$(IFS=: && echo "${TOOLS[*]}"):$PATH:/usr/sbin
export KUBECONFIG=$WORK/kubeconfig KUBECACHEDIR=$WORK/kubectl-cache
unset SOLAR_KUBECONFIG SOLAR_CONTEXT

. "$HERE/common.sh"
. "$HERE/guest.sh"
. "$HERE/servers.sh"
. "$HERE/record.sh"
. "$HERE/scenarios.sh"

[ -x "${SOLAR_CONTROLLER:-}" ] || die 'Set SOLAR_CONTROLLER to the path of the program.'
[ -z "${SCENARIO:-}" ] || select_only "$SCENARIO"
need etcd kube-apiserver kube-controller-manager kubectl registry crane helm source-controller helm-controller apt-get

mkdir -p "$CACHE"
exec 9>"$CACHE/lock"
flock -n 9 || die "Another run uses $CACHE. Wait until it has ended."
rm -rf "$WORK"
mkdir -m 700 "$WORK"
trap 'stop_all; rm -rf "$WORK"/{disk,etcd}' EXIT
trap 'exit 130' INT TERM

install_host_packages
build_guest
create_credentials
start_registry
fill_registry
start_kubernetes
prepare_guest
start_guest
install_crds
start_controllers
start_watches
await 300 'The node is ready' node_is_ready

create_releases
connect_target
await_first_revisions
[ ${#SIDE_BY_SIDE[@]} = 0 ] || run_side_by_side
if is_selected reboot; then run_reboot; fi

echo
cat "$WORK/results"
if grep -q ^FAIL "$WORK/results"; then exit 1; fi
