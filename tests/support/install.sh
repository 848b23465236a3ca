#!/bin/bash
# SPDX-License-Identifier: MIT
#
# Install what a bare Debian 12 or 13 lacks for a job, and nothing that is there.
#
#   install.sh [--no-install] JOB...
#
#   demo   build the libraries, the command and the demo, and run them
#   fleet  what the example fleet needs on top of demo
#   test   what tests/run needs
#   full   what tests/run --full needs on top
#   debs   what port/dist/debs needs
#   static what port/dist/static needs
#   site   what docs/site/build needs
#   prove  what tests/run --prove and --search need on top of all these
#   bench  what tests/bench/run needs on top of demo
#   qemu   what boards/qemu needs on top of demo
#   CPU    a name in boards/cpus: its cross compiler, and qemu
#
# --no-install only lists what is missing and fails if anything is.  Used by
# tests/run, .ci/run and the demo; apt-get with sudo if you are not root.  On a
# system without apt, it names the missing programs, headers and modules.
# tests/support/toolchain provides the tests' newer tools.
set -euo pipefail
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin

demo=(gcc libc6-dev cmake ninja-build pkg-config python3 openssl sqlite3
    libsqlite3-dev libpaho-mqtt-dev libssl-dev uuid-dev zlib1g-dev
    mosquitto mosquitto-clients)
test=(git g++ libcmocka-dev libcjson-dev libmosquitto-dev bindfs
    faketime strace procps iproute2 nftables e2fsprogs xfsprogs mount util-linux
    python3-paho-mqtt scdoc mandoc systemd abigail-tools python3-kconfiglib make
    python3-sqlalchemy python3-aiosqlite)
full=(clang clang-tidy-22 python3-typeshed shellcheck devscripts zsh fish doxygen
    musl-dev python3-pip tinyproxy-bin softhsm2 opensc libengine-pkcs11-openssl
    swtpm tpm2-tools tpm2-openssl tpm2-abrmd dbus-daemon
    libtss2-tcti-swtpm0 libtss2-tcti-tabrmd0
    python3-django python3-alembic prometheus pgbouncer)
fleet=(postgresql python3-psycopg python3-paho-mqtt)
full+=("${fleet[@]}")
debs=("${demo[@]}" build-essential debhelper dh-python scdoc)
static=(gcc libc6-dev make cmake ninja-build pkg-config perl tcl dpkg-dev
    xz-utils debian-archive-keyring)
site=(doxygen mkdocs mkdocs-material mkdocstrings-python-handlers black)
prove=(clang-14 libclang-rt-14-dev llvm-14 rabbitmq-server ejabberd
    golang-go golang-github-mattn-go-sqlite3-dev
    cargo librust-rusqlite-dev lua5.4 lua-sql-sqlite3 lua-check
    prometheus-node-exporter lintian debootstrap systemd-container
    nats-server nginx haproxy qemu-system-x86 f2fs-tools libinih-dev
    btrfs-progs chromium chromium-driver python3-selenium qemu-system-mips
    podman runc iptables python3-coverage vnstat)
bench=(valgrind perl strace e2fsprogs mount python3-paho-mqtt faketime)
qemu=(gcc-arm-linux-gnueabihf libc6-dev-armhf-cross qemu-system-arm
    debian-archive-keyring fakeroot kmod cpio e2fsprogs socat)
# Other versions of clang-format disagree, so its test skips without 14.
if grep -qsx VERSION_CODENAME=bookworm /etc/os-release; then
    test+=(clang-format-14)
fi

usage() {
    echo "usage: install.sh [--no-install] JOB ... (its head lists them)" >&2
    exit 2
}

install=yes
wanted=()
for word; do
    case $word in
    --no-install) install=no ;;
    demo) wanted+=("${demo[@]}") ;;
    test) wanted+=("${test[@]}") ;;
    fleet) wanted+=("${fleet[@]}") ;;
    debs) wanted+=("${debs[@]}") ;;
    static) wanted+=("${static[@]}") ;;
    site) wanted+=("${site[@]}") ;;
    prove) wanted+=("${prove[@]}" "${qemu[@]}" "${static[@]}" "${site[@]}") ;;
    bench) wanted+=("${bench[@]}") ;;
    qemu) wanted+=("${qemu[@]}") ;;
    full) wanted+=("${full[@]}") ;;
    *)
        compiler=$(awk -v cpu="$word" '$1 == cpu { print $2 }' \
            "$(dirname "$0")/../../boards/cpus")
        [ -n "$compiler" ] || usage
        wanted+=("gcc-$compiler" "libc6-dev-$word-cross" qemu-user-static)
        ;;
    esac
done
[ ${#wanted[@]} -gt 0 ] || usage

mapfile -t wanted < <(printf '%s\n' "${wanted[@]}" | sort -u)

if ! command -v dpkg-query >/dev/null || ! command -v apt-get >/dev/null; then
    # The build may still find a library under another prefix, so go on.
    "$(dirname "$0")/probe.sh" "${wanted[@]}" || [ "$install" = yes ]
    exit
fi

is_installed() {
    local state
    state=$(dpkg-query -W -f='${db:Status-Status}' "$1" 2>/dev/null) || true
    [ "$state" = installed ]
}

missing=()
for package in "${wanted[@]}"; do
    is_installed "$package" || missing+=("$package")
done
[ ${#missing[@]} -gt 0 ] || exit 0

if [ "$install" = no ]; then
    echo "install.sh: missing: ${missing[*]}" >&2
    exit 1
fi

as_root=()
if [ "$(id -u)" != 0 ]; then
    as_root=(sudo)
    echo "install.sh: missing: ${missing[*]}" >&2
    if ! command -v sudo >/dev/null || ! sudo true; then
        echo "install.sh: cannot use sudo. Run this as root, then try again:" >&2
        printf '  %q %s\n' "$(realpath "$0")" "$*" >&2
        exit 1
    fi
fi

# Installing a broker would start it on its standard port.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee $policy >/dev/null
    "${as_root[@]}" chmod 755 $policy
    trap '"${as_root[@]}" rm -f $policy' EXIT
fi

apt() {
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
        apt-get -q -y -o DPkg::Lock::Timeout=120 "$@" </dev/null
}
apt update ||
    echo "install.sh: warning: apt could not update every source; continuing with the others" >&2
available=()
candidates=$(LC_ALL=C apt-cache policy "${missing[@]}" |
    awk '/^[^ ]/ { name = $1 } $1 == "Candidate:" && $2 != "(none)" { print name }')
for package in "${missing[@]}"; do
    if grep -qxF "$package:" <<<"$candidates"; then
        available+=("$package")
    else
        echo "install.sh: apt has no $package; continuing without it" >&2
    fi
done
[ ${#available[@]} -gt 0 ] || exit 0
had_erlang=no
! is_installed erlang-base || had_erlang=yes
echo "install.sh: installing ${available[*]}"
apt install --no-install-recommends "${available[@]}"

disable() {
    ! command -v systemctl >/dev/null || "${as_root[@]}" systemctl disable "$@"
}

# These would start at the next boot, most of them on every interface.
if [ "$had_erlang" = no ] && is_installed erlang-base; then
    disable epmd.service epmd.socket
fi
for package in "${available[@]}"; do
    case $package in
    nats-server | nginx | haproxy | pgbouncer | tpm2-abrmd | ejabberd | rabbitmq-server | vnstat | prometheus*)
        disable "$package"
        ;;
    esac
done
