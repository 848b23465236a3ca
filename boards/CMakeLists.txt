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
