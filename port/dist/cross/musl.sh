# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2034,SC2154 # the parts share variables
# Part of port/dist/static: Debian's compiler, directed to the musl sysroot.

# Most MIPS routers have no FPU, and OpenWrt's kernels do not emulate one.  The
# compiler's start files are marked hard-float, but have no such instruction.
choose_cpu() {
    case $1 in
    amd64) triplet=x86_64-linux-gnu bits=64 flags=-fPIC ;;
    arm64) triplet=aarch64-linux-gnu bits=64 flags=-fno-pie ;;
    armhf) triplet=arm-linux-gnueabihf bits=32 flags=-fno-pie ;;
    mipsel)
        triplet=mipsel-linux-gnu bits=32
        flags="-fno-pie -mplt -msoft-float -Wl,--no-warn-mismatch"
        ;;
    *) return 1 ;;
    esac
    cc=$1-musl-gcc
}

# The compiler and the toolchain file still work if the sysroot is moved.
write_toolchain() {
    cat >"$sysroot/bin/$cc" <<END
#!/bin/sh
sysroot=\${0%/*}/..
exec $triplet-gcc --sysroot="\$sysroot" -B"\$sysroot/lib" -L"\$sysroot/lib" \\
    -nostdinc -isystem "\$sysroot/include" -iwithprefix include -static \\
    -ffunction-sections -fdata-sections -fno-asynchronous-unwind-tables \\
    -fstack-protector-strong $flags "\$@"
END
    chmod +x "$sysroot/bin/$cc"
    cat >"$sysroot/toolchain.cmake" <<END
$(common_toolchain)
set(CMAKE_C_COMPILER "\${CMAKE_CURRENT_LIST_DIR}/bin/$cc")
set(ENV{PKG_CONFIG_LIBDIR} "\${CMAKE_CURRENT_LIST_DIR}/lib/pkgconfig")
END
    cmake_options=(-G Ninja "-DCMAKE_TOOLCHAIN_FILE=$sysroot/toolchain.cmake"
        -DCMAKE_BUILD_TYPE=MinSizeRel "-DCMAKE_EXE_LINKER_FLAGS=-Wl,--gc-sections")
}
