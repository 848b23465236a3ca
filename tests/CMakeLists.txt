# SPDX-License-Identifier: MIT
find_package(Python3 COMPONENTS Interpreter REQUIRED)
# One program per source file: tests/unit/test_<file>.c.  Unit tests may see
# the internal headers of src/.
function(postbag_add_test name source)
  find_library(CMOCKA_LIBRARY cmocka REQUIRED)
  add_executable(${name} ${source})
  target_include_directories(${name} PRIVATE
    ${PROJECT_SOURCE_DIR}/src ${PROJECT_SOURCE_DIR}/tests/support)
  target_link_libraries(${name} PRIVATE ${ARGN} postbag_linux postbag
    postbag_build ${CMOCKA_LIBRARY} Threads::Threads)
  add_test(NAME ${name} COMMAND ${name})
endfunction()
# For support/sql_calls.h.
function(postbag_wrap_sql name)
  foreach(call prepare row only_row run exec begin commit query_i64)
    target_link_options(${name} PRIVATE LINKER:--wrap=postbag__${call})
  endforeach()
endfunction()
# A test's label is its folder: tests/stages/stage selects by it.
set(POSTBAG_TEST_FOLDERS
  unit cli port contract integration consumers lint docs package crash fuzz
  sim stress torture cross bench
  CACHE STRING "Folders of tests/ that are built")
foreach(dir ${POSTBAG_TEST_FOLDERS})
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/CMakeLists.txt)
    set(CMAKE_DIRECTORY_LABELS ${dir})
    add_subdirectory(${dir})
  endif()
endforeach()
