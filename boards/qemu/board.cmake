# SPDX-License-Identifier: MIT
# The emulated gateway: build choices, as an initial cache for cmake -C.

set(CMAKE_BUILD_TYPE MinSizeRel CACHE STRING "")
set(CMAKE_INSTALL_PREFIX /usr CACHE PATH "")
set(POSTBAG_SYSTEMD_UNIT_DIR lib/systemd/system CACHE STRING "")
set(POSTBAG_TESTS OFF CACHE BOOL "")
