#!/usr/bin/env bash
# Pushes an image of a program that was built on this machine, with crane and without a container engine.
#
#   image.sh PROGRAM IMAGE
#
# The image gets the program's libraries, the CA bundle and the time zones of this machine, which must run Linux.
# CA_BUNDLE and ZONEINFO name other sources. The settings are those of the Dockerfile.
set -euo pipefail

fail() {
    echo "$1" >&2
    exit "${2:-1}"
}

[ $# = 2 ] || fail "usage: image.sh PROGRAM IMAGE" 2
program=$1 image=$2
[ "$(uname -s)" = Linux ] || fail "An image without a container engine needs Linux: use docker or podman"
case $(uname -m) in
x86_64) platform=linux/amd64 ;;
aarch64) platform=linux/arm64 ;;
*) fail "The architecture $(uname -m) is not supported: use docker or podman" ;;
esac
PATH=$PATH:$("$(dirname "$0")/../tests/tools/build.sh" where | paste -sd:)
command -v crane >/dev/null || fail "crane is missing: install it, or build it with 'tests/tools/build.sh build crane'"
[ -x "$program" ] || fail "$program is not a program"

bundle=${CA_BUNDLE:-/etc/ssl/certs/ca-certificates.crt}
[ -n "${CA_BUNDLE:-}" ] || [ -s "$bundle" ] || bundle=/etc/pki/tls/certs/ca-bundle.crt
[ -s "$bundle" ] || fail "The CA bundle is missing: install the package ca-certificates, or set CA_BUNDLE"
zones=${ZONEINFO:-/usr/share/zoneinfo}
[ -e "$zones/UTC" ] || fail "The time zones are missing: install the package tzdata, or set ZONEINFO"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
umask 022
install -D -m 755 "$program" "$root/solar-controller"
install -D -m 644 "$bundle" "$root/etc/ssl/certs/ca-certificates.crt"
mkdir -p "$root/usr/share/zoneinfo"
cp -R "$zones/." "$root/usr/share/zoneinfo"
install -d -m 1777 "$root/tmp"
echo 'nonroot:x:65532:65532:nonroot:/:/sbin/nologin' >"$root/etc/passwd"
echo 'nonroot:x:65532:' >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"

libraries=$(ldd "$program" | grep -o '/[^ ]*')
# Before version 2.34, glibc loads these to resolve host names.
folder=$(dirname "$(grep '/libc\.so' <<<"$libraries")")
for library in $libraries "$folder"/lib{nss_files,nss_dns,resolv}.so.2; do
    [ ! -e "$library" ] || install -D -m 755 "$library" "$root$library"
done

# The same files give the same image.
tar --create --file "$work/layer.tar" --directory "$root" --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner .
crane append --oci-empty-base --new_layer "$work/layer.tar" --new_tag "$image" --output "$work/files.tar" >/dev/null
# The files are pushed by digest, so that the tag never names an image without its settings.
name=${image##*/}
files=${image%/*}/${name%%:*}@$(crane digest --tarball "$work/files.tar")
crane push "$work/files.tar" "$files" >/dev/null
crane mutate "$files" --tag "$image" --set-platform "$platform" --user 65532:65532 \
    --entrypoint /solar-controller --cmd run \
    --env MIMALLOC_PURGE_DELAY=0 --env SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
