# SPDX-License-Identifier: MIT
# 64-bit Raspberry Pi OS: Pi 3 and later.
set(POSTBAG_CPU arm64)
include(${CMAKE_CURRENT_LIST_DIR}/../toolchain.cmake)
