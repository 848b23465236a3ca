# SPDX-License-Identifier: MIT
# That build of Paho aborts when a connection is reset (postbag/paho.h).
# CMake takes the last value given.
EXTRA_OECMAKE:append = " -DPAHO_HIGH_PERFORMANCE=OFF"
