# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# Builds Paho from Debian 13's source package.  To be sourced in the root of the
# repository.
# shellcheck source=tests/package/cross/apt.sh
. tests/package/cross/apt.sh

# need_debian_paho FOLDER CMAKE-OPTION ...: puts the shared library with TLS into
# FOLDER, unless it is there.
need_debian_paho() (
    local folder=$1
    [ ! -e "$folder/libpaho-mqtt3as.so.1" ] || return 0
    own_apt "$folder/apt" deb-src "$(dpkg --print-architecture)" trixie
    cd "$folder/apt" || return
    apt-get "${own_apt[@]}" --download-only source paho.mqtt.c
    dpkg-source --no-check -x ./*.dsc sources # apt has checked the files
    cmake -S sources -B build -DPAHO_WITH_SSL=ON -DPAHO_ENABLE_TESTING=OFF \
        -DCMAKE_C_STANDARD=11 "${@:2}"
    cmake --build build --target paho-mqtt3as
    cp build/src/libpaho-mqtt3as.so.1 "$folder"
    rm -rf "$folder/apt"
)
