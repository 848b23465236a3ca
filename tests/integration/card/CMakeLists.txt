# SPDX-License-Identifier: MIT
# Gateways on the emulated SD card of support/card.py.
if(NOT POSTBAG_WITH_PAHO OR NOT TARGET test_card OR NOT TARGET postbag_cli)
  return()
endif()
add_executable(test_card_firmware firmware.c)
target_link_libraries(test_card_firmware PRIVATE postbag_paho postbag_linux postbag
  postbag_build Threads::Threads)

foreach(length Short Long)
  string(TOLOWER ${length} name)
  postbag_add_process_test(integration_card_${name}
    ${CMAKE_CURRENT_SOURCE_DIR}/run ${length})
  # The cases of a test run at once and measure delays, so no other test may take
  # their CPU time.
  set_tests_properties(integration_card_${name} PROPERTIES RUN_SERIAL ON)
endforeach()
postbag_label(prove integration_card_long)
# It counts, so it needs no idle machine.  It runs the programs in backend/firmware.
if(POSTBAG_WITH_TLS)
  postbag_add_process_test(integration_card_syncs ${CMAKE_CURRENT_SOURCE_DIR}/run
    Syncs)
endif()
