# SPDX-License-Identifier: MIT
# One table of scenarios, for every way to handle a command.
if(NOT TARGET postbag_cli)
  return()
endif()
add_executable(test_ways_app app.c)
target_link_libraries(test_ways_app PRIVATE postbag_paho postbag_linux postbag
  postbag_build)
function(ways_test name)
  postbag_add_process_test(${name} ${ARGN})
  postbag_add_environment("POSTBAG_WAYS_APP=$<TARGET_FILE:test_ways_app>" ${name})
endfunction()
postbag_find_tests(integration ways_test)
