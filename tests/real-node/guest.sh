# shellcheck shell=bash
# Builds and runs the guest: an emulated machine with Debian's kernel, containerd and a kubelet.

KUBELET_VERSION=1.34.3
GUEST_PACKAGES=(busybox-static containerd runc containernetworking-plugins libc6 libgcc-s1 libseccomp2)
GUEST_MODULES=(virtio_pci virtio_blk virtio_net virtio_rng ext4 overlay bridge veth)
# The guest reaches the API server and the registry at this address, and nothing else.
FORWARDED=10.0.2.100
IMAGE=$CACHE/guest-$(echo "$KUBELET_VERSION ${GUEST_PACKAGES[*]} ${GUEST_MODULES[*]}" | sha256sum | cut -c 1-12)

install_host_packages() {
    local package missing=() as_root=()
    for package in qemu-system-x86 netcat-openbsd cpio e2fsprogs kmod iproute2 jq openssl; do
        [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    say "Installing ${missing[*]}"
    [ "$(id -u)" = 0 ] || as_root=(sudo)
    "${as_root[@]}" apt-get update -qq
    "${as_root[@]}" apt-get install -y -qq --no-install-recommends "${missing[@]}"
}

unpack() { # folder package...
    local folder=$1 downloads=$WORK/downloads file
    shift
    mkdir -p "$downloads" "$folder"/usr/{bin,sbin,lib,lib64}
    ln -s usr/{bin,sbin,lib,lib64} "$folder"
    (cd "$downloads" && quietly apt-get download "$@")
    for file in "$downloads"/*.deb; do
        dpkg-deb --fsys-tarfile "$file" | tar -x --keep-directory-symlink -C "$folder"
    done
    rm -r "$downloads"
}

# Copies the kernel, and the modules with names that sort in the order in which they must be loaded.
build_kernel() { # folder
    local package version module number=10 tree=$WORK/kernel
    package=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ { print $2 }')
    version=${package#linux-image-}
    unpack "$tree" "$package"
    cp "$tree/boot/vmlinuz-$version" "$1/kernel"
    depmod -b "$tree" "$version"
    mkdir -p "$1/initrd/modules"
    for module in $(modprobe -d "$tree" -S "$version" --show-depends -a "${GUEST_MODULES[@]}" |
        awk '$1 == "insmod" && !seen[$2]++ { print $2 }'); do
        cp "$module" "$1/initrd/modules/$((number++))-${module##*/}"
    done
    rm -r "$tree"
}

build_disk() { # folder
    local root=$WORK/root
    unpack "$root" "${GUEST_PACKAGES[@]}"
    quietly micromamba create -y -p "$WORK/conda" --override-channels -c conda-forge "kubernetes-node=$KUBELET_VERSION"
    cp "$WORK/conda/bin/kubelet" "$root/usr/bin"
    mkdir -p "$root"/{dev,proc,sys,run,tmp,var/log} "$1/initrd/bin"
    ln -s /run "$root/var/run"
    cp "$root/bin/busybox" "$1/initrd/bin"
    quietly mke2fs -t ext4 -d "$root" "$1/disk" 4G
    rm -r "$root" "$WORK/conda"
}

# Builds the folder $IMAGE, unless an earlier run has done so.
build_guest() {
    [ ! -d "$IMAGE" ] || return 0
    need micromamba
    say 'Building the guest'
    mkdir "$WORK/image"
    build_kernel "$WORK/image"
    build_disk "$WORK/image"
    mv "$WORK/image" "$IMAGE"
}

# Creates the disk of this run, and an initial RAM disk with the guest's scripts, settings and credentials.
prepare_guest() {
    local initrd=$WORK/initrd
    cp --sparse=always "$IMAGE/disk" "$WORK/disk"
    cp -r "$IMAGE/initrd" "$initrd"
    cp "$HERE/guest/init" "$initrd"
    cp -r "$HERE/guest" "$initrd/node"
    cp "$WORK/ca.crt" "$initrd/node"
    kubeconfig "$FORWARDED:6443" /etc/node/ca.crt "$NODE_TOKEN" >"$initrd/node/kubeconfig"
    (cd "$initrd" && find . | cpio --quiet -o -H newc -R 0:0) >"$WORK/initrd.cpio"
}

start_guest() {
    local network=user,id=net,restrict=on,ipv6=off
    network+=",guestfwd=tcp:$FORWARDED:6443-cmd:nc -N ${API_SERVER/:/ }"
    network+=",guestfwd=tcp:$FORWARDED:5000-cmd:nc -N ${REGISTRY/:/ }"
    start guest qemu-system-x86_64 -accel tcg -smp 1 -m 3G -nodefaults -display none -serial stdio -no-reboot \
        -kernel "$IMAGE/kernel" -initrd "$WORK/initrd.cpio" -append 'console=ttyS0 quiet panic=-1 mitigations=off' \
        -drive "file=$WORK/disk,format=raw,if=virtio,cache=unsafe" -device virtio-rng-pci \
        -netdev "$network" -device virtio-net-pci,netdev=net,romfile=
}

# Stops the guest as a power cut does. Its disk stays.
cut_power() { stop guest; }

node_is_ready() { kubectl wait node/guest --for=condition=Ready --timeout=0; }
