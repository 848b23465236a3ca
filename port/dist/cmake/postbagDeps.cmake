# SPDX-License-Identifier: MIT
# What Postbag links, as imported targets.  Used by our own build and,
# installed beside postbagConfig.cmake, by everyone who finds the package, so
# that no path of the build machine gets into the package.

# A cross build without a toolchain file looks native, so every build gets the hint.
function(postbag_missing)
  message(FATAL_ERROR "Postbag needs " ${ARGN} ".\n"
    "For a cross build, Postbag's script port/dist/sdk builds Postbag and the "
    "libraries that your SDK lacks.  Use its toolchain file in a new build "
    "folder; see docs/guides/sdk.md.")
endfunction()

# CMake has renamed SQLite::SQLite3 to SQLite3::SQLite3, and the application may
# define either.  postbag::sqlite stands for the one to use.
macro(postbag_find_sqlite)
  if(NOT TARGET SQLite::SQLite3 AND NOT TARGET SQLite3::SQLite3)
    find_package(SQLite3 3.37)
    if(NOT SQLite3_FOUND)
      postbag_missing("SQLite 3.37 or later, with its header")
    endif()
    foreach(postbag_name SQLite::SQLite3 SQLite3::SQLite3)
      if(TARGET ${postbag_name})
        set_target_properties(${postbag_name} PROPERTIES IMPORTED_GLOBAL TRUE)
      endif()
    endforeach()
  endif()
  postbag_choose_sqlite()
endmacro()

function(postbag_choose_sqlite)
  if(TARGET postbag::sqlite)
    return()
  endif()
  set(name SQLite3::SQLite3)
  if(TARGET SQLite::SQLite3)
    set(is_deprecated OFF)
    if(TARGET SQLite3::SQLite3 AND CMAKE_VERSION VERSION_GREATER_EQUAL 4)
      get_target_property(is_deprecated SQLite::SQLite3 DEPRECATION)
    endif()
    if(NOT is_deprecated)
      set(name SQLite::SQLite3)
    endif()
  endif()
  add_library(postbag::sqlite INTERFACE IMPORTED GLOBAL)
  target_link_libraries(postbag::sqlite INTERFACE ${name})
endfunction()

macro(postbag_find_threads)
  if(NOT TARGET Threads::Threads)
    set(THREADS_PREFER_PTHREAD_FLAG ON)
    find_package(Threads REQUIRED)
    set_target_properties(Threads::Threads PROPERTIES IMPORTED_GLOBAL TRUE)
  endif()
endmacro()

# An imported target for a library that has no usable CMake package.
function(postbag_import target header library project)
  if(TARGET ${target})
    return()
  endif()
  string(MAKE_C_IDENTIFIER "POSTBAG_${library}" name)
  find_path(${name}_INCLUDE_DIR ${header})
  find_library(${name}_LIBRARY ${library})
  mark_as_advanced(${name}_INCLUDE_DIR ${name}_LIBRARY)
  if(NOT ${name}_INCLUDE_DIR OR NOT ${name}_LIBRARY)
    postbag_missing("${header} and the library ${library}, from ${project}.  "
      "Set ${name}_INCLUDE_DIR and ${name}_LIBRARY if they are elsewhere")
  endif()
  add_library(${target} UNKNOWN IMPORTED GLOBAL)
  set_target_properties(${target} PROPERTIES
    IMPORTED_LOCATION "${${name}_LIBRARY}"
    INTERFACE_INCLUDE_DIRECTORIES "${${name}_INCLUDE_DIR}")
endfunction()

# Let `target` stand for the first of the other targets that the project has.
# POSTBAG_STATIC takes only an archive that the project builds.
function(postbag_adopt target)
  foreach(name ${ARGN})
    if(TARGET ${target} OR NOT TARGET ${name})
      continue()
    endif()
    get_target_property(type ${name} TYPE)
    get_target_property(is_imported ${name} IMPORTED)
    if(POSTBAG_STATIC AND (is_imported OR NOT type STREQUAL STATIC_LIBRARY))
      continue()
    endif()
    message(STATUS "Postbag links this project's target ${name}")
    add_library(${target} INTERFACE IMPORTED GLOBAL)
    target_link_libraries(${target} INTERFACE ${name})
  endforeach()
endfunction()

macro(postbag_find_uuid)
  postbag_import(postbag::uuid uuid/uuid.h uuid util-linux)
endmacro()

macro(postbag_find_zlib)
  postbag_adopt(postbag::zlib ZLIB::ZLIB)
  postbag_import(postbag::zlib zlib.h z zlib)
endmacro()

# Debian's CMake package of Paho misreports its version.  So unless the project
# has a target, the header and the library are looked up by name.
function(postbag_choose_paho library)
  postbag_adopt(postbag::mqtt ${library} ${library}-static
    eclipse-paho-mqtt-c::${library} eclipse-paho-mqtt-c::${library}-static)
  if(NOT TARGET postbag::mqtt AND (TARGET paho-mqtt3a OR TARGET paho-mqtt3a-static))
    message(WARNING "Postbag links the system's ${library}, because this "
      "project's Paho has no such library that fits.  POSTBAG_WITH_TLS needs "
      "PAHO_WITH_SSL, and POSTBAG_STATIC needs PAHO_BUILD_STATIC.")
  endif()
  postbag_import(postbag::mqtt MQTTAsync.h ${library} "Paho MQTT C 1.3.12 or later")
endfunction()

macro(postbag_find_paho with_tls)
  if(${with_tls})
    if(NOT TARGET OpenSSL::SSL)
      find_package(OpenSSL 3.0)
      if(NOT OPENSSL_FOUND AND NOT OpenSSL_FOUND)
        postbag_missing("OpenSSL 3 or later, with its headers")
      endif()
      set_target_properties(OpenSSL::SSL OpenSSL::Crypto
        PROPERTIES IMPORTED_GLOBAL TRUE)
    endif()
    postbag_choose_paho(paho-mqtt3as)
  else()
    postbag_choose_paho(paho-mqtt3a)
  endif()
endmacro()
