# SPDX-License-Identifier: MIT
# POSTBAG_SOURCE: take the sources in; POSTBAG_URL: fetch them; else find the
# installed package.
cmake_minimum_required(VERSION 3.16...4.4)
project(consumer LANGUAGES C)
# A parent's own macros must break neither Postbag's sources nor its headers.
add_definitions(-DTHREADS -DDEBUG -DPROFILE=1 "-DPREFIX=\"/usr\"" -DVERSION=2)
add_compile_definitions(NAME=gw STATE=1 TRACE SERIAL=7 STATS TEXT=1)
add_compile_options(-DLOCAL -DREMOTE=1 -DWARNING=4)
string(APPEND CMAKE_C_FLAGS " -DPATH=1 -DSESSION -DWINDOW=8")
if(POSTBAG_SOURCE)
  add_subdirectory(${POSTBAG_SOURCE} postbag)
elseif(POSTBAG_URL)
  include(FetchContent)
  FetchContent_Declare(postbag URL ${POSTBAG_URL})
  FetchContent_MakeAvailable(postbag)
else()
  # Requests for a later version fail; those for any release succeed.
  find_package(postbag 99 QUIET)
  if(postbag_FOUND)
    message(FATAL_ERROR "postbag ${postbag_VERSION} was accepted as 99")
  endif()
  find_package(postbag 0.1 REQUIRED)
  find_package(postbag 0.2 REQUIRED)
endif()
add_executable(consumer main.c)
target_link_libraries(consumer PRIVATE
  postbag::paho postbag::linux postbag::postbag)
