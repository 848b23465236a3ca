# SPDX-License-Identifier: MIT
# One table of scenarios, for every way to handle a command.
if(NOT TARGET postbag_cli)
  return()
endif()
add_executable(test_ways_app app.c)
target_link_libraries(test_ways_app PRIVATE postbag_paho postbag_linux postbag
  postbag_build)
foreach(name ways fetches)
  postbag_add_process_test(integration_${name}
    ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py)
  set_property(TEST integration_${name} APPEND PROPERTY ENVIRONMENT
    "POSTBAG_WAYS_APP=$<TARGET_FILE:test_ways_app>")
endforeach()
