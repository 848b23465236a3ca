# SPDX-License-Identifier: MIT
# ctest reads this file before the tests.  If POSTBAG_CPU_TIMES names a folder,
# each test runs through `timed`, which writes the test's CPU time there.
if(DEFINED ENV{POSTBAG_CPU_TIMES})
  function(add_test name)
    # ARGN would drop an empty argument, and split one that has a semicolon.
    set(command "")
    math(EXPR last "${ARGC} - 1")
    foreach(index RANGE 1 ${last})
      string(APPEND command " \"\${ARGV${index}}\"")
    endforeach()
    cmake_language(EVAL CODE "_add_test(${name}
      [[${CMAKE_CURRENT_FUNCTION_LIST_DIR}/timed]]
      [[$ENV{POSTBAG_CPU_TIMES}/${name}]] ${command})")
  endfunction()
endif()
