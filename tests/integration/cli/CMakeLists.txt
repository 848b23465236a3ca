# SPDX-License-Identifier: MIT
# The command as a script sees it.
if(NOT TARGET postbag_cli)
  return()
endif()
find_program(MOSQUITTO mosquitto PATHS /usr/sbin /usr/local/sbin REQUIRED)
# Every test_NAME.py here is the test cli_NAME.
file(GLOB tests CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.py)
list(TRANSFORM tests REPLACE "^test_(.*)\\.py$" "\\1")
# It uses LD_PRELOAD, which a sanitizer does not allow.
if(POSTBAG_SANITIZE)
  list(REMOVE_ITEM tests outcome)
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

set_tests_properties(cli_forward_kill cli_forward_rules PROPERTIES TIMEOUT 1800)
postbag_label(quick cli_commands)
postbag_label(asan cli_config cli_status)
postbag_label(threads cli_forward_reload cli_forward_settings)
postbag_label(prove cli_relay_several cli_relay_locked)

# The configuration reader by itself.
postbag_add_test(cli_config_spellings config_spellings.c postbag_cli_parts)
postbag_label(asan cli_config_spellings cli_inputs)
