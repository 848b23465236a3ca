# SPDX-License-Identifier: MIT
# Boards that build a program of their own; the others only choose values.
if(POSTBAG_TESTS)
  enable_testing()
endif()
set(CMAKE_DIRECTORY_LABELS board)
add_subdirectory(host)

# The starter is a project of its own.  This puts it under our warnings and clang-tidy.
file(GLOB starter_sources CONFIGURE_DEPENDS starter/src/*.c)
add_library(postbag_starter OBJECT ${starter_sources})
target_link_libraries(postbag_starter PRIVATE postbag::postbag postbag_build)

# This is never built.  It gives clang-tidy the flags for the starter's tests.
file(GLOB starter_tests CONFIGURE_DEPENDS starter/tests/*.c)
add_library(postbag_starter_tests OBJECT EXCLUDE_FROM_ALL ${starter_tests})
target_include_directories(postbag_starter_tests PRIVATE starter/src)
target_link_libraries(postbag_starter_tests PRIVATE postbag::postbag)
