# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# Building and testing with the presets of CMakePresets.json.  To be sourced in
# the root of the repository.

# Debian's Python has the modules that install.sh installs, and it starts several
# times faster than one behind a version manager.
export Python3_ROOT_DIR=${Python3_ROOT_DIR:-/usr}

# Debian keeps mosquitto and other tools outside an ordinary user's PATH.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin

# build PRESET: warnings are errors.
build() {
    local defines=(-DPOSTBAG_WERROR=ON)
    # gold links the hundreds of test programs two to three times as fast.
    if command -v ld.gold >/dev/null; then
        case $1 in
        ?san) defines+=(-DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=gold) ;;
        debug) defines+=(-DPOSTBAG_TEST_LINK_OPTIONS=-fuse-ld=gold) ;;
        esac
    fi
    cmake --preset "$1" "${defines[@]}" && cmake --build --preset "$1"
}

# build_and_test PRESET TEST-PRESET [CTEST-OPTION ...]
# The results are in build/PRESET/tests.xml.  There are three slots per core,
# since most tests mostly wait; CPU-bound tests take more (the property PROCESSORS).
build_and_test() {
    rm -f "build/$1/tests.xml"
    build "$1" &&
        ctest --preset "$2" "${@:3}" -j $((3 * $(nproc))) \
            --output-junit "$PWD/build/$1/tests.xml"
}

# Many tests mostly wait, so the sanitizer builds run beside them at the lowest
# priority.  If one of those builds fails, its own stage reports the error.
test_debug_and_build_ahead() {
    local status=0
    rm -f build/debug/tests.xml
    build debug || return
    (renice -n 19 -p "$BASHPID" && build asan && build tsan) >/dev/null 2>&1 &
    build_and_test debug ci || status=$?
    wait
    return "$status"
}
