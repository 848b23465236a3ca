# SPDX-License-Identifier: MIT
# The core, which needs SQLite alone: every folder but bridge/ and cli/.
file(GLOB postbag_core_sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} */*.c)
list(FILTER postbag_core_sources EXCLUDE REGEX "^(bridge|cli)/")
if(POSTBAG_PACK_SQL)
  foreach(source IN LISTS postbag_core_sources)
    add_custom_command(OUTPUT packed/${source}
      COMMAND ${CMAKE_COMMAND} -DIN=${CMAKE_CURRENT_SOURCE_DIR}/${source} -DOUT=packed/${source}
        -P ${CMAKE_CURRENT_SOURCE_DIR}/db/pack_sql.cmake
      DEPENDS ${source} db/pack_sql.cmake db/packed_sql.c VERBATIM)
  endforeach()
  list(TRANSFORM postbag_core_sources PREPEND ${CMAKE_CURRENT_BINARY_DIR}/packed/)
endif()
add_library(postbag ${postbag_core_sources})
postbag_library(postbag postbag)
target_include_directories(postbag PUBLIC
  $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include>
  $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>
  PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(postbag PUBLIC postbag::sqlite PRIVATE $<BUILD_INTERFACE:postbag_build>)

if(POSTBAG_TOOLS AND POSTBAG_WITH_PAHO AND EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/cli/CMakeLists.txt)
  add_subdirectory(bridge)
  add_subdirectory(cli)
endif()
