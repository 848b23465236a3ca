# SPDX-License-Identifier: MIT
# That build of Paho can abort after a failed write (docs/porting.md).
# CMake takes the last value given.
EXTRA_OECMAKE:append = " -DPAHO_HIGH_PERFORMANCE=OFF"
