# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2034,SC2154 # the parts share variables
# The libraries that port/dist/static and port/dist/sdk build.  Each recipe runs
# in a copy of its sources, and installs into $sysroot and $licenses.

# Debian's source packages.
declare -A package_of=(
    [musl]=musl
    [openssl]=openssl
    [gcc]=gcc-14
    [paho]=paho.mqtt.c
    [uuid]=util-linux
    [zlib]=zlib
    [sqlite]=sqlite3)
# The same releases, for users who get the sources themselves.
declare -A upstream_of=(
    [musl]="musl 1.2.5, https://musl.libc.org"
    [openssl]="OpenSSL 3.5, https://github.com/openssl/openssl"
    [gcc]="GCC 14, https://gcc.gnu.org"
    [paho]="Paho MQTT C 1.3.14, https://github.com/eclipse-paho/paho.mqtt.c"
    [uuid]="util-linux 2.41, https://github.com/util-linux/util-linux"
    [zlib]="zlib 1.3, https://zlib.net"
    [sqlite]="SQLite 3.46 or a later amalgamation, https://sqlite.org")

# write_pc NAME VERSION LIBRARIES: a file for pkg-config.
write_pc() {
    printf '%s\n' "Name: $1" "Description: $1" "Version: $2" "Libs: $3" \
        >"$sysroot/lib/pkgconfig/$1.pc"
}

build_musl() {
    local name header
    ./configure --target="$triplet" --prefix=/ --disable-shared \
        --disable-wrapper --disable-optimize CC="$cc" CFLAGS=-Os
    make -j "$jobs" DESTDIR=../sysroot install
    cp COPYRIGHT "$licenses"
    # The kernel's headers, from where the compiler has them.
    for name in linux asm asm-generic; do
        header=$("$triplet-gcc" -E -include $name/types.h - </dev/null |
            grep -o "/[^\"]*/$name/types.h" | sed -n 1p)
        cp -rL "${header%/*}" "$sysroot/include"
    done
}

# Only what a TLS client needs.  ML-KEM would add 2 kB to each handshake.  The
# device's openssl.cnf may name modules, which a static program cannot load.
# The define avoids 64-bit atomics, which need libatomic on MIPS.
build_openssl() {
    local name newer=()
    for name in quic http thread-pool argon2 ml-kem ml-dsa slh-dsa; do
        ! grep -q "^ *\"$name\",\$" Configure || newer+=("no-$name")
    done
    perl Configure "linux-generic$bits" CC="$cc" --openssldir=/etc/ssl \
        AR="$triplet-ar" RANLIB="$triplet-ranlib" CFLAGS=-Os \
        CPPFLAGS=-DBROKEN_CLANG_ATOMICS no-makedepend "${newer[@]}" \
        no-{shared,pic,module,dso,engine,legacy,tests,async,autoload-config} \
        no-{filenames,ui-console,comp,dgram,dtls,srp,srtp,ssl-trace,multiblock} \
        no-{cmp,cms,ct,ocsp,ts,dsa,ec2m,sm2,sm3,sm4,aria,bf,blake2,camellia} \
        no-{cast,idea,md4,mdc2,ocb,rc2,rc4,rmd160,seed,siphash,siv,whirlpool}
    make -j "$jobs" build_libs
    cp libssl.a libcrypto.a "$sysroot/lib"
    install -D -m 644 -t "$sysroot/include/openssl" include/openssl/*.h
    cp LICENSE.txt "$licenses"
    # shellcheck source=/dev/null
    . ./VERSION.dat
    write_pc libssl "$MAJOR.$MINOR.$PATCH" "-lssl -lcrypto"
    write_pc libcrypto "$MAJOR.$MINOR.$PATCH" -lcrypto
}

# Only for mipsel: a libgcc whose floating-point functions need no FPU.
build_gcc() {
    local libgcc=$sysroot/lib/libgcc.a
    [ -d libgcc ] || tar -xf gcc-[0-9]*.tar.xz --strip-components=1 --wildcards \
        '*/libgcc/soft-fp' '*/libgcc/config/mips' '*/include/longlong.h'
    "$cc" -c -Os -w -Iinclude -Ilibgcc/config/mips \
        libgcc/soft-fp/{add,sub,mul,div}[sd]f3.c \
        libgcc/soft-fp/{neg,eq,ge,le,unord}[sd]f2.c \
        libgcc/soft-fp/{fix{,uns}[sd]f[sd]i,float{,un}[sd]i[sd]f}.c \
        libgcc/soft-fp/{extendsfdf2,truncdfsf2}.c
    cp "$("$triplet-gcc" -print-libgcc-file-name)" "$libgcc"
    "$triplet-ar" t "$libgcc" | grep '[sd][fc]' | xargs "$triplet-ar" d "$libgcc"
    "$triplet-ar" rs "$libgcc" ./*.o
    sed '/\*\//q' libgcc/soft-fp/soft-fp.h >"$licenses/soft-fp"
}

# Paho defines its own bool, which is a keyword in C23, the default from gcc 15 on.
# Up to 1.3.12, Paho has functions with the names of libuuid's.
build_paho() {
    cmake -S . -B cross "${cmake_options[@]}" -DCMAKE_C_STANDARD=11 -DPAHO_WITH_SSL=ON \
        -DPAHO_BUILD_STATIC=ON -DPAHO_BUILD_SHARED=OFF -DPAHO_ENABLE_TESTING=OFF
    cmake --build cross -j "$jobs" --target paho-mqtt3as-static
    "$triplet-objcopy" --localize-symbol=uuid_{generate,unparse} \
        cross/src/libpaho-mqtt3as.a "$sysroot/lib/libpaho-mqtt3as.a"
    cp src/MQTT{Async,ClientPersistence,ExportDeclarations}.h \
        src/MQTT{Properties,ReasonCodes,SubscribeOpts}.h "$sysroot/include"
    cp LICENSE NOTICE edl-v10 epl-v20 "$licenses"
}

# util-linux's own build would need the automake of Debian 13.
build_uuid() {
    "$cc" -c -Os -Iinclude -D_GNU_SOURCE -D_PATH_{LOCAL,RUN}STATEDIR='"/var"' \
        -DHAVE_{UNISTD,STDLIB,ERR,SYS_TIME,SYS_FILE,SYS_SYSCALL}_H \
        -DHAVE_{GETRANDOM,SRANDOM,JRAND48,NANOSLEEP,USLEEP,SYSCONF,TLS} \
        -DHAVE_{REALLOCARRAY,STRNLEN,STRNDUP,MEMPCPY} lib/{randutils,md5,sha1}.c \
        libuuid/src/{clear,compare,copy,gen_uuid,isnull,uuid_time}.c \
        libuuid/src/{,un}{pack,parse}.c
    "$triplet-ar" rcs "$sysroot/lib/libuuid.a" ./*.o
    install -D -m 644 -t "$sysroot/include/uuid" libuuid/src/uuid.h
    cp libuuid/COPYING Documentation/licenses/COPYING.BSD-3-Clause "$licenses"
    sed '/\*\//q' libuuid/src/gen_uuid.c >"$licenses/COPYRIGHT"
    write_pc uuid 2 -luuid
}

build_zlib() {
    CHOST=$triplet CC=$cc CFLAGS=-Os ./configure --static
    make -j "$jobs" libz.a
    cp libz.a "$sysroot/lib"
    cp zlib.h zconf.h "$sysroot/include"
    sed '/\*\//q' zlib.h >"$licenses/LICENSE"
    write_pc zlib "$(sed -n 's/^Version: //p' zlib.pc)" -lz
}

# With the extensions that an application's tables and triggers commonly use.
build_sqlite() {
    [ -e sqlite3.c ] || { ./configure --disable-tcl && make sqlite3.c TOP=.; }
    "$cc" -c -Os sqlite3.c "${sqlite_options[@]}" -DUSE_PREAD \
        -DHAVE_{USLEEP,FDATASYNC,POSIX_FALLOCATE,LOCALTIME_R,GMTIME_R} \
        -DSQLITE_ENABLE_{JSON1,FTS4,FTS5,RTREE,MATH_FUNCTIONS,DBSTAT_VTAB}
    "$triplet-ar" rcs "$sysroot/lib/libsqlite3.a" sqlite3.o
    cp sqlite3.h "$sysroot/include"
    sed '/\*\*\*\*\*/q' sqlite3.h >"$licenses/LICENSE"
    write_pc sqlite3 "$(sed -n 's/^#define SQLITE_VERSION  *"\(.*\)"/\1/p' \
        sqlite3.h)" -lsqlite3
}
