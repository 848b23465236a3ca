#!/bin/bash
# SPDX-License-Identifier: MIT
#
#   probe.sh PACKAGE...
#
# On a system without apt, look for what these Debian packages provide.  Names
# what is missing, and then fails.
set -euo pipefail

compiler=${CC:-cc}
declare -A header=(
    [libc6-dev]=stdio.h [libsqlite3-dev]=sqlite3.h [libssl-dev]=openssl/ssl.h
    [libpaho-mqtt-dev]=MQTTAsync.h [uuid-dev]=uuid/uuid.h [zlib1g-dev]=zlib.h
    [libcmocka-dev]=cmocka.h [libcjson-dev]=cjson/cJSON.h [libinih-dev]=ini.h
    [libmosquitto-dev]=mosquitto.h)
declare -A program=(
    [gcc]=${compiler%% *} [ninja-build]=ninja [mosquitto-clients]=mosquitto_sub
    [procps]=ps [iproute2]=ip [nftables]=nft [e2fsprogs]=mkfs.ext4
    [btrfs-progs]=mkfs.btrfs
    [xfsprogs]=mkfs.xfs [util-linux]=unshare [systemd]=systemd-analyze
    [abigail-tools]=abidiff [postgresql]=psql [golang-go]=go
    [devscripts]=checkbashisms [tinyproxy-bin]=tinyproxy [opensc]=pkcs11-tool
    [softhsm2]=softhsm2-util [tpm2-tools]=tpm2_getcap [debhelper]=dh
    [dh-python]=dh_python3 [chromium-driver]=chromedriver
    [build-essential]=dpkg-buildpackage [systemd-container]=systemd-nspawn
    [qemu-system-x86]=qemu-system-x86_64 [qemu-user-static]=qemu-arm-static
    [lua-check]=luacheck [f2fs-tools]=mkfs.f2fs [llvm-14]=llvm-cov-14
    [ejabberd]=ejabberdctl [tcl]=tclsh [dpkg-dev]=dpkg-source [xz-utils]=xz)

status=0
unchecked=()

missing() {
    echo "missing: $1 (Debian's package $package)" >&2
    status=1
}

has_program() {
    command -v "$1" >/dev/null
}

need_program() {
    has_program "$1" || missing "the program $1"
}

need_header() {
    if ! has_program "${program[gcc]}"; then
        unchecked+=("$package")
    elif ! $compiler -E - <<<"#include <$1>" &>/dev/null; then
        missing "the header $1"
    fi
}

need_module() {
    python3 -c "import $1" &>/dev/null ||
        /usr/bin/python3 -c "import $1" &>/dev/null ||
        missing "the Python module $1"
}

for package; do
    if [ -n "${header[$package]-}" ]; then
        need_header "${header[$package]}"
        continue
    fi
    case $package in
    lib* | *-dev | *-keyring | tpm2-openssl | lua-sql-*)
        unchecked+=("$package")
        ;;
    mkdocs-material) need_module material ;;
    mkdocstrings-python-handlers) need_module mkdocstrings_handlers.python ;;
    python3-paho-mqtt) need_module paho.mqtt ;;
    python3-*) need_module "${package#python3-}" ;;
    gcc-*) need_program "${package#gcc-}-gcc" ;;
    *) need_program "${program[$package]-$package}" ;;
    esac
done
[ ${#unchecked[@]} = 0 ] || echo "cannot check for: ${unchecked[*]}" >&2
exit $status
