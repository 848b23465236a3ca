# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# Building and testing with the presets of CMakePresets.json.  To be sourced in
# the root of the repository.

# Debian's Python has the modules that install.sh installs, and it starts several
# times faster than one behind a version manager.
export Python3_ROOT_DIR=${Python3_ROOT_DIR:-/usr}

# Debian keeps mosquitto and other tools outside an ordinary user's PATH.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin

# tests/support/toolchain installs newer tools here if the machine lacks them.
PATH=$PWD/build/toolchain/bin:$PATH
[ ! -d build/toolchain/lib ] ||
    export LD_LIBRARY_PATH=$PWD/build/toolchain/lib${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}

# build PRESET [TARGET [CMAKE-OPTION ...]]: warnings are errors by default.
build() {
    local defines=(-DPOSTBAG_WERROR=ON "${@:3}")
    # gold links the hundreds of test programs two to three times as fast.
    if command -v ld.gold >/dev/null; then
        case $1 in
        ?san) defines+=(-DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=gold) ;;
        debug | prove) defines+=(-DPOSTBAG_TEST_LINK_OPTIONS=-fuse-ld=gold) ;;
        esac
    fi
    cmake --preset "$1" "${defines[@]}" &&
        cmake --build --preset "$1" --target "${2:-all}"
}

# Lets each Python that the tests start read compiled modules from build/bytecode.
# Scripts start the first Python in PATH, but need only its standard library.
use_bytecode() {
    local fill=tests/support/bytecode.py
    export PYTHONPYCACHEPREFIX=$PWD/build/bytecode PYTHONDONTWRITEBYTECODE=1
    { "$Python3_ROOT_DIR/bin/python3" $fill && python3 -S $fill; } ||
        unset PYTHONPYCACHEPREFIX
}

# run_tests PRESET TEST-PRESET [CTEST-OPTION ...]
# The results are in build/PRESET/TEST-PRESET.xml, and the CPU times in the folder
# TEST-PRESET.cpu beside it.  There are three slots per core, since most tests
# mostly wait; CPU-bound tests take more (the property PROCESSORS).
run_tests() {
    local results=$PWD/build/$1/$2
    rm -rf "$results.cpu" && mkdir -p "$results.cpu" || return
    POSTBAG_CPU_TIMES=$results.cpu ctest --preset "$2" "${@:3}" \
        -j $((3 * $(nproc))) --output-junit "$results.xml"
}

# test_label PRESET TEST-PRESET LABEL: builds only what that label's tests need.
test_label() { build "$1" "$3_tests" && run_tests "$1" "$2"; }

# The quick tier, after the checks of machine.sh.
test_quick() {
    # A newer compiler or library may warn of more, which must not stop a user.
    build debug postbag_cli -DPOSTBAG_WERROR=OFF || return
    need_outbox_in_build build/debug/bin/postbag
    need_outbox build/debug/bin/postbag "${TMPDIR:-/tmp}" "Set TMPDIR to a folder on a local disk or in RAM."
    cmake --build --preset debug --target quick_tests && run_tests debug quick
}

# Many tests mostly wait, so the sanitizer builds run beside them at the lowest
# priority.  If one of those builds fails, its own stage reports the error.
test_debug_and_build_ahead() {
    local status=0 plain=-DPOSTBAG_TEST_WITHOUT_ASAN_UNITS=ON
    (renice -n 19 -p "$BASHPID" && build asan asan_tests &&
        build tsan threads_tests) >/dev/null 2>&1 &
    # Run the quick tests first, as tests/run does, to detect a program that
    # the target quick_tests does not build.
    { build debug quick_tests $plain && run_tests debug quick; } || status=$?
    if build debug all $plain; then
        # The checker's tests run one at a time, and leave a core idle.  They
        # come early, while the sanitizer builds can still use that core.
        run_tests debug checker || status=$?
        run_tests debug ci || status=$?
    else
        status=1
    fi
    wait
    return "$status"
}
