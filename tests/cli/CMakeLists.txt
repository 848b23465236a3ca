# SPDX-License-Identifier: MIT
# The command as a script sees it.
if(NOT TARGET postbag_cli)
  return()
endif()
find_package(Python3 COMPONENTS Interpreter REQUIRED)
find_program(MOSQUITTO mosquitto PATHS /usr/sbin /usr/local/sbin REQUIRED)
set(tests agree bench bulk check commands completion config copy corners dest doctor
  doctor_probes health manual metrics operate output relay relay_locked
  relay_once relay_service relay_several shells status watch)
# It preloads, which goes with no sanitizer.
if(NOT POSTBAG_SANITIZE)
  list(APPEND tests outcome)
endif()
foreach(name ${tests})
  add_test(NAME cli_${name} COMMAND ${Python3_EXECUTABLE} -B
    ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py)
  set_tests_properties(cli_${name} PROPERTIES TIMEOUT 300
    SKIP_RETURN_CODE 77 ENVIRONMENT
    "POSTBAG=$<TARGET_FILE:postbag_cli>;MOSQUITTO=${MOSQUITTO}")
  if(name MATCHES "^(outcome|relay_service)$" AND NOT POSTBAG_SANITIZE)
    set_property(TEST cli_${name} APPEND PROPERTY ENVIRONMENT
      "POSTBAG_KILLPOINT=$<TARGET_FILE:test_killpoint>")
  endif()
endforeach()
