# SPDX-License-Identifier: MIT
# Gateways with a 32-bit system (i686).  For 64 bits a PC's own compiler does.
set(POSTBAG_CPU i386)
include(${CMAKE_CURRENT_LIST_DIR}/../toolchain.cmake)
