# SPDX-License-Identifier: MIT
# The Python package in port/backend.
if(NOT POSTBAG_WITH_PAHO OR NOT POSTBAG_WITH_TLS OR POSTBAG_SANITIZE
    OR NOT TARGET postbag_cli)
  return()
endif()
set(test ${CMAKE_CURRENT_SOURCE_DIR}/test)
foreach(name wire tables recent)
  postbag_add_process_test(backend_${name} ${test}_${name}.py)
endforeach()
postbag_add_process_test(backend_command ${test}_command.py Short)
postbag_add_process_test(backend_command_long ${test}_command.py Long)
postbag_add_process_test(backend_worker ${test}_worker.py Short)
postbag_add_process_test(backend_fleet ${test}_fleet.py Kills)
postbag_add_process_test(backend_fleet_script ${test}_fleet.py Command)
postbag_label(prove backend_recent backend_command_long backend_fleet_script)
set_tests_properties(backend_recent PROPERTIES TIMEOUT 3600)
