# SPDX-License-Identifier: MIT
# VisionFive 2: build choices, as an initial cache for cmake -C.

# Four in-order cores and gigabytes of RAM: speed counts, room does not.
set(CMAKE_BUILD_TYPE Release CACHE STRING "")
# Run under qemu by tests/package/cross; not shipped.
set(POSTBAG_TESTS OFF CACHE BOOL "")
