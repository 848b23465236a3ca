# SPDX-License-Identifier: MIT
# Debian's cross compiler for POSTBAG_CPU, a name of the file `cpus`.  The
# toolchain file of a board sets it; without a board say -DPOSTBAG_CPU=s390x.
# Give -DCMAKE_SYSROOT: a folder that holds the device's libraries;
# tests/package/cross/sysroot makes one.
list(APPEND CMAKE_TRY_COMPILE_PLATFORM_VARIABLES POSTBAG_CPU)
file(STRINGS ${CMAKE_CURRENT_LIST_DIR}/cpus postbag_cpu REGEX "^${POSTBAG_CPU} ")
if(NOT postbag_cpu MATCHES "^[^ ]+ +(([^-]+)[^ ]+) +([^ ]+)")
  message(FATAL_ERROR
    "POSTBAG_CPU \"${POSTBAG_CPU}\" is not in ${CMAKE_CURRENT_LIST_DIR}/cpus")
endif()
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR ${CMAKE_MATCH_2})
set(CMAKE_C_COMPILER ${CMAKE_MATCH_1}-gcc)
set(CMAKE_LIBRARY_ARCHITECTURE ${CMAKE_MATCH_3})
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_PACKAGE ONLY)
# Without a sysroot, C firmware builds even if project() finds the PC's g++.
find_program(POSTBAG_CROSS_CXX ${CMAKE_MATCH_1}-g++)
if(NOT CMAKE_CXX_COMPILER AND NOT DEFINED ENV{CXX}
    AND (POSTBAG_CROSS_CXX OR CMAKE_SYSROOT))
  set(CMAKE_CXX_COMPILER ${CMAKE_MATCH_1}-g++)
endif()
# The compiler would take its own C library before the sysroot's, which the
# device's other libraries may need in a newer version.  C++ keeps the compiler's
# headers, because its own must come before those of the C library.
if(CMAKE_SYSROOT)
  set(CMAKE_C_STANDARD_INCLUDE_DIRECTORIES
    ${CMAKE_SYSROOT}/usr/include/${CMAKE_LIBRARY_ARCHITECTURE}
    ${CMAKE_SYSROOT}/usr/include)
  foreach(kind EXE SHARED MODULE)
    set(CMAKE_${kind}_LINKER_FLAGS_INIT
      "-B\"${CMAKE_SYSROOT}/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE}\"")
  endforeach()
endif()
