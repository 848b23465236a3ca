# SPDX-License-Identifier: MIT
# Labels put a test into a tier (see CMakePresets.json and docs/testing.md):
#
#   quick      tests/run, and again under ASan and UBSan in tests/run --full
#   (none)     tests/run --full
#   prove      tests/run --prove only
#   quick_unit quick, and tests/run --full runs it with sanitizers only
#   slow_asan  quick, but under ASan only in tests/run --prove
#   threads    also under TSan in tests/run --full
find_package(Python3 COMPONENTS Interpreter REQUIRED)
set(support ${CMAKE_CURRENT_SOURCE_DIR}/support)

# postbag_add_test(NAME SOURCE [LIBRARY ...]): a cmocka program.  It may include
# the internal headers of src/.
function(postbag_add_test name source)
  find_library(CMOCKA_LIBRARY cmocka REQUIRED)
  add_executable(${name} ${source})
  target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR}/src ${support})
  target_link_libraries(${name} PRIVATE ${ARGN} postbag_linux postbag
    postbag_build ${CMOCKA_LIBRARY} Threads::Threads)
  # Optimising the test itself costs more time than it saves.
  target_compile_options(${name} PRIVATE $<$<CONFIG:Debug>:-O0>)
  target_link_options(${name} PRIVATE ${POSTBAG_TEST_LINK_OPTIONS})
  add_test(NAME ${name} COMMAND ${name})
endfunction()

# postbag_label(LABEL TEST ...), in the folder that added the tests.  A test that
# this configuration does not have is ignored.
function(postbag_label label)
  foreach(name ${ARGN})
    if(TEST ${name})
      set_property(TEST ${name} APPEND PROPERTY LABELS ${label})
    endif()
  endforeach()
endfunction()

# Routes the core's SQL calls through support/sql_calls.h, so that they can fail.
function(postbag_wrap_sql name)
  foreach(call prepare row only_row run exec begin commit db_end query_i64)
    target_link_options(${name} PRIVATE LINKER:--wrap=postbag__${call})
  endforeach()
endfunction()

include(compat/layout.cmake)

# Each test also has the last part of its folder's path as a label.
set(POSTBAG_TEST_FOLDERS
  unit contract/port contract/process contract/transport contract/app
  integration integration/cli integration/clients integration/consumers
  integration/backend checker
  fault/bridge fault/crash fault/kernel fault/sim fault/stress fault/torture
  fuzz compat package package/cross bench lint lint/docs
  CACHE STRING "Folders of tests/ that are built")
foreach(dir ${POSTBAG_TEST_FOLDERS})
  get_filename_component(CMAKE_DIRECTORY_LABELS ${dir} NAME)
  add_subdirectory(${dir})
endforeach()
