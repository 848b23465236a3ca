# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Debian's packages and kernel for a guest.  Source it after setting top, cpu,
# flavour, cache and kernel; module_files also needs the kernel's version.

# shellcheck source=tests/package/cross/apt.sh
. "$top/tests/package/cross/apt.sh"

# An apt for the guest's CPU, with the mirror of this machine.
guest_apt() {
    [ -v own_apt ] || own_apt "$cache/apt" deb "$cpu" bookworm
    mkdir -p "$cache/debs/partial"
    apt-get "${own_apt[@]}" -o "Dir::Cache::archives=$cache/debs" \
        --no-install-recommends "$@"
}

# unpack FOLDER DEB...; the folder appears only when it is complete.
unpack() {
    local new=$1.new name deb
    rm -rf "$new"
    for name in bin sbin lib lib64; do
        mkdir -p "$new/usr/$name"
        ln -s usr/$name "$new/$name"
    done
    for deb in "${@:2}"; do
        dpkg-deb --fsys-tarfile "$deb" |
            tar -x -C "$new" --keep-directory-symlink \
                --exclude=./usr/share/{doc,man,locale} --exclude=gconv
    done
    mv "$new" "$1"
}

# fetch FOLDER PACKAGE...: with all that they depend on.
fetch() {
    local debs
    guest_apt --download-only install "${@:2}"
    mapfile -t debs < <(guest_apt -o "Dir::Cache::archives=$cache/apt/cache" \
        -qq --print-uris install "${@:2}" |
        awk -v folder="$cache/debs" '{ print folder "/" $2 }')
    unpack "$1" "${debs[@]}"
}

# Without its dependencies, which only make an initramfs.
fetch_kernel() {
    local name
    guest_apt check
    name=$(guest_apt -s install "linux-image-$flavour" |
        awk '$1 == "Inst" && $2 ~ /^linux-image-[0-9]+\./ { print $2 }')
    (cd "$cache/debs" && guest_apt download "$name")
    unpack "$kernel.part" "$cache/debs/$name"_*.deb
    depmod -b "$kernel.part" "${name#linux-image-}"
    mv "$kernel.part" "$kernel"
}

# The files of these modules and of those they need, in the order of loading.
module_files() {
    modprobe -C /dev/null -d "$kernel" -S "$version" -a --show-depends "$@" |
        awk '$1 == "insmod" && !seen[$2]++ { print $2 }'
}
