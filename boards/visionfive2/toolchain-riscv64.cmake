# SPDX-License-Identifier: MIT
# VisionFive 2: the JH7110 has four SiFive U74 (RV64GC).
set(POSTBAG_CPU riscv64)
set(CMAKE_C_FLAGS_INIT -mtune=sifive-7-series)
include(${CMAKE_CURRENT_LIST_DIR}/../toolchain.cmake)
