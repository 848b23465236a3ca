# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# Checks that this machine can run the demos and the tests.  Each check that
# fails names the cause and the remedy, and ends the script.  To be sourced,
# also by macOS's bash 3.2.

refuse() {
    printf '%s\n' "$@" >&2
    exit 1
}

need_linux() {
    [ "$(uname -s)" = Linux ] ||
        refuse "Postbag needs Linux, but this system is $(uname -s)." \
            "Run this command in a virtual machine or container with Debian 12 or 13."
}

# need_python MINOR PROGRAM: PROGRAM is Python 3.MINOR or later.
need_python() {
    local found
    found=$("$2" --version 2>&1) || found=missing
    [[ $found =~ ^Python\ 3\.([0-9]+) && ${BASH_REMATCH[1]} -ge $1 ]] ||
        refuse "This command needs Python 3.$1 or later, but $2 is $found." \
            "Use a newer system, such as Debian 12 or Ubuntu 24.04." \
            "Or install a newer Python in DIR, put DIR/bin first in PATH, and set Python3_ROOT_DIR=DIR."
}

# need_outbox POSTBAG FOLDER REMEDY: the command POSTBAG can create an outbox in
# FOLDER, and finds its Paho new enough.  REMEDY is for an unsuitable FOLDER.
need_outbox() {
    local trial diagnosis
    trial=$(mktemp -d "$2/postbag-XXXXXX") || refuse "Cannot write to $2." "$3"
    if ! "$1" init "$trial/gateway.db" >/dev/null; then
        rm -rf "$trial"
        refuse "Cannot create an outbox in $2 (file system: $(stat -fc %T "$2"))." "$3"
    fi
    diagnosis=$("$1" doctor "$trial/gateway.db" --run-dir "$trial" 2>&1) || true
    rm -rf "$trial"
    if grep 'Paho .* or later' <<<"$diagnosis" >&2; then
        refuse "This Paho MQTT C is too old.  Use a newer system, such as Debian 12 or Ubuntu 24.04." \
            "Or install a newer Paho with TLS in /usr/local, and delete the folder build."
    fi
}

# need_outbox_in_build POSTBAG, in the root of the repository
need_outbox_in_build() {
    need_outbox "$1" "$PWD/build" \
        "Move the checkout to a local disk.  Under WSL, use your home folder instead of /mnt/c."
}

# use_copy_of_mosquitto ROOT
# Ubuntu's AppArmor profile lets /usr/sbin/mosquitto read its configuration only
# from /etc/mosquitto.  The profile is for that path, so our brokers, which listen
# only on loopback, run a copy.  A mosquitto that works only in its own folder is
# used as it is.
use_copy_of_mosquitto() {
    local original copy=$1/build/broker/mosquitto
    original=$(command -v mosquitto) || return 0
    mkdir -p "${copy%/*}"
    if cp "$original" "$copy.$$" && [[ $("$copy.$$" -h 2>/dev/null) = "mosquitto version"* ]]; then
        mv -f "$copy.$$" "$copy"
        PATH=${copy%/*}:$PATH
    else
        rm -f "$copy.$$" "$copy"
    fi
}
