# SPDX-License-Identifier: MIT
# BeagleBone: build choices, as an initial cache for cmake -C.

# 32 KiB of instruction cache, and an image that has to fit 4 GB twice (A/B).
set(CMAKE_BUILD_TYPE MinSizeRel CACHE STRING "")
# Run under qemu by tests/package/cross; not shipped.
set(POSTBAG_TESTS OFF CACHE BOOL "")
