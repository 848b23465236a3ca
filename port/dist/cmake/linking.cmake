# SPDX-License-Identifier: MIT
# Two other ways to get at what Postbag links; before postbag_find_*().

if(BUILD_SHARED_LIBS AND (POSTBAG_STATIC OR POSTBAG_SQLITE_SOURCE))
  message(FATAL_ERROR "BUILD_SHARED_LIBS does not go with POSTBAG_STATIC or "
    "POSTBAG_SQLITE_SOURCE: each library would carry an SQLite of its own, "
    "and two in one process break each other's locks")
endif()

# The amalgamation becomes SQLite::SQLite3, also for the firmware that adds
# Postbag as a subdirectory: one SQLite for the whole process.
if(POSTBAG_SQLITE_SOURCE)
  get_filename_component(sqlite_folder "${POSTBAG_SQLITE_SOURCE}" DIRECTORY)
  if(NOT EXISTS "${POSTBAG_SQLITE_SOURCE}" OR NOT EXISTS "${sqlite_folder}/sqlite3.h")
    message(FATAL_ERROR "POSTBAG_SQLITE_SOURCE must name sqlite3.c, with "
      "sqlite3.h beside it: ${POSTBAG_SQLITE_SOURCE}")
  elseif(TARGET SQLite::SQLite3 OR TARGET SQLite3::SQLite3)
    message(FATAL_ERROR "POSTBAG_SQLITE_SOURCE would be a second SQLite: "
      "this build has a target for SQLite already")
  endif()
  add_library(postbag_sqlite STATIC "${POSTBAG_SQLITE_SOURCE}")
  set_target_properties(postbag_sqlite PROPERTIES POSITION_INDEPENDENT_CODE ON)
  target_include_directories(postbag_sqlite SYSTEM PUBLIC "${sqlite_folder}")
  # Without usleep old versions wait whole seconds for a lock; without
  # fdatasync each commit writes the inode, too; JSON is optional before 3.38.
  target_compile_definitions(postbag_sqlite PRIVATE HAVE_USLEEP HAVE_FDATASYNC
    SQLITE_ENABLE_JSON1 _FILE_OFFSET_BITS=64 _TIME_BITS=64)
  target_link_libraries(postbag_sqlite PRIVATE Threads::Threads m ${CMAKE_DL_LIBS})
  foreach(name SQLite::SQLite3 SQLite3::SQLite3)
    add_library(${name} INTERFACE IMPORTED GLOBAL)
    target_link_libraries(${name} INTERFACE postbag_sqlite)
  endforeach()
endif()

if(NOT POSTBAG_STATIC)
  return()
endif()
set(CMAKE_FIND_LIBRARY_SUFFIXES .a)
set(OPENSSL_USE_STATIC_LIBS ON)
postbag_find_sqlite()
get_target_property(sqlite postbag::sqlite INTERFACE_LINK_LIBRARIES)
set_property(TARGET ${sqlite} APPEND PROPERTY INTERFACE_LINK_LIBRARIES m)
target_link_options(postbag_build INTERFACE
  $<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:-static>)

if(NOT POSTBAG_WITH_PAHO)
  return()
endif()
postbag_find_paho(${POSTBAG_WITH_TLS})

# Paho's archive has functions with the names of libuuid's (docs/porting.md,
# "Build options"): a copy that hides them is linked.  It keeps the name, which
# goes into postbag.pc.  A target of the firmware's own is linked as it is.
get_target_property(type postbag::mqtt TYPE)
get_target_property(aliased postbag::mqtt ALIASED_TARGET)
if(type STREQUAL UNKNOWN_LIBRARY AND NOT aliased)
  get_target_property(archive postbag::mqtt IMPORTED_LOCATION)
  get_filename_component(name ${archive} NAME)
  set(copy ${PROJECT_BINARY_DIR}/without-uuid/${name})
  file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/without-uuid)
  execute_process(COMMAND ${CMAKE_OBJCOPY} --localize-symbol=uuid_generate
    --localize-symbol=uuid_unparse ${archive} ${copy} RESULT_VARIABLE failed)
  if(failed)
    message(FATAL_ERROR "${CMAKE_OBJCOPY} cannot copy ${archive}: ${failed}")
  endif()
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${archive})
  set_target_properties(postbag::mqtt PROPERTIES IMPORTED_LOCATION ${copy})
endif()
