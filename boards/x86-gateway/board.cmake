# SPDX-License-Identifier: MIT
# x86 gateway: build choices, as an initial cache for cmake -C.

# It gathers what many devices send: speed counts, room does not.
set(CMAKE_BUILD_TYPE Release CACHE STRING "")
# Run under qemu by tests/package/cross; not shipped.
set(POSTBAG_TESTS OFF CACHE BOOL "")
