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
  find_package(postbag 0.1 REQUIRED)
endif()
add_executable(consumer main.c)
target_link_libraries(consumer PRIVATE
  postbag::paho postbag::linux postbag::postbag)
