# SPDX-License-Identifier: MIT
# Finds tests, and reads what they declare about themselves.  docs/testing.md
# describes the declarations and the labels.
set(known_labels quick full prove search gate asan slow_asan threads slow_tsan)
set(discover_script ${CMAKE_CURRENT_LIST_DIR}/prove/discover.py)

# postbag_label(LABEL TEST ...), in the folder that added the tests.  A test that
# this configuration does not have is ignored.
function(postbag_label label)
  if(NOT label IN_LIST known_labels)
    message(FATAL_ERROR "${ARGN}: the label '${label}' is none of ${known_labels}")
  endif()
  foreach(name ${ARGN})
    if(TEST ${name})
      set_property(TEST ${name} APPEND PROPERTY LABELS ${label})
      if(TARGET ${name} AND TARGET ${label}_tests)
        add_dependencies(${label}_tests ${name})
      endif()
    endif()
  endforeach()
endfunction()

# postbag_read_labels(VARIABLE SOURCE): the labels that a test in C declares.
function(postbag_read_labels variable source)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${source})
  file(STRINGS ${source} line LIMIT_COUNT 1 REGEX "^/\\* ctest:")
  string(REGEX REPLACE "^[^:]*:|\\*/" "" line "${line}")
  separate_arguments(labels UNIX_COMMAND "${line}")
  set(${variable} ${labels} PARENT_SCOPE)
endfunction()

# postbag_find_tests(PREFIX FUNCTION): adds the tests of each test_*.py in this
# folder, by calling FUNCTION(NAME SCRIPT [ARGUMENT ...]).
function(postbag_find_tests prefix function)
  file(GLOB scripts CONFIGURE_DEPENDS test_*.py)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS
    ${discover_script} ${scripts})
  set(found ${CMAKE_CURRENT_BINARY_DIR}/found_tests.cmake)
  execute_process(COMMAND ${Python3_EXECUTABLE} -B ${discover_script}
    ${prefix} ${function} ${scripts}
    OUTPUT_FILE ${found} ERROR_VARIABLE error RESULT_VARIABLE failed)
  if(failed)
    message(FATAL_ERROR "${error}")
  endif()
  include(${found})
endfunction()

# postbag_add_environment(NAME=VALUE TEST ...).  A test that this configuration
# does not have is ignored.
function(postbag_add_environment setting)
  foreach(name ${ARGN})
    if(TEST ${name})
      set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT ${setting})
    endif()
  endforeach()
endfunction()
