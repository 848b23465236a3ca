# SPDX-License-Identifier: MIT
# 32-bit Raspberry Pi OS on an ARMv7: Pi 2 and later.  Pi 1 and Zero are ARMv6.
set(POSTBAG_CPU armhf)
include(${CMAKE_CURRENT_LIST_DIR}/../toolchain.cmake)
