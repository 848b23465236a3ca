# SPDX-License-Identifier: MIT
# qemu's machine "virt" with one Cortex-A15.
set(POSTBAG_CPU armhf)
include(${CMAKE_CURRENT_LIST_DIR}/../toolchain.cmake)
