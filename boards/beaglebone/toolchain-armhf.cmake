# SPDX-License-Identifier: MIT
# BeagleBone Black and Green: the AM335x has one Cortex-A8.
set(POSTBAG_CPU armhf)
set(CMAKE_C_FLAGS_INIT -mtune=cortex-a8)
include(${CMAKE_CURRENT_LIST_DIR}/../toolchain.cmake)
