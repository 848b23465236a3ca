# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2034,SC2154 # the parts share variables
# The steps that port/dist/static and port/dist/sdk share.  They set these:
#
#   out, build, sysroot   the folders for downloads, for work, and for results
#   cc                    a script that runs the compiler with its flags
#   triplet, bits         the prefix of the binutils, and the size of a pointer
#   cmake_options, sqlite_options
#
# shellcheck source=port/dist/cross/recipes.sh
. "$root/port/dist/cross/recipes.sh"
# shellcheck source=port/dist/cross/sources.sh
. "$root/port/dist/cross/sources.sh"

fail() {
    echo "${0##*/}: $*" >&2
    exit 1
}

# Creates and locks the folders.  The recipes name their tools themselves,
# because SQLite's also builds programs for this machine.
begin_build() {
    unset CC CXX CPP LD AS AR RANLIB NM CFLAGS CXXFLAGS CPPFLAGS LDFLAGS \
        CROSS_COMPILE CONFIG_SITE DESTDIR MAKEFLAGS
    work=$build/work
    jobs=${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}
    umask 022
    mkdir -p "$build"/{built,logs} "$sysroot"/{bin,include,lib/pkgconfig,licenses}
    exec 9>"$build/lock"
    flock 9
}

# Prints a toolchain file for $sysroot, without the compilers.
common_toolchain() {
    cat <<END
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR $("$cc" -dumpmachine | cut -d- -f1))
foreach(tool ar ranlib objcopy strip)
  string(TOUPPER CMAKE_\${tool} variable)
  find_program(\${variable} $triplet-\${tool})
endforeach()
set(CMAKE_FIND_ROOT_PATH "\${CMAKE_CURRENT_LIST_DIR}")
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_PACKAGE ONLY)
END
}

# logged NAME COMMAND...: show the command's output only if it fails.
logged() {
    local log=$build/logs/$1 status
    echo "${0##*/}: building $1"
    set +e
    (
        set -e
        "${@:2}"
    ) &>"$log"
    status=$?
    set -e
    [ $status != 0 ] || return 0
    tail -n 20 "$log" >&2
    fail "cannot build $1; the whole output is in $log"
}

build_dependency() {
    licenses=$sysroot/licenses/$1
    rm -rf "$work" "$licenses"
    mkdir "$licenses"
    unpack "$1" "$work" >"$licenses/SOURCE"
    cd "$work" || return
    "build_$1"
    rm -rf "$work"
}

# A dependency's stamp is written when it is complete.  It is a hash of its
# sources and its recipe, and of the stamp before it.
build_dependencies() {
    local name stamp file
    stamp=$("$cc" --version && cat "$(command -v "$cc")")${sqlite_options[*]}
    for name; do
        stamp=$({ echo "$stamp" && identify "$name" && declare -f "build_$name"; } |
            sha256sum)
        file=$build/built/$name
        [ "$(cat "$file" 2>/dev/null)" != "$stamp" ] || continue
        rm -rf "$file" "$build/postbag"
        logged "$name" build_dependency "$name"
        echo "$stamp" >"$file"
    done
}

# build_postbag CMAKE_OPTION...
build_postbag() {
    # CMake refuses the build folder of another checkout, as after an upgrade.
    grep -qsxF "CMAKE_HOME_DIRECTORY:INTERNAL=$root" "$build/postbag/CMakeCache.txt" ||
        rm -rf "$build/postbag"
    cmake -S "$root" -B "$build/postbag" "${cmake_options[@]}" "$@" \
        -DPOSTBAG_WITH_ZLIB=ON -DCMAKE_INSTALL_LIBDIR=lib
    cmake --build "$build/postbag" -j "$jobs"
    cmake --install "$build/postbag" --prefix "$sysroot"
    install -D -m 644 -t "$sysroot/licenses/postbag" "$root/LICENSE"
}
