# SPDX-License-Identifier: MIT
# Forwarding.  Only the command links it, so it adds nothing to libpostbag.
file(GLOB postbag_bridge_sources CONFIGURE_DEPENDS *.c)
add_library(postbag_bridge STATIC ${postbag_bridge_sources})
target_include_directories(postbag_bridge PUBLIC ..)
target_link_libraries(postbag_bridge PUBLIC postbag::postbag PRIVATE postbag_build)

# The shared library hides its internal functions.  The linker takes the few that
# the command needs from this archive, which must follow the library.
if(BUILD_SHARED_LIBS)
  add_library(postbag_internals STATIC $<TARGET_OBJECTS:postbag>)
  target_link_libraries(postbag_internals PUBLIC postbag::sqlite)
  target_link_libraries(postbag_bridge PUBLIC postbag_internals)
endif()
