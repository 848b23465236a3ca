# SPDX-License-Identifier: MIT
# POSTBAG_SOURCE: take the sources in; POSTBAG_URL: fetch them; else find the
# installed package.
cmake_minimum_required(VERSION 3.16...3.25)
project(consumer LANGUAGES C)
if(POSTBAG_SOURCE)
  add_subdirectory(${POSTBAG_SOURCE} postbag)
elseif(POSTBAG_URL)
  include(FetchContent)
  FetchContent_Declare(postbag URL ${POSTBAG_URL})
  FetchContent_MakeAvailable(postbag)
else()
  # Requests for a later version fail; those for any release succeed.
  find_package(postbag 0.99 QUIET)
  if(postbag_FOUND)
    message(FATAL_ERROR "postbag ${postbag_VERSION} was accepted as 0.99")
  endif()
  find_package(postbag 0.1 REQUIRED)
  find_package(postbag 0.2 REQUIRED)
endif()
add_executable(consumer main.c)
target_link_libraries(consumer PRIVATE
  postbag::paho postbag::linux postbag::postbag)
